//! `civilhub bundle`: creates a support bundle without personal data.
//!
//! The bundle contains only counts, error codes and names from the configuration. It omits even the errors of dead letters,
//! because their locations may contain file names. Personal numbers are redacted from everything except the metrics.

use std::{
    fs::File,
    io::{Read, Seek, SeekFrom, Write},
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
    process::ExitCode,
    time::Duration,
};

use serde_json::{Value, json};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};
use zip::{ZipWriter, write::SimpleFileOptions};

use super::{Global, init::NOT_WRITTEN, output, schema::unreadable};
use crate::repository;
use adapter::spec::CompileMode;
use db::{Store, health};
use errors::Fault;
use ledger::books;
use model::clock;
use runtime::{HubDefinitions, SecretsPolicy};
use settings::{Config, keys::Keys, origin};
use telemetry::log::redact_numbers;

#[derive(clap::Args)]
pub(super) struct Args {
    /// Output file. Default: `civilhub-bundle-<time>.zip`.
    #[arg(long)]
    out: Option<PathBuf>,
    /// Include the end of this hub log file, with its lines redacted again.
    #[arg(long)]
    log: Option<PathBuf>,
}

/// Maximum number of log bytes to include.
const LOG_BYTES: usize = 2 << 20;
const METRICS: &str = "metrics.txt";
const PROBE_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) async fn run(global: &Global, args: Args) -> anyhow::Result<ExitCode> {
    let mut entries = vec![("program.json", pretty(&program()))];
    let findings = doctor::examine(global.config.as_deref(), global.data.as_deref(), false).await;
    let findings: Vec<_> = findings.into_iter().map(doctor::redact_finding).collect();
    entries.push(("doctor.json", pretty(&json!(findings))));
    if let Ok(values) = origin::entries(global.config.as_deref(), global.data.as_deref()) {
        entries.push(("config.json", pretty(&json!(values))));
    }
    if let Ok(config) = global.config() {
        entries.push((METRICS, metrics(&config).await));
        entries.push(("plans.json", pretty(&plans(&config))));
        entries.push(("migrations.json", pretty(&migrations(&config).await)));
    }
    if let Ok((_, store)) = global.store().await {
        entries.extend(counts(&store).await);
    }
    if let Some(path) = &args.log {
        entries.push(("hub.log", log(&read_tail(path).map_err(|error| unreadable(path, &error))?)));
    }
    let now = clock::rfc3339(clock::now()).replace([':', '+'], "-");
    let out = args.out.unwrap_or_else(|| PathBuf::from(format!("civilhub-bundle-{now}.zip")));
    write(&out, &entries).map_err(|error| {
        let fault = Fault::new(NOT_WRITTEN, format!("the archive cannot be written: {error}"));
        fault.in_file(out.display().to_string()).hint("pass --out a new file in a writable folder")
    })?;
    output::say!("{}: {} files", out.display(), entries.len());
    Ok(ExitCode::SUCCESS)
}

/// Writes the support bundle to `out` as a ZIP archive that only its owner can read. `entries` are file names with their text,
/// and personal numbers are redacted from all but the metrics. Fails if the file already exists.
fn write(out: &Path, entries: &[(&str, String)]) -> anyhow::Result<()> {
    let file = File::options().write(true).create_new(true).mode(0o600).open(out)?;
    let mut archive = ZipWriter::new(file);
    for (name, text) in entries {
        archive.start_file(*name, SimpleFileOptions::default())?;
        // Do not redact metrics: their long decimal fractions are not personal numbers, and their labels come from fixed
        // sets.
        archive.write_all(if *name == METRICS { text.into() } else { redact_numbers(text) }.as_bytes())?;
    }
    archive.finish()?.sync_all()?;
    Ok(())
}

fn pretty(value: &Value) -> String {
    serde_json::to_string_pretty(value).unwrap_or_default()
}

fn program() -> Value {
    let read = |path: &str| std::fs::read_to_string(path).unwrap_or_default().trim().to_owned();
    json!({
        "version": env!("CARGO_PKG_VERSION"),
        "at": clock::rfc3339(clock::now()),
        "kernel": read("/proc/sys/kernel/osrelease"),
        "limits": read("/proc/self/limits").lines().collect::<Vec<_>>(),
        "cores": std::thread::available_parallelism().map_or(0, usize::from),
    })
}

