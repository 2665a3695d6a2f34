//! Rows in a state that did not occur when their table was analyzed: a pharmacy's first sales, a flood of alerts, a failing
//! receiver.

use db::{Arg, Backend, Tx};
use serde_json::{Value, json};

use super::{Db, max_rows_in_plan, statement};

/// The number of rows per table. Only the first half is analyzed.
const ALL: u32 = 400;
const BATCH: u32 = 10;
/// Default column values. Every other column holds the row number.
const DEFAULTS: &str = "state=ANSWERED stage=decode year=2026 service=inpatient closed_at=1 kind=person gone=0 size=0 due=0";

/// Settings that plan these few rows like ten thousand, which may still be scanned.
const MEDIUM: &str = "jit = off, seq_page_cost = 100, random_page_cost = 400";
/// Settings that plan these few rows like millions.
const LARGE: &str = "jit = off, enable_seqscan = off, enable_mergejoin = off, enable_hashjoin = off";

/// A file, a fragment of its statement, the tables, the values of their later rows, and the parameters after the batch.
type Case = [&'static str; 5];

/// Statements that must not compare each row in the state with each row of the batch.
const NO_CROSS_JOIN: &[Case] = &[
    ["routing/dead_letters/repository.rs", "bookdate, place FROM dead", "dead", "stage=map state=rejected", ""],
    ["routing/ledger/repository/arrival.rs", "COALESCE(state =", "arrival", "state=rejected", ""],
    ["services/verification/repository/queries.rs", "SET fault = r.code", "verification_query", "state=SENT", ""],
    ["services/verification/repository/requests.rs", "appealed = 1 WHERE", "verification", "state=OPEN", ""],
    ["services/settlement/repository/usage.rs", "UPDATE aid_year SET aid = r.aid,", "aid_year", "service=pharmacy", ""],
    ["services/settlement/repository/usage.rs", "aid FROM aid_year", "aid_year", "service=pharmacy", "2026"],
    ["routing/versions/repository/facts.rs", "object_id, state FROM alert", "alert", "state=open", ""],
    ["identity/repository/reviews.rs", "r.closed_at = 0, FALSE", "review_item", "closed_at=0", ""],
    ["routing/dead_letters/repository.rs", "SET state = 'replayed'", "dead", "state=underway", "x 0 through"],
    ["routing/versions/repository/facts.rs", "SET state = 'gone', changed_at", "alert", "state=open", "0"],
    ["routing/versions/repository/facts.rs", "reason = '', changed_at", "alert", "state=closed", "0"],
    ["routing/versions/repository/facts.rs", "DISTINCT a.id", "alert fact", "state=open rule=x deleted=1", "x"],
    ["http/console/repository/joins.rs", "delivery_id, at FROM mailbox", "mailbox", "size=1", ""],
];

/// Statements that must not scan all rows in the state for each batch.
const NO_STATE_SCAN: &[Case] = &[
    ["services/community/repository/matters.rs", "UPDATE service_telling SET state = value", "service_telling", "state=due", ""],
    ["identity/repository/changes.rs", "SET published = 1", "identity_event", "published=0", ""],
    ["identity/repository/changes.rs", "'record', s.reference_id", "review_item", "state=open", ""],
    ["identity/repository/reviews.rs", "review_item SET person_key = value", "review_item", "state=open", ""],
    ["identity/repository/reviews.rs", "review_item SET other_key = value", "review_item", "state=open", ""],
];

/// Lookups of one row or file, without a batch, and the index that each must use.
const BY_KEY: &[(Case, &str)] = &[
    (["routing/dead_letters/repository.rs", "'discarded'", "dead", "stage=deliver state=discarded", "k"], "dead_event"),
    (["services/disputes/repository.rs", "SET state = 'sent'", "dispute", "state=opened", "k"], "dispute_pkey"),
    (["services/disputes/repository.rs", "SET checked_event", "dispute", "state=sent", "k x x"], "dispute_pkey"),
    (["services/disputes/repository.rs", "SET state = 'closed'", "dispute", "state=answered", "k 0"], "dispute_pkey"),
    (
        ["services/verification/repository/queries.rs", "= 'ACKED' WHERE provider", "verification_query", "state=SENT", "x k"],
        "verification_query_file",
    ),
    (
        ["services/verification/repository/queries.rs", "= 'SENT' WHERE", "verification_query", "state=ACKED", "x k"],
        "verification_query_file",
    ),
    (["routing/versions/repository/facts.rs", "'suppressed', reason", "alert", "state=open", "k x 0"], "alert_pkey"),
    (["http/api/repository.rs", "'handed over'", "partner_batch", "state=accepted", "k"], "partner_batch_pkey"),
    (
        ["http/console/repository/approvals.rs", "SET state = $2", "console_request", "state=open", "k x x 0"],
        "console_request_pkey",
    ),
    (
        ["http/console/repository/approvals.rs", "id = $1 AND COALESCE(state = 'open'", "console_request", "state=open", "k"],
        "console_request_pkey",
    ),
    (
        ["http/console/repository/approvals.rs", "decided_at > $3", "console_request", "state=approved", "k x 0"],
        "console_request_pkey",
    ),
];

/// Fills a table within a transaction, so that autovacuum cannot analyze it.
async fn fill(tx: &mut Tx, table: &str, later: &str) {
    // An aggregate of `n` alone would belong to the outer query.
    let add = format!(
        "INSERT INTO {table} SELECT r.* FROM generate_series($1, $2) AS n, jsonb_populate_record(CAST(NULL AS {table}), \
         (SELECT jsonb_object_agg(attname, n + 0 * attnum) FROM pg_attribute WHERE attrelid = to_regclass('{table}')) \
         || jsonb_object(regexp_split_to_array(trim($3), '[ =]'))) AS r"
    );
    let all = i64::from(ALL);
    tx.execute(&format!("TRUNCATE {table}"), &[]).await.unwrap();
    tx.execute(&add, &[1_i64.into(), (all / 2).into(), DEFAULTS.into()]).await.unwrap();
    tx.execute(&format!("ANALYZE {table}"), &[]).await.unwrap();
    tx.execute(&add, &[(all / 2 + 1).into(), all.into(), format!("{DEFAULTS} {later}").into()]).await.unwrap();
}

async fn max_rows(tx: &mut Tx, sql: &str, args: &[Arg]) -> u32 {
    let plan = tx.read(&format!("EXPLAIN (ANALYZE, TIMING OFF) {sql}"), args).await.unwrap();
    u32::try_from(max_rows_in_plan(&plan)).unwrap()
}

/// Runs a case with a batch of the last rows.
async fn max_rows_of_case(tx: &mut Tx, [file, fragment, tables, later, parameters]: Case) -> u32 {
    for table in tables.split(' ') {
        fill(tx, table, later).await;
    }
    let sql = statement(file, fragment);
    let last = ALL - BATCH + 1..=ALL;
    let batch = if sql.contains("->> '") {
        Arg::from(&last.map(|n| json!({ "id": n, "old": n, "new": n, "s": "" })).collect::<Value>())
    } else {
        Arg::rows(last.map(|n| (n, n, n, n)))
    };
    let mut args = vec![batch];
    args.extend(args_of(parameters));
    max_rows(tx, &sql, &args).await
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
async fn batch_does_not_scan_all_rows_of_a_state() {
    let db = Db::new(Backend::Postgres).await;
    let store = db.open().await;
    let mut tx = store.begin().await.unwrap();
    set(&mut tx, MEDIUM).await;
    for case in NO_CROSS_JOIN {
        let rows_read = max_rows_of_case(&mut tx, *case).await;
        assert!(rows_read <= ALL, "{rows_read} rows: {case:?}");
    }
    set(&mut tx, LARGE).await;
    for case in NO_STATE_SCAN {
        let rows_read = max_rows_of_case(&mut tx, *case).await;
        assert!(rows_read <= 3 * BATCH, "{rows_read} rows: {case:?}");
    }
    fill(&mut tx, "service_request", "matter= news=1").await;
    let mark_received = statement("services/community/repository/requests.rs", "news = CASE");
    let batch = Arg::rows((ALL - BATCH + 1..=ALL).map(|n| ((n, n, n), (n, n, "", "", n))));
    assert!(
        max_rows(&mut tx, &mark_received, &[batch]).await <= 3 * BATCH,
        "each new request was compared with all waiting ones"
    );
    for ([file, fragment, table, later, parameters], index) in BY_KEY.iter().copied() {
        fill(&mut tx, table, later).await;
        let sql = statement(file, fragment);
        let plan = tx.read(&format!("EXPLAIN {sql}"), &args_of(parameters)).await.unwrap();
        assert!(plan.iter().any(|step| step.str(0).contains(&format!(" {index} "))), "{sql}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn joins_do_not_read_unrelated_rows() {
    let db = Db::new(Backend::Postgres).await;
    let store = db.open().await;
    let mut tx = store.begin().await.unwrap();
    set(&mut tx, LARGE).await;
    fill(&mut tx, "verification", "state=OPEN version=0").await;
    fill(&mut tx, "verification_query", "state=SENT").await;
    let due = statement("services/verification/repository/requests.rs", "v.appealed = 1");
    assert!(max_rows(&mut tx, &due, &[]).await <= ALL, "each open request was compared with all waiting queries");

    fill(&mut tx, "disaster_report", "").await;
    let reports = statement("services/disaster/repository.rs", "ORDER BY division, event_no, seq");
    assert_eq!(max_rows(&mut tx, &reports, &["7".into(), "".into()]).await, 1, "the lookup of one disaster scans the table");

    // For a page, two large tables are merge-joined.
    set(&mut tx, "enable_mergejoin = on, enable_nestloop = off").await;
    fill(&mut tx, "fact", "").await;
    fill(&mut tx, "fact_link", "").await;
    let page = statement("routing/versions/repository/facts.rs", "$1 AND NOT EXISTS");
    assert!(max_rows(&mut tx, &page, &["90".into(), 5_i64.into()]).await <= BATCH, "each page began with the first link");
}
