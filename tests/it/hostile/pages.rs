//! A mock legacy server that returns whatever pages the test sets.

use std::{
    sync::{Arc, Mutex},
    time::Instant,
};

use axum::Router;
use errors::Code;

use super::hub::{Expected, Hub};

/// A copy of the client's private constant.
pub const ANSWER_TOO_LARGE: Code = Code::new(2081);

pub type Pages = Arc<Mutex<Vec<Vec<u8>>>>;

pub struct Server {
    pub url: String,
    pages: Pages,
}

impl Server {
    pub async fn start(routes: Router<Pages>) -> Self {
        let pages = Pages::default();
        let app = routes.with_state(Arc::clone(&pages));
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        tokio::spawn(async move { axum::serve(listener, app).await.unwrap() });
        Self { url, pages }
    }
}

/// Serves the pages and waits for the outcome. `shown` lists the dead letters of all cases so far.
pub async fn serve_and_expect(hub: &mut Hub, system: &str, pages: Vec<Vec<u8>>, shown: (&str, &[Expected]), delivered: i64) {
    let (before, started) = (hub.delivered(system).await, Instant::now());
    let bytes: usize = pages.iter().map(Vec::len).sum();
    *hub.server.pages.lock().unwrap() = pages;
    hub.wait_for_outcome(system, shown.0, shown.1, before + delivered).await;
    let (what, last, took) = (shown.0, shown.1.last(), started.elapsed().as_millis());
    println!("{system:16} {what:28} {bytes:>9} bytes {took:>5} ms  {last:?}, {delivered} delivered");
}
