//! `civilhub adapter infer`: what an adapter declares against what a file has.

mod sources;

use std::path::Path as FilePath;

use serde::Serialize;
use serde_json::Value;

use super::{
    Studied,
    coverage::ignore_key,
    fields,
    flow::Path,
    scaffold::{self, keyed},
    sniff::{
        self,
        columns::{self, Sort},
    },
    study,
};
use adapter::{
    decode::{
        charset::Charset,
        xlsx::{self, look},
    },
    sample,
    source::BadRow,
    spec::{AdapterSpec, ObjectSpec, SourceKind},
};
use base::{
    domain::text::nfkc,
    error::{Code, Fault},
};
use map::Row;

pub use sources::{Known, known, of_sources};

/// A file differs from what its adapter declares.
pub const DRIFT: Code = Code::new(1024);

/// Stands for a name that is a person's.
const HIDDEN: &str = "***";
const UNREAD: &str = "has a table that no object reads";

/// One line of the difference.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Drift {
    /// `format`, `encoding`, `column SFZH` and so on.
    pub what: String,
    /// Nothing where the adapter knows nothing of it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub declared: Option<String>,
    /// Nothing where the file has nothing of it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub found: Option<String>,
}

impl Drift {
    fn new(what: impl Into<String>, declared: Option<&str>, found: Option<&str>) -> Self {
        Self { what: what.into(), declared: declared.map(str::to_owned), found: found.map(str::to_owned) }
    }

    fn gone(column: &Path) -> Self {
        Self::new(format!("column {column}"), Some("is there"), None)
    }

    fn sheet(number: &str) -> Self {
        Self::new(format!("sheet {number}"), None, Some(UNREAD))
    }

    /// Whether adapter or file needs a correction. A sheet that is not read may be a list of codes, which no adapter can declare.
    pub fn is_fault(&self) -> bool {
        self.found.as_deref() != Some(UNREAD)
    }
}

/// Compares a file with an object of an adapter.
///
/// # Errors
/// The file cannot be read, or its form is not known.
pub fn infer(spec: &AdapterSpec, object: &ObjectSpec, input: &FilePath) -> Result<Vec<Drift>, Vec<Fault>> {
    let bytes = scaffold::read(input).map_err(|fault| vec![fault])?;
    let mut drifts = Vec::new();
    let declared = object.options.get("format").and_then(toml::Value::as_str);
    let guessed = spec.kind == SourceKind::File && matches!(declared, Some("csv" | "dbf" | "json" | "ndjson"));
    let has_no_header = object.options.get("header").and_then(toml::Value::as_bool) == Some(false);
    let rows = if !guessed || has_no_header || object.options.contains_key("archive") {
        // Widths, and which sheet or which elements are meant, cannot be guessed, and a sample of a database or a web
        // system is JSON: the declared form is taken.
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
    if let Some(one) = study(spec).iter().find(|one| one.object.name == object.name) {
        compare_columns(spec, one, &rows, &mut drifts);
    }
    Ok(drifts)
}

/// The rows in the declared form. A sheet that lacks some of `columns` is read by the others: what it has instead is the question.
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
    let gone: Vec<String> = of_header.filter_map(|fault| fault.place.column.clone()).collect();
    let mut lenient = object.clone();
    let Some(columns) = lenient.options.get_mut("columns").and_then(toml::Value::as_array_mut) else { return Err(faults) };
    columns.retain(|column| !gone.contains(&nfkc(column.as_str().unwrap_or_default()).into_owned()));
    // By a few names a row of a form could pass for the header, and its values would be shown as names.
    if gone.is_empty() || columns.len() <= gone.len() {
        return Err(faults);
    }
    drifts.extend(gone.into_iter().map(|name| Drift::gone(&Path::row(vec![name]))));
    sample::rows_of(spec, &lenient, input).map_err(|_| faults)
}

/// Sheets of a workbook that none of the objects reads whose files it may be.
fn unread_sheets(spec: &AdapterSpec, input: &FilePath, bytes: &[u8]) -> Vec<Drift> {
    let name = input.file_name().map(|name| name.to_string_lossy().to_lowercase()).unwrap_or_default();
    let own = spec.objects.iter().filter(|object| sample::is_file_of(object, &name));
    let objects: Vec<_> = own.map(|object| object.options.clone()).collect();
    let unread = if objects.is_empty() { Vec::new() } else { look::unread(bytes, &objects).unwrap_or_default() };
    unread.into_iter().map(|sheet| Drift::sheet(&sheet.to_string())).collect()
}

