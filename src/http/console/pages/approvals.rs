//! Four-eyes approval: bulk replays and bulk unmasking wait until a second person approves them.

use std::sync::Arc;

use axum::{extract::State, response::Response};
use serde_json::json;
use sha2::{Digest, Sha256};

use super::{
    super::{
        Console, FOUR_EYES, NOT_FOUND,
        access::{CHAIN, not_found},
        error_text,
        form::SubmittedForm,
        i18n::Lang,
        login_log,
        repository::{
            approvals::{self, Decision, NewRequest, StoredRequest},
            joins,
        },
        view::{Button, Form, Input, Page, Part, division_name, format_timestamp, thousands},
        viewer::Viewer,
    },
    failure_group::{answer, count_changed_error, replay_message},
};
use auth::role::Permission;
use db::Store;
use dead_letters::{Filter, replay};
use errors::Fault;
use ledger::{Entry, chain};
use model::clock;
use settings::keys::Keys;
use telemetry::log::redact_numbers;

/// How long an approval to unmask stays valid, in milliseconds.
const UNMASK_APPROVAL_MILLIS: i64 = 60 * 60 * 1000;

/// The action that needs approval.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ApprovalKind {
    /// Replay of dead letters.
    Replay,
    /// Unmasking the data of many persons.
    Unmask,
}

impl ApprovalKind {
    fn as_str(self) -> &'static str {
        match self {
            Self::Replay => "replay",
            Self::Unmask => "sight",
        }
    }

    fn parse(text: &str) -> Self {
        if text == "sight" { Self::Unmask } else { Self::Replay }
    }

    /// Returns the permission needed to request or approve this action.
    fn permission(self) -> Permission {
        match self {
            Self::Replay => Permission::Replay,
            Self::Unmask => Permission::Unmask,
        }
    }
}

/// A request for approval by a second person.
pub(super) struct ApprovalRequest {
    pub id: String,
    pub kind: ApprovalKind,
    pub filter: Filter,
    pub count: i64,
    pub reason: String,
    pub requested_by: String,
    pub requested_at: i64,
    pub decided_by: String,
    decided_at: i64,
}

/// Converts a stored request for second-person approval. Returns `None` if its dead letter filter cannot be parsed or is
/// outside the viewer's administrative division.
fn read(viewer: &Viewer, stored: StoredRequest) -> Option<ApprovalRequest> {
    let StoredRequest { id, kind, filter, count, reason, requested_by, requested_at, decided_by, decided_at } = stored;
    let (kind, filter) = (ApprovalKind::parse(&kind), serde_json::from_str::<Filter>(&filter).ok()?);
    let is_visible = viewer.sees(filter.division.as_deref().unwrap_or_default());
    is_visible.then_some(ApprovalRequest { id, kind, filter, count, reason, requested_by, requested_at, decided_by, decided_at })
}

/// Stores the viewer's request for a second person to approve replaying or unmasking the `count` dead letters that match
/// `filter`. Does nothing if an identical request is open.
pub(super) async fn create_request(
    console: &Console,
    viewer: &Viewer,
    kind: ApprovalKind,
    filter: &Filter,
    count: i64,
    reason: &str,
) -> Result<(), Fault> {
    let _guard = console.ledger_lock.lock().await;
    insert_request(&console.hub.store, &viewer.name, kind, filter, count, reason).await.map_err(|error| error.fault())
}

/// Inserts an approval request from the account `by` to replay or unmask dead letters, unless an identical request is open, so
/// that a double submission creates only one.
async fn insert_request(
    store: &Store,
    by: &str,
    kind: ApprovalKind,
    filter: &Filter,
    count: i64,
    reason: &str,
) -> Result<(), db::Error> {
    let text = serde_json::to_string(filter).unwrap_or_default();
    let now = clock::millis();
    let id = hex::encode(&Sha256::digest(format!("{by}/{now}/{}/{text}", kind.as_str()).as_bytes())[..8]);
    approvals::insert(store, NewRequest { id, kind: kind.as_str(), filter: text, count, reason, by, at: now }).await
}

/// Maximum number of pending requests listed.
const MAX_PENDING: usize = 200;

/// Loads the oldest `MAX_PENDING` undecided approval requests that the viewer made or may decide. Other requests do not count
/// toward the limit.
pub(super) async fn oldest(store: &Store, viewer: &Viewer) -> Result<Vec<ApprovalRequest>, db::Error> {
    let is_listed = |request: &ApprovalRequest| viewer.may(request.kind.permission()) || request.requested_by == viewer.name;
    approvals::oldest_open(store, MAX_PENDING, |stored| read(viewer, stored).filter(is_listed)).await
}

