//! Tables that are altered while the hub runs, and keys that are declared in unusual ways.

use super::{
    databases::{Db, Driver},
    *,
};

/// Column types must not be cached across polls, or values would be rounded and new columns missed.
#[tokio::test(flavor = "multi_thread")]
async fn poll_sees_altered_column_types_and_new_columns() {
    for (driver, float, alter) in [(Driver::Postgres, "REAL", "ALTER COLUMN m TYPE"), (Driver::MariaDb, "FLOAT", "MODIFY m")] {
        let fixture = Fixture::new().await;
        let db = Db::open(&fixture, driver).await;
        db.run(&format!("CREATE TABLE t (id INTEGER PRIMARY KEY, m {float})")).await;
        db.run("INSERT INTO t VALUES (1, 1.5)").await;
        let object = "table = 't'\nkey = ['id']\nwatermark = 'id'\nwatermark_format = 'integer'";
        let (mut source, mut position) = (db.source(&fixture, object), Position::default());
        assert_eq!(drain(&mut *source, &mut position).await.0.len(), 1);
        db.run(&format!("ALTER TABLE t {alter} DECIMAL(12, 2), ADD COLUMN n INTEGER")).await;
        db.run("INSERT INTO t VALUES (2, 1234567.89, 7)").await;
        let rows = drain(&mut *source, &mut position).await.0;
        assert_eq!(rows.last(), Some(&json!({ "id": "2", "m": "1234567.89", "n": "7" })), "{driver:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn replaced_sqlite_file_is_reopened() {
    let fixture = Fixture::new().await;
    let db = Db::sqlite(&fixture).await;
    let [file, older, newer] = ["legacy.db", "older.db", "newer.db"].map(|name| fixture.folder.path().join(name));
    db.run("CREATE TABLE t (id INTEGER PRIMARY KEY); INSERT INTO t VALUES (1)").await;
    db.run(&format!("VACUUM INTO '{}'; INSERT INTO t VALUES (2); VACUUM INTO '{}'", older.display(), newer.display())).await;
    let object = "table = 't'\nkey = ['id']\nwatermark = 'id'\nwatermark_format = 'integer'";
    let (mut source, mut position) = (db.source(&fixture, object), Position::default());
    for (export, last) in [(older, "1"), (newer, "2")] {
        std::fs::rename(export, &file).unwrap();
        assert_eq!(drain(&mut *source, &mut position).await.0.last(), Some(&json!({ "id": last })));
    }
}

/// As key columns they would turn each change of a row into a new record.
#[tokio::test(flavor = "multi_thread")]
async fn included_columns_are_not_part_of_the_primary_key() {
    let fixture = Fixture::new().await;
    let db = Db::open(&fixture, Driver::Postgres).await;
    db.run("CREATE TABLE t (id INTEGER, name TEXT, PRIMARY KEY (id) INCLUDE (name)); INSERT INTO t VALUES (1, 'a')").await;
    let source: toml::Table = format!("kind = 'sql'\n{}", db.source).parse().unwrap();
    assert_eq!(sources::sql::live::sample_tables(&source, &["t".to_owned()]).await.unwrap()[0].key, ["id"]);
}
