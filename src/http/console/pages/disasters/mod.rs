//! The disaster pages for a division: totals rolled up from township reports, missing reports, reports pending at this
//! office, and figures published by other agencies.

mod actions;
mod curve;
mod explanation;
mod gaps;
mod ministry;
mod names;
mod report;
mod sending;
mod sheet;
pub(super) mod unchecked;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use axum::{
    extract::{Path, RawQuery, State},
    response::Response,
};
use serde_json::Value;

pub(super) use actions::act;
pub(super) use ministry::page as ministry;
pub(super) use report::one as report;
pub(super) use sending::send;
pub(super) use sheet::sheet;

use super::super::{
    Console,
    access::not_found,
    form::Fields,
    i18n::Lang,
    view::{Cell, Form, Input, Page, Part, division_name, format_timestamp, show},
    viewer::Viewer,
};
use db::Store;
use disaster::{
    Report,
    agency_figures::{self, AgencyFigures},
    level, pad_division_code, stem,
    view::{self, SubdivisionTotals, View},
};
use errors::Fault;
use model::{china::division, clock};
use names::{MAIN_INDICATORS, entry, figure_cell, head, indicator, time_of, unit};

/// Handles `GET /console/disasters`: lists the disasters reported in the viewer's division.
pub(in super::super) async fn list(State(console): State<Arc<Console>>, viewer: Viewer) -> Response {
    show(&viewer, list_page(&console.hub.store, &viewer).await.map_err(|error| error.fault()))
}

async fn list_page(store: &Store, viewer: &Viewer) -> Result<Page, db::Error> {
    let (lang, mut events) = (viewer.lang, disaster::events_below(store, &[&viewer.division]).await?);
    // A merged disaster is counted in its successor, which only a county without reports of the successor does not list.
    let listed: BTreeSet<String> = events.iter().map(|event| event.event_no.clone()).collect();
    events.retain(|event| !listed.contains(&event.merged_into));
    let mut rows = Vec::new();
    for event in &events[viewer.table_params.of(0).row_range(events.len())] {
        let scope = DisasterScope::of(store, &event.event_no, office(viewer)).await?;
        let summary = view::roll_up(&scope.event, &scope.reports, &scope.of, scope.at);
        let (began, _) = sheet::period(&scope.reports, &summary, scope.at);
        rows.push(vec![
            Cell::link(
                names::disaster_name(lang, &scope.reports, &event.hazard),
                format!("/console/disasters/{}", event.event_no),
            ),
            format_timestamp(began).get(..16).unwrap_or_default().into(),
            figure_cell(&summary.totals, "A02"),
            figure_cell(&summary.totals, "A03"),
            figure_cell(&summary.totals, "A04"),
            Cell::number(summary.places.counted),
            time_of(&event.newest_as_of).into(),
            Cell::code(event.event_no.as_str()),
        ]);
    }
    let heads = lang.t(
        "灾害|发生时间|受灾（人）|死亡（人）|失踪（人）|上报乡镇（个）|最新数据时点|灾害编号",
        "disaster|began|affected|dead|missing|townships|newest figures|number",
    );
    Ok(Page::new(lang.t("灾情", "Disasters"))
        .list(
            lang.t("已上报的灾情", "Reported disasters"),
            heads,
            rows,
            lang.t("没有上报的灾情。", "No disaster has been reported."),
        )
        .queried_in_database(Some(events.len()), &[0, 1, 2, 3, 4, 5, 6, 7], ""))
}

/// The reports of one disaster within one division, loaded at the time `at`.
struct DisasterScope {
    event: String,
    /// The 12-digit division code.
    of: String,
    reports: Vec<Report>,
    at: i64,
}

impl DisasterScope {
    /// Loads the reports of the disaster `event` within the administrative division `of`, a 12-digit code. If the disaster was
    /// merged into another, loads the surviving disaster instead, because a county's list may still link to the old disaster
    /// ID.
    async fn of(store: &Store, event: &str, of: String) -> Result<Self, db::Error> {
        let event = disaster::merge_target(store, event).await?;
        let reports = disaster::load(store, &event, stem(&of)).await?;
        Ok(Self { event, of, reports, at: clock::millis() })
    }
}

/// Loads the reports of the disaster `event` in the `requested` administrative division, or by default the viewer's own. Fails
/// with not-found if the viewer may not see the division or it has no reports.
async fn load_scope(console: &Console, viewer: &Viewer, event: &str, requested: Option<String>) -> Result<DisasterScope, Fault> {
    let of = pad_division_code(&requested.unwrap_or_else(|| office(viewer)));
    if !viewer.sees(&of) || division::normalise(&of).is_err() {
        return Err(not_found());
    }
    let scope = DisasterScope::of(&console.hub.store, event, of).await.map_err(|error| error.fault())?;
    if scope.reports.is_empty() { Err(not_found()) } else { Ok(scope) }
}

