//! Queues finished spans and hands them to the OTLP exporter in batches, on a thread of its own.
//!
//! The SDK's batch processor is not used, because it does not report how many spans it drops.

use std::{
    sync::{
        OnceLock,
        mpsc::{self, Receiver, SyncSender},
    },
    time::{Duration, Instant},
};

use futures_util::FutureExt;
use opentelemetry_otlp::SpanExporter;
use opentelemetry_sdk::{Resource, trace::SpanExporter as _};
use url::Url;

use super::{
    span::{Messaging, Span},
    transport,
    variables::Signal,
};
use crate::record;

/// The capacity of the span queue. Further spans are dropped.
const QUEUE_CAPACITY: usize = 16_384;
/// The maximum number of spans per request.
const MAX_BATCH: usize = 512;
/// The longest time to wait for a batch to fill.
const LINGER: Duration = Duration::from_millis(500);

static QUEUE: OnceLock<SyncSender<Command>> = OnceLock::new();

enum Command {
    Span(Box<Span>),
    /// Requests a reply when all earlier spans are sent or dropped.
    Flush(mpsc::Sender<()>),
}

/// Starts the thread that exports spans to `url`.
///
/// # Errors
/// Returns the reason why no traces are exported.
pub(super) fn start(url: Url, resource: &Resource, messaging: Messaging) -> Result<(), &'static str> {
    let builder = transport::configure(SpanExporter::builder().with_http(), Signal::Traces, url);
    let mut exporter = builder.build().map_err(|_| "the exporter settings are invalid")?;
    exporter.set_resource(resource);
    let (queue, commands) = mpsc::sync_channel(QUEUE_CAPACITY);
    let thread = std::thread::Builder::new().name("otlp-traces".to_owned());
    thread.spawn(move || run(&exporter, &messaging, &commands)).map_err(|_| "no thread can be started")?;
    let _ = QUEUE.set(queue);
    Ok(())
}

/// Queues a span without blocking. If the queue is full, the span is dropped and counted.
pub(super) fn send(span: Span) {
    if QUEUE.get().is_some_and(|queue| queue.try_send(Command::Span(Box::new(span))).is_err()) {
        record::spans_dropped(1);
    }
}

/// Blocks until all queued spans are sent or dropped.
pub(super) fn flush() {
    let (done, flushed) = mpsc::channel();
    if QUEUE.get().is_some_and(|queue| queue.send(Command::Flush(done)).is_ok()) {
        let _ = flushed.recv();
    }
}

fn run(exporter: &SpanExporter, messaging: &Messaging, commands: &Receiver<Command>) {
    let mut is_available = true;
    while let Ok(first) = commands.recv() {
        let deadline = Instant::now() + LINGER;
        let rest = std::iter::from_fn(|| commands.recv_timeout(deadline.saturating_duration_since(Instant::now())).ok());
        let (mut spans, mut flush) = (Vec::new(), None);
        for command in std::iter::once(first).chain(rest).take(MAX_BATCH) {
            match command {
                Command::Span(span) => spans.push(span.into_data(messaging)),
                Command::Flush(done) => {
                    flush = Some(done);
                    break;
                }
            }
        }
        let records = spans.len();
        if records > 0 {
            // Outside Tokio, the transport and the retry delay both block, so the first poll completes the export.
            let sent = matches!(exporter.export(spans).now_or_never(), Some(Ok(())));
            if !sent {
                record::spans_dropped(records as u64);
            }
            if sent != is_available {
                is_available = sent;
                tracing::warn!(
                    records = records,
                    state = if sent { "back" } else { "away" },
                    "the availability of the trace collector changed"
                );
            }
        }
        if let Some(done) = flush {
            let _ = done.send(());
        }
    }
}
