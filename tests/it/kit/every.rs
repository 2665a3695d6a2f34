//! All checks for every shipped adapter. They share one test because compiling the scripts costs more than the checks.

use std::{collections::BTreeSet, path::Path};

use adapter::{
    golden, sample,
    spec::{AdapterSpec, load_all},
};
use adapter_tools::{conformance, coverage, docs, lint};
use db::Store;
use model::schema::SchemaRegistry;
use runtime::HubDefinitions;
use settings::{Config, keys::Keys};

use super::{CHECKS, rows, value_forms};

#[tokio::test(flavor = "multi_thread")]
async fn adapter_passes_coverage_lint_tests_and_docs() {
    let store = Store::open("sqlite::memory:").await.unwrap();
    let HubDefinitions { registry, agreements, .. } =
        HubDefinitions::of_partners(&Config::load(None, None).unwrap(), &Keys::dry_run()).unwrap();
    let (specs, faults) = load_all(Path::new("adapters"));
    assert_eq!((specs.len(), faults), (28, vec![]));
    let pages = docs::pages(&specs, &registry, &agreements);
    let has_page = |spec: &AdapterSpec| pages.iter().any(|(name, _)| *name == format!("{}.md", spec.slug));
    let wrong: [(&str, Vec<String>); 6] = [
        ("adapter coverage", specs.iter().filter_map(uncovered).collect()),
        ("adapter lint", specs.iter().flat_map(|spec| lint_problems(spec, &registry, &store)).collect()),
        ("adapter test", test_failures(&specs, &registry)),
        ("adapter docs", specs.iter().filter(|spec| !has_page(spec)).map(|spec| spec.slug.to_string()).collect()),
        ("rows that went wrong once", rows::failing_cases(&specs, &registry)),
        ("values that are written otherwise", value_forms::misread(&specs, &registry)),
    ];
    assert!(wrong.iter().all(|(_, found)| found.is_empty()), "{wrong:#?}");
}

fn uncovered(spec: &AdapterSpec) -> Option<String> {
    let found = coverage::measure(spec);
    (found.percent() < 95).then(|| format!("{}: {} %, without {:?}", spec.slug, found.percent(), found.unmapped()))
}

/// Findings and warnings.
fn lint_problems(spec: &AdapterSpec, registry: &SchemaRegistry, store: &Store) -> Vec<String> {
    let found = lint::lint(spec, registry, store).into_iter().map(|finding| finding.fault);
    found.chain(lint::key_warnings(spec, registry)).map(|fault| format!("{}: {fault}", spec.slug)).collect()
}

/// The golden samples and checks that fail. Run `civilhub adapter test` for details.
fn test_failures(specs: &[AdapterSpec], registry: &SchemaRegistry) -> Vec<String> {
    let (mut wrong, mut made) = (Vec::new(), BTreeSet::new());
    for spec in specs {
        let cases =
            golden::run_samples(spec, &sample::rows_of, false).unwrap_or_else(|faults| panic!("{}: {faults:?}", spec.slug));
        wrong.extend(
            cases.iter().filter(|case| !case.passed()).map(|case| format!("{} {} {}", spec.slug, case.object, case.case)),
        );
        for check in conformance::run_checks(spec, registry).into_iter().chain([conformance::check_case_count(spec)]) {
            if !check.passed {
                wrong.push(format!("{}: {check:?}", spec.slug));
            }
            made.insert(check.check);
        }
    }
    for name in CHECKS {
        assert!(made.contains(name), "no check `{name}` was made");
    }
    wrong
}
