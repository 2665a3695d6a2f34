//! Compares each partner transport and queue source with its bare client library, on the same payments and the same server.

mod amqp;
#[cfg(feature = "kafka")]
mod kafka;
mod sql;

use std::{
    collections::BTreeMap,
    path::Path,
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::{Context, bail, ensure};
use serde::Serialize;
use serde_json::{Value, json};

use errors::Faults;
use model::{
    agreements::connector::{Connector, ConnectorKind, Server, Spreadsheet, SpreadsheetFormat},
    event::{ContentHash, Delivery, DeliveryId, Event, EventId, Occurrence, Outcome, SubscriptionId, System},
};
use runtime::Hub;
use sources::{ObjectOptions, Position, SourceContext};

/// The number of rows in a batch of a bare client. The hub's transports use the same.
const BATCH: usize = 1_024;

/// The rates of the hub and of the bare client, in rows per second.
#[derive(Serialize)]
pub struct Comparison {
    pub connector: String,
    pub rows: usize,
    pub hub: f64,
    pub bare: f64,
}

/// The payments of one run, and a name for its tables, queues and topics.
pub struct Load<'a> {
    hub: &'a Arc<Hub>,
    name: String,
    records: Vec<Value>,
    deliveries: Vec<Delivery>,
}

impl<'a> Load<'a> {
    pub fn new(hub: &'a Arc<Hub>, rows: usize) -> Self {
        let name = format!("bench{}", rand::random::<u32>());
        let records: Vec<Value> = (0..rows).map(|number| payment(&name, number)).collect();
        Self { hub, name, deliveries: records.iter().map(delivery).collect(), records }
    }

    /// Measures the database or broker at `url`.
    ///
    /// # Errors
    /// The URL is of an unknown kind, or the server fails.
    pub async fn on_server(&self, url: &str) -> anyhow::Result<Vec<Comparison>> {
        match url.split(':').next().unwrap_or_default() {
            "postgres" | "mysql" | "mariadb" | "sqlite" => sql::compare(self, url).await,
            "amqp" => amqp::compare(self, url).await,
            #[cfg(feature = "kafka")]
            "kafka" => kafka::compare(self, url).await,
            other => bail!("this build cannot measure `{other}` servers"),
        }
    }

    /// Measures CSV files and workbooks in `folder`, with a file for each batch.
    ///
    /// # Errors
    /// The folder cannot be written.
    pub async fn in_folder(&self, folder: &Path) -> anyhow::Result<Vec<Comparison>> {
        let mut found = Vec::new();
        for (name, format) in [("csv", SpreadsheetFormat::Csv), ("xlsx", SpreadsheetFormat::Xlsx)] {
            let kind = ConnectorKind::Spreadsheet(Spreadsheet { format, is_daily: false, sftp: None, linger: Duration::ZERO });
            // The hub skips deliveries that today's last file has.
            let load = Self::new(self.hub, self.records.len());
            let hub = load.deliver(&format!("file://{}", folder.display()), kind).await?;
            let started = Instant::now();
            for records in self.records.chunks(4 * BATCH) {
                files::durable::write(folder, "bare", &sheet(format, records)?)?;
            }
            found.push(self.compare(&format!("to {name}"), hub, started.elapsed()));
        }
        Ok(found)
    }

    fn compare(&self, connector: &str, hub: Duration, bare: Duration) -> Comparison {
        let (rows, connector) = (self.records.len(), connector.to_owned());
        Comparison { connector, rows, hub: rows as f64 / hub.as_secs_f64(), bare: rows as f64 / bare.as_secs_f64() }
    }

    /// Returns the time that a transport takes to connect and deliver all payments.
    async fn deliver(&self, url: &str, kind: ConnectorKind) -> anyhow::Result<Duration> {
        let allow = ["127.0.0.0/8"].map(str::parse).into_iter().flatten().collect();
        let server =
            Server { url: url.into(), password: None, allow, plaintext: true, ca_file: None, timeout: Duration::from_secs(60) };
        let partner = self.hub.agreements.partner("bench").context("the benchmark has no partner")?;
        let (target, started) = (connectors::open(self.hub, partner, &Connector { server, kind })?, Instant::now());
        for batch in self.deliveries.chunks(target.batch_size()) {
            for outcome in target.deliver(batch).await {
                if let Outcome::Refused(fault) | Outcome::Unavailable { fault, .. } = outcome {
                    return Err(fault.into());
                }
            }
        }
        Ok(started.elapsed())
    }

