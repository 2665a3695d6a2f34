//! Opening balances: the aid and the deductible that patients used in a year before the hub took over settlement.
//!
//! A balance is added to the person's row in `aid_year`, which is keyed by the hash of the ID number. It therefore counts wherever a
//! settlement counts, follows merges and splits, and needs no known person. It is not a settlement, so no statement contains it.

mod file;

use std::collections::BTreeMap;

use serde::Serialize;
use serde_json::json;

pub use file::Balances;

use super::{Error, SettlementService, YearUsage, yuan};
use crate::NO_OPENING_BALANCES;
use db::{Arg, Tx};
use errors::Fault;
use ledger::actor::Actor;
use model::clock;

/// Rows in one SQL statement.
const BATCH: usize = 2_000;

/// A year is open after an import, or if the hub was already settling when the year began. `settled_on` alone can be backdated.
/// `ORDER BY` makes PostgreSQL use the index instead of scanning the table.
const IS_OPEN: &str = "SELECT 1 WHERE EXISTS (SELECT 1 FROM aid_opening WHERE year IN (0, $1)) \
     OR (SELECT settled_on FROM settlement WHERE settled_on < $2 AND settled_at < $3 ORDER BY settled_on LIMIT 1) IS NOT NULL";

/// The stored opening balances of these persons in one year.
const STORED: &str = "SELECT person, service, opening_aid, opening_deductible FROM aid_year \
     WHERE person IN (SELECT value ->> 0 FROM {rows}) AND year = $2";

/// Replaces the opening balances and keeps what the hub has settled. Rows are locked in the order in which settlements lock them.
const REPLACE: &str = "INSERT INTO aid_year (person, year, service, aid, deductible, opening_aid, opening_deductible) \
     SELECT value ->> 0, $2, value ->> 1, CAST(value ->> 2 AS BIGINT), CAST(value ->> 3 AS BIGINT), \
     CAST(value ->> 2 AS BIGINT), CAST(value ->> 3 AS BIGINT) FROM {rows} WHERE true ORDER BY 1, 3 \
     ON CONFLICT (person, year, service) DO UPDATE SET aid = aid_year.aid - aid_year.opening_aid + excluded.opening_aid, \
     deductible = aid_year.deductible - aid_year.opening_deductible + excluded.opening_deductible, \
     opening_aid = excluded.opening_aid, opening_deductible = excluded.opening_deductible";

/// The hash of an ID number, a service, and the balance.
type HashedBalance<'a> = (String, &'a str, YearUsage);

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
    /// Stores the balances in one transaction and opens their year for settlement. A balance replaces the one that was imported for
    /// the same person, year and service, so the import is idempotent.
    ///
    /// # Errors
    /// The database fails.
    pub async fn import_opening_balances(&self, balances: &Balances) -> Result<ImportReport, Error> {
        let mut rows: Vec<HashedBalance<'_>> =
            balances.iter().map(|(number, service, used)| (self.hash.hex(number), service, used)).collect();
        rows.sort_unstable_by(|one, other| (&one.0, one.1).cmp(&(&other.0, other.1)));
        let sum = |part: fn(&YearUsage) -> i64| {
            format!("{:.2}", yuan(rows.iter().map(|row| part(&row.2)).fold(0, i64::saturating_add)))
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
        let sql = "INSERT INTO aid_opening (year) VALUES ($1) ON CONFLICT DO NOTHING";
        let is_first = tx.execute(sql, &[i64::from(report.year).into()]).await? > 0;
        if let Some(officer) = &self.officer
            && (is_first || report.added + report.corrected > 0)
        {
            let entry = json!({ "decision": "settle-opening", "of": report.year.to_string(), "import": report });
            Box::pin(Actor::new(officer, &self.keys).record_decision(&mut tx, "", entry)).await?;
        }
        tx.commit().await?;
        Ok(report)
    }

    /// Fails if patients may have used caps of this year that the hub does not know about.
    pub(super) async fn require_opening_balances(&self, year: i32) -> Result<(), Error> {
        let Some(opened) = self.opened_years.as_ref().filter(|opened| !opened.contains_key(&year)) else { return Ok(()) };
        let first_day = format!("{year:04}-01-01");
        let began = clock::beginning_of(&first_day).unwrap_or_default();
        if self.store.read(IS_OPEN, &[i64::from(year).into(), first_day.into(), began.into()]).await?.is_empty() {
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

/// Writes the balances that differ from the stored ones, and counts them.
async fn replace(tx: &mut Tx, batch: &[HashedBalance<'_>], report: &mut ImportReport) -> Result<(), db::Error> {
    let year = i64::from(report.year);
    let stored = tx.read(STORED, &[Arg::rows(batch.iter().map(|row| &row.0)), year.into()]).await?;
    let stored: BTreeMap<(&str, &str), (i64, i64)> =
        stored.iter().map(|row| ((row.str(0), row.str(1)), (row.int(2), row.int(3)))).collect();
    let mut changed = Vec::new();
    for (person, service, used) in batch {
        match stored.get(&(person.as_str(), *service)).copied().unwrap_or_default() {
            before if before == (used.aid, used.deductible) => continue,
            (0, 0) => report.added += 1,
            _ => report.corrected += 1,
        }
        changed.push((person, *service, used.aid, used.deductible));
    }
    if !changed.is_empty() {
        tx.execute(REPLACE, &[Arg::rows(changed), year.into()]).await?;
    }
    Ok(())
}
