//! The printable disaster report of a division: title, period, figures, and lines for signatures and the seal. The workbook
//! export is built from the same page.

use std::{collections::BTreeSet, sync::Arc};

use axum::{
    extract::{Path, RawQuery, State},
    response::Response,
};

use super::{
    super::super::{
        Console, export,
        form::Fields,
        i18n::Lang,
        view::{self, Form, Input, Page, Part, format_timestamp, show},
        viewer::Viewer,
    },
    DisasterScope, MAIN_INDICATORS, below, entry, figure_cell, gaps, indicator, load_scope, names, unit,
};
use disaster::{
    Report,
    ministry_report::ministry_overview,
    trend,
    view::{View, roll_up},
};
use errors::Fault;

/// Handles `GET /console/disasters/{event}/sheet?division=…&until=…`: shows a division's printable report of disaster losses up
/// to the day `until`, or exports it as an XLSX workbook with `book=1`.
pub(in super::super::super) async fn sheet(
    State(console): State<Arc<Console>>,
    viewer: Viewer,
    Path(event): Path<String>,
    RawQuery(query): RawQuery,
) -> Response {
    let fields = Fields::parse(query.unwrap_or_default().as_bytes());
    match compose(&console, &viewer, &event, &fields).await {
        Ok(page) if fields.get("book") == "1" => export::page(&page),
        Ok(page) => show(&viewer, Ok(page)),
        Err(fault) => view::fault(&viewer, &fault),
    }
}

async fn compose(console: &Console, viewer: &Viewer, event: &str, fields: &Fields) -> Result<Page, Fault> {
    let (lang, scope) = (viewer.lang, load_scope(console, viewer, event, fields.non_empty("division")).await?);
    let event = scope.event.as_str();
    let ends: Vec<i64> = trend::days(&scope.reports, &scope.of, scope.at).iter().map(|day| day.end).collect();
    let chosen = ends.iter().copied().find(|end| names::day(*end) == fields.get("until"));
    let end = chosen.or_else(|| ends.last().copied()).unwrap_or(scope.at).min(scope.at);
    let summary = roll_up(event, &scope.reports, &scope.of, end);
    let place = names::place_of(&scope.of);
    let title = match lang {
        Lang::Zh => format!("{place}自然灾害损失情况统计表"),
        Lang::En => format!("{place}: natural disaster losses"),
    };
    let page = choose(lang, Page::new(&title), &scope, &ends, end);
    let page = head(lang, page, &scope, &summary, end);
    let page = figures(lang, page, &summary);
    let page = gaps::higher(lang, below(lang, page, event, &summary), &summary);
    Ok(page.with(signature_lines(lang)))
}

pub(super) fn signature_lines(lang: Lang) -> Part {
    let signs = lang.t(
        "单位负责人：|统计负责人：|填表人：|联系电话：|报出日期：　　年　　月　　日|（盖章）",
        "Head of the bureau:|Head of statistics:|Filled in by:|Telephone:|Date:|Seal:",
    );
    Part::Signs(signs.split('|').map(str::to_owned).collect())
}

/// Says how many of the reports in the totals the office has not verified yet. The report to the ministry leaves those out.
fn coverage(lang: Lang, scope: &DisasterScope, end: i64) -> String {
    let overview = ministry_overview(&scope.event, &scope.reports, &scope.of, end);
    match overview.left_out.iter().filter(|(_, report)| report.is_some_and(|report| report.status != "RETURNED")).count() {
        0 => lang.t("均为已审核的数据", "all figures are verified").to_owned(),
        count => lang.pick(
            format!("含 {count} 个乡镇（街道）尚未审核的最新数据；报送民政部的数据不含这部分"),
            format!("includes the unverified figures of {count} townships, which the report to the ministry leaves out"),
        ),
    }
}

