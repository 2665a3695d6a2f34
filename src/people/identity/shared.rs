//! Persons who give one number, and of whom a human has yet to say whether they are one. A newborn under its mother's is not among
//! them: nobody is asked about that.

use std::collections::BTreeSet;

use serde_json::Value;

use super::remark::OTHER_NAME;
use store::{Arg, Error, Row, Store};

/// The open questions about the persons in the rows.
pub(super) const OPEN: &str = "SELECT r.id, r.reason, r.person_key, r.other_key, r.fields FROM {rows} CROSS JOIN review_item r \
     WHERE r.person_key = value ->> 0 AND COALESCE(r.closed_at = 0, FALSE) \
     UNION SELECT r.id, r.reason, r.person_key, r.other_key, r.fields FROM {rows} CROSS JOIN review_item r \
     WHERE r.other_key = value ->> 0 AND COALESCE(r.closed_at = 0, FALSE)";

/// Those of the questions in the rows whose two a human has told apart, under any of their keys: it is only asked whose the number is.
/// One that is open again since a merge was taken back counts as it did before that merge.
/// Each pair of keys is looked up by itself: PostgreSQL makes a join of `EXISTS`, and holds every decision against every question.
/// Unless the sides are `MATERIALIZED`, SQLite goes through the rows again for each of them.
const APART: &str = "WITH doubt AS MATERIALIZED (SELECT r.id, r.opened_at, r.person_key, r.other_key \
     FROM {rows} CROSS JOIN review_item r WHERE r.id = value ->> 0), \
     side AS MATERIALIZED (SELECT id, opened_at, person_key AS k FROM doubt UNION ALL SELECT id, opened_at, other_key FROM doubt \
     UNION ALL SELECT q.id, q.opened_at, d.old_key FROM doubt q CROSS JOIN person_redirect d \
     WHERE d.new_key IN (q.person_key, q.other_key)) \
     SELECT a.id FROM side a JOIN side b ON b.id = a.id AND b.k <> a.k \
     WHERE 0 < (SELECT COUNT(*) FROM cannot_link c WHERE c.one_key = a.k AND c.other_key = b.k AND c.lifted_at = 0 \
     AND (c.reason IN ('review', 'split') OR c.reason = 'undone' AND c.at <= a.opened_at))";

/// Open questions about one person, at most. With more the number is a clerk's or fills a form, and says nothing of who gives it.
const MOST: i64 = 40;

/// Those of the persons in the rows who have more. Asked for each by itself, PostgreSQL would read all questions as often.
const CROWDED: &str = "SELECT k FROM (SELECT r.person_key AS k FROM {rows} CROSS JOIN review_item r \
     WHERE r.person_key = value ->> 0 AND COALESCE(r.closed_at = 0, FALSE) \
     UNION ALL SELECT r.other_key FROM {rows} CROSS JOIN review_item r \
     WHERE r.other_key = value ->> 0 AND COALESCE(r.closed_at = 0, FALSE)) q GROUP BY k HAVING COUNT(*) > $2";

/// The pairs in which these persons are, but for those with somebody whose number very many give.
///
/// # Errors
/// The store failed.
pub async fn pairs(store: &Store, persons: &[String]) -> Result<Vec<[String; 2]>, Error> {
    let mut open = store.read(OPEN, &[Arg::rows(persons)]).await?;
    open.retain(|question| pair(question).is_some());
    if !open.is_empty() {
        let sides = Arg::rows(open.iter().filter_map(pair).flatten().collect::<BTreeSet<_>>());
        let crowds: BTreeSet<String> = store.read(CROWDED, &[sides, MOST.into()]).await?.iter().map(|row| row.text(0)).collect();
        open.retain(|question| pair(question).into_iter().flatten().all(|side| !crowds.contains(side)));
    }
    if !open.is_empty() {
        let ids: Vec<String> = open.iter().map(|question| question.text(0)).collect();
        let apart: BTreeSet<String> = store.read(APART, &[Arg::rows(&ids)]).await?.iter().map(|row| row.text(0)).collect();
        open.retain(|question| !apart.contains(question.str(0)));
    }
    Ok(open.iter().filter_map(pair).map(|two| two.map(str::to_owned)).collect())
}

/// The two of a row of [`OPEN`], if they give one number. One of fifteen digits is only weighed.
pub(super) fn pair(question: &Row) -> Option<[&str; 2]> {
    let is_equal = |field: &Value| field["field"] == "id_number" && field["level"] == "equal";
    let was_weighed = || serde_json::from_str::<Vec<Value>>(question.str(4)).is_ok_and(|fields| fields.iter().any(is_equal));
    (question.str(1) == OTHER_NAME || was_weighed()).then(|| [question.str(2), question.str(3)])
}
