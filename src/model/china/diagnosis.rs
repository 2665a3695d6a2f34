//! Normalises ICD-10 diagnosis codes as Chinese hospitals write them.

use super::text;

/// The maximum number of characters after the dot in a record. GB/T 14396 uses `NATIONAL` of them.
const MAX_SUFFIX_LENGTH: usize = 6;
const NATIONAL: usize = 3;
const LONGEST: usize = 24;

/// Normalises an ICD-10 code, or returns `None` if it is malformed.
///
/// Hospital and insurance editions append an extension (`I63.900x001`) or a manifestation code (`E11.201+N08.3*`). The suffix
/// is dropped if it does not fit.
pub fn icd10(value: &str) -> Option<String> {
    let code = text::compact_upper(value, LONGEST).replace('†', "+");
    let [b'A'..=b'Z', b'0'..=b'9', b'0'..=b'9', rest @ ..] = code.as_bytes() else { return None };
    let [b'.', places @ ..] = rest else { return rest.is_empty().then(|| code.clone()) };
    if places.is_empty() || code.len() > LONGEST || !places.iter().all(|c| c.is_ascii_alphanumeric() || b"+*.".contains(c)) {
        return None;
    }
    if places.len() <= MAX_SUFFIX_LENGTH && !places.contains(&b'.') {
        return Some(code);
    }
    let own = places.iter().take(NATIONAL).take_while(|c| c.is_ascii_alphanumeric()).count();
    (own > 0 && matches!(places.get(own), Some(b'X' | b'+'))).then(|| code[..code.len() - places.len() + own].to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_added_to_a_code_is_left_out() {
        for (given, kept) in [
            ("i10", "I10"),
            ("I63.9", "I63.9"),
            ("A18.001+", "A18.001+"),
            ("I10.x00x002", "I10.X00"),
            ("E11.2†N08.3*", "E11.2"),
            ("E11.200x211+N08.3*", "E11.200"),
        ] {
            assert_eq!(icd10(given).as_deref(), Some(kept));
        }
        for bad in ["", "高血压", "110", "I10.", "I10..", "I639", "I63.9000001", "I63.9,I10", "I63.+N08.3*"] {
            assert_eq!(icd10(bad), None, "{bad}");
        }
    }
}
