//! An adapter gives a whole payroll one partition key, and it is dead-lettered. A batch must not scan all dead letters of that
//! key.

use db::{Arg, Backend, Store};
use dead_letters::hold::BatchDeadLetters;

use super::{Db, max_rows_in_plan, statement};

const DEAD_LETTERS: i64 = 6_000;
const BATCH: i64 = 10;

/// A file, a fragment of its statement, and the parameters after the batch.
const STATEMENTS: [(&str, &str, &[&str]); 5] = [
    ("routing/dead_letters/repository.rs", "event_id NOT IN", &["route", ""]),
    ("routing/dead_letters/repository.rs", "AND id NOT IN", &["route", ""]),
    ("routing/dead_letters/repository.rs", "CASE WHEN code IN", &["route", "", "CH-5304", "CH-6502", "CH-6010"]),
    ("routing/dead_letters/repository.rs", "place DESC", &[]),
    ("delivery/dispatcher/repository/deliveries.rs", "FROM dead", &[""]),
];

/// Half of the dead letters are replayed, and the others are being replayed.
async fn half_replayed(db: &Db) -> Store {
    let store = db.open().await;
    let sql = "INSERT INTO dead (id, event_id, place, state, stage, code, bookdate, system, subscription, partition_key, occurrence, \
               dataset, faults, body, at, note) SELECT value ->> 0, value ->> 0, CAST(value ->> 1 AS BIGINT), value ->> 2, 'route', \
               'CH-5304', '', '', '', 'payroll', '', '', '[]', '', 0, '' FROM {rows}";
    let rows = (0..DEAD_LETTERS).map(|n| (format!("e{n}"), n, if n < DEAD_LETTERS / 2 { "replayed" } else { "replaying" }));
    store.write(sql, &[Arg::rows(rows)]).await.unwrap();
    store
}

#[tokio::test(flavor = "multi_thread")]
async fn batch_loads_its_own_dead_letters_and_the_next_blocking_one() {
    for backend in [Backend::Sqlite, Backend::Postgres] {
        let db = Db::new(backend).await;
        let store = half_replayed(&db).await;
        let event = |n: i64| format!("e{}", DEAD_LETTERS / 2 + n);
        let events: Vec<String> = (0..BATCH).map(event).collect();
        let batch: Vec<(&str, &str)> = events.iter().map(|event| ("payroll", event.as_str())).collect();
        let mut dead_letters = BatchDeadLetters::look_up(&store, "route", "", &batch).await.unwrap();
        for event in &events {
            let dead_letter = dead_letters.of_event("payroll", event)[0].clone();
            assert!(!dead_letters.is_held("payroll", Some(&dead_letter)));
            dead_letters.mark_replayed("payroll", &dead_letter);
        }
        assert!(dead_letters.is_held("payroll", None));
        assert_eq!([BATCH, BATCH + 1].map(|n| dead_letters.of_event("payroll", &event(n)).len()), [1, 0]);
    }
}

/// The statistics know only one key, so PostgreSQL assumes that every key is as frequent.
#[tokio::test(flavor = "multi_thread")]
async fn postgres_reads_only_the_first_and_last_dead_letters_of_a_key() {
    let db = Db::new(Backend::Postgres).await;
    let store = half_replayed(&db).await;
    let mut tx = store.begin().await.unwrap();
    // A table this small would be joined with a scan.
    for sql in ["ANALYZE dead", "SET LOCAL enable_hashjoin = off", "SET LOCAL enable_mergejoin = off"] {
        tx.execute(sql, &[]).await.unwrap();
    }
    for (file, fragment, parameters) in STATEMENTS {
        let sql = statement(file, fragment).replace("'deliver'", "'route'");
        for (key, second) in [("payroll", "route"), ("payroll", "payroll"), ("another", "route"), ("another", "another")] {
            let mut args = vec![Arg::rows([(key, second, "", "replaying")])];
            args.extend(parameters.iter().copied().map(Arg::from));
            let plan = tx.read(&format!("EXPLAIN (ANALYZE, TIMING OFF) {sql}"), &args).await.unwrap();
            assert!(max_rows_in_plan(&plan) <= 10, "{key}: {:#?}", plan.iter().map(|step| step.str(0)).collect::<Vec<_>>());
        }
    }
}

#[tokio::test]
async fn sqlite_does_not_sort_the_dead_letters_of_a_key() {
    let db = Db::new(Backend::Sqlite).await;
    let store = db.open().await;
    for (file, fragment, _) in STATEMENTS {
        let plan = store.read(&format!("EXPLAIN QUERY PLAN {}", statement(file, fragment)), &[]).await.unwrap();
        let by_key = plan.iter().find(|step| step.str(3).contains("dead_key (partition_key=? AND stage=? AND subscription=?"));
        let is_sorted = |step: &db::Row| step.str(3) == "USE TEMP B-TREE FOR ORDER BY" && step.int(1) == by_key.unwrap().int(1);
        assert!(by_key.is_some() && !plan.iter().any(is_sorted), "{fragment}");
    }
}
