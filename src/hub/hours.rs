//! What came in and went out by hour, for the last day: one small row an hour, made of counters that are kept anyway.

use base::clock;
use store::{Error, Store};

const HOUR: i64 = 3_600_000;
/// How far the counters are: two sums over small tables.
const COUNTERS: &str = "(SELECT COALESCE(CAST(SUM(records + refused) AS BIGINT), 0) FROM handed_over), \
     (SELECT COALESCE(CAST(SUM(settled) AS BIGINT), 0) FROM queue_depth WHERE queue LIKE 'deliver.%')";
/// Hours that are shown.
pub const SHOWN: i64 = 24;

/// One hour: the moment with which it begins, the records that systems handed over, and what left for receivers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Hour {
    pub begins: i64,
    pub came: i64,
    pub went: i64,
}

/// Notes how far the counters are. Several processes may do it: they all read the same.
///
/// # Errors
/// When the store fails.
pub async fn note(store: &Store) -> Result<(), Error> {
    note_at(store, clock::millis().div_euclid(HOUR)).await
}

async fn note_at(store: &Store, hour: i64) -> Result<(), Error> {
    let mut tx = store.begin().await?;
    // What had been before the first hour is none of its own: the hour before it begins the count.
    let sql = format!(
        "INSERT INTO hourly (hour, came, went) SELECT CAST($1 AS BIGINT) - CASE WHEN EXISTS (SELECT 1 FROM hourly) THEN 0 ELSE 1 END, \
         {COUNTERS} WHERE true ON CONFLICT (hour) DO UPDATE SET came = excluded.came, went = excluded.went"
    );
    tx.execute(&sql, &[hour.into()]).await?;
    // The newest row before the first hour that is shown stays: that hour is counted from it.
    let sql = "DELETE FROM hourly WHERE hour < (SELECT MAX(hour) FROM hourly WHERE hour <= $1)";
    tx.execute(sql, &[(hour - SHOWN).into()]).await?;
    tx.commit().await
}

/// The last hours, the one that is not over at the end.
///
/// # Errors
/// When the store fails.
pub async fn last(store: &Store) -> Result<Vec<Hour>, Error> {
    last_at(store, clock::millis().div_euclid(HOUR)).await
}

async fn last_at(store: &Store, now: i64) -> Result<Vec<Hour>, Error> {
    let sql =
        format!("SELECT hour, came, went FROM hourly WHERE hour < $1 UNION ALL SELECT CAST($1 AS BIGINT), {COUNTERS} ORDER BY 1");
    let rows = store.read(&sql, &[now.into()]).await?;
    let rows: Vec<(i64, i64, i64)> = rows.iter().map(|row| (row.int(0), row.int(1), row.int(2))).collect();
    // An hour in which nobody counted has what the one before it had; before the first row nothing is known.
    let until =
        |hour: i64| rows.iter().rev().find(|(at, ..)| *at <= hour).or_else(|| rows.first()).map_or((0, 0), |row| (row.1, row.2));
    let hour = |hour: i64| {
        let (before, after) = (until(hour - 1), until(hour));
        Hour { begins: hour * HOUR, came: (after.0 - before.0).max(0), went: (after.1 - before.1).max(0) }
    };
    Ok((now - SHOWN + 1..=now).map(hour).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_hour_has_what_came_in_it_and_old_hours_go() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::scratch(folder.path()).await.unwrap();
        let came = async |records: i64| {
            let sql = "INSERT INTO handed_over (system, bookdate, records, refused) VALUES ('a', '2017-01-01', $1, 0) \
                       ON CONFLICT (system, bookdate) DO UPDATE SET records = handed_over.records + $1";
            store.write(sql, &[records.into()]).await.unwrap();
        };
        let shown = async |now: i64| last_at(&store, now).await.unwrap().iter().map(|hour| hour.came).collect::<Vec<_>>();
        came(500).await;
        assert_eq!(shown(1_000).await, vec![0; 24], "nobody has counted yet");
        note_at(&store, 1_000).await.unwrap();
        assert_eq!(shown(1_000).await, vec![0; 24], "what had been before is of no hour");
        came(7).await;
        assert_eq!(shown(1_000).await[23], 7, "the hour that is not over is as it is now");
        note_at(&store, 1_000).await.unwrap();
        came(5).await;
        note_at(&store, 1_002).await.unwrap();
        assert_eq!(shown(1_002).await[20..], [0, 7, 0, 5]);
        note_at(&store, 1_050).await.unwrap();
        came(3).await;
        assert_eq!(shown(1_050).await[22..], [0, 3]);
        assert_eq!(store.read("SELECT COUNT(*) FROM hourly", &[]).await.unwrap()[0].int(0), 2, "older hours are gone");
    }
}
