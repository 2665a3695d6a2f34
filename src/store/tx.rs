//! [`Tx`]: a write transaction.

use std::{borrow::BorrowMut, time::Instant};

use super::{Arg, Backend, Error, Pending, Row, Store, arg::bind, error::READ_ONLY, lent::Lent, limited, turns::Turn};
use base::telemetry::record;

/// A write transaction.
pub struct Tx {
    store: Store,
    /// None while it is only being made up. Behind a trait object, as what is [opaque](base::opaque).
    running: Box<dyn BorrowMut<Option<Running>> + Send>,
    waiting: Vec<Statement>,
    /// Only then its commit says something: PostgreSQL ends a transaction that wrote nothing without its standby.
    pub(super) wrote: bool,
}

struct Running {
    inner: Begun,
    began: Instant,
    writer: Option<Turn>,
}

enum Begun {
    Sqlite(sqlx::Transaction<'static, sqlx::Any>),
    Postgres(Lent),
}

/// What is run when the transaction begins.
struct Statement {
    sql: String,
    args: Vec<Arg>,
    /// It touches one row, or somebody else was quicker, as this says.
    one: Option<String>,
}

impl Tx {
    pub(super) fn draft(store: Store) -> Self {
        Self { store, running: Box::new(None), waiting: Vec::new(), wrote: false }
    }

    fn running(&mut self) -> &mut Option<Running> {
        (*self.running).borrow_mut()
    }

    /// Takes the turn to write, where there is one for all, and runs what was put in before.
    pub(super) async fn begin(&mut self) -> Result<(), Error> {
        if self.running().is_some() { Ok(()) } else { self.start().await }
    }

    fn start(&mut self) -> Pending<'_, ()> {
        Box::pin(async move {
            #[cfg(feature = "faults")]
            be_late().await;
            let began = Instant::now();
            let writer = match self.store.backend {
                Backend::Sqlite => Some(self.store.writer.take(self.store.hurried).await),
                Backend::Postgres => None,
            };
            let inner = match self.store.backend {
                Backend::Sqlite => {
                    let anchored = self.store.anchor.before(&self.store.pool).await;
                    self.store.noted(anchored)?;
                    limited(self.store.writers.begin_with("BEGIN IMMEDIATE")).await.map(Begun::Sqlite)
                }
                Backend::Postgres => limited(Lent::begin(&self.store.writers)).await.map(Begun::Postgres),
            };
            *self.running() = Some(Running { inner: self.store.noted(inner)?, began, writer });
            for statement in std::mem::take(&mut self.waiting) {
                self.run(&statement).await?;
            }
            Ok(())
        })
    }

    async fn run(&mut self, statement: &Statement) -> Result<(), Error> {
        let touched = self.execute(&statement.sql, &statement.args).await?;
        match &statement.one {
            Some(other) if touched != 1 => Err(Error::Taken(other.clone())),
            _ => Ok(()),
        }
    }

    /// Adds a statement whose answer nobody needs.
    ///
    /// # Errors
    /// The store failed, if the transaction runs already.
    pub async fn put(&mut self, sql: impl Into<String>, args: impl Into<Vec<Arg>>) -> Result<(), Error> {
        self.add(Statement { sql: sql.into(), args: args.into(), one: None }).await
    }

    /// The same for a statement that touches one row, unless somebody else was quicker: `other` says who.
    ///
    /// # Errors
    /// As [`Tx::put`].
    pub async fn put_one(&mut self, sql: &str, args: impl Into<Vec<Arg>>, other: String) -> Result<(), Error> {
        self.add(Statement { sql: sql.to_owned(), args: args.into(), one: Some(other) }).await
    }

    async fn add(&mut self, statement: Statement) -> Result<(), Error> {
        if self.running().is_some() {
            return self.run(&statement).await;
        }
        self.waiting.push(statement);
        Ok(())
    }

