//! A receiver of data and its transport ([`Partner`]). [`super::file`] reads it from `config/partners/<slug>.toml`.

use std::{collections::BTreeMap, num::NonZeroU32, path::PathBuf, time::Duration};

use secrecy::SecretString;
use time::Date;

use super::{agreement::Agreement, connector::Connector, network::Network};
use crypto::sha::sha256;
use files::text_file;

/// An organisation that receives data, with its transport, limits and agreements.
#[derive(Debug, Clone)]
pub struct Partner {
    /// File name without `.toml`; names the queue and the subscription.
    pub slug: String,
    /// The display name.
    pub name: String,
    /// The unguessable part of the URL of its schemas, which show the fields of its agreements.
    pub schemas_token: String,
    /// The URL of its schemas under the current settings. Its events keep the URL that was current at its first delivery.
    pub schemas_url: String,
    /// The partner's own institution or department codes, which agreements with `own` filter by.
    pub codes: Vec<String>,
    /// The algorithm of its `encrypted` fields.
    pub cipher: crypto::cipher::Suite,
    /// How its deliveries reach it.
    pub transport: Transport,
    /// The reason why the partner has no endpoint, if so. Its deliveries then wait in its mailbox.
    pub unreachable: Option<Unreachable>,
    /// The endpoint that its file describes. Unlike [`Partner::endpoint`], it does not depend on the secrets of this process.
    pub configured_endpoint: Endpoint,
    /// Signed requests per second to the partner API.
    pub requests_per_second: NonZeroU32,
    /// The setting as written in the file. [`Partner::daily_person_limit`] is the limit that applies.
    pub persons_per_day: Option<NonZeroU32>,
    /// The networks in which the partner may register its own endpoints. If empty, it may register none.
    pub endpoint_networks: Vec<Network>,
    /// The endpoint to which the hub sends queries. Without it, queries wait in the mailbox.
    pub query: Option<QueryEndpoint>,
    /// The partner's settings as a provider of verification answers, if it is one.
    pub answers: Option<ProviderSettings>,
    /// The services that the partner may call, such as `verification`.
    pub may: Vec<String>,
    /// The hex SHA-256 fingerprints of the accepted client certificates. If empty, no certificate is required.
    pub client_certificates: Vec<String>,
    /// The public key of the sandbox whose conformance certificate is required for a new partner key.
    pub conformance: Option<String>,
    /// The datasets that the partner may submit in batches, each with its key field.
    pub sends: BTreeMap<String, String>,
    /// Deliveries per second; `None` for no limit.
    pub rate_per_second: Option<NonZeroU32>,
    /// In file order: the first that applies to an event decides.
    pub agreements: Vec<Agreement>,
    /// The path of the partner file and the SHA-256 of its text when it was loaded.
    pub(super) file: (PathBuf, [u8; 32]),
}

/// Why a partner has no endpoint.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Unreachable {
    /// The mailbox has no token configured. This is the same in every process.
    #[error("the partner file has no token")]
    NoToken,
    /// This variable is not set in this process. Another process may have it.
    #[error("the variable `{0}` is not set")]
    Unset(String),
}

/// A partner's settings as a provider: the verification queries that it answers, its deadline and its format.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProviderSettings {
    /// The provider code used in requests, queries and reports.
    pub code: String,
    /// Codes of `query_kind`.
    pub kinds: Vec<String>,
    pub within: AnswerDeadline,
    /// `json`, `xml`, `soap`, `csv` or `fixed`.
    pub format: String,
}

impl ProviderSettings {
    /// The query kinds that bank files have columns for.
    pub(super) const ACCOUNTS: [&str; 2] = ["DEPOSIT", "WEALTH"];

    /// Returns whether the provider answers only bank account queries (`DEPOSIT`, `WEALTH`), the only kinds that the file
    /// formats support.
    pub fn fits_files(&self) -> bool {
        self.kinds.iter().all(|kind| Self::ACCOUNTS.contains(&kind.as_str()))
    }
}

/// A provider's deadline for answering.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AnswerDeadline {
    Time(Duration),
    /// Until the end of this many workdays.
    Workdays(u32),
}

/// The endpoint at which a provider receives queries.
#[derive(Debug, Clone)]
pub struct QueryEndpoint {
    /// `https:` (and `http:` on loopback), or a folder for files: `file:`, `sftp:`.
    pub url: String,
    /// For SFTP: the path of the hub's private key and the server's expected host key.
    pub sftp: Option<(PathBuf, String)>,
    /// The bank's public key. If set, its files must be signed with it.
    pub public_key: Option<String>,
    /// The bank's next public key. Both keys are accepted during a rotation.
    pub next_public_key: Option<String>,
    /// The polling interval for an SFTP directory.
    pub every: Duration,
    pub allow: Vec<Network>,
    pub timeout: Duration,
    /// The provider's CA file. If set, no other CA is trusted.
    pub ca_file: Option<PathBuf>,
}

/// How a partner is reached, as operators see it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Endpoint {
    /// The lake of the hub.
    Lake,
    /// The hub calls the partner's webhook.
    Webhook,
    /// The partner pulls deliveries with a token.
    Mailbox,
    /// The hub puts files into its folder.
    Files,
    /// The hub writes into its database, broker or spreadsheet files. The value names the kind.
    Connector(&'static str),
    /// No URL or token is configured. Deliveries wait in the mailbox, which only signed requests can read.
    None,
}

