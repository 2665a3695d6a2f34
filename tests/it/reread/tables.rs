//! Rereading tables: rows that changed, were missed by polling, or were removed.

use adapter::reread::{audit, dry_run::look, job::RereadRequest, options_of};
use sources::Position;
use sqlx::{AnyPool, AssertSqlSafe, any::AnyPoolOptions};

use super::{END, FAULTY, FIXED, Fixture, ROWS, SourceRow};
use crate::store::{Db, on_both};

on_both! {
    rereads_a_table
    audit_finds_rows_that_polling_missed
    rows_removed_from_a_table_are_deleted
    row_that_returns_to_a_table_is_restored
}

async fn table(rows: &[SourceRow], url: &str) -> AnyPool {
    sqlx::any::install_default_drivers();
    let pool = AnyPoolOptions::new().max_connections(1).connect(url).await.unwrap();
    run(&pool, "CREATE TABLE pay (\"NO\" TEXT, \"T\" TEXT, \"JE\" TEXT, \"KIND\" TEXT)").await;
    for SourceRow(no, time, amount, kind) in rows {
        run(&pool, &format!("INSERT INTO pay VALUES ('{no}', '{time}', '{amount}', '{kind}')")).await;
    }
    pool
}

/// A SQLite table with these rows, and an adapter that polls it.
async fn over_a_table(rows: &[SourceRow]) -> (tempfile::TempDir, AnyPool, Fixture) {
    let dir = tempfile::tempdir().unwrap();
    let url = format!("sqlite://{}", dir.path().join("legacy.db").display());
    let pool = table(rows, &format!("{url}?mode=rwc")).await;
    let lines = format!("kind = 'sql'\nurl = '{url}'\n[[object]]\nname = 'PAY'\ntable = 'pay'\nwatermark = 'T'");
    let fixture = Fixture::new(Db::new(db::Backend::Sqlite).await, &lines).await;
    (dir, pool, fixture)
}

async fn run(pool: &AnyPool, sql: &str) {
    sqlx::raw_sql(AssertSqlSafe(sql.to_owned())).execute(pool).await.unwrap_or_else(|error| panic!("{sql}: {error}"));
}

