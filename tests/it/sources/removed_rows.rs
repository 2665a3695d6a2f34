//! The records of a row that is removed from its table are deleted, unless the adapter opts out.

use super::{
    site::{Site, deletions, sample_table},
    *,
};
use crate::support::hub::total;

/// Requests the scan for removed rows that the hub otherwise runs every night.
async fn scan_for_deletions(site: &Site, system: &str) {
    let done = site.run(&["adapter", "reread", system, "--deletions"]).await;
    assert_eq!(done.code, Some(0), "{system}: {}", done.stderr);
}

#[tokio::test(flavor = "multi_thread")]
async fn shipped_adapters_delete_the_records_of_removed_rows() {
    let tables = [
        ("disability-subsidy", "subsidy"),
        ("marriage", "HYDJ"),
        ("relief-donation", "jz_donation"),
        ("rural-dibao", "T_FFJL"),
        ("social-org", "ORG_BASE"),
    ];
    let deleted = ["assistance-payment", "donation", "marriage-registration", "social-organization", "welfare-entitlement"];
    let datasets = [&deleted[..], &["person", "household", "assistance-case"]].concat();
    let mut site = Site::new(&tables.map(|(system, _)| system), &datasets);
    let url = site.legacy_url();
    let database = Store::open(&url).await.unwrap();
    sample_table(&database, "rural-dibao", "T_HJXX").await;
    for (system, table) in tables {
        sample_table(&database, system, table).await;
        site.hub.set(&format!("{}_URL", system.to_uppercase().replace('-', "_")), &url);
    }
    assert_eq!(deletions(&site.deliver().await), Vec::<&str>::new());
    for (system, table) in tables {
        assert_eq!(database.write(&format!("DELETE FROM {table} WHERE rowid = 1"), &[]).await.unwrap(), 1);
        scan_for_deletions(&site, system).await;
    }
    assert_eq!(deletions(&site.deliver().await), deleted.map(|dataset| format!("{dataset}.delete")));
    assert_eq!(total(&site.hub.books().await, "gap"), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn removed_rows_are_deleted_by_default_unless_archived() {
    let site = Site::new(&[], &[]);
    let database = Store::open(&site.legacy_url()).await.unwrap();
    let run = async |sql: &str| database.write(sql, &[]).await.unwrap();
    run("CREATE TABLE live AS SELECT column1 AS id FROM (VALUES (1), (2), (3), (4), (5))").await;
    run("CREATE TABLE archive AS SELECT 9 AS id").await;
    run("CREATE TABLE outbox AS SELECT column1 AS id FROM (VALUES (11), (12), (13))").await;
    let object = |table: &str| format!("table = '{table}'\nkey = ['id']\nwatermark = 'id'\nwatermark_format = 'integer'");
    let objects = [object("live"), object("archive"), object("outbox") + "\nload = 'delta'"];
    let source = format!("kind = 'sql'\nurl = '{}'", site.legacy_url());
    site.probe(&source, &objects.each_ref().map(String::as_str), r#"value = "a""#);
    assert_eq!(site.deliver().await.len(), 9);

    run("DELETE FROM live WHERE id IN (1, 2)").await;
    run("INSERT INTO archive VALUES (2)").await;
    run("DELETE FROM outbox WHERE id = 11").await;
    scan_for_deletions(&site, "probe").await;
    let delivered = site.deliver().await;
    let deleted = delivered.iter().filter(|event| event.kind == "probe.delete");
    assert_eq!(deleted.map(|event| event.subject.as_str()).collect::<Vec<_>>(), ["1"]);
}
