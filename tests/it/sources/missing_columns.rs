//! A column that the mapping program reads and the source lacks stops the object, whether or not the adapter lists `columns`.

use simulate::write::{dbf, xlsx};
use time::macros::date;

use super::{
    site::{Site, deletions, sample_table, values},
    *,
};
use crate::support::{eventually, program::CommandOutput};

fn assert_rejected(done: &CommandOutput, code: &str, column: &str) {
    assert_eq!((done.code, done.stdout.as_str()), (Some(1), ""), "{}", done.stderr);
    assert!(done.stderr.contains(code) && done.stderr.contains(&format!("no column `{column}`")), "{}", done.stderr);
}

async fn dibao() -> (Site, Store) {
    let site = Site::new(&["urban-dibao"], &["person", "household", "assistance-case", "assistance-payment"]);
    let database = Store::open(&site.legacy_url()).await.unwrap();
    for table in ["DB_FAMILY", "DB_MEMBER", "DB_PAY"] {
        sample_table(&database, "urban-dibao", table).await;
    }
    (site, database)
}

/// Otherwise a deleted family would be delivered as an upsert.
#[tokio::test(flavor = "multi_thread")]
async fn renamed_delete_flag_stops_the_table_until_the_mapping_is_fixed() {
    let (site, database) = dibao().await;
    assert_eq!(deletions(&site.deliver().await), Vec::<&str>::new());
    for change in [
        "ALTER TABLE DB_FAMILY RENAME COLUMN IS_DEL TO DEL_FLAG",
        "UPDATE DB_FAMILY SET DEL_FLAG = '1', MOD_TIME = '20170801090000' WHERE FAMILY_ID = 'F0000001'",
    ] {
        database.write(change, &[]).await.unwrap();
    }
    assert_rejected(&site.run(&["adapter", "run", "urban-dibao", "--live", "--object", "DB_FAMILY"]).await, "CH-2071", "IS_DEL");
    let mut running = site.hub.start(&["serve"]);
    eventually(Duration::from_secs(60), "the table is stopped", async || site.hub.log_lines("no column `IS_DEL`") > 0).await;
    running.kill().await.unwrap();

    let program = site.dir.path().join("adapters/urban-dibao/db_family.vrl");
    fs::write(&program, fs::read_to_string(&program).unwrap().replace(".IS_DEL", ".DEL_FLAG")).unwrap();
    assert_eq!(deletions(&site.deliver().await), ["assistance-case.delete", "household.delete"]);
}

