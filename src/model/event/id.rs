//! Identifier newtypes, and the id derivations that make processing idempotent.
//!
//! Ids are derived from content and are never random, so that every stage can recognise a duplicate.

use std::{borrow::Cow, fmt, sync::Arc};

use serde::{Deserialize, Serialize};

use super::id_prefix::{IdPrefix, IdScheme, grouped, prefix_of};
use crypto::{
    fast_hex::hexed,
    sha::{framed, sha256},
};

macro_rules! text_id {
    ($($(#[$doc:meta])* $name:ident)*) => {$(
        $(#[$doc])*
        #[derive(Clone, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
        #[serde(transparent)]
        pub struct $name(Arc<str>);

        impl $name {
            pub fn new(text: impl Into<Arc<str>>) -> Self {
                Self(text.into())
            }

            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }

        impl From<&str> for $name {
            fn from(text: &str) -> Self {
                Self::new(text)
            }
        }

        impl From<String> for $name {
            fn from(text: String) -> Self {
                Self::new(text)
            }
        }
    )*};
}

text_id! {
    /// The CloudEvents `id`: a hash of system, object, key, content and sequence, with or without a locality prefix.
    EventId
    /// The id of a delivery, derived from the occurrence and the subscription. It stays the same across retries.
    DeliveryId
    /// One appearance of a record at its source: the event id plus its origin (file and row, or watermark and key). A
    /// republished record keeps its occurrence. A row that the source really sent twice has two.
    Occurrence
    /// SHA-256 of the canonical JSON of a record, 64 hex digits.
    ContentHash
    /// The key that orders the records of one citizen or case: equal keys go to the same partition. Never personal data.
    PartitionKey
    /// Slug of one of the business systems, e.g. `urban-dibao`.
    System
    /// Name of a canonical dataset, e.g. `assistance-payment`.
    Dataset
    /// One receiver of one dataset's deliveries; names its queue `deliver.<subscription>`.
    SubscriptionId
    /// The key of a citizen in the master person index (a UUID). Its meaning never changes.
    PersonKey
}

/// SHA-256 over the parts, each preceded by its length so that parts cannot run together.
pub fn digest<P: AsRef<[u8]>>(parts: impl IntoIterator<Item = P>) -> [u8; 32] {
    sha256(&framed(&[], parts))
}

/// Hashes the parts into an id: the first 16 bytes of [`digest`] in hex, or `prefix` followed by part of the digest. The prefix
/// keeps neighbouring records together in database indexes.
fn derive_at(prefix: Option<&str>, parts: &[&[u8]]) -> String {
    let digest = digest(parts);
    prefix.map_or_else(|| unlike_numbers(&digest[..16]), |prefix| grouped(prefix, &digest))
}

/// Hex-encodes a digest so that it cannot be mistaken for a resident ID number. While the hex has 15 consecutive decimal digits
/// (one id in 150), the digest is hashed again and truncated to the same length.
///
/// Ids appear in logs, lists and queues, where such runs of digits are redacted or raise an alert.
pub fn unlike_numbers(digest: &[u8]) -> String {
    let text = hexed(digest);
    if text.as_bytes().split(|byte| !byte.is_ascii_digit()).all(|run| run.len() < 15) {
        return text;
    }
    unlike_numbers(&sha256(digest)[..digest.len().min(32)])
}

/// Formats runs of 15 or more digits in a source key in groups of four. This is easier to read, and scans for ID numbers do
/// not match it. [`without_groups`] is the inverse.
pub fn in_groups(key: &str) -> String {
    let mut out = String::with_capacity(key.len() + key.len() / 4);
    let mut rest = key;
    while let Some(start) = rest.find(|c: char| c.is_ascii_digit()) {
        let digits = rest[start..].find(|c: char| !c.is_ascii_digit()).unwrap_or(rest.len() - start);
        let (before, run) = rest[..start + digits].split_at(start);
        out.push_str(before);
        for (index, digit) in run.chars().enumerate() {
            if index > 0 && index % 4 == 0 && digits >= 15 {
                out.push(' ');
            }
            out.push(digit);
        }
        rest = &rest[start + digits..];
    }
    out + rest
}

/// Removes the spaces that [`in_groups`] inserted. Other spaces, such as between a date and a time, are part of the key and
/// are kept, unless they look exactly like the grouping.
pub fn without_groups(key: &str) -> String {
    let mut out = String::with_capacity(key.len());
    let mut rest = key;
    while let Some(start) = rest.find(|c: char| c.is_ascii_digit()) {
        let (before, number) = rest.split_at(start);
        let (run, after) = number.split_at(end_of_groups(number));
        out.push_str(before);
        if run.bytes().filter(u8::is_ascii_digit).count() >= 15 {
            out.extend(run.split(' '));
        } else {
            out.push_str(run);
        }
        rest = after;
    }
    out + rest
}

/// Returns the byte offset at which the leading number ends. The number continues across spaces while it is in groups of
/// four.
fn end_of_groups(text: &str) -> usize {
    let digits = |from: usize| text.bytes().skip(from).take_while(u8::is_ascii_digit).count();
    let mut last = 0;
    while digits(last) == 4 && text.as_bytes().get(last + 4) == Some(&b' ') && (1..=4).contains(&digits(last + 5)) {
        last += 5;
    }
    last + digits(last)
}

impl EventId {
    /// Derives an event id, so that the same version of a source record always has the same id. `sequence`, the record's
    /// version number, is included because a state that returns (suspended, paid, suspended again) is a new change.
    pub fn derive(system: &System, object: &str, key: &str, content: &ContentHash, sequence: i64) -> Self {
        Self::at(None, system, object, key, content, sequence)
    }

    /// Derives an event id like [`Self::derive`], starting with `prefix` if given. The prefix keeps neighbouring records
    /// together in database indexes.
    pub fn at(prefix: Option<&IdPrefix>, system: &System, object: &str, key: &str, content: &ContentHash, sequence: i64) -> Self {
        let sequence = sequence.to_be_bytes();
        let (system, content) = (system.as_str().as_bytes(), content.as_str().as_bytes());
        let parts: [&[u8]; 6] = [b"event", system, object.as_bytes(), key.as_bytes(), content, &sequence];
        Self::new(derive_at(prefix.map(IdPrefix::as_str), &parts))
    }

    /// Derives the id of the delete event that withdraws a record from the partner `receiver`. `self` is the event that caused
    /// the withdrawal, and `occurrence` identifies that appearance of it at the source. The id keeps this event's prefix, so
    /// that it sorts with the record's other ids in database indexes.
    #[must_use]
    pub fn withdrawal(&self, occurrence: &str, receiver: &str) -> Self {
        Self::new(Occurrence::derive(self, &format!("withdrawal/{occurrence}/{receiver}")).as_str())
    }
}

impl DeliveryId {
    /// Derives a delivery id from the subscription and the `occurrence`, which identifies one appearance of a record at its
    /// source.
    ///
    /// The event id would not do. If a record changes from A to B and back within one source clock tick, both As have the same
    /// event id, but the second is not a duplicate.
    pub fn derive(occurrence: &Occurrence, subscription: &SubscriptionId) -> Self {
        let parts: [&[u8]; 3] = [b"delivery", occurrence.as_str().as_bytes(), subscription.as_str().as_bytes()];
        Self::new(derive_at(prefix_of(occurrence.as_str()), &parts))
    }

    /// Returns the id's locality prefix, which keeps the deliveries of neighbouring source rows together in database indexes.
    /// Returns `None` if the hub's ids have no prefixes.
    pub fn prefix(&self) -> Option<&str> {
        prefix_of(self.as_str())
    }
}

impl Occurrence {
    pub fn derive(event: &EventId, origin: &str) -> Self {
        Self::new(derive_at(prefix_of(event.as_str()), &[b"occurrence", event.as_str().as_bytes(), origin.as_bytes()]))
    }

    /// Derives the id of one appearance of `event` at `origin`, its location in the source, like [`Self::derive`]. The id
    /// starts with `prefix` instead of the event id's prefix, so that neighbouring rows of a file get adjacent ids.
    pub fn at(prefix: &IdPrefix, event: &EventId, origin: &str) -> Self {
        Self::new(derive_at(Some(prefix.as_str()), &[b"occurrence", event.as_str().as_bytes(), origin.as_bytes()]))
    }
}

impl ContentHash {
    /// Hash of canonical JSON. `serde_json` maps are ordered by key here, so serialisation is canonical.
    pub fn of(record: &serde_json::Value) -> Self {
        Self::new(hexed(sha256(&bytes_of(record))))
    }
}

/// Serializes a value to JSON, in a buffer preallocated for a typical event.
pub fn bytes_of(value: &impl Serialize) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(1_536);
    // Serialising strings, numbers and maps with string keys into memory has no failing case.
    let _ = serde_json::to_writer(&mut bytes, value);
    bytes
}

/// Derives the id that all versions of a source record share, and under which its latest version is stored. The inputs are
/// `source` (`/systems/<slug>`), the schema name and the record key `subject`.
///
/// `event`, the id of any event about the record, selects only the format: the result has an index locality prefix if `event`
/// has one.
pub fn object_of(event: &str, source: &str, dataschema: &str, subject: &str) -> String {
    object_by(if prefix_of(event).is_some() { IdScheme::Prefixed } else { IdScheme::Hashed }, source, dataschema, subject)
}

/// Returns version 1 of a schema name: `person/v1` for `person/v2`.
pub fn first_version(dataschema: &str) -> Cow<'_, str> {
    let is_later = |last: &str| last != "v1" && last.strip_prefix('v').is_some_and(|major| major.parse::<u32>().is_ok());
    match dataschema.rsplit_once('/') {
        Some((dataset, last)) if is_later(last) => Cow::Owned(format!("{dataset}/v1")),
        _ => Cow::Borrowed(dataschema),
    }
}

