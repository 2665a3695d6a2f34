//! Detects JSON objects whose keys are data, as in `{"byName": {"李明": …}}`. Field names are printed and kept in samples, so
//! such keys must be removed.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use crate::sniff::persons::{has_person, is_person};
use model::china::{phone, resident_id::ResidentId};

/// The to-do note shown when such keys were found.
pub(super) const EMPTIED: &str = "a field whose keys are data, such as persons' names or numbers, is null or omitted in the samples: map it manually if \
     it is needed";
/// The length of the shortest ID number. Form builders use 13-digit field names, which stay below it.
const MIN_ID_DIGITS: usize = 15;
/// With fewer objects than this, a unique key may just be a rarely filled field.
const MIN_OBJECTS: usize = 5;

/// Returns whether the field name `name` is or contains a resident ID, bank card or mobile number.
pub(crate) fn has_number(name: &str) -> bool {
    let mut runs = name.split(|c: char| !c.is_ascii_digit());
    ResidentId::parse(name).is_ok()
        || phone::mobile(name).is_ok()
        || runs.any(|digits| (digits.len() >= MIN_ID_DIGITS && !is_serial(digits)) || phone::mobile(digits).is_ok())
}

/// Returns whether `pointer`, a path to a document's rows or row count, contains a person's name or an ID, card or mobile
/// number.
pub(crate) fn is_personal(pointer: &str) -> bool {
    has_person(pointer) || pointer.split('/').any(has_number)
}

/// Returns whether `digits`, taken from a field name, looks like a timestamp or a generated ID: it starts with `20`, or has 19
/// digits and starts with `1`. No ID number or bank card starts this way.
fn is_serial(digits: &str) -> bool {
    digits.starts_with("20") || (digits.len() == 19 && digits.starts_with('1'))
}

/// Returns whether the top-level JSON keys of `rows` are personal data and not field names. That is true if they contain ID or
/// phone numbers. It is also true if they all look like personal names and also vary between rows. Both signs are needed,
/// because 金额 (amount) starts like a name and rows may be of mixed kinds.
pub(super) fn are_keyed(rows: &[Value]) -> bool {
    let keys = KeyCounts::of(rows.iter());
    keys.have_numbers() || (keys.are_names() && keys.differ())
}

/// Replaces with null every nested JSON object in `rows` whose keys are data, such as persons' names or numbers, and not field
/// names. Returns whether any was replaced.
pub(crate) fn empty(rows: Vec<&mut Value>) -> bool {
    let mut fields = BTreeMap::<String, Vec<&mut Value>>::new();
    let max_objects = rows.len().max(2);
    for (name, value) in rows.into_iter().filter_map(Value::as_object_mut).flatten() {
        objects_of(value, fields.entry(name.clone()).or_default());
    }
    let mut found = false;
    for objects in fields.into_values() {
        let mut keys = KeyCounts::of(objects.iter().map(|object| &**object));
        // An array may hold several kinds of item. A key that most rows have in some item is not data.
        keys.objects = keys.objects.min(max_objects);
        if keys.have_numbers() || keys.are_names() || keys.differ() {
            for object in objects {
                *object = Value::Null;
            }
            found = true;
        } else {
            found |= empty(objects);
        }
    }
    found
}

/// Removes from the JSON `objects`, at any depth, the keys that look like personal names mixed in among field names. Returns
/// whether any was removed.
pub(crate) fn strip(objects: Vec<&mut Value>) -> bool {
    let data = data_among(&objects);
    let mut fields = BTreeMap::<String, Vec<&mut Value>>::new();
    for object in objects.into_iter().filter_map(Value::as_object_mut) {
        object.retain(|name, _| !data.contains(name));
        for (name, value) in object {
            objects_of(value, fields.entry(name.clone()).or_default());
        }
    }
    let mut found = !data.is_empty();
    for inner in fields.into_values() {
        found |= strip(inner);
    }
    found
}

/// Returns the keys of the JSON `objects` that are probably personal names and not field names. A key counts if it contains a
/// recognized name and occurs only once or in at most half of the objects.
///
/// Names in Latin letters and rare surnames are not recognized. So a key that occurs only once also counts if most objects have
/// such a key, or if it is not ASCII and other keys are recognized names.
fn data_among(objects: &[&mut Value]) -> BTreeSet<String> {
    let keys = KeyCounts::of(objects.iter().map(|object| &**object));
    let is_unique = |name: &String| keys.objects > 1 && keys.counts.get(name) == Some(&1);
    let with_unique =
        objects.iter().filter_map(|object| object.as_object()).filter(|fields| fields.keys().any(is_unique)).count();
    let mostly_unique = keys.objects >= MIN_OBJECTS && with_unique * 2 > keys.objects;
    let is_rare = |name: &String| keys.counts.get(name).is_some_and(|count| *count == 1 || count * 2 <= keys.objects);
    let is_named = |name: &String| is_rare(name) && has_person(name);
    let has_names = keys.counts.keys().any(is_named);
    let is_datum = |name: &&String| is_named(name) || is_unique(name) && (mostly_unique || has_names && !name.is_ascii());
    keys.counts.keys().filter(is_datum).cloned().collect()
}

/// Collects the value if it is an object, or the objects in it if it is an array.
fn objects_of<'a>(value: &'a mut Value, found: &mut Vec<&'a mut Value>) {
    if value.is_object() {
        found.push(value);
    } else if let Some(items) = value.as_array_mut() {
        for item in items {
            objects_of(item, found);
        }
    }
}

/// Key statistics for the objects at one path across all rows.
struct KeyCounts {
    /// The number of objects that have each key.
    counts: BTreeMap<String, usize>,
    /// The number of non-empty objects.
    objects: usize,
}

impl KeyCounts {
    fn of<'a>(values: impl Iterator<Item = &'a Value>) -> Self {
        let mut keys = Self { counts: BTreeMap::new(), objects: 0 };
        for fields in values.filter_map(Value::as_object).filter(|fields| !fields.is_empty()) {
            keys.objects += 1;
            for name in fields.keys() {
                *keys.counts.entry(name.clone()).or_default() += 1;
            }
        }
        keys
    }

    fn have_numbers(&self) -> bool {
        self.counts.keys().any(|name| has_number(name))
    }

    fn are_names(&self) -> bool {
        self.objects > 0 && self.counts.keys().all(|name| is_person(name))
    }

    /// Returns whether the counted JSON objects have mostly different keys: no key appears in more than half of them. Returns
    /// false if there are no objects.
    fn differ(&self) -> bool {
        self.objects > 0 && self.counts.values().all(|count| count * 2 <= self.objects)
    }
}
