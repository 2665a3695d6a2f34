//! Helpers to read a pipeline's reconciliation totals and dead letters, and to replay or discard them.

use std::sync::Arc;

use dead_letters::{Filter, Summary, replay};
use ledger::{books, verify};

use super::TestPipeline;

impl TestPipeline {
    /// The reconciliation totals of all days and systems as one line. Also asserts that the ledger verifies.
    pub async fn books(&self) -> String {
        let mut sum = [0; 8];
        for line in books::books(&self.store, None, 0).await.unwrap() {
            sum.iter_mut().zip(line.numbers()).for_each(|(sum, number)| *sum += number);
        }
        let report = verify::verify(&self.store, &self.keys.ledger.verifying_key()).await.unwrap();
        assert!(report.faults.is_empty(), "{:?}", report.faults);
        let names = ["received", "delivered", "rejected", "parked", "superseded", "duplicate", "in flight", "gap"];
        let parts = names.iter().zip(sum).filter(|(_, number)| *number != 0).map(|(name, number)| format!("{number} {name}"));
        parts.collect::<Vec<_>>().join(", ")
    }

    pub(super) async fn dead_letters(&self, state: &str) -> Vec<Summary> {
        dead_letters::list(&self.store, &Filter { state: Some(state.into()), limit: 100, ..Filter::default() }).await.unwrap()
    }

    /// The codes of the dead letters in this state, oldest first.
    pub(super) async fn codes(&self, state: &str) -> String {
        self.dead_letters(state).await.iter().map(|dead_letter| dead_letter.code.clone()).collect::<Vec<_>>().join(" ")
    }

    pub(super) async fn replay(&self, filter: Filter) -> u64 {
        let dead_letters = replay::replayable(&self.store, &filter).await.unwrap();
        replay::request(&self.store, Arc::clone(&self.keys.ledger), &dead_letters, "mended").await.unwrap()
    }

    pub(super) async fn discard(&self, filter: Filter) -> u64 {
        let dead_letters = replay::discardable(&self.store, &filter).await.unwrap();
        replay::discard(&self.store, Arc::clone(&self.keys.ledger), &dead_letters, "given up").await.unwrap()
    }
}

pub(super) fn code(code: &str) -> Filter {
    Filter { code: Some(code.into()), ..Filter::default() }
}
