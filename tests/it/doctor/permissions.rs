//! Servers that accept the hub's login but deny permissions or resources that it needs.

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

/// Creates a database, a role without privileges in it, and a site that uses that role.
async fn unprivileged_site() -> (String, String, Site) {
    let (url, role) = (Postgres::database().await, unique("hub"));
    run(&url, format!("CREATE ROLE {role} LOGIN; REVOKE CREATE ON SCHEMA public FROM PUBLIC")).await;
    let mut site = Site::new().await;
    site.store(&url.replacen("postgres@", &format!("{role}@"), 1));
    (url, role, site)
}

/// The status and message of each finding about database settings.
async fn database_findings(site: &Site) -> String {
    let (_, findings, _) = site.doctor(&["--pre"]).await;
    let found = findings.iter().filter(|finding| finding["code"] == "CH-8210");
    found.map(|finding| format!("{} {}", finding["status"], finding["message"])).collect::<Vec<_>>().join("\n")
}

#[tokio::test(flavor = "multi_thread")]
async fn reports_missing_database_privileges() {
    let (url, role, site) = unprivileged_site().await;
    let fails_with = |text: String, words: &str| assert!(text.starts_with("\"fail\"") && text.contains(words), "{words}: {text}");
    fails_with(database_findings(&site).await, "may create tables");
    Store::open(&url).await.unwrap().migrate().await.unwrap();
    run(&url, format!("GRANT SELECT ON ALL TABLES IN SCHEMA public TO {role}")).await;
    fails_with(database_findings(&site).await, "no permission to read and modify");
    run(&url, format!("GRANT ALL ON ALL TABLES IN SCHEMA public TO {role}; CREATE TABLE of_others (id BIGINT)")).await;
    assert_eq!(database_findings(&site).await, "");
    run(&url, format!("REVOKE UPDATE, DELETE ON ledger FROM {role}")).await;
    assert_eq!(database_findings(&site).await, "", "an append-only ledger table is allowed");
    run(&url, format!("ALTER ROLE {role} SET default_transaction_read_only = on")).await;
    fails_with(database_findings(&site).await, "does not accept writes");
}

/// A connection limit that is too low stalls routing. An exhausted limit must not be reported as a network error.
#[tokio::test(flavor = "multi_thread")]
async fn too_few_connections_are_found() {
    let (url, role, mut site) = unprivileged_site().await;
    run(&url, format!("GRANT CREATE ON SCHEMA public TO {role}; ALTER ROLE {role} CONNECTION LIMIT 23")).await;
    let text = database_findings(&site).await;
    assert!(text.starts_with("\"warn\"") && text.contains("23 connections"), "{text}");
    // This line lands after the URL, in the same section.
    site.add("connections = 12\n");
    assert_eq!(database_findings(&site).await, "");
    let store = Store::open(&url.replacen("postgres@", &format!("{role}@"), 1)).await.unwrap();
    store.migrate().await.unwrap();
    let mut tx = store.begin().await.unwrap();
    for id in ["a", "b"] {
        process::write_heartbeat(&mut tx, &Process { id: id.to_owned(), role: "router".to_owned(), ..Process::default() })
            .await
            .unwrap();
    }
    // Keep the heartbeats valid however long the doctor takes.
    tx.execute("UPDATE process SET seen_at = seen_at + 600000", &[]).await.unwrap();
    tx.commit().await.unwrap();
    let text = database_findings(&site).await;
    assert!(text.contains("2 processes open up to 24"), "{text}");
    run(&url, format!("ALTER ROLE {role} CONNECTION LIMIT 0")).await;
    let trouble = health::inspect(&url.replacen("postgres@", &format!("{role}@"), 1), Duration::from_secs(30)).await.unwrap_err();
    assert!(trouble.to_string().contains("reached the connection limit"), "{trouble}");
}

/// PostgreSQL has this setting only from version 16, and only at startup. Fake it by shadowing `current_setting`.
#[tokio::test(flavor = "multi_thread")]
async fn connections_that_are_reserved_for_others_do_not_count() {
    let (url, role) = (Postgres::database().await, unique("hub"));
    let all_but_five = "CREATE FUNCTION current_setting(text, boolean) RETURNS text LANGUAGE sql AS $$ \
        SELECT CASE $1 WHEN 'reserved_connections' THEN (pg_catalog.current_setting('max_connections')::int \
        - pg_catalog.current_setting('superuser_reserved_connections')::int - 5)::text ELSE pg_catalog.current_setting($1, $2) END $$";
    run(&url, format!("CREATE ROLE {role} LOGIN; ALTER ROLE {role} SET search_path = public, pg_catalog; {all_but_five}")).await;
    let role_url = url.replacen("postgres@", &format!("{role}@"), 1);
    let rights = health::inspect(&role_url, Duration::from_secs(30)).await.unwrap().privileges.unwrap();
    assert!(rights.too_few_connections(1, 5).is_none() && rights.too_few_connections(1, 6).is_some(), "{rights:?}");
}

/// The hub must start even if it may not query connection limits or settings.
#[tokio::test(flavor = "multi_thread")]
async fn starts_without_access_to_the_system_catalogs() {
    let (url, role) = (Postgres::database().await, unique("hub"));
    let hide = "REVOKE SELECT ON pg_roles, pg_database, pg_settings FROM PUBLIC";
    run(&url, format!("CREATE ROLE {role} LOGIN; GRANT CREATE ON SCHEMA public TO {role}; {hide}")).await;
    let role_url = url.replacen("postgres@", &format!("{role}@"), 1);
    Store::open(&role_url).await.unwrap().migrate().await.unwrap();
    let rights = health::inspect(&role_url, Duration::from_secs(30)).await.unwrap().privileges.unwrap();
    assert!(rights.missing_permission(true).is_none() && rights.too_few_connections(1, 24).is_none(), "{rights:?}");
}

