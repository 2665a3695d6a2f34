//! Recognizes numbers, total labels and form-style remarks from the Chinese wording of a row.

use std::borrow::Cow;

use model::china::{
    resident_id::ResidentId,
    text::{SURNAMES, nfkc},
};

/// Maximum length of a number that is summed. Longer numbers are identifiers.
const DIGITS: usize = 10;
/// The characters that [`nfkc`] normalizes to a colon.
const COLONS: [char; 5] = [':', '：', '\u{fe55}', '\u{fe13}', '\u{2a74}'];

/// The values of a row, in column order.
pub(super) type Texts<'r> = [Option<&'r str>];

/// Parses a number with optional thousands separators and a short unit: `1,200.50`, `60张`.
pub(super) fn number(text: &str) -> Option<f64> {
    let text = text.trim();
    let text = if text.bytes().any(|byte| byte == b',') { Cow::Owned(text.replace(',', "")) } else { Cow::Borrowed(text) };
    let digits = text.trim_end_matches(|c: char| !c.is_ascii_digit());
    let unit = text[digits.len()..].chars().count();
    (unit <= 2 && digits.len() <= DIGITS).then(|| digits.parse().ok()).flatten()
}

/// Returns whether the row is labelled as a total or average: 合计, 全县总数, 以上汇总, 平均.
pub(super) fn has_total_label(texts: &Texts<'_>) -> bool {
    if has_bare_sum(texts) {
        return true;
    }
    let Some(first) = texts.iter().flatten().find(|text| number(text).is_none()) else { return false };
    let first = nfkc(first);
    // This runs for every row, and each of the words below contains one of these characters.
    if !first.contains(['计', '总', '均']) {
        return false;
    }
    let contains = |word: &str| first.contains(word);
    let words = ["合计", "总计", "共计", "小计", "累计", "总数", "总额", "总和", "汇总"];
    // The office 县统计局 and the person 王平均 may give or receive the same amount as everyone else.
    let is_name =
        matches!(first.chars().collect::<Vec<_>>()[..], [surname, '平', '均'] if !"总人户日月年县市乡镇".contains(surname));
    let is_office = ["局", "站", "科", "处", "所", "队", "会", "中心", "公司"].into_iter().any(contains);
    let is_total = words.into_iter().any(contains) || contains("平均") && !is_name || contains("统计") && !is_office;
    // So may the person 张小计, recognized by a surname or an ID number. 周小计 and 段小计 more likely mean the subtotal of a week or
    // a section.
    let has_surname = first.chars().next().is_some_and(|surname| SURNAMES.contains(surname) && !"周段".contains(surname));
    let has_number = || texts.iter().flatten().any(|text| ResidentId::parse(text).is_ok());
    let is_person = || first.chars().count() == 3 && (has_surname || has_number());
    first.chars().count() <= 12 && is_total && !is_person()
}

/// Returns whether any cell of the row looks like a person's name: two or three characters starting with a surname, or a name
/// with `·`. 全县 and 本月 are not names. A person's amount may equal the sum above by chance, and the row must not be skipped as a
/// total.
pub(super) fn has_person_name(texts: &Texts<'_>) -> bool {
    texts.iter().flatten().map(|text| nfkc(text)).any(|text| {
        let is_short = (2..=3).contains(&text.chars().count()) && text.starts_with(|first| SURNAMES.contains(first));
        (is_short || text.contains('·')) && !text.ends_with(|last| "省市州县区镇乡村屯道街组年季月部计数额元".contains(last))
    })
}

/// Returns whether any cell is exactly a word for "total". It need not be the first cell, because a subtotal follows the name
/// of its township.
pub(super) fn has_bare_sum(texts: &Texts<'_>) -> bool {
    texts.iter().flatten().any(|text| text.contains('计') && matches!(&*nfkc(text), "合计" | "总计" | "共计" | "小计"))
}

/// Returns whether a cell ends in a word for "total". 全县合计 is a total, while 累计结余 is an item.
pub(super) fn ends_in_sum(texts: &Texts<'_>) -> bool {
    let ends = |text: &str| ["合计", "总计", "共计", "小计", "汇总"].into_iter().any(|word| text.ends_with(word));
    texts.iter().flatten().any(|text| ends(&nfkc(text)))
}

/// Counts the values that are neither numbers nor dashes.
pub(super) fn count_words(texts: &Texts<'_>) -> usize {
    texts.iter().flatten().filter(|text| number(text).is_none() && text.contains(char::is_alphanumeric)).count()
}

/// Returns whether a cell has the `label: value` form used below tables, such as 制表人：李明.
pub(super) fn is_remark(texts: &Texts<'_>) -> bool {
    texts.iter().flatten().any(|text| has_label(text))
}

/// Returns whether a row looks like a footer: its first value, or most of its values, have the form `label: value`. A name
/// followed by 新增：待补材料 is a person without an ID number yet, and not a footer.
pub(super) fn is_footer(texts: &Texts<'_>) -> bool {
    let labels: Vec<bool> = texts.iter().flatten().map(|text| has_label(text)).collect();
    labels.first() == Some(&true) || labels.iter().filter(|label| **label).count() * 2 > labels.len()
}

pub(super) fn has_label(text: &str) -> bool {
    let is_label = |label: &str| !label.is_empty() && !label.ends_with(|c: char| c.is_ascii_digit());
    text.contains(COLONS) && nfkc(text).split_once(':').is_some_and(|(label, _)| is_label(label))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_label_ends_in_any_colon() {
        for c in '\0'..='\u{ffff}' {
            let text = format!("a{c}");
            assert_eq!(has_label(&text), nfkc(&text).contains(':'), "{c:?}");
        }
    }

    #[test]
    fn every_word_for_a_total_is_recognised() {
        for word in ["合计", "总计", "共计", "小计", "累计", "总数", "总额", "总和", "汇总", "平均", "统计"]
        {
            assert!(has_total_label(&[Some("1,200"), None, Some(format!("全县{word}").as_str())]), "{word}");
        }
        assert!(!has_total_label(&[Some("1,200"), Some("全县")]));
    }
}
