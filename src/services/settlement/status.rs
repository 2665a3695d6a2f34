//! Determines a person's assistance category on a given day from their records.

use std::cmp::Reverse;

use serde_json::Value;
use time::Date;

use model::clock;

/// Assistance categories, highest priority first.
const PRIORITY: [&str; 6] = ["TK", "DB", "PV", "LI", "YF", "EP"];

/// A record about the person or the household.
pub(super) struct EligibilityFact {
    pub dataset: String,
    /// True if the record names the person, and not only the household.
    pub own: bool,
    pub division: String,
    pub body: Value,
    /// The record's object ID and sequence, from which the snapshot version is derived.
    pub mark: String,
    /// For a tekun case that ended by deletion, the first day on which it no longer applies.
    pub deleted_on: Option<String>,
}

/// Returns the `facts` that may count towards eligibility on `day`. Records that are not deleted always pass.
///
/// A deleted case passes only from its `known_from` date, or its application date if it has none, until the day before its
/// deletion. The tekun (extreme poverty support) system dates most cases from 2006, so a row that existed for a month by
/// mistake would otherwise grant aid for all those years.
pub(super) fn applicable_facts(facts: &[EligibilityFact], day: Date) -> impl Iterator<Item = &EligibilityFact> {
    let date = clock::iso_date(day);
    facts.iter().filter(move |fact| {
        let Some(until) = fact.deleted_on.as_deref() else { return true };
        let since = fact.body["known_from"].as_str().or_else(|| fact.body["apply_date"].as_str());
        since.is_some_and(|since| (since..until).contains(&date.as_str()))
    })
}

/// Returns whether deleting this assistance case means that its support ended. That holds for an active tekun (extreme poverty
/// support) case, whose source system has no other way to report the end. Other deleted cases are treated as if they never
/// existed.
pub(super) fn ends_by_deletion(case: &Value) -> bool {
    case["category"] == "TK" && matches!(case["status"].as_str(), Some("IN_BENEFIT" | "ADJUSTED"))
}

/// Determines the person's highest-priority assistance category on `day`. Returns `(Some((category, division code of the
/// entitling record)), None)`, or `(None, Some(reason))` if the person died earlier or has no assistance status.
///
/// Within a category the record that began last wins, because after a move the old county often ends its case months later.
pub(super) fn determine_category(facts: &[EligibilityFact], day: Date) -> (Option<(&'static str, &str)>, Option<&'static str>) {
    let date = clock::iso_date(day);
    let died = |fact: &EligibilityFact| {
        fact.dataset == "funeral-record" && fact.own && fact.body["died_on"].as_str().is_some_and(|on| on < date.as_str())
    };
    if facts.iter().any(died) {
        return (None, Some("the person died before this day"));
    }
    let entitlements: Vec<_> = applicable_facts(facts, day).filter_map(|fact| Some((category(fact, &date)?, fact))).collect();
    // A case first known after this date replaced an ended case, and must not take over that case's period.
    let has_ended = |fact: &EligibilityFact| fact.body["status"] == "TERMINATED";
    let is_later = |fact: &EligibilityFact| fact.body["known_from"].as_str().is_some_and(|on| date.as_str() < on);
    let is_replaced = entitlements.iter().any(|(_, fact)| has_ended(fact) && !is_later(fact));
    let entitlements = entitlements.into_iter().filter(|(_, fact)| !(is_replaced && is_later(fact)));
    match entitlements
        .min_by_key(|(category, fact)| (PRIORITY.iter().position(|known| known == category), Reverse(began(&fact.body))))
    {
        Some((category, fact)) => (Some((category, fact.division.as_str())), None),
        None => (None, Some("the person has no assistance status on this day")),
    }
}

/// Returns an assistance case's application date as `YYYYMMDD`, or a welfare entitlement's first month as `YYYYMM`. Returns
/// `None` if the start is unknown.
fn began(body: &Value) -> Option<String> {
    let since = body["apply_date"].as_str().filter(|_| !is_undated(body)).or_else(|| body["from_month"].as_str())?;
    Some(since.replace('-', ""))
}

/// Returns whether an assistance case's history has exactly two steps with the same timestamp. The real application date is
/// then unknown, and benefits may have started earlier.
fn is_undated(case: &Value) -> bool {
    matches!(case["history"].as_array().map(Vec::as_slice), Some([first, second]) if first["at"] == second["at"])
}

fn category(fact: &EligibilityFact, date: &str) -> Option<&'static str> {
    let text = |field: &str| fact.body[field].as_str().unwrap_or_default();
    let month = [date.get(..4)?, date.get(5..7)?].concat();
    let (from, to) = match fact.dataset.as_str() {
        "assistance-case" => ("begin_month", "end_month"),
        _ => ("from_month", "to_month"),
    };
    let within = (text(from).is_empty() || text(from) <= month.as_str()) && (text(to).is_empty() || text(to) >= month.as_str());
    let category = match (fact.dataset.as_str(), text("category"), text("kind")) {
        ("assistance-case", "TK", _) if fact.own => "TK",
        ("assistance-case", "UD" | "RD", _) => "DB",
        ("assistance-case", "LI", _) => "LI",
        ("welfare-entitlement", _, "ORPHAN") if fact.own => "TK",
        ("welfare-entitlement", _, "VETERAN") if fact.own => "YF",
        _ => return None,
    };
    let applies = match fact.dataset.as_str() {
        "assistance-case" => in_benefit(&fact.body, date),
        _ if text("status") == "active" || date < text("ended_on") => true,
        // An ended entitlement applies until its last month. A planned last month, such as coming of age, does not extend it
        // beyond its actual end.
        _ => {
            text("status") == "ended"
                && !text(to).is_empty()
                && text("ended_on").get(..7).is_none_or(|end| date.get(..7) <= Some(end))
        }
    };
    (within && applies).then_some(category)
}

