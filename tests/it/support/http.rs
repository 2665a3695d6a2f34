//! HTTP clients for loopback servers. A default client first loads all system CAs, which takes longer than a request.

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

/// Pads the body with spaces to one byte over the size limit.
pub fn too_long(mut body: Vec<u8>) -> Vec<u8> {
    body.resize(files::json::Limits::default().bytes + 1, b' ');
    body
}

/// Sends a body far over the limit and returns the raw response. Like Python's `urllib`, it reads only after it has sent
/// everything.
pub async fn far_too_long(base: &str, path: &str) -> String {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    let (host, body) = (base.trim_start_matches("http://"), vec![b' '; 32 << 20]);
    let head = format!("POST {path} HTTP/1.1\r\nhost: {host}\r\nconnection: close\r\ncontent-length: {}\r\n\r\n", body.len());
    let mut stream = tokio::net::TcpStream::connect(host).await.unwrap();
    stream.write_all(head.as_bytes()).await.unwrap();
    stream.write_all(&body).await.unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    response
}
