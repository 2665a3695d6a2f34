//! Officers' actions on an alert: claim it, delegate it to a township, close it with a result, suppress it or reopen it.

use serde_json::{Value, json};

use super::{NO_ALERT, causes, concurrency::Footprint, list};
use db::{Error, Store, Tx};
use errors::{Code, Fault};
use identity::repository::persons;
use ledger::{Entry, Kind, chain};
use model::clock;
use settings::keys::Keys;
use telemetry::log::redact_numbers;
use versions::repository::facts::{self, AlertAct, AlertChange, AlertTransition, Assignee};

pub use versions::repository::alert_list::AlertTask;

/// The alert is no longer open, or someone else changed it first.
pub const ALERT_CONFLICT: Code = Code::new(7305);

/// Name of the ledger chain that audits officers' actions.
pub(super) const CHAIN: &str = "console";

/// An action that an officer takes on an alert.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AlertAction {
    Claim,
    Delegate,
    Close,
    Suppress,
    Reopen,
}

impl AlertAction {
    pub fn parse(text: &str) -> Option<Self> {
        [Self::Claim, Self::Delegate, Self::Close, Self::Suppress, Self::Reopen]
            .into_iter()
            .find(|action| action.as_str() == text)
    }

    pub fn as_str(self) -> &'static str {
        match self {
            Self::Claim => "taken",
            Self::Delegate => "handed",
            Self::Close => "closed",
            Self::Suppress => "suppressed",
            Self::Reopen => "opened",
        }
    }

    fn transition(self) -> AlertTransition {
        match self {
            Self::Claim | Self::Delegate => AlertTransition::Reassign,
            Self::Close => AlertTransition::Close,
            Self::Suppress => AlertTransition::Suppress,
            Self::Reopen => AlertTransition::Reopen,
        }
    }
}

/// Loads an alert for an officer to act on, with its action count and a digest of the records in its evidence, which detects
/// later changes.
///
/// # Errors
/// The alert does not exist, or the database failed.
pub async fn task(store: &Store, id: &str) -> Result<AlertTask, Fault> {
    let found = list::detail(store, id).await.map_err(|error| error.fault())?;
    let found = found.ok_or_else(|| Fault::new(NO_ALERT, "alert not found"))?;
    Ok(AlertTask { causes: Some(causes::digest(&found.evidence)), ..found.task })
}

/// One entry in an alert's history.
#[derive(Debug, Clone)]
pub struct AlertHistoryEntry {
    pub at: i64,
    pub officer: String,
    pub act: String,
    /// The code prefix of the township to which the action delegated the alert, or empty.
    pub township: String,
    pub note: String,
}

/// Lists the actions taken on an alert, oldest first.
///
/// # Errors
/// The database failed.
pub async fn history(store: &Store, keys: &Keys, id: &str) -> Result<Vec<AlertHistoryEntry>, Error> {
    let decrypt = |stored: AlertAct| {
        let note = String::from_utf8_lossy(&db::sealed::open(keys, &stored.encrypted_note)?).into_owned();
        Ok(AlertHistoryEntry { at: stored.at, officer: stored.officer, act: stored.act, township: stored.township, note })
    };
    facts::alert_acts(store, id).await?.into_iter().map(decrypt).collect()
}

/// An action to apply, with the officer and a note. For a delegation, `to` is the township's code prefix.
pub struct ActionRequest<'a> {
    pub action: AlertAction,
    pub officer: &'a str,
    pub to: &'a str,
    pub note: &'a str,
}

/// Applies an officer's action, such as claim or close, to the alert `task`. Adds it to the alert's history and the audit
/// ledger in the same transaction.
///
/// # Errors
/// The alert's state does not allow the action, its assignee or causes differ from `task`, or the database failed.
pub async fn apply_action(store: &Store, keys: &Keys, task: &AlertTask, request: &ActionRequest<'_>) -> Result<(), Fault> {
    let applied = write(store, keys, task, request).await.map_err(|error| error.fault())?;
    if applied { Ok(()) } else { Err(conflict_error()) }
}

/// Builds the error for an alert that has changed since it was loaded.
pub fn conflict_error() -> Fault {
    Fault::new(ALERT_CONFLICT, "the alert is no longer open, or someone else changed it first")
        .hint("reload the alert to see its current state")
}

