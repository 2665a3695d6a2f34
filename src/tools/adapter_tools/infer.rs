//! `civilhub adapter infer`: compares what an adapter declares with what a file contains.

mod sources;

use std::path::Path as FilePath;

use serde::Serialize;
use serde_json::Value;

use super::{
    AnalyzedObject, analyze_scripts,
    coverage::ignore_key,
    fields,
    flow::FieldPath,
    scaffold::{self, data_keys},
    sniff::{
        self,
        columns::{self, ColumnType},
    },
};
use ::sources::BadRow;
use adapter::{
    sample,
    spec::{AdapterSpec, ObjectSpec, SourceKind},
};
use errors::{Code, Fault};
use formats::{
    charset::Charset,
    xlsx::{self, preview},
};
use mapping::Row;
use model::china::text::nfkc;

pub use sources::{KnownColumns, known, source_drift};

/// A file differs from what its adapter declares.
pub const DRIFT: Code = Code::new(1024);

/// The placeholder for a column name that may contain personal data.
const HIDDEN: &str = "***";
const UNREAD: &str = "has a table that no object reads";

/// One difference between the adapter and the file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Drift {
    /// What differs, such as `format`, `encoding` or `column SFZH`.
    pub what: String,
    /// The declared value, or `None` if the adapter does not declare it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub declared: Option<String>,
    /// The value in the file, or `None` if the file does not have it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub found: Option<String>,
}

impl Drift {
    fn new(what: impl Into<String>, declared: Option<&str>, found: Option<&str>) -> Self {
        Self { what: what.into(), declared: declared.map(str::to_owned), found: found.map(str::to_owned) }
    }

    fn missing_column(column: &FieldPath) -> Self {
        Self::new(format!("column {column}"), Some("is there"), None)
    }

    fn sheet(number: &str) -> Self {
        Self::new(format!("sheet {number}"), None, Some(UNREAD))
    }

    /// Returns whether this difference means that the adapter or the file needs fixing. An unread sheet does not count, because
    /// it may be a code list, which an adapter cannot declare.
    pub fn is_fault(&self) -> bool {
        self.found.as_deref() != Some(UNREAD)
    }
}

/// Lists how the file `input` differs from what the adapter declares for the source `object`: format options, added or missing
/// columns, changed column types and unread sheets.
///
/// # Errors
/// Fails if the file cannot be read or its format is not recognized.
pub fn infer(spec: &AdapterSpec, object: &ObjectSpec, input: &FilePath) -> Result<Vec<Drift>, Vec<Fault>> {
    let bytes = scaffold::read(input).map_err(|fault| vec![fault])?;
    let mut drifts = Vec::new();
    let declared = object.options.get("format").and_then(toml::Value::as_str);
    let guessed = spec.kind == SourceKind::File && matches!(declared, Some("csv" | "dbf" | "json" | "ndjson"));
    let has_no_header = object.options.get("header").and_then(toml::Value::as_bool) == Some(false);
    let rows = if !guessed || has_no_header || object.options.contains_key("archive") {
        // Use the declared format. Field widths and the intended sheet or elements cannot be guessed, and samples from
        // databases and web services are JSON.
        let (rows, bad) = declared_rows(spec, object, input, &mut drifts)?;
        if rows.is_empty() && !bad.is_empty() {
            drifts.push(Drift::new("rows", Some("can be read"), Some("none can be read")));
        }
        rows.into_iter().map(|row| row.data.into_json()).collect()
    } else {
        let form = sniff::sniff(&bytes, None).map_err(|fault| vec![fault])?;
        options(object, &form, &bytes, &mut drifts);
        form.rows(&bytes)?
    };
    if declared == Some("xlsx") && !object.options.contains_key("archive") {
        drifts.extend(unread_sheets(spec, input, &bytes));
    }
    if let Some(analyzed) = analyze_scripts(spec).iter().find(|analyzed| analyzed.object.name == object.name) {
        compare_columns(spec, analyzed, &rows, &mut drifts);
    }
    Ok(drifts)
}

