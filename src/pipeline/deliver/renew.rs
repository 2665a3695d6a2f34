//! What was set aside leaves with the person keys of today: merges and splits have passed it meanwhile, and are not told again.
//!
//! This is done in the lane, not where the replay is sent: no change that is made after the look can reach the receiver before it.

use super::{
    item::{Item, Step},
    worker::Worker,
};
use base::envelope::Event;
use people::identity::follow::today;
use store::Error;

impl Worker {
    /// Asks the store nothing unless a dead letter is due. That keeps the body that it has, should it be set aside once more.
    pub(super) async fn renew_keys(&self, items: &mut [Item]) -> Result<(), Error> {
        let (mut late, mut events) = (Vec::new(), Vec::new());
        for item in items {
            if item.letter.is_some()
                && matches!(item.state, Step::Due)
                && let Ok(event) = serde_json::from_slice::<Event>(&item.received.body)
            {
                late.push(item);
                events.push(event);
            }
        }
        if late.is_empty() {
            return Ok(());
        }
        let changed = Box::pin(today::renew(&self.store, &mut events)).await?;
        for ((item, event), is_changed) in late.into_iter().zip(events).zip(changed) {
            if is_changed {
                item.replace(event);
            }
        }
        Ok(())
    }
}
