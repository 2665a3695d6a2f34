//! Families: who lives with whom, as records of several systems describe it.
//!
//! Two descriptions are of one household when at least half of the members of the larger one are in both. A household is a
//! relation between persons; nothing here is ever evidence that two persons are one.

mod find;

use std::collections::{BTreeMap, BTreeSet};

use rustc_hash::FxHashMap;

use super::{IdentityKeys, lore::uuid, turn, write};
use base::{
    clock,
    envelope::{EventId, PersonKey, System},
};
use store::{Arg, Error, Store, Tx};

pub use find::{Household, Member, of_person, one};

/// One record about a family.
#[derive(Debug, Clone)]
pub struct Family {
    pub system: System,
    /// The system's own id of the family.
    pub reference: String,
    /// Twelve digits.
    pub division: String,
    pub head: PersonKey,
    /// Each member with the relation to the head.
    pub members: Vec<(PersonKey, String)>,
    pub event: EventId,
}

/// Who stands in more households, as the head of a home or a guardian by office does, leads to none of them: each new family would be
/// held against all the others.
const MOST_HOMES: usize = 40;

/// A family by its system, and that system's id of it.
pub type FamilyRef = (System, String);

/// `s`: a source that is known. `m`: members of households that share somebody with the batch. `CROSS JOIN` keeps SQLite from
/// beginning with the members of all households.
const FIND: &str = "WITH asked AS (SELECT value ->> 0 AS s, value ->> 1 AS m FROM {rows}), \
     keys AS (SELECT m AS k FROM asked UNION SELECT r.old_key FROM asked a CROSS JOIN person_redirect r WHERE r.new_key = a.m), \
     near AS (SELECT DISTINCT f.household_key FROM keys CROSS JOIN household_member h CROSS JOIN household_source f \
        WHERE h.person_key = keys.k AND f.source_id = h.source_id) \
     SELECT 's' AS what, f.source_id AS a, f.household_key AS b, f.system AS c FROM asked a JOIN household_source f ON f.source_id = a.s \
     UNION ALL SELECT DISTINCT 'm', f.household_key, COALESCE(r.new_key, h.person_key), f.system FROM near \
        CROSS JOIN household_source f CROSS JOIN household_member h LEFT JOIN person_redirect r ON r.old_key = h.person_key \
        WHERE f.household_key = near.household_key AND h.source_id = f.source_id";
const PUT_HOUSEHOLDS: &str = "INSERT INTO household (household_key, division, head_key, changed_at) \
     SELECT value ->> 0, value ->> 1, value ->> 2, $2 FROM {rows} WHERE 1 = 1 \
     ON CONFLICT (household_key) DO UPDATE SET division = excluded.division, head_key = excluded.head_key, changed_at = excluded.changed_at";
const PUT_SOURCES: &str = "INSERT INTO household_source (source_id, household_key, system, event_id, at) \
     SELECT value ->> 0, value ->> 1, value ->> 2, value ->> 3, $2 FROM {rows} WHERE 1 = 1 \
     ON CONFLICT (source_id) DO UPDATE SET household_key = excluded.household_key, event_id = excluded.event_id, at = excluded.at, \
     deleted = 0";
const DELETE: &str = "UPDATE household_source SET deleted = 1 FROM {rows} WHERE source_id = value ->> 0";
const FILED: &str =
    "SELECT f.source_id, f.household_key FROM {rows} CROSS JOIN household_source f WHERE f.source_id = value ->> 0";
const CLEAR: &str = "DELETE FROM household_member WHERE source_id IN (SELECT value ->> 0 FROM {rows})";
const PUT_MEMBERS: &str = "INSERT INTO household_member (source_id, person_key, relation) \
     SELECT value ->> 0, value ->> 1, value ->> 2 FROM {rows}";

/// Files families and answers the key of each one's household.
pub(super) async fn observe(store: &Store, keys: &IdentityKeys, families: &[Family]) -> Result<Vec<String>, Error> {
    if families.is_empty() {
        return Ok(Vec::new());
    }
    let families: Vec<(String, &Family)> =
        families.iter().map(|family| (source_id(keys, &family.system, &family.reference), family)).collect();
    let mut tx = store.begin().await?;
    turn::hold_households(&mut tx).await?;
    let mut known = Known::load(&mut tx, &families).await?;
    write::over(&mut tx, CLEAR, known.sources.keys().collect(), &[]).await?;
    let found: Vec<String> = families.iter().map(|(source, family)| known.place(keys, source, family)).collect();
    put(&mut tx, &families, &found).await?;
    tx.commit().await?;
    Ok(found)
}

