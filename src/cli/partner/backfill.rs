//! `civilhub partner backfill`: sends a partner the records from before it joined, or from before its agreement allowed them.

use std::process::ExitCode;

use clap::builder::NonEmptyStringValueParser;
use serde_json::{Value, json};

use super::{Global, ensure_partner_exists, load_definitions, no_such_partner, output};
use crate::cli::{audit, control::By, trace::format_timestamp};
use backfill::{BackfillJob, BackfillRequest, Counts};
use errors::{Code, Fault};
use ledger::actor::Actor;
use model::{agreements::agreement::DisclosureMode, clock};

/// The partner has no such agreement, or no agreement in force that delivers records automatically.
pub const NOT_FILLED: Code = Code::new(6606);

#[derive(clap::Args)]
pub(super) struct Args {
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    partner: String,
    /// Backfill only this agreement. Default: all agreements.
    #[arg(long, value_parser = NonEmptyStringValueParser::new())]
    agreement: Option<String>,
    /// Only records that the hub has read since this day, yyyy-mm-dd.
    #[arg(long, value_parser = output::day)]
    since: Option<String>,
    /// Only print how many records would be sent. Does not need a running hub.
    #[arg(long, conflicts_with_all = ["status", "stop"])]
    dry_run: bool,
    /// Show the progress of the partner's backfills.
    #[arg(long, conflicts_with = "stop")]
    status: bool,
    /// Stop all of the partner's backfills. Records already sent are not withdrawn.
    #[arg(long, conflicts_with_all = ["agreement", "since"])]
    stop: bool,
    #[command(flatten)]
    by: By,
    #[command(flatten)]
    format: output::Format,
}

pub(super) async fn run(global: &Global, args: Args) -> anyhow::Result<ExitCode> {
    let (config, store) = global.store().await?;
    store.migrate().await.map_err(|error| error.fault())?;
    let slug = args.partner.as_str();
    // Check the partner's name only if it has no backfills, because a backfill may outlive the partner file.
    if (args.stop || args.status) && backfill::list(&store, Some(slug)).await.map_err(|error| error.fault())?.is_empty() {
        ensure_partner_exists(global, slug)?;
    }
    if args.stop {
        let (operator, keys) = (args.by.operator_name(), Box::pin(audit::keys(&config, &store)).await?);
        let by = Actor { name: &operator, keys: keys.as_ref() };
        let stopped = backfill::stop(&store, slug, by).await.map_err(|error| error.fault())?;
        if stopped > 0 {
            audit::warn_if_unaudited(by.keys);
        }
        if args.format.is_json() {
            output::json(&json!({ "partner": slug, "stopped": stopped }))?;
        } else {
            output::say!("{stopped} backfills of `{slug}` were stopped");
        }
        return Ok(ExitCode::SUCCESS);
    }
    if args.status {
        let jobs = backfill::list(&store, Some(slug)).await.map_err(|error| error.fault())?;
        output::warn_if_truncated(jobs.len(), backfill::MAX_LISTED, "`civilhub ledger export` lists every request");
        return status(&jobs, args.format);
    }
    let (keys, definitions) = (crate::cli::load_checked_keys(&config, &store).await?, load_definitions(&config, slug)?);
    let partner = definitions.agreements.partner(slug).ok_or_else(|| no_such_partner(slug, &definitions.agreements))?;
    let in_force = partner.agreements.iter().filter(|one| one.when == DisclosureMode::Recorded && one.is_valid(clock::today()));
    let known: Vec<&str> = in_force.map(|one| one.id.as_str()).collect();
    let wanted = args.agreement.unwrap_or_default();
    if known.is_empty() || !wanted.is_empty() && !known.contains(&wanted.as_str()) {
        let fault =
            Fault::new(NOT_FILLED, format!("`{slug}` has no such agreement in force that delivers records automatically"));
        let fault = if known.is_empty() { fault } else { fault.expected(format!("one of {}", known.join(", "))) };
        return Err(fault.hint("`civilhub partner list` shows the agreements").into());
    }
    let request = BackfillRequest { partner: slug.to_owned(), agreement: wanted, since: args.since.unwrap_or_default() };
    if args.dry_run {
        let preview = backfill::preview(&store, &keys, &definitions.agreements, &request).await;
        let (counts, hash_only) = preview.map_err(|error| error.fault())?;
        return print_preview(&counts, hash_only, args.format);
    }
    let id = backfill::create_job(&store, &keys, &request, &args.by.operator_name()).await.map_err(|error| error.fault())?;
    if args.format.is_json() {
        output::json(&json!({ "partner": slug, "backfill": id, "asked": id.is_some() }))?;
        return Ok(ExitCode::SUCCESS);
    }
    match id {
        Some(id) => output::say!(
            "{id}: a running hub sends the existing records to `{slug}`, after any new ones. `civilhub partner backfill \
             {slug} --status` shows the progress"
        ),
        None => output::say!(
            "the same backfill is already running, so nothing was added. It does not revisit records: if an agreement has \
             changed since it started, run `civilhub partner backfill {slug} --stop` and request it again"
        ),
    }
    Ok(ExitCode::SUCCESS)
}

fn print_preview(counts: &Counts, hash_only: i64, format: output::Format) -> anyhow::Result<ExitCode> {
    if format.is_json() {
        let rows: Vec<Value> = counts
            .iter()
            .map(|((dataset, agreement), records)| json!({ "dataset": dataset, "agreement": agreement, "records": records }))
            .collect();
        output::json(&json!({ "records": rows, "known_by_hash_only": hash_only }))?;
        return Ok(ExitCode::SUCCESS);
    }
    let rows = counts.iter().map(|((dataset, agreement), records)| [dataset.clone(), agreement.clone(), records.to_string()]);
    output::say!("{}", output::table(["dataset", "agreement", "records"], rows));
    if hash_only > 0 {
        output::say!(
            "{hash_only} objects date from before the hub stored records. `civilhub adapter reread <system>` loads them \
             without delivering anything twice"
        );
    }
    Ok(ExitCode::SUCCESS)
}

fn status(jobs: &[BackfillJob], format: output::Format) -> anyhow::Result<ExitCode> {
    if format.is_json() {
        output::json(&jobs)?;
        return Ok(ExitCode::SUCCESS);
    }
    let rows = jobs.iter().map(|job| {
        let agreement = if job.agreement.is_empty() { "all" } else { &job.agreement };
        [
            job.id.clone(),
            agreement.to_owned(),
            job.since.clone(),
            job.state.clone(),
            job.seen.to_string(),
            job.sent.to_string(),
            format_timestamp(job.asked_at),
        ]
    });
    output::say!("{}", output::table(["back-fill", "agreement", "since", "state", "seen", "sent", "requested at"], rows));
    Ok(ExitCode::SUCCESS)
}
