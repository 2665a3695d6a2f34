//! Generates synthetic rows in the format of real ones, keeping no personal data or free text from the sample.
//!
//! ID numbers get the prefix 220171, a functional zone, and a valid check digit. Names, phone numbers, cards, keys and dates
//! are replaced by values in the same format. Codes from known lists are kept, as are divisions down to county level.

use serde_json::Value;
use time::{Date, Duration, macros::date};

use crate::{
    flow::ANY,
    sniff::columns::{BIRTH, Column, ColumnType, NAME, SEX, ZERO_DATE},
};
use model::{
    china::{codes::CodeLists, division, uscc},
    clock::CHINA,
};

const NAMES: [&str; 8] = ["李明", "王芳", "张伟", "刘洋", "陈静", "赵强", "孙丽", "周涛"];
/// The weights and check digits of GB 11643.
const WEIGHTS: [u32; 17] = [7, 9, 10, 5, 8, 4, 2, 1, 6, 3, 7, 9, 10, 5, 8, 4, 2];
const CHECKS: [char; 11] = ['1', '0', 'X', '9', '8', '7', '6', '5', '4', '3', '2'];
/// Strings up to this length are treated as codes or flags.
const SHORT: usize = 2;
/// 2017-06-01 09:30 China time, as a Unix timestamp.
const JUNE: i64 = 1_496_280_600;

/// The prefixes of every synthetic phone number and card number.
const PHONE: &str = "1390000";
const CARD: &str = "622202000000";

/// Returns whether `value` looks like a synthetic ID, phone or card number, or is one of the synthetic names.
pub(super) fn is_synthetic(value: &str) -> bool {
    ["220171", PHONE, CARD].iter().any(|start| value.starts_with(start)) || NAMES.contains(&value)
}

/// The synthetic person for one row.
pub(super) struct SyntheticPerson {
    index: usize,
    birth: Date,
    number: String,
}

impl SyntheticPerson {
    pub(super) fn new(index: usize) -> Self {
        let days = i64::try_from(index * 3_457 % 20_000).unwrap_or_default();
        let birth = date!(1940 - 01 - 05) + Duration::days(days);
        // An odd sequence number means male, so the sexes alternate.
        let head = format!("220171{:04}{:02}{:02}{:03}", birth.year(), u8::from(birth.month()), birth.day(), 101 + index % 800);
        let sum: u32 = head.bytes().zip(WEIGHTS).map(|(digit, weight)| u32::from(digit - b'0') * weight).sum();
        let number = format!("{head}{}", CHECKS[(sum % 11) as usize]);
        Self { index, birth, number }
    }

    /// Returns the synthetic value, in Unix seconds, for a timestamp column: the person's birthday for a birth date column, and
    /// otherwise a day in June 2017.
    fn seconds(&self, column: &Column) -> i64 {
        if column.hints(BIRTH) {
            return self.birth.midnight().assume_offset(CHINA).unix_timestamp();
        }
        JUNE + i64::try_from(self.index % 28).unwrap_or_default() * 86_400
    }

    fn sex(&self) -> &'static str {
        if (101 + self.index % 800) % 2 == 1 { "1" } else { "2" }
    }
}

/// Returns a copy of the row `real` in which the values of `columns` are replaced by synthetic values of the same format for
/// `person`. Known codes and short flags are kept.
pub(super) fn row(real: &Value, columns: &[Column], person: &SyntheticPerson) -> Value {
    let mut invented = real.clone();
    // A field with an empty name is not a column, so its real value would not be replaced.
    invented.as_object_mut().map(|fields| fields.remove(""));
    for column in columns {
        replace(&mut invented, &column.path.parts, &mut |value| {
            let text = match &*value {
                Value::String(text) => text.clone(),
                Value::Number(number) => number.to_string(),
                _ => return,
            };
            let new = text_of(text.trim(), column, person);
            *value = match value {
                Value::Number(_) => new.parse::<i64>().map_or_else(|_| Value::String(new.clone()), Value::from),
                _ => Value::String(new),
            };
        });
    }
    invented
}

/// Calls `change` on every value at the path `parts` inside `value`. A wildcard segment visits every array item. Does nothing
/// where the path does not exist.
pub(super) fn replace(value: &mut Value, parts: &[String], change: &mut dyn FnMut(&mut Value)) {
    match (parts.split_first(), value) {
        (None, value) => change(value),
        (Some((part, rest)), Value::Array(items)) if part == ANY => items.iter_mut().for_each(|item| replace(item, rest, change)),
        (Some((part, rest)), Value::Object(fields)) => {
            if let Some(inner) = fields.get_mut(part) {
                replace(inner, rest, change);
            }
        }
        _ => {}
    }
}

