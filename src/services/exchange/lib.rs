//! The `exchange` role: runs the asset verification loops and sets up each provider's transport.

pub mod file_transport;
mod http_provider;
pub mod query_xml;

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use async_trait::async_trait;
use base64::{Engine, engine::general_purpose::STANDARD};
use futures_util::future::BoxFuture;
use secrecy::SecretString;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crypto::signature::algorithm;
use dispatcher::{
    egress::{Client, Limits, NO_CLIENT},
    mailbox::Mailboxes,
    signing::Signer,
};
use errors::Fault;
use files::text_file;
use http_provider::{HttpProvider, WireFormat};
use model::{
    agreements::partner::{Partner, QueryEndpoint, Signing},
    clock,
    event::{Delivery, DeliveryId, Event, SubscriptionId},
};
use runtime::{Hub, restart};
use settings::keys::Keys;
use verification::{
    Provider, Reply, UNAVAILABLE,
    files::FOLDER_UNAVAILABLE,
    report,
    repository::queries,
    storage::VerificationStore,
    worker::{self, Providers},
};

/// Derives the seed of the hub's signing key for one partner's queries and files.
pub fn seed(keys: &Keys, partner: &str) -> [u8; 32] {
    keys.derive(&format!("exchange/{partner}"))
}

/// Returns the public key with which a partner verifies the hub's signatures, as `ed25519:` and base64. Webhooks present the
/// same key with the prefix `whpk_`.
pub fn public_key(keys: &Keys, partner: &str) -> String {
    let secret = format!("ed25519-secret:{}", STANDARD.encode(seed(keys, partner)));
    algorithm::secret(&secret.into()).map(|key| key.public().write()).unwrap_or_default()
}

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum pause between two housekeeping passes, each of which covers all open requests.
const MAX_PAUSE: Duration = Duration::from_secs(5);
/// Pause between two housekeeping passes while nothing is open, when they only purge expired details.
const PURGE_INTERVAL: Duration = Duration::from_secs(60);
/// Maximum time that deadline enforcement waits at startup for the first scan of all folders. A hanging server takes a minute
/// per file.
const FIRST_SCAN_TIMEOUT: Duration = Duration::from_secs(300);

/// Maximum number of unfetched queries in a mailbox.
const CAPACITY: u32 = 1_000_000;

/// Creates the transports to all asset verification providers (banks and agencies), or returns the errors if any of them cannot
/// be set up.
pub fn providers(hub: &Hub) -> Result<Providers, Vec<Fault>> {
    let (providers, faults) = usable_providers(hub);
    if faults.is_empty() { Ok(providers) } else { Err(faults) }
}

/// Returns the transports to the asset verification providers (banks and agencies) that can be set up, and the errors of the
/// others. A provider is reached at its query URL if it has one, and otherwise through its mailbox.
pub fn usable_providers(hub: &Hub) -> (Providers, Vec<Fault>) {
    let (mut providers, mut faults) = (Providers::new(), Vec::new());
    for source in hub.books().providers.iter() {
        let Some(partner) = hub.agreements.partner(&source.partner) else { continue };
        let provider: Arc<dyn Provider> = match provider_at_url(&hub.keys, partner) {
            Ok(Some(provider)) => provider,
            Ok(None) => Arc::new(MailboxProvider { mailboxes: hub.mailboxes(), partner: partner.slug.clone() }),
            Err(more) => {
                faults.extend(more);
                continue;
            }
        };
        providers.insert(source.code().to_owned(), provider);
    }
    (providers, faults)
}

