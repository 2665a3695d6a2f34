//! The store: SQLite for one process, PostgreSQL for a province, one SQL text for both.
//!
//! Statements use `$1` parameters and only TEXT and BIGINT columns, which both backends agree on. Work is done in
//! batches: a batch is one parameter and is unfolded by the database, so a statement is one round trip whatever its size.
//! Write `FROM {rows}` for the unfolded parameter `$1`. It is [`Rows`], whose fields are `value ->> 0` and so on; or, where
//! rows are few, a JSON array as a text, whose fields may have names: `value ->> 'field'`. A field is always text in
//! PostgreSQL: wrap numbers as `CAST(value ->> 1 AS BIGINT)`.
//!
//! PostgreSQL cannot keep the character U+0000, and refuses a whole batch for one of them. Sources and the router refuse
//! such texts by name; one that comes in by another way is kept as U+FFFD, on both backends, so that it stops nobody.

use std::{borrow::Cow, str::FromStr, sync::Arc, time::Duration};

use sqlx::{
    AnyPool, AssertSqlSafe, Row as _,
    any::{AnyConnectOptions, AnyRow},
};

pub mod control;
pub mod copies;
pub mod dead;
mod error;
pub mod facts;
pub mod health;
pub mod latest;
pub mod ledger;
mod pack;
mod pool;
mod primary;
pub mod process;
mod register;
pub mod reseal;
pub mod restored;
pub mod rights;
mod rows;
pub mod sealed;
pub mod setup;
mod steps;
pub mod transfer;
mod turns;
mod tx;

pub use error::{Error, FAILED, Hindrance, NO_ROOM, POOLED, TAKEN, UNREACHABLE};
pub use register::Register;
pub use rows::{Cells, Rows};
pub use tx::Tx;

use ledger::archive::Files;
use turns::Turns;

use base::{
    lately::{Lately, Word},
    servers,
};

/// So long a write that worked tells that the next one will. A hub that runs writes every second.
const FRESH: Duration = Duration::from_secs(3);
/// Longest wait for a connection or for one statement.
const TIME_LIMIT: Duration = Duration::from_secs(30);

/// How often, and after which pause, a migration that another process disturbed is tried.
const MIGRATION_TRIES: u32 = 20;
const MIGRATION_PAUSE: Duration = Duration::from_millis(100);

/// Which database is behind the store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Backend {
    Sqlite,
    Postgres,
}

/// A parameter of a statement.
#[derive(Debug, Clone)]
pub enum Arg {
    Text(String),
    Int(i64),
    Null,
    Rows(Rows),
}

impl Arg {
    /// A batch for `{rows}`, of tuples or of single values.
    pub fn rows(rows: impl IntoIterator<Item = impl Cells>) -> Self {
        Self::Rows(rows.into_iter().collect())
    }
}

impl From<Rows> for Arg {
    fn from(rows: Rows) -> Self {
        Self::Rows(rows)
    }
}
impl From<&str> for Arg {
    fn from(text: &str) -> Self {
        Self::Text(text.to_owned())
    }
}
impl From<String> for Arg {
    fn from(text: String) -> Self {
        Self::Text(text)
    }
}
impl From<i64> for Arg {
    fn from(number: i64) -> Self {
        Self::Int(number)
    }
}
impl From<&serde_json::Value> for Arg {
    fn from(value: &serde_json::Value) -> Self {
        Self::Text(value.to_string())
    }
}
impl From<Option<String>> for Arg {
    fn from(text: Option<String>) -> Self {
        text.map_or(Self::Null, Self::Text)
    }
}

/// One row of an answer.
pub struct Row(AnyRow);

/// A column that the statement does not have, or has as another type, is a fault of this program: as with an index beyond a
/// slice, its task ends and what it held comes again. Read as empty it would become somebody's data.
impl Row {
    /// Text of a column; empty when NULL.
    #[track_caller]
    pub fn text(&self, column: usize) -> String {
        self.optional_text(column).unwrap_or_default()
    }

    #[track_caller]
    pub fn optional_text(&self, column: usize) -> Option<String> {
        self.0.get(column)
    }

    /// The text without a copy.
    #[track_caller]
    pub fn str(&self, column: usize) -> &str {
        self.optional_str(column).unwrap_or_default()
    }

    #[track_caller]
    pub fn optional_str(&self, column: usize) -> Option<&str> {
        self.0.get(column)
    }

    /// Number of a BIGINT column; 0 when NULL.
    #[track_caller]
    pub fn int(&self, column: usize) -> i64 {
        self.0.get::<Option<i64>, _>(column).unwrap_or_default()
    }
}

