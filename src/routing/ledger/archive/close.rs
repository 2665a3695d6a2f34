//! Archives old ledger rows. Each part is written to a file, and its rows are deleted from the database once the file has
//! been read back.

use ed25519_dalek::SigningKey;
use tokio_util::sync::CancellationToken;

use super::{
    Part,
    file::Writer,
    index::{self, PartIndex},
    widened,
};
use crate::{
    pack_index::PackIndex,
    page::{self, first_since},
    repository::{
        archive::{ArchiveEnd, archive_end, insert_part},
        books, chains,
    },
    signature::sign,
    walk::{ChainChecker, SignedPositions, TrustAnchors},
};
use crypto::sha::sha256;
use db::{Error, Store};
use model::clock;
use settings::keys::Keys;

/// The maximum number of rows per part.
const MAX_PART_ROWS: i64 = 100_000;
/// How long a part that is not full waits for more rows.
const MONTH: i64 = 30 * clock::DAY_MS;
/// The file extension of a part.
const EXTENSION: &str = ".ndjson.zst";

/// Moves the audit ledger's routing and delivery rows written before `before` (Unix milliseconds) to archive files, and returns
/// their number. Stops at the first day that has an undelivered record, which may have to be sent again.
///
/// # Errors
/// The database or the archive failed. Rows already moved stay archived, and the rest is moved next time.
pub async fn close(store: &Store, keys: &Keys, before: i64, cancel: &CancellationToken) -> Result<i64, Error> {
    super::check_reachable(store).await?;
    let (mut moved, mut before) = (0, before);
    if let Some(day) = held_back(store, before).await? {
        tracing::warn!("an old record is still in flight, so later ledger rows are not archived: see `civilhub doctor`");
        before = held_since(&day);
    }
    let trusted = TrustAnchors::of(store, keys.signers()).await?;
    for chain in chains::archivable_chains(store).await? {
        while !cancel.is_cancelled() {
            let end = archive_end(store, &chain).await?;
            delete_archived(store, &chain, end.last, cancel).await?;
            let Some(last) = last_of_next(store, &chain, end.last, before).await? else { break };
            match next(store, &keys.ledger, &trusted, &chain, &end, last).await? {
                Some(rows) => moved += rows,
                None => break,
            }
        }
    }
    Ok(moved)
}

/// Counts the routing and delivery entries of the audit ledger that were written before `before` (Unix milliseconds) and are
/// still in the database.
///
/// # Errors
/// The database failed.
pub async fn count_older(store: &Store, before: i64) -> Result<i64, Error> {
    let mut rows = 0;
    for chain in chains::archivable_chains(store).await? {
        rows += first_since(store, &chain, before).await? - first_since(store, &chain, i64::MIN).await?;
    }
    Ok(rows)
}

/// Returns the earliest reconciliation day (`yyyy-mm-dd`) that still has a delivery in flight, if it began before `before`
/// (Unix milliseconds). Ledger rows from that day on cannot be archived yet.
///
/// # Errors
/// The database failed.
pub async fn held_back(store: &Store, before: i64) -> Result<Option<String>, Error> {
    Ok(books::first_open_day(store).await?.filter(|day| held_since(day) < before))
}

/// Returns the start of `day` (`yyyy-mm-dd`) in Unix milliseconds. For an invalid date it returns the start of that year, or 0
/// if the year is invalid too. A system that publishes directly to the bus may send such a date, for example with day and month
/// swapped.
fn held_since(day: &str) -> i64 {
    let new_year = || clock::beginning_of(&format!("{}-01-01", day.get(..4)?));
    clock::beginning_of(day).or_else(new_year).unwrap_or(0)
}

