//! Which matter a request is about: stated by the platforms, derived from citizen, item and time, or decided by a human.
//!
//! A platform has one request in a matter: who asks twice on one platform wants two things. A link that was derived before
//! anybody worked on it may still change when a later word names the citizen; what a human decided stays.

mod hand;

use sha2::{Digest, Sha256};

use super::{
    due, follow, leave,
    matter::{JOINED, Matter},
    request::Request,
    work::Work,
};
use base::{clock, envelope::unlike_numbers, error::Fault};
use store::Error;

pub use hand::{hand_over, separate};

pub(super) const FIRST: &str = "first";
pub(super) const STATED: &str = "stated";
pub(super) const DERIVED: &str = "derived";
pub(super) const HAND: &str = "hand";
/// How often a request is handed to one platform, at most: one that went to the wrong community goes again.
const HAND_OVERS: usize = 3;
/// Milliseconds between two requests that may be about one matter, where no promised day says more.
const TOGETHER: i64 = 30 * clock::DAY_MS;

/// Goes through the new versions of requests by their times, as if each had been looked at when it came. Departments and platforms
/// are told only what comes of them all.
pub(super) fn place(work: &mut Work<'_>, ids: &[String]) {
    let mut turns: Vec<(i64, Request)> = Vec::new();
    for last in ids.iter().filter_map(|id| work.requests.get(id)) {
        // Of one that has a matter the first was heard before. A request keeps its own order, whatever its times say.
        let mut at = i64::MIN;
        for version in last.earlier().into_iter().skip(usize::from(!last.matter.is_empty())).chain([last.clone()]) {
            at = at.max(version.said_at);
            turns.push((at, version));
        }
    }
    turns.sort_by_key(|turn| turn.0);
    // Until its turn each stands as it was last heard, also one that waits for a later page.
    let ahead: Vec<Request> = work.requests.values().filter(|one| !one.earlier_words().is_empty()).cloned().collect();
    for heard in ahead.iter().filter_map(|one| one.earlier().into_iter().next()) {
        work.turn_to(heard);
    }
    for (_, version) in turns {
        let id = version.object_id.clone();
        work.turn_to(version);
        place_one(work, &id);
    }
    for last in ahead {
        work.turn_to(last);
    }
}

/// Finds or opens the matter of a request, and lets it follow what the request says.
fn place_one(work: &mut Work<'_>, id: &str) {
    leave::begin_anew(work, id);
    leave::part(work, id);
    leave::untie(work, id);
    let Some(request) = work.requests.get(id).cloned() else { return };
    let by = work.platform(&request);
    match stated(work, &request).map(|matter| (matter, STATED)).or_else(|| Some((derived(work, &request)?, DERIVED))) {
        Some((matter, link)) if request.matter.is_empty() => work.bring(id, &matter, link, &by),
        Some((matter, link)) => unite(work, &request.matter, &matter, link, &by),
        None if request.matter.is_empty() => open(work, &request, &by),
        None => {}
    }
    let Some(request) = work.requests.get(id).cloned() else { return };
    if request.link == FIRST {
        rename(work, &request);
        relocate(work, &request);
    }
    hear(work, &request);
}

/// The matter of a request follows what its platform says.
pub(super) fn hear(work: &mut Work<'_>, request: &Request) {
    let by = work.platform(request);
    let others: Vec<Request> = work.requests_of(&request.matter).into_iter().cloned().collect();
    if let Some(matter) = work.matters.get_mut(&request.matter) {
        follow::platform(matter, request, &others.iter().collect::<Vec<_>>(), &by);
    }
}

/// A withdrawal that went unheard counts once nothing else holds the matter.
pub(super) fn hear_given_up(work: &mut Work<'_>, matter: &str) {
    let requests: Vec<Request> = work.requests_of(matter).into_iter().cloned().collect();
    if requests.iter().all(|one| follow::is_given_up(&one.status)) {
        for request in &requests {
            hear(work, request);
        }
    }
}

/// A later word names the citizen, or another one.
fn rename(work: &mut Work<'_>, request: &Request) {
    let Some(mut matter) = work.matters.get(&request.matter).filter(|one| one.person != request.person).cloned() else { return };
    request.person.clone_into(&mut matter.person);
    if !matter.claim.is_empty() {
        // The citizen's matters were read for the item of the request: of another one the free claims are not known.
        matter.claim = if matter.item == request.item { claim(work, &matter) } else { String::new() };
    }
    work.matters.insert(matter.id.clone(), matter);
}

