//! Splits a sample into tables, each with its columns and a proposed dataset.

use std::{collections::BTreeMap, path::Path as FilePath};

use super::{FoundRows, LEAK, SampleTable, ScaffoldRequest, column_subject, data_keys, program, propose};
use crate::sniff::{self, columns};
use errors::{Fault, nearest};
use model::{
    china::text::nfkc,
    schema::{DatasetSchema, SchemaRegistry},
};

pub(super) const MYRIADS: &str =
    "amounts in 万元 and similar units are not mapped: records use yuan (`social-org/org_base.vrl` shows how to convert them)";
pub(super) const OTHER_PERSON: &str = "the name, ID number or phone number of a spouse, guardian or similar is mapped as the person's own: remove it unless \
     that is correct";
pub(super) const RIVAL: &str =
    "several columns fit one field, such as two persons' ID numbers or two amounts: see `fits as well` in the mapping script";
pub(super) const DELETION_MARK: &str =
    "a column seems to mark deleted rows, which the draft delivers like the others: give them `\"op\": \"delete\"`";
pub(super) const WHOLE_AMOUNTS: &str =
    "all amounts are whole numbers and are read as yuan: if the system stores fen, replace `yuan!` with `fen!`";
pub(super) const ZERO_SEX: &str =
    "sex is coded as 0 and 1, and the hub reads 0 as unknown and 1 as male: define their meanings in `[codes.sex]`";
pub(super) const DUMP: &str = "the file looks like a database export: ask for the export command, and compare `backslash`, `quotes`, `null` and \
     `report` with it";
pub(super) const UNNAMED: &str = "columns without a name are not read, because a CSV header is one line. If the header has two lines or merged cells, \
     pass the workbook itself";
pub(super) const UNDATED: &str = "some rows of the sample have no time and are rejected: give `occurred_at` a fallback for them that is not later than \
     their next change";
pub(super) const MERGED: &str = "an amount is in a cell merged across several rows, so each row gets the full amount: give them one `key`, or set \
     `merged = \"first\"`";
pub(super) const HIDDEN: &str =
    "a hidden sheet is read, which may be a copy or last month's data. List the intended sheets in `sheet`";
pub(super) const TIMES: &str = "several columns are update times: the chosen one must change with every change of a row";
const DBT: &str =
    "memo fields are null, because dBase memo files (.DBT) are not supported: have the table saved by FoxPro (.FPT)";

/// Returns the tables of a sample: each non-empty sheet of a workbook, or else the whole file.
pub(super) fn in_file(request: &ScaffoldRequest<'_>, path: &FilePath, bytes: &[u8]) -> Result<Vec<FoundRows>, Vec<Fault>> {
    let (mut all, mut faults) = (Vec::new(), Vec::new());
    for mut form in sniff::tables(bytes, request.fixed).map_err(|fault| vec![fault])? {
        match form.rows(bytes) {
            Ok(rows) => {
                form.note_merged(bytes, &rows);
                let name = object_name(path);
                let object = if all.is_empty() { name } else { format!("{name}{}", all.len() + 1) };
                all.push(FoundRows { object, form, rows, key: Vec::new(), comments: BTreeMap::new() });
            }
            Err(more) => faults.extend(more),
        }
    }
    if all.is_empty() { Err(faults) } else { Ok(all) }
}

