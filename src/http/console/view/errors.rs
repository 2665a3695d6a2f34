//! The Chinese messages and HTTP statuses of console errors.

use axum::http::StatusCode;

use super::super::{
    BAD_ACCOUNT, COUNT_CHANGED, FORBIDDEN, FOREIGN_FORM, FOUR_EYES, INVALID_CHOICE, LOGIN, NO_REASON, NOT_FOUND, TOO_MANY,
    WRONG_ACCOUNT, i18n::Lang, oidc,
};
use errors::Fault;
use identity::index::{self, manual};

/// Returns the console's Chinese message for an error. Returns `None` for English pages and for errors without one, which get
/// the generic text.
pub(in super::super) fn chinese_message(lang: Lang, fault: &Fault) -> Option<&'static str> {
    let text = match fault.code {
        BAD_ACCOUNT | FORBIDDEN | INVALID_CHOICE | NO_REASON | NOT_FOUND | WRONG_ACCOUNT | db::WRITE_CONFLICT
            if specific_message(fault).is_some() =>
        {
            specific_message(fault)?
        }
        disputes::NO_FIELD => "该字段没有推送给任何对接单位，请选择已推送的字段",
        disputes::INVALID_TEXT => "理由不能超过 1,000 字",
        disputes::NOT_RECEIVED => "这条记录没有推送给任何对接单位，不能在此申请更正",
        LOGIN => "用户名、密码或验证码不正确，或账号已锁定",
        FORBIDDEN => "您的角色无权进行此操作",
        FOREIGN_FORM => "表单不是来自本次会话的页面，请重新打开页面后再提交",
        TOO_MANY => "请求过于频繁，请稍候几秒再试",
        NOT_FOUND => "在您可查看的行政区划内没有这一项",
        NO_REASON => "请填写理由，至少四个字，理由将记入审计日志",
        COUNT_CHANGED => "数量已变化，未作任何操作，请重新核对",
        FOUR_EYES => "申请人不能审批自己的申请",
        super::super::PERSONAL_SEARCH => "此处不能按身份证号或手机号查找，请使用业务编号，或到“服务对象档案”查询",
        oidc::NO_PROVIDER => "统一身份认证服务暂不可用，请使用本系统账号登录，或稍后再试",
        oidc::TOKEN => "统一身份认证的登录凭证未被接受，请重新登录",
        oidc::NO_ACCOUNT => "您的统一身份账号在此没有对应的角色或行政区划，请联系管理员",
        oidc::LOGIN_NOT_STARTED => "登录已超时或不是从本浏览器发起，请重新登录",
        supervision::actions::ALERT_CONFLICT => "这条预警刚被接办、转办或已结束，本次未作任何操作，请重新打开页面查看",
        disaster::ILLEGAL_ACT => "这份报告已由他人处理或已重新填报，未作任何操作，请重新打开页面核对",
        disaster::NOT_ABOVE => "这份报告现在不由本单位审核",
        disaster::OPEN_QUESTIONS => "这份报告的数据有疑问：请退回重报，或填写理由说明数字属实后再审核",
        manual::NO_PERSON => "没有这个人员编号",
        manual::ALREADY_MERGED => "这两个编号已是同一人",
        manual::MARKED_DIFFERENT => "这两人已被人工认定为非同一人",
        manual::NOTHING_LEFT => "其中一人的记录之后已归他人，不能直接撤销",
        manual::NO_CORRECTION => "证件号的情况已有变化，不能更正、转移或退回，本次未作任何操作，请重新打开页面查看",
        manual::NO_CHANGE => "没有这项合并或拆分",
        manual::ALREADY_UNDONE => "这项合并或拆分已经撤销",
        manual::HAS_DEPENDENTS => "之后还有与这两人有关的决定，须先撤销那些决定",
        index::review::NO_REVIEW => "没有这项核实任务",
        index::review::DECIDED => "这项核实任务已经处理（重复提交，或已由他人处理），本次未作任何操作，请重新打开页面查看",
        index::review::CHANGED_BACK => "来源系统已把这条记录改回原证件号，请选择“新证件号有误”或“暂缓处理”",
        db::FAILED => "系统未能完成这次读写，请稍后再试；如仍出现，请把代码告诉系统管理员",
        db::UNREACHABLE | db::NO_ROOM => "系统暂时无法读写数据，请稍后再试；如仍出现，请告知系统管理员",
        db::WRITE_CONFLICT => "他人刚刚修改了同一数据，请重新打开页面再试",
        WRONG_ACCOUNT => "该账号名已被另一人使用，请联系管理员",
        _ => return None,
    };
    (lang == Lang::Zh).then_some(text)
}

