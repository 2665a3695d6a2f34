//! Pages through all facts: first by person, then the facts that name no person.

use db::{Arg, Error, Store};
use model::clock;
use versions::facts::{lock_objects, mark_due};

const SIZE: i64 = 400;
/// Selects a page of persons. Like `OBJECTS_WITHOUT_PERSONS`, it returns a cursor and the person or object to evaluate.
const PERSONS: &str = "SELECT k, COALESCE(r.new_key, k) FROM (SELECT DISTINCT value AS k FROM fact_link \
     WHERE kind = 'person' AND gone = 0 AND value > $1 ORDER BY value LIMIT $2) named \
     LEFT JOIN person_redirect r ON r.old_key = k ORDER BY k";
/// Selects a page of objects that name no person. The subquery repeats the cursor, or PostgreSQL would scan the links from
/// the start for every page.
const OBJECTS_WITHOUT_PERSONS: &str = "SELECT f.object_id, f.object_id FROM fact f WHERE f.object_id > $1 AND NOT EXISTS (SELECT 1 FROM fact_link l \
     WHERE l.object_id = f.object_id AND l.object_id > $1 AND l.kind = 'person' AND l.gone = 0) ORDER BY f.object_id LIMIT $2";
const DUE: &str = "UPDATE fact SET due = $2 FROM {rows} WHERE fact.object_id = value ->> 0";

#[derive(Default)]
pub(super) struct FactPages {
    has_all_persons: bool,
    last: String,
}

pub(super) struct Page {
    pub persons: Vec<String>,
    pub objects: Vec<String>,
}

impl FactPages {
    pub async fn next(&mut self, store: &Store) -> Result<Option<Page>, Error> {
        let persons = if self.has_all_persons { Vec::new() } else { self.read(store, PERSONS).await? };
        self.has_all_persons = persons.is_empty();
        let objects = if self.has_all_persons { self.read(store, OBJECTS_WITHOUT_PERSONS).await? } else { Vec::new() };
        Ok((persons.len() + objects.len() > 0).then_some(Page { persons, objects }))
    }

    async fn read(&mut self, store: &Store, sql: &'static str) -> Result<Vec<String>, Error> {
        let rows = store.read(sql, &[self.last.as_str().into(), SIZE.into()]).await?;
        self.last = rows.last().map(|row| row.text(0)).unwrap_or_default();
        Ok(rows.iter().map(|row| row.text(1)).collect())
    }
}

impl Page {
    pub async fn make_due(&self, store: &Store) -> Result<(), Error> {
        let mut tx = store.begin().await?;
        mark_due(&mut tx, self.persons.iter().collect()).await?;
        lock_objects(&mut tx, self.objects.iter().collect()).await?;
        tx.execute(DUE, &[Arg::rows(&self.objects), clock::millis().into()]).await?;
        tx.commit().await
    }
}
