//! Forwards the audit log to a syslog server as RFC 5424 messages. Delivery over TCP and TLS is at-least-once.

use std::{io, path::Path, sync::Arc, time::Duration};

use rustls_platform_verifier::BuilderVerifierExt;
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt},
    net::{TcpStream, UdpSocket, lookup_host},
    time::timeout,
};
use tokio_rustls::{
    TlsConnector,
    rustls::{
        ClientConfig, RootCertStore,
        crypto::aws_lc_rs,
        pki_types::{CertificateDer, ServerName, pem::PemObject},
    },
};
use tokio_util::sync::CancellationToken;
use url::Url;

use crate::repository;
use db::{Error, Store};
use errors::{Code, Fault};
use ledger::{full_chain, line::LedgerRow, repository::chains};
use model::clock;
use settings::{BAD_CONFIG, Config};

/// The syslog server did not take the audit log.
pub const NOT_FORWARDED: Code = Code::new(1052);

/// Facility 13 (log audit) with severity 6 (informational).
const PRIORITY: u8 = 13 * 8 + 6;
const POLL_INTERVAL: Duration = Duration::from_secs(2);
const RETRY_DELAY: Duration = Duration::from_secs(10);
const TIMEOUT: Duration = Duration::from_secs(30);
/// The largest UDP payload. A longer message is truncated, as RFC 5426 allows.
const MAX_DATAGRAM: usize = 65_507;
/// The prefixes of the chains that have entries for every record.
const RECORD_CHAINS: [&str; 4] = ["adapter.", "router.", "deliver.", "resend."];

#[derive(Clone)]
enum Transport {
    Udp,
    Tcp,
    Tls(TlsConnector, ServerName<'static>),
}

/// The validated `[syslog]` settings.
#[derive(Clone)]
pub struct Forwarder {
    /// `host:port`
    address: String,
    transport: Transport,
    includes_records: bool,
}

impl Forwarder {
    /// Returns the forwarder, or `None` if `syslog.url` is empty.
    ///
    /// # Errors
    /// The settings are invalid.
    pub fn of(config: &Config) -> Result<Option<Self>, Fault> {
        let settings = &config.syslog;
        if settings.url.is_empty() {
            return Ok(None);
        }
        let invalid = |key: &str, expected: &str| Fault::new(BAD_CONFIG, format!("`syslog.{key}` is invalid")).expected(expected);
        let invalid_url = || invalid("url", "tls://host:6514, tcp://host:514 or udp://host:514");
        let url = Url::parse(&settings.url).map_err(|_| invalid_url())?;
        let host = url.host_str().ok_or_else(invalid_url)?;
        let (transport, default_port) = match url.scheme() {
            "tls" => {
                let name = ServerName::try_from(host.trim_matches(['[', ']']).to_owned()).map_err(|_| invalid_url())?;
                let connector = tls_connector(&settings.ca_file).ok_or_else(|| invalid("ca_file", "a readable PEM file"))?;
                (Transport::Tls(connector, name), 6514)
            }
            _ if !settings.ca_file.as_os_str().is_empty() => return Err(invalid("url", "tls://, because `ca_file` is set")),
            "tcp" => (Transport::Tcp, 514),
            "udp" => (Transport::Udp, 514),
            _ => return Err(invalid_url()),
        };
        let address = format!("{host}:{}", url.port().unwrap_or(default_port));
        Ok(Some(Self { address, transport, includes_records: settings.records }))
    }

    /// Forwards new entries until cancelled. `host` names this machine in the messages.
    pub async fn run(self, store: Store, host: String, cancel: CancellationToken) {
        while let Some(result) = cancel.run_until_cancelled(Box::pin(self.forward(&store, &host))).await {
            match result {
                Ok(true) => {}
                Ok(false) => clock::pause(POLL_INTERVAL, &cancel).await,
                Err(error) => {
                    tracing::warn!(code = %error.code, %error, "cannot forward the audit log, will retry");
                    clock::pause(RETRY_DELAY, &cancel).await;
                }
            }
        }
    }

