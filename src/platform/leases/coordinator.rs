//! The loop that keeps a process's leases in line with the fair assignment.

use std::{
    collections::{BTreeMap, BTreeSet},
    convert::Infallible,
    sync::Arc,
    time::Duration,
};

use tokio::{
    sync::watch,
    time::{Instant, sleep, timeout, timeout_at},
};
use tokio_util::sync::CancellationToken;

use crate::{
    assignment::{Candidacies, assign},
    machine,
    repository::{self, EXPIRY, Member},
    slots::Slots,
};
use db::{Error, Store, process::Process};

const RENEWAL_INTERVAL: Duration = Duration::from_secs(1);
/// The timeout of a statement. It leaves time for a second renewal, on another connection, before the leases expire.
const STATEMENT_TIMEOUT: Duration = Duration::from_secs(10);
/// The delay that gathers the changes of many tasks, as at startup, into one round.
const GATHER_DELAY: Duration = Duration::from_millis(20);
/// How long a stopping process tries to leave the group. If it fails, its leases expire.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(3);

pub(crate) struct Coordinator {
    store: Store,
    process: Process,
    machine: String,
    slots: Arc<Slots>,
    /// The renewal time that each member had when this process first saw it. A later one proves that the member is running.
    first_seen: BTreeMap<String, i64>,
    /// When the last successful renewal was sent.
    renewed: watch::Sender<Instant>,
}

impl Coordinator {
    pub fn new(store: Store, process: Process, slots: Arc<Slots>) -> Self {
        let renewed = watch::Sender::new(Instant::now());
        Self { store, process, machine: machine::id(), slots, first_seen: BTreeMap::new(), renewed }
    }

    pub async fn run(mut self, cancel: CancellationToken) {
        let (slots, renewed, drained) = (Arc::clone(&self.slots), self.renewed.subscribe(), CancellationToken::new());
        let shutdown_deadline = async {
            cancel.cancelled().await;
            slots.all_tasks_ended().await;
            drained.cancel();
            sleep(LEAVE_TIMEOUT).await;
        };
        tokio::select! {
            () = self.coordinate_until(&drained) => {}
            () = shutdown_deadline => {}
            never = revoke_when_expired(&slots, renewed) => match never {},
        }
        // This resets the metrics of the leases that were held until now.
        slots.candidacies();
    }

    async fn coordinate_until(&mut self, drained: &CancellationToken) {
        while !drained.is_cancelled() {
            if let Err(error) = self.round().await {
                tracing::debug!(%error, "cannot update the leases, will retry");
            }
            drained.run_until_cancelled(timeout(RENEWAL_INTERVAL, self.slots.changed.notified())).await;
            sleep(GATHER_DELAY).await;
        }
        if let Err(error) = repository::leave(&self.store, &self.process.id).await {
            tracing::debug!(%error, "cannot hand over the leases, so they will expire");
        }
    }

    async fn round(&mut self) -> Result<(), Error> {
        let (candidacies, sent) = (self.slots.candidacies(), Instant::now());
        let members = limited(repository::renew(&self.store, &self.process, &self.machine, &candidacies)).await?;
        self.renewed.send_replace(sent);
        let (mut held, mut others) = (BTreeMap::new(), Vec::new());
        for member in members {
            if member.id == self.process.id {
                held = member.leases;
            } else if !self.is_gone(&member) || !self.evict(&member).await? {
                others.push(member);
            }
        }
        if self.slots.revoke(|name, epoch| held.get(name) != Some(&epoch)) > 0 {
            tracing::warn!("this process renewed its leases too late, and others may have taken over its work");
        }
        self.note_running_owners(&others);
        self.rebalance(&candidacies, &held, &others).await
    }

    fn is_gone(&self, member: &Member) -> bool {
        member.is_expired || !self.machine.is_empty() && member.machine == self.machine && machine::has_exited(member.owner.pid)
    }

    /// Removes a dead or frozen member and terminates its transactions. Returns `false` if it has renewed meanwhile, or another
    /// process was first.
    async fn evict(&self, member: &Member) -> Result<bool, Error> {
        if !limited(repository::evict(&self.store, member)).await? {
            return Ok(false);
        }
        let reason =
            format!("`{}` (process {} on `{}`) has stopped renewing", member.owner.role, member.owner.pid, member.owner.host);
        tracing::warn!(reason, "taking over the work of another process");
        if let Err(error) = limited(self.store.terminate_stalled_transactions(&member.session_tag)).await {
            tracing::warn!(%error, "cannot terminate the transactions of that process, which may hold locks");
        }
        Ok(true)
    }

    fn note_running_owners(&mut self, others: &[Member]) {
        self.first_seen.retain(|id, _| others.iter().any(|member| member.id == *id));
        let mut held_elsewhere = BTreeSet::new();
        for member in others {
            if *self.first_seen.entry(member.id.clone()).or_insert(member.renewed_at) != member.renewed_at {
                held_elsewhere.extend(member.leases.keys().map(String::as_str));
            }
        }
        self.slots.set_held_elsewhere(&held_elsewhere);
    }

    /// Stops the work beyond this process's share, releases the leases whose work has ended, and acquires the free leases of
    /// its share. `held` has the epoch of each lease that the database records for this process.
    async fn rebalance(&self, candidacies: &Candidacies, held: &BTreeMap<String, i64>, others: &[Member]) -> Result<(), Error> {
        let me = self.process.id.as_str();
        let (mut members, mut owners) = (BTreeMap::from([(me, candidacies)]), BTreeMap::new());
        owners.extend(held.keys().map(|name| (name.as_str(), me)));
        for member in others {
            members.insert(member.id.as_str(), &member.candidacies);
            owners.extend(member.leases.keys().map(|name| (name.as_str(), member.id.as_str())));
        }
        let assigned = assign(&members, &owners);
        let is_mine = |name: &str| assigned.get(name) == Some(&me);
        self.slots.revoke(|name, _| !is_mine(name));
        let surplus: Vec<&String> = held.keys().filter(|name| !is_mine(name) && !self.slots.is_in_use(name)).collect();
        if !surplus.is_empty() {
            limited(repository::release(&self.store, me, &surplus)).await?;
        }
        let is_free = |name: &str| owners.get(name).is_none_or(|owner| *owner == me) && !self.slots.is_in_use(name);
        let missing: Vec<&String> = candidacies.keys().filter(|name| is_mine(name) && is_free(name)).collect();
        if !missing.is_empty() {
            for (name, epoch) in limited(repository::acquire(&self.store, me, &missing)).await? {
                self.slots.grant(&name, epoch);
            }
        }
        Ok(())
    }
}

/// Stops all work under leases whenever the last renewal is too old. A process that is cut off from the database thus frees its
/// queues for the new owners, and stops calling partners.
async fn revoke_when_expired(slots: &Slots, mut renewed: watch::Receiver<Instant>) -> Infallible {
    loop {
        let deadline = *renewed.borrow_and_update() + EXPIRY;
        if timeout_at(deadline, renewed.changed()).await.is_err() {
            if slots.revoke(|_, _| true) > 0 {
                tracing::warn!("the leases could not be renewed, so work is paused until the database responds");
            }
            let _ = renewed.changed().await;
        }
    }
}

async fn limited<T>(statement: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
    let timed_out = |_| Err(Error::Unreachable(format!("timed out after {} s", STATEMENT_TIMEOUT.as_secs())));
    timeout(STATEMENT_TIMEOUT, statement).await.unwrap_or_else(timed_out)
}
