//! Downloads one file from SFTP: writes it under a hidden name, compares it with the server's metadata, syncs it, and only
//! then renames it.

use std::path::{Path, PathBuf};

use sha2::{Digest, Sha256};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::{FirstSighting, RemoteConnection, RemoteStat, SFTP_REFUSED, SFTP_UNREACHABLE, SftpFetcher, session};
use crate::{
    Error,
    file::{complete::UploadOutcome, database_error, disk_error, truncated::looks_truncated},
    repository::history::{FetchedFile, insert_fetched_file},
};
use errors::Fault;
use files::{durable, permissions};

/// Maximum number of files queued for another removal attempt. It bounds memory if the server never allows removal.
const MAX_PENDING_REMOVALS: usize = 50_000;

/// A remote file that has settled and is ready to download.
pub(super) struct SettledFile {
    /// The path on the server.
    pub path: String,
    /// The name in the drop folder.
    pub name: String,
    pub found: FirstSighting,
}

impl SftpFetcher {
    /// Downloads files that belong together, such as a table and its memo file, into the drop folder, then removes them from
    /// the server or stores them as fetched. Returns `false` if a file changed meanwhile or its name is taken locally, so that
    /// the group is fetched again later.
    pub(super) async fn download_group(&self, connection: &RemoteConnection, files: &[SettledFile]) -> Result<bool, Error> {
        let downloaded = Box::pin(self.copy_and_rename(connection, files)).await;
        for file in files {
            let _ = std::fs::remove_file(self.temp_path(file));
        }
        let Some(copies) = downloaded.map_err(with_blocked_file_hint)? else { return Ok(false) };
        let mut result = Ok(true);
        for (file, (stat, digest)) in files.iter().zip(copies) {
            result = self.remove_or_record(connection, file, stat, &digest).await.and(result);
        }
        result
    }

    fn temp_path(&self, file: &SettledFile) -> PathBuf {
        self.inbox.join(format!(".{}.sftp", file.name))
    }

    /// Downloads all `files` under temporary names and then renames them into the drop folder. Returns each file's remote size
    /// and mtime and its digest, or `None` if a file is incomplete or changed, or its name is taken.
    async fn copy_and_rename(
        &self,
        connection: &RemoteConnection,
        files: &[SettledFile],
    ) -> Result<Option<Vec<(RemoteStat, String)>>, Error> {
        let mut copies = Vec::new();
        for file in files {
            let stat = file.found.stat.ok_or_else(|| {
                unusable_file_error("lists a file but does not return its type, size or time for a stat request")
            })?;
            if self.must_be_complete(&file.name) && self.await_complete(connection, file, stat).await? != UploadOutcome::Complete
            {
                return Ok(None);
            }
            let Some(digest) = self.copy(connection, &file.path, &self.temp_path(file), stat).await? else { return Ok(None) };
            // A server may remove a file once it is fetched. The copy is then the only one, and is kept.
            if self.may_be_cut(&file.name)
                && std::fs::File::open(self.temp_path(file)).is_ok_and(looks_truncated)
                && matches!(self.await_complete(connection, file, stat).await?, UploadOutcome::Changed | UploadOutcome::Undecided)
            {
                return Ok(None);
            }
            copies.push((stat, digest));
        }
        // Replace a memo file that was left without its table, as a sender would. The new table would otherwise be read with
        // memos about other people.
        if let [sidecar, main_file] = files
            && std::fs::symlink_metadata(self.inbox.join(&main_file.name)).is_err()
        {
            let _ = std::fs::remove_file(self.inbox.join(&sidecar.name));
        }
        for file in files {
            if !rename_durably(&self.temp_path(file), &self.inbox.join(&file.name)).map_err(|error| disk_error(&error))? {
                return Ok(None);
            }
        }
        Ok(Some(copies))
    }

    /// Removes a downloaded file from the server if `sftp_remove` is set. If the file remains there, stores it in the database
    /// as fetched, so that it is not downloaded again. A failed removal is queued for a retry and returned as an error.
    async fn remove_or_record(
        &self,
        connection: &RemoteConnection,
        file: &SettledFile,
        stat: RemoteStat,
        digest: &str,
    ) -> Result<(), Error> {
        let path = file.path.clone();
        tracing::info!(system = %self.system, digest = &digest[..16], bytes = stat.size, "file fetched");
        let removed = if self.target.remove { connection.remove_unchanged(&path, stat).await } else { Ok(()) };
        // A removed file is not recorded. A later file of its name is new even with the same size and mtime.
        let is_gone = self.target.remove && removed.is_ok() && connection.stat(&path).await.is_ok_and(|now| now != Some(stat));
        if !is_gone {
            self.record_fetched(&file.name, file.found.listed, digest).await?;
        }
        if let Err(error) = removed {
            let mut pending = self.pending_removals.lock().await;
            pending.truncate(MAX_PENDING_REMOVALS);
            pending.push_front((path, stat));
            return Err(error);
        }
        Ok(())
    }

