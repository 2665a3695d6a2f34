//! Three replicas of every role share the work. Freezing, killing and adding processes under load loses nothing, doubles nothing
//! and keeps the order per key.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};

use db::Store;
use leases::Owner;
use tokio::process::Child;

use super::{Province, Stub, assert_clean_exit, assert_exactly_once, drain, hub, province::FileFeeder};
use crate::support::{
    eventually, http,
    hub::{Backends, HubFolder},
    inspector::sum,
    program, reserved_port, signal,
};

const TIMEOUT: Duration = Duration::from_secs(240);
/// The number of leases of each kind that this hub has.
const LEASES: [(&str, usize); 5] = [("partition.", 6), ("source.", 4), ("partner.", 1), ("lake.", 12), ("supervision.", 12)];

struct Replicas {
    hub: HubFolder,
    store: Store,
    /// Each process with its HTTP address, by process id.
    processes: BTreeMap<i64, (Child, String)>,
}

impl Replicas {
    async fn start(&mut self, role: &str) -> i64 {
        let reserved = reserved_port();
        let (address, mut instance) = (reserved.local_addr().unwrap().to_string(), self.hub.clone());
        instance.set("CIVILHUB__HTTP__LISTEN", &address);
        let child = instance.start(&["serve", role]);
        let url = format!("http://{address}/readyz");
        eventually(TIMEOUT, "the process is ready", async || http::get(&url).await.is_ok_and(|reply| reply.status() == 200))
            .await;
        let pid = i64::from(child.id().unwrap());
        self.processes.insert(pid, (child, address));
        pid
    }

    /// Waits until exactly the processes `pids` own all the work, and no two shares of a kind differ by more than one lease.
    async fn share_fairly(&self, pids: &[i64]) {
        let is_fair = async || {
            let owners = leases::owners(&self.store).await.unwrap();
            let is_spread = |(kind, total): (&str, usize)| {
                let shares: Vec<usize> = owners.iter().map(|owner| share(owner, kind)).collect();
                shares.iter().sum::<usize>() == total
                    && shares.iter().all(|one| shares.iter().all(|other| one.abs_diff(*other) <= 1))
            };
            owners.iter().map(|owner| owner.pid).collect::<BTreeSet<_>>() == pids.iter().copied().collect()
                && LEASES.into_iter().all(is_spread)
        };
        eventually(TIMEOUT, "the work is shared fairly", is_fair).await;
    }

    async fn metrics(&self, pid: i64) -> String {
        http::get(format!("http://{}/metrics", self.processes[&pid].1)).await.unwrap().text().await.unwrap()
    }

    /// Freezes a router in the middle of a commit, where it holds the lock on its ledger chain. Returns its process id.
    async fn freeze_in_a_transaction(&self, feed: impl FnOnce()) -> i64 {
        let mut blocker = self.store.begin().await.unwrap();
        blocker.execute("LOCK TABLE fence IN EXCLUSIVE MODE", &[]).await.unwrap();
        feed();
        let sql = "SELECT m.pid FROM pg_locks l JOIN pg_stat_activity a ON a.pid = l.pid \
                   JOIN lease_member m ON a.application_name LIKE '%' || m.session_tag \
                   WHERE l.relation = to_regclass('fence') AND NOT l.granted AND a.datname = current_database()";
        let mut pid = None;
        eventually(TIMEOUT, "a router waits inside its commit", async || {
            pid = self.store.read(sql, &[]).await.unwrap().first().map(|row| row.int(0));
            pid.is_some()
        })
        .await;
        signal("-STOP", &pid.unwrap().to_string()).await;
        blocker.commit().await.unwrap();
        pid.unwrap()
    }

    async fn deliver_everything(&self) {
        let inspector = self.hub.inspector().await;
        eventually(TIMEOUT, "everything is delivered", async || {
            let books = inspector.books().await;
            sum(&books, |line| line.received) > 0 && sum(&books, |line| line.in_flight + line.gap.abs()) == 0
        })
        .await;
        inspector.close().await;
    }
}

