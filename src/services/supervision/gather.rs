//! Loads the facts for a batch of persons: their own facts, and facts linked through a household, case, account or
//! certificate.
//!
//! Persons with the same ID number but different names are treated as one while their identity review task is open. An alert
//! only asks an office to check, and a misspelt name must not hide a death.

mod links;

use std::collections::{BTreeMap, BTreeSet};

use rustc_hash::{FxHashMap, FxHashSet};
use serde_json::{Value, json};

use super::{
    repository,
    unit::{Link, LinkedObjects, LoadedFact, MAX_FACTS_PER_PERSON, PersonFacts, PersonObjects, unit},
};
use db::{Error, Rows, Store};
use identity::index::shared;
use links::{Links, load_linked_objects};
use model::china::name;
use settings::keys::Keys;
use versions::facts::past;
use versions::repository::facts::{self, SupervisedFact};

/// The facts loaded for one batch, grouped into one unit per person.
#[derive(Debug, Default)]
pub(super) struct FactBatch {
    pub units: Vec<PersonFacts>,
    pub facts: Vec<LoadedFact>,
    /// Object IDs of the units that were skipped because one of their facts cannot be decrypted.
    pub undecryptable: FxHashSet<String>,
}

/// Loads the input for the supervision rules after the records `objects` changed: all records of every affected person, and
/// those of `objects` that name no person.
pub(super) async fn gather_around(store: &Store, keys: &Keys, objects: &[String]) -> Result<FactBatch, Error> {
    let (mut linked, mut links) = (LinkedObjects::default(), Links::default());
    links.read(store, objects, true).await?;
    load_linked_objects(store, links.all.values().flatten(), &mut linked).await?;
    let (persons, nameless) =
        (affected_persons(store, objects, &linked).await?, facts::objects_without_persons(store, objects).await?);
    gather_with(store, keys, &persons, &nameless, linked).await
}

/// Returns the keys of the persons that the records in `objects` or `linked` name or used to name.
async fn affected_persons(store: &Store, objects: &[String], linked: &LinkedObjects) -> Result<Vec<String>, Error> {
    let all: BTreeSet<&String> = objects.iter().chain(linked.values().flatten()).collect();
    repository::persons_named_by(store, all).await
}

/// Returns the queued records in `first` plus other queued records of the same persons, as queue times by record ID.
///
/// Each batch reads all of a person's records, so changes that arrived together should be evaluated together. At most
/// `MAX_FACTS_PER_PERSON` records are added, the number that rules see per person. With a lower limit, the person would be
/// evaluated repeatedly.
pub(super) async fn due_of_same_persons(store: &Store, first: Vec<(String, i64)>) -> Result<BTreeMap<String, i64>, Error> {
    let limit = i64::try_from(MAX_FACTS_PER_PERSON).unwrap_or(i64::MAX);
    let related = facts::due_of_same_persons(store, first.iter().map(|(object, _)| object).collect(), limit).await?;
    Ok(related.into_iter().chain(first).collect())
}

/// Returns the IDs and queue times of records that await evaluation, for persons in `batch` with more than `crowd` records.
/// This also finds bank statement lines, which name nobody and are linked only by account.
pub(super) async fn due_of_crowds(store: &Store, batch: &FactBatch, crowd: usize) -> Result<Vec<(String, i64)>, Error> {
    let of_crowds = batch.units.iter().filter(|unit| unit.facts.len() > crowd).flat_map(|unit| &unit.facts);
    let objects: Rows = of_crowds.map(|(index, _)| &batch.facts[*index].object_id).take(MAX_FACTS_PER_PERSON).collect();
    if objects.is_empty() {
        return Ok(Vec::new());
    }
    facts::due_among(store, objects).await
}

/// Loads the input for the supervision rules: the records of `persons`, the records with the IDs in `objects`, and all records
/// that share a household, case, account or certificate with either.
pub(super) async fn gather(store: &Store, keys: &Keys, persons: &[String], objects: &[String]) -> Result<FactBatch, Error> {
    gather_with(store, keys, persons, objects, LinkedObjects::default()).await
}

