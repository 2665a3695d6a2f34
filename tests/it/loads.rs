//! Full loads: missing keys are deleted only if the file is complete and few keys are missing.

mod bad_rows;
mod damaged_keys;
mod paused_uploads;
mod shared_files;
mod struck_out;

use std::{
    collections::BTreeSet,
    fs,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use adapter::{
    ingest::{AdapterContext, BatchLimiter},
    run::Poller,
    spec::AdapterSpec,
};
use bus::{Bus, Queue, Topology, embedded::EmbeddedBus};
use control::ControlView;
use db::Store;
use dead_letters::Filter;
use ledger::{actor::Actor, books};
use serde_json::Value;
use settings::keys::Keys;
use sources::{
    ObjectOptions, SourceContext,
    load::{LOAD_HELD, held_loads},
};
use tempfile::TempDir;
use tokio_util::sync::CancellationToken;

use crate::{
    store::{Db, on_both},
    support::eventually,
};

on_both! {
    full_load_deletes_missing_keys_but_not_newer_ones
    backlog_is_read_in_date_order
    later_object_waits_when_an_earlier_one_hits_a_local_failure
    late_file_does_not_undo_a_later_one
    misleading_date_in_a_file_name_deletes_nothing
    large_drop_is_held_until_released_or_dropped
    incomplete_file_deletes_nothing
    repeated_deletions_have_the_same_ids
    backpressure_slows_a_load_but_not_a_small_file
    large_load_is_deleted_in_batches
    parent_reread_for_its_child_is_counted_once
}

const ADAPTER: &str = "[system]\nslug = \"card\"\nname = \"x\"\nowner = \"y\"\n[source]\nkind = \"file\"\nsettle = \"10ms\"\n\
    [[object]]\nname = \"FULL\"\nprogram = \"card.vrl\"\nfiles = \"full*.csv\"\nformat = \"csv\"\nencoding = \"UTF-8\"\n\
    key = [\"NO\"]\ndatasets = [\"a\", \"b\"]\nload = \"full\"\nkeys = \"CARD\"\nmax_drop = 0.25\n\
    [[object]]\nname = \"DELTA\"\nprogram = \"card.vrl\"\nfiles = \"delta*.csv\"\nformat = \"csv\"\nencoding = \"UTF-8\"\n\
    key = [\"NO\"]\ndatasets = [\"a\", \"b\"]\nload = \"delta\"\nkeys = \"CARD\"\n";

/// Two records for each card; the day is in the name of the file.
const PROGRAM: &str = r#"
found = parse_regex!(to_string!(%file), r'(?P<day>20[0-9]{6})')
day = cn_time!(found.day)
amount = yuan!(.JE)
op = if .OP == "D" { "delete" } else { "upsert" }
division = division!("220105")
record = { "card_no": .NO, "amount": amount, "ref": "card:" + to_string!(.NO) }
. = [
  { "dataset": "a", "op": op, "key": .NO, "division": division, "occurred_at": day, "record": record },
  { "dataset": "b", "op": op, "key": .NO, "division": division, "occurred_at": day, "record": record }
]
"#;

struct Cards {
    store: Store,
    bus: Arc<EmbeddedBus>,
    spec: Arc<AdapterSpec>,
    dir: TempDir,
    _db: Db,
}

impl Cards {
    async fn new(db: Db) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let adapter = dir.path().join("card");
        fs::create_dir_all(&adapter).unwrap();
        fs::write(adapter.join("adapter.toml"), ADAPTER).unwrap();
        fs::write(adapter.join("card.vrl"), PROGRAM).unwrap();
        let bus = EmbeddedBus::open(&dir.path().join("bus")).unwrap();
        bus.declare(&Topology { partitions: 1, subscriptions: Vec::new() }).await.unwrap();
        let spec = Arc::new(AdapterSpec::load(&adapter).unwrap());
        Self { store: db.open().await, bus, spec, dir, _db: db }
    }

    fn inbox(&self) -> std::path::PathBuf {
        self.dir.path().join("inbox")
    }

    fn put(&self, name: &str, rows: impl IntoIterator<Item = String>) {
        let folder = self.inbox().join("card");
        fs::create_dir_all(&folder).unwrap();
        let text: String = std::iter::once("NO,JE,OP".to_owned()).chain(rows).map(|row| row + "\n").collect();
        fs::write(folder.join(name), text).unwrap();
    }

    /// Polls until all files are read and the adapter is idle.
    async fn read(&self) {
        self.read_until(async |is_idle| is_idle).await;
    }

    async fn read_until(&self, is_over: impl AsyncFn(bool) -> bool) {
        let context = SourceContext { store: self.store.clone(), inbox: self.inbox(), env: Default::default() };
        let objects: Vec<ObjectOptions> = self.spec.objects.iter().map(ObjectOptions::from).collect();
        let objects = sources::open(&self.spec.slug, &self.spec.source, &objects, &context).unwrap();
        self.poll(objects, is_over).await;
    }

    async fn poll(&self, objects: Vec<(String, Box<dyn sources::Source>)>, is_over: impl AsyncFn(bool) -> bool) {
        let (cancel, idle) = (CancellationToken::new(), Arc::new(AtomicBool::new(false)));
        let bus: Arc<dyn Bus> = Arc::<EmbeddedBus>::clone(&self.bus);
        let shared = AdapterContext {
            bus,
            store: self.store.clone(),
            keys: Keys::dry_run(),
            cancel: cancel.clone(),
            control: ControlView::default(),
            limiter: BatchLimiter::default(),
        };
        let every = Duration::from_secs(3600);
        let poller =
            Poller { objects, spec: Arc::clone(&self.spec), shared, interval: every, idle: Arc::clone(&idle), rereader: None };
        let running = tokio::spawn(poller.run());
        eventually(Duration::from_secs(60), "the files are read", async || is_over(idle.load(Ordering::Acquire)).await).await;
        cancel.cancel();
        running.await.unwrap();
    }

    async fn events(&self) -> Vec<Value> {
        let messages = self.bus.peek(&Queue::Records(0), 100_000).await.unwrap();
        messages.iter().map(|message| serde_json::from_slice(&message.body).unwrap()).collect()
    }

    /// Keys of dataset `a` that were deleted.
    async fn deleted(&self) -> BTreeSet<String> {
        let events = self.events().await;
        let gone = events.iter().filter(|event| event["type"] == "a.delete");
        gone.map(|event| event["subject"].as_str().unwrap().to_owned()).collect()
    }

    async fn loads(&self, state: &str) -> Vec<held_loads::Summary> {
        held_loads::list(&self.store, Some(state), 100).await.unwrap()
    }

    async fn sql(&self, sql: &str) {
        self.store.write(sql, &[]).await.unwrap();
    }
}

