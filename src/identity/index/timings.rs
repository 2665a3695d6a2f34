//! Measures the time that the person index spends in each phase.

use std::{
    sync::atomic::{AtomicU64, Ordering},
    time::{Duration, Instant},
};

/// A phase of resolving a batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Phase {
    /// Normalising queries and computing hashes and blocking keys.
    Normalise,
    /// Looking up unchanged records.
    Lookup,
    /// Waiting for the decision lock.
    Wait,
    /// Catching up and loading the candidates, before and under the decision lock.
    Load,
    /// Comparing and deciding.
    Decide,
    Write,
    Commit,
    /// Applying the committed batch to the in-memory index.
    UpdateIndex,
}

impl Phase {
    /// All phases, in order.
    pub const ALL: [Self; 8] =
        [Self::Normalise, Self::Lookup, Self::Wait, Self::Load, Self::Decide, Self::Write, Self::Commit, Self::UpdateIndex];

    /// Returns the label of the phase in reports.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Normalise => "normalising",
            Self::Lookup => "looking up known",
            Self::Wait => "waiting for the lock",
            Self::Load => "loading candidates",
            Self::Decide => "comparing",
            Self::Write => "writing",
            Self::Commit => "commit",
            Self::UpdateIndex => "memory index",
        }
    }
}

/// Total nanoseconds per phase since the index was opened.
#[derive(Debug, Default)]
pub struct Timings([AtomicU64; 8]);

impl Timings {
    pub(super) fn clock(&self) -> Instant {
        Instant::now()
    }

    /// Adds the time since `from` to a phase, and returns the current instant.
    pub(super) fn lap(&self, phase: Phase, from: Instant) -> Instant {
        let now = Instant::now();
        let elapsed = u64::try_from((now - from).as_nanos()).unwrap_or(u64::MAX);
        self.0[phase as usize].fetch_add(elapsed, Ordering::Relaxed);
        now
    }

    /// Returns the total time spent in a phase.
    pub fn of(&self, phase: Phase) -> Duration {
        Duration::from_nanos(self.0[phase as usize].load(Ordering::Relaxed))
    }
}
