//! Parses SOAP responses whose rows are elements of the envelope itself: a .NET `DataSet`, or an array of objects.
//!
//! Serializers omit empty and null values. A page past the end, a failure and renamed rows therefore all have nothing at the
//! path, and are distinguished by the elements found there instead.

use serde_json::{Map, Value};

use super::{SHAPE, content::SoapResponse};
use errors::Fault;
use formats::{
    BadRow, DecodedRow,
    xml::{self, DIFFGRAM, Document, XmlRules},
};

#[cfg(test)]
mod tests;

/// The attributes that a diffgram adds to each row. They vary with the row's position on its page, and would make it seem
/// changed.
const DIFFGRAM_ATTRIBUTES: [&str; 4] = ["@id", "@rowOrder", "@hasChanges", "@hasErrors"];
/// Attributes that give an element's type and are not content.
const TYPES: [&str; 2] = ["@type", "@arrayType"];

/// The locations of the rows, the return code and the total in the responses of one operation.
pub struct ElementRowParser {
    rules: XmlRules,
    /// The path of local names from the SOAP body to the rows' parent element.
    list: Vec<String>,
    row: String,
    code: Option<String>,
    total: Option<String>,
}

impl ElementRowParser {
    /// Creates a parser for SOAP responses whose rows are XML elements of the envelope. `rules` locate the rows from the
    /// envelope's root, and `rows` is their path below its body. `code` and `total` name the fields with the return code and
    /// the total row count.
    pub fn new(rules: XmlRules, rows: &str, code: Option<&str>, total: Option<&str>) -> Self {
        let mut list: Vec<String> = rows.split('/').map(str::to_owned).collect();
        let row = list.pop().unwrap_or_default();
        Self { rules: rules.for_response(), list, row, code: code.map(str::to_owned), total: total.map(str::to_owned) }
    }

    /// Parses the rows of a response, of which there may be none.
    ///
    /// # Errors
    /// The response cannot be read at all.
    pub fn document(&self, bytes: &[u8]) -> Result<Document, Fault> {
        let mut document = xml::document(bytes, &self.rules)?;
        if self.list.iter().any(|name| name.eq_ignore_ascii_case(DIFFGRAM)) {
            document.rows.iter_mut().flatten().for_each(|row| strip_diffgram_attributes(&mut row.data));
        }
        Ok(document)
    }

    /// Decides what a SOAP response without rows means. Returns an empty page if `body` has an empty list or a return code.
    /// Returns `Blank` if the list is null or missing, which may be the end of the data or a failure. Fails if the body has
    /// unexpected content.
    ///
    /// # Errors
    /// Something else is found in place of the rows.
    pub fn classify_empty(&self, document: Document, body: &Value) -> Result<SoapResponse, Fault> {
        let Document { rows, header, .. } = document;
        let (depth, element, is_declared) = self.descend(body);
        let is_diffgram = self.list[..depth].last().is_some_and(|name| name.eq_ignore_ascii_case(DIFFGRAM));
        let has_content = |row: &DecodedRow| row.data.get("#text").is_some() || row.data.get("@href").is_some();
        let none = Map::new();
        let members = match element {
            _ if depth == 0 || rows.iter().flatten().any(has_content) => return Err(self.unexpected_shape_error()),
            Value::Object(members) if !members.contains_key("#text") && !members.contains_key("@href") => members,
            Value::String(text) if text.trim().is_empty() => &none,
            Value::Null => &none,
            _ => return Err(self.unexpected_shape_error()),
        };
        // Axis2 writes a null list as one null row.
        let is_ignorable = |name: &str| {
            TYPES.contains(&name)
                || (is_diffgram && ["before", "errors"].contains(&name))
                || (!rows.is_empty() && name == self.row)
        };
        let has_code = self.code.as_ref().is_some_and(|code| header.contains_key(code));
        let has_total = self.total.as_ref().is_some_and(|total| count_named(element, total) > 0);
        let is_known = |value: &Value| (has_code || has_total) && (is_plain(value) || self.is_status_group(value, body));
        if !members.iter().all(|(name, value)| is_ignorable(name) || is_known(value)) {
            return Err(self.unexpected_shape_error());
        }
        // An empty `DataSet` has no element below its diffgram.
        let is_list = (depth == self.list.len() || is_diffgram) && !element.is_null() && is_declared && rows.is_empty();
        Ok(if is_list || has_code {
            SoapResponse::Document(Document { header, ..Document::default() })
        } else {
            SoapResponse::Blank(self.unexpected_shape_error())
        })
    }