fn cards(numbers: impl IntoIterator<Item = u32>) -> Vec<String> {
    numbers.into_iter().map(|number| format!("C{number:05},100,")).collect()
}

fn names<const N: usize>(names: [&str; N]) -> BTreeSet<String> {
    names.map(str::to_owned).into_iter().collect()
}

async fn full_load_deletes_missing_keys_but_not_newer_ones(db: Db) {
    let system = Cards::new(db).await;
    system.put("full20170601.csv", cards(0..20));
    // One is added, one deleted by a delta.
    system.put("delta20170602.csv", ["C00100,100,A".to_owned(), "C00003,100,D".to_owned()]);
    system.read().await;
    assert_eq!(system.deleted().await, names(["C00003"]));
    // This delta is dated after the full file that arrives next, so its card stays although the file lacks it.
    system.put("delta20170702.csv", ["C00200,100,A".to_owned()]);
    system.read().await;
    // A card with an invalid amount still counts as present. Two cards are missing, and so is the first delta's card.
    let mut rows = cards((0..20).filter(|number| ![3, 4, 5].contains(number)));
    rows[0] = "C00000,much,".to_owned();
    system.put("full20170701.csv", rows.clone());
    system.read().await;
    assert_eq!(system.deleted().await, names(["C00003", "C00004", "C00005", "C00100"]));
    let load = &system.loads("done").await[0];
    // Two records for each card.
    assert_eq!((load.known, load.vanished, load.deleted), (42, 6, 6));
    let events = system.events().await;
    let gone = events.iter().find(|event| event["type"] == "b.delete" && event["subject"] == "C00004").unwrap();
    assert_eq!((&gone["division"], &gone["time"]), (&"220105000000".into(), &"2017-07-01T00:00:00+08:00".into()));
    assert_eq!(gone["data"]["record"], serde_json::json!({ "card_no": "C00004", "ref": "card:C00004" }));
    let written = events.iter().find(|event| event["type"] == "b.upsert" && event["subject"] == "C00004").unwrap();
    assert_eq!(gone["partitionkey"], written["partitionkey"], "a deletion has the same partition key as the record it deletes");
    let received: i64 = books::books(&system.store, None, 0).await.unwrap().iter().map(|line| line.received).sum();
    assert_eq!(received, i64::try_from(events.len()).unwrap() + 1, "reconciliation counts the deletions and the rejected row");
    // Read again, nothing more comes.
    system.read().await;
    assert_eq!(system.events().await.len(), events.len());
    // An earlier file's bytes under a new date are read. A second submission or a copy is a duplicate.
    for name in ["delta20170703.csv", "delta20170703.csv", "delta20170703 (1).csv", "delta_copy.csv"] {
        system.put(name, ["C00100,100,A".to_owned(), "C00003,100,D".to_owned()]);
        system.read().await;
        assert_eq!(system.events().await.len(), events.len() + 4);
    }
    // The last full file under a new date is a duplicate, so it deletes no later delta's cards. After a different full file it
    // is read again.
    for (name, rows, more) in [("0801", &rows, 0), ("0901", &cards(0..20), 44), ("0801", &rows, 0), ("1001", &rows, 38)] {
        let before = system.events().await.len();
        system.put(&format!("full2017{name}.csv"), rows.clone());
        system.read().await;
        assert_eq!(system.events().await.len() - before, more, "{name}");
    }
}

