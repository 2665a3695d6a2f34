//! Starts, reloads and stops the roles of a hub process.

mod adapters;
mod deliver;
mod drain;
mod exchange;
mod http;
mod leased;
mod notifications;
mod once;
mod outage;
mod receivers;
mod router;
pub mod routes;
mod supervision;

use std::{
    collections::BTreeMap,
    net::SocketAddr,
    sync::{Arc, atomic::AtomicBool},
    time::{Duration, Instant},
};

use tokio::{runtime::Handle, task::JoinSet, time::timeout_at};
use tokio_util::sync::CancellationToken;

use ::supervision::engine::RuleEngine;
use adapter::{
    ingest::BatchLimiter,
    reread::{job, stall::Stall},
    spec::CompileMode,
};
use control::ControlView;
use errors::{Fault, Faults};
use lake::LakeTarget;
use leases::Leases;
use runtime::{AT_START, Hub, agreement_audit, bulk::BulkRuntime, monitor::Watch, reload, restart};
use server::tls::ActiveCertificates;
use settings::BusKind;
use telemetry::{label, record};

/// The system names that the hub uses for itself in events, reconciliation and the ledger.
pub(crate) const RESERVED_SYSTEMS: [&str; 7] =
    [model::event::BACKFILL, identity::stewardship::SYSTEM, community::SYSTEM, "console", "exchange", "settlement", "supervise"];

/// The shutdown deadline for closing the database. The Helm chart allows 30 s, of which running batches may use 25 s.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(28);
/// Extra time for closing the bus, because an unresponsive database may have used up the whole deadline.
const BUS_CLOSE_GRACE: Duration = Duration::from_secs(1);

/// The part of the hub that a process runs. Any number of processes may have the same role, and share its work.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Role {
    All,
    Adapters,
    Router,
    Supervision,
    Deliver,
    Exchange,
    Api,
}

impl Role {
    /// Returns the role's name as used on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Self::All => "all",
            Self::Adapters => "adapters",
            Self::Router => "router",
            Self::Supervision => "supervision",
            Self::Deliver => "deliver",
            Self::Exchange => "exchange",
            Self::Api => "api",
        }
    }

    /// Returns when this role compiles the mapping scripts: at startup if it reads or accepts source rows, otherwise on
    /// demand.
    pub fn compile_mode(self) -> CompileMode {
        if self.covers(Self::Adapters) || self.covers(Self::Api) { AT_START } else { CompileMode::Lazy }
    }

    fn covers(self, role: Self) -> bool {
        self == Self::All || self == role || (self, role) == (Self::Router, Self::Supervision)
    }
}

/// The parts of the HTTP listeners that are kept across reloads.
#[derive(Clone, Default)]
struct Endpoints {
    /// The TLS certificates in use, so that invalid new files do not stop the process.
    certificates: Option<ActiveCertificates>,
    /// The socket of `http.listen`, so that new connections wait during a reload instead of being refused.
    socket: Option<Arc<std::net::TcpListener>>,
}

/// A hub with the running tasks of its role.
pub struct RunningHub {
    pub hub: Arc<Hub>,
    role: Role,
    /// The address of the HTTP listener, if there is one.
    pub listen: Option<SocketAddr>,
    /// The address of the TLS listener, if there is one.
    pub tls_listen: Option<SocketAddr>,
    endpoints: Endpoints,
    cancel: CancellationToken,
    tasks: JoinSet<()>,
    leases: Leases,
    /// The runtime for background tasks that no caller waits for. Like the database and bus, it is kept across reloads:
    /// connections opened on its threads would break without it, and it runs the task that closes a consumer's channel
    /// cleanly.
    bulk: Arc<BulkRuntime>,
    /// The systems that this process can poll, each with a flag that is set while it has no new data.
    idle: Vec<(String, Arc<AtomicBool>)>,
    /// For each system, whether its reread keeps failing.
    stalls: BTreeMap<String, Stall>,
    /// Whether this process replays dead letters.
    runs_replays: bool,
    /// Whether this process handles community service requests.
    runs_community: bool,
    /// The lakes that this process writes.
    lakes: Vec<Arc<LakeTarget>>,
    /// The supervision engine, if this process runs it.
    engine: Option<Arc<RuleEngine>>,
    /// The operator's control requests, such as pauses and rereads.
    control: ControlView,
    limiter: BatchLimiter,
}

