//! What is wrong with an adapter folder: every finding with file, place and what to do.
//!
//! The rules: [`spec`] looks at `adapter.toml` and its options, [`program`] at the mapping programs against schemas and source
//! fields, [`key`] at the keys they make, [`folder`] at README and samples. Unknown names come with the nearest known one.

use std::{ops::Range, path::Path as FilePath, sync::Arc};

use super::{fields, study};
use adapter::spec::AdapterSpec;
use base::{
    error::{Code, Fault},
    schema::SchemaRegistry,
};
use store::Store;

mod document;
pub mod folder;
mod key;
mod program;
mod spec;

/// A program writes a field that the dataset does not have, or that the hub fills.
pub const UNKNOWN_FIELD: Code = Code::new(3550);
/// An object declares a dataset that the hub does not have.
pub const UNKNOWN_DATASET: Code = Code::new(3551);
/// A code table of the adapter is used by no program.
pub const UNUSED_CODES: Code = Code::new(3552);
/// `[ignore]` has a field that the program reads, an unknown field, or no reason.
pub const IGNORE: Code = Code::new(3553);
/// A program reads, or `key` names, a field that neither `adapter.toml` nor a sample has.
pub const UNKNOWN_SOURCE: Code = Code::new(3554);
/// A field that the dataset demands is never written.
pub const NEVER_WRITTEN: Code = Code::new(3555);
/// The folder lacks its README, or an object its samples.
pub const MISSING_FILE: Code = Code::new(3556);
/// An adapter has fewer golden cases than demanded.
pub const FEW_CASES: Code = Code::new(3557);

/// The compiler of mapping programs warns.
pub const WARNING: Code = Code::new(3558);
/// The key of a record holds a name, a telephone number, an address or an account of a person.
pub const PERSONAL_KEY: Code = Code::new(3565);

/// Golden cases that every adapter must have.
pub const MIN_CASES: usize = 3;

/// A file that findings point into.
#[derive(Debug, Clone)]
pub struct File {
    pub name: String,
    pub text: Arc<str>,
}

impl File {
    /// Reads a file for its findings; a file that cannot be read has no text.
    pub fn read(path: &FilePath) -> Self {
        Self { name: path.display().to_string(), text: base::written::read(path).unwrap_or_default().into() }
    }
}

/// One thing to mend.
#[derive(Debug, Clone)]
pub struct Finding {
    pub fault: Fault,
    pub file: File,
    /// Bytes of the file; none for the file as a whole.
    pub span: Option<Range<usize>>,
}

impl Finding {
    /// A finding at these bytes; line and column go into the fault.
    pub fn at(file: &File, span: Range<usize>, fault: Fault) -> Self {
        let (line, column) = base::written::line_column(&file.text, span.start);
        let fault = fault.in_file(file.name.as_str()).at_row(line).at_column(column.to_string());
        Self { fault, file: file.clone(), span: Some(span) }
    }

    /// A finding about a file or folder as a whole.
    pub fn of_file(name: String, fault: Fault) -> Self {
        Self { fault: fault.in_file(name.as_str()), file: File { name, text: "".into() }, span: None }
    }
}

/// Faults of options for which a hub would not open the source, whatever its secrets are. `store` is any store.
pub fn unopened(adapter: &AdapterSpec, store: &Store) -> Vec<Fault> {
    let found = spec::options(adapter, &File::read(&adapter.dir.join("adapter.toml")), store);
    found.into_iter().map(|finding| finding.fault).filter(|fault| !spec::is_of_secret(adapter, fault)).collect()
}

/// Keys that give away a person or name no column, as far as the samples show. They are no findings: an adapter that has
/// delivered cannot simply change its keys.
pub fn doubtful_keys(adapter: &AdapterSpec, registry: &SchemaRegistry) -> Vec<Fault> {
    let file = File::read(&adapter.dir.join("adapter.toml"));
    let mut found = Vec::new();
    for (place, one) in study(adapter).iter().enumerate() {
        let samples = fields::samples(adapter, one.object);
        found.extend(key::personal(one, &samples, registry));
        // A list of columns need not have the key: only rows show that it is missing.
        if samples.iter().any(|sample| !sample.rows.is_empty()) {
            found.extend(spec::key(&one.object.key, place, &file, &fields::of_object(one, &samples)));
        }
    }
    found.into_iter().map(|finding| finding.fault).collect()
}

/// The findings of a folder that cannot be loaded for these faults: beside them only the folder can be judged.
pub fn unloaded(dir: &FilePath, faults: Vec<Fault>) -> Vec<Finding> {
    let mut found: Vec<Finding> = faults.into_iter().map(document::place_fault).collect();
    found.extend(folder::readme(dir));
    found
}

/// Every finding of one adapter. `store` is any store: sources are opened to read their options, not to work.
pub fn lint(loaded: &AdapterSpec, registry: &SchemaRegistry, store: &Store) -> Vec<Finding> {
    let dir = loaded.dir.as_path();
    let file = File::read(&dir.join("adapter.toml"));
    let studied = study(loaded);
    let samples: Vec<_> = studied.iter().map(|one| fields::samples(loaded, one.object)).collect();
    let sources: Vec<_> = studied.iter().zip(&samples).map(|(one, samples)| fields::of_object(one, samples)).collect();
    let mut found = spec::options(loaded, &file, store);
    found.extend(spec::datasets(loaded, &file, registry));
    found.extend(loaded.version_faults(registry).into_iter().map(document::place_fault));
    found.extend(spec::codes(loaded, &file, &studied));
    found.extend(spec::ignore(loaded, &file, &studied, &sources));
    for (place, one) in studied.iter().enumerate() {
        found.extend(program::warnings(one));
        found.extend(program::records(one, registry));
        // Objects may share a program: a field of one of them is no misspelt one.
        let sharing = studied.iter().zip(&sources).filter(|(other, _)| other.object.program == one.object.program);
        let sharing: Vec<_> = sharing.map(|(_, sources)| sources).collect();
        found.extend(program::reads(one, &sources[place], &sharing));
    }
    found.extend(folder::readme(dir));
    found.extend(folder::cases(loaded, &samples));
    let mut told: Vec<Fault> = Vec::new();
    found.retain(|finding| {
        let new = !told.contains(&finding.fault);
        told.extend(new.then(|| finding.fault.clone()));
        new
    });
    found
}
