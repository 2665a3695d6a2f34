//! Officer actions on a dispute: opening and answering it. Both are written to the audit log.

use std::sync::Arc;

use axum::{
    extract::{Path, State},
    response::{IntoResponse, Redirect, Response},
};
use serde_json::Value;

use super::{
    super::{
        super::{
            Console, NOT_THERE,
            access::{divisions, not_found},
            form::{SubmittedForm, foreign_form_error},
            i18n::Lang,
            view::{self, Form, Input, Part},
        },
        record_trace::name,
    },
    books, find,
};
use auth::role::Permission;
use disputes::{
    Claim, Disputant, DisputeStore, DisputeTarget,
    answer::{self, Answer},
    open,
};
use errors::Fault;
use ledger::line;
use model::event::without_groups;

/// Returns the dispute service with the acting officer set, for the audit log.
fn books_of(console: &Console, act: &SubmittedForm) -> DisputeStore {
    DisputeStore { officer: Some(act.viewer.name.clone()), ..books(console) }
}

/// Handles `POST /console/disputes/{id}`: upholds or rejects a dispute.
pub(in super::super::super) async fn reply(
    State(console): State<Arc<Console>>,
    Path(id): Path<String>,
    act: SubmittedForm,
) -> Response {
    let done = async {
        act.viewer.need(Permission::Decide)?;
        let said = match act.fields.get("answer") {
            "uphold" => Answer::Upheld,
            "reject" => Answer::Rejected,
            "" => return Err(Fault::new(NOT_THERE, "no answer was chosen")),
            _ => return Err(foreign_form_error()),
        };
        let one = find(&console, &act.viewer, &id).await?;
        // Do not let an officer overturn an answer that their page did not show.
        if said == Answer::Rejected && one.promised_at > 0 && act.fields.get("upheld").is_empty() {
            return Err(Fault::new(db::WRITE_CONFLICT, "it has been upheld meanwhile").hint("open the page again"));
        }
        // Likewise, do not accept a newer record as the correction unless the page mentioned it.
        if said == Answer::Upheld && one.newer_record == "unknown" && act.fields.get("newer").is_empty() {
            return Err(Fault::new(db::WRITE_CONFLICT, "a newer record has come meanwhile").hint("open the page again"));
        }
        let books = books_of(&console, &act);
        let _turn = console.writing.lock().await;
        answer::answer_loaded(&books, &console.hub.agreements, &one, said, &act.viewer.name, act.fields.reason()?).await.map(drop)
    };
    match done.await {
        Ok(()) => Redirect::to(&format!("/console/disputes/{id}")).into_response(),
        Err(fault) => view::fault(&act.viewer, &fault),
    }
}

/// Builds the form that opens a dispute about a delivered record.
pub(in super::super) fn form(console: &Console, lang: Lang, event: &str, dataset: &str) -> Option<Part> {
    let schema = console.hub.registry.latest(&dataset.into())?;
    let fields = schema.fields.iter().filter(|field| field.leaf && !field.pointer.contains('*') && !field.name_zh.is_empty());
    let options = fields.map(|field| (field.pointer.clone(), name(lang, Some(schema), &field.pointer), false)).collect();
    let inputs = vec![
        Input::hidden("event", event),
        Input::Choice { name: "field", label: lang.t("有误的字段", "Which field is wrong").to_owned(), options },
        Input::line("proposed", lang.t("正确的值（如已知）", "What it should be, if that is known"), ""),
        Input::reason_with_label(lang.t("申请理由（加密保存）", "What is wrong (kept sealed)")),
    ];
    Some(Form::post(lang.t("申请更正", "Ask for a correction"), "/console/disputes".to_owned(), inputs, lang.t("提交", "Send")))
}

/// Handles `POST /console/disputes`: opens a dispute and redirects to it.
pub(in super::super::super) async fn begin(State(console): State<Arc<Console>>, act: SubmittedForm) -> Response {
    match open_dispute(&console, &act).await {
        Ok(page) => Redirect::to(&page).into_response(),
        Err(fault) => view::fault(&act.viewer, &fault),
    }
}

/// Opens the dispute and returns the URL of its page.
async fn open_dispute(console: &Console, act: &SubmittedForm) -> Result<String, Fault> {
    act.viewer.need(Permission::Decide)?;
    let event = act.fields.get("event");
    let failed = |error: db::Error| error.fault();
    let seen = divisions(&console.hub.store, &[event]).await.map_err(failed)?;
    if !act.viewer.sees(seen.get(event).map_or("", String::as_str)) {
        return Err(not_found());
    }
    let received = line::received(&console.hub.store, [event]).await.map_err(failed)?;
    let last = received.last().ok_or_else(not_found)?;
    let body = last.body_json();
    let schema = console.hub.registry.latest(&last.dataset.as_str().into()).ok_or_else(not_found)?;
    let what = DisputeTarget::Record {
        source: format!("/systems/{}", last.system),
        dataschema: schema.id(),
        subject: without_groups(body["subject"].as_str().unwrap_or_default()),
        event: Some(event.to_owned()),
    };
    let proposed = act.fields.non_empty("proposed").map(Value::String);
    let claim = Claim { pointer: act.fields.get("field").to_owned(), problem: act.fields.reason()?.to_owned(), proposed };
    let days = console.hub.config.exchange.dispute_workdays;
    let books = books_of(console, act);
    let _turn = console.writing.lock().await;
    let opened = open::open(&books, &console.hub.agreements, &Disputant::Office, &what, &claim, days).await?;
    if !opened.fresh {
        return Ok(format!("/console/disputes/{}?known=1", opened.id));
    }
    Ok(format!("/console/disputes/{}", opened.id))
}