/// The households under which families were filed.
pub(super) async fn recall(store: &Store, keys: &IdentityKeys, families: &[FamilyRef]) -> Result<Vec<Option<String>>, Error> {
    let sources: Vec<String> = families.iter().map(|(system, reference)| source_id(keys, system, reference)).collect();
    let rows = store.read(FILED, &[Arg::rows(&sources)]).await?;
    let filed: BTreeMap<&str, String> = rows.iter().map(|row| (row.str(0), row.text(1))).collect();
    Ok(sources.iter().map(|source| filed.get(source.as_str()).cloned()).collect())
}

pub(super) async fn delete(store: &Store, keys: &IdentityKeys, families: &[FamilyRef]) -> Result<(), Error> {
    let mut tx = store.begin().await?;
    turn::hold_households(&mut tx).await?;
    write::over(&mut tx, DELETE, families.iter().map(|(system, reference)| source_id(keys, system, reference)).collect(), &[])
        .await?;
    tx.commit().await
}

/// What the store knows near a batch.
#[derive(Default)]
struct Known {
    sources: BTreeMap<String, String>,
    /// The households of each person.
    homes: FxHashMap<PersonKey, BTreeSet<String>>,
    /// How many persons each household has.
    sizes: FxHashMap<String, usize>,
    /// The systems that describe each.
    systems: FxHashMap<String, BTreeSet<System>>,
}

impl Known {
    async fn load(tx: &mut Tx, families: &[(String, &Family)]) -> Result<Self, Error> {
        let sources = families.iter().map(|(source, _)| (Some(source.as_str()), None));
        let members = families.iter().flat_map(|(_, family)| &family.members).map(|(member, _)| (None, Some(member)));
        let (rows, mut known) = (Arg::rows(sources.chain(members)), Self::default());
        for row in tx.read(FIND, &[rows]).await? {
            if row.str(0) == "s" {
                known.sources.insert(row.text(1), row.text(2));
            } else {
                known.join(row.str(1), row.str(2).into());
                known.systems.entry(row.text(1)).or_default().insert(row.str(3).into());
            }
        }
        Ok(known)
    }

    fn join(&mut self, household: &str, person: PersonKey) {
        if self.homes.entry(person).or_default().insert(household.to_owned()) {
            *self.sizes.entry(household.to_owned()).or_default() += 1;
        }
    }

    /// The household of a family: its own of before, else the one with which it shares most, else a new one.
    fn place(&mut self, keys: &IdentityKeys, source: &str, family: &Family) -> String {
        let members: BTreeSet<&PersonKey> = family.members.iter().map(|(member, _)| member).collect();
        let known = self.sources.get(source).cloned();
        let key =
            known.or_else(|| self.like(&members, &family.system)).unwrap_or_else(|| uuid(keys.hash(b"household", &[source])));
        self.sources.insert(source.to_owned(), key.clone());
        self.systems.entry(key.clone()).or_default().insert(family.system.clone());
        members.into_iter().for_each(|member| self.join(&key, member.clone()));
        key
    }

    /// Only the households of its members are looked at: a batch has thousands of others.
    fn like(&self, members: &BTreeSet<&PersonKey>, system: &System) -> Option<String> {
        let homes = members.iter().filter_map(|member| self.homes.get(*member));
        let (few, many): (Vec<_>, Vec<_>) = homes.partition(|homes| homes.len() <= MOST_HOMES);
        let mut shared: BTreeMap<&String, usize> = BTreeMap::new();
        for household in few.into_iter().flatten() {
            *shared.entry(household).or_insert_with(|| many.iter().filter(|homes| homes.contains(household)).count()) += 1;
        }
        // A second family of one system with just half of the first is what a couple that separates leaves.
        let has_left = |key: &String, shared: usize| {
            shared * 2 == self.sizes[key] && self.systems.get(key).is_some_and(|all| all.contains(system))
        };
        let near = shared
            .into_iter()
            .filter(|(key, shared)| overlaps(*shared, members.len(), self.sizes[*key]) && !has_left(key, *shared));
        near.max_by_key(|(key, shared)| (*shared, std::cmp::Reverse(*key))).map(|(key, _)| key.clone())
    }
}

/// Half of the larger one.
fn overlaps(shared: usize, one: usize, other: usize) -> bool {
    shared > 0 && shared * 2 >= one.max(other)
}