/// A handle to the database; clones share the pool.
#[derive(Clone)]
pub struct Store {
    pool: AnyPool,
    /// Where transactions take their connection. With SQLite it is one and always the same: a connection drops its whole
    /// page cache when it sees that another one has written.
    writers: AnyPool,
    /// PostgreSQL's connections for those that somebody waits for.
    reserved: Option<AnyPool>,
    backend: Backend,
    writer: Arc<Turns>,
    hurried: bool,
    /// How writing goes.
    writes: Arc<Lately>,
    /// Where parts of the ledger lie that left the store.
    archive: Option<Arc<dyn Files>>,
}

impl Store {
    /// Opens `sqlite:///path/hub.db` (made if missing) or `postgres://user@host/db`; does not migrate. A database with
    /// standbys is written `postgres://user@host1,host2/db`: the one that takes writes is found and followed.
    pub async fn open(url: &str) -> Result<Self, Error> {
        Self::open_with(url, pool::CONNECTIONS).await
    }

    /// The same with at most so many connections to a PostgreSQL, two or more. They must be allowed: who is refused one by the server
    /// asks it again until the time is up, and takes none of those that have become free meanwhile.
    pub async fn open_with(url: &str, connections: u16) -> Result<Self, Error> {
        sqlx::any::install_default_drivers();
        let backend = match url.split_once(':').map(|(scheme, _)| scheme) {
            Some("sqlite") => Backend::Sqlite,
            Some("postgres" | "postgresql") => Backend::Postgres,
            _ => return Err(Error::Unreachable("the URL begins with neither `sqlite:` nor `postgres:`".to_owned())),
        };
        transfer::not_left(url)?;
        if servers::has_bare_password(url) {
            return Err(Error::Unreachable(format!("the URL cannot be read; {}", servers::ENCODE_PASSWORD)));
        }
        if let servers @ [_, _, ..] = servers::each(url).as_slice()
            && backend == Backend::Postgres
        {
            let [pool, reserved] = primary::pools(servers, pool::shares(connections)).await?;
            return Ok(Self::over(backend, [pool.clone(), pool], Some(reserved)));
        }
        let url = if backend == Backend::Sqlite && !url.contains('?') { format!("{url}?mode=rwc") } else { url.to_owned() };
        let options = AnyConnectOptions::from_str(&url).map_err(|error| Error::Unreachable(error.to_string()))?;
        let (pools, reserved) = match backend {
            Backend::Sqlite => (pool::sqlite(&options).await?, None),
            Backend::Postgres => {
                let [pool, reserved] = pool::postgres(options, pool::shares(connections)).await?;
                ([pool.clone(), pool], Some(reserved))
            }
        };
        Ok(Self::over(backend, pools, reserved))
    }

    fn over(backend: Backend, [pool, writers]: [AnyPool; 2], reserved: Option<AnyPool>) -> Self {
        Self { pool, writers, reserved, backend, writer: Arc::default(), hurried: false, writes: Arc::default(), archive: None }
    }

    /// Brings the tables to the state this program needs; safe to repeat, and from several processes at once.
    pub async fn migrate(&self) -> Result<(), Error> {
        let setup = match self.backend {
            Backend::Sqlite => None,
            Backend::Postgres => Some(limited(async { setup::Setup::of(&mut *self.pool.acquire().await?).await }).await?),
        };
        // A hub that has begun there goes on, and the doctor tells.
        if let Some(fault) = setup.as_ref().filter(|setup| !setup.has_tables()).and_then(setup::Setup::unfit) {
            return Err(Error::Unfit(Box::new(fault)));
        }
        if let Some(setup) = &setup
            && Box::pin(self.is_kept_by_others(setup)).await?
        {
            return Ok(());
        }
        let (steps, mut tries) = (steps::of(setup.as_ref()), 1);
        loop {
            match steps::telling(steps.run(&self.pool)).await {
                Ok(()) => return Ok(()),
                // SQLite has no lock for migrations: of two at once one fails at a step, which is rolled back, and finds it
                // done when it looks again.
                Err(_) if self.backend == Backend::Sqlite && tries < MIGRATION_TRIES => tokio::time::sleep(MIGRATION_PAUSE).await,
                Err(error) => return Err(error.into()),
            }
            tries += 1;
        }
    }

    /// Whether the user may make no tables, and need not. PostgreSQL refuses it even `CREATE TABLE IF NOT EXISTS` of one that is
    /// there, with which every migration begins.
    async fn is_kept_by_others(&self, setup: &setup::Setup) -> Result<bool, Error> {
        let mut connection = limited(self.pool.acquire()).await?;
        let rights = limited(rights::Rights::of(&mut connection)).await?;
        if rights.makes_tables {
            return Ok(false);
        }
        if limited(health::is_up_to_date(&mut connection, setup)).await? {
            return Ok(true);
        }
        rights.lack(true).map_or(Ok(false), |fault| Err(Error::Unfit(Box::new(fault))))
    }

    /// With what left the store before.
    pub fn with_archive(self, archive: Arc<dyn Files>) -> Self {
        Self { archive: Some(archive), ..self }
    }

