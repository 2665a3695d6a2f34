//! Detects placeholders that sources write in a column without a value, especially after a benefit case has ended.

use model::china::text::{is_blank, nfkc};

/// Lowercase words that mean "no value". 停发 and 停保 mean that payments have stopped, which is significant in a row that does
/// not close its case.
const WORDS: &str = r"无 暂无 没有 空 不详 未知 停发 已停发 停保 已停保 null (null) <null> none nil nan n/a #n/a \n";
/// Prefixes of an all-zero date, month or document number. Fewer zeros are a real amount or count.
const ZEROS: [&str; 3] = ["0000-", "0000/", "000000"];

/// Returns whether the value is blank, only dashes or slashes, a word for "no value", or an all-zero date. A typo is not a
/// placeholder, because it needs correcting.
pub(super) fn is_placeholder(text: &str) -> bool {
    let plain = nfkc(text).to_lowercase();
    let consists_of = |signs: &str| plain.chars().all(|c| signs.contains(c));
    is_blank(text)
        || consists_of(r"-–—―/\_")
        || WORDS.split(' ').any(|word| word == plain)
        || (ZEROS.iter().any(|zeros| plain.starts_with(*zeros)) && consists_of("0-/:.t"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_placeholders_for_no_value() {
        let dashes = ["", " \0", "-", "--", "——", "／", "  /  /  "];
        let words = ["无", "停 发", "NULL", "#N/A", r"\N"];
        let zeros = ["0000-00-00", "0000-00-00 00:00:00", "00000000"];
        for text in dashes.into_iter().chain(words).chain(zeros) {
            assert!(is_placeholder(text), "{text}");
        }
    }

    #[test]
    fn values_and_typos_are_not_placeholders() {
        for text in ["0", "0.00", "0000.00", "-5", "00000480", "48O", "2017-00-00", "1900-01-01", "未停发", "7月停发", "***"]
        {
            assert!(!is_placeholder(text), "{text}");
        }
    }
}
