//! The outbox of records without a source to reread: settlements, platform requests and partner batches. The database keeps each
//! message until a router has counted it ([`ledger::source_counts::count_and_save`]). A message that is still there after
//! the routers have passed it was lost, and is republished unchanged. If it was only late, the router deduplicates it by its
//! occurrence.

use std::collections::BTreeMap;

use tokio_util::sync::CancellationToken;

use crate::repository::{LEASE_MS, try_lease};
use adapter::publish::{publish_records, to_ordered_messages};
use bus::Bus;
use db::{Error, Store, sealed::UNDECRYPTABLE};
use ledger::repository::arrival;
use model::{
    clock,
    event::{Event, cloud_event::placeholder_event},
};
use router::check::parse;
use settings::keys::Keys;

/// The name of the lease for republishing.
const LEASE: &str = "-";
/// The number of rows deleted per statement.
const SWEEP_BATCH: i64 = 2_048;
/// The maximum number of messages per lease, and per publish call. Each message may be 1 MiB.
const MAX_PER_LEASE: i64 = 100_000;
const PAGE: usize = 128;

/// Deletes every outbox message that has reached a router. The outbox holds records that cannot be reread from a source if the
/// bus loses them. This scans the whole outbox, which takes 0.2 seconds for 100,000 rows.
pub(super) async fn sweep(store: &Store) -> Result<(), Error> {
    let mut after = String::new();
    loop {
        let rows = arrival::routed_outbox_occurrences(store, &after, SWEEP_BATCH).await?;
        let Some(last) = rows.last() else { return Ok(()) };
        after.clone_from(last);
        arrival::delete_from_outbox(store, &rows).await?;
    }
}

/// Returns whether the outbox holds a record that was last published before `before` (Unix milliseconds) and has not reached a
/// router. It first deletes the outbox messages that have reached a router.
///
/// # Errors
/// The database failed.
pub async fn has_unrouted(store: &Store, before: i64) -> Result<bool, Error> {
    Box::pin(sweep(store)).await?;
    arrival::outbox_has_before(store, before).await
}

/// Republishes, in their original order, the outbox messages that the bus lost before they reached a router. A message counts
/// as lost if it was published before `front`, the time up to which the routers have processed their queues. Does nothing if
/// any process started this within the last `LEASE_MS`. Call [`sweep`] first.
pub(super) async fn republish(
    bus: &dyn Bus,
    store: &Store,
    keys: &Keys,
    front: i64,
    cancel: &CancellationToken,
) -> Result<(), Error> {
    let due = arrival::outbox_occurrences_before(store, front, MAX_PER_LEASE).await?;
    if due.is_empty() || !try_lease(store, LEASE, LEASE_MS).await? {
        return Ok(());
    }
    let mut systems: BTreeMap<String, usize> = BTreeMap::new();
    for page in due.chunks(PAGE) {
        let (events, bodies) = load_lost(store, keys, page).await?;
        let mut messages = to_ordered_messages(bus, &events);
        for (one, body) in messages.iter_mut().zip(bodies) {
            one.message.body = body.into();
        }
        if cancel.is_cancelled() || !Box::pin(publish_records(bus, store, keys, messages, cancel)).await? {
            break;
        }
        // Update the timestamp, so that the routers must pass it again before the next attempt.
        arrival::mark_republished(store, page, clock::millis()).await?;
        for event in &events {
            *systems.entry(event.system_name().to_owned()).or_default() += 1;
        }
    }
    for (system, records) in systems {
        tracing::warn!(
            system = system.as_str(),
            records,
            "records were lost before they reached a router and were published again"
        );
    }
    Ok(())
}

