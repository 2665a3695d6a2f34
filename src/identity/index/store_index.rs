//! [`StoreIndex`]: the database-backed person index.

mod resolve;

use std::sync::atomic::{AtomicBool, AtomicUsize};

use tokio::sync::{Mutex, OnceCell};

use super::{IdentityKeys, keys::WRONG_KEY, match_context::MatchContext, memory_index::MemoryIndex, timings::Timings};
use crate::linkage::Model;
use db::{Arg, Error, Row, Store};
use errors::Fault;
use model::{event::PersonKey, opaque::Opaque};

/// Encryption purpose of the key check value.
pub(super) const CHECK: &str = "check";
/// The known plain text that is hashed and encrypted to recognise the keys.
const KEY_CHECK: &str = "civilhub person index";

const PUT_CHECK: &str = "INSERT INTO identity_key_check (name, sealed) SELECT $1, $2 WHERE 1 = 1 ON CONFLICT DO NOTHING";

/// A merge or split from the outbox. Every receiver that holds an affected key must be notified of it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IdentityEvent {
    pub id: String,
    pub kind: String,
    pub person_key: PersonKey,
    pub other_key: PersonKey,
    /// ID of the triggering event or the manual decision.
    pub event_id: String,
    pub at: i64,
}

/// Selects the oldest unpublished merges and splits.
pub const OUTBOX: &str =
    "SELECT id, kind, person_key, other_key, event_id, at FROM identity_event WHERE published = 0 ORDER BY at, id LIMIT $1";

impl IdentityEvent {
    /// Reads a row of [`OUTBOX`].
    pub fn of(row: &Row) -> Self {
        Self {
            id: row.text(0),
            kind: row.text(1),
            person_key: row.text(2).into(),
            other_key: row.text(3).into(),
            event_id: row.text(4),
            at: row.int(5),
        }
    }
}

/// The master person index. It stores the attributes of each source record and the person that the record is linked to.
pub struct StoreIndex {
    pub(super) store: Store,
    pub(super) context: Opaque<MatchContext>,
    /// The in-memory index, locked for each decision so that one router's batches do not wait for each other in the database.
    pub(super) memory: Opaque<Mutex<MemoryIndex>>,
    /// The in-memory index is being built from the database.
    pub(super) is_preparing: AtomicBool,
    /// Size of the in-memory index in bytes, after the last decision.
    pub(super) bytes: AtomicUsize,
    pub(super) keys_checked: OnceCell<()>,
    /// Time spent in each phase of resolution.
    pub timings: Timings,
}

impl StoreIndex {
    /// Creates an index with the built-in matching model. The tables must be migrated. Does not access the database.
    ///
    /// # Errors
    /// The matching rules and the model are inconsistent.
    pub fn new(store: Store, keys: IdentityKeys) -> Result<Self, Fault> {
        Self::with_model(store, keys, &Model::built_in()?)
    }

    /// Creates an index with a custom matching model, whose weights were trained on other records.
    ///
    /// # Errors
    /// The model is inconsistent with the matching rules.
    pub fn with_model(store: Store, keys: IdentityKeys, model: &Model) -> Result<Self, Fault> {
        let context = Opaque::new(MatchContext::new(keys, model)?);
        let memory = Opaque::new(Mutex::new(MemoryIndex::new(&context.rules)));
        let (is_preparing, bytes) = Default::default();
        Ok(Self { store, context, memory, is_preparing, bytes, keys_checked: OnceCell::new(), timings: Timings::default() })
    }

    /// Verifies that the cryptographic keys are those that the index was created with. The first use of an empty index
    /// records them. [`PersonIndex::resolve`](super::PersonIndex::resolve) calls this automatically.
    ///
    /// # Errors
    /// The keys differ. Continuing would find nobody and duplicate every person.
    pub async fn check_keys(&self) -> Result<(), Error> {
        let hash = self.context.keys.number_hash(KEY_CHECK);
        if self.get_or_store_check("hmac", hash.clone()).await? != hash {
            let fault = Fault::new(WRONG_KEY, "the hub's keys differ from those that the person index was created with");
            return Err(Error::Incompatible(Box::new(fault.hint("use the key file that the database was created with"))));
        }
        self.get_or_store_check("aes", self.context.keys.seal(CHECK, KEY_CHECK)?).await?;
        let keys = &self.context.keys;
        if keys.is_rotating() { keys.begin_rotation(&self.store).await } else { keys.verify_against(&self.store).await }
    }

    /// Returns the stored check value `name`, first storing `value` if there is none.
    async fn get_or_store_check(&self, name: &str, value: String) -> Result<String, Error> {
        self.store.write(PUT_CHECK, &[Arg::from(name), Arg::Text(value)]).await?;
        let rows = self.store.read("SELECT sealed FROM identity_key_check WHERE name = $1", &[Arg::from(name)]).await?;
        Ok(rows.first().map(|row| row.text(0)).unwrap_or_default())
    }

    /// Returns the current key for any person key that was ever issued.
    ///
    /// # Errors
    /// The database failed.
    pub async fn current(&self, key: &PersonKey) -> Result<PersonKey, Error> {
        let sql = "SELECT new_key FROM person_redirect WHERE old_key = $1";
        let rows = self.store.read(sql, &[Arg::from(key.as_str())]).await?;
        Ok(rows.first().map_or_else(|| key.clone(), |row| row.text(0).into()))
    }
}
