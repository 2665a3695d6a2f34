//! The partner's side of each transport, read with a client that is not the hub's.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
};

use lapin::{
    Channel, Connection, ConnectionProperties, ExchangeKind,
    options::{BasicGetOptions, QueueDeclareOptions},
};
use serde_json::Value;
use sqlx::{AnyConnection, AssertSqlSafe, Connection as _, Row};

use crate::support::{broker::Broker, kcat::MockKafka, unique};

pub const LOOPBACK: &str = "allow = ['127.0.0.0/8']";

/// The current records of a receiver: the name and the person key for each year of birth.
pub type Persons = BTreeMap<u32, (String, String)>;

pub enum Receiver {
    Table(String),
    ChangeLog(String),
    Queue(Box<Queue>, Vec<Value>),
    Kafka(MockKafka),
    Folder(PathBuf),
}

/// One change, as a partner that follows the manual reads it.
struct Change {
    operation: String,
    subject: String,
    sequence: i64,
    name: String,
    birth_date: String,
    person_key: String,
    retired_key: String,
}

impl Change {
    fn from(values: [String; 7]) -> Self {
        let [operation, subject, sequence, name, birth_date, person_key, retired_key] = values;
        Self { operation, subject, sequence: sequence.parse().unwrap(), name, birth_date, person_key, retired_key }
    }

    /// Reads a CloudEvent or a flat message.
    fn of_message(message: &Value) -> Self {
        let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        let (operation, subject, sequence, record) = match message["type"].as_str() {
            Some(kind) => (
                kind.rsplit('.').next().unwrap().to_owned(),
                &message["subject"],
                &message["sequence"],
                &message["data"]["record"],
            ),
            None => (text(&message["hub_operation"]), &message["hub_subject"], &message["hub_sequence"], message),
        };
        let [name, birth_date, person_key, retired_key] =
            ["name", "birth_date", "person_key", "retired_key"].map(|field| text(&record[field]));
        Self::from([operation, text(subject), text(sequence), name, birth_date, person_key, retired_key])
    }
}

impl Receiver {
    pub async fn persons(&mut self) -> Persons {
        let columns = |operation| [operation, "hub_subject", "hub_sequence", "name", "birth_date", "person_key", "''"];
        let changes: Vec<Change> = match self {
            Self::Table(url) => select(url, columns("'upsert'"), "person").await.into_iter().map(Change::from).collect(),
            Self::ChangeLog(url) => {
                let columns_of_merge = ["hub_operation", "''", "0", "''", "''", "person_key", "retired_key"];
                let has_merges = !select(url, ["tablename"], "pg_tables WHERE tablename = 'person_key'").await.is_empty();
                let merges = if has_merges { select(url, columns_of_merge, "person_key").await } else { Vec::new() };
                let rows = select(url, columns("hub_operation"), "person ORDER BY hub_change_no").await;
                rows.into_iter().chain(merges).map(Change::from).collect()
            }
            Self::Queue(queue, messages) => {
                messages.extend(queue.drain().await);
                messages.iter().map(Change::of_message).collect()
            }
            Self::Kafka(kafka) => {
                let lines = [kafka.consume("person").await, kafka.consume("person-key").await].concat();
                lines.iter().map(|line| Change::of_message(&serde_json::from_str(line).unwrap())).collect()
            }
            Self::Folder(folder) => sheet_rows(folder).iter().map(of_sheet_row).collect(),
        };
        apply(&changes)
    }
}

/// Keeps the change with the highest sequence for each record, and replaces retired keys.
fn apply(changes: &[Change]) -> Persons {
    let (mut newest, mut merged) = (BTreeMap::<&str, &Change>::new(), BTreeMap::new());
    for change in changes {
        if change.operation == "merged" {
            merged.insert(&change.retired_key, &change.person_key);
        } else if newest.get(change.subject.as_str()).is_none_or(|known| known.sequence < change.sequence) {
            newest.insert(&change.subject, change);
        }
    }
    let person = |change: &Change| {
        let key = merged.get(&change.person_key).copied().unwrap_or(&change.person_key);
        (change.birth_date[2..4].parse().unwrap(), (change.name.clone(), key.clone()))
    };
    newest.into_values().filter(|change| change.operation == "upsert").map(person).collect()
}

