//! One test suite that runs on every kind of source database.

use std::collections::BTreeMap;

use rand::{RngExt, SeedableRng, rngs::StdRng};
use sqlx::{AnyPool, AssertSqlSafe, any::AnyPoolOptions};

use super::*;
use crate::support::{eventually, mariadb::MariaDb, postgres::Postgres, unique};
use texts::{gbk_stored_in_latin1_columns_is_decoded, identifiers_may_be_chinese};

mod texts;

/// How the source connects to a database.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Driver {
    Sqlite,
    Postgres,
    MariaDb,
    OdbcPostgres,
    OdbcMariaDb,
    /// The generic dialect: standard SQL and the driver's metadata only.
    OdbcGeneric,
}

/// A database for one test. The test writes to it natively, and the source reads it through the given driver.
pub struct Db {
    pool: AnyPool,
    /// The lines of `[source]`.
    pub source: String,
    driver: Driver,
    url: String,
}

impl Db {
    pub async fn sqlite(fixture: &Fixture) -> Self {
        Self::open(fixture, Driver::Sqlite).await
    }

    pub async fn open(fixture: &Fixture, driver: Driver) -> Self {
        sqlx::any::install_default_drivers();
        let url = match driver.server() {
            Server::Sqlite => format!("sqlite://{}", fixture.folder.path().join("legacy.db").display()),
            Server::Postgres => Postgres::database().await,
            Server::MariaDb => MariaDb::database().await,
        };
        let made = if driver == Driver::Sqlite { format!("{url}?mode=rwc") } else { url.clone() };
        let pool = AnyPoolOptions::new().max_connections(1).connect(&made).await.unwrap();
        let source = driver.source(&url);
        let db = Self { pool, source, driver, url };
        if driver.server() == Server::MariaDb {
            db.run("SET SESSION sql_mode = 'ANSI_QUOTES'").await;
        }
        db
    }

    pub async fn run(&self, sql: &str) {
        sqlx::raw_sql(AssertSqlSafe(sql.to_owned())).execute(&self.pool).await.unwrap_or_else(|error| panic!("{sql}: {error}"));
    }

    pub async fn tables(&self) {
        self.run(
            "CREATE TABLE \"T_FAMILY\" (\"ID\" VARCHAR(32) PRIMARY KEY, \"NAME\" VARCHAR(50), \"INCOME\" NUMERIC(10, 2), \"MOD_TIME\" VARCHAR(14));
             CREATE TABLE \"T_MEMBER\" (\"MEMBER_ID\" INTEGER PRIMARY KEY, \"ID\" VARCHAR(32), \"NAME\" VARCHAR(50))",
        )
        .await;
    }

    pub async fn put(&self, id: &str, name: &str, time: &str) {
        let sql = format!(
            "DELETE FROM \"T_FAMILY\" WHERE \"ID\" = '{id}'; INSERT INTO \"T_FAMILY\" VALUES ('{id}', '{name}', NULL, '{time}')"
        );
        self.run(&sql).await;
    }

    pub fn source(&self, fixture: &Fixture, object: &str) -> Box<dyn Source> {
        fixture.open(&format!("kind = 'sql'\n{}", self.source), object).unwrap()
    }

