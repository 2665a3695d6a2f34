//! Which dataset fits the columns of a sample, and which column fits which field.

use std::collections::{BTreeMap, BTreeSet};

use super::whose;
use crate::sniff::columns::{ADDRESS, BIRTH, Column, FIRST, HUKOU, LAST, MONTH, NATION, NET, PAID, PERIOD, PHONE, Sort};
use base::{
    domain::{codes::CodeLists, text},
    schema::{DatasetSchema, Field, Kind, PersonSlot, SchemaRegistry},
};

/// Least score of a pair that is proposed at all.
const MIN_SCORE: i32 = 4;
/// What a demanded field without a column costs a dataset: with one missing, no record is valid.
const MISSING: i32 = 12;

/// A column for a field, and how sure it is.
#[derive(Debug, Clone)]
pub struct Pair {
    pub pointer: String,
    /// Place among the columns.
    pub column: usize,
    pub score: i32,
    /// A column that no field takes, and that fits this one as well.
    pub rival: Option<usize>,
}

impl Pair {
    /// For a comment.
    pub fn confidence(&self, share: usize) -> &'static str {
        match self.score {
            8.. if share >= 95 => "certain",
            6.. => "likely",
            _ => "a guess",
        }
    }
}

/// The dataset with the best pairs.
pub fn dataset<'a>(registry: &'a SchemaRegistry, columns: &[Column]) -> Option<&'a DatasetSchema> {
    let best =
        registry.newest().filter_map(|schema| registry.writable(&schema.dataset)).max_by_key(|schema| worth(schema, columns))?;
    // A name and a number make a valid person of any row, while no list has all that a payment demands.
    // An amount or a time must say so: a roster has 发放银行 and 发放账号 too.
    let is_paid =
        |column: &Column| column.hints(PAID) && matches!(column.sort, Sort::Money | Sort::Month | Sort::Date | Sort::Time);
    let pays = columns.iter().any(|column| column.sort == Sort::Money) && columns.iter().any(is_paid);
    if pays && best.dataset.as_str() == "person" {
        return registry.writable(&"assistance-payment".into()).or(Some(best));
    }
    Some(best)
}

fn worth(schema: &DatasetSchema, columns: &[Column]) -> i32 {
    let pairs = pairs(schema, columns);
    let found: i32 = pairs.values().map(|pair| pair.score).sum();
    let lacking = top(schema).filter(|field| field.required && !pairs.contains_key(&field.pointer) && !is_derived(schema, field));
    found - MISSING * i32::try_from(lacking.count()).unwrap_or(i32::MAX / 8)
}

/// Fields of the record itself that an adapter writes.
pub fn top(schema: &DatasetSchema) -> impl Iterator<Item = &Field> {
    schema.fields.iter().filter(|field| field.pointer.matches('/').count() == 1 && field.filled_by.is_none())
}

/// The person that the record itself is about, or names first.
pub fn person(schema: &DatasetSchema) -> Option<&PersonSlot> {
    schema.persons.iter().find(|slot| slot.object.is_empty())
}

/// Fields that follow from an identity number or from the adapter.
fn is_derived(schema: &DatasetSchema, field: &Field) -> bool {
    let of_person = person(schema).is_some_and(|slot| {
        let of = &slot.fields;
        [&of.birth_date, &of.sex, &of.reference].into_iter().flatten().any(|name| name == field.name())
    });
    of_person || field.name() == "id_type"
}

/// The best column for every field, none used twice.
pub fn pairs(schema: &DatasetSchema, columns: &[Column]) -> BTreeMap<String, Pair> {
    let mut all: Vec<Pair> = Vec::new();
    for field in top(schema) {
        for (place, column) in columns.iter().enumerate().filter(|(_, column)| column.path.to_string().find("[]").is_none()) {
            let score = score(schema, field, column);
            all.push(Pair { pointer: field.pointer.clone(), column: place, score, rival: None });
        }
    }
    all.retain(|pair| pair.score >= MIN_SCORE);
    all.sort_by_key(|pair| rank(pair, columns));
    whose::keep_own(schema, columns, &mut all);
    let mut found = best(&all);
    let used: BTreeSet<usize> = found.values().map(|pair| pair.column).collect();
    for pair in found.values_mut() {
        let mut free = all.iter().filter(|other| other.pointer == pair.pointer && !used.contains(&other.column));
        let rival = free.find(|other| is_rival(other, pair, columns)).map(|other| other.column);
        pair.rival = rival;
    }
    found
}

/// The better pair comes first.
fn rank(pair: &Pair, columns: &[Column]) -> (i32, bool, bool) {
    let column = &columns[pair.column];
    // Of two divisions one is where somebody is registered, the other where they live.
    (-pair.score, column.hints(HUKOU) != pair.pointer.starts_with("/hukou"), !is_meant(pair, column))
}

/// Whether the heading settles a tie: 身份证号 beside 受理员身份证号, 实发金额 beside 应发金额.
fn is_meant(pair: &Pair, column: &Column) -> bool {
    whose::is_plain(column) || pair.pointer == "/amount" && column.hints(NET)
}

