//! Converts compile-time and run-time errors of mapping scripts into hub errors with file, line and column, and without row
//! values.
//!
//! Messages of VRL's standard functions may quote the failing value, so a run-time error shows only the source text of the
//! call. Messages of the hub's functions are kept, because they name only the expected format.

use vrl::{
    compiler::ExpressionError,
    diagnostic::{Diagnostic, DiagnosticList, Label, Note, Span},
};

use super::{PROGRAM_ABORTED, PROGRAM_FAILED, PROGRAM_INVALID, functions, include};
use errors::Fault;
use files::text_file::{FULL_WIDTH_HINT, is_mistyped};

/// Maximum number of characters of script source shown in an error.
const MAX_SNIPPET: usize = 100;

/// The path and source text of a mapping script, used to locate its errors.
#[derive(Debug, Clone)]
pub struct ScriptSource {
    file: String,
    text: String,
}

impl ScriptSource {
    pub(super) fn new(file: &str, text: &str) -> Self {
        Self { file: file.to_owned(), text: text.to_owned() }
    }

    /// Returns the path of the script.
    pub fn file(&self) -> &str {
        &self.file
    }

    /// Converts each compiler diagnostic into an error.
    pub(super) fn compile_faults(&self, diagnostics: &DiagnosticList) -> Vec<Fault> {
        diagnostics.iter().map(|diagnostic| self.compile_fault(diagnostic)).collect()
    }

    /// Adds the file, line and column of the byte `offset` to `fault`.
    fn locate(&self, fault: Fault, offset: usize) -> Fault {
        let (file, line, column) = include::locate(&self.text, &self.file, offset);
        fault.in_file(file).at_row(line).at_column(column.to_string())
    }

    /// Explains why the script does not compile. An unquoted Chinese field name is reported as a single error, because the
    /// compiler fails on each of its characters without naming the cause.
    pub(super) fn explain_compile_failure(&self, diagnostics: &DiagnosticList) -> Vec<Fault> {
        let Some((at, name)) = find_unquoted_field(&self.text) else {
            let faults = self.compile_faults(diagnostics);
            return self.full_width_typo_error(&faults).into_iter().chain(faults).collect();
        };
        let fault = Fault::new(PROGRAM_INVALID, format!("the field `.{name}` is not quoted"));
        let fault = self.locate(fault, at);
        vec![fault.expected(format!("`.\"{name}\"`")).hint("quote field names that contain Chinese, spaces or punctuation")]
    }

    /// Returns an error for a script line with mistyped full-width punctuation, or `None` if there is no such line or no syntax
    /// error in `faults`. It picks the last such line up to the first syntax error, because the compiler may fail only several
    /// lines after a curly quote.
    fn full_width_typo_error(&self, faults: &[Fault]) -> Option<Fault> {
        let last = faults.iter().find(|fault| fault.message.starts_with("syntax error"))?.place.row?;
        let (row, _) = (1..=last).zip(self.text.lines()).filter(|(_, line)| is_mistyped(line)).last()?;
        Some(
            Fault::new(PROGRAM_INVALID, "the line cannot be parsed")
                .in_file(self.file.as_str())
                .at_row(row)
                .hint(FULL_WIDTH_HINT),
        )
    }

    fn compile_fault(&self, diagnostic: &Diagnostic) -> Fault {
        let message = one_line(&diagnostic.message);
        let mut fault = Fault::new(PROGRAM_INVALID, lower_first(&message));
        let at = diagnostic
            .labels
            .iter()
            .find(|label| label.primary && label.span != Span::default())
            .or_else(|| diagnostic.labels.first());
        if let Some(label) = at {
            fault = self.locate(fault, label.span.start());
            if fault.message.starts_with("call to undefined") {
                let name = function_name(self.snippet(label.span));
                fault.message = format!("{} `{name}`", fault.message);
                if functions::is_disabled(name) {
                    return fault.hint(
                        "this function is disabled, because the same row must always give the same record. Use \
                             `%read_at` or `%today`",
                    );
                }
            }
        }
        if fault.place.file.is_none() {
            fault = fault.in_file(self.file.as_str());
        }
        let hint = hints(diagnostic);
        if hint.is_empty() { fault } else { fault.hint(hint) }
    }

