//! PostgreSQL must use indexes even with missing or stale statistics: in a new database, and for the rows of a new system.

use db::{Arg, Backend, Row, Store};

use super::{Db, scans::statement};

mod dead_letters;
mod states;

async fn without_autovacuum(db: &Db) -> Store {
    let store = db.open().await;
    store.write("ALTER TABLE load_key SET (autovacuum_enabled = off)", &[]).await.unwrap();
    store
}

async fn load(store: &Store, system: &str, keys: i64) {
    let sql = "INSERT INTO load_key (system, keys, id, row_id, load_id, first_load, sequence, sealed) \
               SELECT $1, 'CARD', 'k' || n, 'r' || n, '', '', 1, repeat('x', 200) FROM generate_series(1, $2) AS n";
    store.write(sql, &[system.into(), keys.into()]).await.unwrap();
}

async fn max_rows(store: &Store, sql: &str, args: &[Arg]) -> u64 {
    max_rows_in_plan(&store.read(&format!("EXPLAIN (ANALYZE, TIMING OFF) {sql}"), args).await.unwrap())
}

/// The largest number of rows that any plan step returns or filters out.
fn max_rows_in_plan(plan: &[Row]) -> u64 {
    let rows = |step: &str| {
        let (_, count) = step.split_once("actual rows=").or_else(|| step.split_once("Removed by")?.1.split_once(": "))?;
        count.split([' ', '.']).next()?.parse::<u64>().ok()
    };
    plan.iter().filter_map(|step| rows(step.str(0))).max().unwrap()
}

/// Otherwise each deletion of a full load would scan all keys of its system.
#[tokio::test(flavor = "multi_thread")]
async fn key_lookup_uses_the_index_in_a_new_table() {
    let db = Db::new(Backend::Postgres).await;
    let store = without_autovacuum(&db).await;
    load(&store, "new", 4000).await;
    let sql = "SELECT sealed FROM load_key WHERE system = $1 AND keys = $2 AND id = $3";
    assert_eq!(max_rows(&store, sql, &["new".into(), "CARD".into(), "k7".into()]).await, 1);
}

