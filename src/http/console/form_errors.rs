//! Shows the error of a submitted form on the form's own page, with the user's input kept.

use std::sync::Arc;

use axum::{
    Router,
    body::Body,
    extract::{Request, State},
    http::{Method, StatusCode},
    middleware::Next,
    response::{IntoResponse, Response},
};
use tower::ServiceExt;

use super::{
    fields::{Fields, RejectedForm},
    site::safe_return_path,
    view::FormError,
};
use sources::http_push::body::read_limited;

/// Maximum size of a form body, in bytes.
pub(super) const MAX_FORM_BYTES: usize = 64 * 1024;

/// Middleware that replaces the error page of a failed form by the page in the form's field `back`. It gets that page from
/// `pages` with the user's own session, and keeps the status of the error.
pub(super) async fn show_in_place(State(pages): State<Router>, request: Request, next: Next) -> Response {
    if request.method() != Method::POST {
        return next.run(request).await;
    }
    let (parts, body) = request.into_parts();
    let Ok(bytes) = read_limited(body, MAX_FORM_BYTES).await else { return StatusCode::PAYLOAD_TOO_LARGE.into_response() };
    let (action, headers, fields) = (parts.uri.path().to_owned(), parts.headers.clone(), Fields::parse(&bytes));
    let response = next.run(Request::from_parts(parts, Body::from(bytes))).await;
    let Some(FormError(message)) = response.extensions().get().cloned() else { return response };
    let back = fields.get("back");
    let Some(mut request) = Request::get(back).body(Body::empty()).ok().filter(|_| safe_return_path(back) == back) else {
        return response;
    };
    *request.headers_mut() = headers;
    request.extensions_mut().insert(Arc::new(RejectedForm { action, fields, message }));
    let Ok(page) = pages.oneshot(request).await;
    if page.status() == StatusCode::OK { (response.status(), page).into_response() } else { response }
}
