//! Golden tests of the SQL for each supported server, stored in `tests/golden/sql`. A change shows up in every file that it
//! affects. `GOLDEN=write` regenerates the files.

use std::{fs, path::Path};

use super::{
    catalogue,
    dialect::Dialect,
    query::{self, Cursor, Query},
    sort_profile::SortProfile,
    table::{Column, Table},
};
use crate::{Error, ObjectOptions, Position, Source};

/// The golden file name, the dialect, the server's version string, and its types for a key, a time, an amount and a counter.
const SERVERS: [(&str, Dialect, &str, [&str; 4]); 13] = [
    ("mysql-5.1", Dialect::MySql, "5.1.73-community", ["int", "datetime", "decimal", "bigint"]),
    ("mysql-5.5", Dialect::MySql, "5.5.62-log", ["int", "datetime", "decimal", "bigint"]),
    ("mysql-5.6", Dialect::MySql, "5.6.51", ["int", "datetime", "decimal", "bigint"]),
    ("mysql-8.4", Dialect::MySql, "8.4.3", ["int", "datetime", "decimal", "bigint"]),
    ("mariadb-10", Dialect::MySql, "10.11.6-MariaDB", ["int", "datetime", "decimal", "bigint"]),
    ("oceanbase-4", Dialect::MySql, "5.7.25-OceanBase-v4.2.1.0", ["int", "datetime", "decimal", "bigint"]),
    ("oracle-9i-to-19c", Dialect::Oracle, "", ["VARCHAR2", "DATE", "NUMBER", "NUMBER"]),
    ("sql-server-2000-to-2022", Dialect::Mssql, "", ["varchar", "datetime", "money", "timestamp"]),
    ("dameng-8", Dialect::Dameng, "", ["VARCHAR", "TIMESTAMP", "DECIMAL", "BIGINT"]),
    ("kingbase-8", Dialect::Kingbase, "", ["character varying", "timestamp without time zone", "numeric", "bigint"]),
    ("postgresql-9-to-18", Dialect::Postgres, "", ["character varying", "timestamp without time zone", "numeric", "bigint"]),
    ("sqlite-3", Dialect::Sqlite, "", ["TEXT", "TEXT", "NUMERIC", "INTEGER"]),
    ("standard", Dialect::Generic, "", ["VARCHAR", "TIMESTAMP", "DECIMAL", "BIGINT"]),
];

fn statements(dialect: Dialect, version: &str, kinds: [&str; 4]) -> Vec<Query> {
    let column = |(name, kind): (&str, &str)| Column { name: name.to_owned(), kind: kind.to_owned(), gbk: false };
    let columns = ["ID", "MOD_TIME", "JE", "RV"].into_iter().zip(kinds).map(column).collect();
    let detected = dialect.for_server_version(version);
    let numbered = matches!(dialect, Dialect::Sqlite | Dialect::Postgres | Dialect::Kingbase);
    let mut table =
        Table { dialect: detected, numbered, name: "dibao.T_HJXX".into(), columns, folded: false, order: SortProfile::default() };
    let (key, time) = (["ID".to_owned()], "2017-07-03 09:00:00".to_owned());
    let after = Cursor::After(time.clone(), vec!["7".into()]);
    let counted = Cursor::After("00000000000007D1".into(), vec!["7".into()]);
    let plain = |sql: &str| Query { sql: sql.to_owned(), args: Vec::new() };
    let mut all: Vec<Query> = catalogue::session(detected, version).iter().map(|sql| plain(sql)).collect();
    all.extend(catalogue::tables(detected).map(plain));
    all.extend(
        [catalogue::columns(detected), catalogue::key(detected)].into_iter().flatten().map(|catalogue| plain(catalogue.sql)),
    );
    all.push(query::sample_rows(&table, 500));
    all.push(query::page(&table, query::WatermarkColumn::plain("MOD_TIME"), &key, &Cursor::Start, None, 512));
    all.extend(query::page_prefixes(
        &table,
        query::WatermarkColumn::plain("MOD_TIME"),
        &key,
        query::PageStart { cursor: &after, has_many_ties: true },
        Some(&time),
        512,
    ));
    all.push(query::page(&table, query::WatermarkColumn::plain("RV"), &key, &counted, None, 512));
    all.push(query::max_watermark(&table, "RV"));
    all.push(query::count_unreadable(&table, "MOD_TIME", Some(&time), false));
    all.push(query::remaining_rows(&table, query::WatermarkColumn::plain("MOD_TIME"), &key, &after, &["7".to_owned()], 512));
    all.push(query::children(&table, "ID", &["7".into(), "8".into()], 20_000));
    all.extend(detected.committed_counter_sql().map(plain));
    if matches!(detected, Dialect::Generic | Dialect::Dameng) {
        all.push(query::null_order_probe(&table, "RV"));
    }
    if detected != Dialect::Generic {
        all.push(query::count_lengths(&table, "RV"));
        table.order.padded = Some("RV".to_owned());
        all.push(query::max_watermark(&table, "RV"));
    }
    all
}

