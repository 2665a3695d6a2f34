//! `civilhub adapter coverage`, and the adapter selection arguments that other commands share.

use std::{
    path::{Path, PathBuf},
    process::ExitCode,
};

use serde_json::json;

use super::find;
use crate::cli::output;
use adapter::spec::{self, AdapterSpec};
use adapter_tools::coverage;
use errors::{Fault, Faults};

/// Selects one adapter or all adapters.
#[derive(clap::Args)]
pub(super) struct AdapterSelection {
    /// Slug of the system. Default: all systems.
    system: Option<String>,
    /// Select all adapters.
    #[arg(long, conflicts_with = "system")]
    all: bool,
}

impl AdapterSelection {
    /// Returns whether all adapters are selected.
    pub(super) fn is_all(&self) -> bool {
        self.all || self.system.is_none()
    }

    /// Loads the selected adapters. Fails with the errors of every adapter that cannot be loaded.
    pub(super) fn load(&self, dir: &Path) -> anyhow::Result<Vec<AdapterSpec>> {
        if let Some(system) = self.system.as_deref().filter(|_| !self.is_all()) {
            return Ok(vec![find(dir, system)?]);
        }
        let (specs, faults) = spec::load_all(dir);
        if faults.is_empty() { Ok(specs) } else { Err(Faults(faults).into()) }
    }
}

/// Returns the folders of the selected adapters, including invalid adapters.
pub(super) fn folders(dir: &Path, which: &AdapterSelection) -> anyhow::Result<Vec<PathBuf>> {
    if let Some(system) = which.system.as_deref().filter(|_| !which.is_all()) {
        let folder = dir.join(system);
        // For an unknown name, `find` returns an error that suggests the closest name.
        return if spec::is_adapter(&folder) { Ok(vec![folder]) } else { Ok(vec![find(dir, system)?.dir]) };
    }
    let entries = std::fs::read_dir(dir)?.filter_map(|entry| Some(entry.ok()?.path()));
    let mut folders: Vec<PathBuf> = entries.filter(|path| spec::is_adapter(path)).collect();
    folders.sort();
    Ok(folders)
}

#[derive(clap::Args)]
pub(super) struct CoverageArgs {
    #[command(flatten)]
    which: AdapterSelection,
    /// Minimum percentage of fields that must be mapped or ignored with a reason.
    #[arg(long, default_value_t = 95, value_parser = clap::value_parser!(u8).range(0..=100))]
    min: u8,
    #[command(flatten)]
    format: output::Format,
}

pub(super) fn coverage(dir: &Path, args: &CoverageArgs) -> anyhow::Result<ExitCode> {
    let found: Vec<_> = args.which.load(dir)?.iter().map(coverage::measure).collect();
    let low: Vec<Fault> = found
        .iter()
        .filter(|one| one.percent() < usize::from(args.min))
        .map(|one| {
            Fault::new(adapter_tools::COVERAGE, format!("{} % of the fields of `{}` are mapped", one.percent(), one.system))
                .expected(format!("at least {} %", args.min))
                .hint("map the fields, or list them in `[ignore]` with a reason")
        })
        .collect();
    if args.format.is_json() {
        let rows = found.iter().map(|one| {
            json!({
                "system": one.system, "fields": one.fields.len(), "covered": one.covered(), "percent": one.percent(),
                "unmapped": one.unmapped(), "detail": one.fields,
            })
        });
        output::json(&json!({ "min": args.min, "rows": rows.collect::<Vec<_>>(), "faults": low }))?;
    } else {
        let cells = found.iter().map(|one| {
            let unmapped = one.unmapped();
            let shown = if unmapped.is_empty() { "-".to_owned() } else { unmapped.join(", ") };
            [one.system.clone(), one.fields.len().to_string(), one.covered().to_string(), format!("{} %", one.percent()), shown]
        });
        output::say!("{}", output::table(["system", "fields", "covered", "share", "unmapped"], cells));
        output::report(&low);
    }
    Ok(output::exit_code_for(!low.is_empty() || found.is_empty()))
}
