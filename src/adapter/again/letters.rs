//! The rows that a program refused, out of their dead letters: all that the hub has of what was pushed, and of rows that their
//! table has changed since.

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

use crate::{
    refused::OF_LETTER,
    source::{Batch, Error, Position, Source, UNREACHABLE},
};
use base::{config::keys::Keys, envelope::System, error::Fault};
use map::{Row, data::no_facts};
use store::Store;

/// The letters of one object.
pub struct Letters {
    pub store: Store,
    pub keys: Keys,
    pub system: System,
    pub object: String,
    /// Those filed since, in milliseconds since 1970.
    pub since: i64,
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
        let sql = "SELECT id, place, body, faults FROM dead WHERE system = $1 AND dataset = $2 AND stage = 'map' AND state = 'rejected' AND at >= $3 \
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
    /// The row as it came; none if the letter has less than that.
    fn row(&self, letter: &store::Row) -> Result<Option<Row>, store::Error> {
        let body = store::sealed::open(&self.keys, letter.str(2))?;
        let Ok(data) = serde_json::from_slice::<serde_json::Value>(&body) else { return Ok(None) };
        let faults: Vec<Fault> = serde_json::from_str(&letter.text(3)).unwrap_or_default();
        Ok(Some(Row {
            object: self.object.clone(),
            origin: format!("{OF_LETTER}{}", letter.text(0)),
            file: faults.into_iter().find_map(|fault| fault.place.file).unwrap_or_else(|| self.object.clone()),
            number: 0,
            data: data.into(),
            meta: no_facts(),
        }))
    }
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
        let mut letters = Letters { store, keys, system: "toy".into(), object: "PAY".to_owned(), since: 0 };
        let held = letters.read(&Position::default(), 10).await;
        assert!(matches!(held, Err(Error::Unreachable(fault)) if fault.code == store::sealed::SEALED));
        letters.keys = newer;
        assert_eq!(letters.read(&Position::default(), 10).await.unwrap().rows.len(), 1);
    }
}
