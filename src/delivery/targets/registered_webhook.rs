//! The delivery target of a partner that may register its own webhook URL. It delivers to the latest registered URL, or to
//! the mailbox if there is none.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use secrecy::SecretString;
use tokio::sync::Mutex;

use crate::repository::{self, ActiveEndpoint};
use dispatcher::{mailbox::Mailbox, webhook::Webhook};
use errors::Fault;
use model::{
    agreements::{
        network::Network,
        partner::{Signing, Webhook as Settings},
    },
    event::{Delivery, Outcome, Target},
};
use runtime::Hub;

/// Timeout and concurrency of a registered webhook. They equal the defaults of a webhook in a partner file.
const TIMEOUT: Duration = Duration::from_secs(10);
const IN_FLIGHT: usize = 8;

/// A delivery target that uses the partner's registered webhook, or else its mailbox.
pub struct RegisteredWebhook {
    pub hub: Arc<Hub>,
    pub partner: String,
    pub networks: Vec<Network>,
    pub mailbox: Mailbox,
    /// The cached webhook client, with the URL and secrets that it was built from.
    pub current: Mutex<Option<(String, Arc<Webhook>)>>,
}

impl RegisteredWebhook {
    /// Returns the webhook client for the URL that the partner has registered, or `None` if it has registered none. The client
    /// is cached until the URL or its secrets change.
    async fn webhook(&self) -> Result<Option<Arc<Webhook>>, Fault> {
        let endpoint = repository::active_endpoint(&self.hub.store, &self.partner).await.map_err(|error| error.fault())?;
        let Some(ActiveEndpoint { url, secret, next_secret }) = endpoint else { return Ok(None) };
        let cache_key = format!("{url}\n{secret}\n{next_secret}");
        let attributes = self.hub.attributes(&self.partner).await.map_err(|error| error.fault())?;
        let mut current = self.current.lock().await;
        if let Some((cached_key, webhook)) = current.as_ref()
            && *cached_key == cache_key
        {
            webhook.set_attributes(attributes);
            return Ok(Some(Arc::clone(webhook)));
        }
        let sealed = [secret.as_str(), next_secret.as_str()].into_iter().filter(|sealed| !sealed.is_empty());
        let secrets: Result<Vec<_>, _> = sealed.map(|sealed| db::sealed::open(&self.hub.keys, sealed)).collect();
        let secrets = secrets.map_err(|error| error.fault())?.into_iter().flat_map(String::from_utf8).map(SecretString::from);
        let settings = Settings {
            headers: Vec::new(),
            url,
            allow: self.networks.clone(),
            signing: Signing::Ed25519,
            secrets: secrets.collect(),
            timeout: TIMEOUT,
            in_flight: IN_FLIGHT,
            batch: 1,
            code: None,
            good: Vec::new(),
            ca_file: None,
        };
        let webhook = Webhook::new(&settings).map_err(|mut faults| faults.remove(0))?.for_endpoint(&self.partner);
        webhook.set_attributes(attributes);
        let webhook = Arc::new(webhook);
        *current = Some((cache_key, Arc::clone(&webhook)));
        Ok(Some(webhook))
    }
}

#[async_trait]
impl Target for RegisteredWebhook {
    async fn deliver(&self, batch: &[Delivery]) -> Vec<Outcome> {
        match self.webhook().await {
            Ok(Some(webhook)) => webhook.deliver(batch).await,
            Ok(None) => self.mailbox.deliver(batch).await,
            Err(fault) => vec![Outcome::Unavailable { fault, retry_after: None }; batch.len()],
        }
    }

    fn batch_size(&self) -> usize {
        self.mailbox.batch_size().min(64)
    }
}
