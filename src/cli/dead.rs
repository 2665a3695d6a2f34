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
        which: Which,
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
struct Which {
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

/// Makes the text filters reject empty values. An empty filter, for example from an unset shell variable, matches every
/// dead letter. That is harmless for a list but dangerous for a replay or discard.
fn not_empty(filter: clap::Arg) -> clap::Arg {
    let is_text = ["id", "system", "subscription", "code"].contains(&filter.get_id().as_str());
    if is_text { filter.value_parser(NonEmptyStringValueParser::new()) } else { filter }
}

#[derive(clap::Args)]
#[command(mut_args(not_empty))]
struct Decision {
    #[command(flatten)]
    which: Which,
    /// Confirm with the number of matching dead letters that the command printed before.
    #[arg(long)]
    count: Option<i64>,
    /// Reason, recorded in the ledger.
    #[arg(long)]
    reason: String,
}

impl Which {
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
        Command::List { which, limit, format } => list(&store, which.filter(limit), format).await,
        Command::Groups { division, limit, format } => groups(&store, &division, limit, format).await,
        Command::Show { id, format } => show(&store, &keys, &config.paths.adapters, id, format).await,
        Command::Replay { decision: Decision { which, count, reason }, undo_discard } => {
            let filter = which.filter(i64::MAX);
            let letters =
                if undo_discard { replay::recallable(&store, &filter).await } else { replay::replayable(&store, &filter).await };
            let letters = letters.map_err(|error| error.fault())?;
            let asked = confirmed_count(&letters, count)?;
            store.migrate().await.map_err(|error| error.fault())?;
            control::wait_for_reload(&config, &store, &keys).await?;
            let reason = format!("{}: {reason}", control::user());
            let count = if undo_discard {
                replay::undo_discard(&store, keys.ledger, &letters, &reason).await
            } else {
                replay::request(&store, keys.ledger, &letters, &reason).await
            };
            let count = count.map_err(|error| error.fault())?;
            print_outcome(count, asked, "are on their way; a running hub sends them, `civilhub dead stop` takes back the rest");
            Ok(ExitCode::SUCCESS)
        }
        Command::Discard(Decision { which, count, reason }) => {
            let letters = replay::discardable(&store, &which.filter(i64::MAX)).await.map_err(|error| error.fault())?;
            let asked = confirmed_count(&letters, count)?;
            store.migrate().await.map_err(|error| error.fault())?;
            let reason = format!("{}: {reason}", control::user());
            let count = replay::discard(&store, keys.ledger, &letters, &reason).await.map_err(|error| error.fault())?;
            print_outcome(count, asked, "are given up");
            Ok(ExitCode::SUCCESS)
        }
        Command::Stop => {
            let who = control::user();
            let count = replay::stop(&store, Actor::new(&who, &keys)).await.map_err(|error| error.fault())?;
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
        let (letters, first, last) = (group.letters.to_string(), format_timestamp(group.first), format_timestamp(group.last));
        [group.state, letters, group.code, group.system, group.stage, group.subscription, group.dataset, first, last]
    });
    let heads = ["state", "count", "code", "system", "stage", "receiver", "dataset", "first", "last"];
    output::say!("{}", output::table(heads, rows));
    Ok(ExitCode::SUCCESS)
}

const NO_MATCH_HINT: &str = "`civilhub dead list` shows which are still parked or rejected; rows that an adapter refused come in by \
                         `civilhub adapter reread <system>`, and what is no event (system `unknown`) must be published anew; \
                         `replay --undo-discard` takes back a discard at the stage `route`";

/// Returns the number of matching dead letters, or fails unless the user confirmed that number with `--count`.
fn confirmed_count(letters: &[String], seen: Option<i64>) -> anyhow::Result<u64> {
    let count = i64::try_from(letters.len()).unwrap_or(i64::MAX);
    if seen != Some(count) {
        let hint = match count {
            0 => NO_MATCH_HINT.to_owned(),
            _ => format!("repeat the command with --count {count}"),
        };
        return Err(Fault::new(output::NOT_CONFIRMED, format!("{count} dead letters fit, nothing was done")).hint(hint).into());
    }
    Ok(count.unsigned_abs())
}

