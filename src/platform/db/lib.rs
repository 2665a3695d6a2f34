//! The database layer: SQLite for a single process and PostgreSQL for production, with the same SQL for both.
//!
//! Statements use `$1` parameters and only TEXT and BIGINT columns. A batch is one parameter that the database expands, so a
//! statement is one round trip whatever its size. Write `FROM {rows}` to expand `$1`. It is either [`Rows`], with fields
//! `value ->> 0` and so on, or for few rows a JSON array as text, whose fields may be named: `value ->> 'field'`. In
//! PostgreSQL a field is always text, so cast numbers: `CAST(value ->> 1 AS BIGINT)`.
//!
//! Write conditions besides the key as `COALESCE(state = 'open', FALSE)`. For a state missing from its statistics, PostgreSQL
//! estimates one row, starts from that condition and compares every match with the batch. For the `COALESCE` form it
//! estimates half of all rows and can use no index, so it finds rows by key. Do not use this form with a key that many rows
//! share, such as the partition key of dead letters: it could then scan the whole table.
//!
//! PostgreSQL cannot store U+0000 and would reject the whole batch. Sources and the router reject such strings explicitly.
//! Any that get through are stored as U+FFFD on both backends.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use futures_util::future::BoxFuture;
use sqlx::AnyPool;

mod archive_storage;
mod arg;
mod catalogue;
mod direct_connect;
mod error;
mod fence;
mod file_guard;
pub mod health;
mod idle;
mod incompatible;
pub mod indexes;
pub mod migrations;
pub mod moved;
mod nul;
mod open;
pub mod pack;
mod pool;
mod pooled_connection;
mod primary;
pub mod privileges;
pub mod process;
mod projection;
pub mod repository;
pub mod restored;
mod result_row;
mod rows;
pub mod sealed;
pub mod setup;
mod signals;
mod tx;
mod warm_pool;
mod write_lock;

pub use archive_storage::ArchiveStorage;
pub use arg::Arg;
pub use error::{Error, FAILED, FILE_GONE, NO_ROOM, POOLED, ServerMisconfiguration, UNREACHABLE, WRITE_CONFLICT};
pub use fence::{Fence, session_tag};
pub use file_guard::reject_orphaned_wal;
pub use idle::WorkQueries;
pub use pool::poll_eagerly;
pub use projection::RecordProjection;
pub use repository::pages::{Pages, Slices};
pub use result_row::Row;
pub use rows::{Cells, Rows, rounds};
pub use tx::Tx;

use arg::bind;
use file_guard::FileGuard;
use pooled_connection::PooledConnection;
use write_lock::WriteLock;

use model::opaque::Opaque;
use telemetry::passive_health::{HealthStatus, PassiveHealth};

/// How long a successful write counts as proof that the database is writable. A running hub writes every second.
const WRITE_HEALTH_TTL: Duration = Duration::from_secs(3);
/// The timeout for acquiring a connection or running one statement.
const TIMEOUT: Duration = Duration::from_secs(30);

/// A boxed future of a database result.
pub type Pending<'a, T> = BoxFuture<'a, Result<T, Error>>;

/// The database engine in use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Backend {
    Sqlite,
    Postgres,
}

/// A handle to the database. Clones share the connection pool.
///
/// Nearly every future in the hub holds one. To keep sqlx's types inside this crate, its fields are [`Opaque`] and its
/// methods return [`Pending`].
#[derive(Clone)]
pub struct Store {
    pool: Opaque<AnyPool>,
    /// The pool for transactions. On SQLite it has a single connection, because a connection drops its page cache when
    /// another one has written.
    writers: Opaque<AnyPool>,
    /// PostgreSQL connections reserved for latency-sensitive work.
    reserved: Option<Opaque<AnyPool>>,
    backend: Backend,
    writer: Opaque<WriteLock>,
    /// Detects replaced SQLite files.
    file_guard: Opaque<FileGuard>,
    is_high_priority: bool,
    /// The leases that each transaction checks before it commits.
    fences: Arc<[Fence]>,
    idle_loops: Arc<idle::IdleLoops>,
    signals: Arc<signals::Signals>,
    /// The health of recent writes.
    writes: Arc<PassiveHealth>,
    /// The storage of archived ledger parts.
    pub archive: Option<Arc<dyn ArchiveStorage>>,
}

impl Store {
    /// Returns this handle with `archive` as the file storage for archived rows of the audit ledger.
    pub fn with_archive(self, archive: Arc<dyn ArchiveStorage>) -> Self {
        Self { archive: Some(archive), ..self }
    }

    pub fn backend(&self) -> Backend {
        self.backend
    }

