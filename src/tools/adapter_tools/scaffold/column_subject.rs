//! Works out which person a column describes. Besides its subject, a row may name a spouse, whoever collected the money, or a
//! clerk.

use super::propose::{ColumnMatch, best, pairs, person, top};
use crate::sniff::columns::{Column, ColumnType};
use model::schema::{DatasetSchema, Field, Kind};

/// Words for other people in a person's row. The list cannot be complete, so ties between columns are reported.
const OTHER_PERSON_WORDS: &str = "户主 监护 配偶 经办 代理 联系人 父 母 代领 代办 家属 亲属 家长 子女 赡养人 照料人 护理人 担保人 负责人 \
                      受理人 审核人 审批人 录入人 填报人 操作员 单位 guardian spouse agent father mother operator";
/// The same words as pinyin initials. `hz` and `po` alone occur in too many column names.
const INITIALS: [(&str, &str); 6] =
    [("jhr", "监护"), ("jbr", "经办"), ("hzxm", "户主"), ("hzsfz", "户主"), ("poxm", "配偶"), ("posfz", "配偶")];
/// Headings for a name or ID number that do not say whose it is.
const PLAIN: &str = "姓名 XM 身份证 身份证号 身份证号码 公民身份号码 证件号码 SFZ SFZH SFZHM ZJHM";

/// Returns whether a column is headed just "name" or "ID number" without saying whose, such as 姓名, which means that it
/// describes the person that the row is about.
pub(super) fn is_plain(column: &Column) -> bool {
    let heading = column.heading().to_uppercase();
    column.path.parts.len() == 1 && PLAIN.split(' ').any(|plain| plain == heading.trim_start_matches('@'))
}

/// Removes from `ranked` the matches that would fill a personal field from a column about someone else, such as a spouse's
/// birth date or an employer's address. A column stays if it is about the same person as the matched name and ID number. For
/// example, 户主性别 (sex of the household head) stays if those are the head's.
pub(super) fn keep_own(schema: &DatasetSchema, columns: &[Column], ranked: &mut Vec<ColumnMatch>) {
    let Some(slot) = person(schema) else { return };
    let found = best(ranked);
    let naming = [&slot.fields.name, &slot.fields.number].into_iter().flatten().filter_map(|name| found.get(&format!("/{name}")));
    let subject_words: Vec<&str> = naming.flat_map(|pair| others(&columns[pair.column])).collect();
    ranked.retain(|pair| {
        let column = &columns[pair.column];
        // Amounts are exempt: 监护补贴 (guardianship allowance) belongs to the subject.
        let is_personal = |field: &Field| field.sensitivity >= 2 && !matches!(field.kind, Kind::Money);
        others(column).iter().all(|word| subject_words.contains(word))
            || !top(schema).any(|field| field.pointer == pair.pointer && is_personal(field) && is_of_another(field, column))
    });
}

/// Returns whether a column's heading names another person, such as a spouse or guardian, whom the name of the target `field`
/// does not mention.
pub(super) fn is_of_another(field: &Field, column: &Column) -> bool {
    others(column).iter().any(|word| !field.name_zh.contains(*word) && !field.name().contains(*word))
}

/// Returns the words for other people, such as 配偶 (spouse) or 监护 (guardian), found in a column's name or in the caption above
/// it.
pub(super) fn others(column: &Column) -> Vec<&'static str> {
    let path = format!("{}/{}", column.caption, column.path).to_lowercase().replace(char::is_whitespace, "");
    let spelled = INITIALS.into_iter().filter(|(initials, _)| path.contains(*initials)).map(|(_, word)| word);
    OTHER_PERSON_WORDS.split_whitespace().filter(|word| path.contains(*word)).chain(spelled).collect()
}

/// Returns whether the proposed mapping fills a field of `schema` with the name, ID number or phone number of another person,
/// such as a spouse, for lack of a better column.
pub(super) fn takes_another(schema: &DatasetSchema, columns: &[Column]) -> bool {
    let pairs = pairs(schema, columns);
    top(schema).any(|field| {
        let column = pairs.get(&field.pointer).map(|pair| &columns[pair.column]);
        column.is_some_and(|one| {
            matches!(one.kind, ColumnType::Identity | ColumnType::Name | ColumnType::Mobile) && is_of_another(field, one)
        })
    })
}
