//! The SQL of the notice feed: notices (`public_notice`), and the case facts that suppress names in them (`notice_head`).

use std::collections::BTreeSet;

use serde_json::json;

use db::{Arg, Error, Pages, Row, Store, Tx};

const UPSERT_NOTICES: &str = "INSERT INTO public_notice (object_id, kind, division, from_date, to_date, hotline, body, sequence) \
     SELECT value ->> 0, value ->> 1, value ->> 2, value ->> 3, value ->> 4, value ->> 5, value ->> 6, CAST(value ->> 7 AS BIGINT) \
     FROM {rows} WHERE true ON CONFLICT (object_id) DO UPDATE SET kind = excluded.kind, division = excluded.division, \
     from_date = excluded.from_date, to_date = excluded.to_date, hotline = excluded.hotline, body = excluded.body, \
     sequence = excluded.sequence WHERE excluded.sequence >= public_notice.sequence";

/// Selects a page of notices. Notices without an end date come from the index in order. The others need a sort, but expired
/// notices are never read.
const CURRENT_NOTICES: &str = "SELECT object_id, kind, division, from_date, to_date, hotline, body FROM (SELECT * FROM public_notice \
     WHERE to_date = '' AND division >= $1 AND division <= $2 AND from_date <= $3 \
     AND (division > $4 OR division = $4 AND object_id > $5) ORDER BY division, object_id LIMIT $6) AS lasting \
     UNION ALL SELECT object_id, kind, division, from_date, to_date, hotline, body FROM public_notice \
     WHERE to_date >= $3 AND division >= $1 AND division <= $2 AND from_date <= $3 \
     AND (division > $4 OR division = $4 AND object_id > $5) ORDER BY division, object_id LIMIT $6";

/// Upserts case rows. A NULL end date or age keeps the stored value. The last element of a row is the ID of the case that it
/// belongs to.
const UPSERT_CASES: &str = "INSERT INTO notice_head (object_id, head, in_dibao, left_on, child_until) \
     SELECT value ->> 0, value ->> 1, CAST(value ->> 2 AS BIGINT), \
     COALESCE(value ->> 3, (SELECT h.left_on FROM notice_head h WHERE h.object_id = value ->> 0), ''), \
     COALESCE(value ->> 4, (SELECT h.child_until FROM notice_head h WHERE h.object_id = value ->> 5), '') FROM {rows} WHERE true \
     ON CONFLICT (object_id) DO UPDATE SET head = excluded.head, in_dibao = excluded.in_dibao, left_on = excluded.left_on, \
     child_until = excluded.child_until";

/// When a case changes its village or name, keeps a row for the old household key (ID `<case>/<key>`) that carries only the
/// age.
const FORMER: &str = "INSERT INTO notice_head (object_id, head, in_dibao, left_on, child_until) \
     SELECT DISTINCT h.object_id || '/' || h.head, h.head, 0, '', h.child_until FROM {rows} CROSS JOIN notice_head h \
     WHERE h.object_id = value ->> 0 AND h.head <> value ->> 1 ON CONFLICT (object_id) DO UPDATE SET child_until = excluded.child_until";

/// A deleted case no longer keeps a household on a list, but its deletion does not restore a removed line either.
const DELETED: &str = "UPDATE notice_head SET in_dibao = 0 WHERE object_id IN (SELECT value ->> 0 FROM {rows})";

/// Loads the cases for household keys. Dibao status comes from each case's current village and name, because when a village
/// becomes a community, the rural case ends and an urban case continues. The age stays with the name, because a guardian may
/// have replaced a child as applicant.
const CASES_BY_HOUSEHOLD: &str = "SELECT h.head, c.left_on, h.child_until, c.head \
     FROM (SELECT value ->> 0 AS id FROM {rows}) g CROSS JOIN notice_head h CROSS JOIN notice_head c \
     WHERE h.head = g.id AND c.object_id = replace(h.object_id, '/' || h.head, '')";

/// Finds the household keys with active dibao. Queried per name and not per case, because a placeholder name may appear in
/// thousands of cases.
const IN_DIBAO: &str = "SELECT DISTINCT head FROM notice_head WHERE head IN (SELECT value ->> 0 FROM {rows}) AND in_dibao <> 0";

/// A notice to store.
pub(super) struct NewNotice<'a> {
    pub object_id: &'a str,
    pub kind: &'a str,
    pub division: &'a str,
    pub from_date: &'a str,
    pub to_date: &'a str,
    pub hotline: &'a str,
    /// The encrypted items.
    pub body: String,
    pub sequence: i64,
}

/// A stored notice. `to_date` and `hotline` may be empty.
pub(super) struct StoredNotice {
    pub object_id: String,
    pub kind: String,
    pub division: String,
    pub from_date: String,
    pub to_date: String,
    pub hotline: String,
    /// The encrypted items.
    pub body: String,
}

