//! Shows pages: around the parts the frame with the entries that the viewer may see, and faults as pages with what to do.

use std::borrow::Borrow;

use askama::Template;
use axum::{
    http::{HeaderValue, StatusCode, header},
    response::{IntoResponse, Response},
};

pub(super) use super::parts::{
    Bar, Button, Card, Cell, Curve, Dot, Edge, Form, Health, Input, Node, Page, Part, Side, Step, Table, Tile, Work, thousands,
};
use super::{
    BAD_ACCOUNT, COUNT_CHANGED, FORBIDDEN, FOREIGN_FORM, FOUR_EYES, LOGIN, NOT_THERE, TOO_MANY, WRONG_ACCOUNT, faults, help,
    oidc,
    session::Viewer,
    tables,
    words::{Lang, word},
};
use affairs::{correction, disaster, supervise};
use base::{clock, error::Fault};
use hub::role::Right;
use people::identity::{self, hand};

/// Entries that belong together.
struct Group {
    name: &'static str,
    entries: Vec<Entry>,
}

struct Entry {
    path: &'static str,
    label: &'static str,
    here: bool,
    /// How much waits there; empty for nothing.
    waits: String,
}

#[derive(Template)]
#[template(path = "console.html")]
struct Sheet<'a> {
    lang: Lang,
    page: &'a Page,
    groups: Vec<Group>,
    viewer: &'a Viewer,
    role: String,
    place: String,
    /// The page without what it was asked, for the switch that renews it.
    path: &'a str,
    /// What the page is for.
    help: &'static str,
}

impl Sheet<'_> {
    fn state(&self, health: impl Borrow<Health>) -> &'static str {
        health.borrow().word(self.lang)
    }
}

