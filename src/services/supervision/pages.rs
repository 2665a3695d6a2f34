//! Pages through all facts: first by person, then the facts that name no person.

use super::repository;
use db::{Error, Store};
use versions::facts::{lock_objects, mark_due};
use versions::repository::facts;

const SIZE: i64 = 400;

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
        let persons = if self.has_all_persons { Vec::new() } else { self.read_persons(store).await? };
        self.has_all_persons = persons.is_empty();
        let objects = if self.has_all_persons { self.read_objects(store).await? } else { Vec::new() };
        Ok((persons.len() + objects.len() > 0).then_some(Page { persons, objects }))
    }

    async fn read_persons(&mut self, store: &Store) -> Result<Vec<String>, Error> {
        let page = repository::persons_after(store, &self.last, SIZE).await?;
        self.last = page.last;
        Ok(page.persons)
    }

    async fn read_objects(&mut self, store: &Store) -> Result<Vec<String>, Error> {
        let objects = facts::objects_without_persons_after(store, &self.last, SIZE).await?;
        self.last = objects.last().cloned().unwrap_or_default();
        Ok(objects)
    }
}

impl Page {
    pub async fn make_due(&self, store: &Store) -> Result<(), Error> {
        let mut tx = store.begin().await?;
        mark_due(&mut tx, self.persons.iter().collect()).await?;
        lock_objects(&mut tx, self.objects.iter().collect()).await?;
        facts::make_objects_due(&mut tx, &self.objects).await?;
        tx.commit().await
    }
}