    /// Returns a high-priority handle for small, latency-sensitive transactions. On SQLite they go ahead of bulk loads in the
    /// write queue. On PostgreSQL they use reserved connections.
    pub fn high_priority(&self) -> Self {
        let pick = |pool: &Opaque<AnyPool>| self.reserved.as_ref().unwrap_or(pool).clone();
        Self { pool: pick(&self.pool), writers: pick(&self.writers), is_high_priority: true, ..self.clone() }
    }

    /// Returns how many records the caller should write in its next transaction, at most `limit`. On SQLite the number is
    /// smaller while [high-priority](Self::high_priority) work would be delayed by a large batch.
    pub fn batch(&self, limit: usize) -> usize {
        if self.is_high_priority { limit } else { self.writer.batch(limit, Instant::now()) }
    }

    /// Runs a SQL query outside a transaction and returns all its rows. Fails with `Unreachable` after 30 seconds.
    pub fn read<'a>(&'a self, sql: &'a str, args: &'a [Arg]) -> Pending<'a, Vec<Row>> {
        Box::pin(async move {
            self.file_guard.ensure_intact()?;
            let query = bind(self, sql, args);
            let rows = match self.backend {
                Backend::Sqlite => with_timeout(query.fetch_all(&*self.pool)).await?,
                Backend::Postgres => {
                    let work = async move {
                        let mut pooled = PooledConnection::of(&self.pool).await?;
                        query.fetch_all(pooled.connection()?).await
                    };
                    with_timeout(Box::pin(work)).await?
                }
            };
            Ok(rows.into_iter().map(Row).collect())
        })
    }

    /// Like [`Self::read`], but returns no rows if `table` does not exist. Read-only commands do not migrate the database.
    ///
    /// # Errors
    /// The database failed.
    pub async fn read_if_exists(&self, table: &str, sql: &str, args: &[Arg]) -> Result<Vec<Row>, Error> {
        match self.read(sql, args).await {
            Err(Error::Failed(_)) if self.read(catalogue::table_exists(self.backend), &[table.into()]).await?.is_empty() => {
                Ok(Vec::new())
            }
            rows => rows,
        }
    }

    /// Checks that the database accepts writes. A read is not enough, because it also succeeds on a standby, on a full disk,
    /// and on a primary whose commits wait for a missing standby. Uses the result of recent writes, or else writes a few
    /// bytes.
    pub async fn check_writable(&self) -> Result<(), Error> {
        self.file_guard.ensure_intact()?;
        if self.writers.is_closed() {
            return Err(Error::Unreachable("it is closed".to_owned()));
        }
        match self.writes.status(WRITE_HEALTH_TTL) {
            HealthStatus::Healthy => return Ok(()),
            HealthStatus::Rejecting => return Err(Error::NoRoom("a recent write was rejected".to_owned())),
            HealthStatus::Unknown => {}
        }
        let mut tx = self.begin().await?;
        match self.backend {
            Backend::Sqlite => repository::rewrite_first_page(&mut tx).await?,
            Backend::Postgres => {
                if tx.read(catalogue::WRITE_TO_WAL, &[]).await?.is_empty() {
                    return tx.track_failure(Err(Error::Unreachable(error::READ_ONLY.to_owned())));
                }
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

    /// Creates a lazy write transaction that begins at its first [`Tx::read`], [`Tx::execute`] or commit. Statements buffered
    /// until then block no other writer.
    pub fn draft(&self) -> Tx {
        Tx::draft(self.clone())
    }

    /// Runs one SQL write statement in a transaction of its own, and returns the number of affected rows.
    pub async fn write(&self, sql: &str, args: &[Arg]) -> Result<u64, Error> {
        let mut tx = self.begin().await?;
        let touched = tx.execute(sql, args).await?;
        tx.commit().await?;
        Ok(touched)
    }

    /// Returns `result` unchanged. If it is a disk or connection error, also marks the database as unhealthy for writes, which
    /// the readiness check reads.
    fn track_write_health<T>(&self, result: Result<T, Error>) -> Result<T, Error> {
        match &result {
            Err(Error::NoRoom(_)) => self.writes.refused(),
            Err(Error::Unreachable(_)) => self.writes.failed(),
            _ => {}
        }
        result
    }

    pub fn close(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {
            self.pool.close().await;
            self.writers.close().await;
            self.file_guard.close().await;
            if let Some(reserved) = &self.reserved {
                reserved.close().await;
            }
        })
    }
}

async fn with_timeout<T>(work: impl Future<Output = Result<T, sqlx::Error>>) -> Result<T, Error> {
    match tokio::time::timeout(TIMEOUT, work).await {
        Ok(result) => Ok(result?),
        Err(_) => Err(Error::Unreachable(format!("timed out after {} s", TIMEOUT.as_secs()))),
    }
}

#[cfg(test)]
mod tests;
