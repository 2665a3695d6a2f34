//! The TLS listener of the partner API, with optional client certificates. It has its own address next to `http.listen`.
//!
//! The certificate files are polled every few seconds. New files apply to the next connection, and unusable ones are only
//! logged. A slow handshake does not block others.

mod files;

use std::{
    convert::Infallible,
    net::SocketAddr,
    pin::Pin,
    sync::{
        Arc, PoisonError, RwLock,
        atomic::{AtomicI64, Ordering},
    },
    time::Duration,
};

use axum::serve::Listener;
use sha2::{Digest, Sha256};
use time::Date;
use tokio::{
    net::{TcpListener, TcpStream},
    sync::{Semaphore, mpsc},
    time::timeout,
};
use tokio_rustls::{TlsAcceptor, server::TlsStream};
use tokio_util::sync::CancellationToken;

use self::files::{LoadedTls, Stamps, load, stamps};
use crate::certificates::{SOON_DAYS, Validity};
use errors::{Code, Fault};
use model::clock;
use settings::Tls;
use telemetry::record;
use urls::multi_host;

/// The HTTP interface cannot listen on its address.
pub const LISTEN: Code = Code::new(1009);
/// The files of `[tls]` cannot be used.
pub const BAD_FILES: Code = Code::new(6905);

/// Interval between checks of the certificate files.
const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// Handshake timeout and maximum number of concurrent handshakes, so that idle clients cannot exhaust resources.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
const MAX_HANDSHAKES: usize = 256;

/// The client of a TLS connection.
#[derive(Debug, Clone)]
pub struct Peer {
    pub address: SocketAddr,
    /// The hex SHA-256 fingerprint of the client certificate, if one signed by a CA in `tls.client_ca` was presented.
    pub certificate: Option<String>,
}

fn log_unusable_files(fault: &Fault) {
    tracing::error!(code = %fault.code, error = %fault, "the new certificate files are unusable, keeping the old ones");
}

/// The TLS settings and the configuration currently loaded from their files.
struct CertificateState {
    files: Tls,
    loaded: RwLock<LoadedTls>,
}

impl CertificateState {
    fn loaded(&self) -> LoadedTls {
        self.loaded.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Reloads the certificate files when they change, until cancelled, and warns once a day if the certificate expires soon.
    /// `seen` holds the modification times, sizes and permissions of the files in use, or is `None` if the files on disk were
    /// not accepted.
    async fn watch(self: Arc<Self>, mut seen: Option<Stamps>, cancel: CancellationToken) {
        // Keep retrying rejected files, because they may become valid without changing, as when a certificate's first day
        // arrives.
        let (mut warned, mut are_accepted) = (None, seen.is_some());
        loop {
            warn_of_expiry(self.loaded().validity(), &mut warned);
            tokio::select! {
                () = cancel.cancelled() => return,
                () = tokio::time::sleep(POLL_INTERVAL) => {}
            }
            let current = stamps(&self.files);
            let is_changed = seen.as_ref().is_some_and(|seen| *seen != current);
            if are_accepted && !is_changed {
                continue;
            }
            let previous = self.loaded();
            let (loaded, faults) = previous.reload(&self.files);
            are_accepted = faults.is_empty();
            if are_accepted || !Arc::ptr_eq(&previous.config, &loaded.config) {
                warned = None;
                tracing::info!("new certificate files are in use");
            }
            *self.loaded.write().unwrap_or_else(PoisonError::into_inner) = loaded;
            // Perhaps only one of certificate and key has been replaced so far. The next poll will see both.
            faults.iter().filter(|_| is_changed).for_each(log_unusable_files);
            seen = Some(current);
        }
    }
}

fn warn_of_expiry(validity: Option<Validity>, warned: &mut Option<Date>) {
    let Some(validity) = validity else { return };
    let days = (validity.to - clock::system_now().unix_timestamp()).div_euclid(86_400);
    record::certificate_days(days);
    let today = clock::today();
    if days < SOON_DAYS && warned.replace(today) != Some(today) {
        tracing::warn!("the partner API's certificate expires soon: `civilhub doctor` shows the date");
    }
}

/// A handle to a listener's last usable certificates, to pass on to the listener that replaces it.
#[derive(Clone)]
pub struct ActiveCertificates(Arc<CertificateState>);

/// A TLS listener that yields connections once their handshake is complete.
pub struct TlsListener {
    /// Owns the socket. It is not a separate task, so that dropping the listener frees the address at once for a reload.
    accepting: Pin<Box<dyn Future<Output = Infallible> + Send + Sync>>,
    ready: mpsc::Receiver<(TlsStream<TcpStream>, Peer)>,
    address: SocketAddr,
    in_use: ActiveCertificates,
}

impl TlsListener {
    /// Loads the certificate files and starts listening.
    ///
    /// # Errors
    /// The files are unusable, or the address is in use.
    pub async fn open(files: &Tls, cancel: &CancellationToken) -> Result<Self, Fault> {
        Self::open_after(None, files, cancel).await
    }

