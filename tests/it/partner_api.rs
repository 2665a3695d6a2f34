//! The partner API of a running hub, called as a partner calls it.

mod agreements;
mod backfills;
mod batches;
mod calls;
mod envelope;
mod files;
mod interop;
mod lookups;
mod openssl_keys;
mod pages;
mod program;
mod responses;
mod sandbox;
mod signed;
mod tls;
mod view;

use std::{path::Path, sync::Arc, time::Duration};

use api::v1::keys;
use axum::http::{HeaderMap, HeaderValue};
use bus::{Confirm, Message};
use civilhub::roles::{Role, RunningHub};
use crypto::signature::{
    algorithm::{self, Algorithm, Sign},
    digest,
    sign::Signer,
};
use model::{
    clock,
    event::{ContentHash, Event, EventId, Occurrence},
};
use runtime::Hub;
use serde_json::{Value, json};
use settings::Config;
use tempfile::TempDir;

use crate::support::{api_contract, events, eventually};

const PARTNER: &str = "\
slug = \"finance\"\nname = \"财政厅\"\nmay = [\"verification\"]\nrequests_per_second = 1000\nendpoint_networks = [\"127.0.0.0/8\"]\n\
[transport]\nkind = \"mailbox\"\n\
[[agreement]]\nid = \"pay\"\ndataset = \"assistance-payment\"\npurpose = \"payroll\"\nlegal_basis = \"test\"\n\
valid_from = \"2017-07-01\"\nvalid_to = \"2099-12-31\"\ndivisions = [\"22\"]\nkey = [\"payment_no\"]\n\
[agreement.fields]\npayment_no = \"plain\"\namount = \"plain\"\n";

/// A running hub and a partner with a key.
struct Side {
    dir: TempDir,
    running: RunningHub,
    base: url::Url,
    key: Box<dyn Sign>,
    keyid: String,
}

async fn start(data: &Path, partners: &[(&str, &str)]) -> (Arc<Hub>, RunningHub) {
    start_with(data, partners, |_| {}).await
}

async fn start_with(data: &Path, partners: &[(&str, &str)], change: impl FnOnce(&mut Config)) -> (Arc<Hub>, RunningHub) {
    let mut config = Config::load(None, Some(data)).unwrap();
    config.paths.adapters = data.join("adapters");
    config.paths.partners = data.join("partners");
    config.paths.schemas = Path::new(env!("CARGO_MANIFEST_DIR")).join("schemas");
    config.http.listen = "127.0.0.1:0".to_owned();
    change(&mut config);
    for folder in [&config.paths.adapters, &config.paths.partners] {
        std::fs::create_dir_all(folder).unwrap();
    }
    for (slug, text) in partners {
        std::fs::write(config.paths.partners.join(format!("{slug}.toml")), text).unwrap();
    }
    crate::support::tables::for_hub(&config);
    let hub = Hub::open(config, None).await.unwrap();
    let running = RunningHub::start(&hub, Role::All).await.unwrap();
    (hub, running)
}

async fn side(name: Algorithm, text: &str) -> Side {
    side_with(name, text, |_| {}).await
}

async fn side_with(name: Algorithm, text: &str, change: impl FnOnce(&mut Config)) -> Side {
    let dir = tempfile::tempdir().unwrap();
    let (hub, running) = start_with(dir.path(), &[("finance", text)], change).await;
    let (secret, public) = algorithm::generate(name).unwrap();
    let added =
        keys::add(&hub.store, "finance", public.as_ref(), ledger::actor::Actor::unrecorded("test")).await.unwrap().unwrap();
    let base = format!("http://{}", running.listen.unwrap()).parse().unwrap();
    Side { dir, running, base, key: algorithm::secret(&secret).unwrap(), keyid: added.id() }
}

/// A request that a test can modify before sending it.
#[derive(Clone)]
struct Call {
    method: &'static str,
    url: url::Url,
    headers: HeaderMap,
    body: Vec<u8>,
}

impl Call {
    async fn send(self) -> (u16, Value, HeaderMap) {
        let client = crate::support::http::client();
        let method = reqwest::Method::from_bytes(self.method.as_bytes()).unwrap();
        let path = self.url.path().to_owned();
        let response = client.request(method, self.url).headers(self.headers).body(self.body.clone()).send().await.unwrap();
        let (status, headers) = (response.status().as_u16(), response.headers().clone());
        // A test may request a compressed response to check its headers.
        let is_compressed = headers.contains_key("content-encoding");
        let text = String::from_utf8_lossy(&response.bytes().await.unwrap()).into_owned();
        let value = serde_json::from_str(&text).unwrap_or(Value::String(text));
        if !is_compressed {
            api_contract::check(self.method, &path, &self.body, status, &value);
        }
        (status, value, headers)
    }
}

impl Side {
    fn signed_at(&self, method: &'static str, path: &str, body: &str, created: i64, more: &[(&'static str, &str)]) -> Call {
        let url = self.base.join(path).unwrap();
        let mut headers = HeaderMap::new();
        for (name, value) in more {
            headers.insert(*name, HeaderValue::from_str(value).unwrap());
        }
        let signer = Signer { key: self.key.as_ref(), keyid: &self.keyid };
        signer.sign(&url, method, body.as_bytes(), created, &mut headers).unwrap();
        Call { method, url, headers, body: body.as_bytes().to_vec() }
    }

    fn signed(&self, method: &'static str, path: &str, body: &str, more: &[(&'static str, &str)]) -> Call {
        self.signed_at(method, path, body, clock::now().unix_timestamp(), more)
    }

    async fn get(&self, path: &str) -> Value {
        let (status, value, _) = self.signed("GET", path, "", &[]).send().await;
        assert_eq!(status, 200, "{path}: {value}");
        value
    }

    async fn post(&self, path: &str, body: Value, key: &str) -> (u16, Value) {
        let (status, value, _) = self.signed("POST", path, &body.to_string(), &[("idempotency-key", key)]).send().await;
        (status, value)
    }

    async fn publish(&self, number: &str) {
        let record = json!({ "payment_no": number, "batch_no": "220171UD20170701", "purpose": "UD", "period": "201707", "payee_name": "王建国",
            "account_no": "6228650220171234568", "bank_code": "JLBANK", "amount": "480.00", "status": "SENT", "sent_at": "2017-07-10T09:00:00+08:00" });
        let event = events::source_event("fund-payment", "assistance-payment", (number, 0), "2017-07-10T09:00:00+08:00", record);
        events::publish(&self.running.hub, &Event { division: "220171000000".to_owned(), sequence: 1, ..event }).await;
    }

    /// The errors of all dead letters, for failure messages.
    async fn dead(&self) -> String {
        let rows = self.running.hub.store.read("SELECT code, faults FROM dead", &[]).await.unwrap();
        rows.iter().map(|row| row.text(1)).collect()
    }
}
