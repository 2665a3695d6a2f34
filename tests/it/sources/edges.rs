//! Rows at the edge of a page of a table: keys that the database orders otherwise than it compares them.

use super::{
    databases::{Db, Road},
    *,
};

/// The column `n` of all rows of a table that are read from a position on, sorted.
async fn read(place: &Place, db: &Db, object: &str, position: &mut Position) -> Vec<u32> {
    let (rows, faults) = drain(&mut *db.source(place, object), position).await;
    assert!(faults.is_empty(), "{object}: {faults:?}");
    let mut numbers: Vec<u32> = rows.iter().map(|row| row["n"].as_str().unwrap().parse().unwrap()).collect();
    numbers.sort_unstable();
    numbers
}

fn object(table: &str, key: &str) -> String {
    format!("table = '{table}'\nkey = [{key}]\nwatermark = 'rv'\nwatermark_format = 'integer'\noverlap = 0")
}

/// With a NULL in the key, one key twice, or in two cases, the row behind the edge was never read.
#[tokio::test(flavor = "multi_thread")]
async fn no_row_lies_between_two_pages() {
    for road in [Road::Sqlite, Road::Postgres, Road::MariaDb] {
        let place = Place::new().await;
        let db = Db::open(&place, road).await;
        let keys = ["NULL", "'a'", "'A'", "'b'", "'b'"];
        let rows: Vec<String> = (0..20).map(|n| format!("({n}, NULLIF({}, 2), {}, 7)", n / 5, keys[n % 5])).collect();
        db.run("CREATE TABLE t (n INTEGER, h INTEGER, k VARCHAR(9), rv INTEGER)").await;
        db.run(&format!("INSERT INTO t VALUES {}", rows.join(", "))).await;
        let numbers = read(&place, &db, &object("t", "'h', 'k'"), &mut Position::default()).await;
        assert_eq!(numbers, Vec::from_iter(0..20), "{road:?}");
        let (_, faults) = drain(&mut *db.source(&place, &object("t", "'rv'")), &mut Position::default()).await;
        assert_eq!(faults.iter().map(|fault| fault.code.to_string()).collect::<Vec<_>>(), ["CH-2073"], "{road:?}");
    }
}

/// All rows with a word that was declared later and is a smaller text were passed over.
#[tokio::test(flavor = "multi_thread")]
async fn a_key_may_be_an_enum() {
    let place = Place::new().await;
    let db = Db::open(&place, Road::MariaDb).await;
    db.run("CREATE TABLE t (n INTEGER, k ENUM('urban', 'rural'), rv INTEGER)").await;
    let rows: Vec<String> = (0..8).map(|n| format!("({n}, {}, 7)", 1 + n / 4)).collect();
    db.run(&format!("INSERT INTO t VALUES {}", rows.join(", "))).await;
    assert_eq!(read(&place, &db, &object("t", "'k', 'n'"), &mut Position::default()).await, Vec::from_iter(0..8));
}

/// The hint spoke of rights and names, which were in order.
#[tokio::test(flavor = "multi_thread")]
async fn what_postgresql_cannot_page_is_named() {
    let place = Place::new().await;
    let db = Db::open(&place, Road::Postgres).await;
    db.run("CREATE TABLE t (k JSON, rv INTEGER); CREATE MATERIALIZED VIEW m AS SELECT * FROM t").await;
    let position = Position(json!({ "watermark": "7", "key": ["1"] }));
    for (table, cause) in [("t", "cannot be compared"), ("m", "materialized view")] {
        let read = db.source(&place, &object(table, "'k'")).read(&position, 3).await;
        let Err(Error::Refused(fault)) = read else { panic!("{table}") };
        assert!(fault.hint.as_deref().is_some_and(|hint| hint.contains(cause)), "{table}");
    }
}

/// Only the first page of such a view was ever read, and no parent had children.
#[tokio::test]
async fn numbers_and_bytes_of_sqlite_need_no_type() {
    let place = Place::new().await;
    let db = Db::sqlite(&place).await;
    db.run("CREATE TABLE t (n, k BLOB, made); CREATE VIEW v AS SELECT n + 0 AS n, k, COALESCE(made, 0) AS rv FROM t").await;
    let rows: Vec<String> = (0..12).map(|n| format!("({n}, x'a{n:x}', {})", 9 + n / 5)).collect();
    db.run(&format!("INSERT INTO t VALUES {}", rows.join(", "))).await;
    for key in ["n", "k"] {
        let object = object("v", &format!("'{key}'"));
        assert_eq!(read(&place, &db, &object, &mut Position::default()).await, Vec::from_iter(0..12), "{key}");
        let object = format!("{object}\nchildren = [{{ name = 'C', table = 't', on = '{key}' }}]");
        let (rows, _) = drain(&mut *db.source(&place, &object), &mut Position::default()).await;
        assert!(rows.iter().all(|row| row["C"].as_array().unwrap().len() == 1), "{key}");
    }
}

