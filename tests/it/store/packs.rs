//! Large ledger batches are stored in packs. Queries behave as if each entry had its own row.

use std::{sync::Arc, time::Duration};

use base64::{Engine, engine::general_purpose::STANDARD};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use serde_json::{Value, json};
use tokio_util::sync::CancellationToken;

use db::Store;
use ledger::{
    Entry, Kind,
    archive::{self, Folder, close::close},
    chain::{Chain, GENESIS, row_hash},
    line::{self, LedgerRow},
    page, trace,
};
use model::{
    clock,
    event::{ContentHash, DeliveryId, EventId, IdPrefix, Occurrence},
};

use super::{Db, on_both};
use crate::ledger::{append, found, key, verified};

on_both! {
    packs_and_rows_form_one_chain
    delivery_in_a_pack_can_be_traced
    any_tampering_with_a_pack_is_detected
}

const CHAIN: &str = "deliver.bank";

/// Covers adjacent keys, keys without a digit and ids of data format 1. Every event occurs twice.
fn entry(number: usize) -> Entry {
    let name = (number % 1_500).to_string();
    let prefix = [Some(name.as_str()), Some("no digit"), None][number % 3].map(|key| IdPrefix::of_key(&["list"], key));
    let event = EventId::at(prefix.as_ref(), &"pay".into(), "PAY", &name, &ContentHash::new("c"), 1);
    let delivery = DeliveryId::derive(&Occurrence::derive(&event, &number.to_string()), &"bank".into());
    let [event_id, system, bookdate, dataset] = [event.as_str(), "pay", "2026-12-27", "assistance-payment"].map(str::to_owned);
    Entry {
        kind: Kind::Delivered,
        event_id,
        system,
        bookdate,
        dataset,
        body: json!({ "delivery": delivery, "receipt": "\"收到\"\n" }),
    }
}

/// Appends batches of these sizes, a second apart, and returns the expected ledger rows.
async fn write(store: &Store, batches: &[usize]) -> Vec<LedgerRow> {
    let (mut chain, mut lines) = (Chain::open(store, CHAIN, key()).await.unwrap().packing(true), Vec::<LedgerRow>::new());
    for size in batches {
        let entries: Vec<Entry> = (lines.len()..lines.len() + size).map(entry).collect();
        append(store, &mut chain, &entries).await.unwrap();
        for Entry { kind, event_id, system, bookdate, dataset, body } in entries {
            let (seq, previous_hash) = lines.last().map_or((1, GENESIS), |line| (line.seq + 1, &line.hash));
            let (at, kind, body) = (chain.written(), kind.as_str().to_owned(), body.to_string());
            let hash = row_hash(previous_hash, CHAIN, seq, at, [&kind, &event_id, &system, &bookdate, &dataset, &body]);
            lines.push(LedgerRow { chain: CHAIN.into(), seq, at, kind, event_id, system, bookdate, dataset, body, hash });
        }
        clock::advance(Duration::from_secs(1));
    }
    lines
}

async fn count(store: &Store, table: &str) -> i64 {
    store.read(&format!("SELECT COUNT(*) FROM {table}"), &[]).await.unwrap()[0].int(0)
}

async fn packs_and_rows_form_one_chain(db: Db) {
    let (store, mut random) = (db.open().await, StdRng::seed_from_u64(19));
    let lines = write(&store, &[300, 1, 31, 32, 128, 129, 5, 2_200, 160]).await;
    assert_eq!(count(&store, "ledger").await, 3 + 1 + 31 + 1 + 1 + 2 + 5 + (17 + 24) + 2);
    let report = verified(&store).await;
    assert_eq!((report.rows, found(&report)), (2_986, vec![]));
    let (mut forward, mut backward) = (Vec::<LedgerRow>::new(), Vec::<LedgerRow>::new());
    for _ in 0..40 {
        let size = random.random_range(1..500);
        forward.extend(page::entries_after(&store, CHAIN, forward.last().map_or(0, |line| line.seq), size).await.unwrap());
        backward.extend(page::before(&store, CHAIN, backward.last().map_or(i64::MAX, |line| line.seq), size).await.unwrap());
        let events = [(); 3].map(|()| entry(random.random_range(0..1_500)).event_id);
        let expected: Vec<LedgerRow> = lines.iter().filter(|line| events.contains(&line.event_id)).cloned().collect();
        assert_eq!(line::of(&store, events).await.unwrap(), expected);
    }
    assert!(forward == lines && backward.iter().rev().eq(&lines));
    assert!(line::of(&store, lines.iter().map(|line| &line.event_id)).await.unwrap() == lines);
    assert_eq!(line::of(&store, ["", "%", &lines[0].event_id[..11]]).await.unwrap(), []);
    for batch in lines.chunk_by(|one, other| one.at == other.at) {
        assert_eq!(page::first_since(&store, CHAIN, batch[0].at).await.unwrap(), batch[0].seq);
    }
}

