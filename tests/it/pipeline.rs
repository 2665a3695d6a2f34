//! The record pipeline in one process: a scripted source, the router and scripted receivers, on the embedded bus and both
//! databases.

mod dead_letters;
mod dedup;
mod expired_agreement;
mod large;
mod mocks;
mod order;
mod outcome;
mod paused;
mod poison;
mod pruning;
mod race;
mod scope;
mod versions;

use std::{
    collections::BTreeMap,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use ::dead_letters::replay;
use adapter::{
    ingest::{AdapterContext, BatchLimiter},
    run::Poller,
    spec::AdapterSpec,
};
use bus::{Bus, Queue, Topology, embedded::EmbeddedBus};
use control::ControlView;
use db::{RecordProjection, Store};
use dispatcher::{
    lane::{Lane, Settings, circuit::CircuitBackoff},
    linger::Linger,
    worker::Worker,
};
use identity::index::{IdentityKeys, StoreIndex};
use ledger::archive::Folder;
use mocks::{Rows, Script, ScriptTarget, ToyRow, rows};
use model::{
    agreements::{Agreements, keys::AgreementKeys},
    china::keyed_hash::KeyedHash,
    event::SubscriptionId,
    schema::SchemaRegistry,
};
use outbox::Outbox;
use router::Router;
use settings::keys::Keys;
use sources::Source;
use tempfile::TempDir;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::{
    store::Db,
    support::{eventually, queues},
};

const PARTITIONS: u16 = 2;
const TIMEOUT: Duration = Duration::from_secs(60);

/// A hub whose stages the test runs one by one.
pub struct TestPipeline {
    pub store: Store,
    pub bus: Arc<EmbeddedBus>,
    pub keys: Keys,
    spec: Arc<AdapterSpec>,
    registry: Arc<SchemaRegistry>,
    agreements: Arc<Agreements>,
    receivers: BTreeMap<&'static str, Arc<Script>>,
    registers: Arc<[Box<dyn RecordProjection>]>,
    pub dir: TempDir,
    _db: Db,
}

impl TestPipeline {
    pub async fn new(db: Db, receivers: &[&'static str]) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let schemas = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/schemas");
        let mut pipeline = Self {
            store: db.open().await.with_archive(Arc::new(Folder(dir.path().join("archive")))),
            bus: EmbeddedBus::open(&dir.path().join("bus")).unwrap(),
            keys: Keys::dry_run(),
            spec: Arc::new(AdapterSpec::load(&mocks::adapter(dir.path())).unwrap()),
            registry: Arc::new(SchemaRegistry::load(&schemas, Arc::new(|_: &str, _: &str| Some(true))).unwrap()),
            agreements: Arc::default(),
            receivers: BTreeMap::new(),
            registers: runtime::projections::registers(),
            dir,
            _db: db,
        };
        pipeline.agree(receivers).await;
        pipeline
    }

    /// Gives these receivers an agreement.
    async fn agree(&mut self, receivers: &[&'static str]) {
        self.agree_on(receivers, "22").await;
    }

    async fn agree_on(&mut self, receivers: &[&'static str], division: &str) {
        let partners = self.dir.path().join("partners");
        std::fs::create_dir_all(&partners).unwrap();
        for name in receivers {
            let text = format!(
                "slug = \"{name}\"\nname = \"{name}\"\n[transport]\nkind = \"lake\"\n[[agreement]]\nid = \"{name}\"\ndataset = \"allowance\"\n\
                 purpose = \"test\"\nlegal_basis = \"none\"\nvalid_from = \"2017-01-01\"\nvalid_to = \"2099-12-31\"\ndivisions = [\"{division}\"]\n\
                 key = [\"payment_no\"]\n[agreement.fields]\npayment_no = \"plain\"\namount = \"plain\"\n"
            );
            std::fs::write(partners.join(format!("{name}.toml")), text).unwrap();
            self.receivers.entry(name).or_default();
        }
        self.agreements = Arc::new(Agreements::load(&partners, &AgreementKeys::new([1; 32])).unwrap());
        self.bus.declare(&Topology { partitions: PARTITIONS, subscriptions: Vec::new() }).await.unwrap();
    }

    /// Changes the schema to accept any string as an amount.
    fn take_any_amount(&mut self) {
        let (from, to) = (Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/schemas"), self.dir.path().join("schemas"));
        let schema = std::fs::read_to_string(from.join("allowance/v1.json")).unwrap();
        std::fs::create_dir_all(to.join("allowance")).unwrap();
        let schema = schema.replace(r#""$ref": "../common/types.json#/$defs/money""#, r#""type": "string", "x-sensitivity": 2"#);
        std::fs::write(to.join("allowance/v1.json"), schema).unwrap();
        self.registry = Arc::new(SchemaRegistry::load(&to, Arc::new(|_: &str, _: &str| Some(true))).unwrap());
    }

    pub fn receiver(&self, name: &str) -> &Arc<Script> {
        &self.receivers[name]
    }

    /// Reads the source to its end. `lines` holds all its rows since the start of the test.
    async fn read(&self, lines: &[ToyRow]) {
        self.read_on(self.bus.clone(), lines).await;
    }

    /// Like `read`, but publishes to the given bus.
    async fn read_on(&self, bus: Arc<dyn Bus>, lines: &[ToyRow]) {
        let cancel = CancellationToken::new();
        let shared = AdapterContext {
            bus,
            store: self.store.clone(),
            keys: self.keys.clone(),
            cancel: cancel.clone(),
            control: ControlView::default(),
            limiter: BatchLimiter::default(),
        };
        let idle = Arc::new(AtomicBool::new(false));
        let source: Box<dyn Source> = Box::new(Rows(rows(lines)));
        let poller = Poller {
            objects: vec![("PAY".to_owned(), source)],
            spec: Arc::clone(&self.spec),
            shared,
            interval: Duration::from_secs(3600),
            idle: Arc::clone(&idle),
            rereader: None,
        };
        let running = tokio::spawn(poller.run());
        eventually(TIMEOUT, "the source is read", async || idle.load(Ordering::Acquire)).await;
        cancel.cancel();
        running.await.unwrap();
    }

    fn outbox(&self) -> Outbox {
        Outbox::new(self.store.clone(), self.keys.clone(), PARTITIONS)
    }

    fn spawn_router(&self, tasks: &mut JoinSet<()>, cancel: &CancellationToken) {
        let index = StoreIndex::new(self.store.clone(), IdentityKeys::new([2; 32], [3; 32])).unwrap();
        let router = Arc::new(Router {
            bus: self.bus.clone(),
            outbox: self.outbox(),
            store: self.store.clone(),
            registry: Arc::clone(&self.registry),
            agreements: Arc::clone(&self.agreements),
            index: Arc::new(index),
            keys: self.keys.clone(),
            hash: KeyedHash::new(&self.keys.hmac),
            probe: None,
            batch: 32,
            linger: Duration::ZERO,
            prefetch: 64,
            projections: Arc::clone(&self.registers),
        });
        for partition in 0..PARTITIONS {
            tasks.spawn(Arc::clone(&router).run(partition, cancel.clone()));
        }
        tasks.spawn(replay::run(self.outbox(), self.store.clone(), self.keys.clone(), cancel.clone()));
    }

    fn worker(&self, name: &str) -> Worker {
        let (subscription, target) = (SubscriptionId::from(name), Box::new(ScriptTarget(Arc::clone(self.receiver(name)))));
        let pauses = CircuitBackoff { first: Duration::from_millis(50), max: Duration::from_millis(200) };
        Worker {
            lane: Lane::new(subscription.clone(), target, Settings { backoff: pauses, ..Settings::default() }),
            subscription,
            outbox: self.outbox(),
            store: self.store.clone(),
            keys: self.keys.clone(),
            agreements: Arc::clone(&self.agreements),
            probe: None,
            prefetch: 64,
            linger: Linger::fixed(Duration::ZERO),
            control: ControlView::default(),
        }
    }

    fn spawn_lanes(&self, tasks: &mut JoinSet<()>, cancel: &CancellationToken) {
        for name in self.receivers.keys() {
            tasks.spawn(self.worker(name).run(cancel.clone()));
        }
    }

    async fn waiting(&self, queues: &[Queue]) -> u64 {
        queues::waiting(self.bus.as_ref(), &self.outbox(), queues).await
    }

    fn records() -> Vec<Queue> {
        (0..PARTITIONS).map(Queue::Records).collect()
    }

    fn deliveries(&self) -> Vec<Queue> {
        self.receivers.keys().map(|name| Queue::Deliver(SubscriptionId::from(*name))).collect()
    }

    /// Runs the router alone until it has nothing to do.
    async fn route(&self) {
        let (mut tasks, cancel) = (JoinSet::new(), CancellationToken::new());
        self.spawn_router(&mut tasks, &cancel);
        eventually(TIMEOUT, "the router is done", async || self.waiting(&Self::records()).await == 0).await;
        cancel.cancel();
        tasks.join_all().await;
    }

    /// Runs the lanes alone until they have nothing to do.
    async fn deliver(&self) {
        let (mut tasks, cancel) = (JoinSet::new(), CancellationToken::new());
        self.spawn_lanes(&mut tasks, &cancel);
        eventually(TIMEOUT, "the lanes are done", async || self.waiting(&self.deliveries()).await == 0).await;
        cancel.cancel();
        tasks.join_all().await;
    }

    /// Runs the router and the lanes until the queues are empty and no replay is pending.
    pub async fn settle(&self) {
        let (mut tasks, cancel) = (JoinSet::new(), CancellationToken::new());
        self.spawn_router(&mut tasks, &cancel);
        self.spawn_lanes(&mut tasks, &cancel);
        let underway = "SELECT COUNT(*) FROM dead WHERE state IN ('replaying', 'underway')";
        let is_replaying = async || self.store.read(underway, &[]).await.unwrap()[0].int(0) > 0;
        let queues = [Self::records(), self.deliveries()].concat();
        // Check the replays again after the queues, because the batch that empties a queue may release a dead letter.
        eventually(TIMEOUT, "everything is settled", async || {
            !is_replaying().await && self.waiting(&queues).await == 0 && !is_replaying().await
        })
        .await;
        cancel.cancel();
        tasks.join_all().await;
    }

    async fn run(&self, lines: &[ToyRow]) {
        self.read(lines).await;
        self.settle().await;
    }
}
