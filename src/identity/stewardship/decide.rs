//! Manual decisions about persons: merge, split, undo and review answers. Each change commits in one transaction with its
//! ledger entry.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::SYSTEM;
use crate::index::{
    StoreIndex,
    manual::{Change, DecisionContext, Merged, SplitResult, Undone},
    review::{Answer, ObsoleteReason, OpenReview, ReviewTask},
};
use db::{Store, Tx};
use errors::{Code, Fault};
use ledger::{Entry, Kind, chain, line, objects};
use model::{
    clock,
    event::{ContentHash, EventId, PersonKey},
};
use settings::keys::Keys;
use telemetry::log::redact_numbers;
use versions::latest;

/// Error code: a manual decision was submitted without a reason.
pub const NO_REASON: Code = Code::new(5010);

/// The data stewardship service, which applies manual decisions to the person index and records them in the ledger.
pub struct StewardshipService {
    pub store: Store,
    pub index: StoreIndex,
    /// Keys for signing the ledger and decrypting the latest versions of records.
    pub keys: Keys,
}

impl StewardshipService {
    /// Merges two persons. With `despite`, merges them even if a reviewer marked them as different.
    ///
    /// # Errors
    /// The reason is empty, or [`StoreIndex::merge`] failed.
    pub async fn merge(&self, one: &PersonKey, other: &PersonKey, reason: &str, despite: bool) -> Result<Merged, Fault> {
        let decision = DecisionContext { event: decision_id("merge", &[one.as_str(), other.as_str()]), despite };
        let mut tx = self.begin(reason).await?;
        let merged = self.index.merge(&mut tx, one, other, &decision).await?;
        let persons = [&merged.person_key, &merged.retired_key];
        let body = json!({"decision": "merged", "change": merged.change, "persons": persons, "reason": redact_numbers(reason)});
        self.commit(tx, &[entry(decision.event, body)]).await?;
        Ok(merged)
    }

    /// Moves the given source records from a person to a separate person.
    ///
    /// # Errors
    /// The reason is empty, or [`StoreIndex::split`] failed.
    pub async fn split(&self, key: &PersonKey, records: &[String], reason: &str) -> Result<SplitResult, Fault> {
        let decision = DecisionContext { event: decision_id("split", &[key.as_str()]), despite: false };
        let mut tx = self.begin(reason).await?;
        let result = self.index.split(&mut tx, key, records, true, &decision).await?;
        Box::pin(self.index.open_followup_reviews(&mut tx, &[&result.person_key, &result.split_key], None)).await?;
        let body = split(&result, reason);
        self.commit(tx, &[entry(decision.event, body)]).await?;
        Ok(result)
    }

    /// Undoes a merge or a split. Receivers that were notified of the original change are notified again.
    ///
    /// # Errors
    /// The reason is empty, or [`StoreIndex::undo`] failed.
    pub async fn undo(&self, change: &str, reason: &str) -> Result<Undone, Fault> {
        let decision = DecisionContext { event: decision_id("undo", &[change]), despite: true };
        let mut tx = self.begin(reason).await?;
        let undone = self.index.undo(&mut tx, change, &decision).await?;
        let persons = [&undone.person_key, &undone.other_key];
        let body = json!({"decision": "undone", "change": undone.change, "undone": undone.undone, "what": undone.kind,
            "persons": persons, "records": undone.records, "reason": redact_numbers(reason)});
        self.commit(tx, &[entry(decision.event, body)]).await?;
        Ok(undone)
    }

    /// Undoes the answer "different persons" to a review task, which is then open again.
    ///
    /// # Errors
    /// The task has another answer, the reason is missing, or the database failed.
    pub async fn reopen_review(&self, id: &str, reason: &str) -> Result<(), Fault> {
        let mut tx = self.begin(reason).await?;
        let item = self.index.reopen_review(&mut tx, id).await?;
        let persons = [&item.person_key, &item.other_key];
        let body = json!({"decision": "review-reopened", "review": id, "persons": persons, "reason": redact_numbers(reason)});
        self.commit(tx, &[entry(decision_id("reopen", &[id]), body)]).await
    }

