//! What an operator relies on: roles that are gone are missed, books hold while a process hangs, nobody else reads its files.

use std::{fs, os::unix::fs::PermissionsExt, path::Path, time::Duration};

use files::permissions::open_to_others;
use serde_json::Value;
use tempfile::TempDir;

use crate::support::{
    eventually,
    hub::{Backends, HubFolder, Plan, total},
    program, signal,
};

const LIMIT: Duration = Duration::from_secs(40);

/// A hub that reads two drop folders; its partner is away.
pub(crate) fn hub(dir: &TempDir, backends: Backends) -> HubFolder {
    let (root, stub) = (dir.path().join("hub"), "http://127.0.0.1:9/events".to_owned());
    let mut hub = HubFolder::write(Plan { dir: &root, backends, dibao: &dir.path().join("none.db"), stub, rate: 0 });
    hub.set("CIVILHUB__HUB__SYSTEMS", "funeral,senior-allowance");
    hub
}

/// Hands in a sample of an adapter under the name that its system gives it.
pub(crate) fn hand_in(hub: &HubFolder, dir: &TempDir, system: &str, sample: &str, name: &str) {
    let adapters = Path::new(env!("CARGO_MANIFEST_DIR")).join("adapters");
    let file = dir.path().join(name);
    fs::copy(adapters.join(system).join("samples").join(sample), &file).unwrap();
    hub.hand_in(system, &file);
}

async fn roles(hub: &HubFolder) -> Vec<(String, bool)> {
    let screen = hub.json(&["top", "--once", "-o", "json"]).await;
    let lines = screen["roles"].as_array().unwrap().clone();
    lines.iter().map(|line| (line["role"].as_str().unwrap().to_owned(), line["processes"].as_i64() > Some(0))).collect()
}

