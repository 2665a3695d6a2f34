//! The `deliver` role, which runs a worker for each partner and maintains the lake.

use std::sync::Arc;

use super::{
    RunningHub,
    receivers::{target, with_batches, worker},
};
use dispatcher::lane::Lane;
use errors::{Fault, Faults};
use model::agreements::partner::{Partner, Transport};
use redelivery::on_request;
use retention::maintenance;
use targets::file::FileTarget;

impl RunningHub {
    /// Starts a delivery worker for each partner, plus retention and data lake maintenance. Returns the slugs of the partners
    /// whose workers started. A partner with an invalid URL or keys is skipped, but a lake error fails the call.
    pub(super) async fn start_deliver(&mut self) -> Result<Vec<String>, Vec<Fault>> {
        let (mut faults, mut lakes, mut started) = (Vec::new(), Vec::new(), Vec::new());
        let hub = Arc::clone(&self.hub);
        for partner in hub.agreements.partners() {
            match target(&self.hub, partner, &mut lakes).await {
                Ok((target, linger)) => {
                    let worker = worker(&self.hub, partner, target, linger, self.control.clone());
                    Box::pin(self.start_resends(partner, &worker.lane)).await?;
                    self.tasks.spawn_on(worker.run(self.cancel.clone()), &self.bulk.handle);
                    started.push(partner.slug.clone());
                }
                // A lake error is fatal, because the lake belongs to the hub. Any other partner is just skipped, and its
                // deliveries wait in its queue.
                Err(errors) if matches!(partner.transport, Transport::Lake) => faults.extend(errors),
                Err(errors) => {
                    tracing::error!(subscription = partner.slug, error = %Faults(errors), "skipping a partner: its URL or keys are invalid");
                }
            }
        }
        self.lakes.clone_from(&lakes);
        let (measured, bulk) = (lakes.clone(), self.bulk.handle.clone());
        self.spawn_loop_on(&bulk, move |hub, cancel| retention::run(hub, measured.clone(), cancel));
        self.spawn_loop_on(&bulk, move |hub, cancel| maintenance::run(lakes.clone(), hub.store.clone(), cancel));
        if faults.is_empty() { Ok(started) } else { Err(faults) }
    }

    /// Starts the task that serves a partner's resend requests, and the listener on the folder of a file partner. Resends use
    /// their own target, with half the rate limit of `live` (the regular delivery channel), so that they do not wait behind the
    /// queue. Does nothing for the data lake.
    async fn start_resends(&mut self, partner: &Partner, live: &Lane) -> Result<(), Vec<Fault>> {
        if matches!(partner.transport, Transport::Lake) {
            return Ok(());
        }
        let (target, _) = target(&self.hub, partner, &mut Vec::new()).await?;
        if let Transport::Files(settings) = &partner.transport {
            let folder = Arc::new(FileTarget::open(&self.hub, &partner.slug, &settings.folder)?);
            self.spawn_loop(move |_, cancel| Arc::clone(&folder).listen(cancel));
        }
        let uses_mailbox = matches!(partner.transport, Transport::Mailbox(_) | Transport::Files(_));
        let lane = Arc::new(with_batches(&self.hub, partner, live.second_lane(target), "resend"));
        self.spawn_loop(move |hub, cancel| on_request::run(hub, Arc::clone(&lane), uses_mailbox, cancel));
        Ok(())
    }
}
