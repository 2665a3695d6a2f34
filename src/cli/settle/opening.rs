//! `civilhub settle opening --year YEAR --input FILE`

use std::{path::PathBuf, process::ExitCode};

use super::{
    super::{Global, input, output},
    requests::open,
};
use errors::{Fault, Faults};
use model::clock;
use settlement::{
    BAD_BALANCE_FILE,
    processing::{Error, opening::Balances},
};

#[derive(clap::Args)]
pub(super) struct Args {
    /// The calendar year of the balances.
    #[arg(long, value_parser = year)]
    year: i32,
    /// CSV files with the columns id_number, service, aid_paid and deductible_used. `-` is standard input.
    #[arg(long, num_args = 1.., required_unless_present = "none")]
    input: Vec<PathBuf>,
    /// Declare that no aid was paid outside the hub in this year. Balances that were imported earlier stay.
    #[arg(long, conflicts_with = "input")]
    none: bool,
}

/// Parses `--year`, from 2000 up to next year. Next year is allowed so that a hub can be prepared to start on 1 January.
fn year(text: &str) -> Result<i32, String> {
    let last = clock::today().year() + 1;
    text.parse().ok().filter(|year| (2000..=last).contains(year)).ok_or_else(|| format!("not a year from 2000 to {last}"))
}

pub(super) async fn run(global: &Global, args: &Args) -> anyhow::Result<ExitCode> {
    let (mut balances, mut faults) = (Balances::new(args.year), Vec::new());
    for path in &args.input {
        let name = path.display().to_string();
        match input::text(path) {
            Ok(text) => faults.extend(balances.add_file(&name, &text)),
            Err(error) => {
                let fault =
                    Fault::new(BAD_BALANCE_FILE, format!("the file cannot be read: {}", input::describe_io_error(&error)));
                faults.push(fault.in_file(name));
            }
        }
    }
    if !faults.is_empty() {
        output::print_stderr(format_args!("nothing was imported"));
        return Err(Faults(faults).into());
    }
    let service = open(global).await?;
    let report = Box::pin(service.import_opening_balances(&balances)).await.map_err(|error| match error {
        Error::Unknown(_) => error.fault().hint("run the same command again: the import is idempotent"),
        Error::Refused(fault) => fault,
    })?;
    output::json(&report)?;
    Ok(ExitCode::SUCCESS)
}
