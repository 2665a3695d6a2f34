//! Probes, metrics and trace contexts of a running hub.

#![allow(clippy::unwrap_used, reason = "helpers of tests")]

use std::{
    future,
    path::Path,
    sync::Arc,
    time::{Duration, Instant},
};

use crate::support::{events::source_event, http};
use async_trait::async_trait;
use bus::{Bus, Confirm, Consumer, Depth, Message, Queue, Route, Topology};
use civilhub::roles::{Role, RunningHub};
use ledger::trace::trace;
use model::event::{Event, PartitionKey};
use runtime::Hub;
use serde_json::{Value, json};
use settings::Config;
use telemetry::trace::{Context, stamp};
use tokio::net::TcpListener;

const TOKEN: &str = "a-token-of-the-telemetry-test-that-is-long-enough";
/// An ID number that is wrongly used as a source name. It must not appear in any telemetry.
const NUMBER: &str = "220171197001010053";

/// A hub in a folder: no adapters, one partner with a mailbox.
async fn open(dir: &Path, partner: &str) -> Arc<Hub> {
    let folders = ["adapters", "partners"].map(|name| dir.join(name));
    for folder in &folders {
        std::fs::create_dir_all(folder).unwrap();
    }
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let platform = crate::support::partners::text("internet-plus.toml");
    // Deliver all records, not only those of the partner's own requests.
    let platform = platform.replace("when = \"requested\"\n", "");
    let file = platform.replace("slug = \"internet-plus\"", &format!("slug = \"{partner}\""));
    assert!(file.contains(partner), "the partner file has changed its form");
    std::fs::write(folders[1].join(format!("{partner}.toml")), file).unwrap();
    let config = format!(
        "[hub]\ndata = {:?}\n[paths]\nadapters = {:?}\nschemas = {:?}\npartners = {:?}\n[http]\nlisten = \"127.0.0.1:0\"\n[bus]\npartitions = 2\n\
         [env]\nINTERNET_PLUS_TOKEN = \"{TOKEN}\"\n",
        dir.join("data"),
        folders[0],
        root.join("schemas"),
        folders[1]
    );
    let path = dir.join("civilhub.toml");
    std::fs::write(&path, config).unwrap();
    Hub::open(Config::load(Some(&path), None).unwrap(), Some(&path)).await.unwrap()
}

async fn get(running: &RunningHub, path: &str) -> (u16, String) {
    get_from(&running.listen.unwrap().to_string(), path).await
}

async fn get_from(address: &str, path: &str) -> (u16, String) {
    let client = http::builder().timeout(Duration::from_secs(10)).build().unwrap();
    let response = client.get(format!("http://{address}{path}")).bearer_auth(TOKEN).send().await.unwrap();
    (response.status().as_u16(), response.text().await.unwrap())
}

fn request(number: u32, source: &str) -> Event {
    let record = json!({
        "request_no": format!("JZ{number:04}"), "item_code": "01008", "dept": "01", "channel": "window", "division_code": "220171001001",
        "applicant_name": "金哲洙", "status": "ACCEPTED", "steps": [{ "step": "ACCEPTED", "at": "2017-07-03T09:00:00+08:00" }]
    });
    Event {
        subject: format!("JZ{number:04}"),
        division: "220171001001".to_owned(),
        sequence: 1,
        partitionkey: PartitionKey::from(format!("{number:032x}")),
        ..source_event(source, "service-request", (&number.to_string(), 0), "2017-07-03T09:00:00+08:00", record)
    }
}

async fn publish(hub: &Hub, events: &[Event]) {
    let confirms = hub.bus.publish(events.iter().map(Message::record).collect()).await;
    assert!(confirms.iter().all(|confirm| *confirm == Confirm::Stored), "{confirms:?}");
}

/// The value of one sample; zero if it is not there.
fn sample(metrics: &str, name: &str) -> f64 {
    metrics.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')).map_or(0.0, |value| value.parse().unwrap())
}

