//! The attributes of delivered events, as the real binary sends them: `id`, `dataschema`, `sequence` and the charset.

mod ids;
mod prefix;
mod schemas;

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use api::v1::keys;
use axum::http::{HeaderMap, HeaderValue};
use crypto::signature::{
    algorithm::{self, Algorithm, Sign},
    sign::{Signer, nonce},
};
use db::Store;
use ledger::actor::Actor;
use model::clock;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::Call;
use crate::support::{
    eventually, http,
    program::{self, CommandOutput, Running},
    subset,
};

const LIMIT: Duration = Duration::from_secs(60);
const SECRET: &str = "whsec_ZW52ZWxvcGUtdGVzdC1zaWduaW5nLWtleS0zMmJ5dGU=";

const ADAPTER: &str = r#"
[system]
slug = "payroll"
name = "发放"
owner = "social-assistance"
[source]
kind = "file"
settle = "100ms"
[schedule]
every = "1s"
[[object]]
name = "rows"
files = "*.ndjson"
format = "ndjson"
key = ["key"]
datasets = ["assistance-payment"]
"#;

/// Every row has the same timestamp.
const MAPPING: &str = r#". = [{
  "dataset": "assistance-payment", "op": .op, "key": .key, "division": division!("220102"),
  "occurred_at": "2017-07-10T09:00:00+08:00", "record": .record
}]
"#;

/// A partner file with one agreement on payments. `head` goes before `[transport]`.
fn partner_file(slug: &str, head: &str, transport: &str, fields: &str) -> String {
    format!(
        "slug = \"{slug}\"\nname = \"x\"\nrequests_per_second = 1000\n{head}\n[transport]\n{transport}\n{}",
        agreement("pay", "key = [\"payment_no\"]", fields)
    )
}

fn agreement(id: &str, terms: &str, fields: &str) -> String {
    format!(
        "[[agreement]]\nid = \"{id}\"\ndataset = \"assistance-payment\"\npurpose = \"{id}\"\nlegal_basis = \"test\"\n\
         valid_from = \"2017-07-01\"\nvalid_to = \"2099-12-31\"\ndivisions = [\"22\"]\n{terms}\n\
         [agreement.fields]\npayment_no = \"plain\"\n{fields}\n"
    )
}

const MAILBOX: &str = "kind = \"mailbox\"";
const AMOUNT: &str = "amount = \"plain\"";

/// A row of the source.
fn payment(key: &str, amount: &str) -> Value {
    let record = json!({ "payment_no": key, "batch_no": "220171UD20170701", "purpose": "UD", "period": "201707", "amount": amount,
        "payee_name": "王建国", "payee_id_number": "220171197001010053", "payee_ref": format!("payee:{key}"),
        "account_no": "6228650220171234568", "bank_code": "JLBANK", "status": "SENT", "sent_at": "2017-07-10T09:00:00+08:00" });
    json!({ "op": "upsert", "key": key, "record": record })
}

/// A partner that signs its requests.
struct Client {
    key: Box<dyn Sign>,
    keyid: String,
}

impl Client {
    async fn register(store: &Store, partner: &str) -> Self {
        let (secret, public) = algorithm::generate(Algorithm::Ed25519).unwrap();
        let added = keys::add(store, partner, public.as_ref(), Actor::unrecorded("test")).await.unwrap().unwrap();
        Self { key: algorithm::secret(&secret).unwrap(), keyid: added.id() }
    }

    /// Sends a GET, or a POST if there is a body.
    async fn send(&self, origin: &str, path: &str, body: Option<Value>) -> (u16, Value) {
        let (url, mut headers) = (format!("{origin}{path}").parse().unwrap(), HeaderMap::new());
        let (method, body) = body.map_or_else(|| ("GET", Vec::new()), |body| ("POST", body.to_string().into_bytes()));
        headers.insert("idempotency-key", HeaderValue::from_str(&nonce()).unwrap());
        let signer = Signer { key: self.key.as_ref(), keyid: &self.keyid };
        signer.sign(&url, method, &body, clock::now().unix_timestamp(), &mut headers).unwrap();
        let (status, response, _) = Call { method, url, headers, body }.send().await;
        (status, response)
    }

    /// All events in the mailbox, once there are at least `count`.
    async fn events(&self, origin: &str, count: usize) -> Vec<Value> {
        let mut events: Vec<Value> = Vec::new();
        eventually(LIMIT, &format!("{} has {count} events", self.keyid), async || {
            let (status, page) = self.send(origin, "/v1/events", None).await;
            assert_eq!(status, 200, "{page}");
            events = page["events"].as_array().unwrap().iter().map(|entry| entry["event"].clone()).collect();
            events.len() >= count
        })
        .await;
        events
    }
}

/// The folder of a hub with one source of payments, and its process while it runs.
struct Site {
    process: Option<Running>,
    dir: TempDir,
    /// Where the running process listens.
    origin: String,
}

