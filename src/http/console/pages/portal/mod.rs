//! The partner portal. Every page shows the partner of the logged-in account, and no URL or form can name another.

mod agreements;
mod deliveries;
mod keys;
mod overview;

use std::sync::Arc;

use axum::Router;

use crate::{Console, access::not_found, viewer::Viewer};
use errors::Fault;
use model::agreements::partner::Partner;
use server::methods::{get, post};

pub(super) fn routes() -> Router<Arc<Console>> {
    Router::new()
        .route("/portal", get(overview::show).merge(post(overview::send_test_event)))
        .route("/portal/deliveries", get(deliveries::list).merge(post(deliveries::resend)))
        .route("/portal/reconciliation", get(deliveries::reconciliation))
        .route("/portal/agreements", get(agreements::list))
        .route("/portal/schemas/{dataset}/{version}", get(agreements::schema))
        .route("/portal/keys", get(keys::list).merge(post(keys::change)))
}

/// Returns the viewer's partner. It fails once the partner's file is removed.
fn partner_of<'a>(console: &'a Console, viewer: &Viewer) -> Result<&'a Partner, Fault> {
    console.hub.agreements.partner(&viewer.partner).ok_or_else(not_found)
}
