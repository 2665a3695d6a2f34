//! Moves requests that no longer belong to their matter into a new matter.

use super::{are_stated, assign_request, id_of, one_names_other, sync_from_request};
use crate::{
    SYSTEM,
    matter::Matter,
    request::{DERIVED, FIRST, MANUAL, PlatformRequest, STATED},
    state_sync,
    unit_of_work::UnitOfWork,
};
use model::clock;

/// Moves the platform request `id` to a new service request if its service item was corrected, or if it is active again after
/// all platforms had withdrawn or declined the old service request.
pub(super) fn restart_if_needed(work: &mut UnitOfWork<'_>, id: &str) {
    let Some(request) = work.requests.get(id).filter(|one| !state_sync::is_given_up(&one.status)).cloned() else { return };
    let Some(matter) = work.matters.get(&request.matter) else { return };
    let others: Vec<&PlatformRequest> = work.requests_of(&matter.id).into_iter().filter(|one| one.object_id != id).collect();
    let is_tied = others.iter().any(|other| are_stated(&request, other));
    let may_move = match request.link.as_str() {
        FIRST => !matter.is_begun() && others.iter().all(|one| one.link != MANUAL),
        link => link == DERIVED,
    };
    let is_corrected = matter.is_open() && matter.item != request.item && may_move && !is_tied;
    if !is_corrected && !state_sync::was_given_up(matter) {
        return;
    }
    let successor = others.first().copied().cloned();
    // For a request that has returned before, only its matter has the original date, unless the matter took that date from
    // another request.
    let was_shared = matter.course.iter().any(|step| step.act == "link");
    let first_day = if was_shared { request.first_at } else { request.first_at.min(matter.opened_at) };
    let request = if is_corrected { request } else { PlatformRequest { first_at: requested_at(&request, matter), ..request } };
    work.requests.insert(id.to_owned(), request.clone());
    let new = move_to_new_matter(work, &request, FIRST, SYSTEM, String::new());
    // Keep the original date, which its case may have. The request may just have been missing from a list, or a clerk may
    // have chosen the wrong state.
    work.matters.entry(new.clone()).and_modify(|one| one.opened_at = first_day);
    match successor {
        None if is_corrected => work.join(&request.matter, &new, FIRST, SYSTEM),
        Some(successor) if request.link == FIRST => {
            assign_request(work, &successor.object_id, &request.matter, FIRST);
            work.matters.entry(request.matter).and_modify(|old| old.number = successor.request_no);
        }
        _ => {}
    }
}

/// Returns the application time (Unix milliseconds) of a platform request that is active again after its service request
/// `given_up` ended. This is the newly reported time if that is after the end, and otherwise the original time. Always using
/// the original time would make a decision taken elsewhere in between count as this request's result.
fn requested_at(request: &PlatformRequest, given_up: &Matter) -> i64 {
    let at =
        if matches!(request.status.as_str(), "SUBMITTED" | "SUPPLEMENT") { request.reported_at } else { request.accepted_at };
    if at > given_up.ended_at { at.max(request.first_at) } else { request.first_at }
}

/// Splits wrongly linked platform requests off the open service request that contains the platform request `id`. Only links
/// made by matching citizen and service item are checked.
///
/// A request is split off if it turns out to be from another citizen, who would otherwise get someone else's result and none of
/// their own. It is also split off if it was decided before the service request's first platform request was made, as when
/// history is loaded late.
pub(super) fn break_derived_links(work: &mut UnitOfWork<'_>, id: &str) {
    let matter = work.requests.get(id).and_then(|request| work.matters.get(&request.matter));
    let Some(matter) = matter.filter(|matter| matter.is_open()) else { return };
    let all = work.requests_of(&matter.id);
    // Wait until the matter has its corrected citizen, or it would link the requests again.
    let is_up_to_date =
        |first: &PlatformRequest| !first.person.is_empty() && (first.object_id == id || first.person == matter.person);
    let Some(first) = all.iter().find(|one| one.link == FIRST && is_up_to_date(one)) else { return };
    let is_apart = |one: &&PlatformRequest| {
        one.link == DERIVED && (!one.person.is_empty() && one.person != first.person || one.is_answered_before(first))
    };
    let detached = all.iter().copied().filter(is_apart).filter(|one| !all.iter().any(|other| are_stated(one, other)));
    for request in detached.cloned().collect::<Vec<_>>() {
        move_to_new_matter(work, &request, FIRST, SYSTEM, String::new());
        // Reset the opening date. With the date of the departed request, the next version would merge the two matters again.
        if let Some(at) = work.requests_of(&request.matter).first().map(|remaining| remaining.first_at) {
            work.matters.entry(request.matter).and_modify(|old| old.opened_at = at);
        }
    }
}

/// Checks the open service request of the platform request `id`, and splits off platform requests that were linked by an origin
/// number which has since been corrected. Otherwise the corrected number would join two citizens' requests.
pub(super) fn break_stated_links(work: &mut UnitOfWork<'_>, id: &str) {
    let matter = work.requests.get(id).and_then(|request| work.matters.get(&request.matter));
    let Some(matter) = matter.filter(|matter| matter.is_open()) else { return };
    let all = work.requests_of(&matter.id);
    if all.iter().all(|one| one.link != FIRST) {
        return;
    }
    // Requests moved by a merge are also marked as stated. They stay if citizen and item match.
    let is_linked = |one: &PlatformRequest, other: &PlatformRequest| {
        let is_same = !one.person.is_empty() && one.person == other.person && one.item == other.item;
        one.object_id != other.object_id && (is_same || one_names_other(one, other))
    };
    let detached = all.iter().copied().filter(|one| one.link == STATED && !all.iter().any(|other| is_linked(one, other)));
    for request in detached.cloned().collect::<Vec<_>>() {
        move_to_new_matter(work, &request, FIRST, SYSTEM, String::new());
    }
}

/// Moves a platform request into a new service request and returns that id. `link` is the link kind to store. The actor `by`
/// and the encrypted `note` are added to the history of the old and the new service request.
pub(super) fn move_to_new_matter(
    work: &mut UnitOfWork<'_>,
    request: &PlatformRequest,
    link: &str,
    by: &str,
    note: String,
) -> String {
    let version = work.matters.get(&request.matter).map_or(0, |old| old.version);
    if let Some(old) = work.matters.get_mut(&request.matter) {
        old.record_step("separate", by, clock::millis(), note.clone());
    }
    let id = id_of(&request.object_id, &format!("{}/{version}", request.matter));
    let mut matter =
        Matter::new(id.clone(), &request.request_no, &request.item, &request.division, &request.person, request.first_at);
    matter.apart = i64::from(link == MANUAL);
    matter.record_step("open", by, clock::millis(), note);
    state_sync::apply_request_version(&mut matter, request, &[request], &work.platform(request));
    work.matters.insert(id.clone(), matter);
    assign_request(work, &request.object_id, &id, link);
    // The moved request may have been the old matter's last active request.
    if let Some(remaining) = work.requests_of(&request.matter).first().copied().cloned() {
        sync_from_request(work, &remaining);
    }
    id
}
