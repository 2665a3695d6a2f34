//! The operations behind the playground page: load the folder, run a script on a sample, and save a script.

use std::{
    fs,
    io::Cursor,
    path::{Path, PathBuf},
};

use encoding_rs::GB18030;
use serde_json::{Value, json};

use super::{REFUSED, RunRequest};
use crate::{fields, scaffold::write_error};
use adapter::{
    sample,
    spec::{AdapterSpec, ObjectSpec, SourceKind},
};
use errors::Fault;
use formats::Input;
use mapping::{MapContext, Mapper};
use model::{event::Op, schema::SchemaRegistry};

/// The maximum number of sample rows to map.
const MAX_ROWS: usize = 200;
/// The maximum size of a displayed sample or a saved script, in bytes.
const MAX_TEXT: u64 = 1 << 20;

/// Loads the adapter in `dir`, and returns its source objects with their mapping scripts and samples as JSON for the playground
/// page. Source objects that share a script have the same `file`.
pub(super) fn state(dir: &Path) -> Result<Value, Vec<Fault>> {
    let spec = AdapterSpec::load(dir)?;
    let objects: Vec<Value> = spec
        .objects
        .iter()
        .map(|object| {
            let samples: Vec<Value> =
                fields::samples(&spec, object).iter().map(|sample| sample_json(&spec, object, &sample.file)).collect();
            let program = files::text_file::read(&object.program).unwrap_or_default();
            let file = object.program.file_name().map(|name| name.to_string_lossy().into_owned());
            json!({ "name": object.name, "file": file, "program": program, "samples": samples })
        })
        .collect();
    Ok(json!({ "system": spec.slug, "title": spec.name, "objects": objects }))
}

/// Returns `{"name": ..., "text": ...}` for a sample file, for the playground page. `text` is the decoded content, or null if
/// the file is binary, unreadable or larger than `MAX_TEXT` bytes.
fn sample_json(spec: &AdapterSpec, object: &ObjectSpec, file: &Path) -> Value {
    let name = file.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default();
    let small = fs::metadata(file).is_ok_and(|data| data.len() <= MAX_TEXT);
    let bytes = fs::read(file).ok().filter(|_| small && is_text(spec, object));
    let text = bytes.and_then(|bytes| match encoding_of(spec, object) {
        "UTF-8" => String::from_utf8(bytes).ok(),
        _ => Some(GB18030.decode(&bytes).0.into_owned()),
    });
    json!({ "name": name, "text": text })
}

fn option<'a>(object: &'a ObjectSpec, name: &str) -> Option<&'a str> {
    object.options.get(name).and_then(toml::Value::as_str)
}

fn is_text(spec: &AdapterSpec, object: &ObjectSpec) -> bool {
    spec.kind != SourceKind::File || matches!(option(object, "format"), Some("csv" | "fixed" | "json" | "ndjson" | "xml"))
}

/// Returns the encoding of a sample. JSON is always UTF-8. Other formats use the declared encoding, defaulting to UTF-8 for
/// XML and GB18030 otherwise.
fn encoding_of<'a>(spec: &AdapterSpec, object: &'a ObjectSpec) -> &'a str {
    let json = spec.kind != SourceKind::File || matches!(option(object, "format"), Some("json" | "ndjson"));
    let named =
        option(object, "encoding").unwrap_or_else(|| if option(object, "format") == Some("xml") { "UTF-8" } else { "GB18030" });
    if json || named.to_ascii_uppercase().starts_with("UTF") { "UTF-8" } else { named }
}

fn object_of<'a>(spec: &'a AdapterSpec, name: &str) -> Result<&'a ObjectSpec, Vec<Fault>> {
    spec.object(name).ok_or_else(|| vec![Fault::new(REFUSED, "the adapter has no such object")])
}

