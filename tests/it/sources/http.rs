//! Polled and pushed HTTP, against small servers in the test.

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
    /// Answers given before the rows: status and Retry-After.
    first: Mutex<Vec<(u16, &'static str)>>,
    since: Mutex<Vec<Option<String>>>,
}

async fn list(State(legacy): State<Arc<Legacy>>, Query(query): Query<BTreeMap<String, String>>, headers: HeaderMap) -> Response {
    let call = legacy.calls.fetch_add(1, Ordering::SeqCst);
    if let Some((status, pause)) = legacy.first.lock().unwrap().pop() {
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
        // A row went from the first page to the end meanwhile: the first of this page is now the last of that.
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
async fn unstable_pages_are_sorted_and_rows_come_once() {
    let place = Place::new().await;
    let (legacy, source) = legacy().await;
    let stamps = [9, 3, 7, 1, 8, 2, 6, 0, 5, 4];
    *legacy.rows.lock().unwrap() =
        stamps.iter().map(|minute| row(&format!("A{minute}"), &format!("2017-07-03 09:0{minute}:00"))).collect();
    let (mut pull, mut position) = (place.open(&source, PULL).unwrap(), Position::default());
    let (rows, faults) = drain(&mut *pull, &mut position).await;
    assert_eq!((numbers(&rows), faults.len()), (vec!["A0", "A1", "A2", "A3", "A4", "A5", "A6", "A7", "A8", "A9"], 0));
    // A late row inside the overlap, a changed one, and one without a key.
    legacy.rows.lock().unwrap().extend([
        row("L", "2017-07-03 09:05:00"),
        json!({"no": "A9", "updateTime": "2017-07-03 09:09:00", "x": 1}),
        json!({"updateTime": "2017-07-03 09:09:00"}),
    ]);
    let mut again = place.open(&source, PULL).unwrap();
    let (rows, faults) = drain(&mut *again, &mut position).await;
    assert_eq!((numbers(&rows), faults.len()), (vec!["L", "A9"], 1));
    let (rows, faults) = drain(&mut *again, &mut position).await;
    assert_eq!((rows.len(), faults.len()), (0, 0));
    assert!(legacy.since.lock().unwrap().contains(&Some("2017-07-03 09:04:00".to_owned())));
}

/// Asked in China's time without a zone, a server in Greenwich kept the changes of eight hours to itself.
#[tokio::test]
async fn a_server_is_asked_as_it_writes_its_times() {
    let place = Place::new().await;
    for [before, first, later] in [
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
        let (mut pull, mut position) = (place.open(&source, &object).unwrap(), Position::default());
        for (no, time) in [("A", first), ("B", later)] {
            legacy.rows.lock().unwrap().push(row(no, time));
            assert_eq!(numbers(&drain(&mut *pull, &mut position).await.0), [no], "{time}");
        }
        assert!(legacy.since.lock().unwrap().contains(&Some(before.to_owned())), "{before}");
    }
}

#[tokio::test]
async fn a_server_with_the_times_of_dot_net_is_asked_in_the_form_that_its_adapter_names() {
    let place = Place::new().await;
    for (format, time, expected) in [
        ("", "/Date(1499043600000)/", None),
        ("updated_format = 'unix_ms'", "/Date(1499043600000)/", Some("1499043300000")),
        ("updated_format = 'timestamp'", "/Date(1499043600000+0800)/", Some("2017-07-03 08:55:00")),
    ] {
        let (legacy, source) = legacy().await;
        legacy.rows.lock().unwrap().push(row("A", time));
        let (mut pull, mut position) = (place.open(&source, &format!("{PULL}\n{format}")).unwrap(), Position::default());
        assert_eq!(numbers(&drain(&mut *pull, &mut position).await.0), ["A"], "{format}");
        assert_eq!(position.0["since"].as_str(), expected, "{format}");
    }
}

/// It says with status 200 that it has failed, and has no rows then.
#[tokio::test]
async fn a_failure_in_the_answer_is_no_empty_page() {
    let place = Place::new().await;
    let object = format!("{}\ncode = '/code'\ngood = ['200']", PULL.replace("/data/list", "/data"));
    for (code, expected) in [(200, vec![]), (500, vec![sources::soap::RETURN_CODE])] {
        let answer = move || async move { axum::Json(json!({ "code": code, "data": null })) };
        let source = format!("kind = 'http_pull'\nbase = '{}'", serve(Router::new().route("/api/accept", get(answer))).await);
        let (_, faults) = drain(&mut *place.open(&source, &object).unwrap(), &mut Position::default()).await;
        assert_eq!(faults.iter().take(1).map(|fault| fault.code).collect::<Vec<_>>(), expected);
    }
}

/// Servers that cap a page, hide rows of it, leave one empty, or say in their own way that there is none beyond the last.
#[tokio::test]
async fn the_end_of_the_pages_is_confirmed_and_never_guessed() {
    let place = Place::new().await;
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
        let answer = move |Query(query): Query<BTreeMap<String, String>>| async move {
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
        let base = serve(Router::new().route("/api/accept", get(answer))).await;
        let object = PULL.replace(
            "page_size = 4",
            if matches!(name, "one" | "refuse" | "null") { "page_size = 100" } else { "page_size = 10" },
        );
        let (mut pull, mut position) =
            (place.open(&format!("kind = 'http_pull'\nbase = '{base}'"), &object).unwrap(), Position::default());
        let (rows, faults) = drain(&mut *pull, &mut position).await;
        assert_eq!((rows.len(), faults), (expected, vec![]), "{name}");
    }
}

/// Such pages could not be asked for. Where the server caps them, no row may lie between two.
#[tokio::test]
async fn pages_by_offset_bring_every_row() {
    let place = Place::new().await;
    // The last does not look at the size: its second page was taken for the first.
    // Of one that counts from 1, a row came twice and was counted in place of the last.
    let (told, from_one) = ("total = '/data/total'", "total = '/data/total'\nfirst_offset = 1");
    for (least, cap, total) in
        [(0, 9, ""), (0, 3, ""), (0, 3, told), (0, 3, from_one), (0, 3, "total = '/data/uncounted'"), (20, 20, "")]
    {
        let first = usize::from(total == from_one);
        let answer = move |Query(query): Query<BTreeMap<String, String>>| async move {
            let (offset, size): (usize, usize) = (query["skip"].parse().unwrap(), query["size"].parse().unwrap());
            let all = (0..10).map(|n| row(&format!("A{n}"), "2017-07-03 09:00:00"));
            let list: Vec<Value> = all.skip(offset.saturating_sub(first)).take(size.clamp(least, cap)).collect();
            axum::Json(json!({ "data": { "list": list, "total": 10, "uncounted": 0 } }))
        };
        let base = serve(Router::new().route("/api/accept", get(answer))).await;
        let object = format!("{PULL}\noffset = 'skip'\n{total}");
        let mut pull = place.open(&format!("kind = 'http_pull'\nbase = '{base}'"), &object).unwrap();
        let (rows, faults) = drain(&mut *pull, &mut Position::default()).await;
        assert_eq!((rows.len(), faults), (10, vec![]), "{cap} {total}");
    }
}

/// The total of the failure was taken for that of the page, and so the list had ended.
#[tokio::test]
async fn a_failure_within_a_page_by_offset_is_not_the_end() {
    let place = Place::new().await;
    let calls = Arc::new(AtomicUsize::new(0));
    let answer = move |Query(query): Query<BTreeMap<String, String>>| async move {
        let total = if calls.fetch_add(1, Ordering::SeqCst) == 1 { 0 } else { 4 };
        let all = (0..total).map(|n| row(&format!("A{n}"), "2017-07-03 09:00:00"));
        let list: Vec<Value> = all.skip(query["skip"].parse().unwrap()).take(3).collect();
        axum::Json(json!({ "data": { "list": list, "total": total } }))
    };
    let base = serve(Router::new().route("/api/accept", get(answer))).await;
    let object = format!("{PULL}\noffset = 'skip'\ntotal = '/data/total'");
    let mut pull = place.open(&format!("kind = 'http_pull'\nbase = '{base}'"), &object).unwrap();
    assert_eq!(pull.read(&Position::default(), 9).await.unwrap().rows.len(), 4);
}

/// On a server that caps its pages each is short, and any refusal was taken for the end: the older rows were never asked for again.
#[tokio::test]
async fn a_refusal_between_capped_pages_loses_no_row() {
    let place = Place::new().await;
    for (status, total) in [(403, ""), (400, "total = '/data/total'"), (400, "")] {
        let broken = Arc::new(std::sync::atomic::AtomicBool::new(true));
        let is_broken = Arc::clone(&broken);
        let answer = move |Query(query): Query<BTreeMap<String, String>>| async move {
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
        let base = serve(Router::new().route("/api/accept", get(answer))).await;
        let mut pull = place.open(&format!("kind = 'http_pull'\nbase = '{base}'"), &format!("{PULL}\n{total}")).unwrap();
        let first = pull.read(&Position::default(), 100).await;
        assert_eq!(first.is_ok(), (status, total) == (400, ""), "only that may be an end");
        let Batch { rows, mut next, .. } = first.unwrap_or_default();
        broken.store(false, Ordering::SeqCst);
        assert_eq!(rows.len() + drain(&mut *pull, &mut next).await.0.len(), 20, "{status} {total}");
    }
}

/// The next poll began `overlap` before the newest row, which had changed much later than one on the first page.
#[tokio::test]
async fn what_changes_behind_a_slow_sweep_is_asked_for_again() {
    let place = Place::new().await;
    let (legacy, source) = legacy().await;
    *legacy.rows.lock().unwrap() = vec![row("A", "2017-07-03 08:00:00"), row("B", "2017-07-03 09:00:02")];
    let mut pull = place.open(&source, &format!("{PULL}\noverlap = '1s'")).unwrap();
    let mut position = pull.read(&Position::default(), 1).await.unwrap().next;
    legacy.rows.lock().unwrap()[0] = row("A", "2017-07-03 09:00:00");
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert_eq!(numbers(&drain(&mut *pull, &mut position).await.0), ["B"]);
    assert_eq!(numbers(&drain(&mut *pull, &mut position).await.0), ["A"]);
}

#[tokio::test]
async fn a_crash_in_the_middle_of_a_run_loses_no_row() {
    let place = Place::new().await;
    let (legacy, source) = legacy().await;
    *legacy.rows.lock().unwrap() =
        (0..9).map(|second| row(&format!("A{second}"), &format!("2017-07-03 09:00:0{second}"))).collect();
    let mut pull = place.open(&source, PULL).unwrap();
    let first = pull.read(&Position::default(), 4).await.unwrap();
    let mut position = first.next.clone();
    let mut again = place.open(&source, PULL).unwrap();
    assert_eq!((first.rows.len(), drain(&mut *again, &mut position).await.0.len()), (4, 5));
}

#[tokio::test]
async fn a_busy_server_is_given_time_and_a_broken_one_is_unreachable() {
    let place = Place::new().await;
    let (legacy, source) = legacy().await;
    *legacy.rows.lock().unwrap() = vec![row("A", "2017-07-03 09:00:00")];
    *legacy.first.lock().unwrap() = vec![(408, "0"), (503, "0"), (429, "1")];
    let started = std::time::Instant::now();
    let batch = place.open(&source, PULL).unwrap().read(&Position::default(), 9).await.unwrap();
    assert!(batch.rows.len() == 1 && started.elapsed() >= Duration::from_secs(1), "Retry-After was not obeyed");
    *legacy.first.lock().unwrap() = vec![(500, "0"); 5];
    let failed = place.open(&source, PULL).unwrap().read(&Position::default(), 9).await;
    std::assert_matches!(failed, Err(Error::Unreachable(_)));
}

#[tokio::test]
async fn lasting_refusals_are_not_tried_again() {
    let place = Place::new().await;
    let (legacy, source) = legacy().await;
    for status in [302, 404] {
        *legacy.first.lock().unwrap() = vec![(status, "0")];
        let before = legacy.calls.load(Ordering::SeqCst);
        let refused = place.open(&source, PULL).unwrap().read(&Position::default(), 9).await;
        std::assert_matches!(refused, Err(Error::Refused(_)));
        assert_eq!(legacy.calls.load(Ordering::SeqCst), before + 1);
    }
    let wrong = place.open(&source.replace("t0ken", "other"), PULL).unwrap().read(&Position::default(), 9).await;
    std::assert_matches!(&wrong, Err(Error::Refused(fault)) if !fault.to_string().contains("other"));
}

#[tokio::test]
async fn hostile_answers_are_refused_with_bounded_memory() {
    let place = Place::new().await;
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
    // A page that cannot be read is a bad row of its own; after two the server is left alone until the next poll.
    for (path, code) in [("/endless", "CH-2081"), ("/deep", "CH-2051"), ("/twice", "CH-2052")] {
        let object = PULL.replace("/api/accept", path);
        let batch = place.open(&source, &object).unwrap().read(&Position::default(), 9).await.unwrap();
        let codes: Vec<String> = batch.bad.iter().map(|bad| bad.faults[0].code.to_string()).collect();
        assert_eq!((batch.rows.len(), batch.more, codes), (0, false, vec![code.to_owned(); 2]), "{path}");
    }
    let refused = place.open(&source, &PULL.replace("/api/accept", "/same")).unwrap().read(&Position::default(), 9).await;
    std::assert_matches!(refused, Err(Error::Refused(_)));
    assert!(place.open("kind = 'http_pull'\nbase = 'file:///etc'", PULL).is_err());
}

/// Keeps what it is given; fails when told to.
#[derive(Default)]
struct Inbox {
    origins: Mutex<Vec<String>>,
    fail: Mutex<bool>,
}

#[async_trait]
impl Intake for Inbox {
    async fn accept(&self, system: &System, batch: Batch) -> Result<Accepted, IntakeError> {
        assert_eq!(system.as_str(), "sample");
        if *self.fail.lock().unwrap() {
            return Err(IntakeError::Unavailable(Fault::new(http_push::NOT_ACCEPTED, "the bus is away")));
        }
        self.origins.lock().unwrap().extend(origins(&batch));
        Ok(Accepted { rows: batch.rows.len() })
    }
}

struct Door {
    intake: Arc<Inbox>,
    base: String,
    http: reqwest::Client,
    _place: Place,
}

impl Door {
    async fn new() -> Self {
        let place = Place::new().await;
        let source = "kind = 'http_push'\nsecret = 'a-secret-of-the-sender'\nskew = '5m'\nsignature_header = 'X-Signature'"
            .parse()
            .unwrap();
        let object = ObjectOptions {
            name: "REPORT".into(),
            key: vec!["no".into()],
            options: "path = '/in/sample/report'".parse().unwrap(),
        };
        let push = http_push::open(&System::from("sample"), &source, &[object], &place.context).unwrap();
        let intake = Arc::new(Inbox::default());
        let base = serve(http_push::routes(vec![push], intake.clone())).await;
        let http = crate::support::http::builder().timeout(Duration::from_secs(20)).build().unwrap();
        Self { intake, base, http, _place: place }
    }

    async fn send(&self, body: impl Into<Vec<u8>>, id: Option<&str>, late: i64) -> (u16, Value) {
        let body = body.into();
        let timestamp = (clock::now().unix_timestamp() - late).to_string();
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

    fn taken(&self) -> usize {
        self.intake.origins.lock().unwrap().len()
    }
}

#[tokio::test]
async fn a_repeated_delivery_has_one_effect() {
    let door = Door::new().await;
    for (id, taken) in [(Some("d1"), 1), (Some("d1"), 1), (Some("d2"), 2), (None, 3), (None, 3)] {
        let (status, _) = door.send(r#"{"no":"1"}"#, id, 0).await;
        assert_eq!((status, door.taken()), (202, taken), "{id:?}");
    }
    let (status, body) = door.send(r#"{"no":"2"}"#, Some("d1"), 0).await;
    assert_eq!((status, body["code"].as_str()), (409, Some("CH-2094")));
    assert_eq!(door.send(r#"[{"no":"3"},{"no":"4"}]"#, None, 0).await.0, 202);
    assert_eq!(door.taken(), 5);
}

/// All got 202, and of their refused rows one dead letter was left.
#[tokio::test]
async fn of_deliveries_that_come_at_once_under_one_id_one_is_taken() {
    let door = Door::new().await;
    let bodies: Vec<String> = (0..8).map(|no| format!(r#"{{"no":"{no}"}}"#)).collect();
    let answers = futures_util::future::join_all(bodies.iter().map(|body| door.send(body.as_str(), Some("d1"), 0))).await;
    assert_eq!((answers.iter().filter(|(status, _)| *status == 409).count(), door.taken()), (7, 1));
}

#[tokio::test]
async fn nothing_is_confirmed_that_is_not_durable() {
    let door = Door::new().await;
    *door.intake.fail.lock().unwrap() = true;
    let (status, body) = door.send(r#"{"no":"1"}"#, Some("d1"), 0).await;
    assert_eq!((status, body["status"].as_i64(), door.taken()), (503, Some(503), 0));
    *door.intake.fail.lock().unwrap() = false;
    assert_eq!((door.send(r#"{"no":"1"}"#, Some("d1"), 0).await.0, door.taken()), (202, 1));
}

#[tokio::test]
async fn bad_deliveries_get_a_coded_problem() {
    let door = Door::new().await;
    let many = format!("[{}{{}}]", "{},".repeat(1000));
    let cases: [(Vec<u8>, i64, u16, &str); 7] = [
        (b"{}".to_vec(), 400, 401, "CH-2092"),
        ("[".repeat(100_000).into_bytes(), 0, 400, "CH-2051"),
        (br#"{"a":1,"a":2}"#.to_vec(), 0, 400, "CH-2052"),
        (br#"{"a":"\u0000"}"#.to_vec(), 0, 400, "CH-2053"),
        (b"[1]".to_vec(), 0, 400, "CH-2059"),
        (crate::support::http::too_long(b"{}".to_vec()), 0, 413, "CH-2057"),
        (many.into_bytes(), 0, 413, "CH-2096"),
    ];
    for (body, late, expected, code) in cases {
        let (status, problem) = door.send(body, None, late).await;
        assert_eq!((status, problem["code"].as_str()), (expected, Some(code)), "{problem}");
    }
    let answer = crate::support::http::far_too_long(&door.base, "/in/sample/report").await;
    assert!(answer.starts_with("HTTP/1.1 413") && answer.contains("CH-2057"), "{answer}");
    let url = format!("{}/in/sample/report", door.base);
    let forged = door
        .http
        .post(&url)
        .header("x-timestamp", clock::now().unix_timestamp())
        .header("x-signature", "00".repeat(32))
        .body("{}");
    assert_eq!(forged.send().await.unwrap().status(), 401);
    assert_eq!(door.http.post(format!("{}x", url)).body("{}").send().await.unwrap().status(), 404);
    assert_eq!(door.taken(), 0);
    assert_eq!(door.send("{}", None, 0).await.0, 202);
}
