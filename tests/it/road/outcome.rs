//! What a road has to show: its books and its letters, and what is decided about them.

use std::sync::Arc;

use dead_letters::{Filter, Summary, replay};
use ledger::{books, verify};

use super::Road;

impl Road {
    /// The books of all days and systems in one line; they must balance, and the ledger must hold.
    pub async fn books(&self) -> String {
        let mut sum = [0; 8];
        for line in books::books(&self.store, None, 0).await.unwrap() {
            sum.iter_mut().zip(line.numbers()).for_each(|(sum, number)| *sum += number);
        }
        let report = verify::verify(&self.store, &self.keys.ledger.verifying_key()).await.unwrap();
        assert!(report.faults.is_empty(), "{:?}", report.faults);
        let names = ["received", "delivered", "rejected", "parked", "superseded", "duplicate", "in flight", "gap"];
        let told = names.iter().zip(sum).filter(|(_, number)| *number != 0).map(|(name, number)| format!("{number} {name}"));
        told.collect::<Vec<_>>().join(", ")
    }

    pub(super) async fn letters(&self, state: &str) -> Vec<Summary> {
        dead_letters::list(&self.store, &Filter { state: Some(state.into()), limit: 100, ..Filter::default() }).await.unwrap()
    }

    /// Codes of the letters in this state, those set aside first first.
    pub(super) async fn codes(&self, state: &str) -> String {
        self.letters(state).await.iter().map(|letter| letter.code.clone()).collect::<Vec<_>>().join(" ")
    }

    pub(super) async fn replay(&self, filter: Filter) -> u64 {
        let letters = replay::replayable(&self.store, &filter).await.unwrap();
        replay::request(&self.store, Arc::clone(&self.keys.ledger), &letters, "mended").await.unwrap()
    }

    pub(super) async fn discard(&self, filter: Filter) -> u64 {
        let letters = replay::discardable(&self.store, &filter).await.unwrap();
        replay::discard(&self.store, Arc::clone(&self.keys.ledger), &letters, "given up").await.unwrap()
    }
}

pub(super) fn code(code: &str) -> Filter {
    Filter { code: Some(code.into()), ..Filter::default() }
}
