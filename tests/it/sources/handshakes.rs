//! Logins to servers whose handshake differs from that of the suite's MariaDB and PostgreSQL.

use std::{
    io::{self, Read, Write},
    net::{TcpListener, TcpStream},
    process::Stdio,
};

use tokio::process::Command;

use super::{
    site::{Site, repository, values},
    *,
};
use crate::support::{eventually, reserved_port};

fn site_reading(url: &str) -> Site {
    let site = Site::new(&[], &[]);
    let object = "table = 't'\nkey = ['id']\nwatermark = 'id'\nwatermark_format = 'integer'";
    site.probe(&format!("kind = 'sql'\nurl = '{url}'"), &[object], "value = .name");
    site
}

/// A server that has just started has no password in its cache. Without TLS it then asks for the password encrypted with RSA.
#[tokio::test(flavor = "multi_thread")]
async fn logs_in_to_a_freshly_started_mysql_8_without_tls_needs_micromamba() {
    let fetch = ["-c", ". scripts/common/lib.sh && fetched mysql-server=8.4"];
    let fetched = Command::new("bash").args(fetch).current_dir(repository()).output().await.unwrap();
    let home = String::from_utf8(fetched.stdout).unwrap().trim().to_owned();
    let (dir, socket) = (tempfile::tempdir().unwrap(), reserved_port());
    let (folder, port) = (dir.path().display(), socket.local_addr().unwrap().port());
    let init = "CREATE DATABASE old;\nCREATE TABLE old.t AS SELECT 1 AS id, 'a' AS name;\n\
                CREATE USER reader@'127.0.0.1' IDENTIFIED WITH caching_sha2_password BY 'hush';\n\
                GRANT SELECT ON old.* TO reader@'127.0.0.1';\n";
    fs::write(dir.path().join("init.sql"), init).unwrap();
    let mysqld = |options: &[String]| {
        let mut command = Command::new(format!("{home}/bin/mysqld"));
        command.args(["--no-defaults", "--user=root", "--innodb-buffer-pool-size=32M", "--performance-schema=OFF"]);
        command.args([format!("--basedir={home}"), format!("--datadir={folder}/data"), format!("--log-error={folder}/log")]);
        command.args(options).stdin(Stdio::null()).kill_on_drop(true).spawn().unwrap()
    };
    let log = || fs::read_to_string(dir.path().join("log")).unwrap_or_default();
    let mut setup = mysqld(&["--initialize-insecure".to_owned(), format!("--init-file={folder}/init.sql")]);
    assert!(setup.wait().await.unwrap().success(), "{}", log());
    let options = ["--bind-address=127.0.0.1", "--skip-name-resolve", "--mysqlx=OFF", "--tls-version="].map(str::to_owned);
    let mut server = mysqld(&[&options[..], &[format!("--port={port}"), format!("--socket={folder}/socket")]].concat());
    eventually(Duration::from_secs(120), "MySQL listens", async || {
        assert!(server.try_wait().unwrap().is_none(), "{}", log());
        TcpStream::connect(("127.0.0.1", port)).is_ok()
    })
    .await;
    assert_eq!(values(&site_reading(&format!("mysql://reader:hush@127.0.0.1:{port}/old")).live().await), ["a"]);
}

/// Serves each connection with `handshake`, and waits until the client closes it. Returns the port.
fn mock(handshake: impl Fn(&mut TcpStream) -> io::Result<()> + Send + 'static) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let _ = handshake(&mut stream).and_then(|()| io::copy(&mut stream, &mut io::sink()));
        }
    });
    port
}

/// Both `adapter run` and `doctor` must print all of these phrases.
async fn assert_explained(url: &str, code: &str, phrases: [&str; 2]) {
    let site = site_reading(url);
    let (run, doctor) = (site.live().await, site.run(&["doctor", "-o", "json"]).await);
    assert!(run.stderr.contains(code), "{}", run.stderr);
    for output in [run.stderr, doctor.stdout] {
        assert!(phrases.iter().all(|phrase| output.contains(phrase)) && !output.contains("hush"), "{output}");
    }
}

/// The greeting and the first response are those of MySQL 5.7.20 with yaSSL. The second response is the TLS alert
/// `protocol_version`.
#[tokio::test(flavor = "multi_thread")]
async fn mysql_with_only_tls_1_1_is_explained() {
    const GREETING: &[u8] = b"J\0\0\0\n5.7.20\0\x05\0\0\0abcdefgh\0\xff\xff!\x02\0\xff\xc1\x15\0\0\0\0\0\0\0\0\0\0\
                              ijklmnopqrst\0mysql_native_password\0";
    for response in [&b"\x16\0\0\x02\xff\x13\x04#08S01Bad handshake"[..], b"\x15\x03\x02\0\x02\x02\x46"] {
        let port = mock(move |stream| {
            stream.write_all(GREETING)?;
            // The request for TLS, and the first byte of the ClientHello.
            stream.read_exact(&mut [0; 37])?;
            stream.write_all(response)
        });
        assert_explained(&format!("mysql://reader:hush@127.0.0.1:{port}/old"), "CH-2111", ["TLS 1.2", "ssl-mode=DISABLED"]).await;
    }
}

/// The authentication requests are SHA256 (10), MD5_SHA256 (11) and SM3 (13).
#[tokio::test(flavor = "multi_thread")]
async fn the_password_methods_of_opengauss_are_explained() {
    let challenge = |method: u32| [&method.to_be_bytes()[..], &[b'a'; 64 + 8 + 64]].concat();
    let salts = |md5_salt: [u8; 4]| [&[b'a'; 64][..], &md5_salt].concat();
    for (request, body) in [(10_u32, challenge(2)), (11, salts(*b"salt")), (11, salts([0xff; 4])), (13, challenge(3))] {
        let port = mock(move |stream| {
            // The startup message begins with its length.
            stream.read_exact(&mut [0; 4])?;
            let length = u32::try_from(8 + body.len()).unwrap();
            stream.write_all(&[&b"R"[..], &length.to_be_bytes(), &request.to_be_bytes(), &body].concat())
        });
        let url = format!("postgres://reader:hush@127.0.0.1:{port}/old?sslmode=disable");
        assert_explained(&url, "CH-2112", ["openGauss", "password_encryption_type = 1"]).await;
    }
}
