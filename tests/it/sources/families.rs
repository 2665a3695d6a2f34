//! Parent and child tables with the quirks of legacy systems.

use super::{
    databases::{Db, Driver},
    *,
};

const OBJECT: &str =
    "table = 'p'\nkey = ['id']\nwatermark = 't'\nchildren = [{ name = 'M', table = 'c', on = 'pid', parent = 'id' }]";

async fn tables(fixture: &Fixture, driver: Driver, [id, pid]: [&str; 2]) -> Db {
    let db = Db::open(fixture, driver).await;
    db.run(&format!("CREATE TABLE p (id {id}, t DATE); CREATE TABLE c (pid {pid}, name VARCHAR(9), t DATE)")).await;
    db
}

fn sizes(rows: &[Value]) -> Vec<usize> {
    rows.iter().map(|row| row["M"].as_array().unwrap().len()).collect()
}

#[tokio::test]
async fn children_are_matched_as_the_database_joins_them() {
    let text = "VARCHAR(9) CHARACTER SET utf8mb4 COLLATE utf8mb4_general_ci";
    for (driver, kinds, [first, second], children) in [
        (Driver::MariaDb, [text, text], ["1X", "2E"], ["1x", "1X ", "2E"]),
        (Driver::MariaDb, [text, text], ["1E", "2E"], ["1é", "1E", "2e"]),
        (Driver::Postgres, ["INTEGER", "NUMERIC(9, 2)"], ["1", "10"], ["1", "1", "10"]),
        (Driver::Postgres, ["TEXT COLLATE \"C\"", "TEXT"], ["1X", "1x"], ["1X", "1X", "1x"]),
    ] {
        let fixture = Fixture::new().await;
        let db = tables(&fixture, driver, kinds).await;
        db.run(&format!("INSERT INTO p VALUES ('{first}', '2017-07-03'), ('{second}', '2017-07-03')")).await;
        db.run(&format!("INSERT INTO c (pid) VALUES ('{}')", children.join("'), ('"))).await;
        let (rows, _) = drain(&mut *db.source(&fixture, OBJECT), &mut Position::default()).await;
        assert_eq!(sizes(&rows), [2, 1], "{children:?}");
    }
}

#[tokio::test]
async fn child_with_key_zero_does_not_match_non_numeric_parents() {
    let fixture = Fixture::new().await;
    let db = tables(&fixture, Driver::MariaDb, ["VARCHAR(9)", "INTEGER"]).await;
    db.run("INSERT INTO p VALUES ('007', '2017-07-03'), ('F1', '2017-07-03'); INSERT INTO c (pid) VALUES (7), (0)").await;
    assert_eq!(sizes(&drain(&mut *db.source(&fixture, OBJECT), &mut Position::default()).await.0), [1, 0]);
}

/// Two years of monthly payments per case must not stall the source.
#[tokio::test]
async fn page_with_too_many_children_is_shortened() {
    let fixture = Fixture::new().await;
    let db = tables(&fixture, Driver::Postgres, ["INTEGER"; 2]).await;
    db.run("INSERT INTO p SELECT generate_series(1, 900), '2017-07-03'; INSERT INTO c SELECT id FROM p, generate_series(1, 24)")
        .await;
    let mut source = db.source(&fixture, OBJECT);
    let first = source.read(&Position::default(), 1024).await.unwrap();
    let second = source.read(&first.next, 1024).await.unwrap();
    let rows: Vec<Value> = first.rows.into_iter().chain(second.rows).map(|row| row.data.into_json()).collect();
    assert_eq!(sizes(&rows), [24; 900]);
    db.run("INSERT INTO c SELECT 1 FROM generate_series(1, 20000)").await;
    assert!(source.read(&Position::default(), 1024).await.is_err_and(|error| error.to_string().contains("child rows")));
}

#[tokio::test]
async fn each_child_change_within_a_day_rereads_its_parent() {
    for driver in [Driver::Postgres, Driver::MariaDb, Driver::Sqlite] {
        let fixture = Fixture::new().await;
        let db = tables(&fixture, driver, ["INTEGER"; 2]).await;
        db.run("INSERT INTO p VALUES (1, '2017-01-03'), (2, '2017-07-03')").await;
        let (mut source, mut position) = (db.source(&fixture, &format!("{OBJECT}\ntouch = 'c.t'")), Position::default());
        assert_eq!(sizes(&drain(&mut *source, &mut position).await.0), [0, 0]);
        // Eventually there is more than a page of children.
        for members in 1..6 {
            db.run(&format!("INSERT INTO c VALUES (1, '{members}', '2017-07-04')")).await;
            assert_eq!(sizes(&drain(&mut *source, &mut position).await.0), [members], "{driver:?}");
        }
        assert_eq!(drain(&mut *source, &mut position).await.0.len(), 0);
    }
}

#[tokio::test]
async fn late_rows_of_the_previous_day_are_read_once() {
    for driver in [Driver::Postgres, Driver::MariaDb] {
        let fixture = Fixture::new().await;
        let db = tables(&fixture, driver, ["INTEGER"; 2]).await;
        let (mut source, mut position) = (db.source(&fixture, OBJECT), Position::default());
        for (id, day) in [(3, 2), (2, 3), (1, 2)] {
            db.run(&format!("INSERT INTO p VALUES ({id}, '2017-07-0{day}')")).await;
            assert_eq!(drain(&mut *source, &mut position).await.0.len(), 1, "{driver:?} {id}");
        }
    }
}

/// After a page of known children, parents must still be read only up to the settled bound.
#[tokio::test]
async fn paging_children_keeps_the_settled_bound() {
    let fixture = Fixture::new().await;
    let db = Db::open(&fixture, Driver::Postgres).await;
    db.run("CREATE TABLE p (id INTEGER, t BIGINT); CREATE TABLE c (pid INTEGER, t BIGINT)").await;
    db.run("INSERT INTO p VALUES (1, 1), (2, txid_current() + 1000000000); INSERT INTO c SELECT 1, generate_series(1, 9)").await;
    let object = format!("{OBJECT}\nwatermark_format = 'integer'\nupper = 'settled'\ntouch = 'c.t'");
    let (mut source, mut position) = (db.source(&fixture, &object), Position::default());
    for parents in [1, 0] {
        assert_eq!(drain(&mut *source, &mut position).await.0.len(), parents);
    }
}
