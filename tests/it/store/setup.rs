//! PostgreSQL as others have set it up.

use std::{path::Path, time::Duration};

use db::{Store, health, setup::MISCONFIGURED};
use model::{clock, event::Event};
use serde_json::json;
use settings::keys::Keys;
use sqlx::{AssertSqlSafe, migrate::Migrator};

use super::count;
use crate::support::{eventually, postgres::Postgres, program, unique};

const LANGUAGE: &str = "LOCALE_PROVIDER icu ICU_LOCALE 'zh-CN' TEMPLATE template0";

async fn made_with(options: &str) -> String {
    Postgres::made_with(&Postgres::database().await, options).await
}

async fn migrated(url: &str) -> Store {
    let store = Store::open(url).await.unwrap();
    store.migrate().await.unwrap();
    store
}

async fn begun_in_format_1(options: &str) -> String {
    let url = made_with(options).await;
    let steps = Migrator::new(Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/migrations"))).await.unwrap();
    let first = Migrator::with_migrations(steps.iter().take(1).cloned().collect());
    first.run(&sqlx::PgPool::connect(&url).await.unwrap()).await.unwrap();
    url
}

/// Columns of text that are ordered by bytes, and others.
async fn columns(store: &Store) -> (i64, i64) {
    let all = "SELECT COUNT(*) FROM information_schema.columns \
               WHERE table_schema = current_schema() AND data_type = 'text' AND table_name <> '_sqlx_migrations'";
    let by_bytes = count(store, &format!("{all} AND collation_name = 'C'")).await;
    (by_bytes, count(store, all).await - by_bytes)
}

async fn drawbacks(url: &str) -> Vec<String> {
    let look = health::inspect(url, Duration::from_secs(30)).await.unwrap();
    assert!(look.steps.iter().all(|step| step.state == health::MigrationState::Applied));
    look.setup.unwrap().drawbacks().into_iter().map(|fault| fault.message).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_store_orders_by_bytes_in_any_language() {
    let url = made_with(LANGUAGE).await;
    let store = migrated(&url).await;
    std::assert_matches!(columns(&store).await, (1.., 0));
    store.write("INSERT INTO push_counted (occurrence, at) VALUES ('a', 1), ('B', 1), ('_', 1)", &[]).await.unwrap();
    let rows = store.read("SELECT occurrence FROM push_counted ORDER BY 1", &[]).await.unwrap();
    assert_eq!(rows.iter().map(|row| row.text(0)).collect::<String>(), "B_a");
    assert_eq!(drawbacks(&url).await, [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_store_of_format_1_keeps_its_order_in_all_tables_and_is_told_the_price() {
    let plain = "LOCALE_PROVIDER libc LOCALE 'C' TEMPLATE template0";
    for (options, told) in [(LANGUAGE, 1), (plain, 0)] {
        let url = begun_in_format_1(options).await;
        std::assert_matches!(columns(&migrated(&url).await).await, (0, 1..));
        assert_eq!(drawbacks(&url).await.iter().filter(|message| message.contains("rules of a language")).count(), told);
    }
}

/// An upgrade beside a running hub ended at the first deadlock, and its connection kept the lock of migrations.
#[tokio::test(flavor = "multi_thread")]
async fn a_step_that_loses_a_deadlock_is_tried_again_but_not_for_ever() {
    let url = begun_in_format_1("").await;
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

/// They were looked for before `22:`, and a language puts the colon before all digits.
#[tokio::test(flavor = "multi_thread")]
async fn public_notices_are_found_in_the_order_of_a_language() {
    let (store, keys) = (migrated(&begun_in_format_1(LANGUAGE).await).await, Keys::dry_run());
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
async fn a_role_without_rights_has_its_store_in_its_own_schema_beside_the_tables_of_others() {
    let (url, role) = (made_with(LANGUAGE).await, unique("hub"));
    let sql = format!("CREATE ROLE {role} LOGIN; CREATE SCHEMA AUTHORIZATION {role}; CREATE TABLE public.fence (object_id TEXT)");
    sqlx::raw_sql(AssertSqlSafe(sql)).execute(&sqlx::PgPool::connect(&url).await.unwrap()).await.unwrap();
    let store = migrated(&url.replacen("postgres@", &format!("{role}@"), 1)).await;
    std::assert_matches!(columns(&store).await, (1.., 0));
    store.check_writable().await.unwrap();
}

/// The hub was ready meanwhile, and afterwards its sessions went on refusing every write for half an hour.
#[tokio::test(flavor = "multi_thread")]
async fn a_database_that_is_set_to_read_only_is_told_of_and_written_to_afterwards() {
    let url = Postgres::database().await;
    let mut admin = <sqlx::PgConnection as sqlx::Connection>::connect(&url).await.unwrap();
    let name: String = sqlx::query_scalar("SELECT CAST(current_database() AS TEXT)").fetch_one(&mut admin).await.unwrap();
    let set = |value: &str| AssertSqlSafe(format!("ALTER DATABASE \"{name}\" SET default_transaction_read_only = {value}"));
    sqlx::raw_sql(set("on")).execute(&mut admin).await.unwrap();
    let (store, write) = (Store::open(&url).await.unwrap(), "CREATE TABLE one (n BIGINT)");
    assert!(store.check_writable().await.unwrap_err().to_string().contains("only reads"));
    assert!(store.write(write, &[]).await.unwrap_err().to_string().contains("only reads"));
    // Until a connection that is kept is back in the pool.
    tokio::time::sleep(Duration::from_millis(200)).await;
    sqlx::raw_sql(set("off")).execute(&mut admin).await.unwrap();
    store.write(write, &[]).await.unwrap();
    store.check_writable().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn no_hub_begins_in_an_encoding_that_lacks_characters() {
    let store = Store::open(&made_with("ENCODING 'EUC_CN' TEMPLATE template0").await).await.unwrap();
    let fault = store.migrate().await.unwrap_err().fault();
    assert_eq!(fault.code, MISCONFIGURED);
    assert!(fault.message.contains("EUC_CN"), "{fault}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_defaults_of_a_server_take_no_guarantee_away() {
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
async fn commits_wait_for_standbys_and_doctor_reports_an_asynchronous_one() {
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

/// The search path begins with the schema that is named like the user, once there is one. A second, empty store was made in it.
#[tokio::test(flavor = "multi_thread")]
async fn no_empty_store_is_made_in_front_of_the_one_in_use() {
    let url = Postgres::database().await;
    migrated(&url).await.write("CREATE SCHEMA AUTHORIZATION CURRENT_USER", &[]).await.unwrap();
    let store = Store::open(&url).await.unwrap();
    let fault = store.migrate().await.unwrap_err().fault();
    assert_eq!(fault.code, MISCONFIGURED);
    assert!(fault.message.contains("`public`"), "{fault}");
    assert_eq!(count(&store, "SELECT COUNT(*) FROM pg_tables WHERE tablename = 'fence'").await, 1);
}

/// `pg_restore` does not bring the `search_path` of a database along. `migrate` made a second store, and the hub ran on it.
#[tokio::test(flavor = "multi_thread")]
async fn no_empty_store_is_made_beside_one_that_the_default_path_misses() {
    let url = Postgres::database().await;
    let first = migrated(&url).await;
    for sql in ["ALTER SCHEMA public RENAME TO civilhub", "CREATE SCHEMA public"] {
        first.write(sql, &[]).await.unwrap();
    }
    let fault = Store::open(&url).await.unwrap().migrate().await.unwrap_err().fault();
    assert!(fault.code == MISCONFIGURED && fault.message.contains("`civilhub`"), "{fault}");
    migrated(&format!("{url}?options=-csearch_path%3Dpublic")).await;
}

/// With quoted types no table had texts, and the old key was dropped with nothing sealed anew. A table of another stopped it.
#[tokio::test(flavor = "multi_thread")]
async fn texts_are_sealed_anew_whatever_an_administrator_has_set_or_put_there() {
    let url = Postgres::database().await;
    let (store, old) = (migrated(&format!("{url}?options=-cquote_all_identifiers%3Don")).await, Keys::dry_run());
    store.write("CREATE TABLE heartbeat AS SELECT CAST(md5('') AS uuid) AS id, 'x' AS note", &[]).await.unwrap();
    store.write("ALTER TABLE heartbeat ADD PRIMARY KEY (id)", &[]).await.unwrap();
    store.write("INSERT INTO identity_key_check (name, sealed) VALUES ('a', $1)", &[old.seal(b"text").into()]).await.unwrap();
    assert_eq!(control::reseal::reseal(&store, &old.next().unwrap(), &[], &|_, _| {}).await.unwrap(), 1);
}

/// Every start began by making a table that was there, and was told to run `civilhub migrate`.
#[tokio::test(flavor = "multi_thread")]
async fn a_user_who_may_only_change_rows_works_with_the_tables_of_their_owner() {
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
    assert_eq!(store.migrate().await.unwrap_err().fault().code, MISCONFIGURED, "steps that are not done are not passed over");
}

/// Under a publication of all tables PostgreSQL refused to merge persons and to sum up the books.
#[tokio::test(flavor = "multi_thread")]
async fn every_table_may_be_published() {
    let store = migrated(&Postgres::for_store().await).await;
    let sql = "SELECT CAST(relname AS TEXT) FROM pg_class c WHERE relkind = 'r' AND relnamespace = to_regnamespace(current_schema()) \
               AND relreplident <> 'f' AND NOT EXISTS (SELECT 1 FROM pg_index WHERE indrelid = c.oid AND indisprimary)";
    let tables: Vec<String> = store.read(sql, &[]).await.unwrap().iter().map(|row| row.text(0)).collect();
    assert!(tables.is_empty(), "{tables:?} need a primary key or `REPLICA IDENTITY FULL`");
    store.write("CREATE PUBLICATION captured FOR ALL TABLES", &[]).await.unwrap();
    store.write("UPDATE person_identifier SET active = 0", &[]).await.unwrap();
}

/// Who was refused a connection waited for it in vain, and a hub with ten did not start.
#[tokio::test(flavor = "multi_thread")]
async fn a_store_keeps_within_the_connections_that_it_is_given() {
    let store = Store::open_with(&Postgres::database().await, 4).await.unwrap();
    let ask = "SELECT CAST(pg_backend_pid() AS BIGINT) FROM pg_sleep(0.02)";
    let stores = [store.high_priority(), store];
    let asked = stores.iter().cycle().take(24).map(|store| count(store, ask));
    let used: std::collections::BTreeSet<i64> = futures_util::future::join_all(asked).await.into_iter().collect();
    assert!(used.len() <= 4, "{used:?}");
}

/// The first callers after a start or a quiet time each waited for a new connection.
#[tokio::test(flavor = "multi_thread")]
async fn connections_are_open_before_somebody_waits_for_one() {
    let store = Store::open_with(&Postgres::database().await, 24).await.unwrap();
    store.open_reserve().await;
    store.open_reserve().await;
    let unused = "SELECT COUNT(*) FROM pg_stat_activity WHERE datname = current_database() AND query LIKE 'SET default_%'";
    assert_eq!(count(&store, unused).await, 4);
}

/// With messages in GBK every start but the first failed: at the notice that the table of steps is there already.
#[tokio::test(flavor = "multi_thread")]
async fn a_notice_that_is_not_utf8_fails_nothing() {
    let url = made_with("ENCODING 'SQL_ASCII' LOCALE_PROVIDER libc LOCALE 'C' TEMPLATE template0").await;
    let notice = "DO $$ BEGIN RAISE NOTICE '%', convert_from(decode('d2e2', 'hex'), 'SQL_ASCII'); END $$";
    Store::open(&url).await.unwrap().write(notice, &[]).await.unwrap();
}

/// The doctor said that the tables were up to date.
#[tokio::test]
async fn lost_keys_and_an_invalid_index_are_told_with_their_cure() {
    let url = made_with("").await;
    let store = migrated(&url).await;
    let lacking = async || db::indexes::find_missing(&url, Duration::from_secs(30)).await.unwrap();
    assert_eq!(lacking().await, []);
    let pool = sqlx::PgPool::connect(&url).await.unwrap();
    let harm = "ALTER TABLE mailbox DROP CONSTRAINT mailbox_pkey, DROP CONSTRAINT mailbox_delivery_id_key; DROP INDEX aid_visit_open; \
                UPDATE pg_index SET indisvalid = false WHERE indexrelid = to_regclass('settlement_idem')";
    sqlx::raw_sql(harm).execute(&pool).await.unwrap();
    let lost = lacking().await;
    let told: Vec<(&str, bool)> = lost.iter().map(|index| (index.name.as_str(), index.is_invalid)).collect();
    assert_eq!(
        told,
        [("mailbox_pkey", false), ("mailbox_delivery_id_key", false), ("settlement_idem", true), ("aid_visit_open", false)]
    );
    for index in lost {
        sqlx::raw_sql(AssertSqlSafe(index.cure)).execute(&pool).await.unwrap();
    }
    assert_eq!(lacking().await, []);
    store.close().await;
}
