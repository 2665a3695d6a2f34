//! `civilhub adapter load list|release|drop`

use std::process::ExitCode;

use super::{Global, audit, control::user, output};
use adapter::load::held;
use base::error::Fault;
use store::control::Actor;

#[derive(clap::Args)]
pub(super) struct Args {
    #[command(subcommand)]
    command: Command,
}

/// As the store has them.
const STATES: [&str; 7] = ["reading", "ended", "held", "deleting", "done", "dropped", "superseded"];

#[derive(clap::Subcommand)]
enum Command {
    /// Full loads, the newest first.
    List {
        #[arg(long, value_parser = STATES)]
        state: Option<String>,
        #[arg(long, default_value_t = 50, value_parser = output::limit)]
        limit: i64,
        #[command(flatten)]
        format: output::Format,
    },
    /// Let a held load delete what vanished; a running hub does it at its next look.
    Release(Decision),
    /// Delete nothing for a held load; the next full load decides again.
    Drop(Decision),
}

#[derive(clap::Args)]
struct Decision {
    /// Id of the load, from the list.
    id: String,
    /// Why; kept with the load and in the ledger.
    #[arg(long)]
    reason: String,
}

pub(super) async fn run(global: &Global, args: Args) -> anyhow::Result<ExitCode> {
    let (config, store) = global.store().await?;
    let (decision, releases) = match args.command {
        Command::List { state, limit, format } => {
            let loads = held::list(&store, state.as_deref(), limit).await.map_err(|error| error.fault())?;
            output::if_limited(loads.len(), limit);
            return list(&loads, format);
        }
        Command::Release(decision) => (decision, true),
        Command::Drop(decision) => (decision, false),
    };
    let (who, keys) = (user(), audit::keys(&config, &store).await?);
    let by = Actor { name: &who, keys: keys.as_ref() };
    let (found, done) = if releases {
        (held::release(&store, &decision.id, &decision.reason, by).await, "is released; a running hub deletes what vanished")
    } else {
        (held::give_up(&store, &decision.id, &decision.reason, by).await, "is dropped; nothing is deleted")
    };
    if found.map_err(|error| error.fault())? {
        output::say!("the load {done}");
        audit::warn_without(by.keys);
        return Ok(ExitCode::SUCCESS);
    }
    let fault = Fault::new(output::NOT_FOUND, "no held load has this id");
    Err(fault.hint("`civilhub adapter load list --state held` shows them").into())
}

fn list(loads: &[held::Summary], format: output::Format) -> anyhow::Result<ExitCode> {
    if format.is_json() {
        output::json(&loads)?;
        return Ok(ExitCode::SUCCESS);
    }
    let cells = loads.iter().map(|load| {
        let [known, vanished, deleted, unread] = [load.known, load.vanished, load.deleted, load.unread].map(|n| n.to_string());
        [load.id.clone(), load.state.clone(), load.system.clone(), load.file.clone(), known, vanished, deleted, unread]
    });
    let headings = ["id", "state", "system", "file", "keys before", "vanished", "deleted", "unread rows"];
    output::say!("{}", output::table(headings, cells));
    Ok(ExitCode::SUCCESS)
}
