//! Decodes files outside the drop folder with the production decoders, for golden samples and `civilhub adapter run`.

use std::{fs::File, io::Read, path::Path, sync::Arc, vec::IntoIter};

use super::spec::{AdapterSpec, ObjectSpec, SourceKind};
use errors::{Code, Fault};
use formats::{Format, Input, RowReader, glob::matches, sidecar::FolderFile};
use mapping::Row;
use sources::{
    BadRow, ObjectOptions,
    file::{add_sibling_row_paths, parse_file_options},
    http_push, load, soap,
};

/// The sample or input file cannot be opened.
pub const INPUT_UNREADABLE: Code = Code::new(3041);

/// Maximum size in bytes of a SOAP response, as in production.
const MAX_RESPONSE_BYTES: u64 = 8 << 20;

/// A callback that opens an input at its start.
pub type Opener<'a> = dyn Fn() -> Result<Box<dyn Input>, Vec<Fault>> + 'a;

/// Finds the adapter's source object (table or file pattern) that a file belongs to, by the prefix `<object>.` or by its
/// `files` patterns. An adapter's only object matches every name. Returns `None` if no object matches.
pub fn object_for_file<'a>(spec: &'a AdapterSpec, name: &str) -> Option<&'a ObjectSpec> {
    let name = name.to_lowercase();
    let fits = |object: &&ObjectSpec| name.starts_with(&format!("{}.", object.name.to_lowercase())) || is_file_of(object, &name);
    spec.objects.iter().find(fits).or_else(|| spec.objects.first().filter(|_| spec.objects.len() == 1))
}

/// Returns whether the file name `name`, which must be lowercase, matches the source object's `archive` patterns or, if it has
/// none, its `files` patterns.
pub fn is_file_of(object: &ObjectSpec, name: &str) -> bool {
    let globs = object.options.get("archive").or_else(|| object.options.get("files"));
    let texts = globs.and_then(toml::Value::as_array).map(|globs| globs.iter().filter_map(toml::Value::as_str).collect());
    let globs: Vec<&str> = texts.or_else(|| Some(vec![globs?.as_str()?])).unwrap_or_default();
    globs.iter().any(|glob| matches(glob, name))
}

/// Counts of a file's skipped and hidden rows, reported alongside its records.
#[derive(Debug)]
pub struct RowCounts {
    /// Skipped rows that are not records, such as totals and remarks.
    pub skipped: u64,
    /// Rows that are hidden in their workbook and were read like the others.
    pub hidden: u64,
}

/// Decodes the file at `path` in the source object's format and calls `each` with every row, or the row's errors, in order.
/// Returns the counts of skipped and hidden rows.
///
/// # Errors
/// The whole file is rejected.
pub fn stream(
    spec: &AdapterSpec,
    object: &ObjectSpec,
    path: &Path,
    mut each: impl FnMut(Result<Row, Vec<Fault>>),
) -> Result<RowCounts, Vec<Fault>> {
    read(spec, &with_required_columns(object), path, &mut |row| each(row.map_err(|bad| bad.faults)))
}

/// Decodes a sample file into its valid and its rejected rows. Unlike [`rows_of`], rejects a file that lacks a column which the
/// mapping script reads, as the running hub does.
pub fn checked_rows_of(spec: &AdapterSpec, object: &ObjectSpec, path: &Path) -> Result<(Vec<Row>, Vec<BadRow>), Vec<Fault>> {
    rows_of(spec, &with_required_columns(object), path)
}

fn with_required_columns(object: &ObjectSpec) -> ObjectSpec {
    let mut checked = object.clone();
    checked.options = object.source_options();
    checked
}

/// Decodes a golden sample (an example input file of an adapter) and returns its valid and its rejected rows. Fails if the file
/// as a whole is invalid.
pub fn rows_of(spec: &AdapterSpec, object: &ObjectSpec, path: &Path) -> Result<(Vec<Row>, Vec<BadRow>), Vec<Fault>> {
    let file = path.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default();
    rows_in(spec, object, path, &|| open(path, &file))
}

