//! Each rule fires on the metrics of a hub with the real fault, and no rule fires on those of a healthy hub.

use std::{collections::BTreeSet, fs, os::unix::fs::PermissionsExt, path::Path, time::Duration};

use model::clock;
use tempfile::TempDir;

use super::timeline::{MetricTimeline, scrape};
use crate::{
    operability::{hub, submit_sample},
    support::{
        broker::Broker,
        certificates, eventually,
        hub::{Backends, HubFolder, total},
        postgres::Postgres,
        proxy::{Fault, Proxy},
        script, signal, unique,
    },
};

const LIMIT: Duration = Duration::from_secs(60);

/// Whether any series with this prefix has at least the given value.
async fn shows(address: &str, series: &str, least: f64) -> bool {
    scrape(address).await.iter().any(|(name, value)| name.starts_with(series) && *value >= least)
}

async fn until(address: &str, series: &str, least: f64) {
    eventually(LIMIT, series, async || shows(address, series, least).await).await;
}

fn names<const N: usize>(names: [&str; N]) -> BTreeSet<String> {
    names.map(|name| format!("Civilhub{name}")).into()
}

fn edit(dir: &TempDir, file: &str, change: impl Fn(String) -> String) {
    let path = dir.path().join("hub").join(file);
    let text = fs::read_to_string(&path).unwrap();
    let changed = change(text.clone());
    assert_ne!(text, changed, "the edit no longer matches {file}");
    fs::write(path, changed).unwrap();
}

/// Configures the adapter to accept the files that [`cards`] writes.
fn plain_cards(dir: &TempDir) {
    edit(dir, "adapters/senior-allowance/adapter.toml", |text| {
        text.replace("trailer = \"count-md5\"\n", "").replace("\"正常\" =", "A = \"active\"\n\"正常\" =")
    });
}

/// Submits a full load of `count` senior cards.
fn cards(hub: &HubFolder, dir: &TempDir, name: &str, count: usize) {
    let mut text = "LNZH,XM,SFZH,CSRQ,HKDM,JTJE,YHKH,ZT\n".to_owned();
    for number in 0..count {
        text += &format!("LN{number:012},LI,,19270315,220171001001,100.0,6217990220171234560,A\n");
    }
    fs::write(dir.path().join(name), text).unwrap();
    hub.submit("senior-allowance", &dir.path().join(name));
}

#[tokio::test(flavor = "multi_thread")]
async fn alerts_fire_on_data_and_receiver_faults_but_not_on_a_healthy_hub() {
    script("common/install.sh", &["prometheus"]).await;
    let dir = tempfile::tempdir().unwrap();
    let mut hub = hub(&dir, Backends::Embedded);
    let _healthy = hub.start(&["serve"]);
    let address = hub.listen().await;
    until(&address, "civilhub_role_silent", 0.0).await;
    until(&address, "civilhub_source_last_success", 1.0).await;
    let mut story = MetricTimeline::default();
    story.sample(&address).await;
    tokio::time::sleep(Duration::from_secs(3)).await;
    story.sample(&address).await;
    // The workday calendar expires in a healthy hub too.
    assert_eq!(&story.fired_in_a_day(None) - &names(["WorkdaysEnd"]), BTreeSet::new());
    drop(_healthy);

    // Inject an unavailable source, records without an agreement, invalid records and a full load that shrank. The receiver and
    // the trace collector are unavailable too.
    hub.set("CIVILHUB__HUB__SYSTEMS", "funeral,fund-payment,senior-allowance,urban-dibao");
    hub.set("CIVILHUB__TRACES__URL", "http://127.0.0.1:9");
    plain_cards(&dir);
    edit(&dir, "adapters/senior-allowance/card.vrl", |text| text.replace("\"kind\": \"SENIOR\"", "\"kind\": \"OTHER WORDS\""));
    for partner in ["partners/stub.toml", "partners/bigdata-platform.toml"] {
        edit(&dir, partner, |text| {
            let parts = text.split("[[agreement]]").filter(|part| !part.contains("dataset = \"assistance-payment\""));
            parts.collect::<Vec<_>>().join("[[agreement]]")
        });
    }
    let (faulty, address) = restart(&hub).await;
    let mut story = MetricTimeline::default();
    story.sample(&address).await;
    submit_sample(&hub, &dir, "funeral", "hh.170703.dbf", "HH170703.DBF");
    submit_sample(&hub, &dir, "fund-payment", "pay.batch.txt", "PAY20170710.txt");
    cards(&hub, &dir, "GL_full20170701.csv", 40);
    until(&address, "civilhub_records_routed_total{outcome=\"rejected\"", 1.0).await;
    cards(&hub, &dir, "GL_full20170801.csv", 10);
    for (series, least) in [
        ("civilhub_full_loads_held", 1.0),
        ("civilhub_circuit_state{subscription=\"stub\"}", 2.0),
        ("civilhub_dead_letters_open{stage=\"route\",state=\"parked\"}", 1.0),
        ("civilhub_trace_spans_dropped_total", 1.0),
        ("civilhub_queue_oldest_seconds{queue=\"deliver.stub\"}", 2.0),
    ] {
        until(&address, series, least).await;
    }
    story.sample(&address).await;
    let expected = names([
        "DeliveriesWait",
        "LoadHeld",
        "ManyRejected",
        "ParkedLettersStand",
        "ReceiverAway",
        "RecordsSetAside",
        "SourceNeverRead",
        "TracesDropped",
    ]);
    assert_eq!(story.fired_in_a_day(Some(&expected)), expected);
    drop(faulty);
    check_process_alerts(&hub).await;
}

