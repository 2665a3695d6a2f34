//! Behaviour that is specific to MySQL and MariaDB sources.

use super::{
    databases::{Db, Driver},
    *,
};

const OBJECT: &str = "table = 't'\nkey = ['n']\nwatermark = 'rv'\nwatermark_format = 'integer'";

#[tokio::test(flavor = "multi_thread")]
async fn geometry_columns_are_read_as_hex_bytes() {
    let fixture = Fixture::new().await;
    let db = Db::open(&fixture, Driver::MariaDb).await;
    db.run("CREATE TABLE t (n INTEGER, p POINT, a MULTIPOLYGON, l LINESTRING, g GEOMETRY, rv INTEGER)").await;
    db.run("INSERT INTO t (n, p, rv) VALUES (1, POINT(1, 2), 7)").await;
    let (rows, _) = drain(&mut *db.source(&fixture, OBJECT), &mut Position::default()).await;
    assert_eq!(rows[0]["p"], "000000000101000000000000000000f03f0000000000000040");
}

/// This happens when `wait_timeout` is shorter than the poll interval.
#[tokio::test(flavor = "multi_thread")]
async fn connection_closed_by_the_server_does_not_fail_a_poll() {
    let fixture = Fixture::new().await;
    let db = Db::open(&fixture, Driver::OdbcMariaDb).await;
    db.run("CREATE TABLE t (n INTEGER, rv INTEGER)").await;
    let (mut source, mut position) = (db.source(&fixture, OBJECT), Position::default());
    let others = "SELECT id FROM information_schema.processlist WHERE db = DATABASE() AND id <> CONNECTION_ID()";
    assert_eq!(drain(&mut *source, &mut position).await.0.len(), 0);
    db.run(&format!("FOR other IN ({others}) DO KILL CONNECTION other.id; END FOR")).await;
    db.run("INSERT INTO t VALUES (1, 7)").await;
    assert_eq!(drain(&mut *source, &mut position).await.0.len(), 1);
}
