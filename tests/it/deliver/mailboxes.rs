//! The mailbox on both stores.

mod http_api;

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use db::{Backend, Store};
use dispatcher::mailbox::{self, Acknowledged, Mailbox, Mailboxes};
use model::event::{Delivery, DeliveryId, Outcome, Target};
use serde_json::json;
use settings::keys::Keys;
use versions::copies::DeliveryTable;

use super::{delivered, deliveries, unavailable};

fn boxes(store: &Store) -> Mailboxes {
    Mailboxes::new(store.clone(), Keys::dry_run())
}

/// The stores to test on: SQLite always, PostgreSQL where `CIVILHUB_TEST_PG` names one.
async fn stores() -> Vec<(Store, Option<tempfile::TempDir>)> {
    let dir = tempfile::tempdir().unwrap();
    let sqlite = Store::open(&crate::support::tables::sqlite(&dir.path().join("hub.db"))).await.unwrap();
    let mut stores = vec![(sqlite, Some(dir))];
    if let Ok(url) = std::env::var("CIVILHUB_TEST_PG") {
        stores.push((Store::open(&url).await.unwrap(), None));
    }
    for (store, _) in &stores {
        store.migrate().await.unwrap();
    }
    stores
}

/// Returns a unique partner name and `count` deliveries for it, so that runs on a shared server do not collide.
fn new_partner(count: usize) -> (String, Vec<Delivery>) {
    let partner = format!("p{:016x}", rand::random::<u64>());
    let mut batch = deliveries(count, 7);
    for delivery in &mut batch {
        delivery.id = DeliveryId::derive(&delivery.event.occurrence, &partner.as_str().into());
        std::sync::Arc::make_mut(&mut delivery.event).deliveryid = Some(delivery.id.clone());
    }
    (partner, batch)
}

#[tokio::test]
async fn a_mailbox_gives_each_delivery_one_cursor() {
    for (store, _dir) in stores().await {
        let (partner, batch) = new_partner(10);
        let target = Mailbox::new(boxes(&store), partner.as_str(), 1_000);
        assert_eq!(target.deliver(&batch[..6]).await[5], Outcome::Delivered { receipt: "cursor 6".to_owned() });
        // A batch that mixes retries, an internal duplicate and new deliveries.
        let mut again = batch[3..].to_vec();
        again.push(batch[9].clone());
        let cursors: Vec<Outcome> = target.deliver(&again).await;
        let expected = [4, 5, 6, 7, 8, 9, 10, 10].map(|cursor| Outcome::Delivered { receipt: format!("cursor {cursor}") });
        assert_eq!(cursors, expected);
        let boxes = boxes(&store);
        let page = boxes.read(&partner, 0, 4).await.unwrap();
        assert!(page.more);
        assert_eq!(page.entries.iter().map(|letter| letter.cursor).collect::<Vec<_>>(), [1, 2, 3, 4]);
        assert_eq!(page.entries[0].body.as_bytes(), batch[0].event.to_bytes());
        let rest = boxes.read(&partner, 4, 100).await.unwrap();
        assert_eq!((rest.entries.len(), rest.more), (6, false));
    }
}

