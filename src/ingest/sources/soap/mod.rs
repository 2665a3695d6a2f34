//! The SOAP source: polls a service page by page. See [`super::web::sweep`] for how pages are read.
//!
//! Services of this age (Axis, national templates) return a UTF-8 envelope that contains one string: an embedded XML
//! document, in CDATA or escaped. Its GBK declaration is ignored, because it is already decoded. The return code is in that
//! document, and `00000` means success. Totals may change during paging.
//!
//! Other services return their rows as elements of the envelope.

use std::sync::{Arc, atomic::AtomicBool};

use serde::Deserialize;
use serde_json::json;

use super::{
    ObjectOptions, Source, Sources, build_per_object,
    login_backoff::Account,
    secrets, source_options,
    web::{
        client::{AuthHeader, BODY_LIMIT, Client, ClientAuth, RetryingClient, is_auth_failure, parse_http_url},
        plan::PagingPlan,
        sweep::Sweep,
    },
};
use crate::load::{self, LoadConfig};
pub use crate::web::status::RETURN_CODE;
use errors::{Code, Fault};
use formats::{BadRow, DecodedRow, options};
use model::event::System;

mod content;
mod elements;
mod encoded;
mod markup;
mod multipart;
mod request;
pub mod response;
mod service;
#[cfg(test)]
mod tests;

use content::SoapResponse;
use request::{Parameter, RequestTemplate};
use response::{ResponseParser, check_return_code};
use service::SoapPages;

/// The service answered with a SOAP fault.
pub const SOAP_FAULT: Code = Code::new(3460);
/// The response is not a SOAP envelope, or has no content where the adapter expects it.
pub const SHAPE: Code = Code::new(3462);
/// The response lacks a value or attachment that it refers to, or its MIME parts are truncated.
pub const INCOMPLETE: Code = Code::new(3463);

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Options {
    url: String,
    namespace: String,
    version: Option<String>,
    #[serde(default)]
    qualified: bool,
    timeout: Option<String>,
    token: Option<String>,
    token_header: Option<String>,
    #[serde(default)]
    parameters: Vec<Parameter>,
}

#[derive(Clone, Deserialize)]
#[serde(deny_unknown_fields)]
struct Operation {
    operation: String,
    action: Option<String>,
    #[serde(default)]
    parameters: Vec<Parameter>,
    payload: Option<String>,
    rows: String,
    #[serde(default)]
    lists: Vec<String>,
    code: Option<String>,
    #[serde(default = "good")]
    good: Vec<String>,
    #[serde(default)]
    busy: Vec<String>,
    #[serde(default)]
    empty: Vec<String>,
    denied: Option<Vec<String>>,
    total: Option<String>,
    updated: String,
    since_start: Option<String>,
    #[serde(default = "page_size")]
    page_size: u64,
    #[serde(default = "first_page")]
    first_page: u64,
    #[serde(default)]
    ends_short: bool,
    overlap: Option<String>,
    /// The key fields of this operation's rows. Together with `siblings`, the `rows` paths of all the system's operations, they
    /// help to detect a renamed row element.
    #[serde(skip)]
    key: Vec<String>,
    #[serde(skip)]
    siblings: Option<Vec<String>>,
}

fn good() -> Vec<String> {
    vec!["00000".to_owned()]
}
fn page_size() -> u64 {
    100
}
fn first_page() -> u64 {
    1
}

/// Creates the SOAP sources of one system, one per source object (operation). `unresolved` is `source` before its secrets were
/// resolved. In the options below, defaults are in parentheses.
///
/// - Source: `url`, `namespace`, `version` (`1.1` or `1.2`), `timeout` (`60s`), `token` and `token_header`. `qualified` puts
///   parameters in the namespace, and `parameters` are sent with every operation.
/// - Request: `operation`, `action` and `parameters`. Each parameter is `{ name, value }` and may use `{page}`, `{size}` and
///   `{since}`.
/// - Response: `rows`, `lists`, `code`, `good` (`00000`), `busy`, `empty`, `denied` and `total`. `payload` is the path below the
///   body to the embedded document, or empty if the rows are elements.
/// - Polling: `updated`, `since_start`, `page_size` (100), `first_page` (1), `ends_short` and `overlap` (`5m`).
///
/// # Errors
/// Returns an error for each unknown or invalid option.
pub fn open(
    system: &System,
    source: &toml::Table,
    objects: &[ObjectOptions],
    unresolved: &toml::Table,
) -> Result<Sources, Vec<Fault>> {
    let given = read_options(source, unresolved)?;
    let mut faults = Vec::new();
    let url = parse_http_url("url", &given.url).map_err(|fault| faults.push(fault));
    let transport = RetryingClient::new(system.as_str(), given.timeout.as_deref()).map_err(|fault| faults.push(fault));
    let token = given.token.as_deref().map(|token| AuthHeader::new(given.token_header.as_deref(), token)).transpose();
    let token = token.map_err(|fault| faults.push(fault));
    let (Ok(url), Ok(transport), Ok(token)) = (url, transport, token) else { return Err(faults) };
    let client = Client::new(transport, token.map_or(ClientAuth::None, ClientAuth::Fixed));
    let all: Vec<String> = objects.iter().filter_map(|object| object.options.get("rows")?.as_str()).map(str::to_owned).collect();
    let made = build_per_object(objects, |object| {
        let mut table = object.source_specific();
        let loads = LoadConfig::of_table(&object.name, &mut table)?;
        let operation = Operation { key: object.key.clone(), siblings: Some(all.clone()), ..options::read(&table)? };
        let mut faults = Vec::new();
        let overlap = PagingPlan::check(operation.overlap.as_deref(), operation.page_size, &object.key, &mut faults);
        let template = template(&given, &operation).map_err(|more| faults.extend(more));
        let reader = ResponseParser::new(&operation).map_err(|more| faults.extend(more));
        let (true, Ok(template), Ok(reader)) = (faults.is_empty(), template, reader) else { return Err(faults) };
        let plan = PagingPlan { loads, ..plan(system, object, &operation, overlap) };
        let has_parameter = |is: fn(&Parameter) -> bool| given.parameters.iter().chain(&operation.parameters).any(is);
        let has_key = given.token.is_some() || url.password().is_some();
        // Any constant parameter may be a password. Without one, no account can be locked and backoff would only delay
        // records.
        let has_login = has_key || has_parameter(Parameter::is_fixed);
        // Most server faults have nothing to do with the login. A constant that may just be a district code does not justify
        // backing off after them.
        let has_secret =
            has_key || has_parameter(Parameter::is_password) || source.get("parameters") != unresolved.get("parameters");
        let account = match &operation.denied {
            Some(denied) => (has_login || !denied.is_empty()).then(|| Account::for_request_auth(source, object, is_auth_failure)),
            None => has_login.then(|| Account::for_request_auth(source, object, may_be_wrong_password)),
        };
        let (reader, unverified_account) =
            (Arc::new(reader), account.clone().filter(|_| has_secret && operation.denied.is_none()));
        let (log_names, has_warned) = ((system.clone(), object.name.clone()), AtomicBool::new(false));
        let service = SoapPages {
            url: url.clone(),
            client: client.clone(),
            template,
            reader,
            operation,
            unverified_account,
            log_names,
            has_warned,
        };
        Ok(Sweep::new(plan, service).with_account(account))
    })?;
    Ok(made.into_iter().map(|(name, source)| (name, Box::new(source) as Box<dyn Source>)).collect())
}