/// Returns the last sequence number for a ledger chain's next archive file. The file takes up to 100,000 entries after the last
/// archived entry `end` that were written before the time `before`. It never splits a pack (entries stored in one row).
///
/// Returns `None` if the file would not be full, unless an entry predates `before` by 30 days.
async fn last_of_next(store: &Store, chain: &str, end: i64, before: i64) -> Result<Option<i64>, Error> {
    let is_full = chains::write_time(store, chain, end + MAX_PART_ROWS).await?.is_some_and(|at| at < before);
    if !is_full && !has_older(store, chain, end, before - MONTH).await? {
        return Ok(None);
    }
    let last = chains::last_seq_before(store, chain, end, end + MAX_PART_ROWS, before).await?;
    // If the rows are all missing, writing the part reports it.
    Ok(last.map(|last| last.max(end + 1)))
}

/// Returns whether a ledger chain has an unarchived entry written before `moment` (Unix milliseconds). Normally it checks only
/// the first entry after `end`, the last archived one. If that entry's timestamp is in the future, it checks the next 100,000.
async fn has_older(store: &Store, chain: &str, end: i64, moment: i64) -> Result<bool, Error> {
    match chains::write_time(store, chain, end + 1).await? {
        Some(first) if first > clock::millis() => chains::has_row_before(store, chain, end, end + MAX_PART_ROWS, moment).await,
        first => Ok(first.is_some_and(|first| first < moment)),
    }
}

/// Archives a ledger chain's entries after `end`, up to and including `last`, and returns their count. It verifies them, writes
/// them to a signed file and registers the file in the database. Returns `None` if the chain is broken or does not match a
/// signed head. Its rows then stay as evidence.
async fn next(
    store: &Store,
    key: &SigningKey,
    trusted: &TrustAnchors,
    chain: &str,
    end: &ArchiveEnd,
    last: i64,
) -> Result<Option<i64>, Error> {
    let failed = |error: std::io::Error| Error::Failed(format!("a part of the ledger cannot be written: {}", error.kind()));
    let (mut file, mut index) = (Writer::begin().map_err(failed)?, PartIndex::default());
    let Some(marks) = SignedPositions::around(store, trusted, chain, end.last, last).await? else {
        return broken(store, chain, end).await;
    };
    let (mut walk, mut hash, mut times) = (ChainChecker::starting_after(chain, &marks, end.last, &end.hash), String::new(), None);
    while walk.seq < marks.end() {
        let mut page = page::entries_after(store, chain, walk.seq, page::LINES).await?;
        page.retain(|line| line.seq <= marks.end());
        if page.is_empty() || !page.iter().all(|line| walk.passes(line)) {
            return broken(store, chain, end).await;
        }
        for line in page.into_iter().filter(|line| line.seq <= last) {
            let signature = (line.seq == last).then(|| sign(key, chain, line.seq, &line.hash));
            file.add(&line, signature.as_deref()).map_err(failed)?;
            index.add(&line);
            times = Some(widened(times, line.at));
            hash = line.hash;
        }
    }
    let Some((since, until)) = times else { return Ok(None) };
    let bytes = file.end().map_err(failed)?;
    let mut part = Part {
        chain: chain.to_owned(),
        first: end.last + 1,
        last,
        before: end.hash.clone(),
        hash,
        since,
        until,
        file: format!("{chain}/{:012}-{last:012}{EXTENSION}", end.last + 1),
        bytes: i64::try_from(bytes.len()).unwrap_or(i64::MAX),
        digest: hex::encode(sha256(&bytes)),
        mark_rows: index::mark_rows(last - end.last),
    };
    put(store, &mut part, bytes).await?;
    index.write(store, &part).await?;
    if !insert_part(store, &part).await? {
        return Err(concurrent_archive_error(chain));
    }
    Ok(Some(part.rows()))
}

/// Logs that a ledger chain failed verification and returns `None`, so that it is not archived. Fails with a conflict instead
/// if its archive has grown past `expected`, because another process has then just archived the missing rows.
async fn broken(store: &Store, chain: &str, expected: &ArchiveEnd) -> Result<Option<i64>, Error> {
    if archive_end(store, chain).await?.last > expected.last {
        return Err(concurrent_archive_error(chain));
    }
    tracing::error!(place = chain, "a ledger chain is broken and is not archived: see `civilhub ledger verify`");
    Ok(None)
}

