//! Field-by-field comparison of two persons: the values on each side and their similarity.

use std::collections::BTreeMap;

use super::super::super::{
    i18n::Lang,
    view::{Cell, ComparisonCard, Part},
};
use identity::index::review::FieldComparison;

/// Builds the two side-by-side cards of an identity review task, with differing values marked. They show a registered person
/// and a new record if `is_about_one`, and otherwise two persons.
pub(super) fn cards(lang: Lang, is_about_one: bool, compared: &[FieldComparison]) -> [ComparisonCard; 2] {
    let side = |title: &str, of: fn(&FieldComparison) -> &Vec<String>| {
        let row = |one: &FieldComparison| {
            let values: Vec<&str> = of(one).iter().map(|value| display_value(lang, one.field, value)).collect();
            let text = match values.join("；") {
                // The matcher compared a value that no record states: birth date and sex are derived from the ID number.
                none if none.is_empty() && one.tenths.is_some() => {
                    lang.t("由证件号推定", "derived from the ID number").to_owned()
                }
                none if none.is_empty() => "–".to_owned(),
                text => text,
            };
            (field(lang, one.field), text, one.differs)
        };
        ComparisonCard { title: title.to_owned(), rows: compared.iter().map(row).collect() }
    };
    let (one, other) = match is_about_one {
        true => (lang.t("已登记的人员", "Registered person"), lang.t("新的记录", "New record")),
        false => (lang.t("人员甲", "First person"), lang.t("人员乙", "Second person")),
    };
    [side(one, |one| &one.person), side(other, |one| &one.other)]
}

pub(super) fn comparison_label(lang: Lang, one: &FieldComparison) -> String {
    if one.level.is_empty() { lang.t("未比较", "not compared").to_owned() } else { compared(lang, &one.level) }
}

/// Builds the section of an identity review page for a record that changed its resident ID number. The record belongs to the
/// task's second person and now has the first person's number. The section lists the record's `attributes`.
pub(super) fn renumbered(lang: Lang, attributes: &BTreeMap<&str, String>) -> Part {
    let caption =
        lang.t("人员乙的一条记录改用了人员甲的证件号", "A record of the second person now has the first person's ID number");
    let rows = attributes.iter().map(|(name, value)| (field(lang, name), Cell::from(display_value(lang, name, value)))).collect();
    Part::Pairs { caption: caption.to_owned(), rows }
}

/// Returns the display text for the identity matcher's result of comparing one field, such as `one-digit` or `homophone`.
fn compared(lang: Lang, level: &str) -> String {
    let zh = match level {
        "equal" => "一致",
        "one-digit" | "one-edit" => "差一位",
        "two-edits" => "差两位",
        "swapped" => "次序颠倒",
        "lunar" => "农历与公历",
        "close" | "near" | "start" => "相近",
        "year" => "同年",
        "vague" => "不完整",
        "door" | "place" | "district" => "部分一致",
        "sibling" => "仅顺序码不同",
        "conflict" => "冲突",
        "differs" | "none" => "不同",
        "homophone" => "同音",
        "look-alike" => "形近",
        "wild" => "部分文字不可辨认",
        "letters" => "拼音相符",
        "dropped" => "多字或少字",
        "one-character" => "差一字",
        "given-name" => "仅名相同",
        "surname" => "仅姓相同",
        _ => "相近",
    };
    lang.t(zh, level).to_owned()
}

/// Returns a person attribute's value for display. Only the numeric sex code is translated.
pub(in super::super) fn display_value<'a>(lang: Lang, name: &str, value: &'a str) -> &'a str {
    match (name, value) {
        ("sex", "1") => lang.t("男", "male"),
        ("sex", "2") => lang.t("女", "female"),
        ("sex", "0" | "9") => lang.t("未说明", "not stated"),
        _ => value,
    }
}

pub(in super::super) fn field(lang: Lang, name: &str) -> String {
    let zh = match name {
        "name" => "姓名",
        "id_number" => "证件号",
        "birth_date" => "出生日期",
        "sex" => "性别",
        "address" => "住址",
        "phone" => "电话",
        _ => "其他",
    };
    lang.t(zh, name).to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 张强 next to 张国强 is a dropped character, not an unreadable name.
    #[test]
    fn readable_names_are_not_labelled_unreadable() {
        assert_eq!(["dropped", "letters"].map(|level| compared(Lang::Zh, level)), ["多字或少字", "拼音相符"]);
    }

    #[test]
    fn card_translates_codes_and_marks_masked_differences() {
        let one = |field: &'static str, person: &str, other: &str| FieldComparison {
            field,
            person: vec![person.to_owned()],
            other: vec![other.to_owned()],
            differs: true,
            level: String::new(),
            tenths: None,
        };
        let [_, side] = cards(Lang::Zh, false, &[one("name", "周**", "周**"), one("sex", "1", "2")]);
        let rows: Vec<_> = side.rows.iter().map(|(_, text, differs)| (text.as_str(), *differs)).collect();
        assert_eq!(rows, [("周**", true), ("女", true)]);
    }
}
