//! Tests of the database layer, on both backends.

use std::time::{Duration, Instant};

use control::reseal;
use db::{Arg, Backend, Error, Store, Tx};
use serde_json::{Value, json};
use settings::keys::Keys;
use tempfile::TempDir;

use crate::support::{eventually, lock_order::waiting, postgres::Postgres, script, tables};

mod cancellation;
mod dead_tally;
mod expiry;
mod fact_locks;
mod idle;
mod packs;
mod reconciliation_history;
mod rows;
mod scans;
mod schema;
mod setup;
mod stale_statistics;

/// A private database.
pub(crate) struct Db {
    pub url: String,
    _dir: Option<TempDir>,
}

impl Db {
    pub async fn new(backend: Backend) -> Self {
        match backend {
            Backend::Sqlite => {
                let dir = tempfile::tempdir().unwrap();
                Self { url: tables::sqlite(&dir.path().join("hub.db")), _dir: Some(dir) }
            }
            Backend::Postgres => Self { url: Postgres::for_store().await, _dir: None },
        }
    }

    pub async fn open(&self) -> Store {
        let store = Store::open(&self.url).await.unwrap();
        store.migrate().await.unwrap();
        store
    }
}

/// Runs each check on both backends.
macro_rules! on_both {
    ($($name:ident)*) => {
        mod sqlite {
            $(#[tokio::test(flavor = "multi_thread")]
            async fn $name() {
                super::$name(super::Db::new(db::Backend::Sqlite).await).await;
            })*
        }
        mod postgres {
            $(#[tokio::test(flavor = "multi_thread")]
            async fn $name() {
                super::$name(super::Db::new(db::Backend::Postgres).await).await;
            })*
        }
    };
}
pub(crate) use on_both;

on_both! {
    batch_of_rows_is_one_parameter
    on_conflict_clauses_work_with_batches
    update_takes_its_values_from_a_batch
    dropped_transaction_is_rolled_back
    concurrent_writers_lose_no_updates
    errors_do_not_contain_values
    any_string_round_trips
    dead_letter_groups_of_equal_size_have_a_stable_order
    tally_equals_a_full_count_under_concurrent_writes
    every_kind_of_table_is_reencrypted
}

fn rows(rows: impl IntoIterator<Item = Value>) -> Arg {
    Value::Array(rows.into_iter().collect()).to_string().into()
}

async fn count(store: &Store, sql: &str) -> i64 {
    store.read(sql, &[]).await.unwrap()[0].int(0)
}

#[tokio::test(flavor = "multi_thread")]
async fn migrations_are_idempotent_and_safe_to_run_concurrently() {
    let dir = tempfile::tempdir().unwrap();
    race(Db { url: format!("sqlite://{}", dir.path().join("hub.db").display()), _dir: Some(dir) }).await;
    race(Db { url: Postgres::database().await, _dir: None }).await;
}

/// Runs concurrent migrations on an empty database.
async fn race(db: Db) {
    let mut racers = tokio::task::JoinSet::new();
    for _ in 0..4 {
        let url = db.url.clone();
        racers.spawn(async move {
            let store = Store::open(&url).await.unwrap();
            store.migrate().await
        });
    }
    while let Some(done) = racers.join_next().await {
        done.unwrap().unwrap();
    }
    let store = db.open().await;
    store.migrate().await.unwrap();
    assert_eq!(count(&store, "SELECT COUNT(*) FROM arrival").await, 0);
}

/// A truncated list must hold the same groups on PostgreSQL and SQLite.
async fn dead_letter_groups_of_equal_size_have_a_stable_order(db: Db) {
    let store = db.open().await;
    let sql = "INSERT INTO dead (id, state, stage, subscription, partition_key, event_id, occurrence, system, bookdate, dataset, \
               code, faults, body, at, note, place) SELECT value ->> 0, 'parked', 'deliver', value ->> 1, '', '', '', '', '', '', \
               'CH-5303', '[]', '', 0, '', 1 FROM {rows}";
    let receivers = "a b c d e f g h i z z".split(' ');
    let dead_letters = receivers.enumerate().map(|(id, receiver)| json!([id.to_string(), receiver]));
    store.write(sql, &[rows(dead_letters)]).await.unwrap();
    for (limit, expected) in [(200, "zabcdefghi"), (4, "zabc")] {
        let groups = dead_letters::groups(&store, "", limit).await.unwrap();
        assert_eq!(groups.iter().map(|group| group.subscription.as_str()).collect::<String>(), expected);
    }
}

