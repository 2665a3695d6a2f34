//! Health probes and Prometheus metrics, served by every role: `/livez`, `/readyz` and `/metrics`.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use axum::{
    Router,
    extract::State,
    http::{StatusCode, header},
    response::{IntoResponse, Response},
    routing::get,
};

use runtime::{Hub, restart};
use telemetry::record;

/// Timeout of a readiness check. A slower dependency counts as unavailable, because it would delay records too.
const CHECK_TIMEOUT: Duration = Duration::from_secs(2);

/// Generic reasons for a failed readiness check. The underlying error is not shown, because `/readyz` needs no
/// authentication.
const STORAGE_FULL_REASON: &str = "it is reachable but rejects writes: its memory or disk is full";
const UNREACHABLE_REASON: &str = "it rejects requests or is unreachable";

/// The text format of Prometheus.
const MEDIA_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

/// Returns the routes `/livez`, `/readyz` and `/metrics`.
pub fn routes(hub: Arc<Hub>) -> Router {
    Router::new()
        .route("/livez", get(|| async { "alive\n" }))
        .route("/readyz", get(ready))
        .route("/metrics", get(metrics))
        .with_state(hub)
}

/// Handles `/readyz`. The process is ready if both the database and the bus accept writes, checked concurrently within
/// [`CHECK_TIMEOUT`]. Neither check makes a test write if a real write succeeded recently.
async fn ready(State(hub): State<Arc<Hub>>) -> (StatusCode, String) {
    let store = async {
        hub.store.check_writable().await.map_err(|error| match error {
            db::Error::NoRoom(_) => STORAGE_FULL_REASON.to_owned(),
            db::Error::Unreachable(reason) if reason == db::FILE_GONE => format!("{}: {reason}", db::UNREACHABLE),
            _ => UNREACHABLE_REASON.to_owned(),
        })
    };
    let bus = async {
        hub.bus.takes_messages().await.map_err(|error| match error {
            bus::Error::Blocked(_) => STORAGE_FULL_REASON.to_owned(),
            bus::Error::Gone(_) => format!("{}: its directory was removed, moved or replaced, restart the hub", bus::GONE),
            // Safe to show: these errors contain at most queue names, which `/metrics` exposes too.
            bus::Error::Queue(_) | bus::Error::Unconfirmed => error.to_string(),
            _ => UNREACHABLE_REASON.to_owned(),
        })
    };
    let (store, bus) = tokio::join!(with_timeout(store), with_timeout(bus));
    readiness(store, bus, hub.index.is_preparing())
}

/// Builds the status code and body of `/readyz` from the database and bus check results, and updates their health metrics. The
/// status is 503 if either check failed, or if `is_preparing` says that the person index is still loading.
fn readiness(store: Result<(), String>, bus: Result<(), String>, is_preparing: bool) -> (StatusCode, String) {
    let (mut status, mut text) = (StatusCode::OK, String::new());
    for (name, result) in [("store", store), ("bus", bus)] {
        record::dependency(name, result.is_ok());
        if result.is_err() {
            status = StatusCode::SERVICE_UNAVAILABLE;
        }
        text.push_str(&format!("{name}: {}\n", result.err().as_deref().unwrap_or("ready")));
    }
    // Otherwise a rolling upgrade would stop the working routers before this process can route.
    if is_preparing {
        status = StatusCode::SERVICE_UNAVAILABLE;
        text.push_str("persons: the index is being read\n");
    }
    // Reported without failing readiness: one bad row panics the loop on every replica, which would leave no replica to
    // answer partners.
    if restart::keeps_panicking(Instant::now()) {
        text.push_str(restart::PANICKING);
        text.push('\n');
    }
    (status, text)
}

async fn with_timeout(check: impl Future<Output = Result<(), String>>) -> Result<(), String> {
    tokio::time::timeout(CHECK_TIMEOUT, check).await.unwrap_or_else(|_| Err("no answer within 2 s".to_owned()))
}

async fn metrics() -> Response {
    match telemetry::text() {
        Ok(text) => ([(header::CONTENT_TYPE, MEDIA_TYPE)], text).into_response(),
        Err(fault) => (StatusCode::INTERNAL_SERVER_ERROR, fault.to_string()).into_response(),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    use super::*;

    /// Makes a loop panic once, and waits until the metric reaches `number`.
    async fn panic_number(number: u32) {
        let has_panicked = AtomicBool::new(false);
        restart::spawn(move || {
            let panicked_before = has_panicked.swap(true, Ordering::Relaxed);
            async move { assert!(panicked_before) }
        });
        let sample = format!("civilhub_batches_repeated_total{{stage=\"loop\"}} {number}");
        let began = Instant::now();
        while !telemetry::text().unwrap().lines().any(|line| line == sample) {
            assert!(began.elapsed() < Duration::from_secs(30), "the metrics lack {sample}");
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }

    /// Panics are counted per process, so this test is kept apart from those that run hubs.
    #[tokio::test]
    async fn third_loop_panic_is_reported_and_the_process_stays_ready() {
        for (number, loops) in [(1, ""), (2, ""), (3, "loops: three or more panics within ten minutes\n")] {
            panic_number(number).await;
            assert_eq!(readiness(Ok(()), Ok(()), false), (StatusCode::OK, format!("store: ready\nbus: ready\n{loops}")));
        }
    }
}
