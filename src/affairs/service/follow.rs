//! How a matter follows what others say of it: the platforms on which the citizen asked, and the case that it became.

use std::{collections::BTreeMap, sync::LazyLock};

use serde::Deserialize;
use serde_json::json;

use super::{
    due, items,
    matter::Matter,
    request::{self, Request},
};
use base::{
    cases::{self, Verdict},
    config::keys::Keys,
};

/// Whether legal steps lead on to a state, without giving the matter back.
fn leads_on(from: &str, to: &str) -> bool {
    let verdict = cases::machines().get("service").map(|machine| machine.judge(from, to));
    matches!(verdict, Some(Verdict::Legal(_) | Verdict::Skipped(_))) && (from, to) != ("DISPATCHED", "ACCEPTED")
}

pub(super) fn is_given_up(status: &str) -> bool {
    matches!(status, "NOT_ACCEPTED" | "WITHDRAWN")
}

/// By all its platforms: of what an officer has ended they may not have heard yet.
pub(super) fn was_given_up(matter: &Matter) -> bool {
    matter.course.iter().any(|step| is_given_up(&step.state) && step.act == "follow")
}

/// Whether its platform has said the state that it has: a deletion leaves no word.
fn is_said(request: &Request) -> bool {
    request::states(&request.words).last().is_some_and(|(status, _)| status == request.status)
}

/// The states between which the clock stops and goes on.
fn is_work(state: &str) -> bool {
    matches!(state, "PROCESSING" | "SUSPENDED")
}

/// Words may be heard again, and no pause counts twice.
fn is_past(matter: &Matter, at: i64) -> bool {
    matter.course.iter().any(|step| step.act == "follow" && is_work(&step.state) && step.at > at)
}

/// What one version of a request says.
pub(super) fn platform(matter: &mut Matter, request: &Request, others: &[&Request], by: &str) {
    // Another platform may have told the same pause, or a later one.
    if request.is_overtaken && is_past(matter, request.said_at) {
        return;
    }
    if takes_back_completion(matter, request, others, by) {
        matter.reopen(by, request.said_at);
    }
    platform_word(matter, request, others, by);
}

/// The platform that alone had called the work done says later that it is still to do. Left unheard, no department would do it.
/// After a score or the last day it may be rework, which must neither wipe out the score nor make late what was done in time.
/// `DISPATCHED` is the hub's own word, and may be its echo.
fn takes_back_completion(matter: &Matter, request: &Request, others: &[&Request], by: &str) -> bool {
    let is_to_do = is_work(&request.status) || request.status == "ACCEPTED";
    let is_unjudged = matter.state == "COMPLETED" && matter.score == 0;
    if !is_to_do || !is_unjudged || matter.is_begun() || !matter.is_ended_by("COMPLETED", by) {
        return false;
    }
    let in_time = request.said_at > matter.ended_at && due::day(request.said_at) <= due::day_of(&matter.due_on);
    in_time && !others.iter().any(|one| matches!(one.status.as_str(), "COMPLETED" | "EVALUATED"))
}

/// Who rejected a matter may grant it later, after an objection. Says whether that is what a word does, and clears its way.
/// Another platform only closes its own request so: some have one word for both ends.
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

