//! Post-processing of every API response: trace ID, error body, ETag and compression.

use std::io::Write;

use axum::{
    body::{Body, Bytes, HttpBody, to_bytes},
    http::{HeaderMap, HeaderValue, Method, StatusCode, header},
    response::Response,
};
use flate2::{Compression, write::GzEncoder};
use rand::Rng;
use sha2::{Digest, Sha256};

use super::super::problem::{BROKEN, Problem, ProblemMarker};
use telemetry::trace;

/// Maximum size, in bytes, of a response that is buffered to get an ETag and compression.
pub const MAX_BUFFERED_RESPONSE: usize = 16 << 20;
/// Minimum size, in bytes, at which compression pays off.
const COMPRESSED_FROM: usize = 1024;

/// Returns the trace ID from the request's `traceparent` header, or a new random one.
pub(super) fn trace_id(headers: &HeaderMap) -> String {
    let given = headers.get(trace::HEADER).and_then(|value| value.to_str().ok()).and_then(trace::Context::parse);
    given.map_or_else(
        || {
            let mut bytes = [0_u8; 16];
            rand::rng().fill_bytes(&mut bytes);
            hex::encode(bytes)
        },
        |context| context.trace_id().to_owned(),
    )
}

/// Prepares an API response for sending: adds the trace ID to the headers and any error body, sets the ETag of a successful GET
/// (responding 304 if it matches), and compresses the body. Very large bodies get no ETag or compression.
pub(super) async fn finish(response: Response, trace: &str, method: &Method, request_headers: &HeaderMap) -> Response {
    let response = match response.extensions().get::<ProblemMarker>() {
        Some(ProblemMarker(problem)) => problem.respond(trace),
        None => response,
    };
    let (mut parts, body) = response.into_parts();
    if let Ok(value) = HeaderValue::from_str(trace) {
        parts.headers.insert("trace-id", value);
    }
    parts.headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    // Larger responses, such as the bill of a busy day, are streamed unchanged.
    let content_length = parts.headers.get(header::CONTENT_LENGTH).and_then(|value| value.to_str().ok()?.parse::<u64>().ok());
    if content_length.unwrap_or_else(|| body.size_hint().lower()) > MAX_BUFFERED_RESPONSE as u64 {
        return Response::from_parts(parts, body);
    }
    parts.headers.insert(header::VARY, HeaderValue::from_static("accept-encoding"));
    let Ok(bytes) = to_bytes(body, MAX_BUFFERED_RESPONSE).await else {
        let mut broken = Problem::from(BROKEN).respond(trace);
        if let Some(value) = parts.headers.remove("trace-id") {
            broken.headers_mut().insert("trace-id", value);
        }
        return broken;
    };
    if parts.status == StatusCode::OK && *method == Method::GET {
        let content = hex::encode(&Sha256::digest(&bytes)[..16]);
        // Each encoding needs its own ETag, but either one matches in `If-None-Match`.
        let coding = if bytes.len() >= COMPRESSED_FROM && wants_gzip(request_headers) { "-gzip" } else { "" };
        if let Ok(value) = HeaderValue::from_str(&format!("\"{content}{coding}\"")) {
            parts.headers.insert(header::ETAG, value);
        }
        parts.headers.entry(header::CACHE_CONTROL).or_insert(HeaderValue::from_static("private, no-cache"));
        let if_none_match = request_headers.get(header::IF_NONE_MATCH).and_then(|value| value.to_str().ok());
        if if_none_match.is_some_and(|tags| tags.trim() == "*" || tags.contains(&content)) {
            parts.status = StatusCode::NOT_MODIFIED;
            parts.headers.remove(header::CONTENT_TYPE);
            parts.headers.remove(header::CONTENT_LENGTH);
            return Response::from_parts(parts, Body::empty());
        }
    }
    compress(parts, bytes, request_headers)
}

/// Returns whether `Accept-Encoding` allows gzip, by name or else by `*`, with a weight above 0 (RFC 9110, section 12.5.3).
fn wants_gzip(headers: &HeaderMap) -> bool {
    let (mut named, mut other) = (None, None);
    for value in headers.get_all(header::ACCEPT_ENCODING).iter().filter_map(|value| value.to_str().ok()) {
        for part in value.split(',') {
            let mut params = part.split(';').map(str::trim);
            let coding = params.next().unwrap_or_default().to_ascii_lowercase();
            let weight = params.find_map(|param| param.strip_prefix("q=").or_else(|| param.strip_prefix("Q=")));
            let accepted = weight.is_none_or(|weight| weight.trim().parse::<f32>().is_ok_and(|weight| weight > 0.0));
            match coding.as_str() {
                "gzip" | "x-gzip" => named = Some(accepted),
                "*" => other = Some(accepted),
                _ => {}
            }
        }
    }
    named.or(other).unwrap_or(false)
}

fn compress(mut parts: axum::http::response::Parts, bytes: Bytes, request_headers: &HeaderMap) -> Response {
    if bytes.len() >= COMPRESSED_FROM && wants_gzip(request_headers) {
        let mut encoder = GzEncoder::new(Vec::with_capacity(bytes.len() / 4), Compression::fast());
        if encoder.write_all(&bytes).is_ok()
            && let Ok(packed) = encoder.finish()
        {
            parts.headers.insert(header::CONTENT_ENCODING, HeaderValue::from_static("gzip"));
            parts.headers.remove(header::CONTENT_LENGTH);
            return Response::from_parts(parts, Body::from(packed));
        }
    }
    Response::from_parts(parts, Body::from(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn unreadable_response_body_becomes_a_problem_response() {
        // A stream does not announce its length in advance.
        let endless = Body::from_stream(Body::from(vec![0_u8; MAX_BUFFERED_RESPONSE + 1]).into_data_stream());
        let failed = finish(Response::new(endless), "t1", &Method::GET, &HeaderMap::new()).await;
        assert_eq!(failed.status(), StatusCode::INTERNAL_SERVER_ERROR);
        assert_eq!(failed.headers()["trace-id"], "t1");
        let body = to_bytes(failed.into_body(), 4096).await.unwrap();
        assert!(String::from_utf8_lossy(&body).contains("CH-6647"));
    }

    #[test]
    fn gzip_is_accepted_by_its_weight() {
        for (text, wanted) in [
            ("gzip", true),
            ("gzip;q=0.8", true),
            ("br, gzip; q=0.001", true),
            ("*", true),
            ("gzip;q=0", false),
            ("gzip;q=0.000, *", false),
            ("br", false),
            ("", false),
        ] {
            let headers = HeaderMap::from_iter([(header::ACCEPT_ENCODING, HeaderValue::from_static(text))]);
            assert_eq!(wants_gzip(&headers), wanted, "{text}");
        }
    }
}
