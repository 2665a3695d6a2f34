//! Matters (`service_matter`) and the outbox of notifications about them (`service_telling`).

use std::{collections::BTreeMap, ops::Range};

use serde_json::{Value, json};

use super::Scan;
use crate::{
    matter::{BY_PLATFORM, Matter},
    request::PlatformRequest,
};
use control::reseal::reencrypt_text;
use db::{Arg, Cells, Error, Pages, Row, Store, Tx};
use model::clock;
use settings::keys::Keys;

/// Parses a service request from the JSON in a row's first column. Returns `None` if it is damaged.
fn matter(row: &Row) -> Option<Matter> {
    serde_json::from_str(row.str(0)).ok()
}

/// Loads service requests by ID, skipping unknown IDs and damaged rows.
pub(crate) async fn find(store: &Store, ids: &[&str]) -> Result<Vec<Matter>, Error> {
    let sql = "SELECT m.body FROM {rows} JOIN service_matter m ON m.id = value ->> 0";
    Ok(store.read(sql, &[Arg::rows(ids)]).await?.iter().filter_map(matter).collect())
}

/// Selects the service requests (matters) that a platform request may belong to:
/// - Its current matter.
/// - Matters of the same person and item that are open or ended after the request was made.
/// - Matters of requests that name it as their origin, or that it names.
const CANDIDATE_MATTERS: &str = "SELECT m.body FROM {rows} JOIN service_matter m ON m.id = value ->> 0 \
     UNION SELECT m.body FROM {rows} JOIN service_matter m ON m.person = value ->> 1 AND m.item = value ->> 2 \
     AND (m.ended_at = 0 OR m.ended_at >= CAST(value ->> 3 AS BIGINT)) AND value ->> 1 <> '' \
     UNION SELECT m.body FROM {rows} JOIN service_request r ON r.request_no = value ->> 4 AND r.request_no <> '' \
     JOIN service_matter m ON m.id = r.matter \
     UNION SELECT m.body FROM {rows} JOIN service_request r ON r.origin_no = value ->> 5 AND r.origin_no <> '' \
     JOIN service_matter m ON m.id = r.matter";

/// Loads the service requests that these platform requests may belong to: their current ones, those of the same citizen and
/// item, and those related by origin number. Each platform request comes with the person key to match, which may be empty.
pub(crate) async fn candidates(store: &Store, requests: &[(&PlatformRequest, &str)]) -> Result<Vec<Matter>, Error> {
    let rows = Arg::rows(
        requests.iter().map(|(one, person)| (&one.matter, person, &one.item, one.first_at, &one.origin_no, &one.request_no)),
    );
    Ok(store.read(CANDIDATE_MATTERS, &[rows]).await?.iter().filter_map(matter).collect())
}

const SAVE: &str = "INSERT INTO service_matter (id, version, item, dept, division, person, system, state, partner, claim, opened_at, \
     ended_at, yellow_on, due_on, escalated_at, score, auto, body) \
     SELECT value ->> 0, CAST(value ->> 1 AS BIGINT), value ->> 2, value ->> 3, value ->> 4, \
     value ->> 5, value ->> 6, value ->> 7, value ->> 8, value ->> 9, \
     CAST(value ->> 10 AS BIGINT), CAST(value ->> 11 AS BIGINT), value ->> 12, value ->> 13, \
     CAST(value ->> 14 AS BIGINT), CAST(value ->> 15 AS BIGINT), CAST(value ->> 16 AS BIGINT), \
     value ->> 17 FROM {rows} WHERE true \
     ON CONFLICT (id) DO UPDATE SET version = excluded.version, item = excluded.item, dept = excluded.dept, division = excluded.division, \
     person = excluded.person, system = excluded.system, state = excluded.state, partner = excluded.partner, claim = excluded.claim, \
     opened_at = excluded.opened_at, ended_at = excluded.ended_at, yellow_on = excluded.yellow_on, due_on = excluded.due_on, \
     escalated_at = excluded.escalated_at, score = excluded.score, auto = excluded.auto, body = excluded.body \
     WHERE service_matter.version = excluded.version - 1";

