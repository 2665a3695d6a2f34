//! Handles invisible Unicode characters in cells. They are removed only where they cause a row to be rejected, because a key
//! that was stored with one must not change.

use serde_json::Value as Json;

use crate::Row;
use errors::Fault;
use model::{
    china::{date::DATE, mojibake::MOJIBAKE, money::MONEY, resident_id::RESIDENT_ID, text::is_non_printing},
    event::{Quality, QualityLevel},
};

const RULE: &str = "unseen-character";

/// The name of the VRL secret that enables lenient mode, in which functions called with `!` ignore [`REMOVABLE_CHARS`].
pub(super) const LENIENT: &str = "lenient";

/// Invisible characters that can be removed without changing the meaning of a number. Right-to-left marks are excluded
/// because they reverse digits, and the soft hyphen because it may be a minus sign.
pub(super) const REMOVABLE_CHARS: [char; 11] = [
    '\u{200b}', '\u{200c}', '\u{200d}', '\u{200e}', '\u{202a}', '\u{202c}', '\u{202d}', '\u{2060}', '\u{2066}', '\u{2069}',
    '\u{feff}',
];

/// The source text of a script, made available to its functions during compilation.
pub(super) struct ScriptText(pub(super) String);

impl ScriptText {
    /// Returns whether the call at byte offset `at` is written with `!`, so that its failure rejects the row.
    pub(super) fn aborts_on_error(&self, at: usize) -> bool {
        let call = self.0.get(at..).unwrap_or_default();
        call.trim_start_matches(|c: char| c.is_ascii_alphanumeric() || c == '_').starts_with('!')
    }
}

/// Returns a copy of the row with invisible characters removed from the cell that the first of `faults` rejects as an ID
/// number, date or amount. Returns `None` for other errors, or if that cell has no removable characters.
pub(super) fn without_invisible_chars(row: &Row, faults: &[Fault]) -> Option<Row> {
    let fault = faults.first().filter(|fault| [RESIDENT_ID, DATE, MONEY].contains(&fault.code))?;
    let (pointer, text) = rejected_cell(fault, row).filter(|(_, text)| text.contains(REMOVABLE_CHARS))?;
    let mut clean = row.clone();
    *clean.data.pointer_mut(&pointer)? = Json::String(text.replace(REMOVABLE_CHARS, ""));
    Some(clean)
}

/// Returns the JSON pointer and the value of the cell that an error refers to.
fn rejected_cell<'a>(fault: &Fault, row: &'a Row) -> Option<(String, &'a str)> {
    let column = fault.place.column.as_deref()?;
    let pointer = format!("/{}", column.replace('~', "~0").replace('/', "~1"));
    if let Some(text) = row.data.text(column) {
        return Some((pointer, text));
    }
    let pointer = pointer.replace('.', "/");
    let text = row.data.pointer(&pointer)?.as_str()?;
    Some((pointer, text))
}

/// If the cell of `row` that `fault` rejects contains an invisible character, adds a hint that names the character, since the
/// cell looks correct. Otherwise returns `fault` unchanged.
pub(super) fn add_invisible_char_hint(mut fault: Fault, row: &Row) -> Fault {
    // In mojibake, a soft hyphen is half of a character.
    if fault.code == MOJIBAKE {
        return fault;
    }
    let Some(found) = rejected_cell(&fault, row).and_then(|(_, text)| text.chars().find(|c| is_non_printing(*c))) else {
        return fault;
    };
    let more = fault.hint.take().map(|hint| format!("; {hint}")).unwrap_or_default();
    fault.hint(format!("the cell contains the invisible character U+{:04X}: have it retyped{more}", u32::from(found)))
}