impl RunningHub {
    /// Starts the background tasks and HTTP listeners of `role` on an opened hub, and returns the handle used to reload or stop
    /// them.
    pub async fn start(hub: &Arc<Hub>, role: Role) -> Result<Self, Vec<Fault>> {
        let router_workers = if role.covers(Role::Router) { hub.router_workers() } else { 0 };
        Self::start_on(hub, role, Arc::new(BulkRuntime::start(router_workers)), Endpoints::default()).await
    }

    async fn start_on(hub: &Arc<Hub>, role: Role, bulk: Arc<BulkRuntime>, endpoints: Endpoints) -> Result<Self, Vec<Fault>> {
        label::register_slugs(hub.slugs());
        record::initialize_counters(hub.adapters.iter().map(|spec| &spec.slug), &hub.agreements.subscriptions());
        if role.covers(Role::Adapters) {
            // Create the post-restore rereads before the control requests are first loaded. A `--once` run would otherwise
            // not wait for them.
            job::after_restore(&hub.store, &hub.keys, &hub.adapters).await.map_err(|error| vec![error.fault()])?;
        }
        let (control, watch) = ControlView::of(&hub.store).await.map_err(|error| vec![error.fault()])?;
        let mut running = Self {
            hub: Arc::clone(hub),
            role,
            listen: None,
            tls_listen: None,
            endpoints,
            cancel: CancellationToken::new(),
            tasks: JoinSet::new(),
            leases: leased::leases_for(hub, role),
            bulk,
            idle: Vec::new(),
            stalls: BTreeMap::new(),
            runs_replays: false,
            runs_community: false,
            lakes: Vec::new(),
            engine: None,
            control,
            limiter: BatchLimiter::with_batch_size(hub.config.router.batch),
        };
        running.spawn_loop(move |_, cancel| {
            let watching = Box::pin(watch.clone().run());
            async move { cancel.run_until_cancelled(watching).await.unwrap_or_default() }
        });
        // Record changed agreements in the ledger before delivering under them. If that fails, retry in the background,
        // because it must not keep an agreement from ending.
        if !agreement_audit::record_changes(hub).await {
            running.spawn_loop(agreement_audit::retry_recording);
        }
        running.start_signals();
        if role.covers(Role::Deliver) {
            running.start_deliver().await?;
            running.start_notifications();
        }
        if role.covers(Role::Exchange) {
            running.start_exchange();
        }
        if role.covers(Role::Router) {
            running.start_router().await;
        }
        if role.covers(Role::Supervision) {
            running.start_supervision();
        }
        if role.covers(Role::Api) {
            running.spawn_loop(|hub, cancel| hub.store.clone().keep_reserve(cancel));
        }
        if role.covers(Role::Adapters) || role.covers(Role::Api) {
            running.start_http().await?;
        } else {
            running.start_probes().await;
        }
        if role.covers(Role::Adapters) {
            Box::pin(running.start_adapters()).await;
        }
        // Ask for leases only after a successful start, so that a failing process never takes work from a running one.
        let leases = running.leases.clone();
        running.spawn_loop(move |_, cancel| leases.coordinate(cancel));
        running.spawn_loop(move |hub, cancel| Watch::new(&hub, role.name()).run(cancel));
        Ok(running)
    }

    /// Exchanges wake-up signals with the other processes, so that new messages in the outbox do not wait for the next poll.
    fn start_signals(&mut self) {
        if self.hub.config.bus.kind == BusKind::Rabbitmq {
            self.spawn_loop(|hub, cancel| hub.store.clone().send_signals(cancel));
            if self.role.covers(Role::Router) || self.role.covers(Role::Deliver) {
                self.spawn_loop(|hub, cancel| hub.store.clone().receive_signals(cancel));
            }
        }
    }

    /// Spawns a background loop that restarts after a panic.
    fn spawn_loop<F>(&mut self, begin: impl Fn(Arc<Hub>, CancellationToken) -> F + Send + 'static)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        self.spawn_loop_on(&Handle::current(), begin);
    }

    /// Spawns a background loop on the given runtime that restarts after a panic.
    fn spawn_loop_on<F>(&mut self, runtime: &Handle, begin: impl Fn(Arc<Hub>, CancellationToken) -> F + Send + 'static)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let hub = Arc::clone(&self.hub);
        self.tasks.spawn_on(restart::run(self.cancel.clone(), move |cancel| begin(Arc::clone(&hub), cancel)), runtime);
    }

