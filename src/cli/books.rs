//! `civilhub books`: reconciliation of received records with their outcomes, per system and day.

use std::process::ExitCode;

use serde_json::json;

use super::{Global, control::By, output};
use ledger::{
    books::{self, BalanceRow},
    writeoff,
};

const HEADINGS: [&str; 11] =
    ["date", "system", "received", "delivered", "rejected", "parked", "superseded", "duplicate", "in flight", "gap", "lost"];

#[derive(clap::Args)]
pub(super) struct Args {
    /// Only this day, yyyy-mm-dd.
    #[arg(long, value_parser = output::day)]
    date: Option<String>,
    #[command(flatten)]
    format: output::Format,
    #[command(subcommand)]
    command: Option<Command>,
}

#[derive(clap::Subcommand)]
enum Command {
    /// Write off a system's reconciliation gap for one day as lost. Use it after a restore or purge, once everything
    /// recoverable has been recovered.
    WriteOff(WriteOff),
}

#[derive(clap::Args)]
struct WriteOff {
    /// Name of the system, as shown by `civilhub books`.
    system: String,
    /// The day of the gap, yyyy-mm-dd.
    #[arg(long, value_parser = output::day)]
    date: String,
    /// Reason, recorded in the ledger.
    #[arg(long, value_parser = reason)]
    reason: String,
    #[command(flatten)]
    by: By,
}

fn reason(text: &str) -> Result<String, &'static str> {
    let text = text.trim();
    if text.is_empty() { Err("give a reason") } else { Ok(text.to_owned()) }
}

pub(super) async fn run(global: &Global, args: Args) -> anyhow::Result<ExitCode> {
    if let Some(Command::WriteOff(request)) = &args.command {
        return write_off(global, request).await;
    }
    let (_, store) = global.store().await?;
    let lines = books::confirmed_books(&store, args.date.as_deref()).await.map_err(|error| error.fault())?;
    if args.format.is_json() {
        output::json(&json!({ "rows": lines }))?;
    } else {
        output::say!("{}", table(&lines));
    }
    Ok(output::exit_code_for(lines.iter().any(|line| line.gap != 0)))
}

async fn write_off(global: &Global, args: &WriteOff) -> anyhow::Result<ExitCode> {
    let (config, store) = global.store().await?;
    store.migrate().await.map_err(|error| error.fault())?;
    let (key, operator) = (super::load_checked_keys(&config, &store).await?.ledger, args.by.operator_name());
    let (system, date) = (args.system.as_str(), args.date.as_str());
    let result = writeoff::write_off(&store, &key, system, date, operator.as_str(), args.reason.as_str()).await;
    let records = result.map_err(|error| error.fault())?;
    output::say!(
        "{records} records of `{system}` on {date} are written off as lost. The ledger records the operator and the reason"
    );
    Ok(ExitCode::SUCCESS)
}

/// Formats the reconciliation as a table with totals. The `lost` column appears only if records were written off.
pub(super) fn table(lines: &[BalanceRow]) -> comfy_table::Table {
    if lines.iter().any(|line| line.lost != 0) { columns::<11>(lines) } else { columns::<10>(lines) }
}

fn columns<const N: usize>(lines: &[BalanceRow]) -> comfy_table::Table {
    let headings: [&str; N] = std::array::from_fn(|column| HEADINGS[column]);
    let mut rows: Vec<[String; N]> = lines.iter().map(|line| row(&line.date, &line.system, line.numbers())).collect();
    let mut total = [0; 9];
    for line in lines {
        for (sum, number) in total.iter_mut().zip(line.numbers()) {
            *sum += number;
        }
    }
    rows.push(row("", "total", total));
    output::table(headings, rows)
}

fn row<const N: usize>(date: &str, system: &str, numbers: [i64; 9]) -> [String; N] {
    std::array::from_fn(|column| match column {
        0 => date.to_owned(),
        1 => system.to_owned(),
        _ => numbers[column - 2].to_string(),
    })
}