#[test]
fn sql_for_each_server_matches_its_golden_file() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../tests/golden/sql");
    for (name, dialect, version, kinds) in SERVERS {
        let shown = |query: &Query| {
            let args: Vec<&str> = query.args.iter().flatten().map(String::as_str).collect();
            let args = if args.is_empty() { String::new() } else { format!("-- {}\n", args.join(" | ")) };
            format!("{};\n{args}\n", query.sql)
        };
        let text: String = statements(dialect, version, kinds).iter().map(shown).collect();
        let file = folder.join(format!("{name}.sql"));
        if std::env::var("GOLDEN").is_ok_and(|value| value == "write") {
            fs::create_dir_all(&folder).unwrap();
            fs::write(&file, &text).unwrap();
        }
        assert_eq!(fs::read_to_string(&file).unwrap_or_default(), text, "{name}");
    }
}

#[test]
fn old_servers_get_no_syntax_from_later_versions() {
    let all = |name: &str| {
        let (_, dialect, version, kinds) = SERVERS.into_iter().find(|(known, ..)| *known == name).unwrap();
        statements(dialect, version, kinds).into_iter().map(|query| query.sql).collect::<Vec<_>>().join("\n")
    };
    for (name, keywords) in [
        ("mysql-5.1", &["READ ONLY", "DATETIME(6)"][..]),
        ("mysql-5.5", &["READ ONLY", "DATETIME(6)"]),
        ("oracle-9i-to-19c", &["FETCH FIRST", "LIMIT"]),
        ("sql-server-2000-to-2022", &["FETCH FIRST", "OFFSET", "TOP (", "SCHEMA_NAME()", "DATETIME2"]),
    ] {
        let text = all(name);
        keywords.iter().for_each(|keyword| assert!(!text.contains(keyword), "{name}: {keyword}"));
    }
    assert!(all("mysql-5.6").contains("READ ONLY") && all("mariadb-10").contains("DATETIME(6)"));
}

#[test]
fn dialect_must_be_compatible_with_the_url() {
    use super::connection::Connection;
    let open = |url: &str, dialect: Dialect| Connection::new(url, Some(dialect)).map(|connection| connection.dialect);
    assert_eq!(open("postgres://u@127.0.0.1:1/x", Dialect::Kingbase).ok(), Some(Dialect::Kingbase));
    assert_eq!(open("mysql://u@127.0.0.1:1/x", Dialect::OldMySql).ok(), Some(Dialect::OldMySql));
    assert!(open("mysql://u@127.0.0.1:1/x", Dialect::Oracle).is_err() && open("odbc:x", Dialect::Sqlite).is_err());
    let named = ["Microsoft SQL Server", "Oracle", "MariaDB", "DM DATABASE MANAGEMENT SYSTEM", "PostgreSQL"]
        .map(Dialect::from_product_name);
    assert_eq!(named, [Some(Dialect::Mssql), Some(Dialect::Oracle), Some(Dialect::MySql), None, None]);
}

