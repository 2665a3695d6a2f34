//! `civilhub disaster list|view|reports|ledger|check|return|report|merge|separate|figures`

mod display;

use std::{
    path::{Path, PathBuf},
    process::ExitCode,
};

use serde_json::json;

use super::{Global, audit, control::user, input, output};
use db::Store;
use disaster::{
    BAD_FIGURES, agency_figures, person_lists,
    report_actions::{self, Officer, ReportAction, Step},
};
use display::{list, lists, parse_time, reports, show};
use errors::Fault;
use ledger::actor::Actor;
use settings::Config;

#[derive(clap::Args)]
pub(super) struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(clap::Subcommand)]
enum Command {
    /// List the reported disasters.
    List(output::Format),
    /// Show a disaster for one division at a point in time: totals, missing, stale and late reports, and figures from other
    /// agencies.
    View {
        /// Event number, 22 digits.
        event: String,
        /// Division code of a province, prefecture, county or township.
        #[arg(long, default_value = "220000")]
        division: String,
        /// Point in time, in RFC 3339 with a time zone. Default: now.
        #[arg(long)]
        as_of: Option<String>,
        #[command(flatten)]
        format: output::Format,
    },
    /// List all reports of a disaster, with their state and how late they were.
    Reports {
        event: String,
        #[arg(long, default_value = "220000")]
        division: String,
        #[command(flatten)]
        format: output::Format,
    },
    /// Show the lists attached to a verified report: dead and missing persons, collapsed houses and winter relief. Names are
    /// masked.
    Ledger {
        /// Report key: event, division and report number, joined by hyphens.
        report: String,
        /// Show names, ID numbers and notes unmasked. Requires a reason, which is recorded.
        #[arg(long)]
        full: bool,
        #[arg(long, default_value = "")]
        reason: String,
        #[command(flatten)]
        format: output::Format,
    },
    /// Approve reports and forward them one level up. A report with open questions requires a reason.
    Check(ReportActionArgs),
    /// Return a report to the office that submitted it.
    Return(ReportActionArgs),
    /// Submit reports to the ministry. A county does so when ten or more persons are dead or missing.
    Report(ReportActionArgs),
    /// Merge two event numbers that denote the same disaster. Reports of the first event then count for the second.
    Merge {
        event: String,
        into: String,
        #[arg(long)]
        reason: String,
    },
    /// Undo a merge, so that the event's reports count for that event again.
    Separate {
        /// Number of the event that was merged into another.
        event: String,
        /// Reason why these are separate disasters. It is recorded.
        #[arg(long)]
        reason: String,
    },
    /// Import figures published by other agencies, each with its source and time.
    Figures {
        /// Event number. Default: derived from the hazard, date and first division in the file.
        event: Option<String>,
        #[arg(long)]
        input: PathBuf,
        /// Remove the figures that this file added to the event.
        #[arg(long)]
        remove: bool,
    },
}

#[derive(clap::Args)]
struct ReportActionArgs {
    /// Report keys: event, division and report number, joined by hyphens.
    #[arg(required = true)]
    reports: Vec<String>,
    /// Division code of the acting office.
    #[arg(long)]
    by: String,
    #[arg(long, default_value = "")]
    reason: String,
    /// Time of the action, in RFC 3339 with a time zone. Default: now.
    #[arg(long)]
    at: Option<String>,
    #[command(flatten)]
    format: output::Format,
}

