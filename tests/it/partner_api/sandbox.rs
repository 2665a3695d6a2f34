//! A bank engineer's first day: the sandbox, the clients in three languages, `listen`, `trigger` and `resend`.

use std::{
    io::{BufRead, BufReader},
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    sync::{Arc, Mutex},
    time::Duration,
};

use axum::{body::Bytes, http::HeaderMap};
use db::Store;
use dispatcher::signing::Verifier;
use serde_json::{Value, json};
use settings::keys::Keys;
use simulate::serve::mock_banks::{self, BankBehaviour, BankProtocol};
use tempfile::TempDir;

use crate::support::{
    api_contract, eventually,
    program::{self, PROGRAM},
};

/// A running sandbox and the partner's key. The default partner is a bank that also receives payments.
struct Sandbox {
    dir: TempDir,
    child: Child,
    url: String,
    keyid: String,
}

impl Drop for Sandbox {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl Sandbox {
    fn open(algorithm: &str) -> Self {
        Self::of("bank-jlbank", algorithm, &[])
    }

    fn of(partner: &str, algorithm: &str, variables: &[(String, String)]) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let path = |name: &str| dir.path().join(name).display().to_string();
        let public = program::expect(0, &["partner", "keygen", "--out", &path("key.pem"), "--algorithm", algorithm]).stdout;
        let arguments = ["partner", "sandbox", partner, "--public", public.trim(), "--listen", "127.0.0.1:0"];
        let mut child = program::command(&[&arguments[..], &["--data", &path("data")]].concat())
            .envs(variables.iter().cloned())
            .stdout(Stdio::piped())
            .stderr(std::fs::File::create(dir.path().join("log")).unwrap())
            .spawn()
            .unwrap();
        let mut line = String::new();
        BufReader::new(child.stdout.take().unwrap()).read_line(&mut line).unwrap();
        let ready: Value = serde_json::from_str(&line)
            .unwrap_or_else(|_| panic!("{line}{}", std::fs::read_to_string(dir.path().join("log")).unwrap()));
        let text = |name: &str| ready[name].as_str().unwrap().to_owned();
        Self { url: text("url"), keyid: text("keyid"), dir, child }
    }

    fn key(&self) -> PathBuf {
        self.dir.path().join("key.pem")
    }

    /// `civilhub partner …` with the bank's credentials.
    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = program::command(&[&["partner"], arguments].concat());
        command.env("CIVILHUB_PARTNER_URL", &self.url).env("CIVILHUB_PARTNER_KEY", self.key());
        command.env("CIVILHUB_PARTNER_KEYID", &self.keyid);
        command
    }

    fn ask(&self, arguments: &[&str]) -> Value {
        let output = self.command(arguments).output().unwrap();
        assert!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
        let response = serde_json::from_slice(&output.stdout).unwrap_or_default();
        if arguments[0] == "trigger" {
            api_contract::check_response("POST", "/v1/sandbox/trigger", 202, &response);
        }
        response
    }

    fn get(&self, path: &str) -> Value {
        let key = self.key().display().to_string();
        let response = self.ask(&["call", "GET", &format!("{}{path}", self.url), "--key", &key, "--keyid", &self.keyid]);
        api_contract::check_response("GET", path, 200, &response);
        response
    }
}

fn has(program: &str, arguments: &[&str]) -> bool {
    let tried = Command::new(program).args(arguments).stdout(Stdio::null()).stderr(Stdio::null()).status();
    tried.is_ok_and(|status| status.success())
}

/// The example client of each language that is installed.
fn clients(dir: &Path) -> Vec<(&'static str, Command)> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("examples/partner");
    let mut found = Vec::new();
    if has("python3", &["-c", "import cryptography"]) {
        let mut command = Command::new("python3");
        command.arg(root.join("python/client.py"));
        found.push(("Python", command));
    }
    if has("javac", &["--version"]) {
        let classes = dir.join("classes");
        let flags = ["-Xlint:all", "-Werror", "-d"];
        let built = Command::new("javac").args(flags).arg(&classes).arg(root.join("java/Client.java")).output().unwrap();
        assert!(built.status.success(), "{}", String::from_utf8_lossy(&built.stderr));
        let mut command = Command::new("java");
        command.arg("-cp").arg(classes).arg("Client");
        found.push(("Java", command));
    }
    // Built with the tests.
    let rust = Path::new(PROGRAM).with_file_name("examples").join("partner-client");
    assert!(rust.exists(), "{} is missing", rust.display());
    found.push(("Rust", Command::new(rust)));
    found
}

