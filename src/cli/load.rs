//! `civilhub adapter load list|release|drop`

use std::process::ExitCode;

use super::{
    Global, audit,
    control::{user, warn_unless_read},
    output,
};
use adapter::spec;
use errors::Fault;
use ledger::actor::Actor;
use sources::load::held_loads;

#[derive(clap::Args)]
pub(super) struct Args {
    #[command(subcommand)]
    command: Command,
}

/// The states of a full load, as stored in the database.
const STATES: [&str; 7] = ["reading", "ended", "held", "deleting", "done", "dropped", "superseded"];

#[derive(clap::Subcommand)]
enum Command {
    /// List full loads, newest first.
    List {
        #[arg(long, value_parser = STATES)]
        state: Option<String>,
        #[arg(long, default_value_t = 50, value_parser = output::limit)]
        limit: i64,
        #[command(flatten)]
        format: output::Format,
    },
    /// Allow a held load to delete the records that disappeared. A running hub does so at its next poll.
    Release(Decision),
    /// Drop a held load without deleting anything. The next full load is evaluated again.
    Drop(Decision),
}

#[derive(clap::Args)]
struct Decision {
    /// Id of the load, as shown by `list`.
    id: String,
    /// Adapter object, needed if several held loads share the id, as the sheets of one workbook do.
    #[arg(long)]
    object: Option<String>,
    /// System, needed if several systems sent the same file.
    #[arg(long)]
    system: Option<String>,
    /// Reason, stored with the load and in the ledger.
    #[arg(long)]
    reason: String,
}

impl Decision {
    /// Returns the entry of `loads` with the ID given on the command line, narrowed by `--system` and `--object` if present.
    /// Each entry is a complete snapshot of a source whose deletions await approval. Fails if none or several match, so that
    /// nobody approves deletions that they have not reviewed.
    fn select_load<'a>(&self, loads: &'a [held_loads::Summary]) -> Result<&'a held_loads::Summary, Fault> {
        let matches = |given: Option<&str>, actual: &str| given.is_none_or(|given| given == actual);
        let selected: Vec<&held_loads::Summary> = loads
            .iter()
            .filter(|load| load.id == self.id)
            .filter(|load| matches(self.system.as_deref(), &load.system) && matches(self.object.as_deref(), &load.object))
            .collect();
        match selected[..] {
            [] => Err(not_held()),
            [load] => Ok(load),
            _ => {
                let named: Vec<String> =
                    selected.iter().map(|load| format!("`--system {} --object {}`", load.system, load.object)).collect();
                let fault =
                    Fault::new(output::NOT_CONFIRMED, format!("{} held loads have this id, nothing was done", selected.len()));
                Err(fault.hint(format!("decide on each one separately, with {}", named.join(" or "))))
            }
        }
    }
}

fn not_held() -> Fault {
    Fault::new(output::NOT_FOUND, "no such load is held").hint("`civilhub adapter load list --state held` shows them")
}

pub(super) async fn run(global: &Global, args: Args) -> anyhow::Result<ExitCode> {
    let (config, store) = global.store().await?;
    let (decision, releases) = match args.command {
        Command::List { state, limit, format } => {
            let loads = held_loads::list(&store, state.as_deref(), limit).await.map_err(|error| error.fault())?;
            output::warn_if_limited(loads.len(), limit);
            return list(&loads, format);
        }
        Command::Release(decision) => (decision, true),
        Command::Drop(decision) => (decision, false),
    };
    let loads = held_loads::list(&store, Some("held"), i64::MAX).await.map_err(|error| error.fault())?;
    let load = decision.select_load(&loads)?;
    let (operator, keys) = (user(), audit::keys(&config, &store).await?);
    let by = Actor { name: &operator, keys: keys.as_ref() };
    let (found, outcome) = if releases {
        warn_unless_read(&config, &store, &load.system).await?;
        if !spec::is_adapter(&config.paths.adapters.join(&load.system)) {
            eprintln!("warning: `{}` has no local adapter, so nothing is deleted until a hub reads it", load.system);
        }
        (
            held_loads::release(&store, load, &decision.reason, by).await,
            "is released: a running hub will delete the records that disappeared",
        )
    } else {
        (held_loads::drop_load(&store, load, &decision.reason, by).await, "is dropped: nothing is deleted")
    };
    if found.map_err(|error| error.fault())? {
        output::say!("the load {outcome}");
        audit::warn_if_unaudited(by.keys);
        return Ok(ExitCode::SUCCESS);
    }
    Err(not_held().into())
}

fn list(loads: &[held_loads::Summary], format: output::Format) -> anyhow::Result<ExitCode> {
    if format.is_json() {
        output::json(&loads)?;
        return Ok(ExitCode::SUCCESS);
    }
    let cells = loads.iter().map(|load| {
        let [known, vanished, deleted, unread] = [load.known, load.vanished, load.deleted, load.unread].map(|n| n.to_string());
        let [id, state, system, object, file] =
            [&load.id, &load.state, &load.system, &load.object, &load.file].map(String::clone);
        [id, state, system, object, file, known, vanished, deleted, unread]
    });
    let headings = ["id", "state", "system", "object", "file", "keys before", "vanished", "deleted", "unread rows"];
    output::say!("{}", output::table(headings, cells));
    Ok(ExitCode::SUCCESS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ambiguous_load_id_needs_system_or_object() {
        let loads = [("x", "toy", "A"), ("x", "toy", "B"), ("x", "other", "A"), ("y", "toy", "C")].map(|(id, system, object)| {
            held_loads::Summary {
                id: id.to_owned(),
                system: system.to_owned(),
                object: object.to_owned(),
                ..held_loads::Summary::default()
            }
        });
        for (id, system, object, expected) in [
            ("y", None, None, Ok("toy C")),
            ("x", None, None, Err(output::NOT_CONFIRMED)),
            ("x", None, Some("A"), Err(output::NOT_CONFIRMED)),
            ("x", None, Some("B"), Ok("toy B")),
            ("x", Some("other"), None, Ok("other A")),
            ("y", None, Some("A"), Err(output::NOT_FOUND)),
            ("z", None, None, Err(output::NOT_FOUND)),
        ] {
            let (system, object) = (system.map(str::to_owned), object.map(str::to_owned));
            let decision = Decision { id: id.to_owned(), object, system, reason: String::new() };
            let selected = decision.select_load(&loads).map(|load| format!("{} {}", load.system, load.object));
            assert_eq!(selected.map_err(|fault| fault.code), expected.map(str::to_owned));
        }
    }
}
