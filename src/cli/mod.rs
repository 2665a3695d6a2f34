//! The command-line interface. Exit codes: 0 for success, 1 for findings or errors, 2 for incorrect usage.
//!
//! Results go to standard output. Errors and progress go to standard error. Every command that prints a table supports `-o
//! json`.

#![allow(clippy::print_stdout, clippy::print_stderr, reason = "this is the module that prints")]

/// Replaces the standard `eprintln!`, which panics when standard error is closed (`2>&1 | head`).
macro_rules! eprintln {
    ($($text:tt)*) => {
        $crate::cli::output::print_stderr(format_args!($($text)*))
    };
}

mod adapter;
mod archive;
mod audit;
mod bench;
mod books;
mod bundle;
mod check;
mod citizen;
mod config;
mod console;
mod control;
mod dead;
mod demo;
mod disaster;
mod disclosure;
mod dispute;
mod doctor;
mod doctor_source;
mod global;
mod hangup;
mod help;
mod identity;
mod init;
mod input;
mod keys;
mod ledger;
mod load;
mod migrate;
mod output;
mod partner;
mod probe;
mod restored;
mod schema;
mod serve;
mod service;
mod settle;
mod simulate;
mod supervise;
mod tap;
mod top;
mod trace;
mod trial;
mod verify;

use std::{path::PathBuf, process::ExitCode, time::Duration};

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};

use global::{Global, load_checked_keys};

/// The integration hub of a provincial Department of Civil Affairs.
#[derive(Parser)]
#[command(name = "civilhub", version, about, infer_subcommands = true)]
struct Cli {
    #[command(flatten)]
    global: Global,
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Run a demo: a simulated province flows through the hub in one process.
    Demo(demo::Args),
    /// Run the hub, or one of its roles: all, adapters, router, deliver, exchange or api.
    Serve(serve::Args),
    /// Write a configuration file and example partner files.
    Init(init::Args),
    /// Validate the configuration, schemas, adapters and partners offline, and report all errors.
    Check(output::Format),
    /// Diagnose the hub and its dependencies, and suggest fixes.
    Doctor(doctor::Args),
    /// Show the effective configuration.
    Config(config::Args),
    /// Create, test, list and control adapters.
    Adapter(adapter::Args),
    /// List, validate and compare schemas.
    Schema(schema::Args),
    /// Manage partners: which data they receive, in which form and until when.
    Partner(partner::Args),
    /// Verify household assets at banks: authorisations, requests and reports.
    Verify(verify::Args),
    /// Show the full history of a record, by event, delivery or dead letter id.
    Trace(trace::Args),
    /// Manage console accounts.
    Console(console::Args),
    /// List, show, replay and discard dead letters.
    Dead(dead::Args),
    /// Show the reconciliation: the outcome of all records, per source and day.
    Books(books::Args),
    /// Verify or export the hash-chained ledger.
    Ledger(ledger::Args),
    /// List and search ledger rows that were moved to the archive.
    Archive(archive::Args),
    /// Rotate the encryption and signing keys.
    Keys(keys::Args),
    /// Match person records, train the model, and review, merge or split persons.
    Identity(identity::Args),
    /// Show a citizen's data, where it came from, and who received it when.
    Citizen(citizen::Args),
    /// Calculate and settle medical assistance.
    Settle(settle::Args),
    /// Run supervision rules on person data, and manage their alerts.
    Supervise(supervise::Args),
    /// Aggregate, approve, return and submit disaster reports across four administrative levels.
    Disaster(disaster::Args),
    /// Show the public notices on display on a given day.
    Disclosure(disclosure::Args),
    /// Open and answer disputes about record fields, and track corrections to every receiver.
    Dispute(dispute::Args),
    /// Manage community services: service items, requests to the eleven departments, deadlines and hand-overs between
    /// platforms.
    Service(service::Args),
    /// Write the legacy exports of a simulated province.
    Simulate(simulate::Args),
    /// Run benchmarks.
    Bench(bench::Args),
    /// Apply database migrations, or preview them.
    Migrate(migrate::Args),
    /// Prepare a database restored from a backup, before starting the hub. Prevents reuse of cursors and file names, and has
    /// the sources read again.
    Restored,
    /// Show live throughput, queue depths and dead letters, refreshed every second.
    Top(top::Args),
    /// Show the messages in a queue without consuming them.
    Tap(tap::Args),
    /// Create a support bundle with configuration, diagnostics, reconciliation and counts, but no personal data.
    Bundle(bundle::Args),
    /// Print completions for a shell.
    Completions { shell: clap_complete::Shell },
    /// Write a man page for each command.
    Man {
        /// Output folder. It is created if missing.
        dir: PathBuf,
    },
    /// Process records from standard input as a subprocess of the hub, to test whether they crash it.
    #[command(hide = true)]
    Probe {
        /// Instead, decode the file whose path is given on standard input.
        #[arg(long)]
        file: bool,
    },
}

/// Returns the definition of the command line, from which the manual's reference is generated.
pub fn command() -> clap::Command {
    Cli::command()
}

