//! A slow partner must not slow another. A full hub delivers to two webhooks, one of which responds at one byte per ten seconds.

#![allow(clippy::print_stdout, reason = "figures for whoever reads the output of the suite")]

mod stub;

use std::{
    path::Path,
    sync::Arc,
    time::{Duration, Instant},
};

use bus::{Confirm, Message, Queue};
use civilhub::roles::{Role, RunningHub};
use ledger::books;
use model::event::{Event, PartitionKey};
use runtime::Hub;
use serde_json::json;
use settings::Config;
use stub::{Behaviour, Stub};

use crate::support::{events::source_event, eventually, once::without_retry};

/// The deliveries per measurement and their spacing: a steady stream below the machine's capacity.
const RECORDS: usize = 400;
const SPACING: Duration = Duration::from_millis(5);
/// The number of alternating measurements with and without the slow partner.
const ROUNDS: usize = 5;
const TRIES: usize = 3;
/// The allowed growth of the quick partner's p99, and the timing noise of a busy machine.
const MAX_RATIO: f64 = 1.2;
const NOISE: Duration = Duration::from_millis(5);

fn event(number: usize) -> Event {
    let dataset = "assistance-payment";
    let record = json!({
        "payment_no": number_of(number), "batch_no": "220171UD20170701", "purpose": "UD", "period": "201707",
        "payee_name": "王建国", "account_no": "6228650220171234568", "bank_code": "JLBANK", "amount": "480.00", "status": "SENT",
        "sent_at": "2017-07-10T09:00:00+08:00"
    });
    Event {
        subject: format!("P{number}"),
        division: "220171000000".to_owned(),
        sequence: 1,
        partitionkey: PartitionKey::new(format!("case:{}", number % 64)),
        ..source_event("fund-payment", dataset, (&number.to_string(), 0), "2017-07-10T09:00:00+08:00", record)
    }
}

/// A partner that gets every payment.
fn partner(folder: &Path, slug: &str, url: &str) {
    let text = format!(
        "slug = \"{slug}\"\nname = \"{slug}\"\n[transport]\nkind = \"webhook\"\nurl = \"{url}\"\nallow = [\"127.0.0.0/8\"]\nsigning = \"hmac-sha256\"\n\
         secret = \"${{SLOW_PARTNER_SECRET}}\"\ntimeout = \"4s\"\n\
         [[agreement]]\nid = \"{slug}-payroll\"\ndataset = \"assistance-payment\"\npurpose = \"payroll\"\nlegal_basis = \"test\"\n\
         valid_from = \"2017-07-01\"\nvalid_to = \"2099-12-31\"\ndivisions = [\"22\"]\nkey = [\"payment_no\"]\n\
         [agreement.fields]\npayment_no = \"plain\"\namount = \"plain\"\npurpose = \"plain\"\nperiod = \"plain\"\n"
    );
    std::fs::write(folder.join(format!("{slug}.toml")), text).unwrap();
}

async fn open(data: &Path, partners: &[(&str, &str)]) -> Arc<Hub> {
    let mut config = Config::load(None, Some(data)).unwrap();
    config.paths.adapters = data.join("adapters");
    config.paths.partners = data.join("partners");
    config.paths.schemas = Path::new(env!("CARGO_MANIFEST_DIR")).join("schemas");
    config.http.listen = "127.0.0.1:0".to_owned();
    config.env.insert("SLOW_PARTNER_SECRET".to_owned(), "whsec_MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIzNDU2Nzg5MDE=".to_owned());
    for folder in [&config.paths.adapters, &config.paths.partners] {
        std::fs::create_dir_all(folder).unwrap();
    }
    for (slug, url) in partners {
        partner(&config.paths.partners, slug, url);
    }
    crate::support::tables::for_hub(&config);
    Hub::open(config, None).await.unwrap()
}

/// Publishes a steady stream of payments and returns the time of each.
async fn publish(hub: &Hub, first: usize, count: usize) -> Vec<Instant> {
    let mut moments = Vec::with_capacity(count);
    let mut tick = tokio::time::interval(SPACING);
    for number in first..first + count {
        tick.tick().await;
        let message = Message::record(&event(number));
        moments.push(Instant::now());
        assert_eq!(hub.bus.publish(vec![message]).await, [Confirm::Stored]);
    }
    moments
}

