//! Retention of data that expires after some days.

use std::time::Duration;

use db::{Arg, Backend};
use dead_letters::{DeadLetter, Filter, State, replay};
use model::{clock, event::Event};
use retention::{expiry::delete_expired, purge_dead_letters, purge_source_files};
use settings::keys::Keys;
use tokio_util::sync::CancellationToken;
use versions::latest::{self, Packer};

use super::{Db, count, on_both};
use crate::support::{eventually, lock_order::waiting};

const DAY: i64 = 86_400_000;
const NOW: i64 = 100 * DAY;

on_both! {
    expired_deliveries_are_deleted_in_batches
    delivery_with_a_pending_resend_is_kept_for_thirty_days
    push_ids_are_kept_for_thirty_days
    fetched_partner_files_expire_except_the_last
    quarantined_file_is_purged_once_its_dead_letter_is_closed
    dead_letter_retention_starts_when_it_is_closed
    record_dead_lettered_again_keeps_its_dead_letters
    row_rejected_again_gets_its_purged_body_back
}

/// One statement for all would scan the whole table every minute and could exceed its timeout.
async fn expired_deliveries_are_deleted_in_batches(db: Db) {
    let store = db.open().await;
    let cutoff = NOW - 7 * DAY;
    let deliveries =
        (0..5_000).map(|number| ("a-bank", cutoff - 1 - number / 100)).chain([("a-bank", cutoff), ("gone", 1), ("young", NOW)]);
    let rows = deliveries.enumerate().map(|(id, (partner, at))| (id.to_string(), partner, at));
    let sql = "INSERT INTO partner_sent (delivery_id, partner, dataset, at, body) \
               SELECT value ->> 0, value ->> 1, 'person', CAST(value ->> 2 AS BIGINT), '' FROM {rows}";
    store.write(sql, &[Arg::rows(rows)]).await.unwrap();
    // A foreign key blocks the newest expired row, so a single statement would delete nothing.
    for sql in ["CREATE TABLE holds (id TEXT REFERENCES partner_sent (delivery_id))", "INSERT INTO holds (id) VALUES ('0')"] {
        store.write(sql, &[]).await.unwrap();
    }
    delete_expired(&store, NOW, &CancellationToken::new()).await;
    assert!((3..1_500).contains(&count(&store, "SELECT COUNT(*) FROM partner_sent").await));
    store.write("DELETE FROM holds", &[]).await.unwrap();
    delete_expired(&store, NOW, &CancellationToken::new()).await;
    let left = store.read("SELECT partner, at FROM partner_sent ORDER BY partner", &[]).await.unwrap();
    let left: Vec<(String, i64)> = left.iter().map(|row| (row.text(0), row.int(1))).collect();
    assert_eq!(left, [("a-bank".to_owned(), cutoff), ("young".to_owned(), NOW)]);
}

/// A stored delivery normally expires after seven days.
async fn delivery_with_a_pending_resend_is_kept_for_thirty_days(db: Db) {
    let store = db.open().await;
    // `a3` is in the same batch as `a2`. `a4` is not, and has no resend request.
    let deliveries = [("a1", 10), ("a2", 9), ("a3", 9), ("a4", 8), ("b1", 9), ("c1", 31), ("d1", 8), ("d2", 1)];
    let deliveries = deliveries.map(|(id, days)| (id, NOW - days * DAY));
    let sql = "INSERT INTO partner_sent (delivery_id, partner, dataset, at, body) \
               SELECT value ->> 0, SUBSTR(value ->> 0, 1, 1), 'person', CAST(value ->> 1 AS BIGINT), '' FROM {rows}";
    store.write(sql, &[Arg::rows(deliveries)]).await.unwrap();
    let resends = [("a2", "open"), ("b0", "lost"), ("b1", "sent"), ("b2", "refused"), ("c1", "open"), ("d2", "open")];
    let sql = "INSERT INTO partner_resend (id, partner, delivery_id, state, at) \
               SELECT value ->> 0, SUBSTR(value ->> 0, 1, 1), value ->> 0, value ->> 1, CAST($2 AS BIGINT) FROM {rows}";
    store.write(sql, &[Arg::rows(resends), (NOW - 8 * DAY).into()]).await.unwrap();
    delete_expired(&store, NOW, &CancellationToken::new()).await;
    for (table, expected) in [("partner_sent", "a2 a3 d2"), ("partner_resend", "a2 b0 b2 c1 d2")] {
        let left = store.read(&format!("SELECT delivery_id FROM {table} ORDER BY delivery_id"), &[]).await.unwrap();
        assert_eq!(left.iter().map(|row| row.text(0)).collect::<Vec<_>>().join(" "), expected, "{table}");
    }
}

