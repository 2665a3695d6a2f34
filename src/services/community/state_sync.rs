//! Updates a matter's state from what others report: the platforms on which the citizen applied, and the case that the
//! application became.

use std::{collections::BTreeMap, sync::LazyLock};

use serde::Deserialize;
use serde_json::json;

use super::{
    deadlines,
    matter::Matter,
    request::{self, PlatformRequest},
};
use model::cases::{self, TransitionVerdict};
use settings::keys::Keys;

/// Returns whether one or more allowed transitions of the service request state machine lead from the state `from` to `to`.
/// Handing a dispatched request back (`DISPATCHED` to `ACCEPTED`) does not count.
fn is_forward_transition(from: &str, to: &str) -> bool {
    let verdict = cases::machines().get("service").map(|machine| machine.classify(from, to));
    matches!(verdict, Some(TransitionVerdict::Legal(_) | TransitionVerdict::Skipped(_)))
        && (from, to) != ("DISPATCHED", "ACCEPTED")
}

pub(super) fn is_given_up(status: &str) -> bool {
    matches!(status, "NOT_ACCEPTED" | "WITHDRAWN")
}

/// Returns whether all citizen-facing platforms of the service request have reported it as withdrawn or not accepted. An
/// officer's ending does not count, because the platforms may not know of it yet.
pub(super) fn was_given_up(matter: &Matter) -> bool {
    matter.course.iter().any(|step| is_given_up(&step.state) && step.act == "follow")
}

/// Returns whether the request's current status is the last one that its citizen-facing platform reported. A deletion changes
/// the status without such a report.
fn is_reported_status(request: &PlatformRequest) -> bool {
    request::parse_status_log(&request.status_log).last().is_some_and(|(status, _)| status == request.status)
}

/// Returns whether the state is `PROCESSING` or `SUSPENDED`, between which the deadline clock stops and resumes.
fn is_work(state: &str) -> bool {
    matches!(state, "PROCESSING" | "SUSPENDED")
}

/// Returns whether the service request's history has a `PROCESSING` or `SUSPENDED` step, reported by a platform or source
/// system, that is later than `at`. Reports may be replayed, and no suspension may count twice.
fn has_later_work_step(matter: &Matter, at: i64) -> bool {
    matter.course.iter().any(|step| step.act == "follow" && is_work(&step.state) && step.at > at)
}

/// Updates a service request's state from one version of a platform request, which the platform `by` reported. `others` are all
/// the platform requests linked to the service request.
pub(super) fn apply_request_version(matter: &mut Matter, request: &PlatformRequest, others: &[&PlatformRequest], by: &str) {
    // Another platform may have reported the same suspension, or a later one.
    if request.is_superseded && has_later_work_step(matter, request.reported_at) {
        return;
    }
    if takes_back_completion(matter, request, others, by) {
        matter.reopen(by, request.reported_at);
    }
    apply_platform_status(matter, request, others, by);
}

/// Returns whether the platform `by` retracts its completion of a service request by now reporting it as accepted, processing
/// or suspended. It must be the only party that reported completion. Ignoring the retraction would leave the work to no
/// department.
///
/// Returns `false` after a citizen's score or the deadline, because the report may be rework, which must not erase the score or
/// make timely work late. `DISPATCHED` does not count, because it may be an echo of the hub's own status.
fn takes_back_completion(matter: &Matter, request: &PlatformRequest, others: &[&PlatformRequest], by: &str) -> bool {
    let is_pending = is_work(&request.status) || request.status == "ACCEPTED";
    let is_unscored = matter.state == "COMPLETED" && matter.score == 0;
    if !is_pending || !is_unscored || matter.is_begun() || !matter.is_ended_by("COMPLETED", by) {
        return false;
    }
    let in_time =
        request.reported_at > matter.ended_at && deadlines::day(request.reported_at) <= deadlines::day_of(&matter.due_on);
    in_time && !others.iter().any(|one| matches!(one.status.as_str(), "COMPLETED" | "EVALUATED"))
}

/// Prepares a rejected service request to be completed after all, for example after an objection, by clearing its end time and
/// any default score. Does so, and returns `true`, only if `to` is `COMPLETED`, `at` is after the rejection, and `by` is the
/// platform or system that rejected it.
///
/// Another platform's `COMPLETED` only closes its own request, because some platforms use one status for both outcomes.
fn overturn(matter: &mut Matter, by: &str, to: &str, at: i64) -> bool {
    if to != "COMPLETED" || !matter.is_ended_by("REJECTED", by) || at <= matter.ended_at {
        return false;
    }
    matter.ended_at = 0;
    if matter.auto == 1 {
        (matter.score, matter.auto) = (0, 0);
    }
    true
}

