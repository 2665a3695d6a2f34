//! The hub's HTTP interfaces: status, probes and the partner API ([`api`]), and the web console for officers ([`console`]).

use std::sync::Arc;

use api::v1::guard;
use axum::{
    Router,
    http::header,
    middleware::map_response,
    response::{IntoResponse, Response},
};
use runtime::Hub;
use tower_http::services::ServeDir;

/// The manual's search needs scripts, unlike the console. It still loads nothing from other sites.
const MANUAL_POLICY: &str = "default-src 'self'; script-src 'self' 'unsafe-inline'; style-src 'self' 'unsafe-inline'; \
                             img-src 'self' data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

/// Returns two HTTP routers: first one with all routes, then one with only the partner-facing routes. Both include `others`
/// (mailboxes and the intake of pushed records), and they share each partner's rate limit.
pub fn routes(hub: Arc<Hub>, others: Router) -> (Router, Router) {
    let pages = console::routes(Arc::clone(&hub));
    let partners = api::partner_routes(Arc::clone(&hub)).merge(others).merge(pages.outside);
    let all = manual(&hub).merge(api::routes(hub)).merge(pages.staff).merge(partners.clone());
    (with_fallbacks(all), with_fallbacks(partners))
}

/// Serves the built manual, if it is installed. It needs no login, because it is the same for every hub.
fn manual(hub: &Hub) -> Router {
    let folder = &hub.config.paths.manual;
    if !folder.is_dir() {
        return Router::new();
    }
    let with_headers = async |response: Response| {
        ([(header::CONTENT_SECURITY_POLICY, MANUAL_POLICY), (header::X_CONTENT_TYPE_OPTIONS, "nosniff")], response)
            .into_response()
    };
    Router::new().nest_service("/console/manual", ServeDir::new(folder)).layer(map_response(with_headers))
}

/// Adds error bodies for unknown paths and methods, which the framework would answer with an empty body.
fn with_fallbacks(routes: Router) -> Router {
    routes.method_not_allowed_fallback(guard::no_method).fallback(guard::no_path)
}

/// Returns the router of a process that serves only health probes and metrics.
pub fn probes(hub: Arc<Hub>) -> Router {
    api::probes::routes(hub).method_not_allowed_fallback(guard::no_method).fallback(guard::no_role)
}
