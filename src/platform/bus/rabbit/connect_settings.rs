//! Parses the broker URL into cluster nodes and TLS settings. Certificates are named as in RabbitMQ's own clients:
//! `amqps://…?cacertfile=…&certfile=…&keyfile=…`.

use std::{borrow::Cow, sync::Arc, time::Duration};

use lapin::{
    tcp::{OwnedIdentity, OwnedTLSConfig},
    uri::AMQPUri,
};
use url::Url;

use super::nodes::NodeChoice;
use crate::Error;
use urls::multi_host;

/// The settings for connecting to the broker.
#[derive(Clone)]
pub(super) struct ConnectSettings {
    /// The nodes of the broker, at least one.
    pub(super) nodes: Vec<AMQPUri>,
    /// Shared by all clones of these settings, so that the connections of a bus move together.
    pub(super) choice: Arc<NodeChoice>,
    pub(super) tls: OwnedTLSConfig,
    pub(super) name: String,
    pub(super) connect_limit: Duration,
    /// Timeout for a request that the broker answers immediately.
    pub(super) call_limit: Duration,
}

/// An error in the broker URL. The parser's own message is not used, because it may quote the password.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum BrokerUrlError {
    #[error("the URL is not of the form `amqp://user:password@host:port/vhost`")]
    Url,
    #[error("the URL is invalid: {}", multi_host::ENCODE_PASSWORD)]
    Password,
    #[error("the file that `{0}` names cannot be read")]
    File(&'static str),
}

impl From<BrokerUrlError> for Error {
    fn from(error: BrokerUrlError) -> Self {
        Self::Refused(error.to_string())
    }
}

impl ConnectSettings {
    pub(super) fn new(url: &str, name: String, connect_limit: Duration, call_limit: Duration) -> Result<Self, BrokerUrlError> {
        if multi_host::has_bare_password(url) {
            return Err(BrokerUrlError::Password);
        }
        let urls = multi_host::split_hosts(url);
        let nodes = urls.iter().map(|url| node(url)).collect::<Option<_>>().ok_or(BrokerUrlError::Url)?;
        let tls = certificates(urls.first().ok_or(BrokerUrlError::Url)?)?;
        Ok(Self { nodes, choice: Arc::default(), tls, name, connect_limit, call_limit })
    }
}

/// Returns the vhost of a broker URL as it is sent to the broker, or `None` if the URL is invalid.
pub fn vhost(url: &str) -> Option<String> {
    Some(node(multi_host::split_hosts(url).first()?)?.vhost)
}

/// Opens a connection to another organisation's broker, at the first node of `url` that accepts it.
///
/// # Errors
/// [`Error::Refused`] if the URL is invalid or the broker rejects the login, and otherwise [`Error::Unreachable`].
pub async fn connect_to(url: &str, name: &str, limit: Duration) -> Result<lapin::Connection, Error> {
    let settings = ConnectSettings::new(url, name.to_owned(), limit, limit)?;
    let mut result = Err(BrokerUrlError::Url.into());
    for uri in &settings.nodes {
        result = super::live::open_connection(&settings, uri, limit).await;
        if result.is_ok() {
            break;
        }
    }
    result
}

/// Parses the URL of one node. An IPv6 host is set explicitly, because the library ignores it and would log in at
/// `localhost`.
fn node(url: &str) -> Option<AMQPUri> {
    let mut node: AMQPUri = url.parse().ok()?;
    if let Some(server) = multi_host::ipv6(&Url::parse(url).ok()?) {
        node.authority.host = server;
    }
    // By the standard, a trailing slash means the empty vhost. Users who write it mean the default vhost.
    if node.vhost.is_empty() {
        node.vhost.push('/');
    }
    Some(node)
}

/// Loads the TLS configuration that the URL names: CAs to trust in addition to the public ones, and the client certificate.
fn certificates(url: &str) -> Result<OwnedTLSConfig, BrokerUrlError> {
    let url = Url::parse(url).map_err(|_| BrokerUrlError::Url)?;
    let file = |key: &'static str| {
        let path: Option<Cow<'_, str>> = url.query_pairs().find(|(name, _)| name == key).map(|(_, path)| path);
        path.map(|path| files::text_file::bytes(&*path).map_err(|_| BrokerUrlError::File(key))).transpose()
    };
    let ca_bundle = file("cacertfile")?.map(|pem| String::from_utf8(pem).map_err(|_| BrokerUrlError::File("cacertfile")));
    let identity = match (file("certfile")?, file("keyfile")?) {
        (Some(pem), Some(key)) => Some(OwnedIdentity::PKCS8 { pem, key }),
        (None, None) => None,
        (None, Some(_)) => return Err(BrokerUrlError::File("certfile")),
        (Some(_), None) => return Err(BrokerUrlError::File("keyfile")),
    };
    Ok(OwnedTLSConfig { identity, cert_chain: ca_bundle.transpose()? })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_certificate_files_or_names_the_unreadable_one() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("a b.pem");
        std::fs::write(&file, "text").unwrap();
        let file = file.display().to_string().replace(' ', "%20");
        let tls_of = |query: &str| {
            let url = format!("amqps://hub:secret@a:5671,b:5671/v{query}");
            ConnectSettings::new(&url, String::new(), Duration::ZERO, Duration::ZERO).map(|tls_of| tls_of.tls)
        };
        assert_eq!(tls_of(""), Ok(OwnedTLSConfig::default()));
        assert_eq!(tls_of(&format!("?heartbeat=5&cacertfile={file}")).unwrap().cert_chain.as_deref(), Some("text"));
        assert!(tls_of(&format!("?certfile={file}&keyfile={file}")).unwrap().identity.is_some());
        assert_eq!(tls_of(&format!("?certfile={file}")), Err(BrokerUrlError::File("keyfile")));
        assert_eq!(tls_of("?cacertfile=/no/such/file"), Err(BrokerUrlError::File("cacertfile")));
    }

    /// Otherwise the URL would be parsed as port 12 of the host `hub`.
    #[test]
    fn rejects_an_unencoded_password() {
        let settings = ConnectSettings::new("amqp://hub:12#cd@127.0.0.1/v", String::new(), Duration::ZERO, Duration::ZERO);
        assert!(settings.err().unwrap().to_string().contains("%23"));
    }

    /// The library alone would connect to `localhost`.
    #[test]
    fn a_node_may_have_an_ipv6_address() {
        let url = "amqp://hub:secret@[2001:db8::1]:5673,192.0.2.1,b/v";
        let nodes = ConnectSettings::new(url, String::new(), Duration::ZERO, Duration::ZERO).unwrap().nodes;
        let servers: Vec<_> = nodes.iter().map(|node| (node.authority.host.as_str(), node.authority.port)).collect();
        assert_eq!(servers, [("2001:db8::1", 5673), ("192.0.2.1", 5672), ("b", 5672)]);
    }

    /// The broker has no vhost with an empty name.
    #[test]
    fn trailing_slash_means_the_default_vhost() {
        for (end, name) in [("", "/"), ("/", "/"), ("/?heartbeat=5", "/"), ("/%2f", "/"), ("/v", "v")] {
            assert_eq!(vhost(&format!("amqp://hub:secret@a:5672,b:5672{end}")).as_deref(), Some(name), "{end}");
        }
    }
}