    /// Restarts all tasks with the adapters and partners of `hub`, on the same listen addresses. Each task finishes its batch
    /// first.
    ///
    /// If the start fails, it applies only the new partner files, so that a schema rejected by the data lake cannot keep a
    /// sharing agreement from ending. If that also fails, it restores the previous configuration. A database outage is returned
    /// as an error without restoring it.
    ///
    /// # Errors
    /// No configuration could be started, or the database is unavailable. The next start reads the current files.
    pub async fn reload(mut self, hub: &Arc<Hub>) -> Result<Self, Vec<Fault>> {
        if Box::pin(outage::is_database_file_gone(&hub.store)).await {
            Box::pin(self.suspend_roles()).await;
            return Ok(self);
        }
        // Run both concurrently, because both wait during a broker outage and health probes go unanswered meanwhile.
        let ((), declared) = tokio::join!(self.halt(), outage::declare(hub));
        declared?;
        let (previous, role, bulk) = (Arc::clone(&self.hub), self.role, Arc::clone(&self.bulk));
        let (addresses, endpoints) = ((self.listen, self.tls_listen), self.endpoints.clone());
        drop(self);
        let mut started =
            Box::pin(Self::start_on(&with_listen_addresses(hub, addresses), role, Arc::clone(&bulk), endpoints.clone())).await;
        if let Err(faults) = &started
            && !outage::is_database_outage(faults)
            && let Some(partners_only) = reload::with_partners_alone(&previous, hub).await
        {
            tracing::error!(error = %Faults(faults.clone()), "the changed configuration failed to start, trying the partner files alone");
            outage::declare(&partners_only).await?;
            started = Box::pin(Self::start_on(
                &with_listen_addresses(&partners_only, addresses),
                role,
                Arc::clone(&bulk),
                endpoints.clone(),
            ))
            .await;
        }
        match started {
            Ok(running) => {
                label::forget(previous.slugs().filter(|slug| running.hub.slugs().all(|now| now != *slug)));
                Ok(running)
            }
            // Do not fall back. If the database recovered for that attempt, terminated agreements would stay in force
            // indefinitely.
            Err(faults) if outage::is_database_outage(&faults) => Err(faults),
            Err(faults) => {
                tracing::error!(error = %Faults(faults), "the changed adapters and partners failed to start, keeping the previous configuration");
                Box::pin(Self::start_on(&with_listen_addresses(&previous, addresses), role, bulk, endpoints)).await
            }
        }
    }

    /// Shuts down gracefully: tasks finish their batch, then the bus and database are closed.
    pub async fn stop(mut self) {
        let began = Instant::now();
        self.endpoints.socket = None;
        self.halt().await;
        close(&self.hub, self.role, began + SHUTDOWN_TIMEOUT).await;
    }

    async fn halt(&mut self) {
        let began = Instant::now();
        self.cancel.cancel();
        let limit = Duration::from_secs(25);
        if tokio::time::timeout(limit, async { while self.tasks.join_next().await.is_some() {} }).await.is_err() {
            tracing::warn!("some tasks did not stop in time");
        } else {
            let took = u64::try_from(began.elapsed().as_millis()).unwrap_or(u64::MAX);
            tracing::info!(duration_ms = took, "the hub has drained");
        }
    }
}

/// Marks this process as cleanly stopped in the database, then closes the bus and the database, giving up at `deadline` (a
/// second later for the bus). A pool waits for all its connections, and one to an unresponsive server never returns.
async fn close(hub: &Arc<Hub>, role: Role, deadline: Instant) {
    let deregistered = timeout_at(deadline.into(), Box::pin(Watch::new(hub, role.name()).record_shutdown())).await;
    let (disconnected, closed) = tokio::join!(
        timeout_at((deadline + BUS_CLOSE_GRACE).into(), hub.bus.close()),
        timeout_at(deadline.into(), hub.store.close())
    );
    if disconnected.is_err() {
        tracing::warn!("the bus did not close in time");
    }
    if deregistered.is_err() || closed.is_err() {
        tracing::warn!("the database did not close in time");
    }
}

