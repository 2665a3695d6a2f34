//! The same check for PostgreSQL, which plans differently. Only nested-loop joins are enabled, so a remaining scan means that no
//! index fits.

use db::Backend;

use super::{Db, LOW_CARDINALITY, SMALL, all_statements, is_listed, may_be_scanned};

/// Statements with tables that are scanned only in a generic plan, which expects a range condition to match a third of all rows.
const BOUNDED: &[(&str, &str)] = &[
    ("FROM identity_event e CROSS JOIN service_matter m", "service_matter"),
    ("FROM latest WHERE records > 0 AND records < $1", "latest"),
    ("-acknowledged FROM outbox WHERE acknowledged > 0", "outbox"),
];

/// Further statements with tables that they may scan.
const ALLOWED_SCANS: &[(&str, &str)] = &[
    // Runs before the ledger is archived, and scans only if there are very many parked records.
    ("WHERE parked > 0 AND open > parked", "arrival"),
    // Runs once, at the end of a move from SQLite.
    ("SELECT setval(", "outbox"),
];

const SETTINGS: [&str; 6] = [
    "jit = off",
    "max_parallel_workers_per_gather = 0",
    "plan_cache_mode = force_generic_plan",
    // With `enable_seqscan = off`, the penalty for one small table would dominate the cost of a plan.
    "seq_page_cost = 1000",
    "enable_hashjoin = off",
    "enable_mergejoin = off",
];

/// Fakes statistics: a growing table has ten million rows, with fifty values in each low-cardinality column and unique values in
/// the others.
const LARGE: &str = "DO $$ DECLARE one regclass; shared name; BEGIN
    FOR one IN SELECT oid FROM pg_class WHERE relkind = 'r' AND relnamespace = to_regnamespace(current_schema())
        AND relname <> '_sqlx_migrations' ORDER BY relname LOOP
        FOR shared IN SELECT attname FROM pg_attribute WHERE attrelid = one AND attname = ANY (string_to_array('{shared}', ' ')) LOOP
            EXECUTE format('ALTER TABLE %s ALTER %I SET (n_distinct = 50)', one, shared);
        END LOOP;
        EXECUTE format('ALTER TABLE %s DISABLE TRIGGER USER', one);
        EXECUTE format('INSERT INTO %s SELECT %s FROM generate_series(1, 200) AS n ON CONFLICT DO NOTHING', one,
            (SELECT string_agg('n', ', ') FROM pg_attribute WHERE attrelid = one AND attnum > 0 AND NOT attisdropped));
        EXECUTE format('ANALYZE %s', one);
        UPDATE pg_class SET reltuples = 1e7 WHERE oid = one AND relname <> ALL (string_to_array('{small}', ' '));
    END LOOP;
END $$";

/// Returns the tables that a statement scans, either directly or through a non-partial index without its first column. Returns
/// NULL for a statement that cannot be parsed, such as a fragment. Raises an error for a statement that only SQLite accepts.
const READ_WHOLE: &str = r#"CREATE FUNCTION read_whole(sql text) RETURNS text LANGUAGE plpgsql AS $$ DECLARE plan jsonb; nulls text; BEGIN
    IF EXISTS (SELECT 1 FROM pg_prepared_statements WHERE name = 'asked') THEN DEALLOCATE asked; END IF;
    BEGIN
        EXECUTE 'PREPARE asked AS ' || regexp_replace(sql, 'LIMIT [$][0-9]+', 'LIMIT 100', 'g');
    EXCEPTION WHEN duplicate_alias OR ambiguous_column OR grouping_error THEN RAISE; WHEN OTHERS THEN RETURN NULL;
    END;
    SELECT '(' || string_agg('NULL', ', ') || ')' INTO nulls FROM pg_prepared_statements, unnest(parameter_types) WHERE name = 'asked';
    EXECUTE 'EXPLAIN (FORMAT JSON) EXECUTE asked' || COALESCE(nulls, '') INTO plan;
    RETURN (SELECT COALESCE(string_agg(DISTINCT CAST(t.relname AS text), ' '), '')
        FROM jsonb_path_query(plan, 'strict $.** ? (exists (@."Node Type"))') AS step
        LEFT JOIN pg_index i ON i.indexrelid = to_regclass(step ->> 'Index Name')
        LEFT JOIN pg_attribute a ON a.attrelid = i.indrelid AND a.attnum = i.indkey[0]
        JOIN pg_class t ON t.oid = COALESCE(i.indrelid, to_regclass(step ->> 'Relation Name'))
        WHERE t.relnamespace = to_regnamespace(current_schema()) AND (step ->> 'Node Type' = 'Seq Scan'
            OR i.indrelid IS NOT NULL AND i.indpred IS NULL
            AND COALESCE(step ->> 'Index Cond', '') !~ ('[(]' || COALESCE(quote_ident(a.attname) || '[ ,]', ''))));
END $$"#;

/// A statement may use an index on SQLite and still scan on PostgreSQL.
#[tokio::test(flavor = "multi_thread")]
async fn no_statement_scans_a_growing_table() {
    let db = Db::new(Backend::Postgres).await;
    let store = db.open().await;
    // Use a transaction, so that autovacuum cannot change the statistics.
    let mut tx = store.begin().await.unwrap();
    tx.execute(&LARGE.replace("{shared}", LOW_CARDINALITY).replace("{small}", SMALL), &[]).await.unwrap();
    tx.execute(READ_WHOLE, &[]).await.unwrap();
    for setting in SETTINGS {
        tx.execute(&format!("SET LOCAL {setting}"), &[]).await.unwrap();
    }
    let (mut planned, mut violations) = (0, Vec::new());
    for (file, sql) in all_statements() {
        let unfolded = sql.replace("{rows}", "jsonb_array_elements(CAST($1 AS jsonb)) AS t(value)");
        let result = tx.read("SELECT read_whole($1)", &[unfolded.into()]).await;
        let result = result.unwrap_or_else(|error| panic!("{file}: {error}: {sql}"));
        let Some(tables) = result[0].optional_str(0) else { continue };
        planned += 1;
        for table in tables.split_whitespace() {
            let is_allowed = is_listed(BOUNDED, &sql, table) || is_listed(ALLOWED_SCANS, &sql, table);
            if !is_allowed && !may_be_scanned(&sql, table) {
                violations.push(format!("{file} reads all of `{table}`: {sql}"));
            }
        }
    }
    assert!(planned > 800, "only {planned} statements were understood");
    assert!(violations.is_empty(), "{}", violations.join("\n"));
}