/// An adapter developed against integer counters may get hexadecimal row versions in production.
#[test]
fn row_versions_are_detected_by_column_type() {
    let column = Column { name: "rv".into(), kind: "timestamp".into(), gbk: false };
    let table = |dialect| Table {
        dialect,
        numbered: false,
        name: "t".into(),
        columns: vec![column.clone()],
        folded: false,
        order: SortProfile::default(),
    };
    assert!(table(Dialect::Mssql).has_row_versions("rv") && !table(Dialect::Postgres).has_row_versions("rv"));
}

/// SQL Server takes a time without a zone as UTC, and Oracle as session time.
#[test]
fn zoned_column_is_compared_with_a_zoned_time() {
    for (dialect, kind) in [(Dialect::Mssql, "datetimeoffset"), (Dialect::Oracle, "TIMESTAMP(6) WITH TIME ZONE")] {
        assert_eq!(dialect.format_argument(kind, "2017-07-03 09:00:00"), "2017-07-03 09:00:00.000+08:00");
        assert_eq!(dialect.format_argument(kind, "2017-07-03 01:00:00.1234567 +00:00"), "2017-07-03 01:00:00.1234567 +00:00");
    }
    assert_eq!(Dialect::Mssql.format_argument("datetime2", "2017-07-03 09:00:00"), "2017-07-03 09:00:00");
}

/// Starts from every row, with NULL in either key column, and with page sizes that each of the queries can fill.
#[tokio::test]
async fn prefix_queries_return_the_same_page_among_many_ties() {
    use sqlx::Connection as _;
    let folder = tempfile::tempdir().unwrap();
    let url = format!("sqlite://{}?mode=rwc", folder.path().join("old.db").display());
    let make = "CREATE TABLE t (T INTEGER, A INTEGER, B INTEGER);
                WITH n(v) AS (VALUES (NULL), (1), (2), (3)) INSERT INTO t SELECT x.v, y.v, z.v FROM n x, n y, n z";
    let mut database = sqlx::SqliteConnection::connect(&url).await.unwrap();
    sqlx::raw_sql(make).execute(&mut database).await.unwrap();
    let connection = super::connection::Connection::new(&url, None).unwrap();
    let (table, key) = (connection.table("t").await.unwrap(), ["A".to_owned(), "B".to_owned()]);
    let all = connection
        .fetch(query::page(&table, query::WatermarkColumn::plain("T"), &key, &Cursor::Start, Some("2"), 99), 3)
        .await
        .unwrap();
    let all = table.rows(all.rows);
    assert_eq!(all.len(), 32);
    for (at, row) in all.iter().enumerate() {
        let cursor = Cursor::After(super::text(row, "T"), super::page_boundary::cursor_key(row, &key));
        for limit in [2, 6] {
            let queries = query::page_prefixes(
                &table,
                query::WatermarkColumn::plain("T"),
                &key,
                query::PageStart { cursor: &cursor, has_many_ties: true },
                Some("2"),
                limit,
            );
            assert_eq!(queries.len(), 1 + key.iter().filter(|column| row.text(column).is_some()).count());
            let page = table.rows(connection.fetch_page(queries, 3, limit).await.unwrap().rows);
            assert_eq!(page, all[at + 1..all.len().min(at + 1 + limit)], "{cursor:?}");
        }
    }
}

/// Combining results would skip a row that is committed between two statements.
#[tokio::test]
async fn page_comes_from_a_single_statement() {
    let connection = super::connection::Connection::new("sqlite:?mode=memory", None).unwrap();
    for (limit, expected) in [(1, "narrow"), (2, "whole")] {
        let statements = ["narrow", "whole"].map(|label| Query { sql: format!("SELECT '{label}'"), args: Vec::new() });
        let result = connection.fetch_page(statements.to_vec(), 1, limit).await.unwrap();
        assert_eq!((result.rows.len(), result.value()), (1, Some(expected)));
    }
}