/// Returns a copy of `hub` whose HTTP and TLS listen settings are the addresses already bound, where given, so that OS-assigned
/// ports stay the same after a reload.
fn with_listen_addresses(hub: &Arc<Hub>, (listen, tls_listen): (Option<SocketAddr>, Option<SocketAddr>)) -> Arc<Hub> {
    let mut config = hub.config.clone();
    if let Some(listen) = listen {
        config.http.listen = listen.to_string();
    }
    if let Some(tls_listen) = tls_listen {
        config.tls.listen = tls_listen.to_string();
    }
    Arc::new(hub.with_definitions(config, Arc::clone(&hub.registry), Arc::clone(&hub.agreements), hub.adapters.clone()))
}

#[cfg(test)]
mod tests {
    use std::{fs, future::pending, path::Path};

    use bus::{Bus, Confirm, Consumer, Depth, Message, Queue, Topology};
    use runtime::reload::ReloadWatcher;
    use settings::Config;

    use super::*;

    /// Builds a configuration with empty adapter, partner and policy folders.
    pub(super) fn empty_config(dir: &Path) -> Config {
        let mut config = Config::load(None, Some(dir)).unwrap();
        let paths = &mut config.paths;
        for (path, name) in [(&mut paths.adapters, "a"), (&mut paths.partners, "b"), (&mut paths.policies, "c")] {
            *path = dir.join(name);
            fs::create_dir(&*path).unwrap();
        }
        config.paths.schemas = Path::new(env!("CARGO_MANIFEST_DIR")).join("schemas");
        config.http.listen = "127.0.0.1:0".to_owned();
        config
    }

    /// A partner change must not activate an invalid policy, and the heartbeat must list only the files that were really
    /// reloaded.
    #[tokio::test(flavor = "multi_thread")]
    async fn reload_keeps_the_policy_and_reports_only_the_changed_partners() {
        let dir = tempfile::tempdir().unwrap();
        let config = empty_config(dir.path());
        let partner = config.paths.partners.join("bank.toml");
        fs::write(&partner, "unfinished").unwrap();
        let mut watcher = ReloadWatcher::of(&config);
        let hub = Hub::open(config, None).await.unwrap();
        fs::write(hub.config.paths.policies.join("medical-aid.json"), "{").unwrap();
        fs::remove_file(partner).unwrap();
        let reloaded = tokio::time::timeout(Duration::from_secs(60), watcher.next(&hub)).await.unwrap();
        assert!(reloaded.policies.aid.is_ok());
        let (before, after) = (&hub.process.plans, &reloaded.process.plans);
        let changed: Vec<&str> = before.keys().filter(|part| before[*part] != after[*part]).map(String::as_str).collect();
        assert_eq!(changed, ["partners"]);
        assert_eq!(
            &with_listen_addresses(&hub, (None, None)).process.plans,
            before,
            "a fallback to the previous configuration must keep its digests"
        );
        hub.bus.close().await;
    }

    struct HangingBus;

    #[async_trait::async_trait]
    impl Bus for HangingBus {
        async fn declare(&self, _: &Topology) -> Result<(), bus::Error> {
            pending().await
        }

        async fn publish(&self, _: Vec<Message>) -> Vec<Confirm> {
            pending().await
        }

        async fn consume(&self, _: &Queue, _: u16) -> Result<Box<dyn Consumer>, bus::Error> {
            pending().await
        }

        async fn depth(&self, _: &Queue) -> Result<Depth, bus::Error> {
            pending().await
        }

        async fn close(&self) {
            pending::<()>().await;
        }
    }

