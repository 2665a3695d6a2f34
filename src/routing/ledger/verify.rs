//! `civilhub ledger verify`: recomputes every chain and reports every break.
//!
//! Stored roots and receipts show which chains must exist. A chain or tail that was removed with all references to it, as in
//! an older backup, is only detected with a [`super::root`] kept elsewhere. Anyone with the signing key can forge anything.
//!
//! The hub may keep writing and archiving. Each chain is verified up to its signed head at the start.

use std::collections::BTreeMap;

use ed25519_dalek::VerifyingKey;

use crate::{
    archive::{Part, index::PartIndex, parts_with_errors, widened},
    full_chain::{self, ChainSegment},
    pack_index::PackIndex,
    page,
    repository::{
        chains::{self, ChainEnd},
        receipts,
    },
    row::{GENESIS, LedgerRow},
    signature::{check_signature, stored_roots},
    walk::{ChainChecker, SignedPositions},
};
use db::{Error, Store};
use errors::Fault;

pub use crate::{
    codes::{BROKEN, FORGED, TRUNCATED},
    walk::Report,
};

/// Verifies the hashes and signatures of all audit ledger chains, in the database and the archive, and returns a report of
/// every break found. Holds at most one archive file in memory.
pub async fn verify(store: &Store, key: &VerifyingKey) -> Result<Report, Error> {
    verify_by(store, std::slice::from_ref(key)).await
}

/// Verifies the whole audit ledger like [`verify`], but accepts signatures from any of `keys`, as during a key rotation.
pub async fn verify_by(store: &Store, keys: &[VerifyingKey]) -> Result<Report, Error> {
    let mut report = Report::default();
    let mut positions: BTreeMap<String, SignedPositions> = BTreeMap::new();
    // Read receipts before the heads, because a receipt is committed with its chain's head.
    let (receivers, damaged) = receipts::receivers(store).await?;
    report.faults.extend(damaged);
    // Read roots first too, because a newer root would refer to rows beyond the checkpoints read.
    let roots = stored_roots(store, keys).await?;
    for stored in chains::heads_and_checkpoints(store).await? {
        report.faults.extend(check_signature(&stored, keys));
        let head = stored.head;
        positions.entry(head.chain).or_default().mark(head.seq, head.hash);
    }
    for (seq, root) in roots {
        let Some(root) = root else {
            let fault = Fault::new(FORGED, "the signature of a root does not match").in_file("ledger_root");
            report.faults.push(fault.at_row(seq.unsigned_abs()).hint("compare with a backup of the database"));
            continue;
        };
        for head in root.chains {
            positions.entry(head.chain).or_default().mark(head.seq, head.hash);
        }
    }
    for chain in full_chain::chains(store).await? {
        positions.entry(chain).or_default();
    }
    for chain in receivers.iter().map(|receiver| format!("deliver.{receiver}")).filter(|chain| !positions.contains_key(chain)) {
        let fault = Fault::new(TRUNCATED, "the receiver has receipts, but its chain is missing").in_file(chain);
        report.faults.push(fault.hint("the chain was removed together with its signed head"));
    }
    for (chain, marks) in &positions {
        report.chains += 1;
        verify_chain(store, chain, marks, &mut report).await?;
    }
    report.faults.extend(full_chain::unreachable_errors(store).await?);
    report.faults.extend(overlapping(&parts_with_errors(store).await?.0));
    Ok(report)
}

/// Returns errors for ledger archive files whose ranges of entries overlap. `parts` must be sorted by first entry. Chain
/// verification skips the duplicate entries, but searches would return them.
fn overlapping(parts: &[Part]) -> Vec<Fault> {
    let (mut faults, mut reached) = (Vec::new(), BTreeMap::new());
    for part in parts {
        let reached = reached.entry(&part.chain).or_insert(0);
        if part.first <= *reached {
            let fault = Fault::new(BROKEN, "the archive has two parts with this row").in_file(&part.chain);
            faults.push(fault.at_row(part.first.unsigned_abs()).hint("a row of `ledger_part` was inserted or changed"));
        }
        *reached = part.last.max(*reached);
    }
    faults
}

