//! Office actions on disaster reports: approve ("check"), return, or submit to the ministry. Also merges and separates
//! disaster events.

use serde_json::json;

use super::{
    ILLEGAL_ACT, NO_EVENT, NO_REASON, NO_REPORT, Report, level, pad_division_code,
    repository::{self, MergeCounts},
    steps::{above_threshold, ensure_counted, ensure_no_questions, lateness, next_status, validate_step_time},
};
use db::{Store, Tx};
use errors::Fault;
use ledger::{Entry, Kind, actor::Actor, chain};
use model::clock;
use settings::keys::Keys;

pub use super::{
    repository::{RecordedStep, taken},
    steps::{ReportAction, may_act},
};

/// Name of the ledger chain that audits officers' decisions.
const CHAIN: &str = "console";

/// The console account or CLI user whom the ledger names for a step.
#[derive(Clone, Copy)]
pub struct Officer<'a> {
    pub name: &'a str,
    pub keys: &'a Keys,
    /// The report revision that the console displayed. The step is rejected if the report has changed since.
    pub revision: Option<i64>,
}

/// An action that an office takes on a report, with its time.
#[derive(Clone, Copy)]
pub struct Step<'a> {
    pub act: ReportAction,
    /// The office's division code.
    pub office: &'a str,
    pub reason: &'a str,
    pub at: i64,
    /// `None` if the command was run without the database's encryption keys.
    pub officer: Option<Officer<'a>>,
}

/// The report's status after a step.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
pub struct StepOutcome {
    pub report: String,
    pub status: String,
    /// Seconds past the office's deadline, or 0 if on time.
    pub late: i64,
}

/// Validates and saves an office's action (approve, return or submit to the ministry) on the disaster report with this key.
/// Returns the new status and how late the action was.
///
/// # Errors
/// The report is unknown or has changed since the officer saw it, the office is not the responsible level, the transition is
/// not allowed, or the database failed.
pub async fn apply_step(store: &Store, key: &str, step: &Step<'_>) -> Result<StepOutcome, Fault> {
    let (act, office) = (step.act, pad_division_code(step.office));
    if act == ReportAction::Return && step.reason.trim().is_empty() {
        return Err(Fault::new(NO_REASON, "a reason is required to return a report").hint("describe the problem with --reason"));
    }
    let mut tx = store.begin().await.map_err(|error| error.fault())?;
    let found = repository::find_report(&mut tx, key).await.map_err(|error| error.fault())?;
    let report = found.ok_or_else(|| {
        Fault::new(NO_REPORT, "no disaster report has this key").hint("`civilhub disaster reports EVENT` shows the reports")
    })?;
    if step.officer.and_then(|officer| officer.revision).is_some_and(|seen| seen != report.revision) {
        return Err(changed());
    }
    let to = next_status(&report, act, &office)?;
    validate_step_time(&report, step.at, clock::millis())?;
    let is_county = level(&office) == 3;
    if act == ReportAction::Report || is_county && act == ReportAction::Check {
        drop(tx);
        match act {
            ReportAction::Report => {
                if is_county {
                    above_threshold(store, &report, &office).await?;
                }
                ensure_counted(store, &report).await?;
            }
            _ if step.reason.trim().is_empty() => ensure_no_questions(store, &report).await?,
            _ => {}
        }
        tx = store.begin().await.map_err(|error| error.fault())?;
        if repository::find_report(&mut tx, key).await.map_err(|error| error.fault())?.as_ref() != Some(&report) {
            return Err(changed());
        }
    }
    let late = lateness(&report, act, &office, step.at);
    save_step(&mut tx, &report, to, &office, late, step).await.map_err(|error| error.fault())?;
    tx.commit().await.map_err(|error| error.fault())?;
    Ok(StepOutcome { report: report.key, status: to.to_owned(), late })
}

fn changed() -> Fault {
    Fault::new(ILLEGAL_ACT, "the report has changed since it was loaded").hint("reload it and check again")
}

