//! The keys of one batch before they are stored: the ids of its records and rows, and the content of their deletions.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::damaged_keys::{Suspect, is_rounded, shape};
use errors::Fault;
use formats::jsonfile::{field, text_of};
use mapping::{Mapped, Row, data::RowData};
use model::{
    china::keyed_hash::KeyedHash,
    event::{
        Op,
        version::{Provenance, Version},
    },
};

/// The characters that replace one that was lost in transmission.
const REPLACEMENT_CHARS: [char; 2] = ['?', char::REPLACEMENT_CHARACTER];

/// The content of a key's future deletion. Stored encrypted.
#[derive(Serialize, Deserialize)]
pub struct Tombstone {
    pub dataset: String,
    pub key: String,
    pub division: String,
    pub partition: Option<String>,
    pub purpose: Option<String>,
    pub authorization: Option<String>,
    /// The record's fields that contain its key. Receivers use them to find their copy.
    pub record: Value,
    /// Whether its sequence is a counter of the source, which cannot be compared with a time.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_counted: bool,
}

/// The keys of one batch.
#[derive(Default)]
pub struct BatchKeys {
    /// The latest state of each key in the batch, by key id. One statement must not update a row twice.
    pub(super) states: BTreeMap<String, KeyState>,
    /// The ids of rows that exist but could not be mapped.
    pub(super) unmapped: Vec<String>,
    /// How many of the unmapped rows have a key.
    pub(super) rejected_count: i64,
    /// How many rows have no usable key. Like an unreadable row, each may be any of the vanished keys.
    pub(super) keyless: usize,
    /// Rows whose key may be damaged.
    pub(super) suspects: Vec<Suspect>,
    /// The shapes of the keys of valid rows.
    pub(super) shapes: BTreeSet<String>,
    pub(super) newest: Option<(i64, String)>,
    pub(super) oldest: Option<i64>,
}

pub(super) struct KeyState {
    pub(super) row: String,
    pub(super) version: Version,
    /// The index of its row in the batch, and of the record among that row's outputs.
    pub(super) output: (usize, usize),
    /// `None` if the source deleted the record.
    pub(super) tombstone: Option<Tombstone>,
}

