//! What departments, windows and citizens do with a matter. `config/transitions.csv` says who may do what, and when.

use std::sync::LazyLock;

use serde_json::json;

use super::{
    Desk, ILLEGAL_STEP, NO_DEPARTMENT, NO_MATTER, NO_SCORE, NO_WORDS, OVER, OVERTAKEN, TRIES, items,
    link::busy,
    matter::{Matter, Step},
    work::Work,
};
use base::{cases, clock, config::keys::Keys, error::Fault};

/// Longest text of a reason or decision, in characters.
const LONGEST: usize = 200;
/// Longest number of a document that a record takes.
const LONGEST_NUMBER: usize = 60;

/// Who acts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Who {
    /// A department, by its partner file: only on matters that it was given.
    Department(String),
    /// The citizen, by way of a platform.
    Citizen(String),
    /// An officer, for whoever cannot.
    Office(String),
}

impl Who {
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

/// What is done.
#[derive(Debug, Clone, Default)]
pub struct Said {
    /// An event of the machine `service`, or `progress`.
    pub step: String,
    /// When it was done, in milliseconds; 0 for now. Tells steps that come late or twice.
    pub at: i64,
    pub reason: String,
    /// At the wrong department: the right one, if it is known. At a dispatch: where to.
    pub dept: String,
    /// What was decided, and the number of the document.
    pub decision: String,
    pub document_no: String,
    pub score: i64,
}

/// What became of a step.
#[derive(Debug, Clone)]
pub struct Done {
    pub matter: Matter,
    /// It was done before.
    pub repeated: bool,
}

/// Does a step. The same step again changes nothing.
///
/// # Errors
/// There is no such matter for whoever acts, the step is not legal now or lacks its words, or the store fails.
pub async fn act(desk: &Desk, id: &str, who: &Who, said: &Said) -> Result<Done, Fault> {
    for _ in 0..TRIES {
        let mut work = Work::of(desk, &[id]).await.map_err(|error| error.fault())?;
        work.is_undated = said.at == 0;
        let matter = work.matters.get_mut(id).ok_or_else(no_matter)?;
        let repeated = !apply(&desk.keys, matter, who, said)?;
        let matter = matter.clone();
        if repeated {
            return Ok(Done { matter, repeated });
        }
        work.decided = Some((if said.step == "evaluate" { "service-evaluate" } else { "service-act" }, id.to_owned()));
        match work.save().await {
            // Dispatch may have followed.
            Ok(()) => {
                let now = Work::of(desk, &[id]).await.map_err(|error| error.fault())?;
                return Ok(Done { matter: now.matters.get(id).cloned().unwrap_or(matter), repeated });
            }
            Err(store::Error::Taken(_)) => {}
            Err(error) => return Err(error.fault()),
        }
    }
    Err(busy())
}

fn no_matter() -> Fault {
    Fault::new(NO_MATTER, "there is no such matter")
}

/// A text that people gave must be there, and not too long.
pub(super) fn words(text: &str, place: &str) -> Result<(), Fault> {
    if text.trim().is_empty() || text.chars().count() > LONGEST {
        let fault = Fault::new(NO_WORDS, "a text is missing or too long").at_pointer(place);
        return Err(fault.expected(format!("1 to {LONGEST} characters")));
    }
    Ok(())
}

/// The rows of the machine that begin in a state.
fn rows_from(state: &str) -> impl Iterator<Item = &'static cases::Step> {
    static ROWS: LazyLock<Vec<cases::Step>> =
        LazyLock::new(|| cases::steps().into_iter().filter(|row| row.machine == "service").collect());
    ROWS.iter().filter(move |row| row.from == state)
}

/// The steps that are legal now for somebody.
pub fn legal(matter: &Matter, who: &Who) -> Vec<String> {
    let rows = rows_from(&matter.state).filter(|row| who.may(&row.actor));
    let works = matches!(who, Who::Department(_) | Who::Office(_)) && matches!(matter.state.as_str(), "PROCESSING" | "SUSPENDED");
    rows.map(|row| row.event.clone()).chain(works.then(|| "progress".to_owned())).collect()
}

/// Whether the step changed anything; `false` if it was done before.
pub(super) fn apply(keys: &Keys, matter: &mut Matter, who: &Who, said: &Said) -> Result<bool, Fault> {
    let by = who.name();
    if matches!(who, Who::Office(_)) {
        words(by, "--by")?;
    }
    let is_then = |step: &Step| step.by == by && step.act == said.step && said.at > 0 && step.at == said.at;
    if matter.course.iter().any(|step| is_then(step) && !is_other_progress(keys, step, said)) {
        return Ok(false);
    }
    let has_known_time = matter.course.iter().any(is_then);
    match advance(keys, matter, who, said) {
        // The matter has gone on since: who sends its steps again, in today's words, could do nothing about a refusal.
        Err(fault) if has_known_time && fault.code != NO_WORDS => Ok(false),
        done => done,
    }
}

