//! Success or failure as reported in the body of an HTTP response.
//!
//! Many services answer every request with status 200 and put the result into the body. Polled sources and webhooks share this module.
//! With the options `code` and `good` they call [`has_code`]. Without them, [`Status`] recognises the common conventions.

use serde_json::{Map, Value};

/// Field names are compared in lower case, without `_` and `-`.
const FLAG_FIELDS: [&str; 6] = ["success", "issuccess", "succeed", "succeeded", "successful", "ok"];
/// Fields with a result code, the most specific name first.
const CODE_FIELDS: [&str; 16] = [
    "returncode",
    "resultcode",
    "retcode",
    "rtncode",
    "respcode",
    "rspcode",
    "responsecode",
    "errcode",
    "errorcode",
    "errno",
    "code",
    "statuscode",
    "ret",
    "status",
    "state",
    "result",
];
/// Fields that are empty unless the request failed.
const ERROR_FIELDS: [&str; 4] = ["error", "errors", "err", "exception"];

const SUCCESS_VALUES: [&str; 10] = ["ok", "success", "succeeded", "successful", "true", "yes", "y", "s", "noerror", "成功"];
/// Codes that mean success in some conventions and failure in others.
const AMBIGUOUS_CODES: [&str; 5] = ["1", "100", "1000", "10000", "20000"];
const FAILURE_WORDS: [&str; 13] =
    ["fail", "error", "exception", "timeout", "unavailable", "busy", "失败", "错误", "异常", "超时", "繁忙", "不成功", "未成功"];
/// A text with one of these words reports no failure, even if it counts failures: "12 succeeded, 0 failed".
const SUCCESS_WORDS: [&str; 6] = ["succe", "noerror", "成功", "无错误", "没有错误", "无异常"];
const NO_DATA_WORDS: [&str; 9] = ["nodata", "nomore", "norecord", "无数据", "无记录", "没有数据", "没有更多", "暂无", "未查询到"];

/// Whether the value at a JSON pointer is one of `codes`. A number or a boolean is compared by its text.
pub fn has_code(document: &Value, pointer: &str, codes: &[String]) -> bool {
    document.pointer(pointer).is_some_and(|code| codes.contains(&code.as_str().map_or_else(|| code.to_string(), str::to_owned)))
}

/// The conventional status fields of one response.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Status {
    /// The value of `success`, `ok` or a similar field.
    pub flag: Option<bool>,
    /// The result code, normalised. It may be any text of the server, so it must not be logged.
    pub code: Option<String>,
    /// A message says that there is no data.
    pub says_no_data: bool,
    has_error: bool,
    has_failure_message: bool,
}

impl Status {
    /// Extracts the success flag, result code and error indications from the top-level fields of a JSON response body. A body
    /// that is not an object gives an empty status.
    pub fn of(document: &Value) -> Self {
        document.as_object().map(Self::of_fields).unwrap_or_default()
    }

    /// Extracts the success flag, result code and error indications from a response's fields by their conventional names, such
    /// as `success`, `code` and `msg`. An XML attribute, named `element@attribute`, counts under the name of the attribute.
    pub fn of_fields(fields: &Map<String, Value>) -> Self {
        let (mut status, mut best_rank) = (Self::default(), usize::MAX);
        for (name, value) in fields {
            let name = normalise(name.rsplit('@').next().unwrap_or_default()).replace('-', "");
            if ERROR_FIELDS.contains(&name.as_str()) {
                status.has_error |= is_error(value);
            }
            let Some(text) = scalar(value) else { continue };
            if FLAG_FIELDS.contains(&name.as_str()) {
                status.flag = Some(status.flag.unwrap_or(true) && !matches!(text.as_str(), "false" | "0" | "no" | "n"));
            } else if let Some(rank) = CODE_FIELDS.iter().position(|known| *known == name) {
                status.has_error |= is_failure_code(&name, &text);
                if rank < best_rank {
                    (status.code, best_rank) = (Some(text), rank);
                }
            } else if name.ends_with("msg") || name.ends_with("message") {
                status.says_no_data |= contains_any(&text, &NO_DATA_WORDS);
                status.has_failure_message |= is_failure_text(&text) || (name.starts_with("err") && is_error(value));
            }
        }
        status
    }

    /// Returns whether the response body clearly reports a failure. A flag field such as `success` takes precedence over result
    /// codes, and a result code over message text.
    pub fn is_failure(&self) -> bool {
        let has_success_code = self.code.as_deref().is_some_and(is_success_code);
        self.flag.map_or(self.has_error || (self.has_failure_message && !has_success_code), |flag| !flag)
    }

