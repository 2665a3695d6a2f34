//! Code lists: national standards and the department's own, looked up by code, Chinese name or alias.
//!
//! Embedded from `config/codes`; the file name without its ending is the list's name. Short names that people write
//! (农信社, 建行) are in `aliases.csv`.

use std::{
    collections::BTreeMap,
    sync::{Arc, LazyLock, OnceLock},
};

use rustc_hash::FxHashMap;
use serde::Deserialize;

use super::{InvalidValue, added_row::AddedRow, text};
use errors::{Code, Fault};

/// A value is not in its code list.
pub const CODE_VALUE: Code = Code::new(3110);

const LISTS: &str = include_str!("../../../config/codes/code_lists.json");
const ALIASES: &str = include_str!("../../../config/codes/aliases.csv");
/// The embedded code lists: name, short name (may be empty) and CSV content.
const FILES: &[(&str, &str, &str)] = &[
    ("bank_codes", "bank", include_str!("../../../config/codes/bank_codes.csv")),
    ("cnaps_types", "", include_str!("../../../config/codes/cnaps_types.csv")),
    ("currency", "", include_str!("../../../config/codes/currency.csv")),
    ("disability_category", "", include_str!("../../../config/codes/disability_category.csv")),
    ("disability_grade", "", include_str!("../../../config/codes/disability_grade.csv")),
    ("disaster_indicators", "", include_str!("../../../config/codes/disaster_indicators.csv")),
    ("education", "", include_str!("../../../config/codes/education.csv")),
    ("ethnicity", "", include_str!("../../../config/codes/ethnicity.csv")),
    ("family_relation", "", include_str!("../../../config/codes/family_relation.csv")),
    ("hazard_codes", "hazard", include_str!("../../../config/codes/hazard_codes.csv")),
    ("id_type", "", include_str!("../../../config/codes/id_type.csv")),
    ("marital_status", "", include_str!("../../../config/codes/marital_status.csv")),
    ("service_departments", "", include_str!("../../../config/codes/service_departments.csv")),
    ("service_items", "", include_str!("../../../config/codes/service_items.csv")),
    ("sex", "", include_str!("../../../config/codes/sex.csv")),
];
/// Columns whose values can also be used to look up an entry.
const ALIAS_COLUMNS: &[&str] = &["alpha", "slug", "field", "cnaps_head_office", "cnaps_type", "numeric"];
/// The maximum length of a lookup key.
const MAX_KEY_LENGTH: usize = 64;

/// An entry of a code list.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
pub struct Entry {
    pub code: String,
    /// Chinese name.
    pub zh: String,
    /// English name.
    #[serde(default)]
    pub en: String,
    /// Further columns of the list, by column name.
    #[serde(default)]
    pub more: BTreeMap<String, String>,
}

/// A code list, indexed by code, Chinese name and alias.
#[derive(Debug, Clone, Default)]
pub struct CodeList {
    pub name: String,
    /// In the order of the file.
    pub entries: Vec<Entry>,
    index: FxHashMap<String, usize>,
    /// For a translation table, the source system's values. They differ from the entries' codes.
    source_values: Vec<String>,
}

impl CodeList {
    /// Builds a translation table from source values to canonical codes, such as an adapter's `[codes.<name>]` table.
    pub fn translation(name: &str, pairs: impl IntoIterator<Item = (String, String)>) -> Self {
        let mut list = Self { name: name.to_owned(), ..Self::default() };
        for (from, code) in pairs {
            // The normalised key of `a` must not shadow an exact entry `A`.
            list.index.entry(key(&from)).or_insert(list.entries.len());
            list.index.insert(from.clone(), list.entries.len());
            list.source_values.push(from);
            list.entries.push(Entry { code, ..Entry::default() });
        }
        list
    }

    fn new(name: &str, entries: Vec<Entry>) -> Self {
        let mut list = Self { name: name.to_owned(), entries, ..Self::default() };
        // Codes first, so that no name or alias can hide a code.
        list.add_keys(|entry| vec![&entry.code]);
        list.add_keys(|entry| vec![&entry.zh]);
        list.add_keys(|entry| ALIAS_COLUMNS.iter().filter_map(|column| entry.more.get(*column)).collect());
        list
    }

