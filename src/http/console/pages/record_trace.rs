//! The trace page of one record, from the source row to the delivery receipts. It shows each step with its reasons and
//! payload, and which fields went to which receiver.

mod deliveries;
mod fields;

use std::{collections::BTreeSet, sync::Arc};

use axum::{
    extract::{Path, RawQuery, State},
    response::Response,
};
use serde_json::Value;

use super::{
    super::{
        Console,
        access::{DataAccess, divisions, not_found, shown_key},
        error_text,
        form::Fields,
        i18n::{Lang, localized_term},
        names, pickup_status,
        view::{self, Cell, Health, Page, Part, division_name, format_timestamp, show},
        viewer::Viewer,
    },
    decisions,
    payload::{Payload, left_out, load_payloads},
};
use auth::role::Permission;
use db::Store;
use errors::Fault;
use fields::{ComparisonOptions, compare};
use ledger::{
    Kind,
    trace::{self, TraceStep},
};
use model::event::stored_id;

/// The display state of a delivery that its receiver has not fetched yet.
const AWAITING_PICKUP: &str = "lying";

/// The ledger entry kinds that identify a record. A record that the broker dead-lettered before routing has only its dead
/// letter, or that dead letter's discard entry.
const RECORD_KINDS: [Kind; 5] = [Kind::Received, Kind::Rejected, Kind::Parked, Kind::Delivered, Kind::Discarded];

/// Handles `GET /console/records/{event}`: shows every step of a record from its source to the delivery receipts, with values
/// masked unless the user has given a reason.
pub(in super::super) async fn one(
    State(console): State<Arc<Console>>,
    viewer: Viewer,
    Path(event): Path<String>,
    RawQuery(query): RawQuery,
) -> Response {
    let fields = Fields::parse(query.unwrap_or_default().as_bytes());
    show(&viewer, trace_page(&console, &viewer, &event, fields.get("object"), viewer.unmask_reason.as_deref()).await)
}

/// Returns the processing steps and division code of the record event `event`, or `None` if the ID is not a record that the
/// viewer may see. The audit log also has entries for persons, accounts, alerts, requests and authorisations, which belong to
/// other pages with their own permissions.
pub(super) async fn load_visible_trace(
    store: &Store,
    viewer: &Viewer,
    event: &str,
) -> Result<Option<(Vec<TraceStep>, String)>, db::Error> {
    let steps = trace::steps(store, event).await?;
    let is_of_record =
        |step: &TraceStep| step.proof.starts_with("dead ") || RECORD_KINDS.iter().any(|kind| kind.as_str() == step.what);
    if !steps.iter().any(is_of_record) {
        return Ok(None);
    }
    let division = divisions(store, &[event]).await?.remove(event).unwrap_or_default();
    Ok(viewer.sees(&division).then_some((steps, division)))
}

