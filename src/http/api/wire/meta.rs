//! Bodies of `/v1/meta`, and the documents that describe the API.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::common::Words;

/// An OpenAPI 3.1 document.
#[derive(Serialize, JsonSchema)]
#[schemars(extend("type" = "object", "additionalProperties" = true))]
#[schemars(extend("example" = {
    "openapi": "3.1.0", "info": { "title": "civilhub partner API", "version": "0.3.0" }, "paths": {},
}))]
pub struct Description(pub Value);

/// A self-contained JSON Schema (draft 2020-12).
#[derive(Serialize, JsonSchema)]
#[schemars(extend("type" = "object", "additionalProperties" = true))]
#[schemars(extend("example" = { "title": "服务事项", "type": "object", "properties": { "request_no": { "type": "string" } } }))]
pub struct DatasetSchema(pub Value);

#[derive(Serialize, JsonSchema)]
#[schemars(extend("example" = {
    "errors": [
        {
            "code": "CH-6620", "status": 429, "message": { "en": "too many requests", "zh": "请求过于频繁" },
            "hint": "wait for the time given in Retry-After", "hint_zh": "按 Retry-After 等待", "retryable": true,
        },
    ],
}))]
pub struct ErrorList {
    pub errors: Vec<ErrorKind>,
}

#[derive(Serialize, JsonSchema)]
#[schemars(extend("example" = {
    "code": "CH-6620", "status": 429, "message": { "en": "too many requests", "zh": "请求过于频繁" },
    "hint": "wait for the time given in Retry-After", "hint_zh": "按 Retry-After 等待", "retryable": true,
}))]
pub struct ErrorKind {
    pub code: String,
    pub status: i64,
    pub message: Words,
    pub hint: String,
    pub hint_zh: String,
    /// the same request may succeed later
    pub retryable: bool,
}

#[derive(Serialize, JsonSchema)]
#[schemars(extend("example" = {
    "partner": "bank-icbc",
    "datasets": [
        {
            "dataset": "person", "schema": "person/v1", "name": "人员", "allowed": false,
            "reason": { "en": "no agreement covers this dataset", "zh": "没有覆盖该数据集的协议" }, "agreements": [],
        },
    ],
    "operations": [{ "method": "GET", "path": "/v1/keys", "en": "List the caller's public keys", "zh": "密钥列表" }],
}))]
pub struct ServiceList {
    pub partner: String,
    pub datasets: Vec<DatasetService>,
    pub operations: Vec<OperationLine>,
}

#[derive(Serialize, JsonSchema)]
#[schemars(extend("example" = {
    "dataset": "person", "schema": "person/v1", "name": "人员", "allowed": false,
    "reason": { "en": "no agreement covers this dataset", "zh": "没有覆盖该数据集的协议" }, "agreements": [],
}))]
pub struct DatasetService {
    pub dataset: String,
    /// The name and major version of the schema: `<dataset>/v<major>`.
    pub schema: String,
    pub name: String,
    pub allowed: bool,
    /// The reason why you have no access to the dataset. Null if you have access.
    pub reason: Option<Words>,
    pub agreements: Vec<String>,
}

#[derive(Serialize, JsonSchema)]
#[schemars(extend("example" = {
    "method": "GET", "path": "/v1/keys", "en": "List the caller's public keys", "zh": "密钥列表",
}))]
pub struct OperationLine {
    pub method: String,
    pub path: String,
    pub en: String,
    pub zh: String,
}

#[derive(Serialize, JsonSchema)]
#[schemars(extend("example" = {
    "partner": "bank-icbc",
    "agreements": [
        {
            "id": "jlbank-payroll", "dataset": "assistance-payment", "purpose": "payroll",
            "legal_basis": "吉林省民政资金社会化发放协议 2017-03", "when": "recorded", "valid_from": "2017-07-01",
            "valid_to": "2027-12-31", "in_force": true, "days_left": 365, "divisions": ["22"],
            "fields": { "payment_no": "plain", "payee_name": "masked" },
        },
    ],
}))]
pub struct AgreementList {
    pub partner: String,
    /// The base URL of your partner-specific schemas. Append `/<dataset>/v<major>` to fetch a schema.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub schemas: Option<String>,
    pub agreements: Vec<Agreement>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(extend("example" = {
    "id": "jlbank-payroll", "dataset": "assistance-payment", "purpose": "payroll",
    "legal_basis": "吉林省民政资金社会化发放协议 2017-03", "when": "recorded", "valid_from": "2017-07-01",
    "valid_to": "2027-12-31", "in_force": true, "days_left": 365, "divisions": ["22"],
    "fields": { "payment_no": "plain", "payee_name": "masked" },
}))]
pub struct Agreement {
    pub id: String,
    pub dataset: String,
    pub purpose: String,
    pub legal_basis: String,
    /// `recorded`: every matching record is delivered automatically. `requested`: data is provided only on request.
    #[schemars(extend("enum" = ["recorded", "requested"]))]
    pub when: String,
    #[schemars(extend("format" = "date"))]
    pub valid_from: String,
    /// The last day on which the agreement is valid.
    #[schemars(extend("format" = "date"))]
    pub valid_to: String,
    pub in_force: bool,
    pub days_left: i64,
    /// The prefixes of the administrative division codes that the agreement covers.
    pub divisions: Vec<String>,
    /// The form in which each field is delivered, by field name.
    #[schemars(extend("additionalProperties" = {
        "type": "string", "enum": ["plain", "screened", "masked", "hashed", "encrypted", "coarse"],
    }))]
    pub fields: BTreeMap<String, String>,
}
