//! HTTP endpoints for programs: hub status, health probes and the partner API.

pub mod batch_intake;
pub mod delivered_schema;
pub mod probes;
mod query_cache;
pub mod repository;
pub mod soap;
pub mod status;
pub mod v1;

use std::sync::Arc;

use axum::Router;

use runtime::Hub;

/// Returns the routes of the status page and the health probes.
pub fn routes(hub: Arc<Hub>) -> Router {
    status::routes(Arc::clone(&hub)).merge(probes::routes(hub))
}
