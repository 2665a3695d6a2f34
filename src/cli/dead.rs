//! `civilhub dead list|show|replay|discard|stop`

use std::{path::Path, process::ExitCode};

use clap::builder::NonEmptyStringValueParser;
use serde_json::{Value, json};

use super::{Global, control, output, trace::format_timestamp};
use db::Store;
use dead_letters::{Filter, Summary, replay};
use errors::Fault;
use ledger::actor::Actor;
use settings::keys::Keys;

#[derive(clap::Args)]
pub(super) struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(clap::Subcommand)]
enum Command {
    /// List matching dead letters, without their bodies.
    List {
        #[command(flatten)]
        which: Selection,
        #[arg(long, default_value_t = 50, value_parser = output::limit)]
        limit: i64,
        #[command(flatten)]
        format: output::Format,
    },
    /// Summarise dead letters by kind of failure.
    Groups {
        /// Only this division and its subdivisions, given as the leading digits of its code.
        #[arg(long, default_value = "", value_parser = output::division)]
        division: String,
        #[arg(long, default_value_t = 200, value_parser = output::limit)]
        limit: i64,
        #[command(flatten)]
        format: output::Format,
    },
    /// Show one dead letter with its errors and body. Personal fields are masked.
    Show {
        #[arg(value_parser = NonEmptyStringValueParser::new())]
        id: String,
        #[command(flatten)]
        format: output::Format,
    },
    /// Send dead letters through the pipeline again. Prints how many match, and acts only when --count gives that number.
    Replay {
        #[command(flatten)]
        decision: Decision,
        /// Replay records that the router dead-lettered and that were discarded by mistake, instead of pending dead letters.
        #[arg(long)]
        undo_discard: bool,
    },
    /// Discard dead letters. Prints how many match, and acts only when --count gives that number.
    Discard(Decision),
    /// Stop a running replay. Dead letters that were not sent yet are parked again.
    Stop,
}

/// The state names, as serialised by [`dead_letters::State`].
const STATES: [&str; 6] = ["parked", "rejected", "replaying", "underway", "replayed", "discarded"];

#[derive(clap::Args)]
struct Selection {
    #[arg(long)]
    id: Option<String>,
    #[arg(long, value_parser = STATES)]
    state: Option<String>,
    #[arg(long)]
    system: Option<String>,
    #[arg(long)]
    subscription: Option<String>,
    /// Code of the first error, such as CH-4103.
    #[arg(long)]
    code: Option<String>,
}

/// Makes the `--id`, `--system`, `--subscription` and `--code` arguments reject empty values. An empty filter, for example from
/// an unset shell variable, matches every dead letter. That is harmless for a list but dangerous for a replay or discard.
fn not_empty(filter: clap::Arg) -> clap::Arg {
    let is_text = ["id", "system", "subscription", "code"].contains(&filter.get_id().as_str());
    if is_text { filter.value_parser(NonEmptyStringValueParser::new()) } else { filter }
}

#[derive(clap::Args)]
#[command(mut_args(not_empty))]
struct Decision {
    #[command(flatten)]
    which: Selection,
    /// Confirm with the number of matching dead letters that the command printed before.
    #[arg(long)]
    count: Option<i64>,
    /// Reason, recorded in the ledger.
    #[arg(long)]
    reason: String,
}

impl Selection {
    fn filter(self, limit: i64) -> Filter {
        Filter {
            id: self.id,
            state: self.state,
            system: self.system,
            subscription: self.subscription,
            code: self.code.map(|code| code.to_ascii_uppercase()),
            limit,
            ..Filter::default()
        }
    }
}

