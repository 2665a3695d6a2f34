//! Proposes a dataset for a sample's columns, and a column for each of its fields.

use std::collections::{BTreeMap, BTreeSet};

use super::column_subject;
use crate::sniff::columns::{ADDRESS, BIRTH, Column, ColumnType, FIRST, HUKOU, LAST, MONTH, NATION, NET, PAID, PERIOD, PHONE};
use model::{
    china::{codes::CodeLists, text},
    schema::{DatasetSchema, Field, Kind, PersonSlot, SchemaRegistry},
};

/// The minimum score for a match to be proposed.
const MIN_SCORE: i32 = 4;
/// The penalty for a required field that has no column. It is high because no record would be valid.
const MISSING: i32 = 12;

/// A column matched to a field, with a confidence score.
#[derive(Debug, Clone)]
pub struct ColumnMatch {
    pub pointer: String,
    /// The index of the column.
    pub column: usize,
    pub score: i32,
    /// An unused column that fits the field equally well.
    pub rival: Option<usize>,
}

impl ColumnMatch {
    /// Returns `certain`, `likely` or `a guess` for this match, for a script comment. `share` is the percentage of the column's
    /// values that fit its detected type.
    pub fn confidence(&self, share: usize) -> &'static str {
        match self.score {
            8.. if share >= 95 => "certain",
            6.. => "likely",
            _ => "a guess",
        }
    }
}

/// Returns the schema of the dataset whose fields best match the sample columns, or `None` if adapters may write no dataset. If
/// the best match is `person` but the columns indicate a payment, returns `assistance-payment` instead.
pub fn dataset<'a>(registry: &'a SchemaRegistry, columns: &[Column]) -> Option<&'a DatasetSchema> {
    let best = registry
        .newest()
        .filter_map(|schema| registry.writable(&schema.dataset))
        .max_by_key(|schema| dataset_score(schema, columns))?;
    // Any row with a name and an ID number is a valid person, but no list has every field that a payment requires. So look
    // for an amount or time column that indicates payment. Other columns are not enough, since a roster also has 发放银行 and
    // 发放账号.
    let is_paid = |column: &Column| {
        column.hints(PAID) && matches!(column.kind, ColumnType::Money | ColumnType::Month | ColumnType::Date | ColumnType::Time)
    };
    let pays = columns.iter().any(|column| column.kind == ColumnType::Money) && columns.iter().any(is_paid);
    if pays && best.dataset.as_str() == "person" {
        return registry.writable(&"assistance-payment".into()).or(Some(best));
    }
    Some(best)
}

fn dataset_score(schema: &DatasetSchema, columns: &[Column]) -> i32 {
    let pairs = pairs(schema, columns);
    let found: i32 = pairs.values().map(|pair| pair.score).sum();
    let lacking = top(schema).filter(|field| field.required && !pairs.contains_key(&field.pointer) && !is_derived(schema, field));
    found - MISSING * i32::try_from(lacking.count()).unwrap_or(i32::MAX / 8)
}

/// Returns the top-level fields of `schema`, except the fields that the hub fills in itself.
pub fn top(schema: &DatasetSchema) -> impl Iterator<Item = &Field> {
    schema.fields.iter().filter(|field| field.pointer.matches('/').count() == 1 && field.filled_by.is_none())
}

/// Returns the schema's description of which top-level fields identify a person, such as name and ID number, or `None` if it
/// has none.
pub fn person(schema: &DatasetSchema) -> Option<&PersonSlot> {
    schema.persons.iter().find(|slot| slot.object.is_empty())
}

/// Returns whether a mapping script can fill `field` without a column of its own. That holds for the person's birth date, sex,
/// reference and ID type.
fn is_derived(schema: &DatasetSchema, field: &Field) -> bool {
    let of_person = person(schema).is_some_and(|slot| {
        let of = &slot.fields;
        [&of.birth_date, &of.sex, &of.reference].into_iter().flatten().any(|name| name == field.name())
    });
    of_person || field.name() == "id_type"
}

