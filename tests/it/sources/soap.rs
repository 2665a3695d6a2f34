//! A realistic SOAP service, with changing totals, return codes, SOAP faults and documents in CDATA.

use std::sync::Mutex;

use axum::{
    Router,
    extract::State,
    http::{HeaderMap, StatusCode},
    response::{IntoResponse, Response},
    routing::post,
};

use super::{http::serve, *};

#[derive(Default)]
struct Service {
    rows: Mutex<Vec<(String, String)>>,
    calls: AtomicUsize,
    requested_since: Mutex<Vec<String>>,
    /// Responses that are sent before the rows.
    scripted: Mutex<Vec<(u16, String)>>,
    /// The server's cap on the page size.
    max_page_size: AtomicUsize,
}

fn envelope(document: &str) -> String {
    format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?><soapenv:Envelope xmlns:soapenv=\"http://schemas.xmlsoap.org/soap/envelope/\"><soapenv:Body>\
         <ns1:queryResponse xmlns:ns1=\"http://sample/\"><return xsi:type=\"xsd:string\" xmlns:xsi=\"x\">{document}</return></ns1:queryResponse>\
         </soapenv:Body></soapenv:Envelope>"
    )
}

fn fault(code: &str) -> String {
    format!(
        "<e:Envelope xmlns:e='x'><e:Body><e:Fault><faultcode>e:{code}</faultcode><faultstring>王建国</faultstring></e:Fault></e:Body></e:Envelope>"
    )
}

fn document(code: &str, total: usize, rows: &str) -> String {
    format!(
        "<?xml version=\"1.0\" encoding=\"GBK\"?><response><returnCode>{code}</returnCode><total>{total}</total><list>{rows}</list></response>"
    )
}

/// The text of an element of the request.
fn parameter<'a>(body: &'a str, name: &str) -> &'a str {
    body.split(&format!("<{name}>")).nth(1).and_then(|rest| rest.split("</").next()).unwrap_or_default()
}

async fn handle(State(service): State<Arc<Service>>, headers: HeaderMap, body: String) -> Response {
    let call = service.calls.fetch_add(1, Ordering::SeqCst);
    assert_eq!(headers["soapaction"], "\"http://sample/query\"");
    service.requested_since.lock().unwrap().push(parameter(&body, "begin").to_owned());
    if let Some((status, text)) = service.scripted.lock().unwrap().pop() {
        return (StatusCode::from_u16(status).unwrap(), text).into_response();
    }
    assert_eq!((parameter(&body, "user"), body.contains("<n:query xmlns:n=\"http://sample/\">")), ("a&amp;b", true));
    let (page, size): (usize, usize) =
        (parameter(&body, "pageNo").parse().unwrap(), parameter(&body, "pageSize").parse().unwrap());
    let begin = parameter(&body, "begin").to_owned();
    let mut rows: Vec<(String, String)> = service.rows.lock().unwrap().iter().filter(|row| row.1 >= begin).cloned().collect();
    // The total changes from call to call, and on the second call a row moves to another page.
    let total = rows.len() + call % 3;
    if call == 1 && page == 2 {
        rows.rotate_left(1);
    }
    let max_page_size = service.max_page_size.load(Ordering::SeqCst);
    let size = if max_page_size > 0 { max_page_size.min(size) } else { size };
    let row = |(no, time): (String, String)| format!("<row><no>{no}</no><name>李]]&gt;四</name><time>{time}</time></row>");
    let rows: String = rows.into_iter().skip((page - 1) * size).take(size).map(row).collect();
    let text = document("00000", total, &rows);
    // Even pages escape the document instead of using CDATA.
    let escaped = text.replace('&', "&amp;").replace('<', "&lt;");
    if page % 2 == 1 {
        return envelope(&format!("<![CDATA[{text}]]>")).into_response();
    }
    // Only the header identifies the part that holds the envelope.
    let parts = format!("--b\r\n\r\nother\r\n--b\r\nContent-ID: <root>\r\n\r\n{}\r\n--b--", envelope(&escaped));
    ([("content-type", "multipart/related; boundary=b; start=\"<root>\"")], parts).into_response()
}

async fn start() -> (Arc<Service>, String) {
    let service = Arc::new(Service::default());
    let base = serve(Router::new().route("/ws", post(handle)).with_state(Arc::clone(&service))).await;
    let source = format!(
        "kind = 'soap'\nurl = '{base}/ws'\nnamespace = 'http://sample/'\nparameters = [{{ name = 'user', value = 'a&b' }}]\ntimeout = '2s'"
    );
    (service, source)
}

