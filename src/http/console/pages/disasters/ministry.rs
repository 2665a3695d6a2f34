//! The page for reporting a disaster to the ministry. It compares the figures to send with those already sent, and lists
//! omitted townships and earlier submissions.

use std::{collections::BTreeSet, sync::Arc};

use axum::{
    extract::{Path, RawQuery, State},
    response::Response,
};
use sha2::{Digest, Sha256};

use super::{
    super::super::{
        Console, export,
        form::Fields,
        i18n::Lang,
        pickup_status,
        view::{self, Cell, Form, Input, Page, Part, format_duration, format_timestamp, show, thousands},
        viewer::Viewer,
    },
    DisasterScope, MAIN_INDICATORS, actions, below, entry, figure_cell, gaps, indicator, load_scope, names, office, sheet, unit,
};
use auth::role::Permission;
use disaster::{
    Report, level,
    ministry_report::{self, MinistryOverview, MinistrySubmission},
    stem,
    view::View,
};
use errors::Fault;
use ledger::{
    Kind,
    line::{self, LedgerRow},
};

/// The purpose named in the ministry's sharing agreement.
const PURPOSE: &str = "national-report";

/// Returns the link to the page for reporting this disaster to the Ministry of Civil Affairs, labelled with the number of
/// reports ready to send. Returns `None` if the viewer's office may not report to the ministry, or `scope` is not exactly the
/// viewer's division.
pub(super) fn link(viewer: &Viewer, scope: &DisasterScope) -> Option<Part> {
    let office = office(viewer);
    let overview = ministry_report::ministry_overview(&scope.event, &scope.reports, &office, scope.at);
    if !overview.may_report || office != scope.of {
        return None;
    }
    let ready = overview.ready.len();
    let text = match viewer.lang {
        Lang::Zh if ready == 0 => "报送民政部（没有待报送的报告）".to_owned(),
        Lang::Zh => format!("报送民政部（待报送 {ready} 份）"),
        Lang::En => format!("Report to the ministry ({ready} reports ready)"),
    };
    Some(Part::Link { text, href: format!("/console/disasters/{}/ministry", scope.event) })
}

/// Handles `GET /console/disasters/{event}/ministry`: shows the disaster figures that the viewer's office can send to the
/// Ministry of Civil Affairs, and earlier submissions. With `book=1`, exports the page as an XLSX workbook.
pub(in super::super::super) async fn page(
    State(console): State<Arc<Console>>,
    viewer: Viewer,
    Path(event): Path<String>,
    RawQuery(query): RawQuery,
) -> Response {
    let fields = Fields::parse(query.unwrap_or_default().as_bytes());
    if fields.get("book") != "1" {
        return show(&viewer, compose(&console, &viewer, &event).await);
    }
    match load_scope(&console, &viewer, &event, None).await {
        Ok(scope) => export::page(&official_report(viewer.lang, &scope)),
        Err(fault) => view::fault(&viewer, &fault),
    }
}

/// Builds the report that goes to the ministry: the verified figures, by subdivision, with lines for signatures and the seal.
fn official_report(lang: Lang, scope: &DisasterScope) -> Page {
    let overview = ministry_report::ministry_overview(&scope.event, &scope.reports, &scope.of, scope.at);
    let (verified, (began, _)) = (&overview.verified, sheet::period(&scope.reports, &overview.verified, scope.at));
    let page = Page::new(&title(lang, &scope.of)).pairs(
        lang.t("基本情况", "Summary"),
        [
            (lang.t("报送单位", "Bureau"), names::bureau(&scope.of).into()),
            (lang.t("灾害编号", "Disaster"), scope.event.as_str().into()),
            (lang.t("灾种", "Hazard"), entry(lang, "hazard_codes", &verified.hazard).into()),
            (lang.t("灾害发生时间", "Began"), format_timestamp(began).get(..16).unwrap_or_default().into()),
            (lang.t("最新数据时点", "Newest figures"), newest_verified(scope, verified).into()),
        ],
    );
    let page = below(lang, sheet::figures(lang, page, verified), &scope.event, verified);
    gaps::higher(lang, page, verified).with(sheet::signature_lines(lang))
}

/// Returns the time of the newest figures in `verified`, or an empty string if it has none.
fn newest_verified(scope: &DisasterScope, verified: &View) -> String {
    if verified.places.counted == 0 {
        String::new()
    } else {
        names::format_cutoff(sheet::period(&scope.reports, verified, scope.at).1)
    }
}