fn share(owner: &Owner, kind: &str) -> usize {
    owner.leases.iter().filter(|name| name.starts_with(kind)).count()
}

fn has_routed(metrics: &str) -> bool {
    metrics.lines().any(|line| line.starts_with("civilhub_records_routed_total") && !line.ends_with(" 0"))
}

fn has_written_to_the_lake(metrics: &str) -> bool {
    let is_lake = |line: &str| line.starts_with("civilhub_deliveries_total") && line.contains("bigdata-platform");
    metrics.lines().any(|line| is_lake(line) && !line.ends_with(" 0"))
}

#[tokio::test(flavor = "multi_thread")]
async fn replicas_share_the_work_and_take_over_from_frozen_and_killed_ones() {
    let (province, stub) = (Province::write(400).await, Stub::start().await);
    let mut hub = hub(&province, "replicas", Backends::servers().await, &stub, 0).with_program(program::optimised());
    hub.set("CIVILHUB__BUS__PARTITIONS", "6");
    let Backends::Servers { postgres, .. } = hub.backends() else { unreachable!("this hub has servers") };
    let store = Store::open(postgres).await.unwrap();
    let (mut replicas, mut files) =
        (Replicas { hub: hub.clone(), store, processes: BTreeMap::new() }, FileFeeder::new(&province));
    let (mut pids, portion) = (Vec::new(), files.left() / 5);
    for _ in 0..3 {
        pids.push(replicas.start("all").await);
    }
    replicas.share_fairly(&pids).await;
    files.step(&hub, portion);
    for pid in &pids {
        eventually(TIMEOUT, "every replica routes records", async || has_routed(&replicas.metrics(*pid).await)).await;
        assert!(
            replicas.metrics(*pid).await.lines().any(|line| line.starts_with("civilhub_lease_held{") && line.ends_with(" 1"))
        );
    }
    let payments = format!("lake.{}", bus::shard_of("assistance-payment"));
    for owner in leases::owners(&replicas.store).await.unwrap().iter().filter(|owner| owner.leases.contains(&payments)) {
        let writes = async || has_written_to_the_lake(&replicas.metrics(owner.pid).await);
        eventually(TIMEOUT, "the owner of a shard writes its tables", writes).await;
    }
    let shown = hub.json(&["top", "--once", "-o", "json"]).await;
    let shown: BTreeSet<i64> = shown["processes"].as_array().unwrap().iter().map(|one| one["pid"].as_i64().unwrap()).collect();
    assert_eq!(shown, pids.iter().copied().collect());

    // The others must finish the frozen router's records while it is still frozen.
    let frozen = replicas.freeze_in_a_transaction(|| files.step(&hub, portion)).await;
    let (began, running): (_, Vec<i64>) = (Instant::now(), pids.iter().copied().filter(|pid| *pid != frozen).collect());
    replicas.share_fairly(&running).await;
    let taken_over = began.elapsed();
    replicas.deliver_everything().await;
    println!("a frozen router: leases taken over after {taken_over:.1?}, its records delivered after {:.1?}", began.elapsed());
    files.step(&hub, portion);
    signal("-CONT", &frozen.to_string()).await;
    replicas.share_fairly(&pids).await;

    files.step(&hub, portion);
    let killed = pids.remove(0);
    replicas.processes.remove(&killed).unwrap().0.kill().await.unwrap();
    replicas.share_fairly(&pids).await;

    let dedicated = replicas.start("supervision").await;
    eventually(TIMEOUT, "the routers hand supervision over", async || {
        leases::owners(&replicas.store)
            .await
            .unwrap()
            .iter()
            .any(|owner| owner.pid == dedicated && share(owner, "supervision.") == 12)
    })
    .await;
    while files.left() > 0 {
        files.step(&hub, usize::MAX);
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    for (pid, (mut child, _)) in replicas.processes {
        signal("-TERM", &pid.to_string()).await;
        assert_clean_exit(&hub, &mut child).await;
    }
    drain(&hub).await;
    assert_exactly_once(&hub, &stub).await;
}
