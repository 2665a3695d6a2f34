//! Platform requests (`service_request`) and the cases that answer matters (`service_case`).

use std::collections::BTreeMap;

use serde::Serialize;
use serde_json::{Value, json};

use super::{PAGE, Scan};
use crate::{request::PlatformRequest, state_sync::Case};
use db::{Arg, Error, Row, Rows, Store, Tx};
use model::clock;

/// Selects a request with its person key resolved through redirects. The stored key stays that of the event, because a merge
/// may be undone.
const COLUMNS: &str = "SELECT r.object_id, r.system, r.request_no, r.origin_no, \
     COALESCE((SELECT d.new_key FROM person_redirect d WHERE d.old_key = r.person), r.person), r.item, r.division, r.status, r.score, \
     r.first_at, r.said_at, r.accepted_at, r.completed_at, r.event_id, r.record, r.matter, r.link, r.news, r.words";

fn platform_request(row: &Row) -> PlatformRequest {
    let request = PlatformRequest {
        object_id: row.text(0),
        system: row.text(1),
        request_no: row.text(2),
        origin_no: row.text(3),
        person: row.text(4),
        item: row.text(5),
        division: row.text(6),
        status: row.text(7),
        score: row.int(8),
        first_at: row.int(9),
        reported_at: row.int(10),
        accepted_at: row.int(11),
        completed_at: row.int(12),
        event_id: row.text(13),
        record: row.text(14),
        matter: row.text(15),
        link: row.text(16),
        changed: row.int(17),
        status_log: row.text(18),
        is_superseded: false,
        decided_at: 0,
    };
    request.with_decision_time()
}

/// Returns the record ids of one page of platform requests (applications as citizen-facing platforms report them) with
/// unprocessed changes, oldest change first.
pub(crate) async fn changed_ids(store: &Store) -> Result<Vec<String>, Error> {
    let sql = "SELECT object_id FROM service_request WHERE news = 1 ORDER BY noted_at, object_id LIMIT $1";
    Ok(store.read(sql, &[PAGE.into()]).await?.iter().map(|row| row.text(0)).collect())
}

/// Loads the platform requests with these record ids that still have unprocessed changes, oldest change first. Another process
/// may have handled the others.
pub(crate) async fn load_changed(store: &Store, ids: &[String]) -> Result<Vec<PlatformRequest>, Error> {
    let sql = format!(
        "{COLUMNS} FROM {{rows}} CROSS JOIN service_request r WHERE r.object_id = value ->> 0 ORDER BY r.noted_at, r.object_id"
    );
    Ok(store.read(&sql, &[Arg::rows(ids)]).await?.iter().map(platform_request).filter(|one| one.changed == 1).collect())
}

/// Moves the platform request with this record id to the back of the processing queue.
pub(crate) async fn move_to_back(store: &Store, id: &str) -> Result<(), Error> {
    store
        .write("UPDATE service_request SET noted_at = $2 WHERE object_id = $1", &[id.into(), clock::millis().into()])
        .await
        .map(drop)
}

/// Loads the platform requests that are linked to the service requests `ids`, oldest first.
pub(crate) async fn of_matters(store: &Store, ids: &[&str]) -> Result<Vec<PlatformRequest>, Error> {
    let sql =
        format!("{COLUMNS} FROM {{rows}} JOIN service_request r ON r.matter = value ->> 0 ORDER BY r.first_at, r.object_id");
    let rows: Value = ids.iter().map(|id| json!([id])).collect();
    Ok(store.read(&sql, &[(&rows).into()]).await?.iter().map(platform_request).collect())
}

/// Loads the platform requests (applications as citizen-facing platforms report them) with this request number, from any source
/// system if `system` is empty. There are several only if platforms use the same numbers.
pub(crate) async fn numbered(store: &Store, system: &str, number: &str) -> Result<Vec<PlatformRequest>, Error> {
    let sql =
        format!("{COLUMNS} FROM service_request r WHERE r.request_no = $2 AND ($1 = '' OR r.system = $1) ORDER BY r.object_id");
    Ok(store.read(&sql, &[system.into(), number.into()]).await?.iter().map(platform_request).collect())
}

