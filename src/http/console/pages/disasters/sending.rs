//! Submits disaster reports to the ministry, after the officer has seen and confirmed them.

use std::sync::Arc;

use axum::{
    extract::{Path, State},
    http::StatusCode,
    response::{IntoResponse, Redirect, Response},
};

use super::{
    super::super::{
        Console,
        form::{self, Fields, foreign_form_error},
        i18n::Lang,
        view::{self, Form, Input, Page, Part, render},
    },
    DisasterScope, MAIN_INDICATORS, actions, figure_cell, indicator, load_scope,
    ministry::{fingerprint, page_url, title},
    names, office, unit,
};
use auth::role::Permission;
use disaster::{
    ILLEGAL_ACT,
    ministry_report::{self, MinistryOverview},
    report_actions::{self, Officer, ReportAction, Step},
};
use errors::Fault;
use model::clock;

/// Handles `POST /console/disasters/{event}/ministry`: after a confirmation page, marks the disaster reports that are ready at
/// the viewer's office as reported to the Ministry of Civil Affairs.
pub(in super::super::super) async fn send(
    State(console): State<Arc<Console>>,
    Path(event): Path<String>,
    submitted: form::SubmittedForm,
) -> Response {
    match confirm_or_submit(&console, &submitted, &event).await {
        Ok(Some(page)) => render(&submitted.viewer, page, StatusCode::OK),
        Ok(None) if submitted.fields.get("deed") == "none" => Redirect::to(&page_url(&event)).into_response(),
        Ok(None) => {
            let text = submitted.viewer.lang.t(
                "已登记报送。请导出报送表，盖章后报民政部。",
                "Recorded. Export the report, seal it and send it to the ministry.",
            );
            view::after_action(&submitted.viewer, Ok((page_url(&event), text.to_owned())))
        }
        Err(fault) => view::fault(&submitted.viewer, &fault),
    }
}

/// Marks the office's ready disaster reports as reported to the ministry, once the user has confirmed. Before that, returns the
/// confirmation page.
///
/// Returns `None` after success or cancellation, or a page listing the reports that failed. Fails if the reports have changed
/// since they were shown.
async fn confirm_or_submit(console: &Console, form: &form::SubmittedForm, event: &str) -> Result<Option<Page>, Fault> {
    let (viewer, fields) = (&form.viewer, &form.fields);
    viewer.need(Permission::Decide)?;
    if fields.get("deed") == "none" {
        return Ok(None);
    }
    let (scope, office) = (load_scope(console, viewer, event, None).await?, office(viewer));
    let _guard = console.ledger_lock.lock().await;
    let overview = ministry_report::ministry_overview(&scope.event, &scope.reports, &office, scope.at);
    if fields.get("seen").is_empty() {
        return Err(foreign_form_error());
    }
    if overview.ready.is_empty() || fingerprint(&overview.ready) != fields.get("seen") {
        return Err(Fault::new(ILLEGAL_ACT, "the reports have changed in the meantime").hint("review them again"));
    }
    if fields.get("confirmed") != "yes" {
        return Ok(Some(confirm(viewer.lang, &scope, &overview, fields)));
    }
    let (reason, at, mut failed) = (fields.get("reason"), clock::millis(), Vec::new());
    for report in &overview.ready {
        let officer = Officer { name: &viewer.name, keys: &console.hub.keys, revision: Some(report.revision) };
        let step = Step { act: ReportAction::Report, office: &office, reason, at, officer: Some(officer) };
        if let Err(fault) = report_actions::apply_step(&console.hub.store, &report.key, &step).await {
            failed.push((*report, fault));
        }
    }
    Ok((!failed.is_empty()).then(|| actions::failures_page(viewer.lang, &scope, overview.ready.len(), &failed)))
}

fn confirm(lang: Lang, scope: &DisasterScope, overview: &MinistryOverview<'_>, fields: &Fields) -> Page {
    let row =
        |code: &&str| vec![indicator(lang, code).into(), unit(lang, code).into(), figure_cell(&overview.verified.totals, code)];
    let heading = match lang {
        Lang::Zh => format!("以下数据将登记为{}报送民政部的数据，共 {} 份报告", names::bureau(&scope.of), overview.ready.len()),
        Lang::En => format!("These figures, from {} reports, will be recorded as reported to the ministry", overview.ready.len()),
    };
    let heads = [lang.t("指标", "indicator"), lang.t("单位", "unit"), lang.t("数量", "figure")];
    let mut page = Page::new(&title(lang, &scope.of)).table(&heading, &heads, MAIN_INDICATORS.iter().map(row).collect());
    page = page.note(
        "",
        lang.t(
            "平台只作登记，不会代为发送：确认后请导出报送表，盖章后报民政部。",
            "The hub records this and sends nothing. Afterwards, export the report and send it.",
        ),
    );
    if !overview.left_out.is_empty() {
        let count = overview.left_out.len();
        page = page.note(
            "",
            match lang {
                Lang::Zh => format!("有 {count} 个乡镇（街道）的最新数据未计入"),
                Lang::En => format!("the newest figures of {count} townships are left out"),
            },
        );
    }
    if !fields.get("reason").is_empty() {
        page = page.note("", format!("{}{}", lang.t("说明：", "Remark: "), fields.get("reason")));
    }
    let inputs = vec![
        Input::hidden("seen", fields.get("seen")),
        Input::hidden("reason", fields.get("reason")),
        Input::hidden("confirmed", "yes"),
    ];
    let button = |value, label: &str| view::Button { name: "deed", value, label: label.to_owned() };
    let buttons = vec![button("send", lang.t("确认并登记", "Record it")), button("none", lang.t("不报送，返回", "Cancel"))];
    let caption = lang.t("确认", "Confirm").to_owned();
    page.with(Part::Form(Form { caption, action: page_url(&scope.event), method: "post", inputs, buttons }))
}
