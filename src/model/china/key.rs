//! Masks source record keys that contain personal data. Keys are listed to users who may not see any personal data.

use super::{bank, phone, resident_id::has_identity_number, text};

/// Returns a source record's key for display in pages, traces and dead letters: unchanged, or `***` if it may identify a
/// person.
pub fn for_display(key: &str) -> &str {
    if is_personal(key) { "***" } else { key }
}

/// Masks the date in an extreme-poverty support case number, giving `220171TK********525051`. Any other number is returned
/// unchanged. These cases have no application date, so the masked digits are either the admission date or the birth date.
pub fn without_birth_date(number: &str) -> String {
    let digits = |part: &str, count: usize| part.len() == count && part.bytes().all(|byte| byte.is_ascii_digit());
    match number.split_once("TK") {
        Some((county, rest)) if digits(county, 6) && digits(rest, 14) => format!("{county}TK********{}", &rest[8..]),
        _ => number.to_owned(),
    }
}

/// Returns whether a source record's key contains a name, a birth date, or a resident ID, mobile or bank card number, ignoring
/// spaces. This happens when columns are shifted, or when a system keys people by phone number.
fn is_personal(key: &str) -> bool {
    // The reference of a person who is identified only by an ID number.
    if key.starts_with("hash:") {
        return true;
    }
    let key = text::compact_upper(key, key.len()).replace(['〔', '【'], "[").replace(['〕', '】'], "]");
    // The hash that replaces an ID number in events may contain a long run of digits by chance.
    if key.len() == 64 && key.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return false;
    }
    // One number in ten passes the Luhn check by chance, so also require the Chinese card prefix 62.
    let is_number = |part: &str| phone::mobile(part).is_ok() || (part.starts_with("62") && bank::card(part).is_ok());
    let is_revealing = |part: &str| is_number(part) || without_birth_date(part) != part;
    has_identity_number(&key) || has_name(&key) || key.split(|c: char| !c.is_ascii_alphanumeric()).any(is_revealing)
}

/// Returns whether a record key may contain a person's name: two or more consecutive Chinese characters that are not part of an
/// official document number.
fn has_name(key: &str) -> bool {
    let is_of_name = |c: char| text::is_ideograph(c) || text::is_dot(c);
    let mut rest = key;
    while let Some(start) = rest.find(is_of_name) {
        let run = &rest[start..];
        let (word, after) = run.split_at(run.find(|c: char| !is_of_name(c)).unwrap_or(run.len()));
        if word.chars().count() > 1 && !is_document(word, after) {
            return true;
        }
        rest = after;
    }
    false
}

/// Returns whether `word` and the text `after` it form an official document number such as `吉民救字[2017]1号`: office, optional
/// year, number.
fn is_document(word: &str, after: &str) -> bool {
    let digits = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
    let Some((serial, _)) = after.split_once('号') else { return false };
    let number = match serial.strip_prefix(['[', '(']).and_then(|rest| rest.split_once([']', ')'])) {
        Some((year, number)) if year.len() == 4 && digits(year) => number,
        _ => serial,
    };
    is_office(word.trim_end_matches('第')) && digits(&number.replacen('第', "", 1))
}

/// Returns whether `word` is the abbreviation of a civil affairs office as used in document numbers, such as `吉民发`. 民 and 发 are
/// common in names, so the whole word must match, and doubtful cases do not.
fn is_office(word: &str) -> bool {
    // The province and its cities, except 白, which is a common surname.
    const REGIONS: [char; 7] = ['吉', '长', '四', '辽', '通', '松', '延'];
    // Given names can end in 函 too, and a long abbreviation could contain a name.
    let is_series = |rest: &str| rest.ends_with(['字', '函']) && rest.chars().count() <= 3;
    let Some((prefix, rest)) = word.split_once('民') else { return false };
    if prefix.strip_prefix(REGIONS).unwrap_or(prefix).is_empty() {
        return is_series(rest) || ["", "发", "办发", "救"].contains(&rest);
    }
    // The leading character may be a county or a surname.
    prefix.chars().count() == 1 && is_series(rest) && rest.chars().count() > 1
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn distinguishes_names_phones_and_cards_from_case_numbers() {
        for key in ["王芳", "王 芳", "card:阿不都·热合曼", "13800001111", "13800001111-201707", "6222 0202 2017 1234 564"]
        {
            assert!(is_personal(key), "{key}");
        }
        assert_eq!(["李明-男", "GS01-王芳-2", "tk-2201 7119 7001 0100 53", "hash:0a"].map(for_display), ["***"; 4]);
        let hidden = format!("a123456789012345{}", "b".repeat(48));
        assert_eq!(for_display(&hidden), hidden);
        for key in ["", "card:", "17", "SQ22017100000001", "吉民救字2017第1号", "a13800001111b", "2017070300000001"] {
            assert!(!is_personal(key), "{key}");
        }
    }

    /// The number may contain the birth date.
    #[test]
    fn masks_the_date_in_an_extreme_poverty_case_number() {
        assert_eq!(without_birth_date("220171TK19500209525051"), "220171TK********525051");
        assert_eq!(for_display("case:220171TK19500209525051"), "***");
        // A subsistence allowance case, a batch and a payment.
        for key in ["220171UD20170703000001", "220171TK20170701", "220171TK2017070100000003"] {
            assert_eq!((without_birth_date(key).as_str(), for_display(key)), (key, key));
        }
    }

    /// The abbreviation of the issuing office must not be mistaken for a name.
    #[test]
    fn shows_official_document_numbers() {
        for key in ["吉民救字[2017]1号", "长民发（2017）第12号", "GS:吉民函[2017]1号-2", "吉民救字〔2017〕1号"]
        {
            assert_eq!(for_display(key), key);
        }
        assert_eq!(["吉民救字[2017]1号-王芳", "王芳[2017]1号", "王建民-2017-1号", "王建民(1970)"].map(for_display), ["***"; 4]);
    }

    #[test]
    fn detects_a_name_without_separators() {
        for key in ["王芳2017第1号", "王芳第1号", "王芳01", "A王芳", "王芳、李明", "吉民救字2017第1号王芳", "吉民发01"]
        {
            assert_eq!(for_display(key), "***", "{key}");
        }
        for key in ["吉民政字第010021号", "2017年7月", "第1号"] {
            assert_eq!(for_display(key), key);
        }
    }

    /// Names may contain 民 or 发, and may precede the brackets of a document number.
    #[test]
    fn name_is_not_mistaken_for_an_office() {
        for name in ["王建民", "李发", "白民发", "吉民生", "王芳 吉民救字", "张子函", "李民函", "王芳字", "民政局王芳函"]
        {
            for year in ["[2017]", "〔2017〕", "【2017】"] {
                assert_eq!(for_display(&format!("{name}{year}1号")), "***", "{name}{year}");
            }
        }
        for key in ["长民〔2017〕1号", "民发〔2017〕1号", "榆民救字〔2017〕1号"] {
            assert_eq!(for_display(key), key);
        }
    }
}
