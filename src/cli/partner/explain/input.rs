//! Reads the input records of `partner explain` and converts them to events.

use std::{io::Read, path::Path};

use serde_json::Value;

use super::super::NOT_EXPLAINED;
use errors::Fault;
use model::{
    agreements::partner::Partner,
    event::{ContentHash, Dataset, Event, EventId, PartitionKey, System},
    schema::DatasetSchema,
};
use runtime::HubDefinitions;

/// Maximum size of the input file, in bytes.
const MAX_INPUT_BYTES: u64 = 8 << 20;

/// Reads the records in a JSON or NDJSON file, or in standard input for `-`. A malformed NDJSON line yields an error for that
/// line only. Fails if the input is unreadable, too large or has no record.
pub(super) fn records(path: &Path) -> Result<Vec<Result<Value, Fault>>, Fault> {
    let fault = |message: String| Fault::new(NOT_EXPLAINED, message).in_file(path.display().to_string());
    let mut bytes = Vec::new();
    let mut read = |source: &mut dyn Read| source.take(MAX_INPUT_BYTES + 1).read_to_end(&mut bytes);
    let done = if path.as_os_str() == "-" {
        read(&mut std::io::stdin().lock())
    } else {
        std::fs::File::open(path).and_then(|mut file| read(&mut file))
    };
    done.map_err(|error| fault(format!("the record cannot be read: {}", error.kind())))?;
    if bytes.len() as u64 > MAX_INPUT_BYTES {
        return Err(fault("the file is too large".to_owned()).expected(format!("at most {MAX_INPUT_BYTES} bytes")));
    }
    let text = &files::text_file::text(&bytes).map_err(|error| fault(error.to_string()))?;
    let mut records: Vec<Result<Value, Fault>> = Vec::new();
    for value in serde_json::Deserializer::from_str(text).into_iter::<Value>() {
        match value {
            Ok(Value::Array(items)) => records.extend(items.into_iter().map(Ok)),
            Ok(value) => records.push(Ok(value)),
            Err(error) => {
                let lines = text.lines().filter(|line| !line.trim().is_empty());
                let broken = |_| fault("the line is not JSON".to_owned());
                records = lines.map(|line| serde_json::from_str(line).map_err(broken)).collect();
                if !records.iter().flatten().any(Value::is_object) {
                    return Err(files::text_file::at_json(fault("the file is not valid JSON".to_owned()), text, &error));
                }
                break;
            }
        }
    }
    if records.is_empty() {
        return Err(fault("the file holds no record".to_owned()).expected("a CloudEvent or a record, as JSON"));
    }
    Ok(records)
}

/// Parses `value` as a CloudEvent, or wraps a plain record in a new CloudEvent. A plain record's dataset comes from `dataset`,
/// else from the value's own `dataset` field, else it is guessed. Fails if the dataset is unknown.
pub(super) fn event(
    definitions: &HubDefinitions,
    partner: &Partner,
    value: Value,
    dataset: Option<&str>,
) -> Result<Event, Fault> {
    let fault = |message: &str| Fault::new(NOT_EXPLAINED, message);
    if value.get("specversion").is_some() {
        let invalid = |_| fault("the CloudEvent cannot be read").hint("docs/partner-events.md has an example");
        return serde_json::from_value(value).map_err(invalid);
    }
    let named = value.get("dataset").and_then(Value::as_str).map(str::to_owned);
    let record = match value {
        Value::Object(mut object) if named.is_some() && object.contains_key("record") => {
            object.remove("record").unwrap_or_default()
        }
        value @ Value::Object(_) => value,
        _ => return Err(fault("a record is a JSON object")),
    };
    let dataset = match dataset.map(str::to_owned).or(named) {
        Some(dataset) => dataset,
        None => guess_dataset(definitions, partner, &record).ok_or_else(|| {
            fault("cannot determine the dataset of the record").hint("name it with --dataset (see `civilhub schema list`)")
        })?,
    };
    let Some(schema) = definitions.registry.latest(&Dataset::from(dataset.as_str())) else {
        return Err(fault("unknown dataset").hint("a dataset that `civilhub schema list` shows"));
    };
    Ok(as_event(schema.id(), &dataset, record))
}

fn as_event(dataschema: String, dataset: &str, record: Value) -> Event {
    let content = ContentHash::of(&record);
    let id = EventId::derive(&System::from("explain"), dataset, "record", &content, 1);
    Event {
        subject: "record".to_owned(),
        dataschema,
        division: api::batch_intake::division(dataset, &record),
        partitionkey: PartitionKey::from("explain"),
        ..Event::new("explain", id, dataset, record)
    }
}

/// Guesses a record's dataset. Prefers a schema that the record satisfies, starting with the datasets in the partner's
/// agreements. Otherwise picks the schema that has the most of the record's fields, or returns `None` if none has more than
/// half.
fn guess_dataset(definitions: &HubDefinitions, partner: &Partner, record: &Value) -> Option<String> {
    let schemas: Vec<_> = definitions.registry.iter().collect();
    let agreed = |name: &str| partner.agreements.iter().any(|agreement| agreement.dataset == name);
    let valid: Vec<&str> =
        schemas.iter().filter(|schema| schema.validate(record).is_empty()).map(|schema| schema.dataset.as_str()).collect();
    if let Some(name) = valid.iter().find(|name| agreed(name)).or_else(|| valid.first()) {
        return Some((*name).to_owned());
    }
    let names: Vec<&String> = record.as_object()?.keys().collect();
    let matching_fields = |schema: &&DatasetSchema| {
        let has = |name: &str| schema.fields.iter().any(|field| field.pointer == format!("/{name}"));
        names.iter().filter(|name| has(name)).count()
    };
    let best = schemas.iter().max_by_key(|schema| (matching_fields(schema), agreed(schema.dataset.as_str())))?;
    (matching_fields(best) * 2 > names.len()).then(|| best.dataset.as_str().to_owned())
}
