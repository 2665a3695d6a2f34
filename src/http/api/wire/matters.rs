//! Bodies of `/v1/matters`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::conversion::{Prebuilt, present};

#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(extend("enum" = [
    "SUBMITTED", "SUPPLEMENT", "ACCEPTED", "NOT_ACCEPTED", "DISPATCHED", "PROCESSING", "SUSPENDED", "COMPLETED", "REJECTED",
    "EVALUATED", "WITHDRAWN", "JOINED",
]))]
#[schemars(extend("example" = "PROCESSING"))]
pub struct MatterStatus(pub String);

#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(extend("example" = { "step": "ACCEPTED", "at": "2017-07-03T10:00:00+08:00", "dept": "01" }))]
pub struct MatterStep {
    pub step: MatterStatus,
    #[schemars(extend("format" = "date-time"))]
    pub at: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub dept: Option<String>,
}

#[derive(Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(extend("example" = { "decision": "准予发放", "document_no": "长民救〔2017〕12号" }))]
pub struct MatterResult {
    #[schemars(extend("minLength" = 1, "maxLength" = 200))]
    pub decision: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schemars(extend("maxLength" = 60))]
    pub document_no: String,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(extend("example" = {
    "id": "sm-3f2a", "request_no": "SQ1", "item_code": "01008", "dept": "01", "division_code": "220171001001",
    "status": "PROCESSING", "steps": [{ "step": "SUBMITTED", "at": "2017-07-03T09:00:00+08:00" }],
    "accepted_at": "2017-07-03T10:00:00+08:00", "due_at": "2017-07-14T17:00:00+08:00", "due_on": "2017-07-14",
    "due_provisional": false, "light": "green", "overdue": false, "auto": false,
    "legal_steps": ["suspend", "complete", "reject", "progress"],
}))]
pub struct Matter {
    pub id: String,
    /// The service request number that was given to the citizen.
    pub request_no: String,
    pub status: Prebuilt<MatterStatus>,
    pub item_code: Prebuilt<String>,
    /// The code of the responsible department.
    pub dept: Prebuilt<String>,
    pub division_code: String,
    pub steps: Vec<MatterStep>,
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
    #[schemars(extend("format" = "date"))]
    pub due_on: Option<String>,
    /// True if `due_on` is provisional because the public holidays of that year are not known yet.
    pub due_provisional: bool,
    #[schemars(extend("enum" = ["green", "yellow", "red"]))]
    pub light: String,
    pub overdue: bool,
    /// True if the score was assigned automatically because the citizen gave no rating in time.
    pub auto: bool,
    /// The result of the service request. Omitted in list responses.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "present")]
    pub result: Option<Option<Prebuilt<MatterResult>>>,
    /// The steps that you may submit in the current status. Omitted in list responses.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Vec<String>")]
    pub legal_steps: Option<Vec<String>>,
    /// In the response to a step, true if that step had already been recorded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "bool")]
    pub repeated: Option<bool>,
}

#[derive(Serialize, JsonSchema)]
#[schemars(extend("example" = {
    "matters": [
        {
            "id": "sm-3f2a", "request_no": "SQ1", "item_code": "01008", "dept": "01", "division_code": "220171001001",
            "status": "PROCESSING", "steps": [{ "step": "SUBMITTED", "at": "2017-07-03T09:00:00+08:00" }],
            "accepted_at": "2017-07-03T10:00:00+08:00", "due_at": "2017-07-14T17:00:00+08:00", "due_on": "2017-07-14",
            "due_provisional": false, "light": "green", "overdue": false, "auto": false,
        },
    ],
    "next": null,
}))]
pub struct MatterList {
    pub matters: Vec<Matter>,
    /// The pagination cursor. Pass it as `after` to get the next page. Null on the last page.
    pub next: Option<String>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(extend("example" = { "step": "complete", "result": { "decision": "准予发放" } }))]
pub struct Step {
    #[schemars(extend("enum" = ["take", "wrong_dept", "suspend", "resume", "progress", "complete", "reject"]))]
    pub step: String,
    /// When the step was performed. The hub uses this time to detect late and duplicate steps.
    #[serde(default)]
    #[schemars(with = "String", extend("format" = "date-time"))]
    pub at: Option<String>,
    /// The reason or progress note. Required for `suspend`, `reject` and `progress`.
    #[serde(default)]
    #[schemars(extend("maxLength" = 200))]
    pub reason: String,
    /// For `wrong_dept`, the code of the correct department, if you know it.
    #[serde(default)]
    pub dept: String,
    /// The result of the service request. Required for `complete`.
    #[serde(default)]
    pub result: MatterResult,
}

/// The service request after the step. If the step returned it (`wrong_dept`), the response only confirms the return.
#[derive(Serialize, JsonSchema)]
#[serde(untagged)]
#[schemars(extend("example" = { "id": "sm-3f2a", "status": "RETURNED", "repeated": false }))]
pub enum StepDone {
    Matter(Box<Matter>),
    GivenBack(GivenBack),
}

#[derive(Serialize, JsonSchema)]
#[schemars(extend("example" = { "id": "sm-3f2a", "status": "RETURNED", "repeated": false }))]
pub struct GivenBack {
    pub id: String,
    #[schemars(extend("enum" = ["RETURNED"]))]
    pub status: String,
    pub repeated: bool,
}
