//! Parses one line of JSON as a raw record.

use std::fmt;

use serde::de::{DeserializeSeed, Deserializer, IgnoredAny, MapAccess, Visitor};

use super::{BAD_LINE, FieldMapping, Slot};
use crate::linkage::{columns::fix_swapped_columns, record::RawRecord, rules::MAX_FIELDS};
use errors::Fault;
use files::text_file;

/// Prefix of the ID generated from the line number for a record without an ID.
pub(super) const NO_ID: &str = "line-";

impl FieldMapping {
    /// Parses one line. A record without an ID gets one from its line number.
    ///
    /// # Errors
    /// The line is not a JSON object, or a field is not a string, number, boolean or null.
    pub fn parse(&self, line: &[u8], number: u64) -> Result<RawRecord, Fault> {
        let mut json = serde_json::Deserializer::from_slice(line);
        let raw = RawSeed(self).deserialize(&mut json).and_then(|raw| json.end().map(|()| raw));
        // Do not include the parser's message, which could quote personal data.
        let mut raw = raw.map_err(|error| {
            let fault = Fault::new(BAD_LINE, "the line is no record").at_row(number).at_column(error.column().to_string());
            let hint = format_hint(line).map(str::to_owned);
            Fault { hint, ..fault.expected("one JSON object a line; values are texts, numbers or null") }
        })?;
        if raw.id.is_empty() {
            raw.id = format!("{NO_ID}{number}");
        }
        fix_swapped_columns(&self.kinds, &mut raw.texts);
        Ok(raw)
    }
}

/// Returns a hint if the line shows that the file has another format, such as a workbook, a JSON array or CSV.
fn format_hint(line: &[u8]) -> Option<&'static str> {
    match (line, str::from_utf8(line)) {
        ([b'P', b'K', 3, 4, ..] | [0xd0, 0xcf, 0x11, 0xe0, ..], _) => Some("it looks like a workbook, which is not read here"),
        (_, Err(_)) => Some("it is no UTF-8: save the file as UTF-8"),
        ([b'[', ..] | [b'{', .., b'}', b','], _) => {
            Some("it looks like an array: write no brackets, and no commas between records")
        }
        ([b'{', ..], Ok(text)) => text_file::is_mistyped(text).then_some(text_file::FULL_WIDTH_HINT),
        (_, Ok(text)) => {
            text.contains([',', '\t']).then_some("it looks like a line of a table, which needs a file of its own and a header")
        }
    }
}

/// Deserializes a JSON object directly into a [`RawRecord`] record.
struct RawSeed<'a>(&'a FieldMapping);

impl<'de> DeserializeSeed<'de> for RawSeed<'_> {
    type Value = RawRecord;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<RawRecord, D::Error> {
        deserializer.deserialize_map(self)
    }
}

impl<'de> Visitor<'de> for RawSeed<'_> {
    type Value = RawRecord;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a record")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<RawRecord, A::Error> {
        let mut raw = RawRecord { texts: vec![None; self.0.kinds.len()], ..RawRecord::default() };
        let (mut id, mut system) = (None, None);
        // For each field, the rank of the alias that supplied its value. Lower wins.
        let mut worths = [u8::MAX; MAX_FIELDS + 2];
        while let Some(name) = map.next_key::<std::borrow::Cow<'de, str>>()? {
            let Some((slot, worth)) = self.0.slot(&name) else {
                map.next_value::<IgnoredAny>()?;
                continue;
            };
            let (place, into) = match slot {
                Slot::Field(place) => (place, &mut raw.texts[place]),
                Slot::Id => (MAX_FIELDS, &mut id),
                Slot::System => (MAX_FIELDS + 1, &mut system),
            };
            let text = map.next_value_seed(Text)?;
            if text.is_some() && worth < worths[place] {
                (*into, worths[place]) = (text, worth);
            }
        }
        (raw.id, raw.system) = (id.unwrap_or_default(), system.unwrap_or_default());
        Ok(raw)
    }
}

/// Deserializes a string, number or boolean as an optional string.
struct Text;

impl<'de> DeserializeSeed<'de> for Text {
    type Value = Option<String>;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Option<String>, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Text {
    type Value = Option<String>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a text, a number or null")
    }

    /// Treats a blank string as null, so that it neither hides an alias of its field nor blocks the repair of a swapped
    /// column.
    fn visit_str<E>(self, text: &str) -> Result<Option<String>, E> {
        Ok((!text.trim().is_empty()).then(|| text.to_owned()))
    }

    fn visit_i64<E>(self, number: i64) -> Result<Option<String>, E> {
        Ok(Some(number.to_string()))
    }

    fn visit_u64<E>(self, number: u64) -> Result<Option<String>, E> {
        Ok(Some(number.to_string()))
    }

    fn visit_f64<E>(self, number: f64) -> Result<Option<String>, E> {
        Ok(Some(number.to_string()))
    }

    fn visit_bool<E>(self, truth: bool) -> Result<Option<String>, E> {
        Ok(Some(truth.to_string()))
    }

    fn visit_unit<E>(self) -> Result<Option<String>, E> {
        Ok(None)
    }
}
