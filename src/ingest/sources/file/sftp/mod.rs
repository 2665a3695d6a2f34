//! Fetches files from an SFTP or FTP server into the drop folder, where they are read like any other file.
//!
//! The drop folder's rules apply before fetching: only regular files, no hidden or temporary names, and no file whose size or
//! mtime changes between two checks. Files that stay on the server are remembered by their listed name, size and mtime.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    path::PathBuf,
    sync::Arc,
    time::Duration,
};

use tokio::{sync::Mutex, time::Instant};
use tokio_util::sync::CancellationToken;

use super::folder;
use crate::{Error, load::LoadConfig, repository::history::fetched_files};
use db::Store;
use errors::Code;
use model::event::System;

mod algorithms;
mod complete;
mod connect;
mod download;
mod ftp;
mod login;
mod options;
mod order;
mod raw_name;
mod remote;
mod session;
#[cfg(test)]
mod tests;
mod unfetchable;

use download::SettledFile;
pub use options::{Options, RemoteFolder};
pub use remote::RemoteConnection;
use unfetchable::UnfetchableFiles;

/// The SFTP server cannot be reached, or failed.
pub const SFTP_UNREACHABLE: Code = Code::new(3520);
/// The SFTP server's host key does not match the adapter's pinned key.
pub const SFTP_HOST_KEY: Code = Code::new(3521);
/// The SFTP server rejects the login, or the folder does not exist.
pub const SFTP_REFUSED: Code = Code::new(3522);
/// A file on the SFTP server exceeds the size limit.
pub const SFTP_TOO_LARGE: Code = Code::new(3523);
/// The SFTP server and the hub have no algorithm in common.
pub const SFTP_HANDSHAKE: Code = Code::new(3524);
/// A file of the SFTP server has a name by which it cannot be fetched.
pub const SFTP_NAME: Code = Code::new(3525);

/// The FTP server cannot be reached, or failed.
pub const FTP_UNREACHABLE: Code = Code::new(3526);
/// The FTP server rejects the login or a request, or its certificate is not trusted.
pub const FTP_REFUSED: Code = Code::new(3527);

/// Maximum number of names looked up in one SQL statement.
const LOOKUP_CHUNK: usize = 10_000;
/// Maximum file name length in bytes. It leaves room for a prefix and a suffix in the drop folder.
const LONGEST_NAME: usize = 240;
/// The timeout for one response of the server.
pub(super) const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);

/// The size and mtime of a remote file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct RemoteStat {
    pub size: u64,
    /// Seconds since 1970.
    pub modified: u32,
}

/// A remote file as seen at the first check. A listing and a stat of the same file may disagree, for example if listings use
/// whole minutes or local time. Each is therefore compared only with its own kind.
#[derive(Clone, Copy)]
struct FirstSighting {
    listed: RemoteStat,
    stat: Option<RemoteStat>,
    /// When the file was first seen with this size and time.
    since: Instant,
}

/// Fetches one object's files from a folder on an SFTP server.
#[derive(Clone)]
pub struct SftpFetcher {
    pub target: RemoteFolder,
    pub store: Store,
    pub system: System,
    /// The drop folder of the system.
    pub inbox: PathBuf,
    pub globs: Vec<String>,
    /// The globs and full-load rules of this object, followed by those of the objects that share its keys.
    pub loads: Vec<(Vec<String>, LoadConfig)>,
    pub settle: Duration,
    /// The globs of files whose format does not show that they are incomplete.
    pub may_be_cut: Vec<String>,
    /// Ends the wait for an upload when the hub stops.
    pub stop: CancellationToken,
    /// Whether this is a reread, which fetches every file missing from the folder even if it was fetched before.
    pub is_reread: bool,
    /// Fetched files whose removal from the server failed and will be retried. They cannot be taken from `sftp_seen`, which
    /// also lists files that were meant to stay.
    pub pending_removals: Arc<Mutex<VecDeque<(String, RemoteStat)>>>,
}

impl SftpFetcher {
    /// Downloads the new files that stay unchanged for the `settle` time from the SFTP server into the drop folder, and returns
    /// their number. An oversized file does not block the others.
    pub async fn fetch(&self) -> Result<usize, Error> {
        let mut connection = RemoteConnection::open(&self.target).await?;
        self.retry_removals(&connection).await;
        let first = match self.first_check(&connection).await {
            Ok(found) if !found.is_empty() => found,
            other => {
                connection.close().await;
                return other.map(|_| 0);
            }
        };
        // Servers close idle sessions, so reconnect after a long settle time.
        if self.settle > RESPONSE_TIMEOUT / 2 {
            connection.close().await;
            tokio::time::sleep(self.settle).await;
            connection = RemoteConnection::open(&self.target).await?;
        } else {
            tokio::time::sleep(self.settle).await;
        }
        let fetched = self.fetch_settled(&connection, first).await;
        connection.close().await;
        fetched
    }

    async fn first_check(&self, connection: &RemoteConnection) -> Result<BTreeMap<String, FirstSighting>, Error> {
        let mut found = BTreeMap::new();
        for (name, listed) in self.list_new_files(connection).await? {
            let result = if self.local_name(&name).is_some() { connection.stat(&self.path(&name)).await } else { Ok(None) };
            let stat = match result {
                // This file must not block the others. The error is reported when it is due to be fetched.
                Err(Error::Refused(_)) => None,
                result => result?,
            };
            found.insert(name, FirstSighting { listed, stat, since: Instant::now() });
        }
        Ok(found)
    }

