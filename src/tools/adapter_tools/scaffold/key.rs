//! Chooses the columns that identify a sample's rows. Rows with the same key overwrite each other.

use std::collections::BTreeSet;

use super::{SampleTable, column_subject, program::is_outside_arrays, propose, render};
use crate::sniff::columns::{Column, ColumnType, HOUSEHOLD, KEY, PHONE};

pub(super) const DUPLICATE_KEY: &str =
    "rows of the sample share the key and would overwrite each other: choose another `key`, here and in the mapping script";
pub(super) const GUESSED_KEY: &str =
    "the key is a guess: it must be unique across all files, and stay the same when a row is changed";
const OTHER_PERSONS_KEY: &str =
    "the key is the number of a spouse, guardian or head of household: is each row about that person?";
pub(super) const SHARED_DATASET: &str = "another table has the same dataset, so rows of both with the same key become one record and one person: unless that \
     is intended, add a prefix to `key` in the mapping script";

/// Adds a to-do note to each sample table that maps to the same dataset as another, unless its key is a resident ID number.
/// Each table has its own ID sequence, so other keys could collide across tables.
pub(super) fn warn_shared_datasets(parts: &mut [SampleTable<'_>]) {
    let datasets: Vec<String> = parts.iter().map(|part| part.schema.dataset.to_string()).collect();
    for part in parts {
        let is_shared = datasets.iter().filter(|dataset| dataset.as_str() == part.schema.dataset.as_str()).count() > 1;
        let is_number = matches!(part.key[..], [place] if part.columns[place].kind == ColumnType::Identity);
        if is_shared && !is_number {
            part.to_do.push(SHARED_DATASET);
        }
    }
}

/// Sets a sample table's key columns by guessing if the source declares none, and adds to-do notes for doubtful or duplicate
/// keys. A declared key is checked for duplicates too, because values may differ only in whitespace, which the script strips.
pub(super) fn choose_key(part: &mut SampleTable<'_>) {
    if part.key.is_empty() {
        guess(part);
    } else if is_shared(part) {
        part.to_do.push(DUPLICATE_KEY);
    }
}

/// Returns whether any two rows of the sample table have the same trimmed values in its key columns. Rows with a blank key
/// column are ignored, since they are rejected and affect no other row.
fn is_shared(part: &SampleTable<'_>) -> bool {
    let cell = |row, index: &usize| render::cell(row, &part.columns[*index].path).trim().to_owned();
    let of = |row| part.key.iter().map(|index| cell(row, index)).collect::<Vec<_>>();
    let keys: Vec<_> = part.rows.iter().map(of).filter(|key| !key.contains(&String::new())).collect();
    BTreeSet::from_iter(&keys).len() < keys.len()
}

fn guess(part: &mut SampleTable<'_>) {
    let of_persons = part.schema.dataset.as_str() == "person";
    let number = propose::pairs(part.schema, &part.columns).remove("/id_number").filter(|_| of_persons);
    let id_column = number.map(|pair| &part.columns[pair.column]).filter(|column| column.kind == ColumnType::Identity);
    part.key = proposed(&part.columns, of_persons, id_column);
    // A household's next payment has the same 家庭编号 (household number).
    let of_payments = part.schema.dataset.as_str() == "assistance-payment";
    let is_safe = |column: &Column| is_sure(column, of_persons, id_column) && !(of_payments && column.hints(HOUSEHOLD));
    if is_shared(part) {
        part.to_do.push(DUPLICATE_KEY);
    } else if !matches!(part.key[..], [place] if is_safe(&part.columns[place])) {
        part.to_do.push(GUESSED_KEY);
    }
    if part.key.iter().any(|index| is_borrowed(&part.columns[*index])) {
        part.to_do.push(OTHER_PERSONS_KEY);
    }
}

/// Returns whether a column is certainly a key: it is `id_column`, which has each person's own ID number, or is named like a
/// key. `of_persons` means that the table lists persons. Being unique in one sample proves little, since ages or one month's
/// payees can be unique too.
fn is_sure(column: &Column, of_persons: bool, id_column: Option<&Column>) -> bool {
    if column.kind == ColumnType::Identity { is_own(column, id_column) } else { is_called_key(column, of_persons) }
}

/// Returns whether a column's name marks it as a key. Excludes a line number, which the next file may give to another row, and,
/// if the table lists persons (`of_persons`), a household number that members share.
fn is_called_key(column: &Column, of_persons: bool) -> bool {
    let is_shared = of_persons && column.hints(HOUSEHOLD);
    column.hints(KEY) && !column.may_count_lines() && !is_shared
}

/// Returns whether `column` is `id_column`, the column with each person's own ID number in a list of persons.
fn is_own(column: &Column, id_column: Option<&Column>) -> bool {
    id_column.is_some_and(|id_column| id_column.path == column.path)
}

fn is_borrowed(column: &Column) -> bool {
    column.kind == ColumnType::Identity && !column_subject::others(column).is_empty()
}

/// Returns the indexes of the `columns` proposed as the table's key, in this order of preference:
///
/// - A unique column that is named like a key.
/// - In a list of persons, their ID numbers.
/// - Another unique column. Key-like columns come before ID numbers, which repeat in a person's next payment.
/// - The first two columns.
fn proposed(columns: &[Column], of_persons: bool, id_column: Option<&Column>) -> Vec<usize> {
    let is_stable = |column: &Column| !column.is_line_number() && !column.hints(PHONE);
    let first = |fits: &dyn Fn(&Column) -> bool| {
        let fitting = columns.iter().enumerate().filter(|&(_, one)| is_outside_arrays(one) && is_stable(one) && fits(one));
        fitting.min_by_key(|&(_, one)| (!is_own(one, id_column), is_borrowed(one))).map(|(index, _)| index)
    };
    // A totals row has no ID number.
    let differ = |column: &Column| BTreeSet::from_iter(&column.values).len() == column.values.len();
    first(&|column| column.kind == ColumnType::Key && is_called_key(column, of_persons))
        .or_else(|| first(&|column| is_own(column, id_column) && column.unique))
        .or_else(|| first(&|column| column.kind == ColumnType::Key && !column.values.iter().any(|value| value.contains('@'))))
        .or_else(|| first(&|column| column.kind == ColumnType::Identity && differ(column)))
        .or_else(|| first(&|column| column.kind == ColumnType::Integer && column.unique))
        .map_or_else(|| (0..columns.len()).filter(|index| is_stable(&columns[*index])).take(2).collect(), |one| vec![one])
}
