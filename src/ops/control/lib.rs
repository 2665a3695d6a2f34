//! Operator requests to running processes, passed through the database: pause a system or partner, poll now, or reread a
//! source. Processes pick them up within a second.

pub mod dataschema;
pub mod query_quota;
pub mod reseal;
pub mod transfer;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use ed25519_dalek::SigningKey;
use serde::Serialize;
use serde_json::json;
use tokio::sync::watch;

use db::{Error, Row, Store};
use ledger::actor::operator_entry;
use ledger::{Kind, chain::append_shared};
use model::clock;

/// The polling interval for operator requests.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// What can be paused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum PauseTarget {
    Adapter,
    Partner,
}

impl PauseTarget {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Adapter => "adapter",
            Self::Partner => "partner",
        }
    }
}

/// Who stopped something, why and when.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Pause {
    pub who: String,
    pub why: String,
    /// Milliseconds since 1970.
    pub at: i64,
}

/// A snapshot of operator requests: pauses, immediate polls and open rereads.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct ControlState {
    pub paused: BTreeMap<(PauseTarget, String), Pause>,
    poll_requests: BTreeMap<String, i64>,
    open_rereads: BTreeSet<String>,
}

/// A shared, live view of the operator requests. The default value is empty and never updates.
#[derive(Debug, Clone)]
pub struct ControlView(watch::Receiver<Arc<ControlState>>);

impl Default for ControlView {
    fn default() -> Self {
        Self(watch::channel(Arc::default()).1)
    }
}

impl ControlView {
    /// Loads the current requests, and returns them with the task that keeps them up to date.
    ///
    /// # Errors
    /// The database failed.
    pub async fn of(store: &Store) -> Result<(Self, ControlPoller), Error> {
        let (sender, receiver) = watch::channel(Arc::new(load_state(store).await?));
        Ok((Self(receiver), ControlPoller { store: store.clone(), sender }))
    }

    pub fn is_paused(&self, subject: PauseTarget, name: &str) -> bool {
        let state = self.0.borrow();
        !state.paused.is_empty() && state.paused.contains_key(&(subject, name.to_owned()))
    }

    /// Returns when an immediate poll of the system was last requested, in Unix milliseconds, or 0 if never.
    pub fn poll_requested_at(&self, system: &str) -> i64 {
        self.0.borrow().poll_requests.get(system).copied().unwrap_or_default()
    }

    /// Returns whether the system has an open reread.
    pub fn has_open_reread(&self, system: &str) -> bool {
        self.0.borrow().open_rereads.contains(system)
    }
}

/// The background task that polls the database for operator requests.
#[derive(Clone)]
pub struct ControlPoller {
    store: Store,
    sender: watch::Sender<Arc<ControlState>>,
}

impl ControlPoller {
    /// Polls until all receivers are dropped. While the database is unavailable, the last state stays in effect.
    pub async fn run(self) {
        while !self.sender.is_closed() {
            tokio::time::sleep(POLL_INTERVAL).await;
            match load_state(&self.store).await {
                Ok(state) => drop(self.sender.send_if_modified(|current| {
                    let changed = **current != state;
                    *current = Arc::new(state);
                    changed
                })),
                Err(error) => tracing::debug!(%error, "cannot poll operator requests, retrying"),
            }
        }
    }
}

/// Reads the current operator requests from the database.
///
/// # Errors
/// The database failed.
pub async fn load_state(store: &Store) -> Result<ControlState, Error> {
    let sql = "SELECT kind, name, paused, who, why, at, turn_at FROM control \
               UNION ALL SELECT DISTINCT 'again', system, CAST(0 AS BIGINT), '', '', CAST(0 AS BIGINT), CAST(0 AS BIGINT) FROM reread WHERE state = 'open'";
    let mut state = ControlState::default();
    for row in store.read(sql, &[]).await? {
        let subject = match row.text(0).as_str() {
            "adapter" => PauseTarget::Adapter,
            "partner" => PauseTarget::Partner,
            _ => {
                state.open_rereads.insert(row.text(1));
                continue;
            }
        };
        if row.int(2) != 0 {
            state.paused.insert((subject, row.text(1)), pause_of(&row));
        }
        if row.int(6) != 0 {
            state.poll_requests.insert(row.text(1), row.int(6));
        }
    }
    Ok(state)
}

/// Queries whether a system or partner is paused, for callers without [`ControlView`].
///
/// # Errors
/// The database failed.
pub async fn is_paused(store: &Store, subject: PauseTarget, name: &str) -> Result<bool, Error> {
    let sql = "SELECT name FROM control WHERE kind = $1 AND name = $2 AND paused = 1";
    // A database that has not been migrated yet lacks this table.
    Ok(!store.read_if_exists("control", sql, &[subject.as_str().into(), name.into()]).await?.is_empty())
}

fn pause_of(row: &Row) -> Pause {
    Pause { who: row.text(3), why: row.text(4), at: row.int(5) }
}

