//! An outbox for the deletions of full loads, from publishing until a router has counted them.
//!
//! No source can supply them again, and their keys are already removed, so the database keeps the events. After a restore or a
//! purge they are republished under the same occurrences, which a router that already has them deduplicates.

use serde_json::{Map, Value};

use db::{Arg, Error, Rows, Store, Tx};
use mapping::{Row, data::empty_metadata};
use model::event::Event;
use settings::keys::Keys;

/// Deletions per statement.
const BATCH: i64 = 512;

/// Builds the placeholder row for a load's deletion of the key `id`.
pub fn row(object: &str, load: &str, file: &str, id: &str) -> Row {
    Row {
        object: object.to_owned(),
        origin: format!("{load}#gone/{id}"),
        file: file.to_owned(),
        number: 0,
        data: Value::Object(Map::new()).into(),
        meta: empty_metadata(),
    }
}

/// Stores deletions with the ids of their keys, in the transaction that removes those keys.
pub async fn insert_tombstones(
    tx: &mut Tx,
    secrets: &Keys,
    (system, keys): (&str, &str),
    deletions: &[(&str, &Event)],
) -> Result<(), Error> {
    let rows: Rows =
        deletions.iter().map(|(id, event)| (&event.occurrence, id, event.sequence, secrets.seal(&event.to_bytes()))).collect();
    let sql = "INSERT INTO load_gone (occurrence, system, keys, id, sequence, sealed) \
               SELECT value ->> 0, $2, $3, value ->> 1, CAST(value ->> 2 AS BIGINT), value ->> 3 FROM {rows} WHERE true \
               ON CONFLICT DO NOTHING";
    tx.execute(sql, &[rows.into(), system.into(), keys.into()]).await.map(drop)
}

/// Removes the deletions that a router has counted, and those whose key has returned, because sending them late would undo that.
/// A key from a reread older file has not returned. For a replayed deletion, only its dead letter shows that it was counted.
pub async fn sweep(store: &Store, system: &str) -> Result<(), Error> {
    let select_obsolete = "SELECT g.occurrence FROM load_gone g WHERE g.system = $1 AND g.occurrence > $2 \
                AND (EXISTS (SELECT 1 FROM arrival a WHERE a.occurrence = g.occurrence AND a.state <> 'early') \
                OR EXISTS (SELECT 1 FROM dead d WHERE d.occurrence = g.occurrence \
                AND COALESCE(d.stage = 'route' AND d.state = 'replayed', FALSE)) \
                OR EXISTS (SELECT 1 FROM load_key k WHERE k.system = g.system AND k.keys = g.keys AND k.id = g.id \
                AND (k.load_id <> '' OR k.sequence >= g.sequence))) ORDER BY g.occurrence LIMIT $3";
    let mut after = String::new();
    loop {
        let rows = store.read(select_obsolete, &[system.into(), after.as_str().into(), BATCH.into()]).await?;
        let Some(last) = rows.last() else { return Ok(()) };
        after = last.text(0);
        let occurrences = Arg::rows(rows.iter().map(|row| row.str(0)));
        store.write("DELETE FROM load_gone WHERE occurrence IN (SELECT value ->> 0 FROM {rows})", &[occurrences]).await?;
    }
}

/// Returns the next stored deletions with their occurrences, in occurrence order. One that cannot be decrypted has no event and
/// stays in the outbox.
pub async fn pending_tombstones(
    store: &Store,
    secrets: &Keys,
    system: &str,
    after: &str,
) -> Result<Vec<(String, Option<Event>)>, Error> {
    let sql = "SELECT occurrence, sealed FROM load_gone WHERE system = $1 AND occurrence > $2 ORDER BY occurrence LIMIT $3";
    let rows = store.read(sql, &[system.into(), after.into(), BATCH.into()]).await?;
    let open = |sealed: &str| secrets.open(sealed).and_then(|plain| serde_json::from_slice::<Event>(&plain).ok());
    Ok(rows.iter().map(|row| (row.text(0), open(row.str(1)))).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Otherwise the next reread would send it again, even if it was discarded since.
    #[tokio::test]
    async fn sweep_removes_a_replayed_deletion() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        for sql in [
            "INSERT INTO load_gone (occurrence, system, keys, id, sequence, sealed) \
             VALUES ('lost', 'toy', '', 'a', 1, ''), ('parked', 'toy', '', 'b', 1, '')",
            "INSERT INTO dead (id, state, stage, subscription, partition_key, event_id, occurrence, system, bookdate, dataset, code, \
             faults, body, at, note, place) VALUES ('d', 'replayed', 'route', '', '', '', 'parked', '', '', '', '', '', '', 1, '', 1)",
        ] {
            store.write(sql, &[]).await.unwrap();
        }
        sweep(&store, "toy").await.unwrap();
        let left = pending_tombstones(&store, &Keys::dry_run(), "toy", "").await.unwrap();
        assert_eq!(left.iter().map(|one| one.0.as_str()).collect::<Vec<_>>(), ["lost"]);
    }
}