/// Polls the metrics until they satisfy `wanted`.
async fn wait_for(running: &RunningHub, wanted: impl Fn(&str) -> bool) -> String {
    let until = Instant::now() + Duration::from_secs(30);
    loop {
        let (status, metrics) = get(running, "/metrics").await;
        assert_eq!(status, 200);
        if wanted(&metrics) {
            return metrics;
        }
        assert!(Instant::now() < until, "the metrics did not reach the expected values:\n{metrics}");
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn record_is_traced_and_counted_at_each_stage() {
    let folder = tempfile::tempdir().unwrap();
    let hub = open(folder.path(), "telemetry-one").await;
    let running = RunningHub::start(&hub, Role::All).await.unwrap();
    let mut events = vec![request(1, "unheard-of"), request(2, "unheard-of")];
    // This event is rejected and counted as rejected.
    events.push(request(3, NUMBER));
    stamp(&mut events);
    let trace_id = Context::of(&events[0]).unwrap().trace_id().to_owned();
    publish(&hub, &events).await;
    running.wait_until_drained().await;
    // The same batch once more, as after a crash between confirm and commit.
    publish(&hub, &events).await;
    running.wait_until_drained().await;

    let (status, body) = get(&running, "/v1/mailbox/telemetry-one/events").await;
    let body: Value = serde_json::from_str(&body).unwrap();
    assert_eq!((status, body["events"].as_array().map(Vec::len)), (200, Some(2)), "{body}");
    for entry in body["events"].as_array().unwrap() {
        let delivered = &entry["event"];
        let span = &delivered["deliveryid"].as_str().unwrap()[..16];
        assert_eq!(delivered["traceparent"], format!("00-{trace_id}-{span}-00"));
    }
    let steps = trace(&hub.store, events[1].id.as_str()).await.unwrap();
    let received: Vec<&Value> = steps.iter().filter(|step| step.what == "received").map(|step| &step.detail["trace"]).collect();
    assert_eq!(received, [&Value::String(trace_id)]);

    let metrics = wait_for(&running, |text| {
        sample(text, r#"civilhub_deliveries_total{outcome="delivered",subscription="telemetry-one"}"#) == 2.0
    })
    .await;
    assert!(sample(&metrics, r#"civilhub_records_routed_total{outcome="dispatched",system="other"}"#) >= 2.0);
    assert!(sample(&metrics, r#"civilhub_records_routed_total{outcome="seen",system="other"}"#) >= 2.0);
    for name in [
        "civilhub_batch_seconds_count{stage=\"route\"}",
        "civilhub_batch_seconds_count{stage=\"deliver\"}",
        "civilhub_store_transaction_seconds_count",
    ] {
        assert!(sample(&metrics, name) >= 1.0, "{name}");
    }
    for name in ["process_resident_memory_bytes", "process_open_fds", "process_max_fds", "process_start_time_seconds"] {
        assert!(sample(&metrics, name) > 0.0, "{name}");
    }
    assert!(metrics.contains("civilhub_circuit_state{subscription=\"telemetry-one\"} 0"));
    // No personal data appears in the metrics.
    assert!(!metrics.contains(NUMBER) && !metrics.contains("金哲洙"), "{metrics}");
    running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn oldest_message_age_grows_while_nothing_consumes() {
    let folder = tempfile::tempdir().unwrap();
    let hub = open(folder.path(), "telemetry-age").await;
    let age = r#"civilhub_queue_oldest_seconds{queue="deliver.telemetry-age"}"#;
    let messages = r#"civilhub_queue_messages{queue="deliver.telemetry-age"}"#;
    // A message waits in a receiver's queue while only the API role runs.
    let route = Route::Deliver("telemetry-age".into());
    hub.outbox().publish(&[Message { route, id: "m1".to_owned(), body: b"{}".as_slice().into() }]).await.unwrap();
    let running = RunningHub::start(&hub, Role::Api).await.unwrap();
    wait_for(&running, |text| sample(text, age) >= 2.0 && sample(text, messages) == 1.0).await;
    running.stop().await;
    drop(hub);
    // After a restart the hub still knows the age of the message.
    tokio::time::sleep(Duration::from_secs(2)).await;
    let hub = open(folder.path(), "telemetry-age").await;
    let restarted_at = Instant::now();
    let running = RunningHub::start(&hub, Role::Api).await.unwrap();
    // The age exceeds both this run's duration and the last gauge value of the first run.
    wait_for(&running, |text| sample(text, age) >= (restarted_at.elapsed().as_secs_f64() + 2.5).max(5.0)).await;
    // A delivery worker parks the invalid message, which empties the queue.
    let worker = RunningHub::start(&hub, Role::Deliver).await.unwrap();
    let parked = r#"civilhub_dead_letters_total{code="CH-6501",stage="deliver"}"#;
    wait_for(&running, |text| sample(text, messages) == 0.0 && sample(text, age) == 0.0 && sample(text, parked) >= 1.0).await;
    running.stop().await;
    drop(worker);
}

#[tokio::test(flavor = "multi_thread")]
async fn every_role_responds_to_probes() {
    for role in [Role::All, Role::Adapters, Role::Router, Role::Deliver, Role::Exchange, Role::Api] {
        let folder = tempfile::tempdir().unwrap();
        let hub = open(folder.path(), "telemetry-role").await;
        let running = RunningHub::start(&hub, role).await.unwrap();
        assert_eq!(get(&running, "/livez").await, (200, "alive\n".to_owned()), "{role:?}");
        assert_eq!(get(&running, "/readyz").await, (200, "store: ready\nbus: ready\n".to_owned()), "{role:?}");
        assert_eq!(get(&running, "/metrics").await.0, 200, "{role:?}");
        if matches!(role, Role::Api) {
            assert_not_ready_without_its_files(&running, &folder.path().join("data")).await;
        }
        running.stop().await;
    }
}

/// A hub whose files were removed must not stay ready and confirm writes that no restart would read.
async fn assert_not_ready_without_its_files(running: &RunningHub, data: &Path) {
    std::fs::rename(data.join("bus"), data.join("aside")).unwrap();
    std::fs::remove_file(data.join("hub.db-wal")).unwrap();
    // The probe relies on the results of recent writes.
    assert!(running.hub.bus.declare(&running.hub.topology()).await.is_err());
    assert!(running.hub.store.write("DELETE FROM outbox_tap", &[]).await.is_err());
    let (status, body) = get(running, "/readyz").await;
    assert!(status == 503 && body.contains("store: CH-8001") && body.contains("bus: CH-7008"), "{body}");
}

/// An unreadable statement simulates an index that takes long to load.
#[tokio::test(flavor = "multi_thread")]
async fn only_routers_load_the_person_index_before_becoming_ready() {
    let folder = tempfile::tempdir().unwrap();
    let hub = open(folder.path(), "telemetry-persons").await;
    hub.router().with_persons(vec![request(1, "internet-plus")]).await.unwrap();
    assert_eq!(hub.store.write("UPDATE statement SET sealed = '?' || sealed", &[]).await.unwrap(), 1);
    RunningHub::start(&hub, Role::Deliver).await.unwrap().stop().await;
    drop(hub);

    let api = RunningHub::start(&open(folder.path(), "telemetry-persons").await, Role::Api).await.unwrap();
    assert_eq!((get(&api, "/readyz").await.0, api.hub.index.bytes()), (200, 0));
    api.stop().await;

    let all = RunningHub::start(&open(folder.path(), "telemetry-persons").await, Role::All).await.unwrap();
    assert_eq!(get(&all, "/readyz").await, (503, "store: ready\nbus: ready\npersons: the index is being read\n".to_owned()));
    assert_eq!((get(&all, "/livez").await.0, get(&all, "/").await.0), (200, 200));
    all.hub.store.write("UPDATE statement SET sealed = SUBSTR(sealed, 2)", &[]).await.unwrap();
    let began = Instant::now();
    while get(&all, "/readyz").await.0 != 200 {
        assert!(began.elapsed() < Duration::from_secs(30), "it never gets ready");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    assert!(all.hub.index.bytes() > 0);
    all.stop().await;
}

/// A bus that never responds.
struct Silent;

#[async_trait]
impl Bus for Silent {
    async fn declare(&self, _: &Topology) -> Result<(), bus::Error> {
        future::pending().await
    }

    async fn publish(&self, _: Vec<Message>) -> Vec<Confirm> {
        future::pending().await
    }

    async fn consume(&self, _: &Queue, _: u16) -> Result<Box<dyn Consumer>, bus::Error> {
        future::pending().await
    }

    async fn depth(&self, _: &Queue) -> Result<Depth, bus::Error> {
        future::pending().await
    }

    async fn close(&self) {}
}

async fn serve(hub: Hub) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move { axum::serve(listener, api::routes(Arc::new(hub))).await });
    address
}

#[tokio::test(flavor = "multi_thread")]
async fn hub_with_a_silent_bus_is_alive_but_not_ready() {
    let folder = tempfile::tempdir().unwrap();
    let mut hub = Arc::into_inner(open(folder.path(), "telemetry-silent").await).unwrap();
    hub.bus = Arc::new(Silent);
    let address = serve(hub).await;
    let started = Instant::now();
    let (ready, alive) = tokio::join!(get_from(&address, "/readyz"), get_from(&address, "/livez"));
    assert_eq!(ready, (503, "store: ready\nbus: no answer within 2 s\n".to_owned()));
    assert!((Duration::from_secs(2)..Duration::from_secs(5)).contains(&started.elapsed()), "{:?}", started.elapsed());
    assert_eq!(alive.0, 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn hub_without_its_database_is_alive_but_not_ready() {
    let folder = tempfile::tempdir().unwrap();
    let hub = open(folder.path(), "telemetry-storeless").await;
    hub.store.close().await;
    let address = serve(Arc::into_inner(hub).unwrap()).await;
    assert_eq!(
        get_from(&address, "/readyz").await,
        (503, "store: it rejects requests or is unreachable\nbus: ready\n".to_owned())
    );
    assert_eq!(get_from(&address, "/livez").await.0, 200);
    let (status, metrics) = get_from(&address, "/metrics").await;
    assert_eq!(status, 200, "metrics do not need the database");
    assert!(metrics.contains("civilhub_dependency_up{dependency=\"store\"}"), "{metrics}");
}

/// The gauge must change without waiting for a failed write or a call to `/readyz`.
#[tokio::test(flavor = "multi_thread")]
async fn locked_database_is_soon_reported_as_unavailable() {
    let folder = tempfile::tempdir().unwrap();
    let hub = open(folder.path(), "telemetry-locked").await;
    let _lock = hub.store.begin().await.unwrap();
    tokio::spawn(runtime::monitor::Watch::new(&hub, "api").run(tokio_util::sync::CancellationToken::new()));
    let is_unavailable = async || telemetry::text().unwrap().contains("civilhub_dependency_up{dependency=\"store\"} 0");
    crate::support::eventually(Duration::from_secs(18), "the database is reported as unavailable", is_unavailable).await;
}

/// `make stress NAME=soak` runs for an hour and also limits memory growth. Here the hub is still warming up.
#[tokio::test]
async fn a_short_soak_at_half_of_the_top_speed() {
    let limits = ["--minutes", "0.2", "--records", "5000", "--persons", "1000", "--most-growth", "1000", "-o", "json"];
    let done = crate::support::program::run(&[&["bench", "soak"], limits.as_slice()].concat());
    let balanced = async {
        let report: serde_json::Value = serde_json::from_str(&done.stdout).expect(&done.stderr);
        assert_eq!((report["gap"].as_i64(), report["offered"].as_i64()), (Some(0), report["delivered"].as_i64()), "{report}");
        report
    };
    let report = crate::support::once::without_retry(balanced).await;
    assert_eq!(done.code, Some(0), "{report}");
    assert!(report["offered"].as_i64().unwrap() > 1_000, "{report}");
}