impl Site {
    fn new(partners: &[(&str, &str)]) -> Self {
        let site = Self { process: None, dir: tempfile::tempdir().unwrap(), origin: String::new() };
        site.write("adapters/payroll/adapter.toml", ADAPTER);
        site.write("adapters/payroll/rows.vrl", MAPPING);
        let shipped = Path::new(env!("CARGO_MANIFEST_DIR")).join("schemas");
        subset::schemas(&["assistance-payment", "person"], &shipped, &site.path("schemas"));
        for (slug, text) in partners {
            site.write(&format!("partners/{slug}.toml"), text);
        }
        site.configure("");
        site
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Writes a file so that the hub never sees a part of it.
    fn write(&self, name: &str, text: &str) {
        fs::create_dir_all(self.path(name).parent().unwrap()).unwrap();
        fs::write(self.path("draft"), text).unwrap();
        fs::rename(self.path("draft"), self.path(name)).unwrap();
    }

    /// Writes the settings, with these further lines under `[http]`.
    fn configure(&self, http: &str) {
        let dir = self.dir.path().display();
        let paths = ["adapters", "schemas", "partners"].map(|name| format!("{name} = \"{dir}/{name}\"\n")).concat();
        let text = format!(
            "[hub]\ndata = \"{dir}/data\"\n[paths]\n{paths}[env]\nSECRET = \"{SECRET}\"\n[http]\nlisten = \"127.0.0.1:0\"\n{http}\n"
        );
        self.write("civilhub.toml", &text);
    }

    fn command(&self, arguments: &[&str]) -> Command {
        program::command(&[&["--config", self.path("civilhub.toml").to_str().unwrap()], arguments].concat())
    }

    /// Runs a command that must succeed, and returns its output.
    fn run(&self, arguments: &[&str]) -> String {
        let done = CommandOutput::from(self.command(arguments).output().unwrap());
        assert_eq!(done.code, Some(0), "{arguments:?}: {}{}", done.stdout, done.stderr);
        done.stdout
    }

    fn stop(&mut self) {
        if let Some(process) = self.process.take() {
            assert_eq!(process.stop(), Some(0));
        }
    }

    /// Starts the hub, or restarts it.
    async fn start(&mut self) {
        self.stop();
        let mut process = Running::start(self.command(&["serve"]), &self.path("log"));
        let mut port = None;
        eventually(LIMIT, "the hub is ready", async || {
            let log = process.log();
            assert!(process.is_alive(), "{log}");
            let ready = log.lines().find(|line| line.contains("the hub is ready")).and_then(|line| line.split_once("127.0.0.1:"));
            port = ready.map(|(_, rest)| rest.chars().take_while(char::is_ascii_digit).collect::<String>());
            port.is_some()
        })
        .await;
        (self.process, self.origin) = (Some(process), format!("http://127.0.0.1:{}", port.unwrap()));
    }

    async fn store(&self) -> Store {
        Store::open(&settings::sqlite::url(&self.path("data/hub.db"))).await.unwrap()
    }

    fn submit(&self, name: &str, rows: &[Value]) {
        let lines: Vec<String> = rows.iter().map(|row| format!("{row}\n")).collect();
        self.write(&format!("data/inbox/payroll/{name}.ndjson"), &lines.concat());
    }
}

/// Fetches a `dataschema` as a validator would, without a signature. The hub's public URL is replaced by the one it listens on.
async fn fetch_schema(origin: &str, dataschema: &str) -> (u16, Value) {
    let path = &dataschema[dataschema.find("/v1/schemas/").unwrap_or_else(|| panic!("{dataschema} is no URL of a schema"))..];
    let response = http::client().get(format!("{origin}{path}")).send().await.unwrap();
    (response.status().as_u16(), serde_json::from_slice(&response.bytes().await.unwrap()).unwrap())
}

/// A stock validator for a `dataschema`.
async fn validator(origin: &str, dataschema: &str) -> jsonschema::Validator {
    let (status, schema) = fetch_schema(origin, dataschema).await;
    assert_eq!(status, 200, "{dataschema}: {schema}");
    jsonschema::draft202012::options().should_validate_formats(true).build(&schema).unwrap()
}

fn assert_fits(validator: &jsonschema::Validator, data: &Value) {
    let errors: Vec<String> = validator.iter_errors(data).map(|error| format!("{}: {error}", error.instance_path())).collect();
    assert!(errors.is_empty(), "{data}\n{errors:#?}");
}

async fn assert_valid(origin: &str, event: &Value) {
    assert_fits(&validator(origin, text(event, "dataschema")).await, &event["data"]);
}

fn text<'a>(event: &'a Value, name: &str) -> &'a str {
    event[name].as_str().unwrap_or_else(|| panic!("`{name}` is no string in {event}"))
}
