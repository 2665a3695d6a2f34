//! The result of evaluating rules on one batch of facts, and how it is saved.

use rustc_hash::FxHashSet;

use super::{
    concurrency::Footprint,
    gather::{DueMarks, FactBatch, FactGraph},
};
use db::{Error, Rows, Store};
use model::clock;
use versions::facts::alert::{self, Alert};
use versions::repository::facts::{self, EvaluatedFact, ObjectAlert};

pub(super) struct BatchResult {
    /// The counter of saved results before the facts were loaded.
    pub revision: i64,
    pub graph: FactGraph,
    pub batch: FactBatch,
    /// The due marks that this result clears.
    pub due: DueMarks,
    /// The IDs of the closed alerts among `alerts` that have a new cause.
    pub reopened: Vec<String>,
    pub alerts: Vec<Alert>,
    pub gone: Vec<ObjectAlert>,
    /// The IDs of records with an open `NUMBER_NOT_USED` alert.
    pub unmatched: Rows,
}

impl BatchResult {
    /// Saves the alerts of one rule evaluation, and returns whether any record was marked as evaluated.
    ///
    /// Skips the records on which it [conflicts](super::concurrency) with a result that was saved since this evaluation began.
    /// That result may be based on newer facts.
    pub async fn save(self, store: &Store) -> Result<bool, Error> {
        let Self { revision, graph, batch, mut due, reopened, alerts, gone, unmatched } = self;
        let written: Vec<String> =
            alerts.iter().map(|alert| &alert.object_id).chain(gone.iter().map(|alert| &alert.object_id)).cloned().collect();
        let claimed: Vec<String> = due.keys().cloned().collect();
        let footprint = Footprint {
            evaluated: batch.facts.iter().map(|fact| &fact.object_id).chain(&claimed).map(String::as_str).collect(),
            written: written.iter().map(String::as_str).collect(),
        };
        let mut tx = store.begin().await?;
        let Some(conflicts) = footprint.register(&mut tx, revision).await? else { return Ok(false) };
        let is_free = |object: &str| !conflicts.contains(object);
        let alerts: Vec<Alert> = alerts.into_iter().filter(|alert| is_free(&alert.object_id)).collect();
        let gone: Vec<String> = gone.into_iter().filter(|alert| is_free(&alert.object_id)).map(|alert| alert.id).collect();
        let raised: FxHashSet<&String> = alerts.iter().map(|alert| &alert.id).collect();
        let reopened: Rows = reopened.iter().filter(|id| raised.contains(id)).collect();
        alert::prepare_reopening(&mut tx, reopened).await?;
        alert::file(&mut tx, &alerts).await?;
        alert::mark_gone(&mut tx, &gone).await?;
        alert::resolve_unmatched_id_alerts(&mut tx, unmatched).await?;
        tx.commit().await?;

        graph.release(&mut due, &batch, &conflicts);
        clear_marks(store, due, &batch).await
    }
}

/// Marks facts as evaluated, and returns whether any was marked.
///
/// This is the most expensive write of a batch, so it has its own transaction, for which other engines do not wait. If it
/// fails, the facts are evaluated again, which is idempotent.
async fn clear_marks(store: &Store, due: DueMarks, batch: &FactBatch) -> Result<bool, Error> {
    if due.is_empty() {
        return Ok(false);
    }
    // Facts that cannot be decrypted stay due, behind the others with the same shard key.
    let now = clock::millis();
    let mark = |(object_id, was_due): (String, i64)| {
        let due = if batch.undecryptable.contains(&object_id) { now } else { 0 };
        EvaluatedFact { object_id, was_due, due }
    };
    let evaluated: Vec<EvaluatedFact> = due.into_iter().map(mark).collect();
    let mut tx = store.begin().await?;
    let marked = facts::mark_evaluated(&mut tx, &evaluated).await?;
    tx.commit().await?;
    Ok(marked > 0)
}