fn text_of(real: &str, column: &Column, person: &SyntheticPerson) -> String {
    if real.is_empty() {
        return String::new();
    }
    if real.starts_with(ZERO_DATE) && real.chars().all(|c| "0-:. ".contains(c)) {
        return real.to_owned();
    }
    let name = NAMES[person.index % NAMES.len()];
    match &column.kind {
        ColumnType::Identity => person.number.clone(),
        ColumnType::Name => name.to_owned(),
        _ if column.hints(NAME) && !real.is_ascii() => name.to_owned(),
        ColumnType::Code("sex") => sex_like(real, column, person),
        ColumnType::Code(list) if CodeLists::embedded().get(list).is_some_and(|list| list.find(real).is_some()) => {
            real.to_owned()
        }
        _ if column.hints(SEX) => real.chars().take(1).collect(),
        ColumnType::Time if column.epoch() == Some("unix") => person.seconds(column).to_string(),
        ColumnType::Time if column.epoch().is_some() => format!("{}000", person.seconds(column)),
        ColumnType::Date | ColumnType::Time if real.starts_with("/Date(") => {
            format!("/Date({}000{})/", person.seconds(column), if real.contains('+') { "+0800" } else { "" })
        }
        // A column's type is decided by most of its values, so the rest may contain anything.
        ColumnType::Money | ColumnType::Integer if has_words(real) => digits_like("100", person.index),
        ColumnType::Date | ColumnType::Time if has_words(real) => text_of("2017-06-01", column, person),
        ColumnType::Month if has_words(real) => text_of("2017-06", column, person),
        ColumnType::Date | ColumnType::Time | ColumnType::Month if column.hints(BIRTH) => like_date(real, person.birth),
        ColumnType::Date | ColumnType::Time | ColumnType::Month => {
            like_date(real, date!(2017 - 06 - 01) + Duration::days((person.index % 28) as i64))
        }
        ColumnType::Division => county(real),
        ColumnType::Mobile => format!("{PHONE}{:04}", 1 + person.index),
        ColumnType::BankCard => card(person.index),
        ColumnType::Uscc => credit_code(person.index),
        // A flag must stay 0 or 1.
        ColumnType::Integer if column.values.iter().all(|value| value == "0" || value == "1") => (person.index % 2).to_string(),
        ColumnType::Money | ColumnType::Integer => digits_like(real, person.index),
        ColumnType::Code(_) | ColumnType::Key | ColumnType::Blank | ColumnType::Text => plain(real, person.index),
    }
}

/// Returns whether `figure`, a number or date from a sample, contains letters or words other than the units 年月日时分秒元 and `T` or
/// `Z`. Full-width digits count as words, because the synthetic row would not replace them.
fn has_words(figure: &str) -> bool {
    figure.chars().any(|c| c.is_alphanumeric() && !c.is_ascii_digit() && !"年月日时分秒元TZ".contains(c))
}

fn credit_code(index: usize) -> String {
    let mut codes = ('0'..='9').chain('A'..='Y').map(|check| format!("51220171MJ{:07}{check}", index + 1));
    codes.find(|code| uscc::uscc(code).is_ok()).unwrap_or_default()
}

/// Returns this synthetic person's sex in the notation that the column uses, or `real` if the column has no value for that sex.
fn sex_like(real: &str, column: &Column, person: &SyntheticPerson) -> String {
    let list = CodeLists::embedded().get("sex");
    let of = |value: &String| list.and_then(|list| list.find(value)).map(|entry| entry.code == person.sex());
    column.values.iter().find(|value| of(value) == Some(true)).cloned().unwrap_or_else(|| real.to_owned())
}

/// Returns the division code `real` with every digit after the six-digit county code set to zero. If the county code is not
/// valid, `220104` replaces it.
fn county(real: &str) -> String {
    let six = real.get(..6).filter(|six| division::normalise(six).is_ok()).unwrap_or("220104");
    format!("{six}{}", "0".repeat(real.len().saturating_sub(6)))
}

/// Formats `day` in the layout of the sample value `real`, keeping its separators. For example, `2016/3/5` gives `yyyy/mm/dd`.
/// Any time of day becomes 09:30:00. A five-digit `real` gives a spreadsheet serial date.
fn like_date(real: &str, day: Date) -> String {
    if real.len() == 5 && real.bytes().all(|byte| byte.is_ascii_digit()) {
        // This is a spreadsheet serial date.
        return (day - date!(1899 - 12 - 30)).whole_days().to_string();
    }
    let full_digits = format!("{:04}{:02}{:02}093000000000", day.year(), u8::from(day.month()), day.day());
    let mut digits = full_digits.chars();
    let mut formatted = String::new();
    let mut group = 0;
    let compact = real.bytes().all(|byte| byte.is_ascii_digit());
    for c in real.chars() {
        if !c.is_ascii_digit() {
            // A one-digit group still needs two digits of the full date.
            if group == 1 {
                formatted.push(digits.next().unwrap_or('0'));
            }
            group = 0;
            formatted.push(c);
            continue;
        }
        group += 1;
        formatted.push(digits.next().unwrap_or('0'));
    }
    if group == 1 && !compact {
        formatted.push(digits.next().unwrap_or('0'));
    }
    formatted
}

