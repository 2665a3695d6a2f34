//! Rows at a page boundary, with keys that the database sorts differently than it compares them.

use super::{
    databases::{Db, Driver},
    *,
};

/// Reads a table from a position and returns the sorted values of column `n`.
async fn read(fixture: &Fixture, db: &Db, object: &str, position: &mut Position) -> Vec<u32> {
    let (rows, faults) = drain(&mut *db.source(fixture, object), position).await;
    assert!(faults.is_empty(), "{object}: {faults:?}");
    let mut numbers: Vec<u32> = rows.iter().map(|row| row["n"].as_str().unwrap().parse().unwrap()).collect();
    numbers.sort_unstable();
    numbers
}

fn object(table: &str, key: &str) -> String {
    format!("table = '{table}'\nkey = [{key}]\nwatermark = 'rv'\nwatermark_format = 'integer'\noverlap = 0")
}

/// Covers keys with NULL, duplicate keys, and keys that differ only in case.
#[tokio::test(flavor = "multi_thread")]
async fn no_row_is_skipped_between_two_pages() {
    for driver in [Driver::Sqlite, Driver::Postgres, Driver::MariaDb] {
        let fixture = Fixture::new().await;
        let db = Db::open(&fixture, driver).await;
        let keys = ["NULL", "'a'", "'A'", "'b'", "'b'"];
        let rows: Vec<String> = (0..20).map(|n| format!("({n}, NULLIF({}, 2), {}, 7)", n / 5, keys[n % 5])).collect();
        db.run("CREATE TABLE t (n INTEGER, h INTEGER, k VARCHAR(9), rv INTEGER)").await;
        db.run(&format!("INSERT INTO t VALUES {}", rows.join(", "))).await;
        let numbers = read(&fixture, &db, &object("t", "'h', 'k'"), &mut Position::default()).await;
        assert_eq!(numbers, Vec::from_iter(0..20), "{driver:?}");
        let (_, faults) = drain(&mut *db.source(&fixture, &object("t", "'rv'")), &mut Position::default()).await;
        assert_eq!(faults.iter().map(|fault| fault.code.to_string()).collect::<Vec<_>>(), ["CH-2073"], "{driver:?}");
    }
}

/// A label that is declared later may be smaller as text.
#[tokio::test(flavor = "multi_thread")]
async fn a_key_may_be_an_enum() {
    let fixture = Fixture::new().await;
    let db = Db::open(&fixture, Driver::MariaDb).await;
    db.run("CREATE TABLE t (n INTEGER, k ENUM('urban', 'rural'), rv INTEGER)").await;
    let rows: Vec<String> = (0..8).map(|n| format!("({n}, {}, 7)", 1 + n / 4)).collect();
    db.run(&format!("INSERT INTO t VALUES {}", rows.join(", "))).await;
    assert_eq!(read(&fixture, &db, &object("t", "'k', 'n'"), &mut Position::default()).await, Vec::from_iter(0..8));
}

#[tokio::test(flavor = "multi_thread")]
async fn hint_explains_why_postgresql_cannot_page_a_table() {
    let fixture = Fixture::new().await;
    let db = Db::open(&fixture, Driver::Postgres).await;
    db.run("CREATE TABLE t (k JSON, rv INTEGER); CREATE MATERIALIZED VIEW m AS SELECT * FROM t").await;
    let position = Position(json!({ "watermark": "7", "key": ["1"] }));
    for (table, cause) in [("t", "cannot be compared"), ("m", "materialized view")] {
        let read = db.source(&fixture, &object(table, "'k'")).read(&position, 3).await;
        let Err(Error::Refused(fault)) = read else { panic!("{table}") };
        assert!(fault.hint.as_deref().is_some_and(|hint| hint.contains(cause)), "{table}");
    }
}

/// Computed view columns have no declared type, but paging and child joins must still work.
#[tokio::test]
async fn untyped_sqlite_number_and_blob_keys_are_paged() {
    let fixture = Fixture::new().await;
    let db = Db::sqlite(&fixture).await;
    db.run("CREATE TABLE t (n, k BLOB, made); CREATE VIEW v AS SELECT n + 0 AS n, k, COALESCE(made, 0) AS rv FROM t").await;
    let rows: Vec<String> = (0..12).map(|n| format!("({n}, x'a{n:x}', {})", 9 + n / 5)).collect();
    db.run(&format!("INSERT INTO t VALUES {}", rows.join(", "))).await;
    for key in ["n", "k"] {
        let object = object("v", &format!("'{key}'"));
        assert_eq!(read(&fixture, &db, &object, &mut Position::default()).await, Vec::from_iter(0..12), "{key}");
        let object = format!("{object}\nchildren = [{{ name = 'C', table = 't', on = '{key}' }}]");
        let (rows, _) = drain(&mut *db.source(&fixture, &object), &mut Position::default()).await;
        assert!(rows.iter().all(|row| row["C"].as_array().unwrap().len() == 1), "{key}");
    }
}