    /// Forwards one page of each chain that has new entries. Returns whether there were any.
    async fn forward(&self, store: &Store, host: &str) -> Result<bool, Fault> {
        let failed = |error: Error| error.fault();
        let cursors = repository::cursors(store).await.map_err(failed)?;
        let (mut has_sent, mut archive_errors) = (false, Vec::new());
        for (chain, length) in chains::lengths(store).await.map_err(failed)? {
            let cursor = format!("syslog/{chain}");
            let sent = cursors.get(&cursor).copied().unwrap_or_default();
            if sent >= length || !self.includes_records && RECORD_CHAINS.iter().any(|prefix| chain.starts_with(prefix)) {
                continue;
            }
            let known_errors = archive_errors.len();
            let page = full_chain::read_after(store, &chain, sent, None, &mut archive_errors).await.map_err(failed)?;
            // An unreadable archive file stops only its own chain, and is never skipped.
            let Some((entries, last)) = page.filter(|_| archive_errors.len() == known_errors) else { continue };
            let messages: Vec<String> = entries.iter().map(|entry| message(entry, host)).collect();
            let result = timeout(TIMEOUT, self.send(&messages)).await.unwrap_or_else(|elapsed| Err(elapsed.into()));
            result
                .map_err(|error| Fault::new(NOT_FORWARDED, format!("the syslog server did not take the audit log: {error}")))?;
            repository::save_cursor(store, &cursor, last).await.map_err(failed)?;
            has_sent = true;
        }
        archive_errors.pop().filter(|_| !has_sent).map_or(Ok(has_sent), Err)
    }

    async fn send(&self, messages: &[String]) -> io::Result<()> {
        match &self.transport {
            Transport::Tcp => send_stream(TcpStream::connect(&self.address).await?, messages).await,
            Transport::Tls(connector, name) => {
                send_stream(connector.connect(name.clone(), TcpStream::connect(&self.address).await?).await?, messages).await
            }
            Transport::Udp => {
                let server = lookup_host(&self.address).await?.next().ok_or(io::ErrorKind::NotFound)?;
                let socket = UdpSocket::bind(if server.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" }).await?;
                socket.connect(server).await?;
                for message in messages {
                    socket.send(&message.as_bytes()[..message.floor_char_boundary(MAX_DATAGRAM)]).await?;
                }
                Ok(())
            }
        }
    }
}

/// Sends messages with octet counting (RFC 5425, RFC 6587). Syslog has no acknowledgements, so this closes the connection and
/// waits for the server to do the same, which shows that it has read everything.
async fn send_stream(mut stream: impl AsyncRead + AsyncWrite + Unpin, messages: &[String]) -> io::Result<()> {
    let framed: String = messages.iter().map(|message| format!("{} {message}", message.len())).collect();
    stream.write_all(framed.as_bytes()).await?;
    stream.shutdown().await?;
    match stream.read(&mut [0]).await {
        Ok(0) => Ok(()),
        Ok(_) => Err(io::Error::other("it sent a response, so it is not a syslog server")),
        // Many servers close a TLS connection without `close_notify`.
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(()),
        Err(error) => Err(error),
    }
}

/// Formats an entry. The text is the line that `civilhub ledger export` prints.
fn message(entry: &LedgerRow, host: &str) -> String {
    let text = entry.text().unwrap_or_else(|_| format!("the entry {} is damaged", entry.proof()));
    let host = if host.is_empty() { "-" } else { host };
    format!("<{PRIORITY}>1 {} {host} civilhub - {} - {text}", clock::rfc3339_of(entry.at), entry.kind)
}

/// Returns a connector that trusts only the CAs in `ca_file`, or the system's CAs if that path is empty.
fn tls_connector(ca_file: &Path) -> Option<TlsConnector> {
    let provider = Arc::new(aws_lc_rs::default_provider());
    let builder = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions().ok()?;
    let builder = if ca_file.as_os_str().is_empty() {
        builder.with_platform_verifier().ok()?
    } else {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(CertificateDer::pem_file_iter(ca_file).ok()?.flatten());
        builder.with_root_certificates(Some(roots).filter(|roots| !roots.is_empty())?)
    };
    Some(TlsConnector::from(Arc::new(builder.with_no_client_auth())))
}
