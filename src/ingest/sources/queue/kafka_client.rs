//! The Kafka client settings that sources and partner transports share.

use std::{
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use percent_encoding::percent_decode_str;
use rdkafka::{
    ClientConfig, ClientContext,
    config::RDKafkaLogLevel,
    consumer::ConsumerContext,
    error::{KafkaError, RDKafkaErrorCode},
};
use url::Url;

/// Builds the connection settings for the brokers in `urls`, which is not empty. `kafkas://` selects TLS, and a user selects SASL.
pub fn client_config(urls: &[Url], sasl_mechanism: &str, ca_file: Option<&Path>) -> ClientConfig {
    let broker = |url: &Url| format!("{}:{}", url.host_str().unwrap_or_default(), url.port().unwrap_or(9092));
    let (mut config, first) = (ClientConfig::new(), &urls[0]);
    let protocol = match (first.scheme() == "kafkas", !first.username().is_empty()) {
        (true, true) => "sasl_ssl",
        (true, false) => "ssl",
        (false, true) => "sasl_plaintext",
        (false, false) => "plaintext",
    };
    config
        .set("bootstrap.servers", urls.iter().map(broker).collect::<Vec<_>>().join(","))
        .set("client.id", "civilhub")
        .set("security.protocol", protocol)
        .set("allow.auto.create.topics", "false");
    if !first.username().is_empty() {
        config
            .set("sasl.mechanism", sasl_mechanism)
            .set("sasl.username", percent_decode_str(first.username()).decode_utf8_lossy())
            .set("sasl.password", percent_decode_str(first.password().unwrap_or_default()).decode_utf8_lossy());
    }
    if let Some(path) = ca_file {
        config.set("ssl.ca.location", path.to_string_lossy());
    }
    config
}

/// Remembers a rejected login. The client reports it only through this callback, while the call itself just times out.
#[derive(Clone, Default)]
pub struct ErrorWatch(Arc<AtomicBool>);

impl ErrorWatch {
    pub fn is_login_rejected(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

impl ClientContext for ErrorWatch {
    /// Failures reach the log as coded errors, so the client's own messages are dropped.
    fn log(&self, _: RDKafkaLogLevel, _: &str, _: &str) {}

    fn error(&self, error: KafkaError, _: &str) {
        let code = error.rdkafka_error_code();
        if matches!(code, Some(RDKafkaErrorCode::Authentication | RDKafkaErrorCode::SaslAuthenticationFailed)) {
            self.0.store(true, Ordering::Relaxed);
        }
    }
}

impl ConsumerContext for ErrorWatch {}
