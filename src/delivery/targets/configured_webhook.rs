//! The delivery target for a partner whose partner file configures a webhook.

use std::sync::Arc;

use async_trait::async_trait;

use control::dataschema;
use db::Error;
use dispatcher::webhook::Webhook;
use model::{
    agreements::partner::Partner,
    event::{Attributes, Delivery, Outcome, Target},
};
use runtime::Hub;

/// A webhook that looks up the partner's `dataschema` prefix before each batch.
pub struct ConfiguredWebhook {
    hub: Arc<Hub>,
    partner: String,
    webhook: Webhook,
}

impl ConfiguredWebhook {
    /// Creates the delivery target for the webhook in a partner's file, and sets the webhook's initial `dataschema` URL prefix
    /// from the database or the partner file.
    ///
    /// # Errors
    /// The database failed.
    pub async fn new(hub: &Arc<Hub>, partner: &Partner, webhook: Webhook) -> Result<Self, Error> {
        // The first request is sized before it is sent, so the prefix is needed now. Only a delivery stores it.
        let stored = Box::pin(dataschema::stored(&hub.store, &partner.slug)).await?;
        webhook.set_attributes(Attributes::with_prefix(stored.as_deref().unwrap_or(&partner.schemas_url)));
        Ok(Self { hub: Arc::clone(hub), partner: partner.slug.clone(), webhook })
    }
}

#[async_trait]
impl Target for ConfiguredWebhook {
    async fn deliver(&self, batch: &[Delivery]) -> Vec<Outcome> {
        match self.hub.attributes(&self.partner).await {
            Ok(attributes) => self.webhook.set_attributes(attributes),
            Err(error) => return vec![Outcome::Unavailable { fault: error.fault(), retry_after: None }; batch.len()],
        }
        self.webhook.deliver(batch).await
    }

    fn batch_size(&self) -> usize {
        self.webhook.batch_size()
    }

    fn request_size(&self, deliveries: &[Delivery]) -> usize {
        self.webhook.request_size(deliveries)
    }
}
