//! Multi-host URLs in libpq style (`scheme://user:password@a:5672,b:5672,c:5672/name`) for broker clusters and database
//! standbys, and diagnosis of connection errors.

use url::{Host, Url};

use crate::database_tls;

/// Splits a multi-host URL into one URL per server.
pub fn split_hosts(url: &str) -> Vec<String> {
    let one = || vec![url.to_owned()];
    let Some((scheme, rest)) = url.split_once("://") else { return one() };
    let (authority, path) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));
    let (user, servers) = authority.split_at(authority.rfind('@').map_or(0, |at| at + 1));
    if !servers.contains(',') {
        return one();
    }
    servers.split(',').map(|server| format!("{scheme}://{user}{}{path}", server.trim())).collect()
}

/// Returns the URL's IPv6 host without brackets, which sockets do not accept. `None` for other hosts.
pub fn ipv6(url: &Url) -> Option<String> {
    if let Host::Ipv6(address) = url.host()? { Some(address.to_string()) } else { None }
}

/// Prepares the URL of one database server for sqlx.
///
/// It adds the TLS parameters of [`database_tls`]. For PostgreSQL it repeats an IPv6 address as `host`, because sqlx would look
/// `[::1]` up as a name.
pub fn for_client(url: &str) -> String {
    let Ok(mut parsed) = Url::parse(url) else { return url.to_owned() };
    let has_host = parsed.query_pairs().any(|(name, _)| name == "host" || name == "hostaddr");
    let host = ipv6(&parsed).filter(|_| parsed.scheme().starts_with("postgres") && !has_host);
    let mut parameters = database_tls::extra_parameters(&parsed);
    parameters.extend(host.map(|host| ("host", host)));
    if parameters.is_empty() {
        return url.to_owned();
    }
    parsed.query_pairs_mut().extend_pairs(parameters);
    parsed.into()
}

/// Returns whether a URL is a bare HTTP(S) origin, without user, path or query.
pub fn is_origin(url: &str) -> bool {
    let is_bare = |parsed: Url| {
        matches!(parsed.scheme(), "http" | "https") && parsed.as_str() == format!("{}/", parsed.origin().ascii_serialization())
    };
    // The parser tolerates spaces and missing slashes, but code that appends a path to the string does not.
    url.contains("://") && !url.contains(char::is_whitespace) && Url::parse(url).is_ok_and(is_bare)
}

/// The hint for a URL that [`has_bare_password`] detects.
pub const ENCODE_PASSWORD: &str = "percent-encode user and password: `#` is `%23`, `/` is `%2F`, `?` is `%3F`, `@` is `%40`";

/// Returns whether an unescaped `#`, `/` or `?` in the URL's password ends the host part early. For example,
/// `postgres://reader:12#cd@db/a` would connect to port 12 of host `reader`. Returns false if the later `@` could belong to a
/// name or a parameter value.
pub fn has_bare_password(url: &str) -> bool {
    let Some((scheme, rest)) = url.split_once("://").filter(|(scheme, _)| !scheme.contains(':') && *scheme != "sqlite") else {
        return false;
    };
    let (authority, tail) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));
    let Some((before, after)) = tail.rsplit_once('@') else { return false };
    let servers = authority.rsplit_once('@').map_or(authority, |(_, servers)| servers);
    let has_no_port = |server: &str| {
        server
            .trim()
            .rsplit_once(':')
            .is_some_and(|(_, port)| !port.is_empty() && !port.ends_with(']') && port.parse::<u16>().is_err())
    };
    if servers.split(',').any(has_no_port) {
        return true;
    }
    // HTTP paths may contain anything.
    if scheme.starts_with("http") && tail.starts_with('/') {
        return false;
    }
    before.contains('#')
        || authority.contains(':')
            && match before.split_once('?') {
                Some((_, query)) => !query.contains('='),
                None => after.split('?').next().is_some_and(|server| server.contains(['/', ':', '.'])),
            }
}

/// Extracts from the text of a connection error why the server's TLS certificate was rejected. Returns `None` if the error has
/// another cause.
pub fn certificate_rejection(error: &str) -> Option<&str> {
    error.split_once("invalid peer certificate: ").map(|(_, reason)| reason)
}

