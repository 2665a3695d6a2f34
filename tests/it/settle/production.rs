//! A hub that is neither a demo nor a sandbox, driven through the binary with the built-in settlement defaults.

use std::{fs, path::PathBuf, time::Duration};

use hmac::{Hmac, KeyInit, Mac};
use model::clock;
use serde_json::{Value, json};
use sha2::Sha256;
use tempfile::TempDir;

use crate::{
    settlement_api::harness::{FIRST, PHARMACY},
    support::{
        eventually, http,
        program::{self, CommandOutput, Running},
    },
};

/// A patient of the sandbox who receives dibao.
pub(super) const PATIENT: &str = "220171197001010053";
pub(super) const EXAMPLE_POLICY: &str = include_str!("../../../config/policies/medical-aid.json");
const STARTUP: Duration = Duration::from_secs(180);

pub(super) struct Production {
    dir: TempDir,
    server: Option<(Running, String)>,
    /// The SOAP secret of the hospital [`FIRST`].
    secret: String,
}

/// The date this many days ago.
pub(super) fn days_ago(days: i64) -> String {
    clock::iso_date(clock::today() - time::Duration::days(days))
}

impl Production {
    /// An empty hub without a policy. An empty `store_url` selects SQLite in the data folder.
    pub fn new(store_url: &str) -> Self {
        let hub = Self { dir: tempfile::tempdir().unwrap(), server: None, secret: String::new() };
        let [data, policies] = ["data", "policies"].map(|name| hub.path(name).display().to_string());
        let settings = format!(
            "hub.data = '{data}'\nstore.url = '{store_url}'\nhttp.listen = '127.0.0.1:0'\n\
             [paths]\npolicies = '{policies}'\npartners = '{data}/partners'\nadapters = '{data}/adapters'\n"
        );
        fs::create_dir(policies).unwrap();
        hub.write("hub.toml", settings);
        hub
    }

