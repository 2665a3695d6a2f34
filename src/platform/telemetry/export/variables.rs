//! Combines the hub's settings with the standard `OTEL_*` variables
//! (<https://opentelemetry.io/docs/specs/otel/configuration/sdk-environment-variables/>). A setting wins over a variable.
//!
//! `opentelemetry-otlp` and the SDK read the variables for headers, compression, temporality and the metric interval themselves.

use std::{collections::HashMap, time::Duration};

use opentelemetry::KeyValue;
use opentelemetry_sdk::{Resource, resource::TelemetryResourceDetector};
use percent_encoding::percent_decode_str;

use model::event::unlike_numbers;

/// The default timeout of one export, including its retries.
pub(super) const DEFAULT_TIMEOUT: Duration = Duration::from_secs(5);

/// A kind of telemetry that the hub exports.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Signal {
    Traces,
    Metrics,
}

/// Reads a variable. An empty value counts as unset.
fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

impl Signal {
    /// Returns `TRACES` or `METRICS`, as used in variable names such as `OTEL_EXPORTER_OTLP_TRACES_ENDPOINT`.
    fn infix(self) -> &'static str {
        match self {
            Self::Traces => "TRACES",
            Self::Metrics => "METRICS",
        }
    }

    /// Reads the variable `OTEL_EXPORTER_OTLP_<TRACES or METRICS>_<name>` for this signal, falling back to
    /// `OTEL_EXPORTER_OTLP_<name>`. Returns `None` if neither is set.
    fn option(self, name: &str) -> Option<String> {
        variable(&format!("OTEL_EXPORTER_OTLP_{}_{name}", self.infix()))
            .or_else(|| variable(&format!("OTEL_EXPORTER_OTLP_{name}")))
    }

    /// Returns the collector URL for this signal (traces or metrics), or `None` if its export is disabled or no URL is set.
    /// Traces prefer `traces_url` to the `OTEL_*_ENDPOINT` variables, and metrics prefer the variables.
    ///
    /// Many trace collectors reject metrics, so `traces_url` receives metrics only if `OTEL_METRICS_EXPORTER` asks for them.
    pub(super) fn endpoint(self, traces_url: &str) -> Option<String> {
        let is_disabled = variable("OTEL_SDK_DISABLED").is_some_and(|value| value.eq_ignore_ascii_case("true"));
        let lists_otlp = variable(&format!("OTEL_{}_EXPORTER", self.infix()))
            .map(|list| list.split(',').any(|name| name.trim().eq_ignore_ascii_case("otlp")));
        if is_disabled || lists_otlp == Some(false) {
            return None;
        }
        let setting = (!traces_url.is_empty()).then(|| self.append_path(traces_url));
        let standard = variable(&format!("OTEL_EXPORTER_OTLP_{}_ENDPOINT", self.infix()))
            .or_else(|| variable("OTEL_EXPORTER_OTLP_ENDPOINT").map(|base| self.append_path(&base)));
        match self {
            Self::Traces => setting.or(standard),
            Self::Metrics => standard.or_else(|| setting.filter(|_| lists_otlp.is_some())),
        }
    }

    /// Appends `/v1/traces` or `/v1/metrics` to the collector URL `base`, before its query. A `/v1/traces` that `base` already
    /// ends with is removed first.
    fn append_path(self, base: &str) -> String {
        let (base, query) = base.split_at(base.find('?').unwrap_or(base.len()));
        let base = base.trim_end_matches('/');
        format!("{}/v1/{}{query}", base.strip_suffix("/v1/traces").unwrap_or(base), self.infix().to_ascii_lowercase())
    }

    /// Returns the name of the OTLP protocol that the `OTEL_*` variables ask for, if the hub does not support it. Returns
    /// `None` if it is unset or `http/protobuf`.
    pub(super) fn unsupported_protocol(self) -> Option<&'static str> {
        match self.option("PROTOCOL")?.as_str() {
            "http/protobuf" => None,
            "grpc" => Some("grpc"),
            "http/json" => Some("http/json"),
            _ => Some("unknown"),
        }
    }

    /// Returns the timeout of one export.
    pub(super) fn timeout(self) -> Duration {
        let millis = self.option("TIMEOUT").and_then(|text| text.parse::<u32>().ok()).filter(|millis| *millis > 0);
        millis.map_or(DEFAULT_TIMEOUT, |millis| Duration::from_millis(millis.into()))
    }

    /// Returns the HTTP headers for the collector from the `OTEL_*_HEADERS` variables, still percent-encoded. The OTLP library
    /// alone would let an empty variable for this signal hide the variable for all signals.
    pub(super) fn headers(self) -> HashMap<String, String> {
        let text = self.option("HEADERS").unwrap_or_default();
        pairs(&text).map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
    }
}

