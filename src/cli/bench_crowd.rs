//! `civilhub bench crowd`

use std::{path::Path, process::ExitCode};

use serde::Serialize;

use super::{Global, bench, output};
use crate::bench::{
    crowd::{self, Crowd},
    meter::Measure,
};

#[derive(clap::Args)]
pub(super) struct Args {
    /// Payments in all, and to the one account; a fifth as many to the one person, and of families.
    #[arg(long, default_value_t = 50_000, value_parser = clap::value_parser!(u64).range(1..))]
    records: u64,
    /// How many times the time of an ordinary record one may take.
    #[arg(long, default_value_t = 2.0)]
    most: f64,
    #[command(flatten)]
    format: output::Format,
}

/// One kind of input, and what a record of it takes beside an ordinary one.
#[derive(Serialize)]
struct Line {
    crowd: Crowd,
    measure: Measure,
    times: f64,
}

pub(super) async fn run(global: &Global, args: &Args, folder: &Path) -> anyhow::Result<ExitCode> {
    let config = global.config()?;
    let mut lines: Vec<Line> = Vec::new();
    for (place, crowd) in Crowd::ALL.into_iter().enumerate() {
        let folder = folder.join(place.to_string());
        let hub = bench::open(&config, &folder, None, "sqlite").await?;
        let measured = crowd::run(&hub, crowd, crowd.share(args.records)).await;
        hub.bus.close().await;
        drop(hub);
        let _ = std::fs::remove_dir_all(&folder);
        let measure = measured?;
        let ordinary = lines.iter().find(|line| line.crowd == crowd.ordinary());
        let times = ordinary.map_or(1.0, |ordinary| ordinary.measure.rate / measure.rate);
        lines.push(Line { crowd, measure, times });
    }
    if args.format.is_json() {
        output::json(&lines)?;
    } else {
        let row = |Line { crowd, measure, times }: &Line| {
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
        let head = ["what", "records", "records/s", "times an ordinary one", "CPU s per million", "peak MiB"];
        output::say!("{}", output::table(head, lines.iter().map(row)));
    }
    Ok(output::findings(lines.iter().any(|line| line.times > args.most)))
}
