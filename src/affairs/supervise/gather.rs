//! The facts of persons, a batch of persons at a time: their own, and those that a household, case, account or
//! certificate holds to their own.
//!
//! Persons who give one identity number under two names are looked at as one for as long as identity asks a human about
//! them: an alert is a question to an office, and a misspelt name must not hide a death. An account that many are
//! paid to, of a village or a home, says nothing of any of them: what holds more than [`FEW`] persons together holds nothing.
//!
//! A stored link has the hash of an account as it was written, and the router notes which bare number one with hyphens is. Here an
//! account is its bare number. So what was stored before its spelling was noted follows all at once, and nothing is parted.

use std::collections::{BTreeMap, BTreeSet};

use rustc_hash::{FxHashMap, FxHashSet};
use serde_json::{Value, json};

use super::unit::{Link, Near, Own, Seen, Unit, unit};
use base::{config::keys::Keys, domain::name};
use people::identity::shared;
use store::{Arg, Error, Store};

/// Further changed facts of the same persons that are taken up with them.
const DUE_BESIDE: i64 = 4_096;
/// Persons that one household, case, account or certificate holds together, at most.
const FEW: i64 = 40;

/// The units of a batch and their facts.
#[derive(Debug, Default)]
pub(super) struct Batch {
    pub units: Vec<Unit>,
    pub facts: Vec<Seen>,
    /// The objects of those who are no units, since one of their facts cannot be opened.
    pub shut: FxHashSet<String>,
}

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
               WHERE o.kind = 'person' AND o.value = p.value AND f.object_id = o.object_id AND COALESCE(f.due > 0, FALSE) LIMIT $2";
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
    let (shut, units): (Vec<Unit>, _) = units.partition(|unit| unit.facts.iter().any(|(place, _)| facts[*place].is_shut));
    let shut = shut.iter().flat_map(|unit| &unit.facts).map(|(place, _)| facts[*place].object_id.clone()).collect();
    Ok(Batch { units, facts, shut })
}

