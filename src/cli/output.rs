//! Command output: tables or JSON on standard output, errors on standard error.

use std::{
    fmt,
    io::{ErrorKind, IsTerminal, Write},
    path::Path,
    process::ExitCode,
    sync::atomic::{AtomicBool, Ordering},
};

use clap::{Args, ValueEnum};
use comfy_table::{ContentArrangement, Table, presets::UTF8_FULL_CONDENSED};
use serde::Serialize;

use errors::{Code, Fault, Faults};

/// The command needs an existing database, but there is none at the configured location.
pub(super) const NO_STORE: Code = Code::new(1003);
/// The requested id or name does not exist.
pub(super) const NOT_FOUND: Code = Code::new(1004);
/// The command needs confirmation or a more precise selection before it acts.
pub(super) const NOT_CONFIRMED: Code = Code::new(1005);

/// The list of error codes in the manual that the packages install.
const ERRORS_PAGE: &str = "/usr/share/civilhub/manual/en/errors.html";

/// Width of tables that do not go to a terminal.
const WIDTH: u16 = 160;

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Kind {
    Table,
    Json,
}

#[derive(Debug, Clone, Copy, Args)]
pub(crate) struct Format {
    /// Output format.
    #[arg(short, long, value_enum, default_value = "table")]
    pub output: Kind,
}

impl Format {
    pub fn is_json(self) -> bool {
        self.output == Kind::Json
    }
}

/// Prints one line of a result. Use it instead of `println!`, which panics when the reader (`head`, `less`) goes away.
macro_rules! say {
    ($($text:tt)*) => {
        $crate::cli::output::line(format_args!($($text)*))
    };
}
pub(crate) use say;

/// Set once standard output has been closed by its reader.
static STDOUT_CLOSED: AtomicBool = AtomicBool::new(false);

/// Prints one line to standard output for [`say`]. After a broken pipe the line is dropped and the command continues, because
/// it may have work left and its exit code still matters. Any other write error exits with code 1.
pub(crate) fn line(text: fmt::Arguments<'_>) {
    if is_stdout_closed() {
        return;
    }
    if let Err(error) = writeln!(std::io::stdout().lock(), "{text}") {
        if error.kind() != ErrorKind::BrokenPipe {
            eprintln!("error: cannot write the result: {error}");
            std::process::exit(1);
        }
        STDOUT_CLOSED.store(true, Ordering::Relaxed);
    }
}

/// Returns whether a write to standard output has failed with a broken pipe.
pub(crate) fn is_stdout_closed() -> bool {
    STDOUT_CLOSED.load(Ordering::Relaxed)
}

/// Exits the process if standard output is closed: with code 1 if `found` says that the command found problems, otherwise
/// with 0. Intended for read-only commands with long output.
pub(crate) fn exit_if_stdout_closed(found: bool) {
    if is_stdout_closed() {
        std::process::exit(i32::from(found));
    }
}

/// Prints a line to standard error, ignoring write errors.
pub(crate) fn print_stderr(text: fmt::Arguments<'_>) {
    let _ = writeln!(std::io::stderr().lock(), "{text}");
}

/// Warns that a printed list may be incomplete if the number of rows `shown` equals `limit`. `more` tells the user how to see
/// the rest.
pub(crate) fn warn_if_truncated(shown: usize, limit: i64, more: &str) {
    if shown > 0 && i64::try_from(shown) == Ok(limit) {
        print_stderr(format_args!("the list ends at {limit} and there may be more: {more}"));
    }
}

/// Warns that a printed list may be incomplete if the number of rows `shown` equals `limit`, and suggests raising `--limit`.
pub(crate) fn warn_if_limited(shown: usize, limit: i64) {
    warn_if_truncated(shown, limit, "raise --limit");
}

/// Parses `--limit`. A negative value means no limit. It is converted here, because SQLite accepts a negative limit but
/// PostgreSQL rejects it.
pub(crate) fn limit(text: &str) -> Result<i64, std::num::ParseIntError> {
    let limit: i64 = text.parse()?;
    Ok(if limit < 0 { i64::MAX } else { limit })
}

