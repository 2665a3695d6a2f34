//! Normalises a person query and derives its keyed hashes.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{
    PersonQuery,
    keys::IdentityKeys,
    number::{self, Class},
};
use crypto::fast_hex::hexed;
use model::event::{EventId, System};

/// A normalised ID number with its lookup hash and class.
#[derive(Clone)]
pub struct Number {
    pub text: String,
    pub hash: String,
    pub class: Class,
}

/// The attributes that a record gives for a person, as its source wrote them. Stored encrypted.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RawAttributes {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub number: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub birth_date: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sex: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub phone: Option<String>,
}

impl RawAttributes {
    /// The fields of a statement, as the matching rules name them.
    pub const FIELDS: [&'static str; 6] = ["name", "id_number", "birth_date", "sex", "address", "phone"];

    /// Returns the value of the attribute `field`, one of [`Self::FIELDS`]. Returns `None` if it is not set or the field name
    /// is unknown.
    pub fn get(&self, field: &str) -> Option<&str> {
        let value = match field {
            "name" => &self.name,
            "id_number" => &self.number,
            "birth_date" => &self.birth_date,
            "sex" => &self.sex,
            "address" => &self.address,
            "phone" => &self.phone,
            _ => &None,
        };
        value.as_deref()
    }

    pub(super) fn is_only_a_name(&self) -> bool {
        Self::FIELDS.iter().all(|field| *field == "name" || self.get(field).is_none())
    }

    /// Returns whether every attribute that is set in `other` has the same value in `self`. For example, a payment names its
    /// payee with fewer attributes than the register does.
    pub(super) fn covers(&self, other: &Self) -> bool {
        Self::FIELDS.iter().all(|field| other.get(field).is_none_or(|text| self.get(field) == Some(text)))
    }

    /// Returns these person attributes overlaid with the newer ones in `other`. Values missing from `other` are kept, except a
    /// birth date and sex that came from an ID number that `other` replaces.
    pub(super) fn updated_with(&self, other: &Self) -> Self {
        let is_outdated = self.is_outdated_by(other);
        let later = |mine: &Option<String>, theirs: &Option<String>| theirs.clone().or_else(|| mine.clone());
        let of_person =
            |mine: &Option<String>, theirs: &Option<String>| if is_outdated { theirs.clone() } else { later(mine, theirs) };
        Self {
            name: later(&self.name, &other.name),
            number: later(&self.number, &other.number),
            birth_date: of_person(&self.birth_date, &other.birth_date),
            sex: of_person(&self.sex, &other.sex),
            address: later(&self.address, &other.address),
            phone: later(&self.phone, &other.phone),
        }
    }

    /// Returns whether this birth date and sex must be dropped when the newer attributes `other` are applied, because they were
    /// derived from an ID number that `other` replaces. `other` must have the same name and no birth date.
    ///
    /// If they were kept, the new number would not count as evidence and would be stored without a review.
    fn is_outdated_by(&self, other: &Self) -> bool {
        let (Some(earlier), Some(later), Some(birth)) =
            (self.number.as_deref(), other.number.as_deref(), self.birth_date.as_deref())
        else {
            return false;
        };
        earlier != later
            && other.birth_date.is_none()
            && self.name == other.name
            && number::outdates_birth([earlier, later], birth)
    }

    /// Returns a keyed hash of all attributes. It is the ID under which this set of attributes (a statement) is stored.
    pub(super) fn id(&self, keys: &IdentityKeys) -> String {
        let parts: Vec<String> =
            Self::FIELDS.iter().map(|field| self.get(field).map_or(String::new(), |text| format!("={text}"))).collect();
        let parts: Vec<&str> = parts.iter().map(String::as_str).collect();
        hexed(&keys.hash(b"said", &parts)[..16])
    }
}

/// A normalised person query with its derived IDs.
#[derive(Clone)]
pub struct NormalisedQuery {
    pub system: System,
    /// The reference in storable form. It is replaced by a keyed hash if it could contain an ID or account number.
    pub reference: String,
    /// The record ID: a keyed hash of system and reference. Without a reference it hashes the event and the person's
    /// attributes, so that a redelivered record finds the same person.
    pub reference_id: String,
    pub has_reference: bool,
    /// The reference is only a position in a list.
    pub is_in_list: bool,
    /// The reference is a bank account, which does not identify the payee.
    pub is_account: bool,
    /// Keyed hash of system, reference and name. Several persons may share a reference such as an account or a family.
    pub named_id: String,
    /// The ID number that was given, of any class.
    pub number: Option<Number>,
    pub attributes: Arc<RawAttributes>,
    /// The statement ID: a keyed hash of `attributes`.
    pub statement_id: String,
    pub event: EventId,
}

impl NormalisedQuery {
    /// Normalises a query, classifies its ID number and derives its hashes.
    pub fn of(query: &PersonQuery, keys: &IdentityKeys) -> Self {
        let filled = |text: &Option<String>| text.as_deref().map(str::trim).filter(|text| !text.is_empty()).map(str::to_owned);
        let birth_date = filled(&query.birth_date);
        let number = filled(&query.number).map(|text| {
            let (text, class) = number::classify(&text, birth_date.as_deref(), query.name.as_deref());
            Number { hash: keys.number_hash(&text), text, class }
        });
        let named_id = keys.named_id(query.system.as_str(), query.reference.trim(), query.name.as_deref().unwrap_or_default());
        let attributes = RawAttributes {
            name: filled(&query.name),
            number: filled(&query.number),
            birth_date,
            sex: filled(&query.sex),
            address: filled(&query.address),
            phone: filled(&query.phone),
        };
        let reference = query.reference.trim();
        let (has_reference, is_in_list) = (!reference.is_empty(), is_list_position(reference));
        let is_account = reference.starts_with("account:");
        let reference_id = match has_reference {
            true => keys.reference_id(query.system.as_str(), reference),
            false => mention_id(query, number.as_ref(), &attributes, keys),
        };
        let reference = match (has_reference, may_hold_a_number(reference)) {
            (true, true) => format!("hash:{reference_id}"),
            (true, false) => reference.to_owned(),
            (false, _) => format!("event:{}", query.event),
        };
        let statement_id = attributes.id(keys);
        let (system, event) = (query.system.clone(), query.event.clone());
        Self {
            system,
            reference,
            reference_id,
            has_reference,
            is_in_list,
            is_account,
            named_id,
            number,
            attributes: Arc::new(attributes),
            statement_id,
            event,
        }
    }

