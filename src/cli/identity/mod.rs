//! `civilhub identity match|train|review|merge|split|changes|undo|household`

pub(super) mod bench;
mod decide;
mod one_by_one;
mod review;
mod table;
mod write;

use std::{
    io::BufRead,
    path::{Path, PathBuf},
    process::ExitCode,
};

use super::Global;
use crate::bench::meter::Meter;
use errors::{Code, Fault};
use identity::linkage::{FieldMapping, Model, RawRecord, Rules, batch, input, train};

/// An input or output file of the command cannot be read or written.
pub(super) const FILE: Code = Code::new(5406);

#[derive(clap::Args)]
pub(super) struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(clap::Subcommand)]
enum Command {
    /// Find the records that belong to the same person.
    Match(Match),
    /// Train the matching weights on unlabelled records.
    Train(Train),
    /// List, show and decide review tasks about persons. On a terminal, steps through them interactively.
    Review(review::Args),
    /// Merge two persons manually. The older key survives.
    Merge(decide::Merge),
    /// Split records off a person manually.
    Split(decide::Split),
    /// List all merges and splits of a person, whoever made them.
    Changes(decide::Changes),
    /// Undo a merge or split. Receivers are notified.
    Undo(decide::Undo),
    /// Show a household with its head, members and source systems.
    Household(decide::HouseholdArgs),
}

/// Options that describe the input records.
#[derive(clap::Args)]
struct Source {
    /// Input records as NDJSON, or as CSV with the field names in its header. Use `-` for standard input. All fields are
    /// optional: record_id, system, name, id_number, birth_date, sex, address, phone. Records in an alphabetic script use
    /// given_name, surname, date_of_birth and others.
    #[arg(long)]
    input: PathBuf,
    /// File with matching rules for other fields. Default: the built-in rules that cover the most input fields.
    #[arg(long)]
    rules: Option<PathBuf>,
    /// Map field names to those in the input, as in `name=XM,id_number=SFZH`.
    #[arg(long)]
    fields: Option<String>,
}

#[derive(clap::Args)]
struct Match {
    #[command(flatten)]
    source: Source,
    /// Output CSV with record_id and cluster_id. Use `-` for standard output.
    #[arg(long)]
    output: PathBuf,
    /// Model file from `identity train`. Default: a model trained on the input, or the built-in model for small inputs and
    /// with --one-by-one.
    #[arg(long)]
    model: Option<PathBuf>,
    /// Write the matches that need manual review to this file, strongest first.
    #[arg(long)]
    review: Option<PathBuf>,
    /// Write the evidence for each record's match to OUTPUT.explain.ndjson.
    #[arg(long)]
    explain: bool,
    /// Match as a running hub would if the records arrived in this order. Uses its own database in the temporary folder.
    #[arg(long, conflicts_with_all = ["rules", "explain"])]
    one_by_one: bool,
}

#[derive(clap::Args)]
struct Train {
    #[command(flatten)]
    source: Source,
    /// Output file for the model, as TOML. Use `-` for standard output.
    #[arg(long, default_value = "-")]
    output: PathBuf,
    /// Name of the model. Default: derived from its contents.
    #[arg(long)]
    name: Option<String>,
}

pub(super) async fn run(global: &Global, args: Args) -> anyhow::Result<ExitCode> {
    match &args.command {
        Command::Match(args) => args.check_files()?,
        Command::Train(args) => args.source.check_not_overwritten(None, &args.output)?,
        _ => {}
    }
    match args.command {
        Command::Review(args) => return review::run(global, args).await,
        Command::Merge(args) => return decide::merge(global, args).await,
        Command::Split(args) => return decide::split(global, args).await,
        Command::Changes(args) => return decide::changes(global, args).await,
        Command::Undo(args) => return decide::undo(global, args).await,
        Command::Household(args) => return decide::household(global, args).await,
        Command::Match(args) if args.one_by_one => {
            let (rules, raws) = args.source.read()?;
            let model = args.model.as_deref().map_or_else(Model::built_in, model)?;
            one_by_one::run(&rules, &model, &raws, &args.output, args.review.as_deref()).await?;
        }
        Command::Match(args) => link(&args)?,
        Command::Train(args) => {
            let (rules, raws) = args.source.read()?;
            let model = train::train(&rules, &batch::stated(&rules, &raws), args.name.as_deref())?;
            write::text(&args.output, &model.text())?;
            eprintln!("model {} from {} records ({})", model.version, model.records, model.method);
        }
    }
    Ok(ExitCode::SUCCESS)
}

