//! Tables that are read again: what has changed, was passed over or has vanished.

use adapter::again::{audit, look::look, options_of, order::Asked};
use sources::Position;
use sqlx::{AnyPool, AssertSqlSafe, any::AnyPoolOptions};

use super::{END, FAULTY, MENDED, Place, ROWS, Said};
use crate::store::{Db, on_both};

on_both! {
    a_table
    what_was_passed_over_is_found
    what_vanished_from_a_table
    what_comes_back_to_a_table
}

async fn table(rows: &[Said], url: &str) -> AnyPool {
    sqlx::any::install_default_drivers();
    let pool = AnyPoolOptions::new().max_connections(1).connect(url).await.unwrap();
    run(&pool, "CREATE TABLE pay (\"NO\" TEXT, \"T\" TEXT, \"JE\" TEXT, \"KIND\" TEXT)").await;
    for Said(no, time, amount, kind) in rows {
        run(&pool, &format!("INSERT INTO pay VALUES ('{no}', '{time}', '{amount}', '{kind}')")).await;
    }
    pool
}

/// A table of SQLite with these rows, and an adapter that polls it.
async fn over_a_table(rows: &[Said]) -> (tempfile::TempDir, AnyPool, Place) {
    let dir = tempfile::tempdir().unwrap();
    let url = format!("sqlite://{}", dir.path().join("legacy.db").display());
    let pool = table(rows, &format!("{url}?mode=rwc")).await;
    let lines = format!("kind = 'sql'\nurl = '{url}'\n[[object]]\nname = 'PAY'\ntable = 'pay'\nwatermark = 'T'");
    let place = Place::new(Db::new(db::Backend::Sqlite).await, &lines).await;
    (dir, pool, place)
}

async fn run(pool: &AnyPool, sql: &str) {
    sqlx::raw_sql(AssertSqlSafe(sql.to_owned())).execute(pool).await.unwrap_or_else(|error| panic!("{sql}: {error}"));
}

async fn a_table(db: Db) {
    let dir = tempfile::tempdir().unwrap();
    let url = format!("sqlite://{}", dir.path().join("legacy.db").display());
    let pool = table(&ROWS, &format!("{url}?mode=rwc")).await;
    read_again(db, &pool, &format!("url = '{url}'")).await;
}

/// The same through a driver.
#[cfg(feature = "odbc")]
#[tokio::test(flavor = "multi_thread")]
async fn a_table_behind_odbc() {
    let url = crate::support::postgres::Postgres::database().await;
    let pool = table(&ROWS, &url).await;
    let lines = crate::sources::databases::odbc("PostgreSQL Unicode", "postgres", &url);
    read_again(Db::new(db::Backend::Sqlite).await, &pool, &lines).await;
}

async fn read_again(db: Db, pool: &AnyPool, lines: &str) {
    let source = format!("kind = 'sql'\n{lines}\n[[object]]\nname = 'PAY'\ntable = 'pay'\nwatermark = 'T'\noverlap = 0");
    let place = Place::new(db, &source).await;
    place.run().await;
    place.mend(true).await;
    // From a moment on.
    run(pool, "UPDATE pay SET \"KIND\" = 'amount'").await;
    place.program(FAULTY);
    let asked = |since: &str| Asked { since: Some(since.to_owned()), deliver: true, ..Asked::default() };
    let sights =
        look(&place.spec(), &asked("2017-07-03 09:00:05"), &place.road.store, &place.road.keys, &place.context()).await.unwrap();
    assert_eq!(sights[0].rows, 2);
    place.program(MENDED);
    place.ask(asked("2017-07-03 09:00:05")).await.unwrap();
    place.run().await;
    assert_eq!(place.delivered(), "P000005 P000006");
}

