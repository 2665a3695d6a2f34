//! The per-dataset rules for carrying history into a new fact version, and accessors for that history.

use std::cmp::Ordering;

use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::{ACCOUNT, FactVersion};
use crate::facts::{
    Fact,
    field::{ENDED_ON, KNOWN_FROM},
};
use model::{cases::is_granted, clock};

/// The names of the history fields in a fact's body.
const CASES: &str = "earlier_cases";
const ACCOUNTS: &str = "earlier_accounts";
const TERMS: &str = "earlier_terms";
const CARED_FROM: &str = "cared_from";
const GRANTED: &str = "granted";
const GAVE_UNTIL: &str = "gave_until";

/// The days within which an application is decided, including after an objection.
const DAYS_TO_DECIDE: i64 = 90;

/// A function that adds history from the previous version to a new fact's fields.
type CarryOverFn = fn(&FactVersion, &Fact, &mut Value);

/// The first and last day of a contract. An open-ended contract has an empty last day.
pub type ContractTerm = [String; 2];

pub(super) fn of(dataset: &str) -> Option<CarryOverFn> {
    match dataset {
        "assistance-case" => Some(case),
        "welfare-entitlement" => Some(allowance),
        "institution" => Some(contract),
        _ => None,
    }
}

/// Removes and returns the earlier, ended assistance cases that a case's stored fields keep under the same source key, each
/// with its `division`. They count as separate records.
pub fn earlier_cases(case: &mut Value) -> Vec<Value> {
    take_out(case, CASES)
}

/// Removes and returns the former bank accounts from an allowance's stored fields, each as the account hash and the last month
/// (`YYYYMM`) in which it was used.
pub fn former_accounts(allowance: &mut Value) -> Vec<[String; 2]> {
    take_out(allowance, ACCOUNTS)
}

/// Returns an institution's contract periods as `[first day, last day]`, with the current one last. An open-ended period has an
/// empty last day.
pub fn terms(institution: &Value) -> Vec<ContractTerm> {
    let mut terms: Vec<ContractTerm> = serde_json::from_value(institution[TERMS].clone()).unwrap_or_default();
    let present = ["contract_from", "contract_to"].map(|field| text(institution, field).to_owned());
    terms.extend(Some(present).filter(|[from, _]| !from.is_empty()));
    terms
}

/// Removes earlier cases, former accounts and earlier contract terms from a supervision fact's body for display, because they
/// may belong to another county.
pub fn without_history(mut body: Value) -> Value {
    for field in [CASES, ACCOUNTS, TERMS] {
        take_out::<Value>(&mut body, field);
    }
    body
}

/// Copies the history of an assistance case from its `previous` version into `new`, the fields of the next version. For
/// example, a case without a start date keeps the day on which it was first seen. If `new` is a new application, the ended
/// cases are kept in its `earlier_cases`.
fn case(previous: &FactVersion, fact: &Fact, new: &mut Value) {
    if previous.is_deleted {
        return;
    }
    let mut old = previous.fields();
    if let Some(day) = cared_from(&old, fact).filter(|_| is_cared_for(new)) {
        new[CARED_FROM] = day.into();
    }
    if was_refused(&old, new, &fact.day) {
        new[GRANTED] = false.into();
    }
    if let Some(day) = gave_until(&old, new, &fact.day).filter(|_| previous.shares_person(fact)) {
        new[GAVE_UNTIL] = day.into();
    }
    // If the body lacks the field, as those of earlier releases do, use the day on which it was stored.
    let since = old[KNOWN_FROM].as_str().or(previous.stored_on.as_deref());
    if let Some(since) = since.filter(|since| *since < text(new, KNOWN_FROM)) {
        new[KNOWN_FROM] = since.into();
    }
    let mut earlier = earlier_cases(&mut old);
    // A family keeps its case when its head changes. Extreme-poverty support (TK) is personal, and most such cases share one
    // application date.
    let is_same_case = previous.shares_person(fact) || old["apply_date"] == new["apply_date"] && new["category"] != "TK";
    if old["status"] == "TERMINATED" && !is_corrected(&old, new) || is_reapplication(&old, new) {
        old["status"] = "TERMINATED".into();
        old["division"] = previous.division.as_ref().into();
        earlier.push(old);
    }
    // An earlier application date supersedes all cases that began later. For one application, the latest termination wins.
    earlier.retain(|case| match text(case, "apply_date").cmp(text(new, "apply_date")) {
        Ordering::Equal => new["status"] != "TERMINATED",
        order => order.is_lt(),
    });
    if !earlier.is_empty() && is_same_case {
        new[CASES] = earlier.into();
    }
}

fn is_over(case: &Value) -> bool {
    matches!(text(case, "status"), "SUSPENDED" | "TERMINATED")
}

/// Returns whether an assistance case that `new` reports as `TERMINATED` on `day` was in fact a refused application. Some
/// sources have no refused state.
///
/// The case must show no grant, and must have ended within `DAYS_TO_DECIDE` days of the application. A case that ended later
/// may have been granted unobserved or reviewed twice.
fn was_refused(old: &Value, new: &Value, day: &str) -> bool {
    let has_granted_step = new["history"].as_array().into_iter().flatten().any(|step| is_granted(text(step, "step")));
    if new["status"] != "TERMINATED"
        || has_granted_step
        || new["begin_month"].is_string()
        || old["apply_date"] != new["apply_date"]
    {
        return false;
    }
    let days =
        clock::parse_day(day).zip(clock::parse_day(text(new, "apply_date"))).map(|(end, applied)| (end - applied).whole_days());
    old[GRANTED] == false || !is_over(old) && !is_granted(text(old, "status")) && days.is_some_and(|days| days <= DAYS_TO_DECIDE)
}

