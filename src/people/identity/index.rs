//! [`StoreIndex`]: the person index over the store.

mod resolve;

use std::sync::atomic::{AtomicBool, AtomicUsize};

use tokio::sync::{Mutex, OnceCell};

use super::{IdentityKeys, hot::Hot, keys::WRONG_KEY, link::Model, lore::Lore, timings::Timings};
use base::{envelope::PersonKey, error::Fault, opaque::Opaque};
use store::{Arg, Error, Row, Store};

/// The purpose under which the keys are checked.
pub(super) const CHECK: &str = "check";
/// What is sealed to recognise the keys.
const KEY_CHECK: &str = "civilhub person index";

const PUT_CHECK: &str = "INSERT INTO identity_key_check (name, sealed) SELECT $1, $2 WHERE 1 = 1 ON CONFLICT DO NOTHING";

/// Something that everybody who holds a key must hear: `person_key` took the place of `other_key`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IdentityEvent {
    pub id: String,
    pub kind: String,
    pub person_key: PersonKey,
    pub other_key: PersonKey,
    /// The record that showed it, or the decision.
    pub event_id: String,
    pub at: i64,
}

/// The oldest events that nobody has heard of yet.
pub const OUTBOX: &str =
    "SELECT id, kind, person_key, other_key, event_id, at FROM identity_event WHERE published = 0 ORDER BY at, id LIMIT $1";

impl IdentityEvent {
    /// A row of [`OUTBOX`].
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

/// The index: what each record says of its person, and who that is.
pub struct StoreIndex {
    pub(super) store: Store,
    pub(super) lore: Opaque<Lore>,
    /// Whoever decides has it alone; so the batches of one router do not wait for one another in the store.
    pub(super) hot: Opaque<Mutex<Hot>>,
    /// It is being made from the store.
    pub(super) is_preparing: AtomicBool,
    /// Its size after the last decision.
    pub(super) bytes: AtomicUsize,
    pub(super) keys_checked: OnceCell<()>,
    /// Where the time goes.
    pub timings: Timings,
}

impl StoreIndex {
    /// An index over migrated tables. Does not touch the store.
    ///
    /// # Errors
    /// Rules and model do not fit one another.
    pub fn new(store: Store, keys: IdentityKeys) -> Result<Self, Fault> {
        Self::with_model(store, keys, &Model::built_in()?)
    }

    /// The same with weights that were fitted to other records.
    ///
    /// # Errors
    /// The model does not fit the rules.
    pub fn with_model(store: Store, keys: IdentityKeys, model: &Model) -> Result<Self, Fault> {
        let lore = Opaque::new(Lore::new(keys, model)?);
        let hot = Opaque::new(Mutex::new(Hot::new(&lore.rules)));
        let (is_preparing, bytes) = Default::default();
        Ok(Self { store, lore, hot, is_preparing, bytes, keys_checked: OnceCell::new(), timings: Timings::default() })
    }

    /// Makes sure that the keys are those the index was made with; the first use of an empty index settles them.
    /// [`PersonIndex::resolve`](super::PersonIndex::resolve) does it by itself before anything else.
    ///
    /// # Errors
    /// They are others: going on would find nobody and make every person a second time.
    pub async fn check_keys(&self) -> Result<(), Error> {
        let hash = self.lore.keys.number_hash(KEY_CHECK);
        if self.settled("hmac", hash.clone()).await? != hash {
            let fault = Fault::new(WRONG_KEY, "the hub's keys are not those that the person index was made with");
            return Err(Error::Unfit(Box::new(fault.hint("use the key file with which the store was made"))));
        }
        self.settled("aes", self.lore.keys.seal(CHECK, KEY_CHECK)?).await?;
        let keys = &self.lore.keys;
        if keys.are_changing() { keys.begin_change(&self.store).await } else { keys.fit(&self.store).await }
    }

    /// The check value under `name`; `value` if there was none yet.
    async fn settled(&self, name: &str, value: String) -> Result<String, Error> {
        self.store.write(PUT_CHECK, &[Arg::from(name), Arg::Text(value)]).await?;
        let rows = self.store.read("SELECT sealed FROM identity_key_check WHERE name = $1", &[Arg::from(name)]).await?;
        Ok(rows.first().map(|row| row.text(0)).unwrap_or_default())
    }

    /// The key that counts today for a key that was given out at any time.
    ///
    /// # Errors
    /// The store failed.
    pub async fn current(&self, key: &PersonKey) -> Result<PersonKey, Error> {
        let sql = "SELECT new_key FROM person_redirect WHERE old_key = $1";
        let rows = self.store.read(sql, &[Arg::from(key.as_str())]).await?;
        Ok(rows.first().map_or_else(|| key.clone(), |row| row.text(0).into()))
    }
}