fn link(args: &Match) -> anyhow::Result<()> {
    let (rules, raws) = args.source.read()?;
    let meter = Meter::start();
    let stated = batch::stated(&rules, &raws);
    let model = match &args.model {
        Some(path) => model(path)?,
        None => train::fit(&rules, &stated)?,
    };
    let clusters = batch::cluster_stated(&rules, &model, &raws, stated)?;
    let measure = meter.stop(raws.len() as u64);
    write::clusters(&args.output, &raws, &clusters)?;
    if let Some(path) = &args.review {
        write::questions(path, &raws, &clusters)?;
    }
    if args.explain {
        write::explanations(&args.output, &raws, &clusters)?;
    }
    let (persons, review_tasks) = (clusters.members().len(), clusters.engine.questions.len());
    let rate = 1e6 / measure.cpu_seconds_per_million;
    let records = raws.len();
    eprintln!(
        "{records} records, {persons} persons, {review_tasks} review tasks; {rate:.0} records per CPU-second; model {}",
        model.version
    );
    Ok(())
}

impl Match {
    /// Fails if an output file would overwrite an input file or another output file.
    fn check_files(&self) -> Result<(), Fault> {
        let explanations = self.explain.then(|| write::explanations_beside(&self.output));
        let results: Vec<&PathBuf> = [&self.output].into_iter().chain(&self.review).chain(&explanations).collect();
        for (index, result) in results.iter().enumerate() {
            self.source.check_not_overwritten(self.model.as_deref(), result)?;
            if results[..index].iter().any(|earlier| write::will_be_same(earlier, result)) {
                let fault =
                    Fault::new(FILE, "two outputs would be written to the same file").in_file(result.display().to_string());
                return Err(fault.hint("give each output its own file"));
            }
        }
        Ok(())
    }
}

impl Source {
    /// Fails if `output` would overwrite the input records, the rules or the model.
    fn check_not_overwritten(&self, model: Option<&Path>, output: &Path) -> Result<(), Fault> {
        let input = if self.input == Path::new("-") { Path::new("/dev/stdin") } else { self.input.as_path() };
        for (kind, source) in [("input", Some(input)), ("rules", self.rules.as_deref()), ("model", model)] {
            if source.is_some_and(|source| write::is_same(source, output)) {
                let fault = Fault::new(FILE, format!("the output would overwrite the {kind}"));
                return Err(fault.in_file(output.display().to_string()).hint("choose another output file"));
            }
        }
        Ok(())
    }

    fn read(&self) -> anyhow::Result<(Rules, Vec<RawRecord>)> {
        let mut reader = super::input::records(&self.input).map_err(|error| fault(&self.input, &error))?;
        let start = reader.fill_buf().map_err(|error| fault(&self.input, &error))?;
        let table = table::Table::detect(start);
        let rules = match (&self.rules, &table) {
            (Some(path), _) => Rules::parse(&text(path)?).map_err(|fault| fault.in_file(path.display().to_string()))?,
            (None, Some(table)) => table.rules()?,
            (None, None) => input::detect_rules(start)?,
        };
        let names = FieldMapping::new(&rules, self.fields.as_deref())?;
        let file = self.input.display().to_string();
        let input = match &table {
            Some(table) => table.read(&names, reader),
            None => names.read(reader),
        };
        let input = input.map_err(|fault| fault.in_file(&file))?;
        for fault in input.faults.into_iter().chain(names.unused_mapping_warnings(&input.raws)) {
            eprintln!("{}", fault.in_file(&file));
        }
        if input.skipped > 0 {
            eprintln!("{} lines were skipped, and the others are matched", input.skipped);
        }
        Ok((rules, input.raws))
    }
}

fn model(path: &Path) -> Result<Model, Fault> {
    Model::parse(&text(path)?).map_err(|fault| fault.in_file(path.display().to_string()))
}

fn text(path: &Path) -> Result<String, Fault> {
    files::text_file::read(path).map_err(|error| fault(path, &error))
}

pub(super) fn fault(path: &Path, error: &std::io::Error) -> Fault {
    Fault::new(FILE, format!("the file cannot be read or written: {}", super::input::describe_io_error(error)))
        .in_file(path.display().to_string())
}
