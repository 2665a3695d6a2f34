//! Bodies of `/v1/disputes`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(extend("example" = { "delivery_id": "b7f0", "pointer": "/amount", "problem": "金额有误", "proposed": "580.00" }))]
pub struct NewDispute {
    /// as long as its copy is kept, seven days
    #[serde(default)]
    #[schemars(with = "String")]
    pub delivery_id: Option<String>,
    /// instead of `delivery_id`
    #[serde(default)]
    #[schemars(with = "DisputedEvent")]
    pub event: Option<DisputedEvent>,
    /// JSON pointer into the record
    #[schemars(extend("pattern" = "^/", "maxLength" = 200))]
    pub pointer: String,
    /// what is wrong
    #[schemars(extend("minLength" = 1, "maxLength" = 1000))]
    pub problem: String,
    /// the right value, if you know it
    #[serde(default)]
    #[schemars(with = "Value")]
    pub proposed: Option<Value>,
}

/// Attributes of the event, as you received them
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(extend("example" = {
    "id": "9f2c", "source": "/systems/fund-payment",
    "dataschema": "https://hub.example/v1/schemas/4be1c07d52a9f3e86b1d0c7a/assistance-payment/v1",
    "subject": "220171UD2017070100000001",
}))]
pub struct DisputedEvent {
    pub id: String,
    pub source: String,
    pub dataschema: String,
    pub subject: String,
}

#[derive(Serialize, JsonSchema)]
#[schemars(extend("example" = {
    "id": "dp-3f2a", "dataset": "assistance-payment", "event": { "id": "9f2c", "subject": "220171UD2017070100000001" },
    "pointer": "/amount", "state": "opened", "outcome": null, "opened_at": "2017-07-11T09:00:00+08:00", "due_on": "2017-07-25",
    "due_provisional": false, "overdue": false, "answered_at": null, "closed_at": null,
}))]
pub struct Dispute {
    pub id: String,
    pub dataset: String,
    pub event: DisputeEvent,
    pub pointer: String,
    #[schemars(extend("enum" = ["opened", "sent", "answered", "closed"]))]
    pub state: String,
    #[schemars(extend("enum" = ["corrected", "rejected", null]))]
    pub outcome: Option<String>,
    #[schemars(with = "String", extend("format" = "date-time"))]
    pub opened_at: Option<String>,
    /// the last day for the answer
    #[schemars(extend("format" = "date"))]
    pub due_on: String,
    /// the holidays of that year are not known yet
    pub due_provisional: bool,
    pub overdue: bool,
    #[schemars(extend("format" = "date-time"))]
    pub answered_at: Option<String>,
    /// everybody has the right value
    #[schemars(extend("format" = "date-time"))]
    pub closed_at: Option<String>,
    /// why it was rejected; not in lists
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<Option<String>>,
    /// who had the wrong value; not in lists
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Receivers")]
    pub receivers: Option<Receivers>,
    /// what you get; not in lists
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub yours: Option<Option<OwnCorrection>>,
}

#[derive(Serialize, JsonSchema)]
#[schemars(extend("example" = { "id": "9f2c", "subject": "220171UD2017070100000001" }))]
pub struct DisputeEvent {
    pub id: String,
    pub subject: String,
}

#[derive(Serialize, JsonSchema)]
#[schemars(extend("example" = { "all": 2, "done": 1 }))]
pub struct Receivers {
    pub all: i64,
    pub done: i64,
}

#[derive(Serialize, JsonSchema)]
#[schemars(extend("example" = { "kind": "version", "state": "received", "delivery_id": "c8e1" }))]
pub struct OwnCorrection {
    /// withdrawal: give the wrong value up
    #[schemars(extend("enum" = ["version", "withdrawal"]))]
    pub kind: String,
    #[schemars(extend("enum" = ["due", "sent", "received", "waived"]))]
    pub state: String,
    pub delivery_id: Option<String>,
}

#[derive(Serialize, JsonSchema)]
#[schemars(extend("example" = {
    "disputes": [
        {
            "id": "dp-3f2a", "dataset": "assistance-payment", "event": { "id": "9f2c", "subject": "220171UD2017070100000001" },
            "pointer": "/amount", "state": "opened", "outcome": null, "opened_at": "2017-07-11T09:00:00+08:00",
            "due_on": "2017-07-25", "due_provisional": false, "overdue": false, "answered_at": null, "closed_at": null,
        },
    ],
    "next": null,
}))]
pub struct DisputeList {
    pub disputes: Vec<Dispute>,
    /// `after` of the next page; null: this is the last
    pub next: Option<String>,
}