#[tokio::test]
async fn an_acknowledged_delivery_does_not_come_back() {
    for (store, _dir) in stores().await {
        let (partner, batch) = new_partner(5);
        let boxes = boxes(&store);
        boxes.append(&partner, &batch, 1_000).await.unwrap().unwrap();
        assert_eq!(boxes.acknowledge(&partner, 9).await.unwrap(), Acknowledged::Beyond(5));
        assert_eq!(boxes.acknowledge(&partner, 3).await.unwrap(), Acknowledged::UpTo(3));
        assert_eq!(boxes.acknowledge(&partner, 2).await.unwrap(), Acknowledged::UpTo(3));
        assert_eq!(boxes.waiting(&partner).await.unwrap(), 2);
        assert_eq!(boxes.append(&partner, &batch, 1_000).await.unwrap().unwrap(), [1, 2, 3, 4, 5]);
        let left = boxes.read(&partner, 0, 100).await.unwrap().entries;
        assert_eq!(left.iter().map(|letter| letter.cursor).collect::<Vec<_>>(), [4, 5]);
        let bodies =
            store.read("SELECT body FROM mailbox WHERE partner = $1 AND cursor = 1", &[partner.as_str().into()]).await.unwrap();
        assert_eq!(bodies[0].text(0), "", "what is acknowledged is not kept");
        let sealed =
            store.read("SELECT body FROM mailbox WHERE partner = $1 AND cursor = 5", &[partner.as_str().into()]).await.unwrap();
        assert!(!sealed[0].text(0).contains("payment_no") && sealed[0].text(0).len() > 100, "pending entries are encrypted");
        let count = async || {
            let sql = "SELECT COUNT(*) FROM mailbox WHERE partner = $1";
            store.read(sql, &[partner.as_str().into()]).await.unwrap()[0].int(0)
        };
        if store.backend() == Backend::Postgres {
            continue; // other tests share this server, and pruning is for all partners
        }
        mailbox::prune(&store, 0).await.unwrap();
        assert_eq!(count().await, 5, "ids are kept while a repeat may come");
        mailbox::prune(&store, i64::MAX).await.unwrap();
        assert_eq!(count().await, 2, "what is not acknowledged is never pruned");
    }
}

async fn bodies(store: &Store, partner: &str) -> Vec<String> {
    let rows = store.read("SELECT body FROM mailbox WHERE partner = $1 ORDER BY cursor", &[partner.into()]).await.unwrap();
    rows.iter().map(|row| row.text(0)).collect()
}

#[tokio::test]
async fn large_batch_is_stored_in_packs_and_read_back_unchanged() {
    for (store, _dir) in stores().await {
        let ((partner, mut batch), boxes) = (new_partner(200), boxes(&store));
        // The delivery that would hold the first pack is already in the mailbox.
        boxes.append(&partner, &batch[63..64], 1_000).await.unwrap().unwrap();
        boxes.append(&partner, &batch, 1_000).await.unwrap().unwrap();
        batch[..64].rotate_right(1);
        assert!(bodies(&store, &partner).await.concat().len() * 2 < 200 * batch[0].event.to_bytes().len());
        for wanted in batch.chunks(23) {
            let entries = boxes.read(&partner, 0, 23).await.unwrap().entries;
            assert!(entries.iter().map(|letter| letter.body.as_bytes()).eq(wanted.iter().map(|one| one.event.to_bytes())));
            boxes.acknowledge(&partner, entries.last().unwrap().cursor).await.unwrap();
            let ids: Vec<&str> = batch.iter().map(|delivery| delivery.id.as_str()).collect();
            let left = DeliveryTable::Mailbox.read(&store, &Keys::dry_run(), &ids).await.unwrap();
            assert_eq!(i64::try_from(left.len()).unwrap(), boxes.waiting(&partner).await.unwrap());
        }
        assert_eq!(bodies(&store, &partner).await.concat(), "");
    }
}

/// A process without the new keys must fail. Otherwise the partner would acknowledge empty deliveries.
#[tokio::test]
async fn undecryptable_entries_are_an_error_not_empty() {
    for (store, _dir) in stores().await {
        let ((partner, batch), newer) = (new_partner(2), Mailboxes::new(store.clone(), Keys::dry_run().next().unwrap()));
        newer.append(&partner, &batch, 1_000).await.unwrap().unwrap();
        assert_eq!(boxes(&store).read(&partner, 0, 10).await.unwrap_err().fault().code, db::sealed::UNDECRYPTABLE);
        assert_eq!(newer.read(&partner, 0, 10).await.unwrap().entries.len(), 2);
    }
}

#[tokio::test]
async fn full_mailbox_defers_deliveries_until_there_is_room() {
    for (store, _dir) in stores().await {
        let (partner, batch) = new_partner(8);
        let target = Mailbox::new(boxes(&store), partner.as_str(), 5);
        assert_eq!(delivered(&target.deliver(&batch[..5]).await), 5);
        let outcomes = target.deliver(&batch[4..]).await;
        assert_eq!(unavailable(&outcomes, mailbox::FULL), 4, "{outcomes:?}");
        let boxes = boxes(&store);
        boxes.acknowledge(&partner, 5).await.unwrap();
        assert_eq!(delivered(&target.deliver(&batch[4..]).await), 4);
        assert_eq!(boxes.read(&partner, 0, 100).await.unwrap().entries.len(), 3);
    }
}

