//! How a value of one column is written in the column that it is joined to.
//!
//! The hub joins parents and children itself: it reads the values of one side as text and looks them up on the other side. That text
//! depends on the type of its column. A `CHAR` is padded with blanks, and bytes are read as hexadecimal digits.

use super::dialect::Dialect;

/// The types of the two columns of a join.
#[derive(Debug, Clone, Copy)]
pub struct Join<'a> {
    pub dialect: Dialect,
    /// The type of the column whose values are known.
    pub from: &'a str,
    /// The type of the column in which they are looked up.
    pub to: &'a str,
}

impl Join<'_> {
    /// Returns the forms, such as padded or hex-encoded, in which a value of the `from` column may be stored in the `to`
    /// column. Listing them, rather than trimming the column, keeps its index usable.
    pub fn spellings(self, value: &str) -> Vec<String> {
        match (self.dialect.is_binary(self.from), self.dialect.is_binary(self.to)) {
            (true, true) => vec![value.to_owned()],
            (true, false) => hex::decode(value).ok().and_then(|bytes| String::from_utf8(bytes).ok()).into_iter().collect(),
            (false, true) => vec![hex::encode(value)],
            (false, false) => self.paddings(value),
        }
    }

    fn paddings(self, value: &str) -> Vec<String> {
        let mut spellings = vec![value.to_owned()];
        // SQL Server ignores trailing blanks itself, and accepts only 2,100 parameters.
        if self.dialect != Dialect::Mssql {
            let trimmed = value.trim_end_matches(' ');
            let widths = [self.from, self.to].into_iter().filter_map(char_width).flat_map(|width| [0, width]);
            spellings.extend(widths.map(|width| format!("{trimmed:width$}")).filter(|text| !text.is_empty()));
        }
        spellings.sort();
        spellings.dedup();
        spellings
    }

    /// Returns the [spellings](Self::spellings) of all values.
    pub fn all_spellings(self, values: &[String]) -> Vec<String> {
        values.iter().flat_map(|value| self.spellings(value)).collect()
    }
}

/// Returns the width of a blank-padded type, 0 if the catalog does not give it, or `None` for other types.
fn char_width(kind: &str) -> Option<usize> {
    let kind = kind.to_ascii_lowercase();
    let mut words = kind.split(['(', ')', ' ']).filter(|word| !word.is_empty());
    let is_padded = matches!(words.next()?, "char" | "nchar" | "character" | "bpchar") && !kind.contains("varying");
    is_padded.then(|| words.next().and_then(|width| width.parse::<u16>().ok()).map_or(0, usize::from))
}
