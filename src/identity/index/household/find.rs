//! Reads households for display, combining all their source descriptions under current person keys.

use crate::repository;
use db::{Error, Store};
use model::event::PersonKey;

/// A household, combined from all source descriptions of it.
#[derive(Debug, Clone, serde::Serialize)]
pub struct Household {
    pub household_key: String,
    pub division: String,
    pub head: String,
    pub members: Vec<Member>,
    /// Systems that describe it.
    pub systems: Vec<String>,
}

/// A member of a household.
#[derive(Debug, Clone, serde::Serialize)]
pub struct Member {
    pub person_key: String,
    pub relation: String,
}

/// Returns the households that list a person as a member. `person` must be the current person key, not one retired by a merge.
///
/// # Errors
/// The database failed.
pub async fn of_person(store: &Store, person: &PersonKey) -> Result<Vec<Household>, Error> {
    let mut households = Vec::new();
    for key in repository::household_keys_of(store, person).await? {
        households.extend(one(store, &key).await?);
    }
    Ok(households)
}

/// Loads the household `key`, with the members from all source systems' descriptions of it. Returns `None` if it is unknown or
/// has no listed members.
///
/// # Errors
/// The database failed.
pub async fn one(store: &Store, key: &str) -> Result<Option<Household>, Error> {
    let rows = repository::listed_members(store, key).await?;
    let Some(first) = rows.first() else { return Ok(None) };
    let mut household = Household {
        household_key: first.household_key.clone(),
        division: first.division.clone(),
        head: first.head.clone(),
        members: Vec::new(),
        systems: Vec::new(),
    };
    // The stored head and division come from the last description written. If that was deleted, use the latest remaining one.
    if !first.overwritten_source.is_empty() {
        // A head's relation code sorts before those of relatives.
        household.head = first.person_key.clone();
        if let Some(division) = repository::family_division(store, &first.overwritten_source).await? {
            household.division = division;
        }
    }
    for row in rows {
        add(&mut household, row);
    }
    Ok(Some(household))
}

/// Adds the person in `row` to the members of `household`, and the row's source system to its systems, unless already present.
/// The first row for a person sets their relation to the household head, so pass the newest family record's rows first.
fn add(household: &mut Household, row: repository::ListedMember) {
    let repository::ListedMember { person_key, relation, system, .. } = row;
    if !household.members.iter().any(|member| member.person_key == person_key) {
        household.members.push(Member { person_key, relation });
    }
    if !household.systems.contains(&system) {
        household.systems.push(system);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::index::{
        IdentityKeys,
        household::{Family, delete, observe},
    };

    #[tokio::test]
    async fn head_and_division_of_a_deleted_description_are_not_shown() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::open(&format!("sqlite://{}", folder.path().join("hub.db").display())).await.unwrap();
        store.migrate().await.unwrap();
        let keys = IdentityKeys::new([1; 32], [2; 32]);
        let family = |system: &str, division: &str, head: &str| Family {
            system: system.into(),
            reference: "1".to_owned(),
            division: division.to_owned(),
            head: head.into(),
            members: vec![(head.into(), "02".to_owned()), ("child".into(), "20".to_owned())],
            event: system.into(),
        };
        let families = [family("a", "220171000001", "she"), family("b", "220171000002", "he")];
        let key = observe(&store, &keys, &families).await.unwrap().remove(0);
        for sql in [
            "INSERT INTO fact (object_id, dataset, system, subject, division, event_id, sequence, body, at, due, deleted) \
             VALUES ('o', 'household', 'a', '1', '220171000001', 'a', 0, '{}', 0, 0, 0)",
            "INSERT INTO fact_link (object_id, kind, value) VALUES ('o', 'person', 'she')",
        ] {
            store.write(sql, &[]).await.unwrap();
        }
        let home = one(&store, &key).await.unwrap().unwrap();
        assert_eq!((home.head.as_str(), home.division.as_str()), ("he", "220171000002"));
        delete(&store, &keys, &[("b".into(), "1".to_owned())]).await.unwrap();
        let home = one(&store, &key).await.unwrap().unwrap();
        assert_eq!((home.head.as_str(), home.division.as_str()), ("she", "220171000001"));
    }
}
