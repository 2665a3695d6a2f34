//! Tables that are altered while the hub runs, and keys that are declared in unusual ways.

use super::{
    databases::{Db, Road},
    *,
};

/// The type of before was kept until a statement failed: 1234567.89 came as 1234567.9, and a new column not at all.
#[tokio::test(flavor = "multi_thread")]
async fn a_poll_reads_a_table_as_it_is_now() {
    for (road, float, alter) in [(Road::Postgres, "REAL", "ALTER COLUMN m TYPE"), (Road::MariaDb, "FLOAT", "MODIFY m")] {
        let place = Place::new().await;
        let db = Db::open(&place, road).await;
        db.run(&format!("CREATE TABLE t (id INTEGER PRIMARY KEY, m {float})")).await;
        db.run("INSERT INTO t VALUES (1, 1.5)").await;
        let object = "table = 't'\nkey = ['id']\nwatermark = 'id'\nwatermark_format = 'integer'";
        let (mut source, mut position) = (db.source(&place, object), Position::default());
        assert_eq!(drain(&mut *source, &mut position).await.0.len(), 1);
        db.run(&format!("ALTER TABLE t {alter} DECIMAL(12, 2), ADD COLUMN n INTEGER")).await;
        db.run("INSERT INTO t VALUES (2, 1234567.89, 7)").await;
        let rows = drain(&mut *source, &mut position).await.0;
        assert_eq!(rows.last(), Some(&json!({ "id": "2", "m": "1234567.89", "n": "7" })), "{road:?}");
    }
}

/// The polls went on in the file that was gone, and found nothing new for half an hour.
#[tokio::test(flavor = "multi_thread")]
async fn a_file_of_sqlite_that_is_replaced_is_read_anew() {
    let place = Place::new().await;
    let db = Db::sqlite(&place).await;
    let [file, older, newer] = ["legacy.db", "older.db", "newer.db"].map(|name| place.folder.path().join(name));
    db.run("CREATE TABLE t (id INTEGER PRIMARY KEY); INSERT INTO t VALUES (1)").await;
    db.run(&format!("VACUUM INTO '{}'; INSERT INTO t VALUES (2); VACUUM INTO '{}'", older.display(), newer.display())).await;
    let object = "table = 't'\nkey = ['id']\nwatermark = 'id'\nwatermark_format = 'integer'";
    let (mut source, mut position) = (db.source(&place, object), Position::default());
    for (export, last) in [(older, "1"), (newer, "2")] {
        std::fs::rename(export, &file).unwrap();
        assert_eq!(drain(&mut *source, &mut position).await.0.last(), Some(&json!({ "id": last })));
    }
}

/// They were drafted as parts of the key, so that each change of a row made a second record.
#[tokio::test(flavor = "multi_thread")]
async fn columns_that_a_primary_key_only_includes_are_none_of_it() {
    let place = Place::new().await;
    let db = Db::open(&place, Road::Postgres).await;
    db.run("CREATE TABLE t (id INTEGER, name TEXT, PRIMARY KEY (id) INCLUDE (name)); INSERT INTO t VALUES (1, 'a')").await;
    let source: toml::Table = format!("kind = 'sql'\n{}", db.source).parse().unwrap();
    assert_eq!(sources::sql::live::sample_tables(&source, &["t".to_owned()]).await.unwrap()[0].key, ["id"]);
}
