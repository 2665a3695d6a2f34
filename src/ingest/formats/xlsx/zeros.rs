//! Applies zero-padding number formats such as `000000` or `"RZ"0000`.
//!
//! The numbers in such cells are codes, and a code without its zeros is a different code. Other formats (separators, percent,
//! currency) change only the appearance and are ignored.

use calamine::DataRef;

/// Numbers with this many digits or more are not formatted as codes, because they may have lost digits.
const MAX_CODE_DIGITS: usize = 15;
/// Maximum length of a code format. It bounds memory, because every cell with the format expands to this length.
const MAX_FORMAT_LEN: usize = 64;

/// A parsed number format that consists only of digit placeholders and literals.
#[derive(Debug, Clone, PartialEq)]
pub struct ZeroPadFormat(Vec<Piece>);

#[derive(Debug, Clone, Copy, PartialEq)]
enum Piece {
    /// A digit, padded with zero if the number is shorter.
    Zero,
    /// A digit that is omitted if the number is shorter.
    Digit,
    Text(char),
}

impl ZeroPadFormat {
    /// Parses an Excel number format that pads a code with zeros, such as `000000`. Returns `None` unless it requires at least
    /// two digits and has neither decimals nor date parts.
    pub fn of(format: &str) -> Option<Self> {
        // Excel limits a format to 255 characters.
        let (mut pieces, mut rest) = (Vec::new(), format.chars().take(255));
        while let Some(c) = rest.next() {
            match c {
                ';' => break,
                '0' => pieces.push(Piece::Zero),
                '#' | '?' => pieces.push(Piece::Digit),
                '"' => pieces.extend(rest.by_ref().take_while(|c| *c != '"').map(Piece::Text)),
                '\\' | '!' => pieces.extend(rest.next().map(Piece::Text)),
                // Skip the spacing (`_`) and fill (`*`) directives with their character.
                '_' | '*' => {
                    rest.next();
                }
                // Allow a colour or a locale. Anything else in brackets is a condition or a time.
                '[' => {
                    let inside: String = rest.by_ref().take_while(|c| *c != ']').collect();
                    let plain = inside.starts_with("$-") || ["Red", "Blue", "Black", "Green", "White"].contains(&inside.as_str());
                    plain.then_some(())?;
                }
                '-' | ' ' | '(' | ')' => pieces.push(Piece::Text(c)),
                c if !c.is_ascii() => pieces.push(Piece::Text(c)),
                _ => return None,
            }
        }
        // `0\.0000` displays an amount in units of 10,000 yuan, and is not a code.
        let has_point = pieces.iter().position(|piece| *piece == Piece::Text('.'));
        let zeros = |pieces: &[Piece]| pieces.iter().filter(|piece| **piece == Piece::Zero).count();
        let is_amount = has_point.is_some_and(|at| zeros(&pieces[..at]) <= 1 && zeros(&pieces[at..]) == 4);
        (zeros(&pieces) > 1 && !is_amount && pieces.len() <= MAX_FORMAT_LEN).then_some(Self(pieces))
    }

    /// Formats a cell's value with this format. Returns `None` unless it is a non-negative integer.
    pub fn format_value(&self, value: &DataRef<'_>) -> Option<String> {
        let number = match value {
            DataRef::Int(number) => *number as f64,
            DataRef::Float(number) => *number,
            _ => return None,
        };
        let mut digits: Vec<char> = format!("{number}").chars().collect();
        if number < 0.0 || number.fract() != 0.0 || digits.len() >= MAX_CODE_DIGITS {
            return None;
        }
        let first = self.0.iter().position(|piece| !matches!(piece, Piece::Text(_)))?;
        let mut shown = Vec::new();
        for (index, piece) in self.0.iter().enumerate().rev() {
            match piece {
                Piece::Text(c) => shown.push(*c),
                Piece::Zero => shown.push(digits.pop().unwrap_or('0')),
                Piece::Digit => shown.extend(digits.pop()),
            }
            if index == first {
                shown.extend(digits.drain(..).rev());
            }
        }
        Some(shown.into_iter().rev().collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn codes_keep_their_zeros() {
        let shown = |format: &str, number: f64| ZeroPadFormat::of(format)?.format_value(&DataRef::Float(number));
        for (format, number, expected) in [
            ("000000", 1.0, "000001"),
            ("000000", 1_234_567.0, "1234567"),
            ("\"RZ\"0000", 12.0, "RZ0012"),
            ("000\\-00\\-0000", 220_171_234.0, "220-17-1234"),
            ("[$-804]000000;-0", 42.0, "000042"),
            ("#000", 7.0, "007"),
            ("0000\"号\"", 7.0, "0007号"),
            ("00_);(00)", 7.0, "07"),
        ] {
            assert_eq!(shown(format, number).as_deref(), Some(expected), "{format}");
        }
        for format in [
            "General",
            "0",
            "0.00",
            "#,##0",
            "0%",
            "yyyy-mm-dd",
            "[<=9999999]0000000",
            "[h]:mm",
            "@",
            "0.00E+00",
            "",
            "0\\.0000",
            "0!.0000万",
        ] {
            assert_eq!(ZeroPadFormat::of(format), None, "{format}");
        }
        assert_eq!(ZeroPadFormat::of(&"0".repeat(MAX_FORMAT_LEN + 1)), None);
        assert_eq!((shown("000", 1.5), shown("000", -1.0), shown("0000", 1e15)), (None, None, None));
    }
}
