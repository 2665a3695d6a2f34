//! Long-term effects on a lake: many commits, day boundaries and damaged files.

use std::fs;

use deltalake_core::DeltaTableBuilder;

use super::*;

fn files(folder: &Path) -> Vec<PathBuf> {
    let mut files: Vec<PathBuf> = fs::read_dir(folder).unwrap().flatten().map(|entry| entry.path()).collect();
    files.sort();
    files
}

fn bytes(folder: &Path) -> u64 {
    files(folder).iter().map(|file| if file.is_dir() { bytes(file) } else { file.metadata().unwrap().len() }).sum()
}

fn payment(id: &str) -> [Delivery; 1] {
    [delivery("assistance-payment", id, json!({ "amount": "1.00" }))]
}

#[tokio::test]
async fn checkpoints_are_thinned_and_every_version_is_still_read() {
    let bench = LakeFixture::new();
    let options = || LakeOptions { checkpoint_every: 1, small_files: usize::MAX, ..LakeOptions::default() };
    let target = bench.open(options()).await;
    for number in 0..24 {
        target.deliver(&people(number..number + 1)).await;
        target.maintain().await.unwrap();
    }
    let table = bench.root().join("person");
    let checkpoints =
        || files(&table.join("_delta_log")).iter().filter(|file| file.extension() == Some("parquet".as_ref())).count();
    assert_eq!(checkpoints(), 24);
    // A process sweeps in its first maintenance round, so frequent restarts do not prevent sweeps.
    let next = bench.open(options()).await;
    next.maintain().await.unwrap();
    assert_eq!(checkpoints(), 17);
    for version in [0, 1, 5, 8, 9, 24] {
        let builder = DeltaTableBuilder::from_url(url::Url::from_directory_path(&table).unwrap()).unwrap();
        let then = builder.with_version(version).load().await.unwrap();
        assert_eq!(then.get_file_uris().await.unwrap().count() as u64, version);
    }
    assert_eq!(next.bytes().await.unsigned_abs(), bytes(&table), "the log is counted too");
    assert_eq!((delivered(&target.deliver(&people(24..25)).await), bench.counts().await["person"]), (1, 25));
}

#[tokio::test]
async fn compaction_does_not_rewrite_a_large_file() {
    let bench = LakeFixture::new();
    let target = bench.open(LakeOptions { small_files: 3, ..LakeOptions::default() }).await;
    target.deliver(&people(0..100)).await;
    for number in 100..103 {
        target.deliver(&people(number..number + 1)).await;
    }
    let merged = &target.maintain().await.unwrap().compacted[0];
    assert_eq!((merged.files, merged.rows, bench.counts().await["person"]), (3, 3, 103));
}

/// Other engines may omit statistics. Such a file must not count as empty.
#[tokio::test]
async fn a_file_without_statistics_is_merged() {
    let bench = LakeFixture::new();
    let target = bench.open(LakeOptions::default()).await;
    target.deliver(&people(0..2)).await;
    target.deliver(&people(2..5)).await;
    let commit = bench.root().join("person/_delta_log/00000000000000000001.json");
    let bare = |line: &str| {
        let mut action: Value = serde_json::from_str(line).unwrap();
        if let Some(Value::Object(add)) = action.get_mut("add") {
            add.remove("stats");
        }
        action.to_string()
    };
    let actions: Vec<String> = fs::read_to_string(&commit).unwrap().lines().map(bare).collect();
    fs::write(&commit, actions.join("\n")).unwrap();
    assert_eq!(bench.counts().await["person"], 3);
    let next = bench.open(LakeOptions { small_files: 1, ..LakeOptions::default() }).await;
    let merged = &next.maintain().await.unwrap().compacted[0];
    assert_eq!((merged.files, merged.rows, bench.counts().await["person"]), (2, 5, 5));
}

