//! Keeps high-priority PostgreSQL connections open in advance.
//!
//! A new connection costs the server as much as five settlements. Concurrent callers would each open one and all be delayed:
//! after a start, after an idle period, and when connections expire together.
//!
//! The pool's `min_connections` is not used, because after an outage it sleeps up to a minute between attempts while holding
//! the slots.

use std::time::Duration;

use futures_util::future::join_all;
use tokio_util::sync::CancellationToken;

use super::{Store, pooled_connection::PooledConnection};
use model::clock;

/// How often the open connections are counted. This does not contact the server.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

impl Store {
    /// Opens half of the PostgreSQL connections reserved for [high-priority](Self::high_priority) work in advance, ignoring
    /// errors. The other slots stay free for callers, which report the error if the server is unavailable. Does nothing on
    /// SQLite.
    pub async fn open_reserve(&self) {
        let Some(pool) = &self.reserved else { return };
        let wanted = pool.options().get_max_connections() / 2;
        if pool.size() < wanted {
            // Acquire concurrently, or each would get the same connection. None is held while another opens.
            join_all((0..wanted).map(|_| async move { drop(PooledConnection::of(pool).await) })).await;
        }
    }

    /// Keeps half of the high-priority PostgreSQL connections open, by running [`Self::open_reserve`] every second until
    /// cancelled.
    pub async fn keep_reserve(self, cancel: CancellationToken) {
        while !cancel.is_cancelled() {
            cancel.run_until_cancelled(self.open_reserve()).await;
            clock::pause(CHECK_INTERVAL, &cancel).await;
        }
    }
}
