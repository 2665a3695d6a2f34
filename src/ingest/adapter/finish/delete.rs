//! The deletions of a full load: published batch by batch, and only then are their keys forgotten.

use serde_json::{Value, json};

use super::{Ended, parts::OTHERS};
use crate::ingest::{Ingestor, count_new_occurrences, has_overlapping_object};
use db::{Arg, Error, Slices};
use mapping::Mapped;
use model::{
    clock,
    event::{Event, Op},
};
use sources::{
    load::{book::Gone, gone},
    parse_time_millis,
};

/// Deletions of one transaction.
const BATCH: i64 = 512;

/// Makes the deletions of a load, batch by batch. False if cancelled before.
pub(super) async fn delete(hand_over: &mut Ingestor, object: &str, load: &Ended) -> Result<bool, Error> {
    // The keys that stay are passed once, not once for each batch.
    let mut after = String::new();
    loop {
        let gone = vanished(hand_over, load, &after).await?;
        let Some(last) = gone.last() else {
            let sql = "UPDATE full_load SET state = 'done', at = $4 WHERE system = $1 AND object = $2 AND id = $3 AND state = 'deleting'";
            let args = [hand_over.spec.slug.as_str().into(), object.into(), load.id.as_str().into(), clock::millis().into()];
            hand_over.shared.store.write(sql, &args).await?;
            return Ok(true);
        };
        after.clone_from(&last.id);
        let bookdate = clock::iso_date(clock::today());
        let events = gone.iter().map(|key| {
            let version = hand_over.spec.object(object).map_or(1, |object| object.version(&key.gone.dataset.as_str().into()));
            hand_over.maker.make(mapped(load, key, version), &gone::row(object, &load.id, &load.file, &key.id), &bookdate)
        });
        let events: Vec<Event> = events.collect();
        if !hand_over.publish(events.clone()).await? {
            return Ok(false);
        }
        forget(hand_over, object, load, &gone, &events, &bookdate).await?;
    }
}

/// A key that is to be deleted.
struct Key {
    id: String,
    gone: Gone,
    /// Of its last news.
    sequence: i64,
}

/// The next keys to delete. They are looked for slice by slice: millions that stay may lie before them.
async fn vanished(hand_over: &Ingestor, load: &Ended, after: &str) -> Result<Vec<Key>, Error> {
    let sql =
        "SELECT MAX(id) FROM (SELECT id FROM load_key WHERE system = $1 AND keys = $2 AND id > $3 ORDER BY id LIMIT $4) AS slice";
    let args: [Arg; 2] = [hand_over.spec.slug.as_str().into(), load.keys.as_str().into()];
    let (mut slices, mut after) = (Slices::new(&hand_over.shared.store, sql, &args).starting_after(after), after.to_owned());
    while let Some(last) = slices.read().await?.map(|row| row.text(0)) {
        let gone = vanished_between(hand_over, load, &after, &last).await?;
        if !gone.is_empty() {
            return Ok(gone);
        }
        after = last;
    }
    Ok(Vec::new())
}

async fn vanished_between(hand_over: &Ingestor, load: &Ended, after: &str, last: &str) -> Result<Vec<Key>, Error> {
    let sql = format!(
        "SELECT id, sealed, sequence FROM load_key WHERE system = $1 AND keys = $2 AND load_id <> $3 AND sequence < $4 \
         AND load_id NOT IN ({OTHERS}) AND ($7 = '' OR (first_load = $7 AND load_id = '')) AND id > $6 AND id <= $8 \
         ORDER BY id LIMIT $5"
    );
    let args = [
        hand_over.spec.slug.as_str().into(),
        load.keys.as_str().into(),
        load.id.as_str().into(),
        load.sequence.into(),
        BATCH.into(),
        after.into(),
        load.only_of(),
        last.into(),
    ];
    let rows = hand_over.shared.store.read(&sql, &args).await?;
    let open = |row: &db::Row| {
        let plain = hand_over.shared.keys.open(&row.text(1));
        let gone = plain.and_then(|plain| serde_json::from_slice(&plain).ok());
        Ok(Key { id: row.text(0), gone: gone.ok_or_else(db::sealed::decryption_error)?, sequence: row.int(2) })
    };
    rows.iter().map(open).collect()
}

fn mapped(load: &Ended, Key { gone, sequence, .. }: &Key, version: u32) -> Mapped {
    // What a list does not have is gone, however new its last news was. By this sequence a later list knows who deleted it.
    let sequence = match load.sequence {
        i64::MAX if gone.is_counted => sequence.saturating_add(1),
        i64::MAX => parse_time_millis(&load.occurred_at).unwrap_or_default().max(sequence.saturating_add(1)),
        newest => newest,
    };
    Mapped {
        dataset: gone.dataset.as_str().into(),
        version,
        op: Op::Delete,
        key: gone.key.clone(),
        division: gone.division.clone(),
        occurred_at: load.occurred_at.clone(),
        sequence,
        partition: gone.partition.clone(),
        purpose: gone.purpose.clone(),
        authorization: gone.authorization.clone(),
        record: gone.record.clone(),
        quality: Vec::new(),
        index: 0,
    }
}

/// The bus has the deletions: their keys go, and are counted once, whoever was first.
async fn forget(
    hand_over: &Ingestor,
    object: &str,
    load: &Ended,
    gone: &[Key],
    events: &[Event],
    bookdate: &str,
) -> Result<(), Error> {
    let system = hand_over.spec.slug.as_str();
    let rows: Vec<Value> = gone.iter().map(|key| json!([key.id])).collect();
    let mut tx = hand_over.shared.store.begin().await?;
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
    let sent: Vec<(&str, &Event)> = gone.iter().map(|key| key.id.as_str()).zip(events).collect();
    gone::keep(&mut tx, &hand_over.shared.keys, (system, load.keys.as_str()), &sent).await?;
    let records = if has_overlapping_object(&hand_over.spec, object) {
        count_new_occurrences(&mut tx, events).await?
    } else {
        usize::try_from(count).unwrap_or(usize::MAX)
    };
    hand_over.count(&mut tx, bookdate, records, 0).await?;
    let sql = "UPDATE full_load SET deleted = deleted + $4 WHERE system = $1 AND object = $2 AND id = $3";
    let count = i64::try_from(count).unwrap_or(i64::MAX);
    tx.execute(sql, &[system.into(), object.into(), load.id.as_str().into(), count.into()]).await?;
    tx.commit().await
}