#[tokio::test]
async fn concurrent_writers_leave_no_cursor_gap() {
    for (store, _dir) in stores().await {
        let (partner, batch) = new_partner(200);
        let partner: Arc<str> = partner.into();
        let mut writers = Vec::new();
        for writer in 0..4 {
            let (boxes, partner) = (boxes(&store), Arc::clone(&partner));
            // The ranges overlap, so half of each writer's deliveries are also appended by another.
            let mine: Vec<Delivery> = batch.iter().skip(writer * 40).take(80).cloned().collect();
            writers.push(tokio::spawn(async move {
                for chunk in mine.chunks(10) {
                    boxes.append(&partner, chunk, 1_000).await.unwrap().unwrap();
                }
            }));
        }
        // A concurrent reader must never skip a cursor.
        let boxes = boxes(&store);
        let mut after = 0;
        let start = Instant::now();
        while after < 200 {
            assert!(start.elapsed() < Duration::from_secs(30), "{:?}: stuck after cursor {after}", store.backend());
            for entry in boxes.read(&partner, after, 50).await.unwrap().entries {
                assert_eq!(entry.cursor, after + 1, "{:?}", store.backend());
                after = entry.cursor;
            }
        }
        for writer in writers {
            writer.await.unwrap();
        }
        assert_eq!(boxes.read(&partner, 200, 1).await.unwrap().entries.len(), 0);
    }
}

#[tokio::test]
async fn a_page_is_bounded_in_bytes() {
    for (store, _dir) in stores().await {
        if store.backend() == Backend::Postgres {
            continue; // The SQL is the same, so skip the second 12 MB run.
        }
        let (partner, mut batch) = new_partner(12);
        for delivery in &mut batch {
            std::sync::Arc::make_mut(&mut delivery.event).data.record =
                serde_json::value::to_raw_value(&json!({ "note": "x".repeat(1 << 20) })).unwrap().into();
        }
        let boxes = boxes(&store);
        boxes.append(&partner, &batch, 1_000).await.unwrap().unwrap();
        let page = boxes.read(&partner, 0, 500).await.unwrap();
        assert_eq!((page.entries.len(), page.more), (3, true));
    }
}

/// A partner that resumes from its last cursor would miss deliveries that reuse earlier cursors.
#[tokio::test]
async fn cursors_and_file_numbers_are_not_reused_after_a_restore() {
    for backend in [Backend::Sqlite, Backend::Postgres] {
        let db = crate::store::Db::new(backend).await;
        let (store, (partner, batch), (new, other)) = (db.open().await, new_partner(5), new_partner(1));
        let boxes = boxes(&store);
        boxes.append(&partner, &batch[..3], 9).await.unwrap();
        boxes.acknowledge(&partner, 1).await.unwrap();
        // The partners reached cursor 7 after the backup was taken.
        for _ in 0..2 {
            assert_eq!(dispatcher::mailbox::restore::record_restore(&store).await.unwrap(), 2);
        }
        boxes.append(&partner, &batch, 4).await.unwrap().unwrap();
        boxes.append(&new, &other, 1).await.unwrap().unwrap();
        std::assert_matches!(boxes.acknowledge(&partner, 7).await.unwrap(), Acknowledged::UpTo(_));
        let page = boxes.read(&partner, 7, 9).await.unwrap();
        assert_eq!((page.entries.len(), boxes.read(&new, 7, 9).await.unwrap().entries.len()), (4, 1));
        boxes.acknowledge(&partner, page.entries[3].cursor).await.unwrap();
        assert_eq!(boxes.waiting(&partner).await.unwrap(), 0);
        let day = store.read("SELECT day FROM restored", &[]).await.unwrap()[0].text(0);
        let mut tx = store.begin().await.unwrap();
        assert!((1_001..=8_200).contains(&db::restored::number(&mut tx, &day, 2).await.unwrap()));
        assert_eq!(db::restored::number(&mut tx, "20170703", 2).await.unwrap(), 2);
    }
}