/// Compiles the mapping script in `run` and maps up to `MAX_ROWS` rows of its sample. Returns JSON with each row's input,
/// outputs and errors. Compile errors are also returned in the JSON.
pub(super) fn run(dir: &Path, registry: &SchemaRegistry, run: &RunRequest) -> Result<Value, Vec<Fault>> {
    let spec = AdapterSpec::load(dir)?;
    let object = object_of(&spec, &run.object)?;
    let file = sample_file(dir, &run.sample)?;
    let context = MapContext {
        system: spec.slug.to_string(),
        datasets: object.datasets.clone(),
        versions: object.versions.clone(),
        codes: spec.codes.clone(),
    };
    let name = object.program.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default();
    let mapper =
        match mapping::include::expand(&run.program, &object.program).and_then(|text| Mapper::compile(&text, &name, &context)) {
            Ok(mapper) => mapper,
            Err(faults) => return Ok(json!({ "rows": [], "faults": faults, "warnings": [] })),
        };
    let (rows, bad) = match &run.text {
        Some(text) => {
            let bytes = if encoding_of(&spec, object) == "UTF-8" {
                text.clone().into_bytes()
            } else {
                GB18030.encode(text).0.into_owned()
            };
            let open = || Ok(Box::new(Cursor::new(bytes.clone())) as Box<dyn Input>);
            sample::rows_in(&spec, object, &file, &open)?
        }
        None => sample::rows_of(&spec, object, &file)?,
    };
    let mut runtime = adapter::golden::runtime();
    let mut results = Vec::new();
    for row in rows.iter().take(MAX_ROWS) {
        let mut line = json!({ "row": row.number, "input": *row.data });
        match mapper.run(&mut runtime, row) {
            Ok(outputs) => {
                let faults: Vec<Fault> = outputs
                    .iter()
                    .filter(|output| output.op != Op::Delete)
                    .filter_map(|output| Some(registry.version(&output.dataset, output.version)?.validate(&output.record)))
                    .flatten()
                    .collect();
                line["outputs"] = outputs.iter().map(|output| output.to_json()).collect();
                line["faults"] = json!(faults);
            }
            Err(faults) => line["faults"] = json!(faults),
        }
        results.push(line);
    }
    let bad: Vec<&Fault> = bad.iter().flat_map(|bad| &bad.faults).collect();
    Ok(json!({ "rows": results, "more": rows.len().saturating_sub(MAX_ROWS), "faults": bad, "warnings": mapper.warnings() }))
}

/// Returns the path of a sample file. The name must be a plain file name.
fn sample_file(dir: &Path, name: &str) -> Result<PathBuf, Vec<Fault>> {
    let plain = !name.is_empty() && !name.starts_with('.') && !name.contains(['/', '\\', '\0']);
    if plain {
        Ok(dir.join("samples").join(name))
    } else {
        Err(vec![Fault::new(REFUSED, "a sample must be a file in the folder `samples`")])
    }
}

/// Overwrites the mapping script of the source `object` with `program` if that compiles, and returns the script's file name.
/// The file name comes from `adapter.toml`, never from the page.
pub(super) fn save(dir: &Path, object: &str, program: &str) -> Result<String, Vec<Fault>> {
    let spec = AdapterSpec::load(dir)?;
    let object = object_of(&spec, object)?;
    if program.len() as u64 > MAX_TEXT {
        return Err(vec![Fault::new(REFUSED, "the mapping script is too long")]);
    }
    let file = &object.program;
    // Saving a script that does not compile would stop the adapter from loading, here and in the hub.
    let context = MapContext {
        system: spec.slug.to_string(),
        datasets: object.datasets.clone(),
        versions: object.versions.clone(),
        codes: spec.codes.clone(),
    };
    Mapper::compile(&mapping::include::expand(program, file)?, &file.display().to_string(), &context)?;
    // A symlink could point outside the folder.
    let linked = fs::symlink_metadata(file).is_ok_and(|data| data.file_type().is_symlink());
    if linked || file.parent() != Some(dir) {
        return Err(vec![Fault::new(REFUSED, "the mapping script is not in the adapter's folder")]);
    }
    fs::write(file, program).map_err(|error| vec![write_error(file, &error)])?;
    Ok(file.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default())
}