/// It was accepted, stayed open for ever, and no later reading of the system had its turn.
#[tokio::test(flavor = "multi_thread")]
async fn a_beginning_that_a_table_has_not_holds_up_nothing() {
    let (_dir, _pool, mut place) = over_a_table(&ROWS[..1]).await;
    let since = |since: &str| Asked { since: Some(since.to_owned()), ..Asked::default() };
    place.ask(since("yesterday")).await.unwrap();
    place.ask(Asked::default()).await.unwrap();
    place.run().await;
    let orders = adapter::again::order::list(&place.road.store, None, 9).await.unwrap();
    let mut states: Vec<(&str, &str)> = orders.iter().map(|order| (order.since.as_str(), order.state.as_str())).collect();
    states.sort_unstable();
    assert_eq!(states, [("", "done"), ("yesterday", "stopped")]);
    // A day for a counter is refused at once.
    place.source.push_str("\nwatermark_format = 'integer'");
    place.program(MENDED);
    let refused =
        adapter::again::order::ask(&place.road.store, &place.road.keys, &place.spec(), &since("2017-07-01"), "li").await;
    assert_eq!(refused.unwrap_err().code, adapter::again::order::NOT_ASKED_RIGHT);
    assert!(place.ask(since("4711")).await.is_some());
}

/// A reading at its end was taken for the one that the change needs, and one from a moment on delivered the whole table.
#[tokio::test(flavor = "multi_thread")]
async fn another_watermark_brings_its_rows_whatever_reading_is_under_way() {
    let (_dir, pool, mut place) = over_a_table(&ROWS[..1]).await;
    run(&pool, "ALTER TABLE pay ADD COLUMN \"U\" TEXT DEFAULT '2017-01-01 09:00:00'").await;
    place.run().await;
    assert_eq!(place.delivered(), "P000001");
    run(&pool, "INSERT INTO pay VALUES ('P000002', '2017-06-01 09:00:00', '2.00', '', '2017-01-01 09:00:01')").await;
    place.ask(Asked::default()).await.unwrap();
    place.ask(Asked { since: Some("2017-07-03".to_owned()), deliver: true, ..Asked::default() }).await.unwrap();
    let sql =
        r#"UPDATE reread SET position = CASE since WHEN '' THEN '{"part":2}' ELSE '{"part":1,"position":{"by":"pay.t"}}' END"#;
    place.road.store.write(sql, &[]).await.unwrap();
    place.source = place.source.replace("watermark = 'T'", "watermark = 'U'");
    place.program(FAULTY);
    place.run().await;
    assert_eq!((place.delivered().as_str(), place.road.books().await.as_str()), ("P000002", "2 received, 2 delivered"));
    let orders = adapter::again::order::list(&place.road.store, None, 9).await.unwrap();
    let mut states: Vec<(&str, &str)> = orders.iter().map(|order| (order.since.as_str(), order.state.as_str())).collect();
    states.sort_unstable();
    assert_eq!(states, [("", "done"), ("2017-07-03", "stopped")]);
}

/// A row that is committed late, with an old time: the books cannot know of it.
async fn what_was_passed_over_is_found(db: Db) {
    let dir = tempfile::tempdir().unwrap();
    let url = format!("sqlite://{}", dir.path().join("legacy.db").display());
    let pool = table(&ROWS[3..], &format!("{url}?mode=rwc")).await;
    let source =
        format!("kind = \"sql\"\nurl = \"{url}\"\n[[object]]\nname = \"PAY\"\ntable = \"pay\"\nwatermark = \"T\"\noverlap = 0");
    let place = Place::new(db, &source).await;
    place.run().await;
    assert_eq!(place.delivered(), "P000004");
    assert_eq!(place.look().await.missing, 0, "what was refused has arrived");
    run(&pool, "INSERT INTO pay VALUES ('P000001', '2017-07-01 09:00:00', '1.00', '')").await;
    place.run().await;
    assert_eq!((place.delivered().as_str(), place.look().await.missing), ("", 1));
    place.ask(Asked::default()).await.unwrap();
    place.run().await;
    assert_eq!(place.delivered(), "P000001");
    let (store, keys) = (&place.road.store, &place.road.keys);
    // The failure of a night, and what was missing of an object that was renamed, stood for good.
    let earlier = "INSERT INTO audit VALUES ($1, '', 1, 0, 0, 'away'), ($1, 'OLD', 1, 9, 1, '')";
    store.write(earlier, &[place.spec().slug.as_str().into()]).await.unwrap();
    audit::audit(&place.spec(), None, store, keys, &place.context()).await.unwrap();
    let found = audit::found(store).await.unwrap();
    assert_eq!((found[0].object.as_str(), found[0].seen, found[0].missing), ("PAY", 4, 0));
    // Nor did the audit know of a change: the object had arrived. The next poll finds the first one by itself.
    let change = async |no: &str, time: &str| {
        run(&pool, &format!("UPDATE pay SET \"JE\" = '9.00', \"T\" = '{time}' WHERE \"NO\" = '{no}'")).await;
        place.look().await.missing
    };
    assert_eq!(change("P000001", "2017-07-04 09:00:00").await, 0);
    assert_eq!(change("P000001", "2017-07-01 09:00:01").await, 1, "committed late");
    assert_eq!(change("P000001", "2017-06-30 09:00:00").await, 1, "the clock was set back");
    run(&pool, "INSERT INTO pay VALUES ('P000001', '2017-07-01 09:00:00', '1.00', '')").await;
    assert_eq!(place.look().await.missing, 0, "an older version beside the last one");
}

