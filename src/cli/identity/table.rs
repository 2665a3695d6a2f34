//! CSV input for identity matching. Each row is a record, and the header gives the field names.

use std::{
    collections::BTreeMap,
    io::{Cursor, Read},
};

use serde_json::json;

use adapter_tools::sniff::{FileFormat, sniff};
use errors::Fault;
use formats::DecodedRow;
use identity::linkage::{
    FieldMapping, Input, Rules,
    input::{self, BAD_LINE},
};
use mapping::data::Cells;

/// Number of leading bytes used to detect a CSV file.
const HEAD: usize = 64 << 10;
/// Maximum row size in bytes, the same as for a JSON line.
const MAX_ROW_BYTES: i64 = 1 << 20;

/// The detected format of a CSV input, and the leading text from which it was detected.
pub(super) struct Table {
    form: FileFormat,
    head: String,
}

impl Table {
    /// Detects the CSV options of an input file from `start`, its first bytes in UTF-8. Returns `None` if the file is not CSV.
    /// JSON input gives `None` even if its first lines are malformed.
    pub(super) fn detect(start: &[u8]) -> Option<Self> {
        // Decode lossily, because one damaged row would otherwise cause the whole file to be detected as GBK.
        let head = String::from_utf8_lossy(&start[..start.len().min(HEAD)]).into_owned();
        let is_record = |line: &str| serde_json::from_str::<serde_json::Value>(line).is_ok_and(|value| value.is_object());
        if head.trim_start().starts_with(['{', '[']) || head.lines().any(is_record) {
            return None;
        }
        let mut form = sniff(head.as_bytes(), None).ok().filter(|form| form.format == "csv")?;
        // Ignore a trailing digest, which covers the original bytes from before transcoding.
        form.options.remove("trailer");
        form.options.insert("row_limit".to_owned(), MAX_ROW_BYTES.into());
        Some(Self { form, head })
    }

    /// Chooses between the built-in Chinese and Latin person matching rules for this CSV input. As for JSON input, the Latin
    /// rules apply if its start contains no Chinese, and they recognise at least one column and as many as the Chinese rules.
    pub(super) fn rules(&self) -> Result<Rules, Fault> {
        input::detect_rules(format!("{}\n{}", self.full_record(), self.head).as_bytes())
    }

    /// Returns a JSON object, as text, with a dummy value for every column of the CSV header.
    fn full_record(&self) -> String {
        let fields: BTreeMap<&str, &str> = self.form.header.iter().map(|name| (name.as_str(), "x")).collect();
        json!(fields).to_string()
    }

    /// Reads all CSV rows as person records, mapping columns to fields with `names`. Invalid rows are skipped and reported in
    /// the result. Fails if the header has no known field.
    pub(super) fn read(&self, names: &FieldMapping, mut reader: impl Read) -> Result<Input, Fault> {
        // Without a known field, every row would become an empty person. The error does not quote the header, because the
        // first line may be personal data.
        if names.parse(self.full_record().as_bytes(), 1)?.texts.iter().all(Option::is_none) {
            let fault = Fault::new(BAD_LINE, "the table header has no known field").expected("a line like `姓名,身份证号`");
            return Err(fault.hint("map the columns to fields, as in --fields name=XM,id_number=SFZH"));
        }
        // Buffer the input, because the decoder reads it twice and a pipe cannot be rewound.
        let mut bytes = Vec::new();
        reader
            .read_to_end(&mut bytes)
            .map_err(|error| Fault::new(BAD_LINE, format!("cannot read the input: {}", error.kind())))?;
        let (format, mut bytes) = (formats::open("csv", &self.form.options).map_err(first_error)?, Cursor::new(bytes));
        format.verify(&mut bytes).map_err(first_error)?;
        let (mut rows, mut input) = (format.rows(Box::new(bytes)).map_err(first_error)?, Input::default());
        while let Some(row) = rows.next() {
            match row {
                Ok(row) => input.add(row.number, names.parse(record(&row).as_bytes(), row.number)),
                Err(bad) => input.add(bad.number, Err(first_error(bad.faults))),
            }
        }
        input.finish()
    }
}

/// Converts a row to JSON. Empty cells are omitted, so that they do not hide another column that maps to the same field.
fn record(row: &DecodedRow) -> String {
    let cells = row.data.cells().into_iter().flat_map(Cells::iter);
    let texts = cells.map(|(name, text)| (name, text.unwrap_or_default().trim()));
    let fields: BTreeMap<&str, &str> = texts.filter(|(_, text)| !text.is_empty()).collect();
    json!(fields).to_string()
}

/// Returns the decoder's first error without its hint, which would refer to adapter options.
fn first_error(faults: Vec<Fault>) -> Fault {
    let fault = faults.into_iter().next().unwrap_or_else(|| Fault::new(BAD_LINE, "the row is not a record"));
    Fault { code: BAD_LINE, hint: None, ..fault }
}