/// Adds to `page` the requests that await second-person approval, with approve and reject buttons where permitted. Also adds
/// the viewer's own approved unmask requests and recently rejected requests.
pub(super) async fn waiting(console: &Console, viewer: &Viewer, mut page: Page) -> Result<Page, Fault> {
    let (lang, store) = (viewer.lang, &console.hub.store);
    let open = oldest(store, viewer).await.map_err(|error| error.fault())?;
    if open.len() == MAX_PENDING {
        let text = lang.t(
            "待审批的申请较多：较早的办结后，才会列出较新的。",
            "Many requests are pending. Newer ones are listed once older ones are decided.",
        );
        page = page.note("", text);
    }
    for request in open {
        page = page.note(
            "",
            format!(
                "{} · {} · {}",
                viewer.officer(&request.requested_by),
                format_timestamp(request.requested_at),
                request.reason
            ),
        );
        if viewer.may(request.kind.permission()) {
            let button = |value, label: &str| Button { name: "answer", value, label: label.to_owned() };
            let buttons = if request.requested_by == viewer.name {
                vec![button("refuse", lang.t("撤回申请", "Withdraw"))]
            } else {
                vec![button("approve", lang.t("批准", "Approve")), button("refuse", lang.t("驳回", "Reject"))]
            };
            let (action, inputs) = ("/console/requests".to_owned(), vec![Input::hidden("id", request.id.as_str())]);
            page = page.with(Part::Form(Form {
                caption: caption(console, lang, &request),
                action,
                method: "post",
                inputs,
                buttons,
            }));
        }
    }
    let since = clock::millis() - UNMASK_APPROVAL_MILLIS;
    for stored in approvals::approved_unmaskings(store, &viewer.name, since).await.map_err(|error| error.fault())? {
        let Some(request) = read(viewer, stored) else { continue };
        let until = format_timestamp(request.decided_at + UNMASK_APPROVAL_MILLIS);
        let text = match lang {
            Lang::Zh => format!("{} 已批准：查看 {} 条完整信息，{until} 前有效", request.decided_by, thousands(request.count)),
            Lang::En => {
                format!("{} approved unmasking {} records, valid until {until}", request.decided_by, thousands(request.count))
            }
        };
        let action = format!("/console/sights/{}", request.id);
        page = page.with(Form::post(&text, action, Vec::new(), lang.t("查看完整信息", "Show them unmasked")));
    }
    let notes = rejection_notices(store, viewer).await.map_err(|error| error.fault())?;
    Ok(notes.into_iter().fold(page, |page, note| page.note("bad", note)))
}

/// Returns a notice for each of the viewer's approval requests that was rejected in the last week. Without a notice, a rejected
/// request would just disappear from the page.
async fn rejection_notices(store: &Store, viewer: &Viewer) -> Result<Vec<String>, db::Error> {
    let rejected = approvals::rejected(store, &viewer.name, clock::millis() - 7 * clock::DAY_MS).await?;
    let note = |request: ApprovalRequest| match viewer.lang {
        Lang::Zh => {
            format!("{} 已驳回您于 {} 提出的申请：{}", request.decided_by, format_timestamp(request.requested_at), request.reason)
        }
        Lang::En => {
            format!(
                "{} rejected your request of {}: {}",
                request.decided_by,
                format_timestamp(request.requested_at),
                request.reason
            )
        }
    };
    let by_others = rejected.into_iter().filter(|stored| stored.decided_by != viewer.name);
    Ok(by_others.filter_map(|stored| read(viewer, stored)).map(note).collect())
}

pub(super) fn caption(console: &Console, lang: Lang, request: &ApprovalRequest) -> String {
    let filter = request.filter.clone();
    let scope = [
        filter.code.map(|code| error_text::title(lang, &code)),
        filter.dataset.map(|name| console.content(lang, filter.system.as_deref().unwrap_or_default(), &name)),
        filter.system.map(|slug| console.system(lang, &slug)),
        filter.subscription.map(|slug| console.receiver(lang, &slug)),
        filter.division.map(|digits| division_name(&digits)),
    ];
    let scope = scope.into_iter().flatten().collect::<Vec<_>>().join(" · ");
    let count = thousands(request.count);
    match (lang, request.kind) {
        (Lang::Zh, ApprovalKind::Replay) => format!("待批准：重新推送 {count} 条（{scope}）"),
        (Lang::En, ApprovalKind::Replay) => format!("Awaiting approval: replay {count} dead letters ({scope})"),
        (Lang::Zh, ApprovalKind::Unmask) => format!("待批准：查看 {count} 条完整信息（{scope}）"),
        (Lang::En, ApprovalKind::Unmask) => format!("Awaiting approval: unmask {count} records ({scope})"),
    }
}

