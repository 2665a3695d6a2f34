//! `civilhub adapter new|infer`

use std::{
    path::{Path, PathBuf},
    process::ExitCode,
};

use serde_json::{Value, json};

use super::{find, lint::registry, select_object};
use crate::cli::{Global, output};
use adapter_tools::{infer, scaffold};
use errors::{Fault, Faults};
use settings::Config;
use sources::live;

/// The options that name a sample.
#[derive(clap::Args)]
pub(in crate::cli) struct SampleArgs {
    /// A sample file, or the URL of the system's database or JSON API: `postgres://…`, `odbc:…`, `https://…`. The source is
    /// inspected, never copied. `${NAME}` is replaced with the value of that variable.
    #[arg(long, value_name = "FILE|ADDRESS")]
    from: String,
    /// Database tables to read. Optional if the database has only one table.
    #[arg(long, value_delimiter = ',')]
    table: Vec<String>,
    /// SQL dialect, if it cannot be determined from the URL or the driver.
    #[arg(long)]
    dialect: Option<String>,
    /// Name of the variable that contains the API token.
    #[arg(long, value_name = "NAME")]
    token: Option<String>,
    /// HTTP header for the token. Default: `authorization`.
    #[arg(long, value_name = "HEADER", requires = "token")]
    token_header: Option<String>,
    /// Column layout of a fixed-width file: NAME:BYTES,NAME:BYTES
    #[arg(long, value_name = "LAYOUT")]
    fixed: Option<String>,
}

impl SampleArgs {
    /// Samples the live source, or returns `None` if the sample is a file.
    pub async fn fetch(&self, config: &Config, slug: &str) -> anyhow::Result<Option<live::SourceSample>> {
        if !live::is_source_url(&self.from) {
            return Ok(None);
        }
        let request = live::SampleRequest {
            slug,
            url: &self.from,
            dialect: self.dialect.as_deref(),
            tables: &self.table,
            token: self.token.as_deref(),
            token_header: self.token_header.as_deref(),
        };
        Ok(Some(live::sample_source(&request, &config.env).await.map_err(Faults)?))
    }

    pub fn request<'a>(&'a self, slug: &'a str, live: Option<&'a live::SourceSample>) -> scaffold::ScaffoldRequest<'a> {
        let from = live.map_or_else(|| scaffold::From::File(Path::new(&self.from)), scaffold::From::Live);
        scaffold::ScaffoldRequest { slug, from, name: None, owner: None, dataset: None, fixed: self.fixed.as_deref() }
    }
}

#[derive(clap::Args)]
pub(super) struct NewArgs {
    /// Slug of the system, used as the name of the new folder.
    slug: String,
    #[command(flatten)]
    sample: SampleArgs,
    /// Dataset to map to. Default: the best match.
    #[arg(long)]
    dataset: Option<String>,
    /// Chinese name of the system.
    #[arg(long)]
    name: Option<String>,
    /// Unit of the department that owns the system.
    #[arg(long)]
    owner: Option<String>,
    #[command(flatten)]
    format: output::Format,
}

