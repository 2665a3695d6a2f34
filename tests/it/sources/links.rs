//! APIs that page by a link in the body or in a header.

use std::sync::Mutex;

use axum::{
    Json, Router,
    extract::Query,
    http::{HeaderMap, HeaderName, StatusCode, Uri},
    response::{IntoResponse, Response},
    routing::get,
};

use super::{http::serve, *};
use crate::support::polling::PollingHub;

const OBJECT: &str = "path = '/api/list'\nitems = '/value'\nkey = ['id']\nupdated = 'at'";

fn rows(ids: impl Iterator<Item = usize>) -> Vec<Value> {
    ids.map(crate::support::polling::person).collect()
}

/// Serves `/api/list`. `respond` gets the query parameters and the server's origin.
async fn api(respond: impl Fn(&BTreeMap<String, String>, &str) -> Response + Clone + Send + Sync + 'static) -> String {
    let handler = move |Query(query): Query<BTreeMap<String, String>>, headers: HeaderMap| {
        std::future::ready(respond(&query, &format!("http://{}", headers["host"].to_str().unwrap())))
    };
    serve(Router::new().route("/api/list", get(handler))).await
}

fn skip(query: &BTreeMap<String, String>) -> usize {
    query.get("skip").map_or(0, |skip| skip.parse().unwrap())
}

fn source(base: &str) -> String {
    format!("kind = 'http_pull'\nbase = '{base}'")
}

/// Twelve rows in pages of five. `form` is JSON with more fields for the body, or a header. `ORIGIN` and `SKIP` are replaced in it.
async fn twelve_rows(form: &'static str) -> String {
    api(move |query, origin| {
        let (at, mut headers) = (skip(query), HeaderMap::new());
        let mut body = json!({ "value": rows((at..12).take(5)) });
        let form = form.replace("ORIGIN", origin).replace("SKIP", &(at + 5).to_string());
        match (serde_json::from_str(&form), form.split_once(": ")) {
            _ if at + 5 >= 12 => {}
            (Ok(Value::Object(fields)), _) => body.as_object_mut().unwrap().extend(fields),
            (_, header) => {
                drop(headers.insert(HeaderName::try_from(header.unwrap().0).unwrap(), header.unwrap().1.parse().unwrap()))
            }
        }
        (headers, Json(body)).into_response()
    })
    .await
}

#[tokio::test]
async fn the_hub_receives_all_linked_pages() {
    for form in [r#"{"@odata.nextLink": "ORIGIN/api/list?skip=SKIP"}"#, r#"link: <ORIGIN/api/list?skip=SKIP>; rel="next""#] {
        let hub = PollingHub::with_object(&source(&twelve_rows(form).await), OBJECT);
        assert_eq!(hub.poll().await, (12, vec![]), "{form}");
    }
}

