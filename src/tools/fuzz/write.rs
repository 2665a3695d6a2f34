//! Writers for the round-trip checks. They escape every value as conservatively as possible.

use serde_json::{Map, Value};

use files::json;
use formats::DecodedRow;

/// Writes rows as CSV with a header. Returns `None` if their columns differ, or a row would look like a second header.
pub fn csv(rows: &[DecodedRow]) -> Option<Vec<u8>> {
    let columns: Vec<&String> = rows.first()?.data.as_object()?.keys().collect();
    let mut text = line(columns.iter().map(|name| name.as_str()));
    for row in rows {
        let fields = row.data.as_object()?;
        let values: Option<Vec<&str>> = columns.iter().map(|name| fields.get(*name)?.as_str()).collect();
        let values = values?;
        let is_named = |name: &&String| name.is_empty() || values.iter().any(|value| value.trim().eq_ignore_ascii_case(name));
        // Escapes can produce more line breaks than the reader allows inside quotes.
        let line_ends: usize = values.iter().map(|value| value.matches('\n').count()).sum();
        if columns.iter().all(is_named) || line_ends > 64 {
            return None;
        }
        text.push_str(&line(values.into_iter()));
    }
    Some(text.into_bytes())
}

/// Returns one CSV line, ending in CRLF. Each value is written as the Excel text formula `="…"`, so that the reader returns it
/// unchanged, including a leading apostrophe.
fn line<'a>(values: impl Iterator<Item = &'a str>) -> String {
    let cells: Vec<String> = values.map(|value| format!("\"=\"\"{}\"\"\"", value.replace('"', "\"\""))).collect();
    cells.join(",") + "\r\n"
}

/// Writes rows as NDJSON.
pub fn lines(rows: &[DecodedRow]) -> Vec<u8> {
    rows.iter().map(|row| format!("{}\n", *row.data)).collect::<String>().into_bytes()
}

/// Writes rows as XML at the path `list/item`. Returns `None` if a name or value cannot be written.
pub fn xml(rows: &[DecodedRow]) -> Option<Vec<u8>> {
    let mut text = String::from("<list>");
    for row in rows {
        element("item", &row.data, &mut text)?;
    }
    text.push_str("</list>");
    Some(text.into_bytes())
}

fn element(name: &str, value: &Value, text: &mut String) -> Option<()> {
    match value {
        Value::Null => text.push_str(&format!("<{name} nil=\"true\"/>")),
        Value::String(content) => text.push_str(&format!("<{name}>{}</{name}>", escape(content))),
        Value::Object(members) => object(name, members, text)?,
        _ => return None,
    }
    Some(())
}

fn object(name: &str, members: &Map<String, Value>, text: &mut String) -> Option<()> {
    text.push_str(&format!("<{name}"));
    for (attribute, value) in members.iter().filter_map(|(name, value)| Some((name.strip_prefix('@')?, value))) {
        plain(attribute)?;
        text.push_str(&format!(" {attribute}=\"{}\"", escape(value.as_str()?)));
    }
    text.push('>');
    if let Some(content) = members.get("#text") {
        text.push_str(&escape(content.as_str()?));
    }
    for (child, value) in members.iter().filter(|(name, _)| !name.starts_with(['@', '#'])) {
        plain(child)?;
        match value {
            // A one-item list is read back as a list only if the adapter configures that.
            Value::Array(items) if items.len() > 1 => {
                items.iter().try_for_each(|item| element(child, item, text).ok_or(())).ok()?
            }
            Value::Array(_) => return None,
            one => element(child, one, text)?,
        }
    }
    text.push_str(&format!("</{name}>"));
    Some(())
}

/// Returns `Some(())` if `name` can be written unchanged as an XML element or attribute name, and otherwise `None`. `xmlns` and
/// `nil` are reserved.
fn plain(name: &str) -> Option<()> {
    let begins = name.starts_with(|c: char| c.is_ascii_alphabetic());
    (begins && json::is_structural_name(name) && !matches!(name, "xmlns" | "nil")).then_some(())
}

/// Escapes XML text, including tabs and line breaks. Readers normalise those, and also the extra line breaks of XML 1.1.
fn escape(text: &str) -> String {
    let ends = ['\t', '\n', '\r', '\u{85}', '\u{2028}'];
    let text = quick_xml::escape::escape(text);
    ends.into_iter().fold(text.into_owned(), |text, end| text.replace(end, &format!("&#{};", u32::from(end))))
}
