//! A partner's `dataschema` does not change with the settings or with an upgrade, and there is one envelope only.

use super::*;

const STANDARD: &str = "envelope = \"standard\"";
const NEW_URL: &str = "url = \"https://hub.example\"\nhosts = [\"127.0.0.1\"]";

async fn dataschema(site: &Site, client: &Client, index: usize) -> String {
    text(&client.events(&site.origin, index + 1).await[index], "dataschema").to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn only_an_operator_moves_a_partner_to_a_new_url() {
    let files = ["early", "late"].map(|slug| partner_file(slug, STANDARD, MAILBOX, AMOUNT));
    let mut site = Site::new(&[("early", &files[0]), ("late", &files[1])]);
    site.start().await;
    let store = site.store().await;
    let (early, late) = (Client::register(&store, "early").await, Client::register(&store, "late").await);
    late.events(&site.origin, 0).await;
    site.submit("a", &[payment("P1", "480.00")]);
    let first = dataschema(&site, &early, 0).await;

    site.configure(NEW_URL);
    site.start().await;
    site.submit("b", &[payment("P1", "500.00")]);
    assert_eq!(dataschema(&site, &early, 1).await, first);
    assert!(dataschema(&site, &late, 1).await.starts_with("https://hub.example/v1/schemas/"), "it had received nothing");

    site.run(&["partner", "dataschema", "early", "--move"]);
    assert_eq!(dataschema(&site, &early, 1).await, first.replace("http://127.0.0.1:0", "https://hub.example"));
    site.run(&["partner", "dataschema", "early", "--set", first.trim_end_matches("/assistance-payment/v1")]);
    assert_eq!(dataschema(&site, &early, 1).await, first);
}

/// A stopped hub whose database is as version 0.2 left it, with two partners that have received an event.
async fn before_the_upgrade() -> (Site, [Client; 2]) {
    let files = [partner_file("standard", STANDARD, MAILBOX, AMOUNT), partner_file("short", "", MAILBOX, AMOUNT)];
    let mut site = Site::new(&[("standard", &files[0]), ("short", &files[1])]);
    site.start().await;
    let store = site.store().await;
    let clients = [Client::register(&store, "standard").await, Client::register(&store, "short").await];
    site.submit("a", &[payment("P1", "480.00")]);
    for client in &clients {
        client.events(&site.origin, 1).await;
    }
    site.stop();
    for sql in [
        "DROP TABLE IF EXISTS dataschema_prefix",
        "DROP TABLE IF EXISTS stored_ids_until",
        "DELETE FROM _sqlx_migrations WHERE version = 1300",
    ] {
        store.write(sql, &[]).await.unwrap();
    }
    store.close().await;
    (site, clients)
}

#[tokio::test(flavor = "multi_thread")]
async fn existing_partners_keep_their_dataschema_through_the_upgrade() {
    let (mut site, [standard, short]) = before_the_upgrade().await;
    // The operator edits the partner files first, and the settings after the migration.
    site.write("partners/standard.toml", &partner_file("standard", "", MAILBOX, AMOUNT));
    site.write("partners/short.toml", &partner_file("short", STANDARD, MAILBOX, AMOUNT));
    site.run(&["migrate"]);
    site.configure(NEW_URL);
    site.start().await;
    site.submit("b", &[payment("P1", "500.00")]);
    assert_eq!(dataschema(&site, &standard, 1).await, "http://127.0.0.1:0/v1/schemas/assistance-payment/v1");
    assert_eq!(dataschema(&site, &short, 1).await, "assistance-payment/v1");

    let event = standard.events(&site.origin, 2).await.remove(1);
    assert_valid(&site.origin, &event).await;
    let (_, shared) = fetch_schema(&site.origin, text(&event, "dataschema")).await;
    assert_eq!(shared["$defs"]["dataset"]["required"][0], "payment_no");
    assert!(shared["$defs"]["record"]["properties"]["account_no"].is_object(), "it does not show what an agreement withholds");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_operator_who_changes_the_url_with_the_upgrade_names_the_former_one() {
    let (mut site, [standard, _]) = before_the_upgrade().await;
    site.configure(NEW_URL);
    let migrated = site.command(&["serve", "--once"]).env("CIVILHUB_FORMER_URL", "http://0.0.0.0:8080").output().unwrap();
    assert!(migrated.status.success(), "{migrated:?}");
    site.start().await;
    assert_eq!(dataschema(&site, &standard, 0).await, "http://0.0.0.0:8080/v1/schemas/assistance-payment/v1");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_that_asks_for_another_envelope_or_no_charset_is_rejected_and_loses_nothing() {
    let mut site = Site::new(&[("finance", &partner_file("finance", STANDARD, "kind = \"mailbox\"\ncharset = true", AMOUNT))]);
    site.run(&["partner", "list"]);
    let outdated = partner_file("finance", "envelope = \"short\"", "kind = \"mailbox\"\ncharset = false", AMOUNT);
    site.write("partners/finance.toml", &outdated);
    let listed = CommandOutput::from(site.command(&["partner", "list"]).output().unwrap());
    assert_eq!((listed.code, listed.stderr.matches("CH-6625").count()), (Some(1), 2), "{}", listed.stderr);

    // Version 0.2 kept that file as the last good one.
    site.write("data/.partners/finance.toml", &outdated);
    site.start().await;
    let client = Client::register(&site.store().await, "finance").await;
    site.submit("a", &[payment("P1", "480.00")]);
    assert_eq!(client.events(&site.origin, 1).await[0]["sequence"], "00000001499648400000");
}
