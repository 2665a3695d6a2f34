//! Writes synthetic rows in the file format of the sample that they replace.

use encoding_rs::{GB18030, UTF_8};
use md5::{Digest, Md5};
use serde_json::{Value, json};

use crate::{
    flow::FieldPath,
    sniff::{FileFormat, UNKNOWN_FORM, columns},
};
use errors::Fault;
use formats::csv::dialect::NULL;
use model::china::date::cn_time;

mod packed;
mod tree;

/// The size in bytes of a DBF's fixed header, and also of one field descriptor.
const DBF_HEAD: usize = 32;

/// Returns the bytes of a file in the format `form` that has `rows` with the columns `names`. `original` is the real sample
/// file, which supplies the parts that are not rows, such as a DBF header.
///
/// # Errors
/// Fails if the kit cannot write this format.
pub(super) fn render(form: &FileFormat, rows: &[Value], names: &[FieldPath], original: &[u8]) -> Result<Vec<u8>, Fault> {
    if let Some((extension, original)) = &form.member {
        let inner = render(&FileFormat { member: None, ..form.clone() }, rows, names, original)?;
        return packed::archive(&format!("sample.{extension}"), &inner).map_err(render_error);
    }
    Ok(match form.format.as_str() {
        "xlsx" => packed::workbook(form, rows, names).map_err(render_error)?,
        "xml" => encoded(form, &tree::xml(form, rows)),
        "csv" => csv(form, rows, names),
        "fixed" => fixed(form, rows),
        "dbf" => dbf(form, rows, original),
        "json" => json_file(form, rows),
        "ndjson" => rows.iter().map(|row| format!("{row}\n")).collect::<String>().into_bytes(),
        other => {
            let fault = Fault::new(UNKNOWN_FORM, format!("cannot write a sample in the format `{other}`"));
            return Err(fault.hint("create a file with a few made-up rows and put it in `samples`"));
        }
    })
}

fn render_error<E>(_: E) -> Fault {
    Fault::new(UNKNOWN_FORM, "no sample could be written").hint("put a sample with made-up rows in `samples`")
}

fn encoded(form: &FileFormat, text: &str) -> Vec<u8> {
    match form.option("encoding") {
        Some("UTF-16") => std::iter::once(0xfeff).chain(text.encode_utf16()).flat_map(u16::to_le_bytes).collect(),
        Some("GBK" | "GB18030") => GB18030.encode(text).0.into_owned(),
        _ => text.as_bytes().to_vec(),
    }
}

pub(super) fn cell(row: &Value, path: &FieldPath) -> String {
    let mut found = Vec::new();
    columns::values(row, &path.parts, &mut found);
    found.into_iter().next().unwrap_or_default()
}

fn csv(form: &FileFormat, rows: &[Value], names: &[FieldPath]) -> Vec<u8> {
    let delimiter = form.option("delimiter").unwrap_or(",");
    let backslash = form.options.contains_key("backslash");
    let quoted = |text: String| {
        if backslash {
            let text = text.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n").replace('\r', "\\r");
            return text.replace(delimiter, &format!("\\{delimiter}"));
        }
        let plain = form.options.contains_key("quotes") || !text.contains(delimiter) && !text.contains(['"', '\n', '\r']);
        if plain { text } else { format!("\"{}\"", text.replace('"', "\"\"")) }
    };
    let null = form.option("null").unwrap_or(if backslash { NULL } else { "" });
    let field = |row: &Value, path: &FieldPath| match path.parts.first().and_then(|name| row.get(name)) {
        Some(Value::Null) => null.to_owned(),
        _ => quoted(cell(row, path)),
    };
    let end = if form.crlf { "\r\n" } else { "\n" };
    let mut lines = Vec::new();
    if !form.options.contains_key("header") {
        lines.push(names.iter().map(|path| quoted(path.to_string())).collect::<Vec<_>>().join(delimiter));
    }
    for row in rows {
        lines.push(names.iter().map(|path| field(row, path)).collect::<Vec<_>>().join(delimiter));
    }
    if form.option("trailer") == Some("count") {
        lines.push(format!("({} rows)", rows.len()));
    }
    let text: String = lines.iter().map(|line| format!("{line}{end}")).collect();
    let mut bytes = if form.bom { b"\xef\xbb\xbf".to_vec() } else { vec![] };
    bytes.extend(encoded(form, &text));
    if form.option("trailer") == Some("count-md5") {
        let digest = hex::encode(Md5::digest(&bytes));
        bytes.extend(format!("EOF,{},{digest}{end}", rows.len()).into_bytes());
    }
    bytes
}

fn fixed(form: &FileFormat, rows: &[Value]) -> Vec<u8> {
    let record = form.options.get("record").and_then(toml::Value::as_array).and_then(|records| records.first());
    let fields = record.and_then(|record| record.get("fields")).and_then(toml::Value::as_array).cloned().unwrap_or_default();
    let mut bytes = Vec::new();
    for row in rows {
        for field in &fields {
            let name = field.get("name").and_then(toml::Value::as_str).unwrap_or_default();
            let length = field.get("length").and_then(toml::Value::as_integer).unwrap_or_default();
            bytes.extend(padded(
                &encoded(form, &cell(row, &FieldPath::row(vec![name.to_owned()]))),
                length.unsigned_abs() as usize,
            ));
        }
        bytes.extend(if form.crlf { &b"\r\n"[..] } else { &b"\n"[..] });
    }
    bytes
}

fn padded(bytes: &[u8], length: usize) -> Vec<u8> {
    let mut padded = bytes[..bytes.len().min(length)].to_vec();
    padded.resize(length, b' ');
    padded
}