/// Loads the platform requests that match an officer's input: a request number or `SYSTEM/NUMBER`.
pub(crate) async fn named(store: &Store, name: &str) -> Result<Vec<PlatformRequest>, Error> {
    let found = numbered(store, "", name).await?;
    match name.split_once('/') {
        Some((system, number)) if found.is_empty() => numbered(store, system, number).await,
        _ => Ok(found),
    }
}

/// The accumulated applicant data of a request.
pub(crate) struct ApplicantRecord {
    pub object_id: String,
    pub sequence: i64,
    pub encrypted_record: String,
}

/// Loads the encrypted applicant data of the platform requests with these record ids. Unknown ids are omitted.
pub(crate) async fn applicant_records<'a>(
    tx: &mut Tx,
    ids: impl Iterator<Item = &'a String>,
) -> Result<Vec<ApplicantRecord>, Error> {
    let sql = "SELECT r.object_id, r.sequence, r.record FROM {rows} CROSS JOIN service_request r WHERE r.object_id = value ->> 0";
    let record = |row: &Row| ApplicantRecord { object_id: row.text(0), sequence: row.int(1), encrypted_record: row.text(2) };
    Ok(tx.read(sql, &[Arg::rows(ids)]).await?.iter().map(record).collect())
}

/// Serializes `rows` as a JSON array of objects, to bind to the `{rows}` placeholder of an SQL statement that reads their
/// fields by name.
fn json_rows(rows: &[impl Serialize]) -> Arg {
    serde_json::to_string(rows).unwrap_or_default().into()
}

/// A version of a request to store. The serialized names are those that [`UPSERT`] reads.
#[derive(Serialize)]
pub(crate) struct RequestVersion<'a> {
    #[serde(rename = "id")]
    pub object_id: &'a str,
    #[serde(rename = "sys")]
    pub system: &'a str,
    #[serde(rename = "no")]
    pub request_no: &'a str,
    #[serde(rename = "from")]
    pub origin_no: &'a str,
    #[serde(rename = "p")]
    pub person: &'a str,
    #[serde(rename = "i")]
    pub item: &'a str,
    #[serde(rename = "div")]
    pub division: &'a str,
    #[serde(rename = "st")]
    pub status: &'a str,
    #[serde(rename = "sc")]
    pub score: i64,
    #[serde(rename = "at")]
    pub reported_at: i64,
    #[serde(rename = "acc")]
    pub accepted_at: i64,
    #[serde(rename = "comp")]
    pub completed_at: i64,
    #[serde(rename = "seq")]
    pub sequence: i64,
    #[serde(rename = "ev")]
    pub event_id: &'a str,
    /// 1 if the record has the applicant's name, otherwise 0.
    pub named: i64,
    #[serde(rename = "w")]
    pub status_log: String,
    #[serde(rename = "rec")]
    pub encrypted_record: String,
}

/// SQL expression that appends the version being overwritten to a request's status log (the column `words`), in the format that
/// `PlatformRequest::earlier` parses. The log is reset when it gets too long, so that it cannot grow forever if nobody processes
/// it.
const APPEND_PREVIOUS_VERSION: &str = "CASE WHEN length(service_request.words) < 16000 THEN service_request.words || service_request.status \
     || ' ' || service_request.said_at || ' ' || service_request.accepted_at || ' ' || service_request.completed_at \
     || ' ' || service_request.score || ', ' ELSE '' END";

