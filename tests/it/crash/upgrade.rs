//! A hub stops with waiting deliveries, a dead-lettered delivery and a half-fetched mailbox, and the next one finishes its work.
//!
//! The suite runs this version on both sides. `make stress NAME=upgrade` runs an earlier release first.

use std::{collections::BTreeSet, time::Duration};

use tokio::process::Child;

use super::{DRAIN, Province, Stub, assert_clean_exit, assert_exactly_once, drain, hub, mailbox, province::FileFeeder};
use crate::support::{
    eventually, http,
    hub::{Backends, HubFolder, earlier, total},
    reserved_port, signal,
};

/// The mailbox partner's position, and the ids of the deliveries that it has fetched.
#[derive(Default)]
struct MailboxReader {
    cursor: i64,
    received: BTreeSet<String>,
}

impl MailboxReader {
    /// Fetches one page, and returns how many deliveries the partner has now.
    async fn fetch(&mut self, address: &str, limit: usize) -> i64 {
        let (ids, next) = mailbox::fetch(address, self.cursor, limit).await.unwrap();
        self.cursor = next;
        for id in ids {
            assert!(self.received.insert(id.clone()), "{id} came twice");
        }
        self.received.len().try_into().unwrap()
    }
}

/// Starts all roles in one process. Returns it and its address once it is ready.
async fn serve(hub: &HubFolder) -> (Child, String) {
    let reserved = reserved_port();
    let (address, mut instance) = (reserved.local_addr().unwrap().to_string(), hub.clone());
    instance.set("CIVILHUB__HTTP__LISTEN", &address);
    let (child, url) = (instance.start(&["serve", "all"]), format!("http://{address}/readyz"));
    eventually(DRAIN, "the hub is ready", async || http::get(&url).await.is_ok_and(|reply| reply.status() == 200)).await;
    (child, address)
}

async fn stop(hub: &HubFolder, mut child: Child) {
    signal("-TERM", &child.id().unwrap().to_string()).await;
    assert_clean_exit(hub, &mut child).await;
}

async fn succeed(hub: &HubFolder, arguments: &[&str]) {
    let done = hub.run(arguments).await;
    assert!(done.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&done.stderr));
}

async fn upgrade_in_mid_flight(backends: Backends) {
    let (province, stub) = (Province::write(400).await, Stub::start().await);
    let mut new = hub(&province, "upgrade", backends, &stub, 0);
    mailbox::add(&mut new, &province.dir().join("upgrade"));
    let old = earlier().map_or_else(|| new.clone(), |folder| new.with_program(folder.join("civilhub")));
    let (mut files, mut reader) = (FileFeeder::new(&province), MailboxReader::default());
    let portion = files.left() / 6;

    stub.reject_next();
    let (child, address) = serve(&old).await;
    files.step(&old, portion);
    eventually(DRAIN, "the stub gets deliveries", async || stub.seen().effects >= 50).await;
    eventually(DRAIN, "the partner has begun to fetch", async || reader.fetch(&address, 10).await >= 10).await;
    stub.set_unavailable(true);
    files.step(&old, portion);
    eventually(DRAIN, "deliveries are waiting", async || total(&old.books().await, "in_flight") >= 50).await;
    files.step(&old, portion);
    stop(&old, child).await;
    assert!(total(&old.books().await, "parked") > 0);

    succeed(&new, &["migrate"]).await;
    stub.set_unavailable(false);
    let (child, _) = serve(&new).await;
    while files.left() > 0 {
        files.step(&new, usize::MAX);
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    stop(&new, child).await;
    drain(&new).await;
    // Later deliveries with the key of the rejected one are parked behind it.
    let parked = new.json(&["dead", "list", "--state", "parked", "--limit", "1000", "-o", "json"]).await;
    let count = parked.as_array().unwrap().len().to_string();
    succeed(&new, &["dead", "replay", "--state", "parked", "--count", &count, "--reason", "the partner accepts it now"]).await;
    drain(&new).await;
    let delivered = total(&assert_exactly_once(&new, &stub).await, "delivered");

    let (child, address) = serve(&new).await;
    eventually(DRAIN, "the partner has fetched the rest", async || reader.fetch(&address, 500).await == delivered).await;
    stop(&new, child).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn work_in_flight_is_finished_on_the_embedded_bus() {
    Box::pin(upgrade_in_mid_flight(Backends::Embedded)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn work_in_flight_is_finished_on_servers() {
    Box::pin(upgrade_in_mid_flight(Backends::servers().await)).await;
}
