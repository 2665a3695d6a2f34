//! The index from event ids to the ledger packs that contain them.
//!
//! The events of a load mostly have neighbouring ids (`model/event/id_prefix.rs`), which share one index row. The index is
//! derived from a pack's rows, so it is verified and removed with them.

use std::collections::BTreeSet;

use crate::{
    codes::BROKEN,
    packed,
    repository::chains::{self, PackIndexRows},
    row::LedgerRow,
};
use db::{Error, Store, Tx};
use errors::Fault;

/// The length of the id prefix that 256 neighbours share. `LOCALITY_PREFIX_LEN` is the length of the full locality prefix.
const NEIGHBOUR_PREFIX_LEN: usize = 11;
const LOCALITY_PREFIX_LEN: usize = 13;
/// The length of the id suffix that distinguishes an event from its neighbours. A false positive costs one pack read.
const TAIL: usize = 4;
/// The number of packs read per query.
const PACKS_PER_QUERY: usize = 32;

/// The index rows for some packs of one chain.
#[derive(Default)]
pub(super) struct PackIndex(PackIndexRows);

impl PackIndex {
    /// Adds in-memory index rows that map the ids in `events` to the pack (many ledger entries compressed into one table row)
    /// at sequence number `seq`.
    pub fn add<'e>(&mut self, seq: i64, events: impl Iterator<Item = &'e str>) {
        let events = Vec::from_iter(events.collect::<BTreeSet<_>>());
        for neighbours in events.chunk_by(|one, other| head(one, NEIGHBOUR_PREFIX_LEN) == head(other, NEIGHBOUR_PREFIX_LEN)) {
            // Keys without digits all have the same prefix. Index those by full id, or a lookup for one would match all.
            let prefixes =
                neighbours.chunk_by(|one, other| head(one, LOCALITY_PREFIX_LEN) == head(other, LOCALITY_PREFIX_LEN)).count();
            if prefixes > 1 && prefixes * 2 >= neighbours.len() {
                self.0.insert(
                    (head(neighbours[0], NEIGHBOUR_PREFIX_LEN).to_owned(), seq),
                    neighbours.iter().map(|event| tail(event)).collect(),
                );
            } else {
                self.0.extend(neighbours.iter().map(|event| (((*event).to_owned(), seq), tail(event).to_owned())));
            }
        }
    }

    /// Expands each pack (many ledger entries compressed into one table row) in `rows` into its entries. Returns all entries,
    /// and the event id index that those packs should have.
    pub fn unpack(rows: Vec<LedgerRow>) -> (Vec<LedgerRow>, Self) {
        let (mut all, mut index) = (Vec::new(), Self::default());
        for row in rows {
            if let Some(lines) = packed::lines(&row) {
                index.add(row.seq, lines.iter().map(|line| line.event_id.as_str()));
                all.extend(lines);
            } else {
                all.push(row);
            }
        }
        (all, index)
    }

    pub async fn write(&self, tx: &mut Tx, chain: &str) -> Result<(), Error> {
        chains::insert_pack_index(tx, chain, &self.0).await
    }

    pub async fn remove(&self, tx: &mut Tx, chain: &str) -> Result<(), Error> {
        chains::delete_pack_index(tx, chain, &self.0).await
    }

    /// Compares this in-memory event ID index with the one stored for `chain`. Returns the sequence numbers of the packs (rows
    /// of compressed ledger entries) whose stored index rows are missing or different. Packs that no longer exist are ignored.
    pub async fn unindexed_packs(&self, store: &Store, chain: &str) -> Result<Vec<i64>, Error> {
        chains::unindexed_packs(store, chain, &self.0).await
    }
}

fn head(id: &str, length: usize) -> &str {
    id.get(..length).unwrap_or(id)
}

fn tail(id: &str) -> &str {
    id.get(id.len().saturating_sub(TAIL)..).unwrap_or(id)
}

/// Returns the ledger entries with these event ids that are stored in packs (many entries compressed into one table row), from
/// the chains whose name `is_wanted` accepts. Fails if such a pack was modified.
pub(super) async fn lines(
    store: &Store,
    events: &BTreeSet<String>,
    is_wanted: fn(&str) -> bool,
) -> Result<Vec<LedgerRow>, Error> {
    let keys: Vec<(&str, &str)> =
        events.iter().flat_map(|event| [event, head(event, NEIGHBOUR_PREFIX_LEN)].map(|prefix| (prefix, tail(event)))).collect();
    let (mut packs, mut found) = (chains::find_packs(store, &keys).await?, Vec::new());
    packs.retain(|pack| is_wanted(&pack.chain));
    for packs in packs.chunks(PACKS_PER_QUERY) {
        for row in chains::rows_at(store, packs).await? {
            let lines = packed::lines(&row).ok_or_else(|| modified_pack_error(&row))?;
            found.extend(lines.into_iter().filter(|line| events.contains(&line.event_id)));
        }
    }
    Ok(found)
}

/// Builds the error for a ledger table `row` whose compressed entries cannot be read or no longer match its hash. Skipping the
/// row would give a wrong answer.
fn modified_pack_error(row: &LedgerRow) -> Error {
    let fault =
        Fault::new(BROKEN, "the pack that ends at this row was modified").in_file(&row.chain).at_row(row.seq.unsigned_abs());
    Error::Incompatible(Box::new(fault.hint("see `civilhub ledger verify`")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rows(events: &[&str]) -> Vec<String> {
        let mut near = PackIndex::default();
        near.add(7, events.iter().copied());
        near.0.iter().map(|((near, _), tails)| format!("{near} {tails}")).collect()
    }

    #[test]
    fn neighbouring_ids_share_an_index_row() {
        let events = ["e5cc2582-a48b-bbbb", "e5cc2582-a48a-aaaa", "e5cc2582-a48a-aaaa", "e5cc2582-a500-cccc", "x"];
        assert_eq!(rows(&events), ["e5cc2582-a4 aaaabbbb", "e5cc2582-a500-cccc cccc", "x x"]);
    }

    #[test]
    fn ids_with_the_same_locality_prefix_get_separate_rows() {
        assert_eq!(rows(&["e5cc2582-a000-aaaa", "e5cc2582-a000-bbbb"]), ["e5cc2582-a000-aaaa aaaa", "e5cc2582-a000-bbbb bbbb"]);
    }
}