    pub fn backend(&self) -> Backend {
        self.backend
    }

    /// The same store for few and small transactions that somebody waits for. On SQLite, where all transactions queue, they
    /// go before those of bulk loads; on PostgreSQL they have connections of their own.
    pub fn hurried(&self) -> Self {
        let own = |pool: &AnyPool| self.reserved.as_ref().unwrap_or(pool).clone();
        Self { pool: own(&self.pool), writers: own(&self.writers), hurried: true, ..self.clone() }
    }

    /// Reads outside a transaction.
    pub async fn read(&self, sql: &str, args: &[Arg]) -> Result<Vec<Row>, Error> {
        let query = bind(self, sql, args);
        let rows = limited(query.fetch_all(&self.pool)).await?;
        Ok(rows.into_iter().map(Row).collect())
    }

    /// The same of a table that a store lacks until a newer program has brought it up to date: commands that only look do not.
    ///
    /// # Errors
    /// The store failed.
    pub async fn read_if_there(&self, table: &str, sql: &str, args: &[Arg]) -> Result<Vec<Row>, Error> {
        let named = match self.backend {
            Backend::Sqlite => "SELECT name FROM sqlite_master WHERE name = $1",
            Backend::Postgres => "SELECT $1 WHERE to_regclass($1) IS NOT NULL",
        };
        match self.read(sql, args).await {
            Err(Error::Failed(_)) if self.read(named, &[table.into()]).await?.is_empty() => Ok(Vec::new()),
            rows => rows,
        }
    }

    /// Whether a write would be kept now. To ask something is not enough: a standby answers too, so does a full disk, and so
    /// does a primary that waits in vain for its standby at every commit. What was written lately tells; only where nothing was, a
    /// few bytes are.
    pub async fn takes_writes(&self) -> Result<(), Error> {
        if self.writers.is_closed() {
            return Err(Error::Unreachable("it is closed".to_owned()));
        }
        match self.writes.word(FRESH) {
            Word::Works => return Ok(()),
            Word::Refuses => return Err(Error::NoRoom("a write was refused a moment ago".to_owned())),
            Word::Unknown => {}
        }
        let mut tx = self.begin().await?;
        match self.backend {
            // The version is in the first page, which is written anew.
            Backend::Sqlite => {
                let version = tx.read("PRAGMA user_version", &[]).await?.first().map_or(0, |row| row.int(0));
                tx.execute(&format!("PRAGMA user_version = {version}"), &[]).await?;
            }
            // In the log of the server, and in no table.
            Backend::Postgres => {
                tx.read("SELECT CAST(pg_logical_emit_message(true, 'civilhub', 'ready') AS TEXT)", &[]).await?;
            }
        }
        tx.wrote = true;
        tx.commit().await
    }

    /// Starts a write transaction. Dropping it without [`Tx::commit`] rolls back.
    pub async fn begin(&self) -> Result<Tx, Error> {
        let mut tx = self.draft();
        tx.begin().await?;
        Ok(tx)
    }

    /// A write transaction that begins with its first answer: with [`Tx::read`], [`Tx::execute`] or its end. What is put into it until
    /// then keeps nobody else from writing while it is made up.
    pub fn draft(&self) -> Tx {
        Tx::draft(self.clone())
    }

    /// One write statement in a transaction of its own; returns the number of rows it touched.
    pub async fn write(&self, sql: &str, args: &[Arg]) -> Result<u64, Error> {
        let mut tx = self.begin().await?;
        let touched = tx.execute(sql, args).await?;
        tx.commit().await?;
        Ok(touched)
    }

    /// Notes a failure of the writing itself, for those who ask how it goes.
    fn noted<T>(&self, done: Result<T, Error>) -> Result<T, Error> {
        match &done {
            Err(Error::NoRoom(_)) => self.writes.refused(),
            Err(Error::Unreachable(_)) => self.writes.failed(),
            _ => {}
        }
        done
    }

    pub async fn close(&self) {
        self.pool.close().await;
        self.writers.close().await;
        if let Some(reserved) = &self.reserved {
            reserved.close().await;
        }
    }

    fn unfold(&self, sql: &str) -> String {
        match self.backend {
            Backend::Sqlite => rows::over_jsonb(sql),
            Backend::Postgres => sql.replace("{rows}", "jsonb_array_elements(CAST($1 AS jsonb)) AS t(value)"),
        }
    }
}

