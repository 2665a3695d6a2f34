//! Bodies of `/v1/authorisations` and `/v1/requests`.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    common::{Person, resident_card},
    conversion::Prebuilt,
    reports::{Report, ReportResult},
};

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(extend("example" = {
    "no": "SQ-2017-1", "division": "220102003001", "signed_at": "2017-06-28", "valid_to": "2018-06-27",
    "scope": ["DEPOSIT", "WEALTH"], "image_sha256": "abababababababababababababababababababababababababababababababab",
    "members": [{ "name": "王建国", "id_type": "01", "id_number": "220171197001010053", "signed": true }],
}))]
pub struct Authorisation {
    #[schemars(extend("minLength" = 1, "maxLength" = 40))]
    pub no: String,
    #[schemars(extend("pattern" = "^[0-9]{12}$"))]
    pub division: String,
    #[schemars(extend("format" = "date"))]
    pub signed_at: String,
    /// the last day
    #[schemars(extend("format" = "date"))]
    pub valid_to: String,
    /// kinds of query: DEPOSIT, WEALTH, SECURITY, INSURANCE, VEHICLE, HOUSE, BUSINESS, FUND, PENSION, TAX, WAGE, DEATH
    #[schemars(extend("minItems" = 1))]
    pub scope: Vec<String>,
    /// of the signed image
    #[schemars(extend("pattern" = "^[0-9a-fA-F]{64}$"))]
    pub image_sha256: String,
    /// every member of the household
    #[schemars(extend("minItems" = 1))]
    pub members: Vec<Signer>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(extend("example" = { "name": "王建国", "id_type": "01", "id_number": "220171197001010053", "signed": true }))]
pub struct Signer {
    pub name: String,
    /// 01, a resident identity card, if it is not given
    #[serde(default = "resident_card")]
    pub id_type: String,
    pub id_number: String,
    /// needed where the number does not tell it
    #[serde(default)]
    #[schemars(extend("format" = "date"))]
    pub birth_date: Option<String>,
    /// whether the person itself has signed
    #[serde(default)]
    pub signed: bool,
    /// who signed for a person that cannot
    #[serde(default)]
    pub guardian: Option<String>,
}

#[derive(Serialize, JsonSchema)]
#[schemars(extend("example" = { "no": "SQ-2017-1", "valid_to": "2018-06-27", "state": "STORED" }))]
pub struct AuthorisationTaken {
    pub no: String,
    #[schemars(extend("format" = "date"))]
    pub valid_to: String,
    #[schemars(extend("enum" = ["STORED"]))]
    pub state: String,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(extend("example" = {
    "authorisation": "SQ-2017-1", "purpose": "UD-NEW", "division": "220102000000", "operator": "李明", "as_of": "2017-06-30",
    "members": [{ "name": "王建国", "id_type": "01", "id_number": "220171197001010053" }], "declared": { "DEPOSIT": "1000.00" },
}))]
pub struct VerificationRequest {
    /// made of the content if it is not given
    #[serde(default)]
    #[schemars(extend("maxLength" = 40, "pattern" = "^[A-Za-z0-9_-]+$"))]
    pub request_no: Option<String>,
    /// number of the authorisation
    pub authorisation: String,
    /// category and occasion: UD-NEW
    pub purpose: String,
    /// the operator's
    #[schemars(extend("pattern" = "^[0-9]{12}$"))]
    pub division: String,
    #[schemars(extend("minLength" = 1, "maxLength" = 60))]
    pub operator: String,
    /// not in the future
    #[schemars(extend("format" = "date"))]
    pub as_of: String,
    /// kinds of query: DEPOSIT, WEALTH, SECURITY, INSURANCE, VEHICLE, HOUSE, BUSINESS, FUND, PENSION, TAX, WAGE, DEATH; the first
    /// two if it is not given
    #[serde(default = "default_kinds")]
    #[schemars(with = "Option<Vec<String>>", extend("minItems" = 1))]
    pub kinds: Vec<String>,
    #[serde(default)]
    pub household: Option<String>,
    #[schemars(extend("minItems" = 1, "maxItems" = 50))]
    pub members: Vec<Person>,
    /// what the household declared, in yuan, by kind
    #[serde(default)]
    pub declared: BTreeMap<String, String>,
    /// monthly standard of the division in yuan, from which the limit follows
    #[serde(default)]
    pub standard_month: Option<String>,
    /// codes of providers, like ICBC; all if it is not given
    #[serde(default)]
    pub providers: Vec<String>,
}