impl BatchKeys {
    /// Adds the key and version of each upsert or delete in `outputs`, which were mapped from the row at `index`. A later full
    /// load uses them to find the records that have vanished. `key` names the source's key columns.
    pub fn mapped<'a>(
        &mut self,
        hash: &KeyedHash,
        key: &[String],
        (index, row): (usize, &Row),
        outputs: impl IntoIterator<Item = &'a (Mapped, Provenance)>,
    ) {
        let (data, row, mut outputs) = (&row.data, id_of_data(hash, key, &row.data), outputs.into_iter().peekable());
        if outputs.peek().is_some() {
            self.check_key(hash, key, data, &row);
        }
        for (output, provenance) in outputs.filter(|(output, _)| output.op != Op::Event) {
            let (id, version) = (key_id(hash, output), Version { source_time: output.sequence, provenance: *provenance });
            if self.states.get(&id).is_none_or(|previous| previous.version.source_time <= output.sequence) {
                let tombstone = (output.op == Op::Upsert).then(|| tombstone_of(output));
                self.states.insert(id, KeyState { row: row.clone(), version, output: (index, output.index), tombstone });
            }
            self.oldest = Some(self.oldest.unwrap_or(i64::MAX).min(output.sequence));
            if self.newest.as_ref().is_none_or(|(newest, _)| *newest < output.sequence) && !is_far_ahead(output) {
                self.newest = Some((output.sequence, output.occurred_at.clone()));
            }
        }
    }

    /// Checks the `key` columns of a successfully mapped row for damage: a number rounded to `2.2E+17`, or `?` for a lost
    /// character. Notes any damage in this batch, so that a full load does not delete the record stored under the correct key.
    /// `id` is the row's id.
    fn check_key(&mut self, hash: &KeyedHash, key: &[String], data: &RowData, id: &str) {
        let parts = match data.cells() {
            Some(_) => key.iter().map(|column| data.text(column).unwrap_or_default().trim().to_owned()).collect(),
            None => texts(key, data),
        };
        if parts.iter().any(|part| is_rounded(part)) {
            self.keyless += 1;
        } else if parts.iter().any(|part| part.contains(REPLACEMENT_CHARS)) {
            let candidates = candidate_ids(hash, key, data);
            self.unmapped.extend_from_slice(&candidates);
            self.suspects.push(Suspect { id: id.to_owned(), candidates, shape: None });
        } else {
            self.shapes.insert(shape(&parts));
        }
    }

    /// Notes a row that the mapping script rejected with `faults`, so that a full load does not delete the records that it
    /// produced earlier. Also queues its key for a later check, because a key that is not stored yet may be new or damaged.
    /// `key` names the key columns.
    pub fn rejected(&mut self, hash: &KeyedHash, key: &[String], data: &Value, faults: &[Fault]) {
        let first = self.unmapped.len();
        self.unmapped(hash, key, data);
        if is_keyless(key, data) {
            return;
        }
        // `meta` and `meta.no` overlap, and so do `no` and `no.#text`.
        let is_key = |column: &str| key.iter().any(|part| part.split('.').next() == column.split('.').next());
        let names_other_column = |fault: &Fault| fault.place.column.as_deref().is_some_and(|column| !is_key(column));
        let shape = faults.iter().all(names_other_column).then(|| shape(&texts(key, data)));
        self.suspects.push(Suspect { id: row_id(hash, key, data), candidates: self.unmapped[first..].to_vec(), shape });
    }

    /// Notes that a row exists in the source although it produced no records, so that a full load does not delete its earlier
    /// records. `key` names the source's key columns.
    pub fn unmapped(&mut self, hash: &KeyedHash, key: &[String], data: &Value) {
        // Row ids of format 1 are hashes of a key as it was spelled, without resolving nested fields. They cannot be converted,
        // so include those forms to find the stored keys.
        let mut ids = vec![
            id_of(hash, key.iter().map(|column| data.get(column).cloned())),
            id_of(hash, key.iter().map(|column| field(data, column).cloned())),
            row_id(hash, key, data),
        ];
        ids.dedup();
        ids.extend(candidate_ids(hash, key, data));
        self.unmapped.append(&mut ids);
        if is_keyless(key, data) {
            self.keyless += 1;
        } else {
            self.rejected_count += 1;
        }
    }
}

/// Returns whether a record is versioned by its time, and that time is more than 366 days ahead. Such a time must not become
/// the time of the record's full load, which would then delete the keys of later deltas.
fn is_far_ahead(output: &Mapped) -> bool {
    output.sequence > super::horizon() && output.is_ordered_by_time()
}

/// Returns the id under which a record's key is stored for detecting deletions: a keyed hash of its dataset and key.
fn key_id(hash: &KeyedHash, output: &Mapped) -> String {
    hash.hex(&format!("load\n{}\n{}", output.dataset, output.key))
}

fn row_id(hash: &KeyedHash, key: &[String], data: &Value) -> String {
    id_of(hash, key.iter().map(|column| part(data, column).map(normalize_key)))
}

/// Returns the value of the key column `column` in a row, or `None` if it is missing. For an XML element with attributes,
/// returns only its text, because a server may send a type attribute only some of the time.
fn part<'a>(data: &'a Value, column: &str) -> Option<&'a Value> {
    field(data, column).map(text_of)
}

/// Returns the row's value for each key column in `key` as trimmed text. A missing or null value gives an empty string.
fn texts(key: &[String], data: &Value) -> Vec<String> {
    let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), |text| text.trim().to_owned());
    key.iter().map(|column| part(data, column).filter(|value| !value.is_null()).map(text).unwrap_or_default()).collect()
}

/// Returns a row's id, the keyed hash of the normalized values of its `key` columns. It equals [`row_id`], but does not convert
/// a whole flat row to JSON.
fn id_of_data(hash: &KeyedHash, key: &[String], data: &RowData) -> String {
    match data.cells() {
        Some(_) => id_of(hash, key.iter().map(|column| data.text(column).map(|text| normalize_key(&Value::from(text))))),
        None => row_id(hash, key, data),
    }
}

