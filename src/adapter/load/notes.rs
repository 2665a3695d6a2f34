//! The keys of one batch before they are stored: under which ids records and rows are known, and what their deletions would say.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use crate::decode::jsonfile::field;
use base::{domain::keyed_hash::KeyedHash, envelope::Op};
use map::{Mapped, Row};

/// What a transmission leaves in the place of a character that it has lost.
const LOST: [char; 2] = ['?', char::REPLACEMENT_CHARACTER];

/// What a deletion must say; sealed in the store.
#[derive(Serialize, Deserialize)]
pub struct Gone {
    pub dataset: String,
    pub key: String,
    pub division: String,
    pub partition: Option<String>,
    pub purpose: Option<String>,
    pub authorization: Option<String>,
    /// The fields of the record that hold its key: receivers find their copy by them.
    pub record: Value,
    /// Its sequence is a counter of the source, beside which a time says nothing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_counted: bool,
}

/// The keys of one batch.
#[derive(Default)]
pub struct Notes {
    /// The last word about each key of the batch, by its id: the store must not be told twice in one statement.
    pub(super) said: BTreeMap<String, Said>,
    /// Rows that are there but could not be mapped.
    pub(super) unmapped: Vec<Unmapped>,
    pub(super) newest: Option<(i64, String)>,
    pub(super) oldest: Option<i64>,
}

pub(super) struct Said {
    pub(super) row: String,
    pub(super) sequence: i64,
    /// None when the source deleted it.
    pub(super) gone: Option<Gone>,
}

pub(super) struct Unmapped {
    /// What it may have been noted under.
    pub(super) ids: Vec<String>,
    /// Hash of the whole row.
    content: String,
    lacks_key: bool,
}

impl Notes {
    /// A row that was mapped.
    pub fn mapped(&mut self, hash: &KeyedHash, key: &[String], row: &Row, outputs: &[Mapped]) {
        let row = row_id(hash, key, &row.data);
        for output in outputs.iter().filter(|output| output.op != Op::Event) {
            let id = key_id(hash, output);
            let gone = (output.op == Op::Upsert).then(|| gone(output));
            let said = Said { row: row.clone(), sequence: output.sequence, gone };
            if self.said.get(&id).is_none_or(|before| before.sequence <= said.sequence) {
                self.said.insert(id, said);
            }
            self.oldest = Some(self.oldest.unwrap_or(i64::MAX).min(output.sequence));
            if self.newest.as_ref().is_none_or(|(newest, _)| *newest < output.sequence) {
                self.newest = Some((output.sequence, output.occurred_at.clone()));
            }
        }
    }

    /// A row that could not be mapped: what it became before is not gone.
    pub fn unmapped(&mut self, hash: &KeyedHash, key: &[String], data: &Value) {
        // Earlier versions took a key as it was spelled, and saw no field within another: what they noted is found by their ids.
        let mut ids = vec![
            id_of(hash, key.iter().map(|column| data.get(column).cloned())),
            id_of(hash, key.iter().map(|column| field(data, column).cloned())),
            row_id(hash, key, data),
        ];
        ids.dedup();
        ids.extend(undamaged(hash, key, data));
        let is_blank = |value: &Value| value.is_null() || value.as_str().is_some_and(|text| text.trim().is_empty());
        let lacks_key = key.iter().any(|column| field(data, column).is_none_or(is_blank));
        self.unmapped.push(Unmapped { ids, content: hash.hex(&format!("stranger\n{data}")), lacks_key });
    }

    /// The contents of the refused rows that have none of these ids. Where a table or service is listed only of those without a key:
    /// such a source gives its keys itself, and its deletions would wait every night for some new row that was refused.
    pub(super) fn strangers(&self, known: &BTreeSet<String>, is_listed: bool) -> BTreeSet<&str> {
        let strange = self.unmapped.iter().filter(|row| !row.ids.iter().any(|id| known.contains(id)));
        strange.filter(|row| row.lacks_key || !is_listed).map(|row| row.content.as_str()).collect()
    }
}

/// What the key of a record is kept under.
pub fn key_id(hash: &KeyedHash, output: &Mapped) -> String {
    hash.hex(&format!("load\n{}\n{}", output.dataset, output.key))
}

fn row_id(hash: &KeyedHash, key: &[String], data: &Value) -> String {
    id_of(hash, key.iter().map(|column| field(data, column).map(plain)))
}

