//! Undoes merges and splits.
//!
//! Decisions must be undone newest first. Undoing a change that later manual decisions depend on is rejected, and the error
//! lists them. New records and automatic merges since the change go to the side that they match.

use serde::Serialize;

use super::{
    Change, DecisionContext, MARKED_DIFFERENT, NOTHING_LEFT,
    change::{NO_CHANGE, later_decisions, no_change},
    followup_reviews::close_followup_reviews,
    merged_numbers::{moved_by_merge, restore_numbers},
    retired::redirects,
    review_tasks,
    split::SplitPlan,
};
use crate::index::{StoreIndex, reassign::rejoin};
use crate::repository::{self, Reader};
use db::{Error, Tx};
use errors::{Code, Fault};
use model::event::PersonKey;

/// Error code: the change has already been undone.
pub const ALREADY_UNDONE: Code = Code::new(5021);
/// Error code: later decisions about the same persons depend on the change.
pub const HAS_DEPENDENTS: Code = Code::new(5022);

/// The result of an undo.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Undone {
    /// ID of the merge or split that was undone.
    pub undone: String,
    /// Kind of the undone change: `person.merged` or `person.split`.
    pub kind: String,
    pub person_key: PersonKey,
    /// The key that got its records back, or that redirects to `person_key` again.
    pub other_key: PersonKey,
    /// Number of records that moved with `other_key`.
    pub records: usize,
    /// Change ID of the undo itself, which can also be undone.
    pub change: String,
}

impl StoreIndex {
    /// Undoes a merge or a split. Undoing a merge marks the two persons as different and reopens the review task that the
    /// merge answered.
    ///
    /// # Errors
    /// The change is unknown or already undone, a later decision depends on it, one side would be empty, or the database
    /// failed.
    pub async fn undo(&self, tx: &mut Tx, id: &str, decision: &DecisionContext) -> Result<Undone, Fault> {
        let failed = |error: Error| error.fault();
        repository::lock_and_increment(tx).await.map_err(failed)?;
        let change = repository::change(Reader::Tx(tx), id).await.map_err(failed)?.ok_or_else(no_change)?;
        if !change.undone.is_empty() {
            return Err(already_undone());
        }
        if !change.can_be_undone() {
            let fault = Fault::new(NO_CHANGE, "this record was moved automatically, so there is no decision to undo");
            return Err(fault.hint("`civilhub identity split` separates a record from a person"));
        }
        let (one, other) = (self.lock_person(tx, &change.person_key).await?.0, self.lock_person(tx, &change.other_key).await?.0);
        let later = later_decisions(tx, &one, &other, change.at).await.map_err(failed)?;
        if !later.is_empty() {
            return Err(has_dependents(&later));
        }
        let undone = match (change.is_merge(), one == other) {
            (true, true) => self.unmerge(tx, &change, one, decision).await?,
            (false, false) => self.unsplit(tx, &change, &one, &other, decision).await?,
            _ => return Err(already_undone()),
        };
        repository::set_undone(tx, id, &undone.change).await.map_err(failed)?;
        // Undoing an undo counts as an ordinary decision.
        if change.undoes.is_empty() {
            repository::set_undoes(tx, &undone.change, id).await.map_err(failed)?;
        }
        Box::pin(self.open_followup_reviews(tx, &[&undone.person_key, &undone.other_key], None)).await?;
        Ok(undone)
    }

