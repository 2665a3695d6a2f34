//! Formats ledger entries of manual decisions for display: who decided what, and why.

use serde_json::Value;

use super::super::{
    Console,
    i18n::{Lang, localized_term},
    view,
};

/// Returns who made the decision in an audit log entry's `body`: the field `by`, `who` for CLI actions, or the name that starts
/// `reason` for identity decisions. Returns an empty string if there is none.
pub(super) fn decided_by(body: &Value) -> &str {
    let from_reason = || body["reason"].as_str()?.split_once(": ").map(|(by, _)| by);
    body["by"].as_str().or_else(|| body["who"].as_str()).or_else(from_reason).unwrap_or_default()
}

/// Translates the "; approved by" phrase that names a second approver in a decision's reason. The rest of the text is
/// unchanged.
pub(super) fn reason(lang: Lang, text: &str) -> String {
    text.replace("; approved by ", lang.t("；批准人：", "; approved by "))
}

/// Returns the display name of the manual decision in an audit log entry, given the entry's `kind` and JSON `body`.
pub(super) fn what(lang: Lang, kind: &str, body: &Value) -> String {
    let what = body["decision"].as_str().unwrap_or(kind);
    match chinese_label(what) {
        Some(zh) => lang.t(zh, what).to_owned(),
        None if what == "replayed" && body["backfill"].is_string() => lang.t("历史数据补发", what).to_owned(),
        None if body["review"].is_string() => review_entry_label(lang, what, body),
        None => localized_term(lang, what),
    }
}

/// Returns the Chinese label of a decision name from the audit log, such as `account-add`. Returns `None` if the name is
/// unknown or its label depends on other fields of the entry.
fn chinese_label(what: &str) -> Option<&'static str> {
    Some(match what {
        "taken" => "接办预警",
        "handed" => "转办预警",
        "closed" => "办结预警",
        "suppressed" => "将预警标为误报",
        "opened" => "重新打开预警",
        "rule-retired" => "解除已停用规则的预警",
        "reminded" => "催办核对",
        "disaster-check" => "审核灾情报告",
        "disaster-return" => "退回灾情报告",
        "disaster-report" => "灾情报送民政部",
        "account-add" => "新建账号",
        "account-reset" => "重置账号",
        "account-disable" => "停用账号",
        "account-enable" => "启用账号",
        "account-password" => "修改本人密码",
        "account-provided" => "统一身份认证首次登录，建立账号",
        "account-rename" => "修改账号的姓名",
        "review-reopened" => "撤销“非同一人”的认定",
        "account-bind" => "重新绑定统一身份",
        "account-assign" | "account-role" => "变更账号的角色或区划",
        "key-add" => "登记对接单位公钥",
        "key-retire" => "停用对接单位公钥",
        "key-data" => "导出对接单位数据密钥",
        "dataschema-set" => "变更对接单位的数据结构地址",
        "endpoint-add" => "登记推送地址",
        "endpoint-remove" => "删除推送地址",
        "site-connect" => "接入医药机构或更换其密钥",
        "site-end" => "终止医药机构接入",
        "load-release" => "放行全量数据的删除",
        "load-drop" => "放弃全量数据的删除",
        "keys-rotate" => "更换平台密钥",
        "disaster-merge" => "合并灾害事件",
        "disaster-separate" => "撤销灾害事件的合并",
        "disaster-figures" => "录入其他部门发布的灾情数字",
        "disaster-figures-remove" => "撤销其他部门发布的灾情数字",
        "settle-reverse" => "冲正结算",
        "settle-adjust" => "调整已进入清算单的结算",
        "settle-enter" => "代医药机构录入结算",
        "settle-register" => "代医药机构补登就诊",
        "settle-opening" => "导入医疗救助期初累计",
        "settle-reconcile" => "代医药机构对账",
        "difference-hub" => "对账差异：以平台为准",
        "difference-site" => "对账差异：以医药机构为准",
        "statement-issued" => "出具清算单",
        "statement-confirmed" => "代医药机构确认清算单",
        "statement-approved" => "批准清算单",
        "statement-cleared" => "登记清算单已支付",
        "service-act" => "代为办理服务事项",
        "service-evaluate" => "登记服务评价",
        "service-hand-over" => "将申请并入已有事项",
        "service-separate" => "为申请单独建立事项",
        "request-approved" => "批准申请",
        "request-refused" => "驳回申请",
        "replay-stop" => "停止重新推送",
        "backfill-stop" => "停止历史数据补发",
        "reread-stop" => "停止重新读取来源",
        "dispute-open" => "申请数据更正",
        "dispute-uphold" => "答复更正申请：确有错误",
        "dispute-reject" => "答复更正申请：原值无误",
        "waived" => "不再等待对接单位",
        _ => return None,
    })
}

/// Returns the display label for `decision`, the outcome of the identity review task that an audit log entry's `body`
/// describes.
pub(super) fn review_entry_label(lang: Lang, decision: &str, body: &Value) -> String {
    review_outcome_label(lang, decision, body["about"].as_str().unwrap_or_default(), body["persons"][0] == body["persons"][1])
}

