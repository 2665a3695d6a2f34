//! The dead letter pages: failures grouped by kind, and their replay.

use std::{collections::BTreeMap, sync::Arc};

use axum::{
    extract::{RawQuery, State},
    response::Response,
};

use super::{
    super::{
        Console, FORBIDDEN,
        access::shown_key,
        error_text,
        form::{Fields, SubmittedForm},
        health,
        i18n::{Lang, localized_term},
        view::{self, Cell, Form, Health, Input, Page, format_timestamp, show, thousands},
        viewer::Viewer,
    },
    approvals::{self, ApprovalKind},
    bulk_unmask,
    failure_group::{
        FIELDS, MAX_DEAD_LETTERS, answer, count_changed_error, filter, replay_message, replayable_as_shown, request_message,
    },
};
use auth::role::Permission;
use dead_letters::{Filter, Group, Selection, replay};
use errors::Fault;
use ledger::{actor::Actor, line};
use telemetry::log::redact_numbers;

/// Maximum number of dead letters that one person may replay without a second approver.
const FOUR_EYES_ABOVE: i64 = 100;
const MAX_GROUPS: i64 = 200;

pub(super) fn group_url(group: &Group, division: Option<&str>) -> String {
    let values = [&group.state, &group.system, &group.stage, &group.subscription, &group.dataset, &group.code];
    let mut query = url::form_urlencoded::Serializer::new(String::new());
    query.extend_pairs(FIELDS.into_iter().zip(values.into_iter().map(String::as_str).chain(division)));
    format!("/console/failures/group?{}", query.finish())
}

/// Handles `GET /console/failures`: lists the dead letters in groups by error code, source system or partner, dataset, stage
/// and state, together with pending approval requests.
pub(in super::super) async fn groups(State(console): State<Arc<Console>>, viewer: Viewer, RawQuery(query): RawQuery) -> Response {
    let fields = Fields::parse(query.unwrap_or_default().as_bytes());
    show(&viewer, groups_page(&console, &viewer, &fields).await)
}

async fn groups_page(console: &Console, viewer: &Viewer, fields: &Fields) -> Result<Page, Fault> {
    let (lang, filter) = (viewer.lang, filter(viewer, fields)?);
    let division = filter.division.as_deref();
    let groups = dead_letters::groups(&console.hub.store, division.unwrap_or_default(), MAX_GROUPS)
        .await
        .map_err(|error| error.fault())?;
    let is_truncated = i64::try_from(groups.len()) == Ok(MAX_GROUPS);
    let row = |group: &Group| {
        let owner = match group.subscription.is_empty() {
            true => console.system(lang, &group.system),
            false => console.receiver(lang, &group.subscription),
        };
        vec![
            Cell::link(error_text::title(lang, &group.code), group_url(group, division)),
            owner.into(),
            console.content(lang, &group.system, &group.dataset).into(),
            localized_term(lang, &group.stage).into(),
            state_tag(lang, &group.state),
            Cell::count(group.letters),
            format_timestamp(group.first).into(),
            error_text::advice(lang, &group.code).into(),
            Cell::link(group.code.as_str(), group_url(group, division)).with_style("code"),
        ]
    };
    let heads = lang.t(
        "问题|来源或对接单位|数据|环节|状态|数量|最早|由谁处理、怎样处理|代码",
        "what|whose|dataset|stage|state|dead letters|first|who must act|code",
    );
    let heads: Vec<&str> = heads.split('|').collect();
    let mut page = Page::new(lang.t("交换异常", "Failures"));
    if let Some(digits) = division {
        page = page.note("", view::division_name(digits));
    }
    if let Some(stage) = &filter.stage {
        page = page.note("", format!("{}{}", lang.t("仅显示环节：", "Showing only the stage "), localized_term(lang, stage)));
    }
    if let Some(slug) = filter.system.as_ref().or(filter.subscription.as_ref()) {
        page = page.note("", format!("{}{}", lang.t("仅显示：", "Showing only "), console.origin(lang, slug).text));
    }
    page = approvals::waiting(console, viewer, page).await?;
    // Count separately from the groups: a small group may be cut off the list, and stopping affects all divisions.
    let remaining =
        dead_letters::count(&console.hub.store, &Filter::default(), Selection::Replaying).await.map_err(|error| error.fault())?;
    if remaining > 0 && viewer.may(Permission::Replay) && viewer.division.is_empty() {
        let caption = match lang {
            Lang::Zh => format!("正在重新推送，还有 {} 条", thousands(remaining)),
            Lang::En => format!("A replay is running, with {} dead letters left", thousands(remaining)),
        };
        page =
            page.with(Form::post(&caption, "/console/failures/stop".to_owned(), Vec::new(), lang.t("停止重新推送", "Stop it")));
    }
    let none = lang.t("没有异常数据。", "There are no dead letters.");
    let rows = groups.iter().filter(|group| is_listed(group, &filter)).map(row).collect();
    Ok(page.table_or(lang.t("按种类", "By kind"), &heads, rows, none).note_limit_if(lang, is_truncated))
}

