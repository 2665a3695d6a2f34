//! Golden file tests for adapters: pairs of raw input and expected mapping output.
//!
//! `samples/<object lower>.<case>.<ext>` is the raw input. `samples/<object lower>.<case>.expected.ndjson` is the expected
//! result, with one line per output or error, in row order. The caller supplies the decoder, see [`SampleDecoder`].

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
};

use serde_json::{Map, Value as Json};
use time::macros::datetime;

use super::spec::{AdapterSpec, ObjectSpec};
use errors::{Code, Fault};
use formats::sidecar::SIDECAR_EXTENSIONS;
use mapping::{MapContext, MapRuntime, Row, output};
use model::china::keyed_hash::KeyedHash;
use sources::BadRow;

/// A golden sample could not be read, or has no counterpart.
pub const GOLDEN_UNREADABLE: Code = Code::new(3030);

const EXPECTED: &str = ".expected.ndjson";
/// The error fields that are recorded in expected files.
const FAULT_PARTS: [&str; 4] = ["code", "row", "column", "pointer"];

/// A callback that reads and decodes one sample file, and returns its valid and its rejected rows.
pub type SampleDecoder<'a> = dyn Fn(&AdapterSpec, &ObjectSpec, &Path) -> Result<(Vec<Row>, Vec<BadRow>), Vec<Fault>> + 'a;

/// A line on which the actual output differs from the expected file.
#[derive(Debug, Clone, PartialEq)]
pub struct Difference {
    /// The 1-based line number in the expected file.
    pub line: usize,
    /// The expected line, or `None` if the actual line is surplus.
    pub expected: Option<Json>,
    /// The actual line, or `None` if it is missing.
    pub actual: Option<Json>,
}

/// The result of running one golden sample.
#[derive(Debug, Clone, PartialEq)]
pub enum CaseOutcome {
    Same,
    /// The expected file was overwritten with the actual output.
    Accepted,
    Differs(Vec<Difference>),
    /// The case could not be run.
    Failed(Vec<Fault>),
}

/// The result for one pair of sample and expected file.
#[derive(Debug, Clone, PartialEq)]
pub struct CaseResult {
    pub object: String,
    /// The case name: the part of the file name between the object and the extension.
    pub case: String,
    pub sample: PathBuf,
    pub outcome: CaseOutcome,
    /// Whether the sample produced only errors and no record.
    pub only_faults: bool,
}

impl CaseResult {
    /// Returns whether the output matched or was accepted as the new expected output.
    pub fn passed(&self) -> bool {
        matches!(self.outcome, CaseOutcome::Same | CaseOutcome::Accepted)
    }
}

/// Runs the golden file tests of the adapter in `dir`: maps each sample input and compares the output with its expected file.
/// With `accept`, the actual output overwrites the expected files.
///
/// Mapping scripts run with the clock fixed at 2017-07-03 09:00 and the `hmac` key `golden`, so results are reproducible.
pub fn run_golden(dir: &Path, rows_of: &SampleDecoder<'_>, accept: bool) -> Result<Vec<CaseResult>, Vec<Fault>> {
    run_samples(&AdapterSpec::load(dir)?, rows_of, accept)
}

/// Runs the golden file tests of an adapter that is already loaded, like [`run_golden`]. With `accept`, the actual output
/// overwrites the expected files.
pub fn run_samples(spec: &AdapterSpec, rows_of: &SampleDecoder<'_>, accept: bool) -> Result<Vec<CaseResult>, Vec<Fault>> {
    let files = files(&spec.dir.join("samples"))?;
    let expected: BTreeSet<String> = files.iter().filter_map(|name| name.strip_suffix(EXPECTED)).map(str::to_owned).collect();
    let mut results = Vec::new();
    let mut seen = BTreeSet::new();
    for file in files.iter().filter(|name| !name.ends_with(EXPECTED)) {
        let (stem, _) = file.rsplit_once('.').unwrap_or((file, ""));
        seen.insert(stem.to_owned());
        results.push(run_case(spec, file, stem, rows_of, accept));
    }
    for stem in expected.difference(&seen) {
        let fault = Fault::new(GOLDEN_UNREADABLE, "the expected file has no sample").in_file(format!("{stem}{EXPECTED}"));
        results.push(failed(spec, stem, &format!("{stem}{EXPECTED}"), vec![fault]));
    }
    Ok(results)
}

