//! Pages that always fail, either with a success status and `null` rows, or because they are past the last row.

use axum::{Router, extract::Query, http::StatusCode, routing::get};

use super::{http::serve, *};

/// If it counted as empty, the next poll would skip its rows and a full load would delete them.
#[tokio::test]
async fn null_page_is_a_failure_if_a_later_page_has_rows() {
    let fixture = Fixture::new().await;
    // The server has ten rows, two per page. `from` is the first row of the failing page, and `times` is how often it fails.
    for (options, from, times, expected) in [
        ("page_size = 2", 0, usize::MAX, (8, 1)),
        ("page_size = 2", 4, usize::MAX, (8, 1)),
        ("page_size = 2", 8, usize::MAX, (8, 1)),
        ("page_size = 2", 4, 1, (10, 0)),
        ("page_size = 4\noffset = 'skip'", 2, usize::MAX, (8, 1)),
        ("page_size = 2\ncode = '/code'\ngood = ['0']", 4, usize::MAX, (8, 0)),
    ] {
        let calls = Arc::new(AtomicUsize::new(0));
        let handler = move |Query(query): Query<BTreeMap<String, usize>>| {
            let first = query.get("skip").copied().unwrap_or_else(|| (query["page"] - 1) * 2);
            let fails = first == from && calls.fetch_add(1, Ordering::SeqCst) < times;
            let rows: Vec<Value> = (first..10).take(2).map(|no| json!({ "no": no, "at": "2017-07-03 09:00:00" })).collect();
            std::future::ready(axum::Json(json!({ "code": 0, "data": (!fails).then_some(rows) })))
        };
        let source = format!("kind = 'http_pull'\nbase = '{}'", serve(Router::new().route("/list", get(handler))).await);
        let object = format!("path = '/list'\nitems = '/data'\nkey = ['no']\nupdated = 'at'\n{options}");
        let (mut pull, mut position) = (fixture.open(&source, &object).unwrap(), Position::default());
        let (rows, faults) = drain(&mut *pull, &mut position).await;
        assert_eq!((rows.len(), faults.len()), expected, "{options}, {from}");
        assert_eq!(position.0["since"].is_string(), faults.is_empty(), "{options}, {from}");
    }
}

/// The server rejects an offset past its last row.
#[tokio::test]
async fn rejected_offset_ends_the_list_if_the_first_total_agrees() {
    let fixture = Fixture::new().await;
    for (counted, expected) in [(10, Some(10)), (11, None)] {
        let handler = move |Query(query): Query<BTreeMap<String, usize>>| {
            let first = query["skip"];
            let rows: Vec<Value> = (first..10).take(4).map(|no| json!({ "no": no, "at": "2017-07-03 09:00:00" })).collect();
            let status = if rows.is_empty() { StatusCode::BAD_REQUEST } else { StatusCode::OK };
            let total = if first == 0 { counted } else { 0 };
            std::future::ready((status, axum::Json(json!({ "data": rows, "total": total }))))
        };
        let source = format!("kind = 'http_pull'\nbase = '{}'", serve(Router::new().route("/list", get(handler))).await);
        let object =
            "path = '/list'\nitems = '/data'\nkey = ['no']\nupdated = 'at'\npage_size = 4\noffset = 'skip'\ntotal = '/total'";
        let mut pull = fixture.open(&source, object).unwrap();
        let batch = pull.read(&Position::default(), 99).await;
        assert_eq!(batch.ok().map(|batch| batch.rows.len()), expected, "{counted}");
    }
}
