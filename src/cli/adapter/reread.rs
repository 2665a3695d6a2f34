//! `civilhub adapter reread`: asks a running hub to read a source again, or previews the result.

use std::{path::Path, process::ExitCode, sync::Arc};

use clap::builder::NonEmptyStringValueParser;
use serde_json::json;

use super::find;
use crate::cli::{
    Global,
    control::{By, warn_unless_read},
    output,
    trace::format_timestamp,
};
use adapter::{
    reread::{
        dry_run::{DryRunReport, look},
        job::{self, RereadJob, RereadRequest},
    },
    spec::AdapterSpec,
};
use db::Store;
use errors::{Fault, Faults};
use ledger::actor::Actor;
use settings::keys::Keys;
use sources::{BELOW_TOTAL, SourceContext};

/// Maximum number of reread jobs that `--status` lists.
const STATUS_LIMIT: i64 = 50;

#[derive(clap::Args)]
pub(super) struct Args {
    system: String,
    #[command(flatten)]
    which: RereadScope,
    /// Only report what would be sent. Does not need a running hub.
    #[arg(long, conflicts_with_all = ["status", "stop"])]
    dry_run: bool,
    /// Show the progress of the system's rereads.
    #[arg(long, conflicts_with = "stop")]
    status: bool,
    /// Stop the system's running rereads.
    #[arg(long, conflicts_with_all = ["object", "since", "file", "deliver", "deletions"])]
    stop: bool,
    #[command(flatten)]
    by: By,
    #[command(flatten)]
    format: output::Format,
}

#[derive(clap::Args)]
struct RereadScope {
    /// Only this adapter object. Default: all objects.
    #[arg(long)]
    object: Option<String>,
    /// Start at this time (`2017-07-03 09:00:00`) or at this value of the source's counter. Default: from the beginning.
    #[arg(long, value_parser = NonEmptyStringValueParser::new())]
    since: Option<String>,
    /// Only files that match this name. Supports the wildcards `*` and `?`.
    #[arg(long, value_parser = NonEmptyStringValueParser::new())]
    file: Option<String>,
    /// Also deliver unchanged records.
    #[arg(long)]
    deliver: bool,
    /// Delete records that the source no longer has. Applies to tables and polled objects with `load = "full"`.
    #[arg(long, conflicts_with_all = ["since", "file"])]
    deletions: bool,
}

#[derive(clap::Args)]
pub(super) struct AuditArgs {
    system: String,
    /// Only this adapter object. Default: all objects.
    #[arg(long)]
    object: Option<String>,
    #[command(flatten)]
    format: output::Format,
}

/// Runs `civilhub adapter audit`: reads a source system and compares its rows with the records that the hub received from it.
/// Exits with code 1 if any record never arrived.
pub(super) async fn audit(global: &Global, dir: &Path, args: AuditArgs) -> anyhow::Result<ExitCode> {
    let (config, store) = global.store().await?;
    let spec = Arc::new(find(dir, &args.system)?);
    if spec.kind.is_sent() {
        let fault =
            Fault::new(job::INVALID_REQUEST, format!("`{}` pushes its data, so there is no source to compare with", spec.slug));
        return Err(fault.hint("ask the sender for its own count, and compare it with `civilhub books`").into());
    }
    store.migrate().await.map_err(|error| error.fault())?;
    let keys = crate::cli::load_checked_keys(&config, &store).await?;
    let context = SourceContext { store: store.clone(), inbox: config.inbox(), env: config.env.clone() };
    let reports = adapter::reread::audit::audit(&spec, args.object, &store, &keys, &context).await.map_err(Faults)?;
    show(&reports, args.format)?;
    Ok(output::exit_code_for(reports.iter().any(|report| report.missing > 0)))
}

