//! The ledger archive: old rows leave the database, and queries still return the same results.

use std::{path::Path, sync::Arc, time::Duration};

use db::{ArchiveStorage, Error, Store};
use ed25519_dalek::SigningKey;
use ledger::{
    Entry, Kind,
    archive::{
        self, Folder, Share,
        close::{close, count_older},
        purge::forget,
    },
    chain::Chain,
    full_chain, line,
    root::Root,
    trace,
};
use serde_json::json;
use tempfile::TempDir;
use tokio_util::sync::CancellationToken;

use errors::Code;
use model::{
    clock,
    event::{ContentHash, DeliveryId, EventId, IdPrefix, Occurrence},
};

use crate::{
    ledger::{append, key, keys, verified},
    store::{Db, on_both},
};

mod tampering;

on_both! {
    old_rows_are_archived_and_still_found
    crash_while_archiving_loses_and_duplicates_nothing
    pending_delivery_blocks_archiving_from_its_day_on
    archiving_during_verification_is_not_an_error
    tracing_an_event_opens_only_its_own_parts
    an_occurrence_without_a_delivery_is_found_by_its_day
    export_continues_after_a_modified_part
    exporting_a_day_opens_only_its_own_parts
    lost_part_blocks_pruning_of_only_its_own_records
    parked_arrival_is_pruned_once_delivered_and_old
    reads_a_database_without_archive_tables
    refuses_to_archive_to_the_wrong_folder
    share_unmounted_while_archiving_loses_no_rows
    rows_not_signed_by_the_hub_are_not_archived
    key_rotation_does_not_block_archiving
}

const DAY: u64 = 86_400;

/// The event, occurrence and delivery IDs of record `n`. Every fourth record uses data format 1.
fn ids(n: usize) -> (EventId, Occurrence, DeliveryId) {
    let prefix = (!n.is_multiple_of(4)).then(|| IdPrefix::of_key(&["fund-payment"], &n.to_string()));
    let event = EventId::at(prefix.as_ref(), &"fund-payment".into(), "PAY", &n.to_string(), &ContentHash::of(&json!(n)), 1);
    let occurrence = Occurrence::derive(&event, &format!("file#{n}/0"));
    let delivery = DeliveryId::derive(&occurrence, &"bank".into());
    (event, occurrence, delivery)
}

/// Writes ledger entries for records that were received and delivered to a bank.
async fn deliver(store: &Store, records: std::ops::Range<usize>) {
    let day = clock::iso_date(clock::today());
    let entry = |kind, n| {
        let (event, occurrence, delivery) = ids(n);
        let body = match kind {
            Kind::Received => json!({ "occurrence": occurrence, "to": [["bank", "a", "aid"]], "division": "220100000000" }),
            _ => json!({ "occurrence": occurrence, "delivery": delivery, "subscription": "bank", "receipt": "ok" }),
        };
        let (event_id, system, dataset) = (event.as_str().to_owned(), "fund-payment".to_owned(), "assistance-payment".to_owned());
        Entry { kind, event_id, system, bookdate: day.clone(), dataset, body }
    };
    for (chain, kind) in [("router.0", Kind::Received), ("deliver.bank", Kind::Delivered)] {
        let entries: Vec<Entry> = records.clone().map(|n| entry(kind, n)).collect();
        // One chain is packed and the other is not.
        let mut chain = Chain::open(store, chain, key()).await.unwrap().packing(kind == Kind::Received);
        let mut tx = store.begin().await.unwrap();
        chain.append(&mut tx, &entries).await.unwrap();
        tx.commit().await.unwrap();
    }
}

/// A database with 2,500 records that are 450 days old, and five from today.
async fn store_with_history(db: &Db) -> (Store, TempDir) {
    let folder = tempfile::tempdir().unwrap();
    let store = db.open().await.with_archive(Arc::new(Folder(folder.path().join("archive"))));
    deliver(&store, 0..2_500).await;
    clock::advance(Duration::from_secs(450 * DAY));
    deliver(&store, 2_500..2_505).await;
    (store, folder)
}

async fn keep_400_days(store: &Store) -> Result<i64, Error> {
    let before = clock::millis() - i64::try_from(400 * DAY * 1000).unwrap();
    close(store, &keys(), before, &CancellationToken::new()).await
}

