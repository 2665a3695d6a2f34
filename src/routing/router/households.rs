//! Registers a batch's families in the person index and sets their household keys, after their members have person keys.

use std::collections::BTreeMap;

use serde_json::Value;

use super::{Item, ResolveMode, RouteOutcome};
use db::Error;
use identity::index::{Family, FamilyRef, PersonIndex};
use model::event::{Event, PersonKey};

pub(super) async fn fill(items: &mut [Item], mode: ResolveMode, index: &dyn PersonIndex) -> Result<(), Error> {
    let is_household = |item: &&mut Item| matches!(item.outcome, RouteOutcome::Open) && item.event.dataset_name() == "household";
    let (mut known, mut new, mut is_deleted) = (Vec::new(), Vec::new(), BTreeMap::new());
    for Item { event, .. } in items.iter_mut().filter(is_household) {
        // Do not register a backfilled or already known record, because a newer version may exist.
        let is_new = mode == ResolveMode::New && event.backfill.is_none();
        let deletes = event.is_deletion();
        is_deleted.extend(is_new.then(|| (name(event), deletes)));
        match family(event).filter(|_| !deletes) {
            Some(family) if is_new => new.push((event, family)),
            Some(family) => known.push((event, (family.system, family.reference))),
            None => {}
        }
    }
    let deleted: Vec<FamilyRef> = is_deleted.into_iter().filter_map(|(name, at_last)| at_last.then_some(name)).collect();
    if !new.is_empty() {
        // Also delete before registering, so that a family that is deleted and entered again leaves no members behind.
        if !deleted.is_empty() {
            index.delete_families(&deleted).await?;
        }
        let (events, families): (Vec<_>, Vec<_>) = new.into_iter().unzip();
        set_keys(events, index.households(&families).await?.into_iter().map(Some));
    }
    if !known.is_empty() {
        let (events, names): (Vec<_>, Vec<_>) = known.into_iter().unzip();
        set_keys(events, index.recall_households(&names).await?);
    }
    if deleted.is_empty() { Ok(()) } else { index.delete_families(&deleted).await }
}

fn set_keys(events: Vec<&mut Event>, keys: impl IntoIterator<Item = Option<String>>) {
    for (event, key) in events.into_iter().zip(keys) {
        if let Some(key) = key {
            event.data.record["household_key"] = key.into();
        }
    }
}

fn name(event: &Event) -> FamilyRef {
    (event.system(), event.data.record["household_ref"].as_str().unwrap_or(&event.subject).to_owned())
}

/// Extracts the head and members from a record of the `household` dataset. Returns `None` if the head has no person key or the
/// member list is missing.
fn family(event: &Event) -> Option<Family> {
    let (system, reference) = name(event);
    let record = event.data.record.as_object()?;
    let text = |name: &str| record.get(name).and_then(Value::as_str);
    let member = |member: &Value| {
        let relation = member["relation"].as_str().unwrap_or_default();
        Some((PersonKey::new(member["person_key"].as_str()?), relation.to_owned()))
    };
    Some(Family {
        system,
        reference,
        division: event.division.clone(),
        head: PersonKey::new(text("head_person_key")?),
        members: record.get("members")?.as_array()?.iter().filter_map(member).collect(),
        event: event.id.clone(),
    })
}
