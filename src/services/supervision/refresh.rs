//! Adds the facts and fields that rules read, but that were not kept when an earlier release routed a record. They are taken
//! from the record's latest stored version.

use std::collections::BTreeSet;

use rustc_hash::FxHashMap;
use serde_json::{Map, Value};

use db::{Error, Store};
use identity::index::{IdentityKeys, PersonIndex, PersonQuery, StoreIndex};
use model::{china::keyed_hash::KeyedHash, event::Event};
use settings::keys::Keys;
use versions::{
    facts::{self, Fact},
    latest,
    repository::facts::{NewBody, SupervisedFact, facts_to_supervise, replace_fact_bodies},
};

/// The datasets whose facts have gained fields since data format 2.
const EXTENDED: [&str; 3] = ["person", "welfare-entitlement", "medical-settlement"];
/// The fields that they have gained.
const NEW_FIELDS: [&str; 3] = ["status_reason", "disability_grade", "personal_pay"];

/// Completes the facts of all stored records. Idempotent, and safe while routers run.
pub(super) async fn refresh_facts(store: &Store, keys: &Keys) -> Result<(), Error> {
    let index = StoreIndex::new(store.clone(), IdentityKeys::of(keys)).map_err(|fault| Error::Incompatible(Box::new(fault)))?;
    let (mut after, last) = (0, latest::last(store).await?);
    while let Some((pack, events)) = latest::next(store, keys, after, last).await? {
        let events =
            events.into_iter().flatten().map(|(_, event)| event).filter(|event| EXTENDED.contains(&event.dataset_name()));
        match refresh(store, keys, &index, events.map(|event| (event.object_id(), event)).collect()).await {
            // A router has stored a newer version of a person. The next read of the pack omits that record.
            Err(Error::Conflict(_)) => continue,
            result => result?,
        }
        after = pack;
    }
    Ok(())
}

async fn refresh(store: &Store, keys: &Keys, index: &StoreIndex, events: FxHashMap<String, Event>) -> Result<(), Error> {
    if events.is_empty() {
        return Ok(());
    }
    let hash = KeyedHash::new(&keys.hmac);
    let stored = facts_to_supervise(store, keys, &events.keys().cloned().collect()).await?;
    let known: BTreeSet<&String> = stored.iter().map(|fact| &fact.object_id).collect();
    let persons: Vec<_> =
        events.iter().filter(|(object, event)| event.dataset_name() == "person" && !known.contains(object)).collect();
    let resolved = index.recall(&persons.iter().map(|(_, event)| person_query(event)).collect::<Vec<_>>()).await?;
    let person_facts = persons.iter().zip(resolved).filter_map(|((object, event), person)| {
        Some(Fact { is_first: true, ..Fact::of(event, object, [&person.key.as_str().to_owned()], &hash)? })
    });
    let person_facts: Vec<Fact> = person_facts.collect();
    let bodies = stored.iter().filter_map(|fact| {
        let event = &events[&fact.object_id];
        let body = completed_body(fact, &Fact::of(event, &fact.object_id, [], &hash)?)?;
        Some(NewBody { object_id: &fact.object_id, event_id: event.id.as_str(), sealed: keys.seal(body.to_string().as_bytes()) })
    });
    let bodies: Vec<NewBody<'_>> = bodies.collect();
    let mut tx = store.begin().await?;
    facts::lock_objects(&mut tx, bodies.iter().map(|body| body.object_id).collect()).await?;
    replace_fact_bodies(&mut tx, &bodies).await?;
    facts::store(&mut tx, keys, &person_facts).await?;
    tx.commit().await
}

/// Returns the stored body with the new fields of `fresh`, or `None` if it lacks none of them.
fn completed_body(stored: &SupervisedFact, fresh: &Fact) -> Option<Value> {
    let mut body = stored.body.as_ref()?.as_object()?.clone();
    let mut missing: Map<String, Value> = serde_json::from_slice(&fresh.body).ok()?;
    missing.retain(|field, _| NEW_FIELDS.contains(&field.as_str()) && !body.contains_key(field));
    (!missing.is_empty()).then(|| {
        body.extend(missing);
        body.into()
    })
}

fn person_query(event: &Event) -> PersonQuery {
    let text = |field: &str| event.data.record[field].as_str().map(str::to_owned);
    PersonQuery {
        system: event.system(),
        reference: text("person_ref").unwrap_or_else(|| format!("person:{}#/person_key", event.subject)),
        name: text("name"),
        number: text("id_number"),
        birth_date: text("birth_date"),
        sex: text("sex"),
        address: text("address"),
        phone: text("mobile"),
        event: event.id.clone(),
    }
}
