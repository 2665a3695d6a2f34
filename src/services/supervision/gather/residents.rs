//! Loads what rules about residents need beyond a person's own facts: the birth date, and the deaths of a minor's parents.

use std::collections::{BTreeMap, BTreeSet};

use time::Date;

use super::{DueMarks, FactBatch, FactGraph, Scope};
use crate::{
    repository,
    resident::{self, AGE_OF_MAJORITY},
    unit::Resident,
};
use db::Error;
use identity::index::{IdentityKeys, birth_dates};

impl FactGraph {
    /// Adds to `scope` the children of the persons whose death a record in `due` states, and loads their facts.
    pub async fn load_bereaved(&mut self, due: &DueMarks, scope: &mut Scope) -> Result<(), Error> {
        let deaths =
            due.keys().map(|id| &self.objects[id]).filter(|object| object.fact.as_deref().is_some_and(resident::states_death));
        let dead: BTreeSet<&String> = deaths.flat_map(|object| &object.persons).collect();
        let relatives = repository::relatives(&self.store, &dead).await?;
        let children = relatives.into_iter().filter(|one| resident::is_parent(&one.relation, &one.relatives_relation));
        scope.persons.extend(children.map(|one| one.relative));
        self.load(scope).await
    }

    /// Sets `resident` in each unit of `batch` whose person lives in the province.
    pub async fn describe_residents(&mut self, batch: &mut FactBatch, today: Date) -> Result<(), Error> {
        for unit in batch.units.iter_mut().filter(|unit| !unit.person.is_empty()) {
            let own = unit.facts.iter().filter(|(_, relation)| relation.own);
            unit.resident = Resident::of(own.map(|(index, _)| (*index, &*batch.facts[*index])));
        }
        let mut residents: BTreeMap<&String, &mut Resident> =
            batch.units.iter_mut().filter_map(|unit| Some((&unit.person, unit.resident.as_mut()?))).collect();
        if residents.is_empty() {
            return Ok(());
        }
        let persons: Vec<&str> = residents.keys().map(|person| person.as_str()).collect();
        let births = birth_dates::of(&self.store, &IdentityKeys::of(&self.keys), &persons).await?;
        for (person, resident) in &mut residents {
            resident.age = births.get(*person).map(|birth| resident::age(*birth, today));
        }
        residents.retain(|_, resident| resident.age.is_some_and(|age| age < AGE_OF_MAJORITY));
        let relatives = repository::relatives(&self.store, &residents.keys().copied().collect()).await?;
        let parents = relatives.into_iter().filter(|one| resident::is_parent(&one.relatives_relation, &one.relation));
        let parents: BTreeSet<(String, String)> = parents.map(|one| (one.person, one.relative)).collect();
        self.load(&Scope { persons: parents.iter().map(|(_, parent)| parent.clone()).collect(), ..Scope::default() }).await?;
        for (child, parent) in &parents {
            let Some(child) = residents.get_mut(child) else { continue };
            let mut facts = self.persons[parent].objects.iter().filter_map(|id| self.objects[id].fact.as_deref());
            child.parents += 1;
            child.dead_parents += usize::from(facts.any(resident::states_death));
        }
        Ok(())
    }
}