#[tokio::test]
async fn broken_file_does_not_block_other_maintenance() {
    let bench = LakeFixture::new();
    let target = bench.open(LakeOptions { small_files: 1, dedup_window: Duration::ZERO, ..LakeOptions::default() }).await;
    for id in ["p1", "p2", "p3"] {
        target.deliver(&payment(id)).await;
    }
    target.deliver(&people(0..1)).await;
    target.deliver(&people(1..2)).await;
    let day = files(&bench.root().join("assistance-payment")).pop().unwrap();
    fs::write(&files(&day)[0], "no parquet").unwrap();
    assert!(target.maintain().await.unwrap_err().to_string().contains("assistance-payment"));
    assert_eq!(bench.parquet_files("person"), 3, "two and what they were merged into");
    let left =
        bench.store().await.read("SELECT COUNT(*) FROM lake_batch WHERE dataset = 'assistance-payment'", &[]).await.unwrap();
    assert_eq!(left[0].int(0), 0);
}

#[tokio::test]
async fn maintenance_continues_and_reports_each_broken_table() {
    let bench = LakeFixture::new();
    let target = bench.open(LakeOptions { small_files: 1, ..LakeOptions::default() }).await;
    let corrupt = |dataset: &str| {
        let day = files(&bench.root().join(dataset)).pop().unwrap();
        for file in files(&day) {
            fs::write(file, "no parquet").unwrap();
        }
    };
    let failures = async || {
        let mut errors = Vec::new();
        target.run_maintenance(|| true, |error| errors.push(error.to_string())).await;
        errors
    };
    for id in ["p1", "p2"] {
        target.deliver(&payment(id)).await;
    }
    for some in [0..1, 1..2, 2..7] {
        target.deliver(&people(some)).await;
    }
    corrupt("assistance-payment");
    assert_eq!(failures().await.len(), 1, "not once in every round");
    assert_eq!(bench.parquet_files("person"), 5, "three, the merge of the small two, and that of all");
    target.deliver(&people(7..8)).await;
    corrupt("person");
    let errors = failures().await;
    assert!(errors.len() == 2 && errors[0].contains("`assistance-payment`") && errors[1].contains("`person`"), "{errors:?}");
}

/// The final round of `serve --once` can overlap the background loop. They must not compact the same files.
#[tokio::test]
async fn concurrent_maintenance_runs_are_serialised() {
    let bench = LakeFixture::new();
    let target = bench.open(LakeOptions { small_files: 1, ..LakeOptions::default() }).await;
    target.deliver(&people(0..1)).await;
    target.deliver(&people(1..2)).await;
    let maintain = || Box::pin(target.run_maintenance(|| true, drop));
    tokio::join!(maintain(), maintain());
    assert_eq!(bench.parquet_files("person"), 3, "two and what they were merged into");
}

/// `row_taken_at` orders versions with the same sequence, so it must be monotonic.
#[tokio::test]
async fn row_times_increase_when_the_clock_goes_back() {
    let bench = LakeFixture::new();
    let store = bench.store().await;
    bench.open(LakeOptions::default()).await.deliver(&people(0..1)).await;
    store.write("UPDATE lake_batch SET at = at + 86400000", &[]).await.unwrap();
    let target = bench.open(LakeOptions::default()).await;
    target.deliver(&people(1..2)).await;
    target.deliver(&people(2..3)).await;
    let batches = store.read("SELECT at FROM lake_batch ORDER BY txn_version", &[]).await.unwrap();
    let taken: Vec<i64> = batches.iter().map(|row| row.int(0)).collect();
    assert!(taken.len() == 3 && taken.is_sorted_by(|one, next| one < next), "{taken:?}");
}

/// A hub writes up to 60 batches per minute and table, so one round must prune far more than that.
#[tokio::test]
async fn intent_log_is_pruned_as_fast_as_it_is_written() {
    let bench = LakeFixture::new();
    let (target, store) = (bench.open(LakeOptions::default()).await, bench.store().await);
    let numbers = "WITH RECURSIVE n (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM n WHERE n < 1500)";
    let batches = format!("{numbers} INSERT INTO lake_batch SELECT n, 'person', 'a', n, 'done', n, 100, 0 FROM n");
    store.write(&batches, &[]).await.unwrap();
    store.write("INSERT INTO lake_delivery SELECT CAST(batch_id AS TEXT), batch_id FROM lake_batch", &[]).await.unwrap();
    target.deliver(&people(0..2)).await;
    assert_eq!(lake::busiest(&store, 0).await.unwrap(), Some(("person".to_owned(), 1_501)));
    assert_eq!(lake::busiest(&store, clock::millis() - 60_000).await.unwrap(), Some(("person".to_owned(), 1)));
    assert_eq!(target.maintain().await.unwrap().pruned, 1_500);
    assert_eq!(store.read("SELECT COUNT(*) FROM lake_delivery", &[]).await.unwrap()[0].int(0), 2);
}

