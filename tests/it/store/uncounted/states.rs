//! Rows in a state that none had when their table was counted: the first sales of a pharmacy, a flood of alerts, a receiver that fails.

use db::{Arg, Backend, Tx};
use serde_json::{Value, json};

use super::{Db, most_of, statement};

/// Rows of a table, of which the first half is counted.
const ALL: u32 = 400;
const BATCH: u32 = 10;
/// What all rows have, unless something else is said. Any other column has the number of its row.
const USUAL: &str = "state=ANSWERED stage=decode year=2026 service=inpatient closed_at=1 kind=person gone=0 size=0 due=0";

/// So these few rows are planned for as ten thousand are, which are still read whole,
const MIDDLING: &str = "jit = off, seq_page_cost = 100, random_page_cost = 400";
/// and so as millions are.
const LARGE: &str = "jit = off, enable_seqscan = off, enable_mergejoin = off, enable_hashjoin = off";

/// A file, words of its statement, the tables, what their later rows have, and the parameters behind the batch.
type Case = [&'static str; 5];

/// Each row in the state was held against each row of the batch.
const HELD: &[Case] = &[
    ["ingest/adapter/again/heard.rs", "bookdate, place FROM dead", "dead", "stage=map state=rejected", ""],
    ["ingest/adapter/again/work.rs", "DELETE FROM arrival", "arrival", "state=rejected", ""],
    ["services/verification/answer/write.rs", "SET fault = r.code", "verification_query", "state=SENT", ""],
    ["services/verification/answer/write.rs", "appealed = 1", "verification", "state=OPEN", ""],
    ["services/settlement/institution_api/offline_pos/intake.rs", "UPDATE aid_year", "aid_year", "service=pharmacy", ""],
    ["services/settlement/institution_api/offline_pos/list.rs", "FROM aid_year", "aid_year", "service=pharmacy", "2026"],
    ["services/supervision/engine.rs", "object_id, state FROM alert", "alert", "state=open", ""],
    ["services/supervision/gather.rs", "f.due > 0", "fact fact_link", "due=1", "99"],
    ["delivery/redelivery/missed.rs", "FROM dead", "dead", "stage=deliver", ""],
    ["identity/index/shared.rs", "closed_at = 0", "review_item", "closed_at=0", ""],
    ["routing/dead_letters/replayed.rs", "SET state = 'replayed'", "dead", "state=underway", "x 0 through"],
    ["routing/versions/facts/alert.rs", "SET state = 'gone', changed_at", "alert", "state=open", "0"],
    ["routing/versions/facts/alert.rs", "reason = '', changed_at", "alert", "state=closed", "0"],
    ["routing/versions/facts/alert.rs", "DISTINCT a.id", "alert fact", "state=open rule=x deleted=1", "x"],
    ["http/console/pickup_status.rs", "delivery_id, at FROM mailbox", "mailbox", "size=1", ""],
];

/// Each batch went through all rows in the state.
const PASSED: &[Case] = &[
    ["services/community/publish.rs", "UPDATE service_telling SET state = value", "service_telling", "state=due", ""],
    ["identity/stewardship/notify.rs", "SET published = 1", "identity_event", "published=0", ""],
    ["identity/index/write.rs", "INSERT INTO identity_moved", "review_item", "state=open", ""],
    ["identity/index/write.rs", "review_item SET person_key", "review_item", "state=open", ""],
    ["identity/index/write.rs", "review_item SET other_key", "review_item", "state=open", ""],
];

/// Each look at one row or file went through all rows in the state. With the index that serves it; there is no batch.
const BY_KEY: &[(Case, &str)] = &[
    (["services/disputes/compare.rs", "'discarded'", "dead", "stage=deliver state=discarded", "k"], "dead_event"),
    (["services/disputes/worker.rs", "SET state = 'sent'", "dispute", "state=opened", "k"], "dispute_pkey"),
    (["services/disputes/worker.rs", "SET checked_event", "dispute", "state=sent", "k x x"], "dispute_pkey"),
    (["services/disputes/worker.rs", "SET state = 'closed'", "dispute", "state=answered", "k 0"], "dispute_pkey"),
    (
        ["services/verification/files/receive.rs", "= 'ACKED' WHERE", "verification_query", "state=SENT", "x k"],
        "verification_query_file",
    ),
    (
        ["services/verification/files/receive.rs", "= 'SENT' WHERE", "verification_query", "state=ACKED", "x k"],
        "verification_query_file",
    ),
    (["services/supervision/actions.rs", "'suppressed', reason", "alert", "state=open", "k x 0"], "alert_pkey"),
    (["http/api/batch_intake.rs", "'handed over'", "partner_batch", "state=accepted", "k"], "partner_batch_pkey"),
    (["http/console/pages/approvals.rs", "SET state = $2", "console_request", "state=open", "k x x 0"], "console_request_pkey"),
    (
        ["http/console/pages/approvals.rs", "id = $1 AND COALESCE(state = 'open'", "console_request", "state=open", "k"],
        "console_request_pkey",
    ),
    (
        ["http/console/pages/approvals.rs", "decided_at > $3", "console_request", "state=approved", "k x 0"],
        "console_request_pkey",
    ),
];

/// Within a transaction, where nobody else counts.
async fn fill(tx: &mut Tx, table: &str, later: &str) {
    // An aggregate of `n` alone would belong to the outer query.
    let add = format!(
        "INSERT INTO {table} SELECT r.* FROM generate_series($1, $2) AS n, jsonb_populate_record(CAST(NULL AS {table}), \
         (SELECT jsonb_object_agg(attname, n + 0 * attnum) FROM pg_attribute WHERE attrelid = to_regclass('{table}')) \
         || jsonb_object(regexp_split_to_array(trim($3), '[ =]'))) AS r"
    );
    let all = i64::from(ALL);
    tx.execute(&format!("TRUNCATE {table}"), &[]).await.unwrap();
    tx.execute(&add, &[1_i64.into(), (all / 2).into(), USUAL.into()]).await.unwrap();
    tx.execute(&format!("ANALYZE {table}"), &[]).await.unwrap();
    tx.execute(&add, &[(all / 2 + 1).into(), all.into(), format!("{USUAL} {later}").into()]).await.unwrap();
}

async fn most_rows(tx: &mut Tx, sql: &str, args: &[Arg]) -> u32 {
    let plan = tx.read(&format!("EXPLAIN (ANALYZE, TIMING OFF) {sql}"), args).await.unwrap();
    u32::try_from(most_of(&plan)).unwrap()
}

/// With a batch of the last rows.
async fn most_rows_of(tx: &mut Tx, [file, words, tables, later, parameters]: Case) -> u32 {
    for table in tables.split(' ') {
        fill(tx, table, later).await;
    }
    let sql = statement(file, words);
    let last = ALL - BATCH + 1..=ALL;
    let batch = if sql.contains("->> '") {
        Arg::from(&last.map(|n| json!({ "id": n, "old": n, "new": n, "s": "" })).collect::<Value>())
    } else {
        Arg::rows(last.map(|n| (n, n, n, n)))
    };
    let mut args = vec![batch];
    args.extend(args_of(parameters));
    most_rows(tx, &sql, &args).await
}

fn args_of(parameters: &str) -> Vec<Arg> {
    parameters.split_whitespace().map(|word| word.parse().map_or_else(|_| Arg::from(word), Arg::Int)).collect()
}

async fn set(tx: &mut Tx, settings: &str) {
    for setting in settings.split(", ") {
        tx.execute(&format!("SET LOCAL {setting}"), &[]).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_batch_is_not_looked_for_among_all_rows_of_a_state() {
    let db = Db::new(Backend::Postgres).await;
    let store = db.open().await;
    let mut tx = store.begin().await.unwrap();
    set(&mut tx, MIDDLING).await;
    for case in HELD {
        let most = most_rows_of(&mut tx, *case).await;
        assert!(most <= ALL, "{most} rows: {case:?}");
    }
    set(&mut tx, LARGE).await;
    for case in PASSED {
        let most = most_rows_of(&mut tx, *case).await;
        assert!(most <= 3 * BATCH, "{most} rows: {case:?}");
    }
    fill(&mut tx, "service_request", "matter= news=1").await;
    let heard = statement("services/community/unit_of_work/save.rs", "news = CASE");
    let batch = Arg::rows((ALL - BATCH + 1..=ALL).map(|n| ((n, n, n), (n, n, "", "", n))));
    assert!(most_rows(&mut tx, &heard, &[batch]).await <= 3 * BATCH, "each new request was held against all that wait");
    for ([file, words, table, later, parameters], index) in BY_KEY.iter().copied() {
        fill(&mut tx, table, later).await;
        let sql = statement(file, words);
        let plan = tx.read(&format!("EXPLAIN {sql}"), &args_of(parameters)).await.unwrap();
        assert!(plan.iter().any(|step| step.str(0).contains(&format!(" {index} "))), "{sql}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_join_does_not_go_through_what_nobody_asked_for() {
    let db = Db::new(Backend::Postgres).await;
    let store = db.open().await;
    let mut tx = store.begin().await.unwrap();
    set(&mut tx, LARGE).await;
    fill(&mut tx, "verification", "state=OPEN version=0").await;
    fill(&mut tx, "verification_query", "state=SENT").await;
    let due = statement("services/verification/report/mod.rs", "v.appealed = 1");
    assert!(most_rows(&mut tx, &due, &[]).await <= ALL, "each open request was held against all queries that wait");

    fill(&mut tx, "disaster_report", "").await;
    let reports = statement("services/disaster/report.rs", "ORDER BY division, event_no, seq");
    assert_eq!(most_rows(&mut tx, &reports, &["7".into(), "".into()]).await, 1, "one disaster was looked for among all");

    // For a page, two large tables are read side by side.
    set(&mut tx, "enable_mergejoin = on, enable_nestloop = off").await;
    fill(&mut tx, "fact", "").await;
    fill(&mut tx, "fact_link", "").await;
    let page = statement("services/supervision/pages.rs", "NOT EXISTS");
    assert!(most_rows(&mut tx, &page, &["90".into(), 5_i64.into()]).await <= BATCH, "each page began with the first link");
}
