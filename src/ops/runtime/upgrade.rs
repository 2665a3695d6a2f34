//! One-time data steps that SQL migrations cannot do, for example because they need the keys.
//!
//! [`Hub::open_with`](crate::Hub::open_with) runs them in order, after the migrations and the key check and before it opens the
//! bus. A step is recorded in `upgrade_step` once it has succeeded. If several processes start together, one takes a lease on the
//! step and the others wait, so no process works on unconverted data.

mod queues;

use std::time::Duration;

use bus::Bus;
use db::{Error, Pending, Store, repository};
use identity::index::StoreIndex;
use model::clock;
use outbox::Outbox;
use settings::{BusKind, Config, keys::Keys};
use tokio_util::sync::CancellationToken;

use crate::catalog::HubDefinitions;

/// The steps, in the order in which they run. Add new ones at the end, in this form:
/// `Step { name: "crate.what_it_does", run: |hub| Box::pin(some_crate::upgrade::step(hub.store, hub.keys)) }`.
const STEPS: &[Step] = &[
    Step {
        name: "supervision.set_missing_due_dates",
        run: |hub| Box::pin(supervision::upgrade::set_missing_due_dates(hub.store)),
    },
    Step {
        name: "verification.fill_query_delivery_ids",
        run: |hub| Box::pin(verification::upgrade::fill_query_delivery_ids(hub.store, hub.keys)),
    },
    Step { name: LOG_OLD_MERGES, run: |hub| Box::pin(identity::index::upgrade::log_old_merges(hub.index)) },
    Step { name: "identity.index_zero_numbers", run: |hub| Box::pin(identity::index::upgrade::index_zero_numbers(hub.index)) },
    Step {
        name: "outbox.move_unrouted",
        run: |hub| Box::pin(queues::move_unrouted(hub.store, hub.keys, hub.config.bus.partitions)),
    },
    Step { name: "adapter.mark_load_deletions", run: |hub| Box::pin(adapter::upgrade::mark_load_deletions(hub.store)) },
];

const LOG_OLD_MERGES: &str = "identity.log_old_merges";

/// How long the other processes wait for the owner of a step after its last renewal.
const LEASE: Duration = Duration::from_secs(15);
const RENEW_INTERVAL: Duration = Duration::from_secs(2);
/// How often a waiting process checks whether the step has finished.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// A one-time data step.
struct Step {
    /// The key in `upgrade_step`. A renamed step would run again.
    name: &'static str,
    /// Must be idempotent, because it runs again after a crash or an expired lease. It also runs on a new, empty database.
    run: for<'a> fn(StepContext<'a>) -> Pending<'a, ()>,
}

/// The parts of a starting hub that a step may use.
#[derive(Clone, Copy)]
pub struct StepContext<'a> {
    pub config: &'a Config,
    pub keys: &'a Keys,
    pub store: &'a Store,
    pub definitions: &'a HubDefinitions,
    pub index: &'a StoreIndex,
}

