//! No statement may scan a table that grows for years, unless that is its purpose. Tests with a hundred rows would not notice.

use std::collections::BTreeSet;

use db::{Arg, Backend, Row, Store};
use dead_letters::Filter;

use super::Db;
use crate::source_rules::{code, files, is_test};

mod postgres;

/// Tables that grow only with days, systems, partners or manual actions.
const SMALL: &str = "_sqlx_migrations aid_site attempt audit backfill console_session console_user control dataschema_prefix dead_tally disaster_merge \
     full_load handed_over held hourly identity_key_check identity_late identity_turn ingest_position lake_table latest_past lease lease_member ledger_head ledger_part ledger_root \
     login_refused mailbox_head outbox_consumer outbox_depth outbox_tap partner_endpoint partner_file partner_key position process queue_depth refused_tally reread restored source_columns source_turn \
     notification_cursor stored_ids_until subject_scheme tally tally_past unit_population unrouted upgrade_step verification_appeal written_off";

/// Statements, each named by a fragment, with the tables that they may scan.
const ALLOWED_SCANS: &[(&str, &str)] = &[
    // Complete lists and totals, on request.
    ("ORDER BY at DESC, id LIMIT $4", "alert"),
    ("FROM alert GROUP BY rule, state", "alert"),
    ("WITH stems AS MATERIALIZED", "disaster_report"),
    ("MIN(batch_id), MAX(batch_id)", "lake_batch"),
    ("COUNT(*), MIN(at), MAX(at) FROM dead", "dead"),
    // Reads the last index entry of each partner.
    ("ORDER BY n.at DESC LIMIT 1", "delivery_attempt receipt"),
    // Ledger verification.
    ("FROM ledger_head UNION ALL", "ledger_checkpoint"),
    ("FROM receipt LIMIT 1000000", "receipt"),
    // For a database that has no tally yet.
    ("AS what, COUNT(*) FROM arrival", "arrival"),
    // The temporary database of a dry run or conformance test.
    ("ORDER BY CAST(reference AS BIGINT)", "source_record"),
    ("SELECT COUNT(*) FROM verification_earlier e", "verification_query"),
    ("q.fault IN ('CH-6710', 'CH-6711')", "verification_query"),
    // Benchmarks and load tests.
    ("SELECT COUNT(*) FROM person", "person person_redirect"),
    ("SELECT COUNT(*) FROM verification_report", "verification_report"),
    ("WHERE state <> 'ANSWERED'", "verification_query"),
    ("SELECT COUNT(*) FROM receipt", "receipt"),
    ("SELECT reference, person_key FROM source_record", "source_record"),
    ("SELECT code, COUNT(*) FROM dead GROUP BY code", "dead"),
    ("HAVING COUNT(*) = 1) AS visits", "settlement"),
    ("SELECT COUNT(*) FROM aid_year y", "aid_year settlement"),
];

/// The ends of statement prefixes, to which a condition is appended.
const PREFIXES: [&str; 4] = ["at FROM partner_batch", "= receipt.delivery_id", "officer FROM dispute", "loss FROM aid_statement"];

/// Fragments of the statements whose batches are joined with few rows: the receivers of one dispute, and the full loads
/// of an earlier release.
const SMALL_JOINS: &[&str] = &["UPDATE dispute_receiver SET state = 'received'", "UPDATE fence SET cause = $2"];

/// Low-cardinality columns.
const LOW_CARDINALITY: &str =
    "dataset institution keys kind partner provider published settled_on stage state subscription system till";

/// Returns the string literals of a source file that look like SQL statements. Column placeholders become `*`.
fn statements(source: &str) -> Vec<String> {
    let prefixes = ["\"SELECT ", "\"UPDATE ", "\"DELETE ", "\"INSERT ", "\"WITH "];
    let texts = prefixes
        .into_iter()
        .flat_map(|prefix| source.match_indices(prefix))
        .filter_map(|(at, _)| source[at + 1..].split('"').next());
    texts
        .map(|text| {
            text.replace("\\\n", "")
                .replace("{{rows}}", "{rows}")
                .replace("{BARE}", versions::latest::WITHOUT_BODY)
                .replace("{kept}", "''")
                .replace("SELECT {COLUMNS}", "SELECT *")
                .replace("SELECT {columns}", "SELECT *")
        })
        .collect()
}