/// Returns whether a group of dead letters has the stage, system and receiver that `filter` selects, if it selects any.
fn is_listed(group: &Group, filter: &Filter) -> bool {
    let is = |wanted: &Option<String>, value: &str| wanted.as_ref().is_none_or(|wanted| wanted == value);
    is(&filter.stage, &group.stage) && is(&filter.system, &group.system) && is(&filter.subscription, &group.subscription)
}

/// Handles `GET /console/failures/group?…`: lists the dead letters of one group, with the replay form.
pub(in super::super) async fn group(State(console): State<Arc<Console>>, viewer: Viewer, RawQuery(query): RawQuery) -> Response {
    let fields = Fields::parse(query.unwrap_or_default().as_bytes());
    show(&viewer, group_page(&console, &viewer, &fields).await)
}

async fn group_page(console: &Console, viewer: &Viewer, fields: &Fields) -> Result<Page, Fault> {
    let (lang, filter, store) = (viewer.lang, filter(viewer, fields)?, &console.hub.store);
    let dead_letters = dead_letters::list(store, &filter).await.map_err(|error| error.fault())?;
    let replayable = dead_letters::count(store, &filter, Selection::Replayable).await.map_err(|error| error.fault())?;
    let mut page = description(console, lang, &filter);
    let hidden = || FIELDS.into_iter().map(|name| Input::hidden(name, fields.get(name))).collect::<Vec<Input>>();
    if replayable > 0 && viewer.may(Permission::Replay) {
        let mut inputs = hidden();
        inputs.extend([Input::hidden("count", replayable.to_string()), Input::reason(lang)]);
        let button = lang.pick(format!("重新推送这 {replayable} 条"), format!("Replay these {replayable}"));
        let caption = match replayable > FOUR_EYES_ABOVE {
            true => lang.t("重新推送（超过 100 条须由另一人批准）", "Replay (more than 100: a second person must approve)"),
            false => lang.t("重新推送", "Replay"),
        };
        page = page.with(Form::post(caption, "/console/failures/replay".to_owned(), inputs, &button));
    }
    if viewer.may(Permission::Unmask) && !dead_letters.is_empty() {
        page = page.with(bulk_unmask::form(console, lang, &filter, hidden()).await?);
    }
    let events: Vec<&str> = dead_letters.iter().map(|dead_letter| dead_letter.event_id.as_str()).collect();
    let received = line::received(store, &events).await.map_err(|error| error.fault())?;
    let key_of = |row: &line::LedgerRow| Some((row.event_id.clone(), shown_key(row.body_json()["subject"].as_str()?)));
    let keys: BTreeMap<String, String> = received.iter().filter_map(key_of).collect();
    let row = |dead_letter: &dead_letters::Summary| {
        let found: Vec<Fault> = serde_json::from_value(dead_letter.faults.clone()).unwrap_or_default();
        let schema = console.hub.registry.latest(&dead_letter.dataset.as_str().into());
        let faults = found.iter().map(|fault| error_text::describe_error(lang, schema, fault)).collect::<Vec<_>>().join("；");
        let key = keys.get(&dead_letter.event_id).map_or_else(|| lang.t("查看", &dead_letter.id), String::as_str);
        vec![
            Cell::link(key, format!("/console/records/{}", dead_letter.event_id)),
            state_tag(lang, &dead_letter.state),
            format_timestamp(dead_letter.at).into(),
            faults.into(),
        ]
    };
    let (caption, heads) = (
        lang.t("异常数据（最早的在前）", "Dead letters, oldest first"),
        lang.t("业务编号|状态|时间|原因", "key|state|at|errors"),
    );
    Ok(page.list(caption, heads, dead_letters.iter().map(row), "").note_limit_at(lang, MAX_DEAD_LETTERS))
}

fn state_tag(lang: Lang, state: &str) -> Cell {
    let health = match state {
        "rejected" => Health::Bad,
        "parked" => Health::Warn,
        _ => Health::Idle,
    };
    Cell::tag(localized_term(lang, state), health)
}

