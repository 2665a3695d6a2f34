//! The identity review pages: possible duplicate persons compared side by side, and the decision on them.

mod comparison;
mod decide;
mod outcome;
mod stakes;

use std::sync::Arc;

use axum::{
    extract::{Path, State},
    response::Response,
};

pub(super) use comparison::{display_value, field};
pub(super) use decide::answer;

use super::super::{
    Console,
    access::{DataAccess, divisions, not_found},
    i18n::Lang,
    view::{Button, Cell, Form, Input, Page, Part, format_timestamp, show},
    viewer::Viewer,
};
use auth::role::Permission;
use comparison::{cards, comparison_label, renumbered};
use errors::Fault;
use identity::index::{
    person::display_values,
    review::{Answer, ObsoleteReason, ReviewSides, ReviewTask},
};

const MAX_TASKS: i64 = 1_000;

/// Handles `GET /console/reviews`: lists the open identity review tasks, such as possible duplicate persons, in the viewer's
/// division.
pub(in super::super) async fn reviews(State(console): State<Arc<Console>>, viewer: Viewer) -> Response {
    show(&viewer, list_page(&console, &viewer).await)
}

async fn list_page(console: &Console, viewer: &Viewer) -> Result<Page, Fault> {
    viewer.need(Permission::Decide)?;
    let lang = viewer.lang;
    let index = &console.stewardship()?.index;
    let items = index.reviews_in(&viewer.division, MAX_TASKS).await.map_err(|error| error.fault())?;
    let names = index.masked_names(items.iter().flat_map(|item| [item.person_key.as_str(), item.other_key.as_str()])).await;
    let names = names.map_err(|error| error.fault())?;
    let row = |item: &ReviewTask| {
        let mut who: Vec<&str> =
            [&item.person_key, &item.other_key].iter().filter_map(|key| Some(names.get(key.as_str())?.as_str())).collect();
        who.dedup();
        vec![
            Cell::link(reason_label(lang, &item.reason), format!("/console/reviews/{}", item.id)),
            who.join("、").into(),
            Cell::number(item.stake.to_string()),
            likeness(lang, item.bits),
            console.system(lang, &item.system).into(),
            format_timestamp(item.opened_at).into(),
            format_timestamp(item.postponed_at).into(),
        ]
    };
    let heads = lang.t(
        "问题|对象|涉及救助和发放（条）|匹配程度|来源系统|提出时间|暂缓时间",
        "about|who|benefits and payments|likeness|system|opened|put off",
    );
    let heads: Vec<&str> = heads.split('|').collect();
    let none = lang.t("没有待核实的人员。", "There are no open review tasks.");
    let caption = lang.t("疑似重复人员（涉及救助和发放多的在前）", "Open tasks, highest impact first");
    let page = Page::new(lang.t("疑似重复人员核实", "Identity review"));
    Ok(page.table_or(caption, &heads, items.iter().map(row).collect(), none).note_limit_at(lang, MAX_TASKS))
}

/// Converts the matcher's weight of evidence that two persons are the same, in bits, into a table cell: high from 15, medium
/// from 8, else low. The matcher merges automatically from about 20 bits.
fn likeness(lang: Lang, bits: f64) -> Cell {
    let (zh, en) = match bits {
        15.0.. => ("高", "high"),
        8.0.. => ("中", "medium"),
        _ => ("低", "low"),
    };
    #[allow(clippy::cast_possible_truncation, reason = "tenths of a bit are small")]
    let rank = -(bits * 10.0) as i64;
    Cell::from(lang.t(zh, en)).rank(rank)
}

/// Returns the display text for the reason why an identity review task was opened, such as `uncertain-match`.
pub(super) fn reason_label(lang: Lang, reason: &str) -> String {
    let zh = match reason {
        "uncertain-match" => "可能是同一人",
        "two-valid-numbers" => "可能是同一人，但有两个有效证件号",
        "ambiguous" => "与多人相近",
        "number-held-by-other-name" => "证件号已属另一姓名",
        "reference-held-by-other-name" => "同一账号或编号下有不同姓名或出生日期",
        "number-emptied" => "记录中的证件号被清空",
        "account-of-similar-name" => "银行户名与该账户的待遇领取人相同或相近",
        _ => return reason.to_owned(),
    };
    lang.t(zh, reason).to_owned()
}