/// A count that times out must neither block rows nor scan the whole table on every retry.
#[tokio::test]
async fn failed_count_is_reported_once_a_day_and_blocks_no_row() {
    use sqlx::Connection as _;
    let folder = tempfile::tempdir().unwrap();
    let url = format!("sqlite://{}?mode=rwc", folder.path().join("old.db").display());
    // `abs` fails on the smallest integer: on N for the pages, and on the row that no page returns for the count.
    let make = "CREATE TABLE t (ID INTEGER, T TEXT, N INTEGER); CREATE INDEX changes ON t (T, ID);
                INSERT INTO t VALUES (1, '2017-07-03 09:00:00', -9223372036854775808), (-9223372036854775808, NULL, 0);
                CREATE VIEW v AS SELECT ID, T, abs(N) AS N FROM t WHERE abs(ID) > 0";
    let mut database = sqlx::SqliteConnection::connect(&url).await.unwrap();
    sqlx::raw_sql(make).execute(&mut database).await.unwrap();
    let connection = super::connection::Connection::new(&url, None).unwrap();
    let options = "table = 'v'\nwatermark = 'T'".parse().unwrap();
    let object = ObjectOptions { name: "V".into(), key: vec!["ID".into()], options };
    let open = || super::SqlSource::new(&model::event::System::from("dibao"), &connection, &object).unwrap();
    let (mut source, today, before) = (open(), model::clock::today(), Some(std::time::Instant::now()));
    source.check_at = before;
    assert!(source.read(&Position::default(), 9).await.is_err());
    assert_eq!(source.check_at, before, "nothing is counted while a page fails");

    sqlx::raw_sql("UPDATE t SET N = 0").execute(&mut database).await.unwrap();
    let first = source.read(&Position::default(), 9).await.unwrap();
    assert_eq!((first.rows.len(), first.bad.len()), (1, 1));
    let fault = &first.bad[0].faults[0];
    assert!(fault.code == super::UNREADABLE_WATERMARK && fault.message.contains("cannot count"), "{fault}");
    assert!(super::cursor::PollState::from_position(&first.next).checked.contains('/'), "the position is not in format 1");

    // A second count would report this row.
    sqlx::raw_sql("UPDATE t SET ID = 2 WHERE T IS NULL").execute(&mut database).await.unwrap();
    let second = open().read(&first.next, 9).await.unwrap();
    assert!(second.bad.is_empty() || model::clock::today() != today);
}

/// After a mass update the next poll starts one millisecond later, which Oracle rejects for a `DATE` (ORA-01830).
#[test]
fn oracle_date_is_compared_with_whole_seconds() {
    for (value, argument) in [("2017-07-03 09:00:59.001", "2017-07-03 09:01:00"), ("2017-07-03 09:00:59", "2017-07-03 09:00:59")]
    {
        assert_eq!(Dialect::Oracle.format_argument("DATE", value), argument);
        assert_eq!(Dialect::Oracle.format_argument("TIMESTAMP(6)", value), value);
    }
}

/// Returns a source for the SQLite table `t` that the statements create, and a writable connection.
pub(super) async fn source_on(folder: &Path, make: &'static str, format: &str) -> (super::SqlSource, sqlx::SqliteConnection) {
    use sqlx::Connection as _;
    let url = format!("sqlite://{}?mode=rwc", folder.join("old.db").display());
    let mut database = sqlx::SqliteConnection::connect(&url).await.unwrap();
    sqlx::raw_sql(make).execute(&mut database).await.unwrap();
    let connection = super::connection::Connection::new(&url, None).unwrap();
    let options = format!("table = 't'\nwatermark = 'T'\nwatermark_format = '{format}'").parse().unwrap();
    let object = ObjectOptions { name: "T".into(), key: vec!["ID".into()], options };
    (super::SqlSource::new(&model::event::System::from("dibao"), &connection, &object).unwrap(), database)
}

