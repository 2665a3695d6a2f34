//! The role `adapters`: a poller for each system.

use std::sync::{Arc, atomic::AtomicBool};

use super::Running;
use adapter::{
    again::{audit, options_of, run::Again},
    hand_over::Shared,
    run::Poller,
    seen,
    source::{self, SourceContext},
    spec::{AdapterSpec, SourceKind},
};
use base::{error::Fault, telemetry::record};
use hub::{Hub, retention};

impl Running {
    pub(super) fn shared(&self) -> Shared {
        let hub = &self.hub;
        let (bus, cancel, orders) = (Arc::clone(&hub.bus), self.cancel.clone(), self.orders.clone());
        Shared { bus, store: hub.store.clone(), keys: hub.keys.clone(), cancel, orders, hands: self.hands.clone() }
    }

    /// An adapter with wrong options or without its variables stops nobody but itself.
    pub(super) fn start_adapters(&mut self) {
        self.keep(retention::sweep);
        let (mut opened, mut unopened) = (Vec::new(), Vec::new());
        for spec in self.hub.adapters.clone() {
            match source::open(&spec.slug, &spec.source, &options_of(&spec), &context(&self.hub)) {
                Ok(objects) => {
                    opened.push(spec.slug.to_string());
                    let idle = Arc::new(AtomicBool::new(false));
                    self.idle.push((spec.slug.to_string(), Arc::clone(&idle)));
                    if !objects.is_empty() {
                        record::source_schedule(&spec.slug, spec.every);
                    }
                    let again = Some(Again::new(context(&self.hub)));
                    if !objects.is_empty() {
                        let (dir, shared) = (spec.dir.clone(), self.shared());
                        self.keep(move |hub, _| audit::nightly(dir.clone(), context(&hub), shared.clone()));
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
                    unopened.push(spec.slug.to_string());
                }
            }
        }
        self.tasks.spawn(seen::note_start(self.hub.store.clone(), opened, unopened));
    }
}

/// Tells why a system is not read; `civilhub doctor` finds the same.
pub(super) fn left_out(spec: &AdapterSpec, faults: &[Fault]) {
    record::source_failed(&spec.slug);
    for fault in faults {
        tracing::error!(system = %spec.slug, reason = %fault, "the source is left out");
    }
}

pub(super) fn context(hub: &Hub) -> SourceContext {
    SourceContext { store: hub.store.clone(), inbox: hub.config.inbox(), env: hub.config.env.clone() }
}
