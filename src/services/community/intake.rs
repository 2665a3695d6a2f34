//! Ingests a request that a platform submits directly. Like any record, it goes through the router to its matter.

use bus::Message;
use db::{Error, Store};
use ledger::{arrival, source_counts};
use model::event::Event;
use outbox::Outbox;

/// Adds a service request that a citizen-facing platform submitted directly to the outbox, and counts it for reconciliation.
/// Submitting the same event again changes nothing.
///
/// # Errors
/// The database failed. The caller should retry.
pub async fn submit_request(outbox: &Outbox, store: &Store, event: &Event) -> Result<(), Error> {
    let mut tx = store.begin().await?;
    if arrival::mark_push_counted(&mut tx, &event.occurrence).await? {
        source_counts::count(&mut tx, std::slice::from_ref(event)).await?;
        outbox.push(&mut tx, &[Message::record(event)]).await?;
    }
    tx.commit().await
}
