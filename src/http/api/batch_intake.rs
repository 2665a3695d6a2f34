//! Publishes accepted partner batches into the pipeline, for the datasets listed under `[sends]` in the partner file.
//!
//! The rows enter the outbox and the reconciliation counts in the transaction that marks the batch as published.

use std::{sync::Arc, time::Duration};

use futures_util::future::BoxFuture;
use serde_json::{Value, json};
use tokio_util::sync::CancellationToken;

use crate::{
    repository::{self, AcceptedBatch},
    wire::{self, RowFault},
};
use adapter::event::EventMaker;
use bus::Message;
use db::Error;
use errors::Fault;
use files::json::{Limits, TOO_LARGE};
use ledger::source_counts;
use mapping::{Mapped, Row};
use model::{
    agreements::agreement::{Agreement, DisclosureMode},
    china::division::normalise,
    clock,
    event::{
        Dataset, Event, Op, System,
        cloud_event::{MAX_ATTRIBUTE_BYTES, PROVINCE},
    },
    schema::{
        DatasetSchema, SchemaRegistry,
        fault::{MISSING, WRONG_LENGTH},
    },
};
use runtime::Hub;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The schema version under which batch rows are published, since a manifest names none.
const VERSION: u32 = 1;
/// Maximum number of errors reported per file.
pub const MAX_ERRORS_PER_FILE: usize = 100;
/// Bytes of the event size limit that are reserved for the event's attributes.
const ATTRIBUTE_BYTES: usize = 2 << 10;

/// For datasets without a standard division field: the field that contains the division, and the number of digits. Only
/// fields whose schema guarantees this are listed. A funeral home's code may look like a county code by chance, and that
/// county's receivers would get records that are not theirs.
const DIVISION_FIELDS: [(&str, &str, usize); 7] = [
    ("person", "/hukou_division", 12),
    ("person", "/residence_division", 12),
    ("assistance-payment", "/batch_no", 6),
    ("complaint", "/target/division_code", 12),
    ("oversight-filing", "/filing_no", 6),
    ("grassroots-unit", "/unit_code", 12),
    ("division", "/code", 12),
];

/// Returns the administrative division code of a record that did not come through an adapter. Uses the field `division_code`,
/// `division` or `office_division`, else the dataset's fields in `DIVISION_FIELDS`, else the province's code. A person's home
/// division in another province is skipped, because no receiver would get the record.
pub fn division(dataset: &str, record: &Value) -> String {
    let named = ["division_code", "division", "office_division"].iter().find_map(|field| record[*field].as_str());
    let of_dataset = || {
        let mut fields = DIVISION_FIELDS.iter().filter(|(of, ..)| *of == dataset);
        fields.find_map(|(_, pointer, digits)| normalise(record.pointer(pointer)?.as_str()?.get(..*digits)?).ok())
    };
    named.map(str::to_owned).or_else(of_dataset).unwrap_or_else(|| PROVINCE.to_owned())
}

/// Returns the schema for validating the rows of a batch that a partner uploads: version [`VERSION`] if the rows are published
/// to the pipeline, or the latest if they are only stored. Returns `None` if there is no such schema.
pub fn schema<'a>(registry: &'a SchemaRegistry, dataset: &Dataset, is_published: bool) -> Option<&'a DatasetSchema> {
    if is_published { registry.version(dataset, VERSION) } else { registry.latest(dataset) }
}

/// Returns why the router would reject a schema-valid record from a partner's uploaded batch, or `None` if it would not: its
/// field `key` is missing or too long, or it is too large. This is checked early, because the partner is not notified of errors
/// after the batch is published.
pub fn check_routable(record: &Value, key: &str) -> Option<Fault> {
    let (name, max_bytes) = (&record[key], Limits::default().bytes - ATTRIBUTE_BYTES);
    if name.is_null() || *name == "" {
        return Some(Fault::new(MISSING, "the key field is missing").at_pointer(format!("/{key}")));
    }
    if name.as_str().map_or_else(|| name.to_string().len(), str::len) > MAX_ATTRIBUTE_BYTES {
        let message = format!("the key field is longer than {MAX_ATTRIBUTE_BYTES} bytes");
        return Some(Fault::new(WRONG_LENGTH, message).at_pointer(format!("/{key}")));
    }
    // Measure the compact form that is published, without the line's whitespace and escapes.
    (record.to_string().len() > max_bytes).then(|| Fault::new(TOO_LARGE, format!("the record is larger than {max_bytes} bytes")))
}

