//! `civilhub adapter lint`: findings with file, line and caret.

use std::{path::Path, process::ExitCode};

use miette::{GraphicalReportHandler, GraphicalTheme, LabeledSpan, MietteDiagnostic, NamedSource, Report};
use serde_json::json;

use super::coverage::{AdapterSelection, folders};
use crate::cli::{Global, output};
use adapter::spec::AdapterSpec;
use adapter_tools::lint::{self, Finding};
use db::Store;
use errors::Faults;
use model::schema::SchemaRegistry;

#[derive(clap::Args)]
pub(super) struct Args {
    #[command(flatten)]
    which: AdapterSelection,
    #[command(flatten)]
    format: output::Format,
}

/// Loads the configured schemas together with the hub's code lists.
pub(super) fn registry(global: &Global) -> anyhow::Result<SchemaRegistry> {
    Ok(runtime::registry(&global.config()?).map_err(Faults)?)
}

pub(super) async fn run(global: &Global, dir: &Path, args: Args) -> anyhow::Result<ExitCode> {
    let registry = registry(global)?;
    let store = Store::open("sqlite::memory:").await.map_err(|error| error.fault())?;
    let folders = folders(dir, &args.which)?;
    let (mut found, mut warnings) = (Vec::<Finding>::new(), Vec::new());
    for folder in &folders {
        match AdapterSpec::load(folder) {
            Ok(spec) => {
                found.extend(lint::lint(&spec, &registry, &store));
                warnings.extend(lint::key_warnings(&spec, &registry));
            }
            Err(faults) => found.extend(lint::load_error_findings(folder, faults)),
        }
    }
    if args.format.is_json() {
        let faults: Vec<_> = found.iter().map(|finding| &finding.fault).collect();
        output::json(&json!({ "adapters": folders.len(), "findings": found.len(), "faults": faults, "warnings": warnings }))?;
    } else {
        for finding in &found {
            output::say!("{}", render(finding));
        }
        for warning in &warnings {
            eprintln!("warning {warning}");
        }
        output::say!("{} adapters, {} findings", folders.len(), found.len());
    }
    Ok(output::exit_code_for(!found.is_empty()))
}

/// Formats a lint finding for the terminal, with a source excerpt if it has a span.
fn render(finding: &Finding) -> String {
    let fault = &finding.fault;
    let mut shown = MietteDiagnostic::new(fault.message.clone()).with_code(fault.code.to_string());
    let help: Vec<String> = fault.expected.iter().map(|what| format!("expected {what}")).chain(fault.hint.clone()).collect();
    if !help.is_empty() {
        shown = shown.with_help(help.join("; "));
    }
    let report = match &finding.span {
        Some(span) => {
            shown = shown.with_label(LabeledSpan::underline(span.clone()));
            Report::new(shown).with_source_code(NamedSource::new(&finding.file.name, finding.file.text.to_string()))
        }
        None => {
            shown.message = format!("{}: {}", finding.file.name, shown.message);
            Report::new(shown)
        }
    };
    let colours = std::io::IsTerminal::is_terminal(&std::io::stdout()) && std::env::var_os("NO_COLOR").is_none();
    let theme = if colours { GraphicalTheme::unicode() } else { GraphicalTheme::unicode_nocolor() };
    let mut text = String::new();
    let _ = GraphicalReportHandler::new_themed(theme).with_width(130).render_report(&mut text, report.as_ref());
    text
}