pub(super) fn part<'a>(
    registry: &'a SchemaRegistry,
    request: &ScaffoldRequest<'_>,
    found: FoundRows,
) -> Result<SampleTable<'a>, Fault> {
    let FoundRows { object, mut form, mut rows, key, comments } = found;
    let is_json = form.format.ends_with("json");
    let is_keyed =
        data_keys::are_keyed(&rows) || ["items", "rows"].iter().filter_map(|name| form.option(name)).any(data_keys::is_personal);
    let mut emptied = is_json && data_keys::empty(rows.iter_mut().collect());
    // A table's column names are never data.
    emptied |= (is_json || form.format == "xml") && form.header.is_empty() && data_keys::strip(rows.iter_mut().collect());
    let mut columns = columns::of(&rows);
    for column in &mut columns {
        column.in_myriads |= form.in_myriads;
        column.caption = form.captions.get(column.path.last()).cloned().unwrap_or_default();
        if let Some(comment) = comments.get(&column.path.to_string()) {
            column.set_comment(comment);
        }
    }
    let is_all = emptied && columns.iter().all(|column| column.values.is_empty());
    let within = columns.iter().flat_map(|column| &column.path.parts).any(|name| data_keys::has_number(name));
    if is_all || within || is_keyed {
        let fault = Fault::new(LEAK, "the field names are persons' names or numbers");
        return Err(fault.hint("provide the rows as a list, under a key that does not look like a person's name"));
    }
    // Rows do not keep column order, so restore it from the header. Names are normalized because workbook field names have no
    // spaces.
    let header: Vec<_> = form.header.iter().map(|name| nfkc(name).into_owned()).collect();
    columns.sort_by_cached_key(|column| {
        let normalized = nfkc(&column.path.to_string()).into_owned();
        header.iter().position(|name| *name == normalized).unwrap_or(usize::MAX)
    });
    if form.format == "xlsx" {
        // Excel loses the last digits of a long number that it stores as numeric.
        let long =
            columns.iter().filter(|column| matches!(column.kind, columns::ColumnType::Identity | columns::ColumnType::BankCard));
        let long: Vec<toml::Value> = long.map(|column| column.path.to_string().into()).collect();
        form.options.insert("text".to_owned(), long.into());
        // It also drops the trailing zero of 2017.10, which turns October into January.
        let months = columns.iter().filter(|column| column.kind == columns::ColumnType::Month);
        let months: Vec<toml::Value> = months.map(|column| column.path.to_string().into()).collect();
        if !months.is_empty() {
            form.options.insert("dates".to_owned(), months.into());
        }
    }
    let schema = choose(registry, request.dataset, &columns)?;
    propose::assign_code_lists(schema, &mut columns);
    let index_of = |name: &String| columns.iter().position(|column| column.path.to_string() == *name);
    let key = key.iter().map(index_of).collect::<Option<Vec<usize>>>().unwrap_or_default();
    let to_do = columns.iter().any(|column| column.in_myriads).then_some(MYRIADS);
    let has_dbt = form.option("memo") == Some("none");
    let is_dump = ["backslash", "quotes", "null", "report"].iter().any(|name| form.options.contains_key(*name));
    let pairs = propose::pairs(schema, &columns);
    let is_merged_amount =
        |column: &columns::Column| column.kind == columns::ColumnType::Money && form.merged.contains(column.path.last());
    let notes = [
        (form.unnamed > 0, UNNAMED),
        (form.is_hidden, HIDDEN),
        (columns.iter().any(is_merged_amount), MERGED),
        (is_dump, DUMP),
        (emptied, data_keys::EMPTIED),
        (has_dbt, DBT),
        (column_subject::takes_another(schema, &columns), OTHER_PERSON),
        (pairs.values().any(|pair| pair.rival.is_some()), RIVAL),
        (pairs.values().any(|pair| may_be_fen(&columns[pair.column])), WHOLE_AMOUNTS),
        (columns.iter().any(|column| column.hints(columns::DELETION)), DELETION_MARK),
        (columns.iter().any(is_sex_from_zero), ZERO_SEX),
        (has_undated(&columns), UNDATED),
        (program::times_of_change(&columns) > 1, TIMES),
    ];
    let to_do = to_do.into_iter().chain(notes.into_iter().filter_map(|(applies, text)| applies.then_some(text))).collect();
    Ok(SampleTable { object, form, rows, columns, schema, key, to_do })
}

/// Returns whether some persons in the sample have no value in the date column that the draft script uses for `occurred_at`.
/// The time at which the hub reads the row cannot stand in, because it would be newer than the real date that the source fills
/// in later.
fn has_undated(all: &[columns::Column]) -> bool {
    // Count ID numbers, because unlike other columns they are empty in a totals row.
    let numbers = all.iter().filter(|column| column.kind == columns::ColumnType::Identity && program::is_outside_arrays(column));
    let persons = numbers.map(|column| column.values.len()).max().unwrap_or(0);
    program::change_time_column(all).is_some_and(|time| time.zeros == 0 && time.values.len() < persons)
}

/// Returns whether an amount column may be in fen (0.01 yuan): its values are whole numbers and its ASCII name gives no unit.
/// Software often stores fen without saying so, while office staff write yuan.
fn may_be_fen(column: &columns::Column) -> bool {
    let are_whole = column.values.iter().all(|value| value.parse::<i64>().is_ok());
    let has_unit = column.in_myriads || column.hints(columns::FEN);
    column.kind == columns::ColumnType::Money && are_whole && !has_unit && column.path.last().is_ascii()
}

/// Returns whether sex is coded 0 and 1. In GB/T 2261.1, 0 means unknown, so a system that uses 0 for women or men would
/// cause no rejections.
fn is_sex_from_zero(column: &columns::Column) -> bool {
    let has = |code: &str| column.values.iter().any(|value| value == code);
    column.kind == columns::ColumnType::Code("sex") && has("0") && !has("2")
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
        let fault = Fault::new(crate::lint::UNKNOWN_DATASET, format!("there is no dataset `{name}`"))
            .expected(format!("one of {}", known.join(", ")));
        match nearest(name, &known) {
            Some(near) => fault.hint(format!("did you mean `{near}`?")),
            None => fault,
        }
    })
}

/// Derives the name of a new source object from the leading ASCII letters of its file name, in uppercase. Returns `ROWS` if
/// there are none.
fn object_name(from: &FilePath) -> String {
    let stem = from.file_stem().map(|stem| stem.to_string_lossy().into_owned()).unwrap_or_default();
    let letters: String = stem.chars().take_while(|c| c.is_ascii_alphabetic()).collect();
    if letters.is_empty() { "ROWS".to_owned() } else { letters.to_uppercase() }
}
