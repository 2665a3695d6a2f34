//! Bulk unmasking of dead letters. A few need only a reason, and more need approval by a second person. Each record is
//! written to the audit log before anything is shown.

use std::sync::Arc;

use axum::{
    extract::{Path, State},
    response::Response,
};
use serde_json::Value;

use super::{
    super::{
        Console,
        access::DataAccess,
        error_text,
        form::SubmittedForm,
        i18n::Lang,
        record_fields::{field_name, leaves},
        view::{Cell, Form, Input, Page, Part, show, thousands},
        viewer::Viewer,
    },
    approvals::{self, ApprovalKind},
    failure_group::{answer, filter, request_message},
};
use auth::role::Permission;
use db::Store;
use dead_letters::{Filter, Selection, Summary, repository::encrypted_bodies};
use errors::Fault;
use model::event::Event;
use telemetry::log::redact_numbers;

/// Maximum number of records that one person may unmask at once without approval.
const MAX_WITHOUT_APPROVAL: i64 = 10;
/// Maximum number of records unmasked per request.
const MAX_RECORDS: i64 = 500;

/// Builds the form that requests unmasking of the dead letters that match `filter`.
pub(super) async fn form(console: &Console, lang: Lang, filter: &Filter, mut inputs: Vec<Input>) -> Result<Part, Fault> {
    let count = count_matching(console, filter).await?;
    inputs.push(Input::reason(lang));
    let number = thousands(count);
    let these = if count == MAX_RECORDS { lang.t("最早的", "the oldest") } else { lang.t("这", "these") };
    let caption = match (lang, count > MAX_WITHOUT_APPROVAL) {
        (Lang::Zh, false) => format!("查看这 {number} 条的完整信息"),
        (Lang::En, false) => format!("Unmask these {number}"),
        (Lang::Zh, true) => format!("查看{these} {number} 条的完整信息（超过 {MAX_WITHOUT_APPROVAL} 条须由另一人批准）"),
        (Lang::En, true) => {
            format!("Unmask {these} {number} (more than {MAX_WITHOUT_APPROVAL}: a second person must approve)")
        }
    };
    Ok(Form::post(&caption, "/console/sights".to_owned(), inputs, lang.t("查看完整信息", "Show them unmasked")))
}

async fn count_matching(console: &Console, filter: &Filter) -> Result<i64, Fault> {
    Ok(dead_letters::count(&console.hub.store, filter, Selection::All).await.map_err(|error| error.fault())?.min(MAX_RECORDS))
}

/// Handles `POST /console/sights`: shows the matching dead letters unmasked if there are at most `MAX_WITHOUT_APPROVAL`, and
/// otherwise files a request for a second person's approval.
pub(in super::super) async fn ask(State(console): State<Arc<Console>>, form: SubmittedForm) -> Response {
    match begin(&console, &form).await {
        Ok(Some(page)) => show(&form.viewer, Ok(page)),
        Ok(None) => answer(&form.viewer, Ok(request_message(form.viewer.lang))),
        Err(fault) => answer(&form.viewer, Err(fault)),
    }
}

/// Builds the page that shows the dead letters selected by `form` unmasked, after writing each access to the audit log. If
/// there are more than `MAX_WITHOUT_APPROVAL`, files an approval request instead and returns `None`.
async fn begin(console: &Console, form: &SubmittedForm) -> Result<Option<Page>, Fault> {
    form.viewer.need(Permission::Unmask)?;
    let reason = redact_numbers(form.fields.reason()?);
    let filter = filter(&form.viewer, &form.fields)?;
    let count = count_matching(console, &filter).await?;
    if count > MAX_WITHOUT_APPROVAL {
        approvals::create_request(console, &form.viewer, ApprovalKind::Unmask, &filter, count, &reason).await?;
        return Ok(None);
    }
    let dead_letters = oldest(&console.hub.store, filter, MAX_WITHOUT_APPROVAL, i64::MAX).await?;
    plain(console, &form.viewer, &dead_letters, &reason).await.map(Some)
}

/// Handles `POST /console/sights/{id}`: shows, unmasked, the dead letters covered by the viewer's approved unmask request,
/// after writing each access to the audit log.
pub(in super::super) async fn show_approved(
    State(console): State<Arc<Console>>,
    Path(id): Path<String>,
    form: SubmittedForm,
) -> Response {
    let page = async {
        form.viewer.need(Permission::Unmask)?;
        let request = approvals::approved(&console, &form.viewer, &id).await?;
        // Dead letters that arrived after the request are not covered by the approval.
        let dead_letters = oldest(&console.hub.store, request.filter, request.count, request.requested_at).await?;
        plain(&console, &form.viewer, &dead_letters, &format!("{}; approved by {}", request.reason, request.decided_by)).await
    };
    show(&form.viewer, page.await)
}

