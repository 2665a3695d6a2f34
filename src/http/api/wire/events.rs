//! Bodies of `/v1/events` and of webhooks.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::conversion::Prebuilt;

/// A CloudEvents 1.0 event in structured mode. Its record contains only the fields that your agreement allows.
#[derive(JsonSchema)]
#[schemars(extend("example" = {
    "specversion": "1.0", "id": "9f2c", "source": "/systems/fund-payment", "type": "assistance-payment.upsert",
    "subject": "220171UD2017070100000001", "time": "2017-07-10T00:00:00+08:00",
    "dataschema": "https://hub.example/v1/schemas/4be1c07d52a9f3e86b1d0c7a/assistance-payment/v1",
    "datacontenttype": "application/json", "division": "220105000000", "sequence": "00000001499616000000",
    "partitionkey": "5c1e", "contenthash": "e17a", "occurrence": "07d3", "bookdate": "2017-07-10", "purpose": "payroll",
    "deliveryid": "b7f0", "subscription": "bank-jlbank",
    "data": { "record": { "payment_no": "220171UD2017070100000001", "payee_name": "王*", "amount": "480.00" } },
}))]
pub struct Event {
    #[schemars(extend("const" = "1.0"))]
    pub specversion: String,
    /// The event ID. It is unique for each delivered event and stays the same on every retry, so you can deduplicate by it.
    pub id: String,
    /// The source system, as `/systems/<system>`.
    pub source: String,
    /// The event type: `<dataset>.upsert`, `<dataset>.delete` or `<dataset>.event`. Changes of person keys have the types
    /// `person.merged` and `person.split`.
    #[serde(rename = "type")]
    pub kind: String,
    /// The key of the object in its source system, or a pseudonym for that key. Treat it as an opaque, case-sensitive string.
    pub subject: String,
    /// When the event occurred in the source system.
    #[schemars(extend("format" = "date-time"))]
    pub time: String,
    /// The URL of the JSON Schema for `data`. It ends with `<dataset>/v<major>`.
    pub dataschema: String,
    /// True if the record's schema version only extends version 1, with more fields or wider values. The record then describes
    /// the same object as in version 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "bool")]
    pub widens: Option<bool>,
    pub datacontenttype: String,
    /// The 12-digit administrative division code.
    pub division: String,
    /// Orders the versions of an object. It has 20 characters. Compare values as strings: a lower value is an older version.
    pub sequence: String,
    /// Events with the same partition key normally arrive in order. Use `sequence` to detect an older version that arrives late.
    pub partitionkey: String,
    pub contenthash: String,
    pub occurrence: String,
    #[schemars(extend("format" = "date"))]
    pub bookdate: String,
    /// The purpose for which your agreement allows you to use the data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub purpose: Option<String>,
    /// The authorisation under which the data was requested.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub authorization: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub traceparent: Option<String>,
    /// The delivery ID, which stays the same on retries and resends. Use it to deduplicate, to refer to the delivery in the API,
    /// and to decrypt encrypted fields.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub deliveryid: Option<String>,
    /// Your partner identifier, as the recipient of the event.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub subscription: Option<String>,
    /// of a query: until when your answer is awaited
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String", extend("format" = "date-time"))]
    pub dueat: Option<String>,
    /// The ID of the backfill that sent this record. Present only on historical records that are sent by a backfill.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub backfill: Option<String>,
    pub data: EventData,
}

#[derive(JsonSchema)]
#[schemars(extend("example" = {
    "record": { "payment_no": "220171UD2017070100000001", "payee_name": "王*", "amount": "480.00" },
}))]
pub struct EventData {
    /// The dataset fields that your agreement lists, each in the agreed form, such as plain, masked or encrypted.
    pub record: BTreeMap<String, Value>,
    /// Data quality corrections (`fix`) and warnings (`warn`) for the fields that your agreement covers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Vec<Quality>")]
    pub quality: Option<Vec<Quality>>,
}

