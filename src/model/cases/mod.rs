//! State machines of cases, and validation of the status changes that sources report.
//!
//! `config/transitions.csv` lists the legal transitions of seven state machines. Any other status change raises a [`Flag`].
//! The record is not rejected, because it is what the source reported. Receivers get a remark that the transition was
//! illegal.
//!
//! A system that is read nightly may make several transitions between two reads. If a legal path of several transitions leads
//! to the new state, the verdict is [`TransitionVerdict::Skipped`], which has a lower severity than an illegal transition.

mod watch;

use std::{
    collections::{BTreeMap, VecDeque},
    sync::LazyLock,
};

use rustc_hash::{FxHashMap, FxHashSet};

pub use watch::{CaseState, Flag, watch};

use errors::Code;

/// No legal path leads from the old state to the new state.
pub const ILLEGAL_STEP: Code = Code::new(7401);
/// The source did not report the intermediate states between the old state and the new state.
pub const SKIPPED_STEP: Code = Code::new(7402);
/// A public notice period is shorter than seven days.
pub const PUBLICITY_SHORT: Code = Code::new(7403);
/// The state does not exist in the dataset's state machine.
pub const UNKNOWN_STATE: Code = Code::new(7404);

/// The transition table of all state machines, as CSV.
pub const TRANSITIONS: &str = include_str!("../../../config/transitions.csv");

/// Returns whether an assistance case in this state entitles the household to benefits.
pub fn is_granted(state: &str) -> bool {
    matches!(state, "APPROVED" | "IN_BENEFIT" | "ADJUSTED")
}

/// A legal state transition: one row of [`TRANSITIONS`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Transition {
    pub machine: String,
    pub from: String,
    pub event: String,
    pub to: String,
    pub actor: String,
    pub guard: String,
}

/// The classification of a change from one state to another.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TransitionVerdict {
    /// A legal transition, with the name of its event.
    Legal(String),
    /// The state is unchanged and has no self-transition, so only other fields changed.
    Same,
    /// The new state is reachable, but only in this number of transitions (more than one).
    Skipped(usize),
    /// The new state is not reachable from the old state.
    Illegal,
    /// The old or the new state does not exist in the state machine.
    Unknown,
}

/// The states and legal transitions of one state machine.
#[derive(Debug, Default)]
pub struct StateMachine {
    steps: FxHashMap<String, Vec<(String, String)>>,
    states: FxHashSet<String>,
}

/// Returns all state machines of [`TRANSITIONS`], by name.
pub fn machines() -> &'static BTreeMap<String, StateMachine> {
    static ALL: LazyLock<BTreeMap<String, StateMachine>> = LazyLock::new(|| {
        let mut all: BTreeMap<String, StateMachine> = BTreeMap::new();
        for step in steps() {
            let machine = all.entry(step.machine).or_default();
            machine.states.extend([step.from.clone(), step.to.clone()]);
            machine.steps.entry(step.from).or_default().push((step.event, step.to));
        }
        all
    });
    &ALL
}

/// Parses all rows of [`TRANSITIONS`].
pub fn steps() -> Vec<Transition> {
    let mut reader = csv::Reader::from_reader(TRANSITIONS.as_bytes());
    let rows = reader.records().filter_map(Result::ok);
    rows.filter_map(|row| {
        let field = |index: usize| row.get(index).map(str::to_owned);
        Some(Transition {
            machine: field(0)?,
            from: field(1)?,
            event: field(2)?,
            to: field(3)?,
            actor: field(4)?,
            guard: field(5)?,
        })
    })
    .collect()
}

impl StateMachine {
    /// Classifies the change from state `from` to state `to`.
    pub fn classify(&self, from: &str, to: &str) -> TransitionVerdict {
        if !self.states.contains(to) || !self.states.contains(from) {
            return TransitionVerdict::Unknown;
        }
        if let Some((event, _)) = self.steps_from(from).iter().find(|(_, next)| next == to) {
            return TransitionVerdict::Legal(event.clone());
        }
        if from == to {
            return TransitionVerdict::Same;
        }
        self.distance(from, to).map_or(TransitionVerdict::Illegal, TransitionVerdict::Skipped)
    }

    /// Whether the machine has the state.
    pub fn has(&self, state: &str) -> bool {
        self.states.contains(state)
    }

    /// All states, in the order of their names.
    pub fn states(&self) -> Vec<&str> {
        let mut states: Vec<&str> = self.states.iter().map(String::as_str).collect();
        states.sort_unstable();
        states
    }

    fn steps_from(&self, state: &str) -> &[(String, String)] {
        self.steps.get(state).map_or(&[], Vec::as_slice)
    }

    /// Returns the length of the shortest legal path between two states, or `None` if there is no path.
    fn distance(&self, from: &str, to: &str) -> Option<usize> {
        let mut seen = FxHashSet::from_iter([from]);
        let mut queue = VecDeque::from([(from, 0)]);
        while let Some((state, steps)) = queue.pop_front() {
            if state == to {
                return Some(steps);
            }
            for (_, next) in self.steps_from(state) {
                if seen.insert(next) {
                    queue.push_back((next, steps + 1));
                }
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_the_whole_transition_table() {
        assert_eq!(steps().len(), TRANSITIONS.lines().count() - 1);
        assert_eq!(steps().len(), 101);
        let names: Vec<&str> = machines().keys().map(String::as_str).collect();
        assert_eq!(names, ["complaint", "dibao", "disaster", "payment", "service", "settlement", "verification"]);
    }

    /// Each row of the file is legal, and no other pair of states is.
    #[test]
    fn classifies_every_pair_of_states() {
        let (mut legal, mut illegal) = (0, 0);
        for (name, machine) in machines() {
            for from in machine.states() {
                for to in machine.states() {
                    let rows: Vec<Transition> =
                        steps().into_iter().filter(|step| step.machine == *name && step.from == from && step.to == to).collect();
                    let verdict = machine.classify(from, to);
                    if let Some(row) = rows.first() {
                        assert_eq!(verdict, TransitionVerdict::Legal(row.event.clone()), "{name}: {from} -> {to}");
                        legal += 1;
                    } else if from == to {
                        assert_eq!(verdict, TransitionVerdict::Same, "{name}: {from}");
                    } else {
                        assert!(
                            matches!(verdict, TransitionVerdict::Illegal | TransitionVerdict::Skipped(2..)),
                            "{name}: {from} -> {to}: {verdict:?}"
                        );
                        illegal += 1;
                    }
                }
            }
        }
        assert!(legal > 90 && illegal > 600, "{legal} legal, {illegal} illegal");
    }

    #[test]
    fn classifies_skipped_illegal_and_unknown_transitions() {
        let dibao = &machines()["dibao"];
        assert_eq!(dibao.classify("SUBMITTED", "VERIFYING"), TransitionVerdict::Skipped(2));
        assert_eq!(dibao.classify("TERMINATED", "IN_BENEFIT"), TransitionVerdict::Illegal);
        assert_eq!(dibao.classify("IN_BENEFIT", "IN_BENEFIT"), TransitionVerdict::Legal("review_ok".to_owned()));
        assert_eq!(dibao.classify("IN_BENEFIT", "PAID"), TransitionVerdict::Unknown);
    }
}
