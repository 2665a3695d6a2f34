//! Checks the status in each record against the previously stored status of the same object.

use serde_json::Value;
use time::{Date, OffsetDateTime, format_description::well_known::Rfc3339};

use super::{ILLEGAL_STEP, PUBLICITY_SHORT, SKIPPED_STEP, StateMachine, TransitionVerdict, UNKNOWN_STATE, machines};
use crate::{china::date, clock};
use errors::Code;

/// A dataset name, its state machine's name, and optionally the record's history array with the field that holds each step's
/// state.
type TrackedDataset = (&'static str, &'static str, Option<(&'static str, &'static str)>);

/// The datasets whose `status` field follows a state machine.
pub const MACHINES: [TrackedDataset; 7] = [
    ("assistance-case", "dibao", Some(("history", "step"))),
    ("asset-query", "verification", None),
    ("medical-settlement", "settlement", None),
    ("disaster-report", "disaster", None),
    ("service-request", "service", Some(("steps", "step"))),
    ("complaint", "complaint", None),
    ("assistance-payment", "payment", None),
];

/// The public notice states. A case must stay in them for the full notice period.
const NOTICE_STATES: [&str; 2] = ["REVIEW_PUBLICITY", "APPROVAL_PUBLICITY"];
/// The states that an objection may lead to at any time. All other states require a completed notice period.
const AFTER_OBJECTION: [&str; 3] = ["OBJECTION", "REJECTED", "REVIEW_PUBLICITY"];
const PUBLICITY_DAYS: i64 = 7;
/// The terminal states of a case.
const TERMINAL_STATES: [&str; 4] = ["TERMINATED", "REJECTED", "NOT_ACCEPTED", "WITHDRAWN"];

/// The status of a record and the day on which it entered that status. Stored in one column as `STATE yyyy-mm-dd`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CaseState {
    pub state: String,
    pub since: Date,
}

impl CaseState {
    /// Parses the stored form, `STATE yyyy-mm-dd`. Returns `None` if it is empty or malformed.
    pub fn read(text: &str) -> Option<Self> {
        let (state, since) = text.split_once(' ')?;
        Some(Self { state: state.to_owned(), since: date::cn_date(since).ok()? })
    }

    /// Formats the state and its start day as `STATE yyyy-mm-dd`, for the database column.
    pub fn text(&self) -> String {
        format!("{} {}", self.state, clock::iso_date(self.since))
    }
}

/// A rule violation found in a case, such as an illegal transition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Flag {
    pub code: Code,
    /// The rule's name, as shown in remarks and alerts.
    pub rule: &'static str,
    pub severity: &'static str,
    /// The record field in which the violation appears.
    pub field: &'static str,
    /// The states and counts involved. Contains no personal data.
    pub evidence: Value,
}

impl Flag {
    /// Returns whether this flag reports a skipped case state that the adapter's `remark` declares as expected, because the
    /// source cannot represent the intermediate states.
    ///
    /// For example, `follows-county-review` excuses a skip from `COUNTY_REVIEW`, but not from any other state.
    pub fn is_excused_by(&self, remark: &str) -> bool {
        let state = remark.strip_prefix("follows-").filter(|_| self.code == SKIPPED_STEP);
        state.is_some_and(|state| self.evidence["from"] == state.replace('-', "_").to_ascii_uppercase().as_str())
    }
}

/// Checks a record's `status` against its `previous` state, by the state machine of its dataset. Returns the state to store
/// (`None` for a dataset without one) and the rule violations found.
///
/// `day` returns the event's date. It is called only for records that follow a state machine.
pub fn watch(
    dataset: &str,
    record: &Value,
    day: impl FnOnce() -> Date,
    previous: Option<&CaseState>,
) -> (Option<CaseState>, Vec<Flag>) {
    let Some((_, name, list)) = MACHINES.iter().find(|(of, ..)| *of == dataset) else { return (None, Vec::new()) };
    let (Some(machine), Some(state)) = (machines().get(*name), record["status"].as_str()) else {
        return (previous.cloned(), Vec::new());
    };
    let mut flags = Vec::new();
    if let Some((steps, step)) = list {
        flags.extend(check_history(machine, &record[*steps], step, steps));
    }
    let mut current = CaseState { state: state.to_owned(), since: day() };
    if let Some(previous) = previous.filter(|previous| !is_new_application(record, previous, &current)) {
        flags.extend(step(machine, previous, &current));
        if previous.state == current.state {
            current.since = previous.since;
        }
    } else if !machine.has(state) {
        flags.push(flag(UNKNOWN_STATE, "unknown-state", "medium", serde_json::json!({ "to": state })));
    }
    if dataset == "assistance-case" {
        flags.extend(check_notice_dates(record));
    }
    (Some(current), flags)
}

