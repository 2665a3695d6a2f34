//! `civilhub bench adapters|connectors|pipeline|crowd|year|lake|soak|identity|settle|partners`

mod adapters;
mod connectors;
mod partners;
mod skew;
mod years;

use std::{path::Path, process::ExitCode, sync::Arc, time::Duration};

use serde::Serialize;

use super::{Global, output};
use crate::bench::{meter::Measure, pipeline, relay, soak};
use bus::Topology;
use errors::Faults;
use runtime::Hub;
use settings::{BusKind, Config};

#[derive(clap::Args)]
pub(super) struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(clap::Subcommand)]
enum Command {
    /// Benchmark every input format. Measures decoder, mapping and envelope in rows per CPU second, and compares with the
    /// underlying library on the same bytes.
    Adapters(adapters::Args),
    /// Benchmark the table, queue and spreadsheet connectors, and compare each with its bare client library.
    Connectors(connectors::Args),
    /// Benchmark person matching in memory against known ground truth.
    Identity(super::identity::bench::Args),
    /// Benchmark the settlement service, with two hospitals competing for every cap.
    Settle(super::settle::bench::Args),
    /// Benchmark skewed data against ordinary data: one person with thousands of payments, one account under thousands of
    /// names, and families that share members. Exit code 1 if a skewed record takes much longer.
    Crowd(skew::Args),
    /// Benchmark signed partner API requests, and asset verifications at the 17 simulated banks.
    Partners(partners::Args),
    /// Run the pipeline for a long time at half its maximum throughput. Exit code 1 if the memory, file descriptor or
    /// reconciliation check fails.
    Soak {
        /// Duration in minutes. Fractions such as 0.5 are allowed.
        #[arg(long, default_value = "60", value_parser = minutes)]
        minutes: Duration,
        /// Number of records used to measure the maximum throughput.
        #[arg(long, default_value_t = 50_000, value_parser = clap::value_parser!(u64).range(1..))]
        records: u64,
        #[arg(long, default_value_t = 10_000)]
        persons: u64,
        /// AMQP URL of a broker. Default: the embedded bus.
        #[arg(long)]
        amqp: Option<String>,
        /// Database: sqlite (in a temporary folder) or a PostgreSQL URL.
        #[arg(long, default_value = "sqlite")]
        store: String,
        /// Maximum acceptable memory growth, in percent.
        #[arg(long, default_value_t = 5.0)]
        most_growth: f64,
        #[command(flatten)]
        format: output::Format,
    },
    /// Simulate a year of records in minutes, with `retention.ledger` and `retention.receipts` at 90 days. Exit code 1 if the
    /// reconciliation, ledger, archive or lake check fails.
    Year(years::Year),
    /// Simulate a month of one lake table with one commit per minute. Reports commit time and lake size.
    Lake(years::Lake),
    /// Benchmark the two-hop pipeline against a plain relay with the same hops and publisher confirms.
    Pipeline {
        #[arg(long, default_value_t = 50_000, value_parser = clap::value_parser!(u64).range(1..))]
        records: u64,
        /// Number of payees, used in rotation. Each new payee adds an entry to the person index.
        #[arg(long, default_value_t = 10_000)]
        persons: u64,
        /// AMQP URL of a broker. Without it, only the embedded bus is measured.
        #[arg(long, env = "CIVILHUB_TEST_AMQP")]
        amqp: Option<String>,
        /// Database: sqlite (in a temporary folder) or a PostgreSQL URL.
        #[arg(long, default_value = "sqlite")]
        store: String,
        #[command(flatten)]
        format: output::Format,
    },
}

/// The measurements of the hub and of the plain relay on the same bus.
#[derive(Serialize)]
struct BusComparison {
    bus: &'static str,
    hub: Measure,
    relay: Measure,
    /// The hub's throughput divided by the relay's throughput.
    ratio: f64,
}

/// The warning printed before the results of a debug build.
const SLOW_BUILD: &str = "this is a debug build, which is barely optimised, has runtime checks and is several times slower. For meaningful \
     results, use `cargo build --release`";

pub(super) async fn run(global: &Global, args: Args) -> anyhow::Result<ExitCode> {
    if cfg!(debug_assertions) {
        eprintln!("{SLOW_BUILD}");
    }
    Box::pin(bench(global, args)).await
}

async fn bench(global: &Global, args: Args) -> anyhow::Result<ExitCode> {
    let (records, persons, amqp, store, format) = match args.command {
        Command::Adapters(args) => return adapters::run(global, args, temporary()?.path()).await,
        Command::Connectors(args) => return connectors::run(global, &args, temporary()?.path()).await,
        Command::Identity(args) => return super::identity::bench::run(&args).await,
        Command::Crowd(args) => return skew::run(global, &args, temporary()?.path()).await,
        Command::Year(args) => return years::year(global, &args, temporary()?.path()).await,
        Command::Lake(args) => return years::lake(global, &args, temporary()?.path()).await,
        Command::Partners(args) => return partners::run(global, &args, temporary()?.path()).await,
        Command::Settle(args) => return super::settle::bench::run(global, &args, temporary()?.path()).await,
        Command::Soak { minutes, records, persons, amqp, store, most_growth, format } => {
            let folder = temporary()?;
            let hub = open(&global.config()?, folder.path(), amqp.as_ref(), &store).await?;
            let report = soak::run(&hub, minutes, records, persons).await?;
            hub.bus.close().await;
            return print_soak_report(&report, most_growth, format);
        }
        Command::Pipeline { records, persons, amqp, store, format } => (records, persons, amqp, store, format),
    };
    let config = global.config()?;
    let folder = temporary()?;
    let mut pairs = Vec::new();
    // A PostgreSQL database supports only one run, because in a second run every record would be a duplicate.
    if amqp.is_none() || store == "sqlite" {
        pairs.push(measure(&config, &folder.path().join("embedded"), None, &store, (records, persons)).await?);
    }
    if let Some(url) = &amqp {
        pairs.push(measure(&config, &folder.path().join("rabbitmq"), Some(url), &store, (records, persons)).await?);
    }
    if format.is_json() {
        output::json(&pairs)?;
    } else {
        output::say!("{}", table(&pairs));
    }
    Ok(ExitCode::SUCCESS)
}

