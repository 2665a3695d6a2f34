//! RFC 9457 error responses. Each has a code, a JSON pointer, English and Chinese messages, a hint, a retryable flag and the
//! trace ID.

use axum::{
    Json,
    http::{HeaderName, HeaderValue, StatusCode, header},
    response::{IntoResponse, Response},
};
use serde_json::{Value, json};

pub use super::kinds::*;
use super::{chinese, wire};
use crypto::signature::{self, sign::nonce};
use model::clock;

/// An error response of the partner API.
#[derive(Clone)]
pub struct Problem {
    pub kind: &'static ProblemKind,
    pointer: Option<String>,
    detail: Option<String>,
    retry_after: Option<u64>,
    /// The signature base that the hub verified, shown on a signature mismatch.
    signature_base: Option<String>,
}

impl From<&'static ProblemKind> for Problem {
    fn from(kind: &'static ProblemKind) -> Self {
        Self { kind, pointer: None, detail: None, retry_after: kind.retryable.then_some(1), signature_base: None }
    }
}

impl Problem {
    pub fn at(mut self, pointer: impl Into<String>) -> Self {
        self.pointer = Some(pointer.into());
        self
    }

    /// Sets the detail message. It must never contain a value from the request.
    pub fn detail(mut self, detail: impl Into<String>) -> Self {
        self.detail = Some(detail.into());
        self
    }

    /// Attaches the signature base that the caller should have signed. It is safe to show, because it is built from the
    /// request alone.
    pub fn with_signature_base(mut self, base: Option<String>) -> Self {
        self.signature_base = base;
        self
    }

    pub fn retry_after(mut self, seconds: u64) -> Self {
        self.retry_after = Some(seconds);
        self
    }

    /// Sets `Retry-After` to the seconds until midnight, when daily limits are reset.
    pub(super) fn retry_tomorrow(self) -> Self {
        let now = clock::now();
        let elapsed = u64::from(now.hour()) * 3600 + u64::from(now.minute()) * 60 + u64::from(now.second());
        self.retry_after(86_400 - elapsed)
    }

    /// Builds the RFC 9457 JSON body of this error, in English and Chinese, with `trace` as its trace ID.
    pub fn body(&self, trace: &str) -> Value {
        let kind = self.kind;
        let detail = self.detail.as_deref();
        json!(wire::Problem {
            kind: format!("/v1/meta/errors#{}", kind.code),
            title: kind.status.canonical_reason().map(str::to_owned),
            status: kind.status.as_u16().into(),
            detail: detail.unwrap_or(kind.en).to_owned(),
            code: kind.code.to_string(),
            pointer: self.pointer.clone(),
            message: wire::Words { en: kind.en.to_owned(), zh: kind.zh.to_owned() },
            hint: kind.hint.to_owned(),
            zh: wire::ChineseText {
                detail: detail.map_or_else(|| kind.zh.to_owned(), |detail| chinese::detail(detail, kind.zh)),
                hint: kind.hint_zh.to_owned(),
            },
            retryable: kind.retryable,
            trace_id: trace.to_owned(),
            signature_base: self.signature_base.clone(),
        })
    }

    pub fn respond(&self, trace: &str) -> Response {
        let mut response = (self.kind.status, Json(self.body(trace))).into_response();
        let headers = response.headers_mut();
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/problem+json"));
        headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
        if let Some(seconds) = self.retry_after {
            headers.insert(header::RETRY_AFTER, HeaderValue::from(seconds));
        }
        if self.kind.status == StatusCode::UNAUTHORIZED {
            headers.insert(header::WWW_AUTHENTICATE, HeaderValue::from_static("Signature"));
            // RFC 9421, section 5.1 requests a nonce by giving a value. Any other fresh nonce is accepted too.
            let wanted = format!("sig1=(\"@method\" \"@target-uri\" \"content-digest\");created;nonce=\"{}\"", nonce());
            if let Ok(wanted) = HeaderValue::from_str(&wanted) {
                headers.insert(HeaderName::from_static("accept-signature"), wanted);
            }
        }
        response
    }
}

/// A response extension that marks an error, so that the middleware can render it again with the trace ID.
#[derive(Clone)]
pub struct ProblemMarker(pub Problem);

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let mut response = self.respond("");
        response.extensions_mut().insert(ProblemMarker(self));
        response
    }
}

impl From<db::Error> for Problem {
    fn from(error: db::Error) -> Self {
        tracing::warn!(code = %error.fault().code, "the partner API cannot reach the database");
        Self::from(UNAVAILABLE).retry_after(5)
    }
}

impl From<signature::Error> for Problem {
    fn from(error: signature::Error) -> Self {
        use signature::Error;
        let kind = match &error {
            Error::Unsigned => UNSIGNED,
            Error::Unreadable(_) => UNREADABLE,
            Error::NotCovered(_) | Error::Component => NOT_COVERED,
            Error::Clock => CLOCK,
            Error::Key => KEY,
            Error::Mismatch => MISMATCH,
            Error::Digest => DIGEST,
        };
        Self::from(kind).detail(error.to_string())
    }
}
