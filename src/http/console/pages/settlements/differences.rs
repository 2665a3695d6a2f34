//! The differences between the hub's settlements and the institutions' daily files, and the county's rulings on them.

use std::sync::Arc;

use axum::{
    extract::{RawQuery, State},
    response::Response,
};

use super::{InstitutionNames, money, service};
use crate::{
    Console, INVALID_CHOICE,
    access::{not_found, shown_key},
    form::{Fields, SubmittedForm},
    names,
    view::{self, Cell, Form, Input, Page, show},
    viewer::Viewer,
};
use auth::role::Permission;
use errors::Fault;
use settlement::processing::dispute::{Difference, MAX_LISTED, Ruling};
use telemetry::log::redact_numbers;

const PATH: &str = "/console/settlements/differences";

/// Returns whether the viewer may rule on differences and statements. A township does not pay, so it may not.
pub(super) fn may_decide(viewer: &Viewer) -> bool {
    viewer.may(Permission::Decide) && viewer.division.len() <= "220101".len()
}

/// Handles `GET /console/settlements/differences?date=…`: lists the undecided differences of one day, or of all days.
pub(crate) async fn list(State(console): State<Arc<Console>>, viewer: Viewer, RawQuery(query): RawQuery) -> Response {
    show(&viewer, compose(&console, &viewer, Fields::parse(query.unwrap_or_default().as_bytes()).get("date")).await)
}

async fn compose(console: &Console, viewer: &Viewer, date: &str) -> Result<Page, Fault> {
    let lang = viewer.lang;
    let all = service(console, viewer).differences_of_division(date, &viewer.division).await.map_err(|error| error.fault())?;
    let institutions = InstitutionNames::load(console, all.iter().map(|one| one.institution.as_str()).collect()).await?;
    let row = |one: &Difference| {
        let name = Cell::from(institutions.of(&one.institution));
        let visit = one.idem_key.strip_prefix(&format!("{}-", one.institution)).unwrap_or(&one.idem_key);
        // An institution's explanation may name the patient.
        let claim = one.claim.as_deref().map(|claim| if may_decide(viewer) { redact_numbers(claim) } else { "***".to_owned() });
        vec![
            if may_decide(viewer) { name.selectable(&row_id(one)) } else { name },
            one.date.as_str().into(),
            Cell::code(shown_key(visit)),
            names::code(lang, "recon_result", &one.result).into(),
            money(&one.hub_aid),
            money(&one.site_aid),
            claim.unwrap_or_default().into(),
        ]
    };
    let inputs = vec![Input::day("date", lang.t("结算日期（不填为全部）", "Day (empty for all)"), date)];
    let heads = lang.t(
        "医药机构|结算日期|就诊号和序号|差异|平台金额（元）|机构金额（元）|机构说明",
        "institution|day|visit and sequence|difference|aid at the hub|aid at the institution|explanation",
    );
    let page = super::page(lang, lang.t("对账差异", "Differences"))
        .with(Form::get(lang.t("选择日期", "Choose a day"), PATH, inputs, lang.t("查看", "Show")))
        .list(
            lang.t("未处理的差异", "Open differences"),
            heads,
            all.iter().map(row),
            lang.t("没有未处理的差异。", "No difference is open."),
        )
        .note_limit_at(lang, MAX_LISTED);
    if all.is_empty() || !may_decide(viewer) {
        return Ok(page);
    }
    let rulings = [
        ("", lang.t("请选择", "choose")),
        ("hub", lang.t("以平台为准", "The hub is right")),
        ("site", lang.t("以机构为准：冲正平台的结算，由机构重新结算", "The institution is right: reverse the settlement")),
    ];
    let rulings = rulings.map(|(value, label)| (value.to_owned(), label.to_owned()));
    let inputs = vec![
        Input::choice("ruling", lang.t("处理结论", "Ruling"), rulings, ""),
        Input::reason_with_label(lang.t("办理意见", "Remark")),
    ];
    Ok(page.with_selection_form(Form::post(
        lang.t("处理勾选的差异", "Rule on the selected differences"),
        PATH.to_owned(),
        inputs,
        lang.t("提交", "Submit"),
    )))
}

/// Identifies a difference in the form. The key itself may contain the patient's ID number.
fn row_id(difference: &Difference) -> String {
    use sha2::{Digest, Sha256};
    hex::encode(&Sha256::digest(&difference.idem_key)[..8])
}

/// Handles `POST /console/settlements/differences`: rules on the selected differences.
pub(crate) async fn decide(State(console): State<Arc<Console>>, form: SubmittedForm) -> Response {
    view::after_action(&form.viewer, apply_ruling(&console, &form).await)
}

async fn apply_ruling(console: &Console, SubmittedForm { viewer, fields }: &SubmittedForm) -> Result<(String, String), Fault> {
    viewer.need(Permission::Decide)?;
    let ruling = match fields.get("ruling") {
        "hub" => Ruling::Hub,
        "site" => Ruling::Site,
        _ => return Err(Fault::new(INVALID_CHOICE, "no ruling was chosen")),
    };
    let (reason, selected, service) = (fields.reason()?, fields.required_rows()?, service(console, viewer));
    let mut chosen = service.differences_of_division("", &viewer.division).await.map_err(|error| error.fault())?;
    chosen.retain(|one| selected.contains(&row_id(one).as_str()));
    if chosen.len() != selected.len() || !may_decide(viewer) {
        return Err(not_found());
    }
    for difference in &chosen {
        service.decide(&difference.idem_key, ruling, reason).await.map_err(|error| error.fault())?;
    }
    let count = chosen.len();
    Ok((PATH.to_owned(), viewer.lang.pick(format!("已处理 {count} 笔差异。"), format!("{count} differences are decided."))))
}