/// The metric must be set even though a paused system is never polled.
#[tokio::test(flavor = "multi_thread")]
async fn held_load_of_a_paused_system_is_reported_after_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let mut hub = hub(&dir, Backends::Embedded);
    hub.set("CIVILHUB__HUB__SYSTEMS", "senior-allowance");
    fs::remove_file(dir.path().join("hub/partners/stub.toml")).unwrap();
    assert!(hub.run(&["serve", "--once"]).await.status.success());
    assert!(hub.run(&["adapter", "pause", "senior-allowance"]).await.status.success());
    let store = db::Store::open(&format!("sqlite://{}", hub.data().join("hub.db").display())).await.unwrap();
    let held = "INSERT INTO full_load (system, object, id, keys, file, state, sequence, occurred_at, unread, max_drop, known, vanished, \
                deleted, at, note) VALUES ('senior-allowance', 'GL_FULL', 'one', 'GL_FULL', '', 'held', 0, '', 0, 0, 9, 9, 0, 1, '')";
    store.write(held, &[]).await.unwrap();
    store.close().await;
    let report = String::from_utf8(hub.run(&["doctor", "-o", "json"]).await.stdout).unwrap();
    assert!(report.contains("CH-3510") && report.contains("`senior-allowance` has full loads whose deletions wait"), "{report}");
    let _hub = hub.start(&["serve"]);
    until(&hub.listen().await, "civilhub_full_loads_held{system=\"senior-allowance\"}", 1.0).await;
}

/// Covers an unreadable file, supervision rules that do not load, and a mailbox that nobody fetches.
#[tokio::test(flavor = "multi_thread")]
async fn alerts_fire_on_background_failures() {
    script("common/install.sh", &["prometheus"]).await;
    let dir = tempfile::tempdir().unwrap();
    let (program, rules) = (dir.path().join("unprivileged"), dir.path().join("rules"));
    let lower = "[ \"$(id -u)\" != 0 ] || set -- setpriv --bounding-set=-dac_override,-dac_read_search \"$@\"";
    fs::write(&program, format!("#!/bin/sh\nset -- '{}' \"$@\"\n{lower}\nexec \"$@\"\n", crate::support::program::PROGRAM))
        .unwrap();
    fs::set_permissions(&program, PermissionsExt::from_mode(0o755)).unwrap();
    let mut hub = hub(&dir, Backends::Embedded).with_program(program);
    fs::create_dir(&rules).unwrap();
    fs::write(rules.join("R1.toml"), "severity = 'hihg'").unwrap();
    hub.set("CIVILHUB__PATHS__RULES", rules.to_str().unwrap());
    assert!(hub.run(&["migrate"]).await.status.success());
    let store = db::Store::open(&format!("sqlite://{}", hub.data().join("hub.db").display())).await.unwrap();
    store.write("INSERT INTO mailbox_head (partner, cursor, acknowledged) VALUES ('stub', 1, 0)", &[]).await.unwrap();
    let insert = "INSERT INTO mailbox (partner, cursor, delivery_id, size, body, at) VALUES ('stub', 1, 'd', 2, '{}', $1)";
    store.write(insert, &[(clock::millis() - 2 * clock::DAY_MS).into()]).await.unwrap();
    store.close().await;
    submit_sample(&hub, &dir, "funeral", "hh.170703.dbf", "HH170703.DBF");
    fs::set_permissions(hub.data().join("inbox/funeral/HH170703.DBF"), PermissionsExt::from_mode(0o0)).unwrap();
    submit_sample(&hub, &dir, "funeral", "hh.170704-quirks.dbf", "HH170704.DBF");
    let (mut running, address) = restart(&hub).await;
    let (mut story, failures) = (MetricTimeline::default(), "civilhub_upkeep_failures_total{part=\"supervision\"}");
    for count in [1.0, 2.0] {
        until(&address, failures, count).await;
        story.sample(&address).await;
    }
    until(&address, "civilhub_rows_read_total{system=\"funeral\"}", 1.0).await;
    until(&address, "civilhub_source_failures_total{system=\"funeral\"}", 1.0).await;
    let expected = names(["MailboxWaits", "UpkeepFails"]);
    assert_eq!(story.fired_in_a_day(Some(&expected)), expected);
    // `serve --once` must fail instead of waiting for the file forever.
    running.kill().await.unwrap();
    assert!(hub.run(&["partner", "pause", "stub", "--reason", "it is away"]).await.status.success());
    let once = hub.run(&["serve", "--once"]).await;
    assert_eq!(once.status.code(), Some(1));
    assert!(String::from_utf8_lossy(&once.stderr).contains("a file of `funeral` is not readable"), "{once:?}");
}

