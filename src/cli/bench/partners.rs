//! `civilhub bench partners`

use std::{path::Path, process::ExitCode};

use serde::Serialize;

use crate::{
    bench::partners::{self, SignedRequestResult, VerificationResult},
    cli::{Global, output},
    roles::{Role, RunningHub},
};
use crypto::signature::algorithm::Algorithm;
use errors::Faults;
use runtime::Hub;
use simulate::serve::mock_banks::banks;

#[derive(clap::Args)]
pub(super) struct Args {
    /// Number of signed requests per algorithm. Use 0 to skip them.
    #[arg(long, default_value_t = 5_000)]
    requests: usize,
    /// Number of bank queries in one night.
    #[arg(long, default_value_t = 44_000)]
    queries: usize,
    /// Multiplier of the nightly load for a second measurement. Use 1 to skip it.
    #[arg(long, default_value_t = 10)]
    factor: usize,
    #[command(flatten)]
    format: output::Format,
}

#[derive(Serialize)]
struct Report {
    signed: Vec<SignedRequestResult>,
    verified: Vec<VerificationResult>,
}

pub(super) async fn run(global: &Global, args: &Args, folder: &Path) -> anyhow::Result<ExitCode> {
    let report = measure(global, args, folder).await?;
    if args.format.is_json() {
        output::json(&report)?;
    } else {
        show(&report);
    }
    Ok(ExitCode::SUCCESS)
}

async fn measure(global: &Global, args: &Args, folder: &Path) -> anyhow::Result<Report> {
    let mut report = Report { signed: Vec::new(), verified: Vec::new() };
    if args.requests > 0 {
        let mut config = global.config()?;
        partners::prepare(&mut config, &folder.join("api")).await?;
        let hub = Hub::open(config, None).await.map_err(Faults)?;
        let running = RunningHub::start(&hub, Role::Api).await.map_err(Faults)?;
        for algorithm in Algorithm::ALL {
            report.signed.push(partners::measure_signed_requests(&running, algorithm, args.requests).await?);
        }
        running.stop().await;
    }
    let loads = if args.factor > 1 { vec![1, args.factor] } else { vec![1] };
    for (number, factor) in loads.into_iter().enumerate().filter(|_| args.queries > 0) {
        let mut config = global.config()?;
        partners::prepare(&mut config, &folder.join(format!("night{number}"))).await?;
        let hub = Hub::open(config, None).await.map_err(Faults)?;
        report.verified.push(partners::measure_verifications(&hub, (args.queries * factor).div_ceil(banks().len())).await?);
    }
    Ok(report)
}

fn show(report: &Report) {
    let signed = report.signed.iter().map(|signed| {
        let cells = [format!("{:.0}", signed.measure.rate), format!("{:.1}", signed.p50_ms), format!("{:.1}", signed.p99_ms)];
        let [rate, p50, p99] = cells;
        [signed.algorithm.to_owned(), signed.measure.records.to_string(), rate, p50, p99, signed.measure.peak_mib.to_string()]
    });
    output::say!("{}", output::table(["signed requests", "count", "per second", "p50 ms", "p99 ms", "peak MiB"], signed));
    let verified = report.verified.iter().map(|verified| {
        let (rate, time) = (format!("{:.0}", verified.measure.rate), format!("{:.1} s", verified.measure.seconds));
        [verified.measure.records.to_string(), verified.reports.to_string(), rate, time, verified.measure.peak_mib.to_string()]
    });
    output::say!("{}", output::table(["bank queries", "reports", "per second", "done in", "peak MiB"], verified));
}
