//! Single sign-on through the department's OpenID Connect provider, including logout initiated by the provider.

use std::sync::Arc;

use axum::{
    extract::{Request, State},
    http::{HeaderMap, StatusCode, header, request::Parts},
    response::{IntoResponse, Response},
};

use super::{
    super::{
        Console, WRONG_ACCOUNT,
        access::not_found,
        form::Fields,
        guard::{cookie, secure},
        login_log,
        provisioning::{revoke_identity, welcome},
        session::{self, Viewer},
        view::fault,
    },
    login::{safe_return_path, session_redirect},
};
use auth::oidc::{LOGIN_TIMEOUT_SECONDS, NO_ACCOUNT, NO_PROVIDER, Provider, TOKEN};
use errors::Fault;
use sources::http_push::body::read_limited;

/// Name of the cookie that holds the login state while the browser is at the provider.
const COOKIE: &str = "civilhub_oidc";

/// Handles `GET /console/login/oidc?page=/console/…`: redirects to the provider.
pub(in super::super) async fn begin(State(console): State<Arc<Console>>, request: Request) -> Response {
    let (parts, _) = request.into_parts();
    let fields = Fields::parse(parts.uri.query().unwrap_or_default().as_bytes());
    let begun = async {
        let provider = console.provider.as_ref().ok_or_else(not_found)?;
        provider.begin(&console.hub.keys, &safe_return_path(fields.get("page"))).await
    };
    match begun.await {
        Ok((location, kept)) => {
            let cookie = format!(
                "{COOKIE}={kept}; Path=/console/login/oidc; HttpOnly; SameSite=Lax; Max-Age={LOGIN_TIMEOUT_SECONDS}{}",
                state_cookie_secure(&parts.headers, is_back_by_tls(&console))
            );
            (StatusCode::SEE_OTHER, [(header::SET_COOKIE, cookie), (header::LOCATION, location)]).into_response()
        }
        Err(found) => failed(&parts, &found),
    }
}

/// Returns whether the configured redirect URL uses HTTPS. The browser returns to that URL, whatever a proxy does to `Host`.
fn is_back_by_tls(console: &Console) -> bool {
    console.provider.as_ref().is_some_and(Provider::redirect_uses_tls)
}

/// Returns the `Secure` attribute for the state cookie. A login may start on a plain HTTP page even if it returns over TLS,
/// and the browser would drop a `Secure` cookie there.
fn state_cookie_secure(headers: &HeaderMap, is_back_by_tls: bool) -> &'static str {
    let is_plain = headers.get(header::REFERER).is_some_and(|page| page.as_bytes().starts_with(b"http:"));
    secure(headers, is_back_by_tls && !is_plain)
}

/// Renders a short error page, and logs errors that an operator can fix. These errors contain no token or personal data.
fn failed(parts: &Parts, found: &Fault) -> Response {
    if matches!(found.code, NO_PROVIDER | TOKEN | NO_ACCOUNT | WRONG_ACCOUNT) {
        tracing::warn!(reason = %found, "a login by the provider has failed");
    }
    fault(&Viewer::anonymous(parts), found)
}

/// Handles `GET /console/login/oidc/back?code=…&state=…`: completes the login and starts a session.
pub(in super::super) async fn finish(State(console): State<Arc<Console>>, request: Request) -> Response {
    let (parts, _) = request.into_parts();
    let mut response = match enter(&console, &parts.headers, parts.uri.query().unwrap_or_default()).await {
        Ok((word, page)) => session_redirect(secure(&parts.headers, is_back_by_tls(&console)), &word, &page),
        Err(found) => failed(&parts, &found),
    };
    // The state cookie is single-use, so clear it whatever the outcome.
    let gone = format!("{COOKIE}=; Path=/console/login/oidc; HttpOnly; SameSite=Lax; Max-Age=0");
    if let Ok(gone) = gone.parse() {
        response.headers_mut().append(header::SET_COOKIE, gone);
    }
    response
}

async fn enter(console: &Console, headers: &HeaderMap, query: &str) -> Result<(String, String), Fault> {
    let provider = console.provider.as_ref().ok_or_else(not_found)?;
    console.admit_login()?;
    let fields = Fields::parse(query.as_bytes());
    let (store, keys) = (&console.hub.store, &console.hub.keys);
    let said = ["state", "code", "error"].map(|name| fields.get(name));
    let came = provider.finish(keys, cookie(headers, COOKIE).unwrap_or_default(), said).await;
    if came.as_ref().is_err_and(|found| found.code == TOKEN) {
        login_log::record_rejection(store, keys, "", login_log::NOT_ACCEPTED).await?;
    }
    let came = came?;
    if came.guest.is_err() {
        revoke_identity(store, keys, &came.origin).await?;
    }
    let guest = came.guest?;
    let name = welcome(store, keys, &guest).await?;
    let word =
        session::begin(store, &name, (&came.sid, keys.seal(came.token.as_bytes()))).await.map_err(|error| error.fault())?;
    login_log::record_session(store, keys, &name, login_log::BY_PROVIDER).await?;
    Ok((word, safe_return_path(&came.page)))
}

/// Returns the provider's logout URL for the encrypted ID token `sealed`.
pub(super) async fn provider_logout_url(console: &Console, provider: &Provider, sealed: &str) -> Option<String> {
    let token = String::from_utf8(console.hub.keys.open(sealed)?).ok()?;
    provider.logout_url(&token).await
}

/// Handles `POST /console/login/oidc/logout`: ends sessions at the provider's request (OpenID Connect Back-Channel Logout).
pub(in super::super) async fn back_channel_logout(State(console): State<Arc<Console>>, body: axum::body::Body) -> Response {
    let fields = Fields::parse(&read_limited(body, super::MAX_FORM_BYTES).await.unwrap_or_default());
    let done = async {
        let provider = console.provider.as_ref().ok_or_else(not_found)?;
        let (sid, origin) = provider.verify_logout_token(fields.get("logout_token")).await?;
        session::end_provider_sessions(&console.hub.store, &sid, &origin).await.map_err(|error| error.fault())
    };
    match done.await {
        Ok(_) => StatusCode::OK.into_response(),
        Err(found) => (StatusCode::BAD_REQUEST, found.to_string()).into_response(),
    }
}

#[cfg(test)]
mod tests {
    use axum::http::HeaderValue;

    use super::*;

    /// Behind a proxy that replaced the host no cookie of such a login was secure.
    #[test]
    fn the_address_of_the_settings_makes_the_cookie_secure_where_the_browser_keeps_it() {
        for (is_back_by_tls, page, expected) in [
            (true, None, "; Secure"),
            (true, Some("https://hub.example/console/login"), "; Secure"),
            (true, Some("http://hub.example/console/login"), ""),
            (false, None, ""),
        ] {
            let mut headers = HeaderMap::new();
            headers.insert(header::HOST, HeaderValue::from_static("127.0.0.1:8080"));
            if let Some(page) = page {
                headers.insert(header::REFERER, HeaderValue::from_static(page));
            }
            assert_eq!(state_cookie_secure(&headers, is_back_by_tls), expected, "{page:?}");
        }
    }
}
