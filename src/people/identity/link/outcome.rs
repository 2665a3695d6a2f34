//! What linking comes to: a verdict on a score, the person of a record, a question for a human.

use super::{people::PersonNo, score::Score};

/// Why a human is asked.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Reason {
    /// Evidence between the thresholds, or from the household only.
    Uncertain,
    /// Two persons fit and cannot both be it.
    Ambiguous,
    /// Two different valid numbers with much else in common.
    TwoValidNumbers,
    /// A number that somebody with another name holds.
    NumberHeldByOtherName,
}

impl Reason {
    /// The word in lists and files.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Uncertain => "uncertain-match",
            Self::Ambiguous => "ambiguous",
            Self::TwoValidNumbers => "two-valid-numbers",
            Self::NumberHeldByOtherName => "number-held-by-other-name",
        }
    }
}

/// A question for a human: whether two persons are one.
#[derive(Debug, Clone)]
pub struct Question {
    pub reason: Reason,
    /// About persons who were known before, and not about the last record.
    pub is_second_thought: bool,
    pub person: PersonNo,
    pub other: PersonNo,
    pub score: Score,
}

/// How a record found its person.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Way {
    /// By a strong number and a compatible name.
    Number,
    /// By the weight of evidence.
    Evidence,
    /// Nobody fits.
    New,
}

/// The answer for one record.
#[derive(Debug, Clone, Copy)]
pub struct Linked {
    pub person: PersonNo,
    pub way: Way,
    /// The evidence, when it was weighed.
    pub score: Option<Score>,
}

/// What a score comes to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Verdict {
    Apart,
    Ask,
    Link,
}

pub(super) enum Choice {
    Same(PersonNo, Score),
    Ask(Reason, PersonNo, Score),
    New,
}
