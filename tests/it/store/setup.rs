//! PostgreSQL servers with unusual configurations.

use std::{path::Path, time::Duration};

use db::{Store, health, setup::MISCONFIGURED};
use model::{clock, event::Event};
use serde_json::json;
use settings::keys::Keys;
use sqlx::{AssertSqlSafe, migrate::Migrator};

use super::count;
use crate::support::{eventually, postgres::Postgres, program, unique};

const CHINESE_COLLATION: &str = "LOCALE_PROVIDER icu ICU_LOCALE 'zh-CN' TEMPLATE template0";

async fn made_with(options: &str) -> String {
    Postgres::made_with(&Postgres::database().await, options).await
}

async fn migrated(url: &str) -> Store {
    let store = Store::open(url).await.unwrap();
    store.migrate().await.unwrap();
    store
}

async fn created_in_format_1(options: &str) -> String {
    let url = made_with(options).await;
    let steps = Migrator::new(Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/migrations"))).await.unwrap();
    let first = Migrator::with_migrations(steps.iter().take(1).cloned().collect());
    first.run(&sqlx::PgPool::connect(&url).await.unwrap()).await.unwrap();
    url
}

/// Counts the text columns with the C collation, and those with another.
async fn columns(store: &Store) -> (i64, i64) {
    let all = "SELECT COUNT(*) FROM information_schema.columns \
               WHERE table_schema = current_schema() AND data_type = 'text' AND table_name <> '_sqlx_migrations'";
    let by_bytes = count(store, &format!("{all} AND collation_name = 'C'")).await;
    (by_bytes, count(store, all).await - by_bytes)
}

async fn drawbacks(url: &str) -> Vec<String> {
    let report = health::inspect(url, Duration::from_secs(30)).await.unwrap();
    assert!(report.migrations.iter().all(|step| step.state == health::MigrationState::Applied));
    report.setup.unwrap().drawbacks().into_iter().map(|fault| fault.message).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn new_database_uses_the_c_collation_in_any_locale() {
    let url = made_with(CHINESE_COLLATION).await;
    let store = migrated(&url).await;
    std::assert_matches!(columns(&store).await, (1.., 0));
    store.write("INSERT INTO push_counted (occurrence, at) VALUES ('a', 1), ('B', 1), ('_', 1)", &[]).await.unwrap();
    let rows = store.read("SELECT occurrence FROM push_counted ORDER BY 1", &[]).await.unwrap();
    assert_eq!(rows.iter().map(|row| row.text(0)).collect::<String>(), "B_a");
    assert_eq!(drawbacks(&url).await, [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn format_1_database_keeps_its_collation_and_gets_a_warning() {
    let plain = "LOCALE_PROVIDER libc LOCALE 'C' TEMPLATE template0";
    for (options, warnings) in [(CHINESE_COLLATION, 1), (plain, 0)] {
        let url = created_in_format_1(options).await;
        std::assert_matches!(columns(&migrated(&url).await).await, (0, 1..));
        assert_eq!(drawbacks(&url).await.iter().filter(|message| message.contains("language collation")).count(), warnings);
    }
}

/// An upgrade next to a running hub may deadlock. It must also release the migration lock afterwards.
#[tokio::test(flavor = "multi_thread")]
async fn deadlocked_migration_is_retried_a_limited_number_of_times() {
    let url = created_in_format_1("").await;
    let six_deadlocks = "CREATE SEQUENCE tries; \
        CREATE FUNCTION lose() RETURNS trigger LANGUAGE plpgsql AS \
        $$ BEGIN IF nextval('tries') <= 6 THEN RAISE deadlock_detected; END IF; RETURN NEW; END $$; \
        CREATE TRIGGER lose BEFORE INSERT ON _sqlx_migrations FOR EACH ROW EXECUTE FUNCTION lose()";
    sqlx::raw_sql(six_deadlocks).execute(&sqlx::PgPool::connect(&url).await.unwrap()).await.unwrap();
    let store = Store::open(&url).await.unwrap();
    let migrate = async || tokio::time::timeout(Duration::from_secs(120), store.migrate()).await.unwrap();
    assert!(migrate().await.unwrap_err().to_string().contains("deadlock"));
    migrate().await.unwrap();
    let locks = "SELECT COUNT(*) FROM pg_locks l JOIN pg_database d ON d.oid = l.database \
                 WHERE l.locktype = 'advisory' AND d.datname = current_database()";
    assert_eq!(count(&store, locks).await, 0);
}

/// A linguistic collation sorts the colon before the digits, so `22:` cannot be the upper bound of a prefix search.
#[tokio::test(flavor = "multi_thread")]
async fn public_notices_are_found_under_a_linguistic_collation() {
    let (store, keys) = (migrated(&created_in_format_1(CHINESE_COLLATION).await).await, Keys::dry_run());
    let record = json!({ "kind": "REVIEW", "division_code": "220171001001", "from_date": "2017-07-03" });
    let mut tx = store.begin().await.unwrap();
    disclosure::store_notices(&mut tx, &keys, [&Event::new("disclosure", "e".into(), "disclosure-notice", record)].into_iter())
        .await
        .unwrap();
    tx.commit().await.unwrap();
    for (stem, notices) in [("22", 1), ("220171", 1), ("220171001001", 1), ("220172", 0)] {
        let found = disclosure::current_notices(&store, &keys, clock::today(), stem, ("", ""), 9).await.unwrap();
        assert_eq!(found.len(), notices, "{stem}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn unprivileged_role_migrates_in_its_own_schema() {
    let (url, role) = (made_with(CHINESE_COLLATION).await, unique("hub"));
    let sql = format!("CREATE ROLE {role} LOGIN; CREATE SCHEMA AUTHORIZATION {role}; CREATE TABLE public.fence (object_id TEXT)");
    sqlx::raw_sql(AssertSqlSafe(sql)).execute(&sqlx::PgPool::connect(&url).await.unwrap()).await.unwrap();
    let store = migrated(&url.replacen("postgres@", &format!("{role}@"), 1)).await;
    std::assert_matches!(columns(&store).await, (1.., 0));
    store.check_writable().await.unwrap();
}

/// Sessions opened while it was read-only must not keep rejecting writes afterwards.
#[tokio::test(flavor = "multi_thread")]
async fn read_only_database_is_reported_and_writes_resume_afterwards() {
    let url = Postgres::database().await;
    let mut admin = <sqlx::PgConnection as sqlx::Connection>::connect(&url).await.unwrap();
    let name: String = sqlx::query_scalar("SELECT CAST(current_database() AS TEXT)").fetch_one(&mut admin).await.unwrap();
    let set = |value: &str| AssertSqlSafe(format!("ALTER DATABASE \"{name}\" SET default_transaction_read_only = {value}"));
    sqlx::raw_sql(set("on")).execute(&mut admin).await.unwrap();
    let (store, write) = (Store::open(&url).await.unwrap(), "CREATE TABLE one (n BIGINT)");
    assert!(store.check_writable().await.unwrap_err().to_string().contains("it is read-only"));
    assert!(store.write(write, &[]).await.unwrap_err().to_string().contains("it is read-only"));
    // Wait until any retained connection is back in the pool.
    tokio::time::sleep(Duration::from_millis(200)).await;
    sqlx::raw_sql(set("off")).execute(&mut admin).await.unwrap();
    store.write(write, &[]).await.unwrap();
    store.check_writable().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn rejects_an_encoding_that_lacks_characters() {
    let store = Store::open(&made_with("ENCODING 'EUC_CN' TEMPLATE template0").await).await.unwrap();
    let fault = store.migrate().await.unwrap_err().fault();
    assert_eq!(fault.code, MISCONFIGURED);
    assert!(fault.message.contains("EUC_CN"), "{fault}");
}

#[tokio::test(flavor = "multi_thread")]
async fn server_defaults_do_not_weaken_durability_or_isolation() {
    let server = Postgres::with("synchronous_commit = off\ndefault_transaction_isolation = serializable\nfsync = off").await;
    let several = server.url().replacen('@', "@127.0.0.1:9,", 1);
    for url in [server.url(), &several] {
        let store = migrated(url).await;
        for store in [store.high_priority(), store] {
            let sql = "SELECT current_setting('synchronous_commit') || ', ' || current_setting('transaction_isolation')";
            assert_eq!(store.begin().await.unwrap().read(sql, &[]).await.unwrap()[0].text(0), "on, read committed");
        }
    }
    std::assert_matches!(&drawbacks(server.url()).await[..], [only] if only.contains("fsync"));
}

#[tokio::test(flavor = "multi_thread")]
async fn commits_wait_for_standbys_and_doctor_reports_async_ones() {
    let primary = Postgres::with("synchronous_commit = local").await;
    let store = migrated(primary.url()).await;
    assert_eq!(store.read("SELECT current_setting('synchronous_commit')", &[]).await.unwrap()[0].text(0), "on");
    store.write("CREATE ROLE plain LOGIN", &[]).await.unwrap();
    store.write("GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA public TO plain", &[]).await.unwrap();

    let dir = tempfile::tempdir().unwrap();
    let is_reported = |url: &str| {
        let mut doctor = program::command(&["doctor", "--pre", "-o", "json"]);
        doctor.current_dir(dir.path()).env("CIVILHUB__PATHS__ADAPTERS", dir.path()).env("CIVILHUB__STORE__URL", url);
        String::from_utf8_lossy(&doctor.output().unwrap().stdout).contains("asynchronous standby")
    };
    let wait_for = async |state: &str| {
        let sql = format!("SELECT COUNT(*) FROM pg_stat_replication WHERE sync_state = '{state}'");
        eventually(Duration::from_secs(30), state, async || count(&store, &sql).await == 1).await;
    };
    let _standby = primary.standby().await;
    wait_for("sync").await;
    assert!(!is_reported(primary.url()));

    let admin = sqlx::PgPool::connect(primary.url()).await.unwrap();
    for sql in ["ALTER SYSTEM SET synchronous_standby_names = ''", "SELECT pg_reload_conf()"] {
        sqlx::raw_sql(sql).execute(&admin).await.unwrap();
    }
    wait_for("async").await;
    assert!(is_reported(primary.url()));
    assert!(is_reported(&primary.url().replace("postgres@", "plain@")), "also for a user who cannot see `sync_state`");
}

/// Once a schema with the user's name exists, it comes first in the search path. No second, empty set of tables may be created in
/// it.
#[tokio::test(flavor = "multi_thread")]
async fn migrate_does_not_shadow_the_existing_tables() {
    let url = Postgres::database().await;
    migrated(&url).await.write("CREATE SCHEMA AUTHORIZATION CURRENT_USER", &[]).await.unwrap();
    let store = Store::open(&url).await.unwrap();
    let fault = store.migrate().await.unwrap_err().fault();
    assert_eq!(fault.code, MISCONFIGURED);
    assert!(fault.message.contains("`public`"), "{fault}");
    assert_eq!(count(&store, "SELECT COUNT(*) FROM pg_tables WHERE tablename = 'fence'").await, 1);
}

/// `pg_restore` does not restore the `search_path` of a database. `migrate` must not create a second set of tables then.
#[tokio::test(flavor = "multi_thread")]
async fn migrate_detects_hub_tables_outside_the_search_path() {
    let url = Postgres::database().await;
    let first = migrated(&url).await;
    for sql in ["ALTER SCHEMA public RENAME TO civilhub", "CREATE SCHEMA public"] {
        first.write(sql, &[]).await.unwrap();
    }
    let fault = Store::open(&url).await.unwrap().migrate().await.unwrap_err().fault();
    assert!(fault.code == MISCONFIGURED && fault.message.contains("`civilhub`"), "{fault}");
    migrated(&format!("{url}?options=-csearch_path%3Dpublic")).await;
}

/// With `quote_all_identifiers` the encrypted columns must still be found, and an unrelated table must not stop re-encryption.
#[tokio::test(flavor = "multi_thread")]
async fn reencryption_works_with_quoted_identifiers_and_foreign_tables() {
    let url = Postgres::database().await;
    let (store, old) = (migrated(&format!("{url}?options=-cquote_all_identifiers%3Don")).await, Keys::dry_run());
    store.write("CREATE TABLE heartbeat AS SELECT CAST(md5('') AS uuid) AS id, 'x' AS note", &[]).await.unwrap();
    store.write("ALTER TABLE heartbeat ADD PRIMARY KEY (id)", &[]).await.unwrap();
    store.write("INSERT INTO identity_key_check (name, sealed) VALUES ('a', $1)", &[old.seal(b"text").into()]).await.unwrap();
    assert_eq!(control::reseal::reseal(&store, &old.next().unwrap(), &[], &|_, _| {}).await.unwrap(), 1);
}

/// Startup must not run DDL when the schema is up to date.
#[tokio::test(flavor = "multi_thread")]
async fn user_without_ddl_permissions_can_use_migrated_tables() {
    let (url, role) = (Postgres::database().await, unique("hub"));
    let owner = Store::open(&url).await.unwrap();
    owner.write(&format!("CREATE ROLE {role} LOGIN"), &[]).await.unwrap();
    owner.write("REVOKE CREATE ON SCHEMA public FROM PUBLIC", &[]).await.unwrap();
    let store = Store::open(&url.replacen("postgres@", &format!("{role}@"), 1)).await.unwrap();
    assert_eq!(store.migrate().await.unwrap_err().fault().code, MISCONFIGURED);
    owner.migrate().await.unwrap();
    owner.write(&format!("GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA public TO {role}"), &[]).await.unwrap();
    store.migrate().await.unwrap();
    store.write("INSERT INTO push_counted (occurrence, at) VALUES ('a', 1)", &[]).await.unwrap();
    owner.write("DELETE FROM _sqlx_migrations WHERE version = 2", &[]).await.unwrap();
    assert_eq!(store.migrate().await.unwrap_err().fault().code, MISCONFIGURED, "pending migrations are not skipped");
}

/// Under a publication of all tables, PostgreSQL rejects updates of a table without a replica identity.
#[tokio::test(flavor = "multi_thread")]
async fn every_table_supports_logical_replication() {
    let store = migrated(&Postgres::for_store().await).await;
    let sql = "SELECT CAST(relname AS TEXT) FROM pg_class c WHERE relkind = 'r' AND relnamespace = to_regnamespace(current_schema()) \
               AND relreplident <> 'f' AND NOT EXISTS (SELECT 1 FROM pg_index WHERE indrelid = c.oid AND indisprimary)";
    let tables: Vec<String> = store.read(sql, &[]).await.unwrap().iter().map(|row| row.text(0)).collect();
    assert!(tables.is_empty(), "{tables:?} need a primary key or `REPLICA IDENTITY FULL`");
    store.write("CREATE PUBLICATION captured FOR ALL TABLES", &[]).await.unwrap();
    store.write("UPDATE person_identifier SET active = 0", &[]).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn pools_stay_within_the_connection_limit() {
    let store = Store::open_with(&Postgres::database().await, 4).await.unwrap();
    let sql = "SELECT CAST(pg_backend_pid() AS BIGINT) FROM pg_sleep(0.02)";
    let stores = [store.high_priority(), store];
    let queries = stores.iter().cycle().take(24).map(|store| count(store, sql));
    let used: std::collections::BTreeSet<i64> = futures_util::future::join_all(queries).await.into_iter().collect();
    assert!(used.len() <= 4, "{used:?}");
}

/// Otherwise the first callers after a start or an idle period would each wait for a new connection.
#[tokio::test(flavor = "multi_thread")]
async fn reserve_connections_are_opened_in_advance() {
    let store = Store::open_with(&Postgres::database().await, 24).await.unwrap();
    store.open_reserve().await;
    store.open_reserve().await;
    let unused = "SELECT COUNT(*) FROM pg_stat_activity WHERE datname = current_database() AND query LIKE 'SET default_%'";
    assert_eq!(count(&store, unused).await, 4);
}

/// A server with messages in GBK sends such a notice at every start, when the migrations table already exists.
#[tokio::test(flavor = "multi_thread")]
async fn non_utf8_notice_is_not_an_error() {
    let url = made_with("ENCODING 'SQL_ASCII' LOCALE_PROVIDER libc LOCALE 'C' TEMPLATE template0").await;
    let notice = "DO $$ BEGIN RAISE NOTICE '%', convert_from(decode('d2e2', 'hex'), 'SQL_ASCII'); END $$";
    Store::open(&url).await.unwrap().write(notice, &[]).await.unwrap();
}

#[tokio::test]
async fn missing_and_invalid_indexes_are_reported_with_a_fix() {
    let url = made_with("").await;
    let store = migrated(&url).await;
    let missing = async || db::indexes::find_missing(&url, Duration::from_secs(30)).await.unwrap();
    assert_eq!(missing().await, []);
    let pool = sqlx::PgPool::connect(&url).await.unwrap();
    let damage = "ALTER TABLE mailbox DROP CONSTRAINT mailbox_pkey, DROP CONSTRAINT mailbox_delivery_id_key; DROP INDEX aid_visit_open; \
                UPDATE pg_index SET indisvalid = false WHERE indexrelid = to_regclass('settlement_idem')";
    sqlx::raw_sql(damage).execute(&pool).await.unwrap();
    let lost = missing().await;
    let reported: Vec<(&str, bool)> = lost.iter().map(|index| (index.name.as_str(), index.is_invalid)).collect();
    assert_eq!(
        reported,
        [("mailbox_pkey", false), ("mailbox_delivery_id_key", false), ("settlement_idem", true), ("aid_visit_open", false)]
    );
    for index in lost {
        sqlx::raw_sql(AssertSqlSafe(index.repair_sql)).execute(&pool).await.unwrap();
    }
    assert_eq!(missing().await, []);
    store.close().await;
}
