//! [`Tx`]: a write transaction.

use std::{borrow::BorrowMut, sync::Arc, time::Instant};

use super::{
    Arg, Backend, Error, Pending, Row, Store, arg::bind, error::READ_ONLY, pooled_connection::PooledConnection, with_timeout,
    write_lock::WriteGuard,
};
use crate::{catalogue, fence};
use telemetry::record;

/// A write transaction.
pub struct Tx {
    store: Store,
    /// `None` until the transaction begins. A trait object, for the same reason as [opaque](model::opaque) values.
    running: Box<dyn BorrowMut<Option<ActiveTransaction>> + Send>,
    buffered: Vec<Statement>,
    /// The signals to raise after the commit.
    signals: Vec<String>,
    /// Whether it wrote anything. Only then does its commit prove write health, because PostgreSQL commits an empty
    /// transaction without its standby.
    pub(super) wrote: bool,
}

struct ActiveTransaction {
    inner: BackendTransaction,
    began: Instant,
    writer: Option<WriteGuard>,
}

enum BackendTransaction {
    Sqlite(sqlx::Transaction<'static, sqlx::Any>),
    Postgres(PooledConnection),
}

/// A statement buffered until the transaction begins.
struct Statement {
    sql: String,
    args: Vec<Arg>,
    /// If set, the statement must affect exactly one row, and this is the conflict message otherwise.
    conflict_message: Option<String>,
}

impl Tx {
    pub(super) fn draft(store: Store) -> Self {
        Self { store, running: Box::new(None), buffered: Vec::new(), signals: Vec::new(), wrote: false }
    }

    fn running(&mut self) -> &mut Option<ActiveTransaction> {
        (*self.running).borrow_mut()
    }

    /// Begins the transaction if it has not begun: takes SQLite's write lock and runs the buffered statements.
    pub(super) async fn begin(&mut self) -> Result<(), Error> {
        if self.running().is_some() { Ok(()) } else { self.start().await }
    }

    fn start(&mut self) -> Pending<'_, ()> {
        Box::pin(async move {
            #[cfg(feature = "faults")]
            inject_delay().await;
            let began = Instant::now();
            let writer = match self.store.backend {
                Backend::Sqlite => Some(self.store.writer.acquire(self.store.is_high_priority).await),
                Backend::Postgres => None,
            };
            let inner = match self.store.backend {
                Backend::Sqlite => {
                    let files_intact = self.store.file_guard.before_transaction(&self.store.pool).await;
                    self.store.track_write_health(files_intact)?;
                    with_timeout(self.store.writers.begin_with("BEGIN IMMEDIATE")).await.map(BackendTransaction::Sqlite)
                }
                Backend::Postgres => {
                    with_timeout(PooledConnection::begin(&self.store.writers)).await.map(BackendTransaction::Postgres)
                }
            };
            *self.running() = Some(ActiveTransaction { inner: self.store.track_write_health(inner)?, began, writer });
            for statement in std::mem::take(&mut self.buffered) {
                self.run(&statement).await?;
            }
            Ok(())
        })
    }

    async fn run(&mut self, statement: &Statement) -> Result<(), Error> {
        let touched = self.execute(&statement.sql, &statement.args).await?;
        match &statement.conflict_message {
            Some(message) if touched != 1 => Err(Error::Conflict(message.clone())),
            _ => Ok(()),
        }
    }

    /// Runs a statement whose result is not needed, or buffers it if the transaction has not begun.
    ///
    /// # Errors
    /// The database failed, if the transaction has already begun.
    pub async fn put(&mut self, sql: impl Into<String>, args: impl Into<Vec<Arg>>) -> Result<(), Error> {
        self.add(Statement { sql: sql.into(), args: args.into(), conflict_message: None }).await
    }

    /// Like [`Tx::put`], for a statement that must affect exactly one row. Otherwise the transaction fails with a conflict that
    /// has this `message`.
    ///
    /// # Errors
    /// As for [`Tx::put`].
    pub async fn put_one(&mut self, sql: &str, args: impl Into<Vec<Arg>>, message: String) -> Result<(), Error> {
        self.add(Statement { sql: sql.to_owned(), args: args.into(), conflict_message: Some(message) }).await
    }

    async fn add(&mut self, statement: Statement) -> Result<(), Error> {
        if self.running().is_some() {
            return self.run(&statement).await;
        }
        self.buffered.push(statement);
        Ok(())
    }

