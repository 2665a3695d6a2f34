//! A three-node broker and a database with a standby, under load. The broker loses a node, is partitioned and loses its majority.
//! The database loses its standby, fails over and sees its old primary return. Nothing is lost or duplicated, and `/readyz`
//! reports the true state.
//!
//! The suite runs each scenario once, and `make stress NAME=failover` ten times. `make stress NAME=failover-latest` runs the
//! broker scenarios on RabbitMQ 4.2, and `CIVILHUB_CUT_OFF_ONLY=1` reduces them to the partition. Recovery times are printed.

use std::{
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};

use bus::{
    Bus, Topology,
    rabbit::{RabbitBus, RabbitOptions},
};
use tokio::{task::JoinHandle, time::sleep};

use super::faults::LoadedHub;
use crate::support::{
    broker::Broker,
    cluster::Cluster,
    eventually, http,
    hub::{Backends, HubFolder},
    postgres::Postgres,
};

/// Timeout for a node to rejoin, the hub to be ready or records to flow. All nodes share one machine.
const LIMIT: Duration = Duration::from_secs(180);

fn rounds() -> usize {
    std::env::var("CIVILHUB_FAILOVERS").ok().and_then(|text| text.parse().ok()).unwrap_or(1)
}

/// Enough persons for several minutes of load, or for one minute in a single round.
fn persons() -> u64 {
    if rounds() > 1 { 3_000 } else { 1_500 }
}

