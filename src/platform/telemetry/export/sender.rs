//! Sends spans to the collector in batches. Failed batches are dropped, not retried.

use std::time::Duration;

use reqwest::{
    header::{CONTENT_TYPE, HeaderMap, HeaderValue},
    redirect::Policy,
};
use tokio::sync::{mpsc, oneshot};
use url::Url;

use super::{Span, otlp};
use crate::record;

/// The timeout for a request to the collector.
pub(super) const SEND_TIMEOUT: Duration = Duration::from_secs(5);
/// The maximum number of spans per request.
const MAX_BATCH: usize = 512;
/// The longest time to wait for a batch to fill.
const LINGER: Duration = Duration::from_millis(500);

pub(super) enum SenderCommand {
    Span(Box<Span>),
    /// Requests a reply when all earlier spans are sent or dropped.
    Flush(oneshot::Sender<()>),
}

pub(super) async fn run(
    url: Url,
    headers: HeaderMap,
    resource: Vec<(String, String)>,
    mut commands: mpsc::Receiver<SenderCommand>,
) {
    let Ok(http) =
        reqwest::Client::builder().default_headers(headers).redirect(Policy::none()).no_proxy().timeout(SEND_TIMEOUT).build()
    else {
        tracing::warn!("no traces are exported: TLS cannot be initialised");
        return;
    };
    let mut is_available = true;
    while let Some(first) = commands.recv().await {
        let (mut spans, mut flushes) = (Vec::new(), Vec::new());
        take(first, &mut spans, &mut flushes);
        let deadline = tokio::time::Instant::now() + LINGER;
        while spans.len() < MAX_BATCH && flushes.is_empty() {
            match tokio::time::timeout_at(deadline, commands.recv()).await {
                Ok(Some(command)) => take(command, &mut spans, &mut flushes),
                _ => break,
            }
        }
        let sent = spans.is_empty() || post(&http, &url, otlp::request(&resource, &spans)).await;
        if !sent {
            record::spans_dropped(spans.len() as u64);
        }
        if sent != is_available {
            is_available = sent;
            tracing::warn!(
                records = spans.len(),
                state = if sent { "back" } else { "away" },
                "the availability of the trace collector changed"
            );
        }
        for flushed in flushes {
            let _ = flushed.send(());
        }
    }
}

fn take(command: SenderCommand, spans: &mut Vec<Span>, flushes: &mut Vec<oneshot::Sender<()>>) {
    match command {
        SenderCommand::Span(span) => spans.push(*span),
        SenderCommand::Flush(done) => flushes.push(done),
    }
}

async fn post(http: &reqwest::Client, url: &Url, body: Vec<u8>) -> bool {
    let request = http.post(url.clone()).header(CONTENT_TYPE, HeaderValue::from_static("application/x-protobuf")).body(body);
    request.send().await.is_ok_and(|response| response.status().is_success())
}
