//! Crash tests: the hub is killed at random moments or by a poison record, or its servers fail.
//!
//! For longer runs, set `CIVILHUB_KILLS=100` (more kills and records) or `CIVILHUB_LONG=1` (freeze the broker for a minute).
//! `CIVILHUB_SEED=…` repeats the kill times of an earlier run.

use std::{collections::BTreeSet, time::Duration};

use bus::{
    Bus, Queue,
    embedded::EmbeddedBus,
    rabbit::{RabbitBus, RabbitOptions},
};
use tokio::process::Child;

use crate::support::{
    hub::{Backends, Books, HubFolder, HubPlan, total},
    once,
};
use province::{Province, rows_of_lake};
use stub::Stub;

mod cluster;
mod faults;
mod idle;
mod kills;
mod mailbox;
#[cfg(feature = "faults")]
mod poison;
mod province;
mod redelivery;
mod replicas;
mod rolling;
mod stub;
mod upgrade;

/// Timeout for an undisturbed run to finish on a busy machine.
const DRAIN: Duration = Duration::from_secs(400);

/// A hub in the folder `name` beside the province, with the stub as its partner.
fn hub(province: &Province, name: &str, backends: Backends, stub: &Stub, rate: u32) -> HubFolder {
    let (dir, dibao) = (province.dir().join(name), province.dibao());
    HubFolder::write(HubPlan { dir: &dir, backends, dibao: &dibao, stub: stub.url.clone(), rate })
}

/// Runs the hub until nothing is left to do.
async fn drain(hub: &HubFolder) {
    let mut child = hub.start(&["serve", "all", "--once"]);
    assert_clean_exit(hub, &mut child).await;
}

async fn assert_clean_exit(hub: &HubFolder, child: &mut Child) {
    let Ok(status) = tokio::time::timeout(DRAIN, child.wait()).await else {
        panic!("the hub does not finish: {:?}\n{}", hub.books().await, hub.log_tail());
    };
    let status = status.unwrap();
    assert!(status.success(), "{status}: {}", hub.log_tail());
}

/// Asserts that each record had exactly one effect at each receiver and that all counts agree. Returns the reconciliation totals.
async fn assert_exactly_once(hub: &HubFolder, stub: &Stub) -> Books {
    once::without_retry(Box::pin(assert_counts_agree(hub, stub))).await
}

async fn assert_counts_agree(hub: &HubFolder, stub: &Stub) -> Books {
    let books = hub.books().await;
    for column in ["gap", "in_flight", "parked"] {
        if total(&books, column) != 0 {
            let letters = hub.run(&["dead", "list", "--state", "parked", "--limit", "10"]).await.stdout;
            panic!("{column}: {books:#?}\n{}\n{}", String::from_utf8_lossy(&letters), hub.log_tail());
        }
    }
    let delivered = usize::try_from(total(&books, "delivered")).unwrap();
    stub.check();
    assert_eq!(stub.seen().effects, delivered, "effects at the stub");
    let tables = rows_of_lake(&hub.lake()).await;
    for (dataset, ids) in &tables {
        let distinct: BTreeSet<&String> = ids.iter().collect();
        assert_eq!(distinct.len(), ids.len(), "{dataset} has a delivery twice");
    }
    let rows: usize = tables.values().map(Vec::len).sum();
    assert_eq!(rows, delivered, "rows of the lake");
    let ledger = hub.json(&["ledger", "verify", "-o", "json"]).await;
    assert_eq!(ledger["faults"].as_array().unwrap().len(), 0, "{ledger}");
    queues_are_empty(hub).await;
    books
}

/// Includes the bus's dead-letter queue, which reconciliation does not see.
async fn queues_are_empty(hub: &HubFolder) {
    let bus: std::sync::Arc<dyn Bus> = match hub.backends() {
        Backends::Embedded => EmbeddedBus::open(&hub.data().join("bus")).unwrap(),
        Backends::Servers { amqp, prefix, .. } => {
            RabbitBus::connect(RabbitOptions { prefix: prefix.clone(), ..RabbitOptions::new(amqp) }).await.unwrap()
        }
    };
    for queue in Queue::records(16).chain([Queue::Dead]) {
        let depth = bus.depth(&queue).await.unwrap();
        assert_eq!(depth.ready + depth.unsettled, 0, "{}", queue.name());
    }
    bus.close().await;
}