/// Damages a query in the mailbox. Clients must report it, so that the bank can tell the department.
async fn damage_a_query(sandbox: &Sandbox, store: &Store) {
    sandbox.ask(&["trigger", "event", "asset-query"]);
    let sql = "UPDATE mailbox SET body = 'AAAA', at = at - 120000 WHERE partner = 'bank-jlbank' AND body NOT IN ('', 'AAAA')";
    eventually(Duration::from_secs(20), "a query is damaged", async || {
        store.write(sql, &[]).await.unwrap();
        sandbox.get("/v1/events").to_string().contains("CH-6052")
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn non_bank_provider_gets_queries_in_its_sandbox() {
    let sandbox = Sandbox::of("public-security", "ed25519", &[]);
    assert_eq!(sandbox.ask(&["trigger", "outcome", "none"])["queries"], mock_banks::banks().len() + 1, "the banks are asked too");
    eventually(Duration::from_secs(20), "the first query and the one that was triggered are owed", async || {
        sandbox.get("/v1/queries/open")["queries"].as_array().unwrap().len() == 2
    })
    .await;
}

/// Each client signs its requests, fetches a query, answers it and acknowledges it.
#[tokio::test(flavor = "multi_thread")]
async fn a_client_of_every_language_answers_a_query() {
    for algorithm in ["ed25519", "ecdsa-p256-sha256"] {
        let sandbox = Sandbox::open(algorithm);
        let store = Store::open(&format!("sqlite://{}", sandbox.dir.path().join("data/hub.db").display())).await.unwrap();
        for (language, mut client) in clients(sandbox.dir.path()) {
            damage_a_query(&sandbox, &store).await;
            let request = sandbox.ask(&["trigger", "event", "asset-query"]);
            let number = request["request_no"].as_str().unwrap().to_owned();
            let own_state = |status: &Value| {
                let providers = status["providers"].as_array().unwrap();
                providers.iter().find(|one| one["provider"] == "JLBANK").map(|one| one["state"].clone()).unwrap()
            };
            eventually(Duration::from_secs(20), "the query lies in the mailbox", async || {
                own_state(&sandbox.get(&format!("/v1/requests/{number}"))) == "ACKED"
            })
            .await;
            let output = client.args([&sandbox.url, &sandbox.keyid]).arg(sandbox.key()).output().unwrap();
            let stdout = String::from_utf8_lossy(&output.stdout).into_owned();
            assert!(output.status.success(), "{language}: {}", String::from_utf8_lossy(&output.stderr));
            assert!(String::from_utf8_lossy(&output.stderr).contains("is withheld: CH-6052"), "{language}");
            assert!(stdout.contains("queries answered") && !stdout.contains(" 0 queries"), "{language}: {stdout}");
            assert_eq!(own_state(&sandbox.get(&format!("/v1/requests/{number}"))), "ANSWERED", "{language}");
            assert!(
                !sandbox.get("/v1/events").to_string().contains("asset-query.event"),
                "{language}: what is done is acknowledged"
            );
        }
    }
}

/// The requests that a receiver got.
type Seen = Arc<Mutex<Vec<(HeaderMap, Bytes)>>>;

/// A local receiver that fails its first request.
async fn receiver() -> (String, Seen) {
    let seen = Seen::default();
    let requests = Arc::clone(&seen);
    let take = move |headers: HeaderMap, body: Bytes| async move {
        let mut requests = requests.lock().unwrap();
        requests.push((headers, body));
        if requests.len() == 1 { axum::http::StatusCode::INTERNAL_SERVER_ERROR } else { axum::http::StatusCode::NO_CONTENT }
    };
    let app = axum::Router::new().route("/events", axum::routing::post(take));
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/events", listener.local_addr().unwrap());
    tokio::spawn(async move { axum::serve(listener, app).await });
    (url, seen)
}

#[tokio::test(flavor = "multi_thread")]
async fn listen_forwards_events_locally_and_resend_repeats_them() {
    let mut sandbox = Sandbox::open("ed25519");
    let (url, seen) = receiver().await;
    let listen = || {
        let output = sandbox.command(&["listen", "--once", "--charset", "--forward-to", &url]).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8_lossy(&output.stderr).split_whitespace().last().unwrap().to_owned()
    };
    let made = sandbox.ask(&["trigger", "event", "assistance-payment"]);
    let event = made["event"].as_str().unwrap().to_owned();
    let has_event = |text: &str| text.contains(&event);
    eventually(Duration::from_secs(30), "the event lies in the mailbox", async || {
        has_event(&sandbox.get("/v1/events").to_string())
    })
    .await;
    let secret = tokio::task::block_in_place(listen);
    let verifier = Verifier::new(&[secret.into()]).unwrap();
    let first = seen.lock().unwrap().clone();
    for (headers, body) in &first {
        verifier.verify(headers, body, model::clock::now().unix_timestamp()).unwrap();
        assert_eq!(headers["content-type"], "application/cloudevents+json; charset=utf-8");
    }
    assert_eq!(first[0].1, first[1].1, "what was not taken comes again, and nothing overtakes it");
    let (headers, _) = first.iter().find(|(_, body)| has_event(std::str::from_utf8(body).unwrap())).unwrap();
    let delivery = headers["webhook-id"].to_str().unwrap().to_owned();
    assert!(!has_event(&sandbox.get("/v1/events").to_string()), "taken is acknowledged");
    sandbox.ask(&["resend", &delivery]);
    eventually(Duration::from_secs(20), "it comes again", async || has_event(&sandbox.get("/v1/events").to_string())).await;
    tokio::task::block_in_place(listen);
    let again = seen.lock().unwrap().last().unwrap().0["webhook-id"].clone();
    assert_eq!(again, delivery.as_str(), "under the same id");
    let far = sandbox.command(&["listen", "--once", "--forward-to", "http://192.0.2.1/events"]).output().unwrap();
    assert!(String::from_utf8_lossy(&far.stderr).contains("CH-6020"), "personal data stay on this machine: {far:?}");
    department_decrypts_its_matter(&mut sandbox).await;
}

/// Decrypts a matter's fields with the key from `partner key data` and the recipe in docs/partner-events.md.
async fn department_decrypts_its_matter(sandbox: &mut Sandbox) {
    let (data, key) = (sandbox.dir.path().join("data"), data_key(sandbox.dir.path()).await);
    let public = sandbox.get("/v1/keys")["keys"][0]["public_key"].as_str().unwrap().to_owned();
    let added = program::json(&data, &["partner", "key", "add", "dept-health", "--public", &public, "-o", "json"]);
    sandbox.keyid = added["keyid"].as_str().unwrap().to_owned();
    sandbox.ask(&["trigger", "event", "service-request"]);
    let mut event = Value::Null;
    eventually(Duration::from_secs(30), "a matter lies in the mailbox", async || {
        event = sandbox.get("/v1/events")["events"][0]["event"].clone();
        !event.is_null()
    })
    .await;
    if !has("python3", &["-c", "import cryptography"]) {
        return;
    }
    let page = std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/partner-events.md")).unwrap();
    let recipe = page.split("<!-- decrypt -->\n```python\n").nth(1).unwrap().split("```").next().unwrap();
    let (script, record) = (format!("{recipe}\nimport sys\nprint(decrypt(*sys.argv[1:]))"), &event["data"]["record"]);
    for (field, value, plain) in [
        ("applicant_id_number", &record["applicant_id_number"], "220171197001010053"),
        ("agent.mobile", &record["agent"]["mobile"], "13800000001"),
    ] {
        let arguments =
            ["-c", script.as_str(), key.as_str(), event["deliveryid"].as_str().unwrap(), field, value.as_str().unwrap()];
        let opened = Command::new("python3").args(arguments).output().unwrap();
        assert_eq!(String::from_utf8_lossy(&opened.stdout).trim(), plain, "{opened:?}");
    }
}

/// Exports a department's data key from the sandbox in this folder. Rejected attempts leave no file and no ledger row.
async fn data_key(dir: &Path) -> String {
    let (file, key_file) = (dir.join("data.key"), dir.join("data/keys.toml"));
    let write = |partner: &str, keys: &Path| {
        let mut command = program::command(&["partner", "key", "data", partner, "--data", "data", "--out", "data.key"]);
        program::CommandOutput::from(command.current_dir(dir).env("CIVILHUB__KEYS__FILE", keys).output().unwrap())
    };
    // This key file differs only in the key from which partner keys are derived.
    let foreign = dir.join("foreign.toml");
    let hmac = hex::encode(Keys::load(&key_file).unwrap().hmac);
    std::fs::copy(&key_file, &foreign).unwrap();
    std::fs::write(&foreign, std::fs::read_to_string(&key_file).unwrap().replace(&hmac, &"ab".repeat(32))).unwrap();
    for (partner, keys, code) in [("dept-health", &foreign, "CH-5002"), ("dept-wealth", &key_file, "CH-6601")] {
        let refused = write(partner, keys);
        assert!(refused.stderr.contains(code) && !file.exists(), "{}", refused.stderr);
    }
    let done = write("dept-health", &key_file);
    assert_eq!((done.code, done.stdout.as_str()), (Some(0), ""), "{}", done.stderr);
    assert_eq!(std::fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o600);
    assert!(write("dept-hrss", &key_file).stderr.contains("CH-6603"), "the file is not replaced");
    let key = std::fs::read_to_string(file).unwrap();
    let store = Store::open(&format!("sqlite://{}", dir.join("data/hub.db").display())).await.unwrap();
    let rows = store.read("SELECT body FROM ledger WHERE chain = 'operator' AND body LIKE '%key-data%'", &[]).await.unwrap();
    assert!(rows.len() == 1 && rows[0].str(0).contains("dept-health") && !rows[0].str(0).contains(key.trim()));
    key
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sandbox_forces_outcomes_moves_its_clock_and_lets_banks_fail() {
    let sandbox = Sandbox::open("sm2-sm3");
    sandbox.ask(&["trigger", "bank", "ICBC", "down"]);
    let number = sandbox.ask(&["trigger", "outcome", "mismatch"])["request_no"].as_str().unwrap().to_owned();
    let status = || sandbox.get(&format!("/v1/requests/{number}"));
    eventually(Duration::from_secs(40), "all but one bank and ourselves have answered", async || {
        status()["not_answered"] == json!(["ICBC", "JLBANK"])
    })
    .await;
    let before = model::clock::now();
    let now = sandbox.ask(&["trigger", "clock", "20d"])["now"].as_str().unwrap().to_owned();
    assert!(now > model::clock::rfc3339(before + time::Duration::days(19)), "{now}");
    eventually(Duration::from_secs(20), "who has not answered runs out", async || !status()["report"].is_null()).await;
    let report = status()["report"].clone();
    assert_eq!((&report["result"], &report["result_of_answers"]), (&"PARTIAL".into(), &"INCONSISTENT".into()), "{report}");
    for arguments in [["trigger", "event", "person"], ["trigger", "outcome", "joy"], ["trigger", "clock", "9999d"]] {
        let refused = sandbox.command(&arguments).output().unwrap();
        assert!(String::from_utf8_lossy(&refused.stderr).contains("CH-6644"), "{arguments:?} {refused:?}");
    }
}

/// Banks that the hub calls, and file-based banks, earn the certificate mostly through their answers alone.
#[tokio::test(flavor = "multi_thread")]
async fn conformance_certificate_can_be_earned_on_every_transport() {
    for (partner, code, protocol) in [
        ("bank-icbc", "ICBC", BankProtocol::Json),
        ("bank-abc", "ABC", BankProtocol::Xml),
        ("bank-ceb", "CEB", BankProtocol::Csv),
    ] {
        let (folder, behaviour) = (tempfile::tempdir().unwrap(), Arc::new(BankBehaviour::default()));
        behaviour.set_mode("learning");
        let url = mock_banks::start(folder.path(), code, protocol, Arc::clone(&behaviour)).await.unwrap();
        let sandbox = Sandbox::of(partner, "ed25519", &[(format!("BANK_{code}_QUERY_URL"), url)]);
        sandbox.ask(&["trigger", "outcome", "none"]);
        let data = sandbox.dir.path().join("data").display().to_string();
        let mut open = Vec::new();
        eventually(Duration::from_secs(60), "every answer that matters was given", async || {
            let output = program::run(&["partner", "conformance", partner, "--data", &data, "-o", "json"]);
            let report: Value = serde_json::from_slice(output.stdout.as_bytes()).unwrap_or_default();
            let checks = report["checks"].as_array().into_iter().flatten();
            open = checks.filter(|check| check["passed"] != true).map(|check| check["check"].clone()).collect();
            // An online bank needs a request of its own to correct an answer.
            report["passed"] == true || protocol != BankProtocol::Csv && open == ["correction"]
        })
        .await;
        if protocol != BankProtocol::Csv {
            let query_log = std::fs::read_to_string(mock_banks::query_log_path(folder.path(), code)).unwrap();
            let query: Value =
                serde_json::from_str(query_log.lines().find(|line| line.contains("220171197001010053")).unwrap()).unwrap();
            let answer = json!({ "query_no": query["query_no"], "subject": query["subject"], "outcome": "FOUND",
                "answers": [{ "account_no": "1234", "account_type": "1", "account_status": "0", "currency": "CNY", "balance": "2.00" }] });
            let key = sandbox.key().display().to_string();
            let url = format!("{}/v1/answers", sandbox.url);
            let arguments = ["call", "POST", &url, "--key", &key, "--keyid", &sandbox.keyid, "--body", &answer.to_string()];
            assert_eq!(sandbox.ask(&arguments)["state"], "CORRECTED");
            program::expect(0, &["partner", "conformance", partner, "--data", &data]);
        }
    }
}
