//! The data correction pages. A value is disputed, the owning system answers, and every receiver of the wrong value gets the
//! corrected one.

mod actions;
mod claim;

use std::sync::Arc;

use axum::{
    extract::{Path, RawQuery, State},
    response::Response,
};

pub(super) use actions::{begin, form, reply};

use super::super::{
    Console,
    access::{divisions, not_found},
    form::Fields,
    i18n::{Lang, localized_term},
    names, pickup_status,
    record_fields::field_name,
    view::{Cell, Form, Health, Input, Page, Part, format_timestamp, show},
    viewer::Viewer,
};
use auth::role::Permission;
use disputes::{
    Disputant, DisputeStore,
    list::{self, Dispute, Filter, Receiver},
};
use errors::Fault;

pub(super) const MAX_DISPUTES: i64 = 1_000;

fn dispute_store(console: &Console) -> DisputeStore {
    console.hub.disputes()
}

/// Lists up to `MAX_DISPUTES` disputes (correction requests) about records in the viewer's division, earliest deadline first.
/// The state `open` selects all that are not closed, and an empty state selects all.
pub(super) async fn list_visible(console: &Console, viewer: &Viewer, state: &str) -> Result<Vec<Dispute>, db::Error> {
    let state = Some(state.to_owned()).filter(|state| !state.is_empty());
    list::list(&console.hub.store, &Filter { state, division: viewer.division.clone(), limit: MAX_DISPUTES, ..Filter::default() })
        .await
}

/// Handles `GET /console/disputes`: lists the open disputes (correction requests) about records in the viewer's division. Any
/// `state` parameter also includes the closed disputes.
pub(in super::super) async fn list(State(console): State<Arc<Console>>, viewer: Viewer, RawQuery(query): RawQuery) -> Response {
    let fields = Fields::parse(query.unwrap_or_default().as_bytes());
    let lang = viewer.lang;
    let state = if fields.get("state").is_empty() { "open" } else { "" };
    let page = list_visible(&console, &viewer, state).await.map(|disputes| {
        let row = |(one, left): (&Dispute, i64)| {
            let left = if matches!(one.state.as_str(), "opened" | "sent") { left.to_string() } else { "–".to_owned() };
            vec![
                Cell::link(field(&console, lang, one), format!("/console/disputes/{}", one.id)),
                console.system(lang, &one.system).into(),
                asked_by(&console, lang, &one.opened_by).into(),
                localized_term(lang, &one.state).into(),
                one.due_on.as_str().into(),
                Cell::number(left).with_style(if one.is_overdue() { "number bad" } else { "number" }),
            ]
        };
        let heads = lang.t("更正事项|来源系统|申请单位|状态|期限|剩余工作日", "what|system|asked by|state|until|workdays left");
        let none = lang.t(
            "没有待办理的更正。在数据记录页面可申请更正。",
            "There are no open corrections. Request one from a record's page.",
        );
        Page::new(lang.t("数据更正", "Corrections"))
            .table_or(
                lang.t("更正申请（按期限）", "Correction requests by due date"),
                &heads.split('|').collect::<Vec<_>>(),
                disputes.iter().zip(list::workdays_left(&disputes)).map(row).collect(),
                none,
            )
            .note_limit_at(lang, MAX_DISPUTES)
            .with(Part::Link {
                text: lang.t("查看全部（含已办结）", "Show all, including closed ones").to_owned(),
                href: "/console/disputes?state=all".to_owned(),
            })
    });
    show(&viewer, page.map_err(|error| error.fault()))
}

fn field(console: &Console, lang: Lang, one: &Dispute) -> String {
    let schema = console.hub.registry.latest(&one.dataset.as_str().into());
    format!("{} · {}", console.dataset(lang, &one.dataset), field_name(lang, schema, &one.pointer))
}

pub(super) fn asked_by(console: &Console, lang: Lang, who: &str) -> String {
    if who == Disputant::Office.as_str() {
        lang.t("民政部门", "the department").to_owned()
    } else {
        console.receiver(lang, who)
    }
}

