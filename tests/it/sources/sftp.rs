//! Files on Debian's SFTP server are fetched under the same rules as files in the drop folder.

use sources::file::sftp;

use super::{file::read_while_it_grows, *};
use crate::support::sshd::Sshd;

const OBJECT: &str = "files = 'k*.csv'\nformat = 'csv'\nencoding = 'UTF-8'\nkey = ['A']";

fn open(fixture: &Fixture, source: &str) -> Box<dyn Source> {
    // A removal waits for the quiet period, which is a multiple of `settle`.
    let settle = if source.contains("sftp_remove") { "20ms" } else { "300ms" };
    fixture.open(&format!("kind = 'file'\nsettle = '{settle}'\n{source}"), OBJECT).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn fetches_files_once_and_skips_links_and_temporary_files() {
    let (fixture, server) = (Fixture::new().await, Sshd::start().await);
    let files = server.files();
    fs::write(files.join("k1.csv"), "A,B\n1,2\n").unwrap();
    fs::write(files.join("k2.csv"), "A,B\n3,4\n").unwrap();
    for other in ["k3.csv.tmp", ".k4.csv", "other.csv"] {
        fs::write(files.join(other), "A,B\n5,6\n").unwrap();
    }
    std::os::unix::fs::symlink("/etc/passwd", files.join("k5.csv")).unwrap();
    fs::create_dir(files.join("k6.csv")).unwrap();
    let (mut source, mut position) = (open(&fixture, &server.source()), Position::default());
    let (rows, faults) = drain(&mut *source, &mut position).await;
    assert_eq!((rows, faults.len()), (vec![json!({"A": "1", "B": "2"}), json!({"A": "3", "B": "4"})], 0));
    assert!(files.join("k1.csv").exists(), "the server's files stay");
    assert!(fixture.drop_folder().join(".done/k1.csv").exists());
    // Even a new process fetches only files that have changed.
    let mut source = open(&fixture, &server.source());
    assert_eq!(drain(&mut *source, &mut position).await.0.len(), 0);
    fs::write(files.join("k1.csv"), "A,B\n1,2\n7,8\n").unwrap();
    assert_eq!(drain(&mut *source, &mut position).await.0.len(), 2);
    let left: Vec<_> = fs::read_dir(fixture.drop_folder()).unwrap().map(|entry| entry.unwrap().file_name()).collect();
    assert_eq!(left, [".done"], "nothing is left behind");
}

#[tokio::test(flavor = "multi_thread")]
async fn growing_remote_file_is_not_fetched_until_it_settles() {
    let (fixture, server) = (Fixture::new().await, Sshd::start().await);
    let path = server.files().join("k1.csv");
    fs::write(&path, "A,B\n").unwrap();
    let mut source = open(&fixture, &server.source());
    let rows = read_while_it_grows(&mut *source, &path).await;
    assert_eq!(drain(&mut *source, &mut Position::default()).await.0.len(), rows);
}

#[tokio::test(flavor = "multi_thread")]
async fn enforces_the_size_limit_and_removes_fetched_files() {
    let (fixture, server) = (Fixture::new().await, Sshd::start().await);
    let row = format!("{},{}\n", "1".repeat(500), "2".repeat(500));
    fs::write(server.files().join("k1.csv"), format!("A,B\n{}", row.repeat(20_000))).unwrap();
    fs::write(server.files().join("k2.csv"), format!("A,B\n{}", row.repeat(40_000))).unwrap();
    let options = format!("{}\nsftp_limit = 25000000\nsftp_remove = true", server.source());
    let (mut source, mut position) = (open(&fixture, &options), Position::default());
    let mut rows = 0;
    let error = loop {
        match source.read(&position, 5000).await {
            Ok(batch) => {
                rows += batch.rows.len();
                position = batch.next;
                source.stored(&position).await.unwrap();
            }
            Err(error) => break error,
        }
    };
    std::assert_matches!(&error, Error::Refused(fault) if fault.code == sftp::SFTP_TOO_LARGE, "{error}");
    assert_eq!(rows, 20_000);
    assert!(!server.files().join("k1.csv").exists() && server.files().join("k2.csv").exists());
}

/// The SFTP library cannot request such names by itself.
#[tokio::test(flavor = "multi_thread")]
async fn fetches_gbk_names_and_reports_undecodable_names() {
    use std::{ffi::OsStr, os::unix::ffi::OsStrExt};
    let (fixture, server) = (Fixture::new().await, Sshd::start().await);
    let put = |name: &[u8], text: &str| fs::write(server.files().join(OsStr::from_bytes(name)), text).unwrap();
    let source_of = |more: &str| {
        let options = format!("kind = 'file'\nsettle = '50ms'\n{}\n{more}", server.source());
        fixture.open(&options, &OBJECT.replace("k*.csv", "医院*.csv")).unwrap()
    };
    put(b"\xd2\xbd\xd4\xba\xb5\xcd\xb1\xa3.csv", "A\n1\n");
    // These bytes are also valid UTF-8.
    put(b"\xd2\xbd\xd4\xba.csv", "A\n2\n");
    let mut position = Position::default();
    assert_eq!(drain(&mut *source_of(""), &mut position).await.0.len(), 2);
    assert!(fixture.drop_folder().join(".done/医院低保.csv").exists());
    put(b"\xd2\xbd\xd4\xba\xb5\xcd.csv", "A\n3\n");
    let mut source = source_of("sftp_remove = true");
    assert_eq!(drain(&mut *source, &mut position).await.0, [json!({ "A": "3" })]);
    assert_eq!(fs::read_dir(server.files()).unwrap().count(), 2, "it is removed, and the others were not fetched again");
    put(b"\xff\xff.csv", "A\n4\n");
    let error = source.read(&position, 1).await.unwrap_err();
    std::assert_matches!(&error, Error::Refused(fault) if fault.code == sftp::SFTP_NAME, "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn fetches_a_file_with_the_size_and_mtime_of_a_removed_one() {
    let (fixture, server) = (Fixture::new().await, Sshd::start().await);
    let (mut source, mut position) = (open(&fixture, &format!("{}\nsftp_remove = true", server.source())), Position::default());
    let path = server.files().join("k1.csv");
    for key in ["1", "2"] {
        fs::write(&path, format!("A\n{key}\n")).unwrap();
        let time = std::time::UNIX_EPOCH + Duration::from_secs(1_500_000_000);
        fs::File::options().write(true).open(&path).unwrap().set_modified(time).unwrap();
        assert_eq!(drain(&mut *source, &mut position).await.0, [json!({ "A": key })]);
    }
}

async fn connect(server: &Sshd) -> sftp::RemoteConnection {
    let source: toml::Table = server.source().parse().unwrap();
    let [address, key, host_key] = ["sftp", "sftp_key", "sftp_host_key"].map(|name| source[name].as_str().unwrap());
    let target = sftp::Options::with_key(address, key, host_key).to_target().unwrap().unwrap();
    sftp::RemoteConnection::open(&target).await.unwrap()
}

/// A write must not start with a removal, which could arrive late and delete the file of a retry. A fetched file is removed only
/// if it is unchanged.
#[tokio::test(flavor = "multi_thread")]
async fn writes_remove_nothing_and_changed_files_are_kept() {
    let dir = tempfile::tempdir().unwrap();
    let flags = dir.path().join("flags");
    let server = Sshd::with_flags(&flags).await;
    let folder = server.files().display().to_string();
    let path = format!("{folder}/a");
    connect(&server).await.write(&folder, "a", b"first").await.unwrap();
    fs::write(&flags, "").unwrap();
    let connection = connect(&server).await;
    let first = connection.stat(&path).await.unwrap().unwrap();
    connection.write(&folder, "a", b"second").await.unwrap();
    connection.remove_unchanged(&path, first).await.unwrap();
    assert_eq!(fs::read_to_string(&path).unwrap(), "second");
}

#[tokio::test(flavor = "multi_thread")]
async fn failed_removal_is_retried() {
    let fixture = Fixture::new().await;
    let flags = fixture.folder.path().join("flags");
    let server = Sshd::with_flags(&flags).await;
    let path = server.files().join("k1.csv");
    fs::write(&path, "A,B\n1,2\n").unwrap();
    let (mut source, mut position) = (open(&fixture, &format!("{}\nsftp_remove = true", server.source())), Position::default());
    assert!(source.read(&position, 3).await.is_err() && path.exists());
    fs::write(&flags, "").unwrap();
    assert_eq!(drain(&mut *source, &mut position).await.0.len(), 1);
    assert!(!path.exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn distinguishes_a_wrong_host_key_from_a_wrong_account() {
    let (fixture, server) = (Fixture::new().await, Sshd::start().await);
    let read = async |options: String| open(&fixture, &options).read(&Position::default(), 1).await.unwrap_err();
    let error = read(server.source_with(&server.other_key(), &server.files())).await;
    std::assert_matches!(&error, Error::Refused(fault) if fault.code == sftp::SFTP_HOST_KEY, "{error}");
    let error = read(server.source().replace("sftp://", "sftp://nobody-").to_owned()).await;
    std::assert_matches!(&error, Error::Refused(fault) if fault.code == sftp::SFTP_REFUSED, "{error}");
    let host = server.source().split("sftp_host_key = '").nth(1).unwrap().trim_end_matches('\'').to_owned();
    let error = read(server.source_with(&host, Path::new("/no/such/folder"))).await;
    std::assert_matches!(&error, Error::Refused(fault) if fault.code == sftp::SFTP_REFUSED, "{error}");
    let gone = server.source().replace("127.0.0.1:", "127.0.0.1:1/");
    std::assert_matches!(read(gone).await, Error::Unreachable(_));
    for wrong in
        ["sftp = 'sftp://u@h/x'", "sftp_limit = 5", "sftp = 'ftp://u@h/x'\nsftp_password = 'p'\nsftp_host_key = 'SHA256:x'"]
    {
        let faults = fixture.open(&format!("kind = 'file'\n{wrong}"), OBJECT).err().unwrap();
        assert!(faults[0].to_string().contains("sftp"), "{faults:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn reports_a_login_script_that_prints_output() {
    let more = "Match Address 127.0.0.1\nForceCommand echo Welcome; /usr/lib/openssh/sftp-server";
    let (fixture, server) = (Fixture::new().await, Sshd::with(&[("SSHD_MORE", more)]).await);
    let error = open(&fixture, &server.source()).read(&Position::default(), 1).await.unwrap_err();
    assert!(error.to_string().contains("login scripts"), "{error}");
}

/// Servers from around 2010 use SHA-1 for key exchange and MACs.
#[tokio::test(flavor = "multi_thread")]
async fn sha_1_only_server_needs_sftp_legacy() {
    let old = "KexAlgorithms diffie-hellman-group14-sha1\nMACs hmac-sha1\nCiphers aes128-cbc";
    let (fixture, server) = (Fixture::new().await, Sshd::with(&[("SSHD_MORE", old)]).await);
    fs::write(server.files().join("k1.csv"), "A,B\n1,2\n").unwrap();
    let error = open(&fixture, &server.source()).read(&Position::default(), 1).await.unwrap_err();
    let Error::Refused(fault) = &error else { panic!("{error}") };
    assert_eq!(fault.code, sftp::SFTP_HANDSHAKE);
    assert!(fault.message.contains("diffie-hellman-group14-sha1") && fault.to_string().contains("sftp_legacy"), "{fault}");
    let (mut source, mut position) = (open(&fixture, &format!("{}\nsftp_legacy = true", server.source())), Position::default());
    assert_eq!(drain(&mut *source, &mut position).await.0.len(), 1);
}

/// Each algorithm needs a feature of the library or is not among its defaults.
#[tokio::test(flavor = "multi_thread")]
async fn reads_from_a_server_with_one_key_exchange_and_one_cipher() {
    for (exchange, cipher) in [("ecdh-sha2-nistp256", "aes128-gcm@openssh.com"), ("diffie-hellman-group16-sha512", "aes128-ctr")]
    {
        let only = format!("KexAlgorithms {exchange}\nCiphers {cipher}");
        let (fixture, server) = (Fixture::new().await, Sshd::with(&[("SSHD_MORE", &only)]).await);
        fs::write(server.files().join("k1.csv"), "A,B\n1,2\n").unwrap();
        assert_eq!(drain(&mut *open(&fixture, &server.source()), &mut Position::default()).await.0.len(), 1, "{exchange}");
    }
}

/// A server presents only one of its keys. A pinned RSA key must be accepted even if the server also has a newer key.
#[tokio::test(flavor = "multi_thread")]
async fn negotiates_the_pinned_host_key_among_several() {
    let (fixture, server) = (Fixture::new().await, Sshd::with(&[("SSHD_RSA", "1")]).await);
    for (at, key) in ["host", "host-rsa"].iter().flat_map(|name| server.host_key(name)).enumerate() {
        fs::write(server.files().join(format!("k{at}.csv")), format!("A,B\n{at},2\n")).unwrap();
        let (mut source, mut position) = (open(&fixture, &server.source_with(&key, &server.files())), Position::default());
        assert_eq!(drain(&mut *source, &mut position).await.0.len(), 1, "{key}");
    }
    let unknown = format!("SHA256:{}", "a".repeat(43));
    let error = open(&fixture, &server.source_with(&unknown, &server.files())).read(&Position::default(), 1).await.unwrap_err();
    std::assert_matches!(&error, Error::Refused(fault) if fault.code == sftp::SFTP_HOST_KEY, "{error}");
}
