//! Which parts speak of an id, known without opening them.
//!
//! Ids of neighbours begin alike, and that beginning is a *shelf*. But the changes of a day are scattered over all objects, so that nearly
//! every part has nearly every shelf of events: a *mark* of each event tells which parts do have it.
//!
//! Each day of the books is a shelf too. The times of a part do not tell its days: a record may be delivered years after it came.

use std::collections::{BTreeMap, BTreeSet};

use super::{COLUMNS, Part, found};
use crate::{
    Arg, Error, Store,
    ledger::{damage, line::Line},
};
use base::sha::sha256;

/// So many characters of an id its neighbours have too (`base/envelope/place.rs`).
const SHELF: usize = 8;
/// Lines of a part for one row of marks: one part in some twenty thousand is opened for an event that it does not have.
const LINES: i64 = 128;
/// Rows that are noted in one go: others write meanwhile.
const PAGE: usize = 2_000;
/// The shelf of all parts whose days were noted. Another part may have any day.
const DATED: &str = "days";

/// The shelves and marks of one part.
#[derive(Default)]
pub(in crate::ledger) struct Index {
    shelves: BTreeSet<String>,
    days: BTreeSet<String>,
    marks: BTreeSet<(i64, String)>,
}

/// The number that chooses the row of an event, and its mark.
fn mark(event: &str) -> (i64, String) {
    let hash = sha256(event.as_bytes());
    (i64::from(u32::from_be_bytes([0, hash[0], hash[1], hash[2]])), hex::encode(&hash[3..6]))
}

fn shelf_of(day: &str) -> String {
    format!("day {day}")
}

/// How many rows of marks a part of so many lines gets.
pub(super) fn mark_rows(lines: i64) -> i64 {
    lines / LINES + 1
}

impl Index {
    pub fn add(&mut self, line: &Line) {
        let said = line.said();
        let ids = ["occurrence", "delivery"].iter().filter_map(|name| said[*name].as_str()).chain([line.event_id.as_str()]);
        self.shelves.extend(ids.filter_map(|id| id.get(..SHELF)).map(str::to_owned));
        self.days.extend([DATED.to_owned(), shelf_of(&line.bookdate)]);
        self.marks.insert(mark(&line.event_id));
    }

    fn rows(&self, part: &Part) -> Vec<(i64, String)> {
        let mut rows: BTreeMap<i64, String> = BTreeMap::new();
        for (number, mark) in &self.marks {
            number.checked_rem(part.mark_rows).into_iter().for_each(|place| rows.entry(place).or_default().push_str(mark));
        }
        rows.into_iter().collect()
    }

    /// Without their part, after a death, the rows lead nowhere.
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

    /// Whether the store has all of it.
    pub async fn is_kept(&self, store: &Store, part: &Part) -> Result<bool, Error> {
        let has_shelves = is_on(store, part, Arg::rows(&self.shelves)).await?;
        let lacks_days = is_dated(store, part).await? && !is_on(store, part, Arg::rows(&self.days)).await?;
        let sql = "SELECT place, marks FROM ledger_mark WHERE chain = $1 AND last = $2";
        let kept = damage::read(store, "nt", sql, &[part.chain.as_str().into(), part.last.into()]).await?;
        let kept: BTreeSet<(i64, String)> = kept.iter().filter(|row| row.is_whole).map(|row| (row.int(0), row.text(1))).collect();
        Ok(has_shelves && !lacks_days && self.rows(part).iter().all(|row| kept.contains(row)))
    }
}

/// Whether a part stands on all these shelves.
async fn is_on(store: &Store, part: &Part, shelves: Arg) -> Result<bool, Error> {
    let sql = "SELECT 1 FROM {rows} WHERE NOT EXISTS (SELECT 1 FROM ledger_shelf s \
               WHERE s.shelf = value ->> 0 AND s.chain = $2 AND s.first = $3) LIMIT 1";
    Ok(store.read(sql, &[shelves, part.chain.as_str().into(), part.first.into()]).await?.is_empty())
}

async fn is_dated(store: &Store, part: &Part) -> Result<bool, Error> {
    is_on(store, part, Arg::rows([DATED.to_owned()])).await
}

/// Whether a part is known to have no row of a day of the books.
pub(in crate::ledger) async fn lacks(store: &Store, part: &Part, day: &str) -> Result<bool, Error> {
    Ok(is_dated(store, part).await? && !is_on(store, part, Arg::rows([shelf_of(day)])).await?)
}

/// Parts that may speak of an id of any kind, the oldest first.
pub(super) async fn near(store: &Store, id: &str) -> Result<Vec<Part>, Error> {
    let sql = format!(
        "SELECT {COLUMNS} FROM ledger_shelf s CROSS JOIN ledger_part p WHERE s.shelf = $1 AND p.chain = s.chain AND p.first = s.first \
         ORDER BY p.since, p.chain"
    );
    found(store, &sql, &[id.get(..SHELF).unwrap_or_default().into()]).await
}

/// Parts that speak of events, and hardly any other; the oldest first.
pub(super) async fn about(store: &Store, events: impl Iterator<Item = &str>) -> Result<Vec<Part>, Error> {
    let asked = Arg::rows(events.filter_map(|event| Some((event.get(..SHELF)?, mark(event)))));
    let sql = format!(
        "SELECT DISTINCT {COLUMNS} FROM {{rows}} CROSS JOIN ledger_shelf s CROSS JOIN ledger_part p \
         WHERE s.shelf = value ->> 0 AND p.chain = s.chain AND p.first = s.first AND (p.mark_rows = 0 OR EXISTS (SELECT 1 FROM ledger_mark m \
         WHERE m.chain = p.chain AND m.last = p.last AND m.place = CAST(value ->> 1 AS BIGINT) % NULLIF(p.mark_rows, 0) \
         AND m.marks LIKE '%' || (value ->> 2) || '%')) ORDER BY p.since, p.chain"
    );
    found(store, &sql, &[asked]).await
}