/// Pauses a system or partner, and records the user and reason (`by`) in the ledger. Returns false if it was already paused,
/// keeping the first reason.
///
/// # Errors
/// The database failed.
pub async fn pause(
    store: &Store,
    key: &Arc<SigningKey>,
    subject: PauseTarget,
    name: &str,
    by: (&str, &str),
) -> Result<bool, Error> {
    let sql = "INSERT INTO control (kind, name, paused, who, why, at, turn_at) VALUES ($1, $2, 1, $3, $4, $5, 0) \
               ON CONFLICT (kind, name) DO UPDATE SET paused = 1, who = excluded.who, why = excluded.why, at = excluded.at \
               WHERE control.paused = 0";
    set_pause_state(store, key, sql, Kind::Paused, (subject, name), by).await
}

/// Resumes a system or partner, and records the user and reason (`by`) in the ledger. Returns false if it was not paused.
///
/// # Errors
/// The database failed.
pub async fn resume(
    store: &Store,
    key: &Arc<SigningKey>,
    subject: PauseTarget,
    name: &str,
    by: (&str, &str),
) -> Result<bool, Error> {
    let sql = "UPDATE control SET paused = 0, who = $3, why = $4, at = $5 WHERE kind = $1 AND name = $2 AND paused = 1";
    set_pause_state(store, key, sql, Kind::Resumed, (subject, name), by).await
}

async fn set_pause_state(
    store: &Store,
    key: &Arc<SigningKey>,
    sql: &str,
    kind: Kind,
    (subject, name): (PauseTarget, &str),
    (who, reason): (&str, &str),
) -> Result<bool, Error> {
    let reason = telemetry::log::redact_numbers(reason);
    let mut tx = store.begin().await?;
    let args = [subject.as_str().into(), name.into(), who.into(), reason.as_str().into(), clock::millis().into()];
    if tx.execute(sql, &args).await? == 0 {
        return Ok(false);
    }
    let system = if subject == PauseTarget::Adapter { name } else { "" };
    let body = json!({ "kind": subject.as_str(), "name": name, "who": who, "reason": reason });
    append_shared(key, &mut tx, "operator", &[operator_entry(kind, system, body)]).await?;
    tx.commit().await?;
    Ok(true)
}

/// Requests an immediate poll of a system.
///
/// # Errors
/// The database failed.
pub async fn read_now(store: &Store, system: &str) -> Result<(), Error> {
    let sql = "INSERT INTO control (kind, name, paused, who, why, at, turn_at) VALUES ('adapter', $1, 0, '', '', 0, $2) \
               ON CONFLICT (kind, name) DO UPDATE SET turn_at = excluded.turn_at";
    store.write(sql, &[system.into(), clock::millis().into()]).await.map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;
    use settings::keys::Keys;

    #[tokio::test]
    async fn view_sees_pause_and_poll_requests_and_ledger_records_them() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        let key = Keys::dry_run().ledger;
        let (view, watch) = ControlView::of(&store).await.unwrap();
        let watching = tokio::spawn(watch.run());
        assert!(!view.is_paused(PauseTarget::Adapter, "funeral") && view.poll_requested_at("funeral") == 0);
        assert!(!resume(&store, &key, PauseTarget::Adapter, "funeral", ("li", "")).await.unwrap(), "it was not paused");
        assert!(pause(&store, &key, PauseTarget::Adapter, "funeral", ("li", "they migrate")).await.unwrap());
        assert!(!pause(&store, &key, PauseTarget::Adapter, "funeral", ("wang", "me too")).await.unwrap());
        read_now(&store, "funeral").await.unwrap();
        let mut receiver = view.0.clone();
        tokio::time::timeout(Duration::from_secs(5), receiver.changed()).await.unwrap().unwrap();
        assert!(view.is_paused(PauseTarget::Adapter, "funeral") && !view.is_paused(PauseTarget::Partner, "funeral"));
        assert!(view.poll_requested_at("funeral") > 0);
        let paused = &load_state(&store).await.unwrap().paused;
        assert_eq!(paused[&(PauseTarget::Adapter, "funeral".to_owned())].why, "they migrate");
        assert!(resume(&store, &key, PauseTarget::Adapter, "funeral", ("li", "done")).await.unwrap());
        let entries = ledger::page::before(&store, "operator", i64::MAX, 9).await.unwrap();
        assert_eq!(entries.iter().map(|row| row.kind.as_str()).collect::<Vec<_>>(), ["resumed", "paused"]);
        assert!(entries[1].body.contains("they migrate") && entries[1].body.contains("li"));
        drop((view, receiver));
        tokio::time::timeout(Duration::from_secs(5), watching).await.unwrap().unwrap();
        store.write("DROP TABLE control", &[]).await.unwrap();
        assert!(
            !is_paused(&store, PauseTarget::Adapter, "funeral").await.unwrap(),
            "a database without the control table must count as not paused"
        );
    }
}
