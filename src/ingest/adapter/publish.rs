//! Publishes records from adapters and partners to the bus, preserving the order per partition key.

use std::hash::{Hash, Hasher};

use rustc_hash::FxHasher;
use tokio_util::sync::CancellationToken;

use bus::{
    Bus, Message,
    send::{self, Ordered, PublishOutcome, Rounds},
};
use db::{Error, Store};
use errors::Fault;
use files::json::{Limits, TOO_LARGE};
use model::event::Event;
use settings::keys::Keys;

/// Publishes records. A record that is too large for the router or the bus is dead-lettered and counts as published. Returns
/// `false` if cancelled first.
pub async fn publish_records(
    bus: &dyn Bus,
    store: &Store,
    keys: &Keys,
    mut messages: Vec<Ordered>,
    cancel: &CancellationToken,
) -> Result<bool, Error> {
    // The router would not parse an oversized message. Its dead letter would name no system, and that system's reconciliation
    // would miss it permanently.
    let max_bytes = Limits::default().bytes;
    let oversized = messages.iter().filter(|one| !one.fits(max_bytes)).map(|one| &one.message.body[..]);
    let oversized: Vec<_> = oversized.map(|body| (body, too_large_error(body.len(), max_bytes))).collect();
    if !oversized.is_empty() {
        dead_letters::unsent::reject(store, keys, oversized).await?;
        messages.retain(|one| one.fits(max_bytes));
    }
    loop {
        let (limit, remaining) = match send::publish(bus, messages, cancel).await {
            PublishOutcome::All => return Ok(true),
            PublishOutcome::Stopped => return Ok(false),
            PublishOutcome::TooLarge { limit, remaining } => (limit, remaining),
        };
        // Dead-letter these before publishing the rest. The router tracks which versions follow a dead letter, so that a
        // replay overwrites none of them.
        let large = remaining.iter().filter(|one| !one.fits(limit)).map(|one| &one.message.body[..]);
        let large: Vec<_> = large.map(|body| (body, bus::too_large(body.len(), limit))).collect();
        dead_letters::unsent::reject(store, keys, large).await?;
        messages = remaining.into_iter().filter(|one| one.fits(limit)).collect();
    }
}

fn too_large_error(size: usize, max_bytes: usize) -> Fault {
    Fault::new(TOO_LARGE, format!("the record's event is {size} bytes"))
        .expected(format!("at most {max_bytes} bytes"))
        .hint("ask the source to send a smaller record, and discard this one")
}

/// Converts a batch of events into ordered bus messages.
pub fn to_ordered_messages(bus: &dyn Bus, events: &[Event]) -> Vec<Ordered> {
    let mut rounds = Rounds::on(bus, events.len());
    events.iter().map(|event| to_ordered_message(event, &mut rounds)).collect()
}

/// Converts the next event of a batch into a bus message whose ordering key is the event's partition key. `rounds` assigns it
/// to a publishing round. Each round is sent after the previous one is confirmed, and never contains two versions of one
/// record.
pub fn to_ordered_message(event: &Event, rounds: &mut Rounds) -> Ordered {
    let mut hasher = FxHasher::default();
    event.partitionkey.hash(&mut hasher);
    Ordered { message: Message::record(event), order: hasher.finish(), round: rounds.of(event) }
}
