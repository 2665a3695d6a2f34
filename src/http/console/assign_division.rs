//! Assigns each identity review task and dispute the division of its record, so that the database can filter them by office.
//! This runs in the background, because a task is created before its record is in the ledger.

use std::{collections::BTreeMap, sync::Weak, time::Duration};

use super::{Console, access::divisions};
use db::{Arg, Error, Store};

const INTERVAL: Duration = Duration::from_secs(2);
const PAGE: i64 = 1_000;

/// For each table, the SQL that finds rows without a division and the SQL that sets it. The review update also checks the
/// event, because a reopened task may refer to another record by then.
const TABLES: [(&str, &str); 2] = [
    (
        "SELECT id, event_id FROM review_item WHERE division = '?' AND id > $1 ORDER BY id LIMIT $2",
        "UPDATE review_item SET division = value ->> 2 FROM {rows} WHERE review_item.id = value ->> 0 AND event_id = value ->> 1",
    ),
    (
        "SELECT id, event_id FROM dispute WHERE division = '?' AND id > $1 ORDER BY id LIMIT $2",
        "UPDATE dispute SET division = value ->> 2 FROM {rows} WHERE dispute.id = value ->> 0",
    ),
];

/// Assigns divisions in a loop until the console is dropped.
pub(super) async fn run(console: Weak<Console>) {
    while let Some(store) = console.upgrade().map(|console| console.hub.store.clone()) {
        for table in TABLES {
            if let Err(error) = assign_in_table(&store, table).await {
                tracing::debug!(%error, "cannot assign divisions to review tasks or disputes");
            }
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

async fn assign_in_table(store: &Store, (select_unassigned, set): (&str, &str)) -> Result<(), Error> {
    let mut after = String::new();
    loop {
        let page = store.read(select_unassigned, &[after.into(), PAGE.into()]).await?;
        let Some(last) = page.last() else { return Ok(()) };
        let found = readable_divisions(store, &page.iter().map(|row| row.str(1)).collect::<Vec<_>>()).await?;
        if !found.is_empty() {
            let rows = Arg::rows(page.iter().filter_map(|row| Some((row.str(0), row.str(1), found.get(row.str(1))?))));
            store.write(set, &[rows]).await?;
        }
        after = last.text(0);
    }
}

/// Looks up the divisions of events, skipping those whose ledger archive is unreadable. A missing archive part thus delays
/// only its own records, and `ledger verify` reports it.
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
