//! The `exchange` role: asset verification queries to providers such as banks, publishing of settlements, and community service
//! requests.

use tokio::runtime::Handle;

use super::RunningHub;
use errors::Faults;
use leases::Priority;
use settlement::processing::publish;

impl RunningHub {
    /// Starts the background tasks of the role. A provider with an invalid URL or keys is logged and skipped.
    pub(super) fn start_exchange(&mut self) {
        // Skip only the invalid provider. A fatal error would block every agreement change, including terminations.
        let (providers, faults) = exchange::usable_providers(&self.hub);
        if !faults.is_empty() {
            tracing::error!(error = %Faults(faults), "skipping a provider: its URL or keys are invalid");
        }
        for code in exchange::codes_without_folder(&self.hub, &providers) {
            let provider = providers.get(&code).cloned();
            let priority = if provider.is_some() { Priority::Normal } else { Priority::Standby };
            self.spawn_leased(&Handle::current(), &format!("provider.{code}"), priority, move |hub, cancel| {
                exchange::run_provider(hub, code.clone(), provider.clone(), cancel)
            });
        }
        self.spawn_job("verification", move |hub, cancel| exchange::run_folders_and_deadlines(hub, providers.clone(), cancel));
        self.spawn_job("settlements", |hub, cancel| publish::run(hub.outbox(), hub.store.clone(), hub.keys.clone(), cancel));
        self.runs_community = true;
        self.spawn_job("community", |hub, cancel| community::worker::run(hub.outbox(), hub.services(), cancel));
    }
}
