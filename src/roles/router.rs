//! The role `router`: its partitions, and the loops that run beside them.

use std::sync::Arc;

use super::Running;
use affairs::{correction, supervise};
use base::error::Faults;
use bus::PRIORITY;
use hub::{astray, batches, persons, statistics};
use people::desk::notify;
use pipeline::{backfill, collect, replay, router::Router};

impl Running {
    /// Reads the person index, and only then takes partitions: until then they are better off with another router.
    async fn start_partitions(&mut self) {
        let (hub, read) = (&self.hub, self.cancel.child_token());
        self.tasks.spawn_on(persons::run(Arc::clone(hub), read.clone(), self.cancel.clone()), &self.bulk.handle);
        let router = Arc::new(hub.router());
        for partition in 0..hub.config.bus.partitions {
            let (router, read, cancel) = (Arc::clone(&router), read.clone(), self.cancel.clone());
            let run = async move {
                read.cancelled().await;
                router.run(partition, cancel).await;
            };
            self.tasks.spawn_on(run, &self.bulk.handle);
        }
        let _ = tokio::time::timeout(persons::SOON, read.cancelled()).await;
    }

    pub(super) async fn start_router(&mut self) {
        self.start_partitions().await;
        let hub = &self.hub;
        let hurried = Router { store: hub.store.hurried(), ..hub.router() };
        self.tasks.spawn(Arc::new(hurried).run(PRIORITY, self.cancel.clone()));
        match supervise::rule::load(&hub.config.paths.rules) {
            Ok(rules) => {
                let engine = supervise::engine::Engine::new(hub.store.clone(), hub.keys.clone(), rules);
                self.tasks.spawn_on(engine.run(self.cancel.clone()), &self.bulk.handle);
            }
            // Records flow without supervision; what is due waits in the store.
            Err(faults) => tracing::error!(error = %Faults(faults), "no supervision: the rules have faults"),
        }
        self.replays = true;
        self.tasks.spawn(replay::run(Arc::clone(&hub.bus), hub.store.clone(), hub.keys.clone(), self.cancel.clone()));
        let receivers = hub.agreements.subscriptions();
        self.tasks.spawn(notify::run(Arc::clone(&hub.bus), hub.store.clone(), hub.keys.clone(), receivers, self.cancel.clone()));
        self.tasks.spawn(batches::run(Arc::clone(hub), self.cancel.clone()));
        let (books, agreements) = (hub.disputes(), Arc::clone(&hub.agreements));
        self.tasks.spawn(correction::drive::run(Arc::clone(&hub.bus), books, agreements, self.cancel.clone()));
        let late = backfill::Sender {
            bus: Arc::clone(&hub.bus),
            store: hub.store.clone(),
            keys: hub.keys.clone(),
            agreements: Arc::clone(&hub.agreements),
            process: hub.process.clone(),
        };
        self.tasks.spawn(late.run(self.cancel.clone()));
        self.tasks.spawn(astray::run(Arc::clone(hub), self.cancel.clone()));
        self.tasks.spawn(statistics::run(hub.store.clone(), self.cancel.clone()));
        self.tasks.spawn(collect::run(Arc::clone(&hub.bus), hub.store.clone(), hub.keys.clone(), self.cancel.clone()));
    }
}
