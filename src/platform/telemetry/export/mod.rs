//! Exports traces to a collector (OTLP over HTTP), covering a record from the source row to the receipt, across processes.
//!
//! Each batch that is read is one trace. Span ids are derived, so every process knows its parent span without coordination,
//! and a retried batch has the same spans. The hierarchy is `read` -> `map` -> `publish` (per record) -> `route` (per record)
//! -> `deliver` (per receiver) -> `receipt`.
//!
//! Attributes contain only constants, configured slugs and derived ids. Exporting never blocks a record: spans that the
//! collector does not accept in time are dropped and counted.

mod otel;
mod otlp;
mod pipeline_spans;
mod sender;

use std::sync::OnceLock;

use tokio::sync::mpsc;

pub use pipeline_spans::{delivered, mapped, receipts, routed};

use errors::{Code, Fault};
use model::clock;
use settings::Traces;

/// The collector URL is invalid.
pub const BAD_COLLECTOR: Code = Code::new(8220);

/// The capacity of the span queue. Further spans are dropped.
const QUEUE_CAPACITY: usize = 16_384;

static EXPORTER: OnceLock<Exporter> = OnceLock::new();

struct Exporter {
    spans: mpsc::Sender<sender::SenderCommand>,
    /// The sampling threshold. A trace is exported if the first 8 bytes of its id do not exceed it.
    sample_threshold: u64,
}

/// The OTLP span kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SpanKind {
    Internal = 1,
    Client = 3,
    Producer = 4,
    Consumer = 5,
}

/// A finished span.
#[derive(Debug, Clone)]
pub(super) struct Span {
    /// 32 hex digits.
    pub trace: String,
    /// 16 hex digits.
    pub id: String,
    /// 16 hex digits, or empty for the root span.
    pub parent: String,
    pub name: &'static str,
    pub kind: SpanKind,
    pub timing: SpanTiming,
    pub attributes: Vec<(&'static str, Attribute)>,
    /// The error code, if the span failed.
    pub fault: Option<Code>,
}

#[derive(Debug, Clone)]
pub(super) enum Attribute {
    Text(String),
    Number(i64),
}

/// The start and end of a span, in Unix nanoseconds.
#[derive(Debug, Clone, Copy, Default)]
pub struct SpanTiming {
    start: u64,
    end: u64,
}

impl SpanTiming {
    /// Starts timing. Does not read the clock if trace export is off.
    pub fn begin() -> Self {
        let start = if is_on() { now() } else { 0 };
        Self { start, end: start }
    }

