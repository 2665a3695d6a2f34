//! TLS of the partner API, with certificates of partners: an address of its own beside `http.listen`.
//!
//! The files are looked at every few seconds; new ones hold for the next connection, and what cannot be read changes nothing but
//! the log. A handshake that takes its time holds up no other.

use std::{
    net::SocketAddr,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    sync::{Arc, PoisonError, RwLock},
    time::{Duration, SystemTime},
};

use axum::serve::Listener;
use sha2::{Digest, Sha256};
use time::Date;
use tokio::{
    net::{TcpListener, TcpStream},
    sync::{Semaphore, mpsc},
    time::timeout,
};
use tokio_rustls::{
    TlsAcceptor,
    rustls::{
        Error, RootCertStore, ServerConfig,
        crypto::aws_lc_rs,
        pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject},
        server::WebPkiClientVerifier,
    },
    server::TlsStream,
};
use tokio_util::sync::CancellationToken;

use crate::validity::{SOON_DAYS, Validity};
use base::{
    clock,
    config::Tls,
    error::{Code, Fault},
    telemetry::record,
};

/// The HTTP interface cannot listen on its address.
pub const LISTEN: Code = Code::new(1009);
/// The files of `[tls]` cannot be used.
pub const BAD_FILES: Code = Code::new(6905);

/// Between two looks at the files.
const EVERY: Duration = Duration::from_secs(5);
/// Longest handshake, and the most at one time: whoever connects and says nothing takes nothing away.
const HANDSHAKE: Duration = Duration::from_secs(10);
const HANDSHAKES: usize = 256;

/// Who is at the other end of a connection.
#[derive(Debug, Clone)]
pub struct Peer {
    pub address: SocketAddr,
    /// SHA-256 of its certificate, in hex, if it showed one that an authority of `tls.client_ca` has signed.
    pub certificate: Option<String>,
}

fn bad(file: &Path, text: impl Into<String>) -> Fault {
    Fault::new(BAD_FILES, text).in_file(file.display().to_string()).hint("PEM files that the user of the hub may read")
}

fn read(file: &Path) -> Result<Vec<u8>, Fault> {
    base::written::bytes(file).map_err(|error| bad(file, format!("the file cannot be read: {}", error.kind())))
}

fn secret_key(file: &Path) -> Result<PrivateKeyDer<'static>, Fault> {
    let text = read(file)?;
    PrivateKeyDer::from_pem_slice(&text).map_err(|_| {
        if String::from_utf8_lossy(&text).contains("ENCRYPTED") {
            bad(file, "the secret key has a password").hint("write it without one: `openssl pkey -in OLD -out NEW`")
        } else {
            bad(file, "the file holds no secret key")
        }
    })
}

/// Why a certificate and a key that were both read cannot be used.
fn unfit(files: &Tls, error: &Error) -> Fault {
    match error {
        Error::InconsistentKeys(_) => bad(&files.certificate, "certificate and secret key do not belong together")
            .hint("put the hub's own certificate first in the file, before those of its authorities, and name its key"),
        Error::InvalidCertificate(_) => bad(&files.certificate, "the first certificate is damaged, or not of X.509 version 3")
            .hint("have it issued again, with the host in `subjectAltName`"),
        _ => bad(&files.key, "the secret key is of a kind that cannot be used")
            .hint("have a certificate issued for RSA of 2048 bits or more, P-256 or P-384; SM2 needs a proxy before the hub"),
    }
}

fn certificates(file: &Path) -> Result<Vec<CertificateDer<'static>>, Fault> {
    let text = read(file)?;
    let found: Vec<_> = CertificateDer::pem_slice_iter(&text).filter_map(Result::ok).collect();
    if found.is_empty() { Err(bad(file, "the file holds no certificate")) } else { Ok(found) }
}

/// What connections are made with, and until when the certificate is good.
type Loaded = (Arc<ServerConfig>, Option<Validity>);

fn load(files: &Tls) -> Result<Loaded, Fault> {
    let chain = certificates(&files.certificate)?;
    let validity = chain.first().and_then(|certificate| Validity::of(certificate));
    let key = secret_key(&files.key)?;
    let provider = Arc::new(aws_lc_rs::default_provider());
    let builder = ServerConfig::builder_with_provider(Arc::clone(&provider)).with_safe_default_protocol_versions();
    let builder = builder.map_err(|_| bad(&files.certificate, "TLS cannot start"))?;
    let builder = if files.client_ca.as_os_str().is_empty() {
        builder.with_no_client_auth()
    } else {
        let mut roots = RootCertStore::empty();
        for certificate in certificates(&files.client_ca)? {
            roots.add(certificate).map_err(|_| bad(&files.client_ca, "a certificate is none of an authority"))?;
        }
        // Whether a partner must show one, its file says: the guard of the API asks for it.
        let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider).allow_unauthenticated().build();
        builder.with_client_cert_verifier(verifier.map_err(|_| bad(&files.client_ca, "the authorities cannot be used"))?)
    };
    let mut config = builder.with_single_cert(chain, key).map_err(|error| unfit(files, &error))?;
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    Ok((Arc::new(config), validity))
}

