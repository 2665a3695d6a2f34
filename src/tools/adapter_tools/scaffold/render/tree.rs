//! Writes XML samples.

use std::fmt::Write;

use quick_xml::escape::escape;
use serde_json::Value;

use crate::sniff::FileFormat;

/// Creates an XML document with the rows at the same path as in the sample.
pub fn xml(form: &FileFormat, rows: &[Value]) -> String {
    let path: Vec<&str> = form.option("rows").unwrap_or_default().split('/').collect();
    let (row, above) = path.split_last().map_or(("row", &[][..]), |(row, above)| (*row, above));
    let mut text = format!("<?xml version=\"1.0\" encoding=\"{}\"?>\n", form.option("encoding").unwrap_or("UTF-8"));
    for name in above {
        let _ = writeln!(text, "<{name}>");
    }
    for data in rows {
        element(row, data, &mut text);
        text.push('\n');
    }
    for name in above.iter().rev() {
        let _ = writeln!(text, "</{name}>");
    }
    text
}

fn element(name: &str, value: &Value, text: &mut String) {
    let fields = match value {
        Value::Array(items) => return items.iter().for_each(|item| element(name, item, text)),
        Value::Object(fields) => fields,
        Value::Null => {
            let _ = write!(text, "<{name} xmlns:xsi=\"http://www.w3.org/2001/XMLSchema-instance\" xsi:nil=\"true\"/>");
            return;
        }
        value => {
            let content = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
            let _ = write!(text, "<{name}>{}</{name}>", escape(content.trim_matches('\0')));
            return;
        }
    };
    let plain = |value: &Value| escape(value.as_str().unwrap_or_default()).into_owned();
    let _ = write!(text, "<{name}");
    for (attribute, value) in fields.iter().filter_map(|(name, value)| Some((name.strip_prefix('@')?, value))) {
        let _ = write!(text, " {attribute}=\"{}\"", plain(value));
    }
    text.push('>');
    for (child, value) in fields.iter().filter(|(name, _)| !name.starts_with('@')) {
        match child.as_str() {
            "#text" => text.push_str(&plain(value)),
            child => element(child, value, text),
        }
    }
    let _ = write!(text, "</{name}>");
}