/// Returns whether the record is a new application rather than a step of the previous case. Sources with one row per household
/// reuse the row.
///
/// `previous` must be a terminal state, and `apply_date` must be later than its start. An `apply_date` on or after
/// `current.since` counts only in state `SUBMITTED`, because that day is also the fallback for a missing date.
fn is_new_application(record: &Value, previous: &CaseState, current: &CaseState) -> bool {
    let Some(applied) = record["apply_date"].as_str().and_then(|text| date::cn_date(text).ok()) else { return false };
    TERMINAL_STATES.contains(&previous.state.as_str())
        && applied > previous.since
        && (applied < current.since || current.state == "SUBMITTED")
}

/// Returns a flag if a case's change from `previous` to `current` is illegal in `machine`, skips steps, involves an unknown
/// state or ends a public notice period early. Returns `None` for a valid change or an unchanged state.
fn step(machine: &StateMachine, previous: &CaseState, current: &CaseState) -> Option<Flag> {
    let evidence = serde_json::json!({ "from": previous.state, "to": current.state });
    match machine.classify(&previous.state, &current.state) {
        TransitionVerdict::Legal(_) => check_notice_elapsed(previous, current),
        TransitionVerdict::Same => None,
        TransitionVerdict::Skipped(_) => {
            check_notice_elapsed(previous, current).or_else(|| Some(flag(SKIPPED_STEP, "step-skipped", "low", evidence)))
        }
        TransitionVerdict::Illegal => Some(flag(ILLEGAL_STEP, "illegal-step", "high", evidence)),
        TransitionVerdict::Unknown => Some(flag(UNKNOWN_STATE, "unknown-state", "medium", evidence)),
    }
}

/// Returns a flag if the case left a public notice state before the notice period ended.
fn check_notice_elapsed(previous: &CaseState, current: &CaseState) -> Option<Flag> {
    let ends = NOTICE_STATES.contains(&previous.state.as_str()) && !AFTER_OBJECTION.contains(&current.state.as_str());
    let days = (current.since - previous.since).whole_days();
    let evidence = serde_json::json!({ "from": previous.state, "to": current.state, "days": days });
    (ends && days < PUBLICITY_DAYS).then(|| flag(PUBLICITY_SHORT, "publicity-short", "high", evidence))
}

/// Checks `steps`, the history array in the record field `list`, for illegal transitions and short public notice periods.
/// `field` holds each step's state. Skipped steps are not flagged, because many systems report only the first and the last
/// step.
fn check_history(machine: &StateMachine, steps: &Value, field: &str, list: &'static str) -> Vec<Flag> {
    let steps: Vec<CaseState> = steps
        .as_array()
        .into_iter()
        .flatten()
        .filter_map(|step| {
            let since = clock::in_china(OffsetDateTime::parse(step["at"].as_str()?, &Rfc3339).ok()?).date();
            Some(CaseState { state: step[field].as_str()?.to_owned(), since })
        })
        .collect();
    let flags = steps.windows(2).filter_map(|pair| step(machine, &pair[0], &pair[1]));
    flags
        .filter(|flag| flag.code == ILLEGAL_STEP || flag.code == PUBLICITY_SHORT)
        .map(|flag| Flag { field: list, ..flag })
        .collect()
}

/// Returns a flag if the record's public notice period, from `publicity_from` to `publicity_to` inclusive, is shorter than
/// seven days.
fn check_notice_dates(record: &Value) -> Option<Flag> {
    let day = |field: &str| record[field].as_str().and_then(|text| date::cn_date(text).ok());
    let days = (day("publicity_to")? - day("publicity_from")?).whole_days() + 1;
    let evidence = serde_json::json!({ "days": days });
    (days < PUBLICITY_DAYS).then(|| Flag { field: "publicity_to", ..flag(PUBLICITY_SHORT, "publicity-short", "high", evidence) })
}

