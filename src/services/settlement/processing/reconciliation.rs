//! Nightly reconciliation: compares the hub's settlements of one day with an institution's daily file.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{BAD_REQUEST, Error, SettlementService, fen, yuan};
use crate::{
    amount_value,
    repository::{
        clearing::{self, LineResult, RecordedDifference},
        settlements,
    },
};
use db::Tx;
use errors::Fault;
use model::{china::text::compact_upper, event::cloud_event::MAX_ATTRIBUTE_BYTES};

/// One settlement in an institution's daily file.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct SiteLine {
    #[serde(deserialize_with = "key")]
    pub idem_key: String,
    #[serde(deserialize_with = "amount")]
    pub aid_pay: i64,
    #[serde(deserialize_with = "status")]
    pub status: String,
}

/// Deserializes an idempotency key and trims it, as all other calls do, because fixed-width columns are padded.
fn key<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    Ok(String::deserialize(deserializer)?.trim().to_owned())
}

/// Deserializes a status, ignoring case, character width and whitespace.
fn status<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    Ok(compact_upper(&String::deserialize(deserializer)?, 32))
}

fn amount<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<i64, D::Error> {
    amount_value::amount(&Value::deserialize(deserializer)?, "", false)
        .map(fen)
        .map_err(|fault| serde::de::Error::custom(fault.message))
}

/// The result of comparing one settlement between the hub and the institution ("site").
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum Outcome {
    Match,
    HubOnly,
    SiteOnly,
    AmountDiff,
    StatusDiff,
}

impl Outcome {
    fn as_str(self) -> &'static str {
        match self {
            Self::Match => "MATCH",
            Self::HubOnly => "HUB_ONLY",
            Self::SiteOnly => "SITE_ONLY",
            Self::AmountDiff => "AMOUNT_DIFF",
            Self::StatusDiff => "STATUS_DIFF",
        }
    }
}

/// One party's aid in fen and status for a settlement, or `None` if that party does not have it.
type Side = Option<(i64, String)>;

/// The comparison result for one settlement.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct ComparedLine {
    pub idem_key: String,
    pub result: Outcome,
    pub hub_aid: String,
    pub site_aid: String,
}

/// The result of reconciling one day of an institution.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct ReconciliationReport {
    pub institution: String,
    pub date: String,
    /// Number of settlements at the hub. The day is reconciled if both sides' counts and sums agree and all lines match.
    pub hub_lines: usize,
    pub site_lines: usize,
    pub hub_aid: String,
    pub site_aid: String,
    pub results: BTreeMap<&'static str, usize>,
    /// The differences that have not been decided.
    pub differences: Vec<ComparedLine>,
}