/// Returns the fraction of traces to export: `traces.share` if it is below 1, or else what `OTEL_TRACES_SAMPLER` asks for.
pub(super) fn sample_ratio(share: f64) -> f64 {
    let Some(sampler) = variable("OTEL_TRACES_SAMPLER").filter(|_| share >= 1.0) else { return share };
    sampler_ratio(&sampler, variable("OTEL_TRACES_SAMPLER_ARG").as_deref()).unwrap_or_else(|| {
        tracing::warn!("every trace is exported: OTEL_TRACES_SAMPLER or OTEL_TRACES_SAMPLER_ARG is not supported");
        1.0
    })
}

/// Returns the fraction of traces that the OpenTelemetry `sampler` keeps, or `None` if it or its ratio `argument` is
/// unsupported. Every trace starts in the hub, so a parent-based sampler decides like its root sampler.
fn sampler_ratio(sampler: &str, argument: Option<&str>) -> Option<f64> {
    match sampler.to_ascii_lowercase().trim_start_matches("parentbased_") {
        "always_on" => Some(1.0),
        "always_off" => Some(0.0),
        "traceidratio" => argument.unwrap_or("1").parse().ok().filter(|ratio| (0.0..=1.0).contains(ratio)),
        _ => None,
    }
}

/// Builds the OpenTelemetry resource that identifies this process and its `role` to the collector. `OTEL_RESOURCE_ATTRIBUTES`
/// and `OTEL_SERVICE_NAME` override the hub's defaults.
pub(super) fn resource(role: &str) -> Resource {
    Resource::builder_empty()
        .with_detector(Box::new(TelemetryResourceDetector))
        .with_attributes([
            KeyValue::new("service.name", "civilhub"),
            KeyValue::new("service.version", env!("CARGO_PKG_VERSION")),
            KeyValue::new("service.instance.id", unlike_numbers(&rand::random::<[u8; 16]>())),
            KeyValue::new("process.pid", i64::from(std::process::id())),
            KeyValue::new("civilhub.role", role.to_owned()),
        ])
        .with_attributes(attributes(&variable("OTEL_RESOURCE_ATTRIBUTES").unwrap_or_default()))
        .with_attributes(variable("OTEL_SERVICE_NAME").map(|name| KeyValue::new("service.name", name)))
        .build()
}

/// Parses the `key=value,key=value` list of `OTEL_RESOURCE_ATTRIBUTES` and percent-decodes the values, which the SDK's own
/// detector does not do.
fn attributes(text: &str) -> Vec<KeyValue> {
    let decode = |value| percent_decode_str(value).decode_utf8_lossy().into_owned();
    pairs(text).map(|(key, value)| KeyValue::new(key.to_owned(), decode(value))).collect()
}

/// Splits `key=value,key=value`, skipping malformed entries.
fn pairs(text: &str) -> impl Iterator<Item = (&str, &str)> {
    let pairs = text.split(',').filter_map(|pair| pair.split_once('='));
    pairs.map(|(key, value)| (key.trim(), value.trim())).filter(|(key, _)| !key.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resource_attributes_are_percent_decoded() {
        let read = attributes("zone=a%20b+c , deployment.environment=test,broken, =x");
        assert_eq!(read, [KeyValue::new("zone", "a b+c"), KeyValue::new("deployment.environment", "test")]);
    }

    #[test]
    fn collector_url_gets_the_signal_path_once() {
        for base in ["http://c:4318", "http://c:4318/", "http://c:4318/v1/traces"] {
            assert_eq!(Signal::Traces.append_path(base), "http://c:4318/v1/traces");
            assert_eq!(Signal::Metrics.append_path(base), "http://c:4318/v1/metrics");
        }
    }

    #[test]
    fn signal_path_is_inserted_before_the_query() {
        for base in ["http://c/x?key=a/", "http://c/x/?key=a/", "http://c/x/v1/traces?key=a/"] {
            assert_eq!(Signal::Traces.append_path(base), "http://c/x/v1/traces?key=a/", "{base}");
        }
    }

    #[test]
    fn standard_samplers_map_to_a_ratio() {
        for (sampler, argument, ratio) in [
            ("always_on", None, Some(1.0)),
            ("parentbased_always_off", None, Some(0.0)),
            ("traceidratio", None, Some(1.0)),
            ("parentbased_traceidratio", Some("0.25"), Some(0.25)),
            ("traceidratio", Some("2"), None),
            ("xray", None, None),
        ] {
            assert_eq!(sampler_ratio(sampler, argument), ratio, "{sampler}");
        }
    }
}
