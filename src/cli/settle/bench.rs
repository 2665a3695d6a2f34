//! `civilhub bench settle`

use std::{path::Path, process::ExitCode, sync::Arc};

use super::{super::Global, requests::policy};
use crate::cli::output;
use db::Store;
use model::clock;
use settings::keys::Keys;
use settlement::processing::{
    SettlementService,
    bench::{self, BenchResult, LoadProfile},
};

#[derive(clap::Args)]
pub(in crate::cli) struct Args {
    /// Offered load, in settlements per second.
    #[arg(long, default_value_t = 200, value_parser = clap::value_parser!(u64).range(1..))]
    rate: u64,
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..))]
    seconds: u64,
    /// Number of patients, each treated by two hospitals at once.
    #[arg(long, default_value_t = 100)]
    persons: u64,
    /// Number of concurrent callers.
    #[arg(long, default_value_t = 16, value_parser = clap::value_parser!(u64).range(1..))]
    callers: u64,
    /// Name of the run. Reuse a name to resume a killed run, which first queries the outcome of each idempotency key.
    #[arg(long)]
    run: Option<String>,
    /// Database: sqlite (in a temporary folder) or a PostgreSQL URL.
    #[arg(long, default_value = "sqlite")]
    store: String,
    #[command(flatten)]
    format: output::Format,
}

pub(in crate::cli) async fn run(global: &Global, args: &Args, folder: &Path) -> anyhow::Result<ExitCode> {
    if args.store != "sqlite" {
        crate::cli::trial::require_unused_database(&args.store).await?;
    }
    let url = match args.store.as_str() {
        "sqlite" => settings::sqlite::url(&folder.join("hub.db")),
        url => url.to_owned(),
    };
    let store = Store::open(&url).await.map_err(|error| error.fault())?;
    store.migrate().await.map_err(|error| error.fault())?;
    // Use the same pre-opened connections that a hub reserves for the hospital API.
    store.open_reserve().await;
    let service = SettlementService::new(store.high_priority(), Keys::dry_run(), Arc::new(policy(global)?));
    let load = LoadProfile {
        rate: args.rate,
        seconds: args.seconds,
        persons: args.persons,
        callers: args.callers,
        resumed: args.run.is_some(),
    };
    let run_no = args.run.clone().unwrap_or_else(|| format!("b{}", clock::millis()));
    let measured = bench::run(&service, load, &run_no).await;
    store.close().await;
    let measured = measured?;
    if args.format.is_json() {
        output::json(&measured)?;
    } else {
        output::say!("{}", table(&measured));
    }
    Ok(output::exit_code_for(measured.wrong > 0 || measured.not_once > 0 || measured.unexpected > 0))
}

fn table(measured: &BenchResult) -> comfy_table::Table {
    let times = |p50: f64, p99: f64| (format!("{p50:.2}"), format!("{p99:.2}"));
    let (quote, settle) =
        (times(measured.quote_p50_ms, measured.quote_p99_ms), times(measured.settle_p50_ms, measured.settle_p99_ms));
    let rows = [
        ["settlements".to_owned(), measured.settlements.to_string()],
        ["reversals".to_owned(), measured.reversals.to_string()],
        ["settlements per second".to_owned(), format!("{:.1}", measured.rate)],
        ["quote, ms, p50".to_owned(), quote.0],
        ["quote, ms, p99".to_owned(), quote.1],
        ["settle, ms, p50".to_owned(), settle.0],
        ["settle, ms, p99".to_owned(), settle.1],
        ["limited by the cap".to_owned(), measured.capped.to_string()],
        ["timed out, then queried".to_owned(), measured.abandoned.to_string()],
        ["differences planted, found".to_owned(), format!("{}, {}", measured.planted, measured.found)],
        ["visits without exactly one settlement".to_owned(), measured.not_once.to_string()],
        ["differences missed or falsely reported".to_owned(), measured.unexpected.to_string()],
        ["above a cap, or wrong total".to_owned(), measured.wrong.to_string()],
    ];
    output::table(["what", "measured"], rows)
}
