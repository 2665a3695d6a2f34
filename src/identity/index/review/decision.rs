//! Applies a reviewer's answer to a review task.

use std::collections::BTreeMap;

use super::{ObsoleteReason, ReviewTask, no_review};
use crate::index::{StoreIndex, decision_lock, manual::DecisionContext};
use crate::repository::{self, Reader};
use db::{Error, Tx};
use errors::{Code, Fault};
use model::{clock, event::PersonKey};
use telemetry::log::redact_numbers;

/// Error code: the review task has already been decided.
pub const DECIDED: Code = Code::new(5009);

/// A reviewer's answer to a review task.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Answer {
    /// The two persons are the same, or the record is right.
    Accept,
    /// The two persons are permanently different, or the record is wrong.
    Reject,
    /// The record's earlier ID number was a mistake, or the number's holder has it by mistake.
    Correct,
    /// Postpone the task to the end of the queue.
    Later,
}

impl Answer {
    /// Returns the name under which the answer is stored and written to the audit log, such as `accepted`.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Accept => "accepted",
            Self::Reject => "rejected",
            Self::Correct => "corrected",
            Self::Later => "postponed",
        }
    }
}

impl StoreIndex {
    /// Applies a reviewer's `answer` to the review task `id`, and returns the task. Accepting merges the two persons, and
    /// rejecting marks them as permanently different.
    ///
    /// Accepting also accepts other tasks about the same ID number change, except the obsolete tasks in `stale`. With
    /// `despite`, the persons are merged even if a reviewer marked them as different.
    ///
    /// # Errors
    /// The task is unknown or already decided, its record has changed back, the persons are marked as different, or the
    /// database failed.
    pub async fn answer(
        &self,
        tx: &mut Tx,
        id: &str,
        answer: Answer,
        reason: &str,
        stale: &BTreeMap<String, ObsoleteReason>,
        despite: bool,
    ) -> Result<ReviewTask, Fault> {
        repository::lock_and_increment(tx).await.map_err(|error| error.fault())?;
        let stored = repository::review(Reader::Tx(tx), id).await.map_err(|error| error.fault())?;
        let mut item = stored.map(ReviewTask::of).ok_or_else(no_review)?;
        if item.state != "open" && item.other_answer() != Some(answer) {
            let fault = Fault::new(DECIDED, format!("the review task has already been decided: {}", item.decision));
            return Err(fault.hint("`civilhub identity undo` undoes a merge and reopens its review task"));
        }
        if matches!(answer, Answer::Accept | Answer::Correct) && stale.get(id) == Some(&ObsoleteReason::ChangedBack) {
            return Err(ObsoleteReason::ChangedBack.fault());
        }
        match answer {
            Answer::Later => {
                let done = repository::postpone_review(tx, id, clock::millis(), &redact_numbers(reason)).await;
                return done.map(|()| item).map_err(|error| error.fault());
            }
            // The person is confirmed. Keep the stored number, or a later record could move this one elsewhere.
            Answer::Accept if item.is_number_cleared() => {}
            Answer::Accept => {
                // Undoing a merge reopens its task, so the undo's mark does not block a new answer.
                let despite = despite || self.is_undone(tx, &item.person_key, &item.other_key).await?;
                let key = self.accept(tx, &mut item, despite).await?;
                item.alike = self.accept_alike(tx, &item, &key, reason, stale).await?;
            }
            Answer::Correct if item.is_claim() => {
                Box::pin(self.assign_number(tx, &item, &item.other_key, &item.person_key)).await?
            }
            Answer::Reject if item.state != "open" => {
                Box::pin(self.assign_number(tx, &item, &item.person_key, &item.other_key)).await?;
            }
            Answer::Correct => self.correct(tx, &mut item, despite).await?,
            Answer::Reject if item.is_about_one() => {}
            Answer::Reject => {
                self.mark_different(tx, &item.person_key, &item.other_key, "review").await?;
                self.reconsider_numbers(tx, &item.other_key).await?;
                let pair = [&item.person_key, &item.other_key].into_iter().collect();
                versions::facts::mark_due(tx, pair).await.map_err(|error| error.fault())?;
            }
        }
        close(tx, id, answer, reason).await?;
        Box::pin(self.open_followups(tx, &item)).await.map(|()| item)
    }