/// Returns whether an assistance case granted benefits on `date`, judging by the last step of its history up to that date.
///
/// Few sources send a full history. Where the history does not decide, an active case counts from its application, and an ended
/// case counts until the step that ended it.
fn in_benefit(case: &Value, date: &str) -> bool {
    if case["granted"] == false {
        return false;
    }
    let benefit = |state: &str| matches!(state, "IN_BENEFIT" | "ADJUSTED");
    let over = |state: &str| matches!(state, "SUSPENDED" | "TERMINATED");
    let steps = case["history"].as_array().map(Vec::as_slice).unwrap_or_default();
    let undated = is_undated(case);
    // The date of entering a care home substitutes for the application date, so the case may be known from earlier.
    let known = case["known_from"].as_str().is_some_and(|on| on <= date);
    let applied = undated || known || case["apply_date"].as_str().is_none_or(|on| on <= date);
    let dated = steps.iter().filter_map(|step| {
        let at = step["at"].as_str()?;
        Some((at.get(..10)?, at, step["step"].as_str()?))
    });
    let mut steps: Vec<(&str, &str, &str)> = dated.collect();
    steps.sort_by_key(|(_, at, _)| *at);
    let is_active = benefit(case["status"].as_str().unwrap_or_default());
    let gave = case["gave_until"].as_str().is_some_and(|until| date < until);
    let given = match steps.iter().rev().find(|(day, ..)| *day <= date) {
        Some((.., state)) if benefit(state) => true,
        Some((.., state)) if over(state) => false,
        // Either the first month is stated and has been reached, or the case is active and has no steps after this date.
        _ if case["begin_month"].is_string() || is_active && steps.last().is_some_and(|(day, ..)| *day <= date) => true,
        // Otherwise the source may send only the first and the current step.
        _ => {
            (is_active || !undated || gave)
                && steps.iter().all(|(.., state)| *state == "SUBMITTED" || over(state) || is_active && benefit(state))
        }
    };
    // An inactive case applied on this date only if it ended later.
    applied && given && (is_active || steps.iter().any(|(day, _, state)| *day > date && over(state)))
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use time::macros::date;

    use super::*;

    fn fact(dataset: &str, own: bool, body: Value) -> EligibilityFact {
        EligibilityFact {
            dataset: dataset.to_owned(),
            own,
            division: "220105000000".to_owned(),
            body,
            mark: String::new(),
            deleted_on: None,
        }
    }

    fn top_category(facts: &[EligibilityFact], day: Date) -> Option<&'static str> {
        determine_category(facts, day).0.map(|(category, _)| category)
    }

    /// A rejected application grants nothing, and an undated case keeps the period in which it was seen to be active.
    #[test]
    fn an_ended_case_applies_for_its_observed_benefit_period() {
        let ended = |applied: &str, seen: &str, value: Value| {
            let step = |step: &str, day: &str| json!({ "step": step, "at": format!("{day}T09:00:00+08:00") });
            let history = [step("SUBMITTED", applied), step("TERMINATED", "2017-09-01")];
            let case =
                json!({ "category": "RD", "status": "TERMINATED", "apply_date": applied, "history": history, seen: value });
            let facts = [fact("assistance-case", true, case)];
            [date!(2017 - 07 - 31), date!(2017 - 08 - 01)].map(|day| top_category(&facts, day).is_some())
        };
        assert_eq!(ended("2017-07-01", "granted", json!(null)), [true; 2]);
        assert_eq!(ended("2017-07-01", "granted", json!(false)), [false; 2]);
        assert_eq!(ended("2017-09-01", "gave_until", json!(null)), [false; 2]);
        assert_eq!(ended("2017-09-01", "gave_until", json!("2017-08-01")), [true, false]);
    }

    #[test]
    fn entitlement_depends_on_the_admission_date() {
        let day = date!(2017 - 07 - 03);
        let dibao = |status: &str, more: Value| {
            let mut body = json!({ "category": "RD", "status": status, "apply_date": "2017-01-05" });
            for (name, value) in more.as_object().into_iter().flatten() {
                body[name] = value.clone();
            }
            top_category(&[fact("assistance-case", false, body)], day)
        };
        assert_eq!(dibao("IN_BENEFIT", json!({})), Some("DB"));
        assert_eq!(dibao("IN_BENEFIT", json!({ "begin_month": "201708" })), None);
        assert_eq!(dibao("IN_BENEFIT", json!({ "apply_date": "2017-07-04" })), None);
        assert_eq!(dibao("IN_BENEFIT", json!({ "apply_date": "2017-07-03" })), Some("DB"));
        assert_eq!(dibao("IN_BENEFIT", json!({ "end_month": "201707" })), Some("DB"));
        assert_eq!(dibao("IN_BENEFIT", json!({ "end_month": "201706" })), None);
        let entered = json!([{ "step": "IN_BENEFIT", "at": "2017-08-10T00:00:00+08:00" }]);
        for (known, expected) in [("2017-07-03", Some("DB")), ("2017-07-04", None)] {
            let more = json!({ "apply_date": "2017-08-10", "known_from": known, "history": entered });
            assert_eq!(dibao("IN_BENEFIT", more), expected, "{known}");
        }
        let steps = json!([{ "step": "IN_BENEFIT", "at": "2017-02-01T09:00:00+08:00" }, { "step": "TERMINATED", "at": "2017-07-04T09:00:00+08:00" }]);
        assert_eq!(dibao("TERMINATED", json!({ "history": steps })), Some("DB"));
        let steps = json!([{ "step": "IN_BENEFIT", "at": "2017-02-01T09:00:00+08:00" }, { "step": "TERMINATED", "at": "2017-07-03T09:00:00+08:00" }]);
        assert_eq!(dibao("TERMINATED", json!({ "history": steps })), None);
        assert_eq!(dibao("VERIFYING", json!({})), None);
        let history = |steps: &[(&str, &str)]| -> Value {
            steps.iter().map(|(step, day)| json!({ "step": step, "at": format!("2017-{day}T09:00:00+08:00") })).collect()
        };
        // Most sources send only the first and the current step.
        let ended = |day: &str| json!({ "history": history(&[("SUBMITTED", "01-05"), ("TERMINATED", day)]) });
        assert_eq!((dibao("TERMINATED", ended("07-04")), dibao("TERMINATED", ended("07-03"))), (Some("DB"), None));
        // A fuller history shows that the case was not decided yet, unless a stated first month overrides it.
        let steps = history(&[("SUBMITTED", "01-05"), ("VERIFYING", "06-20"), ("IN_BENEFIT", "07-10")]);
        assert_eq!(dibao("IN_BENEFIT", json!({ "history": steps })), None);
        assert_eq!(dibao("IN_BENEFIT", json!({ "history": steps, "begin_month": "201707" })), Some("DB"));
        let steps = history(&[("SUBMITTED", "01-05"), ("APPROVED", "06-20")]);
        assert_eq!(dibao("IN_BENEFIT", json!({ "history": steps })), Some("DB"), "the current state is not in the history");
        let steps = history(&[("IN_BENEFIT", "02-01"), ("SUSPENDED", "03-01"), ("IN_BENEFIT", "04-01"), ("TERMINATED", "08-01")]);
        assert_eq!(dibao("TERMINATED", json!({ "history": steps })), Some("DB"), "the case had resumed");
        let changed = "2017-07-10T09:00:00+08:00";
        let steps = json!([{ "step": "SUBMITTED", "at": changed }, { "step": "IN_BENEFIT", "at": changed }]);
        assert_eq!(dibao("IN_BENEFIT", json!({ "apply_date": "2017-07-10", "history": steps })), Some("DB"));
    }

    /// The result must not depend on the order of the records.
    #[test]
    fn after_a_move_the_new_county_pays() {
        let case = |division: &str, applied: &str, history: Value| {
            let body = json!({ "category": "RD", "status": "IN_BENEFIT", "apply_date": applied, "history": history });
            EligibilityFact { division: division.to_owned(), ..fact("assistance-case", true, body) }
        };
        let step = json!({ "step": "IN_BENEFIT", "at": "2017-06-20T09:00:00+08:00" });
        let mut facts = [
            case("old", "2016-01-05", json!([])),
            case("new", "2017-05-05", json!([])),
            case("undated", "2017-06-20", json!([step, step])),
        ];
        for _ in 0..3 {
            facts.rotate_left(1);
            assert_eq!(determine_category(&facts, date!(2017 - 05 - 04)).0, Some(("DB", "old")));
            assert_eq!(determine_category(&facts, date!(2017 - 07 - 03)).0, Some(("DB", "new")));
        }
    }

    /// Otherwise a row that existed for a month would grant aid for every day since 2006.
    #[test]
    fn deleted_tekun_counts_only_from_its_known_date() {
        let step = json!({ "step": "IN_BENEFIT", "at": "2017-07-01T00:00:00+08:00" });
        for body in [
            json!({ "category": "TK", "status": "IN_BENEFIT", "apply_date": "2006-01-01", "known_from": "2017-07-01" }),
            json!({ "category": "TK", "status": "IN_BENEFIT", "apply_date": "2017-07-01", "history": [step, step] }),
        ] {
            let mut facts = [fact("assistance-case", true, body)];
            let days = [date!(2017 - 06 - 30), date!(2017 - 07 - 01), date!(2017 - 07 - 31), date!(2017 - 08 - 01)];
            assert_eq!(days.map(|day| top_category(&facts, day)), [Some("TK"); 4]);
            facts[0].deleted_on = Some("2017-08-01".to_owned());
            assert_eq!(days.map(|day| top_category(&facts, day)), [None, Some("TK"), Some("TK"), None]);
        }
    }

    /// A late bill from the dibao period must be paid at the dibao rate.
    #[test]
    fn undated_tekun_does_not_cover_the_earlier_dibao_period() {
        let tekun = json!({ "category": "TK", "status": "IN_BENEFIT", "apply_date": "2006-01-01", "known_from": "2017-07-01" });
        let steps = json!([{ "step": "SUBMITTED", "at": "2016-01-05T09:00:00+08:00" }, { "step": "TERMINATED", "at": "2017-07-20T09:00:00+08:00" }]);
        let dibao = json!({ "category": "RD", "status": "TERMINATED", "apply_date": "2016-01-05", "history": steps });
        let facts = [tekun, dibao].map(|body| fact("assistance-case", true, body));
        assert_eq!([date!(2017 - 06 - 30), date!(2017 - 07 - 01)].map(|day| top_category(&facts, day)), [Some("DB"), Some("TK")]);
    }

    /// A veteran who died in hospital may be registered after the allowance has ended.
    #[test]
    fn an_allowance_applies_until_its_recorded_end() {
        let facts =
            [fact("welfare-entitlement", true, json!({ "kind": "VETERAN", "status": "ended", "ended_on": "2017-07-03" }))];
        assert_eq!([date!(2017 - 07 - 02), date!(2017 - 07 - 03)].map(|day| top_category(&facts, day)), [Some("YF"), None]);
        let adopted = json!({ "kind": "ORPHAN", "status": "ended", "to_month": "203301", "ended_on": "2017-07-03" });
        let facts = [fact("welfare-entitlement", true, adopted)];
        assert_eq!([date!(2017 - 07 - 31), date!(2017 - 08 - 01)].map(|day| top_category(&facts, day)), [Some("TK"), None]);
    }

    #[test]
    fn picks_the_highest_category_of_a_living_person() {
        let day = date!(2017 - 07 - 03);
        let benefit = |category: &str| json!({ "category": category, "status": "IN_BENEFIT", "apply_date": "2016-01-05" });
        let mut facts = vec![
            fact("welfare-entitlement", true, json!({ "kind": "VETERAN", "status": "active" })),
            fact("assistance-case", false, benefit("LI")),
        ];
        assert_eq!((top_category(&facts[..1], day), top_category(&facts, day)), (Some("YF"), Some("LI")));
        facts.push(fact("assistance-case", false, benefit("UD")));
        assert_eq!(top_category(&facts, day), Some("DB"));
        // Tekun support applies to a person, not to the household.
        facts.push(fact("assistance-case", false, benefit("TK")));
        assert_eq!(top_category(&facts, day), Some("DB"));
        facts.push(fact("assistance-case", true, benefit("TK")));
        assert_eq!(top_category(&facts, day), Some("TK"));
        facts.push(fact("funeral-record", true, json!({ "died_on": "2017-07-03" })));
        assert_eq!(top_category(&facts, day), Some("TK"));
        facts.push(fact("funeral-record", true, json!({ "died_on": "2017-07-02" })));
        assert_eq!(determine_category(&facts, day), (None, Some("the person died before this day")));
        assert_eq!(top_category(&[], day), None);
        let orphan = |to: &str| fact("welfare-entitlement", true, json!({ "kind": "ORPHAN", "status": "ended", "to_month": to }));
        assert_eq!((top_category(&[orphan("201707")], day), top_category(&[orphan("201706")], day)), (Some("TK"), None));
        assert_eq!(top_category(&[orphan("")], day), None, "it ended on an unknown date");
    }
}
