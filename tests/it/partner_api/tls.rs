//! The partner API over TLS, with client certificates.

use super::*;
use crate::support::certificates::{issue, openssl};

fn client(dir: &Path, authority: &str, identity: Option<&str>) -> reqwest::Client {
    let read = |name: &str| std::fs::read(dir.join(name)).unwrap();
    let trusted = reqwest::Certificate::from_pem(&read(&format!("{authority}-ca.pem"))).unwrap();
    let mut builder = reqwest::Client::builder().tls_certs_only([trusted]).no_proxy();
    if let Some(identity) = identity {
        let both = [read(&format!("{identity}.pem")), read(&format!("{identity}.key"))].concat();
        builder = builder.identity(reqwest::Identity::from_pem(&both).unwrap());
    }
    builder.build().unwrap()
}

const TOKEN: &str = "the-token-of-the-mailbox-of-finance";

#[tokio::test(flavor = "multi_thread")]
async fn client_certificate_is_enforced_and_server_certificates_reload() {
    let dir = tempfile::tempdir().unwrap();
    for (name, days) in [("server", 10), ("bank", 90), ("other", 90)] {
        issue(dir.path(), name, days);
    }
    let fingerprint = openssl(dir.path(), "x509 -noout -fingerprint -sha256 -in bank.pem");
    let fingerprint = fingerprint.trim().split('=').nth(1).unwrap();
    let text = format!(
        "client_certificates = [\"{fingerprint}\"]\n{}",
        PARTNER.replace("[transport]", "[transport]\ntoken = \"${TOKEN}\"")
    );
    let side = side_with(Algorithm::Ed25519, &text, |config| {
        config.tls.listen = "127.0.0.1:0".to_owned();
        config.tls.certificate = dir.path().join("server.pem");
        config.tls.key = dir.path().join("server.key");
        config.tls.client_ca = dir.path().join("bank-ca.pem");
        config.env.insert("TOKEN".to_owned(), TOKEN.to_owned());
    })
    .await;
    let plain = side.signed("GET", "/v1/keys", "", &[]).send().await;
    assert_eq!((plain.0, &plain.1["code"]), (401, &json!("CH-6904")), "without TLS there is no certificate");
    let base: url::Url = format!("https://{}", side.running.tls_listen.unwrap()).parse().unwrap();
    let get = async |client: reqwest::Client| {
        let url = base.join("/v1/keys").unwrap();
        let mut headers = HeaderMap::new();
        let signer = Signer { key: side.key.as_ref(), keyid: &side.keyid };
        signer.sign(&url, "GET", b"", clock::now().unix_timestamp(), &mut headers).unwrap();
        client.get(url).headers(headers).send().await.map(|response| response.status().as_u16()).map_err(|_| ())
    };
    assert_eq!(get(client(dir.path(), "server", Some("bank"))).await, Ok(200));
    assert_eq!(get(client(dir.path(), "server", None)).await, Ok(401), "no certificate");
    assert_eq!(get(client(dir.path(), "server", Some("other"))).await, Err(()), "of an authority that nobody knows");
    for (shown, status) in [(Some("bank"), 200), (None, 401)] {
        let request = client(dir.path(), "server", shown).get(base.join("/v1/mailbox/finance/events").unwrap());
        assert_eq!(request.bearer_auth(TOKEN).send().await.unwrap().status(), status, "a token also needs the certificate");
    }
    for path in ["/", "/v1/status", "/metrics", "/readyz", "/console/login"] {
        let request = client(dir.path(), "server", Some("bank")).get(base.join(path).unwrap());
        assert_eq!(request.send().await.unwrap().status(), 404, "{path} is not for partners");
    }
    let metrics = reqwest::get(side.base.join("/metrics").unwrap()).await.unwrap().text().await.unwrap();
    // Ten whole days remain only during the second in which the certificate is issued.
    assert!(["9", "10"].iter().any(|days| metrics.contains(&format!("civilhub_certificate_days_left {days}"))), "it ends soon");
    // A new certificate without its key changes nothing. The complete pair is used for the next connection.
    issue(dir.path(), "next", 90);
    std::fs::copy(dir.path().join("next.pem"), dir.path().join("server.pem")).unwrap();
    tokio::time::sleep(Duration::from_secs(6)).await;
    assert_eq!(get(client(dir.path(), "server", Some("bank"))).await, Ok(200));
    std::fs::copy(dir.path().join("next.key"), dir.path().join("server.key")).unwrap();
    eventually(Duration::from_secs(15), "the new certificate is shown", async || {
        get(client(dir.path(), "next", Some("bank"))).await == Ok(200)
    })
    .await;
    side.running.stop().await;
}

