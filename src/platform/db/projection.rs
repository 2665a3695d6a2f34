//! The [`RecordProjection`] trait: projections of records that the department's own services keep.

use async_trait::async_trait;
use model::event::Event;
use settings::keys::Keys;

use crate::{Error, Tx};

/// A projection that is updated from routed records. The router calls it in the transaction that counts them, so every routed
/// record is in every projection even after a crash.
#[async_trait]
pub trait RecordProjection: Send + Sync {
    /// Returns whether this projection (a table derived from routed records) wants the records of `dataset`. It receives no
    /// others.
    fn follows(&self, dataset: &str) -> bool;

    /// Updates this projection's tables from a batch of routed events, in order, within the router's transaction. If several
    /// events concern one record, the last wins.
    async fn note(&self, tx: &mut Tx, keys: &Keys, events: &[&Event]) -> Result<(), Error>;
}
