//! The matching context of the index: rules, weights, keys and a cache of parsed statements. A statement is the set of
//! attributes that a record gives for a person.

use std::sync::{Arc, OnceLock};

use moka::{policy::EvictionPolicy, sync::Cache};

use super::{
    IdentityKeys,
    number::Class,
    sound::PhoneticDigest,
    standard::{NormalisedQuery, Number, RawAttributes},
};
use crate::linkage::{
    Engine, Model, Record, Rules, Weights, keys, trailing_zeros,
    value::{Kind, Value, hash},
};
use errors::Fault;
use model::{china::division, event::PersonKey};

/// Capacity of the parsed statement cache, about 10 MB when full. Statements are immutable, so other routers never invalidate
/// an entry.
const CACHE_CAPACITY: u64 = 8_000;
/// Encryption purpose of ID numbers.
pub(super) const NUMBER: &str = "number";
/// Encryption purpose of statements.
pub(super) const STATEMENT_PURPOSE: &str = "said";

/// Decrypts and deserialises a stored statement: the name, ID number and other attributes that a source record gives for a
/// person.
pub(super) fn unseal(keys: &IdentityKeys, sealed: &str) -> Result<RawAttributes, db::Error> {
    let plain = keys.open(STATEMENT_PURPOSE, sealed)?;
    // Do not include the parser's message, which could quote personal data.
    serde_json::from_str(&plain).map_err(|_| db::Error::Failed("a statement in the person index is corrupt".to_owned()))
}

/// A record's attributes of a person, parsed for comparison.
pub(super) struct Statement {
    pub(super) id: String,
    pub(super) attributes: Arc<RawAttributes>,
    /// The normalised record. It may move to another person as long as it has no ID number that counts as evidence.
    pub(super) record: Arc<Record>,
    pub(super) index_entry: IndexEntry,
    /// The ID number, if it counts as evidence.
    pub(super) number: Option<Number>,
    /// The name's term, and its keyed hash in the database.
    pub(super) name: Option<(u64, i64)>,
}

/// The part of a statement that the in-memory index keeps.
pub(super) struct IndexEntry {
    /// Blocking keys.
    pub(super) keys: Vec<u64>,
    pub(super) sound: PhoneticDigest,
    /// No ID number ties the statement to its person, so it may turn out to be someone else's.
    pub(super) is_movable: bool,
    /// The term of its ID number, if that is valid and ends in 000.
    pub(super) zero_number: Option<u64>,
}

impl Statement {
    /// Returns whether these record attributes contain the resident ID number with this hash.
    pub(super) fn gives(&self, hash: &str) -> bool {
        self.number.as_ref().is_some_and(|number| number.hash == hash)
    }

    /// Returns the normalised attributes without the ID number, for matching when that number belongs to someone else.
    pub(super) fn without_number(&self, rules: &Rules) -> Record {
        self.record.without_number(rules.of_kind(Kind::Number))
    }
}

/// The matching context of an index: rules, weights, cryptographic keys and the statement cache.
pub(super) struct MatchContext {
    pub(super) rules: Rules,
    pub(super) weights: Weights,
    pub(super) keys: IdentityKeys,
    fingerprint: OnceLock<String>,
    /// Index of the field whose term frequencies are counted.
    pub(super) counted_field: Option<usize>,
    /// Index of the ID number field.
    number: Option<usize>,
    cache: Cache<String, Arc<Statement>>,
}

impl MatchContext {
    /// Creates the context from the built-in rules and the given model.
    pub(super) fn new(keys: IdentityKeys, model: &Model) -> Result<Self, Fault> {
        let rules = Rules::built_in()?;
        let weights = Weights::new(&rules, model)?;
        let counted = rules.fields.iter().position(|field| field.terms);
        let number = rules.of_kind(Kind::Number);
        let cache = Cache::builder().max_capacity(CACHE_CAPACITY).eviction_policy(EvictionPolicy::lru()).build();
        Ok(Self { rules, weights, keys, fingerprint: OnceLock::new(), counted_field: counted, number, cache })
    }

