//! [`UnitOfWork`]: a unit of work. It changes matters and their requests in memory, then saves them with all side effects in one
//! transaction.

mod notifications;
mod save;

use std::collections::{BTreeMap, BTreeSet, HashSet};

use super::{
    CommunityServices,
    matter::{JOINED, Matter},
    partners,
    placeholder_applicants::PlaceholderApplicants,
    repository::{
        matters::{self, find},
        requests,
    },
    request::{MANUAL, PlatformRequest},
};
use db::Error;
use model::clock;

pub(super) struct UnitOfWork<'a> {
    pub services: &'a CommunityServices,
    pub matters: BTreeMap<String, Matter>,
    before: BTreeMap<String, Matter>,
    pub requests: BTreeMap<String, PlatformRequest>,
    /// Placeholder applicants, whose other service requests were not loaded.
    pub placeholders: PlaceholderApplicants,
    /// The changed platform requests being processed, each with the service request that it was in when loaded.
    processing: BTreeMap<String, String>,
    /// Platform requests whose service request or link type has changed.
    pub relinked: BTreeSet<String>,
    /// Platform requests that moved into another service request. Their platforms are sent its status.
    pub moved_in: BTreeSet<String>,
    /// Requests whose erased applicant data has been restored.
    pub restored_applicants: BTreeSet<String>,
    /// True if a step came without a time. The work may then have ended long before it was reported.
    pub is_undated: bool,
    /// The manual action and its service request ID, for the ledger entry that is written if an officer is acting.
    pub decided: Option<(&'static str, String)>,
}

impl<'a> UnitOfWork<'a> {
    /// Starts a unit of work by loading the service requests `ids` with their platform requests.
    pub async fn of(services: &'a CommunityServices, ids: &[&str]) -> Result<Self, Error> {
        Self::with(services, find(&services.store, ids).await?, Vec::new()).await
    }

    /// Starts a unit of work for these changed platform requests by loading every service request that they may belong to.
    pub async fn load_for_requests(services: &'a CommunityServices, requests: Vec<PlatformRequest>) -> Result<Self, Error> {
        let placeholders = PlaceholderApplicants::among(&services.store, &requests).await?;
        let applicants: Vec<_> = requests
            .iter()
            .map(|one| (one, if placeholders.has(&one.person, &one.item) { "" } else { one.person.as_str() }))
            .collect();
        let matters = matters::candidates(&services.store, &applicants).await?;
        Ok(Self { placeholders, ..Self::with(services, matters, requests).await? })
    }

    async fn with(services: &'a CommunityServices, matters: Vec<Matter>, changed: Vec<PlatformRequest>) -> Result<Self, Error> {
        let ids: Vec<&str> = matters.iter().map(|matter| matter.id.as_str()).collect();
        let mut requests: BTreeMap<String, PlatformRequest> =
            requests::of_matters(&services.store, &ids).await?.into_iter().map(|one| (one.object_id.clone(), one)).collect();
        let processing = changed.iter().map(|one| (one.object_id.clone(), one.matter.clone())).collect();
        requests.extend(changed.into_iter().map(|one| (one.object_id.clone(), one)));
        let matters: BTreeMap<String, Matter> = matters.into_iter().map(|one| (one.id.clone(), one)).collect();
        let (placeholders, relinked, moved_in, restored_applicants) = Default::default();
        Ok(Self {
            services,
            before: matters.clone(),
            matters,
            requests,
            placeholders,
            processing,
            relinked,
            moved_in,
            restored_applicants,
            is_undated: false,
            decided: None,
        })
    }

    /// Returns the loaded platform requests that are linked to the service request with the id `matter`, oldest first.
    pub fn requests_of(&self, matter: &str) -> Vec<&PlatformRequest> {
        let mut requests: Vec<&PlatformRequest> = self.requests.values().filter(|one| one.matter == matter).collect();
        requests.sort_by_key(|one| (one.first_at, &one.object_id));
        requests
    }

    /// Returns when the oldest platform request of a service request was made (Unix milliseconds). This is later than
    /// `opened_at` if it was resubmitted.
    pub fn requested_at(&self, matter: &Matter) -> i64 {
        self.requests_of(&matter.id).first().map_or(matter.opened_at, |one| one.first_at)
    }

    /// Returns the uniqueness keys (`<person>/<item>/<n>`) with this prefix that the loaded service requests hold. A key
    /// released in this unit of work still counts, because the database checks uniqueness row by row.
    pub fn claims(&self, prefix: &str) -> HashSet<&str> {
        let all = self.matters.values().chain(self.before.values()).map(|one| one.claim.as_str());
        all.filter(|claim| claim.starts_with(prefix)).collect()
    }

    /// Returns the partner slug of the citizen-facing platform that sent this request, or the name of its source system if it
    /// has no partner file.
    pub fn platform(&self, request: &PlatformRequest) -> String {
        let partner = partners::platform(&self.services.agreements, &request.system, &request.request_no);
        partner.map_or_else(|| request.system.clone(), |partner| partner.slug.clone())
    }

    /// Merges the service request `from` into `into`: moves its platform requests and marks it as `JOINED`. Moved requests get
    /// the link kind `link`, unless they were linked manually. `by` is the actor recorded in the history.
    pub fn join(&mut self, from: &str, into: &str, link: &str, by: &str) {
        let moved: Vec<_> = self.requests_of(from).iter().map(|one| (one.object_id.clone(), one.link == MANUAL)).collect();
        for (id, is_manual) in moved {
            self.add_to_matter(&id, into, if is_manual { MANUAL } else { link }, by);
        }
        if let Some(matter) = self.matters.get_mut(from) {
            into.clone_into(&mut matter.joined);
            matter.partner.clear();
            matter.enter("join", JOINED, by, clock::millis(), String::new());
        }
    }

    /// Replaces a loaded platform request with `version`, keeping its current service request, link type and application time.
    pub fn set_request_version(&mut self, version: PlatformRequest) {
        let Some(request) = self.requests.get_mut(&version.object_id) else { return };
        *request =
            PlatformRequest { matter: request.matter.clone(), link: request.link.clone(), first_at: request.first_at, ..version };
    }

    /// Links the platform request with the id `request` to the service request `into`, with the link kind `link`, and adds a
    /// step by the actor `by` to the history.
    pub fn add_to_matter(&mut self, request: &str, into: &str, link: &str, by: &str) {
        let Some(request) = self.requests.get_mut(request) else { return };
        (request.matter, request.link) = (into.to_owned(), link.to_owned());
        let at = request.first_at;
        self.relinked.insert(request.object_id.clone());
        self.moved_in.insert(request.object_id.clone());
        if let Some(matter) = self.matters.get_mut(into) {
            matter.opened_at = matter.opened_at.min(at);
            matter.record_step("link", by, clock::millis(), String::new());
        }
    }
}