#[tokio::test]
async fn log_with_a_missing_commit_gives_no_receipts_until_repaired() {
    for version in [1, 2] {
        let bench = LakeFixture::new();
        let target = bench.open(LakeOptions::default()).await;
        for number in 0..3 {
            assert_eq!(delivered(&target.deliver(&people(number..number + 1)).await), 1);
        }
        let lost = bench.root().join(format!("person/_delta_log/{version:020}.json"));
        let moved = bench.folder.path().join("kept.json");
        fs::rename(&lost, &moved).unwrap();
        for number in [3, 3, 4] {
            let outcomes = target.deliver(&people(number..number + 1)).await;
            std::assert_matches!(outcomes[..], [Outcome::Unavailable { .. }], "without {version}: {outcomes:?}");
        }
        assert!(target.maintain().await.is_err());
        assert!(!lost.exists(), "another commit in its place would hide that rows are missing");
        assert!(LakeTarget::open(&bench.location().0, bench.store().await, &schemas(), LakeOptions::default()).await.is_err());
        fs::rename(&moved, &lost).unwrap();
        assert_eq!((delivered(&target.deliver(&people(3..5)).await), bench.counts().await["person"]), (2, 5));
    }
}

/// This happens when the lake is restored from an older backup than the database.
#[tokio::test]
async fn lost_log_tail_is_reported_until_restored() {
    let bench = LakeFixture::new();
    let target = bench.open(LakeOptions::default()).await;
    for range in [0..1, 1..3] {
        target.deliver(&people(range)).await;
    }
    let store = bench.store().await;
    let last = bench.root().join("person/_delta_log/00000000000000000002.json");
    let moved = bench.folder.path().join("kept.json");
    fs::rename(&last, &moved).unwrap();
    assert_eq!(delivered(&bench.open(LakeOptions::default()).await.deliver(&people(3..4)).await), 1);
    bench.open(LakeOptions::default()).await;
    assert_eq!(lake::missing(&store).await.unwrap()[0].rows, 2, "a later commit does not hide them");
    fs::rename(&moved, &last).unwrap();
    bench.open(LakeOptions::default()).await;
    assert_eq!(lake::missing(&store).await.unwrap()[0].rows, 1, "only what was written in their place");
}

/// If it reused a number that the table has passed, the batch would wrongly count as written.
#[tokio::test]
async fn idle_writer_does_not_reuse_an_old_batch_number() {
    let bench = LakeFixture::new();
    let (idle, busy) = (bench.open(LakeOptions::default()).await, bench.open(LakeOptions::default()).await);
    for range in [0..1, 1..2] {
        busy.deliver(&people(range)).await;
    }
    let store = bench.store().await;
    store.write("DELETE FROM lake_batch WHERE txn_version = 1", &[]).await.unwrap();
    assert_eq!((delivered(&idle.deliver(&people(2..3)).await), bench.counts().await["person"]), (1, 3));
    assert!(lake::missing(&store).await.unwrap().is_empty());
    // After ninety idle days the intent log has no number left to compare with.
    store.write("DELETE FROM lake_batch", &[]).await.unwrap();
    busy.maintain().await.unwrap();
    assert_eq!(busy.deliver(&people(3..4)).await, [Outcome::Delivered { receipt: "delta:civilhub-hub/person@4".into() }]);
}

/// The loss must be recorded even if maintenance is the first to reload the table.
#[tokio::test]
async fn log_truncated_at_its_gap_is_reported_as_lost_rows() {
    let bench = LakeFixture::new();
    let target = bench.open(LakeOptions::default()).await;
    for range in [0..1, 1..3] {
        target.deliver(&people(range)).await;
    }
    let remove = |version: u64| fs::remove_file(bench.root().join(format!("person/_delta_log/{version:020}.json"))).unwrap();
    remove(1);
    assert_eq!(delivered(&target.deliver(&people(3..4)).await), 0);
    remove(2);
    target.maintain().await.unwrap();
    assert_eq!(delivered(&target.deliver(&people(3..4)).await), 1);
    assert_eq!(lake::missing(&bench.store().await).await.unwrap()[0].rows, 3);
}

