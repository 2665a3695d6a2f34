//! Logging: one line per event on standard error, with allow-listed fields only.
//!
//! The allow-list is the first guard against personal data in logs. The second redacts anything that looks like an ID number in a
//! message, because some libraries log through here too (see `log_filter`).

use std::{borrow::Cow, fmt, io::IsTerminal};

use serde_json::Value;
use tracing::{
    Subscriber,
    field::{Field, Visit},
};
use tracing_subscriber::{
    EnvFilter,
    field::RecordFields,
    filter::LevelFilter,
    fmt::{FormatFields, MakeWriter, format::Writer},
    util::SubscriberInitExt,
};

use errors::{Code, Fault};
use settings::Log;

mod lines;
mod log_filter;
mod redact;
mod target;

pub use redact::redact_numbers;

/// The configured log level or format is invalid.
pub const BAD_LOG: Code = Code::new(1006);

/// The fields that may appear in logs. Add one only if it can never hold personal data: counts, times, and names from the
/// configuration, the schemas or the code. A test checks every log call against this list.
pub(super) const ALLOWED: &[&str] = &[
    "message",
    "error",
    "reason",
    "code",
    "system",
    "object",
    "dataset",
    "subscription",
    "partner",
    "partition",
    "queue",
    "records",
    "rows",
    "batch",
    "file",
    "event_id",
    "delivery_id",
    "pause_ms",
    "duration_ms",
    "attempts",
    "state",
    "version",
    "listen",
    "bytes",
    "path",
    "place",
    "trace",
    "connection",
    "transaction",
    "day",
    "files",
    "columns",
    "deliveries",
    "persons",
    "systems",
    "merged",
    "reviews",
    "digest",
    "timeout",
    "connect",
];

/// Fields in which a library's error may quote its input.
const QUOTING: &[&str] = &["error", "reason"];

/// Longest text of a field, in characters.
const MAX_FIELD_CHARS: usize = 2000;

/// Starts logging; a second call has no effect.
pub fn init(config: &Log) -> Result<(), Fault> {
    let ansi = std::io::stderr().is_terminal();
    let _ = subscriber(config, std::io::stderr, ansi)?.try_init();
    Ok(())
}

/// Returns the configuration error that would prevent logging from starting, if any.
pub fn config_error(config: &Log) -> Option<Fault> {
    subscriber(config, std::io::sink, false).err()
}

/// Starts logging to a file, for commands that use the terminal for something else.
pub fn init_into(config: &Log, file: std::fs::File) -> Result<(), Fault> {
    let _ = subscriber(config, std::sync::Mutex::new(file), false)?.try_init();
    Ok(())
}

/// Builds the `tracing` subscriber for the configured level and format.
fn subscriber<W>(config: &Log, writer: W, ansi: bool) -> Result<Box<dyn Subscriber + Send + Sync>, Fault>
where
    W: for<'a> MakeWriter<'a> + Send + Sync + 'static,
{
    let invalid = |setting: &str| {
        Fault::new(BAD_LOG, format!("`log.{setting}` is invalid"))
            .expected("level: error, warn, info, debug or module=level; format: text or json")
    };
    // A word that is not a level would be read as a module name, which would silence the log.
    let is_valid = |part: &str| part.contains('=') || part.trim().parse::<LevelFilter>().is_ok();
    if !config.level.split(',').all(is_valid) {
        return Err(invalid("level"));
    }
    // A bare level applies only to the hub, because library logs may quote payloads.
    let levels = target::levels(&config.level);
    let qualify = |part: &str| if part.contains('=') { part.to_owned() } else { format!("civilhub={part}") };
    let levels = levels.split(',').filter(|part| !part.is_empty()).map(qualify).collect::<Vec<_>>();
    let filter = EnvFilter::try_new(log_filter::filter(&levels)).map_err(|_| invalid("level"))?;
    let builder = tracing_subscriber::fmt().with_env_filter(filter).with_writer(writer).with_ansi(ansi);
    // A closed log pipe must not kill a thread.
    let builder = builder.log_internal_errors(false);
    Ok(match config.format.as_str() {
        "text" => Box::new(builder.fmt_fields(AllowList).event_format(lines::Text::new(ansi)).finish()),
        "json" => Box::new(builder.fmt_fields(AllowList).event_format(lines::Json).finish()),
        _ => return Err(invalid("format")),
    })
}

/// Formats `message name=value …`, allowed fields only.
struct AllowList;

impl<'writer> FormatFields<'writer> for AllowList {
    fn format_fields<R: RecordFields>(&self, mut writer: Writer<'writer>, fields: R) -> fmt::Result {
        let mut collected = CollectedFields::default();
        fields.record(&mut collected);
        for (index, (name, value)) in collected.0.iter().enumerate() {
            let space = if index == 0 { "" } else { " " };
            let text = match value {
                Value::String(text) => Cow::Borrowed(text.as_str()),
                other => Cow::Owned(other.to_string()),
            };
            if *name == "message" { write!(writer, "{space}{text}")? } else { write!(writer, "{space}{name}={text}")? }
        }
        Ok(())
    }
}

/// The allow-listed fields of one log event, redacted.
#[derive(Default)]
struct CollectedFields(Vec<(&'static str, Value)>);

impl CollectedFields {
    fn text(&mut self, name: &'static str, text: &str) {
        if ALLOWED.contains(&name) {
            self.0.push((name, Value::String(clean(text, QUOTING.contains(&name)))));
        }
    }

    /// Adds a numeric or boolean log field if its name is on the allow-list. A value that looks like an ID, bank card or mobile
    /// number is redacted.
    fn number(&mut self, name: &'static str, number: Value) {
        let text = number.to_string();
        if !ALLOWED.contains(&name) {
            return;
        }
        if redact_numbers(&text) == text { self.0.push((name, number)) } else { self.text(name, &text) }
    }
}

impl Visit for CollectedFields {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        self.text(field.name(), &format!("{value:?}"));
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        self.text(field.name(), value);
    }

    fn record_i64(&mut self, field: &Field, value: i64) {
        self.number(field.name(), value.into());
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.number(field.name(), value.into());
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        self.number(field.name(), value.into());
    }
}

/// Prepares text for a log line: replaces control characters, truncates to 2,000 characters, and redacts ID, bank card and
/// mobile numbers. If `quoting` is set, also redacts text in double quotes.
fn clean(text: &str, quoting: bool) -> String {
    let short: String = text.chars().take(MAX_FIELD_CHARS).map(|c| if c.is_control() { ' ' } else { c }).collect();
    // A number cut off by truncation would no longer be recognised, so drop it.
    let is_cut = text.chars().nth(MAX_FIELD_CHARS).is_some();
    let redacted = redact_numbers(short.trim_end_matches(|c: char| is_cut && (c.is_numeric() || c == ' ' || c == '-')));
    if quoting { blank_quotations(&redacted) } else { redacted }
}

/// Redacts text in double quotes, which is how serde and sqlx quote unexpected values. The hub's own errors use backticks.
fn blank_quotations(text: &str) -> String {
    // After an escaped quote, the quoting is ambiguous, because libraries escape once, twice or not at all. Drop the rest.
    let text = text.split_inclusive("\\\"").next().unwrap_or_default();
    let mut out = String::with_capacity(text.len());
    for (index, part) in text.split('"').enumerate() {
        match (index, index % 2) {
            (0, _) => out.push_str(part),
            (_, 1) => out.push_str("\"***"),
            _ => {
                out.push('"');
                out.push_str(part);
            }
        }
    }
    out
}

#[cfg(test)]
mod tests;
