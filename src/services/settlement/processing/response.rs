//! Response types of the settlement service.

use serde::Serialize;

use super::{ComputedAid, Rule, yuan};
use crate::repository::settlements::StoredSettlement;

/// The aid and the patient's share for a quoted or settled bill.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct AidResponse {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub settle_no: Option<String>,
    pub aid_pay: String,
    pub personal_pay: String,
    pub policy_version: String,
    pub capped: bool,
    /// The annual cap, or `None` if there is no cap.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rule_cap: Option<String>,
}

impl AidResponse {
    pub(super) fn quoted(computed: &ComputedAid, rule: &Rule) -> Self {
        Self {
            settle_no: None,
            aid_pay: format!("{:.2}", computed.aid_pay),
            personal_pay: format!("{:.2}", computed.personal_pay),
            policy_version: rule.version.clone(),
            capped: computed.capped,
            rule_cap: rule.annual_cap.map(|cap| format!("{cap:.2}")),
        }
    }
}

/// A stored settlement or reversal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Settlement {
    pub settle_no: String,
    pub idem_key: String,
    pub institution: String,
    pub status: String,
    pub total: String,
    pub aid_pay: String,
    pub personal_pay: String,
    pub settled_on: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub reverses: String,
    /// True if the settlement already existed, so this call changed nothing.
    pub repeated: bool,
}

impl Settlement {
    /// Builds the response for a settlement that was stored before this call.
    pub(crate) fn existing(stored: StoredSettlement) -> Self {
        let money = |fen: i64| format!("{:.2}", yuan(fen));
        Self {
            settle_no: stored.settle_no,
            idem_key: stored.idem_key,
            institution: stored.institution,
            status: stored.status,
            total: money(stored.total),
            aid_pay: money(stored.aid),
            personal_pay: money(stored.personal),
            settled_on: stored.settled_on,
            reverses: stored.reverses,
            repeated: true,
        }
    }
}