#[derive(JsonSchema)]
#[schemars(extend("example" = { "rule": "date-order", "level": "warn", "field": "admit_date" }))]
pub struct Quality {
    pub rule: String,
    #[schemars(extend("enum" = ["warn", "fix"]))]
    pub level: String,
    pub field: String,
}

#[derive(Serialize, JsonSchema)]
#[schemars(extend("example" = {
    "cursor": 1, "event": null,
    "withheld": {
        "code": "CH-6646", "en": "the agreement has expired or no longer covers this event", "zh": "协议已到期或不再覆盖该数据",
    },
}))]
pub struct MailboxEntry {
    #[schemars(extend("x-int64" = true))]
    pub cursor: i64,
    pub event: Option<Prebuilt<Event>>,
    /// The reason why the event is withheld. Present when `event` is null.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Withheld")]
    pub withheld: Option<Withheld>,
}

#[derive(Serialize, JsonSchema)]
#[schemars(extend("example" = {
    "code": "CH-6646", "en": "the agreement has expired or no longer covers this event", "zh": "协议已到期或不再覆盖该数据",
}))]
pub struct Withheld {
    pub code: String,
    pub en: String,
    pub zh: String,
}

#[derive(Serialize, JsonSchema)]
#[schemars(extend("example" = {
    "events": [
        {
            "cursor": 1,
            "event": {
                "specversion": "1.0", "id": "9f2c", "source": "/systems/fund-payment", "type": "assistance-payment.upsert",
                "subject": "220171UD2017070100000001", "time": "2017-07-10T00:00:00+08:00",
                "dataschema": "https://hub.example/v1/schemas/4be1c07d52a9f3e86b1d0c7a/assistance-payment/v1",
                "datacontenttype": "application/json", "division": "220105000000", "sequence": "00000001499616000000",
                "partitionkey": "5c1e", "contenthash": "e17a", "occurrence": "07d3", "bookdate": "2017-07-10",
                "purpose": "payroll", "deliveryid": "b7f0", "subscription": "bank-jlbank",
                "data": { "record": { "payment_no": "220171UD2017070100000001", "payee_name": "王*", "amount": "480.00" } },
            },
        },
    ],
    "next": 1, "more": false,
}))]
pub struct EventPage {
    /// The mailbox entries, oldest first.
    pub events: Vec<MailboxEntry>,
    /// The cursor to pass as `after` for the next page. Acknowledge this cursor once you have stored the events.
    #[schemars(extend("x-int64" = true))]
    pub next: i64,
    /// True if more events are available now.
    pub more: bool,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(extend("example" = { "cursor": 1 }))]
pub struct Acknowledgement {
    /// Confirms that you have durably stored all events up to and including this cursor.
    #[schemars(extend("minimum" = 0, "x-int64" = true))]
    pub cursor: i64,
}

#[derive(Serialize, JsonSchema)]
#[schemars(extend("example" = { "acknowledged": 1 }))]
pub struct Acknowledged {
    #[schemars(extend("x-int64" = true))]
    pub acknowledged: i64,
}

/// Several events in one webhook request. Used if the hub's configuration for you has `batch = true`.
#[derive(JsonSchema)]
#[schemars(extend("example" = [
    {
        "specversion": "1.0", "id": "9f2c", "source": "/systems/fund-payment", "type": "assistance-payment.upsert",
        "subject": "220171UD2017070100000001", "time": "2017-07-10T00:00:00+08:00",
        "dataschema": "https://hub.example/v1/schemas/4be1c07d52a9f3e86b1d0c7a/assistance-payment/v1",
        "datacontenttype": "application/json", "division": "220105000000", "sequence": "00000001499616000000",
        "partitionkey": "5c1e", "contenthash": "e17a", "occurrence": "07d3", "bookdate": "2017-07-10", "purpose": "payroll",
        "deliveryid": "b7f0", "subscription": "bank-jlbank",
        "data": { "record": { "payment_no": "220171UD2017070100000001", "payee_name": "王*", "amount": "480.00" } },
    },
]))]
pub struct EventBatch(pub Vec<Event>);