/// Inserts or updates service requests with optimistic locking. Returns `false` if another process has changed any of them.
pub(crate) async fn save(tx: &mut Tx, keys: &Keys, matters: &[Matter]) -> Result<bool, Error> {
    let rows = Arg::rows(matters.iter().map(|one| row(keys, one)));
    Ok(tx.execute(SAVE, &[rows]).await? == matters.len() as u64)
}

/// Returns a service request's column values and its JSON body, with encrypted fields re-encrypted under the current key. Key
/// rotation does not change a row's version, so optimistic locking would not stop a service request loaded before a rotation
/// from writing back old ciphertext.
fn row(keys: &Keys, one: &Matter) -> impl Cells {
    let body = serde_json::to_string(one).unwrap_or_default();
    let body = reencrypt_text(keys, &body, &[]).unwrap_or(body);
    (
        (&one.id, one.version, &one.item, &one.dept, &one.division, &one.person),
        (&one.system, &one.state, &one.partner, &one.claim, one.opened_at, one.ended_at),
        (&one.yellow_on, &one.due_on, one.escalated_at, one.score, one.auto, body),
    )
}

/// A citizen and a service item.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Application<S> {
    pub person: S,
    pub item: S,
}

/// Selects the citizen and item pairs that exceed the limit. Each input row has a citizen, an item and the time from which
/// matters count.
const OVER_LIMIT_SQL: &str = "SELECT value ->> 0, value ->> 1 FROM {rows} WHERE (SELECT 1 FROM service_matter m \
     WHERE m.person = value ->> 0 AND m.item = value ->> 1 AND (m.ended_at = 0 OR m.ended_at >= CAST(value ->> 2 AS BIGINT)) \
     LIMIT 1 OFFSET $2) IS NOT NULL";

/// Returns the citizen and service item pairs that have more than `limit` service requests which are open, or which ended at or
/// after the pair's time in `since`.
pub(crate) async fn over_limit(
    store: &Store,
    since: &BTreeMap<Application<&str>, i64>,
    limit: i64,
) -> Result<Vec<Application<String>>, Error> {
    let rows = Arg::rows(since.iter().map(|(application, at)| (application.person, application.item, *at)));
    let found = store.read(OVER_LIMIT_SQL, &[rows, limit.into()]).await?;
    Ok(found.iter().map(|row| Application { person: row.text(0), item: row.text(1) }).collect())
}

/// The counts of one department's service requests.
#[derive(Clone, Copy, Default)]
pub(crate) struct DepartmentCounts {
    pub open: i64,
    pub due: i64,
    pub overdue: i64,
    pub ended: i64,
    pub evaluated: i64,
    /// The sum of the citizens' scores.
    pub total_score: i64,
}

/// Selects up to two rows per department. The conditions match the partial indexes `service_matter_open` and
/// `service_matter_ended`.
const SUMMARY_SQL: &str = "SELECT dept, COUNT(*), COUNT(CASE WHEN state <> 'SUSPENDED' AND due_on >= $2 AND yellow_on <= $2 THEN 1 END), \
     COUNT(CASE WHEN (state <> 'SUSPENDED' OR escalated_at > 0) AND due_on <> '' AND due_on < $2 THEN 1 END), 0, \
     COUNT(CASE WHEN score > 0 AND auto = 0 THEN 1 END), CAST(SUM(CASE WHEN auto = 0 THEN score ELSE 0 END) AS BIGINT) \
     FROM service_matter WHERE COALESCE(ended_at = 0, FALSE) AND state <> 'JOINED' AND substr(division, 1, length($1)) = $1 \
     GROUP BY dept UNION ALL SELECT dept, 0, 0, 0, COUNT(*), \
     COUNT(CASE WHEN score > 0 AND auto = 0 THEN 1 END), CAST(SUM(CASE WHEN auto = 0 THEN score ELSE 0 END) AS BIGINT) \
     FROM service_matter WHERE COALESCE(ended_at > 0 AND state <> 'JOINED', FALSE) AND substr(division, 1, length($1)) = $1 \
     GROUP BY dept";

