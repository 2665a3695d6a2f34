//! Operational guarantees: missing roles are reported, reconciliation balances while a process hangs, and files are private.

use std::{fs, os::unix::fs::PermissionsExt, path::Path, time::Duration};

use files::permissions::open_to_others;
use serde_json::Value;
use tempfile::TempDir;

use crate::support::{
    eventually,
    hub::{Backends, HubFolder, HubPlan, total},
    program, signal,
};

const LIMIT: Duration = Duration::from_secs(40);

/// A hub that reads two drop folders and whose partner is unavailable.
pub(crate) fn hub(dir: &TempDir, backends: Backends) -> HubFolder {
    let (root, stub) = (dir.path().join("hub"), "http://127.0.0.1:9/events".to_owned());
    let mut hub = HubFolder::write(HubPlan { dir: &root, backends, dibao: &dir.path().join("none.db"), stub, rate: 0 });
    hub.set("CIVILHUB__HUB__SYSTEMS", "funeral,senior-allowance");
    hub
}

/// Submits a sample file of an adapter under the name that its system would use.
pub(crate) fn submit_sample(hub: &HubFolder, dir: &TempDir, system: &str, sample: &str, name: &str) {
    let adapters = Path::new(env!("CARGO_MANIFEST_DIR")).join("adapters");
    let file = dir.path().join(name);
    fs::copy(adapters.join(system).join("samples").join(sample), &file).unwrap();
    hub.submit(system, &file);
}

async fn roles(hub: &HubFolder) -> Vec<(String, bool)> {
    let screen = hub.json(&["top", "--once", "-o", "json"]).await;
    let lines = screen["roles"].as_array().unwrap().clone();
    lines.iter().map(|line| (line["role"].as_str().unwrap().to_owned(), line["processes"].as_i64() > Some(0))).collect()
}

/// Counts the messages in the queues with this name prefix.
fn waiting(screen: &Value, name: &str) -> i64 {
    let lines = screen["queues"].as_array().unwrap().iter();
    lines.filter(|line| line["queue"].as_str().unwrap().starts_with(name)).map(|line| line["messages"].as_i64().unwrap()).sum()
}

