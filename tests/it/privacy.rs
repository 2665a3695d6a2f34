//! No ID number or name appears in logs, metrics, errors, lists, pages, queue names or file names, or in plain text in the
//! database.

#![allow(clippy::print_stdout, reason = "figures for whoever reads the output of the suite")]

mod scan;

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    time::Duration,
};

use hmac::{Hmac, KeyInit, Mac};
use scan::Scan;
use sha2::Sha256;

use crate::support::{
    broker::Broker,
    folders::copy,
    http,
    program::{self, Running, command, run},
    unique,
};

const PERSONS: &str = "300";
/// One system per kind of source, plus the bank's payments. What the others log does not depend on the bus.
const ON_RABBITMQ: &str = "funeral,fund-payment,urban-dibao,assist-hall,med-aid,disaster-report";
/// The systems whose files are also run through `adapter run`.
const MAPPED: [&str; 3] = ["funeral", "senior-allowance", "fund-payment"];
/// The number of files per system.
const EXPORTS: usize = 10;
/// The number of dead letters per code that are inspected individually.
const SHOWN: usize = 3;

/// Starts a demo that stays up, with debug logging in this format.
fn demo(data: &Path, format: &str, broker: Option<&Broker>) -> Running {
    let mut command = command(&["demo", "--persons", PERSONS, "--seed", "7", "--data", data.to_str().unwrap()]);
    command.envs([
        ("CIVILHUB__LOG__LEVEL", "debug"),
        ("CIVILHUB__LOG__FORMAT", format),
        ("CIVILHUB__HTTP__LISTEN", "127.0.0.1:0"),
    ]);
    if let Some(broker) = broker {
        command.envs([("CIVILHUB__BUS__KIND", "rabbitmq"), ("CIVILHUB__BUS__URL", broker.url())]);
        command.env("CIVILHUB__BUS__PREFIX", format!("{}.", unique("privacy")));
        command.env("CIVILHUB__HUB__SYSTEMS", ON_RABBITMQ);
    }
    Running::start(command, &data.with_extension("log"))
}

/// All texts that a running demo shows.
async fn pages(url: &str) -> Vec<(String, String)> {
    let client = http::client();
    let mut texts = Vec::new();
    for path in ["/", "/v1/status", "/metrics", "/livez", "/readyz"] {
        let response = client.get(format!("{url}{path}")).send().await.unwrap();
        texts.push((format!("GET {path}: {}", response.status()), response.text().await.unwrap()));
    }
    texts
}

/// The responses to malformed pushes that are full of personal data.
async fn problems(url: &str, name: &str, number: &str) -> Vec<(String, String)> {
    let bodies = [
        format!("{{\"{number}\":{{\"{name}\":\"\\ud800\"}}}}"),
        format!("{{\"eventNo\":\"{number}\",\"eventNo\":\"{name}\"}}"),
        format!("{{\"eventNo\":\"{name}\",\"seq\":{number}.000000000000001}}"),
        format!("{{\"eventNo\":\"{number}{name}"),
        format!("\"{number}{name}\""),
        format!(
            "{{\"eventNo\":\"{number}\",\"divisionCode\":\"{name}\",\"reportType\":\"{number}\",\"seq\":\"{name}\",\"occurredAt\":\"{number}\"}}"
        ),
    ];
    let mut texts = Vec::new();
    for (at, body) in bodies.into_iter().enumerate() {
        let timestamp = model::clock::now().unix_timestamp().to_string();
        let mut mac = Hmac::<Sha256>::new_from_slice(b"demo-push-secret").unwrap();
        mac.update(format!("{timestamp}.{body}").as_bytes());
        let request = http::client().post(format!("{url}/in/disaster-report/report")).header("x-timestamp", timestamp);
        let request = request
            .header("x-signature", hex::encode(mac.finalize().into_bytes()))
            .header("x-delivery-id", format!("{number}-{at}"));
        let response = request.body(body).send().await.unwrap();
        std::assert_matches!(response.status().as_u16(), 202 | 400, "the body was not read: {}", response.status());
        texts.push((format!("POST {at}: {}", response.status()), response.text().await.unwrap()));
    }
    for path in [format!("/in/{number}/report"), format!("/in/disaster-report/{number}"), format!("/{name}")] {
        let response = http::client().post(format!("{url}{path}")).body(number.to_owned()).send().await.unwrap();
        texts.push((format!("POST to a wrong address: {}", response.status()), response.text().await.unwrap()));
    }
    texts
}

