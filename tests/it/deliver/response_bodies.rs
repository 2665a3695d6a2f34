//! A webhook that answers with status 200 and reports a failure in the body.

use axum::{Router, routing::post};
use dispatcher::webhook::{Webhook, response};
use model::event::Target;

use super::{code, deliveries, scripted::ScriptedHub, settings};
use crate::{sources::http::serve, support::hub::Backends};

/// The event gets no receipt while the partner answers `failure`, and is delivered once it answers `success`.
async fn is_retried_until_success(transport: &str, failure: &'static str, success: &'static str) {
    let hub = ScriptedHub::new(&Backends::Embedded, transport).await;
    hub.set_persons(1);
    hub.reply_with(move |_| Some((200, failure)));
    let mut running = hub.start();
    hub.until(&mut running, "the event is retried or has a receipt", async || {
        let requests = hub.requests().len();
        requests > 1 || (requests == 1 && hub.count("delivered").await > 0)
    })
    .await;
    assert_eq!(hub.count("delivered").await, 0);
    assert!(running.log().contains("CH-6061"), "{}", running.log());
    hub.reply_with(move |_| Some((200, success)));
    hub.until(&mut running, "the event has a receipt", async || hub.count("delivered").await == 1).await;
    let requests = hub.requests();
    assert!(requests.iter().all(|request| *request == requests[0]), "{requests:?}");
}

#[tokio::test]
async fn success_false_is_not_a_delivery() {
    is_retried_until_success("", r#"{"success": false, "msg": "入库失败"}"#, "").await;
}

#[tokio::test]
async fn a_partner_file_can_name_the_result_code() {
    let transport = "code = '/head/rc'\ngood = ['7']";
    is_retried_until_success(transport, r#"{"head": {"rc": 0}}"#, r#"{"head": {"rc": 7}, "code": 500}"#).await;
}

#[tokio::test]
async fn code_and_good_are_validated() {
    for (transport, expected) in
        [("code = '/code'", "CH-5103"), ("good = ['0']", "CH-5103"), ("code = 'rc'\ngood = ['0']", "CH-5104")]
    {
        let done = ScriptedHub::new(&Backends::Embedded, transport).await.run(&["check"]).await;
        let output = done.stdout + &done.stderr;
        assert!(done.code != Some(0) && output.contains(expected), "{transport}: {output}");
    }
}

#[tokio::test]
async fn only_a_json_body_can_report_a_failure() {
    let long = |head: &str| format!(r#"{head}"{}"]}}"#, "x".repeat(100_000)).into_bytes();
    let cases: [(Vec<u8>, bool); 12] = [
        (b"".into(), false),
        (b"<html>error</html>".into(), false),
        (br#"{"code": 1, "received": 1}"#.into(), false),
        (br#"{"errcode": 0, "errmsg": "ok"}"#.into(), false),
        (long(r#"{"success": true, "ids": ["#), false),
        (br#"{"code": 500}"#.into(), true),
        (br#"{"status": "error"}"#.into(), true),
        (br#"[{"ok": true}, {"ok": false}]"#.into(), true),
        ("\u{feff}{\"success\": \"false\"}".into(), true),
        (encoding_rs::GBK.encode(r#"{"msg": "入库失败", "success": false}"#).0.into_owned(), true),
        (long(r#"{"success": false, "trace": ["#), true),
        (long(r#"{"errors": ["#), true),
    ];
    for (at, (body, is_failure)) in cases.into_iter().enumerate() {
        let url = serve(Router::new().route("/", post(move || std::future::ready(body.clone())))).await;
        let mut settings = settings(&format!("{url}/"));
        settings.timeout *= 30;
        let outcomes = Webhook::new(&settings).unwrap().deliver(&deliveries(1, 1)).await;
        assert_eq!(code(&outcomes[0]), is_failure.then_some(response::FAILURE_IN_BODY), "case {at}");
    }
}
