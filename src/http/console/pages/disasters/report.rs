//! The page of one disaster report: its figures next to the previous report's, plausibility warnings, and review history.

use std::{collections::BTreeMap, sync::Arc};

use axum::{
    extract::{Path, State},
    response::Response,
};
use serde_json::Value;

use super::{
    super::super::{
        Console,
        access::not_found,
        error_text,
        i18n::Lang,
        view::{Button, Cell, Form, Input, Page, Part, division_name, format_duration, format_timestamp, show},
        viewer::Viewer,
    },
    DisasterScope, actions, entry, figure_cell, indicator, load_scope, names, office, unit,
};
use auth::role::Permission;
use disaster::{
    Report, plausibility,
    report_actions::{self, ReportAction},
    trend,
};
use errors::Fault;
use model::china::codes::CodeLists;

/// Handles `GET /console/disasters/{event}/{report}`: shows one disaster report with its figures, plausibility warnings and
/// review history, and the forms to approve or return it.
pub(in super::super::super) async fn one(
    State(console): State<Arc<Console>>,
    viewer: Viewer,
    Path((event, key)): Path<(String, String)>,
) -> Response {
    show(&viewer, report_page(&console, &viewer, &event, &key).await)
}

async fn report_page(console: &Console, viewer: &Viewer, event: &str, key: &str) -> Result<Page, Fault> {
    let lang = viewer.lang;
    let division = key.split('-').nth(1).unwrap_or_default().to_owned();
    let scope = load_scope(console, viewer, event, Some(division)).await?;
    let report = scope.reports.iter().find(|report| report.key == key).ok_or_else(not_found)?;
    let warnings = plausibility::questions(&scope.reports).remove(key).unwrap_or_default();
    let late = report.seconds_late();
    let title = format!("{} {}", names::place_of(&report.division), actions::kind(lang, report));
    let mut page = Page::new(&title).pairs(
        lang.t("概要", "Summary"),
        [
            (lang.t("填报单位", "Place"), division_name(&report.division).into()),
            (lang.t("审核状态", "State"), entry(lang, "disaster_status", &report.status).into()),
            (lang.t("灾种", "Hazard"), entry(lang, "hazard_codes", &report.hazard).into()),
            (lang.t("灾害发生时间", "Began"), format_timestamp(report.occurred_at).get(..16).unwrap_or_default().into()),
            (lang.t("数据时点", "Figures as of"), names::format_cutoff(report.as_of).into()),
            (lang.t("上报时间", "Submitted"), format_timestamp(report.submitted_at).get(..16).unwrap_or_default().into()),
            (
                lang.t("迟报", "Late by"),
                if late == 0 {
                    lang.t("按时", "on time").into()
                } else {
                    Cell::from(format_duration(lang, late)).with_style("bad")
                },
            ),
        ],
    );
    if !warnings.is_empty() {
        let row = |fault: &Fault| {
            vec![error_text::title(lang, &fault.code.to_string()).into(), Cell::from(localize_warning(lang, &fault.message))]
        };
        let heads = [lang.t("疑问", "question"), lang.t("数据", "figures")];
        page = page.table(lang.t("数据疑问", "Questions"), &heads, warnings.iter().map(row).collect());
    }
    page = super::explanation::add(console, viewer, figures(lang, page, &scope, report, &warnings), report).await?;
    if viewer.may(Permission::Decide) && report_actions::may_act(report, ReportAction::Check, &office(viewer)) {
        let needed = report.is_unchecked() && !warnings.is_empty();
        page = page
            .with(approve_form(lang, &scope, report, needed))
            .width("half")
            .with(return_form(lang, &scope, report))
            .width("half");
    }
    let steps = report_actions::taken(&console.hub.store, key).await.map_err(|error| error.fault())?;
    let row = |one: &report_actions::RecordedStep| {
        let what = match one.act.as_str() {
            "check" => lang.t("审核通过", "checked"),
            "return" => lang.t("退回重报", "returned"),
            _ => lang.t("报送民政部", "reported"),
        };
        let late = if one.late == 0 { lang.t("按时", "on time").to_owned() } else { format_duration(lang, one.late) };
        let late = Cell::from(late).rank(one.late);
        let (officer, reason) = (Cell::officer(&one.officer), Cell::from(one.reason.as_str()));
        vec![format_timestamp(one.at).into(), names::bureau(&one.office).into(), officer, what.into(), late, reason]
    };
    let heads = lang.t("时间|单位|经办人|办理|逾期|理由", "at|office|officer|what|late by|reason");
    let none = lang.t("尚未审核。", "It has not been reviewed yet.");
    let caption = lang.t("审核记录", "Review history");
    Ok(page.table_or(caption, &heads.split('|').collect::<Vec<_>>(), steps.iter().map(row).collect(), none))
}

