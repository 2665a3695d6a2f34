//! Characters that nobody sees in a cell. They are told and not taken out: a key that was stored with one must stay that key.

use serde_json::Value as Json;

use crate::Row;
use base::{
    domain::{mojibake::MOJIBAKE, text::is_unseen},
    envelope::{Quality, QualityLevel},
    error::Fault,
};

const RULE: &str = "unseen-character";

/// Says of a refused cell what it holds unseen: to the eye it is right.
pub(super) fn named(mut fault: Fault, row: &Row) -> Fault {
    // There a soft hyphen is half of a character.
    if fault.code == MOJIBAKE {
        return fault;
    }
    let cell = fault.place.column.as_deref().and_then(|column| {
        row.data.text(column).or_else(|| row.data.pointer(&format!("/{}", column.replace('.', "/")))?.as_str())
    });
    let Some(found) = cell.and_then(|cell| cell.chars().find(|c| is_unseen(*c))) else { return fault };
    let more = fault.hint.take().map(|hint| format!("; {hint}")).unwrap_or_default();
    fault.hint(format!("the cell holds U+{:04X}, which cannot be seen: have it typed again{more}", u32::from(found)))
}

/// Remarks on the key, and on the references and numbers of the record, that only look like those of other records.
pub(super) fn remark(key: &str, record: &Json, remarks: &mut Vec<Quality>) {
    let joins = |name: &str| name.ends_with("_ref") || name.ends_with("_no");
    let fields = record.as_object().into_iter().flatten().filter(|(name, _)| joins(name));
    let texts = fields.filter_map(|(name, value)| Some((name.as_str(), value.as_str()?)));
    for (field, _) in std::iter::once(("key", key)).chain(texts).filter(|(_, text)| text.contains(is_unseen)) {
        let remark = Quality { rule: RULE.to_owned(), level: QualityLevel::Warn, field: field.to_owned() };
        // The expected line of a golden sample may have it already.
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
    use base::domain::keyed_hash::KeyedHash;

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

    /// It became a second object without a word.
    #[test]
    fn a_key_with_an_unseen_character_stays_and_is_remarked() {
        assert!(run("R1", "220171197001010053").unwrap()[0].quality.is_empty());
        let mapped = run("R1\u{200b}", "220171197001010053").unwrap().remove(0);
        assert_eq!(mapped.key, "R1\u{200b}");
        assert_eq!(mapped.quality.iter().map(|remark| remark.field.as_str()).collect::<Vec<_>>(), ["key", "person_ref"]);
        assert_eq!(output::from_json(mapped.to_json(), 0, &MapContext::default()).unwrap(), mapped);
    }

    /// Eighteen good digits had "a character that is not a digit".
    #[test]
    fn a_refusal_names_what_cannot_be_seen() {
        let hint = |number: &str| run("R1", number).unwrap_err().remove(0).hint.unwrap_or_default();
        assert!(hint("\u{202d}220171197001010053\u{202c}").starts_with("the cell holds U+202D"));
        assert!(!hint("220171197001010054").contains("U+"));
        let garbled = Fault::new(MOJIBAKE, "the text is cut").at_column("BH");
        assert_eq!(named(garbled, &row(json!({ "BH": "½\u{ad}Ê" }))).hint, None);
    }
}