/// Upserts requests. Stale versions are ignored. A redelivered event is not flagged as changed, or its platform would be
/// notified twice. Resubmitting a withdrawn or declined request clears its acceptance time.
const UPSERT: &str = "INSERT INTO service_request (object_id, system, request_no, origin_no, person, item, division, status, score, \
     first_at, said_at, accepted_at, completed_at, sequence, event_id, named, record, matter, link, news, noted_at, words) \
     SELECT value ->> 'id', value ->> 'sys', value ->> 'no', value ->> 'from', value ->> 'p', value ->> 'i', value ->> 'div', value ->> 'st', \
     CAST(value ->> 'sc' AS BIGINT), CAST(value ->> 'at' AS BIGINT), CAST(value ->> 'at' AS BIGINT), CAST(value ->> 'acc' AS BIGINT), \
     CAST(value ->> 'comp' AS BIGINT), CAST(value ->> 'seq' AS BIGINT), value ->> 'ev', CAST(value ->> 'named' AS BIGINT), value ->> 'rec', \
     '', '', 1, $2, value ->> 'w' FROM {rows} WHERE true \
     ON CONFLICT (object_id) DO UPDATE SET person = excluded.person, item = excluded.item, division = excluded.division, \
     status = excluded.status, said_at = excluded.said_at, sequence = excluded.sequence, event_id = excluded.event_id, \
     score = CASE WHEN excluded.score > 0 THEN excluded.score ELSE service_request.score END, \
     accepted_at = CASE WHEN excluded.accepted_at > 0 THEN excluded.accepted_at \
     WHEN service_request.status IN ('NOT_ACCEPTED', 'WITHDRAWN') AND excluded.status = 'SUBMITTED' THEN 0 \
     ELSE service_request.accepted_at END, \
     completed_at = CASE WHEN excluded.completed_at > 0 AND (excluded.status <> 'EVALUATED' OR service_request.completed_at = 0) \
     THEN excluded.completed_at ELSE service_request.completed_at END, \
     origin_no = CASE WHEN excluded.origin_no <> '' THEN excluded.origin_no ELSE service_request.origin_no END, \
     record = CASE WHEN excluded.named >= service_request.named THEN excluded.record ELSE service_request.record END, \
     named = CASE WHEN excluded.named >= service_request.named THEN excluded.named ELSE service_request.named END, \
     news = CASE WHEN excluded.event_id = service_request.event_id THEN service_request.news ELSE 1 END, \
     words = CASE WHEN excluded.event_id = service_request.event_id THEN service_request.words ELSE {kept} || excluded.words END, \
     noted_at = excluded.noted_at WHERE excluded.sequence >= service_request.sequence";

