//! The lake target on real tables in a folder: exactly-once writes, types, schema evolution, maintenance and other readers.

#![allow(clippy::unwrap_used, reason = "helpers of tests")]

use std::{
    collections::HashMap,
    path::{Path, PathBuf},
    process::{Command, Stdio},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use db::Store;
use lake::{
    LakeOptions, LakeSchema, LakeTarget,
    step::{StepHook, WriteStep},
};
use model::{
    clock,
    event::{Delivery, DeliveryId, Event, Outcome, Target},
};
use serde_json::{Value, json};
use tokio::sync::OnceCell;

use crate::support::postgres::Postgres;

mod maintenance;
mod mount;
mod objects;
mod other_engines;
mod readers;
mod shares;

/// A database in a temporary folder, and a lake in the same folder or in an object store.
struct LakeFixture {
    folder: tempfile::TempDir,
    /// The URL and credentials of an object store.
    object_store: Option<(String, HashMap<String, String>)>,
    /// A PostgreSQL database to use instead of SQLite, created on first use.
    postgres: Option<OnceCell<String>>,
}

impl LakeFixture {
    fn new() -> Self {
        Self { folder: tempfile::tempdir().unwrap(), object_store: None, postgres: None }
    }

    fn on_postgres() -> Self {
        Self { postgres: Some(OnceCell::new()), ..Self::new() }
    }

    fn root(&self) -> PathBuf {
        self.folder.path().join("lake")
    }

    fn allow_new_lake(&self) {
        std::fs::create_dir_all(self.root()).unwrap();
        std::fs::write(self.root().join(".civilhub"), "").unwrap();
    }

    async fn store(&self) -> Store {
        let url = match &self.postgres {
            Some(url) => url.get_or_init(Postgres::for_store).await.clone(),
            None => sqlite(self.folder.path()),
        };
        open_store(&url).await
    }

    async fn open(&self, options: LakeOptions) -> LakeTarget {
        let (address, storage) = self.location();
        LakeTarget::open(&address, self.store().await, &schemas(), LakeOptions { storage, ..options }).await.unwrap()
    }

    async fn counts(&self) -> HashMap<String, u64> {
        let (address, storage) = self.location();
        lake::counts(&address, &storage).await.unwrap().into_iter().collect()
    }

    fn location(&self) -> (String, HashMap<String, String>) {
        self.object_store.clone().unwrap_or_else(|| (self.root().display().to_string(), HashMap::new()))
    }

    fn parquet_files(&self, dataset: &str) -> usize {
        let days = std::fs::read_dir(self.root().join(dataset)).unwrap().flatten();
        let days = days.filter(|entry| entry.file_name().to_string_lossy().starts_with("ingest_date="));
        days.map(|day| std::fs::read_dir(day.path()).unwrap().count()).sum()
    }
}

fn sqlite(folder: &Path) -> String {
    format!("sqlite://{}/hub.db", folder.display())
}

async fn open_store(url: &str) -> Store {
    let store = Store::open(url).await.unwrap();
    store.migrate().await.unwrap();
    store
}

fn schemas() -> Vec<LakeSchema> {
    let person = json!({ "type": "object", "properties": {
        "name": { "type": "string" }, "birth_date": { "type": "string", "format": "date" }, "alive": { "type": "boolean" },
    } });
    let payment = json!({ "type": "object", "properties": {
        "amount": { "type": "string", "pattern": r"^-?\d{1,10}\.\d{2}$" }, "months": { "type": "integer" },
        "paid_at": { "type": "string", "format": "date-time" }, "members": { "type": "array" },
    } });
    vec![LakeSchema::new("person", person), LakeSchema::new("assistance-payment", payment)]
}

fn delivery(dataset: &str, id: &str, record: Value) -> Delivery {
    let event: Event = serde_json::from_value(json!({
        "specversion": "1.0", "id": format!("event-{id}"), "source": "/systems/urban-dibao", "type": format!("{dataset}.upsert"),
        "subject": format!("key-{id}"), "time": "2017-07-03T09:00:00+08:00", "dataschema": format!("{dataset}/v1"),
        "datacontenttype": "application/json", "division": "220171000000", "sequence": 1, "partitionkey": "p",
        "contenthash": "h", "occurrence": "o", "bookdate": "2017-07-03",
        "data": { "record": record, "quality": [{ "rule": "trimmed", "level": "fix", "field": "name" }] },
    }))
    .unwrap();
    Delivery::new(DeliveryId::from(id), event)
}

fn person(id: &str) -> Delivery {
    delivery("person", id, json!({ "name": format!("阿依古丽·{id}"), "birth_date": "1970-01-01", "alive": true }))
}

fn people(range: std::ops::Range<usize>) -> Vec<Delivery> {
    range.map(|number| person(&format!("d{number}"))).collect()
}

fn delivered(outcomes: &[Outcome]) -> usize {
    outcomes.iter().filter(|outcome| matches!(outcome, Outcome::Delivered { .. })).count()
}

/// Stops permanently after the given step, like a killed process.
struct StopAfter(WriteStep, AtomicBool);

impl StopAfter {
    fn new(step: WriteStep) -> Arc<Self> {
        Arc::new(Self(step, AtomicBool::new(false)))
    }
}

impl StepHook for StopAfter {
    fn goes_on(&self, after: WriteStep) -> bool {
        !self.1.load(Ordering::SeqCst)
            && (after != self.0 || {
                self.1.store(true, Ordering::SeqCst);
                false
            })
    }
}

#[tokio::test]
async fn one_row_per_delivery_after_a_crash_at_any_step() {
    crash_after_each_step(LakeFixture::new).await;
}

async fn crash_after_each_step(make: impl Fn() -> LakeFixture) {
    for step in WriteStep::ALL {
        let bench = make();
        let batch = people(0..20);
        let dying = bench.open(LakeOptions { step_hook: StopAfter::new(step), ..LakeOptions::default() }).await;
        let outcomes = dying.deliver(&batch).await;
        assert!(
            outcomes.iter().all(|outcome| matches!(outcome, Outcome::Unavailable { fault, .. } if fault.code == lake::STOPPED))
        );
        drop(dying);
        let next = bench.open(LakeOptions::default()).await;
        let expected = if matches!(step, WriteStep::Committed | WriteStep::Marked) { 20 } else { 0 };
        assert_eq!(bench.counts().await["person"], expected, "after {step:?}, before the second try");
        assert_eq!(delivered(&next.deliver(&batch).await), 20, "after {step:?}");
        assert_eq!(delivered(&next.deliver(&people(10..30)).await), 20, "after {step:?}");
        assert_eq!(bench.counts().await["person"], 30, "after {step:?}");
    }
}

#[tokio::test]
async fn another_writer_resolves_the_batch_of_a_crashed_one() {
    for step in WriteStep::ALL {
        let bench = LakeFixture::new();
        let options = |writer: &str| LakeOptions { writer: writer.to_owned(), ..LakeOptions::default() };
        let other = bench.open(options("b")).await;
        let dying = bench.open(LakeOptions { step_hook: StopAfter::new(step), ..options("a") }).await;
        dying.deliver(&people(0..5)).await;
        assert_eq!(delivered(&other.deliver(&people(0..8)).await), 8, "after {step:?}");
        // The first writer restarts under the same name.
        let again = bench.open(options("a")).await;
        assert_eq!(delivered(&again.deliver(&people(3..10)).await), 7, "after {step:?}");
        assert_eq!(bench.counts().await["person"], 10, "after {step:?}");
    }
}

/// Lets another target act between two steps of this one.
struct Interloper(WriteStep, tokio::sync::mpsc::UnboundedSender<std::sync::mpsc::Sender<()>>);

impl StepHook for Interloper {
    fn goes_on(&self, after: WriteStep) -> bool {
        if after == self.0 {
            let (done, wait) = std::sync::mpsc::channel();
            if self.1.send(done).is_ok() {
                // The runtime must know that this thread waits, or a task queued behind it never runs.
                let _ = tokio::task::block_in_place(|| wait.recv());
            }
        }
        true
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn fenced_writer_that_is_still_alive_does_not_write_twice() {
    for step in [WriteStep::Claimed, WriteStep::FileWritten, WriteStep::Committed] {
        let bench = LakeFixture::new();
        let (sender, mut paused) = tokio::sync::mpsc::unbounded_channel();
        let slow = LakeOptions { writer: "a".into(), step_hook: Arc::new(Interloper(step, sender)), ..LakeOptions::default() };
        let fast = bench.open(LakeOptions { writer: "b".into(), checkpoint_every: 1, ..LakeOptions::default() }).await;
        // A cleaned log without `_last_checkpoint` is reloaded for each batch. That reload must not bypass the fence.
        for number in 5..7 {
            fast.deliver(&people(number..number + 1)).await;
        }
        fast.maintain().await.unwrap();
        for name in ["00000000000000000000.json", "00000000000000000001.json", "_last_checkpoint"] {
            std::fs::remove_file(bench.root().join("person/_delta_log").join(name)).unwrap();
        }
        let slow = Arc::new(bench.open(slow).await);
        let first = tokio::spawn({
            let slow = Arc::clone(&slow);
            async move { slow.deliver(&people(0..5)).await }
        });
        let done = paused.recv().await.unwrap();
        if step == WriteStep::FileWritten {
            // New columns make the commit retry on the latest version. The retry must not bypass the fence either.
            let wider = [LakeSchema::new("person", json!({ "properties": { "remark": { "type": "string" } } }))];
            LakeTarget::open(&bench.location().0, bench.store().await, &wider, LakeOptions::default()).await.unwrap();
        }
        assert_eq!(delivered(&fast.deliver(&people(0..5)).await), 5);
        drop(paused);
        done.send(()).unwrap();
        first.await.unwrap();
        assert_eq!(delivered(&slow.deliver(&people(0..5)).await), 5, "after {step:?}");
        assert_eq!(bench.counts().await["person"], 7, "after {step:?}");
    }
}

#[tokio::test]
async fn duplicates_are_recognised_and_get_the_first_receipt() {
    let bench = LakeFixture::new();
    let target = bench.open(LakeOptions::default()).await;
    let first = target.deliver(&people(0..3)).await;
    let mut mixed = people(2..5);
    mixed.push(person("d4"));
    let second = target.deliver(&mixed).await;
    assert_eq!(second[0], first[2]);
    assert_eq!(second[2], second[3]);
    assert_eq!(first[0], Outcome::Delivered { receipt: "delta:civilhub-hub/person@1".into() });
    assert_eq!(second[1], Outcome::Delivered { receipt: "delta:civilhub-hub/person@2".into() });
    assert_eq!(bench.counts().await["person"], 5);
}

#[tokio::test]
async fn bad_record_does_not_fail_its_batch() {
    let bench = LakeFixture::new();
    let target = bench.open(LakeOptions::default()).await;
    let batch = [
        person("good"),
        delivery("person", "bad", json!({ "birth_date": "2017-02-30" })),
        delivery("unknown-set", "lost", json!({})),
        delivery("assistance-payment", "paid", json!({ "amount": "480.00" })),
    ];
    let outcomes = target.deliver(&batch).await;
    assert_eq!(delivered(&outcomes), 2);
    let Outcome::Refused(fault) = &outcomes[1] else { panic!("{:?}", outcomes[1]) };
    assert_eq!((fault.code, fault.place.pointer.as_deref()), (lake::TYPE_MISMATCH, Some("/data/record/birth_date")));
    let Outcome::Refused(fault) = &outcomes[2] else { panic!("{:?}", outcomes[2]) };
    assert_eq!(fault.code, lake::UNKNOWN_DATASET);
    assert_eq!(bench.counts().await, HashMap::from([("person".into(), 1), ("assistance-payment".into(), 1)]));
    let only_bad = target.deliver(&batch[1..2]).await;
    std::assert_matches!(only_bad[0], Outcome::Refused(_), "a refused delivery was not claimed");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_writers_share_a_table() {
    concurrent_writers(LakeFixture::new()).await;
}

/// Unlike SQLite, PostgreSQL lets two writers claim a delivery concurrently.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_row_per_delivery_on_postgresql_too() {
    crash_after_each_step(LakeFixture::on_postgres).await;
    concurrent_writers(LakeFixture::on_postgres()).await;
}

async fn concurrent_writers(bench: LakeFixture) {
    let mut tasks = Vec::new();
    for writer in ["a", "b", "a"] {
        let target = bench.open(LakeOptions { writer: writer.to_owned(), ..LakeOptions::default() }).await;
        tasks.push(tokio::spawn(async move {
            for round in 0..8 {
                // The batches of the writers overlap by half, and a failed one is sent again.
                let batch = people(round * 10..round * 10 + 20);
                for _ in 0..50 {
                    if delivered(&target.deliver(&batch).await) == batch.len() {
                        break;
                    }
                    tokio::time::sleep(Duration::from_millis(20)).await;
                }
            }
        }));
    }
    for task in tasks {
        task.await.unwrap();
    }
    assert_eq!(bench.counts().await["person"], 90);
}

#[tokio::test]
async fn compaction_keeps_every_row() {
    files_are_merged(LakeFixture::new()).await;
}

async fn files_are_merged(bench: LakeFixture) {
    let target = bench.open(LakeOptions { small_files: 4, checkpoint_every: 10, ..LakeOptions::default() }).await;
    for round in 0..12 {
        target.deliver(&people(round * 5..round * 5 + 5)).await;
    }
    let maintenance = target.maintain().await.unwrap();
    let merged = &maintenance.compacted[0];
    assert_eq!((merged.dataset.as_str(), merged.files, merged.rows), ("person", 12, 60));
    assert_eq!(merged.ingest_date, clock::iso_date(clock::today()));
    assert_eq!(maintenance.checkpoints, ["person"]);
    assert_eq!(bench.counts().await["person"], 60);
    assert_eq!(target.maintain().await.unwrap().compacted, [], "one file is not too many");
    // After compaction, deliveries continue, duplicates are still detected, and a restart reads the checkpoint.
    assert_eq!(delivered(&target.deliver(&people(55..65)).await), 10);
    assert_eq!(bench.counts().await["person"], 65);
    let again = bench.open(LakeOptions::default()).await;
    assert_eq!(delivered(&again.deliver(&people(0..66)).await), 66);
    assert_eq!(bench.counts().await["person"], 66);
    assert_eq!(again.compact("person", &merged.ingest_date, 1).await.unwrap(), None, "nothing fits into one byte");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_compaction_and_delivery_keep_every_row() {
    let bench = LakeFixture::new();
    let open = |writer: &str| LakeOptions { writer: writer.to_owned(), small_files: 2, ..LakeOptions::default() };
    let first = Arc::new(bench.open(open("a")).await);
    let second = Arc::new(bench.open(open("b")).await);
    first.deliver(&people(0..10)).await;
    second.deliver(&people(10..20)).await;
    let day = clock::iso_date(clock::today());
    let merging = [Arc::clone(&first), Arc::clone(&second)].map(|target| {
        let day = day.clone();
        tokio::spawn(async move {
            for _ in 0..6 {
                // The slower of two compactions fails, which is harmless.
                let _ = target.compact("person", &day, 1 << 20).await;
            }
        })
    });
    for round in 2..12 {
        assert_eq!(delivered(&first.deliver(&people(round * 10..round * 10 + 10)).await), 10);
    }
    for task in merging {
        task.await.unwrap();
    }
    assert_eq!(bench.counts().await["person"], 120);
}

#[tokio::test]
async fn unreferenced_files_are_removed() {
    let bench = LakeFixture::new();
    let options = || LakeOptions { file_retention: Duration::ZERO, sweep_every: Duration::ZERO, ..LakeOptions::default() };
    let dying = bench.open(LakeOptions { step_hook: StopAfter::new(WriteStep::FileWritten), ..options() }).await;
    dying.deliver(&people(0..5)).await;
    assert_eq!(bench.parquet_files("person"), 1, "the file of the batch that was not committed");
    let next = bench.open(options()).await;
    next.deliver(&people(0..5)).await;
    tokio::time::sleep(Duration::from_millis(1_100)).await;
    assert_eq!(next.maintain().await.unwrap().removed, 1);
    assert_eq!((bench.parquet_files("person"), bench.counts().await["person"]), (1, 5));
    assert_eq!(delivered(&next.deliver(&people(5..6)).await), 1);
}

#[tokio::test]
async fn a_table_grows_new_columns_and_refuses_new_types() {
    let bench = LakeFixture::new();
    bench.open(LakeOptions::default()).await.deliver(&people(0..3)).await;
    let open = |schema: Value| {
        let root = bench.root();
        let store = bench.store();
        async move {
            let schemas = [LakeSchema::new("person", schema)];
            LakeTarget::open(root.to_str().unwrap(), store.await, &schemas, LakeOptions::default()).await
        }
    };
    let wider = json!({ "properties": { "name": { "type": "string" }, "income": { "type": "string", "pattern": r"^-?\d{1,10}\.\d{2}$" } } });
    let target = open(wider).await.unwrap();
    assert_eq!(delivered(&target.deliver(&[delivery("person", "w1", json!({ "income": "12.34" }))]).await), 1);
    // A narrower program leaves the columns it does not know null, and merging keeps them.
    let older = bench.open(LakeOptions { small_files: 1, ..LakeOptions::default() }).await;
    assert_eq!(delivered(&older.deliver(&people(3..4)).await), 1);
    for rows in [2, 5] {
        assert_eq!(older.maintain().await.unwrap().compacted[0].rows, rows);
    }
    assert_eq!(bench.counts().await["person"], 5);

    let changed = json!({ "properties": { "name": { "type": "integer" }, "alive": { "type": "string" }, "birth_date": {} } });
    let Err(lake::Error::Faults(faults)) = open(changed).await else { panic!("a change of type was accepted") };
    let columns: Vec<_> = faults.0.iter().map(|fault| (fault.code, fault.place.column.as_deref().unwrap())).collect();
    assert_eq!(columns, ["alive", "birth_date", "name"].map(|name| (lake::INCOMPATIBLE, name)));
}

#[tokio::test]
async fn rejects_an_unusable_lake_url() {
    let bench = LakeFixture::new();
    for root in ["nowhere://bucket/lake", "/proc/nothing/lake", "s3 ://x"] {
        let opened = LakeTarget::open(root, bench.store().await, &schemas(), LakeOptions::default()).await;
        assert_eq!(opened.err().unwrap().fault().code, lake::LOCATION, "{root}");
    }
}

#[tokio::test]
async fn a_lake_that_fails_is_unavailable_and_loses_nothing() {
    let bench = LakeFixture::new();
    let target = bench.open(LakeOptions::default()).await;
    let table = bench.root().join("person");
    let moved = bench.root().join("aside");
    target.deliver(&people(0..2)).await;
    std::fs::rename(&table, &moved).unwrap();
    std::fs::write(&table, "in the way").unwrap();
    let outcomes = target.deliver(&people(0..4)).await;
    assert_eq!(delivered(&outcomes), 0);
    assert!(
        outcomes.iter().all(|outcome| matches!(outcome, Outcome::Unavailable { fault, .. } if fault.code == lake::UNREACHABLE))
    );
    std::fs::remove_file(&table).unwrap();
    std::fs::rename(&moved, &table).unwrap();
    assert_eq!(delivered(&target.deliver(&people(0..4)).await), 4);
    assert_eq!(bench.counts().await["person"], 4);
}

/// The environment variable that gives the child of [`sigkill_at_any_point_keeps_batches_atomic`] its folder. Unset in a normal
/// run.
const CHILD: &str = "CIVILHUB_LAKE_CHILD";

#[tokio::test]
async fn child_of_the_kill_test() {
    let Ok(folder) = std::env::var(CHILD) else { return };
    let folder = PathBuf::from(folder);
    let root = folder.join("lake");
    let store = open_store(&sqlite(&folder)).await;
    let target = LakeTarget::open(root.to_str().unwrap(), store, &schemas(), LakeOptions::default()).await.unwrap();
    for round in 0.. {
        let batch = people(round * 7..round * 7 + 7);
        if delivered(&target.deliver(&batch).await) != batch.len() {
            break;
        }
        // Report readiness only now, because on a busy machine the first batch may outlast the kill delay.
        if round == 0 {
            println!("ready");
        }
    }
}

#[tokio::test]
async fn sigkill_at_any_point_keeps_batches_atomic() {
    let bench = LakeFixture::new();
    for pause in [3_u64, 11, 17, 29, 41, 53] {
        let mut child = Command::new(std::env::current_exe().unwrap());
        child.args(["child_of_the_kill_test", "--nocapture"]).env(CHILD, bench.folder.path());
        let mut child = child.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
        let mut lines = std::io::BufRead::lines(std::io::BufReader::new(child.stdout.take().unwrap()));
        assert!(lines.any(|line| line.unwrap().contains("ready")));
        std::thread::sleep(Duration::from_millis(100 + pause));
        child.kill().unwrap();
        child.wait().unwrap();
    }
    let target = bench.open(LakeOptions::default()).await;
    let written = bench.counts().await["person"];
    let rows = usize::try_from(written).unwrap();
    assert!(rows > 0, "the child wrote nothing before it was killed");
    assert_eq!(rows % 7, 0, "a batch is in the table whole or not at all");
    // Deliver everything again. Existing rows are recognised and missing ones are written.
    let mut all = Vec::new();
    for round in 0..rows / 7 + 2 {
        all.extend(people(round * 7..round * 7 + 7));
    }
    assert_eq!(delivered(&target.deliver(&all).await), all.len());
    assert_eq!(bench.counts().await["person"], all.len() as u64);
}
