//! The database keeps running counts of dead letters, so that the status page and reconciliation need no full count.

use db::Store;
use ledger::books;
use serde_json::json;

use super::{Db, on_both, rows, scans::statement};

on_both! {
    tallies_equal_a_full_count_of_dead_letters
}

const FILE: &str = "INSERT INTO dead (id, state, stage, code, bookdate, system, subscription, partition_key, event_id, occurrence, \
     dataset, faults, body, at, note, place) SELECT value ->> 0, value ->> 1, value ->> 2, value ->> 3, value ->> 4, value ->> 5, \
     '', '', '', '', '', '[]', 'x', 0, '', 1 FROM {rows} WHERE true ON CONFLICT (id) DO UPDATE \
     SET state = excluded.state, code = excluded.code, bookdate = excluded.bookdate WHERE dead.state NOT IN ('parked', 'rejected')";
const CHANGES: [&str; 5] = [
    "UPDATE dead SET state = 'replayed'",
    "UPDATE dead SET state = 'discarded'",
    "UPDATE dead SET stage = 'map', system = 'c'",
    "UPDATE dead SET body = ''",
    "DELETE FROM dead",
];

/// Reads sorted rows of `texts` string columns followed by one number.
async fn read(store: &Store, sql: &str, texts: usize) -> Vec<(Vec<String>, i64)> {
    let rows = store.read(sql, &[]).await.unwrap();
    let mut all: Vec<(Vec<String>, i64)> =
        rows.iter().map(|row| ((0..texts).map(|at| row.text(at)).collect(), row.int(texts))).collect();
    all.sort();
    all
}

async fn rejected(store: &Store) -> Vec<(Vec<String>, i64)> {
    let lines = books::books(store, None, 0).await.unwrap();
    lines.into_iter().map(|line| (vec![line.date, line.system], line.rejected)).collect()
}

/// Compares the status page, the gauge and reconciliation with a full count.
async fn compare(store: &Store) {
    let all = "SELECT code, stage, state, COUNT(*) FROM dead GROUP BY code, stage, state";
    assert_eq!(
        read(store, &statement("routing/dead_letters/repository.rs", "dead_tally GROUP"), 3).await,
        read(store, all, 3).await
    );
    let open = "SELECT stage, state, COUNT(*) FROM dead WHERE state IN ('parked', 'rejected') GROUP BY stage, state";
    assert_eq!(read(store, &statement("routing/dead_letters/repository.rs", "dead_tally"), 2).await, read(store, open, 2).await);
    let rejected_rows =
        "SELECT bookdate, system, COUNT(*) FROM dead WHERE stage IN ('decode', 'map') AND state <> 'replayed' GROUP BY 1, 2";
    assert_eq!(rejected(store).await, read(store, rejected_rows, 2).await);
}

async fn tallies_equal_a_full_count_of_dead_letters(db: Db) {
    let store = db.open().await;
    let mut seed = 1_210_usize;
    let mut draw = move |below: usize| {
        seed = seed * 48_271 % 2_147_483_647;
        seed % below
    };
    for round in 0..40 {
        let first = draw(60);
        let filed = rows((first..first + 12).map(|id| {
            let state = ["parked", "rejected", "replaying", "replayed"][draw(4)];
            let (stage, system) = (["decode", "map", "route", "deliver"][draw(4)], ["a", "b"][draw(2)]);
            let (code, day) = (format!("CH-310{}", draw(3)), format!("2017-07-1{}", draw(4)));
            json!([id.to_string(), state, stage, code, day, system])
        }));
        store.write(FILE, &[filed]).await.unwrap();
        let first = draw(60);
        let change = format!("{} WHERE id IN (SELECT value ->> 0 FROM {{rows}})", CHANGES[draw(CHANGES.len())]);
        store.write(&change, &[rows((first..first + 12).map(|id| json!([id.to_string()])))]).await.unwrap();
        if round % 7 == 0 {
            books::merge_tallies(&store).await.unwrap();
        }
        compare(&store).await;
    }
    books::merge_tallies(&store).await.unwrap();
    for (table, key) in [("dead_tally", "code, stage, state"), ("refused_tally", "bookdate, system")] {
        let twice = format!("SELECT {key} FROM {table} GROUP BY {key} HAVING COUNT(*) > 1");
        assert!(store.read(&twice, &[]).await.unwrap().is_empty(), "`{table}` has one row per key after merging");
    }
    // A read-only command may run on a database that lacks this migration.
    let counted = rejected(&store).await;
    assert!(counted.len() > 2, "{counted:?}");
    store.write("DROP TABLE refused_tally", &[]).await.unwrap();
    assert_eq!(rejected(&store).await, counted);
}
