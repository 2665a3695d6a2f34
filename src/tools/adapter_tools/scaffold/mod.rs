//! `civilhub adapter new`: generates a first adapter from a sample. The result compiles and its golden cases run. Uncertain
//! choices are marked.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path as FilePath, PathBuf},
};

use serde_json::Value;

use super::{
    flow::FieldPath,
    sniff::{self, FileFormat, columns},
};
use adapter::{golden, sample};
use errors::{Code, Fault};
use model::schema::{DatasetSchema, SchemaRegistry};
use sources::live::SourceSample;

mod cases;
mod column_subject;
pub(crate) mod data_keys;
mod document;
mod expression;
mod key;
mod live_source;
mod program;
mod propose;
mod render;
pub mod schema;
mod synthetic;
mod tables;
#[cfg(test)]
mod tests;

use cases::{cases, check_no_leaks, extension};
use program::ScriptDraft;
use tables::{in_file, part};

/// The new adapter's folder already exists, or its name is invalid.
pub const NOT_NEW: Code = Code::new(1022);
/// The kit could not read or write a file.
pub const FILE: Code = Code::new(1023);
/// A value from the real sample would end up in the synthetic sample.
pub const LEAK: Code = Code::new(3570);

/// The options for generating an adapter.
pub struct ScaffoldRequest<'a> {
    pub slug: &'a str,
    pub from: From<'a>,
    /// The system's Chinese name. Defaults to the slug.
    pub name: Option<&'a str>,
    pub owner: Option<&'a str>,
    pub dataset: Option<&'a str>,
    /// The layout of a fixed-width file.
    pub fixed: Option<&'a str>,
}

/// The input that the adapter is generated from.
#[derive(Clone, Copy)]
pub enum From<'a> {
    /// A file as sent by the system.
    File(&'a FilePath),
    /// Sample data read from the live system.
    Live(&'a SourceSample),
}

/// A summary of the generated adapter.
pub struct ScaffoldResult {
    pub dir: PathBuf,
    /// The generated objects: one, or one per sheet of a workbook.
    pub objects: Vec<Object>,
    /// The reason, if no golden sample could be written.
    pub no_sample: Option<Fault>,
}

/// One source object (table, sheet or API endpoint) of the new adapter.
pub struct Object {
    pub name: String,
    pub form: FileFormat,
    pub columns: Vec<columns::Column>,
    pub dataset: String,
    /// Required fields that no column fills.
    pub missing: Vec<String>,
    /// Columns that are not mapped yet.
    pub unmapped: Vec<String>,
    /// Notes on what still has to be set in `adapter.toml`.
    pub to_do: Vec<&'static str>,
}

/// The rows found in a sample, and their format.
struct FoundRows {
    object: String,
    form: FileFormat,
    rows: Vec<Value>,
    /// The key columns, if the source declares them.
    key: Vec<String>,
    comments: BTreeMap<String, String>,
}

/// One table of the sample, with its proposed dataset and key.
struct SampleTable<'a> {
    object: String,
    form: FileFormat,
    rows: Vec<Value>,
    columns: Vec<columns::Column>,
    schema: &'a DatasetSchema,
    key: Vec<usize>,
    to_do: Vec<&'static str>,
}