pub(super) async fn run(global: &Global, args: Args) -> anyhow::Result<ExitCode> {
    let (config, store) = global.store().await?;
    let keys = crate::cli::load_checked_keys(&config, &store).await?;
    match args.command {
        Command::List { which: selection, limit, format } => list(&store, selection.filter(limit), format).await,
        Command::Groups { division, limit, format } => groups(&store, &division, limit, format).await,
        Command::Show { id, format } => show(&store, &keys, &config.paths.adapters, id, format).await,
        Command::Replay { decision: Decision { which: selection, count, reason }, undo_discard } => {
            let filter = selection.filter(i64::MAX);
            let ids =
                if undo_discard { replay::recallable(&store, &filter).await } else { replay::replayable(&store, &filter).await };
            let ids = ids.map_err(|error| error.fault())?;
            let confirmed = confirmed_count(&ids, count)?;
            store.migrate().await.map_err(|error| error.fault())?;
            control::wait_for_reload(&config, &store, &keys).await?;
            let reason = format!("{}: {reason}", control::user());
            let count = if undo_discard {
                replay::undo_discard(&store, keys.ledger, &ids, &reason).await
            } else {
                replay::request(&store, keys.ledger, &ids, &reason).await
            };
            let count = count.map_err(|error| error.fault())?;
            print_outcome(
                count,
                confirmed,
                "are queued for replay. A running hub sends them, and `civilhub dead stop` cancels the rest",
            );
            Ok(ExitCode::SUCCESS)
        }
        Command::Discard(Decision { which: selection, count, reason }) => {
            let ids = replay::discardable(&store, &selection.filter(i64::MAX)).await.map_err(|error| error.fault())?;
            let confirmed = confirmed_count(&ids, count)?;
            store.migrate().await.map_err(|error| error.fault())?;
            let reason = format!("{}: {reason}", control::user());
            let count = replay::discard(&store, keys.ledger, &ids, &reason).await.map_err(|error| error.fault())?;
            print_outcome(count, confirmed, "are discarded");
            Ok(ExitCode::SUCCESS)
        }
        Command::Stop => {
            let operator = control::user();
            let count = replay::stop(&store, Actor::new(&operator, &keys)).await.map_err(|error| error.fault())?;
            output::say!("{count} dead letters are parked again");
            Ok(ExitCode::SUCCESS)
        }
    }
}

async fn groups(store: &Store, division: &str, limit: i64, format: output::Format) -> anyhow::Result<ExitCode> {
    let groups =
        dead_letters::groups(store, model::china::division::stem(division), limit).await.map_err(|error| error.fault())?;
    output::warn_if_limited(groups.len(), limit);
    if format.is_json() {
        output::json(&groups)?;
        return Ok(ExitCode::SUCCESS);
    }
    let rows = groups.into_iter().map(|group| {
        let (count, first, last) = (group.letters.to_string(), format_timestamp(group.first), format_timestamp(group.last));
        [group.state, count, group.code, group.system, group.stage, group.subscription, group.dataset, first, last]
    });
    let headings = ["state", "count", "code", "system", "stage", "receiver", "dataset", "first", "last"];
    output::say!("{}", output::table(headings, rows));
    Ok(ExitCode::SUCCESS)
}

const NO_MATCH_HINT: &str = "`civilhub dead list` shows which are still parked or rejected. Rows that an adapter rejected need `civilhub adapter \
     reread <system>`. A message that is not an event (system `unknown`) must be published again. `replay --undo-discard` \
     undoes a discard at the stage `route`";

/// Returns the number of dead letters in `ids` if it equals `confirmed`, the value that the user passed as `--count`. Otherwise
/// fails with an error that states the number.
fn confirmed_count(ids: &[String], confirmed: Option<i64>) -> anyhow::Result<u64> {
    let count = i64::try_from(ids.len()).unwrap_or(i64::MAX);
    if confirmed != Some(count) {
        let hint = match count {
            0 => NO_MATCH_HINT.to_owned(),
            _ => format!("repeat the command with --count {count}"),
        };
        return Err(Fault::new(output::NOT_CONFIRMED, format!("{count} dead letters match, nothing was done")).hint(hint).into());
    }
    Ok(count.unsigned_abs())
}