/// Creates the HTTP or folder transport to an asset verification provider, without sending anything. Returns `None` if the
/// partner is not a provider or its file has no query URL.
///
/// # Errors
/// The URL, or a key or certificate for it, is unusable.
pub fn provider_at_url(keys: &Keys, partner: &Partner) -> Result<Option<Arc<dyn Provider>>, Vec<Fault>> {
    let (Some(answers), Some(endpoint)) = (&partner.answers, &partner.query) else { return Ok(None) };
    let in_file = |fault: Fault| fault.in_file(format!("{}.toml", partner.slug));
    // This holds for any `format`. File answers cover only accounts but would look complete, so a family with shares could
    // pass the asset limits.
    if is_folder(endpoint) && !answers.fits_files() {
        let fault = Fault::new(FOLDER_UNAVAILABLE, "the file formats only support bank accounts").at_column("url");
        return Err(vec![in_file(fault.expected("an HTTP URL, or `answers` limited to DEPOSIT and WEALTH"))]);
    }
    open(keys, partner, answers.format.as_str(), endpoint).map(Some).map_err(|faults| faults.into_iter().map(in_file).collect())
}

/// Returns the codes of the asset verification providers that are not reached through a folder. Each needs a [`run_provider`].
pub fn codes_without_folder(hub: &Hub, providers: &Providers) -> Vec<String> {
    let has_folder = |code: &str| providers.get(code).is_some_and(|provider| provider.folder().is_some());
    hub.books().providers.iter().map(|source| source.code().to_owned()).filter(|code| !has_folder(code)).collect()
}

/// Sends asset verification queries to one provider without a folder and collects its answers until cancelled. `provider` is
/// `None` if its transport could not be set up.
pub fn run_provider(
    hub: Arc<Hub>,
    code: String,
    provider: Option<Arc<dyn Provider>>,
    cancel: CancellationToken,
) -> BoxFuture<'static, ()> {
    Box::pin(lane(hub, code, provider, CancellationToken::new(), cancel))
}

/// Exchanges files with the providers that have a folder, enforces deadlines and cleans up, until cancelled. These belong in one
/// process, because a deadline may be enforced only after the folders have been read. Each provider has its own task, so a slow
/// one delays only its own queries.
pub fn run_folders_and_deadlines(hub: Arc<Hub>, providers: Providers, cancel: CancellationToken) -> BoxFuture<'static, ()> {
    Box::pin(run_within(hub, providers, FIRST_SCAN_TIMEOUT, cancel))
}

async fn run_within(hub: Arc<Hub>, providers: Providers, scan_timeout: Duration, cancel: CancellationToken) {
    let (mut lanes, mut folders, verification) = (JoinSet::new(), Vec::new(), hub.books());
    for (code, provider) in providers.into_iter().filter(|(_, provider)| provider.folder().is_some()) {
        let (hub, scanned) = (Arc::clone(&hub), CancellationToken::new());
        folders.push(scanned.clone());
        let begin = move |cancel| lane(Arc::clone(&hub), code.clone(), Some(Arc::clone(&provider)), scanned.clone(), cancel);
        lanes.spawn(restart::run(cancel.clone(), begin));
    }
    // Expire nothing until the folders have been read: answers may have arrived in time while the hub was down.
    let (started, mut has_begun) = (Instant::now(), false);
    let may_begin = || folders.iter().all(CancellationToken::is_cancelled) || started.elapsed() >= scan_timeout;
    while !cancel.is_cancelled() {
        let began = Instant::now();
        has_begun = may_begin();
        if has_begun {
            folders.iter().for_each(CancellationToken::cancel);
            housekeeping(&hub, &verification).await;
        } else if let Err(error) = report::issue_due(&verification).await {
            tracing::warn!(code = %error.fault().code, "cannot update verification reports, will retry");
        }
        // Housekeeping scans everything that is open. Back off so that it does not starve the lanes of the database during a
        // night with half a million queries.
        let backoff = clock::pause((began.elapsed() * 3).clamp(POLL_INTERVAL, MAX_PAUSE), &cancel);
        if has_begun {
            let work = tokio::time::timeout(PURGE_INTERVAL, hub.store.wait_for_work(queries::UNFINISHED, "", &cancel));
            let _ = tokio::join!(backoff, work);
        } else {
            backoff.await;
        }
    }
    while lanes.join_next().await.is_some() {}
    // Otherwise `serve --once` could always end before housekeeping has run.
    if !has_begun && may_begin() {
        housekeeping(&hub, &verification).await;
    }
}

