//! A mock server whose files all have this content, and which behaves in ways that OpenSSH does not.

use std::{
    path::Path,
    sync::atomic::{AtomicBool, AtomicUsize, Ordering},
    time::Instant,
};

use russh::{
    Channel,
    keys::{HashAlg, PrivateKey, ssh_key::private::Ed25519Keypair},
    server::{self, Auth, ChannelOpenHandle, Msg, Session},
};
use russh_sftp::protocol::{
    Attrs, Data, File, FileAttributes, Handle, Name, OpenFlags, SftpHandle, SftpString, Status, StatusCode,
};
use tokio::net::TcpListener;

use super::*;
use crate::login_backoff::in_poll_scope;

const CONTENT: &[u8] = b"A\n1\n";

#[derive(Clone, Default)]
struct Server {
    listed: FileAttributes,
    stat: FileAttributes,
    /// The file is rewritten when it is opened. Only a stat shows that, not a listing.
    is_written: bool,
    /// Space-separated file names. The default is `a.csv`.
    names: Option<&'static str>,
    /// The file that cannot be opened.
    locked: Arc<Mutex<&'static str>>,
    is_listed: bool,
    is_removed: Arc<AtomicBool>,
    logins: Arc<AtomicUsize>,
}

impl server::Handler for Server {
    type Error = russh::Error;

    async fn auth_password(&mut self, _: &str, password: &str) -> Result<Auth, russh::Error> {
        self.logins.fetch_add(1, Ordering::SeqCst);
        Ok(if password == "right" { Auth::Accept } else { Auth::reject() })
    }

    async fn channel_open_session(
        &mut self,
        channel: Channel<Msg>,
        reply: ChannelOpenHandle,
        _: &mut Session,
    ) -> Result<(), russh::Error> {
        reply.accept().await;
        russh_sftp::server::run(channel.into_stream(), self.clone()).await;
        Ok(())
    }
}

impl russh_sftp::server::Handler for Server {
    type Error = StatusCode;

    fn unimplemented(&self) -> StatusCode {
        StatusCode::OpUnsupported
    }

    async fn opendir(&mut self, id: u32, path: SftpString) -> Result<Handle, StatusCode> {
        self.is_listed = self.is_removed.load(Ordering::SeqCst);
        Ok(Handle { id, handle: path.into() })
    }

    async fn readdir(&mut self, id: u32, _: SftpHandle) -> Result<Name, StatusCode> {
        if std::mem::replace(&mut self.is_listed, true) {
            return Err(StatusCode::Eof);
        }
        let file =
            |name: &str| File::new(name, if name == "timeless.csv" { file_attributes(4, None) } else { self.listed.clone() });
        let files = self.names.unwrap_or("a.csv").split(' ').map(file).collect();
        Ok(Name { id, files })
    }

    async fn lstat(&mut self, id: u32, _: SftpString) -> Result<Attrs, StatusCode> {
        if self.is_removed.load(Ordering::SeqCst) {
            return Err(StatusCode::NoSuchFile);
        }
        Ok(Attrs { id, attrs: self.stat.clone() })
    }

    async fn open(&mut self, id: u32, path: SftpString, _: OpenFlags, _: FileAttributes) -> Result<Handle, StatusCode> {
        if path.strip_prefix(b"/in/") == Some(self.locked.lock().await.as_bytes()) {
            return Err(StatusCode::Failure);
        }
        if path.ends_with(b"gone.csv") {
            self.is_removed.store(true, Ordering::SeqCst);
            return Err(StatusCode::NoSuchFile);
        }
        self.stat.mtime = self.stat.mtime.map(|time| time + u32::from(self.is_written));
        Ok(Handle { id, handle: path.into() })
    }

    async fn read(&mut self, id: u32, handle: SftpHandle, offset: u64, _: u32) -> Result<Data, StatusCode> {
        self.is_removed.fetch_or(handle.as_ref().ends_with(b"once.csv"), Ordering::SeqCst);
        if offset == 0 { Ok(Data { id, data: CONTENT.to_vec() }) } else { Err(StatusCode::Eof) }
    }

    async fn close(&mut self, id: u32, _: SftpHandle) -> Result<Status, StatusCode> {
        Ok(ok_status(id))
    }

    async fn remove(&mut self, id: u32, _: SftpString) -> Result<Status, StatusCode> {
        self.is_removed.store(true, Ordering::SeqCst);
        Ok(ok_status(id))
    }
}

