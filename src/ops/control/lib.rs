//! Operator requests to running processes, passed through the database: pause a system or partner, poll now, or reread a
//! source. Processes pick them up within a second.

pub mod dataschema;
pub mod query_quota;
pub mod repository;
pub mod reseal;
pub mod transfer;

use std::{sync::Arc, time::Duration};

use ed25519_dalek::SigningKey;
use futures_util::future::BoxFuture;
use serde_json::json;
use tokio::sync::watch;

use db::{Error, Store};
use ledger::actor::operator_entry;
use ledger::{Kind, chain::append_shared};

pub use repository::{ControlState, Pause, PauseTarget, is_paused, load_state, read_now};

/// The polling interval for operator requests.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// A shared, live view of the operator requests. The default value is empty and never updates.
#[derive(Debug, Clone)]
pub struct ControlView(watch::Receiver<Arc<ControlState>>);

impl Default for ControlView {
    fn default() -> Self {
        Self(watch::channel(Arc::default()).1)
    }
}

impl ControlView {
    /// Loads the current operator requests (pauses, immediate polls and rereads). Returns a live view of them, and the task
    /// that the caller must run to keep it up to date.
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

    /// Returns whether a request to read this source system's data again is still unfinished.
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
    /// Polls the database for operator requests every second, until all views are dropped. While the database is unavailable,
    /// the last state stays in effect.
    pub fn run(self) -> BoxFuture<'static, ()> {
        Box::pin(self.poll())
    }

    async fn poll(self) {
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

/// Pauses a source system or partner, and logs that in the audit ledger, signed with `key`. `by` is (user, reason). Returns
/// `false` if it was already paused, keeping the first reason.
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
    set_pause_state(store, key, Kind::Paused, subject, name, by.0, by.1).await
}

/// Resumes a source system or partner, and logs that in the audit ledger, signed with `key`. `by` is (user, reason). Returns
/// `false` if it was not paused.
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
    set_pause_state(store, key, Kind::Resumed, subject, name, by.0, by.1).await
}

async fn set_pause_state(
    store: &Store,
    key: &Arc<SigningKey>,
    kind: Kind,
    subject: PauseTarget,
    name: &str,
    who: &str,
    reason: &str,
) -> Result<bool, Error> {
    let reason = telemetry::log::redact_numbers(reason);
    let mut tx = store.begin().await?;
    if !repository::set_paused(&mut tx, subject, name, matches!(kind, Kind::Paused), who, &reason).await? {
        return Ok(false);
    }
    let system = if subject == PauseTarget::Adapter { name } else { "" };
    let body = json!({ "kind": subject.as_str(), "name": name, "who": who, "reason": reason });
    append_shared(key, &mut tx, "operator", &[operator_entry(kind, system, body)]).await?;
    tx.commit().await?;
    Ok(true)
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
