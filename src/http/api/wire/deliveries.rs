//! Bodies of `/v1/deliveries`, `/v1/batches` and `/v1/bills`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::conversion::Prebuilt;

/// One that was delivered has `delivered_at` and `receipt`, any other `state` and `since`
#[derive(Default, Serialize, JsonSchema)]
#[schemars(extend("example" = {
    "id": "b7f0", "delivered_at": "2017-07-10T09:00:00+08:00", "receipt": "204", "dataset": "assistance-payment",
    "resendable": true,
}))]
pub struct Delivery {
    pub id: String,
    /// its copy is kept, or it can go on its way again
    pub resendable: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dataset: Option<Option<String>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String", extend("format" = "date-time"))]
    pub delivered_at: Option<String>,
    /// what the receiver answered
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub receipt: Option<String>,
    /// of one that has not come through
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String", extend("enum" = ["refused", "parked", "waiting"]))]
    pub state: Option<String>,
    /// since when it is in this state
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String", extend("format" = "date-time"))]
    pub since: Option<String>,
    /// why it is set aside
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub code: Option<String>,
    /// its place in the mailbox
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "i64", extend("x-int64" = true))]
    pub cursor: Option<i64>,
    /// the oldest first; of one delivery alone, not in lists
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Vec<ResendLine>")]
    pub resends: Option<Vec<ResendLine>>,
    /// beside `resends`: `after` of their next page; null: this is the last
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<Option<String>>,
}

#[derive(Serialize, JsonSchema)]
#[schemars(extend("example" = { "id": "rs_3f2a", "state": "sent", "asked_at": "2017-07-11T09:00:00+08:00" }))]
pub struct ResendLine {
    pub id: String,
    #[schemars(extend("enum" = ["open", "sent", "refused", "lost"]))]
    pub state: String,
    #[schemars(with = "String", extend("format" = "date-time"))]
    pub asked_at: Option<String>,
}

#[derive(Serialize, JsonSchema)]
#[schemars(extend("example" = {
    "deliveries": [
        {
            "id": "b7f0", "delivered_at": "2017-07-10T09:00:00+08:00", "receipt": "204", "dataset": "assistance-payment",
            "resendable": true,
        },
    ],
    "next": null,
}))]
pub struct DeliveryList {
    pub deliveries: Vec<Delivery>,
    /// `after` of the next page; null: this is the last
    pub next: Option<String>,
    /// with `state=waiting`: what is still in the hub's queue
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub queued: Option<Option<i64>>,
}

#[derive(Serialize, JsonSchema)]
#[schemars(extend("example" = { "id": "rs_3f2a", "delivery": "b7f0", "state": "open" }))]
pub struct Resend {
    pub id: String,
    pub delivery: String,
    #[schemars(extend("enum" = ["open"]))]
    pub state: String,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(extend("example" = {
    "dataset": "service-request", "rows": 2, "sha256": "abababababababababababababababababababababababababababababababab",
}))]
pub struct Manifest {
    pub dataset: String,
    #[schemars(extend("minimum" = 0))]
    pub rows: u64,
    /// of the file
    #[schemars(extend("pattern" = "^[0-9a-fA-F]{64}$"))]
    pub sha256: String,
    /// of the file
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String", extend("pattern" = "^[0-9a-fA-F]{64}$"))]
    pub sm3: Option<String>,
}

#[derive(Serialize, JsonSchema)]
#[schemars(extend("example" = {
    "id": "ba_3f2a", "dataset": "service-request",
    "manifest": {
        "dataset": "service-request", "rows": 2, "sha256": "abababababababababababababababababababababababababababababababab",
    },
    "state": "announced", "faults": [], "announced_at": "2017-07-03T09:00:00+08:00", "upload": "/v1/batches/ba_3f2a/file",
}))]
pub struct Batch {
    pub id: String,
    pub dataset: String,
    pub manifest: Prebuilt<Manifest>,
    #[schemars(extend("enum" = ["announced", "accepted", "refused", "handed over"]))]
    pub state: String,
    /// the first hundred
    pub faults: Prebuilt<Vec<RowFault>>,
    #[schemars(with = "String", extend("format" = "date-time"))]
    pub announced_at: Option<String>,
    /// where the file goes
    pub upload: String,
}

#[derive(Serialize, JsonSchema)]
#[schemars(extend("example" = { "row": 2, "message": "the line is not JSON" }))]
pub struct RowFault {
    /// from 1
    pub row: i64,
    pub message: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub code: Option<String>,
    /// JSON pointer into the record
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pointer: Option<Option<String>>,
}

#[derive(Serialize, JsonSchema)]
#[schemars(extend("example" = {
    "batches": [
        {
            "id": "ba_3f2a", "dataset": "service-request",
            "manifest": {
                "dataset": "service-request", "rows": 2,
                "sha256": "abababababababababababababababababababababababababababababababab",
            },
            "state": "announced", "faults": [], "announced_at": "2017-07-03T09:00:00+08:00",
            "upload": "/v1/batches/ba_3f2a/file",
        },
    ],
    "next": null,
}))]
pub struct BatchList {
    pub batches: Vec<Batch>,
    /// `after` of the next page; null: this is the last
    pub next: Option<String>,
}

/// one JSON record a line
#[derive(JsonSchema)]
#[schemars(extend("format" = "binary", "contentMediaType" = "application/x-ndjson"))]
#[schemars(extend("example" = "{\"request_no\":\"WW1\"}\n"))]
pub struct BatchFile(pub String);

#[derive(Serialize, JsonSchema)]
#[schemars(extend("example" = {
    "date": "2017-07-10", "complete": true, "deliveries": 1, "bytes": 96,
    "sha256": "abababababababababababababababababababababababababababababababab",
    "sm3": "cdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcd",
    "link": "/v1/files/bank-icbc.2017-07-10.1499650000.ab12", "expires_at": "2017-07-11T09:05:00+08:00",
}))]
pub struct Bill {
    #[schemars(extend("format" = "date"))]
    pub date: String,
    /// false: the day is not over
    pub complete: bool,
    pub deliveries: i64,
    pub bytes: i64,
    #[schemars(extend("pattern" = "^[0-9a-fA-F]{64}$"))]
    pub sha256: String,
    #[schemars(extend("pattern" = "^[0-9a-fA-F]{64}$"))]
    pub sm3: String,
    /// good for five minutes, needs no signature
    pub link: String,
    #[schemars(with = "String", extend("format" = "date-time"))]
    pub expires_at: Option<String>,
}
