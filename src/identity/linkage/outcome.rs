//! Result types of record linkage: verdicts, links and review questions.

use super::{people::PersonNo, score::Score};

/// The reason why a possible match needs a review.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Reason {
    /// The score is between the review and link thresholds, or all evidence comes from household fields.
    Uncertain,
    /// Two different persons both fit the record.
    Ambiguous,
    /// The two have different valid ID numbers but much else in common.
    TwoValidNumbers,
    /// The record's ID number is held by someone with another name.
    NumberHeldByOtherName,
}

impl Reason {
    /// Returns the name of the reason as it appears in lists and files.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Uncertain => "uncertain-match",
            Self::Ambiguous => "ambiguous",
            Self::TwoValidNumbers => "two-valid-numbers",
            Self::NumberHeldByOtherName => "number-held-by-other-name",
        }
    }
}

/// A question for a reviewer: are these two persons the same?
#[derive(Debug, Clone)]
pub struct Question {
    pub reason: Reason,
    /// The question comes from reconsidering known persons and is not about the latest record.
    pub from_reconsideration: bool,
    pub person: PersonNo,
    pub other: PersonNo,
    pub score: Score,
}

/// The method by which a record was matched.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MatchMethod {
    /// By a strong ID number and a compatible name.
    Number,
    /// By the weight of evidence.
    Evidence,
    /// Nobody matched, so a new person was created.
    New,
}

/// The result of linking one record.
#[derive(Debug, Clone, Copy)]
pub struct LinkResult {
    pub person: PersonNo,
    pub method: MatchMethod,
    /// The score of the best candidate, if scoring led to a link or a review.
    pub score: Option<Score>,
}

/// The decision for a score: different persons, review needed, or link.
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
