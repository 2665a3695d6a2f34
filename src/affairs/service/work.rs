//! [`Work`]: some matters with their requests, changed in memory and written as one transaction with all that follows.

mod save;

use std::collections::{BTreeMap, BTreeSet, HashSet};

use super::{
    Desk,
    crowd::Crowds,
    link::HAND,
    matter::{JOINED, Matter},
    partners,
    request::{self, Request},
};
use base::clock;
use store::{Arg, Error, Row, Store};

/// Matters that a request may be about: its own, open ones of the same person and item and those that ended after it, and
/// those of requests that state its number or whose number it states.
const ABOUT: &str = "SELECT m.body FROM {rows} JOIN service_matter m ON m.id = value ->> 0 \
     UNION SELECT m.body FROM {rows} JOIN service_matter m ON m.person = value ->> 1 AND m.item = value ->> 2 \
     AND (m.ended_at = 0 OR m.ended_at >= CAST(value ->> 3 AS BIGINT)) AND value ->> 1 <> '' \
     UNION SELECT m.body FROM {rows} JOIN service_request r ON r.request_no = value ->> 4 AND r.request_no <> '' \
     JOIN service_matter m ON m.id = r.matter \
     UNION SELECT m.body FROM {rows} JOIN service_request r ON r.origin_no = value ->> 5 AND r.origin_no <> '' \
     JOIN service_matter m ON m.id = r.matter";

pub(super) struct Work<'a> {
    pub desk: &'a Desk,
    pub matters: BTreeMap<String, Matter>,
    before: BTreeMap<String, Matter>,
    pub requests: BTreeMap<String, Request>,
    /// Citizens whose other matters were not read.
    pub crowds: Crowds,
    /// Requests whose news is worked on, each with the matter in which it was when it was read.
    heard: BTreeMap<String, String>,
    /// Those whose matter or link has changed.
    pub touched: BTreeSet<String>,
    /// Those that came into another matter: their platforms hear how far it is.
    pub brought: BTreeSet<String>,
    /// Those whose record was given up, and is there again.
    pub recalled: BTreeSet<String>,
    /// A step came without its time: the work may have ended long before it was told.
    pub is_undated: bool,
    /// What is done by hand, and to which matter: the row of the ledger, if the desk is an officer's.
    pub decided: Option<(&'static str, String)>,
}

pub(super) fn matter(row: &Row) -> Option<Matter> {
    serde_json::from_str(row.str(0)).ok()
}

/// Matters by id; those that are not there are left out.
pub(super) async fn find(store: &Store, ids: &[&str]) -> Result<Vec<Matter>, Error> {
    let rows = Arg::rows(ids);
    let sql = "SELECT m.body FROM {rows} JOIN service_matter m ON m.id = value ->> 0";
    Ok(store.read(sql, &[rows]).await?.iter().filter_map(matter).collect())
}

impl<'a> Work<'a> {
    /// Some matters with their requests.
    pub async fn of(desk: &'a Desk, ids: &[&str]) -> Result<Self, Error> {
        Self::with(desk, find(&desk.store, ids).await?, Vec::new()).await
    }

    /// Requests, and every matter that they may be about.
    pub async fn about(desk: &'a Desk, requests: Vec<Request>) -> Result<Self, Error> {
        let crowds = Crowds::among(&desk.store, &requests).await?;
        let rows = Arg::rows(requests.iter().map(|one| {
            let person = if crowds.has(&one.person, &one.item) { "" } else { &one.person };
            (&one.matter, person, &one.item, one.first_at, &one.origin_no, &one.request_no)
        }));
        let matters = desk.store.read(ABOUT, &[rows]).await?.iter().filter_map(matter).collect();
        Ok(Self { crowds, ..Self::with(desk, matters, requests).await? })
    }

    async fn with(desk: &'a Desk, matters: Vec<Matter>, fresh: Vec<Request>) -> Result<Self, Error> {
        let ids: Vec<&str> = matters.iter().map(|matter| matter.id.as_str()).collect();
        let mut requests: BTreeMap<String, Request> =
            request::of_matters(&desk.store, &ids).await?.into_iter().map(|one| (one.object_id.clone(), one)).collect();
        let heard = fresh.iter().map(|one| (one.object_id.clone(), one.matter.clone())).collect();
        requests.extend(fresh.into_iter().map(|one| (one.object_id.clone(), one)));
        let matters: BTreeMap<String, Matter> = matters.into_iter().map(|one| (one.id.clone(), one)).collect();
        let (crowds, touched, brought, recalled) = Default::default();
        Ok(Self {
            desk,
            before: matters.clone(),
            matters,
            requests,
            crowds,
            heard,
            touched,
            brought,
            recalled,
            is_undated: false,
            decided: None,
        })
    }

    /// The requests of one matter, the oldest first.
    pub fn requests_of(&self, matter: &str) -> Vec<&Request> {
        let mut of: Vec<&Request> = self.requests.values().filter(|one| one.matter == matter).collect();
        of.sort_by_key(|one| (one.first_at, &one.object_id));
        of
    }

    /// When the oldest request of a matter was asked: later than `opened_at` if it was submitted anew.
    pub fn asked_at(&self, matter: &Matter) -> i64 {
        self.requests_of(&matter.id).first().map_or(matter.opened_at, |one| one.first_at)
    }

    /// The claims that begin so. One that is given up here is not free yet: the store holds each row against the others as they are at
    /// that moment.
    pub fn claims(&self, beginning: &str) -> HashSet<&str> {
        let all = self.matters.values().chain(self.before.values()).map(|one| one.claim.as_str());
        all.filter(|claim| claim.starts_with(beginning)).collect()
    }

    /// The platform of a request: its partner file, or the system where it has none.
    pub fn platform(&self, request: &Request) -> String {
        let partner = partners::platform(&self.desk.agreements, &request.system, &request.request_no);
        partner.map_or_else(|| request.system.clone(), |partner| partner.slug.clone())
    }

    /// Moves the requests of one matter into another; the first is that other one from now on.
    pub fn join(&mut self, from: &str, into: &str, link: &str, by: &str) {
        let moved: Vec<_> = self.requests_of(from).iter().map(|one| (one.object_id.clone(), one.link == HAND)).collect();
        for (id, is_decided) in moved {
            self.bring(&id, into, if is_decided { HAND } else { link }, by);
        }
        if let Some(matter) = self.matters.get_mut(from) {
            into.clone_into(&mut matter.joined);
            matter.partner.clear();
            matter.enter("join", JOINED, by, clock::millis(), String::new());
        }
    }

    /// Lets a request stand as one of its versions, in the matter in which it is, and with the time at which it asked for that.
    pub fn turn_to(&mut self, version: Request) {
        let Some(request) = self.requests.get_mut(&version.object_id) else { return };
        *request = Request { matter: request.matter.clone(), link: request.link.clone(), first_at: request.first_at, ..version };
    }

    /// Puts a request into a matter.
    pub fn bring(&mut self, request: &str, into: &str, link: &str, by: &str) {
        let Some(request) = self.requests.get_mut(request) else { return };
        (request.matter, request.link) = (into.to_owned(), link.to_owned());
        let at = request.first_at;
        self.touched.insert(request.object_id.clone());
        self.brought.insert(request.object_id.clone());
        if let Some(matter) = self.matters.get_mut(into) {
            matter.opened_at = matter.opened_at.min(at);
            matter.note("link", by, clock::millis(), String::new());
        }
    }
}