/// Returns the day on which a granted assistance case stopped giving aid. That is `day`, the date of `new`, if `old` was still
/// granted, and otherwise the day stored in `old`, if any. Returns `None` unless `new` is suspended or terminated. For a source
/// without an application date, this is the date of the last change.
fn gave_until<'a>(old: &'a Value, new: &Value, day: &'a str) -> Option<&'a str> {
    if is_granted(text(old, "status")) { Some(day) } else { old[GAVE_UNTIL].as_str() }.filter(|_| is_over(new))
}

/// Returns whether the person needs care, which entitles them to a care fee.
fn is_cared_for(case: &Value) -> bool {
    matches!(text(case, "self_care"), "2" | "3")
}

/// Returns the day from which a person has needed care: the day of `fact` if the `old` version showed them as self-reliant,
/// otherwise the day stored in `old`. Returns `None` if the hub never observed the change.
fn cared_from<'a>(old: &'a Value, fact: &'a Fact) -> Option<&'a str> {
    if text(old, "self_care") == "1" { Some(&fact.day) } else { old[CARED_FROM].as_str() }
}

/// Returns whether `next` corrects the `ended` assistance case instead of being a new application. A correction is rejected,
/// not accepted or withdrawn with the same application date, or terminated with an application date before any recorded end.
///
/// An open case is never a correction. The recorded end is only the row's last change, so a new application may predate it.
fn is_corrected(ended: &Value, next: &Value) -> bool {
    match text(next, "status") {
        "REJECTED" | "NOT_ACCEPTED" | "WITHDRAWN" => ended["apply_date"] == next["apply_date"],
        "TERMINATED" => last_changed(ended).is_none_or(|end| text(next, "apply_date") < end),
        _ => false,
    }
}

/// Returns whether `new` is a new application after the suspended assistance case `old`. It must have a later application date,
/// not before the suspension, and be neither suspended nor terminated. Such an application ends the old case without waiting
/// for it to be closed.
fn is_reapplication(old: &Value, new: &Value) -> bool {
    let applied = text(new, "apply_date");
    let is_later = text(old, "apply_date") < applied && last_changed(old).is_some_and(|suspended| suspended <= applied);
    old["status"] == "SUSPENDED" && is_later && !is_over(new)
}

fn last_changed(case: &Value) -> Option<&str> {
    text(case["history"].as_array()?.last()?, "at").get(..10)
}

/// Adds an allowance's end date and former bank accounts to the fields `new`, based on its `previous` version if both concern
/// the same person. Most sources do not report them, but the hub has observed them.
fn allowance(previous: &FactVersion, fact: &Fact, new: &mut Value) {
    if !previous.shares_person(fact) {
        return;
    }
    let mut old = previous.fields();
    let ended_on = if old["status"] == "active" { Some(fact.day.as_str()) } else { old[ENDED_ON].as_str() };
    if let Some(day) = ended_on.filter(|_| new["status"] != "active" && !previous.is_deleted) {
        new[ENDED_ON] = day.into();
    }
    let month = fact.day.get(..7).unwrap_or_default().replace('-', "");
    let mut accounts = former_accounts(&mut old);
    accounts.extend(previous.linked(ACCOUNT).map(|account| [account.clone(), month.clone()]));
    accounts.retain(|[account, _]| fact.links.iter().all(|link| link.1 != *account));
    if !accounts.is_empty() {
        new[ACCOUNTS] = json!(accounts);
    }
}

/// Copies an institution's earlier contract periods from its `previous` version into the fields `new`, because December's bills
/// arrive in January. A period that overlaps the start of the new contract counts as corrected and is dropped. Nothing is
/// copied if `previous` was deleted.
fn contract(previous: &FactVersion, fact: &Fact, new: &mut Value) {
    if previous.is_deleted {
        return;
    }
    let (mut old, begins) = (previous.fields(), text(new, "contract_from"));
    let was_open = old["designated"] == true && old["status"] == "open";
    let mut earlier = if was_open { terms(&old) } else { take_out(&mut old, TERMS) };
    // An open-ended term lasts until the start of a term that has an end or was entered in advance.
    if !text(new, "contract_to").is_empty() || fact.day.as_str() < begins {
        earlier.iter_mut().filter(|[_, to]| to.is_empty()).for_each(|[_, to]| begins.clone_into(to));
    }
    earlier.retain(|[from, to]| from.as_str() < begins && !to.is_empty() && to.as_str() <= begins);
    if !earlier.is_empty() {
        new[TERMS] = json!(earlier);
    }
}

fn text<'v>(body: &'v Value, field: &str) -> &'v str {
    body[field].as_str().unwrap_or_default()
}

fn take_out<T: DeserializeOwned>(body: &mut Value, field: &str) -> Vec<T> {
    let list = body.as_object_mut().and_then(|fields| fields.remove(field));
    list.and_then(|list| serde_json::from_value(list).ok()).unwrap_or_default()
}
