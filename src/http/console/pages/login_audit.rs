//! Formats login entries for the audit log page.

use serde_json::Value;

use super::super::{
    i18n::Lang,
    login_log::{BARRED, BY_PROVIDER, ENTERED, LOCKED, LOGGED_OUT, NOT_ACCEPTED, UNKNOWN, WRONG},
    view::Cell,
};

/// Returns two table cells, the account name and the localized outcome, for the JSON `body` of an audit log entry about a login
/// or logout.
pub(super) fn cells(lang: Lang, body: &str) -> [Cell; 2] {
    let body: Value = serde_json::from_str(body).unwrap_or_default();
    let outcome = body["outcome"].as_str().unwrap_or_default();
    let label = match outcome {
        ENTERED => lang.t("登录成功", "logged in"),
        BY_PROVIDER => lang.t("登录成功（统一身份认证）", "logged in through the identity provider"),
        LOGGED_OUT => lang.t("退出", "logged out"),
        WRONG => lang.t("失败：密码或验证码不正确", "refused: wrong password or code"),
        LOCKED => lang.t("失败：连续五次不正确，账号锁定", "refused for the fifth time: the account is locked"),
        BARRED => lang.t("失败：账号已锁定或已停用", "refused: the account is locked or disabled"),
        UNKNOWN => lang.t("失败：没有这个用户名", "refused: no such account"),
        NOT_ACCEPTED => {
            lang.t("失败：统一身份认证的凭证或账号未被接受", "refused: the provider's token or account was not accepted")
        }
        _ => lang.t("其他", outcome),
    };
    let last = if body["last"] == true {
        lang.t("（当日此后的失败不再记录）", "; further failures on this day are not logged")
    } else {
        ""
    };
    let style = if matches!(outcome, ENTERED | BY_PROVIDER | LOGGED_OUT) { "" } else { "bad" };
    let name = body["by"].as_str().filter(|name| !name.is_empty()).unwrap_or("–");
    [Cell::officer(name), Cell::from(format!("{label}{last}")).with_style(style)]
}
