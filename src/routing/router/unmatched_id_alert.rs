//! Raises an alert for records that grant or end aid but whose ID number does not identify their person.
//!
//! For example, 李杨宝宝 may be a real name, or a newborn listed under its mother's number. The record cannot show which, because
//! adapters derive the birth date from the number.

use serde_json::json;

use super::Item;
use errors::Code;
use identity::index::{PersonQuery, Resolution, number::is_borrowed_number};
use model::{cases::Flag, china::placeholder_name::nameless, event::Quality};
use versions::facts::alert;

/// The ID number next to a descriptive placeholder name is not treated as that person's own.
const NUMBER_NOT_USED: Code = Code::new(7412);
/// The datasets from which the settlement service determines the start and end of entitlement.
pub(super) const ENTITLING: [&str; 4] = ["assistance-case", "household", "welfare-entitlement", "funeral-record"];
/// The final states of a case or entitlement, in which nobody expects aid from it.
const ENDED: [&str; 5] = ["NOT_ACCEPTED", "REJECTED", "WITHDRAWN", "TERMINATED", "ended"];

/// Flags a record that affects ongoing benefit entitlement if the resident ID number in `query` appears to belong to someone
/// other than the named person. `answer` is the person index's result for `query`.
pub(super) fn check_person(item: &mut Item, query: &PersonQuery, answer: &Resolution) {
    let (Some(name), Some(number)) = (&query.name, &query.number) else { return };
    // The index adds a remark for a relative's number. Other names need not be analysed again.
    let is_suspect = ENTITLING.contains(&item.event.dataset_name()) && (!answer.remarks.is_empty() || nameless(name).is_some());
    let is_ended = item.event.data.record["status"].as_str().is_some_and(|status| ENDED.contains(&status));
    if is_suspect && !is_ended && is_borrowed_number(number, query.birth_date.as_deref(), name) {
        item.unmatched_persons.push(answer.key.as_str().to_owned());
        flag(item);
    }
}

/// Flags a cremation record for a supervision alert if the adapter removed its resident ID number (quality remark
/// `id-number-without-name`).
pub(super) fn check_cremation(item: &mut Item) {
    let is_left_out = |remark: &Quality| remark.rule == "id-number-without-name";
    if item.event.dataset_name() == "funeral-record" && item.event.data.quality.iter().any(is_left_out) {
        flag(item);
    }
}

fn flag(item: &mut Item) {
    let flag =
        Flag { code: NUMBER_NOT_USED, rule: alert::NUMBER_NOT_USED, severity: "medium", field: "name", evidence: json!({}) };
    // A backfilled record was flagged when it first arrived, and deletions raise no alert.
    if item.event.backfill.is_none() && !item.event.is_deletion() && !item.flags.contains(&flag) {
        item.flags.push(flag);
    }
}
