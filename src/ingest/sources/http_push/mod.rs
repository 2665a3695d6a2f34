//! The HTTP push source: signed inbound webhooks at `POST /in/<system>/<object>`. Each vendor format is a separate object,
//! see [`endpoint`].
//!
//! The sender signs `<timestamp>.<body>` with HMAC-SHA256, and gets 202 only after the rows are durable. Requests are
//! idempotent: a repeated delivery gets 202 and has no further effect. Its id (or the digest of its body) is stored, and a
//! repeat before that write gives rows with the same origins.

use std::collections::BTreeMap;

use async_trait::async_trait;
use axum::{
    http::StatusCode,
    response::{IntoResponse, Response},
};
use serde::Deserialize;
use serde_json::json;

use super::{Batch, ObjectOptions, SourceContext, build_per_object, source_options};
use db::Store;
use errors::{Code, Fault, Faults};
use formats::options;
use model::event::System;

pub mod body;
mod endpoint;
mod handler;
mod rejection_log;
mod signature;

pub use endpoint::xml_options;
pub use handler::{not_found_response, routes};

use endpoint::PushEndpoint;

/// No such system or object accepts pushed deliveries.
pub const UNKNOWN: Code = Code::new(2090);
/// The signature is missing or wrong.
pub const SIGNATURE: Code = Code::new(2091);
/// The timestamp is missing, unreadable or too far from the hub's clock.
pub const SKEW: Code = Code::new(2092);
/// The body timed out or was interrupted.
pub const BODY_INTERRUPTED: Code = Code::new(2093);
/// A delivery id was used before for another body.
pub const REUSED_ID: Code = Code::new(2094);
/// The hub could not store the delivery durably. The sender should retry.
pub const NOT_ACCEPTED: Code = Code::new(2095);
/// A delivery holds more rows than allowed.
pub const TOO_MANY_ROWS: Code = Code::new(2096);
/// A delivery lacks the id header that its adapter configures. It is still accepted.
const NO_ID: Code = Code::new(2097);

/// Maximum number of rows in one delivery.
const ROW_LIMIT: usize = 1000;

/// The result of a successfully ingested push batch.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Accepted {
    /// The number of rows accepted.
    pub rows: usize,
}

/// The reason why the intake did not accept a batch.
#[derive(Debug, thiserror::Error)]
pub enum IntakeError {
    /// The bus or the database is temporarily unavailable. The sender is asked to retry.
    #[error("{0}")]
    Unavailable(Fault),
    /// The content is invalid, and retrying will not help. The sender gets the errors.
    #[error("{0}")]
    Rejected(Faults),
}

/// Ingests pushed rows, and returns only when they are durable.
#[async_trait]
pub trait Intake: Send + Sync {
    async fn accept(&self, system: &System, batch: Batch) -> Result<Accepted, IntakeError>;
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Options {
    secret: Option<String>,
    secret_next: Option<String>,
    signature_header: Option<String>,
    timestamp_header: Option<String>,
    id_header: Option<String>,
    skew: Option<toml::Value>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ObjectTable {
    path: Option<String>,
    items: Option<String>,
    format: Option<String>,
    rows: Option<String>,
    encoding: Option<String>,
    declared: Option<String>,
    #[serde(default)]
    lists: Vec<String>,
    /// The `rows` paths of all objects of the system. A list that none of them reads may be rows under a new name.
    #[serde(skip)]
    siblings: Option<Vec<String>>,
    /// The object's key fields.
    #[serde(skip)]
    key: Vec<String>,
    // Overrides for a vendor with its own signature scheme.
    secret: Option<String>,
    secret_next: Option<String>,
    signature_header: Option<String>,
    timestamp_header: Option<String>,
    id_header: Option<String>,
    skew: Option<toml::Value>,
}

/// The push endpoints of one system.
pub struct PushSource {
    system: System,
    /// The endpoints, by the last segment of their URL.
    objects: BTreeMap<String, PushEndpoint>,
    store: Store,
}

/// Creates the push endpoints of one system, one per source object. Defaults are in parentheses.
///
/// The source options, which an object may override, are `secret`, `secret_next` (during rotation), `skew` (`300` seconds),
/// `signature_header` (`x-signature`), `timestamp_header` (`x-timestamp`) and `id_header` (`x-delivery-id`).
///
/// The object options are `path` (the object's name), `format` (`json`), and `items`, a JSON pointer to the rows. `path` is
/// `/in/<system>/<last part>` or the last part alone. With `xml`, the options of that format apply.
///
/// # Errors
/// Returns an error for each unknown or invalid option.
pub fn open(
    system: &System,
    source: &toml::Table,
    objects: &[ObjectOptions],
    context: &SourceContext,
) -> Result<PushSource, Vec<Fault>> {
    let source = super::secrets::resolve(source, &context.env)?;
    let given: Options = source_options(&source)?;
    let lists: Vec<String> =
        objects.iter().filter_map(|object| object.options.get("rows")?.as_str()).map(str::to_owned).collect();
    let made = build_per_object(objects, |object| {
        let table = super::secrets::resolve(&object.source_specific(), &context.env)?;
        let mut table: ObjectTable = options::read(&table)?;
        table.siblings = Some(lists.clone());
        table.key.clone_from(&object.key);
        PushEndpoint::new(system, &object.name, table, &given)
    })?;
    let mut faults = Vec::new();
    let mut by_path = BTreeMap::new();
    for (name, (path, push_endpoint)) in made {
        if by_path.insert(path, push_endpoint).is_some() {
            faults
                .push(options::invalid_option("path", "is already used by another object").at_pointer(format!("/object/{name}")));
        }
    }
    if !faults.is_empty() {
        return Err(faults);
    }
    Ok(PushSource { system: system.clone(), objects: by_path, store: context.store.clone() })
}

/// Parses a saved request body into rows with the options of a source object (one push endpoint), as that endpoint would.
///
/// # Errors
/// All errors for which the delivery would be rejected.
pub fn rows_of(object: &ObjectOptions, body: &[u8]) -> Result<Vec<serde_json::Value>, Vec<Fault>> {
    let table: ObjectTable = options::read(&object.source_specific())?;
    endpoint::rows(&table, body)
}

/// An RFC 9457 problem response. It lists all errors, and takes its code and detail from the first.
#[derive(Debug)]
struct Problem(StatusCode, Vec<Fault>);

impl Problem {
    fn one(status: StatusCode, fault: Fault) -> Self {
        Self(status, vec![fault])
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let first = self.1.first();
        let body = json!({
            "type": first.map_or_else(|| "about:blank".to_owned(), |fault| format!("urn:civilhub:error:{}", fault.code)),
            "title": self.0.canonical_reason(),
            "status": self.0.as_u16(),
            "code": first.map(|fault| fault.code),
            "detail": first.map(|fault| fault.message.clone()),
            "faults": self.1,
        });
        let mut response = (self.0, [("content-type", "application/problem+json")], body.to_string()).into_response();
        if self.0 == StatusCode::SERVICE_UNAVAILABLE {
            response.headers_mut().insert("retry-after", axum::http::HeaderValue::from_static("5"));
        }
        response
    }
}
