//! Loads the facts for a batch of persons: their own facts, and facts linked through a household, case, account or
//! certificate.
//!
//! Persons with the same ID number but different names are treated as one while their identity review task is open. An alert
//! only asks an office to check, and a misspelt name must not hide a death.

mod claim;
mod links;
mod residents;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use rustc_hash::{FxHashMap, FxHashSet};
use serde_json::{Value, json};

use super::{
    repository,
    unit::{Link, LinkedObjects, LoadedFact, PersonFacts, PersonObjects, unit},
};
use db::{Error, Store};
use identity::index::shared;
use model::china::name;
use settings::keys::Keys;
use versions::facts::past;
use versions::repository::facts::{self, LinkState, ObjectLink, SupervisedFact};

pub(super) use claim::DueMarks;

/// The facts loaded for one batch, grouped into one unit per person.
#[derive(Debug, Default)]
pub(super) struct FactBatch {
    pub units: Vec<PersonFacts>,
    pub facts: Vec<Arc<LoadedFact>>,
    /// Object IDs of the units that were skipped because one of their facts cannot be decrypted.
    pub undecryptable: FxHashSet<String>,
}

/// The units to evaluate.
#[derive(Default)]
pub(super) struct Scope {
    /// Current person keys.
    pub persons: BTreeSet<String>,
    /// The IDs of records that name no person.
    pub nameless: BTreeSet<String>,
}

/// A record as it was loaded.
#[derive(Default)]
struct Object {
    /// `None` if the record has no fact.
    fact: Option<Arc<LoadedFact>>,
    /// When the fact was marked for evaluation, or 0.
    due: i64,
    /// The current keys of the persons that the record names.
    persons: Vec<String>,
    /// The current keys of the persons that the record no longer names.
    former_persons: Vec<String>,
    /// The links that no longer connect the record to others.
    ended_links: Vec<Link>,
}

impl Object {
    fn all_persons(&self) -> impl Iterator<Item = &String> {
        self.persons.iter().chain(&self.former_persons)
    }
}

/// The records, persons and links that one batch has loaded. Each is read from the database only once.
pub(super) struct FactGraph {
    store: Store,
    keys: Keys,
    objects: FxHashMap<String, Object>,
    /// The households, cases, accounts and certificates that connect each record to others, by record ID.
    links: FxHashMap<String, Vec<Link>>,
    linked: LinkedObjects,
    /// The links that join too many persons.
    ignored_links: FxHashSet<Link>,
    persons: FxHashMap<String, PersonObjects>,
}

impl FactGraph {
    pub fn new(store: &Store, keys: &Keys) -> Self {
        Self {
            store: store.clone(),
            keys: keys.clone(),
            objects: FxHashMap::default(),
            links: FxHashMap::default(),
            linked: LinkedObjects::default(),
            ignored_links: FxHashSet::default(),
            persons: FxHashMap::default(),
        }
    }

    /// Adds to `scope` the units that a change of the records `objects` affects, and loads their facts. A person is affected
    /// if the person is or was named by such a record, or by a record that shares a current or former link with it.
    pub async fn load_around(&mut self, objects: &[String], scope: &mut Scope) -> Result<(), Error> {
        self.load_objects(objects.iter().cloned().collect()).await?;
        let links: BTreeSet<Link> = objects.iter().flat_map(|id| self.all_links(id)).cloned().collect();
        self.load_links(&links).await?;
        let affected = objects.iter().chain(links.iter().flat_map(|link| &self.linked[link]));
        scope.persons.extend(affected.flat_map(|id| self.objects[id].all_persons()).cloned());
        scope.nameless.extend(objects.iter().filter(|id| self.objects[*id].persons.is_empty()).cloned());
        self.load(scope).await
    }

    /// Loads the records of the units in `scope`, and all records that share a household, case, account or certificate with
    /// them.
    pub async fn load(&mut self, scope: &Scope) -> Result<(), Error> {
        let persons: Vec<String> = scope.persons.iter().filter(|key| !self.persons.contains_key(*key)).cloned().collect();
        let own = objects_of_persons(&self.store, &persons).await?;
        let ids: BTreeSet<String> = own.values().flat_map(|own| &own.objects).chain(&scope.nameless).cloned().collect();
        self.persons.extend(own);
        self.load_objects(ids.clone()).await?;
        let links: BTreeSet<Link> = ids.iter().filter_map(|id| self.links.get(id)).flatten().cloned().collect();
        self.load_links(&links).await
    }

