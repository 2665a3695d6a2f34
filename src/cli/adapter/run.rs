//! `civilhub adapter run`: a dry run of an adapter on a file or on live rows.

use std::{
    path::{Path, PathBuf},
    process::ExitCode,
    time::Duration,
};

use serde_json::json;

use super::{find, lint, select_object};
use crate::cli::{Global, output};
use adapter::{
    event::EventMaker,
    sample,
    spec::{AdapterSpec, FileNameCache, ObjectSpec, SourceKind},
};
use adapter_tools::{conformance, shared_keys::SharedKeys};
use db::Store;
use errors::{Code, Fault, Faults};
use mapping::{MapRuntime, Row};
use model::{china::keyed_hash::KeyedHash, clock, schema::SchemaRegistry};
use settings::{Config, keys::Keys};
use sources::{ObjectOptions, SourceContext};

/// The system cannot be queried with `--live`, because it pushes its data or sends files.
pub const NOT_QUERYABLE: Code = Code::new(1027);

/// Timeout for fetching the sample rows of one object.
const SAMPLE_TIMEOUT: Duration = Duration::from_secs(120);

#[derive(clap::Args)]
#[command(group(clap::ArgGroup::new("rows").required(true).args(["input", "live"])))]
pub(super) struct Args {
    system: String,
    /// A file from the system.
    #[arg(long)]
    input: Option<PathBuf>,
    /// Adapter object to run. Default: the object that matches the file name, or all objects with `--live`.
    #[arg(long)]
    object: Option<String>,
    /// Query the system's database or API instead of reading a file.
    #[arg(long)]
    live: bool,
    /// Maximum number of rows per object.
    #[arg(long, default_value_t = 20, requires = "live", value_parser = clap::value_parser!(u32).range(1..=10_000))]
    limit: u32,
}

pub(super) async fn run(global: &Global, dir: &Path, args: Args) -> anyhow::Result<ExitCode> {
    let config = global.config();
    let keys = config.as_ref().map(Config::key_file).ok().filter(|file| file.is_file());
    let keys = keys.map_or_else(|| Ok(Keys::dry_run()), |file| Keys::load(&file))?;
    let (spec, registry) = (find(dir, &args.system)?, lint::registry(global)?);
    let mut mapping = Mapping::new(spec, &keys, registry);
    match args.input {
        Some(input) => tokio::task::spawn_blocking(move || mapping.file(&input, args.object.as_deref())).await?,
        None => mapping.live(&config?, args.object.as_deref(), args.limit as usize).await,
    }
}

/// Fails for a system that pushes its rows or sends files.
pub(in crate::cli) fn ensure_queryable(spec: &AdapterSpec) -> Result<(), Fault> {
    if spec.kind == SourceKind::File || spec.kind.is_sent() {
        let message = format!("`{}` cannot be queried, because it pushes its rows or sends files", spec.slug);
        return Err(Fault::new(NOT_QUERYABLE, message).hint("pass a file or request body that it sent to `adapter run --input`"));
    }
    Ok(())
}

/// The state of a dry run, which maps rows and prints the resulting events and errors.
struct Mapping {
    spec: AdapterSpec,
    registry: SchemaRegistry,
    maker: EventMaker,
    runtime: MapRuntime,
    name: FileNameCache,
    bookdate: String,
    shared: SharedKeys,
    has_errors: bool,
}

impl Mapping {
    fn new(spec: AdapterSpec, keys: &Keys, registry: SchemaRegistry) -> Self {
        let hash = KeyedHash::new(&keys.hmac);
        let (maker, runtime) = (EventMaker::from_keys(spec.slug.clone(), keys), MapRuntime::new(&hash, clock::now()));
        Self {
            spec,
            registry,
            maker,
            runtime,
            name: FileNameCache::default(),
            bookdate: clock::iso_date(clock::today()),
            shared: SharedKeys::default(),
            has_errors: false,
        }
    }

    fn report_errors(&mut self, faults: &[Fault]) {
        self.has_errors |= !faults.is_empty();
        output::fault_lines(faults);
    }

