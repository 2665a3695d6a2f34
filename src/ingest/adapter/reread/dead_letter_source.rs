//! A source that reads rejected rows from their dead letters. These are the hub's only copy of pushed rows, and of table rows
//! that have changed since.

use std::collections::BTreeSet;

use async_trait::async_trait;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::row_dead_letters::{DEAD_LETTER_ORIGIN_PREFIX, take_mapping_context};
use db::Store;
use dead_letters::repository::{UnmappedRow, UnmappedRowFilter, unmapped_rows};
use errors::Fault;
use mapping::{Row, required::Column};
use model::{clock, event::System};
use settings::keys::Keys;
use sources::{Batch, Error, Position, ReadOrder, Source, UNREACHABLE, first_read_clock};

/// The dead letters of one object.
pub struct DeadLetterSource {
    pub store: Store,
    pub keys: Keys,
    pub system: System,
    pub object: String,
    /// Only dead letters created at or after this time, in milliseconds since 1970.
    pub since: i64,
    /// For a table, the columns that its mapping script reads.
    pub required: BTreeSet<Column>,
}

/// The position: the last dead letter read.
#[derive(Default, Serialize, Deserialize)]
struct DeadLetterCursor {
    place: i64,
    id: String,
}

#[async_trait]
impl Source for DeadLetterSource {
    async fn read(&mut self, position: &Position, max: usize) -> Result<Batch, Error> {
        let mut last: DeadLetterCursor = serde_json::from_value(position.0.clone()).unwrap_or_default();
        let filter = UnmappedRowFilter {
            system: self.system.as_str(),
            object: &self.object,
            since: self.since,
            after: (last.place, &last.id),
            limit: i64::try_from(max).unwrap_or(i64::MAX),
        };
        let dead_letters = unmapped_rows(&self.store, &filter).await.map_err(|error| {
            Error::Unreachable(Fault::new(UNREACHABLE, "the hub's database is unavailable").hint(error.fault().to_string()))
        })?;
        let mut batch = Batch { more: dead_letters.len() >= max, ..Batch::default() };
        for dead_letter in &dead_letters {
            last = DeadLetterCursor { place: dead_letter.ordinal, id: dead_letter.id.clone() };
            if let Some(row) = self.row(dead_letter).map_err(|error| Error::Unreachable(error.fault()))? {
                batch.rows.push(row);
                batch.order.push(ReadOrder { position: dead_letter.ordinal, ..ReadOrder::default() });
            }
        }
        batch.next = Position(serde_json::to_value(&last).unwrap_or_default());
        Ok(batch)
    }

    /// Returns the position from which to reread dead letters since a given time. It is always the beginning, because the query
    /// itself filters dead letters by creation time.
    fn since(&self, _: &str, _: &Position) -> Option<Position> {
        Some(Position::default())
    }
}

impl DeadLetterSource {
    /// Rebuilds the source row stored in a dead letter, with its header values and the time at which it was first mapped.
    /// Returns `None` if the dead letter does not hold a complete row.
    fn row(&self, dead_letter: &UnmappedRow) -> Result<Option<Row>, db::Error> {
        let body = db::sealed::open(&self.keys, &dead_letter.body)?;
        let Ok(mut data) = serde_json::from_slice::<serde_json::Value>(&body) else { return Ok(None) };
        let (header, at) = take_mapping_context(&mut data);
        // A row from before a column rename would be mapped with a null for that column. Skip it: the table has the row in its
        // new form.
        if !self.required.iter().all(|column| has_column(&data, column)) {
            return Ok(None);
        }
        let read_at = first_read_clock(at.unwrap_or(dead_letter.at));
        let mut metadata = json!({ "read_at": clock::rfc3339(read_at), "today": clock::iso_date(read_at.date()) });
        if let Some(header) = header {
            metadata["header"] = header;
        }
        let faults: Vec<Fault> = serde_json::from_str(&dead_letter.faults).unwrap_or_default();
        Ok(Some(Row {
            object: self.object.clone(),
            origin: format!("{DEAD_LETTER_ORIGIN_PREFIX}{}", dead_letter.id),
            file: faults.into_iter().find_map(|fault| fault.place.file).unwrap_or_else(|| self.object.clone()),
            number: 0,
            data: data.into(),
            meta: metadata.into(),
        }))
    }
}

fn has_column(row: &serde_json::Value, column: &[String]) -> bool {
    let [name, of_child @ ..] = column else { return true };
    row.get(name).is_some_and(|value| value.as_array().into_iter().flatten().all(|child| has_column(child, of_child)))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The reread must not skip the dead letter and finish.
    #[tokio::test]
    async fn dead_letter_encrypted_with_newer_keys_blocks_the_reread() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        let (keys, newer) = (Keys::dry_run(), Keys::dry_run().next().unwrap());
        let sql = "INSERT INTO dead (id, state, stage, subscription, partition_key, event_id, occurrence, system, bookdate, dataset, \
                   code, faults, body, at, note, place) VALUES ('l', 'rejected', 'map', '', '', '', '', 'toy', '', 'PAY', '', '[]', $1, 1, '', 1)";
        store.write(sql, &[newer.seal(br#"{"NO":"1"}"#).into()]).await.unwrap();
        let mut source =
            DeadLetterSource { store, keys, system: "toy".into(), object: "PAY".to_owned(), since: 0, required: BTreeSet::new() };
        let result = source.read(&Position::default(), 10).await;
        std::assert_matches!(result, Err(Error::Unreachable(fault)) if fault.code == db::sealed::UNDECRYPTABLE);
        source.keys = newer;
        assert_eq!(source.read(&Position::default(), 10).await.unwrap().rows.len(), 1);
    }

    /// Without its header, a deletion would be mapped as an upsert. With today's date, a row would override everything pushed
    /// since.
    #[tokio::test]
    async fn row_keeps_its_original_header_and_clock() {
        let dir = tempfile::tempdir().unwrap();
        let (store, keys) = (Store::scratch(dir.path()).await.unwrap(), Keys::dry_run());
        let row = Row {
            object: "PAY".to_owned(),
            origin: String::new(),
            file: String::new(),
            number: 0,
            data: json!({ "NO": "1" }).into(),
            meta: mapping::data::empty_metadata(),
        };
        let header = json!({ "op": "delete" });
        let with_context =
            crate::row_dead_letters::dead_letter_body(&row, header.as_object().unwrap().clone(), Some(1_499_043_600_000));
        let sql = "INSERT INTO dead (id, state, stage, subscription, partition_key, event_id, occurrence, system, bookdate, dataset, \
                   code, faults, body, at, note, place) \
                   VALUES ($1, 'rejected', 'map', '', '', '', '', 'toy', '', 'PAY', '', '[]', $2, 1499130000000, '', 1)";
        for (id, body) in [("a", with_context), ("b", br#"{"NO":"1"}"#.to_vec())] {
            store.write(sql, &[id.into(), keys.seal(&body).into()]).await.unwrap();
        }
        let mut source =
            DeadLetterSource { store, keys, system: "toy".into(), object: "PAY".to_owned(), since: 0, required: BTreeSet::new() };
        let rows = source.read(&Position::default(), 10).await.unwrap().rows;
        assert!(rows.iter().all(|read| read.data == row.data));
        assert_eq!(*rows[0].meta, json!({ "header": header, "read_at": "2017-07-03T09:00:00+08:00", "today": "2017-07-03" }));
        assert_eq!(rows[1].meta["today"], "2017-07-04", "a dead letter without a clock uses its creation time");
    }
}