/// Runs a hub that leaks memory next to a hub of another version.
#[cfg(feature = "faults")]
#[tokio::test(flavor = "multi_thread")]
async fn alerts_fire_on_a_memory_leak_and_on_mixed_versions() {
    script("common/install.sh", &["prometheus"]).await;
    let (dir, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    // Fake another version by patching the version number in the binary.
    let version = env!("CARGO_PKG_VERSION");
    let change = format!("s/{}/{}/g", version.replace('.', "[.]"), version.replace(|c: char| c.is_ascii_digit(), "9"));
    let path = other.path().join("civilhub");
    let mut sed = std::process::Command::new("sed");
    sed.args([&change, crate::support::program::PROGRAM]).env("LC_ALL", "C").stdout(fs::File::create(&path).unwrap());
    assert!(sed.status().unwrap().success());
    // A file that is open for writing cannot be run.
    drop(sed);
    fs::set_permissions(&path, PermissionsExt::from_mode(0o755)).unwrap();
    let mut leaking = hub(&dir, Backends::Embedded);
    leaking.set("CIVILHUB_FAULT_MEMORY", "400");
    let newer = hub(&other, Backends::Embedded).with_program(path);
    let _both = [leaking.start(&["serve"]), newer.start(&["serve"])];
    let addresses = [leaking.listen().await, newer.listen().await];
    let mut story = MetricTimeline::default();
    for _ in 0..2 {
        story.sample_all(&addresses.each_ref().map(String::as_str)).await;
    }
    story.must_fire(&names(["Memory", "VersionsDiffer"]));
}

/// Runs a hub with unrouted records, and an agreement and a certificate that expire in ten days. Then runs it again twenty years
/// later.
#[tokio::test(flavor = "multi_thread")]
async fn alerts_fire_on_expiry_and_on_a_reconciliation_gap() {
    script("common/install.sh", &["prometheus", "libfaketime"]).await;
    let dir = tempfile::tempdir().unwrap();
    let mut hub = hub(&dir, Backends::Embedded);
    let soon = format!("valid_to = \"{}\"", clock::iso_date(clock::today() + time::Duration::days(10)));
    edit(&dir, "partners/bigdata-platform.toml", |text| {
        let lines = text.lines().map(|line| if line.starts_with("valid_to = \"2") { soon.as_str() } else { line });
        lines.collect::<Vec<_>>().join("\n")
    });
    certificates::issue(dir.path(), "server", 10);
    hub.set("CIVILHUB__TLS__LISTEN", "127.0.0.1:0");
    hub.set("CIVILHUB__TLS__CERTIFICATE", dir.path().join("server.pem").to_str().unwrap());
    hub.set("CIVILHUB__TLS__KEY", dir.path().join("server.key").to_str().unwrap());
    assert!(hub.run(&["migrate"]).await.status.success());
    let store = db::Store::open(&format!("sqlite://{}", hub.data().join("hub.db").display())).await.unwrap();
    let lost = "INSERT INTO handed_over (system, bookdate, records, refused) VALUES ('funeral', '2017-07-03', 5, 0)";
    store.write(lost, &[]).await.unwrap();
    store.close().await;
    scrape_hub_with_gap(&hub).await.must_fire(&names(["AgreementEnds", "BooksGap", "CertificateEnds"]));

    // The built-in holiday notices cannot be removed, so move the clock instead. The dynamic loader expands `$LIB`.
    hub.set("LD_PRELOAD", "/usr/$LIB/faketime/libfaketimeMT.so.1");
    hub.set("FAKETIME", "+7300d");
    hub.set("DONT_FAKE_MONOTONIC", "1");
    scrape_hub_with_gap(&hub).await.must_fire(&names(["CertificateExpires", "WorkdaysEnd"]));
}

/// Starts a hub with a reconciliation gap, waits for the gap and certificate metrics, and returns two scrapes.
async fn scrape_hub_with_gap(hub: &HubFolder) -> MetricTimeline {
    let (mut process, address) = restart(hub).await;
    until(&address, "civilhub_books_gap_records", 1.0).await;
    until(&address, "civilhub_certificate_days_left", f64::MIN).await;
    let mut story = MetricTimeline::default();
    story.sample(&address).await;
    story.sample(&address).await;
    process.kill().await.unwrap();
    story
}

/// Starts the hub again. Returns the process and its listen address, which may equal the previous one.
async fn restart(hub: &HubFolder) -> (tokio::process::Child, String) {
    let starts = hub.log_lines("the hub is ready");
    let process = hub.start(&["serve"]);
    eventually(LIMIT, "the restarted hub is ready", async || hub.log_lines("the hub is ready") > starts).await;
    let address = hub.listen().await;
    until(&address, "civilhub_role_silent", 0.0).await;
    (process, address)
}

/// Checks the alerts for restarts, file descriptor exhaustion and source records that are missing from the hub.
async fn check_process_alerts(hub: &HubFolder) {
    let mut story = MetricTimeline::default();
    let mut process: Option<(tokio::process::Child, String)> = None;
    for _ in 0..5 {
        drop(process.take());
        let (_, address) = process.insert(restart(hub).await);
        story.sample(address).await;
    }
    story.must_fire(&names(["Restarts"]));
    // Wait until the process has opened its long-lived descriptors before counting them.
    tokio::time::sleep(Duration::from_secs(3)).await;
    let (process, address) = process.unwrap();
    let id = process.id().unwrap().to_string();
    let open = fs::read_dir(Path::new("/proc").join(&id).join("fd")).unwrap().count() + 4;
    let limited =
        tokio::process::Command::new("prlimit").args(["--pid", &id, &format!("--nofile={open}")]).status().await.unwrap();
    assert!(limited.success());
    let mut story = MetricTimeline::default();
    story.sample(&address).await;
    story.sample(&address).await;
    story.must_fire(&names(["Descriptors"]));
    drop(process);

    // Simulate restoring the database from an old backup.
    let store = db::Store::open(&format!("sqlite://{}", hub.data().join("hub.db").display())).await.unwrap();
    for table in ["arrival", "fence", "dead"] {
        store.write(&format!("DELETE FROM {table}"), &[]).await.unwrap();
    }
    store.close().await;
    let (_hub, address) = restart(hub).await;
    // The result of a CLI audit must appear in the metrics of the running hub without a restart.
    until(&address, "civilhub_source_missing_records{system=\"funeral\"}", 0.0).await;
    assert_eq!(hub.run(&["adapter", "audit", "funeral"]).await.status.code(), Some(1));
    until(&address, "civilhub_source_missing_records{system=\"funeral\"}", 1.0).await;
    let mut story = MetricTimeline::default();
    story.sample(&address).await;
    story.sample(&address).await;
    story.must_fire(&names(["RecordsMissing"]));
}

#[tokio::test(flavor = "multi_thread")]
async fn alerts_fire_on_broker_and_database_failures() {
    script("common/install.sh", &["prometheus"]).await;
    let dir = tempfile::tempdir().unwrap();
    let (amqp, postgres) = (Broker::shared().await, Postgres::private().await);
    let behind = async |url: &str| {
        let (before, host) = url.split_once('@').unwrap();
        let (host, after) = host.split_once('/').unwrap_or((host, ""));
        let proxy = Proxy::start(host).await;
        let url = format!("{before}@{}/{after}", proxy.address());
        (proxy, url)
    };
    let ((broker, amqp), (database, url)) = (behind(&amqp).await, behind(postgres.url()).await);
    let backends = Backends::Servers { amqp, prefix: format!("{}.", unique("alerts")), postgres: url };
    let mut hub = hub(&dir, backends);
    hub.set("CIVILHUB__BUS__CONFIRM_TIMEOUT", "1s");
    plain_cards(&dir);
    let _hub = hub.start(&["serve"]);
    let address = hub.listen().await;
    until(&address, "civilhub_role_silent", 0.0).await;
    submit_sample(&hub, &dir, "funeral", "hh.170703.dbf", "HH170703.DBF");
    until(&address, "civilhub_circuit_state{subscription=\"stub\"}", 2.0).await;

    // Reset the connection while deliveries are in flight. Then let the broker accept messages without confirming them.
    let mut story = MetricTimeline::default();
    story.sample(&address).await;
    broker.reset();
    until(&address, "civilhub_redeliveries_total{stage=\"deliver\"}", 1.0).await;
    broker.set(Fault::Blackhole);
    submit_sample(&hub, &dir, "funeral", "hh.170704-quirks.dbf", "HH170704.DBF");
    until(&address, "civilhub_confirms_failed_total", 1.0).await;
    story.sample(&address).await;
    broker.set(Fault::None);
    story.must_fire(&names(["ConfirmsFail", "Redeliveries"]));
    // Time to catch up with the broker before the next fault.
    tokio::time::sleep(Duration::from_secs(2)).await;

    let mut story = MetricTimeline::default();
    eventually(LIMIT, "the broker works again", async || {
        shows(&address, "civilhub_dependency_up{dependency=\"bus\"}", 1.0).await
    })
    .await;
    story.sample(&address).await;
    database.set(Fault::Latency(Duration::from_millis(400)));
    submit_sample(&hub, &dir, "funeral", "hh.170705-unidentified.dbf", "HH170705.DBF");
    tokio::time::sleep(Duration::from_secs(15)).await;
    story.sample(&address).await;
    database.set(Fault::None);
    story.must_fire(&names(["StoreSlow"]));

    // Enough records that some are still in flight when the database dies.
    cards(&hub, &dir, "GL_full20170701.csv", 20_000);
    until(&address, "civilhub_records_routed_total{outcome=\"dispatched\",system=\"senior-allowance\"}", 1.0).await;
    let mut story = story.continued_from_last();
    postgres.kill().await;
    tokio::time::sleep(Duration::from_secs(5)).await;
    story.sample(&address).await;
    story.must_fire(&names(["BatchesFail", "DependencyAway"]));
}

#[tokio::test(flavor = "multi_thread")]
async fn surviving_processes_report_dead_roles() {
    script("common/install.sh", &["prometheus"]).await;
    let dir = tempfile::tempdir().unwrap();
    let hub = hub(&dir, Backends::servers().await);
    let (adapters, router) = (hub.start(&["serve", "adapters"]), hub.start(&["serve", "router"]));
    hub.listen().await;
    eventually(LIMIT, "both processes are ready", async || {
        hub.log_lines("the hub is ready") == 2 && total(&hub.books().await, "gap") == 0
    })
    .await;
    let last = hub.start(&["serve", "exchange"]);
    eventually(LIMIT, "the third process is ready", async || hub.log_lines("the hub is ready") == 3).await;
    let address = hub.listen().await;
    until(&address, "civilhub_source_last_success", 1.0).await;
    // Every process reports the router's backlog, so the metric survives the router.
    signal("-KILL", &router.id().unwrap().to_string()).await;
    submit_sample(&hub, &dir, "funeral", "hh.170703.dbf", "HH170703.DBF");
    let inspector = hub.inspector().await;
    eventually(LIMIT, "the file is read", async || inspector.books().await.iter().any(|line| line.received > 0)).await;
    signal("-KILL", &adapters.id().unwrap().to_string()).await;
    let mut story = MetricTimeline::default();
    until(&address, "civilhub_role_silent_seconds{role=\"adapters\"}", 1.0).await;
    story.sample(&address).await;
    tokio::time::sleep(Duration::from_secs(5)).await;
    story.sample(&address).await;
    story.must_fire(&names(["RecordsWait", "RoleSilent", "SourceSilent"]));
    signal("-KILL", &last.id().unwrap().to_string()).await;
    let mut story = story.continued_from_last();
    story.sample(&address).await;
    story.must_fire(&names(["Down"]));
}
