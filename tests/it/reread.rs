//! Rereading sources: the output of a fixed mapping script replaces what was rejected or delivered before.

mod away;
mod kinds;
mod older;
mod restored;
mod shipped;
mod stopped;
mod tables;
mod words;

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
    again::{
        look::{Sight, look},
        options_of,
        order::{self, Asked},
        run::Again,
    },
    ingest::{AdapterContext, BatchLimiter},
    run::Poller,
    spec::AdapterSpec,
};
use bus::{Bus, Topology};
use control::ControlView;
use dead_letters::Filter;
use sources::SourceContext;
use tokio_util::sync::CancellationToken;

use crate::{road::Road, store::Db, support::eventually};

/// A source row: number, change time, amount, and what the faulty script does with it.
#[derive(Debug, Clone)]
struct Said(&'static str, &'static str, &'static str, &'static str);

/// With the faulty script, two rows map correctly, one loses a required field, one gets a wrong amount, and two are rejected.
const ROWS: [Said; 6] = [
    Said("P000001", "2017-07-03 09:00:01", "1.00", ""),
    Said("P000002", "2017-07-03 09:00:02", "2.00", ""),
    Said("P000003", "2017-07-03 09:00:03", "3.00", "amount"),
    Said("P000004", "2017-07-03 09:00:04", "4.00", "name"),
    Said("P000005", "2017-07-03 09:00:05", "5.00", "refused"),
    Said("P000006", "2017-07-03 09:00:06", "6.00", "refused"),
];

const FAULTY: &str = r#"
record = { "payment_no": .NO, "amount": .JE, "payee_name": "张伟" }
if .KIND == "amount" { del(record.amount) }
if .KIND == "name" { record.amount = "0.00" }
if .KIND == "refused" { abort }
"#;
const MENDED: &str = "record = { \"payment_no\": .NO, \"amount\": .JE, \"payee_name\": \"张伟\" }\n";
const END: &str = r#"
. = [{ "dataset": "allowance", "op": "upsert", "key": .NO, "division": "220105000000", "occurred_at": cn_time!(.T), "record": record }]
"#;

/// A test pipeline whose adapter reads a real source.
struct Place {
    road: Road,
    /// The adapter file's text from `[source]` to the end of its object.
    source: String,
}

impl Place {
    async fn new(db: Db, source: &str) -> Self {
        let fixture = Self { road: Road::new(db, &["bank"]).await, source: source.to_owned() };
        fixture.program(FAULTY);
        fixture
    }

    fn folder(&self) -> PathBuf {
        self.road.dir.path().join("adapters/toy")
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
        let program = format!("{MENDED}op = if .KIND == \"gone\" {{ \"delete\" }} else {{ \"upsert\" }}{end}");
        fs::write(self.folder().join("pay.vrl"), program).unwrap();
    }

    fn spec(&self) -> Arc<AdapterSpec> {
        Arc::new(AdapterSpec::load(&self.folder()).unwrap())
    }

    fn inbox(&self) -> PathBuf {
        self.road.dir.path().join("inbox/toy")
    }

    fn context(&self) -> SourceContext {
        let inbox = self.road.dir.path().join("inbox");
        SourceContext { store: self.road.store.clone(), inbox, env: BTreeMap::new() }
    }

    fn shared(&self, cancel: &CancellationToken, control: ControlView) -> AdapterContext {
        let bus: Arc<dyn Bus> = Arc::<bus::embedded::EmbeddedBus>::clone(&self.road.bus);
        AdapterContext {
            bus,
            store: self.road.store.clone(),
            keys: self.road.keys.clone(),
            cancel: cancel.clone(),
            orders: control,
            hands: BatchLimiter::default(),
        }
    }

    /// Polls the source, runs any requested rereads, and waits for delivery.
    async fn run(&self) {
        self.read(Arc::<bus::embedded::EmbeddedBus>::clone(&self.road.bus)).await;
        self.road.settle().await;
    }

    /// Reads onto a separate bus that no router consumes, and returns that bus.
    async fn lose(&self) -> Arc<bus::embedded::EmbeddedBus> {
        let lost = bus::embedded::EmbeddedBus::open(&self.road.dir.path().join("lost")).unwrap();
        lost.declare(&Topology { partitions: 1, subscriptions: Vec::new() }).await.unwrap();
        self.read(Arc::<bus::embedded::EmbeddedBus>::clone(&lost)).await;
        lost
    }