fn run_case(spec: &AdapterSpec, file: &str, stem: &str, rows_of: &SampleDecoder<'_>, accept: bool) -> CaseResult {
    let (lower, case) = stem.split_once('.').unwrap_or((stem, ""));
    let Some(object) = spec.objects.iter().find(|object| object.name.to_lowercase() == lower) else {
        let known: Vec<String> = spec.objects.iter().map(|object| object.name.to_lowercase()).collect();
        let fault = Fault::new(GOLDEN_UNREADABLE, format!("the sample is named after an unknown object `{lower}`")).in_file(file);
        return failed(spec, stem, file, vec![fault.expected(format!("a name beginning with one of {}", known.join(", ")))]);
    };
    let sample = spec.dir.join("samples").join(file);
    let actual = rows_of(spec, object, &sample).map(|(rows, bad)| lines(spec, object, rows, bad));
    let only_faults = actual.as_ref().is_ok_and(|all| !all.is_empty() && all.iter().all(|line| line.get("fault").is_some()));
    let outcome = match actual {
        Ok(actual) => compare(spec, object, &spec.dir.join("samples").join(format!("{stem}{EXPECTED}")), &actual, accept),
        Err(faults) => CaseOutcome::Failed(faults),
    };
    CaseResult { object: object.name.clone(), case: case.to_owned(), sample, outcome, only_faults }
}

fn failed(spec: &AdapterSpec, stem: &str, file: &str, faults: Vec<Fault>) -> CaseResult {
    let (object, case) = stem.split_once('.').unwrap_or((stem, ""));
    CaseResult {
        object: object.to_owned(),
        case: case.to_owned(),
        sample: spec.dir.join("samples").join(file),
        outcome: CaseOutcome::Failed(faults),
        only_faults: false,
    }
}

/// Creates the mapping runtime for samples. Its key and clock are fixed so that results are reproducible.
pub fn runtime() -> MapRuntime {
    MapRuntime::new(&KeyedHash::new(b"golden"), datetime!(2017-07-03 09:00 +8))
}

/// Runs the mapping script on a sample's rows, and returns the records and errors as JSON lines, in row order. `bad` holds the
/// rows that could not be decoded.
fn lines(spec: &AdapterSpec, object: &ObjectSpec, rows: Vec<Row>, bad: Vec<BadRow>) -> Vec<Json> {
    let mut runtime = runtime();
    let mut numbered: Vec<((String, u64), Vec<Json>)> = Vec::new();
    for row in rows {
        let lines = match object.mapper.run(&mut runtime, &row).and_then(|outputs| spec.apply_counter_to_sample(&row, outputs)) {
            Ok(outputs) => outputs.iter().map(output::Mapped::to_json).collect(),
            Err(faults) => faults.iter().map(fault_line).collect(),
        };
        numbered.push(((row.file, row.number), lines));
    }
    for bad in bad {
        let location = bad.faults.first().map(|fault| fault.place.clone()).unwrap_or_default();
        let row = location.row.unwrap_or(u64::MAX);
        numbered.push(((location.file.unwrap_or_default(), row), bad.faults.iter().map(fault_line).collect()));
    }
    // The sort is stable, so rows without a number keep their reading order. Archive members are sorted by name.
    numbered.sort_by(|(one, _), (other, _)| one.cmp(other));
    numbered.into_iter().flat_map(|(_, lines)| lines).collect()
}

fn fault_line(fault: &Fault) -> Json {
    let serialized = serde_json::to_value(fault).unwrap_or_default();
    let parts: Map<String, Json> =
        FAULT_PARTS.iter().filter_map(|part| serialized.get(*part).map(|value| ((*part).to_owned(), value.clone()))).collect();
    Json::Object([("fault".to_owned(), Json::Object(parts))].into_iter().collect())
}