#[tokio::test(flavor = "multi_thread")]
async fn missing_roles_are_reported_and_a_frozen_router_causes_no_gap() {
    let dir = tempfile::tempdir().unwrap();
    let hub = hub(&dir, Backends::servers().await);
    let (_adapters, router) = (hub.start(&["serve", "adapters"]), hub.start(&["serve", "router"]));
    // Once the hub listens, its tables exist.
    hub.listen().await;
    let expected = [("adapters", true), ("router", true), ("deliver", false), ("exchange", false)];
    let expected: Vec<(String, bool)> = expected.map(|(role, is_alive)| (role.to_owned(), is_alive)).to_vec();
    eventually(LIMIT, "both processes send heartbeats", async || roles(&hub).await == expected).await;
    let findings = hub.json(&["doctor", "-o", "json"]).await;
    let missing = findings.as_array().unwrap().iter().filter(|finding| finding["code"] == "CH-8292");
    let missing: Vec<&str> = missing.map(|finding| finding["message"].as_str().unwrap()).collect();
    assert!(missing.len() == 2 && missing[0].contains("`deliver`") && missing[1].contains("`exchange`"), "{findings}");

    let router = router.id().unwrap().to_string();
    signal("-STOP", &router).await;
    submit_sample(&hub, &dir, "funeral", "hh.170703.dbf", "HH170703.DBF");
    let inspector = hub.inspector().await;
    eventually(LIMIT, "the file is read", async || inspector.books().await.iter().any(|line| line.received > 0)).await;
    let books = hub.books().await;
    signal("-CONT", &router).await;
    let column = |name| total(&books, name);
    assert_eq!((column("gap"), column("in_flight")), (0, column("received")), "{books:?}");

    // The routed records wait for the missing role, and every process reports the queue depth.
    let waits = async || {
        let screen = hub.json(&["top", "--once", "-o", "json"]).await;
        waiting(&screen, "records.") == 0 && waiting(&screen, "deliver.") > 0
    };
    eventually(LIMIT, "the router has resumed", waits).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn files_of_a_hub_are_not_readable_by_others() {
    let dir = tempfile::tempdir().unwrap();
    let hub = hub(&dir, Backends::Embedded);
    // A file of an older hub, and a drop folder that another user writes to.
    fs::create_dir_all(hub.inbox("funeral")).unwrap();
    fs::write(hub.data().join("old.db"), "").unwrap();
    let set = |path: &Path, mode| fs::set_permissions(path, fs::Permissions::from_mode(mode)).unwrap();
    set(&hub.inbox("funeral"), 0o775);
    set(&hub.data().join("old.db"), 0o644);
    submit_sample(&hub, &dir, "senior-allowance", "gl_full.20170701.csv", "GL_full20170701.csv");
    // With an unavailable partner, `serve --once` would never finish.
    fs::remove_file(dir.path().join("hub/partners/stub.toml")).unwrap();
    let done = hub.run(&["serve", "--once"]).await;
    assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
    let inbox = hub.data().join("inbox");
    assert_eq!(open_to_others(&hub.data(), &[&inbox]), None);
    let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
    assert_eq!((mode(&hub.data()), mode(&hub.inbox("funeral"))), (0o711, 0o775), "the drop folder stays accessible");
    assert_eq!(mode(&hub.data().join("lake")), 0o700);
}

/// Readers of the lake must be able to open the files that the hub writes.
#[test]
fn lake_folder_permissions_also_apply_to_a_file_url() {
    let dir = tempfile::tempdir().unwrap();
    let (data, lake) = (dir.path().join("data"), dir.path().join("lake"));
    fs::create_dir(&lake).unwrap();
    fs::set_permissions(&lake, fs::Permissions::from_mode(0o750)).unwrap();
    let mut command = program::command(&["--data", data.to_str().unwrap(), "migrate"]);
    let done = command.env("CIVILHUB__LAKE__URL", format!("file://{}", lake.display())).output().unwrap();
    assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
    // A process has one umask, so the database file shows it. The data folder still excludes the group.
    let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
    assert_eq!((mode(&data.join("hub.db")), mode(&data)), (0o640, 0o700));
}

#[test]
fn hub_can_be_set_up_in_an_empty_folder() {
    let dir = tempfile::tempdir().unwrap();
    let run = |arguments: &[&str]| {
        let done = program::command(arguments).current_dir(dir.path()).output().unwrap();
        let output = String::from_utf8_lossy(&[done.stdout, done.stderr].concat()).into_owned();
        assert!(done.status.success(), "{arguments:?}: {output}");
        output
    };
    assert!(run(&["adapter", "list"]).contains("funeral"));
    // `adapter list` has already compiled the built-in adapters. An empty folder overrides them.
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
    // The file is found automatically and shown as the origin of its values.
    fs::write(dir.path().join("civilhub.toml"), "[bus]\npartitions = 3\n").unwrap();
    assert!(run(&["config", "print", "--origin"]).contains("civilhub.toml"));
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_partner_file_disables_only_that_partner() {
    let dir = tempfile::tempdir().unwrap();
    let hub = hub(&dir, Backends::Embedded);
    let stub = dir.path().join("hub/partners/stub.toml");
    let text = fs::read_to_string(&stub).unwrap();
    fs::write(&stub, text.replacen("slug = ", "slugg = ", 1)).unwrap();
    submit_sample(&hub, &dir, "senior-allowance", "gl_full.20170701.csv", "GL_full20170701.csv");
    let done = hub.run(&["serve", "--once"]).await;
    let stderr = String::from_utf8_lossy(&done.stderr);
    assert!(done.status.success() && stderr.contains("stub.toml"), "{stderr}");
    assert!(total(&hub.books().await, "delivered") > 0, "the lake has its records");
    assert_eq!(hub.run(&["check"]).await.status.code(), Some(1), "the check names the file");
    assert!(hub.run(&["service", "view"]).await.status.success(), "service requests can be viewed without valid partners");
}

/// A batch job must be able to tell an interrupted or incomplete run from a complete one.
#[tokio::test(flavor = "multi_thread")]
async fn incomplete_single_run_exits_with_a_nonzero_code() {
    let dir = tempfile::tempdir().unwrap();
    let hub = hub(&dir, Backends::Embedded);
    // The partner is unavailable, so the run does not end by itself.
    submit_sample(&hub, &dir, "senior-allowance", "gl_full.20170701.csv", "GL_full20170701.csv");
    for (name, number) in [("-TERM", 15), ("-INT", 2)] {
        let mut child = hub.start(&["serve", "--once"]);
        let process = child.id().unwrap().to_string();
        eventually(LIMIT, "the signal handler is installed", async || handles_signal(&process, number)).await;
        signal(name, &process).await;
        let status = tokio::time::timeout(LIMIT, child.wait()).await.unwrap().unwrap();
        assert_eq!(status.code(), Some(128 + number), "{status}: {}", hub.log_tail());
    }
    assert!(hub.run(&["partner", "pause", "stub"]).await.status.success());
    assert!(hub.run(&["adapter", "pause", "funeral"]).await.status.success());
    let done = hub.run(&["serve", "--once"]).await;
    let stderr = String::from_utf8_lossy(&done.stderr);
    let is_reported = |name: &str| stderr.lines().any(|line| line.contains("was not waited for") && line.contains(name));
    assert!(done.status.code() == Some(1) && is_reported("stub") && is_reported("funeral"), "{stderr}");
}

/// Whether a process has a handler for a signal.
fn handles_signal(process: &str, signal: i32) -> bool {
    let status = fs::read_to_string(format!("/proc/{process}/status")).unwrap();
    let caught = status.lines().find_map(|line| line.strip_prefix("SigCgt:")).unwrap();
    (u64::from_str_radix(caught.trim(), 16).unwrap() >> (signal - 1)) & 1 == 1
}
