//! Reconciliation with a long history.

use db::{Arg, Backend, Store};
use ledger::books::{self, RecentBooks};

use super::{Db, on_both};

on_both! {
    recent_page_has_current_totals_of_last_days_and_parked_days
    systems_include_those_with_only_purged_records
}

/// Adds one record on each of these days of July.
async fn arrive(store: &Store, system: &str, days: impl IntoIterator<Item = u32>, parked: i64) {
    let args = [Arg::rows(days.into_iter().map(|day| format!("2017-07-{day:02}"))), system.into(), parked.into()];
    let given = "INSERT INTO handed_over (system, bookdate, records, refused) SELECT $2, value ->> 0, 1, 0 FROM {rows} WHERE true \
                 ON CONFLICT (system, bookdate) DO UPDATE SET records = handed_over.records + 1";
    let routed = "INSERT INTO arrival (occurrence, system, bookdate, state, open, parked) \
                  SELECT (value ->> 0) || '/' || (SELECT COUNT(*) FROM arrival), $2, value ->> 0, 'dispatched', $3, $3 FROM {rows}";
    store.write(given, &args[..2]).await.unwrap();
    store.write(routed, &args).await.unwrap();
}

async fn recent_page_has_current_totals_of_last_days_and_parked_days(db: Db) {
    let (store, recent) = (db.open().await, RecentBooks::default());
    arrive(&store, "tekun", 1..=30, 0).await;
    arrive(&store, "tekun", [12], 1).await;
    assert_eq!(recent.last(&store, 0).await.unwrap(), recent.all(&store).await.unwrap());
    arrive(&store, "tekun", [15, 24, 31], 0).await;
    let all = books::books(&store, None, 0).await.unwrap();
    assert_eq!(recent.last(&store, 0).await.unwrap(), [&all[..7], &all[11..12], &all[23..]].concat());
    for line in all {
        assert_eq!(recent.day(&store, &line.date, 0).await.unwrap(), [line]);
    }
}

async fn systems_include_those_with_only_purged_records(db: Db) {
    let store = db.open().await;
    assert!(books::systems(&store).await.unwrap().is_empty());
    arrive(&store, "tekun", 1..=3, 0).await;
    arrive(&store, "funeral", [2], 0).await;
    let past =
        "INSERT INTO tally_past (bookdate, system, what, records) SELECT '2016-01-01', value ->> 0, 'delivered', 1 FROM {rows}";
    store.write(past, &[Arg::rows(["hotline", "shelter", "tekun"])]).await.unwrap();
    let mut systems = books::systems(&store).await.unwrap();
    systems.sort();
    assert_eq!(systems, ["funeral", "hotline", "shelter", "tekun"]);
}

/// Otherwise every process would rewrite the counts of all days once a minute.
#[tokio::test]
async fn merged_tally_of_a_day_is_not_rewritten() {
    let db = Db::new(Backend::Postgres).await;
    let store = db.open().await;
    let rows = async || -> Vec<(String, i64)> {
        books::merge_tallies(&store).await.unwrap();
        let rows = store.read("SELECT CAST(xmin AS TEXT), records FROM tally ORDER BY bookdate", &[]).await.unwrap();
        rows.iter().map(|row| (row.text(0), row.int(1))).collect()
    };
    arrive(&store, "tekun", 1..=3, 0).await;
    let before = rows().await;
    arrive(&store, "tekun", [3], 0).await;
    let after = rows().await;
    assert_eq!((&after[..2], after[2].1, after.len()), (&before[..2], 2, 3));
}
