//! Decodes JSON files: one document with an array of rows, or one document per line (NDJSON).

use std::{collections::BTreeMap, io::Read, vec::IntoIter};

use serde::Deserialize;
use serde_json::Value;

use super::{
    BadRow, DecodedRow, Format, Input, RowReader, bom,
    lines::{Line, Lines},
    options, read_failed_error,
};
use errors::{Code, Fault};
use files::json::{self, Limits};
use mapping::data::empty_metadata;

/// The JSON does not have the configured shape: there is no array at `items`, or a row is not an object.
pub const SHAPE: Code = Code::new(2059);

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Options {
    items: Option<String>,
    limit: Option<usize>,
}

/// Extracts the array of rows at a JSON pointer, which is empty for the document itself. A single object counts as one row.
///
/// # Errors
/// [`SHAPE`] if there is neither an array nor an object.
pub fn items(mut document: Value, pointer: &str) -> Result<Vec<Value>, Fault> {
    match document.pointer_mut(pointer).map(Value::take) {
        Some(Value::Array(rows)) => Ok(rows),
        Some(row @ Value::Object(_)) => Ok(vec![row]),
        // For example `{"d": "[…]"}` from an ASP.NET web method that returns a string.
        Some(Value::String(text)) if text.starts_with(['[', '{']) => {
            let fault = Fault::new(SHAPE, "the rows are JSON encoded inside a string")
                .at_pointer(pointer)
                .expected("an array of objects");
            Err(fault.hint("the sender serialises twice: ask it to send the array directly"))
        }
        _ => Err(Fault::new(SHAPE, "there is no array of rows here")
            .at_pointer(pointer)
            .expected("an array of objects; check `items`")),
    }
}

/// Returns the zero-based index of the row that a JSON error points into. `items` is the JSON pointer of the array of rows.
/// Returns `None` for an error outside that array.
pub fn row_of(fault: &Fault, items: &str) -> Option<usize> {
    fault.place.pointer.as_deref()?.strip_prefix(items)?.strip_prefix('/')?.split('/').next()?.parse().ok()
}

/// The decoder for the format `json`, which holds the whole document in memory. Its options are `items` and `limit` in bytes
/// (default 16 MiB).
pub struct Json {
    items: String,
    limits: Limits,
}

impl Json {
    /// Creates the decoder from the adapter's options.
    ///
    /// # Errors
    /// Returns an error for each unknown or invalid option.
    pub fn new(table: &toml::Table) -> Result<Self, Vec<Fault>> {
        let given: Options = options::read(table)?;
        // Parsed short values take ten times the size of their text.
        let memory = given.limit.unwrap_or_default().saturating_mul(10).max(64 << 20);
        let limits = Limits { bytes: given.limit.unwrap_or(16 << 20), memory, faults: 1_000, ..Limits::default() };
        Ok(Self { items: given.items.unwrap_or_default(), limits })
    }

    fn load(&self, input: &mut dyn Input) -> Result<Items, Vec<Fault>> {
        let read_error = |error: std::io::Error| vec![read_failed_error(&error)];
        let (input, _) = bom::open(input, false).map_err(read_error)?;
        let mut bytes = Vec::new();
        input.take(self.limits.bytes as u64 + 4).read_to_end(&mut bytes).map_err(read_error)?;
        let (document, found) = json::salvage_rows(bom::strip_utf8_bom(&bytes), &self.limits, &self.items)?;
        let is_list = document.pointer(&self.items).is_some_and(Value::is_array);
        let (mut faults, mut outside) = (BTreeMap::<u64, Vec<Fault>>::new(), Vec::new());
        for fault in found {
            match row_of(&fault, &self.items).filter(|_| is_list) {
                Some(index) => faults.entry(index as u64 + 1).or_default().push(fault),
                None => outside.push(fault),
            }
        }
        if !outside.is_empty() {
            return Err(outside);
        }
        Ok(Items { rows: items(document, &self.items).map_err(|fault| vec![fault])?.into_iter(), faults, number: 0 })
    }
}

