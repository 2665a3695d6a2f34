//! Pushes the metrics of this process to the collector, from the SDK's own thread.

use std::{
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use opentelemetry_otlp::MetricExporter;
use opentelemetry_sdk::{
    Resource,
    error::OTelSdkResult,
    metrics::{SdkMeterProvider, Temporality, data::ResourceMetrics, exporter::PushMetricExporter},
};
use url::Url;

use super::{transport, variables::Signal};
use crate::meter;

/// Starts pushing this process's metrics periodically to the OTLP/HTTP collector at `url`.
///
/// # Errors
/// Returns the reason why no metrics are exported.
pub(super) fn start(url: &str, resource: Resource) -> Result<(), &'static str> {
    let url = Url::parse(url).map_err(|_| "the endpoint is not a valid URL")?;
    let builder = transport::configure(MetricExporter::builder().with_http(), Signal::Metrics, url);
    let inner = builder.build().map_err(|_| "the exporter settings are invalid")?;
    let exporter = LoggingExporter { inner, is_available: AtomicBool::new(true) };
    let is_first = meter::init(|| SdkMeterProvider::builder().with_resource(resource).with_periodic_exporter(exporter));
    if is_first { Ok(()) } else { Err("a metric was recorded before the exporter started") }
}

/// Logs when the collector stops or resumes accepting metrics.
struct LoggingExporter {
    inner: MetricExporter,
    is_available: AtomicBool,
}

impl PushMetricExporter for LoggingExporter {
    async fn export(&self, metrics: &ResourceMetrics) -> OTelSdkResult {
        let result = self.inner.export(metrics).await;
        let sent = result.is_ok();
        if self.is_available.swap(sent, Ordering::Relaxed) != sent {
            tracing::warn!(state = if sent { "back" } else { "away" }, "the availability of the metrics collector changed");
        }
        result
    }

    fn force_flush(&self) -> OTelSdkResult {
        self.inner.force_flush()
    }

    fn shutdown_with_timeout(&self, timeout: Duration) -> OTelSdkResult {
        self.inner.shutdown_with_timeout(timeout)
    }

    fn temporality(&self) -> Temporality {
        self.inner.temporality()
    }
}