    fn row(&mut self, object: &ObjectSpec, row: &Row) {
        let mapped =
            object.mapper.run(&mut self.runtime, row).and_then(|outputs| self.spec.apply_counter(&mut self.name, row, outputs));
        match mapped {
            Ok(outputs) => {
                for output in outputs {
                    // Print the event even if the router would reject it.
                    let faults = conformance::faults_of(&self.registry, &output).into_iter();
                    self.report_errors(
                        &faults.map(|fault| fault.in_file(row.file.as_str()).at_row(row.number)).collect::<Vec<_>>(),
                    );
                    let event = self.maker.make(output, row, &self.bookdate);
                    self.shared.see(&event, row.number);
                    output::say!("{}", String::from_utf8_lossy(&event.to_bytes()));
                    output::exit_if_stdout_closed(self.has_errors);
                }
            }
            Err(faults) => self.report_errors(&faults),
        }
    }

    fn file(&mut self, input: &Path, object: Option<&str>) -> anyhow::Result<ExitCode> {
        let spec = self.spec.clone();
        let (is_chosen, object) = (object.is_some(), select_object(&spec, input, object)?);
        let file = input.file_name().unwrap_or_default().to_string_lossy().to_lowercase();
        let others = spec.objects.iter().filter(|other| other.name != object.name && sample::is_file_of(other, &file));
        let others: Vec<&str> = others.map(|other| other.name.as_str()).collect();
        if !is_chosen && !others.is_empty() {
            output::print_stderr(format_args!(
                "{}",
                json!({ "unread": others, "message": "these objects also read this file: pass --object to run one" })
            ));
        }
        let each = |row: Result<Row, Vec<Fault>>| match row {
            Ok(row) => self.row(object, &row),
            Err(faults) => self.report_errors(&faults),
        };
        match sample::stream(&spec, object, input, each) {
            Ok(sample::RowCounts { skipped: passed_over, hidden }) => {
                let notes = [
                    (
                        passed_over,
                        json!({ "passed_over": passed_over, "message": "totals and remarks are skipped because they are not records" }),
                    ),
                    (hidden, json!({ "hidden_rows": hidden, "message": "hidden rows are read like visible rows" })),
                ];
                notes.iter().filter(|(rows, _)| *rows > 0).for_each(|(_, note)| output::print_stderr(format_args!("{note}")));
            }
            Err(faults) => self.report_errors(&faults),
        }
        Ok(self.end())
    }

    /// Ends an adapter dry run, and returns exit code 1 if it reported any error. Warns if rows have the same record key but
    /// different content. That is not an error, because a source may list several versions of one record.
    fn end(&self) -> ExitCode {
        if !self.shared.found().is_empty() {
            let message = "several rows have the same key but different content, so receivers keep only one of them. If they are not \
                 versions of one record, choose another key";
            output::print_stderr(format_args!("{}", json!({ "shared_keys": self.shared.found(), "message": message })));
        }
        output::exit_code_for(self.has_errors)
    }

    /// Fetches up to `limit` rows from the live system, as in the hub's first poll, and prints the mapped events and errors.
    /// Reads the source object (table or API endpoint) named `object`, or all of them if it is `None`.
    async fn live(&mut self, config: &Config, object: Option<&str>, limit: usize) -> anyhow::Result<ExitCode> {
        let spec = self.spec.clone();
        ensure_queryable(&spec)?;
        if let Some(name) = object.filter(|name| spec.object(name).is_none()) {
            select_object(&spec, Path::new(""), Some(name))?;
        }
        let wanted: Vec<&ObjectSpec> = spec.objects.iter().filter(|one| object.is_none_or(|name| one.name == name)).collect();
        let objects: Vec<ObjectOptions> = wanted.iter().copied().map(ObjectOptions::from).collect();
        let context =
            SourceContext { store: Store::open("sqlite::memory:").await?, inbox: config.inbox(), env: config.env.clone() };
        let sources = sources::open(&spec.slug, &spec.source, &objects, &context).map_err(Faults)?;
        for (object, (name, mut source)) in wanted.iter().zip(sources) {
            match tokio::time::timeout(SAMPLE_TIMEOUT, source.preview(limit)).await {
                Ok(Ok(batch)) => {
                    batch.rows.iter().for_each(|row| self.row(object, row));
                    batch.bad.iter().for_each(|bad| self.report_errors(&bad.faults));
                }
                Ok(Err(error)) => self.report_errors(&[error.fault()]),
                Err(_) => {
                    let fault = Fault::new(
                        sources::UNREACHABLE,
                        format!("`{name}` returned no row within {} s", SAMPLE_TIMEOUT.as_secs()),
                    );
                    self.report_errors(&[fault.hint("add an index on the watermark column")]);
                }
            }
        }
        Ok(self.end())
    }
}
