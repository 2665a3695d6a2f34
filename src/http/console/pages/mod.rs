//! The console's pages and their routes.

mod accounts;
mod adapter_pages;
mod alerts;
mod approvals;
mod audit_log;
mod books;
mod bulk_unmask;
mod catalogue;
mod changes;
mod citizens;
mod controls;
mod decisions;
mod demo_login;
mod disasters;
mod disputes;
mod doctor;
mod failure_group;
mod failures;
mod home;
mod lineage;
mod login;
mod login_audit;
mod map;
mod markdown;
mod monitor;
mod notices;
mod oidc;
mod partners;
mod password;
mod payload;
mod portal;
mod record_trace;
mod records;
mod reviews;
mod services;
mod settlements;
mod status;
mod topology;
mod unmask;
mod verifications;

use std::sync::Arc;

use axum::{Router, extract::DefaultBodyLimit, middleware, response::Redirect};

pub(super) use adapter_pages::AdapterDocs;
pub(super) use audit_log::LedgerCheckState;
pub(super) use doctor::DoctorRun;

use super::{
    Console, assets,
    form_errors::{self, MAX_FORM_BYTES},
    guard,
    site::{CONSOLE, PORTAL},
};
use runtime::Hub;
use server::methods::{any, get, post};

/// The routes of all pages, by audience.
pub struct Routes {
    /// The console and the status page, for the department's own network.
    pub staff: Router,
    /// The partner portal and the public notices.
    pub outside: Router,
}

/// Returns the routes of all pages.
pub fn routes(hub: Arc<Hub>) -> Routes {
    let console = Console::new(Arc::clone(&hub));
    let staff = console_routes().merge(shared_routes(CONSOLE)).merge(status::routes(hub));
    let outside = portal::routes().merge(shared_routes(PORTAL)).merge(notices::routes());
    Routes { staff: with_middleware(staff, &console), outside: with_middleware(outside, &console) }
}

fn with_middleware(pages: Router<Arc<Console>>, console: &Arc<Console>) -> Router {
    let pages = pages.with_state(Arc::clone(console));
    pages
        .clone()
        .layer(middleware::from_fn_with_state(pages, form_errors::show_in_place))
        .layer(DefaultBodyLimit::max(MAX_FORM_BYTES))
        .layer(middleware::from_fn(server::export_limit::limit_exports))
        .layer(middleware::from_fn(server::cancel_safe::forms))
        .layer(middleware::from_fn(guard::headers))
}

/// Returns the routes that both the console and the portal have, under the path `base`.
fn shared_routes(base: &'static str) -> Router<Arc<Console>> {
    let path = |rest: &str| format!("{base}/{rest}");
    Router::new()
        .route(&path("login"), get(login::page).merge(post(login::enter)))
        .route(&path("login/demo"), get(demo_login::enter))
        .route(&path("logout"), post(login::leave))
        .route(&path("language"), get(login::language))
        .route(&path("password"), get(password::page).merge(post(password::change)))
        .route(&path("filter"), post(home::filter))
        .route(&path("style.css"), get(assets::style))
        .route(&path("icon.svg"), get(assets::icon))
        .route(&path(""), get(move || async move { Redirect::to(base) }))
        .route(&path("{*rest}"), any(home::no_page))
}

fn console_routes() -> Router<Arc<Console>> {
    Router::new()
        .route("/console/login/oidc", get(oidc::begin))
        .route("/console/login/oidc/back", get(oidc::finish))
        .route("/console/login/oidc/logout", post(oidc::back_channel_logout))
        .route("/console/unmask", post(unmask::submit))
        .route("/console", get(home::home_page))
        .route("/console/find", post(home::find))
        .route("/console/monitor", get(monitor::overview))
        .route("/console/topology", get(topology::topology))
        .route("/console/map", get(map::map))
        .route("/console/records", get(records::find).merge(post(records::search)))
        .route("/console/records/{event}", get(record_trace::one))
        .route("/console/failures", get(failures::groups))
        .route("/console/failures/group", get(failures::group))
        .route("/console/failures/replay", post(failures::replay))
        .route("/console/failures/stop", post(failures::stop))
        .route("/console/requests", post(approvals::decide))
        .route("/console/sights", post(bulk_unmask::ask))
        .route("/console/sights/{id}", post(bulk_unmask::show_approved))
        .route("/console/reviews", get(reviews::reviews))
        .route("/console/reviews/{id}", get(reviews::review).merge(post(reviews::answer)))
        .route("/console/changes", get(changes::list))
        .route("/console/changes/{id}", get(changes::one).merge(post(changes::undo)))
        .route("/console/citizens", get(citizens::citizen).merge(post(citizens::unmask_citizen)))
        .route("/console/books", get(books::books))
        .route("/console/disasters", get(disasters::list))
        .route("/console/disasters/{event}", get(disasters::one).merge(post(disasters::act)))
        .route("/console/disasters/{event}/sheet", get(disasters::sheet))
        .route("/console/disasters/{event}/ministry", get(disasters::ministry).merge(post(disasters::send)))
        .route("/console/disasters/{event}/{report}", get(disasters::report))
        .route("/console/alerts", get(alerts::list).merge(post(alerts::act_on_many)))
        .route("/console/alerts/{id}", get(alerts::one).merge(post(alerts::act)))
        .route("/console/checks", get(verifications::list))
        .route("/console/checks/{request}", get(verifications::detail::one).merge(post(verifications::detail::remind)))
        .route("/console/disputes", get(disputes::list).merge(post(disputes::begin)))
        .route("/console/disputes/{id}", get(disputes::one).merge(post(disputes::reply)))
        .route("/console/accounts", get(accounts::list).merge(post(accounts::change)))
        .route("/console/accounts/{name}", get(accounts::one))
        .route("/console/ledger", get(audit_log::ledger).merge(post(audit_log::check)))
        .route("/console/adapters", get(adapter_pages::adapters))
        .route("/console/adapters/{slug}", get(adapter_pages::adapter).merge(post(controls::control_system)))
        .route("/console/partners", get(partners::list))
        .route("/console/partners/{slug}", get(partners::detail::one).merge(post(controls::control_receiver)))
        .route("/console/catalogue", get(catalogue::list))
        .route("/console/catalogue/{dataset}", get(catalogue::one))
        .route("/console/settlements", get(settlements::days::list))
        .route("/console/settlements/lines", get(settlements::days::lines))
        .route(
            "/console/settlements/differences",
            get(settlements::differences::list).merge(post(settlements::differences::decide)),
        )
        .route("/console/settlements/statements", get(settlements::statements::list).merge(post(settlements::statements::act)))
        .route("/console/services", get(services::list))
        .route("/console/services/{id}", get(services::one))
        .route("/console/doctor", get(doctor::doctor).merge(post(doctor::examine)))
}