    /// An open transaction holds the only writer, so the database cannot close.
    #[tokio::test(flavor = "multi_thread")]
    async fn unresponsive_database_and_bus_do_not_block_shutdown() {
        let dir = tempfile::tempdir().unwrap();
        let opened = Hub::open(empty_config(dir.path()), None).await.unwrap();
        let mut hub = opened.with_definitions(
            opened.config.clone(),
            Arc::clone(&opened.registry),
            Arc::clone(&opened.agreements),
            Vec::new(),
        );
        hub.bus = Arc::new(HangingBus);
        let hub = Arc::new(hub);
        let _held = hub.store.begin().await.unwrap();
        let closing = close(&hub, Role::Deliver, Instant::now() + Duration::from_millis(200));
        assert!(tokio::time::timeout(Duration::from_secs(60), closing).await.is_ok());
        opened.bus.close().await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_request_sent_while_the_roles_restart_is_answered() {
        use tokio::io::{AsyncReadExt, AsyncWriteExt};
        let dir = tempfile::tempdir().unwrap();
        let hub = Hub::open(empty_config(dir.path()), None).await.unwrap();
        let mut running = RunningHub::start(&hub, Role::Api).await.unwrap();
        let address = running.listen.unwrap();
        running.halt().await;
        let mut stream = tokio::net::TcpStream::connect(address).await.unwrap();
        stream.write_all(b"GET /console/login HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n").await.unwrap();
        let running = Box::pin(running.reload(&hub)).await.unwrap();
        let mut response = String::new();
        stream.read_to_string(&mut response).await.unwrap();
        assert!(response.starts_with("HTTP/1.1 200"), "{response}");
        running.stop().await;
        assert!(tokio::net::TcpStream::connect(address).await.is_err());
    }

    /// The database and the bus start tasks on that runtime, which must survive a reload.
    #[tokio::test(flavor = "multi_thread")]
    async fn bulk_runtime_tasks_survive_a_reload() {
        let dir = tempfile::tempdir().unwrap();
        let hub = Hub::open(empty_config(dir.path()), None).await.unwrap();
        let running = RunningHub::start(&hub, Role::Deliver).await.unwrap();
        let reloaded = CancellationToken::new();
        let task = running.bulk.handle.spawn(reloaded.clone().cancelled_owned());
        let running = Box::pin(running.reload(&hub)).await.unwrap();
        reloaded.cancel();
        assert!(task.await.is_ok());
        running.stop().await;
    }

    /// Falling back to the previous partners would keep calling a URL that is no longer allowed, and keep terminated agreements
    /// in force.
    #[tokio::test(flavor = "multi_thread")]
    async fn invalid_provider_does_not_block_a_reload() {
        let dir = tempfile::tempdir().unwrap();
        let config = empty_config(dir.path());
        let mut watcher = ReloadWatcher::of(&config);
        let hub = Hub::open(config, None).await.unwrap();
        let running = RunningHub::start(&hub, Role::Exchange).await.unwrap();
        let file = bank().replace("${BANK_ICBC_QUERY_URL}", "http://127.0.0.1:1/").replace("127.0.0.0/8", "127.0.0.2/32");
        fs::write(hub.config.paths.partners.join("bank-icbc.toml"), file).unwrap();
        let changed = tokio::time::timeout(Duration::from_secs(60), watcher.next(&hub)).await.unwrap();
        let running = Box::pin(running.reload(&changed)).await.unwrap();
        assert!(Arc::ptr_eq(&running.hub.agreements, &changed.agreements));
        let (providers, faults) = ::exchange::usable_providers(&running.hub);
        assert_eq!((providers.len(), faults.len()), (0, 1), "its queries must not go into a mailbox either");
        running.stop().await;
    }

    /// An unrelated failure, here a missing certificate, must not keep an agreement from ending.
    #[tokio::test(flavor = "multi_thread")]
    async fn partner_is_removed_even_if_the_other_changes_fail_to_start() {
        let dir = tempfile::tempdir().unwrap();
        let mut config = empty_config(dir.path());
        let file = config.paths.partners.join("bank-icbc.toml");
        fs::write(&file, bank()).unwrap();
        let mut watcher = ReloadWatcher::of(&config);
        let hub = Hub::open(config.clone(), None).await.unwrap();
        let running = RunningHub::start(&hub, Role::Api).await.unwrap();
        assert!(running.hub.agreements.partner("bank-icbc").is_some());
        fs::remove_file(file).unwrap();
        (config.tls.listen, config.tls.certificate) = ("127.0.0.1:0".to_owned(), dir.path().join("none.pem"));
        let failing = |hub: &Hub| {
            Arc::new(hub.with_definitions(config.clone(), Arc::clone(&hub.registry), Arc::clone(&hub.agreements), Vec::new()))
        };
        let running = Box::pin(running.reload(&failing(&hub))).await.unwrap();
        assert!(running.hub.agreements.partner("bank-icbc").is_some(), "its file may be missing only briefly");
        let changed = tokio::time::timeout(Duration::from_secs(60), watcher.next(&running.hub)).await.unwrap();
        let running = Box::pin(running.reload(&failing(&changed))).await.unwrap();
        assert!(running.tls_listen.is_none() && running.hub.agreements.partners().is_empty());
        running.stop().await;
    }

    pub(super) fn bank() -> String {
        fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("config/partners/bank-icbc.toml")).unwrap()
    }
}