/// What platforms say of an accepted matter though no legal step leads there. Left unheard it would make an office overdue with
/// something that it does not have to do, or stop the clock for good.
fn out_of_turn(matter: &mut Matter, request: &Request, others: &[&Request], by: &str) {
    let (to, at) = (request.status.as_str(), request.said_at);
    let mut rest = others.iter().filter(|one| one.object_id != request.object_id).map(|one| one.status.as_str());
    if matter.is_begun() {
        // The citizen may withdraw at any time. A deletion takes no work away; a case tells its own end.
        if to == "WITHDRAWN" && is_said(request) && matter.worker == "department" {
            matter.enter("follow", to, by, at, String::new());
        }
    } else if is_given_up(to) {
        matter.enter("follow", to, by, at, String::new());
    } else if to == "SUPPLEMENT" {
        // As with a pause, one after the last day does not make up for it.
        let in_time = matter.state == "SUSPENDED" && matter.escalated_at == 0 || due::day(at) <= due::day_of(&matter.due_on);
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

/// Of the work itself a platform is believed only as long as neither the department nor a case tells more.
fn platform_word(matter: &mut Matter, request: &Request, others: &[&Request], by: &str) {
    let to = request.status.as_str();
    let work = matches!(to, "PROCESSING" | "SUSPENDED" | "COMPLETED" | "REJECTED");
    // Where one platform refuses or the citizen withdraws, another may still have accepted.
    if is_given_up(to) && !others.iter().all(|one| is_given_up(&one.status)) || work && matter.is_begun() {
        return;
    }
    // The 5 of silence gives way to a score that was given in time, and is told late.
    let in_time = request.said_at <= matter.ended_at + due::EVALUATION_DAYS * base::clock::DAY_MS;
    if to == "EVALUATED" && matter.auto == 1 && request.score > 0 && in_time {
        (matter.score, matter.auto) = (request.score, 0);
        matter.note("follow", by, request.said_at, String::new());
    }
    let done = matches!(matter.state.as_str(), "COMPLETED" | "REJECTED");
    if to == "EVALUATED" && matter.is_begun() && !done {
        return;
    }
    if !leads_on(&matter.state, to) && !overturn(matter, by, to, request.said_at) {
        if matter.is_open() {
            out_of_turn(matter, request, others, by);
        } else if is_given_up(to) && is_given_up(&matter.state) && !was_given_up(matter) && others.iter().copied().all(is_said) {
            // All platforms have heard that an officer ended it: what comes back after this is asked anew.
            matter.note("follow", by, request.said_at, String::new());
        }
        return;
    }
    // A step that went by unseen has its time in the record.
    let known = |at: i64| if at > 0 { at } else { request.said_at };
    let is_accepted = !is_given_up(to) && !matches!(to, "SUBMITTED" | "SUPPLEMENT");
    let was_unseen = request.accepted_at > matter.sent_back_at() && request.accepted_at < request.said_at;
    if matter.accepted_at == 0 && is_accepted && was_unseen {
        matter.enter("follow", "ACCEPTED", by, request.accepted_at, String::new());
    }
    if to == "EVALUATED" {
        (matter.score, matter.auto) = if request.score > 0 { (request.score, 0) } else { (5, 1) };
        if matter.is_open() {
            matter.enter("follow", "COMPLETED", by, known(request.completed_at), String::new());
        }
    }
    if work {
        "platform".clone_into(&mut matter.worker);
    }
    if matter.state != to {
        matter.enter("follow", to, by, request.said_at, String::new());
    }
}

/// A case as the store has it.
pub(super) struct Case {
    pub system: String,
    pub dataset: String,
    pub case_no: String,
    pub status: String,
    pub said_at: i64,
    /// The states said since it was last looked at.
    pub words: String,
}

#[derive(Deserialize)]
struct Meaning {
    dataset: String,
    status: String,
    state: String,
    reason: String,
}

/// What a state of a case means: the state of the matter, and why.
pub(super) fn meaning(dataset: &str, status: &str) -> Option<(&'static str, &'static str)> {
    static ALL: LazyLock<BTreeMap<(String, String), (String, String)>> = LazyLock::new(|| {
        let mut rows = csv::Reader::from_reader(include_str!("../../../config/service_cases.csv").as_bytes());
        let rows = rows.deserialize::<Meaning>().filter_map(Result::ok);
        rows.map(|row| ((row.dataset, row.status), (row.state, row.reason))).collect()
    });
    let found = ALL.get(&(dataset.to_owned(), status.to_owned()));
    found.map(|(state, reason)| (state.as_str(), reason.as_str()))
}

/// Only an application begins a case; the others are about one that was there.
pub(super) fn becomes_case(item: &str) -> bool {
    items::item(item).is_some_and(|item| !item.hub_system.is_empty()) && !matches!(item, "01002" | "01003" | "01004")
}

/// What the case says that the matter became. Its states tell more than the platform's, so they are followed from the start.
pub(super) fn case(keys: &Keys, matter: &mut Matter, case: &Case) {
    for (status, at) in request::states(&case.words) {
        // A grant stands, whatever becomes of the case before anybody looks. Another end may have been a slip.
        let is_grant = cases::is_granted(status) || status == "active";
        if is_grant || meaning(&case.dataset, status).is_some_and(|(to, _)| is_work(to)) && !is_past(matter, at) {
            case_word(keys, matter, case, status, at);
        }
    }
    // A case may end and be gone before anybody looks.
    let is_end = |status: &str| meaning(&case.dataset, status).is_some_and(|(to, _)| !is_work(to));
    let unseen = request::states(&case.words).last().filter(|word| case.status == "GONE" && is_end(word.0));
    let (status, at) = unseen.unwrap_or((case.status.as_str(), case.said_at));
    case_word(keys, matter, case, status, at);
}

/// The last case of an open matter is gone, and will tell no end. That is no answer: the matter is left to those who had it before.
pub(super) fn without_case(matter: &mut Matter, case: &Case) {
    if matter.worker == "case" {
        let is_taken = matter.course.iter().any(|step| matches!(step.act.as_str(), "take" | "suspend" | "resume" | "progress"));
        let worker = if is_taken { "department" } else { "platform" };
        worker.clone_into(&mut matter.worker);
    }
    let pause = matter.course.iter().rfind(|step| step.state == "SUSPENDED" && matches!(step.act.as_str(), "follow" | "suspend"));
    if matter.state == "SUSPENDED" && pause.is_some_and(|step| step.by == case.system) {
        let at = case.said_at.max(matter.suspended_at);
        matter.enter("follow", "PROCESSING", &case.system, at, String::new());
    }
}

fn case_word(keys: &Keys, matter: &mut Matter, case: &Case, status: &str, at: i64) {
    let Some((to, reason)) = meaning(&case.dataset, status) else { return };
    // The platform may have been the first to say the same. No step leads there, yet the end is the case's to tell.
    if matter.state == to && is_work(to) && !matter.is_begun() {
        "case".clone_into(&mut matter.worker);
    }
    if !leads_on(&matter.state, to) && !overturn(matter, &case.system, to, at) {
        return;
    }
    "case".clone_into(&mut matter.worker);
    if matches!(to, "COMPLETED" | "REJECTED") {
        let result = json!({ "decision": reason, "document_no": case.case_no });
        matter.result = keys.seal(result.to_string().as_bytes());
    }
    let note = if reason.is_empty() { String::new() } else { keys.seal(reason.as_bytes()) };
    // A case that was gone comes back with its old time, and the last day has what it stood still until then.
    let at = if to == "SUSPENDED" { at.max(resumed_at(matter)) } else { at };
    matter.enter("follow", to, &case.system, at, note);
}

/// When the last pause ended; 0 if none has.
fn resumed_at(matter: &Matter) -> i64 {
    let end = matter.course.windows(2).rfind(|pair| pair[0].state == "SUSPENDED" && pair[1].state != "SUSPENDED");
    end.map_or(0, |pair| pair[1].at)
}
