//! A source's own key of a record, which lists show to readers who may see nothing of a person.

use super::{bank, phone, text};

/// Whether a key is a name, or has a mobile number or the number of a bank card as one of its parts: columns are shifted, and some
/// systems know people by their telephones. Spaces do not count, nor does the `card:` with which a reference begins.
pub fn is_personal(key: &str) -> bool {
    let key = text::compact_upper(key, key.len());
    let own = key.rsplit(':').next().unwrap_or_default();
    let is_name = own.starts_with(text::is_ideograph) && own.chars().all(|c| text::is_ideograph(c) || text::is_dot(c));
    // One number of ten passes the check of cards by chance: those of China begin with 62.
    let is_number = |part: &str| phone::mobile(part).is_ok() || (part.starts_with("62") && bank::card(part).is_ok());
    is_name || key.split(|c: char| !c.is_ascii_alphanumeric()).any(is_number)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_telephones_and_cards_are_told_from_numbers_of_cases() {
        for key in ["王芳", "王 芳", "card:阿不都·热合曼", "13800001111", "13800001111-201707", "6222 0202 2017 1234 564"]
        {
            assert!(is_personal(key), "{key}");
        }
        for key in ["", "card:", "17", "SQ22017100000001", "吉民救字2017第1号", "a13800001111b", "2017070300000001"] {
            assert!(!is_personal(key), "{key}");
        }
    }
}
