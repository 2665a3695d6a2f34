//! Finds pairs of persons who give the same ID number and have an open review task about being the same. A newborn under its
//! mother's number is not included, because that raises no task.

use std::collections::BTreeSet;

use serde_json::Value;

use super::remark::OTHER_NAME;
use db::{Arg, Error, Row, Store};

/// Selects the open review tasks that involve the given persons.
pub(super) const OPEN: &str = "SELECT r.id, r.reason, r.person_key, r.other_key, r.fields FROM {rows} CROSS JOIN review_item r \
     WHERE r.person_key = value ->> 0 AND COALESCE(r.closed_at = 0, FALSE) \
     UNION SELECT r.id, r.reason, r.person_key, r.other_key, r.fields FROM {rows} CROSS JOIN review_item r \
     WHERE r.other_key = value ->> 0 AND COALESCE(r.closed_at = 0, FALSE)";

/// Selects the given tasks whose two persons a reviewer marked as different, under any of their keys. Only the number's owner
/// is then in question. A task reopened by an undo counts as it did before the merge.
///
/// Each pair of keys uses a counting subquery, because PostgreSQL turns `EXISTS` into a join of every decision with every
/// task. The sides are `MATERIALIZED`, or SQLite rescans the input rows for each.
const SELECT_MARKED_DIFFERENT: &str = "WITH doubt AS MATERIALIZED (SELECT r.id, r.opened_at, r.person_key, r.other_key \
     FROM {rows} CROSS JOIN review_item r WHERE r.id = value ->> 0), \
     side AS MATERIALIZED (SELECT id, opened_at, person_key AS k FROM doubt UNION ALL SELECT id, opened_at, other_key FROM doubt \
     UNION ALL SELECT q.id, q.opened_at, d.old_key FROM doubt q CROSS JOIN person_redirect d \
     WHERE d.new_key IN (q.person_key, q.other_key)) \
     SELECT a.id FROM side a JOIN side b ON b.id = a.id AND b.k <> a.k \
     WHERE 0 < (SELECT COUNT(*) FROM cannot_link c WHERE c.one_key = a.k AND c.other_key = b.k AND c.lifted_at = 0 \
     AND (c.reason IN ('review', 'split') OR c.reason = 'undone' AND c.at <= a.opened_at))";

/// Maximum number of open tasks about one person. With more, the ID number is a clerk's or a placeholder and says nothing
/// about those who give it.
const MAX_OPEN_REVIEWS: i64 = 40;

/// Selects the given persons who have more than `$2` open tasks. It is one query, because PostgreSQL would otherwise scan all
/// tasks once per person.
const CROWDED: &str = "SELECT k FROM (SELECT r.person_key AS k FROM {rows} CROSS JOIN review_item r \
     WHERE r.person_key = value ->> 0 AND COALESCE(r.closed_at = 0, FALSE) \
     UNION ALL SELECT r.other_key FROM {rows} CROSS JOIN review_item r \
     WHERE r.other_key = value ->> 0 AND COALESCE(r.closed_at = 0, FALSE)) q GROUP BY k HAVING COUNT(*) > $2";

/// Returns the undecided pairs that share an ID number and include one of `persons`. Pairs with a person whose number very
/// many others give are excluded.
///
/// # Errors
/// The database failed.
pub async fn pairs(store: &Store, persons: &[String]) -> Result<Vec<[String; 2]>, Error> {
    let mut open = store.read(OPEN, &[Arg::rows(persons)]).await?;
    open.retain(|task| pair(task).is_some());
    if !open.is_empty() {
        let sides = Arg::rows(open.iter().filter_map(pair).flatten().collect::<BTreeSet<_>>());
        let crowds: BTreeSet<String> =
            store.read(CROWDED, &[sides, MAX_OPEN_REVIEWS.into()]).await?.iter().map(|row| row.text(0)).collect();
        open.retain(|task| pair(task).into_iter().flatten().all(|side| !crowds.contains(side)));
    }
    if !open.is_empty() {
        let ids: Vec<String> = open.iter().map(|task| task.text(0)).collect();
        let apart: BTreeSet<String> =
            store.read(SELECT_MARKED_DIFFERENT, &[Arg::rows(&ids)]).await?.iter().map(|row| row.text(0)).collect();
        open.retain(|task| !apart.contains(task.str(0)));
    }
    Ok(open.iter().filter_map(pair).map(|two| two.map(str::to_owned)).collect())
}

/// Returns the two person keys of an [`OPEN`] row if they give the same ID number. For a 15-digit number, that shows only in
/// the scored fields.
pub(super) fn pair(task: &Row) -> Option<[&str; 2]> {
    let is_equal = |field: &Value| field["field"] == "id_number" && field["level"] == "equal";
    let was_scored_equal = || serde_json::from_str::<Vec<Value>>(task.str(4)).is_ok_and(|fields| fields.iter().any(is_equal));
    (task.str(1) == OTHER_NAME || was_scored_equal()).then(|| [task.str(2), task.str(3)])
}
