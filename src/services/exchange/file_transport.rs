//! File transport to banks: their exchange folders on a local disk or an SFTP server.

mod disk;
mod inbox_listing;

use std::{
    fs::File,
    io::ErrorKind,
    path::{Path, PathBuf},
    sync::{Mutex, PoisonError},
    time::{Duration, Instant},
};

use async_trait::async_trait;
use base64::{Engine, engine::general_purpose::STANDARD};

use crypto::signature::algorithm::{self, Sign, Verify};
use disk::{listing, on_disk, remove_if_unchanged};
use errors::Fault;
use files::durable;
use inbox_listing::{InboxListing, Stamp};
use model::{agreements::partner::QueryEndpoint, clock, event::Event};
use sources::file::sftp::{Options, RemoteConnection, RemoteFolder, RemoteStat};
use verification::{
    Provider, Reply, UNAVAILABLE,
    files::{DropBox, FILE_LEFT, FOLDER_UNAVAILABLE, MAX_FILE_BYTES, line::LineFormat},
};

/// The exchange folder of a bank that is queried by files, with the keys for signing and verifying them.
pub struct FileTransport {
    partner: String,
    inbox: Mutex<InboxListing>,
    form: LineFormat,
    location: FolderLocation,
    key: Box<dyn Sign>,
    /// The bank's public keys: two during a key rotation, and none if its files are not signed.
    bank_keys: Vec<Box<dyn Verify>>,
}

enum FolderLocation {
    Disk(PathBuf),
    Server { target: RemoteFolder, interval: Duration, last_listed: Mutex<Option<Instant>> },
}

/// Creates the transport that exchanges asset verification files with a bank through the local or SFTP folder in `endpoint`.
/// `seed` is the seed of the hub's signing key for this bank.
pub fn open(partner: &str, endpoint: &QueryEndpoint, form: LineFormat, seed: [u8; 32]) -> Result<FileTransport, Vec<Fault>> {
    let location = match endpoint.url.strip_prefix("file://") {
        Some(path) if Path::new(path).is_absolute() => FolderLocation::Disk(PathBuf::from(path)),
        Some(_) => return Err(bad("the bank's folder is not an absolute path", "file:///folder")),
        None => FolderLocation::Server { target: server(endpoint)?, interval: endpoint.every, last_listed: Mutex::default() },
    };
    let secret = format!("ed25519-secret:{}", STANDARD.encode(seed));
    let key = algorithm::secret(&secret.into()).map_err(|fault| vec![fault])?;
    let configured = endpoint.public_key.iter().chain(&endpoint.next_public_key);
    let bank =
        configured.map(String::as_str).map(algorithm::public).collect::<Result<Vec<_>, _>>().map_err(|fault| vec![fault])?;
    Ok(FileTransport { partner: partner.to_owned(), inbox: Mutex::default(), form, location, key, bank_keys: bank })
}

/// Returns the SFTP server location and credentials from a partner file's query endpoint.
pub fn server(endpoint: &QueryEndpoint) -> Result<RemoteFolder, Vec<Fault>> {
    let (key, host_key) =
        endpoint.sftp.as_ref().ok_or_else(|| bad("the bank's SFTP folder has no key configured", "key_file, host_key"))?;
    let target = Options::with_key(&endpoint.url, &key.display().to_string(), host_key).to_target()?;
    target.ok_or_else(|| bad("the URL of the bank's folder is invalid", "sftp://user@host/folder"))
}

fn bad(text: &str, expected: &str) -> Vec<Fault> {
    vec![Fault::new(FOLDER_UNAVAILABLE, text).at_column("url").expected(expected)]
}

/// Writes the file `name` into the `out` subdirectory of `folder`. Returns `true` if `folder` itself did not exist and was
/// created.
fn put_into(folder: &Path, name: &str, bytes: &[u8]) -> std::io::Result<bool> {
    let is_new = !folder.exists();
    durable::write(&folder.join("out"), name, bytes).map(|()| is_new)
}

