//! What a legacy system has to bear from the hub when something goes wrong.

use axum::{Router, http::StatusCode, routing::get};

use super::{
    databases::{Db, Road},
    http::serve,
    *,
};

/// A statement that the hub had given up ran on to its end, and the next ones beside it.
#[tokio::test]
async fn mariadb_is_told_when_to_end_a_statement() {
    let place = Place::new().await;
    let db = Db::open(&place, Road::MariaDb).await;
    // A view may not name a variable itself.
    db.run("CREATE FUNCTION time_limit() RETURNS INTEGER NO SQL RETURN @@max_statement_time").await;
    db.run("CREATE VIEW v AS SELECT 1 AS id, 1 AS n, time_limit() AS seconds").await;
    let object = "table = 'v'\nkey = ['id']\nwatermark = 'n'\nwatermark_format = 'integer'";
    let (rows, _) = drain(&mut *db.source(&place, object), &mut Position::default()).await;
    assert_eq!(rows[0]["seconds"], "60");
}

/// Whatever it said, it was asked again after a minute.
#[tokio::test]
async fn a_path_that_asks_for_a_long_pause_gets_it_and_others_are_read() {
    static CALLS: AtomicUsize = AtomicUsize::new(0);
    let closed = || async {
        let pause = if CALLS.fetch_add(1, Ordering::SeqCst) == 4 { "86400" } else { "0" };
        (StatusCode::TOO_MANY_REQUESTS, [("retry-after", pause)])
    };
    let base = serve(Router::new().route("/closed", get(closed)).route("/open", get(|| async { "[]" }))).await;
    let object = |name: &str| {
        let options = format!("path = '/{name}'\nupdated = 'at'").parse().unwrap();
        ObjectOptions { name: name.to_owned(), key: vec!["no".to_owned()], options }
    };
    let (place, options) = (Place::new().await, format!("kind = 'http_pull'\nbase = '{base}'").parse::<toml::Table>().unwrap());
    let start = Position::default();
    for expected in ["5 times", "in 60 min"] {
        // Anew each time, as when a system is read again.
        let mut sources =
            sources::open(&System::from("sample"), &options, &["closed", "open"].map(object), &place.context).unwrap();
        let said = sources[0].1.read(&start, 9).await.unwrap_err().to_string();
        assert!(said.contains("CH-2001") && said.contains(expected), "{said}");
        sources[1].1.read(&start, 9).await.unwrap();
    }
    assert_eq!(CALLS.load(Ordering::SeqCst), 5);
}
