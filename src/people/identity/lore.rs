//! How statements are read: rules, weights, and the statements that were read before.

use std::sync::Arc;

use moka::{policy::EvictionPolicy, sync::Cache};

use super::{
    IdentityKeys,
    link::{
        Engine, Model, Record, Rules, Weights, keys,
        value::{Kind, Value, hash},
        zeros,
    },
    number::Class,
    sound::Sound,
    standard::{Number, Said, Standard},
};
use base::{envelope::PersonKey, error::Fault};

/// Statements of the last batches, kept ready for comparison: about 10 MB when full. A statement never changes, so that an entry is
/// good whatever other routers do.
const CACHE: u64 = 8_000;
/// The purpose under which numbers are sealed.
pub(super) const NUMBER: &str = "number";
/// The purpose under which statements are sealed.
pub(super) const SAID: &str = "said";

/// What a sealed statement says.
pub(super) fn unseal(keys: &IdentityKeys, sealed: &str) -> Result<Said, store::Error> {
    let plain = keys.open(SAID, sealed)?;
    // The parser's text could quote the statement.
    serde_json::from_str(&plain).map_err(|_| store::Error::Failed("a statement of the person index is damaged".to_owned()))
}

/// A statement in the form in which it is compared.
pub(super) struct Statement {
    pub(super) id: String,
    pub(super) said: Arc<Said>,
    /// What is compared. It may move to another person as long as it gives no number that could be found again.
    pub(super) record: Arc<Record>,
    pub(super) found: Found,
    /// The number, if it may find a person.
    pub(super) number: Option<Number>,
    /// The term of the name and its hash in the store.
    pub(super) name: Option<(u64, i64)>,
}

/// What the hot index keeps of a statement.
pub(super) struct Found {
    /// Blocking keys.
    pub(super) keys: Vec<u64>,
    pub(super) sound: Sound,
    /// No number ties it to its person: it may turn out to be another's.
    pub(super) is_loose: bool,
    /// The term of its number, if that is valid and ends in 000.
    pub(super) uncut: Option<u64>,
}

impl Statement {
    /// Whether it gives the number of this hash.
    pub(super) fn gives(&self, hash: &str) -> bool {
        self.number.as_ref().is_some_and(|number| number.hash == hash)
    }

    /// The record as it is compared when its number is somebody else's.
    pub(super) fn without_number(&self, rules: &Rules) -> Record {
        self.record.without_number(rules.of_kind(Kind::Number))
    }
}

/// Rules, weights and keys of an index.
pub(super) struct Lore {
    pub(super) rules: Rules,
    pub(super) weights: Weights,
    pub(super) keys: IdentityKeys,
    /// The place of the field whose values are counted.
    pub(super) counted: Option<usize>,
    /// The place of the identity number.
    number: Option<usize>,
    read: Cache<String, Arc<Statement>>,
}

impl Lore {
    /// With the rules that are built in.
    pub(super) fn new(keys: IdentityKeys, model: &Model) -> Result<Self, Fault> {
        let rules = Rules::built_in()?;
        let weights = Weights::new(&rules, model)?;
        let counted = rules.fields.iter().position(|field| field.terms);
        let number = rules.of_kind(Kind::Number);
        let read = Cache::builder().max_capacity(CACHE).eviction_policy(EvictionPolicy::lru()).build();
        Ok(Self { rules, weights, keys, counted, number, read })
    }

    /// An engine that knows nobody yet.
    pub(super) fn engine(&self) -> Engine {
        let mut engine = Engine::new(self.rules.clone(), self.weights.clone());
        // A batch knows more of a dispute: every statement, and the system that made it.
        engine.settles_disputes = false;
        engine
    }

    /// What a query says.
    pub(super) fn of(&self, asked: &Standard) -> Arc<Statement> {
        self.statement(&asked.said_id, &asked.said)
    }

    /// What a record says that goes on speaking.
    pub(super) fn followed_by(&self, before: &Said, asked: &Standard) -> Arc<Statement> {
        let said = before.followed_by(&asked.said);
        self.statement(&said.id(&self.keys), &Arc::new(said))
    }

    /// What is said under this id.
    pub(super) fn statement(&self, id: &str, said: &Arc<Said>) -> Arc<Statement> {
        self.read.get_with_by_ref(id, || Arc::new(self.make(id, Arc::clone(said))))
    }

    /// A statement of the store. It is kept with its person, if at all.
    pub(super) fn open(&self, id: &str, sealed: &str) -> Result<Statement, store::Error> {
        Ok(self.make(id, Arc::new(self.unseal(sealed)?)))
    }