async fn batch_of_rows_is_one_parameter(db: Db) {
    let store = db.open().await;
    let sql = "INSERT INTO attempt (message_id, stage, attempts) SELECT value ->> 0, $2, CAST(value ->> 1 AS BIGINT) FROM {rows}";
    let batch = rows((0..5000).map(|n| json!([format!("m{n}"), n])));
    assert_eq!(store.write(sql, &[batch, "route".into()]).await.unwrap(), 5000);
    assert_eq!(store.write(sql, &[rows([]), "route".into()]).await.unwrap(), 0);
    assert_eq!(count(&store, "SELECT CAST(SUM(attempts) AS BIGINT) FROM attempt").await, 4999 * 5000 / 2);
    let some = "SELECT message_id FROM attempt WHERE message_id IN (SELECT value ->> 0 FROM {rows}) ORDER BY message_id";
    let found = store.read(some, &[rows([json!(["m7"]), json!(["m42"]), json!(["none"])])]).await.unwrap();
    assert_eq!(found.iter().map(|row| row.text(0)).collect::<Vec<_>>(), ["m42", "m7"]);
}

async fn on_conflict_clauses_work_with_batches(db: Db) {
    let store = db.open().await;
    let sql = "INSERT INTO receipt (delivery_id, subscription, at, receipt) SELECT value ->> 0, 's', 1, value ->> 1 FROM {rows} WHERE true \
               ON CONFLICT DO NOTHING RETURNING delivery_id";
    let mut tx = store.begin().await.unwrap();
    // The same row twice in one statement, too.
    let first = tx.read(sql, &[rows([json!(["d1", "a"]), json!(["d1", "b"]), json!(["d2", "c"])])]).await.unwrap();
    assert_eq!(first.len(), 2);
    let second = tx.read(sql, &[rows([json!(["d2", "x"]), json!(["d3", "y"])])]).await.unwrap();
    assert_eq!(second.iter().map(|row| row.text(0)).collect::<Vec<_>>(), ["d3"], "only the new row is returned");
    tx.commit().await.unwrap();
    assert_eq!(store.read("SELECT receipt FROM receipt WHERE delivery_id = 'd2'", &[]).await.unwrap()[0].text(0), "c");
    let sql = "INSERT INTO ledger_head (chain, seq, hash, signature) VALUES ($1, $2, 'h', 's') \
               ON CONFLICT (chain) DO UPDATE SET seq = excluded.seq WHERE ledger_head.seq = $3";
    let write = async |seq: i64, old: i64| store.write(sql, &["c".into(), seq.into(), old.into()]).await.unwrap();
    assert_eq!(
        (write(5, 0).await, write(9, 4).await, write(9, 5).await),
        (1, 0, 1),
        "a conflict whose condition fails touches nothing"
    );
}

async fn update_takes_its_values_from_a_batch(db: Db) {
    let store = db.open().await;
    let make = "INSERT INTO arrival (occurrence, system, bookdate, state, open, parked) SELECT value ->> 0, 's', 'd', 'dispatched', 2, 2 FROM {rows}";
    store.write(make, &[rows([json!(["a"]), json!(["b"]), json!(["c"])])]).await.unwrap();
    let sql = "UPDATE arrival SET parked = parked - CAST(value ->> 1 AS BIGINT) FROM {rows} WHERE occurrence = value ->> 0";
    assert_eq!(store.write(sql, &[rows([json!(["a", 1]), json!(["b", 2]), json!(["none", 5])])]).await.unwrap(), 2);
    let parked = store.read("SELECT parked FROM arrival ORDER BY occurrence", &[]).await.unwrap();
    assert_eq!(parked.iter().map(|row| row.int(0)).collect::<Vec<_>>(), [1, 0, 2]);
}

