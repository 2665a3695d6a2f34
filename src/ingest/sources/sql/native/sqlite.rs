//! Converts the values of an SQLite row to strings.

use sqlx::{Decode, Row, Sqlite, TypeInfo, ValueRef, sqlite::SqliteRow};

use crate::sql::driver::NOT_UTF8_TEXT;
use mapping::data::PackedStrings;

/// Converts the first `columns` values of an SQLite row to strings, each according to its own storage class. SQLite can store
/// numbers, blobs and invalid UTF-8 in text columns.
pub(super) fn texts(row: &SqliteRow, columns: usize) -> Result<PackedStrings, sqlx::Error> {
    let mut texts = PackedStrings::with_capacity(columns, 16 * columns);
    for column in 0..columns {
        let value = row.try_get_raw(column)?;
        if value.is_null() {
            texts.push(None);
            continue;
        }
        if value.type_info().name() == "REAL" {
            texts.push(Some(&format_real(<f64 as Decode<Sqlite>>::decode(value).map_err(sqlx::Error::Decode)?)));
            continue;
        }
        let is_blob = value.type_info().name() == "BLOB";
        // Integers arrive in SQLite's own text form.
        let bytes = <&[u8] as Decode<Sqlite>>::decode(value).map_err(sqlx::Error::Decode)?;
        if is_blob {
            texts.push(Some(&hex::encode(bytes)));
        } else {
            texts.push(Some(std::str::from_utf8(bytes).unwrap_or(NOT_UTF8_TEXT)));
        }
    }
    Ok(texts)
}

/// Formats a float with 15 significant digits, as SQLite did until 3.51. With its current 17 digits, the product of 19.99 and 100
/// is not a valid amount, and unchanged rows would appear changed.
fn format_real(value: f64) -> String {
    let (sign, size) = (if value < 0.0 { "-" } else { "" }, value.abs());
    if size.is_infinite() {
        return format!("{sign}Inf");
    }
    // SQLite rounds half up, while Rust rounds half to even.
    let is_half = format!("{size:.30e}").get(16..32) == Some("5000000000000000");
    let rounded = format!("{:.14e}", if is_half { size.next_up() } else { size });
    let (digits, power) = rounded.split_once('e').unwrap_or_default();
    match power.parse().unwrap_or(0) {
        power @ -4..15_i32 => {
            let places = (14 - power).unsigned_abs() as usize;
            format!("{sign}{}", trim_trailing_zeros(&format!("{:.places$}", rounded.parse().unwrap_or(size))))
        }
        power => format!("{sign}{}e{power:+03}", trim_trailing_zeros(digits)),
    }
}

/// Removes trailing zeros from a decimal number, keeping at least one decimal place.
fn trim_trailing_zeros(number: &str) -> String {
    let (whole, decimals) = number.split_once('.').unwrap_or((number, ""));
    format!("{whole}.{:0<1}", decimals.trim_end_matches('0'))
}

#[cfg(test)]
mod tests {
    /// The expected values are those that `sqlite3` 3.40 prints.
    #[test]
    fn floats_are_formatted_with_15_significant_digits() {
        for (value, expected) in [
            (19.99 * 100.0, "1999.0"),
            (1.1 * 3.0, "3.3"),
            (-480.5, "-480.5"),
            (-0.0, "0.0"),
            (0.0001, "0.0001"),
            (0.000_012, "1.2e-05"),
            (100_000_000_000_000.5, "100000000000001.0"),
            (1e15, "1.0e+15"),
            (220_171_198_203_150_243.0, "2.2017119820315e+17"),
            (f64::NEG_INFINITY, "-Inf"),
        ] {
            assert_eq!(super::format_real(value), expected);
        }
    }
}
