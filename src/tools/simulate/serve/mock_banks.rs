//! Simulated banks that answer asset queries: JSON or XML over HTTP, or files in GBK, like the real banks. Digits 15 to 17 of
//! the queried ID number select the response:
//!
//! | digits | the bank | with files |
//! |---|---|---|
//! | 901 | has no customer with this number | |
//! | 902 | has the number under another name | |
//! | 903 | answers about a different person | |
//! | 904 | has only a foreign currency account | |
//! | 905 | is unavailable: 503 | omits the query |
//! | 906 | answers after three seconds | answers |
//! | 907 | rejects the query: 422 | omits the query |
//! | 908 | promises a later answer and never sends it | omits the query |
//! | 909 | sends a malformed answer | sends a line with an unknown outcome |
//! | any other | has an account whose balance derives from bank and number | |
//!
//! A [`BankBehaviour`] makes a whole bank slow, unavailable or faulty.

use std::{
    io::Write,
    path::{Path, PathBuf},
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use super::{query_files, query_http};
use model::china::codes::{CodeLists, Entry};

/// The protocol and format that a simulated bank uses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BankProtocol {
    Json,
    Xml,
    Csv,
    Fixed,
}

impl BankProtocol {
    /// Returns the mock bank protocol for a transport name from the bank code list: XML for `xml_https`, CSV files for
    /// `sftp_csv`, fixed-width files for `sftp_fixed`, and JSON for any other name.
    pub fn of(transport: &str) -> Self {
        match transport {
            "xml_https" => Self::Xml,
            "sftp_csv" => Self::Csv,
            "sftp_fixed" => Self::Fixed,
            _ => Self::Json,
        }
    }
}

/// A bank that can be simulated.
#[derive(Debug, Clone)]
pub struct BankSpec {
    pub code: String,
    /// The transport name, for [`BankProtocol::of`].
    pub transport: String,
}

/// Returns the code and the simulated query transport of every bank in the embedded code list `bank_codes`.
pub fn banks() -> Vec<BankSpec> {
    let simulated = |bank: &Entry| {
        let transport = bank.more.get("query_transport_for_demo").cloned().unwrap_or_default();
        BankSpec { code: bank.code.clone(), transport }
    };
    CodeLists::embedded().get("bank_codes").map(|list| list.entries.iter().map(simulated).collect()).unwrap_or_default()
}

/// Failure modes of a simulated bank. They can be changed while it runs.
#[derive(Debug, Default)]
pub struct BankBehaviour {
    /// Delay before each answer, in milliseconds.
    pub delay: AtomicU64,
    /// The bank is unavailable.
    pub down: AtomicBool,
    /// For some persons ([`is_mistaken`]), the bank answers about someone else.
    pub mistaken: AtomicBool,
    /// Files only: every answer is sent a second time, with different balances.
    pub twice: AtomicBool,
    /// Files only: the first answer file under each name is truncated.
    pub half: AtomicBool,
    /// The first answer is malformed, and the correct answer follows the hub's rejection. With files, a further correction
    /// follows too.
    pub learning: AtomicBool,
}

/// The delay of a slow bank, in milliseconds.
const SLOW: u64 = 2000;

impl BankBehaviour {
    /// Sets the simulated bank's failure mode to `name` (`down`, `slow`, `mistaken`, `twice`, `half` or `learning`) and turns
    /// off all other modes. Any other name restores normal behaviour.
    pub fn set_mode(&self, name: &str) {
        self.delay.store(if name == "slow" { SLOW } else { 0 }, Ordering::Relaxed);
        let flags = [&self.down, &self.mistaken, &self.twice, &self.half, &self.learning];
        for (mode, flag) in ["down", "mistaken", "twice", "half", "learning"].into_iter().zip(flags) {
            flag.store(name == mode, Ordering::Relaxed);
        }
    }
}

/// One simulated bank.
pub(super) struct Bank {
    pub code: String,
    pub protocol: BankProtocol,
    pub behaviour: Arc<BankBehaviour>,
    /// A log with one line per received query, from which requests are counted.
    query_log: Mutex<std::fs::File>,
    file: PathBuf,
}