#[tokio::test]
async fn links_are_found_in_all_common_forms() {
    let fixture = Fixture::new().await;
    for (form, option) in [
        (r#"{"links": {"next": "/api/list?skip=SKIP"}}"#, ""),
        (r#"{"links": {"next": {"href": "list?skip=SKIP"}}}"#, ""),
        (r#"{"_links": {"next": {"href": "?skip=SKIP"}}}"#, ""),
        (r#"{"links": [{"rel": "self", "href": "?skip=0"}, {"rel": "next", "href": "?skip=SKIP"}]}"#, ""),
        (r#"{"next": "ORIGIN/api/list?skip=SKIP"}"#, "ends_short = true"),
        (r#"link: <?skip=0>; title="a, <b>; rel=next"; rel=first, <?skip=SKIP&f=a,b;c>; REL="last Next""#, ""),
        (r#"{"paging": {"more": "?skip=SKIP"}}"#, "link = '/paging/more'"),
        ("x-next-page: ?skip=SKIP", "link = 'X-Next-Page'"),
    ] {
        let mut pull = fixture.open(&source(&twelve_rows(form).await), &format!("{OBJECT}\n{option}")).unwrap();
        let mut position = Position::default();
        let (read, faults) = drain(&mut *pull, &mut position).await;
        assert_eq!((read.len(), faults, position.0["since"].is_string()), (12, vec![], true), "{form}");
    }
    for wrong in ["link = 'no header'", "link = '/next'\noffset = 'skip'"] {
        assert!(fixture.open(&source("http://127.0.0.1"), &format!("{OBJECT}\n{wrong}")).is_err(), "{wrong}");
    }
}

#[tokio::test]
async fn a_link_that_cannot_be_followed_is_an_error() {
    let fixture = Fixture::new().await;
    let calls = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&calls);
    let elsewhere =
        serve(Router::new().fallback(move || std::future::ready(counted.fetch_add(1, Ordering::SeqCst).to_string()))).await;
    for (link, expected) in [
        (format!("{elsewhere}/api/list?page=2&key=s3cret"), "CH-2121"),
        (format!("{}/api/list", elsewhere.trim_start_matches("http:")), "CH-2121"),
        ("?skip=5".to_owned(), "CH-2122"),
        ("/api/list".to_owned(), "CH-2122"),
        ("?fresh=COUNT".to_owned(), "CH-2122"),
        ("/gone".to_owned(), "CH-2080"),
    ] {
        let count = Arc::new(AtomicUsize::new(0));
        let base = api(move |query, _| {
            let link = link.replace("COUNT", &count.fetch_add(1, Ordering::SeqCst).to_string());
            Json(json!({ "value": rows((skip(query)..).take(5)), "next": link })).into_response()
        })
        .await;
        let mut pull = fixture.open(&format!("{}\ntoken = 's3cret'", source(&base)), OBJECT).unwrap();
        let error = pull.read(&Position::default(), 99).await.unwrap_err().to_string();
        assert!(error.starts_with(expected) && !error.contains("s3cret"), "{expected}: {error}");
    }
    assert_eq!(calls.load(Ordering::SeqCst), 0);
}

#[tokio::test]
async fn reports_a_cursor_that_the_adapter_does_not_send() {
    let (fixture, mut position) = (Fixture::new().await, Position::default());
    let mut pull = fixture.open(&source(&twelve_rows(r#"{"next": "cSKIP"}"#).await), OBJECT).unwrap();
    let (read, faults) = drain(&mut *pull, &mut position).await;
    assert_eq!((read.len(), faults[0].code.to_string().as_str(), position.0["since"].is_string()), (5, "CH-2123", false));
}

#[tokio::test]
async fn credentials_in_the_url_are_sent_with_every_link() {
    let mut fixture = Fixture::new().await;
    fixture.context.env.insert("LIST_KEY".to_owned(), "k1".to_owned());
    let handler = |uri: Uri, Query(query): Query<BTreeMap<String, String>>, headers: HeaderMap| async move {
        // `hub:p@ss`
        if headers.get("authorization").is_none_or(|login| login != "Basic aHViOnBAc3M=") || !uri.to_string().contains("key=k1") {
            return StatusCode::UNAUTHORIZED.into_response();
        }
        let next = (skip(&query) == 0).then(|| format!("http://{}/api/list?skip=5", headers["host"].to_str().unwrap()));
        Json(json!({ "value": rows((skip(&query)..).take(5)), "next": next })).into_response()
    };
    let base = serve(Router::new().route("/api/list", get(handler))).await.replace("//", "//hub:p%40ss@");
    let mut pull = fixture.open(&source(&base), &OBJECT.replace("/api/list", "/api/list?key=${LIST_KEY}")).unwrap();
    assert_eq!(drain(&mut *pull, &mut Position::default()).await.0.len(), 10);
}

/// Fifty pages, some of them empty. Each link works once, and the source is opened again after each batch.
#[tokio::test]
async fn restart_resumes_after_links_have_expired() {
    let fixture = Fixture::new().await;
    let issued = Arc::new(Mutex::new(Vec::<Option<usize>>::new()));
    let base = api(move |query, _| {
        let mut issued = issued.lock().unwrap();
        let Some(page) = query.get("token").map_or(Some(0), |token| issued[token.parse::<usize>().unwrap()].take()) else {
            return StatusCode::GONE.into_response();
        };
        issued.push(Some(page + 1));
        let next = (page < 49).then(|| format!("?token={}", issued.len() - 1));
        let value = rows([page].into_iter().filter(|page| !(18..23).contains(page)));
        Json(json!({ "value": value, "@odata.nextLink": next })).into_response()
    })
    .await;
    let (mut position, mut ids) = (Position::default(), Vec::new());
    for _ in 0..20 {
        let batch = fixture.open(&source(&base), OBJECT).unwrap().read(&position, 15).await.unwrap();
        assert!(batch.bad.is_empty() && !batch.next.0.to_string().contains("token"));
        ids.extend(batch.rows.iter().map(|row| row.data.get("id").unwrap().as_u64().unwrap()));
        position = batch.next;
        if !batch.more {
            break;
        }
    }
    ids.sort_unstable();
    assert_eq!(ids, (0..18).chain(23..50).collect::<Vec<_>>());
    assert!(position.0["since"].is_string());
}

#[tokio::test]
async fn a_row_that_shifts_between_linked_pages_is_not_missed() {
    let (fixture, calls) = (Fixture::new().await, Arc::new(AtomicUsize::new(0)));
    let base = api(move |query, _| {
        // The first row is removed after the first request.
        let (removed, at) = (calls.fetch_add(1, Ordering::SeqCst).min(1), skip(query));
        let next = (at < 10).then(|| format!("?skip={}", at + 5));
        Json(json!({ "value": rows((removed..12).skip(at).take(5)), "next": next })).into_response()
    })
    .await;
    assert_eq!(drain(&mut *fixture.open(&source(&base), OBJECT).unwrap(), &mut Position::default()).await.0.len(), 12);
}

/// Such links omit the page size, or name the server behind a proxy.
#[tokio::test]
async fn page_numbers_are_used_despite_unusable_links() {
    let fixture = Fixture::new().await;
    for (prefix, option) in [("", ""), ("https://127.0.0.1/api/list", "link = 'none'")] {
        let base = api(move |query, _| {
            let (page, size): (usize, usize) = (query["page"].parse().unwrap(), query["size"].parse().unwrap());
            Json(json!({ "value": rows(((page - 1) * size..12).take(size)), "next": format!("{prefix}?page={}", page + 1) }))
                .into_response()
        })
        .await;
        let mut pull = fixture.open(&source(&base), &format!("{OBJECT}\npage_size = 5\n{option}")).unwrap();
        assert_eq!(drain(&mut *pull, &mut Position::default()).await.0.len(), 12, "{option}");
    }
}

#[tokio::test]
async fn oversized_single_page_without_a_link_is_the_whole_list() {
    let fixture = Fixture::new().await;
    let base = api(|_, _| Json(json!({ "@odata.context": "$metadata", "value": rows(0..12) })).into_response()).await;
    let mut pull = fixture.open(&source(&base), &format!("{OBJECT}\npage_size = 5")).unwrap();
    assert_eq!(drain(&mut *pull, &mut Position::default()).await.0.len(), 12);
}