fn tell_unusable(fault: &Fault) {
    tracing::error!(code = %fault.code, error = %fault, "the new certificate files cannot be used; the old ones stay");
}

/// When each file was last written, how long it is, and who may read it: a new key is often root's alone at first.
type Stamps = Vec<Option<(SystemTime, u64, [u32; 3])>>;

fn stamps(files: &Tls) -> Stamps {
    let of = |path: &PathBuf| {
        let meta = path.metadata().ok()?;
        Some((meta.modified().ok()?, meta.len(), [meta.mode(), meta.uid(), meta.gid()]))
    };
    [&files.certificate, &files.key, &files.client_ca].into_iter().map(of).collect()
}

/// The files as they are now.
struct Current {
    files: Tls,
    loaded: RwLock<Loaded>,
}

impl Current {
    fn loaded(&self) -> Loaded {
        self.loaded.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Looks at the files until cancelled, and warns once a day of a certificate that ends.
    async fn watch(self: Arc<Self>, mut seen: Stamps, cancel: CancellationToken) {
        let mut warned = None;
        loop {
            remind(self.loaded().1, &mut warned);
            tokio::select! {
                () = cancel.cancelled() => return,
                () = tokio::time::sleep(EVERY) => {}
            }
            let now = stamps(&self.files);
            if now == seen {
                continue;
            }
            match load(&self.files) {
                Ok(loaded) => {
                    *self.loaded.write().unwrap_or_else(PoisonError::into_inner) = loaded;
                    warned = None;
                    tracing::info!("new certificate files are in use");
                }
                // One of two files is new, perhaps: the next look sees both.
                Err(fault) => tell_unusable(&fault),
            }
            seen = now;
        }
    }
}

fn remind(validity: Option<Validity>, warned: &mut Option<Date>) {
    let Some(validity) = validity else { return };
    let days = (validity.to - clock::machine().unix_timestamp()).div_euclid(86_400);
    record::certificate_days(days);
    let today = clock::today();
    if days < SOON_DAYS && warned.replace(today) != Some(today) {
        tracing::warn!("the certificate of the partner API expires soon: `civilhub doctor` tells when");
    }
}

/// The last files that a listener could use, for the one that takes its place.
#[derive(Clone)]
pub struct InUse(Arc<Current>);

/// Connections after their handshake.
pub struct Secured {
    ready: mpsc::Receiver<(TlsStream<TcpStream>, Peer)>,
    address: SocketAddr,
    in_use: InUse,
}

impl Secured {
    /// Listens, and reads the files.
    ///
    /// # Errors
    /// The files cannot be used, or the address is taken.
    pub async fn open(files: &Tls, cancel: &CancellationToken) -> Result<Self, Fault> {
        Self::open_after(None, files, cancel).await
    }

    /// The same in the place of another listener: while the files cannot be used, those that it had stay.
    ///
    /// # Errors
    /// The files cannot be used and there were none before, or the address is taken.
    pub async fn open_after(before: Option<&InUse>, files: &Tls, cancel: &CancellationToken) -> Result<Self, Fault> {
        let seen = stamps(files);
        let loaded = match (load(files), before) {
            (Err(fault), Some(before)) => {
                tell_unusable(&fault);
                before.0.loaded()
            }
            (loaded, _) => loaded?,
        };
        let taken = |error: std::io::Error| {
            let text = format!("cannot listen on `{}`: {error}", files.listen);
            Fault::new(LISTEN, text).hint("choose another `tls.listen`")
        };
        let tcp = TcpListener::bind(&files.listen).await.map_err(taken)?;
        let address = tcp.local_addr().map_err(taken)?;
        let current = Arc::new(Current { files: files.clone(), loaded: RwLock::new(loaded) });
        tokio::spawn(Arc::clone(&current).watch(seen, cancel.clone()));
        let (send, ready) = mpsc::channel(64);
        tokio::spawn(accept(tcp, Arc::clone(&current), send, HANDSHAKES));
        Ok(Self { ready, address, in_use: InUse(current) })
    }

    /// For [`Self::open_after`]; it follows the files for as long as this listener does.
    pub fn in_use(&self) -> InUse {
        self.in_use.clone()
    }

    /// Where it listens.
    pub fn address(&self) -> SocketAddr {
        self.address
    }
}

impl Listener for Secured {
    type Io = TlsStream<TcpStream>;
    type Addr = Peer;

