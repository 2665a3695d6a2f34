//! Review tasks: a reviewer decides whether two persons are the same, or whether a record that contradicts its own person is
//! right.

mod decision;
mod obsolete;
mod sides;
mod stamp;

use serde::Serialize;
use serde_json::Value;

use super::{
    StoreIndex,
    explain::explain_review,
    manual::SplitResult,
    remark::{NUMBER_EMPTIED, OTHER_NAME, TWO_NUMBERS},
};
use crate::repository::{self, Reader, ReviewFilter, ReviewOrder};
use db::{Error, Tx};
use errors::{Code, Fault};
use model::event::PersonKey;

pub use decision::{Answer, DECIDED};
pub use obsolete::{CHANGED_BACK, ObsoleteReason, OpenReview, WITHDRAWN};
pub use sides::{FieldComparison, ReviewSides};

/// Error code: there is no such review task.
pub const NO_REVIEW: Code = Code::new(5008);

/// A review task. It contains no personal values.
#[derive(Debug, Clone, Serialize)]
pub struct ReviewTask {
    pub id: String,
    pub reason: String,
    /// `open` or `closed`.
    pub state: String,
    pub person_key: PersonKey,
    /// The same as `person_key` when the record contradicts its own person.
    pub other_key: PersonKey,
    /// The system whose record raised the task.
    pub system: String,
    pub event_id: String,
    pub bits: f64,
    /// Number of benefits, payments and cases of the two persons, which a wrong answer would affect.
    pub stake: i64,
    /// The reason in plain words.
    pub why: String,
    /// The compared fields, each with its level and its weight in tenths of a bit.
    pub fields: Value,
    pub model: String,
    /// `accepted`, `rejected` or `corrected` by a reviewer, or `joined` or `parted` if closed automatically. Empty while
    /// undecided.
    pub decision: String,
    pub note: String,
    pub opened_at: i64,
    pub postponed_at: i64,
    pub closed_at: i64,
    /// Change ID of the merge that the answer made, used to undo it.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub change: String,
    /// The split that the answer made.
    #[serde(skip)]
    pub parted: Option<SplitResult>,
    /// The other tasks that the answer settled.
    #[serde(skip)]
    pub alike: Vec<Self>,
    #[serde(skip)]
    pub(super) reference_id: String,
    #[serde(skip)]
    pub(super) said_id: String,
}

/// Number of highest-scoring tasks that are ranked by what is at stake.
const MAX_RANKED: i64 = 2_000;

impl ReviewTask {
    fn of(repository::RankedReview { task: row, stake }: repository::RankedReview) -> Self {
        #[allow(clippy::cast_precision_loss, reason = "tenths of a bit are small")]
        let bits = row.tenths as f64 / 10.0;
        let (reason, fields) = (row.reason, serde_json::from_str::<Value>(&row.fields).unwrap_or_default());
        let scored = fields.as_array().into_iter().flatten();
        let scored =
            scored.filter_map(|field| Some((field["field"].as_str()?, field["level"].as_str()?, field["tenths"].as_i64()? > 0)));
        let why = explain_review(&reason, scored);
        Self {
            id: row.id,
            reason,
            state: row.state,
            person_key: row.person_key,
            other_key: row.other_key,
            system: row.system,
            event_id: row.event_id,
            bits,
            stake,
            why,
            fields,
            model: row.model,
            decision: row.decision,
            note: row.note,
            opened_at: row.opened_at,
            postponed_at: row.postponed_at,
            closed_at: row.closed_at,
            change: String::new(),
            parted: None,
            alike: Vec::new(),
            reference_id: row.record_id,
            said_id: row.statement_id,
        }
    }

    /// Returns whether this review task was opened because an already linked source record changed its ID number. Such a task
    /// has no match score.
    pub fn is_renumbering(&self) -> bool {
        self.reason == TWO_NUMBERS && self.fields.as_array().is_none_or(Vec::is_empty)
    }

    /// Returns whether this review task was opened because an already linked source record dropped its ID number.
    pub fn is_number_cleared(&self) -> bool {
        self.reason == NUMBER_EMPTIED
    }

    /// Returns whether this review task is about a person whose source record contains an ID number that a person with a
    /// different name holds.
    pub fn is_claim(&self) -> bool {
        self.reason == OTHER_NAME && !self.is_about_one()
    }

    /// Returns the answer with which a reviewer may reverse a closed task about who owns an ID number: `Correct` if it was
    /// rejected, and `Reject` if it was corrected. Returns `None` for all other tasks. Both answers say that the persons
    /// differ, but the number's true owner may emerge later.
    pub fn other_answer(&self) -> Option<Answer> {
        match self.decision.as_str() {
            "rejected" if self.is_claim() => Some(Answer::Correct),
            "corrected" if self.is_claim() => Some(Answer::Reject),
            _ => None,
        }
    }