/// SQLite casts text to 0, which must not make all numeric keys come again.
#[tokio::test]
async fn a_key_without_a_type_may_hold_numbers_and_texts() {
    let fixture = Fixture::new().await;
    let db = Db::sqlite(&fixture).await;
    db.run("CREATE TABLE t (n INTEGER, k, rv)").await;
    let row = |n: u32| if n < 5 { format!("({n}, {n}, 7)") } else { format!("({n}, 'k{n}', 7)") };
    db.run(&format!("INSERT INTO t VALUES {}", (0..12).map(row).collect::<Vec<_>>().join(", "))).await;
    assert_eq!(read(&fixture, &db, &object("t", "'k'"), &mut Position::default()).await, Vec::from_iter(0..12));
}

/// The overlap's lower bound must be padded too. No value of the column sorts after an unpadded `4019`.
#[tokio::test]
async fn counter_may_be_zero_padded_text() {
    let fixture = Fixture::new().await;
    let db = Db::sqlite(&fixture).await;
    db.run("CREATE TABLE t (n INTEGER, rv TEXT)").await;
    let (object, mut position) = (object("t", "'n'").replace("overlap = 0", ""), Position::default());
    for n in [5019, 5020] {
        db.run(&format!("INSERT INTO t VALUES ({n}, '{n:06}')")).await;
        assert_eq!(read(&fixture, &db, &object, &mut position).await, [n]);
    }
}

/// As text, `1000` sorts before `999`.
#[tokio::test(flavor = "multi_thread")]
async fn a_counter_in_a_text_may_gain_a_digit() {
    for driver in [Driver::Sqlite, Driver::Postgres, Driver::MariaDb] {
        let fixture = Fixture::new().await;
        let db = Db::open(&fixture, driver).await;
        db.run("CREATE TABLE t (n INTEGER, rv VARCHAR(9))").await;
        let mut position = Position::default();
        for numbers in [995..1000, 1000..1005, 1005..1006] {
            let rows: Vec<String> = numbers.clone().map(|n| format!("({n}, '{n}')")).collect();
            db.run(&format!("INSERT INTO t VALUES {}", rows.join(", "))).await;
            assert_eq!(read(&fixture, &db, &object("t", "'n'"), &mut position).await, Vec::from_iter(numbers), "{driver:?}");
        }
    }
}

/// The text form of the boundary key must compare equal to the stored value.
#[tokio::test(flavor = "multi_thread")]
async fn a_key_may_be_a_float_or_bits() {
    for (driver, kind, values) in [
        (Driver::MariaDb, "FLOAT", ["0.1", "0.7", "123456.78"]),
        (Driver::MariaDb, "FLOAT(8, 2)", ["-4.35", "0.1", "1.15"]),
        (Driver::Postgres, "REAL", ["0.1", "0.7", "123456.78"]),
        (Driver::Postgres, "BIT(3)", ["B'001'", "B'010'", "B'101'"]),
    ] {
        let fixture = Fixture::new().await;
        let db = Db::open(&fixture, driver).await;
        let rows: Vec<String> = (0..15).map(|n| format!("({n}, {}, 7)", values[n / 5])).collect();
        db.run(&format!("CREATE TABLE t (n INTEGER, k {kind}, rv INTEGER); INSERT INTO t VALUES {}", rows.join(", "))).await;
        let numbers = read(&fixture, &db, &object("t", "'k', 'n'"), &mut Position::default()).await;
        assert_eq!(numbers, Vec::from_iter(0..15), "{kind}");
    }
}

