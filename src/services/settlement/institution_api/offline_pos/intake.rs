//! Processes a batch of offline sales in a single transaction.

use std::collections::BTreeSet;

use rustc_hash::FxHashMap;
use serde_json::{Value, json};

use super::{
    super::InstitutionApi,
    OfflineTerminal,
    outcome::SaleOutcome,
    sale::OfflineSale,
    unsynced::{SyncedSale, peak_unsynced_aid},
};
use crate::{processing::Error, snapshot::Snapshot};
use db::Tx;
use model::clock;

/// Aid and deductible in fen by person and year, as updated within the transaction.
type Years = FxHashMap<(String, i64), (i64, i64)>;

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
        let mut years = self.lock_years(&mut tx, new_sales.iter().flat_map(|(sale, _)| usage_keys(sale)).collect()).await?;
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
                    let used = usage_keys(sale)
                        .iter()
                        .filter_map(|key| years.get(key))
                        .fold((0, 0), |sum, year| (sum.0 + year.0, sum.1 + year.1));
                    let year = years.entry((person.clone(), i64::from(sale.sold_on.year()))).or_default();
                    self.settle_sale(till, (sale, snapshot), &person, used, year)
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

    /// Inserts the sale numbers and returns those that are new, which this call must process. A concurrent duplicate batch
    /// waits.
    async fn claim_sale_numbers(
        &self,
        tx: &mut Tx,
        till: &OfflineTerminal<'_>,
        sales: &[OfflineSale],
    ) -> Result<BTreeSet<i64>, Error> {
        let numbers: BTreeSet<i64> = sales.iter().map(|sale| sale.seq).collect();
        let rows: Vec<Value> = sales
            .iter()
            .map(|sale| {
                let (person, day) = (self.settlements.hash.hex(&sale.number), clock::iso_date(sale.sold_on));
                json!([sale.seq, sale.content, person, day, sale.sold_at, i64::from(numbers.contains(&(sale.seq - 1)))])
            })
            .collect();
        let sql = "INSERT INTO aid_sale (institution, till, seq, request_hash, person, county, state, reason, settle_no, aid, loss, late, \
                   sold_on, sold_at, at, clearing_no, after_gap) SELECT $2, $3, CAST(value ->> 0 AS BIGINT), value ->> 1, value ->> 2, $4, \
                   '', '', '', 0, 0, 0, value ->> 3, CAST(value ->> 4 AS BIGINT), $5, '', \
                   CASE WHEN CAST(value ->> 5 AS BIGINT) = 1 THEN 0 ELSE 1 - (SELECT COUNT(*) FROM aid_sale s \
                   WHERE s.institution = $2 AND s.till = $3 AND s.seq = CAST(value ->> 0 AS BIGINT) - 1) END \
                   FROM {rows} WHERE true ORDER BY 3 ON CONFLICT DO NOTHING RETURNING seq";
        let args = [
            Value::Array(rows).to_string().into(),
            till.caller.institution.as_str().into(),
            till.name.into(),
            till.contract.county.as_str().into(),
            till.first_received_at.unwrap_or_else(clock::millis).into(),
        ];
        Ok(tx.read(sql, &args).await?.iter().map(|row| row.int(0)).collect())
    }

    /// Locks and returns the annual usage rows, in sorted order so that two batches cannot deadlock.
    async fn lock_years(&self, tx: &mut Tx, keys: BTreeSet<(String, i64)>) -> Result<Years, Error> {
        let rows = json!(keys).to_string();
        let sql = "INSERT INTO aid_year (person, year, service, aid, deductible) SELECT value ->> 0, CAST(value ->> 1 AS BIGINT), 'pharmacy', 0, 0 \
                   FROM {rows} WHERE true ORDER BY 1, 2 ON CONFLICT (person, year, service) DO UPDATE SET aid = aid_year.aid \
                   RETURNING person, year, aid, deductible";
        Ok(tx.read(sql, &[rows.into()]).await?.iter().map(|row| ((row.text(0), row.int(1)), (row.int(2), row.int(3)))).collect())
    }

    /// Loads these persons' sales that the hub received after the batch's first sale was made. Reversed sales are excluded,
    /// because they cost nothing and may be made again.
    async fn unsynced_sales(
        &self,
        tx: &mut Tx,
        till: &OfflineTerminal<'_>,
        new_sales: &[(&OfflineSale, &Snapshot)],
    ) -> Result<FxHashMap<String, Vec<SyncedSale>>, Error> {
        let first = new_sales.iter().map(|(sale, _)| sale.sold_at).min().unwrap_or_default();
        let persons: BTreeSet<[String; 1]> =
            new_sales.iter().map(|(sale, _)| [self.settlements.hash.hex(&sale.number)]).collect();
        let sql = "SELECT person, sold_at, at, aid + loss, till FROM aid_sale WHERE institution = $2 AND at > $3 AND state IN ('settled', 'loss') \
                   AND person IN (SELECT value ->> 0 FROM {rows}) \
                   AND COALESCE((SELECT l.status FROM settlement l WHERE l.settle_no = aid_sale.settle_no), '') <> 'REVERSED'";
        let args = [json!(persons).to_string().into(), till.caller.institution.as_str().into(), first.into()];
        let mut unsynced: FxHashMap<String, Vec<SyncedSale>> = FxHashMap::default();
        for row in tx.read(sql, &args).await? {
            let synced =
                SyncedSale { sold_at: row.int(1), received_at: row.int(2), given: row.int(3), is_own: row.str(4) == till.name };
            unsynced.entry(row.text(0)).or_default().push(synced);
        }
        Ok(unsynced)
    }
}

