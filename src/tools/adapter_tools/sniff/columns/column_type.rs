//! Infers a column's type from the format of its values.

use std::collections::BTreeSet;

use super::{
    Column, MIN_MATCH_PERCENT,
    hints::{BIRTH, CHANGED, COUNT, DAY, KEY, LISTS, MONEY, MONTH, NAME, NUMBER},
};
use model::china::{bank, codes::CodeLists, date, division, money, phone, resident_id::ResidentId, text, uscc};

/// The maximum number of distinct values in a code column.
const MAX_CODES: usize = 40;

/// The type of data in a column.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ColumnType {
    Identity,
    Uscc,
    Mobile,
    BankCard,
    Date,
    Time,
    Month,
    Division,
    Money,
    Integer,
    /// Values from the named hub code list.
    Code(&'static str),
    Name,
    Key,
    Text,
    Blank,
}

impl ColumnType {
    /// Describes this column type in words for a comment in a draft mapping script, such as "mobile numbers" or "amounts in
    /// yuan".
    pub fn text(&self) -> String {
        match self {
            Self::Identity => "identity numbers".into(),
            Self::Uscc => "social credit codes".into(),
            Self::Mobile => "mobile numbers".into(),
            Self::BankCard => "bank cards".into(),
            Self::Date => "dates".into(),
            Self::Time => "times".into(),
            Self::Month => "months".into(),
            Self::Division => "divisions".into(),
            Self::Money => "amounts in yuan".into(),
            Self::Integer => "whole numbers".into(),
            Self::Code(list) => format!("codes of the list `{list}`"),
            Self::Name => "names of persons".into(),
            Self::Key => "a key".into(),
            Self::Text => "text".into(),
            Self::Blank => "nothing".into(),
        }
    }
}

/// A test of whether a value may be of a given type.
type Fits<'a> = &'a dyn Fn(&str) -> bool;