impl FileTransport {
    /// Whether this is a local folder without an `out` directory.
    pub async fn lacks_out_directory(&self) -> Result<bool, Fault> {
        let FolderLocation::Disk(folder) = &self.location else { return Ok(false) };
        let out = folder.join("out");
        on_disk(folder, move || out.try_exists().map(|exists| !exists)).await
    }

    /// Writes a file into the bank's `out` directory.
    async fn write(&self, name: &str, bytes: &[u8]) -> Result<(), Fault> {
        match &self.location {
            FolderLocation::Disk(folder) => {
                let (path, name, bytes) = (folder.clone(), name.to_owned(), bytes.to_vec());
                // A new partner's folder is created. Warn anyway, because it may be an unmounted share, and then nobody will
                // read the file.
                if on_disk(folder, move || put_into(&path, &name, &bytes)).await? {
                    tracing::warn!(partner = %self.partner, code = %FOLDER_UNAVAILABLE, "a partner's folder did not exist and was created");
                }
                Ok(())
            }
            FolderLocation::Server { target, .. } => {
                let connection = RemoteConnection::open(target).await.map_err(sources::Error::fault)?;
                let result = connection.write(&format!("{}/out", base(target)), name, bytes).await;
                connection.close().await;
                result.map_err(sources::Error::fault)
            }
        }
    }

    /// Updates the tracked state of the bank's `in` directory from a new listing, and logs a warning if a file has become
    /// stuck. Returns the names of the answer files to read, oldest first.
    fn record_listing(&self, listing: impl Iterator<Item = (String, Stamp)>) -> Vec<String> {
        let mut inbox = self.inbox.lock().unwrap_or_else(PoisonError::into_inner);
        if inbox.update_listing(listing, clock::system_now().unix_timestamp()) {
            // The file name is not logged, because a bank may have named it after a customer.
            tracing::warn!(partner = %self.partner, code = %FILE_LEFT, "a file in a partner's folder is not being processed");
        }
        inbox.finished()
    }

    /// Removes the file `name` from the bank's `in` directory if it has stayed empty for a long time. Returns `true` in that
    /// case. A short wait is not enough, because a bank's program may create the file first and write it only after all its
    /// checks.
    pub async fn remove_if_left_empty(&self, name: &str) -> Result<bool, Fault> {
        let is_left = self.inbox.lock().unwrap_or_else(PoisonError::into_inner).is_left_empty(name);
        if is_left {
            self.remove(name, &[]).await?;
        }
        Ok(is_left)
    }
}

#[async_trait]
impl Provider for FileTransport {
    async fn ask(&self, _: &Event) -> Reply {
        Reply::Unavailable(Fault::new(UNAVAILABLE, "this bank is queried by files"))
    }

    fn folder(&self) -> Option<&dyn DropBox> {
        Some(self)
    }
}

#[async_trait]
impl DropBox for FileTransport {
    fn form(&self) -> LineFormat {
        self.form
    }

    async fn put(&self, name: &str, bytes: &[u8]) -> Result<(), Fault> {
        // Log the reason here. Callers log only the code, which is the same for a full disk, a missing permission and a hung
        // share.
        self.write(name, bytes).await.inspect_err(|fault| {
            tracing::warn!(partner = %self.partner, reason = %fault, "cannot write a file to a partner's folder");
        })
    }

    async fn list(&self) -> Result<Vec<String>, Fault> {
        match &self.location {
            FolderLocation::Disk(folder) => {
                let inside = folder.join("in");
                let files = on_disk(folder, move || listing(&inside)).await?;
                Ok(self.record_listing(files.into_iter()))
            }
            FolderLocation::Server { target, interval, last_listed } => {
                {
                    let mut last_listed = last_listed.lock().unwrap_or_else(PoisonError::into_inner);
                    if last_listed.is_some_and(|last_listed| last_listed.elapsed() < *interval) {
                        return Ok(Vec::new());
                    }
                    *last_listed = Some(Instant::now());
                }
                let connection = RemoteConnection::open(target).await.map_err(sources::Error::fault)?;
                let listed = connection.list(&format!("{}/in", base(target)), inbox_listing::finished).await;
                connection.close().await;
                let (files, skipped) = listed.map_err(sources::Error::fault)?;
                if let Some(fault) = skipped {
                    tracing::warn!(partner = %self.partner, reason = %fault, "a file in a partner's folder is not being processed");
                }
                Ok(self.record_listing(files.into_iter().map(|(name, stat)| (name, (stat.size, i64::from(stat.modified))))))
            }
        }
    }