/// Matches sample columns to the top-level fields of `schema`, and returns the best match by the field's JSON pointer. No
/// column is used twice, and fields without a good match are omitted.
pub fn pairs(schema: &DatasetSchema, columns: &[Column]) -> BTreeMap<String, ColumnMatch> {
    let mut all: Vec<ColumnMatch> = Vec::new();
    for field in top(schema) {
        for (index, column) in columns.iter().enumerate().filter(|(_, column)| column.path.to_string().find("[]").is_none()) {
            let score = score(schema, field, column);
            all.push(ColumnMatch { pointer: field.pointer.clone(), column: index, score, rival: None });
        }
    }
    all.retain(|pair| pair.score >= MIN_SCORE);
    all.sort_by_key(|pair| rank(pair, columns));
    column_subject::keep_own(schema, columns, &mut all);
    let mut found = best(&all);
    let used: BTreeSet<usize> = found.values().map(|pair| pair.column).collect();
    for pair in found.values_mut() {
        let mut free = all.iter().filter(|other| other.pointer == pair.pointer && !used.contains(&other.column));
        let rival = free.find(|other| is_rival(other, pair, columns)).map(|other| other.column);
        pair.rival = rival;
    }
    found
}

/// Returns a sort key that puts the better column for a field first. The higher score wins. Next, a column is preferred if it
/// and the field agree on being about household registration (hukou). A preferred heading, such as 实发金额 (amount paid), breaks
/// the remaining ties.
fn rank(pair: &ColumnMatch, columns: &[Column]) -> (i32, bool, bool) {
    let column = &columns[pair.column];
    // With two divisions, one is where the person is registered and the other is where they live.
    (-pair.score, column.hints(HUKOU) != pair.pointer.starts_with("/hukou"), !heading_breaks_tie(pair, column))
}

/// Returns whether the column's heading gives it priority over equally scored columns: a plain 身份证号 (ID number) over a clerk's,
/// or 实发金额 (amount paid) over 应发金额 (amount payable).
fn heading_breaks_tie(pair: &ColumnMatch, column: &Column) -> bool {
    column_subject::is_plain(column) || pair.pointer == "/amount" && column.hints(NET)
}

/// Returns whether the column of `other` is an equally plausible source for the field as the column of `chosen`. That is true
/// if both have the same rank. It is also true if both are amounts and `chosen` has no preferred heading, such as 实发金额 (amount
/// paid).
fn is_rival(other: &ColumnMatch, chosen: &ColumnMatch, columns: &[Column]) -> bool {
    let are_amounts = [other, chosen].iter().all(|pair| columns[pair.column].kind == ColumnType::Money);
    rank(other, columns) == rank(chosen, columns) || are_amounts && !heading_breaks_tie(chosen, &columns[chosen.column])
}

/// Given column matches sorted best first, picks for each field the first match whose column is still unused. Returns them by
/// the field's JSON pointer.
pub(super) fn best(ranked: &[ColumnMatch]) -> BTreeMap<String, ColumnMatch> {
    let (mut used, mut found) = (BTreeSet::new(), BTreeMap::new());
    for pair in ranked {
        if !used.contains(&pair.column) && !found.contains_key(&pair.pointer) {
            used.insert(pair.column);
            found.insert(pair.pointer.clone(), pair.clone());
        }
    }
    found
}

/// Sets the type of each column that matches a code field of `schema` to that field's code list, whatever the column's name.
/// Synthetic rows then keep the column's real values, which are valid codes.
pub fn assign_code_lists(schema: &DatasetSchema, columns: &mut [Column]) {
    for pair in pairs(schema, columns).into_values() {
        let field = schema.fields.iter().find(|field| field.pointer == pair.pointer);
        if let Some(Kind::Code(list)) = field.map(|field| &field.kind)
            && let Some(known) = CodeLists::embedded().names().find(|known| *known == list.as_str())
        {
            columns[pair.column].kind = ColumnType::Code(known);
        }
    }
}

/// Returns whether the code list has at least 80% of the column's values. A script would reject rows with any other value.
fn list_has_values(list: &str, column: &Column) -> bool {
    let known = CodeLists::embedded().get(list);
    let found = column.values.iter().filter(|value| known.is_some_and(|list| list.find(value).is_some())).count();
    found * 5 >= column.values.len() * 4
}