/// Expires asset verification authorisations and deadlines, and destroys financial details whose retention has ended. Errors
/// are logged, and the next call retries.
async fn housekeeping(hub: &Hub, verification: &VerificationStore) {
    if let Err(error) = worker::housekeeping(verification, &hub.agreements, clock::millis()).await {
        tracing::warn!(code = %error.fault().code, "cannot update verification reports, will retry");
    }
    if let Err(error) = report::purge_expired_details(verification, clock::millis(), hub.config.exchange.detail_days).await {
        tracing::warn!(code = %error.fault().code, "cannot purge expired verification details, will retry");
    }
}

/// Sends asset verification queries to the provider `code` and collects its answers until cancelled.
///
/// The token `scanned` tells deadline enforcement that it may start. It is cancelled after the first pass without a database
/// error, even if the provider's folder failed, so that one folder cannot block all deadlines.
async fn lane(
    hub: Arc<Hub>,
    code: String,
    provider: Option<Arc<dyn Provider>>,
    scanned: CancellationToken,
    cancel: CancellationToken,
) {
    let verification = hub.books();
    while !cancel.is_cancelled() {
        let scan_guard = scanned.clone().drop_guard();
        let result = worker::lane(&verification, &hub.agreements, &code, provider.clone(), clock::millis()).await;
        // After a failed first pass, the folder's files may still be unread.
        let first_pass_failed = result.is_err() && !scanned.is_cancelled();
        if let Some(folder) = provider.as_ref().and_then(|provider| provider.folder()).filter(|_| first_pass_failed) {
            folder.rescan_now();
            scan_guard.disarm();
        } else {
            drop(scan_guard);
        }
        match result {
            // There may be more work, so continue without a pause.
            Ok(counts) if counts.sent + counts.answered > 0 => {}
            Ok(_) if provider.as_ref().is_some_and(|provider| provider.folder().is_some()) => {
                clock::pause(POLL_INTERVAL, &cancel).await;
            }
            Ok(_) => hub.store.wait_for_work(queries::PROVIDER_WORK, &code, &cancel).await,
            Err(error) => {
                tracing::warn!(code = %error.fault().code, "an exchange lane failed, will retry");
                clock::pause(POLL_INTERVAL, &cancel).await;
            }
        }
    }
}

/// Creates the transport for a provider's query endpoint: a folder, or HTTP calls in JSON, XML or SOAP.
fn open(keys: &Keys, partner: &Partner, format: &str, endpoint: &QueryEndpoint) -> Result<Arc<dyn Provider>, Vec<Fault>> {
    let seed = seed(keys, &partner.slug);
    if is_folder(endpoint) {
        return Ok(Arc::new(file_transport::open(&partner.slug, endpoint, file_transport::form(format), seed)?));
    }
    let client = client(endpoint).map_err(|fault| vec![fault])?;
    let secret = SecretString::from(format!("whsk_{}", STANDARD.encode(seed)));
    let signer = Signer::new(Signing::Ed25519, &[secret]).map_err(|fault| vec![fault])?.for_endpoint(&partner.slug);
    let wire_format = match format {
        "xml" => WireFormat::Xml,
        "soap" => WireFormat::Soap,
        _ => WireFormat::Json,
    };
    Ok(Arc::new(HttpProvider::new(client, signer, wire_format, &partner.slug)))
}

/// Returns whether the endpoint is a local or SFTP folder, not an HTTP URL.
pub fn is_folder(endpoint: &QueryEndpoint) -> bool {
    endpoint.url.starts_with("file:") || endpoint.url.starts_with("sftp:")
}

/// Builds the HTTP client for a provider's endpoint, with its allowed networks, timeout and CA file.
pub fn client(endpoint: &QueryEndpoint) -> Result<Client, Fault> {
    let ca = endpoint.ca_file.as_ref().map(text_file::bytes).transpose();
    let ca = ca.map_err(|_| Fault::new(NO_CLIENT, "cannot read `ca_file`"))?;
    Client::new(&endpoint.url, &endpoint.allow, Limits::within(endpoint.timeout), ca.as_deref())
}