/// Adds the table that compares each figure of a disaster report with the same division's previous report, and highlights the
/// figures that have plausibility warnings.
fn figures(lang: Lang, page: Page, scope: &DisasterScope, report: &Report, warnings: &[Fault]) -> Page {
    let before = scope.reports.iter().filter(|other| {
        (&other.event_no, &other.division) == (&report.event_no, &report.division)
            && other.seq < report.seq
            && other.status != "RETURNED"
            && other.report_type != "ZERO"
    });
    let earlier = before.max_by_key(|other| other.seq).map(trend::stated).unwrap_or_default();
    let now = trend::stated(report);
    let codes: BTreeMap<&String, &Value> = earlier.iter().chain(&now).collect();
    let doubtful = |code: &str| {
        let pointer = format!("/indicators/{code}");
        warnings.iter().any(|fault| fault.place.pointer.as_deref() == Some(pointer.as_str()))
    };
    let row = |code: &&String| {
        let cell = figure_cell(&now, code);
        let cell = if doubtful(code) { cell.with_style("number bad") } else { cell };
        vec![indicator(lang, code).into(), unit(lang, code).into(), cell, figure_cell(&earlier, code)]
    };
    let heads = lang.t("指标|单位|本次|上次", "indicator|unit|this report|the one before");
    let none = lang.t("本次为零报告：与上次相比无变化。", "This is a zero report: nothing has changed since the previous one.");
    let caption = lang.t("填报数据", "Figures");
    page.table_or(caption, &heads.split('|').collect::<Vec<_>>(), codes.keys().map(row).collect(), none)
}

fn approve_form(lang: Lang, scope: &DisasterScope, report: &Report, doubtful: bool) -> Part {
    let mut inputs = hidden(scope, report);
    if doubtful {
        inputs.push(Input::reason_with_label(lang.t("说明：疑问数据为何属实", "Why the doubtful figures are correct")));
    }
    form(lang, scope, inputs, true)
}

fn return_form(lang: Lang, scope: &DisasterScope, report: &Report) -> Part {
    let mut inputs = hidden(scope, report);
    inputs.push(Input::reason_with_label(lang.t("退回理由（填报单位可见）", "Reason (visible to the reporting office)")));
    form(lang, scope, inputs, false)
}

fn hidden(scope: &DisasterScope, report: &Report) -> Vec<Input> {
    vec![Input::hidden("reports", actions::tokens(&[report])), Input::hidden("division", scope.of.as_str())]
}

fn form(lang: Lang, scope: &DisasterScope, inputs: Vec<Input>, approves: bool) -> Part {
    let (value, label) =
        if approves { ("check", lang.t("审核通过", "Check")) } else { ("return", lang.t("退回重报", "Return")) };
    let buttons = vec![Button { name: "deed", value, label: label.to_owned() }];
    let action = format!("/console/disasters/{}", scope.event);
    Part::Form(Form { caption: label.to_owned(), action, method: "post", inputs, buttons })
}

/// Localizes a plausibility warning about a disaster report, replacing indicator codes such as `A02` by the names used on the
/// township's reporting form.
fn localize_warning(lang: Lang, message: &str) -> String {
    const PHRASES: [(&str, &str); 11] = [
        (" and is now missing", "，本次未填报"),
        (" and is ", "，本次为 "),
        (" was ", "上次为 "),
        (", but its parts add up to ", "，各分项合计为 "),
        (", but the population is about ", "，当地人口约 "),
        (": about ", "，约为上次的 "),
        (" times more", " 倍"),
        (" times less", " 分之一"),
        (" is ", "为 "),
        (", ", "，"),
        (" + ", "、"),
    ];
    let mut text = message.to_owned();
    if lang == Lang::Zh {
        text = PHRASES.iter().fold(text, |text, (en, zh)| text.replace(en, zh));
        // The English warning ends with the bare number, but Chinese needs the unit after it.
        if message.contains("the population is about") {
            text.push_str(" 人");
        }
    }
    let list = CodeLists::embedded().get("disaster_indicators");
    let entries = list.iter().flat_map(|list| &list.entries);
    entries.fold(text, |text, entry| {
        text.replace(&entry.code, lang.t(entry.zh.trim_start_matches("其中："), entry.en.trim_start_matches("of which ")))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn translates_warnings_with_the_forms_indicator_names() {
        for (message, expected) in [
            ("A03 + A04 is 100, A02 is 99", "因灾死亡人口、因灾失踪人口为 100，受灾人口为 99"),
            ("A03 was 12 and is now missing", "因灾死亡人口上次为 12，本次未填报"),
            ("D01 is 5.02, but its parts add up to 5.00", "直接经济损失为 5.02，各分项合计为 5.00"),
            ("A02 is 1201, but the population is about 1000", "受灾人口为 1201，当地人口约 1000 人"),
            ("C01 was 12.0 and is 120.0: about 10 times more", "农作物受灾面积上次为 12.0，本次为 120.0，约为上次的 10 倍"),
        ] {
            assert_eq!(localize_warning(Lang::Zh, message), expected);
        }
    }
}