/// Inserts or updates public notices. A stored notice with a higher version number (`sequence`) is not changed.
pub(super) async fn upsert_notices(tx: &mut Tx, notices: &[NewNotice<'_>]) -> Result<(), Error> {
    let rows: Vec<_> = notices
        .iter()
        .map(|one| (one.object_id, one.kind, one.division, one.from_date, one.to_date, one.hotline, &one.body, one.sequence))
        .collect();
    tx.execute(UPSERT_NOTICES, &[json!(rows).to_string().into()]).await?;
    Ok(())
}

/// Deletes the public notices with these record ids.
pub(super) async fn delete_notices(tx: &mut Tx, objects: &[&str]) -> Result<(), Error> {
    let rows: Vec<_> = objects.iter().map(|object| [object]).collect();
    let sql = "DELETE FROM public_notice WHERE object_id IN (SELECT value ->> 0 FROM {rows})";
    tx.execute(sql, &[json!(rows).to_string().into()]).await?;
    Ok(())
}

/// Selects the notices that are published on one day in a range of divisions.
pub(super) struct NoticeQuery([Arg; 3]);

impl NoticeQuery {
    /// Creates a query for the public notices on display on `day` (an ISO date) in the division codes from `first` to `last`,
    /// inclusive.
    pub fn new(first: &str, last: &str, day: &str) -> Self {
        Self([first.into(), last.into(), day.into()])
    }

    /// Returns a pager over the matching public notices, ordered by division and ID, that starts after `(after_division,
    /// after_id)` and reads until `limit` notices have been shown.
    pub fn pages<'a>(&'a self, store: &'a Store, after_division: &str, after_id: &str, limit: i64) -> NoticePages<'a> {
        NoticePages(Pages::new(store, CURRENT_NOTICES, &self.0, vec![(2, after_division.into()), (0, after_id.into())], limit))
    }
}

/// Reads pages of notices until enough of them have been shown.
pub(super) struct NoticePages<'a>(Pages<'a>);

impl NoticePages<'_> {
    /// Returns the next page of public notices. Returns `None` if none remain, or once the counts passed to `record_shown`
    /// reach the pager's limit.
    pub async fn read(&mut self) -> Result<Option<Vec<StoredNotice>>, Error> {
        let notice = |row: &Row| StoredNotice {
            object_id: row.text(0),
            kind: row.text(1),
            division: row.text(2),
            from_date: row.text(3),
            to_date: row.text(4),
            hotline: row.text(5),
            body: row.text(6),
        };
        Ok(self.0.read().await?.map(|rows| rows.iter().map(notice).collect()))
    }

    /// Counts `shown` notices of the last page, those that remained after filtering, towards the pager's limit.
    pub fn record_shown(&mut self, shown: usize) -> Result<(), Error> {
        self.0.record_result(Ok(shown))
    }
}

/// The data about an assistance case's applicant under one household key (a hash of village and name).
pub(super) struct Applicant {
    /// The case's object ID, or `<case>/<key>` for a former household key.
    pub id: String,
    pub household_key: String,
    pub in_dibao: bool,
    /// The date on which dibao ended, or empty. `None` keeps the stored value.
    pub left_on: Option<String>,
    /// The year in which the applicant turns 18, or empty if that has passed. `None` keeps the stored value.
    pub child_until: Option<String>,
    /// The case's object ID.
    pub case: String,
}

/// Stores the applicant data of assistance cases that decides which names public notices hide. `household_keys` pairs each case
/// id with every household key (hash of village and name) that it has in the batch, so that former keys are kept.
pub(super) async fn save_applicants(
    tx: &mut Tx,
    applicants: &[Applicant],
    household_keys: BTreeSet<(String, String)>,
) -> Result<(), Error> {
    let rows: Vec<_> = applicants
        .iter()
        .map(|one| (&one.id, &one.household_key, i64::from(one.in_dibao), &one.left_on, &one.child_until, &one.case))
        .collect();
    let rows = json!(rows).to_string();
    tx.put(FORMER, [Arg::rows(household_keys)]).await?;
    tx.put(UPSERT_CASES, [Arg::from(rows)]).await
}

/// Marks these deleted assistance cases as no longer receiving dibao (the minimum living allowance), so that they no longer
/// keep a household on a public list.
pub(super) async fn mark_cases_deleted(tx: &mut Tx, cases: &BTreeSet<String>) -> Result<(), Error> {
    tx.put(DELETED, [Arg::rows(cases)]).await
}

/// A case that has or had a household key.
pub(super) struct HouseholdCase {
    pub household_key: String,
    pub left_on: String,
    pub child_until: String,
    /// The case's current household key.
    pub current_key: String,
}

/// Loads the assistance cases that have or had these household keys (hashes of village and applicant name).
pub(super) async fn cases_of_households(store: &Store, keys: &BTreeSet<String>) -> Result<Vec<HouseholdCase>, Error> {
    let case = |row: &Row| HouseholdCase {
        household_key: row.text(0),
        left_on: row.text(1),
        child_until: row.text(2),
        current_key: row.text(3),
    };
    Ok(store.read(CASES_BY_HOUSEHOLD, &[Arg::rows(keys)]).await?.iter().map(case).collect())
}

/// Returns those of the household keys (hashes of village and applicant name) that have an active case of dibao, the minimum
/// living allowance.
pub(super) async fn households_in_dibao(store: &Store, keys: BTreeSet<&str>) -> Result<BTreeSet<String>, Error> {
    Ok(store.read(IN_DIBAO, &[Arg::rows(keys)]).await?.iter().map(|row| row.text(0)).collect())
}
