//! Decides the outcome of an offline sale: settled, a loss for the county, or rejected because the terminal exceeded its
//! limits.

use serde_json::Map;
use sha2::{Digest, Sha256};

use super::{
    super::{InstitutionApi, visit::OFFLINE_VISIT_PREFIX},
    OfflineTerminal,
    sale::OfflineSale,
};
use crate::{
    policy::ComputedAid,
    processing::{fen, yuan},
    repository::{settlements::OfflineSettlement, usage::YearUsage},
    snapshot::Snapshot,
};
use model::{clock, event::unlike_numbers};

/// The outcome of an offline sale.
#[derive(Debug, Clone, Default)]
pub(super) struct SaleOutcome {
    /// `settled`, `loss` if the county bears some excess, or `refused` if the terminal exceeded its limits and the pharmacy
    /// bears the cost.
    pub state: &'static str,
    pub reason: String,
    pub settle_no: String,
    /// The aid that the policy allows, in fen. `loss` is the amount granted beyond it.
    pub aid: i64,
    pub loss: i64,
    pub late: bool,
    pub county: String,
    /// The settlement to insert, if any.
    pub settlement: Option<OfflineSettlement>,
}

impl InstitutionApi {
    /// Settles one offline pharmacy sale in memory. Granted aid that the policy allows becomes a settlement, and the rest is a
    /// loss that the county bears.
    ///
    /// `person` is the hash of the buyer's ID number. `used` is the buyer's aid and deductible so far this year. This sale's
    /// amounts are added to `year`, that ID number's usage row.
    pub(super) fn settle_sale(
        &self,
        till: &OfflineTerminal<'_>,
        sale: &OfflineSale,
        snapshot: &Snapshot,
        person: &str,
        used: YearUsage,
        year: &mut YearUsage,
    ) -> SaleOutcome {
        let lost = |reason: String| SaleOutcome { state: "loss", reason, loss: sale.given, ..SaleOutcome::default() };
        let rule = |category| Some((category, till.policy.rule(category, "pharmacy", Some(&snapshot.home), sale.sold_on).ok()?));
        let Some((category, rule)) = snapshot.category.and_then(rule) else {
            return lost("the person was not entitled on this day".to_owned());
        };
        let mut amounts = sale.amounts.clone();
        (amounts.aid_paid_ytd, amounts.deductible_used_ytd) = (yuan(used.aid), yuan(used.deductible));
        // Leave out the special payment. It does not affect the aid, and it fits the aid actually granted but may not fit the
        // policy's full amount.
        let special = fen(std::mem::take(&mut amounts.special_pay));
        let computed = match rule.compute(&amounts) {
            Ok(computed) => computed,
            Err(fault) => return lost(fault.message),
        };
        if let Some(reason) = nothing_to_settle(&computed) {
            return lost(reason.to_owned());
        }
        let (aid, deductible) = (fen(computed.aid_pay).min(sale.given), fen(computed.deductible_used));
        *year += YearUsage { aid, deductible };
        let visit = format!("{OFFLINE_VISIT_PREFIX}{}-{}", till.name, sale.seq);
        let key = format!("{}-{visit}-1", till.caller.institution);
        let day = clock::iso_date(sale.sold_on);
        let settle_no = format!("JS{}{}", day.replace('-', ""), unlike_numbers(&Sha256::digest(&key)[..8]));
        let details = Map::from_iter([("snapshot".to_owned(), snapshot.version.as_str().into())]);
        let body = sale.amounts.detail_json(&sale.number, &rule.version, sale.sold_on, &details);
        // The patient paid what the pharmacy charged, whatever the county bears.
        let personal = fen(computed.personal_pay) + fen(computed.aid_pay) - special - sale.given;
        let settlement = OfflineSettlement {
            settle_no: settle_no.clone(),
            idem_key: key,
            request_hash: sale.content.clone(),
            visit_no: visit,
            person: person.to_owned(),
            year: i64::from(sale.sold_on.year()),
            category,
            division: snapshot.home.clone(),
            total: fen(sale.amounts.total),
            aid,
            personal,
            deductible,
            settled_on: day,
            body: self.settlements.keys.seal(body.to_string().as_bytes()),
        };
        let loss = sale.given - aid;
        let (state, reason) =
            if loss == 0 { ("settled", "") } else { ("loss", "the cap of the year, or the policy, gives less") };
        SaleOutcome {
            state,
            reason: reason.to_owned(),
            settle_no,
            aid,
            loss,
            settlement: Some(settlement),
            ..SaleOutcome::default()
        }
    }

    /// Returns why the pharmacy terminal should not have made this offline sale, in which case the pharmacy bears the cost, or
    /// `None` if it was within the limits. `open` is the buyer's other aid, in fen, that was not yet reported to the hub.
    pub(super) fn limit_violation(&self, till: &OfflineTerminal<'_>, sale: &OfflineSale, open: i64) -> Option<&'static str> {
        let rules = &till.policy.pharmacy;
        if !till.contract.is_valid_on(sale.sold_on) {
            Some("not under contract on this day")
        } else if self.is_too_old(sale.sold_on) {
            Some("the day of the sale is too long ago")
        } else if sale.given > fen(rules.max_per_sale) {
            Some("above the limit of one sale")
        } else if open + sale.given > fen(rules.max_unsynced_per_person) {
            Some("above the limit of a person between two synchronisations")
        } else {
            None
        }
    }
}

/// Returns why an offline sale needs no settlement because it yields no aid, or `None` if it needs one. A sale that only uses
/// the deductible still gets one, as online, so that a reversal can restore it.
fn nothing_to_settle(computed: &ComputedAid) -> Option<&'static str> {
    let reason = if computed.capped { "the cap of the year is used up" } else { "the policy gives nothing for this sale" };
    (computed.aid_pay.is_zero() && computed.deductible_used.is_zero()).then_some(reason)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        amounts::BillAmounts,
        policy::{Policy, Rule},
    };

    /// Otherwise small sales would never use up the deductible, and each would be a loss for the county.
    #[test]
    fn a_sale_below_the_deductible_is_settled() {
        let rule = Policy::built_in().unwrap().rule("DB", "pharmacy", None, time::macros::date!(2017 - 07 - 03)).unwrap();
        let reason = |rule: &Rule, used: i64| {
            let sale =
                BillAmounts { total: yuan(3_000), in_scope: yuan(3_000), aid_paid_ytd: yuan(used), ..BillAmounts::default() };
            nothing_to_settle(&rule.compute(&sale).unwrap())
        };
        assert_eq!(reason(&Rule { deductible: yuan(5_000), ..rule.clone() }, 0), None);
        assert_eq!([reason(&rule, 0), reason(&rule, 30_000)], [None, Some("the cap of the year is used up")]);
        assert_eq!(reason(&Rule { bands: Vec::new(), ..rule }, 0), Some("the policy gives nothing for this sale"));
    }
}
