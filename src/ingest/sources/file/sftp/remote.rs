//! [`RemoteConnection`]: one interface to a folder on an SFTP or FTP server.

use tokio::io::{AsyncRead, AsyncReadExt};

use super::{
    RESPONSE_TIMEOUT, RemoteStat,
    ftp::FtpConnection,
    options::{Protocol, RemoteFolder},
    session::{Listing, SftpConnection, copy_with_timeout},
};
use crate::Error;

/// A logged-in session. Dropping it aborts the connection.
pub struct RemoteConnection(Session);

enum Session {
    Sftp(SftpConnection),
    Ftp(FtpConnection),
}

impl RemoteConnection {
    pub async fn open(folder: &RemoteFolder) -> Result<Self, Error> {
        Ok(Self(match &folder.protocol {
            Protocol::Sftp(ssh) => Session::Sftp(SftpConnection::open(folder, ssh).await?),
            Protocol::Ftp(ftp) => Session::Ftp(FtpConnection::open(folder, ftp).await?),
        }))
    }

    /// Lists the regular files in a folder. Files for which `is_wanted` is false may be left out.
    pub async fn list(&self, path: &str, is_wanted: impl Fn(&str) -> bool + Send) -> Result<Listing, Error> {
        match &self.0 {
            Session::Sftp(sftp) => sftp.list(path, is_wanted).await,
            Session::Ftp(ftp) => Ok((ftp.list(path, is_wanted).await?, None)),
        }
    }

    /// Returns the current size and mtime of a file, or `None` if it is missing or not a regular file.
    pub async fn stat(&self, path: &str) -> Result<Option<RemoteStat>, Error> {
        match &self.0 {
            Session::Sftp(sftp) => sftp.stat(path).await,
            Session::Ftp(ftp) => ftp.stat(path).await,
        }
    }

    /// Starts a download. Drop the stream before the next call, because FTP runs one command at a time.
    pub async fn read(&self, path: &str) -> Result<Box<dyn AsyncRead + Send + Unpin>, Error> {
        Ok(match &self.0 {
            Session::Sftp(sftp) => Box::new(sftp.read(path).await?),
            Session::Ftp(ftp) => ftp.read(path).await?,
        })
    }

    /// Downloads a whole file, or its first `limit` bytes.
    pub async fn bytes(&self, path: &str, limit: u64) -> Result<Vec<u8>, Error> {
        let (mut file, mut bytes) = (self.read(path).await?.take(limit), Vec::new());
        copy_with_timeout(&mut file, &mut bytes, RESPONSE_TIMEOUT).await?;
        Ok(bytes)
    }

    /// Uploads a file under a temporary name, and then replaces any file called `name` with it.
    pub async fn write(&self, folder: &str, name: &str, bytes: &[u8]) -> Result<(), Error> {
        match &self.0 {
            Session::Sftp(sftp) => sftp.write(folder, name, bytes).await,
            Session::Ftp(ftp) => ftp.write(folder, name, bytes).await,
        }
    }

    /// Removes a fetched file from the server, unless its size or mtime now differs from `read` because its sender has changed
    /// or replaced it. Both protocols remove by name only, so a race window of one round trip remains.
    pub async fn remove_unchanged(&self, path: &str, read: RemoteStat) -> Result<(), Error> {
        if self.stat(path).await? != Some(read) {
            return Ok(());
        }
        match &self.0 {
            Session::Sftp(sftp) => sftp.remove(path).await,
            Session::Ftp(ftp) => ftp.remove(path).await,
        }
    }

    pub async fn close(self) {
        match self.0 {
            Session::Sftp(sftp) => sftp.close().await,
            Session::Ftp(ftp) => ftp.close().await,
        }
    }
}
