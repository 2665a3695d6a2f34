//! The pools of connections. A connection that comes back inside a transaction, because its end failed on a full disk or a
//! broken line, is closed and replaced: it would refuse every transaction from then on.

use std::{future::poll_fn, task::Poll, time::Duration};

use sqlx::{
    AnyConnection, AnyPool, AssertSqlSafe, Connection,
    any::{AnyConnectOptions, AnyPoolOptions},
    error::DatabaseError,
};

use super::{Error, FAILED, TIME_LIMIT, setup};
use base::error::Fault;

/// Connections to PostgreSQL where no configuration says how many.
pub(super) const CONNECTIONS: u16 = 24;

/// Pages in SQLite's log (256 MiB) before they are written into the database. Most pages are changed again and again by then, and
/// written once: with a log of 32 MiB a record of a store with many others cost half as much again.
const LOG_PAGES: u32 = 65_536;

/// Connections that read from SQLite side by side; writing is done on one of its own.
const READERS: u32 = 3;

/// A connection answers when it comes back. Only one that has rested since may have been cut off, and is asked again before it is given
/// out: asked each time, it made two trips of every statement.
const RESTED: Duration = Duration::from_secs(1);
/// One that does not answer then within this time is replaced: its caller would wait to the end of its own.
const ANSWER: Duration = Duration::from_secs(5);

/// A file that has not opened by then is asked why.
const SLOW: Duration = Duration::from_secs(1);

/// So many steps of a login are taken at a time, in a few milliseconds.
const STEPS: usize = 64;

/// For what may have to log in. sqlx hashes a password in some 800 steps, and after each stands behind all other tasks of its thread:
/// in a busy process a login would outlast the time limit of its caller, just when one more connection is needed. Neither
/// `unconstrained` nor a task of its own would spare it that. So it is polled without waiting to be woken.
pub fn briskly<F: Future>(login: F) -> impl Future<Output = F::Output> {
    let mut login = Box::pin(login);
    poll_fn(move |context| {
        for _ in 0..STEPS {
            if let Poll::Ready(done) = login.as_mut().poll(context) {
                return Poll::Ready(done);
            }
        }
        Poll::Pending
    })
}

fn options(connections: u32) -> AnyPoolOptions {
    let options = AnyPoolOptions::new().max_connections(connections).acquire_timeout(TIME_LIMIT);
    options.test_before_acquire(false).before_acquire(|connection, meta| {
        let free = !connection.is_in_transaction();
        Box::pin(async move {
            if free && meta.idle_for > RESTED {
                let answer = tokio::time::timeout(ANSWER, connection.ping()).await;
                answer.map_err(|_| sqlx::Error::PoolTimedOut)??;
            }
            Ok(free)
        })
    })
}

/// A connection keeps the memory of the largest batch that it ever carried, unless it is told otherwise.
pub(super) fn lean(options: AnyPoolOptions) -> AnyPoolOptions {
    options.after_release(|connection, _| {
        connection.shrink_buffers();
        Box::pin(async { Ok(true) })
    })
}

/// How many of the connections to PostgreSQL are for everybody, and how many for [hurried](super::Store::hurried) work, which then
/// waits for no bulk load. One of each is enough: who holds a transaction never asks for a second connection.
pub(super) fn shares(connections: u16) -> [u32; 2] {
    let hurried = (connections / 3).max(1);
    [connections.saturating_sub(hurried).max(1), hurried].map(u32::from)
}

/// Connections for everybody, and those for who is in a hurry.
pub(super) async fn postgres(server: AnyConnectOptions, [common, hurried]: [u32; 2]) -> Result<[AnyPool; 2], sqlx::Error> {
    let options = |connections| lean(options(connections)).after_connect(|connection, _| Box::pin(setup::session(connection)));
    let pool = options(common).connect_with(server.clone()).await?;
    Ok([pool, options(hurried).connect_lazy_with(server)])
}

/// The readers of an SQLite file and its writer. A reader forgets its pages whenever anything was written: they serve one statement.
pub(super) async fn sqlite(file: &AnyConnectOptions) -> Result<[AnyPool; 2], Error> {
    let mut readers = Box::pin(cached(READERS, 2).connect_with(file.clone()));
    let readers = if let Ok(readers) = tokio::time::timeout(SLOW, &mut readers).await {
        readers?
    } else {
        Box::pin(is_usable(file)).await?;
        readers.await?
    };
    // Each connection reads the description of all tables, and most commands write nothing.
    Ok([readers, cached(1, 32).connect_lazy_with(file.clone())])
}

/// A pool tries again whatever fails, and tells in the end only that its time is up. A file that is merely busy is waited for.
async fn is_usable(file: &AnyConnectOptions) -> Result<(), Error> {
    let mut connection = AnyConnection::connect_with(file).await?;
    let tried = sqlx::query("PRAGMA journal_mode = WAL").execute(&mut connection).await;
    let _ = connection.close().await;
    let Err(error) = tried else { return Ok(()) };
    if matches!(error.as_database_error().and_then(DatabaseError::code).as_deref(), Some("11" | "26")) {
        let fault = Fault::new(FAILED, "the file of the store is damaged, cut short or no database");
        return Err(Error::Unfit(Box::new(fault.hint("restore a whole copy of it"))));
    }
    match Error::from(error) {
        error @ Error::NoRoom(_) => Err(error),
        _ => Ok(()),
    }
}

/// A pool on an SQLite file, each connection with a page cache of so many MiB.
fn cached(connections: u32, cache_mib: u32) -> AnyPoolOptions {
    options(connections).after_connect(move |connection, _| {
        Box::pin(async move {
            let setup = format!(
                "PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL; PRAGMA busy_timeout = 20000; \
                     PRAGMA cache_size = -{}; PRAGMA temp_store = MEMORY; PRAGMA wal_autocheckpoint = {LOG_PAGES}",
                cache_mib * 1024
            );
            sqlx::raw_sql(AssertSqlSafe(setup)).execute(connection).await?;
            Ok(())
        })
    })
}