async fn dropped_transaction_is_rolled_back(db: Db) {
    let store = db.open().await;
    let sql = "INSERT INTO push_counted (occurrence, at) VALUES ($1, 1)";
    let mut tx = store.begin().await.unwrap();
    tx.execute(sql, &["gone".into()]).await.unwrap();
    drop(tx);
    let mut tx = store.begin().await.unwrap();
    tx.execute(sql, &["kept".into()]).await.unwrap();
    assert!(tx.execute("INSERT INTO no_such_table VALUES (1)", &[]).await.is_err());
    drop(tx);
    store.write(sql, &["kept".into()]).await.unwrap();
    let rows = store.read("SELECT occurrence FROM push_counted", &[]).await.unwrap();
    assert_eq!(rows.iter().map(|row| row.text(0)).collect::<Vec<_>>(), ["kept"]);
}

async fn add(tx: &mut Tx, occurrence: &str, state: &str, (open, parked): (i64, i64)) {
    let sql = "INSERT INTO arrival (occurrence, system, bookdate, state, open, parked) VALUES ($1, 's', 'd', $2, $3, $4) \
               ON CONFLICT (occurrence) DO UPDATE SET open = arrival.open + excluded.open, parked = arrival.parked + excluded.parked";
    tx.execute(sql, &[occurrence.into(), state.into(), open.into(), parked.into()]).await.unwrap();
}

async fn concurrent_writers_lose_no_updates(db: Db) {
    let store = db.open().await;
    let mut writers = tokio::task::JoinSet::new();
    for writer in 0..8 {
        let store = store.clone();
        writers.spawn(async move {
            for n in 0..25 {
                let mut tx = store.begin().await.unwrap();
                add(&mut tx, "o", "dispatched", (1, if writer % 2 == 0 { 1 } else { -1 })).await;
                // Roll some transactions back.
                if n % 5 == 4 { drop(tx) } else { tx.commit().await.unwrap() }
            }
        });
    }
    while let Some(done) = writers.join_next().await {
        done.unwrap();
    }
    let row = &store.read("SELECT open, parked FROM arrival", &[]).await.unwrap()[0];
    assert_eq!((row.int(0), row.int(1)), (8 * 20, 0));
}

async fn errors_do_not_contain_values(db: Db) {
    const SECRET: &str = "220171197001010053";
    let store = db.open().await;
    let insert = "INSERT INTO push_counted (occurrence, at) VALUES ($1, 1)";
    store.write(insert, &[SECRET.into()]).await.unwrap();
    let batch = "INSERT INTO push_counted (occurrence, at) SELECT value ->> 0, CAST(value ->> 1 AS BIGINT) FROM {rows}";
    let null = "INSERT INTO receipt (delivery_id, subscription, at, receipt) VALUES ($1, NULL, 1, '')";
    for (sql, args) in [
        (insert, vec![SECRET.into()]),
        (batch, vec![rows([json!([SECRET, 1])])]),
        (batch, vec![format!("[[\"{SECRET}\"").into()]),
        (null, vec![SECRET.into()]),
        ("SELECT CAST($1 AS BIGINT) FROM no_such_table", vec![SECRET.into()]),
        ("UPDATE push_counted SET no_such_column = $1", vec![SECRET.into()]),
        ("INSERT INTO push_counted (no_such_column) VALUES ($1)", vec![SECRET.into()]),
    ] {
        let error = store.write(sql, &args).await.unwrap_err();
        std::assert_matches!(error, Error::Failed(_) | Error::Conflict(_), "{sql}: {error}");
        assert!(!format!("{error:?} {}", error.fault()).contains(SECRET), "{error:?}");
        assert_eq!(error.is_infrastructure_error(), sql.contains("no_such"), "{sql}: {error}");
    }
}

