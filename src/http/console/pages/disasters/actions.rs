//! Review of the disaster reports pending at an office. A report is approved or returned, or all reports without plausibility
//! warnings are approved at once. A confirmation page comes before every action.

use std::{cmp::Reverse, collections::BTreeSet, sync::Arc};

use axum::{
    extract::{Path, State},
    response::{IntoResponse, Redirect, Response},
};

use super::{
    super::super::{
        Console,
        access::not_found,
        error_text,
        form::{self, foreign_form_error},
        i18n::Lang,
        view::{self, Button, Cell, Form, Input, Page, Part, format_timestamp, render},
        viewer::Viewer,
    },
    DisasterScope, MAIN_INDICATORS, entry, figure_cell, head, load_scope,
    names::{self, place_in},
    office,
};
use auth::role::Permission;
use disaster::{
    Report, level, plausibility,
    report_actions::{self, Officer, ReportAction, Step},
    trend,
};
use errors::Fault;
use model::clock;

/// Maximum number of reports handled per form submission.
const MAX_REPORTS: usize = 200;

/// The reports pending at the viewer's office, each with its number of plausibility warnings.
pub(super) struct PendingReports<'a> {
    reports: Vec<(&'a Report, usize)>,
    /// Whether the office reviews reports at all. Townships do not.
    reviews_reports: bool,
}

pub(super) fn waiting<'a>(viewer: &Viewer, scope: &'a DisasterScope) -> PendingReports<'a> {
    let office = office(viewer);
    let questions = plausibility::questions(&scope.reports);
    let pending = scope.reports.iter().filter(|report| report_actions::may_act(report, ReportAction::Check, &office));
    let warnings = |report: &Report| questions.get(report.key.as_str()).filter(|_| report.is_unchecked()).map_or(0, Vec::len);
    let mut reports: Vec<(&Report, usize)> = pending.map(|report| (report, warnings(report))).collect();
    // Reports with the most warnings first, then the newest.
    reports.sort_by_key(|(report, warnings)| (Reverse(*warnings), Reverse(report.as_of)));
    PendingReports { reports, reviews_reports: level(&office) < 4 }
}

impl PendingReports<'_> {
    /// Builds the form that approves at once, after a confirmation page, the pending disaster reports that have no plausibility
    /// warnings. Returns `None` if there are fewer than two, or the viewer may not decide.
    pub fn bulk_approve_form(&self, viewer: &Viewer, scope: &DisasterScope) -> Option<Part> {
        let clear: Vec<&Report> = self.reports.iter().filter(|(_, warnings)| *warnings == 0).map(|(report, _)| *report).collect();
        if clear.len() < 2 || !viewer.may(Permission::Decide) {
            return None;
        }
        let (all, with_warnings, count) = (self.reports.len(), self.reports.len() - clear.len(), clear.len().min(MAX_REPORTS));
        let (caption, label) = match viewer.lang {
            Lang::Zh => (
                format!("待本单位审核的报告 {all} 份，其中数据有疑问的 {with_warnings} 份"),
                format!("审核通过无疑问的 {count} 份报告"),
            ),
            Lang::En => (
                format!("{all} reports await this office's review, {with_warnings} with warnings"),
                format!("Approve the {count} reports without warnings"),
            ),
        };
        let inputs = vec![Input::hidden("reports", tokens(&clear[..count])), Input::hidden("division", scope.of.as_str())];
        let buttons = vec![Button { name: "deed", value: "check", label }];
        let action = format!("/console/disasters/{}", scope.event);
        Some(Part::Form(Form { caption, action, method: "post", inputs, buttons }))
    }

    pub fn table(&self, lang: Lang, page: Page, scope: &DisasterScope) -> Page {
        if !self.reviews_reports {
            return page;
        }
        let row = |(report, warnings): &(&Report, usize)| {
            vec![
                Cell::link(place_in(&scope.of, &report.division), format!("/console/disasters/{}/{}", scope.event, report.key)),
                kind(lang, report).into(),
                names::format_cutoff(report.as_of).into(),
                format_timestamp(report.submitted_at).get(..16).unwrap_or_default().into(),
                Cell::error_count(i64::try_from(*warnings).unwrap_or(i64::MAX)),
            ]
        };
        let heads = lang.t("乡镇（街道）|报告|数据时点|上报时间|数据疑问（处）", "place|report|figures of|submitted|questions");
        let none = lang.t("没有待本单位审核的报告。", "No reports await this office's review.");
        let caption = lang.t("待本单位审核的报告", "Reports awaiting this office's review");
        page.table_or(caption, &heads.split('|').collect::<Vec<_>>(), self.reports.iter().map(row).collect(), none)
    }

    /// Adds the table of a disaster's other reports: those that are not waiting for this office's review. Reports returned for
    /// correction come first, with the reason, so that a township can see what to fix. Adds nothing if there are none.
    pub fn rest(&self, lang: Lang, page: Page, scope: &DisasterScope) -> Page {
        let pending: BTreeSet<&str> = self.reports.iter().map(|(report, _)| report.key.as_str()).collect();
        let mut rest: Vec<&Report> = scope.reports.iter().filter(|report| !pending.contains(report.key.as_str())).collect();
        if rest.is_empty() {
            return page;
        }
        rest.sort_by_key(|report| (report.status != "RETURNED", Reverse(report.as_of)));
        let row = |report: &Report| {
            let (style, reason) = if report.status == "RETURNED" { ("bad", report.reason.as_str()) } else { ("", "") };
            vec![
                Cell::link(place_in(&scope.of, &report.division), format!("/console/disasters/{}/{}", scope.event, report.key)),
                kind(lang, report).into(),
                names::format_cutoff(report.as_of).into(),
                Cell::from(entry(lang, "disaster_status", &report.status)).with_style(style),
                reason.into(),
            ]
        };
        let heads = lang.t("乡镇（街道）|报告|数据时点|审核状态|退回理由", "place|report|figures of|state|why returned");
        let caption = lang.t("各报告的办理情况（退回的在前）", "Status of other reports, returned ones first");
        page.table(caption, &heads.split('|').collect::<Vec<_>>(), rest.into_iter().map(row).collect())
    }
}

