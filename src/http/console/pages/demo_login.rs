//! The link that opens the demo's console, or a partner's portal, without a password.

use std::sync::Arc;

use axum::{
    extract::{Request, State},
    http::HeaderMap,
    response::Response,
};
use subtle::ConstantTimeEq;

use super::login::session_redirect;
use crate::{
    Console, WRONG_ACCOUNT,
    access::not_found,
    account::{self, NewAccount},
    form::Fields,
    guard, login_log, session, view,
    viewer::Viewer,
};
use auth::{oidc::random_token, role::Role};
use errors::Fault;

/// Handles `GET /console/login/demo?token=…` and `GET /portal/login/demo?token=…&partner=…`.
pub(super) async fn enter(State(console): State<Arc<Console>>, request: Request) -> Response {
    let (parts, _) = request.into_parts();
    let (viewer, fields) = (Viewer::anonymous(&parts), Fields::parse(parts.uri.query().unwrap_or_default().as_bytes()));
    match begin_session(&console, &viewer, &parts.headers, &fields).await {
        Ok(token) => session_redirect("", &token, viewer.base()),
        Err(fault) => view::fault(&viewer, &fault),
    }
}

async fn begin_session(console: &Console, viewer: &Viewer, headers: &HeaderMap, fields: &Fields) -> Result<String, Fault> {
    let (store, keys) = (&console.hub.store, &console.hub.keys);
    let token = console.hub.demo_token.get().ok_or_else(not_found)?;
    let is_local = guard::secure(headers, false).is_empty() && !headers.contains_key("x-forwarded-for");
    if !is_local || !bool::from(token.as_bytes().ct_eq(fields.get("token").as_bytes())) {
        return Err(not_found());
    }
    // Nobody learns this password, so only the link opens the account.
    let password = random_token();
    let (name, created) = if viewer.is_in_portal() {
        let partner = console.hub.agreements.partner(fields.get("partner")).ok_or_else(not_found)?;
        let name: String = format!("demo.{}", partner.slug).chars().take(32).collect();
        let created = account::add_for_partner(store, keys, &name, &partner.slug, &password, "demo").await;
        (name, created)
    } else {
        let new = NewAccount { name: "demo", role: Role::Administrator, division: "220000", password: &password };
        (new.name.to_owned(), account::add(store, keys, &new, "demo").await)
    };
    created.map(drop).or_else(|fault| if fault.code == WRONG_ACCOUNT { Ok(()) } else { Err(fault) })?;
    login_log::record_session(store, keys, &name, login_log::ENTERED).await?;
    session::begin(store, &name, "", String::new()).await.map_err(|error| error.fault())
}
