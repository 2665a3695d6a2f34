//! Saves a [`UnitOfWork`] in one transaction: matters, request links, outbox notifications and alerts.

use std::collections::BTreeSet;

use serde_json::json;

use super::{UnitOfWork, notifications};
use crate::{
    SYSTEM, deadlines,
    matter::Matter,
    outbox::{self, OutboxEntry},
    partners,
    repository::{
        matters,
        requests::{self, RequestChanges},
    },
};
use db::{Error, Tx};
use ledger::actor::Actor;
use model::clock;
use versions::facts::alert::{self, Alert};

/// The name of the alert rule for overdue service requests.
const OVERDUE: &str = "service-overdue";

impl UnitOfWork<'_> {
    /// Assigns each accepted service request that has no partner yet to the partner of its department, if there is one, and
    /// changes `ACCEPTED` to `DISPATCHED`.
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

    /// Recomputes the hash of the applicant's name and ID number, which detects corrections, for open service requests whose
    /// platform requests have changed or moved.
    fn update_applicant_hashes(&mut self) -> Result<(), Error> {
        let requests = self.processing.keys().chain(&self.relinked).filter_map(|id| self.requests.get(id));
        let concerned: BTreeSet<String> = requests.map(|one| one.matter.clone()).collect();
        for id in concerned {
            let Some(matter) = self.matters.get(&id).filter(|matter| matter.is_open()) else { continue };
            let applicant = notifications::applicant_hash(self, matter)?;
            self.matters.entry(id).and_modify(|matter| matter.applicant = applicant);
        }
        Ok(())
    }

    /// Dispatches accepted service requests, then saves all changed service requests and platform requests with their outbox
    /// notifications and overdue alerts in one transaction.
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
            notifications.extend(notifications::entries_for_change(&self, self.before.get(&matter.id), matter, restored)?);
        }
        let mut tx = self.services.store.begin().await?;
        if !changed.is_empty() && !matters::save(&mut tx, &self.services.keys, &changed).await? {
            return Err(Error::Conflict("another process has changed the service request".to_owned()));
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
        let (mut processed, mut changes) = (Vec::new(), RequestChanges::default());
        for (id, one) in &self.requests {
            if let Some(previous_matter) = self.processing.get(id) {
                processed.push((one, previous_matter.as_str()));
            } else if self.relinked.contains(id) {
                changes.relinked.push(one);
            } else if !ended.contains(one.matter.as_str()) {
                continue;
            }
            if has_ended(&one.matter) {
                changes.erased.push(id);
            }
        }
        if !processed.is_empty() && requests::mark_processed(tx, &processed).await? != self.processing.len() as u64 {
            return Err(Error::Conflict("another process has already linked the request".to_owned()));
        }
        changes.restored = self.restored_applicants.iter().filter_map(|id| self.requests.get(id)).collect();
        changes.reprocessed = self.scored_requests(changed);
        requests::apply_changes(tx, &changes).await
    }

    /// Returns the ids of platform requests that must be processed again to apply the citizen's score. Their score arrived
    /// while the service request was still open, and that service request, one of `changed`, has only now become completed or
    /// rejected.
    fn scored_requests(&self, changed: &[Matter]) -> Vec<&str> {
        let was_open = |one: &&Matter| self.before.get(&one.id).is_some_and(Matter::is_open);
        let mut scored = Vec::new();
        for matter in changed.iter().filter(was_open).filter(|one| matches!(one.state.as_str(), "COMPLETED" | "REJECTED")) {
            for one in self.requests_of(&matter.id) {
                if one.status == "EVALUATED" && one.score > 0 && (self.is_undated || one.reported_at >= matter.ended_at) {
                    scored.push(one.object_id.as_str());
                }
            }
        }
        scored
    }

    /// Raises an alert for the subdistrict for each overdue service request among `changed`. Clears the alert when the request
    /// ends or turns out to have been suspended in time.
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