/// Loads the outbox messages with the occurrence ids in `page` for republishing, and returns their parsed events and original
/// bytes. Undecryptable messages are skipped.
///
/// A message that already has a dead letter is deleted from the outbox instead. It only looks lost, because routers do not
/// count a message that the broker dead-lettered, that was replayed, or that they could not parse.
async fn load_lost(store: &Store, keys: &Keys, page: &[String]) -> Result<(Vec<Event>, Vec<Vec<u8>>), Error> {
    let rows = arrival::outbox_messages(store, page).await?;
    let mut opened = Vec::new();
    for row in &rows {
        let Some(body) = keys.open(&row.sealed) else { continue };
        let event = parse(&body).unwrap_or_else(|_| placeholder_event(&body));
        opened.push((row.occurrence.clone(), dead_letters::dead_letter_id(&event, "route", ""), event, body));
    }
    if opened.len() < rows.len() {
        tracing::warn!(code = %UNDECRYPTABLE, records = rows.len() - opened.len(), "cannot decrypt records that no router received, so they stay in the outbox");
    }
    let ids: Vec<&str> = opened.iter().map(|one| one.1.as_str()).collect();
    let filed = dead_letters::repository::existing_ids(store, &ids).await?;
    let dead_lettered: Vec<String> = opened.extract_if(.., |one| filed.contains(&one.1)).map(|one| one.0).collect();
    arrival::delete_from_outbox(store, &dead_lettered).await?;
    Ok(opened.into_iter().map(|(_, _, event, body)| (event, body)).unzip())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use serde_json::json;
    use tempfile::TempDir;

    use super::*;
    use bus::{Queue, Topology, embedded::EmbeddedBus};
    use community::intake::submit_request;
    use dead_letters::{DeadLetter, State};
    use ledger::source_counts;
    use model::event::{ContentHash, EventId};

    struct Fixture {
        store: Store,
        keys: Keys,
        bus: Arc<EmbeddedBus>,
        _dir: TempDir,
    }

    fn event(number: i64) -> Event {
        let record = json!({ "name": "王建国", "number": number });
        let id = EventId::derive(&"hall".into(), "service-request", "SQ1", &ContentHash::of(&record), number);
        Event { subject: "SQ1".to_owned(), sequence: number, ..Event::new("hall", id, "service-request", record) }
    }

    impl Fixture {
        /// Creates a fixture in which these events are in the outbox but not on the bus.
        async fn with_lost(events: &[Event]) -> Self {
            let dir = tempfile::tempdir().unwrap();
            let (store, keys) = (Store::scratch(dir.path()).await.unwrap(), Keys::dry_run());
            let bus = EmbeddedBus::open(&dir.path().join("bus")).unwrap();
            bus.declare(&Topology { partitions: 1, subscriptions: Vec::new() }).await.unwrap();
            let mut tx = store.begin().await.unwrap();
            source_counts::count_and_save(&mut tx, &keys, events).await.unwrap();
            tx.commit().await.unwrap();
            store.write("UPDATE unrouted SET at = 1000", &[]).await.unwrap();
            Self { store, keys, bus, _dir: dir }
        }

        /// Republishes up to `front` and returns the queue's contents.
        async fn after(&self, front: i64) -> Vec<Vec<u8>> {
            sweep(&self.store).await.unwrap();
            Box::pin(republish(self.bus.as_ref(), &self.store, &self.keys, front, &CancellationToken::new())).await.unwrap();
            self.bus.peek(&Queue::Records(0), 1_000).await.unwrap().iter().map(|one| one.body.to_vec()).collect()
        }

        async fn number(&self, sql: &str) -> i64 {
            self.store.read(sql, &[]).await.unwrap()[0].int(0)
        }

        async fn arrives(&self, event: &Event, state: &str) {
            let sql = "INSERT INTO arrival (occurrence, system, bookdate, state, open, parked) VALUES ($1, 'hall', '', $2, 0, 0)";
            self.store.write(sql, &[event.occurrence.as_str().into(), state.into()]).await.unwrap();
        }
    }

    #[tokio::test]
    async fn lost_records_are_republished_once_unchanged_and_in_order() {
        let events: Vec<Event> = (0..150).map(event).collect();
        let bodies: Vec<Vec<u8>> = events.iter().map(Event::to_bytes).collect();
        let site = Fixture::with_lost(&events).await;
        assert!(site.after(1_000).await.is_empty(), "they may still be queued");
        assert_eq!(site.after(1_001).await, bodies);
        assert_eq!(site.after(i64::MAX).await.len(), 150, "another process does not get the lease");
        site.store.write("DELETE FROM astray", &[]).await.unwrap();
        assert_eq!(site.after(1_001).await.len(), 150, "the routers have not passed the republished messages");
        assert_eq!(site.number("SELECT records FROM handed_over").await, 150);
    }

    #[tokio::test]
    async fn skips_arrived_dead_lettered_and_damaged_records() {
        let mut events: Vec<Event> = (0..7).map(event).collect();
        events[3].division = "none".to_owned();
        let site = Fixture::with_lost(&events).await;
        for (index, state) in [(0, "dispatched"), (1, "rejected"), (5, "early")] {
            site.arrives(&events[index], state).await;
        }
        let dead_letters = [events[2].clone(), placeholder_event(&events[3].to_bytes())];
        let dead_letters = dead_letters.map(|event| DeadLetter::of_event(&event, "route", "", State::Parked, Vec::new(), b"{}"));
        let mut tx = site.store.begin().await.unwrap();
        dead_letters::file(&mut tx, &site.keys, &dead_letters).await.unwrap();
        tx.commit().await.unwrap();
        let damage = "UPDATE unrouted SET sealed = 'damaged' WHERE occurrence = $1";
        site.store.write(damage, &[events[4].occurrence.as_str().into()]).await.unwrap();
        assert!(has_unrouted(&site.store, 1_001).await.unwrap());
        assert_eq!(site.after(1_001).await, [events[5].to_bytes(), events[6].to_bytes()]);
        assert!(!has_unrouted(&site.store, 1_001).await.unwrap(), "a one-shot run would wait forever");
        assert_eq!(site.number("SELECT COUNT(*) FROM unrouted").await, 3);
    }

    #[tokio::test]
    async fn a_request_is_stored_encrypted_only_until_it_is_counted() {
        let (site, request) = (Fixture::with_lost(&[]).await, event(1));
        submit_request(site.bus.as_ref(), &site.store, &site.keys, &request).await.unwrap();
        let stored = site.store.read("SELECT sealed FROM unrouted", &[]).await.unwrap();
        assert_eq!(site.after(0).await, [site.keys.open(stored[0].str(0)).unwrap()]);
        site.arrives(&request, "dispatched").await;
        sweep(&site.store).await.unwrap();
        submit_request(site.bus.as_ref(), &site.store, &site.keys, &request).await.unwrap();
        assert_eq!(site.number("SELECT COUNT(*) FROM unrouted").await, 0);
        assert_eq!(site.number("SELECT records FROM handed_over").await, 1);
    }
}