async fn save_step(tx: &mut Tx, report: &Report, to: &str, office: &str, late: i64, step: &Step<'_>) -> Result<(), db::Error> {
    let redacted = super::reason::redact_reason(step.reason);
    let (reason, at) = (redacted.as_str(), step.at);
    // On PostgreSQL, the router and other offices may write concurrently.
    if !repository::set_status(tx, report, to, reason, at).await? {
        return Err(db::Error::Incompatible(Box::new(changed())));
    }
    let officer = step.officer.map_or("", |officer| officer.name).to_owned();
    let recorded = RecordedStep {
        act: step.act.as_str().to_owned(),
        office: office.to_owned(),
        officer,
        reason: reason.to_owned(),
        at,
        late,
    };
    repository::insert_step(tx, report, recorded).await?;
    let Some(officer) = step.officer else { return Ok(()) };
    // The console warns that the ledger is permanent. A script gets no warning and may name victims, so its reason is stored
    // only with the report.
    let reason = if officer.revision.is_some() { reason } else { "" };
    let entry = Entry {
        kind: Kind::Decided,
        event_id: report.key.clone(),
        system: "disaster-report".to_owned(),
        bookdate: clock::iso_date(clock::today()),
        dataset: "disaster-report".to_owned(),
        body: json!({ "decision": format!("disaster-{}", step.act.as_str()), "by": officer.name, "office": office,
            "reason": reason }),
    };
    chain::append_shared(&officer.keys.ledger, tx, CHAIN, &[entry]).await
}

/// Merges two event numbers of the same disaster, so that reports of `from` count towards `into`.
///
/// Returns whether `into` has reports of its own. If it has none, it is either a correct number that is not in use yet or a
/// typo.
///
/// # Errors
/// The reason is missing, `into` is the same event or is itself merged, or the database failed.
pub async fn merge(store: &Store, from: &str, into: &str, reason: &str, by: Actor<'_>) -> Result<bool, Fault> {
    if reason.trim().is_empty() {
        return Err(Fault::new(NO_REASON, "a reason is required to merge events")
            .hint("use --reason to explain why they are the same disaster"));
    }
    let mut tx = store.begin().await.map_err(|error| error.fault())?;
    // Serialize merges, because two concurrent merges could form a cycle or a chain.
    tx.lock_named("disaster merge").await.map_err(|error| error.fault())?;
    let MergeCounts { reports, chained, target_reports } =
        repository::merge_counts(&mut tx, from, into).await.map_err(|error| error.fault())?;
    if reports == 0 || from == into || chained > 0 {
        let fault = Fault::new(NO_EVENT, "these two events cannot be merged");
        let fault = fault.expected(
            "two different events, where the first has reports and is not a merge target, and the second is not itself merged",
        );
        return Err(fault.hint("`civilhub disaster separate` undoes a merge"));
    }
    repository::save_merge(&mut tx, from, into, &super::reason::redact_reason(reason)).await.map_err(|error| error.fault())?;
    audit_decision(&mut tx, by, "disaster-merge", &[from, into]).await.map_err(|error| error.fault())?;
    tx.commit().await.map_err(|error| error.fault())?;
    Ok(target_reports > 0)
}

/// Undoes the merge of an event and returns the event that it was merged into. Totals are never stored, so nothing else needs
/// to change.
///
/// # Errors
/// The reason is missing, the event is not merged, or the database failed.
pub async fn separate(store: &Store, event_no: &str, reason: &str, by: Actor<'_>) -> Result<String, Fault> {
    if reason.trim().is_empty() {
        return Err(Fault::new(NO_REASON, "a reason is required to undo a merge")
            .hint("use --reason to explain why they are different disasters"));
    }
    let mut tx = store.begin().await.map_err(|error| error.fault())?;
    tx.lock_named("disaster merge").await.map_err(|error| error.fault())?;
    let into = repository::merge_target_in(&mut tx, event_no).await.map_err(|error| error.fault())?;
    let into = into.ok_or_else(|| {
        Fault::new(NO_EVENT, "this event is not merged into another")
            .hint("`civilhub disaster list` shows which events are merged")
    })?;
    repository::end_merge(&mut tx, event_no, &super::reason::redact_reason(reason)).await.map_err(|error| error.fault())?;
    audit_decision(&mut tx, by, "disaster-separate", &[event_no, into.as_str()]).await.map_err(|error| error.fault())?;
    tx.commit().await.map_err(|error| error.fault())?;
    Ok(into)
}

/// Appends an audit ledger entry saying that `by` made `decision` about the disasters with these event numbers. The ledger is
/// permanent, so input that is not an event number is masked. The reason is omitted because it may name victims.
pub(super) async fn audit_decision(tx: &mut Tx, by: Actor<'_>, decision: &str, events: &[&str]) -> Result<(), db::Error> {
    let is_number = |event: &str| event.len() == 22 && event.bytes().all(|digit| digit.is_ascii_digit());
    let of = events.iter().map(|&event| if is_number(event) { event } else { "***" }).collect::<Vec<_>>().join(" ");
    by.record_decision(tx, "", json!({ "decision": decision, "of": of })).await
}
