//! Links each request to a matter. A link is stated (one request names another's number), derived (same citizen, item and
//! time) or manual.
//!
//! A matter has one request per platform, because applying twice on one platform means two applications. Until work begins, a
//! derived link can change when a later version identifies the citizen. Manual links never change automatically.

mod manual;
mod unlink;

use sha2::{Digest, Sha256};

use super::{
    deadlines,
    matter::{JOINED, Matter},
    request::{DERIVED, FIRST, MANUAL, PlatformRequest, STATED},
    state_sync,
    unit_of_work::UnitOfWork,
};
use model::{clock, event::unlike_numbers};

pub use manual::{move_request, separate};

/// Maximum number of times that one request is forwarded to the same platform. It can be more than once if it went to the
/// wrong community.
const MAX_HAND_OVERS: usize = 3;
/// Maximum milliseconds between two platform requests of one service request, unless its due date allows more.
const LINK_WINDOW_MS: i64 = 30 * clock::DAY_MS;

/// Links the new versions of the platform requests `ids` to service requests in time order, as if each had been processed on
/// arrival. Departments and platforms are notified only of the final result.
pub(super) fn link_versions(work: &mut UnitOfWork<'_>, ids: &[String]) {
    let mut versions: Vec<(i64, PlatformRequest)> = Vec::new();
    for last in ids.iter().filter_map(|id| work.requests.get(id)) {
        // For a request that has a matter, the first version was already processed. Each request keeps its own version order,
        // whatever its times say.
        let mut at = i64::MIN;
        for version in last.earlier().into_iter().skip(usize::from(!last.matter.is_empty())).chain([last.clone()]) {
            at = at.max(version.reported_at);
            versions.push((at, version));
        }
    }
    versions.sort_by_key(|entry| entry.0);
    // Rewind each request to its last processed version, including requests that wait for a later page.
    let rewound: Vec<PlatformRequest> =
        work.requests.values().filter(|one| !one.earlier_status_log().is_empty()).cloned().collect();
    for processed in rewound.iter().filter_map(|one| one.earlier().into_iter().next()) {
        work.set_request_version(processed);
    }
    for (_, version) in versions {
        let id = version.object_id.clone();
        work.set_request_version(version);
        link_request(work, &id);
    }
    for last in rewound {
        work.set_request_version(last);
    }
}

/// Links the platform request `id` (an application as one citizen-facing platform reports it) to a matching service request, or
/// opens a new one. Then applies the platform's status to that service request.
fn link_request(work: &mut UnitOfWork<'_>, id: &str) {
    unlink::restart_if_needed(work, id);
    unlink::break_derived_links(work, id);
    unlink::break_stated_links(work, id);
    let Some(request) = work.requests.get(id).cloned() else { return };
    let by = work.platform(&request);
    match find_stated_matter(work, &request)
        .map(|matter| (matter, STATED))
        .or_else(|| Some((find_derived_matter(work, &request)?, DERIVED)))
    {
        Some((matter, link)) if request.matter.is_empty() => work.add_to_matter(id, &matter, link, &by),
        Some((matter, link)) => merge_matters(work, &request.matter, &matter, link, &by),
        None if request.matter.is_empty() => open(work, &request, &by),
        None => {}
    }
    let Some(request) = work.requests.get(id).cloned() else { return };
    if request.link == FIRST {
        update_citizen(work, &request);
        relocate(work, &request);
    }
    sync_from_request(work, &request);
}

/// Applies the status that a citizen-facing platform reported in `request` to the service request that it is linked to.
pub(super) fn sync_from_request(work: &mut UnitOfWork<'_>, request: &PlatformRequest) {
    let by = work.platform(request);
    let others: Vec<PlatformRequest> = work.requests_of(&request.matter).into_iter().cloned().collect();
    if let Some(matter) = work.matters.get_mut(&request.matter) {
        state_sync::apply_request_version(matter, request, &others.iter().collect::<Vec<_>>(), &by);
    }
}

