//! Reads a vendor's messages and FTP files through an adapter, into a partner's table.

use std::fs;

use serde_json::{Value, json};

use super::{
    CSV, PROGRAM, Site,
    receivers::{Queue, Receiver},
};
use crate::support::vsftpd::{self, Vsftpd};

/// The start of 2017-07-02 in China, in Unix milliseconds.
const CHANGED_AT: i64 = 1_498_924_800_000;

/// Returns a hub whose only system has this source and object, and the table of its partner.
async fn site(source: &str, object: &str, program: &str) -> (Site, Receiver) {
    let site = Site::new().await;
    let (front, adapter) = (site.files.dir.path().join("front.db"), site.files.dir.path().join("adapters/register"));
    let url = format!("sqlite://{}", front.display());
    site.set_partner(&format!("kind = 'sql'\nurl = '{url}'"), "");
    let text = format!(
        "[system]\nslug = 'register'\nname = 'x'\nowner = 'y'\n[source]\n{source}\n\
         [[object]]\nname = 'P'\nprogram = 'p.vrl'\nkey = ['NO']\ndatasets = ['person']\n{object}\n"
    );
    fs::write(adapter.join("adapter.toml"), text).unwrap();
    fs::write(adapter.join("p.vrl"), program).unwrap();
    (site, Receiver::Table(url))
}

async fn names(table: &mut Receiver) -> Vec<String> {
    table.persons().await.into_iter().map(|(number, (name, _))| format!("{number} {name}")).collect()
}

fn row(number: u32, name: &str) -> Value {
    json!({ "NO": format!("P0{number}"), "NAME": name, "DAY": "2017-07-02" })
}

/// A script that does not check for deletions.
fn change_program() -> String {
    PROGRAM.replace("cn_time!(.DAY)", ".__changed_at")
}

#[tokio::test(flavor = "multi_thread")]
async fn messages_wait_for_the_right_queue_and_invalid_ones_become_dead_letters() {
    let queue = Queue::declare().await;
    let (mut site, mut table) = site("kind = 'amqp'\nurl = '${BROKER}'", &format!("queue = '{}'", queue.name), PROGRAM).await;
    for body in [row(10, "王一").to_string(), "not JSON".to_owned(), json!([row(11, "王二"), row(12, "王三")]).to_string()]
    {
        queue.publish(&body).await;
    }
    let mut wrong = url::Url::parse(&queue.url).unwrap();
    wrong.set_username("nobody").unwrap();
    wrong.set_password(Some("wrong")).unwrap();
    site.files.hub.set("BROKER", wrong.as_str());
    site.run_until_logged("CH-2131").await;
    site.files.hub.set("BROKER", &queue.url);
    site.files.hub.run(&["doctor"]).await;
    site.files.run_once().await;

    assert_eq!(names(&mut table).await, ["10 王一", "11 王二", "12 王三"]);
    assert_eq!(site.files.dead_letters().await.len(), 1);
    assert!(queue.drain().await.is_empty(), "all messages are acknowledged");
    site.assert_reconciled().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn debezium_events_within_one_millisecond_apply_in_order() {
    let queue = Queue::declare().await;
    let (source, object) =
        (format!("kind = 'amqp'\nurl = '{}'", queue.url), format!("queue = '{}'\nformat = 'debezium'", queue.name));
    let (site, mut table) = site(&source, &object, &change_program()).await;
    for (op, number, name) in
        [("r", 10, "王一"), ("r", 11, "王二"), ("u", 10, "王改"), ("u", 10, "王一"), ("c", 12, "王三"), ("d", 11, "王二")]
    {
        let image = if op == "d" { "before" } else { "after" };
        queue
            .publish(&json!({ "op": op, image: row(number, name), "source": { "table": "t", "ts_ms": CHANGED_AT } }).to_string())
            .await;
    }
    queue.publish("").await;
    site.files.run_once().await;
    assert_eq!(names(&mut table).await, ["10 王一", "12 王三"]);
    assert!(site.files.dead_letters().await.is_empty());
    site.assert_reconciled().await;
}

#[cfg(feature = "kafka")]
#[tokio::test(flavor = "multi_thread")]
async fn canal_topic_is_read_from_the_stored_offsets() {
    let kafka = crate::support::kcat::MockKafka::start().await;
    let source = format!("kind = 'kafka'\nurl = 'kafka://{}'", kafka.broker);
    let (site, mut table) = site(&source, "topic = 'binlog'\nformat = 'canal'", &change_program()).await;
    let message = |kind: &str, number: u32, name: &str| {
        format!(
            "{number}|{}",
            json!({ "type": kind, "isDdl": false, "table": "t", "es": CHANGED_AT, "data": [row(number, name)] })
        )
    };
    kafka.produce("binlog", &[10, 11, 12].map(|number| message("INSERT", number, "王一"))).await;
    site.files.run_once().await;
    kafka.produce("binlog", &[message("UPDATE", 10, "王改"), message("DELETE", 11, "王一")]).await;
    site.files.run_once().await;
    assert_eq!(names(&mut table).await, ["10 王改", "12 王一"]);
    assert_eq!(site.files.hub.books().await["register"]["received"], 5);
    site.assert_reconciled().await;
}

#[cfg(feature = "kafka")]
#[tokio::test(flavor = "multi_thread")]
async fn tombstone_deletes_the_record_of_its_key() {
    let kafka = crate::support::kcat::MockKafka::start().await;
    let program = PROGRAM.replace("cn_time!(.DAY)", "%read_at").replace("string!(.NAME)", "(string(.NAME) ?? \"无名\")");
    let program = format!("if .__deleted == \"true\" {{ .NAME = null }}\n{program}");
    let (site, mut table) =
        site(&format!("kind = 'kafka'\nurl = 'kafka://{}'", kafka.broker), "topic = 'persons'", &program).await;
    kafka
        .produce("persons", &[format!("P010|{}", row(10, "王一")), format!("P011|{}", row(11, "王二")), "P010|".to_owned()])
        .await;
    site.files.run_once().await;
    assert_eq!(names(&mut table).await, ["11 王二"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn files_are_fetched_over_ftps_and_removed() {
    let server = Vsftpd::start().await;
    let login = format!("ftp = '{}'\nftp_ca_file = '{}'\nftp_password = '${{PASSWORD}}'", server.url(), server.ca_file());
    let (mut site, mut table) = site(&format!("kind = 'file'\nsettle = '50ms'\nftp_remove = true\n{login}"), CSV, PROGRAM).await;
    fs::write(server.files().join("低保 1.csv"), "NO,NAME,DAY\nP010,王一,2017-07-02\n").unwrap();
    fs::write(server.files().join("2.csv"), "NO,NAME,DAY\nP011,王二,2017-07-02\n").unwrap();
    fs::create_dir(server.files().join("old.csv")).unwrap();
    site.files.hub.set("PASSWORD", "wrong");
    site.run_until_logged("CH-3527").await;
    site.files.hub.set("PASSWORD", vsftpd::PASSWORD);
    site.files.run_once().await;
    assert_eq!(names(&mut table).await, ["10 王一", "11 王二"]);
    assert_eq!(fs::read_dir(server.files()).unwrap().count(), 1, "only the folder is left");
}