async fn rereads_a_table(db: Db) {
    let dir = tempfile::tempdir().unwrap();
    let url = format!("sqlite://{}", dir.path().join("legacy.db").display());
    let pool = table(&ROWS, &format!("{url}?mode=rwc")).await;
    read_again(db, &pool, &format!("url = '{url}'")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rereads_a_table_over_odbc() {
    let url = crate::support::postgres::Postgres::database().await;
    let pool = table(&ROWS, &url).await;
    let lines = crate::sources::databases::odbc("PostgreSQL Unicode", "postgres", &url);
    read_again(Db::new(db::Backend::Sqlite).await, &pool, &lines).await;
}

async fn read_again(db: Db, pool: &AnyPool, lines: &str) {
    let source = format!("kind = 'sql'\n{lines}\n[[object]]\nname = 'PAY'\ntable = 'pay'\nwatermark = 'T'\noverlap = 0");
    let fixture = Fixture::new(db, &source).await;
    fixture.run().await;
    fixture.fix_and_reread(true).await;
    // Reread from a start time.
    run(pool, "UPDATE pay SET \"KIND\" = 'amount'").await;
    fixture.program(FAULTY);
    let request = |since: &str| RereadRequest { since: Some(since.to_owned()), deliver: true, ..RereadRequest::default() };
    let reports = look(
        &fixture.spec(),
        &request("2017-07-03 09:00:05"),
        &fixture.pipeline.store,
        &fixture.pipeline.keys,
        &fixture.context(),
    )
    .await
    .unwrap();
    assert_eq!(reports[0].rows, 2);
    fixture.program(FIXED);
    fixture.request_reread(request("2017-07-03 09:00:05")).await.unwrap();
    fixture.run().await;
    assert_eq!(fixture.delivered(), "P000005 P000006");
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_start_value_does_not_block_later_rereads() {
    let (_dir, _pool, mut fixture) = over_a_table(&ROWS[..1]).await;
    let since = |since: &str| RereadRequest { since: Some(since.to_owned()), ..RereadRequest::default() };
    fixture.request_reread(since("yesterday")).await.unwrap();
    fixture.request_reread(RereadRequest::default()).await.unwrap();
    fixture.run().await;
    let jobs = adapter::reread::job::list(&fixture.pipeline.store, None, 9).await.unwrap();
    let mut states: Vec<(&str, &str)> = jobs.iter().map(|order| (order.since.as_str(), order.state.as_str())).collect();
    states.sort_unstable();
    assert_eq!(states, [("", "done"), ("yesterday", "stopped")]);
    // A date is rejected immediately if the watermark is a counter.
    fixture.source.push_str("\nwatermark_format = 'integer'");
    fixture.program(FIXED);
    let refused = adapter::reread::job::request_reread(
        &fixture.pipeline.store,
        &fixture.pipeline.keys,
        &fixture.spec(),
        &since("2017-07-01"),
        "li",
    )
    .await;
    assert_eq!(refused.unwrap_err().code, adapter::reread::job::INVALID_REQUEST);
    assert!(fixture.request_reread(since("4711")).await.is_some());
}

/// A nearly finished reread must not replace the one that the change needs. A partial reread must not deliver the whole table.
#[tokio::test(flavor = "multi_thread")]
async fn changed_watermark_delivers_its_rows_despite_running_rereads() {
    let (_dir, pool, mut fixture) = over_a_table(&ROWS[..1]).await;
    run(&pool, "ALTER TABLE pay ADD COLUMN \"U\" TEXT DEFAULT '2017-01-01 09:00:00'").await;
    fixture.run().await;
    assert_eq!(fixture.delivered(), "P000001");
    run(&pool, "INSERT INTO pay VALUES ('P000002', '2017-06-01 09:00:00', '2.00', '', '2017-01-01 09:00:01')").await;
    fixture.request_reread(RereadRequest::default()).await.unwrap();
    fixture
        .request_reread(RereadRequest { since: Some("2017-07-03".to_owned()), deliver: true, ..RereadRequest::default() })
        .await
        .unwrap();
    let sql =
        r#"UPDATE reread SET position = CASE since WHEN '' THEN '{"part":2}' ELSE '{"part":1,"position":{"by":"pay.t"}}' END"#;
    fixture.pipeline.store.write(sql, &[]).await.unwrap();
    fixture.source = fixture.source.replace("watermark = 'T'", "watermark = 'U'");
    fixture.program(FAULTY);
    fixture.run().await;
    assert_eq!((fixture.delivered().as_str(), fixture.pipeline.books().await.as_str()), ("P000002", "2 received, 2 delivered"));
    let jobs = adapter::reread::job::list(&fixture.pipeline.store, None, 9).await.unwrap();
    let mut states: Vec<(&str, &str)> = jobs.iter().map(|order| (order.since.as_str(), order.state.as_str())).collect();
    states.sort_unstable();
    assert_eq!(states, [("", "done"), ("2017-07-03", "stopped")]);
}

/// Reconciliation cannot see a row that is committed late with an old time, but the audit can.
async fn audit_finds_rows_that_polling_missed(db: Db) {
    let dir = tempfile::tempdir().unwrap();
    let url = format!("sqlite://{}", dir.path().join("legacy.db").display());
    let pool = table(&ROWS[3..], &format!("{url}?mode=rwc")).await;
    let source =
        format!("kind = \"sql\"\nurl = \"{url}\"\n[[object]]\nname = \"PAY\"\ntable = \"pay\"\nwatermark = \"T\"\noverlap = 0");
    let fixture = Fixture::new(db, &source).await;
    fixture.run().await;
    assert_eq!(fixture.delivered(), "P000004");
    assert_eq!(fixture.dry_run().await.missing, 0, "what was refused has arrived");
    run(&pool, "INSERT INTO pay VALUES ('P000001', '2017-07-01 09:00:00', '1.00', '')").await;
    fixture.run().await;
    assert_eq!((fixture.delivered().as_str(), fixture.dry_run().await.missing), ("", 1));
    fixture.request_reread(RereadRequest::default()).await.unwrap();
    fixture.run().await;
    assert_eq!(fixture.delivered(), "P000001");
    let (store, keys) = (&fixture.pipeline.store, &fixture.pipeline.keys);
    // A new audit clears an earlier failure and the result of a renamed object.
    let earlier = "INSERT INTO audit VALUES ($1, '', 1, 0, 0, 'away'), ($1, 'OLD', 1, 9, 1, '')";
    store.write(earlier, &[fixture.spec().slug.as_str().into()]).await.unwrap();
    audit::audit(&fixture.spec(), None, store, keys, &fixture.context()).await.unwrap();
    let found = audit::latest_results(store).await.unwrap();
    assert_eq!((found[0].object.as_str(), found[0].seen, found[0].missing), ("PAY", 4, 0));
    // The audit also finds missed changes to known objects. The next poll finds the first of these by itself.
    let change = async |no: &str, time: &str| {
        run(&pool, &format!("UPDATE pay SET \"JE\" = '9.00', \"T\" = '{time}' WHERE \"NO\" = '{no}'")).await;
        fixture.dry_run().await.missing
    };
    assert_eq!(change("P000001", "2017-07-04 09:00:00").await, 0);
    assert_eq!(change("P000001", "2017-07-01 09:00:01").await, 1, "committed late");
    assert_eq!(change("P000001", "2017-06-30 09:00:00").await, 1, "the clock was set back");
    run(&pool, "INSERT INTO pay VALUES ('P000001', '2017-07-01 09:00:00', '1.00', '')").await;
    assert_eq!(fixture.dry_run().await.missing, 0, "an older version beside the last one");
}

#[tokio::test(flavor = "multi_thread")]
async fn audit_has_missed_rows_delivered_without_a_full_load() {
    let (_dir, pool, mut fixture) = over_a_table(&ROWS[..1]).await;
    fixture.source.push_str("\nload = 'delta'");
    fixture.program(FIXED);
    fixture.run().await;
    run(&pool, "INSERT INTO pay VALUES ('P000002', '2017-06-01 09:00:00', '1.00', '')").await;
    fixture.run().await;
    assert_eq!(fixture.delivered(), "P000001");
    audit::request_repairs(&fixture.pipeline.store, &fixture.pipeline.keys, &fixture.spec(), &[fixture.dry_run().await]).await;
    fixture.run().await;
    assert_eq!(fixture.delivered(), "P000002");
}

/// One table's key list must not delete the records of the other, which is read later.
#[tokio::test(flavor = "multi_thread")]
async fn tables_that_share_their_keys_form_one_full_load() {
    let (_dir, pool, mut fixture) = over_a_table(&ROWS[..4]).await;
    run(&pool, "CREATE TABLE former AS SELECT * FROM pay WHERE \"NO\" = 'P000001'").await;
    run(&pool, "DELETE FROM pay WHERE \"NO\" = 'P000001'").await;
    fixture.source.push_str("\nload = 'full'\nkey = ['NO']\ndatasets = ['allowance']\n[[object]]\nname = 'FORMER'");
    fixture.source.push_str("\nprogram = 'pay.vrl'\ntable = 'former'\nwatermark = 'T'\nload = 'full'\nkeys = 'PAY'");
    fixture.program(FIXED);
    fixture.run().await;
    assert_eq!(fixture.delivered(), "P000001 P000002 P000003 P000004");
    run(&pool, "DELETE FROM pay WHERE \"NO\" = 'P000002'").await;
    let request = RereadRequest { object: Some("PAY".to_owned()), deletions: true, ..RereadRequest::default() };
    fixture.request_reread(request.clone()).await.unwrap();
    fixture.pipeline.store.write("UPDATE reread SET state = 'stopped' WHERE object = 'FORMER'", &[]).await.unwrap();
    fixture.run().await;
    assert_eq!(fixture.delivered(), "", "the reading has ended between the tables");
    fixture.request_reread(request.clone()).await.unwrap();
    fixture.run().await;
    assert_eq!(fixture.delivered(), "-P000002", "naming one table rereads all tables of its key set");
    run(&pool, "DELETE FROM pay").await;
    fixture.request_reread(request).await.unwrap();
    fixture.run().await;
    assert_eq!(fixture.delivered(), "");
    assert_eq!(sources::load::held_loads::count(&fixture.pipeline.store, "toy").await.unwrap(), 1, "one list, one decision");
}

/// This happens when a restore of the source undoes a deletion.
#[tokio::test(flavor = "multi_thread")]
async fn audit_reports_a_row_older_than_its_own_deletion() {
    for load in ["\nload = 'delta'", ""] {
        let (_dir, pool, mut fixture) = over_a_table(&ROWS[..1]).await;
        fixture.source.push_str(load);
        fixture.program(FIXED);
        fixture.program_with_deletions();
        for (day, kind, delivered, missing) in
            [(3, "", "P000001", 0), (5, "gone", "-P000001", 0), (3, "", "", 1), (6, "", "P000001", 0)]
        {
            run(&pool, &format!("UPDATE pay SET \"T\" = '2017-07-0{day} 09:00:00', \"KIND\" = '{kind}'")).await;
            fixture.run().await;
            assert_eq!((fixture.delivered().as_str(), fixture.dry_run().await.missing), (delivered, missing), "day {day}{load}");
        }
    }
}

/// Covers a record whose time differs from its row's, and a record whose newer row was cleaned up.
#[tokio::test(flavor = "multi_thread")]
async fn consistent_table_passes_its_audit() {
    let rows = [SourceRow("1", "2017-06-01 09:00:00", "1.00", ""), SourceRow("2", "2017-07-03 09:00:00", "2.00", "")];
    let (_dir, pool, fixture) = over_a_table(&rows).await;
    fixture.program(&format!(".NO = \"P000001\"\n{FIXED}"));
    fixture.run().await;
    assert_eq!(fixture.amounts(), "2.00");
    run(&pool, "DELETE FROM pay WHERE \"NO\" = '2'").await;
    assert_eq!(fixture.dry_run().await.missing, 0);
    // The script now stamps records with the day on which they are read.
    fixture.program(&format!(".NO = \"P000001\"\n.T = \"2017-08-01 09:00:00\"\n{FIXED}"));
    let report = fixture.dry_run().await;
    assert_eq!((report.changed, report.missing), (1, 0));
}

/// More rows share one watermark than a poll can remember, so a reread must cover the overlap.
#[tokio::test(flavor = "multi_thread")]
async fn row_committed_late_in_a_mass_update_is_delivered() {
    let dir = tempfile::tempdir().unwrap();
    let url = format!("sqlite://{}", dir.path().join("legacy.db").display());
    let pool = table(&[], &format!("{url}?mode=rwc")).await;
    let stamp = model::clock::now().unix_timestamp() - 60;
    let rows = format!(
        "WITH RECURSIVE n (n) AS (SELECT 2 UNION ALL SELECT n + 1 FROM n WHERE n < 10002) INSERT INTO pay SELECT printf('P%06d', n), {stamp}, '1.00', '' FROM n"
    );
    run(&pool, &rows).await;
    let object = "name = 'PAY'\ntable = 'pay'\nwatermark = 'T'\nwatermark_format = 'unix'\noverlap = '1s'";
    let fixture =
        Fixture::new(Db::new(db::Backend::Sqlite).await, &format!("kind = 'sql'\nurl = '{url}'\n[[object]]\n{object}")).await;
    // Only two rows produce records.
    let program = "record = { \"payment_no\": .NO, \"amount\": .JE, \"payee_name\": \"张伟\" }\n.T = \"2017-07-03 09:00:00\"\n";
    let program = format!("{program}if includes([\"P000001\", \"P000002\"], .NO) {{{END}}} else {{ . = [] }}");
    fixture.program("");
    std::fs::write(fixture.folder().join("pay.vrl"), program).unwrap();
    fixture.run().await;
    assert_eq!(fixture.delivered(), "P000002");
    run(&pool, &format!("INSERT INTO pay VALUES ('P000001', {stamp}, '1.00', '')")).await;
    // Wait out the overlap. The next poll requests the reread, and the one after it runs it.
    tokio::time::sleep(std::time::Duration::from_secs(1)).await;
    fixture.run().await;
    fixture.run().await;
    assert_eq!((fixture.delivered().as_str(), fixture.pipeline.books().await.as_str()), ("P000001", "2 received, 2 delivered"));
    assert_eq!(adapter::reread::job::list(&fixture.pipeline.store, None, 9).await.unwrap().len(), 1);
}

/// A row that changes and reverts under one watermark is not a duplicate.
#[tokio::test(flavor = "multi_thread")]
async fn row_that_reverts_within_one_tick_is_delivered() {
    let (_dir, pool, fixture) = over_a_table(&ROWS[..1]).await;
    // Each run simulates a new process, while this source lives through all polls.
    let spec = fixture.spec();
    let (_, mut polled) = sources::open(&spec.slug, &spec.source, &options_of(&spec), &fixture.context()).unwrap().remove(0);
    let (mut position, mut since) = (Position::default(), None::<String>);
    for amount in ["1.00", "2.00", "1.00"] {
        assert_eq!(since, None);
        run(&pool, &format!("UPDATE pay SET \"JE\" = '{amount}'")).await;
        fixture.run().await;
        let batch = polled.read(&position, 10).await.unwrap();
        (position, since) = (batch.next, batch.reread_from);
    }
    assert_eq!(fixture.dry_run().await.missing, 0, "the audit must not count changes that are still in flight");
    assert_eq!(
        polled.read(&position, 10).await.unwrap().reread_from,
        since,
        "the request is repeated until it is confirmed as stored"
    );
    polled.reread_requested();
    assert!(since.is_some() && polled.read(&position, 10).await.unwrap().reread_from.is_none());
    fixture.request_reread(RereadRequest { since, ..RereadRequest::default() }).await.unwrap();
    fixture.run().await;
    assert_eq!((fixture.amounts().as_str(), fixture.pipeline.books().await.as_str()), ("1.00", "3 received, 3 delivered"));
    run(&pool, "UPDATE pay SET \"JE\" = '2.00'").await;
    run(&pool, "INSERT INTO pay VALUES ('P000009', '2017-09-01 09:00:00', '1.00', '')").await;
    fixture.run().await;
    assert_eq!(fixture.dry_run().await.missing, 1, "a change hidden by a restart is reported once polling has passed it");
}

/// Rows missing from a table are deleted, unless there are too many. Rows added meanwhile stay.
async fn rows_removed_from_a_table_are_deleted(db: Db) {
    let dir = tempfile::tempdir().unwrap();
    let url = format!("sqlite://{}", dir.path().join("legacy.db").display());
    let pool = table(&ROWS, &format!("{url}?mode=rwc")).await;
    let source = format!(
        "kind = \"sql\"\nurl = \"{url}\"\n[[object]]\nname = \"PAY\"\ntable = \"pay\"\nwatermark = \"T\"\noverlap = 0\nload = \"full\""
    );
    let fixture = Fixture::new(db, &source).await;
    fixture.program(FIXED);
    fixture.run().await;
    assert_eq!(fixture.delivered(), "P000001 P000002 P000003 P000004 P000005 P000006");
    let list = async || {
        fixture.request_reread(RereadRequest { deletions: true, ..RereadRequest::default() }).await.unwrap();
        fixture.run().await;
        fixture.delivered()
    };
    assert_eq!(list().await, "");
    // A row without a watermark still counts as present.
    run(&pool, "UPDATE pay SET \"T\" = NULL WHERE \"NO\" = 'P000004'").await;
    // The newest row of all is among them.
    run(&pool, "DELETE FROM pay WHERE \"NO\" IN ('P000002', 'P000006')").await;
    assert_eq!(list().await, "-P000002 -P000006");
    assert_eq!(list().await, "");
    run(&pool, "DELETE FROM pay WHERE \"NO\" <> 'P000001'").await;
    assert_eq!(list().await, "", "three of four are held");
    let held = sources::load::held_loads::list(&fixture.pipeline.store, Some("held"), 9).await.unwrap();
    assert_eq!(held.len(), 1);
    // The release must keep rows that polls brought after the listing: a new one and one that returned.
    for no in ["P000003", "P000007"] {
        run(&pool, &format!("INSERT INTO pay VALUES ('{no}', '2017-07-04 09:00:00', '7.00', '')")).await;
    }
    fixture.run().await;
    assert_eq!(fixture.delivered(), "P000003 P000007");
    let by = ledger::actor::Actor::unrecorded("test");
    assert!(sources::load::held_loads::release(&fixture.pipeline.store, &held[0], "they have left", by).await.unwrap());
    fixture.run().await;
    assert_eq!(fixture.delivered(), "-P000004 -P000005");
    assert!(!fixture.pipeline.books().await.contains("gap"), "{}", fixture.pipeline.books().await);
}

/// With several rows per key, older rows in later batches must not count as changes.
#[tokio::test(flavor = "multi_thread")]
async fn first_key_listing_does_not_redeliver_old_rows() {
    let dir = tempfile::tempdir().unwrap();
    let url = format!("sqlite://{}", dir.path().join("legacy.db").display());
    let history = [("2017-07-03 09:00:01", "1.00"), ("2017-07-03 09:00:03", "2.00"), ("2017-07-03 09:00:04", "3.00")];
    let pool = table(&history.map(|(time, amount)| SourceRow("P000001", time, amount, "")), &format!("{url}?mode=rwc")).await;
    let between = "WITH RECURSIVE n (n) AS (SELECT 2 UNION ALL SELECT n + 1 FROM n WHERE n < 1100) \
                   INSERT INTO pay SELECT printf('P%06d', n), '2017-07-03 09:00:02', '1.00', '' FROM n";
    run(&pool, between).await;
    let object = "name = 'PAY'\ntable = 'pay'\nwatermark = 'T'\noverlap = 0\nload = 'full'";
    let fixture =
        Fixture::new(Db::new(db::Backend::Sqlite).await, &format!("kind = 'sql'\nurl = '{url}'\n[[object]]\n{object}")).await;
    let program = format!("{FIXED}if .NO == \"P000001\" {{{END}}} else {{ . = [] }}");
    std::fs::write(fixture.folder().join("pay.vrl"), program).unwrap();
    fixture.run().await;
    assert_ne!(fixture.delivered(), "");
    // Simulate `load` having just been added to the adapter.
    fixture.pipeline.store.write("DELETE FROM load_key", &[]).await.unwrap();
    fixture.request_reread(RereadRequest { deletions: true, ..RereadRequest::default() }).await.unwrap();
    fixture.run().await;
    assert_eq!(fixture.delivered(), "");
}

/// A row that is missing for one night is restored, even with its old time or a counter as its sequence.
async fn row_that_returns_to_a_table_is_restored(db: Db) {
    let dir = tempfile::tempdir().unwrap();
    let url = format!("sqlite://{}", dir.path().join("legacy.db").display());
    let pool = table(&ROWS, &format!("{url}?mode=rwc")).await;
    let source = format!(
        "kind = 'sql'\nurl = '{url}'\n[[object]]\nname = 'PAY'\ntable = 'pay'\nwatermark = 'T'\noverlap = 0\nload = 'full'"
    );
    let fixture = Fixture::new(db, &source).await;
    let counted = "if .NO == \"P000003\" { output.sequence = to_int!(to_float!(.JE)) }";
    let soon = model::clock::rfc3339_of(model::clock::millis() + 3_600_000);
    let others = format!(
        r#"
if .KIND == "gone" {{ output.op = "delete"; output.record = {{ "payment_no": .NO }} }}
if .KIND == "gone" && .NO == "P000006" {{ output.occurred_at = "2017-07-03T09:00:06.001+08:00" }}
if .NO == "P000007" {{ output.occurred_at = "{soon}" }}"#
    );
    let program = format!("{FIXED}{}{counted}{others}\n. = [output]", END.replace(". = [", "output = ").replace("}]", "}"));
    std::fs::write(fixture.folder().join("pay.vrl"), program).unwrap();
    fixture.run().await;
    let list = async || {
        fixture.request_reread(RereadRequest { deletions: true, ..RereadRequest::default() }).await.unwrap();
        fixture.run().await;
        fixture.delivered()
    };
    assert_eq!(list().await, "P000001 P000002 P000003 P000004 P000005 P000006");
    for (night, counter) in [(1, "5.00"), (2, "7.00")] {
        run(&pool, "DELETE FROM pay WHERE \"NO\" IN ('P000002', 'P000003')").await;
        assert_eq!(list().await, "-P000002 -P000003", "night {night}");
        run(&pool, "INSERT INTO pay VALUES ('P000002', '2017-07-03 09:00:02', '2.00', '')").await;
        run(&pool, &format!("INSERT INTO pay VALUES ('P000003', '2017-07-03 09:00:03', '{counter}', '')")).await;
        assert_eq!(fixture.dry_run().await.missing, 0, "the next list brings it back");
        assert_eq!(list().await, "P000002 P000003", "night {night}");
        assert_eq!(list().await, "", "night {night}");
    }
    // A later change is delivered although its time is older than the row's return.
    run(&pool, "UPDATE pay SET \"JE\" = '8.00' WHERE \"NO\" = 'P000002'").await;
    assert_eq!(list().await, "P000002");
    assert_eq!(list().await, "");
    assert!(!fixture.pipeline.books().await.contains("gap"), "{}", fixture.pipeline.books().await);
    // An unrouted deletion is not resent if the listing shows that its row is back.
    run(&pool, "DELETE FROM pay WHERE \"NO\" IN ('P000001', 'P000004')").await;
    fixture.request_reread(RereadRequest { deletions: true, ..RereadRequest::default() }).await.unwrap();
    fixture.lose().await;
    run(&pool, "INSERT INTO pay VALUES ('P000001', '2017-07-03 09:00:01', '1.00', '')").await;
    assert_eq!(list().await, "-P000004");
    // A record dated after the listing is deleted one millisecond after its own time.
    let ahead = "INSERT INTO pay VALUES ('P000007', '2017-07-04 09:00:00', '7.00', '')";
    for (sql, delivered) in [(ahead, "P000007"), ("DELETE FROM pay WHERE \"NO\" = 'P000007'", "-P000007"), (ahead, "P000007")] {
        run(&pool, sql).await;
        assert_eq!(list().await, delivered);
    }
    // The source's own key-only deletion must not be mistaken for a listing's, or the older row would come back.
    for (no, day) in [("P000005", 5), ("P000006", 6)] {
        run(&pool, &format!("INSERT INTO pay VALUES ('{no}', '2017-07-0{day} 09:00:00', '1.00', 'gone')")).await;
        fixture.run().await;
        assert_eq!(fixture.delivered(), format!("-{no}"));
    }
    assert_eq!(list().await, "");
}