/// Loads the viewer's request `id` to unmask records in bulk, if a second person approved it within the last hour. Fails with
/// not-found otherwise.
pub(super) async fn approved(console: &Console, viewer: &Viewer, id: &str) -> Result<ApprovalRequest, Fault> {
    let since = clock::millis() - UNMASK_APPROVAL_MILLIS;
    let found =
        approvals::approved_unmasking(&console.hub.store, id, &viewer.name, since).await.map_err(|error| error.fault())?;
    found.and_then(|stored| read(viewer, stored)).ok_or_else(not_found)
}

/// Handles `POST /console/requests`: approves or rejects a request to replay or unmask dead letters in bulk. An approved replay
/// starts at once. Users cannot approve their own requests.
pub(in super::super) async fn decide(State(console): State<Arc<Console>>, form: SubmittedForm) -> Response {
    answer(&form.viewer, apply_decision(&console, &form).await)
}

async fn apply_decision(console: &Console, form: &SubmittedForm) -> Result<String, Fault> {
    let failed = |error: db::Error| error.fault();
    let (store, id, me) = (&console.hub.store, form.fields.get("id"), form.viewer.name.as_str());
    let found = approvals::find_open(store, id).await.map_err(failed)?;
    let request = found.and_then(|stored| read(&form.viewer, stored)).ok_or_else(not_waiting)?;
    form.viewer.need(request.kind.permission())?;
    let approve = form.fields.get("answer") == "approve";
    if approve && request.requested_by == me {
        return Err(Fault::new(FOUR_EYES, "you cannot approve your own request").hint("ask another user who has this permission"));
    }
    let is_replay = approve && request.kind == ApprovalKind::Replay;
    let dead_letters = if is_replay { requested_dead_letters(store, &request).await? } else { Vec::new() };
    let decision = if approve { Decision::Approved } else { Decision::Rejected };
    let second = if approve { format!("; approved by {me}") } else { String::new() };
    let reason = format!("{}: {}{second}", request.requested_by, request.reason);
    close(store, &console.hub.keys, id, decision, me, &dead_letters, &reason).await?;
    let lang = form.viewer.lang;
    Ok(match approve {
        true if dead_letters.is_empty() && is_replay => {
            lang.t("这些数据已经处理，申请已办结。", "Nothing was left to replay.").to_owned()
        }
        true if is_replay => replay_message(lang, dead_letters.len()),
        true => lang.t("已批准。", "The request is approved.").to_owned(),
        false if request.requested_by == me => lang.t("申请已撤回。", "The request is withdrawn.").to_owned(),
        false => lang.t("已驳回。", "The request is rejected.").to_owned(),
    })
}

/// Returns the dead letters of a replay request that can still be replayed. Those that came after the request are not part of it.
async fn requested_dead_letters(store: &Store, request: &ApprovalRequest) -> Result<Vec<String>, Fault> {
    let mut ids = replay::replayable(store, &request.filter).await.map_err(|error| error.fault())?;
    let later = joins::dead_letters_after(store, &ids, request.requested_at).await.map_err(|error| error.fault())?;
    ids.retain(|id| !later.contains(id));
    ids.truncate(usize::try_from(request.count).unwrap_or_default());
    Ok(ids)
}

/// Returns the error for a request that is already decided or belongs to another division, without revealing which.
fn not_waiting() -> Fault {
    Fault::new(NOT_FOUND, "no such request is pending, and it may already have been decided")
}

