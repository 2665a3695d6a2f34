//! Finds the rows in JSON and XML files.

use std::collections::BTreeMap;

use quick_xml::{Reader, events::Event};
use serde_json::Value;

use super::{
    FileFormat, MAX_LINES,
    text::{encoding, text},
};

/// The maximum depth at which to look for rows in JSON.
const MAX_JSON_DEPTH: usize = 6;
/// The maximum depth of XML elements, including elements inside rows.
const MAX_XML_DEPTH: usize = 32;

/// Returns the file format if `bytes` is a JSON document with an array of objects or a single object, and otherwise `None`. The
/// longest array is taken as the rows.
pub fn json(bytes: &[u8]) -> Option<FileFormat> {
    let text = text(bytes);
    let value: Value = serde_json::from_str(text.trim()).ok()?;
    let form = FileFormat::new("json", bytes);
    let mut lists = Vec::new();
    lists_of(&value, String::new(), MAX_JSON_DEPTH, &mut lists);
    // The longest array holds the rows. On a tie, take the first one found.
    let longest = lists.into_iter().reduce(|best, other| if other.1 > best.1 { other } else { best });
    match longest {
        Some((pointer, _)) if pointer.is_empty() => Some(form),
        Some((pointer, _)) => Some(form.with("items", pointer)),
        None if value.is_object() && text.trim().contains('\n') => Some(form),
        None => value.is_object().then(|| FileFormat::new("ndjson", bytes)),
    }
}

/// Appends to `found` the JSON pointer and length of each array of objects in `value`, searching `depth_left` levels of objects
/// and never inside arrays. `pointer` is the location of `value`.
fn lists_of(value: &Value, pointer: String, depth_left: usize, found: &mut Vec<(String, usize)>) {
    match value {
        Value::Array(items) if items.first().is_some_and(Value::is_object) => found.push((pointer, items.len())),
        Value::Object(fields) if depth_left > 0 => {
            for (name, field) in fields {
                let name = name.replace('~', "~0").replace('/', "~1");
                lists_of(field, format!("{pointer}/{name}"), depth_left - 1, found);
            }
        }
        _ => {}
    }
}

pub fn ndjson(bytes: &[u8]) -> Option<FileFormat> {
    let text = text(bytes);
    let mut lines = text.lines().filter(|line| !line.trim().is_empty()).take(MAX_LINES).peekable();
    lines.peek()?;
    let object = |line: &str| serde_json::from_str::<Value>(line).is_ok_and(|value| value.is_object());
    lines.all(object).then(|| FileFormat::new("ndjson", bytes))
}

/// Returns the file format if `bytes` is an XML document with rows, and otherwise `None`. The rows are the repeated elements
/// that have children or attributes.
pub fn xml(bytes: &[u8]) -> Option<FileFormat> {
    let text = text(bytes);
    if !text.trim_start().starts_with('<') {
        return None;
    }
    let form = FileFormat::new("xml", bytes).with("rows", rows_of(&text)?);
    let found = encoding(bytes);
    let declared = text.trim_start().lines().next().filter(|line| line.contains("encoding=")).map(str::to_lowercase);
    let is_misdeclared = declared.is_some_and(|line| line.contains("utf-8") != (found == "UTF-8") && !bytes.is_ascii());
    let form = if found == "UTF-8" { form } else { form.with("encoding", found) };
    Some(if is_misdeclared { form.with("declared", "ignore") } else { form })
}

/// Statistics for the elements at one path.
#[derive(Default)]
struct ElementStats {
    count: usize,
    /// The number of children of these elements, plus the number of them that have attributes.
    filled: usize,
    /// The order in which the path first appeared in the document.
    order: usize,
}

fn rows_of(text: &str) -> Option<String> {
    let mut reader = Reader::from_str(text);
    reader.config_mut().expand_empty_elements = true;
    let (mut seen, mut path): (BTreeMap<String, ElementStats>, Vec<String>) = (BTreeMap::new(), Vec::new());
    loop {
        match reader.read_event() {
            Ok(Event::Start(start)) => {
                if let Some(parent) = seen.get_mut(&path.join("/")) {
                    parent.filled += 1;
                }
                path.push(start.local_name().as_ref().to_owned());
                let order = seen.len();
                let stats = seen.entry(path.join("/")).or_insert_with(|| ElementStats { order, ..ElementStats::default() });
                stats.count += 1;
                stats.filled += usize::from(start.attributes().next().is_some());
            }
            Ok(Event::End(_)) => drop(path.pop()),
            // The examined bytes may end in the middle of an element.
            Ok(Event::Eof) | Err(_) => break,
            Ok(_) => {}
        }
        if path.len() > MAX_XML_DEPTH {
            return None;
        }
    }
    // Prefer shallow paths. A single row sits directly below the root, and a row may contain longer lists.
    let rows = seen.into_iter().filter(|(path, seen)| path.contains('/') && seen.filled >= seen.count);
    let best = rows.min_by_key(|(path, seen)| (seen.count < 2, path.matches('/').count(), seen.order));
    best.map(|(path, _)| path)
}
