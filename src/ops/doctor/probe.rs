//! A connectivity probe: opens a TCP connection, does a TLS handshake if the URL asks for one, and sends `HEAD /` to read the
//! server's clock.
//!
//! The handshake accepts any certificate, because the purpose is to inspect invalid ones. Nothing but that one request is
//! sent, and it contains no secret.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use time::{OffsetDateTime, format_description::well_known::Rfc2822};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt},
    net::TcpStream,
    time::timeout,
};
use tokio_rustls::{
    TlsConnector,
    rustls::{
        ClientConfig, DigitallySignedStruct, Error, SignatureScheme,
        client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
        crypto::{CryptoProvider, aws_lc_rs},
        pki_types::{CertificateDer, ServerName, UnixTime},
    },
};

use super::ClockOffset;
use model::clock;
use server::certificates::Validity;

/// Timeout for each step: connecting, the handshake and the response.
pub(super) const TIMEOUT: Duration = Duration::from_secs(5);

/// The host, port and protocol to probe.
#[derive(Debug, Clone)]
pub(super) struct ProbeTarget {
    pub host: String,
    pub port: u16,
    pub tls: bool,
    /// Whether to send an HTTP request after connecting.
    pub http: bool,
}

/// The result of a successful probe: the server certificate's validity and the clock offset.
#[derive(Debug, Default)]
pub(super) struct ProbeResult {
    pub certificate: Option<Validity>,
    pub clock: Option<ClockOffset>,
}

/// The reason why a probe failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ProbeError {
    /// The host name could not be resolved.
    Name,
    /// The connection was refused, was reset or timed out.
    Connection,
    /// The handshake failed.
    Tls,
}

impl ProbeError {
    pub fn reason(self) -> &'static str {
        match self {
            Self::Name => "its host name cannot be resolved",
            Self::Connection => "the connection was refused or timed out",
            Self::Tls => "the TLS handshake failed",
        }
    }
}

/// Connects to the first of `addresses` that accepts, and reads the server's TLS certificate and clock offset where its
/// protocol has them.
pub(super) async fn probe_server(target: &ProbeTarget, addresses: &[SocketAddr]) -> Result<ProbeResult, ProbeError> {
    let mut stream = None;
    for address in addresses {
        if let Ok(Ok(open)) = timeout(TIMEOUT, TcpStream::connect(address)).await {
            stream = Some(open);
            break;
        }
    }
    let Some(mut stream) = stream else { return Err(ProbeError::Connection) };
    let mut result = ProbeResult::default();
    if target.tls {
        let name = ServerName::try_from(bare(&target.host)).map_err(|_| ProbeError::Name)?;
        let mut secured = match timeout(TIMEOUT, connector()?.connect(name, stream)).await {
            Ok(Ok(secured)) => secured,
            _ => return Err(ProbeError::Tls),
        };
        let certificates = secured.get_ref().1.peer_certificates().unwrap_or_default();
        result.certificate = certificates.first().and_then(|certificate| Validity::of(certificate));
        if target.http {
            result.clock = read_clock_offset(&mut secured, &target.host).await;
        }
    } else if target.http {
        result.clock = read_clock_offset(&mut stream, &target.host).await;
    }
    Ok(result)
}

/// Strips the brackets that an IPv6 address has in a URL.
fn bare(host: &str) -> String {
    host.trim_start_matches('[').trim_end_matches(']').to_owned()
}

/// Resolves the target's host name to socket addresses.
pub(super) async fn resolve(target: &ProbeTarget) -> Result<Vec<SocketAddr>, ProbeError> {
    match timeout(TIMEOUT, tokio::net::lookup_host((bare(&target.host), target.port))).await {
        Ok(Ok(found)) => Ok(found.collect()),
        _ => Err(ProbeError::Name),
    }
}

/// Sends `HEAD /` and computes this machine's clock offset from the response's `Date` header, which is accurate to one second.
/// Returns `None` on a timeout or without a valid header.
async fn read_clock_offset(stream: &mut (impl AsyncRead + AsyncWrite + Unpin), host: &str) -> Option<ClockOffset> {
    let request = format!("HEAD / HTTP/1.1\r\nHost: {host}\r\nUser-Agent: civilhub-doctor\r\nConnection: close\r\n\r\n");
    timeout(TIMEOUT, stream.write_all(request.as_bytes())).await.ok()?.ok()?;
    let (mut response, mut buffer) = (Vec::new(), [0; 2048]);
    while response.len() < 16 << 10 && !response.windows(4).any(|end| end == b"\r\n\r\n") {
        match timeout(TIMEOUT, stream.read(&mut buffer)).await {
            Ok(Ok(read @ 1..)) => response.extend_from_slice(&buffer[..read]),
            _ => break,
        }
    }
    let local_ms = clock::millis();
    let text = String::from_utf8_lossy(&response).into_owned();
    let date = text.lines().find_map(|line| {
        line.split_once(':').filter(|(name, _)| name.eq_ignore_ascii_case("date")).map(|(_, date)| date.trim().to_owned())
    })?;
    let server_time = OffsetDateTime::parse(&date.replace("GMT", "+0000"), &Rfc2822).ok()?;
    Some(ClockOffset { server: host.to_owned(), ahead: local_ms - server_time.unix_timestamp() * 1000, internal: false })
}

fn connector() -> Result<TlsConnector, ProbeError> {
    let provider = Arc::new(aws_lc_rs::default_provider());
    let verifier = Arc::new(AnyCertificate(Arc::clone(&provider)));
    let builder =
        ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions().map_err(|_| ProbeError::Tls)?;
    let config = builder.dangerous().with_custom_certificate_verifier(verifier).with_no_client_auth();
    Ok(TlsConnector::from(Arc::new(config)))
}

/// A verifier that accepts every certificate, so that the probe can inspect it.
#[derive(Debug)]
struct AnyCertificate(Arc<CryptoProvider>);

impl ServerCertVerifier for AnyCertificate {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.signature_verification_algorithms.supported_schemes()
    }
}
