//! What only MySQL and MariaDB do to a reader.

use super::{
    databases::{Db, Road},
    *,
};

const OBJECT: &str = "table = 't'\nkey = ['n']\nwatermark = 'rv'\nwatermark_format = 'integer'";

/// One such column stopped its table, and the hint spoke of the network.
#[tokio::test(flavor = "multi_thread")]
async fn a_shape_arrives_as_its_bytes() {
    let place = Place::new().await;
    let db = Db::open(&place, Road::MariaDb).await;
    db.run("CREATE TABLE t (n INTEGER, p POINT, a MULTIPOLYGON, l LINESTRING, g GEOMETRY, rv INTEGER)").await;
    db.run("INSERT INTO t (n, p, rv) VALUES (1, POINT(1, 2), 7)").await;
    let (rows, _) = drain(&mut *db.source(&place, OBJECT), &mut Position::default()).await;
    assert_eq!(rows[0]["p"], "000000000101000000000000000000f03f0000000000000040");
}

/// Where `wait_timeout` was shorter than the pause between polls, each of them failed once.
#[cfg(feature = "odbc")]
#[tokio::test(flavor = "multi_thread")]
async fn a_connection_that_the_server_has_closed_fails_no_poll() {
    let place = Place::new().await;
    let db = Db::open(&place, Road::OdbcMariaDb).await;
    db.run("CREATE TABLE t (n INTEGER, rv INTEGER)").await;
    let (mut source, mut position) = (db.source(&place, OBJECT), Position::default());
    let others = "SELECT id FROM information_schema.processlist WHERE db = DATABASE() AND id <> CONNECTION_ID()";
    assert_eq!(drain(&mut *source, &mut position).await.0.len(), 0);
    db.run(&format!("FOR other IN ({others}) DO KILL CONNECTION other.id; END FOR")).await;
    db.run("INSERT INTO t VALUES (1, 7)").await;
    assert_eq!(drain(&mut *source, &mut position).await.0.len(), 1);
}