pub(super) async fn run(global: &Global, dir: &Path, args: Args) -> anyhow::Result<ExitCode> {
    let (config, store) = global.store().await?;
    store.migrate().await.map_err(|error| error.fault())?;
    // A reread job may outlive its adapter folder. It must remain stoppable, because it prevents a gap from being written
    // off.
    let latest = job::list(&store, Some(args.system.as_str()), 1).await.map_err(|error| error.fault())?;
    let is_known = latest.iter().any(|one| one.system == args.system);
    // Use the slug as stored in reread jobs, even if the shell completed the argument to `funeral/`.
    let slug = if is_known { args.system.clone() } else { find(dir, &args.system)?.slug.to_string() };
    let (system, keys) = (slug.as_str(), crate::cli::load_checked_keys(&config, &store).await?);
    if args.stop {
        let operator = args.by.operator_name();
        let stopped = job::stop(&store, system, Actor::new(&operator, &keys)).await.map_err(|error| error.fault())?;
        if args.format.is_json() {
            output::json(&json!({ "system": system, "stopped": stopped }))?;
        } else {
            output::say!("the reread of {stopped} objects was stopped");
        }
        return Ok(ExitCode::SUCCESS);
    }
    if args.status {
        let jobs = job::list(&store, Some(system), STATUS_LIMIT).await.map_err(|error| error.fault())?;
        output::warn_if_truncated(jobs.len(), STATUS_LIMIT, "`civilhub ledger export` lists every request");
        return status(&jobs, args.format);
    }
    let spec = Arc::new(find(dir, &args.system)?);
    let RereadScope { object, since, file, deliver, deletions } = args.which;
    let request = RereadRequest { object, since, file, deliver, deletions };
    if args.dry_run {
        let context = SourceContext { store: store.clone(), inbox: config.inbox(), env: config.env.clone() };
        let reports = look(&spec, &request, &store, &keys, &context).await.map_err(Faults)?;
        return show(&reports, args.format).map(|()| ExitCode::SUCCESS);
    }
    warn_unless_read(&config, &store, system).await?;
    request_reread(&store, &keys, &spec, &request, &args.by, args.format).await
}

async fn request_reread(
    store: &Store,
    keys: &Keys,
    spec: &AdapterSpec,
    request: &RereadRequest,
    by: &By,
    format: output::Format,
) -> anyhow::Result<ExitCode> {
    let id = job::request_reread(store, keys, spec, request, &by.operator_name()).await?;
    if format.is_json() {
        output::json(&json!({ "system": spec.slug, "reread": id, "asked": id.is_some() }))?;
        return Ok(ExitCode::SUCCESS);
    }
    let slug = &spec.slug;
    match id {
        Some(id) => {
            output::say!("{id}: a running hub reads `{slug}` again. `civilhub adapter reread {slug} --status` shows the progress")
        }
        None => output::say!("a reread of `{slug}` is already running, so nothing was added"),
    }
    if spec.kind.is_sent() {
        output::say!(
            "this system pushes its data, so the hub has only the rejected rows. The sender may send the others again \
             under the same ids"
        );
    }
    Ok(ExitCode::SUCCESS)
}

fn show(reports: &[DryRunReport], format: output::Format) -> anyhow::Result<()> {
    for fault in reports.iter().filter_map(below_total) {
        output::print_stderr(format_args!("warning {fault}"));
    }
    if format.is_json() {
        output::json(&reports)?;
        return Ok(());
    }
    let cells = reports.iter().map(|report| {
        let [rows, changed, resolved, rejected, missing] =
            [report.rows, report.changed, report.mended, report.refused, report.missing].map(|count| count.to_string());
        [report.object.clone(), rows, changed, resolved, rejected, missing]
    });
    output::say!(
        "{}",
        output::table(["object", "rows", "would be sent", "dead letters closed", "refused", "never arrived"], cells)
    );
    Ok(())
}

/// Returns a warning if a paged API returned fewer rows than its reported total. Those rows are missing from all counts. It
/// is not an error, because some correct servers count things other than rows.
fn below_total(report: &DryRunReport) -> Option<Fault> {
    report.is_below_total.then(|| {
        Fault::new(BELOW_TOTAL, format!("the pages of `{}` have fewer rows than the server's reported total", report.object))
            .hint("check `first_page`, `page_size` and the parameters")
    })
}

fn status(jobs: &[RereadJob], format: output::Format) -> anyhow::Result<ExitCode> {
    if format.is_json() {
        output::json(&jobs)?;
        return Ok(ExitCode::SUCCESS);
    }
    let cells = jobs.iter().map(|job| {
        let [seen, sent, resolved, rejected] = [job.seen, job.sent, job.mended, job.refused].map(|count| count.to_string());
        [
            job.id.clone(),
            format_timestamp(job.asked_at),
            job.object.clone(),
            job.state.clone(),
            seen,
            sent,
            resolved,
            rejected,
            job.reason.clone(),
        ]
    });
    let headings = ["id", "asked", "object", "state", "rows", "sent", "dead letters closed", "refused", "blocked by"];
    output::say!("{}", output::table(headings, cells));
    Ok(ExitCode::SUCCESS)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// If the pages have 10 of 23 reported rows, the audit must not just say that none is missing.
    #[test]
    fn warns_when_pages_end_below_the_reported_total() {
        let mut reports = vec![DryRunReport::default(); 2];
        reports[1].is_below_total = true;
        let codes: Vec<_> = reports.iter().map(|report| below_total(report).map(|fault| fault.code)).collect();
        assert_eq!(codes, [None, Some(BELOW_TOTAL)]);
    }
}
