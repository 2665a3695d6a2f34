//! The report of a household verification: the verdict, the discrepancies, and the sums by kind and by bank.

use askama::Template;
use serde_json::Value;

use crate::{
    Console,
    access::DataAccess,
    i18n::Lang,
    masked::MASK,
    names,
    pages::unmask,
    view::{Cell, Page, Part, Rendered},
    viewer::Viewer,
};
use auth::role::Permission;
use errors::Fault;

#[derive(Template)]
#[template(path = "verification_verdict.html")]
struct Verdict<'a> {
    lang: Lang,
    report_no: &'a str,
    issued_on: &'a str,
    result: String,
    /// The CSS class of the result.
    look: &'static str,
    /// What the answers so far suggest, if some are missing.
    provisional: Option<String>,
    asked: i64,
    answered: i64,
    has_foreign_assets: bool,
    discrepancies: Vec<String>,
}

pub(super) fn signature_lines(lang: Lang) -> Part {
    Part::Signs(
        lang.t("经办人：|审核人：|核对机构（盖章）", "Officer:|Checked by:|Seal:").split('|').map(str::to_owned).collect(),
    )
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

/// Adds the newest report of a request for those who may see personal data. The members and amounts stay masked until they give a reason.
pub(super) async fn add(console: &Console, viewer: &Viewer, mut page: Page, request: &str, members: &str) -> Result<Page, Fault> {
    let (lang, verifications) = (viewer.lang, console.hub.books());
    let found = verification::report::newest(&verifications, request).await.map_err(|error| error.fault())?;
    let Some(report) = found.filter(|_| viewer.may(Permission::Unmask)) else { return Ok(page) };
    if let Some(reason) = &viewer.unmask_reason {
        let access = DataAccess { what: "verification", about: request, system: "exchange", dataset: "asset-report" };
        console.audit_access(viewer, &[access], reason).await?;
        let rows =
            super::members(console, members).into_iter().map(|member| vec![member.name.into(), Cell::code(member.id_number)]);
        page = page.list(lang.t("家庭成员", "Members"), lang.t("姓名|证件号", "name|ID number"), rows, "");
    }
    let provider = |code: &Value| {
        verifications.providers.find(text(code)).map_or_else(|| text(code), |found| lang.t(&found.name, found.code())).to_owned()
    };
    let discrepancy = |one: &Value| {
        let kind = match text(&one["kind"]) {
            "NAME_MISMATCH" => lang.t("姓名与证件号不符", "the name does not match the ID number").to_owned(),
            kind => names::code(lang, "discrepancy_kind", kind),
        };
        let about = match one["member"].as_i64().map(|index| index + 1) {
            Some(member) => lang.pick(
                format!("第 {member} 位家庭成员，{}", provider(&one["provider"])),
                format!("member {member}, {}", provider(&one["provider"])),
            ),
            None => names::code(lang, "query_kind", text(&one["asset"])),
        };
        format!("{kind}{}{about}", lang.t("：", ": "))
    };
    let result = |value: &Value| value.as_str().map(|code| names::code(lang, "verify_result", code));
    let is_complete = items(&report["coverage"]["missing"]).next().is_none();
    let verdict = Verdict {
        lang,
        report_no: text(&report["report_no"]),
        issued_on: text(&report["issued_at"]).get(..10).unwrap_or_default(),
        result: result(&report["result"])
            .filter(|_| !is_complete || report["result"] != "PARTIAL")
            .unwrap_or_else(|| lang.t("未作结论", "no verdict").to_owned()),
        look: match text(&report["result"]) {
            "WITHIN" => "good",
            "EXCEED" | "INCONSISTENT" | "INVALID" => "bad",
            _ => "",
        },
        provisional: result(&report["result_of_answers"]).filter(|_| !is_complete && report["result_of_answers"] != "PARTIAL"),
        asked: report["coverage"]["asked"].as_i64().unwrap_or_default(),
        answered: report["coverage"]["answered"].as_i64().unwrap_or_default(),
        has_foreign_assets: report["result_of_answers"] == "PARTIAL",
        discrepancies: items(&report["discrepancies"]).map(discrepancy).collect(),
    };
    let page = unmask::offer(viewer, page.with(Part::Rendered(Rendered::of(&verdict)?)));
    Ok(sums(viewer, page, &report, provider))
}

fn sums(viewer: &Viewer, page: Page, report: &Value, provider: impl Fn(&Value) -> String) -> Page {
    let lang = viewer.lang;
    let amount = |value: &Value| match value {
        Value::Null => Cell::number("–"),
        _ if viewer.unmask_reason.is_none() => Cell::number(MASK),
        Value::String(text) => Cell::number(text),
        number => Cell::number(number),
    };
    let kind = |one: &Value| {
        vec![names::code(lang, "query_kind", text(&one["kind"])).into(), amount(&one["declared"]), amount(&one["found"])]
    };
    let bank = |one: &Value| vec![provider(&one["provider"]).into(), amount(&one["deposit_total"]), amount(&one["wealth_total"])];
    let mut totals = vec![
        (lang.t("合计（元）", "Total, yuan").to_owned(), amount(&report["total"])),
        (lang.t("人均（元）", "Per head").to_owned(), amount(&report["per_capita"])),
        (lang.t("人均限额（元）", "Limit per head").to_owned(), amount(&report["limit_per_capita"])),
    ];
    let foreign = items(&report["foreign_totals"])
        .map(|one| (names::code(lang, "currency", text(&one["currency"])), amount(&one["total"])));
    totals.extend(foreign);
    let page = page.with(Part::Pairs { caption: lang.t("金融资产", "Financial assets").to_owned(), rows: totals });
    let page = page.list(
        lang.t("按类别", "By kind"),
        lang.t("类别|申报（元）|查得（元）", "kind|declared|found"),
        items(&report["by_kind"]).map(kind),
        "",
    );
    // Which banks hold accounts is as private as the amounts.
    let banks = items(&report["by_bank"]).filter(|_| viewer.unmask_reason.is_some()).map(bank);
    let none = if viewer.unmask_reason.is_some() {
        lang.t("未查到账户。", "No account was found.")
    } else {
        lang.t("查看完整信息后显示。", "Shown when unmasked.")
    };
    page.width("half")
        .list(lang.t("按银行", "By bank"), lang.t("银行|存款（元）|理财（元）", "bank|deposits|wealth products"), banks, none)
        .width("half")
}
