//! Tracks the outcome of each delivery in a webhook batch, and whether the next one may still be sent.

use std::{
    collections::HashSet,
    sync::{Mutex, PoisonError},
    time::{Duration, Instant},
};

use rustc_hash::FxHashMap;

use errors::{Code, Fault};
use model::event::{Delivery, Outcome, PartitionKey};

/// The delivery was not sent, because an earlier one with the same partition key was rejected.
pub const KEY_HELD: Code = Code::new(6010);
/// The delivery was not sent, because earlier ones used up the batch's time budget.
pub const OUT_OF_TIME: Code = Code::new(6011);

/// The deadline and the outcomes so far of one webhook batch.
pub(super) struct BatchRun {
    deadline: Instant,
    state: Mutex<Progress>,
}

#[derive(Default)]
struct Progress {
    done: FxHashMap<String, Outcome>,
    /// The keys that are blocked by a rejected delivery.
    held: HashSet<PartitionKey>,
    /// The `Unavailable` outcome that stopped the batch, if any.
    stopped: Option<Outcome>,
}

impl BatchRun {
    pub(super) fn new(limit: Duration) -> Self {
        Self { deadline: Instant::now() + limit, state: Mutex::default() }
    }

    fn state(&self) -> std::sync::MutexGuard<'_, Progress> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn may_send(&self, delivery: &Delivery) -> bool {
        let mut state = self.state();
        if state.stopped.is_none() && Instant::now() > self.deadline {
            let fault = Fault::new(OUT_OF_TIME, "not sent: earlier deliveries used up the batch's time budget")
                .hint("the partner is slow: raise `in_flight`, or use `batch = true`");
            state.stopped = Some(Outcome::Unavailable { fault, retry_after: Some(Duration::ZERO) });
        }
        state.stopped.is_none() && !state.held.contains(&delivery.event.partitionkey)
    }

    pub(super) fn settle(&self, delivery: &Delivery, outcome: Outcome) {
        let mut state = self.state();
        match &outcome {
            Outcome::Refused(_) => {
                state.held.insert(delivery.event.partitionkey.clone());
            }
            Outcome::Unavailable { .. } if state.stopped.is_none() => state.stopped = Some(outcome.clone()),
            _ => {}
        }
        state.done.insert(delivery.id.to_string(), outcome);
    }

    /// Returns one outcome per delivery in `batch`. An unsent delivery is rejected if an earlier delivery with its partition
    /// key was rejected. Otherwise it gets the `Unavailable` outcome that stopped the batch.
    pub(super) fn outcomes(self, batch: &[Delivery]) -> Vec<Outcome> {
        let state = self.state.into_inner().unwrap_or_else(PoisonError::into_inner);
        let outcome = |delivery: &Delivery| {
            if let Some(outcome) = state.done.get(delivery.id.as_str()) {
                return outcome.clone();
            }
            match &state.stopped {
                Some(outcome) if !state.held.contains(&delivery.event.partitionkey) => outcome.clone(),
                _ => Outcome::Refused(key_held()),
            }
        };
        batch.iter().map(outcome).collect()
    }
}

/// Returns the error for a delivery that was not sent because an earlier delivery with the same partition key was rejected.
pub fn key_held() -> Fault {
    Fault::new(KEY_HELD, "not sent: an earlier delivery with the same key was rejected")
        .hint("resolve the earlier one, then `civilhub dead replay` sends both in order")
}
