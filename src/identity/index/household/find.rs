//! Reads households for display, combining all their source descriptions under current person keys.

use db::{Arg, Error, Row, Store};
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

const OF_PERSON: &str = "SELECT DISTINCT f.household_key FROM household_member h JOIN household_source f ON f.source_id = h.source_id \
     WHERE h.person_key IN (SELECT CAST($1 AS TEXT) UNION SELECT old_key FROM person_redirect WHERE new_key = $1) \
     AND f.deleted = 0 ORDER BY 1";
/// Selects a household's members. The last column has the description's ID if a deleted description was written after it.
const ONE: &str = "SELECT k.household_key, k.division, COALESCE(q.new_key, k.head_key), COALESCE(r.new_key, h.person_key), h.relation, f.system, \
     CASE WHEN f.at <= (SELECT MAX(d.at) FROM household_source d WHERE d.household_key = $1 AND d.deleted = 1) \
        THEN f.source_id ELSE '' END \
     FROM household k JOIN household_source f ON f.household_key = k.household_key JOIN household_member h ON h.source_id = f.source_id \
     LEFT JOIN person_redirect r ON r.old_key = h.person_key LEFT JOIN person_redirect q ON q.old_key = k.head_key \
     WHERE k.household_key = $1 AND f.deleted = 0 ORDER BY f.at DESC, h.relation, h.person_key";
/// Selects a description's division, which only its fact stores. The fact is found through the current or former keys of the
/// members.
const DIVISION: &str = "SELECT f.division FROM (SELECT person_key AS k FROM household_member WHERE source_id = $1 \
        UNION SELECT r.new_key FROM household_member h JOIN person_redirect r ON r.old_key = h.person_key WHERE h.source_id = $1) g \
     CROSS JOIN fact_link l CROSS JOIN fact f WHERE l.kind = 'person' AND l.value = g.k AND f.object_id = l.object_id \
     AND f.event_id = (SELECT event_id FROM household_source WHERE source_id = $1) LIMIT 1";

/// Returns the households of a person. `person` must be the current key.
///
/// # Errors
/// The database failed.
pub async fn of_person(store: &Store, person: &PersonKey) -> Result<Vec<Household>, Error> {
    let mut households = Vec::new();
    for row in store.read(OF_PERSON, &[Arg::from(person.as_str())]).await? {
        households.extend(one(store, &row.text(0)).await?);
    }
    Ok(households)
}

/// Loads a household by key.
///
/// # Errors
/// The database failed.
pub async fn one(store: &Store, key: &str) -> Result<Option<Household>, Error> {
    let rows = store.read(ONE, &[Arg::from(key)]).await?;
    let Some(first) = rows.first() else { return Ok(None) };
    let mut household = Household {
        household_key: first.text(0),
        division: first.text(1),
        head: first.text(2),
        members: Vec::new(),
        systems: Vec::new(),
    };
    // The stored head and division come from the last description written. If that was deleted, use the latest remaining one.
    if !first.str(6).is_empty() {
        // A head's relation code sorts before those of relatives.
        household.head = first.text(3);
        if let Some(fact) = store.read(DIVISION, &[Arg::from(first.str(6))]).await?.first() {
            household.division = fact.text(0);
        }
    }
    for row in &rows {
        add(&mut household, row);
    }
    Ok(Some(household))
}

/// Adds a row's member and system to the household. The latest description comes first and sets the member's relation.
fn add(household: &mut Household, row: &Row) {
    let (person_key, relation, system) = (row.text(3), row.text(4), row.text(5));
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
