//! The archive index, which finds the parts that mention an id without opening them.
//!
//! Neighbouring ids share a prefix, called a *shelf*. A day's changes are scattered over all objects, so nearly every part
//! has nearly every shelf. A short hash of each event id, called a *mark*, narrows the search further.
//!
//! Each reconciliation day is a shelf too. A part's timestamps do not reveal its days, because a record may be delivered
//! years after it arrived.

use std::collections::{BTreeMap, BTreeSet};

use super::{COLUMNS, Part, query_parts};
use crate::{damage, line::LedgerRow};
use crypto::sha::sha256;
use db::{Arg, Error, Store};

/// The length of the id prefix that neighbours share (`model/event/id_prefix.rs`).
const SHELF: usize = 8;
/// The number of ledger rows per index row of marks. This gives about one false positive in twenty thousand parts.
const LINES: i64 = 128;
/// The number of index rows per statement, so that other writers are not blocked.
const PAGE: usize = 2_000;
/// The shelf of all parts whose days are indexed. Any other part may contain any day.
const DATED: &str = "days";

/// The index entries of one part: id prefixes, days and event hashes.
#[derive(Default)]
pub(crate) struct PartIndex {
    shelves: BTreeSet<String>,
    days: BTreeSet<String>,
    marks: BTreeSet<(i64, String)>,
}

/// Hashes an event id into a bucket number and a six-digit mark.
fn mark(event: &str) -> (i64, String) {
    let hash = sha256(event.as_bytes());
    (i64::from(u32::from_be_bytes([0, hash[0], hash[1], hash[2]])), hex::encode(&hash[3..6]))
}

fn shelf_of(day: &str) -> String {
    format!("day {day}")
}

/// Returns the number of mark rows for a part with this many ledger rows.
pub(super) fn mark_rows(lines: i64) -> i64 {
    lines / LINES + 1
}

impl PartIndex {
    pub fn add(&mut self, line: &LedgerRow) {
        let body = line.body_json();
        let ids = ["occurrence", "delivery"].iter().filter_map(|name| body[*name].as_str()).chain([line.event_id.as_str()]);
        self.shelves.extend(ids.filter_map(|id| id.get(..SHELF)).map(str::to_owned));
        self.days.extend([DATED.to_owned(), shelf_of(&line.bookdate)]);
        self.marks.insert(mark(&line.event_id));
    }

    fn rows(&self, part: &Part) -> Vec<(i64, String)> {
        let mut rows: BTreeMap<i64, String> = BTreeMap::new();
        for (number, mark) in &self.marks {
            number.checked_rem(part.mark_rows).into_iter().for_each(|bucket| rows.entry(bucket).or_default().push_str(mark));
        }
        rows.into_iter().collect()
    }

    /// Writes the index rows of a part. If the process dies before the part is registered, they are harmless.
    pub(super) async fn write(&self, store: &Store, part: &Part) -> Result<(), Error> {
        let sql = "INSERT INTO ledger_shelf (shelf, chain, first) SELECT value ->> 0, $2, CAST($3 AS BIGINT) FROM {rows} \
                   WHERE true ON CONFLICT DO NOTHING";
        let shelves: Vec<&String> = self.shelves.iter().chain(&self.days).collect();
        for page in shelves.chunks(PAGE) {
            store.write(sql, &[Arg::rows(page), part.chain.as_str().into(), part.first.into()]).await?;
        }
        let sql = "INSERT INTO ledger_mark (chain, last, place, marks) SELECT $2, CAST($3 AS BIGINT), CAST(value ->> 0 AS BIGINT), \
                   value ->> 1 FROM {rows} WHERE true ON CONFLICT (chain, last, place) DO UPDATE SET marks = excluded.marks";
        store.write(sql, &[Arg::rows(self.rows(part)), part.chain.as_str().into(), part.last.into()]).await.map(drop)
    }

    /// Returns whether the database contains this complete index for the part.
    pub async fn is_stored(&self, store: &Store, part: &Part) -> Result<bool, Error> {
        let has_shelves = is_on(store, part, Arg::rows(&self.shelves)).await?;
        let lacks_days = is_dated(store, part).await? && !is_on(store, part, Arg::rows(&self.days)).await?;
        let sql = "SELECT place, marks FROM ledger_mark WHERE chain = $1 AND last = $2";
        let stored = damage::read(store, "nt", sql, &[part.chain.as_str().into(), part.last.into()]).await?;
        let stored: BTreeSet<(i64, String)> =
            stored.iter().filter(|row| row.is_intact).map(|row| (row.int(0), row.text(1))).collect();
        Ok(has_shelves && !lacks_days && self.rows(part).iter().all(|row| stored.contains(row)))
    }
}

/// Returns whether a part is indexed under all of these shelves.
async fn is_on(store: &Store, part: &Part, shelves: Arg) -> Result<bool, Error> {
    let sql = "SELECT 1 FROM {rows} WHERE NOT EXISTS (SELECT 1 FROM ledger_shelf s \
               WHERE s.shelf = value ->> 0 AND s.chain = $2 AND s.first = $3) LIMIT 1";
    Ok(store.read(sql, &[shelves, part.chain.as_str().into(), part.first.into()]).await?.is_empty())
}

async fn is_dated(store: &Store, part: &Part) -> Result<bool, Error> {
    is_on(store, part, Arg::rows([DATED.to_owned()])).await
}

/// Returns whether a part is known to have no row for a reconciliation day.
pub(crate) async fn lacks_day(store: &Store, part: &Part, day: &str) -> Result<bool, Error> {
    Ok(is_dated(store, part).await? && !is_on(store, part, Arg::rows([shelf_of(day)])).await?)
}

/// Returns the parts that may mention an id of any kind, oldest first.
pub(super) async fn parts_by_prefix(store: &Store, id: &str) -> Result<Vec<Part>, Error> {
    let sql = format!(
        "SELECT {COLUMNS} FROM ledger_shelf s CROSS JOIN ledger_part p WHERE s.shelf = $1 AND p.chain = s.chain AND p.first = s.first \
         ORDER BY p.since, p.chain"
    );
    query_parts(store, &sql, &[id.get(..SHELF).unwrap_or_default().into()]).await
}

/// Returns the parts that mention these events, with few false positives, oldest first.
pub(super) async fn parts_for_events(store: &Store, events: impl Iterator<Item = &str>) -> Result<Vec<Part>, Error> {
    let keys = Arg::rows(events.filter_map(|event| Some((event.get(..SHELF)?, mark(event)))));
    let sql = format!(
        "SELECT DISTINCT {COLUMNS} FROM {{rows}} CROSS JOIN ledger_shelf s CROSS JOIN ledger_part p \
         WHERE s.shelf = value ->> 0 AND p.chain = s.chain AND p.first = s.first AND (p.mark_rows = 0 OR EXISTS (SELECT 1 FROM ledger_mark m \
         WHERE m.chain = p.chain AND m.last = p.last AND m.place = CAST(value ->> 1 AS BIGINT) % NULLIF(p.mark_rows, 0) \
         AND m.marks LIKE '%' || (value ->> 2) || '%')) ORDER BY p.since, p.chain"
    );
    query_parts(store, &sql, &[keys]).await
}
