//! `civilhub simulate`

use std::{path::PathBuf, process::ExitCode};

use indicatif::ProgressBar;

use super::output;
use errors::Faults;
use model::clock;

#[derive(clap::Args)]
pub(super) struct Args {
    /// Number of persons in the province.
    #[arg(long, default_value_t = 2_000)]
    persons: u64,
    /// Random seed. The same seed generates the same files.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Folder to write to.
    #[arg(long)]
    out: PathBuf,
    /// The simulated current date, yyyy-mm-dd. Default: today.
    #[arg(long)]
    today: Option<String>,
    #[command(flatten)]
    format: output::Format,
}

pub(super) async fn run(args: Args) -> anyhow::Result<ExitCode> {
    let today = match &args.today {
        Some(text) => model::china::date::cn_date(text).map_err(|error| error.fault())?,
        None => clock::today(),
    };
    let options = simulate::Options { persons: args.persons, seed: args.seed, out: args.out, today };
    let bar = ProgressBar::new(args.persons);
    let summary = simulate::write(&options, &|done| bar.set_position(done)).await.map_err(|error| Faults(error.faults()))?;
    bar.finish_and_clear();
    if args.format.is_json() {
        output::json(&summary)?;
    } else {
        let rows = summary.systems.iter().map(|(system, numbers)| {
            [
                system.to_string(),
                numbers.rows.to_string(),
                numbers.rejected.to_string(),
                numbers.duplicates.to_string(),
                numbers.superseded.to_string(),
            ]
        });
        output::say!("{}", output::table(["system", "rows", "to be rejected", "duplicate", "superseded"], rows));
    }
    Ok(ExitCode::SUCCESS)
}
