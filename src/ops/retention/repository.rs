//! The table `held` of daily storage sizes, and the expiry of the API's short-lived rows.

use db::{Backend, Error, Store};

/// Returns the size of the database in bytes.
pub(crate) async fn database_bytes(store: &Store) -> Result<i64, Error> {
    let sql = match store.backend() {
        Backend::Sqlite => "SELECT page_count * page_size FROM pragma_page_count(), pragma_page_size()",
        Backend::Postgres => "SELECT pg_database_size(current_database())",
    };
    Ok(store.read(sql, &[]).await?.first().map_or(0, |row| row.int(0)))
}

/// Stores the size of a storage area (`store`, `archive` or `lake`) on `day`, an ISO date. Replaces any size already stored for
/// that area and day.
pub(crate) async fn save_size(store: &Store, day: &str, area: &str, bytes: i64) -> Result<(), Error> {
    let sql =
        "INSERT INTO held (day, what, bytes) VALUES ($1, $2, $3) ON CONFLICT (day, what) DO UPDATE SET bytes = excluded.bytes";
    store.write(sql, &[day.into(), area.into(), bytes.into()]).await.map(drop)
}

/// Returns the last two days before `day` on which the database's size was recorded, the latest first.
pub(crate) async fn last_recorded_days(store: &Store, day: &str) -> Result<Vec<String>, Error> {
    let sql = "SELECT day FROM held WHERE day < $1 AND what = 'store' ORDER BY day DESC LIMIT 2";
    let rows = store.read(sql, &[day.into()]).await?;
    Ok(rows.iter().map(|row| row.text(0)).collect())
}

/// The size of a storage area on one day.
pub(crate) struct DailySize {
    pub area: String,
    pub day: String,
    pub bytes: i64,
}

/// Returns the daily sizes of all storage areas from `day` (an ISO date) onward, oldest first.
pub(crate) async fn sizes_since(store: &Store, day: &str) -> Result<Vec<DailySize>, Error> {
    let sql = "SELECT what, day, bytes FROM held WHERE day >= $1 ORDER BY day";
    let rows = store.read(sql, &[day.into()]).await?;
    Ok(rows.iter().map(|row| DailySize { area: row.text(0), day: row.text(1), bytes: row.int(2) }).collect())
}