    /// The same database through an account that may only read its tables.
    async fn read_only(&self) -> Self {
        let name = unique("ro");
        match self.driver.server() {
            Server::Sqlite => {}
            Server::Postgres => {
                self.run(&format!("CREATE ROLE {name} LOGIN; GRANT SELECT ON ALL TABLES IN SCHEMA public TO {name}")).await;
            }
            Server::MariaDb => {
                let database = self.url.rsplit_once('/').unwrap().1;
                self.run(&format!("CREATE USER {name}@'127.0.0.1'; GRANT SELECT ON {database}.* TO {name}@'127.0.0.1'")).await;
            }
        }
        let (scheme, rest) = self.url.split_once("://").unwrap();
        let url = match rest.split_once('@') {
            Some((_, host)) => format!("{scheme}://{name}@{host}"),
            None => self.url.clone(),
        };
        Self { pool: self.pool.clone(), source: self.driver.source(&url), driver: self.driver, url }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Server {
    Sqlite,
    Postgres,
    MariaDb,
}

impl Driver {
    fn server(self) -> Server {
        match self {
            Self::Sqlite => Server::Sqlite,
            Self::Postgres => Server::Postgres,
            Self::MariaDb => Server::MariaDb,
            Self::OdbcPostgres | Self::OdbcGeneric => Server::Postgres,
            Self::OdbcMariaDb => Server::MariaDb,
        }
    }

    fn source(self, url: &str) -> String {
        match self {
            Self::Sqlite | Self::Postgres | Self::MariaDb => format!("url = '{url}'"),
            Self::OdbcPostgres => odbc("PostgreSQL Unicode", "postgres", url),
            Self::OdbcMariaDb => odbc("MariaDB Unicode", "mysql", url),
            Self::OdbcGeneric => odbc("PostgreSQL Unicode", "generic", url),
        }
    }
}

pub fn odbc(driver: &str, dialect: &str, url: &str) -> String {
    let url = url::Url::parse(url).unwrap();
    let database = url.path().trim_start_matches('/');
    let (host, port, user) = (url.host_str().unwrap(), url.port().unwrap(), url.username());
    let password = url.password().unwrap_or_default();
    format!(
        "url = 'odbc:Driver={{{driver}}};Server={host};Port={port};Database={database};UID={user};PWD={password}'\ndialect = '{dialect}'"
    )
}

pub const OBJECT: &str =
    "table = 'T_FAMILY'\nkey = ['ID']\nwatermark = 'MOD_TIME'\nwatermark_format = 'yyyymmddhh24miss'\noverlap = '5m'";

pub fn ids(rows: &[Value]) -> Vec<&str> {
    rows.iter().map(|row| row["ID"].as_str().unwrap()).collect()
}

async fn equal_watermarks_and_late_commits(fixture: &Fixture, db: &Db) {
    db.tables().await;
    // Ten rows of one second, read three at a time.
    for id in 0..10 {
        db.put(&format!("F{id}"), "a", "20170703090000").await;
    }
    let (mut source, mut position) = (db.source(fixture, OBJECT), Position::default());
    assert_eq!(drain(&mut *source, &mut position).await.0.len(), 10);
    // Without changes nothing is read, even by a new process.
    assert_eq!(drain(&mut *source, &mut position).await.0.len(), 0);
    let mut source = db.source(fixture, OBJECT);
    assert_eq!(drain(&mut *source, &mut position).await.0.len(), 0);
    // A smaller key in the same second, a commit four minutes late, and a row changed without a new time stamp.
    db.put("E0", "b", "20170703090000").await;
    db.put("L1", "b", "20170703085600").await;
    db.put("F3", "changed", "20170703090000").await;
    assert_eq!(ids(&drain(&mut *source, &mut position).await.0), ["L1", "E0", "F3"]);
    // A row older than the overlap window is not read.
    db.put("OLD", "b", "20170703080000").await;
    db.put("NEW", "b", "20170703100000").await;
    assert_eq!(ids(&drain(&mut *source, &mut position).await.0), ["NEW"]);
    assert_eq!(drain(&mut *source, &mut position).await.0.len(), 0);
}

/// Each database has its own lossless types. Values are always returned as exact text.
async fn values_are_read_as_exact_text(fixture: &Fixture, db: &Db) {
    if is_generic_odbc(db.driver) {
        return;
    }
    let (table, rows, expected) = match db.driver.server() {
        Server::Sqlite => (
            "id INTEGER PRIMARY KEY, n TEXT, f REAL, m REAL, d TEXT, b BLOB, t TEXT",
            "(9007199254740993, '480.10', 0.1, 480.1, '0000-00-00', x'00ff', '2017-07-03 09:00:00.123')",
            json!({"id": "9007199254740993", "n": "480.10", "f": "0.1", "m": "480.1", "d": "0000-00-00", "b": "00ff",
                "t": "2017-07-03 09:00:00.123"}),
        ),
        Server::Postgres => (
            "id BIGINT, n NUMERIC(20, 4), f FLOAT4, m MONEY, d DATE, b BYTEA, t TIMESTAMP, PRIMARY KEY (id)",
            "(9007199254740993, 480.10, 123456.78, 12.5, 'infinity', '\\x00ff', '2017-07-03 09:00:00.123456')",
            json!({"id": "9007199254740993", "n": "480.1000", "f": "123456.78", "m": "12.50", "d": "infinity", "b": "00ff",
                "t": "2017-07-03 09:00:00.123456"}),
        ),
        Server::MariaDb => (
            "id BIGINT UNSIGNED PRIMARY KEY, n DECIMAL(20, 4), f FLOAT, m DOUBLE, d DATE, b BLOB, t DATETIME(6)",
            "(9007199254740993, 480.10, 123456.78, 480.1, '0000-00-00', x'00ff', '2017-07-03 09:00:00.123456')",
            json!({"id": "9007199254740993", "n": "480.1000", "f": "123456.78", "m": "480.1", "d": "0000-00-00", "b": "00ff",
                "t": "2017-07-03 09:00:00.123456"}),
        ),
    };
    db.run(&format!(
        "CREATE TABLE t ({table}); INSERT INTO t VALUES {rows}, (2, NULL, NULL, NULL, NULL, NULL, '2017-07-03 09:00:00')"
    ))
    .await;
    let object = "table = 't'\nkey = ['id']\nwatermark = 't'";
    let (mut source, mut position) = (db.source(fixture, object), Position::default());
    let (rows, faults) = drain(&mut *source, &mut position).await;
    assert_eq!((faults, &rows[1]), (vec![], &expected));
    assert_eq!((&rows[0]["n"], &rows[0]["d"]), (&Value::Null, &Value::Null));
    // The position is stored in the database's own text form and still compares correctly.
    db.run("INSERT INTO t VALUES (1, NULL, NULL, NULL, NULL, NULL, '2017-07-03 08:56:00')").await;
    let late = drain(&mut *source, &mut position).await.0;
    assert_eq!(late.iter().map(|row| &row["id"]).collect::<Vec<_>>(), ["1"]);
    assert_eq!(drain(&mut *source, &mut position).await.0.len(), 0);
}

/// Whether the ODBC driver alone converts values to text, so that non-standard types have no fixed format.
fn is_generic_odbc(driver: Driver) -> bool {
    format!("{driver:?}") == "OdbcGeneric"
}

async fn null_and_the_empty_text_differ(fixture: &Fixture, db: &Db) {
    db.tables().await;
    db.put("A", "", "20170703090000").await;
    db.run("INSERT INTO \"T_FAMILY\" VALUES ('B', NULL, NULL, '20170703090001')").await;
    let (mut source, mut position) = (db.source(fixture, OBJECT), Position::default());
    let rows = drain(&mut *source, &mut position).await.0;
    assert_eq!((&rows[0]["NAME"], &rows[1]["NAME"]), (&json!(""), &Value::Null));
}

async fn unix_seconds_work_as_a_watermark(fixture: &Fixture, db: &Db) {
    db.run("CREATE TABLE t (id INTEGER PRIMARY KEY, s BIGINT)").await;
    let now = model::clock::now().unix_timestamp();
    db.run(&format!("INSERT INTO t VALUES (1, 1499043600), (2, 1499043600), (3, {}), (4, NULL)", now + 400_000)).await;
    let object = "table = 't'\nkey = ['id']\nwatermark = 's'\nwatermark_format = 'unix'\noverlap = '1m'";
    let (mut source, mut position) = (db.source(fixture, object), Position::default());
    let (rows, faults) = drain(&mut *source, &mut position).await;
    assert_eq!((rows.len(), faults.len()), (2, 1));
    assert_eq!(faults[0].code, sources::sql::UNREADABLE_WATERMARK);
    db.run("INSERT INTO t VALUES (5, 1499043541), (6, 1499043539), (7, 1499043600)").await;
    let rows = drain(&mut *source, &mut position).await.0;
    assert_eq!(rows.iter().map(|row| &row["id"]).collect::<Vec<_>>(), ["5", "7"]);
}

/// Counters and keys have one to six digits, with many rows per counter value. Pages must follow numeric order, not text order,
/// so that no row is skipped.
async fn counters_cross_powers_of_ten(fixture: &Fixture, db: &Db) {
    let mut random = StdRng::seed_from_u64(20_170_703);
    db.run("CREATE TABLE t (id INTEGER PRIMARY KEY, rv BIGINT)").await;
    let mut number = |digits: u32, least: i64| {
        let digits = random.random_range(0..=digits);
        10_i64.pow(digits) + random.random_range(-least..10_i64.pow(digits))
    };
    let rows: BTreeMap<i64, i64> = (0..400).map(|_| (number(6, 0), number(5, 1))).collect();
    let values: Vec<String> = rows.iter().map(|(id, rv)| format!("({id}, {rv})")).collect();
    db.run(&format!("INSERT INTO t VALUES {}", values.join(", "))).await;
    for upper in ["", "\nupper = 'max'"] {
        let object = format!("table = 't'\nkey = ['id']\nwatermark = 'rv'\nwatermark_format = 'integer'\noverlap = 0{upper}");
        let (mut source, mut position) = (db.source(fixture, &object), Position::default());
        let read = drain(&mut *source, &mut position).await.0;
        let number = |row: &Value, column: &str| row[column].as_str().unwrap().parse::<i64>().unwrap();
        let read: Vec<(i64, i64)> = read.iter().map(|row| (number(row, "rv"), number(row, "id"))).collect();
        let mut expected: Vec<(i64, i64)> = rows.iter().map(|(id, rv)| (*rv, *id)).collect();
        expected.sort_unstable();
        assert_eq!(read, expected, "{upper}");
    }
}

async fn poll_stops_at_the_upper_bound_it_started_with(fixture: &Fixture, db: &Db) {
    db.run("CREATE TABLE t (id INTEGER PRIMARY KEY, v BIGINT)").await;
    let object = "table = 't'\nkey = ['id']\nwatermark = 'v'\nwatermark_format = 'integer'\noverlap = 0\nupper = 'max'";
    let (mut source, mut position) = (db.source(fixture, object), Position::default());
    assert_eq!(drain(&mut *source, &mut position).await.0.len(), 0);
    db.run("INSERT INTO t VALUES (1, 9007199254740993), (2, 9007199254740994), (3, 9007199254740995)").await;
    let first = source.read(&position, 2).await.unwrap();
    assert!(first.more && first.rows.len() == 2);
    // Rows written during a poll belong to the next poll.
    db.run("INSERT INTO t VALUES (4, 9007199254740996)").await;
    let mut source = db.source(fixture, object);
    let second = source.read(&first.next, 2).await.unwrap();
    assert_eq!(second.rows.iter().map(|row| row.data["id"].as_str().unwrap()).collect::<Vec<_>>(), ["3"]);
    let mut position = second.next;
    assert_eq!(drain(&mut *source, &mut position).await.0.len(), 1);
}

async fn values_are_bound_and_names_checked(fixture: &Fixture, db: &Db) {
    db.tables().await;
    for (at, id) in ["O''B\"--", "a; DROP TABLE x", "张三%_", "\\"].iter().enumerate() {
        let id = if db.driver.server() == Server::MariaDb { id.replace('\\', "\\\\") } else { (*id).to_owned() };
        db.put(&id, "a", &format!("2017070309000{at}")).await;
    }
    db.run("INSERT INTO \"T_MEMBER\" VALUES (1, 'O''B\"--', 'x'), (2, '张三%_', 'y')").await;
    let object = format!("{OBJECT}\nchildren = [{{ name = 'MEMBERS', table = 't_member', on = 'ID' }}]");
    let (mut source, mut position) = (db.source(fixture, &object), Position::default());
    let rows = drain(&mut *source, &mut position).await.0;
    assert_eq!(ids(&rows), ["O'B\"--", "a; DROP TABLE x", "张三%_", "\\"]);
    assert_eq!((&rows[0]["MEMBERS"][0]["NAME"], &rows[2]["MEMBERS"][0]["NAME"]), (&json!("x"), &json!("y")));
    for option in ["table = 'a; DROP TABLE b'", "table = 'T_FAMILY'\ncolumns = ['a\"b']"] {
        let object = format!("{option}\nkey = ['ID']\nwatermark = 'MOD_TIME'");
        let faults = fixture.open(&format!("kind = 'sql'\n{}", db.source), &object).err().unwrap();
        assert_eq!(faults[0].code, sources::sql::IDENTIFIER);
    }
}

async fn read_only_account_is_enough(fixture: &Fixture, db: &Db) {
    db.tables().await;
    db.put("A", "a", "20170703090000").await;
    let reader = db.read_only().await;
    let (mut source, mut position) = (reader.source(fixture, OBJECT), Position::default());
    assert_eq!(ids(&drain(&mut *source, &mut position).await.0), ["A"]);
    let missing = reader.source(fixture, &OBJECT.replace("T_FAMILY", "T_NONE")).read(&Position::default(), 1).await;
    std::assert_matches!(&missing, Err(Error::Refused(fault)) if fault.code == sources::sql::TABLE);
}

/// The sampling that `adapter new` does before an adapter exists.
async fn sampling_returns_columns_key_and_rows(fixture: &Fixture, db: &Db) {
    db.tables().await;
    db.put("A", "张伟", "20170703090000").await;
    let source: toml::Table = format!("kind = 'sql'\n{}", db.source).parse().unwrap();
    let faults = sources::sql::live::sample_tables(&source, &[]).await.unwrap_err();
    assert!(faults[0].to_string().contains("--table"), "{faults:?}");
    let reader: toml::Table = format!("kind = 'sql'\n{}", db.read_only().await.source).parse().unwrap();
    let seen = sources::sql::live::sample_tables(&reader, &["t_family".to_owned()]).await.unwrap();
    let sources::live::SampleRows::Table(columns, rows) = &seen[0].rows else { panic!("{seen:?}") };
    assert_eq!(columns, &["ID", "NAME", "INCOME", "MOD_TIME"]);
    assert_eq!(rows, &[json!({ "ID": "A", "NAME": "张伟", "INCOME": null, "MOD_TIME": "20170703090000" })]);
    // The generic dialect cannot look up the primary key.
    assert_eq!(seen[0].key, if is_generic_odbc(db.driver) { vec![] } else { vec!["ID".to_owned()] });
    let missing = sources::sql::live::sample_tables(&reader, &["T_NONE".to_owned()]).await.unwrap_err();
    assert_eq!(missing[0].code, sources::sql::TABLE);
    let _ = fixture;
}

macro_rules! suite {
    ($($(#[$gate:meta])? $module:ident: $road:ident;)*) => {$(
        $(#[$gate])?
        mod $module {
            use super::*;
            suite!(@cases $road: equal_watermarks_and_late_commits values_are_read_as_exact_text null_and_the_empty_text_differ
                gbk_stored_in_latin1_columns_is_decoded identifiers_may_be_chinese unix_seconds_work_as_a_watermark
                counters_cross_powers_of_ten poll_stops_at_the_upper_bound_it_started_with
                values_are_bound_and_names_checked read_only_account_is_enough sampling_returns_columns_key_and_rows);
        }
    )*};
    (@cases $road:ident: $($case:ident)*) => {$(
        #[tokio::test(flavor = "multi_thread")]
        async fn $case() {
            let place = Fixture::new().await;
            let db = Db::open(&place, Driver::$road).await;
            super::$case(&place, &db).await;
        }
    )*};
}

suite! {
    sqlite: Sqlite;
    postgres: Postgres;
    mariadb: MariaDb;
    odbc_postgres: OdbcPostgres;
    odbc_mariadb: OdbcMariaDb;
    odbc_generic: OdbcGeneric;
}

#[tokio::test(flavor = "multi_thread")]
async fn postgres_poll_stops_below_open_transactions() {
    let fixture = Fixture::new().await;
    let db = Db::open(&fixture, Driver::Postgres).await;
    db.run("CREATE TABLE t (id INTEGER PRIMARY KEY, x BIGINT NOT NULL DEFAULT txid_current())").await;
    let slow = AnyPoolOptions::new().max_connections(1).connect(&db.url).await.unwrap();
    let mut open = slow.begin().await.unwrap();
    sqlx::query("INSERT INTO t (id) VALUES (1)").execute(&mut *open).await.unwrap();
    db.run("INSERT INTO t (id) VALUES (2)").await;
    let object = "table = 't'\nkey = ['id']\nwatermark = 'x'\nwatermark_format = 'integer'\noverlap = 0\nupper = 'settled'";
    let (mut source, mut position) = (db.source(&fixture, object), Position::default());
    assert_eq!(drain(&mut *source, &mut position).await.0.len(), 0, "a later row must not hide an earlier one");
    open.commit().await.unwrap();
    // Transaction IDs are server-wide, so an older transaction of another test also holds the bound back.
    let held = "SELECT COUNT(*) FROM t WHERE x >= txid_snapshot_xmin(txid_current_snapshot())";
    eventually(Duration::from_secs(120), "older transactions have ended", async || {
        sqlx::query_scalar::<_, i64>(held).fetch_one(&db.pool).await.unwrap() == 0
    })
    .await;
    let rows = drain(&mut *source, &mut position).await.0;
    assert_eq!(rows.iter().map(|row| &row["id"]).collect::<Vec<_>>(), ["1", "2"]);
    let faults = fixture.open("kind = 'sql'\nurl = 'sqlite:x'", object).err().unwrap();
    assert!(faults[0].to_string().contains("upper"), "{faults:?}");
}

/// Retrying for each object every 15 seconds would lock the account within minutes.
#[tokio::test(flavor = "multi_thread")]
async fn rejected_database_login_backs_off() {
    for (driver, made) in [
        (Driver::Postgres, None),
        (Driver::MariaDb, None),
        (Driver::MariaDb, Some("ACCOUNT LOCK")),
        // A user without access to the database.
        (Driver::MariaDb, Some("")),
        (Driver::OdbcMariaDb, None),
    ] {
        let (fixture, user) = (Fixture::new().await, unique("late"));
        let db = Db::open(&fixture, driver).await;
        if let Some(how) = made {
            db.run(&format!("CREATE USER '{user}'@'%' IDENTIFIED BY 'hush' {how}")).await;
        }
        let (scheme, host) = (db.url.split_once("://").unwrap().0, db.url.split_once('@').unwrap().1);
        let source = format!("kind = 'sql'\n{}", driver.source(&format!("{scheme}://{user}:hush@{host}")));
        // A second real attempt would raise the backoff to five minutes.
        for _ in 0..2 {
            let message = fixture.open(&source, OBJECT).unwrap().read(&Position::default(), 1).await.unwrap_err().to_string();
            assert!(
                message.starts_with("CH-2078") && message.contains(&user) && message.ends_with("for 1 min"),
                "{driver:?}: {message}"
            );
            assert!(!message.contains("hush"));
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn odbc_errors_do_not_contain_the_password() {
    let fixture = Fixture::new().await;
    let read = async |url: &str, dialect: &str| {
        let source = format!("kind = 'sql'\nurl = '{url}'\ndialect = '{dialect}'");
        let mut source = fixture.open(&source, OBJECT).unwrap();
        source.read(&Position::default(), 1).await.unwrap_err()
    };
    for url in ["odbc:no-such-source", "odbc:Driver={No Such Driver};PWD=hush"] {
        let error = read(url, "oracle").await;
        std::assert_matches!(&error, Error::Refused(fault) if fault.code == sources::sql::ODBC_DRIVER, "{url}: {error:?}");
        assert!(!error.to_string().contains("hush"));
    }
    let gone = read("odbc:Driver={PostgreSQL Unicode};Server=127.0.0.1;Port=1;Database=x;UID=u;PWD=hush", "postgres").await;
    assert!(matches!(gone, Error::Unreachable(_)) && !gone.to_string().contains("hush"), "{gone:?}");
    assert!(fixture.open("kind = 'sql'\nurl = 'postgres://x'\ndialect = 'oracle'", OBJECT).is_err());
    assert!(fixture.open("kind = 'sql'\nurl = 'odbc:x'\ndialect = 'orcale'", OBJECT).is_err());
}

#[tokio::test(flavor = "multi_thread")]
async fn oversized_value_rejects_only_its_row() {
    for driver in [Driver::OdbcPostgres, Driver::OdbcMariaDb] {
        let fixture = Fixture::new().await;
        let db = Db::open(&fixture, driver).await;
        let text = if driver == Driver::OdbcMariaDb { "LONGTEXT" } else { "TEXT" };
        db.run(&format!("CREATE TABLE t (id INTEGER PRIMARY KEY, c {text}, v BIGINT)")).await;
        db.run("INSERT INTO t VALUES (1, repeat('张', 3000), 1), (2, repeat('x', 5000000), 2), (3, 'a', 3)").await;
        let object = "table = 't'\nkey = ['id']\nwatermark = 'v'\nwatermark_format = 'integer'";
        let (mut source, mut position) = (db.source(&fixture, object), Position::default());
        let (rows, faults) = drain(&mut *source, &mut position).await;
        assert_eq!(rows[0]["c"], "张".repeat(3000), "{driver:?}");
        assert_eq!((rows.len(), faults.len()), (2, 1), "{driver:?} {faults:?}");
        assert_eq!(faults[0].code, formats::ROW_TOO_LONG);
    }
}
