//! An officer at the console of a running hub.

use std::{
    net::SocketAddr,
    sync::atomic::{AtomicU32, Ordering},
};

use db::Store;
use model::clock;
use sha2::{Digest, Sha256};

/// The cookie of a new account of this role and division. Each call has a session of its own, so that none is told to slow down.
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

/// A page as such an account sees it.
pub async fn page(store: &Store, listen: SocketAddr, account: (&str, &str), path: &str) -> String {
    let request = super::http::builder().build().unwrap().get(format!("http://{listen}{path}"));
    let answer = request.header("cookie", session(store, account).await).send().await.unwrap();
    let (status, page) = (answer.status().as_u16(), answer.text().await.unwrap());
    assert_eq!(status, 200, "{page}");
    page
}

async fn send(
    store: &Store,
    listen: SocketAddr,
    account: (&str, &str),
    path: &str,
    fields: &[(&str, &str)],
) -> reqwest::Response {
    let form = url::form_urlencoded::Serializer::new(String::new()).append_pair("csrf", "own").extend_pairs(fields).finish();
    let client = super::http::builder().redirect(reqwest::redirect::Policy::none()).build().unwrap();
    let request = client.post(format!("http://{listen}{path}")).header("cookie", session(store, account).await);
    request.header("content-type", "application/x-www-form-urlencoded").body(form).send().await.unwrap()
}

/// Sends a form: the status of the answer, and where it leads.
pub async fn post(
    store: &Store,
    listen: SocketAddr,
    account: (&str, &str),
    path: &str,
    fields: &[(&str, &str)],
) -> (u16, String) {
    let answer = send(store, listen, account, path, fields).await;
    let location = answer.headers().get("location").map(|location| location.to_str().unwrap().to_owned());
    (answer.status().as_u16(), location.unwrap_or_default())
}

/// Where the search in the header leads it: the links of its tables, or the address of a redirect.
pub async fn search(store: &Store, listen: SocketAddr, account: (&str, &str), word: &str) -> Vec<String> {
    let answer = send(store, listen, account, "/console/find", &[("q", word)]).await;
    if let Some(location) = answer.headers().get("location") {
        return vec![location.to_str().unwrap().to_owned()];
    }
    let (status, page) = (answer.status().as_u16(), answer.text().await.unwrap());
    assert_eq!(status, 200, "{page}");
    let tables = page.split("<tbody").skip(1).map(|rest| rest.split("</tbody>").next().unwrap());
    tables.flat_map(|rows| rows.split("href=\"").skip(1)).map(|rest| rest.split('"').next().unwrap().to_owned()).collect()
}
