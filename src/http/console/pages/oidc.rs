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
        provisioning::{provision, revoke_identity},
        session,
        site::{CONSOLE, safe_return_path},
        view::fault,
        viewer::Viewer,
    },
    login::session_redirect,
};
use auth::oidc::{LOGIN_TIMEOUT_SECONDS, NO_ACCOUNT, NO_PROVIDER, Provider, TOKEN};
use errors::Fault;
use sources::http_push::body::read_limited;

/// Name of the cookie that holds the login state while the browser is at the provider.
const COOKIE: &str = "civilhub_oidc";

/// Handles `GET /console/login/oidc?page=/console/…`: starts an OIDC login by setting the login state cookie and redirecting to
/// the identity provider.
pub(in super::super) async fn begin(State(console): State<Arc<Console>>, request: Request) -> Response {
    let (parts, _) = request.into_parts();
    let fields = Fields::parse(parts.uri.query().unwrap_or_default().as_bytes());
    let begun = async {
        let provider = console.provider.as_ref().ok_or_else(not_found)?;
        provider.begin(&console.hub.keys, &safe_return_path(fields.get("page"))).await
    };
    match begun.await {
        Ok((location, state)) => {
            let cookie = format!(
                "{COOKIE}={state}; Path=/console/login/oidc; HttpOnly; SameSite=Lax; Max-Age={LOGIN_TIMEOUT_SECONDS}{}",
                state_cookie_secure(&parts.headers, redirect_uses_tls(&console))
            );
            (StatusCode::SEE_OTHER, [(header::SET_COOKIE, cookie), (header::LOCATION, location)]).into_response()
        }
        Err(error) => failed(&parts, &error),
    }
}

/// Returns whether the configured redirect URL uses HTTPS. The browser returns to that URL, whatever a proxy does to `Host`.
fn redirect_uses_tls(console: &Console) -> bool {
    console.provider.as_ref().is_some_and(Provider::redirect_uses_tls)
}

/// Returns `; Secure` or an empty string, as the attribute for the OIDC login state cookie. A login may start on a plain HTTP
/// page even if it returns over TLS, and the browser would drop a `Secure` cookie there.
fn state_cookie_secure(headers: &HeaderMap, redirect_uses_tls: bool) -> &'static str {
    let is_plain = headers.get(header::REFERER).is_some_and(|page| page.as_bytes().starts_with(b"http:"));
    secure(headers, redirect_uses_tls && !is_plain)
}

/// Renders a short error page for a failed OIDC login, and logs the error if an operator can fix it. These errors contain no
/// token or personal data.
fn failed(parts: &Parts, error: &Fault) -> Response {
    if matches!(error.code, NO_PROVIDER | TOKEN | NO_ACCOUNT | WRONG_ACCOUNT) {
        tracing::warn!(reason = %error, "an OIDC login failed");
    }
    fault(&Viewer::anonymous(parts), error)
}

/// Handles `GET /console/login/oidc/back?code=…&state=…`: completes the login and starts a session.
pub(in super::super) async fn finish(State(console): State<Arc<Console>>, request: Request) -> Response {
    let (parts, _) = request.into_parts();
    let mut response = match enter(&console, &parts.headers, parts.uri.query().unwrap_or_default()).await {
        Ok((token, page)) => session_redirect(secure(&parts.headers, redirect_uses_tls(&console)), &token, &page),
        Err(error) => failed(&parts, &error),
    };
    // The state cookie is single-use, so clear it whatever the outcome.
    let expired_cookie = format!("{COOKIE}=; Path=/console/login/oidc; HttpOnly; SameSite=Lax; Max-Age=0");
    if let Ok(expired_cookie) = expired_cookie.parse() {
        response.headers_mut().append(header::SET_COOKIE, expired_cookie);
    }
    response
}

async fn enter(console: &Console, headers: &HeaderMap, query: &str) -> Result<(String, String), Fault> {
    let provider = console.provider.as_ref().ok_or_else(not_found)?;
    console.admit_login(CONSOLE)?;
    let fields = Fields::parse(query.as_bytes());
    let (store, keys) = (&console.hub.store, &console.hub.keys);
    let params = auth::oidc::Callback { state: fields.get("state"), code: fields.get("code"), error: fields.get("error") };
    let login = provider.finish(keys, cookie(headers, COOKIE).unwrap_or_default(), params).await;
    if login.as_ref().is_err_and(|error| error.code == TOKEN) {
        login_log::record_rejection(store, keys, "", login_log::NOT_ACCEPTED).await?;
    }
    let login = login?;
    if login.user.is_err() {
        revoke_identity(store, keys, &login.origin).await?;
    }
    let guest = login.user?;
    let name = provision(store, keys, &guest).await?;
    let token =
        session::begin(store, &name, &login.sid, keys.seal(login.token.as_bytes())).await.map_err(|error| error.fault())?;
    login_log::record_session(store, keys, &name, login_log::BY_PROVIDER).await?;
    Ok((token, safe_return_path(&login.page)))
}

/// Handles `POST /console/login/oidc/logout`: ends sessions at the provider's request (OpenID Connect Back-Channel Logout).
pub(in super::super) async fn back_channel_logout(State(console): State<Arc<Console>>, body: axum::body::Body) -> Response {
    let fields = Fields::parse(&read_limited(body, crate::form_errors::MAX_FORM_BYTES).await.unwrap_or_default());
    let result = async {
        let provider = console.provider.as_ref().ok_or_else(not_found)?;
        let (sid, origin) = provider.verify_logout_token(fields.get("logout_token")).await?;
        session::end_provider_sessions(&console.hub.store, &sid, &origin).await.map_err(|error| error.fault())
    };
    match result.await {
        Ok(_) => StatusCode::OK.into_response(),
        Err(error) => (StatusCode::BAD_REQUEST, error.to_string()).into_response(),
    }
}

#[cfg(test)]
mod tests {
    use axum::http::HeaderValue;

    use super::*;

    /// A proxy may replace `Host`, so the configured redirect URL decides.
    #[test]
    fn state_cookie_is_secure_unless_the_login_page_is_plain_http() {
        for (redirect_uses_tls, page, expected) in [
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
            assert_eq!(state_cookie_secure(&headers, redirect_uses_tls), expected, "{page:?}");
        }
    }
}
