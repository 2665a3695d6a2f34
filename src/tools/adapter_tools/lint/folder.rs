//! Lint rules for the files next to `adapter.toml`.

use std::path::Path;

use super::{FEW_CASES, Finding, MIN_CASES, MISSING_FILE};
use crate::fields::Sample;
use adapter::spec::AdapterSpec;
use errors::Fault;

/// Returns a lint finding unless `README.md` in the adapter folder `dir` has at least two non-blank lines.
pub(super) fn readme(dir: &Path) -> Vec<Finding> {
    let file = dir.join("README.md");
    let has_content =
        files::text_file::read(&file).is_ok_and(|text| text.lines().filter(|line| !line.trim().is_empty()).count() > 1);
    if has_content {
        return vec![];
    }
    let fault = Fault::new(MISSING_FILE, "the adapter's README.md is missing or empty");
    let hint = "write ten to twenty lines on what the system is, its quirks, and how the samples were made";
    vec![Finding::of_file(file.display().to_string(), fault.hint(hint))]
}

/// Reports each source object without a golden sample (test input file), and an adapter with fewer than `MIN_CASES` samples in
/// total. `samples` is in the order of `spec.objects`.
pub(super) fn cases(spec: &AdapterSpec, samples: &[Vec<Sample>]) -> Vec<Finding> {
    let dir = spec.dir.join("samples").display().to_string();
    let mut found = Vec::new();
    for (object, _) in spec.objects.iter().zip(samples).filter(|(_, samples)| samples.is_empty()) {
        let fault = Fault::new(MISSING_FILE, format!("the object `{}` has no sample", object.name));
        let hint = format!(
            "add `{}.<case>.<ending>` and run `civilhub adapter test {} --accept`",
            object.name.to_lowercase(),
            spec.slug
        );
        found.push(Finding::of_file(dir.clone(), fault.hint(hint)));
    }
    let count: usize = samples.iter().map(Vec::len).sum();
    if count < MIN_CASES {
        found.push(Finding::of_file(dir, too_few_cases(count)));
    }
    found
}

/// Returns the error for an adapter that has only `count` golden cases.
pub fn too_few_cases(count: usize) -> Fault {
    Fault::new(FEW_CASES, format!("the adapter has {count} golden cases"))
        .expected(format!("at least {MIN_CASES}"))
        .hint("add one for a typical row, one for the system's quirks, and one for invalid rows")
}
