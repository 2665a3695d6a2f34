//! Pages for merges and splits of persons, and for undoing them. Both persons are shown before any action.

use std::sync::Arc;

use axum::{
    extract::{Path, RawQuery, State},
    response::Response,
};
use serde_json::Value;

use super::{
    super::{
        Console,
        access::not_found,
        form::{Fields, SubmittedForm},
        i18n::Lang,
        view::{self, Cell, Form, Input, Page, format_timestamp, show},
        viewer::Viewer,
    },
    citizens::{file_link, in_scope, keys_of},
    decisions::change_url,
};
use auth::role::Permission;
use db::Store;
use errors::Fault;
use identity::{
    index::{manual::Change, person::SourceRecord},
    stewardship::SYSTEM,
};
use ledger::line::LedgerRow;
use model::{china::text::mask, event::PersonKey};

/// Limits of one listing. It stops after about `MAX_DECISIONS` decisions province-wide, since each needs a division lookup, or
/// after `PAGES` audit log pages of `LINES` rows.
const MAX_DECISIONS: usize = 250;
const PAGES: usize = 40;
const LINES: i64 = 500;

/// Handles `GET /console/changes`: lists officers' decisions to merge or split persons. `?before=…` selects older decisions,
/// and `?key=…` lists all merges and splits of one person instead.
pub(in super::super) async fn list(State(console): State<Arc<Console>>, viewer: Viewer, RawQuery(query): RawQuery) -> Response {
    let fields = Fields::parse(query.unwrap_or_default().as_bytes());
    let page = match fields.get("key") {
        "" => decisions_page(&console, &viewer, fields.get("before").parse().unwrap_or(i64::MAX)).await,
        key => of_person(&console, &viewer, key).await,
    };
    show(&viewer, page)
}

/// Loads officers' decisions about person identity from the audit log, newest first, starting before row number `before` of the
/// `operator` chain. Also returns the `before` value for older decisions, or `None` if the chain's start was reached.
async fn decisions(store: &Store, mut before: i64) -> Result<(Vec<LedgerRow>, Option<i64>), db::Error> {
    let mut found = Vec::new();
    for _ in 0..PAGES {
        // Read whole pages, because the ledger cannot resume in the middle of a pack.
        let page = ledger::page::before(store, "operator", before, LINES).await?;
        before = page.last().map_or(1, |oldest| oldest.seq);
        found.extend(page.into_iter().filter(|line| line.system == SYSTEM));
        if before <= 1 || found.len() >= MAX_DECISIONS {
            break;
        }
    }
    Ok((found, (before > 1).then_some(before)))
}

/// Builds the page of manual merges and splits of persons that the viewer may see, newest first, starting before the audit log
/// row number `before`.
async fn decisions_page(console: &Console, viewer: &Viewer, before: i64) -> Result<Page, Fault> {
    viewer.need(Permission::Decide)?;
    let (lang, store) = (viewer.lang, &console.hub.store);
    let (rows, older) = decisions(store, before).await.map_err(|error| error.fault())?;
    let mut shown = Vec::new();
    for row in rows {
        let body = row.body_json();
        let Some((what, href)) = decision_link(lang, &body) else { continue };
        let persons: Vec<&str> = body["persons"].as_array().into_iter().flatten().filter_map(Value::as_str).collect();
        // Other links open the first person or a review task of one division, so only the first person is checked.
        let checked = if href.starts_with("/console/changes/") { persons.len() } else { persons.len().min(1) };
        if viewer.division.is_empty() || any_in_scope(console, viewer, &persons[..checked]).await? {
            let reason = body["reason"].as_str().unwrap_or_default();
            let (officer, reason) =
                reason.split_once(": ").filter(|(name, _)| auth::role::check_name(name).is_ok()).unwrap_or(("", reason));
            let names =
                console.stewardship()?.index.masked_names(persons.iter().copied()).await.map_err(|error| error.fault())?;
            let mut names: Vec<&str> = persons.iter().filter_map(|key| Some(names.get(*key)?.as_str())).collect();
            names.dedup();
            shown.push(vec![
                format_timestamp(row.at).into(),
                what.into(),
                names.join("、").into(),
                Cell::officer(officer),
                reason.into(),
                Cell::link(lang.t("查看", "Look"), href),
            ]);
        }
    }
    let heads =
        lang.t("时间|决定|人员|经办人|理由|操作", "at|decision|persons|officer|reason|open").split('|').collect::<Vec<_>>();
    let none = match (before, older) {
        (i64::MAX, None) => lang.t("还没有人工合并或拆分。", "There are no manual merges or splits yet."),
        _ => lang.t("本页没有人工合并或拆分。", "There are no merges or splits on this page."),
    };
    let caption = lang.t("人工决定（最近的在前）", "Manual decisions, newest first");
    let page = Page::new(lang.t("合并与拆分", "Merges and splits")).table_or(caption, &heads, shown, none);
    let Some(older) = older else { return Ok(page) };
    let text = lang.t("更早的决定", "Older decisions").to_owned();
    Ok(page.with(view::Part::Link { text, href: format!("/console/changes?before={older}") }))
}