/// Asserts that the doctor reports a database failure with this code and hint.
async fn assert_database_failure(site: &Site, code: &str, hint: &str) {
    let (_, findings, text) = site.doctor(&["--pre"]).await;
    let mut failed = findings.iter().filter(|finding| finding["category"] == "database" && finding["status"] == "fail");
    assert!(failed.any(|finding| finding["code"] == code && finding["hint"].as_str().unwrap().contains(hint)), "{hint}: {text}");
}

#[tokio::test(flavor = "multi_thread")]
async fn reports_a_missing_connect_privilege() {
    let (url, role, site) = unprivileged_site().await;
    run(&url, format!("REVOKE CONNECT ON DATABASE \"{}\" FROM PUBLIC", url.rsplit_once('/').unwrap().1)).await;
    assert_database_failure(&site, "CH-8210", "GRANT CONNECT").await;
    let error = Store::open(&url.replacen("postgres@", &format!("{role}@"), 1)).await.err().unwrap();
    assert!(error.fault().to_string().contains("no permission to connect"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn reports_a_misconfigured_connection_pooler() {
    let (server, mut site) = (Postgres::database().await, Site::new().await);
    // With one server connection, each client sees the prepared statements of the previous ones.
    let settings = "pool_mode = transaction\ndefault_pool_size = 1\nignore_startup_parameters = extra_float_digits";
    let (_by_transaction, url) = Pooler::with(&server, settings).await;
    site.store(&url);
    assert_database_failure(&site, "CH-8006", "pool_mode = session").await;

    let (_strict, url) = Pooler::with(&server, "pool_mode = session").await;
    site.store(&url);
    assert_database_failure(&site, "CH-8006", "ignore_startup_parameters").await;
    assert_eq!(Store::open(&url).await.err().unwrap().fault().code, db::POOLED);
}

#[tokio::test(flavor = "multi_thread")]
async fn reports_broker_limits_and_missing_permissions() {
    let (broker, mut site) = (Broker::private().await, Site::new().await);
    site.broker(broker.url());
    // Where the broker stores this limit depends on its version.
    let small = "application:set_env(rabbit, max_message_size, 1000), persistent_term:put(max_message_size, 1000).";
    broker.ctl(&["eval", small]).await;
    let (code, findings, text) = site.doctor(&[]).await;
    assert!(code == Some(0) && findings.iter().any(|finding| finding["code"] == "CH-8222"), "{text}");
    assert!(findings.iter().any(|finding| finding["code"] == "CH-8215"), "one warning hid the other: {text}");
    bus_errors_name_the_broker_limits(&broker).await;
    doctor_reports_a_full_queue(&site).await;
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

/// Expects a broker with a message size limit of 1,000 bytes.
async fn bus_errors_name_the_broker_limits(broker: &Broker) {
    let options = RabbitOptions { prefix: "limits.".to_owned(), ..RabbitOptions::new(broker.url()) };
    let bus = MeteredBus::new(RabbitBus::connect(options).await.unwrap(), Arc::default());
    bus.declare(&Topology { partitions: 0, subscriptions: vec!["bank".into()] }).await.unwrap();
    let message =
        |size: usize| Message { route: Route::Deliver("bank".into()), id: size.to_string(), body: vec![0_u8; size].into() };
    assert_eq!(bus.publish(vec![message(1001), message(1)]).await, [Confirm::TooLarge { limit: 1000 }, Confirm::Closed]);
    assert_eq!(bus.publish(vec![message(1000)]).await, [Confirm::Stored]);
    // A full queue must not be reported as a memory or disk alarm.
    broker.ctl(&["set_policy", "short", "^limits", r#"{"max-length":1}"#]).await;
    eventually(Duration::from_secs(30), "the queue is full", async || bus.publish(vec![message(1)]).await == [Confirm::Nacked])
        .await;
    let fault = bus.takes_messages().await.unwrap_err().fault();
    assert!(fault.code == bus::QUEUE_REFUSES && fault.to_string().contains("`deliver.bank`"), "{fault}");
    bus.close().await;
}

/// One partner's full queue can stall all others, so the doctor must report it.
async fn doctor_reports_a_full_queue(site: &Site) {
    let store = Store::open(&format!("sqlite://{}", site.data().join("hub.db").display())).await.unwrap();
    let mut tx = store.begin().await.unwrap();
    for (id, queues) in [("lives", "`deliver.bank`"), ("died", "`deliver.police`")] {
        process::write_heartbeat(&mut tx, &Process { id: id.to_owned(), role: "all".to_owned(), ..Process::default() })
            .await
            .unwrap();
        process::report_rejecting_queues(&mut tx, id, queues).await.unwrap();
    }
    // Keep the live heartbeat valid however long the doctor takes to start.
    tx.execute("UPDATE process SET seen_at = CASE id WHEN 'lives' THEN seen_at + 600000 ELSE 1 END", &[]).await.unwrap();
    tx.commit().await.unwrap();
    let (code, findings, text) = site.doctor(&[]).await;
    assert!(code == Some(1) && findings.iter().any(|finding| finding["code"] == "CH-7007"), "{text}");
    assert!(text.contains("`deliver.bank`") && text.contains("max-length") && !text.contains("deliver.police"), "{text}");
    store.write("DELETE FROM process", &[]).await.unwrap();
    store.close().await;
}
