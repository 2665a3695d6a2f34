//! `civilhub schema new|list|validate|diff`

use std::{
    path::{Path, PathBuf},
    process::ExitCode,
    sync::Arc,
};

use serde_json::{Value, json};

use super::{Global, adapter::new::SampleArgs, input, output};
use adapter::{sample::INPUT_UNREADABLE, spec};
use adapter_tools::scaffold;
use errors::{Code, Fault, Faults};
use files::json::{self, Limits};
use model::schema::{self, SchemaRegistry};
use runtime::HubDefinitions;
use settings::keys::Keys;

/// The new schema version rejects records that the old one accepted, or removes something that receivers rely on.
pub const INCOMPATIBLE: Code = Code::new(1010);

#[derive(clap::Args)]
pub(super) struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(clap::Subcommand)]
enum Command {
    /// Draft a new dataset from a sample file or a table.
    New {
        /// Name of the dataset, such as night-stay.
        dataset: String,
        /// Chinese name of the dataset.
        #[arg(long)]
        name: Option<String>,
        #[command(flatten)]
        sample: SampleArgs,
    },
    /// List all datasets with their version, fields and person references.
    List(output::Format),
    /// Validate NDJSON records against a schema. Prints each error as a JSON line on standard error.
    Validate {
        /// Dataset and major version, e.g. person/v1
        schema: String,
        /// NDJSON file with one record per line. Use `-` for standard input.
        input: PathBuf,
    },
    /// Compare two versions of a schema file, and check that the new one is compatible.
    Diff {
        old: PathBuf,
        new: PathBuf,
        #[command(flatten)]
        format: output::Format,
    },
}

pub(super) async fn run(global: &Global, args: Args) -> anyhow::Result<ExitCode> {
    match args.command {
        Command::New { dataset, name, sample } => Box::pin(new(global, &dataset, name.as_deref(), &sample)).await,
        Command::Diff { old, new, format } => diff(global, &old, &new, format),
        Command::List(format) => list(&registry(global)?, format),
        Command::Validate { schema, input } => validate(&registry(global)?, &schema, &input),
    }
}

async fn new(global: &Global, dataset: &str, name: Option<&str>, sample: &SampleArgs) -> anyhow::Result<ExitCode> {
    let config = global.config()?;
    scaffold::new_folder(&config.paths.schemas, dataset)?;
    let live = sample.fetch(&config, dataset).await?;
    let request = scaffold::ScaffoldRequest { name, ..sample.request(dataset, live.as_ref()) };
    let folder = assets::overlay::writable(&config, &config.paths.schemas, "schemas")?;
    let (file, fields) = scaffold::schema::make(&folder, &registry(global)?, &request).map_err(Faults)?;
    let cells = fields.iter().map(|(name, field)| {
        [name.clone(), field["x-name"].as_str().unwrap_or_default().to_owned(), field["x-sensitivity"].to_string()]
    });
    output::say!("{}\n{}", file.display(), output::table(["field", "name", "sensitivity"], cells));
    output::say!("to do: review the field names and sensitivities, and list the mandatory fields in `required`");
    output::say!(
        "next: `civilhub adapter new <system> --dataset {dataset} --from …` and `civilhub partner agreement {dataset} …`"
    );
    Ok(ExitCode::SUCCESS)
}

fn registry(global: &Global) -> anyhow::Result<SchemaRegistry> {
    Ok(runtime::registry(&global.config()?).map_err(Faults)?)
}

/// Loads partners and adapter settings without compiling mapping scripts. The settings already name each adapter's datasets.
fn load_definitions(global: &Global) -> anyhow::Result<HubDefinitions> {
    let config = global.config()?;
    let definitions = HubDefinitions::of_partners(&config, &Keys::dry_run()).map_err(Faults)?;
    match spec::list_all(&config.paths.adapters) {
        (adapters, faults) if faults.is_empty() => {
            Ok(HubDefinitions { adapters: adapters.into_iter().map(Arc::new).collect(), ..definitions })
        }
        (_, faults) => Err(Faults(faults).into()),
    }
}