    /// Returns whether the response has a result code that services commonly use for success, including ambiguous ones such as
    /// `1` or `10000`.
    pub fn has_conventional_code(&self) -> bool {
        self.code.as_deref().is_some_and(|code| is_success_code(code) || AMBIGUOUS_CODES.contains(&code))
    }
}

fn normalise(text: &str) -> String {
    text.to_lowercase().replace(['_', ' '], "").trim().to_owned()
}

/// Returns a string, number or boolean as lower-case text without spaces and underscores, with any code from 200 to 299 as
/// `200`. An XML element's `#text` is used if present. Returns `None` for blank or other values.
fn scalar(value: &Value) -> Option<String> {
    let text = match value.get("#text").unwrap_or(value) {
        Value::String(text) => normalise(text),
        value @ (Value::Number(_) | Value::Bool(_)) => value.to_string(),
        _ => return None,
    };
    let is_2xx = text.parse::<u16>().is_ok_and(|code| (200..300).contains(&code));
    if is_2xx { Some("200".to_owned()) } else { Some(text).filter(|text| !text.is_empty()) }
}

fn contains_any(text: &str, words: &[&str]) -> bool {
    words.iter().any(|word| text.contains(word))
}

fn is_success_code(code: &str) -> bool {
    code.bytes().all(|byte| byte == b'0') || code == "200" || SUCCESS_VALUES.contains(&code)
}

fn is_failure_text(text: &str) -> bool {
    let is_negated = contains_any(text, &["不成功", "未成功", "unsuccess"]);
    is_negated || (contains_any(text, &FAILURE_WORDS) && !contains_any(text, &SUCCESS_WORDS))
}

fn is_failure_code(field: &str, code: &str) -> bool {
    if field.starts_with("err") {
        return is_error_text(code);
    }
    let is_number = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    // `result` may be the number of stored rows, and a code of six digits may be a division.
    let is_like_http_error =
        field != "result" && is_number(code) && matches!(code.len(), 3..=5) && code.starts_with(['4', '5', '9']);
    is_like_http_error || code.strip_prefix(['-', 'e']).is_some_and(is_number) || code == "false" || is_failure_text(code)
}

/// Whether the value of an error field describes an error. Services also put `null`, `0`, `[]` or `{"code": 0}` there.
fn is_error(value: &Value) -> bool {
    match value {
        Value::Array(errors) => !errors.is_empty(),
        Value::Object(fields) => fields.iter().any(|(name, value)| !name.starts_with('@') && is_error(value)),
        Value::Bool(is_error) => *is_error,
        _ => scalar(value).is_some_and(|text| text == "true" || is_error_text(&text)),
    }
}

fn is_error_text(text: &str) -> bool {
    let is_none = matches!(text, "false" | "no" | "none" | "null" | "无");
    is_failure_text(text) || !(is_none || is_success_code(text) || contains_any(text, &SUCCESS_WORDS))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn common_ways_to_report_a_failure_are_recognised() {
        for body in [
            json!({ "success": false }),
            json!({ "isSuccess": "false", "code": 200 }),
            json!({ "ok": 0 }),
            json!({ "code": 500 }),
            json!({ "code": "-1" }),
            json!({ "return_code": "FAIL" }),
            json!({ "code": 200, "status": "error" }),
            json!({ "result": false }),
            json!({ "errcode": 1 }),
            json!({ "error": { "message": "database is down" } }),
            json!({ "errors": [{}] }),
            json!({ "code": 1, "msg": "入库失败" }),
            json!({ "errorMsg": "no connection" }),
            json!({ "result@code": "90001" }),
        ] {
            assert!(Status::of(&body).is_failure(), "{body}");
        }
    }

    #[test]
    fn other_responses_are_not_failures() {
        for body in [
            json!({}),
            json!("ok"),
            json!({ "success": true, "code": 9999 }),
            json!({ "code": 1 }),
            json!({ "code": 20000, "message": "成功 12 条，失败 0 条" }),
            json!({ "code": "510102" }),
            json!({ "errcode": 0, "errmsg": "ok" }),
            json!({ "errorCode": "NO_ERROR" }),
            json!({ "error": null, "errors": [] }),
            json!({ "error": { "code": 0, "message": "" } }),
            json!({ "status": "queued", "result": 500 }),
            json!({ "data": { "success": false } }),
        ] {
            assert!(!Status::of(&body).is_failure(), "{body}");
        }
    }
}
