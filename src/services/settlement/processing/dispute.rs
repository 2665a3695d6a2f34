//! Resolves reconciliation differences: the institution explains a difference, and the county rules on it.

use serde::Serialize;
use serde_json::json;

use super::{Error, NO_DIFFERENCE, Settlement, SettlementService, reverse, yuan};
use db::Row;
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

const COLUMNS: &str = "idem_key, institution, settled_on, result, hub_aid, site_aid, state, claim, decision";

/// Repairs a difference written by the released version, in which another day's file could overwrite its result with
/// `SITE_ONLY` or change its date.
const REPAIR_DIFFERENCE: &str = "UPDATE recon_line SET settled_on = s.settled_on, result = s.recon, hub_aid = s.aid, site_aid = 0 FROM settlement s \
     WHERE recon_line.idem_key = $1 AND recon_line.state IN ('open', 'disputed') AND s.idem_key = $1 AND s.recon = 'HUB_ONLY'";

impl SettlementService {
    /// Lists the undecided differences of one institution or of all, oldest first.
    ///
    /// # Errors
    /// The database failed.
    pub async fn differences(&self, institution: Option<&str>) -> Result<Vec<Difference>, Error> {
        let sql = format!(
            "SELECT {COLUMNS} FROM recon_line WHERE state IN ('open', 'disputed') AND ($1 = '' OR institution = $1) \
             ORDER BY settled_on, idem_key LIMIT {MAX_LISTED}"
        );
        let rows = self.store.read(&sql, &[institution.unwrap_or_default().into()]).await?;
        Ok(rows.iter().map(|row| self.difference(row)).collect())
    }

    /// Records an institution's explanation of one of its differences, replacing any earlier explanation.
    ///
    /// # Errors
    /// The institution has no such open difference.
    pub async fn dispute(&self, institution: &str, idem_key: &str, claim: &str) -> Result<Difference, Error> {
        let sql = "UPDATE recon_line SET state = 'disputed', claim = $3, at = $4 WHERE idem_key = $1 AND institution = $2 \
                   AND state IN ('open', 'disputed')";
        let claim = self.keys.seal(json!(claim).to_string().as_bytes());
        let args = [idem_key.into(), institution.into(), claim.into(), clock::millis().into()];
        if self.store.write(sql, &args).await? == 0 {
            return Err(no_difference().into());
        }
        self.find_difference(idem_key).await
    }

    /// Rules on a difference, with a reason. Repeating the same ruling is idempotent.
    ///
    /// # Errors
    /// The difference does not exist, or the settlement to reverse is already in a statement.
    pub async fn decide(&self, idem_key: &str, ruling: Ruling, reason: &str) -> Result<Difference, Error> {
        let institution = self.find_difference(idem_key).await?.institution;
        let mut tx = self.begin_locked(&institution).await?;
        tx.execute(REPAIR_DIFFERENCE, &[idem_key.into()]).await?;
        let before = self.only(&tx.read(&by_key(), &[idem_key.into()]).await?)?;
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
        let line = tx.read(&Settlement::by_key(), &[idem_key.into()]).await?.first().map(|row| Settlement::read(row, 0));
        // Do not log the key, because it contains the institution's number for the patient's visit.
        let of = match &line {
            Some(line) if was_compared => line.settle_no.clone(),
            _ => format!("{institution} {}", before.date),
        };
        if let Some(line) = line.filter(|line| ruling == Ruling::Site && was_compared && is_active(line)) {
            self.reverse_in(&mut tx, &line.settle_no, reason, reverse::ReversalAuthority::County, clock::today()).await?;
        }
        if ruling == Ruling::Hub && was_compared {
            let sql = "UPDATE settlement SET recon = 'MATCH', status = CASE status WHEN 'SETTLED' THEN 'RECONCILED' ELSE status END \
                       WHERE idem_key = $1";
            tx.execute(sql, &[idem_key.into()]).await?;
        }
        let decision = self.keys.seal(json!(format!("{winner}: {reason}")).to_string().as_bytes());
        let sql = "UPDATE recon_line SET state = 'decided', decision = $2, at = $3 WHERE idem_key = $1";
        tx.execute(sql, &[idem_key.into(), decision.into(), clock::millis().into()]).await?;
        self.audit_decision(&mut tx, &format!("difference-{winner}"), &of).await?;
        tx.commit().await?;
        self.find_difference(idem_key).await
    }

    async fn find_difference(&self, idem_key: &str) -> Result<Difference, Error> {
        self.only(&self.store.read(&by_key(), &[idem_key.into()]).await?)
    }

    fn only(&self, rows: &[Row]) -> Result<Difference, Error> {
        rows.first().map(|row| self.difference(row)).ok_or_else(|| no_difference().into())
    }

    fn difference(&self, row: &Row) -> Difference {
        let decrypt = |column: usize| {
            let plain = self.keys.open(&row.text(column))?;
            serde_json::from_slice(&plain).ok()
        };
        Difference {
            idem_key: row.text(0),
            institution: row.text(1),
            date: row.text(2),
            result: row.text(3),
            hub_aid: format!("{:.2}", yuan(row.int(4))),
            site_aid: format!("{:.2}", yuan(row.int(5))),
            state: row.text(6),
            claim: decrypt(7),
            decision: decrypt(8),
        }
    }
}

fn by_key() -> String {
    format!("SELECT {COLUMNS} FROM recon_line WHERE idem_key = $1")
}

fn no_difference() -> Fault {
    Fault::new(NO_DIFFERENCE, "no open difference has this key").at_pointer("/idem_key")
}