/// Messages in the queues whose names begin so.
fn waiting(screen: &Value, name: &str) -> i64 {
    let lines = screen["queues"].as_array().unwrap().iter();
    lines.filter(|line| line["queue"].as_str().unwrap().starts_with(name)).map(|line| line["messages"].as_i64().unwrap()).sum()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_role_that_nobody_has_is_missed_and_a_frozen_router_makes_no_gap() {
    let dir = tempfile::tempdir().unwrap();
    let hub = hub(&dir, Backends::servers().await);
    let (_adapters, router) = (hub.start(&["serve", "adapters"]), hub.start(&["serve", "router"]));
    // Then the tables are there.
    hub.listen().await;
    let expected = [("adapters", true), ("router", true), ("deliver", false), ("exchange", false)];
    let expected: Vec<(String, bool)> = expected.map(|(role, lives)| (role.to_owned(), lives)).to_vec();
    eventually(LIMIT, "both processes are heard", async || roles(&hub).await == expected).await;
    let findings = hub.json(&["doctor", "-o", "json"]).await;
    let missing = findings.as_array().unwrap().iter().filter(|finding| finding["code"] == "CH-8292");
    let missing: Vec<&str> = missing.map(|finding| finding["message"].as_str().unwrap()).collect();
    assert!(missing.len() == 2 && missing[0].contains("`deliver`") && missing[1].contains("`exchange`"), "{findings}");

    let router = router.id().unwrap().to_string();
    signal("-STOP", &router).await;
    hand_in(&hub, &dir, "funeral", "hh.170703.dbf", "HH170703.DBF");
    let look = hub.look().await;
    eventually(LIMIT, "the file is read", async || look.books().await.iter().any(|line| line.received > 0)).await;
    let books = hub.books().await;
    signal("-CONT", &router).await;
    let column = |name| total(&books, name);
    assert_eq!((column("gap"), column("in_flight")), (0, column("received")), "{books:?}");

    // What the router has sent on waits for the role that nobody has, and every process knows how much it is.
    let waits = async || {
        let screen = hub.json(&["top", "--once", "-o", "json"]).await;
        waiting(&screen, "records.") == 0 && waiting(&screen, "deliver.") > 0
    };
    eventually(LIMIT, "the router has gone on", waits).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn nobody_else_reads_what_a_hub_writes() {
    let dir = tempfile::tempdir().unwrap();
    let hub = hub(&dir, Backends::Embedded);
    // Of an older hub, and a drop folder that another user writes into.
    fs::create_dir_all(hub.inbox("funeral")).unwrap();
    fs::write(hub.data().join("old.db"), "").unwrap();
    let set = |path: &Path, mode| fs::set_permissions(path, fs::Permissions::from_mode(mode)).unwrap();
    set(&hub.inbox("funeral"), 0o775);
    set(&hub.data().join("old.db"), 0o644);
    hand_in(&hub, &dir, "senior-allowance", "gl_full.20170701.csv", "GL_full20170701.csv");
    // A hub whose partner is away would never be done.
    fs::remove_file(dir.path().join("hub/partners/stub.toml")).unwrap();
    let done = hub.run(&["serve", "--once"]).await;
    assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
    let inbox = hub.data().join("inbox");
    assert_eq!(open_to_others(&hub.data(), &[&inbox]), None);
    let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
    assert_eq!((mode(&hub.data()), mode(&hub.inbox("funeral"))), (0o711, 0o775), "the way to the drop folder stays open");
    assert_eq!(mode(&hub.data().join("lake")), 0o700);
}

/// Under `file://` its readers could open nothing that the hub wrote.
#[test]
fn a_lake_is_shared_by_the_rights_of_its_folder_also_as_an_address() {
    let dir = tempfile::tempdir().unwrap();
    let (data, lake) = (dir.path().join("data"), dir.path().join("lake"));
    fs::create_dir(&lake).unwrap();
    fs::set_permissions(&lake, fs::Permissions::from_mode(0o750)).unwrap();
    let mut command = program::command(&["--data", data.to_str().unwrap(), "migrate"]);
    let done = command.env("CIVILHUB__LAKE__URL", format!("file://{}", lake.display())).output().unwrap();
    assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
    // A process has one mask for all its files, so the store shows it. The data folder keeps the group out.
    let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
    assert_eq!((mode(&data.join("hub.db")), mode(&data)), (0o640, 0o700));
}

#[test]
fn a_hub_begins_in_an_empty_folder() {
    let dir = tempfile::tempdir().unwrap();
    let run = |arguments: &[&str]| {
        let done = program::command(arguments).current_dir(dir.path()).output().unwrap();
        let said = String::from_utf8_lossy(&[done.stdout, done.stderr].concat()).into_owned();
        assert!(done.status.success(), "{arguments:?}: {said}");
        said
    };
    assert!(run(&["adapter", "list"]).contains("funeral"));
    // The list has compiled the adapters of the program; an empty folder stands in for them.
    let adapters = dir.path().join("adapters");
    fs::create_dir(&adapters).unwrap();
    assert!(run(&["check"]).contains("\"partners\":0"));
    fs::remove_dir(&adapters).unwrap();
    run(&["init"]);
    assert!(run(&["check"]).contains("\"partners\":0"), "examples receive nothing");
    let partners = dir.path().join("config/partners");
    fs::rename(partners.join("examples/bigdata-platform.toml"), partners.join("bigdata-platform.toml")).unwrap();
    fs::create_dir(&adapters).unwrap();
    assert!(run(&["check"]).contains("\"partners\":1"));
    // Found by itself, and named where a value comes from.
    fs::write(dir.path().join("civilhub.toml"), "[bus]\npartitions = 3\n").unwrap();
    assert!(run(&["config", "print", "--origin"]).contains("civilhub.toml"));
}

#[tokio::test(flavor = "multi_thread")]
async fn one_bad_partner_file_keeps_one_partner_away() {
    let dir = tempfile::tempdir().unwrap();
    let hub = hub(&dir, Backends::Embedded);
    let stub = dir.path().join("hub/partners/stub.toml");
    let text = fs::read_to_string(&stub).unwrap();
    fs::write(&stub, text.replacen("slug = ", "slugg = ", 1)).unwrap();
    hand_in(&hub, &dir, "senior-allowance", "gl_full.20170701.csv", "GL_full20170701.csv");
    let done = hub.run(&["serve", "--once"]).await;
    let said = String::from_utf8_lossy(&done.stderr);
    assert!(done.status.success() && said.contains("stub.toml"), "{said}");
    assert!(total(&hub.books().await, "delivered") > 0, "the lake has its records");
    assert_eq!(hub.run(&["check"]).await.status.code(), Some(1), "the check names the file");
    assert!(hub.run(&["service", "view"]).await.status.success(), "matters are looked at without partners");
}

/// A batch job must not take a run that was broken off, or has left something, for a whole one.
#[tokio::test(flavor = "multi_thread")]
async fn a_single_run_tells_by_its_exit_code_that_it_is_not_done() {
    let dir = tempfile::tempdir().unwrap();
    let hub = hub(&dir, Backends::Embedded);
    // Its partner is away, so it does not end by itself.
    hand_in(&hub, &dir, "senior-allowance", "gl_full.20170701.csv", "GL_full20170701.csv");
    for (name, number) in [("-TERM", 15), ("-INT", 2)] {
        let mut child = hub.start(&["serve", "--once"]);
        let process = child.id().unwrap().to_string();
        eventually(LIMIT, "it takes the signal", async || takes(&process, number)).await;
        signal(name, &process).await;
        let status = tokio::time::timeout(LIMIT, child.wait()).await.unwrap().unwrap();
        assert_eq!(status.code(), Some(128 + number), "{status}: {}", hub.log_tail());
    }
    assert!(hub.run(&["partner", "pause", "stub"]).await.status.success());
    assert!(hub.run(&["adapter", "pause", "funeral"]).await.status.success());
    let done = hub.run(&["serve", "--once"]).await;
    let said = String::from_utf8_lossy(&done.stderr);
    let is_told = |name: &str| said.lines().any(|line| line.contains("was not waited for") && line.contains(name));
    assert!(done.status.code() == Some(1) && is_told("stub") && is_told("funeral"), "{said}");
}

/// Whether a process has a handler for a signal.
fn takes(process: &str, signal: i32) -> bool {
    let status = fs::read_to_string(format!("/proc/{process}/status")).unwrap();
    let caught = status.lines().find_map(|line| line.strip_prefix("SigCgt:")).unwrap();
    (u64::from_str_radix(caught.trim(), 16).unwrap() >> (signal - 1)) & 1 == 1
}
