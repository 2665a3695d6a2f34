//! Waiting deliveries are in the database, so losing the bus loses none of them.

use std::{collections::BTreeSet, fs, time::Duration};

use serde_json::Value;

use super::{Province, Stub, assert_clean_exit, assert_exactly_once, drain, hub, province::name};
use crate::support::{
    eventually,
    hub::{Backends, HubFolder, total},
    signal,
};

#[tokio::test(flavor = "multi_thread")]
async fn losing_the_embedded_bus_folder_loses_no_delivery() {
    let (province, stub) = (Province::write(60).await, Stub::start().await);
    let hub = hub(&province, "hub", Backends::Embedded, &stub, 0);
    stub.set_unavailable(true);
    let mut child = hub.start(&["serve", "all"]);
    let files: Vec<_> = province.files("fund-payment", "PAY").into_iter().take(6).collect();
    files.iter().for_each(|file| hub.submit("fund-payment", file));
    eventually(Duration::from_secs(60), "all of it waits for the stub", async || {
        files.iter().all(|file| hub.has_processed("fund-payment", &name(file))) && only_the_stub_is_left(&hub).await
    })
    .await;
    merge_two(&hub).await;
    signal("-TERM", &child.id().unwrap().to_string()).await;
    assert_clean_exit(&hub, &mut child).await;
    let waiting = hub.books().await;

    fs::remove_dir_all(hub.data().join("bus")).unwrap();
    stub.set_unavailable(false);
    drain(&hub).await;
    let books = assert_exactly_once(&hub, &stub).await;
    assert_eq!(books["fund-payment"]["delivered"], waiting["fund-payment"]["in_flight"], "{books:?}");
    // Linking a payee by account may add a merge after the restart.
    assert!(total(&books, "delivered") >= total(&waiting, "in_flight"), "{books:?}");
}

async fn ledger(hub: &HubFolder) -> Vec<Value> {
    let export = String::from_utf8(hub.run(&["ledger", "export"]).await.stdout).unwrap();
    export.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

/// Queues a merge notification for the stub too. It must arrive, or the receiver would keep the retired key.
async fn merge_two(hub: &HubFolder) {
    let lines = ledger(hub).await;
    let received = lines.iter().filter(|line| line["kind"] == "received");
    let keys: BTreeSet<&str> = received.filter_map(|line| line["body"]["persons"][0].as_str()).collect();
    let (one, other) = (*keys.first().unwrap(), *keys.last().unwrap());
    assert!(hub.run(&["identity", "merge", one, other, "--reason", "one person"]).await.status.success());
    eventually(Duration::from_secs(60), "the merge waits for the stub", async || {
        hub.books().await.contains_key("person-index") && only_the_stub_is_left(hub).await
    })
    .await;
}

/// Whether every record is routed and in the lake. An unrouted record is in no table and would be lost with the bus.
async fn only_the_stub_is_left(hub: &HubFolder) -> bool {
    let lines = ledger(hub).await;
    let in_lake = i64::try_from(lines.iter().filter(|line| line["kind"] == "delivered").count()).unwrap();
    let books = hub.books().await;
    in_lake > 0 && total(&books, "in_flight") == in_lake && total(&books, "gap") == 0
}