/// Infers a column's type, such as ID number or date, from the format of its values and from its name. Also returns the
/// percentage of its values that match that type.
pub(super) fn infer_type(column: &Column) -> (ColumnType, usize) {
    if column.values.is_empty() {
        return (ColumnType::Blank, 0);
    }
    let share = |fits: Fits<'_>| column.values.iter().filter(|value| fits(value)).count() * 100 / column.values.len();
    let digits = |value: &str| value.bytes().filter(u8::is_ascii_digit).count();
    let of_days = [DAY, BIRTH, CHANGED].iter().any(|hint| column.hints(*hint));
    // 12000.00 could be a serial date, and 201703310001 a time. Only the column name can decide.
    let number = |value: &str| {
        let plain = value.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.');
        !of_days && plain && (value.matches('.').count() == 1 || column.hints(KEY) && !value.contains('.'))
    };
    let other = |value: &str| division_like(value) || number(value);
    let day = |value: &str| (6..=23).contains(&digits(value)) && date::cn_date(value).is_ok() && !other(value);
    // Some programs write 4 as 4.0 in a column that has empty cells.
    let counts = share(&|value: &str| value.strip_suffix(".0").is_some_and(|whole| whole.parse::<u16>().is_ok()));
    if counts >= MIN_MATCH_PERCENT && column.hints(COUNT) && !column.hints(MONEY) {
        return (ColumnType::Integer, counts);
    }
    // 2017.07 could be an amount.
    let of_months = column.hints(MONTH) && !column.hints(MONEY);
    let candidates: [(ColumnType, Fits<'_>); 10] = [
        (ColumnType::Identity, &|value| ResidentId::parse(value).is_ok()),
        (ColumnType::Uscc, &|value| text::without_apostrophe(value).len() == 18 && uscc::uscc(value).is_ok()),
        (ColumnType::Mobile, &|value| phone::mobile(value).is_ok()),
        (ColumnType::BankCard, &|value| digits(value) >= 16 && bank::card(value).is_ok()),
        (ColumnType::Division, &|value| division_like(value)),
        (ColumnType::Time, &|value| day(value) && (digits(value) >= 12 || value.contains(':')) && date::cn_time(value).is_ok()),
        (ColumnType::Date, &day),
        (ColumnType::Month, &|value| of_months && month_like(value)),
        (ColumnType::Money, &|value| value.contains(['.', ',', '元', '¥', '￥']) && money::yuan(value).is_ok()),
        (ColumnType::Name, &|value| is_name(value)),
    ];
    // A code such as 高中 starts like a personal name.
    let of_codes = LISTS.iter().any(|(hint, _)| column.hints(*hint));
    for (kind, fits) in candidates {
        let share = share(fits);
        if share >= MIN_MATCH_PERCENT && (kind != ColumnType::Name || column.hints(NAME) || share >= 95 && !of_codes) {
            return (kind, share);
        }
    }
    by_name(column, &share)
}

/// Infers a column's type when the value format alone does not reveal it, mostly from the column's name, and returns it with
/// the percentage of matching values. `share` gives the percentage of values that pass a test.
fn by_name(column: &Column, share: &dyn Fn(Fits<'_>) -> usize) -> (ColumnType, usize) {
    if column.hints(NUMBER) && share(&identity_like) >= MIN_MATCH_PERCENT {
        // Invalid ID numbers should be rejected later, not cause the column to be misclassified.
        return (ColumnType::Identity, share(&|value| ResidentId::parse(value).is_ok()));
    }
    if column.epoch().is_some() {
        return (ColumnType::Time, share(&|value| value.parse::<i64>().is_ok()));
    }
    let sexes = share(&|value| matches!(value, "男" | "女"));
    if sexes >= MIN_MATCH_PERCENT {
        return (ColumnType::Code("sex"), sexes);
    }
    let distinct: BTreeSet<&String> = column.values.iter().collect();
    if let Some((_, list)) = LISTS.iter().find(|(hint, _)| column.hints(*hint)).filter(|_| distinct.len() <= MAX_CODES) {
        let known = CodeLists::embedded().get(list);
        let fits = share(&|value| known.is_some_and(|list| list.find(value).is_some()));
        if fits >= MIN_MATCH_PERCENT {
            return (ColumnType::Code(list), fits);
        }
    }
    let days = share(&|value| date::cn_date(value).is_ok());
    if days >= MIN_MATCH_PERCENT && [DAY, BIRTH, CHANGED].iter().any(|hint| column.hints(*hint)) {
        // Spreadsheets store dates as numbers.
        return (ColumnType::Date, days);
    }
    let whole = share(&|value| value.parse::<i64>().is_ok());
    if column.hints(MONEY) && share(&|value| money::yuan(value).is_ok()) >= MIN_MATCH_PERCENT {
        return (ColumnType::Money, share(&|value| money::yuan(value).is_ok()));
    }
    let months = share(&month_like);
    if months >= MIN_MATCH_PERCENT && !(column.unique && column.hints(KEY)) {
        return (ColumnType::Month, months);
    }
    if column.unique
        && column.values.iter().all(|value| value.len() <= 64 && value.is_ascii() && !value.contains([',', ' ']))
        && (column.hints(KEY) || whole < MIN_MATCH_PERCENT)
    {
        return (ColumnType::Key, 100);
    }
    if whole >= MIN_MATCH_PERCENT { (ColumnType::Integer, whole) } else { (ColumnType::Text, 100) }
}

fn month_like(value: &str) -> bool {
    date::cn_date(value).is_err() && date::yyyymm(value).is_ok()
}

fn division_like(value: &str) -> bool {
    let has_form = matches!(value.len(), 6 | 9 | 12) && value.bytes().all(|byte| byte.is_ascii_digit());
    // Serial numbers often begin with a county code, so an unlisted code is no evidence.
    has_form && division::normalise(value).is_ok() && !division::is_unlisted(value)
}

/// Returns whether a value looks like a resident ID number: 15 or 18 digits, of which the last may be `X`. Spaces and a leading
/// apostrophe are ignored, and the check character is not verified.
fn identity_like(value: &str) -> bool {
    let value = text::compact_upper(text::without_apostrophe(value), 18);
    matches!(value.len(), 15 | 18) && value.strip_suffix('X').unwrap_or(&value).bytes().all(|byte| byte.is_ascii_digit())
}

/// Returns whether a string looks like a personal name: two to four Chinese characters that start with a known surname, or any
/// text with a middle dot (`·`).
pub fn is_name(value: &str) -> bool {
    let length = value.chars().count();
    let first = value.chars().next().is_some_and(|first| text::SURNAMES.contains(first));
    (2..=4).contains(&length) && first && value.chars().all(text::is_ideograph) || value.contains('·')
}