/// Counts the open, nearly due, overdue, ended and rated service requests under a division code prefix, keyed by department
/// number.
pub(crate) async fn count_by_department(store: &Store, prefix: &str) -> Result<BTreeMap<String, DepartmentCounts>, Error> {
    let mut departments = BTreeMap::<String, DepartmentCounts>::new();
    for row in store.read(SUMMARY_SQL, &[prefix.into(), clock::iso_date(clock::today()).into()]).await? {
        let counts = departments.entry(row.text(0)).or_default();
        counts.open += row.int(1);
        counts.due += row.int(2);
        counts.overdue += row.int(3);
        counts.ended += row.int(4);
        counts.evaluated += row.int(5);
        counts.total_score += row.int(6);
    }
    Ok(departments)
}

/// Filter for listing service requests.
#[derive(Debug, Clone, Default)]
pub struct Filter {
    /// Number of a department.
    pub dept: String,
    /// A state, `open` for all open matters, or empty for any state.
    pub state: String,
    /// Division code prefix.
    pub division_prefix: String,
    pub overdue: bool,
    /// Only matters that have no department yet, or whose department has no partner file.
    pub stranded: bool,
    /// The partners that have a file, if known. A matter assigned to any other partner also counts as stranded.
    pub partners: Option<Vec<String>>,
    pub limit: i64,
}

/// Lists the service requests that match the filter, open ones first and then by due date.
///
/// # Errors
/// The database failed.
pub async fn list(store: &Store, filter: &Filter) -> Result<Vec<Matter>, Error> {
    let sql = list_sql(&filter.state);
    let flag = |set: bool| if set { clock::iso_date(clock::today()) } else { String::new() };
    let args: [Arg; 9] = [
        Arg::rows(filter.partners.iter().flatten()),
        filter.dept.as_str().into(),
        filter.state.as_str().into(),
        filter.division_prefix.as_str().into(),
        flag(filter.overdue).into(),
        flag(filter.stranded).into(),
        BY_PLATFORM.into(),
        flag(filter.partners.is_some()).into(),
        filter.limit.into(),
    ];
    Ok(store.read(&sql, &args).await?.iter().filter_map(matter).collect())
}

/// Builds the SQL for [`list`]. If the `state` filter is `open`, the query uses the partial index of open service requests.
fn list_sql(state: &str) -> String {
    let (open, order) = if state == "open" {
        // Match the condition of the partial index `service_matter_open`.
        ("COALESCE(ended_at = 0, FALSE) AND", "")
    } else {
        ("", "CASE WHEN ended_at = 0 THEN 0 ELSE 1 END,")
    };
    format!(
        "SELECT body FROM service_matter WHERE {open} ($2 = '' OR dept = $2) \
         AND ($3 = '' AND state <> 'JOINED' OR state = $3 OR $3 = 'open') AND substr(division, 1, length($4)) = $4 \
         AND ($5 = '' OR ended_at = 0 AND (state <> 'SUSPENDED' OR escalated_at > 0) AND due_on <> '' AND due_on < $5) \
         AND ($6 = '' OR ended_at = 0 AND (partner = '' AND (state IN ('ACCEPTED', 'DISPATCHED') OR body LIKE $7) \
         OR partner <> '' AND $8 <> '' AND partner NOT IN (SELECT value ->> 0 FROM {{rows}}))) \
         ORDER BY {order} due_on, opened_at, id LIMIT $9"
    )
}

/// Returns up to `limit` service requests that are assigned to a department's partner and were opened in the range `opened`
/// (Unix milliseconds), oldest first. `after` is the opening time and id of the previous page's last request.
///
/// # Errors
/// The database failed.
pub async fn of_partner(
    store: &Store,
    partner: &str,
    after: (i64, &str),
    opened: Range<i64>,
    limit: i64,
) -> Result<Vec<Matter>, Error> {
    let sql = "SELECT body FROM service_matter WHERE partner = $1 AND (opened_at > $2 OR opened_at = $2 AND id > $3) \
               AND opened_at >= $4 AND opened_at < $5 ORDER BY opened_at, id LIMIT $6";
    let args = [partner.into(), after.0.into(), after.1.into(), opened.start.into(), opened.end.into(), limit.into()];
    Ok(store.read(sql, &args).await?.iter().filter_map(matter).collect())
}