/// Adds the controls that are not printed: the cut-off day selector and the workbook export link. `ends` holds the end of each
/// selectable day and `end` the selected cut-off, in Unix milliseconds.
fn choose(lang: Lang, page: Page, scope: &DisasterScope, ends: &[i64], end: i64) -> Page {
    let url = format!("/console/disasters/{}/sheet", scope.event);
    let day = |one: &i64| (names::day(*one), names::day(*one), (*one).min(scope.at) == end);
    let label = lang.t("统计截止日期", "Figures until the end of").to_owned();
    let inputs = vec![
        Input::Choice { name: "until", label, options: ends.iter().rev().map(day).collect() },
        Input::hidden("division", scope.of.as_str()),
    ];
    let caption = lang.t("用浏览器的打印功能打印（A4）", "Print this page with the browser (A4)");
    let book = format!("{url}?division={}&until={}&book=1", scope.of, names::day(end));
    page.with(Form::get(caption, &url, inputs, lang.t("查看", "Show")))
        .with(Part::Link { text: lang.t("导出统计表（Excel）", "Export to Excel").to_owned(), href: book })
}

fn head(lang: Lang, page: Page, scope: &DisasterScope, summary: &View, end: i64) -> Page {
    let (began, newest) = period(&scope.reports, summary, end);
    let began = format_timestamp(began).get(..16).unwrap_or_default().to_owned();
    page.pairs(
        lang.t("基本情况", "Summary"),
        [
            (lang.t("填报单位", "Bureau"), names::bureau(&scope.of).into()),
            (lang.t("灾种", "Hazard"), entry(lang, "hazard_codes", &summary.hazard).into()),
            (lang.t("统计口径", "Coverage"), coverage(lang, scope, end).into()),
            (lang.t("统计时段", "Period"), format!("{began} {} {}", lang.t("至", "to"), names::format_cutoff(newest)).into()),
            (
                lang.t("已报 / 辖区全部乡镇（街道）", "Townships counted"),
                format!("{} / {}", summary.places.counted, summary.places.townships).into(),
            ),
        ],
    )
}

/// Returns the period that a disaster's figures cover, in Unix milliseconds: from the disaster's start to the newest report
/// cut-off time that is not after `end`. Rejected and returned reports are ignored, because a wrong time may be why they were
/// excluded.
pub(super) fn period(reports: &[Report], summary: &View, end: i64) -> (i64, i64) {
    let refused = summary.places.refused.iter().map(|refused| &refused.report);
    let left_out: BTreeSet<&String> = refused.chain(&summary.places.returned).collect();
    let counting = || reports.iter().filter(|report| report.as_of <= end && !left_out.contains(&report.key));
    let began = counting().map(|report| report.occurred_at).min();
    let began = began.or_else(|| reports.iter().map(|report| report.occurred_at).min());
    (began.unwrap_or_default(), counting().map(|report| report.as_of).max().unwrap_or(end))
}

/// Adds the table of a disaster's totals for every reported indicator. The main indicators are listed even if unreported.
pub(super) fn figures(lang: Lang, page: Page, summary: &View) -> Page {
    let codes: BTreeSet<&str> = summary.totals.keys().map(String::as_str).chain(MAIN_INDICATORS).collect();
    let row = |code: &&str| vec![indicator(lang, code).into(), unit(lang, code).into(), figure_cell(&summary.totals, code)];
    let heads = [lang.t("指标名称", "indicator"), lang.t("计量单位", "unit"), lang.t("数量", "figure")];
    page.table(lang.t("损失情况", "Losses"), &heads, codes.iter().map(row).collect())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    /// A returned report must not move the end of the period to the next day.
    #[test]
    fn period_covers_only_the_counted_reports() {
        let report = |seq: i64, status: &str, occurred_at: i64, as_of: i64| Report {
            key: format!("a-220221100000-{seq}"),
            event_no: "a".to_owned(),
            division: "220221100000".to_owned(),
            seq,
            report_type: "INITIAL".to_owned(),
            hazard: "010200".to_owned(),
            occurred_at,
            as_of,
            submitted_at: as_of,
            revision: 1,
            status: status.to_owned(),
            indicators: BTreeMap::new(),
            sent: None,
            earlier: disaster::EarlierVersions::default(),
            explained: false,
            population: 0,
            county_at: 0,
            pref_at: 0,
            reason: String::new(),
        };
        let of = |reports: &[Report]| period(reports, &roll_up("a", reports, "220221000000", 90), 90);
        // The fourth report is not counted, because there is no third.
        let reports = [report(1, "ENTERED", 20, 30), report(2, "RETURNED", 10, 40), report(4, "ENTERED", 20, 50)];
        assert_eq!(of(&reports), (20, 30));
        assert_eq!(of(&[report(1, "RETURNED", 20, 30)]), (20, 90));
    }
}
