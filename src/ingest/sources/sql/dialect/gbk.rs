//! Columns that hold GBK and that the database cannot convert. The hub reads their bytes and decodes them as GB 18030.
//!
//! - MySQL converts the rare characters of a `gbk` or `gb2312` column to `?`. The catalogue identifies these columns.
//! - Old programs wrote GBK bytes into columns that are declared Latin-1. The adapter lists these in `gbk_in_latin1`.

use encoding_rs::{GB18030, WINDOWS_1252};

use super::Dialect;
use crate::sql::driver::NOT_UTF8;

/// Decodes a value selected with [`Dialect::as_gbk`]. Invalid GBK gives a marker that causes the row to be rejected.
pub fn read(dialect: Dialect, text: &str) -> String {
    let bytes = if dialect == Dialect::Sqlite { hex::decode(text).ok() } else { text.chars().map(byte).collect() };
    let decoded = bytes.and_then(|bytes: Vec<u8>| {
        GB18030.decode_without_bom_handling_and_without_replacement(&bytes).map(std::borrow::Cow::into_owned)
    });
    decoded.unwrap_or_else(|| NOT_UTF8.to_string())
}

/// Returns the charset and collation if `kind` is the type of a MySQL column declared `gbk` or `gb2312`, or else `None`. The
/// catalog query appends the collation to the type.
pub fn collation(dialect: Dialect, kind: &str) -> Option<(&str, &str)> {
    let (_, collation) = kind.split_once(' ').filter(|_| matches!(dialect, Dialect::MySql | Dialect::OldMySql))?;
    let (charset, _) = collation.split_once('_')?;
    matches!(charset, "gbk" | "gb2312").then_some((charset, collation))
}

/// Encodes a string as hexadecimal GBK, for comparison with a MySQL `gbk` or `gb2312` column. If GBK cannot represent it,
/// returns a value that `UNHEX` turns into NULL, so that it matches nothing.
pub fn argument(text: &str) -> String {
    let (bytes, ..) = GB18030.encode(text);
    // GB 18030 needs four bytes for the characters that GBK lacks.
    let fits = bytes.len() == text.chars().map(|c| if c.is_ascii() { 1 } else { 2 }).sum::<usize>();
    if fits { hex::encode(bytes) } else { "not GBK".to_owned() }
}

/// Returns the byte that encodes `c` in ISO 8859-1 or Windows code page 1252, or `None` if neither has that character.
/// Databases call both `latin1`.
fn byte(c: char) -> Option<u8> {
    if let Ok(byte) = u8::try_from(u32::from(c)) {
        return Some(byte);
    }
    let mut buffer = [0; 4];
    let text = c.encode_utf8(&mut buffer);
    match WINDOWS_1252.encode(text) {
        (bytes, _, false) if bytes.len() == 1 => Some(bytes[0]),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gbk_is_recovered_from_iso_8859_1_and_windows_1252() {
        for text in ["张三", "王€1", "冎", "a", ""] {
            let (bytes, ..) = GB18030.encode(text);
            let iso: String = bytes.iter().map(|byte| char::from(*byte)).collect();
            let windows = WINDOWS_1252.decode_without_bom_handling(&bytes).0;
            assert_eq!(read(Dialect::Postgres, &iso), text);
            assert_eq!(read(Dialect::MySql, &windows), text);
            assert_eq!(read(Dialect::Sqlite, &hex::encode(&bytes)), text);
        }
    }

    #[test]
    fn text_that_is_not_gbk_in_latin_1_is_marked_invalid() {
        for text in ["张三", "ÿ", "Õ"] {
            assert_eq!(read(Dialect::MySql, text), NOT_UTF8.to_string(), "{text}");
        }
    }
}
