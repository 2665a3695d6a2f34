//! `assist-hall`: malformed pages from a polled JSON API.

use std::collections::HashMap;

use axum::{
    Router,
    extract::{Query, State},
    routing::get,
};
use encoding_rs::GBK;
use files::json;
use formats::jsonfile;

use super::{
    hub::{Expected, Hub},
    pages::{ANSWER_TOO_LARGE, Pages, serve_and_expect},
};

const SYSTEM: &str = "assist-hall";
const PAGE: &str = "/api/accept?page=1";
const ROWS: &str = "/api/accept";

/// A page that the server does not have is empty.
pub fn routes() -> Router<Pages> {
    Router::new().route("/api/accept", get(page))
}

async fn page(State(pages): State<Pages>, Query(query): Query<HashMap<String, String>>) -> Vec<u8> {
    let number: usize = query["page"].parse().unwrap();
    pages.lock().unwrap().get(number - 1).cloned().unwrap_or_else(|| list(&[]))
}

fn list(rows: &[String]) -> Vec<u8> {
    format!("{{\"code\":0,\"total\":{},\"data\":[{}]}}", rows.len(), rows.join(",")).into_bytes()
}

/// A valid row with `extra` added to its object.
fn with(number: u32, extra: &str) -> String {
    format!(
        "{{\"acceptNo\":\"JZ{number:020}\",\"itemCode\":\"01001\",\"windowCode\":\"220171001001\",\"applicant\":{{\"name\":\"王建国\",\"idCard\":\"220171197001010053\"}},\
         \"status\":\"已受理\",\"updateTime\":\"2017-07-03 {:02}:{:02}:00\"{extra}}}",
        9 + number / 60,
        number % 60
    )
}

fn good(number: u32) -> String {
    with(number, "")
}

pub async fn all(hub: &mut Hub) {
    rows(hub).await;
    pages(hub).await;
    serve_and_expect(hub, SYSTEM, vec![list(&[good(119)])], (ROWS, &of_rows()), 1).await;
}

fn of_rows() -> Vec<Expected> {
    vec![
        (json::SURROGATE, Some(1), Some("/data/1/note")),
        (json::DUPLICATE_KEY, Some(1), Some("/data/2/status")),
        (json::NUMBER, Some(1), Some("/data/3/score")),
        (json::NUL, Some(1), Some("/data/4/note")),
        (json::NUMBER, Some(1), Some("/data/5/score")),
        (jsonfile::SHAPE, Some(7), Some("/data/6")),
        (jsonfile::SHAPE, Some(8), None),
    ]
}

/// Records that cannot be represented safely, among valid ones.
async fn rows(hub: &mut Hub) {
    let rows = [
        good(1),
        with(2, r#","note":"\ud800""#),
        with(3, r#","status":"办结""#),
        with(4, r#","score":18446744073709551616"#),
        with(5, r#","note":"a\u0000b""#),
        with(6, r#","score":9007199254740993.5"#),
        "[1]".to_owned(),
        r#"{"updateTime":"2017-07-03 09:00:00"}"#.to_owned(),
        // Beyond 2^53, and kept to the last digit.
        with(9, r#","score":9007199254740993"#),
        good(10),
    ];
    serve_and_expect(hub, SYSTEM, vec![list(&rows)], (ROWS, &of_rows()), 3).await;
}

/// Pages that are invalid as a whole. The following page is still read each time.
async fn pages(hub: &mut Hub) {
    let long = |text: &str, bytes: usize| text.repeat(bytes / text.len());
    let cases: [(Vec<u8>, Expected); 8] = [
        (format!("{{\"data\":{}", "[".repeat(100_000)).into_bytes(), (json::DEPTH, Some(1), None)),
        (GBK.encode(&String::from_utf8(list(&[good(20)])).unwrap()).0.into_owned(), (json::UTF8, Some(1), None)),
        (list(&[good(20)])[..150].to_vec(), (json::SYNTAX, Some(1), None)),
        ([list(&[good(20)]), list(&[])].concat(), (json::TRAILING, Some(1), None)),
        (b"{\"code\":0,\"data\":[],\"data\":[]}".to_vec(), (json::DUPLICATE_KEY, Some(1), Some("/data"))),
        (b"{\"code\":0,\"data\":7}".to_vec(), (jsonfile::SHAPE, None, Some("/data"))),
        (format!("{{\"data\":[{}{{}}]}}", long("{\"a\":0},", 8_000_000)).into_bytes(), (json::TOO_LARGE, Some(1), None)),
        (long("x", 50_000_000).into_bytes(), (ANSWER_TOO_LARGE, None, None)),
    ];
    let mut expected_errors = Vec::new();
    for (number, (bytes, expected)) in (100..).zip(cases) {
        expected_errors.push(expected);
        serve_and_expect(hub, SYSTEM, vec![bytes, list(&[good(number)])], (PAGE, &expected_errors), 1).await;
    }
}