/// Whether the row's `key` columns cannot identify it: all are empty, a value was rounded, or more than one character was lost,
/// which gives too many candidates to try.
fn is_keyless(key: &[String], data: &Value) -> bool {
    let is_blank = |value: &Value| match value {
        Value::String(text) => text.trim().is_empty(),
        Value::Object(members) => members.keys().all(|name| name.starts_with('@')),
        other => other.is_null(),
    };
    let has_rounded = texts(key, data).iter().any(|part| is_rounded(part));
    has_rounded || lost_char_count(key, data) > 1 || key.iter().all(|column| part(data, column).is_none_or(is_blank))
}

/// Counts the `?` and U+FFFD characters in a row's `key` columns, each of which stands for a character lost in transmission.
fn lost_char_count(key: &[String], data: &Value) -> usize {
    key.iter().filter_map(|column| part(data, column)?.as_str()).map(|text| text.matches(REPLACEMENT_CHARS).count()).sum()
}

/// Returns the row ids that a key may have had before it lost one character: `K?` gives the ids of `K0` to `K9` and `KA` to
/// `KZ`. Empty unless exactly one character was lost, because more would give too many.
///
/// A full load then spares only those rows from deletion. Keys are stored as hashes, so each candidate must be tried.
fn candidate_ids(hash: &KeyedHash, key: &[String], data: &Value) -> Vec<String> {
    if lost_char_count(key, data) != 1 {
        return Vec::new();
    }
    let with = |value: &Value, c: char| match value {
        Value::String(text) => normalize_key(&Value::String(text.replace(REPLACEMENT_CHARS, &c.to_string()))),
        other => normalize_key(other),
    };
    let id = |c: char| id_of(hash, key.iter().map(|column| part(data, column).map(|value| with(value, c))));
    ('0'..='9').chain('A'..='Z').map(id).collect()
}

/// Normalizes a key value, so that reformatting by an export or spreadsheet does not change it. Numbers become strings, and
/// strings are trimmed, uppercased and stripped of leading zeros. If two different keys become equal, rejecting one row only
/// postpones the deletion of the other.
fn normalize_key(value: &Value) -> Value {
    match value {
        Value::String(text) => Value::String(text.trim().trim_start_matches('0').to_ascii_uppercase()),
        Value::Number(number) => normalize_key(&Value::String(number.to_string())),
        other => other.clone(),
    }
}

/// Returns a row's id: the keyed hash of its key column `values`. A missing value counts as null.
fn id_of(hash: &KeyedHash, values: impl Iterator<Item = Option<Value>>) -> String {
    let values: Vec<Option<Value>> = values.collect();
    hash.hex(&format!("row\n{}", json!(values)))
}

