//! Console sessions. The browser holds a random token, and the database stores its hash. A session ends after 30 idle
//! minutes, after twelve hours, or when its account has five newer sessions.

use std::sync::Arc;

use axum::{
    extract::FromRequestParts,
    http::{Method, StatusCode, header, request::Parts},
    response::{IntoResponse, Response},
};
use sha2::{Digest, Sha256};

pub(super) use super::repository::accounts::end_provider_sessions;
use super::{
    Console,
    guard::cookie,
    repository::accounts::{self, NewSession, Session},
    site,
    table_params::TableParams,
    unmask_grant, view,
    viewer::{FLASH, Viewer},
};
use auth::{
    oidc::random_token,
    role::{Permission, Role},
};
use db::{Error, Store};
use model::clock;

/// Name of the session cookie.
pub(super) const COOKIE: &str = "civilhub_session";
/// Maximum session lifetime, in seconds.
pub(super) const LIFE_SECONDS: i64 = 12 * 3600;
const IDLE_MILLIS: i64 = 30 * 60 * 1000;
/// Minimum interval between updates of a session's last-used time, in milliseconds.
const TOUCH_INTERVAL_MILLIS: i64 = 60 * 1000;
const MAX_SESSIONS: i64 = 5;

impl FromRequestParts<Arc<Console>> for Viewer {
    type Rejection = Response;

    async fn from_request_parts(parts: &mut Parts, console: &Arc<Console>) -> Result<Self, Response> {
        let anonymous = Self::anonymous(parts);
        let Some(token) = cookie(&parts.headers, COOKIE).filter(|token| token.len() == 64) else { return Err(to_login(parts)) };
        let id = hash(token);
        match find(&console.hub.store, &id).await {
            // A partner sees nothing of the console, and staff have no partner whose portal they could see.
            Ok(Some(session)) if (session.role == Role::Partner) != anonymous.is_in_portal() => Err(to_login(parts)),
            Ok(Some(Session { name, role, division, csrf, has_initial_password, partner, .. })) => {
                let table_params = TableParams::parse(parts.uri.query().unwrap_or_default(), &console.hub.keys);
                let separate_duties = console.hub.config.console.separate_duties;
                let mut viewer = Self {
                    name,
                    role,
                    separate_duties,
                    has_initial_password,
                    division,
                    csrf,
                    session: id,
                    table_params,
                    partner,
                    has_manual: console.has_manual,
                    ..anonymous
                };
                if viewer.is_blocked_from(parts.uri.path()) {
                    return Err(
                        (StatusCode::SEE_OTHER, [(header::LOCATION, format!("{}/password", viewer.base()))]).into_response()
                    );
                }
                if let Ok(snapshot) = console.dashboard_snapshot().await {
                    viewer.waits = snapshot.open.waits(&viewer);
                    viewer.display_names = Arc::clone(&snapshot.display_names);
                }
                if viewer.is_get {
                    let open = |message: &str| String::from_utf8(hex::decode(message).ok()?).ok();
                    viewer.flash = cookie(&parts.headers, FLASH).and_then(open).unwrap_or_default();
                    let reason = unmask_grant::reason(&console.hub.keys, &viewer.session, &viewer.path);
                    viewer.unmask_reason = reason.filter(|_| viewer.may(Permission::Unmask));
                }
                console.admit(&viewer.session).map_err(|fault| view::fault(&viewer, &fault))?;
                Ok(viewer)
            }
            Ok(None) => Err(to_login(parts)),
            Err(error) => Err(view::fault(&anonymous, &error.fault())),
        }
    }
}

/// Redirects a request without a valid session to the login page, which returns to the requested page after the login.
fn to_login(parts: &Parts) -> Response {
    let location = login_for(&Viewer::anonymous(parts).path, parts.method == Method::POST);
    (StatusCode::SEE_OTHER, [(header::LOCATION, location)]).into_response()
}

/// Builds the login URL that returns to `page` afterwards. `sent` says that the request was a form submission, so the login
/// page tells the user that it was not saved.
fn login_for(page: &str, sent: bool) -> String {
    let base = site::base_of(page);
    if matches!(page.strip_prefix(base), Some("" | "/login")) {
        return format!("{base}/login");
    }
    let page: String = url::form_urlencoded::byte_serialize(page.as_bytes()).collect();
    format!("{base}/login?page={page}{}", if sent { "&lost=1" } else { "" })
}