/// Stores the decision on the approval request `id`, writes it to the audit log and starts the replay of `dead_letters`, if
/// any, in one transaction. Fails if the request is already decided. The request stays open if the replay cannot start.
async fn close(
    store: &Store,
    keys: &Keys,
    id: &str,
    decision: Decision,
    by: &str,
    dead_letters: &[String],
    reason: &str,
) -> Result<(), Fault> {
    let failed = |error: db::Error| error.fault();
    let mut tx = store.begin().await.map_err(failed)?;
    // Of two concurrent decisions, only the first succeeds.
    if !approvals::decide(&mut tx, id, decision, by, clock::millis()).await.map_err(failed)? {
        return Err(not_waiting());
    }
    let state = decision.as_str();
    let body = json!({ "decision": format!("request-{state}"), "of": id, "by": by, "reason": redact_numbers(reason) });
    let (event_id, bookdate) = (format!("request {id}"), clock::iso_date(clock::today()));
    let (system, dataset) = (login_log::SYSTEM.to_owned(), "request".to_owned());
    let entry = Entry { kind: ledger::Kind::Decided, event_id, system, bookdate, dataset, body };
    chain::append_shared(&keys.ledger, &mut tx, CHAIN, &[entry]).await.map_err(failed)?;
    if dead_letters.is_empty() {
        return tx.commit().await.map_err(failed);
    }
    let (marked, rest) = replay::request_first(&mut tx, &keys.ledger, dead_letters, reason).await.map_err(failed)?;
    // Someone else has replayed or discarded them since they were counted.
    if marked == 0 {
        return Err(count_changed_error(0));
    }
    tx.commit().await.map_err(failed)?;
    replay::request(store, Arc::clone(&keys.ledger), rest, reason).await.map(drop).map_err(failed)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A crash between the two must not leave a request approved without a replay.
    #[tokio::test]
    async fn approval_and_the_start_of_its_replay_are_atomic() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        let (keys, dead_letters) = (Keys::dry_run(), ["a".to_owned()]);
        let sql = "INSERT INTO console_request (id, kind, filter, letters, reason, asked_by, asked_at, state, decided_by, decided_at) \
                   VALUES ('1', 'replay', '', 1, '', 'li', 0, 'open', '', 0)";
        store.write(sql, &[]).await.unwrap();
        let approve = || close(&store, &keys, "1", Decision::Approved, "wang", &dead_letters, "agreement signed");
        assert_eq!(approve().await.unwrap_err().code, count_changed_error(0).code);
        let sql = "INSERT INTO dead (id, state, stage, subscription, partition_key, event_id, occurrence, system, bookdate, dataset, \
                   code, faults, body, at, note, place) \
                   VALUES ('a', 'parked', 'route', '', 'k', 'e', 'o', 'funeral', '2017-07-03', 'cremation', 'CH-5303', '[]', '', 0, '', 1)";
        store.write(sql, &[]).await.unwrap();
        approve().await.unwrap();
        assert_eq!(store.read("SELECT state FROM dead", &[]).await.unwrap()[0].str(0), "replaying");
        assert_eq!(store.read("SELECT seq FROM ledger WHERE event_id = 'request 1'", &[]).await.unwrap().len(), 1);
        let late = approve().await.unwrap_err();
        assert!(crate::view::chinese_message(Lang::Zh, &late).is_some_and(|text| text.contains("已经批准或驳回")));
    }

    #[tokio::test]
    async fn rejection_is_audited_and_shown_to_the_requester() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        insert_request(&store, "li", ApprovalKind::Replay, &Filter::default(), 150, "agreement signed").await.unwrap();
        let id = store.read("SELECT id FROM console_request", &[]).await.unwrap()[0].text(0);
        close(&store, &Keys::dry_run(), &id, Decision::Rejected, "wang", &[], "li: agreement signed").await.unwrap();
        assert!(store.read("SELECT body FROM ledger", &[]).await.unwrap()[0].str(0).contains("request-refused"));
        let (parts, ()) = axum::http::Request::new(()).into_parts();
        for (name, notices) in [("li", 1), ("wang", 0)] {
            let viewer = Viewer { name: name.to_owned(), division: String::new(), ..Viewer::anonymous(&parts) };
            assert_eq!(rejection_notices(&store, &viewer).await.unwrap().len(), notices, "{name}");
        }
    }

    #[tokio::test]
    async fn double_submission_creates_one_request() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        for by in ["li", "li", "wang"] {
            insert_request(&store, by, ApprovalKind::Replay, &Filter::default(), 150, "agreement signed").await.unwrap();
        }
        assert_eq!(store.read("SELECT id FROM console_request", &[]).await.unwrap().len(), 2);
    }

    /// A county must see its own requests, however many older ones other counties have.
    #[tokio::test]
    async fn lists_a_request_behind_those_of_other_counties() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        let sql = "INSERT INTO console_request (id, filter, letters, reason, asked_by, asked_at, state, decided_by, decided_at) \
                   SELECT value ->> 0, $2, 1, '', 'li', 0, 'open', '', 0 FROM {rows}";
        for (division, count) in [("220102", MAX_PENDING), ("220104", 1)] {
            let filter = serde_json::to_string(&Filter { division: Some(division.to_owned()), ..Filter::default() }).unwrap();
            store.write(sql, &[db::Arg::rows((0..count).map(|one| format!("{division}-{one}"))), filter.into()]).await.unwrap();
        }
        let (parts, ()) = axum::http::Request::new(()).into_parts();
        for (division, listed) in [("220104", 1), ("", MAX_PENDING)] {
            let viewer = Viewer { name: "li".to_owned(), division: division.to_owned(), ..Viewer::anonymous(&parts) };
            assert_eq!(oldest(&store, &viewer).await.unwrap().len(), listed, "{division}");
        }
    }
}
