//! Community services on a running hub. Platforms submit citizens' requests, and departments respond through the partner API.

mod delays;
mod departments;
mod isolation;
mod matters;

use std::{path::Path, sync::Arc, time::Duration};

use community::{
    list::{self, Filter},
    worker,
};
use ledger::verify;
use model::{clock, event::Event};
use runtime::Hub;
use serde_json::{Value, json};
use settings::Config;
use tempfile::TempDir;

use crate::support::{api_hub::ApiHub, events, eventually, postgres::Postgres};

/// Gets every record, so that none is without an agreement.
const STATISTICS: &str = "slug = \"statistics\"\nname = \"测试\"\n[transport]\nkind = \"mailbox\"\n[[agreement]]\nid = \"all\"\n\
     dataset = \"service-request\"\npurpose = \"statistics\"\nlegal_basis = \"test\"\nvalid_from = \"2017-07-01\"\nvalid_to = \"2099-12-31\"\n\
     divisions = [\"22\"]\nkey = [\"request_no\"]\n[agreement.fields]\nrequest_no = \"plain\"\n[[agreement]]\nid = \"cases\"\n\
     dataset = \"assistance-case\"\npurpose = \"statistics\"\nlegal_basis = \"test\"\nvalid_from = \"2017-07-01\"\nvalid_to = \"2099-12-31\"\n\
     divisions = [\"22\"]\nkey = [\"case_no\"]\n[agreement.fields]\ncase_no = \"plain\"\n[[agreement]]\nid = \"entitlements\"\n\
     dataset = \"welfare-entitlement\"\npurpose = \"statistics\"\nlegal_basis = \"test\"\nvalid_from = \"2017-07-01\"\nvalid_to = \"2099-12-31\"\n\
     divisions = [\"22\"]\nkey = [\"entitlement_no\"]\n[agreement.fields]\nentitlement_no = \"plain\"\n";

/// A hub with the shipped partner files, whose matter worker the test steps by hand.
struct World {
    dir: TempDir,
    url: String,
    hub: Arc<Hub>,
    called: ApiHub,
}

impl World {
    async fn new(url: Option<String>) -> Self {
        Self::with(url, |_, text| text).await
    }

