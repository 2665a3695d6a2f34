//! Records restores from a backup, after which mailbox cursors and file numbers must advance.
//!
//! The backup does not know which values were issued since. Reusing them would hide new deliveries behind ones that partners
//! have processed. Both jump far ahead based on the clock, so a second restore jumps further.

use model::clock;

use crate::{Error, Store, Tx, repository};

/// The number of files assumed sent at the start of a day. One more is assumed every `SECONDS_PER_FILE`, which keeps numbers
/// within four digits.
const FILES: i64 = 1_000;
const SECONDS_PER_FILE: i64 = 12;

/// Records that the database was restored from a backup, and skips today's partner file numbers ahead. Returns the uncommitted
/// transaction, in which the caller advances the mailbox cursors, and the restore's time in Unix milliseconds.
///
/// # Errors
/// The database failed. Nothing was changed.
pub async fn begin_restore(store: &Store) -> Result<(Tx, i64), Error> {
    // Reads are identified by the last restore, so its time must increase even if an earlier clock was ahead.
    let at = clock::millis().max(last(store).await?.map_or(0, |last| last + 1));
    let now = clock::in_china(clock::now());
    let seq = FILES + (now - now.truncate_to_day()).whole_seconds() / SECONDS_PER_FILE;
    let mut tx = store.begin().await?;
    repository::insert_restore(&mut tx, at, &clock::iso_date(now.date()).replace('-', ""), seq).await?;
    Ok((tx, at))
}

/// Returns when the database was last restored from a backup, in Unix milliseconds, or `None` if no restore was recorded.
///
/// # Errors
/// The database failed.
pub async fn last(store: &Store) -> Result<Option<i64>, Error> {
    repository::last_restore(store).await
}

/// Returns the sequence number for the next file sent to a partner on `day` (`yyyymmdd`). It is `next`, or higher if a database
/// restore skipped ahead that day to avoid reusing numbers.
///
/// # Errors
/// The database failed.
pub async fn number(tx: &mut Tx, day: &str, next: i64) -> Result<i64, Error> {
    Ok(next.max(repository::skipped_file_number(tx, day).await? + 1))
}
