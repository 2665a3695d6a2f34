//! Servers die, freeze, run out of memory or lose a binding under a running hub. Nothing is lost, and records flow again
//! automatically.

use std::{
    collections::{HashMap, VecDeque},
    path::{Path, PathBuf},
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};

use lapin::{Connection, ConnectionProperties, types::FieldTable};
use tokio::{process::Child, task::JoinHandle, time::sleep};

use super::{Province, Stub, assert_clean_exit, assert_exactly_once, drain, hub, province::name};
use crate::support::{
    broker::Broker,
    eventually,
    hub::{Backends, HubFolder},
    postgres::Postgres,
    program, signal, unique,
};

/// After a fault, records must flow again within this time without intervention.
const RECOVERY: Duration = Duration::from_secs(30);
/// Timeout for the first start, when the hub creates all its tables.
const FIRST_START: Duration = Duration::from_secs(120);
const PERSONS: u64 = 800;
/// The number of files kept back for [`LoadedHub::flows`] when the load ends.
const RESERVE: usize = 20;
/// The feeder pauses while this many files are in flight. Otherwise the backlog would dominate the recovery time.
const MAX_IN_FLIGHT: usize = 20;
/// A payroll file comes in this often.
const PACE: Duration = Duration::from_millis(300);

type Files = Arc<Mutex<VecDeque<PathBuf>>>;

/// A running hub that is fed files continuously.
pub(super) struct LoadedHub {
    _province: Arc<Province>,
    stub: Stub,
    hub: HubFolder,
    child: Child,
    files: Files,
    feeder: JoinHandle<()>,
    /// Longest time until records flow again.
    limit: Duration,
}

impl LoadedHub {
    async fn start(province: &Arc<Province>, amqp: &str, postgres: String) -> Self {
        Self::of(Arc::clone(province), RECOVERY, amqp, postgres).await
    }

    /// Uses a new province of `persons` persons. More persons keep the load going longer.
    pub(super) async fn with(persons: u64, limit: Duration, amqp: &str, postgres: String) -> Self {
        Box::pin(Self::of(Arc::new(Province::write(persons).await), limit, amqp, postgres)).await
    }

    async fn of(province: Arc<Province>, limit: Duration, amqp: &str, postgres: String) -> Self {
        let stub = Stub::start().await;
        let prefix = format!("{}.", unique("hub"));
        let backends = Backends::Servers { amqp: amqp.to_owned(), prefix, postgres };
        let mut hub = hub(&province, &unique("hub"), backends, &stub, 0).with_program(program::optimised());
        // The other two systems get no files here, and each start would compile their mapping scripts.
        hub.set("CIVILHUB__HUB__SYSTEMS", "fund-payment,urban-dibao");
        // Skip the file with the deliberately wrong header, which yields no records.
        let files = province.files("fund-payment", "PAY").into_iter().filter(|file| !name(file).ends_with("99.txt"));
        let files: Files = Arc::new(Mutex::new(files.collect()));
        let feeder = tokio::spawn(feed(hub.clone(), stub.clone(), Arc::clone(&files)));
        let child = hub.start(&["serve", "all"]);
        let mut fixture = Self { _province: province, stub, hub, child, files, feeder, limit: FIRST_START };
        fixture.flows("the start").await;
        fixture.limit = limit;
        fixture
    }

    /// Submits one more file. Waits until the partner has its records and the lake has caught up with the partner.
    pub(super) async fn flows(&self, after: &str) {
        let file = self.files.lock().unwrap().pop_front().expect("more files");
        let batch = batch(&file);
        let started = Instant::now();
        self.hub.submit("fund-payment", &file);
        let log = || self.hub.log_tail();
        let what = format!("the stub gets records after {after}");
        let both = async {
            eventually(self.limit, &what, async || self.stub.has_subject(&batch)).await;
            let stub = started.elapsed();
            // Waiting for more rows would hang if the load has ended and the lake has already caught up.
            let effects = self.stub.seen().effects as u64;
            eventually(self.limit, "the lake has them too", async || self.rows().await >= effects).await;
            (stub, started.elapsed())
        };
        let (stub, lake) = tokio::time::timeout(self.limit, both)
            .await
            .unwrap_or_else(|_| panic!("{what}: not within {:?}\n{}", self.limit, log()));
        println!("after {after}: stub {stub:?}, lake {lake:?}");
    }

    pub(super) fn hub(&self) -> &HubFolder {
        &self.hub
    }

    async fn rows(&self) -> u64 {
        let counts = lake::counts(&self.hub.lake().display().to_string(), &HashMap::new()).await;
        counts.map_or(0, |counts| counts.iter().map(|(_, rows)| rows).sum())
    }

