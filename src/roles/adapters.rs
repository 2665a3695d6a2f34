//! The `adapters` role, which runs a poller for each source system.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use tokio_util::sync::CancellationToken;

use super::RunningHub;
use adapter::{
    ingest::AdapterContext,
    reread::{audit, options_of, run::Rereader, stall::Stall},
    run::Poller,
    source_status,
    spec::{AdapterSpec, SourceKind},
};
use errors::Fault;
use leases::Priority;
use runtime::Hub;
use sources::{SourceContext, Sources};
use telemetry::record;

/// Returns the name of the lease under which a source system is polled.
pub(super) fn source_lease(system: &str) -> String {
    format!("source.{system}")
}

impl RunningHub {
    pub(super) fn shared(&self) -> AdapterContext {
        let hub = &self.hub;
        let (bus, cancel, control) = (Arc::clone(&hub.bus), self.cancel.clone(), self.control.clone());
        AdapterContext { bus, store: hub.store.clone(), keys: hub.keys.clone(), cancel, control, limiter: self.limiter.clone() }
    }

    /// Starts a poller for each adapter. An adapter with invalid options or missing variables is skipped without affecting
    /// the others.
    pub(super) async fn start_adapters(&mut self) {
        self.spawn_loop(retention::sweep);
        runtime::monitor::sources_read_before(&self.hub).await;
        let (mut opened, mut unopened) = (Vec::new(), Vec::new());
        for spec in self.hub.adapters.clone() {
            match open(&self.hub, &spec).map(|objects| !objects.is_empty()) {
                Ok(is_polled) => {
                    opened.push(spec.slug.to_string());
                    if is_polled {
                        record::source_schedule(&spec.slug, spec.every);
                        Box::pin(audit::catch_up_deletion_scan(&spec, &self.shared())).await;
                    }
                    self.spawn_poller(spec);
                }
                Err(faults) => {
                    // A system listed in `hub.systems` is expected to be read. Publish its schedule, which the alert for
                    // unread sources depends on.
                    if !self.hub.config.hub.systems.is_empty() && spec.kind != SourceKind::HttpPush {
                        record::source_schedule(&spec.slug, spec.every);
                    }
                    report_skipped_source(&spec, &faults);
                    unopened.push(spec.slug.to_string());
                }
            }
        }
        self.tasks.spawn(source_status::record_startup(self.hub.store.clone(), opened, unopened));
    }

    fn spawn_poller(&mut self, spec: Arc<AdapterSpec>) {
        let (system, bulk) = (spec.slug.to_string(), self.bulk.handle.clone());
        let source = LeasedSource { spec, shared: self.shared(), idle: Arc::default(), stall: Stall::default() };
        self.idle.push((system.clone(), Arc::clone(&source.idle)));
        self.stalls.insert(system.clone(), source.stall.clone());
        self.spawn_leased(&bulk, &source_lease(&system), Priority::Normal, move |hub, cancel| source.clone().run(hub, cancel));
    }
}

/// Everything that the owner of a source system's lease does.
#[derive(Clone)]
struct LeasedSource {
    spec: Arc<AdapterSpec>,
    shared: AdapterContext,
    idle: Arc<AtomicBool>,
    stall: Stall,
}

impl LeasedSource {
    /// Polls the system and audits it every night, until cancelled. The sources are opened each time, because another owner may
    /// have read them in between.
    async fn run(self, hub: Arc<Hub>, cancel: CancellationToken) {
        let Self { spec, shared, idle, stall } = self;
        let objects = match open(&hub, &spec) {
            Ok(objects) => objects,
            Err(faults) => return report_skipped_source(&spec, &faults),
        };
        let shared = AdapterContext { store: hub.store.clone(), cancel, ..shared };
        let nightly = (!objects.is_empty()).then(|| audit::nightly(spec.dir.clone(), context(&hub), shared.clone()));
        let mut rereader = Rereader::new(context(&hub));
        rereader.stall = stall;
        let poller = Poller { objects, interval: spec.every, spec, shared, idle: Arc::clone(&idle), rereader: Some(rereader) };
        futures_util::future::join_all(nightly.into_iter().chain([poller.run()])).await;
        idle.store(false, Ordering::Release);
    }
}

fn open(hub: &Hub, spec: &AdapterSpec) -> Result<Sources, Vec<Fault>> {
    sources::open(&spec.slug, &spec.source, &options_of(spec), &context(hub))
}

/// Logs why a source is skipped, and counts it as failed. `civilhub doctor` reports the same errors.
pub(super) fn report_skipped_source(spec: &AdapterSpec, faults: &[Fault]) {
    record::source_failed(&spec.slug);
    for fault in faults {
        tracing::error!(system = %spec.slug, reason = %fault, "skipping the source");
    }
}

pub(super) fn context(hub: &Hub) -> SourceContext {
    SourceContext { store: hub.store.clone(), inbox: hub.config.inbox(), env: hub.config.env.clone() }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::roles::{Role, tests::empty_config};
    use control::PauseTarget;

    /// Such rereads would stay open, because nothing reads the source, and would all start as soon as its pause ends.
    #[tokio::test(flavor = "multi_thread")]
    async fn no_catch_up_listing_is_created_for_a_paused_or_skipped_source() {
        let dir = tempfile::tempdir().unwrap();
        let mut config = empty_config(dir.path());
        for system in ["temp-aid", "econ-verify"] {
            let folder = config.paths.adapters.join(system);
            std::fs::create_dir(&folder).unwrap();
            let shipped = std::fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("adapters").join(system)).unwrap();
            for file in shipped.map(|entry| entry.unwrap().path()).filter(|file| file.is_file()) {
                std::fs::copy(&file, folder.join(file.file_name().unwrap())).unwrap();
            }
        }
        config.env.insert("TEMP_AID_URL".to_owned(), format!("sqlite://{}", dir.path().join("none.db").display()));
        let hub = Hub::open(config, None).await.unwrap();
        hub.store.write("INSERT INTO source_turn VALUES ('temp-aid', 1, 1, ''), ('econ-verify', 1, 1, '')", &[]).await.unwrap();
        let listed = async || -> Vec<String> {
            let rows = hub.store.read("SELECT DISTINCT system FROM reread WHERE listing = 1", &[]).await.unwrap();
            rows.iter().map(|row| row.text(0)).collect()
        };
        control::pause(&hub.store, &hub.keys.ledger, PauseTarget::Adapter, "temp-aid", ("li", "")).await.unwrap();
        let running = Box::pin(RunningHub::start(&hub, Role::Adapters)).await.unwrap();
        assert!(listed().await.is_empty());
        // Stop polling, so that its row stays unchanged.
        running.cancel.cancel();
        control::resume(&hub.store, &hub.keys.ledger, PauseTarget::Adapter, "temp-aid", ("li", "")).await.unwrap();
        let running = Box::pin(running.reload(&hub)).await.unwrap();
        assert_eq!(listed().await, ["temp-aid"]);
        running.stop().await;
    }
}
