//! Starting roles, and telling when a hub has nothing left to do.

mod receivers;

use std::{
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use self::receivers::{lane_to, target, worker};
use adapter::{
    again::{audit, options_of, run::Again},
    hand_over::{Hands, Shared},
    intake::PushIntake,
    run::Poller,
    source::{self, SourceContext, http_push},
    spec::{AdapterSpec, SourceKind},
};
use affairs::{correction, service, settle::desk::tell, supervise};
use base::{
    error::{Fault, Faults},
    govern::partner::{Partner, Transport},
    telemetry::{label, record},
};
use bus::PRIORITY;
use hub::{
    Hub, astray, batches,
    bulk::Bulk,
    exchange,
    folder::Folder,
    persons, resend, retention, statistics,
    tls::{Peer, Secured},
    upkeep,
    watch::Watch,
};
use people::desk::notify;
use pipeline::{
    backfill, collect,
    deliver::mailbox::{self, routes::Tokens},
    replay,
    router::Router,
};
use store::control::Orders;

/// What a process does; any number of processes may do the same.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Role {
    All,
    Adapters,
    Router,
    Deliver,
    Exchange,
    Api,
}

impl Role {
    /// As on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Self::All => "all",
            Self::Adapters => "adapters",
            Self::Router => "router",
            Self::Deliver => "deliver",
            Self::Exchange => "exchange",
            Self::Api => "api",
        }
    }

    fn covers(self, role: Self) -> bool {
        self == Self::All || self == role
    }
}

/// A hub whose roles run.
pub struct Running {
    pub hub: Arc<Hub>,
    role: Role,
    /// Where the HTTP interface listens, if this process has it.
    pub listen: Option<SocketAddr>,
    /// Where it listens with TLS.
    pub secured: Option<SocketAddr>,
    cancel: CancellationToken,
    tasks: JoinSet<()>,
    /// For those of them that nobody waits for.
    bulk: Bulk,
    idle: Vec<Arc<AtomicBool>>,
    /// This process sends dead letters on their way again.
    replays: bool,
    /// This process takes matters of community services on.
    serves: bool,
    /// What operators ask for.
    orders: Orders,
    hands: Hands,
}

impl Running {
    /// Starts the tasks of a role.
    pub async fn start(hub: &Arc<Hub>, role: Role) -> Result<Self, Vec<Fault>> {
        label::know(hub.slugs());
        record::begin(hub.adapters.iter().map(|spec| &spec.slug), &hub.agreements.subscriptions());
        let (orders, watch) = Orders::of(&hub.store).await.map_err(|error| vec![error.fault()])?;
        let mut running = Self {
            hub: Arc::clone(hub),
            role,
            listen: None,
            secured: None,
            cancel: CancellationToken::new(),
            tasks: JoinSet::new(),
            bulk: Bulk::start(),
            idle: Vec::new(),
            replays: false,
            serves: false,
            orders,
            hands: Hands::of(hub.config.router.batch),
        };
        let stopped = running.cancel.clone();
        running.tasks.spawn(async move {
            tokio::select! {
                () = stopped.cancelled() => {}
                () = watch.run() => {}
            }
        });
        if role.covers(Role::Deliver) {
            running.start_deliver().await?;
        }
        if role.covers(Role::Exchange) {
            let providers = hub.providers()?;
            running.tasks.spawn(exchange::run(Arc::clone(hub), providers, running.cancel.clone()));
            let (bus, cancel) = (Arc::clone(&hub.bus), running.cancel.clone());
            running.tasks.spawn(tell::run(bus, hub.store.clone(), hub.keys.clone(), cancel));
            running.serves = true;
            running.tasks.spawn(service::drive::run(Arc::clone(&hub.bus), hub.services(), running.cancel.clone()));
        }
        if role.covers(Role::Router) {
            running.start_router().await;
        }
        if role.covers(Role::Adapters) || role.covers(Role::Api) {
            running.start_http().await?;
        } else {
            running.start_probes().await;
        }
        if role.covers(Role::Adapters) {
            running.start_adapters();
        }
        running.tasks.spawn(Watch::new(hub, role.name()).run(running.cancel.clone()));
        Ok(running)
    }

    fn shared(&self) -> Shared {
        let hub = &self.hub;
        let (bus, cancel, orders) = (Arc::clone(&hub.bus), self.cancel.clone(), self.orders.clone());
        Shared { bus, store: hub.store.clone(), keys: hub.keys.clone(), cancel, orders, hands: self.hands.clone() }
    }

