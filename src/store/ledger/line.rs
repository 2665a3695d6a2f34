//! Rows of the ledger as they are read, wherever they lie: in the store or in its archive.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::{Kind, archive, chain::row_hash};
use crate::{Error, Row, Store};

const PAGE: &str = "FROM ledger WHERE ($1 = '' OR bookdate = $1) AND (chain, seq) > ($2, $3) ORDER BY chain, seq LIMIT 5000";

/// A row of a chain.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Line {
    pub chain: String,
    pub seq: i64,
    /// Milliseconds since 1970.
    pub at: i64,
    pub kind: String,
    pub event_id: String,
    pub system: String,
    pub bookdate: String,
    pub dataset: String,
    /// JSON, as it was hashed.
    pub body: String,
    pub hash: String,
}

impl Line {
    /// What a statement selects for [`Self::of`].
    pub(super) const COLUMNS: &str = "chain, seq, at, kind, event_id, system, bookdate, dataset, body, hash";

    pub(super) fn of(row: &Row) -> Self {
        Self {
            chain: row.text(0),
            seq: row.int(1),
            at: row.int(2),
            kind: row.text(3),
            event_id: row.text(4),
            system: row.text(5),
            bookdate: row.text(6),
            dataset: row.text(7),
            body: row.text(8),
            hash: row.text(9),
        }
    }

    pub fn is(&self, kind: Kind) -> bool {
        self.kind == kind.as_str()
    }

    /// Chain and place.
    pub fn proof(&self) -> String {
        format!("{}#{}", self.chain, self.seq)
    }

    pub fn said(&self) -> Value {
        serde_json::from_str(&self.body).unwrap_or_default()
    }

    /// As a line of JSON, as `civilhub ledger export` prints it and files of the archive have it.
    ///
    /// # Errors
    /// Its body is no JSON.
    pub fn text(&self) -> std::io::Result<String> {
        archive::text(self)
    }

    /// The hash that this row has behind another one, at this place of its chain.
    pub(super) fn hash_behind(&self, before: &str, seq: i64) -> String {
        let columns = [&self.kind, &self.event_id, &self.system, &self.bookdate, &self.dataset, &self.body].map(String::as_str);
        row_hash(before, &self.chain, (seq, self.at), columns)
    }
}

/// The next rows of all chains that the store has, of one day of the books or of all: behind a row of a chain.
///
/// # Errors
/// The store failed.
pub async fn page(store: &Store, date: &str, (chain, seq): &(String, i64)) -> Result<Vec<Line>, Error> {
    let sql = format!("SELECT {} {PAGE}", Line::COLUMNS);
    Ok(store.read(&sql, &[date.into(), chain.as_str().into(), (*seq).into()]).await?.iter().map(Line::of).collect())
}

/// When a row was written, if the store has it.
pub(super) async fn at(store: &Store, chain: &str, seq: i64) -> Result<Option<i64>, Error> {
    let rows = store.read("SELECT at FROM ledger WHERE chain = $1 AND seq = $2", &[chain.into(), seq.into()]).await?;
    Ok(rows.first().map(|row| row.int(0)))
}

/// The first row of a chain in the store that is not older than a moment; one behind the last where all are. Rows follow one another
/// in time: it is found by halves, without an index.
///
/// # Errors
/// The store failed.
pub async fn first_since(store: &Store, chain: &str, moment: i64) -> Result<i64, Error> {
    // Each by itself: for both at once SQLite reads the whole chain.
    let sql = "SELECT (SELECT MIN(seq) FROM ledger WHERE chain = $1), (SELECT MAX(seq) FROM ledger WHERE chain = $1)";
    let ends = store.read(sql, &[chain.into()]).await?;
    let (mut low, mut high) = ends.first().map_or((1, 1), |row| (row.int(0).max(1), row.int(1) + 1));
    while low < high {
        let middle = low.midpoint(high);
        match at(store, chain, middle).await? {
            Some(at) if at < moment => low = middle + 1,
            _ => high = middle,
        }
    }
    Ok(low)
}

/// All that the ledger says of these events, the oldest first.
///
/// # Errors
/// The store failed, or a part of the archive that speaks of them cannot be read.
pub async fn of<S: AsRef<str>>(store: &Store, events: impl IntoIterator<Item = S>) -> Result<Vec<Line>, Error> {
    let events: BTreeSet<String> = events.into_iter().map(|event| event.as_ref().to_owned()).collect();
    if events.is_empty() {
        return Ok(Vec::new());
    }
    let asked: Value = events.iter().map(|event| json!([event])).collect();
    let sql = format!("SELECT {} FROM ledger WHERE event_id IN (SELECT value ->> 0 FROM {{rows}})", Line::COLUMNS);
    let mut lines: Vec<Line> = store.read(&sql, &[(&asked).into()]).await?.iter().map(Line::of).collect();
    lines.extend(archive::of_events(store, events).await?);
    lines.sort_by(|one, other| (one.at, &one.chain, one.seq).cmp(&(other.at, &other.chain, other.seq)));
    // While a part leaves the store its rows are in both.
    lines.dedup_by(|one, other| one.chain == other.chain && one.seq == other.seq);
    Ok(lines)
}

/// What the routers counted of these events: to whom each went, of whom it speaks.
///
/// # Errors
/// As [`of`].
pub async fn received<S: AsRef<str>>(store: &Store, events: impl IntoIterator<Item = S>) -> Result<Vec<Line>, Error> {
    let mut lines = of(store, events).await?;
    lines.retain(|line| line.is(Kind::Received));
    Ok(lines)
}

/// What the ledger says of the events that speak of persons, under these keys of theirs; the oldest first.
///
/// # Errors
/// As [`of`].
pub async fn of_persons<S: AsRef<str>>(store: &Store, keys: impl IntoIterator<Item = S>) -> Result<Vec<(String, Line)>, Error> {
    let asked: Value = keys.into_iter().map(|key| json!([key.as_ref()])).collect();
    let sql = "SELECT e.event_id, e.person_key FROM {rows} JOIN person_event e ON e.person_key = value ->> 0";
    let mut keys: Vec<(String, String)> =
        store.read(sql, &[(&asked).into()]).await?.iter().map(|row| (row.text(0), row.text(1))).collect();
    keys.sort();
    keys.dedup();
    let lines = of(store, keys.iter().map(|(event, _)| event)).await?;
    let named = |line: Line| {
        let first = keys.partition_point(|(event, _)| *event < line.event_id);
        let own: Vec<_> = keys[first..].iter().take_while(|(event, _)| *event == line.event_id).collect();
        own.into_iter().map(|(_, key)| (key.clone(), line.clone())).collect::<Vec<_>>()
    };
    Ok(lines.into_iter().flat_map(named).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each page of an export read all rows before it in its chain again.
    #[tokio::test]
    async fn a_page_begins_where_the_last_one_ended() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(&format!("sqlite://{}", dir.path().join("hub.db").display())).await.unwrap();
        store.migrate().await.unwrap();
        let args = ["".into(), "router.0".into(), 1.into()];
        let plan = store.read(&format!("EXPLAIN QUERY PLAN SELECT {} {PAGE}", Line::COLUMNS), &args).await.unwrap();
        let plan: String = plan.iter().map(|row| row.text(3)).collect();
        assert!(plan.contains("(chain,seq)>(?,?)") && !plan.contains("TEMP B-TREE"), "{plan}");
    }
}
