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

/// Returns the batch index of each new or stale record that `is_wanted`, with the `gist` of the version that was current when
/// it arrived. That is the stored version, or an earlier one in the batch. A record is omitted if it follows a deletion or
/// its previous version was not stored.
pub(super) async fn versions<T: Clone>(
    router: &Router,
    items: &[Item],
    is_wanted: impl Fn(&Item) -> bool,
    gist: impl Fn(&Event) -> T,
) -> Result<Vec<(usize, T)>, Error> {
    let is_word =
        |item: &Item| matches!(item.fate, RouteOutcome::Open | RouteOutcome::Superseded) && item.event.backfill.is_none();
    let wanted = items.iter().enumerate().filter(|(_, item)| item.renews && is_word(item) && is_wanted(item));
    let (wanted, objects): (BTreeSet<usize>, BTreeSet<&String>) = wanted.map(|(place, item)| (place, &item.object)).unzip();
    let (asked, mut last) = (objects.iter().copied().cloned().collect::<Vec<String>>(), BTreeMap::new());
    for part in asked.chunks(STEP) {
        let stored = latest::readable(&router.store, &router.keys, part).await?;
        last.extend(stored.iter().map(|event| (event.object_id(), gist(event))));
    }
    let mut versions = Vec::new();
    for (place, item) in items.iter().enumerate().filter(|(_, item)| is_word(item) && objects.contains(&item.object)) {
        versions.extend(last.get(&item.object).filter(|_| wanted.contains(&place)).map(|before| (place, before.clone())));
        match item.fate {
            RouteOutcome::Open if item.event.is_deletion() => drop(last.remove(&item.object)),
            RouteOutcome::Open => drop(last.insert(item.object.clone(), gist(&item.event))),
            _ => {}
        }
    }
    Ok(versions)
}

/// Returns the person references in a version, in the order of the person index's results.
pub(super) fn person_references(event: &Event, registry: &SchemaRegistry) -> Vec<PersonQuery> {
    let asked = registry.get(&event.dataschema).map(|schema| person_queries(event, schema));
    asked.into_iter().flatten().map(|(.., query)| query).collect()
}