fn ok_status(id: u32) -> Status {
    Status { id, status_code: StatusCode::Ok, error_message: String::new(), language_tag: String::new() }
}

fn file_attributes(size: u64, mtime: Option<u32>) -> FileAttributes {
    FileAttributes { size: Some(size), permissions: Some(0o100_644), mtime, ..FileAttributes::default() }
}

/// Starts the server, and returns a fetcher for it whose drop folder is below `dir`.
async fn source_of(handler: Server, dir: &Path) -> SftpFetcher {
    let key = PrivateKey::from(Ed25519Keypair::from_seed(&[7; 32]));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (address, pinned) = (listener.local_addr().unwrap(), key.fingerprint(HashAlg::Sha256).to_string());
    let mut config = server::Config::default();
    (config.keys, config.auth_rejection_time) = (vec![key], Duration::ZERO);
    let config = Arc::new(config);
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            // The session keeps running in the background.
            drop(Box::pin(server::run_stream(Arc::clone(&config), stream, handler.clone())).await);
        }
    });
    let options = format!("sftp = 'sftp://hub@{address}/in'\nsftp_password = 'right'\nsftp_host_key = '{pinned}'");
    SftpFetcher {
        target: toml::from_str::<Options>(&options).unwrap().to_target().unwrap().unwrap(),
        store: Store::scratch(dir).await.unwrap(),
        system: System::from("sample"),
        inbox: dir.join("inbox"),
        globs: vec!["*.csv".to_owned()],
        loads: Vec::new(),
        settle: Duration::ZERO,
        may_be_cut: Vec::new(),
        stop: CancellationToken::new(),
        is_reread: false,
        pending_removals: Arc::default(),
    }
}

/// Returns a fetcher for the files in `names`, and a handle on the name of the file that the server fails to open.
async fn failing_at(locked: &'static str, names: &'static str, dir: &Path) -> (SftpFetcher, Arc<Mutex<&'static str>>) {
    let (file, locked) = (file_attributes(4, Some(60)), Arc::new(Mutex::new(locked)));
    let server =
        Server { listed: file.clone(), stat: file, names: Some(names), locked: Arc::clone(&locked), ..Server::default() };
    (SftpFetcher { globs: vec!["*".to_owned()], ..Box::pin(source_of(server, dir)).await }, locked)
}

fn fetched_names(remote: &SftpFetcher) -> String {
    let entries = std::fs::read_dir(&remote.inbox).unwrap();
    let mut names: Vec<String> = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    names.join(" ")
}

/// In byte order, an interrupted fetch would let later files be read before earlier ones.
#[tokio::test]
async fn interrupted_fetch_has_downloaded_the_earliest_files() {
    let loads = |kind: &str| {
        let mut table: toml::Table = format!("load = '{kind}'").parse().unwrap();
        (vec![format!("{kind}*")], LoadConfig::take("object", &mut table).unwrap().unwrap())
    };
    for (names, locked, expected) in [
        ("delta8 delta9 delta10", "delta9", "delta8"),
        ("delta20170701 full20170702 delta20170702", "full20170702", "delta20170701"),
        ("delta1 full1 full2", "full2", "full1"),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let (mut remote, _) = Box::pin(failing_at(locked, names, dir.path())).await;
        remote.loads = vec![loads("full"), loads("delta")];
        // No file overtakes it on the second attempt either.
        for _ in 0..2 {
            let error = Box::pin(remote.fetch()).await.unwrap_err();
            assert!(matches!(error, Error::Unreachable(_)) && error.to_string().contains("locked"), "{error}");
            assert_eq!(fetched_names(&remote), expected);
        }
    }
}

/// A table without its memo file is rejected, and a late memo file would be paired with the next table of that name.
#[tokio::test]
async fn table_is_fetched_with_its_own_memo_file_or_not_at_all() {
    for first in ["t.dbf", "t.fpt"] {
        let dir = tempfile::tempdir().unwrap();
        let (remote, locked) = Box::pin(failing_at(first, "t.dbf t.fpt", dir.path())).await;
        assert!(Box::pin(remote.fetch()).await.is_err());
        assert_eq!(fetched_names(&remote), "");
        std::fs::write(remote.inbox.join("t.fpt"), "of an earlier table").unwrap();
        *locked.lock().await = "";
        assert_eq!(Box::pin(remote.fetch()).await.unwrap(), 1);
        assert_eq!(fetched_names(&remote), "t.dbf t.fpt");
        assert_eq!(std::fs::read(remote.inbox.join("t.fpt")).unwrap(), CONTENT);
    }
}