/// The objects that name each person or somebody who may be the same by the number, under all keys that they had.
async fn own(store: &Store, persons: &[String]) -> Result<BTreeMap<String, Own>, Error> {
    let sql = "WITH asked AS (SELECT value ->> 0 AS id, value ->> 1 AS k FROM {rows}), \
               same AS (SELECT id, k FROM asked UNION SELECT a.id, r.old_key FROM asked a CROSS JOIN person_redirect r WHERE r.new_key = a.k) \
               SELECT s.id, s.k, l.object_id FROM same s CROSS JOIN fact_link l \
               WHERE l.kind = 'person' AND l.value = s.k AND l.gone = 0 ORDER BY l.object_id";
    let (pairs, wanted) = (shared::pairs(store, persons).await?, persons.iter().collect::<BTreeSet<_>>());
    let others = pairs.iter().flat_map(|[one, other]| [(one, other), (other, one)]).filter(|(one, _)| wanted.contains(one));
    let asked = Arg::rows(persons.iter().zip(persons).chain(others));
    let mut own: BTreeMap<String, Own> = BTreeMap::new();
    for row in store.read(sql, &[asked]).await? {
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
    let sql = "SELECT l.object_id, l.kind, COALESCE(a.bare, l.value) FROM (SELECT value ->> 0 AS id FROM {rows}) g \
               CROSS JOIN fact_link l LEFT JOIN fact_account a ON a.written = l.value \
               WHERE l.object_id = g.id AND l.kind <> 'person' AND l.gone <= $2";
    let mut links: FxHashMap<String, Vec<Link>> = FxHashMap::default();
    for row in store.read(sql, &[Arg::rows(objects), i64::from(with_gone).into()]).await? {
        links.entry(row.text(0)).or_default().push((row.text(1), row.text(2)));
    }
    // The order of the links, and of what they hold, is that of the evidence: it must not be the one in which a database keeps them.
    links.values_mut().for_each(|links| links.sort_unstable());
    Ok(links)
}

/// Asks for those of the links that are not known yet.
async fn hold(store: &Store, links: impl IntoIterator<Item = &Link>, near: &mut Near) -> Result<(), Error> {
    let links: BTreeSet<&Link> = links.into_iter().filter(|link| !near.contains_key(*link)).collect();
    if links.is_empty() {
        return Ok(());
    }
    let spellings = spellings(store, &links).await?;
    let bare = |link: &Link| spellings.get(link).unwrap_or(link).clone();
    let asked: BTreeSet<&Link> = links.iter().copied().chain(spellings.keys()).collect();
    let few = "SELECT n.kind, n.link FROM (SELECT value ->> 0 AS kind, value ->> 1 AS link FROM {rows}) n \
               WHERE (SELECT COUNT(*) FROM (SELECT DISTINCT p.value FROM fact_link a CROSS JOIN fact_link p \
               WHERE a.kind = n.kind AND a.value = n.link AND p.object_id = a.object_id AND p.kind = 'person' LIMIT $2) persons) < $2";
    let few = store.read(few, &[Arg::rows(&asked), (FEW + 1).into()]).await?;
    let mut few: BTreeSet<Link> = few.iter().map(|row| (row.text(0), row.text(1))).collect();
    // An account of many is that in its other spellings too.
    let many: BTreeSet<Link> = asked.into_iter().filter(|link| !few.contains(*link)).map(bare).collect();
    few.retain(|link| !many.contains(&bare(link)));
    let sql = "SELECT l.kind, l.value, l.object_id FROM (SELECT value ->> 0 AS kind, value ->> 1 AS link FROM {rows}) n \
               CROSS JOIN fact_link l WHERE l.kind = n.kind AND l.value = n.link AND l.gone = 0";
    near.extend(links.into_iter().map(|link| (link.clone(), Vec::new())));
    let mut rows = store.read(sql, &[Arg::rows(few)]).await?;
    rows.sort_unstable_by(|one, other| one.str(2).cmp(other.str(2)));
    for row in rows {
        near.entry(bare(&(row.text(0), row.text(1)))).or_default().push(row.text(2));
    }
    Ok(())
}

/// How those of the links that are accounts were written with hyphens, each spelling with its link.
async fn spellings(store: &Store, links: &BTreeSet<&Link>) -> Result<FxHashMap<Link, Link>, Error> {
    let accounts: Vec<&String> = links.iter().filter(|link| link.0 == "account").map(|link| &link.1).collect();
    if accounts.is_empty() {
        return Ok(FxHashMap::default());
    }
    let sql = "SELECT written, bare FROM fact_account WHERE bare IN (SELECT value ->> 0 FROM {rows})";
    let rows = store.read(sql, &[Arg::rows(accounts)]).await?;
    Ok(rows.iter().map(|row| (("account".to_owned(), row.text(0)), ("account".to_owned(), row.text(1)))).collect())
}

async fn facts(
    store: &Store,
    keys: &Keys,
    ids: &BTreeSet<&String>,
    links: &FxHashMap<String, Vec<Link>>,
) -> Result<Vec<Seen>, Error> {
    let sql = "SELECT object_id, dataset, system, subject, division, event_id, body, deleted, at, due, deleted_on FROM fact \
               WHERE object_id IN (SELECT value ->> 0 FROM {rows}) ORDER BY object_id";
    let read = store.read(sql, &[Arg::rows(ids.iter().copied())]).await?;
    let seen = |row: &store::Row| {
        let opened = store::sealed::json::<Value>(keys, row.str(6));
        let (is_shut, mut body) = (opened.is_err(), opened.unwrap_or_default());
        complete(&mut body, links.get(&row.text(0)).map_or(&[][..], Vec::as_slice));
        if row.int(7) != 0 && !row.str(10).is_empty() {
            body["deleted_on"] = Value::String(row.text(10));
        }
        Seen {
            is_shut,
            object_id: row.text(0),
            dataset: row.text(1),
            system: row.text(2),
            subject: row.text(3),
            division: row.text(4),
            event_id: row.text(5),
            body,
            deleted: row.int(7) != 0,
            at: row.int(8),
            is_new: row.int(9) == row.int(8),
        }
    };
    Ok(read.iter().map(seen).collect())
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
