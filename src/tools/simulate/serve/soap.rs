//! Mock SOAP services. They serve the pages that the simulator wrote, filtered by modification time.
//!
//! A response has page `pageNo`, of size `pageSize`, of the records after `beginTime`. Every seventh request gets the return
//! code 90001 (busy), and the reported total varies by one between responses.

use std::collections::{BTreeSet, HashMap};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use axum::Router;
use axum::extract::State;
use axum::http::header;
use axum::response::{IntoResponse, Response};
use axum::routing::post;

use super::{mock::MockServer, pull::parse_watermark, row_index::RowIndex};
use crate::{
    Error,
    systems::{child_adoption, med_aid, shelter},
    write::soap,
};

/// The systems with a SOAP service.
pub const SERVICES: [&str; 3] = [med_aid::SLUG, child_adoption::SLUG, shelter::SLUG];
/// A user name and password that the hub may send. The mocks check neither.
pub const USER: &str = "simulated";

/// One in this many requests gets a "busy" response.
const BUSY_EVERY: u64 = 7;

struct Service {
    operations: HashMap<String, RowIndex>,
    requests: AtomicU64,
}

/// Starts a mock SOAP service on `listen` that serves the simulated records of the source system `slug`. `dir` is the output
/// folder given to [`crate::write`].
///
/// # Errors
/// The export cannot be read, or the address cannot be bound.
pub async fn serve(dir: &Path, slug: &str, listen: SocketAddr) -> Result<MockServer, Error> {
    let operations = load(&dir.join(slug))?;
    let service = Arc::new(Service { operations, requests: AtomicU64::new(0) });
    MockServer::start(Router::new().route("/", post(answer)).with_state(service), listen).await
}

/// Indexes the `<row>` elements of the SOAP response files in `folder` by update time. Returns one index per SOAP operation,
/// whose name starts each file name.
fn load(folder: &Path) -> Result<HashMap<String, RowIndex>, Error> {
    let mut operations: HashMap<String, RowIndex> = HashMap::new();
    let entries = std::fs::read_dir(folder).and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
    let paths: BTreeSet<PathBuf> = entries.map_err(Error::file(folder))?;
    for path in paths {
        let name = path.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default();
        let Some((operation, _)) = name.split_once('.') else { continue };
        let text = std::fs::read_to_string(&path).map_err(Error::file(&path))?;
        let rows = text.match_indices("<row>").filter_map(|(start, _)| {
            let end = start + text[start..].find("</row>")? + "</row>".len();
            Some((between(&text[start..end], "updateTime").and_then(parse_watermark).unwrap_or(0), start..end))
        });
        operations.entry(operation.to_owned()).or_default().add(&path, rows);
    }
    operations.values_mut().for_each(RowIndex::sort);
    Ok(operations)
}

async fn answer(State(service): State<Arc<Service>>, request: String) -> Response {
    let count = service.requests.fetch_add(1, Ordering::Relaxed) + 1;
    let called = service.operations.iter().find(|(operation, _)| request.contains(&format!(":{operation} ")));
    let Some((operation, rows)) = called else {
        return (axum::http::StatusCode::BAD_REQUEST, "no such operation").into_response();
    };
    let number = |name: &str, default: usize| between(&request, name).and_then(|text| text.parse().ok()).unwrap_or(default);
    let (page, size) = (number("pageNo", 1).max(1), number("pageSize", 100));
    let since = between(&request, "beginTime").and_then(parse_watermark).unwrap_or(i64::MIN);
    let Ok(records) = rows.read(since, (page - 1) * size..page * size) else {
        return axum::http::StatusCode::INTERNAL_SERVER_ERROR.into_response();
    };
    let total = rows.count(since) as u64 + count % 2;
    let mut text = soap::page(operation, page, &total.to_string(), &records.concat());
    if count.is_multiple_of(BUSY_EVERY) {
        text = soap::page(operation, page, "0", "").replace("<returnCode>00000<", "<returnCode>90001<");
    }
    ([(header::CONTENT_TYPE, "text/xml; charset=utf-8")], text).into_response()
}

/// Returns the text of the first XML element called `name`, with any namespace prefix, or `None` if there is none. It is a
/// plain string search, and does not unescape the text.
fn between<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    let start = text.find(&format!("{name}>"))? + name.len() + 1;
    text[start..].split('<').next()
}