async fn compose(console: &Console, viewer: &Viewer, event: &str) -> Result<Page, Fault> {
    let (lang, office) = (viewer.lang, office(viewer));
    let scope = load_scope(console, viewer, event, None).await?;
    let event = scope.event.as_str();
    let overview = ministry_report::ministry_overview(event, &scope.reports, &office, scope.at);
    let store = &console.hub.store;
    let sent = ministry_report::sent(store, event, stem(&office)).await.map_err(|error| error.fault())?;
    let fetched = pickup_summary(console, lang, event, stem(&office)).await.map_err(|error| error.fault())?;
    let mut page = Page::new(&title(lang, &office));
    page = match (overview.may_report, overview.ready.is_empty()) {
        (false, _) if level(&office) == 3 => page.note(
            "",
            lang.t(
                "死亡和失踪不足 10 人：审核通过的报告由市级、省级逐级上报，不直报民政部。",
                "Fewer than ten dead and missing: prefecture and province pass the reports on.",
            ),
        ),
        (false, _) => page.note("", lang.t("由省级报送民政部。", "The province reports to the ministry.")),
        (true, true) => page.note("", lang.t("没有待报送的报告。", "No reports are ready to send.")),
        (true, false) => page,
    };
    page = add_summary(lang, page, &scope, &overview, sent.first(), fetched);
    if !overview.ready.is_empty() && viewer.may(Permission::Decide) {
        let button = match lang {
            Lang::Zh => format!("报送民政部（{} 份报告）", overview.ready.len()),
            Lang::En => format!("Report to the ministry ({} reports)", overview.ready.len()),
        };
        let note = Input::line("reason", lang.t("说明（可不填）", "Remark (optional)"), "");
        let inputs = vec![Input::hidden("seen", fingerprint(&overview.ready)), note];
        page = page.with(Form::post(lang.t("报送", "Send"), page_url(event), inputs, &button));
    }
    page = gaps::higher(lang, figures(lang, page, &overview), &overview.verified);
    page = page.with(Part::Link {
        text: lang.t("导出报送表（Excel）", "Export the report to Excel").to_owned(),
        href: format!("{}?book=1", page_url(event)),
    });
    page = submission_history(lang, page, &sent);
    Ok(left_out(lang, page, &scope, &overview))
}

pub(super) fn page_url(event: &str) -> String {
    format!("/console/disasters/{event}/ministry")
}

pub(super) fn title(lang: Lang, office: &str) -> String {
    match lang {
        Lang::Zh => format!("{}灾情报送民政部", names::place_of(office)),
        Lang::En => format!("{}: report to the ministry", names::place_of(office)),
    }
}

/// Returns the hex SHA-256 of the keys and revisions of the disaster reports that are ready for the ministry, so that a change
/// between display and submission is detected.
pub(super) fn fingerprint(ready: &[&Report]) -> String {
    hex::encode(Sha256::digest(actions::tokens(ready)))
}

fn add_summary(
    lang: Lang,
    page: Page,
    scope: &DisasterScope,
    overview: &MinistryOverview<'_>,
    last: Option<&MinistrySubmission>,
    fetched: String,
) -> Page {
    let places: BTreeSet<&str> = overview.ready.iter().map(|report| report.division.as_str()).collect();
    let ready = match lang {
        _ if places.is_empty() => lang.t("没有", "none").to_owned(),
        Lang::Zh => format!("{} 份，涉及 {} 个乡镇（街道）", overview.ready.len(), places.len()),
        Lang::En => format!("{} of {} townships", overview.ready.len(), places.len()),
    };
    let last = last.map_or_else(|| lang.t("尚未报送", "never").to_owned(), |sent| names::format_cutoff(sent.at));
    page.pairs(
        lang.t("概要", "Summary"),
        [
            (lang.t("报送单位", "Bureau"), names::bureau(&scope.of).into()),
            (lang.t("灾种", "Hazard"), entry(lang, "hazard_codes", &overview.verified.hazard).into()),
            (lang.t("待报送报告", "Reports to send"), ready.into()),
            (lang.t("最新数据时点", "Newest figures"), newest_verified(scope, &overview.verified).into()),
            (lang.t("上次报送", "Last sent"), last.into()),
            (lang.t("民政部领取情况", "Fetched by the ministry"), fetched.into()),
        ],
    )
}

/// Adds the table that compares each disaster indicator's approved total with the total last reported to the ministry, and
/// highlights changes.
fn figures(lang: Lang, page: Page, overview: &MinistryOverview<'_>) -> Page {
    let (now, before) = (&overview.verified.totals, &overview.reported.totals);
    let codes: BTreeSet<&str> = now.keys().chain(before.keys()).map(String::as_str).chain(MAIN_INDICATORS).collect();
    let row = |code: &&str| {
        let cell = figure_cell(now, code);
        let cell = if now.get(*code) == before.get(*code) { cell } else { cell.with_style("number new") };
        vec![indicator(lang, code).into(), unit(lang, code).into(), cell, figure_cell(before, code)]
    };
    let heads = lang.t("指标|单位|本次报送（已审核）|上次已报送", "indicator|unit|verified|reported before");
    let caption = lang.t("报送数据", "Figures");
    page.table(caption, &heads.split('|').collect::<Vec<_>>(), codes.iter().map(row).collect())
}

