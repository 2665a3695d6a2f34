//! Database servers whose handshake the driver cannot complete. sqlx reports these failures only as text.

/// Why the driver and a server cannot agree on a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Incompatibility {
    #[error(
        "the server does not complete a handshake with TLS 1.2 or later; MySQL 5.7 and older often have only TLS 1.0 and 1.1"
    )]
    Tls,
    #[error(
        "the server asks for an authentication method that the driver does not support, \
         such as the SHA256 or SM3 method of openGauss and GaussDB"
    )]
    Authentication,
}

/// What rustls says about a server with an old TLS version. MySQL with yaSSL answers in plain text, which is a "corrupt message".
const OLD_TLS: [&str; 3] = ["alert: ProtocolVersion", "peer is incompatible", "received corrupt message"];
/// openGauss uses PostgreSQL's request numbers 10 and 11 for methods of its own, so sqlx takes them for malformed SCRAM requests.
const UNKNOWN_METHOD: [&str; 3] =
    ["unsupported SASL authentication mechanisms", "unsupported authentication method", "(reading Authentication)"];

impl Incompatibility {
    /// Recognizes a connection error caused by a TLS version or authentication method that the driver does not support. Returns
    /// `None` for any other error.
    pub fn of(error: &sqlx::Error) -> Option<Self> {
        let (cause, phrases) = match error {
            sqlx::Error::Io(_) | sqlx::Error::Tls(_) => (Self::Tls, OLD_TLS),
            sqlx::Error::Protocol(_) => (Self::Authentication, UNKNOWN_METHOD),
            _ => return None,
        };
        let text = error.to_string();
        phrases.iter().any(|phrase| text.contains(phrase)).then_some(cause)
    }

    /// Returns advice on how the operator can fix this TLS or authentication mismatch.
    pub fn hint(self) -> &'static str {
        match self {
            Self::Tls => {
                "enable TLS 1.2 on the server (MySQL: `tls_version`, which may need an upgrade to 5.7.28), or on a trusted network \
                 turn TLS off in the URL with `ssl-mode=DISABLED` (PostgreSQL: `sslmode=disable`)"
            }
            Self::Authentication => {
                "on openGauss or GaussDB set `password_encryption_type = 1`, set the account's password again and use `md5` in \
                 pg_hba.conf, or read the source through the vendor's ODBC driver; on PostgreSQL use `scram-sha-256`"
            }
        }
    }
}