/// Full and delta files are read in date order, whether they belong to two objects or one. On the same day the full file comes
/// first.
async fn backlog_is_read_in_date_order(db: Db) {
    let mut system = Cards::new(db).await;
    let (first, _) = ADAPTER.split_once("[[object]]\nname = \"DELTA\"").unwrap();
    let one = first.replace("full*.csv", "*.csv").replace("load = \"full\"", "full = \"full*\"").replace("CARD", "ONE");
    let three = format!(
        "{ADAPTER}[[object]]\nname = \"BACK\"\nprogram = \"card.vrl\"\nfiles = \"back*.csv\"\nformat = \"csv\"\n\
         encoding = \"UTF-8\"\nkey = [\"NO\"]\ndatasets = [\"a\", \"b\"]\n"
    );
    system.put("back20170802.csv", cards([9]));
    for (text, year) in [(three, 2017), (one, 2018)] {
        let adapter = system.dir.path().join("card");
        fs::write(adapter.join("adapter.toml"), text).unwrap();
        system.spec = Arc::new(AdapterSpec::load(&adapter).unwrap());
        let before = system.events().await.len();
        system.put(&format!("full{year}0701.csv"), cards(0..3));
        system.put(&format!("delta{year}0715.csv"), cards([7]));
        system.put(&format!("full{year}0801.csv"), cards(0..4));
        system.put(&format!("delta{year}0801.csv"), ["C00001,100,D".to_owned()]);
        system.read().await;
        let events = system.events().await;
        let operations = |card: &str| -> Vec<String> {
            let of_card = events[before..].iter().filter(|event| event["subject"] == card);
            of_card.filter_map(|event| event["type"].as_str()?.strip_prefix("a.").map(str::to_owned)).collect()
        };
        assert_eq!(operations("C00007"), ["upsert", "delete"], "{year}");
        assert_eq!(operations("C00001"), ["upsert", "upsert", "delete"], "{year}");
        assert_eq!(events.last().unwrap()["subject"] == "C00009", year == 2017, "a later object waits for both");
    }
}