    fn add_keys(&mut self, keys: impl Fn(&Entry) -> Vec<&String>) {
        for (position, entry) in self.entries.iter().enumerate() {
            for text in keys(entry).into_iter().filter(|text| !text.is_empty()) {
                self.index.entry(text.clone()).or_insert(position);
                self.index.entry(key(text)).or_insert(position);
            }
        }
    }

    fn add_alias(&mut self, alias: &str, code: &str) -> bool {
        let Some(position) = self.entries.iter().position(|entry| entry.code == code) else { return false };
        self.index.entry(alias.to_owned()).or_insert(position);
        self.index.entry(key(alias)).or_insert(position);
        true
    }

    /// Looks up an entry by code, Chinese name or alias, ignoring character width, case and spaces.
    pub fn find(&self, value: &str) -> Option<&Entry> {
        self.index_of(value).and_then(|position| self.entries.get(position))
    }

    /// Returns the index in [`CodeList::entries`] of the entry that matches `value`.
    pub fn index_of(&self, value: &str) -> Option<usize> {
        self.index.get(value).or_else(|| self.index.get(&key(value))).copied()
    }

    /// Builds the validation error for a value that is not in the list.
    pub fn not_found_error(&self) -> InvalidValue {
        let codes = self.entries.iter().map(|entry| &entry.code).filter(|_| self.source_values.is_empty());
        let examples: Vec<&str> = self.source_values.iter().chain(codes).map(String::as_str).take(12).collect();
        let more = if self.entries.len() > examples.len() { ", …" } else { "" };
        InvalidValue {
            code: CODE_VALUE,
            message: format!("the value is not in the code list `{}`", self.name).into(),
            expected: format!("a code or name of `{}` ({}{more})", self.name, examples.join(", ")).into(),
        }
    }
}

/// All code lists, by name.
#[derive(Debug, Clone, Default)]
pub struct CodeLists {
    lists: BTreeMap<String, Arc<CodeList>>,
}

static EMBEDDED: LazyLock<CodeLists> = LazyLock::new(embedded);
/// The embedded lists plus the user's own.
static WITH_OWN: OnceLock<CodeLists> = OnceLock::new();
/// Those lists plus the banks that the operator added.
static WITH_BANKS: OnceLock<CodeLists> = OnceLock::new();

impl CodeLists {
    /// Returns the built-in code lists, including the lists, codes and banks that the operator added.
    pub fn embedded() -> &'static Self {
        WITH_BANKS.get().or_else(|| WITH_OWN.get()).unwrap_or_else(|| LazyLock::force(&EMBEDDED))
    }

    /// Adds the rows with new codes to the list `name`, which is created if it does not exist. Known codes keep their meaning.
    pub(super) fn extend(&mut self, name: &str, rows: Vec<AddedRow>) -> Result<(), Vec<Fault>> {
        let mut list = self.get(name).map_or_else(|| CodeList::new(name, Vec::new()), |list| CodeList::clone(list));
        let mut faults = Vec::new();
        for row in rows {
            match list.find(&row.code) {
                Some(known) if known.code == row.code && known.zh == row.name => {}
                Some(_) => faults.push(row.row_error("the code already has another meaning", "a new code")),
                None => {
                    let position = list.entries.len();
                    for text in [row.code.clone(), key(&row.code), row.name.clone(), key(&row.name)] {
                        list.index.entry(text).or_insert(position);
                    }
                    list.entries.push(Entry { code: row.code, zh: row.name, ..Entry::default() });
                }
            }
        }
        let list = Arc::new(list);
        // A list may also have a short name.
        self.lists.values_mut().filter(|other| other.name == list.name).for_each(|other| *other = Arc::clone(&list));
        self.lists.insert(name.to_owned(), list);
        if faults.is_empty() { Ok(()) } else { Err(faults) }
    }

    /// Makes these the lists of this process. Only the first call has an effect.
    pub(super) fn install(self) {
        let _ = WITH_OWN.set(self);
    }

    /// Returns the code list with this name, if any.
    pub fn get(&self, list: &str) -> Option<&Arc<CodeList>> {
        self.lists.get(list)
    }

    /// Returns the names of all code lists.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.lists.keys().map(String::as_str)
    }
}

/// Returns whether the code list named `list` contains exactly this code, not counting names and aliases. Returns `None` if the
/// list does not exist.
pub fn has(list: &str, code: &str) -> Option<bool> {
    CodeLists::embedded().get(list).map(|list| list.find(code).is_some_and(|entry| entry.code == code))
}

