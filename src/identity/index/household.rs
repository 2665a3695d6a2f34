//! Households: matches the family records of several systems to find out who lives together.
//!
//! Two family descriptions are the same household when they share at least half of the members of the larger one. A household
//! only relates persons. It is never evidence that two persons are the same.

mod find;
mod matcher;

use std::collections::BTreeMap;

use super::IdentityKeys;
use crate::repository;
use db::{Error, Store, Tx};
use model::{
    clock,
    event::{EventId, PersonKey, System},
};

pub use find::{Household, Member, of_person, one};
use matcher::HouseholdMatcher;

/// One source system's description of a family.
#[derive(Debug, Clone)]
pub struct Family {
    pub system: System,
    /// The system's own id of the family.
    pub reference: String,
    /// The 12-digit administrative division code.
    pub division: String,
    pub head: PersonKey,
    /// Each member with the relation to the head.
    pub members: Vec<(PersonKey, String)>,
    pub event: EventId,
}

/// Identifies a family by its source system and that system's own ID for it.
pub type FamilyRef = (System, String);

/// Stores source systems' descriptions of families, matching each to an existing or new household by shared members. Returns
/// the household key of each family, in order.
pub(super) async fn observe(store: &Store, keys: &IdentityKeys, families: &[Family]) -> Result<Vec<String>, Error> {
    if families.is_empty() {
        return Ok(Vec::new());
    }
    let families: Vec<(String, &Family)> =
        families.iter().map(|family| (source_id(keys, &family.system, &family.reference), family)).collect();
    let mut tx = store.begin().await?;
    repository::lock_households(&mut tx).await?;
    let mut matcher = HouseholdMatcher::load(&mut tx, &families).await?;
    repository::clear_members(&mut tx, matcher.sources.keys().collect()).await?;
    let found = matcher.assign_all(keys, &families);
    put(&mut tx, &families, &found).await?;
    tx.commit().await?;
    Ok(found)
}

/// Looks up the household key of each family, given by source system and that system's family ID. The key is `None` for a
/// family that was never stored. Writes nothing.
pub(super) async fn look_up_keys(
    store: &Store,
    keys: &IdentityKeys,
    families: &[FamilyRef],
) -> Result<Vec<Option<String>>, Error> {
    let sources: Vec<String> = families.iter().map(|(system, reference)| source_id(keys, system, reference)).collect();
    let filed = repository::filed_families(store, &sources).await?;
    let filed: BTreeMap<String, String> = filed.into_iter().map(|family| (family.source_id, family.household_key)).collect();
    Ok(sources.iter().map(|source| filed.get(source).cloned()).collect())
}

pub(super) async fn delete(store: &Store, keys: &IdentityKeys, families: &[FamilyRef]) -> Result<(), Error> {
    let mut tx = store.begin().await?;
    repository::lock_households(&mut tx).await?;
    let sources = families.iter().map(|(system, reference)| source_id(keys, system, reference)).collect();
    repository::mark_families_deleted(&mut tx, sources).await?;
    tx.commit().await
}

async fn put(tx: &mut Tx, families: &[(String, &Family)], found: &[String]) -> Result<(), Error> {
    let now = clock::millis();
    // One SQL statement cannot touch a row twice. Keep the batch's last version of a family, and the first entry of a member
    // who is listed twice.
    let (mut households, mut sources, mut members) = (BTreeMap::new(), BTreeMap::new(), BTreeMap::new());
    for ((source, family), key) in families.iter().zip(found) {
        households.insert(key, (&family.division, &family.head));
        sources.insert(source, (key, *family));
    }
    for (source, (_, family)) in &sources {
        members.extend(family.members.iter().rev().map(|(member, relation)| ((*source, member), relation)));
    }
    let households: Vec<_> =
        households.into_iter().map(|(key, (division, head))| repository::NewHousehold { key, division, head }).collect();
    let sources: Vec<_> = sources
        .into_iter()
        .map(|(source_id, (household_key, family))| repository::NewFamily {
            source_id,
            household_key,
            system: family.system.as_str(),
            event: family.event.as_str(),
        })
        .collect();
    let members: Vec<_> = members
        .into_iter()
        .map(|((source_id, person), relation)| repository::NewMember { source_id, person, relation })
        .collect();
    repository::upsert_households(tx, &households, now).await?;
    repository::upsert_families(tx, &sources, now).await?;
    repository::insert_members(tx, &members).await
}

fn source_id(keys: &IdentityKeys, system: &System, reference: &str) -> String {
    hex::encode(&keys.hash(b"family", &[system.as_str(), reference])[..16])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn family(system: &str, reference: &str, members: &str) -> Family {
        let members: Vec<(PersonKey, String)> = members.split(' ').map(|member| (member.into(), "01".to_owned())).collect();
        let (division, head) = ("220171000000".to_owned(), members[0].0.clone());
        Family { system: system.into(), reference: reference.to_owned(), division, head, members, event: "e".into() }
    }

    fn moved(family: Family) -> Family {
        Family { division: "220102000000".to_owned(), ..family }
    }

    /// The wife leaves with the child. Her new division must not appear as that of the husband's household.
    #[tokio::test]
    async fn a_separated_family_is_two_households_in_any_row_order() {
        let keys = IdentityKeys::new([1; 32], [2; 32]);
        let (his, hers, elsewhere) =
            (family("a", "1", "he"), moved(family("a", "2", "she child")), family("b", "2", "she child"));
        for batch in [vec![his.clone(), hers.clone()], vec![hers.clone()], vec![elsewhere, his]] {
            let folder = tempfile::tempdir().unwrap();
            let store = Store::scratch(folder.path()).await.unwrap();
            let first = observe(&store, &keys, &[family("a", "1", "he she child")]).await.unwrap().remove(0);
            let found = observe(&store, &keys, &batch).await.unwrap();
            assert!(batch.iter().zip(found).all(|(one, key)| (key == first) == (one.reference == "1")), "{batch:?}");
        }
    }

    #[tokio::test]
    async fn a_family_reentered_without_its_dead_head_keeps_its_household() {
        let (keys, rest) = (IdentityKeys::new([1; 32], [2; 32]), family("a", "2", "she child"));
        for (deleted, rest) in [(Vec::new(), rest.clone()), (vec![("a".into(), "1".to_owned())], moved(rest))] {
            let folder = tempfile::tempdir().unwrap();
            let store = Store::scratch(folder.path()).await.unwrap();
            let first = observe(&store, &keys, &[family("a", "1", "he she child")]).await.unwrap();
            delete(&store, &keys, &deleted).await.unwrap();
            assert_eq!(observe(&store, &keys, &[rest]).await.unwrap(), first, "{deleted:?}");
        }
    }

    #[tokio::test]
    async fn a_household_is_found_by_its_members_former_keys() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::open(&format!("sqlite://{}", folder.path().join("hub.db").display())).await.unwrap();
        store.migrate().await.unwrap();
        let keys = IdentityKeys::new([1; 32], [2; 32]);
        let first = observe(&store, &keys, &[family("a", "1", "old")]).await.unwrap();
        let sql = "INSERT INTO person_redirect (old_key, new_key, reason, event_id, at) VALUES ('old', 'new', '', '', 0)";
        store.write(sql, &[]).await.unwrap();
        assert_eq!(observe(&store, &keys, &[family("b", "1", "new")]).await.unwrap(), first);
        assert_eq!(of_person(&store, &"new".into()).await.unwrap().len(), 1);
    }
}