fn concurrent_archive_error(chain: &str) -> Error {
    Error::Conflict(format!("another process is archiving the chain `{chain}`"))
}

/// Writes the file of a ledger archive part and reads it back, checking that the archive is still mounted. Fails on any
/// mismatch, so that no rows are deleted. If a different file has its name, `part.file` gets a digest suffix.
async fn put(store: &Store, part: &mut Part, bytes: Vec<u8>) -> Result<(), Error> {
    // A share can be unmounted at any time, leaving a writable mount point. A file left there could later pass for the
    // newest.
    super::check_reachable(store).await?;
    let files =
        store.archive.as_ref().ok_or_else(|| part.unreadable_error("no archive location is configured for this process"))?;
    let is_taken = match files.get(&part.file).await {
        Ok(existing) => existing != bytes,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => false,
        Err(error) => return Err(super::storage_error(&part.file, &error)),
    };
    // A restored database reuses sequence numbers. Keep the existing file, which proves what was sent then.
    if is_taken {
        let suffix = part.digest.get(..16).unwrap_or_default();
        part.file = format!("{}.{suffix}{EXTENSION}", part.file.trim_end_matches(EXTENSION));
    }
    let to_error = |error: std::io::Error| super::storage_error(&part.file, &error);
    files.put(&part.file, bytes.clone()).await.map_err(to_error)?;
    super::check_reachable(store).await?;
    if files.get(&part.file).await.map_err(to_error)? == bytes { Ok(()) } else { Err(part.changed()) }
}

/// Deletes a ledger chain's already archived rows, through the sequence number `last`, from the database, one page per
/// transaction.
async fn delete_archived(store: &Store, chain: &str, last: i64, cancel: &CancellationToken) -> Result<(), Error> {
    while last > 0 && !cancel.is_cancelled() {
        let mut rows = chains::rows_after(store, chain, 0, page::LINES).await?;
        rows.retain(|row| row.seq <= last);
        let Some(to) = rows.last().map(|row| row.seq) else { break };
        let mut tx = store.draft();
        PackIndex::unpack(rows).1.remove(&mut tx, chain).await?;
        chains::delete_rows_through(&mut tx, chain, to).await?;
        tx.commit().await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An in-flight record with an invalid date must not stop all archiving.
    #[test]
    fn invalid_date_holds_back_no_earlier_year() {
        for (day, since) in [("2026-03-25", "2026-03-25"), ("2026-13-45", "2026-01-01"), ("2026-00-00", "2026-01-01")] {
            assert_eq!(clock::day_of(held_since(day)), since);
        }
    }

    /// A row written under a wrong clock must not shrink the part's time range.
    #[test]
    fn time_range_of_a_part_covers_all_its_rows() {
        assert_eq!([7, 9, 2, 8].into_iter().fold(None, |times, at| Some(widened(times, at))), Some((2, 9)));
    }

    /// A concurrent archiver is a conflict, not a broken chain.
    #[tokio::test]
    async fn rows_archived_by_another_process_are_not_a_broken_chain() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        let (key, start) = (SigningKey::from_bytes(&[7; 32]), archive_end(&store, "router.0").await.unwrap());
        let trusted = TrustAnchors::of(&store, vec![key.verifying_key()]).await.unwrap();
        assert_eq!(next(&store, &key, &trusted, "router.0", &start, 9).await.unwrap(), None);
        let sql = "INSERT INTO ledger_part (chain, first, last, before, hash, since, until, file, bytes, digest, mark_rows) \
                   VALUES ('router.0', 1, 9, '', '', 0, 0, '', 0, '', 0)";
        store.write(sql, &[]).await.unwrap();
        std::assert_matches!(next(&store, &key, &trusted, "router.0", &start, 9).await, Err(Error::Conflict(_)));
    }
}
