//! The embedded stylesheet and icon.

use std::sync::LazyLock;

use axum::{
    http::header,
    response::{IntoResponse, Response},
};
use sha2::{Digest, Sha256};

const STYLE: &str = include_str!("style.css");

/// A digest of the stylesheet. It is part of the stylesheet's URL, so that browsers do not use an old one after an upgrade.
pub(super) static VERSION: LazyLock<String> = LazyLock::new(|| hex::encode(&Sha256::digest(STYLE)[..4]));

pub(super) async fn style() -> Response {
    cached("text/css; charset=utf-8", STYLE)
}

pub(super) async fn icon() -> Response {
    cached("image/svg+xml", include_str!("icon.svg"))
}

fn cached(kind: &'static str, text: &'static str) -> Response {
    ([(header::CONTENT_TYPE, kind), (header::CACHE_CONTROL, "public, max-age=3600")], text).into_response()
}
