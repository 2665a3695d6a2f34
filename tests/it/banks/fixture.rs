//! A hub and the 17 simulated banks.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use db::Arg;
use runtime::Hub;
use serde_json::{Value, json};
use settings::Config;
use simulate::serve::mock_banks::{self, BankBehaviour, BankProtocol, banks};
use tempfile::TempDir;
use verification::{
    authorisation::Authorisation,
    request::Request,
    worker::{self, Providers},
};

/// The banks alone.
pub struct Banks {
    pub dir: TempDir,
    pub behaviours: BTreeMap<String, Arc<BankBehaviour>>,
    pub urls: BTreeMap<String, String>,
}

impl Banks {
    pub async fn open() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let (mut behaviours, mut urls) = (BTreeMap::new(), BTreeMap::new());
        for bank in banks() {
            let behaviour = Arc::new(BankBehaviour::default());
            let protocol = BankProtocol::of(&bank.transport);
            let url = mock_banks::start(&dir.path().join("banks"), &bank.code, protocol, Arc::clone(&behaviour)).await.unwrap();
            urls.insert(format!("BANK_{}_QUERY_URL", bank.code), url);
            behaviours.insert(bank.code, behaviour);
        }
        std::fs::create_dir_all(dir.path().join("adapters")).unwrap();
        Self { dir, behaviours, urls }
    }

    pub fn config(&self) -> Config {
        let mut config = Config::load(None, Some(&self.dir.path().join("data"))).unwrap();
        let root = Path::new(env!("CARGO_MANIFEST_DIR"));
        config.paths.adapters = self.dir.path().join("adapters");
        config.paths.partners = self.dir.path().join("shipped");
        if !config.paths.partners.exists() {
            crate::support::partners::put_all(&config.paths.partners);
        }
        config.paths.schemas = root.join("schemas");
        config.hub.systems.clear();
        config.env.extend(self.urls.clone());
        config
    }

    pub fn folder(&self) -> PathBuf {
        self.dir.path().join("banks")
    }

    /// The queries that a bank received.
    pub fn seen(&self, code: &str) -> Vec<Value> {
        let text = std::fs::read_to_string(mock_banks::query_log_path(&self.folder(), code)).unwrap_or_default();
        text.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
    }
}

/// The banks and a hub.
pub struct BankFixture {
    pub sims: Banks,
    pub hub: Arc<Hub>,
    pub behaviours: BTreeMap<String, Arc<BankBehaviour>>,
    pub providers: Providers,
}

impl BankFixture {
    pub async fn open() -> Self {
        let sims = Banks::open().await;
        let config = sims.config();
        Self::over(sims, config).await
    }

    pub async fn over(sims: Banks, config: Config) -> Self {
        crate::support::tables::for_hub(&config);
        let hub = Hub::open(config, None).await.unwrap();
        let providers = exchange::providers(&hub).unwrap();
        Self { behaviours: sims.behaviours.clone(), sims, hub, providers }
    }

    pub fn banks(&self) -> PathBuf {
        self.sims.folder()
    }

    pub async fn pass(&self, now: i64) -> worker::PassSummary {
        worker::pass(&self.hub.books(), &self.hub.agreements, &self.providers, now).await.unwrap()
    }

    /// Runs passes at a fixed time until the hub is idle and the file-based banks have emptied their folders.
    pub async fn run_until_idle(&self, now: i64) {
        let mut idle_passes = 0;
        while idle_passes < 5 {
            let done = self.pass(now).await;
            let waiting = self.behaviours.iter().any(|(code, behaviour)| {
                !behaviour.down.load(Ordering::Relaxed) && (!self.out(code).is_empty() || !self.list(code, "in").is_empty())
            });
            let idle = done == worker::PassSummary::default() && !waiting;
            idle_passes = if idle { idle_passes + 1 } else { 0 };
            if idle || done.sent == 0 {
                tokio::time::sleep(Duration::from_millis(80)).await;
            }
        }
    }

    pub async fn number(&self, sql: &str, args: &[Arg]) -> i64 {
        self.hub.store.read(sql, args).await.unwrap()[0].int(0)
    }

    pub fn seen(&self, code: &str) -> Vec<Value> {
        self.sims.seen(code)
    }

    pub fn packets(&self) -> usize {
        self.behaviours.keys().map(|code| self.seen(code).len() + self.files(code).len()).sum()
    }

    fn list(&self, code: &str, folder: &str) -> Vec<String> {
        let entries = std::fs::read_dir(self.banks().join(code).join(folder)).into_iter().flatten().flatten();
        entries.filter_map(|entry| entry.file_name().into_string().ok()).filter(|name| !name.ends_with(".part")).collect()
    }

    pub fn out(&self, code: &str) -> Vec<String> {
        self.list(code, "out")
    }

    /// The files that a bank picked up.
    pub fn files(&self, code: &str) -> Vec<(String, Vec<u8>)> {
        let read = |name: String| (name.clone(), std::fs::read(self.banks().join(code).join("taken").join(name)).unwrap());
        self.list(code, "taken").into_iter().map(read).collect()
    }
}

/// Builds a valid ID number. The birth date comes from `index`, and `digits` become digits 15 to 17.
fn number(index: usize, digits: usize) -> String {
    let day = time::Date::from_calendar_date(1930, time::Month::January, 1).unwrap() + time::Duration::days(index as i64);
    let body = format!("220171{:04}{:02}{:02}{digits:03}", day.year(), u8::from(day.month()), day.day());
    let sum: usize = body.bytes().enumerate().map(|(at, digit)| usize::from(digit - b'0') * (1_usize << (17 - at)) % 11).sum();
    format!("{body}{}", ["1", "0", "X", "9", "8", "7", "6", "5", "4", "3", "2"][sum % 11])
}

/// The authorisation and request of one household. Some members have an ID number that forces a special outcome.
pub fn household(index: usize) -> (Authorisation, Request) {
    let persons = 1 + usize::from(index.is_multiple_of(3));
    let members: Vec<Value> = (0..persons)
        .map(|n| {
            let person = index * 2 + n;
            let forced = [901, 902, 903, 904, 905, 907, 908, 909];
            let digits = if person % 10 == 7 || person % 10 == 2 { forced[person / 5 % 8] } else { 100 + person % 700 };
            json!({ "name": format!("测试{}", char::from_u32(0x4E00 + (person % 20_000) as u32).unwrap()), "id_type": "01", "id_number": number(person, digits) })
        })
        .collect();
    let signed: Vec<Value> = members
        .iter()
        .map(|member| {
            let mut member = member.clone();
            member["signed"] = true.into();
            member
        })
        .collect();
    let consent = json!({ "no": format!("SQ-{index}"), "division": "220102003001", "signed_at": "2017-06-28", "valid_to": "2099-12-31",
        "scope": ["DEPOSIT", "WEALTH"], "image_sha256": "ab".repeat(32), "members": signed });
    let ask = json!({ "request_no": format!("HD-{index}"), "authorisation": format!("SQ-{index}"), "purpose": "UD-NEW", "division": "220102000000",
        "operator": "clerk 1", "as_of": "2017-06-30", "household": format!("HH-{index}"), "members": members, "standard_month": "480.00" });
    (serde_json::from_value(consent).unwrap(), serde_json::from_value(ask).unwrap())
}