    /// Opens further review tasks for ID numbers that are still disputed after the review task `item` was answered. A task
    /// without a match score is about one record's attributes, so those attributes are checked even if their person holds
    /// another number.
    async fn open_followups(&self, tx: &mut Tx, item: &ReviewTask) -> Result<(), Fault> {
        let mut persons = vec![&item.person_key, &item.other_key];
        if let Some(parted) = &item.parted {
            persons.extend([&parted.person_key, &parted.split_key]);
        }
        persons.dedup();
        let judged = item.fields.as_array().is_none_or(Vec::is_empty).then_some(item.said_id.as_str());
        self.open_followup_reviews(tx, &persons, judged).await
    }

    /// Merges the review task's two persons, if there are two, and makes the reviewed attributes the source record's current
    /// ones. Returns the key of the record's person. `despite` merges them even if they are marked as different.
    pub(in crate::index) async fn accept(&self, tx: &mut Tx, item: &mut ReviewTask, despite: bool) -> Result<PersonKey, Fault> {
        let mut key = item.person_key.clone();
        if !item.is_about_one() {
            let decision = DecisionContext { event: item.event_id.clone(), despite };
            let merged = self.merge(tx, &item.person_key, &item.other_key, &decision).await?;
            (key, item.change) = (merged.person_key, merged.change);
        }
        self.adopt(tx, item).await.map_err(|error| error.fault())?;
        self.rebuild_one(tx, &key).await?;
        self.reconsider_numbers(tx, &key).await?;
        Ok(key)
    }

    /// Accepts the other open review tasks in which source records of person `key` changed to the same new ID number as in
    /// `item`, and returns them. Skips the obsolete tasks in `stale`.
    async fn accept_alike(
        &self,
        tx: &mut Tx,
        item: &ReviewTask,
        key: &PersonKey,
        reason: &str,
        stale: &BTreeMap<String, ObsoleteReason>,
    ) -> Result<Vec<ReviewTask>, Fault> {
        let mut waiting = Vec::new();
        for row in repository::open_reviews_about_one(tx, key).await.map_err(|error| error.fault())? {
            let Some(one) = Some(ReviewTask::of(row.review)).filter(ReviewTask::is_renumbering) else { continue };
            let statement = self.context.open(&one.said_id, &row.sealed).map_err(|error| error.fault())?;
            waiting.extend(statement.number.map(|number| (number.hash, one)));
        }
        let Some(index) = waiting.iter().position(|(_, one)| one.id == item.id) else { return Ok(Vec::new()) };
        let (accepted, _) = waiting.swap_remove(index);
        waiting.retain(|(number, one)| *number == accepted && !stale.contains_key(&one.id));
        for (_, one) in &mut waiting {
            self.accept(tx, one, false).await?;
            close(tx, &one.id, Answer::Accept, reason).await?;
        }
        Ok(waiting.into_iter().map(|(_, one)| one).collect())
    }

    /// Makes the attributes that the review task `item` proposes the source record's current ones. Does nothing if they were
    /// already in effect when the task opened and a later version has replaced them. That exception does not apply to a changed
    /// or dropped ID number.
    async fn adopt(&self, tx: &mut Tx, item: &ReviewTask) -> Result<(), Error> {
        let now = decision_lock::next_timestamp(tx).await?;
        // A changed or dropped number has not been in effect since the task opened, even if the record gave it earlier.
        let since = if item.is_renumbering() || item.is_number_cleared() { 0 } else { item.opened_at };
        let entry = repository::NewHistoryEntry {
            record_id: &item.reference_id,
            statement_id: &item.said_id,
            event: &item.event_id,
            at: now,
        };
        repository::adopt_statement(tx, &entry, since).await
    }
}

/// Closes a task with the answer. Call it after the merge, because an undo relies on the merge's timestamp.
async fn close(tx: &mut Tx, id: &str, answer: Answer, reason: &str) -> Result<(), Fault> {
    let now = decision_lock::next_timestamp(tx).await.map_err(|error| error.fault())?;
    repository::close_review(tx, id, answer.as_str(), &redact_numbers(reason), now).await.map_err(|error| error.fault())
}