fn list(registry: &SchemaRegistry, format: output::Format) -> anyhow::Result<ExitCode> {
    let rows: Vec<Value> = registry
        .iter()
        .map(|schema| json!({ "schema": schema.id(), "title": schema.title, "fields": schema.fields.len(), "persons": schema.persons.len() }))
        .collect();
    if format.is_json() {
        output::json(&rows)?;
    } else {
        let text = |row: &Value, field: &str| row[field].as_str().map_or_else(|| row[field].to_string(), str::to_owned);
        let cells = rows.iter().map(|row| [text(row, "schema"), text(row, "title"), text(row, "fields"), text(row, "persons")]);
        output::say!("{}", output::table(["schema", "title", "fields", "person references"], cells));
    }
    Ok(ExitCode::SUCCESS)
}

pub(super) fn unreadable(file: &Path, error: &std::io::Error) -> Fault {
    Fault::new(INPUT_UNREADABLE, format!("the file cannot be read: {}", input::describe_io_error(error)))
        .in_file(file.display().to_string())
}

fn validate(registry: &SchemaRegistry, schema: &str, file: &Path) -> anyhow::Result<ExitCode> {
    let (schema, limits) = (registry.require(schema)?, Limits::default());
    let (mut valid, mut invalid) = (0_u64, 0_u64);
    let read = input::lines(file, limits.bytes as u64, |row, line| {
        let faults = match json::strict(line, &limits) {
            Ok(record) => schema.validate(&record),
            Err(faults) => faults,
        };
        if faults.is_empty() {
            valid += 1
        } else {
            invalid += 1
        }
        output::fault_lines(&faults.into_iter().map(|fault| fault.at_row(row)).collect::<Vec<_>>());
    });
    read.map_err(|error| unreadable(file, &error))?;
    output::say!("{valid} good, {invalid} bad");
    Ok(output::exit_code_for(invalid > 0))
}

fn diff(global: &Global, old: &Path, new: &Path, format: output::Format) -> anyhow::Result<ExitCode> {
    let read = |path: &Path| -> anyhow::Result<Value> {
        let text = input::text(path).map_err(|error| unreadable(path, &error))?;
        Ok(json::strict(text.as_bytes(), &Limits::default())
            .map_err(|faults| Faults(faults.into_iter().map(|fault| fault.in_file(path.display().to_string())).collect()))?)
    };
    let (before, after) = (read(old)?, read(new)?);
    let dataset = before["$id"].as_str().and_then(|id| id.split('/').next()).unwrap_or_default().to_owned();
    let folder = global.config()?.paths.schemas;
    let inline = |file: &Value| schema::inline::inlined(&folder, file).filter(|_| dataset != "common");
    // Inline references in both versions or in neither, because the new one may refer to definitions added by the same
    // change.
    let changes =
        inline(&before).zip(inline(&after)).map_or_else(|| schema::diff(&before, &after), |(old, new)| schema::diff(&old, &new));
    let affected = affected_by(&load_definitions(global)?, &dataset);
    if format.is_json() {
        output::json(&json!({ "dataset": dataset, "changes": changes, "adapters": affected.0, "partners": affected.1 }))?;
    } else {
        for change in &changes {
            output::say!("{}", serde_json::to_string(change)?);
        }
        output::say!("adapters: {}; partners: {}", affected.0.join(", "), affected.1.join(", "));
    }
    if changes.iter().all(|change| change.compatible) {
        return Ok(ExitCode::SUCCESS);
    }
    let hint = schema::registry::COMPATIBILITY_HINT;
    output::report(&[Fault::new(INCOMPATIBLE, "the new schema rejects records that the old one accepted").hint(hint)]);
    Ok(ExitCode::FAILURE)
}

/// Returns the slugs of the adapters that produce `dataset`, and the slugs of the partners that have an agreement for it.
fn affected_by(definitions: &HubDefinitions, dataset: &str) -> (Vec<String>, Vec<String>) {
    let adapters = definitions
        .adapters
        .iter()
        .filter(|spec| spec.objects.iter().any(|object| object.datasets.iter().any(|name| name.as_str() == dataset)));
    let partners = definitions
        .agreements
        .partners()
        .iter()
        .filter(|partner| partner.agreements.iter().any(|agreement| agreement.dataset == dataset));
    (adapters.map(|spec| spec.slug.to_string()).collect(), partners.map(|partner| partner.slug.clone()).collect())
}