async fn find(console: &Console, viewer: &Viewer, id: &str) -> Result<Dispute, Fault> {
    let found = list::find(&console.hub.store, id).await.map_err(|_| not_found())?;
    let event = found.event_id.as_str();
    let divisions = divisions(&console.hub.store, &[event]).await.map_err(|error| error.fault())?;
    if viewer.sees(divisions.get(event).map_or("", String::as_str)) { Ok(found) } else { Err(not_found()) }
}

/// Handles `GET /console/disputes/{id}`: shows a dispute about a record's field, with the problem description and the proposed
/// value masked.
pub(in super::super) async fn one(
    State(console): State<Arc<Console>>,
    viewer: Viewer,
    Path(id): Path<String>,
    RawQuery(query): RawQuery,
) -> Response {
    let is_duplicate = Fields::parse(query.unwrap_or_default().as_bytes()).non_empty("known").is_some();
    show(&viewer, detail_page(&console, &viewer, &id, is_duplicate, viewer.unmask_reason.as_deref()).await)
}

/// Builds a dispute's page, unmasked if there is a `reason`. `is_duplicate` adds a notice that the viewer just submitted a
/// duplicate of this dispute.
async fn detail_page(
    console: &Console,
    viewer: &Viewer,
    id: &str,
    is_duplicate: bool,
    reason: Option<&str>,
) -> Result<Page, Fault> {
    let (lang, dispute) = (viewer.lang, find(console, viewer, id).await?);
    let receivers = list::receivers(&console.hub.store, id).await.map_err(|error| error.fault())?;
    let record = format!("/console/records/{}", dispute.event_id);
    let duplicate_note = lang.t(
        "这条记录的该字段已申请过更正，本次提交未另行登记。以下是原申请。",
        "This field of this record is already disputed, so no new request was recorded. This is the existing dispute.",
    );
    let duplicate_note = is_duplicate.then(|| Part::Note { look: "bad", text: duplicate_note.to_owned() });
    let page = Page::new(&field(console, lang, &dispute)).with_some(duplicate_note).pairs(
        lang.t("概要", "Summary"),
        [
            (lang.t("状态", "State"), localized_term(lang, &dispute.state).into()),
            (lang.t("结果", "Outcome"), outcome(lang, &dispute).into()),
            (lang.t("来源系统", "System"), console.system(lang, &dispute.system).into()),
            (lang.t("申请单位", "Requested by"), asked_by(console, lang, &dispute.opened_by).into()),
            (lang.t("申请人", "Opened by"), Cell::officer(&dispute.officer)),
            (lang.t("答复人", "Answered by"), answered_by(lang, &dispute)),
            (lang.t("期限", "Until"), dispute.due_on.as_str().into()),
            (lang.t("数据记录", "Record"), Cell::link(lang.t("查看", "Look"), record)),
        ],
    );
    let unfetched = pickup_status::unfetched(&console.hub.store, receivers.iter().map(|one| one.delivery_id.as_str())).await;
    let unfetched = unfetched.map_err(|error| error.fault())?;
    let count = unfetched.len();
    let text = lang
        .pick(format!("{count} 个单位尚未领取更正后的数据。"), format!("{count} receivers have not fetched the correction yet."));
    let page = if count > 0 { page.note("warn", text) } else { page };
    let page = claim::add_claim(console, viewer, &dispute, reason, page).await?;
    let row = |receiver: &Receiver| {
        let state = match receiver.state.as_str() {
            "waived" => Cell::tag(lang.t("不再等待", "waived"), Health::Idle),
            _ if unfetched.contains_key(&receiver.delivery_id) => Cell::tag(lang.t("待领取", "not fetched yet"), Health::Warn),
            "received" if receiver.kind == "withdrawal" => {
                Cell::tag(lang.t("已收到撤回通知", "has the withdrawal"), Health::Healthy)
            }
            "received" => Cell::tag(lang.t("已收到更正数据", "has the correction"), Health::Healthy),
            _ => Cell::tag(lang.t("等待推送", "queued"), Health::Warn),
        };
        vec![
            console.receiver(lang, &receiver.subscription).into(),
            names::purpose(lang, &receiver.purpose).into(),
            state,
            format_timestamp(receiver.at).into(),
        ]
    };
    let heads = [lang.t("对接单位", "receiver"), lang.t("用途", "purpose"), lang.t("状态", "state"), lang.t("时间", "at")];
    let none = lang.t("来源单位答复后，这里列出收到过错误数据的单位。", "Listed once the owner has answered.");
    let page = page.table_or(
        lang.t("收到过错误数据的单位", "Receivers of the wrong value"),
        &heads,
        receivers.iter().map(row).collect(),
        none,
    );
    let can_answer = viewer.may(Permission::Decide) && matches!(dispute.state.as_str(), "opened" | "sent");
    if can_answer && dispute.officer == viewer.name {
        return Ok(page
            .note("", lang.t("这是您提出的申请，须由其他人答复。", "You opened this dispute, so someone else must answer it.")));
    }
    Ok(page.with_some(can_answer.then(|| answer_form(lang, &dispute))))
}

