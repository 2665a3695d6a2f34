//! Archive storage in a local or mounted directory.

use std::{
    fs::{self, File},
    io::{self, Write},
    path::{Path, PathBuf},
    time::Duration,
};

use async_trait::async_trait;

use super::MARKER_FILE;
use db::ArchiveStorage;
use files::durable;
use model::clock;

/// The age at which a temporary file counts as abandoned. No write takes this long.
const ABANDONED: Duration = Duration::from_secs(3600);

/// Archive storage in a directory, which is created with the first part.
pub struct Folder(pub PathBuf);

#[async_trait]
impl ArchiveStorage for Folder {
    async fn put(&self, name: &str, bytes: Vec<u8>) -> io::Result<()> {
        let path = self.0.join(name);
        tokio::task::spawn_blocking(move || write(&path, &bytes)).await.map_err(io::Error::other)?
    }

    async fn get(&self, name: &str) -> io::Result<Vec<u8>> {
        tokio::fs::read(self.0.join(name)).await
    }
}

/// Archive storage on a share that must be mounted. Until it has a part, only a marker file distinguishes it from the empty
/// mount point.
pub struct Share(pub Folder);

#[async_trait]
impl ArchiveStorage for Share {
    async fn put(&self, name: &str, bytes: Vec<u8>) -> io::Result<()> {
        self.0.put(name, bytes).await
    }

    async fn get(&self, name: &str) -> io::Result<Vec<u8>> {
        self.0.get(name).await
    }

    async fn may_begin(&self) -> bool {
        self.0.get(MARKER_FILE).await.is_ok()
    }
}

/// Writes a file atomically and durably.
fn write(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let folder = path.parent().ok_or(io::ErrorKind::InvalidInput)?;
    fs::create_dir_all(folder)?;
    sweep(folder);
    // Use a unique temporary name, because another process may be writing the same part.
    let temp_path = path.with_extension(format!("{}.part", clock::now().unix_timestamp_nanos()));
    let mut file = File::create_new(&temp_path)?;
    if let Err(error) = file.write_all(bytes).and_then(|()| file.sync_all()).and_then(|()| fs::rename(&temp_path, path)) {
        let _ = fs::remove_file(&temp_path);
        return Err(error);
    }
    for folder in folder.ancestors().take(3).filter(|folder| !folder.as_os_str().is_empty()) {
        durable::flush_folder(folder)?;
    }
    Ok(())
}

/// Removes `.part` files older than an hour from an archive folder, which killed processes left behind. Failures are ignored,
/// because such files are harmless.
fn sweep(folder: &Path) {
    for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
        let is_old =
            || entry.metadata().and_then(|file| file.modified()).is_ok_and(|at| at.elapsed().is_ok_and(|age| age > ABANDONED));
        if entry.path().extension().is_some_and(|extension| extension == "part") && is_old() {
            let _ = fs::remove_file(entry.path());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sweep_removes_only_abandoned_temporary_files() {
        let dir = tempfile::tempdir().unwrap();
        for (name, age) in [("killed.1.part", 2 * ABANDONED), ("written.2.part", Duration::ZERO), ("whole.gz", 2 * ABANDONED)] {
            File::create(dir.path().join(name)).unwrap().set_modified((clock::now() - age).into()).unwrap();
        }
        write(&dir.path().join("next.gz"), b"rows").unwrap();
        let mut remaining: Vec<_> = fs::read_dir(dir.path()).unwrap().map(|entry| entry.unwrap().file_name()).collect();
        remaining.sort();
        assert_eq!(remaining, ["next.gz", "whole.gz", "written.2.part"]);
    }
}
