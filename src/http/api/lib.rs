//! HTTP endpoints for programs: hub status, health probes and the partner API.

pub mod batch_intake;
pub mod delivered_schema;
pub mod probes;
mod query_cache;
pub mod repository;
pub mod soap;
pub mod status;
pub mod v1;
pub mod wire;

use std::sync::Arc;

use axum::Router;

use runtime::Hub;

/// Returns the routes of the status and the health probes.
pub fn routes(hub: Arc<Hub>) -> Router {
    status::routes(Arc::clone(&hub)).merge(probes::routes(hub))
}

/// Returns the routes of the partner API and its SOAP endpoint.
pub fn partner_routes(hub: Arc<Hub>) -> Router {
    let api = v1::Api::new(hub);
    v1::routes(&api).merge(soap::routes()).with_state(api)
}