/// The sequence numbers of the router's entries after `after`, as `ledger export` reads them.
async fn exported(store: &Store, mut after: i64) -> Vec<i64> {
    let mut read = Vec::new();
    while let Some((lines, last)) = full_chain::read_after(store, "router.0", after, None, &mut Vec::new()).await.unwrap() {
        assert!(last > after, "the export does not advance");
        read.extend(lines.iter().map(|line| line.seq));
        after = last;
    }
    read
}

async fn count(store: &Store) -> i64 {
    store.read("SELECT (SELECT COUNT(*) FROM ledger) + (SELECT COUNT(*) FROM ledger_near)", &[]).await.unwrap()[0].int(0)
}

async fn old_rows_are_archived_and_still_found(db: Db) {
    let (store, _folder) = store_with_history(&db).await;
    let (event, occurrence, delivery) = ids(777);
    let (root, before) = (Root::take(&store, &keys()).await.unwrap().0, trace::trace(&store, event.as_str()).await.unwrap());
    assert_eq!(before.len(), 2);
    let old = async || count_older(&store, clock::millis() - 86_400_000).await.unwrap();
    assert_eq!(old().await, 5_000);
    assert_eq!((keep_400_days(&store).await.unwrap(), old().await), (5_000, 0));
    assert_eq!((count(&store).await, keep_400_days(&store).await.unwrap()), (10, 0));
    let report = verified(&store).await;
    assert_eq!((report.chains, report.rows, report.faults.len()), (2, 5_010, 0));
    assert_eq!(ledger::root::compare(&[root], &store, &[key().verifying_key()]).await.unwrap(), []);
    let to_json = |steps: &[trace::TraceStep]| serde_json::to_value(steps).unwrap();
    for id in [event.as_str(), occurrence.as_str(), delivery.as_str()] {
        assert_eq!(to_json(&trace::trace(&store, id).await.unwrap()), to_json(&before), "{id}");
    }
    let (event, _, delivery) = ids(776);
    assert_eq!(trace::trace(&store, delivery.as_str()).await.unwrap().len(), 2, "ID of data format 1: {event}");
    // Two events are archived, one is in the database and one does not exist.
    let events = [ids(1).0, ids(2_000).0, ids(2_502).0, ids(9_999).0];
    let found = line::received(&store, events.iter().map(EventId::as_str)).await.unwrap();
    assert_eq!(
        found.iter().map(|line| line.event_id.as_str()).collect::<Vec<_>>(),
        [events[0].as_str(), events[1].as_str(), events[2].as_str()]
    );
    // The chain continues where it left off.
    deliver(&store, 2_505..2_510).await;
    assert_eq!((verified(&store).await.rows, verified(&store).await.faults.len()), (5_020, 0));
}

async fn crash_while_archiving_loses_and_duplicates_nothing(db: Db) {
    let (store, folder) = store_with_history(&db).await;
    // A crash or a restore can leave a file that the database does not list. It must not be overwritten.
    let unknown = folder.path().join("archive/router.0/000000000001-000000002500.ndjson.zst");
    std::fs::create_dir_all(folder.path().join("archive/router.0")).unwrap();
    std::fs::write(&unknown, "other rows").unwrap();
    assert_eq!(keep_400_days(&store).await.unwrap(), 5_000);
    assert_eq!(std::fs::read(&unknown).unwrap(), b"other rows");
    // Simulate a crash after the part was recorded but before all its rows were deleted.
    let lines = archive::parts(&store).await.unwrap()[1].lines(&store).await.unwrap();
    for line in &lines[2_000..] {
        let sql = "INSERT INTO ledger (chain, seq, at, kind, event_id, system, bookdate, dataset, body, hash) \
                   VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10)";
        let texts = [&line.kind, &line.event_id, &line.system, &line.bookdate, &line.dataset, &line.body, &line.hash];
        let args = [line.chain.as_str().into(), line.seq.into(), line.at.into()];
        let args: Vec<_> = args.into_iter().chain(texts.map(|text| text.as_str().into())).collect();
        store.write(sql, &args).await.unwrap();
    }
    let report = verified(&store).await;
    assert_eq!((report.rows, report.faults.len()), (5_010, 0));
    // Rows that are in both places are exported once, even when starting in the middle of a part.
    for begins in [0, 1_234] {
        assert!(exported(&store, begins).await.into_iter().eq(begins + 1..=2_505));
    }
    assert_eq!(trace::trace(&store, ids(2_400).0.as_str()).await.unwrap().len(), 2);
    assert_eq!((keep_400_days(&store).await.unwrap(), count(&store).await), (0, 10));
}

