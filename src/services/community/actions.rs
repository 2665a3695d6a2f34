//! Steps that departments, officers and citizens take on a service request (`Matter`). `config/transitions.csv` defines who
//! may take each step in each state.

use std::sync::LazyLock;

use serde_json::json;

use super::{
    CommunityServices, ILLEGAL_STEP, INVALID_TEXT, MATTER_ENDED, MAX_ATTEMPTS, NO_DEPARTMENT, NO_MATTER, NO_SCORE, STALE_STEP,
    busy, items,
    matter::{Matter, Step},
    unit_of_work::UnitOfWork,
};
use errors::Fault;
use model::{cases, clock};
use settings::keys::Keys;

/// Maximum length of a reason or decision, in characters.
const MAX_TEXT_CHARS: usize = 200;
/// Maximum length of a document number that the record schema allows.
const MAX_DOCUMENT_NO_CHARS: usize = 60;

/// The party that takes a step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MatterActor {
    /// A department, by partner slug. It may act only on service requests assigned to it.
    Department(String),
    /// The citizen, acting through the named platform.
    Citizen(String),
    /// An officer, who may act on behalf of any party.
    Office(String),
}

impl MatterActor {
    fn name(&self) -> &str {
        match self {
            Self::Department(name) | Self::Citizen(name) | Self::Office(name) => name,
        }
    }

    fn may(&self, actor: &str) -> bool {
        match self {
            Self::Department(_) => actor == "department",
            Self::Citizen(_) => actor == "applicant",
            Self::Office(_) => true,
        }
    }
}

/// A requested step with its parameters.
#[derive(Debug, Clone, Default)]
pub struct StepInput {
    /// An event of the `service` state machine, or `progress`.
    pub step: String,
    /// When the step was taken, in Unix milliseconds, or 0 for now. Used to detect late and duplicate steps.
    pub at: i64,
    pub reason: String,
    /// The target department. For `wrong_dept` it is optional and names the responsible department.
    pub dept: String,
    /// The text of the decision. `document_no` is the number of its document.
    pub decision: String,
    pub document_no: String,
    pub score: i64,
}

/// The service request after a step.
#[derive(Debug, Clone)]
pub struct StepOutcome {
    pub matter: Matter,
    /// True if the step was a duplicate and changed nothing.
    pub repeated: bool,
}

/// Applies a workflow step, such as accepting or completing, to the service request `id` and saves it. Repeating a step is
/// idempotent.
///
/// # Errors
/// The service request is unknown to this actor, the step is not allowed now or lacks required text, or the database failed.
pub async fn act(services: &CommunityServices, id: &str, actor: &MatterActor, input: &StepInput) -> Result<StepOutcome, Fault> {
    for _ in 0..MAX_ATTEMPTS {
        let mut work = UnitOfWork::of(services, &[id]).await.map_err(|error| error.fault())?;
        work.is_undated = input.at == 0;
        let matter = work.matters.get_mut(id).ok_or_else(no_matter)?;
        let repeated = !apply(&services.keys, matter, actor, input)?;
        let matter = matter.clone();
        if repeated {
            return Ok(StepOutcome { matter, repeated });
        }
        work.decided = Some((if input.step == "evaluate" { "service-evaluate" } else { "service-act" }, id.to_owned()));
        match work.save().await {
            // Reload, because saving may have dispatched the service request.
            Ok(()) => {
                let reloaded = UnitOfWork::of(services, &[id]).await.map_err(|error| error.fault())?;
                return Ok(StepOutcome { matter: reloaded.matters.get(id).cloned().unwrap_or(matter), repeated });
            }
            Err(db::Error::Conflict(_)) => {}
            Err(error) => return Err(error.fault()),
        }
    }
    Err(busy())
}

fn no_matter() -> Fault {
    Fault::new(NO_MATTER, "service request not found")
}

/// Checks that user-entered text is not blank and not too long. `pointer` names the input in the error.
pub(super) fn validate_text(text: &str, pointer: &str) -> Result<(), Fault> {
    if text.trim().is_empty() || text.chars().count() > MAX_TEXT_CHARS {
        let fault = Fault::new(INVALID_TEXT, "the text is missing or too long").at_pointer(pointer);
        return Err(fault.expected(format!("1 to {MAX_TEXT_CHARS} characters")));
    }
    Ok(())
}

