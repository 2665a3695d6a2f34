//! `civilhub archive`: lists and searches ledger rows that were moved from the database to archive files.

use std::{collections::BTreeSet, process::ExitCode};

use super::{Global, ledger::print, output, trace::format_timestamp};
use db::Store;
use errors::Fault;
use identity::index::all_keys;
use ledger::{archive, line};
use model::{clock, event::PersonKey};

/// The entry kinds that routers and delivery lanes write. Other ledger chains are never archived.
const KINDS: [&str; 8] = ["received", "delivered", "rejected", "parked", "superseded", "duplicate", "flagged", "replayed"];

#[derive(clap::Args)]
pub(super) struct Args {
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    format: output::Format,
}

#[derive(clap::Subcommand)]
enum Command {
    /// Print archived ledger rows as NDJSON. To find the rows of one record, use `civilhub trace`. Exit code 1 if a file is
    /// unreadable or was modified.
    Search {
        /// First day to include, yyyy-mm-dd.
        #[arg(long, value_name = "DATE", value_parser = output::day)]
        from: Option<String>,
        /// Last day to include, yyyy-mm-dd.
        #[arg(long, value_name = "DATE", value_parser = output::day)]
        to: Option<String>,
        #[arg(long)]
        system: Option<String>,
        #[arg(long)]
        dataset: Option<String>,
        /// Only rows of this kind.
        #[arg(long, value_parser = KINDS)]
        kind: Option<String>,
        /// Only events about this person, given by a current or former person key.
        #[arg(long, value_name = "KEY")]
        person: Option<PersonKey>,
    },
}

pub(super) async fn run(global: &Global, args: Args) -> anyhow::Result<ExitCode> {
    if let Some(Command::Search { from: Some(from), to: Some(to), .. }) = &args.command
        && from > to
    {
        eprintln!("error: `--from` is after `--to`");
        return Ok(ExitCode::from(2));
    }
    let (_, store) = global.store().await?;
    let (parts, damaged) = archive::parts_with_errors(&store).await.map_err(|error| error.fault())?;
    output::report(&damaged);
    let mut has_errors = !damaged.is_empty();
    let Some(Command::Search { from, to, system, dataset, kind, person }) = args.command else {
        if args.format.is_json() {
            output::json(&parts)?;
        } else {
            list(&parts);
        }
        return Ok(output::exit_code_for(has_errors));
    };
    let is = |wanted: &Option<String>, found: &str| wanted.as_deref().is_none_or(|wanted| wanted == found);
    let wanted = |line: &line::LedgerRow| {
        let day = clock::day_of(line.at);
        let in_time = from.as_ref().is_none_or(|from| *from <= day) && to.as_ref().is_none_or(|to| day <= *to);
        in_time && is(&system, &line.system) && is(&dataset, &line.dataset) && is(&kind, &line.kind)
    };
    if let Some(person) = person {
        let lines = of_person(&store, person.as_str()).await.map_err(|error| error.fault())?;
        if lines.is_empty() {
            let fault = Fault::new(output::NOT_FOUND, "the ledger has no record for this person key");
            output::warn_unknown(&fault.hint("person keys appear in deliveries, and `civilhub trace` shows them"));
        }
        let archived = |line: &line::LedgerRow| {
            parts.iter().any(|part| part.chain == line.chain && (part.first..=part.last).contains(&line.seq))
        };
        let mut found = lines.iter().filter(|line| archived(line) && wanted(line));
        found.try_for_each(print)?;
        return Ok(output::exit_code_for(has_errors));
    }
    let in_time = |part: &&archive::Part| {
        let (since, until) = (clock::day_of(part.since), clock::day_of(part.until));
        from.as_ref().is_none_or(|from| *from <= until) && to.as_ref().is_none_or(|to| since <= *to)
    };
    for part in parts.iter().filter(in_time) {
        match part.lines(&store).await {
            Ok(lines) => lines.iter().filter(|line| wanted(line)).try_for_each(print)?,
            // Continue with the next file. Otherwise a permanently lost file would hide all later files.
            Err(error) => {
                output::report(&[error.fault()]);
                has_errors = true;
            }
        }
    }
    Ok(output::exit_code_for(has_errors))
}

/// Returns the audit log rows about the person with this key (the hub's pseudonymous person ID), without duplicates. Rows from
/// before a merge of persons are filed under their former keys, and one event may name several of those keys.
async fn of_person(store: &Store, key: &str) -> Result<Vec<line::LedgerRow>, db::Error> {
    let keys = all_keys(store, key).await?;
    let mut lines: Vec<line::LedgerRow> = line::of_persons(store, keys).await?.into_iter().map(|(_, line)| line).collect();
    lines.dedup();
    Ok(lines)
}

fn list(parts: &[archive::Part]) {
    let row = |part: &archive::Part| {
        [
            part.file.clone(),
            format_timestamp(part.since),
            format_timestamp(part.until),
            part.rows().to_string(),
            part.bytes.to_string(),
        ]
    };
    output::say!("{}", output::table(["file", "from", "to", "rows", "bytes"], parts.iter().map(row)));
    let (rows, bytes) = parts.iter().fold((0, 0), |(rows, bytes), part| (rows + part.rows(), bytes + part.bytes));
    let chains: BTreeSet<&str> = parts.iter().map(|part| part.chain.as_str()).collect();
    output::say!("{rows} rows of {} chains in {bytes} bytes", chains.len());
}

#[cfg(test)]
mod tests {
    use clap::Args as _;

    use super::{Args, Store, of_person};

    /// The search must include rows filed under a key that a merge retired.
    #[tokio::test]
    async fn a_person_is_searched_under_all_keys() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        for sql in [
            "INSERT INTO person_redirect (old_key, new_key, reason, event_id, at) VALUES ('old', 'new', '', '', 0)",
            "INSERT INTO person_event (person_key, event_id) VALUES ('old', 'e1'), ('old', 'e2'), ('new', 'e2'), ('new', 'e3'), ('other', 'e4')",
        ] {
            store.write(sql, &[]).await.unwrap();
        }
        let received = "INSERT INTO ledger (chain, seq, at, kind, event_id, system, bookdate, dataset, body, hash) \
                        VALUES ('router.0', $1, 1, 'received', $2, '', '', '', '{}', '')";
        for seq in 1..=4_i64 {
            store.write(received, &[seq.into(), format!("e{seq}").into()]).await.unwrap();
        }
        for (key, events) in [("new", "e1 e2 e3"), ("old", "e1 e2 e3"), ("other", "e4"), ("nobody", "")] {
            let found: Vec<String> = of_person(&store, key).await.unwrap().into_iter().map(|line| line.event_id).collect();
            assert_eq!(found.join(" "), events, "{key}");
        }
    }

    /// A misspelt kind would match nothing, as if nothing had been delivered.
    #[test]
    fn rejects_an_unknown_kind() {
        for (kind, is_known) in [("delivered", true), ("replayed", true), ("deliverd", false)] {
            let command = Args::augment_args(clap::Command::new("archive"));
            assert_eq!(command.try_get_matches_from(["archive", "search", "--kind", kind]).is_ok(), is_known, "{kind}");
        }
    }
}