impl SettlementService {
    /// Compares the hub's settlements of one day with the lines of the institution's daily file (`site`). Marks matches as
    /// reconciled and stores the differences. Running it again with a corrected file closes the resolved differences.
    ///
    /// # Errors
    /// The file has a duplicate key or a key that cannot belong to the institution, or the database failed.
    pub async fn reconcile(&self, institution: &str, date: &str, site: &[SiteLine]) -> Result<ReconciliationReport, Error> {
        let mut lines: BTreeMap<String, (Side, Side)> = BTreeMap::new();
        let own = format!("{institution}-");
        for line in site {
            if !line.idem_key.starts_with(&own) {
                let fault = Fault::new(BAD_REQUEST, "the daily file has a line of another institution").at_pointer("/idem_key");
                return Err(fault.expected("keys that begin with the institution's code").into());
            }
            // Real keys are much shorter, and PostgreSQL indexes reject very long values.
            if line.idem_key.len() > MAX_ATTRIBUTE_BYTES {
                let fault = Fault::new(BAD_REQUEST, "the daily file has a key that is too long").at_pointer("/idem_key");
                return Err(fault.expected(format!("at most {MAX_ATTRIBUTE_BYTES} bytes")).into());
            }
            let entry = lines.entry(line.idem_key.clone()).or_default();
            if entry.1.replace((line.aid_pay, line.status.clone())).is_some() {
                return Err(Fault::new(BAD_REQUEST, "the daily file has a duplicate line").at_pointer("/idem_key").into());
            }
        }
        let mut tx = self.begin_locked(institution).await?;
        for line in settlements::lines_to_reconcile(&mut tx, institution, date).await? {
            let (hub, site) = lines.entry(line.idem_key).or_default();
            // A pharmacy terminal may report the amount that it actually granted or reversed: the aid plus the county's loss.
            let given = line.aid + line.loss;
            let aid = if site.as_ref().is_some_and(|(reported, _)| *reported == given) { given } else { line.aid };
            *hub = Some((aid, line.status));
        }
        let stored = clearing::differences_of_day(&mut tx, institution, date).await?;
        let (decided, amounts) = (decided(&stored), decided_amounts(&stored));
        let compared: Vec<Compared> = lines.into_iter().map(|(key, (hub, site))| compare(key, hub, site, &amounts)).collect();
        let elsewhere = settled_on_other_days(&mut tx, &compared).await?;
        let is_decided =
            |line: &Compared| decided.contains(&difference_key(line)) || elsewhere.get(&line.0.idem_key) == Some(&true);
        let open: Vec<&Compared> = compared.iter().filter(|line| !is_decided(line)).collect();
        let own: Vec<&Compared> = open.iter().copied().filter(|line| !elsewhere.contains_key(&line.0.idem_key)).collect();
        store_results(&mut tx, institution, date, &own).await?;
        self.audit_decision(&mut tx, "settle-reconcile", &format!("{institution} {date}")).await?;
        tx.commit().await?;
        let mut report = report(institution, date, &compared);
        report.differences = open.into_iter().filter(|line| line.0.result != Outcome::Match).map(|line| line.0.clone()).collect();
        Ok(report)
    }
}

/// Returns the reconciliation differences that the county has ruled on, each as idempotency key, kind of difference, and the
/// hub's and the institution's aid in fen. A ruling holds as long as kind and amounts stay the same.
fn decided(stored: &[RecordedDifference]) -> BTreeSet<(String, String, i64, i64)> {
    let decided = stored.iter().filter(|one| one.is_decided);
    let line = |one: &RecordedDifference, result: &str| (one.idem_key.clone(), result.to_owned(), one.hub_aid, one.site_aid);
    let amounts = decided.clone().filter(|one| is_of_status(one)).map(|one| line(one, Outcome::AmountDiff.as_str()));
    decided.map(|one| line(one, &one.result)).chain(amounts).collect()
}

/// Returns, by idempotency key, the hub's and the institution's aid in fen for settlements whose amounts differ and have
/// already been ruled on by the county.
fn decided_amounts(stored: &[RecordedDifference]) -> BTreeMap<String, (i64, i64)> {
    let is_decided = |one: &RecordedDifference| is_of_status(one) || one.is_decided && one.result == Outcome::AmountDiff.as_str();
    let differing = stored.iter().filter(|one| one.hub_aid != one.site_aid && is_decided(one));
    differing.map(|one| (one.idem_key.clone(), (one.hub_aid, one.site_aid))).collect()
}

/// Returns whether a stored reconciliation difference concerns the settlement's status rather than its amount. That implies
/// that the amounts agree or have been ruled on.
fn is_of_status(stored: &RecordedDifference) -> bool {
    stored.result == Outcome::StatusDiff.as_str()
}

/// Finds the lines that appear only in the institution's daily file, but that the hub has on another day or as adjustments.
/// Returns a map from idempotency key to whether the county has ruled on a difference about that settlement. Such differences
/// are stored under the hub's date.
async fn settled_on_other_days(tx: &mut Tx, compared: &[Compared]) -> Result<BTreeMap<String, bool>, Error> {
    let keys = compared.iter().filter(|(line, ..)| line.result == Outcome::SiteOnly).map(|(line, ..)| line.idem_key.as_str());
    let keys: Vec<&str> = keys.collect();
    Ok(clearing::decided_by_settled_key(tx, &keys).await?)
}