    /// Returns the operator's reason for a manual merge or split from the audit log. The reason also names its author. Returns
    /// `None` for an automatic change.
    ///
    /// # Errors
    /// The database failed.
    pub async fn reason_of(&self, change: &Change) -> Result<Option<String>, db::Error> {
        let bodies = ledger::repository::chains::decision_bodies(&self.store, &change.event_id).await?;
        let bodies = bodies.iter().filter_map(|body| serde_json::from_str::<Value>(body).ok());
        // One event can raise several review tasks, so pick the decision about this change.
        let about = |body: &Value| {
            let persons = body["persons"].as_array();
            persons.is_some_and(|persons| persons.iter().any(|key| key == change.other_key.as_str()))
                && body["change"].as_str().is_none_or(|id| id == change.id)
        };
        Ok(bodies.into_iter().find(about).and_then(|body| Some(body["reason"].as_str()?.to_owned())))
    }

    /// Applies a reviewer's answer to an identity review task, for example by merging its two persons, and writes it to the
    /// audit log in the same transaction.
    ///
    /// # Errors
    /// The reason is empty, or [`StoreIndex::answer`] failed.
    pub async fn answer(&self, id: &str, answer: Answer, reason: &str) -> Result<ReviewTask, Fault> {
        Box::pin(self.answer_despite(id, answer, reason, false)).await
    }

    /// Applies a reviewer's answer to an identity review task and writes it to the audit log. With `despite`, the answer may
    /// merge two persons that a reviewer marked as different.
    ///
    /// # Errors
    /// See [`Self::answer`].
    pub async fn answer_despite(&self, id: &str, answer: Answer, reason: &str, despite: bool) -> Result<ReviewTask, Fault> {
        Box::pin(self.decide(id, answer, reason, despite, None)).await
    }

    /// Answers a review task with an optimistic concurrency check. `stamp` identifies the state of the persons that the
    /// reviewer was shown.
    ///
    /// # Errors
    /// The persons have changed since they were shown, or see [`Self::answer`].
    pub async fn answer_if_unchanged(&self, id: &str, answer: Answer, reason: &str, stamp: &str) -> Result<ReviewTask, Fault> {
        Box::pin(self.decide(id, answer, reason, false, (answer != Answer::Later).then_some(stamp))).await
    }

    async fn decide(
        &self,
        id: &str,
        answer: Answer,
        reason: &str,
        despite: bool,
        stamp: Option<&str>,
    ) -> Result<ReviewTask, Fault> {
        let stale = match answer {
            Answer::Accept | Answer::Correct => Box::pin(self.stale(id)).await.map_err(|error| error.fault())?,
            Answer::Reject | Answer::Later => BTreeMap::new(),
        };
        let mut tx = self.begin(reason).await?;
        if let Some(stamp) = stamp {
            self.index.lock_if_unchanged(&mut tx, id, stamp).await?;
        }
        let item = self.index.answer(&mut tx, id, answer, reason, &stale, despite).await?;
        let parted = item.parted.iter().map(|parted| entry(item.event_id.clone(), split(parted, reason)));
        let settled = [&item].into_iter().chain(&item.alike).map(|one| answer_entry(one, answer, reason));
        let entries: Vec<Entry> = parted.chain(settled).collect();
        self.commit(tx, &entries).await?;
        Ok(item)
    }

    /// Returns why an open review task is obsolete, if it is, so that the reviewer can be warned. Returns `None` on a read
    /// error, because a warning must not block the review.
    pub async fn obsolete_reason(&self, id: &str) -> Option<ObsoleteReason> {
        let mut waiting = self.index.related_open_reviews(id).await.ok()?;
        waiting.retain(|one| one.id == id);
        Box::pin(self.find_obsolete(&waiting)).await.ok()?.remove(id)
    }

