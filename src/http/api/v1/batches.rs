//! `/v1/batches`: upload of a record file with a manifest. The file is accepted only if its row count and digests match the
//! manifest. Every row is validated against the schema, and errors are returned with their row numbers.

use axum::{
    Extension,
    extract::{Path, RawQuery, State},
    http::StatusCode,
};
use serde_json::{Value, json};

use super::{
    Api, Caller, Reply, RequestBody, format_time,
    idempotency::IdempotentRequest,
    page,
    problem::{INVALID, NOT_ALLOWED, NOT_FOUND, Problem},
    wire,
};
use crate::{
    batch_intake::{MAX_ERRORS_PER_FILE, check_routable, row_error_json},
    repository::{self, Batch, Upload},
};
use crypto::signature::digest;
use errors::Fault;
use files::json::{Limits, strict};
use formats::bom;
use model::{clock, event::Dataset, schema::DatasetSchema};

/// Handles `POST /v1/batches`: starts a bulk upload of records by storing its manifest (dataset, row count and file digests).
/// The partner uploads the file in a second request.
pub async fn create(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    Extension(request): Extension<IdempotentRequest>,
    body: RequestBody<wire::Manifest>,
) -> Result<Reply<wire::Batch>, Problem> {
    let manifest = body.parse()?;
    let is_hash = |text: &str| text.len() == 64 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    for (pointer, digest) in [("/sha256", Some(manifest.sha256.as_str())), ("/sm3", manifest.sm3.as_deref())] {
        if digest.is_some_and(|digest| !is_hash(digest)) {
            return Err(Problem::from(INVALID).at(pointer).detail("a digest is 64 hexadecimal digits"));
        }
    }
    if schema_of(&api, &caller, &manifest.dataset).is_none() {
        return Err(Problem::from(INVALID).at("/dataset").detail("unknown dataset"));
    }
    let today = clock::today();
    let partner = api.hub.agreements.partner(&caller.partner);
    let agreed = |name: &str| {
        partner.is_some_and(|partner| {
            partner.sends.contains_key(name) || partner.agreements.iter().any(|one| one.dataset == name && one.is_valid(today))
        })
    };
    if !agreed(&manifest.dataset) {
        return Err(Problem::from(NOT_ALLOWED).at("/dataset"));
    }
    let id = request.id("ba");
    let stored = json!(manifest).to_string();
    repository::insert_batch(&api.hub.store, &id, &caller.partner, &manifest.dataset, &stored, clock::millis()).await?;
    Ok(Reply::new(StatusCode::CREATED, to_body(&find(&api, &caller, &id).await?)))
}

fn to_body(batch: &Batch) -> wire::Batch {
    let stored = |text: &str| serde_json::from_str::<Value>(text).unwrap_or_default();
    wire::Batch {
        upload: format!("/v1/batches/{}/file", batch.id),
        id: batch.id.clone(),
        dataset: batch.dataset.clone(),
        manifest: stored(&batch.manifest).into(),
        state: batch.state.clone(),
        faults: stored(&batch.faults).into(),
        announced_at: format_time(batch.announced_at),
    }
}

async fn find(api: &Api, caller: &Caller, id: &str) -> Result<Batch, Problem> {
    repository::find_batch(&api.hub.store, &caller.partner, id).await?.ok_or_else(|| NOT_FOUND.into())
}

/// Handles `GET /v1/batches`: returns one page of the calling partner's bulk uploads, newest first.
pub async fn list(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    RawQuery(query): RawQuery,
) -> Result<Reply<wire::BatchList>, Problem> {
    let page = page::page(query.as_deref())?;
    let rows = repository::list_batches(&api.hub.store, &caller.partner, &page.newest_first()).await?;
    let (rows, next) = page::split_page(&rows, page.limit, |last| page::cursor(last.announced_at, &last.id));
    Ok(Reply::ok(wire::BatchList { batches: rows.iter().map(to_body).collect(), next }))
}

/// Handles `GET /v1/batches/{id}`: returns the state and validation errors of one of the calling partner's bulk uploads.
pub async fn show(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    Path(id): Path<String>,
) -> Result<Reply<wire::Batch>, Problem> {
    Ok(Reply::ok(to_body(&find(&api, &caller, &id).await?)))
}

/// Handles `PUT /v1/batches/{id}/file`: checks the JSON Lines file of a bulk upload against its manifest and schema. Stores the
/// file encrypted if every row is valid, and otherwise stores the row errors. Uploading the same file again changes nothing.
pub async fn upload(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    Path(id): Path<String>,
    body: RequestBody<wire::BatchFile>,
) -> Result<Reply<wire::Batch>, Problem> {
    let bytes = body.bytes();
    let batch = find(&api, &caller, &id).await?;
    let manifest: wire::Manifest = serde_json::from_str(&batch.manifest).map_err(|_| Problem::from(NOT_FOUND))?;
    let same = |expected: &str, found: &str| expected.eq_ignore_ascii_case(found);
    if !same(&manifest.sha256, &digest::sha256_hex(bytes)) {
        return Err(Problem::from(INVALID).at("/sha256").detail("the file does not match the manifest: SHA-256 differs"));
    }
    if manifest.sm3.as_deref().is_some_and(|sm3| !same(sm3, &digest::sm3_hex(bytes))) {
        return Err(Problem::from(INVALID).at("/sm3").detail("the file does not match the manifest: SM3 differs"));
    }
    if !batch.awaits_file() {
        return Ok(Reply::ok(to_body(&batch)));
    }
    let bytes = bytes.strip_prefix(bom::UTF8).unwrap_or(bytes);
    let faults = check(&api, &caller, &manifest, bytes)?;
    let upload = if faults.is_empty() {
        Upload::Accepted { encrypted_body: api.hub.keys.seal(bytes) }
    } else {
        Upload::Refused { faults: Value::Array(faults).to_string() }
    };
    // If a concurrent request won, the digest check guarantees that it had the same file.
    repository::store_upload(&api.hub.store, &caller.partner, &id, upload).await?;
    Ok(Reply::ok(to_body(&find(&api, &caller, &id).await?)))
}