/// A reload with only half of a new pair on disk must not end the process.
#[tokio::test(flavor = "multi_thread")]
async fn reload_keeps_the_old_certificate_while_the_new_files_are_unusable() {
    let dir = tempfile::tempdir().unwrap();
    issue(dir.path(), "server", 90);
    issue(dir.path(), "next", 90);
    let (hub, mut running) = start_with(dir.path(), &[], |config| {
        config.tls.listen = "127.0.0.1:0".to_owned();
        config.tls.certificate = dir.path().join("server.pem");
        config.tls.key = dir.path().join("server.key");
    })
    .await;
    let url = format!("https://{}/v1/openapi.json", running.tls_listen.unwrap());
    for (ending, shown) in [("pem", "server"), ("pem", "server"), ("key", "next")] {
        std::fs::copy(dir.path().join(format!("next.{ending}")), dir.path().join(format!("server.{ending}"))).unwrap();
        running = Box::pin(running.reload(&hub)).await.unwrap();
        assert_eq!(client(dir.path(), shown, None).get(url.as_str()).send().await.unwrap().status(), 200, "{shown}");
    }
    running.stop().await;
}

/// A removed client CA must stop being trusted even while a new server certificate is unusable.
#[tokio::test(flavor = "multi_thread")]
async fn client_cas_reload_even_if_the_new_certificate_is_unusable() {
    let dir = tempfile::tempdir().unwrap();
    for name in ["server", "next", "bank"] {
        issue(dir.path(), name, 90);
    }
    let (hub, mut running) = start_with(dir.path(), &[], |config| {
        config.tls.listen = "127.0.0.1:0".to_owned();
        config.tls.certificate = dir.path().join("server.pem");
        config.tls.key = dir.path().join("server.key");
        config.tls.client_ca = dir.path().join("bank-ca.pem");
    })
    .await;
    let url = format!("https://{}/v1/openapi.json", running.tls_listen.unwrap());
    let is_accepted = async |identity: &str| client(dir.path(), "server", Some(identity)).get(url.as_str()).send().await.is_ok();
    assert_eq!([is_accepted("bank").await, is_accepted("next").await], [true, false]);
    for (from, to) in [("next.pem", "server.pem"), ("next-ca.pem", "bank-ca.pem")] {
        std::fs::copy(dir.path().join(from), dir.path().join(to)).unwrap();
    }
    running = Box::pin(running.reload(&hub)).await.unwrap();
    assert_eq!([is_accepted("bank").await, is_accepted("next").await], [false, true]);
    running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn damaged_or_not_yet_valid_certificate_is_not_loaded() {
    let dir = tempfile::tempdir().unwrap();
    issue(dir.path(), "server", 90);
    issue(dir.path(), "next", 90);
    let (hub, mut running) = start_with(dir.path(), &[], |config| {
        config.tls.listen = "127.0.0.1:0".to_owned();
        config.tls.certificate = dir.path().join("server.pem");
        config.tls.key = dir.path().join("server.key");
    })
    .await;
    let url = format!("https://{}/v1/openapi.json", running.tls_listen.unwrap());
    let office =
        "[ca]\ndefault_ca=a\n[a]\ndatabase=issued\nserial=next-ca.srl\nnew_certs_dir=.\npolicy=p\n[p]\ncommonName=supplied";
    std::fs::write(dir.path().join("office"), office).unwrap();
    std::fs::write(dir.path().join("issued"), "").unwrap();
    let days = "-startdate 20990101000000Z -enddate 20991231000000Z";
    let by = "-config office -md sha256 -cert next-ca.pem -keyfile next-ca.key -extfile san";
    openssl(dir.path(), &format!("ca -batch -notext {by} {days} -in next.csr -out ahead.pem"));
    let [ahead, leaf, authority] =
        ["ahead.pem", "next.pem", "next-ca.pem"].map(|name| std::fs::read_to_string(dir.path().join(name)).unwrap());
    std::fs::copy(dir.path().join("next.key"), dir.path().join("server.key")).unwrap();
    let joined = format!("{}{authority}", leaf.trim_end());
    for (chain, shown) in [(ahead, "server"), (format!("{leaf}{}", &authority[..200]), "server"), (joined, "next")] {
        std::fs::write(dir.path().join("server.pem"), chain).unwrap();
        running = Box::pin(running.reload(&hub)).await.unwrap();
        assert_eq!(client(dir.path(), shown, None).get(url.as_str()).send().await.unwrap().status(), 200, "{shown}");
    }
    running.stop().await;
}

/// A reload binds the same address again immediately. On one thread, no other task can run in between.
#[tokio::test]
async fn dropping_the_listener_frees_its_address_at_once() {
    let (dir, cancel, reserved) =
        (tempfile::tempdir().unwrap(), tokio_util::sync::CancellationToken::new(), crate::support::reserved_port());
    issue(dir.path(), "server", 90);
    let mut files = Config::load(None, Some(dir.path())).unwrap().tls;
    (files.certificate, files.key) = (dir.path().join("server.pem"), dir.path().join("server.key"));
    files.listen = reserved.local_addr().unwrap().to_string();
    for _ in 0..2 {
        assert_eq!(server::tls::TlsListener::open(&files, &cancel).await.unwrap().address().to_string(), files.listen);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn bank_with_a_private_ca_is_queried_and_may_answer_in_gbk() {
    let (dir, cancel) = (tempfile::tempdir().unwrap(), tokio_util::sync::CancellationToken::new());
    issue(dir.path(), "bank", 90);
    issue(dir.path(), "other", 90);
    let mut files = Config::load(None, Some(dir.path())).unwrap().tls;
    (files.listen, files.certificate, files.key) =
        ("127.0.0.1:0".into(), dir.path().join("bank.pem"), dir.path().join("bank.key"));
    let listener = server::tls::TlsListener::open(&files, &cancel).await.unwrap();
    let url = format!("https://{}", listener.address());
    let bank = axum::Router::new().fallback(async |_: String| encoding_rs::GBK.encode(r#"{"subject":"王建国"}"#).0.into_owned());
    tokio::spawn(axum::serve(listener, bank).into_future());
    for (authority, expected) in [("bank", Some(json!({ "subject": "王建国" }))), ("other", None)] {
        let file = crate::support::partners::text("bank-icbc.toml");
        let file = file.replace("${BANK_ICBC_QUERY_URL}", &format!("{url}\"\nca_file = \"../{authority}-ca.pem"));
        let (hub, running) = start_with(dir.path(), &[("bank-icbc", &file)], |_| {}).await;
        let query = Event::new("exchange", "1".into(), "asset-query", json!({ "query_no": "Q-1" }));
        let reply = exchange::providers(&hub).unwrap()["ICBC"].ask(&query).await;
        assert_eq!(if let verification::Reply::Answer(answer) = reply { Some(answer) } else { None }, expected);
        running.stop().await;
    }
}
