//! `civilhub migrate [plan]`: schema migrations, and the transfer from SQLite to PostgreSQL.

use std::{process::ExitCode, time::Duration};

use super::{Global, output};
use control::transfer;
use db::{
    Store,
    health::{self, ConnectError, MigrationInfo, MigrationState},
};
use errors::Fault;
use files::permissions;
use ledger::books;
use runtime::former_prefix::FormerFiles;
use settings::origin::without_secrets;

/// Timeout for inspecting the database.
const INSPECT_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(clap::Args)]
#[command(args_conflicts_with_subcommands = true)]
pub(super) struct Args {
    /// Move all data from this SQLite database, such as `sqlite:///var/lib/civilhub/data/hub.db`, into an empty PostgreSQL
    /// database.
    #[arg(long, value_name = "URL")]
    from: Option<String>,
    /// The target PostgreSQL database. Default: `store.url`.
    #[arg(long, value_name = "URL", requires = "from")]
    to: Option<String>,
    #[command(subcommand)]
    command: Option<Command>,
}

#[derive(clap::Subcommand)]
enum Command {
    /// Show the applied migrations and the SQL of pending ones, without changing anything. Exit code 1 if the tables do not
    /// belong to this version of civilhub.
    Plan(output::Format),
}

pub(super) async fn run(global: &Global, args: Args) -> anyhow::Result<ExitCode> {
    let config = global.config()?;
    let url = config.store_url();
    if let Some(Command::Plan(format)) = args.command {
        return plan(&url, format).await;
    }
    if let Some(from) = args.from {
        return transfer(&from, &args.to.unwrap_or(url)).await;
    }
    if url.starts_with("sqlite:") {
        // Warn only for a new database. For an existing one, SQLite gives its auxiliary files to the database file's owner.
        if settings::sqlite::file(&url).is_some_and(|file| !file.is_file())
            && let Some(fault) = permissions::root_user_warning(&config.hub.data)
        {
            eprintln!("warning: {fault}");
        }
        // On a new hub, the data folder does not exist yet.
        permissions::set_umask(&config.hub.data, &doctor::lake_folder(&config).unwrap_or_default());
        permissions::secure_data_dir(&config.hub.data, &config.inbox())
            .map_err(|error| permissions::data_dir_error(&config.hub.data, &error))?;
    }
    let store = Store::open(&url).await.map_err(|error| error.fault())?;
    // Ignore inspection errors, because the migration itself reports them.
    if let Ok(inspection) = health::inspect(&url, INSPECT_TIMEOUT).await
        && let Some(notice) = duration_notice(&url, &inspection.migrations).await
    {
        eprintln!("{notice}");
    }
    store.migrate().await.map_err(|error| error.fault())?;
    // The chart's migration pods get only the database URL. Without the hub's own files, this is left to the first start.
    if config.key_file().exists() {
        FormerFiles::read(&config).store_prefixes(&config, &store).await.map_err(|error| error.fault())?;
    }
    output::say!("the database is up to date");
    Ok(ExitCode::SUCCESS)
}

async fn transfer(from: &str, to: &str) -> anyhow::Result<ExitCode> {
    let failed = |error: db::Error| error.fault();
    // Do not create the source file if it is missing.
    let from = if from.contains('?') { from.to_owned() } else { format!("{from}?mode=rw") };
    Box::pin(transfer::ensure_not_in_use(&from)).await.map_err(failed)?;
    let old = Store::open(&from).await.map_err(|error| source_open_error(&from, &error))?;
    let new = Store::open(to).await.map_err(failed)?;
    let rows = transfer::to_postgres(&old, &new).await.map_err(failed)?;
    let (before, after) =
        (books::confirmed_books(&old, None).await.map_err(failed)?, books::confirmed_books(&new, None).await.map_err(failed)?);
    if before != after {
        return Err(Fault::new(db::moved::NOT_MOVED, "the reconciliation differs between the two databases")
            .hint("keep using the old database, and report this")
            .into());
    }
    let (received, gap) = after.iter().fold((0, 0), |(received, gap), line| (received + line.received, gap + line.gap));
    output::say!("{rows} rows were moved, and the reconciliation matches: {received} records received, gap {gap}");
    if let Err(error) = transfer::mark_moved(&from) {
        eprintln!("cannot mark the old database as moved ({}): make sure that no hub starts on it", error.kind());
    }
    output::say!("Set `store.url` to the new database and start the hub. The old file keeps its records.");
    Ok(ExitCode::SUCCESS)
}

/// Converts an error from opening the SQLite database at `--from`, with a clear message if its file is missing. SQLite reports
/// only an error number, and the usual hint would point to the target database.
fn source_open_error(from: &str, error: &db::Error) -> Fault {
    match (error, settings::sqlite::file(from)) {
        (db::Error::Unreachable(_), Some(file)) if matches!(file.try_exists(), Ok(false)) => {
            Fault::new(db::UNREACHABLE, format!("there is no database at `{}`", file.display()))
                .hint("correct `--from`. An absolute path starts with `sqlite:///`")
        }
        _ => error.fault(),
    }
}

async fn plan(url: &str, format: output::Format) -> anyhow::Result<ExitCode> {
    let steps = match health::inspect(url, INSPECT_TIMEOUT).await {
        Ok(inspection) => inspection.migrations,
        Err(ConnectError::NoFile) => health::all_pending(),
        Err(ConnectError::Misconfigured(hindrance)) => return Err(hindrance.fault().into()),
        Err(error) => {
            let fault = Fault::new(db::UNREACHABLE, format!("`{}`: {error}", without_secrets(url)));
            return Err(fault.hint("run `civilhub doctor` for details").into());
        }
    };
    if format.is_json() {
        output::json(&steps)?;
    } else {
        show(&steps);
        if let Some(notice) = duration_notice(url, &steps).await {
            output::say!("{notice}");
        }
    }
    Ok(output::exit_code_for(steps.iter().any(|step| !matches!(step.state, MigrationState::Applied | MigrationState::Pending))))
}

/// Returns a message with the estimated duration of the pending migrations, or `None` if it is under a second or unknown.
async fn duration_notice(url: &str, steps: &[MigrationInfo]) -> Option<String> {
    // Skip a new database. It has no rows, and the estimate would query each of its many indexes.
    steps.iter().find(|step| step.state == MigrationState::Applied)?;
    let seconds = health::estimate_duration(url, steps, INSPECT_TIMEOUT).await.ok()?.as_secs();
    (seconds > 0).then(|| {
        format!(
            "For the size of this database, the steps take about {seconds} s. If they are interrupted, completed steps are kept."
        )
    })
}

fn show(steps: &[MigrationInfo]) {
    let state = |step: &MigrationInfo| format!("{:?}", step.state).to_lowercase();
    let rows = steps.iter().map(|step| [step.version.to_string(), step.description.clone(), state(step)]);
    output::say!("{}", output::table(["step", "what", "state"], rows));
    for step in steps {
        if let Some(sql) = &step.sql {
            output::say!("\n-- step {}: {}\n{}", step.version, step.description, sql.trim_end());
        }
    }
    let pending = steps.iter().filter(|step| step.state == MigrationState::Pending).count();
    output::say!("\n`civilhub migrate` would apply {pending} of {} steps", steps.len());
}