async fn any_string_round_trips(db: Db) {
    let store = db.open().await;
    let texts =
        ["it's \"quoted\" \\ back", "张伟·李娜", "👨‍👩‍👧 𠮷", "", " \t\r\n ", "$1 {rows} %_ ;--", "\\u0000", "\u{1}\u{7f}\u{feff}"];
    for text in texts {
        let direct = store.read("SELECT $1", &[text.into()]).await.unwrap();
        assert_eq!(direct[0].text(0), text);
        let unfolded = store.read("SELECT value ->> 0 FROM {rows}", &[rows([json!([text])])]).await.unwrap();
        assert_eq!(unfolded[0].text(0), text, "inside rows");
    }
    // U+0000 does not fail the batch. Both backends replace it with the same character.
    let batch = rows([json!(["a\0b"]), json!(["neighbour"]), json!(["\\\0"])]);
    let read = store.read("SELECT value ->> 0 FROM {rows}", &[batch]).await.unwrap();
    assert_eq!(read.iter().map(|row| row.text(0)).collect::<Vec<_>>(), ["a\u{fffd}b", "neighbour", "\\\u{fffd}"]);
    assert_eq!(store.read("SELECT $1", &["a\0b".into()]).await.unwrap()[0].text(0), "a\u{fffd}b");
    assert_eq!(store.read("SELECT $1", &[Arg::Null]).await.unwrap()[0].optional_text(0), None);
}

