//! Locality prefixes for ids ([`IdPrefix`]), which keep neighbouring records together in database indexes.
//!
//! With purely hashed ids, every row touches a different disk page, which must be read first once the table is large. File
//! rows and list numbers are consecutive, so with a prefix derived from them a batch writes only a few adjacent pages. A
//! prefix reveals only the relative position within a bucket of 4,096 neighbours.

use super::id::digest;
use crypto::fast_hex::hexed;

/// The scheme for record ids, recorded in the key file. A hub never changes it, because ids are kept for years.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum IdScheme {
    /// A hash alone, as in data format 1.
    #[default]
    Hashed,
    /// A locality prefix followed by a hash.
    Prefixed,
}

/// The number of consecutive records that share a bucket.
const BUCKET_SIZE: u64 = 4_096;
/// The length of a locality prefix in characters. `LENGTH` is that of the whole id.
const PREFIX_LENGTH: usize = 13;
const LENGTH: usize = PREFIX_LENGTH + 22;

/// The locality prefix of an id: the hash of a bucket and the position within it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IdPrefix(String);

impl IdPrefix {
    /// Derives an id prefix from the digits of a source record's `key`, so that consecutive keys get adjacent ids in database
    /// indexes. `list` names the series of keys, such as source and schema. A trailing `yyyymm`, as in payment numbers, is
    /// shared by many keys, so the digits before it decide the order.
    pub fn of_key(list: &[&str], key: &str) -> Self {
        let digits: Vec<u8> = key.bytes().filter(u8::is_ascii_digit).collect();
        let (number, month) = match digits.split_last_chunk::<6>() {
            Some((number, month)) if !number.is_empty() && is_month(*month) => (number, &month[..]),
            _ => (&digits[..], &[][..]),
        };
        let last = &number[number.len().saturating_sub(18)..];
        Self::new(list, month, last.iter().fold(0, |sum, digit| sum * 10 + u64::from(digit - b'0')))
    }

    /// Derives an id prefix from a row's origin, `<source>#<row>`, so that consecutive rows get adjacent ids. Returns `None` if
    /// the origin has no row number.
    pub fn of_row(origin: &str) -> Option<Self> {
        let (source, row) = origin.rsplit_once('#')?;
        Some(Self::new(&[source], &[], row.parse().ok()?))
    }

