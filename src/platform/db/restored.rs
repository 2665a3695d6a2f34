//! Advances mailbox cursors and file numbers after the database is restored from a backup.
//!
//! The backup does not know which values were issued since. Reusing them would hide new deliveries behind ones that partners
//! have processed. Both jump far ahead based on the clock, so a second restore jumps further.

use model::clock;

use crate::{
    Error, Store, Tx,
    repository::{self, MailboxHead},
};

/// The number of mailbox deliveries moved per statement.
const STEP: i64 = 10_000;
/// The number of files assumed sent at the start of a day. One more is assumed every `SECONDS_PER_FILE`, which keeps numbers
/// within four digits.
const FILES: i64 = 1_000;
const SECONDS_PER_FILE: i64 = 12;

/// Records a restore and advances the cursors of waiting mailbox deliveries. Returns their number. Safe to repeat.
///
/// # Errors
/// The database failed. Nothing was changed.
pub async fn record_restore(store: &Store) -> Result<i64, Error> {
    // Reads are identified by the last restore, so its time must increase even if an earlier clock was ahead.
    let at = clock::millis().max(last(store).await?.map_or(0, |last| last + 1));
    let now = clock::in_china(clock::now());
    let seq = FILES + (now - now.truncate_to_day()).whole_seconds() / SECONDS_PER_FILE;
    let mut tx = store.begin().await?;
    repository::insert_restore(&mut tx, at, &clock::iso_date(now.date()).replace('-', ""), seq).await?;
    let mut moved = 0;
    for MailboxHead { partner, last, acknowledged } in repository::lock_mailbox_heads(&mut tx).await? {
        let offset = at.max(last) - acknowledged;
        for from in (0..).map(|step| acknowledged + step * STEP).take_while(|from| *from < last) {
            repository::shift_mailbox_entries(&mut tx, &partner, offset, from, last.min(from + STEP)).await?;
        }
        repository::shift_mailbox_head(&mut tx, &partner, offset).await?;
        moved += last - acknowledged;
    }
    tx.commit().await.map(|()| moved)
}

/// Returns the time of the last restore, in Unix milliseconds.
///
/// # Errors
/// The database failed.
pub async fn last(store: &Store) -> Result<Option<i64>, Error> {
    repository::last_restore(store).await
}

/// Returns the file number for a day (`yyyymmdd`): `next`, or a higher one if a restore skipped ahead that day.
///
/// # Errors
/// The database failed.
pub async fn number(tx: &mut Tx, day: &str, next: i64) -> Result<i64, Error> {
    Ok(next.max(repository::skipped_file_number(tx, day).await? + 1))
}