    /// Runs a statement and returns the number of affected rows.
    pub fn execute<'a>(&'a mut self, sql: &'a str, args: &'a [Arg]) -> Pending<'a, u64> {
        Box::pin(async move {
            let query = bind(&self.store, sql, args);
            let result = with_timeout(query.execute(self.connection().await?)).await;
            let touched = self.track_failure(result)?.rows_affected();
            self.wrote |= touched > 0;
            Ok(touched)
        })
    }

    /// Runs a SQL statement inside the transaction and returns its rows. Also use it for writes with `RETURNING`.
    pub fn read<'a>(&'a mut self, sql: &'a str, args: &'a [Arg]) -> Pending<'a, Vec<Row>> {
        Box::pin(async move {
            let query = bind(&self.store, sql, args);
            let rows = with_timeout(query.fetch_all(self.connection().await?)).await;
            Ok(self.track_failure(rows)?.into_iter().map(Row).collect())
        })
    }

    /// Returns `result` unchanged, and on a disk or connection error marks the database as unhealthy for writes. Closes a
    /// read-only PostgreSQL session, which would stay read-only after the database becomes writable or its address moves to the
    /// primary.
    pub(super) fn track_failure<T>(&mut self, result: Result<T, Error>) -> Result<T, Error> {
        if matches!(&result, Err(Error::Unreachable(why)) if why == READ_ONLY)
            && let Some(ActiveTransaction { inner: BackendTransaction::Postgres(pooled), .. }) = self.running()
        {
            pooled.close();
        }
        self.store.track_write_health(result)
    }

    /// Takes a named lock until the end of the transaction (an advisory lock on PostgreSQL). Call it before locking any row.
    ///
    /// # Errors
    /// The database failed.
    pub async fn lock_named(&mut self, name: &str) -> Result<(), Error> {
        match self.store.backend {
            // SQLite has only one writer anyway.
            Backend::Sqlite => self.begin().await,
            Backend::Postgres => self.read(catalogue::ADVISORY_LOCK, &[name.into()]).await.map(drop),
        }
    }

    async fn connection(&mut self) -> Result<&mut sqlx::AnyConnection, Error> {
        self.begin().await?;
        match self.running().as_mut().map(|running| &mut running.inner) {
            Some(BackendTransaction::Sqlite(transaction)) => Ok(&mut **transaction),
            Some(BackendTransaction::Postgres(pooled)) => Ok(pooled.connection()?),
            None => Err(Error::Failed("the transaction has not begun".to_owned())),
        }
    }

    /// Wakes the [subscribers](Store::subscribe) to `name` once this transaction has committed.
    pub fn signal(&mut self, name: String) {
        self.signals.push(name);
    }

    pub fn commit(self) -> Pending<'static, ()> {
        Box::pin(self.end())
    }

    async fn end(mut self) -> Result<(), Error> {
        self.begin().await?;
        let fences = Arc::clone(&self.store.fences);
        fence::check(&fences, &mut self).await?;
        let Some(ActiveTransaction { inner, began, writer }) = self.running().take() else { return Ok(()) };
        let committed = match inner {
            BackendTransaction::Sqlite(transaction) => match with_timeout(transaction.commit()).await {
                Ok(()) => self.store.file_guard.after_commit().await,
                failed => failed,
            },
            BackendTransaction::Postgres(pooled) => with_timeout(pooled.commit()).await,
        };
        let committed = self.store.track_write_health(committed);
        if committed.is_ok() && self.wrote {
            self.store.writes.worked();
        }
        if committed.is_ok() {
            self.store.signals.raise(std::mem::take(&mut self.signals));
        }
        record::transaction(began);
        if let Some(guard) = writer {
            // Yield, because the next lock holder and the connection's return are scheduled on this thread only. A caller
            // that computes now would block every writer.
            drop(guard);
            tokio::task::yield_now().await;
        }
        committed
    }

    pub fn backend(&self) -> Backend {
        self.store.backend
    }
}

/// Delays one write in four by `LATE_WRITES` milliseconds, for `make stress NAME=races`. The variable has no `CIVILHUB` prefix, because
/// tests withhold such variables from the binary.
#[cfg(feature = "faults")]
async fn inject_delay() {
    use std::hash::{BuildHasher, RandomState};
    static LATE: std::sync::LazyLock<Option<u64>> = std::sync::LazyLock::new(|| std::env::var("LATE_WRITES").ok()?.parse().ok());
    if let Some(millis) = LATE.filter(|_| RandomState::new().hash_one(()).is_multiple_of(4)) {
        tokio::time::sleep(std::time::Duration::from_millis(millis)).await;
    }
}