/// Builds the page that traces the record event `event` from source to deliveries. `object` identifies the record across
/// versions, and may be empty. With a `reason`, the access is first written to the audit log and the values are unmasked.
async fn trace_page(console: &Console, viewer: &Viewer, event: &str, object: &str, reason: Option<&str>) -> Result<Page, Fault> {
    let failed = |error: db::Error| error.fault();
    let (lang, store, event) = (viewer.lang, &console.hub.store, stored_id(event));
    let (steps, division) = Box::pin(load_visible_trace(store, viewer, event)).await.map_err(failed)?.ok_or_else(not_found)?;
    let first = steps.first().ok_or_else(not_found)?;
    let payloads = load_payloads(console, event, object, &steps).await.map_err(failed)?;
    if let Some(reason) = reason {
        // Audit the original event of a duplicate too, because only the original is linked to the person's file. Skip this
        // for dead letters, whose content is not trusted.
        let is_good = steps.iter().all(|step| !step.proof.starts_with("dead "));
        let originals = payloads.iter().filter(|_| is_good).filter_map(Payload::stored_event_id);
        let events: BTreeSet<String> = originals.chain([event.to_owned()]).collect();
        let accesses =
            events.iter().map(|about| DataAccess { what: "record", about, system: &first.system, dataset: &first.dataset });
        console.audit_access(viewer, &accesses.collect::<Vec<_>>(), reason).await?;
    }
    let schema = console.hub.registry.latest(&first.dataset.as_str().into());
    let mut page = summary(console, lang, event, &division, &steps);
    let delivered = steps.iter().filter_map(|step| step.detail["delivery"].as_str());
    let unfetched = pickup_status::unfetched(store, delivered).await.map_err(failed)?;
    page = deliveries::add_table(console, lang, page, &steps, &unfetched).await.map_err(failed)?;
    let is_unfetched = |step: &TraceStep| {
        step.what == "delivered" && step.detail["delivery"].as_str().is_some_and(|id| unfetched.contains_key(id))
    };
    let shown = steps.iter().map(|step| step_of(console, lang, step, &payloads, reason.is_some(), is_unfetched(step))).collect();
    page = page.with(Part::Steps { caption: lang.t("流转记录", "Trace").to_owned(), steps: shown });
    page = page.with_some(left_out(lang, &steps).map(|text| Part::Note { look: "", text }));
    let declared = console.declared_names(&first.system, &first.dataset);
    let sent = steps.iter().any(|step| step.what == "delivered");
    page = compare(console, lang, page, schema, &declared, &payloads, ComparisonOptions { plain: reason.is_some(), sent });
    page = super::unmask::offer(viewer, page);
    if viewer.may(Permission::Unmask) {
        for key in persons(&steps) {
            page = page.with(Part::Link {
                text: lang.t("查看服务对象档案", "Open the citizen file").to_owned(),
                href: format!("/console/citizens?key={key}"),
            });
        }
    }
    let form = super::disputes::form(console, lang, event, &first.dataset).filter(|_| sent && viewer.may(Permission::Decide));
    Ok(form.into_iter().fold(page, Page::with))
}

/// Returns the person index keys of all persons named in a record's trace `steps`.
fn persons(steps: &[TraceStep]) -> BTreeSet<String> {
    let keys = steps.iter().flat_map(|step| step.detail["persons"].as_array().into_iter().flatten());
    keys.filter_map(|key| key.as_str().map(str::to_owned)).collect()
}

fn summary(console: &Console, lang: Lang, event: &str, division: &str, steps: &[TraceStep]) -> Page {
    let first = steps.first();
    let subject = steps.iter().find_map(|step| step.detail["subject"].as_str()).map(shown_key).unwrap_or_default();
    let text = |of: fn(&TraceStep) -> &str| first.map(of).unwrap_or_default().to_owned();
    let division_label = if division.is_empty() { "–".to_owned() } else { division_name(division) };
    let system = text(|step| &step.system);
    Page::new(lang.t("数据记录详情", "Record details")).pairs(
        lang.t("概要", "Summary"),
        [
            (lang.t("业务编号", "Source key"), if subject.is_empty() { "–".into() } else { subject.into() }),
            (lang.t("数据集", "Dataset"), console.dataset(lang, &text(|step| &step.dataset)).into()),
            (lang.t("来源系统", "System"), console.origin(lang, &system)),
            (lang.t("行政区划", "Division"), division_label.into()),
            (lang.t("事件", "Event"), Cell::code(event)),
        ],
    )
}

/// Converts one processing step of a record into a timeline entry with its stored payloads. `plain` unmasks the payloads, and
/// `is_unfetched` marks a delivery that the partner has not fetched yet.
fn step_of(console: &Console, lang: Lang, step: &TraceStep, payloads: &[Payload], plain: bool, is_unfetched: bool) -> view::Step {
    let (what, state) = match step.what.strip_prefix("dead letter, ") {
        Some(state) => (format!("{}：{}", lang.t("异常数据", "dead letter"), localized_term(lang, state)), state),
        None if is_unfetched => (localized_term(lang, AWAITING_PICKUP), AWAITING_PICKUP),
        None => (localized_term(lang, &step.what), step.what.as_str()),
    };
    let health = match state {
        "rejected" | "refused" => Health::Bad,
        "parked" | "flagged" | "disputed" | "replaying" | "underway" => Health::Warn,
        "superseded" | "duplicate" | "discarded" | "seen" | AWAITING_PICKUP => Health::Idle,
        _ => Health::Healthy,
    };
    let step_payloads = payloads.iter().filter(|payload| payload.step == step.proof);
    let declared = console.declared_names(&step.system, &step.dataset);
    let bodies = step_payloads.map(|payload| (payload.title(console, lang), payload.text(plain, &declared))).collect();
    view::Step {
        at: format_timestamp(step.at),
        what,
        health,
        lines: lines(console, lang, step),
        proof: console.proof(lang, &step.proof),
        bodies,
        href: String::new(),
    }
}