/// Returns the transitions of the service request state machine that start in `state`.
fn rows_from(state: &str) -> impl Iterator<Item = &'static cases::Transition> {
    static ROWS: LazyLock<Vec<cases::Transition>> =
        LazyLock::new(|| cases::steps().into_iter().filter(|row| row.machine == "service").collect());
    ROWS.iter().filter(move |row| row.from == state)
}

/// Lists the names of the workflow steps that this actor may take in the service request's current state.
pub fn allowed_steps(matter: &Matter, actor: &MatterActor) -> Vec<String> {
    let rows = rows_from(&matter.state).filter(|row| actor.may(&row.actor));
    let may_report_progress = matches!(actor, MatterActor::Department(_) | MatterActor::Office(_))
        && matches!(matter.state.as_str(), "PROCESSING" | "SUSPENDED");
    rows.map(|row| row.event.clone()).chain(may_report_progress.then(|| "progress".to_owned())).collect()
}

/// Applies a workflow step to a service request in memory. Returns `false`, without a change, if it repeats an earlier step.
pub(super) fn apply(keys: &Keys, matter: &mut Matter, actor: &MatterActor, input: &StepInput) -> Result<bool, Fault> {
    let by = actor.name();
    if matches!(actor, MatterActor::Office(_)) {
        validate_text(by, "--by")?;
    }
    let has_same_time = |step: &Step| step.by == by && step.act == input.step && input.at > 0 && step.at == input.at;
    if matter.course.iter().any(|step| has_same_time(step) && !is_other_progress(keys, step, input)) {
        return Ok(false);
    }
    let has_known_time = matter.course.iter().any(has_same_time);
    match advance(keys, matter, actor, input) {
        // The state has moved on since the original step. A sender that replays its steps with updated text could do nothing
        // about an error.
        Err(fault) if has_known_time && fault.code != INVALID_TEXT => Ok(false),
        result => result,
    }
}

/// Validates a workflow step and applies it to the service request. The caller has already checked for a duplicate with the
/// same timestamp. Returns `false`, without a change, if the step repeats the actor's last step. On error, the service request
/// is unchanged.
fn advance(keys: &Keys, matter: &mut Matter, actor: &MatterActor, input: &StepInput) -> Result<bool, Fault> {
    let by = actor.name();
    let last = matter.course.iter().rev().find(|step| step.by == by && step.act != "link").cloned();
    if matches!(actor, MatterActor::Department(slug) if *slug != matter.partner) {
        // A department that handed the request back may repeat that step, but learns nothing more about it.
        let was_returned = input.step == "wrong_dept" && last.is_some_and(|step| step.act == "wrong_dept");
        return if was_returned { Ok(false) } else { Err(no_matter()) };
    }
    let (from, allowed) = (matter.state.clone(), allowed_steps(matter, actor));
    let to = rows_from(&from).find(|row| row.event == input.step);
    if !allowed.contains(&input.step) {
        // Without a timestamp, a duplicate is recognized by the state that it led to.
        let led_here = last.as_ref().is_some_and(|step| step.act == input.step && (step.state == from || from == "EVALUATED"));
        if led_here && input.at == 0 {
            return Ok(false);
        }
        return Err(refusal(matter, &allowed));
    }
    if last.as_ref().is_some_and(|step| step.state == from && is_same_progress(keys, step, input)) {
        return Ok(false);
    }
    if let Some(last) = last.filter(|last| input.at > 0 && input.at < last.at) {
        let fault = Fault::new(STALE_STEP, "a later step is already recorded").at_pointer("/at");
        return Err(fault.expected(format!("a time at or after {}", clock::rfc3339_of(last.at))));
    }
    // A wrong year would suspend the deadline for a year. Allow one day, because senders that only know the date send
    // midnight.
    if input.at > 0 && input.at < matter.opened_at - clock::DAY_MS {
        let fault = Fault::new(STALE_STEP, "the step is dated before the service request was opened").at_pointer("/at");
        return Err(fault.expected(format!("a time at or after {}", clock::rfc3339_of(matter.opened_at))));
    }
    let at = if input.at > 0 { input.at } else { clock::millis() };
    check(matter, input)?;
    let note = if input.reason.is_empty() { String::new() } else { keys.seal(input.reason.as_bytes()) };
    if matches!(actor, MatterActor::Department(_)) || to.is_some_and(|row| row.actor == "department") {
        "department".clone_into(&mut matter.worker);
    }
    match to {
        Some(row) => step(keys, matter, input, &row.to, by, at, note),
        None => matter.record_step("progress", by, at, note),
    }
    Ok(true)
}

