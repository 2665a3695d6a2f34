//! A pooled PostgreSQL connection ([`PooledConnection`]) with a watchdog that frees its pool slot if the connection is dead.
//!
//! sqlx waits without a timeout for a reply from every returned connection. Without a TCP reset (power loss, or a firewall
//! that dropped the connection), that takes a quarter of an hour.
//!
//! A plain timeout is not enough. A session that waits for a lock or its standby does not notice its client leaving, so
//! replacements would pile up until the server is full. The watchdog therefore asks the server whether the statement is still
//! running.

use std::time::{Duration, Instant};

use sqlx::{Any, AnyConnection, AnyPool, Connection, Executor, Row as _, pool::PoolConnection};
use tokio::{sync::Mutex, time::timeout};

use super::pool::poll_eagerly;
use crate::catalogue;

/// How long a connection may stay silent before each check of the server. Also the timeout of that check.
const WATCHDOG_INTERVAL: Duration = Duration::from_secs(5);

/// Limits each process to one watchdog connection at a time.
static WATCHDOG_LOCK: Mutex<()> = Mutex::const_new(());

/// A pooled PostgreSQL connection. It manages its transaction itself, because a sqlx transaction would return it to the pool
/// without the watchdog.
pub(super) struct PooledConnection {
    /// None once it is closed, and while it is dropped.
    connection: Option<PoolConnection<Any>>,
    pool: AnyPool,
    /// Whether a transaction may be open: from before `BEGIN` is sent, which may be cancelled, until `COMMIT` is
    /// acknowledged.
    is_open: bool,
}

impl PooledConnection {
    pub(super) async fn of(pool: &AnyPool) -> Result<Self, sqlx::Error> {
        let connection = Some(poll_eagerly(pool.acquire()).await?);
        Ok(Self { connection, pool: pool.clone(), is_open: false })
    }

    /// Acquires a connection and begins a transaction, which is rolled back unless it is committed.
    pub(super) async fn begin(pool: &AnyPool) -> Result<Self, sqlx::Error> {
        let mut pooled = Self::of(pool).await?;
        pooled.is_open = true;
        execute_raw(pooled.connection()?, "BEGIN").await?;
        Ok(pooled)
    }

    pub(super) async fn commit(mut self) -> Result<(), sqlx::Error> {
        execute_raw(self.connection()?, "COMMIT").await?;
        self.is_open = false;
        Ok(())
    }

    /// Closes the session, which aborts its transaction. No rollback is sent first, because PgBouncer would keep and reuse a
    /// session that is left outside a transaction.
    pub(super) fn close(&mut self) {
        if let Some(mut connection) = self.connection.take() {
            connection.close_on_drop();
        }
    }

    pub(super) fn connection(&mut self) -> Result<&mut AnyConnection, sqlx::Error> {
        self.connection.as_deref_mut().ok_or(sqlx::Error::PoolClosed)
    }
}

impl Drop for PooledConnection {
    fn drop(&mut self) {
        let Some(mut connection) = self.connection.take() else { return };
        let (pool, is_open) = (self.pool.clone(), self.is_open);
        if is_open {
            // If the rollback does not complete, close the connection, so that nobody inherits the transaction.
            connection.close_on_drop();
        }
        tokio::spawn(async move {
            tokio::select! {
                biased;
                () = release(connection, is_open) => {}
                () = wait_until_dead(pool) => tracing::warn!("replacing an unresponsive database connection"),
            }
        });
    }
}

/// Returns the connection to the pool, after a rollback if `is_open` says that a transaction is still open. If this future is
/// dropped, the connection is closed and its slot freed.
async fn release(mut connection: PoolConnection<Any>, is_open: bool) {
    if !is_open || execute_raw(&mut connection, "ROLLBACK").await.is_ok() {
        Box::pin(connection.return_to_pool()).await;
    }
}

/// Completes when a connection that is awaiting a reply must be dead, because PostgreSQL is running no statement old enough to
/// be its query. Asks the server every five seconds. Keeps waiting while the server is unreachable, because freeing a pool slot
/// would not help.
async fn wait_until_dead(pool: AnyPool) {
    let since = Instant::now();
    loop {
        tokio::time::sleep(WATCHDOG_INTERVAL).await;
        let _guard = WATCHDOG_LOCK.lock().await;
        // Allow for the statement's transit time.
        let age = since.elapsed().saturating_sub(WATCHDOG_INTERVAL / 2);
        if matches!(timeout(WATCHDOG_INTERVAL, Box::pin(count_running(&pool, age))).await, Ok(Ok(0))) {
            return;
        }
    }
}

async fn count_running(pool: &AnyPool, age: Duration) -> Result<i64, sqlx::Error> {
    let (server, age) = (pool.connect_options(), i64::try_from(age.as_millis()).unwrap_or_default());
    let mut connection = poll_eagerly(AnyConnection::connect_with(&server)).await?;
    let sessions: i64 = sqlx::query(catalogue::COUNT_RUNNING).bind(age).fetch_one(&mut connection).await?.try_get(0)?;
    let _ = connection.close().await;
    Ok(sessions)
}

async fn execute_raw(connection: &mut AnyConnection, sql: &'static str) -> Result<(), sqlx::Error> {
    Executor::execute(connection, sqlx::raw_sql(sql)).await.map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Password hashing yields about 800 times. If each yield waited for all other tasks, a login in a busy process would time
    /// out.
    #[tokio::test]
    async fn login_does_not_yield_to_other_tasks_at_every_step() {
        sqlx::any::install_default_drivers();
        let options = sqlx::any::AnyPoolOptions::new().after_connect(|_, _| {
            Box::pin(async {
                for _ in 0..800 {
                    tokio::task::yield_now().await;
                }
                Ok(())
            })
        });
        let folder = tempfile::tempdir().unwrap();
        let url = format!("{}?mode=rwc", settings::sqlite::url(&folder.path().join("hub.db")));
        let pool = options.connect_lazy(&url).unwrap();
        let (mut login, mut polls) = (Box::pin(PooledConnection::of(&pool)), 0);
        let counted = std::future::poll_fn(|context| {
            polls += 1;
            login.as_mut().poll(context)
        });
        assert!(counted.await.is_ok());
        assert!(polls < 100, "{polls}");
    }
}
