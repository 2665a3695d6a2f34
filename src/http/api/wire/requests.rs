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
    /// The last day on which the authorisation is valid.
    #[schemars(extend("format" = "date"))]
    pub valid_to: String,
    /// The query kinds that are authorised: DEPOSIT, WEALTH, SECURITY, INSURANCE, VEHICLE, HOUSE, BUSINESS, FUND, PENSION, TAX,
    /// WAGE, DEATH.
    #[schemars(extend("minItems" = 1))]
    pub scope: Vec<String>,
    /// The SHA-256 digest of the image of the signed authorisation, in hexadecimal.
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
    /// The type of identity document. Defaults to `01`, the resident identity card.
    #[serde(default = "resident_card")]
    pub id_type: String,
    pub id_number: String,
    /// The date of birth. Send it if the ID number does not contain it. Otherwise the member is treated as an adult.
    #[serde(default)]
    #[schemars(extend("format" = "date"))]
    pub birth_date: Option<String>,
    /// True if the member signed in person.
    #[serde(default)]
    pub signed: bool,
    /// The name of the guardian who signed for a child, or for an adult who cannot sign.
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
    /// Your number for the request. If it is absent, the hub derives one from the request's content.
    #[serde(default)]
    #[schemars(extend("maxLength" = 40, "pattern" = "^[A-Za-z0-9_-]+$"))]
    pub request_no: Option<String>,
    /// The number (`no`) of the household's authorisation.
    pub authorisation: String,
    /// The assistance category (`UD`, `RD`, `TK`, `TA` or `LI`) and the occasion (`NEW`, `REVIEW` or `COMPLAINT`), for example
    /// `UD-NEW`.
    pub purpose: String,
    /// The 12-digit administrative division code of the staff member named in `operator`.
    #[schemars(extend("pattern" = "^[0-9]{12}$"))]
    pub division: String,
    #[schemars(extend("minLength" = 1, "maxLength" = 60))]
    pub operator: String,
    /// The reference date for which assets are queried. It must not be in the future.
    #[schemars(extend("format" = "date"))]
    pub as_of: String,
    /// The query kinds to check: DEPOSIT, WEALTH, SECURITY, INSURANCE, VEHICLE, HOUSE, BUSINESS, FUND, PENSION, TAX, WAGE, DEATH.
    /// Defaults to DEPOSIT and WEALTH.
    #[serde(default = "default_kinds")]
    #[schemars(with = "Option<Vec<String>>", extend("minItems" = 1))]
    pub kinds: Vec<String>,
    #[serde(default)]
    pub household: Option<String>,
    #[schemars(extend("minItems" = 1, "maxItems" = 50))]
    pub members: Vec<Person>,
    /// The amounts that the household declared, in yuan, by query kind.
    #[serde(default)]
    pub declared: BTreeMap<String, String>,
    /// The division's monthly assistance standard in yuan. The asset limit per person is calculated from it.
    #[serde(default)]
    pub standard_month: Option<String>,
    /// The codes of the providers to query, such as `ICBC`. Defaults to all providers.
    #[serde(default)]
    pub providers: Vec<String>,
}

#[derive(Serialize, JsonSchema)]
#[schemars(extend("example" = { "request_no": "HD-1", "state": "OPEN", "queries": 17 }))]
pub struct RequestTaken {
    pub request_no: String,
    /// `OPEN`: the request was created. `KNOWN`: the hub had already received it.
    #[schemars(extend("enum" = ["OPEN", "KNOWN"]))]
    pub state: String,
    /// The number of queries created for providers.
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
    /// The version of the latest report, or 0 if no report has been issued yet.
    #[schemars(extend("x-int64" = true))]
    pub report_version: i64,
    #[schemars(with = "String", extend("format" = "date-time"))]
    pub asked_at: Option<String>,
}

/// The state of a verification request. `CLOSED` means that its details have been erased. Its reports are retained.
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
    /// The pagination cursor. Pass it as `after` to get the next page. Null on the last page.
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
    /// The version of the latest report, or 0 if no report has been issued yet.
    #[schemars(extend("x-int64" = true))]
    pub report_version: i64,
    /// The versions of the report, oldest first.
    pub reports: Vec<ReportLine>,
    pub purpose: String,
    pub division: String,
    pub asked_by: String,
    /// The number of queries in each state.
    pub queries: BTreeMap<String, i64>,
    /// The codes of the providers that have not answered.
    pub not_answered: Vec<String>,
    pub providers: Vec<ProviderState>,
    /// The latest report, or the version selected by the `version` query parameter.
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
    /// The `report_no` of the next version of the report, if any.
    pub replaced_by: Option<String>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(extend("example" = { "provider": "ICBC", "state": "ANSWERED", "code": null, "queries": 1 }))]
pub struct ProviderState {
    pub provider: String,
    #[schemars(extend("enum" = ["CREATED", "SENT", "ACKED", "ANSWERED", "REFUSED", "FAILED", "EXPIRED", "CANCELLED"]))]
    pub state: String,
    /// The error code that explains why there is no answer. With the state `ANSWERED`, it explains why a correction was rejected,
    /// and the report may be out of date.
    pub code: Option<String>,
    pub queries: i64,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(extend("example" = { "provider": "ICBC", "reason": "该账户已于2016年销户", "operator": "李明" }))]
pub struct Appeal {
    /// The code of the provider whose answer is contested, such as `ICBC`.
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
    /// Always `OPEN`. A different staff member at the department decides on the appeal.
    #[schemars(extend("enum" = ["OPEN"]))]
    pub state: String,
}

fn default_kinds() -> Vec<String> {
    vec!["DEPOSIT".to_owned(), "WEALTH".to_owned()]
}
