//! Steps that departments, officers and citizens take on a service request (`Matter`). `config/transitions.csv` defines who
//! may take each step in each state.

use std::sync::LazyLock;

use serde_json::json;

use super::{
    CommunityServices, ILLEGAL_STEP, INVALID_TEXT, MATTER_ENDED, NO_DEPARTMENT, NO_MATTER, NO_SCORE, STALE_STEP, TRIES, items,
    link::busy,
    matter::{Matter, Step},
    unit_of_work::UnitOfWork,
};
use errors::Fault;
use model::{cases, clock};
use settings::keys::Keys;

/// Maximum length of a reason or decision, in characters.
const LONGEST: usize = 200;
/// Maximum length of a document number that the record schema allows.
const LONGEST_NUMBER: usize = 60;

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

/// Applies a step to a service request and saves it. Repeating a step is idempotent.
///
/// # Errors
/// The service request is unknown to this actor, the step is not allowed now or lacks required text, or the database failed.
pub async fn act(desk: &CommunityServices, id: &str, who: &MatterActor, said: &StepInput) -> Result<StepOutcome, Fault> {
    for _ in 0..TRIES {
        let mut work = UnitOfWork::of(desk, &[id]).await.map_err(|error| error.fault())?;
        work.is_undated = said.at == 0;
        let matter = work.matters.get_mut(id).ok_or_else(no_matter)?;
        let repeated = !apply(&desk.keys, matter, who, said)?;
        let matter = matter.clone();
        if repeated {
            return Ok(StepOutcome { matter, repeated });
        }
        work.decided = Some((if said.step == "evaluate" { "service-evaluate" } else { "service-act" }, id.to_owned()));
        match work.save().await {
            // Reload, because saving may have dispatched the service request.
            Ok(()) => {
                let now = UnitOfWork::of(desk, &[id]).await.map_err(|error| error.fault())?;
                return Ok(StepOutcome { matter: now.matters.get(id).cloned().unwrap_or(matter), repeated });
            }
            Err(db::Error::Taken(_)) => {}
            Err(error) => return Err(error.fault()),
        }
    }
    Err(busy())
}

fn no_matter() -> Fault {
    Fault::new(NO_MATTER, "there is no such matter")
}

/// Checks that user-entered text is not blank and not too long. `place` names the input in the error.
pub(super) fn validate_text(text: &str, place: &str) -> Result<(), Fault> {
    if text.trim().is_empty() || text.chars().count() > LONGEST {
        let fault = Fault::new(INVALID_TEXT, "a text is missing or too long").at_pointer(place);
        return Err(fault.expected(format!("1 to {LONGEST} characters")));
    }
    Ok(())
}

/// Returns the transitions of the `service` state machine that start in `state`.
fn rows_from(state: &str) -> impl Iterator<Item = &'static cases::Transition> {
    static ROWS: LazyLock<Vec<cases::Transition>> =
        LazyLock::new(|| cases::steps().into_iter().filter(|row| row.machine == "service").collect());
    ROWS.iter().filter(move |row| row.from == state)
}

/// Lists the steps that this actor may take in the current state.
pub fn allowed_steps(matter: &Matter, who: &MatterActor) -> Vec<String> {
    let rows = rows_from(&matter.state).filter(|row| who.may(&row.actor));
    let works = matches!(who, MatterActor::Department(_) | MatterActor::Office(_))
        && matches!(matter.state.as_str(), "PROCESSING" | "SUSPENDED");
    rows.map(|row| row.event.clone()).chain(works.then(|| "progress".to_owned())).collect()
}

/// Applies a step in memory. Returns false if it is a duplicate.
pub(super) fn apply(keys: &Keys, matter: &mut Matter, who: &MatterActor, said: &StepInput) -> Result<bool, Fault> {
    let by = who.name();
    if matches!(who, MatterActor::Office(_)) {
        validate_text(by, "--by")?;
    }
    let is_then = |step: &Step| step.by == by && step.act == said.step && said.at > 0 && step.at == said.at;
    if matter.course.iter().any(|step| is_then(step) && !is_other_progress(keys, step, said)) {
        return Ok(false);
    }
    let has_known_time = matter.course.iter().any(is_then);
    match advance(keys, matter, who, said) {
        // The state has moved on since the original step. A sender that replays its steps with updated text could do nothing
        // about an error.
        Err(fault) if has_known_time && fault.code != INVALID_TEXT => Ok(false),
        done => done,
    }
}