/// Address, name in both languages, and the right that it needs.
pub(super) type Known = (&'static str, &'static str, &'static str, Option<Right>);

/// The pages by what one comes for.
pub(super) const ENTRIES: [(&str, &str, &[Known]); 4] = [
    (
        "工作",
        "Work",
        &[
            ("/console", "工作台", "My desk", None),
            ("/console/alerts", "监管预警", "Alerts", None),
            ("/console/reviews", "人员核实", "Identity review", Some(Right::Decide)),
            ("/console/checks", "家庭经济状况核对", "Verification", None),
            ("/console/disputes", "数据更正", "Corrections", None),
            ("/console/disasters", "灾情", "Disasters", None),
        ],
    ),
    (
        "查询",
        "Look up",
        &[
            ("/console/citizens", "服务对象档案", "File of a person", Some(Right::Unmask)),
            ("/console/records", "数据记录", "Records", None),
            ("/console/changes", "合并与拆分", "Merges and splits", Some(Right::Decide)),
            ("/console/ledger", "审计日志", "Audit log", Some(Right::Audit)),
        ],
    ),
    (
        "运行",
        "Operation",
        &[
            ("/console/monitor", "运行监控", "Monitor", None),
            ("/console/failures", "交换异常", "Failures", None),
            ("/console/books", "数据对账", "Reconciliation", None),
            ("/console/topology", "数据流向", "Topology", None),
            ("/console/map", "县区图", "Map", None),
            ("/console/doctor", "运行检查", "Doctor", Some(Right::Inspect)),
        ],
    ),
    (
        "管理",
        "Directory",
        &[
            ("/console/adapters", "接入系统", "Adapters", None),
            ("/console/partners", "对接单位", "Partners", None),
            ("/console/catalogue", "数据目录", "Catalogue", None),
            ("/console/accounts", "账号管理", "Accounts", Some(Right::Manage)),
            ("/console/password", "修改密码", "My password", None),
        ],
    ),
];

/// Work that waits on a page.
fn waits(viewer: &Viewer, path: &str) -> String {
    let count = match path {
        "/console/alerts" => viewer.waits.alerts,
        "/console/reviews" => viewer.waits.reviews,
        "/console/checks" => viewer.waits.checks,
        "/console/disputes" => viewer.waits.disputes,
        _ => 0,
    };
    if count == 0 { String::new() } else { thousands(count) }
}

/// Whether a page is an entry's own or one below it.
fn is_of(path: &str, entry: &str) -> bool {
    path == entry || entry != "/console" && path.strip_prefix(entry).is_some_and(|rest| rest.starts_with('/'))
}

fn groups(viewer: &Viewer) -> Vec<Group> {
    let page = viewer.path.split('?').next().unwrap_or_default();
    let of = |known: &[Known]| {
        let seen = known.iter().filter(|(.., right)| !viewer.name.is_empty() && right.is_none_or(|right| viewer.may(right)));
        seen.map(|(path, zh, en, _)| Entry {
            path,
            label: viewer.lang.t(zh, en),
            here: is_of(page, path),
            waits: waits(viewer, path),
        })
        .collect::<Vec<_>>()
    };
    let groups = ENTRIES.iter().map(|(zh, en, known)| Group { name: viewer.lang.t(zh, en), entries: of(known) });
    groups.filter(|group| !group.entries.is_empty()).collect()
}

/// The answer of a handler.
pub(super) fn show(viewer: &Viewer, page: Result<Page, Fault>) -> Response {
    match page {
        Ok(mut page) => match tables::arrange(viewer, &mut page.parts) {
            Some(file) => file,
            None => render(viewer, &page, StatusCode::OK),
        },
        Err(found) => fault(viewer, &found),
    }
}

/// A fault as a page, with its code and what to do.
pub(super) fn fault(viewer: &Viewer, fault: &Fault) -> Response {
    let lang = viewer.lang;
    let page = Page::new(lang.t("操作未完成", "That did not work"))
        .note("bad", zh(lang, fault).map_or_else(|| faults::told(lang, None, fault), |text| format!("{text}（{}）", fault.code)));
    render(viewer, &page, status(fault))
}

/// What a fault of the console says in Chinese; others are shown as the command line shows them.
pub(super) fn zh(lang: Lang, fault: &Fault) -> Option<&'static str> {
    let text = match fault.code {
        BAD_ACCOUNT | FORBIDDEN | NOT_THERE | WRONG_ACCOUNT if exactly(fault).is_some() => exactly(fault)?,
        correction::NO_FIELD => "该字段没有推送给任何对接单位，请选择已推送的字段",
        correction::NO_WORDS => "理由不能超过 1,000 字",
        correction::NOT_RECEIVED => "这条记录没有推送给任何对接单位，不能在此申请更正",
        LOGIN => "用户名、密码或验证码不正确，或账号已锁定",
        FORBIDDEN => "您的角色无权进行此操作",
        FOREIGN_FORM => "表单不是来自本次会话的页面，请重新打开页面后再提交",
        TOO_MANY => "请求过于频繁，请稍候几秒再试",
        NOT_THERE => "在您可查看的行政区划内没有这一项",
        super::NO_REASON => "请填写理由，至少四个字，理由将记入审计日志",
        COUNT_CHANGED => "数量已变化，未作任何操作，请重新核对",
        FOUR_EYES => "申请人不能审批自己的申请",
        super::PERSONAL_WORD => "此处不能按身份证号或手机号查找，请使用业务编号，或到“服务对象档案”查询",
        oidc::NO_PROVIDER => "统一身份认证服务暂不可用，请使用本系统账号登录，或稍后再试",
        oidc::TOKEN => "统一身份认证的登录凭证未被接受，请重新登录",
        oidc::NO_ACCOUNT => "您的统一身份账号在此没有对应的角色或行政区划，请联系管理员",
        oidc::NOT_BEGUN => "登录已超时或不是从本浏览器发起，请重新登录",
        supervise::work::OVER => "这条预警刚被接办、转办或已结束，本次未作任何操作，请重新打开页面查看",
        disaster::ILLEGAL_ACT => "这份报告已由他人处理或已重新填报，未作任何操作，请重新打开页面核对",
        disaster::NOT_ABOVE => "这份报告现在不由本单位审核",
        disaster::OPEN_QUESTIONS => "这份报告的数据有疑问：请退回重报，或填写理由说明数字属实后再审核",
        hand::NO_PERSON => "没有这个人员编号",
        hand::ONE_ALREADY => "这两个编号已是同一人",
        hand::TOLD_APART => "这两人已被人工认定为非同一人",
        hand::NOTHING_LEFT => "其中一人的记录之后已归他人，不能直接撤销",
        hand::NO_CHANGE => "没有这项合并或拆分",
        hand::TAKEN_BACK => "这项合并或拆分已经撤销",
        hand::RESTS_ON_IT => "之后还有与这两人有关的决定，须先撤销那些决定",
        identity::review::NO_REVIEW => "没有这项核实任务",
        identity::review::DECIDED => "这项核实任务已由他人处理",
        identity::review::CHANGED_BACK => "来源系统已把这条记录改回原证件号，请否定或暂缓这项核实任务",
        store::FAILED => "系统未能完成这次读写，请稍后再试；如仍出现，请把代码告诉系统管理员",
        store::UNREACHABLE | store::NO_ROOM => "系统暂时无法读写数据，请稍后再试；如仍出现，请告知系统管理员",
        store::TAKEN => "他人刚刚修改了同一数据，请重新打开页面再试",
        WRONG_ACCOUNT => "该账号名已被另一人使用，请联系管理员",
        _ => return None,
    };
    (lang == Lang::Zh).then_some(text)
}