/// Prints that `count` dead letters were replayed or discarded, ending the sentence with `outcome`. Warns if that is fewer than
/// the number that the user `confirmed`.
fn print_outcome(count: u64, confirmed: u64, outcome: &str) {
    let warning = concurrent_change_warning(count, confirmed);
    if count > 0 || warning.is_none() {
        output::say!("{count} dead letters {outcome}");
    }
    if let Some(warning) = warning {
        output::print_stderr(format_args!("warning: {warning}. `civilhub dead list` shows their state"));
    }
}

/// Returns a warning if the `count` of processed dead letters is below the number that the user `confirmed`, which means that
/// someone else replayed or discarded the rest in the meantime.
fn concurrent_change_warning(count: u64, confirmed: u64) -> Option<String> {
    let nothing = if count == 0 { ", nothing was done" } else { "" };
    (count < confirmed)
        .then(|| format!("{} of {confirmed} dead letters were replayed or discarded in the meantime{nothing}", confirmed - count))
}

async fn list(store: &Store, filter: Filter, format: output::Format) -> anyhow::Result<ExitCode> {
    let dead_letters = dead_letters::list(store, &filter).await.map_err(|error| error.fault())?;
    output::warn_if_limited(dead_letters.len(), filter.limit);
    if format.is_json() {
        output::json(&dead_letters)?;
    } else {
        output::say!("{}", table(&dead_letters));
    }
    Ok(ExitCode::SUCCESS)
}

pub(super) fn table(dead_letters: &[Summary]) -> comfy_table::Table {
    output::table(
        ["id", "state", "stage", "receiver", "system", "dataset", "faults"],
        dead_letters.iter().map(|dead_letter| {
            let stage = dead_letter.stage.clone();
            [
                dead_letter.id.clone(),
                dead_letter.state.clone(),
                stage,
                dead_letter.subscription.clone(),
                dead_letter.system.clone(),
                dead_letter.dataset.clone(),
                faults(&dead_letter.faults),
            ]
        }),
    )
}

/// Formats a dead letter's errors, stored as a JSON array, as text with one error per line.
fn faults(faults: &Value) -> String {
    let faults: Vec<Fault> = serde_json::from_value(faults.clone()).unwrap_or_default();
    faults.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n")
}

async fn show(store: &Store, keys: &Keys, adapters: &Path, id: String, format: output::Format) -> anyhow::Result<ExitCode> {
    let dead_letters = dead_letters::list(store, &Filter { id: Some(id.clone()), limit: 1, ..Filter::default() })
        .await
        .map_err(|error| error.fault())?;
    let Some(dead_letter) = dead_letters.first() else {
        return Err(Fault::new(output::NOT_FOUND, "there is no such dead letter").hint("`civilhub dead list` shows ids").into());
    };
    // For a rejected row, `dataset` holds the name of the adapter object. If the adapter is missing, field names stay hidden.
    let spec = adapter::spec::list_all(adapters).0.into_iter().find(|spec| spec.slug.as_str() == dead_letter.system);
    let declared = spec.map(|spec| spec.declared_field_names(&dead_letter.dataset)).unwrap_or_default();
    let body = dead_letters::masked_body(store, keys, &id, &declared).await.map_err(|error| error.fault())?;
    if format.is_json() {
        output::json(&json!({ "letter": dead_letter, "body": body }))?;
    } else {
        output::say!("{}\n{}", table(std::slice::from_ref(dead_letter)), serde_json::to_string_pretty(&body)?);
    }
    Ok(ExitCode::SUCCESS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn code_filter_accepts_lower_case() {
        let selection = Selection { id: None, state: None, system: None, subscription: None, code: Some("ch-4101".to_owned()) };
        assert_eq!(selection.filter(1).code.as_deref(), Some("CH-4101"));
    }

    /// The loser of a race must not just read "0 dead letters are discarded" while someone else replays them.
    #[test]
    fn warns_about_dead_letters_changed_concurrently() {
        assert_eq!((concurrent_change_warning(0, 0), concurrent_change_warning(3, 3)), (None, None));
        assert_eq!(concurrent_change_warning(2, 3).unwrap(), "1 of 3 dead letters were replayed or discarded in the meantime");
        assert!(concurrent_change_warning(0, 3).unwrap().ends_with("nothing was done"));
    }
}