/// All statements of the hub, each with its file below `src`.
fn all_statements() -> Vec<(String, String)> {
    let mut all = Vec::new();
    for (path, source) in files("src", ".rs") {
        let file = path.strip_prefix("src").unwrap().to_str().unwrap();
        if !is_test(&path) && !["bench", "simulate", "demo/"].iter().any(|part| file.contains(part)) {
            all.extend(statements(&code(&source)).into_iter().map(|sql| (file.to_owned(), sql)));
        }
    }
    all
}

fn is_listed(list: &[(&str, &str)], sql: &str, table: &str) -> bool {
    list.iter().any(|(fragment, tables)| sql.contains(fragment) && tables.split(' ').any(|name| name == table))
}

fn may_be_scanned(sql: &str, table: &str) -> bool {
    let is_prefix = PREFIXES.iter().any(|end| sql.trim_end().ends_with(end));
    is_prefix || SMALL.split(' ').any(|name| name == table) || is_listed(ALLOWED_SCANS, sql, table)
}

async fn names(store: &Store, which: &str) -> BTreeSet<String> {
    let rows = store.read(&format!("SELECT name FROM sqlite_schema WHERE {which}"), &[]).await.unwrap();
    rows.iter().map(|row| row.text(0)).collect()
}

/// Returns the table that a plan step scans. Building an automatic index and reading all links of one kind count as scans.
fn scanned_table<'s>(step: &'s str, partial: &BTreeSet<String>) -> Option<&'s str> {
    match step.split(' ').collect::<Vec<_>>()[..] {
        ["SCAN", name, ref by @ ..] if !by.iter().any(|index| partial.contains(*index)) => Some(name),
        ["SEARCH", name, "USING", "AUTOMATIC", ..] | ["SEARCH", name, .., "fact_link_value", "(kind=?)"] => Some(name),
        _ => None,
    }
}

/// Returns the table if a plan step searches it only by low-cardinality columns such as state, partner or system.
fn unselectively_searched_table<'s>(step: &'s str, partial: &BTreeSet<String>) -> Option<&'s str> {
    let (how, by) = step.strip_prefix("SEARCH ")?.split_once(" (")?;
    let is_shared = |term: &str| LOW_CARDINALITY.split(' ').any(|column| term.strip_suffix("=?") == Some(column));
    let is_wide = by.split(')').next()?.split(" AND ").all(is_shared) && !how.split(' ').any(|index| partial.contains(index));
    how.split(' ').next().filter(|_| is_wide)
}

/// Whether a batch is scanned once per row of an outer loop. The plan's columns are id, parent, unused and step.
fn repeats_its_batch(plan: &[Row]) -> bool {
    let is_around = |outer: &Row, step: &Row| match outer.str(3).split(' ').next() {
        Some("SCAN" | "SEARCH") => outer.int(1) == step.int(1),
        Some("CORRELATED") => outer.int(0) == step.int(1),
        _ => false,
    };
    let mut batches = plan.iter().enumerate().filter(|(_, step)| step.str(3).starts_with("SCAN jsonb_each"));
    batches.any(|(position, step)| plan[..position].iter().any(|outer| is_around(outer, step)))
}

/// Resolves a name in a plan, which may be an alias, to its table. An alias that is used for two tables may be resolved wrongly.
fn table_of<'t>(name: &str, sql: &str, tables: &'t BTreeSet<String>) -> Option<&'t String> {
    let words: Vec<&str> = sql.split([' ', ',', '(', ')']).filter(|word| !word.is_empty()).collect();
    tables.get(name).or_else(|| words.windows(2).filter(|pair| pair[1] == name).find_map(|pair| tables.get(pair[0])))
}

#[tokio::test]
async fn no_statement_scans_a_growing_table() {
    let db = Db::new(Backend::Sqlite).await;
    let store = db.open().await;
    let (tables, partial) =
        (names(&store, "type = 'table'").await, names(&store, "type = 'index' AND sql LIKE '% WHERE %'").await);
    let (mut planned, mut violations) = (0, Vec::new());
    for (file, sql) in all_statements() {
        // Statements that fail here are assembled at run time, or are meant for PostgreSQL or a source.
        let Ok(plan) = store.read(&format!("EXPLAIN QUERY PLAN {sql}"), &[]).await else { continue };
        planned += 1;
        if repeats_its_batch(&plan) && !SMALL_JOINS.iter().any(|fragment| sql.contains(fragment)) {
            violations.push(format!("{file} scans its batch repeatedly: {sql}"));
        }
        for step in plan.iter().map(|row| row.text(3)) {
            let widely = || unselectively_searched_table(&step, &partial).filter(|_| sql.contains("{rows}"));
            let scanned = scanned_table(&step, &partial).or_else(widely).and_then(|name| table_of(name, &sql, &tables));
            let forbidden = scanned.filter(|table| !may_be_scanned(&sql, table));
            violations.extend(forbidden.map(|table| format!("{file} reads all of `{table}`: {sql}")));
        }
    }
    assert!(planned > 500, "only {planned} statements were understood");
    assert!(violations.is_empty(), "{}", violations.join("\n"));
}

