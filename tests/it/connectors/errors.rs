//! A failure at the partner gives a coded error and loses nothing.

use super::{
    Site,
    receivers::{LOOPBACK, Queue, Receiver, execute, select},
};
use crate::support::{postgres::Postgres, unique};

async fn site_with_table(url: &str) -> Site {
    let mut site = Site::new().await;
    site.files.hub.set("PARTNER_URL", url);
    site.set_partner(&format!("kind = 'sql'\nurl = '${{PARTNER_URL}}'\n{LOOPBACK}"), "");
    site
}

#[tokio::test(flavor = "multi_thread")]
async fn records_wait_until_the_dba_has_created_the_login_and_the_tables() {
    let (admin, user) = (Postgres::database().await, unique("writer"));
    let mut url = url::Url::parse(&admin).unwrap();
    url.set_username(&user).unwrap();
    let site = site_with_table(url.as_str()).await;
    site.submit("1", 10..15, "王小宝", 2);
    site.run_until_logged("CH-6402").await;
    execute(&admin, &format!("CREATE ROLE {user} LOGIN; REVOKE CREATE ON SCHEMA public FROM PUBLIC")).await;
    site.run_until_logged("CH-6403").await;

    let ddl = String::from_utf8(site.files.hub.run(&["partner", "ddl", "county"]).await.stdout).unwrap();
    execute(&admin, &format!("{ddl}; GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA public TO {user}")).await;
    site.files.run_once().await;
    let from = "pg_attribute WHERE attrelid = 'person'::regclass AND attname = 'birth_date'";
    assert_eq!(select(&admin, ["atttypid::regtype", "col_description(attrelid, attnum)"], from).await, [["date", "出生日期"]]);
    assert_eq!(Receiver::Table(admin).persons().await.len(), 5);
}

#[tokio::test(flavor = "multi_thread")]
async fn rejected_row_is_a_dead_letter_and_a_new_field_adds_a_column() {
    let url = Postgres::database().await;
    let site = site_with_table(&url).await;
    site.submit("1", 10..11, "王小宝", 2);
    site.files.run_once().await;
    execute(&url, "ALTER TABLE person ADD CHECK (birth_date <> '1913-06-30')").await;
    site.set_partner(&format!("kind = 'sql'\nurl = '${{PARTNER_URL}}'\n{LOOPBACK}"), "sex = 'plain'");
    site.submit("2", 11..20, "王小宝", 2);
    site.files.run_once().await;

    assert_eq!(select(&url, ["count(*)", "count(sex)"], "person").await, [["9", "8"]]);
    let dead = site.files.hub.json(&["dead", "list", "-o", "json"]).await;
    assert!(
        dead.as_array().unwrap().len() == 1 && dead.to_string().contains("6404") && !dead.to_string().contains("王小宝"),
        "{dead}"
    );
    site.assert_reconciled().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn records_wait_for_the_right_password_and_exchange() {
    let (mut site, queue) = (Site::new().await, Queue::declare().await);
    let transport = |exchange: &str| format!("kind = 'amqp'\nurl = '${{PARTNER_URL}}'\nexchange = '{exchange}'\n{LOOPBACK}");
    let mut wrong = url::Url::parse(&queue.url).unwrap();
    wrong.set_username("nobody").unwrap();
    wrong.set_password(Some("wrong")).unwrap();
    site.files.hub.set("PARTNER_URL", wrong.as_str());
    site.set_partner(&transport("missing"), "");
    site.submit("1", 10..15, "王小宝", 2);
    site.run_until_logged("CH-6402").await;
    site.files.hub.set("PARTNER_URL", &queue.url);
    site.run_until_logged("CH-6403").await;
    site.set_partner(&transport(&queue.name), "");
    site.files.run_once().await;
    assert_eq!(queue.drain().await.len(), 5);
}

#[tokio::test(flavor = "multi_thread")]
async fn server_outside_the_allowed_networks_gets_nothing() {
    let url = Postgres::database().await;
    let site = site_with_table(&url).await;
    site.set_partner("kind = 'sql'\nurl = '${PARTNER_URL}'\nallow = ['127.0.9.0/24']", "");
    site.submit("1", 10..15, "王小宝", 2);
    site.run_until_logged(&dispatcher::egress::Error::AddressRefused.fault().code.to_string()).await;
    assert_eq!(select(&url, ["count(*)"], "pg_tables WHERE schemaname = 'public'").await, [["0"]]);
}

#[tokio::test(flavor = "multi_thread")]
async fn odbc_server_must_be_in_the_allowed_networks() {
    let site = site_with_table("odbc:Driver={PostgreSQL Unicode};Server=127.0.0.1;Port=1").await;
    site.set_partner("kind = 'sql'\nurl = '${PARTNER_URL}'\ndialect = 'postgres'\nallow = ['127.0.9.0/24']", "");
    site.submit("1", 10..11, "王小宝", 2);
    site.run_until_logged(&dispatcher::egress::Error::AddressRefused.fault().code.to_string()).await;
}
