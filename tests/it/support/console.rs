//! Helpers for using the console of a running hub.

use std::{
    net::SocketAddr,
    sync::atomic::{AtomicU32, Ordering},
};

use db::Store;
use model::clock;
use sha2::{Digest, Sha256};

/// Returns the session cookie of a new account with this role and division. Each call gets its own session to avoid the rate
/// limit.
async fn session(store: &Store, (role, division): (&str, &str)) -> String {
    static SESSIONS: AtomicU32 = AtomicU32::new(0);
    let serial = SESSIONS.fetch_add(1, Ordering::Relaxed);
    let (name, cookie) = (format!("officer{serial}"), format!("{serial:064}"));
    let sql = "INSERT INTO console_user (name, role, division, password, totp, totp_step, state, failures, locked_until, created_at) \
               VALUES ($1, $2, $3, '', '', 0, 'active', 0, 0, 0)";
    store.write(sql, &[name.as_str().into(), role.into(), division.into()]).await.unwrap();
    let sql = "INSERT INTO console_session (id, name, csrf, created_at, seen_at) VALUES ($1, $2, 'own', $3, $3)";
    let id = hex::encode(Sha256::digest(cookie.as_bytes()));
    store.write(sql, &[id.into(), name.into(), clock::millis().into()]).await.unwrap();
    format!("civilhub_session={cookie}")
}

/// Fetches a page as such an account.
pub async fn page(store: &Store, listen: SocketAddr, account: (&str, &str), path: &str) -> String {
    fetch(listen, &session(store, account).await, path).await
}

/// Fetches a page unmasked, with this reason.
pub async fn unmasked(store: &Store, listen: SocketAddr, account: (&str, &str), path: &str, reason: &str) -> String {
    let cookie = session(store, account).await;
    let response = send(listen, &cookie, "/console/unmask", &[("back", path), ("reason", reason)]).await;
    fetch(listen, &cookie, response.headers()["location"].to_str().unwrap()).await
}

/// Returns the text of each table row on a page, with `|` between the cells.
pub fn rows(page: &str) -> Vec<String> {
    let text = |html: &str| html.split('<').filter_map(|part| Some(part.split_once('>')?.1.trim())).collect::<String>();
    let cells = |row: &str| row.split("</tr>").next().unwrap().split("<td").skip(1).map(text).collect::<Vec<_>>().join("|");
    page.split("<tr").skip(1).map(cells).collect()
}

async fn fetch(listen: SocketAddr, cookie: &str, path: &str) -> String {
    let request = super::http::builder().build().unwrap().get(format!("http://{listen}{path}"));
    let response = request.header("cookie", cookie).send().await.unwrap();
    let (status, page) = (response.status().as_u16(), response.text().await.unwrap());
    assert_eq!(status, 200, "{page}");
    page
}

async fn send(listen: SocketAddr, cookie: &str, path: &str, fields: &[(&str, &str)]) -> reqwest::Response {
    let form = url::form_urlencoded::Serializer::new(String::new()).append_pair("csrf", "own").extend_pairs(fields).finish();
    let client = super::http::builder().redirect(reqwest::redirect::Policy::none()).build().unwrap();
    let request = client.post(format!("http://{listen}{path}")).header("cookie", cookie);
    request.header("content-type", "application/x-www-form-urlencoded").body(form).send().await.unwrap()
}

/// Posts a form and returns the status and the redirect location.
pub async fn post(
    store: &Store,
    listen: SocketAddr,
    account: (&str, &str),
    path: &str,
    fields: &[(&str, &str)],
) -> (u16, String) {
    let response = send(listen, &session(store, account).await, path, fields).await;
    let location = response.headers().get("location").map(|location| location.to_str().unwrap().to_owned());
    (response.status().as_u16(), location.unwrap_or_default())
}

/// Uses the header's search box. Returns the links in the result tables, or the redirect location.
pub async fn search(store: &Store, listen: SocketAddr, account: (&str, &str), query: &str) -> Vec<String> {
    let cookie = session(store, account).await;
    let mut response = send(listen, &cookie, "/console/find", &[("q", query)]).await;
    while let Some(location) = response.headers().get("location").map(|location| location.to_str().unwrap().to_owned()) {
        if !location.starts_with("/console/records?term=") {
            return vec![location];
        }
        let client = super::http::builder().redirect(reqwest::redirect::Policy::none()).build().unwrap();
        response = client.get(format!("http://{listen}{location}")).header("cookie", &cookie).send().await.unwrap();
    }
    let (status, page) = (response.status().as_u16(), response.text().await.unwrap());
    assert_eq!(status, 200, "{page}");
    let tables = page.split("<tbody").skip(1).map(|rest| rest.split("</tbody>").next().unwrap());
    tables.flat_map(|rows| rows.split("href=\"").skip(1)).map(|rest| rest.split('"').next().unwrap().to_owned()).collect()
}
