//! Behaviour that the Helm chart relies on, with RabbitMQ and PostgreSQL.

use std::{fs, path::Path, process::Command, time::Duration};

use super::Site;
use crate::support::{broker::Broker, eventually, http, postgres::Postgres, program::Running, unique};

const LIMIT: Duration = Duration::from_secs(60);

async fn cluster(database: &str) -> Site {
    let mut site = Site::new();
    site.set("CIVILHUB__BUS__KIND", "rabbitmq");
    site.set("CIVILHUB__BUS__URL", &Broker::shared().await);
    site.set("CIVILHUB__BUS__PREFIX", &format!("{}.", unique("pods")));
    site.set("CIVILHUB__BUS__PARTITIONS", "2");
    site.set("CIVILHUB__STORE__URL", database);
    site.set("CIVILHUB__KEYS__FILE", "keys.toml");
    site.set("CIVILHUB__PATHS__INBOX", "inbox");
    site.set("CIVILHUB__HUB__SYSTEMS", "funeral");
    site
}

fn submit_file(site: &Site) {
    let sample = Path::new(env!("CARGO_MANIFEST_DIR")).join("adapters/funeral/samples/hh.170703.dbf");
    fs::create_dir_all(site.path("inbox/funeral")).unwrap();
    fs::copy(sample, site.path("inbox/funeral/HH201707.DBF")).unwrap();
}

/// Each run gets an empty data folder, as a new pod does.
#[tokio::test(flavor = "multi_thread")]
async fn new_pod_detects_a_restore_that_was_not_declared() {
    let (original, backup) = (Postgres::database().await, Postgres::database().await);
    let mut site = cluster(&original).await;
    let run_pod = |site: &Site, name: &str| site.expect(0, &format!("serve --once --data {name}"));
    run_pod(&site, "first");
    let dump = format!("pg_dump '{original}' | psql --quiet --set ON_ERROR_STOP=1 '{backup}'");
    let copied = Command::new("bash").args(["-o", "pipefail", "-c", &dump]).output().unwrap();
    assert!(copied.status.success(), "{copied:?}");
    submit_file(&site);
    assert!(!run_pod(&site, "second").contains("CH-8008"));
    site.set("CIVILHUB__STORE__URL", &backup);
    let log = run_pod(&site, "third");
    assert!(log.contains("CH-8008"), "{log}");
    assert!(site.expect(0, "books -o json").contains("\"received\": 3"), "the file is read again");
    assert!(!run_pod(&site, "fourth").contains("CH-8008"));
}

/// Returns the value of the autoscaler's query over one process's metrics.
async fn oldest_record_seconds(address: &str) -> f64 {
    let metrics = http::get(format!("http://{address}/metrics")).await.unwrap().text().await.unwrap();
    let ages = metrics.lines().filter(|line| line.starts_with("civilhub_queue_oldest_seconds{queue=\"records."));
    ages.map(|line| line.rsplit(' ').next().unwrap().parse().unwrap()).fold(0.0, f64::max)
}

#[tokio::test(flavor = "multi_thread")]
async fn autoscaler_signal_rises_while_records_wait_and_falls_when_a_router_is_added() {
    let site = cluster(&Postgres::database().await).await;
    submit_file(&site);
    let mut adapters = site.serve("adapters");
    let address = adapters.wait_for("listen=", LIMIT);
    eventually(LIMIT, "the signal rises", async || oldest_record_seconds(&address).await >= 3.0).await;
    let _router = Running::start(site.command("serve router"), &site.path("router.log"));
    eventually(LIMIT, "the signal falls", async || oldest_record_seconds(&address).await == 0.0).await;
}
