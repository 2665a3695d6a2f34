//! Login, logout and language selection, for both the console and the partner portal.

use std::sync::Arc;

use axum::{
    extract::{RawQuery, Request, State},
    http::{HeaderMap, StatusCode, header},
    response::{AppendHeaders, IntoResponse, Response},
};

use super::super::{
    Console, account,
    form::{Fields, SubmittedForm, foreign_form_error, is_same_origin},
    form_errors::MAX_FORM_BYTES,
    guard::{cookie, drops_cookies, secure},
    i18n::Lang,
    login_log, password,
    repository::accounts,
    session::{self, COOKIE, LIFE_SECONDS},
    site::{self, PORTAL, safe_return_path},
    typed_input::normalize_input,
    view::{Button, Form, Input, Page, Part, fault, render},
    viewer::{LANGUAGE, Viewer},
};
use auth::{oidc::Provider, role::Role};
use errors::Fault;
use model::china::text::compact_upper;
use sources::http_push::body::read_limited;

/// Handles `GET /console/login?page=/console/…`: shows the login form.
pub(in super::super) async fn page(State(console): State<Arc<Console>>, request: Request) -> Response {
    let (parts, _) = request.into_parts();
    let viewer = Viewer::anonymous(&parts);
    let fields = Fields::parse(parts.uri.query().unwrap_or_default().as_bytes());
    let provider = console.provider.is_some() && !viewer.is_in_portal();
    let none = !provider && !viewer.is_in_portal() && !account::any_active(&console.hub.store).await.unwrap_or(true);
    let mut page = login_page(viewer.lang, &page_after_login(&viewer, &fields), provider, none, false);
    if fields.non_empty("lost").is_some() {
        let text = viewer.lang.t(
            "登录已失效，刚才提交的内容没有保存。请重新登录后再次提交。",
            "Your session has expired, and your submission was not saved. Log in and submit it again.",
        );
        page.parts.insert(0, Part::Note { look: "bad", text: text.to_owned() });
    }
    if drops_cookies(&parts.headers) {
        let text = viewer.lang.t(
            "当前地址未加密（http://），浏览器无法保持登录。请改用以 https:// 开头的地址；如没有，请系统管理员配置带 TLS 的反向代理。",
            "This address is not encrypted (http://), so the browser cannot keep a session. Use the https:// address, or \
             ask the administrator to set up a reverse proxy with TLS.",
        );
        page.parts.insert(0, Part::Note { look: "bad", text: text.to_owned() });
    }
    render(&viewer, page, StatusCode::OK)
}

/// Returns the page that the user asked for, or the first page if that is not on the site that the user logs in to.
fn page_after_login(viewer: &Viewer, fields: &Fields) -> String {
    let page = safe_return_path(fields.get("page"));
    if site::base_of(&page) == viewer.base() { page } else { viewer.base().to_owned() }
}

/// Builds the login page. `then` is the page to open afterwards. `provider` adds the OIDC login link, `no_accounts` the notice
/// that no account exists yet, and `failed` the notice of a failed login.
fn login_page(lang: Lang, then: &str, provider: bool, no_accounts: bool, failed: bool) -> Page {
    let mut page = Page::new(lang.t("登录", "Log in"));
    if provider {
        let href =
            format!("/console/login/oidc?page={}", url::form_urlencoded::byte_serialize(then.as_bytes()).collect::<String>());
        page = page
            .with(Part::Link {
                text: lang.t("统一身份认证登录", "Log in with the department's account").to_owned(), href
            });
    }
    if no_accounts {
        let text = lang.t(
            "还没有账号。请系统管理员在服务器上建立第一个账号",
            "There are no accounts yet. On the hub's server, run: civilhub console user add <name> --role administrator \
             --division 220000",
        );
        page = page.note("", text);
    }
    if failed {
        let text =
            lang.t("用户名、密码或验证码不正确，或账号已锁定", "The name, password or code is wrong, or the account is locked");
        page = page.note("bad", text);
    }
    let line = |name, label: &str, kind, fill| Input::Line {
        name,
        label: label.to_owned(),
        value: String::new(),
        kind,
        fill,
        needed: true,
    };
    let inputs = vec![
        Input::hidden("page", then),
        line("name", lang.t("用户名", "Name"), "text", "username"),
        line("password", lang.t("密码", "Password"), "password", "current-password"),
        line("code", lang.t("验证码（六位）", "Code (six digits)"), "text", "one-time-code"),
    ];
    let buttons = vec![Button { name: "", value: "", label: lang.t("登录", "Log in").to_owned() }];
    let caption = lang.t("本系统账号", "Local account").to_owned();
    page.with(Part::Form(Form { caption, action: format!("{}/login", site::base_of(then)), method: "post", inputs, buttons }))
}