/// Generates a draft adapter from a sample into the new folder `<adapters>/<slug>`: `adapter.toml`, a README, mapping scripts,
/// and synthetic golden samples with their expected output.
///
/// # Errors
/// Fails if the folder exists, the sample is not recognized, or the dataset is unknown.
pub fn make(adapters: &FilePath, registry: &SchemaRegistry, request: &ScaffoldRequest<'_>) -> Result<ScaffoldResult, Vec<Fault>> {
    let to_vec = |fault: Fault| vec![fault];
    let dir = new_folder(adapters, request.slug).map_err(to_vec)?;
    let (found, bytes) = read_sample(request)?;
    let mut parts =
        found.into_iter().map(|found| part(registry, request, found)).collect::<Result<Vec<_>, _>>().map_err(to_vec)?;
    if let From::Live(sample) = request.from {
        parts
            .iter_mut()
            .zip(&sample.objects)
            .for_each(|(part, object_sample)| live_source::configure_polling(part, object_sample));
    }
    parts.iter_mut().for_each(key::choose_key);
    key::warn_shared_datasets(&mut parts);
    let drafts: Vec<ScriptDraft<'_>> = parts.iter().map(|part| ScriptDraft::new(request.slug, part)).collect();
    let all: Vec<(&SampleTable<'_>, &ScriptDraft<'_>)> = parts.iter().zip(&drafts).collect();
    // Generate and check everything before writing any file.
    let mut files = vec![
        ("adapter.toml".to_owned(), document::toml(request, &all).into_bytes()),
        ("README.md".to_owned(), document::readme(request, &all).into_bytes()),
    ];
    let mut no_sample = None;
    for (part, draft) in &all {
        let (object, names) =
            (part.object.to_lowercase(), part.columns.iter().map(|column| column.path.clone()).collect::<Vec<FieldPath>>());
        files.push((format!("{object}.vrl"), draft.text().into_bytes()));
        for (case, rows) in &cases(&part.rows, draft) {
            match render::render(&part.form, rows, &names, &bytes) {
                Ok(rendered) => {
                    // A compressed sample cannot be searched, so check the rows as JSON too.
                    check_no_leaks(serde_json::json!(rows).to_string().as_bytes(), &part.columns).map_err(to_vec)?;
                    check_no_leaks(&rendered, &part.columns).map_err(to_vec)?;
                    files.push((format!("samples/{object}.{case}.{}", extension(&part.form)), rendered));
                }
                Err(fault) => no_sample = Some(fault),
            }
        }
    }
    write(&dir, &files).map_err(to_vec)?;
    golden::run_golden(&dir, &sample::rows_of, true)?;
    let object = |(part, draft): &(&SampleTable<'_>, &ScriptDraft<'_>)| Object {
        name: part.object.clone(),
        form: part.form.clone(),
        columns: part.columns.clone(),
        dataset: part.schema.dataset.to_string(),
        missing: draft.missing().iter().map(|field| field.name().to_owned()).collect(),
        unmapped: draft.unmapped().iter().map(ToString::to_string).collect(),
        to_do: part.to_do.clone(),
    };
    let objects = all.iter().map(object).collect();
    Ok(ScaffoldResult { dir, objects, no_sample })
}

/// Returns the tables of the sample, and its bytes if it is a file.
fn read_sample(request: &ScaffoldRequest<'_>) -> Result<(Vec<FoundRows>, Vec<u8>), Vec<Fault>> {
    match request.from {
        From::File(path) => {
            let bytes = read(path).map_err(|fault| vec![fault])?;
            Ok((in_file(request, path, &bytes)?, bytes))
        }
        From::Live(sample) => Ok((sample.objects.iter().map(live_source::found).collect::<Result<_, _>>()?, Vec::new())),
    }
}

fn write(dir: &FilePath, files: &[(String, Vec<u8>)]) -> Result<(), Fault> {
    let samples = dir.join("samples");
    fs::create_dir_all(&samples).map_err(|error| write_error(&samples, &error))?;
    for (name, text) in files {
        let path = dir.join(name);
        fs::write(&path, text).map_err(|error| write_error(&path, &error))?;
    }
    Ok(())
}

/// Reads a whole sample file. A file larger than `sniff::LIMIT` bytes is rejected.
///
/// # Errors
/// Fails if the file cannot be read or is too large.
pub fn read(path: &FilePath) -> Result<Vec<u8>, Fault> {
    let shown = path.display().to_string();
    let read_error =
        |error: &std::io::Error| Fault::new(FILE, format!("the file cannot be read: {}", error.kind())).in_file(shown.as_str());
    let length = fs::metadata(path).map_err(|error| read_error(&error))?.len();
    if length > sniff::LIMIT as u64 {
        let fault = Fault::new(FILE, "the file is too large for a sample").in_file(shown.as_str());
        return Err(fault.expected(format!("at most {} MiB", sniff::LIMIT >> 20)).hint("use its first thousand rows"));
    }
    fs::read(path).map_err(|error| read_error(&error))
}

/// Returns the error for a file that could not be written.
pub fn write_error(path: &FilePath, error: &std::io::Error) -> Fault {
    Fault::new(FILE, format!("the file cannot be written: {}", error.kind())).in_file(path.display().to_string())
}

/// Returns the path of the folder `slug` in `adapters`.
///
/// # Errors
/// The slug is invalid, or the folder exists.
pub fn new_folder(adapters: &FilePath, slug: &str) -> Result<PathBuf, Fault> {
    let good = |c: u8| c.is_ascii_lowercase() || c.is_ascii_digit() || c == b'-';
    if slug.is_empty() || slug.starts_with('-') || !slug.bytes().all(good) {
        let fault = Fault::new(NOT_NEW, format!("`{slug}` is not a valid slug"));
        return Err(fault.expected("lower-case letters, digits and hyphens"));
    }
    let dir = adapters.join(slug);
    if dir.exists() {
        let fault = Fault::new(NOT_NEW, format!("the folder `{}` already exists", dir.display()));
        return Err(fault.hint("choose another slug, or remove the folder"));
    }
    Ok(dir)
}
