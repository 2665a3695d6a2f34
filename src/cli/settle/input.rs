//! Reads settlement cases and requests from JSON or NDJSON files.

use std::{collections::BTreeMap, path::Path};

use serde_json::Value;

use super::super::input;
use errors::{Fault, Faults};
use files::json::{self, Limits};
use settlement::BAD_CASE;

/// Parser limits for a whole JSON document, or for one NDJSON line.
const LIMITS: Limits = Limits { bytes: 256 << 20, depth: 64, faults: 100_000, memory: 2 << 30 };

/// A parsed record and its first parse error, if any.
pub(super) type Record = (Value, Option<Fault>);

pub(super) fn read(path: &Path) -> Result<Vec<u8>, Fault> {
    input::bytes(path).map_err(|error| {
        Fault::new(BAD_CASE, format!("the file cannot be read: {}", input::describe_io_error(&error)))
            .in_file(path.display().to_string())
    })
}

/// Parses settlement cases or requests from a single JSON object, an array, an object with an array under `cases`, or NDJSON. A
/// malformed line gives an error for that record only. So does an invalid array element, if the document is still JSON.
///
/// # Errors
/// The input has none of these forms.
pub(super) fn records(bytes: &[u8]) -> Result<Box<dyn Iterator<Item = Record> + '_>, Faults> {
    match json::salvage(bytes, &LIMITS) {
        // A duplicate `cases` key would lose one of the two lists.
        Ok((_, faults)) if faults.iter().any(|fault| fault.place.pointer.as_deref() == Some("/cases")) => Err(Faults(faults)),
        Ok((value, faults)) => Ok(Box::new(listed(value, faults))),
        Err(_) if is_ndjson(bytes) => Ok(Box::new(lines(bytes).map(parse_line))),
        Err(faults) => Err(Faults(faults)),
    }
}

fn listed(mut value: Value, faults: Vec<Fault>) -> impl Iterator<Item = Record> {
    let cases = value.get_mut("cases").and_then(Value::as_array_mut).map(std::mem::take);
    let (list, pointer) = match (value, cases) {
        (Value::Array(list), _) => (list, Some("")),
        (_, Some(list)) => (list, Some("/cases")),
        (value, None) => (vec![value], None),
    };
    let mut broken = by_record(faults, pointer);
    list.into_iter().enumerate().map(move |(index, value)| (value, broken.remove(&index)))
}

/// Maps the index of each element of the array at JSON pointer `at` to its first error in `faults`, with the error's location
/// made relative to that element. If `at` is `None`, the whole document is element 0.
fn by_record(faults: Vec<Fault>, at: Option<&str>) -> BTreeMap<usize, Fault> {
    let mut first = BTreeMap::new();
    for fault in faults {
        let pointer = fault.place.pointer.clone().unwrap_or_default();
        let found = match at {
            None => Some((0, pointer.as_str())),
            Some(at) => pointer.strip_prefix(at).and_then(|rest| rest.strip_prefix('/')).and_then(|rest| {
                let (index, rest) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
                Some((index.parse::<usize>().ok()?, rest))
            }),
        };
        if let Some((index, rest)) = found {
            first.entry(index).or_insert_with(|| fault.at_pointer(rest));
        }
    }
    first
}

/// Returns the non-empty lines with their line numbers.
fn lines(bytes: &[u8]) -> impl Iterator<Item = (u64, &[u8])> {
    let lines = (1..).zip(bytes.split(|byte| *byte == b'\n'));
    lines.map(|(number, line)| (number, line.trim_ascii())).filter(|(_, line)| !line.is_empty())
}

fn parse_line((number, line): (u64, &[u8])) -> Record {
    let (value, faults) = json::salvage(line, &LIMITS).unwrap_or_else(|faults| (Value::Null, faults));
    (value, faults.into_iter().next().map(|fault| fault.at_row(number)))
}

/// Returns whether `bytes`, which failed to parse as one JSON document, should be read as NDJSON. That is so if the first line
/// is a JSON object. A later object line counts too, unless the input looks like a broken array: its first line ends with `[`,
/// or its last line has only closing brackets.
fn is_ndjson(bytes: &[u8]) -> bool {
    let is_record = |line: &[u8]| json::salvage(line, &LIMITS).is_ok_and(|(value, _)| value.is_object());
    let mut all = lines(bytes).map(|(_, line)| line);
    let Some(first) = all.next() else { return false };
    let closes = |(_, last): (u64, &[u8])| last.iter().all(|byte| b"]} \t".contains(byte));
    let is_array = first.ends_with(b"[") || lines(bytes).last().is_some_and(closes);
    is_record(first) || (!is_array && all.any(is_record))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns each record's `n`, or 0 for an invalid record.
    fn read(text: &str) -> Option<Vec<i64>> {
        let found = records(text.as_bytes()).ok()?;
        Some(found.map(|(value, fault)| if fault.is_some() { 0 } else { value["n"].as_i64().unwrap() }).collect())
    }

    #[test]
    fn invalid_line_affects_only_itself() {
        for broken in ["{\"n\":", "no JSON", "{\"n\": 1, \"n\": 2}", "}{", "{\"n\": 1},"] {
            assert_eq!(read(&format!("{broken}\r\n{{\"n\": 2}}\n\n{{\"n\": 3}}")), Some(vec![0, 2, 3]), "{broken}");
            assert_eq!(read(&format!("{{\"n\": 1}}\n{broken}\n{{\"n\": 3}}\n")), Some(vec![1, 0, 3]), "{broken}");
            assert_eq!(read(&format!("{{\"n\": 1}}\n{{\"n\": 2}}\n{broken}")), Some(vec![1, 2, 0]), "{broken}");
        }
        let (_, fault) = records(b"x\n\n{]\n{}").unwrap().nth(1).unwrap();
        assert_eq!(fault.unwrap().place.row, Some(3));
    }

    #[test]
    fn parses_arrays_and_rejects_malformed_ones() {
        assert_eq!(read("[{\"n\": 1}, {\"n\": 1, \"n\": 2}, {\"n\": 3}]"), Some(vec![1, 0, 3]));
        assert_eq!(read("{\"cases\": [{\"n\": 1, \"n\": 2}, {\"n\": 3}]}"), Some(vec![0, 3]));
        assert_eq!((read("{\"n\": 7}"), read("[]")), (Some(vec![7]), Some(vec![])));
        for broken in ["", "{", "[\n{\"n\": 1},\n{\"n\":},\n{\"n\": 3}\n]", "{\"cases\": [\n{\"n\":},\n{\"n\": 3}\n]}"] {
            assert_eq!(read(broken), None, "{broken}");
        }
        assert_eq!(read("{\"cases\": [{\"n\": 1}], \"cases\": []}"), None);
    }
}
