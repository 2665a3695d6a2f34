//! Reads one partner's deliveries for its portal.

use std::ops::Range;

use db::{Error, Row, Store};

/// A delivery that has a receipt.
pub struct Delivered {
    pub id: String,
    pub at: i64,
    pub receipt: String,
    /// The dataset, or empty once the copy for resends has expired.
    pub dataset: String,
}

/// Counts a partner's receipts in a span of Unix milliseconds.
pub async fn count_delivered(store: &Store, partner: &str, span: &Range<i64>) -> Result<i64, Error> {
    let sql = "SELECT COUNT(*) FROM receipt WHERE subscription = $1 AND at >= $2 AND at < $3";
    Ok(store.read(sql, &[partner.into(), span.start.into(), span.end.into()]).await?.first().map_or(0, |row| row.int(0)))
}

/// Returns the `rows` of a partner's receipts in a span of Unix milliseconds, newest first.
pub async fn delivered(store: &Store, partner: &str, span: &Range<i64>, rows: Range<usize>) -> Result<Vec<Delivered>, Error> {
    let sql = "SELECT r.delivery_id, r.at, r.receipt, COALESCE(s.dataset, '') FROM (SELECT delivery_id, at, receipt FROM receipt \
               WHERE subscription = $1 AND at >= $2 AND at < $3 ORDER BY at DESC, delivery_id DESC LIMIT $4 OFFSET $5) AS r \
               LEFT JOIN partner_sent s ON s.delivery_id = r.delivery_id ORDER BY r.at DESC, r.delivery_id DESC";
    let [limit, offset] = [rows.len(), rows.start].map(|number| i64::try_from(number).unwrap_or(i64::MAX));
    let found = store.read(sql, &[partner.into(), span.start.into(), span.end.into(), limit.into(), offset.into()]).await?;
    Ok(found
        .iter()
        .map(|row| Delivered { id: row.text(0), at: row.int(1), receipt: row.text(2), dataset: row.text(3) })
        .collect())
}

/// Returns whether the hub still has the copy of a delivery to this partner.
pub async fn has_copy(store: &Store, partner: &str, delivery_id: &str) -> Result<bool, Error> {
    let sql = "SELECT partner FROM partner_sent WHERE delivery_id = $1";
    Ok(store.read(sql, &[delivery_id.into()]).await?.iter().any(|row| row.str(0) == partner))
}

/// A delivery that is a dead letter.
pub struct Failed {
    pub dead_letter: String,
    pub occurrence: String,
    pub at: i64,
    pub dataset: String,
    /// The errors, as JSON.
    pub faults: String,
}

/// Returns the newest `limit` of a partner's parked deliveries.
pub async fn failed(store: &Store, partner: &str, limit: i64) -> Result<Vec<Failed>, Error> {
    let sql = "SELECT id, occurrence, at, dataset, faults FROM dead WHERE state = 'parked' AND stage = 'deliver' AND subscription = $1 \
               ORDER BY at DESC, id LIMIT $2";
    let failed = |row: &Row| Failed {
        dead_letter: row.text(0),
        occurrence: row.text(1),
        at: row.int(2),
        dataset: row.text(3),
        faults: row.text(4),
    };
    Ok(store.read(sql, &[partner.into(), limit.into()]).await?.iter().map(failed).collect())
}

/// A request to resend a delivery or to send a test event.
pub struct Resend {
    pub id: String,
    pub delivery_id: String,
    pub state: String,
    pub at: i64,
}

/// Returns a partner's newest `limit` resend requests.
pub async fn resends(store: &Store, partner: &str, limit: i64) -> Result<Vec<Resend>, Error> {
    let sql = "SELECT id, delivery_id, state, at FROM partner_resend WHERE state IN ('open', 'sent', 'refused', 'lost') AND partner = $1 \
               ORDER BY at DESC, id LIMIT $2";
    let resend = |row: &Row| Resend { id: row.text(0), delivery_id: row.text(1), state: row.text(2), at: row.int(3) };
    Ok(store.read(sql, &[partner.into(), limit.into()]).await?.iter().map(resend).collect())
}
