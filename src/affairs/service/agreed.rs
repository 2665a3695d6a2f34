//! What a department or a platform may see of a matter when it asks.

use serde_json::{Value, json};

use super::{
    Desk, NO_REQUEST,
    list::shown,
    matter::Matter,
    partners,
    request::{self, Request},
    telling,
    work::find,
};
use base::{envelope::DeliveryId, error::Fault};
use store::Error;

/// The request of a platform: its status and the matter it belongs to, if it has been looked at.
///
/// # Errors
/// There is none of this number on the platform, or the store fails.
pub async fn of_platform(desk: &Desk, partner: &str, number: &str) -> Result<(String, Option<Matter>), Fault> {
    let failed = |error: Error| error.fault();
    let own = |one: &Request| {
        partners::platform(&desk.agreements, &one.system, &one.request_no).is_some_and(|found| found.slug == partner)
    };
    let found = request::numbered(&desk.store, "", number).await.map_err(failed)?.into_iter().find(own);
    let request = found.ok_or_else(|| Fault::new(NO_REQUEST, "there is no request of this number"))?;
    let matter = find(&desk.store, &[&request.matter]).await.map_err(failed)?.into_iter().next();
    if matter.as_ref().is_some_and(|matter| !is_agreed(desk, partner, matter)) {
        return Err(Fault::new(NO_REQUEST, "no agreement in force covers the request"));
    }
    Ok((request.status, matter))
}

/// Whether an agreement of the partner that is in force covers the matter.
pub fn is_agreed(desk: &Desk, partner: &str, matter: &Matter) -> bool {
    telling::agreed(desk, partner, matter, None).is_some()
}

/// As much of the result as the agreement of the partner shows, and the id without which it cannot open what is encrypted.
///
/// # Errors
/// It cannot be opened.
pub fn agreed_result(desk: &Desk, partner: &str, matter: &Matter) -> Result<Option<(Value, DeliveryId)>, Error> {
    let copy = telling::agreed(desk, partner, matter, telling::result(&desk.keys, matter)?);
    Ok(copy.and_then(|mut copy| Some((copy.event.data.record.get_mut("result")?.take(), copy.delivery))))
}

/// A matter for a partner: in the forms that its agreement gives the fields, and with as much of the division as it shows. None
/// without an agreement in force.
pub fn shown_to(desk: &Desk, partner: &str, matter: &Matter) -> Option<Value> {
    let agreed = |result| telling::agreed(desk, partner, matter, result);
    let (copy, mut shown) = (agreed(Some(json!({}))).or_else(|| agreed(None))?, shown(matter));
    shown["division_code"] = json!(copy.event.division);
    for (field, value) in copy.event.data.record.as_object().into_iter().flatten() {
        if let Some(plain) = shown.get_mut(field).filter(|plain| !plain.is_array()) {
            plain.clone_from(value);
        }
    }
    Some(shown)
}

/// The result of a matter for its department: what it has decided itself, and of another's decision what its agreement shows.
///
/// # Errors
/// The result cannot be opened.
pub fn result_for(desk: &Desk, department: &str, matter: &Matter) -> Result<Option<Value>, Error> {
    if matter
        .course
        .iter()
        .rfind(|step| matches!(step.act.as_str(), "complete" | "reject"))
        .is_some_and(|step| step.by == department)
    {
        return telling::result(&desk.keys, matter);
    }
    Ok(agreed_result(desk, department, matter)?.map(|(result, _)| result))
}
