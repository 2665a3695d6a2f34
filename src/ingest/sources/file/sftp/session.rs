//! An SFTP session. Every call has a timeout, and the server's messages never leave this module.

use std::{collections::BTreeMap, time::Duration};

use futures_util::future::BoxFuture;
use russh::{Disconnect, client::Handle};
use russh_sftp::{
    client::{SftpSession, fs::File},
    protocol::{FileAttributes, StatusCode},
};

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use super::{
    RESPONSE_TIMEOUT, RemoteStat, SFTP_REFUSED, SFTP_UNREACHABLE,
    connect::{HostKeyVerifier, account, connect_and_log_in},
    options::{RemoteFolder, SshSettings},
    raw_name,
};
use crate::Error;
use errors::Fault;
use model::opaque::Opaque;

/// Number of requests that the library pipelines. The timeout of each runs while the earlier ones are answered.
const PIPELINED_REQUESTS: u64 = 16;
/// Bytes transferred within one step timeout. It matches the library's read size.
const CHUNK_BYTES: usize = 256 * 1024;
/// The file type bits of a mode.
const TYPE: u32 = 0o170_000;

/// The regular files of a folder, and an error if the server omitted the attributes of a wanted entry.
pub type Listing = (BTreeMap<String, RemoteStat>, Option<Fault>);

/// An open SFTP session. Dropping it aborts the connection.
pub struct SftpConnection {
    handle: Opaque<Handle<HostKeyVerifier>>,
    sftp: Opaque<SftpSession>,
}

impl SftpConnection {
    pub async fn open(target: &RemoteFolder, ssh: &SshSettings) -> Result<Self, Error> {
        let handle = account(target, ssh).log_in(Box::pin(connect_and_log_in(target, ssh))).await?;
        let session = async {
            let channel = handle.channel_open_session().await.map_err(|_| unavailable_error("cannot open a channel"))?;
            channel.request_subsystem(true, "sftp").await.map_err(|_| unavailable_error("no SFTP subsystem"))?;
            SftpSession::new(channel.into_stream()).await.map_err(|_| no_sftp_error())
        };
        let sftp = with_step_timeout(session).await??;
        sftp.set_timeout(PIPELINED_REQUESTS * RESPONSE_TIMEOUT.as_secs());
        Ok(Self { handle: Opaque::new(handle), sftp: Opaque::new(sftp) })
    }

    /// Lists the regular files directly in a folder on the SFTP server. Names that are not UTF-8 are escaped reversibly.
    ///
    /// The server may omit the attributes of an entry for which `is_wanted` is true. The listing then carries an error beside
    /// the other files, or the call fails if there are no other files.
    pub async fn list(&self, path: &str, is_wanted: impl Fn(&str) -> bool + Send) -> Result<Listing, Error> {
        let entries = with_step_timeout(self.sftp.read_dir(path)).await?.map_err(|error| classify(&error))?;
        files(entries.map(|entry| (raw_name::escape_name(&entry.file_name()), entry.metadata())), is_wanted)
    }

    /// Returns the current size and mtime of a file, or `None` if it is missing or not a regular file.
    pub async fn stat(&self, path: &str) -> Result<Option<RemoteStat>, Error> {
        match with_step_timeout(self.sftp.symlink_metadata(raw_name::unescape_name(path))).await? {
            Ok(metadata) if metadata.file_type().is_file() => {
                Ok(metadata.size.zip(metadata.mtime).map(|(size, modified)| RemoteStat { size, modified }))
            }
            Ok(_) => Ok(None),
            Err(error) if is_missing(&error) => Ok(None),
            Err(error) => Err(classify(&error)),
        }
    }

    pub async fn read(&self, path: &str) -> Result<File, Error> {
        with_step_timeout(self.sftp.open(raw_name::unescape_name(path))).await?.map_err(|error| classify(&error))
    }

    /// Uploads a file under a temporary name, and then replaces any file called `name` with it.
    pub async fn write(&self, folder: &str, name: &str, mut bytes: &[u8]) -> Result<(), Error> {
        let part = format!("{folder}/.{name}.part");
        let mut file = with_step_timeout(self.sftp.create(part.as_str())).await?.map_err(|error| classify(&error))?;
        copy_with_timeout(&mut bytes, &mut file, RESPONSE_TIMEOUT).await?;
        with_step_timeout(file.shutdown()).await?.map_err(|error| unavailable_error(&error.kind().to_string()))?;
        let path = format!("{folder}/{name}");
        // An SFTP rename does not overwrite, so remove the target first. Do so only if it exists, because a stalled removal
        // could delete the file of the next attempt. A failed rename cannot be used as the check: the library does not
        // recognize the status code of later SFTP versions as a response.
        if !with_step_timeout(self.sftp.symlink_metadata(path.as_str())).await?.is_err_and(|error| is_missing(&error)) {
            self.remove(&path).await?;
        }
        with_step_timeout(self.sftp.rename(part, path)).await?.map_err(|error| classify(&error))
    }

    pub async fn remove(&self, path: &str) -> Result<(), Error> {
        match with_step_timeout(self.sftp.remove_file(raw_name::unescape_name(path))).await? {
            Err(error) if !is_missing(&error) => Err(classify(&error)),
            _ => Ok(()),
        }
    }

    pub async fn close(self) {
        let _ = with_step_timeout(self.sftp.close()).await;
        let _ = with_step_timeout(self.handle.disconnect(Disconnect::ByApplication, "", "")).await;
    }
}

