//! Bodies of `/v1/service-requests`.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{
    conversion::{Prebuilt, present},
    matters::{MatterStatus, MatterStep},
};

/// Fields of the dataset service-request; the others are made by the hub
#[derive(JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(extend("example" = {
    "request_no": "WW1", "at": "2017-07-03T09:00:00+08:00", "item_code": "01008", "division_code": "220171001001",
    "applicant_name": "王建国", "applicant_id_number": "220171197001010053",
}))]
pub struct ServiceRequest {
    #[schemars(extend("minLength" = 1, "maxLength" = 40))]
    pub request_no: String,
    /// when the citizen asked, or said this
    #[schemars(extend("format" = "date-time"))]
    pub at: String,
    #[schemars(extend("pattern" = "^[0-9]{5}$"))]
    pub item_code: String,
    /// of the community
    #[schemars(extend("pattern" = "^[0-9]{12}$"))]
    pub division_code: String,
    /// SUBMITTED if it is not given
    #[serde(default)]
    #[schemars(with = "String", extend("enum" = ["SUBMITTED", "SUPPLEMENT", "ACCEPTED", "NOT_ACCEPTED", "WITHDRAWN"]))]
    pub status: Option<String>,
    #[serde(default)]
    #[schemars(with = "String")]
    pub applicant_name: Option<String>,
    #[serde(default)]
    #[schemars(with = "String")]
    pub applicant_id_number: Option<String>,
    #[serde(default)]
    #[schemars(with = "String")]
    pub applicant_mobile: Option<String>,
    /// number on the platform that handed it over
    #[serde(default)]
    #[schemars(with = "String", extend("maxLength" = 40))]
    pub origin_no: Option<String>,
    /// web if it is not given
    #[serde(default)]
    #[schemars(with = "String", extend("enum" = ["window", "web", "app", "hotline", "self-service", "agent"]))]
    pub channel: Option<String>,
    /// who asks for the citizen
    #[serde(default)]
    #[schemars(with = "Agent")]
    pub agent: Option<Agent>,
    #[serde(default)]
    #[schemars(with = "BTreeMap<String, Value>")]
    pub form: Option<BTreeMap<String, Value>>,
    #[serde(default)]
    #[schemars(with = "Vec<Material>", extend("maxItems" = 200))]
    pub materials: Option<Vec<Material>>,
}

#[derive(JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(inline)]
pub struct Agent {
    pub name: String,
    #[serde(default)]
    #[schemars(with = "String")]
    pub id_number: Option<String>,
    #[serde(default)]
    #[schemars(with = "String")]
    pub mobile: Option<String>,
    #[serde(default)]
    #[schemars(with = "String")]
    pub relation: Option<String>,
}

#[derive(JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(inline)]
pub struct Material {
    pub name: String,
    #[serde(default)]
    #[schemars(with = "String")]
    pub sha256: Option<String>,
    #[serde(default)]
    #[schemars(with = "String", extend("format" = "date-time"))]
    pub received_at: Option<String>,
}

#[derive(Serialize, JsonSchema)]
#[schemars(extend("example" = { "request_no": "WW1", "state": "TAKEN", "event": "9f2c" }))]
pub struct ServiceRequestTaken {
    pub request_no: Prebuilt<String>,
    #[schemars(extend("enum" = ["TAKEN"]))]
    pub state: String,
    pub event: String,
}

/// The fields of a result that your agreement lists, each in its form: an encrypted one is longer than what the department wrote
#[derive(JsonSchema)]
#[schemars(extend("example" = { "decision": "准予发放", "document_no": "长民救〔2017〕12号" }))]
pub struct AgreedResult {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub decision: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub document_no: Option<String>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(extend("example" = {
    "id": "sm-3f2a", "request_no": "SQ1", "item_code": "01008", "dept": "01", "division_code": "220171001001",
    "status": "PROCESSING", "steps": [{ "step": "SUBMITTED", "at": "2017-07-03T09:00:00+08:00" }],
    "accepted_at": "2017-07-03T10:00:00+08:00", "due_at": "2017-07-14T17:00:00+08:00", "due_on": "2017-07-14",
    "due_provisional": false, "light": "green", "overdue": false, "auto": false, "result": null,
}))]
pub struct ServiceRequestState {
    pub request_no: String,
    pub status: Prebuilt<MatterStatus>,
    pub result: Option<Prebuilt<AgreedResult>>,
    /// beside a `result`: opens its encrypted fields, and names no delivery
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub deliveryid: Option<String>,
    /// of the matter that it belongs to; missing while nobody has looked at it
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub id: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub item_code: Option<Prebuilt<String>>,
    /// number of the department
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub dept: Option<Prebuilt<String>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub division_code: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Vec<MatterStep>")]
    pub steps: Option<Vec<MatterStep>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String", extend("format" = "date-time"))]
    pub accepted_at: Option<Prebuilt<String>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String", extend("format" = "date-time"))]
    pub due_at: Option<Prebuilt<String>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String", extend("format" = "date-time"))]
    pub completed_at: Option<Prebuilt<String>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "i64")]
    pub score: Option<Prebuilt<i64>>,
    /// the last day; null: the clock has not begun
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "present")]
    #[schemars(extend("format" = "date"))]
    pub due_on: Option<Option<String>>,
    /// the holidays of that year are not known yet
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "bool")]
    pub due_provisional: Option<bool>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String", extend("enum" = ["green", "yellow", "red"]))]
    pub light: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "bool")]
    pub overdue: Option<bool>,
    /// nobody judged the work in time
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "bool")]
    pub auto: Option<bool>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(extend("example" = { "score": 5, "comment": "办理及时" }))]
pub struct Evaluation {
    #[schemars(extend("minimum" = 1, "maximum" = 5))]
    pub score: i64,
    #[serde(default)]
    #[schemars(extend("maxLength" = 200))]
    pub comment: String,
}

#[derive(Serialize, JsonSchema)]
#[schemars(extend("example" = { "request_no": "WW1", "status": "EVALUATED", "score": 5, "repeated": false }))]
pub struct Evaluated {
    pub request_no: String,
    pub status: MatterStatus,
    pub score: i64,
    /// it was judged before
    pub repeated: bool,
}
