//! [`Matter`]: what one citizen asks of one department, and its course.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use time::Date;

use super::{due, follow, items};
use base::clock;

/// The state of a matter that was found to be another one; no platform has it.
pub const JOINED: &str = "JOINED";
/// Longest course; what a platform repeats without end must not fill the store.
pub const LONGEST: usize = 400;
/// Pattern of a stored matter that is under way by the word of its platform alone. No column has the worker.
pub(super) const BY_PLATFORM: &str = r#"%"worker":"platform"%"#;

/// One step of the course.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Step {
    /// An event of `config/transitions.csv`, or `open`, `link`, `progress`, `follow`, `escalate`, `join`.
    pub act: String,
    /// The state after it.
    pub state: String,
    pub dept: String,
    /// A partner, a system, an office, or `clock`.
    pub by: String,
    pub at: i64,
    /// Sealed words.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub note: String,
}

/// One matter. Holds no personal data but the key of the person; words are sealed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Matter {
    pub id: String,
    /// The number that the citizen has: of the request that opened it.
    pub number: String,
    /// Grows with every change.
    pub version: i64,
    pub item: String,
    /// Number of the department; empty while nobody knows which.
    pub dept: String,
    pub division: String,
    pub person: String,
    /// While it is open: a keyed hash of the name and number that its requests give, by which a correction is seen.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub applicant: String,
    /// The hub's system in which it becomes a case.
    pub system: String,
    pub state: String,
    /// The department's partner file, once it has the matter.
    pub partner: String,
    /// Who tells how far the work is: `platform`, `case` or `department`; the later ones are believed before the earlier.
    pub worker: String,
    pub claim: String,
    pub opened_at: i64,
    pub accepted_at: i64,
    pub suspended_at: i64,
    /// When the work ended; an evaluation does not change it.
    pub ended_at: i64,
    pub yellow_on: String,
    pub due_on: String,
    /// When it was given to the subdistrict because its time was over.
    pub escalated_at: i64,
    /// Departments that said that it is not theirs.
    pub returned: Vec<String>,
    pub score: i64,
    /// 1: nobody judged the work in time.
    pub auto: i64,
    /// Sealed: decision and number of the document.
    pub result: String,
    /// 1: a human took it out of another one; no request is brought here by derivation.
    pub apart: i64,
    /// The matter that it turned out to be.
    pub joined: String,
    pub course: Vec<Step>,
}