/// It must not be reported as a permission error.
#[tokio::test]
async fn file_withdrawn_before_its_fetch_is_not_an_error() {
    let dir = tempfile::tempdir().unwrap();
    let (remote, _) = Box::pin(failing_at("", "gone.csv", dir.path())).await;
    assert_eq!(Box::pin(remote.fetch()).await.unwrap(), 0);
    assert_eq!(fetched_names(&remote), "");
}

#[tokio::test]
async fn file_that_the_server_removes_after_download_is_kept() {
    let dir = tempfile::tempdir().unwrap();
    let (remote, _) = Box::pin(failing_at("", "once.csv", dir.path())).await;
    assert_eq!(Box::pin(remote.fetch()).await.unwrap(), 1);
    assert_eq!(std::fs::read(remote.inbox.join("once.csv")).unwrap(), CONTENT);
}

#[tokio::test]
async fn file_without_mtime_is_reported_after_the_others_are_fetched() {
    let dir = tempfile::tempdir().unwrap();
    let (remote, _) = Box::pin(failing_at("", "timeless.csv z.csv", dir.path())).await;
    assert_eq!(Box::pin(remote.fetch()).await.unwrap(), 1);
    let error = Box::pin(remote.fetch()).await.unwrap_err();
    assert!(error.to_string().contains("without type, size or time"), "{error}");
}

/// A listing and a stat may disagree about the time.
#[tokio::test]
async fn file_listed_with_a_different_mtime_is_fetched_once() {
    for remove in [false, true] {
        let dir = tempfile::tempdir().unwrap();
        let server = Server { listed: file_attributes(4, Some(60)), stat: file_attributes(4, Some(75)), ..Server::default() };
        let mut remote = Box::pin(source_of(server.clone(), dir.path())).await;
        remote.target.remove = remove;
        assert_eq!(Box::pin(remote.fetch()).await.unwrap(), 1);
        assert_eq!(std::fs::read(remote.inbox.join("a.csv")).unwrap(), CONTENT);
        assert_eq!(server.is_removed.load(Ordering::SeqCst), remove);
        std::fs::remove_file(remote.inbox.join("a.csv")).unwrap();
        assert_eq!(Box::pin(remote.fetch()).await.unwrap(), 0);
    }
}

#[tokio::test]
async fn changing_file_waits_and_unfetchable_file_is_reported() {
    for (size, time, is_written, expected) in
        [(4, Some(75), true, ""), (4, None, false, "does not return its type"), (9, Some(60), false, "length")]
    {
        let dir = tempfile::tempdir().unwrap();
        let server = Server {
            listed: file_attributes(size, Some(60)),
            stat: file_attributes(size, time),
            is_written,
            ..Server::default()
        };
        let remote = Box::pin(source_of(server, dir.path())).await;
        match Box::pin(remote.fetch()).await {
            Ok(fetched) => assert_eq!((fetched, expected), (0, "")),
            Err(error) => assert!(!is_written && error.to_string().contains(expected), "{error}"),
        }
        assert_eq!(std::fs::read_dir(&remote.inbox).map_or(0, Iterator::count), 0);
    }
}

/// Retrying it for each object every 15 seconds would lock the account.
#[tokio::test]
async fn wrong_password_is_retried_only_when_a_poll_is_requested() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server { listed: file_attributes(4, Some(60)), stat: file_attributes(4, Some(60)), ..Server::default() };
    let right = Box::pin(source_of(server.clone(), dir.path())).await;
    let mut wrong = right.clone();
    let options::Protocol::Sftp(ssh) = &mut wrong.target.protocol else { panic!("the server speaks SFTP") };
    ssh.login = options::Login::Password("wrong".into());
    for (logins, wait) in [(1, "for 1 min"), (2, "for 5 min")] {
        let objects = futures_util::future::join_all((0..3).map(|_| Box::pin(wrong.fetch())));
        for fetched in in_poll_scope(Some(Instant::now()), objects).await {
            let message = fetched.unwrap_err().to_string();
            assert!(message.contains("password is wrong") && message.contains(wait), "{message}");
        }
        assert_eq!(server.logins.load(Ordering::SeqCst), logins);
    }
    assert!(Box::pin(wrong.fetch()).await.is_err());
    assert_eq!(server.logins.load(Ordering::SeqCst), 2, "no poll was requested");
    assert_eq!(Box::pin(right.fetch()).await.unwrap(), 1, "a corrected password is tried at once");
}
