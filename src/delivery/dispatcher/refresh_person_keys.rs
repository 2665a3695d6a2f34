//! Updates the person keys of replayed dead letters. Merges and splits may have been delivered while they were parked, and
//! those are not announced again.
//!
//! This happens in the lane, not when the replay is published, so that no change made after the lookup can reach the receiver
//! first.

use super::{
    item::{Item, ItemState},
    worker::Worker,
};
use db::Error;
use identity::index::reassign::current_keys;
use model::event::Event;

impl Worker {
    /// Replaces outdated person keys (the hub's pseudonymous person IDs) in replayed dead letters that are about to be sent,
    /// since persons may have been merged or split meanwhile. Queries the database only if there are such items. A delivery
    /// that is dead-lettered again keeps its stored body.
    pub(super) async fn refresh_keys(&self, items: &mut [Item]) -> Result<(), Error> {
        let (mut late, mut events) = (Vec::new(), Vec::new());
        for item in items {
            if item.dead_letter.is_some()
                && matches!(item.state, ItemState::Due)
                && let Ok(event) = serde_json::from_slice::<Event>(&item.received.body)
            {
                late.push(item);
                events.push(event);
            }
        }
        if late.is_empty() {
            return Ok(());
        }
        let changed = Box::pin(current_keys::refresh_keys(&self.store, &mut events)).await?;
        for ((item, event), is_changed) in late.into_iter().zip(events).zip(changed) {
            if is_changed {
                item.replace(event);
            }
        }
        Ok(())
    }
}