    /// Ends now.
    pub fn end(mut self) -> Self {
        if is_on() {
            self.end = now();
        }
        self
    }
}

fn now() -> u64 {
    u64::try_from(clock::now().unix_timestamp_nanos()).unwrap_or_default()
}

/// Whether traces are exported.
pub fn is_on() -> bool {
    EXPORTER.get().is_some()
}

/// Starts the exporter if the configuration or the standard OpenTelemetry variables name a collector. `role` is attached to
/// every trace. A second call has no effect.
///
/// # Errors
/// The collector URL is invalid.
pub fn start(traces: &Traces, role: &str) -> Result<(), Fault> {
    let Some(url) = collector(&traces.url).filter(|_| !otel::is_disabled()) else { return Ok(()) };
    if let Some(protocol) = otel::unsupported_protocol() {
        tracing::warn!(reason = protocol, "no traces are exported: OTEL_EXPORTER_OTLP_PROTOCOL is not http/protobuf");
        return Ok(());
    }
    let url = parsed(&url)?;
    let (spans, commands) = mpsc::channel(QUEUE_CAPACITY);
    let sample_threshold = (traces.share.clamp(0.0, 1.0) * u64::MAX as f64) as u64;
    if EXPORTER.set(Exporter { spans, sample_threshold }).is_ok() {
        tokio::spawn(sender::run(url, otel::headers(), otel::resource(role), commands));
    }
    Ok(())
}

/// Returns the configuration error that would prevent the exporter from starting, if any.
pub fn config_error(traces: &Traces) -> Option<Fault> {
    parsed(&used(traces)?).err()
}

/// Returns an error if the URL parses but is not HTTP, so that every span would be dropped. For example, `collector:4318`
/// parses with the scheme `collector`.
pub fn check_url_scheme(traces: &Traces) -> Option<Fault> {
    let url = parsed(&used(traces)?).ok()?;
    (!matches!(url.scheme(), "http" | "https")).then(|| {
        Fault::new(BAD_COLLECTOR, "`traces.url` is not an HTTP URL, so every span is dropped")
            .expected("http://collector:4318")
            .hint("start it with `http://` or `https://`. If it is empty, correct `OTEL_EXPORTER_OTLP_ENDPOINT` instead")
    })
}

fn used(traces: &Traces) -> Option<String> {
    collector(&traces.url).filter(|_| !otel::is_disabled() && otel::unsupported_protocol().is_none())
}

fn parsed(url: &str) -> Result<url::Url, Fault> {
    url::Url::parse(url).map_err(|_| {
        Fault::new(BAD_COLLECTOR, "`traces.url` is not a valid URL")
            .expected("http://collector:4318")
            .hint("leave it empty to export no traces")
    })
}

/// Returns the traces endpoint from `traces.url`, or else from the standard OpenTelemetry variables.
fn collector(configured: &str) -> Option<String> {
    let variable = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
    let traces_endpoint = variable("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT");
    if configured.is_empty() && traces_endpoint.is_some() {
        return traces_endpoint;
    }
    let base = Some(configured.to_owned())
        .filter(|configured| !configured.is_empty())
        .or_else(|| variable("OTEL_EXPORTER_OTLP_ENDPOINT"))?;
    let (base, query) = base.split_at(base.find('?').unwrap_or(base.len()));
    let base = base.trim_end_matches('/');
    Some(format!("{}/v1/traces{query}", base.strip_suffix("/v1/traces").unwrap_or(base)))
}

/// Sends the queued spans. Called at shutdown.
pub async fn flush() {
    let Some(exporter) = EXPORTER.get() else { return };
    let (done, flushed) = tokio::sync::oneshot::channel();
    if exporter.spans.send(sender::SenderCommand::Flush(done)).await.is_ok() {
        let _ = tokio::time::timeout(sender::SEND_TIMEOUT, flushed).await;
    }
}

/// Returns whether this trace is sampled. All processes reach the same decision.
pub(super) fn is_sampled(trace: &str) -> bool {
    let head = trace.get(..16).and_then(|head| u64::from_str_radix(head, 16).ok());
    EXPORTER.get().is_some_and(|exporter| head.is_some_and(|head| head <= exporter.sample_threshold))
}

fn send(span: Span) {
    let Some(exporter) = EXPORTER.get() else { return };
    if exporter.spans.try_send(sender::SenderCommand::Span(Box::new(span))).is_err() {
        super::record::spans_dropped(1);
    }
}

#[cfg(test)]
mod tests {
    use super::collector;

    #[test]
    fn collector_url_gets_the_traces_path_once() {
        assert_eq!(collector("http://c:4318").as_deref(), Some("http://c:4318/v1/traces"));
        assert_eq!(collector("http://c:4318/").as_deref(), Some("http://c:4318/v1/traces"));
        assert_eq!(collector("http://c:4318/x/v1/traces").as_deref(), Some("http://c:4318/x/v1/traces"));
    }

    #[test]
    fn traces_path_is_inserted_before_the_query() {
        for configured in ["http://c/x?key=a/", "http://c/x/?key=a/", "http://c/x/v1/traces?key=a/"] {
            assert_eq!(collector(configured).as_deref(), Some("http://c/x/v1/traces?key=a/"), "{configured}");
        }
    }
}
