//! Publishes the deletions of a full load in batches, and only then removes their keys.

use serde_json::{Value, json};

use super::{EndedLoad, multi_file::OTHER_PARTS};
use crate::ingest::{Ingestor, count_new_occurrences, has_overlapping_object};
use db::{Arg, Error, Slices};
use mapping::Mapped;
use model::{
    clock,
    event::{Event, Op},
};
use sources::{
    load::{key_store::Tombstone, tombstone_outbox},
    parse_time_millis,
};

/// Deletions per transaction.
const BATCH: i64 = 512;

/// Makes the deletions of a load, batch by batch. Returns `false` if cancelled first.
pub(super) async fn delete(ingestor: &mut Ingestor, object: &str, load: &EndedLoad) -> Result<bool, Error> {
    // Keep a cursor, so that the remaining keys are scanned once and not once per batch.
    let mut after = String::new();
    loop {
        let keys = vanished(ingestor, load, &after).await?;
        let Some(last) = keys.last() else {
            let sql = "UPDATE full_load SET state = 'done', at = $4 WHERE system = $1 AND object = $2 AND id = $3 AND state = 'deleting'";
            let args = [ingestor.spec.slug.as_str().into(), object.into(), load.id.as_str().into(), clock::millis().into()];
            ingestor.shared.store.write(sql, &args).await?;
            return Ok(true);
        };
        after.clone_from(&last.id);
        let bookdate = clock::iso_date(clock::today());
        let events = keys.iter().map(|key| {
            let version = ingestor.spec.object(object).map_or(1, |object| object.version(&key.tombstone.dataset.as_str().into()));
            ingestor.maker.make(
                to_deletion(load, key, version),
                &tombstone_outbox::row(object, &load.id, &load.file, &key.id),
                &bookdate,
            )
        });
        let events: Vec<Event> = events.collect();
        if !ingestor.publish(events.clone()).await? {
            return Ok(false);
        }
        commit_deletions(ingestor, object, load, &keys, &events, &bookdate).await?;
    }
}

/// A key to delete.
struct VanishedKey {
    id: String,
    tombstone: Tombstone,
    /// The sequence of its latest version.
    sequence: i64,
}

/// Returns the next keys to delete. It scans in slices, because millions of remaining keys may precede them.
async fn vanished(ingestor: &Ingestor, load: &EndedLoad, after: &str) -> Result<Vec<VanishedKey>, Error> {
    let sql =
        "SELECT MAX(id) FROM (SELECT id FROM load_key WHERE system = $1 AND keys = $2 AND id > $3 ORDER BY id LIMIT $4) AS slice";
    let args: [Arg; 2] = [ingestor.spec.slug.as_str().into(), load.keys.as_str().into()];
    let (mut slices, mut after) = (Slices::new(&ingestor.shared.store, sql, &args).starting_after(after), after.to_owned());
    while let Some(last) = slices.read().await?.map(|row| row.text(0)) {
        let keys = vanished_between(ingestor, load, &after, &last).await?;
        if !keys.is_empty() {
            return Ok(keys);
        }
        after = last;
    }
    Ok(Vec::new())
}

async fn vanished_between(ingestor: &Ingestor, load: &EndedLoad, after: &str, last: &str) -> Result<Vec<VanishedKey>, Error> {
    let sql = format!(
        "SELECT id, sealed, sequence FROM load_key WHERE system = $1 AND keys = $2 AND load_id <> $3 AND sequence < $4 \
         AND load_id NOT IN ({OTHER_PARTS}) AND ($7 = '' OR (first_load = $7 AND load_id = '')) AND id > $6 AND id <= $8 \
         ORDER BY id LIMIT $5"
    );
    let args = [
        ingestor.spec.slug.as_str().into(),
        load.keys.as_str().into(),
        load.id.as_str().into(),
        load.sequence.into(),
        BATCH.into(),
        after.into(),
        load.introduced_by(),
        last.into(),
    ];
    let rows = ingestor.shared.store.read(&sql, &args).await?;
    let open = |row: &db::Row| {
        let plain = ingestor.shared.keys.open(&row.text(1));
        let tombstone = plain.and_then(|plain| serde_json::from_slice(&plain).ok());
        Ok(VanishedKey { id: row.text(0), tombstone: tombstone.ok_or_else(db::sealed::decryption_error)?, sequence: row.int(2) })
    };
    rows.iter().map(open).collect()
}

fn to_deletion(load: &EndedLoad, VanishedKey { tombstone, sequence, .. }: &VanishedKey, version: u32) -> Mapped {
    // A key that a deletion scan lacks is deleted, however new its latest version is. A later scan recognises this deletion by
    // its sequence.
    let sequence = match load.sequence {
        i64::MAX if tombstone.is_counted => sequence.saturating_add(1),
        i64::MAX => parse_time_millis(&load.occurred_at).unwrap_or_default().max(sequence.saturating_add(1)),
        newest => newest,
    };
    Mapped {
        dataset: tombstone.dataset.as_str().into(),
        version,
        op: Op::Delete,
        key: tombstone.key.clone(),
        division: tombstone.division.clone(),
        occurred_at: load.occurred_at.clone(),
        sequence,
        partition: tombstone.partition.clone(),
        purpose: tombstone.purpose.clone(),
        authorization: tombstone.authorization.clone(),
        record: tombstone.record.clone(),
        quality: Vec::new(),
        index: 0,
    }
}

/// Removes the keys whose deletions are on the bus, and counts each deletion once, even if another process was first.
async fn commit_deletions(
    ingestor: &Ingestor,
    object: &str,
    load: &EndedLoad,
    deleted: &[VanishedKey],
    events: &[Event],
    bookdate: &str,
) -> Result<(), Error> {
    let system = ingestor.spec.slug.as_str();
    let rows: Vec<Value> = deleted.iter().map(|key| json!([key.id])).collect();
    let mut tx = ingestor.shared.store.begin().await?;
    let sql = "DELETE FROM load_key WHERE system = $2 AND keys = $3 AND load_id <> $4 AND sequence < $5 \
               AND id IN (SELECT value ->> 0 FROM {rows})";
    let args: [Arg; 5] = [
        Value::Array(rows).to_string().into(),
        system.into(),
        load.keys.as_str().into(),
        load.id.as_str().into(),
        load.sequence.into(),
    ];
    let count = tx.execute(sql, &args).await?;
    let sent: Vec<(&str, &Event)> = deleted.iter().map(|key| key.id.as_str()).zip(events).collect();
    tombstone_outbox::insert_tombstones(&mut tx, &ingestor.shared.keys, (system, load.keys.as_str()), &sent).await?;
    let records = if has_overlapping_object(&ingestor.spec, object) {
        count_new_occurrences(&mut tx, events).await?
    } else {
        usize::try_from(count).unwrap_or(usize::MAX)
    };
    ingestor.count(&mut tx, bookdate, records, 0).await?;
    let sql = "UPDATE full_load SET deleted = deleted + $4 WHERE system = $1 AND object = $2 AND id = $3";
    let count = i64::try_from(count).unwrap_or(i64::MAX);
    tx.execute(sql, &[system.into(), object.into(), load.id.as_str().into(), count.into()]).await?;
    tx.commit().await
}