/// A late delta must not add a key that a later full file lacks. A late full file must not supersede a later one that is held.
async fn late_file_does_not_undo_a_later_one(db: Db) {
    let system = Cards::new(db).await;
    let read = async |name: &str, rows: Vec<String>| {
        system.put(name, rows);
        system.read().await;
        system.loads("held").await
    };
    read("full20170601.csv", cards(0..20)).await;
    read("full20170701.csv", cards(1..20)).await;
    read("delta20170702.csv", cards([200])).await;
    assert!(read("delta20170615.csv", cards([0, 1, 100, 200])).await.is_empty());
    assert_eq!(system.deleted().await, names(["C00000", "C00100"]));
    // Too many for the limit of the full file.
    let held = read("delta20170616.csv", cards(300..310)).await;
    assert_eq!((held[0].known, held[0].vanished, held[0].max_drop), (60, 20, 250_000));
    let held = read("full20170801.csv", cards(10..20)).await;
    assert_eq!(read("full20170715.csv", cards(1..21)).await.iter().map(|load| &load.id).collect::<Vec<_>>(), [&held[0].id]);
    assert!(held_loads::release(&system.store, &held[0], "the county left", Actor::unrecorded("test")).await.unwrap());
    let mut rows = cards(10..20);
    rows.push("C00400,much,".to_owned());
    read("full20170901.csv", rows).await;
    assert_eq!(system.deleted().await.len(), 2 + 9 + 1 + 10 + 1);
    // The later file has this card, in a row that was refused.
    assert_eq!(read("delta20170815.csv", cards([400])).await[0].unread, 1);
    let events = system.events().await;
    let occurrences: BTreeSet<&str> = events.iter().map(|event| event["occurrence"].as_str().unwrap()).collect();
    assert_eq!(occurrences.len(), events.len(), "a second deletion of a key has its own occurrence");
}

/// A number in a file name that only looks like an old date must not cause deletions.
async fn misleading_date_in_a_file_name_deletes_nothing(db: Db) {
    let mut system = Cards::new(db).await;
    // Each row has a day of its own.
    let adapter = system.dir.path().join("card");
    fs::write(adapter.join("card.vrl"), PROGRAM.replace("to_string!(%file)", "to_string!(.OP)")).unwrap();
    system.spec = Arc::new(AdapterSpec::load(&adapter).unwrap());
    let of = |day: &str, rows: Vec<String>| rows.into_iter().map(|row| row + day).collect::<Vec<_>>();
    let read = async |name: &str, rows: Vec<String>| {
        system.put(name, rows);
        system.read().await;
        system.deleted().await
    };
    read("full20170701.csv", of("20170630", cards(0..20))).await;
    assert_eq!(read("delta_200105.csv", of("20170610", cards([20]))).await, names([]), "a counter");
    let rows = [of("20170610", cards([21])), of("20170705", cards([22]))].concat();
    assert_eq!(read("delta20170601-20170705.csv", rows).await, names([]), "the first of two days");
    assert_eq!(read("full20160801.csv", of("20170731", cards(1..23))).await, names(["C00000"]), "a mistyped year");
    // The process dies after reading a late file but before its deletions, and the next full file is read first.
    read("delta20170615.csv", of("20170615", cards(30..40))).await;
    system.sql("UPDATE full_load SET state = 'ended' WHERE state = 'held'").await;
    let rows = [of("20170831", cards(1..23)), of("20170615", cards(30..40))].concat();
    assert_eq!(read("full20170901.csv", rows).await, names(["C00000"]));
    // A late delta cannot add a card that the newer list lacks.
    assert_eq!(read("delta20170820.csv", of("20170820", cards([50]))).await, names(["C00000", "C00050"]));
    // An old export under a new date, or a truncated one, lacks exactly the newest cards.
    let list = of("20170930", cards((1..23).chain(30..40).chain([50])));
    read("full20171001.csv", list.clone()).await;
    read("full20171003.csv", [list.clone(), of("20171002", cards([60]))].concat()).await;
    assert_eq!(read("full20171005.csv", list).await, names(["C00000", "C00050"]), "a later day");
    assert!(system.loads("held").await.is_empty());
}