    /// Tries again to remove fetched files from the SFTP server whose removal failed, skipping files that have changed. Stops
    /// at the first failure and moves that file to the end of the queue.
    pub(super) async fn retry_removals(&self, connection: &RemoteConnection) {
        let mut pending = self.pending_removals.lock().await;
        while let Some((path, stat)) = pending.pop_front() {
            if connection.remove_unchanged(&path, stat).await.is_err() {
                pending.push_back((path, stat));
                return;
            }
        }
    }

    /// Downloads the remote file `path` to the local temporary file `part` and returns its SHA-256. Returns `None` if the
    /// remote file no longer has the size and mtime in `stat`.
    async fn copy(
        &self,
        connection: &RemoteConnection,
        path: &str,
        part: &Path,
        stat: RemoteStat,
    ) -> Result<Option<String>, Error> {
        let disk = |error: std::io::Error| disk_error(&error);
        permissions::folder_in(&self.inbox).map_err(disk)?;
        // Remove first, so that a planted symlink is not followed.
        let _ = std::fs::remove_file(part);
        let mut file = tokio::fs::OpenOptions::new().write(true).create_new(true).open(part).await.map_err(disk)?;
        let opened = connection.read(path).await;
        // It is not an error if the sender has withdrawn the file.
        if matches!(opened, Err(Error::Refused(_))) && connection.stat(path).await? != Some(stat) {
            return Ok(None);
        }
        // Read one extra byte to detect that the file has grown.
        let mut source = opened?.take(stat.size + 1);
        let (mut hash, mut length, mut buffer) = (Sha256::new(), 0_u64, vec![0; 64 * 1024]);
        loop {
            let read = session::with_step_timeout(source.read(&mut buffer))
                .await?
                .map_err(|error| session::unavailable_error(&error.kind().to_string()))?;
            if read == 0 {
                break;
            }
            hash.update(&buffer[..read]);
            length += read as u64;
            file.write_all(&buffer[..read]).await.map_err(disk)?;
        }
        file.flush().await.map_err(disk)?;
        file.sync_all().await.map_err(disk)?;
        drop(source);
        match connection.stat(path).await? {
            // A server may remove or archive a fetched file. This is then the only copy.
            None if length == stat.size => {}
            now if now != Some(stat) => return Ok(None),
            _ => {}
        }
        if length != stat.size {
            return Err(unusable_file_error("returned a file whose length differs from the reported size"));
        }
        Ok(Some(hex::encode(hash.finalize())))
    }

    async fn record_fetched(&self, name: &str, stat: RemoteStat, digest: &str) -> Result<(), Error> {
        let file = FetchedFile { name: name.to_owned(), size: stat.size, modified: stat.modified };
        insert_fetched_file(&self.store, self.system.as_str(), &file, digest).await.map_err(|error| database_error(&error))
    }
}

/// Adds a hint to an `SFTP_UNREACHABLE` transfer error: one locked or damaged file may be the cause, and later files wait for
/// it. Other errors are unchanged.
///
/// SFTP has one status code for all such failures. The file cannot be skipped, because reading it after a later delta of the
/// same day would overwrite newer data.
fn with_blocked_file_hint(error: Error) -> Error {
    let hint =
        "later files wait for this one. If the network is fine, ask the server's owner whether a file is locked or damaged";
    match error {
        Error::Unreachable(fault) if fault.code == SFTP_UNREACHABLE => Error::Unreachable(fault.hint(hint)),
        other => other,
    }
}

/// Builds the error for a file that can never be fetched, because of how the server behaves.
fn unusable_file_error(problem: &str) -> Error {
    Error::Refused(Fault::new(SFTP_REFUSED, format!("the SFTP server {problem}")))
}

/// Renames the downloaded temporary file `part` to `name` and syncs the rename to disk. Returns `false` if `name` already
/// exists.
fn rename_durably(part: &Path, name: &Path) -> std::io::Result<bool> {
    permissions::inherit_permissions(part)?;
    let is_renamed = durable::rename_if_free(part, name)?;
    durable::flush_name(name).map(|()| is_renamed)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// It must not be overwritten unread.
    #[test]
    fn file_that_arrived_during_a_fetch_is_kept() {
        let folder = tempfile::tempdir().unwrap();
        let [part, name] = [".a.csv.sftp", "a.csv"].map(|name| folder.path().join(name));
        std::fs::write(&part, "fetched").unwrap();
        std::fs::write(&name, "handed in").unwrap();
        assert!(!rename_durably(&part, &name).unwrap());
        assert_eq!(std::fs::read_to_string(name).unwrap(), "handed in");
    }
}
