//! Conformance tests that every adapter must pass, generated from its golden samples.
//!
//! | Check | Requirement |
//! |---|---|
//! | `schema` | Every record passes the router's validation. |
//! | `idempotence` | Reading a file twice gives the same event IDs. |
//! | `order` | Reordering the rows gives the same set of event IDs. |
//! | `bad-rows` | A row with one corrupted field is rejected or flagged in `quality`, never mapped silently. |

use std::collections::BTreeSet;

use serde::Serialize;
use time::macros::datetime;

use super::{
    AnalyzedObject, analyze_scripts,
    fields::{self, Sample},
    lint::{MIN_CASES, folder::too_few_cases},
};
use adapter::{
    event::EventMaker,
    sample,
    spec::{AdapterSpec, ObjectSpec},
};
use errors::{Code, Fault};
use mapping::{MapRuntime, Mapped, Row};
use model::{china::keyed_hash::KeyedHash, event::Op, schema::SchemaRegistry};

mod corruption;
mod trial;

/// Reading a file again, or reordering its rows, gives different event IDs.
pub const UNSTABLE: Code = Code::new(3560);
/// A corrupted row is mapped without an error or warning.
pub const SILENT: Code = Code::new(3561);
/// An output belongs to a dataset that the hub does not have.
pub const NO_SCHEMA: Code = Code::new(3562);

/// The hash key that golden samples use.
const KEY: &[u8] = b"golden";
/// An arbitrary book date. Event IDs do not depend on it.
const BOOKDATE: &str = "2017-07-03";

/// The result of one check on one sample.
#[derive(Debug, Clone, Serialize)]
pub struct CheckResult {
    pub object: String,
    pub case: String,
    pub check: &'static str,
    pub passed: bool,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub faults: Vec<Fault>,
}

impl CheckResult {
    fn new(object: &ObjectSpec, sample: &Sample, check: &'static str, faults: Vec<Fault>) -> Self {
        let file = sample.file.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default();
        let located = faults.into_iter().map(|fault| fault.in_file(file.as_str())).collect::<Vec<_>>();
        Self { object: object.name.clone(), case: sample.case.clone(), check, passed: located.is_empty(), faults: located }
    }
}

/// Runs the `schema`, `idempotence`, `order` and `bad-rows` conformance checks on every golden sample (test input file) of an
/// adapter.
pub fn run_checks(spec: &AdapterSpec, registry: &SchemaRegistry) -> Vec<CheckResult> {
    let mut checks = Vec::new();
    for analyzed in &analyze_scripts(spec) {
        let samples = fields::samples(spec, analyzed.object);
        let harness = MappingHarness::new(spec, analyzed.object, registry);
        for sample in &samples {
            checks.push(CheckResult::new(analyzed.object, sample, "schema", harness.schema_faults(&sample.rows)));
            checks.push(CheckResult::new(analyzed.object, sample, "idempotence", check_idempotence(spec, &harness, sample)));
            checks.push(CheckResult::new(analyzed.object, sample, "order", check_order(&harness, sample)));
        }
        checks.extend(bad_rows(&harness, analyzed, &samples));
    }
    checks
}

/// Checks that an adapter has at least `MIN_CASES` golden sample files across all its source objects.
pub fn check_case_count(spec: &AdapterSpec) -> CheckResult {
    let count: usize = spec.objects.iter().map(|object| fields::samples(spec, object).len()).sum();
    let faults = if count < MIN_CASES { vec![too_few_cases(count)] } else { vec![] };
    CheckResult { object: String::new(), case: String::new(), check: "cases", passed: faults.is_empty(), faults }
}

/// Returns the schema validation errors for which the router would reject this output of a mapping script. A deletion only
/// needs a known dataset and version.
pub fn faults_of(registry: &SchemaRegistry, output: &Mapped) -> Vec<Fault> {
    let Some(schema) = registry.version(&output.dataset, output.version) else {
        return vec![Fault::new(
            NO_SCHEMA,
            format!("there is no schema of the dataset `{}` in version {}", output.dataset, output.version),
        )];
    };
    if output.op == Op::Delete { vec![] } else { schema.validate(&output.record) }
}

/// Runs an object's mapping with the fixed clock and keys of golden samples.
pub(super) struct MappingHarness<'a> {
    pub(super) object: &'a ObjectSpec,
    registry: &'a SchemaRegistry,
    hash: KeyedHash,
    maker: EventMaker,
}