    /// Reads the person index, and only then takes partitions: until then they are better off with another router.
    async fn start_partitions(&mut self) {
        let (hub, read) = (&self.hub, self.cancel.child_token());
        self.tasks.spawn_on(persons::run(Arc::clone(hub), read.clone(), self.cancel.clone()), &self.bulk.handle);
        let router = Arc::new(hub.router());
        for partition in 0..hub.config.bus.partitions {
            let (router, read, cancel) = (Arc::clone(&router), read.clone(), self.cancel.clone());
            let run = async move {
                read.cancelled().await;
                router.run(partition, cancel).await;
            };
            self.tasks.spawn_on(run, &self.bulk.handle);
        }
        let _ = tokio::time::timeout(persons::SOON, read.cancelled()).await;
    }

    async fn start_router(&mut self) {
        self.start_partitions().await;
        let hub = &self.hub;
        let hurried = Router { store: hub.store.hurried(), ..hub.router() };
        self.tasks.spawn(Arc::new(hurried).run(PRIORITY, self.cancel.clone()));
        match supervise::rule::load(&hub.config.paths.rules) {
            Ok(rules) => {
                let engine = supervise::engine::Engine::new(hub.store.clone(), hub.keys.clone(), rules);
                self.tasks.spawn_on(engine.run(self.cancel.clone()), &self.bulk.handle);
            }
            // Records flow without supervision; what is due waits in the store.
            Err(faults) => tracing::error!(error = %Faults(faults), "no supervision: the rules have faults"),
        }
        self.replays = true;
        self.tasks.spawn(replay::run(Arc::clone(&hub.bus), hub.store.clone(), hub.keys.clone(), self.cancel.clone()));
        let receivers = hub.agreements.subscriptions();
        self.tasks.spawn(notify::run(Arc::clone(&hub.bus), hub.store.clone(), hub.keys.clone(), receivers, self.cancel.clone()));
        self.tasks.spawn(batches::run(Arc::clone(hub), self.cancel.clone()));
        let (books, agreements) = (hub.disputes(), Arc::clone(&hub.agreements));
        self.tasks.spawn(correction::drive::run(Arc::clone(&hub.bus), books, agreements, self.cancel.clone()));
        let late = backfill::Sender {
            bus: Arc::clone(&hub.bus),
            store: hub.store.clone(),
            keys: hub.keys.clone(),
            agreements: Arc::clone(&hub.agreements),
            process: hub.process.clone(),
        };
        self.tasks.spawn(late.run(self.cancel.clone()));
        self.tasks.spawn(astray::run(Arc::clone(hub), self.cancel.clone()));
        self.tasks.spawn(statistics::run(hub.store.clone(), self.cancel.clone()));
        self.tasks.spawn(collect::run(Arc::clone(&hub.bus), hub.store.clone(), hub.keys.clone(), self.cancel.clone()));
    }

    async fn start_deliver(&mut self) -> Result<(), Vec<Fault>> {
        let (mut faults, mut lakes) = (Vec::new(), Vec::new());
        let hub = Arc::clone(&self.hub);
        for partner in hub.agreements.partners() {
            match target(&self.hub, partner, &mut lakes).await {
                Ok((target, linger)) => {
                    let worker = worker(&self.hub, partner, target, linger, self.orders.clone());
                    self.tasks.spawn_on(worker.run(self.cancel.clone()), &self.bulk.handle);
                    self.start_resends(partner).await?;
                }
                // The lake is the hub's own; anybody else keeps only itself away, and its deliveries wait in its queue.
                Err(found) if matches!(partner.transport, Transport::Lake) => faults.extend(found),
                Err(found) => {
                    tracing::error!(subscription = partner.slug, error = %Faults(found), "a partner is away: its address or keys cannot be used");
                }
            }
        }
        self.tasks.spawn_on(retention::run(Arc::clone(&self.hub), lakes.clone(), self.cancel.clone()), &self.bulk.handle);
        self.tasks.spawn_on(upkeep::run(lakes, self.hub.store.clone(), self.cancel.clone()), &self.bulk.handle);
        if faults.is_empty() { Ok(()) } else { Err(faults) }
    }

