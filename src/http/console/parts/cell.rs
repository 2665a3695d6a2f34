//! A displayed value with its text, style and link.

use super::health::Health;
use crate::i18n::Lang;

/// A cell of a table.
#[derive(Debug, Clone, Default)]
pub(in super::super) struct Cell {
    pub text: String,
    /// The link target, or empty for none.
    pub href: String,
    /// The CSS class: `bad`, `good`, `number`, `code` or empty. In tables, `folded` collapses English text on a Chinese page.
    pub look: &'static str,
    /// The sort key, for cells whose text does not sort correctly.
    pub rank: Option<i64>,
    /// The checkbox that selects this cell's row.
    pub choice: Option<RowChoice>,
}

/// The checkbox of a table row. The page's selection form submits it as `row.<id>`.
#[derive(Debug, Clone)]
pub(in super::super) struct RowChoice {
    pub id: String,
    pub is_checked: bool,
}

/// The style of a cell that holds a login name, to which the page adds the officer's own name.
pub(in super::super) const OFFICER: &str = "officer";

impl Cell {
    pub fn link(text: impl Into<String>, href: impl Into<String>) -> Self {
        Self { text: text.into(), href: href.into(), ..Self::default() }
    }

    pub fn number(number: impl ToString) -> Self {
        Self { text: number.to_string(), look: "number", ..Self::default() }
    }

    /// Creates a numeric cell with thousands separators.
    pub fn count(number: i64) -> Self {
        Self::number(thousands(number))
    }

    /// Creates a count cell that is highlighted as an error unless it is 0.
    pub fn error_count(number: i64) -> Self {
        Self { look: if number == 0 { "number" } else { "number bad" }, ..Self::count(number) }
    }

    pub fn rank(self, rank: i64) -> Self {
        Self { rank: Some(rank), ..self }
    }

    pub fn with_style(self, style: &'static str) -> Self {
        Self { look: style, ..self }
    }

    pub fn to(self, href: impl Into<String>) -> Self {
        Self { href: href.into(), ..self }
    }

    pub fn code(text: impl Into<String>) -> Self {
        let text: String = text.into();
        Self::from(text).with_style("code")
    }

    pub fn officer(login: &str) -> Self {
        Self::from(login).with_style(OFFICER)
    }

    /// Adds the checkbox that selects this cell's row.
    pub fn selectable(self, id: &str) -> Self {
        Self { choice: Some(RowChoice { id: id.to_owned(), is_checked: false }), ..self }
    }

    pub fn is_tag(&self) -> bool {
        self.look.starts_with("state")
    }

    /// Returns the CSS class of the element around the value. A tag has its colour on an element of its own.
    pub fn class(&self) -> &str {
        if self.is_tag() { "tag" } else { self.look }
    }

    pub fn health(lang: Lang, health: Health) -> Self {
        Self::tag(health.word(lang), health)
    }

    /// Creates a status tag with the colour of `health`.
    pub fn tag(text: impl Into<String>, health: Health) -> Self {
        let style = match health {
            Health::Bad => "state fail",
            Health::Warn => "state warn",
            Health::NotConnected => "state away",
            Health::Idle => "state idle",
            Health::Healthy => "state ok",
        };
        Self::from(text.into()).with_style(style).rank(health as i64)
    }
}

impl From<String> for Cell {
    fn from(text: String) -> Self {
        Self { look: if is_time(&text) { "day" } else { "" }, text, ..Self::default() }
    }
}

/// Returns whether the text is a date or a timestamp, which must not wrap.
fn is_time(text: &str) -> bool {
    let bytes = text.as_bytes();
    matches!(bytes.len(), 10 | 16 | 19) && bytes[4] == b'-' && bytes[7] == b'-' && bytes[..4].iter().all(u8::is_ascii_digit)
}

impl From<&str> for Cell {
    fn from(text: &str) -> Self {
        text.to_owned().into()
    }
}

/// Formats a number with thousands separators, such as 1,234,567.
pub(in super::super) fn thousands(number: i64) -> String {
    let digits = number.unsigned_abs().to_string();
    let mut out = String::from(if number < 0 { "-" } else { "" });
    for (at, digit) in digits.chars().enumerate() {
        if at > 0 && (digits.len() - at).is_multiple_of(3) {
            out.push(',');
        }
        out.push(digit);
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_have_commas() {
        for (number, text) in [(0, "0"), (999, "999"), (1_000, "1,000"), (-1_234_567, "-1,234,567")] {
            assert_eq!(thousands(number), text);
        }
    }
}
