//! Handles a terminal's batch of offline sales. The response has each sale's outcome and the missing sequence numbers.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value, json};

use super::{
    super::{Caller, InstitutionApi},
    OfflineTerminal,
    sale::OfflineSale,
};
use crate::{
    MISSING, NO_CONTRACT,
    processing::{
        self, Error, KEY_REUSED,
        request::{invalid_field, text},
        yuan,
    },
};
use db::Store;
use errors::Fault;
use model::clock;

/// Maximum number of sales in one batch.
const MAX_SALES: usize = 500;
/// Number of oldest gaps reported to a terminal. The newest [`MAX_SALES`] are reported too, which covers all that one batch can
/// open.
const GAPS: usize = 100;

impl InstitutionApi {
    /// Processes a batch of offline sales, and returns their outcomes and the gaps in their numbering. Resending a sale
    /// returns the same outcome.
    pub(in super::super) async fn till_sales(
        &self,
        caller: &Caller,
        params: &Map<String, Value>,
        first_received_at: Option<i64>,
    ) -> Result<Value, Error> {
        let contract = match first_received_at {
            Some(at) => self.contract_as_of(&caller.institution, at).await?,
            None => self.contract_of(&caller.institution).await?.as_ref().clone(),
        };
        let contract = contract.filter(|contract| contract.pharmacy);
        let contract = contract.ok_or_else(|| Fault::new(NO_CONTRACT, "no pharmacy has this code"))?;
        let name = if params.contains_key("till") { text(params, "till")? } else { "1".to_owned() };
        if name.len() > 8 || !name.bytes().all(|c| c.is_ascii_alphanumeric()) {
            return Err(invalid_field("till", "1 to 8 letters and digits").into());
        }
        let sent = params.get("sales").and_then(Value::as_array).filter(|sales| (1..=MAX_SALES).contains(&sales.len()));
        let sent = sent.ok_or_else(|| {
            Fault::new(MISSING, "the sales are missing or exceed the limit")
                .at_pointer("/sales")
                .expected(format!("1 to {MAX_SALES} sales"))
        })?;
        let (mut valid, mut results) = (BTreeMap::new(), Vec::new());
        for (index, sale) in sent.iter().enumerate() {
            match OfflineSale::read(sale, &self.settlements.hash, first_received_at.unwrap_or_else(clock::millis)) {
                Ok(sale) if valid.contains_key(&sale.seq) => {
                    results.push(json!({ "seq": sale.seq, "error": duplicate_seq(index) }))
                }
                Ok(sale) => drop(valid.insert(sale.seq, sale)),
                Err(mut fault) => {
                    let field = fault.place.pointer.take().unwrap_or_default();
                    results.push(
                        json!({ "seq": sale["seq"].as_i64(), "error": fault.at_pointer(format!("/sales/{index}{field}")) }),
                    );
                }
            }
        }
        let sales: Vec<OfflineSale> = valid.into_values().collect();
        // Reject the whole batch before storing anything, so that the terminal resends it. A sale that is too old or outside
        // the contract uses no cap, and must not block the others.
        let policy = self.settlements.policy()?;
        for sale in &sales {
            if contract.is_valid_on(sale.sold_on) && !self.is_too_old(sale.sold_on) {
                self.settlements.policy_for(sale.sold_on).await?;
            }
        }
        let till = OfflineTerminal { caller, name: &name, contract: &contract, policy, first_received_at };
        self.process_sales(&till, &sales).await?;
        results.extend(self.outcomes(&till, &sales).await?);
        Ok(json!({ "results": results, "missing": gaps(&self.settlements.store, caller.institution.as_str(), &name).await? }))
    }

