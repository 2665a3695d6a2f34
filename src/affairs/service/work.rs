//! [`Work`]: some matters with their requests, changed in memory and written as one transaction with all that follows.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;

use super::{
    Desk, SYSTEM, due,
    link::HAND,
    matter::{JOINED, Matter},
    partners,
    request::{self, Request},
    tell::{self, Telling},
};
use base::clock;
use store::{
    Arg, Cells, Error, Row, Rows, Store, Tx,
    facts::alert::{self, Alert},
};

/// The rule that an overdue matter breaks.
pub(super) const OVERDUE: &str = "service-overdue";

/// Matters that a request may be about: its own, open ones of the same person and item and those that ended after it, and
/// those of requests that state its number or whose number it states.
const ABOUT: &str = "SELECT m.body FROM {rows} JOIN service_matter m ON m.id = value ->> 0 \
     UNION SELECT m.body FROM {rows} JOIN service_matter m ON m.person = value ->> 1 AND m.item = value ->> 2 \
     AND (m.ended_at = 0 OR m.ended_at >= CAST(value ->> 3 AS BIGINT)) \
     UNION SELECT m.body FROM {rows} JOIN service_request r ON r.request_no = value ->> 4 AND r.request_no <> '' \
     JOIN service_matter m ON m.id = r.matter \
     UNION SELECT m.body FROM {rows} JOIN service_request r ON r.origin_no = value ->> 5 AND r.origin_no <> '' \
     JOIN service_matter m ON m.id = r.matter";

const SAVE: &str = "INSERT INTO service_matter (id, version, item, dept, division, person, system, state, partner, claim, opened_at, \
     ended_at, yellow_on, due_on, escalated_at, score, auto, body) \
     SELECT value ->> 0, CAST(value ->> 1 AS BIGINT), value ->> 2, value ->> 3, value ->> 4, \
     value ->> 5, value ->> 6, value ->> 7, value ->> 8, value ->> 9, \
     CAST(value ->> 10 AS BIGINT), CAST(value ->> 11 AS BIGINT), value ->> 12, value ->> 13, \
     CAST(value ->> 14 AS BIGINT), CAST(value ->> 15 AS BIGINT), CAST(value ->> 16 AS BIGINT), \
     value ->> 17 FROM {rows} WHERE true \
     ON CONFLICT (id) DO UPDATE SET version = excluded.version, item = excluded.item, dept = excluded.dept, division = excluded.division, \
     person = excluded.person, system = excluded.system, state = excluded.state, partner = excluded.partner, claim = excluded.claim, \
     opened_at = excluded.opened_at, ended_at = excluded.ended_at, yellow_on = excluded.yellow_on, due_on = excluded.due_on, \
     escalated_at = excluded.escalated_at, score = excluded.score, auto = excluded.auto, body = excluded.body \
     WHERE service_matter.version = excluded.version - 1";

const PLACE: &str =
    "UPDATE service_request SET matter = value ->> 1, link = value ->> 2 FROM {rows} WHERE object_id = value ->> 0";
/// Something newer may have been said of a request since it was read: then it stays news. A deletion changes only the status.
/// It was read before its matters, so their versions do not tell whether another process has placed it in between.
const HEARD: &str = "UPDATE service_request SET matter = value ->> 1, link = value ->> 2, \
     news = CASE WHEN event_id = value ->> 3 AND status = value ->> 4 THEN 0 ELSE news END FROM {rows} \
     WHERE object_id = value ->> 0 AND news + 0 = 1 AND matter = value ->> 5";
/// What names the applicant is given up when the matter is over, unless news may need it. `+ 0`: not by the index of news.
const FORGET: &str =
    "UPDATE service_request SET named = 0, record = '' FROM {rows} WHERE object_id = value ->> 0 AND news + 0 = 0";

