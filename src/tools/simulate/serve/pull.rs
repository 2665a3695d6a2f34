//! Mocks of the systems that serve paged JSON, with the quirks of the real systems.
//!
//! `GET <path>?<since>=…&page=<from 1>&size=<1..500>` with a bearer token returns a page of the rows changed after `since`.
//! The quirks are:
//! - The order within a page is unstable.
//! - A page repeats the last rows of the previous page, so it may be slightly longer than `size`.
//! - Every seventh request is rate-limited (429 with `Retry-After`).
//!
//! The mock never skips a row, so any missing row was lost by the client.

use std::collections::{BTreeMap, HashMap};
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use axum::extract::{Query, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::{Json, Router};
use serde_json::json;
use serde_json::value::RawValue;
use time::format_description::well_known::Rfc3339;
use time::macros::format_description;
use time::{OffsetDateTime, PrimitiveDateTime};
use tokio::io::{AsyncBufReadExt, BufReader};

use super::{mock::MockServer, row_index::RowIndex};
use crate::{
    Error,
    error::RECORD_BROKEN,
    random::Random,
    systems::{assist_hall, eldercare, volunteer},
};
use errors::Fault;
use model::clock::CHINA;

/// The bearer token that the mocks require. It is not secret, since it only protects synthetic data.
pub const TOKEN: &str = "simulated-source-token";
/// Number of rows that a page repeats from the previous page.
const OVERLAP: usize = 3;
/// Maximum page size. `DEFAULT_PAGE_SIZE` is the default.
const MAX_PAGE_SIZE: usize = 500;
const DEFAULT_PAGE_SIZE: usize = 100;
/// One in this many requests is rate-limited.
const PAUSE_EVERY: u64 = 7;

/// One HTTP endpoint of a mocked system.
#[derive(Debug, Clone, Copy)]
pub struct Endpoint {
    /// The URL path.
    pub path: &'static str,
    /// The simulator's output file with the rows, in the system's folder.
    pub file: &'static str,
    /// Name of the array of rows in the response.
    pub items: &'static str,
    /// The row field with the modification time or serial number.
    pub updated: &'static str,
    /// Name of the "changed after" query parameter.
    pub since: &'static str,
}

/// A mocked system that the hub polls.
#[derive(Debug, Clone, Copy)]
pub struct PullSystem {
    /// The system's slug.
    pub slug: &'static str,
    /// The endpoints that it serves.
    pub endpoints: &'static [Endpoint],
}

/// The assistance service hall system.
pub const ASSIST_HALL: PullSystem = PullSystem {
    slug: assist_hall::SLUG,
    endpoints: &[Endpoint {
        path: "/api/accept",
        file: assist_hall::FILE,
        items: "data",
        updated: "updateTime",
        since: "updatedAfter",
    }],
};

/// The elder care system: care homes and home care orders.
pub const ELDERCARE: PullSystem = PullSystem {
    slug: eldercare::SLUG,
    endpoints: &[
        Endpoint { path: "/v1/orgs", file: eldercare::ORGS, items: "items", updated: "updatedAt", since: "updatedSince" },
        Endpoint { path: "/v1/orders", file: eldercare::ORDERS, items: "items", updated: "updatedAt", since: "updatedSince" },
    ],
};

/// The volunteer service system. Its `since` is a record number.
pub const VOLUNTEER: PullSystem = PullSystem {
    slug: volunteer::SLUG,
    endpoints: &[Endpoint { path: "/records", file: volunteer::FILE, items: "records", updated: "id", since: "since" }],
};

struct Rows {
    endpoint: Endpoint,
    rows: RowIndex,
    requests: AtomicU64,
}

/// Starts a mock of the source system `pull` on `listen`, which serves its simulated rows as paged JSON. `dir` is the output
/// folder given to [`crate::write`].
///
/// # Errors
/// The export cannot be read, or the address cannot be bound.
pub async fn serve(dir: &Path, pull: PullSystem, listen: SocketAddr) -> Result<MockServer, Error> {
    let mut router = Router::new();
    for endpoint in pull.endpoints.iter().copied() {
        let rows = load(&dir.join(pull.slug).join(endpoint.file), endpoint.updated).await?;
        let state = Arc::new(Rows { endpoint, rows, requests: AtomicU64::new(0) });
        router = router.merge(Router::new().route(endpoint.path, get(answer)).with_state(state));
    }
    MockServer::start(router, listen).await
}

async fn load(path: &Path, updated: &str) -> Result<RowIndex, Error> {
    let mut file = BufReader::new(tokio::fs::File::open(path).await.map_err(Error::file(path))?);
    let (mut rows, mut line, mut start) = (Vec::new(), String::new(), 0);
    while file.read_line(&mut line).await.map_err(Error::file(path))? > 0 {
        let time = time_of(&line, updated).ok_or_else(|| broken(path, rows.len() as u64 + 1))?;
        rows.push((time, start..start + line.len()));
        start += line.len();
        line.clear();
    }
    let mut index = RowIndex::default();
    index.add(path, rows);
    index.sort();
    Ok(index)
}

fn time_of(line: &str, updated: &str) -> Option<i64> {
    let row: serde_json::Value = serde_json::from_str(line).ok()?;
    match &row[updated] {
        serde_json::Value::String(text) => parse_watermark(text),
        other => other.as_i64(),
    }
}

/// Parses an RFC 3339 time, or `yyyy-mm-dd hh:mm:ss` in China time, into Unix seconds. A plain integer is returned as it is,
/// and other text gives `None`.
pub(super) fn parse_watermark(text: &str) -> Option<i64> {
    if let Ok(number) = text.parse() {
        return Some(number);
    }
    if let Ok(moment) = OffsetDateTime::parse(text, &Rfc3339) {
        return Some(moment.unix_timestamp());
    }
    let local = format_description!("[year]-[month]-[day] [hour]:[minute]:[second]");
    Some(PrimitiveDateTime::parse(text, local).ok()?.assume_offset(CHINA).unix_timestamp())
}

fn broken(path: &Path, row: u64) -> Error {
    let fault = Fault::new(RECORD_BROKEN, "the line is not a simulated record").in_file(path.display().to_string()).at_row(row);
    Error::refused(fault.expected("a JSON object with a modification time").hint("generate the export again"))
}

async fn answer(State(rows): State<Arc<Rows>>, headers: HeaderMap, Query(query): Query<HashMap<String, String>>) -> Response {
    let token = headers.get(header::AUTHORIZATION).and_then(|value| value.to_str().ok());
    if token.and_then(|value| value.strip_prefix("Bearer ")) != Some(TOKEN) {
        return (StatusCode::UNAUTHORIZED, Json(json!({ "code": 401, "msg": "未授权" }))).into_response();
    }
    let request = rows.requests.fetch_add(1, Ordering::Relaxed) + 1;
    if request.is_multiple_of(PAUSE_EVERY) {
        let body = Json(json!({ "code": 429, "msg": "请求过于频繁" }));
        return (StatusCode::TOO_MANY_REQUESTS, [(header::RETRY_AFTER, "1")], body).into_response();
    }
    match page(&rows, &query, request) {
        Some(body) => body,
        None => (StatusCode::BAD_REQUEST, Json(json!({ "code": 400, "msg": "参数错误" }))).into_response(),
    }
}

/// Builds the JSON response with the page of `rows` that the URL `query` asks for. `request` is the request counter, which
/// seeds the shuffling of the page. Returns `None` if a parameter is invalid.
fn page(rows: &Rows, query: &HashMap<String, String>, request: u64) -> Option<Response> {
    let number = |name: &str, default: usize| query.get(name).map_or(Some(default), |text| text.parse().ok());
    let (page, size) = (number("page", 1)?, number("size", DEFAULT_PAGE_SIZE)?);
    if page == 0 || size == 0 || size > MAX_PAGE_SIZE {
        return None;
    }
    let since =
        query.get(rows.endpoint.since).filter(|text| !text.is_empty()).map_or(Some(i64::MIN), |text| parse_watermark(text))?;
    let (start, total) = ((page - 1).saturating_mul(size), rows.rows.count(since));
    let wanted = if start < total { start.saturating_sub(OVERLAP)..start + size } else { 0..0 };
    let Ok(lines) = rows.rows.read(since, wanted) else { return Some(StatusCode::INTERNAL_SERVER_ERROR.into_response()) };
    let mut data: Vec<&RawValue> = lines.iter().map(|line| serde_json::from_str(line).ok()).collect::<Option<_>>()?;
    // Shuffle differently for every request.
    Random::new(request, "page", 0).shuffle(&mut data);
    let data = serde_json::value::to_raw_value(&data).ok()?;
    let total = serde_json::value::to_raw_value(&total).ok()?;
    let code = serde_json::value::to_raw_value(&0).ok()?;
    Some(Json(BTreeMap::from([(rows.endpoint.items, data), ("total", total), ("code", code)])).into_response())
}
