//! User-facing errors with a code, a location, the expected value and a hint.
//!
//! Every message about bad input or a failed step is a [`Fault`]. Its [`Code`] (`CH-nnnn`) has an entry in `docs/errors.md`
//! and is the same on the command line, in the API and in dead-letter lists. It names the location of a personal value, never
//! the value itself.
//!
//! Module errors are `thiserror` enums called `Error`, used as `bus::Error`. Only `cli` uses `anyhow`.

use std::fmt;

use serde::{Deserialize, Serialize};

use urls::redact::without_passwords;

/// The number of an error, shown as `CH-nnnn`. Declared as a constant beside the code that raises it.
///
/// Ranges: 1xxx configuration and command line, 2xxx sources and formats, 3xxx mapping (34xx XML, SOAP and tokens), 4xxx schemas,
/// 5xxx router, identity and agreements, 6xxx delivery and lake, 7xxx bus (72xx settlement, 73xx supervision, 74xx cases, 75xx disasters, 76xx correction), 8xxx store and ledger, 9xxx inside.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Code(u16);

impl Code {
    /// Creates the error code `CH-<number>`. A test checks that the number is unique and documented in `docs/errors.md`.
    pub const fn new(number: u16) -> Self {
        Self(number)
    }
}

impl fmt::Display for Code {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "CH-{:04}", self.0)
    }
}

impl fmt::Debug for Code {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl Serialize for Code {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Code {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        let number = text.strip_prefix("CH-").and_then(|digits| digits.parse().ok());
        number.map(Self).ok_or_else(|| serde::de::Error::custom("a code looks like CH-2001"))
    }
}

/// The location of an error. All parts are optional, and none contains personal data.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ErrorLocation {
    /// File, table or endpoint.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub file: Option<String>,
    /// Row or line, counted from 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub row: Option<u64>,
    /// Column name, or column number within a line.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub column: Option<String>,
    /// JSON pointer into the record.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pointer: Option<String>,
}

/// A user-facing error: code, location, message, and optionally the expected value and a hint.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fault {
    pub code: Code,
    #[serde(flatten)]
    pub place: ErrorLocation,
    /// Lower case, no full stop, no personal data.
    pub message: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expected: Option<String>,
    /// What to do about it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hint: Option<String>,
}

impl Fault {
    /// Creates an error without a location. Add one with [`Self::in_file`] and the `at_*` methods.
    ///
    /// Strips a leading copy of `code` from the message, and redacts passwords in any quoted URL.
    pub fn new(code: Code, message: impl Into<String>) -> Self {
        let mut message = without_passwords(message.into());
        if message.starts_with("CH-")
            && let Some(rest) = message.strip_prefix(&format!("{code}: "))
        {
            message = rest.to_owned();
        }
        Self { code, place: ErrorLocation::default(), message, expected: None, hint: None }
    }

    pub fn in_file(mut self, file: impl Into<String>) -> Self {
        self.place.file = Some(without_passwords(file.into()));
        self
    }

    pub fn at_row(mut self, row: u64) -> Self {
        self.place.row = Some(row);
        self
    }

    pub fn at_column(mut self, column: impl Into<String>) -> Self {
        self.place.column = Some(column.into());
        self
    }

    pub fn at_pointer(mut self, pointer: impl Into<String>) -> Self {
        self.place.pointer = Some(pointer.into());
        self
    }

    pub fn expected(mut self, expected: impl Into<String>) -> Self {
        self.expected = Some(expected.into());
        self
    }

    pub fn hint(mut self, hint: impl Into<String>) -> Self {
        self.hint = Some(hint.into());
        self
    }
}

impl Fault {
    /// Adds a "did you mean" hint with the known name closest to `name`, or the hint `otherwise` if none is close.
    #[must_use]
    pub fn suggest_closest<T: AsRef<str>>(self, name: &str, known: impl IntoIterator<Item = T>, otherwise: &str) -> Self {
        match nearest(name, known) {
            Some(near) => self.hint(format!("did you mean `{}`?", near.as_ref())),
            None => self.hint(otherwise),
        }
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.code)?;
        if let Some(file) = &self.place.file {
            write!(f, " {file}")?;
        }
        if let Some(row) = self.place.row {
            write!(f, ":{row}")?;
        }
        if let Some(column) = &self.place.column {
            write!(f, " [{column}]")?;
        }
        if let Some(pointer) = &self.place.pointer {
            write!(f, " {pointer}")?;
        }
        write!(f, ": {}", self.message)?;
        if let Some(expected) = &self.expected {
            write!(f, "; expected {expected}")?;
        }
        if let Some(hint) = &self.hint {
            write!(f, "; {hint}")?;
        }
        Ok(())
    }
}

impl std::error::Error for Fault {}

/// Several errors combined into one, so that all problems are reported at once.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{}", .0.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n"))]
pub struct Faults(pub Vec<Fault>);

/// Returns the known name most similar to `name`, if it is close enough to be a typo.
pub fn nearest<T: AsRef<str>>(name: &str, known: impl IntoIterator<Item = T>) -> Option<T> {
    let name = name.to_lowercase();
    let similarity = |known: &str| {
        let known = known.to_lowercase();
        // The second metric catches transposed letters in short names.
        strsim::jaro_winkler(&name, &known).max(strsim::normalized_damerau_levenshtein(&name, &known) + 0.2)
    };
    let scored = known.into_iter().map(|known| (similarity(known.as_ref()), known));
    scored.filter(|(similarity, _)| *similarity > 0.75).max_by(|a, b| a.0.total_cmp(&b.0)).map(|(_, known)| known)
}

/// Removes the value, which may be a secret, from serde's "invalid type" message.
pub fn without_value(message: &str) -> String {
    let Some((found, wanted)) = message.strip_prefix("invalid type: ").and_then(|rest| rest.rsplit_once(", expected ")) else {
        return message.to_owned();
    };
    let kind = found.split(['"', '`']).next().unwrap_or_default().trim_end();
    format!("invalid type: {kind}, expected {wanted}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn message_does_not_repeat_its_code() {
        let code = Code::new(7001);
        assert_eq!(Fault::new(code, format!("{code}: the bus is away")).to_string(), "CH-7001: the bus is away");
        assert_eq!(Fault::new(code, "CH-8001: the store is away").to_string(), "CH-7001: CH-8001: the store is away");
    }

    /// A URL may be given by mistake as `kind`, `format` or a folder.
    #[test]
    fn fault_redacts_passwords() {
        let fault = Fault::new(Code::new(7001), "no kind `mysql://u:hush@h/db`").in_file("mysql://u:hush@h/db");
        assert_eq!(fault.to_string(), "CH-7001 mysql://u:(hidden)@h/db: no kind `mysql://u:(hidden)@h/db`");
    }

    #[test]
    fn nearest_suggests_only_similar_names() {
        let known = ["sex", "funeral_method"];
        assert_eq!(nearest("funeral_metod", known), Some("funeral_method"));
        assert_eq!(nearest("FuneralMethod", known), Some("funeral_method"));
        assert_eq!(nearest("zzz", known), None);
        assert_eq!(nearest("cvs", ["xml", "csv"]), Some("csv"));
    }
}