/// Applies a step that was not recognized as a duplicate by its time. On error, the service request is unchanged.
fn advance(keys: &Keys, matter: &mut Matter, who: &MatterActor, said: &StepInput) -> Result<bool, Fault> {
    let by = who.name();
    let last = matter.course.iter().rev().find(|step| step.by == by && step.act != "link").cloned();
    if matches!(who, MatterActor::Department(slug) if *slug != matter.partner) {
        // A department that handed the request back may repeat that step, but learns nothing more about it.
        let gave_back = said.step == "wrong_dept" && last.is_some_and(|step| step.act == "wrong_dept");
        return if gave_back { Ok(false) } else { Err(no_matter()) };
    }
    let (from, legal) = (matter.state.clone(), allowed_steps(matter, who));
    let to = rows_from(&from).find(|row| row.event == said.step);
    if !legal.contains(&said.step) {
        // Without a timestamp, a duplicate is recognized by the state that it led to.
        let led_here = last.as_ref().is_some_and(|step| step.act == said.step && (step.state == from || from == "EVALUATED"));
        if led_here && said.at == 0 {
            return Ok(false);
        }
        return Err(refusal(matter, &legal));
    }
    if last.as_ref().is_some_and(|step| step.state == from && is_same_progress(keys, step, said)) {
        return Ok(false);
    }
    if let Some(last) = last.filter(|last| said.at > 0 && said.at < last.at) {
        let fault = Fault::new(STALE_STEP, "a later step is known already").at_pointer("/at");
        return Err(fault.expected(format!("a time from {} on", clock::rfc3339_of(last.at))));
    }
    // A wrong year would suspend the deadline for a year. Allow one day, because senders that only know the date send
    // midnight.
    if said.at > 0 && said.at < matter.opened_at - clock::DAY_MS {
        let fault = Fault::new(STALE_STEP, "the step lies before its matter").at_pointer("/at");
        return Err(fault.expected(format!("a time from {} on", clock::rfc3339_of(matter.opened_at))));
    }
    let at = if said.at > 0 { said.at } else { clock::millis() };
    check(matter, said)?;
    let note = if said.reason.is_empty() { String::new() } else { keys.seal(said.reason.as_bytes()) };
    if matches!(who, MatterActor::Department(_)) || to.is_some_and(|row| row.actor == "department") {
        "department".clone_into(&mut matter.worker);
    }
    match to {
        Some(row) => step(keys, matter, said, &row.to, by, at, note),
        None => matter.record_step("progress", by, at, note),
    }
    Ok(true)
}

/// Returns whether this is a progress note with different text than `step`. A sender that only knows the date may send two
/// notes with the same time.
fn is_other_progress(keys: &Keys, step: &Step, said: &StepInput) -> bool {
    let has_words = said.step == "progress" && !said.reason.trim().is_empty();
    has_words && keys.open(&step.note).is_some_and(|reason| reason != said.reason.as_bytes())
}

/// Returns whether an undated progress note repeats the last note. Progress does not change the state, so only the text
/// reveals a duplicate.
fn is_same_progress(keys: &Keys, last: &Step, said: &StepInput) -> bool {
    let is_again = said.at == 0 && said.step == "progress" && last.act == "progress";
    is_again && keys.open(&last.note).is_some_and(|reason| reason == said.reason.as_bytes())
}

fn refusal(matter: &Matter, legal: &[String]) -> Fault {
    if legal.is_empty() && !matter.is_open() {
        return Fault::new(MATTER_ENDED, format!("the matter is over: {}", matter.state)).at_pointer("/step");
    }
    let list = if legal.is_empty() { "none: others have to act first".to_owned() } else { legal.join(", ") };
    let fault = Fault::new(ILLEGAL_STEP, format!("a matter in the state {} does not know this step now", matter.state));
    fault.at_pointer("/step").expected(list)
}

/// Validates the parameters that a step requires.
fn check(matter: &Matter, said: &StepInput) -> Result<(), Fault> {
    match said.step.as_str() {
        "suspend" | "reject" | "refuse" | "missing" | "progress" => validate_text(&said.reason, "/reason")?,
        "complete" => validate_text(&said.decision, "/result/decision")?,
        "evaluate" if !(1..=5).contains(&said.score) => {
            return Err(Fault::new(NO_SCORE, "the score is none").at_pointer("/score").expected("1 to 5"));
        }
        _ => {}
    }
    if matches!(said.step.as_str(), "complete" | "reject") {
        check_result(said)?;
    }
    let known = items::department(&said.dept);
    let needed = said.step == "dispatch" && matter.dept.is_empty();
    // An officer may dispatch to a department that has handed the request back.
    let gives_back =
        |no: &String| said.step != "dispatch" && matter.returned.contains(no) || said.step == "wrong_dept" && *no == matter.dept;
    if !said.dept.is_empty() && known.is_none_or(|one| gives_back(&one.no)) || needed && said.dept.is_empty() {
        let fault = Fault::new(NO_DEPARTMENT, "the department is none that can get the matter").at_pointer("/dept");
        return Err(fault.expected("a number from 01 to 11, or a slug, of one that has not given it back"));
    }
    Ok(())
}

/// Checks that the decision and document number fit the `service-request` record in which platforms receive the result.
fn check_result(said: &StepInput) -> Result<(), Fault> {
    for (text, most, place) in
        [(&said.decision, LONGEST, "/result/decision"), (&said.document_no, LONGEST_NUMBER, "/result/document_no")]
    {
        if text.chars().count() > most {
            let fault = Fault::new(INVALID_TEXT, "a text is missing or too long").at_pointer(place);
            return Err(fault.expected(format!("1 to {most} characters")));
        }
    }
    Ok(())
}

fn step(keys: &Keys, matter: &mut Matter, said: &StepInput, to: &str, by: &str, at: i64, note: String) {
    let dept = items::department(&said.dept).map(|one| one.no.clone()).unwrap_or_default();
    match said.step.as_str() {
        "wrong_dept" => {
            matter.enter(&said.step, to, by, at, note);
            let old = std::mem::replace(&mut matter.dept, dept);
            matter.returned.push(old);
            matter.partner.clear();
            matter.worker.clear();
            return;
        }
        "dispatch" if !dept.is_empty() => matter.dept = dept,
        "complete" | "reject" => {
            let decision = if said.decision.is_empty() { &said.reason } else { &said.decision };
            let mut result = json!({ "decision": decision });
            if !said.document_no.is_empty() {
                result["document_no"] = json!(said.document_no);
            }
            matter.result = keys.seal(result.to_string().as_bytes());
        }
        "evaluate" => (matter.score, matter.auto) = (said.score, 0),
        _ => {}
    }
    matter.enter(&said.step, to, by, at, note);
}