/// Stores new versions of platform requests and flags them for processing. Stale versions are ignored. Pass at most one version
/// for each request.
pub(crate) async fn upsert(tx: &mut Tx, versions: &[RequestVersion<'_>], now: i64) -> Result<(), Error> {
    tx.execute(&UPSERT.replace("{kept}", APPEND_PREVIOUS_VERSION), &[json_rows(versions), now.into()]).await.map(drop)
}

/// Marks a request that its platform deleted as withdrawn.
const DELETED: &str = "UPDATE service_request SET status = 'WITHDRAWN', news = 1, sequence = CAST(value ->> 1 AS BIGINT), \
     words = CASE WHEN status = 'WITHDRAWN' THEN words ELSE {kept} END \
     FROM {rows} WHERE object_id = value ->> 0 AND sequence <= CAST(value ->> 1 AS BIGINT)";

/// Marks requests that their citizen-facing platform deleted as withdrawn, and flags them for processing. `deletions` has the
/// record id and version number of each. Stale deletions are ignored.
pub(crate) async fn mark_deleted(tx: &mut Tx, deletions: &[(&str, i64)]) -> Result<(), Error> {
    tx.execute(&DELETED.replace("{kept}", APPEND_PREVIOUS_VERSION), &[json_rows(deletions)]).await.map(drop)
}

/// Marks requests as processed and stores their links.
/// - A request that has changed since it was loaded stays flagged. A deletion changes only the status, so that is compared
///   too.
/// - The old matter ID is compared, because requests are loaded before matters, and matter versions do not reveal that
///   another process linked the request in between.
/// - Processed versions are removed from the status log, except the last. If they are already gone, another process has
///   handled them.
/// - `COALESCE` forces a lookup by primary key, because all new requests have the same flag and no matter.
const MARK_PROCESSED: &str = "UPDATE service_request SET matter = value ->> 1, link = value ->> 2, \
     first_at = CAST(value ->> 7 AS BIGINT), \
     news = CASE WHEN event_id = value ->> 3 AND status = value ->> 4 THEN 0 ELSE news END, \
     words = substr(words, length(value ->> 6) + 1) FROM {rows} WHERE object_id = value ->> 0 \
     AND COALESCE(news = 1 AND matter = value ->> 5 AND substr(words, 1, length(value ->> 6)) = value ->> 6, FALSE)";

/// Saves each platform request's link to its service request, and marks it as processed unless it has changed again. Each is
/// paired with the id of the service request that it was in when loaded, and is skipped if that link has changed since. Returns
/// the number of updated rows.
pub(crate) async fn mark_processed(tx: &mut Tx, requests: &[(&PlatformRequest, &str)]) -> Result<u64, Error> {
    let rows = Arg::rows(requests.iter().map(|(one, previous_matter)| {
        (
            (&one.object_id, &one.matter, &one.link),
            (&one.event_id, &one.status, previous_matter, one.earlier_status_log(), one.first_at),
        )
    }));
    tx.execute(MARK_PROCESSED, &[rows]).await
}

const UPDATE_LINKS: &str =
    "UPDATE service_request SET matter = value ->> 1, link = value ->> 2 FROM {rows} WHERE object_id = value ->> 0";

/// Restores erased applicant data, unless a newer version has supplied a name since.
const RESTORE_APPLICANTS: &str =
    "UPDATE service_request SET named = 1, record = value ->> 1 FROM {rows} WHERE object_id = value ->> 0 AND named + 0 = 0";

/// Erases the applicant data of a finished matter's requests, unless an unprocessed change may need it. `+ 0` avoids the
/// index on `news`.
const ERASE_APPLICANTS: &str =
    "UPDATE service_request SET named = 0, record = '' FROM {rows} WHERE object_id = value ->> 0 AND news + 0 = 0";

/// Flags requests for reprocessing. A score may arrive before the completion that it rates, and must be applied once that is
/// known.
const REPROCESS_SCORED: &str = "UPDATE service_request SET news = 1 FROM {rows} WHERE object_id = value ->> 0";

/// The changes to platform requests that follow from saving their service requests.
#[derive(Default)]
pub(crate) struct RequestChanges<'a> {
    pub relinked: Vec<&'a PlatformRequest>,
    /// Requests whose applicant data is stored again.
    pub restored: Vec<&'a PlatformRequest>,
    /// IDs of the requests whose applicant data is erased.
    pub erased: Vec<&'a str>,
    /// IDs of the requests to process again.
    pub reprocessed: Vec<&'a str>,
}

/// Updates platform requests in this order: stores changed links, restores applicant data, erases applicant data, and flags
/// requests for reprocessing.
pub(crate) async fn apply_changes(tx: &mut Tx, changes: &RequestChanges<'_>) -> Result<(), Error> {
    let statements: [(&str, Rows); 4] = [
        (UPDATE_LINKS, changes.relinked.iter().map(|one| (&one.object_id, &one.matter, &one.link)).collect()),
        (RESTORE_APPLICANTS, changes.restored.iter().map(|one| (&one.object_id, &one.record)).collect()),
        (ERASE_APPLICANTS, changes.erased.iter().collect()),
        (REPROCESS_SCORED, changes.reprocessed.iter().collect()),
    ];
    for (sql, rows) in statements {
        if !rows.is_empty() {
            tx.execute(sql, &[rows.into()]).await?;
        }
    }
    Ok(())
}

/// A platform request in an open service request whose person was merged or split.
pub(crate) struct AffectedRequest {
    pub object_id: String,
    pub event_id: String,
    /// The stored person key.
    pub person: String,
    /// True if a split has moved the event away from that key.
    pub has_left: bool,
    /// The stored key resolved through redirects.
    pub current_person: String,
    pub matter_person: String,
}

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

