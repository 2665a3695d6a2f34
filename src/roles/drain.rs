//! Detects when the hub has no work left.

use std::{
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use super::{Role, RunningHub, adapters::source_lease};
use adapter::reread::stall::Stall;
use bus::Queue;
use control::{ControlView, PauseTarget};
use dead_letters::replay;
use identity::stewardship::notify;

impl RunningHub {
    /// Returns whether the hub has no work left: all sources are fully read, all replays and backfills are sent, and all queues
    /// are empty. It ignores [paused](Self::paused) adapters and partners. It also ignores requests to read a source again that
    /// keep failing although the source responds, and sources that another process polls.
    pub async fn drained(&self) -> bool {
        let is_done = |system: &str, idle: &AtomicBool| {
            idle.load(Ordering::Acquire) || self.leases.is_held_elsewhere(&source_lease(system))
        };
        if !self.leases.all_have_owners() || !self.idle.iter().all(|(system, idle)| is_done(system, idle)) {
            return false;
        }
        // Check the database, because a source with a new reread request looks idle until it notices the request. That can
        // take longer than the quiet period.
        let Ok((now, _)) = ControlView::of(&self.hub.store).await else { return false };
        if self.pending_rereads(&now).iter().any(|system| !self.is_stalled(system)) {
            return false;
        }
        if self.runs_replays && !matches!(replay::pending(&self.hub.store).await, Ok(false)) {
            return false;
        }
        if self.runs_replays && !matches!(backfill::pending(&self.hub.store).await, Ok(false)) {
            return false;
        }
        if self.runs_replays && !matches!(notify::pending(&self.hub.store).await, Ok(false)) {
            return false;
        }
        if self.runs_community && !matches!(community::worker::pending(&self.hub.store).await, Ok(false)) {
            return false;
        }
        for queue in self.hub.bus_queues() {
            if !self.hub.bus.depth(&queue).await.is_ok_and(|depth| depth.ready + depth.unsettled == 0) {
                return false;
            }
        }
        // Read the outbox last, because a record's deliveries enter it before the record leaves the bus.
        let Ok(depths) = outbox::depths(&self.hub.store).await else { return false };
        let is_paused = |queue: &Queue| matches!(queue, Queue::Deliver(partner) if self.control.is_paused(PauseTarget::Partner, partner.as_str()));
        self.hub.queues().iter().all(|queue| is_paused(queue) || !depths.contains_key(&queue.name()))
    }

    /// Returns the source systems that this process polls, that are not paused, and that have an open reread request (to read
    /// the source again) in the control state `now`.
    pub(super) fn pending_rereads(&self, now: &ControlView) -> Vec<String> {
        let systems = self.idle.iter().map(|(system, _)| system);
        systems
            .filter(|system| now.has_open_reread(system) && !self.control.is_paused(PauseTarget::Adapter, system))
            .cloned()
            .collect()
    }

    /// Returns whether the requested reread of a source system (reading its data again) keeps failing.
    pub(super) fn is_stalled(&self, system: &str) -> bool {
        self.stalls.get(system).is_some_and(Stall::is_stalled)
    }

    /// Returns the paused adapters and partners that may have pending work. Every paused adapter of this process is included,
    /// since only a poll would reveal changes. A paused partner is included if it has queued deliveries or an unfinished
    /// backfill.
    pub async fn paused(&self) -> Vec<(PauseTarget, String)> {
        let read = self.hub.adapters.iter().filter(|_| self.role.covers(Role::Adapters));
        let mut paused: Vec<(PauseTarget, String)> =
            read.map(|spec| (PauseTarget::Adapter, spec.slug.as_str().to_owned())).collect();
        paused.retain(|(subject, name)| self.control.is_paused(*subject, name));
        for partner in self.hub.agreements.subscriptions() {
            let name = partner.as_str().to_owned();
            if !self.control.is_paused(PauseTarget::Partner, &name) {
                continue;
            }
            let jobs = backfill::list(&self.hub.store, Some(name.as_str())).await;
            let is_backfilled = jobs.is_ok_and(|jobs| jobs.iter().all(|job| job.state != "open"));
            if !is_backfilled || !matches!(self.hub.outbox().depth(&Queue::Deliver(partner)).await, Ok(0)) {
                paused.push((PauseTarget::Partner, name));
            }
        }
        paused
    }

    /// Waits until the hub has no work left (sources read, replays sent and queues empty) in three consecutive checks, 400 ms
    /// apart.
    pub async fn wait_until_drained(&self) {
        let mut quiet = 0;
        while quiet < 3 {
            tokio::time::sleep(Duration::from_millis(400)).await;
            quiet = if self.drained().await { quiet + 1 } else { 0 };
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::roles::tests::{bank, empty_config};
    use bus::{Message, Route};
    use runtime::Hub;

    /// `serve --once` must neither wait for a paused partner nor fail for one that has no pending work.
    #[tokio::test(flavor = "multi_thread")]
    async fn drain_does_not_wait_for_a_paused_partners_queue() {
        let dir = tempfile::tempdir().unwrap();
        let config = empty_config(dir.path());
        std::fs::write(config.paths.partners.join("bank-icbc.toml"), bank()).unwrap();
        let hub = Hub::open(config, None).await.unwrap();
        let partner = hub.agreements.subscriptions().remove(0);
        let left = [(PauseTarget::Partner, partner.as_str().to_owned())];
        // This role consumes nothing from the queue.
        let mut running = RunningHub::start(&hub, Role::Api).await.unwrap();
        control::pause(&hub.store, &hub.keys.ledger, PauseTarget::Partner, partner.as_str(), ("li", "")).await.unwrap();
        running.control = ControlView::of(&hub.store).await.unwrap().0;
        assert!(running.paused().await.is_empty(), "the partner has no pending work");
        let request = backfill::BackfillRequest { partner: partner.as_str().to_owned(), ..backfill::BackfillRequest::default() };
        backfill::create_job(&hub.store, &hub.keys, &request, "li").await.unwrap();
        assert_eq!(running.paused().await, left);
        backfill::stop(&hub.store, partner.as_str(), ledger::actor::Actor::new("wang", &hub.keys)).await.unwrap();
        let sql = "SELECT body ->> 'who' FROM ledger WHERE chain = 'operator' AND kind = 'decided'";
        assert_eq!(hub.store.read(sql, &[]).await.unwrap()[0].str(0), "wang", "the ledger says who stopped it");
        let message = Message { route: Route::Deliver(partner.clone()), id: "a".to_owned(), body: b"{}".as_slice().into() };
        hub.outbox().publish(&[message]).await.unwrap();
        assert!(running.drained().await);
        assert_eq!(running.paused().await, left);
        running.control = ControlView::default();
        assert!(!running.drained().await && running.paused().await.is_empty());
        running.stop().await;
    }

    /// After a watermark change, `serve --once` must not succeed before the table has been reread.
    #[tokio::test(flavor = "multi_thread")]
    async fn drain_waits_for_a_reread_that_the_source_has_not_noticed() {
        let dir = tempfile::tempdir().unwrap();
        let hub = Hub::open(empty_config(dir.path()), None).await.unwrap();
        let mut running = RunningHub::start(&hub, Role::Api).await.unwrap();
        let sql = "INSERT INTO reread (id, system, object, turn, since, file, deliver, listing, state, position, seen, sent, mended, \
                   refused, reason, asked_at, at) VALUES ('r', 'toy', 'PAY', 0, '', '', 0, 0, 'open', 'null', 0, 0, 0, 0, '', 0, 0)";
        hub.store.write(sql, &[]).await.unwrap();
        assert!(running.drained().await, "this process does not read the system");
        running.idle.push(("toy".to_owned(), Arc::new(AtomicBool::new(true))));
        assert!(!running.drained().await);
        control::pause(&hub.store, &hub.keys.ledger, PauseTarget::Adapter, "toy", ("li", "")).await.unwrap();
        running.control = ControlView::of(&hub.store).await.unwrap().0;
        assert!(running.drained().await);
        running.stop().await;
    }
}