pub async fn execute(url: &str, sql: &str) {
    sqlx::any::install_default_drivers();
    sqlx::raw_sql(AssertSqlSafe(sql)).execute(&mut AnyConnection::connect(url).await.unwrap()).await.unwrap();
}

pub async fn select<const N: usize>(url: &str, columns: [&str; N], from: &str) -> Vec<[String; N]> {
    sqlx::any::install_default_drivers();
    let list = columns.map(|column| format!("CAST({column} AS VARCHAR(200))")).join(", ");
    let mut connection = AnyConnection::connect(url).await.unwrap();
    let rows = sqlx::query(AssertSqlSafe(format!("SELECT {list} FROM {from}"))).fetch_all(&mut connection).await.unwrap();
    rows.iter().map(|row| std::array::from_fn(|at| row.get::<Option<String>, _>(at).unwrap_or_default())).collect()
}

/// Returns the rows of all files in a folder by their headers. LibreOffice reads the workbooks.
pub fn sheet_rows(folder: &Path) -> Vec<BTreeMap<String, String>> {
    let scratch = tempfile::tempdir().unwrap();
    let mut rows = Vec::new();
    for path in fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
        let bytes = if path.extension().is_some_and(|extension| extension == "xlsx") {
            let profile = format!("-env:UserInstallation=file://{}/profile", scratch.path().display());
            let mut convert = std::process::Command::new("soffice");
            convert.args([&profile, "--headless", "--convert-to", "csv:Text - txt - csv (StarCalc):44,34,76", "--outdir"]);
            assert!(convert.arg(scratch.path()).arg(&path).output().unwrap().status.success());
            [b"\xef\xbb\xbf".to_vec(), fs::read(scratch.path().join(path.with_extension("csv").file_name().unwrap())).unwrap()]
                .concat()
        } else {
            fs::read(&path).unwrap()
        };
        // A byte order mark overrides GBK.
        let text = encoding_rs::GBK.decode(&bytes).0;
        rows.extend(csv::Reader::from_reader(text.as_bytes()).deserialize().map(Result::<BTreeMap<String, String>, _>::unwrap));
    }
    rows
}

fn of_sheet_row(row: &BTreeMap<String, String>) -> Change {
    let operation = match row["操作"].as_str() {
        "删除" => "delete",
        "合并" => "merged",
        _ => "upsert",
    };
    let cell = |header: &str| row.get(header).map_or("", |text| text.trim_start_matches('\'')).to_owned();
    let key = cell("人员主键");
    Change::from([
        operation.to_owned(),
        cell("来源记录编号"),
        cell("版本号"),
        cell("姓名"),
        cell("出生日期"),
        key,
        cell("并入的主键"),
    ])
}

/// A queue on the shared RabbitMQ, bound to a fanout exchange of the same name.
pub struct Queue {
    pub url: String,
    pub name: String,
    channel: Channel,
    _connection: Connection,
}

impl Queue {
    pub async fn declare() -> Self {
        let (url, name) = (Broker::shared().await, unique("partner"));
        let connection = Connection::connect(&url, ConnectionProperties::default()).await.unwrap();
        let (channel, id) = (connection.create_channel().await.unwrap(), || name.as_str().into());
        channel.confirm_select(Default::default()).await.unwrap();
        channel.exchange_declare(id(), ExchangeKind::Fanout, Default::default(), Default::default()).await.unwrap();
        channel
            .queue_declare(id(), QueueDeclareOptions { durable: true, ..Default::default() }, Default::default())
            .await
            .unwrap();
        channel.queue_bind(id(), id(), "".into(), Default::default(), Default::default()).await.unwrap();
        Self { url, name, channel, _connection: connection }
    }

    pub async fn publish(&self, body: &str) {
        let sent = self.channel.basic_publish(
            self.name.as_str().into(),
            "".into(),
            Default::default(),
            body.as_bytes(),
            Default::default(),
        );
        assert!(sent.await.unwrap().await.unwrap().is_ack());
    }

    pub async fn drain(&self) -> Vec<Value> {
        let mut messages = Vec::new();
        while let Some(message) =
            self.channel.basic_get(self.name.as_str().into(), BasicGetOptions { no_ack: true }).await.unwrap()
        {
            messages.push(serde_json::from_slice(&message.data).unwrap());
        }
        messages
    }
}
