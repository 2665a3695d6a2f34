//! A page that fails each time: with a status of success and `null` for its rows, or because it lies behind the last row.

use axum::{Router, extract::Query, http::StatusCode, routing::get};

use super::{http::serve, *};

/// It was an empty page: the next poll began behind its rows, and a full load deleted them.
#[tokio::test]
async fn a_page_without_a_list_has_failed_if_a_later_one_has_one() {
    let place = Place::new().await;
    // Of ten rows, given two at a time: the first one of the answer that fails, and how often it does.
    for (options, from, times, expected) in [
        ("page_size = 2", 0, usize::MAX, (8, 1)),
        ("page_size = 2", 4, usize::MAX, (8, 1)),
        ("page_size = 2", 8, usize::MAX, (8, 1)),
        ("page_size = 2", 4, 1, (10, 0)),
        ("page_size = 4\noffset = 'skip'", 2, usize::MAX, (8, 1)),
        ("page_size = 2\ncode = '/code'\ngood = ['0']", 4, usize::MAX, (8, 0)),
    ] {
        let calls = Arc::new(AtomicUsize::new(0));
        let answer = move |Query(query): Query<BTreeMap<String, usize>>| {
            let first = query.get("skip").copied().unwrap_or_else(|| (query["page"] - 1) * 2);
            let fails = first == from && calls.fetch_add(1, Ordering::SeqCst) < times;
            let rows: Vec<Value> = (first..10).take(2).map(|no| json!({ "no": no, "at": "2017-07-03 09:00:00" })).collect();
            std::future::ready(axum::Json(json!({ "code": 0, "data": (!fails).then_some(rows) })))
        };
        let source = format!("kind = 'http_pull'\nbase = '{}'", serve(Router::new().route("/list", get(answer))).await);
        let object = format!("path = '/list'\nitems = '/data'\nkey = ['no']\nupdated = 'at'\n{options}");
        let (mut pull, mut position) = (place.open(&source, &object).unwrap(), Position::default());
        let (rows, faults) = drain(&mut *pull, &mut position).await;
        assert_eq!((rows.len(), faults.len()), expected, "{options}, {from}");
        assert_eq!(position.0["since"].is_string(), faults.is_empty(), "{options}, {from}");
    }
}

/// The rest of the last page was asked for and refused at each try, so no row came.
#[tokio::test]
async fn a_refused_offset_is_the_end_where_the_first_page_counts_so() {
    let place = Place::new().await;
    for (counted, expected) in [(10, Some(10)), (11, None)] {
        let answer = move |Query(query): Query<BTreeMap<String, usize>>| {
            let first = query["skip"];
            let rows: Vec<Value> = (first..10).take(4).map(|no| json!({ "no": no, "at": "2017-07-03 09:00:00" })).collect();
            let status = if rows.is_empty() { StatusCode::BAD_REQUEST } else { StatusCode::OK };
            let total = if first == 0 { counted } else { 0 };
            std::future::ready((status, axum::Json(json!({ "data": rows, "total": total }))))
        };
        let source = format!("kind = 'http_pull'\nbase = '{}'", serve(Router::new().route("/list", get(answer))).await);
        let object =
            "path = '/list'\nitems = '/data'\nkey = ['no']\nupdated = 'at'\npage_size = 4\noffset = 'skip'\ntotal = '/total'";
        let mut pull = place.open(&source, object).unwrap();
        let batch = pull.read(&Position::default(), 99).await;
        assert_eq!(batch.ok().map(|batch| batch.rows.len()), expected, "{counted}");
    }
}
