//! Names of identity warnings. They are attached to events, stored with links, and used as review reasons.

use super::{
    number::{Class, with_genuine_zeros},
    standard::NormalisedQuery,
};
use crate::linkage::Reason;
use model::event::{Quality, QualityLevel};

/// The ID number is held by a person with a clearly different name.
pub(super) const OTHER_NAME: &str = "number-held-by-other-name";
/// One person seems to have two different valid numbers.
pub(super) const TWO_NUMBERS: &str = "two-valid-numbers";
/// A system's reference is used under two clearly different names.
pub(super) const OTHER_REFERENCE_NAME: &str = "reference-held-by-other-name";
/// The score is between the review and link thresholds.
pub(super) const UNCERTAIN: &str = "uncertain-match";
/// Two different persons both fit the record.
pub(super) const AMBIGUOUS: &str = "ambiguous";
/// A record no longer gives the ID number that linked it. Used only as a review reason.
pub(super) const NUMBER_EMPTIED: &str = "number-emptied";

/// A bank's payee has a name like that of a beneficiary of the account. Used only as a review reason.
pub(super) const ACCOUNT_OF_SIMILAR_NAME: &str = "account-of-similar-name";

/// All warnings that can be stored with a link.
pub(super) const ALL: [&str; 5] = [OTHER_NAME, TWO_NUMBERS, OTHER_REFERENCE_NAME, UNCERTAIN, AMBIGUOUS];

/// Returns the name of the identity warning, such as `ambiguous`, for the linking engine's reason to request a review.
pub(super) fn of(reason: Reason) -> &'static str {
    match reason {
        Reason::Uncertain => UNCERTAIN,
        Reason::Ambiguous => AMBIGUOUS,
        Reason::TwoValidNumbers => TWO_NUMBERS,
        Reason::NumberHeldByOtherName => OTHER_NAME,
    }
}

/// Converts the name of an identity warning to the data quality entry that is attached to the event.
pub(super) fn quality(rule: &str) -> Quality {
    let field = if matches!(rule, UNCERTAIN | AMBIGUOUS) { "name" } else { "number" };
    Quality { rule: rule.to_owned(), level: QualityLevel::Warn, field: field.to_owned() }
}

/// Returns a warning if the query has an ID number that is invalid or unreliable.
pub(super) fn on_number(query: &NormalisedQuery) -> Option<Quality> {
    let number = query.number.as_ref()?;
    match number.class {
        Class::Odd => Some(quality("number-odd")),
        Class::Bad => with_genuine_zeros(&number.text).is_none().then(|| quality("number-bad")),
        Class::Strong | Class::Old | Class::Document => None,
    }
}
