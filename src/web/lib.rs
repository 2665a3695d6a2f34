//! What a hub shows by HTTP: status, probes and the partner API ([`api`]), and the pages for officers ([`console`]).

pub mod api;
pub mod console;
mod heavy;
mod routing;
mod whole;

use std::sync::Arc;

use api::v1::guard;
use axum::Router;
use hub::Hub;

/// All pages and interfaces of the hub itself, with `others`: mailboxes and the intake of pushed records. Second, those of them that
/// partners call; a partner has one rate for both.
pub fn routes(hub: Arc<Hub>, others: Router) -> (Router, Router) {
    let partners = api::v1::routes(Arc::clone(&hub)).merge(others);
    let all = api::routes(Arc::clone(&hub)).merge(console::routes(hub)).merge(partners.clone());
    (with_refusals(all), with_refusals(partners))
}

/// The framework would refuse a wrong path or method without a word.
fn with_refusals(routes: Router) -> Router {
    routes.method_not_allowed_fallback(guard::no_method).fallback(guard::no_path)
}

/// What a process shows that has no other business with HTTP.
pub fn probes(hub: Arc<Hub>) -> Router {
    api::probes::routes(hub).method_not_allowed_fallback(guard::no_method).fallback(guard::no_role)
}
