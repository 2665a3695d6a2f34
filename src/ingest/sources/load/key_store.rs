//! Stores the keys of loads, with one statement per batch, in the same transaction as the position.

use std::collections::BTreeMap;

pub use super::batch_keys::{BatchKeys, Tombstone, key_id, tombstone_of};
use super::{Load, late_files};
use db::{Arg, Error, Rows, Store, Tx};
use model::{clock, event::System};
use settings::keys::Keys;

/// Returns the highest sequence that the source itself has given each of these keys, where known.
pub async fn sequences(store: &Store, system: &System, load: &Load, ids: &[String]) -> Result<BTreeMap<String, i64>, Error> {
    if ids.is_empty() {
        return Ok(BTreeMap::new());
    }
    // Exclude keys that this scan introduced, because their later rows may still follow.
    let sql = "SELECT k.id, k.sequence FROM {rows} CROSS JOIN load_key k \
               WHERE k.system = $2 AND k.keys = $3 AND k.id = value ->> 0 AND k.first_load <> $4";
    let rows: Rows = ids.iter().collect();
    let load_id = load.full.as_deref().unwrap_or_default();
    let found = store.read(sql, &[rows.into(), system.as_str().into(), load.keys.as_str().into(), load_id.into()]).await?;
    Ok(found.iter().map(|row| (row.text(0), row.int(1))).collect())
}

/// Writes the keys of one object's load.
pub struct KeyStore<'a> {
    pub system: &'a System,
    pub object: &'a str,
    pub load: &'a Load,
    pub keys: &'a Keys,
}