async fn put(tx: &mut Tx, families: &[(String, &Family)], found: &[String]) -> Result<(), Error> {
    let now = [Arg::Int(clock::millis())];
    // A statement may not touch a row twice: the last word of the batch counts, and of a member who is listed twice the first.
    let (mut households, mut sources, mut members) = (BTreeMap::new(), BTreeMap::new(), BTreeMap::new());
    for ((source, family), key) in families.iter().zip(found) {
        households.insert(key, (&family.division, &family.head));
        sources.insert(source, (key, *family));
    }
    for (source, (_, family)) in &sources {
        members.extend(family.members.iter().rev().map(|(member, relation)| ((*source, member), relation)));
    }
    let sources = sources.into_iter().map(|(source, (key, family))| (source, key, &family.system, &family.event)).collect();
    write::over(tx, PUT_HOUSEHOLDS, households.into_iter().collect(), &now).await?;
    write::over(tx, PUT_SOURCES, sources, &now).await?;
    write::over(tx, PUT_MEMBERS, members.into_iter().collect(), &[]).await
}

fn source_id(keys: &IdentityKeys, system: &System, reference: &str) -> String {
    hex::encode(&keys.hash(b"family", &[system.as_str(), reference])[..16])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn half_of_the_larger_one() {
        assert!(overlaps(1, 1, 2) && overlaps(2, 4, 3) && overlaps(3, 3, 3));
        assert!(!overlaps(1, 3, 2) && !overlaps(0, 0, 0) && !overlaps(2, 5, 2));
    }
    #[tokio::test]
    async fn a_household_is_found_by_the_keys_that_its_members_had() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::open(&format!("sqlite://{}", folder.path().join("hub.db").display())).await.unwrap();
        store.migrate().await.unwrap();
        let keys = IdentityKeys::new([1; 32], [2; 32]);
        let family = |system: &str, member: &str| Family {
            system: system.into(),
            reference: "1".to_owned(),
            division: "220171000000".to_owned(),
            head: member.into(),
            members: vec![(member.into(), "01".to_owned())],
            event: "e".into(),
        };
        let first = observe(&store, &keys, &[family("a", "old")]).await.unwrap();
        let sql = "INSERT INTO person_redirect (old_key, new_key, reason, event_id, at) VALUES ('old', 'new', '', '', 0)";
        store.write(sql, &[]).await.unwrap();
        assert_eq!(observe(&store, &keys, &[family("b", "new")]).await.unwrap(), first);
        assert_eq!(of_person(&store, &"new".into()).await.unwrap().len(), 1);
    }

    /// He saw her new community as that of his household.
    #[test]
    fn who_leaves_a_family_of_two_has_a_household_of_her_own() {
        let keys = IdentityKeys::new([1; 32], [2; 32]);
        let family = |system: &str, members: &[&str]| Family {
            system: system.into(),
            reference: String::new(),
            division: String::new(),
            head: members[0].into(),
            members: members.iter().map(|member| ((*member).into(), String::new())).collect(),
            event: "e".into(),
        };
        for (system, members, is_same) in [("a", &["she"][..], false), ("a", &["she", "he"], true), ("b", &["she"], true)] {
            let mut known = Known::default();
            let couple = known.place(&keys, "1", &family("a", &["he", "she"]));
            assert_eq!(known.place(&keys, "2", &family(system, members)) == couple, is_same, "{system} {members:?}");
        }
    }

    #[test]
    fn a_guardian_of_many_leads_to_no_household_and_counts_in_each() {
        let mut known = Known::default();
        for number in 0..=MOST_HOMES {
            [format!("ward{number}"), "guardian".to_owned()]
                .into_iter()
                .for_each(|one| known.join(&format!("h{number}"), one.as_str().into()));
        }
        for (members, expected) in [("guardian new", None), ("guardian ward7 new", Some("h7"))] {
            let keys: Vec<PersonKey> = members.split(' ').map(PersonKey::from).collect();
            assert_eq!(known.like(&keys.iter().collect(), &"a".into()).as_deref(), expected, "{members}");
        }
    }

    #[test]
    fn a_family_joins_the_household_with_which_it_shares_most() {
        let mut known = Known::default();
        for (household, members) in [("h1", "a b c"), ("h2", "b c d d"), ("h3", "e f g h i")] {
            members.split(' ').for_each(|member| known.join(household, member.into()));
        }
        for (members, expected) in
            [("b c d", Some("h2")), ("b c", Some("h1")), ("e f", None), ("e f g x", Some("h3")), ("x", None)]
        {
            let keys: Vec<PersonKey> = members.split(' ').map(PersonKey::from).collect();
            assert_eq!(known.like(&keys.iter().collect(), &"a".into()).as_deref(), expected, "{members}");
        }
    }
}
