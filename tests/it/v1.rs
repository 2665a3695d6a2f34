//! Data of the first release opens completely. The fixture is a hub that was killed during a demo, with messages on its bus, open
//! deliveries, a lake and dead letters. Commit 758169e wrote `tests/fixtures/v1`. All people in it are invented.

use std::{
    collections::HashMap,
    path::{Path, PathBuf},
    process::Command,
    sync::Arc,
};

use ledger::{Kind, archive, page, trace, verify};
use model::{clock, event::IdScheme};
use settings::keys::Keys;
use tokio_util::sync::CancellationToken;

use crate::{
    demo::lake,
    support::{
        postgres::Postgres,
        program::{self, CommandOutput, expect},
    },
};

fn unpacked(dir: &Path) -> PathBuf {
    let fixture = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/v1/interrupted.tar.xz");
    let unpacked = Command::new("tar").arg("xJf").arg(fixture).arg("-C").arg(dir).status().unwrap();
    assert!(unpacked.success(), "tar and xz-utils unpack the fixture");
    dir.join("interrupted")
}

#[tokio::test(flavor = "multi_thread")]
async fn killed_hub_of_the_first_release_resumes() {
    let dir = tempfile::tempdir().unwrap();
    let data = unpacked(dir.path());
    let folder = data.to_str().unwrap();
    let before = program::run(&["books", "-o", "json", "--data", folder]);
    assert!(before.stdout.contains("received"), "an unmigrated database: {}{}", before.stdout, before.stderr);
    // A lost key file must not be replaced by a new one.
    let (keys, moved_keys) = (data.join("keys.toml"), dir.path().join("keys.toml"));
    std::fs::rename(&keys, &moved_keys).unwrap();
    let stderr = expect(1, &["serve", "--once", "--data", folder]).stderr;
    assert!(stderr.contains("CH-5002") && !keys.exists(), "{stderr}");
    // Nor is a key file created when the database cannot be read.
    let damaged = dir.path().join("damaged");
    std::fs::create_dir(&damaged).unwrap();
    std::fs::write(damaged.join("hub.db"), [7_u8; 8_192]).unwrap();
    let stderr = expect(1, &["serve", "--once", "--data", damaged.to_str().unwrap()]).stderr;
    assert!(stderr.contains("CH-8002") && !damaged.join("keys.toml").exists(), "{stderr}");
    std::fs::rename(&moved_keys, &keys).unwrap();

    expect(0, &["demo", "--persons", "400", "--seed", "7", "--once", "--data", folder]);
    let books = program::books(&data);
    let total = |column: &str| books.values().map(|line| line[column]).sum::<i64>();
    assert!(total("received") >= 2_246 && total("rejected") >= 14, "{books:?}");
    assert_eq!((total("gap"), total("in_flight"), total("parked")), (0, 0, 0), "{books:?}");
    // No delivery is in the lake twice, and none is missing.
    lake::assert_matches_ledger(&data).await;
    let verified = expect(0, &["ledger", "verify", "--data", folder]).stdout;
    assert!(verified.contains(" 0 faults"), "{verified}");
    let store = db::Store::open(&settings::sqlite::url(&data.join("hub.db"))).await.unwrap();
    assert!(
        !store.read("SELECT seq FROM ledger_root", &[]).await.unwrap().is_empty(),
        "the hub writes ledger roots automatically"
    );
    store.close().await;
    // The old keys decrypt the old data.
    let dead_letters = program::json(&data, &["dead", "list", "-o", "json"]);
    let id = dead_letters[0]["id"].as_str().unwrap_or_else(|| panic!("{dead_letters}"));
    expect(0, &["dead", "show", id, "--data", folder]);
}

