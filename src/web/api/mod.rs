//! What programs ask a hub: its state, its probes, the partner API.

pub mod probes;
mod shared;
pub mod soap;
pub mod status;
pub mod v1;

use std::sync::Arc;

use axum::Router;

use hub::Hub;

/// Status and probes.
pub fn routes(hub: Arc<Hub>) -> Router {
    status::routes(Arc::clone(&hub)).merge(probes::routes(hub))
}
