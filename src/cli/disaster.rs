//! `civilhub disaster list|view|reports|ledger|check|return|report|merge|separate|figures`

mod look;

use std::{
    path::{Path, PathBuf},
    process::ExitCode,
};

use serde_json::json;

use super::{Global, audit, control::user, input, output};
use affairs::disaster::{
    BAD_FIGURES,
    act::{self, Act, Officer, Step},
    figures, ledger,
};
use base::{config::Config, error::Fault};
use look::{list, lists, moment, reports, show};
use store::{Store, control::Actor};

#[derive(clap::Args)]
pub(super) struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(clap::Subcommand)]
enum Command {
    /// The disasters that were reported.
    List(output::Format),
    /// A disaster as a division looks at a time: sums, who is silent, stale or late, and what other agencies say.
    View {
        /// Number of the event, 22 digits.
        event: String,
        /// Province, prefecture, county or township.
        #[arg(long, default_value = "220000")]
        division: String,
        /// RFC 3339 with a zone; now without it.
        #[arg(long)]
        as_of: Option<String>,
        #[command(flatten)]
        format: output::Format,
    },
    /// Every report of a disaster, with its state and lateness.
    Reports {
        event: String,
        #[arg(long, default_value = "220000")]
        division: String,
        #[command(flatten)]
        format: output::Format,
    },
    /// The lists beside a verified report: the dead and missing, fallen houses, aid over the winter. Names are masked.
    Ledger {
        /// Key of the report: event, division and number with hyphens.
        report: String,
        /// Show names, numbers and notes in full; needs a reason, which is kept.
        #[arg(long)]
        full: bool,
        #[arg(long, default_value = "")]
        reason: String,
        #[command(flatten)]
        format: output::Format,
    },
    /// Pass reports: they go up one level. One that has open questions needs a reason.
    Check(Doing),
    /// Give a report back to the place that entered it.
    Return(Doing),
    /// Report to the ministry; a county does so from ten dead and missing on.
    Report(Doing),
    /// Two numbers are of one disaster: the reports of the first count for the second.
    Merge {
        event: String,
        into: String,
        #[arg(long)]
        reason: String,
    },
    /// Take a merge back: the reports of the event count for itself again.
    Separate {
        /// Number of the event that was merged into another.
        event: String,
        /// Why they are two; it is kept.
        #[arg(long)]
        reason: String,
    },
    /// Keep figures that other agencies published, each with its source and time.
    Figures {
        /// Number of the event; without it made of the file's hazard, day and first division.
        event: Option<String>,
        #[arg(long)]
        input: PathBuf,
        /// Take back what this file has entered for the event.
        #[arg(long)]
        remove: bool,
    },
}

#[derive(clap::Args)]
struct Doing {
    /// Keys of the reports: event, division and number with hyphens.
    #[arg(required = true)]
    reports: Vec<String>,
    /// Division code of the office that does it.
    #[arg(long)]
    by: String,
    #[arg(long, default_value = "")]
    reason: String,
    /// When it was done, RFC 3339 with a zone; now without it.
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
            let keys = crate::cli::keys_of(&config, &store).await?;
            let found = ledger::read(&store, &keys, &report, full, &reason).await?;
            if full {
                let (about, name) = ([report.as_str()], "disaster-report");
                let sight = audit::Sight { what: "lists", about: &about, system: name, dataset: name, reason: &reason };
                audit::saw(&store, &keys, &sight).await?;
            }
            lists(&found, format)?;
        }
        Command::Check(doing) => return all(&config, &store, Act::Check, &doing).await,
        Command::Return(doing) => return all(&config, &store, Act::Return, &doing).await,
        Command::Report(doing) => return all(&config, &store, Act::Report, &doing).await,
        Command::Merge { event, into, reason } => {
            let (who, keys) = (user(), audit::keys(&config, &store).await?);
            let by = Actor { name: &who, keys: keys.as_ref() };
            let has_reports = Box::pin(act::merge(&store, &event, &into, &reason, by)).await?;
            audit::warn_without(by.keys);
            if !has_reports {
                eprintln!(
                    "nothing was reported under the second number; if it is mistyped, merge the first again into the right one"
                );
            }
            output::say!("the reports of the first event count for the second");
        }
        Command::Separate { event, reason } => {
            let (who, keys) = (user(), audit::keys(&config, &store).await?);
            let by = Actor { name: &who, keys: keys.as_ref() };
            let into = Box::pin(act::separate(&store, &event, &reason, by)).await?;
            audit::warn_without(by.keys);
            output::say!("the reports of the event no longer count for {into}");
        }
        Command::Figures { event, input, remove } => Box::pin(keep(&config, &store, event.as_deref(), &input, remove)).await?,
    }
    Ok(ExitCode::SUCCESS)
}

/// Each report by itself: one that is refused does not stop the others.
async fn all(config: &Config, store: &Store, act: Act, doing: &Doing) -> anyhow::Result<ExitCode> {
    let at = moment(doing.at.as_deref())?;
    let (name, keys) = (user(), audit::keys(config, store).await?);
    let officer = keys.as_ref().map(|keys| Officer { name: &name, keys, revision: None });
    let step = Step { act, office: &doing.by, reason: &doing.reason, at, officer };
    let (mut done, mut faults) = (Vec::new(), Vec::new());
    for key in &doing.reports {
        match act::take(store, key, &step).await {
            Ok(one) => done.push(one),
            Err(fault) => faults.push(fault),
        }
    }
    if !done.is_empty() {
        audit::warn_without(keys.as_ref());
    }
    if doing.format.is_json() {
        output::json(&json!({ "done": done, "faults": faults }))?;
    } else {
        let rows = done.iter().map(|one| [one.report.clone(), one.status.clone(), one.late.to_string()]);
        output::say!("{}", output::table(["report", "state", "seconds late"], rows));
        output::report(&faults);
    }
    Ok(output::findings(!faults.is_empty()))
}

async fn keep(config: &Config, store: &Store, event: Option<&str>, file: &Path, remove: bool) -> anyhow::Result<()> {
    let text = input::text(file).map_err(|error| {
        Fault::new(BAD_FIGURES, format!("the file cannot be read: {error}")).in_file(file.display().to_string())
    })?;
    let (event, published) = figures::read(&text, event).map_err(|fault| fault.in_file(file.display().to_string()))?;
    let (who, keys) = (user(), audit::keys(config, store).await?);
    let by = Actor { name: &who, keys: keys.as_ref() };
    if remove {
        let removed = Box::pin(figures::remove(store, &event, &published, by)).await?;
        output::say!("{removed} reports of other agencies are removed from {event}");
    } else {
        figures::keep(store, &event, &published, by).await.map_err(|error| error.fault())?;
        output::say!("{} reports of other agencies are kept for {event}", published.len());
    }
    audit::warn_without(by.keys);
    Ok(())
}