    /// Reads the source and publishes to `bus`.
    async fn read(&self, bus: Arc<dyn Bus>) {
        let (cancel, spec) = (CancellationToken::new(), self.spec());
        let (control, watch) = ControlView::of(&self.road.store).await.unwrap();
        let watching = tokio::spawn(watch.run());
        let objects = sources::open(&spec.slug, &spec.source, &options_of(&spec), &self.context()).unwrap();
        let idle = Arc::new(AtomicBool::new(false));
        let (again, every) = (Some(Again::new(self.context())), Duration::from_secs(3600));
        let shared = AdapterContext { bus, ..self.shared(&cancel, control) };
        let poller = Poller { objects, spec, shared, every, idle: Arc::clone(&idle), again };
        let running = tokio::spawn(poller.run());
        eventually(Duration::from_secs(30), "the source is read", async || idle.load(Ordering::Acquire)).await;
        cancel.cancel();
        running.await.unwrap();
        watching.abort();
    }

    async fn ask(&self, request: Asked) -> Option<String> {
        order::ask(&self.road.store, &self.road.keys, &self.spec(), &request, "li").await.unwrap()
    }

    async fn look(&self) -> Sight {
        let (store, keys) = (&self.road.store, &self.road.keys);
        look(&self.spec(), &Asked::default(), store, keys, &self.context()).await.unwrap().remove(0)
    }

    /// Deliveries since the last call.
    fn delivered(&self) -> String {
        let log = std::mem::take(&mut *self.road.receiver("bank").log.lock().unwrap());
        let mut names: Vec<&str> = log.iter().map(|name| name.split('/').next().unwrap()).collect();
        names.sort_unstable();
        names.join(" ")
    }

    /// The newest amount of each payment at its receiver.
    fn amounts(&self) -> String {
        let newest = self.road.receiver("bank").newest.lock().unwrap();
        newest.values().map(|record| record["amount"].as_str().unwrap().to_owned()).collect::<Vec<_>>().join(" ")
    }

    async fn letters(&self) -> usize {
        let filter = Filter { limit: 100, ..Filter::default() };
        let letters = dead_letters::list(&self.road.store, &filter).await.unwrap();
        letters.iter().filter(|letter| matches!(letter.state.as_str(), "rejected" | "parked")).count()
    }

    /// After a run of the faulty script, fixes it and rereads the source. `is_complete` says whether all rows can still be read.
    async fn mend(&self, is_complete: bool) {
        assert_eq!(self.delivered(), "P000001 P000002 P000004");
        let before = self.road.books().await;
        assert_eq!((before.as_str(), self.letters().await), ("6 received, 3 delivered, 3 rejected", 3));
        self.program(MENDED);
        if is_complete {
            let report = self.look().await;
            assert_eq!((report.rows, report.changed, report.refused, report.missing), (6, 4, 0, 0), "{report:?}");
            assert_eq!(self.road.books().await, before, "a dry run changes nothing");
        }
        assert!(self.ask(Asked::default()).await.is_some());
        assert!(self.ask(Asked::default()).await.is_none(), "a reread is already pending");
        self.run().await;
        let changed = if is_complete { "P000003 P000004 P000005 P000006" } else { "P000005 P000006" };
        assert_eq!(self.delivered(), changed, "nobody gets what has not changed");
        if is_complete {
            assert_eq!(self.amounts(), "1.00 2.00 3.00 4.00 5.00 6.00");
            assert_eq!((self.road.books().await.as_str(), self.letters().await), ("7 received, 7 delivered", 0));
        }
        // A second reread has no effect.
        assert!(self.ask(Asked::default()).await.is_some());
        self.run().await;
        assert_eq!(self.delivered(), "");
        assert!(!self.road.books().await.contains("gap"), "{}", self.road.books().await);
    }
}

fn csv(rows: &[Said]) -> String {
    let lines = rows.iter().map(|Said(no, time, amount, kind)| format!("{no},{time},{amount},{kind}\n"));
    std::iter::once("NO,T,JE,KIND\n".to_owned()).chain(lines).collect()
}

const FILES: &str =
    "kind = \"file\"\nsettle = \"10ms\"\n[[object]]\nname = \"PAY\"\nfiles = \"*.csv\"\nformat = \"csv\"\nencoding = \"UTF-8\"";
