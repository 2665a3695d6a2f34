//! Bodies of `/v1/aid`: eligibility, visits and settlements.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    common::{Amount, Money},
    conversion::Prebuilt,
};

#[derive(JsonSchema)]
#[schemars(extend("example" = { "id_number": "220171197001010053", "date": "2017-07-03" }))]
pub struct EligibilityQuestion {
    pub id_number: String,
    /// The date for which to check eligibility. Defaults to `admit_date`, or to today if that is also absent.
    #[serde(default)]
    #[schemars(with = "String", extend("format" = "date"))]
    pub date: Option<String>,
    #[serde(default)]
    #[schemars(with = "String", extend("format" = "date"))]
    pub admit_date: Option<String>,
    /// required if the key acts for several institutions
    #[serde(default)]
    #[schemars(with = "String")]
    pub institution: Option<String>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(extend("example" = {
    "eligible": true, "category": "DB", "name": "王**", "date": "2017-07-03", "snapshot": "3f2a9c", "age_seconds": 0,
    "cap_left": { "inpatient": "20000.00" },
}))]
pub struct Eligibility {
    pub eligible: bool,
    /// The person's assistance category. Not returned to pharmacies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub category: Option<String>,
    /// The person's name, masked. Not returned to pharmacies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub name: Option<String>,
    /// The reason why the person is not eligible.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub reason: Option<String>,
    #[schemars(extend("format" = "date"))]
    pub date: String,
    /// the same for the same records
    pub snapshot: String,
    /// The age of this result in seconds. Results are cached for up to 60 seconds.
    pub age_seconds: i64,
    /// The remaining amount of the annual assistance cap, by service. Services without a cap are omitted.
    pub cap_left: BTreeMap<String, Money>,
}

#[derive(JsonSchema)]
#[schemars(extend("example" = {
    "visit_no": "Z1", "id_number": "220171197001010053", "service": "inpatient", "admit_date": "2017-07-03", "icd10": "I63.9",
}))]
pub struct Admission {
    /// Your identifier for this visit. It must identify the visit, not the patient.
    #[schemars(extend("maxLength" = 30, "pattern" = "^[A-Za-z0-9-]+$"))]
    pub visit_no: String,
    pub id_number: String,
    #[schemars(extend("enum" = ["inpatient", "inpatient_major", "outpatient_chronic", "pharmacy"]))]
    pub service: String,
    #[schemars(extend("format" = "date"))]
    pub admit_date: String,
    /// The ICD-10 diagnosis code, for inpatients.
    #[serde(default)]
    #[schemars(with = "String")]
    pub icd10: Option<String>,
    /// The medical insurance type code: 310, 390, 391, 392 or 000.
    #[serde(default)]
    #[schemars(with = "String")]
    pub insurance_type: Option<String>,
    /// required if the key acts for several institutions
    #[serde(default)]
    #[schemars(with = "String")]
    pub institution: Option<String>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(extend("example" = {
    "visit_no": "Z1", "state": "REGISTERED", "service": "inpatient", "admit_date": "2017-07-03", "category": "DB",
    "snapshot": "3f2a9c", "repeated": false,
}))]
pub struct Visit {
    pub visit_no: String,
    #[schemars(extend("enum" = ["REGISTERED", "SETTLED", "REVERSED"]))]
    pub state: String,
    #[schemars(extend("enum" = ["inpatient", "inpatient_major", "outpatient_chronic", "pharmacy"]))]
    pub service: String,
    #[schemars(extend("format" = "date"))]
    pub admit_date: String,
    /// The patient's assistance category. Not returned to pharmacies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub category: Option<String>,
    /// A digest of the records from which the assistance category was determined.
    pub snapshot: Prebuilt<String>,
    /// True if the visit was already registered.
    pub repeated: bool,
}

/// Selects the institution for which the call is made. If your key acts for only one institution, the body may be absent, null or
/// an empty object.
#[derive(JsonSchema)]
#[schemars(extend("example" = { "institution": "220171H00001" }))]
pub struct OwnInstitution {
    /// required if the key acts for several institutions
    #[serde(default)]
    #[schemars(with = "String")]
    pub institution: Option<String>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(extend("example" = { "visit_no": "Z1", "state": "CANCELLED" }))]
pub struct CancelledVisit {
    pub visit_no: String,
    #[schemars(extend("enum" = ["CANCELLED"]))]
    pub state: String,
}

