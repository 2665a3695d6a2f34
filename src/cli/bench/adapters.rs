//! `civilhub bench adapters`

use std::{path::Path, process::ExitCode};

use crate::{
    bench::adapters::{self, FormatBenchOptions, FormatResult, Speed},
    cli::{Global, output},
};

#[derive(clap::Args)]
pub(super) struct Args {
    /// Number of rows per format.
    #[arg(long, default_value_t = 20_000, value_parser = clap::value_parser!(u64).range(1..=1_000_000))]
    rows: u64,
    /// Number of rounds, each of which measures every format. An extra warm-up round is not counted.
    #[arg(long, default_value_t = 7, value_parser = clap::value_parser!(u16).range(1..=1_000))]
    rounds: u16,
    /// Comma-separated formats to measure. Default: all.
    #[arg(long, value_delimiter = ',', value_parser = clap::builder::PossibleValuesParser::new(adapters::formats()))]
    formats: Vec<String>,
    #[command(flatten)]
    format: output::Format,
}

pub(super) async fn run(global: &Global, args: Args, folder: &Path) -> anyhow::Result<ExitCode> {
    let (systems, folder) = (global.config()?.paths.adapters, folder.to_owned());
    let options = FormatBenchOptions { rows: args.rows, rounds: usize::from(args.rounds), formats: args.formats };
    let lines = tokio::task::spawn_blocking(move || adapters::run(&systems, &folder, &options)).await??;
    if args.format.is_json() {
        output::json(&lines)?;
    } else {
        output::say!("{}", table(&lines));
        if let Some(line) = lines.iter().find(|line| line.slowest) {
            output::say!(
                "slowest relative to its library: {} at {:.2} of the speed of {} ({} {}, {:.0} rows per CPU second)",
                line.format,
                line.ratio,
                line.library,
                line.adapter,
                line.object,
                line.decoder.median
            );
        }
    }
    Ok(ExitCode::SUCCESS)
}

fn table(lines: &[FormatResult]) -> comfy_table::Table {
    let row = |line: &FormatResult| {
        [
            line.format.to_owned(),
            format!("{} {}", line.adapter, line.object),
            line.rows.to_string(),
            (line.bytes / line.rows.max(1)).to_string(),
            format!("{} {}", format_speed(&line.bare), line.library),
            format_speed(&line.decoder),
            format_speed(&line.road),
            format!("{:.2}{}", line.ratio, if line.slowest { " slowest" } else { "" }),
        ]
    };
    let headings = [
        "format",
        "adapter",
        "rows",
        "bytes per row",
        "bare library, rows per CPU s",
        "decoder, rows per CPU s",
        "decode, map, envelope, rows per CPU s",
        "decoder / bare",
    ];
    output::table(headings, lines.iter().map(row))
}

/// Formats a benchmark speed like `12000 ±3%`: the median of the rounds, plus or minus half their spread.
fn format_speed(speed: &Speed) -> String {
    format!("{:.0} ±{:.0}%", speed.median, speed.spread_percent / 2.0)
}
