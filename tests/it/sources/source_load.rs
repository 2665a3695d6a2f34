//! The hub limits its load on a legacy system when something goes wrong.

use axum::{Router, http::StatusCode, routing::get};

use super::{
    databases::{Db, Driver},
    http::serve,
    *,
};

/// Otherwise a statement that the hub has abandoned would keep running alongside later ones.
#[tokio::test]
async fn sets_a_statement_timeout_on_mariadb() {
    let fixture = Fixture::new().await;
    let db = Db::open(&fixture, Driver::MariaDb).await;
    // A view cannot refer to a variable directly.
    db.run("CREATE FUNCTION time_limit() RETURNS INTEGER NO SQL RETURN @@max_statement_time").await;
    db.run("CREATE VIEW v AS SELECT 1 AS id, 1 AS n, time_limit() AS seconds").await;
    let object = "table = 'v'\nkey = ['id']\nwatermark = 'n'\nwatermark_format = 'integer'";
    let (rows, _) = drain(&mut *db.source(&fixture, object), &mut Position::default()).await;
    assert_eq!(rows[0]["seconds"], "60");
}

#[tokio::test]
async fn long_retry_after_pauses_only_that_path() {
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
    let (fixture, options) =
        (Fixture::new().await, format!("kind = 'http_pull'\nbase = '{base}'").parse::<toml::Table>().unwrap());
    let start = Position::default();
    for expected in ["5 attempts", "in 60 min"] {
        // Reopen the sources each time, as a reread does.
        let mut sources =
            sources::open(&System::from("sample"), &options, &["closed", "open"].map(object), &fixture.context).unwrap();
        let message = sources[0].1.read(&start, 9).await.unwrap_err().to_string();
        assert!(message.contains("CH-2001") && message.contains(expected), "{message}");
        sources[1].1.read(&start, 9).await.unwrap();
    }
    assert_eq!(CALLS.load(Ordering::SeqCst), 5);
}
