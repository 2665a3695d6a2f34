//! Benchmarks the whole pipeline: payment rows are mapped, published, validated, matched to persons, filtered by agreement,
//! delivered and receipted.

use std::{
    path::Path,
    sync::{
        Arc, LazyLock,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use async_trait::async_trait;
use serde_json::{Value, json};
use tokio_util::sync::CancellationToken;

use super::meter::{Measure, Meter};
use crate::repository;
use adapter::{
    ingest::{AdapterContext, BatchLimiter},
    run::Poller,
};
use control::ControlView;
use dispatcher::{
    lane::{self, Lane},
    linger::Linger,
    worker::Worker,
};
use errors::{Code, Fault};
use lake::LakeTarget;
use ledger::books::books;
use mapping::{Row, data::RowMetadata};
use model::event::{Delivery, Outcome, SubscriptionId, Target};
use router::RouterPool;
use runtime::Hub;
use sources::{Batch, Position, Source};

/// The benchmark cannot run or finish, for example because the `fund-payment` adapter or the partner is missing.
pub const NOT_READY: Code = Code::new(1008);

/// The adapter and its source object (a file pattern) that supply payment rows.
pub(super) const PAYMENTS: (&str, &str) = ("fund-payment", "PAY");

/// A running benchmark pipeline with its tasks.
pub(super) struct BenchPipeline {
    tasks: tokio::task::JoinSet<()>,
    cancel: CancellationToken,
    /// The number of deliveries that the sink has received.
    pub delivered: Arc<AtomicU64>,
}

impl BenchPipeline {
    pub async fn stop(mut self) {
        self.cancel.cancel();
        while self.tasks.join_next().await.is_some() {}
    }
}

/// Sends `records` payments for `persons` payees through the hub, and measures throughput until the last delivery receipt is
/// committed. Fails if any row is dead-lettered.
pub async fn run(hub: &Arc<Hub>, records: u64, persons: u64) -> Result<Measure, Fault> {
    let mut meter = Meter::start();
    let pipeline = start(hub, payments(records, persons))?;
    while pipeline.delivered.load(Ordering::Acquire) < records || delivered_count(hub).await < records {
        tokio::time::sleep(Duration::from_millis(50)).await;
        meter.reached(pipeline.delivered.load(Ordering::Acquire));
        if let Some(fault) = dead_letter_error(hub).await {
            pipeline.cancel.cancel();
            return Err(fault);
        }
    }
    let measure = meter.stop(records);
    pipeline.stop().await;
    Ok(measure)
}

/// Starts the payment adapter reading from `source`, the router workers, and the benchmark partner's delivery worker.
pub(super) fn start(hub: &Arc<Hub>, source: Box<dyn Source>) -> Result<BenchPipeline, Fault> {
    start_with(hub, PAYMENTS, source, None)
}

/// Starts a pipeline that reads `source` as the named source object (one table or file pattern) of `adapter`. Deliveries are
/// counted, and also written to the data lake if `lake` is given.
pub(super) fn start_with(
    hub: &Arc<Hub>,
    (adapter, object): (&str, &str),
    source: Box<dyn Source>,
    lake: Option<Arc<LakeTarget>>,
) -> Result<BenchPipeline, Fault> {
    let spec = hub.adapters.iter().find(|spec| spec.slug.as_str() == adapter).cloned();
    let (Some(spec), Some(partner)) = (spec, hub.agreements.partners().first()) else {
        return Err(Fault::new(NOT_READY, format!("the adapter `{adapter}` or the partner of the benchmark is missing"))
            .hint("run it in the project folder"));
    };
    let cancel = CancellationToken::new();
    let delivered = Arc::new(AtomicU64::new(0));
    let mut tasks = tokio::task::JoinSet::new();
    let subscription = SubscriptionId::new(partner.slug.as_str());
    let worker = Worker {
        lane: Lane::new(subscription.clone(), Box::new(Sink(Arc::clone(&delivered), lake)), lane::Settings::default()),
        subscription,
        outbox: hub.outbox(),
        store: hub.store.clone(),
        keys: hub.keys.clone(),
        agreements: Arc::clone(&hub.agreements),
        probe: None,
        prefetch: hub.config.bus.prefetch,
        linger: Linger::fixed(Duration::from_millis(20)),
        control: ControlView::default(),
    };
    tasks.spawn(worker.run(cancel.clone()));
    let (router, pool) = (Arc::new(hub.router()), RouterPool::new(hub.router_workers()));
    for index in 0..hub.router_workers() {
        tasks.spawn(pool.run_worker(index, Arc::clone(&router), cancel.clone()));
    }
    for partition in 0..hub.config.bus.partitions {
        tasks.spawn(pool.route(partition, hub.store.clone(), cancel.clone()));
    }
    let (store, keys, control) = (hub.store.clone(), hub.keys.clone(), ControlView::default());
    let shared = AdapterContext {
        bus: Arc::clone(&hub.bus),
        store,
        keys,
        cancel: cancel.clone(),
        control,
        limiter: BatchLimiter::with_batch_size(hub.config.router.batch),
    };
    let poller = Poller {
        objects: vec![(object.to_owned(), source)],
        spec,
        shared,
        interval: Duration::from_secs(3600),
        idle: Arc::new(AtomicBool::new(false)),
        rereader: None,
    };
    tasks.spawn(poller.run());
    Ok(BenchPipeline { tasks, cancel, delivered })
}

/// Returns how many records have passed through the whole pipeline, from the `delivered` totals of reconciliation. Returns 0 if
/// the query fails.
pub(super) async fn delivered_count(hub: &Hub) -> u64 {
    books(&hub.store, None, 0).await.unwrap_or_default().iter().map(|line| line.delivered.unsigned_abs()).sum()
}

/// Returns an error if there are any dead letters, because the benchmark would wait for those rows forever.
pub(super) async fn dead_letter_error(hub: &Hub) -> Option<Fault> {
    let rows = repository::dead_letters_by_code(&hub.store).await.unwrap_or_default();
    let counts: Vec<String> = rows.iter().map(|(code, count)| format!("{count} with {code}")).collect();
    (!counts.is_empty()).then(|| {
        Fault::new(NOT_READY, format!("benchmark rows were rejected: {}", counts.join(", ")))
            .hint("the adapter or its schema has changed")
    })
}

/// A target that counts deliveries and optionally forwards them to a lake. Throughput benchmarks omit the lake, so that they
/// measure only the hub.
struct Sink(Arc<AtomicU64>, Option<Arc<LakeTarget>>);

#[async_trait]
impl Target for Sink {
    async fn deliver(&self, batch: &[Delivery]) -> Vec<Outcome> {
        self.0.fetch_add(batch.len() as u64, Ordering::AcqRel);
        match &self.1 {
            Some(lake) => lake.deliver(batch).await,
            None => batch.iter().map(|_| Outcome::Delivered { receipt: "bench".to_owned() }).collect(),
        }
    }

    /// Returns 4096, the batch size of the data lake target, which also receives every record.
    fn batch_size(&self) -> usize {
        4096
    }
}

/// Returns a source of `count` generated payment rows that cycle through `persons` payee accounts.
pub(super) fn payments(count: u64, persons: u64) -> Box<dyn Source> {
    let persons = persons.max(1);
    Box::new(Rows { count, row: move |n| row(n, n % persons) })
}

/// A source of `count` rows, each generated from its index.
pub(super) struct Rows<F> {
    pub count: u64,
    pub row: F,
}

#[async_trait]
impl<F: Fn(u64) -> Row + Send + Sync> Source for Rows<F> {
    async fn read(&mut self, position: &Position, max: usize) -> Result<Batch, sources::Error> {
        let start = position.0.as_u64().unwrap_or(0);
        let end = (start + max as u64).min(self.count);
        let rows = (start..end).map(&self.row).collect();
        Ok(Batch { rows, next: Position(Value::from(end)), more: end < self.count, ..Batch::default() })
    }
}

pub(super) fn row(n: u64, person: u64) -> Row {
    payment(n, person, "张伟")
}

/// The file header, shared by all rows as in the decoder's output.
static HEADER: LazyLock<RowMetadata> = LazyLock::new(|| {
    Arc::new(json!({ "header": {
        "T": "H", "PCH": "220105UD20170701", "YT": "UD ", "NY": "201707", "ZBS": "00000001", "ZJE": "00000000048000", "RQ": "20170710"
    } }))
});

/// Generates the payment row with serial number `n`, paid to the payee `name` at a bank account number derived from `account`.
pub(super) fn payment(n: u64, account: u64, name: &str) -> Row {
    let data = json!({
        "T": "D", "XH": format!("{:08}", n % 100_000_000), "HM": name, "ZHH": format!("6228650{account:011}0"), "JE": "000000048000", "FHM": "    ", "SJ": "        "
    });
    Row {
        object: "PAY".to_owned(),
        origin: format!("bench#{n}"),
        file: "PAYbench.txt".to_owned(),
        number: n + 2,
        data: data.into(),
        meta: Arc::clone(&HEADER),
    }
}

/// Writes the benchmark's partner file. The partner receives most fields unmasked, about 1 KB per delivery.
pub fn write_partner(dir: &Path) -> std::io::Result<()> {
    std::fs::create_dir_all(dir)?;
    let fields = [
        "payment_no",
        "batch_no",
        "purpose",
        "period",
        "payee_key",
        "payee_name",
        "account_no",
        "bank_code",
        "amount",
        "status",
        "sent_at",
    ];
    let text = format!(
        "slug = \"bench\"\nname = \"benchmark\"\n[transport]\nkind = \"lake\"\n{}{}{}",
        agreement("assistance-payment", &fields),
        agreement("household", &["household_ref", "household_key", "division_code", "member_count"]),
        agreement("assistance-case", &["case_no", "division_code", "status"])
    );
    std::fs::write(dir.join("bench.toml"), text)
}

fn agreement(dataset: &str, fields: &[&str]) -> String {
    let plain: Vec<String> = fields.iter().map(|field| format!("{field} = \"plain\"")).collect();
    format!(
        "[[agreement]]\nid = \"bench-{dataset}\"\ndataset = \"{dataset}\"\npurpose = \"benchmark\"\nlegal_basis = \"none\"\n\
         valid_from = \"2017-01-01\"\nvalid_to = \"2099-12-31\"\ndivisions = [\"22\"]\n[agreement.fields]\n{}\n",
        plain.join("\n")
    )
}