/// Returns the platform requests in the open service requests of persons who were merged or split since `since` (Unix
/// milliseconds).
pub(crate) async fn affected_by_person_changes(store: &Store, since: i64) -> Result<Vec<AffectedRequest>, Error> {
    let request = |row: &Row| AffectedRequest {
        object_id: row.text(0),
        event_id: row.text(1),
        person: row.text(2),
        has_left: row.int(3) > 0,
        current_person: row.text(4),
        matter_person: row.text(5),
    };
    Ok(store.read(AFFECTED_REQUESTS, &[since.into()]).await?.iter().map(request).collect())
}

/// Finds the person to which a split moved an event. The event may also name an agent, so a split of the applicant takes
/// precedence.
const PERSON_AFTER_SPLIT: &str = "SELECT came.person_key FROM identity_event e CROSS JOIN person_event came \
     WHERE e.published IN (0, 1) AND e.at >= $1 AND e.kind = 'person.split' \
     AND came.person_key IN (e.person_key, e.other_key) AND came.event_id = $2 AND came.records <> '' \
     ORDER BY $3 IN (e.person_key, e.other_key) DESC, e.at DESC LIMIT 1";

/// Returns the key of the person to whom a person split since `since` (Unix milliseconds) moved this platform request's event,
/// or `None` if no split did.
pub(crate) async fn person_after_split(store: &Store, since: i64, request: &AffectedRequest) -> Result<Option<String>, Error> {
    let args = [since.into(), request.event_id.as_str().into(), request.current_person.as_str().into()];
    Ok(store.read(PERSON_AFTER_SPLIT, &args).await?.first().map(|row| row.text(0)))
}

/// Identifies one version of a request.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct VersionKey<'a> {
    pub object_id: &'a str,
    pub event_id: &'a str,
}

const FLAG_REQUESTS: &str = "UPDATE service_request SET person = value ->> 2, news = 1 FROM {rows} WHERE object_id = value ->> 0 AND event_id = value ->> 1";

/// Sets the applicant's person key on these versions of platform requests, and flags them for reprocessing. Skips a request
/// that has a newer version.
pub(crate) async fn set_persons(store: &Store, persons: &BTreeMap<VersionKey<'_>, String>) -> Result<(), Error> {
    let rows = Arg::rows(persons.iter().map(|(key, person)| (key.object_id, key.event_id, person)));
    store.write(FLAG_REQUESTS, &[rows]).await.map(drop)
}

/// A version of a case to link. The serialized names are those that [`CASES`] reads.
#[derive(Serialize)]
pub(crate) struct CaseVersion<'a> {
    #[serde(rename = "id")]
    pub object_id: String,
    #[serde(rename = "sys")]
    pub system: &'a str,
    #[serde(rename = "set")]
    pub dataset: &'a str,
    #[serde(rename = "no")]
    pub case_no: &'a str,
    #[serde(rename = "p")]
    pub person: &'a str,
    #[serde(rename = "st")]
    pub status: &'a str,
    #[serde(rename = "at")]
    pub reported_at: i64,
    #[serde(rename = "seq")]
    pub sequence: i64,
    /// The end of the day or month in which the case started.
    pub until: i64,
    /// The codes of the service items that the case answers. Empty means every item of its system.
    pub items: &'a str,
    #[serde(rename = "w")]
    pub status_log: String,
}

