//! Connections to PostgreSQL that are open before anybody waits for one.
//!
//! A new one costs the server as much as five settlements. Callers who come meanwhile open one each, and all wait for all of them: after a
//! start, a quiet time, and whenever connections that were opened together reach their age.
//!
//! Not by the pool's own `min_connections`: after an outage that sleeps for up to a minute between its tries, and keeps the places.

use std::time::Duration;

use futures_util::future::join_all;
use tokio_util::sync::CancellationToken;

use super::{Store, lent::Lent};
use base::clock;

/// How often the open ones are counted; that asks the server nothing.
const EVERY: Duration = Duration::from_secs(1);

impl Store {
    /// Sees to it that half of the connections for [hurried](Self::hurried) work are open. The other places stay free for callers while
    /// the server is away, and they are the ones who tell of it.
    pub async fn open_reserve(&self) {
        let Some(pool) = &self.reserved else { return };
        let wanted = pool.options().get_max_connections() / 2;
        if pool.size() < wanted {
            // All at once, or each would be given the same. None is held while another opens.
            join_all((0..wanted).map(|_| async move { drop(Lent::of(pool).await) })).await;
        }
    }

    /// The same until it is cancelled.
    pub async fn keep_reserve(self, cancel: CancellationToken) {
        while !cancel.is_cancelled() {
            cancel.run_until_cancelled(self.open_reserve()).await;
            clock::pause(EVERY, &cancel).await;
        }
    }
}
