//! Reads and writes the lines of bank files: comma-separated or fixed-width fields in GBK.
//!
//! The actual encoding is GB 18030, a superset of GBK that also covers rare characters in names.

use encoding_rs::GB18030;

use super::FILE_FORM;
use errors::Fault;
use model::china::text::is_formula;

/// How the fields of a line are separated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LineFormat {
    /// Comma-separated. Fields that contain a comma or quote are quoted.
    Csv,
    /// Fixed width in bytes, padded with spaces.
    Fixed,
}

/// Names and byte widths of the fields of one line type. The first field is the letter that identifies the type.
pub type Layout = &'static [(&'static str, usize)];

pub const HEADER: Layout =
    &[("H", 1), ("form", 6), ("bank", 8), ("day", 8), ("seq", 4), ("count", 8), ("algorithm", 6), ("digest", 64)];
pub const QUERY: Layout = &[("D", 1), ("query_no", 40), ("name", 80), ("id_type", 2), ("id_number", 20), ("as_of", 8)];
pub const ANSWER: Layout = &[
    ("D", 1),
    ("query_no", 40),
    ("name", 80),
    ("id_type", 2),
    ("id_number", 20),
    ("outcome", 8),
    ("account_no", 32),
    ("account_type", 2),
    ("account_status", 2),
    ("currency", 3),
    ("balance", 18),
    ("wealth_value", 18),
    ("joint", 1),
    ("large_outflows", 160),
];
pub const ERROR: Layout = &[("E", 1), ("code", 8), ("text", 60)];
pub const TRAILER: Layout = &[("T", 1), ("count", 8), ("signature", 88)];

/// Encodes `values` as one CSV or fixed-width line of a bank file, in GB 18030 and ending in CRLF.
///
/// # Errors
/// A value exceeds its width, or cannot safely be written as text.
pub fn write(form: LineFormat, layout: Layout, values: &[&str]) -> Result<Vec<u8>, Fault> {
    let mut line = Vec::new();
    for (at, ((name, width), value)) in layout.iter().zip(values).enumerate() {
        // Names are user input. A line break would start a new line, and spreadsheets evaluate text that looks like a
        // formula. A character outside the charset would be written as `&#58853;`, and the bank would find nobody.
        if value.contains(char::is_control) || GB18030.encode(value).2 || *name == "name" && is_formula(value) {
            let fault = Fault::new(FILE_FORM, "a value cannot be written to the file safely").at_column(*name);
            return Err(fault.expected("GB 18030 text on one line that does not start like a formula"));
        }
        match form {
            LineFormat::Csv => {
                if at > 0 {
                    line.push(b',');
                }
                line.extend_from_slice(&GB18030.encode(&quoted(value)).0);
            }
            LineFormat::Fixed => {
                let bytes = GB18030.encode(value).0;
                if bytes.len() > *width {
                    let fault = Fault::new(FILE_FORM, "a value is too long for its fixed-width field").at_column(*name);
                    return Err(fault.expected(format!("at most {width} bytes")));
                }
                line.extend_from_slice(&bytes);
                line.resize(line.len() + width - bytes.len(), b' ');
            }
        }
    }
    line.extend_from_slice(b"\r\n");
    Ok(line)
}

fn quoted(value: &str) -> String {
    if value.contains([',', '"']) { format!("\"{}\"", value.replace('"', "\"\"")) } else { value.to_owned() }
}

/// Decodes one line of a bank file, given without its line ending, into the trimmed fields of `layout`.
///
/// # Errors
/// The charset, the number of fields or the type letter is wrong.
pub fn read(form: LineFormat, layout: Layout, line: &[u8]) -> Result<Vec<String>, Fault> {
    let invalid = |expected: String| Fault::new(FILE_FORM, "a line of the file is not in the agreed format").expected(expected);
    let text = |bytes: &[u8]| {
        let text = GB18030.decode_without_bom_handling_and_without_replacement(bytes);
        text.map(|text| text.trim().to_owned()).ok_or_else(|| invalid("text in GBK".to_owned()))
    };
    let fields = match form {
        LineFormat::Csv => split(&text(line)?),
        LineFormat::Fixed => {
            let length: usize = layout.iter().map(|(_, width)| width).sum();
            if line.len() != length {
                return Err(invalid(format!("{length} bytes")));
            }
            let mut at = 0;
            let mut fields = Vec::with_capacity(layout.len());
            for (_, width) in layout {
                fields.push(text(&line[at..at + width])?);
                at += width;
            }
            fields
        }
    };
    if fields.len() != layout.len() || fields[0] != layout[0].0 {
        let separator = if form == LineFormat::Csv { " with commas" } else { "" };
        return Err(invalid(format!("{} fields{separator}, the first `{}`", layout.len(), layout[0].0)));
    }
    Ok(fields)
}

/// Returns the error code from a line of a bank's `.ERR` file. The message is not parsed, because it may have commas, another
/// charset or another length.
///
/// # Errors
/// The line does not start with `E` and a code.
pub fn error_code(form: LineFormat, line: &[u8]) -> Result<String, Fault> {
    let layout = &ERROR[..2];
    let end: usize = match form {
        LineFormat::Csv => line.split_inclusive(|byte| *byte == b',').take(2).map(<[u8]>::len).sum(),
        LineFormat::Fixed => layout.iter().map(|(_, width)| width).sum(),
    };
    let head = line.get(..end).unwrap_or(line);
    Ok(read(form, layout, head.strip_suffix(b",").unwrap_or(head))?.swap_remove(1))
}

fn split(line: &str) -> Vec<String> {
    let mut reader = csv::ReaderBuilder::new().has_headers(false).flexible(true).from_reader(line.as_bytes());
    let mut records = reader.records();
    // A bare CR would start a second record that the line count does not include.
    let record = records.next().and_then(Result::ok).filter(|_| records.next().is_none()).unwrap_or_default();
    record.iter().map(|field| field.trim().to_owned()).collect()
}
