//! Resolves reconciliation differences: the institution explains a difference, and the county rules on it.

use serde::Serialize;
use serde_json::json;

use super::{Error, NO_DIFFERENCE, Settlement, SettlementService, reverse, yuan};
use crate::repository::{
    clearing::{self, StoredDifference},
    overview, settlements,
};
use errors::Fault;
use model::clock;

/// A settlement on which the hub and an institution disagree.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Difference {
    pub idem_key: String,
    pub institution: String,
    pub date: String,
    pub result: String,
    pub hub_aid: String,
    pub site_aid: String,
    /// `open`, `disputed` once the institution has explained it, or `decided`.
    pub state: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub claim: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub decision: Option<String>,
}

/// The county's ruling on a difference.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ruling {
    /// The hub is right. Its settlement stays and counts as reconciled.
    Hub,
    /// The institution is right. The hub's settlement is reversed, and the institution settles again.
    Site,
}

/// Maximum number of differences in one listing.
pub const MAX_LISTED: i64 = 10_000;

impl SettlementService {
    /// Lists the settlements on which the hub and an institution's daily file disagree and that have no ruling yet, oldest
    /// first. `None` lists them for all institutions.
    ///
    /// # Errors
    /// The database failed.
    pub async fn differences(&self, institution: Option<&str>) -> Result<Vec<Difference>, Error> {
        let stored = clearing::undecided_differences(&self.store, institution, MAX_LISTED).await?;
        Ok(stored.into_iter().map(|one| self.difference(one)).collect())
    }

    /// Lists the undecided differences that the office of `division`, a code prefix, must rule on. An empty `date` selects all days.
    ///
    /// # Errors
    /// The database failed.
    pub async fn differences_of_division(&self, date: &str, division: &str) -> Result<Vec<Difference>, Error> {
        let stored = overview::differences(&self.store, date, division, MAX_LISTED).await?;
        Ok(stored.into_iter().map(|one| self.difference(one)).collect())
    }

    /// Stores an institution's explanation (`claim`) of why its daily file differs from the hub's settlement with this
    /// idempotency key, replacing any earlier explanation.
    ///
    /// # Errors
    /// The institution has no such open difference.
    pub async fn dispute(&self, institution: &str, idem_key: &str, claim: &str) -> Result<Difference, Error> {
        let claim = self.keys.seal(json!(claim).to_string().as_bytes());
        if !clearing::save_claim(&self.store, institution, idem_key, claim).await? {
            return Err(no_difference().into());
        }
        self.find_difference(idem_key).await
    }

    /// Stores the county's ruling on a settlement on which the hub and an institution disagree. A ruling for the hub marks the
    /// settlement as reconciled, and one for the institution reverses it. Repeating the same ruling is idempotent.
    ///
    /// # Errors
    /// The difference does not exist, or the settlement to reverse is already in a statement.
    pub async fn decide(&self, idem_key: &str, ruling: Ruling, reason: &str) -> Result<Difference, Error> {
        let institution = self.find_difference(idem_key).await?.institution;
        let mut tx = self.begin_locked(&institution).await?;
        let before = self.difference(clearing::find_difference_in(&mut tx, idem_key).await?.ok_or_else(no_difference)?);
        if before.state == "closed" {
            return Err(no_difference().into());
        }
        let winner = if ruling == Ruling::Hub { "hub" } else { "site" };
        match before.decision.as_deref().filter(|_| before.state == "decided") {
            Some(decision) if decision.starts_with(winner) => return Ok(before),
            Some(_) if ruling == Ruling::Hub => {
                return Err(no_difference().hint("the ruling was for the institution, which must settle again").into());
            }
            _ => {}
        }
        // For `SITE_ONLY`, a settlement that arrived under this key later was never compared.
        let was_compared = before.result != "SITE_ONLY";
        // A reversal entry cannot be reversed. If the institution does not know of the reversal, it settles the visit again.
        let is_active =
            |line: &Settlement| line.reverses.is_empty() && matches!(line.status.as_str(), "SETTLED" | "RECONCILED" | "CLEARED");
        let line = settlements::by_key_in(&mut tx, idem_key).await?.map(Settlement::existing);
        // Do not log the key, because it contains the institution's number for the patient's visit.
        let of = match &line {
            Some(line) if was_compared => line.settle_no.clone(),
            _ => format!("{institution} {}", before.date),
        };
        if let Some(line) = line.filter(|line| ruling == Ruling::Site && was_compared && is_active(line)) {
            self.reverse_in(&mut tx, &line.settle_no, reason, reverse::ReversalAuthority::County, clock::today()).await?;
        }
        if ruling == Ruling::Hub && was_compared {
            settlements::mark_matched(&mut tx, idem_key).await?;
        }
        let decision = self.keys.seal(json!(format!("{winner}: {reason}")).to_string().as_bytes());
        clearing::save_decision(&mut tx, idem_key, decision).await?;
        self.audit_decision(&mut tx, &format!("difference-{winner}"), &of).await?;
        tx.commit().await?;
        self.find_difference(idem_key).await
    }

    async fn find_difference(&self, idem_key: &str) -> Result<Difference, Error> {
        Ok(self.difference(clearing::find_difference(&self.store, idem_key).await?.ok_or_else(no_difference)?))
    }

    fn difference(&self, stored: StoredDifference) -> Difference {
        let decrypt = |encrypted: &str| serde_json::from_slice(&self.keys.open(encrypted)?).ok();
        Difference {
            idem_key: stored.idem_key,
            institution: stored.institution,
            date: stored.settled_on,
            result: stored.result,
            hub_aid: format!("{:.2}", yuan(stored.hub_aid)),
            site_aid: format!("{:.2}", yuan(stored.site_aid)),
            state: stored.state,
            claim: decrypt(&stored.claim),
            decision: decrypt(&stored.decision),
        }
    }
}

fn no_difference() -> Fault {
    Fault::new(NO_DIFFERENCE, "no open difference has this key").at_pointer("/idem_key")
}