/// Writes the settlements, annual usage and sale outcomes, with one statement each.
async fn write(
    tx: &mut Tx,
    till: &OfflineTerminal<'_>,
    outcomes: &[(i64, SaleOutcome)],
    before: &Years,
    years: &Years,
) -> Result<(), Error> {
    let rows: Vec<&Value> = outcomes.iter().filter_map(|(_, outcome)| outcome.row.as_ref()).collect();
    if !rows.is_empty() {
        let sql = "INSERT INTO settlement (settle_no, idem_key, request_hash, institution, visit_no, person, year, category, service, division, \
                   county, total, aid, personal, deductible, status, reverses, settled_on, settled_at, recon, clearing_no, body) \
                   SELECT value ->> 0, value ->> 1, value ->> 2, $2, value ->> 3, value ->> 4, CAST(value ->> 5 AS BIGINT), value ->> 6, 'pharmacy', \
                   value ->> 7, value ->> 8, CAST(value ->> 9 AS BIGINT), CAST(value ->> 10 AS BIGINT), CAST(value ->> 11 AS BIGINT), \
                   CAST(value ->> 12 AS BIGINT), 'SETTLED', '', value ->> 13, $3, '', '', value ->> 14 FROM {rows} WHERE true";
        tx.execute(sql, &[json!(rows).to_string().into(), till.caller.institution.as_str().into(), clock::millis().into()])
            .await?;
    }
    let changed: Vec<Value> = years
        .iter()
        .filter(|(key, usage)| before.get(key) != Some(usage))
        .map(|((person, year), (aid, deductible))| json!([person, year, aid, deductible]))
        .collect();
    if !changed.is_empty() {
        let sql = "UPDATE aid_year SET aid = r.aid, deductible = r.deductible FROM (SELECT value ->> 0 AS p, CAST(value ->> 1 AS BIGINT) AS y, \
                   CAST(value ->> 2 AS BIGINT) AS aid, CAST(value ->> 3 AS BIGINT) AS deductible FROM {rows}) AS r \
                   WHERE aid_year.person = r.p AND aid_year.year = r.y AND COALESCE(aid_year.service = 'pharmacy', FALSE)";
        tx.execute(sql, &[Value::Array(changed).to_string().into()]).await?;
    }
    let rows: Vec<Value> = outcomes
        .iter()
        .map(|(seq, one)| json!([seq, one.state, one.reason, one.settle_no, one.aid, one.loss, i64::from(one.late), one.county]))
        .collect();
    let sql = "UPDATE aid_sale SET state = r.state, reason = r.reason, settle_no = r.no, aid = r.aid, loss = r.loss, late = r.late, county = r.county \
               FROM (SELECT CAST(value ->> 0 AS BIGINT) AS seq, value ->> 1 AS state, value ->> 2 AS reason, value ->> 3 AS no, \
               CAST(value ->> 4 AS BIGINT) AS aid, CAST(value ->> 5 AS BIGINT) AS loss, CAST(value ->> 6 AS BIGINT) AS late, value ->> 7 AS county \
               FROM {rows}) AS r WHERE aid_sale.institution = $2 AND aid_sale.till = $3 AND aid_sale.seq = r.seq";
    tx.execute(sql, &[Value::Array(rows).to_string().into(), till.caller.institution.as_str().into(), till.name.into()]).await?;
    Ok(())
}
