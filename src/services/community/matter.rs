//! [`Matter`]: one citizen's service request to one department, with its history. It combines the requests that platforms
//! report for the same application.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use time::Date;

use super::{deadlines, items};
use model::clock;

/// The state of a service request that was merged into another. No platform uses this state.
pub const JOINED: &str = "JOINED";
/// Maximum number of steps in a history, so that a platform that repeats itself cannot fill the database.
pub const MAX_HISTORY_STEPS: usize = 400;
/// SQL `LIKE` pattern for stored matters that only their platform reports as in progress. `worker` has no column of its own.
pub(super) const BY_PLATFORM: &str = r#"%"worker":"platform"%"#;

/// One step in a service request's history.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Step {
    /// An event of `config/transitions.csv`, or `open`, `link`, `progress`, `follow`, `escalate`, `join`.
    pub act: String,
    /// The service request's state after the step.
    pub state: String,
    pub dept: String,
    /// The actor: a partner, a system, an office or `clock`.
    pub by: String,
    pub at: i64,
    /// Encrypted free-text note.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub note: String,
}

/// One citizen's service request to one department, across all platforms. Its only personal data is the person key and
/// encrypted text.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Matter {
    pub id: String,
    /// The number that the citizen knows, taken from the request that opened the matter.
    pub number: String,
    /// Version for optimistic locking. Increases with every change.
    pub version: i64,
    pub item: String,
    /// Number of the responsible department. Empty while it is unknown.
    pub dept: String,
    pub division: String,
    pub person: String,
    /// While the matter is open, a keyed hash of the applicant's name and ID number, used to detect corrections.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub applicant: String,
    /// The source system in which the matter becomes a case.
    pub system: String,
    pub state: String,
    /// Slug of the department's partner, set once the matter is dispatched.
    pub partner: String,
    /// The source of progress reports: `platform`, `case` or `department`, in increasing order of trust.
    pub worker: String,
    pub claim: String,
    pub opened_at: i64,
    pub accepted_at: i64,
    pub suspended_at: i64,
    /// When the work ended, or 0 while open. An evaluation does not change it.
    pub ended_at: i64,
    pub yellow_on: String,
    pub due_on: String,
    /// When the matter was escalated to the subdistrict as overdue, or 0.
    pub escalated_at: i64,
    /// Departments that handed the matter back as not theirs.
    pub returned: Vec<String>,
    pub score: i64,
    /// 1 if the score is the default, because the citizen did not evaluate in time.
    pub auto: i64,
    /// The encrypted decision and document number.
    pub result: String,
    /// 1 if an officer separated this service request from another. Platform requests are then never added to it by matching
    /// citizen and item.
    pub apart: i64,
    /// ID of the service request that this one was merged into.
    pub joined: String,
    pub course: Vec<Step>,
}

impl Matter {
    /// Creates a service request in the state `SUBMITTED` for a service item. `number` is the request number that the citizen
    /// knows, `person` the citizen's person key, and `at` the opening time in Unix milliseconds.
    pub fn new(id: String, number: &str, item: &str, division: &str, person: &str, at: i64) -> Self {
        let known = items::item(item).filter(|_| items::becomes_case(item));
        Self {
            id,
            number: number.to_owned(),
            item: item.to_owned(),
            dept: item.get(..2).unwrap_or_default().to_owned(),
            division: division.to_owned(),
            person: person.to_owned(),
            system: known.map(|item| item.hub_system.clone()).unwrap_or_default(),
            state: "SUBMITTED".to_owned(),
            opened_at: at,
            ..Self::default()
        }
    }

    /// Returns whether the citizen is still waiting for a result.
    pub fn is_open(&self) -> bool {
        self.ended_at == 0
    }

    /// Returns whether work on the service request has begun: the department, or a case in a source system, has reported
    /// progress.
    pub fn is_begun(&self) -> bool {
        matches!(self.worker.as_str(), "department" | "case")
    }

