//! `civilhub adapter new`: a first adapter from a sample. The folder compiles and its golden cases run; what is not sure is marked.

use std::{
    fs,
    path::{Path as FilePath, PathBuf},
};

use serde_json::Value;

use super::{
    flow::Path,
    sniff::{self, Form, columns},
};
use adapter::{golden, sample, source::live::Sight};
use base::{
    error::{Code, Fault, nearest},
    schema::{DatasetSchema, SchemaRegistry},
};

mod document;
mod invent;
mod key;
pub(crate) mod keyed;
mod live;
mod program;
mod propose;
mod render;
#[cfg(test)]
mod tests;

use invent::Person;
use program::Draft;

/// The folder of a new adapter is there already, or its name is none.
pub const NOT_NEW: Code = Code::new(1022);
/// A file of the kit could not be read or written.
pub const FILE: Code = Code::new(1023);
/// A value of the real sample would land in the invented one.
pub const LEAK: Code = Code::new(3570);

/// Rows of the golden case with typical rows.
const TYPICAL: usize = 5;

const MYRIADS: &str = "amounts in 万元 and the like are not mapped: records have yuan (`social-org/org_base.vrl` converts them)";

/// What is asked for.
pub struct Wish<'a> {
    pub slug: &'a str,
    pub from: From<'a>,
    /// Chinese name of the system; the slug if not given.
    pub name: Option<&'a str>,
    pub owner: Option<&'a str>,
    pub dataset: Option<&'a str>,
    /// Layout of a file of fixed width.
    pub fixed: Option<&'a str>,
}

/// What the adapter is made from.
#[derive(Clone, Copy)]
pub enum From<'a> {
    /// A file as the system sends it.
    File(&'a FilePath),
    /// What the system itself shows.
    Live(&'a Sight),
}

/// What was made.
pub struct Made {
    pub dir: PathBuf,
    /// One, or one for each sheet of a workbook.
    pub objects: Vec<Object>,
    /// Why no golden sample could be written.
    pub no_sample: Option<Fault>,
}

/// One object of the new adapter.
pub struct Object {
    pub name: String,
    pub form: Form,
    pub columns: Vec<columns::Column>,
    pub dataset: String,
    /// Demanded fields that no column fills.
    pub missing: Vec<String>,
    /// Columns that are not mapped yet.
    pub left: Vec<String>,
    /// What else has to be said in `adapter.toml`.
    pub to_do: Vec<&'static str>,
}

/// Rows that were found, and in which form.
struct Found {
    object: String,
    form: Form,
    rows: Vec<Value>,
    /// Columns of the key, where the source tells it.
    key: Vec<String>,
}

/// A table of the sample with what is proposed for it.
struct Part<'a> {
    object: String,
    form: Form,
    rows: Vec<Value>,
    columns: Vec<columns::Column>,
    schema: &'a DatasetSchema,
    key: Vec<usize>,
    to_do: Vec<&'static str>,
}

