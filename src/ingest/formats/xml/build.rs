//! Builds the data of one XML row from parser events.

use quick_xml::events::BytesStart;
use serde_json::{Map, Value};

use super::{
    DEPTH, MAX_ROW_ELEMENTS, ROW_DEPTH, SYNTAX, XmlRules,
    values::{attributes, check},
};
use crate::ROW_TOO_LONG;
use errors::Fault;
use files::json;
use mapping::data::{Cells, ColumnNames, PackedStrings, RowData};

/// An element that is still open.
#[derive(Default)]
struct Frame {
    name: String,
    members: Map<String, Value>,
    text: String,
    nil: bool,
}

/// The field names of the last flat row. Nearly all rows of a document have the same fields, and can share them instead of
/// building a map.
#[derive(Default)]
pub struct UsualFields {
    names: Option<ColumnNames>,
    /// The number of rows that had other fields. Learning stops when it saturates.
    mismatches: u8,
}

impl UsualFields {
    /// Remembers the field names of an XML row, in `order`, so that later rows with the same fields can take the fast path.
    /// Ignores a row with nested, repeated or non-text fields. Each call counts one row that missed the fast path, and after
    /// 255 the names no longer change.
    fn learn(&mut self, order: Vec<String>, members: &Map<String, Value>, rules: &XmlRules) {
        if self.mismatches == u8::MAX {
            return;
        }
        self.mismatches += 1;
        let flat = |name: &String| members.get(name).is_some_and(Value::is_string) && !rules.lists.contains(name);
        if order.len() == members.len() && order.iter().all(flat) {
            self.names = Some(order.into_iter().collect());
        }
    }
}

/// A row that has so far matched the usual flat fields.
struct Flat {
    names: ColumnNames,
    texts: PackedStrings,
    /// The text between its fields.
    text: String,
}

/// Builds one row from parser events. After the first error it stores nothing more.
pub struct RowBuilder<'r> {
    rules: &'r XmlRules,
    /// Whether values are stored. Otherwise the row is only validated.
    stores_values: bool,
    flat: Option<Flat>,
    /// Names of the fields so far.
    order: Vec<String>,
    frames: Vec<Frame>,
    elements: usize,
    /// The number of open elements, including those that are not stored.
    depth: usize,
    pub fault: Option<Fault>,
    /// Whether the row contains non-ASCII characters.
    pub beyond_ascii: bool,
}

impl<'r> RowBuilder<'r> {
    pub fn new(rules: &'r XmlRules, stores_values: bool, usual: &UsualFields) -> Self {
        let names = usual.names.as_ref().filter(|_| stores_values);
        let flat = names.map(|names| Flat {
            names: names.clone(),
            texts: PackedStrings::with_capacity(names.len(), 32 * names.len()),
            text: String::new(),
        });
        Self {
            rules,
            stores_values,
            flat,
            order: Vec::new(),
            frames: Vec::new(),
            elements: 0,
            depth: 0,
            fault: None,
            beyond_ascii: false,
        }
    }

    /// Returns the number of open elements, including the row's own.
    pub fn depth(&self) -> usize {
        self.depth
    }

    pub fn open(&mut self, start: &BytesStart<'_>) {
        self.depth += 1;
        self.elements += 1;
        if self.fault.is_some() {
            return;
        }
        if self.depth > ROW_DEPTH {
            return self.reject(
                Fault::new(DEPTH, format!("elements are nested more than {ROW_DEPTH} levels deep")).hint("send a flat record"),
            );
        }
        if self.elements > MAX_ROW_ELEMENTS {
            let fault = Fault::new(ROW_TOO_LONG, "the row has too many elements");
            return self.reject(fault.expected(format!("at most {MAX_ROW_ELEMENTS}")));
        }
        let bare = start.attributes_raw().trim().is_empty();
        if bare && (!self.stores_values || self.try_flat_element(start)) {
            return;
        }
        self.leave_fast_path(self.depth - 1);
        let name = if self.stores_values { start.local_name().as_ref().to_owned() } else { String::new() };
        let mut frame = Frame { name, ..Frame::default() };
        let read = attributes(start, |name, value| {
            let value = value?;
            check(&value, &mut self.beyond_ascii)?;
            if name == "nil" && matches!(&*value, "true" | "1") {
                frame.nil = true;
            } else if frame.members.insert(format!("@{name}"), Value::String(value)).is_some() {
                return Err(Fault::new(SYNTAX, "an element has a duplicate attribute"));
            }
            Ok(())
        });
        if self.stores_values {
            self.frames.push(frame);
        }
        if let Err(fault) = read {
            self.reject(fault);
        }
    }

    /// Tries to handle a start tag on the fast path, which is for XML rows with the same text-only fields as earlier rows.
    /// Returns `true` if the tag is the row itself or the next expected field. Otherwise returns `false`, and the caller must
    /// build nested maps.
    fn try_flat_element(&mut self, start: &BytesStart<'_>) -> bool {
        let Some(flat) = &mut self.flat else { return false };
        let next = flat.names.get(flat.texts.len()).is_some_and(|name| name == start.local_name().as_ref());
        match self.depth {
            1 => true,
            2 if next => {
                flat.texts.push(Some(""));
                true
            }
            _ => false,
        }
    }

