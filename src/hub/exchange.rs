//! The exchange role: passes of the verification, with the transports of its providers.

mod called;

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use async_trait::async_trait;
use base64::{Engine, engine::general_purpose::STANDARD};
use secrecy::SecretString;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::{Hub, boxes, lasting};
use affairs::exchange::{
    Provider, Reply, UNAVAILABLE,
    book::Books,
    drive::{self, Providers},
    files::NO_BOX,
    report,
    roll::Roll,
};
use base::{
    clock,
    config::keys::Keys,
    envelope::{Delivery, DeliveryId, Event, SubscriptionId},
    error::Fault,
    govern::partner::{Partner, QueryEndpoint, Signing},
    signature::algorithm,
    written,
};
use called::{Called, Speech};
use pipeline::deliver::{
    guard::{Client, Limits, NO_CLIENT},
    mailbox::Mailboxes,
    signing::Signer,
};

/// What the hub signs with for one partner alone: its queries and its files.
pub(super) fn seed(keys: &Keys, partner: &str) -> [u8; 32] {
    keys.derive(&format!("exchange/{partner}"))
}

/// The key by which a partner checks what the hub has signed for it: `ed25519:` and base64; webhooks write the same one as `whpk_`.
pub fn public_key(keys: &Keys, partner: &str) -> String {
    let secret = format!("ed25519-secret:{}", STANDARD.encode(seed(keys, partner)));
    algorithm::secret(&secret.into()).map(|key| key.public().write()).unwrap_or_default()
}

const EVERY: Duration = Duration::from_secs(1);
/// Longest pause between two looks at all that is open.
const LONGEST: Duration = Duration::from_secs(5);

/// A mailbox takes no more queries than this before some are fetched.
const CAPACITY: u32 = 1_000_000;

impl Hub {
    /// The mailboxes of all partners.
    pub fn mailboxes(&self) -> Mailboxes {
        Mailboxes::new(self.store.clone(), self.keys.clone())
    }

    /// What exchanges write to.
    pub fn books(&self) -> Books {
        Books { store: self.store.clone(), keys: self.keys.clone(), roll: Roll::new(&self.agreements) }
    }

    /// Who answers queries, if all of them can be asked.
    pub fn providers(&self) -> Result<Providers, Vec<Fault>> {
        let (providers, faults) = self.good_providers();
        if faults.is_empty() { Ok(providers) } else { Err(faults) }
    }

    /// Those that can be asked, each behind its own transport: called where its file names an address, else by its mailbox. And the
    /// faults of the others.
    pub fn good_providers(&self) -> (Providers, Vec<Fault>) {
        let (mut providers, mut faults) = (Providers::new(), Vec::new());
        for source in self.books().roll.iter() {
            let Some(partner) = self.agreements.partner(&source.partner) else { continue };
            let provider: Arc<dyn Provider> = match at_address(&self.keys, partner) {
                Ok(Some(provider)) => provider,
                Ok(None) => Arc::new(Fetched { boxes: self.mailboxes(), partner: partner.slug.clone() }),
                Err(more) => {
                    faults.extend(more);
                    continue;
                }
            };
            providers.insert(source.code().to_owned(), provider);
        }
        (providers, faults)
    }
}

/// The provider that a partner is, if its file names an address for queries. Nothing is sent.
///
/// # Errors
/// The address, or a key or certificate for it, cannot be used.
pub fn at_address(keys: &Keys, partner: &Partner) -> Result<Option<Arc<dyn Provider>>, Vec<Fault>> {
    let (Some(answers), Some(endpoint)) = (&partner.answers, &partner.query) else { return Ok(None) };
    let in_file = |fault: Fault| fault.in_file(format!("{}.toml", partner.slug));
    // Whatever `format` says. Its answers would look complete, and a family with shares be found within the limits.
    if is_folder(endpoint) && !answers.fits_files() {
        let fault = Fault::new(NO_BOX, "files have columns for accounts only").at_column("url");
        return Err(vec![in_file(fault.expected("an address that is called, or `answers` of DEPOSIT and WEALTH"))]);
    }
    open(keys, partner, answers.format.as_str(), endpoint).map(Some).map_err(|faults| faults.into_iter().map(in_file).collect())
}

/// Runs until cancelled: a lane for each provider, so that a slow one holds up its own queries only, and the house beside them.
pub async fn run(hub: Arc<Hub>, providers: Providers, cancel: CancellationToken) {
    let (mut lanes, books) = (JoinSet::new(), hub.books());
    for source in books.roll.iter() {
        let provider = providers.get(source.code()).cloned();
        let (hub, code) = (Arc::clone(&hub), source.code().to_owned());
        lanes.spawn(lasting::run(cancel.clone(), move |cancel| lane(Arc::clone(&hub), code.clone(), provider.clone(), cancel)));
    }
    while !cancel.is_cancelled() {
        let began = Instant::now();
        if let Err(error) = drive::house(&books, clock::millis()).await {
            tracing::warn!(code = %error.fault().code, "the reports of the exchange are tried again");
        }
        if let Err(error) = report::destroy(&books, clock::millis(), hub.config.exchange.detail_days).await {
            tracing::warn!(code = %error.fault().code, "details whose time is over are destroyed later");
        }
        // It looks at all that is open: in a night of half a million queries it must not take the store from the lanes.
        clock::pause((began.elapsed() * 3).clamp(EVERY, LONGEST), &cancel).await;
    }
    while lanes.join_next().await.is_some() {}
}