    fn rescan_now(&self) {
        if let FolderLocation::Server { last_listed, .. } = &self.location {
            *last_listed.lock().unwrap_or_else(PoisonError::into_inner) = None;
        }
    }

    fn skip_for_now(&self, name: &str) {
        self.inbox.lock().unwrap_or_else(PoisonError::into_inner).skip_for_now(name, clock::system_now().unix_timestamp());
    }

    fn is_stable(&self, name: &str) -> bool {
        self.inbox.lock().unwrap_or_else(PoisonError::into_inner).is_stable(name)
    }

    async fn read(&self, name: &str) -> Result<Option<Vec<u8>>, Fault> {
        match &self.location {
            FolderLocation::Disk(folder) => {
                let path = folder.join("in").join(name);
                let read = move || match std::fs::metadata(&path) {
                    Ok(metadata) if metadata.len() <= MAX_FILE_BYTES => std::fs::read(&path).map(Some),
                    _ => Ok(None),
                };
                on_disk(folder, read).await
            }
            FolderLocation::Server { target, .. } => {
                let connection = RemoteConnection::open(target).await.map_err(sources::Error::fault)?;
                let bytes = fetch(&connection, &format!("{}/in/{name}", base(target))).await;
                connection.close().await;
                Ok(bytes.map_err(sources::Error::fault)?.map(|(_, bytes)| bytes))
            }
        }
    }

    async fn remove(&self, name: &str, expected: &[u8]) -> Result<(), Fault> {
        match &self.location {
            FolderLocation::Disk(folder) => {
                let (path, expected) = (folder.join("in").join(name), expected.to_vec());
                let remove = move || match File::open(&path).and_then(|file| remove_if_unchanged(&path, file, &expected)) {
                    Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
                    other => other,
                };
                on_disk(folder, remove).await
            }
            FolderLocation::Server { target, .. } => {
                let connection = RemoteConnection::open(target).await.map_err(sources::Error::fault)?;
                let path = format!("{}/in/{name}", base(target));
                let result = match fetch(&connection, &path).await {
                    Ok(Some((stat, bytes))) if bytes == expected => connection.remove_unchanged(&path, stat).await,
                    other => other.map(|_| ()),
                };
                connection.close().await;
                result.map_err(sources::Error::fault)
            }
        }
    }

    fn sign(&self, content: &[u8]) -> String {
        self.key.sign(content).map(|signature| STANDARD.encode(signature)).unwrap_or_default()
    }

    fn is_signed(&self, content: &[u8], signature: &str) -> bool {
        let fits = |signature: Vec<u8>| self.bank_keys.iter().any(|key| key.verify(content, &signature));
        self.bank_keys.is_empty() || STANDARD.decode(signature).is_ok_and(fits)
    }
}

fn base(target: &RemoteFolder) -> &str {
    target.path.trim_end_matches('/')
}

/// Downloads a file from the server, with its metadata from before the read. Returns `None` if it is missing or too large.
async fn fetch(connection: &RemoteConnection, path: &str) -> Result<Option<(RemoteStat, Vec<u8>)>, sources::Error> {
    let Some(stat) = connection.stat(path).await? else { return Ok(None) };
    if stat.size > MAX_FILE_BYTES {
        return Ok(None);
    }
    connection.bytes(path, MAX_FILE_BYTES).await.map(|bytes| Some((stat, bytes)))
}