pub(super) async fn run(global: &Global, args: Args) -> anyhow::Result<ExitCode> {
    let (config, store) = global.store().await?;
    store.migrate().await.map_err(|error| error.fault())?;
    match args.command {
        Command::List(format) => list(&store, format).await?,
        Command::View { event, division, as_of, format } => show(&store, &event, &division, as_of.as_deref(), format).await?,
        Command::Reports { event, division, format } => reports(&store, &event, &division, format).await?,
        Command::Ledger { report, full, reason, format } => {
            let keys = crate::cli::load_checked_keys(&config, &store).await?;
            let found = person_lists::read(&store, &keys, &report, full, &reason).await?;
            if full {
                let (subjects, name) = ([report.as_str()], "disaster-report");
                let access =
                    audit::DataAccess { kind: "lists", subjects: &subjects, system: name, dataset: name, reason: &reason };
                audit::record_access(&store, &keys, &access).await?;
            }
            lists(&found, format)?;
        }
        Command::Check(action_args) => return apply_to_reports(&config, &store, ReportAction::Check, &action_args).await,
        Command::Return(action_args) => return apply_to_reports(&config, &store, ReportAction::Return, &action_args).await,
        Command::Report(action_args) => return apply_to_reports(&config, &store, ReportAction::Report, &action_args).await,
        Command::Merge { event, into, reason } => {
            let (operator, keys) = (user(), audit::keys(&config, &store).await?);
            let by = Actor { name: &operator, keys: keys.as_ref() };
            let has_reports = Box::pin(report_actions::merge(&store, &event, &into, &reason, by)).await?;
            audit::warn_if_unaudited(by.keys);
            if !has_reports {
                eprintln!(
                    "nothing was reported under the second number. If it is mistyped, merge the first event again into the \
                     correct one"
                );
            }
            output::say!("the reports of the first event now count for the second");
        }
        Command::Separate { event, reason } => {
            let (operator, keys) = (user(), audit::keys(&config, &store).await?);
            let by = Actor { name: &operator, keys: keys.as_ref() };
            let into = Box::pin(report_actions::separate(&store, &event, &reason, by)).await?;
            audit::warn_if_unaudited(by.keys);
            output::say!("the reports of the event no longer count for {into}");
        }
        Command::Figures { event, input, remove } => {
            Box::pin(update_figures(&config, &store, event.as_deref(), &input, remove)).await?
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// Approves, returns or submits each disaster report in `args`, as `action` specifies, and prints the results. A failure for
/// one report does not stop the others, but gives exit code 1.
async fn apply_to_reports(
    config: &Config,
    store: &Store,
    action: ReportAction,
    args: &ReportActionArgs,
) -> anyhow::Result<ExitCode> {
    let at = parse_time(args.at.as_deref())?;
    let (name, keys) = (user(), audit::keys(config, store).await?);
    let officer = keys.as_ref().map(|keys| Officer { name: &name, keys, revision: None });
    let step = Step { act: action, office: &args.by, reason: &args.reason, at, officer };
    let (mut done, mut faults) = (Vec::new(), Vec::new());
    for key in &args.reports {
        match report_actions::apply_step(store, key, &step).await {
            Ok(one) => done.push(one),
            Err(fault) => faults.push(fault),
        }
    }
    if !done.is_empty() {
        audit::warn_if_unaudited(keys.as_ref());
    }
    if args.format.is_json() {
        output::json(&json!({ "done": done, "faults": faults }))?;
    } else {
        let rows = done.iter().map(|one| [one.report.clone(), one.status.clone(), one.late.to_string()]);
        output::say!("{}", output::table(["report", "state", "seconds late"], rows));
        output::report(&faults);
    }
    Ok(output::exit_code_for(!faults.is_empty()))
}

async fn update_figures(config: &Config, store: &Store, event: Option<&str>, file: &Path, remove: bool) -> anyhow::Result<()> {
    let text = input::text(file).map_err(|error| {
        Fault::new(BAD_FIGURES, format!("the file cannot be read: {error}")).in_file(file.display().to_string())
    })?;
    let (event, published) = agency_figures::read(&text, event).map_err(|fault| fault.in_file(file.display().to_string()))?;
    let (operator, keys) = (user(), audit::keys(config, store).await?);
    let by = Actor { name: &operator, keys: keys.as_ref() };
    if remove {
        let removed = Box::pin(agency_figures::remove(store, &event, &published, by)).await?;
        output::say!("{removed} reports of other agencies were removed from {event}");
    } else {
        agency_figures::save_figures(store, &event, &published, by).await.map_err(|error| error.fault())?;
        output::say!("{} reports of other agencies were saved for {event}", published.len());
    }
    audit::warn_if_unaudited(by.keys);
    Ok(())
}
