//! Operator commands sent to a running hub from another process, and reloading of changed files.

use std::{fs, time::Duration};

use axum::{Router, routing::post};

use crate::{
    sources::http::serve,
    support::{
        eventually,
        hub::{Backends, HubFolder, HubPlan},
        signal,
    },
};

const SAMPLE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/adapters/funeral/samples/hh.170703.dbf");

#[tokio::test(flavor = "multi_thread")]
async fn running_hub_obeys_pause_and_resume_and_reloads_changes() {
    let dir = tempfile::tempdir().unwrap();
    let stub = serve(Router::new().route("/hook", post(|| async { "" }))).await + "/hook";
    let dibao = dir.path().join("none.db");
    let hub = HubFolder::write(HubPlan { dir: dir.path(), backends: Backends::Embedded, dibao: &dibao, stub, rate: 0 });
    // This source is skipped for lack of its URL, which must not block reloads.
    let config = dir.path().join("civilhub.toml");
    fs::write(&config, fs::read_to_string(&config).unwrap().replace("URBAN_DIBAO_URL", "UNUSED")).unwrap();
    let running = hub.start(&["serve"]);
    hub.listen().await;
    assert_eq!(hub.log_lines("skipping the source"), 1);
    let inspector = hub.inspector().await;
    eventually(Duration::from_secs(60), "the console lists the skipped source", async || {
        inspector.left_out().await == ["urban-dibao"]
    })
    .await;
    let run = async |arguments: &[&str]| {
        let output = hub.run(arguments).await;
        assert!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
    };
    run(&["adapter", "pause", "funeral", "--reason", "its server is moved", "--by", "li"]).await;
    run(&["partner", "pause", "bigdata-platform"]).await;
    tokio::time::sleep(Duration::from_millis(1500)).await;
    let file = dir.path().join("HH170703.DBF");
    fs::copy(SAMPLE, &file).unwrap();
    hub.submit("funeral", &file);
    tokio::time::sleep(Duration::from_millis(1500)).await;
    assert!(!hub.has_processed("funeral", "HH170703.DBF"), "it is paused");
    let top = hub.json(&["top", "--once", "-o", "json"]).await;
    let line = top["systems"].as_array().unwrap().iter().find(|line| line["system"] == "funeral").unwrap().clone();
    assert_eq!((line["paused"]["who"].as_str(), line["paused"]["why"].as_str()), (Some("li"), Some("its server is moved")));
    reports_commands_without_effect(&hub).await;
    run(&["adapter", "resume", "funeral"]).await;
    eventually(Duration::from_secs(60), "the system goes on", async || hub.has_processed("funeral", "HH170703.DBF")).await;
    let waiting = async || {
        let top = hub.json(&["top", "--once", "-o", "json"]).await;
        let queues = top["queues"].as_array().unwrap();
        queues
            .iter()
            .find(|line| line["queue"] == "deliver.bigdata-platform")
            .map_or(0, |line| line["messages"].as_i64().unwrap())
    };
    eventually(Duration::from_secs(60), "deliveries wait", async || waiting().await > 0).await;
    run(&["partner", "resume", "bigdata-platform"]).await;
    eventually(Duration::from_secs(60), "deliveries go on", async || waiting().await == 0).await;

    // A script with an error is not loaded, and a valid one is.
    let program = dir.path().join("adapters/funeral/hh.vrl");
    let good = fs::read_to_string(&program).unwrap();
    fs::write(&program, format!("{good}\nx = (")).unwrap();
    eventually(Duration::from_secs(60), "the error is logged", async || hub.log_lines("keeping the current ones") == 1).await;
    fs::write(&program, format!("{good}\n# mended")).unwrap();
    eventually(Duration::from_secs(60), "the change is reloaded", async || hub.log_lines("partners were reloaded") == 1).await;
    run(&["adapter", "read-now", "funeral"]).await;
    reloads_on_sighup(&hub, running.id().unwrap()).await;
}

/// Commands that would have no effect must say so. `funeral` is paused at this point.
async fn reports_commands_without_effect(hub: &HubFolder) {
    for (arguments, code, expected) in [
        (["adapter", "pause", "funeral/"], 1, "CH-1011"),
        (["adapter", "resume", "funerl"], 1, "CH-1011"),
        (["partner", "pause", "./bigdata-platform"], 1, "CH-6601"),
        (["partner", "resume", "bigdata"], 1, "CH-6601"),
        (["adapter", "read-now", "funeral"], 0, "is paused"),
    ] {
        let output = hub.run(&arguments).await;
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.code() == Some(code) && stderr.contains(expected), "{arguments:?}: {stderr}");
    }
}

/// SIGHUP reloads instead of killing the hub. Under `nohup` the hub inherits the ignored signal from this process.
async fn reloads_on_sighup(hub: &HubFolder, process: u32) {
    signal("-HUP", &process.to_string()).await;
    let status = fs::read_to_string("/proc/self/status").unwrap();
    let ignored = status.lines().find_map(|line| line.strip_prefix("SigIgn:")).unwrap();
    let reloads = if u64::from_str_radix(ignored.trim(), 16).unwrap() & 1 == 1 { 1 } else { 2 };
    eventually(Duration::from_secs(60), "it reads again", async || hub.log_lines("partners were reloaded") == reloads).await;
}
