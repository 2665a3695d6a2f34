//! One row: events of the parser become its data.

use quick_xml::events::BytesStart;
use serde_json::{Map, Value};

use super::{
    DEPTH, MOST_ELEMENTS, ROW_DEPTH, Rules, SYNTAX,
    values::{attributes, check},
};
use crate::decode::ROW_TOO_LONG;
use base::{error::Fault, json};
use map::data::{Cells, Data, Names, Texts};

/// An element that is still open.
#[derive(Default)]
struct Frame {
    name: String,
    members: Map<String, Value>,
    text: String,
    nil: bool,
}

/// The fields that the last flat row had: nearly all rows of a document have the same, and need no map of their own.
#[derive(Default)]
pub struct Usual {
    names: Option<Names>,
    /// Rows that had others. Where they all differ there is nothing to learn.
    others: u8,
}

impl Usual {
    /// Takes the fields of a row that did not have the usual ones, in their order.
    fn learn(&mut self, order: Vec<String>, members: &Map<String, Value>, rules: &Rules) {
        if self.others == u8::MAX {
            return;
        }
        self.others += 1;
        let flat = |name: &String| members.get(name).is_some_and(Value::is_string) && !rules.lists.contains(name);
        if order.len() == members.len() && order.iter().all(flat) {
            self.names = Some(order.into_iter().collect());
        }
    }
}

/// A row that has had the usual fields so far.
struct Flat {
    names: Names,
    texts: Texts,
    /// What stands between its fields.
    text: String,
}

/// A row being read. After its first fault nothing is kept any more.
pub struct Builder<'r> {
    rules: &'r Rules,
    /// Values are kept; otherwise the row is only looked at, with all the same checks.
    keeps: bool,
    flat: Option<Flat>,
    /// Names of the fields so far.
    order: Vec<String>,
    frames: Vec<Frame>,
    elements: usize,
    /// Open elements, also those that are not kept.
    depth: usize,
    pub fault: Option<Fault>,
    /// It holds characters beyond ASCII.
    pub beyond_ascii: bool,
}

impl<'r> Builder<'r> {
    pub fn new(rules: &'r Rules, keeps: bool, usual: &Usual) -> Self {
        let names = usual.names.as_ref().filter(|_| keeps);
        let flat = names.map(|names| Flat {
            names: names.clone(),
            texts: Texts::with_capacity(names.len(), 32 * names.len()),
            text: String::new(),
        });
        Self {
            rules,
            keeps,
            flat,
            order: Vec::new(),
            frames: Vec::new(),
            elements: 0,
            depth: 0,
            fault: None,
            beyond_ascii: false,
        }
    }

    /// Open elements, that of the row included.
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
            return self.refuse(Fault::new(DEPTH, format!("elements nest deeper than {ROW_DEPTH}")).hint("send a flat record"));
        }
        if self.elements > MOST_ELEMENTS {
            let fault = Fault::new(ROW_TOO_LONG, "the row has too many elements");
            return self.refuse(fault.expected(format!("at most {MOST_ELEMENTS}")));
        }
        let bare = start.attributes_raw().trim().is_empty();
        if bare && (!self.keeps || self.usual(start)) {
            return;
        }
        self.unfold(self.depth - 1);
        let name = if self.keeps { start.local_name().as_ref().to_owned() } else { String::new() };
        let mut frame = Frame { name, ..Frame::default() };
        let read = attributes(start, |name, value| {
            let value = value?;
            check(&value, &mut self.beyond_ascii)?;
            if name == "nil" && matches!(&*value, "true" | "1") {
                frame.nil = true;
            } else if frame.members.insert(format!("@{name}"), Value::String(value)).is_some() {
                return Err(Fault::new(SYNTAX, "an element has an attribute twice"));
            }
            Ok(())
        });
        if self.keeps {
            self.frames.push(frame);
        }
        if let Err(fault) = read {
            self.refuse(fault);
        }
    }

    /// Takes an element that is the next usual field, or the row itself.
    fn usual(&mut self, start: &BytesStart<'_>) -> bool {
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

    /// Goes on with a row that turns out to be unlike the others; `open` of its elements are open.
    fn unfold(&mut self, open: usize) {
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

    /// True when the row is at its end.
    pub fn close(&mut self) -> bool {
        self.depth -= 1;
        if self.fault.is_none() && self.depth > 0 && self.flat.is_none() {
            self.fold();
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
            Err(fault) => self.refuse(fault),
        }
    }

    /// Refuses the row; the place names the innermost element if a programmer chose its name.
    pub fn refuse(&mut self, fault: Fault) {
        if self.fault.is_some() {
            return;
        }
        self.unfold(self.depth);
        let name = self.frames.get(1..).and_then(<[Frame]>::last).map(|frame| frame.name.as_str()).unwrap_or_default();
        let fault = if !name.is_empty() && json::structural(name) { fault.at_column(name) } else { fault };
        self.fault = Some(fault);
        self.frames.clear();
    }

    /// The row, always an object.
    pub fn finish(mut self, usual: &mut Usual) -> Result<Data, Fault> {
        if let Some(fault) = self.fault {
            return Err(fault);
        }
        if !self.keeps {
            return Ok(Value::Null.into());
        }
        let whole = |flat: &Flat| flat.texts.len() == flat.names.len() && flat.text.trim().is_empty();
        if let Some(flat) = self.flat.take_if(|flat| whole(flat)) {
            return Ok(Cells::new(&flat.names, flat.texts).into());
        }
        self.unfold(1);
        let mut frame = self.frames.pop().ok_or_else(|| Fault::new(SYNTAX, "the row is not well-formed"))?;
        text_beside(&mut frame);
        usual.learn(self.order, &frame.members, self.rules);
        Ok(Value::Object(frame.members).into())
    }

    /// The innermost element has ended: it becomes a field of its parent.
    fn fold(&mut self) {
        let Some(mut frame) = self.frames.pop() else { return };
        // .NET marks a text of blanks so: it is a text like those of the other rows.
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
            text_beside(&mut frame);
            Value::Object(frame.members)
        };
        let list = self.rules.lists.contains(&frame.name);
        if self.frames.len() == 1 {
            self.order.push(frame.name.clone());
        }
        let Some(parent) = self.frames.last_mut() else { return };
        match parent.members.get_mut(&frame.name) {
            // No other value is an array.
            Some(Value::Array(values)) => values.push(value),
            Some(first) => *first = Value::Array(vec![first.take(), value]),
            None => drop(parent.members.insert(frame.name, if list { Value::Array(vec![value]) } else { value })),
        }
    }
}

fn text_beside(frame: &mut Frame) {
    if !frame.text.trim().is_empty() {
        frame.members.insert("#text".to_owned(), Value::String(std::mem::take(&mut frame.text)));
    }
}