/// Runs, in order, the one-time data upgrade steps that have not yet succeeded on this database. If another process is running
/// a step, waits for it.
///
/// # Errors
/// The database or a step failed. The next start continues with that step.
pub fn run(context: StepContext<'_>) -> Pending<'_, ()> {
    Box::pin(async move {
        let finished = repository::finished_upgrade_steps(context.store).await?;
        for step in STEPS.iter().filter(|step| finished.iter().all(|name| name != step.name)) {
            run_once(context.store, step.name, (step.run)(context)).await?;
        }
        Ok(())
    })
}

/// Runs the one step that needs the bus, unless it has already succeeded: moving waiting deliveries to the outbox. Nothing may
/// be routed before, or new deliveries would overtake them.
pub(crate) fn run_with_bus<'a>(context: StepContext<'a>, bus: &'a dyn Bus) -> Pending<'a, ()> {
    Box::pin(async move {
        let StepContext { config, keys, store, definitions, .. } = context;
        let name = match config.bus.kind {
            BusKind::Embedded => "outbox.move_embedded_deliveries",
            BusKind::Rabbitmq => "outbox.move_rabbitmq_deliveries",
        };
        if repository::finished_upgrade_steps(store).await?.iter().any(|finished| finished == name) {
            return Ok(());
        }
        let outbox = Outbox::new(store.clone(), keys.clone(), config.bus.partitions).sharding(definitions.agreements.lakes());
        run_once(store, name, Box::pin(queues::move_deliveries(store, &outbox, bus, definitions.agreements.subscriptions())))
            .await
    })
}

/// Runs the one-time upgrade step that adds old person merges to the merge log, unless it has already succeeded. Splitting
/// persons and undoing merges need it, and CLI commands do those without starting a hub.
///
/// # Errors
/// The database or the step failed.
pub fn run_for_stewardship<'a>(store: &'a Store, index: &'a StoreIndex) -> Pending<'a, ()> {
    Box::pin(async move {
        if repository::finished_upgrade_steps(store).await?.iter().any(|name| name == LOG_OLD_MERGES) {
            return Ok(());
        }
        run_once(store, LOG_OLD_MERGES, Box::pin(identity::index::upgrade::log_old_merges(index))).await
    })
}

/// Runs `work` as the upgrade step `name`, under a database lease that it keeps renewing, and marks the step finished on
/// success. While another process holds the lease it waits, and skips `work` if that process finishes the step.
async fn run_once(store: &Store, name: &str, work: Pending<'_, ()>) -> Result<(), Error> {
    let owner = hex::encode(rand::random::<[u8; 8]>());
    while !repository::lease_upgrade_step(store, name, &owner, LEASE).await? {
        if repository::finished_upgrade_steps(store).await?.iter().any(|finished| finished == name) {
            return Ok(());
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    let ended = CancellationToken::new();
    let work = async {
        let result = work.await;
        ended.cancel();
        result
    };
    let renew = async {
        while tokio::time::timeout(RENEW_INTERVAL, ended.cancelled()).await.is_err() {
            tracing::info!(reason = name, "upgrading stored data");
            if let Err(error) = repository::lease_upgrade_step(store, name, &owner, LEASE).await {
                tracing::debug!(%error, "cannot renew the lease on an upgrade step");
            }
        }
    };
    let (result, ()) = tokio::join!(work, renew);
    if result.is_ok() {
        return repository::finish_upgrade_step(store, name, clock::millis()).await;
    }
    // If this fails too, the lease expires by itself.
    repository::release_upgrade_step(store, name, &owner).await.ok();
    result
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;

    #[tokio::test]
    async fn processes_that_start_together_run_a_step_once_and_all_wait_for_it() {
        let dir = tempfile::tempdir().unwrap();
        let (store, runs) = (Store::scratch(dir.path()).await.unwrap(), AtomicUsize::new(0));
        let start = async || {
            let work = async {
                tokio::time::sleep(POLL_INTERVAL * 2).await;
                runs.fetch_add(1, Ordering::SeqCst);
                Ok(())
            };
            run_once(&store, "step", Box::pin(work)).await.unwrap();
            runs.load(Ordering::SeqCst)
        };
        assert_eq!(tokio::join!(start(), start(), start()), (1, 1, 1));
        assert_eq!(start().await, 1);
    }

    #[tokio::test]
    async fn a_step_runs_again_after_a_failure_or_a_crash() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        assert!(run_once(&store, "failed", Box::pin(async { Err(Error::Failed(String::new())) })).await.is_err());
        assert!(repository::lease_upgrade_step(&store, "crashed", "killed", Duration::from_millis(1)).await.unwrap());
        assert!(repository::finished_upgrade_steps(&store).await.unwrap().is_empty());
        for name in ["failed", "crashed"] {
            run_once(&store, name, Box::pin(async { Ok(()) })).await.unwrap();
        }
        assert_eq!(repository::finished_upgrade_steps(&store).await.unwrap().len(), 2);
    }
}
