//! `civilhub settle quote --input FILE`

use std::{path::PathBuf, process::ExitCode};

use serde::Serialize;
use serde_json::Value;

use super::{
    super::{Global, output},
    input::{read, records},
};
use errors::Fault;
use model::clock;
use settlement::{
    case::{AidCase, Quote},
    policy::Policy,
};

#[derive(clap::Args)]
pub(super) struct Args {
    /// File with one case, an array of cases, an object with the array under `cases`, or one case per line. Use `-` for
    /// standard input.
    #[arg(long)]
    input: PathBuf,
    /// Policy file. Default: config/policies/medical-aid.json.
    #[arg(long)]
    policy: Option<PathBuf>,
}

/// One output line: the quote or error for one case.
#[derive(Serialize)]
struct QuoteLine<'a> {
    /// The 1-based position of the case in the input.
    case: usize,
    #[serde(skip_serializing_if = "Option::is_none")]
    name: Option<&'a str>,
    #[serde(flatten, skip_serializing_if = "Option::is_none")]
    quote: Option<&'a Quote>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<&'a Fault>,
}

pub(super) fn run(global: &Global, args: &Args) -> anyhow::Result<ExitCode> {
    let policy = match &args.policy {
        Some(path) if !path.is_file() => {
            return Err(Fault::new(settlement::BAD_POLICY, "there is no such file").in_file(path.display().to_string()).into());
        }
        Some(path) => Policy::load(path)?,
        None => Policy::load(&global.config()?.paths.policies.join("medical-aid.json"))?,
    };
    if policy.is_example() {
        output::print_stderr(format_args!(
            "these quotes use the example policy `{}`, which is never used for settlements",
            policy.version
        ));
    }
    let (bytes, today) = (read(&args.input)?, clock::today());
    let mut has_errors = false;
    for (index, (case, parse_error)) in records(&bytes)?.enumerate() {
        let quoted = parse_error.map_or_else(|| AidCase::read(&case, &policy)?.quote(&policy, today), Err);
        has_errors |= quoted.is_err();
        let name = case.get("name").and_then(Value::as_str);
        let line = QuoteLine { case: index + 1, name, quote: quoted.as_ref().ok(), error: quoted.as_ref().err() };
        output::say!("{}", serde_json::to_string(&line)?);
    }
    Ok(output::exit_code_for(has_errors))
}
