//! Decides which due marks a batch clears.
//!
//! A batch starts from a page of due facts, and loads the other facts of their persons, households and accounts. During a load
//! most of those are due too, in any shard. The batch claims them, so that each person is evaluated once and not once for
//! every relative and every bank account.

use std::collections::BTreeMap;

use rustc_hash::FxHashSet;

use super::{FactBatch, FactGraph, Scope};
use crate::unit::{Link, MAX_FACTS_PER_PERSON};
use db::Error;
use model::clock;

/// The times at which facts were marked for evaluation, by record ID.
pub(crate) type DueMarks = BTreeMap<String, i64>;

/// How often a batch is extended by the due facts that it has found. Each round follows the links one step further.
const CLAIM_ROUNDS: usize = 4;

impl FactGraph {
    /// Loads the units that the facts in `page` affect. Returns them with the marks that evaluating them clears: the marks of
    /// `page`, and those of other new facts in the same units. `page` must have been read before this graph loaded anything.
    ///
    /// Marks that a merge or an identity decision has set are never claimed, because the graph may have loaded the person
    /// before that change.
    pub async fn claim(&mut self, page: DueMarks) -> Result<(Scope, DueMarks), Error> {
        let (started, mut scope, mut claimed) = (clock::millis(), Scope::default(), DueMarks::new());
        let mut next: Vec<String> = page.keys().cloned().collect();
        self.load_around(&next, &mut scope).await?;
        for _ in 0..CLAIM_ROUNDS {
            let is_new = |id: &String| !page.contains_key(id) && !claimed.contains_key(id);
            let found = self.objects.iter().filter(|(id, object)| {
                (1..=started).contains(&object.due) && object.fact.as_ref().is_some_and(|fact| fact.is_new) && is_new(id)
            });
            next = found.take(MAX_FACTS_PER_PERSON - claimed.len()).map(|(id, _)| id.clone()).collect();
            if next.is_empty() {
                break;
            }
            claimed.extend(next.iter().map(|id| (id.clone(), self.objects[id].due)));
            self.load_around(&next, &mut scope).await?;
        }
        claimed.retain(|id, _| self.is_listed_correctly(id));
        claimed.extend(page);
        Ok((scope, claimed))
    }

    /// Returns whether the loaded lists of persons and links agree with the loaded links of a record. They may differ if a
    /// router changed the record after a list was read. The record is then missing from a unit, and must stay due.
    fn is_listed_correctly(&self, id: &String) -> bool {
        let object = &self.objects[id];
        let is_in_person = |key: &String| self.persons[key].objects.binary_search(id).is_ok();
        let is_in_link = |link: &Link| self.linked[link].binary_search(id).is_ok();
        object.persons.iter().all(is_in_person)
            && !object.former_persons.iter().any(is_in_person)
            && self.links.get(id).into_iter().flatten().all(|link| is_in_link(link) || self.ignored_links.contains(link))
            && !object.ended_links.iter().any(is_in_link)
    }

    /// Returns up to `MAX_FACTS_PER_PERSON` marks of loaded facts that are due and not in `claimed`.
    pub fn unclaimed(&self, claimed: &DueMarks) -> DueMarks {
        let due = self.objects.iter().filter(|(id, object)| object.due > 0 && !claimed.contains_key(*id));
        due.take(MAX_FACTS_PER_PERSON).map(|(id, object)| (id.clone(), object.due)).collect()
    }

    /// Removes from `due` every fact that affects one of the records `objects`. These facts then stay due, so that the records
    /// are evaluated again.
    pub fn release(&self, due: &mut DueMarks, batch: &FactBatch, objects: &FxHashSet<&str>) {
        if objects.is_empty() {
            return;
        }
        let is_given = |index: usize| objects.contains(batch.facts[index].object_id.as_str());
        let units = batch.units.iter().filter(|unit| unit.facts.iter().any(|(index, _)| is_given(*index)));
        let persons: FxHashSet<&String> = units.map(|unit| &unit.person).collect();
        let is_involved =
            |id: &String| objects.contains(id.as_str()) || self.objects[id].all_persons().any(|key| persons.contains(key));
        let links: FxHashSet<&Link> =
            self.linked.iter().filter(|(_, ids)| ids.iter().any(is_involved)).map(|(link, _)| link).collect();
        due.retain(|id, _| !is_involved(id) && !self.all_links(id).any(|link| links.contains(link)));
    }
}