/// The programs reach these columns through a closure and through a variable.
#[tokio::test(flavor = "multi_thread")]
async fn a_renamed_column_of_a_child_table_stops_its_parent() {
    let (site, database) = dibao().await;
    for (object, child, column) in [("DB_FAMILY", "DB_MEMBER", "RELATION"), ("DB_PAY", "DB_FAMILY", "CARD_NO")] {
        database.write(&format!("ALTER TABLE {child} RENAME COLUMN {column} TO RENAMED"), &[]).await.unwrap();
        assert_rejected(&site.run(&["adapter", "run", "urban-dibao", "--live", "--object", object]).await, "CH-2071", column);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn selects_every_column_that_the_mapping_needs() {
    let site = Site::new(&[], &[]);
    let database = Store::open(&site.legacy_url()).await.unwrap();
    database.write("CREATE TABLE t AS SELECT 1 AS id, 'a' AS flag", &[]).await.unwrap();
    let source = format!("kind = 'sql'\nurl = '{}'", site.legacy_url());
    let object = "table = 't'\nkey = ['id']\nwatermark = 'id'\nwatermark_format = 'integer'\ncolumns = ['id']";
    site.probe(&source, &[object], "value = if exists(.note) { .note } else { .flag }");
    assert_eq!(values(&site.live().await), ["a"]);
    site.probe(&source, &[object], "value = .note || .flag");
    assert_rejected(&site.live().await, "CH-2071", "note");
}

/// The dead letter holds the row under its old column names.
#[tokio::test(flavor = "multi_thread")]
async fn dead_letter_from_before_a_rename_is_not_mapped_with_null() {
    let site = Site::new(&[], &[]);
    let database = Store::open(&site.legacy_url()).await.unwrap();
    database.write("CREATE TABLE t AS SELECT 1 AS id, 'a' AS flag", &[]).await.unwrap();
    let source = format!("kind = 'sql'\nurl = '{}'", site.legacy_url());
    let object = "table = 't'\nkey = ['id']\nwatermark = 'id'\nwatermark_format = 'integer'";
    site.probe(&source, &[object], "value = yuan!(.flag)");
    assert_eq!(site.deliver().await.len(), 0);

    for change in ["ALTER TABLE t RENAME COLUMN flag TO mark", "UPDATE t SET id = 2"] {
        database.write(change, &[]).await.unwrap();
    }
    site.probe(&source, &[object], r#"value = .mark || "none""#);
    assert_eq!(site.run(&["adapter", "reread", "probe"]).await.code, Some(0));
    let delivered = site.deliver().await;
    assert_eq!(delivered.iter().map(|event| &event.data.record["value"]).collect::<Vec<_>>(), ["a"]);
}

/// The options of a format, its error code, and a file with the columns `id` and `flag`.
fn files() -> [(&'static str, &'static str, Vec<u8>); 6] {
    const FIELDS: [dbf::Field; 2] = [
        dbf::Field { name: "id", kind: b'C', length: 1, decimals: 0 },
        dbf::Field { name: "flag", kind: b'C', length: 1, decimals: 0 },
    ];
    let mut table = dbf::Table::new(&FIELDS);
    table.push(&["1", "a"].map(str::to_owned), false);
    let mut sheet = xlsx::Sheet::new("list", &[], &["id", "flag"]);
    sheet.push(vec![xlsx::Cell::text("1"), xlsx::Cell::text("a")]);
    let fixed = "format = 'fixed'\nrecord = [{ fields = [{ name = 'id', offset = 1, length = 1 }, { name = 'flag', offset = 2, length = 1 }] }]";
    [
        ("format = 'csv'", "CH-2020", b"id,flag\n1,a\n".to_vec()),
        ("format = 'csv'\nheader = false\ncolumns = ['id', 'flag']", "CH-2020", b"1,a\n".to_vec()),
        ("format = 'csv'\narchive = '*.zip'", "CH-2020", crate::support::pack(&[("list.dat", b"id,flag\n1,a\n")])),
        (fixed, "CH-2020", b"1a\n".to_vec()),
        ("format = 'dbf'", "CH-2020", table.bytes(date!(2017 - 07 - 03), dbf::CodePage::Gbk)),
        ("format = 'xlsx'\ncolumns = ['id']", "CH-3403", xlsx::bytes(&[sheet]).unwrap()),
    ]
}

async fn run_file(site: &Site, format: &str, bytes: &[u8], program: &str) -> CommandOutput {
    let input = site.dir.path().join("list.dat");
    fs::write(&input, bytes).unwrap();
    site.probe("kind = 'file'", &[&format!("key = ['id']\nfiles = '*.dat'\n{format}")], program);
    site.run(&["adapter", "run", "probe", "--input", input.to_str().unwrap()]).await
}

#[tokio::test(flavor = "multi_thread")]
async fn file_without_a_required_column_is_rejected() {
    let site = Site::new(&[], &[]);
    for (format, code, bytes) in files() {
        let run = async |program: &str| run_file(&site, format, &bytes, program).await;
        assert_rejected(&run(r#"value = .gone || "none""#).await, code, "gone");
        assert_rejected(&run("value = .gone || .lost").await, code, "gone");
        let optional = "value = if exists(.note) { .note } else { .gone || .flag }";
        assert_eq!(values(&run(optional).await), ["a"], "{format}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn json_and_xml_fields_may_be_absent() {
    let site = Site::new(&[], &[]);
    for (format, text) in [("format = 'ndjson'", r#"{"id": "1"}"#), ("format = 'xml'\nrows = 'l/r'", "<l><r><id>1</id></r></l>")]
    {
        assert_eq!(values(&run_file(&site, format, text.as_bytes(), r#"value = .gone || "none""#).await), ["none"]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_quarantined_file_is_delivered_once_the_mapping_is_corrected() {
    let site = Site::new(&[], &[]);
    let (source, object) = ("kind = 'file'\nsettle = '10ms'", "key = ['id']\nfiles = '*.csv'\nformat = 'csv'");
    site.probe(source, &[object], r#"value = .flag || "none""#);
    let file = site.dir.path().join("list.csv");
    fs::write(&file, "id,mark\n1,a\n").unwrap();
    site.hub.submit("probe", &file);
    assert_eq!(site.deliver().await.len(), 0);
    let dead = site.hub.json(&["dead", "list", "-o", "json"]).await.to_string();
    assert!(dead.contains("CH-2020") && dead.contains("no column `flag`"), "{dead}");

    site.probe(source, &[object], r#"value = .mark || "none""#);
    assert_eq!(site.run(&["adapter", "reread", "probe", "--file", "list.csv"]).await.code, Some(0));
    let delivered = site.deliver().await;
    assert_eq!(delivered.iter().map(|event| &event.data.record["value"]).collect::<Vec<_>>(), ["a"]);
}
