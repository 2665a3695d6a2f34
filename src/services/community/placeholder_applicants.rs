//! Detects placeholder applicants with implausibly many concurrent matters, such as a clerk who enters her own ID number for
//! everyone, or a platform's test person.
//!
//! Their requests are not linked by applicant, because a shared applicant then proves nothing and every request would be
//! compared with all the others.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    repository::matters::{self, Application},
    request::PlatformRequest,
};
use db::{Error, Store};

/// Maximum plausible number of concurrent service requests for one citizen and service item.
pub(super) const MAX_CONCURRENT_MATTERS: i64 = 100;

/// For each placeholder applicant, the service items for which the limit is exceeded.
#[derive(Debug, Default)]
pub(super) struct PlaceholderApplicants(BTreeMap<String, BTreeSet<String>>);

impl PlaceholderApplicants {
    /// Finds the applicants of these platform requests who have implausibly many concurrent service requests for one item, such
    /// as a clerk who enters her own ID number for everyone.
    pub async fn among(store: &Store, requests: &[PlatformRequest]) -> Result<Self, Error> {
        let mut since: BTreeMap<Application<&str>, i64> = BTreeMap::new();
        for one in requests.iter().filter(|one| !one.person.is_empty()) {
            since
                .entry(Application { person: &one.person, item: &one.item })
                .and_modify(|at| *at = one.first_at.min(*at))
                .or_insert(one.first_at);
        }
        let mut placeholders = Self::default();
        for Application { person, item } in matters::over_limit(store, &since, MAX_CONCURRENT_MATTERS).await? {
            placeholders.0.entry(person).or_default().insert(item);
        }
        Ok(placeholders)
    }

    pub fn has(&self, person: &str, item: &str) -> bool {
        self.0.get(person).is_some_and(|items| items.contains(item))
    }
}