/// Handles `POST /console/login`: logs in with password and TOTP code.
pub(in super::super) async fn enter(State(console): State<Arc<Console>>, request: Request) -> Response {
    let (parts, body) = request.into_parts();
    let viewer = Viewer::anonymous(&parts);
    if !is_same_origin(&parts.headers) {
        return fault(&viewer, &foreign_form_error());
    }
    let Ok(bytes) = read_limited(body, MAX_FORM_BYTES).await else { return fault(&viewer, &foreign_form_error()) };
    let fields = Fields::parse(&bytes);
    let then = page_after_login(&viewer, &fields);
    match attempt(&console, viewer.base(), &fields).await {
        Ok(token) => session_redirect(secure(&parts.headers, false), &token, &then),
        Err(error) if error.code == super::super::LOGIN => render(
            &viewer,
            login_page(viewer.lang, &then, console.provider.is_some() && !viewer.is_in_portal(), false, true),
            StatusCode::UNAUTHORIZED,
        ),
        Err(error) => fault(&viewer, &error),
    }
}

/// Verifies the submitted account name, password and TOTP code, subject to the login rate limit, and returns the cookie token
/// of the new session.
async fn attempt(console: &Console, base: &str, fields: &Fields) -> Result<String, Fault> {
    console.admit_login(base)?;
    let secret = fields.get("password");
    let permit = console.password_permits.acquire().await;
    let secret = if secret.chars().count() > password::MAX_LENGTH { "" } else { secret };
    // Authenticator apps show the code in two groups, and a Chinese keyboard may type full-width digits.
    let code = compact_upper(fields.get("code"), 6);
    let name = normalize_input(fields.get("name"));
    // Each site knows only its own accounts. Otherwise the portal could be used to lock out officers.
    let found = accounts::credentials(&console.hub.store, &name).await.map_err(|error| error.fault())?;
    let name =
        if found.is_some_and(|found| (found.account.role == Role::Partner) == (base == PORTAL)) { name } else { String::new() };
    let verified_hash = account::login(&console.hub.store, &console.hub.keys, &name, secret, &code).await?;
    drop(permit);
    account::start_session(&console.hub.store, &console.hub.keys, &name, &verified_hash).await
}

/// Builds the response that sets the session cookie to `token` and redirects to `then`. `secure` is the cookie attribute `;
/// Secure`, or empty.
pub(super) fn session_redirect(secure: &str, token: &str, then: &str) -> Response {
    let base = site::base_of(then);
    let cookie = format!("{COOKIE}={token}; Path={base}; HttpOnly; SameSite=Lax; Max-Age={LIFE_SECONDS}{secure}");
    (StatusCode::SEE_OTHER, [(header::SET_COOKIE, cookie), (header::LOCATION, then.to_owned())]).into_response()
}