/// Parses the command line, runs the command and returns its exit code.
pub fn run() -> ExitCode {
    let matches = help::grouped(Cli::command()).try_get_matches();
    let mut cli = match matches.and_then(|matches| Cli::from_arg_matches(&matches)) {
        Ok(cli) => cli,
        Err(error) => {
            let _ = error.print();
            return if error.use_stderr() { ExitCode::from(2) } else { ExitCode::SUCCESS };
        }
    };
    cli.global.config = cli.global.config.or_else(settings::default_file);
    // The default panic hook prints the panic message, which may quote a source row.
    mapping::hide_panic_payloads();
    settings::resources::allow_more_files();
    settings::resources::give_memory_back_soon();
    // The database client needs a default crypto provider for `verify-ca`. Two are linked, and rustls panics unless one is
    // chosen.
    let _ = tokio_rustls::rustls::crypto::aws_lc_rs::default_provider().install_default();
    let runtime = match runtime::bulk::runtime_builder(runtime::bulk::THREADS).build() {
        Ok(runtime) => runtime,
        Err(error) => {
            eprintln!("civilhub: cannot start: {error}");
            return ExitCode::FAILURE;
        }
    };
    let result = runtime.block_on(dispatch(cli));
    // Limit the shutdown, so that a hanging DNS lookup does not delay the exit.
    runtime.shutdown_timeout(Duration::from_secs(3));
    match result {
        Ok(code) => code,
        Err(error) => output::failure(&error),
    }
}

async fn dispatch(cli: Cli) -> anyhow::Result<ExitCode> {
    let global = cli.global;
    match cli.command {
        Command::Demo(args) => demo::run(&global, args).await,
        Command::Serve(args) => serve::run(&global, args).await,
        Command::Init(args) => init::run(&args),
        Command::Check(format) => check::run(&global, format).await,
        Command::Adapter(args) => adapter::run(&global, args).await,
        Command::Schema(args) => schema::run(&global, args).await,
        Command::Partner(args) => partner::run(&global, args).await,
        Command::Verify(args) => verify::run(&global, args).await,
        Command::Trace(args) => trace::run(&global, args).await,
        Command::Console(args) => console::run(&global, args).await,
        Command::Dead(args) => dead::run(&global, args).await,
        Command::Books(args) => books::run(&global, args).await,
        Command::Ledger(args) => ledger::run(&global, args).await,
        Command::Archive(args) => archive::run(&global, args).await,
        Command::Keys(args) => keys::run(&global, args).await,
        Command::Identity(args) => identity::run(&global, args).await,
        Command::Citizen(args) => citizen::run(&global, args).await,
        Command::Settle(args) => settle::run(&global, args).await,
        Command::Supervise(args) => supervise::run(&global, args).await,
        Command::Disaster(args) => disaster::run(&global, args).await,
        Command::Disclosure(args) => disclosure::run(&global, args).await,
        Command::Dispute(args) => dispute::run(&global, args).await,
        Command::Service(args) => service::run(&global, args).await,
        Command::Simulate(args) => simulate::run(args).await,
        Command::Bench(args) => bench::run(&global, args).await,
        Command::Migrate(args) => migrate::run(&global, args).await,
        Command::Restored => restored::run(&global).await,
        Command::Doctor(args) => doctor::run(&global, args).await,
        Command::Config(args) => config::run(&global, args),
        Command::Top(args) => top::run(&global, args).await,
        Command::Tap(args) => tap::run(&global, args).await,
        Command::Bundle(args) => bundle::run(&global, args).await,
        Command::Completions { shell } => {
            // Generate into a buffer, because `generate` panics on write errors.
            let mut text = Vec::new();
            clap_complete::generate(shell, &mut Cli::command(), "civilhub", &mut text);
            output::say!("{}", String::from_utf8_lossy(&text).trim_end());
            Ok(ExitCode::SUCCESS)
        }
        Command::Man { dir } => init::write_man_pages(Cli::command(), &dir),
        Command::Probe { file: false } => probe::run(&global),
        Command::Probe { file: true } => probe::decode_file(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A misspelt state would match nothing, and `--stop` would stop more than the named part.
    #[test]
    fn rejects_arguments_that_would_be_ignored() {
        for (good, bad) in [
            ("supervise alerts --state closed", "supervise alerts --state opne"),
            ("service list --state SUSPENDED", "service list --state SUSPENDD"),
            ("supervise alerts --state=", "supervise alerts --state=al"),
            ("service list --state=", "service list --state=al"),
            ("migrate plan --data d", "migrate --from sqlite://a plan"),
            ("adapter reread funeral --stop", "adapter reread funeral --stop --object HH"),
            ("partner backfill tax --stop", "partner backfill tax --stop --agreement a"),
        ] {
            let is_accepted = |line: &str| Cli::try_parse_from(std::iter::once("civilhub").chain(line.split(' '))).is_ok();
            assert!(is_accepted(good) && !is_accepted(bad), "{bad}");
        }
    }
}