async fn delivery_in_a_pack_can_be_traced(db: Db) {
    let store = db.open().await;
    let line = write(&store, &[200, 200, 200]).await.remove(250);
    let delivery = line.body_json()["delivery"].as_str().unwrap().to_owned();
    let sql = "INSERT INTO receipt (delivery_id, subscription, at, receipt) VALUES ($1, 'bank', $2, 'ok')";
    store.write(sql, &[delivery.as_str().into(), line.at.into()]).await.unwrap();
    for id in [delivery, line.event_id] {
        let proofs: Vec<String> = trace::trace(&store, &id).await.unwrap().into_iter().map(|step| step.proof).collect();
        assert_eq!(proofs, ["deliver.bank#251"]);
    }
}

/// Returns a well-formed body of the second pack with the date of one entry changed.
async fn forged(store: &Store) -> String {
    let rows = store.read("SELECT body FROM ledger WHERE seq = 256", &[]).await.unwrap();
    let mut body: Value = serde_json::from_str(rows[0].str(0)).unwrap();
    let mut lines = zstd::decode_all(STANDARD.decode(body["lines"].as_str().unwrap()).unwrap().as_slice()).unwrap();
    let day = lines.windows(10).position(|text| text == b"2026-12-27").unwrap();
    lines[day + 9] = b'8';
    body["lines"] = STANDARD.encode(zstd::encode_all(lines.as_slice(), 1).unwrap()).into();
    body.to_string()
}

async fn any_tampering_with_a_pack_is_detected(db: Db) {
    let store = db.open().await;
    for (sql, fault) in [
        ("UPDATE ledger SET body = 'FORGED' WHERE seq = 256", "CH-8101 deliver.bank:129"),
        ("UPDATE ledger SET body = '{}' WHERE seq = 256", "CH-8101 deliver.bank:129"),
        ("UPDATE ledger SET at = at + 1 WHERE seq = 256", "CH-8101 deliver.bank:129"),
        ("UPDATE ledger SET hash = '00' WHERE seq = 256", "CH-8101 deliver.bank:129"),
        ("DELETE FROM ledger WHERE seq = 256", "CH-8101 deliver.bank:129"),
        ("DELETE FROM ledger WHERE seq = 384", "CH-8102 deliver.bank:256"),
        ("DELETE FROM ledger_near WHERE seq = 256 AND length(near) = 11", "CH-8101 deliver.bank:256"),
        ("UPDATE ledger_near SET tails = '' WHERE seq = 128", "CH-8101 deliver.bank:128"),
    ] {
        let lines = write(&store, &[384]).await;
        store.write(&sql.replace("FORGED", &forged(&store).await), &[]).await.unwrap();
        assert_eq!(found(&verified(&store).await), [fault], "{sql}");
        if sql.starts_with("UPDATE ledger ") {
            assert_eq!(line::of(&store, [&lines[200].event_id]).await.unwrap_err().fault().code.to_string(), "CH-8101");
            assert_eq!(line::of(&store, [&lines[300].event_id]).await.unwrap().len(), 1, "other packs stay readable");
        }
        for table in ["ledger", "ledger_head", "ledger_near"] {
            store.write(&format!("DELETE FROM {table}"), &[]).await.unwrap();
        }
    }
}

/// An archive part has at most 100,000 entries, which is not a whole number of packs.
#[tokio::test]
async fn archive_part_ends_at_a_pack_boundary() {
    let (db, folder) = (Db::new(db::Backend::Sqlite).await, tempfile::tempdir().unwrap());
    let store = db.open().await.with_archive(Arc::new(Folder(folder.path().into())));
    let mut chain = Chain::open(&store, CHAIN, key()).await.unwrap().packing(true);
    append(&store, &mut chain, &vec![Entry { body: json!(0), ..entry(0) }; 100_096]).await.unwrap();
    close(&store, &crate::ledger::keys(), clock::millis() + 1, &CancellationToken::new()).await.unwrap();
    let ends: Vec<i64> = archive::parts(&store).await.unwrap().iter().map(|part| part.last).collect();
    assert_eq!((ends, page::first_since(&store, CHAIN, 0).await.unwrap()), (vec![99_968], 99_969));
    assert_eq!((count(&store, "ledger").await, count(&store, "ledger_near").await), (1, 1));
}

/// No hash covers these columns of a pack, but damage to them fails every query for its events.
#[tokio::test]
async fn undecodable_pack_is_reported_and_not_archived() {
    let (db, folder) = (Db::new(db::Backend::Sqlite).await, tempfile::tempdir().unwrap());
    let store = db.open().await.with_archive(Arc::new(Folder(folder.path().into())));
    write(&store, &[384]).await;
    let (keys, before, cancel) = (crate::ledger::keys(), clock::millis() + 40 * clock::DAY_MS, CancellationToken::new());
    for damage in ["x''", "CAST(x'fd' AS TEXT)"] {
        store.write(&format!("UPDATE ledger SET system = {damage} WHERE seq = 256"), &[]).await.unwrap();
        assert_eq!(found(&verified(&store).await), ["CH-8101 deliver.bank:129"], "{damage}");
        assert_eq!(close(&store, &keys, before, &cancel).await.unwrap(), 0, "{damage}");
        assert_eq!(count(&store, "ledger").await, 3, "{damage}");
    }
    store.write("UPDATE ledger SET system = '' WHERE seq = 256", &[]).await.unwrap();
    assert_eq!(close(&store, &keys, before, &cancel).await.unwrap(), 384);
}