/// Applies to an open service request a status from the platform `by` for which the state machine has no transition, such as a
/// late withdrawal or a request for more documents. Ignoring it would make an office overdue on work that it need not do, or
/// stop the deadline clock forever.
fn apply_irregular_status(matter: &mut Matter, request: &PlatformRequest, others: &[&PlatformRequest], by: &str) {
    let (to, at) = (request.status.as_str(), request.reported_at);
    let mut rest = others.iter().filter(|one| one.object_id != request.object_id).map(|one| one.status.as_str());
    if matter.is_begun() {
        // The citizen may withdraw at any time. A deletion does not cancel work, and a case reports its own end.
        if to == "WITHDRAWN" && is_reported_status(request) && matter.worker == "department" {
            matter.enter("follow", to, by, at, String::new());
        }
    } else if is_given_up(to) {
        matter.enter("follow", to, by, at, String::new());
    } else if to == "SUPPLEMENT" {
        // As with a suspension, a request for more documents after the deadline does not undo the delay.
        let in_time =
            matter.state == "SUSPENDED" && matter.escalated_at == 0 || deadlines::day(at) <= deadlines::day_of(&matter.due_on);
        if at >= matter.accepted_at && in_time && rest.all(|one| is_given_up(one) || matches!(one, "SUBMITTED" | "SUPPLEMENT")) {
            matter.send_back(by, at);
        }
    } else if matches!(to, "ACCEPTED" | "DISPATCHED")
        && matter.state == "SUSPENDED"
        && at > matter.suspended_at
        && rest.all(|one| one != "SUSPENDED")
    {
        matter.enter("follow", "PROCESSING", by, at, String::new());
    }
}

/// Updates a service request's state and score from the status that the platform `by` reports in `request`. `others` are all
/// its platform requests. `PROCESSING`, `SUSPENDED`, `COMPLETED` and `REJECTED` are ignored once the department or a source
/// system case has reported progress.
fn apply_platform_status(matter: &mut Matter, request: &PlatformRequest, others: &[&PlatformRequest], by: &str) {
    let to = request.status.as_str();
    let work = matches!(to, "PROCESSING" | "SUSPENDED" | "COMPLETED" | "REJECTED");
    // If one platform declines or the citizen withdraws there, another platform may still have accepted.
    if is_given_up(to) && !others.iter().all(|one| is_given_up(&one.status)) || work && matter.is_begun() {
        return;
    }
    // A score given in time but reported late replaces the default score of 5.
    let in_time = request.reported_at <= matter.ended_at + deadlines::EVALUATION_DAYS * model::clock::DAY_MS;
    if to == "EVALUATED" && matter.auto == 1 && request.score > 0 && in_time {
        (matter.score, matter.auto) = (request.score, 0);
        matter.record_step("follow", by, request.reported_at, String::new());
    }
    let done = matches!(matter.state.as_str(), "COMPLETED" | "REJECTED");
    if to == "EVALUATED" && matter.is_begun() && !done {
        return;
    }
    if !is_forward_transition(&matter.state, to) && !overturn(matter, by, to, request.reported_at) {
        if matter.is_open() {
            apply_irregular_status(matter, request, others, by);
        } else if is_given_up(to)
            && is_given_up(&matter.state)
            && !was_given_up(matter)
            && others.iter().copied().all(is_reported_status)
        {
            // All platforms now know that an officer ended the matter. A request that returns after this is a new
            // application.
            matter.record_step("follow", by, request.reported_at, String::new());
        }
        return;
    }
    // The record carries the times of steps that the hub did not see.
    let or_reported = |at: i64| if at > 0 { at } else { request.reported_at };
    let is_accepted = !is_given_up(to) && !matches!(to, "SUBMITTED" | "SUPPLEMENT");
    let was_unseen = request.accepted_at > matter.sent_back_at() && request.accepted_at < request.reported_at;
    if matter.accepted_at == 0 && is_accepted && was_unseen {
        matter.enter("follow", "ACCEPTED", by, request.accepted_at, String::new());
    }
    if to == "EVALUATED" {
        (matter.score, matter.auto) = if request.score > 0 { (request.score, 0) } else { (5, 1) };
        if matter.is_open() {
            matter.enter("follow", "COMPLETED", by, or_reported(request.completed_at), String::new());
        }
    }
    if work {
        "platform".clone_into(&mut matter.worker);
    }
    if matter.state != to {
        matter.enter("follow", to, by, request.reported_at, String::new());
    }
}