    /// How a statement of the store is found, and no more: a start reads all of them.
    pub(super) fn found(&self, sealed: &str) -> Result<Found, store::Error> {
        Ok(self.found_of(&self.record_of(&self.unseal(sealed)?)))
    }

    /// The words of a statement of the store: enough to see whether a record says anything new.
    pub(super) fn unseal(&self, sealed: &str) -> Result<Said, store::Error> {
        unseal(&self.keys, sealed)
    }

    /// A number that a person holds and no record gives any more, or none as well as it was given. An old one stays one: its check
    /// digit was computed.
    pub(super) fn held(&self, hash: &str, sealed: &str, is_old: bool) -> Result<Arc<Statement>, store::Error> {
        let id = format!("number:{is_old}:{hash}");
        let number = Some(self.keys.open(NUMBER, sealed)?);
        let mut made = self.make(&id, Arc::new(Said { number, ..Said::default() }));
        if is_old {
            if let Some(Some(Value::Number(number))) = self.number.map(|place| &mut Arc::make_mut(&mut made.record).values[place])
            {
                number.class = Class::Old;
            }
            made.number.iter_mut().for_each(|number| number.class = Class::Old);
        }
        Ok(Arc::new(made))
    }

    pub(super) fn seal(&self, said: &Said) -> Result<String, store::Error> {
        self.keys.seal(SAID, &serde_json::to_string(said).unwrap_or_default())
    }

    fn record_of(&self, said: &Said) -> Record {
        let texts: Vec<Option<String>> = self.rules.fields.iter().map(|field| said.get(&field.name).map(str::to_owned)).collect();
        Record::of(&self.rules, &texts)
    }

    fn found_of(&self, record: &Record) -> Found {
        let mut found = Vec::new();
        keys::keys(&self.rules.keys, record, &mut found);
        found.sort_unstable();
        found.dedup();
        let is_tied = |place: usize| record.values[place].as_ref().is_some_and(Value::is_good_number);
        let uncut = zeros::given(&self.rules, record).map(|number| number.term());
        Found { keys: found, sound: Sound::of(record), is_loose: !self.number.is_some_and(is_tied), uncut }
    }

    fn make(&self, id: &str, said: Arc<Said>) -> Statement {
        let mut record = self.record_of(&said);
        let number = self.number.and_then(|place| match &record.values[place] {
            Some(Value::Number(number)) if number.class.is_evidence() => {
                let text = number.text().to_owned();
                Some(Number { hash: self.keys.number_hash(&text), text, class: number.class })
            }
            _ => None,
        });
        if number.is_none() {
            record.id = movable(id);
        }
        let name = self.counted.and_then(|place| record.values[place].as_ref()).map(Value::term);
        Statement {
            id: id.to_owned(),
            name: name.map(|term| (term, self.stored("name", term))),
            found: self.found_of(&record),
            number,
            record: Arc::new(record),
            said,
        }
    }

    /// A plain hash of a name or telephone number is no secret.
    fn stored(&self, purpose: &str, key: u64) -> i64 {
        let hash = self.keys.hash(purpose.as_bytes(), &[&key.to_string()]);
        hash.first_chunk().map_or(0, |bytes| i64::from_be_bytes(*bytes))
    }

    /// The key of a person who is first seen in a record. It tells nothing about its person without the secret, and a
    /// batch that comes again after a crash makes the same.
    pub(super) fn person_key(&self, parts: &[&str]) -> PersonKey {
        PersonKey::new(uuid(self.keys.hash(b"person", parts)))
    }
}

/// The name of a statement for the engine.
pub(super) fn movable(id: &str) -> u64 {
    hash(id) | 1
}

/// The 128 bits in the form of a version 8 UUID (RFC 9562): made by its owner's own rule.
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
    fn a_person_key_is_a_uuid() {
        let lore = Lore::new(IdentityKeys::new([1; 32], [2; 32]), &Model::built_in().unwrap()).unwrap();
        let key = lore.person_key(&["r"]);
        assert_eq!((key.as_str().len(), &key.as_str()[14..15]), (36, "8"));
        assert_ne!(key, lore.person_key(&["s"]));
    }

    #[test]
    fn sealed_statements_open_as_they_were() {
        let lore = Lore::new(IdentityKeys::new([1; 32], [2; 32]), &Model::built_in().unwrap()).unwrap();
        let said = Said { name: Some("王喆".to_owned()), ..Said::default() };
        let sealed = lore.seal(&said).unwrap();
        assert!(!sealed.contains("王喆"));
        assert!(*lore.open("x", &sealed).unwrap().said == said);
        assert!(lore.open("y", "AAAA").is_err());
    }
}