impl Format for Json {
    fn verify(&self, input: &mut dyn Input) -> Result<u64, Vec<Fault>> {
        self.load(input).map(|items| items.rows.len() as u64)
    }

    fn rows(&self, mut input: Box<dyn Input>) -> Result<Box<dyn RowReader>, Vec<Fault>> {
        Ok(Box::new(self.load(&mut *input)?))
    }

    fn memory(&self, size: u64) -> u64 {
        // The text is held together with its parsed values, and the smallest objects take 100 times their text.
        let text = size.min(self.limits.bytes as u64);
        text.saturating_add(text.saturating_mul(100).min(self.limits.memory as u64))
    }
}

struct Items {
    rows: IntoIter<Value>,
    /// Parse errors by row number. An invalid value rejects only its own row.
    faults: BTreeMap<u64, Vec<Fault>>,
    number: u64,
}

impl RowReader for Items {
    fn next(&mut self) -> Option<Result<DecodedRow, BadRow>> {
        let data = self.rows.next()?;
        self.number += 1;
        if let Some(faults) = self.faults.remove(&self.number) {
            return Some(Err(BadRow::new(self.number, faults, &[])));
        }
        Some(row(data, self.number).map_err(|fault| BadRow::new(self.number, vec![fault], &[])))
    }
}

fn row(data: Value, number: u64) -> Result<DecodedRow, Fault> {
    if !data.is_object() {
        return Err(Fault::new(SHAPE, "the row is not an object").expected("a JSON object").at_row(number));
    }
    Ok(DecodedRow { number, data: data.into(), meta: empty_metadata() })
}

/// The decoder for the format `ndjson`, with one object per line. Its option `limit` is the maximum bytes per line (default 1
/// MiB).
pub struct NdJson {
    limits: Limits,
}

impl NdJson {
    /// Creates the decoder from the adapter's options.
    ///
    /// # Errors
    /// Returns an error for each unknown or invalid option.
    pub fn new(table: &toml::Table) -> Result<Self, Vec<Fault>> {
        let given: Options = options::read(table)?;
        if given.items.is_some() {
            return Err(vec![options::invalid_option("items", "`ndjson` has one row per line, use the format `json` instead")]);
        }
        let defaults = Limits::default();
        Ok(Self { limits: Limits { bytes: given.limit.unwrap_or(defaults.bytes), ..defaults } })
    }
}

impl Format for NdJson {
    fn verify(&self, input: &mut dyn Input) -> Result<u64, Vec<Fault>> {
        let (input, _) = bom::open(input, false).map_err(|error| vec![read_failed_error(&error)])?;
        let mut lines = Lines::new(input, self.limits.bytes);
        let mut count = 0;
        while let Some(line) = lines.read_nonempty().map_err(|error| vec![read_failed_error(&error)])? {
            count += u64::from(!blank(&line));
        }
        Ok(count)
    }

    fn rows(&self, input: Box<dyn Input>) -> Result<Box<dyn RowReader>, Vec<Fault>> {
        let (input, _) = bom::open(input, false).map_err(|error| vec![read_failed_error(&error)])?;
        Ok(Box::new(Documents { lines: Lines::new(input, self.limits.bytes), limits: self.limits, ended: false }))
    }

    fn may_be_cut(&self) -> bool {
        true
    }
}

fn blank(line: &Line) -> bool {
    !line.too_long && line.bytes.iter().all(u8::is_ascii_whitespace)
}

struct Documents {
    lines: Lines<'static>,
    limits: Limits,
    ended: bool,
}

impl RowReader for Documents {
    fn next(&mut self) -> Option<Result<DecodedRow, BadRow>> {
        while !self.ended {
            let line = match self.lines.read_nonempty() {
                Ok(Some(line)) if blank(&line) => continue,
                Ok(Some(line)) => line,
                Ok(None) => return None,
                Err(error) => {
                    self.ended = true;
                    return Some(Err(BadRow::new(self.lines.number(), vec![read_failed_error(&error)], &[])));
                }
            };
            let read =
                json::strict(&line.bytes, &self.limits).and_then(|data| row(data, line.number).map_err(|fault| vec![fault]));
            return Some(read.map_err(|faults| {
                // Each line is a separate document, so all its errors are on this line.
                let faults = faults.into_iter().map(|fault| fault.at_row(line.number)).collect();
                BadRow::new(line.number, faults, &line.bytes)
            }));
        }
        None
    }
}

