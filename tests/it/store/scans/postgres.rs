//! The same of PostgreSQL, which makes other plans of the same text. It is left no join but by loops, so a table that it still
//! reads whole is one into which it has found no way by a key.

use db::Backend;

use super::{Db, SHARED, SMALL, all_statements, is_listed, may_be_read_whole};

/// Files with tables that are read whole only in a plan for any value, which expects a third of all rows behind a bound.
const BOUNDED: &[(&str, &str)] = &[
    ("services/community/persons.rs", "service_matter"),
    ("ops/retention/lib.rs", "dead"),
    ("routing/versions/latest/compact.rs", "latest"),
];

/// Files with further tables that they read whole.
const WHOLE: &[(&str, &str)] = &[
    // The beginning of a statement.
    ("services/settlement/processing/reverse.rs", "presettlement"),
    // Before the ledger is archived, and only beside very many parked records.
    ("routing/ledger/archive/close.rs", "arrival"),
];

const SETTINGS: [&str; 6] = [
    "jit = off",
    "max_parallel_workers_per_gather = 0",
    "plan_cache_mode = force_generic_plan",
    // With `enable_seqscan = off` the penalty for one small table would drown all other costs of a plan.
    "seq_page_cost = 1000",
    "enable_hashjoin = off",
    "enable_mergejoin = off",
];

/// A table that grows is counted as ten million rows, with fifty values in a shared column and none twice in any other.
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

/// The tables that a statement goes through from end to end: by themselves, or by an index without its first column, unless that has
/// only some rows. NULL of a statement that is not understood, as parts of statements are; an error of one that only SQLite lets pass.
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

/// Each open question about a number was held against all who were ever told apart, though SQLite found them by their keys.
#[tokio::test(flavor = "multi_thread")]
async fn no_statement_reads_all_of_a_table_that_grows() {
    let db = Db::new(Backend::Postgres).await;
    let store = db.open().await;
    // Within a transaction, where nobody else counts.
    let mut tx = store.begin().await.unwrap();
    tx.execute(&LARGE.replace("{shared}", SHARED).replace("{small}", SMALL), &[]).await.unwrap();
    tx.execute(READ_WHOLE, &[]).await.unwrap();
    for setting in SETTINGS {
        tx.execute(&format!("SET LOCAL {setting}"), &[]).await.unwrap();
    }
    let (mut planned, mut wrong) = (0, Vec::new());
    for (file, sql) in all_statements() {
        let unfolded = sql.replace("{rows}", "jsonb_array_elements(CAST($1 AS jsonb)) AS t(value)");
        let answer = tx.read("SELECT read_whole($1)", &[unfolded.into()]).await;
        let answer = answer.unwrap_or_else(|error| panic!("{file}: {error}: {sql}"));
        let Some(tables) = answer[0].optional_str(0) else { continue };
        planned += 1;
        for table in tables.split_whitespace() {
            let is_known = is_listed(BOUNDED, &file, table) || is_listed(WHOLE, &file, table);
            if !is_known && !may_be_read_whole(&file, table) {
                wrong.push(format!("{file} reads all of `{table}`: {sql}"));
            }
        }
    }
    assert!(planned > 800, "only {planned} statements were understood");
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