/// Creates a temporary folder that is removed on drop. Its name is random, because in a container a previously killed run had
/// the same process id.
fn temporary() -> std::io::Result<tempfile::TempDir> {
    tempfile::Builder::new().prefix("civilhub-bench-").tempdir()
}

fn print_soak_report(report: &soak::Report, max_growth: f64, format: output::Format) -> anyhow::Result<ExitCode> {
    if format.is_json() {
        output::json(report)?;
    } else {
        let rows = report.samples.iter().map(|sample| {
            let memory = format!("{:.1}", sample.memory_mib);
            [format!("{:.0}", sample.seconds), sample.records.to_string(), memory, sample.descriptors.to_string()]
        });
        output::say!("{}", output::table(["second", "records", "memory, MiB", "descriptors"], rows));
        output::say!(
            "maximum {:.0}/s, achieved {:.0}/s of a target of {:.0}/s; {} records offered, {} delivered; memory {:+.1} %, \
             descriptors {:+}, gap {}",
            report.top_rate,
            report.reached_rate,
            report.rate,
            report.offered,
            report.delivered,
            report.memory_growth_percent,
            report.descriptor_growth,
            report.gap
        );
    }
    Ok(output::exit_code_for(!report.passed(max_growth)))
}

async fn measure(
    base: &Config,
    folder: &Path,
    amqp: Option<&String>,
    store: &str,
    (records, persons): (u64, u64),
) -> anyhow::Result<BusComparison> {
    let hub = open(base, folder, amqp, store).await?;
    let measured = pipeline::run(&hub, records, persons).await?;
    let relayed = measure_relay(&hub, records).await.map_err(|error| error.fault())?;
    hub.bus.close().await;
    Ok(BusComparison {
        bus: if amqp.is_some() { "rabbitmq" } else { "embedded" },
        ratio: measured.rate / relayed.rate,
        hub: measured,
        relay: relayed,
    })
}

pub(super) async fn open(base: &Config, folder: &Path, amqp: Option<&String>, store: &str) -> anyhow::Result<Arc<Hub>> {
    let mut config = base.clone();
    config.isolate_in(folder);
    // Load only the adapters for which the benchmark generates rows, to avoid compiling unused mapping scripts.
    let exists = |system: &&str| config.paths.adapters.join(system).is_dir();
    config.hub.systems = ["fund-payment", "urban-dibao"].into_iter().filter(exists).map(str::to_owned).collect();
    config.paths.partners = folder.join("partners");
    pipeline::write_partner(&config.paths.partners)?;
    if store != "sqlite" {
        // Reject a real hub's database first. Opening it would ask for its key file, which a benchmark must never get.
        Box::pin(super::trial::require_unused_database(store)).await?;
        config.store.url = store.to_owned();
    }
    if let Some(url) = amqp {
        config.bus.kind = BusKind::Rabbitmq;
        config.bus.url = url.clone();
        config.bus.prefix = format!("bench{}.", std::process::id());
    }
    Ok(Hub::open(config, None).await.map_err(Faults)?)
}

async fn measure_relay(hub: &Arc<Hub>, records: u64) -> Result<Measure, bus::Error> {
    let partitions = hub.config.bus.partitions;
    hub.bus.declare(&Topology { partitions, subscriptions: vec!["relay".into()] }).await?;
    let payload = vec![b'x'; 1024].into();
    relay::run(Arc::clone(&hub.bus), partitions, "relay", payload, records, hub.config.bus.prefetch).await
}

fn table(pairs: &[BusComparison]) -> comfy_table::Table {
    let mut rows = Vec::new();
    for pair in pairs {
        rows.push(row(pair.bus, "hub", &pair.hub, format!("{:.2}", pair.ratio)));
        rows.push(row(pair.bus, "bare relay", &pair.relay, String::new()));
    }
    output::table(
        ["bus", "what", "records", "records/s", "last / first 100,000", "CPU s per million", "peak MiB", "hub / relay"],
        rows,
    )
}

fn row(bus: &str, label: &str, measure: &Measure, ratio: String) -> [String; 8] {
    let (rate, cpu) = (format!("{:.0}", measure.rate), format!("{:.1}", measure.cpu_seconds_per_million));
    let steadiness = measure.steadiness().map_or_else(String::new, |steadiness| format!("{steadiness:.2}"));
    [bus.to_owned(), label.to_owned(), measure.records.to_string(), rate, steadiness, cpu, measure.peak_mib.to_string(), ratio]
}

fn minutes(text: &str) -> Result<Duration, String> {
    let minutes: f64 = text.parse().map_err(|_| "a number of minutes such as 60 or 0.5".to_owned())?;
    Duration::try_from_secs_f64(minutes * 60.0).map_err(|error| error.to_string())
}
