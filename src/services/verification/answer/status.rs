//! Detects failed searches from an answer's `status` field. The result of a failed search is incomplete, and each bank words
//! the failure differently.

use serde_json::Value;

use super::fields::invalid_answer;
use errors::Fault;
use model::china::{codes::CodeLists, text::compact_upper};

/// Query states that mean that no search was done.
const NOT_SEARCHED_STATES: [&str; 4] = ["REFUSED", "FAILED", "EXPIRED", "CANCELLED"];
/// Terms that indicate failure anywhere in the text, in upper case and without separators.
const FAILURE_TERMS: &str = "ERROR FAIL EXCEPTION TIMEOUT TIMEDOUT REJECTED REFUSED DENIED UNAVAILABLE ABORTED BUSY UNSUCCESS NOTSUCCESS \
                      错误 出错 异常 故障 超时 失败 繁忙 系统忙 拒绝 不可用 不成功 未成功 未完成 无法查询 维护中 稍后";
/// Terms that indicate an unfinished search only as a whole clause. `Processing completed` and 处理中心 do not.
const WAITING: [&str; 9] =
    ["PENDING", "PROCESSING", "INPROGRESS", "处理中", "查询中", "正在处理", "正在查询", "待处理", "未处理"];
/// Terms that, before a failure term, negate it or make it refer to an account instead of the search.
const NEGATIONS_BEFORE: &str =
    "NO WITHOUT 无 未 没有 不存在 未发现 没有发现 未见 未查到 如有 若有 未出现 未发生 无任何 没有任何 账户 账户状态";
/// Terms that negate a failure term when they follow it, as in `errors: none`.
const NEGATIONS_AFTER: [&str; 7] = ["NONE", "NULL", "FALSE", "FREE", "SUCCESS", "OK", "无"];
/// Suffixes allowed between a failure term and its negation.
const BETWEEN: &str = "S ED URE URES CODE COUNT MSG MESSAGE 码 代码 信息 数 笔数";
/// Maximum number of characters of a status text that are examined.
const MAX_STATUS_CHARS: usize = 500;

pub(super) fn check_status(status: &Value, outcome: &str) -> Result<(), Fault> {
    if matches!(outcome, "NONE" | "FOUND") && is_failed_search(status) {
        return Err(invalid_answer("/status".to_owned(), "ANSWERED, or the outcome PARTIAL"));
    }
    Ok(())
}

/// Returns whether the `status` field of a provider's answer reports a failed or unfinished search. Banks use their own
/// structures, so every nested string is checked.
fn is_failed_search(status: &Value) -> bool {
    let is_no_success =
        |name: &str, value: &Value| name.eq_ignore_ascii_case("success") && (*value == false || *value == "false");
    match status {
        Value::String(value) => {
            let known = CodeLists::embedded().get("query_status").and_then(|list| list.find(value.trim()));
            known.is_some_and(|state| NOT_SEARCHED_STATES.contains(&state.code.as_str())) || mentions_failure(value)
        }
        Value::Array(list) => list.iter().any(is_failed_search),
        Value::Object(members) => members.iter().any(|(name, value)| is_no_success(name, value) || is_failed_search(value)),
        _ => false,
    }
}

fn mentions_failure(text: &str) -> bool {
    compact_upper(text, MAX_STATUS_CHARS).split([',', ';', '。']).any(|clause| {
        let clause: String = clause.chars().filter(|c| c.is_alphanumeric()).collect();
        let is_meant = |(at, term): (usize, &str)| !is_negated(&clause[..at], &clause[at + term.len()..]);
        WAITING.contains(&clause.as_str()) || FAILURE_TERMS.split(' ').any(|term| clause.match_indices(term).any(is_meant))
    })
}

/// Returns whether the text `before` or `after` a failure term in a provider's status negates that term, as in `NO_ERROR`,
/// 未发现异常, `0 errors`, `ErrorCode=0000` and 失败0笔.
fn is_negated(before: &str, after: &str) -> bool {
    let is_zero = |digits: Option<&str>| digits.is_some_and(|digits| digits.parse::<u8>() == Ok(0));
    let apart = |c: char| !c.is_ascii_digit();
    let is_none =
        |value: &str| NEGATIONS_AFTER.contains(&value) || is_zero(value.split(apart).next()) && !value.starts_with("0X");
    let mut values = BETWEEN.split(' ').filter_map(|part| after.strip_prefix(part));
    // A real failure can be followed by a zero that counts something else: 查询失败：0条记录.
    let is_counted = NEGATIONS_AFTER.contains(&after) || is_zero(Some(after.trim_end_matches('笔')));
    let is_last_of_some = before.ends_with('等') && before.starts_with(['无', '未', '没']) && !before.starts_with("无法");
    let is_denied_before = NEGATIONS_BEFORE.split(' ').any(|term| before.ends_with(term)) || is_zero(before.rsplit(apart).next());
    is_denied_before || is_last_of_some || is_counted || values.any(is_none)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Each of these would otherwise count as "no money".
    #[test]
    fn detects_a_failure_term_anywhere_in_the_status() {
        let failures = "FAILED|error|TIME_OUT|System Error|INTERNAL_ERROR|DB_TIMEOUT|TIMED_OUT|ERROR: core timeout|ErrorCode=9001|\
                        PENDING|系统异常|查询失败。|查询失败：核心系统超时|数据库错误|系统繁忙，请稍后再试|处理中|无数据，查询超时|发现异常|\
                        未知错误|ERROR 0x80|500 Error|ERROR 0001|失败10笔|因网络等故障未能查询|查询失败：0条记录|TIMEOUT: 0 records";
        for status in failures.split('|') {
            assert!(check_status(&json!(status), "NONE").is_err(), "{status}");
            assert!(check_status(&json!(status), "PARTIAL").is_ok(), "{status}");
        }
        for status in [json!({ "Code": ["FAILED"] }), json!({ "Msg": "核心系统超时" }), json!({ "success": false })] {
            assert!(check_status(&status, "FOUND").is_err(), "{status}");
        }
    }

    #[test]
    fn ignores_a_negated_failure_term() {
        let good = "ANSWERED|0000|查询成功|无异常|未发现异常|没有任何错误|NO_ERROR|No errors|errors: none|ErrorCode=0000|错误码：0|\
                    查询成功，未见异常|无冻结等异常情况|成功1笔，失败0笔|查询成功，如有异常请联系本行|success, 0 errors|failCount=0|\
                    ErrorCode=0000 ErrorMsg=OK|Processing completed|省分行处理中心已答复|一个账户状态异常";
        for status in good.split('|') {
            assert!(check_status(&json!(status), "NONE").is_ok(), "{status}");
        }
        assert!(check_status(&json!({ "errorCode": "0", "success": true }), "NONE").is_ok());
    }
}
