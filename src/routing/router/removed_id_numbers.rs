//! Detects records that no longer contain an ID number that their previous version had.

use super::{
    Item, RouteOutcome, Router,
    previous_versions::{person_references, versions},
    unmatched_id_alert::ENTITLING,
};
use db::Error;
use identity::index::ClearedNumber;
use model::{event::Event, schema::SchemaRegistry};

/// Tells the person index about resident ID numbers that a record's previous version had and its new version lacks. Covers only
/// person records and records that affect benefit entitlement. Call it after the batch's person keys are filled in.
pub(super) async fn report_removed(router: &Router, items: &[Item]) -> Result<(), Error> {
    let registry = &router.registry;
    let is_new = |item: &Item| matches!(item.outcome, RouteOutcome::Open) && !item.event.is_deletion();
    let lacks_one =
        |item: &Item| is_new(item) && affects_entitlement(&item.event) && !persons_without_number(item, registry, &[]).is_empty();
    let mut emptied = Vec::new();
    for (index, mut lost) in versions(router, items, lacks_one, |before| numbers(before, registry)).await? {
        let now = numbers(&items[index].event, registry);
        lost.retain(|number| !now.contains(number));
        if !lost.is_empty() {
            emptied.extend(persons_without_number(&items[index], registry, &lost));
        }
    }
    if emptied.is_empty() { Ok(()) } else { router.index.emptied(&emptied).await }
}

/// Returns whether the event is a person record or belongs to a dataset that affects benefit entitlement. Person records count
/// because cases and households may name a person only by a source register's reference.
fn affects_entitlement(event: &Event) -> bool {
    event.dataset_name() == "person" || ENTITLING.contains(&event.dataset_name())
}

fn numbers(event: &Event, registry: &SchemaRegistry) -> Vec<String> {
    person_references(event, registry).into_iter().filter_map(|query| query.number).collect()
}

fn persons_without_number(item: &Item, registry: &SchemaRegistry, lost: &[String]) -> Vec<ClearedNumber> {
    let answered = person_references(&item.event, registry).into_iter().zip(item.persons.iter().zip(&item.marks));
    answered
        .filter(|(query, _)| query.number.is_none())
        .map(|(query, (person, record))| ClearedNumber {
            query,
            person: person.as_str().into(),
            record: *record,
            lost: lost.to_vec(),
        })
        .collect()
}
