//! Finds pairs of persons who give the same ID number and have an open review task about being the same. A newborn under its
//! mother's number is not included, because that raises no task.

use std::collections::BTreeSet;

use serde_json::Value;

use super::remark::OTHER_NAME;
use crate::repository::{self, Reader};
use db::{Error, Store};

/// Maximum number of open tasks about one person. With more, the ID number is a clerk's or a placeholder and says nothing
/// about those who give it.
const MAX_OPEN_REVIEWS: i64 = 40;

/// Returns the pairs of person keys that include one of `persons`, share a resident ID number and have an open review task
/// about it. Excludes pairs marked as different, and persons whose number very many others use.
///
/// # Errors
/// The database failed.
pub async fn pairs(store: &Store, persons: &[String]) -> Result<Vec<[String; 2]>, Error> {
    let mut open = repository::open_tasks(Reader::Store(store), persons.iter().collect()).await?;
    open.retain(|task| pair(task).is_some());
    if !open.is_empty() {
        let sides = open.iter().filter_map(pair).flatten().collect::<BTreeSet<_>>().into_iter().collect();
        let crowds: BTreeSet<String> =
            repository::persons_with_many_tasks(store, sides, MAX_OPEN_REVIEWS).await?.into_iter().collect();
        open.retain(|task| pair(task).into_iter().flatten().all(|side| !crowds.contains(side)));
    }
    if !open.is_empty() {
        let ids = open.iter().map(|task| &task.id).collect();
        let apart: BTreeSet<String> = repository::tasks_marked_different(store, ids).await?.into_iter().collect();
        open.retain(|task| !apart.contains(task.id.as_str()));
    }
    Ok(open.iter().filter_map(pair).map(|two| two.map(str::to_owned)).collect())
}

/// Returns the two person keys of an open review task if both persons' records contain the same ID number, otherwise `None`.
/// Either the task's reason says so, or its field comparison rates the numbers as equal. A shared 15-digit number appears only
/// in the field comparison.
pub(super) fn pair(task: &repository::OpenTask) -> Option<[&str; 2]> {
    let is_equal = |field: &Value| field["field"] == "id_number" && field["level"] == "equal";
    let was_scored_equal =
        || serde_json::from_str::<Vec<Value>>(task.fields.as_str()).is_ok_and(|fields| fields.iter().any(is_equal));
    (task.reason == OTHER_NAME || was_scored_equal()).then_some([task.person_key.as_str(), task.other_key.as_str()])
}
