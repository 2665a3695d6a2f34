//! Assigns each identity review task and dispute the division of its record, so that the database can filter them by office.
//! This runs in the background, because a task is created before its record is in the ledger.

use std::{collections::BTreeMap, sync::Weak, time::Duration};

use super::{Console, access::divisions};
use db::{Error, Store};
use identity::repository::reviews;

const INTERVAL: Duration = Duration::from_secs(2);
const PAGE: i64 = 1_000;

/// Background loop that gives identity review tasks and disputes the administrative division of the record they concern, so
/// that they can be filtered by office. It ends when the console is dropped.
pub(super) async fn run(console: Weak<Console>) {
    while let Some(store) = console.upgrade().map(|console| console.hub.store.clone()) {
        if let Err(error) = assign_to_reviews(&store).await {
            tracing::debug!(%error, "cannot assign divisions to review tasks");
        }
        if let Err(error) = assign_to_disputes(&store).await {
            tracing::debug!(%error, "cannot assign divisions to disputes");
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

async fn assign_to_reviews(store: &Store) -> Result<(), Error> {
    let mut after = String::new();
    loop {
        let page = reviews::reviews_without_division(store, &after, PAGE).await?;
        let Some(last) = page.last() else { return Ok(()) };
        let found = readable_divisions(store, &page.iter().map(|item| item.event_id.as_str()).collect::<Vec<_>>()).await?;
        if !found.is_empty() {
            reviews::assign_review_divisions(store, &page, &found).await?;
        }
        after.clone_from(&last.id);
    }
}

async fn assign_to_disputes(store: &Store) -> Result<(), Error> {
    let mut after = String::new();
    loop {
        let page = disputes::disputes_without_division(store, &after, PAGE).await?;
        let Some(last) = page.last() else { return Ok(()) };
        let found = readable_divisions(store, &page.iter().map(|item| item.event_id.as_str()).collect::<Vec<_>>()).await?;
        if !found.is_empty() {
            disputes::assign_dispute_divisions(store, &page, &found).await?;
        }
        after.clone_from(&last.id);
    }
}

/// Returns the administrative division code of each event, keyed by event ID, skipping events whose audit log archive is
/// unreadable. A missing archive part thus delays only its own records, and `ledger verify` reports it.
async fn readable_divisions(store: &Store, events: &[&str]) -> Result<BTreeMap<String, String>, Error> {
    match divisions(store, events).await {
        Err(Error::Incompatible(_)) => {}
        all => return all,
    }
    let mut found = BTreeMap::new();
    for event in events {
        match divisions(store, &[event]).await {
            Err(Error::Incompatible(_)) => {}
            one => found.extend(one?),
        }
    }
    Ok(found)
}