/// Maps the partner file's `format` setting to a file format: fixed-width or CSV.
pub(super) fn form(format: &str) -> LineFormat {
    if format == "fixed" { LineFormat::Fixed } else { LineFormat::Csv }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn transport_in(dir: &Path) -> FileTransport {
        let key = algorithm::secret(&algorithm::generate(algorithm::Algorithm::Ed25519).unwrap().0).unwrap();
        std::fs::create_dir(dir.join("in")).unwrap();
        let location = FolderLocation::Disk(dir.to_owned());
        FileTransport {
            partner: "bank".to_owned(),
            inbox: Mutex::default(),
            form: LineFormat::Csv,
            location,
            key,
            bank_keys: Vec::new(),
        }
    }

    #[test]
    fn both_bank_keys_are_accepted_during_a_rotation() {
        let pairs = [(); 3].map(|()| algorithm::generate(algorithm::Algorithm::Ed25519).unwrap());
        let endpoint = QueryEndpoint {
            url: "file:///bank".to_owned(),
            sftp: None,
            public_key: Some(pairs[0].1.write()),
            next_public_key: Some(pairs[1].1.write()),
            every: Duration::ZERO,
            allow: Vec::new(),
            timeout: Duration::ZERO,
            ca_file: None,
        };
        let files = open("bank", &endpoint, LineFormat::Csv, [7; 32]).unwrap();
        let signatures = pairs.map(|(secret, _)| STANDARD.encode(algorithm::secret(&secret).unwrap().sign(b"file").unwrap()));
        assert_eq!(signatures.map(|signature| files.is_signed(b"file", &signature)), [true, true, false]);
    }

    #[tokio::test]
    async fn an_empty_file_is_removed_after_ten_minutes_unless_written() {
        let dir = tempfile::tempdir().unwrap();
        let (files, path) = (transport_in(dir.path()), dir.path().join("in/a.ACK"));
        for (now, text, stays) in [(0, "", true), (599, "", true), (600, "late", true), (601, "", false)] {
            files.inbox.lock().unwrap().update_listing(std::iter::once(("a.ACK".to_owned(), (0, 0))), now);
            std::fs::write(&path, text).unwrap();
            files.remove_if_left_empty("a.ACK").await.unwrap();
            assert_eq!(path.exists(), stays, "{now}");
        }
    }

    /// The error code alone does not distinguish a full disk from a wrong URL or missing permissions.
    #[tokio::test]
    async fn logs_the_reason_why_an_upload_failed() {
        let dir = tempfile::tempdir().unwrap();
        let (log, config) = (dir.path().join("log"), settings::Log { level: "warn".to_owned(), format: "text".to_owned() });
        telemetry::log::init_into(&config, File::create(&log).unwrap()).unwrap();
        std::fs::write(dir.path().join("out"), "in the way").unwrap();
        let fault = transport_in(dir.path()).put("a.REQ", b"query").await.unwrap_err();
        assert!(std::fs::read_to_string(log).unwrap().contains(&fault.message));
    }

    #[test]
    fn reports_a_created_folder_only_once() {
        let mount = tempfile::tempdir().unwrap();
        let dir = mount.path().join("bank");
        assert_eq!(["a.REQ", "b.REQ"].map(|name| put_into(&dir, name, b"query").unwrap()), [true, false]);
        assert!(dir.join("out/a.REQ").exists());
    }

    /// A correction that arrives while the first answer is processed must not be removed unread.
    #[tokio::test]
    async fn a_file_replaced_after_reading_is_not_removed() {
        let dir = tempfile::tempdir().unwrap();
        let files = transport_in(dir.path());
        std::fs::write(dir.path().join("in/a.RSP"), "second").unwrap();
        for (processed, remaining) in [("first", 1), ("second", 0), ("second", 0)] {
            files.remove("a.RSP", processed.as_bytes()).await.unwrap();
            assert_eq!(files.list().await.unwrap().len(), remaining, "{processed}");
        }
        // The replacement arrives while the first file is being compared.
        let path = dir.path().join("in/a.RSP");
        std::fs::write(&path, "first").unwrap();
        let first = File::open(&path).unwrap();
        durable::write(&dir.path().join("in"), "a.RSP", b"other").unwrap();
        remove_if_unchanged(&path, first, b"first").unwrap();
        assert!(path.exists());
    }
}