    /// Returns the obsolete review tasks, by ID, among those that an answer to task `id` could settle. A task is obsolete if
    /// its source record has since been deleted or changed.
    ///
    /// The result is empty unless task `id` is about a changed ID number. Only such an answer depends on the current records
    /// and settles other tasks, so the archive is not read for the rest.
    async fn stale(&self, id: &str) -> Result<BTreeMap<String, ObsoleteReason>, db::Error> {
        let waiting = self.index.related_open_reviews(id).await?;
        let is_renumbering = waiting.iter().any(|one| one.id == id && one.is_renumbering);
        if is_renumbering { self.find_obsolete(&waiting).await } else { Ok(BTreeMap::new()) }
    }

    /// Returns the tasks in `waiting` that are obsolete because their source record has been deleted or changed.
    ///
    /// It checks the exact record that raised each task. Another record with the same reference, such as an old payment, may
    /// have had the earlier number all along.
    async fn find_obsolete(&self, waiting: &[OpenReview]) -> Result<BTreeMap<String, ObsoleteReason>, db::Error> {
        let mut stale = BTreeMap::new();
        if waiting.is_empty() {
            return Ok(stale);
        }
        let events: Vec<String> = waiting.iter().map(|one| one.event_id.clone()).collect();
        let raised = line::received(&self.store, events).await?;
        let named = objects::of(&self.store, &raised).await?;
        for one in waiting {
            let Some(object) = named.get(&one.event_id) else { continue };
            let Some(last) = versions::repository::objects::last_version(&self.store, object.as_str()).await? else { continue };
            let reason = if last.is_delete {
                Some(ObsoleteReason::Withdrawn)
            } else if one.is_about_a_value() && last.event_id != one.event_id {
                let version = latest::of(&self.store, &self.keys, std::slice::from_ref(object)).await?.pop();
                version.and_then(|version| one.obsolete_reason(&version.data.record))
            } else {
                None
            };
            if let Some(reason) = reason {
                stale.insert(one.id.clone(), reason);
            }
        }
        Ok(stale)
    }

    async fn begin(&self, reason: &str) -> Result<Tx, Fault> {
        if reason.trim().is_empty() {
            return Err(Fault::new(NO_REASON, "a decision about persons needs a reason").hint("pass it with --reason"));
        }
        let failed = |error: db::Error| error.fault();
        self.index.check_keys().await.map_err(failed)?;
        self.store.begin().await.map_err(failed)
    }

    async fn commit(&self, mut tx: Tx, entries: &[Entry]) -> Result<(), Fault> {
        chain::append_shared(&self.keys.ledger, &mut tx, "operator", entries).await.map_err(|error| error.fault())?;
        tx.commit().await.map_err(|error| error.fault())
    }
}

fn answer_entry(item: &ReviewTask, answer: Answer, reason: &str) -> Entry {
    let persons = [&item.person_key, &item.other_key];
    let body = json!({"decision": answer.as_str(), "review": item.id, "about": item.reason, "persons": persons, "change": item.change,
        "tenths": (item.bits * 10.0).round(), "model": item.model, "reason": redact_numbers(reason)});
    entry(item.event_id.clone(), body)
}

fn split(result: &SplitResult, reason: &str) -> Value {
    let persons = [&result.person_key, &result.split_key];
    json!({"decision": "split", "change": result.change, "persons": persons, "records": result.records,
        "reason": redact_numbers(reason)})
}

/// Derives a new ID for a manual merge, split or undo, in the format of an event ID. `what` names the action, and `about` holds
/// the person keys or change ID concerned.
fn decision_id(what: &str, about: &[&str]) -> String {
    let content = ContentHash::of(&json!(about));
    EventId::derive(&SYSTEM.into(), what, &about.join(" "), &content, clock::millis()).as_str().to_owned()
}

fn entry(event_id: String, body: Value) -> Entry {
    let bookdate = clock::iso_date(clock::today());
    Entry { kind: Kind::Decided, event_id, system: SYSTEM.to_owned(), bookdate, dataset: "person".to_owned(), body }
}
