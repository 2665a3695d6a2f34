//! Records that no longer give an identity number which their version before gave. Only the router has both versions.

use std::collections::{BTreeMap, BTreeSet};

use super::{Fate, Item, Router, reconcile::questions, unfound::ENTITLING};
use base::{
    envelope::{Event, Op},
    schema::SchemaRegistry,
};
use people::identity::{Emptied, PersonQuery};
use store::{Error, latest};

/// Tells the person index of them, once they have their persons. Before the commit: after it the version before is gone.
pub(super) async fn tell(router: &Router, items: &[Item]) -> Result<(), Error> {
    let news = || items.iter().filter(|item| is_watched(item));
    let lacks_one = |item: &&Item| item.renews && !numberless(item, &router.registry, &[]).is_empty();
    let objects: BTreeSet<&String> = news().filter(lacks_one).map(|item| &item.object).collect();
    if objects.is_empty() {
        return Ok(());
    }
    let wanted: Vec<String> = objects.iter().copied().cloned().collect();
    let stored = latest::readable(&router.store, &router.keys, &wanted).await?;
    let mut given: BTreeMap<_, _> = stored.into_iter().map(|last| (last.object_id(), numbers(&last, &router.registry))).collect();
    let mut emptied = Vec::new();
    for item in news().filter(|item| objects.contains(&item.object)) {
        let now = numbers(&item.event, &router.registry);
        let mut lost = given.insert(item.object.clone(), now.clone()).unwrap_or_default();
        lost.retain(|number| !now.contains(number));
        if !lost.is_empty() {
            emptied.extend(numberless(item, &router.registry, &lost));
        }
    }
    if emptied.is_empty() { Ok(()) } else { router.index.emptied(&emptied).await }
}

/// News on which aid depends. Cases and households may name their persons by nothing but the reference of a register.
fn is_watched(Item { event, fate, .. }: &Item) -> bool {
    let gives_aid = event.dataset_name() == "person" || ENTITLING.contains(&event.dataset_name());
    gives_aid && matches!(fate, Fate::Open) && event.backfill.is_none() && event.op() != Some(Op::Delete)
}

/// In the order in which the index has answered them.
fn mentions(event: &Event, registry: &SchemaRegistry) -> Vec<PersonQuery> {
    let asked = registry.get(&event.dataschema).map(|schema| questions(event, schema));
    asked.into_iter().flatten().map(|(.., query)| query).collect()
}

fn numbers(event: &Event, registry: &SchemaRegistry) -> Vec<String> {
    mentions(event, registry).into_iter().filter_map(|query| query.number).collect()
}

fn numberless(item: &Item, registry: &SchemaRegistry, lost: &[String]) -> Vec<Emptied> {
    let answered = mentions(&item.event, registry).into_iter().zip(item.persons.iter().zip(&item.marks));
    answered
        .filter(|(query, _)| query.number.is_none())
        .map(|(query, (person, record))| Emptied { query, person: person.as_str().into(), record: *record, lost: lost.to_vec() })
        .collect()
}