impl Matter {
    /// A new one of an item.
    pub fn new(id: String, number: &str, item: &str, (division, person): (&str, &str), at: i64) -> Self {
        let known = items::item(item).filter(|_| follow::becomes_case(item));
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

    /// Whether somebody still has to do something before the citizen has an answer.
    pub fn is_open(&self) -> bool {
        self.ended_at == 0
    }

    /// Whether the department or a case has told how far it is.
    pub fn is_begun(&self) -> bool {
        matches!(self.worker.as_str(), "department" | "case")
    }

    /// How it stands in time today.
    pub fn light(&self) -> due::Light {
        // A pause that begins after the last day does not make up for it.
        if !self.is_open() || self.state == "SUSPENDED" && self.escalated_at == 0 {
            return due::Light::Green;
        }
        due::light(&self.yellow_on, &self.due_on, clock::today())
    }

    /// The office that hears of it when its time is over: the subdistrict of the community.
    pub fn subdistrict(&self) -> String {
        format!("{:0<12}", self.division.get(..9).unwrap_or(&self.division))
    }

    /// Goes into a state, with all that this means for the clock, and notes the step.
    pub fn enter(&mut self, act: &str, state: &str, by: &str, at: i64, note: String) {
        let early = matches!(state, "SUBMITTED" | "SUPPLEMENT" | "NOT_ACCEPTED" | "WITHDRAWN" | JOINED);
        if self.accepted_at == 0 && !early {
            self.accept(at);
        }
        if self.state == "SUSPENDED" && state != "SUSPENDED" {
            // The clock cannot stand before it runs, nor twice on one day: platform and department may tell the same pause.
            let from = due::day(self.suspended_at.max(self.accepted_at));
            let still = due::stood_still_beside(from, due::day(at), &self.pauses());
            (self.yellow_on, self.due_on) = (due::later(&self.yellow_on, from, still), due::later(&self.due_on, from, still));
            self.suspended_at = 0;
        } else if state == "SUSPENDED" && self.state != "SUSPENDED" {
            self.suspended_at = at;
            // A pause that began in time and is told late: its time was never over.
            if due::day(at) <= due::day_of(&self.due_on) {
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
        self.note(act, by, at, note);
        // The clock passes over what is suspended, and may not have come by since the last day.
        if state == "SUSPENDED" && self.escalated_at == 0 && due::day(self.suspended_at) > due::day_of(&self.due_on) {
            self.escalate(at);
        }
    }

    /// The days on which the pauses that are over began and ended.
    fn pauses(&self) -> Vec<[Date; 2]> {
        let is_still = |step: &Step| step.state == "SUSPENDED";
        let stretches: Vec<&[Step]> = self.course.chunk_by(|one, next| is_still(one) == is_still(next)).collect();
        let over = stretches.windows(2).filter(|pair| is_still(&pair[0][0]));
        over.map(|pair| [pair[0][0].at, pair[1][0].at].map(due::day)).collect()
    }

    /// Its time is over: the subdistrict has it.
    pub(super) fn escalate(&mut self, at: i64) {
        self.escalated_at = at;
        let subdistrict = self.subdistrict();
        self.note("escalate", &subdistrict, at, String::new());
    }

    /// It goes back to the citizen for what is missing: department and clock have it again when it is accepted anew.
    pub(super) fn send_back(&mut self, by: &str, at: i64) {
        self.enter("follow", "SUPPLEMENT", by, at, String::new());
        (self.accepted_at, self.escalated_at) = (0, 0);
        for text in [&mut self.yellow_on, &mut self.due_on, &mut self.partner, &mut self.worker] {
            text.clear();
        }
    }

    /// It was not done after all: it is dispatched again, with the clock that it had.
    pub(super) fn reopen(&mut self, by: &str, at: i64) {
        self.ended_at = 0;
        self.worker.clear();
        self.enter("follow", "ACCEPTED", by, at, String::new());
    }

    /// When it last went back to the citizen; 0 if never.
    pub(super) fn sent_back_at(&self) -> i64 {
        let mut steps = self.course.iter().rev();
        steps.find(|step| step.state == "SUPPLEMENT" && step.act == "follow").map_or(0, |step| step.at)
    }

    /// Whether this platform or system ended the work so, as `COMPLETED` or `REJECTED`; the state does not tell once it is evaluated.
    pub(super) fn is_ended_by(&self, end: &str, by: &str) -> bool {
        let is_end = |step: &&Step| step.act == "follow" && matches!(step.state.as_str(), "COMPLETED" | "REJECTED");
        self.state != JOINED && self.course.iter().rfind(is_end).is_some_and(|step| step.state == end && step.by == by)
    }

    /// The clock begins.
    fn accept(&mut self, at: i64) {
        self.accepted_at = at;
        let promised = items::item(&self.item).map_or(0, |item| item.promised_workdays);
        let (yellow, due) = due::days(due::day(at), promised);
        (self.yellow_on, self.due_on) = (clock::iso_date(yellow), clock::iso_date(due));
    }

    /// Notes a step that changes no state.
    pub fn note(&mut self, act: &str, by: &str, at: i64, note: String) {
        // The ends of a long course tell more than its middle.
        if self.course.len() >= LONGEST {
            self.course.remove(LONGEST / 2);
        }
        let (state, dept) = (self.state.clone(), self.dept.clone());
        self.course.push(Step { act: act.to_owned(), state, dept, by: by.to_owned(), at, note });
    }

    /// The states it went through, as records have them.
    pub fn steps(&self) -> Value {
        let mut last = "";
        let news = self.course.iter().filter(|step| {
            let fresh = step.state != last || step.act == "progress";
            last = &step.state;
            fresh && step.state != JOINED
        });
        let one = |step: &Step| {
            let mut line = json!({ "step": step.state, "at": clock::rfc3339_of(step.at) });
            if !step.dept.is_empty() {
                line["dept"] = json!(step.dept);
            }
            line
        };
        news.map(one).collect()
    }

    /// What a record says of its state: the fields that are nobody's secret.
    pub fn status(&self) -> Value {
        let mut record = json!({ "item_code": self.item, "dept": self.dept, "division_code": self.division, "status": self.state,
            "steps": self.steps() });
        if self.accepted_at > 0 {
            record["accepted_at"] = json!(clock::rfc3339_of(self.accepted_at));
            record["due_at"] = json!(due::end_of(&self.due_on));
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