/// Parses the source options, and records which parts of each parameter are literal and not from a secret.
fn read_options(source: &toml::Table, unresolved: &toml::Table) -> Result<Options, Vec<Fault>> {
    let mut given: Options = source_options(source)?;
    let unresolved = unresolved.get("parameters").and_then(toml::Value::as_array).into_iter().flatten();
    for (parameter, unresolved) in given.parameters.iter_mut().zip(unresolved) {
        let value = unresolved.get("value").and_then(toml::Value::as_str).unwrap_or_default();
        parameter.written = Some(secrets::literal_parts(value));
    }
    Ok(given)
}

/// Returns whether an error may mean a wrong password, for an adapter that does not list its rejected-login codes in `denied`.
/// Any SOAP fault or failing return code counts.
///
/// Each service has its own code for a wrong password. A needless backoff costs minutes, while a locked account costs days. An
/// earlier success proves nothing, because the password may have expired.
fn may_be_wrong_password(fault: &Fault) -> bool {
    is_auth_failure(fault) || [SOAP_FAULT, RETURN_CODE].contains(&fault.code)
}

fn template(given: &Options, operation: &Operation) -> Result<RequestTemplate, Vec<Fault>> {
    let mut parameters = given.parameters.clone();
    parameters.extend(operation.parameters.iter().cloned());
    RequestTemplate::new(
        &given.namespace,
        given.version.as_deref().unwrap_or("1.1"),
        given.qualified,
        &operation.operation,
        operation.action.as_deref(),
        parameters,
    )
}

/// Parses a saved SOAP response with the options of one operation, and returns the rows that polling with [`Sweep`] would see.
///
/// # Errors
/// The whole response is rejected.
pub fn rows_of(options: &ObjectOptions, bytes: &[u8]) -> Result<Vec<Result<DecodedRow, BadRow>>, Vec<Fault>> {
    let mut table = options.source_specific();
    load::strip(&mut table);
    let operation: Operation = options::read(&table)?;
    let reader = ResponseParser::new(&operation)?;
    match multipart::envelope("", bytes).and_then(|envelope| reader.read(&envelope)) {
        Ok(SoapResponse::Fault { permanent: _, fault } | SoapResponse::Blank(fault)) => Err(vec![fault]),
        Ok(SoapResponse::Document(document)) => match check_return_code(&operation, &document) {
            Some((_, fault)) => Err(vec![fault]),
            None => Ok(document.rows),
        },
        Err(fault) => Err(vec![fault]),
    }
}

fn plan(system: &System, object: &ObjectOptions, operation: &Operation, overlap: i64) -> PagingPlan {
    let without_passwords = operation.parameters.iter().filter(|parameter| !parameter.is_password());
    let parameters: Vec<_> = without_passwords.map(|parameter| (&parameter.name, &parameter.value)).collect();
    PagingPlan {
        system: system.clone(),
        object: object.name.clone(),
        key: object.key.clone(),
        updated: operation.updated.clone(),
        overlap,
        page_size: operation.page_size,
        first_page: operation.first_page,
        ends_short: operation.ends_short,
        cursor: false,
        shown: operation.operation.clone(),
        pointer: None,
        kind: None,
        start: operation.since_start.clone(),
        query_options: json!([operation.rows, parameters]),
        loads: None,
    }
}

/// Maximum size in bytes of a document inside an envelope.
const DOCUMENT_LIMIT: u64 = BODY_LIMIT as u64;
