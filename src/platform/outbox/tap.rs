//! Shows the messages of a queue without consuming them, for `civilhub tap`.

use bytes::Bytes;

use crate::{
    fetch,
    repository::{self, Selection},
};
use bus::Queue;
use db::{Error, Store, sealed};
use model::clock;
use settings::keys::Keys;

/// A tap that has not been read for this long is removed. The time allows for clocks that differ.
pub(crate) const ABANDONED_AFTER_MS: i64 = 300_000;

/// Returns the id and body of up to `limit` of the oldest unacknowledged messages of a queue.
///
/// # Errors
/// The database failed, or a row cannot be decrypted.
pub async fn peek(store: &Store, keys: &Keys, queue: &Queue, limit: usize) -> Result<Vec<(String, Bytes)>, Error> {
    let (mut messages, mut seen, mut has_more) = (Vec::new(), Vec::new(), true);
    let all = Selection { queue: queue.name(), shards: None };
    while has_more && messages.len() < limit {
        let page = fetch::oldest(store, keys, &all, &seen, limit - messages.len()).await?;
        for row in page.rows {
            seen.push(row.id);
            let waiting = row.messages.into_iter().enumerate().filter(|(index, _)| row.done & (1 << index) == 0);
            messages.extend(waiting.map(|(_, message)| message));
        }
        has_more = page.has_more;
    }
    messages.truncate(limit);
    Ok(messages)
}

/// Receives a copy of each message that is added to a queue, however soon its consumer acknowledges it.
pub struct Tap<'a> {
    store: &'a Store,
    keys: &'a Keys,
    name: String,
    queue: String,
}

impl<'a> Tap<'a> {
    /// Starts copying the new messages of a queue.
    ///
    /// # Errors
    /// The database failed.
    pub async fn start(store: &'a Store, keys: &'a Keys, queue: &Queue) -> Result<Self, Error> {
        let tap = Self { store, keys, name: format!("tap.{:016x}", rand::random::<u64>()), queue: queue.name() };
        tap.take().await?;
        Ok(tap)
    }

    /// Returns the id and body of each message that was added since the last call.
    ///
    /// # Errors
    /// The database failed, or a row cannot be decrypted.
    pub async fn take(&self) -> Result<Vec<(String, Bytes)>, Error> {
        let mut messages = Vec::new();
        for row in repository::renew_tap(self.store, &self.name, &self.queue, clock::millis()).await? {
            messages.extend(fetch::open(self.keys, &row).ok_or_else(sealed::decryption_error)?.messages);
        }
        Ok(messages)
    }

    /// Stops copying.
    ///
    /// # Errors
    /// The database failed. A running hub then removes the tap later.
    pub async fn stop(self) -> Result<(), Error> {
        repository::renew_tap(self.store, &self.name, "", clock::millis()).await.map(drop)
    }
}
