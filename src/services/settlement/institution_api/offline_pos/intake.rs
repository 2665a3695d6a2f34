//! Processes a batch of offline sales in a single transaction.

use std::collections::BTreeSet;

use rustc_hash::FxHashMap;

use super::{
    super::InstitutionApi,
    OfflineTerminal,
    outcome::SaleOutcome,
    sale::OfflineSale,
    unsynced::{SyncedSale, peak_unsynced_aid},
};
use crate::{
    processing::Error,
    repository::{
        clearing::{self, NewSale, SaleResult},
        settlements,
        usage::{self, PharmacyUsage, YearUsage},
    },
    snapshot::Snapshot,
};
use db::Tx;
use model::clock;

impl InstitutionApi {
    pub(super) async fn process_sales(&self, till: &OfflineTerminal<'_>, sales: &[OfflineSale]) -> Result<(), Error> {
        let queries: Vec<_> = sales.iter().map(|sale| (sale.number.clone(), sale.sold_on)).collect();
        let snapshots = self.settlements.register.look_up_all(&queries).await?;
        let numbers: Vec<&str> = sales.iter().map(|sale| sale.number.as_str()).collect();
        let holders: FxHashMap<&str, _> =
            self.settlements.usage_row_keys(&numbers).await?.into_iter().zip(numbers).map(|(all, one)| (one, all)).collect();
        let usage_keys = |sale: &OfflineSale| -> Vec<_> {
            holders[sale.number.as_str()].iter().map(|holder| (holder.clone(), i64::from(sale.sold_on.year()))).collect()
        };
        let mut tx = self.settlements.store.begin().await?;
        let claimed = self.claim_sale_numbers(&mut tx, till, sales).await?;
        let new_sales: Vec<(&OfflineSale, &Snapshot)> =
            sales.iter().zip(snapshots.iter().map(AsRef::as_ref)).filter(|(sale, _)| claimed.contains(&sale.seq)).collect();
        if new_sales.is_empty() {
            return Ok(());
        }
        let mut years =
            usage::lock_pharmacy_usage(&mut tx, new_sales.iter().flat_map(|(sale, _)| usage_keys(sale)).collect()).await?;
        let before = years.clone();
        let mut unsynced = self.unsynced_sales(&mut tx, till, &new_sales).await?;
        let now = till.first_received_at.unwrap_or_else(clock::millis);
        let limit = i64::from(till.policy.pharmacy.must_sync_within_hours) * 3_600_000;
        let (mut outcomes, mut buyers) = (Vec::new(), Vec::new());
        for (sale, snapshot) in new_sales {
            let person = self.settlements.hash.hex(&sale.number);
            let history = unsynced.entry(person.clone()).or_default();
            let mut outcome = match self.limit_violation(till, sale, peak_unsynced_aid(history, sale.sold_at, now)) {
                Some(reason) => SaleOutcome { state: "refused", reason: reason.to_owned(), ..SaleOutcome::default() },
                None => {
                    let used =
                        usage_keys(sale).iter().filter_map(|key| years.get(key)).fold(YearUsage::default(), |sum, year| {
                            YearUsage { aid: sum.aid + year.aid, deductible: sum.deductible + year.deductible }
                        });
                    let year = years.entry((person.clone(), i64::from(sale.sold_on.year()))).or_default();
                    self.settle_sale(till, sale, snapshot, &person, used, year)
                }
            };
            outcome.late = now - sale.sold_at > limit;
            // If the buyer's county is unknown, the pharmacy's county pays.
            outcome.county = snapshot.home.get(..6).unwrap_or(&till.contract.county).to_owned();
            history.push(SyncedSale { sold_at: sale.sold_at, received_at: now, given: outcome.aid + outcome.loss, is_own: true });
            outcomes.push((sale.seq, outcome));
            buyers.push(snapshot);
        }
        write(&mut tx, till, &outcomes, &before, &years).await?;
        // A sale's outcome discloses eligibility. Use a separate ledger chain, so that online calls do not wait for a batch.
        Box::pin(self.log_disclosures_in(&mut tx, till.caller, "tills", &buyers)).await?;
        tx.commit().await?;
        Ok(())
    }

    /// Inserts a row for each offline sale of a pharmacy terminal, and returns the serial numbers (`seq`) of those that are
    /// new, which this call must process. A concurrent duplicate batch waits.
    async fn claim_sale_numbers(
        &self,
        tx: &mut Tx,
        till: &OfflineTerminal<'_>,
        sales: &[OfflineSale],
    ) -> Result<BTreeSet<i64>, Error> {
        let numbers: BTreeSet<i64> = sales.iter().map(|sale| sale.seq).collect();
        let new: Vec<_> = sales
            .iter()
            .map(|sale| NewSale {
                seq: sale.seq,
                request_hash: &sale.content,
                person: self.settlements.hash.hex(&sale.number),
                sold_on: clock::iso_date(sale.sold_on),
                sold_at: sale.sold_at,
                has_predecessor: numbers.contains(&(sale.seq - 1)),
            })
            .collect();
        let received_at = till.first_received_at.unwrap_or_else(clock::millis);
        Ok(clearing::claim_sales(tx, till.key(), &till.contract.county, received_at, &new).await?)
    }

    /// Loads this pharmacy's other offline sales to the buyers in `new_sales`, keyed by the hash of the buyer's ID number. Only
    /// sales that reached the hub after the earliest new sale was made are included. Reversed sales are excluded, because they
    /// cost nothing and may be made again.
    async fn unsynced_sales(
        &self,
        tx: &mut Tx,
        till: &OfflineTerminal<'_>,
        new_sales: &[(&OfflineSale, &Snapshot)],
    ) -> Result<FxHashMap<String, Vec<SyncedSale>>, Error> {
        let first = new_sales.iter().map(|(sale, _)| sale.sold_at).min().unwrap_or_default();
        let persons: BTreeSet<String> = new_sales.iter().map(|(sale, _)| self.settlements.hash.hex(&sale.number)).collect();
        let mut unsynced: FxHashMap<String, Vec<SyncedSale>> = FxHashMap::default();
        for sale in clearing::sales_received_after(tx, &till.caller.institution, &persons, first).await? {
            let synced = SyncedSale {
                sold_at: sale.sold_at,
                received_at: sale.received_at,
                given: sale.given,
                is_own: sale.till == till.name,
            };
            unsynced.entry(sale.person).or_default().push(synced);
        }
        Ok(unsynced)
    }
}

/// Stores the settlements, the buyers' annual aid usage and the outcomes for a batch of offline sales, with one SQL statement
/// each. Each outcome comes with its sale's serial number. `before` and `years` are the usage before and after the batch.
async fn write(
    tx: &mut Tx,
    till: &OfflineTerminal<'_>,
    outcomes: &[(i64, SaleOutcome)],
    before: &PharmacyUsage,
    years: &PharmacyUsage,
) -> Result<(), Error> {
    let settled: Vec<_> = outcomes.iter().filter_map(|(_, outcome)| outcome.settlement.as_ref()).collect();
    settlements::insert_offline(tx, &till.caller.institution, &settled).await?;
    usage::save_pharmacy_usage(tx, before, years).await?;
    let results: Vec<_> = outcomes
        .iter()
        .map(|(seq, one)| SaleResult {
            seq: *seq,
            state: one.state,
            reason: &one.reason,
            settle_no: &one.settle_no,
            aid: one.aid,
            loss: one.loss,
            late: one.late,
            county: &one.county,
        })
        .collect();
    Ok(clearing::save_sale_results(tx, till.key(), &results).await?)
}