pub(super) struct Work<'a> {
    pub desk: &'a Desk,
    pub matters: BTreeMap<String, Matter>,
    before: BTreeMap<String, Matter>,
    pub requests: BTreeMap<String, Request>,
    /// Requests whose news is worked on, each with the matter in which it was when it was read.
    heard: BTreeMap<String, String>,
    /// Those whose matter or link has changed.
    pub touched: BTreeSet<String>,
    /// Those that came into another matter: their platforms hear how far it is.
    pub brought: BTreeSet<String>,
}

/// The columns of a matter, and the matter itself as one text.
fn row(one: &Matter) -> impl Cells {
    (
        (&one.id, one.version, &one.item, &one.dept, &one.division, &one.person),
        (&one.system, &one.state, &one.partner, &one.claim, one.opened_at, one.ended_at),
        (&one.yellow_on, &one.due_on, one.escalated_at, one.score, one.auto, serde_json::to_string(one).unwrap_or_default()),
    )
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
        let rows = Arg::rows(
            requests.iter().map(|one| (&one.matter, &one.person, &one.item, one.first_at, &one.origin_no, &one.request_no)),
        );
        let matters = desk.store.read(ABOUT, &[rows]).await?.iter().filter_map(matter).collect();
        Self::with(desk, matters, requests).await
    }

    async fn with(desk: &'a Desk, matters: Vec<Matter>, fresh: Vec<Request>) -> Result<Self, Error> {
        let ids: Vec<&str> = matters.iter().map(|matter| matter.id.as_str()).collect();
        let mut requests: BTreeMap<String, Request> =
            request::of_matters(&desk.store, &ids).await?.into_iter().map(|one| (one.object_id.clone(), one)).collect();
        let heard = fresh.iter().map(|one| (one.object_id.clone(), one.matter.clone())).collect();
        requests.extend(fresh.into_iter().map(|one| (one.object_id.clone(), one)));
        let matters: BTreeMap<String, Matter> = matters.into_iter().map(|one| (one.id.clone(), one)).collect();
        let (touched, brought) = Default::default();
        Ok(Self { desk, before: matters.clone(), matters, requests, heard, touched, brought })
    }

    /// The requests of one matter, the oldest first.
    pub fn requests_of(&self, matter: &str) -> Vec<&Request> {
        let mut of: Vec<&Request> = self.requests.values().filter(|one| one.matter == matter).collect();
        of.sort_by_key(|one| (one.first_at, &one.object_id));
        of
    }

    /// One that is given up here is not free yet: the store holds each row against the others as they are at that moment.
    pub fn is_claimed(&self, claim: &str) -> bool {
        self.matters.values().chain(self.before.values()).any(|one| one.claim == claim)
    }

    /// The platform of a request: its partner file, or the system where it has none.
    pub fn platform(&self, request: &Request) -> String {
        let partner = partners::platform(&self.desk.agreements, &request.system, &request.request_no);
        partner.map_or_else(|| request.system.clone(), |partner| partner.slug.clone())
    }

    /// Item -> department, for every matter that is accepted and has one that has not got it yet.
    fn dispatch(&mut self) {
        let (agreements, today) = (&self.desk.agreements, clock::today());
        for matter in self.matters.values_mut() {
            let waits = matter.state == "ACCEPTED" || matter.state == "DISPATCHED" && matter.partner.is_empty();
            if !waits || matter.dept.is_empty() {
                continue;
            }
            let partner = partners::department(agreements, &matter.dept, &matter.division, today);
            matter.partner = partner.map(|partner| partner.slug.clone()).unwrap_or_default();
            if matter.state == "ACCEPTED" {
                matter.enter("dispatch", "DISPATCHED", SYSTEM, clock::millis(), String::new());
            }
        }
    }

    /// Writes what has changed, and what is to be told of it.
    ///
    /// # Errors
    /// The store fails, or another process has changed one of the matters or requests meanwhile: nothing is written then.
    pub async fn save(mut self) -> Result<(), Error> {
        self.dispatch();
        let mut changed: Vec<Matter> = Vec::new();
        for (id, matter) in &mut self.matters {
            if self.before.get(id) != Some(&*matter) {
                matter.version += 1;
                changed.push(matter.clone());
            }
        }
        let mut tellings: Vec<Telling> = Vec::new();
        for matter in &changed {
            tellings.extend(tell::of(&self, self.before.get(&matter.id), matter)?);
        }
        let mut tx = self.desk.store.begin().await?;
        if !changed.is_empty() {
            let rows = Arg::rows(changed.iter().map(row));
            if tx.execute(SAVE, &[rows]).await? != changed.len() as u64 {
                return Err(Error::Taken("another process has changed a matter".to_owned()));
            }
        }
        self.place(&mut tx, &changed).await?;
        tell::note(&mut tx, &self.desk.keys, &tellings).await?;
        self.alerts(&mut tx, &changed).await?;
        tx.commit().await
    }

    async fn place(&self, tx: &mut Tx, changed: &[Matter]) -> Result<(), Error> {
        let over = |id: &str| {
            self.matters.get(id).is_some_and(|one| matches!(one.state.as_str(), "EVALUATED" | "NOT_ACCEPTED" | "WITHDRAWN"))
        };
        let ended: BTreeSet<&str> = changed.iter().map(|one| one.id.as_str()).filter(|id| over(id)).collect();
        let (mut heard, mut placed, mut forgotten) = (Rows::default(), Rows::default(), Rows::default());
        for (id, one) in &self.requests {
            if let Some(was_in) = self.heard.get(id) {
                heard.push((id, &one.matter, &one.link, &one.event_id, &one.status, was_in));
            } else if self.touched.contains(id) {
                placed.push((id, &one.matter, &one.link));
            } else if !ended.contains(one.matter.as_str()) {
                continue;
            }
            if over(&one.matter) {
                forgotten.push(id);
            }
        }
        if !heard.is_empty() && tx.execute(HEARD, &[heard.into()]).await? != self.heard.len() as u64 {
            return Err(Error::Taken("another process has placed a request".to_owned()));
        }
        for (sql, rows) in [(PLACE, placed), (FORGET, forgotten)] {
            if !rows.is_empty() {
                tx.execute(sql, &[rows.into()]).await?;
            }
        }
        Ok(())
    }

    /// A matter whose time is over is the subdistrict's until it ends, or turns out to have been suspended in time.
    async fn alerts(&self, tx: &mut Tx, changed: &[Matter]) -> Result<(), Error> {
        let is_late = |one: &Matter| one.escalated_at > 0;
        let concerned = changed.iter().filter(|one| is_late(one) || self.before.get(&one.id).is_some_and(is_late));
        let (open, over): (Vec<&Matter>, Vec<&Matter>) = concerned.partition(|one| one.is_open() && is_late(one));
        let alerts: Vec<Alert> = open.into_iter().map(|matter| self.alert(matter)).collect();
        alert::file(tx, &alerts).await?;
        let gone: Vec<String> = over.iter().map(|one| alert::id_of(OVERDUE, &one.id)).collect();
        alert::gone(tx, &gone).await
    }

    fn alert(&self, matter: &Matter) -> Alert {
        let request = self.requests_of(&matter.id).first().copied().cloned().unwrap_or_default();
        Alert {
            id: alert::id_of(OVERDUE, &matter.id),
            rule: OVERDUE.to_owned(),
            severity: "medium".to_owned(),
            owner: matter.subdistrict(),
            state: "open".to_owned(),
            person_key: matter.person.clone(),
            dataset: "service-request".to_owned(),
            system: SYSTEM.to_owned(),
            subject: matter.id.clone(),
            division: matter.division.clone(),
            object_id: matter.id.clone(),
            event_id: request.event_id,
            evidence: json!({ "matter": matter.id, "department": matter.dept, "due_on": matter.due_on,
                "workdays_over": due::stood_still(due::day_of(&matter.due_on), clock::today()) }),
            amount: 0,
            at: 0,
            reason: String::new(),
        }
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
