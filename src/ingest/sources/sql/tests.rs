//! The SQL for each server of the period, kept in `tests/golden/sql`: a change shows in every file that it touches.
//! `GOLDEN=write` writes them anew.

use std::{fs, path::Path};

use super::{
    catalogue,
    dialect::Dialect,
    order::SortProfile,
    query::{self, Cursor, Query},
    table::{Column, Table},
};
use crate::{Error, ObjectOptions, Position, Source};

/// The file, what is spoken, the version that the server tells, and its types for a key, a time, an amount and a counter.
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
    let spoken = dialect.for_server_version(version);
    let numbered = matches!(dialect, Dialect::Sqlite | Dialect::Postgres | Dialect::Kingbase);
    let mut table =
        Table { dialect: spoken, numbered, name: "dibao.T_HJXX".into(), columns, folded: false, order: SortProfile::default() };
    let (key, time) = (["ID".to_owned()], "2017-07-03 09:00:00".to_owned());
    let after = Cursor::After(time.clone(), vec!["7".into()]);
    let counted = Cursor::After("00000000000007D1".into(), vec!["7".into()]);
    let plain = |sql: &str| Query { sql: sql.to_owned(), args: Vec::new() };
    let mut all: Vec<Query> = catalogue::session(spoken, version).iter().map(|sql| plain(sql)).collect();
    all.extend(catalogue::tables(spoken).map(plain));
    all.extend([catalogue::columns(spoken), catalogue::key(spoken)].into_iter().flatten().map(|catalogue| plain(catalogue.sql)));
    all.push(query::sample_rows(&table, 500));
    all.push(query::page(&table, ("MOD_TIME", false), &key, &Cursor::Start, None, 512));
    all.extend(query::page_prefixes(&table, ("MOD_TIME", false), &key, (&after, true), Some(&time), 512));
    all.push(query::page(&table, ("RV", false), &key, &counted, None, 512));
    all.push(query::max_watermark(&table, "RV"));
    all.push(query::count_unreadable(&table, "MOD_TIME", Some(&time), false));
    all.push(query::remaining_rows(&table, ("MOD_TIME", false), &key, &after, &["7".to_owned()], 512));
    all.push(query::children(&table, "ID", &["7".into(), "8".into()], 20_000));
    all.extend(spoken.committed_counter_sql().map(plain));
    if matches!(spoken, Dialect::Generic | Dialect::Dameng) {
        all.push(query::null_order_probe(&table, "RV"));
    }
    if spoken != Dialect::Generic {
        all.push(query::count_lengths(&table, "RV"));
        table.order.padded = Some("RV".to_owned());
        all.push(query::max_watermark(&table, "RV"));
    }
    all
}

#[test]
fn each_server_gets_the_sql_that_it_understands() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../tests/golden/sql");
    for (name, dialect, version, kinds) in SERVERS {
        let shown = |query: &Query| {
            let args: Vec<&str> = query.args.iter().flatten().map(String::as_str).collect();
            let args = if args.is_empty() { String::new() } else { format!("-- {}\n", args.join(" | ")) };
            format!("{};\n{args}\n", query.sql)
        };
        let text: String = statements(dialect, version, kinds).iter().map(shown).collect();
        let file = folder.join(format!("{name}.sql"));
        if std::env::var("GOLDEN").is_ok_and(|word| word == "write") {
            fs::create_dir_all(&folder).unwrap();
            fs::write(&file, &text).unwrap();
        }
        assert_eq!(fs::read_to_string(&file).unwrap_or_default(), text, "{name}");
    }
}

/// What a server of a time did not know yet is in none of its statements.
#[test]
fn no_server_is_asked_for_what_came_later() {
    let all = |name: &str| {
        let (_, dialect, version, kinds) = SERVERS.into_iter().find(|(known, ..)| *known == name).unwrap();
        statements(dialect, version, kinds).into_iter().map(|query| query.sql).collect::<Vec<_>>().join("\n")
    };
    for (name, words) in [
        ("mysql-5.1", &["READ ONLY", "DATETIME(6)"][..]),
        ("mysql-5.5", &["READ ONLY", "DATETIME(6)"]),
        ("oracle-9i-to-19c", &["FETCH FIRST", "LIMIT"]),
        ("sql-server-2000-to-2022", &["FETCH FIRST", "OFFSET", "TOP (", "SCHEMA_NAME()", "DATETIME2"]),
    ] {
        let text = all(name);
        words.iter().for_each(|word| assert!(!text.contains(word), "{name}: {word}"));
    }
    assert!(all("mysql-5.6").contains("READ ONLY") && all("mariadb-10").contains("DATETIME(6)"));
}