/// Returns the schema that the caller's uploaded rows of `dataset` are validated against, or `None` if the dataset is unknown.
fn schema_of<'a>(api: &'a Api, caller: &Caller, dataset: &str) -> Option<&'a DatasetSchema> {
    let is_forwarded = api.hub.agreements.partner(&caller.partner).is_some_and(|partner| partner.sends.contains_key(dataset));
    crate::batch_intake::schema(&api.hub.registry, &Dataset::from(dataset), is_forwarded)
}

/// Validates every row of an uploaded JSON Lines file and returns at most `MAX_ERRORS_PER_FILE` row errors as JSON. Fails if
/// the row count differs from the manifest.
fn check(api: &Api, caller: &Caller, manifest: &wire::Manifest, bytes: &[u8]) -> Result<Vec<Value>, Problem> {
    let Some(schema) = schema_of(api, caller, &manifest.dataset) else { return Err(NOT_FOUND.into()) };
    let lines: Vec<&[u8]> = bytes.split(|byte| *byte == b'\n').filter(|line| !line.trim_ascii().is_empty()).collect();
    // The line count is unreliable if the file is not UTF-8. The row errors report the encoding problem instead.
    if lines.len() as u64 != manifest.rows && std::str::from_utf8(bytes).is_ok() {
        let detail = format!("the manifest declares {} rows, but the file has {}", manifest.rows, lines.len());
        return Err(Problem::from(INVALID).at("/rows").detail(detail));
    }
    let key = api.hub.agreements.partner(&caller.partner).and_then(|partner| partner.sends.get(&manifest.dataset));
    let mut faults = Vec::new();
    for (number, line) in lines.iter().enumerate() {
        faults.extend(validate_row(line, schema, key).iter().map(|fault| row_error_json(number, fault)));
        if faults.len() >= MAX_ERRORS_PER_FILE {
            faults.truncate(MAX_ERRORS_PER_FILE);
            break;
        }
    }
    Ok(faults)
}

/// Returns the validation errors of one row. `key` names the record's key field, and is set only if the rows are forwarded as
/// events.
fn validate_row(line: &[u8], schema: &DatasetSchema, key: Option<&String>) -> Vec<Fault> {
    let record = match strict(line, &Limits { bytes: line.len(), ..Limits::default() }) {
        Ok(record) => record,
        Err(faults) => return faults,
    };
    let mut faults = schema.validate(&record);
    if let Some(key) = key.filter(|_| faults.is_empty()) {
        faults.extend(check_routable(&record, key));
    }
    faults
}

#[cfg(test)]
mod tests {
    use std::{fs, sync::Arc};

    use super::*;
    use files::json::TOO_LARGE;
    use model::{
        event::cloud_event::MAX_ATTRIBUTE_BYTES,
        schema::{SchemaRegistry, fault::WRONG_LENGTH},
    };

    /// Otherwise the batch would be accepted, and the router would then reject the row.
    #[test]
    fn forwarded_row_must_fit_in_an_event() {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join("a")).unwrap();
        let text = json!({ "type": "string", "x-sensitivity": 1 });
        let file = json!({ "type": "object", "additionalProperties": false, "properties": { "no": text, "words": text } });
        fs::write(dir.path().join("a/v1.json"), file.to_string()).unwrap();
        let registry = SchemaRegistry::load(dir.path(), Arc::new(|_: &str, _: &str| Some(true))).unwrap();
        let (schema, key) = (registry.get("a/v1").unwrap(), "no".to_owned());
        let code = |no: usize, words: &str, key: Option<&String>| {
            let line = format!(r#"{{"no": "{}", "words": "{words}"}}"#, "n".repeat(no));
            validate_row(line.as_bytes(), schema, key).first().map(|fault| fault.code)
        };
        let long = "w".repeat(1 << 20);
        assert_eq!(code(1, &long, Some(&key)), Some(TOO_LARGE));
        assert_eq!(code(MAX_ATTRIBUTE_BYTES + 1, "", Some(&key)), Some(WRONG_LENGTH));
        assert_eq!(code(MAX_ATTRIBUTE_BYTES, &r"\u0077".repeat(200_000), Some(&key)), None);
        assert_eq!(code(MAX_ATTRIBUTE_BYTES + 1, &long, None), None, "a row that is only stored does not become an event");
    }
}