/// Explains a connection error caused by a URL's TLS settings or certificate files, or returns `None` for any other error. The
/// explanation is a fixed text, because the client library's message may quote the URL or a key.
pub fn explain_tls_error(error: &str) -> Option<&'static str> {
    let contains_any = |patterns: &[&str]| patterns.iter().any(|pattern| error.contains(*pattern));
    Some(if contains_any(&["for `ssl_mode`"]) {
        "`sslmode` is none of `disable`, `allow`, `prefer`, `require`, `verify-ca`, `verify-full` \
         (MySQL: `DISABLED`, `PREFERRED`, `REQUIRED`, `VERIFY_CA`, `VERIFY_IDENTITY`)"
    } else if contains_any(&["(os error 2)", "(os error 13)"]) {
        "a certificate, key or socket that it names is missing, or not readable by the hub's user"
    } else if contains_any(&["key and certs must be given together"]) {
        "it names only one of `sslcert` and `sslkey`"
    } else if contains_any(&["no keys found", "no items found", "base64 decode error"]) {
        "its key is encrypted, or a file that it names is not PEM"
    } else if contains_any(&["no root trust anchors"]) {
        "it verifies only the server's CA, and names no file with a CA certificate (`sslrootcert`; MySQL: `ssl-ca`)"
    } else if contains_any(&["KeyMismatch"]) {
        "its key does not match its certificate"
    } else if contains_any(&["UnsupportedCertVersion"]) {
        "the server or client certificate is X.509 version 1 and must be reissued"
    } else if contains_any(&["server does not support TLS"]) {
        "its `sslmode` asks for TLS, which the server does not offer"
    } else if contains_any(&["alert: UnknownCA", "alert: BadCertificate", "alert: Certificate"]) {
        "the server rejects the client certificate: it is missing, has expired, or its CA is unknown to the server"
    } else if contains_any(&["alert: HandshakeFailure", "alert: ProtocolVersion"]) {
        "the server supports none of the hub's TLS versions, ciphers or groups, or requires a client certificate"
    } else {
        return None;
    })
}

/// The hint for an error that [`explain_tls_error`] recognises.
pub const FIX_URL_HINT: &str = "correct the URL or the files that it names (see docs/tls.md)";

/// The message for an error that [`is_unreadable`] recognises.
pub const UNREADABLE: &str = "the server rejected the connection with a message that is not UTF-8";
/// The hint for an error that [`is_unreadable`] recognises.
pub const SERVER_LOG_HINT: &str = "see the server's log for the reason, usually the user, password, database name or a connection limit. With \
     `lc_messages = 'C'` on the server, the hub can report it";

/// Returns whether the PostgreSQL client failed to decode the server's error, which then has no code. Before login, a server
/// sends messages in its locale's encoding, such as GBK. Detected by the client's message text.
pub fn is_unreadable(error: &str) -> bool {
    error.contains("non-UTF-8 string for its error message")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn split_hosts_gives_each_server_the_rest_of_the_url() {
        assert_eq!(
            split_hosts("amqp://u:p,w@a:5672, b:5673,[::1]/v?x=1,2"),
            ["amqp://u:p,w@a:5672/v?x=1,2", "amqp://u:p,w@b:5673/v?x=1,2", "amqp://u:p,w@[::1]/v?x=1,2"]
        );
        assert_eq!(split_hosts("postgres://a,b"), ["postgres://a", "postgres://b"]);
    }

    #[test]
    fn single_host_url_is_unchanged() {
        for url in ["amqp://u:p,w@a:5672/v", "postgres:///db,x", "sqlite:///a,b/hub.db", "a,b", ""] {
            assert_eq!(split_hosts(url), [url]);
        }
    }

    #[test]
    fn only_postgresql_ipv6_urls_get_a_host_parameter() {
        assert_eq!(
            for_client("postgres://u:p%23@[::1]:5/db?sslmode=require"),
            "postgres://u:p%23@[::1]:5/db?sslmode=require&host=%3A%3A1"
        );
        for url in ["postgres://u@a/db", "postgres://[::1]/db?host=/run", "mysql://[::1]/db", "sqlite://../数据/hub.db", ""] {
            assert_eq!(for_client(url), url);
        }
    }

    /// Otherwise the user would be taken for the host, and the start of the password for the port.
    #[test]
    fn detects_an_unescaped_password_that_cuts_the_url() {
        for password in ["12#cd", "12/cd", "12?cd", "ab#cd", "ab/cd", "ab?c=d", "#cd", "/cd", "a@b#c", "a@b/c"] {
            assert!(has_bare_password(&format!("postgres://reader:{password}@127.0.0.1/db")), "{password}");
        }
        assert!(has_bare_password("amqp://u:12/cd@a:5672,b:5672") && has_bare_password("https://u:12#cd@host/list"));
        for url in [
            "postgres://reader:12%23cd@127.0.0.1/db",
            "mysql://reader:hu@sh@db/a",
            "postgres://a:5432,[::1]/db?user=me@example.org&password=a@b/c",
            "postgres://u:p@db:5432/a@b?sslrootcert=/a.pem",
            "postgres:///db?host=/run/a@b",
            "http://host:8080/@a/list?mail=a@example.org",
            "sqlite://c:/a@b/hub.db",
            "odbc:Server=tcp://a:b/c;PWD=d@e.f",
        ] {
            assert!(!has_bare_password(url), "{url}");
        }
    }
}