/// Links cases to the matters that they answer:
/// - A case matches matters that were open when it was applied for. An older case matches none.
/// - Retired person keys match too. A request often lacks the ID number that its case supplies, and a merge may overtake the
///   case's batch.
/// - The case's kind determines the service items, whichever system sent it. The system decides only if the kind maps to no item.
/// - An ended matter is updated only when its rejected case is approved after all.
/// - The case of a placeholder applicant keeps its matters and gets no new matters.
/// - Stale versions are ignored, and new statuses are appended to unprocessed statuses.
const CASES: &str = "WITH today AS (SELECT value, \
        COALESCE((SELECT r.new_key FROM person_redirect r WHERE r.old_key = value ->> 'p'), value ->> 'p') AS k FROM {rows}), \
     named AS (SELECT value, k FROM today UNION ALL SELECT value, r.old_key FROM today CROSS JOIN person_redirect r WHERE r.new_key = today.k), \
     counted AS (SELECT value, k, \
        (SELECT 1 FROM service_matter o WHERE o.person = named.k AND o.ended_at + 0 = 0 LIMIT 1 OFFSET $2) AS crowd FROM named), \
     near AS (SELECT value, k, o.id FROM counted CROSS JOIN service_matter o WHERE crowd IS NULL AND o.person = counted.k \
        UNION ALL SELECT value, k, c.matter FROM counted CROSS JOIN service_case c WHERE crowd = 1 AND c.object_id = value ->> 'id') \
     INSERT INTO service_case (object_id, matter, system, dataset, case_no, status, said_at, sequence, news, words) \
     SELECT value ->> 'id', m.id, value ->> 'sys', value ->> 'set', value ->> 'no', value ->> 'st', CAST(value ->> 'at' AS BIGINT), \
     CAST(value ->> 'seq' AS BIGINT), 1, value ->> 'w' FROM near n CROSS JOIN service_matter m \
     WHERE m.id = n.id AND m.person || '' = n.k AND m.system <> '' \
     AND (m.ended_at = 0 OR value ->> 'st' IN ('APPROVED', 'IN_BENEFIT') AND EXISTS (SELECT 1 FROM service_case c \
        WHERE c.object_id = value ->> 'id' AND c.matter = m.id AND c.status IN ('REJECTED', 'NOT_ACCEPTED', 'GONE'))) \
     AND m.opened_at < CAST(value ->> 'until' AS BIGINT) \
     AND (value ->> 'items' = '' AND m.system = value ->> 'sys' OR value ->> 'items' LIKE '%' || m.item || '%') \
     ON CONFLICT (object_id, matter) DO UPDATE SET status = excluded.status, said_at = excluded.said_at, sequence = excluded.sequence, \
     news = 1, words = CASE WHEN service_case.news = 1 AND length(service_case.words) < 4000 \
     THEN service_case.words || excluded.words ELSE excluded.words END WHERE excluded.sequence >= service_case.sequence";

