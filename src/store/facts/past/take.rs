//! What is taken over in each dataset, and how it is read.

use std::cmp::Ordering;

use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::{ACCOUNT, Word};
use crate::facts::{
    Fact,
    field::{ENDED_ON, KNOWN_FROM},
};
use base::{cases::is_granted, clock};

/// The fields of a body that hold its past.
const CASES: &str = "earlier_cases";
const ACCOUNTS: &str = "earlier_accounts";
const TERMS: &str = "earlier_terms";
const CARED_FROM: &str = "cared_from";
const GRANTED: &str = "granted";
const GAVE_UNTIL: &str = "gave_until";

/// Within so many days an application is decided, also after an objection.
const DAYS_TO_DECIDE: i64 = 90;

/// Completes the fields of a fact by the word before it.
type Take = fn(&Word, &Fact, &mut Value);

/// The first and the last day of a contract; no last one is the empty text.
pub type Term = [String; 2];

pub(super) fn of(dataset: &str) -> Option<Take> {
    match dataset {
        "assistance-case" => Some(case),
        "welfare-entitlement" => Some(allowance),
        "institution" => Some(contract),
        _ => None,
    }
}

/// Takes out of a case those that ended under its key before, each with its `division`. They count as records of their own.
pub fn earlier_cases(case: &mut Value) -> Vec<Value> {
    take_out(case, CASES)
}

/// Takes out of an allowance the accounts that it had before, each with the last month in which it did.
pub fn former_accounts(allowance: &mut Value) -> Vec<[String; 2]> {
    take_out(allowance, ACCOUNTS)
}

/// All terms that the fact of an institution knows, the present one last.
pub fn terms(institution: &Value) -> Vec<Term> {
    let mut terms: Vec<Term> = serde_json::from_value(institution[TERMS].clone()).unwrap_or_default();
    let present = ["contract_from", "contract_to"].map(|field| text(institution, field).to_owned());
    terms.extend(Some(present).filter(|[from, _]| !from.is_empty()));
    terms
}

/// A body as one may see it who may see its record: the past may be another county's.
pub fn without(mut body: Value) -> Value {
    for field in [CASES, ACCOUNTS, TERMS] {
        take_out::<Value>(&mut body, field);
    }
    body
}

/// One without a beginning is known from its first record on. One that begins anew keeps those that had ended.
fn case(before: &Word, fact: &Fact, new: &mut Value) {
    if before.is_deleted {
        return;
    }
    let mut old = before.fields();
    if let Some(day) = cared_from(&old, fact).filter(|_| is_cared_for(new)) {
        new[CARED_FROM] = day.into();
    }
    if was_refused(&old, new, &fact.day) {
        new[GRANTED] = false.into();
    }
    if let Some(day) = gave_until(&old, new, &fact.day).filter(|_| before.is_of_the_same(fact)) {
        new[GAVE_UNTIL] = day.into();
    }
    // Where a body does not say, as those of earlier versions, the case was known when it was stored.
    let since = old[KNOWN_FROM].as_str().or(before.stored_on.as_deref());
    if let Some(since) = since.filter(|since| *since < text(new, KNOWN_FROM)) {
        new[KNOWN_FROM] = since.into();
    }
    let mut earlier = earlier_cases(&mut old);
    // A family keeps its case under another head. Tekun is a person's own, and most of it has one day of application.
    let is_of_the_same = before.is_of_the_same(fact) || old["apply_date"] == new["apply_date"] && new["category"] != "TK";
    if old["status"] == "TERMINATED" && !is_corrected(&old, new) || is_asked_anew(&old, new) {
        old["status"] = "TERMINATED".into();
        old["division"] = before.division.as_ref().into();
        earlier.push(old);
    }
    // An earlier day of application corrects all that began later. Of the ends of one application the last word holds.
    earlier.retain(|case| match text(case, "apply_date").cmp(text(new, "apply_date")) {
        Ordering::Equal => new["status"] != "TERMINATED",
        order => order.is_lt(),
    });
    if !earlier.is_empty() && is_of_the_same {
        new[CASES] = earlier.into();
    }
}

