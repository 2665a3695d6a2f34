//! [`Folder`]: where a partner's spreadsheet files go, on a local disk or an SFTP or FTP server.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use secrecy::ExposeSecret;

use crate::{INVALID_SETTINGS, NO_DESTINATION, server::Address};
use errors::Fault;
use model::agreements::connector::{Server, Spreadsheet};
use sources::file::{
    sftp::{Options, RemoteConnection, RemoteFolder},
    threads,
};

const EXAMPLE: &str = "file:///folder, sftp://user@host/folder or ftps://user@host/folder";
const DISK_TIMEOUT: Duration = Duration::from_secs(120);

pub(crate) enum Folder {
    Disk(PathBuf),
    /// The address is absent for an SFTP server without `allow`, which its host key identifies.
    Remote(Box<RemoteFolder>, Option<Address>),
}

impl Folder {
    pub fn new(server: &Server, settings: &Spreadsheet) -> Result<Self, Fault> {
        let url = server.url.expose_secret();
        if let Some(path) = url.strip_prefix("file://").map(Path::new).filter(|path| path.is_absolute()) {
            return Ok(Self::Disk(path.to_owned()));
        }
        let (options, address) = if let Some((key, host_key)) = &settings.sftp {
            let address = (!server.allow.is_empty()).then(|| Address::new(server, &["sftp"], EXAMPLE)).transpose()?;
            (Options::with_key(url, &key.to_string_lossy(), host_key), address)
        } else {
            let address = Address::new(server, &["ftp", "ftps"], EXAMPLE)?;
            address.require_tls("ftps")?;
            (Options::with_ftp(address.url(), server.ca_file.as_deref()), Some(address))
        };
        let folder = options.to_target().map_err(|mut faults| faults.swap_remove(0))?;
        let folder = folder.ok_or_else(|| Fault::new(INVALID_SETTINGS, "`url` is not a folder").expected(EXAMPLE))?;
        Ok(Self::Remote(Box::new(folder), address))
    }

    /// Writes a file under a temporary name and renames it, so that a reader never sees a part of it.
    pub async fn put(&self, name: String, bytes: Vec<u8>) -> Result<(), Fault> {
        match self {
            // The folder is never created. It may be a share that is not mounted, where nobody would find the file.
            Self::Disk(folder) => {
                let path = folder.clone();
                let write = move || std::fs::metadata(&path).and_then(|_| files::durable::write(&path, &name, &bytes));
                let reason = match threads::run(folder, 1, DISK_TIMEOUT, write).await {
                    Ok(Ok(Ok(()))) => return Ok(()),
                    Ok(Ok(Err(error))) => error.kind().to_string(),
                    _ => "it does not respond".to_owned(),
                };
                let fault = Fault::new(NO_DESTINATION, format!("cannot write to the partner's folder: {reason}"));
                Err(fault.hint("check that the folder exists, is mounted and writable, and that nobody has the file open"))
            }
            Self::Remote(folder, address) => {
                if let Some(address) = address {
                    address.check().await?;
                }
                let connection = RemoteConnection::open(folder).await.map_err(sources::Error::fault)?;
                let result = connection.write(folder.path.trim_end_matches('/'), &name, &bytes).await;
                connection.close().await;
                result.map_err(sources::Error::fault)
            }
        }
    }
}