/// Links assistance cases and entitlements to the service requests that they resulted from, and returns the number of links
/// written. A citizen with more than `max_matters` open service requests gets no new links, because that identity is assumed to
/// be a placeholder entered for many people.
pub(crate) async fn link_cases(tx: &mut Tx, cases: &[CaseVersion<'_>], max_matters: i64) -> Result<u64, Error> {
    tx.execute(CASES, &[json_rows(cases), max_matters.into()]).await
}

/// The last version of a case in a batch.
pub(crate) struct LatestCase {
    pub sequence: i64,
    pub is_deleted: bool,
    pub at: i64,
}

/// Marks a case as `GONE` for its open matters when it is deleted, or when [`CASES`] skipped the matter because the case now
/// belongs to another citizen. Each input row has the case, its sequence, 1 for a deletion, and the time.
const GONE: &str = "UPDATE service_case SET status = 'GONE', sequence = CAST(value ->> 1 AS BIGINT), \
     said_at = CAST(value ->> 3 AS BIGINT), words = CASE WHEN news = 1 THEN words ELSE '' END, news = 1 FROM {rows} \
     WHERE object_id = value ->> 0 AND status <> 'GONE' AND sequence - CAST(value ->> 2 AS BIGINT) < CAST(value ->> 1 AS BIGINT) \
     AND EXISTS (SELECT 1 FROM service_matter m WHERE m.id = service_case.matter AND m.ended_at + 0 = 0)";

/// Unlinks a case from a matter that has another case, if it is the only case of a different matter. A citizen who applies
/// twice has two cases, and the later case matches both matters.
///
/// A system and its successor may both report a case, so for the later matter only the cases of one system are counted.
const UNLINK_SURPLUS_CASES: &str = "DELETE FROM service_case AS c WHERE c.object_id IN (SELECT value ->> 0 FROM {rows}) AND c.status <> 'GONE' \
     AND EXISTS (SELECT 1 FROM service_case o WHERE o.matter = c.matter AND o.object_id <> c.object_id AND o.status <> 'GONE') \
     AND EXISTS (SELECT 1 FROM service_case s CROSS JOIN service_matter m WHERE s.object_id = c.object_id AND s.status <> 'GONE' \
        AND m.id = s.matter AND m.state NOT IN ('JOINED', 'WITHDRAWN', 'NOT_ACCEPTED') AND NOT EXISTS \
        (SELECT 1 FROM service_case o WHERE o.matter = s.matter AND o.object_id <> s.object_id AND o.status <> 'GONE' \
        AND (o.system = s.system OR m.opened_at <= (SELECT w.opened_at FROM service_matter w WHERE w.id = c.matter))))";

/// Detaches source system cases, given by record id, from open service requests if they were deleted or now belong to another
/// citizen.
///
/// With `has_new_links`, also resolves a case that matches two service requests, as when a citizen applies twice. If it is the
/// only case of one of them, it is unlinked from the one that has another case.
pub(crate) async fn prune_case_links(
    tx: &mut Tx,
    cases: &BTreeMap<String, LatestCase>,
    has_new_links: bool,
) -> Result<(), Error> {
    let rows: Value = cases.iter().map(|(id, case)| json!([id, case.sequence, i64::from(case.is_deleted), case.at])).collect();
    let args = [Arg::from(&rows)];
    tx.execute(GONE, &args).await?;
    if has_new_links {
        tx.execute(UNLINK_SURPLUS_CASES, &args).await?;
    }
    Ok(())
}

/// A case with an unprocessed change.
pub(crate) struct ChangedCase {
    object_id: String,
    sequence: i64,
    pub matter: String,
    pub case: Case,
    /// True if the service request still has any case.
    pub matter_has_case: bool,
}

/// Selects changed cases. The last column says whether the matter still has a case.
const CHANGED_CASES: &str = "SELECT object_id, matter, system, dataset, case_no, status, said_at, sequence, words, \
     (SELECT COUNT(*) FROM (SELECT 1 FROM service_case o WHERE o.matter = c.matter AND o.status <> 'GONE' LIMIT 1) one) \
     FROM service_case c \
     WHERE news = 1 AND (said_at, object_id, matter) > ($1, $2, $3) ORDER BY said_at, object_id, matter LIMIT $4";

/// Returns a paged query for the source system cases that are linked to a service request and have unprocessed changes, oldest
/// change first.
pub(crate) fn changed_cases() -> Scan<ChangedCase> {
    let convert = |row: &Row| ChangedCase {
        object_id: row.text(0),
        sequence: row.int(7),
        matter: row.text(1),
        case: Case {
            system: row.text(2),
            dataset: row.text(3),
            case_no: row.text(4),
            status: row.text(5),
            reported_at: row.int(6),
            status_log: row.text(8),
        },
        matter_has_case: row.int(9) != 0,
    };
    Scan { sql: CHANGED_CASES, args: Vec::new(), after: vec![(6, Arg::Int(i64::MIN)), (0, "".into()), (1, "".into())], convert }
}

const MARK_CASES_PROCESSED: &str = "UPDATE service_case SET news = 0 FROM {rows} WHERE object_id = value ->> 0 AND matter = value ->> 1 \
     AND sequence = CAST(value ->> 2 AS BIGINT) AND status = value ->> 3";

/// Marks the changes of these source system cases as applied to their service requests, unless a case has changed again.
pub(crate) async fn mark_cases_processed(store: &Store, cases: &[ChangedCase]) -> Result<(), Error> {
    let rows: Value = cases.iter().map(|one| json!([one.object_id, one.matter, one.sequence, one.case.status])).collect();
    store.write(MARK_CASES_PROCESSED, &[(&rows).into()]).await.map(drop)
}

/// A case as officers see it.
pub(crate) struct CaseSummary {
    pub system: String,
    pub case_no: String,
    pub status: String,
}

/// Lists the source system cases (assistance cases or entitlements) linked to the service request with the id `matter`.
pub(crate) async fn cases_of(store: &Store, matter: &str) -> Result<Vec<CaseSummary>, Error> {
    let sql = "SELECT system, case_no, status FROM service_case WHERE matter = $1 ORDER BY system, case_no";
    let summary = |row: &Row| CaseSummary { system: row.text(0), case_no: row.text(1), status: row.text(2) };
    Ok(store.read(sql, &[matter.into()]).await?.iter().map(summary).collect())
}

/// A source system case that no longer belongs to its service request's citizen, or belongs to them again.
pub(crate) struct MovedCase {
    pub object_id: String,
    matter: String,
    sequence: i64,
    /// True if the case is detached now, so that it must be restored.
    pub is_detached: bool,
}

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

/// Returns the source system cases of open service requests that a person split since `since` (Unix milliseconds) moved to
/// another citizen, and detached cases that belong to the request's citizen again.
pub(crate) async fn moved_cases(store: &Store, since: i64) -> Result<Vec<MovedCase>, Error> {
    let case = |row: &Row| MovedCase {
        object_id: row.text(0),
        matter: row.text(1),
        sequence: row.int(2),
        is_detached: row.str(3) == "GONE",
    };
    Ok(store.read(CASES_MOVED_BY_SPLIT, &[since.into()]).await?.iter().map(case).collect())
}

/// Marks cases that a split moved away as `GONE`, and discards their unprocessed statuses. The marker `split` distinguishes
/// them from cases removed by their own record, which a merge must not restore.
const DETACH_CASES: &str = "UPDATE service_case SET status = 'GONE', said_at = $2, words = 'split ', news = 1 FROM {rows} \
     WHERE object_id = value ->> 0 AND matter = value ->> 1 AND sequence = CAST(value ->> 2 AS BIGINT)";

/// Detaches source system cases from their service requests after a person split moved them to another citizen. Skips a case
/// that has a newer version.
pub(crate) async fn detach_cases(store: &Store, cases: &[MovedCase]) -> Result<(), Error> {
    let rows = Arg::rows(cases.iter().map(|case| (&case.object_id, &case.matter, case.sequence)));
    store.write(DETACH_CASES, &[rows, clock::millis().into()]).await.map(drop)
}

/// A detached case with its current version.
pub(crate) struct RestoredCase {
    pub case: MovedCase,
    pub status: String,
    pub sequence: i64,
    pub at: i64,
}

const RESTORE_CASES: &str = "UPDATE service_case SET status = value ->> 2, sequence = CAST(value ->> 3 AS BIGINT), \
     said_at = CAST(value ->> 4 AS BIGINT), words = '', news = 1 FROM {rows} \
     WHERE object_id = value ->> 0 AND matter = value ->> 1 AND words = 'split ' AND EXISTS (SELECT 1 FROM fact f \
        WHERE f.object_id = value ->> 0 AND f.sequence = CAST(value ->> 3 AS BIGINT) AND f.deleted = 0)";

/// Reattaches to their service requests the source system cases that a person split had detached. Skips a case that has a newer
/// version or was deleted.
pub(crate) async fn restore_cases(store: &Store, cases: &[RestoredCase]) -> Result<(), Error> {
    let rows = Arg::rows(cases.iter().map(|one| (&one.case.object_id, &one.case.matter, &one.status, one.sequence, one.at)));
    store.write(RESTORE_CASES, &[rows]).await.map(drop)
}

/// A source record that belongs to a service request.
pub struct MatterRecord {
    pub event_id: String,
    pub object_id: String,
    pub system: String,
}

/// Returns the event id, record id and source system of the oldest `limit` platform requests in the service request with the id
/// `matter`.
///
/// # Errors
/// The database failed.
pub async fn records_of_matter(store: &Store, matter: &str, limit: i64) -> Result<Vec<MatterRecord>, Error> {
    let sql = "SELECT event_id, object_id, system FROM service_request WHERE matter = $1 ORDER BY first_at, object_id LIMIT $2";
    let rows = store.read(sql, &[matter.into(), limit.into()]).await?;
    Ok(rows.iter().map(|row| MatterRecord { event_id: row.text(0), object_id: row.text(1), system: row.text(2) }).collect())
}