pub(super) async fn new(global: &Global, config: &Config, args: &NewArgs) -> anyhow::Result<ExitCode> {
    let folder = assets::overlay::writable(config, &config.paths.adapters, "adapters")?;
    if !folder.join(&args.slug).exists() {
        // A draft must not silently replace a built-in adapter.
        scaffold::new_folder(&config.paths.adapters, &args.slug)?;
    }
    let sample = args.sample.fetch(config, &args.slug).await?;
    let request = scaffold::ScaffoldRequest {
        name: args.name.as_deref(),
        owner: args.owner.as_deref(),
        dataset: args.dataset.as_deref(),
        ..args.sample.request(&args.slug, sample.as_ref())
    };
    let generated = scaffold::make(&folder, &registry(global)?, &request).map_err(Faults)?;
    if let Some(warning) = crate::cli::check::reserved_name_warning(&args.slug) {
        output::print_stderr(format_args!("warning: {warning}"));
    }
    let variables = sample.map(|sample| sample.variables).unwrap_or_default();
    if args.format.is_json() {
        let objects: Vec<_> = generated.objects.iter().map(object_json).collect();
        let mut result = objects.first().cloned().unwrap_or_default();
        result["folder"] = json!(generated.dir);
        result["no_sample"] = json!(generated.no_sample);
        result["variable"] = json!(variables.first());
        result["variables"] = json!(variables);
        result["objects"] = objects.into();
        output::json(&result)?;
        return Ok(ExitCode::SUCCESS);
    }
    for object in &generated.objects {
        let encoding = object.form.option("encoding").unwrap_or("-");
        let name = if generated.objects.len() > 1 { format!(" {}", object.name) } else { String::new() };
        output::say!(
            "{}{name}: {}, {encoding}; proposed dataset `{}`",
            generated.dir.display(),
            object.form.format,
            object.dataset
        );
        let columns = object.columns.iter();
        let cells = columns.map(|column| [column.path.to_string(), column.kind.text(), format!("{} %", column.share)]);
        output::say!("{}", output::table(["column", "holds", "share"], cells));
        for name in &object.missing {
            output::say!("to do: the dataset requires `{name}`, but no column matches it");
        }
        if !object.unmapped.is_empty() {
            output::say!("to do: not mapped yet: {}", object.unmapped.join(", "));
        }
        object.to_do.iter().for_each(|to_do| output::say!("to do: {to_do}"));
    }
    for variable in &variables {
        let secret_kind = if variable.ends_with("PASSWORD") { "password" } else { "token or key" };
        output::say!(
            "to do: the {secret_kind} was not saved: set `{variable}` in `[env]` of the configuration or in the environment"
        );
    }
    if let Some(fault) = &generated.no_sample {
        output::report(std::slice::from_ref(fault));
    }
    let slug = &args.slug;
    output::say!(
        "next: review the mapping script, then run `civilhub adapter lint {slug}`, `civilhub adapter play {slug}` and \
         `civilhub adapter test {slug}`"
    );
    Ok(ExitCode::SUCCESS)
}

fn object_json(object: &scaffold::Object) -> Value {
    let columns = object.columns.iter();
    let columns: Vec<_> = columns
        .map(|column| json!({ "column": column.path.to_string(), "holds": column.kind.text(), "percent": column.share }))
        .collect();
    json!({
        "object": object.name, "format": object.form.format, "options": object.form.options, "bom": object.form.bom,
        "dataset": object.dataset, "columns": columns, "missing": object.missing, "unmapped": object.unmapped,
        "to_do": object.to_do,
    })
}

#[derive(clap::Args)]
pub(super) struct InferArgs {
    system: String,
    /// A file from the system.
    #[arg(long)]
    input: PathBuf,
    /// Adapter object to compare with. Default: the object that matches the file name.
    #[arg(long)]
    object: Option<String>,
    #[command(flatten)]
    format: output::Format,
}

pub(super) fn infer(dir: &Path, args: &InferArgs) -> anyhow::Result<ExitCode> {
    let spec = find(dir, &args.system)?;
    let object = select_object(&spec, &args.input, args.object.as_deref())?;
    let drifts = infer::infer(&spec, object, &args.input).map_err(Faults)?;
    if args.format.is_json() {
        output::json(&json!({ "system": spec.slug, "object": object.name, "drift": drifts }))?;
    } else {
        output::say!("--- {} {} as declared\n+++ {}", spec.slug, object.name, args.input.display());
        for drift in &drifts {
            for (sign, value) in [('-', &drift.declared), ('+', &drift.found)] {
                if let Some(value) = value {
                    output::say!("{sign} {}: {value}", drift.what);
                }
            }
        }
    }
    let points = drifts.iter().filter(|drift| drift.is_fault()).count();
    if points > 0 {
        let fault = Fault::new(infer::DRIFT, format!("the file differs from the adapter in {points} places"));
        output::report(&[fault.hint("correct adapter.toml and the mapping script, or ask the sender")]);
    }
    Ok(output::exit_code_for(points > 0))
}
