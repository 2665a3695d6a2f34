//! The console's single sign-on, and what it says about partners that cannot be served.

mod oidc;

use std::{path::Path, sync::Arc, time::Duration};

use axum::{Router, http::StatusCode, routing::post};
use civilhub::roles::{Role, RunningHub};
use model::event::Event;
use runtime::Hub;
use serde_json::json;
use settings::Config;

use crate::support::{console, events, eventually, tables};

/// Returns the settings of a hub without adapters and partners.
fn config(dir: &Path) -> Config {
    let mut config = Config::load(None, Some(dir)).unwrap();
    (config.paths.adapters, config.paths.partners) = (dir.join("adapters"), dir.join("partners"));
    for folder in [&config.paths.adapters, &config.paths.partners] {
        std::fs::create_dir_all(folder).unwrap();
    }
    config.paths.schemas = Path::new(env!("CARGO_MANIFEST_DIR")).join("schemas");
    config.http.listen = "127.0.0.1:0".to_owned();
    config
}

async fn serve(app: Router) -> String {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(axum::serve(listener, app).into_future());
    url
}

/// Starts a hub whose only partner receives payments at `url` until `valid_to`.
async fn hub_with_bank(dir: &Path, url: &str, valid_to: &str) -> (Arc<Hub>, RunningHub) {
    let mut config = config(dir);
    let file = format!(
        "slug = 'bank'\nname = '测试银行'\n[transport]\nkind = 'webhook'\nurl = '{url}'\nallow = ['127.0.0.0/8']\nsigning = 'ed25519'\n\
         secret = '${{BANK_SECRET}}'\n[[agreement]]\nid = 'pay'\ndataset = 'assistance-payment'\npurpose = 'payroll'\nlegal_basis = 'test'\n\
         valid_from = '2017-07-01'\nvalid_to = '{valid_to}'\ndivisions = ['22']\nkey = ['payment_no']\n\
         [agreement.fields]\npayment_no = 'plain'\n"
    );
    std::fs::write(config.paths.partners.join("bank.toml"), file).unwrap();
    config.env.insert("BANK_SECRET".to_owned(), civilhub::demo::bank::SECRET.to_owned());
    tables::for_hub(&config);
    let hub = Hub::open(config, None).await.unwrap();
    let running = RunningHub::start(&hub, Role::All).await.unwrap();
    (hub, running)
}

/// Waits until each page has all the `texts`. Pages show counters that are a few seconds old.
async fn assert_pages_say(running: &RunningHub, paths: &[&str], texts: &[&str]) {
    for path in paths {
        eventually(Duration::from_secs(30), &format!("{path} says {texts:?}"), async || {
            let page = console::page(&running.hub.store, running.listen.unwrap(), ("operator", ""), path).await;
            texts.iter().all(|text| page.contains(text))
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_partner_that_answers_401_is_shown_as_failing() {
    let url = serve(Router::new().route("/", post(async || StatusCode::UNAUTHORIZED))).await;
    let dir = tempfile::tempdir().unwrap();
    let (hub, running) = hub_with_bank(dir.path(), &url, "2099-12-31").await;
    let (number, time) = ("220171UD2017070100000001", "2017-07-10T09:00:00+08:00");
    let record = json!({ "payment_no": number, "batch_no": "220171UD20170701", "purpose": "UD", "period": "201707", "payee_name": "王建国",
        "account_no": "6228650220171234568", "bank_code": "JLBANK", "amount": "480.00", "status": "SENT", "sent_at": time });
    let event = events::source_event("fund-payment", "assistance-payment", (number, 1), time, record);
    let event = Event { division: "220171000000".to_owned(), ..event };
    events::publish(&hub, &event).await;
    let pages = ["/console/partners/bank", "/console/monitor", &format!("/console/records/{}", event.id)];
    assert_pages_say(&running, &pages, &["401", "CH-6013"]).await;
    running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_expired_agreement_is_shown_with_its_end_date() {
    let dir = tempfile::tempdir().unwrap();
    let (_, running) = hub_with_bank(dir.path(), "http://127.0.0.1:9/", "2018-01-31").await;
    assert_pages_say(&running, &["/console/partners/bank", "/console/monitor"], &["共享协议已于 2018-01-31 到期"]).await;
    running.stop().await;
}
