//! What the columns of a file hold: identity numbers, dates, divisions, money, names, phones, codes, keys.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::flow::{ANY, Path};
use base::domain::{bank, codes::CodeLists, date, division, money, phone, resident_id::ResidentId, text, uscc};

/// Share of the values, in percent, that must have a form.
const ENOUGH: usize = 80;
/// Most different values of a column of codes.
const MAX_CODES: usize = 40;
/// What the decoder of a DBF says of each row beside its fields.
pub const DELETED: &str = "_deleted";
/// How the date begins that MySQL has where none was given.
pub const ZERO_DATE: &str = "0000-00-00";
/// Surnames of nearly everybody.
const SURNAMES: &str = "王李张刘陈杨赵黄周吴徐孙胡朱高林何郭马罗梁宋郑谢韩唐冯于董萧程曹袁邓许傅沈曾彭吕苏卢蒋蔡贾丁魏薛叶阎余潘杜戴夏钟汪田任姜范方石姚谭廖邹熊金陆郝孔白崔康毛邱秦江史顾侯邵孟龙万段雷钱汤尹黎易常武乔贺赖龚文朴";

/// What a column holds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Sort {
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
    /// Values of this code list of the hub.
    Code(&'static str),
    Name,
    Key,
    Text,
    Blank,
}

impl Sort {
    /// For a comment.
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

/// A column of a sample.
#[derive(Debug, Clone)]
pub struct Column {
    pub path: Path,
    pub sort: Sort,
    /// Percent of the values that are not blank and have the form.
    pub share: usize,
    /// Values that are not blank.
    pub values: Vec<String>,
    /// Zero dates, which are not among them.
    pub zeros: usize,
    /// Every row has a value, all different.
    pub unique: bool,
}

impl Column {
    /// Whether the name of the column speaks of this.
    pub fn hints(&self, at: Hint) -> bool {
        let name = self.path.last().to_uppercase();
        at.0.iter()
            .any(|hint| if hint.len() <= 2 { name == *hint || name.ends_with(&format!("_{hint}")) } else { name.contains(hint) })
            || at.1.iter().any(|hint| name.ends_with(hint))
    }

    /// `unix` or `unix_ms` if it holds times that count from 1970. Only the name tells them from the number of a user in `updateBy`.
    pub fn epoch(&self) -> Option<&'static str> {
        let have = |fits: &dyn Fn(&str) -> bool| {
            !self.values.is_empty() && self.values.iter().filter(|value| fits(value)).count() * 100 >= self.values.len() * ENOUGH
        };
        if self.hints(BIRTH) {
            let units = [(3_600_000, "unix_ms"), (3_600, "unix")];
            return units.into_iter().find(|(hour, _)| have(&|value| is_midnight(value, *hour))).map(|(_, format)| format);
        }
        let counts =
            |length: usize| have(&|value| value.len() == length && value.starts_with('1') && value.parse::<u64>().is_ok());
        match () {
            () if !self.hints(MOMENT) || self.hints(DURATION) => None,
            () if counts(13) => Some("unix_ms"),
            () => (counts(10) && !self.hints(MOBILE)).then_some("unix"),
        }
    }

    /// Whether it only counts the lines: the next file gives the number to another row.
    pub fn is_line_number(&self) -> bool {
        let counts = || self.values.iter().zip(1_usize..).all(|(value, line)| value.parse() == Ok(line));
        self.hints(LINE) || self.hints(PERHAPS_LINE) && counts()
    }
}

/// Parts of names, and ends of names.
#[derive(Debug, Clone, Copy)]
pub struct Hint(&'static [&'static str], &'static [&'static str]);

pub const NAME: Hint = Hint(&["XM", "NAME", "姓名", "名字", "XINGMING"], &["XM"]);
pub const SEX: Hint = Hint(&["XB", "SEX", "GENDER", "性别", "XINGBIE"], &["XB"]);
pub const BIRTH: Hint = Hint(&["CSRQ", "BIRTH", "CSNY", "出生", "生日", "CHUSHENG", "SHENGRI"], &[]);
pub const PHONE: Hint = Hint(&["DH", "PHONE", "MOBILE", "TEL", "LXDH", "SJH", "电话", "手机", "DIANHUA", "SHOUJI"], &["DH"]);
pub const PLACE: Hint = Hint(&["DIVISION", "AREA", "REGION", "XZQH", "HKDM", "区划", "地区", "户籍"], &["QH", "DM"]);
pub const HUKOU: Hint = Hint(&["HUKOU", "HKDM", "HKSZ", "HJD", "户籍", "户口"], &[]);
pub const MONEY: Hint = Hint(&["JE", "MONEY", "AMOUNT", "金额", "元", "JINE"], &["JE"]);
pub const CHANGED: Hint = Hint(&["UPDATE", "MODIF", "MOD_", "GXSJ", "XGSJ", "TIME", "时间", "SHIJIAN"], &["SJ"]);
/// Times that move when a row is changed, and times that stay as they were when it was made.
pub const UPDATED: Hint =
    Hint(&["UPDATE", "MODIF", "MOD_", "GXSJ", "XGSJ", "GXRQ", "XGRQ", "BGSJ", "更新", "修改", "变更", "GENGXIN", "XIUGAI"], &[]);
