//! The facts of persons, a batch of persons at a time: their own, and those that a household, case, account or
//! certificate holds to their own.
//!
//! Persons for whom the same identity number was stated are looked at as one, also where identity asks a human because the
//! names differ: an alert is a question to an office, and a misspelt name must not hide a death. An account that many are
//! paid to, of a village or a home, says nothing of any of them: what holds more than [`FEW`] persons together holds nothing.

use std::collections::{BTreeMap, BTreeSet};

use rustc_hash::{FxHashMap, FxHashSet};
use serde_json::{Value, json};

use base::{config::keys::Keys, domain::name};
use store::{Arg, Error, Store};

/// Facts of one person that are looked at, at most.
const MOST: usize = 20_000;
/// Further changed facts of the same persons that are taken up with them.
const DUE_BESIDE: i64 = 4_096;
/// Persons that one household, case, account or certificate holds together, at most.
const FEW: i64 = 40;

/// A fact as rules see it, with what the alert needs.
#[derive(Debug, Clone)]
pub(super) struct Seen {
    pub object_id: String,
    pub dataset: String,
    pub system: String,
    pub subject: String,
    pub division: String,
    pub event_id: String,
    pub deleted: bool,
    pub body: Value,
}

/// How a fact is the person's.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Tie {
    /// It names the person.
    pub own: bool,
    /// It names the person, or is of a household in which the person lives.
    pub member: bool,
}

/// One person, or one object that names nobody, with all that is known.
#[derive(Debug, Default)]
pub(super) struct Unit {
    /// Empty for an object that names nobody.
    pub person: String,
    /// Place in the facts of the batch, and how it is the person's.
    pub facts: Vec<(usize, Tie)>,
    /// Households in which the person lives without being covered.
    pub uncovered: FxHashSet<String>,
}

/// The units of a batch and their facts.
#[derive(Debug, Default)]
pub(super) struct Batch {
    pub units: Vec<Unit>,
    pub facts: Vec<Seen>,
}

/// What holds objects together: kind and value.
type Link = (String, String);

/// The objects that each link holds together, as far as they were asked for; none of a link that holds too many persons.
type Near = FxHashMap<Link, Vec<String>>;

/// Everything about whom these objects concern, and about those of them that name nobody.
pub(super) async fn around(store: &Store, keys: &Keys, objects: &[String]) -> Result<Batch, Error> {
    let mut near = Near::default();
    hold(store, links(store, objects, true).await?.values().flatten(), &mut near).await?;
    let (persons, nameless) = (concerned(store, objects, &near).await?, nameless(store, objects).await?);
    gather_with(store, keys, (&persons, &nameless), near).await
}

/// Persons whom the objects concern: those they name or named, and those of objects that are held to them.
async fn concerned(store: &Store, objects: &[String], near: &Near) -> Result<Vec<String>, Error> {
    let all: BTreeSet<&String> = objects.iter().chain(near.values().flatten()).collect();
    // `CROSS JOIN` keeps SQLite to the order as written, which begins with the few objects that are asked for; by itself it
    // begins with all links to persons.
    let sql = "SELECT DISTINCT COALESCE(r.new_key, l.value) FROM (SELECT value ->> 0 AS id FROM {rows}) g CROSS JOIN fact_link l \
               LEFT JOIN person_redirect r ON r.old_key = l.value WHERE l.object_id = g.id AND l.kind = 'person'";
    Ok(store.read(sql, &[Arg::rows(all)]).await?.iter().map(|row| row.text(0)).collect())
}

/// These changed facts, with when they changed, and the other changed ones of the persons that they name: all that is known of a
/// person is read for each batch that has something new of it, so that what came together is looked at together.
pub(super) async fn due_beside(store: &Store, first: Vec<(String, i64)>) -> Result<BTreeMap<String, i64>, Error> {
    let sql = "SELECT f.object_id, f.due FROM (SELECT DISTINCT l.value FROM (SELECT value ->> 0 AS id FROM {rows}) g \
                 CROSS JOIN fact_link l WHERE l.object_id = g.id AND l.kind = 'person' AND l.gone = 0) p \
               CROSS JOIN fact_link o CROSS JOIN fact f \
               WHERE o.kind = 'person' AND o.value = p.value AND f.object_id = o.object_id AND f.due > 0 LIMIT $2";
    let beside = store.read(sql, &[Arg::rows(first.iter().map(|(object, _)| object)), DUE_BESIDE.into()]).await?;
    Ok(beside.iter().map(|row| (row.text(0), row.int(1))).chain(first).collect())
}

/// Those of the objects that name nobody.
async fn nameless(store: &Store, objects: &[String]) -> Result<Vec<String>, Error> {
    let sql = "SELECT f.object_id FROM fact f WHERE f.object_id IN (SELECT value ->> 0 FROM {rows}) \
               AND NOT EXISTS (SELECT 1 FROM fact_link l WHERE l.object_id = f.object_id AND l.kind = 'person' AND l.gone = 0)";
    Ok(store.read(sql, &[Arg::rows(objects)]).await?.iter().map(|row| row.text(0)).collect())
}

