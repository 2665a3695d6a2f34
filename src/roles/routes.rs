//! The hub's HTTP interfaces: status, probes and the partner API ([`api`]), and the web console for officers ([`console`]).

use std::sync::Arc;

use api::v1::guard;
use axum::Router;
use runtime::Hub;

/// Returns two HTTP routers: first one with all routes, then one with only the partner-facing routes. Both include `others`
/// (mailboxes and the intake of pushed records), and they share each partner's rate limit.
pub fn routes(hub: Arc<Hub>, others: Router) -> (Router, Router) {
    let pages = console::routes(Arc::clone(&hub));
    let partners = api::partner_routes(Arc::clone(&hub)).merge(others).merge(pages.outside);
    let all = api::routes(hub).merge(pages.staff).merge(partners.clone());
    (with_fallbacks(all), with_fallbacks(partners))
}

/// Adds error bodies for unknown paths and methods, which the framework would answer with an empty body.
fn with_fallbacks(routes: Router) -> Router {
    routes.method_not_allowed_fallback(guard::no_method).fallback(guard::no_path)
}

/// Returns the router of a process that serves only health probes and metrics.
pub fn probes(hub: Arc<Hub>) -> Router {
    api::probes::routes(hub).method_not_allowed_fallback(guard::no_method).fallback(guard::no_role)
}
