//! The tables `hourly` and `unrouted`, the planner's statistics, and reads that combine the tables of several crates.

use db::{Error, Row, Store, Tx};

/// SQL expressions for the current totals received and delivered. Both are sums over small tables.
const COUNTERS: &str = "(SELECT COALESCE(CAST(SUM(records + refused) AS BIGINT), 0) FROM handed_over), \
     (SELECT COALESCE(CAST(SUM(settled) AS BIGINT), 0) FROM queue_depth WHERE queue LIKE 'deliver.%')";
/// SQL that finds the tables with more than 1,000 modified rows since their last `ANALYZE`, where that is more than half of
/// their live rows.
const OUTGROWN: &str = "SELECT CAST(relname AS TEXT) FROM pg_stat_user_tables WHERE schemaname = current_schema() \
     AND n_mod_since_analyze > 1000 AND n_mod_since_analyze > n_live_tup / 2 ORDER BY relname";
/// Reduces the `ANALYZE` sample to a quarter of the default. That still gives the table size, and a new hub analyzes thirty
/// tables repeatedly.
const SAMPLE: &str = "SET LOCAL default_statistics_target = 25";

/// The totals received and delivered at the end of an hour.
pub(crate) struct HourlyTotals {
    /// Hours since 1970.
    pub hour: i64,
    pub received: i64,
    pub delivered: i64,
}

/// Stores the running totals of received and delivered records as the snapshot for `hour`, and deletes old snapshots. The
/// newest one at or before `baseline_hour` and all later ones stay. Both parameters are hours since 1970.
pub(crate) async fn record_hourly_totals(store: &Store, hour: i64, baseline_hour: i64) -> Result<(), Error> {
    let mut tx = store.begin().await?;
    // A new hub starts from zero, so that its first hour includes everything that it has received.
    let sql = "INSERT INTO hourly (hour, came, went) SELECT CAST($1 AS BIGINT) - 1, 0, 0 WHERE NOT EXISTS (SELECT 1 FROM hourly) \
               AND NOT EXISTS (SELECT 1 FROM handed_over WHERE bookdate < $2) ON CONFLICT DO NOTHING";
    tx.execute(sql, &[hour.into(), model::clock::iso_date(model::clock::today()).into()]).await?;
    // An older hub stores its first snapshot under the previous hour, so that earlier traffic is not attributed to this one.
    let sql = format!(
        "INSERT INTO hourly (hour, came, went) SELECT CAST($1 AS BIGINT) - CASE WHEN EXISTS (SELECT 1 FROM hourly) THEN 0 ELSE 1 END, \
         {COUNTERS} WHERE true ON CONFLICT (hour) DO UPDATE SET came = excluded.came, went = excluded.went"
    );
    tx.execute(&sql, &[hour.into()]).await?;
    // Keep the newest row before the first hour shown, as that hour's baseline.
    let sql = "DELETE FROM hourly WHERE hour < (SELECT MAX(hour) FROM hourly WHERE hour <= $1)";
    tx.execute(sql, &[baseline_hour.into()]).await?;
    tx.commit().await
}

/// Returns the stored running totals of received and delivered records for the hours before `now` (hours since 1970), oldest
/// first, followed by the current totals.
pub(crate) async fn hourly_totals(store: &Store, now: i64) -> Result<Vec<HourlyTotals>, Error> {
    let sql =
        format!("SELECT hour, came, went FROM hourly WHERE hour < $1 UNION ALL SELECT CAST($1 AS BIGINT), {COUNTERS} ORDER BY 1");
    let rows = store.read(&sql, &[now.into()]).await?;
    let totals = |row: &Row| HourlyTotals { hour: row.int(0), received: row.int(1), delivered: row.int(2) };
    Ok(rows.iter().map(totals).collect())
}

