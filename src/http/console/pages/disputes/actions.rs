//! Officer actions on a dispute: opening and answering it. Both are written to the audit log.

use std::sync::Arc;

use axum::{
    extract::{Path, State},
    response::{IntoResponse, Redirect, Response},
};
use serde_json::Value;

use super::{
    super::super::{
        Console, FORBIDDEN, NOT_FOUND,
        access::{divisions, not_found},
        form::{SubmittedForm, foreign_form_error},
        i18n::Lang,
        record_fields::field_name,
        view::{self, Form, Input, Part},
    },
    dispute_store, find,
};
use auth::role::Permission;
use disputes::{
    Claim, Disputant, DisputeStore, DisputeTarget, open,
    ruling::{self, Answer},
};
use errors::Fault;
use ledger::line;
use model::event::without_groups;

/// Returns the dispute service with the user who submitted `form` set as the acting officer, whom the audit log will name.
fn dispute_store_for(console: &Console, form: &SubmittedForm) -> DisputeStore {
    DisputeStore { officer: Some(form.viewer.name.clone()), ..dispute_store(console) }
}

/// Handles `POST /console/disputes/{id}`: upholds a dispute (the disputed value is wrong) or rejects it (the value is correct).
pub(in super::super::super) async fn reply(
    State(console): State<Arc<Console>>,
    Path(id): Path<String>,
    form: SubmittedForm,
) -> Response {
    let result = async {
        form.viewer.need(Permission::Decide)?;
        let decision = match form.fields.get("answer") {
            "uphold" => Answer::Upheld,
            "reject" => Answer::Rejected,
            "" => return Err(Fault::new(NOT_FOUND, "no answer was chosen")),
            _ => return Err(foreign_form_error()),
        };
        let dispute = find(&console, &form.viewer, &id).await?;
        if dispute.officer == form.viewer.name {
            return Err(Fault::new(FORBIDDEN, "you cannot answer your own dispute"));
        }
        // Do not let an officer overturn an answer that their page did not show.
        if decision == Answer::Rejected && dispute.promised_at > 0 && form.fields.get("upheld").is_empty() {
            return Err(Fault::new(db::WRITE_CONFLICT, "it has been upheld in the meantime").hint("reload the page"));
        }
        // Likewise, do not accept a newer record as the correction unless the page mentioned it.
        if decision == Answer::Upheld && super::needs_confirmation(&dispute) && form.fields.get("newer").is_empty() {
            return Err(Fault::new(db::WRITE_CONFLICT, "a newer record has arrived in the meantime").hint("reload the page"));
        }
        let disputes = dispute_store_for(&console, &form);
        let _guard = console.ledger_lock.lock().await;
        ruling::answer_loaded(&disputes, &console.hub.agreements, &dispute, decision, &form.viewer.name, form.fields.reason()?)
            .await
            .map(drop)
    };
    let message = form.viewer.lang.t("答复已提交。", "The answer is saved.").to_owned();
    view::after_action(&form.viewer, result.await.map(|()| (format!("/console/disputes/{id}"), message)))
}

/// Builds the form that opens a dispute about a field of the record delivered as event `event`. Returns `None` if `dataset` has
/// no schema.
pub(in super::super) fn form(console: &Console, lang: Lang, event: &str, dataset: &str) -> Option<Part> {
    let schema = console.hub.registry.latest(&dataset.into())?;
    let fields = schema.fields.iter().filter(|field| field.leaf && !field.pointer.contains('*') && !field.name_zh.is_empty());
    let options = fields.map(|field| (field.pointer.clone(), field_name(lang, Some(schema), &field.pointer), false)).collect();
    let inputs = vec![
        Input::hidden("event", event),
        Input::Choice { name: "field", label: lang.t("有误的字段", "Which field is wrong").to_owned(), options },
        Input::line("proposed", lang.t("正确的值（如已知）", "Correct value, if known"), ""),
        Input::reason_with_label(lang.t("申请理由（加密保存）", "What is wrong (stored encrypted)")),
    ];
    Some(Form::post(lang.t("申请更正", "Request a correction"), "/console/disputes".to_owned(), inputs, lang.t("提交", "Send")))
}

/// Handles `POST /console/disputes`: opens an officer's dispute (correction request) about a field of a record, and redirects
/// to its page.
pub(in super::super::super) async fn begin(State(console): State<Arc<Console>>, form: SubmittedForm) -> Response {
    match open_dispute(&console, &form).await {
        Ok(page) if page.ends_with("?known=1") => Redirect::to(&page).into_response(),
        Ok(page) => view::after_action(
            &form.viewer,
            Ok((page, form.viewer.lang.t("更正申请已提交。", "The dispute is open.").to_owned())),
        ),
        Err(fault) => view::fault(&form.viewer, &fault),
    }
}

/// Opens a dispute, in the department's name, about the record and field named in `form`, and returns the URL of its page. If
/// the field is already disputed, returns the existing dispute's URL with `?known=1`.
async fn open_dispute(console: &Console, form: &SubmittedForm) -> Result<String, Fault> {
    form.viewer.need(Permission::Decide)?;
    let event = form.fields.get("event");
    let failed = |error: db::Error| error.fault();
    let event_divisions = divisions(&console.hub.store, &[event]).await.map_err(failed)?;
    if !form.viewer.sees(event_divisions.get(event).map_or("", String::as_str)) {
        return Err(not_found());
    }
    let received = line::received(&console.hub.store, [event]).await.map_err(failed)?;
    let last = received.last().ok_or_else(not_found)?;
    let body = last.body_json();
    let schema = console.hub.registry.latest(&last.dataset.as_str().into()).ok_or_else(not_found)?;
    let target = DisputeTarget::Record {
        source: format!("/systems/{}", last.system),
        dataschema: schema.id(),
        subject: without_groups(body["subject"].as_str().unwrap_or_default()),
        event: Some(event.to_owned()),
    };
    let proposed = form.fields.non_empty("proposed").map(Value::String);
    let claim = Claim { pointer: form.fields.get("field").to_owned(), problem: form.fields.reason()?.to_owned(), proposed };
    let days = console.hub.config.exchange.dispute_workdays;
    let disputes = dispute_store_for(console, form);
    let _guard = console.ledger_lock.lock().await;
    let opened = open::open(&disputes, &console.hub.agreements, &Disputant::Office, &target, &claim, days).await?;
    if !opened.created {
        return Ok(format!("/console/disputes/{}?known=1", opened.id));
    }
    Ok(format!("/console/disputes/{}", opened.id))
}