/// Returns whether `input` is a progress note whose text differs from that of the recorded `step`. A sender that only knows the
/// date may send two notes with the same time.
fn is_other_progress(keys: &Keys, step: &Step, input: &StepInput) -> bool {
    let has_text = input.step == "progress" && !input.reason.trim().is_empty();
    has_text && keys.open(&step.note).is_some_and(|reason| reason != input.reason.as_bytes())
}

/// Returns whether `input` is an undated progress note with the same text as the `last` step. Progress does not change the
/// state, so only the text reveals a duplicate.
fn is_same_progress(keys: &Keys, last: &Step, input: &StepInput) -> bool {
    let is_repeat = input.at == 0 && input.step == "progress" && last.act == "progress";
    is_repeat && keys.open(&last.note).is_some_and(|reason| reason == input.reason.as_bytes())
}

fn refusal(matter: &Matter, allowed: &[String]) -> Fault {
    if allowed.is_empty() && !matter.is_open() {
        return Fault::new(MATTER_ENDED, format!("the service request has ended: {}", matter.state)).at_pointer("/step");
    }
    let list = if allowed.is_empty() { "none, because another party must act first".to_owned() } else { allowed.join(", ") };
    let fault = Fault::new(ILLEGAL_STEP, format!("this step is not allowed now for a service request in state {}", matter.state));
    fault.at_pointer("/step").expected(list)
}

/// Checks that a workflow step has the reason, decision, score or target department that it requires, and that they are valid
/// for this service request.
fn check(matter: &Matter, input: &StepInput) -> Result<(), Fault> {
    match input.step.as_str() {
        "suspend" | "reject" | "refuse" | "missing" | "progress" => validate_text(&input.reason, "/reason")?,
        "complete" => validate_text(&input.decision, "/result/decision")?,
        "evaluate" if !(1..=5).contains(&input.score) => {
            return Err(Fault::new(NO_SCORE, "the score is invalid").at_pointer("/score").expected("1 to 5"));
        }
        _ => {}
    }
    if matches!(input.step.as_str(), "complete" | "reject") {
        check_result(input)?;
    }
    let department = items::department(&input.dept);
    let needed = input.step == "dispatch" && matter.dept.is_empty();
    // An officer may dispatch to a department that has handed the request back.
    let has_returned = |no: &String| {
        input.step != "dispatch" && matter.returned.contains(no) || input.step == "wrong_dept" && *no == matter.dept
    };
    if !input.dept.is_empty() && department.is_none_or(|found| has_returned(&found.no)) || needed && input.dept.is_empty() {
        let fault = Fault::new(NO_DEPARTMENT, "the service request cannot be assigned to this department").at_pointer("/dept");
        return Err(fault.expected("the number (01 to 11) or slug of a department that has not returned this service request"));
    }
    Ok(())
}

/// Checks that a step's decision and document number are short enough for the `service-request` record in which the
/// citizen-facing platforms receive the result.
fn check_result(input: &StepInput) -> Result<(), Fault> {
    for (text, limit, pointer) in [
        (&input.decision, MAX_TEXT_CHARS, "/result/decision"),
        (&input.document_no, MAX_DOCUMENT_NO_CHARS, "/result/document_no"),
    ] {
        if text.chars().count() > limit {
            let fault = Fault::new(INVALID_TEXT, "the text is missing or too long").at_pointer(pointer);
            return Err(fault.expected(format!("1 to {limit} characters")));
        }
    }
    Ok(())
}

fn step(keys: &Keys, matter: &mut Matter, input: &StepInput, to: &str, by: &str, at: i64, note: String) {
    let dept = items::department(&input.dept).map(|department| department.no.clone()).unwrap_or_default();
    match input.step.as_str() {
        "wrong_dept" => {
            matter.enter(&input.step, to, by, at, note);
            let old = std::mem::replace(&mut matter.dept, dept);
            matter.returned.push(old);
            matter.partner.clear();
            matter.worker.clear();
            return;
        }
        "dispatch" if !dept.is_empty() => matter.dept = dept,
        "complete" | "reject" => {
            let decision = if input.decision.is_empty() { &input.reason } else { &input.decision };
            let mut result = json!({ "decision": decision });
            if !input.document_no.is_empty() {
                result["document_no"] = json!(input.document_no);
            }
            matter.result = keys.seal(result.to_string().as_bytes());
        }
        "evaluate" => (matter.score, matter.auto) = (input.score, 0),
        _ => {}
    }
    matter.enter(&input.step, to, by, at, note);
}
