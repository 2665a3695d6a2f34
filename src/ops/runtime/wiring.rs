//! Builds the components that the hub's roles use: router, lake, services and queues.

use std::sync::Arc;

use crate::projections::registers;
use bus::{Queue, Topology};
use dispatcher::mailbox::Mailboxes;
use errors::Fault;
use identity::index::StoreIndex;
use lake::{LakeOptions, LakeTarget};
use model::{china::keyed_hash::KeyedHash, event::Attributes};
use outbox::Outbox;
use router::Router;
use settings::{BusKind, resources};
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
        Topology { partitions: self.config.bus.partitions, subscriptions: Vec::new() }
    }

    /// Returns the outbox, which holds the deliveries and the records that the hub itself creates.
    pub fn outbox(&self) -> Outbox {
        let outbox = Outbox::new(self.store.clone(), self.keys.clone(), self.config.bus.partitions);
        outbox.sharding(self.agreements.lakes()).counting(Arc::clone(&self.departures))
    }

    /// Builds the hub's router. Production and benchmarks use the same one.
    pub fn router(&self) -> Router {
        Router {
            bus: Arc::clone(&self.bus),
            outbox: self.outbox(),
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

    /// Returns the number of router workers in a process: one for each CPU up to four, and at least two, so that one computes
    /// while the other waits for the database. More would make batches smaller and need more memory.
    pub fn router_workers(&self) -> usize {
        resources::cores(4).max(2).min(self.config.bus.partitions.into())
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

    /// Returns the hub's queues in the order in which a record passes them: those of the bus, and every receiver's delivery
    /// queue in the outbox.
    pub fn queues(&self) -> Vec<Queue> {
        self.bus_queues().chain(self.agreements.subscriptions().into_iter().map(Queue::Deliver)).collect()
    }

    /// Returns the queues on the bus: the intake queue on RabbitMQ, and the partitions.
    pub fn bus_queues(&self) -> impl Iterator<Item = Queue> + use<> {
        let intake = (self.config.bus.kind == BusKind::Rabbitmq).then_some(Queue::Intake);
        intake.into_iter().chain(Queue::records(self.config.bus.partitions))
    }
}