    /// Converts a VRL run-time error into a hub error that names the failing call and its script line, but no row values. The
    /// caller adds the location of the row.
    pub(super) fn run_fault(&self, error: &ExpressionError) -> Fault {
        match error {
            ExpressionError::Abort { span, .. } => self.abort_fault(*span),
            ExpressionError::Error { labels, .. } => self.call_error(labels),
            ExpressionError::Fallible { span } => {
                self.with_snippet_hint(Fault::new(PROGRAM_FAILED, "an expression of the program failed"), *span)
            }
            _ => Fault::new(PROGRAM_FAILED, format!("the program `{}` failed", self.file)),
        }
    }

    fn call_error(&self, labels: &[Label]) -> Fault {
        // The innermost call comes first: its label has the plain message of the function.
        let Some(label) = labels.iter().find(|label| label.span != Span::default()) else {
            return Fault::new(PROGRAM_FAILED, format!("an expression of the program `{}` failed", self.file));
        };
        let name = function_name(self.snippet(label.span));
        let fault = match functions::code_of(name) {
            Some(code) => {
                let (message, expected) = label.message.split_once("; expected ").unwrap_or((&label.message, ""));
                let fault = Fault::new(code, message);
                if expected.is_empty() { fault } else { fault.expected(expected) }
            }
            None => Fault::new(PROGRAM_FAILED, format!("the function `{name}` failed on the row")),
        };
        let piece = self.snippet(label.span);
        let fault = match first_field_in(piece).or_else(|| self.field_of_variable(piece, label.span.start())) {
            Some(field) => fault.at_column(field),
            None => fault,
        };
        self.with_snippet_hint(fault, label.span)
    }

    /// Returns the row field from which a variable in the arguments of `call` was derived, judging by the variable's last
    /// assignment before byte offset `before` of the script. Returns `None` if none is found.
    fn field_of_variable(&self, call: &str, before: usize) -> Option<String> {
        let (_, arguments) = call.split_once('(')?;
        let lines: Vec<&str> = self.text.get(..before)?.lines().collect();
        let words = arguments
            .split(|c: char| !c.is_alphanumeric() && c != '_')
            .filter(|word| word.starts_with(|c: char| c.is_alphabetic() || c == '_'));
        for word in words {
            let assigns =
                |line: &&&str| line.trim_start().strip_prefix(word).is_some_and(|rest| rest.trim_start().starts_with(['=', ',']));
            let found = lines.iter().rev().find(assigns).and_then(|line| first_field_in(line));
            if found.is_some() {
                return found;
            }
        }
        None
    }

    /// Builds the error for a row that the script rejected with the `abort` at `span`. The abort message is included only if it
    /// is a plain string literal, which cannot contain row values.
    fn abort_fault(&self, span: Span) -> Fault {
        // The span covers only the keyword. The message follows on the same line.
        let line = self.text.get(span.start()..).and_then(|rest| rest.lines().next()).unwrap_or_default();
        let literal = line
            .strip_prefix("abort")
            .map(str::trim_start)
            .and_then(|rest| rest.strip_prefix('"'))
            .and_then(|rest| rest.split_once('"'));
        let reason = literal.map(|(text, _)| text).filter(|text| !text.contains("{{") && !text.contains('\\'));
        let message = reason.map_or_else(
            || "the program rejected the row".to_owned(),
            |reason| format!("the program rejected the row: {reason}"),
        );
        self.with_snippet_hint(Fault::new(PROGRAM_ABORTED, message), span)
    }

    fn with_snippet_hint(&self, fault: Fault, span: Span) -> Fault {
        let (file, line, _) = include::locate(&self.text, &self.file, span.start());
        let piece = one_line(self.snippet(span));
        let shown: String = piece.chars().take(MAX_SNIPPET).collect();
        fault.hint(format!("see `{file}` line {line}: `{shown}`"))
    }

    fn snippet(&self, span: Span) -> &str {
        self.text.get(span.range()).unwrap_or_default()
    }
}

