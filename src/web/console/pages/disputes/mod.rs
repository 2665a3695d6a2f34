//! Corrections: a value is disputed, its owner answers, and everyone who had the wrong one gets the right one.

mod claim;

use std::sync::Arc;

use axum::{
    extract::{Path, RawQuery, State},
    response::{IntoResponse, Redirect, Response},
};
use serde_json::{Value, json};

use super::{
    super::{
        Console, NOT_THERE,
        desk::{divisions, not_there},
        form::{Act, Fields, foreign},
        names,
        session::Viewer,
        view::{self, Cell, Form, Input, Page, Part, moment, show},
        words::{Lang, word},
    },
    life::name,
};
use affairs::correction::{
    Books, Claim, What, Who,
    answer::{self, Answer},
    list::{self, Dispute, Filter, Receiver},
    open,
};
use base::{envelope::without_groups, error::Fault, telemetry::log::blank_numbers};
use hub::role::Right;
use store::ledger::line;

pub(super) const MOST: i64 = 1_000;
const UPHOLD: &str = "dispute-uphold";

fn books(console: &Console) -> Books {
    console.hub.disputes()
}

/// Disputes about records of the viewer's divisions, the most urgent first; `open` are all that are not closed.
pub(super) async fn seen(console: &Console, viewer: &Viewer, state: &str) -> Result<Vec<Dispute>, store::Error> {
    let state = Some(state.to_owned()).filter(|state| !state.is_empty());
    list::list(&console.hub.store, &Filter { state, division: viewer.division.clone(), limit: MOST, ..Filter::default() }).await
}

/// `GET /console/disputes`
pub(in super::super) async fn list(State(console): State<Arc<Console>>, viewer: Viewer, RawQuery(query): RawQuery) -> Response {
    let fields = Fields::parse(query.unwrap_or_default().as_bytes());
    let lang = viewer.lang;
    let state = if fields.get("state").is_empty() { "open" } else { "" };
    let page = seen(&console, &viewer, state).await.map(|disputes| {
        let row = |one: &Dispute| {
            let left =
                if matches!(one.state.as_str(), "opened" | "sent") { one.workdays_left().to_string() } else { "–".to_owned() };
            vec![
                Cell::link(field(&console, lang, one), format!("/console/disputes/{}", one.id)),
                console.system(lang, &one.system).into(),
                asked_by(&console, lang, &one.opened_by).into(),
                word(lang, &one.state).into(),
                one.due_on.as_str().into(),
                Cell::number(left).look(if one.is_overdue() { "number bad" } else { "number" }),
            ]
        };
        let heads = lang.t("更正事项|来源系统|申请单位|状态|期限|剩余工作日", "what|system|asked by|state|until|workdays left");
        let none =
            lang.t("没有待办理的更正。在数据记录页面可申请更正。", "None is open. A record's page has the form to ask for one.");
        Page::new(lang.t("数据更正", "Corrections"))
            .table_or(
                lang.t("更正申请（按期限）", "By their last day"),
                &heads.split('|').collect::<Vec<_>>(),
                disputes.iter().map(row).collect(),
                none,
            )
            .cut_at(lang, MOST)
            .with(Part::Link {
                text: lang.t("查看全部（含已办结）", "All of them").to_owned(),
                href: "/console/disputes?state=all".to_owned(),
            })
    });
    show(&viewer, page.map_err(|error| error.fault()))
}

fn field(console: &Console, lang: Lang, one: &Dispute) -> String {
    let schema = console.hub.registry.latest(&one.dataset.as_str().into());
    format!("{} · {}", console.dataset(lang, &one.dataset), name(lang, schema, &one.pointer))
}

pub(super) fn asked_by(console: &Console, lang: Lang, who: &str) -> String {
    if who == Who::Office.as_str() { lang.t("民政部门", "the department").to_owned() } else { console.receiver(lang, who) }
}

async fn find(console: &Console, viewer: &Viewer, id: &str) -> Result<Dispute, Fault> {
    let found = list::find(&console.hub.store, id).await.map_err(|_| not_there())?;
    let event = found.event_id.as_str();
    let divisions = divisions(&console.hub.store, &[event]).await.map_err(|error| error.fault())?;
    if viewer.sees(divisions.get(event).map_or("", String::as_str)) { Ok(found) } else { Err(not_there()) }
}

/// `GET /console/disputes/{id}`
pub(in super::super) async fn one(
    State(console): State<Arc<Console>>,
    viewer: Viewer,
    Path(id): Path<String>,
    RawQuery(query): RawQuery,
) -> Response {
    let known = Fields::parse(query.unwrap_or_default().as_bytes()).some("known").is_some();
    show(&viewer, sheet(&console, &viewer, &id, known, None).await)
}

