//! Deduplicates review tasks, and closes those that later records have answered, as when a twin arrives with her own ID
//! number.

use std::collections::BTreeSet;

use rustc_hash::FxHashMap;

use super::{
    batch::{Batch, is_about_two},
    batch_types::PendingReview,
    remark::OTHER_NAME,
    shared,
};
use crate::linkage::PersonNo;
use crate::repository::{self, Reader};
use db::{Error, Tx};

/// Closes the open review tasks whose two persons `batch` has shown to be different, and filters the batch's new tasks. Call it
/// after the batch's merges are written.
///
/// Returns the new tasks that are neither duplicates nor already answered. Also returns the person keys from those closed tasks
/// that were about a shared ID number.
pub(super) async fn deduplicate<'b, 'a>(
    tx: &mut Tx,
    batch: &'b Batch<'a>,
) -> Result<(Vec<&'b PendingReview<'a>>, Vec<String>), Error> {
    let touched = batch.touched.iter().map(|person| batch.person(*person));
    let keys: BTreeSet<_> = touched.filter(|state| !state.is_new).map(|state| &state.key).collect();
    let open =
        if keys.is_empty() { Vec::new() } else { repository::open_tasks(Reader::Tx(tx), keys.into_iter().collect()).await? };
    let numbers: FxHashMap<&str, PersonNo> = batch.states.iter().map(|state| state.key.as_str()).zip(0..).collect();
    let (mut answered, mut seen) = (Vec::new(), BTreeSet::new());
    for row in &open {
        let (reason, [one, other]) =
            (row.reason.as_str(), [&row.person_key, &row.other_key].map(|key| numbers.get(key.as_str()).copied()));
        let is_scored = row.fields != "[]";
        if is_scored
            && row.person_key.as_str() != row.other_key.as_str()
            && one.is_some_and(|one| are_distinct(batch, reason, one, other))
        {
            answered.push(row);
        } else {
            seen.extend(one.zip(other).map(|(one, other)| (reason, pair(batch, one, other))));
        }
    }
    if !answered.is_empty() {
        repository::close_tasks_as_parted(tx, answered.iter().map(|task| &task.id).collect(), batch.now).await?;
    }
    let parted = answered.into_iter().filter_map(shared::pair).flatten().map(str::to_owned).collect();
    let is_new = |review: &&PendingReview<'_>| {
        let persons = pair(batch, review.person, review.other);
        let is_answered = || {
            persons.0 == persons.1
                || batch.engine.are_marked_different(persons.0, persons.1)
                || are_distinct(batch, review.reason, review.person, Some(review.other))
        };
        // An unscored task is about one record's statement, which takes effect only if a reviewer accepts it.
        if review.score.is_none() {
            seen.insert((review.reason, persons));
            return true;
        }
        !is_answered() && seen.insert((review.reason, persons))
    };
    Ok((batch.pending_reviews.iter().filter(is_new).collect(), parted))
}

fn pair(batch: &Batch<'_>, one: PersonNo, other: PersonNo) -> (PersonNo, PersonNo) {
    let (one, other) = (batch.root(one), batch.root(other));
    (one.min(other), one.max(other))
}

/// Returns whether the two persons of a review task opened for `reason` are now clearly different. `other` is `None` if the
/// second person is not loaded in the batch.
fn are_distinct(batch: &Batch<'_>, reason: &str, one: PersonNo, other: Option<PersonNo>) -> bool {
    match reason {
        OTHER_NAME => batch.has_own_number(one) || batch.claims_elsewhere(one, other),
        _ => is_about_two(reason) && other.is_some_and(|other| !batch.engine.need_review(batch.root(one), batch.root(other))),
    }
}