/// Prints how many of the confirmed dead letters were processed, with a warning about any others.
fn print_outcome(count: u64, asked: u64, what: &str) {
    let late = concurrent_change_warning(count, asked);
    if count > 0 || late.is_none() {
        output::say!("{count} dead letters {what}");
    }
    if let Some(late) = late {
        output::print_stderr(format_args!("warning: {late}; `civilhub dead list` shows their state"));
    }
}

/// Returns a warning if someone else replayed or discarded dead letters after they were counted.
fn concurrent_change_warning(count: u64, asked: u64) -> Option<String> {
    let nothing = if count == 0 { ", nothing was done" } else { "" };
    (count < asked).then(|| format!("{} of {asked} dead letters were replayed or given up meanwhile{nothing}", asked - count))
}

async fn list(store: &Store, filter: Filter, format: output::Format) -> anyhow::Result<ExitCode> {
    let letters = dead_letters::list(store, &filter).await.map_err(|error| error.fault())?;
    output::warn_if_limited(letters.len(), filter.limit);
    if format.is_json() {
        output::json(&letters)?;
    } else {
        output::say!("{}", table(&letters));
    }
    Ok(ExitCode::SUCCESS)
}

pub(super) fn table(letters: &[Summary]) -> comfy_table::Table {
    output::table(
        ["id", "state", "stage", "receiver", "system", "dataset", "faults"],
        letters.iter().map(|letter| {
            let stage = letter.stage.clone();
            [
                letter.id.clone(),
                letter.state.clone(),
                stage,
                letter.subscription.clone(),
                letter.system.clone(),
                letter.dataset.clone(),
                faults(&letter.faults),
            ]
        }),
    )
}

/// Formats stored errors as text, one per line.
fn faults(faults: &Value) -> String {
    let faults: Vec<Fault> = serde_json::from_value(faults.clone()).unwrap_or_default();
    faults.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n")
}

async fn show(store: &Store, keys: &Keys, adapters: &Path, id: String, format: output::Format) -> anyhow::Result<ExitCode> {
    let letters = dead_letters::list(store, &Filter { id: Some(id.clone()), limit: 1, ..Filter::default() })
        .await
        .map_err(|error| error.fault())?;
    let Some(letter) = letters.first() else {
        return Err(Fault::new(output::NOT_FOUND, "there is no such dead letter").hint("`civilhub dead list` shows ids").into());
    };
    // For a rejected row, `dataset` holds the name of the adapter object. If the adapter is missing, field names stay hidden.
    let spec = adapter::spec::list_all(adapters).0.into_iter().find(|spec| spec.slug.as_str() == letter.system);
    let stated = spec.map(|spec| spec.declared_field_names(&letter.dataset)).unwrap_or_default();
    let body = dead_letters::masked_body(store, keys, &id, &stated).await.map_err(|error| error.fault())?;
    if format.is_json() {
        output::json(&json!({ "letter": letter, "body": body }))?;
    } else {
        output::say!("{}\n{}", table(std::slice::from_ref(letter)), serde_json::to_string_pretty(&body)?);
    }
    Ok(ExitCode::SUCCESS)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// It found nothing, and did not say why.
    #[test]
    fn a_code_may_be_typed_in_lower_case() {
        let which = Which { id: None, state: None, system: None, subscription: None, code: Some("ch-4101".to_owned()) };
        assert_eq!(which.filter(1).code.as_deref(), Some("CH-4101"));
    }

    /// Who lost a race read "0 dead letters are given up", of some that were on their way.
    #[test]
    fn letters_that_somebody_else_has_decided_about_are_told() {
        assert_eq!((concurrent_change_warning(0, 0), concurrent_change_warning(3, 3)), (None, None));
        assert_eq!(concurrent_change_warning(2, 3).unwrap(), "1 of 3 dead letters were replayed or given up meanwhile");
        assert!(concurrent_change_warning(0, 3).unwrap().ends_with("nothing was done"));
    }
}
