//! Applies person merges and splits to open matters. A request whose person has changed is flagged for reprocessing.

use std::collections::BTreeMap;

use serde_json::Value;

use db::{Arg, Error, Rows, Store, sealed};
use model::clock;
use settings::keys::Keys;

/// Selects the requests in open matters of persons changed since `$1`.
///
/// Returns the request's ID, event and person key, whether the event has left that key, the key's current redirect target,
/// and the matter's person. The condition on `published` filters nothing and only enables the index.
const AFFECTED_REQUESTS: &str = "SELECT r.object_id, r.event_id, r.person, \
     (SELECT COUNT(*) FROM person_event went WHERE went.person_key = r.person AND went.event_id = r.event_id AND went.records = ''), \
     COALESCE((SELECT d.new_key FROM person_redirect d WHERE d.old_key = r.person), r.person), m.person \
     FROM identity_event e CROSS JOIN service_matter m CROSS JOIN service_request r \
     WHERE e.published IN (0, 1) AND e.at >= $1 AND m.person IN (e.person_key, e.other_key) AND m.ended_at = 0 \
     AND r.matter = m.id AND r.link IN ('first', 'derived') AND r.person <> ''";
/// Finds the person to which a split moved an event. The event may also name an agent, so a split of the applicant takes
/// precedence.
const PERSON_AFTER_SPLIT: &str = "SELECT came.person_key FROM identity_event e CROSS JOIN person_event came \
     WHERE e.published IN (0, 1) AND e.at >= $1 AND e.kind = 'person.split' \
     AND came.person_key IN (e.person_key, e.other_key) AND came.event_id = $2 AND came.records <> '' \
     ORDER BY $3 IN (e.person_key, e.other_key) DESC, e.at DESC LIMIT 1";
const FLAG_REQUESTS: &str = "UPDATE service_request SET person = value ->> 2, news = 1 FROM {rows} WHERE object_id = value ->> 0 AND event_id = value ->> 1";
/// Selects cases in open matters that a split moved to another citizen, and such cases that belong to the matter's citizen
/// again.
///
/// Skips a matter while any of its requests belongs to a different citizen. That matter is either about to change its citizen
/// or was linked manually.
const CASES_MOVED_BY_SPLIT: &str = "SELECT DISTINCT c.object_id, c.matter, c.sequence, c.status \
     FROM identity_event e CROSS JOIN service_matter m CROSS JOIN service_case c \
     WHERE e.published IN (0, 1) AND e.at >= $1 AND m.person IN (e.person_key, e.other_key) \
     AND m.ended_at + 0 = 0 AND c.matter = m.id \
     AND CASE WHEN c.status = 'GONE' THEN c.words = 'split ' ELSE e.kind = 'person.split' END \
     AND (SELECT MAX(CASE WHEN m.person IN (l.value, d.new_key) THEN 1 ELSE 0 END) FROM fact_link l \
        LEFT JOIN person_redirect d ON d.old_key = l.value WHERE l.object_id = c.object_id AND l.kind = 'person' AND l.gone = 0) \
        = CASE WHEN c.status = 'GONE' THEN 1 ELSE 0 END \
     AND NOT EXISTS (SELECT 1 FROM person_redirect d WHERE d.old_key = m.person) \
     AND NOT EXISTS (SELECT 1 FROM service_request r WHERE r.matter = m.id AND (r.person <> '' \
        AND m.person <> COALESCE((SELECT d.new_key FROM person_redirect d WHERE d.old_key = r.person), r.person) OR EXISTS \
        (SELECT 1 FROM person_event went WHERE went.person_key = r.person AND went.event_id = r.event_id AND went.records = '')))";
/// Marks cases that a split moved away as `GONE`, and discards their unprocessed statuses. The marker `split` distinguishes
/// them from cases removed by their own record, which a merge must not restore.
const GONE: &str = "UPDATE service_case SET status = 'GONE', said_at = $2, words = 'split ', news = 1 FROM {rows} \
     WHERE object_id = value ->> 0 AND matter = value ->> 1 AND sequence = CAST(value ->> 2 AS BIGINT)";
/// Loads the current version of a case, which may have advanced while it belonged to another citizen.
const CURRENT_CASE: &str = "SELECT body, sequence, at FROM fact WHERE object_id = $1 AND deleted = 0";
const RESTORE_CASES: &str = "UPDATE service_case SET status = value ->> 2, sequence = CAST(value ->> 3 AS BIGINT), \
     said_at = CAST(value ->> 4 AS BIGINT), words = '', news = 1 FROM {rows} \
     WHERE object_id = value ->> 0 AND matter = value ->> 1 AND words = 'split ' AND EXISTS (SELECT 1 FROM fact f \
        WHERE f.object_id = value ->> 0 AND f.sequence = CAST(value ->> 3 AS BIGINT) AND f.deleted = 0)";

/// Applies the person merges and splits since `since` to requests and cases. Idempotent.
///
/// # Errors
/// The database failed.
pub async fn apply_person_changes(store: &Store, keys: &Keys, since: i64) -> Result<(), Error> {
    requests(store, since).await?;
    cases(store, keys, since).await
}

/// Detaches and restores cases after splits and merges. Waiting for a case's next update could take months, during which a
/// namesake's matter would stay suspended or the right matter's deadline would keep running.
async fn cases(store: &Store, keys: &Keys, since: i64) -> Result<(), Error> {
    let (mut gone, mut restored) = (Rows::default(), Rows::default());
    for row in store.read(CASES_MOVED_BY_SPLIT, &[since.into()]).await? {
        if row.str(3) != "GONE" {
            gone.push((row.str(0), row.str(1), row.int(2)));
            continue;
        }
        for fact in store.read(CURRENT_CASE, &[row.str(0).into()]).await? {
            // A case that cannot be decrypted waits for its next record and does not block the others.
            let body = sealed::json::<Value>(keys, fact.str(0)).unwrap_or_default();
            if let Some(status) = body["status"].as_str() {
                restored.push((row.str(0), row.str(1), status, fact.int(1), fact.int(2)));
            }
        }
    }
    if !gone.is_empty() {
        store.write(GONE, &[gone.into(), clock::millis().into()]).await?;
    }
    if restored.is_empty() { Ok(()) } else { store.write(RESTORE_CASES, &[restored.into()]).await.map(|_| ()) }
}

async fn requests(store: &Store, since: i64) -> Result<(), Error> {
    let found = store.read(AFFECTED_REQUESTS, &[since.into()]).await?;
    let mut changed = BTreeMap::new();
    for row in &found {
        let (request, has_left) = ((row.str(0), row.str(1)), row.int(3) > 0);
        if has_left {
            let moved_to = store.read(PERSON_AFTER_SPLIT, &[since.into(), row.str(1).into(), row.str(4).into()]).await?;
            changed.extend(moved_to.first().map(|person| (request, person.text(0))));
        } else if row.str(4) != row.str(5) {
            changed.insert(request, row.text(2));
        }
    }
    if changed.is_empty() { Ok(()) } else { store.write(FLAG_REQUESTS, &[Arg::rows(changed)]).await.map(|_| ()) }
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