/// Adds the table `c` as a child table.
fn with_child(source: &mut super::SqlSource) {
    let child: toml::Table = "name = 'M'\ntable = 'c'\non = 'ID'".parse().unwrap();
    source.children = vec![super::ChildTable::new(&child).unwrap()];
}

/// Sets `touch` to a column of the child table, as an adapter change would.
fn touched_by(source: &mut super::SqlSource, touch: &str) {
    with_child(source);
    (source.touch, source.table) = (Some(super::ChildWatermark::new(touch, &source.children).unwrap()), None);
}

/// The error must name the option, not report the database as unavailable.
#[tokio::test]
async fn settled_bound_is_rejected_if_the_detected_dialect_lacks_it() {
    let folder = tempfile::tempdir().unwrap();
    let (mut source, _database) = source_on(folder.path(), "CREATE TABLE t (ID INTEGER, T INTEGER)", "integer").await;
    source.upper = Some(super::UpperBound::Settled);
    let Err(Error::Refused(fault)) = source.read(&Position::default(), 9).await else { panic!("the read was not rejected") };
    assert!(fault.to_string().contains("`dialect`"), "{fault}");
}

/// With a time watermark the bound would lie in 1970, and the table would silently seem empty.
#[tokio::test]
async fn settled_bound_requires_a_counter_watermark() {
    let connection = super::connection::Connection::new("postgres://reader@127.0.0.1/old", None).unwrap();
    for (format, counts) in [("timestamp", false), ("unix", false), ("text", false), ("integer", true), ("rowversion", true)] {
        let options = format!("table = 't'\nwatermark = 'T'\nwatermark_format = '{format}'\nupper = 'settled'").parse().unwrap();
        let object = ObjectOptions { name: "T".into(), key: vec!["ID".into()], options };
        let faults = super::SqlSource::new(&model::event::System::from("dibao"), &connection, &object).err().unwrap_or_default();
        let reported: Vec<bool> = faults.iter().map(|fault| fault.message.contains("is a change counter")).collect();
        assert_eq!(reported, if counts { vec![] } else { vec![true] }, "{format}");
    }
}

/// If they could not be parsed, a small table would be read whole on each poll, and a large one would get no overlap.
#[tokio::test]
async fn unix_times_may_have_decimals() {
    let folder = tempfile::tempdir().unwrap();
    let make = "CREATE TABLE t (ID INTEGER, T REAL); INSERT INTO t VALUES (1, 1499043000.25), (2, 1499043660.5)";
    let (mut source, mut database) = source_on(folder.path(), make, "unix").await;
    let first = source.read(&Position::default(), 9).await.unwrap();
    assert_eq!((first.rows.len(), first.next.0["watermark"].as_str()), (2, Some("1499043360")));

    let released = serde_json::json!({"watermark": "-300", "last": ["1499043660.5", ["2"]], "high": 0});
    let upgraded = source.read(&Position(released), 9).await.unwrap();
    assert!(upgraded.rows.is_empty() && source.read(&upgraded.next, 9).await.unwrap().rows.is_empty());

    sqlx::raw_sql("INSERT INTO t VALUES (3, 1499043360.75)").execute(&mut database).await.unwrap();
    let late = source.read(&first.next, 9).await.unwrap();
    assert_eq!((late.rows.len(), source.read(&late.next, 9).await.unwrap().rows.len()), (1, 0));
}

#[tokio::test]
async fn milliseconds_read_as_seconds_hint_at_watermark_format() {
    let folder = tempfile::tempdir().unwrap();
    let make = "CREATE TABLE t (ID INTEGER, T INTEGER); INSERT INTO t VALUES (1, 1499043660123)";
    let (mut source, _database) = source_on(folder.path(), make, "unix").await;
    let batch = source.read(&Position::default(), 9).await.unwrap();
    assert!(batch.bad[0].faults[0].to_string().contains("`watermark_format`"));
}

