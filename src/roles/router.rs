//! The `router` role, which runs the router partitions and related background loops.

use std::sync::Arc;

use super::RunningHub;
use api::batch_intake;
use bus::PRIORITY;
use dead_letters::{broker_dlq, replay};
use errors::Faults;
use identity::stewardship::notify;
use router::Router;
use runtime::{monitor::statistics, persons};
use settings::BusKind;
use targets::identity_subscribers;

impl RunningHub {
    /// Starts loading the person index, and a router task for each record partition. The tasks consume only once the index is
    /// loaded, so that other routers can serve the partitions meanwhile. Returns when it is loaded, or after five seconds.
    async fn start_partitions(&mut self) {
        let (hub, loaded, bulk) = (Arc::clone(&self.hub), self.cancel.child_token(), self.bulk.handle.clone());
        let loaded_signal = loaded.clone();
        self.spawn_loop_on(&bulk, move |hub, cancel| persons::run(hub, loaded_signal.clone(), cancel));
        let router = Arc::new(hub.router());
        for partition in 0..hub.config.bus.partitions {
            let (router, loaded, cancel) = (Arc::clone(&router), loaded.clone(), self.cancel.clone());
            let run = async move {
                loaded.cancelled().await;
                router.run(partition, cancel).await;
            };
            self.tasks.spawn_on(run, &bulk);
        }
        let _ = tokio::time::timeout(persons::STARTUP_WAIT, loaded.cancelled()).await;
    }

    pub(super) async fn start_router(&mut self) {
        self.start_partitions().await;
        let (hub, bulk) = (Arc::clone(&self.hub), self.bulk.handle.clone());
        let priority_router = Router { store: hub.store.high_priority(), ..hub.router() };
        self.tasks.spawn(Arc::new(priority_router).run(PRIORITY, self.cancel.clone()));
        match hub.policies.rules.clone() {
            Ok(rules) => {
                let engine = Arc::new(supervision::engine::RuleEngine::new(hub.store.clone(), hub.keys.clone(), rules));
                self.engine = Some(Arc::clone(&engine));
                let (_, owned) = tokio::sync::watch::channel((0..supervision::SHARDS).collect());
                self.spawn_loop_on(&bulk, move |_, cancel| Arc::clone(&engine).run(owned.clone(), cancel));
            }
            // Keep routing without supervision. Unevaluated facts wait in the database.
            Err(faults) => tracing::error!(error = %Faults(faults), "supervision is disabled: the rules are invalid"),
        }
        if hub.config.bus.kind == BusKind::Rabbitmq {
            self.spawn_loop(|hub, cancel| bus::intake::run(Arc::clone(&hub.bus), cancel));
        }
        self.runs_replays = true;
        self.spawn_loop(|hub, cancel| replay::run(Arc::clone(&hub.bus), hub.store.clone(), hub.keys.clone(), cancel));
        self.spawn_loop(|hub, cancel| {
            let (bus, store, keys) = (Arc::clone(&hub.bus), hub.store.clone(), hub.keys.clone());
            notify::run(bus, store, keys, Box::new(move || Box::pin(identity_subscribers::partners(Arc::clone(&hub)))), cancel)
        });
        self.spawn_loop(batch_intake::run);
        self.spawn_loop(|hub, cancel| {
            disputes::worker::run(Arc::clone(&hub.bus), hub.disputes(), Arc::clone(&hub.agreements), cancel)
        });
        self.spawn_loop(|hub, cancel| {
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
        let failures = Arc::clone(&self.failed_searches);
        self.spawn_loop(move |hub, cancel| redelivery::run(hub, Arc::clone(&failures), cancel));
        self.spawn_loop(|hub, cancel| statistics::run(hub.store.clone(), cancel));
        self.spawn_loop(|hub, cancel| broker_dlq::run(Arc::clone(&hub.bus), hub.store.clone(), hub.keys.clone(), cancel));
    }
}