fn bind(store: &Store, sql: &str, args: &[Arg]) -> sqlx::query::Query<'static, sqlx::Any, sqlx::any::AnyArguments> {
    let columns = match (store.backend, args.first()) {
        (Backend::Postgres, Some(Arg::Rows(rows))) => rows.columns(),
        _ => None,
    };
    let text = columns.as_ref().map_or_else(|| store.unfold(sql), |columns| rows::over_columns(sql, columns.len(), args.len()));
    let (unfolded, mut columns) = (sql.contains("{rows}"), columns.into_iter().flatten());
    let query = args.iter().enumerate().fold(sqlx::query(AssertSqlSafe(text)), |query, (index, arg)| match arg {
        Arg::Text(text) if unfolded && index == 0 => query.bind(escaped_without_nul(text).into_owned()),
        Arg::Text(text) => query.bind(without_nul(text).into_owned()),
        Arg::Int(number) => query.bind(*number),
        Arg::Null => query.bind(None::<String>),
        Arg::Rows(rows) if store.backend == Backend::Sqlite => query.bind(rows.jsonb()),
        Arg::Rows(rows) => query.bind(columns.next().unwrap_or_else(|| rows.json())),
    });
    columns.fold(query, sqlx::query::Query::bind)
}

fn without_nul(text: &str) -> Cow<'_, str> {
    if memchr::memchr(0, text.as_bytes()).is_some() { Cow::Owned(text.replace('\0', "\u{fffd}")) } else { Cow::Borrowed(text) }
}

/// The same inside a JSON text, where the character is written as an escape.
fn escaped_without_nul(json: &str) -> Cow<'_, str> {
    const ESCAPE: &str = "\\u0000";
    if !json.contains(ESCAPE) {
        return Cow::Borrowed(json);
    }
    let mut clean = String::with_capacity(json.len());
    let mut rest = json;
    while let Some(at) = rest.find(ESCAPE) {
        // After an odd number of backslashes this one is a character of the text, and `u0000` follows it as plain letters.
        let before = rest[..at].bytes().rev().take_while(|byte| *byte == b'\\').count();
        clean.push_str(&rest[..at]);
        clean.push_str(if before % 2 == 0 { "\u{fffd}" } else { ESCAPE });
        rest = &rest[at + ESCAPE.len()..];
    }
    clean.push_str(rest);
    Cow::Owned(clean)
}

async fn limited<T>(work: impl Future<Output = Result<T, sqlx::Error>>) -> Result<T, Error> {
    match tokio::time::timeout(TIME_LIMIT, work).await {
        Ok(done) => Ok(done?),
        Err(_) => Err(Error::Unreachable(format!("no answer within {} s", TIME_LIMIT.as_secs()))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nul_becomes_the_replacement_character() {
        assert_eq!(without_nul("a\0b"), "a\u{fffd}b");
        for text in ["\0", "a\0", "\\u0000", "\\\0", "\\\\u0000\0", "plain", "\"\0\""] {
            let json = serde_json::json!([text]).to_string();
            let clean: Vec<String> = serde_json::from_str(&escaped_without_nul(&json)).unwrap();
            assert_eq!(clean, [text.replace('\0', "\u{fffd}")], "{json}");
        }
    }

    /// After half a minute it was said to be a server that does not run.
    #[tokio::test]
    async fn a_damaged_file_is_called_so() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("hub.db");
        std::fs::write(&file, [7_u8; 8_192]).unwrap();
        let fault = Store::open(&base::config::sqlite::url(&file)).await.err().unwrap().fault();
        assert!(fault.code == FAILED && fault.to_string().contains("damaged"), "{fault}");
    }

    /// SQLite rolls back by itself when it finds no room, and refuses the ROLLBACK that follows. The connection was then taken
    /// for one inside a transaction, and nothing could be written until the process ended.
    #[tokio::test]
    async fn a_full_disk_leaves_no_connection_inside_a_transaction() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(&format!("sqlite://{}", dir.path().join("hub.db").display())).await.unwrap();
        store.migrate().await.unwrap();
        let row = "INSERT INTO push_counted (occurrence, at) VALUES ($1, 1)";
        assert!(store.takes_writes().await.is_ok());
        for _ in 0..3 {
            let mut tx = store.begin().await.unwrap();
            // For this connection the file is as large as it may be.
            tx.read("PRAGMA max_page_count = 1", &[]).await.unwrap();
            let full = tx.execute(row, &["x".repeat(1 << 20).into()]).await;
            assert!(matches!(full, Err(Error::NoRoom(_))), "{full:?}");
            drop(tx);
            assert_eq!(store.takes_writes().await.unwrap_err().fault().code, NO_ROOM);
        }
        store.write(row, &["small".into()]).await.unwrap();
        assert!(store.takes_writes().await.is_err(), "one small write does not show that there is room again");
        let mut tx = store.begin().await.unwrap();
        tx.execute(row, &["dropped".into()]).await.unwrap();
        drop(tx);
        store.write(row, &["x".repeat(1 << 20).into()]).await.unwrap();
        assert_eq!(store.read("SELECT COUNT(*) FROM push_counted", &[]).await.unwrap()[0].int(0), 2);
    }
}