/// Everything about these persons and these objects.
pub(super) async fn gather(store: &Store, keys: &Keys, persons: &[String], objects: &[String]) -> Result<Batch, Error> {
    gather_with(store, keys, (persons, objects), Near::default()).await
}

async fn gather_with(
    store: &Store,
    keys: &Keys,
    (persons, objects): (&[String], &[String]),
    mut near: Near,
) -> Result<Batch, Error> {
    let own = own(store, persons).await?;
    let ids: BTreeSet<&String> = own.values().flat_map(|own| &own.objects).chain(objects).collect();
    let links_of_own = links(store, ids.iter().copied(), false).await?;
    let holding: BTreeSet<&Link> = links_of_own.values().flatten().collect();
    hold(store, holding.iter().copied(), &mut near).await?;
    let beside = holding.into_iter().filter_map(|link| near.get(link)).flatten();
    let beside: BTreeSet<&String> = beside.filter(|id| !ids.contains(id)).collect();
    let mut links = links(store, beside.iter().copied(), false).await?;
    links.extend(links_of_own.iter().map(|(id, links)| (id.clone(), links.clone())));
    let ids: BTreeSet<&String> = ids.into_iter().chain(beside).collect();
    let facts = facts(store, keys, &ids, &links).await?;
    let places: FxHashMap<&str, usize> = facts.iter().enumerate().map(|(place, fact)| (fact.object_id.as_str(), place)).collect();
    let alone = objects.iter().map(|object| (String::new(), Own { objects: vec![object.clone()], ..Own::default() }));
    let units = own.into_iter().chain(alone).map(|(person, own)| unit(person, &own, &facts, &places, &links_of_own, &near));
    Ok(Batch { units: units.collect(), facts })
}

/// What names a person, and the keys under which it does.
#[derive(Debug, Default)]
struct Own {
    keys: FxHashSet<String>,
    objects: Vec<String>,
}

/// The objects that name each person, under all keys that it had, and those of persons with the same number, unless a human
/// has told the two apart.
async fn own(store: &Store, persons: &[String]) -> Result<BTreeMap<String, Own>, Error> {
    let sql = "WITH named AS (SELECT value ->> 0 AS id, value ->> 0 AS k FROM {rows} \
                 UNION SELECT r.new_key, r.old_key FROM (SELECT value ->> 0 AS id FROM {rows}) g CROSS JOIN person_redirect r \
                 WHERE r.new_key = g.id), \
               same AS (SELECT id, k FROM named UNION SELECT n.id, b.person_key FROM named n CROSS JOIN fact_person a \
                 CROSS JOIN fact_person b WHERE a.person_key = n.k AND b.number = a.number AND NOT EXISTS (SELECT 1 FROM cannot_link c \
                   WHERE c.lifted_at = 0 AND ((c.one_key = n.id AND c.other_key = b.person_key) \
                                           OR (c.one_key = b.person_key AND c.other_key = n.id)))) \
               SELECT s.id, s.k, l.object_id FROM same s CROSS JOIN fact_link l \
               WHERE l.kind = 'person' AND l.value = s.k AND l.gone = 0 ORDER BY l.object_id";
    let mut own: BTreeMap<String, Own> = BTreeMap::new();
    for row in store.read(sql, &[Arg::rows(persons)]).await? {
        let person = own.entry(row.text(0)).or_default();
        person.keys.insert(row.text(1));
        person.objects.push(row.text(2));
    }
    Ok(own)
}

/// The links of each object but those to persons; with those that it once had, if asked for.
async fn links(
    store: &Store,
    objects: impl IntoIterator<Item = &String>,
    with_gone: bool,
) -> Result<FxHashMap<String, Vec<Link>>, Error> {
    let sql = "SELECT l.object_id, l.kind, l.value FROM (SELECT value ->> 0 AS id FROM {rows}) g CROSS JOIN fact_link l \
               WHERE l.object_id = g.id AND l.kind <> 'person' AND l.gone <= $2";
    let mut links: FxHashMap<String, Vec<Link>> = FxHashMap::default();
    for row in store.read(sql, &[Arg::rows(objects), i64::from(with_gone).into()]).await? {
        links.entry(row.text(0)).or_default().push((row.text(1), row.text(2)));
    }
    Ok(links)
}

