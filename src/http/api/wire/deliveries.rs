//! Bodies of `/v1/deliveries`, `/v1/batches` and `/v1/bills`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::conversion::Prebuilt;

/// The delivery of one event to you. A completed delivery has `delivered_at` and `receipt`. Any other has `state` and `since`.
#[derive(Default, Serialize, JsonSchema)]
#[schemars(extend("example" = {
    "id": "b7f0", "delivered_at": "2017-07-10T09:00:00+08:00", "receipt": "204", "dataset": "assistance-payment",
    "resendable": true,
}))]
pub struct Delivery {
    pub id: String,
    /// True if you can request a resend: the hub still stores a copy of the event, or the delivery is dead-lettered and can be
    /// retried.
    pub resendable: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dataset: Option<Option<String>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String", extend("format" = "date-time"))]
    pub delivered_at: Option<String>,
    /// The receipt recorded for the delivery, for example the HTTP status that your webhook returned.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub receipt: Option<String>,
    /// The state of an incomplete delivery. `refused`: you rejected it. `parked`: it was dead-lettered for another reason.
    /// `waiting`: you have not acknowledged it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String", extend("enum" = ["refused", "parked", "waiting"]))]
    pub state: Option<String>,
    /// When the delivery entered its current `state`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String", extend("format" = "date-time"))]
    pub since: Option<String>,
    /// The error code with which the delivery was dead-lettered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub code: Option<String>,
    /// The cursor of the delivery in your mailbox (`/v1/events`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "i64", extend("x-int64" = true))]
    pub cursor: Option<i64>,
    /// The resend requests for this delivery, oldest first. Omitted in list responses.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Vec<ResendLine>")]
    pub resends: Option<Vec<ResendLine>>,
    /// The pagination cursor for `resends`. Pass it as `after` to get their next page. Null on the last page.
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
    /// The pagination cursor. Pass it as `after` to get the next page. Null on the last page.
    pub next: Option<String>,
    /// The number of deliveries still in the hub's queue for you. Returned only for `state=waiting`.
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
    /// The SHA-256 digest of the batch file, in hexadecimal.
    #[schemars(extend("pattern" = "^[0-9a-fA-F]{64}$"))]
    pub sha256: String,
    /// The SM3 digest of the batch file, in hexadecimal.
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
    /// The validation errors in the file, limited to the first 100.
    pub faults: Prebuilt<Vec<RowFault>>,
    #[schemars(with = "String", extend("format" = "date-time"))]
    pub announced_at: Option<String>,
    /// The path to which you upload the file with `PUT`.
    pub upload: String,
}

#[derive(Serialize, JsonSchema)]
#[schemars(extend("example" = { "row": 2, "message": "the line is not JSON" }))]
pub struct RowFault {
    /// The row number, starting at 1.
    pub row: i64,
    pub message: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub code: Option<String>,
    /// A JSON Pointer to the invalid value within the row's record.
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
    /// The pagination cursor. Pass it as `after` to get the next page. Null on the last page.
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
    /// False if the day has not ended, so that more deliveries may still be added.
    pub complete: bool,
    pub deliveries: i64,
    pub bytes: i64,
    #[schemars(extend("pattern" = "^[0-9a-fA-F]{64}$"))]
    pub sha256: String,
    #[schemars(extend("pattern" = "^[0-9a-fA-F]{64}$"))]
    pub sm3: String,
    /// The download link for the file of the day's deliveries. It is valid for five minutes and needs no request signature.
    pub link: String,
    #[schemars(with = "String", extend("format" = "date-time"))]
    pub expires_at: Option<String>,
}
