//! Office actions on disaster reports: approve ("check"), return, or submit to the ministry. Also merges and separates
//! disaster events.

use serde_json::json;

use super::{
    ILLEGAL_ACT, NO_EVENT, NO_REASON, NO_REPORT, Report, level, pad_division_code, report,
    steps::{above_threshold, ensure_counted, ensure_no_questions, lateness, next_status, validate_step_time},
};
use db::{Store, Tx};
use errors::Fault;
use ledger::{Entry, Kind, actor::Actor, chain};
use model::clock;
use settings::keys::Keys;

pub use super::steps::{ReportAction, may_act};

/// Name of the ledger chain that audits officers' decisions.
const CHAIN: &str = "console";
/// Copies a merge that is ending into the action journal, under the event number. It explains the totals reported while the
/// merge was active.
const FORMER_MERGE: &str = "INSERT INTO disaster_act (report_key, revision, act, office, reason, at, late) \
     SELECT event_no, 0, 'merge', '', into_event || ' ' || reason, at, 0 FROM disaster_merge WHERE event_no = $1";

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

/// Validates an office's step and applies it to the report with this key.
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
    let found = report::find(&mut tx, key).await.map_err(|error| error.fault())?;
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
        if report::find(&mut tx, key).await.map_err(|error| error.fault())?.as_ref() != Some(&report) {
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
    let sql = "UPDATE disaster_report SET status = $2, reason = $3, \
               county_at = CASE WHEN $2 = 'COUNTY_CHECKED' THEN $4 ELSE county_at END, \
               pref_at = CASE WHEN $2 = 'PREF_CHECKED' THEN $4 ELSE pref_at END, \
               prov_at = CASE WHEN $2 = 'PROV_CHECKED' THEN $4 ELSE prov_at END WHERE report_key = $1 AND revision + again = $5 AND status = $6";
    let args =
        [report.key.as_str().into(), to.into(), reason.into(), at.into(), report.revision.into(), report.status.as_str().into()];
    // On PostgreSQL, the router and other offices may write concurrently.
    if tx.execute(sql, &args).await? == 0 {
        return Err(db::Error::Incompatible(Box::new(changed())));
    }
    let sql = "INSERT INTO disaster_act (report_key, revision, act, office, reason, at, late, officer) \
               VALUES ($1, $2, $3, $4, $5, $6, $7, $8)";
    let args = [
        report.key.as_str().into(),
        report.revision.into(),
        step.act.as_str().into(),
        office.into(),
        reason.into(),
        at.into(),
        late.into(),
        step.officer.map_or("", |officer| officer.name).into(),
    ];
    tx.execute(sql, &args).await?;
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

/// An office's step, as recorded in the action journal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecordedStep {
    /// `check`, `return` or `report`.
    pub act: String,
    pub office: String,
    /// Empty if the step came from a command that wrote no ledger entry.
    pub officer: String,
    pub reason: String,
    pub at: i64,
    /// Seconds past the office's deadline.
    pub late: i64,
}

/// Lists the steps taken on a report, newest first.
///
/// # Errors
/// The database failed.
pub async fn taken(store: &Store, key: &str) -> Result<Vec<RecordedStep>, db::Error> {
    // Backdated steps may share a timestamp. To break ties: a higher office has a lower code, and each office approves before
    // it submits or returns.
    let sql = "SELECT act, office, reason, at, late, officer FROM disaster_act WHERE report_key = $1 AND act <> 'read-ledger' \
               ORDER BY at DESC, revision DESC, office, act DESC";
    let rows = store.read(sql, &[key.into()]).await?;
    let taken = |row: &db::Row| {
        let [act, office, reason, officer] = [0, 1, 2, 5].map(|column| row.text(column));
        RecordedStep { act, office, officer, reason, at: row.int(3), late: row.int(4) }
    };
    Ok(rows.iter().map(taken).collect())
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
    let sql = "SELECT (SELECT COUNT(*) FROM disaster_report WHERE event_no = $1), \
               (SELECT COUNT(*) FROM disaster_merge WHERE event_no = $2 OR into_event = $1), \
               (SELECT COUNT(*) FROM disaster_report WHERE event_no = $2)";
    let rows = tx.read(sql, &[from.into(), into.into()]).await.map_err(|error| error.fault())?;
    let (reports, chained, target_reports) = rows.first().map_or((0, 0, 0), |row| (row.int(0), row.int(1), row.int(2)));
    if reports == 0 || from == into || chained > 0 {
        let fault = Fault::new(NO_EVENT, "these two events cannot be merged");
        let fault = fault.expected(
            "two different events, where the first has reports and is not a merge target, and the second is not itself merged",
        );
        return Err(fault.hint("`civilhub disaster separate` undoes a merge"));
    }
    tx.execute(FORMER_MERGE, &[from.into()]).await.map_err(|error| error.fault())?;
    let sql = "INSERT INTO disaster_merge (event_no, into_event, reason, at) VALUES ($1, $2, $3, $4) \
               ON CONFLICT (event_no) DO UPDATE SET into_event = excluded.into_event, reason = excluded.reason, at = excluded.at";
    let args = [from.into(), into.into(), super::reason::redact_reason(reason).into(), clock::millis().into()];
    tx.execute(sql, &args).await.map_err(|error| error.fault())?;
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
    let sql = "SELECT into_event FROM disaster_merge WHERE event_no = $1";
    let rows = tx.read(sql, &[event_no.into()]).await.map_err(|error| error.fault())?;
    let into = rows.first().map(|row| row.text(0)).ok_or_else(|| {
        Fault::new(NO_EVENT, "this event is not merged into another")
            .hint("`civilhub disaster list` shows which events are merged")
    })?;
    tx.execute(FORMER_MERGE, &[event_no.into()]).await.map_err(|error| error.fault())?;
    let sql = "INSERT INTO disaster_act (report_key, revision, act, office, reason, at, late) VALUES ($1, 0, 'separate', '', $2, $3, 0)";
    let args = [event_no.into(), super::reason::redact_reason(reason).into(), clock::millis().into()];
    tx.execute(sql, &args).await.map_err(|error| error.fault())?;
    tx.execute("DELETE FROM disaster_merge WHERE event_no = $1", &[event_no.into()]).await.map_err(|error| error.fault())?;
    audit_decision(&mut tx, by, "disaster-separate", &[event_no, into.as_str()]).await.map_err(|error| error.fault())?;
    tx.commit().await.map_err(|error| error.fault())?;
    Ok(into)
}

/// Records in the ledger who changed the figures of these events. The ledger is permanent, so input that is not an event
/// number is masked. The reason is omitted because it may name victims.
pub(super) async fn audit_decision(tx: &mut Tx, by: Actor<'_>, decision: &str, events: &[&str]) -> Result<(), db::Error> {
    let is_number = |event: &str| event.len() == 22 && event.bytes().all(|digit| digit.is_ascii_digit());
    let of = events.iter().map(|&event| if is_number(event) { event } else { "***" }).collect::<Vec<_>>().join(" ");
    by.record_decision(tx, "", json!({ "decision": decision, "of": of })).await
}