/// With a new log, the first sweep would remove the old data files.
#[tokio::test]
async fn refuses_to_create_a_log_next_to_orphaned_data_files() {
    let bench = LakeFixture::new();
    bench.open(LakeOptions::default()).await.deliver(&people(0..3)).await;
    let log = bench.root().join("person/_delta_log");
    fs::remove_dir_all(&log).unwrap();
    let opened = LakeTarget::open(&bench.location().0, bench.store().await, &schemas(), LakeOptions::default()).await;
    let fault = opened.err().unwrap().fault();
    assert!(fault.code == lake::UNREACHABLE && fault.message.contains("no log") && !log.exists(), "{fault}");
    fs::rename(bench.root().join("person"), bench.folder.path().join("kept")).unwrap();
    assert_eq!(delivered(&bench.open(LakeOptions::default()).await.deliver(&people(3..4)).await), 1);
    assert_eq!(lake::missing(&bench.store().await).await.unwrap()[0].rows, 3);
}

/// Options with which every maintenance round removes all unreferenced files.
fn sweeping() -> LakeOptions {
    LakeOptions { file_retention: Duration::ZERO, sweep_every: Duration::ZERO, ..LakeOptions::default() }
}

/// After a log is restored from an older backup, the sweep must keep the files whose rows are reported missing.
#[tokio::test]
async fn sweep_keeps_the_files_of_lost_rows() {
    let bench = LakeFixture::new();
    let first = bench.open(sweeping()).await;
    for range in [0..1, 1..3] {
        first.deliver(&people(range)).await;
    }
    fs::remove_file(bench.root().join("person/_delta_log/00000000000000000002.json")).unwrap();
    let next = bench.open(sweeping()).await;
    assert_eq!(delivered(&next.deliver(&people(3..4)).await), 1);
    // Replaced files of other days, which a checkpoint has forgotten.
    for day in ["2017-07-03", "2999-01-01"] {
        let folder = bench.root().join(format!("person/ingest_date={day}"));
        fs::create_dir(&folder).unwrap();
        fs::write(folder.join("part-a.zstd.parquet"), "rows").unwrap();
    }
    assert_eq!((next.maintain().await.unwrap().removed, bench.parquet_files("person")), (2, 3));
    // Simulate ninety days passing.
    bench.store().await.write("DELETE FROM lake_batch", &[]).await.unwrap();
    assert_eq!((next.maintain().await.unwrap().removed, bench.parquet_files("person")), (1, 2));
}

/// A share is mounted late over a table that the hub created. The sweep must not treat the real table's files as unreferenced.
#[tokio::test]
async fn sweep_keeps_the_files_of_a_table_that_replaced_another() {
    let (bench, share) = (LakeFixture::new(), LakeFixture::new());
    let real = share.open(sweeping()).await;
    for range in [0..1, 1..3] {
        real.deliver(&people(range)).await;
    }
    let target = bench.open(sweeping()).await;
    target.deliver(&people(3..4)).await;
    fs::rename(bench.root().join("person"), bench.folder.path().join("under")).unwrap();
    fs::rename(share.root().join("person"), bench.root().join("person")).unwrap();
    target.maintain().await.unwrap();
    assert_eq!(bench.parquet_files("person"), 2);
}

