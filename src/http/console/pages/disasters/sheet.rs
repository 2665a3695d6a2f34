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
        session::Viewer,
        view::{self, Form, Input, Page, Part, format_timestamp, show},
    },
    DisasterScope, MAIN_INDICATORS, below, entry, gaps, indicator, names, scene, stated, unit,
};
use disaster::{
    Report, trend,
    view::{View, roll_up},
};
use errors::Fault;

/// Handles `GET /console/disasters/{event}/sheet?division=…&until=…`: shows the printable report, or exports it as a workbook
/// with `book=1`.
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
    let (lang, scene) = (viewer.lang, scene(console, viewer, event, fields.non_empty("division")).await?);
    let event = scene.event.as_str();
    let ends: Vec<i64> = trend::days(&scene.reports, &scene.of, scene.at).iter().map(|day| day.end).collect();
    let chosen = ends.iter().copied().find(|end| names::day(*end) == fields.get("until"));
    let end = chosen.or_else(|| ends.last().copied()).unwrap_or(scene.at).min(scene.at);
    let seen = roll_up(event, &scene.reports, &scene.of, end);
    let place = names::place_of(&scene.of);
    let title = match lang {
        Lang::Zh => format!("{place}自然灾害损失情况统计表"),
        Lang::En => format!("{place}: losses by a natural disaster"),
    };
    let page = choose(lang, Page::new(&title), &scene, &ends, end);
    let page = head(lang, page, &scene, &seen, end);
    let page = figures(lang, page, &seen);
    let page = gaps::higher(lang, below(lang, page, event, &seen), &seen);
    let signs = lang.t(
        "单位负责人：|统计负责人：|填表人：|联系电话：|报出日期：　　年　　月　　日|（盖章）",
        "Head of the bureau:|Head of statistics:|Filled in by:|Telephone:|Date:|Seal:",
    );
    Ok(page.with(Part::Signs(signs.split('|').map(str::to_owned).collect())))
}

/// Adds the screen-only controls: the cut-off day selector and the workbook link.
fn choose(lang: Lang, page: Page, scene: &DisasterScope, ends: &[i64], end: i64) -> Page {
    let address = format!("/console/disasters/{}/sheet", scene.event);
    let day = |one: &i64| (names::day(*one), names::day(*one), (*one).min(scene.at) == end);
    let label = lang.t("统计截止日期", "Figures until the end of").to_owned();
    let inputs = vec![
        Input::Choice { name: "until", label, options: ends.iter().rev().map(day).collect() },
        Input::hidden("division", scene.of.as_str()),
    ];
    let caption = lang.t("用浏览器的打印功能打印（A4）", "Print this page with the browser (A4)");
    let book = format!("{address}?division={}&until={}&book=1", scene.of, names::day(end));
    page.with(Form::get(caption, &address, inputs, lang.t("查看", "Show")))
        .with(Part::Link { text: lang.t("导出统计表（工作簿）", "The same as a workbook").to_owned(), href: book })
}

fn head(lang: Lang, page: Page, scene: &DisasterScope, seen: &View, end: i64) -> Page {
    let (began, newest) = period(&scene.reports, seen, end);
    let began = format_timestamp(began).get(..16).unwrap_or_default().to_owned();
    page.pairs(
        lang.t("基本情况", "In short"),
        [
            (lang.t("填报单位", "Bureau"), names::bureau(&scene.of).into()),
            (lang.t("灾种", "Hazard"), entry(lang, "hazard_codes", &seen.hazard).into()),
            (lang.t("统计时段", "Period"), format!("{began} {} {}", lang.t("至", "to"), names::format_cutoff(newest)).into()),
            (
                lang.t("已报 / 全部乡镇（街道）", "Townships counted"),
                format!("{} / {}", seen.places.counted, seen.places.townships).into(),
            ),
        ],
    )
}

/// Returns the start and end of the period that the figures cover. Rejected and returned reports are ignored, because their
/// times may be the reason they do not count.
pub(super) fn period(reports: &[Report], seen: &View, end: i64) -> (i64, i64) {
    let refused = seen.places.refused.iter().map(|refused| &refused.report);
    let left_out: BTreeSet<&String> = refused.chain(&seen.places.returned).collect();
    let counting = || reports.iter().filter(|report| report.as_of <= end && !left_out.contains(&report.key));
    let began = counting().map(|report| report.occurred_at).min();
    let began = began.or_else(|| reports.iter().map(|report| report.occurred_at).min());
    (began.unwrap_or_default(), counting().map(|report| report.as_of).max().unwrap_or(end))
}

/// Adds the table of all reported indicators, always including the main ones.
fn figures(lang: Lang, page: Page, seen: &View) -> Page {
    let codes: BTreeSet<&str> = seen.totals.keys().map(String::as_str).chain(MAIN_INDICATORS).collect();
    let row = |code: &&str| vec![indicator(lang, code).into(), unit(lang, code).into(), stated(&seen.totals, code)];
    let heads = [lang.t("指标名称", "indicator"), lang.t("计量单位", "unit"), lang.t("数量", "figure")];
    page.table(lang.t("损失情况", "Losses"), &heads, codes.iter().map(row).collect())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    /// The table for the seal gave the figures of one day as those of the next, of which the only report had been returned.
    #[test]
    fn the_period_is_that_of_the_reports_that_count() {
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
            explained: false,
            population: 0,
            county_at: 0,
            pref_at: 0,
            reason: String::new(),
        };
        let of = |reports: &[Report]| period(reports, &roll_up("a", reports, "220221000000", 90), 90);
        // The fourth is refused: there is no third.
        let reports = [report(1, "ENTERED", 20, 30), report(2, "RETURNED", 10, 40), report(4, "ENTERED", 20, 50)];
        assert_eq!(of(&reports), (20, 30));
        assert_eq!(of(&[report(1, "RETURNED", 20, 30)]), (20, 90));
    }
}