/// Returns the 12-digit code of the division that the viewer acts for.
pub(super) fn office(viewer: &Viewer) -> String {
    pad_division_code(if viewer.division.is_empty() { "22" } else { &viewer.division })
}

/// Handles `GET /console/disasters/{event}?division=…`: shows the summary of a disaster.
pub(in super::super) async fn one(
    State(console): State<Arc<Console>>,
    viewer: Viewer,
    Path(event): Path<String>,
    RawQuery(query): RawQuery,
) -> Response {
    let fields = Fields::parse(query.unwrap_or_default().as_bytes());
    show(&viewer, summary_page(&console, &viewer, &event, fields.non_empty("division")).await)
}

async fn summary_page(console: &Console, viewer: &Viewer, event: &str, requested: Option<String>) -> Result<Page, Fault> {
    let (lang, scope) = (viewer.lang, load_scope(console, viewer, event, requested).await?);
    let (event, of, at) = (scope.event.as_str(), scope.of.as_str(), scope.at);
    let summary = view::roll_up(event, &scope.reports, of, at);
    let published = agency_figures::load_figures(&console.hub.store, event, at).await.map_err(|error| error.fault())?;
    let mut page = alarms(lang, Page::new(&names::disaster_name(lang, &scope.reports, &summary.hazard)), &summary);
    page = add_summary(lang, page, &scope, &summary);
    page = page.with(Part::Link {
        text: lang.t("灾情统计表（打印、导出）", "Printable report").to_owned(),
        href: format!("/console/disasters/{event}/sheet?division={of}"),
    });
    page = page.with_some(ministry::link(viewer, &scope));
    let waiting = actions::waiting(viewer, &scope);
    page = page.with(tabs(lang)).with_some(waiting.bulk_approve_form(viewer, &scope));
    page = gaps::missing(lang, page.anchor("missing"), &summary, at);
    page = curve::curves(lang, page.anchor("days"), &scope.reports, of, at);
    page = below(lang, page.anchor("below"), event, &summary);
    page = waiting.table(lang, page.anchor("reports"), &scope);
    page = waiting.rest(lang, page, &scope);
    page = gaps::irregular_reports(lang, page, &summary);
    page = totals(lang, page.anchor("all"), &summary, &published);
    Ok(add_parent_link(lang, page, viewer, event, of))
}

fn tabs(lang: Lang) -> Part {
    let tabs = [
        ("未报乡镇", "Missing", "#missing"),
        ("逐日变化", "Day by day", "#days"),
        ("按行政区划", "By division", "#below"),
        ("报告审核", "Reports", "#reports"),
        ("全部指标", "All indicators", "#all"),
    ];
    Part::Tabs(tabs.map(|(zh, en, href)| (lang.t(zh, en).to_owned(), href.to_owned())).to_vec())
}

fn add_summary(lang: Lang, page: Page, scope: &DisasterScope, summary: &View) -> Page {
    let (_, newest) = sheet::period(&scope.reports, summary, scope.at);
    page.pairs(
        lang.t("概要", "Summary"),
        [
            (lang.t("行政区划", "Division"), division_name(stem(&scope.of)).into()),
            (lang.t("灾种", "Hazard"), entry(lang, "hazard_codes", &summary.hazard).into()),
            (
                lang.t("达到的应急响应级别", "Emergency level reached"),
                summary.emergency_level.map_or_else(|| lang.t("未达到", "none").into(), Cell::from),
            ),
            (
                lang.t("已报 / 辖区全部乡镇（街道）", "Townships counted"),
                format!("{} / {}", summary.places.counted, summary.places.townships).into(),
            ),
            (lang.t("最新数据时点", "Newest figures"), names::format_cutoff(newest).into()),
            (lang.t("灾害编号", "Event"), Cell::code(scope.event.as_str())),
        ],
    )
}

/// Adds a warning for each county whose dead and missing must be reported directly to the province and the ministry.
fn alarms(lang: Lang, mut page: Page, summary: &View) -> Page {
    for county in &summary.direct {
        let (name, casualties) = (division_name(stem(&county.county)), county.dead_and_missing);
        let text = match lang {
            Lang::Zh => format!("{name}：死亡和失踪 {casualties} 人，须同时直报省和部"),
            Lang::En => {
                format!("{name}: {casualties} dead and missing, must be reported directly to the province and the ministry")
            }
        };
        page = page.note("bad", text);
    }
    page
}