#[derive(JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(extend("example" = {
    "visit_no": "Z1", "total": "12345.67", "in_scope": "10000.00", "basic_pay": "6000.00", "critical_pay": "1000.00",
}))]
pub struct VisitBill {
    pub visit_no: String,
    pub total: Amount,
    /// The part of `total` that is within the scope of basic medical insurance.
    pub in_scope: Amount,
    #[serde(default)]
    #[schemars(with = "Amount")]
    pub basic_pay: Option<Amount>,
    #[serde(default)]
    #[schemars(with = "Amount")]
    pub critical_pay: Option<Amount>,
    #[serde(default)]
    #[schemars(with = "Amount")]
    pub commercial_pay: Option<Amount>,
    #[serde(default)]
    #[schemars(with = "Amount")]
    pub hospital_discount: Option<Amount>,
    #[serde(default)]
    #[schemars(with = "Amount")]
    pub special_pay: Option<Amount>,
    /// The sequence number of this settlement within the visit. Defaults to 1. Use a new number only after a reversal, never for
    /// a retry.
    #[serde(default)]
    #[schemars(with = "i64", extend("minimum" = 1))]
    pub seq: Option<i64>,
    /// The patient's ID number. Send it for outpatients and pharmacy customers, whose visits need no prior registration.
    #[serde(default)]
    #[schemars(with = "String")]
    pub id_number: Option<String>,
    #[serde(default)]
    #[schemars(with = "String")]
    pub name: Option<String>,
    #[serde(default)]
    #[schemars(with = "String", extend("enum" = ["inpatient", "inpatient_major", "outpatient_chronic", "pharmacy"]))]
    pub service: Option<String>,
    #[serde(default)]
    #[schemars(with = "String", extend("format" = "date"))]
    pub admit_date: Option<String>,
    #[serde(default)]
    #[schemars(with = "String", extend("format" = "date"))]
    pub discharge_date: Option<String>,
    /// The ICD-10 diagnosis code, for inpatients.
    #[serde(default)]
    #[schemars(with = "String")]
    pub icd10: Option<String>,
    /// The medical insurance type code: 310, 390, 391, 392 or 000.
    #[serde(default)]
    #[schemars(with = "String")]
    pub insurance_type: Option<String>,
    /// The assistance amount from the pre-settlement. The hub ignores this value.
    #[serde(default)]
    #[schemars(with = "Amount")]
    pub aid_pay: Option<Amount>,
    /// The patient's share from the pre-settlement. The hub ignores this value.
    #[serde(default)]
    #[schemars(with = "Amount")]
    pub personal_pay: Option<Amount>,
    /// required if the key acts for several institutions
    #[serde(default)]
    #[schemars(with = "String")]
    pub institution: Option<String>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(extend("example" = {
    "visit_no": "Z1", "idem_key": "220171H00001-Z1-1", "state": "PRESETTLED", "aid_pay": "2100.00", "personal_pay": "3245.67",
    "policy_version": "JL-2017.1", "capped": false, "rule_cap": "20000.00",
}))]
pub struct Quote {
    pub visit_no: String,
    /// The idempotency key by which you can look up the settlement: `institution-visit_no-seq`.
    pub idem_key: String,
    #[schemars(extend("enum" = ["PRESETTLED"]))]
    pub state: String,
    pub aid_pay: Money,
    /// The amount that the patient pays.
    pub personal_pay: Money,
    pub policy_version: String,
    /// True if the annual cap reduced the assistance amount.
    pub capped: bool,
    /// The annual assistance cap. Not returned to pharmacies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Money")]
    pub rule_cap: Option<Money>,
}

/// The status of a settlement. `CLEARED` means that it has been paid.
#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(extend("enum" = ["SETTLED", "RECONCILED", "CLEARED", "REVERSED"]))]
#[schemars(extend("example" = "SETTLED"))]
pub struct SettlementStatus(pub String);

/// A settlement, or the reversal of a settlement. A reversal has negative amounts.
#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(extend("example" = {
    "settle_no": "JS201707033f2a9c1e", "idem_key": "220171H00001-Z1-1", "institution": "220171H00001", "status": "SETTLED",
    "total": "12345.67", "aid_pay": "2100.00", "personal_pay": "3245.67", "settled_on": "2017-07-03", "repeated": false,
}))]
pub struct Settlement {
    pub settle_no: String,
    /// The idempotency key of the settlement: `institution-visit_no-seq`. The key of a reversal has the suffix `-R`.
    pub idem_key: String,
    pub institution: String,
    pub status: SettlementStatus,
    pub total: Money,
    pub aid_pay: Money,
    pub personal_pay: Money,
    #[schemars(extend("format" = "date"))]
    pub settled_on: String,
    /// For a reversal, the settlement that it reverses.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub reverses: Option<String>,
    /// True if this settlement or reversal already existed. It was not processed a second time.
    pub repeated: bool,
}

#[derive(JsonSchema)]
#[schemars(extend("example" = { "reason": "录入错误" }))]
pub struct Reversal {
    #[schemars(extend("minLength" = 1, "maxLength" = 500))]
    pub reason: String,
    /// required if the key acts for several institutions
    #[serde(default)]
    #[schemars(with = "String")]
    pub institution: Option<String>,
}

#[derive(JsonSchema)]
#[schemars(extend("example" = {
    "lines": [
        { "code": "XJ01", "name": "阿莫西林胶囊", "qty": "2", "price": "12.50", "amount": "25.00", "in_scope": "25.00" },
    ],
}))]
pub struct ExpenseLines {
    #[schemars(extend("minItems" = 1, "maxItems" = 5000))]
    pub lines: Vec<ExpenseLine>,
    /// When lines are uploaded in several chunks, the number of the first line in this chunk. Defaults to 1.
    #[serde(default)]
    #[schemars(with = "i64", extend("minimum" = 1))]
    pub first: Option<i64>,
    /// True if another chunk of lines follows.
    #[serde(default)]
    #[schemars(with = "bool")]
    pub more: Option<bool>,
    /// required if the key acts for several institutions
    #[serde(default)]
    #[schemars(with = "String")]
    pub institution: Option<String>,
}

#[derive(JsonSchema)]
#[schemars(extend("example" = {
    "code": "XJ01", "name": "阿莫西林胶囊", "qty": "2", "price": "12.50", "amount": "25.00", "in_scope": "25.00",
}))]
pub struct ExpenseLine {
    #[schemars(extend("maxLength" = 64))]
    pub code: String,
    #[schemars(extend("minLength" = 1, "maxLength" = 200))]
    pub name: String,
    pub qty: Amount,
    pub price: Amount,
    pub amount: Amount,
    pub in_scope: Amount,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(extend("example" = {
    "settle_no": "JS201707033f2a9c1e", "lines": 1, "sum": "25.00", "total": "25.00", "complete": true,
}))]
pub struct LinesTaken {
    pub settle_no: String,
    pub lines: i64,
    pub sum: Money,
    /// The total amount of the settlement.
    pub total: Money,
    pub complete: bool,
}