/// Returns a DBF file that has the header of the `original` file and `rows` as its records.
fn dbf(form: &FileFormat, rows: &[Value], original: &[u8]) -> Vec<u8> {
    let at = |offset: usize| usize::from(original.get(offset).copied().unwrap_or_default());
    let header = (at(8) | at(9) << 8).min(original.len());
    let mut bytes = original[..header].to_vec();
    if let Some(count) = bytes.get_mut(4..8) {
        count.copy_from_slice(&u32::try_from(rows.len()).unwrap_or(u32::MAX).to_le_bytes());
    }
    let descriptors = original.get(DBF_HEAD..header).unwrap_or_default();
    let fields: Vec<_> = descriptors.as_chunks::<DBF_HEAD>().0.iter().take_while(|field| field[0] != 0x0d).collect();
    for row in rows {
        bytes.push(b' ');
        for field in &fields {
            let name = field[..11].split(|byte| *byte == 0).next().unwrap_or_default();
            let charset = if form.option("encoding") == Some("UTF-8") { UTF_8 } else { GB18030 };
            let name = charset.decode_without_bom_handling(name).0.trim().to_owned();
            let length = usize::from(field[16]) + if field[11] == b'C' { usize::from(field[17]) << 8 } else { 0 };
            // A sample has no memo file, so leave memo pointers empty.
            if field[11] == b'M' {
                bytes.resize(bytes.len() + length, if length == 4 { 0 } else { b' ' });
                continue;
            }
            let mut text = cell(row, &FieldPath::row(vec![name]));
            // The decoder returns dates with dashes, but the file stores them without.
            if field[11] == b'D' {
                text.retain(|c| c.is_ascii_digit());
            }
            bytes.extend(binary(field[11], length, &text).unwrap_or_else(|| padded(&charset.encode(&text).0, length)));
        }
    }
    bytes.push(0x1a);
    bytes
}

/// Encodes `text` as a Visual FoxPro binary field with the DBF type code `kind` and `length` bytes. A missing value becomes
/// zeros. Returns `None` for types that are stored as text.
fn binary(kind: u8, length: usize, text: &str) -> Option<Vec<u8>> {
    Some(match (kind, length) {
        (b'I', 4) => text.parse::<i32>().unwrap_or_default().to_le_bytes().to_vec(),
        (b'B', 8) => text.parse::<f64>().unwrap_or_default().to_le_bytes().to_vec(),
        (b'Y', 8) => {
            let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
            format!("{whole}{fraction:0<4.4}").parse::<i64>().unwrap_or_default().to_le_bytes().to_vec()
        }
        (b'T', 8) => {
            let (day, millis) = cn_time(text).map_or((0, 0), |moment| {
                let seconds = (i32::from(moment.hour()) * 60 + i32::from(moment.minute())) * 60 + i32::from(moment.second());
                (moment.date().to_julian_day(), seconds * 1000)
            });
            [day.to_le_bytes(), millis.to_le_bytes()].concat()
        }
        // This is the hidden null-flags field. Padding it with spaces would set bits that mark values as null.
        (b'0', _) => vec![0; length],
        _ => return None,
    })
}

fn json_file(form: &FileFormat, rows: &[Value]) -> Vec<u8> {
    let items = form.option("items").unwrap_or_default();
    let outermost = items.split_once('/').map_or("", |(_, names)| names);
    let wrap = |inner: Value, name: &str| json!({ name.replace("~1", "/").replace("~0", "~"): inner });
    let body = outermost.rsplit('/').filter(|name| !name.is_empty()).fold(json!(rows), wrap);
    format!("{body:#}\n").into_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Renders the rows and returns what the decoder reads back.
    fn read_back(format: &str, options: &str, rows: &[Value], original: &[u8]) -> Vec<Value> {
        let form = FileFormat { format: format.to_owned(), options: options.parse().unwrap(), ..FileFormat::default() };
        form.rows(&render(&form, rows, &[], original).unwrap()).unwrap()
    }

    /// A nil element must not come back as the text `null`.
    #[test]
    fn an_element_that_is_nil_stays_nil() {
        let rows = [json!({ "XM": "李明", "SWRQ": null })];
        assert_eq!(read_back("xml", "rows = 'list/row'", &rows, &[]), rows);
    }

    #[test]
    fn a_dbf_keeps_its_charset_and_its_binary_fields() {
        let fields = [
            ("姓名", b'C', 12),
            ("BH", b'I', 4),
            ("JE", b'Y', 8),
            ("GXSJ", b'T', 8),
            ("BL", b'B', 8),
            ("DZ", b'C', 12),
            ("_NullFlags", b'0', 1),
        ];
        let mut original = vec![0_u8; DBF_HEAD];
        // The version, the header length (257) and the record length.
        (original[0], original[8], original[9], original[10]) = (0x30, 1, 1, 54);
        for (name, kind, length) in fields {
            let mut field = [0_u8; DBF_HEAD];
            field[..name.len()].copy_from_slice(name.as_bytes());
            // Every field is nullable.
            (field[11], field[16], field[18]) = (kind, length, 2);
            original.extend(field);
        }
        original.push(0x0d);
        let rows =
            [json!({ "姓名": "李明", "BH": "17", "JE": "100.5000", "GXSJ": "2017-06-01 09:30:00", "BL": "1.5", "DZ": "样本1" })];
        assert_eq!(read_back("dbf", "encoding = 'UTF-8'", &rows, &original), rows);
    }
}
