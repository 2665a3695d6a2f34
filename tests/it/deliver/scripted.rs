//! A hub in its own process that polls persons from a test server and delivers them to a scripted webhook.

use std::{
    fs,
    path::Path,
    sync::{Arc, Mutex},
    time::Duration,
};

use axum::{
    Json, Router,
    body::Bytes,
    extract::State,
    http::{HeaderMap, StatusCode},
    routing::{get, post},
};
use serde_json::Value;
use tempfile::TempDir;

use crate::{
    sources::http::serve,
    support::{
        eventually,
        hub::Backends,
        polling::{PERSON_MAPPING, person, person_adapter},
        program::{self, CommandOutput, Running},
        subset,
    },
};

const LIMIT: Duration = Duration::from_secs(120);

const AGREEMENT: &str = r#"
[[agreement]]
id = "receiver-person"
dataset = "person"
purpose = "statistics"
legal_basis = "测试协议"
valid_from = "2017-07-01"
valid_to = "2099-12-31"
divisions = ["22"]
key = ["person_key"]
[agreement.fields]
person_key = "plain"
sex = "plain"
"#;

/// One request that the webhook received.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Request {
    pub webhook_id: String,
    /// The `deliveryid` of each event in the body.
    pub deliveries: Vec<String>,
}

/// The status and the body of a response. `None` leaves the request unanswered.
pub type Reply = Option<(u16, &'static str)>;

type Script = Box<dyn FnMut(&Request) -> Reply + Send>;

#[derive(Default)]
struct Shared {
    persons: usize,
    requests: Vec<Request>,
    script: Option<Script>,
}

pub struct ScriptedHub {
    folder: TempDir,
    shared: Arc<Mutex<Shared>>,
}

impl ScriptedHub {
    /// `transport` holds additional keys for `[transport]` in the partner file.
    pub async fn new(backends: &Backends, transport: &str) -> Self {
        let shared = Arc::new(Mutex::new(Shared::default()));
        let routes = Router::new().route("/persons", get(persons)).route("/events", post(receive));
        let base = serve(routes.with_state(Arc::clone(&shared))).await;
        let folder = tempfile::tempdir().unwrap();
        let (root, dir) = (Path::new(env!("CARGO_MANIFEST_DIR")), folder.path());
        subset::schemas(&["person"], &root.join("schemas"), &dir.join("schemas"));
        let servers = match backends {
            Backends::Embedded => String::new(),
            Backends::Servers { amqp, prefix, postgres } => {
                format!("[bus]\nkind = 'rabbitmq'\nurl = '{amqp}'\nprefix = '{prefix}'\n[store]\nurl = '{postgres}'\n")
            }
        };
        let config = format!(
            "[hub]\ndata = '{0}/data'\n[paths]\nadapters = '{0}/adapters'\nschemas = '{0}/schemas'\npartners = '{0}/partners'\n\
             [http]\nlisten = '127.0.0.1:0'\n{servers}[env]\nSECRET = '{1}'\n",
            dir.display(),
            super::SEED
        );
        let adapter =
            person_adapter(&format!("kind = 'http_pull'\nbase = '{base}'"), "path = '/persons'\nkey = ['id']\nupdated = 'at'");
        let partner = format!(
            "slug = 'receiver'\nname = '测试单位'\n[transport]\nkind = 'webhook'\nurl = '{base}/events'\nallow = ['127.0.0.0/8']\n\
             secret = '${{SECRET}}'\n{transport}\n{AGREEMENT}"
        );
        for (path, text) in [
            ("civilhub.toml", config.as_str()),
            ("adapters/people/adapter.toml", adapter.as_str()),
            ("adapters/people/p.vrl", PERSON_MAPPING),
            ("partners/receiver.toml", partner.as_str()),
        ] {
            fs::create_dir_all(dir.join(path).parent().unwrap()).unwrap();
            fs::write(dir.join(path), text).unwrap();
        }
        Self { folder, shared }
    }

    fn command(&self, arguments: &[&str]) -> std::process::Command {
        let config = self.folder.path().join("civilhub.toml");
        program::command(&[&["--config", config.to_str().unwrap()], arguments].concat())
    }

    /// Starts the hub. Dropping the result kills it.
    pub fn start(&self) -> Running {
        Running::start(self.command(&["serve"]), &self.folder.path().join("hub.log"))
    }

    pub async fn run(&self, arguments: &[&str]) -> CommandOutput {
        tokio::process::Command::from(self.command(arguments)).output().await.unwrap().into()
    }

    pub fn sqlite_url(&self) -> String {
        format!("sqlite://{}/data/hub.db", self.folder.path().display())
    }

    /// Sets how many persons the source has.
    pub fn set_persons(&self, count: usize) {
        self.shared.lock().unwrap().persons = count;
    }

    pub fn reply_with(&self, script: impl FnMut(&Request) -> Reply + Send + 'static) {
        self.shared.lock().unwrap().script = Some(Box::new(script));
    }

    pub fn requests(&self) -> Vec<Request> {
        self.shared.lock().unwrap().requests.clone()
    }

    /// The sum of one column of `civilhub books`.
    pub async fn count(&self, column: &str) -> i64 {
        let books: Value = serde_json::from_str(&self.run(&["books", "-o", "json"]).await.stdout).unwrap_or_default();
        books["rows"].as_array().into_iter().flatten().map(|row| row[column].as_i64().unwrap()).sum()
    }

    /// Waits for a condition while the hub runs.
    pub async fn until(&self, running: &mut Running, what: &str, mut condition: impl AsyncFnMut() -> bool) {
        eventually(LIMIT, what, async || {
            assert!(running.is_alive(), "{}", running.log());
            condition().await
        })
        .await;
    }
}

async fn persons(State(shared): State<Arc<Mutex<Shared>>>) -> Json<Vec<Value>> {
    Json((1..=shared.lock().unwrap().persons).map(person).collect())
}

async fn receive(State(shared): State<Arc<Mutex<Shared>>>, headers: HeaderMap, body: Bytes) -> (StatusCode, &'static str) {
    let events = match serde_json::from_slice(&body).unwrap() {
        Value::Array(events) => events,
        event => vec![event],
    };
    let request = Request {
        webhook_id: headers["webhook-id"].to_str().unwrap().to_owned(),
        deliveries: events.iter().map(|event| event["deliveryid"].as_str().unwrap().to_owned()).collect(),
    };
    let reply = {
        let mut shared = shared.lock().unwrap();
        shared.requests.push(request.clone());
        shared.script.as_mut().unwrap()(&request)
    };
    match reply {
        Some((status, body)) => (StatusCode::from_u16(status).unwrap(), body),
        None => std::future::pending().await,
    }
}
