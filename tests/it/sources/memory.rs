//! Files that are held in memory: their shared budget, and the quarantine of a file that crashes the process.

use std::{fs, os::unix::fs::PermissionsExt, path::Path, time::Duration};

use serde_json::{Map, Value, json};

use super::{Fixture, Position, drain, file::SOURCE};
use crate::support::{
    eventually,
    file_hub::{FileHub, PERSONS},
    hub::HubFolder,
    program::{self, PROGRAM, Running},
};

const LIMIT: Duration = Duration::from_secs(150);
const SETTLE: &str = "settle = '20ms'";
const JSON: &str = "files = '*.json'\nformat = 'json'";

/// Persons with 20 short fields each, which take about ten times their text in memory.
fn persons(count: u32) -> String {
    let person = |number: u32| {
        let mut row: Map<String, Value> = (0..18).map(|field| (format!("f{field}"), json!("x"))).collect();
        row.extend([("NO".to_owned(), json!(format!("P{number:03}"))), ("DAY".to_owned(), json!("2017-07-01"))]);
        Value::Object(row)
    };
    (0..count).map(person).collect::<Value>().to_string()
}

fn has_attempt(inbox: &Path) -> bool {
    fs::read_dir(inbox).unwrap().any(|entry| entry.unwrap().file_name().to_string_lossy().starts_with(".attempt"))
}

#[tokio::test(flavor = "multi_thread")]
async fn ten_systems_share_one_memory_budget() {
    let (hub, text) = (FileHub::new().await, persons(12_000));
    let systems: Vec<String> = (0..10).map(|number| format!("cards{number}")).collect();
    for system in &systems {
        fs::write(hub.add(system, SETTLE, JSON, ". = []").join("a.json"), &text).unwrap();
    }
    let config = hub.dir.path().join("civilhub.toml");
    let running = Running::start(program::command(&["serve", "--config", config.to_str().unwrap()]), &hub.dir.path().join("log"));
    let is_read = |system: &String| hub.hub.inbox(system).join(".done/a.json").exists();
    eventually(LIMIT, "all files are read", async || systems.iter().all(is_read)).await;
    assert!(running.high_water_mib() < 256, "{} MiB", running.high_water_mib());
}

#[tokio::test]
async fn interrupted_source_releases_its_memory_and_resumes() {
    let (first, second) = (Fixture::new().await, Fixture::new().await);
    // With this padding and limit, each file needs the whole budget.
    let (text, object) = (format!("[{{\"A\":1}},{{\"A\":2}}]{}", " ".repeat(2 << 20)), format!("{JSON}\nlimit = 50000000"));
    let [mut interrupted, mut other] = [&first, &second].map(|fixture| {
        fs::write(fixture.drop_folder().join("a.json"), &text).unwrap();
        fixture.open(SOURCE, &object).unwrap()
    });
    let mut position = interrupted.read(&Position::default(), 1).await.unwrap().next;
    interrupted.release_memory();
    assert_eq!(drain(&mut *other, &mut Position::default()).await.0.len(), 2);
    assert_eq!(drain(&mut *interrupted, &mut position).await.0, [json!({ "A": 2 })]);
}

/// The same hub under a memory limit. The allocator reserves address space by the gibibyte unless it is told otherwise.
fn with_memory_limit(hub: &FileHub) -> HubFolder {
    let script = hub.dir.path().join("limited");
    let limits = "ulimit -c 0\nulimit -d 600000\nexport MIMALLOC_ARENA_RESERVE=32MiB TOKIO_WORKER_THREADS=2";
    fs::write(&script, format!("#!/bin/sh\n{limits}\nexec '{PROGRAM}' \"$@\"\n")).unwrap();
    fs::set_permissions(&script, fs::Permissions::from_mode(0o755)).unwrap();
    hub.hub.with_program(script)
}

#[tokio::test(flavor = "multi_thread")]
async fn file_that_crashes_the_hub_is_quarantined_and_can_be_resubmitted() {
    let hub = FileHub::new().await;
    let inbox = hub.add("cards", SETTLE, &format!("{JSON}\nlimit = 200000000\nitems = '/rows'"), PERSONS);
    // The values beside the rows take 700 MB.
    let padding = "{\"a\":0},".repeat(1_100_000);
    fs::write(inbox.join("a.json"), format!("{{\"rows\":{},\"padding\":[{padding}0]}}", persons(5))).unwrap();
    fs::write(inbox.join("b.json"), format!("{{\"rows\":{}}}", persons(2))).unwrap();
    let limited = with_memory_limit(&hub);
    assert_eq!(limited.run(&["serve", "--once"]).await.status.code(), None, "the first start must abort");
    assert_eq!(limited.run(&["serve", "--once"]).await.status.code(), Some(0));
    assert_eq!((hub.dead_letters().await, hub.persons_and_deletions()), (vec!["CH-2102".to_owned()], (2, 0)));
    fs::rename(inbox.join(".quarantine/a.json"), inbox.join("a.json")).unwrap();
    hub.run_once().await;
    assert_eq!(hub.persons_and_deletions(), (5, 0));
    assert!(!has_attempt(&inbox));
}

#[tokio::test(flavor = "multi_thread")]
async fn external_kill_does_not_quarantine_a_valid_file() {
    let hub = FileHub::new().await;
    let inbox = hub.add("cards", SETTLE, JSON, ". = []");
    fs::write(inbox.join("a.json"), persons(12_000)).unwrap();
    let mut running = hub.hub.start(&["serve"]);
    while !has_attempt(&inbox) {
        assert!(running.try_wait().unwrap().is_none(), "{}", hub.hub.log_tail());
        assert!(!hub.hub.has_processed("cards", "a.json"), "the file was read without a record of the attempt");
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    running.kill().await.unwrap();
    hub.run_once().await;
    assert!(inbox.join(".done/a.json").exists() && !has_attempt(&inbox));
    assert_eq!(hub.dead_letters().await, [""; 0]);
}