/// Returns the label and console URL for the identity decision in an audit log entry's `body`. Returns `None` unless it is a
/// merge, split, undo, or a ruling that two persons differ or on who owns an ID number. Such a ruling links to its review
/// task, which no other list shows.
fn decision_link(lang: Lang, body: &Value) -> Option<(&'static str, String)> {
    let are_two = body["persons"][0] != body["persons"][1];
    let is_claim = are_two && body["about"] == "number-held-by-other-name";
    let review_url = || format!("/console/reviews/{}", body["review"].as_str().unwrap_or_default());
    let what = match body["decision"].as_str()? {
        "corrected" if is_claim => return Some((lang.t("证件号转移", "ID number reassigned"), review_url())),
        "rejected" if are_two => return Some((lang.t("认定为非同一人", "different persons"), review_url())),
        "merged" | "accepted" | "corrected" if are_two => lang.t("合并", "merged"),
        "review-reopened" => return Some((lang.t("撤销“非同一人”的认定", "review reopened"), review_url())),
        "split" => lang.t("拆分", "split"),
        "undone" => lang.t("撤销", "undone"),
        _ => return None,
    };
    let href = match body["change"].as_str() {
        Some(id) if !id.is_empty() => change_url(id),
        _ => format!("/console/changes?key={}", body["persons"][0].as_str().unwrap_or_default()),
    };
    Some((what, href))
}

/// Builds the page of all merges and splits, including automatic ones, of the person with the person index key `key`.
async fn of_person(console: &Console, viewer: &Viewer, key: &str) -> Result<Page, Fault> {
    viewer.need(Permission::Decide)?;
    check(console, viewer, &[key]).await?;
    let lang = viewer.lang;
    let changes = console.stewardship()?.index.changes(&key.into()).await.map_err(|error| error.fault())?;
    let row = |change: &Change| {
        let state = if change.undone.is_empty() { lang.t("有效", "stands") } else { lang.t("已撤销", "undone") };
        vec![
            format_timestamp(change.at).into(),
            change_label(lang, change).into(),
            state.into(),
            Cell::link(lang.t("查看", "Look"), change_url(&change.id)),
        ]
    };
    let heads = [lang.t("时间", "at"), lang.t("事项", "what"), lang.t("状态", "state"), lang.t("操作", "more")];
    let none = lang.t("该人员没有合并或拆分记录。", "This person has no merges or splits.");
    let caption = lang.t("该人员的合并与拆分", "Merges and splits of this person");
    Ok(Page::new(lang.t("合并与拆分", "Merges and splits")).table_or(caption, &heads, changes.iter().map(row).collect(), none))
}

fn change_label(lang: Lang, change: &Change) -> &'static str {
    if change.is_merge() {
        lang.t("两人合并为一人", "two persons merged")
    } else {
        lang.t("一人拆分为两人", "one person split")
    }
}

async fn check(console: &Console, viewer: &Viewer, persons: &[&str]) -> Result<(), Fault> {
    if any_in_scope(console, viewer, persons).await? { Ok(()) } else { Err(not_found()) }
}

