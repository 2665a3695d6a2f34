//! Response types of the settlement service.

use serde::Serialize;

use super::{ComputedAid, Rule, yuan};
use db::Row;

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
    /// The columns that [`Self::read`] expects.
    pub(crate) const COLUMNS: &str = "settle_no, idem_key, institution, status, total, aid, personal, settled_on, reverses";

    /// Returns the SQL that selects a settlement by idempotency key.
    pub(super) fn by_key() -> String {
        format!("SELECT {} FROM settlement WHERE idem_key = $1", Self::COLUMNS)
    }

    pub(crate) fn read(row: &Row, from: usize) -> Self {
        let money = |column: usize| format!("{:.2}", yuan(row.int(from + column)));
        Self {
            settle_no: row.text(from),
            idem_key: row.text(from + 1),
            institution: row.text(from + 2),
            status: row.text(from + 3),
            total: money(4),
            aid_pay: money(5),
            personal_pay: money(6),
            settled_on: row.text(from + 7),
            reverses: row.text(from + 8),
            repeated: true,
        }
    }
}
