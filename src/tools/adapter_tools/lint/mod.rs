//! The adapter linter. Each finding has a file, a location and a suggested fix.
//!
//! - [`spec`] checks `adapter.toml` and its options.
//! - [`program`] checks mapping scripts against schemas and source fields.
//! - [`key`] checks the record keys that scripts produce.
//! - [`folder`] checks the README and samples.
//!
//! For an unknown name, the closest known name is suggested.

use std::{ops::Range, path::Path as FilePath, sync::Arc};

use super::{analyze_scripts, fields};
use adapter::spec::AdapterSpec;
use db::Store;
use errors::{Code, Fault};
use model::schema::SchemaRegistry;

mod document;
pub mod folder;
mod key;
mod program;
mod spec;

/// A script writes a field that the dataset does not have, or that the hub fills in.
pub const UNKNOWN_FIELD: Code = Code::new(3550);
/// An object declares a dataset that the hub does not have.
pub const UNKNOWN_DATASET: Code = Code::new(3551);
/// No script uses one of the adapter's code tables.
pub const UNUSED_CODES: Code = Code::new(3552);
/// An `[ignore]` entry names a field that the script reads, names an unknown field, or has no reason.
pub const IGNORE: Code = Code::new(3553);
/// A script or `key` refers to a field that is in neither `adapter.toml` nor a sample.
pub const UNKNOWN_SOURCE: Code = Code::new(3554);
/// A required field of the dataset is never written.
pub const NEVER_WRITTEN: Code = Code::new(3555);
/// The folder has no README, or an object has no samples.
pub const MISSING_FILE: Code = Code::new(3556);
/// An adapter has too few golden cases.
pub const FEW_CASES: Code = Code::new(3557);

/// The mapping script compiler issued a warning.
pub const WARNING: Code = Code::new(3558);
/// A record key contains a person's name, phone number, address or account number.
pub const PERSONAL_KEY: Code = Code::new(3565);

/// The minimum number of golden cases per adapter.
pub const MIN_CASES: usize = 3;

/// A file that findings refer to.
#[derive(Debug, Clone)]
pub struct LintFile {
    pub name: String,
    pub text: Arc<str>,
}

impl LintFile {
    /// Reads a file. If it cannot be read, its text is empty.
    pub fn read(path: &FilePath) -> Self {
        Self { name: path.display().to_string(), text: files::text_file::read(path).unwrap_or_default().into() }
    }
}

/// A problem found by the linter.
#[derive(Debug, Clone)]
pub struct Finding {
    pub fault: Fault,
    pub file: LintFile,
    /// The byte range in the file, or `None` for the whole file.
    pub span: Option<Range<usize>>,
}

impl Finding {
    /// Creates a lint finding at the byte range `span` of `file`, and adds the file name, line and column to `fault`.
    pub fn at(file: &LintFile, span: Range<usize>, fault: Fault) -> Self {
        let (name, line, column) = mapping::include::locate(&file.text, &file.name, span.start);
        let fault = fault.in_file(name).at_row(line).at_column(column.to_string());
        Self { fault, file: file.clone(), span: Some(span) }
    }

    /// Creates a finding about a whole file or folder.
    pub fn of_file(name: String, fault: Fault) -> Self {
        Self { fault: fault.in_file(name.as_str()), file: LintFile { name, text: "".into() }, span: None }
    }
}

/// Returns the errors in an adapter's source options that would stop the hub from opening the source, whatever its secrets are.
/// `store` can be any database, because the source is opened only to check its options.
pub fn source_option_errors(adapter: &AdapterSpec, store: &Store) -> Vec<Fault> {
    let found = spec::options(adapter, &LintFile::read(&adapter.dir.join("adapter.toml")), store);
    found.into_iter().map(|finding| finding.fault).filter(|fault| !spec::is_secret_error(adapter, fault)).collect()
}

/// Returns warnings for an adapter's record keys that reveal personal data or name a missing column, judging by the samples.
/// These are not lint findings, because an adapter that has already delivered records cannot easily change its keys.
pub fn key_warnings(adapter: &AdapterSpec, registry: &SchemaRegistry) -> Vec<Fault> {
    let file = LintFile::read(&adapter.dir.join("adapter.toml"));
    let mut found = Vec::new();
    for (index, analyzed) in analyze_scripts(adapter).iter().enumerate() {
        let samples = fields::samples(adapter, analyzed.object);
        found.extend(key::personal(analyzed, &samples, registry));
        // A declared column list may omit the key, so only actual rows can show that it is missing.
        if samples.iter().any(|sample| !sample.rows.is_empty()) {
            found.extend(spec::key(&analyzed.object.key, index, &file, &fields::of_object(analyzed, &samples)));
        }
    }
    found.into_iter().map(|finding| finding.fault).collect()
}

/// Converts the `faults` of an adapter in `dir` that failed to load into lint findings, and adds a finding if its README is
/// missing or empty.
pub fn load_error_findings(dir: &FilePath, faults: Vec<Fault>) -> Vec<Finding> {
    let mut found: Vec<Finding> = faults.into_iter().map(document::locate_load_error).collect();
    found.extend(folder::readme(dir));
    found
}

/// Lints one adapter's `adapter.toml`, mapping scripts, README and samples, and returns the findings without duplicates.
/// `store` can be any database, because sources are only opened to check their options.
pub fn lint(loaded: &AdapterSpec, registry: &SchemaRegistry, store: &Store) -> Vec<Finding> {
    let dir = loaded.dir.as_path();
    let file = LintFile::read(&dir.join("adapter.toml"));
    let analyzed_objects = analyze_scripts(loaded);
    let samples: Vec<_> = analyzed_objects.iter().map(|analyzed| fields::samples(loaded, analyzed.object)).collect();
    let sources: Vec<_> =
        analyzed_objects.iter().zip(&samples).map(|(analyzed, samples)| fields::of_object(analyzed, samples)).collect();
    let mut found = spec::options(loaded, &file, store);
    found.extend(spec::datasets(loaded, &file, registry));
    found.extend(loaded.version_faults(registry).into_iter().map(document::locate_load_error));
    found.extend(spec::codes(loaded, &file, &analyzed_objects));
    found.extend(spec::ignore(loaded, &file, &analyzed_objects, &sources));
    for (index, analyzed) in analyzed_objects.iter().enumerate() {
        found.extend(program::warnings(analyzed));
        found.extend(program::records(analyzed, registry));
        // Objects may share a script, so a field that any of them has is not a typo.
        let sharing = analyzed_objects.iter().zip(&sources).filter(|(other, _)| other.object.program == analyzed.object.program);
        let sharing: Vec<_> = sharing.map(|(_, sources)| sources).collect();
        found.extend(program::reads(analyzed, &sources[index], &sharing));
    }
    found.extend(folder::readme(dir));
    found.extend(folder::cases(loaded, &samples));
    let mut reported: Vec<Fault> = Vec::new();
    found.retain(|finding| {
        let new = !reported.contains(&finding.fault);
        reported.extend(new.then(|| finding.fault.clone()));
        new
    });
    found
}
