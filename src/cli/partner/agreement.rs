//! `civilhub partner agreement`: prints a draft agreement on a dataset, to be appended to a partner file.

use std::process::ExitCode;

use crate::cli::{Global, output};
use errors::Faults;
use model::{clock, schema::Kind};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// One of `civilhub schema list`, without its version.
    dataset: String,
    /// What the partner may use the data for, such as statistics.
    #[arg(long)]
    purpose: String,
    /// The law, rule or contract that allows the sharing.
    #[arg(long)]
    legal_basis: String,
}

pub(super) fn run(global: &Global, args: &Args) -> anyhow::Result<ExitCode> {
    let registry = runtime::registry(&global.config()?).map_err(Faults)?;
    let dataset = &args.dataset;
    let schema = registry.latest(&dataset.as_str().into()).map_or_else(|| registry.require(&format!("{dataset}/v1")), Ok)?;
    let (quote, today) = (|text: &str| toml::Value::from(text), clock::today());
    output::say!("\n[[agreement]]\nid = {}\ndataset = {}", quote(&format!("{dataset}-{}", args.purpose)), quote(dataset));
    output::say!("purpose = {}\nlegal_basis = {}", quote(&args.purpose), quote(&args.legal_basis));
    output::say!("valid_from = \"{}\"\nvalid_to = \"{}-12-31\"", clock::iso_date(today), today.year());
    output::say!("# Narrow this to the partner's county or prefecture.\ndivisions = [\"22\"]");
    output::say!("[agreement.fields]\n# Personal data is commented out. Add only the fields that the purpose needs.");
    for field in schema.fields.iter().filter(|field| field.leaf) {
        let path = field.pointer.split('/').filter(|name| !matches!(*name, "" | "*")).collect::<Vec<_>>().join(".");
        let (mark, form) = match field.sensitivity {
            0 | 1 => ("", "plain"),
            _ if field.kind == Kind::String && field.filled_by.is_none() => ("# ", "masked"),
            _ => ("# ", "plain"),
        };
        output::say!("{mark}{} = \"{form}\"  # {}", quote(&path), field.name_zh.replace(char::is_control, " "));
    }
    Ok(ExitCode::SUCCESS)
}
