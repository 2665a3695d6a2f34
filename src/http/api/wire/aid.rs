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
    /// `admit_date` if it is not given, else today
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
    /// not for pharmacies
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub category: Option<String>,
    /// masked; not for pharmacies
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub name: Option<String>,
    /// why not
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub reason: Option<String>,
    #[schemars(extend("format" = "date"))]
    pub date: String,
    /// the same for the same records
    pub snapshot: String,
    /// since the records were read
    pub age_seconds: i64,
    /// by service; one without a cap is not there
    pub cap_left: BTreeMap<String, Money>,
}

#[derive(JsonSchema)]
#[schemars(extend("example" = {
    "visit_no": "Z1", "id_number": "220171197001010053", "service": "inpatient", "admit_date": "2017-07-03", "icd10": "I63.9",
}))]
pub struct Admission {
    /// a number of the visit, not of the patient
    #[schemars(extend("maxLength" = 30, "pattern" = "^[A-Za-z0-9-]+$"))]
    pub visit_no: String,
    pub id_number: String,
    #[schemars(extend("enum" = ["inpatient", "inpatient_major", "outpatient_chronic", "pharmacy"]))]
    pub service: String,
    #[schemars(extend("format" = "date"))]
    pub admit_date: String,
    /// ICD-10, of inpatients
    #[serde(default)]
    #[schemars(with = "String")]
    pub icd10: Option<String>,
    /// 310, 390, 391, 392 or 000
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
    /// not for pharmacies
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub category: Option<String>,
    /// the records that the category stands on
    pub snapshot: Prebuilt<String>,
    /// it was there before
    pub repeated: bool,
}

/// For whom the call is. A key of one institution may send no body, null or an empty object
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
    /// of the total what the basic insurance looks at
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
    /// of the settlements of the visit, 1 if it is not given; a new one only after a reversal
    #[serde(default)]
    #[schemars(with = "i64", extend("minimum" = 1))]
    pub seq: Option<i64>,
    /// of outpatients and buyers, who need no registration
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
    /// ICD-10, of inpatients
    #[serde(default)]
    #[schemars(with = "String")]
    pub icd10: Option<String>,
    /// 310, 390, 391, 392 or 000
    #[serde(default)]
    #[schemars(with = "String")]
    pub insurance_type: Option<String>,
    /// as the pre-settlement said; not looked at
    #[serde(default)]
    #[schemars(with = "Amount")]
    pub aid_pay: Option<Amount>,
    /// as the pre-settlement said; not looked at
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
    /// by which the settlement is asked for: institution-visit_no-seq
    pub idem_key: String,
    #[schemars(extend("enum" = ["PRESETTLED"]))]
    pub state: String,
    pub aid_pay: Money,
    /// what the patient pays
    pub personal_pay: Money,
    pub policy_version: String,
    /// the cap of the year has cut the aid
    pub capped: bool,
    /// cap of the year; not for pharmacies
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Money")]
    pub rule_cap: Option<Money>,
}

/// CLEARED: it is paid
#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(extend("enum" = ["SETTLED", "RECONCILED", "CLEARED", "REVERSED"]))]
#[schemars(extend("example" = "SETTLED"))]
pub struct SettlementStatus(pub String);

/// A settlement, or with negative amounts its reversal
#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(extend("example" = {
    "settle_no": "JS201707033f2a9c1e", "idem_key": "220171H00001-Z1-1", "institution": "220171H00001", "status": "SETTLED",
    "total": "12345.67", "aid_pay": "2100.00", "personal_pay": "3245.67", "settled_on": "2017-07-03", "repeated": false,
}))]
pub struct Settlement {
    pub settle_no: String,
    /// institution-visit_no-seq
    pub idem_key: String,
    pub institution: String,
    pub status: SettlementStatus,
    pub total: Money,
    pub aid_pay: Money,
    pub personal_pay: Money,
    #[schemars(extend("format" = "date"))]
    pub settled_on: String,
    /// of a reversal: the settlement that it takes back
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub reverses: Option<String>,
    /// it was there before: nothing was done a second time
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
    /// number of the first line of this piece, 1 if it is not given
    #[serde(default)]
    #[schemars(with = "i64", extend("minimum" = 1))]
    pub first: Option<i64>,
    /// another piece follows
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
    /// of the settlement
    pub total: Money,
    pub complete: bool,
}
