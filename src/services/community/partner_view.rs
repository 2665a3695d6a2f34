//! Filters a service request by a partner's agreement when a department or platform queries it.

use serde_json::{Value, json};

use super::{
    CommunityServices, NO_REQUEST,
    list::summary_json,
    matter::Matter,
    outbox, partners,
    request::{self, PlatformRequest},
    unit_of_work::find,
};
use db::Error;
use errors::Fault;
use model::event::DeliveryId;

/// Looks up a platform's request by number. Returns its status, and its [`Matter`] once the request has been processed.
///
/// # Errors
/// The platform has no such request, or the database failed.
pub async fn find_platform_request(
    desk: &CommunityServices,
    partner: &str,
    number: &str,
) -> Result<(String, Option<Matter>), Fault> {
    let failed = |error: Error| error.fault();
    let own = |one: &PlatformRequest| {
        partners::platform(&desk.agreements, &one.system, &one.request_no).is_some_and(|found| found.slug == partner)
    };
    let found = request::numbered(&desk.store, "", number).await.map_err(failed)?.into_iter().find(own);
    let request = found.ok_or_else(|| Fault::new(NO_REQUEST, "there is no request of this number"))?;
    let matter = find(&desk.store, &[&request.matter]).await.map_err(failed)?.into_iter().next();
    if matter.as_ref().is_some_and(|matter| !is_covered_by_agreement(desk, partner, matter)) {
        return Err(Fault::new(NO_REQUEST, "no agreement in force covers the request"));
    }
    Ok((request.status, matter))
}

/// Returns whether an active agreement of the partner covers the service request.
pub fn is_covered_by_agreement(desk: &CommunityServices, partner: &str, matter: &Matter) -> bool {
    outbox::filtered_status(desk, partner, matter, None).is_some()
}

/// Returns the result as the partner's agreement discloses it, with the delivery ID needed to decrypt encrypted fields.
///
/// # Errors
/// The stored result cannot be decrypted.
pub fn agreed_result(desk: &CommunityServices, partner: &str, matter: &Matter) -> Result<Option<(Value, DeliveryId)>, Error> {
    let copy = outbox::filtered_status(desk, partner, matter, outbox::result(&desk.keys, matter)?);
    Ok(copy.and_then(|mut copy| Some((copy.event.data.record.get_mut("result")?.take(), copy.delivery))))
}

/// Renders a service request for a partner, with fields and division disclosed as its agreement specifies. Returns `None`
/// without an active agreement.
pub fn shown_to(desk: &CommunityServices, partner: &str, matter: &Matter) -> Option<Value> {
    let agreed = |result| outbox::filtered_status(desk, partner, matter, result);
    let (copy, mut shown) = (agreed(Some(json!({}))).or_else(|| agreed(None))?, summary_json(matter));
    shown["division_code"] = json!(copy.event.division);
    for (field, value) in copy.event.data.record.as_object().into_iter().flatten() {
        if let Some(plain) = shown.get_mut(field).filter(|plain| !plain.is_array()) {
            plain.clone_from(value);
        }
    }
    Some(shown)
}

/// Returns the result for a department: in full if that department decided it, and otherwise filtered by its agreement.
///
/// # Errors
/// The result cannot be decrypted.
pub fn result_for(desk: &CommunityServices, department: &str, matter: &Matter) -> Result<Option<Value>, Error> {
    if matter
        .course
        .iter()
        .rfind(|step| matches!(step.act.as_str(), "complete" | "reject"))
        .is_some_and(|step| step.by == department)
    {
        return outbox::result(&desk.keys, matter);
    }
    Ok(agreed_result(desk, department, matter)?.map(|(result, _)| result))
}
