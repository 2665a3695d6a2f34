//! Community services over a running hub: platforms say what citizens ask, departments answer as partners do.

mod departments;
mod held_up;
mod matters;
mod strangers;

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

use crate::support::{called::Called, events, eventually, postgres::Postgres};

/// Gets every record, so that none is without an agreement.
const STATISTICS: &str = "slug = \"statistics\"\nname = \"测试\"\n[transport]\nkind = \"mailbox\"\n[[agreement]]\nid = \"all\"\n\
     dataset = \"service-request\"\npurpose = \"statistics\"\nlegal_basis = \"test\"\nvalid_from = \"2017-07-01\"\nvalid_to = \"2099-12-31\"\n\
     divisions = [\"22\"]\nkey = [\"request_no\"]\n[agreement.fields]\nrequest_no = \"plain\"\n[[agreement]]\nid = \"cases\"\n\
     dataset = \"assistance-case\"\npurpose = \"statistics\"\nlegal_basis = \"test\"\nvalid_from = \"2017-07-01\"\nvalid_to = \"2099-12-31\"\n\
     divisions = [\"22\"]\nkey = [\"case_no\"]\n[agreement.fields]\ncase_no = \"plain\"\n[[agreement]]\nid = \"entitlements\"\n\
     dataset = \"welfare-entitlement\"\npurpose = \"statistics\"\nlegal_basis = \"test\"\nvalid_from = \"2017-07-01\"\nvalid_to = \"2099-12-31\"\n\
     divisions = [\"22\"]\nkey = [\"entitlement_no\"]\n[agreement.fields]\nentitlement_no = \"plain\"\n";

/// A hub with the partner files of the repository, of which the test takes matters on by itself.
struct World {
    dir: TempDir,
    url: String,
    hub: Arc<Hub>,
    called: Called,
}

impl World {
    async fn new(url: Option<String>) -> Self {
        Self::with(url, |_, text| text).await
    }

    /// `change` may give a partner file another form.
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
        let (hub, called) = Called::start(config, slugs).await;
        Self { dir, url: url.unwrap_or_default(), hub, called }
    }

    /// A platform says something of a request; hours count from a morning two days ago. Returns when the hub has noted it.
    async fn say(&self, system: &str, number: &str, item: &str, (hour, status): (i64, &str), change: Value) {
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
        let said = events::said(system, dataset, (subject, sequence), at, record);
        let event = Event { division: "220171001001".to_owned(), bookdate: "2017-07-10".to_owned(), ..said };
        // The bus may bring it twice.
        for _ in 0..2 {
            events::publish(&self.hub, &event).await;
        }
    }

    /// Takes everything on until nothing is left.
    async fn settle(&self) {
        let desk = self.hub.services();
        while worker::pending(&self.hub.store).await.unwrap() {
            worker::step(self.hub.bus.as_ref(), &desk).await.unwrap();
        }
    }

    async fn call(&self, who: &str, method: &'static str, path: &str, body: &Value, key: &str) -> (u16, Value) {
        let body = if method == "GET" { String::new() } else { body.to_string() };
        self.called.call(who, method, path, &body, key).await
    }

    async fn get(&self, who: &str, path: &str) -> (u16, Value) {
        self.call(who, "GET", path, &Value::Null, "").await
    }

    /// A step of a department; answers status and body.
    async fn step(&self, who: &str, matter: &str, body: Value, key: &str) -> (u16, Value) {
        let answer = self.call(who, "POST", &format!("/v1/matters/{matter}/steps"), &body, key).await;
        self.settle().await;
        answer
    }

    /// Events in the mailbox of a partner, once there are so many.
    async fn mail(&self, who: &str, count: usize) -> Vec<Value> {
        let mut events = Vec::new();
        eventually(Duration::from_secs(20), &format!("{count} in the mailbox of {who}"), async || {
            let (_, page) = self.get(who, "/v1/events").await;
            events = page["events"].as_array().unwrap().iter().map(|one| one["event"].clone()).collect();
            events.len() >= count
        })
        .await;
        assert_eq!(events.len(), count, "{events:#?}");
        events
    }

    /// The states that a platform was told of one request, in order.
    async fn told(&self, who: &str, count: usize) -> Vec<String> {
        let text = |event: &Value| event["data"]["record"]["status"].as_str().unwrap_or("gone").to_owned();
        self.mail(who, count).await.iter().map(text).collect()
    }

    async fn matters(&self) -> Vec<community::matter::Matter> {
        list::list(&self.hub.store, &Filter { limit: 1000, ..Filter::default() }).await.unwrap()
    }

    /// The program on the folder of this hub.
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

    /// Chains hold, books balance, nothing was set aside, and no value stands in the ledger or beside sealed texts.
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
