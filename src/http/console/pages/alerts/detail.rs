//! The detail page of an alert.

use std::sync::Arc;

use axum::{
    extract::{Path, State},
    response::Response,
};

use super::{
    actions::{action_forms, is_in_charge, is_taken_above, load_visible, related},
    evidence::evidence,
    severity_cell, state_cell, township_name,
};
use crate::{
    Console,
    access::{DataAccess, shown_key},
    i18n::Lang,
    pages::{
        audit_log::yuan,
        citizens::{in_scope, keys_of},
        reviews, unmask,
    },
    view::{Cell, Page, Part, division_name, format_timestamp, show},
    viewer::Viewer,
};
use auth::role::Permission;
use errors::Fault;
use supervision::{
    actions::{self, AlertTask},
    rule::Rule,
};
use telemetry::log::redact_numbers;
use versions::repository::alert_list::{AlertFilter, AlertOrder};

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
    let (timeline, sentence) = evidence(console, viewer, id).await?;
    let mut page = Page::new(&console.rule(lang, &task.rule)).note("", sentence).pairs(
        lang.t("概要", "Summary"),
        [
            (lang.t("级别", "Severity"), severity_cell(lang, &task.severity)),
            (lang.t("状态", "State"), state_cell(lang, &task.state)),
            (lang.t("对象", "Person"), if has_file { Cell::link(person, file) } else { person.into() }),
            (
                lang.t("业务编号", "Case number"),
                Some(shown_key(&task.subject)).filter(|key| key.len() <= MAX_KEY_BYTES).unwrap_or_default().into(),
            ),
            (lang.t("行政区划", "Division"), division_name(&task.division).into()),
            (lang.t("涉及金额（元）", "Yuan"), yuan(task.amount).into()),
            (lang.t("期限", "Due on"), task.due_on.as_str().into()),
            (lang.t("经办人", "Officer"), Cell::officer(&task.officer)),
            (lang.t("转办至", "Delegated to"), township_name(&task.delegated_to).into()),
        ],
    );
    if !task.person_key.is_empty() {
        page = unmask::offer(viewer, page).with_some(contact(console, viewer, &task).await?);
    }
    if let Some(note) = note_of(console.hub.policies.rules.as_deref().unwrap_or_default(), lang, &task.rule) {
        page = page.note("", note);
    }
    page = page.with(timeline);
    let others = related(console, viewer, &task).await?;
    // An alert that its rule resolved can be reopened only by the rule.
    if viewer.may(Permission::Decide) && task.state != "gone" {
        let alike = others.iter().filter(|other| other.state == "open" && other.rule == task.rule).count();
        page = if is_in_charge(viewer, &task.owner, &task.delegated_to) && !is_taken_above(console, viewer, &task).await? {
            action_forms(viewer, &task, alike).into_iter().fold(page, |page, form| page.with(form).width("half"))
        } else {
            page.note("", lang.t("这条预警由上级民政部门办理。", "A higher office handles this alert."))
        };
    }
    if let Some(next) = next_alert(console, viewer, &task).await.map_err(failed)? {
        page = page.link(lang.t("下一条同类预警", "Next alert of this rule"), format!("/console/alerts/{next}"));
    }
    let history = actions::history(store, &console.hub.keys, id).await.map_err(failed)?;
    let (heads, none) =
        (lang.t("时间|经办人|办理|办理意见", "at|by|action|remark"), lang.t("还没有人办理。", "No action has been taken yet."));
    page = page.list(lang.t("办理记录", "Actions taken"), heads, history.iter().map(|act| row(lang, act)), none);
    if others.is_empty() {
        return Ok(page);
    }
    let other = |other: &AlertTask| {
        let link = Cell::link(console.rule(lang, &other.rule), format!("/console/alerts/{}", other.id));
        vec![link, format_timestamp(other.at).into(), Cell::number(yuan(other.amount)), state_cell(lang, &other.state)]
    };
    let heads = lang.t("预警|发现时间|涉及金额（元）|状态", "rule|raised at|yuan|state");
    Ok(page.list(lang.t("该对象的其他预警", "Other alerts about this person"), heads, others.iter().map(other), ""))
}

/// The longest key that is shown as a case number. Longer ones are hashes.
const MAX_KEY_BYTES: usize = 48;

/// Returns whom to visit, if the page is unmasked. A township gets this for an alert that was delegated to it, even if it may not
/// open the person's file.
async fn contact(console: &Console, viewer: &Viewer, task: &AlertTask) -> Result<Option<Part>, Fault> {
    let Some(reason) = &viewer.unmask_reason else { return Ok(None) };
    let access = DataAccess { what: "alert", about: &task.person_key, system: &task.system, dataset: "person" };
    console.audit_access(viewer, &[access], reason).await?;
    let citizen = console.stewardship()?.citizen(&task.person_key.as_str().into(), true).await?;
    let value = |name: &str| Some((reviews::field(viewer.lang, name), Cell::from(citizen.golden.get(name)?["value"].as_str()?)));
    let rows = ["name", "id_number", "address", "phone"].into_iter().filter_map(value).collect();
    Ok(Some(Part::Pairs { caption: viewer.lang.t("核查对象", "Whom to visit").to_owned(), rows }))
}

/// Returns the ID of the open alert of the same rule that follows `task` in the viewer's list, or else of the list's first.
async fn next_alert(console: &Console, viewer: &Viewer, task: &AlertTask) -> Result<Option<String>, db::Error> {
    let filter = AlertFilter {
        rule: task.rule.clone(),
        leads: task.severity == "lead",
        is_own_work: true,
        ..AlertFilter::open(&viewer.division)
    };
    let mut open = filter.page(&console.hub.store, AlertOrder::DueDate, false, 0..500).await?;
    open.retain(|other| other.id != task.id);
    let later = open.iter().find(|other| (&other.due_on, other.at, &other.id) > (&task.due_on, task.at, &task.id));
    Ok(later.or_else(|| open.first()).map(|next| next.id.clone()))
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
        Cell::officer(&act.officer),
        format!("{} {}", action_label(lang, &act.act), township_name(&act.township)).trim_end().into(),
        redact_numbers(&act.note).into(),
    ]
}

fn action_label(lang: Lang, act: &str) -> &'static str {
    match act {
        "taken" => lang.t("接办", "taken"),
        "handed" => lang.t("转办至", "delegated to"),
        "closed" => lang.t("办结", "closed"),
        "suppressed" => lang.t("误报", "false alarm"),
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
        let act = actions::AlertHistoryEntry {
            at: 0,
            officer: "li.wei".to_owned(),
            act: "taken".to_owned(),
            township: String::new(),
            note,
        };
        assert_eq!(row(Lang::Zh, &act)[3].text, "已电话***核实，本人***");
    }
}
