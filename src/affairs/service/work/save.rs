//! Writing [`Work`]: matters, the places of requests, tellings and alerts in one transaction.

use std::collections::BTreeSet;

use serde_json::json;

use super::Work;
use crate::service::{
    SYSTEM, due,
    matter::Matter,
    partners,
    telling::{self, Telling},
};
use base::{clock, config::keys::Keys};
use store::{
    Arg, Cells, Error, Rows, Tx,
    control::Actor,
    facts::alert::{self, Alert},
    reseal::sealed_anew,
};

/// The rule that an overdue matter breaks.
const OVERDUE: &str = "service-overdue";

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
/// Of the versions that were heard only the last stays among its words; if the others are gone, another process has heard them.
/// `COALESCE`: by its key alone, for all new requests have the same news and no matter.
const HEARD: &str = "UPDATE service_request SET matter = value ->> 1, link = value ->> 2, \
     first_at = CAST(value ->> 7 AS BIGINT), \
     news = CASE WHEN event_id = value ->> 3 AND status = value ->> 4 THEN 0 ELSE news END, \
     words = substr(words, length(value ->> 6) + 1) FROM {rows} WHERE object_id = value ->> 0 \
     AND COALESCE(news = 1 AND matter = value ->> 5 AND substr(words, 1, length(value ->> 6)) = value ->> 6, FALSE)";
/// What names the applicant is given up when the matter is over, unless news may need it. `+ 0`: not by the index of news.
const FORGET: &str =
    "UPDATE service_request SET named = 0, record = '' FROM {rows} WHERE object_id = value ->> 0 AND news + 0 = 0";
/// Unless a version has brought a name meanwhile.
const RECALL: &str =
    "UPDATE service_request SET named = 1, record = value ->> 1 FROM {rows} WHERE object_id = value ->> 0 AND named + 0 = 0";
/// A score may be told before the end that it judges: it is heard again when that is known.
const JUDGED: &str = "UPDATE service_request SET news = 1 FROM {rows} WHERE object_id = value ->> 0";

/// The columns of a matter, and the matter itself as one text. A change of keys leaves the version as it is: result and notes that
/// were read before it must not bring the old seals back.
fn row(keys: &Keys, one: &Matter) -> impl Cells {
    let body = serde_json::to_string(one).unwrap_or_default();
    let body = sealed_anew(keys, &body, &[]).unwrap_or(body);
    (
        (&one.id, one.version, &one.item, &one.dept, &one.division, &one.person),
        (&one.system, &one.state, &one.partner, &one.claim, one.opened_at, one.ended_at),
        (&one.yellow_on, &one.due_on, one.escalated_at, one.score, one.auto, body),
    )
}

impl Work<'_> {
    /// Item -> department, for every matter that is accepted and has one that has not got it yet.
    fn dispatch(&mut self) {
        let (agreements, today) = (&self.desk.agreements, clock::today());
        for matter in self.matters.values_mut() {
            // A platform may have said more before the hub has looked at its acceptance.
            let is_under_way = matter.state == "DISPATCHED" || matter.is_open() && matter.worker == "platform";
            let waits = matter.state == "ACCEPTED" || is_under_way && matter.partner.is_empty();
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

    /// Of the open matters whose requests have news, or have changed their place.
    fn note_applicants(&mut self) -> Result<(), Error> {
        let requests = self.heard.keys().chain(&self.touched).filter_map(|id| self.requests.get(id));
        let concerned: BTreeSet<String> = requests.map(|one| one.matter.clone()).collect();
        for id in concerned {
            let Some(matter) = self.matters.get(&id).filter(|matter| matter.is_open()) else { continue };
            let applicant = telling::applicant(self, matter)?;
            self.matters.entry(id).and_modify(|matter| matter.applicant = applicant);
        }
        Ok(())
    }

    /// Writes what has changed, and what is to be told of it.
    ///
    /// # Errors
    /// The store fails, or another process has changed one of the matters or requests meanwhile: nothing is written then.
    pub async fn save(mut self) -> Result<(), Error> {
        self.dispatch();
        self.note_applicants()?;
        let mut changed: Vec<Matter> = Vec::new();
        for (id, matter) in &mut self.matters {
            if self.before.get(id) != Some(&*matter) {
                matter.version += 1;
                changed.push(matter.clone());
            }
        }
        let restored = if changed.is_empty() { 0 } else { store::restored::last(&self.desk.store).await?.unwrap_or_default() };
        let mut tellings: Vec<Telling> = Vec::new();
        for matter in &changed {
            tellings.extend(telling::of(&self, self.before.get(&matter.id), matter, restored)?);
        }
        let mut tx = self.desk.store.begin().await?;
        if !changed.is_empty() {
            let rows = Arg::rows(changed.iter().map(|one| row(&self.desk.keys, one)));
            if tx.execute(SAVE, &[rows]).await? != changed.len() as u64 {
                return Err(Error::Taken("another process has changed a matter".to_owned()));
            }
        }
        self.place(&mut tx, &changed).await?;
        telling::note(&mut tx, &self.desk.keys, &tellings).await?;
        self.alerts(&mut tx, &changed).await?;
        if let (Some(name), Some((decision, of))) = (&self.desk.officer, &self.decided) {
            Box::pin(Actor::new(name, &self.desk.keys).decided(&mut tx, "", json!({ "decision": decision, "of": of }))).await?;
        }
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
                heard.push((
                    (id, &one.matter, &one.link),
                    (&one.event_id, &one.status, was_in, one.earlier_words(), one.first_at),
                ));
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
        let recalled: Rows =
            self.recalled.iter().filter_map(|id| self.requests.get(id)).map(|one| (&one.object_id, &one.record)).collect();
        for (sql, rows) in [(PLACE, placed), (RECALL, recalled), (FORGET, forgotten), (JUDGED, self.judged(changed))] {
            if !rows.is_empty() {
                tx.execute(sql, &[rows.into()]).await?;
            }
        }
        Ok(())
    }

    /// Requests with a score that was given after an end which is told only now.
    fn judged(&self, changed: &[Matter]) -> Rows {
        let was_open = |one: &&Matter| self.before.get(&one.id).is_some_and(Matter::is_open);
        let mut judged = Rows::default();
        for matter in changed.iter().filter(was_open).filter(|one| matches!(one.state.as_str(), "COMPLETED" | "REJECTED")) {
            for one in self.requests_of(&matter.id) {
                if one.status == "EVALUATED" && one.score > 0 && (self.is_undated || one.said_at >= matter.ended_at) {
                    judged.push(&one.object_id);
                }
            }
        }
        judged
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
}
