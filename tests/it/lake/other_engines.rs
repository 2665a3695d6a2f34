//! Tables on which another engine has worked while the hub was stopped.

use std::{fs, time::SystemTime};

use super::*;

const DAY: Duration = Duration::from_secs(86_400);

/// A table of three rows in three commits, with a checkpoint of the second.
async fn written() -> LakeFixture {
    let bench = LakeFixture::new();
    let target = bench.open(LakeOptions { checkpoint_every: 2, ..LakeOptions::default() }).await;
    for number in 0..3 {
        target.deliver(&people(number..number + 1)).await;
        target.maintain().await.unwrap();
    }
    bench
}

impl LakeFixture {
    fn entry(&self, version: u64, kind: &str) -> PathBuf {
        self.root().join(format!("person/_delta_log/{version:020}.{kind}"))
    }

    /// Commits version 4 as another engine would, with the table's `action` modified by `change`.
    fn commit_as_other(&self, action: &str, change: impl FnOnce(&mut Value)) {
        let first = fs::read_to_string(self.entry(0, "json")).unwrap();
        let mut entry =
            first.lines().map(|line| serde_json::from_str::<Value>(line).unwrap()).find(|one| one[action].is_object()).unwrap();
        change(&mut entry[action]);
        fs::write(self.entry(4, "json"), entry.to_string()).unwrap();
    }

    fn set(&self, property: &str, value: &str) {
        self.commit_as_other("metaData", |table| table["configuration"][property] = json!(value));
    }

    /// Creates an unreferenced data file of the given age.
    fn stray(&self, name: &str, age: Duration) -> PathBuf {
        let file = self.root().join("person/ingest_date=2017-07-03").join(name);
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::File::create(&file).unwrap().set_modified(SystemTime::now() - age).unwrap();
        file
    }

    fn age_the_log(&self) {
        for entry in fs::read_dir(self.root().join("person/_delta_log")).unwrap().flatten() {
            fs::File::open(entry.path()).unwrap().set_modified(SystemTime::now() - 40 * DAY).unwrap();
        }
    }

    async fn sweep(&self) -> Result<usize, lake::Error> {
        Ok(self.open(LakeOptions::default()).await.maintain().await?.removed)
    }
}

/// Otherwise a sweep could remove the files of batches that arrive while it runs.
#[tokio::test]
async fn recent_file_is_kept_even_with_zero_retention() {
    let bench = written().await;
    bench.set("delta.deletedFileRetentionDuration", "interval 0 hours");
    let files = [bench.stray("part-a.parquet", Duration::from_secs(5)), bench.stray("part-b.parquet", 2 * DAY)];
    assert_eq!((bench.sweep().await.unwrap(), files.map(|file| file.exists())), (1, [true, false]));
}

/// Each notation must be parsed correctly. An explicit week must not be mistaken for the hub's former default.
#[tokio::test]
async fn file_retention_set_by_another_engine_is_honoured() {
    for (text, days) in
        [("365 days", 365), ("INTERVAL 365 DAYS", 365), ("interval 1 week 3 days", 10), ("interval 7 days", 7), ("7 days", 7)]
    {
        let bench = written().await;
        bench.set("delta.deletedFileRetentionDuration", text);
        drop(bench.open(LakeOptions::default()).await);
        let files = [bench.stray("part-a.parquet", (days - 1) * DAY), bench.stray("part-b.parquet", (days + 1) * DAY)];
        assert_eq!((bench.sweep().await.unwrap(), files.map(|file| file.exists())), (1, [true, false]), "{text}");
    }
    let bench = written().await;
    bench.set("delta.deletedFileRetentionDuration", "一年");
    let file = bench.stray("part-a.parquet", 400 * DAY);
    assert!(bench.sweep().await.unwrap_err().to_string().contains("deletedFileRetentionDuration") && file.exists());
}

#[tokio::test]
async fn log_is_not_cleaned_when_cleanup_is_disabled() {
    for (cleans, stays) in [("false", true), ("true", false)] {
        let bench = written().await;
        bench.set("delta.enableExpiredLogCleanup", cleans);
        bench.age_the_log();
        bench.sweep().await.unwrap();
        assert_eq!(bench.entry(1, "json").exists(), stays);
    }
}

/// Otherwise cleanup would remove the last complete checkpoint.
#[tokio::test]
async fn incomplete_checkpoint_is_ignored() {
    let bench = written().await;
    fs::copy(bench.entry(2, "checkpoint.parquet"), bench.entry(3, "checkpoint.0000000001.0000000002.parquet")).unwrap();
    bench.age_the_log();
    // The commit that changes the retention must not clean the log either.
    drop(bench.open(LakeOptions::default().with_retention(10 * DAY)).await);
    bench.sweep().await.unwrap();
    assert_eq!((bench.entry(1, "json").exists(), bench.counts().await["person"]), (false, 3));
}

/// It must not be reported as a storage failure or stop the hub from starting.
#[tokio::test]
async fn unsupported_table_feature_is_reported() {
    let vectors = json!({ "minReaderVersion": 3, "minWriterVersion": 7, "readerFeatures": ["deletionVectors"], "writerFeatures": ["deletionVectors"] });
    for protocol in [json!({ "minReaderVersion": 1, "minWriterVersion": 4 }), vectors] {
        let bench = written().await;
        bench
            .open(LakeOptions { step_hook: StopAfter::new(WriteStep::FileWritten), ..LakeOptions::default() })
            .await
            .deliver(&people(3..4))
            .await;
        bench.commit_as_other("protocol", |before| *before = protocol);
        let target = bench.open(LakeOptions::default().with_retention(10 * DAY)).await;
        let outcome = target.deliver(&people(3..4)).await.remove(0);
        std::assert_matches!(&outcome, Outcome::Unavailable { fault, .. } if fault.code == lake::FOREIGN_FEATURE);
        assert_eq!(target.maintain().await.unwrap_err().fault().code, lake::FOREIGN_FEATURE);
        drop(target);
        fs::remove_file(bench.entry(4, "json")).unwrap();
        assert_eq!(delivered(&bench.open(LakeOptions::default()).await.deliver(&people(3..4)).await), 1);
    }
}

/// The partial file contains personal data, so it must not stay forever.
#[tokio::test]
async fn partial_file_of_a_killed_compaction_is_removed() {
    let bench = written().await;
    let files = [bench.stray("merged-a.zstd.parquet#1", Duration::from_secs(5)), bench.stray("merged-b.zstd.parquet#1", 2 * DAY)];
    assert_eq!((bench.sweep().await.unwrap(), files.map(|file| file.exists())), (1, [true, false]));
}

/// This happens when the lake is copied with `tar` during deliveries.
#[tokio::test]
async fn missing_data_file_is_reported() {
    let bench = written().await;
    let within = |folder: &Path| fs::read_dir(folder).unwrap().flatten().map(|entry| entry.path()).max().unwrap();
    fs::remove_file(within(&within(&bench.root().join("person")))).unwrap();
    let replaced = bench.stray("part-a.parquet", 40 * DAY);
    assert_eq!((bench.sweep().await.unwrap_err().fault().code, replaced.exists()), (lake::MISSING, true));
}