/// Formats an error of the row with the zero-based `index` as the JSON shown to the partner.
pub fn row_error_json(index: usize, fault: &Fault) -> Value {
    json!(RowFault {
        row: wire::count(index + 1),
        message: fault.message.clone(),
        code: Some(fault.code.to_string()),
        pointer: Some(fault.place.pointer.clone()),
    })
}

/// Until cancelled, publishes the rows of batches (files of records) that partners uploaded and the hub accepted, as events for
/// the router. Returns at once if no partner file has a `[sends]` entry.
pub fn run(hub: Arc<Hub>, cancel: CancellationToken) -> BoxFuture<'static, ()> {
    Box::pin(publish_until_cancelled(hub, cancel))
}

async fn publish_until_cancelled(hub: Arc<Hub>, cancel: CancellationToken) {
    let allowed: Vec<Value> = hub
        .agreements
        .partners()
        .iter()
        .flat_map(|partner| partner.sends.keys().map(move |dataset| json!([partner.slug, dataset])))
        .collect();
    if allowed.is_empty() {
        return;
    }
    let allowed = Value::Array(allowed).to_string();
    while !cancel.is_cancelled() {
        match step(&hub, &allowed).await {
            Ok(true) => continue,
            Ok(false) => {}
            Err(error) => tracing::warn!(code = %error.fault().code, "cannot publish a partner batch, will retry"),
        }
        clock::pause(POLL_INTERVAL, &cancel).await;
    }
}

/// Publishes the rows of the oldest accepted partner upload, and returns whether it processed one. `allowed` is a JSON array of
/// the `[partner, dataset]` pairs to consider.
///
/// Undecryptable uploads are skipped, and give an error if no other upload waits. If a skipped upload is published after newer
/// ones, its rows count as stale versions.
async fn step(hub: &Hub, allowed: &str) -> Result<bool, Error> {
    let (mut after, mut result) = ((0_i64, String::new()), Ok(false));
    while let Some(batch) = repository::next_accepted_batch(&hub.store, allowed, after.0, &after.1).await? {
        match db::sealed::open(&hub.keys, &batch.encrypted_body) {
            Ok(bytes) => return publish_batch(hub, &batch, &bytes).await.map(|()| true),
            Err(error) => (after, result) = ((batch.announced_at, batch.id), Err(error)),
        }
    }
    result
}

async fn publish_batch(hub: &Hub, batch: &AcceptedBatch, bytes: &[u8]) -> Result<(), Error> {
    let day = clock::day_of(batch.announced_at);
    let key = hub.agreements.partner(&batch.partner).and_then(|found| found.sends.get(&batch.dataset)).map_or("", String::as_str);
    let records: Vec<Value> = bytes.split(|byte| *byte == b'\n').filter_map(|line| serde_json::from_slice(line).ok()).collect();
    // The batch may have been accepted before `[sends]` named this key field. Rows without it would all become one object and
    // overwrite each other.
    let invalid =
        records.iter().enumerate().filter_map(|(index, record)| Some(row_error_json(index, &check_routable(record, key)?)));
    let faults: Vec<Value> = invalid.take(MAX_ERRORS_PER_FILE).collect();
    if !faults.is_empty() {
        return reject(hub, batch, faults).await;
    }
    let events = events(hub, batch, records, key, &day);
    let messages: Vec<Message> = events.iter().map(Message::record).collect();
    let mut tx = hub.store.draft();
    hub.outbox().push(&mut tx, &messages).await?;
    // If two processes publish the batch, only the one that updates the state commits.
    if repository::mark_batch_published(&mut tx, &batch.id).await? {
        source_counts::add(&mut tx, &batch.partner, &day, i64::try_from(events.len()).unwrap_or_default(), 0).await?;
        tx.commit().await?;
        warn_missing_division(hub, &batch.partner, &batch.dataset, &events);
    }
    Ok(())
}

async fn reject(hub: &Hub, batch: &AcceptedBatch, faults: Vec<Value>) -> Result<(), Error> {
    repository::reject_accepted_batch(&hub.store, &batch.id, &Value::Array(faults)).await?;
    let (partner, dataset) = (batch.partner.as_str(), batch.dataset.as_str());
    tracing::warn!(
        partner,
        dataset,
        "rejected a previously accepted batch that does not match `[sends]`: ask the partner to send it again"
    );
    Ok(())
}