/// Returns whether `<name>.csv` with this content is one of the shipped files. The aliases, and lists with other columns than
/// `code` and `name_zh`, cannot be extended and always count as shipped.
pub(super) fn is_built_in_file(name: &str, content: &[u8]) -> bool {
    let is_fixed = |file: &str| !file.starts_with("code,") || file.as_bytes() == content;
    name == "aliases" || FILES.iter().any(|(known, _, file)| *known == name && is_fixed(file))
}

/// Adds the rows of the operator's `added-banks.csv` to the bank code list, or none of them if any is invalid. A row with a
/// known code adds an alias for that bank.
pub(super) fn add_banks(lines: Vec<AddedRow>) -> Result<(), Vec<Fault>> {
    let mut all = WITH_OWN.get().unwrap_or_else(|| LazyLock::force(&EMBEDDED)).clone();
    let mut banks = Arc::unwrap_or_clone(all.lists.remove("bank_codes").unwrap_or_default());
    let mut faults = Vec::new();
    for line in lines {
        let is_code = line.code.bytes().all(|byte| byte.is_ascii_uppercase() || byte.is_ascii_digit());
        // The code must be valid as a query's `provider` and fit its field in the header of a bank file.
        if !is_code || !line.code.starts_with(|c: char| c.is_ascii_uppercase()) || !(2..=8).contains(&line.code.len()) {
            faults.push(line.row_error(
                "the bank code has an invalid format",
                "2 to 8 characters of A-Z and 0-9, starting with a letter, like JLRCU",
            ));
        } else if [&line.code, &line.name].into_iter().any(|text| banks.find(text).is_some_and(|bank| bank.code != line.code)) {
            faults.push(
                line.row_error("the code or the name belongs to another bank", "a code and a name that no other bank uses"),
            );
        } else {
            if banks.find(&line.code).is_none() {
                banks.entries.push(Entry { code: line.code.clone(), zh: line.name.clone(), ..Entry::default() });
            }
            banks.add_alias(&line.code, &line.code);
            banks.add_alias(&line.name, &line.code);
        }
    }
    if !faults.is_empty() {
        return Err(faults);
    }
    let banks = Arc::new(banks);
    all.lists.extend(["bank_codes", "bank"].map(|name| (name.to_owned(), Arc::clone(&banks))));
    let _ = WITH_BANKS.set(all);
    Ok(())
}

#[derive(Deserialize)]
struct JsonList {
    codes: Vec<Entry>,
}

fn embedded() -> CodeLists {
    let mut lists: BTreeMap<String, CodeList> = BTreeMap::new();
    // A test checks that the embedded files parse, so a failure here would be a build defect, not bad input.
    let json: BTreeMap<String, JsonList> = serde_json::from_str(LISTS).unwrap_or_default();
    for (name, list) in json {
        lists.insert(name.clone(), CodeList::new(&name, list.codes));
    }
    for (name, _, file) in FILES {
        lists.insert((*name).to_owned(), CodeList::new(name, entries_of(file)));
    }
    for line in ALIASES.lines().skip(1) {
        if let [list, alias, code] = *line.split(',').collect::<Vec<_>>()
            && let Some(list) = lists.get_mut(list)
        {
            list.add_alias(alias, code);
        }
    }
    let mut lists: BTreeMap<String, Arc<CodeList>> = lists.into_iter().map(|(name, list)| (name, Arc::new(list))).collect();
    for (name, short, _) in FILES.iter().filter(|(_, short, _)| !short.is_empty()) {
        if let Some(list) = lists.get(*name).cloned() {
            lists.insert((*short).to_owned(), list);
        }
    }
    CodeLists { lists }
}

/// Parses the CSV text of a code list. The code is in the column `code`, `item_code`, `dept_no` or `prefix`, and the names are
/// in `name_zh` and `name_en`.
fn entries_of(file: &str) -> Vec<Entry> {
    let mut lines = file.lines();
    let columns: Vec<&str> = lines.next().unwrap_or_default().split(',').collect();
    let mut entries = Vec::new();
    for line in lines.filter(|line| !line.is_empty()) {
        let mut entry = Entry::default();
        for (column, value) in columns.iter().zip(line.split(',')) {
            match *column {
                "code" | "item_code" | "prefix" => value.clone_into(&mut entry.code),
                "dept_no" if entry.code.is_empty() => value.clone_into(&mut entry.code),
                "name_zh" => value.clone_into(&mut entry.zh),
                "name_en" => value.clone_into(&mut entry.en),
                column => {
                    entry.more.insert(column.to_owned(), value.to_owned());
                }
            }
        }
        entries.push(entry);
    }
    entries
}

