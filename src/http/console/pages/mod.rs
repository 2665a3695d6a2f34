//! The console's pages and their routes.

mod accounts;
mod adapter_pages;
mod alerts;
mod approvals;
mod audit_log;
mod books;
mod bulk_unmask;
mod changes;
mod citizens;
mod controls;
mod decisions;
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
mod oidc;
mod partners;
mod password;
mod payload;
mod record_trace;
mod records;
mod reviews;
mod topology;
mod verifications;

use std::sync::Arc;

use axum::{Router, extract::DefaultBodyLimit, middleware, response::Redirect};

pub(super) use adapter_pages::AdapterDocs;
pub(super) use audit_log::LedgerCheckState;
pub(super) use doctor::DoctorRun;

use super::{Console, guard};
use runtime::Hub;
use server::methods::{any, get, post};

/// Maximum size of a form body, in bytes.
const MAX_FORM_BYTES: usize = 64 * 1024;

/// Returns the console's routes, all under `/console`.
pub fn routes(hub: Arc<Hub>) -> Router {
    Router::new()
        .merge(login_routes())
        .route("/console", get(home::home_page))
        .route("/console/find", post(home::find))
        .route("/console/filter", post(home::filter))
        .route("/console/monitor", get(monitor::overview))
        .route("/console/topology", get(topology::topology))
        .route("/console/map", get(map::map))
        .route("/console/records", get(records::find).merge(post(records::search)))
        .route("/console/records/{event}", get(record_trace::one).merge(post(record_trace::unmask)))
        .route("/console/failures", get(failures::groups))
        .route("/console/failures/group", get(failures::group))
        .route("/console/failures/replay", post(failures::replay))
        .route("/console/failures/stop", post(failures::stop))
        .route("/console/requests", post(approvals::decide))
        .route("/console/sights", post(bulk_unmask::ask))
        .route("/console/sights/{id}", post(bulk_unmask::show_approved))
        .route("/console/reviews", get(reviews::reviews))
        .route("/console/reviews/{id}", get(reviews::review).merge(post(reviews::answer)))
        .route("/console/reviews/{id}/unmask", post(reviews::unmask_review))
        .route("/console/changes", get(changes::list))
        .route("/console/changes/{id}", get(changes::one).merge(post(changes::undo)))
        .route("/console/citizens", get(citizens::citizen).merge(post(citizens::unmask_citizen)))
        .route("/console/books", get(books::books))
        .route("/console/disasters", get(disasters::list))
        .route("/console/disasters/{event}", get(disasters::one).merge(post(disasters::act)))
        .route("/console/disasters/{event}/sheet", get(disasters::sheet))
        .route("/console/disasters/{event}/ministry", get(disasters::ministry).merge(post(disasters::send)))
        .route("/console/disasters/{event}/{report}", get(disasters::report))
        .route("/console/alerts", get(alerts::list))
        .route("/console/alerts/{id}", get(alerts::one).merge(post(alerts::act)))
        .route("/console/checks", get(verifications::list))
        .route("/console/checks/{request}", get(verifications::detail::one).merge(post(verifications::detail::remind)))
        .route("/console/disputes", get(disputes::list).merge(post(disputes::begin)))
        .route("/console/disputes/{id}", get(disputes::one).merge(post(disputes::reply)))
        .route("/console/disputes/{id}/unmask", post(disputes::unmask))
        .route("/console/password", get(password::page).merge(post(password::change)))
        .route("/console/accounts", get(accounts::list).merge(post(accounts::change)))
        .route("/console/ledger", get(audit_log::ledger).merge(post(audit_log::check)))
        .route("/console/adapters", get(adapter_pages::adapters))
        .route("/console/adapters/{slug}", get(adapter_pages::adapter).merge(post(controls::control_system)))
        .route("/console/partners", get(partners::list))
        .route("/console/partners/{slug}", get(partners::detail::one).merge(post(controls::control_receiver)))
        .route("/console/catalogue", get(adapter_pages::catalogue))
        .route("/console/doctor", get(doctor::doctor).merge(post(doctor::examine)))
        .route("/console/", get(|| async { Redirect::to("/console") }))
        .route("/console/{*rest}", any(home::no_page))
        .layer(DefaultBodyLimit::max(MAX_FORM_BYTES))
        .layer(middleware::from_fn(server::export_limit::limit_exports))
        .layer(middleware::from_fn(server::cancel_safe::forms))
        .layer(middleware::from_fn(guard::headers))
        .with_state(Console::new(hub))
}

fn login_routes() -> Router<Arc<Console>> {
    Router::new()
        .route("/console/login", get(login::page).merge(post(login::enter)))
        .route("/console/login/oidc", get(oidc::begin))
        .route("/console/login/oidc/back", get(oidc::finish))
        .route("/console/login/oidc/logout", post(oidc::back_channel_logout))
        .route("/console/logout", post(login::leave))
        .route("/console/language", get(login::language))
        .route("/console/style.css", get(login::style))
        .route("/console/icon.svg", get(login::icon))
}