/// Adds a quality warning to `remarks` for the record's key and each top-level `_ref` or `_no` field that contains an invisible
/// character. Such a value looks like that of another record but does not match it.
pub(super) fn remark(key: &str, record: &Json, remarks: &mut Vec<Quality>) {
    let joins = |name: &str| name.ends_with("_ref") || name.ends_with("_no");
    let fields = record.as_object().into_iter().flatten().filter(|(name, _)| joins(name));
    let texts = fields.filter_map(|(name, value)| Some((name.as_str(), value.as_str()?)));
    for (field, _) in std::iter::once(("key", key)).chain(texts).filter(|(_, text)| text.contains(is_non_printing)) {
        let remark = Quality { rule: RULE.to_owned(), level: QualityLevel::Warn, field: field.to_owned() };
        // The expected output of a golden sample may already contain this warning.
        if !remarks.contains(&remark) {
            remarks.push(remark);
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use time::macros::datetime;

    use super::*;
    use crate::{MapContext, MapRuntime, Mapped, Mapper, output};
    use model::china::keyed_hash::KeyedHash;

    fn row(data: Json) -> Row {
        let meta = json!({}).into();
        Row { object: "RY".into(), origin: "f#1".into(), file: "f".into(), number: 1, data: data.into(), meta }
    }

    fn map(key: &str, record: &str, data: Json) -> Result<Vec<Mapped>, Vec<Fault>> {
        let program = format!(
            r#". = {{ "dataset": "person", "op": "upsert", "key": {key}, "division": "220105000000",
            "occurred_at": %read_at, "record": {record} }}"#
        );
        let mut runtime = MapRuntime::new(&KeyedHash::new(b"test"), datetime!(2017-07-03 09:00 +8));
        Mapper::compile(&program, "ry.vrl", &MapContext::default()).unwrap().run(&mut runtime, &row(data))
    }

    fn run(key: &str, number: &str) -> Result<Vec<Mapped>, Vec<Fault>> {
        map(".BH", r#"{ "person_ref": .BH, "id_number": resident_id!(.SFZH) }"#, json!({ "BH": key, "SFZH": number }))
    }

    /// Such a key creates a second object, so it needs a warning.
    #[test]
    fn a_key_with_an_invisible_character_is_kept_with_a_warning() {
        assert!(run("R1", "220171197001010053").unwrap()[0].quality.is_empty());
        let mapped = run("R1\u{200b}", "220171197001010053").unwrap().remove(0);
        assert_eq!(mapped.key, "R1\u{200b}");
        assert_eq!(mapped.quality.iter().map(|remark| remark.field.as_str()).collect::<Vec<_>>(), ["key", "person_ref"]);
        assert_eq!(output::from_json(mapped.to_json(), 0, &MapContext::default()).unwrap(), mapped);
    }

    #[test]
    fn invisible_characters_in_numbers_dates_and_amounts_are_ignored() {
        let record = r#"{ "id_number": resident_id!(.SFZH), "day": cn_date!(.ry.rq), "amount": yuan!(.JE) }"#;
        let plain = json!({ "BH": "R1\u{200b}", "SFZH": "220171197001010053", "ry": { "rq": "2017-7-3" }, "JE": "480" });
        let pasted = json!({ "BH": "R1\u{200b}", "SFZH": "\u{202d}220171197001010053\u{202c}",
            "ry": { "rq": "\u{202d}2017-7-3\u{202c}" }, "JE": "480\u{200b}" });
        for key in [".BH", "resident_id!(.SFZH)"] {
            assert_eq!(map(key, record, pasted.clone()).unwrap(), map(key, record, plain.clone()).unwrap());
        }
        assert!(run("R1", "\u{202d}220171197001010054\u{202c}").unwrap_err()[0].message.contains("check character"));
    }

    /// A row that needs no valid number, such as a delete, keeps the invisible characters in its key.
    #[test]
    fn invisible_characters_are_not_removed_if_the_key_would_change() {
        let pasted = json!({ "SFZH": "\u{202d}220171197001010053\u{202c}" });
        for key in [".SFZH", "hmac(nfkc(.SFZH))", r#"(resident_id(.SFZH) ?? "by name")"#] {
            let faults = map(key, r#"{ "id_number": resident_id!(.SFZH) }"#, pasted.clone()).unwrap_err();
            assert_eq!(faults[0].code, RESIDENT_ID, "{key}");
        }
    }

    /// Otherwise the error would be puzzling, because the cell looks correct.
    #[test]
    fn a_rejection_names_the_invisible_character() {
        let hint = |number: &str| run("R1", number).unwrap_err().remove(0).hint.unwrap_or_default();
        assert!(hint("\u{202e}220171197001010053\u{202c}").starts_with("the cell contains the invisible character U+202E"));
        assert!(!hint("220171197001010054").contains("U+"));
        let garbled = Fault::new(MOJIBAKE, "the text is cut").at_column("BH");
        assert_eq!(add_invisible_char_hint(garbled, &row(json!({ "BH": "½\u{ad}Ê" }))).hint, None);
    }
}
