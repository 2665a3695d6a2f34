//! Bodies of `/v1/disputes`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(extend("example" = { "delivery_id": "b7f0", "pointer": "/amount", "problem": "金额有误", "proposed": "580.00" }))]
pub struct NewDispute {
    /// The ID of the disputed delivery. It can be used for seven days, while the hub stores a copy of the delivery.
    #[serde(default)]
    #[schemars(with = "String")]
    pub delivery_id: Option<String>,
    /// Identifies the disputed event, as an alternative to `delivery_id`.
    #[serde(default)]
    #[schemars(with = "DisputedEvent")]
    pub event: Option<DisputedEvent>,
    /// A JSON Pointer to the disputed field within the record.
    #[schemars(extend("pattern" = "^/", "maxLength" = 200))]
    pub pointer: String,
    /// A description of what is wrong with the value.
    #[schemars(extend("minLength" = 1, "maxLength" = 1000))]
    pub problem: String,
    /// The correct value, if you know it.
    #[serde(default)]
    #[schemars(with = "Value")]
    pub proposed: Option<Value>,
}

/// The attributes that identify the disputed event, exactly as you received them.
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
    /// The last day on which the dispute can be answered on time.
    #[schemars(extend("format" = "date"))]
    pub due_on: String,
    /// True if `due_on` is provisional because the public holidays of that year are not known yet.
    pub due_provisional: bool,
    pub overdue: bool,
    #[schemars(extend("format" = "date-time"))]
    pub answered_at: Option<String>,
    /// When the dispute was closed, either because it was rejected or because no recipient's correction is outstanding. Null
    /// until then.
    #[schemars(extend("format" = "date-time"))]
    pub closed_at: Option<String>,
    /// The reason why the dispute was rejected. Omitted in list responses.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<Option<String>>,
    /// How many recipients received the wrong value (`all`), and for how many the correction is complete (`done`). Omitted in
    /// list responses.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Receivers")]
    pub receivers: Option<Receivers>,
    /// The correction that is addressed to you, if any. Omitted in list responses.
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
    /// `version`: you receive the corrected record. `withdrawal`: you receive a delete event and must discard the wrong record.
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
    /// The pagination cursor. Pass it as `after` to get the next page. Null on the last page.
    pub next: Option<String>,
}