async fn gather_with(
    store: &Store,
    keys: &Keys,
    persons: &[String],
    objects: &[String],
    mut linked: LinkedObjects,
) -> Result<FactBatch, Error> {
    let own = objects_of_persons(store, persons).await?;
    let ids: BTreeSet<&String> = own.values().flat_map(|own| &own.objects).chain(objects).collect();
    let mut links = Links::default();
    links.read(store, ids.iter().copied(), false).await?;
    let holding: BTreeSet<&Link> = links.all.values().flatten().collect();
    load_linked_objects(store, holding.iter().copied(), &mut linked).await?;
    let related = holding.into_iter().filter_map(|link| linked.get(link)).flatten();
    let related: BTreeSet<&String> = related.filter(|id| !ids.contains(id)).collect();
    links.read(store, related.iter().copied(), false).await?;
    let ids: BTreeSet<&String> = ids.into_iter().chain(related).collect();
    let facts = facts(store, keys, &ids, &links).await?;
    let indexes: FxHashMap<&str, usize> =
        facts.iter().enumerate().map(|(index, fact)| (fact.object_id.as_str(), index)).collect();
    let alone =
        objects.iter().map(|object| (String::new(), PersonObjects { objects: vec![object.clone()], ..PersonObjects::default() }));
    let units = own.into_iter().chain(alone).map(|(person, own)| unit(person, &own, &facts, &indexes, &links.all, &linked));
    let (undecryptable, units): (Vec<PersonFacts>, _) =
        units.partition(|unit| unit.facts.iter().any(|(index, _)| facts[*index].is_undecryptable));
    let undecryptable =
        undecryptable.iter().flat_map(|unit| &unit.facts).map(|(index, _)| facts[*index].object_id.clone()).collect();
    Ok(FactBatch { units, facts, undecryptable })
}

/// Returns, by person key, the IDs of the records that name the person under any current or former key. Includes the records of
/// possible duplicate persons with the same resident ID number.
async fn objects_of_persons(store: &Store, persons: &[String]) -> Result<BTreeMap<String, PersonObjects>, Error> {
    let (pairs, wanted) = (shared::pairs(store, persons).await?, persons.iter().collect::<BTreeSet<_>>());
    let others = pairs.iter().flat_map(|[one, other]| [(one, other), (other, one)]).filter(|(one, _)| wanted.contains(one));
    let keys: Vec<_> = persons.iter().zip(persons).chain(others).collect();
    let mut own: BTreeMap<String, PersonObjects> = BTreeMap::new();
    for named in repository::objects_naming(store, &keys).await? {
        let person = own.entry(named.person).or_default();
        person.keys.insert(named.key);
        person.objects.push(named.object_id);
    }
    Ok(own)
}

async fn facts(store: &Store, keys: &Keys, ids: &BTreeSet<&String>, links: &Links) -> Result<Vec<LoadedFact>, Error> {
    let load = |stored: SupervisedFact| {
        let (is_undecryptable, mut body) = (stored.body.is_none(), stored.body.unwrap_or_default());
        let [all, former] = [&links.all, &links.former].map(|links| links.get(&stored.object_id).map_or(&[][..], Vec::as_slice));
        let present: Vec<&Link> = all.iter().filter(|link| !former.contains(link)).collect();
        let mut earlier = past::earlier_cases(&mut body);
        earlier.iter_mut().chain([&mut body]).for_each(|body| add_derived_fields(body, &present));
        let former_accounts = past::former_accounts(&mut body);
        if stored.deleted && !stored.deleted_on.is_empty() {
            body["deleted_on"] = Value::String(stored.deleted_on);
        }
        LoadedFact {
            is_undecryptable,
            object_id: stored.object_id,
            dataset: stored.dataset,
            system: stored.system,
            subject: stored.subject,
            division: stored.division,
            event_id: stored.event_id,
            body,
            earlier,
            former_accounts,
            deleted: stored.deleted,
            at: stored.at,
            is_new: stored.due == stored.at,
        }
    };
    Ok(facts::facts_to_supervise(store, keys, ids).await?.into_iter().map(load).collect())
}

/// Adds fields for rule conditions to a record's `body`: the keyed hashes of its account, household and certificates from
/// `links`, and the pronunciation of the payee's or person's name.
fn add_derived_fields(body: &mut Value, links: &[&Link]) {
    let of = |kind: &str| links.iter().filter(|(of, _)| of == kind).map(|(_, value)| json!(value)).collect::<Vec<_>>();
    for kind in ["account", "household"] {
        if let Some(value) = of(kind).pop() {
            body[kind] = value;
        }
    }
    let certificates = of("certificate");
    if !certificates.is_empty() {
        body["certificates"] = Value::Array(certificates);
    }
    let name = body["payee_name"].as_str().or_else(|| body["person_name"].as_str()).map(name::sound);
    if let Some(sound) = name {
        body["sound"] = Value::String(sound);
    }
}