    async fn unsplit(
        &self,
        tx: &mut Tx,
        change: &Change,
        one: &PersonKey,
        other: &PersonKey,
        decision: &DecisionContext,
    ) -> Result<Undone, Fault> {
        // One side may since have been merged automatically with a third person whom a reviewer marked as different from the
        // other side.
        if !repository::other_manual_marks(tx, one, other, change).await.map_err(|error| error.fault())?.is_empty() {
            let fault = Fault::new(MARKED_DIFFERENT, "another manual decision marked the two persons as different");
            return Err(fault.hint("`identity merge` overrides that decision with `--despite`"));
        }
        close_followup_reviews(tx, one, other, change.at).await.map_err(|error| error.fault())?;
        let merged = self.merge(tx, one, other, &DecisionContext { event: decision.event.clone(), despite: true }).await?;
        Box::pin(self.uncorrect(tx, change, &merged.person_key)).await?;
        Box::pin(rejoin(tx, &change.id)).await.map_err(|error| error.fault())?;
        let records = repository::merged_records(tx, &merged.change).await.map_err(|error| error.fault())?.len();
        let (undone, kind) = (change.id.clone(), change.kind.clone());
        Ok(Undone { undone, kind, person_key: merged.person_key, other_key: merged.retired_key, records, change: merged.change })
    }

    async fn unmerge(&self, tx: &mut Tx, change: &Change, key: PersonKey, decision: &DecisionContext) -> Result<Undone, Fault> {
        let failed = |error: Error| error.fault();
        let mut numbers = moved_by_merge(tx, &change.id, &key).await.map_err(failed)?;
        let (moved, stay) = self.sides(tx, change, &key, &mut numbers).await.map_err(failed)?;
        if moved.is_empty() || stay.is_empty() {
            let fault = Fault::new(NOTHING_LEFT, "the records of one of the two persons have since moved elsewhere");
            return Err(fault.hint("`civilhub citizen KEY` shows who owns them now"));
        }
        let old = change.other_key.clone();
        let redirects = redirects(tx, &key).await.map_err(failed)?;
        self.revive(tx, old.as_str()).await.map_err(failed)?;
        let plan = SplitPlan { key: &key, new: &old, moved: &moved, stay: &stay, redirects: &redirects };
        let done = self.apply_split(tx, &plan, decision).await.map_err(failed)?;
        Box::pin(self.restore_rejections(tx, &change.id, &key, &old)).await?;
        review_tasks::reopen_answered(tx, change).await.map_err(failed)?;
        repository::move_tasks_with_records(tx, key.as_str(), old.as_str()).await.map_err(failed)?;
        let overruled = Box::pin(repository::overruled_reason(tx, &key, &old, change.at)).await.map_err(failed)?;
        self.mark_different(tx, &key, &old, overruled.as_deref().unwrap_or(repository::UNDONE)).await?;
        Box::pin(self.rebuild_parts(tx, &key, &old)).await?;
        // Unlike in a split, do this after the rebuild. A number that both give returns to its holder from before the merge.
        restore_numbers(tx, &numbers, &old).await.map_err(failed)?;
        // Rebuild separately. Together, the first person would get every number that both give.
        for one in [&key, &old] {
            self.rebuild_one(tx, one).await?;
        }
        let (undone, kind, records) = (change.id.clone(), change.kind.clone(), moved.len());
        Ok(Undone { undone, kind, person_key: key, other_key: old, records, change: done })
    }

    /// Returns whether the two persons are marked as different only because their merge was undone.
    pub(in crate::index) async fn is_undone(&self, tx: &mut Tx, one: &PersonKey, other: &PersonKey) -> Result<bool, Fault> {
        let reasons = self.cannot_link_reasons(tx, one, other).await?;
        Ok(!reasons.is_empty() && reasons.iter().all(|reason| reason == repository::UNDONE))
    }
}

fn already_undone() -> Fault {
    Fault::new(ALREADY_UNDONE, "this change has already been undone")
        .hint("`civilhub identity changes KEY` shows the change that undid it")
}

fn has_dependents(later: &[Change]) -> Fault {
    let names: Vec<String> = later.iter().map(|change| format!("`{}`", change.id)).collect();
    Fault::new(HAS_DEPENDENTS, format!("later decisions about the same persons depend on this change: {}", names.join(", ")))
        .hint("undo those first, starting with the newest")
}
