//! Parses the arrays and objects of strict JSON with an explicit stack, and tracks their memory use.

use serde_json::{Map, Value};

use super::{DEPTH, DUPLICATE_KEY, Frame, Parser, Stop, TOO_LARGE, TRAILING};
use errors::Fault;

/// Memory estimates: bytes per value, bytes per map node, and members per map node.
const VALUE_BYTES: usize = size_of::<Value>();
const NODE_BYTES: usize = 640;
const NODE_MEMBERS: usize = 8;

impl Parser<'_> {
    pub(super) fn document(&mut self) -> Result<Value, Stop> {
        loop {
            // A value begins here. An opened array or object that is not empty goes on to its first value.
            let Some(mut value) = self.begin()? else { continue };
            // A value has ended: it goes into its parent, which may end with it.
            loop {
                match self.stack.pop() {
                    None => return self.end(value),
                    Some(Frame::Array(mut items)) => {
                        items.push(value);
                        if self.more(b']')? {
                            self.stack.push(Frame::Array(items));
                            break;
                        }
                        value = Value::Array(items);
                    }
                    Some(Frame::Object(mut members, name)) => {
                        members.insert(name, value);
                        if self.more(b'}')? {
                            self.stack.push(Frame::Object(members, String::new()));
                            self.name()?;
                            break;
                        }
                        value = Value::Object(members);
                    }
                }
            }
        }
    }

    /// Starts reading the JSON value at the cursor. Returns a scalar or an empty array or object whole. For a non-empty array
    /// or object, pushes it on the stack and returns `None`.
    fn begin(&mut self) -> Result<Option<Value>, Stop> {
        self.skip_whitespace();
        self.charge_memory(VALUE_BYTES)?;
        let value = match self.peek() {
            Some(b'{') => return self.open(b'}'),
            Some(b'[') => return self.open(b']'),
            Some(b'"') => Value::String(self.string()?),
            Some(b't') => self.literal("true", Value::Bool(true))?,
            Some(b'f') => self.literal("false", Value::Bool(false))?,
            Some(b'n') => self.literal("null", Value::Null)?,
            Some(b'-' | b'0'..=b'9') => self.number()?,
            _ => return Err(self.syntax("a value")),
        };
        Ok(Some(value))
    }

    fn open(&mut self, close: u8) -> Result<Option<Value>, Stop> {
        if self.stack.len() >= self.limits.depth {
            let fault = Fault::new(DEPTH, format!("arrays and objects nest deeper than {}", self.limits.depth))
                .hint("send a flatter record");
            return Err(self.stop(fault));
        }
        self.offset += 1;
        self.skip_whitespace();
        let empty = self.peek() == Some(close);
        let frame = if close == b'}' { Frame::Object(Map::new(), String::new()) } else { Frame::Array(Vec::new()) };
        if empty {
            self.offset += 1;
            return Ok(Some(if close == b'}' { Value::Object(Map::new()) } else { Value::Array(Vec::new()) }));
        }
        self.stack.push(frame);
        if close == b'}' {
            self.name()?;
        }
        Ok(None)
    }

    /// Consumes the delimiter after a value in an array or object. Returns true for a comma and false for the closing bracket
    /// `close`. Anything else is a syntax error.
    fn more(&mut self, close: u8) -> Result<bool, Stop> {
        self.skip_whitespace();
        match self.peek() {
            Some(b',') => self.offset += 1,
            Some(byte) if byte == close => {
                self.offset += 1;
                return Ok(false);
            }
            _ => return Err(self.syntax(if close == b'}' { "`,` or `}`" } else { "`,` or `]`" })),
        }
        Ok(true)
    }

    /// Reads a member name and its colon, and stores the name in the innermost open object. A duplicate name is recorded as a
    /// recoverable error.
    fn name(&mut self) -> Result<(), Stop> {
        self.skip_whitespace();
        if self.peek() != Some(b'"') {
            return Err(self.syntax("a member name in double quotes"));
        }
        let start = self.offset;
        let parsed = self.string()?;
        self.skip_whitespace();
        if self.peek() != Some(b':') {
            return Err(self.syntax("`:`"));
        }
        self.offset += 1;
        self.charge_memory(parsed.len())?;
        let Some(Frame::Object(members, name)) = self.stack.last_mut() else { return Ok(()) };
        let needs_node = members.len() % NODE_MEMBERS == 0;
        // Members usually arrive sorted, so a name greater than the last one needs no lookup.
        let is_duplicate = members.keys().next_back().is_some_and(|last| *last >= parsed) && members.contains_key(&parsed);
        *name = parsed;
        if is_duplicate {
            let fault = Fault::new(DUPLICATE_KEY, "an object has this member twice").hint("send each member once");
            self.record_error(fault, start)?;
        }
        if needs_node { self.charge_memory(NODE_BYTES) } else { Ok(()) }
    }

    /// Accounts for memory about to be allocated, and fails if the limit is exceeded.
    fn charge_memory(&mut self, bytes: usize) -> Result<(), Stop> {
        self.memory += bytes;
        if self.memory <= self.limits.memory {
            return Ok(());
        }
        let fault = Fault::new(TOO_LARGE, "the parsed JSON exceeds the memory limit").hint("send fewer rows at a time");
        Err(self.stop(fault))
    }

    fn end(&mut self, value: Value) -> Result<Value, Stop> {
        self.skip_whitespace();
        if self.offset < self.bytes.len() {
            let fault =
                Fault::new(TRAILING, "unexpected data after the end of the JSON value").expected("exactly one JSON value");
            return Err(self.stop(fault));
        }
        Ok(value)
    }

    fn literal(&mut self, keyword: &str, value: Value) -> Result<Value, Stop> {
        if !self.bytes[self.offset..].starts_with(keyword.as_bytes()) {
            return Err(self.syntax("a value"));
        }
        self.offset += keyword.len();
        Ok(value)
    }

    fn skip_whitespace(&mut self) {
        while let Some(b' ' | b'\n' | b'\r' | b'\t') = self.peek() {
            self.offset += 1;
        }
    }
}
