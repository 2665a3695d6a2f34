//! Local directory storage for one table ([`DiskStorage`]), with a fast path for listing the end of its Delta log.
//!
//! Each commit lists the log twice from some version on. An object store can start there, but a directory must be read whole,
//! which takes seconds with a month of commits. Versions are consecutive, so the files are probed by name instead.

use std::{
    fmt, fs, io,
    ops::Range,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::{
    StreamExt, TryStreamExt,
    stream::{self, BoxStream},
};
use object_store::{
    CopyOptions, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta, ObjectStore, PutMultipartOptions, PutOptions,
    PutPayload, PutResult, RenameOptions, Result, local::LocalFileSystem, path::Path,
};

use super::{
    call_limit::HungCallLimiter,
    entry::{self, LOG, LastCheckpoint, POINTER},
};

#[derive(Debug, Clone)]
pub(super) struct DiskStorage {
    files: LocalFileSystem,
    /// The highest commit seen so far. 0 until the directory has been listed fully, so that a gap in the log is not mistaken
    /// for its end.
    last: Arc<AtomicU64>,
    /// Limits the hung calls among those that start an attempt.
    calls: HungCallLimiter,
}

impl DiskStorage {
    pub(super) fn new(limit: Duration) -> Self {
        Self { files: LocalFileSystem::default(), last: Arc::default(), calls: HungCallLimiter::within(limit) }
    }

    /// Lists the Delta log's commit and checkpoint files from version `from` on, by checking for each expected file name.
    /// Returns `None` if a full directory listing is needed: none was done yet, entries are missing, or another engine wrote
    /// the last checkpoint in another format.
    fn tail(&self, log: &Path, from: u64) -> io::Result<Option<Vec<ObjectMeta>>> {
        let folder = self.files.path_to_filesystem(log).map_err(io::Error::other)?;
        let found = |name: String| meta(log.clone().join(name.as_str()), &folder.join(name));
        let pointer =
            fs::read(folder.join(POINTER)).ok().and_then(|bytes| LastCheckpoint::read(&bytes)).map(|pointer| pointer.version);
        let seen = self.last.load(Ordering::Relaxed);
        if seen == 0 || pointer.is_some_and(|version| !folder.join(entry::checkpoint(version)).is_file()) {
            return Ok(None);
        }
        let (mut entries, mut next) = (Vec::new(), from);
        while let Some(commit) = found(entry::commit(next))? {
            entries.extend(found(entry::checkpoint(next))?);
            entries.push(commit);
            next += 1;
        }
        let is_the_end = next > seen.max(pointer.unwrap_or_default()) && folder.join(entry::commit(next - 1)).is_file();
        Ok(is_the_end.then_some(entries))
    }

    async fn list_from(self, prefix: Option<Path>, offset: Path) -> Result<Vec<ObjectMeta>> {
        let log = prefix.clone().filter(|prefix| prefix.filename() == Some(LOG));
        let (disk, request) = (self.clone(), log.zip(offset.filename().and_then(|version| version.parse().ok())));
        let tail = move || request.and_then(|(log, from)| disk.tail(&log, from).ok()?);
        // If the fast path fails, the full listing reports the error.
        let entries = match tokio::task::spawn_blocking(tail).await.ok().flatten() {
            Some(entries) => entries,
            None => self.files.list_with_offset(prefix.as_ref(), &offset).try_collect().await?,
        };
        let last = entries.iter().filter_map(|found| entry::commit_of(&found.location)).max();
        self.last.fetch_max(last.unwrap_or_default(), Ordering::Relaxed);
        Ok(entries)
    }
}

fn meta(location: Path, file: &std::path::Path) -> io::Result<Option<ObjectMeta>> {
    match fs::metadata(file) {
        Ok(found) => Ok(Some(ObjectMeta {
            location,
            last_modified: found.modified()?.into(),
            size: found.len(),
            e_tag: None,
            version: None,
        })),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

impl fmt::Display for DiskStorage {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.files.fmt(formatter)
    }
}

#[async_trait]
impl ObjectStore for DiskStorage {
    fn list_with_offset(&self, prefix: Option<&Path>, offset: &Path) -> BoxStream<'static, Result<ObjectMeta>> {
        let (calls, list) = (self.calls.clone(), self.clone().list_from(prefix.cloned(), offset.clone()));
        let listed = stream::once(async move { calls.run(list).await });
        listed.map_ok(|entries| stream::iter(entries).map(Ok)).try_flatten().boxed()
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        self.files.list(prefix)
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        self.files.list_with_delimiter(prefix).await
    }

    async fn put_opts(&self, location: &Path, payload: PutPayload, options: PutOptions) -> Result<PutResult> {
        let (files, location) = (self.files.clone(), location.clone());
        self.calls.run(async move { files.put_opts(&location, payload, options).await }).await
    }

    async fn put_multipart_opts(&self, location: &Path, options: PutMultipartOptions) -> Result<Box<dyn MultipartUpload>> {
        self.files.put_multipart_opts(location, options).await
    }

    async fn get_opts(&self, location: &Path, options: GetOptions) -> Result<GetResult> {
        let (files, location) = (self.files.clone(), location.clone());
        self.calls.run(async move { files.get_opts(&location, options).await }).await
    }

    async fn get_ranges(&self, location: &Path, ranges: &[Range<u64>]) -> Result<Vec<Bytes>> {
        self.files.get_ranges(location, ranges).await
    }

    fn delete_stream(&self, locations: BoxStream<'static, Result<Path>>) -> BoxStream<'static, Result<Path>> {
        self.files.delete_stream(locations)
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
        self.files.copy_opts(from, to, options).await
    }

    async fn rename_opts(&self, from: &Path, to: &Path, options: RenameOptions) -> Result<()> {
        self.files.rename_opts(from, to, options).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A log of ten commits with a checkpoint at version 5, which its storage has listed once. Only a full listing shows the file
    /// `stray`.
    struct Log(tempfile::TempDir, DiskStorage);

    impl Log {
        async fn new() -> Self {
            let log = Self(tempfile::tempdir().unwrap(), DiskStorage::new(Duration::MAX));
            fs::create_dir(log.file("")).unwrap();
            (0..10).map(entry::commit).chain([entry::checkpoint(5), "stray".to_owned()]).for_each(|name| log.put(&name, ""));
            log.put(POINTER, r#"{"version":5,"size":1}"#);
            assert_eq!(log.from(9).await, "9.json _last_checkpoint stray");
            log
        }

        fn file(&self, name: &str) -> std::path::PathBuf {
            self.0.path().join(LOG).join(name)
        }

        fn put(&self, name: &str, text: &str) {
            fs::write(self.file(name), text).unwrap();
        }

        async fn from(&self, version: u64) -> String {
            let log = Path::from_filesystem_path(self.file("")).unwrap();
            let listed = self.1.list_with_offset(Some(&log), &log.clone().join(format!("{version:020}")));
            let mut found: Vec<Path> = listed.map_ok(|found| found.location).try_collect().await.unwrap();
            found.sort();
            found.iter().map(|path| path.filename().unwrap().trim_start_matches('0')).collect::<Vec<_>>().join(" ")
        }
    }

    #[tokio::test]
    async fn the_end_of_a_log_is_found_without_a_full_listing() {
        let log = Log::new().await;
        assert_eq!(log.from(5).await, "5.checkpoint.parquet 5.json 6.json 7.json 8.json 9.json");
        assert_eq!(log.from(10).await, "");
        log.put(&entry::commit(10), "");
        assert_eq!(log.from(9).await, "9.json 10.json");
    }

    /// A writer that mistook a gap for the end would commit there, where no reader looks.
    #[tokio::test]
    async fn a_gap_in_the_log_is_not_its_end() {
        let log = Log::new().await;
        fs::remove_file(log.file(&entry::commit(8))).unwrap();
        assert_eq!(log.from(7).await, "7.json 9.json _last_checkpoint stray");
        // Another writer has advanced the log in the meantime and has begun to delete old entries.
        log.put(&entry::commit(20), "");
        log.put(&entry::checkpoint(20), "");
        log.put(POINTER, r#"{"version":20,"size":1}"#);
        assert_eq!(log.from(9).await, "9.json 20.checkpoint.parquet 20.json _last_checkpoint stray");
    }

    #[tokio::test]
    async fn a_multi_part_checkpoint_is_found() {
        let log = Log::new().await;
        log.put(&format!("{:020}.checkpoint.0000000001.0000000001.parquet", 9), "");
        log.put(POINTER, r#"{"version":9,"size":1,"parts":1}"#);
        assert!(log.from(9).await.starts_with("9.checkpoint.0000000001.0000000001.parquet 9.json"));
    }
}