async fn fetched_partner_files_expire_except_the_last(db: Db) {
    let store = db.open().await;
    let files = [
        ("a1", "ACKED", 1),
        ("a2", "PUT", 2),
        ("a3", "ACKED", NOW),
        ("a4", "ACKED", NOW),
        ("a5", "PUT", NOW - 8 * DAY),
        ("a6", "REFUSED", NOW - 8 * DAY),
        ("b1", "ACKED", 1),
        ("b2", "ACKED", 2),
        ("b3", "VOID", 2),
        ("c1", "PUT", NOW - 8 * DAY),
    ];
    let sql = "INSERT INTO partner_file SELECT value ->> 0, SUBSTR(value ->> 0, 1, 1), '', 1, value ->> 1, 1, 1, '+', \
               CAST(value ->> 2 AS BIGINT) FROM {rows}";
    store.write(sql, &[Arg::rows(files)]).await.unwrap();
    delete_expired(&store, NOW, &CancellationToken::new()).await;
    let left = store.read("SELECT name || body FROM partner_file ORDER BY name", &[]).await.unwrap();
    assert_eq!(left.iter().map(|row| row.text(0)).collect::<Vec<_>>(), ["a2", "a3+", "a4+", "a5+", "a6", "b2", "b3+", "c1"]);
}

async fn quarantined_file_is_purged_once_its_dead_letter_is_closed(db: Db) {
    let (store, inbox) = (db.open().await, tempfile::tempdir().unwrap());
    std::fs::create_dir_all(inbox.path().join("tekun/.quarantine")).unwrap();
    std::fs::write(inbox.path().join("tekun/.quarantine/a.csv"), "x").unwrap();
    let sql = "INSERT INTO dead (id, state, stage, subscription, partition_key, event_id, occurrence, system, bookdate, dataset, code, \
               faults, body, at, note, place) VALUES ('l', 'rejected', 'decode', '', '', '', '', 'tekun', '', '', '', '', '', $1, '', 0)";
    store.write(sql, &[clock::millis().into()]).await.unwrap();
    let purge = async || purge_source_files(&store, inbox.path().to_owned(), i64::MAX).await.unwrap();
    assert_eq!(purge().await, 0);
    store.write("UPDATE dead SET state = 'discarded'", &[]).await.unwrap();
    assert_eq!(purge().await, 1);
}

/// A dead letter that waited longer than the retention period must not be purged right after it is closed.
async fn dead_letter_retention_starts_when_it_is_closed(db: Db) {
    let store = db.open().await;
    let sql = "INSERT INTO dead (id, state, stage, subscription, partition_key, event_id, occurrence, system, bookdate, dataset, code, \
               faults, body, at, note, place) SELECT value ->> 0, value ->> 1, value ->> 2, '', '', '', '', 'tekun', '', '', '', '[]', 'x', 1, '', 0 \
               FROM {rows}";
    let dead_letters =
        [("a", "underway", "route"), ("b", "rejected", "route"), ("c", "rejected", "map"), ("old", "replayed", "route")];
    store.write(sql, &[Arg::rows(dead_letters)]).await.unwrap();
    let mut tx = store.begin().await.unwrap();
    replay::close_replayed(&mut tx, ["a"].into_iter()).await.unwrap();
    tx.commit().await.unwrap();
    let confirmed = replay::discardable(&store, &Filter::default()).await.unwrap();
    // A dead letter that arrives after the confirmation is not discarded with the others.
    store.write(sql, &[Arg::rows([("late", "rejected", "route")])]).await.unwrap();
    assert_eq!(replay::discard(&store, Keys::dry_run().ledger, &confirmed, "of no use").await.unwrap(), 2);
    for (cutoff, left) in [(clock::millis() - DAY, 4), (clock::millis() + DAY, 1)] {
        purge_dead_letters(&store, cutoff).await.unwrap();
        assert_eq!(count(&store, "SELECT COUNT(*) FROM dead WHERE body <> ''").await, left);
    }
}

/// The replay removed the first arrival. Without the dead letters, the audit would miss the record and the next reread would
/// deliver it.
async fn record_dead_lettered_again_keeps_its_dead_letters(db: Db) {
    let store = db.open().await;
    let sql = "INSERT INTO dead (id, state, stage, subscription, partition_key, event_id, occurrence, system, bookdate, dataset, code, \
               faults, body, at, note, place, settled_at) \
               SELECT value ->> 0, value ->> 2, value ->> 3, '', '', value ->> 1, '', 'tekun', '', '', '', '[]', 'x', 1, '', 0, 1 FROM {rows}";
    let dead_letters = [
        ("a1", "given up", "replayed", "route"),
        ("a2", "given up", "discarded", "route"),
        ("b1", "waiting", "replayed", "route"),
        ("b2", "waiting", "parked", "route"),
        ("c1", "routed", "replayed", "route"),
        ("c2", "routed", "replayed", "route"),
        ("c3", "routed", "discarded", "deliver"),
        ("d1", "never replayed", "discarded", "route"),
    ];
    store.write(sql, &[Arg::rows(dead_letters)]).await.unwrap();
    purge_dead_letters(&store, NOW).await.unwrap();
    let left = store.read("SELECT id || body FROM dead ORDER BY id", &[]).await.unwrap();
    assert_eq!(left.iter().map(|row| row.text(0)).collect::<Vec<_>>(), ["a1", "a2", "b1", "b2x", "c3"]);
}

