//! Saves a [`UnitOfWork`] in one transaction: matters, request links, outbox notifications and alerts.

use std::collections::BTreeSet;

use serde_json::json;

use super::UnitOfWork;
use crate::{
    SYSTEM, deadlines,
    matter::Matter,
    outbox::{self, OutboxEntry},
    partners,
};
use control::reseal::reencrypt_text;
use db::{Arg, Cells, Error, Rows, Tx};
use ledger::actor::Actor;
use model::clock;
use settings::keys::Keys;
use versions::facts::alert::{self, Alert};

/// The name of the alert rule for overdue matters.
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

const UPDATE_LINKS: &str =
    "UPDATE service_request SET matter = value ->> 1, link = value ->> 2 FROM {rows} WHERE object_id = value ->> 0";
/// Marks requests as processed and stores their links.
/// - A request that has changed since it was loaded stays flagged. A deletion changes only the status, so that is compared
///   too.
/// - The old matter ID is compared, because requests are loaded before matters, and matter versions do not reveal that
///   another process linked the request in between.
/// - Processed versions are removed from the status log, except the last. If they are already gone, another process has
///   handled them.
/// - `COALESCE` forces a lookup by primary key, because all new requests have the same flag and no matter.
const MARK_PROCESSED: &str = "UPDATE service_request SET matter = value ->> 1, link = value ->> 2, \
     first_at = CAST(value ->> 7 AS BIGINT), \
     news = CASE WHEN event_id = value ->> 3 AND status = value ->> 4 THEN 0 ELSE news END, \
     words = substr(words, length(value ->> 6) + 1) FROM {rows} WHERE object_id = value ->> 0 \
     AND COALESCE(news = 1 AND matter = value ->> 5 AND substr(words, 1, length(value ->> 6)) = value ->> 6, FALSE)";
/// Erases the applicant data of a finished matter's requests, unless an unprocessed change may need it. `+ 0` avoids the
/// index on `news`.
const ERASE_APPLICANTS: &str =
    "UPDATE service_request SET named = 0, record = '' FROM {rows} WHERE object_id = value ->> 0 AND news + 0 = 0";
/// Restores erased applicant data, unless a newer version has supplied a name since.
const RESTORE_APPLICANTS: &str =
    "UPDATE service_request SET named = 1, record = value ->> 1 FROM {rows} WHERE object_id = value ->> 0 AND named + 0 = 0";
/// Flags requests for reprocessing. A score may arrive before the completion that it rates, and must be applied once that is
/// known.
const REPROCESS_SCORED: &str = "UPDATE service_request SET news = 1 FROM {rows} WHERE object_id = value ->> 0";

/// Returns a matter's columns and its JSON body. Encrypted fields are re-encrypted, because key rotation does not change the
/// version, and a matter loaded before a rotation must not write back old ciphertext.
fn row(keys: &Keys, one: &Matter) -> impl Cells {
    let body = serde_json::to_string(one).unwrap_or_default();
    let body = reencrypt_text(keys, &body, &[]).unwrap_or(body);
    (
        (&one.id, one.version, &one.item, &one.dept, &one.division, &one.person),
        (&one.system, &one.state, &one.partner, &one.claim, one.opened_at, one.ended_at),
        (&one.yellow_on, &one.due_on, one.escalated_at, one.score, one.auto, body),
    )
}