/// Selects overdue service requests that are not escalated yet. Has a partial index with the same conditions, like
/// [`UNREACHED`].
const OVERDUE: &str = "SELECT body, due_on, id FROM service_matter WHERE ended_at = 0 AND escalated_at = 0 AND due_on <> '' \
     AND state <> 'SUSPENDED' AND due_on < $1 AND (due_on, id) > ($2, $3) ORDER BY due_on, id LIMIT $4";

/// Returns a paged query for the open, unsuspended service requests whose deadline is before `today` and that are not escalated
/// yet. A damaged row is `None`.
pub(crate) fn overdue(today: &str) -> Scan<Option<Matter>> {
    Scan { sql: OVERDUE, args: vec![today.into()], after: vec![(1, "".into()), (2, "".into())], convert: matter }
}

/// Returns a paged query for the completed or rejected service requests that ended before `before` (Unix milliseconds) and that
/// the citizen has not rated. A damaged row is `None`.
pub(crate) fn unevaluated(before: i64) -> Scan<Option<Matter>> {
    let sql = "SELECT body, ended_at, id FROM service_matter WHERE state IN ('COMPLETED', 'REJECTED') AND ended_at < $1 \
               AND (ended_at, id) > ($2, $3) ORDER BY ended_at, id LIMIT $4";
    Scan { sql, args: vec![before.into()], after: vec![(1, Arg::Int(i64::MIN)), (2, "".into())], convert: matter }
}

/// Selects dispatched matters without a partner that a partner now serves. Each input row is a department and a division
/// prefix that ends at a level boundary.
const UNREACHED: &str = "SELECT id, opened_at FROM service_matter m WHERE state = 'DISPATCHED' AND partner = '' AND EXISTS \
     (SELECT 1 FROM (VALUES (2), (4), (6), (9), (12)) AS digits \
     WHERE m.dept || '/' || substr(m.division, 1, digits.column1) IN (SELECT value ->> 0 FROM {rows})) \
     AND (opened_at, id) > ($2, $3) ORDER BY opened_at, id LIMIT $4";

/// Like `UNREACHED`, for matters that only their platform reports as in progress.
///
/// They have no index of their own, so `|| ''` makes the planner scan in-progress matters instead of all that ever lacked a
/// partner. Matters with a case are excluded, because in format 1 the platform stayed their worker if it reported
/// progress first.
const UNDER_WAY: &str = "SELECT id, opened_at FROM service_matter m WHERE state IN ('PROCESSING', 'SUSPENDED') AND ended_at = 0 \
     AND partner || '' = '' AND body LIKE $2 AND EXISTS (SELECT 1 FROM (VALUES (2), (4), (6), (9), (12)) AS digits \
     WHERE m.dept || '/' || substr(m.division, 1, digits.column1) IN (SELECT value ->> 0 FROM {rows})) \
     AND NOT EXISTS (SELECT 1 FROM service_case c WHERE c.matter = m.id AND c.status <> 'GONE') \
     AND (opened_at, id) > ($3, $4) ORDER BY opened_at, id LIMIT $5";

/// Returns a paged query for the ids of dispatched service requests that have no partner assigned, although a partner now
/// covers their department and division. `served` lists each `department/division prefix` that a partner covers.
pub(crate) fn dispatched_without_partner(served: &[String]) -> Scan<String> {
    ids_by_opening_time(UNREACHED, vec![Arg::rows(served)])
}

/// Like [`dispatched_without_partner`], but for service requests without a partner that only their citizen-facing platform
/// reports as in progress.
pub(crate) fn in_progress_without_partner(served: &[String]) -> Scan<String> {
    ids_by_opening_time(UNDER_WAY, vec![Arg::rows(served), BY_PLATFORM.into()])
}

fn ids_by_opening_time(sql: &'static str, args: Vec<Arg>) -> Scan<String> {
    Scan { sql, args, after: vec![(1, Arg::Int(i64::MIN)), (0, "".into())], convert: |row| row.text(0) }
}

/// A notification in the outbox.
pub(crate) struct Notification {
    pub id: String,
    pub matter: String,
    pub partner: String,
    pub encrypted_body: String,
}

