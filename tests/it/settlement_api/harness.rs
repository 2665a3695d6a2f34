//! A running hub with two hospitals and a pharmacy, and clients that call it as their systems do.

use std::{collections::BTreeMap, path::Path, sync::Arc, time::Duration};

use api::v1::keys;
use axum::http::{HeaderMap, HeaderValue};
use civilhub::roles::{Role, RunningHub};
use crypto::signature::{
    algorithm::{self, Algorithm, Sign},
    sign::Signer,
};
use hmac::{Hmac, KeyInit, Mac};
use model::{clock, event::Event};
use runtime::Hub;
use serde_json::{Value, json};
use settings::Config;
use settlement::site::{InstitutionConnections, fresh_secret};
use sha2::Sha256;
use tempfile::TempDir;

use crate::{
    store::Db,
    support::{api_contract, events, partners, subset},
};

pub(crate) const FIRST: &str = "220171H00001";
pub(crate) const SECOND: &str = "220171H00002";
pub(crate) const PHARMACY: &str = "220171P00007";
/// The datasets that the hub receives, and the one that the settlement service publishes.
const DATASETS: [&str; 6] = ["institution", "assistance-case", "household", "person", "funeral-record", "medical-settlement"];

/// An institution's credentials.
struct Credentials {
    secret: String,
    key: Box<dyn Sign>,
    keyid: String,
}

pub(crate) struct Harness {
    _dir: TempDir,
    pub running: RunningHub,
    pub base: url::Url,
    sites: BTreeMap<&'static str, Credentials>,
}

/// Returns an ID number in the demonstration zone.
pub(crate) fn number(serial: usize) -> String {
    let body = format!("220171{:04}0101{:03}", 1940 + serial / 900, serial % 900 + 1);
    format!("{body}{}", simulate::numbers::resident_check(&body))
}

impl Harness {
    /// Starts a hub on this database, with `people` households on dibao.
    pub async fn start(db: &Db, people: usize) -> Self {
        Self::with(db, people, |text| text).await
    }

    /// Like `start`, but `change` may edit the hospitals' partner file.
    pub async fn with(db: &Db, people: usize, change: fn(String) -> String) -> Self {
        Self::configured(db, people, change, |_| {}).await
    }