/// The fixture's ids are hashes without a locality prefix, so each of them needs its own row in the pack index.
#[tokio::test(flavor = "multi_thread")]
async fn migrated_database_packs_large_batches() {
    let dir = tempfile::tempdir().unwrap();
    let data = unpacked(dir.path());
    let folder = data.to_str().unwrap();
    // About 700 records are still unread.
    expect(0, &["demo", "--persons", "400", "--seed", "7", "--once", "--data", folder]);
    let keys = Keys::load(&data.join("keys.toml")).unwrap();
    assert_eq!(keys.ids, IdScheme::Hashed);
    let store = db::Store::open(&settings::sqlite::url(&data.join("hub.db"))).await.unwrap();
    let store = store.with_archive(Arc::new(archive::Folder(data.join("archive"))));
    let count = async |sql: &str| store.read(sql, &[]).await.unwrap()[0].int(0);

    let packs = store.read("SELECT chain, seq FROM ledger WHERE kind = 'pack' AND chain LIKE 'router.%'", &[]).await.unwrap();
    let pack = packs.first().expect("the router packed a batch");
    let entries = page::before(&store, pack.str(0), pack.int(1) + 1, 1).await.unwrap();
    let received = entries.iter().find(|entry| entry.is(Kind::Received)).unwrap();
    assert!(count("SELECT COUNT(*) FROM ledger_near").await > 0);
    let body = received.body_json();
    for id in [received.event_id.as_str(), body["occurrence"].as_str().unwrap()] {
        let steps = program::json(&data, &["trace", id, "-o", "json"]);
        assert!(steps.to_string().contains(&format!("\"{}\"", received.proof())), "{id}: {steps}");
    }
    let books = program::books(&data);
    assert!(books.values().all(|line| line["gap"] == 0 && line["in_flight"] == 0), "{books:?}");
    let verified = expect(0, &["ledger", "verify", "--data", folder]).stdout;
    assert!(verified.contains(" 0 faults"), "{verified}");

    // The archive takes the unpacked rows of format 1 and the packs alike.
    let later = clock::millis() + 90 * clock::DAY_MS;
    assert!(Box::pin(archive::close::close(&store, &keys, later, &CancellationToken::new())).await.unwrap() > 0);
    assert_eq!(count("SELECT COUNT(*) FROM ledger WHERE kind = 'pack'").await, 0);
    assert_eq!(count("SELECT COUNT(*) FROM ledger_near").await, 0);
    let steps = Box::pin(trace::trace(&store, &received.event_id)).await.unwrap();
    assert!(steps.iter().any(|step| step.proof == received.proof()), "{steps:?}");
    let report = Box::pin(verify::verify_by(&store, &keys.signers())).await.unwrap();
    assert!(report.faults.is_empty(), "{report:?}");
}

/// The replay must migrate before it queries the table of running processes.
#[test]
fn replay_migrates_the_database_first() {
    let dir = tempfile::tempdir().unwrap();
    let data = unpacked(dir.path());
    expect(0, &["dead", "replay", "--id", "none", "--count", "0", "--reason", "x", "--data", data.to_str().unwrap()]);
}

#[tokio::test]
async fn migration_of_a_large_database_prints_a_time_estimate() {
    let dir = tempfile::tempdir().unwrap();
    let data = unpacked(dir.path());
    let plan = || expect(0, &["migrate", "plan", "--data", data.to_str().unwrap()]).stdout;
    assert!(!plan().contains("take about"));
    let store = db::Store::open(&format!("sqlite://{}", data.join("hub.db").display())).await.unwrap();
    for sql in [
        "INSERT INTO arrival (rowid, occurrence, system, bookdate, state, open, parked) VALUES (12100000, 'o', '', '', 'duplicate', 0, 0)",
        "INSERT INTO receipt (rowid, delivery_id, subscription, at, receipt) VALUES (24000000, 'd', '', 0, '')",
    ] {
        store.write(sql, &[]).await.unwrap();
    }
    // A benchmark must reject the database without migrating it.
    let url = format!("sqlite://{}", data.join("hub.db").display());
    assert!(expect(1, &["bench", "identity", "--records", "100", "--store", &url]).stderr.contains("CH-5002"));
    assert!(plan().contains("take about 180 s"), "{}", plan());
    assert!(expect(0, &["migrate", "--data", data.to_str().unwrap()]).stderr.contains("take about 180 s"));
    assert!(!plan().contains("take about"));
}