/// A later word corrects the division: until the work is begun, the office of the right one gets it.
fn relocate(work: &mut Work<'_>, request: &Request) {
    let is_elsewhere = |one: &&mut Matter| one.is_open() && !one.is_begun() && one.division != request.division;
    let Some(matter) = work.matters.get_mut(&request.matter).filter(is_elsewhere) else { return };
    request.division.clone_into(&mut matter.division);
    matter.partner.clear();
}

/// The matter of a request whose number this one states, or that states the number of this one.
fn stated(work: &Work<'_>, request: &Request) -> Option<String> {
    // A platform that hands a request over may withdraw its own: the other one must not end with it.
    let is_over = |one: &Request| work.matters.get(&one.matter).is_some_and(follow::was_given_up);
    // Nor must those that would come along with it.
    let is_wanted = |one: &Request| {
        let stands = |any: &Request| !follow::is_given_up(&any.status);
        stands(one) || !one.matter.is_empty() && work.requests_of(&one.matter).into_iter().any(stands)
    };
    let swallows = |matter_of: &Request, one: &Request| is_over(matter_of) && is_wanted(one);
    let own = if request.matter.is_empty() { Vec::new() } else { work.requests_of(&request.matter) };
    let is_taken = |one: &Request| match one.origin_no == request.request_no {
        true => is_handed_over(work, one, &own),
        false => is_handed_over(work, request, &work.requests_of(&one.matter)),
    };
    let fits = |one: &&Request| !one.matter.is_empty() && are_stated(request, one) && !is_taken(one);
    let other = work.requests.values().filter(fits).find(|one| !swallows(one, request) && !swallows(request, one))?;
    let decided = request.link == HAND || other.link == HAND || other.matter == request.matter;
    (!decided).then(|| other.matter.clone())
}

/// Whether the request that one names as its origin has gone to its platform too often already. Then the number fills a form, and would
/// make one matter of all who come. `matter` has the requests of the one that is named.
fn is_handed_over(work: &Work<'_>, naming: &Request, matter: &[&Request]) -> bool {
    let is_rival = |one: &Request| one.origin_no == naming.origin_no && work.platform(one) == work.platform(naming);
    matter.iter().all(|one| one.object_id != naming.object_id) && matter.iter().filter(|one| is_rival(one)).count() >= HAND_OVERS
}

/// A number that is mistyped, or that two platforms give out, names what another citizen asked, of another item or in another county.
pub(super) fn are_stated(one: &Request, other: &Request) -> bool {
    let are_two = !one.person.is_empty() && !other.person.is_empty() && one.person != other.person;
    let is_mistaken = || are_two && (one.item != other.item || one.division.get(..6) != other.division.get(..6));
    one.object_id != other.object_id && one_names_other(one, other) && !is_mistaken()
}

/// Whether either has the number of the other as its origin.
pub(super) fn one_names_other(one: &Request, other: &Request) -> bool {
    let names = |from: &Request, to: &Request| !from.origin_no.is_empty() && from.origin_no == to.request_no;
    names(one, other) || names(other, one)
}

/// The oldest matter of the same citizen and item that was open when this was asked, and that the platform has no part in.
fn derived(work: &Work<'_>, request: &Request) -> Option<String> {
    if request.person.is_empty() || request.link == HAND || work.crowds.has(&request.person, &request.item) {
        return None;
    }
    let had = work.matters.get(&request.matter);
    if had.is_some_and(|had| had.apart == 1 || had.item != request.item || follow::is_given_up(&had.state)) {
        return None;
    }
    let platform = work.platform(request);
    let own: Vec<String> = work.requests_of(&request.matter).into_iter().map(|one| work.platform(one)).collect();
    let fits = |matter: &&Matter| {
        let same = matter.person == request.person && matter.item == request.item && matter.id != request.matter;
        let done = matches!(matter.state.as_str(), "COMPLETED" | "REJECTED" | "EVALUATED");
        let then = (matter.is_open() || done && matter.ended_at >= request.first_at) && is_near(matter, request);
        // An answer is none to what was asked after it.
        let is_later = || had.is_some_and(|had| !had.is_open() && had.ended_at < work.asked_at(matter));
        let is_asked_anew =
            || work.requests_of(&matter.id).into_iter().any(|one| one.link == FIRST && request.is_answered_before(one));
        let apart = matter.apart == 1 || matter.state == JOINED;
        let others = || work.requests_of(&matter.id).into_iter().map(|one| work.platform(one)).collect::<Vec<_>>();
        same && then
            && !apart
            && !is_later()
            && !is_asked_anew()
            && !others().iter().any(|one| *one == platform || !request.matter.is_empty() && own.contains(one))
    };
    let found = work.matters.values().filter(fits).min_by_key(|matter| (matter.opened_at, matter.id.clone()))?;
    Some(found.id.clone())
}

