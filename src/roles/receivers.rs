//! Builds each partner's delivery worker, and the target for its configured transport.

use std::{num::NonZeroU32, sync::Arc, time::Duration};

use async_trait::async_trait;

use control::ControlView;
use dispatcher::{
    lane::{self, Lane},
    linger::Linger,
    mailbox::Mailbox,
    webhook::Webhook,
    worker::Worker,
};
use errors::Fault;
use lake::{LakeOptions, LakeTarget};
use model::{
    agreements::{
        connector::ConnectorKind,
        partner::{Partner, Transport},
    },
    event::{Delivery, Outcome, SubscriptionId, Target},
};
use runtime::Hub;
use targets::{configured_webhook::ConfiguredWebhook, file::FileTarget, registered_webhook::RegisteredWebhook};

/// Number of small batches that the lake commits at one-second intervals, before it slows to one per minute.
const QUICK_COMMITS: u32 = 3_600;

pub(super) fn worker(
    hub: &Arc<Hub>,
    partner: &Partner,
    (target, linger): (Box<dyn Target>, Linger),
    control: ControlView,
) -> Worker {
    Worker {
        lane: with_batches(hub, partner, lane_to(partner, target), "deliver"),
        subscription: SubscriptionId::new(partner.slug.as_str()),
        outbox: hub.outbox(),
        store: hub.store.clone(),
        keys: hub.keys.clone(),
        agreements: Arc::clone(&hub.agreements),
        probe: hub.child.clone(),
        prefetch: hub.config.bus.prefetch.max(u16::try_from(hub.config.lake.batch).unwrap_or(u16::MAX)),
        linger,
        control,
    }
}

/// Returns the worker that writes these shards of the lake's tables. It gets their share of the partner's rate limit.
pub(super) fn lake_worker(
    hub: &Arc<Hub>,
    partner: &Partner,
    lake: &Arc<LakeTarget>,
    shards: &[u16],
    control: ControlView,
) -> Worker {
    let share = |rate: NonZeroU32| {
        let rate = rate.get() * u32::try_from(shards.len()).unwrap_or(1) / u32::from(bus::SHARDS);
        NonZeroU32::new(rate).unwrap_or(NonZeroU32::MIN)
    };
    let mut partner = partner.clone();
    partner.rate_per_second = partner.rate_per_second.map(share);
    Worker { outbox: hub.outbox().reading_shards(shards), ..worker(hub, &partner, lake_target(hub, lake), control) }
}

/// Creates the lane (the component that sends one partner's deliveries) for `target`, with the partner's rate limit.
fn lane_to(partner: &Partner, target: Box<dyn Target>) -> Lane {
    let settings = lane::Settings { rate_per_second: partner.rate_per_second, ..lane::Settings::default() };
    Lane::new(SubscriptionId::new(partner.slug.as_str()), target, settings)
}

/// Makes a partner's delivery `lane` store its batches in the database and retry them unchanged, if the partner's webhook takes
/// several events per request. `role` (`deliver` or `resend`) keeps the two lanes' batches apart.
pub(super) fn with_batches(hub: &Hub, partner: &Partner, lane: Lane, role: &str) -> Lane {
    match &partner.transport {
        Transport::Webhook(settings) if settings.batch > 1 => lane.with_batches(hub.store.clone(), role),
        _ => lane,
    }
}

/// Returns the delivery target for an opened data lake, and the policy for how long to wait for a batch to fill.
fn lake_target(hub: &Hub, lake: &Arc<LakeTarget>) -> (Box<dyn Target>, Linger) {
    let rate_limited = || Linger::rate_limited(Duration::from_secs(1), QUICK_COMMITS, Duration::from_secs(60));
    (Box::new(SharedLakeTarget(Arc::clone(lake))), hub.config.lake.linger.map_or_else(rate_limited, Linger::fixed))
}

/// Builds the delivery target for a partner's transport (data lake, mailbox, webhook or files), and the policy for how long to
/// wait for a batch to fill.
pub(super) async fn target(hub: &Arc<Hub>, partner: &Partner) -> Result<(Box<dyn Target>, Linger), Vec<Fault>> {
    let at_once = Linger::fixed(Duration::ZERO);
    Ok(match &partner.transport {
        Transport::Lake => lake_target(hub, &Arc::new(hub.lake(LakeOptions::default()).await.map_err(|fault| vec![fault])?)),
        Transport::Mailbox(settings) => {
            let mailbox = Mailbox::new(hub.mailboxes(), partner.slug.as_str(), settings.capacity);
            if partner.endpoint_networks.is_empty() {
                (Box::new(mailbox), at_once)
            } else {
                let (networks, slug) = (partner.endpoint_networks.clone(), partner.slug.clone());
                let current = tokio::sync::Mutex::default();
                (Box::new(RegisteredWebhook { hub: Arc::clone(hub), partner: slug, networks, mailbox, current }), at_once)
            }
        }
        Transport::Webhook(settings) => {
            let webhook = Webhook::new(settings)?.for_endpoint(&partner.slug);
            let webhook = ConfiguredWebhook::new(hub, partner, webhook).await.map_err(|error| vec![error.fault()])?;
            (Box::new(webhook), at_once)
        }
        Transport::Connector(settings) => {
            let linger =
                if let ConnectorKind::Spreadsheet(files) = &settings.kind { Linger::fixed(files.linger) } else { at_once };
            (connectors::open(hub, partner, settings).map_err(|fault| vec![fault])?, linger)
        }
        Transport::Files(settings) => {
            (Box::new(FileTarget::open(hub, &partner.slug, &settings.folder)?), Linger::fixed(settings.linger))
        }
    })
}

/// A lake target that is shared between delivery and maintenance.
struct SharedLakeTarget(Arc<LakeTarget>);

#[async_trait]
impl Target for SharedLakeTarget {
    async fn deliver(&self, batch: &[Delivery]) -> Vec<Outcome> {
        self.0.deliver(batch).await
    }

    fn batch_size(&self) -> usize {
        self.0.batch_size()
    }
}
