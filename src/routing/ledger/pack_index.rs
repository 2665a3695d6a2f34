//! The index from event ids to the ledger packs that contain them.
//!
//! The events of a load mostly have neighbouring ids (`model/event/id_prefix.rs`), which share one index row. The index is
//! derived from a pack's rows, so it is verified and removed with them.

use std::collections::{BTreeMap, BTreeSet};

use super::{damage, line::LedgerRow, packed, verify::BROKEN};
use db::{Arg, Error, Rows, Store, Tx};
use errors::Fault;

/// The length of the id prefix that 256 neighbours share. `LOCALITY_PREFIX_LEN` is the length of the full locality prefix.
const NEIGHBOUR_PREFIX_LEN: usize = 11;
const LOCALITY_PREFIX_LEN: usize = 13;
/// The length of the id suffix that distinguishes an event from its neighbours. A false positive costs one pack read.
const TAIL: usize = 4;
/// The number of packs read per query.
const PACKS_PER_QUERY: usize = 32;

/// The index rows for some packs of one chain: `(id prefix, pack)` to the concatenated id suffixes.
#[derive(Default)]
pub(super) struct PackIndex(BTreeMap<(String, i64), String>);

impl PackIndex {
    /// Indexes the pack at `seq` under the event ids of its rows.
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

    /// Expands the packs among `rows`. Returns all ledger rows and the index of those packs.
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

    fn args(&self, chain: &str) -> Option<[Arg; 2]> {
        (!self.0.is_empty()).then(|| [Arg::rows(&self.0), chain.into()])
    }

    pub async fn write(&self, tx: &mut Tx, chain: &str) -> Result<(), Error> {
        let Some(args) = self.args(chain) else { return Ok(()) };
        let sql = "INSERT INTO ledger_near (near, seq, chain, tails) SELECT value ->> 0, CAST(value ->> 1 AS BIGINT), $2, value ->> 2 FROM {rows}";
        tx.put(sql, args).await
    }

    pub async fn remove(&self, tx: &mut Tx, chain: &str) -> Result<(), Error> {
        let Some(args) = self.args(chain) else { return Ok(()) };
        let sql = "DELETE FROM ledger_near WHERE (near, seq, chain) IN \
                   (SELECT CAST(value ->> 0 AS TEXT), CAST(value ->> 1 AS BIGINT), CAST($2 AS TEXT) FROM {rows})";
        tx.put(sql, args).await
    }

    /// Returns the packs that still exist but lack an index row in the database.
    pub async fn unindexed_packs(&self, store: &Store, chain: &str) -> Result<Vec<i64>, Error> {
        let Some(args) = self.args(chain) else { return Ok(Vec::new()) };
        let sql = "SELECT seq FROM ledger WHERE chain = $2 AND seq IN (SELECT CAST(value ->> 1 AS BIGINT) FROM {rows} WHERE NOT EXISTS \
                   (SELECT 1 FROM ledger_near n WHERE n.near = value ->> 0 AND n.seq = CAST(value ->> 1 AS BIGINT) AND n.chain = $2 \
                   AND n.tails = value ->> 2)) ORDER BY seq";
        Ok(store.read(sql, &args).await?.iter().map(|row| row.int(0)).collect())
    }
}

fn head(id: &str, length: usize) -> &str {
    id.get(..length).unwrap_or(id)
}

fn tail(id: &str) -> &str {
    id.get(id.len().saturating_sub(TAIL)..).unwrap_or(id)
}

/// Returns the packed rows of these events, from the chains that `chains` accepts.
pub(super) async fn lines(store: &Store, events: &BTreeSet<String>, chains: fn(&str) -> bool) -> Result<Vec<LedgerRow>, Error> {
    let keys: Rows =
        events.iter().flat_map(|event| [event, head(event, NEIGHBOUR_PREFIX_LEN)].map(|prefix| (prefix, tail(event)))).collect();
    // `replace` is the only literal substring search that both databases have.
    let sql = "SELECT DISTINCT n.chain, n.seq FROM {rows} CROSS JOIN ledger_near n \
               WHERE n.near = value ->> 0 AND replace(n.tails, value ->> 1, '') <> n.tails";
    let packs = damage::read_if_exists(store, "ledger_near", "tn", sql, &[keys.into()]).await?;
    let mut packs = damage::require_intact("ledger_near", packs)?;
    packs.retain(|pack| chains(&pack.text(0)));
    let (columns, mut found) = (LedgerRow::COLUMNS, Vec::new());
    let sql = format!(
        "SELECT {columns} FROM {{rows}} CROSS JOIN ledger WHERE chain = value ->> 0 AND seq = CAST(value ->> 1 AS BIGINT)"
    );
    for packs in packs.chunks(PACKS_PER_QUERY) {
        let keys = Arg::rows(packs.iter().map(|pack| (pack.text(0), pack.int(1))));
        let rows = damage::read(store, LedgerRow::KINDS, &sql, &[keys]).await?;
        for row in damage::require_intact("ledger", rows)?.iter().map(LedgerRow::of) {
            let lines = packed::lines(&row).ok_or_else(|| modified_pack_error(&row))?;
            found.extend(lines.into_iter().filter(|line| events.contains(&line.event_id)));
        }
    }
    Ok(found)
}

/// Builds the error for a modified pack. Skipping the pack would give a wrong answer.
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
