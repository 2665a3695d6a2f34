//! Review tasks: a reviewer decides whether two persons are the same, or whether a record that contradicts its own person is
//! right.

mod answer;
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
use db::{Error, Row};
use errors::{Code, Fault};
use model::event::PersonKey;

pub use answer::{Answer, DECIDED};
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

const COLUMNS: &str = "id, reason, state, person_key, other_key, system, event_id, tenths, fields, model, decision, note, opened_at, \
     postponed_at, closed_at, reference_id, said_id";
/// SQL expression for `ReviewTask::stake`, selected after [`COLUMNS`].
const STAKE: &str = "(SELECT COUNT(DISTINCT l.object_id) FROM fact_link l JOIN fact f ON f.object_id = l.object_id AND f.deleted = 0 \
     WHERE l.kind = 'person' AND l.gone = 0 AND l.value IN (SELECT review_item.person_key UNION ALL SELECT review_item.other_key \
     UNION ALL SELECT d.old_key FROM person_redirect d WHERE d.new_key IN (review_item.person_key, review_item.other_key)) \
     AND f.dataset IN ('assistance-case', 'assistance-payment', 'medical-settlement', 'welfare-entitlement'))";
/// Number of highest-scoring tasks that are ranked by what is at stake.
const MAX_RANKED: i64 = 2_000;
const BY_SCORE: &str = "postponed_at, tenths DESC, opened_at";

impl ReviewTask {
    fn of(row: &Row) -> Self {
        #[allow(clippy::cast_precision_loss, reason = "tenths of a bit are small")]
        let bits = row.int(7) as f64 / 10.0;
        let (reason, fields) = (row.text(1), serde_json::from_str::<Value>(&row.text(8)).unwrap_or_default());
        let scored = fields.as_array().into_iter().flatten();
        let scored =
            scored.filter_map(|field| Some((field["field"].as_str()?, field["level"].as_str()?, field["tenths"].as_i64()? > 0)));
        let why = explain_review(&reason, scored);
        Self {
            id: row.text(0),
            reason,
            state: row.text(2),
            person_key: row.text(3).into(),
            other_key: row.text(4).into(),
            system: row.text(5),
            event_id: row.text(6),
            bits,
            stake: row.int(17),
            why,
            fields,
            model: row.text(9),
            decision: row.text(10),
            note: row.text(11),
            opened_at: row.int(12),
            postponed_at: row.int(13),
            closed_at: row.int(14),
            change: String::new(),
            parted: None,
            alike: Vec::new(),
            reference_id: row.text(15),
            said_id: row.text(16),
        }
    }

    /// Returns whether a known record raised the task by changing its ID number. Such a task has no score.
    pub fn is_renumbering(&self) -> bool {
        self.reason == TWO_NUMBERS && self.fields.as_array().is_none_or(Vec::is_empty)
    }

    /// Returns whether a known record raised the task by dropping its ID number.
    pub fn is_number_cleared(&self) -> bool {
        self.reason == NUMBER_EMPTIED
    }

    /// Returns whether the task is about one person giving an ID number that the other holds.
    pub fn is_claim(&self) -> bool {
        self.reason == OTHER_NAME && !self.is_about_one()
    }

    /// Returns the answer that may replace the given one on a closed task. Both mean that the persons differ, but the
    /// number's true owner may emerge later.
    pub fn other_answer(&self) -> Option<Answer> {
        match self.decision.as_str() {
            "rejected" if self.is_claim() => Some(Answer::Correct),
            "corrected" if self.is_claim() => Some(Answer::Reject),
            _ => None,
        }
    }

    /// Returns whether the task is about a single person and not a pair.
    pub fn is_about_one(&self) -> bool {
        self.person_key == self.other_key
    }
}

impl StoreIndex {
    /// Lists review tasks. Postponed tasks come last. The rest are ordered by what is at stake, then by score.
    ///
    /// # Errors
    /// The database failed.
    pub async fn reviews(&self, state: Option<&str>, reason: Option<&str>, limit: i64) -> Result<Vec<ReviewTask>, Error> {
        self.ranked_by_stake(
            [state.unwrap_or_default(), reason.unwrap_or_default(), ""],
            (BY_SCORE, MAX_RANKED.max(limit)),
            limit,
        )
        .await
    }

    /// Lists the open review tasks of a division, given as a code prefix, in the order of [`Self::reviews`].
    ///
    /// # Errors
    /// The database failed.
    pub async fn reviews_in(&self, division: &str, limit: i64) -> Result<Vec<ReviewTask>, Error> {
        self.ranked_by_stake(["open", "", division], (BY_SCORE, MAX_RANKED.max(limit)), limit).await
    }

    /// Lists the oldest open review tasks of a division, in the order of [`Self::reviews`].
    ///
    /// # Errors
    /// The database failed.
    pub async fn oldest_reviews_in(&self, division: &str, limit: i64) -> Result<Vec<ReviewTask>, Error> {
        self.ranked_by_stake(["open", "", division], ("opened_at", limit), limit).await
    }

    /// Takes the first `candidates` matching tasks by the SQL `order`, ranks them by stake, and returns up to `limit`.
    async fn ranked_by_stake(
        &self,
        [state, reason, division]: [&str; 3],
        (order, candidates): (&str, i64),
        limit: i64,
    ) -> Result<Vec<ReviewTask>, Error> {
        let sql = format!(
            "SELECT {COLUMNS}, {STAKE} AS stake FROM (SELECT * FROM review_item WHERE (state = $1 OR $1 = '') AND (reason = $2 OR $2 = '') \
             AND substr(division, 1, length($3)) = $3 ORDER BY {order}, id LIMIT $4) AS review_item \
             ORDER BY postponed_at, stake DESC, tenths DESC, opened_at, id LIMIT $5"
        );
        let args = [state.into(), reason.into(), division.into(), candidates.into(), limit.into()];
        Ok(self.store.read(&sql, &args).await?.iter().map(ReviewTask::of).collect())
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