/// Returns `real` with its first digit replaced by a digit from 1 to 8 chosen by `index`, and its other digits by zeros. All
/// other characters stay.
fn digits_like(real: &str, index: usize) -> String {
    let mut first = true;
    let digit = |c: char| match c {
        '0'..='9' if std::mem::take(&mut first) => char::from_digit((index % 8 + 1) as u32, 10).unwrap_or('1'),
        '1'..='9' => '0',
        other => other,
    };
    real.chars().map(digit).collect()
}

fn card(index: usize) -> String {
    let body = format!("{CARD}{:06}", index + 1);
    let sum: u32 = body
        .bytes()
        .rev()
        .enumerate()
        .map(|(at, digit)| {
            let digit = u32::from(digit - b'0') * if at % 2 == 0 { 2 } else { 1 };
            digit / 10 + digit % 10
        })
        .sum();
    format!("{body}{}", (10 - sum % 10) % 10)
}

/// Returns a synthetic replacement for a key or free text: its leading ASCII capitals or a placeholder word, followed by the
/// number `index + 1`. ASCII flags of one or two characters are kept.
fn plain(real: &str, index: usize) -> String {
    if real.is_ascii() && real.len() <= SHORT {
        return real.to_owned();
    }
    if !real.is_ascii() {
        return format!("样本{}", index + 1);
    }
    if !real.contains(|c: char| c.is_ascii_digit()) {
        // It may be a name in Latin letters.
        return format!("TEXT{}", index + 1);
    }
    let head: String = real.chars().take_while(|c| c.is_ascii_uppercase() || *c == '-').take(6).collect();
    let width = real.len().saturating_sub(head.len()).clamp(1, 12);
    format!("{head}{:0width$}", index + 1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sniff::columns;
    use model::china::{bank, resident_id::ResidentId};

    #[test]
    fn id_numbers_are_valid_and_use_the_functional_zone() {
        for index in 0..200 {
            let person = SyntheticPerson::new(index);
            let number = ResidentId::parse(&person.number).unwrap();
            assert!(person.number.starts_with("220171") && number.sex() == person.sex());
            assert!(bank::card(&card(index)).is_ok() && uscc::uscc(&credit_code(index)).is_ok());
        }
    }

    #[test]
    fn no_personal_data_is_kept() {
        let real = serde_json::json!({
            "BH": "RZ20170001", "XM": "欧阳建国", "SFZH": "220171196512230010", "DZ": "吉林省长春市朝阳区某某路8号", "RZSJ": "2016-1-9 8:05",
            "HKDM": "220104003001", "JE": "120.50", "DH": "13843112345", "XB": "男",
        });
        let rows = vec![real.clone(), real.clone()];
        let columns = columns::of(&rows);
        let invented = row(&real, &columns, &SyntheticPerson::new(0));
        for (name, value) in real.as_object().unwrap() {
            let kept = ["XB"].contains(&name.as_str());
            assert_eq!(invented[name] == *value, kept, "{name}: {}", invented[name]);
        }
        assert_eq!(invented["RZSJ"], "2017-06-01 09:30");
        assert_eq!(invented["HKDM"], "220104000000");
    }

    #[test]
    fn text_in_numeric_columns_and_oddly_named_fields_are_replaced() {
        let usual = serde_json::json!({ "CSRQ": "1980-03-15", "JE": "12.50", "PY": "LI", "_source": { "XM": "王五" } });
        let odd = serde_json::json!({ "CSRQ": "一九八〇年", "JE": "由其子代领", "PY": "MARY", "_source": { "XM": "郭建军" }, "": "已故" });
        let columns = columns::of(&[vec![usual; 4], vec![odd.clone()]].concat());
        let invented = row(&odd, &columns, &SyntheticPerson::new(0));
        assert_eq!(
            invented,
            serde_json::json!({ "CSRQ": "1940-01-05", "JE": "100", "PY": "TEXT1", "_source": { "XM": "李明" } })
        );
    }

    #[test]
    fn full_width_digits_are_replaced() {
        let usual = serde_json::json!({ "CSRQ": "1980-03-15", "JE": "12.50" });
        let wide = serde_json::json!({ "CSRQ": "１９５３年３月５日", "JE": "４８３．５０" });
        let columns = columns::of(&[vec![usual; 4], vec![wide.clone()]].concat());
        assert_eq!(row(&wide, &columns, &SyntheticPerson::new(0)), serde_json::json!({ "CSRQ": "1940-01-05", "JE": "100" }));
    }

    #[test]
    fn dates_keep_their_format() {
        let day = date!(2017 - 07 - 03);
        for (form, expected) in [
            ("20010203", "20170703"),
            ("2001/2/3", "2017/07/03"),
            ("20010203040506", "20170703093000"),
            ("200102", "201707"),
            ("42000", "42919"),
        ] {
            assert_eq!(like_date(form, day), expected);
        }
    }
}