fn score(schema: &DatasetSchema, field: &Field, column: &Column) -> i32 {
    let name = field.name();
    let is = |of: &Option<String>| of.as_deref() == Some(name);
    let slot = person(schema).map(|slot| &slot.fields);
    // A reference is prefixed with its system, as in `shelter:12`. A bare `person_id` is not one, however similar the names
    // are.
    if slot.is_some_and(|of| is(&of.reference)) && !column.values.iter().any(|value| value.contains(':')) {
        return 0;
    }
    let heading = column.heading();
    let by_person = slot.map_or(0, |of| match &column.kind {
        ColumnType::Identity if is(&of.number) => 12,
        ColumnType::Name if is(&of.name) => 10,
        // A few rare surnames can make a name column look like plain text. It should still rank above other people's names.
        ColumnType::Text if is(&of.name) && (heading.ends_with("姓名") || heading.eq_ignore_ascii_case("XM")) => {
            if column_subject::is_plain(column) {
                10
            } else {
                6
            }
        }
        ColumnType::Date | ColumnType::Time if is(&of.birth_date) && column.hints(BIRTH) => 10,
        ColumnType::Code("sex") if is(&of.sex) => 10,
        ColumnType::Mobile if is(&of.phone) => 10,
        _ => 0,
    });
    if by_person > 0 {
        return by_person - if column_subject::is_of_another(field, column) { 5 } else { 0 };
    }
    let similarity = name_similarity(field, column);
    // A workbook stores a month as its first day.
    let has_months =
        column.kind == ColumnType::Month || matches!(column.kind, ColumnType::Date | ColumnType::Time) && column.hints(MONTH);
    if is_month(field) && has_months {
        return similarity.max(by_month(field, column));
    }
    // A unique column identifies the record, not its batch, unless the heading says otherwise.
    let numbers_rows = name.ends_with("_no") && field.required && (name != "batch_no" || similarity > 0);
    let form = match (&field.kind, &column.kind) {
        (Kind::Code(list), ColumnType::Code(found)) if list == found => 8,
        (Kind::Code(list), ColumnType::Integer | ColumnType::Text | ColumnType::Key)
            if similarity > 0 && list_has_values(list, column) =>
        {
            0
        }
        (Kind::Money, ColumnType::Money) => 4,
        (Kind::Money, ColumnType::Integer) | (Kind::Integer, ColumnType::Integer) => 1,
        (Kind::Date, ColumnType::Date | ColumnType::Time) | (Kind::DateTime, ColumnType::Time | ColumnType::Date) => 2,
        (Kind::String, ColumnType::Division) if name.ends_with("division") || name.ends_with("division_code") => 6,
        (Kind::String, ColumnType::Mobile) if name.contains("mobile") || name.contains("phone") => 7,
        (Kind::String, ColumnType::Key) if numbers_rows && !column.is_line_number() => 5,
        (Kind::String, ColumnType::Text) if column.hints(ADDRESS) && name.contains("address") => 8,
        (
            Kind::String,
            ColumnType::Text
            | ColumnType::Key
            | ColumnType::Integer
            | ColumnType::Name
            | ColumnType::BankCard
            | ColumnType::Month
            | ColumnType::Uscc,
        ) => 0,
        _ => return 0,
    };
    let nation = i32::from(column.hints(NATION) && name == "ethnicity" || column.hints(PHONE) && name == "mobile");
    form + similarity + nation * 2
}

/// Returns whether a field is a month in `yyyymm` format.
pub(super) fn is_month(field: &Field) -> bool {
    matches!(field.kind, Kind::String) && (field.name() == "period" || field.name().ends_with("_month"))
}

/// Scores from 0 (no fit) to 7 how well a month column's heading fits a month field. For `period`, 所属月份 (month paid for) ranks
/// first, because arrears are paid in one month for another.
fn by_month(field: &Field, column: &Column) -> i32 {
    let heading = column.heading().to_uppercase().replace('_', "");
    let is_plain = ["月份", "年月", "NY", "YF", "MONTH", "YEARMONTH", "PAYMONTH"].contains(&heading.as_str());
    match (field.name(), column.hints(FIRST), column.hints(LAST)) {
        ("period", false, false) if column.hints(PERIOD) => 7,
        ("period", false, false) if column.hints(PAID) || is_plain => 6,
        ("begin_month" | "from_month", true, false) | ("end_month" | "to_month", false, true) => 5,
        _ => 0,
    }
}

/// Scores the similarity of a field's name and a column's heading: 6 if they are nearly equal, 4 if they are similar, and
/// otherwise 0.
fn name_similarity(field: &Field, column: &Column) -> i32 {
    [column.heading().as_str(), column.path.last()].map(|name| similarity_of(field, name)).into_iter().max().unwrap_or_default()
}

fn similarity_of(field: &Field, column: &str) -> i32 {
    if column.chars().any(text::is_ideograph) {
        return match () {
            () if column == field.name_zh => 6,
            () if !field.name_zh.is_empty() && (column.contains(&field.name_zh) || field.name_zh.contains(column)) => 4,
            () => 0,
        };
    }
    let plain = |name: &str| name.to_lowercase().replace(['_', '-'], "");
    let alike = strsim::jaro_winkler(&plain(column), &plain(field.name()));
    if alike > 0.97 {
        6
    } else if alike > 0.88 {
        4
    } else {
        0
    }
}
