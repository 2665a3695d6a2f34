//! Clients for servers on loopback. A usual one reads all authorities of the machine first, which takes longer than a request.

use reqwest::{Client, ClientBuilder, IntoUrl, Response};

pub fn builder() -> ClientBuilder {
    Client::builder().tls_certs_only([]).no_proxy()
}

pub fn client() -> Client {
    builder().build().unwrap()
}

pub async fn get(url: impl IntoUrl) -> reqwest::Result<Response> {
    client().get(url).send().await
}

/// The body with spaces behind it, one byte more than a delivery may have. Of a longer one the server leaves some unread when it
/// answers, and the reset of the connection may reach the sender before the answer.
pub fn too_long(mut body: Vec<u8>) -> Vec<u8> {
    body.resize(base::json::Limits::default().bytes + 1, b' ');
    body
}