/// Builds the deletion to publish if this record later vanishes from a full load: its key, its routing attributes and the
/// record fields that contain the key.
fn tombstone_of(output: &Mapped) -> Tombstone {
    let contains_key = |value: &Value| value.as_str().is_some_and(|text| !output.key.is_empty() && text.contains(&output.key));
    let fields = output.record.as_object().into_iter().flatten().filter(|(_, value)| contains_key(value));
    let record: Map<String, Value> = fields.map(|(name, value)| (name.clone(), value.clone())).collect();
    Tombstone {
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
    use mapping::data::{Cells, ColumnNames, PackedStrings};
    use model::clock;

    #[test]
    fn a_flat_row_has_the_id_of_its_json() {
        let names: ColumnNames = ["no", "a.b", "none", "twice", "twice"].map(str::to_owned).into_iter().collect();
        let mut texts = PackedStrings::default();
        [Some(" 07x"), Some(""), None, Some("1"), Some("2")].into_iter().for_each(|text| texts.push(text));
        let (hash, data) = (KeyedHash::new(b"key"), RowData::from(Cells::new(&names, texts)));
        let key = ["no", "a.b", "none", "twice", "no.within", "missing"].map(str::to_owned);
        assert_eq!(id_of_data(&hash, &key, &data), row_id(&hash, &key, &data));
    }

    /// One mistyped year must not become the time of all deletions of its file.
    #[test]
    fn far_future_record_does_not_date_its_file() {
        let (hash, mut batch_keys) = (KeyedHash::new(b"key"), BatchKeys::default());
        let (data, meta) = (json!({}).into(), mapping::data::empty_metadata());
        let row = Row { object: "GL".into(), origin: "f#1".into(), file: "f".into(), number: 1, data, meta };
        let mut newest_after = |day: &str, counter: Option<i64>| {
            let output = Mapped {
                dataset: "person".into(),
                version: 1,
                op: Op::Upsert,
                key: day.into(),
                division: "220105000000".into(),
                occurred_at: format!("{day}T00:00:00+08:00"),
                sequence: counter.or_else(|| clock::beginning_of(day)).unwrap(),
                partition: None,
                purpose: None,
                authorization: None,
                record: json!({}),
                quality: Vec::new(),
                index: 0,
            };
            batch_keys.mapped(&hash, &[], (0, &row), &[(output, Provenance::default())]);
            batch_keys.newest.as_ref().map(|(sequence, _)| *sequence)
        };
        assert_eq!(newest_after("2017-07-01", None), Some(1_498_838_400_000));
        assert_eq!(newest_after("2917-07-01", None), Some(1_498_838_400_000));
        assert_eq!(
            newest_after("2017-07-02", Some(20_170_702_000_000)),
            Some(20_170_702_000_000),
            "a counter may have any value"
        );
        assert_eq!(batch_keys.states.len(), 3, "its key is still recorded");
    }

    #[test]
    fn key_may_be_a_nested_field() {
        let (hash, key) = (KeyedHash::new(b"key"), ["meta.no".to_owned()]);
        let of = |values: &str| hash.hex(&format!("row\n{values}"));
        let row = json!({ "meta": { "no": 1 } });
        assert_eq!(row_id(&hash, &key, &row), of(r#"["1"]"#));
        assert_eq!(row_id(&hash, &key, &json!({ "meta.no": 2, "meta": { "no": 1 } })), of(r#"["2"]"#));
        let mut batch_keys = BatchKeys::default();
        batch_keys.unmapped(&hash, &key, &row);
        assert_eq!(batch_keys.unmapped, [of("[null]"), of("[1]"), of(r#"["1"]"#)], "the ids of format 1 are included");
    }

    /// Otherwise the row's record would be deleted.
    #[test]
    fn rejected_row_is_recognised_in_another_spelling() {
        let (hash, key) = (KeyedHash::new(b"key"), ["no".to_owned()]);
        let is_known = |before: Value, now: Value| {
            let mut batch_keys = BatchKeys::default();
            batch_keys.unmapped(&hash, &key, &json!({ "no": now }));
            batch_keys.unmapped.contains(&row_id(&hash, &key, &json!({ "no": before })))
        };
        for (before, now) in [("007", "7"), ("7", "007"), ("7", "7 "), ("7 ", "7"), ("7x", "7X"), ("k0", "K?"), ("07", "?7")] {
            assert!(is_known(json!(before), json!(now)), "{before}, {now}");
        }
        assert!(is_known(json!("007"), json!(7)));
        let typed = |text: &str| json!({ "@type": "xsd:string", "#text": text });
        assert!(is_known(json!("7"), typed("7")) && is_known(typed("007"), json!("7")) && is_known(typed("K0"), typed("K?")));
        assert!(!is_known(typed("7"), typed("8")));
        assert!(!is_known(json!("70"), json!("7")));
        assert!(!is_known(json!("L0"), json!("K?")) && !is_known(json!("K0"), json!("K1")), "other deletions do not wait");
    }

    #[test]
    fn partly_empty_key_is_still_a_key() {
        let key = ["no".to_owned(), "part".to_owned()];
        for row in [json!({}), json!({ "no": " ", "part": null }), json!({ "no": "K??", "part": 1 })] {
            assert!(is_keyless(&key, &row), "{row}");
        }
        for no in [json!({ "@type": "xsd:string" }), json!({ "@type": "xsd:string", "#text": "K??" })] {
            assert!(is_keyless(&key, &json!({ "no": no })), "{no}");
        }
        for row in [json!({ "no": 0 }), json!({ "no": "K1", "part": "" }), json!({ "no": "K?" })] {
            assert!(!is_keyless(&key, &row), "{row}");
        }
    }
}