/// Handles `GET /console/reviews/{id}`: shows an identity review task with the two persons or records side by side.
pub(in super::super) async fn review(State(console): State<Arc<Console>>, viewer: Viewer, Path(id): Path<String>) -> Response {
    show(&viewer, review_page(&console, &viewer, &id, viewer.unmask_reason.as_deref()).await)
}

/// Loads the identity review task `id` with the two persons, or person and record, that it compares. Fails if the viewer may
/// not decide tasks or the task's record is outside their division.
async fn sides(console: &Console, viewer: &Viewer, id: &str) -> Result<ReviewSides, Fault> {
    viewer.need(Permission::Decide)?;
    let sides = console.stewardship()?.index.review(id).await?;
    let event = sides.item.event_id.as_str();
    let divisions = divisions(&console.hub.store, &[event]).await.map_err(|error| error.fault())?;
    if viewer.sees(divisions.get(event).map_or("", String::as_str)) { Ok(sides) } else { Err(not_found()) }
}

async fn review_page(console: &Console, viewer: &Viewer, id: &str, reason: Option<&str>) -> Result<Page, Fault> {
    let (lang, sides) = (viewer.lang, sides(console, viewer, id).await?);
    let item = &sides.item;
    if let Some(reason) = reason {
        let keys = [item.person_key.as_str(), item.other_key.as_str()];
        let people = if item.is_about_one() { &keys[..1] } else { &keys[..] };
        let accesses = people.iter().map(|about| DataAccess { what: "review", about, system: &item.system, dataset: "person" });
        console.audit_access(viewer, &accesses.collect::<Vec<_>>(), reason).await?;
    }
    let compared = sides.compare(reason.is_some());
    let ended =
        outcome::outcome_cell(&console.hub.store, lang, item.id.as_str(), item.event_id.as_str(), item.decision.as_str()).await;
    let obsolete = console.stewardship()?.obsolete_reason(id).await;
    let page = page_with_obsolete_warning(lang, obsolete)
        .with(summary(lang, item, ended.map_err(|error| error.fault())?))
        .with(Part::Sides(cards(lang, item.is_about_one(), &compared)))
        .table(
            lang.t("逐项比较", "Side by side"),
            &[lang.t("字段", "field"), lang.t("比较", "comparison")],
            compared.iter().map(|one| vec![field(lang, one.field).into(), comparison_label(lang, one).into()]).collect(),
        );
    let page = stakes::add_table(console, viewer, page, item).await?;
    if item.can_be_reopened() {
        let caption = lang.t("撤销“非同一人”的认定，重新核实", "Undo \"different persons\" and review again");
        let inputs = vec![Input::hidden("answer", "reopen"), Input::reason(lang)];
        return Ok(page.with(Form::post(caption, format!("/console/reviews/{id}"), inputs, lang.t("撤销认定", "Undo"))));
    }
    if item.state != "open" && !sides.can_assign_number {
        return Ok(page);
    }
    let page = match &sides.renumbered {
        Some(assertion) if !item.is_about_one() => {
            page.with(renumbered(lang, &display_values(&assertion.attributes, reason.is_some())))
        }
        _ => page,
    };
    Ok(super::unmask::offer(viewer, page.with(decision(lang, &sides, obsolete))))
}

/// Creates the empty page of an identity review task, with a warning if `obsolete` says that the source has since reverted or
/// deleted the task's record.
fn page_with_obsolete_warning(lang: Lang, obsolete: Option<ObsoleteReason>) -> Page {
    let page = Page::new(lang.t("疑似重复人员核实", "Identity review"));
    let (zh, en) = match obsolete {
        None => return page,
        Some(ObsoleteReason::ChangedBack) => (
            "来源系统已把这条记录改回原证件号：本事项只能否定或暂缓处理。",
            "The source has changed the record back to its earlier number, so this task can only be rejected or postponed.",
        ),
        Some(ObsoleteReason::Withdrawn) => (
            "来源系统已删除这条记录，或记录中已没有所问的姓名、证件号。属正常终止（如停保、迁出）的，照常核实；属录入错误的，请勿据此认定或更正。",
            "The source has deleted the record, or the name or number in it. If the record simply ended, decide as usual. \
             If it was entered by mistake, do not merge anyone based on it.",
        ),
    };
    page.note("bad", lang.t(zh, en))
}