fn compare(spec: &AdapterSpec, object: &ObjectSpec, file: &Path, actual: &[Json], accept: bool) -> CaseOutcome {
    let unreadable =
        |message: String| CaseOutcome::Failed(vec![Fault::new(GOLDEN_UNREADABLE, message).in_file(file.display().to_string())]);
    let old = files::text_file::read(file);
    let differences = match &old {
        Ok(text) => match differences(spec, object, text, actual) {
            Ok(differences) => differences,
            Err(_) if accept => vec![Difference { line: 0, expected: None, actual: None }],
            Err(line) => return unreadable(format!("line {line} is not JSON")),
        },
        Err(_) if accept => vec![Difference { line: 0, expected: None, actual: None }],
        Err(error) => return unreadable(format!("the expected file could not be read: {error} (`--accept` creates it)")),
    };
    if differences.is_empty() {
        return CaseOutcome::Same;
    }
    if !accept {
        return CaseOutcome::Differs(differences);
    }
    let text: String = actual.iter().map(|line| format!("{line}\n")).collect();
    match fs::write(file, text) {
        Ok(()) => CaseOutcome::Accepted,
        Err(error) => unreadable(format!("the expected file could not be written: {error}")),
    }
}

/// Compares a sample's `actual` output with `text`, the contents of its expected file, and returns the lines that differ. The
/// error is the number of an expected line that is not JSON.
fn differences(spec: &AdapterSpec, object: &ObjectSpec, text: &str, actual: &[Json]) -> Result<Vec<Difference>, usize> {
    let mut expected = Vec::new();
    for (index, line) in text.lines().enumerate().filter(|(_, line)| !line.trim().is_empty()) {
        expected.push((index + 1, serde_json::from_str::<Json>(line).map_err(|_| index + 1)?));
    }
    let context = MapContext { system: spec.slug.to_string(), datasets: object.datasets.clone(), ..MapContext::default() };
    let mut differences = Vec::new();
    for index in 0..expected.len().max(actual.len()) {
        let (expected, actual) = (expected.get(index), actual.get(index));
        let same = expected.zip(actual).is_some_and(|((_, expected), actual)| matches_line(expected, actual, &context));
        if !same {
            let line = expected.map_or_else(|| text.lines().count() + 1, |(line, _)| *line);
            differences.push(Difference { line, expected: expected.map(|(_, json)| json.clone()), actual: actual.cloned() });
        }
    }
    Ok(differences)
}

/// Returns whether an actual line matches the expected one. An expected error may omit fields, and an expected output may
/// spell out defaults.
fn matches_line(expected: &Json, actual: &Json, context: &MapContext) -> bool {
    if let Some(parts) = expected.get("fault").and_then(Json::as_object) {
        return parts.contains_key("code") && parts.iter().all(|(part, value)| actual["fault"].get(part) == Some(value));
    }
    output::from_json(expected.clone(), 0, context).is_ok_and(|output| output.to_json() == *actual)
}

/// Lists the sample files in a folder, sorted by name. A missing folder gives an empty list.
fn files(dir: &Path) -> Result<Vec<String>, Vec<Fault>> {
    let entries = match fs::read_dir(dir) {
        Ok(entries) => entries,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(vec![]),
        Err(error) => {
            let fault = Fault::new(GOLDEN_UNREADABLE, format!("the samples could not be listed: {error}"));
            return Err(vec![fault.in_file(dir.display().to_string())]);
        }
    };
    let mut names: Vec<String> = entries
        .filter_map(Result::ok)
        .filter(|entry| entry.path().is_file())
        .map(|entry| entry.file_name().to_string_lossy().into_owned())
        .collect();
    let is_sidecar = |name: &str| SIDECAR_EXTENSIONS.iter().any(|ending| name.to_lowercase().ends_with(&format!(".{ending}")));
    names.retain(|name| !name.starts_with('.') && !name.eq_ignore_ascii_case("README.md") && !is_sidecar(name));
    names.sort();
    Ok(names)
}

#[cfg(test)]
mod tests {
    use tempfile::TempDir;

    use super::*;
    use mapping::data::empty_metadata;