/// Decodes a sample that is not stored at `path` into its valid and its rejected rows. `path` only supplies the file name.
/// `input` opens the content, and may be called twice.
pub fn rows_in(
    spec: &AdapterSpec,
    object: &ObjectSpec,
    path: &Path,
    input: &Opener<'_>,
) -> Result<(Vec<Row>, Vec<BadRow>), Vec<Fault>> {
    let (mut rows, mut bad) = (Vec::new(), Vec::new());
    read_from(spec, object, path, input, &mut |row| match row {
        Ok(row) => rows.push(row),
        Err(rejected) => bad.push(rejected),
    })?;
    Ok((rows, bad))
}

fn read(
    spec: &AdapterSpec,
    object: &ObjectSpec,
    path: &Path,
    each: &mut dyn FnMut(Result<Row, BadRow>),
) -> Result<RowCounts, Vec<Fault>> {
    let file = path.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default();
    read_from(spec, object, path, &|| open(path, &file), each)
}

fn read_from(
    spec: &AdapterSpec,
    object: &ObjectSpec,
    path: &Path,
    input: &Opener<'_>,
    each: &mut dyn FnMut(Result<Row, BadRow>),
) -> Result<RowCounts, Vec<Fault>> {
    let file = path.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default();
    let with_file = |faults: Vec<Fault>| -> Vec<Fault> { faults.into_iter().map(|fault| fault.in_file(file.as_str())).collect() };
    let mut rows = rows(spec, object, path, input).map_err(with_file)?;
    while let Some(decoded) = rows.next() {
        let file = rows.member().map_or_else(|| file.clone(), |(_, name)| format!("{file}/{name}"));
        let with_file =
            |faults: Vec<Fault>| -> Vec<Fault> { faults.into_iter().map(|fault| fault.in_file(file.as_str())).collect() };
        let origin = |number: u64| format!("{file}#{number}");
        each(match decoded {
            Ok(row) => Ok(Row {
                object: object.name.clone(),
                origin: origin(row.number),
                file: file.clone(),
                number: row.number,
                data: row.data,
                meta: row.meta,
            }),
            Err(bad) => Err(BadRow {
                object: object.name.clone(),
                origin: origin(bad.number),
                faults: with_file(bad.faults),
                raw: String::new(),
            }),
        });
    }
    Ok(RowCounts { skipped: rows.skipped_rows(), hidden: rows.hidden() })
}

/// Opens a row reader on a sample file, which is either a SOAP response or a file in the source object's format. A file is
/// first verified as a whole.
fn rows(spec: &AdapterSpec, object: &ObjectSpec, path: &Path, input: &Opener<'_>) -> Result<Box<dyn RowReader>, Vec<Fault>> {
    if spec.kind == SourceKind::Soap && has_extension(path, "xml") {
        let unreadable = |error| vec![formats::read_failed_error(&error)];
        let mut bytes = Vec::new();
        input()?.take(MAX_RESPONSE_BYTES).read_to_end(&mut bytes).map_err(unreadable)?;
        return Ok(Box::new(InMemoryRows(soap::rows_of(&ObjectOptions::from(object), &bytes)?.into_iter())));
    }
    if spec.kind.is_queue() {
        return queue_rows(object, path, input);
    }
    let format = format_of(spec, object, path)?;
    format.verify(&mut *input()?)?;
    format.rows(input()?)
}

/// Decodes the sample of a queue, which is one message, or one on each line of an `.ndjson` file.
fn queue_rows(object: &ObjectSpec, path: &Path, input: &Opener<'_>) -> Result<Box<dyn RowReader>, Vec<Fault>> {
    let mut bytes = Vec::new();
    input()?.take(MAX_RESPONSE_BYTES).read_to_end(&mut bytes).map_err(|error| vec![formats::read_failed_error(&error)])?;
    let (format, has_lines, mut rows) =
        (sources::queue::MessageFormat::of(&object.options), has_extension(path, "ndjson"), Vec::new());
    for message in bytes.split(|byte| has_lines && *byte == b'\n').filter(|message| !message.trim_ascii().is_empty()) {
        for data in format.rows(message, &[], &object.key)? {
            rows.push(Ok(formats::DecodedRow {
                number: rows.len() as u64 + 1,
                data: data.into(),
                meta: mapping::data::empty_metadata(),
            }));
        }
    }
    Ok(Box::new(InMemoryRows(rows.into_iter())))
}

