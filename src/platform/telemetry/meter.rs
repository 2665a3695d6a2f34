//! The process-wide OpenTelemetry meter and its Prometheus exposition.
//!
//! `clippy.toml` bans meters outside this module, so every metric is declared in [`Metric`] and every label comes from
//! [`super::label`].

use std::{
    collections::HashMap,
    sync::{Arc, LazyLock, Mutex, OnceLock, PoisonError},
};

use opentelemetry::{
    KeyValue,
    metrics::{AsyncInstrument, Counter, Histogram, Meter, MeterProvider},
};
use opentelemetry_sdk::metrics::{MeterProviderBuilder, SdkMeterProvider};

use super::{
    label::{self, LabelValue},
    metric::{Kind, Metric},
    process,
};
use errors::{Code, Fault};

/// The metrics could not be encoded.
pub const NO_METRICS: Code = Code::new(9001);

/// Upper bounds of the buckets, in seconds: from one quick statement to a batch that waits for a slow receiver.
const BOUNDS: [f64; 14] = [0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 15.0, 60.0];

/// The latest value of each series of a gauge, by its labels.
type GaugeValues = Mutex<HashMap<Vec<KeyValue>, f64>>;

enum Instrument {
    Counter(Counter<u64>),
    Gauge(Arc<GaugeValues>),
    Histogram(Histogram<f64>),
}

struct Meters {
    registry: prometheus::Registry,
    /// One per metric, in the order of [`Metric::ALL`].
    instruments: Vec<Instrument>,
    /// Instruments work as long as their provider lives.
    provider: Option<SdkMeterProvider>,
}

static METERS: OnceLock<Meters> = OnceLock::new();

fn meters() -> &'static Meters {
    METERS.get_or_init(|| Meters::new(SdkMeterProvider::builder()))
}

/// Creates the process-wide OpenTelemetry meter from the provider that `builder` configures, such as one with an OTLP exporter.
/// The Prometheus exporter is always added. Returns false, and changes nothing, if the meter already exists.
pub(super) fn init(builder: impl FnOnce() -> MeterProviderBuilder) -> bool {
    let mut is_first = false;
    METERS.get_or_init(|| {
        is_first = true;
        Meters::new(builder())
    });
    is_first
}

/// Blocks until the metric exporters given to [`init`], such as the OTLP exporter, have sent the current values.
pub(super) fn flush() {
    if let Some(provider) = METERS.get().and_then(|meters| meters.provider.as_ref()) {
        let _ = provider.force_flush();
    }
}

impl Meters {
    #[expect(clippy::disallowed_methods, reason = "the one place that uses the meter")]
    fn new(builder: MeterProviderBuilder) -> Self {
        LazyLock::force(&process::START);
        let registry = prometheus::Registry::new();
        // The enum has the full metric names, so add no suffixes.
        let exporter = opentelemetry_prometheus::exporter()
            .with_registry(registry.clone())
            .without_units()
            .without_counter_suffixes()
            .without_target_info()
            .scope_info_enabled(false)
            .build();
        // Registering in a new registry cannot conflict. If it fails anyway, the hub runs without metrics.
        let provider = exporter.ok().map(|exporter| builder.with_reader(exporter).build());
        let meter =
            provider.as_ref().map_or_else(|| opentelemetry::global::meter("civilhub"), |provider| provider.meter("civilhub"));
        let instruments = Metric::ALL.iter().map(|metric| instrument(&meter, *metric)).collect();
        Self { registry, instruments, provider }
    }
}

fn instrument(meter: &Meter, metric: Metric) -> Instrument {
    let spec = metric.spec();
    match spec.kind {
        Kind::Counter => Instrument::Counter(meter.u64_counter(spec.name).with_description(spec.help).build()),
        Kind::Gauge => {
            let values = Arc::new(GaugeValues::default());
            let shared = Arc::clone(&values);
            let gauge = meter.f64_observable_gauge(spec.name).with_description(spec.help);
            gauge.with_callback(move |observer| report_gauge(metric, &shared, observer)).build();
            Instrument::Gauge(values)
        }
        Kind::Histogram => Instrument::Histogram(
            meter.f64_histogram(spec.name).with_description(spec.help).with_boundaries(BOUNDS.to_vec()).build(),
        ),
    }
}

/// Reports the series of a gauge to a scrape or an export. The series of a removed partner are left out, because they would keep its
/// alerts firing.
fn report_gauge(metric: Metric, values: &GaugeValues, observer: &dyn AsyncInstrument<f64>) {
    if let Some((process_labels, value)) = process::sample(metric) {
        observer.observe(value, &labels(process_labels));
    }
    let values = values.lock().unwrap_or_else(PoisonError::into_inner).clone();
    for (series, value) in values {
        if !series.iter().any(|one| label::is_forgotten(one.key.as_str(), &one.value.as_str())) {
            observer.observe(value, &series);
        }
    }
}

fn labels(values: Vec<LabelValue>) -> Vec<KeyValue> {
    values.into_iter().map(|value| KeyValue::new(value.label.name(), value.text)).collect()
}

/// Adds to a counter.
pub(super) fn add(metric: Metric, values: Vec<LabelValue>, count: u64) {
    if let Some(Instrument::Counter(counter)) = meters().instruments.get(metric as usize) {
        counter.add(count, &labels(values));
    }
}

/// Sets a gauge.
pub(super) fn set(metric: Metric, values: Vec<LabelValue>, value: f64) {
    if let Some(Instrument::Gauge(gauge)) = meters().instruments.get(metric as usize) {
        let series = labels(values);
        gauge.lock().unwrap_or_else(PoisonError::into_inner).insert(series, value);
    }
}

/// Records a duration in a histogram.
pub(super) fn observe(metric: Metric, values: Vec<LabelValue>, time: std::time::Duration) {
    if let Some(Instrument::Histogram(histogram)) = meters().instruments.get(metric as usize) {
        histogram.record(time.as_secs_f64(), &labels(values));
    }
}

/// All metrics of this process in the text format of Prometheus 0.0.4.
pub fn text() -> Result<String, Fault> {
    // A collection consumes the reported gauges, so two concurrent scrapes could each miss some.
    static SCRAPE: Mutex<()> = Mutex::new(());
    let _scrape = SCRAPE.lock().unwrap_or_else(PoisonError::into_inner);
    let mut families = meters().registry.gather();
    families.retain(|family| !family.get_metric().is_empty());
    prometheus::TextEncoder::new()
        .encode_to_string(&families)
        .map_err(|_| Fault::new(NO_METRICS, "cannot encode the metrics").hint("this is a bug in the hub: please report it"))
}
