//! Error responses of the mailbox API.

use axum::{
    Json,
    http::{StatusCode, header},
    response::{IntoResponse, Response},
};
use serde_json::json;

use errors::{Code, Fault};

/// A parameter or the body of a mailbox request is invalid.
pub const BAD_REQUEST: Code = Code::new(6042);

/// An RFC 9457 problem details response.
pub(super) struct Problem {
    pub(super) status: StatusCode,
    pub(super) fault: Fault,
}

impl Problem {
    pub(super) fn bad_request(message: &str, expected: &str) -> Self {
        Self { status: StatusCode::BAD_REQUEST, fault: Fault::new(BAD_REQUEST, message).expected(expected) }
    }

    pub(super) fn unavailable(fault: Fault) -> Self {
        tracing::warn!(code = %fault.code, "mailbox request failed");
        // Do not expose the database's error message to the partner.
        Self {
            status: StatusCode::SERVICE_UNAVAILABLE,
            fault: Fault::new(fault.code, "the mailbox is temporarily unavailable, try again"),
        }
    }

    pub(super) fn damaged() -> Self {
        Self::unavailable(Fault::new(db::FAILED, "a stored delivery is damaged"))
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let body = json!({
            "type": "about:blank",
            "title": self.status.canonical_reason().unwrap_or("error"),
            "status": self.status.as_u16(),
            "detail": self.fault.message,
            "code": self.fault.code,
            "expected": self.fault.expected,
        });
        let mut response = (self.status, Json(body)).into_response();
        let headers = response.headers_mut();
        headers.insert(header::CONTENT_TYPE, header::HeaderValue::from_static("application/problem+json"));
        if self.status == StatusCode::UNAUTHORIZED {
            headers.insert(header::WWW_AUTHENTICATE, header::HeaderValue::from_static("Bearer"));
        }
        if self.status == StatusCode::SERVICE_UNAVAILABLE {
            headers.insert(header::RETRY_AFTER, header::HeaderValue::from_static("5"));
        }
        response
    }
}