    /// Returns whether the task was answered with "different persons" and that answer can be undone. Answers that also moved an ID
    /// number or a record cannot.
    pub fn can_be_reopened(&self) -> bool {
        self.decision == "rejected"
            && !self.is_about_one()
            && !self.is_claim()
            && !self.is_renumbering()
            && !self.is_number_cleared()
    }

    /// Returns whether the task is about a single person and not a pair.
    pub fn is_about_one(&self) -> bool {
        self.person_key == self.other_key
    }
}

impl StoreIndex {
    /// Lists up to `limit` identity review tasks, optionally filtered by state and reason. Postponed tasks come last. The rest
    /// are ordered by the number of benefits, payments and cases affected, then by match score.
    ///
    /// # Errors
    /// The database failed.
    pub async fn reviews(&self, state: Option<&str>, reason: Option<&str>, limit: i64) -> Result<Vec<ReviewTask>, Error> {
        let (state, reason) = (state.unwrap_or_default(), reason.unwrap_or_default());
        self.ranked_by_stake(&ReviewFilter { state, reason, ..by_score("", limit) }).await
    }

    /// Lists up to `limit` open review tasks of an administrative division, given as a code prefix. Tasks that affect more
    /// benefits, payments and cases come first, and postponed tasks last.
    ///
    /// # Errors
    /// The database failed.
    pub async fn reviews_in(&self, division: &str, limit: i64) -> Result<Vec<ReviewTask>, Error> {
        self.ranked_by_stake(&by_score(division, limit)).await
    }

    /// Selects the `limit` oldest open review tasks of an administrative division, given as a code prefix, and returns them in
    /// the order of [`Self::reviews`].
    ///
    /// # Errors
    /// The database failed.
    pub async fn oldest_reviews_in(&self, division: &str, limit: i64) -> Result<Vec<ReviewTask>, Error> {
        self.ranked_by_stake(&ReviewFilter { order: ReviewOrder::Oldest, candidates: limit, ..by_score(division, limit) }).await
    }

    /// Undoes the answer "different persons", so that the task is open again.
    ///
    /// # Errors
    /// The task does not exist or has another answer, or the database failed.
    pub async fn reopen_review(&self, tx: &mut Tx, id: &str) -> Result<ReviewTask, Fault> {
        let failed = |error: Error| error.fault();
        repository::lock_and_increment(tx).await.map_err(failed)?;
        let item = repository::review(Reader::Tx(tx), id).await.map_err(failed)?.map(ReviewTask::of).ok_or_else(no_review)?;
        if !item.can_be_reopened() {
            return Err(Fault::new(DECIDED, "the review task was not answered with \"different persons\""));
        }
        repository::reopen_rejected_review(tx, id, &item.person_key, &item.other_key).await.map_err(failed)?;
        versions::facts::mark_due(tx, [&item.person_key, &item.other_key].into_iter().collect()).await.map_err(failed)?;
        Ok(item)
    }

    async fn ranked_by_stake(&self, filter: &ReviewFilter<'_>) -> Result<Vec<ReviewTask>, Error> {
        Ok(repository::ranked_reviews(&self.store, filter).await?.into_iter().map(ReviewTask::of).collect())
    }
}

/// Returns the filter for the open tasks of a division that have the highest scores.
fn by_score(division: &str, limit: i64) -> ReviewFilter<'_> {
    ReviewFilter {
        state: "open",
        reason: "",
        division,
        order: ReviewOrder::HighestScore,
        candidates: MAX_RANKED.max(limit),
        limit,
    }
}

fn no_review() -> Fault {
    Fault::new(NO_REVIEW, "there is no such review task").hint("`civilhub identity review` lists the open tasks")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::index::IdentityKeys;
    use db::Store;

    /// The list by due date must include overdue tasks that have a low score.
    #[tokio::test]
    async fn oldest_reviews_are_listed_despite_higher_scores() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::scratch(folder.path()).await.unwrap();
        let sql = "INSERT INTO review_item (id, reason, state, person_key, other_key, system, event_id, evidence, decision, opened_at, \
                   closed_at, tenths) VALUES ($1, '', 'open', 'a', 'b', '', '', '', '', $2, 0, $2)";
        for (id, at) in [("old", 1_i64), ("strong", 2)] {
            store.write(sql, &[id.into(), at.into()]).await.unwrap();
        }
        let index = StoreIndex::new(store, IdentityKeys::new([1; 32], [2; 32])).unwrap();
        assert_eq!(index.reviews_in("", 1).await.unwrap()[0].id, "strong");
        assert_eq!(index.oldest_reviews_in("", 1).await.unwrap()[0].id, "old");
    }
}