/// Otherwise `dead show` would have nothing to show for the reopened dead letter.
async fn row_rejected_again_gets_its_purged_body_back(db: Db) {
    let (store, keys) = (db.open().await, Keys::dry_run());
    let event = Event::new("tekun", "1".into(), "person", serde_json::json!({}));
    let dead_letters = [DeadLetter::of_event(&event, "map", "", State::Rejected, Vec::new(), b"row")];
    for _ in 0..2 {
        let mut tx = store.begin().await.unwrap();
        dead_letters::file(&mut tx, &keys, &dead_letters).await.unwrap();
        tx.commit().await.unwrap();
        let rows = store.read("SELECT body FROM dead WHERE state = 'rejected'", &[]).await.unwrap();
        assert_eq!(keys.open(rows[0].str(0)), Some(b"row".to_vec()));
        store.write("UPDATE dead SET state = 'discarded'", &[]).await.unwrap();
        purge_dead_letters(&store, clock::millis() + DAY).await.unwrap();
        assert_eq!(count(&store, "SELECT COUNT(*) FROM dead WHERE body = ''").await, 1);
    }
}

async fn push_ids_are_kept_for_thirty_days(db: Db) {
    let store = db.open().await;
    let sql = "INSERT INTO push_seen (system, object, delivery, digest, at) VALUES ('hotline', 'event', $1, '', $2)";
    for (id, days) in [("old", 31), ("young", 29)] {
        store.write(sql, &[id.into(), (NOW - days * DAY).into()]).await.unwrap();
    }
    delete_expired(&store, NOW, &CancellationToken::new()).await;
    let left = store.read("SELECT delivery FROM push_seen", &[]).await.unwrap();
    assert_eq!(left.iter().map(|row| row.text(0)).collect::<Vec<_>>(), ["young"]);
}

/// The rows have a realistic size, because PostgreSQL uses the index for short rows anyway.
#[tokio::test(flavor = "multi_thread")]
async fn postgres_expiry_does_not_scan_retained_deliveries() {
    let db = Db::new(Backend::Postgres).await;
    let store = db.open().await;
    let sql = "INSERT INTO partner_sent (delivery_id, partner, dataset, at, body) \
               SELECT md5(CAST(n AS TEXT)), 'a-bank', 'person', CASE WHEN n = 1 THEN 1 ELSE $1 - n * 7919 % 20000 END, repeat('x', 1700) \
               FROM generate_series(1, 20000) AS n";
    store.write(sql, &[NOW.into()]).await.unwrap();
    store.write("ANALYZE partner_sent", &[]).await.unwrap();
    delete_expired(&store, NOW, &CancellationToken::new()).await;
    // A session flushes its statistics at the latest when it ends.
    store.close().await;
    let store = db.open().await;
    let statistic =
        async |what: &str| count(&store, &format!("SELECT {what} FROM pg_stat_user_tables WHERE relname = 'partner_sent'")).await;
    eventually(Duration::from_secs(30), "the statistics show the deletion", async || statistic("n_tup_del").await == 1).await;
    assert_eq!(statistic("seq_tup_read").await, 0);
}

/// The router marks only the old pack as having stale versions, so compaction must mark the new one.
#[tokio::test(flavor = "multi_thread")]
async fn version_superseded_during_compaction_is_removed_too() {
    let db = Db::new(Backend::Postgres).await;
    let (store, keys, mut tx) = (db.open().await, Keys::dry_run(), db.open().await.begin().await.unwrap());
    let event = Event::new("tekun", "e".into(), "person", serde_json::json!({ "name": "王建国" }));
    let pack = Packer::new(0).write_packs(&mut tx, &keys, &[&event.to_bytes()]).await.unwrap()[0].pack;
    let fence = "INSERT INTO fence (object_id, sequence, said, event_id, pack, slot) VALUES ($1, 1, 'upsert:x', 'e', $2, 0)";
    tx.execute(fence, &[event.object_id().into(), pack.into()]).await.unwrap();
    tx.execute("INSERT INTO latest_past (pack, records) VALUES ($1, 1)", &[pack.into()]).await.unwrap();
    tx.commit().await.unwrap();
    let mut router = store.begin().await.unwrap();
    router.execute("UPDATE fence SET pack = 0", &[]).await.unwrap();
    let deletes = async {
        waiting(&store, 1).await;
        router.commit().await.unwrap();
    };
    let compact = async || latest::CompactionRound::begin(&store).await.unwrap().step(&store, &keys).await.unwrap();
    assert_eq!(tokio::join!(Box::pin(compact()), Box::pin(deletes)).0, 1);
    compact().await;
    assert!(store.read("SELECT pack FROM latest", &[]).await.unwrap().is_empty());
}
