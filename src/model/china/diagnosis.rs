//! Normalises ICD-10 diagnosis codes as Chinese hospitals write them.

use super::text;

/// The maximum number of characters after the dot in a record. GB/T 14396 uses `NATIONAL_SUFFIX_LENGTH` of them.
const MAX_SUFFIX_LENGTH: usize = 6;
const NATIONAL_SUFFIX_LENGTH: usize = 3;
const MAX_LENGTH: usize = 24;

/// Normalises an ICD-10 code, or returns `None` if it is malformed.
///
/// Hospital and insurance editions append an extension (`I63.900x001`) or a manifestation code (`E11.201+N08.3*`). The suffix
/// is dropped if it does not fit.
pub fn icd10(value: &str) -> Option<String> {
    let code = text::compact_upper(value, MAX_LENGTH).replace('†', "+");
    let [b'A'..=b'Z', b'0'..=b'9', b'0'..=b'9', rest @ ..] = code.as_bytes() else { return None };
    let [b'.', suffix @ ..] = rest else { return rest.is_empty().then(|| code.clone()) };
    if suffix.is_empty() || code.len() > MAX_LENGTH || !suffix.iter().all(|c| c.is_ascii_alphanumeric() || b"+*.".contains(c)) {
        return None;
    }
    if suffix.len() <= MAX_SUFFIX_LENGTH && !suffix.contains(&b'.') {
        return Some(code);
    }
    let base_length = suffix.iter().take(NATIONAL_SUFFIX_LENGTH).take_while(|c| c.is_ascii_alphanumeric()).count();
    (base_length > 0 && matches!(suffix.get(base_length), Some(b'X' | b'+')))
        .then(|| code[..code.len() - suffix.len() + base_length].to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn drops_extensions_that_do_not_fit() {
        for (given, expected) in [
            ("i10", "I10"),
            ("I63.9", "I63.9"),
            ("A18.001+", "A18.001+"),
            ("I10.x00x002", "I10.X00"),
            ("E11.2†N08.3*", "E11.2"),
            ("E11.200x211+N08.3*", "E11.200"),
        ] {
            assert_eq!(icd10(given).as_deref(), Some(expected));
        }
        for bad in ["", "高血压", "110", "I10.", "I10..", "I639", "I63.9000001", "I63.9,I10", "I63.+N08.3*"] {
            assert_eq!(icd10(bad), None, "{bad}");
        }
    }
}