    /// Loads the outcomes from the database, so that new and repeated sales get the same response.
    async fn outcomes(&self, till: &OfflineTerminal<'_>, sales: &[OfflineSale]) -> Result<Vec<Value>, Error> {
        let rows: Vec<Value> = sales.iter().map(|sale| json!([sale.seq])).collect();
        let sql = "SELECT seq, request_hash, state, reason, settle_no, aid, loss, late FROM aid_sale WHERE institution = $2 AND till = $3 \
                   AND seq IN (SELECT CAST(value ->> 0 AS BIGINT) FROM {rows}) ORDER BY seq";
        let args = [Value::Array(rows).to_string().into(), till.caller.institution.as_str().into(), till.name.into()];
        let sent: BTreeMap<i64, &OfflineSale> = sales.iter().map(|sale| (sale.seq, sale)).collect();
        let shown = |row: &db::Row| {
            let seq = row.int(0);
            if sent.get(&seq).is_none_or(|sale| !sale.matches_hash(row.str(1), &self.settlements.hash)) {
                tracing::error!(code = %KEY_REUSED, "a terminal reused a sequence number for a different sale");
                let fault = Fault::new(KEY_REUSED, "the sequence number was already used for a different sale")
                    .hint("a terminal that restarts its numbering needs a new name in `till`");
                return json!({ "seq": seq, "error": fault });
            }
            let money = |column: usize| format!("{:.2}", yuan(row.int(column)));
            let mut line = json!({ "seq": seq, "state": row.text(2), "aid_pay": money(5), "county_loss": money(6), "late": row.int(7) != 0 });
            for (name, column) in [("reason", 3), ("settle_no", 4)] {
                if !row.text(column).is_empty() {
                    line[name] = row.text(column).into();
                }
            }
            line
        };
        Ok(self.settlements.store.read(sql, &args).await?.iter().map(shown).collect())
    }
}

/// Returns the inclusive ranges of sequence numbers that a terminal has skipped. Each precedes a sale that arrived without
/// its predecessor.
async fn gaps(store: &Store, institution: &str, till: &str) -> Result<BTreeSet<[i64; 2]>, db::Error> {
    // Use subqueries. For a terminal without statistics, PostgreSQL estimates one sale and would scan all of them.
    let sql = "SELECT seen, seq FROM (SELECT a.seq, COALESCE((SELECT b.seq FROM aid_sale b WHERE b.institution = a.institution \
               AND b.till = a.till AND b.seq < a.seq ORDER BY b.seq DESC LIMIT 1), 0) AS seen FROM aid_sale a \
               WHERE a.after_gap = 1 AND a.institution = (SELECT $1) AND a.till = (SELECT $2)) AS numbers WHERE seq > seen + 1";
    let mut gaps = BTreeSet::new();
    // Old gaps that are never filled must not hide new gaps.
    for (order, limit) in [("ASC", GAPS), ("DESC", MAX_SALES)] {
        let rows = store.read(&format!("{sql} ORDER BY seq {order} LIMIT {limit}"), &[institution.into(), till.into()]).await?;
        gaps.extend(rows.iter().map(|row| [row.int(0) + 1, row.int(1) - 1]));
        if rows.len() < limit {
            break;
        }
    }
    Ok(gaps)
}

fn duplicate_seq(index: usize) -> Fault {
    Fault::new(processing::BAD_REQUEST, "the batch contains a sequence number twice").at_pointer(format!("/sales/{index}/seq"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use db::Arg;

    /// A hundred permanently lost sales must not stop newer gaps from being reported.
    #[tokio::test]
    async fn old_gaps_do_not_hide_those_of_the_last_batch() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::scratch(folder.path()).await.unwrap();
        let sql = "INSERT INTO aid_sale SELECT 'P', $2, CAST(value ->> 0 AS BIGINT), '', '', '', '', '', '', 0, 0, 0, '', 0, 0, '', 1 FROM {rows}";
        for (till, sales, second) in [("A", 150_i64, 101_i64), ("B", 700, 201)] {
            store.write(sql, &[Arg::rows((1..=sales).map(|sale| (2 * sale).to_string())), till.into()]).await.unwrap();
            let expected: BTreeSet<[i64; 2]> = (1..=100).chain(second..=sales).map(|sale| [2 * sale - 1; 2]).collect();
            assert_eq!(gaps(&store, "P", till).await.unwrap(), expected, "{till}");
        }
    }
}
