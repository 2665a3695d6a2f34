//! Servers that let the hub in, and do not let it do all that it needs.

use std::{sync::Arc, time::Duration};

use bus::{
    Bus, Confirm, Message, Route, Topology,
    metered::MeteredBus,
    rabbit::{RabbitBus, RabbitOptions},
};
use db::{
    Store, health,
    process::{self, Process},
};
use sqlx::AssertSqlSafe;

use super::{check, site::Site};
use crate::{
    store::Pooler,
    support::{broker::Broker, eventually, postgres::Postgres, unique},
};

async fn run(url: &str, sql: String) {
    let pool = sqlx::PgPool::connect(url).await.unwrap();
    sqlx::raw_sql(AssertSqlSafe(sql)).execute(&pool).await.unwrap();
    pool.close().await;
}

/// A new database, a role that may do nothing in it, and a site with that role.
async fn stranger() -> (String, String, Site) {
    let (url, role) = (Postgres::database().await, unique("hub"));
    run(&url, format!("CREATE ROLE {role} LOGIN; REVOKE CREATE ON SCHEMA public FROM PUBLIC")).await;
    let mut site = Site::new().await;
    site.store(&url.replacen("postgres@", &format!("{role}@"), 1));
    (url, role, site)
}

/// Status and message of what is found about the settings of the database.
async fn told(site: &Site) -> String {
    let (_, findings, _) = site.doctor(&["--pre"]).await;
    let found = findings.iter().filter(|finding| finding["code"] == "CH-8210");
    found.map(|finding| format!("{} {}", finding["status"], finding["message"])).collect::<Vec<_>>().join("\n")
}

/// Each of these was said to be well, and no hub could work there.
#[tokio::test(flavor = "multi_thread")]
async fn what_the_user_of_the_database_may_not_do_is_found() {
    let (url, role, site) = stranger().await;
    let fails_with = |text: String, words: &str| assert!(text.starts_with("\"fail\"") && text.contains(words), "{words}: {text}");
    fails_with(told(&site).await, "may make tables");
    Store::open(&url).await.unwrap().migrate().await.unwrap();
    run(&url, format!("GRANT SELECT ON ALL TABLES IN SCHEMA public TO {role}")).await;
    fails_with(told(&site).await, "may not read and change");
    run(&url, format!("GRANT ALL ON ALL TABLES IN SCHEMA public TO {role}; CREATE TABLE of_others (id BIGINT)")).await;
    assert_eq!(told(&site).await, "");
    run(&url, format!("REVOKE UPDATE, DELETE ON ledger FROM {role}")).await;
    assert_eq!(told(&site).await, "", "a ledger that only grows is no fault");
    run(&url, format!("ALTER ROLE {role} SET default_transaction_read_only = on")).await;
    fails_with(told(&site).await, "takes no writes");
}

/// With ten connections a hub routed nothing, and all was said to be well; with none left the network was blamed.
#[tokio::test(flavor = "multi_thread")]
async fn too_few_connections_are_found() {
    let (url, role, mut site) = stranger().await;
    run(&url, format!("GRANT CREATE ON SCHEMA public TO {role}; ALTER ROLE {role} CONNECTION LIMIT 23")).await;
    let text = told(&site).await;
    assert!(text.starts_with("\"warn\"") && text.contains("23 connections"), "{text}");
    // It follows the address, in the same section.
    site.add("connections = 12\n");
    assert_eq!(told(&site).await, "");
    let store = Store::open(&url.replacen("postgres@", &format!("{role}@"), 1)).await.unwrap();
    store.migrate().await.unwrap();
    let mut tx = store.begin().await.unwrap();
    for id in ["a", "b"] {
        process::write_heartbeat(&mut tx, &Process { id: id.to_owned(), role: "router".to_owned(), ..Process::default() })
            .await
            .unwrap();
    }
    // They live however long the doctor takes.
    tx.execute("UPDATE process SET seen_at = seen_at + 600000", &[]).await.unwrap();
    tx.commit().await.unwrap();
    let text = told(&site).await;
    assert!(text.contains("2 processes open up to 24"), "{text}");
    run(&url, format!("ALTER ROLE {role} CONNECTION LIMIT 0")).await;
    let trouble = health::inspect(&url.replacen("postgres@", &format!("{role}@"), 1), Duration::from_secs(30)).await.unwrap_err();
    assert!(trouble.to_string().contains("no connection left"), "{trouble}");
}