    /// A hub with the patients and institutions that a sandbox left in its data folder.
    pub async fn with_patients() -> Self {
        let mut hub = Self::new("");
        let [key, data] = ["site.key", "data"].map(|name| hub.path(name).display().to_string());
        let public = program::expect(0, &["partner", "keygen", "--out", &key]).stdout;
        let public = hub.write("site.pub", public);
        let command = program::command(&["settle", "sandbox", "--listen", "127.0.0.1:0", "--data", &data, "--public", &public]);
        let sandbox = Running::start(command, &hub.path("sandbox.log"));
        eventually(STARTUP, "the sandbox is ready", async || sandbox.stdout().ends_with('\n')).await;
        let printed: Value = serde_json::from_str(&sandbox.stdout()).unwrap();
        printed["sites"][0]["secret"].as_str().unwrap().clone_into(&mut hub.secret);
        assert_eq!(sandbox.stop(), Some(0));
        hub
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Writes a file and returns its path.
    pub fn write(&self, name: &str, content: impl AsRef<[u8]>) -> String {
        fs::write(self.path(name), content).unwrap();
        self.path(name).display().to_string()
    }

    /// Installs the example's rules under a version of the operator's own.
    pub fn supply_policy(&self) {
        self.write("policies/medical-aid.json", EXAMPLE_POLICY.replace("JL-ASSUMED-2017.1", "OURS-1"));
    }

    pub fn run(&self, arguments: &[&str]) -> CommandOutput {
        program::run(&[arguments, &["--config", self.path("hub.toml").to_str().unwrap()]].concat())
    }

    /// The JSON output of a command that must succeed.
    pub fn json(&self, arguments: &[&str]) -> Value {
        let done = self.run(arguments);
        assert_eq!(done.code, Some(0), "{arguments:?}: {}{}", done.stdout, done.stderr);
        serde_json::from_str(&done.stdout).unwrap()
    }

    /// Declares that no aid was paid outside the hub in the year of this date.
    pub fn open_year_of(&self, date: &str) {
        self.json(&["settle", "opening", "--year", &date[..4], "--none"]);
    }

    /// The output line of `settle run` for one request.
    pub fn run_request(&self, request: &Value) -> Value {
        let done = self.run(&["settle", "run", "--input", &self.write("request.json", request.to_string())]);
        serde_json::from_str(&done.stdout).unwrap_or_else(|error| panic!("{error}: {}", done.stderr))
    }

    /// Starts the server, or restarts it.
    pub async fn serve(&mut self) {
        if let Some((server, _)) = self.server.take() {
            server.stop();
        }
        let command = program::command(&["serve", "--config", self.path("hub.toml").to_str().unwrap()]);
        let (mut server, mut port) = (Running::start(command, &self.path("hub.log")), String::new());
        eventually(STARTUP, "the hub is ready", async || {
            assert!(server.is_alive(), "{}", server.log());
            let log = server.log() + &server.stdout();
            let ready = log.lines().find(|line| line.contains("the hub is ready")).and_then(|line| line.split_once("127.0.0.1:"));
            port = ready.map(|(_, rest)| rest.chars().take_while(char::is_ascii_digit).collect()).unwrap_or_default();
            !port.is_empty()
        })
        .await;
        self.server = Some((server, format!("http://127.0.0.1:{port}")));
    }

    /// The status and body of a signed call under `/v1/aid`. A null body makes it a GET. Equal calls share their `Idempotency-Key`.
    pub fn call(&self, institution: &str, path: &str, body: &Value) -> (u16, Value) {
        let partner = if institution == PHARMACY { "pharmacies" } else { "hospitals" };
        let (method, body) = if body.is_null() { ("GET", String::new()) } else { ("POST", body.to_string()) };
        let (url, keyid) = (format!("{}/v1/aid/{path}", self.url()), format!("{partner}:{institution}/1"));
        let (key, once) = (self.path("site.key"), hex::encode(&<Sha256 as sha2::Digest>::digest(format!("{path}{body}"))[..8]));
        let signed = ["partner", "call", method, &url, "--key", key.to_str().unwrap(), "--keyid", &keyid];
        let done = program::run(&[&signed[..], &["--body", &body, "--idempotency-key", &once]].concat());
        let status = done.stderr.get(..3).and_then(|status| status.parse().ok()).unwrap_or_else(|| panic!("{}", done.stderr));
        (status, serde_json::from_str(&done.stdout).unwrap())
    }

    /// The response to a SOAP call of the hospital [`FIRST`].
    pub async fn soap(&self, operation: &str, payload: &str) -> String {
        let time = clock::now().unix_timestamp().to_string();
        let mut mac = Hmac::<Sha256>::new_from_slice(self.secret.as_bytes()).unwrap();
        mac.update([FIRST, operation, &time, payload].join("\n").as_bytes());
        let sign = hex::encode(mac.finalize().into_bytes());
        let envelope = format!(
            "<s:Envelope xmlns:s='http://schemas.xmlsoap.org/soap/envelope/' xmlns:m='urn:civilhub:medaid'><s:Body><m:{operation}>\
             <hospitalId>{FIRST}</hospitalId><timestamp>{time}</timestamp><sign>{sign}</sign>\
             <request><![CDATA[{payload}]]></request></m:{operation}></s:Body></s:Envelope>"
        );
        let request =
            http::client().post(format!("{}/soap/medaid", self.url())).header("content-type", "text/xml; charset=utf-8");
        request.body(envelope).send().await.unwrap().text().await.unwrap()
    }

    fn url(&self) -> &str {
        &self.server.as_ref().unwrap().1
    }
}

/// A bill of [`PATIENT`] for 1,000 yuan, as an institution sends it.
pub(super) fn bill(visit: &str, service: &str, date: &str) -> Value {
    json!({ "visit_no": visit, "id_number": PATIENT, "service": service, "admit_date": date, "total": "1000.00", "in_scope": "1000.00" })
}

/// The same bill as a request of `settle run`.
pub(super) fn officer_request(op: &str, visit: &str, service: &str, date: &str) -> Value {
    let mut request = bill(visit, service, date);
    for (field, value) in [("op", op), ("institution", FIRST), ("category", "DB"), ("division", "220171")] {
        request[field] = value.into();
    }
    request
}

/// A batch with one offline sale of 50 yuan to [`PATIENT`].
pub(super) fn offline_sale(seq: i64, date: &str) -> Value {
    let sold_at = format!("{date}T00:00:00+08:00");
    json!({ "sales": [{ "seq": seq, "sold_at": sold_at, "id_number": PATIENT, "total": 50, "in_scope": 50, "aid_pay": 50 }] })
}