/// Whether it was asked at the same time: a matter that nobody ever ended must not swallow what is asked a year later.
fn is_near(matter: &Matter, request: &Request) -> bool {
    let promised = !matter.due_on.is_empty() && clock::iso_date(due::day(request.first_at)) <= matter.due_on;
    promised && request.first_at >= matter.opened_at || (request.first_at - matter.opened_at).abs() <= TOGETHER
}

/// Two matters are one: the one goes on that somebody works on, else the older, unless it [`gives_way`]. If both are worked on,
/// a human decides.
fn unite(work: &mut Work<'_>, own: &str, other: &str, link: &str, by: &str) {
    let (Some(a), Some(b)) = (work.matters.get(own), work.matters.get(other)) else { return };
    let (older, younger) = if (a.opened_at, &a.id) < (b.opened_at, &b.id) { (a, b) } else { (b, a) };
    let stays = |one: &Matter| one.is_begun() || !one.is_open();
    let (from, into) = match (stays(older), stays(younger)) {
        (true, true) => return,
        (false, true) => (older, younger),
        (false, false) if gives_way(work, older, younger) => (older, younger),
        _ => (younger, older),
    };
    let (from, into) = (from.clone(), into.id.clone());
    work.join(&from.id, &into, link, by);
    let Some(matter) = work.matters.get_mut(&into) else { return };
    matter.opened_at = matter.opened_at.min(from.opened_at);
    // Else no department would have it until the platform that accepted it says more.
    if matter.is_open() && matter.accepted_at == 0 && from.accepted_at > 0 {
        matter.enter("follow", "ACCEPTED", by, from.accepted_at, String::new());
    }
}

/// A department keeps the younger one if the older is not accepted, or was submitted anew since. Only if it follows the same
/// cases: they are found by citizen and item.
fn gives_way(work: &Work<'_>, older: &Matter, younger: &Matter) -> bool {
    // A matter may have yet to hear whose it is.
    let citizen = |matter: &Matter| {
        let first = work.requests_of(&matter.id).into_iter().find(|one| one.link == FIRST);
        first.map_or(&matter.person, |one| &one.person).clone()
    };
    let person = citizen(older);
    let is_same = older.item == younger.item && (person.is_empty() || person == citizen(younger));
    // Not by state or partner: what is accepted is dispatched only at the end of its batch.
    is_same && younger.accepted_at > 0 && (older.accepted_at == 0 || work.asked_at(younger) < work.asked_at(older))
}

/// Opens a matter for a request.
fn open(work: &mut Work<'_>, request: &Request, by: &str) {
    let id = id_of(&request.object_id, "");
    let mut matter = Matter::new(id, &request.request_no, &request.item, (&request.division, &request.person), request.first_at);
    matter.claim = claim(work, &matter);
    matter.note("open", by, request.first_at, String::new());
    set(work, &request.object_id, &matter.id, FIRST);
    work.matters.insert(matter.id.clone(), matter);
}

pub(super) fn set(work: &mut Work<'_>, request: &str, matter: &str, link: &str) {
    let Some(found) = work.requests.get_mut(request) else { return };
    // Its platform was told when it came there.
    if found.matter != matter {
        work.brought.insert(request.to_owned());
    }
    (found.matter, found.link) = (matter.to_owned(), link.to_owned());
    work.touched.insert(request.to_owned());
}

/// The first free number of the citizen and item. Two processes that open a matter each would take the same one.
fn claim(work: &Work<'_>, matter: &Matter) -> String {
    if matter.person.is_empty() || work.crowds.has(&matter.person, &matter.item) {
        return String::new();
    }
    let beginning = format!("{}/{}/", matter.person, matter.item);
    let taken = work.claims(&beginning);
    (1..).map(|number: u32| format!("{beginning}{number}")).find(|claim| !taken.contains(claim.as_str())).unwrap_or_default()
}

/// The id of the matter that a request opens; `salt` tells a second one of it apart.
pub(super) fn id_of(object: &str, salt: &str) -> String {
    let digest = Sha256::new().chain_update("matter\n").chain_update(object).chain_update(salt).finalize();
    format!("sm_{}", unlike_numbers(&digest[..12]))
}

pub(super) fn busy() -> Fault {
    Error::Taken("the matter is changed by others all the time".to_owned()).fault()
}
