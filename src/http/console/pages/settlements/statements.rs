//! The monthly clearing statements: what each county owes each institution, and their approval.

use std::sync::Arc;

use axum::{
    extract::{RawQuery, State},
    response::Response,
};

use super::{InstitutionNames, differences::may_decide, money, service};
use crate::{
    Console, FORBIDDEN,
    access::not_found,
    form::{Fields, SubmittedForm, foreign_form_error},
    i18n::Lang,
    months,
    view::{self, Cell, Form, Health, Input, Page, division_name, show},
    viewer::Viewer,
};
use auth::role::Permission;
use errors::Fault;
use settlement::processing::clearing::{ClearingStatement, ClearingStep};

const PATH: &str = "/console/settlements/statements";

async fn visible(console: &Console, viewer: &Viewer, month: &str) -> Result<Vec<ClearingStatement>, Fault> {
    let mut all = service(console, viewer).clearing(month).await.map_err(|error| error.fault())?;
    all.retain(|statement| viewer.sees(&statement.county));
    Ok(all)
}

/// Handles `GET /console/settlements/statements?month=…`.
pub(crate) async fn list(State(console): State<Arc<Console>>, viewer: Viewer, RawQuery(query): RawQuery) -> Response {
    let requested = Fields::parse(query.unwrap_or_default().as_bytes()).non_empty("month");
    let month = requested.filter(|month| months::range(month).is_some()).unwrap_or_else(months::current);
    show(&viewer, compose(&console, &viewer, &month).await)
}

fn state(lang: Lang, state: &str) -> Cell {
    match state {
        "DRAFT" => Cell::tag(lang.t("尚未出具", "draft"), Health::Idle),
        "ISSUED" => Cell::tag(lang.t("待机构确认", "awaits the institution"), Health::Idle),
        "CONFIRMED" => Cell::tag(lang.t("待县级批准", "awaits the county"), Health::Warn),
        "APPROVED" => Cell::tag(lang.t("待支付", "awaits payment"), Health::Warn),
        _ => Cell::tag(lang.t("已支付", "paid"), Health::Healthy),
    }
}

async fn compose(console: &Console, viewer: &Viewer, month: &str) -> Result<Page, Fault> {
    let (lang, all) = (viewer.lang, visible(console, viewer, month).await?);
    let institutions = InstitutionNames::load(console, all.iter().map(|one| one.institution.as_str()).collect()).await?;
    let is_actionable = |one: &ClearingStatement| may_decide(viewer) && matches!(one.state.as_str(), "CONFIRMED" | "APPROVED");
    let row = |one: &ClearingStatement| {
        let number = Cell::code(one.clearing_no.as_str());
        let first = [
            if is_actionable(one) { number.selectable(&one.clearing_no) } else { number },
            institutions.of(&one.institution).into(),
            division_name(&one.county).into(),
            state(lang, &one.state),
            Cell::count(one.lines),
        ];
        first
            .into_iter()
            .chain([&one.aid, &one.adjusted, &one.loss, &one.payable].map(|text| money(text)))
            .chain([Cell::count(one.waiting)])
            .collect()
    };
    let heads = lang.t(
        "清算单号|医药机构|救助县区|状态|笔数|救助金额（元）|往月冲正（元）|离线差额（元）|应付（元）|未对账（笔）",
        "number|institution|paying county|state|lines|aid|earlier reversals|offline losses|payable|not reconciled",
    );
    let inputs = vec![Input::choice("month", lang.t("月份", "Month"), months::choices(month), month)];
    let mut page = super::page(lang, lang.t("清算单", "Clearing statements"))
        .with(Form::get(lang.t("选择月份", "Choose a month"), PATH, inputs, lang.t("查看", "Show")))
        .list(&format!("{month} {}", lang.t("清算单", "statements")), heads, all.iter().map(row), "");
    let inputs = || vec![Input::hidden("month", month)];
    if all.iter().any(is_actionable) {
        let buttons = [("approve", lang.t("批准", "Approve")), ("pay", lang.t("登记已支付", "Mark as paid"))];
        page = page.with_selection_form(Form::actions(
            lang.t("办理勾选的清算单", "Selected statements"),
            PATH.to_owned(),
            inputs(),
            &buttons,
        ));
    }
    // A month's statements cannot change once they are issued, so the console offers this only after the month has ended.
    if may_decide(viewer)
        && viewer.division.is_empty()
        && *month < *months::current()
        && all.iter().any(|one| one.state == "DRAFT")
    {
        let caption = lang.t(
            "出具全省本月清算单，出具后不能修改",
            "Issue this month's statements for the province. They cannot be changed afterwards",
        );
        page = page.with(Form::actions(caption, PATH.to_owned(), inputs(), &[("issue", lang.t("出具清算单", "Issue"))]));
    }
    Ok(page)
}

/// Handles `POST /console/settlements/statements`: issues a month's statements, or approves or pays the selected ones.
pub(crate) async fn act(State(console): State<Arc<Console>>, form: SubmittedForm) -> Response {
    view::after_action(&form.viewer, apply(&console, &form).await)
}

async fn apply(console: &Console, SubmittedForm { viewer, fields }: &SubmittedForm) -> Result<(String, String), Fault> {
    viewer.need(Permission::Decide)?;
    let (lang, month, service) = (viewer.lang, fields.get("month"), service(console, viewer));
    months::range(month).ok_or_else(not_found)?;
    let back = format!("{PATH}?month={month}");
    let step = match fields.get("deed") {
        "issue" if !viewer.division.is_empty() => return Err(Fault::new(FORBIDDEN, "this needs a province-wide account")),
        "issue" => {
            service.issue(month).await.map_err(|error| error.fault())?;
            return Ok((back, lang.t("清算单已出具，等待机构确认。", "The statements are issued.").to_owned()));
        }
        "approve" => ClearingStep::Approve,
        "pay" => ClearingStep::Pay,
        _ => return Err(foreign_form_error()),
    };
    let (selected, all) = (fields.required_rows()?, visible(console, viewer, month).await?);
    if !selected.iter().all(|number| all.iter().any(|one| one.clearing_no == *number)) {
        return Err(not_found());
    }
    for number in &selected {
        service.step(number, step, None).await.map_err(|error| error.fault())?;
    }
    let count = selected.len();
    Ok((back, lang.pick(format!("已办理 {count} 份清算单。"), format!("{count} statements are updated."))))
}
