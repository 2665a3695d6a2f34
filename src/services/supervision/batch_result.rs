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
    /// Objects with an open `NUMBER_NOT_USED` alert.
    pub unmatched: Rows,
    pub evaluated: Vec<EvaluatedFact>,
    /// True if every fact could be decrypted.
    pub all_decrypted: bool,
    /// True if the batch was expensive: it read a crowd, and fewer than a tenth of its facts had changed.
    pub is_expensive: bool,
}

impl BatchResult {
    /// Saves the result, and returns whether any fact was marked as evaluated.
    ///
    /// Saves nothing if another result was saved since this batch began. That result may be based on newer facts, and this
    /// result would undo it without leaving anything due.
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
