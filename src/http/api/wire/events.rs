//! Bodies of `/v1/events` and of webhooks.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::conversion::Prebuilt;

/// A CloudEvent 1.0 in structured mode, cut to the agreement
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
    /// unique for each delivered event, and the same on every retry of it
    pub id: String,
    /// /systems/<system>
    pub source: String,
    /// <dataset>.upsert, .delete or .event
    #[serde(rename = "type")]
    pub kind: String,
    /// the object's own key at its source
    pub subject: String,
    /// when it happened at the source
    #[schemars(extend("format" = "date-time"))]
    pub time: String,
    /// the URL of the JSON Schema of `data`; it ends with <dataset>/v<major>
    pub dataschema: String,
    /// its version merely widens version 1, and it speaks of the same object as there
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "bool")]
    pub widens: Option<bool>,
    pub datacontenttype: String,
    /// 12 digits
    pub division: String,
    /// 20 characters, compared as strings: a lower one is older
    pub sequence: String,
    /// events of the same come in order
    pub partitionkey: String,
    pub contenthash: String,
    pub occurrence: String,
    #[schemars(extend("format" = "date"))]
    pub bookdate: String,
    /// what you may use it for
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub purpose: Option<String>,
    /// the authorisation under which it was asked for
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub authorization: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub traceparent: Option<String>,
    /// the same delivery always has the same
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub deliveryid: Option<String>,
    /// you
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub subscription: Option<String>,
    /// of a query: until when your answer is awaited
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String", extend("format" = "date-time"))]
    pub dueat: Option<String>,
    /// of a record that you get late: the number of that order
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
    /// fields of the dataset that the agreement lists, in its forms
    pub record: BTreeMap<String, Value>,
    /// repairs and doubts, where the agreement shows them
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
    /// why there is no event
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
    /// oldest first
    pub events: Vec<MailboxEntry>,
    /// `after` of the next page, and what to acknowledge
    #[schemars(extend("x-int64" = true))]
    pub next: i64,
    /// there are more now
    pub more: bool,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(extend("example" = { "cursor": 1 }))]
pub struct Acknowledgement {
    /// everything up to this one is safe with you
    #[schemars(extend("minimum" = 0, "x-int64" = true))]
    pub cursor: i64,
}

#[derive(Serialize, JsonSchema)]
#[schemars(extend("example" = { "acknowledged": 1 }))]
pub struct Acknowledged {
    #[schemars(extend("x-int64" = true))]
    pub acknowledged: i64,
}

/// several events in one request, where the partner file says `batch = true`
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