/// Normalises a value for lookup in a code list: half-width, upper case and without spaces.
fn key(value: &str) -> String {
    text::compact_upper(value, MAX_KEY_LENGTH)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The error must not list the translated codes (`10000, 10000`).
    #[test]
    fn translation_error_lists_the_source_values() {
        let list = CodeList::translation("unit", ["万", "万人"].map(|unit| (unit.to_owned(), "10000".to_owned())));
        assert!(list.not_found_error().expected.ends_with("(万, 万人)"));
    }

    fn code(list: &str, value: &str) -> Option<String> {
        CodeLists::embedded().get(list).unwrap().find(value).map(|entry| entry.code.clone())
    }

    #[test]
    fn parses_every_embedded_file_completely() {
        let json: BTreeMap<String, JsonList> = serde_json::from_str(LISTS).unwrap();
        assert_eq!(json.len(), 42);
        for (name, _, file) in FILES {
            // Splitting at commas is enough only while no field is quoted.
            assert!(!file.contains('"'), "{name}");
            let list = EMBEDDED.get(name).unwrap();
            assert_eq!(list.entries.len(), file.lines().filter(|line| !line.is_empty()).count() - 1, "{name}");
            assert!(list.entries.iter().all(|entry| !entry.code.is_empty() && !entry.zh.is_empty()), "{name}");
        }
        for line in ALIASES.lines().skip(1) {
            let [list, alias, to] = *line.split(',').collect::<Vec<_>>() else { panic!("{line}") };
            assert_eq!(code(list, alias).as_deref(), Some(to), "{line}");
        }
    }

    #[test]
    fn finds_entries_by_code_name_or_alias() {
        let cases = [
            ("sex", "男", "1"),
            ("sex", "男性", "1"),
            ("sex", "2", "2"),
            ("currency", "156", "CNY"),
            ("currency", "rmb", "CNY"),
            ("currency", "美元", "USD"),
            ("bank", "农信社", "JLRCU"),
            ("bank_codes", "建行", "CCB"),
            ("bank", "中国建设银行", "CCB"),
            ("bank", "102100099996", "ICBC"),
            ("bank", "ccb", "CCB"),
            ("ethnicity", "朝鲜族", "10"),
            ("ethnicity", "朝鲜", "10"),
            ("assistance_category", "城市最低生活保障", "UD"),
            ("assistance_category", "ｕｄ", "UD"),
            ("hazard", "洪涝", "010200"),
            ("service_items", "01001", "01001"),
            ("service_departments", "civil-affairs", "01"),
            ("funeral_method", " 公墓安葬 ", "2"),
        ];
        for (list, value, expected) in cases {
            assert_eq!(code(list, value).as_deref(), Some(expected), "{list} {value}");
        }
        assert_eq!(code("sex", "无"), None);
        assert_eq!(code("sex", &"男".repeat(1_000_000)), None);
    }

    #[test]
    fn keeps_extra_columns() {
        let list = CodeLists::embedded().get("service_items").unwrap();
        assert_eq!(list.find("01001").unwrap().more["promised_workdays"], "30");
        assert_eq!(list.find("01001").unwrap().more["dept_no"], "01");
    }

    #[test]
    fn error_names_the_list_and_its_codes() {
        let error = CodeLists::embedded().get("sex").unwrap().not_found_error();
        assert!(error.expected.contains("0, 1, 2, 9") && error.message.contains("`sex`"));
    }

    #[test]
    fn a_translation_maps_source_values() {
        let list = CodeList::translation("SEX", [("男".to_owned(), "1".to_owned()), ("M".to_owned(), "1".to_owned())]);
        assert_eq!(list.find("m").unwrap().code, "1");
        assert!(list.find("1").is_none());
        let list = CodeList::translation("LB", [("A".to_owned(), "1".to_owned()), ("a".to_owned(), "2".to_owned())]);
        assert_eq!(["A", "a"].map(|value| list.find(value).unwrap().code.as_str()), ["1", "2"]);
    }
}