/// Ends the service request with the id `matter` if all its platform requests are withdrawn or declined, by applying their
/// statuses again. Those statuses were ignored while another of its platform requests was still active.
pub(super) fn sync_withdrawals(work: &mut UnitOfWork<'_>, matter: &str) {
    let requests: Vec<PlatformRequest> = work.requests_of(matter).into_iter().cloned().collect();
    if requests.iter().all(|one| state_sync::is_given_up(&one.status)) {
        for request in &requests {
            sync_from_request(work, request);
        }
    }
}

/// Copies the citizen from a platform request to its service request when a later version supplies or corrects the citizen.
fn update_citizen(work: &mut UnitOfWork<'_>, request: &PlatformRequest) {
    let Some(mut matter) = work.matters.get(&request.matter).filter(|one| one.person != request.person).cloned() else { return };
    request.person.clone_into(&mut matter.person);
    if !matter.claim.is_empty() {
        // The citizen's matters were loaded only for the request's item, so free claims for another item are unknown.
        matter.claim = if matter.item == request.item { next_free_claim(work, &matter) } else { String::new() };
    }
    work.matters.insert(matter.id.clone(), matter);
}

/// Copies a corrected administrative division from a platform request to its service request, so that it is dispatched again.
/// Does nothing once work has begun or ended.
fn relocate(work: &mut UnitOfWork<'_>, request: &PlatformRequest) {
    let has_moved = |one: &&mut Matter| one.is_open() && !one.is_begun() && one.division != request.division;
    let Some(matter) = work.matters.get_mut(&request.matter).filter(has_moved) else { return };
    request.division.clone_into(&mut matter.division);
    matter.partner.clear();
}

/// Returns the id of another service request that `request` should join because one platform forwarded it to another. That
/// service request has a platform request whose number is `request`'s origin number, or the reverse. Returns `None` if there is
/// none, or if either platform request was linked manually.
fn find_stated_matter(work: &UnitOfWork<'_>, request: &PlatformRequest) -> Option<String> {
    // A platform may withdraw its own request after forwarding it. The forwarded request must not end with it.
    let is_over = |one: &PlatformRequest| work.matters.get(&one.matter).is_some_and(state_sync::was_given_up);
    // The same applies to the other requests that a merge would move.
    let is_wanted = |one: &PlatformRequest| {
        let is_active = |any: &PlatformRequest| !state_sync::is_given_up(&any.status);
        is_active(one) || !one.matter.is_empty() && work.requests_of(&one.matter).into_iter().any(is_active)
    };
    let would_end = |matter_of: &PlatformRequest, one: &PlatformRequest| is_over(matter_of) && is_wanted(one);
    let own = if request.matter.is_empty() { Vec::new() } else { work.requests_of(&request.matter) };
    let is_over_limit = |one: &PlatformRequest| match one.origin_no == request.request_no {
        true => exceeds_hand_overs(work, one, &own),
        false => exceeds_hand_overs(work, request, &work.requests_of(&one.matter)),
    };
    let fits = |one: &&PlatformRequest| !one.matter.is_empty() && are_stated(request, one) && !is_over_limit(one);
    let other = work.requests.values().filter(fits).find(|one| !would_end(one, request) && !would_end(request, one))?;
    let decided = request.link == MANUAL || other.link == MANUAL || other.matter == request.matter;
    (!decided).then(|| other.matter.clone())
}

/// Returns whether adding the platform request `naming` to a service request would exceed `MAX_HAND_OVERS` requests with the
/// same platform and origin number. The number is then a placeholder that would join unrelated citizens. `matter` holds the
/// service request's current platform requests. Returns `false` if `naming` is among them.
fn exceeds_hand_overs(work: &UnitOfWork<'_>, naming: &PlatformRequest, matter: &[&PlatformRequest]) -> bool {
    let has_same_origin =
        |one: &PlatformRequest| one.origin_no == naming.origin_no && work.platform(one) == work.platform(naming);
    matter.iter().all(|one| one.object_id != naming.object_id)
        && matter.iter().filter(|one| has_same_origin(one)).count() >= MAX_HAND_OVERS
}