pub const CREATED: Hint = Hint(&["CREATE", "CJSJ", "LRSJ", "DJSJ", "INSERT", "创建", "录入", "登记"], &[]);
pub const KEY: Hint = Hint(&["BH", "ID", "NO", "编号", "序号", "主键", "流水号", "BIANHAO", "XUHAO"], &["BH", "ID", "NO", "XH"]);
pub const NATION: Hint = Hint(&["MZ", "NATION", "ETHNIC", "民族", "MINZU"], &["MZ"]);
pub const ADDRESS: Hint = Hint(&["DZ", "ADDRESS", "住址", "地址", "DIZHI", "ZHUZHI"], &["DZ"]);
pub const ACCOUNT: Hint =
    Hint(&["账号", "帐号", "账户", "帐户", "卡号", "存折", "ACCOUNT", "ACCT", "BANK", "YHZH", "YHKH", "ZHANGHAO", "KAHAO"], &[]);
pub const MYRIADS: Hint = Hint(&["万元", "亿元", "千元", "(万)", "（万）", "WANYUAN"], &["_WY"]);
const DAY: Hint = Hint(&["RQ", "DATE", "日期", "RIQI"], &["RQ"]);
const MOMENT: Hint =
    Hint(&["TIME", "GMT", "时间", "日期", "SHIJIAN"], &["SJ", "RQ", "DATE", "EDAT", "_AT", "MODIFIED", "UPDATED", "CREATED"]);
const DURATION: Hint = Hint(&["TIMEOUT"], &["RUNTIME", "RUN_TIME", "LIFETIME", "COSTTIME", "COST_TIME", "TIMES"]);
/// 手机 has the initials of 时间: here behind 联系, 联系人 and 本人.
const MOBILE: Hint = Hint(&[], &["LXSJ", "LXRSJ", "BRSJ"]);
const LINE: Hint = Hint(&["序号", "行号", "顺序号", "XUHAO"], &[]);
const PERHAPS_LINE: Hint = Hint(&["XH", "NO", "#"], &[]);
const NUMBER: Hint = Hint(&["SFZ", "IDCARD", "ID_CARD", "ID_NO", "ID_NUM", "身份证", "身份号", "证件号", "SHENFEN"], &["ZJHM"]);
const MARRIED: Hint = Hint(&["HYZK", "MARITAL", "婚姻"], &[]);
const SCHOOL: Hint = Hint(&["WHCD", "EDUCATION", "文化", "学历"], &[]);
const KIN: Hint = Hint(&["RELATION", "YHZGX", "GX", "关系"], &["GX"]);
/// Code lists by the names of columns: two letters in common are not enough to tell lists apart.
const LISTS: [(Hint, &str); 5] =
    [(SEX, "sex"), (NATION, "ethnicity"), (MARRIED, "marital_status"), (SCHOOL, "education"), (KIN, "family_relation")];

/// Every column of the rows, in the order of the first row.
pub fn of(rows: &[Value]) -> Vec<Column> {
    let mut paths = Vec::new();
    for row in rows {
        paths_of(row, &Path::default(), &mut paths);
    }
    paths.into_iter().map(|path| column(path, rows)).collect()
}

fn paths_of(value: &Value, path: &Path, found: &mut Vec<Path>) {
    match value {
        Value::Object(fields) => fields.iter().for_each(|(name, value)| paths_of(value, &path.join(name), found)),
        Value::Array(items) => items.iter().for_each(|item| paths_of(item, &path.join(ANY), found)),
        _ if found.contains(path) || path.parts.first().is_some_and(|part| part == DELETED || part.is_empty()) => {}
        _ => found.push(path.clone()),
    }
}

/// Texts at a path, blank ones too.
pub fn values(value: &Value, parts: &[String], found: &mut Vec<String>) {
    match (parts.split_first(), value) {
        (None, Value::String(text)) => found.push(text.trim().to_owned()),
        (None, Value::Number(number)) => found.push(number.to_string()),
        (None, Value::Bool(value)) => found.push(value.to_string()),
        (None, _) => found.push(String::new()),
        (Some((part, rest)), Value::Array(items)) if part == ANY => items.iter().for_each(|item| values(item, rest, found)),
        (Some((part, rest)), Value::Object(fields)) => match fields.get(part) {
            Some(inner) => values(inner, rest, found),
            None => found.push(String::new()),
        },
        _ => {}
    }
}