/// Formats a disaster report's type and its number in the series of reports, such as 续报（第 3 报）, "follow-up report, no. 3".
pub(super) fn kind(lang: Lang, report: &Report) -> String {
    let name = entry(lang, "disaster_report_type", &report.report_type);
    match lang {
        Lang::Zh => format!("{name}（第 {} 报）", report.seq),
        Lang::En => format!("{name}, {}", report.seq),
    }
}

/// Encodes disaster reports as space-separated `key@revision` values for a form, so that an action applies only to the
/// revisions that were shown.
pub(super) fn tokens(reports: &[&Report]) -> String {
    reports.iter().map(|report| format!("{}@{}", report.key, report.revision)).collect::<Vec<_>>().join(" ")
}

/// Handles `POST /console/disasters/{event}`: after a confirmation page, approves the selected disaster reports or returns them
/// to their senders for correction.
pub(in super::super::super) async fn act(
    State(console): State<Arc<Console>>,
    Path(event): Path<String>,
    submitted: form::SubmittedForm,
) -> Response {
    match confirm_or_apply(&console, &submitted, &event).await {
        Ok(Some(page)) => render(&submitted.viewer, page, axum::http::StatusCode::OK),
        Ok(None) if submitted.fields.get("deed") == "none" => {
            Redirect::to(&format!("/console/disasters/{event}")).into_response()
        }
        Ok(None) => {
            let (lang, is_return) = (submitted.viewer.lang, submitted.fields.get("deed") == "return");
            let text =
                if is_return { lang.t("已退回重报。", "Returned.") } else { lang.t("已审核通过。", "Approved.") };
            view::after_action(&submitted.viewer, Ok((format!("/console/disasters/{event}"), text.to_owned())))
        }
        Err(fault) => view::fault(&submitted.viewer, &fault),
    }
}

/// Approves the disaster reports selected in `form`, or sends them back for correction, once the user has confirmed. Before
/// that, returns the confirmation page.
///
/// Returns `None` after success or cancellation. If several reports were selected and any failed, returns a page of the
/// failures. A single report's failure is returned as the error.
async fn confirm_or_apply(console: &Console, form: &form::SubmittedForm, event: &str) -> Result<Option<Page>, Fault> {
    let (viewer, fields) = (&form.viewer, &form.fields);
    viewer.need(Permission::Decide)?;
    let action = match fields.get("deed") {
        "check" => ReportAction::Check,
        "return" => ReportAction::Return,
        "none" => return Ok(None),
        _ => return Err(foreign_form_error()),
    };
    let scope = load_scope(console, viewer, event, fields.non_empty("division")).await?;
    let questions = plausibility::questions(&scope.reports);
    let find_report = |token: &str| {
        let (key, revision) = token.split_once('@')?;
        let report = scope.reports.iter().find(|report| report.key == key)?;
        Some((report, revision.parse::<i64>().ok()?))
    };
    let chosen: Vec<(&Report, i64)> = fields.get("reports").split(' ').filter_map(find_report).take(MAX_REPORTS).collect();
    if chosen.is_empty() {
        return Err(not_found());
    }
    let office = office(viewer);
    let has_warnings = chosen.iter().any(|(report, _)| report.is_unchecked() && questions.contains_key(report.key.as_str()));
    let reason = if action == ReportAction::Return || has_warnings { fields.reason()? } else { fields.get("reason") };
    if fields.get("confirmed") != "yes" {
        return Ok(Some(confirm(viewer.lang, &scope, action, &chosen, reason)));
    }
    let mut failed = Vec::new();
    let _guard = console.ledger_lock.lock().await;
    for (report, revision) in &chosen {
        let officer = Officer { name: &viewer.name, keys: &console.hub.keys, revision: Some(*revision) };
        let step = Step { act: action, office: &office, reason, at: clock::millis(), officer: Some(officer) };
        if let Err(fault) = report_actions::apply_step(&console.hub.store, &report.key, &step).await {
            failed.push((*report, fault));
        }
    }
    match failed.pop() {
        None => Ok(None),
        Some((_, fault)) if chosen.len() == 1 => Err(fault),
        Some(last) => {
            failed.push(last);
            Ok(Some(failures_page(viewer.lang, &scope, chosen.len(), &failed)))
        }
    }
}