    /// Walks from the SOAP `body` towards the rows' parent element, as far as that path exists. Returns the number of levels
    /// descended, the last element found, and a flag. The flag is `false` only if an inline .NET schema does not declare the
    /// rows' table.
    fn descend<'a>(&self, body: &'a Value) -> (usize, &'a Value, bool) {
        let (mut depth, mut element, mut is_declared) = (0, body, true);
        for name in &self.list {
            let child = element.as_object().and_then(|members| members.iter().find(|(key, _)| key.eq_ignore_ascii_case(name)));
            let Some((_, child)) = child else { break };
            if let Some(schema) = element.get("schema").filter(|_| name.eq_ignore_ascii_case(DIFFGRAM)) {
                is_declared = count(schema, &|key, value| key == "@name" && value.as_str() == Some(self.row.as_str())) > 0;
            }
            (depth, element) = (depth + 1, child);
        }
        (depth, element, is_declared)
    }

    /// Returns whether the element `value` only reports status: all its children are scalars, and one is the return code or the
    /// total. That field's name must occur only once in `body`, because otherwise it may be a column of a row.
    fn is_status_group(&self, value: &Value, body: &Value) -> bool {
        let contains = |name: &String| count_named(value, name) == 1 && count_named(body, name) == 1;
        value.as_object().is_some_and(|members| members.values().all(is_plain))
            && self.code.iter().chain(&self.total).any(contains)
    }

    /// Builds the error for a response that has neither rows nor an empty list.
    fn unexpected_shape_error(&self) -> Fault {
        let fault = Fault::new(SHAPE, "the response has neither rows nor an empty list where the adapter expects them");
        let fault = fault.expected(format!("elements `{}` in `Body/{}`", self.row, self.list.join("/")));
        fault.hint("compare `rows`, `code` and `total` with a response from the service")
    }
}

/// Returns whether an element at the rows' path is a real row: it has fields, or could not be decoded.
pub fn is_row(row: &Result<DecodedRow, BadRow>) -> bool {
    let Ok(row) = row else { return true };
    let is_field = |name: &String| !["#text", "@href", "@type"].contains(&name.as_str());
    row.data.as_object().is_some_and(|members| members.keys().any(is_field))
}

/// Removes the diffgram attributes from a row and from the rows of nested tables.
fn strip_diffgram_attributes(value: &mut Value) {
    match value {
        Value::Object(members) => {
            if members.contains_key("@rowOrder") {
                members.retain(|name, _| !DIFFGRAM_ATTRIBUTES.contains(&name.as_str()));
            }
            members.values_mut().for_each(strip_diffgram_attributes);
        }
        Value::Array(values) => values.iter_mut().for_each(strip_diffgram_attributes),
        _ => {}
    }
}

/// Returns whether a value is a scalar that cannot contain rows, not even as an XML or JSON string.
fn is_plain(value: &Value) -> bool {
    match value {
        Value::String(text) => !text.trim_start_matches(|c: char| c == '[' || c.is_whitespace()).starts_with(['<', '{']),
        Value::Object(members) => members.iter().all(|(name, value)| name == "@type" || (name == "#text" && is_plain(value))),
        other => other.is_null(),
    }
}

/// Counts the occurrences of a field, given as `name` or `name@attribute`, within an element.
fn count_named(value: &Value, field: &str) -> usize {
    let name = field.find('@').map_or(field, |at| &field[at..]);
    count(value, &|key, _| key == name)
}

/// Counts the JSON object members, at any depth, whose name and value satisfy `fits`.
fn count(value: &Value, fits: &dyn Fn(&str, &Value) -> bool) -> usize {
    match value {
        Value::Object(members) => members.iter().map(|(key, value)| usize::from(fits(key, value)) + count(value, fits)).sum(),
        Value::Array(values) => values.iter().map(|value| count(value, fits)).sum(),
        _ => 0,
    }
}
