//! Opening balances: the aid and the deductible that patients used in a year before the hub took over settlement.
//!
//! A balance is added to the person's row in `aid_year`, which is keyed by the hash of the ID number. It therefore counts wherever a
//! settlement counts, follows merges and splits, and needs no known person. It is not a settlement, so no statement contains it.

mod file;

use serde::Serialize;
use serde_json::json;

pub use file::Balances;

use super::{Error, SettlementService, yuan};
use crate::{
    NO_OPENING_BALANCES,
    repository::usage::{self, OpeningBalance, YearUsage},
};
use db::Tx;
use errors::Fault;
use ledger::actor::Actor;
use model::clock;

/// Rows in one SQL statement.
const BATCH: usize = 2_000;

/// The result of an import. It holds no personal data, and the audit log gets a copy.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct ImportReport {
    pub year: i32,
    pub rows: usize,
    /// Rows that had no balance before.
    pub added: usize,
    /// Rows that replaced a different balance.
    pub corrected: usize,
    /// The sum of the imported rows in yuan, for comparison with the old system.
    pub aid_paid: String,
    pub deductible_used: String,
}

impl SettlementService {
    /// Stores in one transaction the aid and deductible that patients used in a year before the hub took over, and enables
    /// settlement for that year. A balance replaces the one that was imported for the same person, year and service, so the
    /// import is idempotent.
    ///
    /// # Errors
    /// The database fails.
    pub async fn import_opening_balances(&self, balances: &Balances) -> Result<ImportReport, Error> {
        let mut rows: Vec<OpeningBalance<'_>> = balances
            .iter()
            .map(|(number, service, used)| OpeningBalance { person: self.hash.hex(number), service, used })
            .collect();
        rows.sort_unstable_by(|one, other| (&one.person, one.service).cmp(&(&other.person, other.service)));
        let sum = |part: fn(&YearUsage) -> i64| {
            format!("{:.2}", yuan(rows.iter().map(|row| part(&row.used)).fold(0, i64::saturating_add)))
        };
        let mut report = ImportReport {
            year: balances.year,
            rows: rows.len(),
            aid_paid: sum(|used| used.aid),
            deductible_used: sum(|used| used.deductible),
            ..ImportReport::default()
        };
        let mut tx = self.store.begin().await?;
        tx.lock_named("opening balances").await?;
        for batch in rows.chunks(BATCH) {
            replace(&mut tx, batch, &mut report).await?;
        }
        let is_first = usage::open_year(&mut tx, report.year).await?;
        if let Some(officer) = &self.officer
            && (is_first || report.added + report.corrected > 0)
        {
            let entry = json!({ "decision": "settle-opening", "of": report.year.to_string(), "import": report });
            Box::pin(Actor::new(officer, &self.keys).record_decision(&mut tx, "", entry)).await?;
        }
        tx.commit().await?;
        Ok(report)
    }

    /// Fails if the opening balances of `year` (aid paid before the hub took over) are required and missing, because patients
    /// may have used part of their annual caps without the hub knowing.
    pub(super) async fn require_opening_balances(&self, year: i32) -> Result<(), Error> {
        let Some(opened) = self.opened_years.as_ref().filter(|opened| !opened.contains_key(&year)) else { return Ok(()) };
        let first_day = format!("{year:04}-01-01");
        let began = clock::beginning_of(&first_day).unwrap_or_default();
        if !usage::is_year_open(&self.store, year, &first_day, began).await? {
            let fault = Fault::new(NO_OPENING_BALANCES, format!("the opening balances of {year} have not been imported"));
            let command = format!("`civilhub settle opening --year {year}`");
            let hint = format!(
                "the operator must run {command} with `--input FILE`, or with `--none` if no aid was paid outside the hub"
            );
            return Err(fault.hint(hint).into());
        }
        opened.insert(year, ());
        Ok(())
    }
}

/// Writes the opening balances (aid used before the hub took over) that differ from the stored ones, and counts them as added
/// or corrected in `report`.
async fn replace(tx: &mut Tx, batch: &[OpeningBalance<'_>], report: &mut ImportReport) -> Result<(), db::Error> {
    let stored = usage::stored_openings(tx, batch, report.year).await?;
    let mut changed = Vec::new();
    for (balance, before) in batch.iter().zip(stored) {
        match before {
            _ if before == balance.used => continue,
            YearUsage { aid: 0, deductible: 0 } => report.added += 1,
            _ => report.corrected += 1,
        }
        changed.push(balance);
    }
    if !changed.is_empty() {
        usage::replace_openings(tx, &changed, report.year).await?;
    }
    Ok(())
}
