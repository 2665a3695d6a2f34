//! A register as a table: each row is the record that has the names of the header for its fields.

use std::{
    collections::BTreeMap,
    io::{Cursor, Read},
};

use serde_json::json;

use adapter::decode::{self, Decoded};
use base::error::Fault;
use kit::sniff::{Form, sniff};
use map::data::Cells;
use people::identity::link::{
    Input, Names, Rules,
    input::{self, BAD_LINE},
};

/// Bytes by which a table is recognised.
const HEAD: usize = 64 << 10;
/// Bytes of a row, as of a line of JSON.
const LONGEST_ROW: i64 = 1 << 20;

/// The form of a table, and the text by which it was recognised.
pub(super) struct Table {
    form: Form,
    head: String,
}

impl Table {
    /// The table that begins so in UTF-8; none where there is JSON, however broken its first lines are.
    pub(super) fn of(start: &[u8]) -> Option<Self> {
        // One damaged row would have the rest taken for GBK.
        let head = String::from_utf8_lossy(&start[..start.len().min(HEAD)]).into_owned();
        let is_record = |line: &str| serde_json::from_str::<serde_json::Value>(line).is_ok_and(|value| value.is_object());
        if head.trim_start().starts_with(['{', '[']) || head.lines().any(is_record) {
            return None;
        }
        let mut form = sniff(head.as_bytes(), None).ok().filter(|form| form.format == "csv")?;
        // A digest at the end is of the bytes as they were saved.
        form.options.remove("trailer");
        form.options.insert("row_limit".to_owned(), LONGEST_ROW.into());
        Some(Self { form, head })
    }

    /// The rules that the same records would get as JSON: by the names of their fields, and by whether there is Chinese.
    pub(super) fn rules(&self) -> Result<Rules, Fault> {
        input::recognise(format!("{}\n{}", self.full_record(), self.head).as_bytes())
    }

    /// A record with a value in every column.
    fn full_record(&self) -> String {
        let fields: BTreeMap<&str, &str> = self.form.header.iter().map(|name| (name.as_str(), "x")).collect();
        json!(fields).to_string()
    }

    /// Reads all of it. Bad rows are left out and told of.
    pub(super) fn read(&self, names: &Names, mut reader: impl Read) -> Result<Input, Fault> {
        // Each row would be a person of whom nothing is known. The header is not quoted: a person may stand in its place.
        if names.parse(self.full_record().as_bytes(), 1)?.texts.iter().all(Option::is_none) {
            let fault = Fault::new(BAD_LINE, "no header of a table names a known field").expected("a line like `姓名,身份证号`");
            return Err(fault.hint("say which column is what, as in --fields name=XM,id_number=SFZH"));
        }
        // The decoder reads twice, which a pipe does not allow.
        let mut bytes = Vec::new();
        reader
            .read_to_end(&mut bytes)
            .map_err(|error| Fault::new(BAD_LINE, format!("the input cannot be read: {}", error.kind())))?;
        let (format, mut bytes) = (decode::open("csv", &self.form.options).map_err(first)?, Cursor::new(bytes));
        format.verify(&mut bytes).map_err(first)?;
        let (mut rows, mut input) = (format.rows(Box::new(bytes)).map_err(first)?, Input::default());
        while let Some(row) = rows.next() {
            match row {
                Ok(row) => input.add(row.number, names.parse(record(&row).as_bytes(), row.number)),
                Err(bad) => input.add(bad.number, Err(first(bad.faults))),
            }
        }
        input.finish()
    }
}

/// A row as JSON. An empty cell is no field, so that it does not hide another column for the same one.
fn record(row: &Decoded) -> String {
    let cells = row.data.cells().into_iter().flat_map(Cells::iter);
    let texts = cells.map(|(name, text)| (name, text.unwrap_or_default().trim()));
    let fields: BTreeMap<&str, &str> = texts.filter(|(_, text)| !text.is_empty()).collect();
    json!(fields).to_string()
}

/// The first fault of the decoder, without its advice: that is about the options of an adapter.
fn first(faults: Vec<Fault>) -> Fault {
    let fault = faults.into_iter().next().unwrap_or_else(|| Fault::new(BAD_LINE, "the row is no record"));
    Fault { code: BAD_LINE, hint: None, ..fault }
}