    /// `change` can edit each partner file.
    async fn with(url: Option<String>, change: impl Fn(&str, String) -> String) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let root = Path::new(env!("CARGO_MANIFEST_DIR"));
        let mut config = Config::load(None, Some(dir.path())).unwrap();
        config.paths.adapters = dir.path().join("adapters");
        config.paths.partners = dir.path().join("partners");
        config.paths.schemas = root.join("schemas");
        config.http.listen = "127.0.0.1:0".to_owned();
        config.store.url = url.clone().unwrap_or_default();
        config.env.insert("HEALTH_SECRET".to_owned(), "whsk_Y3Jhc2gtdGVzdC1zaWduaW5nLWtleS0zMmJ5dGUhISE=".to_owned());
        for folder in [&config.paths.adapters, &config.paths.partners] {
            std::fs::create_dir_all(folder).unwrap();
        }
        let mut slugs = Vec::new();
        for entry in std::fs::read_dir(root.join("config/partners")).unwrap() {
            let slug = entry.unwrap().path().file_stem().unwrap().to_str().unwrap().to_owned();
            if ["dept-", "platform-", "internet-plus"].iter().any(|part| slug.starts_with(part)) {
                let text = crate::support::partners::text(&format!("{slug}.toml"));
                let text = change(&slug, text.replace("[transport]", "requests_per_second = 1000\n[transport]"));
                std::fs::write(config.paths.partners.join(format!("{slug}.toml")), text).unwrap();
                slugs.push(slug);
            }
        }
        std::fs::write(config.paths.partners.join("statistics.toml"), STATISTICS).unwrap();
        let (hub, called) = ApiHub::start(config, slugs).await;
        Self { dir, url: url.unwrap_or_default(), hub, called }
    }

    /// Publishes a version of a request and waits until the hub has stored it. Hours count from 08:00 two days ago.
    async fn submit_request(&self, system: &str, number: &str, item: &str, (hour, status): (i64, &str), change: Value) {
        let start = clock::today().midnight().assume_offset(clock::CHINA) - time::Duration::days(2);
        let at = clock::rfc3339(start + time::Duration::hours(8 + hour));
        let mut record = json!({ "request_no": number, "item_code": item, "dept": &item[..2], "channel": "window",
            "division_code": "220171001001", "applicant_ref": format!("request:{number}"), "applicant_name": "王建国",
            "applicant_id_number": "220171197001010053", "applicant_mobile": "13800000000", "status": status,
            "steps": [{ "step": status, "at": at }] });
        record.as_object_mut().unwrap().extend(change.as_object().unwrap().clone());
        record.as_object_mut().unwrap().retain(|_, value| !value.is_null());
        self.publish(system, "service-request", (number, hour), &at, record).await;
        eventually(Duration::from_secs(20), "the request is noted", async || {
            let sql = "SELECT status FROM service_request WHERE system = $1 AND request_no = $2 AND sequence >= $3";
            !self.hub.store.read(sql, &[system.into(), number.into(), hour.into()]).await.unwrap().is_empty()
        })
        .await;
    }

    async fn publish(&self, system: &str, dataset: &str, (subject, sequence): (&str, i64), at: &str, record: Value) {
        let base_event = events::source_event(system, dataset, (subject, sequence), at, record);
        let event = Event { division: "220171001001".to_owned(), bookdate: "2017-07-10".to_owned(), ..base_event };
        // The bus delivers at least once, so publish it twice.
        for _ in 0..2 {
            events::publish(&self.hub, &event).await;
        }
    }

    /// Runs the worker until nothing is pending.
    async fn settle(&self) {
        let services = self.hub.services();
        while worker::pending(&self.hub.store).await.unwrap() {
            worker::step(&self.hub.outbox(), &services).await.unwrap();
        }
    }

    async fn call(&self, partner: &str, method: &'static str, path: &str, body: &Value, key: &str) -> (u16, Value) {
        let body = if method == "GET" { String::new() } else { body.to_string() };
        self.called.call(partner, method, path, &body, key).await
    }

    async fn get(&self, partner: &str, path: &str) -> (u16, Value) {
        self.call(partner, "GET", path, &Value::Null, "").await
    }

    /// Posts a department's step and returns the status and body.
    async fn step(&self, partner: &str, matter: &str, body: Value, key: &str) -> (u16, Value) {
        let response = self.call(partner, "POST", &format!("/v1/matters/{matter}/steps"), &body, key).await;
        self.settle().await;
        response
    }

    /// Waits until a partner's mailbox has `count` events and returns them.
    async fn mail(&self, partner: &str, count: usize) -> Vec<Value> {
        let mut events = Vec::new();
        eventually(Duration::from_secs(20), &format!("{count} in the mailbox of {partner}"), async || {
            let (_, page) = self.get(partner, "/v1/events").await;
            events = page["events"].as_array().unwrap().iter().map(|one| one["event"].clone()).collect();
            events.len() >= count
        })
        .await;
        assert_eq!(events.len(), count, "{events:#?}");
        events
    }

    /// The statuses that a partner was notified of, in order.
    async fn statuses(&self, partner: &str, count: usize) -> Vec<String> {
        let text = |event: &Value| event["data"]["record"]["status"].as_str().unwrap_or("gone").to_owned();
        self.mail(partner, count).await.iter().map(text).collect()
    }

    async fn matters(&self) -> Vec<community::matter::Matter> {
        list::list(&self.hub.store, &Filter { limit: 1000, ..Filter::default() }).await.unwrap()
    }

    /// Runs the CLI against this hub's data folder.
    async fn program(&self, arguments: &[&str]) -> (Option<i32>, Value) {
        let mut command = crate::support::program::command(arguments);
        command.args(["-o", "json", "--data"]).arg(self.dir.path());
        command.env("CIVILHUB__PATHS__PARTNERS", self.dir.path().join("partners"));
        if !self.url.is_empty() {
            command.env("CIVILHUB__STORE__URL", &self.url);
        }
        let output = tokio::task::spawn_blocking(move || command.output().unwrap()).await.unwrap();
        let error = String::from_utf8_lossy(&output.stderr).into_owned();
        (output.status.code(), serde_json::from_slice(&output.stdout).unwrap_or(Value::String(error)))
    }

    /// Asserts that the ledger verifies, nothing is open or dead-lettered, and no personal data is stored in plain text. Then
    /// stops the hub.
    async fn end(self) {
        let store = &self.hub.store;
        let report = verify::verify(store, &self.hub.keys.ledger.verifying_key()).await.unwrap();
        assert!(report.faults.is_empty(), "{:?}", report.faults);
        eventually(Duration::from_secs(20), "nothing is open in the books", async || {
            store.read("SELECT occurrence FROM arrival WHERE open <> 0 OR state = 'early'", &[]).await.unwrap().is_empty()
        })
        .await;
        let faults = store.read("SELECT faults FROM dead", &[]).await.unwrap();
        assert!(faults.is_empty(), "{:?}", faults.iter().map(|row| row.text(0)).collect::<Vec<_>>());
        for sql in [
            "SELECT body FROM ledger",
            "SELECT body FROM service_matter",
            "SELECT record || body FROM service_request, service_telling",
        ] {
            for row in store.read(sql, &[]).await.unwrap() {
                assert!(["王建国", "2201711970", "13800000000", "入户调查"].iter().all(|secret| !row.text(0).contains(secret)));
            }
        }
        self.called.stop().await;
    }
}

async fn backends() -> Vec<Option<String>> {
    vec![None, Some(Postgres::for_store().await)]
}
