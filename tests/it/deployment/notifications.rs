//! Notifications to mock robots, and the audit log in rsyslog.

use std::{
    collections::BTreeSet,
    fs,
    process::Command,
    sync::{Arc, Mutex},
    time::Duration,
};

use axum::{
    Json, Router,
    http::{HeaderMap, Uri},
};
use base64::{Engine, engine::general_purpose::STANDARD};
use serde_json::{Value, json};

use super::Site;
use crate::support::{certificates::openssl, eventually, program::Running, reserved_port};

const LIMIT: Duration = Duration::from_secs(60);

type Requests = Arc<Mutex<Vec<(Uri, HeaderMap, Value)>>>;

/// Starts a robot that rejects the first request to `/wecom` as WeCom does, with status 200. Returns its URL.
async fn robot(requests: Requests) -> String {
    let receive = async move |uri: Uri, headers: HeaderMap, Json(body): Json<Value>| {
        let mut requests = requests.lock().unwrap();
        let is_rejected = uri.path() == "/wecom" && requests.iter().all(|(earlier, ..)| *earlier != uri);
        requests.push((uri, headers, body));
        Json(json!({ "errcode": if is_rejected { 45_009 } else { 0 } }))
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(axum::serve(listener, Router::new().fallback(receive)).into_future());
    url
}

#[tokio::test(flavor = "multi_thread")]
async fn robots_get_the_counts_of_new_alerts_once() {
    let (site, requests) = (Site::with_demo_data(), Requests::default());
    let url = robot(Arc::clone(&requests)).await;
    let channel = |kind: &str, extra: &str| {
        format!(
            "[notifications.{kind}]\nkind = '{kind}'\nurl = '{url}/{kind}?key=t0ken'\nallow = ['127.0.0.1']\ninterval = '3s'\n{extra}\n"
        )
    };
    let config = [
        "[console]\nurl = 'https://hub.example.cn'\n".to_owned(),
        channel("dingtalk", "secret = 'SECexample'"),
        channel("wecom", ""),
        channel("webhook", &format!("division = '220100'\nsecret = 'whsec_{}'", STANDARD.encode([7; 32]))),
    ];
    fs::write(site.path("civilhub.toml"), config.concat()).unwrap();
    let shown = site.expect(0, "config print");
    assert!(!shown.contains("t0ken") && !shown.contains("SECexample"), "{shown}");
    // The demo's alerts count as new once they are older than the interval.
    tokio::time::sleep(Duration::from_secs(3)).await;
    let hub = site.serve("deliver");
    eventually(LIMIT, "three messages and a retry", async || requests.lock().unwrap().len() >= 4).await;
    assert!(hub.log().contains("errcode 45009") && !hub.log().contains("t0ken"), "{}", hub.log());
    tokio::time::sleep(Duration::from_secs(1)).await;
    hub.stop();
    let hub = site.serve("deliver");
    tokio::time::sleep(Duration::from_secs(4)).await;
    hub.stop();

    let alerts: Vec<Value> = serde_json::from_str(&site.expect(0, "supervise alerts --limit 100000 -o json")).unwrap();
    let open_in = |prefix: &str| {
        let violations = alerts.iter().filter(|alert| alert["state"] == "open" && alert["severity"] != "lead");
        violations.filter(|alert| alert["division"].as_str().unwrap().starts_with(prefix)).count()
    };
    let mut requests = requests.lock().unwrap().clone();
    // The daily reminder may fall into this test.
    requests.retain(|(.., body)| body.to_string().contains("新增监管预警"));
    assert_eq!(requests.len(), 4, "nothing is repeated after a restart");
    let sent_to = |path: &str| requests.iter().find(|(uri, ..)| uri.path() == path).unwrap();
    let link = format!("[新增监管预警 {} 件](https://hub.example.cn/console/alerts)", open_in(""));
    assert!(sent_to("/wecom").2["markdown"]["content"].as_str().unwrap().contains(&link), "{requests:?}");

    let (uri, _, body) = sent_to("/dingtalk");
    assert!(body["markdown"]["text"].as_str().unwrap().contains(&link) && body["msgtype"] == "markdown");
    let query: Vec<_> = url::form_urlencoded::parse(uri.query().unwrap().as_bytes()).collect();
    fs::write(site.path("signed"), format!("{}\nSECexample", query[1].1)).unwrap();
    let digest = openssl(site.dir.path(), "dgst -sha256 -hmac SECexample signed");
    assert!(digest.contains(&hex::encode(STANDARD.decode(&*query[2].1).unwrap())), "{query:?} {digest}");

    let (_, headers, body) = sent_to("/webhook");
    assert!(open_in("2201") < open_in("") && headers.contains_key("webhook-signature"));
    assert_eq!((&body["division"], &body["counts"]["new_alerts"]), (&json!("2201"), &json!(open_in("2201"))));
}

#[test]
fn check_reports_invalid_channels_and_syslog_settings() {
    let site = Site::new();
    let channel = "[notifications.city]\nkind = 'wecom'\nurl = 'https://qyapi.example.cn/send?key=t0ken'\n";
    let console = "[console]\nurl = 'https://hub.example.cn'\n";
    for (config, expected) in [
        (format!("{channel}[syslog]\nurl = 'logs:514'"), ["`console.url`", "`syslog.url`"]),
        (format!("{console}{channel}division = '2299'"), ["`division`", "notifications.city"]),
        (format!("{console}{}", channel.replace("https:", "http:")), ["CH-6020", "notifications.city"]),
    ] {
        fs::write(site.path("civilhub.toml"), config).unwrap();
        let output = site.expect(1, "check");
        assert!(expected.iter().all(|text| output.contains(text)) && !output.contains("t0ken"), "{output}");
    }
}

/// Forwards to an rsyslog that starts only after the first attempt has failed.
async fn forwards_to_rsyslog(scheme: &str) {
    let mut site = Site::new();
    let reserved = reserved_port();
    let (port, dir) = (reserved.local_addr().unwrap().port(), site.dir.path().display().to_string());
    site.set("CIVILHUB__SYSLOG__URL", &format!("{scheme}://127.0.0.1:{port}"));
    let input = match scheme {
        "udp" => "module(load=\"imudp\") input(type=\"imudp\"".to_owned(),
        "tcp" => "module(load=\"imtcp\") input(type=\"imtcp\"".to_owned(),
        _ => {
            let request = "req -x509 -newkey rsa:2048 -nodes -subj /CN=logs -addext subjectAltName=IP:127.0.0.1";
            openssl(site.dir.path(), &format!("{request} -addext basicConstraints=CA:FALSE -keyout logs.key -out logs.pem"));
            site.set("CIVILHUB__SYSLOG__CA_FILE", "logs.pem");
            format!(
                r#"global(DefaultNetstreamDriverCertFile="{dir}/logs.pem" DefaultNetstreamDriverKeyFile="{dir}/logs.key")
                module(load="imtcp" StreamDriver.Name="gtls" StreamDriver.Mode="1" StreamDriver.AuthMode="anon") input(type="imtcp""#
            )
        }
    };
    let output = format!(
        r#"template(name="line" type="string" string="%pri% %app-name% %msgid% %msg%\n")
        if $app-name == "civilhub" then action(type="omfile" file="{dir}/received" template="line")"#
    );
    fs::write(site.path("rsyslog.conf"), format!("{input} address=\"127.0.0.1\" port=\"{port}\")\n{output}\n")).unwrap();
    let start_server = || {
        let mut command = Command::new("/usr/sbin/rsyslogd");
        command.args(["-n", "-i", "NONE", "-f"]).arg(site.path("rsyslog.conf"));
        Running::start(command, &site.path("rsyslog.log"))
    };
    // UDP has no retries, so its server must run first.
    let early_server = (scheme == "udp").then(start_server);
    let hub = site.serve("deliver");
    site.expect(0, "adapter pause funeral --reason 机房检修");
    let _server = match early_server {
        Some(server) => server,
        None => {
            eventually(LIMIT, "the failure is logged", async || hub.log().contains("CH-1052")).await;
            start_server()
        }
    };
    site.expect(0, "adapter resume funeral --reason 检修结束");
    let line = |entry: &str| {
        let kind = serde_json::from_str::<Value>(entry).unwrap()["kind"].take();
        format!("110 civilhub {} {entry}", kind.as_str().unwrap())
    };
    let expected: BTreeSet<String> = site.expect(0, "ledger export").lines().map(line).collect();
    assert!(expected.iter().any(|line| line.contains("机房检修")), "{expected:?}");
    let received = || fs::read_to_string(site.path("received")).unwrap_or_default();
    eventually(LIMIT, "rsyslog has every entry", async || received().lines().count() >= expected.len()).await;
    assert_eq!(received().lines().count(), expected.len());
    assert_eq!(received().lines().map(str::to_owned).collect::<BTreeSet<_>>(), expected);
}

#[tokio::test]
async fn audit_log_reaches_rsyslog_over_tls() {
    forwards_to_rsyslog("tls").await;
}

#[tokio::test]
async fn audit_log_reaches_rsyslog_over_tcp() {
    forwards_to_rsyslog("tcp").await;
}

#[tokio::test]
async fn audit_log_reaches_rsyslog_over_udp() {
    forwards_to_rsyslog("udp").await;
}
