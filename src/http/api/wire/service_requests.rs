//! Bodies of `/v1/service-requests`.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{
    conversion::{Prebuilt, present},
    matters::{MatterStatus, MatterStep},
};

/// The fields of the `service-request` dataset that you submit. The hub generates the other fields.
#[derive(JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(extend("example" = {
    "request_no": "WW1", "at": "2017-07-03T09:00:00+08:00", "item_code": "01008", "division_code": "220171001001",
    "applicant_name": "王建国", "applicant_id_number": "220171197001010053",
}))]
pub struct ServiceRequest {
    #[schemars(extend("minLength" = 1, "maxLength" = 40))]
    pub request_no: String,
    /// When the citizen submitted the request or, for an update, when the change was made.
    #[schemars(extend("format" = "date-time"))]
    pub at: String,
    #[schemars(extend("pattern" = "^[0-9]{5}$"))]
    pub item_code: String,
    /// The 12-digit administrative division code of the community.
    #[schemars(extend("pattern" = "^[0-9]{12}$"))]
    pub division_code: String,
    /// The status of the request on your platform. Defaults to `SUBMITTED`.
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
    /// If another platform forwarded the request, its number on that platform.
    #[serde(default)]
    #[schemars(with = "String", extend("maxLength" = 40))]
    pub origin_no: Option<String>,
    /// The channel through which the request was made. Defaults to `web`.
    #[serde(default)]
    #[schemars(with = "String", extend("enum" = ["window", "web", "app", "hotline", "self-service", "agent"]))]
    pub channel: Option<String>,
    /// The person who submits the request on the citizen's behalf.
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

/// The result fields that your agreement lists, each in the agreed form. An encrypted value is longer than the original text.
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
    /// Accompanies `result`, and is needed to decrypt its encrypted fields. It does not identify a delivery.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub deliveryid: Option<String>,
    /// The ID of the hub's record (matter) that tracks this request. Absent until the hub has processed the request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub id: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub item_code: Option<Prebuilt<String>>,
    /// The code of the responsible department.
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
    /// The last day for completing the request. Null if the processing period has not started.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "present")]
    #[schemars(extend("format" = "date"))]
    pub due_on: Option<Option<String>>,
    /// True if `due_on` is provisional because the public holidays of that year are not known yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "bool")]
    pub due_provisional: Option<bool>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String", extend("enum" = ["green", "yellow", "red"]))]
    pub light: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "bool")]
    pub overdue: Option<bool>,
    /// True if the score was assigned automatically because the citizen gave no rating in time.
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
    /// True if the rating had already been recorded.
    pub repeated: bool,
}