/// A position in milliseconds would lie after every counter, and silently stop all rows.
#[tokio::test]
async fn changed_format_requests_a_reread_and_keeps_polling() {
    let folder = tempfile::tempdir().unwrap();
    let make = "CREATE TABLE t (ID INTEGER, T INTEGER); INSERT INTO t VALUES (1, 1499043660)";
    let (mut source, _database) = source_on(folder.path(), make, "unix").await;
    let first = source.read(&Position::default(), 9).await.unwrap();

    let (mut source, mut database) = source_on(folder.path(), "UPDATE t SET T = 1", "integer").await;
    let changed = source.read(&first.next, 9).await.unwrap();
    assert_eq!((changed.rows.len(), changed.reread_from.as_deref()), (0, Some("")));

    sqlx::raw_sql("INSERT INTO t VALUES (2, 2)").execute(&mut database).await.unwrap();
    let next = source.read(&changed.next, 9).await.unwrap();
    assert_eq!((next.rows.len(), next.reread_from), (1, None));
}

/// Comparing the old key's value with the new key would skip rows of that watermark.
#[tokio::test]
async fn key_change_during_a_poll_requests_a_reread() {
    for (max, expected) in [(2, Some("")), (9, None)] {
        let folder = tempfile::tempdir().unwrap();
        let make = "CREATE TABLE t (ID INTEGER, T INTEGER, B INTEGER); INSERT INTO t VALUES (1, 7, 3), (2, 7, 2), (3, 7, 1)";
        let (mut source, _database) = source_on(folder.path(), make, "integer").await;
        let first = source.read(&Position::default(), max).await.unwrap();
        (source.key, source.table) = (vec!["B".to_owned()], None);
        assert_eq!(source.read(&first.next, 9).await.unwrap().reread_from.as_deref(), expected, "{max}");
    }
}

/// A position in the old column could lie after all values of the new one.
#[tokio::test]
async fn changed_watermark_requests_a_reread_and_keeps_polling() {
    let folder = tempfile::tempdir().unwrap();
    let make =
        "CREATE TABLE t (ID INTEGER, T INTEGER, RV INTEGER); INSERT INTO t VALUES (1, 9001, 1), (2, 9002, 2), (3, 9003, 3)";
    let (mut source, mut database) = source_on(folder.path(), make, "integer").await;
    let first = source.read(&Position::default(), 9).await.unwrap();
    assert_eq!((first.rows.len(), first.reread_from), (3, None));

    (source.watermark, source.table) = ("RV".to_owned(), None);
    let under_way = source.read(&first.next, 2).await.unwrap();
    assert_eq!((under_way.rows.len(), under_way.more, under_way.reread_from.as_deref()), (0, true, None));
    let changed = source.read(&under_way.next, 2).await.unwrap();
    assert_eq!((changed.rows.len(), changed.more, changed.reread_from.as_deref()), (0, false, Some("")));

    sqlx::raw_sql("UPDATE t SET RV = 4 WHERE ID = 1").execute(&mut database).await.unwrap();
    let next = source.read(&changed.next, 9).await.unwrap();
    assert_eq!((next.rows.len(), next.reread_from), (1, None));
}