    /// Returns a digest of the build, the model, the hashing key and the divisions that the operator added, which change how
    /// addresses are read. Snapshots and deltas with another fingerprint are ignored.
    pub(super) fn fingerprint(&self) -> &str {
        self.fingerprint.get_or_init(|| {
            // The blocking keys of a sample also reveal a change in the libraries that hash and transliterate.
            let sample = self.index_entry_of(&self.record_of(&RawAttributes {
                name: Some("曾乐乐".to_owned()),
                birth_date: Some("1970-01-01".to_owned()),
                ..RawAttributes::default()
            }));
            let added: Vec<_> = division::all().into_iter().filter(|division| division.kind == "added").collect();
            let parts = [env!("INDEX_SOURCE_DIGEST"), self.weights.version.as_str(), &format!("{:?} {added:?}", sample.keys)];
            hex::encode(&self.keys.hash(b"fingerprint", &parts)[..16])
        })
    }

    /// Creates an empty linking engine.
    pub(super) fn engine(&self) -> Engine {
        let mut engine = Engine::new(self.rules.clone(), self.weights.clone());
        // The batch settles disputes, because it knows every statement and its source system.
        engine.settles_disputes = false;
        engine
    }

    /// Returns the person attributes of a match query, parsed for comparison, from the cache if possible.
    pub(super) fn statement_of(&self, query: &NormalisedQuery) -> Arc<Statement> {
        self.statement(&query.statement_id, &query.attributes)
    }

    /// Overlays a match query's person attributes on `previous`, the attributes that the same source record had before, and
    /// returns the result parsed for comparison.
    pub(super) fn followed_by(&self, previous: &RawAttributes, query: &NormalisedQuery) -> Arc<Statement> {
        let attributes = previous.updated_with(&query.attributes);
        self.statement(&attributes.id(&self.keys), &Arc::new(attributes))
    }

    /// Returns `attributes` parsed for comparison. The result is cached under `id`, the keyed hash of the attributes.
    pub(super) fn statement(&self, id: &str, attributes: &Arc<RawAttributes>) -> Arc<Statement> {
        self.cache.get_with_by_ref(id, || Arc::new(self.make(id, Arc::clone(attributes))))
    }

    /// Decrypts a source record's stored person attributes and parses them for comparison. It bypasses the statement cache,
    /// because the result is cached with its person if at all.
    pub(super) fn open(&self, id: &str, sealed: &str) -> Result<Statement, db::Error> {
        Ok(self.make(id, Arc::new(self.unseal(sealed)?)))
    }

    /// Decrypts a source record's stored person attributes and computes only what the in-memory index keeps, such as blocking
    /// keys. Startup does this for every stored set of attributes.
    pub(super) fn open_index_entry(&self, sealed: &str) -> Result<IndexEntry, db::Error> {
        Ok(self.index_entry_of(&self.record_of(&self.unseal(sealed)?)))
    }

    /// Decrypts a source record's stored person attributes without parsing them for comparison, which is enough to detect an
    /// update.
    pub(super) fn unseal(&self, sealed: &str) -> Result<RawAttributes, db::Error> {
        unseal(&self.keys, sealed)
    }

    /// Builds parsed attributes that contain only the ID number encrypted in `sealed`. They represent a number that a person
    /// still holds although their source records now lack it or have a less reliable form.
    ///
    /// `is_old` marks a number converted from 15 digits, which is weaker evidence because its check digit was computed.
    pub(super) fn held_number_statement(&self, hash: &str, sealed: &str, is_old: bool) -> Result<Arc<Statement>, db::Error> {
        let id = format!("number:{is_old}:{hash}");
        let number = Some(self.keys.open(NUMBER, sealed)?);
        let mut statement = self.make(&id, Arc::new(RawAttributes { number, ..RawAttributes::default() }));
        if is_old {
            if let Some(Some(Value::Number(number))) =
                self.number.map(|field| &mut Arc::make_mut(&mut statement.record).values[field])
            {
                number.class = Class::Old;
            }
            statement.number.iter_mut().for_each(|number| number.class = Class::Old);
        }
        Ok(Arc::new(statement))
    }

    pub(super) fn seal(&self, attributes: &RawAttributes) -> Result<String, db::Error> {
        self.keys.seal(STATEMENT_PURPOSE, &serde_json::to_string(attributes).unwrap_or_default())
    }

