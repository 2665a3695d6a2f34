//! Files of an SFTP server, fetched into the drop folder; from there they go the way of all files.
//!
//! The same rules as in the folder hold before a file is fetched: regular files only, none that is hidden or named as
//! unfinished, and none whose size or time changes between two looks. A file is written under a hidden name, compared with
//! what the server said, made durable, and only then gets its name. What stays on the server is remembered by name, size and time.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use sha2::{Digest, Sha256};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    sync::Mutex,
};

use super::folder;
use crate::source::Error;
use base::{clock, durable, envelope::System, error::Code, private};
use store::Store;

mod algorithms;
mod link;
mod login;
mod options;
mod stay;
mod wire;

pub use link::Link;
pub use options::{Options, Place};
use stay::Stay;

/// The SFTP server cannot be reached, or failed.
pub const SFTP_UNREACHABLE: Code = Code::new(3520);
/// The host key of the SFTP server is not the one of the adapter.
pub const SFTP_HOST_KEY: Code = Code::new(3521);
/// The SFTP server does not let the hub in, or the folder is not there.
pub const SFTP_REFUSED: Code = Code::new(3522);
/// A file of the SFTP server is larger than may be fetched.
pub const SFTP_TOO_LARGE: Code = Code::new(3523);
/// The SFTP server and the hub have no algorithm in common.
pub const SFTP_HANDSHAKE: Code = Code::new(3524);
/// A file of the SFTP server has a name by which it cannot be fetched.
pub const SFTP_NAME: Code = Code::new(3525);

/// Names that one statement looks up.
const ASKED: usize = 10_000;
/// Files whose removal is tried again: a server that allows none must not fill the memory.
const LEFT: usize = 50_000;
/// Longest name that still fits the folder with something around it.
const LONGEST_NAME: usize = 240;
/// Longest wait for one answer of the server.
pub(super) const STEP: Duration = Duration::from_secs(60);

/// Size and time of a remote file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Look {
    pub size: u64,
    /// Seconds since 1970.
    pub modified: u32,
}

/// The server's folder, for the files of one object.
#[derive(Clone)]
pub struct Remote {
    pub place: Place,
    pub store: Store,
    pub system: System,
    /// The drop folder of the system.
    pub inbox: PathBuf,
    pub globs: Vec<String>,
    pub settle: Duration,
    /// Whatever is not in the folder is fetched, whether it was before or not.
    pub again: bool,
    /// Paths that were fetched and could not be removed. Not taken from `sftp_seen`: that also has files which were fetched while they
    /// were meant to stay.
    pub left: Arc<Mutex<VecDeque<(String, Look)>>>,
}

impl Remote {
    /// Fetches what is there and new; the number of files. A file that is too large keeps no other from coming.
    pub async fn fetch(&self) -> Result<usize, Error> {
        let mut link = Link::open(&self.place).await?;
        self.remove_left(&link).await;
        let first = match self.wanted(&link).await {
            Ok(found) if !found.is_empty() => found,
            other => {
                link.close().await;
                return other.map(|_| 0);
            }
        };
        // No server keeps a session in which nothing happens for long.
        if self.settle > STEP / 2 {
            link.close().await;
            tokio::time::sleep(self.settle).await;
            link = Link::open(&self.place).await?;
        } else {
            tokio::time::sleep(self.settle).await;
        }
        let fetched = self.fetch_over(&link, first).await;
        link.close().await;
        fetched
    }

    /// Fetches those files that did not change since the first look.
    async fn fetch_over(&self, link: &Link, first: BTreeMap<String, Look>) -> Result<usize, Error> {
        let mut settled = self.wanted(link).await?;
        settled.retain(|name, look| first.get(name) == Some(look));
        let (mut fetched, mut stay) = (0, Stay::default());
        for (listed, look) in settled {
            if look.size > self.place.limit {
                stay.too_large += 1;
                continue;
            }
            let Some(name) = stay::own_name(&self.globs, &listed).filter(|name| name.len() <= LONGEST_NAME) else {
                stay.misnamed += 1;
                continue;
            };
            match self.one(link, &listed, &name, look).await {
                Ok(whole) => fetched += usize::from(whole),
                // A server that lists signs in place of what it cannot spell.
                Err(Error::Refused(_)) if name.contains(char::REPLACEMENT_CHARACTER) => stay.misnamed += 1,
                // The account may not read it, or it is gone: the others come all the same.
                Err(Error::Refused(fault)) => stay.refused = Some(fault),
                Err(error) => return Err(error),
            }
        }
        // The normal reading tells of them; they would keep the archive from being read again.
        match stay.fault(self.place.limit).filter(|_| fetched == 0 && !self.again) {
            Some(fault) => Err(Error::Refused(fault)),
            None => Ok(fetched),
        }
    }

    /// Files of this object that were not fetched before, as they are listed.
    async fn wanted(&self, link: &Link) -> Result<BTreeMap<String, Look>, Error> {
        let is_wanted = |listed: &str| folder::finished(listed) && stay::own_name(&self.globs, listed).is_some();
        let mut found = link.list(&self.place.path, is_wanted).await?;
        found.retain(|listed, _| folder::finished(listed) && !listed.contains(['/', '\0']));
        let names: Vec<String> = found.keys().filter_map(|listed| stay::own_name(&self.globs, listed)).collect();
        let seen = if self.again { BTreeSet::new() } else { self.seen(&names).await? };
        found.retain(|listed, look| match stay::own_name(&self.globs, listed) {
            // Not while one of this name still waits to be read.
            Some(name) => !seen.contains(&(name.clone(), *look)) && std::fs::symlink_metadata(self.inbox.join(&name)).is_err(),
            None => stay::may_fit(&self.globs, listed),
        });
        Ok(found)
    }