fn hints(diagnostic: &Diagnostic) -> String {
    let mut parts: Vec<String> = diagnostic
        .labels
        .iter()
        .map(|label| one_line(&label.message))
        .filter(|text| !text.is_empty() && *text != diagnostic.message)
        .collect();
    for note in &diagnostic.notes {
        if matches!(note, Note::Hint(_) | Note::Basic(_) | Note::Example(_) | Note::UserErrorMessage(_)) {
            parts.push(one_line(&note.to_string()));
        }
    }
    parts.retain(|part| !part.trim().is_empty());
    parts.dedup();
    parts.join("; ")
}

fn one_line(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

fn lower_first(text: &str) -> String {
    let mut chars = text.chars();
    chars.next().map(|first| first.to_lowercase().chain(chars).collect()).unwrap_or_default()
}

fn function_name(call: &str) -> &str {
    let end = call.find(|c: char| !c.is_ascii_alphanumeric() && c != '_').unwrap_or(call.len());
    &call[..end]
}

/// Finds the first unquoted field name that starts with a non-ASCII letter, ignoring strings and comments. Returns the offset
/// of its dot and the name.
fn find_unquoted_field(program: &str) -> Option<(usize, &str)> {
    let mut rest = program.char_indices().peekable();
    while let Some((at, c)) = rest.next() {
        match c {
            '#' => {
                rest.by_ref().find(|(_, c)| *c == '\n');
            }
            '"' | '\'' => {
                while let Some((_, inside)) = rest.next().filter(|(_, inside)| *inside != c) {
                    if inside == '\\' {
                        rest.next();
                    }
                }
            }
            '.' if rest.peek().is_some_and(|(_, next)| next.is_alphabetic() && !next.is_ascii()) => {
                let name = &program[at + 1..];
                let end = name.find(|c: char| !c.is_alphanumeric() && c != '_').unwrap_or(name.len());
                return Some((at, &name[..end]));
            }
            _ => {}
        }
    }
    None
}

/// Returns the first row field in a call, such as `SFZH` in `resident_id!(.SFZH)`.
fn first_field_in(call: &str) -> Option<String> {
    let mut previous = ' ';
    for (offset, c) in call.char_indices() {
        let starts = c == '.' && !previous.is_alphanumeric() && !matches!(previous, '_' | '.' | ')' | ']' | '"' | '%');
        previous = c;
        if !starts {
            continue;
        }
        let rest = &call[offset + 1..];
        if let Some(quoted) = rest.strip_prefix('"') {
            return quoted.split_once('"').map(|(name, _)| name.to_owned());
        }
        let end = rest.find(|c: char| !c.is_alphanumeric() && !matches!(c, '_' | '.' | '@')).unwrap_or(rest.len());
        let name = rest[..end].trim_end_matches('.');
        if !name.is_empty() {
            return Some(name.to_owned());
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_the_first_field_of_a_call() {
        let cases = [
            ("resident_id!(.SFZH)", Some("SFZH")),
            ("code!(\"sex\", .XB)", Some("XB")),
            ("cn_date!(.ry.csrq)", Some("ry.csrq")),
            ("yuan!(.\"金额 元\")", Some("金额 元")),
            ("fen!(.金额)", Some("金额")),
            ("cn_time!(%read_at)", None),
            ("resident_id!(number)", None),
            ("f(a.b)", None),
        ];
        for (call, expected) in cases {
            assert_eq!(first_field_in(call).as_deref(), expected, "{call}");
        }
    }

    #[test]
    fn finds_unquoted_field_names_and_their_offsets() {
        for (program, expected) in [
            ("a = .姓名", Some((4, "姓名"))),
            ("# .姓名\na = \".姓\\\".名\" + .ry.身份证号 + .X", Some((32, "身份证号"))),
            ("a = r'.姓名' + .\"姓名\" + 1.5", None),
        ] {
            assert_eq!(find_unquoted_field(program), expected, "{program}");
        }
    }

    #[test]
    fn a_curly_quote_is_found_above_the_reported_line() {
        let source = ScriptSource::new("a.vrl", "a = \"，\"\nb = \"x”\nc = \"y\"\nd = （1）");
        let found = |message: &str| source.full_width_typo_error(&[Fault::new(PROGRAM_INVALID, message).at_row(3)]);
        assert_eq!(found("syntax error").unwrap().place.row, Some(2));
        assert_eq!(found("call to undefined variable"), None);
    }
}
