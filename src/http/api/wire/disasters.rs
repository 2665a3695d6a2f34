//! Bodies of `/v1/disasters`.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::common::Fault;

#[derive(Serialize, JsonSchema)]
#[schemars(extend("example" = {
    "disasters": [
        {
            "event_no": "0102002017071322022101", "hazard": "010200", "reports": 1, "places": 1,
            "newest_as_of": "2017-07-13T19:00:00+08:00",
        },
    ],
}))]
pub struct DisasterList {
    pub disasters: Vec<Disaster>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(extend("example" = {
    "event_no": "0102002017071322022101", "hazard": "010200", "reports": 1, "places": 1,
    "newest_as_of": "2017-07-13T19:00:00+08:00",
}))]
pub struct Disaster {
    pub event_no: String,
    pub hazard: String,
    pub reports: i64,
    pub places: i64,
    #[schemars(extend("format" = "date-time"))]
    pub newest_as_of: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub merged_into: Option<String>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(extend("example" = {
    "event_no": "0102002017071322022101", "division": "220200000000", "name": "吉林市", "as_of": "2017-07-13T20:00:00+08:00",
    "hazard": "010200", "totals": { "A02": 100 }, "not_stated": {},
    "places": {
        "townships": 12, "counted": 1, "silent": [], "stale": [], "late": [], "returned": [], "refused": [], "asked": [],
    },
    "direct": [], "below": [], "published": [], "conflicts": [],
}))]
pub struct DisasterView {
    pub event_no: String,
    pub division: String,
    pub name: String,
    #[schemars(extend("format" = "date-time"))]
    pub as_of: String,
    pub hazard: String,
    /// The totals by indicator code. Counts are JSON numbers. Areas and losses are decimal strings.
    pub totals: BTreeMap<String, Figure>,
    /// By indicator code, the number of reporting divisions that omitted an indicator which others reported.
    pub not_stated: BTreeMap<String, i64>,
    pub places: Places,
    /// The counties that report directly to both the province and the ministry.
    pub direct: Vec<DirectReportCounty>,
    /// The emergency level, from `I` (most severe) to `IV`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String", extend("enum" = ["I", "II", "III", "IV"]))]
    pub emergency_level: Option<String>,
    pub below: Vec<DivisionTotals>,
    /// The figures published by other agencies. They are not included in `totals`.
    pub published: Vec<PublishedFigures>,
    /// The indicators for which the latest figures of two sources differ.
    pub conflicts: Vec<String>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct DirectReportCounty {
    pub county: String,
    pub dead_and_missing: i64,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(extend("example" = {
    "townships": 12, "counted": 1, "silent": [], "stale": [], "late": [], "returned": [], "refused": [], "asked": [],
}))]
pub struct Places {
    pub townships: i64,
    /// The number of divisions whose figures are included in the totals.
    pub counted: i64,
    /// The townships that have no report included in the totals.
    pub silent: Vec<String>,
    /// places whose daily report is missing
    pub stale: Vec<String>,
    pub late: Vec<LateReport>,
    pub returned: Vec<String>,
    pub refused: Vec<ExcludedReport>,
    /// The reports whose figures failed a plausibility check and await review. These figures still count.
    pub asked: Vec<QueriedReport>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct LateReport {
    pub report: String,
    pub minutes: i64,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct ExcludedReport {
    pub report: String,
    pub why: String,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct QueriedReport {
    pub report: String,
    pub questions: Vec<Fault>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(extend("example" = { "division": "220221000000", "name": "永吉县", "counted": 1, "totals": { "A02": 100 } }))]
pub struct DivisionTotals {
    pub division: String,
    pub name: String,
    pub counted: i64,
    /// The totals by indicator code. Counts are JSON numbers. Areas and losses are decimal strings.
    pub totals: BTreeMap<String, Figure>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(extend("example" = {
    "source": "省防汛抗旱指挥部", "as_of": "2017-07-13T18:00:00+08:00", "figures": { "A02": 120 },
}))]
pub struct PublishedFigures {
    pub source: String,
    #[schemars(extend("format" = "date-time"))]
    pub as_of: String,
    pub figures: BTreeMap<String, Value>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(inline, extend("type" = ["integer", "string"]))]
pub struct Figure(pub Value);