    /// Starts a TLS listener like [`Self::open`]. `previous` holds the certificates of the listener being replaced, if any,
    /// which stay in use while the files are unusable.
    ///
    /// # Errors
    /// The files are unusable and there is no previous listener, or the address is in use.
    pub async fn open_after(
        previous: Option<&ActiveCertificates>,
        files: &Tls,
        cancel: &CancellationToken,
    ) -> Result<Self, Fault> {
        let seen = stamps(files);
        let (loaded, faults) = match previous {
            None => (load(files)?, Vec::new()),
            Some(previous) => previous.0.loaded().reload(files),
        };
        faults.iter().for_each(log_unusable_files);
        if let Some(fault) = loaded.flaw(files) {
            tracing::error!(code = %fault.code, error = %fault, "partners may be unable to connect with these certificate files");
        }
        let bind_error = |error: std::io::Error| {
            let text = format!("cannot listen on `{}`: {error}", files.listen);
            Fault::new(LISTEN, text).hint("choose another `tls.listen`")
        };
        let tcp = TcpListener::bind(&files.listen).await.map_err(bind_error)?;
        let address = tcp.local_addr().map_err(bind_error)?;
        let current = Arc::new(CertificateState { files: files.clone(), loaded: RwLock::new(loaded) });
        tokio::spawn(Arc::clone(&current).watch(faults.is_empty().then_some(seen), cancel.clone()));
        let (send, ready) = mpsc::channel(64);
        let accepting = Box::pin(run_handshakes(tcp, Arc::clone(&current), send, MAX_HANDSHAKES));
        Ok(Self { accepting, ready, address, in_use: ActiveCertificates(current) })
    }

    /// Returns a handle to this listener's current certificates, to pass to [`Self::open_after`] for its replacement. The
    /// handle reflects certificate reloads for as long as this listener runs.
    pub fn in_use(&self) -> ActiveCertificates {
        self.in_use.clone()
    }

    /// Returns the local address of the listener.
    pub fn address(&self) -> SocketAddr {
        self.address
    }
}

impl Listener for TlsListener {
    type Io = TlsStream<TcpStream>;
    type Addr = Peer;

    async fn accept(&mut self) -> (Self::Io, Self::Addr) {
        tokio::select! {
            Some(connection) = self.ready.recv() => connection,
            never = &mut self.accepting => match never {},
        }
    }

    fn local_addr(&self) -> std::io::Result<Self::Addr> {
        Ok(Peer { address: self.address, certificate: None })
    }
}

/// Accepts TCP connections, performs at most `max_handshakes` TLS handshakes at once, and sends the established streams to
/// `send`.
async fn run_handshakes(
    tcp: TcpListener,
    current: Arc<CertificateState>,
    send: mpsc::Sender<(TlsStream<TcpStream>, Peer)>,
    max_handshakes: usize,
) -> Infallible {
    let permits = Arc::new(Semaphore::new(max_handshakes));
    loop {
        // This cannot fail, because the semaphore is never closed.
        let permit = Arc::clone(&permits).acquire_owned().await.ok();
        let Ok((stream, address)) = tcp.accept().await else {
            // The process may be out of file descriptors. Retry shortly.
            tokio::time::sleep(Duration::from_millis(200)).await;
            continue;
        };
        let (acceptor, send) = (TlsAcceptor::from(current.loaded().config), send.clone());
        tokio::spawn(async move {
            let handshake = timeout(HANDSHAKE_TIMEOUT, acceptor.accept(stream)).await;
            drop(permit);
            let stream = match handshake {
                Ok(Ok(stream)) => stream,
                Ok(Err(error)) => return log_rejected_client(address, &error.to_string()),
                Err(_) => return,
            };
            let presented = stream.get_ref().1.peer_certificates().and_then(|chain| chain.first());
            let certificate = presented.map(|certificate| hex::encode(Sha256::digest(certificate)));
            let _ = send.send((stream, Peer { address, certificate })).await;
        });
    }
}

/// Logs why a client certificate was rejected, since the partner sees only a closed connection. It logs at most once a
/// minute, because anyone can present a certificate.
fn log_rejected_client(peer: SocketAddr, error: &str) {
    static LAST_LOGGED_MINUTE: AtomicI64 = AtomicI64::new(0);
    let minute = clock::millis() / 60_000;
    if let Some(reason) =
        multi_host::certificate_rejection(error).filter(|_| LAST_LOGGED_MINUTE.swap(minute, Ordering::Relaxed) != minute)
    {
        tracing::warn!(connection = %peer, reason, "rejected a client certificate");
    }
}
