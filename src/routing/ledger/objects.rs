//! Resolves ledger rows to source object ids. A row has the system, dataset and subject, but not the dataset version.
//!
//! Objects written by adapters are identified by version 1. A later version from another publisher has separate objects.

use std::collections::{BTreeMap, BTreeSet};

use crate::{Kind, row::LedgerRow};
use db::{Error, Store};
use model::event::{object_of, without_groups};
use versions::repository::objects::objects_by_event;

/// The highest dataset version tried when the caller has no schemas.
const MAX_SCHEMA_VERSION: u32 = 32;

/// An event's id, system, dataset and subject.
pub type EventIdentity<'a> = [&'a str; 4];

/// Maps the event id of each `received` ledger row in `lines` to its object id, the ID that the source record keeps across all
/// its versions.
///
/// # Errors
/// The database failed.
pub async fn of(store: &Store, lines: &[LedgerRow]) -> Result<BTreeMap<String, String>, Error> {
    let received: Vec<(&LedgerRow, String)> = lines.iter().filter(|line| line.is(Kind::Received)).map(with_subject).collect();
    let mut events = Vec::new();
    for (line, subject) in &received {
        events.push([line.event_id.as_str(), line.system.as_str(), line.dataset.as_str(), subject.as_str()]);
    }
    let later: Vec<u32> = (2..=MAX_SCHEMA_VERSION).collect();
    let named = schemas(store, &events, &later).await?;
    Ok(events.into_iter().zip(named).map(|(event, schema)| (event[0].to_owned(), object(event, &schema))).collect())
}

/// Returns the schema ID of each event, in order. The object ID of the event's source record is derived from it. It is
/// `<dataset>/v1`, unless the database stores the event under the object ID of one of the `later` major versions, such as
/// `<dataset>/v2`.
///
/// # Errors
/// The database failed.
pub async fn schemas(store: &Store, events: &[EventIdentity<'_>], later: &[u32]) -> Result<Vec<String>, Error> {
    let mut named: Vec<String> = events.iter().map(|[_, _, dataset, _]| format!("{dataset}/v1")).collect();
    if later.is_empty() {
        return Ok(named);
    }
    let first: BTreeSet<String> = events.iter().zip(&named).map(|(event, schema)| object(*event, schema)).collect();
    let stored = objects_by_event(store, &Vec::from_iter(first)).await?;
    let mut candidates = Vec::new();
    for (index, event) in events.iter().enumerate().filter(|(_, event)| !stored.contains_key(event[0])) {
        for major in later {
            let schema = format!("{}/v{major}", event[2]);
            candidates.push((index, object(*event, &schema), schema));
        }
    }
    let candidate_ids: BTreeSet<String> = candidates.iter().map(|(_, name, _)| name.clone()).collect();
    let stored = objects_by_event(store, &Vec::from_iter(candidate_ids)).await?;
    for (index, name, schema) in candidates {
        if stored.get(events[index][0]) == Some(&name) {
            named[index] = schema;
        }
    }
    Ok(named)
}

fn with_subject(line: &LedgerRow) -> (&LedgerRow, String) {
    (line, without_groups(line.body_json()["subject"].as_str().unwrap_or_default()))
}

fn object([event, system, _, subject]: EventIdentity<'_>, schema: &str) -> String {
    object_of(event, &format!("/systems/{system}"), schema, subject)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Objects of later schema versions must be found too, or a citizen's view misses their withdrawals.
    #[tokio::test]
    async fn row_resolves_to_the_object_that_has_its_event() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        let name = |schema: &str| object_of("", "/systems/hall", schema, "k1");
        for (event, schema) in [("e1", "person/v1"), ("e2", "person/v2")] {
            let sql = "INSERT INTO object_past (object_id, event_id, sequence) VALUES ($1, $2, 1)";
            store.write(sql, &[name(schema).into(), event.into()]).await.unwrap();
        }
        let line = |event: &str| {
            let texts = ["", "received", event, "hall", "", "person", r#"{"subject":"k1"}"#, ""];
            let [chain, kind, event_id, system, bookdate, dataset, body, hash] = texts.map(str::to_owned);
            LedgerRow { chain, seq: 0, at: 0, kind, event_id, system, bookdate, dataset, body, hash }
        };
        let lines = ["e1", "e2", "e3"].map(line);
        let found: Vec<String> = of(&store, &lines).await.unwrap().into_values().collect();
        assert_eq!(found, ["person/v1", "person/v2", "person/v1"].map(name));
    }
}