/// Makes the folder `<adapters>/<slug>`.
///
/// # Errors
/// The folder is there, the sample is not understood, or there is no such dataset.
pub fn make(adapters: &FilePath, registry: &SchemaRegistry, wish: &Wish<'_>) -> Result<Made, Vec<Fault>> {
    let one = |fault: Fault| vec![fault];
    let dir = new_folder(adapters, wish.slug).map_err(one)?;
    let bytes = match wish.from {
        From::File(path) => read(path).map_err(one)?,
        From::Live(_) => Vec::new(),
    };
    let found = match wish.from {
        From::File(path) => in_file(wish, path, &bytes)?,
        From::Live(sight) => sight.objects.iter().map(live::found).collect::<Result<_, _>>()?,
    };
    let mut parts = found.into_iter().map(|found| part(registry, wish, found)).collect::<Result<Vec<_>, _>>().map_err(one)?;
    if let From::Live(sight) = wish.from {
        parts.iter_mut().zip(&sight.objects).for_each(|(part, shown)| live::settle(part, shown));
    }
    parts.iter_mut().filter(|part| part.key.is_empty()).for_each(key::settle);
    let drafts: Vec<Draft<'_>> = parts.iter().map(|part| Draft::new(wish.slug, part)).collect();
    let all: Vec<(&Part<'_>, &Draft<'_>)> = parts.iter().zip(&drafts).collect();
    // Everything is made and looked at before anything is written.
    let mut files = vec![
        ("adapter.toml".to_owned(), document::toml(wish, &all).into_bytes()),
        ("README.md".to_owned(), document::readme(wish, &all).into_bytes()),
    ];
    let mut no_sample = None;
    for (part, draft) in &all {
        let (object, names) =
            (part.object.to_lowercase(), part.columns.iter().map(|column| column.path.clone()).collect::<Vec<Path>>());
        files.push((format!("{object}.vrl"), draft.text().into_bytes()));
        for (case, rows) in &cases(&part.rows, draft) {
            match render::render(&part.form, rows, &names, &bytes) {
                Ok(rendered) => {
                    // What is packed cannot be searched.
                    leaks(serde_json::json!(rows).to_string().as_bytes(), &part.columns).map_err(one)?;
                    leaks(&rendered, &part.columns).map_err(one)?;
                    files.push((format!("samples/{object}.{case}.{}", ending(&part.form)), rendered));
                }
                Err(fault) => no_sample = Some(fault),
            }
        }
    }
    write(&dir, &files).map_err(one)?;
    golden::run_golden(&dir, &sample::rows_of, true)?;
    let object = |(part, draft): &(&Part<'_>, &Draft<'_>)| Object {
        name: part.object.clone(),
        form: part.form.clone(),
        columns: part.columns.clone(),
        dataset: part.schema.dataset.to_string(),
        missing: draft.missing().iter().map(|field| field.name().to_owned()).collect(),
        left: draft.left().iter().map(ToString::to_string).collect(),
        to_do: part.to_do.clone(),
    };
    let objects = all.iter().map(object).collect();
    Ok(Made { dir, objects, no_sample })
}

/// The tables of a sample: every sheet of a workbook that has rows, or the file.
fn in_file(wish: &Wish<'_>, path: &FilePath, bytes: &[u8]) -> Result<Vec<Found>, Vec<Fault>> {
    let (mut all, mut faults) = (Vec::new(), Vec::new());
    for form in sniff::tables(bytes, wish.fixed).map_err(|fault| vec![fault])? {
        match form.rows(bytes) {
            Ok(rows) => {
                let name = object_name(path);
                let object = if all.is_empty() { name } else { format!("{name}{}", all.len() + 1) };
                all.push(Found { object, form, rows, key: Vec::new() });
            }
            Err(more) => faults.extend(more),
        }
    }
    if all.is_empty() { Err(faults) } else { Ok(all) }
}

