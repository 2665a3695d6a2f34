//! Handles late files, which arrive after a full file of a later day and so do not show the current state.
//!
//! A late file, full or not, marks no keys and supersedes no load. It is a load of its own, in which only the keys that it
//! introduced can vanish, because the later file lacked them. They are deleted as they would have been in the right order, with
//! the later file's time and limit.
//!
//! A file name alone never causes a deletion: its number may be a counter, a typo, or the first of two days. The records must
//! confirm it. Nothing is deleted either if the later file's records have their own times. A row that returned with its old time
//! would then stay older than its deletion forever, and the file that returns it may also be in transit.

use super::{Dated, Load, key_store::KeyStore};
use db::{Arg, Error, Tx};
use model::clock;

/// A sequence that nothing is older than. `i64::MIN` itself means a load without a time.
const NEVER: i64 = i64::MIN + 1;

/// Returns the day in a file's name, for comparison with later arrivals. A future day is ignored as a typo, because it would make
/// all other files late.
pub(super) fn day(load: &Load) -> &str {
    let today = clock::today_in_digits();
    load.dated.as_ref().map(|dated| dated.day.as_str()).filter(|day| *day <= today.as_str()).unwrap_or_default()
}

/// Returns the sequence of a batch's newest record, or `i64::MAX` if that record is dated after the day in the file name.
fn confirmed_sequence(dated: &Dated, newest: Option<&(i64, String)>) -> i64 {
    let Some((sequence, time)) = newest else { return i64::MIN };
    let day: String = time.chars().filter(char::is_ascii_digit).take(dated.day.len()).collect();
    if day > dated.day { i64::MAX } else { *sequence }
}

impl KeyStore<'_> {
    /// Returns the id of the file's load if the file is late. It stays late to its end, whatever is decided about the later load
    /// meanwhile. With half of its keys marked, it would delete the other half.
    pub(super) async fn late_load_id(&self, tx: &mut Tx, newest: Option<&(i64, String)>) -> Result<Option<String>, Error> {
        let Some(dated) = &self.load.dated else { return Ok(None) };
        let newest = confirmed_sequence(dated, newest);
        // A full file whose first batch contradicts its name is an ordinary full file. A delta needs this load to record the
        // contradiction.
        let first = if self.load.full.is_some() { newest } else { i64::MIN };
        // A held load deletes these keys itself when it is released, and a load with rejected rows may have contained them.
        // `sequence` stays `NEVER`, so that an earlier release of the hub, which takes this for a full load, deletes nothing.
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
            // Append 99, so that no day of a month sorts after that month.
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