fn is_over(case: &Value) -> bool {
    matches!(text(case, "status"), "SUSPENDED" | "TERMINATED")
}

/// A source without a word for a refusal closes the application. One that is closed later may have been granted unseen, or have been
/// under review for a second time.
fn was_refused(old: &Value, new: &Value, day: &str) -> bool {
    let tells = new["history"].as_array().into_iter().flatten().any(|step| is_granted(text(step, "step")));
    if new["status"] != "TERMINATED" || tells || new["begin_month"].is_string() || old["apply_date"] != new["apply_date"] {
        return false;
    }
    let days =
        clock::parse_day(day).zip(clock::parse_day(text(new, "apply_date"))).map(|(end, applied)| (end - applied).whole_days());
    old[GRANTED] == false || !is_over(old) && !is_granted(text(old, "status")) && days.is_some_and(|days| days <= DAYS_TO_DECIDE)
}

/// The day of the first word that stopped a case which gave. A source without a day of application dates that by the last change.
fn gave_until<'a>(old: &'a Value, new: &Value, day: &'a str) -> Option<&'a str> {
    if is_granted(text(old, "status")) { Some(day) } else { old[GAVE_UNTIL].as_str() }.filter(|_| is_over(new))
}

/// Who needs care gets a fee for it.
fn is_cared_for(case: &Value) -> bool {
    matches!(text(case, "self_care"), "2" | "3")
}

/// Since when a person needs care who does so now, where the hub has seen that begin.
fn cared_from<'a>(old: &'a Value, fact: &'a Fact) -> Option<&'a str> {
    if text(old, "self_care") == "1" { Some(&fact.day) } else { old[CARED_FROM].as_str() }
}

/// Whether the next word of an ended case says that it was never granted, or only puts its day of application right. A new
/// application may well lie before the end: that is the day on which the row was last touched.
fn is_corrected(ended: &Value, next: &Value) -> bool {
    match text(next, "status") {
        "REJECTED" | "NOT_ACCEPTED" | "WITHDRAWN" => ended["apply_date"] == next["apply_date"],
        "TERMINATED" => last_changed(ended).is_none_or(|end| text(next, "apply_date") < end),
        _ => false,
    }
}

/// A family that applies again does not wait for its suspended case to be closed: the application ends it.
fn is_asked_anew(old: &Value, new: &Value) -> bool {
    let applied = text(new, "apply_date");
    let is_later = text(old, "apply_date") < applied && last_changed(old).is_some_and(|suspended| suspended <= applied);
    old["status"] == "SUSPENDED" && is_later && !is_over(new)
}

fn last_changed(case: &Value) -> Option<&str> {
    text(case["history"].as_array()?.last()?, "at").get(..10)
}

/// Most sources state no last month and no earlier account, but the hub has seen until when it gave, and where to.
fn allowance(before: &Word, fact: &Fact, new: &mut Value) {
    if !before.is_of_the_same(fact) {
        return;
    }
    let mut old = before.fields();
    let ended_on = if old["status"] == "active" { Some(fact.day.as_str()) } else { old[ENDED_ON].as_str() };
    if let Some(day) = ended_on.filter(|_| new["status"] != "active" && !before.is_deleted) {
        new[ENDED_ON] = day.into();
    }
    let month = fact.day.get(..7).unwrap_or_default().replace('-', "");
    let mut accounts = former_accounts(&mut old);
    accounts.extend(before.linked(ACCOUNT).map(|account| [account.clone(), month.clone()]));
    accounts.retain(|[account, _]| fact.links.iter().all(|link| link.1 != *account));
    if !accounts.is_empty() {
        new[ACCOUNTS] = json!(accounts);
    }
}

/// The bills of December come in January. A word that begins within a term corrects it, and one that was struck off stays so.
fn contract(before: &Word, fact: &Fact, new: &mut Value) {
    if before.is_deleted {
        return;
    }
    let (mut old, begins) = (before.fields(), text(new, "contract_from"));
    let was_open = old["designated"] == true && old["status"] == "open";
    let mut earlier = if was_open { terms(&old) } else { take_out(&mut old, TERMS) };
    // A term without an end lasts until one that has an end, or is entered ahead.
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