/// `POST /console/disputes/{id}/unmask`
pub(in super::super) async fn unmask(State(console): State<Arc<Console>>, Path(id): Path<String>, act: Act) -> Response {
    let page = match act.viewer.need(Right::Unmask).and_then(|()| act.fields.reason()) {
        Ok(reason) => sheet(&console, &act.viewer, &id, false, Some(reason)).await,
        Err(fault) => Err(fault),
    };
    show(&act.viewer, page)
}

/// `known`: the viewer has just asked for it once more. In plain where there is a reason.
async fn sheet(console: &Console, viewer: &Viewer, id: &str, known: bool, reason: Option<&str>) -> Result<Page, Fault> {
    let (lang, one) = (viewer.lang, find(console, viewer, id).await?);
    let receivers = list::receivers(&console.hub.store, id).await.map_err(|error| error.fault())?;
    let record = format!("/console/records/{}", one.event_id);
    let again = lang.t(
        "这条记录的该字段已申请过更正，本次提交未另行登记。以下是原申请。",
        "This field of this record was disputed before: nothing new was taken. This is that dispute.",
    );
    let again = known.then(|| Part::Note { look: "bad", text: again.to_owned() });
    let page = Page::new(&field(console, lang, &one)).with_some(again).pairs(
        lang.t("概要", "In short"),
        [
            (lang.t("状态", "State"), word(lang, &one.state).into()),
            (lang.t("结果", "Outcome"), outcome(lang, &one).into()),
            (lang.t("来源系统", "System"), console.system(lang, &one.system).into()),
            (lang.t("申请单位", "Asked by"), asked_by(console, lang, &one.opened_by).into()),
            (lang.t("期限", "Until"), one.due_on.as_str().into()),
            (lang.t("数据记录", "Record"), Cell::link(lang.t("查看", "Look"), record)),
        ],
    );
    let page = claim::shown(console, viewer, &one, reason, page).await?;
    let row = |receiver: &Receiver| {
        let state = match receiver.state.as_str() {
            "received" => lang.t("已收到正确数据", "has the right one"),
            "waived" => lang.t("不再等待", "given up"),
            "sent" => lang.t("已推送", "sent"),
            _ => lang.t("等待更正数据", "waits"),
        };
        vec![
            console.receiver(lang, &receiver.subscription).into(),
            names::purpose(lang, &receiver.purpose).into(),
            state.into(),
            moment(receiver.at).into(),
        ]
    };
    let heads = [lang.t("对接单位", "receiver"), lang.t("用途", "purpose"), lang.t("状态", "state"), lang.t("时间", "at")];
    let none = lang.t("来源单位答复后，这里列出收到过错误数据的单位。", "Known from the answer on.");
    let page = page.table_or(
        lang.t("收到过错误数据的单位", "Who had the wrong value"),
        &heads,
        receivers.iter().map(row).collect(),
        none,
    );
    let waits = viewer.may(Right::Decide) && matches!(one.state.as_str(), "opened" | "sent");
    Ok(page.with_some(waits.then(|| answers(lang, &one))))
}

fn outcome(lang: Lang, one: &Dispute) -> &'static str {
    match one.outcome.as_str() {
        "corrected" => lang.t("已更正", "corrected"),
        "rejected" => lang.t("原值无误", "the value is right"),
        _ if one.promised_at > 0 => lang.t("确有错误，等待来源系统更正", "it is wrong, the corrected record is awaited"),
        _ => "–",
    }
}

/// A choice and one button: of two buttons Enter would press the first, and a reason that was meant to be sealed would be in the ledger.
fn answers(lang: Lang, one: &Dispute) -> Part {
    let options = [
        ("", lang.t("请选择", "choose")),
        ("uphold", lang.t("确有错误，由来源系统更正", "It is wrong: its system corrects it")),
        ("reject", lang.t("原值无误", "It is right")),
    ];
    let options = options.map(|(value, text)| (value.to_owned(), text.to_owned(), value.is_empty())).to_vec();
    let choice = Input::Choice { name: "answer", label: lang.t("答复结论", "Outcome").to_owned(), options };
    let label = lang.t(
        "答复理由（原值无误：告知申请单位；确有错误：记入审计日志）",
        "Why (if it is right, who asked is told; if it is wrong, this goes into the ledger)",
    );
    let inputs = vec![Input::hidden("upheld", if one.promised_at > 0 { "yes" } else { "" }), choice, Input::why(label)];
    Form::post(lang.t("答复", "Answer"), format!("/console/disputes/{}", one.id), inputs, lang.t("提交答复", "Send the answer"))
}

/// A claim and the reason of a rejection speak of the values of a person, and are sealed with the dispute: the ledger is for ever.
fn decided(decision: &str, by: &str, reason: &str) -> Value {
    let reason = if decision == UPHOLD { blank_numbers(reason) } else { String::new() };
    json!({ "decision": decision, "by": by, "reason": reason })
}