/// Behind a text, which SQLite makes 0 of, all numbers came again and filled the page.
#[tokio::test]
async fn a_key_without_a_type_may_hold_numbers_and_texts() {
    let place = Place::new().await;
    let db = Db::sqlite(&place).await;
    db.run("CREATE TABLE t (n INTEGER, k, rv)").await;
    let row = |n: u32| if n < 5 { format!("({n}, {n}, 7)") } else { format!("({n}, 'k{n}', 7)") };
    db.run(&format!("INSERT INTO t VALUES {}", (0..12).map(row).collect::<Vec<_>>().join(", "))).await;
    assert_eq!(read(&place, &db, &object("t", "'k'"), &mut Position::default()).await, Vec::from_iter(0..12));
}

/// The poll looked back to `4019`, behind which no text of the column comes.
#[tokio::test]
async fn a_counter_may_be_a_text_of_one_length() {
    let place = Place::new().await;
    let db = Db::sqlite(&place).await;
    db.run("CREATE TABLE t (n INTEGER, rv TEXT)").await;
    let (object, mut position) = (object("t", "'n'").replace("overlap = 0", ""), Position::default());
    for n in [5019, 5020] {
        db.run(&format!("INSERT INTO t VALUES ({n}, '{n:06}')")).await;
        assert_eq!(read(&place, &db, &object, &mut position).await, [n]);
    }
}

/// As a text `1000` comes before `999`: no row came any more.
#[tokio::test(flavor = "multi_thread")]
async fn a_counter_in_a_text_may_gain_a_digit() {
    for road in [Road::Sqlite, Road::Postgres, Road::MariaDb] {
        let place = Place::new().await;
        let db = Db::open(&place, road).await;
        db.run("CREATE TABLE t (n INTEGER, rv VARCHAR(9))").await;
        let mut position = Position::default();
        for numbers in [995..1000, 1000..1005, 1005..1006] {
            let rows: Vec<String> = numbers.clone().map(|n| format!("({n}, '{n}')")).collect();
            db.run(&format!("INSERT INTO t VALUES {}", rows.join(", "))).await;
            assert_eq!(read(&place, &db, &object("t", "'n'"), &mut position).await, Vec::from_iter(numbers), "{road:?}");
        }
    }
}

/// The text at the edge of a page was another value to the database, and the rows that shared it were passed over.
#[tokio::test(flavor = "multi_thread")]
async fn a_key_may_be_a_float_or_bits() {
    for (road, kind, values) in [
        (Road::MariaDb, "FLOAT", ["0.1", "0.7", "123456.78"]),
        (Road::MariaDb, "FLOAT(8, 2)", ["-4.35", "0.1", "1.15"]),
        (Road::Postgres, "REAL", ["0.1", "0.7", "123456.78"]),
        (Road::Postgres, "BIT(3)", ["B'001'", "B'010'", "B'101'"]),
    ] {
        let place = Place::new().await;
        let db = Db::open(&place, road).await;
        let rows: Vec<String> = (0..15).map(|n| format!("({n}, {}, 7)", values[n / 5])).collect();
        db.run(&format!("CREATE TABLE t (n INTEGER, k {kind}, rv INTEGER); INSERT INTO t VALUES {}", rows.join(", "))).await;
        let numbers = read(&place, &db, &object("t", "'k', 'n'"), &mut Position::default()).await;
        assert_eq!(numbers, Vec::from_iter(0..15), "{kind}");
    }
}

/// Whether reading `t` from its start stops at a page that has no end.
async fn is_stuck(place: &Place, db: &Db) -> bool {
    let (mut source, mut position) = (db.source(place, &object("t", "'k', 'n'")), Position::default());
    for _ in 0..20 {
        match source.read(&position, 3).await {
            Ok(batch) => position = batch.next,
            Err(error) => return error.fault().code == sources::sql::STUCK,
        }
    }
    false
}

