//! `civilhub bench year|lake`: long-term benchmarks that advance a simulated clock.

use std::{path::Path, process::ExitCode, time::Duration};

use crate::{
    bench::{
        trickle::{self, Trickle},
        year,
    },
    cli::{Global, bench, output},
};

/// How long `bench year` keeps ledger rows and receipts in the database.
const RETENTION: Duration = Duration::from_secs(90 * 86_400);

#[derive(clap::Args)]
pub(super) struct Year {
    #[arg(long, default_value_t = 240_000, value_parser = clap::value_parser!(u64).range(1..))]
    records: u64,
    #[arg(long, default_value_t = 10_000)]
    persons: u64,
    /// Database: sqlite (in a temporary folder) or a PostgreSQL URL.
    #[arg(long, default_value = "sqlite")]
    store: String,
    #[command(flatten)]
    format: output::Format,
}

#[derive(clap::Args)]
pub(super) struct Lake {
    /// Number of days to simulate. The maximum is 30, after which the oldest commits and files would be deleted.
    #[arg(long, default_value_t = 30, value_parser = clap::value_parser!(u32).range(1..=30))]
    days: u32,
    /// Commits per day.
    #[arg(long, default_value_t = 1_440, value_parser = clap::value_parser!(u32).range(1..=86_400))]
    commits: u32,
    /// Records per commit.
    #[arg(long, default_value_t = 70, value_parser = clap::value_parser!(u32).range(1..=4_096))]
    records: u32,
    #[command(flatten)]
    format: output::Format,
}

pub(super) async fn year(global: &Global, args: &Year, folder: &Path) -> anyhow::Result<ExitCode> {
    let mut config = global.config()?;
    (config.retention.ledger, config.retention.receipts) = (Some(RETENTION), Some(RETENTION));
    config.retention.lake_versions = None;
    let hub = bench::open(&config, folder, None, &args.store).await?;
    let report = year::run(&hub, args.records, args.persons).await;
    hub.bus.close().await;
    let report = report?;
    if args.format.is_json() {
        output::json(&report)?;
        return Ok(output::exit_code_for(!report.passed()));
    }
    let row = |month: &year::Month| {
        let [store, archive, lake] = [month.store_bytes, month.archive_bytes, month.lake_bytes].map(mib);
        let (rows, receipts) = (month.ledger_rows.to_string(), month.receipts.to_string());
        [month.month.to_string(), month.records.to_string(), store, archive, lake, rows, receipts]
    };
    let head = ["month", "records", "store, MiB", "archive, MiB", "lake, MiB", "ledger rows in the database", "receipts"];
    output::say!("{}", output::table(head, report.months.iter().map(row)));
    output::say!(
        "{} ledger rows verified, {} errors; {} trace steps found for the first record; gap {}",
        report.verified,
        report.faults,
        report.traced,
        report.gap
    );
    Ok(output::exit_code_for(!report.passed()))
}

pub(super) async fn lake(global: &Global, args: &Lake, folder: &Path) -> anyhow::Result<ExitCode> {
    let hub = bench::open(&global.config()?, folder, None, "sqlite").await?;
    let days = trickle::run(&hub, Trickle { days: args.days, commits: args.commits, records: args.records }).await;
    hub.bus.close().await;
    let days = days?;
    if args.format.is_json() {
        output::json(&days)?;
    } else {
        let row = |day: &trickle::Day| {
            let (commit, maintenance) = (format!("{:.1}", day.commit_ms), format!("{:.1}", day.upkeep_seconds));
            [day.day.to_string(), day.records.to_string(), commit, maintenance, mib(day.bytes)]
        };
        output::say!("{}", output::table(["day", "records", "commit, ms", "maintenance, s", "lake, MiB"], days.iter().map(row)));
    }
    Ok(ExitCode::SUCCESS)
}

fn mib(bytes: i64) -> String {
    (bytes >> 20).to_string()
}
