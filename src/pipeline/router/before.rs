//! The versions that the records of a batch take the place of. Only the router has both, and only before its commit.

use std::collections::{BTreeMap, BTreeSet};

use super::{Fate, Item, Router, reconcile::questions};
use base::{
    envelope::{Event, Op},
    schema::SchemaRegistry,
};
use people::identity::PersonQuery;
use store::{Error, latest};

/// Stored versions that are open at once: as a tree a record weighs several times its bytes.
const STEP: usize = 256;

/// The news that `is_wanted`, each by its place in the batch and with the `gist` of its version before: the stored one, or an earlier
/// one of the batch. There is none after a deletion, or where the hub has not kept it.
pub(super) async fn versions<T>(
    router: &Router,
    items: &[Item],
    is_wanted: impl Fn(&Item) -> bool,
    gist: impl Fn(&Event) -> T,
) -> Result<Vec<(usize, T)>, Error> {
    let is_news = |item: &Item| matches!(item.fate, Fate::Open) && item.event.backfill.is_none();
    let is_upsert = |item: &Item| item.event.op() != Some(Op::Delete);
    let wanted = items.iter().enumerate().filter(|(_, item)| item.renews && is_news(item) && is_upsert(item) && is_wanted(item));
    let (wanted, objects): (BTreeSet<usize>, BTreeSet<&String>) = wanted.map(|(place, item)| (place, &item.object)).unzip();
    let (asked, mut last) = (objects.iter().copied().cloned().collect::<Vec<String>>(), BTreeMap::new());
    for part in asked.chunks(STEP) {
        let stored = latest::readable(&router.store, &router.keys, part).await?;
        last.extend(stored.iter().map(|event| (event.object_id(), gist(event))));
    }
    let mut versions = Vec::new();
    for (place, item) in items.iter().enumerate().filter(|(_, item)| is_news(item) && objects.contains(&item.object)) {
        let before = last.remove(&item.object);
        versions.extend(before.filter(|_| wanted.contains(&place)).map(|before| (place, before)));
        if is_upsert(item) {
            last.insert(item.object.clone(), gist(&item.event));
        }
    }
    Ok(versions)
}

/// Whom a version speaks of, in the order in which the index answers them.
pub(super) fn mentions(event: &Event, registry: &SchemaRegistry) -> Vec<PersonQuery> {
    let asked = registry.get(&event.dataschema).map(|schema| questions(event, schema));
    asked.into_iter().flatten().map(|(.., query)| query).collect()
}