    /// Stops the hub gracefully, drains the rest with a new one, and checks all counts.
    pub(super) async fn finish(mut self) {
        self.feeder.abort();
        assert!(self.child.try_wait().unwrap().is_none(), "the hub has died: {}", self.hub.log_tail());
        signal("-TERM", &self.child.id().unwrap().to_string()).await;
        assert_clean_exit(&self.hub, &mut self.child).await;
        drain(&self.hub).await;
        let books = assert_exactly_once(&self.hub, &self.stub).await;
        println!("{:?}, {books:?}", self.stub.seen());
    }
}

/// The batch number of a payroll file, which is the prefix of its records' subjects.
fn batch(file: &Path) -> String {
    name(file).replace("PAY", "").replace(".txt", "")
}

async fn feed(hub: HubFolder, stub: Stub, files: Files) {
    let mut in_flight: Vec<String> = Vec::new();
    loop {
        in_flight.retain(|batch| !stub.has_subject(batch));
        if in_flight.len() < MAX_IN_FLIGHT {
            let next = {
                let mut files = files.lock().unwrap();
                if files.len() > RESERVE { files.pop_front() } else { None }
            };
            let Some(file) = next else { return };
            in_flight.push(batch(&file));
            hub.submit("fund-payment", &file);
        }
        sleep(PACE).await;
    }
}

/// The scenarios share a broker and a province, which are slow to create. Each gets its own hub.
#[tokio::test(flavor = "multi_thread")]
async fn hub_survives_broker_failures() {
    let broker = Broker::private().await;
    let province = Arc::new(Province::write(PERSONS).await);
    Box::pin(a_hub_survives_its_broker_being_killed(&broker, &province)).await;
    Box::pin(a_hub_survives_its_broker_being_frozen(&broker, &province)).await;
    Box::pin(a_hub_survives_a_memory_alarm(&broker, &province)).await;
    Box::pin(a_hub_restores_lost_bindings(&broker, &province)).await;
}

async fn a_hub_survives_its_broker_being_killed(broker: &Broker, province: &Arc<Province>) {
    let fixture = LoadedHub::start(province, broker.url(), Postgres::for_store().await).await;
    broker.sync().await;
    broker.kill().await;
    sleep(Duration::from_secs(2)).await;
    broker.start().await;
    fixture.flows("a broker that was killed").await;
    fixture.finish().await;
}

async fn a_hub_survives_its_broker_being_frozen(broker: &Broker, province: &Arc<Province>) {
    let fixture = LoadedHub::start(province, broker.url(), Postgres::for_store().await).await;
    let long = std::env::var_os("CIVILHUB_LONG").is_some();
    broker.freeze().await;
    sleep(Duration::from_secs(if long { 60 } else { 15 })).await;
    broker.thaw().await;
    fixture.flows("a broker that was frozen").await;
    fixture.finish().await;
}

async fn a_hub_survives_a_memory_alarm(broker: &Broker, province: &Arc<Province>) {
    let fixture = LoadedHub::start(province, broker.url(), Postgres::for_store().await).await;
    broker.alarm(true).await;
    sleep(Duration::from_secs(8)).await;
    broker.alarm(false).await;
    fixture.flows("a memory alarm").await;
    fixture.finish().await;
}

async fn a_hub_restores_lost_bindings(broker: &Broker, province: &Arc<Province>) {
    let fixture = LoadedHub::start(province, broker.url(), Postgres::for_store().await).await;
    let Backends::Servers { prefix, .. } = fixture.hub.backends().clone() else { unreachable!("this scene has servers") };
    let connection = Connection::connect(broker.url(), ConnectionProperties::default()).await.unwrap();
    let channel = connection.create_channel().await.unwrap();
    let named = |what: &str| format!("{prefix}{what}");

    channel
        .queue_unbind(named("records.0").into(), named("deliver").into(), "records.0".into(), FieldTable::default())
        .await
        .unwrap();
    fixture.flows("records.0 was unbound").await;

    // The hub does not publish to the intake queue, so no returned message reveals that its binding is lost.
    let bound = async || {
        let bindings = broker.ctl(&["list_bindings", "source_name", "destination_name", "routing_key"]).await;
        bindings.lines().any(|line| line == format!("{prefix}records\t{prefix}records.intake\t#"))
    };
    // On a busy machine the hub rebinds before `rabbitmqctl` can see the gap. So only check that the binding exists beforehand.
    eventually(RECOVERY, "the intake queue is bound", bound).await;
    channel
        .queue_unbind(named("records.intake").into(), named("records").into(), "#".into(), FieldTable::default())
        .await
        .unwrap();
    eventually(RECOVERY, "the intake queue is bound again", bound).await;
    fixture.finish().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_hub_survives_its_database_being_killed() {
    let (broker, database) = (Broker::shared().await, Postgres::private().await);
    let fixture = LoadedHub::with(PERSONS, RECOVERY, &broker, database.url().to_owned()).await;
    database.kill().await;
    sleep(Duration::from_secs(8)).await;
    database.start().await;
    fixture.flows("a database that was killed").await;
    fixture.finish().await;
}
