//! Finds URLs that ask for TLS in a way that the hub's clients ignore.
//!
//! The operator believes that such a connection is protected, while passwords and records may travel in plain text. So these are
//! errors, not warnings.

use errors::{Code, Fault};
use urls::multi_host;

/// A URL has a TLS option that would be ignored.
pub const IGNORED_TLS: Code = Code::new(8243);

/// A parameter whose name contains one of these asks for a protected connection.
const SECURITY_WORDS: [&str; 8] =
    ["ssl", "tls", "certificate", "certfile", "keyfile", "channel_binding", "require_auth", "gssencmode"];
/// With these values a parameter demands nothing.
const OPTIONAL_VALUES: [&str; 7] = ["false", "0", "disable", "disabled", "allow", "prefer", "preferred"];
/// The TLS parameters that sqlx understands for both PostgreSQL and MySQL.
const SQL_PARAMETERS: [&str; 8] =
    ["sslmode", "ssl-mode", "ssl-ca", "sslcert", "ssl-cert", "sslkey", "ssl-key", "tls-sni-servername"];
/// The valid values of `PGSSLMODE`, which may also be unset.
const PG_SSL_MODES: [&str; 7] = ["", "disable", "allow", "prefer", "require", "verify-ca", "verify-full"];

/// Returns the query parameters of a URL as undecoded (name, value) pairs. The URL may name several servers. Returns nothing if
/// its password has an unescaped `?`, `#` or `/`, because the apparent query may then be part of the password.
pub fn parameters(url: &str) -> impl Iterator<Item = (&str, &str)> {
    let query = url.split_once('?').filter(|_| !multi_host::has_bare_password(url)).map_or("", |(_, query)| query);
    query.split('&').filter_map(|pair| pair.split_once('='))
}

/// Returns an error for each TLS option in a database or broker `url` that the client would ignore. `setting` names the URL's
/// origin in the message. No value is quoted, because it may hold a password.
pub fn check(setting: &str, url: &str) -> Vec<Fault> {
    check_url(setting, url, &std::env::var("PGSSLMODE").unwrap_or_default())
}

fn check_url(setting: &str, url: &str, pg_ssl_mode: &str) -> Vec<Fault> {
    let scheme = url.split(':').next().unwrap_or_default();
    let (scheme_parameters, hint): (&[&str], &str) = match scheme {
        "postgres" | "postgresql" => (&["sslrootcert", "ssl-root-cert"], "use `sslmode=verify-full` and `sslrootcert`"),
        "mysql" | "mariadb" => (&["sslca"], "use `ssl-mode=VERIFY_IDENTITY` and `ssl-ca`"),
        "amqp" => (&[], "use `amqps://` and its port"),
        _ => return Vec::new(),
    };
    let is_ignored = |(name, value): &(&str, &str)| {
        let is_understood = scheme_parameters.contains(name) || scheme != "amqp" && SQL_PARAMETERS.contains(name);
        let asks_for_security = SECURITY_WORDS.iter().any(|word| name.to_lowercase().contains(word));
        asks_for_security && !is_understood && !OPTIONAL_VALUES.contains(&value.to_lowercase().as_str())
    };
    let mut ignored: Vec<&str> = parameters(url).filter(is_ignored).map(|(name, _)| name).collect();
    // sqlx rejects an unknown mode in the URL, but falls back to `prefer` for one in the variable.
    let uses_variable =
        scheme.starts_with("postgres") && !parameters(url).any(|(name, _)| matches!(name, "sslmode" | "ssl-mode"));
    if uses_variable && !PG_SSL_MODES.contains(&pg_ssl_mode.to_lowercase().as_str()) {
        ignored.push("PGSSLMODE");
    }
    let fault = |name: &str| {
        Fault::new(IGNORED_TLS, format!("`{name}` would be ignored for {setting}, so the connection might not be protected"))
            .hint(hint)
    };
    ignored.into_iter().map(fault).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_options_that_demand_security_and_are_ignored_are_errors() {
        for (url, pg_ssl_mode, expected) in [
            ("mysql://u:hush@a/b?sslMode=VERIFY_IDENTITY&ssl_ca=/hush.pem", "", vec!["sslMode", "ssl_ca"]),
            ("mysql://u@a/b?useSSL=true&verifyServerCertificate=true", "", vec!["useSSL", "verifyServerCertificate"]),
            ("mysql://u@a/b?useSSL=false&characterEncoding=utf8", "verify_full", vec![]),
            ("mysql://u@a/b?ssl-mode=VERIFY_CA&ssl-ca=/a&ssl-cert=/b&ssl-key=/c", "", vec![]),
            ("postgres://u@a,b/hub?ssl=true&currentSchema=hub", "", vec!["ssl"]),
            ("postgres://u@a/hub?sslmode=require&channel_binding=require&sslcrl=/a", "", vec!["channel_binding", "sslcrl"]),
            ("postgres://u@a/hub?sslmode=verify-full&sslrootcert=/a&sslcompression=0", "verify_full", vec![]),
            ("postgres://u@a/hub", "verify_full", vec!["PGSSLMODE"]),
            ("postgres://u@a/hub", "VERIFY-FULL", vec![]),
            ("postgres://u:a?hushtls=1@a/hub", "", vec![]),
            ("amqp://u:hush@a:5672,b:5672/v?heartbeat=5&cacertfile=/ca.pem", "", vec!["cacertfile"]),
            ("amqps://u@a/v?cacertfile=/ca.pem", "", vec![]),
        ] {
            let faults = check_url("`url`", url, pg_ssl_mode);
            let names: Vec<_> = faults.iter().map(|fault| fault.message.split('`').nth(1).unwrap()).collect();
            assert_eq!(names, expected, "{url}");
            assert!(!format!("{faults:?}").contains("hush"), "{url}");
        }
    }
}