/// Extracts the regular files from an SFTP listing, without following links. If the server omitted the attributes of a wanted
/// entry, as SFTP allows, returns an error along with the files, or fails if there are none, so that the folder does not seem
/// empty.
fn files(entries: impl Iterator<Item = (String, FileAttributes)>, is_wanted: impl Fn(&str) -> bool) -> Result<Listing, Error> {
    let (mut found, mut lacks_attributes) = (BTreeMap::new(), false);
    for (name, attributes) in entries {
        match (attributes.file_type().is_file(), attributes.size.zip(attributes.mtime)) {
            (true, Some((size, modified))) => found.extend([(name, RemoteStat { size, modified })]),
            (is_file, _) => {
                lacks_attributes |= (is_file || attributes.permissions.is_none_or(|mode| mode & TYPE == 0)) && is_wanted(&name)
            }
        }
    }
    let error = lacks_attributes.then(|| {
        Fault::new(SFTP_REFUSED, "the SFTP server lists files without type, size or time")
            .hint("contact the server's owner: the hub needs these attributes to recognise a complete regular file")
    });
    match error {
        Some(fault) if found.is_empty() => Err(Error::Refused(fault)),
        error => Ok((found, error)),
    }
}

/// Runs `work`, and fails with the retryable "SFTP server unavailable" error if it takes longer than `RESPONSE_TIMEOUT`. The
/// future is boxed for the reason given at [`Opaque`].
pub fn with_step_timeout<'a, T>(work: impl Future<Output = T> + Send + 'a) -> BoxFuture<'a, Result<T, Error>> {
    within(RESPONSE_TIMEOUT, work)
}

fn within<'a, T>(limit: Duration, work: impl Future<Output = T> + Send + 'a) -> BoxFuture<'a, Result<T, Error>> {
    Box::pin(async move {
        tokio::time::timeout(limit, work).await.map_err(|_| unavailable_error(&format!("timed out after {} s", limit.as_secs())))
    })
}

/// Copies a stream with a timeout per chunk, because the whole transfer may take long on a slow connection.
pub async fn copy_with_timeout<R, W>(from: &mut R, to: &mut W, limit: Duration) -> Result<(), Error>
where
    R: AsyncRead + Unpin + Send,
    W: AsyncWrite + Unpin + Send,
{
    let failed = |error: std::io::Error| unavailable_error(&error.kind().to_string());
    let mut piece = vec![0_u8; CHUNK_BYTES];
    loop {
        let length = within(limit, from.read(&mut piece)).await?.map_err(failed)?;
        if length == 0 {
            return Ok(());
        }
        within(limit, to.write_all(&piece[..length])).await?.map_err(failed)?;
    }
}

/// Builds the retryable error for an unavailable SFTP server.
pub fn unavailable_error(reason: &str) -> Error {
    let fault = Fault::new(SFTP_UNREACHABLE, format!("the SFTP server failed: {reason}"));
    Error::Unreachable(fault.hint("check `sftp`, the network, and that the server is running"))
}

/// Builds the error for a server that accepts the login but does not speak SFTP.
fn no_sftp_error() -> Error {
    let fault = Fault::new(SFTP_UNREACHABLE, "the SFTP server accepted the login but does not speak SFTP");
    Error::Unreachable(
        fault
            .hint("contact the server's owner: the account needs the `sftp` subsystem, and its login scripts must print nothing"),
    )
}

fn is_missing(error: &russh_sftp::client::error::Error) -> bool {
    matches!(error, russh_sftp::client::error::Error::Status(status) if status.status_code == StatusCode::NoSuchFile)
}

fn classify(error: &russh_sftp::client::error::Error) -> Error {
    let rejected = |reason: &str| {
        let fault = Fault::new(SFTP_REFUSED, format!("the SFTP server rejected the request: {reason}"));
        Error::Refused(fault.hint("check the folder in `sftp` and the account's permissions"))
    };
    match error {
        russh_sftp::client::error::Error::Status(status) => match status.status_code {
            StatusCode::NoSuchFile => rejected("no such file or folder"),
            StatusCode::PermissionDenied => rejected("permission denied"),
            _ => unavailable_error("an operation failed"),
        },
        _ => unavailable_error("the session was interrupted"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The timeout applies per chunk, not to the whole file, and a timeout is an error.
    #[tokio::test]
    async fn slow_transfer_continues_and_a_silent_one_times_out() {
        let (mut server, mut client) = tokio::io::duplex(64);
        let (limit, mut bytes) = (Duration::from_millis(400), Vec::<u8>::new());
        let trickle = async {
            for _ in 0..6 {
                tokio::time::sleep(limit / 4).await;
                server.write_all(b"x").await.unwrap();
            }
        };
        let ((), result) = tokio::join!(biased; trickle, copy_with_timeout(&mut client, &mut bytes, limit));
        std::assert_matches!(result, Err(Error::Unreachable(_)));
        assert_eq!(bytes, b"xxxxxx");
    }

    #[test]
    fn listing_without_types_or_times_is_an_error() {
        let count = |permissions: Option<u32>, mtime: Option<u32>| {
            let attributes = FileAttributes { size: Some(1), permissions, mtime, ..FileAttributes::default() };
            files(std::iter::once(("a.csv".to_owned(), attributes)), |_| true).ok().map(|(found, _)| found.len())
        };
        assert_eq!([count(Some(0o100_644), Some(1)), count(Some(0o040_755), None)], [Some(1), Some(0)]);
        assert_eq!([count(Some(0o644), Some(1)), count(None, Some(1)), count(Some(0o100_644), None)], [None; 3]);
        let other = std::iter::once(("archive".to_owned(), FileAttributes::default()));
        assert!(files(other, |name| name == "a.csv").is_ok(), "an unwanted entry without attributes is ignored");
    }
}