async fn pending_delivery_blocks_archiving_from_its_day_on(db: Db) {
    let (store, _folder) = store_with_history(&db).await;
    let old = clock::day_of(clock::millis() - i64::try_from(450 * DAY * 1000).unwrap());
    let sql = "INSERT INTO arrival (occurrence, system, bookdate, state, open, parked) VALUES ('o', 'fund-payment', $1, 'dispatched', 2, $2)";
    store.write(sql, &[old.into(), 0.into()]).await.unwrap();
    assert_eq!(keep_400_days(&store).await.unwrap(), 0, "it may have to be sent again");
    // Parked for one receiver and pending for the other.
    store.write("UPDATE arrival SET parked = 1", &[]).await.unwrap();
    let dead_letter = "INSERT INTO dead (id, state, stage, subscription, partition_key, event_id, occurrence, system, bookdate, dataset, code, faults, body, at, note, place) \
                  VALUES ('l', 'parked', 'deliver', 'bank', 'k', 'e', 'o', 's', 'd', 'd', '', '[]', '', 0, '', 1)";
    store.write(dead_letter, &[]).await.unwrap();
    assert_eq!(keep_400_days(&store).await.unwrap(), 0);
    store.write("UPDATE arrival SET open = 1", &[]).await.unwrap();
    assert_eq!(keep_400_days(&store).await.unwrap(), 5_000, "the dead letter does not depend on the ledger");
}

async fn reads_a_database_without_archive_tables(db: Db) {
    let store = db.open().await;
    deliver(&store, 0..3).await;
    for table in ["ledger_mark", "ledger_near", "ledger_part", "ledger_shelf"] {
        store.write(&format!("DROP TABLE {table}"), &[]).await.unwrap();
    }
    assert_eq!((verified(&store).await.rows, verified(&store).await.faults.len()), (6, 0));
    assert_eq!(trace::trace(&store, ids(1).0.as_str()).await.unwrap().len(), 2);
    assert!(trace::trace(&store, ids(9).0.as_str()).await.unwrap().is_empty());
}

fn change(file: &Path, from: &str, to: &str) {
    let text = String::from_utf8(zstd::decode_all(std::fs::read(file).unwrap().as_slice()).unwrap()).unwrap();
    let changed = text.replacen(from, to, 1);
    assert_ne!(text, changed);
    std::fs::write(file, zstd::encode_all(changed.as_bytes(), 1).unwrap()).unwrap();
}

async fn faults(store: &Store) -> String {
    verified(store).await.faults.iter().map(|fault| format!("{fault}\n")).collect()
}

/// Nearly every part contains events with a similar ID prefix. Tracing a new record must not open them.
async fn tracing_an_event_opens_only_its_own_parts(db: Db) {
    let (store, folder) = store_with_history(&db).await;
    keep_400_days(&store).await.unwrap();
    std::fs::remove_dir_all(folder.path().join("archive")).unwrap();
    for n in 2_500..2_505 {
        assert_eq!(trace::trace(&store, ids(n).0.as_str()).await.unwrap().len(), 2);
    }
    store.write("UPDATE ledger_part SET mark_rows = 0", &[]).await.unwrap();
    assert!(trace::trace(&store, ids(2_501).0.as_str()).await.is_err(), "a part without marks is read");
}

async fn an_occurrence_without_a_delivery_is_found_by_its_day(db: Db) {
    let (store, _folder) = store_with_history(&db).await;
    let sql = "INSERT INTO arrival (occurrence, system, bookdate, state, open, parked) VALUES ($1, 'fund-payment', $2, 'duplicate', 0, 0)";
    store.write(sql, &[ids(2_503).1.as_str().into(), clock::iso_date(clock::today()).into()]).await.unwrap();
    assert_eq!(trace::trace(&store, ids(2_503).1.as_str()).await.unwrap().len(), 2);
    keep_400_days(&store).await.unwrap();
    assert!(trace::trace(&store, &ids(7).1.as_str()[..12]).await.unwrap().is_empty(), "an ID prefix must not match");
}

/// The error codes that an export reports for the router's first part.
async fn export_error_codes(store: &Store) -> Vec<Code> {
    let mut faults = Vec::new();
    full_chain::read_after(store, "router.0", i64::MIN, None, &mut faults).await.unwrap();
    faults.iter().map(|fault| fault.code).collect()
}