/// Returns whether one platform request was forwarded from the other, that is, gives the other's number as its origin. Returns
/// `false` if they are from different citizens and also differ in service item or county. The number is then mistyped or used
/// by two platforms.
pub(super) fn are_stated(one: &PlatformRequest, other: &PlatformRequest) -> bool {
    let are_different_persons = !one.person.is_empty() && !other.person.is_empty() && one.person != other.person;
    let is_mistaken = || are_different_persons && (one.item != other.item || one.division.get(..6) != other.division.get(..6));
    one.object_id != other.object_id && one_names_other(one, other) && !is_mistaken()
}

/// Returns whether either platform request gives the other's request number as its origin.
pub(super) fn one_names_other(one: &PlatformRequest, other: &PlatformRequest) -> bool {
    let names = |from: &PlatformRequest, to: &PlatformRequest| !from.origin_no.is_empty() && from.origin_no == to.request_no;
    names(one, other) || names(other, one)
}

/// Returns the id of the oldest other service request for the same citizen and service item that was open when `request` was
/// made and has no request from the same platform yet, or `None` if there is none.
fn find_derived_matter(work: &UnitOfWork<'_>, request: &PlatformRequest) -> Option<String> {
    if request.person.is_empty() || request.link == MANUAL || work.placeholders.has(&request.person, &request.item) {
        return None;
    }
    let current = work.matters.get(&request.matter);
    if current
        .is_some_and(|current| current.apart == 1 || current.item != request.item || state_sync::is_given_up(&current.state))
    {
        return None;
    }
    let platform = work.platform(request);
    let own_platforms: Vec<String> = work.requests_of(&request.matter).into_iter().map(|one| work.platform(one)).collect();
    let fits = |matter: &&Matter| {
        let same = matter.person == request.person && matter.item == request.item && matter.id != request.matter;
        let done = matches!(matter.state.as_str(), "COMPLETED" | "REJECTED" | "EVALUATED");
        let was_open = (matter.is_open() || done && matter.ended_at >= request.first_at) && is_near(matter, request);
        // A decision cannot answer a request that was made after it.
        let is_later = || current.is_some_and(|current| !current.is_open() && current.ended_at < work.requested_at(matter));
        let is_reapplication =
            || work.requests_of(&matter.id).into_iter().any(|one| one.link == FIRST && request.is_answered_before(one));
        let apart = matter.apart == 1 || matter.state == JOINED;
        let others = || work.requests_of(&matter.id).into_iter().map(|one| work.platform(one)).collect::<Vec<_>>();
        same && was_open
            && !apart
            && !is_later()
            && !is_reapplication()
            && !others().iter().any(|one| *one == platform || !request.matter.is_empty() && own_platforms.contains(one))
    };
    let found = work.matters.values().filter(fits).min_by_key(|matter| (matter.opened_at, matter.id.clone()))?;
    Some(found.id.clone())
}

/// Returns whether a platform request was made between the service request's opening and due date, or within 30 days of its
/// opening. A service request that nobody closed must not absorb requests made a year later.
fn is_near(matter: &Matter, request: &PlatformRequest) -> bool {
    let promised = !matter.due_on.is_empty() && clock::iso_date(deadlines::day(request.first_at)) <= matter.due_on;
    promised && request.first_at >= matter.opened_at || (request.first_at - matter.opened_at).abs() <= LINK_WINDOW_MS
}