/// The server converts AAA1 to `?`, which sorts before all Chinese keys. Paging must use the real bytes.
#[tokio::test(flavor = "multi_thread")]
async fn a_page_may_end_at_a_rare_gbk_character() {
    let place = Place::new().await;
    let db = Db::open(&place, Road::MariaDb).await;
    db.run("CREATE TABLE t (n INTEGER, k VARCHAR(9) CHARACTER SET gbk, rv INTEGER)").await;
    let put = async |numbers: std::ops::Range<u32>, key: &str, rv: u32| {
        let rows: Vec<String> = numbers.map(|n| format!("({n}, _gbk x'{key}', {rv})")).collect();
        db.run(&format!("INSERT INTO t VALUES {}", rows.join(", "))).await;
    };
    // True question marks, more than a page; then the sixth Chinese row ends one.
    put(0..6, "3F", 6).await;
    put(6..11, "B0A1", 7).await;
    put(11..12, "AAA1", 7).await;
    put(12..15, "B0A1", 8).await;
    assert_eq!(read(&place, &db, &object("t", "'k', 'n'"), &mut Position::default()).await, Vec::from_iter(0..15));
    let mut stalled = Position(json!({ "watermark": "7", "key": ["?", "11"] }));
    assert_eq!(read(&place, &db, &object("t", "'k', 'n'"), &mut stalled).await, Vec::from_iter(6..15));
    put(15..20, "AAA1", 8).await;
    assert_eq!(read(&place, &db, &object("t", "'k', 'n'"), &mut Position::default()).await, Vec::from_iter(0..20));
}

/// SQLite writes 15 digits: behind 0.666666666666667 the other rows of two thirds were passed over.
#[tokio::test]
async fn no_page_ends_within_a_float_that_is_rounded() {
    let place = Place::new().await;
    let db = Db::sqlite(&place).await;
    db.run("CREATE TABLE t (n INTEGER, k REAL, rv INTEGER)").await;
    db.run("INSERT INTO t VALUES (0, 0.5, 7), (1, 0.5, 7), (2, 2.0 / 3, 7), (3, 2.0 / 3, 7), (4, 0.75, 7)").await;
    assert_eq!(read(&place, &db, &object("t", "'k', 'n'"), &mut Position::default()).await, Vec::from_iter(0..5));
    db.run("INSERT INTO t SELECT n + 5, 2.0 / 3, 7 FROM t").await;
    assert!(is_stuck(&place, &db).await);
}

/// Behind 0.333333333333333 its rows come again. The page was cut back to them each time, and the table stopped.
#[tokio::test]
async fn a_float_that_is_rounded_down_stops_no_table() {
    let place = Place::new().await;
    let db = Db::sqlite(&place).await;
    let rows: Vec<String> = (0..8).map(|n| format!("({n}, {} + 1.0 / 3, 7)", n / 2)).collect();
    db.run(&format!("CREATE TABLE t (n INTEGER, k REAL, rv INTEGER); INSERT INTO t VALUES {}", rows.join(", "))).await;
    assert_eq!(read(&place, &db, &object("t", "'k', 'n'"), &mut Position::default()).await, Vec::from_iter(0..8));
}

/// The column before it tells the rows apart, and the table stopped all the same.
#[tokio::test(flavor = "multi_thread")]
async fn the_end_of_a_key_need_not_be_converted() {
    let place = Place::new().await;
    let db = Db::open(&place, Road::MariaDb).await;
    db.run("CREATE TABLE t (n INTEGER, k VARCHAR(9) CHARACTER SET gbk, rv INTEGER)").await;
    let rows: Vec<String> = (0..8).map(|n| format!("({n}, _gbk x'AAA1', 7)")).collect();
    db.run(&format!("INSERT INTO t VALUES {}", rows.join(", "))).await;
    assert_eq!(read(&place, &db, &object("t", "'n', 'k'"), &mut Position::default()).await, Vec::from_iter(0..8));
}

/// It was sorted without case and compared as a text.
#[tokio::test(flavor = "multi_thread")]
async fn a_key_may_be_a_text_without_case() {
    for (schema, kind) in [("public", "citext"), ("public", "word"), ("aside", "aside.citext")] {
        let place = Place::new().await;
        let db = Db::open(&place, Road::Postgres).await;
        db.run(&format!("CREATE SCHEMA aside; CREATE EXTENSION citext SCHEMA {schema}")).await;
        db.run(&format!("CREATE DOMAIN word AS {schema}.citext; CREATE TABLE t (n INTEGER, k {kind}, rv INTEGER)")).await;
        let rows: Vec<String> = (0..12).map(|n| format!("({n}, '{}', 7)", ["a", "A"][n % 2])).collect();
        db.run(&format!("INSERT INTO t VALUES {}", rows.join(", "))).await;
        assert_eq!(read(&place, &db, &object("t", "'k', 'n'"), &mut Position::default()).await, Vec::from_iter(0..12), "{kind}");
    }
}