const QUERY: &str = "operation = 'query'\nrows = 'response/list/row'\ncode = 'returnCode'\ntotal = 'total'\nbusy = ['90001']\nkey = ['no']\n\
    updated = 'time'\npage_size = 4\nsince_start = '2000-01-01 00:00:00'\n\
    parameters = [{ name = 'pageNo', value = '{page}' }, { name = 'pageSize', value = '{size}' }, { name = 'begin', value = '{since}' }]";

fn numbers(rows: &[Value]) -> Vec<&str> {
    rows.iter().map(|row| row["no"].as_str().unwrap()).collect()
}

fn fill(service: &Service, count: usize) {
    // Shuffle the rows.
    let row = |n: usize| (format!("A{}", n * 7 % count), format!("2017-07-03 09:0{}:00", n * 7 % count));
    *service.rows.lock().unwrap() = (0..count).map(row).collect();
}

#[tokio::test]
async fn unstable_pages_yield_each_row_once_in_order() {
    let fixture = Fixture::new().await;
    for max_page_size in [0, 3] {
        let (service, source) = start().await;
        fill(&service, 10);
        service.max_page_size.store(max_page_size, Ordering::SeqCst);
        let (mut soap, mut position) = (fixture.open(&source, QUERY).unwrap(), Position::default());
        let (rows, faults) = drain(&mut *soap, &mut position).await;
        assert_eq!((numbers(&rows), faults.len()), (vec!["A0", "A1", "A2", "A3", "A4", "A5", "A6", "A7", "A8", "A9"], 0));
        assert_eq!(rows[0]["name"], "李]]>四");
        service.rows.lock().unwrap().push(("L".into(), "2017-07-03 09:06:00".into()));
        let (rows, _) = drain(&mut *fixture.open(&source, QUERY).unwrap(), &mut position).await;
        assert_eq!(numbers(&rows), ["L"]);
        let requested = service.requested_since.lock().unwrap();
        assert_eq!((requested[0].as_str(), requested.last().unwrap().as_str()), ("2000-01-01 00:00:00", "2017-07-03 09:04:00"));
    }
}

/// A busy response is retried. A response with another structure is not the end, and the position stays before the unread rows.
#[tokio::test]
async fn reads_element_rows_and_does_not_end_at_an_unexpected_response() {
    let fixture = Fixture::new().await;
    let service = Arc::new(Service::default());
    fill(&service, 9);
    let is_broken = Arc::new(std::sync::atomic::AtomicBool::new(true));
    let broken = Arc::clone(&is_broken);
    let pages = move |body: String| async move {
        let page: usize = parameter(&body, "pageNo").parse().unwrap();
        let all = service.rows.lock().unwrap().clone();
        let rows = all.iter().filter(|row| row.1.as_str() >= parameter(&body, "begin")).skip((page - 1) * 4).take(4);
        let rows: Vec<String> = rows.map(|(no, time)| format!("<row><no>{no}</no><time>{time}</time></row>")).collect();
        let error = "<error><text>wait</text></error>".to_owned();
        let (code, content) = match service.calls.fetch_add(1, Ordering::SeqCst) {
            // Twice, because an unreadable page is also retried once.
            0 | 1 => ("90001", error),
            _ if page >= 3 && broken.load(Ordering::SeqCst) => ("00000", error),
            _ => ("00000", format!("<list>{}</list>", rows.concat())),
        };
        envelope(&format!("<returnCode>{code}</returnCode>{content}"))
    };
    let base = serve(Router::new().route("/ws", post(pages))).await;
    let source = format!("kind = 'soap'\nurl = '{base}/ws'\nnamespace = 'http://sample/'");
    let object = format!("payload = ''\n{}", QUERY.replace("response/list/row", "queryResponse/return/list/row"));
    let (mut soap, mut position) = (fixture.open(&source, &object).unwrap(), Position::default());
    let (rows, faults) = drain(&mut *soap, &mut position).await;
    let codes: Vec<String> = faults.iter().map(|fault| fault.code.to_string()).collect();
    assert_eq!(numbers(&rows), ["A0", "A1", "A3", "A4", "A5", "A6", "A7", "A8"]);
    assert_eq!(codes, ["CH-3462"; 2]);
    // The last page has one row, which is older than the overlap.
    is_broken.store(false, Ordering::SeqCst);
    let (rows, faults) = drain(&mut *soap, &mut position).await;
    assert_eq!((numbers(&rows), faults.len()), (vec!["A2"], 0));
}