/// Returns whether at least one of `persons`, given by their person index keys, has a record in the viewer's administrative
/// division. After a split across two counties, the officer can see only one of the two persons.
async fn any_in_scope(console: &Console, viewer: &Viewer, persons: &[&str]) -> Result<bool, Fault> {
    let failed = |error: db::Error| error.fault();
    for person in persons {
        let keys = keys_of(&console.hub.store, person).await.map_err(failed)?;
        if in_scope(console, viewer, &keys).await.map_err(failed)? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Handles `GET /console/changes/{id}`: shows one merge or split of persons, with the form to undo it.
pub(in super::super) async fn one(State(console): State<Arc<Console>>, viewer: Viewer, Path(id): Path<String>) -> Response {
    show(&viewer, detail_page(&console, &viewer, &id).await)
}

/// Builds the page of the merge or split `id`: the two persons, who decided and why, and the undo form unless later merges or
/// splits depend on it.
async fn detail_page(console: &Console, viewer: &Viewer, id: &str) -> Result<Page, Fault> {
    viewer.need(Permission::Decide)?;
    let (lang, service) = (viewer.lang, console.stewardship()?);
    let failed = |error: db::Error| error.fault();
    let change = service.index.change(id).await?;
    check(console, viewer, &[change.person_key.as_str(), change.other_key.as_str()]).await?;
    let reason = service.reason_of(&change).await.map_err(failed)?;
    let by = reason.unwrap_or_else(|| lang.t("系统根据数据自动判定", "automatic, based on the data").to_owned());
    let state = if change.undone.is_empty() { lang.t("有效", "stands") } else { lang.t("已撤销", "undone") };
    let page = Page::new(lang.t("合并与拆分", "Merges and splits"))
        .pairs(
            change_label(lang, &change),
            [
                (lang.t("时间", "At"), format_timestamp(change.at).into()),
                (lang.t("经办人和理由", "By whom and why"), by.into()),
                (lang.t("状态", "State"), state.into()),
            ],
        )
        .table(
            lang.t("涉及的两人", "The two persons"),
            &[lang.t("姓名", "name"), lang.t("人员编号", "person key"), lang.t("记录数", "records")],
            person_rows(console, viewer, &change).await?,
        );
    add_undo_section(console, lang, page, &change).await
}

/// Adds to `page` the form that undoes a merge or split of persons. If it is already undone, cannot be undone, or later changes
/// must be undone first, adds a link or an explanation instead.
async fn add_undo_section(console: &Console, lang: Lang, page: Page, change: &Change) -> Result<Page, Fault> {
    if !change.undone.is_empty() {
        return Ok(page.with(view::Part::Link {
            text: lang.t("查看撤销记录", "Show the undo").to_owned(),
            href: change_url(&change.undone),
        }));
    }
    if !change.can_be_undone() {
        return Ok(page.note(
            "",
            lang.t(
                "一条记录被系统改归另一人；如有误，请联系平台运维人员拆分该记录。",
                "A record was automatically reassigned to another person. If that is wrong, an operator can split it off \
                 with `civilhub identity split`.",
            ),
        ));
    }
    let later = console.stewardship()?.index.dependent_changes(change).await.map_err(|error| error.fault())?;
    if !later.is_empty() {
        let note =
            lang.t("之后还有以下决定与这两人有关，须先撤销：", "Later decisions depend on this one and must be undone first:");
        let row = |later: &Change| {
            vec![
                format_timestamp(later.at).into(),
                change_label(lang, later).into(),
                Cell::link(lang.t("去撤销", "Undo"), change_url(&later.id)),
            ]
        };
        let heads = [lang.t("时间", "at"), lang.t("事项", "what"), lang.t("操作", "more")];
        return Ok(page.note("bad", note).table(
            lang.t("之后的决定", "Later decisions"),
            &heads,
            later.iter().map(row).collect(),
        ));
    }
    let (caption, button) = match change.is_merge() {
        true => (
            lang.t(
                "撤销合并：两人恢复为两个人，并通知收到过合并通知的单位",
                "Undo the merge. Receivers that were notified of it are notified again",
            ),
            lang.t("撤销合并", "Undo the merge"),
        ),
        false => (
            lang.t(
                "撤销拆分：两人恢复为一人，并通知收到过拆分通知的单位",
                "Undo the split. Receivers that were notified of it are notified again",
            ),
            lang.t("撤销拆分", "Undo the split"),
        ),
    };
    Ok(page.with(Form::post(caption, change_url(&change.id), vec![Input::reason(lang)], button)))
}

/// Builds one table row for each of the two persons of a merge or split, with masked names, person index key and number of
/// source records.
async fn person_rows(console: &Console, viewer: &Viewer, change: &Change) -> Result<Vec<Vec<Cell>>, Fault> {
    let mut rows = unlinked_person_rows(console, viewer.lang, change).await?;
    for row in &mut rows {
        row[0] = file_link(console, viewer, &row[0].text, &row[1].text).await?;
    }
    Ok(rows)
}

async fn unlinked_person_rows(console: &Console, lang: Lang, change: &Change) -> Result<Vec<Vec<Cell>>, Fault> {
    let index = &console.stewardship()?.index;
    let failed = |error: db::Error| error.fault();
    let (one, other) =
        (index.person(&change.person_key).await.map_err(failed)?, index.person(&change.other_key).await.map_err(failed)?);
    let (Some(one), Some(other)) = (one, other) else { return Err(not_found()) };
    let row = |key: &PersonKey, records: Vec<&SourceRecord>| {
        let mut names: Vec<String> = records.iter().filter_map(|record| record.attributes.get("name").map(mask)).collect();
        names.sort();
        names.dedup();
        let names = if names.is_empty() { lang.t("无姓名", "no name").to_owned() } else { names.join("、") };
        vec![Cell::from(names), Cell::code(key.as_str()), Cell::number(records.len())]
    };
    if one.key != other.key {
        return Ok(vec![row(&one.key, one.records.iter().collect()), row(&other.key, other.records.iter().collect())]);
    }
    // They are one person now. Separate the records using the merge log, or else by the key that each record first had.
    let joined = index.joined_records(change).await.map_err(failed)?;
    let (second, first): (Vec<&SourceRecord>, Vec<&SourceRecord>) = one.records.iter().partition(|record| {
        if joined.is_empty() { record.first_key == change.other_key.as_str() } else { joined.contains(&record.id) }
    });
    Ok(vec![row(&change.person_key, first), row(&change.other_key, second)])
}

/// Handles `POST /console/changes/{id}`: undoes a merge or split of persons, and redirects to the change that undid it.
pub(in super::super) async fn undo(State(console): State<Arc<Console>>, Path(id): Path<String>, form: SubmittedForm) -> Response {
    let message = form.viewer.lang.t("已撤销。", "The change is undone.").to_owned();
    view::after_action(&form.viewer, undo_change(&console, &form, &id).await.map(|done| (change_url(&done), message)))
}

async fn undo_change(console: &Console, form: &SubmittedForm, id: &str) -> Result<String, Fault> {
    form.viewer.need(Permission::Decide)?;
    let reason = format!("{}: {}", form.viewer.name, form.fields.reason()?);
    let service = console.stewardship()?;
    let change = service.index.change(id).await?;
    check(console, &form.viewer, &[change.person_key.as_str(), change.other_key.as_str()]).await?;
    let _guard = console.ledger_lock.lock().await;
    Ok(service.undo(id, &reason).await?.change)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// No other page links to a closed review task, where an ID number can be reassigned.
    #[test]
    fn id_number_decision_links_to_its_review_task() {
        let href = |decision: &str, about: &str| {
            let body = json!({ "decision": decision, "about": about, "review": "1", "persons": ["a", "b"], "change": "" });
            decision_link(Lang::Zh, &body).map(|(_, href)| href)
        };
        for decision in ["corrected", "rejected"] {
            assert_eq!(href(decision, "number-held-by-other-name").as_deref(), Some("/console/reviews/1"));
        }
        assert_eq!(href("rejected", "uncertain-match").as_deref(), Some("/console/reviews/1"), "it can be undone there");
    }

    /// Paging must reach decisions beyond the newest 500 ledger rows.
    #[tokio::test]
    async fn paging_lists_every_decision_once() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        let sql = "INSERT INTO ledger (chain, seq, at, kind, event_id, system, bookdate, dataset, body, hash) \
                   SELECT 'operator', CAST(value ->> 0 AS BIGINT), 1, 'decided', '', $2, '', '', '{}', '' FROM {rows}";
        for (system, lines) in [(SYSTEM, 1..=LINES + 1), ("funeral", LINES + 2..=2 * LINES + 1)] {
            store.write(sql, &[db::Arg::rows(lines), system.into()]).await.unwrap();
        }
        let (newest, older) = decisions(&store, i64::MAX).await.unwrap();
        let (oldest, end) = decisions(&store, older.unwrap()).await.unwrap();
        assert!(newest.iter().chain(&oldest).map(|line| line.seq).eq((1..=LINES + 1).rev()));
        assert_eq!((oldest.len(), end), (1, None));
    }
}
