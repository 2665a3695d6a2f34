//! Number formats by which a cell is read otherwise than the library reads it.

use std::{collections::HashMap, sync::Arc};

use calamine::DataRef;

use super::zeros::Zeros;

/// The formats of cells that have such a one, by row and column.
pub type Formats = HashMap<(u32, u32), Arc<Format>>;

#[derive(Debug, Clone, PartialEq)]
pub enum Format {
    /// The number is a code.
    Code(Zeros),
    /// It is a number, though the library takes a letter of the format for an era: `G/通用格式`, `0.00kg`.
    Number,
}

impl Format {
    pub fn of(format: &str) -> Option<Self> {
        Zeros::of(format).map(Self::Code).or_else(|| looks_like_an_era(format).then_some(Self::Number))
    }

    /// What a cell of this format holds.
    pub fn read<'a>(&self, value: DataRef<'a>) -> DataRef<'a> {
        match (self, value) {
            (Self::Code(zeros), value) => zeros.shown(&value).map_or(value, DataRef::String),
            (Self::Number, DataRef::DateTime(moment)) => DataRef::Float(moment.as_f64()),
            (Self::Number, value) => value,
        }
    }
}

/// Whether it has digits, or is the general format of a Chinese or Japanese Excel, and of the letters of a date only those of an era.
fn looks_like_an_era(format: &str) -> bool {
    let signs = signs(format).replace("e+", "").replace("e-", "");
    (signs.contains(['0', '#', '?']) || signs.contains("g/"))
        && signs.contains(['b', 'e', 'g'])
        && !signs.contains(['y', 'm', 'd', 'h', 's'])
}

/// The first section in lower case, without its texts and brackets.
fn signs(format: &str) -> String {
    let (mut signs, mut rest) = (String::new(), format.chars());
    while let Some(c) = rest.next() {
        match c {
            ';' => break,
            '"' => drop(rest.find(|c| *c == '"')),
            '[' => drop(rest.find(|c| *c == ']')),
            '\\' | '_' | '*' => drop(rest.next()),
            c => signs.push(c.to_ascii_lowercase()),
        }
    }
    signs
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_amount_is_no_day_of_an_era() {
        for format in ["G/通用格式", "G/通用格式\"元\"", "[DBNum2][$-804]G/通用格式", "G/標準", "0.00kg"] {
            assert_eq!(Format::of(format), Some(Format::Number), "{format}");
        }
        for format in
            ["General", "0.00", "0.00E+00", "0.0\"kg\"", "[Red]0", "yyyy-mm-dd", "ggge\"年\"m\"月\"", "e/m/d", "mm:ss.0"]
        {
            assert_eq!(Format::of(format), None, "{format}");
        }
    }
}