/// Inserts notifications into the outbox as waiting to be published, skipping known IDs.
pub(crate) async fn enqueue(tx: &mut Tx, notifications: &[Notification]) -> Result<(), Error> {
    let rows: Value = notifications.iter().map(|one| json!([one.id, one.matter, one.partner, one.encrypted_body])).collect();
    let sql = "INSERT INTO service_telling (id, matter, partner, body, state, at) \
               SELECT value ->> 0, value ->> 1, value ->> 2, value ->> 3, 'due', $2 FROM {rows} WHERE true ON CONFLICT DO NOTHING";
    tx.execute(sql, &[(&rows).into(), clock::millis().into()]).await.map(drop)
}

/// Maximum notifications per partner in one pass.
const NOTIFICATIONS_PER_PARTNER: i64 = 100;

/// Selects the oldest notifications of each partner, so that one blocked queue does not delay other partners.
const DUE: &str = "SELECT id, partner, body, matter, at FROM (SELECT id, partner, body, matter, at, ROW_NUMBER() OVER (PARTITION BY partner ORDER BY at, id) AS place \
     FROM service_telling WHERE state = 'due') AS due WHERE place <= $1 ORDER BY at, id";

/// Selects the next page of one partner's notifications.
const NEXT_PAGE: &str = "SELECT id, partner, body, matter, at FROM service_telling WHERE state = 'due' AND partner = $1 \
     AND at >= $2 AND (at > $2 OR id > $3) ORDER BY at, id LIMIT $4";

/// The oldest due notifications of one partner.
pub(crate) struct DuePage {
    partner: String,
    rows: Vec<Row>,
}

/// Returns one page of the oldest outbox notifications that are waiting to be published, for each partner that has any.
pub(crate) async fn due_notifications(store: &Store) -> Result<Vec<DuePage>, Error> {
    let mut pages: BTreeMap<String, Vec<Row>> = BTreeMap::new();
    for row in store.read(DUE, &[NOTIFICATIONS_PER_PARTNER.into()]).await? {
        pages.entry(row.text(1)).or_default().push(row);
    }
    Ok(pages.into_iter().map(|(partner, rows)| DuePage { partner, rows }).collect())
}

impl DuePage {
    /// Calls `convert` on this page's outbox notifications in order, and returns the successful results. If some fail,
    /// continues with the partner's later pages until one page's worth has succeeded.
    pub async fn convert<T>(
        self,
        store: &Store,
        mut convert: impl FnMut(Notification) -> Result<T, Error>,
    ) -> Result<Vec<T>, Error> {
        let args = [Arg::from(self.partner)];
        let pages = Pages::new(store, NEXT_PAGE, &args, vec![(4, Arg::Int(i64::MIN)), (0, "".into())], NOTIFICATIONS_PER_PARTNER);
        let open = |row: Row| {
            convert(Notification { id: row.text(0), partner: row.text(1), encrypted_body: row.text(2), matter: row.text(3) })
        };
        Ok(pages.beginning_with(self.rows).open(open).await?.0)
    }
}

/// The result of trying to publish a notification.
#[derive(Clone, Copy)]
pub(crate) enum PublishResult {
    Sent,
    /// The partner has no active agreement, so the notification waits.
    Held,
    /// No agreement allows the notification.
    Void,
}

impl PublishResult {
    fn as_str(self) -> &'static str {
        match self {
            Self::Sent => "sent",
            Self::Held => "held",
            Self::Void => "void",
        }
    }
}

const SENT: &str = "UPDATE service_telling SET state = value ->> 1, body = CASE value ->> 1 WHEN 'held' THEN body ELSE '' END \
     FROM {rows} WHERE service_telling.id = value ->> 0 AND COALESCE(state = 'due', FALSE)";

/// Marks waiting outbox notifications, given by ID, as sent, held or void. Returns `false` if another process has already
/// published any of them.
pub(crate) async fn record_published(tx: &mut Tx, results: &[(&str, PublishResult)]) -> Result<bool, Error> {
    let rows = Arg::rows(results.iter().map(|(id, result)| (id, result.as_str())));
    Ok(tx.execute(SENT, &[rows]).await? == results.len() as u64)
}