/// The list of the first table deleted the records of the second, which was still to be read.
#[tokio::test(flavor = "multi_thread")]
async fn tables_that_share_their_keys_are_one_list() {
    let (_dir, pool, mut place) = over_a_table(&ROWS[..4]).await;
    run(&pool, "CREATE TABLE former AS SELECT * FROM pay WHERE \"NO\" = 'P000001'").await;
    run(&pool, "DELETE FROM pay WHERE \"NO\" = 'P000001'").await;
    place.source.push_str("\nload = 'full'\nkey = ['NO']\ndatasets = ['allowance']\n[[object]]\nname = 'FORMER'");
    place.source.push_str("\nprogram = 'pay.vrl'\ntable = 'former'\nwatermark = 'T'\nload = 'full'\nkeys = 'PAY'");
    place.program(MENDED);
    place.run().await;
    assert_eq!(place.delivered(), "P000001 P000002 P000003 P000004");
    run(&pool, "DELETE FROM pay WHERE \"NO\" = 'P000002'").await;
    let asked = Asked { object: Some("PAY".to_owned()), deletions: true, ..Asked::default() };
    place.ask(asked.clone()).await.unwrap();
    place.road.store.write("UPDATE reread SET state = 'stopped' WHERE object = 'FORMER'", &[]).await.unwrap();
    place.run().await;
    assert_eq!(place.delivered(), "", "the reading has ended between the tables");
    place.ask(asked.clone()).await.unwrap();
    place.run().await;
    assert_eq!(place.delivered(), "-P000002", "who names one table means its list");
    run(&pool, "DELETE FROM pay").await;
    place.ask(asked).await.unwrap();
    place.run().await;
    assert_eq!(place.delivered(), "");
    assert_eq!(sources::load::held::count(&place.road.store, "toy").await.unwrap(), 1, "one list, one decision");
}

/// A deletion that a restore had taken back stayed, and the audit called the table complete.
#[tokio::test(flavor = "multi_thread")]
async fn a_row_that_is_older_than_its_own_deletion_is_told() {
    for load in ["\nload = 'delta'", ""] {
        let (_dir, pool, mut place) = over_a_table(&ROWS[..1]).await;
        place.source.push_str(load);
        place.program(MENDED);
        place.program_with_deletions();
        for (day, kind, delivered, missing) in
            [(3, "", "P000001", 0), (5, "gone", "-P000001", 0), (3, "", "", 1), (6, "", "P000001", 0)]
        {
            run(&pool, &format!("UPDATE pay SET \"T\" = '2017-07-0{day} 09:00:00', \"KIND\" = '{kind}'")).await;
            place.run().await;
            assert_eq!((place.delivered().as_str(), place.look().await.missing), (delivered, missing), "day {day}{load}");
        }
    }
}

/// The audit failed where a record has another time than its row, and where the newer one of two rows of a record was cleared away.
#[tokio::test(flavor = "multi_thread")]
async fn a_sound_table_passes_its_audit() {
    let rows = [Said("1", "2017-06-01 09:00:00", "1.00", ""), Said("2", "2017-07-03 09:00:00", "2.00", "")];
    let (_dir, pool, place) = over_a_table(&rows).await;
    place.program(&format!(".NO = \"P000001\"\n{MENDED}"));
    place.run().await;
    assert_eq!(place.amounts(), "2.00");
    run(&pool, "DELETE FROM pay WHERE \"NO\" = '2'").await;
    assert_eq!(place.look().await.missing, 0);
    // As of the day on which it is read.
    place.program(&format!(".NO = \"P000001\"\n.T = \"2017-08-01 09:00:00\"\n{MENDED}"));
    let sight = place.look().await;
    assert_eq!((sight.changed, sight.missing), (1, 0));
}