    fn new(list: &[&str], part: &[u8], number: u64) -> Self {
        let bucket = (number / BUCKET_SIZE).to_be_bytes();
        let bucket = digest(list.iter().map(|name| name.as_bytes()).chain([part, &bucket[..]]));
        Self(format!("{}{}-a{:03x}", letter(bucket[31]), &hexed(&bucket[..4])[..7], number % BUCKET_SIZE))
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

fn is_month(digits: [u8; 6]) -> bool {
    matches!(digits, [b'1', b'9', ..] | [b'2', b'0', ..]) && matches!(digits[4..], [b'0', b'1'..=b'9'] | [b'1', b'0'..=b'2'])
}

/// Returns the locality prefix of an id, if it has one: the leading part that keeps neighbouring records together in database
/// indexes.
pub(super) fn prefix_of(id: &str) -> Option<&str> {
    let bytes = id.as_bytes();
    let has_prefix = bytes.len() == LENGTH
        && [8, PREFIX_LENGTH, PREFIX_LENGTH + 11].iter().all(|index| bytes[*index] == b'-')
        && bytes[9] == b'a';
    if has_prefix { id.get(..PREFIX_LENGTH) } else { None }
}

/// Builds an id from `prefix` and two dash-separated groups of hex digits from `digest`. Each group starts with an alphabetic
/// character, so that no run of digits looks like a resident ID or phone number.
pub(super) fn grouped(prefix: &str, digest: &[u8; 32]) -> String {
    let (text, mut id) = (hexed(&digest[..9]), String::with_capacity(LENGTH));
    id.push_str(prefix);
    for (first, group) in [(digest[30], &text[..9]), (digest[31], &text[9..])] {
        id.extend(['-', letter(first)]);
        id.push_str(group);
    }
    id
}

fn letter(byte: u8) -> char {
    char::from(b'a' + byte % 6)
}

/// Returns whether a string has the format of the hub's hash-derived ids (event, occurrence or delivery), and so cannot contain
/// other data.
pub fn is_derived(text: &str) -> bool {
    let digits = |text: &str| text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
    match prefix_of(text) {
        Some(_) => text.split('-').all(digits),
        None => text.len() == 32 && digits(text),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::event::{ContentHash, DeliveryId, EventId, Occurrence, object_of, objects_of};

    fn bucket(prefix: &IdPrefix) -> &str {
        &prefix.as_str()[..8]
    }

    #[test]
    fn consecutive_keys_and_rows_share_a_bucket() {
        let of = |key: &str| IdPrefix::of_key(&["tekun", "person"], key);
        for (one, next) in
            [("JZ000120", "JZ000121"), ("22010000000096202607", "22010000000097202607"), ("7", "0008"), ("A-1-2", "A-1-3")]
        {
            assert_eq!(bucket(&of(one)), bucket(&of(next)), "{one}");
            assert!(of(one).as_str() < of(next).as_str(), "{one}");
        }
        for (one, other) in [("100", "9100"), ("96202607", "96202608"), ("1", "5000")] {
            assert_ne!(bucket(&of(one)), bucket(&of(other)), "{one}");
        }
        assert_ne!(of("1"), IdPrefix::of_key(&["tekun", "household"], "1"));
        assert_eq!(of("no digits"), of("none"));
        let row = |origin| IdPrefix::of_row(origin).unwrap();
        assert!(row("abcd#9").as_str() < row("abcd#10").as_str());
        assert_ne!(bucket(&row("abcd#9")), bucket(&row("abce#9")));
        for origin in ["2017-07-03 09:00:00/k1/00ff00ff", "x#gone/1", "", "a#"] {
            assert_eq!(IdPrefix::of_row(origin), None, "{origin}");
        }
    }

    #[test]
    fn ids_of_a_record_share_a_prefix_and_resemble_no_personal_number() {
        let content = ContentHash::of(&serde_json::json!(1));
        for number in 0..20_000 {
            let key = format!("{:08}", number * 7);
            let prefix = IdPrefix::of_key(&["secret", "person"], &key);
            let event = EventId::at(Some(&prefix), &"tekun".into(), "person", &key, &content, 7);
            let delivery = DeliveryId::derive(&Occurrence::derive(&event, "x"), &"bank".into());
            let object = object_of(event.as_str(), "/systems/tekun", "person/v1", &key);
            for id in [event.as_str(), delivery.as_str(), &object] {
                assert!(is_derived(id) && id.len() == LENGTH, "{id}");
                let digits: String = id.chars().filter(|c| *c != '-').collect();
                assert!(digits.split(|c: char| !c.is_ascii_digit()).all(|run| run.len() < 10), "{id}");
            }
            assert!(event.as_str().starts_with(prefix.as_str()) && delivery.as_str().starts_with(prefix.as_str()));
            assert_eq!(objects_of("/systems/tekun", "person/v1", &key)[1], object);
        }
    }

    /// Ids are kept for years. The values were computed independently with Python's hashlib.
    #[test]
    fn prefixed_id_format_is_stable() {
        let prefix = IdPrefix::of_key(&["secret", "person"], "JZ004321");
        assert_eq!(grouped(prefix.as_str(), &digest(["x"])), "e6413af1-a0e1-a028f0df5b-a8596fbcd1");
    }

    #[test]
    fn ids_derived_from_an_unprefixed_id_have_no_prefix() {
        let event = EventId::from("e09e9120ffc44b161d43fc757032d853");
        let occurrence = Occurrence::derive(&event, "file#1/0");
        assert_eq!((occurrence.as_str().len(), object_of(event.as_str(), "a", "b", "c").len()), (32, 32));
        for (text, derived) in [
            (event.as_str(), true),
            ("6fa459ea-ee8a-3ca4-894e-db77e160355e", false),
            ("220105198003150042", false),
            ("b0000000-a001-a000000000-a00000000X", false),
        ] {
            assert_eq!(is_derived(text), derived, "{text}");
        }
    }
}