/// A position in the old column could lie after all values of the new one.
#[tokio::test]
async fn changed_touch_requests_a_reread_and_keeps_polling() {
    let folder = tempfile::tempdir().unwrap();
    let make = "CREATE TABLE t (ID INTEGER, T INTEGER); INSERT INTO t VALUES (1, 1), (2, 2); \
                CREATE TABLE c (ID INTEGER, A INTEGER, B INTEGER); INSERT INTO c VALUES (1, 9000, 1)";
    let (mut source, mut database) = source_on(folder.path(), make, "integer").await;
    source.overlap = 0;
    let mut position = Position::default();
    for (touch, expected) in [("c.A", None), ("c.A", None), ("c.B", Some(""))] {
        touched_by(&mut source, touch);
        let batch = source.read(&position, 9).await.unwrap();
        assert_eq!(batch.reread_from.as_deref(), expected, "{touch}");
        position = batch.next;
    }
    sqlx::raw_sql("UPDATE c SET B = 2").execute(&mut database).await.unwrap();
    let next = source.read(&position, 9).await.unwrap();
    assert_eq!((next.rows.len(), next.reread_from), (1, None));
}

/// In string order the later change lies before the poll position.
#[tokio::test]
async fn later_child_change_is_found_even_if_it_sorts_earlier() {
    let folder = tempfile::tempdir().unwrap();
    let make = "CREATE TABLE t (ID INTEGER, T TEXT); INSERT INTO t VALUES (1, '2017-01-01 09:00:00'), (2, '2017-07-01 09:00:00'); \
                CREATE TABLE c (ID INTEGER, A TEXT); INSERT INTO c VALUES (2, '2017-07-03T09:00:00')";
    let (mut source, mut database) = source_on(folder.path(), make, "timestamp").await;
    touched_by(&mut source, "c.A");
    let first = source.read(&Position::default(), 9).await.unwrap();
    sqlx::raw_sql("INSERT INTO c VALUES (1, '2017-07-03 10:00:00')").execute(&mut database).await.unwrap();
    let next = source.read(&first.next, 9).await.unwrap();
    let after = source.read(&next.next, 9).await.unwrap();
    assert_eq!([first.rows.len(), next.rows.len(), after.rows.len()], [2, 1, 0]);
}

/// Emitting a future-dated family for a member's change would make its next real change stale.
#[tokio::test]
async fn child_change_emits_no_parent_with_an_unusable_watermark() {
    let folder = tempfile::tempdir().unwrap();
    let make = "CREATE TABLE t (ID INTEGER, T TEXT); INSERT INTO t VALUES (1, '20170101090000'), (2, NULL), (3, '20990101090000'); \
                CREATE TABLE c (ID INTEGER, A TEXT); INSERT INTO c SELECT ID, '20170703090000' FROM t";
    let (mut source, _database) = source_on(folder.path(), make, "yyyymmddhh24miss").await;
    touched_by(&mut source, "c.A");
    assert_eq!(source.read(&Position::default(), 9).await.unwrap().rows.len(), 1);
}

/// Emitting parents again would show as a gap in reconciliation, and only a reread finds those of earlier children.
#[tokio::test]
async fn adding_touch_requests_a_reread_and_repeats_no_row() {
    let folder = tempfile::tempdir().unwrap();
    let make = "CREATE TABLE t (ID INTEGER, T TEXT); INSERT INTO t VALUES (1, '20170101090000'), (2, '20170201090000'), (3, '20170701090000'); \
                CREATE TABLE c (ID INTEGER, A TEXT); INSERT INTO c VALUES (1, '20170703085900'), (2, '20170703090000')";
    let (mut source, mut database) = source_on(folder.path(), make, "yyyymmddhh24miss").await;
    with_child(&mut source);
    let mut position = source.read(&Position::default(), 9).await.unwrap().next;
    touched_by(&mut source, "c.A");
    for expected in [Some(""), None] {
        let batch = source.read(&position, 9).await.unwrap();
        assert_eq!((batch.rows.len(), batch.reread_from.as_deref()), (0, expected));
        position = batch.next;
    }
    sqlx::raw_sql("UPDATE c SET A = '20170704090000' WHERE ID = 1").execute(&mut database).await.unwrap();
    assert_eq!(source.read(&position, 9).await.unwrap().rows.len(), 1);
}

