//! Reads the standard OpenTelemetry exporter variables (<https://opentelemetry.io/docs/specs/otel/protocol/exporter/>).

use reqwest::header::{HeaderMap, HeaderName, HeaderValue};

fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

/// Reads the trace-specific variable, falling back to the one for all signals.
fn of_traces(name: &str) -> Option<String> {
    variable(&format!("OTEL_EXPORTER_OTLP_TRACES_{name}")).or_else(|| variable(&format!("OTEL_EXPORTER_OTLP_{name}")))
}

pub(super) fn is_disabled() -> bool {
    variable("OTEL_SDK_DISABLED").is_some_and(|value| value.eq_ignore_ascii_case("true"))
}

/// Returns the configured protocol if it is not the supported `http/protobuf`.
pub(super) fn unsupported_protocol() -> Option<&'static str> {
    match of_traces("PROTOCOL")?.as_str() {
        "http/protobuf" => None,
        "grpc" => Some("grpc"),
        "http/json" => Some("http/json"),
        _ => Some("unknown"),
    }
}

/// Returns the configured headers for collector requests, such as an API key.
pub(super) fn headers() -> HeaderMap {
    let pairs = pairs(&of_traces("HEADERS").unwrap_or_default());
    let header = |(name, value): (String, String)| {
        let mut value = HeaderValue::from_str(&value).ok()?;
        value.set_sensitive(true);
        Some((HeaderName::try_from(name).ok()?, value))
    };
    pairs.into_iter().filter_map(header).collect()
}

/// Returns the resource attributes of this process. The operator's values override the hub's defaults.
pub(super) fn resource(role: &str) -> Vec<(String, String)> {
    let mut configured = pairs(&variable("OTEL_RESOURCE_ATTRIBUTES").unwrap_or_default());
    configured.extend(variable("OTEL_SERVICE_NAME").map(|name| ("service.name".to_owned(), name)));
    let defaults = [("service.name", "civilhub"), ("service.version", env!("CARGO_PKG_VERSION")), ("civilhub.role", role)];
    merge_attributes(defaults.map(|(key, value)| (key.to_owned(), value.to_owned())).into(), configured)
}

fn merge_attributes(mut merged: Vec<(String, String)>, overrides: Vec<(String, String)>) -> Vec<(String, String)> {
    for (key, value) in overrides {
        match merged.iter_mut().find(|(existing, _)| *existing == key) {
            Some(existing) => existing.1 = value,
            None => merged.push((key, value)),
        }
    }
    merged
}

/// Parses `key=value,key=value` with percent-encoded values.
fn pairs(text: &str) -> Vec<(String, String)> {
    let decoded = |text: &str| {
        // Decode like a form, except that `+` stays literal.
        let text = format!("v={}", text.trim().replace('+', "%2B").replace('&', "%26"));
        url::form_urlencoded::parse(text.as_bytes()).next().map(|(_, value)| value.into_owned()).unwrap_or_default()
    };
    let pairs = text.split(',').filter_map(|pair| pair.split_once('='));
    pairs.map(|(key, value)| (key.trim().to_owned(), decoded(value))).filter(|(key, _)| !key.is_empty()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_pairs_as_specified() {
        let read = pairs("api-key=a%20b+c , deployment.environment=test,broken, =x");
        let expected = [("api-key", "a b+c"), ("deployment.environment", "test")];
        assert_eq!(read, expected.map(|(key, value)| (key.to_owned(), value.to_owned())));
    }

    #[test]
    fn operator_attributes_override_the_defaults() {
        let pair = |key: &str, value: &str| (key.to_owned(), value.to_owned());
        let all = merge_attributes(vec![pair("service.name", "civilhub")], vec![pair("service.name", "jl"), pair("zone", "a")]);
        assert_eq!(all, [pair("service.name", "jl"), pair("zone", "a")]);
    }
}