/// Reads the file `input` in the source object's declared format, and returns its valid and invalid rows.
///
/// If a sheet lacks some declared `columns`, reports them in `drifts` and reads the sheet again without them, to show which
/// columns it has. Fails if half or more are missing, because a data row could then be mistaken for the header.
fn declared_rows(
    spec: &AdapterSpec,
    object: &ObjectSpec,
    input: &FilePath,
    drifts: &mut Vec<Drift>,
) -> Result<(Vec<Row>, Vec<BadRow>), Vec<Fault>> {
    let faults = match sample::rows_of(spec, object, input) {
        Ok(read) => return Ok(read),
        Err(faults) => faults,
    };
    let of_header = faults.iter().filter(|fault| fault.code == xlsx::HEADER);
    let missing: Vec<String> = of_header.filter_map(|fault| fault.place.column.clone()).collect();
    let mut lenient = object.clone();
    let Some(columns) = lenient.options.get_mut("columns").and_then(toml::Value::as_array_mut) else { return Err(faults) };
    columns.retain(|column| !missing.contains(&nfkc(column.as_str().unwrap_or_default()).into_owned()));
    // With too few names, a data row could be mistaken for the header, and its values would be shown as column names.
    if missing.is_empty() || columns.len() <= missing.len() {
        return Err(faults);
    }
    drifts.extend(missing.into_iter().map(|name| Drift::missing_column(&FieldPath::row(vec![name]))));
    sample::rows_of(spec, &lenient, input).map_err(|_| faults)
}

/// Returns one difference for each sheet of the workbook `input` that the adapter does not read. Only source objects whose file
/// pattern matches the file name are considered. If there are none, the result is empty.
fn unread_sheets(spec: &AdapterSpec, input: &FilePath, bytes: &[u8]) -> Vec<Drift> {
    let name = input.file_name().map(|name| name.to_string_lossy().to_lowercase()).unwrap_or_default();
    let matching = spec.objects.iter().filter(|object| sample::is_file_of(object, &name));
    let objects: Vec<_> = matching.map(|object| object.options.clone()).collect();
    let unread = if objects.is_empty() { Vec::new() } else { preview::unread_sheets(bytes, &objects).unwrap_or_default() };
    unread.into_iter().map(|sheet| Drift::sheet(&sheet.to_string())).collect()
}

fn options(object: &ObjectSpec, form: &sniff::FileFormat, bytes: &[u8], drifts: &mut Vec<Drift>) {
    let declared = |name: &str| object.options.get(name).and_then(toml::Value::as_str);
    if declared("format") != Some(form.format.as_str()) {
        drifts.push(Drift::new("format", declared("format"), Some(&form.format)));
        return;
    }
    let charset = Charset::from_name(declared("encoding"));
    if let (Some(found), Ok(charset)) = (form.option("encoding"), charset)
        && matches!(form.format.as_str(), "csv")
        && (found == "UTF-8") != (charset == Charset::Utf8)
        && !bytes.is_ascii()
    {
        drifts.push(Drift::new("encoding", Some(charset.name()), Some(found)));
    }
    for (name, default) in [("delimiter", Some(",")), ("trailer", None), ("items", None)] {
        let (declared, found) = (declared(name).filter(|value| *value != "none").or(default), form.option(name).or(default));
        if declared != found {
            drifts.push(Drift::new(
                name,
                declared,
                found.map(|found| if data_keys::is_personal(found) { HIDDEN } else { found }),
            ));
        }
    }
    let header = |value: Option<&toml::Value>| value.and_then(toml::Value::as_bool).unwrap_or(true);
    let (declared, found) = (header(object.options.get("header")), header(form.options.get("header")));
    if declared != found {
        drifts.push(Drift::new("header", Some(&declared.to_string()), Some(&found.to_string())));
    }
}