/// The officer, for the audit log: the dispute's own rows know of its opening only the office.
fn books_of(console: &Console, act: &Act, decision: &str) -> Result<Books, Fault> {
    Ok(Books { decision: Some(decided(decision, &act.viewer.name, act.fields.reason()?)), ..books(console) })
}

/// `POST /console/disputes/{id}`
pub(in super::super) async fn reply(State(console): State<Arc<Console>>, Path(id): Path<String>, act: Act) -> Response {
    let done = async {
        act.viewer.need(Right::Decide)?;
        let (said, decision) = match act.fields.get("answer") {
            "uphold" => (Answer::Upheld, UPHOLD),
            "reject" => (Answer::Rejected, "dispute-reject"),
            "" => return Err(Fault::new(NOT_THERE, "no answer was chosen")),
            _ => return Err(foreign()),
        };
        let one = find(&console, &act.viewer, &id).await?;
        // Nobody overturns an answer that his page has not shown.
        if said == Answer::Rejected && one.promised_at > 0 && act.fields.get("upheld").is_empty() {
            return Err(Fault::new(store::TAKEN, "it has been upheld meanwhile").hint("open the page again"));
        }
        let books = books_of(&console, &act, decision)?;
        let _turn = console.writing.lock().await;
        answer::answer_seen(&books, &console.hub.agreements, &one, said, &act.viewer.name, act.fields.reason()?).await.map(drop)
    };
    match done.await {
        Ok(()) => Redirect::to(&format!("/console/disputes/{id}")).into_response(),
        Err(fault) => view::fault(&act.viewer, &fault),
    }
}

/// The form that opens one, for a record that was sent to somebody.
pub(super) fn form(console: &Console, lang: Lang, event: &str, dataset: &str) -> Option<Part> {
    let schema = console.hub.registry.latest(&dataset.into())?;
    let fields = schema.fields.iter().filter(|field| field.leaf && !field.pointer.contains('*') && !field.name_zh.is_empty());
    let options = fields.map(|field| (field.pointer.clone(), name(lang, Some(schema), &field.pointer), false)).collect();
    let inputs = vec![
        Input::hidden("event", event),
        Input::Choice { name: "field", label: lang.t("有误的字段", "Which field is wrong").to_owned(), options },
        Input::line("proposed", lang.t("正确的值（如已知）", "What it should be, if that is known"), ""),
        Input::why(lang.t("申请理由（加密保存）", "What is wrong (kept sealed)")),
    ];
    Some(Form::post(lang.t("申请更正", "Ask for a correction"), "/console/disputes".to_owned(), inputs, lang.t("提交", "Send")))
}

/// `POST /console/disputes`
pub(in super::super) async fn begin(State(console): State<Arc<Console>>, act: Act) -> Response {
    match begun(&console, &act).await {
        Ok(page) => Redirect::to(&page).into_response(),
        Err(fault) => view::fault(&act.viewer, &fault),
    }
}

/// The page of the dispute.
async fn begun(console: &Console, act: &Act) -> Result<String, Fault> {
    act.viewer.need(Right::Decide)?;
    let event = act.fields.get("event");
    let failed = |error: store::Error| error.fault();
    let seen = divisions(&console.hub.store, &[event]).await.map_err(failed)?;
    if !act.viewer.sees(seen.get(event).map_or("", String::as_str)) {
        return Err(not_there());
    }
    let received = line::received(&console.hub.store, [event]).await.map_err(failed)?;
    let last = received.last().ok_or_else(not_there)?;
    let body = last.said();
    let schema = console.hub.registry.latest(&last.dataset.as_str().into()).ok_or_else(not_there)?;
    let what = What::Record {
        source: format!("/systems/{}", last.system),
        dataschema: schema.id(),
        subject: without_groups(body["subject"].as_str().unwrap_or_default()),
        event: Some(event.to_owned()),
    };
    let proposed = act.fields.some("proposed").map(Value::String);
    let claim = Claim { pointer: act.fields.get("field").to_owned(), problem: act.fields.reason()?.to_owned(), proposed };
    let days = console.hub.config.exchange.dispute_workdays;
    let books = books_of(console, act, "dispute-open")?;
    let _turn = console.writing.lock().await;
    let opened = open::open(&books, &console.hub.agreements, &Who::Office, &what, &claim, days).await?;
    if !opened.fresh {
        return Ok(format!("/console/disputes/{}?known=1", opened.id));
    }
    Ok(format!("/console/disputes/{}", opened.id))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_sealed_with_a_dispute_is_not_in_the_ledger() {
        for decision in ["dispute-open", "dispute-reject"] {
            assert_eq!(decided(decision, "li", "姓名应为王芳"), json!({ "decision": decision, "by": "li", "reason": "" }));
        }
        assert_eq!(decided(UPHOLD, "li", "已核对档案")["reason"], "已核对档案");
    }
}