    fn record_of(&self, attributes: &RawAttributes) -> Record {
        let texts: Vec<Option<String>> =
            self.rules.fields.iter().map(|field| attributes.get(&field.name).map(str::to_owned)).collect();
        Record::of(&self.rules, &texts)
    }

    fn index_entry_of(&self, record: &Record) -> IndexEntry {
        let mut blocking_keys = Vec::new();
        keys::keys(&self.rules.keys, record, &mut blocking_keys);
        blocking_keys.sort_unstable();
        blocking_keys.dedup();
        let is_tied = |field: usize| record.values[field].as_ref().is_some_and(Value::is_good_number);
        let zero_number = trailing_zeros::stated_number(&self.rules, record).map(|number| number.term());
        IndexEntry {
            keys: blocking_keys,
            sound: PhoneticDigest::of(record),
            is_movable: !self.number.is_some_and(is_tied),
            zero_number,
        }
    }

    fn make(&self, id: &str, attributes: Arc<RawAttributes>) -> Statement {
        let mut record = self.record_of(&attributes);
        let number = self.number.and_then(|field| match &record.values[field] {
            Some(Value::Number(number)) if number.class.is_evidence() => {
                let text = number.text().to_owned();
                Some(Number { hash: self.keys.number_hash(&text), text, class: number.class })
            }
            _ => None,
        });
        if number.is_none() {
            record.id = movable(id);
        }
        let name = self.counted_field.and_then(|field| record.values[field].as_ref()).map(Value::term);
        Statement {
            id: id.to_owned(),
            name: name.map(|term| (term, self.stored_term_hash("name", term))),
            index_entry: self.index_entry_of(&record),
            number,
            record: Arc::new(record),
            attributes,
        }
    }

    /// Turns `key`, the plain hash of a value such as a name, into a keyed hash that is safe to store. A plain hash of a name
    /// or phone number could be reversed.
    fn stored_term_hash(&self, purpose: &str, key: u64) -> i64 {
        let hash = self.keys.hash(purpose.as_bytes(), &[&key.to_string()]);
        hash.first_chunk().map_or(0, |bytes| i64::from_be_bytes(*bytes))
    }

    /// Derives a new person's public identifier (a UUID) from `parts`, which identify the source record in which they first
    /// appear. It reveals nothing without the secret, and a batch retried after a crash derives the same UUID.
    pub(super) fn person_key(&self, parts: &[&str]) -> PersonKey {
        PersonKey::new(uuid(self.keys.hash(b"person", parts)))
    }
}

/// Hashes the ID of a set of record attributes into a non-zero record ID for the linking engine. Non-zero tells the engine that
/// it may move the record to another person.
pub(super) fn movable(id: &str) -> u64 {
    hash(id) | 1
}

/// Formats the first 128 bits of a hash as a version 8 (custom) UUID, per RFC 9562.
pub(super) fn uuid(hash: [u8; 32]) -> String {
    let mut bytes: [u8; 16] = hash.first_chunk().copied().unwrap_or_default();
    bytes[6] = bytes[6] & 0x0f | 0x80;
    bytes[8] = bytes[8] & 0x3f | 0x80;
    let hex = hex::encode(bytes);
    format!("{}-{}-{}-{}-{}", &hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn person_key_is_a_uuid() {
        let context = MatchContext::new(IdentityKeys::new([1; 32], [2; 32]), &Model::built_in().unwrap()).unwrap();
        let key = context.person_key(&["r"]);
        assert_eq!((key.as_str().len(), &key.as_str()[14..15]), (36, "8"));
        assert_ne!(key, context.person_key(&["s"]));
    }

    #[test]
    fn encrypted_statement_round_trips() {
        let context = MatchContext::new(IdentityKeys::new([1; 32], [2; 32]), &Model::built_in().unwrap()).unwrap();
        let attributes = RawAttributes { name: Some("王喆".to_owned()), ..RawAttributes::default() };
        let sealed = context.seal(&attributes).unwrap();
        assert!(!sealed.contains("王喆"));
        assert!(*context.open("x", &sealed).unwrap().attributes == attributes);
        assert!(context.open("y", "AAAA").is_err());
    }
}
