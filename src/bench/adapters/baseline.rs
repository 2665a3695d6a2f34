//! Baseline readers for the format benchmark. Each uses only the underlying library, makes owned copies of the fields, and
//! returns the row count.

use std::{
    hint::black_box,
    io::{Cursor, Read},
};

use calamine::Reader as _;
use encoding_rs::GB18030;
use quick_xml::{Reader, events::Event};
use serde_json::Value;

use super::{RowCount, not_measured};

/// Reads a CSV file with the `csv` crate alone, as a speed baseline, and returns the number of rows. The header and the `EOF`
/// trailer are not counted.
pub fn csv(bytes: &[u8]) -> RowCount {
    let mut rows = 0;
    // Allow varying lengths, because the trailer line has different fields from the rows.
    for record in csv::ReaderBuilder::new().flexible(true).from_reader(bytes).byte_records() {
        let record = record.map_err(|_| not_measured("the csv crate failed"))?;
        rows += u64::from(record.get(0) != Some(b"EOF"));
        black_box(record);
    }
    Ok(rows)
}

/// Reads a fixed-width file without a parsing library, as a speed baseline, and returns the number of detail lines (those that
/// start with `D`). Each is decoded from GB18030 into one string per byte range in `fields`.
pub fn fixed(bytes: &[u8], fields: &[(usize, usize)]) -> RowCount {
    let mut rows = 0;
    for line in bytes.split(|byte| *byte == b'\n').filter(|line| line.starts_with(b"D")) {
        let text = |(start, end): &(usize, usize)| {
            let field = line.get(*start..*end).unwrap_or_default();
            GB18030.decode_without_bom_handling(field).0.trim_end().to_owned()
        };
        black_box(fields.iter().map(text).collect::<Vec<String>>());
        rows += 1;
    }
    Ok(rows)
}

/// Reads a dBase table with the `dbase` crate alone, as a speed baseline, and returns the number of rows.
pub fn dbf(bytes: &[u8]) -> RowCount {
    let failed = |_| not_measured("the dbase crate failed");
    let mut reader =
        dbase::ReaderBuilder::new().with_encoding(dbase::encoding::UnicodeLossy).build(Cursor::new(bytes)).map_err(failed)?;
    let mut rows = 0;
    for record in reader.iter_records() {
        black_box(record.map_err(failed)?);
        rows += 1;
    }
    Ok(rows)
}

/// Reads every `.DBF` table in a ZIP archive with the `zip` and `dbase` crates alone, as a speed baseline, and returns the
/// total number of rows.
pub fn zip(bytes: &[u8]) -> RowCount {
    let failed = |_| not_measured("the zip crate failed");
    let mut archive = zip::ZipArchive::new(Cursor::new(bytes)).map_err(failed)?;
    let mut rows = 0;
    for index in 0..archive.len() {
        let mut member = archive.by_index(index).map_err(failed)?;
        let table = member.name_raw().ends_with(b".DBF");
        let mut inflated = Vec::new();
        member.read_to_end(&mut inflated).map_err(|_| not_measured("the zip crate failed"))?;
        rows += if table { dbf_without_memos(&inflated)? } else { 0 };
    }
    Ok(rows)
}

/// Reads a dBase table and returns the number of rows. Its memo columns are treated as plain text, because the `dbase` crate
/// would look for a memo file on disk.
fn dbf_without_memos(bytes: &[u8]) -> RowCount {
    let mut bytes = bytes.to_vec();
    for descriptor in
        bytes.get_mut(32..).unwrap_or_default().as_chunks_mut::<32>().0.iter_mut().take_while(|field| field[0] != b'\r')
    {
        if descriptor[11] == b'M' {
            descriptor[11] = b'C';
        }
    }
    dbf(&bytes)
}

/// Reads all cells of an Excel sheet with `calamine` alone, as a speed baseline. Returns the number of rows after the first
/// `skip_rows`.
pub fn xlsx(bytes: &[u8], sheet: &str, skip_rows: usize) -> RowCount {
    let failed = |_| not_measured("calamine failed");
    let mut workbook = calamine::Xlsx::new(Cursor::new(bytes)).map_err(failed)?;
    let range = workbook.worksheet_range(sheet).map_err(failed)?;
    let mut rows = 0;
    for row in range.rows().skip(skip_rows) {
        black_box(row.iter().map(ToString::to_string).collect::<Vec<String>>());
        rows += 1;
    }
    Ok(rows)
}

/// Reads every event with `quick-xml`, and counts the elements named `row`.
pub fn xml(text: &str, row: &str) -> RowCount {
    let mut reader = Reader::from_str(text);
    let mut rows = 0;
    loop {
        match reader.read_event().map_err(|_| not_measured("quick-xml failed"))? {
            Event::Start(start) => rows += u64::from(start.local_name().as_ref() == row),
            Event::Text(text) => drop(black_box(text.xml_content(quick_xml::XmlVersion::Implicit1_0).into_owned())),
            Event::Eof => return Ok(rows),
            event => drop(black_box(event)),
        }
    }
}

/// Parses a SOAP envelope with `quick-xml`, then parses the XML document embedded in its CDATA section and counts the elements
/// named `row`.
pub fn soap(bytes: &[u8], row: &str) -> RowCount {
    let text = std::str::from_utf8(bytes).map_err(|_| not_measured("a page is not UTF-8"))?;
    let mut reader = Reader::from_str(text);
    loop {
        match reader.read_event().map_err(|_| not_measured("quick-xml failed"))? {
            Event::CData(inner) => return xml(&inner.xml_content(quick_xml::XmlVersion::Implicit1_0), row),
            Event::Eof => return Err(not_measured("a page has no document")),
            event => drop(black_box(event)),
        }
    }
}

/// Parses a JSON document with `serde_json`, and counts the array at the pointer `items`.
pub fn json(bytes: &[u8], items: &str) -> RowCount {
    let document: Value = serde_json::from_slice(bytes).map_err(|_| not_measured("serde_json failed"))?;
    let rows = document.pointer(items).and_then(Value::as_array).map_or(0, Vec::len);
    black_box(document);
    Ok(rows as u64)
}

/// Parses each non-empty line with `serde_json` alone, as a speed baseline, and returns the number of lines parsed.
pub fn ndjson(bytes: &[u8]) -> RowCount {
    let mut rows = 0;
    for line in bytes.split(|byte| *byte == b'\n').filter(|line| !line.is_empty()) {
        black_box(serde_json::from_slice::<Value>(line).map_err(|_| not_measured("serde_json failed"))?);
        rows += 1;
    }
    Ok(rows)
}
