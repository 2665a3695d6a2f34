//! The table `partner_resend`.

use std::collections::BTreeSet;

use db::{Arg, Error, Store, Tx};
use model::clock;

/// A resend request: its ID and the ID of the original delivery.
pub(crate) struct ResendRequest {
    pub(crate) id: String,
    pub(crate) delivery: String,
}

/// Finds an open resend request of the partner `$1`.
pub(crate) const OPEN_RESENDS: db::WorkQueries = &["SELECT MAX(at) FROM partner_resend WHERE state = 'open' AND partner = $1"];

/// Loads up to `limit` of a partner's open resend requests, ordered by request time and then by the original delivery order.
pub(crate) async fn open_resends(store: &Store, partner: &str, limit: usize) -> Result<Vec<ResendRequest>, Error> {
    // Join and sort only the requests within the limit, however many replays wait behind them.
    let sql = "SELECT r.id, r.delivery_id FROM partner_resend r LEFT JOIN partner_sent s ON s.delivery_id = r.delivery_id \
               WHERE r.state = 'open' AND r.partner = $1 AND r.at <= (SELECT MAX(at) FROM \
               (SELECT at FROM partner_resend WHERE state = 'open' AND partner = $1 ORDER BY at LIMIT $2) AS soonest) \
               ORDER BY r.at, s.at, s.turn, r.id LIMIT $2";
    let limit = i64::try_from(limit).unwrap_or(i64::MAX);
    let rows = store.read(sql, &[partner.into(), limit.into()]).await?;
    Ok(rows.iter().map(|row| ResendRequest { id: row.text(0), delivery: row.text(1) }).collect())
}

/// Returns the IDs of those `requests` that are still open.
pub(crate) async fn still_open(store: &Store, requests: &[ResendRequest]) -> Result<BTreeSet<String>, Error> {
    let sql = "SELECT id FROM partner_resend WHERE id IN (SELECT value ->> 0 FROM {rows}) AND (state || '') = 'open'";
    let ids = Arg::rows(requests.iter().map(|request| request.id.as_str()));
    Ok(store.read(sql, &[ids]).await?.iter().map(|row| row.text(0)).collect())
}

/// The final state of a resend.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ResendOutcome {
    Sent,
    /// The partner rejected it, or no agreement covers it any more.
    Refused,
    /// The stored copy is missing or damaged.
    Lost,
}

impl ResendOutcome {
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Sent => "sent",
            Self::Refused => "refused",
            Self::Lost => "lost",
        }
    }
}

/// Sets the final state of resend requests, given as pairs of request ID and outcome. It never overwrites `sent`, so if two
/// processes with different partner files attempt the same resend, the successful attempt wins.
pub(crate) async fn settle_resends(tx: &mut Tx, outcomes: &[(&str, ResendOutcome)]) -> Result<(), Error> {
    let sql = "UPDATE partner_resend SET state = value ->> 1 FROM {rows} \
               WHERE partner_resend.id = value ->> 0 AND COALESCE(partner_resend.state <> 'sent', FALSE)";
    let rows = Arg::rows(outcomes.iter().map(|(id, outcome)| (*id, outcome.as_str())));
    tx.execute(sql, &[rows]).await.map(drop)
}

/// Deletes about `batch` of the oldest completed resend requests made before `before` (Unix milliseconds), and returns their
/// number. The SQL gives a time range, for which PostgreSQL uses the index. With one unknown bound it would scan the table.
pub async fn delete_oldest_sent_resends(store: &Store, before: i64, batch: u64) -> Result<u64, Error> {
    let sql = format!(
        "DELETE FROM partner_resend WHERE state = 'sent' AND at BETWEEN 0 AND COALESCE((SELECT at FROM partner_resend WHERE \
         state = 'sent' AND at < $1 ORDER BY at LIMIT 1 OFFSET {batch}), $1 - 1)"
    );
    store.write(&sql, &[before.into()]).await
}