    /// What a partner asks for again goes through a target of its own: it must not wait behind the queue.
    async fn start_resends(&mut self, partner: &Partner) -> Result<(), Vec<Fault>> {
        if matches!(partner.transport, Transport::Lake) {
            return Ok(());
        }
        let (target, _) = target(&self.hub, partner, &mut Vec::new()).await?;
        if let Transport::Files(settings) = &partner.transport {
            let folder = Folder::open(&self.hub, &partner.slug, &settings.folder)?;
            self.tasks.spawn(folder.listen(self.cancel.clone()));
        }
        let boxed = matches!(partner.transport, Transport::Mailbox(_) | Transport::Files(_));
        self.tasks.spawn(resend::run(Arc::clone(&self.hub), lane_to(partner, target), boxed, self.cancel.clone()));
        Ok(())
    }

    /// An adapter with wrong options or without its variables stops nobody but itself.
    fn start_adapters(&mut self) {
        self.tasks.spawn(retention::sweep(Arc::clone(&self.hub), self.cancel.clone()));
        for spec in self.hub.adapters.clone() {
            match source::open(&spec.slug, &spec.source, &options_of(&spec), &context(&self.hub)) {
                Ok(objects) => {
                    let idle = Arc::new(AtomicBool::new(false));
                    self.idle.push(Arc::clone(&idle));
                    if !objects.is_empty() {
                        record::source_schedule(&spec.slug, spec.every);
                    }
                    let again = Some(Again::new(context(&self.hub)));
                    if !objects.is_empty() {
                        self.tasks.spawn(audit::nightly(spec.dir.clone(), context(&self.hub), self.shared()));
                    }
                    let (shared, every) = (self.shared(), spec.every);
                    let poller = Poller { objects, spec: Arc::clone(&spec), shared, every, idle, again };
                    self.tasks.spawn_on(poller.run(), &self.bulk.handle);
                }
                Err(found) => {
                    // Who names a system expects it to be read: the alert of a source that never is goes by its schedule.
                    if !self.hub.config.hub.systems.is_empty() && spec.kind != SourceKind::HttpPush {
                        record::source_schedule(&spec.slug, spec.every);
                    }
                    left_out(&spec, &found);
                }
            }
        }
    }

    async fn start_http(&mut self) -> Result<(), Vec<Fault>> {
        let hub = &self.hub;
        let failed = |text: String| vec![Fault::new(hub::tls::LISTEN, text).hint("choose another `http.listen`")];
        let specs: Vec<Arc<AdapterSpec>> =
            hub.adapters.iter().filter(|spec| spec.kind == SourceKind::HttpPush).cloned().collect();
        let mut sources = Vec::new();
        for spec in &specs {
            let context = SourceContext { store: hub.store.hurried(), ..context(hub) };
            match http_push::open(&spec.slug, &spec.source, &options_of(spec), &context) {
                Ok(source) => sources.push(source),
                Err(found) => left_out(spec, &found),
            }
        }
        // Whoever pushes waits for the answer.
        let shared = Shared { store: hub.store.hurried(), ..self.shared() };
        let intake = PushIntake::start(&specs, &shared, &mut self.tasks).await.map_err(|error| vec![error.fault()])?;
        let mailboxes =
            mailbox::routes::routes(hub.mailboxes(), Tokens::new(hub.agreements.partners()), Arc::clone(&hub.agreements));
        let mailboxes = mailboxes.layer(axum::middleware::map_request(with_certificate));
        let app = web::routes(Arc::clone(hub)).merge(mailboxes).merge(http_push::routes(sources, Arc::new(intake)));
        self.secure(app.clone()).await.map_err(|fault| vec![fault])?;
        self.listen(app).await.map_err(|error| failed(format!("cannot listen on `{}`: {error}", self.hub.config.http.listen)))
    }

    /// Probes and metrics of a role that has no other business with HTTP. Beside another process on one machine the address
    /// may be taken: the role works without them then.
    async fn start_probes(&mut self) {
        if let Err(error) = self.listen(web::api::probes::routes(Arc::clone(&self.hub))).await {
            tracing::warn!(%error, "no probes and metrics: choose another `http.listen` for this process");
        }
    }

    /// The same interface with TLS, if there is an address for it.
    async fn secure(&mut self, app: axum::Router) -> Result<(), Fault> {
        let files = &self.hub.config.tls;
        if files.listen.is_empty() {
            return Ok(());
        }
        let listener = Secured::open(files, &self.cancel).await?;
        self.secured = Some(listener.address());
        self.tasks.spawn(hub::listen::serve(listener, app, self.cancel.clone()));
        Ok(())
    }

    async fn listen(&mut self, app: axum::Router) -> std::io::Result<()> {
        let listener = tokio::net::TcpListener::bind(&self.hub.config.http.listen).await?;
        self.listen = listener.local_addr().ok();
        self.tasks.spawn(hub::listen::serve(listener, app, self.cancel.clone()));
        Ok(())
    }

