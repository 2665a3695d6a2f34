//! One push system with several vendors, each with its own path, format and signature.

use std::sync::Mutex;

use async_trait::async_trait;
use hmac::{Hmac, KeyInit, Mac};
use model::clock;
use sha2::Sha256;
use sources::http_push::{self, Accepted, Intake, IntakeError};

use super::{http::serve, *};
use crate::support::http;

#[derive(Default)]
struct Inbox(Mutex<Vec<(String, Value)>>);

#[async_trait]
impl Intake for Inbox {
    async fn accept(&self, _: &System, batch: Batch) -> Result<Accepted, IntakeError> {
        let rows = batch.rows.len();
        self.0.lock().unwrap().extend(batch.rows.into_iter().map(|row| (row.object, row.data.into_json())));
        Ok(Accepted { rows })
    }
}

const SOURCE: &str = "kind = 'http_push'\nsecret = 'secret-of-the-source'";

fn object(name: &str, options: &str) -> ObjectOptions {
    ObjectOptions { name: name.into(), key: vec!["id".into()], options: options.parse().unwrap() }
}

fn objects() -> Vec<ObjectOptions> {
    vec![
        object("DZ", "path = 'dongzhan'\nitems = '/data'"),
        object(
            "CY",
            "path = 'chuanying'\nformat = 'xml'\nrows = 'events/event'\nencoding = 'GBK'\nsecret = '${CY_SECRET}'\nsignature_header = 'X-CY-Sign'\ntimestamp_header = 'X-CY-Time'\nid_header = 'X-CY-Id'",
        ),
    ]
}

struct PushServer {
    base: String,
    inbox: Arc<Inbox>,
    _fixture: Fixture,
}

async fn push_server() -> PushServer {
    let mut fixture = Fixture::new().await;
    fixture.context.env.insert("CY_SECRET".into(), "secret-of-chuanying".into());
    let push = http_push::open(&System::from("sample"), &SOURCE.parse().unwrap(), &objects(), &fixture.context).unwrap();
    let inbox = Arc::new(Inbox::default());
    let base = serve(http_push::routes(vec![push], inbox.clone())).await;
    PushServer { base, inbox, _fixture: fixture }
}

impl PushServer {
    async fn send(&self, path: &str, headers: [&str; 3], secret: &str, id: &str, body: Vec<u8>) -> (u16, Value) {
        let timestamp = clock::now().unix_timestamp().to_string();
        let mut mac = Hmac::<Sha256>::new_from_slice(secret.as_bytes()).unwrap();
        mac.update(format!("{timestamp}.").as_bytes());
        mac.update(&body);
        let http = http::builder().timeout(Duration::from_secs(20)).build().unwrap();
        let request = http.post(format!("{}/in/sample/{path}", self.base)).header(headers[1], timestamp).header(headers[2], id);
        let response = request.header(headers[0], hex::encode(mac.finalize().into_bytes())).body(body).send().await.unwrap();
        (response.status().as_u16(), serde_json::from_slice(&response.bytes().await.unwrap()).unwrap_or_default())
    }
}

const OURS: [&str; 3] = ["x-signature", "x-timestamp", "x-delivery-id"];
const CY: [&str; 3] = ["X-CY-Sign", "X-CY-Time", "X-CY-Id"];

fn gbk(rows: &str) -> Vec<u8> {
    encoding_rs::GBK.encode(&format!("<?xml version=\"1.0\" encoding=\"GBK\"?><events>{rows}</events>")).0.into_owned()
}

#[tokio::test]
async fn each_vendor_has_its_own_format_and_signature() {
    let server = push_server().await;
    let json = br#"{"data":[{"id":"1"},{"id":"2"}]}"#.to_vec();
    let xml = gbk("<event ID='3'><内容>路灯不亮</内容></event>");
    assert_eq!(server.send("dongzhan", OURS, "secret-of-the-source", "a", json.clone()).await.0, 202);
    for _ in 0..2 {
        assert_eq!(server.send("chuanying", CY, "secret-of-chuanying", "a", xml.clone()).await.0, 202);
    }
    let taken = server.inbox.0.lock().unwrap().clone();
    let event = json!({"@ID": "3", "内容": "路灯不亮"});
    assert_eq!(taken, [("DZ".into(), json!({"id": "1"})), ("DZ".into(), json!({"id": "2"})), ("CY".into(), event)]);
    // One vendor's secret is not valid for another's endpoint.
    assert_eq!(server.send("chuanying", CY, "secret-of-the-source", "b", xml).await.0, 401);
    assert_eq!(server.send("dongzhan", OURS, "secret-of-chuanying", "b", json).await.0, 401);
}

#[tokio::test]
async fn invalid_xml_is_rejected_with_its_error_code() {
    let server = push_server().await;
    let attributes: String = (0..60_000).map(|n| format!(" a{n}='1'")).collect();
    let cases = [
        (b"{}".to_vec(), 400, "CH-3450"),
        (gbk("<event>&x;</event>"), 400, "CH-3453"),
        (gbk(&format!("<event{attributes}/>")), 400, "CH-3455"),
        (gbk(&"<event/>".repeat(1001)), 413, "CH-2096"),
        (b"<!DOCTYPE e [<!ENTITY a 'a'>]><events/>".to_vec(), 400, "CH-3452"),
        (b"<?xml version='1.0' encoding='UTF-8'?><events/>".to_vec(), 400, "CH-3451"),
        (b"<events><event>\xff\xff</event></events>".to_vec(), 400, "CH-2010"),
        (b"<other/>".to_vec(), 400, "CH-3456"),
        // Rows under an unknown element name must not be accepted and dropped.
        (gbk(&"<item><id>1</id></item>".repeat(2)), 400, "CH-3456"),
    ];
    for (body, status, code) in cases {
        let (answered, problem) = server.send("chuanying", CY, "secret-of-chuanying", code, body).await;
        assert_eq!((answered, problem["code"].as_str()), (status, Some(code)), "{problem}");
    }
    assert!(server.inbox.0.lock().unwrap().is_empty());
}

/// It must not be remembered as accepted, so that it can be resent once the adapter is fixed.
#[tokio::test]
async fn delivery_with_a_renamed_row_element_can_be_resent() {
    let server = push_server().await;
    for _ in 0..2 {
        let (status, response) = server.send("chuanying", CY, "secret-of-chuanying", "a", gbk("<item><id>1</id></item>")).await;
        assert_eq!((status, response["repeat"].as_bool()), (202, Some(false)));
    }
}

#[tokio::test]
async fn wrong_options_are_refused() {
    let fixture = Fixture::new().await;
    let open = |source: &str, objects: &[ObjectOptions]| {
        http_push::open(&System::from("sample"), &source.parse().unwrap(), objects, &fixture.context).map(drop)
    };
    let bad = [
        "format = 'yaml'",
        "rows = 'a'",
        "format = 'xml'",
        "format = 'xml'\nrows = 'a'\nitems = '/a'",
        "secret_next = 'x'",
        "secret = 'short'",
        "skew = '2h'",
    ];
    for options in bad {
        assert!(open(SOURCE, &[object("A", options)]).is_err(), "{options}");
    }
    assert!(open("kind = 'http_push'", &[object("A", "")]).is_err());
    assert!(open(SOURCE, &[object("A", "path = 'x'"), object("B", "path = 'x'")]).is_err());
    assert!(open("kind = 'http_push'", &[object("A", "secret = 'a-secret-of-its-own'")]).is_ok());
}
