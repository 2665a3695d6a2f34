//! Loads the `[tls]` files into a server configuration, and decides whether changed files replace those in use.

use std::{
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    sync::Arc,
    time::SystemTime,
};

use tokio_rustls::rustls::{
    Error, RootCertStore, ServerConfig,
    crypto::aws_lc_rs,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject},
    server::{ResolvesServerCert, WebPkiClientVerifier, danger::ClientCertVerifier},
    sign::{CertifiedKey, SingleCertAndKey},
};

use super::BAD_FILES;
use crate::certificates::{self, Validity};
use errors::Fault;
use model::clock;
use settings::Tls;

fn bad(file: &Path, text: impl Into<String>) -> Fault {
    Fault::new(BAD_FILES, text).in_file(file.display().to_string()).hint("use PEM files that the hub's user can read")
}

fn read(file: &Path) -> Result<Vec<u8>, Fault> {
    files::text_file::bytes(file).map_err(|error| bad(file, format!("the file cannot be read: {}", error.kind())))
}

fn secret_key(file: &Path) -> Result<PrivateKeyDer<'static>, Fault> {
    let text = read(file)?;
    PrivateKeyDer::from_pem_slice(&text).map_err(|_| {
        if String::from_utf8_lossy(&text).contains("ENCRYPTED") {
            bad(file, "the secret key is password-protected").hint("remove the password: `openssl pkey -in OLD -out NEW`")
        } else {
            bad(file, "the file contains no secret key")
        }
    })
}

/// Builds the error for a certificate and key that were both read but cannot be used together.
fn key_pair_error(files: &Tls, error: &Error) -> Fault {
    match error {
        Error::InconsistentKeys(_) => bad(&files.certificate, "the certificate and the secret key do not match")
            .hint("put the hub's own certificate first in the file, before the CA certificates, and configure its key"),
        Error::InvalidCertificate(_) => bad(&files.certificate, "the first certificate is damaged or is not X.509 version 3")
            .hint("have it reissued, with the host in `subjectAltName`"),
        _ => bad(&files.key, "the secret key is of an unsupported kind")
            .hint("use a certificate for RSA with at least 2048 bits, P-256 or P-384. SM2 needs a proxy in front of the hub"),
    }
}

/// Reads the certificates of a PEM file. If some are damaged, returns the others together with an error. Fails if the file is
/// unreadable or has no readable certificate.
fn certificates(file: &Path) -> Result<(Vec<CertificateDer<'static>>, Option<Fault>), Fault> {
    let (found, is_intact) = certificates::certificates(&read(file)?);
    let damaged = (!is_intact).then(|| bad(file, "one of its certificates is damaged"));
    if found.is_empty() { Err(bad(file, "the file contains no certificate")) } else { Ok((found, damaged)) }
}

/// The hub's certificate chain with its private key.
#[derive(Clone)]
struct ServerIdentity {
    chain: Vec<CertificateDer<'static>>,
    resolver: Arc<dyn ResolvesServerCert>,
    damaged: Option<Fault>,
}

impl ServerIdentity {
    fn read(files: &Tls) -> Result<Self, Fault> {
        let (chain, damaged) = certificates(&files.certificate)?;
        let pair = CertifiedKey::from_der(chain.clone(), secret_key(&files.key)?, &aws_lc_rs::default_provider());
        let resolver = Arc::new(SingleCertAndKey::from(pair.map_err(|error| key_pair_error(files, &error))?));
        Ok(Self { chain, resolver, damaged })
    }

    fn validity(&self) -> Option<Validity> {
        self.chain.first().and_then(|certificate| Validity::of(certificate))
    }

    fn flaw(&self, files: &Tls) -> Option<Fault> {
        let now = clock::system_now().unix_timestamp();
        let is_out_of_date = self.validity().is_some_and(|validity| !(validity.from..=validity.to).contains(&now));
        let date_error = || {
            bad(&files.certificate, "the certificate has expired or is not valid yet")
                .hint("`civilhub doctor` shows its validity dates")
        };
        is_out_of_date.then(date_error).or_else(|| self.damaged.clone())
    }
}

/// The CAs that are trusted for partners' client certificates.
#[derive(Clone)]
struct ClientCas {
    listed: Vec<CertificateDer<'static>>,
    verifier: Arc<dyn ClientCertVerifier>,
    damaged: Option<Fault>,
}

impl ClientCas {
    fn none() -> Self {
        Self { listed: Vec::new(), verifier: WebPkiClientVerifier::no_client_auth(), damaged: None }
    }

