//! Advances mailbox cursors and file numbers after the database is restored from a backup.
//!
//! The backup does not know which values were issued since. Reusing them would hide new deliveries behind ones that partners
//! have processed. Both jump far ahead based on the clock, so a second restore jumps further.

use model::clock;

use crate::{Error, Store, Tx};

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
    let args = [at.into(), clock::iso_date(now.date()).replace('-', "").into(), seq.into()];
    tx.execute("INSERT INTO restored (at, day, seq) VALUES ($1, $2, $3)", &args).await?;
    let mut moved = 0;
    for head in tx.read("UPDATE mailbox_head SET cursor = cursor RETURNING partner, cursor, acknowledged", &[]).await? {
        let (partner, last, acknowledged) = (head.str(0), head.int(1), head.int(2));
        let offset = at.max(last) - acknowledged;
        for from in (0..).map(|step| acknowledged + step * STEP).take_while(|from| *from < last) {
            let sql = "UPDATE mailbox SET cursor = cursor + $2 WHERE partner = $1 AND cursor > $3 AND cursor <= $4";
            tx.execute(sql, &[partner.into(), offset.into(), from.into(), last.min(from + STEP).into()]).await?;
        }
        let sql = "UPDATE mailbox_head SET cursor = cursor + $2, acknowledged = acknowledged + $2, skipped = skipped + $2 WHERE partner = $1";
        tx.execute(sql, &[partner.into(), offset.into()]).await?;
        moved += last - acknowledged;
    }
    tx.commit().await.map(|()| moved)
}

/// Returns the time of the last restore, in Unix milliseconds.
///
/// # Errors
/// The database failed.
pub async fn last(store: &Store) -> Result<Option<i64>, Error> {
    Ok(store.read("SELECT at FROM restored ORDER BY at DESC LIMIT 1", &[]).await?.first().map(|row| row.int(0)))
}

/// Returns the file number for a day (`yyyymmdd`): `next`, or a higher one if a restore skipped ahead that day.
///
/// # Errors
/// The database failed.
pub async fn number(tx: &mut Tx, day: &str, next: i64) -> Result<i64, Error> {
    let rows = tx.read("SELECT COALESCE(MAX(seq), 0) FROM restored WHERE day = $1", &[day.into()]).await?;
    Ok(next.max(rows.first().map_or(0, |row| row.int(0)) + 1))
}