impl KeyStore<'_> {
    /// Stores a batch's keys, its number of unreadable rows, and whether the load has ended.
    pub async fn record_batch(&self, tx: &mut Tx, batch_keys: &BatchKeys, unread: usize) -> Result<(), Error> {
        let late = self.late_load_id(tx, batch_keys.newest.as_ref()).await?;
        let full = self.load.full.as_deref().filter(|_| late.is_none());
        let damaged = match full {
            Some(full) => self.count_damaged(tx, batch_keys, full).await?,
            None => 0,
        };
        self.upserts(tx, batch_keys, full, late.as_deref()).await?;
        self.deletes(tx, batch_keys).await?;
        if let Some(full) = full {
            self.unmapped(tx, batch_keys, full).await?;
            // The number of rows in a gap is unknown. One is enough to hold the deletions.
            let unread = (unread + batch_keys.keyless + damaged).max(usize::from(self.load.ended && self.load.has_gaps));
            self.progress(tx, batch_keys, full, unread).await?;
        } else if late.is_none() && self.load.original_id.is_none() && !batch_keys.unmapped.is_empty() {
            // A later row proves that its key exists, even if it was not mapped. Pending deletions leave that key to the next
            // full file.
            let sql = "SELECT id FROM full_load WHERE system = $1 AND keys = $2 AND state IN ('ended', 'held', 'deleting') AND behind = 0 \
                       ORDER BY at DESC LIMIT 1";
            let waiting = tx.read(sql, &[self.system.as_str().into(), self.keys_name()]).await?;
            if let Some(id) = waiting.first().map(|row| row.text(0)) {
                self.unmapped(tx, batch_keys, &id).await?;
            }
        }
        Ok(())
    }

    async fn upserts(&self, tx: &mut Tx, batch_keys: &BatchKeys, full: Option<&str>, late: Option<&str>) -> Result<(), Error> {
        let sealed = |tombstone: &Tombstone| self.keys.seal(&serde_json::to_vec(tombstone).unwrap_or_default());
        let rows: Rows = batch_keys
            .states
            .iter()
            .filter_map(|(id, state)| Some((id, &state.row, state.sequence, sealed(state.tombstone.as_ref()?))))
            .collect();
        if rows.is_empty() {
            return Ok(());
        }
        // A delta keeps the full load's mark, and a stale version changes nothing.
        let sql = "INSERT INTO load_key (system, keys, id, row_id, load_id, first_load, sequence, sealed) \
             SELECT $2, $3, value ->> 0, value ->> 1, $4, $5, CAST(value ->> 2 AS BIGINT), value ->> 3 FROM {rows} WHERE true \
             ON CONFLICT (system, keys, id) DO UPDATE SET \
             load_id = CASE WHEN excluded.load_id = '' THEN load_key.load_id ELSE excluded.load_id END, row_id = excluded.row_id, \
             sealed = CASE WHEN excluded.sequence >= load_key.sequence THEN excluded.sealed ELSE load_key.sealed END, \
             sequence = CASE WHEN excluded.sequence >= load_key.sequence THEN excluded.sequence ELSE load_key.sequence END";
        let first = full.or(late).unwrap_or_default();
        let full = match full {
            Some(full) => full.to_owned(),
            None => self.pending_load_id(tx).await?,
        };
        tx.execute(sql, &[rows.into(), self.system.as_str().into(), self.keys_name(), full.into(), first.into()]).await.map(drop)
    }

    /// Returns the load that must count these keys as present although it is not reading them now. That is a deletion scan whose
    /// deletions are pending, since no key is too new for it to delete. It may also be the pending load of a file being reread,
    /// which had rejected these rows.
    async fn pending_load_id(&self, tx: &mut Tx) -> Result<String, Error> {
        let sql = "SELECT id FROM full_load WHERE system = $1 AND keys = $2 \
             AND (state = 'reading' AND sequence = $3 OR state IN ('ended', 'held', 'deleting') AND behind = 0 AND (sequence = $3 OR id = $4)) \
             ORDER BY at DESC LIMIT 1";
        let original_id = self.load.original_id.as_deref().unwrap_or_default();
        let rows = tx.read(sql, &[self.system.as_str().into(), self.keys_name(), i64::MAX.into(), original_id.into()]).await?;
        Ok(rows.first().map(|row| row.text(0)).unwrap_or_default())
    }

    async fn deletes(&self, tx: &mut Tx, batch_keys: &BatchKeys) -> Result<(), Error> {
        let deleted = batch_keys.states.iter().filter(|(_, state)| state.tombstone.is_none());
        let rows: Rows = deleted.map(|(id, state)| (id, state.sequence)).collect();
        if rows.is_empty() {
            return Ok(());
        }
        let sql = "DELETE FROM load_key WHERE system = $2 AND keys = $3 AND id IN (SELECT k.id FROM {rows} CROSS JOIN load_key k \
             WHERE k.system = $2 AND k.keys = $3 AND k.id = value ->> 0 AND CAST(value ->> 1 AS BIGINT) >= k.sequence)";
        tx.execute(sql, &[rows.into(), self.system.as_str().into(), self.keys_name()]).await.map(drop)
    }

    async fn unmapped(&self, tx: &mut Tx, batch_keys: &BatchKeys, full: &str) -> Result<(), Error> {
        if batch_keys.unmapped.is_empty() {
            return Ok(());
        }
        let rows: Rows = batch_keys.unmapped.iter().collect();
        let sql =
            "UPDATE load_key SET load_id = $4 WHERE system = $2 AND keys = $3 AND row_id IN (SELECT value ->> 0 FROM {rows})";
        tx.execute(sql, &[rows.into(), self.system.as_str().into(), self.keys_name(), full.into()]).await.map(drop)
    }

    async fn progress(&self, tx: &mut Tx, batch_keys: &BatchKeys, full: &str, unread: usize) -> Result<(), Error> {
        let (sequence, occurred_at) = match self.load.is_scan {
            true => (i64::MAX, clock::rfc3339(clock::in_china(clock::now()))),
            false => batch_keys.newest.clone().unwrap_or((i64::MIN, String::new())),
        };
        let args: [Arg; 14] = [
            self.system.as_str().into(),
            self.object.into(),
            full.into(),
            self.keys_name(),
            self.load.file.as_str().into(),
            if self.load.ended { "ended" } else { "reading" }.into(),
            sequence.into(),
            occurred_at.into(),
            i64::try_from(unread).unwrap_or(i64::MAX).into(),
            self.load.max_drop.into(),
            clock::millis().into(),
            late_files::day(self.load).into(),
            batch_keys.rejected_count.into(),
            batch_keys.oldest.unwrap_or(i64::MAX).into(),
        ];
        let sql = "INSERT INTO full_load (system, object, id, keys, file, state, sequence, occurred_at, unread, max_drop, known, vanished, deleted, at, note, day, refused, oldest) \
             VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, 0, 0, 0, $11, '', $12, $13, $14) \
             ON CONFLICT (system, object, id) DO UPDATE SET state = excluded.state, unread = full_load.unread + excluded.unread, at = excluded.at, \
             refused = full_load.refused + excluded.refused, \
             oldest = CASE WHEN excluded.oldest < full_load.oldest THEN excluded.oldest ELSE full_load.oldest END, \
             occurred_at = CASE WHEN excluded.sequence > full_load.sequence THEN excluded.occurred_at ELSE full_load.occurred_at END, \
             sequence = CASE WHEN excluded.sequence > full_load.sequence THEN excluded.sequence ELSE full_load.sequence END \
             WHERE full_load.state = 'reading'";
        tx.execute(sql, &args).await?;
        // The keys now carry this load's mark, so an older load can no longer tell which of them it lacked.
        let older = "UPDATE full_load SET state = 'superseded' \
                     WHERE system = $1 AND keys = $2 AND id <> $3 AND (state IN ('held', 'deleting') OR state = 'ended' AND behind = 0)";
        tx.execute(older, &[self.system.as_str().into(), self.keys_name(), full.into()]).await.map(drop)
    }

    fn keys_name(&self) -> Arg {
        self.load.keys.as_str().into()
    }
}
