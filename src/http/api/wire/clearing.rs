//! Bodies of `/v1/aid`: daily reconciliation and monthly statements.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    aid::SettlementStatus,
    common::{Amount, Money},
};

#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(extend("example" = {
    "institution": "220171H00001", "date": "2017-07-03", "count": 1, "aid_sum": "2100.00",
    "lines": [
        {
            "settle_no": "JS201707033f2a9c1e", "idem_key": "220171H00001-Z1-1", "status": "SETTLED", "total": "12345.67",
            "aid_pay": "2100.00", "personal_pay": "3245.67", "recon": "MATCH",
        },
    ],
}))]
pub struct Day {
    pub institution: String,
    #[schemars(extend("format" = "date"))]
    pub date: String,
    pub count: i64,
    pub aid_sum: Money,
    pub lines: Vec<DayLine>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(extend("example" = {
    "settle_no": "JS201707033f2a9c1e", "idem_key": "220171H00001-Z1-1", "status": "SETTLED", "total": "12345.67",
    "aid_pay": "2100.00", "personal_pay": "3245.67", "recon": "MATCH",
}))]
pub struct DayLine {
    pub settle_no: String,
    pub idem_key: String,
    pub status: SettlementStatus,
    pub total: Money,
    pub aid_pay: Money,
    pub personal_pay: Money,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub reverses: Option<String>,
    /// The reconciliation result: `MATCH`, `HUB_ONLY`, `SITE_ONLY`, `AMOUNT_DIFF` or `STATUS_DIFF`. Empty if there is no result
    /// yet.
    pub recon: String,
}

#[derive(JsonSchema)]
#[schemars(extend("example" = { "lines": [{ "idem_key": "220171H00001-Z1-1", "aid_pay": "2100.00", "status": "SETTLED" }] }))]
pub struct OwnDay {
    pub lines: Vec<OwnLine>,
    /// required if the key acts for several institutions
    #[serde(default)]
    #[schemars(with = "String")]
    pub institution: Option<String>,
}

#[derive(JsonSchema)]
#[schemars(extend("example" = { "idem_key": "220171H00001-Z1-1", "aid_pay": "2100.00", "status": "SETTLED" }))]
pub struct OwnLine {
    pub idem_key: String,
    pub aid_pay: Amount,
    /// The status of the line in your records: `SETTLED` or `REVERSED`.
    pub status: String,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(extend("enum" = ["MATCH", "HUB_ONLY", "SITE_ONLY", "AMOUNT_DIFF", "STATUS_DIFF"]))]
#[schemars(extend("example" = "MATCH"))]
pub struct Comparison(pub String);

#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(extend("example" = {
    "institution": "220171H00001", "date": "2017-07-03", "hub_lines": 1, "site_lines": 1, "hub_aid": "2100.00",
    "site_aid": "2100.00", "results": { "MATCH": 1 }, "differences": [],
}))]
pub struct DayReport {
    pub institution: String,
    #[schemars(extend("format" = "date"))]
    pub date: String,
    pub hub_lines: i64,
    pub site_lines: i64,
    pub hub_aid: Money,
    pub site_aid: Money,
    /// The number of lines for each reconciliation result. The keys are `Comparison` values.
    pub results: BTreeMap<String, i64>,
    /// The lines that differ between your records and the hub's, and on which no decision has been made.
    pub differences: Vec<DifferentLine>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(extend("example" = {
    "idem_key": "220171H00001-Z1-1", "result": "AMOUNT_DIFF", "hub_aid": "2100.00", "site_aid": "2000.00",
}))]
pub struct DifferentLine {
    pub idem_key: String,
    pub result: Comparison,
    pub hub_aid: Money,
    pub site_aid: Money,
}

#[derive(JsonSchema)]
#[schemars(extend("example" = { "idem_key": "220171H00001-Z1-1", "problem": "当日重复上传" }))]
pub struct DifferenceClaim {
    pub idem_key: String,
    #[schemars(extend("minLength" = 1, "maxLength" = 500))]
    pub problem: String,
    /// required if the key acts for several institutions
    #[serde(default)]
    #[schemars(with = "String")]
    pub institution: Option<String>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(extend("example" = {
    "idem_key": "220171H00001-Z1-1", "institution": "220171H00001", "date": "2017-07-03", "result": "AMOUNT_DIFF",
    "hub_aid": "2100.00", "site_aid": "2000.00", "state": "disputed", "claim": "当日重复上传",
}))]
pub struct Difference {
    pub idem_key: String,
    pub institution: String,
    #[schemars(extend("format" = "date"))]
    pub date: String,
    pub result: Comparison,
    pub hub_aid: Money,
    pub site_aid: Money,
    #[schemars(extend("enum" = ["open", "disputed", "decided"]))]
    pub state: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub claim: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub decision: Option<String>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(extend("example" = {
    "clearing_no": "QS201707-220171H00001-220171", "state": "ISSUED", "institution": "220171H00001", "county": "220171",
    "lines": 1, "aid": "2100.00", "adjusted": "0.00", "loss": "0.00", "payable": "2100.00", "waiting": 0, "waiting_aid": "0.00",
}))]
pub struct Statement {
    pub clearing_no: String,
    #[schemars(extend("enum" = ["ISSUED", "CONFIRMED", "APPROVED", "CLEARED"]))]
    pub state: String,
    pub institution: String,
    /// The six-digit division code of the paying county.
    pub county: String,
    pub lines: i64,
    pub aid: Money,
    /// Adjustments that take back amounts from earlier statements.
    pub adjusted: Money,
    /// Assistance that pharmacies granted in offline sales beyond what the policy allows. The county bears this amount.
    pub loss: Money,
    pub payable: Money,
    /// The number of lines deferred to a later statement.
    pub waiting: i64,
    pub waiting_aid: Money,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(extend("example" = {
    "statements": [
        {
            "clearing_no": "QS201707-220171H00001-220171", "state": "ISSUED", "institution": "220171H00001", "county": "220171",
            "lines": 1, "aid": "2100.00", "adjusted": "0.00", "loss": "0.00", "payable": "2100.00", "waiting": 0,
            "waiting_aid": "0.00",
        },
    ],
    "next": null,
}))]
pub struct StatementList {
    pub statements: Vec<Statement>,
    /// The pagination cursor. Pass it as `after` to get the next page. Null on the last page.
    pub next: Option<String>,
}
