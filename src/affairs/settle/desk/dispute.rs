//! Differences of a reconciliation: the institution says why, the county says who is right.

use serde::Serialize;
use serde_json::json;

use super::{Desk, Error, NO_DIFFERENCE, Settlement, reverse, yuan};
use base::{clock, error::Fault};
use store::Row;

/// A difference between the desk and an institution.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Difference {
    pub idem_key: String,
    pub institution: String,
    pub date: String,
    pub result: String,
    pub hub_aid: String,
    pub site_aid: String,
    /// `open`, `disputed` when the institution has said why, `decided`.
    pub state: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub claim: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub decision: Option<String>,
}

/// Who was right about a difference.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Right {
    /// The line stands as the desk has it, and is reconciled.
    Hub,
    /// The desk's line is reversed; the institution settles again.
    Site,
}

/// Differences in one list, at most.
pub const LISTED: i64 = 10_000;

const COLUMNS: &str = "idem_key, institution, settled_on, result, hub_aid, site_aid, state, claim, decision";

/// The released version let the file of another day write `SITE_ONLY`, or that day, over the difference of a line of the desk.
const AS_COMPARED: &str = "UPDATE recon_line SET settled_on = s.settled_on, result = s.recon, hub_aid = s.aid, site_aid = 0 FROM settlement s \
     WHERE recon_line.idem_key = $1 AND recon_line.state IN ('open', 'disputed') AND s.idem_key = $1 AND s.recon = 'HUB_ONLY'";

impl Desk {
    /// Differences that nobody has decided, of one institution or of all; the oldest first.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn differences(&self, institution: Option<&str>) -> Result<Vec<Difference>, Error> {
        let sql = format!(
            "SELECT {COLUMNS} FROM recon_line WHERE state IN ('open', 'disputed') AND ($1 = '' OR institution = $1) \
             ORDER BY settled_on, idem_key LIMIT {LISTED}"
        );
        let rows = self.store.read(&sql, &[institution.unwrap_or_default().into()]).await?;
        Ok(rows.iter().map(|row| self.difference(row)).collect())
    }

    /// What the institution says about a difference of its own. A second word takes the place of the first.
    ///
    /// # Errors
    /// There is no such difference.
    pub async fn dispute(&self, institution: &str, idem_key: &str, claim: &str) -> Result<Difference, Error> {
        let sql = "UPDATE recon_line SET state = 'disputed', claim = $3, at = $4 WHERE idem_key = $1 AND institution = $2 \
                   AND state IN ('open', 'disputed')";
        let claim = self.keys.seal(json!(claim).to_string().as_bytes());
        let args = [idem_key.into(), institution.into(), claim.into(), clock::millis().into()];
        if self.store.write(sql, &args).await? == 0 {
            return Err(none().into());
        }
        self.find_difference(idem_key).await
    }

    /// Decides a difference, with a reason. The same decision again changes nothing.
    ///
    /// # Errors
    /// There is no such difference; what would have to be reversed stands in a statement.
    pub async fn decide(&self, idem_key: &str, right: Right, reason: &str) -> Result<Difference, Error> {
        let institution = self.find_difference(idem_key).await?.institution;
        let mut tx = self.turn(&institution).await?;
        tx.execute(AS_COMPARED, &[idem_key.into()]).await?;
        let before = self.only(&tx.read(&by_key(), &[idem_key.into()]).await?)?;
        if before.state == "closed" {
            return Err(none().into());
        }
        let who = if right == Right::Hub { "hub" } else { "site" };
        match before.decision.as_deref().filter(|_| before.state == "decided") {
            Some(decision) if decision.starts_with(who) => return Ok(before),
            Some(_) if right == Right::Hub => {
                return Err(none().hint("it was decided for the institution, which settles again").into());
            }
            _ => {}
        }
        // What the desk has got under this key since was not compared.
        let was_there = before.result != "SITE_ONLY";
        // A twin is not taken back: where the site knows of no reversal, it settles the visit again.
        let holds =
            |line: &Settlement| line.reverses.is_empty() && matches!(line.status.as_str(), "SETTLED" | "RECONCILED" | "CLEARED");
        let line = tx.read(&Settlement::by_key(), &[idem_key.into()]).await?.first().map(|row| Settlement::read(row, 0));
        // Not the key: it has the number by which the institution knows the patient's visit.
        let of = match &line {
            Some(line) if was_there => line.settle_no.clone(),
            _ => format!("{institution} {}", before.date),
        };
        if let Some(line) = line.filter(|line| right == Right::Site && was_there && holds(line)) {
            self.take_back_in(&mut tx, &line.settle_no, reason, reverse::Right::County, clock::today()).await?;
        }
        if right == Right::Hub && was_there {
            let sql = "UPDATE settlement SET recon = 'MATCH', status = CASE status WHEN 'SETTLED' THEN 'RECONCILED' ELSE status END \
                       WHERE idem_key = $1";
            tx.execute(sql, &[idem_key.into()]).await?;
        }
        let decision = self.keys.seal(json!(format!("{who}: {reason}")).to_string().as_bytes());
        let sql = "UPDATE recon_line SET state = 'decided', decision = $2, at = $3 WHERE idem_key = $1";
        tx.execute(sql, &[idem_key.into(), decision.into(), clock::millis().into()]).await?;
        self.decided(&mut tx, &format!("difference-{who}"), &of).await?;
        tx.commit().await?;
        self.find_difference(idem_key).await
    }

    async fn find_difference(&self, idem_key: &str) -> Result<Difference, Error> {
        self.only(&self.store.read(&by_key(), &[idem_key.into()]).await?)
    }

    fn only(&self, rows: &[Row]) -> Result<Difference, Error> {
        rows.first().map(|row| self.difference(row)).ok_or_else(|| none().into())
    }

    fn difference(&self, row: &Row) -> Difference {
        let words = |column: usize| {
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
            claim: words(7),
            decision: words(8),
        }
    }
}

fn by_key() -> String {
    format!("SELECT {COLUMNS} FROM recon_line WHERE idem_key = $1")
}

fn none() -> Fault {
    Fault::new(NO_DIFFERENCE, "there is no open difference under this key").at_pointer("/idem_key")
}
