//! A hub in a process of its own, whose sources are polled every second.

use std::{
    collections::HashSet,
    fs,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use errors::Code;
use model::clock;
use serde_json::Value;
use tempfile::TempDir;
use time::Date;

use super::{pages::Server, pull, soap};
use crate::support::{
    eventually,
    inspector::Inspector,
    pause_after,
    program::{self, Running, command},
};

pub const PUSH_SECRET: &str = "hostile-push-secret-of-thirty-two";
/// Timeout for an input to be delivered or dead-lettered.
pub const LIMIT: Duration = Duration::from_secs(60);
/// A file that has not changed for so long is read.
pub const SETTLE: Duration = Duration::from_millis(400);
/// Long enough for a small file to be found, settle and be read.
const PICKUP_TIME: Duration = Duration::from_secs(3);

/// An expected dead-letter error: its code, row, and column or pointer.
pub type Expected = (Code, Option<u64>, Option<&'static str>);

pub struct Hub {
    folder: TempDir,
    running: Running,
    inspector: Inspector,
    pub url: String,
    pub server: Server,
    began: Date,
}

impl Hub {
    /// Starts a hub with the adapter of one system.
    pub async fn start(system: &str) -> Self {
        let (folder, began) = (tempfile::tempdir().unwrap(), clock::today());
        let at = |name: &str| folder.path().join(name);
        eager_adapter(system, &at("adapters").join(system));
        fs::create_dir(at("partners")).unwrap();
        for partner in ["bigdata-platform.toml", "internet-plus.toml"] {
            crate::support::partners::put(partner, &at("partners"));
        }
        let config = format!(
            "[http]\nlisten = \"127.0.0.1:0\"\n[paths]\nadapters = \"{}\"\npartners = \"{}\"\n[log]\nlevel = \"debug\"\n",
            at("adapters").display(),
            at("partners").display()
        );
        fs::write(at("civilhub.toml"), config).unwrap();
        fs::create_dir(at("data")).unwrap();
        crate::support::tables::sqlite(&at("data/hub.db"));
        super::sql::create(&at("dibao.sqlite")).await;
        let server = Server::start(pull::routes().merge(soap::routes())).await;
        let mut command =
            command(&["serve", "--config", at("civilhub.toml").to_str().unwrap(), "--data", at("data").to_str().unwrap()]);
        command.envs([
            ("URBAN_DIBAO_URL", format!("sqlite://{}", at("dibao.sqlite").display())),
            ("ASSIST_HALL_URL", server.url.clone()),
            ("ASSIST_HALL_TOKEN", "hostile".to_owned()),
            ("DISASTER_REPORT_SECRET", PUSH_SECRET.to_owned()),
            ("CHILD_ADOPTION_URL", format!("{}/ws", server.url)),
            ("CHILD_ADOPTION_USER", "hostile".to_owned()),
            ("CHILD_ADOPTION_PASSWORD", "hostile".to_owned()),
            ("INTERNET_PLUS_TOKEN", "hostile-mailbox-token-of-a-test".to_owned()),
        ]);
        for vendor in ["dongzhan", "jianguo", "fengman", "chuanying"] {
            let name = format!("SMART_COMMUNITY_{}_SECRET", vendor.to_uppercase());
            command.env(name, format!("{PUSH_SECRET}-{vendor}"));
        }
        let mut running = Running::start(command, &at("hub.log"));
        let listen = running.wait_for("listen=", Duration::from_secs(60));
        let inspector = Inspector::in_folder(&at("data")).await;
        Self { url: format!("http://{listen}"), folder, running, inspector, server, began }
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    pub fn data(&self) -> PathBuf {
        self.path("data")
    }

    pub fn inbox(&self, system: &str) -> PathBuf {
        let path = self.data().join("inbox").join(system);
        fs::create_dir_all(&path).unwrap();
        path
    }

    /// Puts a file into a drop folder atomically.
    pub fn hand_in(&self, system: &str, name: &str, bytes: &[u8]) {
        let folder = self.inbox(system);
        fs::write(folder.join(format!(".{name}.tmp")), bytes).unwrap();
        fs::rename(folder.join(format!(".{name}.tmp")), folder.join(name)).unwrap();
    }

    /// Waits until a rejected file is in quarantine, which happens after its dead letter is written.
    pub async fn wait_for_quarantine(&self, system: &str, name: &str) {
        let path = self.inbox(system).join(".quarantine").join(name);
        eventually(LIMIT, &format!("{name} is in quarantine"), async || path.is_file()).await;
    }

    /// Submits a file, and asserts that it causes exactly these dead-letter errors and `delivered` deliveries.
    pub async fn submit_and_expect(&mut self, system: &str, name: &str, bytes: &[u8], expected: &[Expected], delivered: i64) {
        let before = self.delivered(system).await;
        let started = Instant::now();
        self.hand_in(system, name, bytes);
        // Avoid querying the database while the file waits to be picked up.
        let file = self.inbox(system).join(name);
        while file.exists() && started.elapsed() < PICKUP_TIME {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        self.wait_for_outcome(system, name, expected, before + delivered).await;
        println!(
            "{system:16} {name:28} {:>9} bytes {:>5} ms  {expected:?}, {delivered} delivered",
            bytes.len(),
            started.elapsed().as_millis()
        );
    }

    /// Waits for the expected errors of one file, table or URL, and for the system's total delivered count.
    pub async fn wait_for_outcome(&mut self, system: &str, file: &str, expected: &[Expected], delivered: i64) {
        let started = Instant::now();
        loop {
            assert!(self.running.is_alive(), "the hub died of {file}: {}", self.running.log());
            let polled_at = Instant::now();
            let (faults, now) = (self.faults(system, file).await, self.delivered(system).await);
            let missing: Vec<_> = expected.iter().filter(|wanted| !faults.iter().any(|fault| fits(fault, wanted))).collect();
            if missing.is_empty() && faults.len() == expected.len() && now == delivered {
                return;
            }
            assert!(
                started.elapsed() < LIMIT && faults.len() <= expected.len() && now <= delivered,
                "{system} {file}: missing {missing:?}, {now} of {delivered} delivered, faults {faults:#?}\n{}",
                last_lines(&self.running.log())
            );
            pause_after(polled_at).await;
        }
    }

    /// The first error of each dead letter that refers to this file.
    async fn faults(&self, system: &str, file: &str) -> Vec<Value> {
        let of = self.dead_letters(system).await.into_iter();
        let first = of.filter_map(|letter| letter["faults"].as_array()?.first().cloned());
        let mut faults: Vec<Value> = first.filter(|fault| fault["file"].as_str().is_some_and(|name| name == file)).collect();
        // An unreadable page is reported again each day.
        if file.contains("?page=") && clock::today() != self.began {
            let mut codes = HashSet::new();
            faults.retain(|fault| codes.insert(fault["code"].to_string()));
        }
        faults
    }

    pub async fn dead_letters(&self, system: &str) -> Vec<Value> {
        self.inspector.dead().await.into_iter().filter(|letter| letter["system"] == system).collect()
    }

    pub async fn delivered(&self, system: &str) -> i64 {
        self.inspector.delivered(system).await
    }

    pub fn high_water_mib(&self) -> u64 {
        self.running.high_water_mib()
    }

    /// Asserts that no dead-letter list or log line contains an ID number or name from the input.
    pub fn assert_no_personal_data(&self) {
        let lists = [["dead", "list", "--limit", "100000", "--data"], ["dead", "list", "-o", "json", "--data"]];
        let mut texts: Vec<String> =
            lists.iter().map(|list| program::expect(0, &[&list[..], &[self.data().to_str().unwrap()]].concat()).stdout).collect();
        texts.push(self.running.log());
        for text in texts {
            assert_eq!(crate::support::id_numbers::first(&text).map(|at| &text[at..at + 18]), None);
            assert!(!text.contains("王建国"));
        }
    }

    /// Asserts that reconciliation has no gap, the ledger verifies, the hub stops cleanly and the CLI agrees with the database.
    pub async fn stop_and_verify(self) {
        let (data, started) = (self.data(), Instant::now());
        while self.inspector.books().await.iter().any(|line| line.gap != 0 || line.in_flight != 0)
            && started.elapsed() < Duration::from_secs(20)
        {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        for (system, line) in program::books(&data) {
            println!("{system:16} {line:?}");
            assert_eq!((line["gap"], line["in_flight"], line["parked"]), (0, 0, 0), "{system}: {line:?}");
            assert_eq!(line["delivered"], self.delivered(&system).await, "{system}");
        }
        program::expect(0, &["ledger", "verify", "--data", data.to_str().unwrap()]);
        assert_eq!(self.running.stop(), Some(0));
        assert_eq!(program::dead(&data), self.inspector.dead().await);
        self.inspector.close().await;
    }
}

fn fits(fault: &Value, (code, row, location): &Expected) -> bool {
    let text = |name: &str| fault[name].as_str().unwrap_or_default();
    text("code") == code.to_string()
        && row.is_none_or(|row| fault["row"] == row)
        && location.is_none_or(|location| text("column") == location || text("pointer") == location)
        && !text("message").is_empty()
}

fn repository() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// The real adapter, polled every second.
fn eager_adapter(system: &str, folder: &Path) {
    let from = repository().join("adapters").join(system);
    fs::create_dir_all(folder).unwrap();
    for file in fs::read_dir(&from).unwrap().map(|file| file.unwrap().path()).filter(|file| file.is_file()) {
        let name = file.file_name().unwrap();
        if name == "adapter.toml" {
            let eager = |line: &str| match line.split_once(" = ") {
                // Each case is its own small file, so a full load would be held. Full loads are tested in `loads`.
                Some(("load" | "keys" | "max_drop", _)) => String::new(),
                Some(("every", _)) => "every = \"1s\"".to_owned(),
                Some(("kind", "\"file\"")) => format!("{line}\nsettle = \"{}ms\"", SETTLE.as_millis()),
                _ => line.to_owned(),
            };
            let text: Vec<String> = fs::read_to_string(&file).unwrap().lines().map(eager).collect();
            fs::write(folder.join(name), text.join("\n")).unwrap();
        } else {
            fs::copy(&file, folder.join(name)).unwrap();
        }
    }
}

fn last_lines(log: &str) -> String {
    let lines: Vec<&str> = log.lines().collect();
    lines[lines.len().saturating_sub(20)..].join("\n")
}