fn summary(lang: Lang, item: &ReviewTask, ended: Option<Cell>) -> Part {
    let state = if item.decision.is_empty() { &item.state } else { &item.decision };
    let state =
        ended.unwrap_or_else(|| super::decisions::review_outcome_label(lang, state, &item.reason, item.is_about_one()).into());
    let rows = [
        (lang.t("问题", "About"), Cell::from(reason_label(lang, &item.reason))),
        (lang.t("匹配程度", "Likeness"), likeness(lang, item.bits)),
        (lang.t("状态", "State"), state),
        (lang.t("数据记录", "Record"), Cell::link(lang.t("查看", &item.event_id), format!("/console/records/{}", item.event_id))),
    ];
    let rows = rows.into_iter().map(|(name, cell)| (name.to_owned(), cell)).collect();
    Part::Pairs { caption: lang.t("概要", "Summary").to_owned(), rows }
}

fn decision(lang: Lang, sides: &ReviewSides, obsolete: Option<ObsoleteReason>) -> Part {
    let item = &sides.item;
    let button = |value, label: &str| Button { name: "answer", value, label: label.to_owned() };
    let later = button("later", lang.t("暂缓处理", "Later"));
    let assign_number =
        button("correct", lang.t("非同一人，证件号属于人员甲", "Different persons, and the number belongs to the first"));
    // Enter presses the first button, so it must either change nothing or lead to a confirmation.
    let mut buttons = match item.is_about_one() {
        _ if item.other_answer() == Some(Answer::Correct) => vec![assign_number],
        _ if item.other_answer().is_some() => vec![button("reject", lang.t("退回证件号", "Return the number"))],
        _ if item.is_renumbering() => vec![
            later,
            button("correct", lang.t("原证件号有误", "The earlier number was wrong")),
            button("reject", lang.t("新证件号有误", "The new number is wrong")),
            button("accept", lang.t("一人有两个证件号", "One person with both numbers")),
        ],
        _ if item.is_number_cleared() => vec![
            later,
            button("correct", lang.t("原证件号有误", "The earlier number was wrong")),
            button("reject", lang.t("原证件号无误", "The earlier number was right")),
        ],
        true => vec![
            later,
            button("accept", lang.t("记录正确", "The record is right")),
            button("reject", lang.t("记录有误", "The record is wrong")),
        ],
        false => {
            let both =
                [button("accept", lang.t("同一人", "Same person")), button("reject", lang.t("非同一人", "Different persons"))];
            both.into_iter().chain(sides.can_assign_number.then_some(assign_number)).chain([later]).collect()
        }
    };
    if obsolete == Some(ObsoleteReason::ChangedBack) {
        buttons.retain(|button| matches!(button.value, "later" | "reject"));
    }
    let (caption, action) = (lang.t("决定", "Decide").to_owned(), format!("/console/reviews/{}", item.id));
    Part::Form(Form {
        caption,
        action,
        method: "post",
        inputs: vec![Input::hidden("shown", &sides.stamp), Input::reason(lang)],
        buttons,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An officer must not merge two persons based on a withdrawn record without a warning.
    #[test]
    fn obsolete_review_task_shows_a_warning() {
        for (lang, obsolete, expected) in [
            (Lang::Zh, ObsoleteReason::Withdrawn, "已删除这条记录"),
            (Lang::En, ObsoleteReason::Withdrawn, "has deleted the record"),
            (Lang::Zh, ObsoleteReason::ChangedBack, "改回原证件号"),
            (Lang::En, ObsoleteReason::ChangedBack, "back to its earlier number"),
        ] {
            let page = page_with_obsolete_warning(lang, Some(obsolete));
            assert!(matches!(&page.parts[..], [Part::Note { text, .. }] if text.contains(expected)), "{expected}");
        }
        assert!(page_with_obsolete_warning(Lang::Zh, None).parts.is_empty());
    }
}
