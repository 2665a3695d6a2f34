//! A hub that runs as a process, with one CSV source of assistance cases and partners that fetch from mailboxes.

use std::{
    cell::Cell,
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use serde_json::Value;
use tempfile::TempDir;

use crate::{
    store::Db,
    support::{
        eventually, http,
        program::{self, CommandOutput, Running},
        subset,
    },
};

const LIMIT: Duration = Duration::from_secs(90);
/// The start of each mailbox token, which ends with the slug of its partner.
const TOKEN: &str = "a-mailbox-token-that-is-long-enough";

const ADAPTER: &str = "[system]\nslug = 'cases'\nname = 'x'\nowner = 'y'\n[source]\nkind = 'file'\nsettle = '10ms'\n\
    [schedule]\nevery = '1s'\n[[object]]\nname = 'CASE'\nprogram = 'case.vrl'\nfiles = 'case*.csv'\nformat = 'csv'\n\
    encoding = 'UTF-8'\nkey = ['KEY']\ndatasets = ['assistance-case']\n";

const PROGRAM: &str = r#"
at = cn_time!(.DAY)
division = division!(.COUNTY)
record = {
  "case_no": .CASE, "category": "UD", "applicant_name": "赵铁柱", "applicant_id_number": "220171196002290179",
  "applicant_ref": "card:" + to_string!(.KEY), "household_ref": "family:" + to_string!(.KEY), "division_code": division,
  "apply_date": "2017-01-05", "status": .STATUS, "covered_count": 1, "near_relative": false,
  "history": [{ "step": "APPROVED", "at": "2017-07-03T09:00:00+08:00" }]
}
op = "upsert"
if .STATUS == "delete" {
  op = "delete"
  record.status = "APPROVED"
}
. = [{ "dataset": "assistance-case", "op": op, "key": .KEY, "division": division, "occurred_at": at, "record": record }]
"#;

/// Covers every record, so that none is dead-lettered for lack of an agreement.
const CATCH_ALL: &str = "[[agreement]]\nid = 'all'\ndataset = 'assistance-case'\npurpose = 'p'\nlegal_basis = 'test'\n\
    valid_from = '2017-01-01'\nvalid_to = '2099-12-31'\ndivisions = ['22']\nfields = { status = 'plain' }\n";

pub struct Site {
    hub: Option<Running>,
    url: String,
    uploads: Cell<u32>,
    db: Db,
    dir: TempDir,
}

/// The records that a partner holds after applying its events in order, by subject.
pub fn objects(events: &[Value]) -> BTreeMap<String, Value> {
    let mut held = BTreeMap::new();
    for event in events {
        let subject = event["subject"].as_str().unwrap().to_owned();
        if event["type"] == "assistance-case.delete" {
            held.remove(&subject);
        } else {
            held.insert(subject, event["data"]["record"].clone());
        }
    }
    held
}

impl Site {
    pub fn new(db: Db) -> Self {
        let site = Self { hub: None, url: String::new(), uploads: Cell::new(0), db, dir: tempfile::tempdir().unwrap() };
        for folder in ["adapters/cases", "partners"] {
            fs::create_dir_all(site.path(folder)).unwrap();
        }
        fs::write(site.path("adapters/cases/adapter.toml"), ADAPTER).unwrap();
        fs::write(site.path("adapters/cases/case.vrl"), PROGRAM).unwrap();
        subset::schemas(&["assistance-case"], &Path::new(env!("CARGO_MANIFEST_DIR")).join("schemas"), &site.path("schemas"));
        let (dir, store) = (site.dir.path().display(), &site.db.url);
        // With one partition, events arrive in the order of the rows.
        let config = format!(
            "[hub]\ndata = '{dir}/data'\n[paths]\nadapters = '{dir}/adapters'\nschemas = '{dir}/schemas'\npartners = '{dir}/partners'\n\
             [store]\nurl = '{store}'\n[bus]\npartitions = 1\n[http]\nlisten = '127.0.0.1:0'\n"
        );
        fs::write(site.path("hub.toml"), config).unwrap();
        site.partner("statistics", CATCH_ALL);
        site
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = program::command(arguments);
        command.env("CIVILHUB_CONFIG", self.path("hub.toml"));
        command
    }

    /// Runs a command, expects this exit code and returns the output.
    pub fn run(&self, code: i32, arguments: &[&str]) -> String {
        let done = CommandOutput::from(self.command(arguments).output().unwrap());
        assert_eq!(done.code, Some(code), "{arguments:?}\n{}\n{}", done.stdout, done.stderr);
        done.stdout
    }

    pub fn json(&self, arguments: &[&str]) -> Value {
        serde_json::from_str(&self.run(0, &[arguments, &["-o", "json"]].concat())).unwrap()
    }

    pub fn partner(&self, slug: &str, agreements: &str) {
        let hash = hex::encode(crypto::sha::sha256(format!("{TOKEN}-{slug}").as_bytes()));
        let text = format!("slug = '{slug}'\nname = 'x'\n[transport]\nkind = 'mailbox'\ntoken = 'sha256:{hash}'\n{agreements}");
        fs::write(self.path(&format!("partners/{slug}.toml")), text).unwrap();
    }

    /// Changes a partner file and waits until the running hub has written the new terms to the ledger.
    pub async fn edit(&self, slug: &str, agreements: &str) {
        let store = self.db.open().await;
        let rows = async || store.read("SELECT seq FROM ledger WHERE chain = 'agreements'", &[]).await.unwrap().len();
        let before = rows().await;
        self.partner(slug, agreements);
        eventually(LIMIT, "the changed file is loaded", async || rows().await > before).await;
    }

    pub async fn start(&mut self) {
        let mut hub = Running::start(self.command(&["serve"]), &self.path("hub.log"));
        let mut port = None;
        eventually(LIMIT, "the hub is ready", async || {
            assert!(hub.is_alive(), "{}", hub.log());
            let log = hub.log();
            let address =
                log.lines().find(|line| line.contains("the hub is ready")).and_then(|line| line.split_once("127.0.0.1:"));
            port = address.map(|(_, rest)| rest.chars().take_while(char::is_ascii_digit).collect::<String>());
            port.is_some()
        })
        .await;
        (self.hub, self.url) = (Some(hub), format!("http://127.0.0.1:{}", port.unwrap()));
    }

    pub fn stop(&mut self) {
        assert_eq!(self.hub.take().unwrap().stop(), Some(0));
    }

    /// Puts the database into the state of version 0.2, which did not store subject schemes.
    pub async fn forget_subject_schemes(&self) {
        let store = self.db.open().await;
        // The migration that is repeated reads `owed`, which a later one drops.
        for sql in [
            "DROP TABLE subject_scheme",
            "CREATE TABLE owed (subscription TEXT)",
            "DELETE FROM _sqlx_migrations WHERE version = 1310",
        ] {
            store.write(sql, &[]).await.unwrap();
        }
        store.close().await;
    }

    /// Drops a file that is a day newer than the one before. A row is key and case number, county, and a status or `delete`.
    pub fn upload(&self, rows: &[([&str; 2], &str, &str)]) {
        let day = self.uploads.get() + 1;
        self.uploads.set(day);
        let mut lines = vec!["KEY,CASE,COUNTY,STATUS,DAY".to_owned()];
        lines.extend(rows.iter().map(|([key, case], county, status)| format!("{key},{case},{county},{status},2017-07-{day:02}")));
        fs::create_dir_all(self.path("data/inbox/cases")).unwrap();
        fs::write(self.path("upload"), lines.join("\n") + "\n").unwrap();
        fs::rename(self.path("upload"), self.path(&format!("data/inbox/cases/case201707{day:02}.csv"))).unwrap();
    }

    /// Waits until the mailbox of a partner has at least `count` events, and returns all of them.
    pub async fn events(&self, slug: &str, count: usize) -> Vec<Value> {
        let (url, mut events) = (format!("{}/v1/mailbox/{slug}/events", self.url), Vec::new());
        eventually(LIMIT, &format!("{count} events for {slug}"), async || {
            // The hub does not listen for a moment while it reloads its partners.
            let Ok(response) = http::client().get(&url).bearer_auth(format!("{TOKEN}-{slug}")).send().await else { return false };
            let page: Value = serde_json::from_str(&response.text().await.unwrap_or_default()).unwrap_or_default();
            events = page["events"].as_array().into_iter().flatten().map(|entry| entry["event"].clone()).collect();
            events.len() >= count
        })
        .await;
        events
    }

    pub fn register_key(&self, slug: &str) {
        let public = self.run(0, &["partner", "keygen", "--out", self.path("partner.key").to_str().unwrap()]);
        self.run(0, &["partner", "key", "add", slug, "--public", public.trim()]);
    }

    /// A signed request that must succeed.
    pub fn post(&self, slug: &str, path: &str, body: &Value) -> Value {
        let (url, key, id, body) =
            (format!("{}{path}", self.url), self.path("partner.key"), format!("{slug}/1"), body.to_string());
        let response =
            self.run(0, &["partner", "call", "POST", &url, "--key", key.to_str().unwrap(), "--keyid", &id, "--body", &body]);
        serde_json::from_str(&response).unwrap()
    }

    /// Moves a partner and waits until the move is done.
    pub async fn rekey(&self, slug: &str) {
        let id = self.json(&["partner", "rekey", slug])["backfill"].clone();
        eventually(LIMIT, "the move is done", async || {
            let latest = &self.json(&["partner", "backfill", slug, "--status"])[0];
            assert!(latest["id"] == id && latest["state"] != "stopped", "{latest}");
            latest["state"] == "done"
        })
        .await;
    }

    /// Status and code of what `doctor` says about the keys of the partner `office`.
    pub fn findings(&self) -> Vec<String> {
        let output = self.command(&["doctor", "-o", "json"]).output().unwrap().stdout;
        let findings: Vec<Value> = serde_json::from_slice(&output).unwrap();
        let about_keys = findings.iter().filter(|finding| finding["code"] == "CH-8229" || finding["code"] == "CH-8230");
        about_keys
            .filter(|finding| finding["message"].as_str().unwrap().contains("`office`"))
            .map(|finding| format!("{} {}", finding["status"].as_str().unwrap(), finding["code"].as_str().unwrap()))
            .collect()
    }

    pub async fn assert_books_balance(&self) {
        eventually(LIMIT, "the books balance", async || self.command(&["books"]).output().unwrap().status.success()).await;
    }
}
