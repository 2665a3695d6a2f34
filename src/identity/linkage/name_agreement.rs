//! Compares only the names of two records, for callers that have other evidence, such as a shared bank account.

use super::{
    Record,
    score::Scorer,
    value::Kind,
    veto::{DROPPED, HOMOPHONE, LETTERS, LOOK_ALIKE, ONE_CHARACTER, SWAPPED, WILD},
};

/// How well two names agree, best first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum NameAgreement {
    Equal,
    /// One name may be a spelling of the other: it sounds or looks the same, or has lost a rare character.
    Compatible,
    /// The difference may be a typo, or the name of a sibling.
    Doubtful,
    Different,
}

impl Scorer {
    pub fn name_agreement(&self, one: &Record, other: &Record) -> NameAgreement {
        let level = self
            .rules
            .of_kind(Kind::Name)
            .and_then(|field| self.compare(Kind::Name, one.values[field].as_ref()?, other.values[field].as_ref()?));
        match level.filter(|_| !self.have_conflicting_marks(one, other)) {
            Some(0) => NameAgreement::Equal,
            Some(HOMOPHONE | LOOK_ALIKE | WILD | LETTERS) => NameAgreement::Compatible,
            Some(SWAPPED | DROPPED | ONE_CHARACTER) => NameAgreement::Doubtful,
            _ => NameAgreement::Different,
        }
    }
}