/// A server before 16 has no such setting, and a later one takes it only at its start: a function in front of its own tells it.
#[tokio::test(flavor = "multi_thread")]
async fn connections_that_are_reserved_for_others_do_not_count() {
    let (url, role) = (Postgres::database().await, unique("hub"));
    let all_but_five = "CREATE FUNCTION current_setting(text, boolean) RETURNS text LANGUAGE sql AS $$ \
        SELECT CASE $1 WHEN 'reserved_connections' THEN (pg_catalog.current_setting('max_connections')::int \
        - pg_catalog.current_setting('superuser_reserved_connections')::int - 5)::text ELSE pg_catalog.current_setting($1, $2) END $$";
    run(&url, format!("CREATE ROLE {role} LOGIN; ALTER ROLE {role} SET search_path = public, pg_catalog; {all_but_five}")).await;
    let own = url.replacen("postgres@", &format!("{role}@"), 1);
    let rights = health::inspect(&own, Duration::from_secs(30)).await.unwrap().rights.unwrap();
    assert!(rights.too_few_connections(1, 5).is_none() && rights.too_few_connections(1, 6).is_some(), "{rights:?}");
}

/// The question for the limit of connections, or for the settings, failed, and with it every start.
#[tokio::test(flavor = "multi_thread")]
async fn a_server_may_hide_its_roles_databases_and_settings() {
    let (url, role) = (Postgres::database().await, unique("hub"));
    let hide = "REVOKE SELECT ON pg_roles, pg_database, pg_settings FROM PUBLIC";
    run(&url, format!("CREATE ROLE {role} LOGIN; GRANT CREATE ON SCHEMA public TO {role}; {hide}")).await;
    let own = url.replacen("postgres@", &format!("{role}@"), 1);
    Store::open(&own).await.unwrap().migrate().await.unwrap();
    let rights = health::inspect(&own, Duration::from_secs(30)).await.unwrap().rights.unwrap();
    assert!(rights.missing_permission(true).is_none() && rights.too_few_connections(1, 24).is_none(), "{rights:?}");
}

/// The doctor finds a fault of the database with this code and cure.
async fn is_named(site: &Site, code: &str, cure: &str) {
    let (_, findings, text) = site.doctor(&["--pre"]).await;
    let mut failed = findings.iter().filter(|finding| finding["category"] == "database" && finding["status"] == "fail");
    assert!(failed.any(|finding| finding["code"] == code && finding["hint"].as_str().unwrap().contains(cure)), "{cure}: {text}");
}

/// The right to make tables was blamed, and the disk.
#[tokio::test(flavor = "multi_thread")]
async fn a_user_who_may_not_connect_is_told_so() {
    let (url, role, site) = stranger().await;
    run(&url, format!("REVOKE CONNECT ON DATABASE \"{}\" FROM PUBLIC", url.rsplit_once('/').unwrap().1)).await;
    is_named(&site, "CH-8210", "GRANT CONNECT").await;
    let error = Store::open(&url.replacen("postgres@", &format!("{role}@"), 1)).await.err().unwrap();
    assert!(error.fault().to_string().contains("no right to connect"), "{error}");
}

/// All was said to be well, or the network was blamed, or the right to make tables.
#[tokio::test(flavor = "multi_thread")]
async fn a_pooler_that_is_set_wrongly_is_named() {
    let (server, mut site) = (Postgres::database().await, Site::new().await);
    // With one connection to the server, everybody meets the statements of those before.
    let own = "pool_mode = transaction\ndefault_pool_size = 1\nignore_startup_parameters = extra_float_digits";
    let (_by_transaction, url) = Pooler::with(&server, own).await;
    site.store(&url);
    is_named(&site, "CH-8006", "pool_mode = session").await;

    let (_strict, url) = Pooler::with(&server, "pool_mode = session").await;
    site.store(&url);
    is_named(&site, "CH-8006", "ignore_startup_parameters").await;
    assert_eq!(Store::open(&url).await.err().unwrap().fault().code, db::POOLED);
}

