//! Finds receivers that accept no deliveries. They may still be reachable, such as a webhook that answers 401.

use super::{Category::Partners, Check, Finding, history::query_database, repository};
use control::PauseTarget;
use db::{Error, Store};
use errors::Code;
use model::agreements::partner::Partner;
use settings::Config;

/// Error code: deliveries are queued, and their receiver has accepted none for an hour.
pub const STALLED: Code = Code::new(8263);

/// The stall threshold in milliseconds. It is longer than any batch linger or lane backoff.
const HOUR: i64 = 3_600_000;

pub(super) fn check(config: &Config, partners: &[Partner]) -> Check {
    let slugs: Vec<String> = partners.iter().map(|partner| partner.slug.clone()).collect();
    let url = config.store_url();
    Check::with_database(
        Partners,
        "stalled deliveries",
        async move { query_database(&url, move |store| inspect(store, slugs)).await },
    )
}

async fn inspect(store: Store, slugs: Vec<String>) -> Result<Vec<Finding>, Error> {
    let mut findings = Vec::new();
    for slug in slugs {
        let Some(backlog) = repository::stalled_backlog(&store, &slug, HOUR).await? else { continue };
        let (waiting, hours) = (backlog.messages, backlog.oldest_ms / HOUR);
        // A paused partner is reported by another check.
        if !control::is_paused(&store, PauseTarget::Partner, &slug).await? {
            let message = format!(
                "partner `{slug}` has accepted nothing for an hour or more: {waiting} deliveries are queued, the oldest \
                 for {hours} h"
            );
            let hint = "see the code in the hub's log line \"partner unavailable\". Delivery resumes automatically once the \
                 partner accepts requests";
            findings.push(Finding::warn(Partners, STALLED, message, hint));
        }
    }
    Ok(findings)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// For example, a webhook that returns 401 still passes the connectivity check.
    #[tokio::test]
    async fn reports_a_partner_with_old_deliveries_and_no_recent_receipts() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        // Each entry has the queue depth, the hour of the oldest message and the hour of the last receipt. It is now hour 9.
        let all =
            [("refuses", 3_i64, 4_i64, 3_i64), ("slow", 3, 4, 9), ("fresh", 3, 9, 3), ("idle", 0, 4, 3), ("paused", 3, 4, 3)];
        for (slug, messages, oldest, receipt_hour) in all {
            let sql = "INSERT INTO queue_depth (queue, messages, at, oldest_at) VALUES ('deliver.' || $1, $2, $3, $4)";
            store.write(sql, &[slug.into(), messages.into(), (9 * HOUR).into(), (oldest * HOUR).into()]).await.unwrap();
            let sql = "INSERT INTO receipt (delivery_id, subscription, at, receipt) VALUES ($1, $1, $2, '')";
            store.write(sql, &[slug.into(), (receipt_hour * HOUR).into()]).await.unwrap();
        }
        let pause =
            "INSERT INTO control (kind, name, paused, who, why, at, turn_at) VALUES ('partner', 'paused', 1, '', '', 0, 0)";
        store.write(pause, &[]).await.unwrap();
        let findings = inspect(store, all.iter().map(|one| one.0.to_owned()).collect()).await.unwrap();
        let reported: Vec<String> = findings.into_iter().map(|finding| finding.message).collect();
        assert_eq!(
            reported,
            ["partner `refuses` has accepted nothing for an hour or more: 3 deliveries are queued, the oldest for 5 h"]
        );
    }
}
