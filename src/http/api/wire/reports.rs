//! The report of an asset verification. It is stored when it is issued, and served as it is stored.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::common::Money;

/// The result of an asset verification. `PARTIAL`: some answers are missing, or amounts in foreign currencies (`foreign_totals`)
/// still need to be assessed. `INVALID`: the authorisation is not valid.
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
    /// The `report_no` of the previous version of the report, if any.
    pub supersedes: Option<String>,
    /// The `report_no` of the next version of the report, if any.
    pub replaced_by: Option<String>,
    pub household: Option<String>,
    #[schemars(extend("format" = "date"))]
    pub as_of: String,
    /// The number of household members in the request.
    pub members: i64,
    /// The overall result. Null if no limit applies to the totals, unless there are discrepancies or missing answers.
    pub result: Option<ReportResult>,
    /// The result based only on the answers received. Null if there are none.
    pub result_of_answers: Option<ReportResult>,
    pub coverage: Coverage,
    pub by_kind: Vec<KindSum>,
    pub by_bank: Vec<BankSum>,
    pub total: Money,
    pub per_capita: Money,
    pub limit_per_capita: Option<Money>,
    /// The foreign currencies in which accounts were found. These accounts are excluded from the yuan totals.
    pub foreign_currencies: Vec<String>,
    /// The totals held in foreign currencies. If they could take the household over the limit, the result is not `WITHIN`. Absent
    /// in older reports.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Vec<ForeignSum>")]
    pub foreign_totals: Option<Vec<ForeignSum>>,
    /// The number of large outflows that providers reported.
    pub large_outflows: i64,
    pub discrepancies: Vec<Discrepancy>,
    pub appeals: Vec<AppealResult>,
    /// The provider and household member of each answer that was replaced since the previous report.
    pub corrections: Vec<MemberAtProvider>,
    /// The provider and household member of each answer that still counts because its correction was rejected. Present only in
    /// the latest report, and only while there are such answers.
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
    /// The zero-based index of the household member in the request's `members`.
    pub member: i64,
    #[schemars(extend("enum" = ["CREATED", "SENT", "ACKED", "ANSWERED", "REFUSED", "FAILED", "EXPIRED", "CANCELLED"]))]
    pub state: String,
    /// The error code that explains why the answer is missing, or an empty string.
    pub code: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String", extend("enum" = ["PARTIAL"]))]
    pub outcome: Option<String>,
}

#[derive(JsonSchema)]
#[schemars(extend("example" = { "kind": "DEPOSIT", "found": "1000.00", "declared": "1000.00" }))]
pub struct KindSum {
    pub kind: String,
    /// The total value that providers reported for this kind. Null if no provider stated a value.
    pub found: Option<Money>,
    pub declared: Option<String>,
    /// The number of items found, for kinds other than bank accounts.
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
    /// The ISO 4217 currency code.
    pub currency: String,
    /// The total in that currency, with two decimal places.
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
    /// The zero-based index of the household member in the request's `members`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "i64")]
    pub member: Option<i64>,
    /// The query kind that the discrepancy concerns, such as `DEPOSIT`.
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
    /// The reference date of the answer that the report uses.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String", extend("format" = "date"))]
    pub as_of: Option<String>,
}

#[derive(JsonSchema)]
#[schemars(extend("example" = { "provider": "ICBC", "member": 0 }))]
pub struct MemberAtProvider {
    pub provider: String,
    /// The zero-based index of the household member in the request's `members`.
    pub member: i64,
}