/// Both logs have the same length, so the writer must detect the switch by other means.
#[tokio::test]
async fn rows_hidden_by_a_late_mount_are_reported_as_lost() {
    for is_maintenance_first in [false, true] {
        let bench = LakeFixture::new();
        let (store, share) = (bench.store().await, bench.folder.path().join("share"));
        bench.open(LakeOptions::default()).await.deliver(&people(0..1)).await;
        fs::rename(bench.root(), &share).unwrap();
        bench.allow_new_lake();
        let target = bench.open(LakeOptions { small_files: 1, ..LakeOptions::default() }).await;
        target.deliver(&people(1..3)).await;
        fs::rename(bench.root(), bench.folder.path().join("under")).unwrap();
        fs::rename(&share, bench.root()).unwrap();
        if is_maintenance_first {
            target.maintain().await.unwrap();
            assert_eq!(lake::missing(&store).await.unwrap()[0].rows, 2, "without a delivery");
        }
        assert_eq!(delivered(&target.deliver(&people(3..4)).await), 1);
        assert_eq!(lake::missing(&store).await.unwrap()[0].rows, 2);
        assert_eq!((target.maintain().await.unwrap().compacted[0].rows, bench.counts().await["person"]), (2, 2));
    }
}

/// Rows written to the bare mount point would be hidden once the share is back.
#[tokio::test]
async fn nothing_is_written_while_the_share_is_unmounted() {
    let bench = LakeFixture::new();
    let (target, share) = (bench.open(LakeOptions::default()).await, bench.folder.path().join("share"));
    target.deliver(&people(0..1)).await;
    fs::rename(bench.root(), &share).unwrap();
    fs::create_dir(bench.root()).unwrap();
    assert_eq!(delivered(&target.deliver(&people(1..2)).await), 0);
    assert!(target.maintain().await.is_err());
    fs::remove_dir(bench.root()).unwrap();
    fs::rename(&share, bench.root()).unwrap();
    assert_eq!((delivered(&target.deliver(&people(1..2)).await), bench.counts().await["person"]), (1, 2));
    assert!(lake::missing(&bench.store().await).await.unwrap().is_empty());
}

/// The log retention is the default of version 0.1.0 and is upgraded. The file retention is custom and stays.
#[tokio::test]
async fn existing_tables_get_the_current_default_retention() {
    let bench = LakeFixture::new();
    let hours = |hours: u64| Duration::from_secs(hours * 3_600);
    let former = LakeOptions { log_retention: hours(48), file_retention: hours(24), ..LakeOptions::default() };
    drop(bench.open(former).await);
    drop(bench.open(LakeOptions::default()).await);
    let log = fs::read_dir(bench.root().join("person/_delta_log")).unwrap().flatten();
    let mut commits: Vec<PathBuf> =
        log.map(|entry| entry.path()).filter(|path| path.extension() == Some("json".as_ref())).collect();
    commits.sort();
    let last = fs::read_to_string(commits.last().unwrap()).unwrap();
    assert!(last.contains(r#""delta.logRetentionDuration":"interval 2592000 seconds""#), "{last}");
    assert!(last.contains(r#""delta.deletedFileRetentionDuration":"interval 86400 seconds""#), "{last}");
    drop(bench.open(LakeOptions::default()).await);
    assert_eq!(fs::read_dir(bench.root().join("person/_delta_log")).unwrap().count(), commits.len(), "done once");
    for _ in 0..2 {
        drop(bench.open(LakeOptions::default().with_retention(hours(72))).await);
    }
    let entry = |version: usize| fs::read_to_string(bench.root().join(format!("person/_delta_log/{version:020}.json")));
    assert_eq!(entry(commits.len()).unwrap().rsplit_once("metaData").unwrap().1.matches("interval 259200 seconds").count(), 2);
    assert!(entry(commits.len() + 1).is_err(), "what the settings say is set once too");
}

#[tokio::test]
async fn intent_log_prunes_old_batches() {
    let bench = LakeFixture::new();
    let target = bench.open(LakeOptions { dedup_window: Duration::ZERO, ..LakeOptions::default() }).await;
    target.deliver(&people(0..2)).await;
    tokio::time::sleep(Duration::from_millis(5)).await;
    assert_eq!(target.maintain().await.unwrap().pruned, 1);
    let rows = bench.store().await.read("SELECT COUNT(*) FROM lake_delivery", &[]).await.unwrap();
    assert_eq!(rows[0].int(0), 0);
    assert_eq!(delivered(&target.deliver(&people(2..4)).await), 2);
    drop(target);
    let again = bench.open(LakeOptions::default()).await;
    let next = again.deliver(&people(4..5)).await;
    assert_eq!(next[0], Outcome::Delivered { receipt: "delta:civilhub-hub/person@3".into() }, "numbers go on");
}