/// Deletes about `batch` of the oldest lost or refused resend requests made before `before` (Unix milliseconds), and returns
/// their number.
pub async fn delete_oldest_failed_resends(store: &Store, before: i64, batch: u64) -> Result<u64, Error> {
    let sql = format!(
        "DELETE FROM partner_resend WHERE state IN ('lost', 'refused') AND at BETWEEN 0 AND COALESCE((SELECT at FROM \
         partner_resend WHERE state IN ('lost', 'refused') AND at < $1 ORDER BY at LIMIT 1 OFFSET {batch}), $1 - 1)"
    );
    store.write(&sql, &[before.into()]).await
}

/// A partner's request to resend a delivery, as the partner API shows it.
pub struct ResendSummary {
    pub id: String,
    pub state: String,
    pub requested_at: i64,
}

/// Lists up to `limit` of a partner's requests to resend one delivery, oldest first. The page starts after the request with the
/// time `after_at` (Unix milliseconds) and the ID `after_id`.
pub async fn resends_of_delivery(
    store: &Store,
    partner: &str,
    delivery_id: &str,
    after_at: i64,
    after_id: &str,
    limit: i64,
) -> Result<Vec<ResendSummary>, Error> {
    let sql = "SELECT id, state, at FROM partner_resend WHERE partner = $1 AND delivery_id = $2 AND (at, id) > ($3, $4) \
               ORDER BY at, id LIMIT $5";
    let rows = store.read(sql, &[partner.into(), delivery_id.into(), after_at.into(), after_id.into(), limit.into()]).await?;
    Ok(rows.iter().map(|row| ResendSummary { id: row.text(0), state: row.text(1), requested_at: row.int(2) }).collect())
}

/// Returns whether a resend request with this ID was made before the time `before` (Unix milliseconds).
pub async fn has_resend_before(store: &Store, id: &str, before: i64) -> Result<bool, Error> {
    let sql = "SELECT r.id FROM partner_resend r WHERE r.id = $1 AND r.at < $2 LIMIT 1";
    Ok(!store.read(sql, &[id.into(), before.into()]).await?.is_empty())
}

/// Stores a partner's request, with the ID `id`, to receive one delivery again. An existing request with this ID is left
/// unchanged.
pub async fn request_resend(store: &Store, id: &str, partner: &str, delivery_id: &str) -> Result<(), Error> {
    let sql =
        "INSERT INTO partner_resend (id, partner, delivery_id, state, at) VALUES ($1, $2, $3, 'open', $4) ON CONFLICT DO NOTHING";
    store.write(sql, &[id.into(), partner.into(), delivery_id.into(), clock::millis().into()]).await.map(drop)
}

/// The deliveries to a partner from the time `from` up to, but not including, `to`.
#[derive(Clone, Copy)]
pub struct ReplayRange<'a> {
    pub partner: &'a str,
    pub from: i64,
    pub to: i64,
}

/// Returns whether the replay `id` (a partner's request to resend all deliveries in a time range) had already requested any
/// delivery in `range` before the time `before` (Unix milliseconds).
pub async fn has_replay_before(store: &Store, id: &str, before: i64, range: ReplayRange<'_>) -> Result<bool, Error> {
    let sql = "SELECT r.id FROM partner_sent s CROSS JOIN partner_resend r \
               WHERE s.partner = $3 AND s.at >= $4 AND s.at < $5 AND r.id = $1 || '-' || s.delivery_id AND r.at < $2 LIMIT 1";
    let args = [id.into(), before.into(), range.partner.into(), range.from.into(), range.to.into()];
    Ok(!store.read(sql, &args).await?.is_empty())
}

/// Stores a resend request for every delivery in `range` of which the hub still has a copy. Each request's ID is derived from
/// the replay's `id` and the delivery ID, so repeating the call adds no rows.
pub async fn request_replay(store: &Store, id: &str, range: ReplayRange<'_>) -> Result<(), Error> {
    // SQLite accepts `ON CONFLICT` after a SELECT only if the SELECT has a WHERE clause, as this one does.
    let sql = "INSERT INTO partner_resend (id, partner, delivery_id, state, at) \
               SELECT $4 || '-' || delivery_id, partner, delivery_id, 'open', CAST($5 AS BIGINT) FROM partner_sent \
               WHERE partner = $1 AND at >= $2 AND at < $3 ON CONFLICT DO NOTHING";
    let args = [range.partner.into(), range.from.into(), range.to.into(), id.into(), clock::millis().into()];
    store.write(sql, &args).await.map(drop)
}