/// Logs a warning if some events from a partner's uploaded batch name only the province as their division, while a city or
/// county receiver has an agreement on the dataset. That receiver does not get those events, and nothing else would reveal
/// this.
fn warn_missing_division(hub: &Hub, partner: &str, dataset: &str, events: &[Event]) {
    let rows = events.iter().filter(|event| event.division == PROVINCE).count();
    let is_regional = |item: &Agreement| {
        let is_fed = item.dataset == dataset && item.when == DisclosureMode::Recorded && item.is_valid(clock::today());
        is_fed && !item.divisions.iter().any(|digits| PROVINCE.starts_with(digits.as_str()))
    };
    if rows > 0 && hub.agreements.partners().iter().flat_map(|item| &item.agreements).any(is_regional) {
        tracing::warn!(partner, dataset, rows, "batch rows have no division, so city and county receivers do not get them");
    }
}

/// Converts the records of a partner's uploaded batch into upsert events, with the partner's slug as the source system. `key`
/// names the field that identifies each record, and `day` is the day under which reconciliation counts them.
fn events(hub: &Hub, batch: &AcceptedBatch, records: Vec<Value>, key: &str, day: &str) -> Vec<Event> {
    let (id, partner, dataset, at) = (&batch.id, &batch.partner, &batch.dataset, batch.announced_at);
    let maker = EventMaker::from_keys(System::from(partner.as_str()), &hub.keys);
    let occurred_at = clock::rfc3339_of(at);
    let event = |(number, record): (usize, Value)| {
        let row = Row {
            object: dataset.clone(),
            origin: format!("{id}#{number}"),
            file: id.clone(),
            number: number as u64 + 1,
            data: Value::Null.into(),
            meta: Value::Null.into(),
        };
        let name = record[key].as_str().map_or_else(|| record[key].to_string(), str::to_owned);
        let mapped = Mapped {
            dataset: dataset.as_str().into(),
            version: VERSION,
            op: Op::Upsert,
            key: name,
            division: division(dataset, &record),
            occurred_at: occurred_at.clone(),
            sequence: at,
            partition: None,
            purpose: None,
            authorization: None,
            record,
            quality: Vec::new(),
            index: 0,
        };
        maker.make(mapped, &row, day)
    };
    records.into_iter().enumerate().map(event).collect()
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn a_batch_that_is_only_stored_uses_the_latest_schema() {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join("a")).unwrap();
        let text =
            r#"{"type": "object", "additionalProperties": false, "properties": {"a": {"type": "string", "x-sensitivity": 1}}}"#;
        for file in ["a/v1.json", "a/v2.json"] {
            fs::write(dir.path().join(file), text).unwrap();
        }
        let registry = SchemaRegistry::load(dir.path(), Arc::new(|_: &str, _: &str| Some(true))).unwrap();
        let major = |is_published: bool| schema(&registry, &Dataset::from("a"), is_published).unwrap().major;
        assert_eq!((major(false), major(true)), (2, 1));
    }

    /// Rows that default to the province never reach a city's receiver.
    #[test]
    fn division_is_derived_from_the_fields_of_the_dataset() {
        let (changchun, jilin, other_province) = ("220102000000", "220202000000", "230102000000");
        for (dataset, record, expected) in [
            ("household", json!({ "division_code": changchun }), changchun),
            ("person", json!({ "hukou_division": changchun, "residence_division": jilin }), changchun),
            ("person", json!({ "hukou_division": other_province, "residence_division": jilin }), jilin),
            ("person", json!({ "hukou_division": other_province }), PROVINCE),
            ("assistance-payment", json!({ "batch_no": "220102UD20170701" }), changchun),
            ("complaint", json!({ "target": { "division_code": jilin } }), jilin),
            ("oversight-filing", json!({ "filing_no": "220102-NR-000001", "official": { "division": jilin } }), changchun),
            ("division", json!({ "code": changchun }), changchun),
            ("funeral-record", json!({ "home_code": "220102" }), PROVINCE),
            ("of-the-operator", json!({ "batch_no": "220102001" }), PROVINCE),
        ] {
            assert_eq!(division(dataset, &record), expected, "{dataset} {record}");
        }
    }
}
