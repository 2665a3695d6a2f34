//! Detects placeholder applicants with implausibly many concurrent matters, such as a clerk who enters her own ID number for
//! everyone, or a platform's test person.
//!
//! Their requests are not linked by applicant, because a shared applicant then proves nothing and every request would be
//! compared with all the others.

use std::collections::{BTreeMap, BTreeSet};

use super::request::PlatformRequest;
use db::{Arg, Error, Store};

/// Maximum plausible number of concurrent matters for one citizen and service item.
pub(super) const MAX_CONCURRENT_MATTERS: i64 = 100;

/// Selects the citizen and item pairs that exceed the limit. Each input row has a citizen, an item and the time from which
/// matters count.
const OVER_LIMIT_SQL: &str = "SELECT value ->> 0, value ->> 1 FROM {rows} WHERE (SELECT 1 FROM service_matter m \
     WHERE m.person = value ->> 0 AND m.item = value ->> 1 AND (m.ended_at = 0 OR m.ended_at >= CAST(value ->> 2 AS BIGINT)) \
     LIMIT 1 OFFSET $2) IS NOT NULL";

/// For each placeholder applicant, the service items for which the limit is exceeded.
#[derive(Debug, Default)]
pub(super) struct PlaceholderApplicants(BTreeMap<String, BTreeSet<String>>);

impl PlaceholderApplicants {
    /// Finds the placeholder applicants among the applicants of these requests.
    pub async fn among(store: &Store, requests: &[PlatformRequest]) -> Result<Self, Error> {
        let mut since: BTreeMap<(&String, &String), i64> = BTreeMap::new();
        for one in requests.iter().filter(|one| !one.person.is_empty()) {
            since.entry((&one.person, &one.item)).and_modify(|at| *at = one.first_at.min(*at)).or_insert(one.first_at);
        }
        let mut placeholders = Self::default();
        for row in store.read(OVER_LIMIT_SQL, &[Arg::rows(since), MAX_CONCURRENT_MATTERS.into()]).await? {
            placeholders.0.entry(row.text(0)).or_default().insert(row.text(1));
        }
        Ok(placeholders)
    }

    pub fn has(&self, person: &str, item: &str) -> bool {
        self.0.get(person).is_some_and(|items| items.contains(item))
    }
}