/// Returns the display label for `decision`, the outcome of an identity review task of type `kind`. `about_one` is true if the
/// task concerns one person's record and not two persons.
pub(super) fn review_outcome_label(lang: Lang, decision: &str, kind: &str, about_one: bool) -> String {
    let zh = match (decision, about_one) {
        ("accepted" | "rejected", _) if kind == "number-emptied" => "认定原证件号无误",
        ("accepted", false) => "认定为同一人",
        ("accepted", true) => "认定记录正确",
        ("rejected", false) => "认定为非同一人",
        ("rejected", true) => "认定记录有误",
        ("corrected", false) if kind == "number-held-by-other-name" => "认定为非同一人，证件号转移",
        ("corrected", _) => "认定原证件号有误",
        ("joined", _) => "两人已合并",
        ("parted", _) => "后续记录表明非同一人",
        _ => return localized_term(lang, decision),
    };
    lang.t(zh, decision).to_owned()
}

/// Returns the name of the account, source system or partner that an audit log entry concerns, as a suffix for the decision
/// label, or `None` if it names none. `system` is the entry's source system, which is empty for a partner.
pub(super) fn target_suffix(console: &Console, lang: Lang, system: &str, body: &Value) -> Option<String> {
    let name = if body["who"].is_null() {
        account(lang, body)?
    } else if system.is_empty() {
        console.receiver(lang, body["partner"].as_str().or_else(|| body["name"].as_str())?)
    } else {
        console.system(lang, system)
    };
    let which = ["keyid", "institution", "origin"].into_iter().find_map(|field| body[field].as_str());
    let which = which.map(|which| format!("{}{which}", lang.t("，", ", "))).unwrap_or_default();
    Some(format!("{}{name}{which}", lang.t("：", ": ")))
}

/// Returns the IDs of the persons, record, alert or settlement that an audit log entry concerns, as a suffix for the decision
/// label. Returns `None` if the entry has no such ID.
pub(super) fn id_suffix(lang: Lang, event_id: &str, body: &Value) -> Option<String> {
    let mut persons: Vec<&str> = body["persons"].as_array().into_iter().flatten().filter_map(Value::as_str).collect();
    persons.dedup();
    let of = if persons.is_empty() { body["of"].as_str().unwrap_or(event_id).to_owned() } else { persons.join(" ") };
    let township = body["to"].as_str().filter(|to| !to.is_empty() && body["alert"].is_string());
    let township = township.map(|to| format!(" → {}", view::division_name(to))).unwrap_or_default();
    (!of.is_empty()).then(|| format!("{}{of}{township}", lang.t("：", ": ")))
}

/// Describes the console account that an audit log entry's `body` concerns: its name, and its role and division if present.
/// Returns `None` if the entry names no account.
fn account(lang: Lang, body: &Value) -> Option<String> {
    let role = body["role"].as_str().filter(|role| !role.is_empty()).map(|role| localized_term(lang, role));
    let division_label =
        |code: &str| if code.is_empty() { lang.t("全省", "the province").to_owned() } else { view::division_name(code) };
    let parts = [
        Some(body["account"].as_str()?.to_owned()),
        role,
        body["division"].as_str().filter(|_| body["role"] != "partner").map(division_label),
    ];
    Some(parts.into_iter().flatten().collect::<Vec<_>>().join(lang.t("，", ", ")))
}

/// Returns the console URL of the merge or split of persons that has this ID.
pub(super) fn change_url(id: &str) -> String {
    format!("/console/changes/{}", url::form_urlencoded::byte_serialize(id.as_bytes()).collect::<String>())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn finds_the_author_of_a_decision() {
        assert_eq!(decided_by(&json!({ "who": "ops.li", "reason": "ticket: 7" })), "ops.li");
        assert_eq!(decided_by(&json!({ "reason": "li.wei: 已核实" })), "li.wei");
        assert_eq!(decided_by(&json!({})), "");
    }

    #[test]
    fn labels_each_kind_of_decision() {
        let review = |other: &str| json!({ "decision": "rejected", "review": "1", "persons": ["a", other] });
        assert_eq!(what(Lang::Zh, "decided", &review("b")), "认定为非同一人");
        assert_eq!(what(Lang::Zh, "decided", &review("a")), "认定记录有误");
        let corrected = |kind: &str| json!({ "decision": "corrected", "review": "1", "about": kind, "persons": ["a", "b"] });
        assert_eq!(what(Lang::Zh, "decided", &corrected("number-held-by-other-name")), "认定为非同一人，证件号转移");
        assert_eq!(what(Lang::Zh, "decided", &corrected("two-valid-numbers")), "认定原证件号有误");
        assert_eq!(what(Lang::Zh, "replayed", &json!({ "backfill": "1" })), "历史数据补发");
        assert_eq!(what(Lang::Zh, "replayed", &json!({})), "已重新推送");
        assert_eq!(reason(Lang::Zh, "信访核查; approved by li"), "信访核查；批准人：li");
    }

    #[test]
    fn decision_label_names_its_subject() {
        let of = |event_id: &str, body: Value| id_suffix(Lang::En, event_id, &body).unwrap_or_default();
        assert_eq!(of("e1", json!({ "persons": ["a", "b"] })), ": a b");
        assert_eq!(of("e1", json!({ "persons": ["a", "a"] })), ": a");
        assert_eq!(of("e1", json!({})), ": e1");
        assert_eq!(of("", json!({ "of": "JS1" })), ": JS1");
        assert_eq!(of("", json!({})), "");
    }
}