    fn read(file: &Path) -> Result<Self, Fault> {
        if file.as_os_str().is_empty() {
            return Ok(Self::none());
        }
        let ((listed, damaged), mut roots) = (certificates(file)?, RootCertStore::empty());
        for certificate in &listed {
            roots.add(certificate.clone()).map_err(|_| bad(file, "one of the certificates is not a valid CA certificate"))?;
        }
        // Client certificates are optional here. The API middleware requires one if the partner file says so.
        let builder = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), Arc::new(aws_lc_rs::default_provider()));
        let verifier = builder.allow_unauthenticated().build().map_err(|_| bad(file, "the CA certificates cannot be used"))?;
        Ok(Self { listed, verifier, damaged })
    }
}

/// The loaded TLS server configuration, with the certificate and CAs that it was built from.
#[derive(Clone)]
pub(super) struct LoadedTls {
    pub config: Arc<ServerConfig>,
    identity: ServerIdentity,
    client_cas: ClientCas,
}

impl LoadedTls {
    fn of(identity: ServerIdentity, client_cas: ClientCas) -> Result<Self, Fault> {
        let builder = ServerConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()));
        let builder =
            builder.with_safe_default_protocol_versions().map_err(|_| Fault::new(BAD_FILES, "cannot initialise TLS"))?;
        let builder = builder.with_client_cert_verifier(Arc::clone(&client_cas.verifier));
        let mut config = builder.with_cert_resolver(Arc::clone(&identity.resolver));
        config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        Ok(Self { config: Arc::new(config), identity, client_cas })
    }

    pub fn validity(&self) -> Option<Validity> {
        self.identity.validity()
    }

    /// Returns a problem that may keep partners from connecting even though the hub can listen, such as an expired
    /// certificate.
    pub fn flaw(&self, files: &Tls) -> Option<Fault> {
        self.identity.flaw(files).or_else(|| self.client_cas.damaged.clone())
    }

    /// Reads the TLS files again, and returns the resulting configuration with an error for each rejected file. A rejected
    /// file's old contents stay in use.
    ///
    /// The server certificate and the client CAs are accepted independently, so that a certificate that is not valid yet does
    /// not delay the removal of a CA.
    pub fn reload(&self, files: &Tls) -> (Self, Vec<Fault>) {
        let mut faults = Vec::new();
        let identity = prefer_usable(&self.identity, ServerIdentity::read(files), |identity| identity.flaw(files), &mut faults);
        let client_cas =
            prefer_usable(&self.client_cas, ClientCas::read(&files.client_ca), |one| one.damaged.clone(), &mut faults);
        if identity.chain == self.identity.chain && client_cas.listed == self.client_cas.listed {
            // Nothing changed, so keep the same configuration and its resumable sessions.
            return (Self { config: Arc::clone(&self.config), identity, client_cas }, faults);
        }
        Self::of(identity, client_cas).map_or_else(|fault| (self.clone(), vec![fault]), |new| (new, faults))
    }
}

/// Returns `new`, unless it failed to load, or `flaw` finds a problem in it and none in `old`. In those cases, appends the
/// error to `faults` and returns `old`.
fn prefer_usable<T: Clone>(old: &T, new: Result<T, Fault>, flaw: impl Fn(&T) -> Option<Fault>, faults: &mut Vec<Fault>) -> T {
    let accepted = new.and_then(|new| flaw(&new).filter(|_| flaw(old).is_none()).map_or(Ok(new), Err));
    accepted.unwrap_or_else(|fault| {
        faults.push(fault);
        old.clone()
    })
}

pub(super) fn load(files: &Tls) -> Result<LoadedTls, Fault> {
    LoadedTls::of(ServerIdentity::read(files)?, ClientCas::read(&files.client_ca)?)
}

/// The modification time, size, mode and owner of each TLS file. Permissions are included because a new key is often readable
/// only by root at first.
pub(super) type Stamps = Vec<Option<(SystemTime, u64, [u32; 3])>>;

pub(super) fn stamps(files: &Tls) -> Stamps {
    let of = |path: &PathBuf| {
        let meta = path.metadata().ok()?;
        Some((meta.modified().ok()?, meta.len(), [meta.mode(), meta.uid(), meta.gid()]))
    };
    [&files.certificate, &files.key, &files.client_ca].into_iter().map(of).collect()
}

#[cfg(test)]
mod tests {
    use std::{fs, os::unix::fs::PermissionsExt};

    use super::*;

    /// An unreadable, encrypted, unsupported or missing key each has its own message.
    #[test]
    fn key_errors_name_their_cause() {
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
        let message = || load(&files).map(drop).unwrap_err().message;
        assert!(message().contains("cannot be read"), "{}", message());
        for (label, cause) in [("ENCRYPTED PRIVATE KEY", "password"), ("PRIVATE KEY", "kind"), ("PUBLIC KEY", "no secret key")] {
            fs::write(&files.key, pem(label)).unwrap();
            assert!(message().contains(cause), "{}", message());
        }
    }

    /// A new key must be loaded as soon as it becomes readable.
    #[test]
    fn changed_file_permissions_count_as_a_change() {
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