/// The stored state of the case in a source system that resulted from a service request.
pub(super) struct Case {
    pub system: String,
    pub dataset: String,
    pub case_no: String,
    pub status: String,
    pub reported_at: i64,
    /// The statuses reported since the case was last processed.
    pub status_log: String,
}

#[derive(Deserialize)]
struct StatusMapping {
    dataset: String,
    status: String,
    state: String,
    reason: String,
}

/// Maps the status of an assistance case or entitlement to a service request state and a reason text, using
/// `config/service_cases.csv`. Returns `None` if the status is not listed.
pub(super) fn map_case_status(dataset: &str, status: &str) -> Option<(&'static str, &'static str)> {
    static ALL: LazyLock<BTreeMap<(String, String), (String, String)>> = LazyLock::new(|| {
        let mut rows = csv::Reader::from_reader(include_str!("../../../config/service_cases.csv").as_bytes());
        let rows = rows.deserialize::<StatusMapping>().filter_map(Result::ok);
        rows.map(|row| ((row.dataset, row.status), (row.state, row.reason))).collect()
    });
    let found = ALL.get(&(dataset.to_owned(), status.to_owned()));
    found.map(|(state, reason)| (state.as_str(), reason.as_str()))
}

/// Updates a service request's state from the statuses of the source system case that resulted from it. They are more reliable
/// than those of the citizen-facing platform, so they apply from the start.
pub(super) fn apply_case(keys: &Keys, matter: &mut Matter, case: &Case) {
    for (status, at) in request::parse_status_log(&case.status_log) {
        // A grant applies even if the case has changed again since. Other intermediate endings may have been mistakes.
        let is_grant = cases::is_granted(status) || status == "active";
        if is_grant
            || map_case_status(&case.dataset, status).is_some_and(|(to, _)| is_work(to)) && !has_later_work_step(matter, at)
        {
            apply_case_status(keys, matter, case, status, at);
        }
    }
    // A case may end and be deleted before it is processed.
    let is_end = |status: &str| map_case_status(&case.dataset, status).is_some_and(|(to, _)| !is_work(to));
    let unseen = request::parse_status_log(&case.status_log).last().filter(|entry| case.status == "GONE" && is_end(entry.0));
    let (status, at) = unseen.unwrap_or((case.status.as_str(), case.reported_at));
    apply_case_status(keys, matter, case, status, at);
}

/// Updates an open service request whose last source system case was deleted. That is not a decision, so progress reports are
/// taken from the department or platform again, and a suspension by the case ends.
pub(super) fn detach_last_case(matter: &mut Matter, case: &Case) {
    if matter.worker == "case" {
        let is_taken = matter.course.iter().any(|step| matches!(step.act.as_str(), "take" | "suspend" | "resume" | "progress"));
        let worker = if is_taken { "department" } else { "platform" };
        worker.clone_into(&mut matter.worker);
    }
    let pause = matter.course.iter().rfind(|step| step.state == "SUSPENDED" && matches!(step.act.as_str(), "follow" | "suspend"));
    if matter.state == "SUSPENDED" && pause.is_some_and(|step| step.by == case.system) {
        let at = case.reported_at.max(matter.suspended_at);
        matter.enter("follow", "PROCESSING", &case.system, at, String::new());
    }
}

fn apply_case_status(keys: &Keys, matter: &mut Matter, case: &Case, status: &str, at: i64) {
    let Some((to, reason)) = map_case_status(&case.dataset, status) else { return };
    // The platform may have reported the same state first. There is no transition then, but the case must still become the
    // source of the final result.
    if matter.state == to && is_work(to) && !matter.is_begun() {
        "case".clone_into(&mut matter.worker);
    }
    if !is_forward_transition(&matter.state, to) && !overturn(matter, &case.system, to, at) {
        return;
    }
    "case".clone_into(&mut matter.worker);
    if matches!(to, "COMPLETED" | "REJECTED") {
        let result = json!({ "decision": reason, "document_no": case.case_no });
        matter.result = keys.seal(result.to_string().as_bytes());
    }
    let note = if reason.is_empty() { String::new() } else { keys.seal(reason.as_bytes()) };
    // A deleted case returns with its old time, but the deadline already includes that earlier suspension.
    let at = if to == "SUSPENDED" { at.max(resumed_at(matter)) } else { at };
    matter.enter("follow", to, &case.system, at, note);
}

/// Returns when the service request's last suspension ended (Unix milliseconds), or 0 if none has.
fn resumed_at(matter: &Matter) -> i64 {
    let end = matter.course.windows(2).rfind(|pair| pair[0].state == "SUSPENDED" && pair[1].state != "SUSPENDED");
    end.map_or(0, |pair| pair[1].at)
}