/// Formats the details of one processing step of a record, one per line: receiving partners and purposes, withdrawals, errors
/// and reasons.
fn lines(console: &Console, lang: Lang, step: &TraceStep) -> Vec<String> {
    let (detail, mut lines) = (&step.detail, Vec::new());
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    for to in detail["to"].as_array().into_iter().flatten() {
        lines.push(format!("→ {} · {}", console.receiver(lang, &text(&to[0])), names::purpose(lang, &text(&to[2]))));
    }
    lines.extend(withdrawals(lang, detail, |slug| console.receiver(lang, slug)));
    let found: Vec<Fault> = serde_json::from_value(detail["faults"].clone()).unwrap_or_default();
    let schema = console.hub.registry.latest(&step.dataset.as_str().into());
    lines.extend(found.iter().map(|fault| error_text::describe_error(lang, schema, fault)));
    let named = |name: &str, value: &str| match name {
        "subscription" => console.receiver(lang, value),
        "purpose" => names::purpose(lang, value),
        "code" => error_text::title(lang, value),
        "stage" | "what" => localized_term(lang, value),
        "decision" => decisions::what(lang, value, detail),
        "by" if step.what == "disputed" => super::disputes::asked_by(console, lang, value),
        "reason" => decisions::reason(lang, value),
        _ => value.to_owned(),
    };
    let shown = [
        ("subscription", "对接单位", "receiver"),
        ("purpose", "用途", "purpose"),
        ("code", "问题", "code"),
        ("stage", "环节", "stage"),
        ("by", "操作人", "by"),
        ("what", "内容", "what"),
        ("decision", "决定", "decision"),
        ("reason", "理由", "reason"),
    ];
    for (name, zh, en) in shown {
        if let Some(value) = detail[name].as_str().filter(|value| !value.is_empty()) {
            lines.push(format!("{}：{}", lang.t(zh, en), named(name, value)));
        }
    }
    let codes = detail["codes"].as_array().into_iter().flatten().filter_map(Value::as_str);
    lines.extend(codes.map(|code| error_text::title(lang, code)));
    lines
}

/// Returns the display lines about withdrawals in a record's trace step `detail`. A withdrawal tells a partner that its
/// agreement no longer covers a record that it received. There is one line per such partner, and one if this delivery is itself
/// a withdrawal. `receiver` maps a partner's slug to its name.
fn withdrawals(lang: Lang, detail: &Value, receiver: impl Fn(&str) -> String) -> Vec<String> {
    let lines = detail["withdrawn"].as_object().into_iter().flat_map(serde_json::Map::keys);
    let lines = lines.map(|slug| format!("{}{}", lang.t("撤回此前推送的数据：", "withdrawn from "), receiver(slug)));
    let notice = lang.t("本条是撤回通知：该记录已不在共享协议范围内", "a withdrawal: the agreement no longer covers the record");
    lines.chain(detail["withdraws"].is_string().then(|| notice.to_owned())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn distinguishes_a_withdrawal_from_a_delivery() {
        let lines = |detail: Value| withdrawals(Lang::En, &detail, str::to_uppercase);
        assert_eq!(lines(serde_json::json!({ "withdrawn": { "finance": "1" } })), ["withdrawn from FINANCE"]);
        assert_eq!(lines(serde_json::json!({ "withdraws": "1" })).len(), 1);
        assert!(lines(serde_json::json!({ "to": [] })).is_empty());
    }
}