    /// Returns the number of rows touched.
    pub fn execute<'a>(&'a mut self, sql: &'a str, args: &'a [Arg]) -> Pending<'a, u64> {
        Box::pin(async move {
            let query = bind(&self.store, sql, args);
            let done = limited(query.execute(self.connection().await?)).await;
            let touched = self.noted(done)?.rows_affected();
            self.wrote |= touched > 0;
            Ok(touched)
        })
    }

    /// Reads inside the transaction; also for `… RETURNING`.
    pub fn read<'a>(&'a mut self, sql: &'a str, args: &'a [Arg]) -> Pending<'a, Vec<Row>> {
        Box::pin(async move {
            let query = bind(&self.store, sql, args);
            let rows = limited(query.fetch_all(self.connection().await?)).await;
            Ok(self.noted(rows)?.into_iter().map(Row).collect())
        })
    }

    /// Notes a failure. A session that only reads is closed: it would stay so when the database takes writes again, or when its
    /// address leads to the primary.
    pub(super) fn noted<T>(&mut self, done: Result<T, Error>) -> Result<T, Error> {
        if matches!(&done, Err(Error::Unreachable(why)) if why == READ_ONLY)
            && let Some(Running { inner: Begun::Postgres(lent), .. }) = self.running()
        {
            lent.close();
        }
        self.store.noted(done)
    }

    /// Waits for other transactions that have taken the turn of this name, and has it until the end. Take it before any row is locked.
    ///
    /// # Errors
    /// The store failed.
    pub async fn take_turn(&mut self, name: &str) -> Result<(), Error> {
        match self.store.backend {
            // It has one writer.
            Backend::Sqlite => self.begin().await,
            Backend::Postgres => {
                self.read("SELECT CAST(1 AS BIGINT) FROM pg_advisory_xact_lock(hashtext($1))", &[name.into()]).await.map(drop)
            }
        }
    }

    async fn connection(&mut self) -> Result<&mut sqlx::AnyConnection, Error> {
        self.begin().await?;
        match self.running().as_mut().map(|running| &mut running.inner) {
            Some(Begun::Sqlite(transaction)) => Ok(&mut **transaction),
            Some(Begun::Postgres(lent)) => Ok(lent.connection()?),
            None => Err(Error::Failed("the transaction has not begun".to_owned())),
        }
    }

    pub fn commit(self) -> Pending<'static, ()> {
        Box::pin(self.end())
    }

    async fn end(mut self) -> Result<(), Error> {
        self.begin().await?;
        let Some(Running { inner, began, writer }) = self.running().take() else { return Ok(()) };
        let committed = match inner {
            Begun::Sqlite(transaction) => match limited(transaction.commit()).await {
                Ok(()) => self.store.anchor.after().await,
                failed => failed,
            },
            Begun::Postgres(lent) => limited(lent.commit()).await,
        };
        let committed = self.store.noted(committed);
        if committed.is_ok() && self.wrote {
            self.store.writes.worked();
        }
        record::transaction(began);
        if let Some(turn) = writer {
            // Who waits for the turn, and the return of the connection, are run next on this very thread and by no other. A caller
            // that computes now would hold up every writer.
            drop(turn);
            tokio::task::yield_now().await;
        }
        committed
    }

    pub fn backend(&self) -> Backend {
        self.store.backend
    }
}

/// Holds one write in four up for as many milliseconds as `LATE_WRITES` says: `make races`. Tests keep variables that begin with the
/// name of the program from it.
#[cfg(feature = "faults")]
async fn be_late() {
    use std::hash::{BuildHasher, RandomState};
    static LATE: std::sync::LazyLock<Option<u64>> = std::sync::LazyLock::new(|| std::env::var("LATE_WRITES").ok()?.parse().ok());
    if let Some(millis) = LATE.filter(|_| RandomState::new().hash_one(()).is_multiple_of(4)) {
        tokio::time::sleep(std::time::Duration::from_millis(millis)).await;
    }
}