/// A simulated bank's response to one query.
pub(super) enum BankResponse {
    /// A regular answer, with an optional account given as currency and balance.
    Answer {
        name: String,
        number: String,
        outcome: &'static str,
        account: Option<(&'static str, String)>,
    },
    Unavailable,
    Reject,
    Later,
    Malformed,
}

impl Bank {
    pub fn log_query(&self, query: &serde_json::Value) -> std::io::Result<()> {
        writeln!(self.query_log.lock().unwrap_or_else(PoisonError::into_inner), "{query}")
    }

    /// Returns the first asset query with the query number `number` in this simulated bank's log of received queries. Returns
    /// `None` if there is none or the log cannot be read.
    pub fn find_logged_query(&self, number: &serde_json::Value) -> Option<serde_json::Value> {
        let text = std::fs::read_to_string(&self.file).ok()?;
        text.lines()
            .filter_map(|line| serde_json::from_str::<serde_json::Value>(line).ok())
            .find(|query| query["query_no"] == *number)
    }

    pub fn delay(&self) -> Duration {
        Duration::from_millis(self.behaviour.delay.load(Ordering::Relaxed))
    }

    pub fn is_down(&self) -> bool {
        self.behaviour.down.load(Ordering::Relaxed)
    }

    pub fn respond(&self, name: &str, number: &str) -> BankResponse {
        let (mut name, mut subject) = (name.to_owned(), number.to_owned());
        let (mut outcome, mut account) = ("FOUND", None);
        match number.get(14..17).unwrap_or_default() {
            "901" => outcome = "NONE",
            "902" => outcome = "MISMATCH",
            "903" => "220171197001010053".clone_into(&mut subject),
            "904" => account = Some(("USD", "100.00".to_owned())),
            "905" => return BankResponse::Unavailable,
            "907" => return BankResponse::Reject,
            "908" => return BankResponse::Later,
            "909" => return BankResponse::Malformed,
            _ => account = Some(("CNY", balance(&self.code, number))),
        }
        if self.behaviour.mistaken.load(Ordering::Relaxed) && is_mistaken(number) {
            "赵他".clone_into(&mut name);
        }
        BankResponse::Answer { name, number: subject, outcome, account }
    }
}

/// Returns the path of a bank's log of received queries.
pub fn query_log_path(dir: &Path, code: &str) -> PathBuf {
    dir.join(format!("{code}.ndjson"))
}

/// Starts a simulated bank that answers asset queries for as long as the async runtime runs, and logs them in `dir`. Returns
/// its URL, which is a free loopback port or a folder.
///
/// # Errors
/// The folder cannot be written, or no port is free.
pub async fn start(dir: &Path, code: &str, protocol: BankProtocol, behaviour: Arc<BankBehaviour>) -> std::io::Result<String> {
    std::fs::create_dir_all(dir)?;
    let file = std::fs::OpenOptions::new().create(true).append(true).open(query_log_path(dir, code))?;
    let bank = Arc::new(Bank {
        code: code.to_owned(),
        protocol,
        behaviour,
        query_log: Mutex::new(file),
        file: query_log_path(dir, code),
    });
    match protocol {
        BankProtocol::Json | BankProtocol::Xml => query_http::start(bank).await,
        BankProtocol::Csv | BankProtocol::Fixed => query_files::start(bank, &dir.join(code)),
    }
}

/// Returns the account balance in yuan that the simulated `bank` reports for the resident ID `number`. It is deterministic, so
/// tests use it as the expected value.
pub fn balance(bank: &str, number: &str) -> String {
    let sum = bank.bytes().chain(number.bytes()).fold(7_u64, |sum, byte| (sum * 31 + u64::from(byte)) % 100_003);
    format!("{}.{:02}", sum / 100, sum % 100)
}

/// Returns whether a bank in `mistaken` mode answers about someone else for this ID number, which is the case for one in
/// four.
pub fn is_mistaken(number: &str) -> bool {
    number.bytes().map(u64::from).sum::<u64>().is_multiple_of(4)
}