async fn lane(hub: Arc<Hub>, code: String, provider: Option<Arc<dyn Provider>>, cancel: CancellationToken) {
    let (books, mailboxes) = (hub.books(), hub.mailboxes());
    if let Some(source) = books.roll.find(&code)
        && let Some(Err(error)) = cancel.run_until_cancelled(Box::pin(mailboxes.name_queries(&code, &source.partner))).await
    {
        tracing::warn!(code = %error.fault().code, "queries that an earlier version left in a mailbox are looked for at the next start");
    }
    while !cancel.is_cancelled() {
        match drive::lane(&books, &hub.agreements, &code, provider.clone(), clock::millis()).await {
            // There may be more.
            Ok(counts) if counts.sent + counts.answered > 0 => {}
            Ok(_) => clock::pause(EVERY, &cancel).await,
            Err(error) => {
                tracing::warn!(code = %error.fault().code, "a lane of the exchange is tried again");
                clock::pause(EVERY, &cancel).await;
            }
        }
    }
}

/// A provider behind an address of its own, spoken to as its file says.
fn open(keys: &Keys, partner: &Partner, format: &str, endpoint: &QueryEndpoint) -> Result<Arc<dyn Provider>, Vec<Fault>> {
    let seed = seed(keys, &partner.slug);
    if is_folder(endpoint) {
        return Ok(Arc::new(boxes::open(&partner.slug, endpoint, boxes::form(format), seed)?));
    }
    let client = client(endpoint).map_err(|fault| vec![fault])?;
    let secret = SecretString::from(format!("whsk_{}", STANDARD.encode(seed)));
    let signer = Signer::new(Signing::Ed25519, &[secret]).map_err(|fault| vec![fault])?.at(&partner.slug);
    let speech = match format {
        "xml" => Speech::Xml,
        "soap" => Speech::Soap,
        _ => Speech::Json,
    };
    Ok(Arc::new(Called::new(client, signer, speech, &partner.slug, partner.names_charset)))
}

/// Whether queries go there in files, and not by calls.
pub(crate) fn is_folder(endpoint: &QueryEndpoint) -> bool {
    endpoint.url.starts_with("file:") || endpoint.url.starts_with("sftp:")
}

/// What calls a provider.
pub(crate) fn client(endpoint: &QueryEndpoint) -> Result<Client, Fault> {
    let ca = endpoint.ca_file.as_ref().map(written::bytes).transpose();
    let ca = ca.map_err(|_| Fault::new(NO_CLIENT, "`ca_file` cannot be read"))?;
    Client::new(&endpoint.url, &endpoint.allow, Limits::within(endpoint.timeout), ca.as_deref())
}

/// A bank that comes and fetches: the query waits in its mailbox, and the answer comes to `/v1/answers`.
struct Fetched {
    boxes: Mailboxes,
    partner: String,
}

#[async_trait]
impl Provider for Fetched {
    async fn ask(&self, query: &Event) -> Reply {
        let id = query
            .deliveryid
            .clone()
            .unwrap_or_else(|| DeliveryId::derive(&query.occurrence, &SubscriptionId::from(self.partner.as_str())));
        let delivery = Delivery::new(id, query.clone());
        match self.boxes.append(&self.partner, &[delivery], CAPACITY).await {
            Ok(Some(_)) => Reply::Acknowledged,
            Ok(None) => Reply::Unavailable(Fault::new(UNAVAILABLE, "the mailbox of the provider is full")),
            Err(error) => Reply::Unavailable(error.fault()),
        }
    }
}

#[cfg(test)]
mod tests {
    use base::govern::Agreements;

    use super::*;
    use crate::plans::govern_keys;

    #[test]
    fn a_folder_serves_no_provider_of_more_than_accounts() {
        let (dir, keys) = (tempfile::tempdir().unwrap(), Keys::dry_run());
        let shipped = include_str!("../../config/partners/industry-commerce.toml");
        for (kinds, expected) in [(r#""DEPOSIT""#, None), (r#""DEPOSIT", "SECURITY""#, Some(NO_BOX))] {
            let text = format!("{}\n[query]\nurl = 'file:///queries'\n", shipped.replace(r#""BUSINESS""#, kinds));
            std::fs::write(dir.path().join("industry-commerce.toml"), text).unwrap();
            let agreements = Agreements::load(dir.path(), &govern_keys(&keys)).unwrap();
            assert_eq!(at_address(&keys, &agreements.partners()[0]).err().map(|faults| faults[0].code), expected);
        }
    }
}
