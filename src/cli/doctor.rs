//! `civilhub doctor`

use std::{collections::BTreeMap, process::ExitCode, sync::Arc};

use super::{Global, output};
use crate::repository;
use adapter::spec::{self, AdapterSpec};
use adapter_tools::infer::{self, Drift};
use doctor::{Category, Finding, Status};

#[derive(clap::Args)]
pub(super) struct Args {
    /// Check before installation, when tables, keys and queues need not exist yet.
    #[arg(long)]
    pre: bool,
    /// Instead, test this system's adapter against its database or API. The source is only read, and the report has no values.
    #[arg(long, value_name = "SYSTEM", conflicts_with = "pre")]
    source: Option<String>,
    /// The number of rows that `--source` reads from each table or endpoint.
    #[arg(long, default_value_t = 1_000, requires = "source", value_parser = clap::value_parser!(u32).range(1..=10_000))]
    rows: u32,
    #[command(flatten)]
    format: output::Format,
}

pub(super) async fn run(global: &Global, args: Args) -> anyhow::Result<ExitCode> {
    let findings = match &args.source {
        Some(system) => Box::pin(super::doctor_source::examine(global, system, args.rows as usize)).await?,
        None => Box::pin(examine_hub(global, args.pre)).await,
    };
    if args.format.is_json() {
        output::json(&findings)?;
    } else {
        output::say!("{}", output::table(["status", "code", "category", "message", "what to do"], findings.iter().map(row)));
        let count = |status| findings.iter().filter(|finding| finding.status == status).count();
        output::say!("{} ok, {} warnings, {} errors", count(Status::Ok), count(Status::Warn), count(Status::Fail));
    }
    Ok(output::exit_code_for(findings.iter().any(|finding| finding.status == Status::Fail)))
}

async fn examine_hub(global: &Global, pre: bool) -> Vec<Finding> {
    let mut findings = doctor::examine(global.config.as_deref(), global.data.as_deref(), pre).await;
    // Skip this check if the database is unavailable, to avoid a second timeout.
    if !pre && !findings.iter().any(|finding| finding.code == doctor::STORE_AWAY) {
        findings.extend(drifts(global).await);
    }
    findings
}

/// Returns schema drift warnings: columns in a source system's latest data that its adapter does not know, and columns that
/// disappeared. Returns nothing before the hub's first run, or if the database cannot be opened.
async fn drifts(global: &Global) -> Vec<Finding> {
    let Ok((config, store)) = global.store().await else { return Vec::new() };
    // Ignore errors here, because missing tables are already reported as a finding.
    let systems = repository::systems_with_columns(&store).await.unwrap_or_default();
    if systems.is_empty() {
        return Vec::new();
    }
    let read = move || {
        let all = spec::list_all(&config.paths.adapters).0.into_iter();
        let adapters: Vec<Arc<AdapterSpec>> = all.filter(|spec| systems.contains(&spec.slug.to_string())).map(Arc::new).collect();
        let known: BTreeMap<_, _> = adapters.iter().map(|spec| (spec.slug.to_string(), infer::known(spec))).collect();
        (adapters, known)
    };
    let Ok((adapters, known)) = tokio::task::spawn_blocking(read).await else { return Vec::new() };
    let drifts = infer::source_drift(&store, &adapters, &known).await.unwrap_or_default();
    let finding = |(system, (object, drift)): (&String, &(String, Drift))| {
        let change = if drift.found.is_some() { "is new" } else { "is gone" };
        Finding {
            code: infer::DRIFT,
            category: Category::Adapters,
            status: Status::Warn,
            message: format!("source `{system}`, object `{object}`: {} {change}", drift.what),
            hint: "compare a file with `civilhub adapter infer`, then correct the adapter or ask the sender".to_owned(),
        }
    };
    drifts.iter().flat_map(|(system, drifts)| drifts.iter().map(move |drift| (system, drift))).map(finding).collect()
}

fn row(finding: &Finding) -> [String; 5] {
    let text = |value: serde_json::Result<serde_json::Value>| {
        value.ok().and_then(|value| value.as_str().map(str::to_owned)).unwrap_or_default()
    };
    [
        text(serde_json::to_value(finding.status)),
        finding.code.to_string(),
        text(serde_json::to_value(finding.category)),
        finding.message.clone(),
        finding.hint.clone(),
    ]
}