fn object_by(ids: IdScheme, source: &str, dataschema: &str, subject: &str) -> String {
    let digest = digest([source, dataschema, subject]);
    match ids {
        IdScheme::Hashed => hexed(&digest[..16]),
        IdScheme::Prefixed => grouped(IdPrefix::of_key(&[source, dataschema], subject).as_str(), &digest),
    }
}

/// Returns both ids under which a source record may be stored, first the plain hash and then the prefixed form. For callers
/// that have no event about it to show which scheme the hub uses.
pub fn objects_of(source: &str, dataschema: &str, subject: &str) -> [String; 2] {
    [IdScheme::Hashed, IdScheme::Prefixed].map(|ids| object_by(ids, source, dataschema, subject))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn no_id_looks_like_an_identity_number() {
        let looks_like_number = |text: &str| text.split(|c: char| !c.is_ascii_digit()).any(|run| run.len() >= 15);
        let plain = (0..20_000_u32).filter(|n| looks_like_number(&hex::encode(&sha256(&n.to_be_bytes())[..16]))).count();
        assert!(plain > 50, "plain hashes must often look like one by chance: {plain}");
        for n in 0..20_000 {
            let id = derive_at(None, &[b"test", n.to_string().as_bytes()]);
            assert!(id.len() == 32 && !looks_like_number(&id), "{id}");
        }
        assert_eq!(unlike_numbers(&[0xab; 16]), "ab".repeat(16));
        assert!(!looks_like_number(&unlike_numbers(&[0x11; 32])));
    }

    /// Ids are kept for years, and a changed derivation would make every record new. The values were computed independently with
    /// Python's hashlib.
    #[test]
    fn id_derivation_is_stable() {
        let content = ContentHash::of(&json!({ "b": [1, "张伟"], "a": null }));
        assert_eq!(content.as_str(), "c81080b9249910e8ff785fa89a39a7369570aeb9483a4d5f15d5cb6bba1b8dd9");
        let event = EventId::derive(&"tekun".into(), "person", "k1", &content, 7);
        assert_eq!(event.as_str(), "e09e9120ffc44b161d43fc757032d853");
        let occurrence = Occurrence::derive(&event, "file#1/0");
        assert_eq!(occurrence.as_str(), "5b7294ad542c399b3bdc07b0dc19f5ac");
        assert_eq!(DeliveryId::derive(&occurrence, &"bank-jlbank".into()).as_str(), "968559d541da40220cb1376416aa68c1");
    }

    #[test]
    fn id_depends_on_the_boundaries_between_parts() {
        let content = ContentHash::of(&json!(1));
        let id = |system: &str, object: &str, key: &str| EventId::derive(&system.into(), object, key, &content, 7);
        assert_ne!(id("a", "bc", "d"), id("ab", "c", "d"));
        assert_ne!(id("a", "b", "cd"), id("a", "bc", "d"));
        assert_ne!(Occurrence::derive(&id("a", "b", "c"), ""), Occurrence::derive(&id("a", "b", ""), "c"));
    }

    #[test]
    fn content_hash_ignores_member_order() {
        let (one, other): (serde_json::Value, serde_json::Value) = (
            serde_json::from_str(r#"{"a":1,"b":{"d":2,"c":3}}"#).unwrap(),
            serde_json::from_str(r#"{"b":{"c":3,"d":2},"a":1}"#).unwrap(),
        );
        assert_eq!(ContentHash::of(&one), ContentHash::of(&other));
        assert_ne!(ContentHash::of(&json!("1")), ContentHash::of(&json!(1)));
    }
    #[test]
    fn long_keys_are_written_in_groups() {
        for (key, shown) in [
            ("JZ22060520261030000359", "JZ2206 0520 2610 3000 0359"),
            ("2224010000000096202607", "2224 0100 0000 0096 2026 07"),
            ("SL220605-20261030000359", "SL220605-20261030000359"),
            ("户 12 a3", "户 12 a3"),
            ("", ""),
        ] {
            assert_eq!(in_groups(key), shown);
            assert_eq!(in_groups(shown), shown);
            assert_eq!(without_groups(shown), key);
        }
    }

    /// Otherwise a lookup by such a key would find no record.
    #[test]
    fn without_groups_keeps_spaces_that_belong_to_the_key() {
        for key in ["L7-2017-07-03 09:00:00", "2017 0012", "12 34 a 5", "户 07 222401000000009 09", "2017 1234 5678 90 "] {
            assert_eq!(without_groups(&in_groups(key)), key);
        }
    }
}