/// Messages, open deliveries and dead letters that were in flight on SQLite are completed on PostgreSQL.
#[tokio::test(flavor = "multi_thread")]
async fn sqlite_hub_moves_to_postgresql_and_resumes() {
    let dir = tempfile::tempdir().unwrap();
    let data = unpacked(dir.path());
    let (old, new) = (format!("sqlite://{}", data.join("hub.db").display()), Postgres::database().await);
    let on_new = |arguments: &[&str]| -> CommandOutput {
        let arguments = [arguments, &["--data", data.to_str().unwrap()]].concat();
        program::command(&arguments).env("CIVILHUB__STORE__URL", &new).output().unwrap().into()
    };
    let missing = program::run(&["migrate", "--from", "sqlite:///no/such/hub.db", "--to", &new]);
    assert!(missing.code == Some(1) && missing.stderr.contains("CH-8001"), "{}", missing.stderr);
    assert!(missing.stderr.contains("there is no database at `/no/such/hub.db`"), "{}", missing.stderr);
    // Simulate a hub of the first release, which has the file open but writes no heartbeat.
    let running = db::Store::open(&old).await.unwrap();
    running.read("SELECT system FROM handed_over LIMIT 1", &[]).await.unwrap();
    let early = expect(1, &["migrate", "--from", &old, "--to", &new]).stderr;
    assert!(early.contains("has the old database open"), "{early}");
    running.close().await;
    let moved = expect(0, &["migrate", "--from", &old, "--to", &new]).stdout;
    assert!(moved.contains("the reconciliation matches"), "{moved}");
    let forgotten = expect(1, &["books", "--data", data.to_str().unwrap()]).stderr;
    assert!(forgotten.contains("has moved to PostgreSQL"), "{forgotten}");
    // After the old file is removed, no empty database may be created in its place.
    std::fs::write(data.join("gone.db.moved"), "").unwrap();
    assert!(db::Store::open(&settings::sqlite::url(&data.join("gone.db"))).await.is_err());
    // Simulate a command that was killed after its commit. Repeating it must succeed.
    std::fs::remove_file(data.join("hub.db.moved")).unwrap();
    assert_eq!(expect(0, &["migrate", "--from", &old, "--to", &new]).stdout, moved);
    std::fs::remove_file(data.join("hub.db.moved")).unwrap();

    let verified = on_new(&["ledger", "verify"]);
    assert!(verified.stdout.contains(" 0 faults"), "{}{}", verified.stdout, verified.stderr);
    let done = on_new(&["demo", "--persons", "400", "--seed", "7", "--once"]);
    assert_eq!(done.code, Some(0), "{}{}", done.stdout, done.stderr);
    let again = expect(1, &["migrate", "--from", &old, "--to", &new]).stderr;
    assert!(again.contains("CH-8005") && again.contains("already contains hub data"), "{again}");
    let books = on_new(&["books", "-o", "json"]);
    let books: serde_json::Value = serde_json::from_str(&books.stdout).unwrap();
    let total = |column: &str| books["rows"].as_array().unwrap().iter().map(|line| line[column].as_i64().unwrap()).sum::<i64>();
    assert!(total("received") >= 2_246, "{books}");
    assert_eq!((total("gap"), total("in_flight"), total("parked")), (0, 0, 0), "{books}");
    // No delivery is in the lake twice, and none is missing.
    let delivered = books["rows"].as_array().unwrap().iter().filter(|line| line["system"] != community::SYSTEM);
    let delivered: i64 = delivered.map(|line| line["delivered"].as_i64().unwrap()).sum();
    let tables = ::lake::counts(data.join("lake").to_str().unwrap(), &HashMap::default()).await.unwrap();
    assert_eq!(i64::try_from(tables.into_iter().map(|(_, rows)| rows).sum::<u64>()).unwrap(), delivered);
}
