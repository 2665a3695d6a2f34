//! One-time conversions of stored data, which `runtime::upgrade` runs at startup.

use db::{Error, Store};
use versions::alert_deadline::due_date;
use versions::repository::facts;

/// Alerts per statement.
const BATCH: i64 = 1_000;

/// Gives a due date to the alerts of format 1 that lack it. Idempotent. It needs the calendar of workdays, so it cannot be a SQL
/// migration.
///
/// # Errors
/// The database failed.
pub async fn set_missing_due_dates(store: &Store) -> Result<(), Error> {
    loop {
        let undated = facts::undated_alerts(store, BATCH).await?;
        if undated.is_empty() {
            return Ok(());
        }
        let dates: Vec<_> = undated.iter().map(|alert| (alert.id.as_str(), due_date(&alert.severity, alert.at))).collect();
        facts::set_due_dates(store, &dates).await?;
    }
}
