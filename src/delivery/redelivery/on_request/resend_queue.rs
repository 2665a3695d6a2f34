//! [`ResendQueue`]: the ordered queue of one partner's open resends.

use std::collections::BTreeSet;

use db::{Arg, Error, Store};

/// Number of resends sorted at once. No index has this order, and sorting all open resends for every batch would be too slow.
const PREFETCH: usize = 10_000;

/// A resend request: its ID and the ID of the original delivery.
pub(super) struct ResendRequest {
    pub(super) id: String,
    pub(super) delivery: String,
}

/// A cache of the sending order. Whether a resend is still open is always checked in the database, because another process
/// may have sent it.
#[derive(Default)]
pub(super) struct ResendQueue(Vec<ResendRequest>);

impl ResendQueue {
    /// Returns the first `limit` resends that are still open.
    pub(super) async fn first(&mut self, store: &Store, partner: &str, limit: usize) -> Result<&[ResendRequest], Error> {
        let sql = "SELECT id FROM partner_resend WHERE id IN (SELECT value ->> 0 FROM {rows}) AND (state || '') = 'open'";
        while self.0.len() >= limit {
            let ids = Arg::rows(self.0[..limit].iter().map(|request| request.id.as_str()));
            let rows = store.read(sql, &[ids]).await?;
            if rows.len() == limit {
                return Ok(&self.0[..limit]);
            }
            let open: BTreeSet<&str> = rows.iter().map(|row| row.str(0)).collect();
            let rest = self.0.split_off(limit);
            self.0.retain(|request| open.contains(request.id.as_str()));
            self.0.extend(rest);
        }
        self.0 = load_open(store, partner, limit.max(PREFETCH)).await?;
        Ok(&self.0[..limit.min(self.0.len())])
    }
}

/// Loads up to `limit` open resends, ordered by request and then by original delivery order.
async fn load_open(store: &Store, partner: &str, limit: usize) -> Result<Vec<ResendRequest>, Error> {
    // Join and sort only the requests within the limit, however many replays wait behind them.
    let sql = "SELECT r.id, r.delivery_id FROM partner_resend r LEFT JOIN partner_sent s ON s.delivery_id = r.delivery_id \
               WHERE r.state = 'open' AND r.partner = $1 AND r.at <= (SELECT MAX(at) FROM \
               (SELECT at FROM partner_resend WHERE state = 'open' AND partner = $1 ORDER BY at LIMIT $2) AS soonest) \
               ORDER BY r.at, s.at, s.turn, r.id LIMIT $2";
    let limit = i64::try_from(limit).unwrap_or(i64::MAX);
    let rows = store.read(sql, &[partner.into(), limit.into()]).await?;
    Ok(rows.iter().map(|row| ResendRequest { id: row.text(0), delivery: row.text(1) }).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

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