/// More rows under one watermark than a poll remembers: it looked back no more, and what was committed late was never read.
#[tokio::test(flavor = "multi_thread")]
async fn what_is_committed_late_in_a_mass_update_arrives() {
    let dir = tempfile::tempdir().unwrap();
    let url = format!("sqlite://{}", dir.path().join("legacy.db").display());
    let pool = table(&[], &format!("{url}?mode=rwc")).await;
    let stamp = model::clock::now().unix_timestamp() - 60;
    let rows = format!(
        "WITH RECURSIVE n (n) AS (SELECT 2 UNION ALL SELECT n + 1 FROM n WHERE n < 10002) INSERT INTO pay SELECT printf('P%06d', n), {stamp}, '1.00', '' FROM n"
    );
    run(&pool, &rows).await;
    let object = "name = 'PAY'\ntable = 'pay'\nwatermark = 'T'\nwatermark_format = 'unix'\noverlap = '1s'";
    let place =
        Place::new(Db::new(db::Backend::Sqlite).await, &format!("kind = 'sql'\nurl = '{url}'\n[[object]]\n{object}")).await;
    // Only two of them say something.
    let program = "record = { \"payment_no\": .NO, \"amount\": .JE, \"payee_name\": \"张伟\" }\n.T = \"2017-07-03 09:00:00\"\n";
    let program = format!("{program}if includes([\"P000001\", \"P000002\"], .NO) {{{END}}} else {{ . = [] }}");
    place.program("");
    std::fs::write(place.folder().join("pay.vrl"), program).unwrap();
    place.run().await;
    assert_eq!(place.delivered(), "P000002");
    run(&pool, &format!("INSERT INTO pay VALUES ('P000001', {stamp}, '1.00', '')")).await;
    // The overlap passes; the next poll asks for the reading, and the one after it has heard of that.
    tokio::time::sleep(std::time::Duration::from_secs(1)).await;
    place.run().await;
    place.run().await;
    assert_eq!((place.delivered().as_str(), place.road.books().await.as_str()), ("P000001", "2 received, 2 delivered"));
    assert_eq!(adapter::again::order::list(&place.road.store, None, 9).await.unwrap().len(), 1);
}

/// A row that went back to what it was, under one watermark, was taken for a repeat: receivers kept the state between.
#[tokio::test(flavor = "multi_thread")]
async fn a_row_that_goes_back_within_one_tick_arrives() {
    let (_dir, pool, place) = over_a_table(&ROWS[..1]).await;
    // Each run is a new process; this source lives through all polls.
    let spec = place.spec();
    let (_, mut polled) = sources::open(&spec.slug, &spec.source, &options_of(&spec), &place.context()).unwrap().remove(0);
    let (mut position, mut since) = (Position::default(), None::<String>);
    for amount in ["1.00", "2.00", "1.00"] {
        assert_eq!(since, None);
        run(&pool, &format!("UPDATE pay SET \"JE\" = '{amount}'")).await;
        place.run().await;
        let batch = polled.read(&position, 10).await.unwrap();
        (position, since) = (batch.next, batch.again);
    }
    assert_eq!(place.look().await.missing, 0, "the audit of a busy table failed for what was on its way");
    assert_eq!(polled.read(&position, 10).await.unwrap().again, since, "the store may not have taken the order");
    polled.ordered();
    assert!(since.is_some() && polled.read(&position, 10).await.unwrap().again.is_none());
    place.ask(Asked { since, ..Asked::default() }).await.unwrap();
    place.run().await;
    assert_eq!((place.amounts().as_str(), place.road.books().await.as_str()), ("1.00", "3 received, 3 delivered"));
    run(&pool, "UPDATE pay SET \"JE\" = '2.00'").await;
    run(&pool, "INSERT INTO pay VALUES ('P000009', '2017-09-01 09:00:00', '1.00', '')").await;
    place.run().await;
    assert_eq!(place.look().await.missing, 1, "what a restart hides is told when polls have passed it");
}

