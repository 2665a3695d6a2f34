//! Reads ledger rows from both the database and the archive.

use std::collections::BTreeSet;

use serde_json::Value;

use super::{
    Kind, archive,
    chain::row_hash,
    damage::{self, CheckedRow},
    pack_index, packed,
};
use db::{Arg, Error, Store};

/// The `kind` of a placeholder for an undecodable row. No writer uses it, so it matches no hash and is not a pack.
const UNREADABLE: &str = "unreadable";

/// A stored row of a ledger chain.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LedgerRow {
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

impl LedgerRow {
    /// The columns that [`Self::of`] expects.
    pub(super) const COLUMNS: &str = "chain, seq, at, kind, event_id, system, bookdate, dataset, body, hash";
    /// The column types, for [`damage::read`].
    pub(super) const KINDS: &str = "tnnttttttt";

    pub(super) fn of(row: &CheckedRow) -> Self {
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

    /// Creates a placeholder for an undecodable row. Its hash still allows the next row to be verified.
    pub(super) fn unreadable(chain: &str, seq: i64, hash: &str) -> Self {
        let [chain, kind, event_id, system, bookdate, dataset, body, hash] =
            [chain, UNREADABLE, "", "", "", "", "", hash].map(str::to_owned);
        Self { chain, seq, at: 0, kind, event_id, system, bookdate, dataset, body, hash }
    }

    /// Returns whether this is an undecodable row or a pack that could not be opened. Its content and day are unknown.
    pub fn is_unreadable(&self) -> bool {
        self.kind == UNREADABLE || self.kind == packed::KIND
    }

    pub fn is(&self, kind: Kind) -> bool {
        self.kind == kind.as_str()
    }

    /// Returns the row's reference, `<chain>#<seq>`.
    pub fn proof(&self) -> String {
        format!("{}#{}", self.chain, self.seq)
    }

    pub fn body_json(&self) -> Value {
        serde_json::from_str(&self.body).unwrap_or_default()
    }

    /// Serializes the row as the JSON line used by `civilhub ledger export` and archive files.
    ///
    /// # Errors
    /// The body is not valid JSON.
    pub fn text(&self) -> std::io::Result<String> {
        archive::text(self)
    }

    /// Computes this row's hash, given the previous hash and its sequence number.
    pub(super) fn hash_after(&self, previous_hash: &str, seq: i64) -> String {
        let columns = [&self.kind, &self.event_id, &self.system, &self.bookdate, &self.dataset, &self.body].map(String::as_str);
        row_hash(previous_hash, &self.chain, (seq, self.at), columns)
    }
}

/// Returns all ledger rows of these events, oldest first.
///
/// # Errors
/// The database failed, or a relevant part of the archive cannot be read.
pub async fn of<S: AsRef<str>>(store: &Store, events: impl IntoIterator<Item = S>) -> Result<Vec<LedgerRow>, Error> {
    in_chains(store, events.into_iter().map(|event| event.as_ref().to_owned()).collect(), |_| true).await
}

/// Returns the events' rows from the database only. Opens packs only in the chains that `chains` accepts.
///
/// # Errors
/// The database failed, or a relevant pack was modified.
pub async fn stored(store: &Store, events: &BTreeSet<String>, chains: fn(&str) -> bool) -> Result<Vec<LedgerRow>, Error> {
    let columns = LedgerRow::COLUMNS;
    let sql = format!("SELECT {columns} FROM ledger WHERE event_id IN (SELECT value ->> 0 FROM {{rows}})");
    // Packs and rows without an event have an empty event id.
    let ids = Arg::rows(events.iter().filter(|event| !event.is_empty()));
    let rows = damage::read(store, LedgerRow::KINDS, &sql, &[ids]).await?;
    let mut lines: Vec<LedgerRow> = damage::require_intact("ledger", rows)?.iter().map(LedgerRow::of).collect();
    lines.extend(pack_index::lines(store, events, chains).await?);
    Ok(lines)
}

async fn in_chains(store: &Store, events: BTreeSet<String>, chains: fn(&str) -> bool) -> Result<Vec<LedgerRow>, Error> {
    if events.is_empty() {
        return Ok(Vec::new());
    }
    let mut lines = stored(store, &events, chains).await?;
    lines.extend(archive::of_events(store, events).await?);
    lines.sort_by(|one, other| (one.at, &one.chain, one.seq).cmp(&(other.at, &other.chain, other.seq)));
    // While a part is being archived, its rows are in both places.
    lines.dedup_by(|one, other| one.chain == other.chain && one.seq == other.seq);
    Ok(lines)
}

/// Returns whether a chain can contain `received` rows.
pub fn may_contain_received(chain: &str) -> bool {
    !chain.starts_with("deliver.")
}

/// Returns the `received` rows of these events, which name their receivers and persons.
///
/// # Errors
/// As for [`of`].
pub async fn received<S: AsRef<str>>(store: &Store, events: impl IntoIterator<Item = S>) -> Result<Vec<LedgerRow>, Error> {
    let events = events.into_iter().map(|event| event.as_ref().to_owned()).collect();
    let mut lines = in_chains(store, events, may_contain_received).await?;
    lines.retain(|line| line.is(Kind::Received));
    Ok(lines)
}

/// Returns the archived occurrences of these events, whose arrival rows may have been purged.
///
/// # Errors
/// The database failed, or a relevant part of the archive cannot be read.
pub async fn archived_occurrences(store: &Store, events: BTreeSet<String>) -> Result<Vec<String>, Error> {
    if events.is_empty() {
        return Ok(Vec::new());
    }
    let lines = archive::of_events(store, events).await?;
    let received = lines.iter().filter(|line| line.is(Kind::Received));
    Ok(received.filter_map(|line| line.body_json()["occurrence"].as_str().map(str::to_owned)).collect())
}

/// Returns the ledger rows of all events about these person keys, each with its key, oldest first.
///
/// # Errors
/// As for [`of`].
pub async fn of_persons<S: AsRef<str>>(
    store: &Store,
    keys: impl IntoIterator<Item = S>,
) -> Result<Vec<(String, LedgerRow)>, Error> {
    let sql =
        "SELECT e.event_id, e.person_key FROM {rows} JOIN person_event e ON e.person_key = value ->> 0 WHERE e.records <> ''";
    let person_keys: Vec<String> = keys.into_iter().map(|key| key.as_ref().to_owned()).collect();
    let rows = damage::read(store, "tt", sql, &[Arg::rows(person_keys)]).await?;
    let keys = damage::require_intact("person_event", rows)?.iter().map(|row| (row.text(0), row.text(1))).collect();
    with_person_keys(store, keys).await
}

/// Given `(event id, person key)` pairs, returns the events' ledger rows, each with its person key.
///
/// # Errors
/// As for [`of`].
pub async fn with_person_keys(store: &Store, mut keys: Vec<(String, String)>) -> Result<Vec<(String, LedgerRow)>, Error> {
    keys.sort();
    keys.dedup();
    let lines = of(store, keys.iter().map(|(event, _)| event)).await?;
    let named = |line: LedgerRow| {
        let first = keys.partition_point(|(event, _)| *event < line.event_id);
        let matching: Vec<_> = keys[first..].iter().take_while(|(event, _)| *event == line.event_id).collect();
        matching.into_iter().map(|(_, key)| (key.clone(), line.clone())).collect::<Vec<_>>()
    };
    Ok(lines.into_iter().flat_map(named).collect())
}