impl Endpoint {
    /// Returns the display name.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Lake => "lake",
            Self::Webhook => "webhook",
            Self::Mailbox => "mailbox",
            Self::Files => "files",
            Self::Connector(kind) => kind,
            Self::None => "no endpoint configured",
        }
    }
}

/// Default of `persons_per_day`. A hospital with five million outpatient visits a year sees about 17,000 patients on a working day, so
/// it can check every one of them. Copying the register of a province at this rate takes years.
const PERSONS_PER_DAY: NonZeroU32 = NonZeroU32::MIN.saturating_add(20_000 - 1);

impl Partner {
    /// Returns how many different persons each of the partner's institutions may check for assistance eligibility in a day.
    pub fn daily_person_limit(&self) -> NonZeroU32 {
        self.persons_per_day.unwrap_or(PERSONS_PER_DAY)
    }

    /// Returns whether any of the partner's agreements is valid on that day.
    pub fn is_in_force(&self, day: Date) -> bool {
        self.agreements.iter().any(|agreement| agreement.is_valid(day))
    }

    /// Returns whether the partner file has changed since it was loaded.
    pub fn is_outdated(&self) -> bool {
        let (file, digest) = &self.file;
        text_file::read(file).is_ok_and(|text| sha256(text.as_bytes()) != *digest)
    }

    /// Returns whether the partner may call this service of the hub, such as `verification`, according to the `may` list in its
    /// file.
    pub fn may(&self, service: &str) -> bool {
        self.may.iter().any(|one| one == service)
    }

    /// Returns whether a connection with this client certificate fingerprint, or without one, is accepted for the partner.
    pub fn accepts_certificate(&self, fingerprint: Option<&str>) -> bool {
        self.client_certificates.is_empty() || self.client_certificates.iter().any(|agreed| Some(agreed.as_str()) == fingerprint)
    }

    /// Returns the kind of endpoint through which the partner is reached.
    pub fn endpoint(&self) -> Endpoint {
        if self.unreachable.is_some() { Endpoint::None } else { self.transport.endpoint() }
    }
}

impl Transport {
    pub(super) fn endpoint(&self) -> Endpoint {
        match self {
            Self::Lake => Endpoint::Lake,
            Self::Webhook(_) => Endpoint::Webhook,
            Self::Mailbox(_) => Endpoint::Mailbox,
            Self::Files(_) => Endpoint::Files,
            Self::Connector(connector) => Endpoint::Connector(connector.kind.as_str()),
        }
    }
}

/// How a partner gets its deliveries.
#[derive(Debug, Clone)]
pub enum Transport {
    /// The lake of the hub itself.
    Lake,
    /// The hub calls the partner's webhook.
    Webhook(Webhook),
    /// The partner pulls its deliveries.
    Mailbox(Mailbox),
    /// The hub writes files into the partner's directory, on disk or over SFTP.
    Files(Box<Files>),
    /// The hub writes into the partner's database, broker or spreadsheet files.
    Connector(Box<Connector>),
}

/// The settings of the file transport.
#[derive(Debug, Clone)]
pub struct Files {
    /// `file:` or `sftp:`, with the keys of both sides.
    pub folder: QueryEndpoint,
    /// How long to collect deliveries before a file is written.
    pub linger: Duration,
}

/// The settings of the webhook transport.
#[derive(Debug, Clone)]
pub struct Webhook {
    /// The URL as written. The egress guard validates it, including its spelling.
    pub url: String,
    /// Networks the partner may be reached in; at least one.
    pub allow: Vec<Network>,
    /// The scheme of the signatures.
    pub signing: Signing,
    /// The current signing key and, during a rotation, the next one.
    pub secrets: Vec<SecretString>,
    /// Fixed request headers, such as the key or login that a gateway requires.
    pub headers: Vec<(String, SecretString)>,
    /// The timeout of one request, from connecting to the last byte of the response.
    pub timeout: Duration,
    /// The maximum number of concurrent requests. Requests with the same partition key are sequential.
    pub in_flight: usize,
    /// Events in one request; 1 unless `batch = true`.
    pub batch: usize,
    /// JSON pointer to the result code in a 2xx response. Without it, the common ways to report a failure are recognised.
    pub code: Option<String>,
    /// The result codes that mean success; empty without `code`.
    pub good: Vec<String>,
    /// A PEM file with the partner's CAs. If set, no other CA is trusted.
    pub ca_file: Option<PathBuf>,
}

/// The signature scheme of webhooks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Signing {
    /// `v1a`: the partner holds a public key only.
    Ed25519,
    /// `v1`: both sides share a secret.
    HmacSha256,
}

/// The settings of the mailbox (pull) transport.
#[derive(Debug, Clone)]
pub struct Mailbox {
    /// Its bearer tokens, current and next: the token, or `sha256:` and 64 hex digits.
    pub tokens: Vec<SecretString>,
    /// The maximum number of unacknowledged deliveries before delivery pauses.
    pub capacity: u32,
}
