//! The files of `[tls]`: what connections are made with, and whether new ones are better than those in use.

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
    server::WebPkiClientVerifier,
};

use super::BAD_FILES;
use crate::validity::{self, Validity};
use base::{clock, config::Tls, error::Fault};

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

/// Those that can be read; the file is noted as `damaged` if it has others.
fn certificates(file: &Path, damaged: &mut Option<Fault>) -> Result<Vec<CertificateDer<'static>>, Fault> {
    let (found, is_whole) = validity::certificates(&read(file)?);
    if !is_whole {
        *damaged = Some(bad(file, "one of its certificates is damaged"));
    }
    if found.is_empty() { Err(bad(file, "the file holds no certificate")) } else { Ok(found) }
}

/// What connections are made with.
#[derive(Clone)]
pub(super) struct Loaded {
    pub config: Arc<ServerConfig>,
    pub validity: Option<Validity>,
    pub damaged: Option<Fault>,
}

impl Loaded {
    /// Why partners may not get through, though the hub can listen with it.
    pub fn flaw(&self, files: &Tls) -> Option<Fault> {
        let now = clock::machine().unix_timestamp();
        let is_out = self.validity.is_some_and(|validity| !(validity.from..=validity.to).contains(&now));
        let out =
            || bad(&files.certificate, "the certificate is not valid yet, or no longer").hint("`civilhub doctor` has its days");
        is_out.then(out).or_else(|| self.damaged.clone())
    }

    /// The files as they are now, unless they have a flaw and these have none: offices issue certificates ahead.
    pub fn renewed(&self, files: &Tls) -> Result<Self, Fault> {
        let new = load(files)?;
        new.flaw(files).filter(|_| self.flaw(files).is_none()).map_or(Ok(new), Err)
    }
}

pub(super) fn load(files: &Tls) -> Result<Loaded, Fault> {
    let mut damaged = None;
    let chain = certificates(&files.certificate, &mut damaged)?;
    let validity = chain.first().and_then(|certificate| Validity::of(certificate));
    let key = secret_key(&files.key)?;
    let provider = Arc::new(aws_lc_rs::default_provider());
    let builder = ServerConfig::builder_with_provider(Arc::clone(&provider)).with_safe_default_protocol_versions();
    let builder = builder.map_err(|_| bad(&files.certificate, "TLS cannot start"))?;
    let builder = if files.client_ca.as_os_str().is_empty() {
        builder.with_no_client_auth()
    } else {
        let mut roots = RootCertStore::empty();
        for certificate in certificates(&files.client_ca, &mut damaged)? {
            roots.add(certificate).map_err(|_| bad(&files.client_ca, "a certificate is none of an authority"))?;
        }
        // Whether a partner must show one, its file says: the guard of the API asks for it.
        let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider).allow_unauthenticated().build();
        builder.with_client_cert_verifier(verifier.map_err(|_| bad(&files.client_ca, "the authorities cannot be used"))?)
    };
    let mut config = builder.with_single_cert(chain, key).map_err(|error| unfit(files, &error))?;
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    Ok(Loaded { config: Arc::new(config), validity, damaged })
}

/// When each file was last written, how long it is, and who may read it: a new key is often root's alone at first.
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