fn answered_by(lang: Lang, dispute: &Dispute) -> Cell {
    if dispute.answered_by == "record" {
        lang.t("来源系统更正了记录", "the source's corrected record").into()
    } else {
        Cell::officer(&dispute.answered_by)
    }
}

fn outcome(lang: Lang, one: &Dispute) -> &'static str {
    match one.outcome.as_str() {
        "corrected" => lang.t("已更正", "corrected"),
        "rejected" => lang.t("原值无误", "the value is correct"),
        _ if one.newer_record == NOT_AS_PROPOSED => lang.t("新值与建议的值不同，待确认", "the new value is not the proposed one"),
        _ if one.promised_at > 0 => lang.t("确有错误，等待来源系统更正", "it is wrong, the corrected record is awaited"),
        _ => "–",
    }
}

/// The value of [`Dispute::newer_record`] if the source has sent another value than the proposed one.
const NOT_AS_PROPOSED: &str = "not-as-proposed";

/// Returns whether upholding a dispute accepts a newer record as its correction, although the hub could not tell that it is one.
fn needs_confirmation(dispute: &Dispute) -> bool {
    matches!(dispute.newer_record.as_str(), "unknown" | NOT_AS_PROPOSED)
}

/// Builds the form with which an officer upholds or rejects a dispute. It has a drop-down and one button, because with two
/// buttons Enter would always uphold. A rejection reason, which must be encrypted, would then be written to the audit log.
fn answer_form(lang: Lang, one: &Dispute) -> Part {
    let has_newer = needs_confirmation(one);
    let upholds = match has_newer {
        true => {
            lang.t("确有错误，来源系统此后发来的值是正确的", "It was wrong, and the newer record from its system corrects it")
        }
        false => lang.t("确有错误，由来源系统更正", "It is wrong, and its system will correct it"),
    };
    let options = [("", lang.t("请选择", "choose")), ("uphold", upholds), ("reject", lang.t("原值无误", "It is correct"))];
    let options = options.map(|(value, text)| (value.to_owned(), text.to_owned(), value.is_empty())).to_vec();
    let choice = Input::Choice { name: "answer", label: lang.t("答复结论", "Outcome").to_owned(), options };
    let label = lang.t(
        "答复理由（原值无误：告知申请单位；确有错误：记入审计日志）",
        "Reason (sent to the requester if the value is correct, or written to the audit log if it is wrong)",
    );
    let shown = |name, is_so: bool| Input::hidden(name, if is_so { "yes" } else { "" });
    let inputs = vec![shown("upheld", one.promised_at > 0), shown("newer", has_newer), choice, Input::reason_with_label(label)];
    Form::post(lang.t("答复", "Answer"), format!("/console/disputes/{}", one.id), inputs, lang.t("提交答复", "Send the answer"))
}