/// Where one code stands for several mistakes, the one that was made.
fn exactly(fault: &Fault) -> Option<&'static str> {
    Some(match fault.message.as_str() {
        "the two new passwords differ" => "两次输入的新密码不一致",
        "the password is too short or too long" => "密码过短或过长，至少须 12 位",
        "the name cannot be used" => "用户名须为 2 至 32 位，以小写字母开头，只含小写字母、数字和 - . _",
        "there is no such division" => "没有这个行政区划：请填写 4、6、9 或 12 位代码，全省留空",
        "there is an account of this name" => "已有这个用户名；如未记下验证器密钥，请重置该账号",
        "there is no such account, or its password is elsewhere" => "请先选择账号；统一身份认证的账号不能在此重置",
        "no answer was chosen" => "请先选择答复结论",
        "nobody closes the own account" => "不能停用本人的账号",
        "this is the work of an account of the province" => "此项工作须由省级账号办理",
        "no township was chosen" => "请先选择要转办的乡镇（街道）",
        "no answer is awaited any more, or the authorisation has ended" => "已无待答复的查询，或授权已失效，不能催办",
        _ => return None,
    })
}

fn status(fault: &Fault) -> StatusCode {
    match fault.code {
        LOGIN | oidc::TOKEN | oidc::NOT_BEGUN => StatusCode::UNAUTHORIZED,
        FORBIDDEN | FOREIGN_FORM | FOUR_EYES | oidc::NO_ACCOUNT => StatusCode::FORBIDDEN,
        TOO_MANY => StatusCode::TOO_MANY_REQUESTS,
        NOT_THERE | identity::review::NO_REVIEW | hand::NO_PERSON | hand::NO_CHANGE => StatusCode::NOT_FOUND,
        COUNT_CHANGED
        | identity::review::DECIDED
        | identity::review::CHANGED_BACK
        | hand::TAKEN_BACK
        | hand::RESTS_ON_IT
        | store::TAKEN
        | disaster::ILLEGAL_ACT => StatusCode::CONFLICT,
        store::UNREACHABLE | store::NO_ROOM | oidc::NO_PROVIDER => StatusCode::SERVICE_UNAVAILABLE,
        store::FAILED => StatusCode::INTERNAL_SERVER_ERROR,
        _ => StatusCode::UNPROCESSABLE_ENTITY,
    }
}

pub(super) fn render(viewer: &Viewer, page: &Page, status: StatusCode) -> Response {
    let lang = viewer.lang;
    let place = match viewer.division.as_str() {
        "" => lang.t("全省", "the province").to_owned(),
        digits => place(digits),
    };
    let path = viewer.path.split('?').next().unwrap_or_default();
    let entry = ENTRIES.iter().flat_map(|(.., entries)| *entries).find(|(entry, ..)| is_of(path, entry));
    let help = entry.filter(|_| !viewer.name.is_empty()).map_or("", |(_, name, ..)| help::of(lang, name));
    let sheet = Sheet { path, lang, page, groups: groups(viewer), viewer, role: word(lang, viewer.role.as_str()), place, help };
    let Ok(html) = sheet.render() else { return StatusCode::INTERNAL_SERVER_ERROR.into_response() };
    let mut response = (status, [(header::CONTENT_TYPE, "text/html; charset=utf-8")], html).into_response();
    // A header, not a script: the browser asks again, or goes on, by itself.
    let onward = page.onward.as_ref().and_then(|url| HeaderValue::from_str(&format!("0; url={url}")).ok());
    if let Some(refresh) = onward.or_else(|| page.again.map(HeaderValue::from)) {
        response.headers_mut().insert(header::REFRESH, refresh);
    }
    response
}

/// The name of a division by its leading digits; without the province, which all have in common.
pub(super) fn place(digits: &str) -> String {
    let name = base::domain::division::full_name(&format!("{digits:0<12}")).unwrap_or_else(|_| digits.to_owned());
    name.strip_prefix("吉林省").filter(|rest| !rest.is_empty()).map_or_else(|| name.clone(), str::to_owned)
}

/// A moment as people read it.
pub(super) fn moment(millis: i64) -> String {
    if millis == 0 {
        return String::new();
    }
    let at = time::OffsetDateTime::from_unix_timestamp_nanos(i128::from(millis) * 1_000_000);
    let text = at.map(clock::rfc3339).unwrap_or_default();
    text.get(..19).unwrap_or(&text).replace('T', " ")
}

/// A time that has passed.
pub(super) fn span(lang: Lang, seconds: i64) -> String {
    let (number, zh, en) = match seconds {
        ..=119 => (seconds, "秒", "s"),
        120..=7_199 => (seconds / 60, "分钟", "min"),
        7_200..=172_799 => (seconds / 3600, "小时", "h"),
        _ => (seconds / 86_400, "天", "d"),
    };
    format!("{number} {}", lang.t(zh, en))
}