    /// What was fetched under these names.
    async fn seen(&self, names: &[String]) -> Result<BTreeSet<(String, Look)>, Error> {
        let sql = "SELECT file, size, modified FROM sftp_seen WHERE system = $2 AND file IN (SELECT value ->> 0 FROM {rows})";
        let mut seen = BTreeSet::new();
        for names in names.chunks(ASKED) {
            let names: Vec<_> = names.iter().map(|name| serde_json::json!([name])).collect();
            let args = [serde_json::Value::Array(names).to_string().into(), self.system.as_str().into()];
            for row in self.store.read(sql, &args).await.map_err(|error| super::unreachable(&error))? {
                let look = Look {
                    size: u64::try_from(row.int(1)).unwrap_or_default(),
                    modified: u32::try_from(row.int(2)).unwrap_or_default(),
                };
                seen.insert((row.text(0), look));
            }
        }
        Ok(seen)
    }

    /// Fetches one file; false when it changed meanwhile, or another of its name has come into the folder.
    async fn one(&self, link: &Link, listed: &str, name: &str, look: Look) -> Result<bool, Error> {
        let path = format!("{}/{listed}", self.place.path.trim_end_matches('/'));
        let part = self.inbox.join(format!(".{name}.sftp"));
        let copied = self.copy(link, &path, &part, look).await;
        let digest = match copied {
            Ok(Some(digest)) if link.look(&path).await? == Some(look) => digest,
            other => {
                let _ = std::fs::remove_file(&part);
                return other.map(|_| false);
            }
        };
        if !put(&part, &self.inbox.join(name)).map_err(|error| super::disk(&error))? {
            // Not noted: it is fetched again when that one has been read.
            let _ = std::fs::remove_file(&part);
            return Ok(false);
        }
        tracing::info!(system = %self.system, digest = &digest[..16], bytes = look.size, "file fetched");
        let removed = if self.place.remove { link.remove_unchanged(&path, look).await } else { Ok(()) };
        // What comes behind a file that is gone is another, whatever its size and time.
        let is_gone = self.place.remove && removed.is_ok() && link.look(&path).await.is_ok_and(|now| now != Some(look));
        if !is_gone {
            self.note(name, look, &digest).await?;
        }
        if let Err(error) = removed {
            let mut left = self.left.lock().await;
            left.truncate(LEFT);
            left.push_front((path, look));
            return Err(error);
        }
        Ok(true)
    }

    /// Removes what was left, unless it has changed since. The first that fails ends it, and goes to the end of the line.
    async fn remove_left(&self, link: &Link) {
        let mut left = self.left.lock().await;
        while let Some((path, look)) = left.pop_front() {
            if link.remove_unchanged(&path, look).await.is_err() {
                left.push_back((path, look));
                return;
            }
        }
    }

    /// The digest of what was copied; none when it is not as long as it should be.
    async fn copy(&self, link: &Link, path: &str, part: &Path, look: Look) -> Result<Option<String>, Error> {
        let disk = |error: std::io::Error| super::disk(&error);
        private::folder_in(&self.inbox).map_err(disk)?;
        // A link put here by somebody else is not followed.
        let _ = std::fs::remove_file(part);
        let mut file = tokio::fs::OpenOptions::new().write(true).create_new(true).open(part).await.map_err(disk)?;
        // One byte more than there should be shows that the file has grown.
        let mut source = link.read(path).await?.take(look.size + 1);
        let (mut hash, mut length, mut buffer) = (Sha256::new(), 0_u64, vec![0; 64 * 1024]);
        loop {
            let read = link::limited(source.read(&mut buffer)).await?.map_err(|error| link::broken(&error.kind().to_string()))?;
            if read == 0 {
                break;
            }
            hash.update(&buffer[..read]);
            length += read as u64;
            file.write_all(&buffer[..read]).await.map_err(disk)?;
        }
        file.flush().await.map_err(disk)?;
        file.sync_all().await.map_err(disk)?;
        Ok((length == look.size).then(|| hex::encode(hash.finalize())))
    }

    async fn note(&self, name: &str, look: Look, digest: &str) -> Result<(), Error> {
        let sql = "INSERT INTO sftp_seen (system, file, size, modified, digest, at) VALUES ($1, $2, $3, $4, $5, $6) ON CONFLICT DO NOTHING";
        let args = [
            self.system.as_str().into(),
            name.into(),
            i64::try_from(look.size).unwrap_or(i64::MAX).into(),
            i64::from(look.modified).into(),
            digest.into(),
            clock::millis().into(),
        ];
        self.store.write(sql, &args).await.map(drop).map_err(|error| super::unreachable(&error))
    }
}

/// Gives a file its name, durably; false if that is taken.
fn put(part: &Path, name: &Path) -> std::io::Result<bool> {
    private::as_its_folder(part)?;
    let is_put = durable::rename_if_free(part, name)?;
    durable::flush_name(name).map(|()| is_put)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// It was overwritten unread.
    #[test]
    fn a_file_that_came_during_a_fetch_stays() {
        let folder = tempfile::tempdir().unwrap();
        let [part, name] = [".a.csv.sftp", "a.csv"].map(|name| folder.path().join(name));
        std::fs::write(&part, "fetched").unwrap();
        std::fs::write(&name, "handed in").unwrap();
        assert!(!put(&part, &name).unwrap());
        assert_eq!(std::fs::read_to_string(name).unwrap(), "handed in");
    }
}
