//! The `deliver` role, which runs a worker for each partner and maintains the lake.

use std::{sync::Arc, time::Duration};

use futures_util::future::{BoxFuture, join_all};
use tokio_util::sync::CancellationToken;

use super::{
    RunningHub,
    receivers::{lake_worker, target, with_batches, worker},
};
use control::ControlView;
use errors::{Fault, Faults};
use lake::LakeOptions;
use leases::Priority;
use model::{
    agreements::partner::{Partner, Transport},
    clock,
};
use redelivery::on_request;
use retention::maintenance;
use runtime::Hub;
use targets::file::FileTarget;

/// The delay before a partner's targets are built again after a failure.
const RETRY_DELAY: Duration = Duration::from_secs(5);
const RETENTION_LEASE: &str = "job.retention";

impl RunningHub {
    /// Starts a delivery worker for each partner, plus retention and data lake maintenance. A partner with an invalid
    /// URL or keys is skipped, but a lake error fails the call.
    pub(super) async fn start_deliver(&mut self) -> Result<(), Vec<Fault>> {
        let (hub, bulk) = (Arc::clone(&self.hub), self.bulk.handle.clone());
        for partner in hub.agreements.partners() {
            if matches!(partner.transport, Transport::Lake) {
                Box::pin(self.start_lake(partner)).await.map_err(|fault| vec![fault])?;
            } else if let Err(errors) = target(&hub, partner).await {
                // The partner's deliveries wait in its queue.
                tracing::error!(subscription = partner.slug, error = %Faults(errors), "skipping a partner: its URL or keys are invalid");
            } else {
                let delivery = PartnerDelivery { slug: partner.slug.clone(), control: self.control.clone() };
                self.spawn_leased(&bulk, &format!("partner.{}", partner.slug), Priority::Normal, move |hub, cancel| {
                    delivery.clone().run(hub, cancel)
                });
            }
        }
        let (measured, lakes) = (self.lakes.clone(), self.lakes.clone());
        self.spawn_leased(&bulk, RETENTION_LEASE, Priority::Normal, move |hub, cancel| {
            retention::run(hub, measured.clone(), cancel)
        });
        self.spawn_leased(&bulk, RETENTION_LEASE, Priority::Normal, move |hub, cancel| {
            maintenance::run(lakes.clone(), hub.store.clone(), cancel)
        });
        Ok(())
    }

    /// Opens the lake, and runs one worker for all the shards of its tables that this process holds.
    async fn start_lake(&mut self, partner: &Partner) -> Result<(), Fault> {
        let lake = Arc::new(self.hub.lake(LakeOptions::default()).await?);
        self.lakes.push(Arc::clone(&lake));
        let (partner, control) = (partner.clone(), self.control.clone());
        let leases: Vec<String> = (0..bus::SHARDS).map(|shard| format!("lake.{shard}")).collect();
        self.spawn_shared(&self.bulk.handle.clone(), &leases, move |hub, held, cancel| {
            let shards: Vec<u16> = held.iter().filter_map(|index| u16::try_from(*index).ok()).collect();
            lake_worker(&hub, &partner, &lake, &shards, control.clone()).run(cancel)
        });
        Ok(())
    }
}

/// Everything that the owner of a partner's lease does.
#[derive(Clone)]
struct PartnerDelivery {
    slug: String,
    control: ControlView,
}

impl PartnerDelivery {
    /// Delivers until cancelled. The targets are built each time, because another owner may have worked in between.
    async fn run(self, hub: Arc<Hub>, cancel: CancellationToken) {
        let Some(partner) = hub.agreements.partner(&self.slug) else { return };
        while !cancel.is_cancelled() {
            match self.loops(&hub, partner, &cancel).await {
                Ok(loops) => return drop(join_all(loops).await),
                Err(errors) => {
                    tracing::warn!(subscription = self.slug, error = %Faults(errors), "cannot start delivering, will retry");
                    clock::pause(RETRY_DELAY, &cancel).await;
                }
            }
        }
    }

    /// Returns the partner's delivery worker, the task that serves its resend requests, and the listener on the folder of a file
    /// partner. Resends use their own target, with half the rate limit, so that they do not wait behind the queue.
    async fn loops(
        &self,
        hub: &Arc<Hub>,
        partner: &Partner,
        cancel: &CancellationToken,
    ) -> Result<Vec<BoxFuture<'static, ()>>, Vec<Fault>> {
        let live = worker(hub, partner, target(hub, partner).await?, self.control.clone());
        let (resend_target, _) = target(hub, partner).await?;
        let resends = Arc::new(with_batches(hub, partner, live.lane.second_lane(resend_target), "resend"));
        let needs_new_ids = matches!(partner.transport, Transport::Mailbox(_) | Transport::Files(_) | Transport::Connector(_));
        let mut loops = vec![live.run(cancel.clone()), on_request::run(Arc::clone(hub), resends, needs_new_ids, cancel.clone())];
        if let Transport::Files(settings) = &partner.transport {
            loops.push(Arc::new(FileTarget::open(hub, &partner.slug, &settings.folder)?).listen(cancel.clone()));
        }
        Ok(loops)
    }
}