fn part<'a>(registry: &'a SchemaRegistry, wish: &Wish<'_>, found: Found) -> Result<Part<'a>, Fault> {
    let Found { object, mut form, mut rows, key } = found;
    let is_json = form.format.ends_with("json");
    let is_keyed =
        keyed::are_keyed(&rows) || ["items", "rows"].iter().filter_map(|name| form.option(name)).any(keyed::is_personal);
    let mut emptied = is_json && keyed::empty(rows.iter_mut().collect());
    // The columns of a table are no data.
    emptied |= (is_json || form.format == "xml") && form.header.is_empty() && keyed::strip(rows.iter_mut().collect());
    let mut columns = columns::of(&rows);
    let is_all = emptied && columns.iter().all(|column| column.values.is_empty());
    let within = columns.iter().flat_map(|column| &column.path.parts).any(|name| keyed::has_number(name));
    if is_all || within || is_keyed {
        let fault = Fault::new(LEAK, "names of fields are names or numbers of persons");
        return Err(fault.hint("give the rows as a list, under a name that does not look like a person's"));
    }
    // A row is a set of names: the order of the columns is the file's.
    let header = &form.header;
    columns.sort_by_key(|column| header.iter().position(|name| *name == column.path.to_string()).unwrap_or(usize::MAX));
    if form.format == "xlsx" {
        // Of a long number that Excel took for a number, the last digits are lost.
        let long = columns.iter().filter(|column| matches!(column.sort, columns::Sort::Identity | columns::Sort::BankCard));
        let long: Vec<toml::Value> = long.map(|column| column.path.to_string().into()).collect();
        form.options.insert("text".to_owned(), long.into());
    }
    let schema = choose(registry, wish.dataset, &columns)?;
    propose::settle_codes(schema, &mut columns);
    let place = |name: &String| columns.iter().position(|column| column.path.to_string() == *name);
    let key = key.iter().map(place).collect::<Option<Vec<usize>>>().unwrap_or_default();
    let to_do = columns.iter().any(|column| column.hints(columns::MYRIADS)).then_some(MYRIADS);
    let to_do = to_do.into_iter().chain(emptied.then_some(keyed::EMPTIED)).collect();
    Ok(Part { object, form, rows, columns, schema, key, to_do })
}

fn write(dir: &FilePath, files: &[(String, Vec<u8>)]) -> Result<(), Fault> {
    let samples = dir.join("samples");
    fs::create_dir_all(&samples).map_err(|error| unwritten(&samples, &error))?;
    for (name, text) in files {
        let path = dir.join(name);
        fs::write(&path, text).map_err(|error| unwritten(&path, &error))?;
    }
    Ok(())
}

/// Reads a sample of bounded size.
///
/// # Errors
/// It cannot be read or is too long.
pub fn read(path: &FilePath) -> Result<Vec<u8>, Fault> {
    let shown = path.display().to_string();
    let unread =
        |error: &std::io::Error| Fault::new(FILE, format!("the file cannot be read: {}", error.kind())).in_file(shown.as_str());
    let length = fs::metadata(path).map_err(|error| unread(&error))?.len();
    if length > sniff::LIMIT as u64 {
        let fault = Fault::new(FILE, "the file is too long for a sample").in_file(shown.as_str());
        return Err(fault.expected(format!("at most {} MiB", sniff::LIMIT >> 20)).hint("take its first thousand rows"));
    }
    fs::read(path).map_err(|error| unread(&error))
}

/// The fault of a file that could not be written.
pub fn unwritten(path: &FilePath, error: &std::io::Error) -> Fault {
    Fault::new(FILE, format!("the file cannot be written: {}", error.kind())).in_file(path.display().to_string())
}

fn new_folder(adapters: &FilePath, slug: &str) -> Result<PathBuf, Fault> {
    let good = |c: u8| c.is_ascii_lowercase() || c.is_ascii_digit() || c == b'-';
    if slug.is_empty() || slug.starts_with('-') || !slug.bytes().all(good) {
        let fault = Fault::new(NOT_NEW, format!("`{slug}` is no slug"));
        return Err(fault.expected("lower-case letters, digits and hyphens"));
    }
    let dir = adapters.join(slug);
    if dir.exists() {
        let fault = Fault::new(NOT_NEW, format!("there is a folder `{}` already", dir.display()));
        return Err(fault.hint("choose another slug, or take the folder away"));
    }
    Ok(dir)
}

fn choose<'a>(
    registry: &'a SchemaRegistry,
    dataset: Option<&str>,
    columns: &[columns::Column],
) -> Result<&'a DatasetSchema, Fault> {
    let known: Vec<&str> = registry.newest().map(|schema| schema.dataset.as_str()).collect();
    let found = match dataset {
        Some(name) => registry.writable(&name.into()),
        None => propose::dataset(registry, columns),
    };
    found.ok_or_else(|| {
        let name = dataset.unwrap_or_default();
        let fault = Fault::new(super::lint::UNKNOWN_DATASET, format!("there is no dataset `{name}`"))
            .expected(format!("one of {}", known.join(", ")));
        match nearest(name, &known) {
            Some(near) => fault.hint(format!("did you mean `{near}`?")),
            None => fault,
        }
    })
}

