//! Rereading sources: the output of a fixed mapping script replaces what was rejected or delivered before.

mod histories;
mod kinds;
mod older;
mod outage;
mod restored;
mod shipped;
mod stopped;
mod tables;
mod versions;

use std::{
    collections::BTreeMap,
    fs,
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use adapter::{
    ingest::{AdapterContext, BatchLimiter},
    reread::{
        dry_run::{DryRunReport, look},
        job::{self, RereadRequest},
        options_of,
        run::Rereader,
    },
    run::Poller,
    spec::AdapterSpec,
};
use bus::{Bus, Topology};
use control::ControlView;
use dead_letters::Filter;
use sources::SourceContext;
use tokio_util::sync::CancellationToken;

use crate::{pipeline::TestPipeline, store::Db, support::eventually};

/// A source row: number, change time, amount, and what the faulty script does with it.
#[derive(Debug, Clone)]
struct SourceRow(&'static str, &'static str, &'static str, &'static str);

/// With the faulty script, two rows map correctly, one loses a required field, one gets a wrong amount, and two are rejected.
const ROWS: [SourceRow; 6] = [
    SourceRow("P000001", "2017-07-03 09:00:01", "1.00", ""),
    SourceRow("P000002", "2017-07-03 09:00:02", "2.00", ""),
    SourceRow("P000003", "2017-07-03 09:00:03", "3.00", "amount"),
    SourceRow("P000004", "2017-07-03 09:00:04", "4.00", "name"),
    SourceRow("P000005", "2017-07-03 09:00:05", "5.00", "refused"),
    SourceRow("P000006", "2017-07-03 09:00:06", "6.00", "refused"),
];

const FAULTY: &str = r#"
record = { "payment_no": .NO, "amount": .JE, "payee_name": "张伟" }
if .KIND == "amount" { del(record.amount) }
if .KIND == "name" { record.amount = "0.00" }
if .KIND == "refused" { abort }
"#;
const FIXED: &str = "record = { \"payment_no\": .NO, \"amount\": .JE, \"payee_name\": \"张伟\" }\n";
const END: &str = r#"
. = [{ "dataset": "allowance", "op": "upsert", "key": .NO, "division": "220105000000", "occurred_at": cn_time!(.T), "record": record }]
"#;

/// A test pipeline whose adapter reads a real source.
struct Fixture {
    pipeline: TestPipeline,
    /// The adapter file's text from `[source]` to the end of its object.
    source: String,
}

impl Fixture {
    async fn new(db: Db, source: &str) -> Self {
        let fixture = Self { pipeline: TestPipeline::new(db, &["bank"]).await, source: source.to_owned() };
        fixture.program(FAULTY);
        fixture
    }

    fn folder(&self) -> PathBuf {
        self.pipeline.dir.path().join("adapters/toy")
    }

    fn program(&self, program: &str) {
        let spec = format!(
            "[system]\nslug = \"toy\"\nname = \"toy\"\nowner = \"nobody\"\n[source]\n{}\nkey = [\"NO\"]\ndatasets = [\"allowance\"]\n",
            self.source
        );
        fs::write(self.folder().join("adapter.toml"), spec).unwrap();
        fs::write(self.folder().join("pay.vrl"), format!("{program}{END}")).unwrap();
    }

    /// The fixed script, in which a row of kind `gone` is a deletion.
    fn program_with_deletions(&self) {
        let end = END.replace("\"upsert\"", "op");
        let program = format!("{FIXED}op = if .KIND == \"gone\" {{ \"delete\" }} else {{ \"upsert\" }}{end}");
        fs::write(self.folder().join("pay.vrl"), program).unwrap();
    }

    fn spec(&self) -> Arc<AdapterSpec> {
        Arc::new(AdapterSpec::load(&self.folder()).unwrap())
    }

    fn inbox(&self) -> PathBuf {
        self.pipeline.dir.path().join("inbox/toy")
    }

    fn context(&self) -> SourceContext {
        let inbox = self.pipeline.dir.path().join("inbox");
        SourceContext { store: self.pipeline.store.clone(), inbox, env: BTreeMap::new() }
    }

    fn shared(&self, cancel: &CancellationToken, control: ControlView) -> AdapterContext {
        let bus: Arc<dyn Bus> = Arc::<bus::embedded::EmbeddedBus>::clone(&self.pipeline.bus);
        AdapterContext {
            bus,
            store: self.pipeline.store.clone(),
            keys: self.pipeline.keys.clone(),
            cancel: cancel.clone(),
            control,
            limiter: BatchLimiter::default(),
        }
    }

    /// Polls the source, runs any requested rereads, and waits for delivery.
    async fn run(&self) {
        self.read(Arc::<bus::embedded::EmbeddedBus>::clone(&self.pipeline.bus)).await;
        self.pipeline.settle().await;
    }

    /// Reads onto a separate bus that no router consumes, and returns that bus.
    async fn lose(&self) -> Arc<bus::embedded::EmbeddedBus> {
        let lost = bus::embedded::EmbeddedBus::open(&self.pipeline.dir.path().join("lost")).unwrap();
        lost.declare(&Topology { partitions: 1, subscriptions: Vec::new() }).await.unwrap();
        self.read(Arc::<bus::embedded::EmbeddedBus>::clone(&lost)).await;
        lost
    }

    /// Reads the source and publishes to `bus`.
    async fn read(&self, bus: Arc<dyn Bus>) {
        let (cancel, spec) = (CancellationToken::new(), self.spec());
        let (control, watch) = ControlView::of(&self.pipeline.store).await.unwrap();
        let watching = tokio::spawn(watch.run());
        let objects = sources::open(&spec.slug, &spec.source, &options_of(&spec), &self.context()).unwrap();
        let idle = Arc::new(AtomicBool::new(false));
        let (again, every) = (Some(Rereader::new(self.context())), Duration::from_secs(3600));
        let shared = AdapterContext { bus, ..self.shared(&cancel, control) };
        let poller = Poller { objects, spec, shared, interval: every, idle: Arc::clone(&idle), rereader: again };
        let running = tokio::spawn(poller.run());
        eventually(Duration::from_secs(30), "the source is read", async || idle.load(Ordering::Acquire)).await;
        cancel.cancel();
        running.await.unwrap();
        watching.abort();
    }

    async fn request_reread(&self, request: RereadRequest) -> Option<String> {
        job::request_reread(&self.pipeline.store, &self.pipeline.keys, &self.spec(), &request, "li").await.unwrap()
    }

    async fn dry_run(&self) -> DryRunReport {
        let (store, keys) = (&self.pipeline.store, &self.pipeline.keys);
        look(&self.spec(), &RereadRequest::default(), store, keys, &self.context()).await.unwrap().remove(0)
    }

    /// Deliveries since the last call.
    fn delivered(&self) -> String {
        let log = std::mem::take(&mut *self.pipeline.receiver("bank").log.lock().unwrap());
        let mut names: Vec<&str> = log.iter().map(|name| name.split('/').next().unwrap()).collect();
        names.sort_unstable();
        names.join(" ")
    }

    /// The newest amount of each payment at its receiver, or `-` for a deleted one.
    fn amounts(&self) -> String {
        let newest = self.pipeline.receiver("bank").newest.lock().unwrap();
        newest.values().map(|record| record["amount"].as_str().unwrap_or("-").to_owned()).collect::<Vec<_>>().join(" ")
    }

    async fn open_dead_letters(&self) -> usize {
        let filter = Filter { limit: 100, ..Filter::default() };
        let letters = dead_letters::list(&self.pipeline.store, &filter).await.unwrap();
        letters.iter().filter(|letter| matches!(letter.state.as_str(), "rejected" | "parked")).count()
    }

    /// After a run of the faulty script, fixes it and rereads the source. `is_complete` says whether all rows can still be read.
    async fn fix_and_reread(&self, is_complete: bool) {
        assert_eq!(self.delivered(), "P000001 P000002 P000004");
        let before = self.pipeline.books().await;
        assert_eq!((before.as_str(), self.open_dead_letters().await), ("6 received, 3 delivered, 3 rejected", 3));
        self.program(FIXED);
        if is_complete {
            let report = self.dry_run().await;
            assert_eq!((report.rows, report.changed, report.refused, report.missing), (6, 4, 0, 0), "{report:?}");
            assert_eq!(self.pipeline.books().await, before, "a dry run changes nothing");
        }
        assert!(self.request_reread(RereadRequest::default()).await.is_some());
        assert!(self.request_reread(RereadRequest::default()).await.is_none(), "a reread is already pending");
        self.run().await;
        let changed = if is_complete { "P000003 P000004 P000005 P000006" } else { "P000005 P000006" };
        assert_eq!(self.delivered(), changed, "nobody gets what has not changed");
        if is_complete {
            assert_eq!(self.amounts(), "1.00 2.00 3.00 4.00 5.00 6.00");
            assert_eq!((self.pipeline.books().await.as_str(), self.open_dead_letters().await), ("7 received, 7 delivered", 0));
        }
        // A second reread has no effect.
        assert!(self.request_reread(RereadRequest::default()).await.is_some());
        self.run().await;
        assert_eq!(self.delivered(), "");
        assert!(!self.pipeline.books().await.contains("gap"), "{}", self.pipeline.books().await);
    }
}

fn csv(rows: &[SourceRow]) -> String {
    let lines = rows.iter().map(|SourceRow(no, time, amount, kind)| format!("{no},{time},{amount},{kind}\n"));
    std::iter::once("NO,T,JE,KIND\n".to_owned()).chain(lines).collect()
}

const FILES: &str =
    "kind = \"file\"\nsettle = \"10ms\"\n[[object]]\nname = \"PAY\"\nfiles = \"*.csv\"\nformat = \"csv\"\nencoding = \"UTF-8\"";
