//! Manual linking: an officer moves a request into a matter, or separates it from one.

use super::{sync_from_request, sync_withdrawals, unlink};
use crate::{
    CommunityServices, MAX_ATTEMPTS, NO_LINK, NO_MATTER, NO_REQUEST,
    actions::validate_text,
    busy, list,
    matter::Matter,
    repository::requests,
    request::{MANUAL, PlatformRequest},
    unit_of_work::UnitOfWork,
};
use db::Error;
use errors::Fault;
use model::clock;
use versions::latest;

/// Finds a platform request (an application as one citizen-facing platform reports it) by its number, or by `SYSTEM/NUMBER`.
/// Fails if there is no match or more than one.
async fn request_of(services: &CommunityServices, name: &str) -> Result<PlatformRequest, Fault> {
    let mut found = requests::named(&services.store, name).await.map_err(|error| error.fault())?;
    let fault = |message: &'static str| Fault::new(NO_REQUEST, message);
    match found.len() {
        1 => Ok(found.remove(0)),
        0 => Err(fault("no request has this number").hint("`civilhub service list` shows the numbers")),
        _ => Err(fault("several systems have a request with this number").expected("SYSTEM/NUMBER")),
    }
}

/// Returns the version of the platform request `found` that `work` has loaded. Fails if it has moved to another service request
/// since it was found.
fn ensure_unmoved(work: &UnitOfWork<'_>, found: &PlatformRequest) -> Result<PlatformRequest, Fault> {
    let current = work.requests.get(&found.object_id).filter(|current| current.matter == found.matter);
    current
        .cloned()
        .ok_or_else(|| Error::Conflict("the platform request has moved to another service request".to_owned()).fault())
}

/// Moves the platform request with this `number` into the service request `into` on behalf of the officer `by`, and returns
/// that service request. The department is not sent a second request.
///
/// # Errors
/// The request or matter is unknown, the request is already there, the matter has ended, the reason is missing, or the
/// database failed.
pub async fn move_request(
    services: &CommunityServices,
    number: &str,
    into: &str,
    by: &str,
    reason: &str,
) -> Result<Matter, Fault> {
    validate_text(reason, "--reason")?;
    validate_text(by, "--by")?;
    let request = request_of(services, number).await?;
    for _ in 0..MAX_ATTEMPTS {
        let mut work = UnitOfWork::of(services, &[&request.matter, into]).await.map_err(|error| error.fault())?;
        let target = work.matters.get(into).ok_or_else(|| Fault::new(NO_MATTER, "service request not found"))?;
        if request.matter == into || !target.is_open() || request.matter.is_empty() {
            let fault = Fault::new(NO_LINK, "the platform request cannot be moved to this service request");
            return Err(fault.expected("an open service request that does not already contain it"));
        }
        let current = ensure_unmoved(&work, &request)?;
        // Only an acceptance carries over. An ending that the platform reported belongs to the old matter.
        let accepts = target.accepted_at == 0
            && matches!(current.status.as_str(), "ACCEPTED" | "DISPATCHED" | "PROCESSING" | "SUSPENDED")
            && work.matters.get(&request.matter).is_some_and(Matter::is_open);
        let note = services.keys.seal(reason.as_bytes());
        if work.requests_of(&request.matter).len() == 1 {
            work.join(&request.matter, into, MANUAL, by);
        } else {
            // Also update the old matter. Otherwise two officers could each remove one of its last two requests.
            if let Some(old) = work.matters.get_mut(&request.matter) {
                old.record_step("separate", by, clock::millis(), note.clone());
            }
            work.add_to_matter(&request.object_id, into, MANUAL, by);
            sync_withdrawals(&mut work, &request.matter);
        }
        if accepts {
            sync_from_request(&mut work, &PlatformRequest { matter: into.to_owned(), ..current });
        }
        let Some(matter) = work.matters.get_mut(into) else { continue };
        matter.record_step("hand-over", by, clock::millis(), note);
        work.decided = Some(("service-hand-over", into.to_owned()));
        match work.save().await {
            Ok(()) => return list::find_matter(&services.store, into).await,
            Err(Error::Conflict(_)) => {}
            Err(error) => return Err(error.fault()),
        }
    }
    Err(busy())
}

/// Restores the erased applicant data of the platform request `id` from its latest stored version, if that has a name. The data
/// is erased when a service request ends, but the department of the new service request needs it.
async fn restore_applicant(work: &mut UnitOfWork<'_>, id: &str) -> Result<(), Error> {
    let services = work.services;
    let Some(request) = work.requests.get_mut(id).filter(|one| one.record.is_empty()) else { return Ok(()) };
    let last = latest::readable(&services.store, &services.keys, std::slice::from_ref(&request.object_id)).await?.pop();
    if let Some(event) = last.filter(|event| event.data.record["applicant_name"].is_string()) {
        request.record = services.keys.seal(event.data.record.to_string().as_bytes());
        work.restored_applicants.insert(id.to_owned());
    }
    Ok(())
}

/// Moves the wrongly linked platform request with this `number` into a new service request on behalf of the officer `by`, and
/// returns the new service request.
///
/// # Errors
/// The request is unknown or is its matter's only request, the reason is missing, or the database failed.
pub async fn separate(services: &CommunityServices, number: &str, by: &str, reason: &str) -> Result<Matter, Fault> {
    validate_text(reason, "--reason")?;
    validate_text(by, "--by")?;
    let request = request_of(services, number).await?;
    for _ in 0..MAX_ATTEMPTS {
        let mut work = UnitOfWork::of(services, &[&request.matter]).await.map_err(|error| error.fault())?;
        if work.requests_of(&request.matter).len() < 2 {
            let fault = Fault::new(NO_LINK, "the service request has no other platform request");
            return Err(fault.hint("`civilhub service show` lists the platform requests of a service request"));
        }
        restore_applicant(&mut work, &request.object_id).await.map_err(|error| error.fault())?;
        let (current, note) = (ensure_unmoved(&work, &request)?, services.keys.seal(reason.as_bytes()));
        let id = unlink::move_to_new_matter(&mut work, &current, MANUAL, by, note);
        work.decided = Some(("service-separate", id.clone()));
        match work.save().await {
            Ok(()) => return list::find_matter(&services.store, &id).await,
            Err(Error::Conflict(_)) => {}
            Err(error) => return Err(error.fault()),
        }
    }
    Err(busy())
}