/// Merges the service requests `own` and `other`. If one has ended or work on it has begun, it survives. If that is true of
/// both, nothing changes and an officer must decide. Otherwise the older survives, unless [`gives_way`] prefers the younger.
/// `link` and `by` are the link kind and actor to record.
fn merge_matters(work: &mut UnitOfWork<'_>, own: &str, other: &str, link: &str, by: &str) {
    let (Some(a), Some(b)) = (work.matters.get(own), work.matters.get(other)) else { return };
    let (older, younger) = if (a.opened_at, &a.id) < (b.opened_at, &b.id) { (a, b) } else { (b, a) };
    let must_survive = |one: &Matter| one.is_begun() || !one.is_open();
    let (from, into) = match (must_survive(older), must_survive(younger)) {
        (true, true) => return,
        (false, true) => (older, younger),
        (false, false) if gives_way(work, older, younger) => (older, younger),
        _ => (younger, older),
    };
    let (from, into) = (from.clone(), into.id.clone());
    work.join(&from.id, &into, link, by);
    let Some(matter) = work.matters.get_mut(&into) else { return };
    matter.opened_at = matter.opened_at.min(from.opened_at);
    // Carry over the acceptance, or no department would get the matter until the accepting platform reports again.
    if matter.is_open() && matter.accepted_at == 0 && from.accepted_at > 0 {
        matter.enter("follow", "ACCEPTED", by, from.accepted_at, String::new());
    }
}

/// Returns whether `younger` should survive a merge of two service requests instead of `older`. It does if it is accepted, and
/// `older` is either not accepted or was resubmitted after it. Both must have the same service item and citizen (unless `older`
/// has none), because source system cases are matched by those.
fn gives_way(work: &UnitOfWork<'_>, older: &Matter, younger: &Matter) -> bool {
    // The matter may not have its corrected citizen yet, so use its first request.
    let citizen = |matter: &Matter| {
        let first = work.requests_of(&matter.id).into_iter().find(|one| one.link == FIRST);
        first.map_or(&matter.person, |one| &one.person).clone()
    };
    let person = citizen(older);
    let is_same = older.item == younger.item && (person.is_empty() || person == citizen(younger));
    // Test acceptance, not state or partner, because dispatch only happens at the end of the batch.
    is_same && younger.accepted_at > 0 && (older.accepted_at == 0 || work.requested_at(younger) < work.requested_at(older))
}

/// Creates a new service request in memory from a platform request, and links the two. `by` is the actor recorded in its
/// history.
fn open(work: &mut UnitOfWork<'_>, request: &PlatformRequest, by: &str) {
    let id = id_of(&request.object_id, "");
    let mut matter = Matter::new(id, &request.request_no, &request.item, &request.division, &request.person, request.first_at);
    matter.claim = next_free_claim(work, &matter);
    matter.record_step("open", by, request.first_at, String::new());
    assign_request(work, &request.object_id, &matter.id, FIRST);
    work.matters.insert(matter.id.clone(), matter);
}

pub(super) fn assign_request(work: &mut UnitOfWork<'_>, request: &str, matter: &str, link: &str) {
    let Some(found) = work.requests.get_mut(request) else { return };
    // Its platform was already notified if it was in this matter before.
    if found.matter != matter {
        work.moved_in.insert(request.to_owned());
    }
    (found.matter, found.link) = (matter.to_owned(), link.to_owned());
    work.relinked.insert(request.to_owned());
}

/// Returns the first unused uniqueness key `<person>/<item>/<n>` for a service request, or an empty string if the citizen is
/// unknown or a placeholder. Two processes that concurrently open a service request for one citizen and item pick the same key,
/// and so conflict.
fn next_free_claim(work: &UnitOfWork<'_>, matter: &Matter) -> String {
    if matter.person.is_empty() || work.placeholders.has(&matter.person, &matter.item) {
        return String::new();
    }
    let prefix = format!("{}/{}/", matter.person, matter.item);
    let taken = work.claims(&prefix);
    (1..).map(|number: u32| format!("{prefix}{number}")).find(|claim| !taken.contains(claim.as_str())).unwrap_or_default()
}

/// Derives the id of a new service request from the record id of the platform request that opens it. `salt` distinguishes later
/// service requests opened by the same platform request.
pub(super) fn id_of(object: &str, salt: &str) -> String {
    let digest = Sha256::new().chain_update("matter\n").chain_update(object).chain_update(salt).finalize();
    format!("sm_{}", unlike_numbers(&digest[..12]))
}