fn column(path: Path, rows: &[Value]) -> Column {
    let mut all = Vec::new();
    rows.iter().for_each(|row| values(row, &path.parts, &mut all));
    let (zeros, values): (Vec<String>, Vec<String>) =
        all.iter().filter(|value| !text::is_blank(value)).cloned().partition(|value| value.starts_with(ZERO_DATE));
    let unique = !all.is_empty() && values.iter().collect::<BTreeSet<_>>().len() == all.len();
    let mut column = Column { path, sort: Sort::Text, share: 100, values, zeros: zeros.len(), unique };
    (column.sort, column.share) = sort(&column);
    column
}

/// Whether a value may be of a sort.
type Fits<'a> = &'a dyn Fn(&str) -> bool;

/// The first sort that enough of the values have.
fn sort(column: &Column) -> (Sort, usize) {
    if column.values.is_empty() {
        return (Sort::Blank, 0);
    }
    let share = |fits: Fits<'_>| column.values.iter().filter(|value| fits(value)).count() * 100 / column.values.len();
    let digits = |value: &str| value.bytes().filter(u8::is_ascii_digit).count();
    let of_days = [DAY, BIRTH, CHANGED].iter().any(|hint| column.hints(*hint));
    // 12000.00 could be the serial of a day, and 201703310001 a minute: only the name of the column tells.
    let number = |value: &str| {
        let plain = value.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.');
        !of_days && plain && (value.matches('.').count() == 1 || column.hints(KEY) && !value.contains('.'))
    };
    let other = |value: &str| division_like(value) || number(value);
    let day = |value: &str| (6..=23).contains(&digits(value)) && date::cn_date(value).is_ok() && !other(value);
    let sorts: [(Sort, Fits<'_>); 9] = [
        (Sort::Identity, &|value| ResidentId::parse(value).is_ok()),
        (Sort::Uscc, &|value| value.len() == 18 && uscc::uscc(value).is_ok()),
        (Sort::Mobile, &|value| phone::mobile(value).is_ok()),
        (Sort::BankCard, &|value| digits(value) >= 16 && bank::card(value).is_ok()),
        (Sort::Division, &|value| division_like(value)),
        (Sort::Time, &|value| day(value) && (digits(value) >= 12 || value.contains(':')) && date::cn_time(value).is_ok()),
        (Sort::Date, &day),
        (Sort::Money, &|value| value.contains(['.', ',', '元', '¥', '￥']) && money::yuan(value).is_ok()),
        (Sort::Name, &|value| is_name(value)),
    ];
    // 高中 begins like a name.
    let of_codes = LISTS.iter().any(|(hint, _)| column.hints(*hint));
    for (sort, fits) in sorts {
        let share = share(fits);
        if share >= ENOUGH && (sort != Sort::Name || column.hints(NAME) || share >= 95 && !of_codes) {
            return (sort, share);
        }
    }
    by_name(column, &share)
}

/// Sorts for which the values alone say too little.
fn by_name(column: &Column, share: &dyn Fn(Fits<'_>) -> usize) -> (Sort, usize) {
    if column.hints(NUMBER) && share(&identity_like) >= ENOUGH {
        // Wrong ones among them are to be refused, not to be taken for something else.
        return (Sort::Identity, share(&|value| ResidentId::parse(value).is_ok()));
    }
    if column.epoch().is_some() {
        return (Sort::Time, share(&|value| value.parse::<i64>().is_ok()));
    }
    let sexes = share(&|value| matches!(value, "男" | "女"));
    if sexes >= ENOUGH {
        return (Sort::Code("sex"), sexes);
    }
    let distinct: BTreeSet<&String> = column.values.iter().collect();
    if let Some((_, list)) = LISTS.iter().find(|(hint, _)| column.hints(*hint)).filter(|_| distinct.len() <= MAX_CODES) {
        let known = CodeLists::embedded().get(list);
        let fits = share(&|value| known.is_some_and(|list| list.find(value).is_some()));
        if fits >= ENOUGH {
            return (Sort::Code(list), fits);
        }
    }
    let days = share(&|value| date::cn_date(value).is_ok());
    if days >= ENOUGH && [DAY, BIRTH, CHANGED].iter().any(|hint| column.hints(*hint)) {
        // Spreadsheets write days as numbers.
        return (Sort::Date, days);
    }
    let whole = share(&|value| value.parse::<i64>().is_ok());
    if column.hints(MONEY) && share(&|value| money::yuan(value).is_ok()) >= ENOUGH {
        return (Sort::Money, share(&|value| money::yuan(value).is_ok()));
    }
    let months = share(&|value| date::cn_date(value).is_err() && date::yyyymm(value).is_ok());
    if months >= ENOUGH && !(column.unique && column.hints(KEY)) {
        return (Sort::Month, months);
    }
    if column.unique
        && column.values.iter().all(|value| value.len() <= 64 && value.is_ascii() && !value.contains([',', ' ']))
        && (column.hints(KEY) || whole < ENOUGH)
    {
        return (Sort::Key, 100);
    }
    if whole >= ENOUGH { (Sort::Integer, whole) } else { (Sort::Text, 100) }
}

/// Whether a number is a midnight of China or Greenwich, counted from 1970 with so many units to the hour. A birthday has any number of
/// digits, and so has the number of a birth certificate.
fn is_midnight(value: &str, hour: i64) -> bool {
    let fits = |count: i64| count != 0 && count % hour == 0 && matches!((count / hour).rem_euclid(24), 0 | 15 | 16);
    value.parse::<i64>().is_ok_and(fits) && date::cn_date(value).is_err()
}

fn division_like(value: &str) -> bool {
    matches!(value.len(), 6 | 9 | 12) && value.bytes().all(|byte| byte.is_ascii_digit()) && division::normalise(value).is_ok()
}

/// As long as an identity number, whatever its check character says.
fn identity_like(value: &str) -> bool {
    let value = text::compact_upper(value, 18);
    matches!(value.len(), 15 | 18) && value.strip_suffix('X').unwrap_or(&value).bytes().all(|byte| byte.is_ascii_digit())
}

/// Whether a text looks like the name of a person.
pub fn is_name(value: &str) -> bool {
    let length = value.chars().count();
    let first = value.chars().next().is_some_and(|first| SURNAMES.contains(first));
    (2..=4).contains(&length) && first && value.chars().all(text::is_ideograph) || value.contains('·')
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn columns_are_known_by_their_values() {
        let rows = [
            json!({"BH": "RZ1", "XM": "张三", "SFZH": "220171197001010053", "RZSJ": "2017-07-03 09:00:00", "HKDM": "220105", "JE": "12.50", "XB": "1", "DH": "13900000001", "CSRQ": "19700101", "CH": 12}),
            json!({"BH": "RZ2", "XM": "李四", "SFZH": "", "RZSJ": "2017-07-03 10:00:00", "HKDM": "220104", "JE": "3.00", "XB": "2", "DH": "13900000002", "CSRQ": "19700202", "CH": 12}),
        ];
        let found: Vec<_> = of(&rows).into_iter().map(|column| (column.path.to_string(), column.sort)).collect();
        let sort = |name: &str| found.iter().find(|(path, _)| path == name).map(|(_, sort)| sort.clone()).unwrap();
        let expected = [
            ("BH", Sort::Key),
            ("XM", Sort::Name),
            ("SFZH", Sort::Identity),
            ("RZSJ", Sort::Time),
            ("HKDM", Sort::Division),
            ("JE", Sort::Money),
            ("XB", Sort::Code("sex")),
            ("DH", Sort::Mobile),
            ("CSRQ", Sort::Date),
            ("CH", Sort::Integer),
        ];
        for (name, expected) in expected {
            assert_eq!(sort(name), expected, "{name}");
        }
    }

    #[test]
    fn values_that_look_like_others() {
        let cases = [
            ("救助标准", ["12000.00", "23456.78"], Sort::Money),
            ("补助", ["300元", "1,200元"], Sort::Money),
            ("入住", ["2017/3/1", "2017.4.5"], Sort::Date),
            ("所属期", ["2017年7月", "2017-08"], Sort::Month),
            ("编号", ["201703310001", "201703310002"], Sort::Key),
            ("身份证号", ["220105198003150041", "22010519800315004x"], Sort::Identity),
            ("F3", ["男", "女"], Sort::Code("sex")),
            ("文化程度", ["高中", "高中"], Sort::Code("education")),
        ];
        for (name, values, expected) in cases {
            let rows = values.map(|value| json!({ name: value }));
            assert_eq!(of(&rows)[0].sort, expected, "{name}");
        }
    }

    #[test]
    fn counts_from_1970_are_told_from_other_numbers() {
        for (name, values, expected) in [
            ("birthday", ["-28800000", "631123200000"], Some("unix_ms")),
            ("CSRQ", ["-315648000", "631123200"], Some("unix")),
            ("CSRQ", ["19600101", "19900101"], None),
            ("birthNo", ["220123456", "220123457"], None),
            ("GXSJ", ["1499043605", "1499043606"], Some("unix")),
            ("SWSJ", ["1499043605", "1499043606"], Some("unix")),
            ("addtime", ["1499043605", "1499043606"], Some("unix")),
            ("LXSJ", ["1384311234", "1384311235"], None),
            ("runtime", ["1234567890", "1034567891"], None),
        ] {
            let column = of(&values.map(|value| json!({ name: value }))).remove(0);
            assert_eq!((column.epoch(), column.sort == Sort::Time), (expected, expected.is_some()), "{name}");
        }
    }
}