/// p50 and p99 of the time from publishing to the arrival at the quick stub.
async fn latency(hub: &Hub, quick: &Stub, first: usize) -> (Duration, Duration) {
    let moments = publish(hub, first, RECORDS).await;
    eventually(Duration::from_secs(60), "the quick partner has all", async || quick.arrivals() >= first + RECORDS).await;
    let mut waits: Vec<Duration> =
        moments.iter().enumerate().map(|(at, sent)| quick.arrived(&number_of(first + at)).unwrap() - *sent).collect();
    waits.sort_unstable();
    (waits[RECORDS / 2], waits[RECORDS * 99 / 100])
}

fn number_of(number: usize) -> String {
    format!("220171UD20170701{number:08}")
}

/// A running hub with its partners.
struct Fixture {
    hub: Arc<Hub>,
    running: RunningHub,
    quick: Stub,
    next: usize,
    _folder: tempfile::TempDir,
}

impl Fixture {
    /// With `slow`, a second partner gets the same payments.
    async fn start(slow: Option<&Stub>) -> Self {
        let (quick, folder) = (Stub::start(Behaviour::Healthy).await, tempfile::tempdir().unwrap());
        let mut partners = vec![("quick", quick.url.as_str())];
        partners.extend(slow.map(|stub| ("slow", stub.url.as_str())));
        let hub = open(folder.path(), &partners).await;
        let running = RunningHub::start(&hub, Role::All).await.unwrap();
        Self { hub, running, quick, next: 0, _folder: folder }
    }

    async fn measure(&mut self) -> (Duration, Duration) {
        let times = latency(&self.hub, &self.quick, self.next).await;
        self.next += RECORDS;
        times
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_slow_partner_slows_only_itself() {
    let slow = Stub::start(Behaviour::Trickle).await;
    let (mut alone, mut beside) = (Fixture::start(None).await, Fixture::start(Some(&slow)).await);
    // Warm up pools, caches and database pages before measuring.
    alone.measure().await;
    beside.measure().await;
    // A briefly busy machine may spoil one comparison, but not three.
    let mut fair = false;
    for _ in 0..TRIES {
        fair = compare(&mut alone, &mut beside).await;
        if fair {
            break;
        }
    }
    assert!(fair, "the quick partner waits longer beside a slow one");
    let waiting = beside.hub.outbox().depth(&Queue::Deliver("slow".into())).await.unwrap();
    assert_eq!(waiting, beside.next as u64, "the slow one's queue waits");
    alone.running.stop().await;
    without_retry(Box::pin(recovers(beside, &slow))).await;
}

/// Measures both alternately. Returns whether the quick partner's p99 stays within bounds.
async fn compare(alone: &mut Fixture, beside: &mut Fixture) -> bool {
    let (mut without, mut with) = (Vec::new(), Vec::new());
    for round in 0..ROUNDS {
        for (fixture, label, into) in [(&mut *alone, "alone", &mut without), (&mut *beside, "beside the slow one", &mut with)] {
            let (p50, p99) = fixture.measure().await;
            println!("round {round}: {label}: p50 {p50:?}, p99 {p99:?}");
            into.push(p99);
        }
    }
    let (without, with) = (median(without), median(with));
    println!(
        "p99 of the quick partner: {without:?} alone, {with:?} beside the slow one, ratio {:.2}",
        with.as_secs_f64() / without.as_secs_f64()
    );
    with <= without.mul_f64(MAX_RATIO) + NOISE
}

/// Once the slow partner recovers, it gets everything in key order.
async fn recovers(fixture: Fixture, slow: &Stub) {
    slow.set(Behaviour::Healthy);
    let (next, quick) = (fixture.next, &fixture.quick);
    eventually(Duration::from_secs(180), "the slow partner has all", async || slow.arrivals() >= next).await;
    for number in 0..next {
        assert!(slow.arrived(&number_of(number)).is_some() && quick.arrived(&number_of(number)).is_some(), "{number}");
    }
    assert_eq!((slow.arrivals(), quick.arrivals()), (next, next));
    assert!(slow.keeps_order(64) && quick.keeps_order(64));
    fixture.running.wait_until_drained().await;
    let lines = books::books(&fixture.hub.store, None, 0).await.unwrap();
    assert!(
        matches!(&lines[..], [line] if line.gap == 0 && line.in_flight == 0 && line.delivered == i64::try_from(next).unwrap()),
        "{lines:?}"
    );
    fixture.running.stop().await;
}

fn median(mut times: Vec<Duration>) -> Duration {
    times.sort_unstable();
    times[times.len() / 2]
}