/// Returns the statement in a file below `src` that contains this fragment.
pub(super) fn statement(file: &str, fragment: &str) -> String {
    let source = std::fs::read_to_string(format!("{}/src/{file}", env!("CARGO_MANIFEST_DIR"))).unwrap();
    statements(&code(&source)).into_iter().find(|sql| sql.contains(fragment)).unwrap()
}

/// Otherwise they would slow down with every finished report, file, notice and sale.
#[tokio::test]
async fn frequent_queries_use_indexes_that_skip_finished_rows() {
    let db = Db::new(Backend::Sqlite).await;
    let store = db.open().await;
    for (file, fragment, expected_step) in [
        ("services/verification/repository/requests.rs", "v.state = 'REPORTED'", "(state=? AND at<?)"),
        ("services/verification/repository/files.rs", "remind_at <= $2", "remind_at<?)"),
        ("services/verification/repository/files.rs", "MAX(seq)", "(day=? AND provider=?)"),
        ("ingest/sources/repository/history.rs", "ORDER BY at DESC LIMIT", "file_seen_latest (system=? AND object=?)"),
        ("ingest/sources/repository/loads.rs", "WHEN load_id =", "(system=? AND keys=? AND id>?)"),
        ("ingest/sources/repository/loads.rs", "SELECT MAX(id) FROM", "(system=? AND keys=? AND id>?)"),
        ("delivery/targets/repository.rs", "MIN(name)", "(at>? AND at<?)"),
        ("services/disclosure/repository.rs", "to_date >= $3", "(to_date>?)"),
        ("services/settlement/repository/clearing.rs", "AS numbers", "(after_gap=? AND institution=? AND till=?)"),
        ("services/verification/repository/queries.rs", "AND delivery_id = '' LIMIT", "(state=?)"),
        ("routing/versions/repository/facts.rs", "WITH RECURSIVE had", "(state=? AND rule>?)"),
        ("routing/versions/repository/facts.rs", "substr(division", "fact_aid (<expr>=?)"),
        ("routing/versions/repository/facts.rs", "GROUP BY system", "INDEX fact_aid"),
    ] {
        let sql = statement(file, fragment);
        let plan = store.read(&format!("EXPLAIN QUERY PLAN {sql}"), &[]).await.unwrap();
        assert!(plan.iter().any(|step| step.str(3).ends_with(expected_step)), "{sql}");
    }
    let one = Filter { id: Some("d7".to_owned()), ..Filter::default() };
    let plan = store.read(&format!("EXPLAIN QUERY PLAN SELECT faults FROM dead WHERE {}", one.condition()), &[]).await.unwrap();
    assert!(plan.iter().any(|step| step.str(3).ends_with("(id=?)")), "the lookup of one dead letter scans the table");
}

/// The statement is altered so that reading the acknowledged entry at cursor 1 causes an overflow error.
#[tokio::test]
async fn mailbox_query_skips_acknowledged_entries() {
    let db = Db::new(Backend::Sqlite).await;
    let store = db.open().await;
    store.write("INSERT INTO mailbox_head (partner, cursor, acknowledged) VALUES ('bank', 3, 1)", &[]).await.unwrap();
    let rows = "INSERT INTO mailbox (partner, cursor, delivery_id, size, body, at) \
                VALUES ('bank', 1, 'a', 0, '', 1), ('bank', 2, 'b', 1, 'x', 1), ('bank', 3, 'c', 1, 'x', 1)";
    store.write(rows, &[]).await.unwrap();
    for (fragment, more) in [("SELECT cursor, size, delivery_id", vec![9]), ("AND at >= $3 AND at < $4", vec![0, 9, 9])] {
        let sql = statement("delivery/dispatcher/repository/mailbox.rs", fragment)
            .replace("size > 0", &format!("abs(cursor - 2 - {}) > 0", i64::MAX));
        for (after, first) in [(0, 2), (2, 3)] {
            let mut args = vec![Arg::from("bank"), Arg::Int(after)];
            args.extend(more.iter().copied().map(Arg::Int));
            assert_eq!(store.read(&sql, &args).await.unwrap()[0].int(0), first, "{fragment}");
        }
    }
}
