//! `civilhub ledger verify|root|export`

use std::{
    path::{Path, PathBuf},
    process::ExitCode,
};

use super::{Global, output};
use errors::{Code, Fault};
use ledger::{full_chain, line::LedgerRow, root::Root, verify};
use settings::keys::Keys;

/// The file given to `ledger verify --root` is unreadable or contains no valid roots.
const ROOT_UNREADABLE: Code = Code::new(8104);

#[derive(clap::Args)]
pub(super) struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(clap::Subcommand)]
enum Command {
    /// Recompute every hash chain and report each break.
    Verify {
        /// File with roots from `ledger root` that was stored elsewhere. The rows that they refer to must still exist.
        #[arg(long, value_name = "FILE")]
        root: Option<PathBuf>,
        #[command(flatten)]
        format: output::Format,
    },
    /// Print the current heads of all chains as a signed JSON line, to be stored elsewhere. Exit code 1 if a chain is omitted
    /// because its signature is invalid.
    Root,
    /// Print all rows as NDJSON. Exit code 1 if a row is too damaged to export, or an archive file is unreadable or was
    /// modified.
    Export {
        /// Only this reconciliation day, yyyy-mm-dd: the records read on that day, with all their later entries.
        #[arg(long, value_parser = output::day)]
        date: Option<String>,
        /// Only the rows that were written on this day, yyyy-mm-dd.
        #[arg(long, value_parser = output::day, conflicts_with = "date")]
        written: Option<String>,
    },
}

pub(super) async fn run(global: &Global, args: Args) -> anyhow::Result<ExitCode> {
    let (config, store) = global.store().await?;
    match args.command {
        Command::Verify { root, format } => {
            let keys = Keys::load(&config.key_file())?;
            let (keys, all_signers) = (keys.signers(), [keys.signers(), keys.retired.to_vec()].concat());
            let roots = root.as_deref().map(roots).transpose()?.unwrap_or_default();
            let mut report = verify::verify_by(&store, &keys).await.map_err(|error| error.fault())?;
            report.faults.extend(ledger::root::compare(&roots, &store, &all_signers).await.map_err(|error| error.fault())?);
            if format.is_json() {
                output::json(&report)?;
            } else {
                output::report(&report.faults);
                output::say!("{} chains, {} rows, {} faults", report.chains, report.rows, report.faults.len());
            }
            Ok(output::exit_code_for(!report.faults.is_empty()))
        }
        Command::Root => {
            let keys = Keys::load(&config.key_file())?;
            let (root, faults) = Root::take(&store, &keys).await.map_err(|error| error.fault())?;
            output::say!("{}", serde_json::to_string(&root)?);
            output::report(&faults);
            Ok(output::exit_code_for(!faults.is_empty()))
        }
        Command::Export { date, written } => {
            export(
                &store,
                date.as_deref()
                    .map(full_chain::DayFilter::BookDate)
                    .or_else(|| written.as_deref().map(full_chain::DayFilter::Written)),
            )
            .await
        }
    }
}

/// Reads signed roots (snapshots of the audit log's hash chain heads, as `civilhub ledger root` prints them) from a file, one
/// per line. Fails if a line is invalid or the file has no root.
fn roots(file: &Path) -> Result<Vec<Root>, Fault> {
    let path = file.display().to_string();
    let text = files::text_file::read(file)
        .map_err(|error| Fault::new(ROOT_UNREADABLE, format!("the file cannot be read: {error}")).in_file(&path))?;
    let lines = text.lines().enumerate().filter(|(_, line)| !line.trim().is_empty());
    let read = |(index, line): (usize, &str)| {
        serde_json::from_str(line).map_err(|_| {
            let fault = Fault::new(ROOT_UNREADABLE, "the line is not a ledger root").in_file(&path).at_row(index as u64 + 1);
            fault.expected("lines as `civilhub ledger root` prints them")
        })
    };
    let roots: Vec<Root> = lines.map(read).collect::<Result<_, _>>()?;
    if roots.is_empty() {
        let fault = Fault::new(ROOT_UNREADABLE, "the file has no root").in_file(&path);
        return Err(fault.expected("lines as `civilhub ledger root` prints them"));
    }
    Ok(roots)
}

/// Prints the audit log as NDJSON, hash chain by hash chain with archived rows first, limited to `day` if given. Errors give
/// exit code 1 and are reported immediately, because an unavailable archive makes the export slow.
async fn export(store: &db::Store, day: Option<full_chain::DayFilter<'_>>) -> anyhow::Result<ExitCode> {
    let wanted = |line: &LedgerRow| day.is_none_or(|day| day.has(line));
    let (mut faults, mut has_errors) = (Vec::new(), false);
    for chain in full_chain::chains(store).await.map_err(|error| error.fault())? {
        let mut after = i64::MIN;
        while let Some((lines, last)) =
            full_chain::read_after(store, &chain, after, day, &mut faults).await.map_err(|error| error.fault())?
        {
            has_errors |= !faults.is_empty();
            output::report(&faults);
            faults.clear();
            for line in &lines {
                if line.is_unreadable() || (wanted(line) && print(line).is_err()) {
                    output::report(&[unreadable_row_error(line)]);
                    has_errors = true;
                }
            }
            after = last;
        }
    }
    let unreachable = full_chain::unreachable_errors(store).await.map_err(|error| error.fault())?;
    output::report(&unreachable);
    Ok(output::exit_code_for(has_errors || !unreachable.is_empty()))
}

fn unreadable_row_error(line: &LedgerRow) -> Fault {
    let fault = Fault::new(verify::BROKEN, "the rows that end here are unreadable and were skipped").in_file(&line.chain);
    fault.at_row(line.seq.unsigned_abs()).hint("compare with a backup of the database")
}

pub(super) fn print(line: &LedgerRow) -> anyhow::Result<()> {
    output::say!("{}", line.text()?);
    output::exit_if_stdout_closed(false);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn export_continues_after_a_damaged_row() {
        let dir = tempfile::tempdir().unwrap();
        let store = db::Store::scratch(dir.path()).await.unwrap();
        let sql = "INSERT INTO ledger (chain, seq, at, kind, event_id, system, bookdate, dataset, body, hash) \
                   VALUES ('router.0', 1, 1, 'received', 'e', '', '2017-07-03', '', 'gone', '')";
        store.write(sql, &[]).await.unwrap();
        assert_eq!(export(&store, None).await.unwrap(), output::exit_code_for(true));
        assert_eq!(export(&store, Some(full_chain::DayFilter::BookDate("2017-07-04"))).await.unwrap(), ExitCode::SUCCESS);
        // These rows could belong to any day, so every export reports them.
        for change in [
            "kind = 'pack', body = '{}'",
            "kind = 'received', bookdate = CAST(x'fd' AS TEXT)",
            "bookdate = '2017-07-03', seq = 'x'",
            "seq = 1, chain = CAST(chain AS BLOB)",
        ] {
            store.write(&format!("UPDATE ledger SET {change}"), &[]).await.unwrap();
            for date in [None, Some("2017-07-04")] {
                assert_eq!(
                    export(&store, date.map(full_chain::DayFilter::BookDate)).await.unwrap(),
                    output::exit_code_for(true),
                    "{change}"
                );
            }
        }
    }
}