/// Loads up to `limit` of the oldest dead letters that match `filter`, omitting any created after `until` (Unix milliseconds).
/// Without that cutoff, newer dead letters would enter the result as older ones are replayed or discarded.
async fn oldest(store: &Store, filter: Filter, limit: i64, until: i64) -> Result<Vec<Summary>, Fault> {
    let mut dead_letters =
        dead_letters::list(store, &Filter { limit: limit.min(MAX_RECORDS), ..filter }).await.map_err(|error| error.fault())?;
    dead_letters.retain(|dead_letter| dead_letter.at <= until);
    Ok(dead_letters)
}

async fn plain(console: &Console, viewer: &Viewer, dead_letters: &[Summary], reason: &str) -> Result<Page, Fault> {
    let (lang, store) = (viewer.lang, &console.hub.store);
    let identity =
        |dead_letter: &Summary| (dead_letter.event_id.clone(), dead_letter.system.clone(), dead_letter.dataset.clone());
    let about: Vec<_> = dead_letters.iter().map(identity).collect();
    let accesses = about.iter().map(|(about, system, dataset)| DataAccess { what: "record", about, system, dataset });
    console.audit_access(viewer, &accesses.collect::<Vec<_>>(), reason).await?;
    let ids: Vec<&str> = dead_letters.iter().map(|dead_letter| dead_letter.id.as_str()).collect();
    let bodies = encrypted_bodies(store, &ids).await.map_err(|error| error.fault())?;
    let body = |id: &str| bodies.get(id).and_then(|body| console.hub.keys.open(body));
    let row = |dead_letter: &Summary| {
        let found: Vec<Fault> = serde_json::from_value(dead_letter.faults.clone()).unwrap_or_default();
        let schema = console.hub.registry.latest(&dead_letter.dataset.as_str().into());
        let faults = found.iter().map(|fault| error_text::describe_error(lang, schema, fault)).collect::<Vec<_>>().join("；");
        let text = body(&dead_letter.id).map(|bytes| content(console, lang, &bytes)).unwrap_or_default();
        vec![
            Cell::link(lang.t("查看", &dead_letter.event_id), format!("/console/records/{}", dead_letter.event_id)),
            faults.into(),
            text.into(),
        ]
    };
    let heads = [lang.t("记录", "record"), lang.t("原因", "faults"), lang.t("内容", "content")];
    let note = lang
        .t("以下为完整信息，每一条的查看均已记入审计日志。", "Shown unmasked. Your access to each record is in the audit log.");
    let caption = lang.t("同类异常数据的完整信息", "Unmasked dead letters of one kind");
    Ok(Page::new(caption).note("good", note).table(caption, &heads, dead_letters.iter().map(row).collect()))
}

/// Formats a dead letter's body, unmasked, as one line of field names and values. Field names come from the dataset's schema if
/// the body is a valid event.
fn content(console: &Console, lang: Lang, bytes: &[u8]) -> String {
    let (record, schema) = match serde_json::from_slice::<Event>(bytes) {
        Ok(event) => (event.data.record.clone(), console.hub.registry.latest(&event.dataset())),
        Err(_) => (serde_json::from_slice(bytes).unwrap_or_else(|_| Value::from(String::from_utf8_lossy(bytes))), None),
    };
    let mut fields = Vec::new();
    leaves(&record, "", &mut |pointer, value| {
        let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        fields.push(format!("{} {text}", field_name(lang, schema, pointer)));
    });
    fields.join("; ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn approval_excludes_dead_letters_created_after_the_request() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        let sql = "INSERT INTO dead (id, state, stage, subscription, partition_key, event_id, occurrence, system, bookdate, dataset, \
                   code, faults, body, at, note, place) \
                   VALUES ($1, $2, 'route', '', 'k', $1, $1, 'funeral', '2017-07-03', 'person', 'CH-4102', '[]', '', $3, '', 1)";
        for (id, state, at) in [("given-up", "discarded", 1_i64), ("approved", "rejected", 2), ("later", "rejected", 3)] {
            store.write(sql, &[id.into(), state.into(), at.into()]).await.unwrap();
        }
        let filter = Filter { state: Some("rejected".to_owned()), ..Filter::default() };
        let dead_letters = oldest(&store, filter, 2, 2).await.unwrap();
        assert_eq!(dead_letters.iter().map(|letter| letter.id.as_str()).collect::<Vec<_>>(), ["approved"]);
    }
}