async fn large_drop_is_held_until_released_or_dropped(db: Db) {
    let system = Cards::new(db).await;
    system.put("full20170601.csv", cards(0..20));
    system.read().await;
    system.put("full20170701.csv", cards(10..20));
    system.read().await;
    assert!(system.deleted().await.is_empty());
    let held = system.loads("held").await;
    assert_eq!((held[0].known, held[0].vanished), (40, 20));
    let dead_letters = dead_letters::list(&system.store, &Filter { limit: 10, ..Filter::default() }).await.unwrap();
    assert!(dead_letters[0].faults.to_string().contains(&LOAD_HELD.to_string()), "{:?}", dead_letters[0].faults);
    // The held file's upserts were published. The next complete file supersedes it.
    system.put("full20170702.csv", cards(9..20));
    system.read().await;
    assert_eq!(system.loads("superseded").await.len(), 1);
    let held = system.loads("held").await;
    assert_eq!((held.len(), held[0].vanished), (1, 18));
    let keys = Keys::dry_run();
    let by = Actor::new("li", &keys);
    assert!(!held_loads::release(&system.store, &system.loads("superseded").await[0], "", by).await.unwrap());
    // A release does not delete keys that a later delta mentions, even in a rejected row.
    system.put("delta20170703.csv", ["C00000,100,A".to_owned(), "C00001,much,A".to_owned()]);
    system.read().await;
    assert!(held_loads::release(&system.store, &held[0], "the county left", by).await.unwrap());
    system.read().await;
    assert_eq!(system.deleted().await.len(), 7);
    assert!(system.deleted().await.is_disjoint(&names(["C00000", "C00001"])));
    // Dropping the load keeps the missing keys.
    system.put("full20170801_13800001111.csv", cards(19..20));
    system.read().await;
    let held = system.loads("held").await;
    assert!(held_loads::drop_load(&system.store, &held[0], "broken, says 13800001111", by).await.unwrap());
    let noted = system.store.read("SELECT body FROM ledger WHERE kind = 'decided' ORDER BY seq", &[]).await.unwrap();
    assert!(noted.len() == 2 && noted[0].str(0).contains("load-release") && noted[1].str(0).contains("says ***"));
    let dropped = system.loads("dropped").await;
    assert_eq!((dropped[0].file.as_str(), dropped[0].note.as_str()), ("full20170801_***.csv", "broken, says ***"));
    system.read().await;
    assert_eq!(system.deleted().await.len(), 7);
}