fn below(lang: Lang, page: Page, event: &str, summary: &View) -> Page {
    let row = |name: Cell, counted: usize, totals: &BTreeMap<String, Value>| {
        let numbers = MAIN_INDICATORS.iter().map(|code| figure_cell(totals, code));
        [name, Cell::number(counted)].into_iter().chain(numbers).collect::<Vec<_>>()
    };
    let line = |line: &SubdivisionTotals| {
        let href = format!("/console/disasters/{event}?division={}", line.division);
        let name = if level(&line.division) < 4 { Cell::link(line.name.as_str(), href) } else { line.name.as_str().into() };
        row(name, line.counted, &line.totals)
    };
    let total = row(lang.t("合计", "Total").into(), summary.places.counted, &summary.totals);
    let mut rows: Vec<Vec<Cell>> = summary.below.iter().map(line).collect();
    if rows.is_empty() {
        rows.push(row(summary.name.as_str().into(), summary.places.counted, &summary.totals));
    }
    let names: Vec<String> = MAIN_INDICATORS.iter().map(|code| head(lang, code)).collect();
    let first = [lang.t("行政区划", "division"), lang.t("已报乡镇（个）", "places")];
    let heads: Vec<&str> = first.into_iter().chain(names.iter().map(String::as_str)).collect();
    page.table(lang.t("按行政区划", "By division"), &heads, rows).with_total(total)
}

fn totals(lang: Lang, page: Page, summary: &View, published: &[AgencyFigures]) -> Page {
    let conflicts = agency_figures::conflicts(&summary.totals, published);
    // Include indicators that only other agencies have, since they may learn of missing persons first. Lower-case keys are
    // not indicators.
    let of_others = published.iter().flat_map(|one| one.figures.keys()).filter(|code| code.starts_with(char::is_uppercase));
    let codes: BTreeSet<&String> = summary.totals.keys().chain(of_others).collect();
    let row = |code: &String| {
        let total = figure_cell(&summary.totals, code);
        let total = if conflicts.contains(code) { total.with_style("number bad") } else { total };
        let others = published.iter().map(|one| figure_cell(&one.figures, code));
        let missing = summary.not_stated.get(code).copied().unwrap_or_default();
        [indicator(lang, code).into(), unit(lang, code).into(), total, Cell::number(missing)].into_iter().chain(others).collect()
    };
    let names: Vec<String> = published.iter().map(|one| format!("{} {}", one.source, time_of(&one.as_of))).collect();
    let heads = lang.t("指标|单位|合计|未填乡镇（个）", "indicator|unit|together|places without it");
    let heads: Vec<&str> = heads.split('|').chain(names.iter().map(String::as_str)).collect();
    page.table(lang.t("全部指标", "All indicators"), &heads, codes.into_iter().map(row).collect())
}

/// Adds the button that opens the disaster's summary for the parent of the administrative division `of`, if there is a parent
/// that the viewer may see.
fn add_parent_link(lang: Lang, page: Page, viewer: &Viewer, event: &str, of: &str) -> Page {
    let above = division::parent(of).filter(|above| viewer.sees(above));
    let Some(above) = above else { return page };
    page.with(Form::get(
        lang.t("上级行政区划", "Parent division"),
        &format!("/console/disasters/{event}"),
        vec![Input::hidden("division", above)],
        lang.t("返回上级", "Up"),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The fields of a `disaster_report` row that tests vary. Each row has six dead, and a reason in case it is returned.
    pub(super) struct ReportRow<'a> {
        pub key: &'a str,
        pub event: &'a str,
        pub place: &'a str,
        pub status: &'a str,
        pub seq: i64,
        pub as_of: i64,
    }

    impl<'a> ReportRow<'a> {
        /// The first report of a township in 220221, just entered. Its key is the event number.
        pub fn first(event: &'a str) -> Self {
            Self { key: event, event, place: "220221100000", status: "ENTERED", seq: 1, as_of: 0 }
        }

        pub async fn put(self, store: &Store) {
            let sql = "INSERT INTO disaster_report (report_key, event_no, division, status, seq, as_of, report_type, hazard, occurred_at, \
                       submitted_at, revision, indicators, event_id, stored_at, explained, county_at, pref_at, prov_at, reason) \
                       VALUES ($1, $2, $3, $4, $5, $6, $7, '010200', 0, 0, 1, '{\"A03\": 6}', '', 0, 0, 0, 0, 0, '单位有误')";
            let Self { key, event, place, status, seq, as_of } = self;
            let kind = if seq == 1 { "INITIAL" } else { "CONTINUING" };
            let args = [key.into(), event.into(), place.into(), status.into(), seq.into(), as_of.into(), kind.into()];
            store.write(sql, &args).await.unwrap();
        }
    }

    /// A county with six dead under each of two merged numbers must see all twelve, so that it can report to the ministry.
    #[tokio::test]
    async fn merged_event_number_resolves_to_the_whole_disaster() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::scratch(folder.path()).await.unwrap();
        for (event, place) in [("a", "220221100000"), ("b", "220221101000")] {
            ReportRow { place, ..ReportRow::first(event) }.put(&store).await;
            disaster::report_actions::merge(&store, event, "c", "one flood", ledger::actor::Actor::unrecorded("")).await.unwrap();
        }
        for event in ["a", "b", "c"] {
            let scope = DisasterScope::of(&store, event, pad_division_code("220221")).await.unwrap();
            assert_eq!((scope.event.as_str(), scope.reports.len()), ("c", 2), "{event}");
        }
    }
}