/// The letters at the beginning of the file's name, in capitals.
fn object_name(from: &FilePath) -> String {
    let stem = from.file_stem().map(|stem| stem.to_string_lossy().into_owned()).unwrap_or_default();
    let letters: String = stem.chars().take_while(|c| c.is_ascii_alphabetic()).collect();
    if letters.is_empty() { "ROWS".to_owned() } else { letters.to_uppercase() }
}

fn ending(form: &Form) -> &str {
    match form.format.as_str() {
        _ if form.member.is_some() => "zip",
        "fixed" => "txt",
        format => format,
    }
}

/// Golden cases: typical rows, a row without what may be missing, rows that must be refused.
fn cases(rows: &[Value], draft: &Draft<'_>) -> [(&'static str, Vec<Value>); 3] {
    let invented = |place: usize| invent::row(&rows[place % rows.len()], draft.columns, &Person::new(place));
    let first: Vec<Value> = (0..rows.len().min(TYPICAL)).map(invented).collect();
    let needed = |path: &Path| {
        draft.key.iter().any(|key| draft.columns[*key].path == *path)
            || draft.pairs.values().any(|pair| draft.columns[pair.column].path == *path && is_needed(draft, &pair.pointer))
    };
    let mut bare = invented(0);
    for column in draft.columns.iter().filter(|column| {
        !needed(&column.path) && !matches!(column.sort, columns::Sort::Division | columns::Sort::Time | columns::Sort::Date)
    }) {
        invent::replace(&mut bare, &column.path.parts, &mut |value| *value = Value::String(String::new()));
    }
    let (mut keyless, mut wrong) = (invented(0), invented(1));
    for key in &draft.key {
        invent::replace(&mut keyless, &draft.columns[*key].path.parts, &mut |value| *value = Value::String(String::new()));
    }
    for column in draft.columns.iter().filter(|column| column.sort == columns::Sort::Identity) {
        invent::replace(&mut wrong, &column.path.parts, &mut |value| {
            let text = value.as_str().unwrap_or_default();
            let last = if text.ends_with('0') { '1' } else { '0' };
            *value = Value::String(format!("{}{last}", text.get(..17).unwrap_or_default()));
        });
    }
    [("first", first), ("blanks", vec![bare]), ("faults", vec![keyless, wrong])]
}

fn is_needed(draft: &Draft<'_>, pointer: &str) -> bool {
    draft.schema.fields.iter().any(|field| field.pointer == pointer && field.required) || pointer.ends_with("number")
}

/// The last look before a sample is written: none of its texts may be a name, number or phone of the real file.
fn leaks(rendered: &[u8], columns: &[columns::Column]) -> Result<(), Fault> {
    use columns::Sort;
    let text = match std::str::from_utf8(rendered) {
        Ok(text) => text.to_owned(),
        Err(_) => encoding_rs::GB18030.decode_without_bom_handling(rendered).0.into_owned(),
    };
    let personal =
        columns.iter().filter(|column| matches!(column.sort, Sort::Identity | Sort::Mobile | Sort::BankCard | Sort::Name));
    // What looks invented in the file itself may come out again.
    let real = |value: &&String| value.len() > 5 && !invent::is_invented(value);
    let kept = personal
        .filter(|column| column.values.iter().filter(real).any(|value| text.contains(value.as_str())))
        .collect::<Vec<_>>();
    match kept.first() {
        None => Ok(()),
        Some(column) => Err(Fault::new(LEAK, format!("a value of the column `{}` would land in the sample", column.path))
            .hint("report it; no sample was written")),
    }
}
