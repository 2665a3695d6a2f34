//! OAuth tokens and cursor pagination.

use std::sync::Mutex;

use axum::{
    Router,
    extract::{Query, State},
    http::{HeaderMap, StatusCode},
    response::{IntoResponse, Response},
    routing::{get, post},
};

use super::{http::serve, *};

/// A server that issues tokens and cursors.
#[derive(Default)]
struct Server {
    rows: Mutex<Vec<Value>>,
    granted: AtomicUsize,
    rejected: AtomicUsize,
    /// The lifetime of a token in seconds. Zero means unspecified.
    lifetime: AtomicUsize,
    /// Tokens up to this number are rejected.
    revoked: AtomicUsize,
    /// The cursor and `since` of each page request.
    requests: Mutex<Vec<(String, Option<String>)>>,
    /// One item for each time that a cursor expires, naming how the server reports it.
    expire: Mutex<Vec<&'static str>>,
    /// If nonzero, the cursors form a loop.
    loops: AtomicUsize,
}

async fn token(State(server): State<Arc<Server>>, headers: HeaderMap, body: String) -> Response {
    // RFC 6749 encodes both before they go into the header: `hub:s%2Bcret`.
    let basic = headers.get("authorization").is_some_and(|value| value == "Basic aHViOnMlMkJjcmV0");
    let form = body.contains("client_id=hub&client_secret=s%2Bcret");
    if !(basic || form) || !body.contains("grant_type=client_credentials") {
        server.rejected.fetch_add(1, Ordering::SeqCst);
        return (StatusCode::UNAUTHORIZED, r#"{"error":"invalid_client"}"#).into_response();
    }
    let number = server.granted.fetch_add(1, Ordering::SeqCst) + 1;
    let lifetime = server.lifetime.load(Ordering::SeqCst);
    axum::Json(json!({"access_token": format!("t{number}"), "token_type": "Bearer", "expires_in": lifetime})).into_response()
}

async fn page(State(server): State<Arc<Server>>, Query(query): Query<BTreeMap<String, String>>, headers: HeaderMap) -> Response {
    let token: usize = headers
        .get("authorization")
        .and_then(|value| value.to_str().ok()?.strip_prefix("Bearer t")?.parse().ok())
        .unwrap_or_default();
    if token <= server.revoked.load(Ordering::SeqCst) {
        return StatusCode::UNAUTHORIZED.into_response();
    }
    let cursor = query.get("cursor").cloned().unwrap_or_default();
    let since = query.get("since").cloned();
    server.requests.lock().unwrap().push((cursor.clone(), since.clone()));
    if cursor == "c2"
        && let Some(how) = server.expire.lock().unwrap().pop()
    {
        return match how {
            "410" => StatusCode::GONE.into_response(),
            "400" => (StatusCode::BAD_REQUEST, r#"{"code":"CURSOR_GONE"}"#).into_response(),
            _ => axum::Json(json!({"code": "CURSOR_GONE", "list": []})).into_response(),
        };
    }
    let at: usize = cursor.trim_start_matches('c').parse().unwrap_or(0);
    let all = server.rows.lock().unwrap().clone();
    let size: usize = query["size"].parse().unwrap();
    let new = |row: &Value| since.as_deref().is_none_or(|since| row["updateTime"].as_str().unwrap() >= since);
    let rows: Vec<Value> = all.into_iter().filter(new).skip(at).take(size).collect();
    let next = if rows.len() < size { Value::Null } else { json!(format!("c{}", at + size)) };
    let next = if server.loops.load(Ordering::SeqCst) > 0 { json!("c2") } else { next };
    axum::Json(json!({"code": "OK", "next": next, "list": rows})).into_response()
}

async fn start() -> (Arc<Server>, String) {
    let server = Arc::new(Server::default());
    server.lifetime.store(3600, Ordering::SeqCst);
    let rows = (0..7).map(|second| json!({"no": format!("A{second}"), "updateTime": format!("2017-07-03 09:00:0{second}")}));
    *server.rows.lock().unwrap() = rows.collect();
    let router = Router::new().route("/token", post(token)).route("/api", get(page)).with_state(Arc::clone(&server));
    let base = serve(router).await;
    let source = format!(
        "kind = 'http_pull'\nbase = '{base}'\ntoken_url = '{base}/token'\nclient_id = 'hub'\nclient_secret = 's+cret'\nscope = 'read'"
    );
    (server, source)
}

const PULL: &str = "path = '/api'\nitems = '/list'\nkey = ['no']\nupdated = 'updateTime'\nsince = 'since'\npage_size = 2\n\
                    cursor = 'cursor'\nnext = '/next'\ncode = '/code'\nexpired = ['CURSOR_GONE']";

async fn read(fixture: &Fixture, source: &str, position: &mut Position) -> Vec<String> {
    let (rows, faults) = drain(&mut *fixture.open(source, PULL).unwrap(), position).await;
    assert!(faults.is_empty(), "{faults:?}");
    rows.iter().map(|row| row["no"].as_str().unwrap().to_owned()).collect()
}

#[tokio::test]
async fn token_is_reused_until_it_expires() {
    let fixture = Fixture::new().await;
    let (server, source) = start().await;
    assert_eq!(read(&fixture, &source, &mut Position::default()).await.len(), 7);
    assert_eq!(server.granted.load(Ordering::SeqCst), 1);
    // The lifetime is two seconds, and the last fifth is not used.
    server.lifetime.store(2, Ordering::SeqCst);
    let (mut pull, began) = (fixture.open(&source, PULL).unwrap(), std::time::Instant::now());
    pull.read(&Position::default(), 99).await.unwrap();
    let after = server.granted.load(Ordering::SeqCst);
    assert!(after == 2 || began.elapsed() >= Duration::from_millis(1600), "{after} tokens before the first ran out");
    server.lifetime.store(3600, Ordering::SeqCst);
    tokio::time::sleep(Duration::from_millis(1700)).await;
    pull.read(&Position::default(), 99).await.unwrap();
    assert_eq!(server.granted.load(Ordering::SeqCst), after + 1);
}

#[tokio::test]
async fn rejected_token_is_renewed_once() {
    let fixture = Fixture::new().await;
    let (server, source) = start().await;
    let mut pull = fixture.open(&format!("{source}\nclient_auth = 'body'"), PULL).unwrap();
    pull.read(&Position::default(), 99).await.unwrap();
    server.revoked.store(1, Ordering::SeqCst);
    assert_eq!(pull.read(&Position::default(), 99).await.unwrap().rows.len(), 7);
    assert_eq!(server.granted.load(Ordering::SeqCst), 2);
    server.revoked.store(99, Ordering::SeqCst);
    let rejected = pull.read(&Position::default(), 99).await;
    std::assert_matches!(&rejected, Err(Error::Refused(fault)) if fault.code.to_string() == "CH-2080");
    assert_eq!(server.granted.load(Ordering::SeqCst), 3);
}

#[tokio::test]
async fn rejected_client_credentials_cause_backoff() {
    let fixture = Fixture::new().await;
    let (server, source) = start().await;
    for _ in 0..2 {
        let rejected = fixture.open(&source.replace("s+cret", "other"), PULL).unwrap().read(&Position::default(), 9).await;
        let Err(Error::Refused(fault)) = rejected else { panic!("{rejected:?}") };
        assert_eq!(fault.code.to_string(), "CH-3470");
        assert!(!fault.to_string().contains("other"));
    }
    assert_eq!(server.rejected.load(Ordering::SeqCst), 1, "the credentials were retried on every poll");
    assert_eq!(read(&fixture, &source, &mut Position::default()).await.len(), 7, "a corrected password is tried at once");
    for wrong in ["client_secret = 's+cret'", "client_id = 'hub'"] {
        assert!(fixture.open(&source.replace(wrong, ""), PULL).is_err());
    }
    assert!(fixture.open(&format!("{source}\ntoken = 'x'"), PULL).is_err());
}

#[tokio::test]
async fn expired_cursor_restarts_from_the_stored_position() {
    let fixture = Fixture::new().await;
    let (server, source) = start().await;
    let mut position = Position::default();
    assert_eq!(read(&fixture, &source, &mut position).await, ["A0", "A1", "A2", "A3", "A4", "A5", "A6"]);
    for how in ["410", "400", "coded"] {
        server.rows.lock().unwrap().push(json!({"no": how, "updateTime": "2017-07-03 09:01:00"}));
        *server.expire.lock().unwrap() = vec![how];
        server.requests.lock().unwrap().clear();
        assert_eq!(read(&fixture, &source, &mut position).await, [how], "each row came once");
        let requests = server.requests.lock().unwrap().clone();
        let cursors: Vec<&str> = requests.iter().take(4).map(|(cursor, _)| cursor.as_str()).collect();
        assert_eq!(cursors, ["", "c2", "", "c2"]);
        assert!(requests.iter().all(|(_, since)| since == &requests[0].1 && since.is_some()));
    }
    *server.expire.lock().unwrap() = vec!["410"; 9];
    let failed = fixture.open(&source, PULL).unwrap().read(&position, 9).await;
    std::assert_matches!(&failed, Err(Error::Unreachable(fault)) if fault.code.to_string() == "CH-3473");
}

#[tokio::test]
async fn rejects_a_cursor_loop() {
    let fixture = Fixture::new().await;
    let (server, source) = start().await;
    server.loops.store(1, Ordering::SeqCst);
    let rejected = fixture.open(&source, PULL).unwrap().read(&Position::default(), 9).await;
    std::assert_matches!(&rejected, Err(Error::Refused(fault)) if fault.code.to_string() == "CH-3472");
    assert!(fixture.open(&source, &PULL.replace("next = '/next'", "")).is_err());
    assert!(fixture.open(&source, &PULL.replace("code = '/code'", "")).is_err());
}

/// Frequent retries would lock the account.
#[tokio::test]
async fn rejected_static_token_causes_backoff() {
    let fixture = Fixture::new().await;
    let (server, source) = start().await;
    let source = format!("{}token = 't1'", source.split_once("token_url").unwrap().0);
    // The server would accept it on the second attempt.
    for revoked in [1, 0] {
        server.revoked.store(revoked, Ordering::SeqCst);
        let message = fixture.open(&source, PULL).unwrap().read(&Position::default(), 9).await.unwrap_err().to_string();
        assert!(message.starts_with("CH-2080") && message.ends_with("for 1 min"), "{message}");
    }
    let mut other = fixture.open(&source, &PULL.replace("'/api'", "'/api?other=1'")).unwrap();
    assert!(other.read(&Position::default(), 9).await.is_ok(), "another path does not wait");
    let corrected = source.replace("'t1'", "'t2'");
    assert_eq!(read(&fixture, &corrected, &mut Position::default()).await.len(), 7, "nor does another token");
}
