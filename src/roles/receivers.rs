//! The end of the road for each partner: its worker, and the target that its transport names.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;

use base::{
    envelope::{Delivery, Outcome, SubscriptionId, Target},
    error::Fault,
    govern::partner::{Partner, Transport},
};
use hub::{Hub, folder::Folder, registered::Registered};
use lake::{LakeOptions, LakeSchema, LakeTarget};
use pipeline::deliver::{
    lane::{self, Lane},
    mailbox::Mailbox,
    webhook::Webhook,
    worker::Worker,
};
use store::control::Orders;

pub(super) fn worker(hub: &Arc<Hub>, partner: &Partner, target: Box<dyn Target>, linger: Duration, orders: Orders) -> Worker {
    let subscription = SubscriptionId::new(partner.slug.as_str());
    let settings = lane::Settings { rate_per_second: partner.rate_per_second, ..lane::Settings::default() };
    Worker {
        lane: Lane::new(subscription.clone(), target, settings),
        subscription,
        bus: Arc::clone(&hub.bus),
        store: hub.store.clone(),
        keys: hub.keys.clone(),
        agreements: Arc::clone(&hub.agreements),
        child: hub.child.clone(),
        prefetch: hub.config.bus.prefetch.max(u16::try_from(hub.config.lake.batch).unwrap_or(u16::MAX)),
        linger,
        orders,
    }
}

/// The target of a partner, and how long its batches wait.
pub(super) async fn target(
    hub: &Arc<Hub>,
    partner: &Partner,
    upkeep: &mut Vec<Arc<LakeTarget>>,
) -> Result<(Box<dyn Target>, Duration), Vec<Fault>> {
    Ok(match &partner.transport {
        Transport::Lake => {
            let lake = Arc::new(lake(hub).await?);
            upkeep.push(Arc::clone(&lake));
            (Box::new(Shelf(lake)), hub.config.lake.linger)
        }
        Transport::Mailbox(settings) => {
            let mailbox = Mailbox::new(hub.mailboxes(), partner.slug.as_str(), settings.capacity);
            if partner.endpoint_networks.is_empty() {
                (Box::new(mailbox), Duration::ZERO)
            } else {
                let (networks, slug) = (partner.endpoint_networks.clone(), partner.slug.clone());
                let current = tokio::sync::Mutex::default();
                (Box::new(Registered { hub: Arc::clone(hub), partner: slug, networks, mailbox, current }), Duration::ZERO)
            }
        }
        Transport::Webhook(settings) => {
            (Box::new(Webhook::new(settings)?.at(&partner.slug).with(partner.attributes.clone())), Duration::ZERO)
        }
        Transport::Files(settings) => (Box::new(Folder::open(hub, &partner.slug, &settings.folder)?), settings.linger),
    })
}

/// The lake as a target, shared with its upkeep.
struct Shelf(Arc<LakeTarget>);

#[async_trait]
impl Target for Shelf {
    async fn deliver(&self, batch: &[Delivery]) -> Vec<Outcome> {
        self.0.deliver(batch).await
    }

    fn batch_size(&self) -> usize {
        self.0.batch_size()
    }
}

async fn lake(hub: &Arc<Hub>) -> Result<LakeTarget, Vec<Fault>> {
    let schemas: Vec<LakeSchema> =
        hub.registry.iter().map(|schema| LakeSchema::new(schema.dataset.as_str(), schema.inlined.clone())).collect();
    // Hubs with stores of their own may write to one lake, and must not take one another's transactions for theirs.
    let writer = format!("hub-{}", hex::encode(&hub.keys.derive("lake writer")[..4]));
    let storage = lake::access(|name| hub.config.variable(name));
    let options = LakeOptions { batch_size: hub.config.lake.batch, writer, storage, ..LakeOptions::default() };
    LakeTarget::open(&hub.config.lake_url(), hub.store.clone(), &schemas, options).await.map_err(|error| vec![error.fault()])
}
