//! Filters a service request by a partner's agreement when a department or platform queries it.

use serde_json::{Value, json};

use super::{
    CommunityServices, NO_REQUEST,
    list::summary_json,
    matter::Matter,
    outbox, partners,
    repository::{matters::find, requests},
    request::PlatformRequest,
};
use db::Error;
use errors::Fault;
use model::event::DeliveryId;

/// Looks up a request that the citizen-facing platform `partner` submitted, by its number. Returns the status that the platform
/// reported, and the hub's service request ([`Matter`]), which is `None` until the request has been processed.
///
/// # Errors
/// The platform has no such request, or the database failed.
pub async fn find_platform_request(
    services: &CommunityServices,
    partner: &str,
    number: &str,
) -> Result<(String, Option<Matter>), Fault> {
    let failed = |error: Error| error.fault();
    let is_own = |one: &PlatformRequest| {
        partners::platform(&services.agreements, &one.system, &one.request_no).is_some_and(|found| found.slug == partner)
    };
    let found = requests::numbered(&services.store, "", number).await.map_err(failed)?.into_iter().find(is_own);
    let request = found.ok_or_else(|| Fault::new(NO_REQUEST, "no request has this number"))?;
    let matter = find(&services.store, &[&request.matter]).await.map_err(failed)?.into_iter().next();
    if matter.as_ref().is_some_and(|matter| !is_covered_by_agreement(services, partner, matter)) {
        return Err(Fault::new(NO_REQUEST, "no active agreement covers the request"));
    }
    Ok((request.status, matter))
}

/// Returns whether an active agreement of the partner covers the service request.
pub fn is_covered_by_agreement(services: &CommunityServices, partner: &str, matter: &Matter) -> bool {
    outbox::filtered_status(services, partner, matter, None).is_some()
}

/// Returns the decision on a service request as the partner's agreement discloses it, with the delivery ID needed to decrypt
/// encrypted fields. Returns `None` if there is no decision or the partner may not see it.
///
/// # Errors
/// The stored result cannot be decrypted.
pub fn agreed_result(services: &CommunityServices, partner: &str, matter: &Matter) -> Result<Option<(Value, DeliveryId)>, Error> {
    let copy = outbox::filtered_status(services, partner, matter, outbox::result(&services.keys, matter)?);
    Ok(copy.and_then(|mut copy| Some((copy.event.data.record.get_mut("result")?.take(), copy.delivery))))
}

/// Renders a service request for a partner, with fields and division disclosed as its agreement specifies. Returns `None`
/// without an active agreement.
pub fn shown_to(services: &CommunityServices, partner: &str, matter: &Matter) -> Option<Value> {
    let agreed = |result| outbox::filtered_status(services, partner, matter, result);
    let (copy, mut shown) = (agreed(Some(json!({}))).or_else(|| agreed(None))?, summary_json(matter));
    shown["division_code"] = json!(copy.event.division);
    for (field, value) in copy.event.data.record.as_object().into_iter().flatten() {
        if let Some(plain) = shown.get_mut(field).filter(|plain| !plain.is_array()) {
            plain.clone_from(value);
        }
    }
    Some(shown)
}

/// Returns the decision on a service request for a department: in full if that department made it, and otherwise filtered by
/// its agreement. Returns `None` if there is none to disclose.
///
/// # Errors
/// The result cannot be decrypted.
pub fn result_for(services: &CommunityServices, department: &str, matter: &Matter) -> Result<Option<Value>, Error> {
    if matter
        .course
        .iter()
        .rfind(|step| matches!(step.act.as_str(), "complete" | "reject"))
        .is_some_and(|step| step.by == department)
    {
        return outbox::result(&services.keys, matter);
    }
    Ok(agreed_result(services, department, matter)?.map(|(result, _)| result))
}
