//! The source's side of the reconciliation: how many records a system published. Counted in the transaction that marks the
//! source as read.

use std::collections::BTreeMap;

use crate::repository::books;
use db::{Error, Tx};
use model::event::Event;

/// Adds `records` published and `rejected` rows to the source system's reconciliation totals for `day`. Writes nothing if both
/// are 0.
pub async fn add(tx: &mut Tx, system: &str, day: &str, records: i64, rejected: i64) -> Result<(), Error> {
    if (records, rejected) == (0, 0) {
        return Ok(());
    }
    books::add_handed_over(tx, system, day, records, rejected).await
}

/// Adds `events` to their source systems' reconciliation totals. Call it in the transaction that adds them to the outbox.
///
/// # Errors
/// The database failed.
pub async fn count(tx: &mut Tx, events: &[Event]) -> Result<(), Error> {
    let mut days: BTreeMap<(&str, &str), i64> = BTreeMap::new();
    for event in events {
        *days.entry((event.system_name(), event.bookdate.as_str())).or_default() += 1;
    }
    for ((system, day), records) in days {
        add(tx, system, day, records, 0).await?;
    }
    Ok(())
}