/// Adds to `drifts` the columns of `rows` that the adapter does not know, the expected columns that are missing, and the
/// columns whose content type differs from the golden samples.
fn compare_columns(spec: &AdapterSpec, analyzed: &AnalyzedObject<'_>, rows: &[Value], drifts: &mut Vec<Drift>) {
    let samples = fields::samples(spec, analyzed.object);
    let known = fields::of_object(analyzed, &samples);
    let of_row = |path: &&FieldPath| !path.meta && path.parts.first().is_some_and(|part| !part.starts_with('_'));
    let found = columns::of(rows);
    let overlaps = |path: &FieldPath, other: &FieldPath| path.overlaps(other);
    let lacks = |columns: &[columns::Column], path: &FieldPath| !columns.iter().any(|column| overlaps(path, &column.path));
    // A column that is missing from any golden sample is optional, as is common in JSON.
    let per_sample =
        samples.iter().map(|sample| columns::of(&Vec::from_iter(sample.rows.iter().map(|row| Value::clone(&row.data)))));
    let per_sample: Vec<_> = per_sample.filter(|columns| !columns.is_empty()).collect();
    for path in
        known.keys().filter(of_row).filter(|path| lacks(&found, path) && !per_sample.iter().any(|columns| lacks(columns, path)))
    {
        let drift = Drift::missing_column(path);
        if !drifts.contains(&drift) {
            drifts.push(drift);
        }
    }
    let is_known = |path: &FieldPath| {
        known.keys().any(|known| overlaps(known, path)) || ignore_key(&spec.ignore, &analyzed.object.name, path).is_some()
    };
    let format = analyzed.object.options.get("format").and_then(toml::Value::as_str);
    let safe_columns = if matches!(format, Some("csv" | "dbf" | "fixed" | "xlsx")) { found.clone() } else { without_data(rows) };
    for column in found.iter().filter(|column| of_row(&&column.path) && !is_known(&column.path)) {
        let drift = Drift::new(format!("column {}", masked_path(&column.path, &safe_columns)), None, Some(&column.kind.text()));
        if !drifts.contains(&drift) {
            drifts.push(drift);
        }
    }
    let golden_rows: Vec<Value> = samples.iter().flat_map(|sample| &sample.rows).map(|row| Value::clone(&row.data)).collect();
    for old in columns::of(&golden_rows).iter().filter(|column| is_strict(&column.kind)) {
        let current = found.iter().find(|column| column.path == old.path && !matches!(column.kind, ColumnType::Blank));
        if let Some(current) = current.filter(|current| current.kind != old.kind) {
            drifts.push(Drift::new(format!("column {}", old.path), Some(&old.kind.text()), Some(&current.kind.text())));
        }
    }
}

/// Returns the columns of `rows` whose names are safe to show. JSON keys that are personal data, such as a person's name or ID
/// number used as a key, are left out.
fn without_data(rows: &[Value]) -> Vec<columns::Column> {
    let mut rows = rows.to_vec();
    data_keys::empty(rows.iter_mut().collect());
    data_keys::strip(rows.iter_mut().collect());
    columns::of(&rows)
}

/// Returns the longest prefix of `path` that it shares with one of `safe_columns`, with `***` in place of the rest, which may
/// be personal data.
fn masked_path(path: &FieldPath, safe_columns: &[columns::Column]) -> FieldPath {
    let shared = |other: &columns::Column| {
        path.parts.iter().zip(&other.path.parts).take_while(|(own, other)| own == other && !data_keys::has_number(own)).count()
    };
    let mut parts = path.parts[..safe_columns.iter().map(shared).max().unwrap_or_default()].to_vec();
    if parts.len() < path.parts.len() {
        parts.push(HIDDEN.to_owned());
    }
    FieldPath::row(parts)
}

/// Returns whether a column type can be recognized from its values alone. That is true for ID numbers, social credit codes,
/// mobile numbers, division codes, dates and times.
fn is_strict(column_type: &ColumnType) -> bool {
    matches!(
        column_type,
        ColumnType::Identity | ColumnType::Uscc | ColumnType::Mobile | ColumnType::Division | ColumnType::Time | ColumnType::Date
    )
}
