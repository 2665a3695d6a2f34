//! Waits until an upload to the SFTP server is [complete](crate::file::complete), where a partial file would do harm.
//!
//! SFTP does not show whether a file is still open, and the server's clock cannot be trusted. The quiet period therefore counts from
//! the moment at which this fetch first saw the file.

use std::time::Duration;

use super::{RemoteConnection, RemoteStat, SettledFile, SftpFetcher};
use crate::{
    Error,
    file::{
        complete::{POLL, UploadOutcome, quiet_period},
        folder::MARKER,
    },
};
use formats::glob::matches;
use model::clock;

impl SftpFetcher {
    pub(super) fn may_be_cut(&self, name: &str) -> bool {
        self.may_be_cut.iter().any(|glob| matches(glob, name))
    }

    /// Returns whether the upload of the file `name` must finish before it is fetched, because a partial copy would lose data.
    /// That is so if fetched files are removed from the server. It is also so for a full export whose format does not reveal
    /// truncation, because the missing records would be deleted.
    pub(super) fn must_be_complete(&self, name: &str) -> bool {
        let is_full = self.loads.iter().any(|(globs, loads)| globs.iter().any(|glob| matches(glob, name)) && loads.is_full(name));
        self.target.remove || (is_full && self.may_be_cut(name))
    }

    /// Waits until a file on the SFTP server has its `.ok` marker, or has kept the size and mtime in `stat` for the quiet
    /// period. Returns early if it changes or disappears, or the hub stops.
    pub(super) async fn await_complete(
        &self,
        connection: &RemoteConnection,
        file: &SettledFile,
        stat: RemoteStat,
    ) -> Result<UploadOutcome, Error> {
        loop {
            // The marker is checked first, so that the file cannot grow between the two requests.
            let marker = match connection.stat(&format!("{}{MARKER}", file.path)).await {
                Err(Error::Refused(_)) => None,
                marker => marker?,
            };
            match connection.stat(&file.path).await? {
                None => return Ok(UploadOutcome::Removed),
                Some(now) if now != stat => return Ok(UploadOutcome::Changed),
                Some(_) => {}
            }
            let remaining = quiet_period(self.settle).saturating_sub(file.found.since.elapsed());
            if remaining.is_zero() || marker.is_some_and(|marker| marker.modified >= stat.modified) {
                return Ok(UploadOutcome::Complete);
            }
            // The requests also keep the session alive.
            clock::pause(remaining.min(self.settle.clamp(POLL, Duration::from_secs(10))), &self.stop).await;
            if self.stop.is_cancelled() {
                return Ok(UploadOutcome::Undecided);
            }
        }
    }
}
