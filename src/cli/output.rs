//! What commands print: tables or JSON on standard output, faults on standard error.

use std::{
    fmt,
    io::{ErrorKind, Write},
    path::Path,
    process::ExitCode,
    sync::atomic::{AtomicBool, Ordering},
};

use clap::{Args, ValueEnum};
use comfy_table::{ContentArrangement, Table, presets::UTF8_FULL_CONDENSED};
use serde::Serialize;

use base::error::{Code, Fault, Faults};

/// A reading command found no store where it looked.
pub(super) const NO_STORE: Code = Code::new(1003);
/// Nothing in the hub has the id or name that was asked for.
pub(super) const NOT_FOUND: Code = Code::new(1004);
/// The command needs one more word from its user before it acts.
pub(super) const NOT_CONFIRMED: Code = Code::new(1005);

/// Width of tables that do not go to a terminal.
const WIDTH: u16 = 160;

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Kind {
    Table,
    Json,
}

#[derive(Debug, Clone, Copy, Args)]
pub(crate) struct Format {
    /// table or json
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

/// The reader of standard output has gone away.
static UNREAD: AtomicBool = AtomicBool::new(false);

/// See [`say`]. Without anybody to read it the command goes on: it may have work left, and its exit code tells what it found.
pub(crate) fn line(text: fmt::Arguments<'_>) {
    if is_unread() {
        return;
    }
    if let Err(error) = writeln!(std::io::stdout().lock(), "{text}") {
        if error.kind() != ErrorKind::BrokenPipe {
            eprintln!("error: cannot write the result: {error}");
            std::process::exit(1);
        }
        UNREAD.store(true, Ordering::Relaxed);
    }
}

/// Whether a line has found its reader gone.
pub(crate) fn is_unread() -> bool {
    UNREAD.load(Ordering::Relaxed)
}

/// For a command that only shows things, and many: it ends with its reader, and with what it has `found` so far.
pub(crate) fn end_if_unread(found: bool) {
    if is_unread() {
        std::process::exit(i32::from(found));
    }
}

/// Prints one line beside the result. Without anybody to read it the command goes on.
pub(crate) fn remark(text: fmt::Arguments<'_>) {
    let _ = writeln!(std::io::stderr().lock(), "{text}");
}

/// Says beside a list that it is as long as it may be, and so perhaps not whole. `more` tells how to see the rest.
pub(crate) fn if_cut(shown: usize, limit: i64, more: &str) {
    if shown > 0 && i64::try_from(shown) == Ok(limit) {
        remark(format_args!("the list ends at {limit} and there may be more: {more}"));
    }
}

/// The same for a list with `--limit`.
pub(crate) fn if_limited(shown: usize, limit: i64) {
    if_cut(shown, limit, "raise --limit");
}

/// `--limit` of a list. One below 0 is none: SQLite reads it so, and PostgreSQL refuses it.
pub(crate) fn limit(text: &str) -> Result<i64, std::num::ParseIntError> {
    let limit: i64 = text.parse()?;
    Ok(if limit < 0 { i64::MAX } else { limit })
}

/// A day as an argument, `yyyy-mm-dd`.
pub(crate) fn day(text: &str) -> Result<String, String> {
    base::clock::parse_day(text).map(base::clock::iso_date).ok_or_else(|| "not a day such as 2017-07-03".to_owned())
}

/// The leading digits of a division as an argument; none mean all. Anything else would find nothing, as if all were well there.
pub(crate) fn division(text: &str) -> Result<String, &'static str> {
    let is_code = text.len() <= 12 && text.bytes().all(|byte| byte.is_ascii_digit());
    if is_code { Ok(text.to_owned()) } else { Err("not the leading digits of a division's code, such as 2201") }
}

/// A path as one word of a command that is printed to be pasted into a shell.
pub(crate) fn shell_word(path: &Path) -> String {
    let text = path.display().to_string();
    let is_plain = !text.is_empty() && text.chars().all(|sign| sign.is_alphanumeric() || "/._-".contains(sign));
    if is_plain { text } else { format!("'{}'", text.replace('\'', r"'\''")) }
}

/// A table with these headings; align it, print it.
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

/// Faults as JSON lines on standard error.
pub(crate) fn fault_lines(faults: &[Fault]) {
    for fault in faults {
        eprintln!("{}", serde_json::to_string(fault).unwrap_or_default());
    }
}

/// Prints faults for a person.
pub(crate) fn report(faults: &[Fault]) {
    for fault in faults {
        remark(format_args!("error {fault}"));
    }
}

/// Says beside an empty list that the name which was asked for is unknown. It is no failure: a script may wait for what is still to
/// come, and a file may lie on another machine.
pub(crate) fn warn_unknown(fault: &impl fmt::Display) {
    remark(format_args!("warning {fault}"));
}

/// The end of a command that failed.
pub(super) fn failure(error: &anyhow::Error) -> ExitCode {
    if let Some(Faults(faults)) = error.downcast_ref() {
        report(faults);
    } else if let Some(fault) = error.downcast_ref::<Fault>() {
        report(std::slice::from_ref(fault));
    } else {
        remark(format_args!("error: {error:#}"));
    }
    ExitCode::FAILURE
}

/// Findings are exit code 1.
pub(crate) fn findings(found: bool) -> ExitCode {
    if found { ExitCode::FAILURE } else { ExitCode::SUCCESS }
}

#[cfg(test)]
mod tests {
    /// The commands that the demo printed failed for a folder with a blank.
    #[test]
    fn a_path_is_one_word_of_a_shell() {
        for (path, word) in [("./数据/hub-1", "./数据/hub-1"), ("my hub", "'my hub'"), ("li's $x", r"'li'\''s $x'")] {
            assert_eq!(super::shell_word(std::path::Path::new(path)), word);
        }
    }

    /// On PostgreSQL `--limit=-1` ended in a failure of the store.
    #[test]
    fn a_limit_below_zero_is_none() {
        assert_eq!(["-1", "0", "50", "all"].map(|text| super::limit(text).ok()), [Some(i64::MAX), Some(0), Some(50), None]);
    }
}