    const TOML: &str = "[system]\nslug = \"s\"\nname = \"名\"\nowner = \"o\"\n[source]\nkind = \"file\"\n[[object]]\nname = \"RY\"\nkey = [\"id\"]\ndatasets = [\"person\"]\n";
    const PROGRAM: &str = r#". = [{"dataset": "person", "op": "upsert", "key": string!(.id), "division": division!(.d), "occurred_at": %read_at, "record": {"name": nfkc(.name)}}]"#;
    const GOOD: &str = r#"{"dataset":"person","division":"220105000000","key":"1","occurred_at":"2017-07-03T09:00:00+08:00","op":"upsert","record":{"name":"李明"}}"#;
    const FAULT: &str = r#"{"fault":{"code":"CH-3109","column":"d","row":2}}"#;
    const BROKEN: &str = r#"{"fault":{"code":"CH-3030","row":3}}"#;

    fn adapter(samples: &[(&str, &str)]) -> (TempDir, PathBuf) {
        let root = tempfile::tempdir().unwrap();
        let dir = root.path().join("s");
        fs::create_dir_all(dir.join("samples")).unwrap();
        fs::write(dir.join("adapter.toml"), TOML).unwrap();
        fs::write(dir.join("ry.vrl"), PROGRAM).unwrap();
        for (name, text) in samples {
            fs::write(dir.join("samples").join(name), text).unwrap();
        }
        (root, dir)
    }

    /// A decoder of JSON lines.
    fn ndjson(_: &AdapterSpec, object: &ObjectSpec, sample: &Path) -> Result<(Vec<Row>, Vec<BadRow>), Vec<Fault>> {
        let (mut rows, mut bad) = (vec![], vec![]);
        for (index, line) in fs::read_to_string(sample).unwrap().lines().enumerate() {
            let number = index as u64 + 1;
            match serde_json::from_str(line) {
                Ok(data) => rows.push(Row {
                    object: object.name.clone(),
                    origin: format!("#{number}"),
                    file: "f".into(),
                    number,
                    data: Json::into(data),
                    meta: empty_metadata(),
                }),
                Err(_) => bad.push(BadRow {
                    object: object.name.clone(),
                    origin: String::new(),
                    faults: vec![Fault::new(GOLDEN_UNREADABLE, "x").in_file("f").at_row(number)],
                    raw: String::new(),
                }),
            }
        }
        Ok((rows, bad))
    }

    const SAMPLE: &str =
        "{\"id\":\"1\",\"d\":\"220105\",\"name\":\" 李　明\"}\n{\"id\":\"2\",\"d\":\"999999\",\"name\":\"王\"}\nbroken\n";

    fn outcome(samples: &[(&str, &str)], accept: bool) -> CaseOutcome {
        let (_root, dir) = adapter(samples);
        let mut results = run_golden(&dir, &ndjson, accept).unwrap();
        assert_eq!(results.len(), 1, "{results:?}");
        results.remove(0).outcome
    }

    #[test]
    fn matching_expected_file_passes() {
        let spelled_out = GOOD.replace("\"op\"", "\"sequence\":1499043600000,\"quality\":[],\"op\"");
        for good in [GOOD, &spelled_out] {
            let expected = format!("{good}\n{FAULT}\n{{\"fault\":{{\"code\":\"CH-3030\"}}}}\n");
            assert_eq!(
                outcome(&[("ry.plain.ndjson", SAMPLE), ("ry.plain.expected.ndjson", &expected)], false),
                CaseOutcome::Same
            );
        }
    }

    #[test]
    fn differences_are_reported_per_line() {
        let expected = format!("{}\n{FAULT}\n", GOOD.replace("李明", "李四"));
        let CaseOutcome::Differs(found) = outcome(&[("ry.a.ndjson", SAMPLE), ("ry.a.expected.ndjson", &expected)], false) else {
            panic!()
        };
        assert_eq!(found.iter().map(|difference| difference.line).collect::<Vec<_>>(), [1, 3]);
        assert_eq!(
            (found[1].expected.as_ref(), found[1].actual.as_ref().map(ToString::to_string).as_deref()),
            (None, Some(BROKEN))
        );
        for wrong in [FAULT.replace("3109", "3108"), FAULT.replace("\"d\"", "\"e\""), "{\"fault\":{}}".into(), "{}".into()] {
            let expected = format!("{GOOD}\n{wrong}\n{BROKEN}\n");
            assert!(
                matches!(
                    outcome(&[("ry.a.ndjson", SAMPLE), ("ry.a.expected.ndjson", &expected)], false),
                    CaseOutcome::Differs(_)
                ),
                "{wrong}"
            );
        }
    }

