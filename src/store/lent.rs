//! [`Lent`]: a connection to PostgreSQL that never keeps its place in the pool after it is lost.
//!
//! sqlx waits for an answer from every connection that comes back, without a limit. Where no reset arrives, from a server without
//! power or through a firewall that forgot the connection, that takes a quarter of an hour. A limit alone would not do: a session that
//! waits for a lock or for its standby does not see its client go, and each one that took its place would wait beside it, until the
//! server is full. So the server is asked.

use std::time::{Duration, Instant};

use sqlx::{Any, AnyConnection, AnyPool, Connection, Executor, Row as _, pool::PoolConnection};
use tokio::{sync::Mutex, time::timeout};

use super::pool::briskly;

/// So long a connection may be silent before the server is asked about it, and asked again; and so long the server has to answer.
const SILENT: Duration = Duration::from_secs(5);

/// Sessions of this user whose statement began more than so many milliseconds ago, and that do not wait for their client. With
/// `track_activities = off` the server does not tell since when, and all count but the one that asks.
const AT_WORK: &str = "SELECT COUNT(*) FROM pg_stat_activity WHERE datname = current_database() AND usename = session_user \
     AND backend_type = 'client backend' AND wait_event_type IS DISTINCT FROM 'Client' \
     AND (state = 'active' AND query_start < now() - CAST($1 AS BIGINT) * INTERVAL '1 millisecond' \
     OR state = 'disabled' AND pid <> pg_backend_pid())";

/// A process asks by one connection at a time.
static ASKING: Mutex<()> = Mutex::const_new(());

/// A connection of a pool. It begins and ends its transaction itself: one of sqlx would take it back to the pool by sqlx's way.
pub(super) struct Lent {
    /// None once it is closed, and while it is dropped.
    connection: Option<PoolConnection<Any>>,
    pool: AnyPool,
    /// From before `BEGIN` is sent, for whose answer the caller may not wait, until `COMMIT` is answered.
    is_open: bool,
}

impl Lent {
    pub(super) async fn of(pool: &AnyPool) -> Result<Self, sqlx::Error> {
        let connection = Some(briskly(pool.acquire()).await?);
        Ok(Self { connection, pool: pool.clone(), is_open: false })
    }

    /// With a transaction, which is rolled back unless it is committed.
    pub(super) async fn begin(pool: &AnyPool) -> Result<Self, sqlx::Error> {
        let mut lent = Self::of(pool).await?;
        lent.is_open = true;
        say(lent.connection()?, "BEGIN").await?;
        Ok(lent)
    }

    pub(super) async fn commit(mut self) -> Result<(), sqlx::Error> {
        say(self.connection()?, "COMMIT").await?;
        self.is_open = false;
        Ok(())
    }

    /// Ends the session, and with it the transaction. The pool opens another. No rollback comes first: PgBouncer would keep a session
    /// that is left outside a transaction, and give it out again.
    pub(super) fn close(&mut self) {
        if let Some(mut connection) = self.connection.take() {
            connection.close_on_drop();
        }
    }

    pub(super) fn connection(&mut self) -> Result<&mut AnyConnection, sqlx::Error> {
        self.connection.as_deref_mut().ok_or(sqlx::Error::PoolClosed)
    }
}

impl Drop for Lent {
    fn drop(&mut self) {
        let Some(mut connection) = self.connection.take() else { return };
        let (pool, is_open) = (self.pool.clone(), self.is_open);
        if is_open {
            // Whatever keeps the rollback from its end, nobody else gets this transaction.
            connection.close_on_drop();
        }
        tokio::spawn(async move {
            tokio::select! {
                biased;
                () = give_back(connection, is_open) => {}
                () = lost(pool) => tracing::warn!("a connection to the store gives no answer and is replaced"),
            }
        });
    }
}

/// What sqlx does in a task of its own. Dropped halfway, it closes the connection and frees its place.
async fn give_back(mut connection: PoolConnection<Any>, is_open: bool) {
    if !is_open || say(&mut connection, "ROLLBACK").await.is_ok() {
        Box::pin(connection.return_to_pool()).await;
    }
}

/// Ends when the server of the pool, which may be another by now, works on nothing that is as old as this wait. While it gives no
/// answer either, a free place would help nobody.
async fn lost(pool: AnyPool) {
    let since = Instant::now();
    loop {
        tokio::time::sleep(SILENT).await;
        let _turn = ASKING.lock().await;
        // The statement may have been on its way for a moment.
        let age = since.elapsed().saturating_sub(SILENT / 2);
        if matches!(timeout(SILENT, Box::pin(at_work(&pool, age))).await, Ok(Ok(0))) {
            return;
        }
    }
}

async fn at_work(pool: &AnyPool, age: Duration) -> Result<i64, sqlx::Error> {
    let (server, age) = (pool.connect_options(), i64::try_from(age.as_millis()).unwrap_or_default());
    let mut connection = briskly(AnyConnection::connect_with(&server)).await?;
    let sessions: i64 = sqlx::query(AT_WORK).bind(age).fetch_one(&mut connection).await?.try_get(0)?;
    let _ = connection.close().await;
    Ok(sessions)
}

async fn say(connection: &mut AnyConnection, sql: &'static str) -> Result<(), sqlx::Error> {
    Executor::execute(connection, sqlx::raw_sql(sql)).await.map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// With a password a login of a quarter of a second took 20 s and more beside other work, and batches ran out of time.
    #[tokio::test]
    async fn a_login_does_not_stand_behind_other_tasks_at_each_of_its_steps() {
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
        let url = format!("{}?mode=rwc", base::config::sqlite::url(&folder.path().join("hub.db")));
        let pool = options.connect_lazy(&url).unwrap();
        let (mut login, mut turns) = (Box::pin(Lent::of(&pool)), 0);
        let counted = std::future::poll_fn(|context| {
            turns += 1;
            login.as_mut().poll(context)
        });
        assert!(counted.await.is_ok());
        assert!(turns < 100, "{turns}");
    }
}