/// Whether reading `t` from its start fails with the "stuck" error.
async fn is_stuck(fixture: &Fixture, db: &Db) -> bool {
    let (mut source, mut position) = (db.source(fixture, &object("t", "'k', 'n'")), Position::default());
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
    let fixture = Fixture::new().await;
    let db = Db::open(&fixture, Driver::MariaDb).await;
    db.run("CREATE TABLE t (n INTEGER, k VARCHAR(9) CHARACTER SET gbk, rv INTEGER)").await;
    let put = async |numbers: std::ops::Range<u32>, key: &str, rv: u32| {
        let rows: Vec<String> = numbers.map(|n| format!("({n}, _gbk x'{key}', {rv})")).collect();
        db.run(&format!("INSERT INTO t VALUES {}", rows.join(", "))).await;
    };
    // First more than a page of real question marks. Then the sixth Chinese row ends a page.
    put(0..6, "3F", 6).await;
    put(6..11, "B0A1", 7).await;
    put(11..12, "AAA1", 7).await;
    put(12..15, "B0A1", 8).await;
    assert_eq!(read(&fixture, &db, &object("t", "'k', 'n'"), &mut Position::default()).await, Vec::from_iter(0..15));
    let mut stalled = Position(json!({ "watermark": "7", "key": ["?", "11"] }));
    assert_eq!(read(&fixture, &db, &object("t", "'k', 'n'"), &mut stalled).await, Vec::from_iter(6..15));
    put(15..20, "AAA1", 8).await;
    assert_eq!(read(&fixture, &db, &object("t", "'k', 'n'"), &mut Position::default()).await, Vec::from_iter(0..20));
}

/// SQLite prints 15 digits, so a page that ended at 0.666666666666667 would skip the other rows with two thirds.
#[tokio::test]
async fn no_page_ends_within_a_float_that_is_rounded() {
    let fixture = Fixture::new().await;
    let db = Db::sqlite(&fixture).await;
    db.run("CREATE TABLE t (n INTEGER, k REAL, rv INTEGER)").await;
    db.run("INSERT INTO t VALUES (0, 0.5, 7), (1, 0.5, 7), (2, 2.0 / 3, 7), (3, 2.0 / 3, 7), (4, 0.75, 7)").await;
    assert_eq!(read(&fixture, &db, &object("t", "'k', 'n'"), &mut Position::default()).await, Vec::from_iter(0..5));
    db.run("INSERT INTO t SELECT n + 5, 2.0 / 3, 7 FROM t").await;
    assert!(is_stuck(&fixture, &db).await);
}

/// After 0.333333333333333 the same rows match again. That must not stall paging.
#[tokio::test]
async fn float_key_that_is_rounded_down_does_not_stall_paging() {
    let fixture = Fixture::new().await;
    let db = Db::sqlite(&fixture).await;
    let rows: Vec<String> = (0..8).map(|n| format!("({n}, {} + 1.0 / 3, 7)", n / 2)).collect();
    db.run(&format!("CREATE TABLE t (n INTEGER, k REAL, rv INTEGER); INSERT INTO t VALUES {}", rows.join(", "))).await;
    assert_eq!(read(&fixture, &db, &object("t", "'k', 'n'"), &mut Position::default()).await, Vec::from_iter(0..8));
}

/// The preceding key column already distinguishes the rows.
#[tokio::test(flavor = "multi_thread")]
async fn last_key_column_need_not_convert_losslessly() {
    let fixture = Fixture::new().await;
    let db = Db::open(&fixture, Driver::MariaDb).await;
    db.run("CREATE TABLE t (n INTEGER, k VARCHAR(9) CHARACTER SET gbk, rv INTEGER)").await;
    let rows: Vec<String> = (0..8).map(|n| format!("({n}, _gbk x'AAA1', 7)")).collect();
    db.run(&format!("INSERT INTO t VALUES {}", rows.join(", "))).await;
    assert_eq!(read(&fixture, &db, &object("t", "'n', 'k'"), &mut Position::default()).await, Vec::from_iter(0..8));
}

/// `citext` sorts case-insensitively, so it must not be compared as plain text.
#[tokio::test(flavor = "multi_thread")]
async fn key_may_be_case_insensitive_text() {
    for (schema, kind) in [("public", "citext"), ("public", "word"), ("aside", "aside.citext")] {
        let fixture = Fixture::new().await;
        let db = Db::open(&fixture, Driver::Postgres).await;
        db.run(&format!("CREATE SCHEMA aside; CREATE EXTENSION citext SCHEMA {schema}")).await;
        db.run(&format!("CREATE DOMAIN word AS {schema}.citext; CREATE TABLE t (n INTEGER, k {kind}, rv INTEGER)")).await;
        let rows: Vec<String> = (0..12).map(|n| format!("({n}, '{}', 7)", ["a", "A"][n % 2])).collect();
        db.run(&format!("INSERT INTO t VALUES {}", rows.join(", "))).await;
        assert_eq!(
            read(&fixture, &db, &object("t", "'k', 'n'"), &mut Position::default()).await,
            Vec::from_iter(0..12),
            "{kind}"
        );
    }
}
