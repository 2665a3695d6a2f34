//! An upload that pauses under its final name deletes nothing and loses nothing.

use std::{fs, io::Write, path::Path, time::Duration};

use crate::support::{
    eventually,
    file_hub::{FULL_CSV, FileHub, PERSONS, csv, lines},
    sshd::Sshd,
};

const LIMIT: Duration = Duration::from_secs(50);
const JUNE: &str = "2017-06-01";
const JULY: &str = "2017-07-01";

fn append(file: &Path, text: &str) {
    fs::OpenOptions::new().append(true).open(file).unwrap().write_all(text.as_bytes()).unwrap();
}

fn mark_complete(file: &Path) {
    fs::write(file.with_added_extension("ok"), "").unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_that_is_open_for_writing_is_not_read() {
    let hub = FileHub::new().await;
    let inbox = hub.add("cards", "settle = '20ms'", FULL_CSV, PERSONS);
    fs::write(inbox.join("full20170601.csv"), csv(0..10, JUNE)).unwrap();
    let mut upload = fs::File::create(inbox.join("full20170701.csv")).unwrap();
    upload.write_all(csv(1..9, JULY).as_bytes()).unwrap();
    upload.set_modified(std::time::UNIX_EPOCH).unwrap();
    let output = hub.hub.run(&["serve", "--once"]).await;
    assert_eq!(hub.persons_and_deletions(), (10, 0));
    assert!(String::from_utf8_lossy(&output.stderr).contains("CH-2101"));
    upload.write_all(lines(9..12, JULY).as_bytes()).unwrap();
    drop(upload);
    // A single run waits for the quiet period and makes the deletion.
    hub.run_once().await;
    assert_eq!(hub.persons_and_deletions(), (11, 1));
}

/// The sender reconnects for each part, so nobody has the file open during the pause. `settle` has its default.
#[tokio::test(flavor = "multi_thread")]
async fn upserts_flow_during_a_pause_and_deletions_wait_for_the_marker() {
    let hub = FileHub::new().await;
    let inbox = hub.add("cards", "", FULL_CSV, PERSONS);
    let upload = inbox.join("full20170701.csv");
    fs::write(inbox.join("full20170601.csv"), csv(0..10, JUNE)).unwrap();
    fs::write(&upload, csv([10].into_iter().chain(1..8), JULY)).unwrap();
    let mut running = hub.hub.start(&["serve"]);
    eventually(LIMIT, "the new person arrives", async || total(&hub) >= 11).await;
    // The wait survives a restart.
    running.kill().await.unwrap();
    assert!(upload.exists(), "the file was archived while it could still grow");
    let _running = hub.hub.start(&["serve"]);
    append(&upload, &lines(8..10, JULY));
    mark_complete(&upload);
    eventually(LIMIT, "the deletion arrives", async || hub.persons_and_deletions().1 > 0).await;
    assert_eq!(hub.persons_and_deletions(), (10, 1));
    assert_eq!(hub.dead_letters().await, [""; 0]);
}

fn total(hub: &FileHub) -> usize {
    let (persons, deletions) = hub.persons_and_deletions();
    persons + deletions
}

/// The rows keep their own time, which is older than their deletion.
#[tokio::test(flavor = "multi_thread")]
async fn rows_come_back_when_a_file_grows_after_its_deletions() {
    for name in ["full20170701.csv", "full.csv"] {
        let hub = FileHub::new().await;
        let inbox = hub.add("cards", "settle = '20ms'", FULL_CSV, PERSONS);
        fs::write(inbox.join("a.csv"), csv(0..10, JUNE)).unwrap();
        fs::write(inbox.join(name), csv([0], JULY) + &lines(1..8, JUNE)).unwrap();
        hub.run_once().await;
        assert_eq!(hub.persons_and_deletions(), (8, 2));
        append(&inbox.join(".done").join(name), &lines(8..10, JUNE));
        hub.run_once().await;
        assert_eq!(hub.persons_and_deletions(), (10, 2), "{name}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_paused_upload_to_an_sftp_server_is_neither_read_nor_removed() {
    let (hub, server) = (FileHub::new().await, Sshd::start().await);
    // The hub takes the files of `clock` after `settle`, so they show that the other systems have had that time too.
    let source = format!("settle = '1s'\n{}", server.source());
    let object = |files: &str| format!("files = '{files}'\nformat = 'csv'\nencoding = 'UTF-8'");
    hub.add("full", &source, &(object("full*.csv") + "\nload = 'full'"), PERSONS);
    hub.add("removed", &format!("{source}\nsftp_remove = true"), &object("removed*.csv"), PERSONS);
    hub.add("cut", &source, &object("cut*.csv"), PERSONS);
    hub.add("clock", &source, &object("clock*.csv"), PERSONS);
    let uploads = ["full1.csv", "removed1.csv", "cut1.csv"].map(|name| server.files().join(name));
    let parts = [csv(100..102, JULY), csv(200..202, JULY), csv(300..302, JULY).trim_end().to_owned()];
    uploads.iter().zip(parts).for_each(|(upload, part)| fs::write(upload, part).unwrap());
    let _running = hub.hub.start(&["serve"]);
    for tick in 1..=2 {
        fs::write(server.files().join(format!("clock{tick}.csv")), csv([tick], JULY)).unwrap();
        eventually(LIMIT, "the other system is read", async || hub.hub.has_processed("clock", &format!("clock{tick}.csv"))).await;
    }
    for system in ["full", "removed", "cut"] {
        assert!(!hub.hub.has_processed(system, &format!("{system}1.csv")), "{system} has read a part");
    }
    for (upload, rest) in uploads.iter().zip([lines([102], JULY), lines([202], JULY), format!("\n{}", lines([302], JULY))]) {
        append(upload, &rest);
        mark_complete(upload);
    }
    eventually(LIMIT, "all rows arrive", async || hub.persons_and_deletions() == (11, 0)).await;
    assert_eq!(uploads.map(|upload| upload.exists()), [true, false, true]);
}