/// Begins the page of a group of dead letters: what went wrong, with whose data, and what to do.
fn description(console: &Console, lang: Lang, filter: &Filter) -> Page {
    let [code, system, dataset, receiver] =
        [&filter.code, &filter.system, &filter.dataset, &filter.subscription].map(|value| value.as_deref().unwrap_or_default());
    if code.is_empty() {
        return Page::new(lang.t("同类异常数据", "Failures of one kind"));
    }
    let mut page = Page::new(&error_text::title(lang, code)).note("", error_text::advice(lang, code));
    // A record without any receiver is dead-lettered with this code.
    if code == "CH-5303" {
        for partner in console.hub.agreements.partners() {
            for agreement in health::lapsed_agreements(partner).filter(|agreement| agreement.dataset == dataset) {
                let (name, day) = (console.receiver(lang, &partner.slug), model::clock::iso_date(agreement.valid_to));
                page = page.note(
                    "warn",
                    lang.pick(
                        format!("与{name}的共享协议已于 {day} 到期。"),
                        format!("The agreement with {name} expired on {day}."),
                    ),
                );
            }
        }
    }
    page.pairs(
        lang.t("概要", "Summary"),
        [
            (lang.t("来源系统", "System"), console.origin(lang, system)),
            (lang.t("数据", "Dataset"), console.content(lang, system, dataset).into()),
            (lang.t("对接单位", "Receiver"), if receiver.is_empty() { "–".into() } else { console.origin(lang, receiver) }),
            (lang.t("代码", "Code"), code.into()),
        ],
    )
}

/// Handles `POST /console/failures/replay`: replays a group of dead letters. If there are more than `FOUR_EYES_ABOVE`, files a
/// request for a second person's approval instead.
pub(in super::super) async fn replay(State(console): State<Arc<Console>>, form: SubmittedForm) -> Response {
    answer(&form.viewer, request_replay(&console, &form).await)
}

async fn request_replay(console: &Console, form: &SubmittedForm) -> Result<String, Fault> {
    form.viewer.need(Permission::Replay)?;
    let reason = redact_numbers(form.fields.reason()?);
    let filter = filter(&form.viewer, &form.fields)?;
    let count: i64 = form.fields.get("count").parse().unwrap_or_default();
    let dead_letters = replayable_as_shown(console, &filter, count).await?;
    if count > FOUR_EYES_ABOVE {
        approvals::create_request(console, &form.viewer, ApprovalKind::Replay, &filter, count, &reason).await?;
        return Ok(request_message(form.viewer.lang));
    }
    send(console, &dead_letters, &format!("{}: {reason}", form.viewer.name)).await?;
    Ok(replay_message(form.viewer.lang, dead_letters.len()))
}

async fn send(console: &Console, dead_letters: &[String], reason: &str) -> Result<(), Fault> {
    let key = Arc::clone(&console.hub.keys.ledger);
    // Someone else may have replayed or discarded the dead letters since they were counted.
    if replay::request(&console.hub.store, key, dead_letters, reason).await.map_err(|error| error.fault())? == 0 {
        return Err(count_changed_error(0));
    }
    Ok(())
}

/// Handles `POST /console/failures/stop`: stops all running dead letter replays. It needs a province-wide operator.
pub(in super::super) async fn stop(State(console): State<Arc<Console>>, form: SubmittedForm) -> Response {
    let result = async {
        form.viewer.need(Permission::Replay)?;
        // This stops the replays of all divisions, so it needs a province-wide account.
        if !form.viewer.division.is_empty() {
            return Err(Fault::new(FORBIDDEN, "only a province-wide operator can stop replays"));
        }
        let by = Actor::new(&form.viewer.name, &console.hub.keys);
        replay::stop(&console.hub.store, by).await.map_err(|error| error.fault())?;
        Ok(form.viewer.lang.t("已停止重新推送。", "The replay is stopped.").to_owned())
    };
    answer(&form.viewer, result.await)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A partition's link must not list the failures of sources and receivers.
    #[test]
    fn stage_parameter_filters_the_groups() {
        let viewer = Viewer::anonymous(&axum::http::Request::new(()).into_parts().0);
        let [state, system, stage, subscription, dataset, code] = ["parked", "", "deliver", "", "", ""].map(str::to_owned);
        let group = Group { state, system, stage, subscription, dataset, code, letters: 1, first: 0, last: 0 };
        let listed = |query: &str| is_listed(&group, &filter(&viewer, &Fields::parse(query.as_bytes())).unwrap());
        assert_eq!(["", "stage=deliver", "stage=route"].map(listed), [true, true, false]);
    }
}
