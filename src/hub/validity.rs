//! The certificates of a file, and how long one is good.

use tokio_rustls::rustls::pki_types::{CertificateDer, pem::PemObject};
use x509_parser::prelude::{FromDer, X509Certificate};

/// Days before the end from which on there is a warning.
pub(crate) const SOON_DAYS: i64 = 30;

/// When a certificate is valid, in seconds since 1970.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Validity {
    pub from: i64,
    pub to: i64,
}

/// Those of a PEM file that can be read, and whether that is all of them.
pub(crate) fn certificates(text: &[u8]) -> (Vec<CertificateDer<'static>>, bool) {
    let found: Vec<_> = CertificateDer::pem_slice_iter(text).filter_map(Result::ok).collect();
    let begun = String::from_utf8_lossy(text).lines().filter(|line| line.starts_with("-----BEGIN CERTIFICATE-----")).count();
    let is_whole = found.len() >= begun;
    (found, is_whole)
}

impl Validity {
    pub fn of(certificate: &CertificateDer<'_>) -> Option<Self> {
        let (_, parsed) = X509Certificate::from_der(certificate).ok()?;
        let validity = parsed.validity();
        Some(Self { from: validity.not_before.timestamp(), to: validity.not_after.timestamp() })
    }
}
