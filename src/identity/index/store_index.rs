//! [`StoreIndex`]: the database-backed person index.

mod resolve;

use std::sync::atomic::{AtomicBool, AtomicUsize};

use tokio::sync::{Mutex, OnceCell};

use super::{
    IdentityKeys,
    keys::{CHECK, WRONG_KEY},
    match_context::MatchContext,
    memory_index::MemoryIndex,
    timings::Timings,
};
use crate::linkage::Model;
use crate::repository;
use db::{Error, Store};
use errors::Fault;
use model::{event::PersonKey, opaque::Opaque};

/// The known plain text that is hashed and encrypted to recognise the keys.
const KEY_CHECK: &str = "civilhub person index";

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

    /// Returns the stored value named `name` that is used to verify the cryptographic keys. Stores `value` first if there is
    /// none.
    async fn get_or_store_check(&self, name: &str, value: String) -> Result<String, Error> {
        repository::insert_key_check(&self.store, name, value).await?;
        Ok(repository::key_check(&self.store, name).await?.unwrap_or_default())
    }

    /// Returns the key of the person into whom `key` was merged, or `key` itself if it was never merged or is unknown.
    ///
    /// # Errors
    /// The database failed.
    pub async fn current(&self, key: &PersonKey) -> Result<PersonKey, Error> {
        Ok(repository::redirect_target(&self.store, key).await?.unwrap_or_else(|| key.clone()))
    }
}
