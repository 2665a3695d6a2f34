//! TLS to a broker whose certificate comes from a private CA.

use std::time::Duration;

use bus::rabbit::{
    RabbitBus,
    health::{self, BrokerProblem},
};

use super::{faults::Traffic, options};
use crate::support::{broker::Broker, certificates::issue};

#[tokio::test(flavor = "multi_thread")]
async fn trusts_the_ca_named_in_the_url() {
    let dir = tempfile::tempdir().unwrap();
    for name in ["broker", "hub"] {
        issue(dir.path(), name, 2);
    }
    let file = |name: &str| dir.path().join(name);
    let (_broker, url) = Broker::secure(&file("hub-ca.pem"), &file("broker.pem"), &file("broker.key")).await;
    let check = async |url: &str| health::check_broker(url, "", &[], Duration::from_secs(10)).await;

    let unknown = check(&url).await;
    std::assert_matches!(&unknown, Err(BrokerProblem::Certificate(why)) if why.contains("UnknownIssuer"));
    assert_eq!(check(&format!("{url}?cacertfile=/no/such.pem")).await, Err(BrokerProblem::File("cacertfile")));
    let trusted = format!("{url}?cacertfile={}", file("broker-ca.pem").display());
    assert!(check(&trusted).await.is_err(), "the broker wants to see a certificate");
    let whole = format!("{trusted}&certfile={}&keyfile={}", file("hub.pem").display(), file("hub.key").display());
    assert_eq!(check(&whole).await, Ok(health::BrokerWarnings::default()));
    let traffic = Traffic::start(RabbitBus::connect(options(&whole)).await.unwrap()).await;
    traffic.flows().await;
    traffic.finish().await;
}
