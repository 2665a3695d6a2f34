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
    /// Parses one line of NDJSON as a person record. A record without an ID gets one from `number`, its line number.
    ///
    /// # Errors
    /// The line is not a JSON object, or a field is not a string, number, boolean or null.
    pub fn parse(&self, line: &[u8], number: u64) -> Result<RawRecord, Fault> {
        let mut json = serde_json::Deserializer::from_slice(line);
        let raw = RawSeed(self).deserialize(&mut json).and_then(|raw| json.end().map(|()| raw));
        // Do not include the parser's message, which could quote personal data.
        let mut raw = raw.map_err(|error| {
            let fault =
                Fault::new(BAD_LINE, "the line is not a valid record").at_row(number).at_column(error.column().to_string());
            let hint = format_hint(line).map(str::to_owned);
            Fault { hint, ..fault.expected("one JSON object per line, with string, number or null values") }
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
        ([b'P', b'K', 3, 4, ..] | [0xd0, 0xcf, 0x11, 0xe0, ..], _) => {
            Some("this looks like a workbook, which is not supported here")
        }
        (_, Err(_)) => Some("the file is not valid UTF-8: save it as UTF-8"),
        ([b'[', ..] | [b'{', .., b'}', b','], _) => {
            Some("this looks like a JSON array: remove the brackets and the commas between records")
        }
        ([b'{', ..], Ok(text)) => text_file::is_mistyped(text).then_some(text_file::FULL_WIDTH_HINT),
        (_, Ok(text)) => {
            text.contains([',', '\t']).then_some("this looks like a table row, which needs its own file with a header")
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
        let mut ranks = [u8::MAX; MAX_FIELDS + 2];
        while let Some(name) = map.next_key::<std::borrow::Cow<'de, str>>()? {
            let Some((slot, rank)) = self.0.slot(&name) else {
                map.next_value::<IgnoredAny>()?;
                continue;
            };
            let (index, into) = match slot {
                Slot::Field(index) => (index, &mut raw.texts[index]),
                Slot::Id => (MAX_FIELDS, &mut id),
                Slot::System => (MAX_FIELDS + 1, &mut system),
            };
            let text = map.next_value_seed(Text)?;
            if text.is_some() && rank < ranks[index] {
                (*into, ranks[index]) = (text, rank);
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
        f.write_str("a string, a number or null")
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

    fn visit_bool<E>(self, value: bool) -> Result<Option<String>, E> {
        Ok(Some(value.to_string()))
    }

    fn visit_unit<E>(self) -> Result<Option<String>, E> {
        Ok(None)
    }
}
