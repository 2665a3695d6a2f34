//! Connection pools. A connection that is returned inside a transaction, because its commit or rollback failed, is closed and
//! replaced. It would reject every later transaction.

use std::{future::poll_fn, task::Poll, time::Duration};

use sqlx::{
    AnyConnection, AnyPool, AssertSqlSafe, Connection,
    any::{AnyConnectOptions, AnyPoolOptions},
    error::DatabaseError,
};

use super::{Error, FAILED, TIMEOUT, setup};
use errors::Fault;

/// The default number of PostgreSQL connections.
pub(super) const CONNECTIONS: u16 = 24;

/// The WAL size at which SQLite checkpoints, in pages (256 MiB). Most pages change many times by then and are written only
/// once. With 32 MiB, a record in a large database cost 50 % more.
const WAL_CHECKPOINT_PAGES: u32 = 65_536;

/// The number of SQLite read connections. Writes use one separate connection.
const READERS: u32 = 3;

/// The idle time after which a connection is pinged before use. Pinging every time would double the round trips.
const PING_AFTER_IDLE: Duration = Duration::from_secs(1);
/// The ping timeout. A connection that exceeds it is replaced, instead of using up its caller's timeout.
const PING_TIMEOUT: Duration = Duration::from_secs(5);

/// How long opening a SQLite file may take before the cause is diagnosed.
const SLOW: Duration = Duration::from_secs(1);

/// The number of times that a login is polled in a row, which takes a few milliseconds.
const EAGER_POLLS: usize = 64;

/// Wraps a future that may log in to the database, so that each wake-up polls it up to 64 times in a row.
///
/// sqlx hashes a password in about 800 steps and yields to all other tasks after each. In a busy process a login would exceed
/// its caller's timeout, just when another connection is needed. Neither `unconstrained` nor a separate task prevents that.
pub fn poll_eagerly<F: Future>(login: F) -> impl Future<Output = F::Output> {
    let mut login = Box::pin(login);
    poll_fn(move |context| {
        for _ in 0..EAGER_POLLS {
            if let Poll::Ready(done) = login.as_mut().poll(context) {
                return Poll::Ready(done);
            }
        }
        Poll::Pending
    })
}

fn options(connections: u32) -> AnyPoolOptions {
    let options = AnyPoolOptions::new().max_connections(connections).acquire_timeout(TIMEOUT);
    options.test_before_acquire(false).before_acquire(|connection, meta| {
        let free = !connection.is_in_transaction();
        Box::pin(async move {
            if free && meta.idle_for > PING_AFTER_IDLE {
                let result = tokio::time::timeout(PING_TIMEOUT, connection.ping()).await;
                result.map_err(|_| sqlx::Error::PoolTimedOut)??;
            }
            Ok(free)
        })
    })
}

/// Makes connections shrink their buffers on release. They would otherwise keep the memory of their largest batch.
pub(super) fn with_buffer_shrinking(options: AnyPoolOptions) -> AnyPoolOptions {
    options.after_release(|connection, _| {
        connection.shrink_buffers();
        Box::pin(async { Ok(true) })
    })
}

/// Divides the PostgreSQL connection limit into the sizes of two pools: general, then
/// [high-priority](super::Store::high_priority). The latter gets a third, so its work never waits for a bulk load. One
/// connection each is enough, because a transaction never needs a second.
pub(super) fn split_connections(connections: u16) -> [u32; 2] {
    let high_priority = (connections / 3).max(1);
    let listener = u16::from(has_room_for_a_listener(connections));
    [connections.saturating_sub(high_priority + listener).max(1), high_priority].map(u32::from)
}

/// Returns whether one of this many PostgreSQL connections is left out of the pools, to listen for signals.
pub(super) fn has_room_for_a_listener(connections: u16) -> bool {
    connections > 4
}

/// Opens two PostgreSQL connection pools of the given sizes, and returns them in the same order: general, then high-priority.
/// The high-priority pool connects on first use.
pub(super) async fn postgres(server: AnyConnectOptions, [general, high_priority]: [u32; 2]) -> Result<[AnyPool; 2], sqlx::Error> {
    let options = |connections| {
        with_buffer_shrinking(options(connections)).after_connect(|connection, _| Box::pin(setup::session(connection)))
    };
    let pool = options(general).connect_with(server.clone()).await?;
    Ok([pool, options(high_priority).connect_lazy_with(server)])
}

/// Opens the reader and writer pools of a SQLite file. Readers get a small cache, because any write invalidates it.
pub(super) async fn sqlite(file: &AnyConnectOptions) -> Result<[AnyPool; 2], Error> {
    let mut readers = Box::pin(cached(READERS, 2).connect_with(file.clone()));
    let readers = if let Ok(readers) = tokio::time::timeout(SLOW, &mut readers).await {
        readers?
    } else {
        Box::pin(is_usable(file)).await?;
        readers.await?
    };
    // Connect the writer lazily: each connection reads the whole schema, and most commands never write.
    Ok([readers, cached(1, 32).connect_lazy_with(file.clone())])
}

/// Opens a SQLite file directly to find out why its pool is slow to open, because a pool retries every failure and reports only
/// a timeout. Fails if the file cannot be opened, is damaged, or is on a full or failing disk. A busy file is not an error.
async fn is_usable(file: &AnyConnectOptions) -> Result<(), Error> {
    let mut connection = AnyConnection::connect_with(file).await?;
    let tried = sqlx::query("PRAGMA journal_mode = WAL").execute(&mut connection).await;
    let _ = connection.close().await;
    let Err(error) = tried else { return Ok(()) };
    if matches!(error.as_database_error().and_then(DatabaseError::code).as_deref(), Some("11" | "26")) {
        let fault = Fault::new(FAILED, "the database file is damaged, truncated or not a SQLite database");
        return Err(Error::Incompatible(Box::new(fault.hint("restore the database from a complete backup"))));
    }
    match Error::from(error) {
        error @ Error::NoRoom(_) => Err(error),
        _ => Ok(()),
    }
}

/// Returns SQLite pool options with a page cache of `cache_mib` per connection.
fn cached(connections: u32, cache_mib: u32) -> AnyPoolOptions {
    options(connections).after_connect(move |connection, _| {
        Box::pin(async move {
            let setup = format!(
                "PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL; PRAGMA busy_timeout = 20000; \
                     PRAGMA cache_size = -{}; PRAGMA temp_store = MEMORY; PRAGMA wal_autocheckpoint = {WAL_CHECKPOINT_PAGES}",
                cache_mib * 1024
            );
            sqlx::raw_sql(AssertSqlSafe(setup)).execute(connection).await?;
            Ok(())
        })
    })
}
