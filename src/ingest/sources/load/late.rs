//! Files that come after a full file of a later day: they say nothing of what is there today.
//!
//! Full or not, such a file marks no keys and supersedes no load. It is a load of its own, in which only the keys that it brought can
//! vanish: the later file did not have them. They go as they would have gone in the right order, under that file's time and limit.
//!
//! A name alone deletes nothing: its number may be a counter, a slip, or the first of two days. The records must bear it out.
//! Nor is anything deleted where the records of the later file have times of their own: a row that comes back with its old time would
//! be older than its deletion for good, and the file that brings it back may be on its way, too.

use super::{Dated, Load, book::Book};
use db::{Arg, Error, Tx};
use model::clock;

/// A sequence that nothing is older than; the smallest of all stands for a load without a time.
const NEVER: i64 = i64::MIN + 1;

/// The day in the name of a file, for those that come after it. One that has not come yet is a slip, and would make all others late.
pub(super) fn day(load: &Load) -> &str {
    let today = clock::today_in_digits();
    load.dated.as_ref().map(|dated| dated.day.as_str()).filter(|day| *day <= today.as_str()).unwrap_or_default()
}

/// The sequence of the newest record of a batch; the greatest of all if that is of a day after the one in the name.
fn borne_out(dated: &Dated, newest: Option<&(i64, String)>) -> i64 {
    let Some((sequence, time)) = newest else { return i64::MIN };
    let day: String = time.chars().filter(char::is_ascii_digit).take(dated.day.len()).collect();
    if day > dated.day { i64::MAX } else { *sequence }
}

impl Book<'_> {
    /// The id of the file's load, if it is late. That holds to its end, whatever is decided about the later load meanwhile: with half
    /// of its keys marked it would delete the other half.
    pub(super) async fn late(&self, tx: &mut Tx, newest: Option<&(i64, String)>) -> Result<Option<String>, Error> {
        let Some(dated) = &self.load.dated else { return Ok(None) };
        let newest = borne_out(dated, newest);
        // A full file that belies its name at once is one like any other. A delta has only this load to remember that by.
        let first = if self.load.full.is_some() { newest } else { i64::MIN };
        // A load that is held deletes these keys itself when it is released. One with refused rows may have had them.
        // `sequence` stays `NEVER`: an earlier version, which takes this for a full load, deletes nothing.
        let begin = "INSERT INTO full_load (system, object, id, keys, file, state, sequence, occurred_at, unread, max_drop, known, vanished, deleted, at, note, behind) \
             SELECT $1, $2, $3, b.keys, $5, 'reading', $6, b.occurred_at, b.unread + b.refused, b.max_drop, 0, 0, 0, $7, '', \
             CASE WHEN b.state = 'done' AND b.sequence <> 0 AND b.oldest = b.sequence THEN b.sequence ELSE $6 END FROM full_load b \
             WHERE b.system = $1 AND b.keys = $4 AND b.day > $8 AND b.sequence > $9 AND b.state IN ('held', 'deleting', 'done') \
             ORDER BY b.day DESC, b.at DESC LIMIT 1 ON CONFLICT (system, object, id) DO NOTHING";
        let args: [Arg; 9] = [
            self.system.as_str().into(),
            self.object.into(),
            dated.id.as_str().into(),
            self.load.keys.as_str().into(),
            self.load.file.as_str().into(),
            NEVER.into(),
            clock::millis().into(),
            // No day of a month is later than that month.
            format!("{}99", dated.day).into(),
            first.into(),
        ];
        tx.execute(begin, &args).await?;
        let sql =
            "SELECT id FROM full_load WHERE system = $1 AND object = $2 AND id = $3 AND (behind <> 0 OR state = 'superseded')";
        let late = tx.read(sql, &args[..3]).await?.first().map(|row| row.text(0));
        if late.is_some() {
            let sql = "UPDATE full_load SET state = $4, behind = CASE WHEN behind > $5 THEN behind ELSE $6 END \
                       WHERE system = $1 AND object = $2 AND id = $3 AND state = 'reading'";
            let [system, object, id, ..] = args;
            let state = if self.load.ended { "ended" } else { "reading" };
            tx.execute(sql, &[system, object, id, state.into(), newest.into(), NEVER.into()]).await?;
        }
        Ok(late)
    }
}