#[derive(Serialize, JsonSchema)]
#[schemars(extend("example" = { "request_no": "HD-1", "state": "OPEN", "queries": 17 }))]
pub struct RequestTaken {
    pub request_no: String,
    /// KNOWN: it was there before
    #[schemars(extend("enum" = ["OPEN", "KNOWN"]))]
    pub state: String,
    /// how many are asked
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "i64")]
    pub queries: Option<i64>,
}

#[derive(Serialize, JsonSchema)]
#[schemars(extend("example" = {
    "request_no": "HD-1", "state": "REPORTED", "report_version": 1, "asked_at": "2017-07-03T09:00:00+08:00",
}))]
pub struct RequestLine {
    pub request_no: String,
    pub state: RequestState,
    /// 0: there is none yet
    #[schemars(extend("x-int64" = true))]
    pub report_version: i64,
    #[schemars(with = "String", extend("format" = "date-time"))]
    pub asked_at: Option<String>,
}

/// CLOSED: the details are destroyed, the reports stay
#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(extend("enum" = ["OPEN", "REPORTED", "CLOSED", "REFUSED"]))]
#[schemars(extend("example" = "REPORTED"))]
pub struct RequestState(pub String);

#[derive(Serialize, JsonSchema)]
#[schemars(extend("example" = {
    "requests": [{ "request_no": "HD-1", "state": "REPORTED", "report_version": 1, "asked_at": "2017-07-03T09:00:00+08:00" }],
    "next": null,
}))]
pub struct RequestList {
    pub requests: Vec<RequestLine>,
    /// `after` of the next page; null: this is the last
    pub next: Option<String>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(extend("example" = {
    "request_no": "HD-1", "state": "OPEN", "report_version": 0, "reports": [], "purpose": "UD-NEW", "division": "220102000000",
    "asked_by": "finance", "queries": { "SENT": 1 }, "not_answered": ["ICBC"],
    "providers": [{ "provider": "ICBC", "state": "SENT", "code": null, "queries": 1 }], "report": null,
}))]
pub struct RequestStatus {
    pub request_no: String,
    pub state: RequestState,
    /// 0: there is none yet
    #[schemars(extend("x-int64" = true))]
    pub report_version: i64,
    /// the oldest first
    pub reports: Vec<ReportLine>,
    pub purpose: String,
    pub division: String,
    pub asked_by: String,
    /// how many are in each state
    pub queries: BTreeMap<String, i64>,
    /// codes of providers
    pub not_answered: Vec<String>,
    pub providers: Vec<ProviderState>,
    /// the newest, or the one of `version`
    pub report: Option<Prebuilt<Report>>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(extend("example" = {
    "version": 1, "report_no": "HD-1-R1", "result": "WITHIN", "issued_at": "2017-07-05T09:00:00+08:00", "replaced_by": null,
}))]
pub struct ReportLine {
    #[schemars(extend("x-int64" = true))]
    pub version: i64,
    pub report_no: String,
    pub result: Option<ReportResult>,
    #[schemars(extend("format" = "date-time"))]
    pub issued_at: String,
    /// number of the next report
    pub replaced_by: Option<String>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(extend("example" = { "provider": "ICBC", "state": "ANSWERED", "code": null, "queries": 1 }))]
pub struct ProviderState {
    pub provider: String,
    #[schemars(extend("enum" = ["CREATED", "SENT", "ACKED", "ANSWERED", "REFUSED", "FAILED", "EXPIRED", "CANCELLED"]))]
    pub state: String,
    /// why not; beside ANSWERED: why a correction was refused, so that the report may be out of date
    pub code: Option<String>,
    pub queries: i64,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(extend("example" = { "provider": "ICBC", "reason": "该账户已于2016年销户", "operator": "李明" }))]
pub struct Appeal {
    /// code of the provider, like ICBC
    pub provider: String,
    #[schemars(extend("minLength" = 1, "maxLength" = 1000))]
    pub reason: String,
    #[schemars(extend("minLength" = 1, "maxLength" = 60))]
    pub operator: String,
}

#[derive(Serialize, JsonSchema)]
#[schemars(extend("example" = { "appeal": "AP-3f2a", "state": "OPEN" }))]
pub struct AppealTaken {
    pub appeal: String,
    /// another person at the department decides
    #[schemars(extend("enum" = ["OPEN"]))]
    pub state: String,
}

fn default_kinds() -> Vec<String> {
    vec!["DEPOSIT".to_owned(), "WEALTH".to_owned()]
}
