//! Opens follow-up review tasks after a manual decision leaves a person with an ID number that resolves to someone else or to
//! nobody.
//!
//! No later record may ever raise the issue, so the task is opened at once unless it already exists. This module never merges
//! persons or moves numbers.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use crate::index::{
    StoreIndex, decision_lock,
    number::Class,
    person_state::PersonState,
    remark::{OTHER_NAME, TWO_NUMBERS},
    write,
};
use crate::repository::{self, Reader};
use db::{Error, Tx};
use errors::Fault;
use model::event::PersonKey;

impl StoreIndex {
    /// Opens review tasks for ID numbers that are still disputed after a decision. Checks `persons`, and everyone who disputes
    /// a number with them, for source records with a number that the person does not hold.
    ///
    /// For a person who holds another number, only the record attributes with the ID `judged` are checked, which a reviewer has
    /// just ruled on.
    ///
    /// # Errors
    /// A person is unknown, or the database failed.
    pub async fn open_followup_reviews(&self, tx: &mut Tx, persons: &[&PersonKey], judged: Option<&str>) -> Result<(), Fault> {
        let mut unresolved: BTreeMap<String, BTreeMap<i64, Arc<PersonState>>> = BTreeMap::new();
        for person in persons {
            let (person, _) = self.lock_person(tx, person).await?;
            for state in self.disputants(tx, &person).await.map_err(|error| error.fault())? {
                for number in doubted_numbers(&state, judged) {
                    unresolved.entry(number).or_default().insert(state.seq, Arc::clone(&state));
                }
            }
        }
        for (number, claimants) in unresolved {
            let claimants: Vec<Arc<PersonState>> = claimants.into_values().collect();
            self.review_claimants(tx, &number, &claimants).await.map_err(|error| error.fault())?;
        }
        Ok(())
    }

    /// Opens a review task between each of `claimants` (oldest first) and the holder of the ID number with the hash `number`.
    ///
    /// If nobody holds it, the others are paired with the oldest claimant. Finally the oldest gets a task against the second,
    /// because only a task's first person can be assigned the number. A sole claimant gets no task: the number was found not to
    /// fit, and there is nobody to compare with.
    async fn review_claimants(&self, tx: &mut Tx, number: &str, claimants: &[Arc<PersonState>]) -> Result<(), Error> {
        if let Some(holder) = self.load_number_holder(tx, number).await? {
            return self.open_reviews_with(tx, number, claimants, &holder).await;
        }
        let [oldest, second, ..] = claimants else { return Ok(()) };
        self.open_reviews_with(tx, number, &claimants[1..], oldest).await?;
        self.open_reviews_with(tx, number, &claimants[..1], second).await
    }

    async fn open_reviews_with(
        &self,
        tx: &mut Tx,
        number: &str,
        claimants: &[Arc<PersonState>],
        other: &PersonState,
    ) -> Result<(), Error> {
        let reviewed = already_reviewed(tx, number, other).await?;
        for claimant in claimants.iter().filter(|claimant| !reviewed.contains(claimant.key.as_str())) {
            let Some(statement) = claimant.best_statement_with(number) else { continue };
            if has_blocking_review(tx, claimant).await? {
                continue;
            }
            let Some(record) = repository::record_by_statement(tx, &claimant.key, &statement.id).await? else { continue };
            let (mut row, at) = (self.claim_row(claimant, other, number, &record), decision_lock::next_timestamp(tx).await?);
            // Include the time in the ID, because the same two may have been reviewed and merged before the split.
            row.id = write::review_id(&self.context, &[claimant.key.as_str(), other.key.as_str(), number, &at.to_string()]);
            // Clear the score. A scored task about a person who has a number would be closed by the next record.
            if !claimant.numbers.is_empty() {
                (row.tenths, row.fields) = (0, "[]".to_owned());
            }
            repository::insert_reviews(tx, &[row], at).await?;
            let two: db::Rows = [&claimant.key, &other.key].into_iter().collect();
            versions::facts::mark_due(tx, two).await?;
        }
        Ok(())
    }
}

/// Returns the hashes of the resident ID numbers that appear in a person's source records but that the person does not hold. If
/// the person holds another number, only the statement (record attributes) with ID `judged` counts.
fn doubted_numbers(state: &PersonState, judged: Option<&str>) -> Vec<String> {
    let sourced = state.statements.iter().filter(|sourced| sourced.doubted);
    let sourced = sourced.filter(|sourced| state.numbers.is_empty() || judged == Some(sourced.statement.id.as_str()));
    let numbers = sourced.filter_map(|sourced| sourced.statement.number.as_ref());
    let numbers = numbers.filter(|number| number.class != Class::Document && !state.numbers.contains(&number.hash));
    numbers.map(|number| number.hash.clone()).collect()
}

/// Returns the keys of the persons who need no new review task with `other` about the ID number `number` (a hash), because they
/// have an open or answered one.
///
/// Unless `other` holds the number, a rejected task counts only for its first person. The rejection does not say that the
/// number is the second person's.
async fn already_reviewed(tx: &mut Tx, number: &str, other: &PersonState) -> Result<BTreeSet<String>, Error> {
    let is_holder = other.numbers.iter().any(|held| held == number);
    let rows = repository::reviewed_with(tx, &other.key, OTHER_NAME).await?;
    let standing = rows.into_iter().filter(|row| match row.decision.as_str() {
        "" | "corrected" => true,
        "rejected" => is_holder || row.side == "first",
        _ => false,
    });
    Ok(standing.map(|row| row.key).collect())
}

/// Returns whether a review task about the claim of `claimant` to an ID number must wait for another task. It must if the
/// claimant holds no number and has an open task about a source record that changed its number.
async fn has_blocking_review(tx: &mut Tx, claimant: &PersonState) -> Result<bool, Error> {
    let open = repository::open_tasks(Reader::Tx(tx), [&claimant.key].into_iter().collect()).await?;
    Ok(claimant.numbers.is_empty() && open.iter().any(|row| row.reason == TWO_NUMBERS && row.fields == "[]"))
}

/// Closes the ID number review tasks opened between two persons after `since`, the time of the split that is being undone.
pub(super) async fn close_followup_reviews(tx: &mut Tx, one: &PersonKey, other: &PersonKey, since: i64) -> Result<(), Error> {
    let now = decision_lock::next_timestamp(tx).await?;
    repository::close_pair_as_joined(tx, one, other, OTHER_NAME, since, now).await
}
