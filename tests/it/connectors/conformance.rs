//! Runs each transport through an outage, a kill, updates, deletions, a merge, and old versions that arrive again.

use std::{collections::BTreeMap, fs, process::Command};

use super::{
    Site,
    receivers::{LOOPBACK, Queue, Receiver, sheet_rows},
};
use crate::support::{
    mariadb::MariaDb,
    postgres::Postgres,
    reserved_port,
    sshd::Sshd,
    vsftpd::{self, Vsftpd},
};

/// Replaces the port or the path in `url` with one where nothing listens or exists.
fn broken(url: &str, closed_port: u16) -> String {
    match url::Url::parse(url) {
        Ok(mut url) if url.port().is_some() => url.set_port(Some(closed_port)).map(|()| url.into()).unwrap(),
        _ if url.starts_with("odbc:") => format!("{};Port={closed_port}", url.rsplit_once(";Port=").unwrap().0),
        _ => url.replacen("://", ":///missing", 1),
    }
}

async fn conforms(url: &str, transport: &str, receiver: &mut Receiver) {
    let (mut site, closed) = (Site::new().await, reserved_port());
    site.files.hub.set("PARTNER_PASSWORD", vsftpd::PASSWORD);
    site.set_partner(&format!("url = '${{PARTNER_URL}}'\n{transport}"), "");

    site.files.hub.set("PARTNER_URL", &broken(url, closed.local_addr().unwrap().port()));
    site.submit("1", 10..50, "王小宝", 2);
    site.run_until_logged(if url.starts_with("sftp") || url.starts_with("ftp") { "CH-352" } else { "CH-640" }).await;
    let (data, copy) = (site.files.hub.data(), site.files.dir.path().join("copy"));
    assert!(Command::new("cp").arg("-a").args([&data, &copy]).status().unwrap().success());

    site.files.hub.set("PARTNER_URL", url);
    site.files.run_once().await;
    let first = receiver.persons().await;
    assert_eq!(first.len(), 40);
    site.submit("2", 10..20, "=李𠮷", 4);
    site.submit("3", 40..50, "gone", 4);
    site.submit("4", 15..25, "张旧", 1);
    site.submit("5", 45..46, "赵回", 6);
    site.files.run_once().await;
    let merge = ["identity", "merge", &first[&30].1, &first[&31].1, "--reason", "one person"];
    assert!(site.files.hub.run(&merge).await.status.success());
    site.files.run_once().await;
    site.assert_reconciled().await;

    let name = |number| (number, if number < 20 { "=李𠮷" } else { "王小宝" });
    let expected: BTreeMap<u32, &str> = (10..40).map(name).chain([(45, "赵回")]).collect();
    let persons = receiver.persons().await;
    assert_eq!(persons.iter().map(|(number, (name, _))| (*number, name.as_str())).collect::<BTreeMap<_, _>>(), expected);
    assert_eq!(persons[&30].1, persons[&31].1);
    assert_ne!(persons[&30].1, persons[&32].1);

    // The copy of the hub sends the first versions again, after the newer ones. It would also replace the day's spreadsheet.
    if !matches!(receiver, Receiver::Folder(_)) {
        fs::remove_dir_all(&data).unwrap();
        fs::rename(copy, data).unwrap();
        site.files.run_once().await;
        assert_eq!(receiver.persons().await, persons);
    }
}

async fn table_conforms(url: String) {
    conforms(&url, &format!("kind = 'sql'\n{LOOPBACK}"), &mut Receiver::Table(url.clone())).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn postgres() {
    table_conforms(Postgres::database().await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn mariadb() {
    table_conforms(MariaDb::database().await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn sqlite() {
    let dir = tempfile::tempdir().unwrap();

    table_conforms(format!("sqlite://{}/front.db", dir.path().display())).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn odbc() {
    let native = Postgres::database().await;
    let url = url::Url::parse(&native).unwrap();
    let (database, user, port) = (&url.path()[1..], url.username(), url.port().unwrap());
    let odbc = format!("odbc:Driver={{PostgreSQL Unicode}};Server=127.0.0.1;Database={database};Uid={user};Port={port}");
    conforms(&odbc, &format!("kind = 'sql'\ndialect = 'postgres'\n{LOOPBACK}"), &mut Receiver::Table(native)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn change_log() {
    let url = Postgres::database().await;
    conforms(&url, &format!("kind = 'sql'\nmode = 'changelog'\n{LOOPBACK}"), &mut Receiver::ChangeLog(url.clone())).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn amqp() {
    let queue = Queue::declare().await;
    let (url, transport) = (queue.url.clone(), format!("kind = 'amqp'\nexchange = '{}'\n{LOOPBACK}", queue.name));
    conforms(&url, &transport, &mut Receiver::Queue(Box::new(queue), Vec::new())).await;
}

#[cfg(feature = "kafka")]
#[tokio::test(flavor = "multi_thread")]
async fn kafka() {
    for format in ["cloudevents", "flat"] {
        let kafka = crate::support::kcat::MockKafka::start().await;
        let url = format!("kafka://{}", kafka.broker);
        conforms(&url, &format!("kind = 'kafka'\nformat = '{format}'\n{LOOPBACK}"), &mut Receiver::Kafka(kafka)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn workbook_in_a_folder() {
    let dir = tempfile::tempdir().unwrap();
    let url = format!("file://{}", dir.path().display());
    conforms(&url, "kind = 'file'\nformat = 'xlsx'\nlinger = '1s'", &mut Receiver::Folder(dir.path().to_owned())).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn gbk_csv_over_ftps() {
    let server = Vsftpd::start().await;
    let login = format!("password = '${{PARTNER_PASSWORD}}'\nca_file = '{}'\n{LOOPBACK}", server.ca_file());
    let transport = format!("kind = 'file'\nformat = 'csv'\nencoding = 'gbk'\nlinger = '1s'\n{login}");
    conforms(&server.url(), &transport, &mut Receiver::Folder(server.files())).await;
    let rows = sheet_rows(&server.files());
    assert!(rows.iter().any(|row| row.get("姓名").is_some_and(|name| name == "'=李𠮷")), "a formula is marked as text");
}

#[tokio::test(flavor = "multi_thread")]
async fn csv_for_each_batch_over_sftp() {
    let server = Sshd::start().await;
    let source: toml::Table = server.source().parse().unwrap();
    let (key, host_key) = (&source["sftp_key"], &source["sftp_host_key"]);
    let transport =
        format!("kind = 'file'\nformat = 'csv'\nsplit = 'batch'\nlinger = '1s'\nkey_file = {key}\nhost_key = {host_key}");
    conforms(source["sftp"].as_str().unwrap(), &transport, &mut Receiver::Folder(server.files())).await;
}
