//! The result of evaluating rules on one batch of facts, and how it is saved.

use db::{Error, Rows, Store};
use identity::repository::persons;
use versions::facts::alert::{self, Alert};
use versions::repository::facts::{self, EvaluatedFact};

pub(super) struct BatchResult {
    /// The counter of saved results before the facts were loaded. Every router runs an engine, and a CLI command may run too.
    pub revision: i64,
    pub reopened: Vec<String>,
    pub alerts: Vec<Alert>,
    pub gone: Vec<String>,
    /// The IDs of records with an open `NUMBER_NOT_USED` alert.
    pub unmatched: Rows,
    pub evaluated: Vec<EvaluatedFact>,
    /// True if every fact could be decrypted.
    pub all_decrypted: bool,
    /// True if the batch read a person with more than `LARGE_UNIT_FACTS` records, and fewer than a tenth of the batch's records
    /// had changed.
    pub is_expensive: bool,
}

impl BatchResult {
    /// Saves the alerts of one rule evaluation, and returns whether any record was marked as evaluated.
    ///
    /// Saves nothing and returns false if another result was saved since this evaluation began. That result may be based on
    /// newer records, and this result would undo it without queuing them for re-evaluation.
    pub async fn save(self, store: &Store) -> Result<bool, Error> {
        let mut tx = store.begin().await?;
        if !persons::increment_rules_revision_from(&mut tx, self.revision).await? {
            return Ok(false);
        }
        alert::prepare_reopening(&mut tx, self.reopened.iter().collect()).await?;
        alert::file(&mut tx, &self.alerts).await?;
        alert::mark_gone(&mut tx, &self.gone).await?;
        alert::resolve_unmatched_id_alerts(&mut tx, self.unmatched).await?;
        let marked = facts::mark_evaluated(&mut tx, &self.evaluated).await?;
        tx.commit().await?;
        Ok(marked > 0)
    }
}
