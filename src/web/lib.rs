//! What a hub shows by HTTP: status, probes and the partner API ([`api`]), and the pages for officers ([`console`]).

pub mod api;
pub mod console;
mod whole;

use std::sync::Arc;

use axum::Router;
use hub::Hub;

/// All pages and interfaces of the hub itself; mailboxes and the intake of pushed records join them where the hub runs.
pub fn routes(hub: Arc<Hub>) -> Router {
    api::routes(Arc::clone(&hub)).merge(api::v1::routes(Arc::clone(&hub))).merge(console::routes(hub))
}
