//! Push intake: waiting deliveries are published in one batch, and a failure affects only its own delivery.

use std::{
    fs,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use adapter::{
    ingest::{AdapterContext, BatchLimiter},
    intake::PushIntake,
    spec::AdapterSpec,
};
use bus::{Bus, Confirm, Message, Topology, embedded::EmbeddedBus};
use control::ControlView;
use db::Store;
use futures_util::{FutureExt, future::join_all};
use mapping::Row;
use serde_json::json;
use settings::keys::Keys;
use sources::{
    Batch,
    http_push::{Intake, IntakeError},
};
use tempfile::TempDir;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::{
    store::{Db, on_both},
    support::{eventually, intercept::intercepted},
};

on_both! {
    waiting_deliveries_are_published_together
    failing_delivery_does_not_fail_its_batch
    abandoned_requests_are_dropped
}

const ADAPTER: &str = "[system]\nslug = \"bell\"\nname = \"x\"\nowner = \"y\"\n[source]\nkind = \"http_push\"\n\
    secret = \"a-secret-of-the-sender\"\n[[object]]\nname = \"CALL\"\nprogram = \"call.vrl\"\nkey = [\"NO\"]\ndatasets = [\"a\"]\n";
const PROGRAM: &str = r#"
. = [{ "dataset": "a", "op": "upsert", "key": .NO, "division": division!("220105"), "occurred_at": cn_time!("20170713"), "record": { "no": .NO } }]
"#;
/// The number of a delivery at which the bus panics.
const POISON: usize = 13;

/// A slow bus that counts its round trips.
async fn slow_publish(trips: Arc<AtomicUsize>, bus: Arc<dyn Bus>, batch: Vec<Message>) -> Vec<Confirm> {
    trips.fetch_add(1, Ordering::SeqCst);
    tokio::time::sleep(Duration::from_millis(300)).await;
    let poison = format!("\"no\":\"N{POISON}\"");
    assert!(!batch.iter().any(|message| String::from_utf8_lossy(&message.body).contains(&poison)), "poison");
    bus.publish(batch).await
}

struct Fixture {
    trips: Arc<AtomicUsize>,
    store: Store,
    intake: PushIntake,
    tasks: JoinSet<()>,
    _dir: TempDir,
    _db: Db,
}

impl Fixture {
    async fn new(db: Db) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let adapter = dir.path().join("bell");
        fs::create_dir_all(&adapter).unwrap();
        fs::write(adapter.join("adapter.toml"), ADAPTER).unwrap();
        fs::write(adapter.join("call.vrl"), PROGRAM).unwrap();
        let bus = EmbeddedBus::open(&dir.path().join("bus")).unwrap();
        bus.declare(&Topology { partitions: 1, subscriptions: Vec::new() }).await.unwrap();
        let (store, spec) = (db.open().await, Arc::new(AdapterSpec::load(&adapter).unwrap()));
        let trips = Arc::new(AtomicUsize::new(0));
        let counted = Arc::clone(&trips);
        let shared = AdapterContext {
            bus: intercepted(bus, move |bus, batch| slow_publish(Arc::clone(&counted), bus, batch)),
            store: store.high_priority(),
            keys: Keys::dry_run(),
            cancel: CancellationToken::new(),
            control: ControlView::default(),
            limiter: BatchLimiter::default(),
        };
        let mut tasks = JoinSet::new();
        let intake = PushIntake::start(&[spec], &shared, &mut tasks).await.unwrap();
        Self { trips, store, intake, tasks, _dir: dir, _db: db }
    }

    /// Pushes `count` deliveries concurrently and returns the numbers of those that were not accepted.
    async fn push(&self, count: usize) -> Vec<usize> {
        let system = "bell".into();
        let delivery = async |number: usize| match self.intake.accept(&system, delivery(number)).await {
            Ok(accepted) => {
                assert_eq!(accepted.rows, 1);
                None
            }
            Err(IntakeError::Unavailable(_)) => Some(number),
            Err(refused) => panic!("{refused}"),
        };
        join_all((0..count).map(delivery)).await.into_iter().flatten().collect()
    }

    async fn counted(&self) -> i64 {
        self.store.read("SELECT CAST(SUM(records) AS BIGINT) FROM handed_over", &[]).await.unwrap()[0].int(0)
    }
}

fn delivery(number: usize) -> Batch {
    let row = Row {
        object: "CALL".into(),
        origin: format!("push/{number}#1"),
        file: "/in/CALL".into(),
        number: 0,
        data: json!({ "NO": format!("N{number}") }).into(),
        meta: json!({}).into(),
    };
    Batch { rows: vec![row], ..Batch::default() }
}

async fn waiting_deliveries_are_published_together(db: Db) {
    let mut fixture = Fixture::new(db).await;
    assert!(fixture.push(POISON).await.is_empty());
    assert_eq!(fixture.counted().await, 13);
    assert!(fixture.trips.load(Ordering::SeqCst) <= 3, "each delivery went alone");
    // A retry after a lost response is counted once.
    assert!(fixture.push(POISON).await.is_empty());
    assert_eq!(fixture.counted().await, 13);
    drop(fixture.intake);
    assert!(fixture.tasks.join_next().await.unwrap().is_ok(), "the task outlives the intake");
}

async fn failing_delivery_does_not_fail_its_batch(db: Db) {
    let fixture = Fixture::new(db).await;
    assert_eq!(fixture.push(20).await, [POISON]);
    assert_eq!(fixture.counted().await, 19);
}

/// Otherwise each retry during an outage would stay in memory.
async fn abandoned_requests_are_dropped(db: Db) {
    let (fixture, system) = (Fixture::new(db).await, "bell".into());
    let impatient = async {
        eventually(Duration::from_secs(20), "the first is on its way", async || fixture.trips.load(Ordering::SeqCst) == 1).await;
        for number in 1..10 {
            assert!(fixture.intake.accept(&system, delivery(number)).now_or_never().is_none());
        }
        fixture.intake.accept(&system, delivery(10)).await
    };
    let (first, last) = tokio::join!(fixture.intake.accept(&system, delivery(0)), impatient);
    assert!(first.is_ok() && last.is_ok());
    assert_eq!(fixture.counted().await, 2);
}