/// Returns the partners whose outbox notifications are held because they had no active agreement.
pub(crate) async fn partners_with_held(store: &Store) -> Result<Vec<String>, Error> {
    let sql = "SELECT DISTINCT partner FROM service_telling WHERE state = 'held'";
    Ok(store.read(sql, &[]).await?.iter().map(|row| row.text(0)).collect())
}

/// Queues for publishing again the outbox notifications that were held because this partner had no active agreement.
pub(crate) async fn release_held(store: &Store, partner: &str) -> Result<(), Error> {
    let sql = "UPDATE service_telling SET state = 'due' WHERE state = 'held' AND partner = $1";
    store.write(sql, &[partner.into()]).await.map(drop)
}

/// Returns the creation time (Unix milliseconds) of the newest outbox notification that was sent, or `None` if none was.
pub(crate) async fn last_sent_at(store: &Store) -> Result<Option<i64>, Error> {
    let sql = "SELECT at FROM service_telling WHERE state = 'sent' ORDER BY at DESC LIMIT 1";
    Ok(store.read(sql, &[]).await?.first().map(|row| row.int(0)))
}

/// A notification as officers see it.
pub(crate) struct NotificationSummary {
    pub partner: String,
    pub state: String,
    pub at: i64,
}

/// Lists the partner, state and creation time of each outbox notification about the service request with the id `matter`,
/// oldest first.
pub(crate) async fn notifications_of(store: &Store, matter: &str) -> Result<Vec<NotificationSummary>, Error> {
    let sql = "SELECT partner, state, at FROM service_telling WHERE matter = $1 ORDER BY at, id";
    let summary = |row: &Row| NotificationSummary { partner: row.text(0), state: row.text(1), at: row.int(2) };
    Ok(store.read(sql, &[matter.into()]).await?.iter().map(summary).collect())
}

/// Finds a changed request, a changed case or an unsent notification.
pub(crate) const PENDING: db::WorkQueries = &[
    "SELECT noted_at FROM service_request WHERE news = 1 ORDER BY noted_at LIMIT 1",
    "SELECT MAX(sequence) FROM service_case WHERE news = 1",
    "SELECT at FROM service_telling WHERE state = 'due' ORDER BY at LIMIT 1",
];

/// Returns whether community services have work left: platform requests or source system cases with unprocessed changes, or
/// outbox notifications waiting to be published.
///
/// # Errors
/// The database failed.
pub async fn pending(store: &Store) -> Result<bool, Error> {
    let sql = "SELECT 1 WHERE EXISTS (SELECT 1 FROM service_request WHERE news = 1) OR EXISTS (SELECT 1 FROM service_case WHERE news = 1) \
               OR EXISTS (SELECT 1 FROM service_telling WHERE state = 'due')";
    Ok(!store.read(sql, &[]).await?.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::repository::PAGE;

    #[tokio::test]
    async fn listing_open_matters_uses_the_partial_index() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        let plan = store.read(&format!("EXPLAIN QUERY PLAN {}", list_sql("open")), &[]).await.unwrap();
        assert!(plan.iter().any(|step| step.str(3).ends_with("service_matter_open")));
    }

    #[tokio::test]
    async fn the_summary_query_uses_the_partial_indexes() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        let plan = store.read(&format!("EXPLAIN QUERY PLAN {SUMMARY_SQL}"), &[]).await.unwrap();
        for index in ["service_matter_open", "service_matter_ended"] {
            assert!(plan.iter().any(|step| step.str(3).ends_with(index)), "{index}");
        }
    }

    /// Without the indexes, every page of 200 changes would scan all open matters.
    #[tokio::test]
    async fn deadline_queries_use_their_partial_indexes() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::scratch(folder.path()).await.unwrap();
        for (sql, index) in [(OVERDUE, "service_matter_overdue"), (UNREACHED, "service_matter_unreached")] {
            let plan = store
                .read(&format!("EXPLAIN QUERY PLAN {sql}"), &["[]".into(), "".into(), "".into(), PAGE.into()])
                .await
                .unwrap();
            let plan = plan.iter().map(|row| row.text(3)).collect::<Vec<_>>().join("\n");
            assert!(plan.contains(index) && !plan.contains("TEMP B-TREE"), "{plan}");
        }
    }
}
