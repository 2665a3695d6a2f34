//! Decides which CAs a PostgreSQL or MySQL connection trusts.
//!
//! sqlx trusts only the CA file in the URL, because `patches/webpki-roots` removes its built-in public CAs. This module adds the
//! URL parameters that make it behave like `psql` and `mysql`.

use url::Url;

/// Returns the TLS parameters to append to a PostgreSQL or MySQL URL. If a CA is configured, a mode that would not verify it is
/// raised to `verify-ca`. Full verification without a CA gets the system's CA file. Appending is enough, because sqlx uses the
/// last of two parameters with the same meaning.
///
/// - A CA file turns verification on. sqlx would otherwise ignore the file and trust any server.
/// - Host name verification without a CA file uses the system's CAs. Verification of the CA alone never does, because anyone can get
///   a certificate from a public CA.
pub fn extra_parameters(url: &Url) -> Vec<(&'static str, String)> {
    let variable = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
    let parameter = |names: &[&str]| {
        url.query_pairs().filter(|(name, _)| names.contains(&name.as_ref())).last().map(|(_, value)| value.into_owned())
    };
    let (mode, ca) = (parameter(&["sslmode", "ssl-mode"]), parameter(&["sslrootcert", "ssl-root-cert", "ssl-ca", "sslca"]));
    let (mode, ca, verify_ca) = match url.scheme() {
        "postgres" | "postgresql" => {
            (mode.or_else(|| variable("PGSSLMODE")), ca.or_else(|| variable("PGSSLROOTCERT")), "verify-ca")
        }
        "mysql" | "mariadb" => (mode, ca, "VERIFY_CA"),
        _ => return Vec::new(),
    };
    match (mode.unwrap_or_default().to_lowercase().as_str(), ca) {
        ("" | "allow" | "prefer" | "preferred" | "require" | "required", Some(_)) => vec![("ssl-mode", verify_ca.to_owned())],
        ("verify-full" | "verify_identity", None) => {
            Vec::from_iter(openssl_probe::probe().cert_file.map(|file| ("ssl-ca", file.display().to_string())))
        }
        _ => Vec::new(),
    }
}
