//! Links that a human decides: a request is handed over to a matter, or taken out of one.

use super::{HAND, busy, hear, hear_given_up};
use crate::service::{
    Desk, NO_LINK, NO_MATTER, NO_REQUEST, TRIES,
    act::words,
    leave, list,
    matter::Matter,
    request::{self, Request},
    work::Work,
};
use base::{clock, error::Fault};
use store::{Error, latest};

/// The request of this number, `SYSTEM/NUMBER` where several systems have it.
async fn request_of(desk: &Desk, name: &str) -> Result<Request, Fault> {
    let mut found = request::named(&desk.store, name).await.map_err(|error| error.fault())?;
    let fault = |message: &'static str| Fault::new(NO_REQUEST, message);
    match found.len() {
        1 => Ok(found.remove(0)),
        0 => Err(fault("there is no request of this number").hint("`civilhub service list` shows the numbers")),
        _ => Err(fault("several systems have a request of this number").expected("SYSTEM/NUMBER")),
    }
}

/// The request as it is now, if it is still in the matter in which it was found.
fn unmoved(work: &Work<'_>, found: &Request) -> Result<Request, Fault> {
    let now = work.requests.get(&found.object_id).filter(|now| now.matter == found.matter);
    now.cloned().ok_or_else(|| Error::Taken("the request is in another matter now".to_owned()).fault())
}

/// Puts a request into a matter by hand: no second request goes to the department. Answers the matter.
///
/// # Errors
/// Request or matter are unknown, it is there already, the matter is over, there is no reason, or the store fails.
pub async fn hand_over(desk: &Desk, number: &str, into: &str, by: &str, reason: &str) -> Result<Matter, Fault> {
    words(reason, "--reason")?;
    words(by, "--by")?;
    let request = request_of(desk, number).await?;
    for _ in 0..TRIES {
        let mut work = Work::of(desk, &[&request.matter, into]).await.map_err(|error| error.fault())?;
        let target = work.matters.get(into).ok_or_else(|| Fault::new(NO_MATTER, "there is no such matter"))?;
        if request.matter == into || !target.is_open() || request.matter.is_empty() {
            let fault = Fault::new(NO_LINK, "the request cannot be handed over to this matter");
            return Err(fault.expected("an open matter in which it is not yet"));
        }
        let now = unmoved(&work, &request)?;
        // Only an acceptance comes along: an end that its platform has told is that of the matter which it leaves.
        let accepts = target.accepted_at == 0
            && matches!(now.status.as_str(), "ACCEPTED" | "DISPATCHED" | "PROCESSING" | "SUSPENDED")
            && work.matters.get(&request.matter).is_some_and(Matter::is_open);
        let note = desk.keys.seal(reason.as_bytes());
        if work.requests_of(&request.matter).len() == 1 {
            work.join(&request.matter, into, HAND, by);
        } else {
            // The matter that it leaves changes too, or two officers could each take one of its last two requests.
            if let Some(old) = work.matters.get_mut(&request.matter) {
                old.note("separate", by, clock::millis(), note.clone());
            }
            work.bring(&request.object_id, into, HAND, by);
            hear_given_up(&mut work, &request.matter);
        }
        if accepts {
            hear(&mut work, &Request { matter: into.to_owned(), ..now });
        }
        let Some(matter) = work.matters.get_mut(into) else { continue };
        matter.note("hand-over", by, clock::millis(), note);
        work.decided = Some(("service-hand-over", into.to_owned()));
        match work.save().await {
            Ok(()) => return list::one(&desk.store, into).await,
            Err(Error::Taken(_)) => {}
            Err(error) => return Err(error.fault()),
        }
    }
    Err(busy())
}

/// What names the applicant is given up when a matter is over, and the department of the new one needs it. It is taken from the
/// latest version of the request, if that has a name.
async fn recall(work: &mut Work<'_>, id: &str) -> Result<(), Error> {
    let desk = work.desk;
    let Some(request) = work.requests.get_mut(id).filter(|one| one.record.is_empty()) else { return Ok(()) };
    let last = latest::readable(&desk.store, &desk.keys, std::slice::from_ref(&request.object_id)).await?.pop();
    if let Some(event) = last.filter(|event| event.data.record["applicant_name"].is_string()) {
        request.record = desk.keys.seal(event.data.record.to_string().as_bytes());
        work.recalled.insert(id.to_owned());
    }
    Ok(())
}

/// Takes a request out of a matter that is not its own, into one of its own. Answers that one.
///
/// # Errors
/// The request is unknown or the only one of its matter, there is no reason, or the store fails.
pub async fn separate(desk: &Desk, number: &str, by: &str, reason: &str) -> Result<Matter, Fault> {
    words(reason, "--reason")?;
    words(by, "--by")?;
    let request = request_of(desk, number).await?;
    for _ in 0..TRIES {
        let mut work = Work::of(desk, &[&request.matter]).await.map_err(|error| error.fault())?;
        if work.requests_of(&request.matter).len() < 2 {
            let fault = Fault::new(NO_LINK, "the request is the only one of its matter");
            return Err(fault.hint("`civilhub service show` lists the requests of a matter"));
        }
        recall(&mut work, &request.object_id).await.map_err(|error| error.fault())?;
        let (now, note) = (unmoved(&work, &request)?, desk.keys.seal(reason.as_bytes()));
        let id = leave::take_out(&mut work, &now, HAND, by, note);
        work.decided = Some(("service-separate", id.clone()));
        match work.save().await {
            Ok(()) => return list::one(&desk.store, &id).await,
            Err(Error::Taken(_)) => {}
            Err(error) => return Err(error.fault()),
        }
    }
    Err(busy())
}