impl ChainChecker<'_> {
    /// Verifies the ledger entries of the archive file `part` as the next stretch of this chain, and adds errors to `report`.
    /// If the file is unreadable, continues from the last hash that the database has for it.
    async fn archived(&mut self, store: &Store, part: &Part, report: &mut Report) -> Result<(), Error> {
        match part.lines_after(store, self.seq).await {
            Ok((lines, is_changed)) => {
                let (from, rows_before) = (self.seq, report.rows);
                lines.iter().for_each(|line| self.step(line, report));
                if report.rows - rows_before == part.last - from && !is_changed {
                    report.faults.extend(check_part_metadata(store, part, &lines).await?);
                } else if usize::try_from(report.rows - rows_before) == Ok(lines.len()) {
                    // All of its rows are valid, so report the file itself.
                    report.faults.push(part.changed().fault());
                }
            }
            Err(Error::Incompatible(fault)) => report.faults.push(*fault),
            Err(error) => return Err(error),
        }
        if self.seq != part.last {
            self.skip_to(part.last, &part.hash);
        }
        Ok(())
    }
}

/// Checks the database against `lines`, the verified entries of the ledger archive file `part`. Returns errors for mismatches
/// in the file's index, its metadata, and any copies of its rows that are not deleted yet.
async fn check_part_metadata(store: &Store, part: &Part, lines: &[LedgerRow]) -> Result<Vec<Fault>, Error> {
    let (mut faults, mut index) = (Vec::new(), PartIndex::default());
    lines.iter().for_each(|line| index.add(line));
    // For a part that was archived a moment ago, only the last rows were read.
    let first = lines.first().filter(|line| line.seq == part.first);
    if first.is_some() && !index.is_stored(store, part).await? {
        faults.push(unindexed_error(&part.chain, part.last, "`ledger_shelf` or `ledger_mark`"));
    }
    // Receipt reports and searches select parts by time, and the next part continues from the hash.
    let recorded = Some((part.since, part.until));
    let times = lines.iter().fold(recorded.filter(|_| first.is_none()), |times, line| Some(widened(times, line.at)));
    let begins_before = lines.first().is_some_and(|line| line.seq < part.first);
    if times != recorded || begins_before || lines.last().is_some_and(|line| line.hash != part.hash) {
        faults.push(unindexed_error(&part.chain, part.last, "`ledger_part`"));
    }
    let mut seq = lines.first().map_or(part.last, |line| line.seq - 1);
    while seq < part.last {
        let mut copies = page::entries_after(store, &part.chain, seq, page::LINES).await?;
        copies.retain(|copy| copy.seq <= part.last);
        seq = copies.last().map_or(part.last, |copy| copy.seq);
        let matches_archive =
            |copy: &&LedgerRow| lines.binary_search_by_key(&copy.seq, |line| line.seq).is_ok_and(|at| lines[at] == **copy);
        faults.extend(copies.iter().find(|copy| !matches_archive(copy)).map(|copy| stray_row_error(&part.chain, copy.seq)));
    }
    Ok(faults)
}

/// Builds the error for the database row `seq`, which is not part of the ledger `chain` because it was inserted or modified.
/// Ledger queries would still show that row.
fn stray_row_error(chain: &str, seq: i64) -> Fault {
    Fault::new(BROKEN, format!("the database has a row {seq} that is not part of the chain"))
        .in_file(chain)
        .hint("the row was inserted or modified")
}

async fn verify_chain(store: &Store, chain: &str, marks: &SignedPositions, report: &mut Report) -> Result<(), Error> {
    let (end, mut walk) = (marks.end(), ChainChecker::starting_after(chain, marks, 0, GENESIS));
    let first = chains::rows_after(store, chain, i64::MIN, 1).await?;
    report.faults.extend(first.first().filter(|row| row.seq < 1).map(|row| stray_row_error(chain, row.seq)));
    loop {
        let (mut lines, pack_index) = match full_chain::next_segment(store, chain, walk.seq).await? {
            ChainSegment::Stored(rows) => PackIndex::unpack(rows),
            ChainSegment::Archived(part) => {
                walk.archived(store, &part, report).await?;
                continue;
            }
        };
        lines.retain(|line| line.seq <= end);
        if lines.last().is_none_or(|last| last.seq <= walk.seq) {
            break;
        }
        lines.iter().for_each(|line| walk.step(line, report));
        report.faults.extend(
            pack_index.unindexed_packs(store, chain).await?.into_iter().map(|seq| unindexed_error(chain, seq, "`ledger_near`")),
        );
    }
    report.faults.extend(walk.end_of_break());
    if walk.seq != end {
        let fault = Fault::new(TRUNCATED, format!("the chain ends at row {}, but its signed head is row {end}", walk.seq))
            .in_file(chain)
            .at_row(walk.seq.unsigned_abs());
        report.faults.push(fault.hint("rows were removed from the end"));
        return Ok(());
    }
    check_unsigned_rows(store, chain, end, report).await
}

