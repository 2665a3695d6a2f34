//! `civilhub_queue_messages` counts prefetched records, which the broker does not report, even if their router cannot either.

use std::time::Duration;

use bus::{
    Bus, Queue,
    rabbit::{RabbitBus, RabbitOptions},
};
use db::{
    Store,
    process::{self, Process},
};
use sqlx::Connection;
use time::macros::date;

use crate::support::{
    eventually, http,
    hub::{Backends, HubFolder, HubPlan, total},
    reserved_port,
};

const LIMIT: Duration = Duration::from_secs(120);

/// Returns the sum of `civilhub_queue_messages` over the record queues.
async fn queued_records(address: &str) -> i64 {
    let client = http::builder().timeout(LIMIT).build().unwrap();
    let metrics = client.get(format!("http://{address}/metrics")).send().await.unwrap().text().await.unwrap();
    let lines = metrics.lines().filter(|line| line.starts_with("civilhub_queue_messages{queue=\"records."));
    lines.map(|line| line.rsplit(' ').next().unwrap().parse::<i64>().unwrap()).sum()
}

#[tokio::test(flavor = "multi_thread")]
async fn backlog_includes_prefetched_records_that_no_heartbeat_reports() {
    let (dir, partner) = (tempfile::tempdir().unwrap(), reserved_port());
    let out = dir.path().join("province");
    let options = simulate::Options { persons: 60, seed: 1, out: out.clone(), today: date!(2017 - 07 - 15) };
    simulate::write(&options, &|_| ()).await.unwrap();
    let mut hub = HubFolder::write(HubPlan {
        dir: &dir.path().join("hub"),
        backends: Backends::servers().await,
        dibao: &out.join("urban-dibao/urban_dibao.sqlite"),
        stub: format!("http://{}/", partner.local_addr().unwrap()),
        rate: 0,
    });
    hub.set("CIVILHUB__HUB__SYSTEMS", "fund-payment");
    let Backends::Servers { amqp, prefix, postgres } = hub.backends().clone() else { unreachable!("this hub has servers") };
    let _adapters = hub.start(&["serve", "adapters"]);
    let address = hub.listen().await;

    // This test plays a frozen router: its consumers prefetch every record, and its last heartbeat reports none.
    let frozen = RabbitBus::connect(RabbitOptions { prefix, ..RabbitOptions::new(amqp) }).await.unwrap();
    let store = Store::open(&postgres).await.unwrap();
    let mut consumers = Vec::new();
    eventually(LIMIT, "the queues are sampled", async || db::repository::last_queue_sample_at(&store).await.unwrap() > 0).await;
    let names = db::repository::record_queue_names(&store).await.unwrap();
    let queues: Vec<Queue> = names.iter().filter_map(|name| Queue::parse(name)).collect();
    for queue in &queues {
        consumers.push(frozen.consume(queue, 1_000).await.unwrap());
    }
    let files = std::fs::read_dir(out.join("fund-payment")).unwrap().map(|entry| entry.unwrap().file_name());
    let file = files.map(|name| name.into_string().unwrap()).filter(|name| name.starts_with("PAY")).min().unwrap();
    hub.submit("fund-payment", &out.join("fund-payment").join(&file));
    eventually(LIMIT, "the file is read", async || hub.has_processed("fund-payment", &file)).await;
    let books = hub.books().await;
    let unrouted = total(&books, "received") - total(&books, "rejected");
    assert!(unrouted > 0, "{books:?}");
    let held = || queues.iter().map(|queue| frozen.held(queue)).sum::<u64>();
    eventually(LIMIT, "all records are prefetched", async || held() == unrouted.unsigned_abs()).await;
    eventually(LIMIT, "the broker reports no record", async || queued_records(&address).await == 0).await;
    let silent = Process { id: "frozen".to_owned(), role: "router".to_owned(), prefetch: 3_000, ..Process::default() };
    let mut tx = store.begin().await.unwrap();
    process::write_heartbeat(&mut tx, &silent).await.unwrap();
    tx.commit().await.unwrap();
    eventually(LIMIT, "another process counts the records", async || queued_records(&address).await == unrouted).await;

    // A real router takes the records over, but can neither commit them nor store a sample.
    let mut blocker = sqlx::PgConnection::connect(&postgres).await.unwrap();
    sqlx::raw_sql("BEGIN; LOCK TABLE queue_depth, arrival IN EXCLUSIVE MODE").execute(&mut blocker).await.unwrap();
    drop(consumers);
    frozen.close().await;
    let _router = hub.start(&["serve", "router"]);
    eventually(LIMIT, "the router listens", async || hub.listen().await != address).await;
    let address = hub.listen().await;
    eventually(LIMIT, "the router counts the records itself", async || queued_records(&address).await == unrouted).await;
}