/// Looks up a field by a possibly dotted name. `meta.no` is the field with that exact name, or else `no` inside `meta`.
pub fn field<'a>(row: &'a Value, name: &str) -> Option<&'a Value> {
    row.get(name).or_else(|| name.match_indices('.').find_map(|(at, _)| field(row.get(&name[..at])?, &name[at + 1..])))
}

/// Returns the `#text` member of an XML element that was converted to a JSON object because it has attributes. Any other value
/// is returned unchanged.
pub fn text_of(value: &Value) -> &Value {
    value.get("#text").unwrap_or(value)
}

#[cfg(test)]
mod tests {
    use std::io::Cursor;

    use serde_json::json;

    use super::*;

    fn read(format: &dyn Format, text: &[u8]) -> Vec<Result<Value, (u64, Code)>> {
        let mut rows = format.rows(Box::new(Cursor::new(text.to_vec()))).unwrap();
        std::iter::from_fn(|| rows.next())
            .map(|row| row.map(|row| row.data.into_json()).map_err(|bad| (bad.number, bad.faults[0].code)))
            .collect()
    }

    #[test]
    fn bad_row_under_a_chinese_key_does_not_affect_other_rows() {
        let format = Json::new(&"items = '/数据'".parse().unwrap()).unwrap();
        let rows = read(&format, r#"{"数据": [{"a": 1, "a": 2}, {"b": 2}]}"#.as_bytes());
        assert_eq!(rows, [Err((1, json::DUPLICATE_KEY)), Ok(json!({"b": 2}))]);
    }

    #[test]
    fn configured_limit_also_raises_the_memory_limit() {
        let row = format!("{{{}}}", (0..20).map(|field| format!(r#""f{field}":"12345""#)).collect::<Vec<_>>().join(","));
        let text = format!("[{}]", vec![row; 30_000].join(","));
        let rows = |options: &str| Json::new(&options.parse().unwrap()).unwrap().verify(&mut Cursor::new(text.as_bytes())).ok();
        assert_eq!([rows(""), rows("limit = 16000000")], [None, Some(30_000)]);
    }

    #[test]
    fn malicious_line_does_not_affect_other_lines() {
        let format = NdJson::new(&"limit = 1000".parse().unwrap()).unwrap();
        let text = [
            "{\"a\":1}".to_owned(),
            "[".repeat(900),
            " ".to_owned(),
            "x".repeat(1 << 20),
            "[1]".to_owned(),
            "{\"b\":2}".to_owned(),
        ];
        let rows = read(&format, text.join("\n").as_bytes());
        let expected =
            [Ok(json!({"a": 1})), Err((2, json::DEPTH)), Err((4, json::TOO_LARGE)), Err((5, SHAPE)), Ok(json!({"b": 2}))];
        assert_eq!(rows, expected);
        assert_eq!(format.verify(&mut Cursor::new("{}\n\n{}")).unwrap(), 2);
    }

    #[test]
    fn rows_of_a_document_are_found_by_pointer() {
        let format = Json::new(&"items = '/data/list'".parse().unwrap()).unwrap();
        let rows = read(&format, br#"{"data":{"list":[{"a":1},2]}}"#);
        assert_eq!(rows, [Ok(json!({"a": 1})), Err((2, SHAPE))]);
        let rows = read(&format, br#"{"data":{"list":[{"a":"\ud842"},{"a":2}]}}"#);
        std::assert_matches!(&rows[..], [Err((1, _)), Ok(_)], "one bad value must not reject the file: {rows:?}");
        assert!(format.verify(&mut Cursor::new(r#"{"x":"\ud842","data":{"list":[]}}"#)).is_err());
        let faults = format.verify(&mut Cursor::new(r#"{"data":{}}"#)).unwrap_err();
        assert_eq!(faults[0].code, SHAPE);
    }
}