/// Builds the error for intact ledger entries, ending at `seq`, that searches by event or day would miss because rows of the
/// index `table` were changed or removed.
fn unindexed_error(chain: &str, seq: i64, table: &str) -> Fault {
    let fault = Fault::new(BROKEN, "the rows that end here are intact, but searches by event or day miss some of them");
    fault
        .in_file(chain)
        .at_row(seq.unsigned_abs())
        .hint(format!("rows of {table} were changed or removed: restore them from a backup"))
}

/// Adds an error to `report` if a ledger chain has entries beyond its signed head. Entries up to the sequence number `end` are
/// known to exist, possibly only in the archive. Rows and head are committed together, so one query sees both or neither.
async fn check_unsigned_rows(store: &Store, chain: &str, end: i64, report: &mut Report) -> Result<(), Error> {
    // A value of the wrong type is reported separately.
    let Some(ChainEnd { last_row, head }) = chains::chain_end(store, chain).await? else { return Ok(()) };
    let last = last_row.max(end);
    if last > head {
        let fault = Fault::new(TRUNCATED, format!("the signed head of the chain is row {head}, but the chain has row {last}"));
        report.faults.push(
            fault
                .in_file(chain)
                .at_row(head.unsigned_abs() + 1)
                .hint("its head was removed or rolled back, or rows were appended without a signature"),
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use settings::keys::Keys;

    use super::*;
    use crate::{actor::Actor, root::Root};

    /// None of these may cause a panic, in verification or in `ledger root`.
    #[tokio::test]
    async fn wrong_type_in_a_key_or_head_is_reported_with_its_location() {
        for (change, code, location, is_head) in [
            ("ledger SET seq = 'x' WHERE seq = 2", BROKEN, "operator:2:", false),
            ("ledger SET seq = 2.5 WHERE seq = 2", BROKEN, "operator:2:", false),
            ("ledger SET seq = 3.5 WHERE seq = 3", BROKEN, "operator:3:", false),
            ("ledger SET chain = CAST(chain AS BLOB) WHERE seq = 3", BROKEN, "operator:3:", false),
            ("ledger SET chain = CAST(chain AS BLOB)", BROKEN, "operator:1:", false),
            ("ledger_head SET seq = 'x'", FORGED, "operator:", true),
            ("ledger_head SET hash = CAST(hash AS BLOB)", FORGED, "operator:", true),
            ("ledger_head SET signature = CAST(signature AS BLOB)", FORGED, "operator:3:", true),
            ("ledger_head SET chain = CAST(chain AS BLOB)", FORGED, "operator:3:", true),
        ] {
            let dir = tempfile::tempdir().unwrap();
            let (store, keys) = (Store::scratch(dir.path()).await.unwrap(), Keys::dry_run());
            let mut tx = store.begin().await.unwrap();
            for _ in 0..3 {
                Actor::new("li", &keys).record_decision(&mut tx, "", serde_json::json!({})).await.unwrap();
            }
            tx.commit().await.unwrap();
            store.write(&format!("UPDATE {change}"), &[]).await.unwrap();
            let faults = Box::pin(verify_by(&store, &keys.signers())).await.unwrap().faults;
            assert!(
                faults.iter().any(|fault| fault.code == code && fault.to_string().contains(location)),
                "{change}: {faults:?}"
            );
            assert_eq!(Root::take(&store, &keys).await.unwrap().1.len(), usize::from(is_head), "{change}");
        }
    }
}
