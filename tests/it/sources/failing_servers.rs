//! Servers that fail with status 200 from some page on. Such a response is not the end of the list.

use axum::{
    Json, Router,
    extract::Query,
    routing::{get, post},
};

use super::{http::serve, *};
use crate::support::polling::{PollingHub, person};

/// The number of rows, the code of the first fault, and whether the next poll starts after these rows.
async fn poll(source: &str, object: &str) -> (usize, Option<String>, bool) {
    let (fixture, mut position) = (Fixture::new().await, Position::default());
    let (rows, faults) = drain(&mut *fixture.open(source, object).unwrap(), &mut position).await;
    (rows.len(), faults.first().map(|fault| fault.code.to_string()), position.0["since"].is_string())
}

fn expected(rows: usize, code: Option<&str>) -> (usize, Option<String>, bool) {
    (rows, code.map(str::to_owned), code.is_none())
}

#[tokio::test]
async fn a_json_failure_is_not_an_empty_page() {
    let (failure, no_list) = (Some("CH-3461"), Some("CH-2059"));
    // The fields beside the rows, the number of rows, and the response to all later pages.
    for (success, count, later, code) in [
        (json!({}), 4, json!({ "success": false, "data": [] }), failure),
        (json!({}), 3, json!({ "error": "no connection", "data": [] }), failure),
        (json!({}), 3, json!({ "msg": "系统繁忙", "data": null }), failure),
        (json!({ "code": 200 }), 4, json!({ "code": 500, "data": null }), failure),
        (json!({ "code": 0 }), 4, json!({ "code": 1, "data": [] }), failure),
        (json!({ "code": 1 }), 4, json!({ "code": 0, "data": [] }), failure),
        (json!({}), 0, json!({ "code": 10001, "data": [] }), failure),
        (json!({}), 4, json!({ "data": null }), no_list),
        (json!({}), 4, json!({ "data": { "reason": "down" } }), no_list),
        (json!({}), 0, json!({ "data": null }), no_list),
        (json!({ "code": 1 }), 4, json!({ "code": 1, "data": [] }), None),
        (json!({ "code": 9999 }), 4, json!({ "code": 9999, "data": [] }), None),
        (json!({ "code": 0 }), 4, json!({ "code": 2, "msg": "暂无数据", "data": [] }), None),
        (json!({}), 3, json!({ "data": null }), None),
    ] {
        let case = format!("{success} {count} {later}");
        let handler = move |Query(query): Query<BTreeMap<String, usize>>| {
            let (first, mut page) = (
                query.get("cursor").copied().unwrap_or_else(|| query.get("page").map_or(0, |page| page * 2 - 2)),
                success.clone(),
            );
            page["data"] = (first..count).take(2).map(person).collect();
            page["more"] = json!(first + 2);
            std::future::ready(Json(if first < count { page } else { later.clone() }))
        };
        let source = format!("kind = 'http_pull'\nbase = '{}'", serve(Router::new().route("/list", get(handler))).await);
        for paging in ["", "cursor = 'cursor'\nnext = '/more'"] {
            let object = format!("path = '/list'\nitems = '/data'\nkey = ['id']\nupdated = 'at'\npage_size = 2\n{paging}");
            assert_eq!(poll(&source, &object).await, expected(count, code), "{case} {paging}");
        }
    }
}

/// A SOAP service with four rows in pages of two, and `later` for all further pages. Returns the options of source and object.
async fn soap_service(as_text: bool, later: &'static str) -> (String, String) {
    let handler = move |body: String| {
        let page: usize = body.split("<page>").nth(1).unwrap().split('<').next().unwrap().parse().unwrap();
        let row = |row: Value| {
            format!(
                "<row><id>{}</id><number>{}</number><at>2017-07-03 09:00:00</at></row>",
                row["id"],
                row["number"].as_str().unwrap()
            )
        };
        let rows: String = (page * 2 - 2..page * 2).map(person).map(row).collect();
        let content = if page <= 2 { format!("<returnCode>0</returnCode><list>{rows}</list>") } else { later.to_owned() };
        let content =
            if as_text && !content.is_empty() { format!("<![CDATA[<response>{content}</response>]]>") } else { content };
        std::future::ready(format!("<Envelope><Body><queryResponse><return>{content}</return></queryResponse></Body></Envelope>"))
    };
    let base = serve(Router::new().route("/ws", post(handler))).await;
    let rows = if as_text { "rows = 'response/list/row'" } else { "payload = ''\nrows = 'queryResponse/return/list/row'" };
    (
        format!("kind = 'soap'\nurl = '{base}/ws'\nnamespace = 'http://sample/'"),
        format!(
            "operation = 'query'\n{rows}\nkey = ['id']\nupdated = 'at'\npage_size = 2\nparameters = [{{ name = 'page', value = '{{page}}' }}]"
        ),
    )
}

#[tokio::test]
async fn a_soap_failure_is_not_an_empty_page() {
    for (later, code) in [
        ("<returnCode>1</returnCode><list/>", Some("CH-3461")),
        ("<success>false</success><list/>", Some("CH-3461")),
        ("<errorMessage>no connection</errorMessage><list/>", Some("CH-3461")),
        ("", Some("CH-2059")),
        ("<returnCode>0</returnCode><list/>", None),
    ] {
        for as_text in [true, false] {
            let (source, object) = soap_service(as_text, later).await;
            assert_eq!(poll(&source, &object).await, expected(4, code), "{later} {as_text}");
        }
    }
}

#[tokio::test]
async fn the_hub_reports_a_soap_failure_without_the_option_code() {
    let (source, object) = soap_service(true, "<returnCode>90001</returnCode><list/>").await;
    assert_eq!(PollingHub::with_object(&source, &object).poll().await, (4, vec!["CH-3461".to_owned()]));
}

#[tokio::test]
async fn the_shipped_adapters_report_a_failing_server() {
    for (system, datasets, path, items, sample) in [
        ("assist-hall", &["service-request"][..], "/api/accept", "data", "accept.page.json"),
        ("eldercare", &["institution", "service-request"], "/v1/orgs", "items", "orgs.page.json"),
        ("volunteer", &["volunteer-service"], "/records", "records", "records.page.json"),
    ] {
        let sample = Path::new(env!("CARGO_MANIFEST_DIR")).join("adapters").join(system).join("samples").join(sample);
        let sample: Value = serde_json::from_slice(&fs::read(sample).unwrap()).unwrap();
        let first = json!({ "code": 0, items: [sample[items][0]] });
        let handler = move |Query(query): Query<BTreeMap<String, String>>| {
            std::future::ready(Json(if query["page"] == "1" { first.clone() } else { json!({ "code": 500, items: null }) }))
        };
        let routes = Router::new().route(path, get(handler)).fallback(async || Json(json!({ "items": [] })));
        let hub = PollingHub::with_shipped(system, datasets, &serve(routes).await);
        assert_eq!(hub.poll().await, (1, vec!["CH-3461".to_owned()]), "{system}");
    }
}