impl UnitOfWork<'_> {
    /// Assigns each accepted matter that has no partner yet to its department's partner.
    fn dispatch(&mut self) {
        let (agreements, today) = (&self.services.agreements, clock::today());
        for matter in self.matters.values_mut() {
            // A platform may report progress before the hub has processed the acceptance.
            let is_under_way = matter.state == "DISPATCHED" || matter.is_open() && matter.worker == "platform";
            let needs_dispatch = matter.state == "ACCEPTED" || is_under_way && matter.partner.is_empty();
            if !needs_dispatch || matter.dept.is_empty() {
                continue;
            }
            let partner = partners::department(agreements, &matter.dept, &matter.division, today);
            matter.partner = partner.map(|partner| partner.slug.clone()).unwrap_or_default();
            if matter.state == "ACCEPTED" {
                matter.enter("dispatch", "DISPATCHED", SYSTEM, clock::millis(), String::new());
            }
        }
    }

    /// Recomputes the applicant hash of open matters whose requests have changed or moved.
    fn update_applicant_hashes(&mut self) -> Result<(), Error> {
        let requests = self.processing.keys().chain(&self.relinked).filter_map(|id| self.requests.get(id));
        let concerned: BTreeSet<String> = requests.map(|one| one.matter.clone()).collect();
        for id in concerned {
            let Some(matter) = self.matters.get(&id).filter(|matter| matter.is_open()) else { continue };
            let applicant = outbox::applicant_hash(self, matter)?;
            self.matters.entry(id).and_modify(|matter| matter.applicant = applicant);
        }
        Ok(())
    }

    /// Saves the changes and their outbox notifications.
    ///
    /// # Errors
    /// The database failed, or another process has changed one of the matters or requests. Nothing is written then.
    pub async fn save(mut self) -> Result<(), Error> {
        self.dispatch();
        self.update_applicant_hashes()?;
        let mut changed: Vec<Matter> = Vec::new();
        for (id, matter) in &mut self.matters {
            if self.before.get(id) != Some(&*matter) {
                matter.version += 1;
                changed.push(matter.clone());
            }
        }
        let restored = if changed.is_empty() { 0 } else { db::restored::last(&self.services.store).await?.unwrap_or_default() };
        let mut notifications: Vec<OutboxEntry> = Vec::new();
        for matter in &changed {
            notifications.extend(outbox::entries_for_change(&self, self.before.get(&matter.id), matter, restored)?);
        }
        let mut tx = self.services.store.begin().await?;
        if !changed.is_empty() {
            let rows = Arg::rows(changed.iter().map(|one| row(&self.services.keys, one)));
            if tx.execute(SAVE, &[rows]).await? != changed.len() as u64 {
                return Err(Error::Conflict("another process has changed the service request".to_owned()));
            }
        }
        self.save_requests(&mut tx, &changed).await?;
        outbox::enqueue(&mut tx, &self.services.keys, &notifications).await?;
        self.alerts(&mut tx, &changed).await?;
        if let (Some(name), Some((decision, of))) = (&self.services.officer, &self.decided) {
            Box::pin(Actor::new(name, &self.services.keys).record_decision(
                &mut tx,
                "",
                json!({ "decision": decision, "of": of }),
            ))
            .await?;
        }
        tx.commit().await
    }

    async fn save_requests(&self, tx: &mut Tx, changed: &[Matter]) -> Result<(), Error> {
        let has_ended = |id: &str| {
            self.matters.get(id).is_some_and(|one| matches!(one.state.as_str(), "EVALUATED" | "NOT_ACCEPTED" | "WITHDRAWN"))
        };
        let ended: BTreeSet<&str> = changed.iter().map(|one| one.id.as_str()).filter(|id| has_ended(id)).collect();
        let (mut processed, mut relinked, mut erased) = (Rows::default(), Rows::default(), Rows::default());
        for (id, one) in &self.requests {
            if let Some(previous_matter) = self.processing.get(id) {
                processed.push((
                    (id, &one.matter, &one.link),
                    (&one.event_id, &one.status, previous_matter, one.earlier_status_log(), one.first_at),
                ));
            } else if self.relinked.contains(id) {
                relinked.push((id, &one.matter, &one.link));
            } else if !ended.contains(one.matter.as_str()) {
                continue;
            }
            if has_ended(&one.matter) {
                erased.push(id);
            }
        }
        if !processed.is_empty() && tx.execute(MARK_PROCESSED, &[processed.into()]).await? != self.processing.len() as u64 {
            return Err(Error::Conflict("another process has already linked the request".to_owned()));
        }
        let restored: Rows = self
            .restored_applicants
            .iter()
            .filter_map(|id| self.requests.get(id))
            .map(|one| (&one.object_id, &one.record))
            .collect();
        for (sql, rows) in [
            (UPDATE_LINKS, relinked),
            (RESTORE_APPLICANTS, restored),
            (ERASE_APPLICANTS, erased),
            (REPROCESS_SCORED, self.scored_requests(changed)),
        ] {
            if !rows.is_empty() {
                tx.execute(sql, &[rows.into()]).await?;
            }
        }
        Ok(())
    }

    /// Returns the requests whose score was given after an ending that is only being reported now.
    fn scored_requests(&self, changed: &[Matter]) -> Rows {
        let was_open = |one: &&Matter| self.before.get(&one.id).is_some_and(Matter::is_open);
        let mut scored = Rows::default();
        for matter in changed.iter().filter(was_open).filter(|one| matches!(one.state.as_str(), "COMPLETED" | "REJECTED")) {
            for one in self.requests_of(&matter.id) {
                if one.status == "EVALUATED" && one.score > 0 && (self.is_undated || one.reported_at >= matter.ended_at) {
                    scored.push(&one.object_id);
                }
            }
        }
        scored
    }

    /// Raises an alert for the subdistrict for each overdue matter. Clears it when the matter ends or turns out to have been
    /// suspended in time.
    async fn alerts(&self, tx: &mut Tx, changed: &[Matter]) -> Result<(), Error> {
        let is_late = |one: &Matter| one.escalated_at > 0;
        let concerned = changed.iter().filter(|one| is_late(one) || self.before.get(&one.id).is_some_and(is_late));
        let (open, resolved): (Vec<&Matter>, Vec<&Matter>) = concerned.partition(|one| one.is_open() && is_late(one));
        let alerts: Vec<Alert> = open.into_iter().map(|matter| self.alert(matter)).collect();
        alert::file(tx, &alerts).await?;
        let gone: Vec<String> = resolved.iter().map(|one| alert::id_of(OVERDUE, &one.id)).collect();
        alert::mark_gone(tx, &gone).await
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
                "workdays_over": deadlines::suspended_workdays(deadlines::day_of(&matter.due_on), clock::today()) }),
            amount: 0,
            at: 0,
            reason: String::new(),
        }
    }
}
