//! Signed webhooks into the hub: `POST /in/<system>/<object>`. Vendors that speak differently have an object each, see
//! [`dialect`].
//!
//! The sender signs `<timestamp>.<body>` with HMAC-SHA256 and gets 202 only after the intake has the rows durably. A
//! delivery that comes again is answered with 202 and has no second effect: its id (or the digest of its body) is
//! remembered, and even before that is written, its rows have the same origins as the first time.

use std::collections::BTreeMap;

use async_trait::async_trait;
use axum::{
    http::StatusCode,
    response::{IntoResponse, Response},
};
use serde::Deserialize;
use serde_json::json;

use super::{Batch, ObjectOptions, SourceContext, each, source_options};
use crate::decode::options;
use base::{
    envelope::System,
    error::{Code, Fault, Faults},
};
use store::Store;

pub mod body;
mod dialect;
mod door;
mod refusals;
mod seen;
mod signature;

pub use dialect::xml_options;
pub use door::{no_address, routes};

use dialect::Dialect;

/// No such system or object takes deliveries here.
pub const UNKNOWN: Code = Code::new(2090);
/// The signature is missing or wrong.
pub const SIGNATURE: Code = Code::new(2091);
/// The timestamp is missing, unreadable or too far from the hub's clock.
pub const SKEW: Code = Code::new(2092);
/// The body did not arrive in time or broke off.
pub const BROKEN_OFF: Code = Code::new(2093);
/// A delivery id was used before for another body.
pub const REUSED_ID: Code = Code::new(2094);
/// The hub could not take the delivery durably; send it again.
pub const NOT_ACCEPTED: Code = Code::new(2095);
/// A delivery holds more rows than allowed.
pub const TOO_MANY_ROWS: Code = Code::new(2096);
/// A delivery lacks the id that its adapter names; it is taken.
const NO_ID: Code = Code::new(2097);

/// Rows of one delivery.
const ROW_LIMIT: usize = 1000;

/// What the intake did with a batch.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Accepted {
    /// Rows that went on.
    pub rows: usize,
}

/// Why the intake did not take a batch.
#[derive(Debug, thiserror::Error)]
pub enum IntakeError {
    /// Not now: bus or store fail. The sender is asked to repeat.
    #[error("{0}")]
    Unavailable(Fault),
    /// Never: the content is wrong. The sender is told what.
    #[error("{0}")]
    Refused(Faults),
}

/// Takes pushed rows; returns only when they are durable.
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
    /// The `rows` of all objects of the system: a list that none of them reads may be rows under a new name.
    #[serde(skip)]
    siblings: Option<Vec<String>>,
    /// That of the object.
    #[serde(skip)]
    key: Vec<String>,
    // Where a vendor signs in its own way.
    secret: Option<String>,
    secret_next: Option<String>,
    signature_header: Option<String>,
    timestamp_header: Option<String>,
    id_header: Option<String>,
    skew: Option<toml::Value>,
}

/// One system that pushes.
pub struct PushSource {
    system: System,
    /// By the last part of the address.
    objects: BTreeMap<String, Dialect>,
    store: Store,
}

/// The pushing side of one system. Source options: `secret`, `secret_next` (during a change of secrets), `skew` (`300`
/// seconds), `signature_header` (`x-signature`), `timestamp_header` (`x-timestamp`), `id_header` (`x-delivery-id`); an object
/// may have its own. Object options: `path` (`/in/<system>/<last part>` or the last part alone; the object's name), `format`
/// (`json`), `items` (JSON pointer to the rows), or for `xml` the options of that format.
///
/// # Errors
/// Every unknown or wrong option.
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
    let made = each(objects, |object| {
        let table = super::secrets::resolve(&object.own(), &context.env)?;
        let mut table: ObjectTable = options::read(&table)?;
        table.siblings = Some(lists.clone());
        table.key.clone_from(&object.key);
        Dialect::new(system, &object.name, table, &given)
    })?;
    let mut faults = Vec::new();
    let mut by_path = BTreeMap::new();
    for (name, (path, dialect)) in made {
        if by_path.insert(path, dialect).is_some() {
            faults.push(options::bad("path", "is that of another object").at_pointer(format!("/object/{name}")));
        }
    }
    if !faults.is_empty() {
        return Err(faults);
    }
    Ok(PushSource { system: system.clone(), objects: by_path, store: context.store.clone() })
}

/// Rows of a body that was kept, as the route would take them; the options are those of an object.
///
/// # Errors
/// Every fault for which the delivery is refused.
pub fn rows_of(object: &ObjectOptions, body: &[u8]) -> Result<Vec<serde_json::Value>, Vec<Fault>> {
    let table: ObjectTable = options::read(&object.own())?;
    dialect::rows(&table, body)
}

/// An answer by RFC 9457: the first fault gives code and detail, all of them are listed.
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