/// Asks for those of the links that are not known yet.
async fn hold(store: &Store, links: impl IntoIterator<Item = &Link>, near: &mut Near) -> Result<(), Error> {
    let links: BTreeSet<&Link> = links.into_iter().filter(|link| !near.contains_key(*link)).collect();
    if links.is_empty() {
        return Ok(());
    }
    let few = "SELECT n.kind, n.link FROM (SELECT value ->> 0 AS kind, value ->> 1 AS link FROM {rows}) n \
               WHERE (SELECT COUNT(*) FROM (SELECT DISTINCT p.value FROM fact_link a CROSS JOIN fact_link p \
               WHERE a.kind = n.kind AND a.value = n.link AND p.object_id = a.object_id AND p.kind = 'person' LIMIT $2) persons) < $2";
    let few = store.read(few, &[Arg::rows(&links), (FEW + 1).into()]).await?;
    let few: Vec<Link> = few.iter().map(|row| (row.text(0), row.text(1))).collect();
    let sql = "SELECT l.kind, l.value, l.object_id FROM (SELECT value ->> 0 AS kind, value ->> 1 AS link FROM {rows}) n \
               CROSS JOIN fact_link l WHERE l.kind = n.kind AND l.value = n.link AND l.gone = 0";
    near.extend(links.into_iter().map(|link| (link.clone(), Vec::new())));
    for row in store.read(sql, &[Arg::rows(few)]).await? {
        near.entry((row.text(0), row.text(1))).or_default().push(row.text(2));
    }
    Ok(())
}

async fn facts(
    store: &Store,
    keys: &Keys,
    ids: &BTreeSet<&String>,
    links: &FxHashMap<String, Vec<Link>>,
) -> Result<Vec<Seen>, Error> {
    let sql = "SELECT object_id, dataset, system, subject, division, event_id, body, deleted FROM fact \
               WHERE object_id IN (SELECT value ->> 0 FROM {rows}) ORDER BY object_id";
    let read = store.read(sql, &[Arg::rows(ids.iter().copied())]).await?;
    let seen = |row: &store::Row| {
        let mut body: Value = serde_json::from_slice(&store::sealed::open(keys, row.str(6))?).unwrap_or_default();
        complete(&mut body, links.get(&row.text(0)).map_or(&[][..], Vec::as_slice));
        Ok(Seen {
            object_id: row.text(0),
            dataset: row.text(1),
            system: row.text(2),
            subject: row.text(3),
            division: row.text(4),
            event_id: row.text(5),
            body,
            deleted: row.int(7) != 0,
        })
    };
    read.iter().map(seen).collect()
}

/// What conditions compare beside the fields of the record: account, household and certificates as keyed hashes, and how the
/// name sounds.
fn complete(body: &mut Value, links: &[Link]) {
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

/// One person's facts: first those that name the person, then those beside them.
fn unit(
    person: String,
    own: &Own,
    facts: &[Seen],
    places: &FxHashMap<&str, usize>,
    links: &FxHashMap<String, Vec<Link>>,
    near: &Near,
) -> Unit {
    let mut ties: FxHashMap<usize, Tie> = FxHashMap::default();
    let mut order = Vec::new();
    let mut tie = |id: &String, tie: Tie| {
        let Some(place) = places.get(id.as_str()) else { return };
        let known = ties.entry(*place).or_insert_with(|| {
            order.push(*place);
            tie
        });
        known.member |= tie.member;
    };
    own.objects.iter().for_each(|id| tie(id, Tie { own: true, member: true }));
    // An account to which a hundred thousand payments of one person went is looked at once, not as often.
    let mut looked: FxHashSet<&Link> = FxHashSet::default();
    for link in own.objects.iter().filter_map(|id| links.get(id)).flatten().filter(|link| looked.insert(link)) {
        let member = link.0 == "household";
        near.get(link).into_iter().flatten().for_each(|id| tie(id, Tie { own: false, member }));
    }
    order.truncate(MOST);
    let left_out = |fact: &&Seen| {
        let away = fact.dataset == "household" && !fact.deleted;
        away && fact.body["members"]
            .as_array()
            .into_iter()
            .flatten()
            .any(|key| key.as_str().is_some_and(|key| own.keys.contains(key)))
    };
    let uncovered = order.iter().map(|place| &facts[*place]).filter(left_out);
    let uncovered = uncovered.filter_map(|fact| fact.body["household"].as_str().map(str::to_owned)).collect();
    Unit { person, facts: order.iter().map(|place| (*place, ties[place])).collect(), uncovered }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use super::*;

    #[test]
    fn many_payments_to_one_account_cost_as_much_as_so_many_to_others() {
        let ids: Vec<String> = (0..30_000).map(|number| format!("payment {number}")).collect();
        let places = ids.iter().enumerate().map(|(place, id)| (id.as_str(), place)).collect();
        let account: Link = ("account".to_owned(), "one".to_owned());
        let links = ids.iter().map(|id| (id.clone(), vec![account.clone()])).collect();
        let near = FxHashMap::from_iter([(account, ids.clone())]);
        let fact = |id: &String| Seen {
            object_id: id.clone(),
            dataset: "assistance-payment".to_owned(),
            system: String::new(),
            subject: String::new(),
            division: String::new(),
            event_id: String::new(),
            deleted: false,
            body: Value::Null,
        };
        let (facts, own) = (ids.iter().map(fact).collect::<Vec<_>>(), Own { keys: FxHashSet::default(), objects: ids.clone() });
        let began = Instant::now();
        let unit = unit("p".to_owned(), &own, &facts, &places, &links, &near);
        assert_eq!(unit.facts.len(), MOST.min(ids.len()));
        // Each with each it takes minutes.
        assert!(began.elapsed() < Duration::from_secs(5), "{:?}", began.elapsed());
    }
}
