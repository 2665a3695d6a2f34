//! HTTP pull and push sources, against small mock servers.

use std::sync::Mutex;

use async_trait::async_trait;
use axum::{
    Router,
    extract::{Query, State},
    http::{HeaderMap, StatusCode},
    response::{IntoResponse, Response},
    routing::get,
};
use hmac::{Hmac, KeyInit, Mac};
use model::clock;
use sha2::Sha256;
use sources::http_push::{self, Accepted, Intake, IntakeError};

use super::*;

pub async fn serve(router: Router) -> String {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move { axum::serve(listener, router).await.unwrap() });
    format!("http://{address}")
}

/// A server with unstable pages.
#[derive(Default)]
struct Legacy {
    rows: Mutex<Vec<Value>>,
    calls: AtomicUsize,
    /// Status and Retry-After of the responses that are sent before the rows.
    scripted: Mutex<Vec<(u16, &'static str)>>,
    since: Mutex<Vec<Option<String>>>,
}

async fn list(State(legacy): State<Arc<Legacy>>, Query(query): Query<BTreeMap<String, String>>, headers: HeaderMap) -> Response {
    let call = legacy.calls.fetch_add(1, Ordering::SeqCst);
    if let Some((status, pause)) = legacy.scripted.lock().unwrap().pop() {
        return (StatusCode::from_u16(status).unwrap(), [("retry-after", pause), ("location", "/elsewhere")]).into_response();
    }
    if headers.get("authorization").is_none_or(|token| token != "Bearer t0ken") {
        return StatusCode::UNAUTHORIZED.into_response();
    }
    let since = query.get("updatedAfter").cloned();
    let (page, size): (usize, usize) = (query["page"].parse().unwrap(), query["size"].parse().unwrap());
    let all = legacy.rows.lock().unwrap().clone();
    let mut rows: Vec<Value> =
        all.into_iter().filter(|row| since.as_deref().is_none_or(|since| row["updateTime"].as_str().unwrap() >= since)).collect();
    legacy.since.lock().unwrap().push(since);
    if call == 1 && page == 2 {
        // A row has moved from the first page to the end, so this page's first row is now on the previous page.
        rows.rotate_left(1);
    }
    let rows: Vec<Value> = rows.into_iter().skip((page - 1) * size).take(size).collect();
    axum::Json(json!({ "data": { "list": rows } })).into_response()
}

const PULL: &str = "path = '/api/accept'\nitems = '/data/list'\nkey = ['no']\nupdated = 'updateTime'\nsince = 'updatedAfter'\npage = 'page'\nsize = 'size'\npage_size = 4";

async fn legacy() -> (Arc<Legacy>, String) {
    let legacy = Arc::new(Legacy::default());
    let base = serve(Router::new().route("/api/accept", get(list)).with_state(Arc::clone(&legacy))).await;
    (legacy, format!("kind = 'http_pull'\nbase = '{base}'\ntoken = 't0ken'"))
}

fn row(no: &str, time: &str) -> Value {
    json!({"no": no, "updateTime": time})
}

fn numbers(rows: &[Value]) -> Vec<&str> {
    rows.iter().map(|row| row["no"].as_str().unwrap()).collect()
}

#[tokio::test]
async fn unstable_pages_yield_each_row_once_in_order() {
    let fixture = Fixture::new().await;
    let (legacy, source) = legacy().await;
    let stamps = [9, 3, 7, 1, 8, 2, 6, 0, 5, 4];
    *legacy.rows.lock().unwrap() =
        stamps.iter().map(|minute| row(&format!("A{minute}"), &format!("2017-07-03 09:0{minute}:00"))).collect();
    let (mut pull, mut position) = (fixture.open(&source, PULL).unwrap(), Position::default());
    let (rows, faults) = drain(&mut *pull, &mut position).await;
    assert_eq!((numbers(&rows), faults.len()), (vec!["A0", "A1", "A2", "A3", "A4", "A5", "A6", "A7", "A8", "A9"], 0));
    // A late row inside the overlap, a changed one, and one without a key.
    legacy.rows.lock().unwrap().extend([
        row("L", "2017-07-03 09:05:00"),
        json!({"no": "A9", "updateTime": "2017-07-03 09:09:00", "x": 1}),
        json!({"updateTime": "2017-07-03 09:09:00"}),
    ]);
    let mut reopened = fixture.open(&source, PULL).unwrap();
    let (rows, faults) = drain(&mut *reopened, &mut position).await;
    assert_eq!((numbers(&rows), faults.len()), (vec!["L", "A9"], 1));
    let (rows, faults) = drain(&mut *reopened, &mut position).await;
    assert_eq!((rows.len(), faults.len()), (0, 0));
    assert!(legacy.since.lock().unwrap().contains(&Some("2017-07-03 09:04:00".to_owned())));
}

/// A UTC server that is queried in China time without a zone would omit eight hours of changes.
#[tokio::test]
async fn since_parameter_uses_the_time_format_of_the_server() {
    let fixture = Fixture::new().await;
    for [expected_since, first, later] in [
        ["2017-07-03T00:55:00.000+0000", "2017-07-03T01:00:00.000+0000", "2017-07-03T01:01:00.000+0000"],
        ["2017-07-03T08:55:00.000+0800", "2017-07-03T09:00:00.000+0800", "2017-07-03T09:01:00.000+0800"],
        ["2017-07-03 00:55:00+00", "2017-07-03 01:00:00+00", "2017-07-03 01:01:00+00"],
        ["1499043300000", "1499043600000", "1499043660000"],
        ["1499043300", "1499043600", "1499043660"],
    ] {
        let (legacy, source) = legacy().await;
        let object = match first.len() {
            10 => format!("{PULL}\nupdated_format = 'unix'"),
            13 => format!("{PULL}\nupdated_format = 'unix_ms'"),
            _ => PULL.to_owned(),
        };
        let (mut pull, mut position) = (fixture.open(&source, &object).unwrap(), Position::default());
        for (no, time) in [("A", first), ("B", later)] {
            legacy.rows.lock().unwrap().push(row(no, time));
            assert_eq!(numbers(&drain(&mut *pull, &mut position).await.0), [no], "{time}");
        }
        assert!(legacy.since.lock().unwrap().contains(&Some(expected_since.to_owned())), "{expected_since}");
    }
}

#[tokio::test]
async fn dot_net_dates_are_queried_in_the_configured_format() {
    let fixture = Fixture::new().await;
    for (format, time, expected) in [
        ("", "/Date(1499043600000)/", None),
        ("updated_format = 'unix_ms'", "/Date(1499043600000)/", Some("1499043300000")),
        ("updated_format = 'timestamp'", "/Date(1499043600000+0800)/", Some("2017-07-03 08:55:00")),
    ] {
        let (legacy, source) = legacy().await;
        legacy.rows.lock().unwrap().push(row("A", time));
        let (mut pull, mut position) = (fixture.open(&source, &format!("{PULL}\n{format}")).unwrap(), Position::default());
        assert_eq!(numbers(&drain(&mut *pull, &mut position).await.0), ["A"], "{format}");
        assert_eq!(position.0["since"].as_str(), expected, "{format}");
    }
}

/// The server reports the failure in the body, with status 200 and no rows.
#[tokio::test]
async fn error_code_in_the_body_is_not_an_empty_page() {
    let fixture = Fixture::new().await;
    let object = format!("{}\ncode = '/code'\ngood = ['200']", PULL.replace("/data/list", "/data"));
    for (code, expected) in [(200, vec![]), (500, vec![sources::soap::RETURN_CODE])] {
        let handler = move || async move { axum::Json(json!({ "code": code, "data": null })) };
        let source = format!("kind = 'http_pull'\nbase = '{}'", serve(Router::new().route("/api/accept", get(handler))).await);
        let (_, faults) = drain(&mut *fixture.open(&source, &object).unwrap(), &mut Position::default()).await;
        assert_eq!(faults.iter().take(1).map(|fault| fault.code).collect::<Vec<_>>(), expected);
    }
}

/// Servers that cap the page size, hide rows, return an empty page, or signal the end in different ways.
#[tokio::test]
async fn end_of_pagination_is_confirmed_not_guessed() {
    let fixture = Fixture::new().await;
    let all: Vec<Value> = (0..50).map(|n| row(&format!("A{n:02}"), &format!("2017-07-03 09:{n:02}:00"))).collect();
    for (name, expected) in [
        ("cap", 50),
        ("hide", 49),
        ("gap", 40),
        ("404", 50),
        ("204", 50),
        ("null", 50),
        ("again", 50),
        ("refuse", 50),
        ("one", 50),
    ] {
        let all = all.clone();
        let handler = move |Query(query): Query<BTreeMap<String, String>>| async move {
            let number = |name: &str| query[name].parse::<usize>().unwrap();
            let (mut page, mut size) = (number("page"), number("size"));
            if name == "cap" {
                size = size.min(3);
            }
            let last = all.len().div_ceil(size);
            match name {
                "one" => (page, size) = (1, all.len()),
                "again" => page = page.min(last),
                "refuse" if page > last => return StatusCode::BAD_REQUEST.into_response(),
                "404" | "204" if page > last => return StatusCode::from_u16(name.parse().unwrap()).unwrap().into_response(),
                _ => {}
            }
            let mut rows: Vec<Value> = all.iter().skip((page - 1) * size).take(size).cloned().collect();
            match (name, page) {
                ("hide", 1) => drop(rows.pop()),
                ("gap", 3) => rows.clear(),
                _ => {}
            }
            let list = if name == "null" && rows.is_empty() { Value::Null } else { Value::Array(rows) };
            axum::Json(json!({ "data": { "list": list } })).into_response()
        };
        let base = serve(Router::new().route("/api/accept", get(handler))).await;
        let object = PULL.replace(
            "page_size = 4",
            if matches!(name, "one" | "refuse" | "null") { "page_size = 100" } else { "page_size = 10" },
        );
        let (mut pull, mut position) =
            (fixture.open(&format!("kind = 'http_pull'\nbase = '{base}'"), &object).unwrap(), Position::default());
        let (rows, faults) = drain(&mut *pull, &mut position).await;
        assert_eq!((rows.len(), faults), (expected, vec![]), "{name}");
    }
}

/// If the server caps the page size, no row may be skipped between two pages.
#[tokio::test]
async fn offset_pagination_returns_every_row() {
    let fixture = Fixture::new().await;
    // The last server ignores the page size. Another counts offsets from 1, so a row may come twice and must not be counted
    // twice.
    let (with_total, from_one) = ("total = '/data/total'", "total = '/data/total'\nfirst_offset = 1");
    for (min_size, cap, total) in
        [(0, 9, ""), (0, 3, ""), (0, 3, with_total), (0, 3, from_one), (0, 3, "total = '/data/uncounted'"), (20, 20, "")]
    {
        let first = usize::from(total == from_one);
        let handler = move |Query(query): Query<BTreeMap<String, String>>| async move {
            let (offset, size): (usize, usize) = (query["skip"].parse().unwrap(), query["size"].parse().unwrap());
            let all = (0..10).map(|n| row(&format!("A{n}"), "2017-07-03 09:00:00"));
            let list: Vec<Value> = all.skip(offset.saturating_sub(first)).take(size.clamp(min_size, cap)).collect();
            axum::Json(json!({ "data": { "list": list, "total": 10, "uncounted": 0 } }))
        };
        let base = serve(Router::new().route("/api/accept", get(handler))).await;
        let object = format!("{PULL}\noffset = 'skip'\n{total}");
        let mut pull = fixture.open(&format!("kind = 'http_pull'\nbase = '{base}'"), &object).unwrap();
        let (rows, faults) = drain(&mut *pull, &mut Position::default()).await;
        assert_eq!((rows.len(), faults), (10, vec![]), "{cap} {total}");
    }
}

/// The total of 0 in a failed response must not end the list.
#[tokio::test]
async fn failure_within_an_offset_page_does_not_end_the_list() {
    let fixture = Fixture::new().await;
    let calls = Arc::new(AtomicUsize::new(0));
    let handler = move |Query(query): Query<BTreeMap<String, String>>| async move {
        let total = if calls.fetch_add(1, Ordering::SeqCst) == 1 { 0 } else { 4 };
        let all = (0..total).map(|n| row(&format!("A{n}"), "2017-07-03 09:00:00"));
        let list: Vec<Value> = all.skip(query["skip"].parse().unwrap()).take(3).collect();
        axum::Json(json!({ "data": { "list": list, "total": total } }))
    };
    let base = serve(Router::new().route("/api/accept", get(handler))).await;
    let object = format!("{PULL}\noffset = 'skip'\ntotal = '/data/total'");
    let mut pull = fixture.open(&format!("kind = 'http_pull'\nbase = '{base}'"), &object).unwrap();
    assert_eq!(pull.read(&Position::default(), 9).await.unwrap().rows.len(), 4);
}

/// On a server that caps its page size every page is short, so a rejection after a short page does not prove the end.
#[tokio::test]
async fn rejection_between_capped_pages_loses_no_row() {
    let fixture = Fixture::new().await;
    for (status, total) in [(403, ""), (400, "total = '/data/total'"), (400, "")] {
        let broken = Arc::new(std::sync::atomic::AtomicBool::new(true));
        let is_broken = Arc::clone(&broken);
        let handler = move |Query(query): Query<BTreeMap<String, String>>| async move {
            let page: usize = query["page"].parse().unwrap();
            if page == 3 && is_broken.load(Ordering::SeqCst) {
                return StatusCode::from_u16(status).unwrap().into_response();
            }
            let all = (0..20).rev().map(|n| row(&format!("A{n:02}"), &format!("2017-07-03 09:{n:02}:00")));
            let all: Vec<Value> =
                all.filter(|row| row["updateTime"].as_str() >= query.get("updatedAfter").map(String::as_str)).collect();
            let list: Vec<&Value> = all.iter().skip((page - 1) * 3).take(3).collect();
            axum::Json(json!({ "data": { "list": list, "total": all.len() } })).into_response()
        };
        let base = serve(Router::new().route("/api/accept", get(handler))).await;
        let mut pull = fixture.open(&format!("kind = 'http_pull'\nbase = '{base}'"), &format!("{PULL}\n{total}")).unwrap();
        let first = pull.read(&Position::default(), 100).await;
        assert_eq!(first.is_ok(), (status, total) == (400, ""), "only status 400 without a total may be the end");
        let Batch { rows, mut next, .. } = first.unwrap_or_default();
        broken.store(false, Ordering::SeqCst);
        assert_eq!(rows.len() + drain(&mut *pull, &mut next).await.0.len(), 20, "{status} {total}");
    }
}

/// The next poll must also cover the duration of the scan, not just `overlap` before the newest row.
#[tokio::test]
async fn rows_changed_during_a_slow_scan_are_fetched_next_time() {
    let fixture = Fixture::new().await;
    let (legacy, source) = legacy().await;
    *legacy.rows.lock().unwrap() = vec![row("A", "2017-07-03 08:00:00"), row("B", "2017-07-03 09:00:02")];
    let mut pull = fixture.open(&source, &format!("{PULL}\noverlap = '1s'")).unwrap();
    let mut position = pull.read(&Position::default(), 1).await.unwrap().next;
    legacy.rows.lock().unwrap()[0] = row("A", "2017-07-03 09:00:00");
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert_eq!(numbers(&drain(&mut *pull, &mut position).await.0), ["B"]);
    assert_eq!(numbers(&drain(&mut *pull, &mut position).await.0), ["A"]);
}

#[tokio::test]
async fn a_crash_in_the_middle_of_a_run_loses_no_row() {
    let fixture = Fixture::new().await;
    let (legacy, source) = legacy().await;
    *legacy.rows.lock().unwrap() =
        (0..9).map(|second| row(&format!("A{second}"), &format!("2017-07-03 09:00:0{second}"))).collect();
    let mut pull = fixture.open(&source, PULL).unwrap();
    let first = pull.read(&Position::default(), 4).await.unwrap();
    let mut position = first.next.clone();
    let mut reopened = fixture.open(&source, PULL).unwrap();
    assert_eq!((first.rows.len(), drain(&mut *reopened, &mut position).await.0.len()), (4, 5));
}

#[tokio::test]
async fn retries_a_busy_server_and_reports_a_broken_one_unreachable() {
    let fixture = Fixture::new().await;
    let (legacy, source) = legacy().await;
    *legacy.rows.lock().unwrap() = vec![row("A", "2017-07-03 09:00:00")];
    *legacy.scripted.lock().unwrap() = vec![(408, "0"), (503, "0"), (429, "1")];
    let started = std::time::Instant::now();
    let batch = fixture.open(&source, PULL).unwrap().read(&Position::default(), 9).await.unwrap();
    assert!(batch.rows.len() == 1 && started.elapsed() >= Duration::from_secs(1), "Retry-After was not obeyed");
    *legacy.scripted.lock().unwrap() = vec![(500, "0"); 5];
    let failed = fixture.open(&source, PULL).unwrap().read(&Position::default(), 9).await;
    std::assert_matches!(failed, Err(Error::Unreachable(_)));
}

#[tokio::test]
async fn permanent_errors_are_not_retried() {
    let fixture = Fixture::new().await;
    let (legacy, source) = legacy().await;
    for status in [302, 404] {
        *legacy.scripted.lock().unwrap() = vec![(status, "0")];
        let before = legacy.calls.load(Ordering::SeqCst);
        let rejected = fixture.open(&source, PULL).unwrap().read(&Position::default(), 9).await;
        std::assert_matches!(rejected, Err(Error::Refused(_)));
        assert_eq!(legacy.calls.load(Ordering::SeqCst), before + 1);
    }
    let wrong = fixture.open(&source.replace("t0ken", "other"), PULL).unwrap().read(&Position::default(), 9).await;
    std::assert_matches!(&wrong, Err(Error::Refused(fault)) if !fault.to_string().contains("other"));
}

#[tokio::test]
async fn malicious_responses_are_rejected_with_bounded_memory() {
    let fixture = Fixture::new().await;
    let endless =
        || axum::body::Body::from_stream(futures_util::stream::repeat_with(|| Ok::<_, std::io::Error>(vec![b' '; 65536])));
    let router = Router::new()
        .route("/endless", get(move || async move { endless() }))
        .route("/deep", get(|| async { "[".repeat(100_000) }))
        .route("/twice", get(|| async { r#"{"data":{"list":[]},"data":1}"# }))
        .route(
            "/same",
            get(|| async {
                axum::Json(
                    json!({"data": {"list": [row("A", "2017-07-03 09:00:00"), row("B", "x"), row("C", ""), row("D", "1")]}}),
                )
            }),
        );
    let source = format!("kind = 'http_pull'\nbase = '{}'", serve(router).await);
    // An unreadable page is one bad row. After two, the source stops until the next poll.
    for (path, code) in [("/endless", "CH-2081"), ("/deep", "CH-2051"), ("/twice", "CH-2052")] {
        let object = PULL.replace("/api/accept", path);
        let batch = fixture.open(&source, &object).unwrap().read(&Position::default(), 9).await.unwrap();
        let codes: Vec<String> = batch.bad.iter().map(|bad| bad.faults[0].code.to_string()).collect();
        assert_eq!((batch.rows.len(), batch.more, codes), (0, false, vec![code.to_owned(); 2]), "{path}");
    }
    let rejected = fixture.open(&source, &PULL.replace("/api/accept", "/same")).unwrap().read(&Position::default(), 9).await;
    std::assert_matches!(rejected, Err(Error::Refused(_)));
    assert!(fixture.open("kind = 'http_pull'\nbase = 'file:///etc'", PULL).is_err());
}

/// An intake that records origins, and fails on demand.
#[derive(Default)]
struct MockIntake {
    origins: Mutex<Vec<String>>,
    fail: Mutex<bool>,
}

#[async_trait]
impl Intake for MockIntake {
    async fn accept(&self, system: &System, batch: Batch) -> Result<Accepted, IntakeError> {
        assert_eq!(system.as_str(), "sample");
        if *self.fail.lock().unwrap() {
            return Err(IntakeError::Unavailable(Fault::new(http_push::NOT_ACCEPTED, "the bus is away")));
        }
        self.origins.lock().unwrap().extend(origins(&batch));
        Ok(Accepted { rows: batch.rows.len() })
    }
}

struct PushServer {
    intake: Arc<MockIntake>,
    base: String,
    http: reqwest::Client,
    _fixture: Fixture,
}

impl PushServer {
    async fn new() -> Self {
        let fixture = Fixture::new().await;
        let source = "kind = 'http_push'\nsecret = 'a-secret-of-the-sender'\nskew = '5m'\nsignature_header = 'X-Signature'"
            .parse()
            .unwrap();
        let object = ObjectOptions {
            name: "REPORT".into(),
            key: vec!["no".into()],
            options: "path = '/in/sample/report'".parse().unwrap(),
        };
        let push = http_push::open(&System::from("sample"), &source, &[object], &fixture.context).unwrap();
        let intake = Arc::new(MockIntake::default());
        let base = serve(http_push::routes(vec![push], intake.clone())).await;
        let http = crate::support::http::builder().timeout(Duration::from_secs(20)).build().unwrap();
        Self { intake, base, http, _fixture: fixture }
    }

    async fn send(&self, body: impl Into<Vec<u8>>, id: Option<&str>, age_seconds: i64) -> (u16, Value) {
        let body = body.into();
        let timestamp = (clock::now().unix_timestamp() - age_seconds).to_string();
        let mut mac = Hmac::<Sha256>::new_from_slice(b"a-secret-of-the-sender").unwrap();
        mac.update(format!("{timestamp}.").as_bytes());
        mac.update(&body);
        let signature = hex::encode(mac.finalize().into_bytes());
        let mut request = self.http.post(format!("{}/in/sample/report", self.base)).header("x-timestamp", timestamp);
        request = request.header("x-signature", signature).body(body);
        if let Some(id) = id {
            request = request.header("x-delivery-id", id);
        }
        let response = request.send().await.unwrap();
        (response.status().as_u16(), serde_json::from_slice(&response.bytes().await.unwrap()).unwrap_or_default())
    }

    fn accepted(&self) -> usize {
        self.intake.origins.lock().unwrap().len()
    }
}

#[tokio::test]
async fn repeated_push_is_accepted_once() {
    let server = PushServer::new().await;
    for (id, accepted) in [(Some("d1"), 1), (Some("d1"), 1), (Some("d2"), 2), (None, 3), (None, 3)] {
        let (status, _) = server.send(r#"{"no":"1"}"#, id, 0).await;
        assert_eq!((status, server.accepted()), (202, accepted), "{id:?}");
    }
    let (status, body) = server.send(r#"{"no":"2"}"#, Some("d1"), 0).await;
    assert_eq!((status, body["code"].as_str()), (409, Some("CH-2094")));
    assert_eq!(server.send(r#"[{"no":"3"},{"no":"4"}]"#, None, 0).await.0, 202);
    assert_eq!(server.accepted(), 5);
}

#[tokio::test]
async fn only_one_concurrent_push_with_the_same_id_is_accepted() {
    let server = PushServer::new().await;
    let bodies: Vec<String> = (0..8).map(|no| format!(r#"{{"no":"{no}"}}"#)).collect();
    let responses = futures_util::future::join_all(bodies.iter().map(|body| server.send(body.as_str(), Some("d1"), 0))).await;
    assert_eq!((responses.iter().filter(|(status, _)| *status == 409).count(), server.accepted()), (7, 1));
}

#[tokio::test]
async fn push_is_not_acknowledged_until_it_is_durable() {
    let server = PushServer::new().await;
    *server.intake.fail.lock().unwrap() = true;
    let (status, body) = server.send(r#"{"no":"1"}"#, Some("d1"), 0).await;
    assert_eq!((status, body["status"].as_i64(), server.accepted()), (503, Some(503), 0));
    *server.intake.fail.lock().unwrap() = false;
    assert_eq!((server.send(r#"{"no":"1"}"#, Some("d1"), 0).await.0, server.accepted()), (202, 1));
}

#[tokio::test]
async fn invalid_pushes_get_a_problem_with_an_error_code() {
    let server = PushServer::new().await;
    let too_many_rows = format!("[{}{{}}]", "{},".repeat(1000));
    let cases: [(Vec<u8>, i64, u16, &str); 7] = [
        (b"{}".to_vec(), 400, 401, "CH-2092"),
        ("[".repeat(100_000).into_bytes(), 0, 400, "CH-2051"),
        (br#"{"a":1,"a":2}"#.to_vec(), 0, 400, "CH-2052"),
        (br#"{"a":"\u0000"}"#.to_vec(), 0, 400, "CH-2053"),
        (b"[1]".to_vec(), 0, 400, "CH-2059"),
        (crate::support::http::too_long(b"{}".to_vec()), 0, 413, "CH-2057"),
        (too_many_rows.into_bytes(), 0, 413, "CH-2096"),
    ];
    for (body, age_seconds, expected, code) in cases {
        let (status, problem) = server.send(body, None, age_seconds).await;
        assert_eq!((status, problem["code"].as_str()), (expected, Some(code)), "{problem}");
    }
    let response = crate::support::http::far_too_long(&server.base, "/in/sample/report").await;
    assert!(response.starts_with("HTTP/1.1 413") && response.contains("CH-2057"), "{response}");
    let url = format!("{}/in/sample/report", server.base);
    let forged = server
        .http
        .post(&url)
        .header("x-timestamp", clock::now().unix_timestamp())
        .header("x-signature", "00".repeat(32))
        .body("{}");
    assert_eq!(forged.send().await.unwrap().status(), 401);
    assert_eq!(server.http.post(format!("{}x", url)).body("{}").send().await.unwrap().status(), 404);
    assert_eq!(server.accepted(), 0);
    assert_eq!(server.send("{}", None, 0).await.0, 202);
}