async fn export_continues_after_a_modified_part(db: Db) {
    let (store, folder) = store_with_history(&db).await;
    keep_400_days(&store).await.unwrap();
    let part = archive::parts(&store).await.unwrap().into_iter().find(|part| part.chain == "router.0").unwrap();
    change(&folder.path().join("archive").join(&part.file), "\"seq\":2500,", "\"seq\":7,");
    assert!(exported(&store, i64::MIN).await.into_iter().eq((1..2_500).chain([7]).chain(2_501..=2_505)));
    assert_eq!(export_error_codes(&store).await, [archive::ARCHIVE_UNAVAILABLE]);
    // It also continues after a lost part.
    std::fs::write(folder.path().join("archive").join(&part.file), "").unwrap();
    assert!(exported(&store, i64::MIN).await.into_iter().eq(2_501..=2_505));
    assert_eq!(export_error_codes(&store).await, [archive::ARCHIVE_UNAVAILABLE]);
}

#[tokio::test]
async fn search_continues_after_a_lost_part() {
    let folder = tempfile::tempdir().unwrap();
    let (files, url) = (folder.path().join("archive"), format!("sqlite://{}", folder.path().join("hub.db").display()));
    let store = Store::open(&url).await.unwrap().with_archive(Arc::new(Folder(files.clone())));
    store.migrate().await.unwrap();
    deliver(&store, 0..3).await;
    close(&store, &keys(), clock::millis() + 60 * clock::DAY_MS, &CancellationToken::new()).await.unwrap();
    std::fs::remove_dir_all(files.join("deliver.bank")).unwrap();
    let done = crate::support::program::expect(1, &["archive", "search", "--data", folder.path().to_str().unwrap()]);
    assert!(done.stderr.contains("CH-8105 deliver.bank/"), "{}", done.stderr);
    assert_eq!(done.stdout.matches("router.0").count(), 3, "{}", done.stdout);
}

async fn exporting_a_day_opens_only_its_own_parts(db: Db) {
    let folder = tempfile::tempdir().unwrap();
    let store = db.open().await.with_archive(Arc::new(Folder(folder.path().into())));
    // The rows have the booking date 2017-07-03 but are written years later.
    write(&store, "router.0", &key(), "true").await;
    assert_eq!(keep_nothing(&store).await.unwrap(), 3);
    let opened = async |day: &str| {
        full_chain::read_after(&store, "router.0", i64::MIN, Some(full_chain::DayFilter::BookDate(day)), &mut Vec::new())
            .await
            .unwrap()
            .map(|(lines, last)| (lines.len(), last))
    };
    for (day, lines) in [("2017-07-02", 0), ("2017-07-03", 3), ("2017-07-04", 0)] {
        assert_eq!(opened(day).await, Some((lines, 3)), "{day}");
    }
    // Filtering by write date finds deliveries and decisions that came after the booking date.
    let part = store.read("SELECT until FROM ledger_part", &[]).await.unwrap().remove(0);
    for (day, count) in [("2017-07-03".to_owned(), 0), (model::clock::day_of(part.int(0)), 3)] {
        let day = full_chain::DayFilter::Written(&day);
        let (lines, _) = full_chain::read_after(&store, "router.0", i64::MIN, Some(day), &mut Vec::new()).await.unwrap().unwrap();
        assert!(lines.len() == count && lines.last().is_none_or(|line| day.has(line)), "{day:?}");
    }
    store.write("DELETE FROM ledger_shelf WHERE shelf = 'day 2017-07-03'", &[]).await.unwrap();
    assert!(faults(&store).await.contains("CH-8101"), "that would hide rows from an export");
    store.write("DELETE FROM ledger_shelf WHERE shelf = 'days'", &[]).await.unwrap();
    assert_eq!(opened("2017-07-03").await, Some((3, 3)), "a part whose days were not noted is read");
    assert_eq!(faults(&store).await, "");
}