    /// Returns whether the service request is on time (green), near its deadline (yellow) or overdue (red) today. It is green
    /// once ended, and while suspended unless it was already overdue.
    pub fn light(&self) -> deadlines::DeadlineStatus {
        // A suspension that begins after the deadline does not undo the delay.
        if !self.is_open() || self.state == "SUSPENDED" && self.escalated_at == 0 {
            return deadlines::DeadlineStatus::Green;
        }
        deadlines::light(&self.yellow_on, &self.due_on, clock::today())
    }

    /// Returns the twelve-digit division code of the subdistrict to which the service request is escalated when overdue.
    pub fn subdistrict(&self) -> String {
        format!("{:0<12}", self.division.get(..9).unwrap_or(&self.division))
    }

    /// Moves the service request to `state`, updates its deadlines, and appends the step `act` to its history with the actor
    /// `by`, the time `at` (Unix milliseconds) and the encrypted `note`.
    pub fn enter(&mut self, act: &str, state: &str, by: &str, at: i64, note: String) {
        let early = matches!(state, "SUBMITTED" | "SUPPLEMENT" | "NOT_ACCEPTED" | "WITHDRAWN" | JOINED);
        if self.accepted_at == 0 && !early {
            self.accept(at);
        }
        if self.state == "SUSPENDED" && state != "SUSPENDED" {
            // Do not count days before acceptance, or any day twice. The platform and the department may report the same
            // suspension.
            let from = deadlines::day(self.suspended_at.max(self.accepted_at));
            let suspended = deadlines::suspended_workdays_excluding(from, deadlines::day(at), &self.pauses());
            (self.yellow_on, self.due_on) = (
                deadlines::extend_deadline(&self.yellow_on, from, suspended),
                deadlines::extend_deadline(&self.due_on, from, suspended),
            );
            self.suspended_at = 0;
        } else if state == "SUSPENDED" && self.state != "SUSPENDED" {
            self.suspended_at = at;
            // A suspension that began in time but is reported late means that the matter was never overdue.
            if deadlines::day(at) <= deadlines::day_of(&self.due_on) {
                self.escalated_at = 0;
            }
        }
        let ends = matches!(state, "COMPLETED" | "REJECTED" | "EVALUATED" | "NOT_ACCEPTED" | "WITHDRAWN" | JOINED);
        if ends && self.ended_at == 0 {
            self.ended_at = at.max(1);
            self.claim.clear();
            self.applicant.clear();
        }
        state.clone_into(&mut self.state);
        self.record_step(act, by, at, note);
        // Escalate here, because the deadline check skips suspended matters and may not have run since the deadline.
        if state == "SUSPENDED" && self.escalated_at == 0 && deadlines::day(self.suspended_at) > deadlines::day_of(&self.due_on) {
            self.escalate(at);
        }
    }

    /// Returns the start and end date of each finished suspension in the service request's history.
    fn pauses(&self) -> Vec<[Date; 2]> {
        let is_suspended = |step: &Step| step.state == "SUSPENDED";
        let stretches: Vec<&[Step]> = self.course.chunk_by(|one, next| is_suspended(one) == is_suspended(next)).collect();
        let finished = stretches.windows(2).filter(|pair| is_suspended(&pair[0][0]));
        finished.map(|pair| [pair[0][0].at, pair[1][0].at].map(deadlines::day)).collect()
    }

    /// Marks the overdue service request as escalated to its subdistrict at `at` (Unix milliseconds), and appends that step to
    /// its history.
    pub(super) fn escalate(&mut self, at: i64) {
        self.escalated_at = at;
        let subdistrict = self.subdistrict();
        self.record_step("escalate", &subdistrict, at, String::new());
    }

    /// Returns the service request to the citizen for missing documents, recording the actor `by` and the time `at`. Dispatch
    /// and deadline start again on the next acceptance.
    pub(super) fn send_back(&mut self, by: &str, at: i64) {
        self.enter("follow", "SUPPLEMENT", by, at, String::new());
        (self.accepted_at, self.escalated_at) = (0, 0);
        for text in [&mut self.yellow_on, &mut self.due_on, &mut self.partner, &mut self.worker] {
            text.clear();
        }
    }