fn flag(code: Code, rule: &'static str, severity: &'static str, evidence: Value) -> Flag {
    Flag { code, rule, severity, field: "status", evidence }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::cases::steps;

    fn case_state(state: &str, since: &str) -> CaseState {
        CaseState { state: state.to_owned(), since: date::cn_date(since).unwrap() }
    }

    fn rules(dataset: &str, record: &Value, at: &str, before: Option<&CaseState>) -> Vec<&'static str> {
        watch(dataset, record, || date::cn_date(at).unwrap(), before).1.iter().map(|flag| flag.rule).collect()
    }

    #[test]
    fn flags_exactly_the_transitions_missing_from_the_table() {
        let watched: std::collections::BTreeSet<&str> = MACHINES.iter().map(|(_, machine, _)| *machine).collect();
        assert!(machines().keys().all(|machine| watched.contains(machine.as_str())), "every state machine needs a dataset");
        for (dataset, machine, _) in MACHINES {
            for from in machines()[machine].states() {
                for to in machines()[machine].states() {
                    let legal = steps().iter().any(|step| step.machine == machine && step.from == from && step.to == to);
                    let record = json!({ "status": to });
                    let flags = rules(dataset, &record, "2017-07-20", Some(&case_state(from, "2017-07-01")));
                    assert_eq!(flags.is_empty(), legal || from == to, "{dataset}: {from} -> {to}: {flags:?}");
                }
            }
        }
    }

    #[test]
    fn flags_a_notice_period_under_seven_days() {
        let record = json!({ "status": "COUNTY_REVIEW" });
        let before = case_state("REVIEW_PUBLICITY", "2017-07-01");
        assert_eq!(rules("assistance-case", &record, "2017-07-07", Some(&before)), ["publicity-short"]);
        assert!(rules("assistance-case", &record, "2017-07-08", Some(&before)).is_empty());
        // Skipped steps do not hide a short notice period. An objection may end the period at once.
        for (status, day, rule) in [
            ("IN_BENEFIT", "2017-07-03", "publicity-short"),
            ("IN_BENEFIT", "2017-07-08", "step-skipped"),
            ("REJECTED", "2017-07-03", "step-skipped"),
        ] {
            assert_eq!(rules("assistance-case", &json!({ "status": status }), day, Some(&before)), [rule], "{status} {day}");
        }
        let stated = |to: &str| json!({ "status": "APPROVED", "publicity_from": "2017-07-01", "publicity_to": to });
        assert_eq!(rules("assistance-case", &stated("2017-07-06"), "2017-07-20", None), ["publicity-short"]);
        assert!(rules("assistance-case", &stated("2017-07-07"), "2017-07-20", None).is_empty());
        // The start date of the notice is kept while other fields change.
        let later = || date::cn_date("2017-07-05").unwrap();
        let (still, _) = watch("assistance-case", &json!({ "status": "REVIEW_PUBLICITY" }), later, Some(&before));
        assert_eq!(still, Some(before));
    }

    #[test]
    fn checks_the_history_inside_a_record() {
        let case = |history: Value| json!({ "status": "IN_BENEFIT", "history": history });
        let step = |step: &str, day: &str| json!({ "step": step, "at": format!("2017-{day}T09:00:00+08:00") });
        let flags_of = |history: Value| rules("assistance-case", &case(history), "2017-07-20", None);
        assert!(flags_of(json!([step("SUBMITTED", "01-02"), step("IN_BENEFIT", "07-01")])).is_empty());
        assert_eq!(flags_of(json!([step("TERMINATED", "01-02"), step("IN_BENEFIT", "07-01")])), ["illegal-step"]);
        assert_eq!(flags_of(json!([step("APPROVAL_PUBLICITY", "06-29"), step("APPROVED", "07-01")])), ["publicity-short"]);
    }

    /// A household that applies again must not be flagged with `illegal-step`.
    #[test]
    fn application_after_a_terminal_state_is_a_new_case() {
        for (before, status, applied, expected) in [
            ("TERMINATED", "IN_BENEFIT", "2017-06-10", None),
            ("TERMINATED", "SUBMITTED", "2017-07-20", None),
            ("TERMINATED", "IN_BENEFIT", "2016-01-05", Some("illegal-step")),
            ("TERMINATED", "IN_BENEFIT", "2017-07-20", Some("illegal-step")),
            ("SUBMITTED", "IN_BENEFIT", "2017-06-10", Some("step-skipped")),
        ] {
            let record = json!({ "status": status, "apply_date": applied });
            let found = rules("assistance-case", &record, "2017-07-20", Some(&case_state(before, "2017-03-01")));
            assert_eq!(found.first().copied(), expected, "{before} {status} {applied}");
        }
    }

    #[test]
    fn first_version_of_a_case_is_not_a_transition() {
        assert!(rules("assistance-case", &json!({ "status": "IN_BENEFIT" }), "2017-07-20", None).is_empty());
        assert_eq!(rules("assistance-case", &json!({ "status": "WAITING" }), "2017-07-20", None), ["unknown-state"]);
        assert!(rules("person", &json!({}), "2017-07-20", None).is_empty());
        let column = case_state("IN_BENEFIT", "2017-07-01");
        assert_eq!(CaseState::read(&column.text()), Some(column));
        assert_eq!(CaseState::read(""), None);
    }
}
