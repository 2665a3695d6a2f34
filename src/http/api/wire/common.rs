//! Types that several resources share.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// An amount in yuan, as a string with two decimal places.
#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(extend("pattern" = "^-?[0-9]+\\.[0-9]{2}$"))]
#[schemars(extend("example" = "480.00"))]
pub struct Money(pub String);

/// An amount in yuan, as a string or a number. A string with two decimal places is recommended.
#[derive(JsonSchema)]
#[schemars(extend("type" = ["string", "number"]))]
#[schemars(extend("example" = "12345.67"))]
pub struct Amount(pub Value);

#[derive(Serialize, JsonSchema)]
#[schemars(extend("example" = { "en": "no agreement covers this dataset", "zh": "没有覆盖该数据集的协议" }))]
pub struct Words {
    pub en: String,
    pub zh: String,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(extend("example" = { "name": "王建国", "id_type": "01", "id_number": "220171197001010053" }))]
pub struct Person {
    pub name: String,
    /// The type of identity document. Defaults to `01`, the resident identity card.
    #[serde(default = "resident_card")]
    pub id_type: String,
    pub id_number: String,
}

/// An error in one input item.
#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(extend("example" = {
    "code": "CH-7215", "message": "a field has an invalid value", "pointer": "/sales/0/seq", "expected": "a positive integer",
}))]
pub struct Fault {
    pub code: String,
    pub message: String,
    /// A JSON Pointer to the invalid value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub pointer: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub expected: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub hint: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub file: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "i64")]
    pub row: Option<i64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub column: Option<String>,
}

/// An error response in the format of RFC 9457 (Problem Details).
#[derive(Serialize, JsonSchema)]
#[schemars(extend("example" = {
    "type": "/v1/meta/errors#CH-6641", "title": "Not Found", "status": 404, "detail": "the resource does not exist",
    "code": "CH-6641", "pointer": null, "message": { "en": "the resource does not exist", "zh": "资源不存在" },
    "hint": "only the caller's own resources are visible", "zh": { "detail": "资源不存在", "hint": "只显示属于调用方的内容" },
    "retryable": false, "trace_id": "4bf92f3577b34da6a3ce929d0e0e4736",
}))]
pub struct Problem {
    /// A URI reference to the documentation of this error.
    #[serde(rename = "type")]
    pub kind: String,
    #[schemars(with = "String")]
    pub title: Option<String>,
    pub status: i64,
    pub detail: String,
    /// The error code, as listed at `/v1/meta/errors`. Later versions may add codes.
    pub code: String,
    /// The location of the error: a JSON Pointer into the request body, or `/query` or `/path` for an error in the URL.
    pub pointer: Option<String>,
    pub message: Words,
    /// Advice on how to resolve the error.
    pub hint: String,
    /// `detail` and `hint` in Chinese.
    pub zh: ChineseText,
    /// the same request may succeed later
    pub retryable: bool,
    /// The trace ID of the request. Quote it when you ask for support.
    pub trace_id: String,
    /// If signature verification failed, the signature base (RFC 9421) that the hub computed. Compare it with yours.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub signature_base: Option<String>,
}

#[derive(Serialize, JsonSchema)]
#[schemars(inline)]
pub struct ChineseText {
    pub detail: String,
    pub hint: String,
}

/// Returns `01`, the `id_type` code of a resident identity card, which is that field's default.
pub(super) fn resident_card() -> String {
    "01".to_owned()
}
