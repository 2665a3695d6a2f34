//! Applies person merges and splits to open matters. A request whose person has changed is flagged for reprocessing.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::repository::requests::{self, RestoredCase, VersionKey};
use db::{Error, Store, sealed};
use settings::keys::Keys;
use versions::repository::facts;

/// Applies the person merges and splits since `since` (Unix milliseconds) to open service requests: flags their affected
/// platform requests for reprocessing, and detaches or reattaches their source system cases. Idempotent.
///
/// # Errors
/// The database failed.
pub async fn apply_person_changes(store: &Store, keys: &Keys, since: i64) -> Result<(), Error> {
    flag_requests(store, since).await?;
    cases(store, keys, since).await
}

/// Detaches source system cases from service requests whose citizen they no longer belong to after a person split since
/// `since`, and reattaches them after a merge. Waiting for a case's next update could take months, during which a namesake's
/// request would stay suspended or the right request's deadline would keep running.
async fn cases(store: &Store, keys: &Keys, since: i64) -> Result<(), Error> {
    let (mut gone, mut restored) = (Vec::new(), Vec::new());
    for case in requests::moved_cases(store, since).await? {
        if !case.is_detached {
            gone.push(case);
            continue;
        }
        // The case may have advanced while it belonged to another citizen.
        let Some(fact) = facts::current_body(store, &case.object_id).await? else { continue };
        // A case that cannot be decrypted waits for its next record and does not block the others.
        let body = sealed::json::<Value>(keys, &fact.encrypted_body).unwrap_or_default();
        if let Some(status) = body["status"].as_str() {
            restored.push(RestoredCase { case, status: status.to_owned(), sequence: fact.sequence, at: fact.at });
        }
    }
    if !gone.is_empty() {
        requests::detach_cases(store, &gone).await?;
    }
    if restored.is_empty() { Ok(()) } else { requests::restore_cases(store, &restored).await }
}

async fn flag_requests(store: &Store, since: i64) -> Result<(), Error> {
    let found = requests::affected_by_person_changes(store, since).await?;
    let mut changed = BTreeMap::new();
    for request in &found {
        let key = VersionKey { object_id: &request.object_id, event_id: &request.event_id };
        if request.has_left {
            changed.extend(requests::person_after_split(store, since, request).await?.map(|person| (key, person)));
        } else if request.current_person != request.matter_person {
            changed.insert(key, request.person.clone());
        }
    }
    if changed.is_empty() { Ok(()) } else { requests::set_persons(store, &changed).await }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// B's case was linked while A and B were merged. After a split it must not keep A's matter suspended, and it must return if
    /// they are merged again.
    #[tokio::test]
    async fn a_split_detaches_a_namesakes_case_and_a_merge_restores_it() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::scratch(folder.path()).await.unwrap();
        let keys = Keys::dry_run();
        for sql in [
            "INSERT INTO identity_event (id, kind, person_key, other_key, event_id, at, published) \
             VALUES ('s', 'person.split', 'A', 'B', '', 1, 1)",
            "INSERT INTO person_redirect (old_key, new_key, reason, event_id, at) VALUES ('C', 'A', '', '', 0)",
            "INSERT INTO service_matter (id, version, item, dept, division, person, system, state, partner, claim, opened_at, \
             ended_at, yellow_on, due_on, escalated_at, score, auto, body) \
             VALUES ('m', 1, '', '', '', 'A', '', 'SUSPENDED', '', '', 0, 0, '', '', 0, 0, 0, '')",
            "INSERT INTO service_request (object_id, system, request_no, origin_no, person, item, division, status, score, first_at, \
             said_at, accepted_at, completed_at, sequence, event_id, named, record, matter, link, news, noted_at) \
             VALUES ('r', '', '', '', '', '', '', '', 0, 0, 0, 0, 0, 0, 'e', 0, '', 'm', 'hand', 0, 0)",
            "INSERT INTO fact_link (object_id, kind, value, gone) \
             VALUES ('a', 'person', 'A', 0), ('b', 'person', 'A', 1), ('b', 'person', 'B', 0), ('c', 'person', 'C', 0)",
            "INSERT INTO service_case (object_id, matter, system, dataset, case_no, status, said_at, sequence, news) \
             SELECT column1, 'm', '', '', '', 'SURVEYING', 0, 7, 0 FROM (VALUES ('a'), ('b'), ('c'), ('no fact'))",
        ] {
            store.write(sql, &[]).await.unwrap();
        }
        // If B is the applicant, the case stays linked.
        for (applicant, expected) in [("B", vec![]), ("C", vec!["b"])] {
            store.write("UPDATE service_request SET person = $1", &[applicant.into()]).await.unwrap();
            apply_person_changes(&store, &keys, 0).await.unwrap();
            let gone = store.read("SELECT object_id FROM service_case WHERE status = 'GONE' AND news = 1", &[]).await.unwrap();
            assert_eq!(gone.iter().map(|row| row.str(0)).collect::<Vec<_>>(), expected, "{applicant}");
        }
        // Cases a and b have both advanced since. Case a was detached by its own record, not by the split.
        let facts = "INSERT INTO fact (object_id, dataset, system, subject, division, event_id, sequence, body, at, due, deleted) \
                     SELECT column1, '', '', '', '', '', 8, $1, 5, 0, 0 FROM (VALUES ('a'), ('b'))";
        store.write(facts, &[keys.seal(br#"{"status":"APPRAISAL"}"#).into()]).await.unwrap();
        store.write("UPDATE service_case SET status = 'GONE' WHERE object_id = 'a'", &[]).await.unwrap();
        for (sql, expected) in [
            ("UPDATE service_case SET news = 0", vec![]),
            ("UPDATE identity_event SET kind = 'person.merged'", vec![]),
            (
                "INSERT INTO person_redirect (old_key, new_key, reason, event_id, at) VALUES ('B', 'A', '', '', 2)",
                vec!["b APPRAISAL 8"],
            ),
        ] {
            store.write(sql, &[]).await.unwrap();
            apply_person_changes(&store, &keys, 0).await.unwrap();
            let changed = "SELECT object_id || ' ' || status || ' ' || sequence FROM service_case WHERE news = 1";
            let changed = store.read(changed, &[]).await.unwrap();
            assert_eq!(changed.iter().map(|row| row.str(0)).collect::<Vec<_>>(), expected, "{sql}");
        }
    }
}