/// A correction in a parent or child table must reach the records that are built from the other table.
#[tokio::test]
async fn shipped_adapters_follow_a_correction_in_the_joined_table() {
    let dibao = "CREATE TABLE DB_FAMILY (FAMILY_ID TEXT, MOD_TIME TEXT); \
                 INSERT INTO DB_FAMILY VALUES ('1', '20170101090000'), ('2', '20170701090000'); \
                 CREATE TABLE DB_MEMBER (MEMBER_ID TEXT, FAMILY_ID TEXT, MOD_TIME TEXT); \
                 INSERT INTO DB_MEMBER SELECT FAMILY_ID, FAMILY_ID, MOD_TIME FROM DB_FAMILY";
    let verify = "CREATE TABLE hd_request (req_no TEXT, updated_at TEXT); \
                  INSERT INTO hd_request VALUES ('1', '2017-01-01 09:00:00'), ('2', '2017-07-01 09:00:00'); \
                  CREATE TABLE hd_item (item_id TEXT, req_no TEXT, updated_at TEXT); \
                  INSERT INTO hd_item SELECT req_no, req_no, updated_at FROM hd_request";
    for (system, name, make, change) in [
        ("urban-dibao", "DB_FAMILY", dibao, "UPDATE DB_MEMBER SET MOD_TIME = '20170702090000' WHERE FAMILY_ID = '1'"),
        ("urban-dibao", "DB_MEMBER", dibao, "UPDATE DB_FAMILY SET MOD_TIME = '20170702090000' WHERE FAMILY_ID = '1'"),
        ("econ-verify", "hd_item", verify, "UPDATE hd_request SET updated_at = '2017-07-02 09:00:00' WHERE req_no = '1'"),
        ("econ-verify", "hd_request", verify, "UPDATE hd_item SET updated_at = '2017-07-02 09:00:00' WHERE req_no = '1'"),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let (other, mut database) = source_on(folder.path(), make, "text").await;
        let file = std::fs::read_to_string(Path::new("../../../adapters").join(system).join("adapter.toml")).unwrap();
        let spec: toml::Table = file.parse().unwrap();
        let options = spec["object"].as_array().unwrap().iter().find(|object| object["name"].as_str() == Some(name)).unwrap();
        let key = options["key"].clone().try_into().unwrap();
        let object = ObjectOptions { name: name.to_owned(), key, options: options.clone().try_into().unwrap() };
        let mut source = super::SqlSource::new(&system.into(), &other.connection, &object).unwrap();
        let first = source.read(&Position::default(), 9).await.unwrap();
        sqlx::raw_sql(change).execute(&mut database).await.unwrap();
        let next = source.read(&first.next, 9).await.unwrap();
        assert_eq!([first.rows.len(), next.rows.len()], [2, 1], "{name}");
    }
}

/// SQLite treats an unknown quoted name as a string, and would return it as the value of every row.
#[tokio::test]
async fn renamed_column_fails_the_read() {
    for make in [
        "CREATE TABLE t (ID INTEGER, T INTEGER, GONE TEXT); INSERT INTO t VALUES (1, 1, 'Y')",
        "CREATE TABLE t (id INTEGER, t INTEGER, gone TEXT); INSERT INTO t VALUES (1, 1, 'Y')",
    ] {
        let folder = tempfile::tempdir().unwrap();
        let (mut source, mut database) = source_on(folder.path(), make, "integer").await;
        source.columns = vec!["GONE".to_owned()];
        let first = source.read(&Position::default(), 9).await.unwrap();
        assert_eq!(first.rows[0].data.text("GONE"), Some("Y"));

        sqlx::raw_sql("ALTER TABLE t RENAME COLUMN GONE TO ended").execute(&mut database).await.unwrap();
        assert!(source.read(&first.next, 9).await.is_err(), "{make}");
        let Err(Error::Refused(fault)) = source.read(&first.next, 9).await else { panic!("the read was not rejected") };
        assert_eq!(fault.code, super::TABLE);
    }
}