    /// Whether every source has been read to its end, every replay has been sent and every queue is empty.
    pub async fn drained(&self) -> bool {
        if !self.idle.iter().all(|idle| idle.load(Ordering::Acquire)) {
            return false;
        }
        if self.replays && !matches!(replay::pending(&self.hub.store).await, Ok(false)) {
            return false;
        }
        if self.replays && !matches!(backfill::pending(&self.hub.store).await, Ok(false)) {
            return false;
        }
        if self.replays && !matches!(notify::pending(&self.hub.store).await, Ok(false)) {
            return false;
        }
        if self.serves && !matches!(service::drive::pending(&self.hub.store).await, Ok(false)) {
            return false;
        }
        for queue in self.hub.queues() {
            match self.hub.bus.depth(&queue).await {
                Ok(depth) if depth.ready + depth.unsettled == 0 => {}
                _ => return false,
            }
        }
        true
    }

    /// Returns when the hub has had nothing to do for a moment.
    pub async fn wait_until_drained(&self) {
        let mut quiet = 0;
        while quiet < 3 {
            tokio::time::sleep(Duration::from_millis(400)).await;
            quiet = if self.drained().await { quiet + 1 } else { 0 };
        }
    }

    /// Goes on with other adapters and partners: all tasks finish their batch and begin anew, on the same addresses. If that
    /// fails, with those from before.
    ///
    /// # Errors
    /// Neither could be started.
    pub async fn renew(mut self, hub: &Arc<Hub>) -> Result<Self, Vec<Fault>> {
        self.halt().await;
        let (before, role) = (Arc::clone(&self.hub), self.role);
        let places = (self.listen, self.secured);
        drop(self);
        hub.bus.declare(&hub.topology()).await.map_err(|error| vec![error.fault()])?;
        match Self::start(&at(hub, places), role).await {
            Ok(running) => {
                label::forget(before.slugs().filter(|slug| hub.slugs().all(|now| now != *slug)));
                Ok(running)
            }
            Err(faults) => {
                tracing::error!(error = %Faults(faults), "the changed adapters and partners do not start; the hub goes on with those it had");
                Self::start(&at(&before, places), role).await
            }
        }
    }

    /// Stops all tasks: they finish their batch, then the bus is closed.
    pub async fn stop(mut self) {
        self.halt().await;
        Watch::new(&self.hub, self.role.name()).goodbye().await;
        self.hub.bus.close().await;
        self.hub.store.close().await;
    }

    async fn halt(&mut self) {
        let began = Instant::now();
        self.cancel.cancel();
        let limit = Duration::from_secs(25);
        if tokio::time::timeout(limit, async { while self.tasks.join_next().await.is_some() {} }).await.is_err() {
            tracing::warn!("some tasks did not end in time");
        } else {
            let took = u64::try_from(began.elapsed().as_millis()).unwrap_or(u64::MAX);
            tracing::info!(duration_ms = took, "the hub has drained");
        }
    }
}

/// Tells the mailboxes what TLS knows of a caller.
async fn with_certificate(mut request: axum::extract::Request) -> axum::extract::Request {
    let peer = request.extensions().get::<axum::extract::ConnectInfo<Peer>>();
    if let Some(shown) = peer.and_then(|peer| peer.0.certificate.clone()) {
        request.extensions_mut().insert(mailbox::routes::Certificate(shown));
    }
    request
}

/// Tells why a system is not read; `civilhub doctor` finds the same.
fn left_out(spec: &AdapterSpec, faults: &[Fault]) {
    record::source_failed(&spec.slug);
    for fault in faults {
        tracing::error!(system = %spec.slug, reason = %fault, "the source is left out");
    }
}

/// The hub, listening where it listened before: a port that was left to the system stays the same.
fn at(hub: &Arc<Hub>, (listen, secured): (Option<SocketAddr>, Option<SocketAddr>)) -> Arc<Hub> {
    let mut config = hub.config.clone();
    if let Some(listen) = listen {
        config.http.listen = listen.to_string();
    }
    if let Some(secured) = secured {
        config.tls.listen = secured.to_string();
    }
    Arc::new(hub.with(config, Arc::clone(&hub.registry), Arc::clone(&hub.agreements), hub.adapters.clone()))
}

fn context(hub: &Hub) -> SourceContext {
    SourceContext { store: hub.store.clone(), inbox: hub.config.inbox(), env: hub.config.env.clone() }
}
