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
    repository::clearing::{self, GapOrder, StoredSale, TerminalKey},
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
    /// Settles a batch of offline sales from a pharmacy terminal, and returns their outcomes and the gaps in the terminal's
    /// numbering. Resending a sale returns the same outcome. `first_received_at` is the original arrival time of a batch that
    /// is re-entered after a restore.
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

    /// Loads the stored outcomes of these offline sales as JSON, so that new and repeated sales get the same response. A sale
    /// whose serial number was already used for different content gets an error instead.
    async fn outcomes(&self, till: &OfflineTerminal<'_>, sales: &[OfflineSale]) -> Result<Vec<Value>, Error> {
        let numbers: Vec<i64> = sales.iter().map(|sale| sale.seq).collect();
        let sent: BTreeMap<i64, &OfflineSale> = sales.iter().map(|sale| (sale.seq, sale)).collect();
        let shown = |stored: StoredSale| {
            let seq = stored.seq;
            if sent.get(&seq).is_none_or(|sale| !sale.matches_hash(&stored.request_hash, &self.settlements.hash)) {
                tracing::error!(code = %KEY_REUSED, "a terminal reused a sequence number for a different sale");
                let fault = Fault::new(KEY_REUSED, "the sequence number was already used for a different sale")
                    .hint("a terminal that restarts its numbering needs a new name in `till`");
                return json!({ "seq": seq, "error": fault });
            }
            let money = |fen: i64| format!("{:.2}", yuan(fen));
            let mut line = json!({ "seq": seq, "state": stored.state, "aid_pay": money(stored.aid), "county_loss": money(stored.loss), "late": stored.late });
            for (name, text) in [("reason", stored.reason), ("settle_no", stored.settle_no)] {
                if !text.is_empty() {
                    line[name] = text.into();
                }
            }
            line
        };
        Ok(clearing::sales(&self.settlements.store, till.key(), &numbers).await?.into_iter().map(shown).collect())
    }
}

/// Returns the inclusive ranges of sale serial numbers that the pharmacy terminal `till` has skipped, limited to the oldest and
/// the newest ranges. Each precedes a sale that arrived without its predecessor.
async fn gaps(store: &Store, institution: &str, till: &str) -> Result<BTreeSet<[i64; 2]>, db::Error> {
    let mut gaps = BTreeSet::new();
    // Old gaps that are never filled must not hide new gaps.
    for (order, limit) in [(GapOrder::Oldest, GAPS), (GapOrder::Newest, MAX_SALES)] {
        let found = clearing::gaps(store, TerminalKey { institution, name: till }, order, limit).await?;
        gaps.extend(found.iter().map(|gap| [gap.first, gap.last]));
        if found.len() < limit {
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
