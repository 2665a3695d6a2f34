//! Exports traces and metrics to a collector (OTLP over HTTP). A trace covers a record from the source row to the receipt, across
//! processes.
//!
//! Each batch that is read is one trace. Span ids are derived, so every process knows its parent span without coordination,
//! and a retried batch has the same spans. The hierarchy is `read` -> `map` -> `publish` (per record) -> `route` (per record)
//! -> `deliver` (per receiver) -> `receipt`.
//!
//! Attributes contain only constants, configured slugs and derived ids. Exporting never blocks a record: spans that the
//! collector does not accept in time are dropped and counted.

mod metrics;
mod pipeline_spans;
mod sender;
mod span;
mod transport;
mod variables;

pub use pipeline_spans::{delivered, mapped, receipts, routed};
pub use span::SpanTiming;

use crate::{meter, sampling};
use errors::{Code, Fault};
use settings::{Config, Traces};
use span::Messaging;
use variables::Signal;

/// The collector URL is invalid.
pub const BAD_COLLECTOR: Code = Code::new(8220);

/// Starts the exporters for which the settings or the standard OpenTelemetry variables name a collector. `role` is attached to
/// every trace and metric. Call this once, before the process records its first metric.
///
/// # Errors
/// The URL of the trace collector is invalid.
pub fn start(config: &Config, role: &str) -> Result<(), Fault> {
    let resource = variables::resource(role);
    if let Some(url) = Signal::Traces.endpoint(&config.traces.url) {
        if let Some(protocol) = Signal::Traces.unsupported_protocol() {
            tracing::warn!(reason = protocol, "no traces are exported: OTEL_EXPORTER_OTLP_PROTOCOL is not http/protobuf");
        } else if let Err(reason) = sender::start(parsed(&url)?, &resource, Messaging::of(&config.bus)) {
            tracing::warn!(reason = reason, "no traces are exported");
        } else {
            sampling::enable(variables::sample_ratio(config.traces.share));
        }
    }
    if let Some(url) = Signal::Metrics.endpoint(&config.traces.url) {
        if let Some(protocol) = Signal::Metrics.unsupported_protocol() {
            tracing::warn!(reason = protocol, "no metrics are exported: OTEL_EXPORTER_OTLP_PROTOCOL is not http/protobuf");
        } else if let Err(reason) = metrics::start(&url, resource) {
            tracing::warn!(reason = reason, "no metrics are exported");
        }
    }
    Ok(())
}

/// Returns an error if the URL of the trace collector cannot be parsed, which would prevent the exporter from starting. Returns
/// `None` if it is valid or no traces are exported.
pub fn config_error(traces: &Traces) -> Option<Fault> {
    parsed(&used(traces)?).err()
}

/// Returns an error if the trace collector's URL parses but is not HTTP, so that every span would be dropped. For example,
/// `collector:4318` parses with the scheme `collector`.
pub fn check_url_scheme(traces: &Traces) -> Option<Fault> {
    let url = parsed(&used(traces)?).ok()?;
    (!matches!(url.scheme(), "http" | "https")).then(|| {
        Fault::new(BAD_COLLECTOR, "`traces.url` is not an HTTP URL, so every span is dropped")
            .expected("http://collector:4318")
            .hint("start it with `http://` or `https://`. If it is empty, correct `OTEL_EXPORTER_OTLP_ENDPOINT` instead")
    })
}

fn used(traces: &Traces) -> Option<String> {
    Signal::Traces.endpoint(&traces.url).filter(|_| Signal::Traces.unsupported_protocol().is_none())
}

fn parsed(url: &str) -> Result<url::Url, Fault> {
    url::Url::parse(url).map_err(|_| {
        Fault::new(BAD_COLLECTOR, "`traces.url` is not a valid URL")
            .expected("http://collector:4318")
            .hint("leave it empty to export no traces")
    })
}

/// Sends the queued spans and the current metrics, waiting at most five seconds. Called at shutdown.
pub async fn flush() {
    let flushed = [sender::flush, meter::flush].map(|flush| {
        let (done, flushed) = tokio::sync::oneshot::channel();
        // Tokio would wait for a thread of its blocking pool when the process exits.
        let _ = std::thread::Builder::new().spawn(move || {
            flush();
            let _ = done.send(());
        });
        flushed
    });
    let _ = tokio::time::timeout(variables::DEFAULT_TIMEOUT, futures_util::future::join_all(flushed)).await;
}
