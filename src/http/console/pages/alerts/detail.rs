//! The detail page of an alert.

use std::sync::Arc;

use axum::{
    extract::{Path, State},
    response::Response,
};

use super::{
    actions::{action_form, is_in_charge, load_visible},
    evidence::evidence,
    severity_cell,
};
use crate::{
    Console,
    i18n::{Lang, localized_term},
    pages::{
        audit_log::yuan,
        citizens::{in_scope, keys_of},
    },
    view::{Cell, Page, division_name, format_timestamp, show},
    viewer::Viewer,
};
use auth::role::Permission;
use errors::Fault;
use supervision::{actions, rule::Rule};
use telemetry::log::redact_numbers;

/// Handles `GET /console/alerts/{id}`: shows an alert with its evidence, actions and history.
pub(in super::super) async fn one(State(console): State<Arc<Console>>, viewer: Viewer, Path(id): Path<String>) -> Response {
    show(&viewer, detail_page(&console, &viewer, &id).await)
}

async fn detail_page(console: &Console, viewer: &Viewer, id: &str) -> Result<Page, Fault> {
    let (lang, store, failed) = (viewer.lang, &console.hub.store, |error: db::Error| error.fault());
    let task = load_visible(console, viewer, id).await?;
    let names = console.stewardship()?.index.masked_names(std::iter::once(task.person_key.as_str())).await.map_err(failed)?;
    let file = format!("/console/citizens?key={}", task.person_key);
    let person = names.get(&task.person_key).cloned().unwrap_or_else(|| lang.t("未对应到人员", "nobody").to_owned());
    let has_file = !task.person_key.is_empty() && viewer.may(Permission::Unmask) && {
        let keys = keys_of(store, &task.person_key).await.map_err(failed)?;
        in_scope(console, viewer, &keys).await.map_err(failed)?
    };
    let delegated_to = if task.delegated_to.is_empty() { String::new() } else { division_name(&task.delegated_to) };
    let mut page = Page::new(&console.rule(lang, &task.rule)).pairs(
        lang.t("概要", "Summary"),
        [
            (lang.t("级别", "Grave"), severity_cell(lang, &task.severity)),
            (lang.t("状态", "State"), localized_term(lang, &task.state).into()),
            (lang.t("对象", "Person"), if has_file { Cell::link(person, file) } else { person.into() }),
            (lang.t("行政区划", "Division"), division_name(&task.division).into()),
            (lang.t("涉及金额（元）", "Yuan"), yuan(task.amount).into()),
            (lang.t("期限", "Until"), task.due_on.as_str().into()),
            (lang.t("经办人", "Officer"), task.officer.as_str().into()),
            (lang.t("已转办", "Delegated to"), delegated_to.into()),
        ],
    );
    if let Some(note) = note_of(console.hub.policies.rules.as_deref().unwrap_or_default(), lang, &task.rule) {
        page = page.note("", note);
    }
    page = page.with(evidence(console, viewer, id).await?).width("wide");
    // An alert that its rule resolved can be reopened only by the rule.
    if viewer.may(Permission::Decide) && task.state != "gone" {
        page = if is_in_charge(viewer, &task.owner, &task.delegated_to) {
            page.with(action_form(viewer, &task)).width("narrow")
        } else {
            page.note("", lang.t("这条预警由上级民政部门办理。", "A higher office handles this alert."))
        };
    }
    let history = actions::history(store, &console.hub.keys, id).await.map_err(failed)?;
    let heads = [lang.t("时间", "at"), lang.t("经办人", "by"), lang.t("办理", "what"), lang.t("意见", "note")];
    let none = lang.t("还没有人办理。", "No action has been taken yet.");
    Ok(page.table_or(lang.t("办理记录", "Actions taken"), &heads, history.iter().map(|act| row(lang, act)).collect(), none))
}

/// Returns the note that describes the limitations of the supervision rule `id`, or `None` if the rule is unknown or has no
/// note in this language.
fn note_of<'a>(rules: &'a [Rule], lang: Lang, id: &str) -> Option<&'a str> {
    let form = &rules.iter().find(|rule| rule.definition.id == id)?.definition;
    let note = match lang {
        Lang::Zh => form.note_zh.as_str(),
        Lang::En => form.note.as_str(),
    };
    (!note.is_empty()).then_some(note)
}

/// Builds the table row for one action in an alert's history. Resident ID numbers in the officer's note are redacted here,
/// because notes are stored as written and every role can read them.
fn row(lang: Lang, act: &actions::AlertHistoryEntry) -> Vec<Cell> {
    vec![
        format_timestamp(act.at).into(),
        act.officer.as_str().into(),
        action_label(lang, &act.act).into(),
        redact_numbers(&act.note).into(),
    ]
}

fn action_label(lang: Lang, act: &str) -> &'static str {
    match act {
        "taken" => lang.t("接办", "taken"),
        "handed" => lang.t("转办乡镇（街道）", "delegated"),
        "closed" => lang.t("办结", "closed"),
        "suppressed" => lang.t("忽略", "suppressed"),
        versions::facts::alert::NEW_CAUSE => lang.t("出现新线索，自动重新打开", "reopened by a new cause"),
        supervision::removed::RETIRED => lang.t("规则已停用，预警解除", "closed because its rule was retired"),
        _ => lang.t("重新打开", "reopened"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The page must say that the payee shown with a bank's line may be a later head of the household.
    #[test]
    fn alert_shows_the_limitations_of_its_rule() {
        let rules = supervision::rule::load("no such folder".as_ref()).unwrap();
        assert!(note_of(&rules, Lang::Zh, "R8").unwrap().contains("户主"));
        assert!(note_of(&rules, Lang::En, "R8").unwrap().contains("head of the household"));
        assert_eq!(["R6", "illegal-step"].map(|id| note_of(&rules, Lang::Zh, id)), [None, None]);
    }

    /// Every role can read and export notes.
    #[test]
    fn note_is_shown_without_id_and_phone_numbers() {
        let note = "已电话13800001111核实，本人220171197001010053".to_owned();
        let act = actions::AlertHistoryEntry { at: 0, officer: "li.wei".to_owned(), act: "taken".to_owned(), note };
        assert_eq!(row(Lang::Zh, &act)[3].text, "已电话***核实，本人***");
    }
}