async fn store_results(tx: &mut Tx, institution: &str, date: &str, compared: &[&Compared]) -> Result<(), Error> {
    let lines: Vec<_> = compared
        .iter()
        .map(|(line, hub, site)| LineResult {
            idem_key: &line.idem_key,
            result: line.result.as_str(),
            hub_aid: *hub,
            site_aid: *site,
        })
        .collect();
    Ok(clearing::save_line_results(tx, institution, date, &lines).await?)
}

/// A compared line with the hub's and the institution's amounts in fen.
type Compared = (ComparedLine, i64, i64);

fn difference_key((line, hub, site): &Compared) -> (String, String, i64, i64) {
    (line.idem_key.clone(), line.result.as_str().to_owned(), *hub, *site)
}

/// Returns whether a settlement's status at the hub agrees with the status that the institution (`site`) reports. The
/// institution's `SETTLED` also matches the hub's `RECONCILED` and `CLEARED`.
fn same_status(hub: &str, site: &str) -> bool {
    hub == site || site == "SETTLED" && matches!(hub, "RECONCILED" | "CLEARED")
}

/// Compares the hub's and the institution's (`site`) record of one settlement. Returns the result with both aid amounts in fen.
/// A different amount is reported in preference to a different status.
///
/// The exception is a settlement that only the institution has reversed and whose amount difference was already ruled on
/// (`decided`). It is reported as a status difference, because it would otherwise be paid.
fn compare(idem_key: String, hub: Side, site: Side, decided: &BTreeMap<String, (i64, i64)>) -> Compared {
    let result = match (&hub, &site) {
        (Some(_), None) => Outcome::HubOnly,
        (None, _) => Outcome::SiteOnly,
        (Some((hub, hub_status)), Some((site, site_status)))
            if site_status == "REVERSED" && hub_status != site_status && decided.get(&idem_key) == Some(&(*hub, *site)) =>
        {
            Outcome::StatusDiff
        }
        (Some((hub, _)), Some((site, _))) if hub != site => Outcome::AmountDiff,
        (Some((_, hub)), Some((_, site))) if !same_status(hub, site) => Outcome::StatusDiff,
        _ => Outcome::Match,
    };
    let (hub, site) = (hub.map_or(0, |(aid, _)| aid), site.map_or(0, |(aid, _)| aid));
    let money = |fen: i64| format!("{:.2}", yuan(fen));
    (ComparedLine { idem_key, result, hub_aid: money(hub), site_aid: money(site) }, hub, site)
}

fn report(institution: &str, date: &str, compared: &[Compared]) -> ReconciliationReport {
    let mut results: BTreeMap<&'static str, usize> = BTreeMap::new();
    for (line, ..) in compared {
        *results.entry(line.result.as_str()).or_default() += 1;
    }
    let missing = |outcome: Outcome| compared.iter().filter(|(line, ..)| line.result == outcome).count();
    let sum = |side: fn(&Compared) -> i64| format!("{:.2}", yuan(compared.iter().map(side).sum()));
    ReconciliationReport {
        institution: institution.to_owned(),
        date: date.to_owned(),
        hub_lines: compared.len() - missing(Outcome::SiteOnly),
        site_lines: compared.len() - missing(Outcome::HubOnly),
        hub_aid: sum(|(_, hub, _)| *hub),
        site_aid: sum(|(_, _, site)| *site),
        results,
        differences: Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// A false difference would keep a paid bill out of the statement.
    #[test]
    fn ignores_padding_and_case_in_keys_and_statuses() {
        for status in ["SETTLED   ", "Settled", "ＳＥＴＴＬＥＤ"] {
            let line = SiteLine::deserialize(&json!({ "idem_key": " H-z1-1  ", "aid_pay": "7.00", "status": status })).unwrap();
            assert_eq!(line, SiteLine { idem_key: "H-z1-1".to_owned(), aid_pay: 700, status: "SETTLED".to_owned() });
        }
    }
}