    #[test]
    fn accept_overwrites_the_expected_file() {
        let (_root, dir) = adapter(&[("ry.a.ndjson", SAMPLE), ("ry.b.ndjson", ""), ("ry.b.expected.ndjson", "not json")]);
        assert!(run_golden(&dir, &ndjson, false).unwrap().iter().all(|result| matches!(result.outcome, CaseOutcome::Failed(_))));
        assert!(run_golden(&dir, &ndjson, true).unwrap().iter().all(|result| result.outcome == CaseOutcome::Accepted));
        assert_eq!(fs::read_to_string(dir.join("samples/ry.a.expected.ndjson")).unwrap(), format!("{GOOD}\n{FAULT}\n{BROKEN}\n"));
        let results = run_golden(&dir, &ndjson, true).unwrap();
        assert!(results.iter().all(|result| result.outcome == CaseOutcome::Same && result.passed()));
        assert_eq!((results[0].object.as_str(), results[0].case.as_str()), ("RY", "a"));
    }

    #[test]
    fn only_faults_is_false_for_mixed_and_empty_samples() {
        let rejected = SAMPLE.replace("220105", "999999");
        let (_root, dir) = adapter(&[("ry.a.ndjson", SAMPLE), ("ry.b.ndjson", ""), ("ry.c.ndjson", &rejected)]);
        let results = run_golden(&dir, &ndjson, true).unwrap();
        assert_eq!(results.iter().map(|result| result.only_faults).collect::<Vec<_>>(), [false, false, true]);
    }

    #[test]
    fn samples_without_object_or_counterpart_fail() {
        for samples in [("xx.a.ndjson", ""), ("ry.a.expected.ndjson", "")] {
            std::assert_matches!(outcome(&[samples], true), CaseOutcome::Failed(_), "{samples:?}");
        }
    }

    /// The sample must show the time that the hub publishes, which includes the file's number.
    #[test]
    fn sample_named_like_a_counted_file_gets_its_counter_time() {
        let (_root, dir) = adapter(&[]);
        let counter = "[counter]\nnames = [\"ry_{day}_{number}.csv\"]\nfrom = \"2017-07-03\"\n";
        fs::write(dir.join("adapter.toml"), format!("{TOML}{counter}")).unwrap();
        fs::write(dir.join("ry.vrl"), PROGRAM.replace("%read_at", "\"2017-07-03T00:00:00+08:00\"")).unwrap();
        let spec = AdapterSpec::load(&dir).unwrap();
        for (file, expected) in
            [("ry.ry_20170703_2.csv", "T00:00:00.002+"), ("ry.plain.csv", "T00:00:00+"), ("ry.ry_20170704_2.csv", "CH-3026")]
        {
            let data: Json = serde_json::from_str(SAMPLE.lines().next().unwrap()).unwrap();
            let row = Row {
                object: "RY".into(),
                origin: "#1".into(),
                file: file.into(),
                number: 1,
                data: data.into(),
                meta: empty_metadata(),
            };
            let line = lines(&spec, &spec.objects[0], vec![row], Vec::new())[0].to_string();
            assert!(line.contains(expected), "{line}");
        }
    }

    #[test]
    fn expected_file_must_list_the_renamed_list_error() {
        let (_root, dir) = adapter(&[("ry.a.xml", ""), ("ry.a.expected.ndjson", "")]);
        let reject = |_: &AdapterSpec, _: &ObjectSpec, _: &Path| -> Result<(Vec<Row>, Vec<BadRow>), Vec<Fault>> {
            let faults = vec![Fault::new(formats::xml::PATH, "x").at_row(1)];
            Ok((Vec::new(), vec![BadRow { object: "RY".into(), origin: String::new(), faults, raw: String::new() }]))
        };
        assert!(!run_golden(&dir, &reject, false).unwrap()[0].passed());
    }
}