    /// Returns the time that a queue source takes to connect, and to decode and acknowledge all payments.
    async fn consume(&self, kind: &str, url: &str, (option, name): (&str, &str)) -> anyhow::Result<Duration> {
        let table = |pairs: &[(&str, &str)]| pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).into())).collect();
        let object = ObjectOptions { name: "PAY".to_owned(), key: Vec::new(), options: table(&[(option, name)]) };
        let context = SourceContext { store: self.hub.store.clone(), inbox: self.hub.config.inbox(), env: BTreeMap::new() };
        let mut opened =
            sources::open(&"bench".into(), &table(&[("kind", kind), ("url", url)]), &[object], &context).map_err(Faults)?;
        let (source, started) = (&mut opened[0].1, Instant::now());
        let (mut position, mut left) = (Position::default(), self.records.len());
        while left > 0 {
            let batch = source.read(&position, BATCH.min(left)).await.map_err(sources::Error::fault)?;
            ensure!(batch.bad.is_empty() && started.elapsed() < Duration::from_secs(600), "the source does not return all rows");
            source.stored(&batch.next).await.map_err(sources::Error::fault)?;
            (position, left) = (batch.next, left.saturating_sub(batch.rows.len()));
        }
        Ok(started.elapsed())
    }

    /// Returns each payment's key, and a body like the hub's. Building them is not part of a bare client's time.
    async fn messages(&self) -> anyhow::Result<Vec<(String, Vec<u8>)>> {
        let attributes = self.hub.attributes("bench").await.map_err(|error| error.fault())?;
        Ok(self.deliveries.iter().map(|delivery| (delivery.event.subject.clone(), attributes.bytes(&delivery.event))).collect())
    }
}

fn payment(run: &str, number: usize) -> Value {
    json!({
        "payment_no": format!("{run}-{number}"), "batch_no": "220171-UD-202701", "purpose": "UD", "period": "202701",
        "payee_key": format!("00000000-0000-4000-8000-{number:012}"), "payee_name": "王小宝", "account_no": format!("6217{number:015}"),
        "bank_code": "ICBC", "amount": "480.00", "status": "PAID", "sent_at": "2027-01-05T09:00:00+08:00",
    })
}

fn delivery(record: &Value) -> Delivery {
    let (key, subscription) = (record["payment_no"].as_str().unwrap_or_default(), SubscriptionId::from("bench"));
    let event_id = EventId::derive(&System::from("fund-payment"), "PAY", key, &ContentHash::of(record), 1);
    let occurrence = Occurrence::derive(&event_id, "bench");
    let id = DeliveryId::derive(&occurrence, &subscription);
    let event = Event {
        occurrence,
        subject: key.to_owned(),
        time: "2027-01-05T09:00:00+08:00".to_owned(),
        division: "220171000000".to_owned(),
        sequence: 1,
        partitionkey: key.into(),
        deliveryid: Some(id.clone()),
        subscription: Some(subscription),
        ..Event::new("fund-payment", event_id, "assistance-payment", record.clone())
    };
    Delivery::new(id, event)
}

fn values(record: &Value) -> impl Iterator<Item = &str> {
    record.as_object().into_iter().flat_map(|fields| fields.values()).filter_map(Value::as_str)
}

fn sheet(format: SpreadsheetFormat, records: &[Value]) -> anyhow::Result<Vec<u8>> {
    if format == SpreadsheetFormat::Xlsx {
        let mut book = rust_xlsxwriter::Workbook::new();
        book.add_worksheet().write_row_matrix(0, 0, records.iter().map(values))?;
        return Ok(book.save_to_buffer()?);
    }
    let mut writer = csv::Writer::from_writer(Vec::new());
    records.iter().try_for_each(|record| writer.write_record(values(record)))?;
    Ok(writer.into_inner()?)
}