/// Adds the table of townships whose latest disaster figures are missing from the report to the ministry, with the reason and
/// the level of office that must act next.
fn left_out(lang: Lang, page: Page, scope: &DisasterScope, overview: &MinistryOverview<'_>) -> Page {
    let row = |(place, report): &(String, Option<&Report>)| {
        let is_uncounted = report.is_some_and(|report| overview.uncounted.contains(report.key.as_str()));
        let (what, who) = match report.map(|report| report.status.as_str()) {
            None => (lang.t("从未上报", "has never reported"), lang.t("乡镇（街道）", "township")),
            Some("RETURNED") => (lang.t("已退回，待重报", "returned"), lang.t("乡镇（街道）", "township")),
            Some(_) if is_uncounted => (
                lang.t("序号不连续或数据时点有误", "a sequence number is missing, or the cut-off time is wrong"),
                lang.t("填报单位", "reporting office"),
            ),
            Some("ENTERED") => (lang.t("待县级审核", "not checked"), lang.t("县级", "county")),
            Some("COUNTY_CHECKED") => (lang.t("待市级审核", "checked by the county"), lang.t("市级", "prefecture")),
            Some(_) => (lang.t("待省级审核", "checked by the prefecture"), lang.t("省级", "province")),
        };
        let of = report.map_or_else(String::new, |report| names::format_cutoff(report.as_of));
        let name = names::place_in(&scope.of, place);
        let name = match report {
            Some(report) => Cell::link(name, format!("/console/disasters/{}/{}", scope.event, report.key)),
            None => name.into(),
        };
        vec![name, what.into(), who.into(), of.into()]
    };
    let heads = lang.t("乡镇（街道）|情况|待办单位|数据时点", "township|what|lies with|figures of");
    let none = lang.t("各乡镇（街道）的最新数据均已审核。", "The newest figures of every township are verified.");
    let caption = lang.t(
        "最新数据未计入的乡镇（街道）：有此前已审核数据的，按此前的计入",
        "Townships whose newest figures are left out. Their last verified figures count",
    );
    page.table_or(caption, &heads.split('|').collect::<Vec<_>>(), overview.left_out.iter().map(row).collect(), none)
}

/// Adds the table of earlier submissions of disaster reports to the ministry: who sent each, and how many of its reports were
/// corrected since.
fn submission_history(lang: Lang, page: Page, sent: &[MinistrySubmission]) -> Page {
    let row = |one: &MinistrySubmission| {
        let late = if one.late == 0 { lang.t("按时", "on time").to_owned() } else { format_duration(lang, one.late) };
        let officer = if one.officer.is_empty() { lang.t("命令行", "command line") } else { &one.officer };
        vec![
            format_timestamp(one.at).into(),
            names::bureau(&one.office).into(),
            Cell::officer(officer),
            Cell::count(one.reports),
            Cell::error_count(one.corrected),
            Cell::from(late).rank(one.late),
            one.reason.as_str().into(),
        ]
    };
    let heads = lang.t(
        "时间|单位|经办人|报告（份）|其后重新填报（份）|逾期|说明",
        "at|office|officer|reports|entered again since|late by|remark",
    );
    let none = lang.t("尚未报送。", "Nothing has been sent.");
    let caption = lang.t("报送记录", "Submissions");
    let page = page.table_or(caption, &heads.split('|').collect::<Vec<_>>(), sent.iter().map(row).collect(), none);
    page.note(
        "",
        lang.t(
            "已报送的数据有误时，由填报单位重新填报，逐级审核后在本页再次报送。民政部的系统在填报时即收到每份报告，但收不到审核、退回和报送：正式报送以盖章的报送表为准。",
            "To correct figures, the reporting office enters them again, and after review they are sent again from here. \
             The ministry's system receives each report when it is entered, but is not notified of approvals, returns or \
             submissions. Submit this page's workbook as the official report.",
        ),
    )
}

/// Returns a sentence saying how many deliveries of the submitted reports on the disaster `event` the ministry has fetched, and
/// how many are waiting. `stem` is the code prefix of the reporting division.
async fn pickup_summary(console: &Console, lang: Lang, event: &str, stem: &str) -> Result<String, db::Error> {
    let event_ids = disaster::reported_event_ids(&console.hub.store, event, stem).await?;
    let delivery = |line: &LedgerRow| {
        let body = line.body_json();
        (body["purpose"] == PURPOSE).then(|| body["delivery"].as_str().unwrap_or_default().to_owned())
    };
    let lines = line::of(&console.hub.store, event_ids.iter()).await?;
    let deliveries: BTreeSet<String> = lines.iter().filter(|line| line.is(Kind::Delivered)).filter_map(delivery).collect();
    let unfetched = pickup_status::unfetched(&console.hub.store, deliveries.iter().map(String::as_str)).await?.len();
    let count = |number: usize| thousands(i64::try_from(number).unwrap_or(i64::MAX));
    let (fetched, waiting) = (count(deliveries.len() - unfetched), count(unfetched));
    Ok(match lang {
        _ if deliveries.is_empty() => "–".to_owned(),
        Lang::Zh => format!("已领取 {fetched} 份，待领取 {waiting} 份"),
        Lang::En => format!("{fetched} fetched, {waiting} waiting"),
    })
}
