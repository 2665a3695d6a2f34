//! The policies that a process loads only once, at startup. Roles restart whenever an adapter or partner changes. Reloading
//! these files then would put a draft into force by accident, and an invalid one would stop settlement or supervision.

use std::sync::Arc;

use db::Store;
use errors::Fault;
use identity::{
    index::{IdentityKeys, StoreIndex},
    linkage::Model,
};
use settings::{Config, keys::Keys};
use settlement::policy::Policy;
use supervision::rule::{self, Rule};

/// The medical assistance policy, the supervision rules and the person matching model.
pub struct Policies {
    /// The medical assistance policy. If it is invalid, nothing new is settled.
    pub aid: Result<Arc<Policy>, Fault>,
    /// The supervision rules. If they are invalid, supervision is off.
    pub rules: Result<Arc<[Rule]>, Vec<Fault>>,
    /// The matching model of the person index.
    model: Model,
}

impl Policies {
    /// Loads the medical assistance policy, the supervision rules and the person matching model from the configured folders. An
    /// error in either of the first two is kept in its field and does not fail the call.
    ///
    /// # Errors
    /// The matching model is invalid. A hub cannot run without one.
    pub fn load(config: &Config) -> Result<Self, Fault> {
        Ok(Self {
            aid: Policy::load(&config.paths.policies.join("medical-aid.json")).map(Arc::new),
            rules: rule::load(&config.paths.rules).map(Arc::from),
            model: Model::of_hub(&config.paths.policies)?,
        })
    }

    /// Creates the person index, which matches records to persons, with the loaded matching model. No persons are loaded into
    /// it yet.
    ///
    /// # Errors
    /// The model does not fit the linking rules.
    pub fn index(&self, store: &Store, keys: &Keys) -> Result<StoreIndex, Fault> {
        StoreIndex::with_model(store.clone(), IdentityKeys::of(keys), &self.model)
    }
}