/// The transport to a bank that polls. The query waits in its mailbox, and the bank posts the answer to `/v1/answers`.
struct MailboxProvider {
    mailboxes: Mailboxes,
    partner: String,
}

#[async_trait]
impl Provider for MailboxProvider {
    async fn ask(&self, query: &Event) -> Reply {
        let id = query
            .deliveryid
            .clone()
            .unwrap_or_else(|| DeliveryId::derive(&query.occurrence, &SubscriptionId::from(self.partner.as_str())));
        let delivery = Delivery::new(id, query.clone());
        match self.mailboxes.append(&self.partner, &[delivery], CAPACITY).await {
            Ok(Some(_)) => Reply::Acknowledged,
            Ok(None) => Reply::Unavailable(Fault::new(UNAVAILABLE, "the provider's mailbox is full")),
            Err(error) => Reply::Unavailable(error.fault()),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    use model::agreements::{Agreements, example};
    use serde_json::json;
    use settings::Config;
    use verification::{
        authorisation,
        files::{DropBox, line::LineFormat},
        request,
    };

    use super::*;
    use runtime::catalog::agreement_keys;

    /// A folder whose listing cancels the first token and then blocks until the second is cancelled. The listing either fails or
    /// returns one file whenever a scan is due.
    struct SlowFolder(CancellationToken, CancellationToken, Option<AtomicBool>);

    #[async_trait]
    impl Provider for SlowFolder {
        async fn ask(&self, _: &Event) -> Reply {
            Reply::Acknowledged
        }

        fn folder(&self) -> Option<&dyn DropBox> {
            Some(self)
        }
    }

    #[async_trait]
    impl DropBox for SlowFolder {
        fn form(&self) -> LineFormat {
            LineFormat::Csv
        }

        async fn put(&self, _: &str, _: &[u8]) -> Result<(), Fault> {
            Ok(())
        }

        async fn list(&self) -> Result<Vec<String>, Fault> {
            self.0.cancel();
            self.1.cancelled().await;
            let is_due = self.2.as_ref().ok_or_else(|| Fault::new(FOLDER_UNAVAILABLE, "away"))?.swap(false, Ordering::SeqCst);
            Ok(Vec::from_iter(is_due.then(|| "JLHD_CITIC_20170703_0001.RSP".to_owned())))
        }

        fn rescan_now(&self) {
            if let Some(is_due) = &self.2 {
                is_due.store(true, Ordering::SeqCst);
            }
        }

        fn is_stable(&self, _: &str) -> bool {
            true
        }

        async fn read(&self, _: &str) -> Result<Option<Vec<u8>>, Fault> {
            Ok(Some(b"no answer".to_vec()))
        }

        async fn remove(&self, _: &str, _: &[u8]) -> Result<(), Fault> {
            Ok(())
        }

        fn sign(&self, _: &[u8]) -> String {
            String::new()
        }

        fn is_signed(&self, _: &[u8], _: &str) -> bool {
            true
        }
    }

    /// After downtime, answers may already be waiting in a folder, so deadlines are enforced only after the first scan. A hanging
    /// folder must not block all deadlines, a short run must still enforce them, and a database failure does not count as a scan.
    #[tokio::test(flavor = "multi_thread")]
    async fn no_query_expires_before_the_first_folder_scan() {
        let dir = tempfile::tempdir().unwrap();
        let mut config = Config::load(None, Some(dir.path())).unwrap();
        let paths = &mut config.paths;
        for (path, name) in [(&mut paths.adapters, "a"), (&mut paths.partners, "b"), (&mut paths.policies, "c")] {
            *path = dir.path().join(name);
            std::fs::create_dir(&*path).unwrap();
        }
        config.paths.schemas = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../schemas");
        let bank = example::renewed(include_str!("../../../config/partners/bank-citic.toml"));
        std::fs::write(dir.path().join("b/bank-citic.toml"), bank).unwrap();
        let hub = Box::pin(Hub::open(config, None)).await.unwrap();
        let (verification, number) = (hub.books(), "220171197001010053");
        let consent = json!({ "no": "SQ1", "division": "220102003001", "signed_at": "2017-06-28", "valid_to": "2099-12-31",
            "scope": ["DEPOSIT", "WEALTH"], "image_sha256": "ab".repeat(32),
            "members": [{ "name": "王建国", "id_number": number, "signed": true }] });
        let asked = json!({ "request_no": "HD1", "authorisation": "SQ1", "purpose": "UD-NEW", "division": "220102000000",
            "operator": "clerk 1", "as_of": "2017-06-30", "household": "H1", "members": [{ "name": "王建国", "id_number": number }] });
        authorisation::submit_synthetic(&verification, &serde_json::from_value(consent).unwrap()).await.unwrap().unwrap();
        request::begin(&verification, &serde_json::from_value(asked).unwrap(), "operator").await.unwrap();
        let state = async || verification.store.read("SELECT state FROM verification_query", &[]).await.unwrap()[0].text(0);
        let rename =
            async |from: &str, to: &str| verification.store.write(&format!("ALTER TABLE {from} RENAME TO {to}"), &[]).await;
        for scenario in ["fails", "is stopped", "hangs", "has no store"] {
            let scan_timeout = if scenario == "hangs" { Duration::ZERO } else { FIRST_SCAN_TIMEOUT };
            assert_eq!(
                verification.store.write("UPDATE verification_query SET state = 'CREATED', due_at = 1", &[]).await.unwrap(),
                1
            );
            let (asked, listed, cancel) = (CancellationToken::new(), CancellationToken::new(), CancellationToken::new());
            let has_file = (scenario == "has no store").then(|| AtomicBool::new(true));
            let folder: Arc<dyn Provider> = Arc::new(SlowFolder(asked.clone(), listed.clone(), has_file));
            let providers = Providers::from([("CITIC".to_owned(), folder)]);
            let role = tokio::spawn(run_within(Arc::clone(&hub), providers, scan_timeout, cancel.clone()));
            asked.cancelled().await;
            if scenario == "has no store" {
                rename("verification_file_seen", "away").await.unwrap();
                listed.cancel();
                tokio::time::sleep(3 * POLL_INTERVAL).await;
                assert_eq!(state().await, "CREATED", "{scenario}");
                rename("away", "verification_file_seen").await.unwrap();
            } else if scenario != "hangs" {
                tokio::time::sleep(Duration::from_millis(300)).await;
                assert_eq!(state().await, "CREATED", "{scenario}");
                if scenario == "is stopped" {
                    cancel.cancel();
                }
                listed.cancel();
            }
            let began = Instant::now();
            while state().await != "EXPIRED" {
                assert!(began.elapsed() < Duration::from_secs(60), "{scenario}");
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
            cancel.cancel();
            listed.cancel();
            role.await.unwrap();
        }
        hub.bus.close().await;
    }

    #[test]
    fn a_folder_is_rejected_for_providers_of_non_account_data() {
        let (dir, keys) = (tempfile::tempdir().unwrap(), Keys::dry_run());
        let shipped = include_str!("../../../config/partners/industry-commerce.toml");
        for (kinds, expected) in [(r#""DEPOSIT""#, None), (r#""DEPOSIT", "SECURITY""#, Some(FOLDER_UNAVAILABLE))] {
            let text = format!("{}\n[query]\nurl = 'file:///queries'\n", shipped.replace(r#""BUSINESS""#, kinds));
            std::fs::write(dir.path().join("industry-commerce.toml"), text).unwrap();
            let agreements = Agreements::load(dir.path(), &agreement_keys(&keys)).unwrap();
            assert_eq!(provider_at_url(&keys, &agreements.partners()[0]).err().map(|faults| faults[0].code), expected);
        }
    }
}