/// Returns the PostgreSQL tables whose planner statistics are outdated.
pub(crate) async fn outgrown_tables(store: &Store) -> Result<Vec<String>, Error> {
    Ok(store.read(OUTGROWN, &[]).await?.iter().map(|row| row.text(0)).collect())
}

/// Updates the planner statistics of a table from [`outgrown_tables`].
pub(crate) async fn analyze(store: &Store, table: &str) -> Result<(), Error> {
    let mut tx = store.begin().await?;
    tx.execute(SAMPLE, &[]).await?;
    // The names come from the hub's own migrations, so they are safe to interpolate. A locked table is being vacuumed and is
    // analyzed by that.
    tx.execute(&format!("ANALYZE (SKIP_LOCKED) \"{table}\""), &[]).await?;
    tx.commit().await
}

/// Returns the time of the first migration as text, which identifies a database and its backups.
pub(crate) async fn first_migration_time(store: &Store) -> Result<String, Error> {
    let rows = store.read("SELECT CAST(installed_on AS TEXT) FROM _sqlx_migrations WHERE version = 1", &[]).await?;
    Ok(rows.first().map(|row| row.text(0)).unwrap_or_default())
}

/// Deletes up to `limit` of the oldest messages that version 0.2 kept until a router had counted them. Returns their encrypted
/// bodies, in order.
pub(crate) async fn take_unrouted(tx: &mut Tx, limit: i64) -> Result<Vec<String>, Error> {
    let sql = "DELETE FROM unrouted WHERE occurrence IN (SELECT occurrence FROM unrouted ORDER BY place LIMIT $1) RETURNING place, sealed";
    let mut rows = tx.read(sql, &[limit.into()]).await?;
    rows.sort_by_key(|row| row.int(0));
    Ok(rows.iter().map(|row| row.text(1)).collect())
}

/// Replaces the hourly snapshots before `hour`, starting with the oldest, by these percentages of the current totals.
pub(crate) async fn replace_hourly_totals(store: &Store, hour: i64, percentages: &[i64]) -> Result<(), Error> {
    let rows = db::Arg::rows(percentages.iter().rev().zip(1_i64..).map(|(percent, hours_ago)| (hour - hours_ago, percent)));
    let sql = format!(
        "WITH totals (came, went) AS (SELECT {COUNTERS}) INSERT INTO hourly (hour, came, went) \
         SELECT CAST(value ->> 0 AS BIGINT), totals.came * CAST(value ->> 1 AS BIGINT) / 100, \
         totals.went * CAST(value ->> 1 AS BIGINT) / 100 FROM {{rows}} CROSS JOIN totals WHERE true \
         ON CONFLICT (hour) DO UPDATE SET came = excluded.came, went = excluded.went"
    );
    store.write(&sql, &[rows]).await.map(drop)
}

/// Stores the current number of queued messages under `minute` unless it is zero, and deletes the samples before `oldest`.
pub(crate) async fn record_backlog(store: &Store, minute: i64, oldest: i64) -> Result<(), Error> {
    let mut tx = store.begin().await?;
    let sql = "INSERT INTO backlog_sample (minute, messages) SELECT CAST($1 AS BIGINT), messages \
               FROM (SELECT CAST(SUM(messages) AS BIGINT) AS messages FROM queue_depth) AS total WHERE messages > 0 \
               ON CONFLICT (minute) DO UPDATE SET messages = excluded.messages";
    tx.execute(sql, &[minute.into()]).await?;
    tx.execute("DELETE FROM backlog_sample WHERE minute < $1", &[oldest.into()]).await?;
    tx.commit().await
}

/// Returns the number of queued messages by minute since 1970, from the minute `first` on.
pub(crate) async fn backlog_since(store: &Store, first: i64) -> Result<std::collections::BTreeMap<i64, i64>, Error> {
    let rows = store.read("SELECT minute, messages FROM backlog_sample WHERE minute >= $1", &[first.into()]).await?;
    Ok(rows.iter().map(|row| (row.int(0), row.int(1))).collect())
}
