//! `civilhub adapter`: implements `list` and dispatches the other subcommands.

mod coverage;
mod docs;
mod lint;
pub(super) mod new;
mod reread;
pub(super) mod run;
mod test;

use std::{collections::BTreeMap, path::Path, process::ExitCode};

use serde_json::json;

use super::{Global, control, load, output};
use ::control::PauseTarget;
use adapter::{
    sample,
    spec::{self, AdapterSpec, ObjectSpec},
};
use errors::{Code, Fault, Faults};

/// No adapter has this name, or the input file matches none of the adapter's objects.
pub const NO_SUCH_ADAPTER: Code = Code::new(1011);

#[derive(clap::Args)]
pub(super) struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(clap::Subcommand)]
enum Command {
    /// List all adapters with their source, objects and datasets.
    List(output::Format),
    /// Decode and map one file, or sample rows from the live system. Prints CloudEvents as NDJSON on standard output and
    /// errors as JSON lines on standard error. Nothing is stored or published.
    Run(run::Args),
    /// Manage full loads: see which records disappeared, and decide on held loads.
    Load(load::Args),
    /// Read a source again from the start, alongside normal polling. The output of a corrected mapping script replaces
    /// earlier versions and rejected rows.
    Reread(reread::Args),
    /// Compare a source with the records received from it. Exit code 1 if any record never arrived.
    Audit(reread::AuditArgs),
    /// Poll a system now instead of waiting for its schedule.
    ReadNow { system: String },
    /// Stop polling a system, or accepting its pushes, until it is resumed.
    Pause(control::Decision),
    /// Resume a paused system.
    Resume(control::Decision),
    /// Run the golden samples and the checks derived from them: schema, idempotence, row order and corrupted rows.
    Test(test::Args),
    /// Generate a starter adapter from a sample file.
    New(new::NewArgs),
    /// Compare a file with the format that its adapter declares. Exit code 1 if they differ.
    Infer(new::InferArgs),
    /// Check that every source field is mapped, or ignored with a reason.
    Coverage(coverage::CoverageArgs),
    /// Check an adapter folder for errors. Shows the file, line, position and suggested fix.
    Lint(lint::Args),
    /// Generate documentation: a page per adapter with its field lineage, and a catalogue of datasets, sources and receivers.
    Docs(docs::DocsArgs),
    /// Serve a local playground that shows sample, mapping and live output side by side.
    Play(docs::PlayArgs),
}

pub(super) async fn run(global: &Global, args: Args) -> anyhow::Result<ExitCode> {
    let config = global.config()?;
    let dir = config.paths.adapters.clone();
    match args.command {
        Command::Load(args) => load::run(global, args).await,
        Command::Reread(args) => reread::run(global, &dir, args).await,
        Command::Audit(args) => reread::audit(global, &dir, args).await,
        Command::ReadNow { system } => {
            ensure_exists(&dir, &system)?;
            control::read_now(global, &system).await
        }
        Command::Pause(decision) => {
            control::set_paused(global, PauseTarget::Adapter, &decision, true, |name| ensure_exists(&dir, name)).await
        }
        Command::Resume(decision) => {
            control::set_paused(global, PauseTarget::Adapter, &decision, false, |name| ensure_exists(&dir, name)).await
        }
        Command::List(format) => list(&dir, format),
        Command::Run(args) => run::run(global, &dir, args).await,
        Command::New(args) => new::new(global, &config, &args).await,
        Command::Infer(args) => new::infer(&dir, &args),
        Command::Coverage(args) => coverage::coverage(&dir, &args),
        Command::Docs(args) => docs::docs(global, &args),
        Command::Play(args) => docs::play(global, &assets::editable_adapters(&config, &args.system)?, &args).await,
        Command::Lint(args) => lint::run(global, &dir, args).await,
        Command::Test(args) => test::run(global, &dir, &args),
    }
}

/// Fails unless `dir` contains an adapter named `system`. The adapter's files need not be valid. A path is not accepted as
/// `system`, because running processes match control requests, such as a pause, by name.
pub(super) fn ensure_exists(dir: &Path, system: &str) -> anyhow::Result<()> {
    if !system.contains('/') && spec::is_adapter(&dir.join(system)) {
        Ok(())
    } else {
        Err(unknown_adapter_error(dir, system).into())
    }
}

/// Loads the named adapter. If it does not exist, the error suggests the closest name.
pub(super) fn find(dir: &Path, system: &str) -> anyhow::Result<AdapterSpec> {
    let folder = dir.join(system);
    if spec::is_adapter(&folder) {
        return Ok(AdapterSpec::load(&folder).map_err(Faults)?);
    }
    Err(unknown_adapter_error(dir, system).into())
}

fn unknown_adapter_error(dir: &Path, system: &str) -> Fault {
    let known: Vec<String> = spec::list_all(dir).0.iter().map(|spec| spec.slug.to_string()).collect();
    let fault =
        Fault::new(NO_SUCH_ADAPTER, format!("there is no adapter `{system}`")).expected(format!("one of {}", known.join(", ")));
    fault.suggest_closest(system, &known, "set the adapters folder with paths.adapters")
}

fn list(dir: &Path, format: output::Format) -> anyhow::Result<ExitCode> {
    let (specs, faults) = spec::load_all(dir);
    let rows: Vec<_> = specs
        .iter()
        .map(|spec| {
            let objects: BTreeMap<&str, Vec<&str>> = spec
                .objects
                .iter()
                .map(|object| (object.name.as_str(), object.datasets.iter().map(|name| name.as_str()).collect()))
                .collect();
            json!({ "system": spec.slug, "name": spec.name, "owner": spec.owner, "kind": spec.kind.as_str(), "objects": objects })
        })
        .collect();
    if format.is_json() {
        output::json(&rows)?;
    } else {
        let cell = |value: &serde_json::Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        let cells = rows.iter().map(|row| [cell(&row["system"]), cell(&row["name"]), cell(&row["kind"]), cell(&row["objects"])]);
        output::say!("{}", output::table(["system", "name", "source", "objects and datasets"], cells));
    }
    output::report(&faults);
    Ok(output::exit_code_for(!faults.is_empty()))
}

/// Returns the adapter's source object (one table or file pattern) named `object` or, if that is `None`, the source object that
/// matches the file name of `input`. Fails if there is no match.
pub(super) fn select_object<'a>(spec: &'a AdapterSpec, input: &Path, object: Option<&str>) -> anyhow::Result<&'a ObjectSpec> {
    let name = input.file_name().and_then(|name| name.to_str()).unwrap_or_default();
    let found = match object {
        Some(object) => spec.object(object),
        None => sample::object_for_file(spec, name),
    };
    let known: Vec<&str> = spec.objects.iter().map(|object| object.name.as_str()).collect();
    found.ok_or_else(|| {
        Fault::new(NO_SUCH_ADAPTER, format!("`{name}` matches no object of `{}`", spec.slug))
            .hint(format!("pass --object with one of {}", known.join(", ")))
            .into()
    })
}
