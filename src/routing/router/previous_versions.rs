//! Loads the previous versions of a batch's records. Only the router has both the old and the new version, and only before it
//! commits.

use std::collections::{BTreeMap, BTreeSet};

use super::{Item, RouteOutcome, Router, resolve_persons::person_queries};
use db::Error;
use identity::index::PersonQuery;
use model::{event::Event, schema::SchemaRegistry};
use versions::latest;

/// Maximum number of stored versions to parse at once. A parsed record takes several times its serialised size.
pub(super) const STEP: usize = 256;

/// Returns a summary of the previous version of each new or stale record that `is_wanted` accepts, as `(batch index,
/// summarise(previous))`. The previous version is the one that was current when the record arrived: the stored version, or an
/// earlier one in the batch. A record is omitted if it follows a deletion or its previous version was not stored.
pub(super) async fn versions<T: Clone>(
    router: &Router,
    items: &[Item],
    is_wanted: impl Fn(&Item) -> bool,
    summarise: impl Fn(&Event) -> T,
) -> Result<Vec<(usize, T)>, Error> {
    let is_version =
        |item: &Item| matches!(item.outcome, RouteOutcome::Open | RouteOutcome::Superseded) && item.event.backfill.is_none();
    let wanted = items.iter().enumerate().filter(|(_, item)| item.is_update && is_version(item) && is_wanted(item));
    let (wanted, objects): (BTreeSet<usize>, BTreeSet<&String>) = wanted.map(|(index, item)| (index, &item.object)).unzip();
    let (object_ids, mut last) = (objects.iter().copied().cloned().collect::<Vec<String>>(), BTreeMap::new());
    for part in object_ids.chunks(STEP) {
        let stored = latest::readable(&router.store, &router.keys, part).await?;
        last.extend(stored.iter().map(|event| (event.object_id(), summarise(event))));
    }
    let mut versions = Vec::new();
    for (index, item) in items.iter().enumerate().filter(|(_, item)| is_version(item) && objects.contains(&item.object)) {
        versions.extend(last.get(&item.object).filter(|_| wanted.contains(&index)).map(|before| (index, before.clone())));
        match item.outcome {
            RouteOutcome::Open if item.event.is_deletion() => drop(last.remove(&item.object)),
            RouteOutcome::Open => drop(last.insert(item.object.clone(), summarise(&item.event))),
            _ => {}
        }
    }
    Ok(versions)
}

/// Returns one person index query for each person that the event's record mentions, in the order of the index's results.
/// Returns none if the schema is unknown.
pub(super) fn person_references(event: &Event, registry: &SchemaRegistry) -> Vec<PersonQuery> {
    let queries = registry.get(&event.dataschema).map(|schema| person_queries(event, schema));
    queries.into_iter().flatten().map(|(.., query)| query).collect()
}
