//! The report of an asset verification. It is stored when it is issued, and served as it is stored.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::common::Money;

/// PARTIAL: not everybody has answered, or money in other currencies is still to be judged (foreign_totals); INVALID: the
/// authorisation does not hold
#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(extend("enum" = ["WITHIN", "EXCEED", "INCONSISTENT", "PARTIAL", "INVALID"]))]
#[schemars(extend("example" = "WITHIN"))]
pub struct ReportResult(pub String);

#[derive(JsonSchema)]
#[schemars(extend("example" = {
    "report_no": "HD-1-R1", "request_no": "HD-1", "version": 1, "issued_at": "2017-07-05T09:00:00+08:00", "supersedes": null,
    "replaced_by": null, "household": null, "as_of": "2017-06-30", "members": 1, "result": "WITHIN",
    "result_of_answers": "WITHIN", "coverage": { "asked": 1, "answered": 1, "missing": [] },
    "by_kind": [{ "kind": "DEPOSIT", "found": "1000.00", "declared": "1000.00" }],
    "by_bank": [{ "provider": "ICBC", "deposit_total": "1000.00", "wealth_total": "0.00" }], "total": "1000.00",
    "per_capita": "1000.00", "limit_per_capita": "11520.00", "foreign_currencies": [], "foreign_totals": [],
    "large_outflows": 0, "discrepancies": [], "appeals": [], "corrections": [],
}))]
pub struct Report {
    pub report_no: String,
    pub request_no: String,
    #[schemars(extend("x-int64" = true))]
    pub version: i64,
    #[schemars(extend("format" = "date-time"))]
    pub issued_at: String,
    /// number of the report before
    pub supersedes: Option<String>,
    /// number of the next report
    pub replaced_by: Option<String>,
    pub household: Option<String>,
    #[schemars(extend("format" = "date"))]
    pub as_of: String,
    /// how many
    pub members: i64,
    /// null: there is no standard to hold the sums against
    pub result: Option<ReportResult>,
    /// by the answers that are there; null without any
    pub result_of_answers: Option<ReportResult>,
    pub coverage: Coverage,
    pub by_kind: Vec<KindSum>,
    pub by_bank: Vec<BankSum>,
    pub total: Money,
    pub per_capita: Money,
    pub limit_per_capita: Option<Money>,
    /// of accounts that are in no sum
    pub foreign_currencies: Vec<String>,
    /// money in other currencies: where it might exceed the limit, the result is not WITHIN. Older reports lack the field
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Vec<ForeignSum>")]
    pub foreign_totals: Option<Vec<ForeignSum>>,
    /// how many
    pub large_outflows: i64,
    pub discrepancies: Vec<Discrepancy>,
    pub appeals: Vec<AppealResult>,
    /// whose answers were replaced since the report before
    pub corrections: Vec<MemberAtProvider>,
    /// whose answers count though their correction was refused; only in the newest report, and while there are any
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Vec<MemberAtProvider>")]
    pub refused_corrections: Option<Vec<MemberAtProvider>>,
}

#[derive(JsonSchema)]
#[schemars(extend("example" = {
    "asked": 17, "answered": 16,
    "missing": [{ "provider": "ICBC", "queries": [{ "member": 0, "state": "EXPIRED", "code": "" }] }],
}))]
pub struct Coverage {
    pub asked: i64,
    pub answered: i64,
    pub missing: Vec<MissingProvider>,
}

#[derive(JsonSchema)]
#[schemars(extend("example" = { "provider": "ICBC", "queries": [{ "member": 0, "state": "EXPIRED", "code": "" }] }))]
pub struct MissingProvider {
    pub provider: String,
    pub queries: Vec<MissingAnswer>,
}

#[derive(JsonSchema)]
#[schemars(extend("example" = { "member": 0, "state": "EXPIRED", "code": "" }))]
pub struct MissingAnswer {
    /// from 0, as in the request
    pub member: i64,
    #[schemars(extend("enum" = ["CREATED", "SENT", "ACKED", "ANSWERED", "REFUSED", "FAILED", "EXPIRED", "CANCELLED"]))]
    pub state: String,
    /// why, or nothing
    pub code: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String", extend("enum" = ["PARTIAL"]))]
    pub outcome: Option<String>,
}

#[derive(JsonSchema)]
#[schemars(extend("example" = { "kind": "DEPOSIT", "found": "1000.00", "declared": "1000.00" }))]
pub struct KindSum {
    pub kind: String,
    /// null: nobody said what it is worth
    pub found: Option<Money>,
    pub declared: Option<String>,
    /// of what is no account
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "i64")]
    pub count: Option<i64>,
}

#[derive(JsonSchema)]
#[schemars(extend("example" = { "provider": "ICBC", "deposit_total": "1000.00", "wealth_total": "0.00" }))]
pub struct BankSum {
    pub provider: String,
    pub deposit_total: Money,
    pub wealth_total: Money,
}

#[derive(JsonSchema)]
#[schemars(extend("example" = { "currency": "USD", "total": "100.00" }))]
pub struct ForeignSum {
    /// ISO 4217
    pub currency: String,
    /// in that currency, with two decimals
    pub total: String,
}

#[derive(JsonSchema)]
#[schemars(extend("example" = { "kind": "UNDERSTATED", "asset": "DEPOSIT" }))]
pub struct Discrepancy {
    #[schemars(extend("enum" = ["NAME_MISMATCH", "DECEASED", "UNDECLARED_ASSET", "UNDERSTATED"]))]
    pub kind: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub provider: Option<String>,
    /// from 0, as in the request
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "i64")]
    pub member: Option<i64>,
    /// kind of query
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub asset: Option<String>,
}

#[derive(JsonSchema)]
#[schemars(extend("example" = { "provider": "ICBC", "member": 0, "result": "CONFIRMED", "as_of": "2017-07-12" }))]
pub struct AppealResult {
    pub provider: String,
    pub member: i64,
    #[schemars(extend("enum" = ["CHANGED", "CONFIRMED", "NO_ANSWER"]))]
    pub result: String,
    /// the day that the answer which counts is about
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String", extend("format" = "date"))]
    pub as_of: Option<String>,
}

#[derive(JsonSchema)]
#[schemars(extend("example" = { "provider": "ICBC", "member": 0 }))]
pub struct MemberAtProvider {
    pub provider: String,
    /// from 0, as in the request
    pub member: i64,
}
