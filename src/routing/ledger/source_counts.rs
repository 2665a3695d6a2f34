//! The source's side of the reconciliation: how many records a system published. Counted in the transaction that marks the
//! source as read.

use std::collections::BTreeMap;

use crate::repository::{arrival::OutboxPage, books};
use db::{Error, Store, Tx};
use model::{clock, event::Event};
use settings::keys::Keys;

/// The number of messages per statement.
const PAGE: usize = 512;

/// Adds `records` published and `rejected` rows to the source system's reconciliation totals for `day`. Writes nothing if both
/// are 0.
pub async fn add(tx: &mut Tx, system: &str, day: &str, records: i64, rejected: i64) -> Result<(), Error> {
    if (records, rejected) == (0, 0) {
        return Ok(());
    }
    books::add_handed_over(tx, system, day, records, rejected).await
}

/// Adds published `events` to their source systems' reconciliation totals, and saves them encrypted in an outbox. Use it after
/// the bus has confirmed events that their source could not send again. The `router` role deletes routed events from the outbox
/// and republishes the others.
///
/// # Errors
/// The database failed.
pub async fn count_and_save(tx: &mut Tx, keys: &Keys, events: &[Event]) -> Result<(), Error> {
    let now = clock::millis();
    for page in pages(keys, events, now) {
        page.save_in(tx, now).await?;
    }
    let mut days: BTreeMap<(&str, &str), i64> = BTreeMap::new();
    for event in events {
        *days.entry((event.system_name(), event.bookdate.as_str())).or_default() += 1;
    }
    for ((system, day), records) in days {
        add(tx, system, day, records, 0).await?;
    }
    Ok(())
}

/// Saves the events of a file received at `taken` (Unix milliseconds) in the outbox of records awaiting routing, 512 per
/// transaction. The caller then counts them with [`add`].
///
/// A file has tens of thousands of rows, and on SQLite one long transaction would block hospitals' settlements. Every retry
/// gives a row the same sort position.
///
/// # Errors
/// The database failed.
pub async fn save_in_pages(store: &Store, keys: &Keys, events: &[Event], taken: i64) -> Result<(), Error> {
    for page in pages(keys, events, taken) {
        page.save(store, clock::millis()).await?;
    }
    Ok(())
}

/// Splits `events` into pages of up to 512 outbox messages, encrypting each page only when it is requested. The messages get
/// consecutive sort keys, starting at `at` (Unix milliseconds) times 1,000,000, plus 1.
fn pages(keys: &Keys, events: &[Event], at: i64) -> impl Iterator<Item = OutboxPage> {
    let mut ordinal = at.saturating_mul(1_000_000);
    events.chunks(PAGE).map(move |page| {
        let mut rows = OutboxPage::default();
        for event in page {
            ordinal = ordinal.saturating_add(1);
            rows.push(&event.occurrence, ordinal, &keys.seal(&event.to_bytes()));
        }
        rows
    })
}

#[cfg(test)]
mod tests {
    use model::event::{ContentHash, EventId};
    use serde_json::json;

    use super::*;

    /// Saving a whole file in one transaction would block settlements for seconds.
    #[tokio::test]
    async fn saves_page_by_page_and_a_retry_adds_the_rest_in_order() {
        let dir = tempfile::tempdir().unwrap();
        let (store, keys) = (Store::scratch(dir.path()).await.unwrap(), Keys::dry_run());
        let event = |number: i64| {
            let record = json!({ "number": number });
            let id = EventId::derive(&"hall".into(), "person", "P1", &ContentHash::of(&record), number);
            Event::new("hall", id, "person", record)
        };
        let events: Vec<Event> = (0..600).map(event).collect();
        let saved = async || -> Vec<Vec<u8>> {
            let rows = store.read("SELECT sealed FROM unrouted ORDER BY place", &[]).await.unwrap();
            rows.iter().map(|row| keys.open(row.str(0)).unwrap()).collect()
        };
        let trigger =
            "CREATE TRIGGER refusal BEFORE INSERT ON unrouted WHEN new.place = 1000600 BEGIN SELECT RAISE(ABORT, 'no'); END";
        store.write(trigger, &[]).await.unwrap();
        assert!(save_in_pages(&store, &keys, &events, 1).await.is_err());
        assert_eq!(saved().await.len(), PAGE);
        store.write("DROP TRIGGER refusal", &[]).await.unwrap();
        save_in_pages(&store, &keys, &events, 1).await.unwrap();
        assert_eq!(saved().await, events.iter().map(Event::to_bytes).collect::<Vec<_>>());
    }
}