/// What a table has not any more is deleted, unless it is too much; what comes meanwhile stays.
async fn what_vanished_from_a_table(db: Db) {
    let dir = tempfile::tempdir().unwrap();
    let url = format!("sqlite://{}", dir.path().join("legacy.db").display());
    let pool = table(&ROWS, &format!("{url}?mode=rwc")).await;
    let source = format!(
        "kind = \"sql\"\nurl = \"{url}\"\n[[object]]\nname = \"PAY\"\ntable = \"pay\"\nwatermark = \"T\"\noverlap = 0\nload = \"full\""
    );
    let place = Place::new(db, &source).await;
    place.program(MENDED);
    place.run().await;
    assert_eq!(place.delivered(), "P000001 P000002 P000003 P000004 P000005 P000006");
    let list = async || {
        place.ask(Asked { deletions: true, ..Asked::default() }).await.unwrap();
        place.run().await;
        place.delivered()
    };
    assert_eq!(list().await, "");
    // A row without a watermark was taken for gone: it held these deletions, and their release deleted it too.
    run(&pool, "UPDATE pay SET \"T\" = NULL WHERE \"NO\" = 'P000004'").await;
    // The newest row of all is among them.
    run(&pool, "DELETE FROM pay WHERE \"NO\" IN ('P000002', 'P000006')").await;
    assert_eq!(list().await, "-P000002 -P000006");
    assert_eq!(list().await, "");
    run(&pool, "DELETE FROM pay WHERE \"NO\" <> 'P000001'").await;
    assert_eq!(list().await, "", "three of four are held");
    let held = sources::load::held::list(&place.road.store, Some("held"), 9).await.unwrap();
    assert_eq!(held.len(), 1);
    // The release deleted all that polls had brought since the list: a new row, and one that was back.
    for no in ["P000003", "P000007"] {
        run(&pool, &format!("INSERT INTO pay VALUES ('{no}', '2017-07-04 09:00:00', '7.00', '')")).await;
    }
    place.run().await;
    assert_eq!(place.delivered(), "P000003 P000007");
    let by = ledger::actor::Actor::unrecorded("test");
    assert!(sources::load::held::release(&place.road.store, &held[0], "they have left", by).await.unwrap());
    place.run().await;
    assert_eq!(place.delivered(), "-P000004 -P000005");
    assert!(!place.road.books().await.contains("gap"), "{}", place.road.books().await);
}

/// The first list of a table with several rows for a key took the older ones of its later batches for changes.
#[tokio::test(flavor = "multi_thread")]
async fn the_first_list_brings_no_old_row_back() {
    let dir = tempfile::tempdir().unwrap();
    let url = format!("sqlite://{}", dir.path().join("legacy.db").display());
    let history = [("2017-07-03 09:00:01", "1.00"), ("2017-07-03 09:00:03", "2.00"), ("2017-07-03 09:00:04", "3.00")];
    let pool = table(&history.map(|(time, amount)| Said("P000001", time, amount, "")), &format!("{url}?mode=rwc")).await;
    let between = "WITH RECURSIVE n (n) AS (SELECT 2 UNION ALL SELECT n + 1 FROM n WHERE n < 1100) \
                   INSERT INTO pay SELECT printf('P%06d', n), '2017-07-03 09:00:02', '1.00', '' FROM n";
    run(&pool, between).await;
    let object = "name = 'PAY'\ntable = 'pay'\nwatermark = 'T'\noverlap = 0\nload = 'full'";
    let place =
        Place::new(Db::new(db::Backend::Sqlite).await, &format!("kind = 'sql'\nurl = '{url}'\n[[object]]\n{object}")).await;
    let program = format!("{MENDED}if .NO == \"P000001\" {{{END}}} else {{ . = [] }}");
    std::fs::write(place.folder().join("pay.vrl"), program).unwrap();
    place.run().await;
    assert_ne!(place.delivered(), "");
    // As it is when `load` has just been added to the adapter.
    place.road.store.write("DELETE FROM load_key", &[]).await.unwrap();
    place.ask(Asked { deletions: true, ..Asked::default() }).await.unwrap();
    place.run().await;
    assert_eq!(place.delivered(), "");
}