fn options(object: &ObjectSpec, form: &sniff::Form, bytes: &[u8], drifts: &mut Vec<Drift>) {
    let declared = |name: &str| object.options.get(name).and_then(toml::Value::as_str);
    if declared("format") != Some(form.format.as_str()) {
        drifts.push(Drift::new("format", declared("format"), Some(&form.format)));
        return;
    }
    let charset = Charset::named(declared("encoding"));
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
            drifts.push(Drift::new(name, declared, found.map(|found| if keyed::is_personal(found) { HIDDEN } else { found })));
        }
    }
    let header = |value: Option<&toml::Value>| value.and_then(toml::Value::as_bool).unwrap_or(true);
    let (declared, found) = (header(object.options.get("header")), header(form.options.get("header")));
    if declared != found {
        drifts.push(Drift::new("header", Some(&declared.to_string()), Some(&found.to_string())));
    }
}

/// Columns that are new or gone, and columns that hold something else than in the golden samples.
fn compare_columns(spec: &AdapterSpec, one: &Studied<'_>, rows: &[Value], drifts: &mut Vec<Drift>) {
    let samples = fields::samples(spec, one.object);
    let known = fields::of_object(one, &samples);
    let of_row = |path: &&Path| !path.meta && path.parts.first().is_some_and(|part| !part.starts_with('_'));
    let found = columns::of(rows);
    let near = |path: &Path, other: &Path| path.meets(other);
    let lacks = |columns: &[columns::Column], path: &Path| !columns.iter().any(|column| near(path, &column.path));
    // What one of the golden samples lacks may be left out, as in JSON.
    let each = samples.iter().map(|sample| columns::of(&Vec::from_iter(sample.rows.iter().map(|row| Value::clone(&row.data)))));
    let each: Vec<_> = each.filter(|columns| !columns.is_empty()).collect();
    for path in known.keys().filter(of_row).filter(|path| lacks(&found, path) && !each.iter().any(|columns| lacks(columns, path)))
    {
        let drift = Drift::gone(path);
        if !drifts.contains(&drift) {
            drifts.push(drift);
        }
    }
    let is_known =
        |path: &Path| known.keys().any(|known| near(known, path)) || ignore_key(&spec.ignore, &one.object.name, path).is_some();
    let format = one.object.options.get("format").and_then(toml::Value::as_str);
    let harmless = if matches!(format, Some("csv" | "dbf" | "fixed" | "xlsx")) { found.clone() } else { without_data(rows) };
    for column in found.iter().filter(|column| of_row(&&column.path) && !is_known(&column.path)) {
        let drift = Drift::new(format!("column {}", shown(&column.path, &harmless)), None, Some(&column.sort.text()));
        if !drifts.contains(&drift) {
            drifts.push(drift);
        }
    }
    let before: Vec<Value> = samples.iter().flat_map(|sample| &sample.rows).map(|row| Value::clone(&row.data)).collect();
    for old in columns::of(&before).iter().filter(|column| is_strict(&column.sort)) {
        let now = found.iter().find(|column| column.path == old.path && !matches!(column.sort, Sort::Blank));
        if let Some(now) = now.filter(|now| now.sort != old.sort) {
            drifts.push(Drift::new(format!("column {}", old.path), Some(&old.sort.text()), Some(&now.sort.text())));
        }
    }
}

/// The columns that are left when keys that are data are taken out.
fn without_data(rows: &[Value]) -> Vec<columns::Column> {
    let mut rows = rows.to_vec();
    keyed::empty(rows.iter_mut().collect());
    keyed::strip(rows.iter_mut().collect());
    columns::of(&rows)
}

/// A path as far as it is that of a harmless column.
fn shown(path: &Path, harmless: &[columns::Column]) -> Path {
    let shared = |other: &columns::Column| {
        path.parts.iter().zip(&other.path.parts).take_while(|(own, other)| own == other && !keyed::has_number(own)).count()
    };
    let mut parts = path.parts[..harmless.iter().map(shared).max().unwrap_or_default()].to_vec();
    if parts.len() < path.parts.len() {
        parts.push(HIDDEN.to_owned());
    }
    Path::row(parts)
}

/// Sorts that are known by the values alone.
fn is_strict(sort: &Sort) -> bool {
    matches!(sort, Sort::Identity | Sort::Uscc | Sort::Mobile | Sort::Division | Sort::Time | Sort::Date)
}