/// Builds the page on which an officer confirms approving or returning the `chosen` disaster reports, each paired with the
/// revision that was shown.
fn confirm(lang: Lang, scope: &DisasterScope, report_action: ReportAction, chosen: &[(&Report, i64)], reason: &str) -> Page {
    let (title, caption, value, confirm_label) = match report_action {
        ReportAction::Return => (
            lang.t("退回重报", "Return"),
            lang.t(
                "以下报告将退回填报单位，由其更正后重新上报",
                "These reports will be returned to the offices that entered them",
            ),
            "return",
            lang.t("确认退回", "Return them"),
        ),
        _ => (
            lang.t("审核通过", "Check"),
            lang.t("以下报告将审核通过，报上一级民政部门", "These reports will be approved and passed to the next level"),
            "check",
            lang.t("确认审核通过", "Approve them"),
        ),
    };
    let row = |(report, _): &(&Report, i64)| {
        let figures = trend::stated(report);
        [Cell::from(place_in(&scope.of, &report.division)), kind(lang, report).into(), names::format_cutoff(report.as_of).into()]
            .into_iter()
            .chain(MAIN_INDICATORS.iter().map(|code| figure_cell(&figures, code)))
            .collect()
    };
    let names: Vec<String> = MAIN_INDICATORS.iter().map(|code| head(lang, code)).collect();
    let heads = lang.t("乡镇（街道）|报告|数据时点", "place|report|figures of");
    let heads: Vec<&str> = heads.split('|').chain(names.iter().map(String::as_str)).collect();
    let mut page = Page::new(title).table(caption, &heads, chosen.iter().map(row).collect());
    if !reason.is_empty() {
        page = page.note("", format!("{}{reason}", lang.t("理由：", "Reason: ")));
    }
    let chosen: Vec<String> = chosen.iter().map(|(report, revision)| format!("{}@{revision}", report.key)).collect();
    let inputs = vec![
        Input::hidden("reports", chosen.join(" ")),
        Input::hidden("division", scope.of.as_str()),
        Input::hidden("reason", reason),
        Input::hidden("confirmed", "yes"),
    ];
    let button = |value, label: &str| Button { name: "deed", value, label: label.to_owned() };
    let buttons = vec![button(value, confirm_label), button("none", lang.t("不处理，返回", "Cancel"))];
    let action = format!("/console/disasters/{}", scope.event);
    page.with(Part::Form(Form { caption: lang.t("确认", "Confirm").to_owned(), action, method: "post", inputs, buttons }))
}

/// Builds the result page that lists the disaster reports on which an action `failed`, with the errors. `all` is the number of
/// reports attempted.
pub(super) fn failures_page(lang: Lang, scope: &DisasterScope, all: usize, failed: &[(&Report, Fault)]) -> Page {
    let done = all - failed.len();
    let text = match lang {
        Lang::Zh => format!("已处理 {done} 份，以下 {} 份未处理", failed.len()),
        Lang::En => format!("{done} were processed, these {} were not", failed.len()),
    };
    let row = |(report, fault): &(&Report, Fault)| {
        let reason =
            view::chinese_message(lang, fault).map_or_else(|| error_text::describe_error(lang, None, fault), str::to_owned);
        vec![names::place_in(&scope.of, &report.division).into(), Cell::from(reason)]
    };
    let heads = [lang.t("乡镇（街道）", "place"), lang.t("原因", "why")];
    Page::new(lang.t("审核结果", "Actions taken"))
        .note("bad", text)
        .table(lang.t("未处理的报告", "Not processed"), &heads, failed.iter().map(row).collect())
        .with(Part::Link {
            text: lang.t("返回灾情汇总", "Back to the disaster").to_owned(),
            href: format!("/console/disasters/{}", scope.event),
        })
}

#[cfg(test)]
mod tests {
    use super::{super::tests::ReportRow, *};
    use db::Store;

    /// A township must be able to find a returned report and read the reason.
    #[tokio::test]
    async fn lists_non_pending_reports_with_the_return_reason() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::scratch(folder.path()).await.unwrap();
        for (status, seq) in [("COUNTY_CHECKED", 1_i64), ("RETURNED", 2), ("ENTERED", 3)] {
            ReportRow { key: status, status, seq, ..ReportRow::first("e") }.put(&store).await;
        }
        let scope = DisasterScope::of(&store, "e", "220221000000".to_owned()).await.unwrap();
        let waiting = PendingReports { reports: vec![(&scope.reports[2], 0)], reviews_reports: true };
        let page = waiting.rest(Lang::Zh, Page::new(""), &scope);
        let Some(Part::Table(table)) = page.parts.last() else { panic!("no table") };
        let rows: Vec<(&str, &str)> = table.rows.iter().map(|row| (row[0].href.as_str(), row[4].text.as_str())).collect();
        assert_eq!(rows, [("/console/disasters/e/RETURNED", "单位有误"), ("/console/disasters/e/COUNTY_CHECKED", "")]);
    }
}
