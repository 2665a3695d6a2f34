//! A legacy server that is polled, and shows whatever pages it is given.

use std::{
    sync::{Arc, Mutex},
    time::Instant,
};

use axum::Router;
use errors::Code;

use super::hub::{Expected, Hub};

/// As in the private module of the client.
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

/// Shows pages and waits for what they must lead to; the dead letters of `shown` are those of all cases so far.
pub async fn takes(hub: &mut Hub, system: &str, pages: Vec<Vec<u8>>, shown: (&str, &[Expected]), delivered: i64) {
    let (before, started) = (hub.delivered(system).await, Instant::now());
    let bytes: usize = pages.iter().map(Vec::len).sum();
    *hub.server.pages.lock().unwrap() = pages;
    hub.comes(system, shown.0, shown.1, before + delivered).await;
    let (what, last, took) = (shown.0, shown.1.last(), started.elapsed().as_millis());
    println!("{system:16} {what:28} {bytes:>9} bytes {took:>5} ms  {last:?}, {delivered} delivered");
}
