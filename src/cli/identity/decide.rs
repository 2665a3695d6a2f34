//! `civilhub identity merge|split|changes|undo|household`

use std::process::ExitCode;

use super::super::{Global, audit::with_user, output, trace::format_timestamp};
use errors::Fault;
use identity::index::{
    household,
    manual::{Change, no_person},
};
use model::event::PersonKey;

#[derive(clap::Args)]
pub(super) struct Merge {
    one: String,
    other: String,
    /// Reason, recorded in the ledger.
    #[arg(long)]
    reason: String,
    /// Merge even if an operator previously marked the two as different persons.
    #[arg(long)]
    despite: bool,
    #[command(flatten)]
    format: output::Format,
}

#[derive(clap::Args)]
pub(super) struct Split {
    key: String,
    /// Comma-separated records to split off, as `civilhub citizen KEY` shows them: ids, or system/reference.
    #[arg(long, value_delimiter = ',', num_args = 1.., required = true)]
    records: Vec<String>,
    /// Reason, recorded in the ledger.
    #[arg(long)]
    reason: String,
    #[command(flatten)]
    format: output::Format,
}

#[derive(clap::Args)]
pub(super) struct Changes {
    /// A current or former person key.
    key: String,
    #[command(flatten)]
    format: output::Format,
}

#[derive(clap::Args)]
pub(super) struct Undo {
    /// Id of the merge or split, as shown by `civilhub identity changes KEY`.
    id: String,
    /// Reason, recorded in the ledger.
    #[arg(long)]
    reason: String,
    #[command(flatten)]
    format: output::Format,
}

#[derive(clap::Args)]
pub(super) struct HouseholdArgs {
    /// Key of a household.
    key: String,
    #[command(flatten)]
    format: output::Format,
}

pub(super) async fn merge(global: &Global, args: Merge) -> anyhow::Result<ExitCode> {
    let service = global.identity_service().await?;
    let (one, other) = (args.one.as_str().into(), args.other.as_str().into());
    let merged = service.merge(&one, &other, &with_user(&args.reason), args.despite).await?;
    if args.format.is_json() {
        output::json(&merged)?;
    } else {
        output::say!("{} is the surviving key, and {} redirects to it", merged.person_key, merged.retired_key);
    }
    Ok(ExitCode::SUCCESS)
}

pub(super) async fn split(global: &Global, args: Split) -> anyhow::Result<ExitCode> {
    let service = global.identity_service().await?;
    let result = service.split(&args.key.as_str().into(), &args.records, &with_user(&args.reason)).await?;
    if args.format.is_json() {
        output::json(&result)?;
    } else {
        let outcome = if result.revived { "has its former key back" } else { "is now a separate person" };
        output::say!("{} keeps its key; {} with {} records {outcome}", result.person_key, result.split_key, result.records);
    }
    Ok(ExitCode::SUCCESS)
}

pub(super) async fn changes(global: &Global, args: Changes) -> anyhow::Result<ExitCode> {
    let service = global.identity_service().await?;
    let key: PersonKey = args.key.as_str().into();
    let changes = service.index.changes(&key).await.map_err(|error| error.fault())?;
    if changes.is_empty() && service.index.person(&key).await.map_err(|error| error.fault())?.is_none() {
        return Err(no_person(&key).into());
    }
    if args.format.is_json() {
        output::json(&changes)?;
    } else {
        let row = |change: &Change| {
            let kind = if change.is_merge() { "merged" } else { "split" };
            let keys = [change.person_key.as_str(), change.other_key.as_str()].join("\n");
            let state = if change.undone.is_empty() { "stands" } else { "undone" };
            [change.id.clone(), kind.to_owned(), keys, format_timestamp(change.at), state.to_owned()]
        };
        output::say!("{}", output::table(["id", "what", "persons", "at", "state"], changes.iter().map(row)));
    }
    Ok(ExitCode::SUCCESS)
}

pub(super) async fn undo(global: &Global, args: Undo) -> anyhow::Result<ExitCode> {
    let service = global.identity_service().await?;
    let undone = service.undo(&args.id, &with_user(&args.reason)).await?;
    if args.format.is_json() {
        output::json(&undone)?;
    } else if undone.kind == "person.merged" {
        output::say!("{} has its {} records back; {} keeps the others", undone.other_key, undone.records, undone.person_key);
    } else {
        output::say!("{} is one person again, and {} redirects to it", undone.person_key, undone.other_key);
    }
    Ok(ExitCode::SUCCESS)
}

pub(super) async fn household(global: &Global, args: HouseholdArgs) -> anyhow::Result<ExitCode> {
    let (_, store) = global.store().await?;
    let found = household::one(&store, &args.key).await.map_err(|error| error.fault())?;
    let Some(entry) = found else {
        let fault = Fault::new(output::NOT_FOUND, "there is no such household");
        return Err(fault.hint("`civilhub citizen KEY` shows the households of a person").into());
    };
    if args.format.is_json() {
        output::json(&entry)?;
    } else {
        output::say!(
            "household {} in {}, head {}, reported by {}",
            entry.household_key,
            entry.division,
            entry.head,
            entry.systems.join(", ")
        );
        let rows = entry.members.iter().map(|member| [member.person_key.clone(), member.relation.clone()]);
        output::say!("{}", output::table(["member", "relation"], rows));
    }
    Ok(ExitCode::SUCCESS)
}