/// Validates a `yyyy-mm-dd` argument and returns the date in that form, or an error message for the user.
pub(crate) fn day(text: &str) -> Result<String, String> {
    model::clock::parse_day(text).map(model::clock::iso_date).ok_or_else(|| "not a date such as 2017-07-03".to_owned())
}

/// Validates a prefix of an administrative division code: up to twelve digits, or empty for all divisions. Other text is
/// rejected, because it would match nothing and suggest that there are no problems.
pub(crate) fn division(text: &str) -> Result<String, &'static str> {
    let is_code = text.len() <= 12 && text.bytes().all(|byte| byte.is_ascii_digit());
    if is_code { Ok(text.to_owned()) } else { Err("not a division code prefix such as 2201") }
}

/// Quotes a path for a printed command that users paste into a shell.
pub(crate) fn shell_quote(path: &Path) -> String {
    let text = path.display().to_string();
    let is_plain = !text.is_empty() && text.chars().all(|c| c.is_alphanumeric() || "/._-".contains(c));
    if is_plain { text } else { format!("'{}'", text.replace('\'', r"'\''")) }
}

/// Builds a table from headings and rows, ready to print.
pub(crate) fn table<const N: usize>(headings: [&str; N], rows: impl IntoIterator<Item = [String; N]>) -> Table {
    let mut table = Table::new();
    table.load_style(UTF8_FULL_CONDENSED).set_content_arrangement(ContentArrangement::Dynamic).set_header(headings);
    for row in rows {
        table.add_row(row);
    }
    if !table.is_tty() {
        table.set_width(WIDTH);
    }
    table
}

pub(crate) fn json(value: &impl Serialize) -> anyhow::Result<()> {
    say!("{}", serde_json::to_string_pretty(value)?);
    Ok(())
}

/// Prints errors as JSON lines on standard error.
pub(crate) fn fault_lines(faults: &[Fault]) {
    for fault in faults {
        eprintln!("{}", serde_json::to_string(fault).unwrap_or_default());
    }
}

/// Prints errors in human-readable form on standard error.
pub(crate) fn report(faults: &[Fault]) {
    for fault in faults {
        print_stderr(format_args!("error {fault}"));
    }
    // Scripts parse standard error, so only a terminal gets the link.
    if let Some(first) = faults.first().filter(|_| std::io::stderr().is_terminal()) {
        let page = if Path::new(ERRORS_PAGE).is_file() { &format!("file://{ERRORS_PAGE}") } else { "docs/errors.md" };
        print_stderr(format_args!("see {page}#{}", first.code.to_string().to_lowercase()));
    }
}

/// Prints `fault` as a warning on standard error. List commands call this when a name that the user filtered by is unknown.
/// That is not a failure: a script may be waiting for something that does not exist yet, or its definition file may be on
/// another machine.
pub(crate) fn warn_unknown(fault: &impl fmt::Display) {
    print_stderr(format_args!("warning {fault}"));
}

/// Prints the error of a failed command and returns exit code 1.
pub(super) fn failure(error: &anyhow::Error) -> ExitCode {
    if let Some(Faults(faults)) = error.downcast_ref() {
        report(faults);
    } else if let Some(fault) = error.downcast_ref::<Fault>() {
        report(std::slice::from_ref(fault));
    } else {
        print_stderr(format_args!("error: {error:#}"));
    }
    ExitCode::FAILURE
}

/// Returns exit code 1 if the command found problems, otherwise 0.
pub(crate) fn exit_code_for(found: bool) -> ExitCode {
    if found { ExitCode::FAILURE } else { ExitCode::SUCCESS }
}

#[cfg(test)]
mod tests {
    /// The commands that the demo prints must work for a folder with a space.
    #[test]
    fn quotes_a_path_as_one_shell_word() {
        for (path, word) in [("./数据/hub-1", "./数据/hub-1"), ("my hub", "'my hub'"), ("li's $x", r"'li'\''s $x'")] {
            assert_eq!(super::shell_quote(std::path::Path::new(path)), word);
        }
    }

    /// PostgreSQL rejects a negative limit.
    #[test]
    fn negative_limit_means_no_limit() {
        assert_eq!(["-1", "0", "50", "all"].map(|text| super::limit(text).ok()), [Some(i64::MAX), Some(0), Some(50), None]);
    }
}