/// Otherwise every batch would scan all keys of the system, often once per row.
#[tokio::test(flavor = "multi_thread")]
async fn batch_of_a_new_system_uses_the_index() {
    let db = Db::new(Backend::Postgres).await;
    let store = without_autovacuum(&db).await;
    // A smaller table would rightly be scanned.
    load(&store, "old", 40_000).await;
    store.write("ANALYZE load_key", &[]).await.unwrap();
    load(&store, "new", 4000).await;
    let sql = "UPDATE load_key SET load_id = $4 WHERE system = $2 AND keys = $3 AND id IN (SELECT value ->> 0 FROM {rows})";
    // As columns, and as JSON.
    for batch in [Arg::rows(["k7", "k8"]), Arg::from(r#"[["k7"], ["k8"]]"#)] {
        assert_eq!(max_rows(&store, sql, &[batch, "new".into(), "CARD".into(), "june".into()]).await, 2);
    }
    assert_eq!(store.read("SELECT id FROM load_key WHERE load_id = 'june'", &[]).await.unwrap().len(), 2);
}

/// Otherwise each new file would be compared with all files of its object.
#[tokio::test(flavor = "multi_thread")]
async fn file_lookup_by_digest_or_name_uses_the_index() {
    let db = Db::new(Backend::Postgres).await;
    let store = db.open().await;
    store.write("ALTER TABLE file_seen SET (autovacuum_enabled = off)", &[]).await.unwrap();
    let files = "INSERT INTO file_seen (system, object, digest, file, records, at, repeats) \
                 SELECT $1, 'CARD', 'd' || n, 'f' || n, 1, n, 0 FROM generate_series(1, 4000) AS n";
    // First in a new table, then in an analyzed one.
    for system in ["first", "second"] {
        store.write(files, &[system.into()]).await.unwrap();
        for (fragment, value) in [("SELECT file FROM", "d7"), ("SELECT digest FROM", "f7")] {
            let sql = statement("ingest/sources/repository/history.rs", fragment);
            assert_eq!(max_rows(&store, &sql, &[system.into(), "CARD".into(), value.into()]).await, 1, "{system}: {sql}");
        }
        store.write("ANALYZE file_seen", &[]).await.unwrap();
    }
}

/// Otherwise each settlement of a day would be compared with every line of the day file.
#[tokio::test(flavor = "multi_thread")]
async fn day_file_lines_are_matched_by_key() {
    let db = Db::new(Backend::Postgres).await;
    let store = db.open().await;
    store.write("ALTER TABLE settlement SET (autovacuum_enabled = off)", &[]).await.unwrap();
    // A smaller table would rightly be scanned.
    let day = "INSERT INTO settlement (settle_no, idem_key, request_hash, institution, visit_no, person, year, category, service, \
               division, county, total, aid, personal, deductible, status, reverses, settled_on, settled_at, recon, clearing_no, body) \
               SELECT 's' || n, 'k' || n, '', 'H1', '', '', 2026, '', '', '', '', 0, 0, 0, 0, 'SETTLED', '', '2026-06-01', n, '', '', \
               repeat('x', 1500) FROM generate_series(1, 8000) AS n";
    store.write(day, &[]).await.unwrap();
    let sql = statement("services/settlement/repository/settlements.rs", "UPDATE settlement SET recon");
    let lines = r#"[["k7", "MATCH"], ["k8", "AMOUNT_DIFF"]]"#;
    assert_eq!(max_rows(&store, &sql, &[lines.into()]).await, 2, "in a new table");
    store.write("ANALYZE settlement", &[]).await.unwrap();
    assert_eq!(max_rows(&store, &sql, &[lines.into()]).await, 2, "in an analyzed table");
}

/// Otherwise each waiting query would be compared with every query of a bank's file.
#[tokio::test(flavor = "multi_thread")]
async fn marking_a_file_as_sent_reads_each_query_once() {
    let db = Db::new(Backend::Postgres).await;
    let store = db.open().await;
    let waiting = "INSERT INTO verification_query (query_no, request_no, member, provider, state, outcome, answer, fault, due_at, \
                   next_at, attempts, sent_at, answered_at) \
                   SELECT 'q' || n, 'r' || n, 0, 'bank', 'CREATED', '', '', '', 0, 0, 0, 0, 0 FROM generate_series(1, 2000) AS n";
    store.write(waiting, &[]).await.unwrap();
    store.write("ANALYZE verification_query", &[]).await.unwrap();
    let sql = statement("services/verification/repository/queries.rs", "SET state = 'SENT', file");
    let args = [r#"[["q7"], ["q8"], ["q9"]]"#.into(), "june".into(), 1_i64.into()];
    assert!(max_rows(&store, &sql, &args).await <= 2000);
    assert_eq!(store.read("SELECT query_no FROM verification_query WHERE file = 'june'", &[]).await.unwrap().len(), 3);
}

/// Otherwise each batch would join and sort the resends of all replays.
#[tokio::test(flavor = "multi_thread")]
async fn resend_batch_reads_only_the_replays_that_it_needs() {
    let sql = statement("delivery/redelivery/repository.rs", "AS soonest");
    let db = Db::new(Backend::Postgres).await;
    let store = db.open().await;
    let replays = "INSERT INTO partner_resend (id, partner, delivery_id, state, at) \
                   SELECT 'r' || n, 'bank', 'd' || n, 'open', n / 1000 FROM generate_series(0, 3999) AS n";
    store.write(replays, &[]).await.unwrap();
    let args = |limit: i64| -> [Arg; 2] { ["bank".into(), limit.into()] };
    let mut plan = store.read(&format!("EXPLAIN (ANALYZE, TIMING OFF) {sql}"), &args(10)).await.unwrap();
    plan.retain(|step| step.str(0).contains(" Join  ("));
    assert_eq!(max_rows_in_plan(&plan), 1000);
    assert_eq!(store.read(&sql, &args(1001)).await.unwrap().len(), 1001);
}

/// Otherwise each review task about an ID number would be compared with all pairs that are marked as different persons.
#[tokio::test(flavor = "multi_thread")]
async fn cannot_link_pairs_are_found_by_key() {
    let db = Db::new(Backend::Postgres).await;
    let store = db.open().await;
    for sql in [
        "INSERT INTO cannot_link (one_key, other_key, reason, at) \
         SELECT 'a' || n, 'b' || n, 'review', 0 FROM generate_series(1, 4000) AS n",
        "INSERT INTO review_item (id, reason, state, person_key, other_key, system, event_id, evidence, decision, opened_at, \
         closed_at) VALUES ('apart', '', 'open', 'b7', 'a7', '', '', '', '', 0, 0), ('not', '', 'open', 'a7', 'b8', '', '', '', '', 0, 0)",
        "ANALYZE cannot_link",
    ] {
        store.write(sql, &[]).await.unwrap();
    }
    let (sql, args) = (statement("identity/repository/reviews.rs", "FROM cannot_link c"), [Arg::rows(["apart", "not"])]);
    assert!(max_rows(&store, &sql, &args).await < 100);
    assert_eq!(store.read(&sql, &args).await.unwrap().iter().map(|row| row.text(0)).collect::<Vec<_>>(), ["apart"]);
}

/// The database was analyzed before its first households arrived. Each person must not be compared with all of them.
#[tokio::test(flavor = "multi_thread")]
async fn first_households_are_found_by_member_key() {
    let db = Db::new(Backend::Postgres).await;
    let store = db.open().await;
    for sql in [
        "ALTER TABLE fact SET (autovacuum_enabled = off)",
        "ALTER TABLE fact_link SET (autovacuum_enabled = off)",
        "INSERT INTO fact (object_id, dataset, system, subject, division, event_id, sequence, body, at, due, deleted) \
         SELECT 'o' || n, 'person', '', '', '', '', 0, '', 0, 0, 0 FROM generate_series(1, 4000) AS n",
        "INSERT INTO fact_link (object_id, kind, value, gone) SELECT object_id, 'person', object_id, 0 FROM fact",
        "ANALYZE fact, fact_link",
        "INSERT INTO fact (object_id, dataset, system, subject, division, event_id, sequence, body, at, due, deleted) \
         SELECT 'h' || n, 'household', '', '', '', '', 0, '', 0, 0, 0 FROM generate_series(1, 500) AS n",
        "INSERT INTO fact_link (object_id, kind, value, gone) \
         SELECT object_id, kind, object_id, 0 FROM fact, unnest(ARRAY['person', 'household']) AS kind WHERE dataset = 'household'",
    ] {
        store.write(sql, &[]).await.unwrap();
    }
    let mut tx = store.begin().await.unwrap();
    // A table this small would rightly be scanned.
    for method in ["seqscan", "hashjoin", "mergejoin"] {
        tx.execute(&format!("SET LOCAL enable_{method} = off"), &[]).await.unwrap();
    }
    for fragment in ["own AS", "near AS"] {
        let sql = format!("EXPLAIN (ANALYZE, TIMING OFF) {}", statement("services/settlement/repository/records.rs", fragment));
        assert!(max_rows_in_plan(&tx.read(&sql, &[Arg::rows(["h7"])]).await.unwrap()) < 100, "{sql}");
    }
}