/// Suppresses the open alert `id`, with `note` as the reason. Returns false if it was already suppressed, in which case its
/// reason is unchanged. Without `keys`, the action is written to neither the alert's history nor the audit ledger.
///
/// # Errors
/// No open alert has this ID, someone else changed it first, or the database failed.
pub async fn suppress(store: &Store, keys: Option<&Keys>, id: &str, officer: &str, note: &str) -> Result<bool, Fault> {
    match task(store, id).await {
        Ok(found) if found.state == "open" => {
            let Some(keys) = keys else { return suppress_without_audit(store, id, note).await.map_err(|error| error.fault()) };
            apply_action(store, keys, &found, &ActionRequest { action: AlertAction::Suppress, officer, to: "", note })
                .await
                .map(|()| true)
        }
        Ok(found) if found.state == "suppressed" => Ok(false),
        Err(fault) if fault.code != NO_ALERT => Err(fault),
        _ => Err(Fault::new(NO_ALERT, "no open alert has this id").hint("`civilhub supervise alerts` shows the alerts")),
    }
}

async fn suppress_without_audit(store: &Store, id: &str, note: &str) -> Result<bool, Error> {
    facts::suppress_alert(store, id, &redact_numbers(note)).await
}

/// Returns whether an alert's stored evidence still lists the same records as when the officer loaded `task`. Closing or
/// suppressing the alert covers exactly those records.
///
/// It also registers the action as a result, so that rule evaluations in progress skip the alert's record. They could add
/// evidence on the assumption that the alert is open.
async fn has_same_causes(tx: &mut Tx, task: &AlertTask) -> Result<bool, Error> {
    // This blocks new results until commit, and must come before any lock on an alert.
    persons::increment_rules_revision(tx).await?;
    let Some(stored) = facts::evidence_of_alert(tx, &task.id).await? else { return Ok(false) };
    Footprint { written: [stored.object_id.as_str()].into_iter().collect(), ..Footprint::default() }.append(tx).await?;
    Ok(task.causes.as_ref().is_none_or(|shown| causes::digest(&stored.evidence) == *shown))
}

async fn write(store: &Store, keys: &Keys, task: &AlertTask, request: &ActionRequest<'_>) -> Result<bool, Error> {
    let now = clock::millis();
    let expected = Assignee { officer: &task.officer, delegated_to: &task.delegated_to };
    let assignee = match request.action {
        AlertAction::Claim | AlertAction::Close | AlertAction::Suppress => Assignee { officer: request.officer, ..expected },
        AlertAction::Delegate => Assignee { officer: "", delegated_to: request.to },
        AlertAction::Reopen => expected,
    };
    let note = redact_numbers(request.note);
    let mut tx = store.begin().await?;
    if matches!(request.action, AlertAction::Close | AlertAction::Suppress) && !has_same_causes(&mut tx, task).await? {
        return Ok(false);
    }
    let change =
        AlertChange { id: &task.id, transition: request.action.transition(), expected, assignee, reason: &note, at: now };
    if !facts::change_alert(&mut tx, &change).await? {
        return Ok(false);
    }
    let act = AlertAct {
        at: now,
        officer: request.officer.to_owned(),
        act: request.action.as_str().to_owned(),
        township: request.to.to_owned(),
        encrypted_note: keys.seal(request.note.as_bytes()),
    };
    facts::append_alert_act(&mut tx, &task.id, act).await?;
    let body: Value = json!({"decision": request.action.as_str(), "alert": task.id, "rule": task.rule, "by": request.officer,
        "to": request.to, "reason": note});
    let entry = Entry {
        kind: Kind::Decided,
        event_id: task.id.clone(),
        system: task.system.clone(),
        bookdate: clock::iso_date(clock::today()),
        dataset: "alert".to_owned(),
        body,
    };
    chain::append_shared(&keys.ledger, &mut tx, CHAIN, &[entry]).await?;
    tx.commit().await?;
    Ok(true)
}

#[cfg(test)]
mod tests {
    use super::{super::upgrade::set_missing_due_dates, *};
    use versions::repository::alert_list::{AlertFilter, AlertOrder};

