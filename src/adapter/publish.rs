//! Records go to the bus, in the order of their keys: those of adapters, and those that partners hand in.

use std::hash::{Hash, Hasher};

use rustc_hash::FxHasher;
use tokio_util::sync::CancellationToken;

use base::{config::keys::Keys, envelope::Event};
use bus::{
    Bus, Message,
    send::{self, Ordered, Rounds, Sent},
};
use store::{Error, Store, dead};

/// Publishes records; one that is too large for the bus becomes a dead letter, and counts as handed over. `false` if cancelled before.
pub async fn publish_records(
    bus: &dyn Bus,
    store: &Store,
    keys: &Keys,
    mut messages: Vec<Ordered>,
    cancel: &CancellationToken,
) -> Result<bool, Error> {
    loop {
        let (limit, left) = match send::publish(bus, messages, cancel).await {
            Sent::All => return Ok(true),
            Sent::Stopped => return Ok(false),
            Sent::TooLarge { limit, left } => (limit, left),
        };
        // Before the rest goes: the router notes which words came after a letter, so that its replay undoes none of them.
        let large = left.iter().filter(|one| !one.fits(limit)).map(|one| &one.message.body[..]);
        let large: Vec<_> = large.map(|body| (body, bus::too_large(body.len(), limit))).collect();
        dead::unsent::reject(store, keys, large).await?;
        messages = left.into_iter().filter(|one| one.fits(limit)).collect();
    }
}

/// The messages of a batch of events.
pub fn all_ordered(bus: &dyn Bus, events: &[Event]) -> Vec<Ordered> {
    let mut rounds = Rounds::on(bus, events.len());
    events.iter().map(|event| ordered(event, &mut rounds)).collect()
}

/// The next event of a batch as a message that keeps its place among those of its key.
pub fn ordered(event: &Event, rounds: &mut Rounds) -> Ordered {
    let mut hasher = FxHasher::default();
    event.partitionkey.hash(&mut hasher);
    Ordered { message: Message::record(event), order: hasher.finish(), round: rounds.of(event) }
}