fn plans(config: &Config) -> Value {
    // The doctor has already compiled the mapping scripts and reported their errors.
    match HubDefinitions::load_with(config, &Keys::dry_run(), SecretsPolicy::Optional, CompileMode::Lazy) {
        Err(faults) => json!({ "faults": faults.iter().map(|fault| fault.code.to_string()).collect::<Vec<_>>() }),
        Ok(definitions) => {
            let agreement = |agreement: &model::agreements::agreement::Agreement| json!({ "id": agreement.id, "dataset": agreement.dataset, "from": clock::iso_date(agreement.valid_from), "to": clock::iso_date(agreement.valid_to), "fields": agreement.fields.len() });
            let partners = definitions.agreements.partners().iter();
            json!({
                "schemas": definitions.registry.iter().map(|schema| schema.id()).collect::<Vec<_>>(),
                "adapters": definitions.adapters.iter().map(|spec| json!({ "system": spec.slug.as_str(), "kind": spec.kind.as_str(), "objects": spec.objects.len() })).collect::<Vec<_>>(),
                "partners": partners.map(|partner| json!({ "partner": partner.slug, "agreements": partner.agreements.iter().map(agreement).collect::<Vec<_>>() })).collect::<Vec<_>>(),
            })
        }
    }
}

async fn migrations(config: &Config) -> Value {
    match health::inspect(&config.store_url(), PROBE_TIMEOUT).await {
        Ok(inspection) => inspection
            .migrations
            .iter()
            .map(|step| json!({ "step": step.version, "what": step.description, "state": step.state }))
            .collect(),
        Err(error) => json!(error.to_string()),
    }
}

/// Returns support bundle files, as pairs of name and JSON text, with aggregate counts from the database: reconciliation, dead
/// letters and queue depths. They include no individual records, and a file whose query fails is omitted.
async fn counts(store: &Store) -> Vec<(&'static str, String)> {
    let mut entries = Vec::new();
    if let Ok(waiting) = books::waiting(store).await
        && let Ok(lines) = books::books(store, None, waiting).await
    {
        entries.push(("books.json", pretty(&json!(lines))));
    }
    if let Ok(groups) = repository::dead_letter_groups(store).await {
        entries.push(("dead.json", pretty(&json!(groups))));
    }
    if let Ok(depths) = db::repository::queue_depths(store).await {
        let depths = depths.iter().map(|depth| {
            json!({ "queue": depth.queue, "messages": depth.messages, "at": depth.at, "settled": depth.settled,
                "oldest_at": depth.oldest_at })
        });
        entries.push(("queues.json", pretty(&depths.collect())));
    }
    entries
}

/// Fetches `/metrics` from the hub process at `http.listen`. Returns a one-line notice instead if no hub responds before the
/// timeout.
async fn metrics(config: &Config) -> String {
    let request = async {
        let mut stream = TcpStream::connect(&config.http.listen).await?;
        stream.write_all(b"GET /metrics HTTP/1.0\r\nHost: localhost\r\n\r\n").await?;
        let mut response = String::new();
        stream.take(4 << 20).read_to_string(&mut response).await?;
        std::io::Result::Ok(response)
    };
    let response = tokio::time::timeout(PROBE_TIMEOUT, request).await.ok().and_then(Result::ok);
    let ours = response.filter(|response| response.contains("civilhub_"));
    ours.and_then(|response| response.split_once("\r\n\r\n").map(|(_, body)| body.to_owned()))
        .unwrap_or_else(|| "no process answers on `http.listen`\n".to_owned())
}

/// Reads only the last `LOG_BYTES` of a file, because a log may be larger than the available memory.
fn read_tail(path: &Path) -> std::io::Result<Vec<u8>> {
    let (mut file, mut bytes) = (File::open(path)?, Vec::new());
    // A pipe has no length, so it is read completely.
    let start = file.metadata()?.len().saturating_sub(LOG_BYTES as u64);
    if start > 0 {
        file.seek(SeekFrom::Start(start))?;
    }
    file.read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Filters the last `LOG_BYTES` of a log for the support bundle. Keeps only the lines that are entirely ASCII and contain
/// `civilhub`, to exclude text from external sources.
fn log(bytes: &[u8]) -> String {
    let tail = &bytes[bytes.len().saturating_sub(LOG_BYTES)..];
    let text = String::from_utf8_lossy(tail).into_owned();
    let ours = |line: &&str| line.contains("civilhub") && line.is_ascii();
    text.lines().filter(ours).map(|line| format!("{line}\n")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_only_the_end_of_a_long_log() {
        let mut file = tempfile::NamedTempFile::new().unwrap();
        file.write_all(b"first\n").unwrap();
        assert_eq!(read_tail(file.path()).unwrap(), b"first\n");
        file.write_all(&vec![b'x'; LOG_BYTES]).unwrap();
        assert!(read_tail(file.path()).unwrap().iter().all(|byte| *byte == b'x'));
    }
}
