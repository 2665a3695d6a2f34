//! CSRF protection. A form that changes data must come from a page of the same session.

use std::sync::Arc;

use axum::{
    body::Bytes,
    extract::{FromRequest, FromRequestParts, Request},
    http::HeaderMap,
    response::Response,
};
use subtle::ConstantTimeEq;

pub(super) use super::fields::Fields;
use super::{Console, FOREIGN_FORM, view, viewer::Viewer};
use errors::Fault;

/// Extractor for a submitted form that passed the CSRF checks: the logged-in user and the fields.
pub(super) struct SubmittedForm {
    pub viewer: Viewer,
    pub fields: Fields,
}

impl FromRequest<Arc<Console>> for SubmittedForm {
    type Rejection = Response;

    async fn from_request(request: Request, console: &Arc<Console>) -> Result<Self, Response> {
        let (mut parts, body) = request.into_parts();
        let viewer = Viewer::from_request_parts(&mut parts, console).await?;
        if !is_same_origin(&parts.headers) {
            return Err(view::fault(&viewer, &foreign_form_error()));
        }
        let bytes = Bytes::from_request(Request::from_parts(parts, body), console).await;
        let fields = Fields::parse(&bytes.unwrap_or_default());
        if !bool::from(fields.get("csrf").as_bytes().ct_eq(viewer.csrf.as_bytes())) {
            return Err(view::fault(&viewer, &foreign_form_error()));
        }
        Ok(Self { viewer, fields })
    }
}

/// Returns false if the `Sec-Fetch-Site` header says that the request came from another origin.
pub(super) fn is_same_origin(headers: &HeaderMap) -> bool {
    let site = headers.get("sec-fetch-site").and_then(|value| value.to_str().ok());
    site.is_none_or(|site| matches!(site, "same-origin" | "none"))
}

pub(super) fn foreign_form_error() -> Fault {
    Fault::new(FOREIGN_FORM, "the form is not from a page of this session").hint("reload the page and try again")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_are_decoded_and_trimmed() {
        let fields = Fields::parse("reason=%E6%A0%B8%E5%AF%B9+%E8%BA%AB%E4%BB%BD&empty=&x=+1+".as_bytes());
        assert_eq!((fields.get("reason"), fields.get("x"), fields.get("none")), ("核对 身份", "1", ""));
        assert_eq!((fields.non_empty("empty"), fields.non_empty("x")), (None, Some("1".to_owned())));
        assert!(fields.reason().is_ok());
        assert_eq!(Fields::parse(b"password=+a+b+").get("password"), " a b ");
        assert_eq!(Fields::parse(b"new=+a+b+").get("new"), " a b ", "not trimmed, because the next login sends it untrimmed");
        for form in ["reason=abc", "reason=a++b", "reason=\u{200b}\u{200b}\u{200b}\u{200b}"] {
            assert_eq!(Fields::parse(form.as_bytes()).reason().map(|_| ()).unwrap_err().code, crate::NO_REASON);
        }
    }

    #[test]
    fn detects_a_cross_origin_form_by_its_header() {
        let with = |value: &'static str| HeaderMap::from_iter([("sec-fetch-site".parse().unwrap(), value.parse().unwrap())]);
        assert!(is_same_origin(&HeaderMap::new()) && is_same_origin(&with("same-origin")) && is_same_origin(&with("none")));
        assert!(!is_same_origin(&with("cross-site")) && !is_same_origin(&with("same-site")));
    }
}
