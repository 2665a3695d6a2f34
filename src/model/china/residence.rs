//! Determines which households a person lives in. Shared by hospital settlement and the supervision rules that check it.

use std::collections::BTreeSet;

/// An undeleted record that refers to a household.
pub struct HouseholdRecord<'a> {
    pub household: &'a str,
    pub dataset: &'a str,
    /// Whether the record names the person in question.
    pub own: bool,
}

/// Returns the households that a person belongs to, given the `records` that refer to households. A record's `own` flag says
/// that it names the person.
///
/// If a household has a `household` record, only that counts. Otherwise its assistance cases count. Cases rank second because
/// an old one still names people who have left. Other datasets never count, since an oversight filing may name an official.
pub fn households_of_person<'a>(records: impl Iterator<Item = HouseholdRecord<'a>> + Clone) -> BTreeSet<&'a str> {
    let described: BTreeSet<&str> =
        records.clone().filter(|record| record.dataset == "household").map(|record| record.household).collect();
    let is_authoritative = |record: &HouseholdRecord<'_>| {
        record.dataset == if described.contains(record.household) { "household" } else { "assistance-case" }
    };
    records.filter(|record| record.own && is_authoritative(record)).map(|record| record.household).collect()
}
