//! The doctor against Debian's SFTP server.

use std::fs;

use super::site::{Site, fails};
use crate::support::sshd::Sshd;

/// Routes the `funeral` source and the bank's queries through a folder on the SFTP server.
fn connect(site: &mut Site, source: &str) {
    let adapter = include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/adapters/funeral/adapter.toml"));
    let adapter = adapter.replace("kind = \"file\"", &format!("kind = \"file\"\n{source}"));
    fs::write(site.path("adapters/funeral/adapter.toml"), adapter).unwrap();
    let query = source.replace("sftp_host_key", "host_key").replace("sftp_key", "key_file").replace("sftp =", "url =");
    site.replace_in_partner("url = \"${BANK_JLBANK_QUERY_URL}\"\nformat = \"json\"", &format!("{query}\nformat = \"csv\""));
}

#[tokio::test(flavor = "multi_thread")]
async fn checks_sftp_host_key_login_and_folders() {
    let (server, other_server) = (Sshd::start().await, Sshd::start().await);
    for folder in ["in", "out"] {
        fs::create_dir(server.files().join(folder)).unwrap();
    }
    fs::write(server.files().join("HH201707.DBF"), "not fetched").unwrap();
    let key_of = |server: &Sshd| server.source().lines().find(|line| line.starts_with("sftp_key")).unwrap().to_owned();
    let [host_key, _] = server.host_key("host");
    for (source, expected, times) in [
        (server.source(), "accepts the hub's login", 0),
        (server.source_with(&server.other_key(), &server.files()), "host key does not match", 2),
        (server.source().replace(&key_of(&server), &key_of(&other_server)), "rejected the login", 2),
        (server.source_with(&host_key, &server.files().join("nowhere")), "no such file or folder", 2),
        (server.source_with(&host_key, &server.files().join("in")), "/in/out`", 1),
    ] {
        let mut site = Site::new().await;
        connect(&mut site, &source);
        let (code, findings, text) = site.doctor(&[]).await;
        let is_match = |status: &str, finding: &&serde_json::Value| {
            let message = finding["message"].as_str().unwrap();
            finding["status"] == status && message.contains(" at 127.0.0.1:") && message.contains(expected)
        };
        let matching = findings.iter().filter(|finding| is_match(if times == 0 { "ok" } else { "fail" }, finding)).count();
        assert_eq!((code, matching), if times == 0 { (Some(0), 2) } else { (Some(1), times) }, "{expected}: {text}");
        assert!(fails(&findings).iter().all(|code| code.starts_with("CH-352")), "{text}");
        assert!(!site.data().join("inbox/funeral/HH201707.DBF").exists());
    }
}
