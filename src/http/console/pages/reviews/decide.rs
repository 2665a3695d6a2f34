//! Applies the decision on an identity review task. A decision that merges persons, moves an ID number or accepts a withdrawn
//! record needs confirmation first.

use std::sync::Arc;

use axum::{
    extract::{Path, State},
    response::Response,
};

use super::{
    super::super::{
        Console,
        form::{SubmittedForm, foreign_form_error},
        i18n::Lang,
        view::{self, Button, Cell, Form, Input, Page, Part, show},
    },
    page_with_obsolete_warning, sides,
};
use errors::Fault;
use identity::index::review::{Answer, ObsoleteReason, ReviewSides};

/// The result of submitting a decision.
enum DecisionOutcome {
    /// The decision needs confirmation on this page.
    NeedsConfirmation(Page),
    /// The decision was applied. Holds the ID of the resulting merge, or is empty if there was none.
    Done(String),
    /// An earlier decision was undone.
    Reopened,
}

/// Handles `POST /console/reviews/{id}`: applies an officer's decision on an identity review task. A decision with serious
/// effects, such as merging two persons, first gets a confirmation page.
pub(in super::super::super) async fn answer(
    State(console): State<Arc<Console>>,
    Path(id): Path<String>,
    form: SubmittedForm,
) -> Response {
    let lang = form.viewer.lang;
    let (page, message) = match decide(&console, &form, &id).await {
        Ok(DecisionOutcome::NeedsConfirmation(page)) => return show(&form.viewer, Ok(page)),
        Ok(DecisionOutcome::Reopened) => {
            (format!("/console/reviews/{id}"), lang.t("已撤销认定，请重新核实。", "The task is open again."))
        }
        Ok(DecisionOutcome::Done(change)) if change.is_empty() => (
            "/console/reviews".to_owned(),
            lang.t(
                "已记录。对两人的认定可在“合并与拆分”中查看和撤销。",
                "Saved. Decisions about two persons are listed under merges and splits.",
            ),
        ),
        // Show the merge's page, where it can be undone.
        Ok(DecisionOutcome::Done(change)) => {
            (super::super::decisions::change_url(&change), lang.t("已合并为同一人。", "The persons are merged."))
        }
        Err(fault) => return view::fault(&form.viewer, &fault),
    };
    view::after_action(&form.viewer, Ok((page, message.to_owned())))
}

/// Builds the confirmation page for `answer`, an identity review decision such as merging two persons. Confirmation is needed
/// because partners are notified within seconds, and Enter in the reason field presses the form's first button.
fn confirm(lang: Lang, sides: &ReviewSides, answer: Answer, reason: &str, obsolete: Option<ObsoleteReason>) -> Page {
    let (value, caption, button) = match answer {
        Answer::Correct if sides.item.is_claim() => (
            "correct",
            lang.t("证件号将由人员乙转归人员甲", "The number moves from the second person to the first"),
            lang.t("确认转移证件号", "Reassign the number"),
        ),
        Answer::Reject => (
            "reject",
            lang.t("证件号将由人员甲退回人员乙", "The number returns from the first person to the second"),
            lang.t("确认退回证件号", "Return the number"),
        ),
        Answer::Correct if sides.item.is_number_cleared() => (
            "correct",
            lang.t("该记录将不再归原证件号的持有人", "The record will no longer belong to the holder of its earlier number"),
            lang.t("确认原证件号有误", "The earlier number was wrong"),
        ),
        Answer::Correct => (
            "correct",
            lang.t(
                "改用新证件号的记录将归入该号的持有人，两人可能因此合并，并通知所有接收方",
                "The record moves to the holder of its new number. The two persons may be merged, and all receivers are notified",
            ),
            lang.t("确认更正证件号", "Correct the number"),
        ),
        _ if sides.item.is_about_one() && sides.item.is_renumbering() => (
            "accept",
            lang.t("两个证件号都将归此人，且无法撤销", "Both numbers will belong to this person. This cannot be undone"),
            lang.t("确认两个号都属于此人", "Both are this person's"),
        ),
        _ if sides.item.is_about_one() => {
            ("accept", lang.t("将采信这条记录", "The record's values will be accepted"), lang.t("确认采信", "Accept the record"))
        }
        _ => (
            "accept",
            lang.t("这两人将合并为一人，并通知所有接收方", "These two persons will be merged, and all receivers notified"),
            lang.t("确认合并为同一人", "Merge them"),
        ),
    };
    let item = &sides.item;
    let compared = sides.compare(false);
    let names = compared.iter().find(|one| one.field == "name");
    let person = |label: &str, key: &str, names: Option<&Vec<String>>| {
        let names = names.map(|names| names.join("; ")).unwrap_or_default();
        vec![Cell::from(label), Cell::from(names), Cell::from(key).with_style("code")]
    };
    let mut rows = vec![
        person(lang.t("人员甲", "First person"), item.person_key.as_str(), names.map(|one| &one.person)),
        person(lang.t("人员乙", "Second person"), item.other_key.as_str(), names.map(|one| &one.other)),
    ];
    rows.truncate(if item.is_about_one() { 1 } else { 2 });
    let inputs = vec![Input::hidden("reason", reason), Input::hidden("confirmed", "yes"), Input::hidden("shown", &sides.stamp)];
    let form = Form {
        caption: lang.t("确认", "Confirm").to_owned(),
        action: format!("/console/reviews/{}", item.id),
        method: "post",
        inputs,
        buttons: vec![Button { name: "answer", value, label: button.to_owned() }],
    };
    let heads = [lang.t("人员", "person"), lang.t("姓名", "name"), lang.t("人员编号", "person key")];
    page_with_obsolete_warning(lang, obsolete).table(caption, &heads, rows).with(Part::Form(form))
}

async fn decide(console: &Console, form: &SubmittedForm, id: &str) -> Result<DecisionOutcome, Fault> {
    let reason = format!("{}: {}", form.viewer.name, form.fields.reason()?);
    let mut sides = sides(console, &form.viewer, id).await?;
    let answer = match form.fields.get("answer") {
        "reopen" => return console.stewardship()?.reopen_review(id, &reason).await.map(|()| DecisionOutcome::Reopened),
        "accept" => Answer::Accept,
        "reject" => Answer::Reject,
        "correct" => Answer::Correct,
        "later" => Answer::Later,
        _ => return Err(foreign_form_error()),
    };
    // The decision applies to the persons that the first page compared, also after the confirmation step.
    sides.stamp = form.fields.non_empty("shown").unwrap_or(sides.stamp);
    let accepts = matches!(answer, Answer::Accept | Answer::Correct);
    if form.fields.get("confirmed").is_empty() {
        let obsolete = if accepts { console.stewardship()?.obsolete_reason(id).await } else { None };
        // Another person may have appeared with the new number since the task was opened, and accepting a number cannot be
        // undone.
        let merges = accepts && (!sides.item.is_about_one() || sides.item.is_renumbering());
        let is_revised = sides.item.other_answer() == Some(answer);
        if merges || is_revised || obsolete == Some(ObsoleteReason::Withdrawn) {
            return Ok(DecisionOutcome::NeedsConfirmation(confirm(
                form.viewer.lang,
                &sides,
                answer,
                form.fields.reason()?,
                obsolete,
            )));
        }
    }
    let _guard = console.ledger_lock.lock().await;
    console
        .stewardship()?
        .answer_if_unchanged(id, answer, &reason, &sides.stamp)
        .await
        .map(|item| DecisionOutcome::Done(item.change))
}
