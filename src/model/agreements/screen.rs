//! The `screened` form: a source's family, document or visit number is passed through, unless it contains a personal number.

use super::keys::PartnerKeys;
use crate::china::{phone, resident_id::ResidentId, text::nfkc};

/// Returns the text unchanged, or its keyed hash if it contains a resident ID or mobile number. A type prefix such as `child:`
/// stays outside the hash, so that `child:<hash>` can still be joined with the bare number's `<hash>`.
pub(super) fn screened(text: &str, keys: &PartnerKeys) -> String {
    if !contains_personal_number(text) {
        return text.to_owned();
    }
    let (kind, number) = split_prefix(text);
    format!("{kind}{}", keys.hash(number))
}

/// Returns whether the text contains an ID or mobile number. Length is not enough, because many registers use 15 or 18
/// digits.
pub(super) fn contains_personal_number(text: &str) -> bool {
    let text = nfkc(text);
    let (_, number) = split_prefix(&text);
    let is_hash = number.len() == 64 && number.bytes().all(|byte| byte.is_ascii_hexdigit());
    let tokens = || number.split(|c: char| !c.is_ascii_alphanumeric());
    // Digits in other groupings are more likely a year, a day and a serial number.
    let is_formatted = number.starts_with("+86") || tokens().map(str::len).eq([3, 4, 4]);
    let mut mobiles = tokens().filter(|token| token.len() == 11).chain(is_formatted.then_some(number));
    !is_hash && (has_valid_number(number) || mobiles.any(|token| phone::mobile(token).is_ok()))
}

fn split_prefix(text: &str) -> (&str, &str) {
    let kind = text.find(|c: char| !c.is_ascii_lowercase()).filter(|end| text[*end..].starts_with(':'));
    text.split_at(kind.map_or(0, |end| end + 1))
}

/// Returns whether the text contains a valid resident ID number, possibly followed by digits such as a household member's
/// serial.
///
/// With trailing digits, the birth year must be 19xx. Otherwise one in eleven unrelated numbers made of county, issue date and
/// serial would pass the check digit test.
fn has_valid_number(text: &str) -> bool {
    text.split(|c: char| !c.is_ascii_digit() && !matches!(c, 'X' | 'x')).any(|run| {
        let run = run.trim_start_matches(['X', 'x']);
        let number = if run.len() > 18 && &run[6..8] == "19" { &run[..18] } else { run };
        matches!(number.len(), 15 | 18) && ResidentId::parse(number).is_ok()
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agreements::keys::AgreementKeys;

    const NUMBER: &str = "220171197001010053";

    #[test]
    fn detects_personal_numbers_anywhere_in_the_text() {
        for text in [NUMBER, "220171700101005", "220171200909090027", "DB220171197001010053", "22017119700101005302"] {
            assert!(contains_personal_number(text), "{text}");
            assert!(contains_personal_number(&format!("family:{text}-2")), "{text}");
        }
        assert!(["13804310000", "visitor:13804310000-1", "低保220171197001010053号"].into_iter().all(contains_personal_number));
        let formatted = ["+8613804310000", "visitor:138-0431-0000", "1+13804310000", "２２０１７１１９７００１０１００５３"];
        assert!(formatted.into_iter().all(contains_personal_number));
    }

    #[test]
    fn register_numbers_are_not_personal_numbers() {
        let hash = format!("account:a{NUMBER}{}", "b".repeat(45));
        for text in [
            "",
            ":",
            "x",
            "party:220171000000101-2",
            "220171012017070002",
            "22017120090909002701",
            "A13804310000",
            "17-0703-00012",
            &hash,
        ] {
            assert!(!contains_personal_number(text), "{text}");
        }
    }

    #[test]
    fn screened_values_join_within_one_partner_only() {
        let [lake, bank] = ["lake", "bank"].map(|slug| AgreementKeys::new([7; 32]).partner(slug));
        let hidden = screened(NUMBER, &lake);
        assert_eq!((&hidden, screened(&format!("child:{NUMBER}"), &lake)), (&lake.hash(NUMBER), format!("child:{hidden}")));
        assert_ne!(screened(NUMBER, &bank), hidden);
        assert_eq!(screened("family:17", &lake), "family:17");
    }
}