/// A row that was away for a night stayed deleted for ever: with its old time, and with any number of a counter.
async fn what_comes_back_to_a_table(db: Db) {
    let dir = tempfile::tempdir().unwrap();
    let url = format!("sqlite://{}", dir.path().join("legacy.db").display());
    let pool = table(&ROWS, &format!("{url}?mode=rwc")).await;
    let source = format!(
        "kind = 'sql'\nurl = '{url}'\n[[object]]\nname = 'PAY'\ntable = 'pay'\nwatermark = 'T'\noverlap = 0\nload = 'full'"
    );
    let place = Place::new(db, &source).await;
    let counted = "if .NO == \"P000003\" { output.sequence = to_int!(to_float!(.JE)) }";
    let soon = model::clock::rfc3339_of(model::clock::millis() + 3_600_000);
    let others = format!(
        r#"
if .KIND == "gone" {{ output.op = "delete"; output.record = {{ "payment_no": .NO }} }}
if .KIND == "gone" && .NO == "P000006" {{ output.occurred_at = "2017-07-03T09:00:06.001+08:00" }}
if .NO == "P000007" {{ output.occurred_at = "{soon}" }}"#
    );
    let program = format!("{MENDED}{}{counted}{others}\n. = [output]", END.replace(". = [", "output = ").replace("}]", "}"));
    std::fs::write(place.folder().join("pay.vrl"), program).unwrap();
    place.run().await;
    let list = async || {
        place.ask(Asked { deletions: true, ..Asked::default() }).await.unwrap();
        place.run().await;
        place.delivered()
    };
    assert_eq!(list().await, "P000001 P000002 P000003 P000004 P000005 P000006");
    for (night, counter) in [(1, "5.00"), (2, "7.00")] {
        run(&pool, "DELETE FROM pay WHERE \"NO\" IN ('P000002', 'P000003')").await;
        assert_eq!(list().await, "-P000002 -P000003", "night {night}");
        run(&pool, "INSERT INTO pay VALUES ('P000002', '2017-07-03 09:00:02', '2.00', '')").await;
        run(&pool, &format!("INSERT INTO pay VALUES ('P000003', '2017-07-03 09:00:03', '{counter}', '')")).await;
        assert_eq!(place.look().await.missing, 0, "the next list brings it back");
        assert_eq!(list().await, "P000002 P000003", "night {night}");
        assert_eq!(list().await, "", "night {night}");
    }
    // What it said then was older than its return, and never delivered.
    run(&pool, "UPDATE pay SET \"JE\" = '8.00' WHERE \"NO\" = 'P000002'").await;
    assert_eq!(list().await, "P000002");
    assert_eq!(list().await, "");
    assert!(!place.road.books().await.contains("gap"), "{}", place.road.books().await);
    // A deletion that no router got was sent before the list could show that its row is back.
    run(&pool, "DELETE FROM pay WHERE \"NO\" IN ('P000001', 'P000004')").await;
    place.ask(Asked { deletions: true, ..Asked::default() }).await.unwrap();
    place.lose().await;
    run(&pool, "INSERT INTO pay VALUES ('P000001', '2017-07-03 09:00:01', '1.00', '')").await;
    assert_eq!(list().await, "-P000004");
    // A record that is dated ahead of the list is deleted one millisecond behind its own time.
    let ahead = "INSERT INTO pay VALUES ('P000007', '2017-07-04 09:00:00', '7.00', '')";
    for (sql, delivered) in [(ahead, "P000007"), ("DELETE FROM pay WHERE \"NO\" = 'P000007'", "-P000007"), (ahead, "P000007")] {
        run(&pool, sql).await;
        assert_eq!(list().await, delivered);
    }
    // The source's own deletion with nothing but the key was taken for a list's, and the older version beside it came back.
    for (no, day) in [("P000005", 5), ("P000006", 6)] {
        run(&pool, &format!("INSERT INTO pay VALUES ('{no}', '2017-07-0{day} 09:00:00', '1.00', 'gone')")).await;
        place.run().await;
        assert_eq!(place.delivered(), format!("-{no}"));
    }
    assert_eq!(list().await, "");
}