async fn lost_part_blocks_pruning_of_only_its_own_records(db: Db) {
    let folder = tempfile::tempdir().unwrap();
    let store = db.open().await.with_archive(Arc::new(Folder(folder.path().into())));
    let sql = "INSERT INTO arrival (occurrence, system, bookdate, state, open, parked) VALUES ($1, 'fund-payment', $2, 'dispatched', 0, 0)";
    for n in 0..2 {
        deliver(&store, n..n + 1).await;
        store.write(sql, &[ids(n).1.as_str().into(), clock::iso_date(clock::today()).into()]).await.unwrap();
        clock::advance(Duration::from_secs(450 * DAY));
        assert_eq!(keep_400_days(&store).await.unwrap(), 2);
    }
    std::fs::write(folder.path().join("router.0/000000000001-000000000001.ndjson.zst"), "").unwrap();
    let stop = CancellationToken::new();
    let error = forget(&store, clock::millis(), &stop).await.unwrap_err();
    assert_eq!(error.fault().code, archive::ARCHIVE_UNAVAILABLE);
    let left = store.read("SELECT occurrence FROM arrival", &[]).await.unwrap();
    assert_eq!(left.iter().map(|row| row.text(0)).collect::<Vec<_>>(), [ids(0).1.as_str()]);
    stop.cancel();
    assert_eq!(forget(&store, clock::millis(), &stop).await.unwrap(), 0, "a stopping process must not read archive files");
}

async fn parked_arrival_is_pruned_once_delivered_and_old(db: Db) {
    let (store, _folder) = store_with_history(&db).await;
    keep_400_days(&store).await.unwrap();
    let sql = "INSERT INTO arrival (occurrence, system, bookdate, state, open, parked) VALUES ($1, 'toy', '2017-07-03', 'dispatched', 1, 1)";
    store.write(sql, &[ids(1).1.as_str().into()]).await.unwrap();
    let forgotten = async || forget(&store, clock::millis() - 400 * clock::DAY_MS, &CancellationToken::new()).await.unwrap();
    assert_eq!(forgotten().await, 0);
    store.write("UPDATE arrival SET open = 0, parked = 0", &[]).await.unwrap();
    clock::advance(Duration::from_secs(450 * DAY));
    keep_400_days(&store).await.unwrap();
    assert_eq!(forgotten().await, 1);
}

/// An archive that runs the hourly archiving job on every read.
struct Busy(Folder, Store);

#[async_trait::async_trait]
impl ArchiveStorage for Busy {
    async fn put(&self, name: &str, bytes: Vec<u8>) -> std::io::Result<()> {
        self.0.put(name, bytes).await
    }

    async fn get(&self, name: &str) -> std::io::Result<Vec<u8>> {
        keep_400_days(&self.1).await.unwrap();
        self.0.get(name).await
    }
}

/// Rows that are archived after verification has listed the parts must not be reported as deleted.
async fn archiving_during_verification_is_not_an_error(db: Db) {
    let (store, folder) = store_with_history(&db).await;
    keep_400_days(&store).await.unwrap();
    clock::advance(Duration::from_secs(450 * DAY));
    deliver(&store, 2_505..2_510).await;
    let busy = store.clone().with_archive(Arc::new(Busy(Folder(folder.path().join("archive")), store.clone())));
    let report = verified(&busy).await;
    assert_eq!((report.faults, report.rows, archive::parts(&store).await.unwrap().len()), (vec![], 5_020, 4));
}

async fn keep_nothing(store: &Store) -> Result<i64, Error> {
    close(store, &keys(), clock::millis() + 40 * 86_400_000, &CancellationToken::new()).await
}

/// If the share is not mounted, rows must not be archived to the local disk.
async fn refuses_to_archive_to_the_wrong_folder(db: Db) {
    let folder = tempfile::tempdir().unwrap();
    let store = db.open().await.with_archive(Arc::new(Share(Folder(folder.path().join("shared")))));
    deliver(&store, 0..3).await;
    // This also holds for the first files, when only the mount point exists.
    std::fs::create_dir(folder.path().join("shared")).unwrap();
    assert_eq!(keep_nothing(&store).await.unwrap_err().fault().code, archive::ARCHIVE_UNAVAILABLE);
    std::fs::write(folder.path().join("shared/.civilhub"), "").unwrap();
    assert_eq!(keep_nothing(&store).await.unwrap(), 6);
    deliver(&store, 3..5).await;
    let local = folder.path().join("own");
    let error = keep_nothing(&store.clone().with_archive(Arc::new(Folder(local.clone())))).await.unwrap_err();
    assert_eq!((error.fault().code, local.exists()), (archive::ARCHIVE_UNAVAILABLE, false));
    assert_eq!(keep_nothing(&store).await.unwrap(), 4);
}

