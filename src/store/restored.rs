//! A store that came back from a copy does not know which cursors and names of files were given out since. Given out again they would
//! hide new deliveries behind what partners have dealt with. So both go on far ahead, by the clock: a second restore goes further.

use base::clock;

use crate::{Error, Store, Tx};

/// Deliveries of a mailbox that one statement moves.
const STEP: i64 = 10_000;
/// Files of a day that are taken to have gone out by its first second, and the seconds for each one more: numbers keep four digits.
const FILES: i64 = 1_000;
const SECONDS_A_FILE: i64 = 12;

/// Notes the restore and moves what waits in mailboxes; how many deliveries that were. May be repeated.
///
/// # Errors
/// The store failed; nothing was changed.
pub async fn note(store: &Store) -> Result<i64, Error> {
    // Readings are known by the last restore, and an earlier one may be dated by a clock that was ahead.
    let at = clock::millis().max(last(store).await?.map_or(0, |last| last + 1));
    let now = clock::in_china(clock::now());
    let seq = FILES + (now - now.truncate_to_day()).whole_seconds() / SECONDS_A_FILE;
    let mut tx = store.begin().await?;
    let args = [at.into(), clock::iso_date(now.date()).replace('-', "").into(), seq.into()];
    tx.execute("INSERT INTO restored (at, day, seq) VALUES ($1, $2, $3)", &args).await?;
    let mut moved = 0;
    for head in tx.read("UPDATE mailbox_head SET cursor = cursor RETURNING partner, cursor, acknowledged", &[]).await? {
        let (partner, last, acknowledged) = (head.str(0), head.int(1), head.int(2));
        let by = at.max(last) - acknowledged;
        for from in (0..).map(|step| acknowledged + step * STEP).take_while(|from| *from < last) {
            let sql = "UPDATE mailbox SET cursor = cursor + $2 WHERE partner = $1 AND cursor > $3 AND cursor <= $4";
            tx.execute(sql, &[partner.into(), by.into(), from.into(), last.min(from + STEP).into()]).await?;
        }
        let sql = "UPDATE mailbox_head SET cursor = cursor + $2, acknowledged = acknowledged + $2, skipped = skipped + $2 WHERE partner = $1";
        tx.execute(sql, &[partner.into(), by.into()]).await?;
        moved += last - acknowledged;
    }
    tx.commit().await.map(|()| moved)
}

/// When the store last came back from a copy, in milliseconds since 1970.
///
/// # Errors
/// The store failed.
pub async fn last(store: &Store) -> Result<Option<i64>, Error> {
    Ok(store.read("SELECT at FROM restored ORDER BY at DESC LIMIT 1", &[]).await?.first().map(|row| row.int(0)))
}

/// The number of a file of a day (`yyyymmdd`), where those that the store knows would be followed by `next`.
///
/// # Errors
/// The store failed.
pub async fn number(tx: &mut Tx, day: &str, next: i64) -> Result<i64, Error> {
    let rows = tx.read("SELECT COALESCE(MAX(seq), 0) FROM restored WHERE day = $1", &[day.into()]).await?;
    Ok(next.max(rows.first().map_or(0, |row| row.int(0)) + 1))
}
