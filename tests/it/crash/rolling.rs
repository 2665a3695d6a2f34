//! Replaces every role while records flow. Nothing is lost or duplicated, and a partner that polls continuously sees no error. As
//! on Kubernetes, a replicable role's new process is ready and takes the traffic before the old one stops. For the other roles
//! the old process stops first.
//!
//! The suite replaces each role once, and `make stress NAME=rolling` ten times.

use std::{
    collections::BTreeSet,
    sync::{
        Arc, Mutex,
        atomic::{AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};

use tokio::{process::Child, task::JoinHandle, time::sleep};

use super::{Province, Stub, assert_clean_exit, assert_exactly_once, drain, hub, mailbox, province::FileFeeder};
use crate::support::{
    eventually, http,
    hub::{Backends, HubFolder},
    inspector::sum,
    signal,
};

/// Enough persons to keep the load going until every role is replaced.
fn persons() -> u64 {
    if rounds() > 1 { 1_500 } else { 600 }
}

/// Roles that may run twice, and roles whose old process must stop first.
const SIDE_BY_SIDE: [&str; 4] = ["api", "router", "router", "exchange"];
const ONE_BY_ONE: [&str; 2] = ["deliver", "adapters"];
const STARTED: Duration = Duration::from_secs(60);

fn rounds() -> usize {
    std::env::var("CIVILHUB_ROLLS").ok().and_then(|text| text.parse().ok()).unwrap_or(1)
}

struct Process {
    role: &'static str,
    address: String,
    child: Child,
}

impl Process {
    /// Starts a role and waits until it is ready.
    async fn start(hub: &HubFolder, role: &'static str) -> Self {
        let reserved = crate::support::reserved_port();
        let address = reserved.local_addr().unwrap().to_string();
        let mut instance = hub.clone();
        instance.set("CIVILHUB__HTTP__LISTEN", &address);
        let child = instance.start(&["serve", role]);
        let url = format!("http://{address}/readyz");
        let ready = async || http::get(&url).await.is_ok_and(|response| response.status() == 200);
        eventually(STARTED, &format!("{role} is ready"), ready).await;
        Self { role, address, child }
    }

    /// Sends SIGTERM, and asserts that the process drains and exits successfully.
    async fn stop(mut self, hub: &HubFolder) {
        let before = hub.log_lines("the hub has drained");
        signal("-TERM", &self.child.id().unwrap().to_string()).await;
        assert_clean_exit(hub, &mut self.child).await;
        assert_eq!(hub.log_lines("the hub has drained"), before + 1, "{} has not said that it drained", self.role);
    }
}

/// A partner that polls its mailbox continuously at a switchable address.
struct Partner {
    endpoint: Arc<Mutex<String>>,
    /// The delivery IDs received so far.
    received: Arc<Mutex<BTreeSet<String>>>,
    errors: Arc<Mutex<Vec<String>>>,
    /// The number of completed fetches.
    fetches: Arc<AtomicUsize>,
    task: JoinHandle<()>,
}

impl Partner {
    fn begin(address: &str) -> Self {
        let endpoint = Arc::new(Mutex::new(address.to_owned()));
        let received: Arc<Mutex<BTreeSet<String>>> = Arc::default();
        let errors: Arc<Mutex<Vec<String>>> = Arc::default();
        let (task_endpoint, task_received, task_errors) = (Arc::clone(&endpoint), Arc::clone(&received), Arc::clone(&errors));
        let fetches = Arc::<AtomicUsize>::default();
        let count = Arc::clone(&fetches);
        let task = tokio::spawn(async move {
            let mut cursor = 0;
            loop {
                let address = task_endpoint.lock().unwrap().clone();
                match mailbox::fetch(&address, cursor, 500).await {
                    Ok((ids, next)) => {
                        for id in ids {
                            if !task_received.lock().unwrap().insert(id.clone()) {
                                task_errors.lock().unwrap().push(format!("{id} came twice"));
                            }
                        }
                        cursor = next;
                    }
                    Err(error) => task_errors.lock().unwrap().push(error),
                }
                count.fetch_add(1, Ordering::Relaxed);
                sleep(Duration::from_millis(20)).await;
            }
        });
        Self { endpoint, received, errors, fetches, task }
    }

    /// Switches to another address, as a Kubernetes Service does. Returns once no request goes to the old one.
    async fn switch_to(&self, address: &str) {
        address.clone_into(&mut self.endpoint.lock().unwrap());
        let before = self.fetches.load(Ordering::Relaxed);
        let has_switched = async || self.fetches.load(Ordering::Relaxed) >= before + 2;
        eventually(STARTED, "the partner asks the new process", has_switched).await;
    }
}

impl Drop for Partner {
    fn drop(&mut self) {
        self.task.abort();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_role_is_replaced_under_load() {
    let province = Province::write(persons()).await;
    let stub = Stub::start().await;
    let mut hub = hub(&province, "rolling", Backends::servers().await, &stub, 0);
    mailbox::add(&mut hub, &province.dir().join("rolling"));
    let mut processes = Vec::new();
    let mut files = FileFeeder::new(&province);
    let portion = files.left() / (8 * rounds());
    for role in SIDE_BY_SIDE.into_iter().chain(ONE_BY_ONE) {
        processes.push(Process::start(&hub, role).await);
    }
    let partner = Partner::begin(&processes[0].address);
    let roles = SIDE_BY_SIDE.into_iter().chain(ONE_BY_ONE);
    let replacements = (0..rounds()).flat_map(|_| roles.clone());
    for role in replacements {
        let began = Instant::now();
        files.step(&hub, portion);
        let index = processes.iter().position(|process| process.role == role).unwrap();
        let old = processes.remove(index);
        if ONE_BY_ONE.contains(&role) {
            old.stop(&hub).await;
            processes.push(Process::start(&hub, role).await);
        } else {
            processes.push(Process::start(&hub, role).await);
            if role == "api" {
                partner.switch_to(&processes.last().unwrap().address).await;
            }
            old.stop(&hub).await;
        }
        println!("{role} replaced in {:.1?}, {} files left", began.elapsed(), files.left());
    }
    while files.left() > 0 {
        files.step(&hub, usize::MAX);
        sleep(Duration::from_millis(200)).await;
    }
    let inspector = hub.inspector().await;
    let all = async || {
        let books = inspector.books().await;
        sum(&books, |line| line.received) > 0 && sum(&books, |line| line.in_flight) == 0 && sum(&books, |line| line.gap) == 0
    };
    eventually(Duration::from_secs(90), "everything is delivered", all).await;
    let expected = async || {
        let received = partner.received.lock().unwrap().len();
        i64::try_from(received).unwrap() == sum(&inspector.books().await, |line| line.delivered)
    };
    eventually(STARTED, "the partner has everything", expected).await;
    assert_eq!(*partner.errors.lock().unwrap(), Vec::<String>::new(), "errors at the partner");
    drop(partner);
    for process in processes {
        process.stop(&hub).await;
    }
    drain(&hub).await;
    assert_exactly_once(&hub, &stub).await;
}