/// Handles `POST /console/logout`: ends the session, and the OIDC provider's session if there is one.
pub(in super::super) async fn leave(State(console): State<Arc<Console>>, form: SubmittedForm) -> Response {
    let token = match session::end(&console.hub.store, &form.viewer.session).await {
        Ok(token) => token,
        Err(error) => return fault(&form.viewer, &error.fault()),
    };
    // Continue despite an audit failure: the session is gone, the form cannot be resubmitted, and the provider's session must
    // still end.
    if let Err(error) =
        login_log::record_session(&console.hub.store, &console.hub.keys, &form.viewer.name, login_log::LOGGED_OUT).await
    {
        tracing::error!(code = %error.code, "cannot write a logout to the audit log");
    }
    let base = form.viewer.base();
    let expired_cookie = format!("{COOKIE}=; Path={base}; HttpOnly; SameSite=Lax; Max-Age=0");
    let onward = match (&console.provider, token) {
        (Some(provider), Some(token)) => provider_logout_url(&console, provider, &token).await,
        _ => None,
    };
    let Some(onward) = onward else {
        return (StatusCode::SEE_OTHER, [(header::SET_COOKIE, expired_cookie), (header::LOCATION, format!("{base}/login"))])
            .into_response();
    };
    // The CSP forbids a form to redirect to another host, so return a page that forwards there.
    let (viewer, lang) = (Viewer { name: String::new(), ..form.viewer }, form.viewer.lang);
    let text = lang.t("继续退出统一身份认证", "Also log out of the identity provider");
    let mut page = Page::new(lang.t("已退出", "Logged out")).with(Part::Link { text: text.to_owned(), href: onward.clone() });
    page.forward_to = Some(onward);
    ([(header::SET_COOKIE, expired_cookie)], render(&viewer, page, StatusCode::OK)).into_response()
}

/// Decrypts the session's ID token `sealed` and returns the URL that logs its user out at the OIDC provider. Returns `None` if
/// decryption fails or the provider offers no logout URL.
async fn provider_logout_url(console: &Console, provider: &Provider, sealed: &str) -> Option<String> {
    let token = String::from_utf8(console.hub.keys.open(sealed)?).ok()?;
    provider.logout_url(&token).await
}

/// Handles `GET /console/language?to=en&back=/console/…`: sets the language cookie.
pub(in super::super) async fn language(headers: HeaderMap, RawQuery(query): RawQuery) -> Response {
    let fields = Fields::parse(query.unwrap_or_default().as_bytes());
    let now = cookie(&headers, LANGUAGE).and_then(Lang::parse).unwrap_or_default();
    let lang = Lang::parse(fields.get("to")).unwrap_or(now);
    let set = format!("{LANGUAGE}={}; Path=/; SameSite=Lax; Max-Age=31536000{}", lang.code(), secure(&headers, false));
    // A cookie with a longer path would win over the new one.
    let narrower = format!("{LANGUAGE}=; Path=/console; Max-Age=0");
    let cookies = AppendHeaders([(header::SET_COOKIE, set), (header::SET_COOKIE, narrower)]);
    (StatusCode::SEE_OTHER, cookies, [(header::LOCATION, safe_return_path(fields.get("back")))]).into_response()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// County offices use old browsers, while the browser tests use a new one. This list covers common features, not all of CSS.
    #[test]
    fn stylesheet_needs_nothing_newer_than_chromium_86_or_firefox_78() {
        let sheet = include_str!("../style.css");
        let rules = [":is(", ":where(", ":has(", "&", "@layer", "@container", "width <", "width >"];
        let alignments = ["items: start", "items: end", "content: start", "content: end", "self: start", "self: end"];
        let values = ["inset:", "-inline:", "-block:", "aspect-ratio", "subgrid", "dvh", "color-mix(", "oklch("];
        for newer in rules.into_iter().chain(alignments).chain(values) {
            assert!(!sheet.contains(newer), "{newer}");
        }
    }

    #[test]
    fn return_path_stays_inside_the_console() {
        for path in ["/console", "/console/records?q=a%20b", "/console?again=10"] {
            assert_eq!(safe_return_path(path), path);
        }
        for path in [
            "",
            "//evil.example",
            "https://evil.example",
            "/consoles",
            "/console/\r\nX: y",
            "/console//evil.example",
            "/console/\\evil",
        ] {
            assert_eq!(safe_return_path(path), "/console", "{path}");
        }
    }
}
