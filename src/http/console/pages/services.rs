//! The community service pages: citizens' requests by department, with their deadlines.

use std::sync::Arc;

use axum::{
    extract::{Path, RawQuery, State},
    response::Response,
};

use crate::{
    Console,
    access::{not_found, shown_key},
    form::Fields,
    i18n::Lang,
    names,
    view::{Cell, Form, Health, Input, Page, division_name, format_timestamp, show},
    viewer::Viewer,
};
use community::{
    deadlines::DeadlineStatus,
    items,
    list::{self, DepartmentSummary, Filter},
    matter::{Matter, Step},
};
use errors::Fault;

const MAX_REQUESTS: i64 = 1_000;

/// Handles `GET /console/services?dept=…&state=…`. The state is `open`, `overdue` or `all`.
pub(super) async fn list(State(console): State<Arc<Console>>, viewer: Viewer, RawQuery(query): RawQuery) -> Response {
    let fields = Fields::parse(query.unwrap_or_default().as_bytes());
    show(&viewer, list_page(&console, &viewer, &fields).await.map_err(|error| error.fault()))
}

async fn list_page(console: &Console, viewer: &Viewer, fields: &Fields) -> Result<Page, db::Error> {
    let (lang, store, dept) = (viewer.lang, &console.hub.store, fields.get("dept"));
    let state = fields.non_empty("state").unwrap_or_else(|| "open".to_owned());
    let filter = Filter {
        dept: dept.to_owned(),
        state: if state == "all" { "" } else { "open" }.to_owned(),
        division_prefix: viewer.division.clone(),
        overdue: state == "overdue",
        limit: MAX_REQUESTS,
        ..Filter::default()
    };
    let (departments, mut requests) =
        (list::department_summaries(store, &viewer.division).await?, list::list(store, &filter).await?);
    requests.sort_by_key(|request| (request.ended_at > 0, request.due_on.is_empty()));
    let sum = |of: fn(&DepartmentSummary) -> i64| departments.iter().map(of).sum::<i64>();
    let (open, due, overdue) = (sum(|one| one.open), sum(|one| one.due), sum(|one| one.overdue));
    let sentence = lang.pick(
        format!("各部门在办 {open} 件，其中 {due} 件即将到期，{overdue} 件已超期。"),
        format!("The departments have {open} open requests. {due} are nearly due, and {overdue} are overdue."),
    );
    let department_row = |one: &DepartmentSummary| {
        let url = |state: &str| format!("/console/services?dept={}&state={state}#requests", one.dept);
        vec![
            Cell::link(lang.t(one.name_zh, one.name_en), url("all")),
            Cell::count(one.open).to(url("open")),
            Cell::count(one.due),
            Cell::error_count(one.overdue).to(url("overdue")),
            Cell::count(one.ended),
            Cell::number(one.average_score.as_deref().unwrap_or("–")),
        ]
    };
    let option = |(value, label): (&str, &str)| (value.to_owned(), label.to_owned());
    let names = departments.iter().map(|one| (one.dept, lang.t(one.name_zh, one.name_en)));
    let states = [("open", lang.t("在办", "open")), ("overdue", lang.t("已超期", "overdue")), ("all", lang.t("全部", "all"))];
    let inputs = vec![
        Input::choice(
            "dept",
            lang.t("部门", "Department"),
            [("", lang.t("全部", "all"))].into_iter().chain(names).map(option),
            dept,
        ),
        Input::choice("state", lang.t("状态", "State"), states.map(option), &state),
    ];
    let department_heads =
        lang.t("部门|在办|即将到期|已超期|已办结|平均评分", "department|open|nearly due|overdue|ended|average score");
    let request_heads =
        lang.t("受理编号|服务事项|部门|行政区划|状态|办理期限|时限", "number|service|department|division|state|due on|deadline");
    Ok(Page::new(lang.t("社区服务", "Community services"))
        .note(if overdue > 0 { "warn" } else { "" }, sentence)
        .list(lang.t("按部门", "By department"), department_heads, departments.iter().map(department_row), "")
        .anchor("requests")
        .with(Form::get(lang.t("筛选", "Filter"), "/console/services#requests", inputs, lang.t("查看", "Show")))
        .list(lang.t("服务事项", "Requests"), request_heads, requests.iter().map(|request| cells(lang, request).to_vec()), "")
        .note_limit_at(lang, MAX_REQUESTS))
}

fn department(lang: Lang, number: &str) -> Cell {
    items::department(number).map_or_else(|| lang.t("待分办", "not assigned"), |one| lang.t(&one.name_zh, &one.name_en)).into()
}

fn service_name(lang: Lang, request: &Matter) -> &'static str {
    items::item(&request.item).map_or_else(|| lang.t("其他事项", "other"), |item| lang.t(&item.name_zh, &item.name_en))
}

fn cells(lang: Lang, request: &Matter) -> [Cell; 7] {
    let deadline = match request.light() {
        _ if request.ended_at > 0 || request.due_on.is_empty() => "–".into(),
        DeadlineStatus::Green => Cell::tag(lang.t("正常", "on time"), Health::Healthy),
        DeadlineStatus::Yellow => Cell::tag(lang.t("即将到期", "nearly due"), Health::Warn),
        DeadlineStatus::Red => Cell::tag(lang.t("已超期", "overdue"), Health::Bad),
    };
    [
        Cell::link(shown_key(&request.number), format!("/console/services/{}", request.id)),
        service_name(lang, request).into(),
        department(lang, &request.dept),
        division_name(&request.division).into(),
        names::code(lang, "request_status", &request.state).into(),
        request.due_on.as_str().into(),
        deadline,
    ]
}

/// Handles `GET /console/services/{id}`: shows a request with its history.
pub(super) async fn one(State(console): State<Arc<Console>>, viewer: Viewer, Path(id): Path<String>) -> Response {
    show(&viewer, detail_page(&console, &viewer, &id).await)
}

async fn detail_page(console: &Console, viewer: &Viewer, id: &str) -> Result<Page, Fault> {
    let found = list::find_matter(&console.hub.store, id).await;
    let request = found.map_err(|fault| if fault.code == community::NO_MATTER { not_found() } else { fault })?;
    if !viewer.sees(&request.division) {
        return Err(not_found());
    }
    let lang = viewer.lang;
    let [number, _, dept, division, state, due_on, deadline] = cells(lang, &request);
    let step = |step: &Step| {
        let what = match step.act.as_str() {
            "escalate" => lang.t("超期，已报街道督办", "overdue, escalated to the subdistrict").to_owned(),
            _ => names::code(lang, "request_status", &step.state),
        };
        vec![format_timestamp(step.at).into(), what.into(), department(lang, &step.dept)]
    };
    let summary = [
        (lang.t("受理编号", "Number"), number.to(format!("/console/records?q={}", request.id))),
        (lang.t("部门", "Department"), dept),
        (lang.t("行政区划", "Division"), division),
        (lang.t("状态", "State"), state),
        (lang.t("办理期限", "Due on"), due_on),
        (lang.t("时限", "Deadline"), deadline),
    ];
    let heads = lang.t("时间|环节|部门", "at|step|department");
    Ok(Page::new(service_name(lang, &request)).pairs(lang.t("概要", "Summary"), summary).list(
        lang.t("办理过程", "History"),
        heads,
        request.course.iter().map(step),
        "",
    ))
}