/// The ids that a key may have had before it lost one character: `K?` is any of `K0` to `KZ`. Only their deletions wait while the row
/// is refused. Keys are kept as hashes, so they must be tried, and more damage would make too many.
fn undamaged(hash: &KeyedHash, key: &[String], data: &Value) -> Vec<String> {
    let lost: usize = key.iter().filter_map(|column| field(data, column)?.as_str()).map(|text| text.matches(LOST).count()).sum();
    if lost != 1 {
        return Vec::new();
    }
    let with = |value: &Value, sign: char| match value {
        Value::String(text) => plain(&Value::String(text.replace(LOST, &sign.to_string()))),
        other => plain(other),
    };
    let id = |sign: char| id_of(hash, key.iter().map(|column| field(data, column).map(|value| with(value, sign))));
    ('0'..='9').chain('A'..='Z').map(id).collect()
}

/// A key without what exports and spreadsheets change: blanks around it, zeros before it, its case, whether it is a number.
/// Where that makes two keys one, a deletion waits while the other row is refused.
fn plain(value: &Value) -> Value {
    match value {
        Value::String(text) => Value::String(text.trim().trim_start_matches('0').to_ascii_uppercase()),
        Value::Number(number) => plain(&Value::String(number.to_string())),
        other => other.clone(),
    }
}

/// A value that is missing counts as null.
fn id_of(hash: &KeyedHash, values: impl Iterator<Item = Option<Value>>) -> String {
    let values: Vec<Option<Value>> = values.collect();
    hash.hex(&format!("row\n{}", json!(values)))
}

/// What the deletion of a record would say.
pub fn gone(output: &Mapped) -> Gone {
    let holds = |value: &Value| value.as_str().is_some_and(|text| !output.key.is_empty() && text.contains(&output.key));
    let fields = output.record.as_object().into_iter().flatten().filter(|(_, value)| holds(value));
    let record: Map<String, Value> = fields.map(|(name, value)| (name.clone(), value.clone())).collect();
    Gone {
        dataset: output.dataset.as_str().to_owned(),
        key: output.key.clone(),
        division: output.division.clone(),
        partition: output.partition.clone(),
        purpose: output.purpose.clone(),
        authorization: output.authorization.clone(),
        record: Value::Object(record),
        is_counted: !output.is_ordered_by_time(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// All rows had one id, that of null.
    #[test]
    fn a_key_may_lie_within_a_field() {
        let (hash, key) = (KeyedHash::new(b"key"), ["meta.no".to_owned()]);
        let of = |values: &str| hash.hex(&format!("row\n{values}"));
        let row = json!({ "meta": { "no": 1 } });
        assert_eq!(row_id(&hash, &key, &row), of(r#"["1"]"#));
        assert_eq!(row_id(&hash, &key, &json!({ "meta.no": 2, "meta": { "no": 1 } })), of(r#"["2"]"#));
        let mut notes = Notes::default();
        notes.unmapped(&hash, &key, &row);
        assert_eq!(notes.unmapped[0].ids, [of("[null]"), of("[1]"), of(r#"["1"]"#)], "what an earlier version noted is not gone");
    }

    /// The row was not recognised, and its record was deleted.
    #[test]
    fn a_refused_row_is_known_in_another_spelling() {
        let (hash, key) = (KeyedHash::new(b"key"), ["no".to_owned()]);
        let is_known = |before: Value, now: Value| {
            let mut notes = Notes::default();
            notes.unmapped(&hash, &key, &json!({ "no": now }));
            notes.unmapped[0].ids.contains(&row_id(&hash, &key, &json!({ "no": before })))
        };
        for (before, now) in [("007", "7"), ("7", "007"), ("7", "7 "), ("7 ", "7"), ("7x", "7X"), ("k0", "K?"), ("07", "?7")] {
            assert!(is_known(json!(before), json!(now)), "{before}, {now}");
        }
        assert!(is_known(json!("007"), json!(7)));
        assert!(!is_known(json!("70"), json!("7")));
        assert!(!is_known(json!("L0"), json!("K?")) && !is_known(json!("K0"), json!("K1")), "other deletions do not wait");
    }

    #[test]
    fn of_a_table_only_rows_without_a_key_are_strangers() {
        let (hash, key, mut notes) = (KeyedHash::new(b"key"), ["no".to_owned()], Notes::default());
        for row in [json!({ "no": 1 }), json!({ "no": 2 }), json!({ "no": " " }), json!({ "no": null }), json!({}), json!({})] {
            notes.unmapped(&hash, &key, &row);
        }
        let known = BTreeSet::from([row_id(&hash, &key, &json!({ "no": 1 }))]);
        assert_eq!([false, true].map(|is_listed| notes.strangers(&known, is_listed).len()), [4, 3]);
    }
}