#[test]
fn a_dialect_goes_with_its_url() {
    use super::connection::Connection;
    let open = |url: &str, dialect: Dialect| Connection::new(url, Some(dialect)).map(|connection| connection.dialect);
    assert_eq!(open("postgres://u@127.0.0.1:1/x", Dialect::Kingbase).ok(), Some(Dialect::Kingbase));
    assert_eq!(open("mysql://u@127.0.0.1:1/x", Dialect::OldMySql).ok(), Some(Dialect::OldMySql));
    assert!(open("mysql://u@127.0.0.1:1/x", Dialect::Oracle).is_err() && open("odbc:x", Dialect::Sqlite).is_err());
    let named = ["Microsoft SQL Server", "Oracle", "MariaDB", "DM DATABASE MANAGEMENT SYSTEM", "PostgreSQL"]
        .map(Dialect::from_product_name);
    assert_eq!(named, [Some(Dialect::Mssql), Some(Dialect::Oracle), Some(Dialect::MySql), None, None]);
}

/// A pilot in another database had counters; the row versions of production came as hexadecimal, and were none.
#[test]
fn row_versions_are_known_by_their_column() {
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

/// To SQL Server a time without a zone is one of Greenwich, to Oracle one of the session.
#[test]
fn a_column_with_zones_is_compared_with_a_time_that_has_one() {
    for (dialect, kind) in [(Dialect::Mssql, "datetimeoffset"), (Dialect::Oracle, "TIMESTAMP(6) WITH TIME ZONE")] {
        assert_eq!(dialect.format_argument(kind, "2017-07-03 09:00:00"), "2017-07-03 09:00:00.000+08:00");
        assert_eq!(dialect.format_argument(kind, "2017-07-03 01:00:00.1234567 +00:00"), "2017-07-03 01:00:00.1234567 +00:00");
    }
    assert_eq!(Dialect::Mssql.format_argument("datetime2", "2017-07-03 09:00:00"), "2017-07-03 09:00:00");
}

/// From every row, with NULL in either column of the key, and with pages that any of the statements fills.
#[tokio::test]
async fn a_page_in_a_crowd_has_the_same_rows() {
    use sqlx::Connection as _;
    let folder = tempfile::tempdir().unwrap();
    let url = format!("sqlite://{}?mode=rwc", folder.path().join("old.db").display());
    let make = "CREATE TABLE t (T INTEGER, A INTEGER, B INTEGER);
                WITH n(v) AS (VALUES (NULL), (1), (2), (3)) INSERT INTO t SELECT x.v, y.v, z.v FROM n x, n y, n z";
    let mut database = sqlx::SqliteConnection::connect(&url).await.unwrap();
    sqlx::raw_sql(make).execute(&mut database).await.unwrap();
    let connection = super::connection::Connection::new(&url, None).unwrap();
    let (table, key) = (connection.table("t").await.unwrap(), ["A".to_owned(), "B".to_owned()]);
    let all = connection.fetch(query::page(&table, ("T", false), &key, &Cursor::Start, Some("2"), 99), 3).await.unwrap();
    let all = table.rows(all.rows);
    assert_eq!(all.len(), 32);
    for (at, row) in all.iter().enumerate() {
        let cursor = Cursor::After(super::text(row, "T"), super::page_boundary::cursor_key(row, &key));
        for limit in [2, 6] {
            let beginnings = query::page_prefixes(&table, ("T", false), &key, (&cursor, true), Some("2"), limit);
            assert_eq!(beginnings.len(), 1 + key.iter().filter(|column| row.text(column).is_some()).count());
            let page = table.rows(connection.fetch_page(beginnings, 3, limit).await.unwrap().rows);
            assert_eq!(page, all[at + 1..all.len().min(at + 1 + limit)], "{cursor:?}");
        }
    }
}

/// Joined answers would pass over a row that is committed between their statements.
#[tokio::test]
async fn a_page_is_the_answer_of_one_statement() {
    let connection = super::connection::Connection::new("sqlite:?mode=memory", None).unwrap();
    for (limit, expected) in [(1, "narrow"), (2, "whole")] {
        let statements = ["narrow", "whole"].map(|word| Query { sql: format!("SELECT '{word}'"), args: Vec::new() });
        let answer = connection.fetch_page(statements.to_vec(), 1, limit).await.unwrap();
        assert_eq!((answer.rows.len(), answer.value()), (1, Some(expected)));
    }
}

/// Where the count ran out of time no row came any more, and each try went through the whole table; so did each try of a page.
#[tokio::test]
async fn a_count_that_fails_is_told_once_a_day_and_holds_up_no_row() {
    use sqlx::Connection as _;
    let folder = tempfile::tempdir().unwrap();
    let url = format!("sqlite://{}?mode=rwc", folder.path().join("old.db").display());
    // `abs` fails at the least number: for the pages at N, for the count at the row that no page comes to.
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
    assert!(fault.code == super::UNREADABLE_WATERMARK && fault.message.contains("could not be counted"), "{fault}");
    assert!(super::cursor::PollState::from_position(&first.next).checked.contains('/'), "it is no place of the released version");

    // A second count would tell of this row.
    sqlx::raw_sql("UPDATE t SET ID = 2 WHERE T IS NULL").execute(&mut database).await.unwrap();
    let second = open().read(&first.next, 9).await.unwrap();
    assert!(second.bad.is_empty() || model::clock::today() != today);
}

/// After a mass update the next poll began a millisecond behind it, which Oracle refuses for a `DATE` (ORA-01830).
#[test]
fn a_date_of_oracle_is_compared_with_whole_seconds() {
    for (value, argument) in [("2017-07-03 09:00:59.001", "2017-07-03 09:01:00"), ("2017-07-03 09:00:59", "2017-07-03 09:00:59")]
    {
        assert_eq!(Dialect::Oracle.format_argument("DATE", value), argument);
        assert_eq!(Dialect::Oracle.format_argument("TIMESTAMP(6)", value), value);
    }
}

/// A source on a table `t` of SQLite that these statements make, and a connection that may write.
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

/// Gives it the rows of a table `c` as children.
fn with_child(source: &mut super::SqlSource) {
    let child: toml::Table = "name = 'M'\ntable = 'c'\non = 'ID'".parse().unwrap();
    source.children = vec![super::ChildTable::new(&child).unwrap()];
}

/// As after a change of its adapter, by which a column of these children brings their parents.
fn touched_by(source: &mut super::SqlSource, touch: &str) {
    with_child(source);
    (source.touch, source.table) = (Some(super::ChildWatermark::new(touch, &source.children).unwrap()), None);
}

/// An empty statement was sent, and the database was said to be away.
#[tokio::test]
async fn a_dialect_that_turns_out_to_know_no_settled_end_is_told() {
    let folder = tempfile::tempdir().unwrap();
    let (mut source, _database) = source_on(folder.path(), "CREATE TABLE t (ID INTEGER, T INTEGER)", "integer").await;
    source.upper = Some(super::UpperBound::Settled);
    let Err(Error::Refused(fault)) = source.read(&Position::default(), 9).await else { panic!("it is not refused") };
    assert!(fault.to_string().contains("`dialect`"), "{fault}");
}

/// Beside a time the end lay in 1970: the table seemed empty for ever, without a fault.
#[tokio::test]
async fn a_settled_end_needs_a_counter() {
    let connection = super::connection::Connection::new("postgres://reader@127.0.0.1/old", None).unwrap();
    for (format, counts) in [("timestamp", false), ("unix", false), ("text", false), ("integer", true), ("rowversion", true)] {
        let options = format!("table = 't'\nwatermark = 'T'\nwatermark_format = '{format}'\nupper = 'settled'").parse().unwrap();
        let object = ObjectOptions { name: "T".into(), key: vec!["ID".into()], options };
        let faults = super::SqlSource::new(&model::event::System::from("dibao"), &connection, &object).err().unwrap_or_default();
        let told: Vec<bool> = faults.iter().map(|fault| fault.message.contains("counts changes")).collect();
        assert_eq!(told, if counts { vec![] } else { vec![true] }, "{format}");
    }
}

/// They had no place: a small table was read whole at each poll, and in a large one no poll looked back.
#[tokio::test]
async fn times_since_1970_may_have_decimals() {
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

/// The rows were said to be wrong.
#[tokio::test]
async fn milliseconds_that_are_taken_for_seconds_lead_to_the_option() {
    let folder = tempfile::tempdir().unwrap();
    let make = "CREATE TABLE t (ID INTEGER, T INTEGER); INSERT INTO t VALUES (1, 1499043660123)";
    let (mut source, _database) = source_on(folder.path(), make, "unix").await;
    let batch = source.read(&Position::default(), 9).await.unwrap();
    assert!(batch.bad[0].faults[0].to_string().contains("`watermark_format`"));
}

/// The place in milliseconds lay behind every counter: no row came any more, and nothing told of it.
#[tokio::test]
async fn another_format_has_the_table_read_again_and_is_followed() {
    let folder = tempfile::tempdir().unwrap();
    let make = "CREATE TABLE t (ID INTEGER, T INTEGER); INSERT INTO t VALUES (1, 1499043660)";
    let (mut source, _database) = source_on(folder.path(), make, "unix").await;
    let first = source.read(&Position::default(), 9).await.unwrap();

    let (mut source, mut database) = source_on(folder.path(), "UPDATE t SET T = 1", "integer").await;
    let changed = source.read(&first.next, 9).await.unwrap();
    assert_eq!((changed.rows.len(), changed.again.as_deref()), (0, Some("")));

    sqlx::raw_sql("INSERT INTO t VALUES (2, 2)").execute(&mut database).await.unwrap();
    let next = source.read(&changed.next, 9).await.unwrap();
    assert_eq!((next.rows.len(), next.again), (1, None));
}

/// The value of the first key was held against the second: rows of that watermark with a lower one never came.
#[tokio::test]
async fn another_key_in_the_middle_of_a_poll_has_the_table_read_again() {
    for (max, again) in [(2, Some("")), (9, None)] {
        let folder = tempfile::tempdir().unwrap();
        let make = "CREATE TABLE t (ID INTEGER, T INTEGER, B INTEGER); INSERT INTO t VALUES (1, 7, 3), (2, 7, 2), (3, 7, 1)";
        let (mut source, _database) = source_on(folder.path(), make, "integer").await;
        let first = source.read(&Position::default(), max).await.unwrap();
        (source.key, source.table) = (vec!["B".to_owned()], None);
        assert_eq!(source.read(&first.next, 9).await.unwrap().again.as_deref(), again, "{max}");
    }
}

/// The place among the values of the first column lay behind all of the second: no row came any more.
#[tokio::test]
async fn another_watermark_has_the_table_read_again_and_is_followed() {
    let folder = tempfile::tempdir().unwrap();
    let make =
        "CREATE TABLE t (ID INTEGER, T INTEGER, RV INTEGER); INSERT INTO t VALUES (1, 9001, 1), (2, 9002, 2), (3, 9003, 3)";
    let (mut source, mut database) = source_on(folder.path(), make, "integer").await;
    let first = source.read(&Position::default(), 9).await.unwrap();
    assert_eq!((first.rows.len(), first.again), (3, None));

    (source.watermark, source.table) = ("RV".to_owned(), None);
    let under_way = source.read(&first.next, 2).await.unwrap();
    assert_eq!((under_way.rows.len(), under_way.more, under_way.again.as_deref()), (0, true, None));
    let changed = source.read(&under_way.next, 2).await.unwrap();
    assert_eq!((changed.rows.len(), changed.more, changed.again.as_deref()), (0, false, Some("")));

    sqlx::raw_sql("UPDATE t SET RV = 4 WHERE ID = 1").execute(&mut database).await.unwrap();
    let next = source.read(&changed.next, 9).await.unwrap();
    assert_eq!((next.rows.len(), next.again), (1, None));
}

/// The place among the values of the first column lay behind all of the second: no child brought its parent any more.
#[tokio::test]
async fn another_touch_has_the_table_read_again_and_is_followed() {
    let folder = tempfile::tempdir().unwrap();
    let make = "CREATE TABLE t (ID INTEGER, T INTEGER); INSERT INTO t VALUES (1, 1), (2, 2); \
                CREATE TABLE c (ID INTEGER, A INTEGER, B INTEGER); INSERT INTO c VALUES (1, 9000, 1)";
    let (mut source, mut database) = source_on(folder.path(), make, "integer").await;
    source.overlap = 0;
    let mut position = Position::default();
    for (touch, again) in [("c.A", None), ("c.A", None), ("c.B", Some(""))] {
        touched_by(&mut source, touch);
        let batch = source.read(&position, 9).await.unwrap();
        assert_eq!(batch.again.as_deref(), again, "{touch}");
        position = batch.next;
    }
    sqlx::raw_sql("UPDATE c SET B = 2").execute(&mut database).await.unwrap();
    let next = source.read(&position, 9).await.unwrap();
    assert_eq!((next.rows.len(), next.again), (1, None));
}

/// As a text it lay before the place of the poll, and its parent never came.
#[tokio::test]
async fn a_later_change_of_a_child_may_be_the_smaller_text() {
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

/// A family that was dated months ahead came by its member, and the end of its aid was old news then.
#[tokio::test]
async fn a_child_brings_no_parent_that_pages_leave_out() {
    let folder = tempfile::tempdir().unwrap();
    let make = "CREATE TABLE t (ID INTEGER, T TEXT); INSERT INTO t VALUES (1, '20170101090000'), (2, NULL), (3, '20990101090000'); \
                CREATE TABLE c (ID INTEGER, A TEXT); INSERT INTO c SELECT ID, '20170703090000' FROM t";
    let (mut source, _database) = source_on(folder.path(), make, "yyyymmddhh24miss").await;
    touched_by(&mut source, "c.A");
    assert_eq!(source.read(&Position::default(), 9).await.unwrap().rows.len(), 1);
}

/// The parents of the latest children came once more and were a gap in the books; those of earlier children never came.
#[tokio::test]
async fn a_touch_that_is_added_has_the_table_read_again_and_repeats_nothing() {
    let folder = tempfile::tempdir().unwrap();
    let make = "CREATE TABLE t (ID INTEGER, T TEXT); INSERT INTO t VALUES (1, '20170101090000'), (2, '20170201090000'), (3, '20170701090000'); \
                CREATE TABLE c (ID INTEGER, A TEXT); INSERT INTO c VALUES (1, '20170703085900'), (2, '20170703090000')";
    let (mut source, mut database) = source_on(folder.path(), make, "yyyymmddhh24miss").await;
    with_child(&mut source);
    let mut position = source.read(&Position::default(), 9).await.unwrap().next;
    touched_by(&mut source, "c.A");
    for again in [Some(""), None] {
        let batch = source.read(&position, 9).await.unwrap();
        assert_eq!((batch.rows.len(), batch.again.as_deref()), (0, again));
        position = batch.next;
    }
    sqlx::raw_sql("UPDATE c SET A = '20170704090000' WHERE ID = 1").execute(&mut database).await.unwrap();
    assert_eq!(source.read(&position, 9).await.unwrap().rows.len(), 1);
}

/// A corrected member stayed wrong in its household; members and items stayed in the county that their family or request had by mistake.
/// A report kept the sums and the verdict of an item that was corrected.
#[tokio::test]
async fn the_shipped_adapters_follow_a_correction_in_the_other_table() {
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

/// SQLite gave the former name as the value of every row: a mark of deletion was none any more.
#[tokio::test]
async fn a_column_that_is_renamed_gives_no_row() {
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
        let Err(Error::Refused(fault)) = source.read(&first.next, 9).await else { panic!("it is not refused") };
        assert_eq!(fault.code, super::TABLE);
    }
}