/// Recovery times by scenario.
#[derive(Default)]
struct Times(Vec<(&'static str, Vec<Duration>)>);

impl Times {
    fn note(&mut self, scenario: &'static str, since: Instant) {
        let took = since.elapsed();
        println!("{scenario}: ready and flowing after {took:.1?}");
        match self.0.iter_mut().find(|(name, _)| *name == scenario) {
            Some((_, times)) => times.push(took),
            None => self.0.push((scenario, vec![took])),
        }
    }

    fn print(mut self) {
        for (scenario, times) in &mut self.0 {
            times.sort();
            let (min, median, max) = (times[0], times[times.len() / 2], times[times.len() - 1]);
            println!("time to recover, {scenario}: {} times, min {min:.1?}, median {median:.1?}, max {max:.1?}", times.len());
        }
    }
}

/// Polls `/readyz` continuously.
struct Readiness {
    url: String,
    /// The time of each request, and whether the hub was ready.
    answers: Arc<Mutex<Vec<(Instant, bool)>>>,
    task: JoinHandle<()>,
}

impl Readiness {
    async fn watch(hub: &HubFolder) -> Self {
        let url = format!("http://{}/readyz", hub.listen().await);
        let answers: Arc<Mutex<Vec<(Instant, bool)>>> = Arc::default();
        let (address, results) = (url.clone(), Arc::clone(&answers));
        let task = tokio::spawn(async move {
            loop {
                let sent_at = Instant::now();
                let ready = probe(&address).await.is_ok();
                results.lock().unwrap().push((sent_at, ready));
                sleep(Duration::from_millis(100)).await;
            }
        });
        let watch = Self { url, answers, task };
        watch.wait_until_ready().await;
        watch
    }

    /// Waits until the hub is ready.
    async fn wait_until_ready(&self) {
        eventually(LIMIT, "the hub is ready again", async || probe(&self.url).await.is_ok()).await;
    }

    /// Waits until the hub reports this dependency as not ready, and checks that it stays unready for two more polls.
    async fn wait_until_missing(&self, dependency: &str) {
        let names = |text: String| text.lines().any(|line| line.starts_with(dependency) && !line.ends_with(": ready"));
        let is_reported = async || probe(&self.url).await.is_err_and(names);
        eventually(LIMIT, &format!("the hub says that it misses {dependency}"), is_reported).await;
        let since = Instant::now();
        let after = || self.answers.lock().unwrap().iter().filter(|(sent_at, _)| *sent_at >= since).copied().collect::<Vec<_>>();
        eventually(LIMIT, "two more polls are done", async || after().len() >= 2).await;
        assert!(after().iter().all(|(_, ready)| !ready), "the hub says that it is ready without {dependency}");
    }

    fn print(&self) {
        let answers = self.answers.lock().unwrap();
        let ready = answers.iter().filter(|(_, ready)| *ready).count();
        println!("/readyz: ready {ready} times, not ready {} times", answers.len() - ready);
    }
}

impl Drop for Readiness {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Returns the response body as the error if the hub is not ready.
async fn probe(url: &str) -> Result<(), String> {
    let client = http::builder().timeout(Duration::from_secs(5)).build().unwrap();
    let response = client.get(url).send().await.map_err(|error| error.to_string())?;
    if response.status() == 200 { Ok(()) } else { Err(response.text().await.unwrap_or_default()) }
}

#[tokio::test(flavor = "multi_thread")]
async fn hub_survives_broker_node_failures() {
    let cluster = Cluster::start().await;
    let mut times = Times::default();
    for round in 1..=rounds() {
        let vhost = format!("round{round}");
        let fixture = LoadedHub::with(persons(), LIMIT, &cluster.vhost(&vhost).await, Postgres::for_store().await).await;
        let readiness = Readiness::watch(fixture.hub()).await;
        cluster.sync().await;
        if std::env::var_os("CIVILHUB_CUT_OFF_ONLY").is_some() {
            cut_off(&cluster, &fixture, &readiness, &mut times).await;
        } else {
            kill(&cluster, &fixture, &readiness, &mut times).await;
            cut_off(&cluster, &fixture, &readiness, &mut times).await;
            lose_majority(&cluster, &fixture, &readiness, &mut times).await;
        }
        readiness.print();
        drop(readiness);
        fixture.finish().await;
        if round < rounds() {
            cluster.delete_vhost(&vhost).await;
        }
    }
    times.print();
}

/// The node that the hub is connected to dies, with the leaders of its queues.
async fn kill(cluster: &Cluster, fixture: &LoadedHub, readiness: &Readiness, times: &mut Times) {
    let node = in_use(cluster, 1).await;
    let began = Instant::now();
    cluster.kill(node).await;
    fixture.flows("a node that was killed").await;
    readiness.wait_until_ready().await;
    times.note("a node killed", began);
    cluster.restart(node).await;
    wait_for_full_cluster(cluster).await;
    fixture.flows("the node that is back").await;
}

/// Partitions the hub's node from the others, which continue. On RabbitMQ 3.10 that node pauses. On 4.2 it keeps its
/// connections and accepts new ones, so the hub must leave it.
async fn cut_off(cluster: &Cluster, fixture: &LoadedHub, readiness: &Readiness, times: &mut Times) {
    let node = in_use(cluster, 1).await;
    let began = Instant::now();
    cluster.isolate(node).await;
    eventually(LIMIT, "the others notice", async || cluster.seen_by(node % 3 + 1).await == 2).await;
    fixture.flows("a node that is cut off").await;
    readiness.wait_until_ready().await;
    times.note("a node cut off", began);
    connect_starting_at(node, fixture.hub()).await;
    cluster.heal(node).await;
    wait_for_full_cluster(cluster).await;
    fixture.flows("a cluster that is whole again").await;
}

/// Opens the bus as a starting process does, with `node` first in the URL.
async fn connect_starting_at(node: usize, hub: &HubFolder) {
    let Backends::Servers { amqp, prefix, .. } = hub.backends().clone() else { unreachable!("this hub has servers") };
    let hosts = amqp.split(['@', '/']).nth(3).unwrap();
    let mut rotated: Vec<&str> = hosts.split(',').collect();
    rotated.rotate_left(node - 1);
    let began = Instant::now();
    let options = RabbitOptions { prefix, ..RabbitOptions::new(amqp.replace(hosts, &rotated.join(","))) };
    let bus = RabbitBus::connect(options).await.unwrap();
    bus.declare(&Topology::default()).await.unwrap();
    println!("a start at the node that is cut off: connected after {:.1?}", began.elapsed());
    bus.close().await;
}

/// The only remaining node has no majority. Nothing flows, and the hub reports that it is not ready.
async fn lose_majority(cluster: &Cluster, fixture: &LoadedHub, readiness: &Readiness, times: &mut Times) {
    let node = in_use(cluster, 1).await;
    let (one, other) = (node % 3 + 1, (node + 1) % 3 + 1);
    let failed_connects = || fixture.hub().log_lines("the broker is not reachable");
    let before = failed_connects();
    cluster.kill(one).await;
    cluster.kill(other).await;
    // Readiness could flap until the node pauses (3.10) or the hub has given up on it (4.2).
    let is_unusable = async || cluster.is_closed(node).await || failed_connects() > before;
    eventually(LIMIT, "the last node is unusable", is_unusable).await;
    readiness.wait_until_missing("bus").await;
    let began = Instant::now();
    tokio::join!(cluster.restart(one), cluster.restart(other));
    fixture.flows("a majority that is back").await;
    readiness.wait_until_ready().await;
    times.note("two nodes killed, from their start", began);
    wait_for_full_cluster(cluster).await;
}

async fn in_use(cluster: &Cluster, via_node: usize) -> usize {
    let mut node = None;
    eventually(LIMIT, "the hub is connected", async || {
        node = cluster.in_use(via_node).await;
        node.is_some()
    })
    .await;
    node.unwrap()
}

async fn wait_for_full_cluster(cluster: &Cluster) {
    for node in 1..=3 {
        eventually(LIMIT, "all nodes see one another", async || cluster.seen_by(node).await == 3).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_hub_survives_a_failover_of_its_database() {
    let mut times = Times::default();
    for _ in 1..=rounds() {
        let primary = Postgres::private().await;
        let standby = primary.standby().await;
        let fixture = LoadedHub::with(persons(), LIMIT, &Broker::shared().await, both(primary.url(), standby.url())).await;
        let readiness = Readiness::watch(fixture.hub()).await;

        // The primary answers and waits for its standby at every commit.
        standby.kill().await;
        readiness.wait_until_missing("store").await;
        let began = Instant::now();
        standby.start().await;
        fixture.flows("a standby that is back").await;
        readiness.wait_until_ready().await;
        times.note("a standby gone, from its start", began);

        primary.kill().await;
        readiness.wait_until_missing("store").await;
        let began = Instant::now();
        standby.promote().await;
        fixture.flows("a failover of the database").await;
        readiness.wait_until_ready().await;
        times.note("a failover of the database, from its order", began);

        // The old primary does not know about the failover. Neither the running hub nor a new one may use it, because it lacks
        // the later commits.
        primary.start().await;
        fixture.flows("a former primary that came back is not chosen").await;
        // `doctor` must pick the current primary, not the first server that accepts writes.
        eventually(LIMIT, "the health check connects to the current primary", async || {
            let mut connection = db::health::connect(&both(primary.url(), standby.url()), LIMIT).await.unwrap();
            let port: i32 = sqlx::query_scalar("SELECT inet_server_port()").fetch_one(&mut connection).await.unwrap();
            standby.url().contains(&format!(":{port}/"))
        })
        .await;
        readiness.print();
        drop(readiness);
        fixture.finish().await;
    }
    times.print();
}

/// Builds a multi-host URL for two servers.
fn both(one: &str, other: &str) -> String {
    let server = |url: &str| url.split(['@', '/']).nth(3).unwrap().to_owned();
    format!("postgres://postgres@{},{}/hub", server(one), server(other))
}
