//! Records that give or end aid, and whose number does not lead to their person. 李杨宝宝 may be an own name or a newborn's under its
//! mother's number, and nothing in a record tells which: adapters take the birthday from the number. So the office is told.

use serde_json::json;

use super::Item;
use base::{cases::Flag, domain::unnamed::nameless, envelope::Quality, error::Code};
use people::identity::{PersonQuery, Resolution, number::is_anothers};
use store::facts::alert;

/// The number beside a name that only describes somebody is not taken for that person's.
const NUMBER_NOT_USED: Code = Code::new(7412);
/// By these the settlement window entitles, and ceases to.
pub(super) const ENTITLING: [&str; 4] = ["assistance-case", "household", "welfare-entitlement", "funeral-record"];
/// States of a case or an entitlement that is over: nobody waits for aid by it.
const ENDED: [&str; 5] = ["NOT_ACCEPTED", "REJECTED", "WITHDRAWN", "TERMINATED", "ended"];

/// Flags a record by one of its persons; `answer` is the index's about that one.
pub(super) fn of_person(item: &mut Item, query: &PersonQuery, answer: &Resolution) {
    let (Some(name), Some(number)) = (&query.name, &query.number) else { return };
    // A relative's number is remarked as odd. Other names are not read a second time.
    let is_suspect = ENTITLING.contains(&item.event.dataset_name()) && (!answer.remarks.is_empty() || nameless(name).is_some());
    let is_ended = item.event.data.record["status"].as_str().is_some_and(|status| ENDED.contains(&status));
    if is_suspect && !is_ended && is_anothers(number, query.birth_date.as_deref(), name) {
        item.unfound.push(answer.key.as_str().to_owned());
        flag(item);
    }
}

/// Flags a cremation whose number the adapter has left out.
pub(super) fn of_death(item: &mut Item) {
    let is_left_out = |remark: &Quality| remark.rule == "id-number-without-name";
    if item.event.dataset_name() == "funeral-record" && item.event.data.quality.iter().any(is_left_out) {
        flag(item);
    }
}

fn flag(item: &mut Item) {
    let flag =
        Flag { code: NUMBER_NOT_USED, rule: alert::NUMBER_NOT_USED, severity: "medium", field: "name", evidence: json!({}) };
    // What one receiver gets late was flagged when it came, and a deletion gives no alert.
    if item.event.backfill.is_none() && !item.event.is_deletion() && !item.flags.contains(&flag) {
        item.flags.push(flag);
    }
}