    /// Returns the two IDs under which the source record may be stored: the hash of its key in the source system, and the hash
    /// of that key plus the person's name.
    pub fn ids(&self) -> [&str; 2] {
        [&self.reference_id, &self.named_id]
    }

    /// Returns the query's ID number, or `None` if it is missing or too unreliable to identify a person.
    pub fn evidence(&self) -> Option<&Number> {
        self.number.as_ref().filter(|number| number.class.is_evidence())
    }
}

/// Derives a source record ID for a person who appears in an event without a key from the source system. Two persons in one
/// event with equal attributes and no ID number get the same ID, because nothing distinguishes them.
fn mention_id(query: &PersonQuery, number: Option<&Number>, attributes: &RawAttributes, keys: &IdentityKeys) -> String {
    let text = |text: &Option<String>| text.clone().unwrap_or_default();
    let RawAttributes { name, birth_date, sex, phone, .. } = attributes;
    let number = number.map_or("", |number| &number.hash);
    let parts = [query.system.as_str(), query.event.as_str(), number, &text(name), &text(birth_date), &text(sex), &text(phone)];
    hexed(keys.hash(b"mention", &parts))
}

/// Returns whether a person's source reference is only a position in a list, such as `household:F1#/members/2/person_key`. The
/// router generates these for household members who have no key of their own.
fn is_list_position(reference: &str) -> bool {
    let is_index = |part: &str| part.parse::<usize>().is_ok();
    reference.rsplit_once("#/").is_some_and(|(_, pointer)| pointer.split('/').any(is_index))
}

/// Returns whether a string has 15 digits in a row, which could be an ID number or a bank card number.
fn may_hold_a_number(text: &str) -> bool {
    let mut run = 0;
    text.bytes().any(|byte| {
        run = if byte.is_ascii_digit() { run + 1 } else { 0 };
        run >= 15
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn query(reference: &str) -> PersonQuery {
        PersonQuery {
            system: "funeral".into(),
            reference: reference.to_owned(),
            name: Some(" 王 喆".to_owned()),
            number: Some(" ".to_owned()),
            birth_date: None,
            sex: None,
            address: None,
            phone: None,
            event: "e".into(),
        }
    }

    #[test]
    fn references_that_hold_a_number_are_hashed() {
        let keys = IdentityKeys::new([1; 32], [2; 32]);
        assert_eq!(NormalisedQuery::of(&query("family:F1"), &keys).reference, "family:F1");
        let hidden = NormalisedQuery::of(&query("id:220171197001010053"), &keys);
        assert!(hidden.reference.starts_with("hash:") && !hidden.reference.contains("220171"));
        let nameless = NormalisedQuery::of(&query(" "), &keys);
        assert!(!nameless.has_reference && nameless.reference == "event:e");
        assert!(hidden.number.is_none());
    }

    /// The birth date came from the wrong number. If it were kept, the corrected number would be classified as odd.
    #[test]
    fn birth_date_is_dropped_with_the_number_it_came_from() {
        let attributes = |number: &str, born: Option<&str>| RawAttributes {
            number: Some(number.to_owned()),
            birth_date: born.map(str::to_owned),
            ..RawAttributes::default()
        };
        for (born, number, stays) in [
            ("1970-01-01", "220171201001010108", true),
            ("1935-06-20", "220171201001010108", false),
            ("1935-06-20", "220171193506200065", true),
            ("1935-06-20", "220171201001010109", true),
        ] {
            let now = attributes("220171193506200081", Some(born)).updated_with(&attributes(number, None));
            assert!(now == attributes(number, stays.then_some(born)), "{born} {number}");
        }
    }

    #[test]
    fn statement_id_depends_on_all_attributes() {
        let keys = IdentityKeys::new([1; 32], [2; 32]);
        let attributes = |name: Option<&str>, phone: Option<&str>| RawAttributes {
            name: name.map(str::to_owned),
            phone: phone.map(str::to_owned),
            ..RawAttributes::default()
        };
        let id = attributes(Some("王喆"), None).id(&keys);
        assert_eq!(id, attributes(Some("王喆"), None).id(&keys));
        assert_ne!(id, attributes(Some("王喆"), Some("")).id(&keys));
        assert_ne!(attributes(Some("1"), None).id(&keys), attributes(None, Some("1")).id(&keys));
        let (full, part) = (attributes(Some("王喆"), Some("1")), attributes(Some("王喆"), None));
        assert!(full.covers(&part) && !part.covers(&full) && !full.covers(&attributes(Some("王哲"), None)));
        assert!(full.updated_with(&attributes(None, Some("2"))) == attributes(Some("王喆"), Some("2")));
    }
}
