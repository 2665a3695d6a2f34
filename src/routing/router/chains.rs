//! The ledger chains of a router worker.
//!
//! Each partition has its own chain, `router.<partition>`, whichever process routes it. The entries of one record are thus
//! ordered by their position in a chain, and not by the clocks of several machines.

use std::{
    collections::{BTreeMap, btree_map::Entry},
    sync::Arc,
};

use super::Router;
use db::Error;
use ledger::chain::Chain;

/// The chains that a worker has opened, by partition.
#[derive(Default)]
pub(crate) struct Chains(BTreeMap<u16, Chain>);

impl Chains {
    /// Returns a partition's chain, and reads its head if it is not open. Open every chain before the transaction begins.
    pub async fn of(&mut self, router: &Router, partition: u16) -> Result<&mut Chain, Error> {
        Ok(match self.0.entry(partition) {
            Entry::Occupied(open) => open.into_mut(),
            Entry::Vacant(closed) => {
                let chain = Chain::open(&router.store, &format!("router.{partition}"), Arc::clone(&router.keys.ledger)).await?;
                closed.insert(chain.packing(true))
            }
        })
    }

    pub fn committed(&mut self) {
        self.0.values_mut().for_each(Chain::committed);
    }

    pub fn rolled_back(&mut self) {
        self.0.values_mut().for_each(Chain::rolled_back);
    }

    /// Closes all chains, so that their heads are read again. Call it when a commit has failed, because its outcome may be
    /// unknown.
    pub fn close_all(&mut self) {
        self.0.clear();
    }
}