/// Returns a specific Chinese message for an error whose code covers several mistakes, chosen by its English message. Returns
/// `None` if that message has no translation.
fn specific_message(fault: &Fault) -> Option<&'static str> {
    Some(match fault.message.as_str() {
        "the two new passwords differ" => "两次输入的新密码不一致",
        "the password is too short or too long" => "密码过短或过长，至少须 12 位",
        "the new password is the same as the old one" => "新密码不能与原密码相同",
        "the account name is invalid" => "用户名须为 2 至 32 位，以小写字母开头，只含小写字母、数字和 - . _",
        "there is no such division" => "没有这个行政区划：请填写 4、6、9 或 12 位代码，全省填 220000",
        "the account has no division" => "请填写行政区划代码，全省填 220000",
        "an account with this name already exists" => "已有这个用户名；如未记下验证器密钥，请重置该账号",
        "there is no such account, or its password is managed by the identity provider" => {
            "请先选择账号；统一身份认证的账号不能在此重置"
        }
        "no matching person in your divisions: enter a full identity number, or a name and the number's last four characters" => {
            "在您可查看的行政区划内没有找到。请输入完整的身份证号，或姓名和证件号后四位；只输入姓名查不到"
        }
        "no such request is pending, and it may already have been decided" => {
            "没有这项待审批的申请，可能已经批准或驳回，请重新打开页面查看"
        }
        "the account of this name is bound to another issuer or subject" => {
            "该账号名已绑定另一个统一身份：可能是认证平台更换了地址，或另有同名人员。请联系管理员核实后重新绑定"
        }
        "the reason is too long" => "理由不能超过 200 字",
        "the code has already been used" => "这个验证码刚才已经用过，请等验证器显示下一个验证码",
        "the display name is too long" => "姓名不能超过 40 字",
        "the account is disabled" => "该账号已停用，须先启用",
        "the account was changed after this page was loaded" => "该账号刚刚已经重置或修改，本次未作任何操作",
        "no row was selected" => "请先在列表中勾选",
        "too many alerts were selected" => "一次最多办理 1,000 条，请缩小筛选范围",
        "an officer of a higher office has taken the alert" => "这条预警已由上级民政部门的经办人接办",
        "you cannot answer your own dispute" => "申请人不能答复自己提出的更正申请",
        "you cannot change your own role" => "不能变更本人的角色和区划",
        "no partner was chosen" => "请先选择对接单位",
        "no ruling was chosen" => "请先选择处理结论",
        "the transport cannot carry a test event" => "当前对接方式不支持测试事件",
        "the public key is invalid" => "公钥格式不正确，请粘贴生成密钥时得到的整行公钥",
        "the key is retired, or four keys are valid" => "该公钥已停用，或已有四把有效密钥，请先停用一把",
        "the first key needs a conformance certificate" => "第一把密钥须通过联调后由平台运维人员登记",
        "the last valid key cannot be retired" => "这是唯一有效的密钥，请先登记新密钥",
        "nobody can be reminded now" => "没有可催办的单位：刚刚已经发出过查询，或授权已失效",
        "no answer was chosen" => "请先选择答复结论",
        "you cannot disable your own account" => "不能停用本人的账号",
        "this needs a province-wide account" => "此项工作须由省级账号办理",
        "the alert is assigned to a higher office" => "这条预警由上级民政部门办理",
        "no township was chosen" => "请先选择要转办的乡镇（街道）",
        _ => return None,
    })
}

pub(super) fn status(fault: &Fault) -> StatusCode {
    match fault.code {
        LOGIN | oidc::TOKEN | oidc::LOGIN_NOT_STARTED => StatusCode::UNAUTHORIZED,
        FORBIDDEN | FOREIGN_FORM | FOUR_EYES | oidc::NO_ACCOUNT => StatusCode::FORBIDDEN,
        TOO_MANY => StatusCode::TOO_MANY_REQUESTS,
        NOT_FOUND | index::review::NO_REVIEW | manual::NO_PERSON | manual::NO_CHANGE => StatusCode::NOT_FOUND,
        COUNT_CHANGED
        | index::review::DECIDED
        | index::review::CHANGED_BACK
        | manual::ALREADY_UNDONE
        | manual::HAS_DEPENDENTS
        | db::WRITE_CONFLICT
        | disaster::ILLEGAL_ACT => StatusCode::CONFLICT,
        db::UNREACHABLE | db::NO_ROOM | oidc::NO_PROVIDER => StatusCode::SERVICE_UNAVAILABLE,
        db::FAILED => StatusCode::INTERNAL_SERVER_ERROR,
        _ => StatusCode::UNPROCESSABLE_ENTITY,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn impossible_reminder_has_a_specific_message() {
        let fault = Fault::new(crate::INVALID_CHOICE, "nobody can be reminded now");
        assert!(chinese_message(Lang::Zh, &fault).is_some_and(|text| text.contains("没有可催办的单位")));
    }
}