fn has_extension(path: &Path, expected: &str) -> bool {
    path.extension().is_some_and(|extension| extension.eq_ignore_ascii_case(expected))
}

/// A row reader over the already decoded rows of a SOAP response or of messages.
struct InMemoryRows(IntoIter<Result<formats::DecodedRow, formats::BadRow>>);

impl RowReader for InMemoryRows {
    fn next(&mut self) -> Option<Result<formats::DecodedRow, formats::BadRow>> {
        self.0.next()
    }
}

/// Chooses the decoder for a sample. File sources use their own format. Samples of databases and web systems are JSON, or XML
/// for an HTTP push object with an `.xml` sample.
fn format_of(spec: &AdapterSpec, object: &ObjectSpec, path: &Path) -> Result<Arc<dyn Format>, Vec<Fault>> {
    if spec.kind == SourceKind::File {
        let mut options = object.options.clone();
        load::strip(&mut options);
        options.insert("key".to_owned(), object.key.clone().into());
        add_sibling_row_paths(&mut options, spec.objects.iter().map(|other| &other.options));
        // Samples are read without the configuration, so only the environment can supply the password.
        let mut password = spec.source.clone();
        password.retain(|name, _| name == sources::file::ARCHIVE_PASSWORD);
        options.extend(sources::secrets::resolve(&password, &std::collections::BTreeMap::new()).unwrap_or_default());
        return Ok(parse_file_options(&options)?.format);
    }
    if spec.kind == SourceKind::HttpPush && has_extension(path, "xml") {
        return formats::open("xml", &http_push::xml_options(&object.options)).map(Arc::from);
    }
    let lines = has_extension(path, "ndjson");
    let mut options = toml::Table::new();
    if let (false, Some(items)) = (lines, object.options.get("items")) {
        options.insert("items".to_owned(), items.clone());
    }
    formats::open(if lines { "ndjson" } else { "json" }, &options).map(Arc::from)
}

fn open(path: &Path, name: &str) -> Result<Box<dyn Input>, Vec<Fault>> {
    match File::open(path) {
        Ok(file) => Ok(Box::new(std::io::BufReader::new(FolderFile::new(file, path.to_owned())))),
        Err(error) => Err(vec![Fault::new(INPUT_UNREADABLE, format!("cannot open the file: {}", error.kind())).in_file(name)]),
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    /// As in the hub, a damaged row of another object does not reject the file, and a renamed list is not an empty one.
    #[test]
    fn xml_sample_is_read_as_in_the_drop_folder() {
        let root = tempfile::tempdir().unwrap();
        let dir = root.path().join("s");
        fs::create_dir(&dir).unwrap();
        let mut text = "[system]\nslug = 's'\nname = '名'\nowner = 'o'\n[source]\nkind = 'file'\n".to_owned();
        for name in ["a", "b"] {
            text += "[[object]]\nkey = ['no']\ndatasets = ['person']\nformat = 'xml'\nfiles = '*.xml'\n";
            text += &format!("name = '{name}'\nrows = 'l/{name}'\n");
            fs::write(dir.join(format!("{name}.vrl")), ". = []").unwrap();
        }
        fs::write(dir.join("adapter.toml"), text).unwrap();
        let (spec, file) = (AdapterSpec::load(&dir).unwrap(), dir.join("x.xml"));
        for (rows, expected) in [("<b><no>&nbsp;</no></b><a><no>2</no></a>", (1, 0)), ("<c no='1'/><c no='2'/>", (0, 1))] {
            fs::write(&file, format!("<l>{rows}</l>")).unwrap();
            let (good, bad) = rows_of(&spec, &spec.objects[0], &file).unwrap();
            assert_eq!((good.len(), bad.len()), expected, "{rows}");
        }
    }
}
