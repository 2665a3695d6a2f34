//! Types that several resources share.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// yuan with two decimals
#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(extend("pattern" = "^-?[0-9]+\\.[0-9]{2}$"))]
#[schemars(extend("example" = "480.00"))]
pub struct Money(pub String);

/// yuan; a text with two decimals is the safest form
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
    /// 01, a resident identity card, if it is not given
    #[serde(default = "resident_card")]
    pub id_type: String,
    pub id_number: String,
}

/// What is wrong with one input
#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(extend("example" = {
    "code": "CH-7215", "message": "a field has an invalid value", "pointer": "/sales/0/seq", "expected": "a positive integer",
}))]
pub struct Fault {
    pub code: String,
    pub message: String,
    /// JSON pointer to the place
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

/// An error after RFC 9457
#[derive(Serialize, JsonSchema)]
#[schemars(extend("example" = {
    "type": "/v1/meta/errors#CH-6641", "title": "Not Found", "status": 404, "detail": "the resource does not exist",
    "code": "CH-6641", "pointer": null, "message": { "en": "the resource does not exist", "zh": "资源不存在" },
    "hint": "only the caller's own resources are visible", "zh": { "detail": "资源不存在", "hint": "只显示属于调用方的内容" },
    "retryable": false, "trace_id": "4bf92f3577b34da6a3ce929d0e0e4736",
}))]
pub struct Problem {
    /// where the error is explained
    #[serde(rename = "type")]
    pub kind: String,
    #[schemars(with = "String")]
    pub title: Option<String>,
    pub status: i64,
    pub detail: String,
    /// one of /v1/meta/errors; later versions have more
    pub code: String,
    /// JSON pointer to the place in the body, or /query, /path
    pub pointer: Option<String>,
    pub message: Words,
    /// what to do about it
    pub hint: String,
    /// the same in Chinese
    pub zh: ChineseText,
    /// the same request may succeed later
    pub retryable: bool,
    /// give it when you ask about this request
    pub trace_id: String,
    /// of a signature that does not fit: the text that was checked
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

/// Returns the default `id_type`: a resident identity card.
pub(super) fn resident_card() -> String {
    "01".to_owned()
}