impl<'a> MappingHarness<'a> {
    pub(super) fn new(spec: &AdapterSpec, object: &'a ObjectSpec, registry: &'a SchemaRegistry) -> Self {
        let hash = KeyedHash::new(KEY);
        Self { object, registry, maker: EventMaker::new(spec.slug.clone(), hash.clone()), hash }
    }

    fn runtime(&self) -> MapRuntime {
        MapRuntime::new(&self.hash, datetime!(2017-07-03 09:00 +8))
    }

    /// Runs the mapping script on one source row in a fresh runtime, and returns its output records or its errors.
    pub(super) fn map(&self, row: &Row) -> Result<Vec<Mapped>, Vec<Fault>> {
        self.object.mapper.run(&mut self.runtime(), row)
    }

    fn ids(&self, rows: &[Row]) -> Vec<String> {
        let mut runtime = self.runtime();
        let mut ids = Vec::new();
        for row in rows {
            let outputs = self.object.mapper.run(&mut runtime, row).unwrap_or_default();
            ids.extend(outputs.into_iter().map(|output| self.maker.make(output, row, BOOKDATE).id.to_string()));
        }
        ids
    }

    /// Returns the schema validation errors for which the router would reject this output of the mapping script.
    pub(super) fn faults_of(&self, output: &Mapped) -> Vec<Fault> {
        faults_of(self.registry, output)
    }

    fn schema_faults(&self, rows: &[Row]) -> Vec<Fault> {
        let mut faults = Vec::new();
        for row in rows {
            for output in self.map(row).unwrap_or_default() {
                faults.extend(self.faults_of(&output).into_iter().map(|fault| fault.at_row(row.number)));
            }
        }
        faults
    }
}

fn check_idempotence(spec: &AdapterSpec, harness: &MappingHarness<'_>, sample: &Sample) -> Vec<Fault> {
    let rows = sample::rows_of(spec, harness.object, &sample.file).map(|(rows, _)| rows).unwrap_or_default();
    let same = rows == sample.rows && harness.ids(&rows) == harness.ids(&sample.rows);
    let fault = || Fault::new(UNSTABLE, "the same file gives different event IDs when it is read again");
    if same { vec![] } else { vec![fault().hint("do not use values in the mapping script that change between reads")] }
}

/// Checks that a sample's rows give the same set of event IDs when reversed and renumbered, so that a row's output does not
/// depend on earlier rows.
fn check_order(harness: &MappingHarness<'_>, sample: &Sample) -> Vec<Fault> {
    let mut rows: Vec<Row> = sample.rows.iter().rev().cloned().collect();
    for (index, row) in rows.iter_mut().enumerate() {
        row.number = index as u64 + 1;
    }
    let set = |rows: &[Row]| harness.ids(rows).into_iter().collect::<BTreeSet<_>>();
    let fault = || Fault::new(UNSTABLE, "reordering the rows gives different event IDs");
    if set(&rows) == set(&sample.rows) { vec![] } else { vec![fault().hint("leave `%row` out of records and keys")] }
}

/// Corrupts one field at a time in the sample rows, and reports each corruption that the mapping script lets through without an
/// error or quality remark. Each is reported once, for the first sample that shows it.
fn bad_rows(harness: &MappingHarness<'_>, analyzed: &AnalyzedObject<'_>, samples: &[Sample]) -> Vec<CheckResult> {
    let planned = trial::planned_corruptions(analyzed, harness.registry);
    let mut reported = BTreeSet::new();
    let mut checks = Vec::new();
    for sample in samples {
        let mut faults = Vec::new();
        for row in &sample.rows {
            for (path, corruption) in &planned {
                if !reported.contains(&(path, *corruption)) && trial::is_silent(harness, row, path, *corruption) {
                    reported.insert((path, *corruption));
                    let message = format!("{} in `{path}` is mapped without an error or warning", corruption.text());
                    let hint = "reject the row, or omit the value and add a remark in `quality`";
                    faults.push(Fault::new(SILENT, message).at_row(row.number).at_column(path.to_string()).hint(hint));
                }
            }
        }
        checks.push(CheckResult::new(harness.object, sample, "bad-rows", faults));
    }
    checks
}