async fn incomplete_file_deletes_nothing(db: Db) {
    let system = Cards::new(db).await;
    system.put("full20170601.csv", cards(0..20));
    system.read().await;
    // Refused whole for its header.
    let folder = system.inbox().join("card");
    fs::write(folder.join("full20170602.csv"), "").unwrap();
    system.read().await;
    assert!(folder.join(".quarantine").join("full20170602.csv").exists());
    // An unreadable row could be any of the missing keys.
    let mut rows = cards(1..20);
    rows.push("C00000,100,A,B".to_owned());
    system.put("full20170603.csv", rows);
    system.read().await;
    let held = system.loads("held").await;
    assert_eq!((held.len(), held[0].unread, held[0].vanished), (1, 1, 2));
    // A file without a single row is no reason to delete everybody.
    system.put("full20170604.csv", []);
    system.read().await;
    assert!(system.deleted().await.is_empty());
    assert_eq!(system.loads("held").await[0].vanished, 40);
    // A file whose rows are all rejected has no date. It must not count as today's and delete a later delta's card.
    system.put("delta20170606.csv", ["C00100,100,A".to_owned()]);
    system.read().await;
    system.put("full20170605.csv", cards(0..20).iter().map(|row| row.replace(",100,", ",much,")));
    system.read().await;
    assert!(system.deleted().await.is_empty());
    assert!(system.loads("held").await.is_empty(), "no key is missing");
}

async fn repeated_deletions_have_the_same_ids(db: Db) {
    let system = Cards::new(db).await;
    system.put("full20170601.csv", cards(0..20));
    system.read().await;
    system.sql("CREATE TABLE kept AS SELECT * FROM load_key").await;
    system.put("full20170701.csv", cards(2..20));
    system.read().await;
    let ids = async || {
        let events = system.events().await;
        let gone = events.iter().filter(|event| event["type"].as_str().unwrap().ends_with(".delete"));
        gone.map(|event| format!("{}/{}", event["id"], event["occurrence"])).collect::<Vec<_>>()
    };
    let first = ids().await;
    assert_eq!(first.len(), 4);
    // Simulate a crash after publishing but before the database commit.
    system.sql("INSERT INTO load_key SELECT * FROM kept WHERE id NOT IN (SELECT id FROM load_key)").await;
    system.sql("UPDATE full_load SET state = 'deleting' WHERE file LIKE '%0701%'").await;
    system.read().await;
    let again = ids().await;
    assert_eq!((again.len(), &again[first.len()..]), (2 * first.len(), &first[..]), "the same ids for the same keys");
}

async fn large_load_is_deleted_in_batches(db: Db) {
    let system = Cards::new(db).await;
    system.put("full20170601.csv", cards(0..4000));
    system.read().await;
    system.put("full20170701.csv", cards(900..4000));
    system.read().await;
    assert_eq!(system.deleted().await.len(), 900);
    let load = &system.loads("done").await[0];
    assert_eq!((load.known, load.vanished, load.deleted), (8000, 1800, 1800));
}

/// Otherwise later records would wait on the bus behind a whole load.
async fn backpressure_slows_a_load_but_not_a_small_file(db: Db) {
    let system = Cards::new(db).await;
    let on_the_bus = async || system.bus.depth(&Queue::Records(0)).await.unwrap().ready;
    system.sql("INSERT INTO queue_depth (queue, messages, at) VALUES ('records.1', 1000000, 0)").await;
    system.put("delta20170501.csv", cards(0..10));
    system.read().await;
    assert_eq!(on_the_bus().await, 20);
    system.put("full20170601.csv", cards(0..2049));
    let watch = async {
        eventually(Duration::from_secs(60), "the first batch is there", async || on_the_bus().await > 20).await;
        tokio::time::sleep(Duration::from_secs(2)).await;
        assert_eq!(on_the_bus().await, 20 + 2 * 2048);
    };
    // The file is eventually read even if no router ever catches up.
    tokio::join!(system.read(), watch);
    assert_eq!(on_the_bus().await, 20 + 2 * 2049);
}

#[test]
fn senior_allowance_declares_full_and_delta_loads() {
    let adapters = Path::new(env!("CARGO_MANIFEST_DIR")).join("adapters");
    let spec = AdapterSpec::load(&adapters.join("senior-allowance")).unwrap();
    let of =
        |name: &str, key: &str| spec.object(name).unwrap().options.get(key).and_then(|value| value.as_str().map(str::to_owned));
    assert_eq!((of("GL_FULL", "load"), of("GL_DELTA", "load")), (Some("full".into()), Some("delta".into())));
    assert_eq!(of("GL_FULL", "keys"), of("GL_DELTA", "keys"));
}

