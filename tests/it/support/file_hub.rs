//! The real binary with file adapters that a test writes, and a webhook that records what it receives.

use std::{
    collections::BTreeMap,
    fs,
    path::PathBuf,
    sync::{Arc, Mutex},
};

use axum::{Router, body::Bytes, routing::post};
use serde_json::Value;
use tempfile::TempDir;

use super::hub::{Backends, HubFolder, HubPlan};

/// Makes a person of a row with the columns `NO` and `DAY`. It rejects a key that is not `P` and three digits.
pub const PERSONS: &str = r#"
key = string!(.NO)
if !match(key, r'^P[0-9]{3}$') { abort "invalid key" }
record = { "person_ref": "card:" + key, "name": "王小宝", "birth_date": "2017-06-30", "sex": "1", "id_type": "99" }
. = [{ "dataset": "person", "op": "upsert", "key": key, "division": "220102000000", "occurred_at": cn_time!(.DAY), "record": record }]
"#;

/// The options of an object that reads full CSV files.
pub const FULL_CSV: &str = "files = '*.csv'\nformat = 'csv'\nencoding = 'UTF-8'\nload = 'full'";

pub struct FileHub {
    pub hub: HubFolder,
    pub dir: TempDir,
    events: Arc<Mutex<Vec<Value>>>,
}

impl FileHub {
    /// A hub without adapters.
    pub async fn new() -> Self {
        let (dir, events) = (tempfile::tempdir().unwrap(), Arc::<Mutex<Vec<Value>>>::default());
        let received = Arc::clone(&events);
        let receive = move |body: Bytes| {
            match serde_json::from_slice(&body).unwrap() {
                Value::Array(batch) => received.lock().unwrap().extend(batch),
                event => received.lock().unwrap().push(event),
            }
            std::future::ready(())
        };
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let stub = format!("http://{}/events", listener.local_addr().unwrap());
        let app = Router::new().route("/events", post(receive));
        tokio::spawn(async move { axum::serve(listener, app).await });
        let dibao = dir.path().join("none.db");
        let hub = HubFolder::write(HubPlan { dir: dir.path(), backends: Backends::Embedded, dibao: &dibao, stub, rate: 0 });
        fs::remove_dir_all(dir.path().join("adapters")).unwrap();
        fs::remove_file(dir.path().join("partners/bigdata-platform.toml")).unwrap();
        Self { hub, dir, events }
    }

    /// Adds a system with one object that writes persons, and returns its drop folder.
    pub fn add(&self, system: &str, source: &str, object: &str, program: &str) -> PathBuf {
        let (adapter, inbox) = (self.dir.path().join("adapters").join(system), self.hub.inbox(system));
        let text = format!(
            "[system]\nslug = '{system}'\nname = 'x'\nowner = 'y'\n[source]\nkind = 'file'\n{source}\n[schedule]\nevery = '1s'\n\
             [[object]]\nname = 'P'\nprogram = 'p.vrl'\nkey = ['NO']\ndatasets = ['person']\n{object}\n"
        );
        fs::create_dir_all(&adapter).unwrap();
        fs::create_dir_all(&inbox).unwrap();
        fs::write(adapter.join("adapter.toml"), text).unwrap();
        fs::write(adapter.join("p.vrl"), program).unwrap();
        inbox
    }

    /// Runs `serve --once`, which must succeed.
    pub async fn run_once(&self) {
        let output = self.hub.run(&["serve", "--once"]).await;
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    }

    /// How many persons the partner has now, and how many deletions it has received.
    pub fn persons_and_deletions(&self) -> (usize, usize) {
        let (mut exists, mut deletions) = (BTreeMap::new(), 0);
        for event in self.events.lock().unwrap().iter() {
            let Some(operation) = event["type"].as_str().unwrap().strip_prefix("person.") else { continue };
            if operation == "upsert" || operation == "delete" {
                exists.insert(event["subject"].to_string(), operation == "upsert");
                deletions += usize::from(operation == "delete");
            }
        }
        (exists.values().filter(|exists| **exists).count(), deletions)
    }

    /// The codes of all dead letters, sorted.
    pub async fn dead_letters(&self) -> Vec<String> {
        let dead_letters = self.hub.json(&["dead", "list", "-o", "json"]).await;
        let code = |dead_letter: &Value| dead_letter["faults"][0]["code"].as_str().unwrap().to_owned();
        let mut codes: Vec<String> = dead_letters.as_array().unwrap().iter().map(code).collect();
        codes.sort();
        codes
    }
}

/// CSV lines for the persons with these numbers, all of one day.
pub fn lines(numbers: impl IntoIterator<Item = u32>, day: &str) -> String {
    numbers.into_iter().map(|number| format!("P{number:03},{day}\n")).collect()
}

/// The same with the header.
pub fn csv(numbers: impl IntoIterator<Item = u32>, day: &str) -> String {
    format!("NO,DAY\n{}", lines(numbers, day))
}
