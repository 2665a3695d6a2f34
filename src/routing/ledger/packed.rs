//! Packs the ledger entries of a large batch into one table row.
//!
//! The row has the sequence number, time and hash of its last entry. The other hashes are recomputed from the entries.
//! Packing therefore changes neither the chain nor any proof, export or archive part.

use base64::{Engine, engine::general_purpose::STANDARD};
use serde::{Deserialize, Serialize};

use crate::row::{LedgerRow, PACK_KIND, row_hash};
use db::{Error, pack::Pack};

/// The maximum number of entries per pack. Reading one entry reads and hashes all of them.
pub(super) const MAX_ENTRIES: usize = 128;
/// The minimum number of entries per pack. Smaller batches get one row each.
pub(super) const MIN_ENTRIES: usize = 32;

#[derive(Serialize, Deserialize)]
struct Body<'a> {
    /// The hash that precedes the first entry.
    before: &'a str,
    /// The kind, event, system, day, dataset and body of each entry, compressed and in base64.
    lines: &'a str,
}

/// Builds the JSON `body` column of a pack, a table row that holds many ledger entries. It contains the hash before the first
/// entry, and `lines` compressed and in base64.
pub(super) fn body(previous_hash: &str, lines: &Pack) -> Result<String, Error> {
    let lines = STANDARD.encode(lines.compressed()?);
    serde_json::to_string(&Body { before: previous_hash, lines: &lines }).map_err(|error| Error::Failed(error.to_string()))
}

/// Expands a pack (a table row of many compressed ledger entries) into its entries. Returns `None` if the row is not a pack, if
/// the entries do not produce its hash, or if its other columns, which no hash covers, are not empty.
pub(super) fn lines(row: &LedgerRow) -> Option<Vec<LedgerRow>> {
    let is_pack =
        row.kind == PACK_KIND && [&row.event_id, &row.system, &row.bookdate, &row.dataset].iter().all(|text| text.is_empty());
    let body: Body<'_> = is_pack.then(|| serde_json::from_str(&row.body))?.ok()?;
    let pack = Pack::open(&STANDARD.decode(body.lines).ok()?)?;
    let texts: Vec<&str> = pack.texts()?.into_iter().map(str::from_utf8).collect::<Result<_, _>>().ok()?;
    let (all, []) = texts.as_chunks::<6>() else { return None };
    let (first, mut lines) =
        (row.seq.checked_sub(i64::try_from(all.len()).ok()? - 1)?, Vec::<LedgerRow>::with_capacity(all.len()));
    for (columns, seq) in all.iter().zip(first..=row.seq) {
        let previous_hash = lines.last().map_or(body.before, |line| &line.hash);
        let hash = row_hash(previous_hash, &row.chain, seq, row.at, *columns);
        let [kind, event_id, system, bookdate, dataset, body] = columns.map(str::to_owned);
        lines.push(LedgerRow {
            chain: row.chain.clone(),
            seq,
            at: row.at,
            kind,
            event_id,
            system,
            bookdate,
            dataset,
            body,
            hash,
        });
    }
    (lines.last()?.hash == row.hash).then_some(lines)
}

/// Returns the ledger entries in a table row: all of them for a pack of compressed entries, and otherwise the row itself. A
/// modified pack is returned as is, so that it visibly breaks its chain.
pub(super) fn unpacked(row: LedgerRow) -> Vec<LedgerRow> {
    lines(&row).unwrap_or_else(|| vec![row])
}
