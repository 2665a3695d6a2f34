//! A webhook behind a gateway that wants a key and a login.

use std::sync::mpsc;

use axum::{Router, http::HeaderMap, routing::post};

use super::{Site, receivers::LOOPBACK};

#[tokio::test(flavor = "multi_thread")]
async fn webhook_sends_fixed_headers_and_its_login() {
    let (sender, received) = mpsc::channel();
    let receive = move |headers: HeaderMap| {
        sender.send(headers).unwrap();
        std::future::ready(())
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/events", listener.local_addr().unwrap());
    tokio::spawn(async move { axum::serve(listener, Router::new().route("/events", post(receive))).await });

    let mut site = Site::new().await;
    site.files.hub.set("GATEWAY", "s3cret");
    let webhook = format!("kind = 'webhook'\nurl = '{url}'\n{LOOPBACK}\nsigning = 'ed25519'\nsecret = '${{STUB_SECRET}}'");
    let logins =
        [(10, "token = '${GATEWAY}'", "Bearer s3cret"), (11, "user = 'hub'\npassword = '${GATEWAY}'", "Basic aHViOnMzY3JldA==")];
    for (number, login, expected) in logins {
        site.set_partner(&format!("{webhook}\n{login}\nheaders = {{ X-Api-Key = '${{GATEWAY}}' }}"), "");
        site.submit(&number.to_string(), [number], "王小宝", 2);
        site.files.run_once().await;
        let headers = received.try_iter().last().unwrap();
        assert_eq!([&headers["x-api-key"], &headers["authorization"]], ["s3cret", expected]);
    }
}
