//! `civilhub partner backfill`: sends a partner the records from before it joined, or from before its agreement allowed them.

use std::process::ExitCode;

use clap::builder::NonEmptyStringValueParser;
use serde_json::{Value, json};

use super::{Global, ensure_partner_exists, no_such_partner, output, plans};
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
        let (who, keys) = (args.by.operator_name(), Box::pin(audit::keys(&config, &store)).await?);
        let by = Actor { name: &who, keys: keys.as_ref() };
        let stopped = backfill::stop(&store, slug, by).await.map_err(|error| error.fault())?;
        if stopped > 0 {
            audit::warn_if_unaudited(by.keys);
        }
        if args.format.is_json() {
            output::json(&json!({ "partner": slug, "stopped": stopped }))?;
        } else {
            output::say!("{stopped} back-fills of `{slug}` have ended");
        }
        return Ok(ExitCode::SUCCESS);
    }
    if args.status {
        let orders = backfill::list(&store, Some(slug)).await.map_err(|error| error.fault())?;
        output::warn_if_truncated(orders.len(), backfill::MAX_LISTED, "`civilhub ledger export` has every order");
        return status(&orders, args.format);
    }
    let (keys, plans) = (crate::cli::load_checked_keys(&config, &store).await?, plans(&config, slug)?);
    let partner = plans.agreements.partner(slug).ok_or_else(|| no_such_partner(slug, &plans.agreements))?;
    let in_force = partner.agreements.iter().filter(|one| one.when == DisclosureMode::Recorded && one.is_valid(clock::today()));
    let known: Vec<&str> = in_force.map(|one| one.id.as_str()).collect();
    let wanted = args.agreement.unwrap_or_default();
    if known.is_empty() || !wanted.is_empty() && !known.contains(&wanted.as_str()) {
        let fault =
            Fault::new(NOT_FILLED, format!("`{slug}` has no such agreement in force by which records go out by themselves"));
        let fault = if known.is_empty() { fault } else { fault.expected(format!("one of {}", known.join(", "))) };
        return Err(fault.hint("`civilhub partner list` shows the agreements").into());
    }
    let asked = BackfillRequest { partner: slug.to_owned(), agreement: wanted, since: args.since.unwrap_or_default() };
    if args.dry_run {
        let preview = backfill::preview(&store, &keys, &plans.agreements, &asked).await;
        let (counts, unkept) = preview.map_err(|error| error.fault())?;
        return print_preview(&counts, unkept, args.format);
    }
    let id = backfill::create_job(&store, &keys, &asked, &args.by.operator_name()).await.map_err(|error| error.fault())?;
    if args.format.is_json() {
        output::json(&json!({ "partner": slug, "backfill": id, "asked": id.is_some() }))?;
        return Ok(ExitCode::SUCCESS);
    }
    match id {
        Some(id) => output::say!(
            "{id}: a running hub sends `{slug}` what is known, behind what is new; `civilhub partner backfill {slug} --status` tells how far it is"
        ),
        None => output::say!(
            "the same is under way already; nothing was added. It does not go back: if an agreement has changed since it began, \
             say `civilhub partner backfill {slug} --stop` and ask again"
        ),
    }
    Ok(ExitCode::SUCCESS)
}

fn print_preview(counts: &Counts, unkept: i64, format: output::Format) -> anyhow::Result<ExitCode> {
    if format.is_json() {
        let rows: Vec<Value> = counts
            .iter()
            .map(|((dataset, agreement), records)| json!({ "dataset": dataset, "agreement": agreement, "records": records }))
            .collect();
        output::json(&json!({ "records": rows, "known_by_hash_only": unkept }))?;
        return Ok(ExitCode::SUCCESS);
    }
    let rows = counts.iter().map(|((dataset, agreement), records)| [dataset.clone(), agreement.clone(), records.to_string()]);
    output::say!("{}", output::table(["dataset", "agreement", "records"], rows));
    if unkept > 0 {
        output::say!(
            "{unkept} objects are from before the hub kept records: `civilhub adapter reread <system>` brings them in, and delivers nothing twice"
        );
    }
    Ok(ExitCode::SUCCESS)
}

fn status(orders: &[BackfillJob], format: output::Format) -> anyhow::Result<ExitCode> {
    if format.is_json() {
        output::json(&orders)?;
        return Ok(ExitCode::SUCCESS);
    }
    let rows = orders.iter().map(|order| {
        let agreement = if order.agreement.is_empty() { "all" } else { &order.agreement };
        [
            order.id.clone(),
            agreement.to_owned(),
            order.since.clone(),
            order.state.clone(),
            order.seen.to_string(),
            order.sent.to_string(),
            format_timestamp(order.asked_at),
        ]
    });
    output::say!("{}", output::table(["back-fill", "agreement", "since", "state", "seen", "sent", "asked for"], rows));
    Ok(ExitCode::SUCCESS)
}
