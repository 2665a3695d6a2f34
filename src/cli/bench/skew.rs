//! `civilhub bench crowd`

use std::{path::Path, process::ExitCode};

use serde::Serialize;

use crate::{
    bench::{
        meter::Measure,
        skew::{self, SkewScenario},
    },
    cli::{Global, bench, output},
};

#[derive(clap::Args)]
pub(super) struct Args {
    /// Number of payments in the ordinary and single-account scenarios. The single-person and family scenarios use a fifth as
    /// many records.
    #[arg(long, default_value_t = 50_000, value_parser = clap::value_parser!(u64).range(1..))]
    records: u64,
    /// Maximum time per record, as a multiple of the time for an ordinary record.
    #[arg(long, default_value_t = 2.0)]
    most: f64,
    #[command(flatten)]
    format: output::Format,
}

/// The result of one scenario, with its time per record relative to ordinary data.
#[derive(Serialize)]
struct ScenarioResult {
    crowd: SkewScenario,
    measure: Measure,
    times: f64,
}

pub(super) async fn run(global: &Global, args: &Args, folder: &Path) -> anyhow::Result<ExitCode> {
    let config = global.config()?;
    let mut lines: Vec<ScenarioResult> = Vec::new();
    for (index, crowd) in SkewScenario::ALL.into_iter().enumerate() {
        let folder = folder.join(index.to_string());
        let hub = bench::open(&config, &folder, None, "sqlite").await?;
        let measured = skew::run(&hub, crowd, crowd.share(args.records)).await;
        hub.bus.close().await;
        drop(hub);
        let _ = std::fs::remove_dir_all(&folder);
        let measure = measured?;
        let ordinary = lines.iter().find(|line| line.crowd == crowd.ordinary());
        let times = ordinary.map_or(1.0, |ordinary| ordinary.measure.rate / measure.rate);
        lines.push(ScenarioResult { crowd, measure, times });
    }
    if args.format.is_json() {
        output::json(&lines)?;
    } else {
        let row = |ScenarioResult { crowd, measure, times }: &ScenarioResult| {
            let (rate, cpu) = (format!("{:.0}", measure.rate), format!("{:.0}", measure.cpu_seconds_per_million));
            [
                crowd.title().to_owned(),
                measure.records.to_string(),
                rate,
                format!("{times:.2}"),
                cpu,
                measure.peak_mib.to_string(),
            ]
        };
        let head = ["what", "records", "records/s", "time vs ordinary", "CPU s per million", "peak MiB"];
        output::say!("{}", output::table(head, lines.iter().map(row)));
    }
    Ok(output::exit_code_for(lines.iter().any(|line| line.times > args.most)))
}