#[tokio::test]
async fn transient_errors_are_retried() {
    let fixture = Fixture::new().await;
    let (service, source) = start().await;
    fill(&service, 1);
    *service.scripted.lock().unwrap() = vec![
        (500, fault("Server")),
        (503, String::new()),
        (200, fault("Server.busy")),
        (200, envelope(&format!("<![CDATA[{}]]>", document("90001", 0, "")))),
    ];
    let batch = fixture.open(&source, QUERY).unwrap().read(&Position::default(), 9).await.unwrap();
    // Pages are reread until nothing new arrives. This only checks that no failed response ended the read.
    assert_eq!((batch.rows.len(), service.scripted.lock().unwrap().len()), (1, 0));
    assert!(service.calls.load(Ordering::SeqCst) > 4);
}

#[tokio::test]
async fn permanent_errors_fail_at_once_with_their_code() {
    let fixture = Fixture::new().await;
    let coded = |code: &str| envelope(&format!("<![CDATA[{}]]>", document(code, 0, "")));
    let cases = [
        (500, fault("Client"), "CH-3460", true),
        (500, format!("--b\r\n\r\n{}\r\n--b--", fault("Client")), "CH-3460", true),
        // SOAP 1.2 sends client faults with status 400.
        (400, fault("Sender"), "CH-3460", true),
        (400, fault("Receiver"), "CH-2080", false),
        (400, String::new(), "CH-2080", false),
        (200, coded("20001"), "CH-3461", true),
        (200, coded("王建国"), "CH-3461", true),
        (401, String::new(), "CH-2080", true),
        (200, coded(""), "CH-3462", false),
        (302, String::new(), "CH-2080", false),
        (404, String::new(), "CH-2080", false),
    ];
    for (status, text, code, may_be_the_password) in cases {
        let (service, source) = start().await;
        fill(&service, 1);
        *service.scripted.lock().unwrap() = vec![(status, text)];
        let rejected = fixture.open(&source, QUERY).unwrap().read(&Position::default(), 9).await;
        let Err(Error::Refused(fault)) = rejected else { panic!("{code}: {rejected:?}") };
        assert_eq!((fault.code.to_string().as_str(), service.calls.load(Ordering::SeqCst)), (code, 1), "{fault}");
        assert!(!fault.to_string().contains("王建国"), "{fault}");
        // Back off if the password may be wrong, because frequent retries lock the account.
        let next = fixture.open(&source, QUERY).unwrap().read(&Position::default(), 9).await;
        let has_waited = service.calls.load(Ordering::SeqCst) == 1;
        assert_eq!((next.is_err(), has_waited), (may_be_the_password, may_be_the_password), "{status} {code}");
    }
    // After a successful page the code cannot be about the password, so there is no backoff.
    let (service, source) = start().await;
    let rows: String = (0..4).map(|no| format!("<row><no>{no}</no><time>2017-07-03 09:00:00</time></row>")).collect();
    let page = envelope(&format!("<![CDATA[{}]]>", document("00000", 4, &rows)));
    let mut soap = fixture.open(&source, QUERY).unwrap();
    *service.scripted.lock().unwrap() = vec![(200, coded("20001")), (200, coded("20001")), (200, page)];
    for calls in [2, 3, 3] {
        assert!(soap.read(&Position::default(), 9).await.is_err());
        assert_eq!(service.calls.load(Ordering::SeqCst), calls);
    }
    // Without a password there is no account to lock.
    let (service, source) = start().await;
    let source = source.replace("'a&b'", "''");
    for calls in 1..=2 {
        *service.scripted.lock().unwrap() = vec![(500, fault("Client"))];
        assert!(fixture.open(&source, QUERY).unwrap().read(&Position::default(), 9).await.is_err());
        assert_eq!(service.calls.load(Ordering::SeqCst), calls);
    }
}

