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
            batch.rows.extend(self.row(letter));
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
    /// The row as it came; none if it was sealed with another key.
    fn row(&self, letter: &store::Row) -> Option<Row> {
        let data: serde_json::Value = serde_json::from_slice(&self.keys.open(&letter.text(2))?).ok()?;
        let faults: Vec<Fault> = serde_json::from_str(&letter.text(3)).unwrap_or_default();
        Some(Row {
            object: self.object.clone(),
            origin: format!("{OF_LETTER}{}", letter.text(0)),
            file: faults.into_iter().find_map(|fault| fault.place.file).unwrap_or_else(|| self.object.clone()),
            number: 0,
            data: data.into(),
            meta: no_facts(),
        })
    }
}
