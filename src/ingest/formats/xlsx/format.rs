//! Excel number formats for which the hub reads a cell differently than `calamine` does.

use std::{collections::HashMap, sync::Arc};

use calamine::DataRef;

use super::zeros::ZeroPadFormat;

/// The special formats of a sheet's cells, by row and column.
pub type CellFormats = HashMap<(u32, u32), Arc<SpecialFormat>>;

#[derive(Debug, Clone, PartialEq)]
pub enum SpecialFormat {
    /// The number is a code that is displayed with leading zeros.
    Code(ZeroPadFormat),
    /// A plain number that `calamine` takes for a date because of a letter in its format, as in `G/通用格式` or `0.00 RMB`.
    Number,
}

impl SpecialFormat {
    pub fn of(format: &str) -> Option<Self> {
        ZeroPadFormat::of(format).map(Self::Code).or_else(|| is_mistaken_for_a_date(format).then_some(Self::Number))
    }
}

/// Corrects a cell's value according to its Excel number format. With a format such as `000000`, 123 becomes the string
/// `000123`. A number that `calamine` mistook for a date becomes a number again. Other values are unchanged.
pub fn apply_format<'a>(value: DataRef<'a>, format: Option<&Arc<SpecialFormat>>) -> DataRef<'a> {
    match (format.map(Arc::as_ref), value) {
        (Some(SpecialFormat::Code(zeros)), value) => zeros.format_value(&value).map_or(value, DataRef::String),
        (Some(SpecialFormat::Number), DataRef::DateTime(moment)) => DataRef::Float(moment.as_f64()),
        (_, value) => value,
    }
}

/// Returns whether `calamine` would mistake an Excel number format for a date format. That happens if the format's only date
/// letters are the era codes `b`, `e` and `g`, or if it has date letters together with amount digits such as `#` or `0.0`.
fn is_mistaken_for_a_date(format: &str) -> bool {
    let symbols = ["e+", "e-", "general"].iter().fold(format_symbols(format), |symbols, token| symbols.replace(token, ""));
    let is_amount = (symbols.contains('#') || symbols.contains("0.0")) && !symbols.contains("yy");
    if symbols.contains(['y', 'm', 'd', 'h', 's']) { is_amount } else { symbols.contains(['b', 'e', 'g']) }
}

/// Returns the first section of an Excel number format in lowercase, without quoted literals, escaped characters and bracketed
/// parts.
fn format_symbols(format: &str) -> String {
    let (mut symbols, mut rest) = (String::new(), format.chars());
    while let Some(c) = rest.next() {
        match c {
            ';' => break,
            '"' => drop(rest.find(|c| *c == '"')),
            '[' => drop(rest.find(|c| *c == ']')),
            '\\' | '_' | '*' => drop(rest.next()),
            c => symbols.push(c.to_ascii_lowercase()),
        }
    }
    symbols
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn number_formats_with_letters_are_not_dates() {
        for format in
            ["G/通用格式", "G/通用格式\"元\"", "[DBNum2][$-804]G/通用格式", "G/標準", "0.00kg", "Text", "RMB#,##0.00", "0.00m²"]
        {
            assert_eq!(SpecialFormat::of(format), Some(SpecialFormat::Number), "{format}");
        }
        for format in [
            "General",
            "0.00",
            "0.00E+00",
            "0.0\"kg\"",
            "[Red]0",
            "yyyy-mm-dd",
            "ggge\"年\"m\"月\"",
            "e/m/d",
            "mm:ss.0",
            "yyyy-mm-dd 00:00:00.0",
            "d日",
        ] {
            assert_eq!(SpecialFormat::of(format), None, "{format}");
        }
    }
}
