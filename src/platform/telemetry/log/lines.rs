//! The text and JSON formats of a log line.

use std::fmt;

use serde_json::{Map, Value};
use tracing::{Event, Subscriber};
use tracing_subscriber::{
    fmt::{
        FmtContext, FormatEvent, FormatFields, FormattedFields,
        format::{Format, Full, Writer},
        time::FormatTime,
    },
    registry::{LookupSpan, SpanRef},
};

use super::{AllowList, CollectedFields, target};
use model::clock;

/// Formats log timestamps in China Standard Time.
pub(super) struct ChinaTime;

impl FormatTime for ChinaTime {
    fn format_time(&self, writer: &mut Writer<'_>) -> fmt::Result {
        writer.write_str(&clock::rfc3339(clock::now()))
    }
}

/// The human-readable format: time, level, spans, module, message.
pub(super) struct Text(Format<Full, ChinaTime>);

impl Text {
    pub(super) fn new(ansi: bool) -> Self {
        Self(Format::default().with_timer(ChinaTime).with_ansi(ansi))
    }
}

impl<S, N> FormatEvent<S, N> for Text
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(&self, context: &FmtContext<'_, S, N>, mut writer: Writer<'_>, event: &Event<'_>) -> fmt::Result {
        let mut line = String::new();
        self.0.format_event(context, Writer::new(&mut line), event)?;
        let module = event.metadata().target();
        writer.write_str(&line.replacen(module, &target::display_name(module), 1))
    }
}

/// The JSON format: one object per line. `spans` lists the enclosing spans, outermost first.
pub(super) struct Json;

impl<S, N> FormatEvent<S, N> for Json
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(&self, context: &FmtContext<'_, S, N>, mut writer: Writer<'_>, event: &Event<'_>) -> fmt::Result {
        let mut collected = CollectedFields::default();
        event.record(&mut collected);
        let mut line: Map<String, Value> = collected.0.into_iter().map(|(name, value)| (name.to_owned(), value)).collect();
        line.insert("at".to_owned(), Value::String(clock::rfc3339(clock::now())));
        line.insert("level".to_owned(), Value::String(event.metadata().level().to_string()));
        line.insert("target".to_owned(), Value::String(target::display_name(event.metadata().target())));
        let spans: Vec<Value> =
            context.event_scope().into_iter().flat_map(|scope| scope.from_root()).map(|span| span_text(&span)).collect();
        if !spans.is_empty() {
            line.insert("spans".to_owned(), Value::Array(spans));
        }
        writeln!(writer, "{}", Value::Object(line))
    }
}

fn span_text<'a, S: LookupSpan<'a>>(span: &SpanRef<'a, S>) -> Value {
    let extensions = span.extensions();
    let fields = extensions.get::<FormattedFields<AllowList>>().map(|fields| fields.fields.as_str()).unwrap_or_default();
    Value::String(format!("{} {fields}", span.name()).trim_end().to_owned())
}
