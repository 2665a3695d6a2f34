//! Refused rows whose keys are not known. Such a row may be new, or rubbish, or one of those that vanished with its key damaged: it counts
//! as a row that could not be read, and so holds the deletions.
//!
//! It does so until it is cleared: a load that had it lacked no key, or was released. Else one bad row that nobody corrects would hold
//! every load. It is known again by all of its content, since the empty keys of two persons are alike.

use std::collections::BTreeSet;

use super::{book::Book, notes::Notes};
use store::{Arg, Error, Rows, Store, Tx};

impl Book<'_> {
    /// Notes the strangers of a batch, and tells how many are not cleared. `known` has those ids of its refused rows that a key has.
    pub(super) async fn strangers(&self, tx: &mut Tx, notes: &Notes, known: &BTreeSet<String>, full: &str) -> Result<i64, Error> {
        let rows: Rows = notes.strangers(known, self.load.listed).into_iter().collect();
        if rows.is_empty() {
            return Ok(0);
        }
        let sql = "INSERT INTO load_stranger (system, keys, id, load_id, cleared) SELECT $2, $3, value ->> 0, $4, 0 FROM {rows} WHERE true \
                   ON CONFLICT (system, keys, id) DO UPDATE SET load_id = excluded.load_id RETURNING cleared";
        let args: [Arg; 4] = [rows.into(), self.system.as_str().into(), self.load.keys.as_str().into(), full.into()];
        Ok(tx.read(sql, &args).await?.iter().map(|row| 1 - row.int(0)).sum())
    }

    /// Forgets those that a load did not have, at its end.
    pub(super) async fn forget_strangers(&self, tx: &mut Tx, full: &str) -> Result<(), Error> {
        let sql = "DELETE FROM load_stranger WHERE system = $1 AND keys = $2 AND load_id <> $3";
        tx.execute(sql, &[self.system.as_str().into(), self.load.keys.as_str().into(), full.into()]).await.map(drop)
    }
}

/// Clears the strangers of a load that may delete, or that lacks no key. One that is too new to vanish is lacking too: it may vanish with
/// the next load.
pub(crate) async fn clear(store: &Store, (system, keys): (&str, &str), load: &str, may_delete: bool) -> Result<(), Error> {
    let sql = "UPDATE load_stranger SET cleared = 1 WHERE system = $1 AND keys = $2 AND load_id = $3 AND cleared = 0 \
               AND ($4 = 1 OR NOT EXISTS (SELECT 1 FROM load_key k WHERE k.system = $1 AND k.keys = $2 AND k.load_id <> $3))";
    store.write(sql, &[system.into(), keys.into(), load.into(), i64::from(may_delete).into()]).await.map(drop)
}