/// A mistyped password must not be retried at once. A fixed value that is not a secret causes no backoff: see
/// `transient_errors_are_retried`.
#[tokio::test]
async fn server_fault_causes_backoff_until_a_secret_has_worked() {
    let mut fixture = Fixture::new().await;
    fixture.context.env.insert("SOAP_WORD".to_owned(), "x".to_owned());
    for secret in ["name = 'arg1', value = '${SOAP_WORD}'", "name = 'userPwd', value = 'x'"] {
        let (service, source) = start().await;
        fill(&service, 1);
        let mut soap = fixture.open(&source.replace("}]", &format!("}}, {{ {secret} }}]")), QUERY).unwrap();
        *service.scripted.lock().unwrap() = vec![(500, fault("Server"))];
        for _ in 0..2 {
            let message = soap.read(&Position::default(), 9).await.unwrap_err().to_string();
            assert!(message.contains("has never worked") && service.calls.load(Ordering::SeqCst) == 1, "{message}");
        }
    }
    let (service, source) = start().await;
    fill(&service, 1);
    let mut soap = fixture.open(&format!("{source}\ntoken = 'x'"), QUERY).unwrap();
    *service.scripted.lock().unwrap() = vec![(500, fault("Server"))];
    assert!(soap.preview(1).await.is_err());
    soap.preview(1).await.unwrap();
    *service.scripted.lock().unwrap() = vec![(500, fault("Server"))];
    assert_eq!(soap.read(&Position::default(), 9).await.unwrap().rows.len(), 1);
}

/// A "no data" code must not delay new rows, and an expired password must not be retried at once.
#[tokio::test]
async fn only_errors_listed_in_denied_cause_backoff() {
    let fixture = Fixture::new().await;
    let (service, source) = start().await;
    fill(&service, 1);
    let mut soap = fixture.open(&source, &format!("{QUERY}\ndenied = ['王建国']")).unwrap();
    let no_data = envelope(&format!("<![CDATA[{}]]>", document("20001", 0, "")));
    *service.scripted.lock().unwrap() = vec![(500, fault("Server").replace("王建国", "busy")), (200, no_data)];
    assert!(soap.read(&Position::default(), 9).await.is_err());
    assert_eq!(soap.read(&Position::default(), 9).await.unwrap().rows.len(), 1);
    *service.scripted.lock().unwrap() = vec![(500, fault("Server"))];
    service.calls.store(0, Ordering::SeqCst);
    for _ in 0..2 {
        let message = soap.read(&Position::default(), 9).await.unwrap_err().to_string();
        assert!(message.contains("rejected the login") && !message.contains("王建国"), "{message}");
        assert_eq!(service.calls.load(Ordering::SeqCst), 1);
    }
}

#[tokio::test]
async fn unreadable_response_is_one_bad_row() {
    let fixture = Fixture::new().await;
    let (service, source) = start().await;
    fill(&service, 1);
    let doctype = "<!DOCTYPE r [<!ENTITY a 'ha'>]><response/>";
    let cases = [
        ("<x/>".to_owned(), "CH-3456"),
        ("not xml".to_owned(), "CH-3450"),
        (envelope(""), "CH-3462"),
        (envelope("<row/>"), "CH-3462"),
        (format!("<!DOCTYPE x SYSTEM 'file:///etc/passwd'>{}", envelope("")), "CH-3452"),
        (envelope(&format!("<![CDATA[{doctype}]]>")), "CH-3452"),
        (envelope("x").replace("UTF-8", "KOI8-R"), "CH-3451"),
        (envelope("<![CDATA[<response><list/></respons>]]>"), "CH-3450"),
    ];
    for (text, code) in cases {
        *service.scripted.lock().unwrap() = vec![(200, text); 2];
        let batch = fixture.open(&source, QUERY).unwrap().read(&Position::default(), 9).await.unwrap();
        let codes: Vec<String> = batch.bad.iter().map(|bad| bad.faults[0].code.to_string()).collect();
        assert_eq!(codes, [code], "{:?}", batch.bad);
    }
}

#[tokio::test]
async fn reports_all_invalid_options_at_once() {
    let fixture = Fixture::new().await;
    let source = "kind = 'soap'\nurl = 'http://127.0.0.1:9/'\nnamespace = 'n'";
    let object = "operation = 'a b'\nrows = '/x'\nupdated = 't'\nparameters = [{ name = '1', value = '{when}' }]\npage_size = 0\noverlap = 'x'";
    let faults = fixture.open(source, object).err().unwrap();
    assert!(faults.len() >= 7, "{faults:?}");
    assert!(fixture.open(&format!("{source}\nversion = '2'"), QUERY).is_err());
    assert!(fixture.open("kind = 'soap'\nurl = 'file:///etc'\nnamespace = 'n'", QUERY).is_err());
}
