//! Builds the components that the hub's roles use: router, lake, services and queues.

use std::{collections::BTreeMap, sync::Arc};

use crate::projections::registers;
use bus::{Depth, Queue, Topology};
use db::process;
use dispatcher::mailbox::Mailboxes;
use errors::Fault;
use identity::index::StoreIndex;
use lake::{LakeOptions, LakeTarget};
use model::{china::keyed_hash::KeyedHash, event::Attributes};
use router::Router;
use settings::BusKind;
use telemetry::label::Label;
use verification::{providers::ProviderRegistry, storage::VerificationStore};

use crate::Hub;

impl Hub {
    /// Returns a handle to the mailboxes, from which partners pull their deliveries through the API.
    pub fn mailboxes(&self) -> Mailboxes {
        Mailboxes::new(self.store.clone(), self.keys.clone())
    }

    /// Returns the database, keys and provider list with which asset verification requests are handled. Despite its name, this
    /// is unrelated to reconciliation (`civilhub books`).
    pub fn books(&self) -> VerificationStore {
        VerificationStore {
            store: self.store.clone(),
            keys: self.keys.clone(),
            providers: ProviderRegistry::new(&self.agreements),
        }
    }

    /// Returns the allowed values of metric labels: system, subscription and queue names.
    pub fn slugs(&self) -> impl Iterator<Item = (Label, String)> + '_ {
        let systems = self.adapters.iter().map(|spec| (Label::System, spec.slug.as_str().to_owned()));
        let receivers = self.agreements.subscriptions().into_iter().map(|one| (Label::Subscription, one.as_str().to_owned()));
        systems.chain(receivers).chain(self.queues().iter().map(|queue| (Label::Queue, queue.name())).collect::<Vec<_>>())
    }

    /// Returns the serializer for events that are about to be sent to `partner`, set up with the CloudEvents `dataschema`
    /// prefix that this partner receives.
    ///
    /// # Errors
    /// The database failed.
    pub async fn attributes(&self, partner: &str) -> Result<Attributes, db::Error> {
        Box::pin(control::dataschema::attributes(&self.store, &self.agreements, partner)).await
    }

    /// Returns the database and keys for working on disputes (claims that a source record is wrong), with no acting officer
    /// set.
    pub fn disputes(&self) -> disputes::DisputeStore {
        disputes::DisputeStore { store: self.store.clone(), keys: self.keys.clone(), officer: None }
    }

    /// Returns the database, keys and sharing agreements for handling residents' community service requests, with no acting
    /// officer set.
    pub fn services(&self) -> community::CommunityServices {
        community::CommunityServices {
            store: self.store.clone(),
            keys: self.keys.clone(),
            agreements: Arc::clone(&self.agreements),
            officer: None,
        }
    }

    /// The queues that must exist on the bus.
    pub fn topology(&self) -> Topology {
        Topology { partitions: self.config.bus.partitions, subscriptions: self.agreements.subscriptions() }
    }

    /// Builds the hub's router. Production and benchmarks use the same one.
    pub fn router(&self) -> Router {
        Router {
            bus: Arc::clone(&self.bus),
            store: self.store.clone(),
            registry: Arc::clone(&self.registry),
            agreements: Arc::clone(&self.agreements),
            index: Arc::<StoreIndex>::clone(&self.index),
            keys: self.keys.clone(),
            hash: KeyedHash::new(&self.keys.hmac),
            projections: registers(),
            probe: self.child.clone(),
            batch: self.config.router.batch,
            linger: self.config.router.linger,
            prefetch: self.config.bus.prefetch,
        }
    }

    /// Opens the hub's data lake for writing, with one table per dataset. The batch size, writer ID, storage credentials and
    /// any configured retention come from the hub and override those in `options`.
    ///
    /// # Errors
    /// As [`LakeTarget::open`].
    pub async fn lake(&self, options: LakeOptions) -> Result<LakeTarget, Fault> {
        let schemas = crate::catalog::tables::schemas(&self.registry);
        // Hubs with separate databases may share one lake, so each needs its own writer ID to recognize its transactions.
        let writer = format!("hub-{}", hex::encode(&self.keys.derive("lake writer")[..4]));
        let storage = lake::access(|name| self.config.variable(name));
        let options = LakeOptions { batch_size: self.config.lake.batch, writer, storage, ..options };
        let options = match self.config.retention.lake_versions {
            Some(time) => options.with_retention(time),
            None => options,
        };
        LakeTarget::open(&self.config.lake_url(), self.store.clone(), &schemas, options).await.map_err(|error| error.fault())
    }

    /// Returns the hub's queues in the order in which a record passes them: the intake queue on RabbitMQ, the partitions, and
    /// every receiver's delivery queue.
    pub fn queues(&self) -> Vec<Queue> {
        let intake = (self.config.bus.kind == BusKind::Rabbitmq).then_some(Queue::Intake);
        intake
            .into_iter()
            .chain(Queue::records(self.config.bus.partitions))
            .chain(self.agreements.subscriptions().into_iter().map(Queue::Deliver))
            .collect()
    }
}

/// Returns each queue's depth as this process sees it: ready messages, and its own unacknowledged ones.
pub(crate) async fn own_depths(hub: &Hub) -> BTreeMap<String, Depth> {
    let mut depths = BTreeMap::new();
    for queue in hub.queues() {
        if let Ok(depth) = hub.bus.depth(&queue).await {
            depths.insert(queue.name(), depth);
        }
    }
    depths
}

/// Returns the number of messages per queue, including unacknowledged ones held by other processes.
pub async fn depths(hub: &Hub) -> BTreeMap<String, u64> {
    let own = own_depths(hub).await;
    let others = match hub.config.bus.kind {
        BusKind::Embedded => Vec::new(),
        BusKind::Rabbitmq => process::list(&hub.store).await.unwrap_or_default(),
    };
    let held = |queue: &str| -> u64 {
        let others = others.iter().filter(|process| process.id != hub.process.id && process.may_hold_messages());
        others.filter_map(|process| process.held.get(queue)).sum()
    };
    own.into_iter().map(|(queue, depth)| (queue.clone(), depth.ready + depth.unsettled + held(&queue))).collect()
}