fn hash(token: &str) -> String {
    hex::encode(Sha256::digest(token.as_bytes()))
}

/// Loads the session `id` and updates its last-used time, at most once a minute. Returns `None` if it is unknown, its account
/// is disabled, or it has expired. An expired session is deleted.
async fn find(store: &Store, id: &str) -> Result<Option<Session>, Error> {
    let Some(session) = accounts::session(store, id).await? else { return Ok(None) };
    let now = clock::millis();
    // Use the absolute difference, so that a session started under a fast clock also expires.
    if now - session.created_at > LIFE_SECONDS * 1000 || (now - session.seen_at).abs() > IDLE_MILLIS {
        end(store, id).await?;
        return Ok(None);
    }
    if now - session.seen_at > TOUCH_INTERVAL_MILLIS {
        accounts::touch_session(store, id, now).await?;
    }
    Ok(Some(session))
}

/// Creates a session for the account `name`, deletes expired and surplus sessions, and returns the cookie token. `sid` and the
/// encrypted `token` come from the OIDC provider, and are empty for a local account.
pub(super) async fn begin(store: &Store, name: &str, sid: &str, token: String) -> Result<String, Error> {
    let (cookie_token, now) = (random_token(), clock::millis());
    let mut tx = store.begin().await?;
    let session = NewSession { id: hash(&cookie_token), name, csrf: random_token(), at: now, sid, token };
    accounts::insert_session(&mut tx, session).await?;
    accounts::prune_sessions(&mut tx, name, now - LIFE_SECONDS * 1000, now - IDLE_MILLIS, MAX_SESSIONS).await?;
    tx.commit().await?;
    Ok(cookie_token)
}

/// Ends a session. Returns the encrypted OIDC token that it was started with, if any.
pub(super) async fn end(store: &Store, id: &str) -> Result<Option<String>, Error> {
    let mut tx = store.begin().await?;
    let token = accounts::delete_session(&mut tx, id).await?;
    tx.commit().await?;
    Ok(token.filter(|token| !token.is_empty()))
}

#[cfg(test)]
mod tests {
    use super::{
        super::{Role, account, totp, viewer::page_of},
        *,
    };
    use settings::keys::Keys;

    #[tokio::test]
    async fn initial_password_allows_only_the_password_page() {
        let dir = tempfile::tempdir().unwrap();
        let (store, keys) = (Store::scratch(dir.path()).await.unwrap(), Keys::dry_run());
        let (initial, chosen) = ("a password of some length", "another password of length");
        let parts = axum::http::Request::new(()).into_parts().0;
        let blocked = async |separate_duties: bool| {
            let token = begin(&store, "li.wei", "", String::new()).await.unwrap();
            let has_initial_password = find(&store, &hash(&token)).await.unwrap().unwrap().has_initial_password;
            let viewer = Viewer { separate_duties, has_initial_password, ..Viewer::anonymous(&parts) };
            ["/console/citizens", "/console/password", "/console/logout"].map(|path| viewer.is_blocked_from(path))
        };
        let new = account::NewAccount { name: "li.wei", role: Role::Auditor, division: "220000", password: initial };
        account::add(&store, &keys, &new, "zhao").await.unwrap();
        assert_eq!((blocked(true).await, blocked(false).await), ([true, false, false], [false; 3]));
        let sealed = store.read("SELECT totp FROM console_user", &[]).await.unwrap()[0].text(0);
        let code = totp::code(&keys.open(&sealed).unwrap(), totp::step(clock::millis()));
        assert!(account::change_password(&store, &keys, "li.wei", "", initial, &code, initial).await.is_err());
        account::change_password(&store, &keys, "li.wei", "", initial, &code, chosen).await.unwrap();
        assert_eq!(blocked(true).await, [false; 3]);
        account::reset(&store, &keys, "li.wei", initial, "zhao").await.unwrap();
        assert_eq!(blocked(true).await, [true, false, false]);
    }

    #[test]
    fn form_after_session_expiry_returns_to_its_page() {
        assert_eq!(login_for("/console/alerts/1", true), "/console/login?page=%2Fconsole%2Falerts%2F1&lost=1");
        assert_eq!(login_for("/console/alerts/1", false), "/console/login?page=%2Fconsole%2Falerts%2F1");
        for form in ["/console/logout", "/console/find", "/console/filter"] {
            assert_eq!(login_for(page_of(form), true), "/console/login");
        }
    }
}
