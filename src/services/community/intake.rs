//! Ingests a request that a platform submits directly. Like any record, it goes through the bus and the router to its matter.

use bus::{Bus, Confirm, Message};
use db::{Error, Store};
use ledger::{arrival, source_counts};
use model::event::Event;
use settings::keys::Keys;

/// Publishes to the bus a service request that a citizen-facing platform submitted directly. Then counts it for reconciliation
/// and keeps it in an outbox until it is routed. Submitting the same event again is idempotent.
///
/// # Errors
/// The bus did not confirm, or the database failed. The caller should retry.
pub async fn submit_request(bus: &dyn Bus, store: &Store, keys: &Keys, event: &Event) -> Result<(), Error> {
    if bus.publish(vec![Message::record(event)]).await != [Confirm::Stored] {
        return Err(Error::Unreachable("the message bus did not confirm the request".to_owned()));
    }
    let mut tx = store.begin().await?;
    if arrival::mark_push_counted(&mut tx, &event.occurrence).await? {
        source_counts::count_and_save(&mut tx, keys, std::slice::from_ref(event)).await?;
    }
    tx.commit().await
}
