//! What a system has given: the side of the books that the source says. It is counted where the source is marked as read.

use std::collections::BTreeMap;

use crate::{Error, Rows, Tx};
use base::{clock, config::keys::Keys, envelope::Event};

/// Messages of one statement.
const PAGE: usize = 512;

/// Adds records and refused rows to a day of the books.
pub async fn add(tx: &mut Tx, system: &str, day: &str, (records, refused): (i64, i64)) -> Result<(), Error> {
    if (records, refused) == (0, 0) {
        return Ok(());
    }
    let sql = "INSERT INTO handed_over (system, bookdate, records, refused) VALUES ($1, $2, $3, $4) \
               ON CONFLICT (system, bookdate) DO UPDATE SET records = handed_over.records + excluded.records, refused = handed_over.refused + excluded.refused";
    tx.put(sql, [system.into(), day.into(), records.into(), refused.into()]).await
}

/// Counts records that the bus has confirmed and that no source could say again, and keeps their messages until a router has counted
/// them too: the role `router` forgets them then, or sends them again.
///
/// # Errors
/// The store failed.
pub async fn keep(tx: &mut Tx, keys: &Keys, events: &[Event]) -> Result<(), Error> {
    let now = clock::millis();
    let mut place = now.saturating_mul(1_000_000);
    let mut days: BTreeMap<(&str, &str), i64> = BTreeMap::new();
    for page in events.chunks(PAGE) {
        let mut rows = Rows::default();
        for event in page {
            place = place.saturating_add(1);
            rows.push((&event.occurrence, place, keys.seal(&event.to_bytes())));
            *days.entry((event.system_name(), event.bookdate.as_str())).or_default() += 1;
        }
        let sql = "INSERT INTO unrouted (occurrence, place, at, sealed) \
                   SELECT value ->> 0, CAST(value ->> 1 AS BIGINT), $2, value ->> 2 FROM {rows} WHERE true ON CONFLICT DO NOTHING";
        tx.execute(sql, &[rows.into(), now.into()]).await?;
    }
    for ((system, day), records) in days {
        add(tx, system, day, (records, 0)).await?;
    }
    Ok(())
}
