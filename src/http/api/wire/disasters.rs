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
    /// by indicator; counts are numbers, areas and losses texts with their decimals
    pub totals: BTreeMap<String, Figure>,
    /// how many places do not state what others do
    pub not_stated: BTreeMap<String, i64>,
    pub places: Places,
    /// counties that report to province and ministry at once
    pub direct: Vec<DirectReportCounty>,
    /// I is the gravest
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String", extend("enum" = ["I", "II", "III", "IV"]))]
    pub emergency_level: Option<String>,
    pub below: Vec<DivisionTotals>,
    /// what other agencies say
    pub published: Vec<PublishedFigures>,
    /// indicators of which two say different things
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
    /// places whose figures count
    pub counted: i64,
    /// townships without a report
    pub silent: Vec<String>,
    /// places whose daily report is missing
    pub stale: Vec<String>,
    pub late: Vec<LateReport>,
    pub returned: Vec<String>,
    pub refused: Vec<ExcludedReport>,
    /// reports about which a question is open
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
    /// by indicator; counts are numbers, areas and losses texts with their decimals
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