    async fn accept(&mut self) -> (Self::Io, Self::Addr) {
        match self.ready.recv().await {
            Some(connection) => connection,
            // Only when the machine's listener is gone, and then for good.
            None => std::future::pending().await,
        }
    }

    fn local_addr(&self) -> std::io::Result<Self::Addr> {
        Ok(Peer { address: self.address, certificate: None })
    }
}

/// Lets go of the address as soon as nobody takes connections, whatever it waits for: a renewal listens there again at once.
async fn accept(tcp: TcpListener, current: Arc<Current>, send: mpsc::Sender<(TlsStream<TcpStream>, Peer)>, most: usize) {
    tokio::select! {
        () = send.closed() => {}
        () = shake_hands(&tcp, &current, &send, most) => {}
    }
}

async fn shake_hands(tcp: &TcpListener, current: &Current, send: &mpsc::Sender<(TlsStream<TcpStream>, Peer)>, most: usize) {
    let places = Arc::new(Semaphore::new(most));
    loop {
        let Ok(place) = Arc::clone(&places).acquire_owned().await else { return };
        let Ok((stream, address)) = tcp.accept().await else {
            // No descriptors left, perhaps: a moment later there may be.
            tokio::time::sleep(Duration::from_millis(200)).await;
            continue;
        };
        let (acceptor, send) = (TlsAcceptor::from(current.loaded().0), send.clone());
        tokio::spawn(async move {
            let shaken = timeout(HANDSHAKE, acceptor.accept(stream)).await;
            drop(place);
            let Ok(Ok(stream)) = shaken else { return };
            let shown = stream.get_ref().1.peer_certificates().and_then(|chain| chain.first());
            let certificate = shown.map(|certificate| hex::encode(Sha256::digest(certificate)));
            let _ = send.send((stream, Peer { address, certificate })).await;
        });
    }
}

#[cfg(test)]
mod tests {
    use std::{fs, os::unix::fs::PermissionsExt};

    use tokio_rustls::rustls::server::ResolvesServerCertUsingSni;

    use super::*;

    /// The address was still taken when a renewal came to listen there, and the hub ended.
    #[tokio::test]
    async fn the_address_is_let_go_while_all_handshakes_are_under_way() {
        let builder = ServerConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()));
        let builder = builder.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
        let loaded = RwLock::new((Arc::new(builder.with_cert_resolver(Arc::new(ResolvesServerCertUsingSni::new()))), None));
        let files = Tls {
            listen: String::new(),
            certificate: PathBuf::new(),
            key: PathBuf::new(),
            client_ca: PathBuf::new(),
            partners_only: false,
        };
        let (tcp, (send, ready)) = (TcpListener::bind("127.0.0.1:0").await.unwrap(), mpsc::channel(1));
        let accepting = tokio::spawn(accept(tcp, Arc::new(Current { files, loaded }), send, 0));
        drop(ready);
        timeout(Duration::from_secs(30), accepting).await.unwrap().unwrap();
    }

    /// A key with a password or without rights was said not to be in its file, and one of SM2 to be that of another certificate.
    #[test]
    fn what_is_wrong_with_a_key_is_told() {
        let dir = tempfile::tempdir().unwrap();
        let files = Tls {
            listen: String::new(),
            certificate: dir.path().join("hub.pem"),
            key: dir.path().join("hub.key"),
            client_ca: PathBuf::new(),
            partners_only: false,
        };
        let pem = |label: &str| format!("-----BEGIN {label}-----\nAAAA\n-----END {label}-----\n");
        fs::write(&files.certificate, pem("CERTIFICATE")).unwrap();
        let told = || load(&files).map(drop).unwrap_err().message;
        assert!(told().contains("cannot be read"), "{}", told());
        for (label, cause) in [("ENCRYPTED PRIVATE KEY", "password"), ("PRIVATE KEY", "kind"), ("PUBLIC KEY", "no secret key")] {
            fs::write(&files.key, pem(label)).unwrap();
            assert!(told().contains(cause), "{}", told());
        }
    }

    /// A new key that the hub was allowed to read only later was never read: the old certificate stayed until it ran out.
    #[test]
    fn other_rights_of_a_file_are_a_change() {
        let key = tempfile::NamedTempFile::new().unwrap();
        let files = Tls {
            listen: String::new(),
            certificate: PathBuf::new(),
            key: key.path().to_owned(),
            client_ca: PathBuf::new(),
            partners_only: false,
        };
        let [closed, open] = [0o600, 0o640].map(|mode| {
            fs::set_permissions(key.path(), fs::Permissions::from_mode(mode)).unwrap();
            stamps(&files)
        });
        assert_ne!(closed, open);
    }
}
