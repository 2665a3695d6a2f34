//! `civilhub settle …` and `civilhub bench settle`: medical assistance quotes, settlements, statements, differences and
//! institutions.

pub(super) mod bench;
mod input;
mod office;
mod opening;
mod quote;
mod requests;
mod sandbox;
mod site;

use std::process::ExitCode;

use super::Global;

#[derive(clap::Args)]
pub(super) struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(clap::Subcommand)]
enum Command {
    /// Calculate the assistance due under the policy. Prints one JSON line per case.
    Quote(quote::Args),
    /// Run settlement requests from a file in order. Prints one JSON line per request.
    Run(requests::Run),
    /// Import what patients received in a year before the hub took over settlement.
    Opening(opening::Args),
    /// Reconcile one day of an institution with its daily file.
    Reconcile(requests::Reconcile),
    /// List or resolve differences between the hub and institutions.
    Difference(office::Difference),
    /// Produce the monthly statements of what each county pays each institution.
    Clearing(office::Clearing),
    /// Advance a statement: confirmed by the institution, approved by the county, or paid by finance.
    Statement(office::Statement),
    /// Reverse a reconciled settlement, with the county's approval.
    Reverse(office::ReversalArgs),
    /// Reverse a settlement that is already in a statement. The next statement carries the difference.
    Adjust(office::ReversalArgs),
    /// Connect or disconnect hospitals and pharmacies.
    Site(site::Args),
    /// Start a sandbox for hospital engineers, with fictional patients, two hospitals and a pharmacy.
    Sandbox(sandbox::Args),
}

pub(super) async fn run(global: &Global, args: Args) -> anyhow::Result<ExitCode> {
    match args.command {
        Command::Quote(args) => quote::run(global, &args),
        Command::Run(args) => requests::run(global, &args).await,
        Command::Opening(args) => opening::run(global, &args).await,
        Command::Reconcile(args) => requests::reconcile(global, &args).await,
        Command::Difference(args) => office::difference(global, args).await,
        Command::Clearing(args) => office::clearing(global, &args).await,
        Command::Statement(args) => office::statement(global, &args).await,
        Command::Reverse(args) => office::reverse_or_adjust(global, &args, false).await,
        Command::Adjust(args) => office::reverse_or_adjust(global, &args, true).await,
        Command::Site(args) => site::run(global, args).await,
        Command::Sandbox(args) => sandbox::run(global, args).await,
    }
}