    /// Reopens a service request that was wrongly reported as completed. It is dispatched to its department again with its
    /// original deadline.
    pub(super) fn reopen(&mut self, by: &str, at: i64) {
        self.ended_at = 0;
        self.worker.clear();
        self.enter("follow", "ACCEPTED", by, at, String::new());
    }

    /// Returns when the service request was last returned to the citizen for missing documents (Unix milliseconds), or 0 if
    /// never.
    pub(super) fn sent_back_at(&self) -> i64 {
        let mut steps = self.course.iter().rev();
        steps.find(|step| step.state == "SUPPLEMENT" && step.act == "follow").map_or(0, |step| step.at)
    }

    /// Returns whether the platform or source system `by` ended this service request in the state `end` (`COMPLETED` or
    /// `REJECTED`). Reads the history, because the state no longer shows this once the request has been rated.
    pub(super) fn is_ended_by(&self, end: &str, by: &str) -> bool {
        let is_end = |step: &&Step| step.act == "follow" && matches!(step.state.as_str(), "COMPLETED" | "REJECTED");
        self.state != JOINED && self.course.iter().rfind(is_end).is_some_and(|step| step.state == end && step.by == by)
    }

    /// Stores `at` (Unix milliseconds) as the acceptance time, and computes the warning and due dates from the service item's
    /// promised working days.
    fn accept(&mut self, at: i64) {
        self.accepted_at = at;
        let promised = items::item(&self.item).map_or(0, |item| item.promised_workdays);
        let (yellow, due) = deadlines::warning_and_due_dates(deadlines::day(at), promised);
        (self.yellow_on, self.due_on) = (clock::iso_date(yellow), clock::iso_date(due));
    }

    /// Appends the step `act` by the actor `by` to the service request's history, without changing the state. If the history
    /// already has `MAX_HISTORY_STEPS` steps, the middle one is dropped.
    pub fn record_step(&mut self, act: &str, by: &str, at: i64, note: String) {
        // Drop from the middle, because the first and last steps matter most.
        if self.course.len() >= MAX_HISTORY_STEPS {
            self.course.remove(MAX_HISTORY_STEPS / 2);
        }
        let (state, dept) = (self.state.clone(), self.dept.clone());
        self.course.push(Step { act: act.to_owned(), state, dept, by: by.to_owned(), at, note });
    }

    /// Returns the history's state changes and progress steps as the `steps` array of a `service-request` record.
    pub fn steps(&self) -> Value {
        let mut last = "";
        let changes = self.course.iter().filter(|step| {
            let is_change = step.state != last || step.act == "progress";
            last = &step.state;
            is_change && step.state != JOINED
        });
        let to_json = |step: &Step| {
            let mut entry = json!({ "step": step.state, "at": clock::rfc3339_of(step.at) });
            if !step.dept.is_empty() {
                entry["dept"] = json!(step.dept);
            }
            entry
        };
        changes.map(to_json).collect()
    }

    /// Returns the non-confidential status fields of the service request, as they appear in a `service-request` record.
    pub fn status(&self) -> Value {
        let mut record = json!({ "item_code": self.item, "dept": self.dept, "division_code": self.division, "status": self.state,
            "steps": self.steps() });
        if self.accepted_at > 0 {
            record["accepted_at"] = json!(clock::rfc3339_of(self.accepted_at));
            record["due_at"] = json!(deadlines::end_of(&self.due_on));
        }
        if self.ended_at > 0 && matches!(self.state.as_str(), "COMPLETED" | "EVALUATED") {
            record["completed_at"] = json!(clock::rfc3339_of(self.ended_at));
        }
        if self.score > 0 {
            record["score"] = json!(self.score);
        }
        record
    }
}
