//! [`ResendQueue`]: the ordered queue of one partner's open resends.

use crate::repository::{self, ResendRequest};
use db::{Error, Store};

/// Number of resends sorted at once. No index has this order, and sorting all open resends for every batch would be too slow.
const PREFETCH: usize = 10_000;

/// A cache of the sending order. Whether a resend is still open is always checked in the database, because another process
/// may have sent it.
#[derive(Default)]
pub(super) struct ResendQueue(Vec<ResendRequest>);

impl ResendQueue {
    /// Returns whether the last call of [`Self::first`] found nothing.
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the partner's first `limit` resend requests that are still open, in sending order. Reloads the cached order from
    /// the database when too few remain.
    pub(super) async fn first(&mut self, store: &Store, partner: &str, limit: usize) -> Result<&[ResendRequest], Error> {
        while self.0.len() >= limit {
            let open = repository::still_open(store, &self.0[..limit]).await?;
            if open.len() == limit {
                return Ok(&self.0[..limit]);
            }
            let rest = self.0.split_off(limit);
            self.0.retain(|request| open.contains(request.id.as_str()));
            self.0.extend(rest);
        }
        self.0 = repository::open_resends(store, partner, limit.max(PREFETCH)).await?;
        Ok(&self.0[..limit.min(self.0.len())])
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use db::Arg;

    async fn first_two(queue: &mut ResendQueue, store: &Store) -> String {
        queue.first(store, "bank", 2).await.unwrap().iter().map(|request| request.id.as_str()).collect()
    }

    /// Sorting all open resends for every batch would be too slow.
    #[tokio::test]
    async fn the_order_is_cached_but_the_open_state_is_not() {
        let dir = tempfile::tempdir().unwrap();
        let (store, mut queue) = (Store::scratch(dir.path()).await.unwrap(), ResendQueue::default());
        let insert = "INSERT INTO partner_resend (id, partner, delivery_id, state, at) SELECT value ->> 0, 'bank', '', 'open', $2 FROM {rows}";
        store.write(insert, &[Arg::rows(["b", "c", "d", "e", "f"]), Arg::Int(2)]).await.unwrap();
        assert_eq!(first_two(&mut queue, &store).await, "bc");
        // This resend would come first if the order were loaded again.
        store.write(insert, &[Arg::rows(["a"]), Arg::Int(1)]).await.unwrap();
        for (sent, next) in [("'c', 'd'", "be"), ("'b', 'e'", "af"), ("'a'", "f"), ("'f'", "")] {
            store.write(&format!("UPDATE partner_resend SET state = 'sent' WHERE id IN ({sent})"), &[]).await.unwrap();
            assert_eq!(first_two(&mut queue, &store).await, next);
        }
    }
}