/// Whether only the order of the columns chose between two, or, of amounts, a word in the heading.
fn is_rival(other: &Pair, chosen: &Pair, columns: &[Column]) -> bool {
    let are_amounts = [other, chosen].iter().all(|pair| columns[pair.column].sort == Sort::Money);
    rank(other, columns) == rank(chosen, columns) || are_amounts && !is_meant(chosen, &columns[chosen.column])
}

/// The first pair of every field whose column is still free.
pub(super) fn best(ranked: &[Pair]) -> BTreeMap<String, Pair> {
    let (mut used, mut found) = (BTreeSet::new(), BTreeMap::new());
    for pair in ranked {
        if !used.contains(&pair.column) && !found.contains_key(&pair.pointer) {
            used.insert(pair.column);
            found.insert(pair.pointer.clone(), pair.clone());
        }
    }
    found
}

/// Columns that go to a field of codes hold such codes, whatever they are called: invented rows keep them.
pub fn settle_codes(schema: &DatasetSchema, columns: &mut [Column]) {
    for pair in pairs(schema, columns).into_values() {
        let field = schema.fields.iter().find(|field| field.pointer == pair.pointer);
        if let Some(Kind::Code(list)) = field.map(|field| &field.kind)
            && let Some(known) = CodeLists::embedded().names().find(|known| *known == list.as_str())
        {
            columns[pair.column].sort = Sort::Code(known);
        }
    }
}

/// Whether the list has nearly all values: a program that looks up others refuses their rows.
fn knows(list: &str, column: &Column) -> bool {
    let known = CodeLists::embedded().get(list);
    let found = column.values.iter().filter(|value| known.is_some_and(|list| list.find(value).is_some())).count();
    found * 5 >= column.values.len() * 4
}

fn score(schema: &DatasetSchema, field: &Field, column: &Column) -> i32 {
    let name = field.name();
    let is = |of: &Option<String>| of.as_deref() == Some(name);
    let slot = person(schema).map(|slot| &slot.fields);
    // A reference has its system in front, as in `shelter:12`: a bare `person_id` is none, however alike the names are.
    if slot.is_some_and(|of| is(&of.reference)) && !column.values.iter().any(|value| value.contains(':')) {
        return 0;
    }
    let heading = column.heading();
    let by_person = slot.map_or(0, |of| match &column.sort {
        Sort::Identity if is(&of.number) => 12,
        Sort::Name if is(&of.name) => 10,
        // A few rare surnames make a text of the column, which still comes before the names of others.
        Sort::Text if is(&of.name) && (heading.ends_with("姓名") || heading.eq_ignore_ascii_case("XM")) => {
            if whose::is_plain(column) { 10 } else { 6 }
        }
        Sort::Date | Sort::Time if is(&of.birth_date) && column.hints(BIRTH) => 10,
        Sort::Code("sex") if is(&of.sex) => 10,
        Sort::Mobile if is(&of.phone) => 10,
        _ => 0,
    });
    if by_person > 0 {
        return by_person - if whose::is_of_another(field, column) { 5 } else { 0 };
    }
    let spoken = spoken(field, column);
    // A workbook keeps a month as its first day.
    let has_months = column.sort == Sort::Month || matches!(column.sort, Sort::Date | Sort::Time) && column.hints(MONTH);
    if is_month(field) && has_months {
        return spoken.max(by_month(field, column));
    }
    // What differs in each row numbers the record, not its batch, unless the heading says so.
    let numbers_rows = name.ends_with("_no") && field.required && (name != "batch_no" || spoken > 0);
    let form = match (&field.kind, &column.sort) {
        (Kind::Code(list), Sort::Code(found)) if list == found => 8,
        (Kind::Code(list), Sort::Integer | Sort::Text | Sort::Key) if spoken > 0 && knows(list, column) => 0,
        (Kind::Money, Sort::Money) => 4,
        (Kind::Money, Sort::Integer) | (Kind::Integer, Sort::Integer) => 1,
        (Kind::Date, Sort::Date | Sort::Time) | (Kind::DateTime, Sort::Time | Sort::Date) => 2,
        (Kind::String, Sort::Division) if name.ends_with("division") || name.ends_with("division_code") => 6,
        (Kind::String, Sort::Mobile) if name.contains("mobile") || name.contains("phone") => 7,
        (Kind::String, Sort::Key) if numbers_rows && !column.is_line_number() => 5,
        (Kind::String, Sort::Text) if column.hints(ADDRESS) && name.contains("address") => 8,
        (Kind::String, Sort::Text | Sort::Key | Sort::Integer | Sort::Name | Sort::BankCard | Sort::Month | Sort::Uscc) => 0,
        _ => return 0,
    };
    let nation = i32::from(column.hints(NATION) && name == "ethnicity" || column.hints(PHONE) && name == "mobile");
    form + spoken + nation * 2
}

/// Whether a field is a month, `yyyymm`.
pub(super) fn is_month(field: &Field) -> bool {
    matches!(field.kind, Kind::String) && (field.name() == "period" || field.name().ends_with("_month"))
}

/// How well the heading of a column of months fits such a field. Arrears are paid in one month for another: 所属月份 comes first.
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

/// How much the two names say the same.
fn spoken(field: &Field, column: &Column) -> i32 {
    let heading = column.heading();
    let column = heading.as_str();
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
