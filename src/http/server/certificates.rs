//! Parses PEM certificates and their validity periods.

use tokio_rustls::rustls::pki_types::{CertificateDer, pem::PemObject};
use x509_parser::prelude::{FromDer, X509Certificate};

/// Number of days before a certificate expires at which warnings start.
pub const SOON_DAYS: i64 = 30;

/// A certificate's validity period, in Unix seconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Validity {
    pub from: i64,
    pub to: i64,
}

/// Returns the certificates that can be parsed from the PEM `text`, and `true` if no certificate in it was damaged.
pub fn certificates(text: &[u8]) -> (Vec<CertificateDer<'static>>, bool) {
    let found: Vec<_> = CertificateDer::pem_slice_iter(text).filter_map(Result::ok).collect();
    let headers = String::from_utf8_lossy(text).lines().filter(|line| line.starts_with("-----BEGIN CERTIFICATE-----")).count();
    let is_intact = found.len() >= headers;
    (found, is_intact)
}

impl Validity {
    pub fn of(certificate: &CertificateDer<'_>) -> Option<Self> {
        let (_, parsed) = X509Certificate::from_der(certificate).ok()?;
        let validity = parsed.validity();
        Some(Self { from: validity.not_before.timestamp(), to: validity.not_after.timestamp() })
    }
}
