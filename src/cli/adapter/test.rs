//! `civilhub adapter test`: runs the golden samples and the checks derived from them.

use std::{collections::BTreeSet, path::Path, process::ExitCode};

use serde_json::{Value, json};

use super::{
    coverage::{AdapterSelection, folders},
    lint::registry,
};
use crate::cli::{Global, output};
use adapter::{
    golden::{self, CaseOutcome, CaseResult},
    sample,
    spec::AdapterSpec,
};
use adapter_tools::conformance::{self, CheckResult};
use model::schema::SchemaRegistry;

/// The note for a sample that yields only errors. Such a case passes like any other, and could be mistaken for proof that the
/// adapter works.
const ONLY_FAULTS: &str = "the sample yields only errors and no record. Review its expected file or, if this is intended, put `faults` in the \
     case name";

#[derive(clap::Args)]
pub(super) struct Args {
    #[command(flatten)]
    which: AdapterSelection,
    /// Save the current output as the expected output.
    #[arg(long)]
    accept: bool,
    #[command(flatten)]
    format: output::Format,
}

pub(super) fn run(global: &Global, dir: &Path, args: &Args) -> anyhow::Result<ExitCode> {
    let registry = registry(global)?;
    let folders = folders(dir, &args.which)?;
    let (mut rows, mut checks) = (Vec::new(), Vec::new());
    for folder in &folders {
        let system = folder.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default();
        let loaded = AdapterSpec::load(folder);
        match loaded
            .as_ref()
            .map_err(Vec::clone)
            .and_then(|spec| golden::run_samples(spec, &sample::checked_rows_of, args.accept))
        {
            Ok(cases) => rows.extend(cases.iter().map(|case| case_row(&system, case))),
            Err(faults) => rows.push(json!({ "system": system, "object": "", "case": "", "passed": false, "faults": faults })),
        }
        if let Ok(spec) = &loaded {
            // An adapter without any case fails, and must say why.
            let counts_cases = args.which.is_all() || rows.is_empty();
            checks.extend(derived_checks(spec, &registry, counts_cases).iter().map(|check| check_row(&system, check)));
        }
    }
    let failed = rows.iter().chain(&checks).filter(|row| row["passed"] == false).count();
    if args.format.is_json() {
        let counts = json!({ "adapters": folders.len(), "cases": rows.len(), "failed": failed, "rows": rows, "checks": checks });
        output::json(&counts)?;
    } else {
        rows.iter().chain(&checks).filter(|row| row["passed"] == false).for_each(show);
        for row in rows.iter().filter(|row| row["note"].is_string()) {
            let text = |name: &str| row[name].as_str().unwrap_or_default();
            output::say!("note: {} {} {}: {}", text("system"), text("object"), text("case"), text("note"));
        }
        output::say!("{} adapters, {} cases, {} checks, {failed} failed", folders.len(), rows.len(), checks.len());
    }
    Ok(output::exit_code_for(failed > 0 || rows.is_empty()))
}

/// Prints a failed adapter test result, given as its JSON report row: the differing fields (`-` expected, `+` actual) and the
/// errors.
fn show(row: &Value) {
    let text = |name: &str| row[name].as_str().unwrap_or_default();
    output::say!("--- {} {} {} {}", text("system"), text("object"), text("case"), text("check"));
    for difference in row["differences"].as_array().into_iter().flatten() {
        output::say!("@@ line {} of the expected file @@", difference["line"]);
        let mut lines = Vec::new();
        diff_values("", &difference["expected"], &difference["actual"], &mut lines);
        lines.iter().for_each(|line| output::say!("{line}"));
    }
    for fault in row["faults"].as_array().into_iter().flatten() {
        output::say!("! {fault}");
    }
}

/// Appends `-` (expected) and `+` (found) lines to `lines` for each difference between two JSON values, labelled with its path
/// below `pointer`. A value that only one side has is shown in full.
fn diff_values(pointer: &str, expected: &Value, found: &Value, lines: &mut Vec<String>) {
    match (expected, found) {
        _ if expected == found => {}
        (Value::Object(old), Value::Object(new)) => {
            let names: BTreeSet<&String> = old.keys().chain(new.keys()).collect();
            for name in names {
                diff_values(&format!("{pointer}/{name}"), &expected[name], &found[name], lines);
            }
        }
        _ => {
            let shown = |sign: char, value: &Value| (!value.is_null()).then(|| format!("{sign} {pointer} {value}"));
            lines.extend(shown('-', expected).into_iter().chain(shown('+', found)));
        }
    }
}

/// Runs the `schema`, `idempotence`, `order` and `bad-rows` conformance checks on each of the adapter's golden samples (test
/// input files). If `counts_cases` is set, also checks that the adapter has the minimum number of samples.
fn derived_checks(spec: &AdapterSpec, registry: &SchemaRegistry, counts_cases: bool) -> Vec<CheckResult> {
    let mut checks = conformance::run_checks(spec, registry);
    if counts_cases {
        checks.push(conformance::check_case_count(spec));
    }
    checks
}

fn check_row(system: &str, check: &CheckResult) -> Value {
    let mut row = json!(check);
    row["system"] = system.into();
    row
}

fn case_row(system: &str, case: &CaseResult) -> serde_json::Value {
    let mut row = json!({ "system": system, "object": case.object, "case": case.case, "passed": case.passed() });
    if case.passed() && case.only_faults && !case.case.contains("fault") {
        row["note"] = ONLY_FAULTS.into();
    }
    match &case.outcome {
        CaseOutcome::Same | CaseOutcome::Accepted => {}
        CaseOutcome::Differs(differences) => {
            let lines = differences.iter().map(
                |difference| json!({ "line": difference.line, "expected": difference.expected, "actual": difference.actual }),
            );
            row["differences"] = lines.collect();
        }
        CaseOutcome::Failed(faults) => row["faults"] = json!(faults),
    }
    row
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Otherwise `--accept` would report only "0 failed" for an adapter that rejects every row.
    #[test]
    fn error_only_sample_gets_a_note_unless_named_as_such() {
        for (case, only_faults, is_noted) in [("first", true, true), ("201709-faults", true, false), ("first", false, false)] {
            let (object, case) = ("RZ".to_owned(), case.to_owned());
            let result = CaseResult { object, case, sample: "rz".into(), outcome: CaseOutcome::Accepted, only_faults };
            let row = case_row("shelter", &result);
            assert!(row["passed"] == true && row["note"].is_string() == is_noted, "{row}");
        }
    }

    #[test]
    fn diff_shows_only_differing_fields() {
        let (mut lines, old) = (Vec::new(), json!({ "op": "upsert", "record": { "name": "李四", "sex": "1", "a": [1] } }));
        diff_values("", &old, &json!({ "op": "upsert", "record": { "name": "李明", "a": [2], "b": "x" } }), &mut lines);
        let expected = [
            "- /record/a [1]",
            "+ /record/a [2]",
            "+ /record/b \"x\"",
            "- /record/name \"李四\"",
            "+ /record/name \"李明\"",
            "- /record/sex \"1\"",
        ];
        assert_eq!(lines, expected);
    }
}