    /// Lists the SFTP folder again, and downloads the files whose size and mtime still match the earlier listing `settled`.
    /// Returns how many it fetched, counting a file with its sidecar as one.
    ///
    /// Oversized, badly named and forbidden files are skipped. They give an error only if nothing was fetched and this is not a
    /// reread.
    async fn fetch_settled(
        &self,
        connection: &RemoteConnection,
        mut settled: BTreeMap<String, FirstSighting>,
    ) -> Result<usize, Error> {
        let now = self.list_new_files(connection).await?;
        settled.retain(|name, found| now.get(name) == Some(&found.listed));
        let (mut fetched, mut unfetchable) = (0, UnfetchableFiles::default());
        let listed: Vec<String> = now.into_keys().collect();
        for group in self.in_reading_order(&listed) {
            // Later files must not overtake a file whose wait was interrupted.
            if self.stop.is_cancelled() {
                break;
            }
            let Some(last) = group.last().filter(|_| group.iter().all(|listed| settled.contains_key(listed))) else {
                continue;
            };
            let due = |listed: &String| {
                Some(SettledFile { path: self.path(listed), name: self.local_name(listed)?, found: *settled.get(listed)? })
            };
            let Some(files) = group.iter().map(due).collect::<Option<Vec<SettledFile>>>() else {
                unfetchable.misnamed += 1;
                continue;
            };
            if files.iter().any(|file| file.found.stat.unwrap_or(file.found.listed).size > self.target.limit) {
                unfetchable.too_large += 1;
                continue;
            }
            match self.download_group(connection, &files).await {
                Ok(is_fetched) => fetched += usize::from(is_fetched),
                // The server lists replacement characters for names that it cannot encode.
                Err(Error::Refused(_))
                    if self.local_name(last).is_some_and(|name| name.contains(char::REPLACEMENT_CHARACTER)) =>
                {
                    unfetchable.misnamed += 1;
                }
                // The account may not read this file. Continue with the others.
                Err(Error::Refused(fault)) => unfetchable.rejection = Some(fault),
                Err(error) => return Err(error),
            }
        }
        // Only the regular poll reports unfetchable files. They would otherwise block a reread of the archive.
        match unfetchable.fault(self.target.limit).filter(|_| fetched == 0 && !self.is_reread) {
            Some(fault) => Err(Error::Refused(fault)),
            None => Ok(fetched),
        }
    }

    /// Lists the files on the SFTP server that match this source object's patterns and were not fetched before, keyed by the
    /// name that the server lists. A reread includes fetched files too.
    async fn list_new_files(&self, connection: &RemoteConnection) -> Result<BTreeMap<String, RemoteStat>, Error> {
        let is_wanted =
            |listed: &str| folder::is_final_name(listed) && unfetchable::decode_matching_name(&self.globs, listed).is_some();
        let (mut found, listing_error) = connection.list(&self.target.path, is_wanted).await?;
        found.retain(|listed, _| folder::is_final_name(listed) && !listed.contains(['/', '\0']));
        let names: Vec<String> =
            found.keys().filter_map(|listed| unfetchable::decode_matching_name(&self.globs, listed)).collect();
        let seen = if self.is_reread { BTreeSet::new() } else { self.previously_fetched(&names).await? };
        found.retain(|listed, stat| match unfetchable::decode_matching_name(&self.globs, listed) {
            Some(name) => !seen.contains(&(name, *stat)),
            None => unfetchable::garbled_name_may_match(&self.globs, listed),
        });
        // Skip a file while one of the same name is still waiting in the drop folder.
        let waits = |name: String| std::fs::symlink_metadata(self.inbox.join(name)).is_ok();
        let listed: Vec<String> = found.keys().cloned().collect();
        for files in order::group_with_sidecars(&listed) {
            if files.last().and_then(|last| unfetchable::decode_matching_name(&self.globs, last)).is_some_and(waits) {
                for file in &files {
                    found.remove(file);
                }
            }
        }
        // Like other unfetchable files, this is reported only when there is nothing to fetch.
        match listing_error {
            Some(fault) if found.is_empty() && !self.is_reread => Err(Error::Refused(fault)),
            _ => Ok(found),
        }
    }

    /// Loads from the database the name, size and mtime of each earlier SFTP download of a file with one of these names.
    async fn previously_fetched(&self, names: &[String]) -> Result<BTreeSet<(String, RemoteStat)>, Error> {
        let mut seen = BTreeSet::new();
        for names in names.chunks(LOOKUP_CHUNK) {
            let files = fetched_files(&self.store, self.system.as_str(), names).await;
            for file in files.map_err(|error| super::database_error(&error))? {
                seen.insert((file.name, RemoteStat { size: file.size, modified: file.modified }));
            }
        }
        Ok(seen)
    }

    /// Returns the drop folder name for a listed file, or `None` if it matches no glob or is too long.
    fn local_name(&self, listed: &str) -> Option<String> {
        unfetchable::decode_matching_name(&self.globs, listed).filter(|name| name.len() <= LONGEST_NAME)
    }

    fn path(&self, listed: &str) -> String {
        format!("{}/{listed}", self.target.path.trim_end_matches('/'))
    }
}