/// A folder that is replaced by an empty one as soon as a router file is written.
struct Unmounted(Folder);

#[async_trait::async_trait]
impl ArchiveStorage for Unmounted {
    async fn put(&self, name: &str, bytes: Vec<u8>) -> std::io::Result<()> {
        if name.starts_with("router.") {
            std::fs::rename(&self.0.0, self.0.0.with_extension("away"))?;
        }
        self.0.put(name, bytes).await
    }

    async fn get(&self, name: &str) -> std::io::Result<Vec<u8>> {
        self.0.get(name).await
    }
}

/// Files written to the bare mount point would be hidden once the share is mounted again.
async fn share_unmounted_while_archiving_loses_no_rows(db: Db) {
    let folder = tempfile::tempdir().unwrap();
    let shared = folder.path().join("shared");
    let store = db.open().await.with_archive(Arc::new(Folder(shared.clone())));
    deliver(&store, 0..3).await;
    let error = keep_nothing(&store.clone().with_archive(Arc::new(Unmounted(Folder(shared.clone()))))).await.unwrap_err();
    assert_eq!(error.fault().code, archive::ARCHIVE_UNAVAILABLE);
    std::fs::remove_dir_all(&shared).unwrap();
    std::fs::rename(shared.with_extension("away"), &shared).unwrap();
    assert_eq!(keep_nothing(&store).await.unwrap(), 3);
    assert_eq!(faults(&store).await, "");
}

/// Appends three rows with this text.
async fn write(store: &Store, chain: &str, key: &Arc<SigningKey>, text: &str) {
    let [event_id, system, bookdate, dataset] = ["e", "s", "2017-07-03", "d"].map(str::to_owned);
    let entry = Entry { kind: Kind::Delivered, event_id, system, bookdate, dataset, body: json!(text) };
    append(store, &mut Chain::open(store, chain, Arc::clone(key)).await.unwrap(), &vec![entry; 3]).await.unwrap();
}

/// A valid hash chain alone must not be enough for the hub to sign an archive part.
async fn rows_not_signed_by_the_hub_are_not_archived(db: Db) {
    let folder = tempfile::tempdir().unwrap();
    let store = db.open().await.with_archive(Arc::new(Folder(folder.path().into())));
    let forger = Arc::new(SigningKey::from_bytes(&[8; 32]));
    let forged = ["deliver.continued", "deliver.forged", "deliver.hidden", "deliver.rewritten"];
    write(&store, "deliver.rewritten", &key(), "true").await;
    write(&store, "router.0", &key(), "true").await;
    let is_rewritten = "WHERE chain = 'deliver.rewritten'";
    let head = store.read(&format!("SELECT hash, signature FROM ledger_head {is_rewritten}"), &[]).await.unwrap();
    for table in ["ledger", "ledger_head"] {
        store.write(&format!("DELETE FROM {table} {is_rewritten}"), &[]).await.unwrap();
    }
    for chain in forged {
        write(&store, chain, &forger, "false").await;
    }
    let sql = format!("UPDATE ledger_head SET hash = $1, signature = $2 {is_rewritten}");
    store.write(&sql, &[head[0].str(0).into(), head[0].str(1).into()]).await.unwrap();
    // The checkpoint that covers a part may be among the recent rows.
    clock::advance(Duration::from_secs(450 * DAY));
    for chain in ["deliver.continued", "deliver.hidden", "router.0"] {
        write(&store, chain, &key(), "true").await;
    }
    store.write("DELETE FROM ledger_checkpoint WHERE chain = 'deliver.hidden'", &[]).await.unwrap();
    assert_eq!(keep_400_days(&store).await.unwrap(), 3);
    assert_eq!(archive::parts(&store).await.unwrap()[0].chain, "router.0", "the genuine chain sorts after all forged ones");
    let faults = faults(&store).await;
    assert!(forged.iter().all(|chain| faults.contains(chain)), "{faults}");
}

async fn key_rotation_does_not_block_archiving(db: Db) {
    let folder = tempfile::tempdir().unwrap();
    let store = db.open().await.with_archive(Arc::new(Folder(folder.path().into())));
    let new = keys().next().unwrap();
    for key in [&key(), &new.ledger] {
        write(&store, "router.0", key, "true").await;
    }
    // The count includes the `continued` row.
    assert_eq!(close(&store, &new, clock::millis() + 40 * 86_400_000, &CancellationToken::new()).await.unwrap(), 7);
}
