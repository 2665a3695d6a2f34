//! Fuzz targets for the responses of polled services and the bodies of pushed requests.

use std::sync::LazyLock;

use super::{
    check,
    fixtures::{choose, of_kind, split},
};
use adapter::spec::SourceKind;
use sources::{ObjectOptions, http_pull, http_push, soap};

static SOAP: LazyLock<Vec<ObjectOptions>> = LazyLock::new(|| of_kind(SourceKind::Soap));
static PUSH: LazyLock<Vec<ObjectOptions>> = LazyLock::new(|| of_kind(SourceKind::HttpPush));
static PULL: LazyLock<Vec<ObjectOptions>> = LazyLock::new(|| of_kind(SourceKind::HttpPull));

/// Maximum number of rows in one request, as `http_push` guarantees.
const MAX_PUSHED_ROWS: usize = 1000;

fn object<'a>(all: &'a [ObjectOptions], bytes: &'a [u8]) -> Option<(&'a ObjectOptions, &'a [u8])> {
    let (label, rest) = split(bytes);
    choose(all, bytes, label, |object| &object.name).map(|object| (object, rest))
}

/// Fuzzes the parsing of a SOAP response: an envelope with a document or a SOAP fault.
pub fn soap(bytes: &[u8]) {
    let Some((object, body)) = object(&SOAP, bytes) else { return };
    let rows = soap::rows_of(object, body);
    check::assert_same(&rows, &soap::rows_of(object, body));
    match rows {
        Ok(rows) => {
            for (at, row) in rows.iter().enumerate() {
                let number = row.as_ref().map_or_else(|bad| bad.number, |row| row.number);
                assert_eq!(number, at as u64 + 1, "row numbers are not consecutive");
                if let Err(bad) = row {
                    check::faults(&bad.faults);
                }
            }
        }
        Err(errors) => check::faults(&errors),
    }
}

/// Fuzzes the parser for webhook request bodies in the source vendors' formats. A body must be accepted or rejected as a whole,
/// with the same result each time.
pub fn push(bytes: &[u8]) {
    let Some((object, body)) = object(&PUSH, bytes) else { return };
    let rows = http_push::rows_of(object, body);
    check::assert_same(&rows, &http_push::rows_of(object, body));
    match rows {
        Ok(rows) => {
            assert!(rows.len() <= MAX_PUSHED_ROWS && rows.iter().all(serde_json::Value::is_object), "{} rows", rows.len())
        }
        Err(errors) => check::faults(&errors),
    }
}

/// Fuzzes the parsing of a JSON page from a polled HTTP source.
pub fn pull(bytes: &[u8]) {
    let Some((object, body)) = object(&PULL, bytes) else { return };
    let rows = http_pull::rows_of(object, body);
    check::assert_same(&rows, &http_pull::rows_of(object, body));
    match rows {
        Ok(rows) => rows.iter().filter_map(|row| row.as_ref().err()).for_each(|faults| check::faults(faults)),
        Err(errors) => check::faults(&errors),
    }
}
