//! `civilhub settle difference|clearing|statement|reverse|adjust`: back-office decisions about settlements.

use std::process::ExitCode;

use clap::ValueEnum;

use super::{
    super::{Global, output},
    requests::open,
};
use settlement::processing::{
    clearing::{self, ClearingStep},
    dispute::{self, Ruling},
};

#[derive(clap::Args)]
pub(super) struct Difference {
    #[command(subcommand)]
    command: Differences,
}

#[derive(clap::Subcommand)]
enum Differences {
    /// List unresolved differences, with the institution's comment on each.
    List {
        /// Only this institution.
        #[arg(long)]
        institution: Option<String>,
        #[command(flatten)]
        format: output::Format,
    },
    /// Resolve a difference. With `hub`, the settlement stands and is reconciled. With `site`, it is reversed and the
    /// institution settles again.
    Decide {
        /// Idempotency key of the settlement.
        idem_key: String,
        #[arg(long, value_enum)]
        right: Side,
        #[arg(long)]
        reason: String,
    },
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Side {
    Hub,
    Site,
}

#[derive(clap::Args)]
pub(super) struct Clearing {
    /// The month, yyyy-mm.
    #[arg(long, value_parser = month)]
    month: String,
    /// Issue the statements. They include the settlements that are ready now. Later ones go into the next statements.
    #[arg(long)]
    issue: bool,
    #[command(flatten)]
    format: output::Format,
}

#[derive(clap::Args)]
pub(super) struct Statement {
    /// Statement number, such as QS201707-220105H00001-220105.
    clearing_no: String,
    #[arg(value_enum)]
    step: Steps,
    #[command(flatten)]
    format: output::Format,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Steps {
    /// The institution confirms the statement. It can also do so through the partner API.
    Confirm,
    /// The county approves the statement.
    Approve,
    /// The finance department has paid.
    Pay,
}

#[derive(clap::Args)]
pub(super) struct ReversalArgs {
    /// Number of the settlement.
    settle_no: String,
    #[arg(long)]
    reason: String,
    /// Date of the original reversal, yyyy-mm-dd, when repeating it after a database restore.
    #[arg(long, value_parser = output::day)]
    date: Option<String>,
}

fn month(text: &str) -> Result<String, String> {
    output::day(&format!("{text}-01")).map(|day| day[..7].to_owned()).map_err(|_| "not a month such as 2017-07".to_owned())
}

pub(super) async fn difference(global: &Global, args: Difference) -> anyhow::Result<ExitCode> {
    let service = open(global).await?;
    match args.command {
        Differences::List { institution, format } => {
            let found = service.differences(institution.as_deref()).await.map_err(|error| error.fault())?;
            output::warn_if_truncated(found.len(), dispute::MAX_LISTED, "resolve these, or filter with --institution");
            if format.is_json() {
                output::json(&found)?;
            } else {
                output::say!("{}", differences(&found));
            }
            Ok(output::exit_code_for(!found.is_empty()))
        }
        Differences::Decide { idem_key, right: ruling, reason } => {
            let ruling = if matches!(ruling, Side::Hub) { Ruling::Hub } else { Ruling::Site };
            output::json(&service.decide(&idem_key, ruling, &reason).await.map_err(|error| error.fault())?)?;
            Ok(ExitCode::SUCCESS)
        }
    }
}

fn differences(found: &[dispute::Difference]) -> comfy_table::Table {
    let rows = found.iter().map(|one| {
        let comment = one.claim.clone().unwrap_or_default();
        [one.date.clone(), one.idem_key.clone(), one.result.clone(), one.hub_aid.clone(), one.site_aid.clone(), comment]
    });
    output::table(["day", "line", "result", "hub", "site", "institution's comment"], rows)
}

pub(super) async fn clearing(global: &Global, args: &Clearing) -> anyhow::Result<ExitCode> {
    if args.issue && Some(args.month.as_str()) > model::clock::iso_date(model::clock::today()).get(..7) {
        let fault = errors::Fault::new(settlement::BAD_DAY, "the month has not begun");
        return Err(fault.hint("check the year, because an issued statement cannot be changed").into());
    }
    let service = open(global).await?;
    let found = if args.issue { service.issue(&args.month).await } else { service.clearing(&args.month).await };
    show(&found.map_err(|error| error.fault())?, args.format)
}

pub(super) async fn statement(global: &Global, args: &Statement) -> anyhow::Result<ExitCode> {
    let step = match args.step {
        Steps::Confirm => ClearingStep::Confirm,
        Steps::Approve => ClearingStep::Approve,
        Steps::Pay => ClearingStep::Pay,
    };
    let moved = open(global).await?.step(&args.clearing_no, step, None).await.map_err(|error| error.fault())?;
    show(&[moved], args.format)
}

fn show(statements: &[clearing::ClearingStatement], format: output::Format) -> anyhow::Result<ExitCode> {
    if format.is_json() {
        output::json(&statements)?;
        return Ok(ExitCode::SUCCESS);
    }
    let rows = statements.iter().cloned().map(|one| {
        [
            one.clearing_no,
            one.state,
            one.lines.to_string(),
            one.aid,
            one.adjusted,
            one.loss,
            one.payable,
            one.waiting.to_string(),
            one.waiting_aid,
        ]
    });
    let headings = ["statement", "state", "lines", "aid", "reversed", "off-line loss", "to pay", "waiting", "waiting aid"];
    output::say!("{}", output::table(headings, rows));
    Ok(ExitCode::SUCCESS)
}

pub(super) async fn reverse_or_adjust(global: &Global, args: &ReversalArgs, adjust: bool) -> anyhow::Result<ExitCode> {
    let service = open(global).await?;
    let on = args.date.as_deref().and_then(model::clock::parse_day);
    let reversal = if adjust {
        service.adjust(&args.settle_no, &args.reason, on).await
    } else {
        service.reverse(&args.settle_no, &args.reason, true, on).await
    };
    output::json(&reversal.map_err(|error| error.fault())?)?;
    Ok(ExitCode::SUCCESS)
}