    /// Builds the input for the supervision rules from the units in `scope`, which must have been loaded.
    pub fn batch(&self, scope: &Scope) -> FactBatch {
        let alone: Vec<PersonObjects> =
            scope.nameless.iter().map(|id| PersonObjects { objects: vec![id.clone()], ..PersonObjects::default() }).collect();
        let named = scope.persons.iter().map(|key| (key.as_str(), &self.persons[key]));
        let owners: Vec<(&str, &PersonObjects)> =
            named.chain(alone.iter().map(|own| ("", own))).filter(|(_, own)| !own.objects.is_empty()).collect();
        let own = || owners.iter().flat_map(|(_, own)| &own.objects);
        let links: FxHashSet<&Link> = own().filter_map(|id| self.links.get(id)).flatten().collect();
        let ids: FxHashSet<&String> = own().chain(links.into_iter().flat_map(|link| &self.linked[link])).collect();
        let facts: Vec<Arc<LoadedFact>> = ids.into_iter().filter_map(|id| self.objects[id].fact.clone()).collect();
        let indexes: FxHashMap<&str, usize> =
            facts.iter().enumerate().map(|(index, fact)| (fact.object_id.as_str(), index)).collect();
        let units =
            owners.iter().map(|(person, own)| unit((*person).to_owned(), own, &facts, &indexes, &self.links, &self.linked));
        let (undecryptable, units): (Vec<PersonFacts>, _) =
            units.partition(|unit| unit.facts.iter().any(|(index, _)| facts[*index].is_undecryptable));
        let undecryptable =
            undecryptable.iter().flat_map(|unit| &unit.facts).map(|(index, _)| facts[*index].object_id.clone()).collect();
        FactBatch { units, facts, undecryptable }
    }

    /// Returns the current and ended links of a loaded record.
    fn all_links(&self, id: &str) -> impl Iterator<Item = &Link> {
        self.links.get(id).into_iter().flatten().chain(&self.objects[id].ended_links)
    }

    /// Loads the facts and links of those records in `ids` that are not loaded yet.
    async fn load_objects(&mut self, mut ids: BTreeSet<String>) -> Result<(), Error> {
        ids.retain(|id| !self.objects.contains_key(id));
        if ids.is_empty() {
            return Ok(());
        }
        // Read the due marks first. If a router changes the links in between, the old mark cannot clear the new one.
        let stored = facts::facts_to_supervise(&self.store, &self.keys, &ids).await?;
        let mut rows = facts::links_of_objects(&self.store, &ids).await?;
        // Sort, because link order determines the order of evidence, which must not depend on the database's storage order.
        rows.sort_unstable();
        rows.dedup_by(|one, other| (&one.object_id, &one.kind, &one.value) == (&other.object_id, &other.kind, &other.value));
        self.objects.extend(ids.into_iter().map(|id| (id, Object::default())));
        for stored in stored {
            let Some(object) = self.objects.get_mut(&stored.object_id) else { continue };
            let first = rows.partition_point(|row| row.object_id < stored.object_id);
            let own = rows[first..].iter().take_while(|row| row.object_id == stored.object_id);
            let current: Vec<&ObjectLink> = own.filter(|row| row.state == LinkState::Current).collect();
            object.due = stored.due;
            object.fact = Some(Arc::new(loaded_fact(stored, &current)));
        }
        for row in rows {
            let Some(object) = self.objects.get_mut(&row.object_id) else { continue };
            match (row.kind == "person", row.state == LinkState::Ended) {
                (true, false) => object.persons.push(row.value),
                (true, true) => object.former_persons.push(row.value),
                (false, false) => self.links.entry(row.object_id).or_default().push((row.kind, row.value)),
                (false, true) => object.ended_links.push((row.kind, row.value)),
            }
        }
        Ok(())
    }
}

/// Returns, by person key, the sorted IDs of the records that name the person under any current or former key. Includes the
/// records of possible duplicate persons with the same resident ID number.
async fn objects_of_persons(store: &Store, persons: &[String]) -> Result<BTreeMap<String, PersonObjects>, Error> {
    let mut own: BTreeMap<String, PersonObjects> = persons.iter().map(|key| (key.clone(), PersonObjects::default())).collect();
    if persons.is_empty() {
        return Ok(own);
    }
    let pairs = shared::pairs(store, persons).await?;
    let others = pairs.iter().flat_map(|[one, other]| [(one, other), (other, one)]).filter(|(one, _)| own.contains_key(*one));
    let keys: Vec<_> = persons.iter().zip(persons).chain(others).collect();
    for named in repository::objects_naming(store, &keys).await? {
        let person = own.entry(named.person).or_default();
        person.keys.insert(named.key);
        person.objects.push(named.object_id);
    }
    for person in own.values_mut() {
        person.objects.sort_unstable();
    }
    Ok(own)
}

/// Prepares a stored fact for the rules. `links` are the links that its record currently states.
fn loaded_fact(stored: SupervisedFact, links: &[&ObjectLink]) -> LoadedFact {
    let (is_undecryptable, mut body) = (stored.body.is_none(), stored.body.unwrap_or_default());
    let mut earlier = past::earlier_cases(&mut body);
    earlier.iter_mut().chain([&mut body]).for_each(|body| add_derived_fields(body, links));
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
}

/// Adds fields for rule conditions to a record's `body`: the keyed hashes of its account, household and certificates from
/// `links`, and the pronunciation of the payee's or person's name.
fn add_derived_fields(body: &mut Value, links: &[&ObjectLink]) {
    let of = |kind: &str| links.iter().filter(|link| link.kind == kind).map(|link| json!(link.value)).collect::<Vec<_>>();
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
