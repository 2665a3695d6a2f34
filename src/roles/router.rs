//! The `router` role, which runs the router partitions and related background jobs.

use std::sync::Arc;

use super::{RESERVED_SYSTEMS, RunningHub};
use api::batch_intake;
use bus::PRIORITY;
use dead_letters::{broker_dlq, replay};
use identity::stewardship::notify;
use leases::{Lease, Priority};
use router::{Router, RouterPool};
use runtime::{monitor::statistics, persons};
use settings::BusKind;
use targets::identity_subscribers;

impl RunningHub {
    /// Starts loading the person index, and the router workers. The process asks for the leases of partitions only once
    /// the index is loaded, so that other routers serve the partitions meanwhile. Returns when it is loaded, or after five
    /// seconds.
    async fn start_partitions(&mut self) {
        let (loaded, bulk) = (self.cancel.child_token(), self.bulk.handle.clone());
        let loaded_signal = loaded.clone();
        self.spawn_loop_on(&bulk, move |hub, cancel| persons::run(hub, loaded_signal.clone(), cancel));
        let pool = RouterPool::new(self.hub.router_workers());
        for index in 0..self.hub.router_workers() {
            let pool = pool.clone();
            self.spawn_loop_on(&bulk, move |hub, cancel| pool.run_worker(index, Arc::new(hub.router()), cancel));
        }
        for partition in 0..self.hub.config.bus.partitions {
            let (leases, loaded, cancel) = (self.leases.clone(), loaded.clone(), self.cancel.clone());
            let pool = pool.clone();
            let route = move |lease: Lease| pool.route(partition, lease.store, lease.cancel);
            let run = async move {
                loaded.cancelled().await;
                leases.hold(&format!("partition.{partition}"), Priority::Normal, cancel, route).await;
            };
            self.tasks.spawn_on(run, &bulk);
        }
        let _ = tokio::time::timeout(persons::STARTUP_WAIT, loaded.cancelled()).await;
    }

    pub(super) async fn start_router(&mut self) {
        self.start_partitions().await;
        self.spawn_job("priority-records", |hub, cancel| {
            Arc::new(Router { store: hub.store.high_priority(), ..hub.router() }).run(PRIORITY, cancel)
        });
        if self.hub.config.bus.kind == BusKind::Rabbitmq {
            self.spawn_job("intake", |hub, cancel| bus::intake::run(Arc::clone(&hub.bus), publishers(&hub.config), cancel));
        }
        self.runs_replays = true;
        self.spawn_job("replay", |hub, cancel| replay::run(hub.outbox(), hub.store.clone(), hub.keys.clone(), cancel));
        // Every router runs this, because only one with the newest partner files may send.
        self.spawn_loop(|hub, cancel| {
            let (outbox, store, keys) = (hub.outbox(), hub.store.clone(), hub.keys.clone());
            notify::run(outbox, store, keys, Box::new(move || Box::pin(identity_subscribers::partners(Arc::clone(&hub)))), cancel)
        });
        self.spawn_job("partner-batches", batch_intake::run);
        self.spawn_job("disputes", |hub, cancel| {
            disputes::worker::run(hub.outbox(), hub.disputes(), Arc::clone(&hub.agreements), cancel)
        });
        self.spawn_job("backfill", |hub, cancel| {
            let sender = backfill::BackfillSender {
                bus: Arc::clone(&hub.bus),
                bus_kind: hub.config.bus.kind,
                store: hub.store.clone(),
                keys: hub.keys.clone(),
                agreements: Arc::clone(&hub.agreements),
                process: hub.process.clone(),
            };
            sender.run(cancel)
        });
        self.spawn_job("statistics", |hub, cancel| statistics::run(hub.store.clone(), cancel));
        self.spawn_job("broker-dead-letters", |hub, cancel| {
            broker_dlq::run(Arc::clone(&hub.bus), hub.store.clone(), hub.keys.clone(), cancel)
        });
    }
}

/// Returns the bindings of direct publishers. The hub's own systems are its services and the adapters that it runs.
fn publishers(config: &settings::Config) -> bus::publishers::Publishers {
    let folders = std::fs::read_dir(&config.paths.adapters).into_iter().flatten().flatten();
    let adapters = folders.filter_map(|folder| folder.file_name().into_string().ok());
    let running = adapters.filter(|system| config.hub.systems.is_empty() || config.hub.systems.contains(system));
    let own_systems = running.chain(RESERVED_SYSTEMS.iter().map(|system| (*system).to_owned())).collect();
    bus::publishers::Publishers { bindings: config.bus.publishers.clone(), own_systems }
}