async fn parent_reread_for_its_child_is_counted_once(db: Db) {
    let mut system = Cards::new(db).await;
    let (adapter, url) = (system.dir.path().join("card"), format!("sqlite://{}/legacy.db", system.dir.path().display()));
    let legacy = Store::open(&url).await.unwrap();
    for table in [
        "p20170703 AS SELECT 'A' AS NO, 1 AS JE, '2017-01-03' AS t, '' AS OP UNION SELECT 'B', 2, '2017-07-03', ''",
        "c AS SELECT 'A' AS NO, '2017-07-04' AS t",
    ] {
        legacy.write(&format!("CREATE TABLE {table}"), &[]).await.unwrap();
    }
    // Add rows in between, so that the child's change falls into another batch than its parent's.
    let sql = "WITH RECURSIVE n (i) AS (VALUES (1) UNION ALL SELECT i + 1 FROM n WHERE i < 1100) INSERT INTO p20170703 SELECT 'C' || i, 1, '2017-03-03', '' FROM n";
    legacy.write(sql, &[]).await.unwrap();
    let text = format!(
        "[system]\nslug = 'card'\nname = 'x'\nowner = 'y'\n[source]\nkind = 'sql'\nurl = '{url}'\n[[object]]\nname = 'P'\nprogram = 'card.vrl'\n\
         table = 'p20170703'\nkey = ['NO']\nwatermark = 't'\ndatasets = ['a', 'b']\ntouch = 'c.t'\nchildren = [{{ name = 'M', table = 'c', on = 'NO' }}]"
    );
    fs::write(adapter.join("adapter.toml"), text).unwrap();
    system.spec = Arc::new(AdapterSpec::load(&adapter).unwrap());
    system.read().await;
    let received: i64 = books::books(&system.store, None, 0).await.unwrap().iter().map(|line| line.received).sum();
    assert_eq!((system.events().await.len(), received), (2 * 1103, 2 * 1102));
}

/// If a bank's replies were read before the payments, the payments would be dropped as stale.
async fn later_object_waits_when_an_earlier_one_hits_a_local_failure(db: Db) {
    let mut system = Cards::new(db).await;
    let adapter = system.dir.path().join("card");
    fs::write(adapter.join("adapter.toml"), ADAPTER.replace("load = \"delta\"\nkeys = \"CARD\"\n", "")).unwrap();
    system.spec = Arc::new(AdapterSpec::load(&adapter).unwrap());
    system.put("full20170601.csv", cards([1]));
    system.put("delta20170602.csv", cards([2]));
    system.sql("ALTER TABLE full_load RENAME TO away").await;
    let failed = "SELECT system FROM source_turn WHERE reason <> ''";
    system.read_until(async |_| !system.store.read(failed, &[]).await.unwrap().is_empty()).await;
    assert!(system.events().await.is_empty());
    system.sql("ALTER TABLE away RENAME TO full_load").await;
    system.read().await;
    assert_eq!(system.events().await.len(), 4);
    // Make moving the rejected file to quarantine fail.
    let folder = system.inbox().join("card");
    for name in [".quarantine", "full20170603.csv"] {
        fs::write(folder.join(name), "").unwrap();
    }
    system.put("delta20170604.csv", cards([3]));
    system.sql("DELETE FROM source_turn").await;
    system.read_until(async |_| !system.store.read(failed, &[]).await.unwrap().is_empty()).await;
    assert_eq!(system.events().await.len(), 4);
    fs::remove_file(folder.join(".quarantine")).unwrap();
    system.read().await;
    assert_eq!(system.events().await.len(), 6);
}