/// What every command prints about the folder.
fn commands(data: &Path, number: &str) -> Vec<(String, String)> {
    let folder = data.to_str().unwrap();
    let mut by_code: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for letter in program::dead(data) {
        by_code.entry(letter["code"].to_string()).or_default().push(letter["id"].as_str().unwrap().to_owned());
    }
    let letters: Vec<&String> = by_code.values().flat_map(|ids| ids.iter().take(SHOWN)).collect();
    assert!(letters.len() > 10, "{by_code:?}");
    let mut lines: Vec<Vec<&str>> = vec![
        vec!["dead", "list", "--limit", "100000"],
        vec!["dead", "list", "--limit", "100000", "-o", "json"],
        vec!["books"],
        vec!["books", "-o", "json"],
        vec!["ledger", "export"],
        vec!["ledger", "verify", "-o", "json"],
        vec!["schema", "list"],
        vec!["adapter", "list"],
        vec!["check"],
        // "Not found" errors must not echo their input.
        vec!["trace", number],
        vec!["dead", "show", number],
        vec!["adapter", "run", "fund-payment", "--input", "/no/such/file"],
    ];
    for letter in &letters {
        lines.push(vec!["dead", "show", letter]);
        lines.push(vec!["trace", letter, "-o", "json"]);
    }
    // `adapter list` and `check` compile every adapter that there is.
    let adapters = data.with_file_name("adapters");
    for system in MAPPED {
        copy(&Path::new(env!("CARGO_MANIFEST_DIR")).join("adapters").join(system), &adapters.join(system));
    }
    let show = |line: &Vec<&str>| {
        let mut process = command(&[line.as_slice(), &["--data", folder]].concat());
        let done = program::CommandOutput::from(process.env("CIVILHUB__PATHS__ADAPTERS", &adapters).output().unwrap());
        // A command that fails to parse or prints nothing would pass the scan vacuously.
        let may_find_nothing = line[0] == "trace" || line.contains(&number) || line.contains(&"/no/such/file");
        assert!(matches!(done.code, Some(0 | 1)) && (may_find_nothing || !done.stdout.is_empty()), "{line:?}: {}", done.stderr);
        (line.join(" ").replace(number, "<number>"), format!("{}\n{}", done.stdout, done.stderr))
    };
    let mut texts: Vec<(String, String)> = lines.iter().map(show).collect();
    // When mapping exported files, the events contain personal data but the errors must not.
    let mut exports: Vec<PathBuf> = Vec::new();
    for system in MAPPED {
        let files = std::fs::read_dir(data.join("province").join(system)).unwrap().map(|entry| entry.unwrap().path());
        exports.extend(files.take(EXPORTS));
    }
    for path in exports {
        let system = path.parent().unwrap().file_name().unwrap().to_str().unwrap();
        let done = run(&["adapter", "run", system, "--input", path.to_str().unwrap(), "--data", folder]);
        texts.push((format!("standard error of adapter run {system}"), done.stderr));
    }
    texts
}

/// What the broker shows of a running hub.
async fn lists(broker: &Broker) -> Vec<(String, String)> {
    let mut texts = Vec::new();
    for what in ["list_queues", "list_exchanges", "list_bindings", "list_consumers", "list_connections"] {
        texts.push((what.to_owned(), broker.ctl(&[what]).await));
    }
    assert!(texts[0].1.contains("records.priority"), "{}", texts[0].1);
    texts
}

/// The names of all the hub's files and folders. Delta Lake log entries are skipped, because their names have twenty digits.
fn file_names(folder: &Path) -> String {
    let mut names = String::new();
    let mut folders = vec![folder.to_owned()];
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            if path.parent().unwrap().ends_with("_delta_log") {
                continue;
            }
            names.push_str(path.file_name().unwrap().to_str().unwrap());
            names.push('\n');
            if path.is_dir() {
                folders.push(path);
            }
        }
    }
    names
}

#[tokio::test(flavor = "multi_thread")]
async fn full_demo_exposes_no_personal_data() {
    Box::pin(assert_no_personal_data("text", None)).await;
}

/// Also covers the JSON log format and the names of queues and exchanges.
#[tokio::test(flavor = "multi_thread")]
async fn demo_on_rabbitmq_exposes_no_personal_data() {
    Box::pin(assert_no_personal_data("json", Some(&Broker::private().await))).await;
}

async fn assert_no_personal_data(format: &str, broker: Option<&Broker>) {
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().join("demo");
    let mut running = demo(&data, format, broker);
    let url = running.wait_for("The hub keeps running, and ", Duration::from_secs(600));
    let scan = Scan::of_truth(&data.join("province/truth/persons.csv"));
    let (name, number) = scan.somebody();
    let mut texts = pages(&url).await;
    texts.extend(problems(&url, &name, &number).await);
    tokio::time::sleep(Duration::from_secs(2)).await;
    if let Some(broker) = broker {
        texts.extend(lists(broker).await);
    }
    let shown = (running.stdout() + &running.log(), data.join("demo.log"));
    assert_eq!(running.stop(), Some(0));
    texts.push(("output of the demo".to_owned(), shown.0));
    let log = std::fs::read_to_string(&shown.1).unwrap();
    assert!(log.contains("DEBUG"), "the log is at its most talkative");
    texts.push((format!("log, {format}"), log.clone()));
    // What commands print and what the store holds depends neither on the form of the log nor on the bus.
    if broker.is_none() {
        texts.extend(commands(&data, &number));
        at_rest(&data, &scan);
    }
    texts.push(("file names".to_owned(), file_names(&data)));
    let bytes: usize = texts.iter().map(|(_, text)| text.len()).sum();
    println!("{format}: {} texts, {bytes} bytes", texts.len());
    let found: Vec<String> = texts.iter().flat_map(|(what, text)| scan.find(what, text)).collect();
    assert!(found.is_empty(), "{found:#?}");

    // The scan is able to find what it looks for.
    let line = log.lines().next().unwrap();
    for planted in [format!("INFO number={number}"), format!("INFO {name} was refused"), "id 220171197001010053".to_owned()] {
        assert_eq!(scan.find("planted", &format!("{line}\n{planted}")).len(), 1, "{planted}");
    }
}

/// The database stores numbers and names encrypted. The embedded bus does not: it keeps bodies until its journal is compacted.
fn at_rest(data: &Path, scan: &Scan) {
    let store = ["hub.db", "hub.db-wal"].map(|name| std::fs::read(data.join(name)).unwrap_or_default()).concat();
    assert!(store.len() > 100_000);
    let (numbers, names) = scan.count(&store);
    println!("store: {} bytes, {numbers} numbers, {names} names in plain text", store.len());
    assert_eq!((numbers, names), (0, 0), "the store has citizens in plain text");
}