#[tokio::test(flavor = "multi_thread")]
async fn missing_or_silent_database_is_unreachable_within_the_timeout() {
    let started = Instant::now();
    let silent = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let silent = format!("postgres://hub@{}/hub", silent.local_addr().unwrap());
    let mut tries = tokio::task::JoinSet::new();
    for url in
        ["postgres://hub@127.0.0.1:1/hub", "sqlite:///no/such/folder/hub.db", "mysql://hub@127.0.0.1/hub", "hub.db", &silent]
    {
        let url = url.to_owned();
        tries.spawn(async move { (Store::open(&url).await.map(|_| ()), url) });
    }
    while let Some(tried) = tries.join_next().await {
        let (result, url) = tried.unwrap();
        assert_eq!(result.unwrap_err().fault().code.to_string(), "CH-8001", "{url}");
    }
    assert!(started.elapsed() < Duration::from_secs(45), "{:?}", started.elapsed());
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unknown_database_is_unreachable() {
    let url = Postgres::database().await;
    let (server, _) = url.rsplit_once('/').unwrap();
    let error = Store::open(&format!("{server}/no_such_database")).await.map(|_| ()).unwrap_err();
    std::assert_matches!(error, Error::Unreachable(_), "{error}");
}

/// Router, delivery lanes and dead-letter handling update the same records concurrently. The tally must equal a full count.
async fn tally_equals_a_full_count_under_concurrent_writes(db: Db) {
    let store = db.open().await;
    let mut workers = tokio::task::JoinSet::new();
    for worker in 0..6_i64 {
        let store = store.clone();
        workers.spawn(async move {
            for round in 0..30_i64 {
                let mut tx = store.begin().await.unwrap();
                // Lock the rows in key order, as the product does.
                let row = |key: i64| {
                    let (state, open) = [("dispatched", worker % 2), ("early", -(worker % 2)), ("rejected", 0)][usize::try_from((key + round) % 3).unwrap()];
                    json!([format!("o{key:03}"), state, open, if key % 4 == 0 { round % 3 } else { 0 }])
                };
                let first = worker * 9 + round * 7 % 40;
                let rows: Vec<Value> = (first..first + 20).map(row).collect();
                let sql = "INSERT INTO arrival (occurrence, system, bookdate, state, open, parked) \
                           SELECT value ->> 0, 'tekun', '2017-07-03', value ->> 1, CAST(value ->> 2 AS BIGINT), CAST(value ->> 3 AS BIGINT) \
                           FROM {rows} WHERE true ON CONFLICT (occurrence) DO UPDATE SET state = excluded.state, \
                           open = arrival.open + excluded.open, parked = arrival.parked + excluded.parked";
                tx.execute(sql, &[Value::from(rows).to_string().into()]).await.unwrap();
                if round % 5 == worker % 5 {
                    tx.execute("DELETE FROM arrival WHERE occurrence = $1", &[format!("o{:03}", first + 19).into()]).await.unwrap();
                }
                // Rolled-back changes must not be counted.
                if round % 4 != 0 {
                    tx.commit().await.unwrap();
                }
            }
        });
    }
    while let Some(done) = workers.join_next().await {
        done.unwrap();
    }
    let read = async |sql: &str| -> Vec<(String, i64)> {
        store.read(sql, &[]).await.unwrap().iter().map(|row| (row.text(0), row.int(1))).collect()
    };
    let counted = read(
        "SELECT CASE WHEN state NOT IN ('dispatched', 'early') THEN state WHEN parked > 0 THEN 'parked' \
         WHEN state = 'early' OR open > 0 THEN 'open' ELSE 'delivered' END AS found, COUNT(*) FROM arrival GROUP BY found ORDER BY found",
    )
    .await;
    let tally = "SELECT what, CAST(SUM(records) AS BIGINT) FROM tally GROUP BY what HAVING SUM(records) <> 0 ORDER BY what";
    assert!(counted.len() > 2, "{counted:?}");
    assert_eq!(read(tally).await, counted);
    ledger::books::merge_tallies(&store).await.unwrap();
    assert_eq!(read(tally).await, counted);
}

/// Covers tables with text keys, integer keys and no key, with more rows than one batch holds.
async fn every_kind_of_table_is_reencrypted(db: Db) {
    let store = db.open().await;
    let old = Keys::dry_run();
    let new = old.next().unwrap();
    let encrypted = |name: &str, count: i64| rows((0..count).map(|at| json!([at, old.seal(format!("{name} {at}").as_bytes())])));
    for (sql, name) in [
        ("INSERT INTO latest (pack, records, body) SELECT CAST(value ->> 0 AS BIGINT), 1, value ->> 1 FROM {rows}", "latest"),
        (
            "INSERT INTO review_item (id, reason, state, person_key, other_key, system, event_id, evidence, decision, opened_at, closed_at) \
          SELECT value ->> 0, '', '', '', '', '', '', value ->> 1, '', 0, 0 FROM {rows}",
            "review_item",
        ),
        (
            "INSERT INTO person_identifier (number_hash, person_key, number, class, active, event_id, since) \
          SELECT value ->> 0, '', value ->> 1, '', 1, '', 0 FROM {rows}",
            "person_identifier",
        ),
    ] {
        store.write(sql, &[encrypted(name, 5_000)]).await.unwrap();
    }
    let order = std::sync::Mutex::new(Vec::new());
    let progress = |table: &str, _: u64| order.lock().unwrap().push(table.to_owned());
    assert_eq!(reseal::reseal(&store, &new, &[], &progress).await.unwrap(), 15_000);
    let order = order.into_inner().unwrap();
    let index_of = |name: &str| order.iter().position(|table| table == name).unwrap();
    assert!(
        index_of("verification_query") < index_of("verification_earlier"),
        "a result that is corrected meanwhile is copied to verification_earlier"
    );
    let new = Keys { previous: None, ..new };
    for (table, column, key) in
        [("latest", "body", "pack"), ("review_item", "evidence", "id"), ("person_identifier", "number", "number_hash")]
    {
        for row in store.read(&format!("SELECT CAST({key} AS TEXT), {column} FROM {table}"), &[]).await.unwrap() {
            assert_eq!(new.open(&row.text(1)), Some(format!("{table} {}", row.text(0)).into_bytes()));
        }
    }
}

/// A concurrent merge moves the row on disk. It must still be re-encrypted before the old key is discarded.
#[tokio::test(flavor = "multi_thread")]
async fn concurrently_updated_row_is_reencrypted() {
    let store = Db::new(Backend::Postgres).await.open().await;
    let old = Keys::dry_run();
    let new = old.next().unwrap();
    let sql = "INSERT INTO person_identifier (number_hash, person_key, number, class, active, event_id, since) \
               VALUES ('', 'one', $1, '', 1, '', 0)";
    store.write(sql, &[old.seal(b"the number of a person").into()]).await.unwrap();
    let mut merge = store.begin().await.unwrap();
    merge.execute("UPDATE person_identifier SET person_key = 'other'", &[]).await.unwrap();
    let commit = async {
        waiting(&store, 1).await;
        merge.commit().await.unwrap();
    };
    let progress = |_: &str, _: u64| {};
    let (reencrypted, ()) = tokio::join!(Box::pin(reseal::reseal(&store, &new, &[], &progress)), Box::pin(commit));
    assert_eq!(reencrypted.unwrap(), 1);
}

/// PgBouncer in front of the suite's PostgreSQL server. It is stopped on drop.
pub(crate) struct Pooler {
    _dir: TempDir,
    _child: tokio::process::Child,
}

impl Pooler {
    async fn start(server: &str, mode: &str) -> (Self, String) {
        let extra_settings =
            format!("pool_mode = {mode}\ndefault_pool_size = 30\nignore_startup_parameters = extra_float_digits");
        Self::with(server, &extra_settings).await
    }

    /// Starts PgBouncer with these extra settings.
    pub async fn with(server: &str, extra_settings: &str) -> (Self, String) {
        script("common/install.sh", &["pgbouncer"]).await;
        let dir = tempfile::tempdir().unwrap();
        let reserved = crate::support::reserved_port();
        let port = reserved.local_addr().unwrap().port();
        let (host, name) = server.trim_start_matches("postgres://postgres@127.0.0.1:").split_once('/').unwrap();
        let users = dir.path().join("users");
        let settings = format!(
            "[databases]\n{name} = host=127.0.0.1 port={host}\n[pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = {port}\n\
             auth_type = trust\nauth_file = {}\nunix_socket_dir =\n{extra_settings}\n",
            users.display()
        );
        std::fs::write(&users, "\"postgres\" \"\"\n").unwrap();
        std::fs::write(dir.path().join("settings"), settings).unwrap();
        // It refuses to run as root.
        std::fs::set_permissions(dir.path(), std::os::unix::fs::PermissionsExt::from_mode(0o755)).unwrap();
        let mut command = tokio::process::Command::new("/usr/sbin/pgbouncer");
        if std::os::unix::fs::MetadataExt::uid(&std::fs::metadata("/proc/self").unwrap()) == 0 {
            command.args(["--user", "nobody"]);
        }
        command.arg(dir.path().join("settings")).stderr(std::process::Stdio::null()).kill_on_drop(true);
        let pooler = Self { _child: command.spawn().unwrap(), _dir: dir };
        let open = async || tokio::net::TcpStream::connect(("127.0.0.1", port)).await.is_ok();
        eventually(Duration::from_secs(20), "the pooler listens", open).await;
        (pooler, format!("postgres://postgres@127.0.0.1:{port}/{name}"))
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn session_pooling_works_and_transaction_pooling_is_explained() {
    let server = Postgres::database().await;
    let (_pooler, url) = Pooler::start(&server, "transaction").await;
    let error = async {
        let store = Store::open(&url).await?;
        store.migrate().await?;
        // Clients share server connections, so prepared statements eventually collide.
        for _ in 0..50 {
            let reads = (0..8).map(|_| store.read("SELECT COUNT(*) FROM position", &[]));
            futures_util::future::try_join_all(reads).await?;
        }
        Ok::<_, Error>(())
    };
    let fault = error.await.unwrap_err().fault();
    assert!(fault.to_string().contains("pool_mode = session"), "{fault}");

    let (_pooler, url) = Pooler::start(&Postgres::database().await, "session").await;
    let store = Store::open(&url).await.unwrap();
    store.migrate().await.unwrap();
    store.write("INSERT INTO attempt VALUES ('a', 'route', 1)", &[]).await.unwrap();
    assert_eq!(store.read("SELECT attempts FROM attempt", &[]).await.unwrap()[0].int(0), 1);
}

/// Autovacuum runs only once a minute. Until then, queries on a newly filled hub would be planned for empty tables.
#[tokio::test(flavor = "multi_thread")]
async fn fast_growing_tables_are_analyzed_promptly() {
    let store = Db::new(Backend::Postgres).await.open().await;
    let batch = rows((0..5_000).map(|number| json!([format!("o{number}")])));
    let sql = "INSERT INTO push_counted (occurrence, at) SELECT value ->> 0, 1 FROM {rows}";
    store.write(sql, &[batch]).await.unwrap();
    let estimate = "SELECT CAST(reltuples AS BIGINT) FROM pg_class WHERE relname = 'push_counted'";
    // PostgreSQL updates its write statistics with a delay.
    eventually(Duration::from_secs(20), "the table is counted", async || {
        runtime::monitor::statistics::analyze_outgrown(&store).await.unwrap();
        count(&store, estimate).await == 5_000
    })
    .await;
    eventually(Duration::from_secs(20), "once", async || {
        runtime::monitor::statistics::analyze_outgrown(&store).await.unwrap() == 0
    })
    .await;
}