    use versions::alert_deadline::due_date;

    async fn alert(store: &Store, id: &str, division: &str) {
        let sql = "INSERT INTO alert (id, rule, severity, owner, state, person_key, dataset, system, subject, division, object_id, event_id, \
                   evidence, amount, at, changed_at, reason) VALUES ($1, 'R1', 'high', '', 'open', '', '', 's', '', $2, '', '', '[]', 100, $3, 0, '')";
        store.write(sql, &[id.into(), division.into(), clock::millis().into()]).await.unwrap();
    }

    #[tokio::test]
    async fn an_alert_is_claimed_delegated_and_closed_once() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::scratch(folder.path()).await.unwrap();
        let keys = Keys::dry_run();
        alert(&store, "a", "220105000000").await;
        alert(&store, "b", "220202000000").await;
        let of = async |division: &str| {
            let tasks = AlertFilter::open(division).page(&store, AlertOrder::DueDate, false, 0..9).await.unwrap();
            tasks.into_iter().map(|task| task.id).collect::<Vec<_>>()
        };
        assert_eq!((of("").await.len(), of("2201").await, of("220105001").await.len()), (2, vec!["a".to_owned()], 0));
        // Alerts of format 1 have no due date. The step must be idempotent.
        for _ in 0..2 {
            set_missing_due_dates(&store).await.unwrap();
        }
        let day = store.read("SELECT due_on, at FROM alert WHERE id = 'a'", &[]).await.unwrap();
        assert_eq!(day[0].text(0), due_date("high", day[0].int(1)));
        let request = |action, to| ActionRequest { action, officer: "li.wei", to, note: "核对 220171197001010053" };
        let first = task(&store, "a").await.unwrap();
        apply_action(&store, &keys, &first, &request(AlertAction::Claim, "")).await.unwrap();
        let second = ActionRequest { officer: "wang.fang", ..request(AlertAction::Claim, "") };
        assert_eq!(
            apply_action(&store, &keys, &first, &second).await.unwrap_err().code,
            ALERT_CONFLICT,
            "two officers claim it concurrently"
        );
        let claimed = task(&store, "a").await.unwrap();
        assert_eq!(claimed.officer, "li.wei");
        apply_action(&store, &keys, &claimed, &request(AlertAction::Delegate, "220105001")).await.unwrap();
        assert_eq!(of("220105001").await, ["a"], "the township sees the alert that was delegated to it");
        let delegated_to = async |division: &str| {
            let found = versions::facts::alert::Alert { id: "a".to_owned(), division: division.to_owned(), ..Default::default() };
            let mut tx = store.begin().await.unwrap();
            versions::facts::alert::file(&mut tx, &[found]).await.unwrap();
            tx.read("SELECT handed FROM alert WHERE id = 'a'", &[]).await.unwrap()[0].text(0)
        };
        assert_eq!(
            [delegated_to("220105002000").await, delegated_to("220202000000").await],
            ["220105001", ""],
            "the delegation ends when the alert moves to another county"
        );
        apply_action(&store, &keys, &task(&store, "a").await.unwrap(), &request(AlertAction::Close, "")).await.unwrap();
        let fault = apply_action(&store, &keys, &first, &request(AlertAction::Close, "")).await.unwrap_err();
        assert_eq!(fault.code, ALERT_CONFLICT, "the same form is submitted twice");
        let acts = history(&store, &keys, "a").await.unwrap();
        assert_eq!(acts.iter().map(|act| act.act.as_str()).collect::<Vec<_>>(), ["taken", "handed", "closed"]);
        assert!(acts[0].note.contains("220171"), "the officer's note is stored in full, encrypted");
        let rows = store.read("SELECT body FROM ledger", &[]).await.unwrap();
        assert!(rows.len() == 3 && rows.iter().all(|row| !row.text(0).contains("220171197001010053")));
        store.write("UPDATE alert_act SET note = $1", &[keys.next().unwrap().seal(b"seen").into()]).await.unwrap();
        let error_code = super::history(&store, &keys, "a").await.err().map(|error| error.fault().code);
        assert_eq!(error_code, Some(db::sealed::UNDECRYPTABLE), "an undecryptable note is an error, not an empty note");
    }
}
