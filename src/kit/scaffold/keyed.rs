//! Objects of JSON whose keys are data, as in `{"byName": {"李明": …}}`. Names of fields are printed and kept in samples: these must not be.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use crate::sniff::persons::{has_person, is_person};
use base::domain::{phone, resident_id::ResidentId};

/// What is said where there were some.
pub(super) const EMPTIED: &str = "a field whose keys are data, such as names or numbers of persons, is null or left out in the samples: map it by hand if it is needed";
/// Digits of the shortest identity number; makers of forms name their fields by thirteen.
const LONG: usize = 15;
/// Among fewer objects, a key that no other has may as well be a field that is seldom filled.
const SEVERAL: usize = 5;

/// Whether a name is or holds the number of a person.
pub(crate) fn has_number(name: &str) -> bool {
    let mut runs = name.split(|c: char| !c.is_ascii_digit());
    ResidentId::parse(name).is_ok()
        || phone::mobile(name).is_ok()
        || runs.any(|digits| (digits.len() >= LONG && !is_serial(digits)) || phone::mobile(digits).is_ok())
}

/// Whether the way to the rows, or to their number, leads through the name or number of a person.
pub(crate) fn is_personal(pointer: &str) -> bool {
    has_person(pointer) || pointer.split('/').any(has_number)
}

/// A time or a drawn id, by which a form names a field: no identity number or bank card begins so.
fn is_serial(digits: &str) -> bool {
    digits.starts_with("20") || (digits.len() == 19 && digits.starts_with('1'))
}

/// Whether the rows themselves are such objects. One sign is not enough here: 金额 begins like a name, and kinds of rows may be mixed.
pub(super) fn are_keyed(rows: &[Value]) -> bool {
    let keys = Keys::of(rows.iter());
    keys.have_numbers() || (keys.are_names() && keys.differ())
}

/// Makes null of every such object within the rows; says whether there was one.
pub(crate) fn empty(rows: Vec<&mut Value>) -> bool {
    let mut fields = BTreeMap::<String, Vec<&mut Value>>::new();
    let most = rows.len().max(2);
    for (name, value) in rows.into_iter().filter_map(Value::as_object_mut).flatten() {
        objects_of(value, fields.entry(name.clone()).or_default());
    }
    let mut found = false;
    for objects in fields.into_values() {
        let mut keys = Keys::of(objects.iter().map(|object| &**object));
        // A list may have items of several kinds: a key that most rows have in some item is no datum.
        keys.objects = keys.objects.min(most);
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

/// Takes out the keys that are data and stand beside names of fields, at any depth; says whether there was one.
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

/// Names of persons that few of the objects have. Names in letters and rare surnames are known by their company: no other object has
/// them, and they stand among such names, or most objects have a key of their own.
fn data_among(objects: &[&mut Value]) -> BTreeSet<String> {
    let keys = Keys::of(objects.iter().map(|object| &**object));
    let is_own = |name: &String| keys.objects > 1 && keys.counts.get(name) == Some(&1);
    let with_own = objects.iter().filter_map(|object| object.as_object()).filter(|fields| fields.keys().any(is_own)).count();
    let are_apart = keys.objects >= SEVERAL && with_own * 2 > keys.objects;
    let is_rare = |name: &String| keys.counts.get(name).is_some_and(|count| *count == 1 || count * 2 <= keys.objects);
    let is_named = |name: &String| is_rare(name) && has_person(name);
    let has_names = keys.counts.keys().any(is_named);
    let is_datum = |name: &&String| is_named(name) || is_own(name) && (are_apart || has_names && !name.is_ascii());
    keys.counts.keys().filter(is_datum).cloned().collect()
}

/// The value if it is an object, or the objects in its lists.
fn objects_of<'a>(value: &'a mut Value, found: &mut Vec<&'a mut Value>) {
    if value.is_object() {
        found.push(value);
    } else if let Some(items) = value.as_array_mut() {
        for item in items {
            objects_of(item, found);
        }
    }
}

/// The keys of the objects at one place of all rows.
struct Keys {
    /// How many objects have each.
    counts: BTreeMap<String, usize>,
    /// Objects that have any.
    objects: usize,
}

impl Keys {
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

    /// None is in most of the objects.
    fn differ(&self) -> bool {
        self.objects > 0 && self.counts.values().all(|count| count * 2 <= self.objects)
    }
}
