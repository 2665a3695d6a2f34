//! The rows that a program refused, out of their dead letters: all that the hub has of what was pushed, and of rows that their
//! table has changed since.

use std::collections::BTreeSet;

use async_trait::async_trait;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::row_dead_letters::{DEAD_LETTER_ORIGIN_PREFIX, take_mapping_context};
use db::Store;
use errors::Fault;
use mapping::{Row, required::Column};
use model::{clock, event::System};
use settings::keys::Keys;
use sources::{Batch, Error, FirstRead, Position, Source, UNREACHABLE};

/// The letters of one object.
pub struct Letters {
    pub store: Store,
    pub keys: Keys,
    pub system: System,
    pub object: String,
    /// Those filed since, in milliseconds since 1970.
    pub since: i64,
    /// Of a table: the columns that its program reads.
    pub required: BTreeSet<Column>,
}

/// The content of a position: the last letter.
#[derive(Default, Serialize, Deserialize)]
struct Place {
    place: i64,
    id: String,
}

#[async_trait]
impl Source for Letters {
    async fn read(&mut self, position: &Position, max: usize) -> Result<Batch, Error> {
        let mut last: Place = serde_json::from_value(position.0.clone()).unwrap_or_default();
        let sql = "SELECT id, place, body, faults, at FROM dead WHERE system = $1 AND dataset = $2 AND stage = 'map' AND state = 'rejected' AND at >= $3 \
                   AND (place, id) > ($4, $5) ORDER BY place, id LIMIT $6";
        let args = [
            self.system.as_str().into(),
            self.object.as_str().into(),
            self.since.into(),
            last.place.into(),
            last.id.as_str().into(),
            i64::try_from(max).unwrap_or(i64::MAX).into(),
        ];
        let letters = self.store.read(sql, &args).await.map_err(|error| {
            Error::Unreachable(Fault::new(UNREACHABLE, "the store of the hub does not answer").hint(error.fault().to_string()))
        })?;
        let mut batch = Batch { more: letters.len() >= max, ..Batch::default() };
        for letter in &letters {
            last = Place { place: letter.int(1), id: letter.text(0) };
            batch.rows.extend(self.row(letter).map_err(|error| Error::Unreachable(error.fault()))?);
        }
        batch.next = Position(serde_json::to_value(&last).unwrap_or_default());
        Ok(batch)
    }

    /// They are chosen by when they were filed.
    fn since(&self, _: &str, _: &Position) -> Option<Position> {
        Some(Position::default())
    }
}

impl Letters {
    /// The row as it came, with its header and the clock of that time; none if the letter has less than that.
    fn row(&self, letter: &db::Row) -> Result<Option<Row>, db::Error> {
        let body = db::sealed::open(&self.keys, letter.str(2))?;
        let Ok(mut data) = serde_json::from_slice::<serde_json::Value>(&body) else { return Ok(None) };
        let (header, at) = take_mapping_context(&mut data);
        // A row from before a column was renamed would be mapped with a null in its place. The table has the row in its new form.
        if !self.required.iter().all(|column| has_column(&data, column)) {
            return Ok(None);
        }
        let then = FirstRead { at: at.unwrap_or_else(|| letter.int(4)), is_overtaken: true }.clock();
        let mut facts = json!({ "read_at": clock::rfc3339(then), "today": clock::iso_date(then.date()) });
        if let Some(header) = header {
            facts["header"] = header;
        }
        let faults: Vec<Fault> = serde_json::from_str(&letter.text(3)).unwrap_or_default();
        Ok(Some(Row {
            object: self.object.clone(),
            origin: format!("{DEAD_LETTER_ORIGIN_PREFIX}{}", letter.text(0)),
            file: faults.into_iter().find_map(|fault| fault.place.file).unwrap_or_else(|| self.object.clone()),
            number: 0,
            data: data.into(),
            meta: facts.into(),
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

    /// It was passed over, and the reading was done.
    #[tokio::test]
    async fn a_letter_under_newer_keys_holds_the_reading_up() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        let (keys, newer) = (Keys::dry_run(), Keys::dry_run().next().unwrap());
        let sql = "INSERT INTO dead (id, state, stage, subscription, partition_key, event_id, occurrence, system, bookdate, dataset, \
                   code, faults, body, at, note, place) VALUES ('l', 'rejected', 'map', '', '', '', '', 'toy', '', 'PAY', '', '[]', $1, 1, '', 1)";
        store.write(sql, &[newer.seal(br#"{"NO":"1"}"#).into()]).await.unwrap();
        let mut letters =
            Letters { store, keys, system: "toy".into(), object: "PAY".to_owned(), since: 0, required: BTreeSet::new() };
        let held = letters.read(&Position::default(), 10).await;
        std::assert_matches!(held, Err(Error::Unreachable(fault)) if fault.code == db::sealed::UNDECRYPTABLE);
        letters.keys = newer;
        assert_eq!(letters.read(&Position::default(), 10).await.unwrap().rows.len(), 1);
    }

    /// A deletion that the head of its message told came out as an upsert, and dated today it undid all that was pushed since.
    #[tokio::test]
    async fn a_row_has_the_header_and_the_clock_that_it_had() {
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
        let kept = crate::row_dead_letters::dead_letter_body(&row, header.as_object().unwrap().clone(), Some(1_499_043_600_000));
        let sql = "INSERT INTO dead (id, state, stage, subscription, partition_key, event_id, occurrence, system, bookdate, dataset, \
                   code, faults, body, at, note, place) \
                   VALUES ($1, 'rejected', 'map', '', '', '', '', 'toy', '', 'PAY', '', '[]', $2, 1499130000000, '', 1)";
        for (id, body) in [("a", kept), ("b", br#"{"NO":"1"}"#.to_vec())] {
            store.write(sql, &[id.into(), keys.seal(&body).into()]).await.unwrap();
        }
        let mut letters =
            Letters { store, keys, system: "toy".into(), object: "PAY".to_owned(), since: 0, required: BTreeSet::new() };
        let rows = letters.read(&Position::default(), 10).await.unwrap().rows;
        assert!(rows.iter().all(|read| read.data == row.data));
        assert_eq!(*rows[0].meta, json!({ "header": header, "read_at": "2017-07-03T09:00:00+08:00", "today": "2017-07-03" }));
        assert_eq!(rows[1].meta["today"], "2017-07-04", "a letter that has no clock has the time when it was filed");
    }
}