    /// Like `with`, but `set` may also change the settings.
    pub async fn configured(db: &Db, people: usize, change: fn(String) -> String, set: fn(&mut Config)) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let root = Path::new(env!("CARGO_MANIFEST_DIR"));
        let mut config = Config::load(None, Some(dir.path())).unwrap();
        config.paths.adapters = dir.path().join("adapters");
        config.paths.partners = dir.path().join("partners");
        config.paths.schemas = dir.path().join("schemas");
        subset::schemas(&DATASETS, &root.join("schemas"), &config.paths.schemas);
        config.http.listen = "127.0.0.1:0".to_owned();
        config.store.url.clone_from(&db.url);
        // These tests settle visits of 2017 with the example policy, as the sandbox does.
        (config.settlement.bill_days, config.settlement.is_trial) = (0, true);
        set(&mut config);
        for folder in [&config.paths.adapters, &config.paths.partners] {
            std::fs::create_dir_all(folder).unwrap();
        }
        for name in ["bigdata-platform.toml", "hospitals.toml", "pharmacies.toml"] {
            std::fs::write(config.paths.partners.join(name), subset::agreements(&DATASETS, &partners::text(name))).unwrap();
        }
        let hospitals = config.paths.partners.join("hospitals.toml");
        std::fs::write(&hospitals, change(std::fs::read_to_string(&hospitals).unwrap())).unwrap();
        let hub = Hub::open(config, None).await.unwrap();
        let running = RunningHub::start(&hub, Role::All).await.unwrap();
        let base = format!("http://{}", running.listen.unwrap()).parse().unwrap();
        let mut harness = Self { _dir: dir, running, base, sites: BTreeMap::new() };
        harness.connect(&hub).await;
        seed_records(&harness.running, people).await;
        harness
    }

    async fn connect(&mut self, hub: &Arc<Hub>) {
        let sites = InstitutionConnections { store: hub.store.clone(), keys: hub.keys.clone() };
        for (institution, partner) in [(FIRST, "hospitals"), (SECOND, "hospitals"), (PHARMACY, "pharmacies")] {
            let secret = fresh_secret();
            sites.connect(institution, partner, &["127.0.0.0/8".to_owned()], &secret, "test").await.unwrap();
            let (key, public) = algorithm::generate(Algorithm::Ed25519).unwrap();
            let added = keys::add(
                &hub.store,
                &format!("{partner}:{institution}"),
                public.as_ref(),
                ledger::actor::Actor::unrecorded("test"),
            )
            .await
            .unwrap()
            .unwrap();
            self.sites.insert(institution, Credentials { secret, key: algorithm::secret(&key).unwrap(), keyid: added.id() });
        }
    }

    /// Sends a signed request and checks it against the API description. Returns `None` after `timeout`.
    pub async fn call_within(
        &self,
        timeout: Duration,
        call: (&str, &str, &str),
        body: &Value,
        key: &str,
    ) -> Option<(u16, Value)> {
        let (status, value) = self.call_unchecked(timeout, call, body, key).await?;
        api_contract::check(call.1, call.2, body.to_string().as_bytes(), status, &value);
        Some((status, value))
    }

    /// Like `call_within`, but without the check, for input that the hub accepts and does not document.
    pub async fn call_unchecked(
        &self,
        timeout: Duration,
        (institution, method, path): (&str, &str, &str),
        body: &Value,
        key: &str,
    ) -> Option<(u16, Value)> {
        let (site, url) = (&self.sites[institution], self.base.join(path).unwrap());
        let body = if method == "GET" { Vec::new() } else { body.to_string().into_bytes() };
        let mut headers = HeaderMap::new();
        headers.insert("idempotency-key", HeaderValue::from_str(key).unwrap());
        let signer = Signer { key: site.key.as_ref(), keyid: &site.keyid };
        signer.sign(&url, method, &body, clock::system_now().unix_timestamp(), &mut headers).unwrap();
        let client = crate::support::http::builder().timeout(timeout).build().unwrap();
        let method = reqwest::Method::from_bytes(method.as_bytes()).unwrap();
        let response = client.request(method, url).headers(headers).body(body).send().await.ok()?;
        let status = response.status().as_u16();
        let text = response.text().await.ok()?;
        Some((status, serde_json::from_str(&text).unwrap_or(Value::String(text))))
    }

    pub async fn post(&self, institution: &str, path: &str, body: Value, key: &str) -> (u16, Value) {
        self.call_within(Duration::from_secs(60), (institution, "POST", path), &body, key).await.unwrap()
    }

    pub async fn get(&self, institution: &str, path: &str) -> (u16, Value) {
        self.call_within(Duration::from_secs(60), (institution, "GET", path), &Value::Null, "none").await.unwrap()
    }

    /// Builds a correctly signed SOAP 1.1 envelope.
    pub fn envelope(&self, institution: &str, operation: &str, payload: &str) -> String {
        let time = clock::now().unix_timestamp().to_string();
        let mut mac = Hmac::<Sha256>::new_from_slice(self.sites[institution].secret.as_bytes()).unwrap();
        mac.update([institution, operation, &time, payload].join("\n").as_bytes());
        let mac = hex::encode(mac.finalize().into_bytes());
        format!(
            "<soapenv:Envelope xmlns:soapenv=\"http://schemas.xmlsoap.org/soap/envelope/\" xmlns:m=\"urn:civilhub:medaid\"><soapenv:Header/><soapenv:Body>\
             <m:{operation}><hospitalId>{institution}</hospitalId><timestamp>{time}</timestamp><sign>{mac}</sign><request><![CDATA[{payload}]]></request>\
             </m:{operation}></soapenv:Body></soapenv:Envelope>"
        )
    }

    /// Posts a raw SOAP body, and returns the response's status, content type and bytes.
    pub async fn raw(&self, kind: &str, body: Vec<u8>) -> (u16, String, Vec<u8>) {
        let request =
            crate::support::http::client().post(self.base.join("/soap/medaid").unwrap()).header("content-type", kind).body(body);
        let response = request.send().await.unwrap();
        let kind = response.headers()["content-type"].to_str().unwrap().to_owned();
        (response.status().as_u16(), kind, response.bytes().await.unwrap().to_vec())
    }

    /// Calls a SOAP operation and returns the inner response document.
    pub async fn soap(&self, institution: &str, operation: &str, payload: &str) -> String {
        let body = self.envelope(institution, operation, payload).into_bytes();
        let (status, _, bytes) = self.raw("text/xml; charset=utf-8", body).await;
        let text = String::from_utf8(bytes).unwrap();
        assert_eq!(status, 200, "{text}");
        text.split("<![CDATA[").nth(1).and_then(|rest| rest.split("]]>").next()).unwrap_or_else(|| panic!("{text}")).to_owned()
    }
}

/// Returns the text of the first element with this name.
pub(crate) fn tag(document: &str, name: &str) -> String {
    let rest = document.split(&format!("<{name}>")).nth(1).unwrap_or_default();
    rest.split(&format!("</{name}>")).next().unwrap_or_default().to_owned()
}

/// Publishes the institutions and cases as ordinary records.
pub(crate) async fn seed_records(running: &RunningHub, people: usize) {
    let hub = &running.hub;
    for (code, kind) in [(FIRST, "HOSPITAL"), (SECOND, "HOSPITAL"), (PHARMACY, "PHARMACY")] {
        let record = json!({ "institution_code": format!("med-aid:{code}"), "name": "示范机构", "type": kind, "division_code": "220171001000",
            "designated": true, "contract_from": "2017-01-01", "status": "open" });
        publish(hub, "institution", code, record).await;
    }
    for person in 0..people {
        let case = format!("220171UD20170105{person:06}");
        let record = json!({ "case_no": case, "category": "UD", "applicant_name": "王建国", "applicant_id_number": number(person),
            "household_ref": format!("family:{case}"), "division_code": "220171001001", "apply_date": "2017-01-05", "status": "IN_BENEFIT",
            "covered_count": 1, "near_relative": false, "history": [{ "step": "IN_BENEFIT", "at": "2017-02-01T09:00:00+08:00" }] });
        publish(hub, "assistance-case", &case, record).await;
    }
    running.wait_until_drained().await;
    let rows = hub.store.read("SELECT code, faults FROM dead", &[]).await.unwrap();
    assert!(rows.is_empty(), "{}", rows[0].text(1));
}

pub(crate) async fn publish(hub: &Arc<Hub>, dataset: &str, key: &str, record: Value) {
    let division = record["division_code"].as_str().unwrap_or("220171001001").to_owned();
    let event = events::source_event("med-aid", dataset, (key, 1), "2017-07-03T09:00:00+08:00", record);
    events::publish(hub, &Event { division, sequence: clock::millis(), ..event }).await;
}
