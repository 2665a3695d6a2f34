//! One-time conversions of stored data, which `runtime::upgrade` runs at startup.

use db::{Error, Store};
use versions::alert_deadline::due_date;
use versions::repository::facts;

/// Number of alerts updated per SQL statement.
const BATCH: i64 = 1_000;

/// Sets a handling deadline on alerts that were stored in format 1 without one. Idempotent. It needs the calendar of workdays,
/// so it cannot be a SQL migration.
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