/// Only the right to declare was tried, and only a message of six bytes.
#[tokio::test(flavor = "multi_thread")]
async fn a_broker_that_takes_only_small_messages_and_a_user_who_may_not_write_or_read_are_found() {
    let (broker, mut site) = (Broker::private().await, Site::new().await);
    site.broker(broker.url());
    // Where the broker keeps it depends on its version.
    let small = "application:set_env(rabbit, max_message_size, 1000), persistent_term:put(max_message_size, 1000).";
    broker.ctl(&["eval", small]).await;
    let (code, findings, text) = site.doctor(&[]).await;
    assert!(code == Some(0) && findings.iter().any(|finding| finding["code"] == "CH-8222"), "{text}");
    assert!(findings.iter().any(|finding| finding["code"] == "CH-8215"), "one warning hid the other: {text}");
    the_bus_names_the_limits(&broker).await;
    a_full_queue_is_told(&site).await;
    broker.ctl(&["set_vhost_limits", "-p", "/", r#"{"max-queues":3}"#]).await;
    let (code, findings, text) = site.doctor(&["--pre"]).await;
    assert!(code == Some(1) && findings.iter().any(|finding| finding["code"] == "CH-8223"), "{text}");
    for (name, write, read) in
        [("no writing", "^$", ".*"), ("no reading", ".*", "^$"), ("no delivering", "^(?!.*deliver$)", ".*")]
    {
        broker.ctl(&["set_permissions", "-p", "/", "guest", ".*", write, read]).await;
        check(&site, name, "CH-8217", "broker", "set_permissions").await;
    }
}

/// Of a broker that takes 1,000 bytes.
async fn the_bus_names_the_limits(broker: &Broker) {
    let options = RabbitOptions { prefix: "limits.".to_owned(), ..RabbitOptions::new(broker.url()) };
    let bus = MeteredBus::new(RabbitBus::connect(options).await.unwrap(), Arc::default());
    bus.declare(&Topology { partitions: 0, subscriptions: vec!["bank".into()] }).await.unwrap();
    let message =
        |size: usize| Message { route: Route::Deliver("bank".into()), id: size.to_string(), body: vec![0_u8; size].into() };
    assert_eq!(bus.publish(vec![message(1001), message(1)]).await, [Confirm::TooLarge { limit: 1000 }, Confirm::Closed]);
    assert_eq!(bus.publish(vec![message(1000)]).await, [Confirm::Stored]);
    // Memory or disk were blamed.
    broker.ctl(&["set_policy", "short", "^limits", r#"{"max-length":1}"#]).await;
    eventually(Duration::from_secs(30), "the queue is full", async || bus.publish(vec![message(1)]).await == [Confirm::Nacked])
        .await;
    let fault = bus.takes_messages().await.unwrap_err().fault();
    assert!(fault.code == bus::QUEUE_REFUSES && fault.to_string().contains("`deliver.bank`"), "{fault}");
    bus.close().await;
}

/// The broker was called fine while one partner's queue held up all others.
async fn a_full_queue_is_told(site: &Site) {
    let store = Store::open(&format!("sqlite://{}", site.data().join("hub.db").display())).await.unwrap();
    let mut tx = store.begin().await.unwrap();
    for (id, queues) in [("lives", "`deliver.bank`"), ("died", "`deliver.police`")] {
        process::write_heartbeat(&mut tx, &Process { id: id.to_owned(), role: "all".to_owned(), ..Process::default() })
            .await
            .unwrap();
        process::report_rejecting_queues(&mut tx, id, queues).await.unwrap();
    }
    // However long the doctor takes to start.
    tx.execute("UPDATE process SET seen_at = CASE id WHEN 'lives' THEN seen_at + 600000 ELSE 1 END", &[]).await.unwrap();
    tx.commit().await.unwrap();
    let (code, findings, text) = site.doctor(&[]).await;
    assert!(code == Some(1) && findings.iter().any(|finding| finding["code"] == "CH-7007"), "{text}");
    assert!(text.contains("`deliver.bank`") && text.contains("max-length") && !text.contains("deliver.police"), "{text}");
    store.write("DELETE FROM process", &[]).await.unwrap();
    store.close().await;
}
