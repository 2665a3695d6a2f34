//! A program that publishes records itself can speak only for its own system.

use lapin::{BasicProperties, Connection, ConnectionProperties};
use serde_json::json;

use super::{LIMIT, Site};
use crate::support::{broker::Broker, events::source_event, eventually, hub::total, unique};

/// Publishes one record for each of `claims`, which are a system and whether the message names its user. Returns the systems
/// whose records were accepted.
async fn accepted(bindings: &str, claims: &[(&str, bool)]) -> Vec<String> {
    let (mut site, url, prefix) = (Site::new().await, Broker::shared().await, format!("{}.", unique("direct")));
    let user = url::Url::parse(&url).unwrap().username().to_owned();
    site.set_partner("kind = 'mailbox'", "");
    for (name, value) in [
        ("KIND", "rabbitmq"),
        ("URL", &url),
        ("PREFIX", &prefix),
        ("PARTITIONS", "1"),
        ("PUBLISHERS", &bindings.replace("USER", &user)),
    ] {
        site.files.hub.set(&format!("CIVILHUB__BUS__{name}"), value);
    }
    site.files.run_once().await;
    let connection = Connection::connect(&url, ConnectionProperties::default()).await.unwrap();
    let channel = connection.create_channel().await.unwrap();
    for (number, (system, is_named)) in claims.iter().enumerate() {
        let record = json!({ "person_ref": format!("card:{number}"), "name": "王一", "birth_date": "1950-01-01", "sex": "1", "id_type": "99" });
        let body = source_event(system, "person", (&format!("k{number}"), 1), "2017-07-03T09:00:00+08:00", record).to_bytes();
        let properties =
            if *is_named { BasicProperties::default().with_user_id(user.as_str().into()) } else { BasicProperties::default() };
        channel
            .basic_publish(format!("{prefix}records").into(), "x".into(), Default::default(), &body, properties)
            .await
            .unwrap();
    }
    let (hub, _child) = (&site.files.hub, site.files.hub.start(&["serve"]));
    eventually(LIMIT, "all messages are counted", async || total(&hub.books().await, "received") == claims.len() as i64).await;
    let books = hub.books().await;
    let systems: Vec<String> = books.keys().filter(|system| *system != "unknown").cloned().collect();
    assert_eq!(books["unknown"]["rejected"], (claims.len() - systems.len()) as i64, "{books:?}");
    assert!(hub.log_lines("CH-7010") > 0);
    systems
}

#[tokio::test(flavor = "multi_thread")]
async fn by_default_a_system_with_an_adapter_cannot_be_claimed() {
    assert_eq!(accepted("", &[("vendor", false), ("register", true), ("settlement", false)]).await, ["vendor"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn bound_user_can_claim_only_its_system_and_must_name_itself() {
    assert_eq!(
        accepted("USER:register,other:vendor", &[("register", true), ("register", false), ("vendor", true)]).await,
        ["register"]
    );
}