    /// Converts the fields read so far on the flat fast path to nested maps, because this row's shape differs from that of
    /// earlier rows. `open` is the row's number of open elements.
    fn leave_fast_path(&mut self, open: usize) {
        let Some(mut flat) = self.flat.take() else { return };
        let mut fields: Vec<(String, Value)> = flat.names.iter().cloned().zip(flat.texts.iter().map(Value::from)).collect();
        let child = if open > 1 { fields.pop() } else { None };
        self.order = fields.iter().map(|(name, _)| name.clone()).collect();
        if open > 0 {
            let text = std::mem::take(&mut flat.text);
            self.frames.push(Frame { members: fields.into_iter().collect(), text, ..Frame::default() });
        }
        if let Some((name, Value::String(text))) = child {
            self.frames.push(Frame { name, text, ..Frame::default() });
        }
    }

    /// Handles an end tag. Returns true if it ends the row.
    pub fn close(&mut self) -> bool {
        self.depth -= 1;
        if self.fault.is_none() && self.depth > 0 && self.flat.is_none() {
            self.close_into_parent();
        }
        self.depth == 0
    }

    pub fn text(&mut self, text: &str) {
        if self.fault.is_some() {
            return;
        }
        let checked = if self.rules.unchecked { Ok(()) } else { check(text, &mut self.beyond_ascii) };
        match checked {
            Ok(()) => match (&mut self.flat, self.frames.last_mut()) {
                (Some(flat), _) if self.depth > 1 => flat.texts.extend_last(text),
                (Some(flat), _) => flat.text.push_str(text),
                (None, Some(frame)) => frame.text.push_str(text),
                (None, None) => {}
            },
            Err(fault) => self.reject(fault),
        }
    }

    /// Stores `fault` as the row's error, unless it already has one, and discards its values. The error names the innermost
    /// element only if that name looks like a schema identifier and not like data.
    pub fn reject(&mut self, fault: Fault) {
        if self.fault.is_some() {
            return;
        }
        self.leave_fast_path(self.depth);
        let name = self.frames.get(1..).and_then(<[Frame]>::last).map(|frame| frame.name.as_str()).unwrap_or_default();
        let fault = if !name.is_empty() && json::is_structural_name(name) { fault.at_column(name) } else { fault };
        self.fault = Some(fault);
        self.frames.clear();
    }

    /// Returns the finished row's fields, or its first error. A flat row with new field names updates `usual`, the fields
    /// expected of later rows. In validate-only mode the data is null.
    pub fn finish(mut self, usual: &mut UsualFields) -> Result<RowData, Fault> {
        if let Some(fault) = self.fault {
            return Err(fault);
        }
        if !self.stores_values {
            return Ok(Value::Null.into());
        }
        let is_complete = |flat: &Flat| flat.texts.len() == flat.names.len() && flat.text.trim().is_empty();
        if let Some(flat) = self.flat.take_if(|flat| is_complete(flat)) {
            return Ok(Cells::new(&flat.names, flat.texts).into());
        }
        self.leave_fast_path(1);
        let mut frame = self.frames.pop().ok_or_else(|| Fault::new(SYNTAX, "the row is not well-formed"))?;
        store_mixed_text(&mut frame);
        usual.learn(self.order, &frame.members, self.rules);
        Ok(Value::Object(frame.members).into())
    }

    /// Closes the innermost element and adds it as a field of its parent.
    fn close_into_parent(&mut self) {
        let Some(mut frame) = self.frames.pop() else { return };
        // .NET marks a blank string with `xml:space`. Treat it as a plain string, as in the other rows.
        if frame.members.len() == 1
            && frame.members.get("@space").is_some_and(|space| space == "preserve")
            && frame.text.trim().is_empty()
        {
            frame.members.clear();
        }
        let value = if frame.nil {
            Value::Null
        } else if frame.members.is_empty() {
            Value::String(frame.text)
        } else {
            store_mixed_text(&mut frame);
            Value::Object(frame.members)
        };
        let list = self.rules.lists.contains(&frame.name);
        if self.frames.len() == 1 {
            self.order.push(frame.name.clone());
        }
        let Some(parent) = self.frames.last_mut() else { return };
        match parent.members.get_mut(&frame.name) {
            // An array can only come from a repeated or declared list element.
            Some(Value::Array(values)) => values.push(value),
            Some(first) => *first = Value::Array(vec![first.take(), value]),
            None => drop(parent.members.insert(frame.name, if list { Value::Array(vec![value]) } else { value })),
        }
    }
}

fn store_mixed_text(frame: &mut Frame) {
    if !frame.text.trim().is_empty() {
        frame.members.insert("#text".to_owned(), Value::String(std::mem::take(&mut frame.text)));
    }
}
