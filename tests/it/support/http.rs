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