/// Does a step that is not known by its time. A refusal leaves the matter as it was.
fn advance(keys: &Keys, matter: &mut Matter, who: &Who, said: &Said) -> Result<bool, Fault> {
    let by = who.name();
    let last = matter.course.iter().rev().find(|step| step.by == by && step.act != "link").cloned();
    if matches!(who, Who::Department(slug) if *slug != matter.partner) {
        // Whoever gave it back may say so again; of the matter it learns no more.
        let gave_back = said.step == "wrong_dept" && last.is_some_and(|step| step.act == "wrong_dept");
        return if gave_back { Ok(false) } else { Err(no_matter()) };
    }
    let (from, legal) = (matter.state.clone(), legal(matter, who));
    let to = rows_from(&from).find(|row| row.event == said.step);
    if !legal.contains(&said.step) {
        // Without a time of its own a repeat is known by what it led to.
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
        let fault = Fault::new(OVERTAKEN, "a later step is known already").at_pointer("/at");
        return Err(fault.expected(format!("a time from {} on", clock::rfc3339_of(last.at))));
    }
    // A wrong year would stop the clock for a year. Who knows the day only says midnight.
    if said.at > 0 && said.at < matter.opened_at - clock::DAY_MS {
        let fault = Fault::new(OVERTAKEN, "the step lies before its matter").at_pointer("/at");
        return Err(fault.expected(format!("a time from {} on", clock::rfc3339_of(matter.opened_at))));
    }
    let at = if said.at > 0 { said.at } else { clock::millis() };
    check(matter, said)?;
    let note = if said.reason.is_empty() { String::new() } else { keys.seal(said.reason.as_bytes()) };
    if matches!(who, Who::Department(_)) || to.is_some_and(|row| row.actor == "department") {
        "department".clone_into(&mut matter.worker);
    }
    match to {
        Some(row) => step(keys, matter, said, &row.to, by, at, note),
        None => matter.note("progress", by, at, note),
    }
    Ok(true)
}

/// Who knows the day only may have two things to tell of it.
fn is_other_progress(keys: &Keys, step: &Step, said: &Said) -> bool {
    let has_words = said.step == "progress" && !said.reason.trim().is_empty();
    has_words && keys.open(&step.note).is_some_and(|reason| reason != said.reason.as_bytes())
}

/// Progress leads to no other state and stays legal: without a time of its own a repeat is known by its words.
fn is_same_progress(keys: &Keys, last: &Step, said: &Said) -> bool {
    let is_again = said.at == 0 && said.step == "progress" && last.act == "progress";
    is_again && keys.open(&last.note).is_some_and(|reason| reason == said.reason.as_bytes())
}

fn refusal(matter: &Matter, legal: &[String]) -> Fault {
    if legal.is_empty() && !matter.is_open() {
        return Fault::new(OVER, format!("the matter is over: {}", matter.state)).at_pointer("/step");
    }
    let list = if legal.is_empty() { "none: others have to act first".to_owned() } else { legal.join(", ") };
    let fault = Fault::new(ILLEGAL_STEP, format!("a matter in the state {} does not know this step now", matter.state));
    fault.at_pointer("/step").expected(list)
}

/// What a step must come with.
fn check(matter: &Matter, said: &Said) -> Result<(), Fault> {
    match said.step.as_str() {
        "suspend" | "reject" | "refuse" | "missing" | "progress" => words(&said.reason, "/reason")?,
        "complete" => words(&said.decision, "/result/decision")?,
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
    // An officer may overrule a department.
    let gives_back =
        |no: &String| said.step != "dispatch" && matter.returned.contains(no) || said.step == "wrong_dept" && *no == matter.dept;
    if !said.dept.is_empty() && known.is_none_or(|one| gives_back(&one.no)) || needed && said.dept.is_empty() {
        let fault = Fault::new(NO_DEPARTMENT, "the department is none that can get the matter").at_pointer("/dept");
        return Err(fault.expected("a number from 01 to 11, or a slug, of one that has not given it back"));
    }
    Ok(())
}

/// Platforms are told the result in a record of `service-request`, which takes no longer texts.
fn check_result(said: &Said) -> Result<(), Fault> {
    for (text, most, place) in
        [(&said.decision, LONGEST, "/result/decision"), (&said.document_no, LONGEST_NUMBER, "/result/document_no")]
    {
        if text.chars().count() > most {
            let fault = Fault::new(NO_WORDS, "a text is missing or too long").at_pointer(place);
            return Err(fault.expected(format!("1 to {most} characters")));
        }
    }
    Ok(())
}

fn step(keys: &Keys, matter: &mut Matter, said: &Said, to: &str, by: &str, at: i64, note: String) {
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
