//! `civilhub adapter reread`: asks a running hub to read a source again, or previews the result.

use std::{path::Path, process::ExitCode, sync::Arc};

use clap::builder::NonEmptyStringValueParser;
use serde_json::json;

use super::{
    Global,
    adapter::find,
    control::{By, warn_unless_read},
    output,
    trace::format_timestamp,
};
use adapter::{
    again::{
        look::{Sight, look},
        order::{self, Asked, Order},
    },
    spec::{AdapterSpec, SourceKind},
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
    which: Which,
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
struct Which {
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

/// Compares a source with the records received from it. Exits with code 1 if any are missing.
pub(super) async fn audit(global: &Global, dir: &Path, args: AuditArgs) -> anyhow::Result<ExitCode> {
    let (config, store) = global.store().await?;
    let spec = Arc::new(find(dir, &args.system)?);
    if spec.kind == SourceKind::HttpPush {
        let fault =
            Fault::new(order::NOT_ASKED_RIGHT, format!("`{}` sends by itself: it has nothing to be held against", spec.slug));
        return Err(fault.hint("ask the sender for its own count, and compare it with `civilhub books`").into());
    }
    store.migrate().await.map_err(|error| error.fault())?;
    let keys = crate::cli::load_checked_keys(&config, &store).await?;
    let context = SourceContext { store: store.clone(), inbox: config.inbox(), env: config.env.clone() };
    let sights = adapter::again::audit::audit(&spec, args.object, &store, &keys, &context).await.map_err(Faults)?;
    show(&sights, args.format)?;
    Ok(output::exit_code_for(sights.iter().any(|sight| sight.missing > 0)))
}

pub(super) async fn run(global: &Global, dir: &Path, args: Args) -> anyhow::Result<ExitCode> {
    let (config, store) = global.store().await?;
    store.migrate().await.map_err(|error| error.fault())?;
    // A reread job may outlive its adapter folder. It must remain stoppable, because it prevents a gap from being written
    // off.
    let latest = order::list(&store, Some(args.system.as_str()), 1).await.map_err(|error| error.fault())?;
    let is_known = latest.iter().any(|one| one.system == args.system);
    // Use the slug as stored in reread jobs, even if the shell completed the argument to `funeral/`.
    let slug = if is_known { args.system.clone() } else { find(dir, &args.system)?.slug.to_string() };
    let (system, keys) = (slug.as_str(), crate::cli::load_checked_keys(&config, &store).await?);
    if args.stop {
        let who = args.by.operator_name();
        let stopped = order::stop(&store, system, Actor::new(&who, &keys)).await.map_err(|error| error.fault())?;
        if args.format.is_json() {
            output::json(&json!({ "system": system, "stopped": stopped }))?;
        } else {
            output::say!("{stopped} objects are not read any further");
        }
        return Ok(ExitCode::SUCCESS);
    }
    if args.status {
        let orders = order::list(&store, Some(system), STATUS_LIMIT).await.map_err(|error| error.fault())?;
        output::warn_if_truncated(orders.len(), STATUS_LIMIT, "`civilhub ledger export` has every order");
        return status(&orders, args.format);
    }
    let spec = Arc::new(find(dir, &args.system)?);
    let Which { object, since, file, deliver, deletions } = args.which;
    let asked = Asked { object, since, file, deliver, deletions };
    if args.dry_run {
        let context = SourceContext { store: store.clone(), inbox: config.inbox(), env: config.env.clone() };
        let sights = look(&spec, &asked, &store, &keys, &context).await.map_err(Faults)?;
        return show(&sights, args.format).map(|()| ExitCode::SUCCESS);
    }
    warn_unless_read(&config, &store, system).await?;
    request_reread(&store, &keys, &spec, &asked, &args.by, args.format).await
}

async fn request_reread(
    store: &Store,
    keys: &Keys,
    spec: &AdapterSpec,
    asked: &Asked,
    by: &By,
    format: output::Format,
) -> anyhow::Result<ExitCode> {
    let id = order::ask(store, keys, spec, asked, &by.operator_name()).await?;
    if format.is_json() {
        output::json(&json!({ "system": spec.slug, "reread": id, "asked": id.is_some() }))?;
        return Ok(ExitCode::SUCCESS);
    }
    let slug = &spec.slug;
    match id {
        Some(id) => output::say!(
            "{id}: a running hub reads `{slug}` again; `civilhub adapter reread {slug} --status` tells how far it is"
        ),
        None => output::say!("`{slug}` is being read again already; nothing was added"),
    }
    if spec.kind == SourceKind::HttpPush {
        output::say!(
            "it sends by itself: the hub has the rows that were refused; the sender may send the others once more, under the same ids"
        );
    }
    Ok(ExitCode::SUCCESS)
}

fn show(sights: &[Sight], format: output::Format) -> anyhow::Result<()> {
    for fault in sights.iter().filter_map(below_total) {
        output::print_stderr(format_args!("warning {fault}"));
    }
    if format.is_json() {
        output::json(&sights)?;
        return Ok(());
    }
    let cells = sights.iter().map(|sight| {
        let [rows, changed, mended, refused, missing] =
            [sight.rows, sight.changed, sight.mended, sight.refused, sight.missing].map(|count| count.to_string());
        [sight.object.clone(), rows, changed, mended, refused, missing]
    });
    output::say!(
        "{}",
        output::table(["object", "rows", "would be sent", "dead letters closed", "refused", "never arrived"], cells)
    );
    Ok(())
}

/// Returns a warning if a paged API returned fewer rows than its reported total. Those rows are missing from all counts. It
/// is not an error, because some correct servers count things other than rows.
fn below_total(sight: &Sight) -> Option<Fault> {
    sight.is_below_total.then(|| {
        Fault::new(BELOW_TOTAL, format!("the pages of `{}` have fewer rows than their server counts", sight.object))
            .hint("check `first_page`, `page_size` and the parameters")
    })
}

fn status(orders: &[Order], format: output::Format) -> anyhow::Result<ExitCode> {
    if format.is_json() {
        output::json(&orders)?;
        return Ok(ExitCode::SUCCESS);
    }
    let cells = orders.iter().map(|order| {
        let [seen, sent, mended, refused] = [order.seen, order.sent, order.mended, order.refused].map(|count| count.to_string());
        [
            order.id.clone(),
            format_timestamp(order.asked_at),
            order.object.clone(),
            order.state.clone(),
            seen,
            sent,
            mended,
            refused,
            order.reason.clone(),
        ]
    });
    let heads = ["id", "asked", "object", "state", "rows", "sent", "dead letters closed", "refused", "held up by"];
    output::say!("{}", output::table(heads, cells));
    Ok(ExitCode::SUCCESS)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Of 23 rows that a server counted its pages had 10, and the audit said only that none was missing.
    #[test]
    fn pages_that_end_below_their_total_are_told() {
        let mut sights = vec![Sight::default(); 2];
        sights[1].is_below_total = true;
        let codes: Vec<_> = sights.iter().map(|sight| below_total(sight).map(|fault| fault.code)).collect();
        assert_eq!(codes, [None, Some(BELOW_TOTAL)]);
    }
}
