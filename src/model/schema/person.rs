//! The schema keyword `x-person`, which marks where a record refers to a person.

use serde::Deserialize;
use serde_json::{Map, Value};

use crate::event::PersonKey;
use errors::Code;

/// `x-person` names a field that its object does not have.
pub const NO_SUCH_FIELD: Code = Code::new(4008);

/// One kind of person reference of a dataset, e.g. the payee of a payment or each member of a household.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PersonSlot {
    /// Pattern of the objects that refer to a person: empty for the record itself, `/members/*` for list items.
    pub object: String,
    /// Names of the fields inside that object.
    pub fields: PersonFields,
}

/// The field names given in `x-person`. Only `key` is required.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PersonFields {
    pub name: Option<String>,
    pub number: Option<String>,
    pub birth_date: Option<String>,
    pub sex: Option<String>,
    pub address: Option<String>,
    pub phone: Option<String>,
    /// The system's own stable id of the person.
    #[serde(rename = "ref")]
    pub reference: Option<String>,
    /// The field that receives the person key (the person's id in the master person index).
    pub key: String,
}

/// The person attributes found in one object. Blank strings count as missing.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct PersonAttributes<'a> {
    pub name: Option<&'a str>,
    pub number: Option<&'a str>,
    pub birth_date: Option<&'a str>,
    pub sex: Option<&'a str>,
    pub address: Option<&'a str>,
    pub phone: Option<&'a str>,
    pub reference: Option<&'a str>,
}

impl PersonAttributes<'_> {
    /// Returns whether these attributes name a person at all: by name, resident ID number or the source system's reference. An
    /// optional person, such as an agent, may be absent.
    pub fn is_present(&self) -> bool {
        self.name.is_some() || self.number.is_some() || self.reference.is_some()
    }
}

impl PersonSlot {
    /// Parses `stated`, the value of an `x-person` schema keyword, which says which fields of an object describe a person.
    /// Returns one reference per person. `object` is the JSON pointer pattern of the objects that the keyword applies to. The
    /// meta-schema has already checked the syntax.
    pub(super) fn of(object: &str, stated: &Value) -> Vec<Self> {
        let list = stated.as_array().cloned().unwrap_or_else(|| vec![stated.clone()]);
        let fields = list.into_iter().filter_map(|fields| serde_json::from_value(fields).ok());
        fields.map(|fields| Self { object: object.to_owned(), fields }).collect()
    }

    /// Returns every JSON object in `record` that holds this kind of person reference, such as each household member, with its
    /// JSON pointer.
    pub fn each<'a>(&self, record: &'a Value) -> Vec<(String, &'a Map<String, Value>)> {
        let mut found = vec![(String::new(), record)];
        for segment in self.object.split('/').skip(1) {
            found = step(found, segment);
        }
        found.into_iter().filter_map(|(pointer, value)| Some((pointer, value.as_object()?))).collect()
    }

    /// Extracts a person's name, resident ID number and other attributes from `object`, one JSON object of a record.
    pub fn stated<'a>(&self, object: &'a Map<String, Value>) -> PersonAttributes<'a> {
        let text = |field: &Option<String>| text_of(object, field.as_deref()?);
        let PersonFields { name, number, birth_date, sex, address, phone, reference, .. } = &self.fields;
        PersonAttributes {
            name: text(name),
            number: text(number),
            birth_date: text(birth_date),
            sex: text(sex),
            address: text(address),
            phone: text(phone),
            reference: text(reference),
        }
    }

    /// Returns the person key (the person's id in the master person index) that this JSON object of a record already carries,
    /// if any.
    pub fn key<'a>(&self, object: &'a Map<String, Value>) -> Option<&'a str> {
        text_of(object, &self.fields.key)
    }

    /// Writes a person's id in the master person index into the JSON object of `record` at `pointer`, as returned by
    /// [`Self::each`]. Returns `false` if there is no such object.
    pub fn set_key(&self, record: &mut Value, pointer: &str, key: &PersonKey) -> bool {
        let Some(object) = record.pointer_mut(pointer).and_then(Value::as_object_mut) else { return false };
        object.insert(self.fields.key.clone(), Value::from(key.as_str()));
        true
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &String> {
        let PersonFields { name, number, birth_date, sex, address, phone, reference, key } = &self.fields;
        [name, number, birth_date, sex, address, phone, reference].into_iter().flatten().chain([key])
    }
}

fn text_of<'a>(object: &'a Map<String, Value>, field: &str) -> Option<&'a str> {
    object.get(field).and_then(Value::as_str).filter(|text| !text.trim().is_empty())
}

fn step<'a>(found: Vec<(String, &'a Value)>, segment: &str) -> Vec<(String, &'a Value)> {
    let mut next = Vec::new();
    for (pointer, value) in found {
        match (segment, value) {
            ("*", Value::Array(items)) => next.extend(items.iter().enumerate().map(|(n, item)| (format!("{pointer}/{n}"), item))),
            (name, Value::Object(fields)) => next.extend(fields.get(name).map(|value| (format!("{pointer}/{name}"), value))),
            _ => {}
        }
    }
    next
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn slot(object: &str) -> PersonSlot {
        let fields = json!({"name": "name", "number": "id_number", "ref": "ref", "key": "person_key"});
        PersonSlot { object: object.to_owned(), fields: serde_json::from_value(fields).unwrap() }
    }

    #[test]
    fn finds_every_object_and_sets_its_key() {
        let mut record = json!({"members": [{"name": "甲"}, {"name": " ", "id_number": null}], "name": "户"});
        let slot = slot("/members/*");
        let found = slot.each(&record);
        assert_eq!(found.iter().map(|(pointer, _)| pointer.as_str()).collect::<Vec<_>>(), ["/members/0", "/members/1"]);
        assert_eq!(slot.stated(found[0].1).name, Some("甲"));
        assert!(!slot.stated(found[1].1).is_present());
        assert!(slot.set_key(&mut record, "/members/1", &PersonKey::from("k")));
        assert_eq!(record["members"][1]["person_key"], "k");
        assert!(!slot.set_key(&mut record, "/members/2", &PersonKey::from("k")));
    }

    #[test]
    fn each_finds_the_record_itself_and_skips_absent_objects() {
        assert_eq!(slot("").each(&json!({"name": "甲"}))[0].0, "");
        assert!(slot("").each(&json!([])).is_empty());
        assert!(slot("/agent").each(&json!({"name": "甲"})).is_empty());
    }
}
